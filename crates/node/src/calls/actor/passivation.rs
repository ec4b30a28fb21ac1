//! Passivation: an actor takes 6 KiB, more than its call. So the actor of an answered call stops when it has been idle for a
//! moment, and leaves its state in the table. The next message starts a new actor with that state.

use std::sync::Arc;

use call::CallId;
use ractor::{ActorRef, ActorRuntime};

use crate::calls::Calls;
use crate::calls::actor::call::{CallActor, Msg, State};
use crate::calls::actor::inbox::{Inbox, Next};
use crate::lock;

/// The owner of a call's state.
pub(crate) enum Runner {
    /// An actor, and the messages that wait for it.
    Actor(Inbox),
    /// The table holds the state until the next message.
    Passivated(Box<State>),
    /// No actor could be started, because the node is stopping.
    Stopped,
}

impl Runner {
    /// The actor, if there is one.
    pub(crate) const fn actor(&self) -> Option<&ActorRef<Next>> {
        if let Runner::Actor(inbox) = self {
            Some(inbox.actor())
        } else {
            None
        }
    }
}

impl Calls {
    /// Starts an actor under the thread's supervisor. While the node stops there is none.
    pub(crate) fn spawn_actor(self: &Arc<Calls>, state: Box<State>) -> Runner {
        let spawned = self.supervisors.current().and_then(|supervisor| {
            ActorRuntime::spawn_linked_instant(
                None,
                CallActor::new(self.clone(), &state),
                state,
                supervisor,
            )
            .ok()
        });
        spawned.map_or(Runner::Stopped, |(actor, _)| {
            Runner::Actor(Inbox::new(actor))
        })
    }

    /// Sends a message to a call of this thread, and starts its actor if it is passivated. False if there is no such call.
    pub(crate) fn send(self: &Arc<Calls>, id: CallId, msg: Msg) -> bool {
        let mut table = lock(&self.table);
        let Some((live, spare)) = table.get_with_buffers(id) else {
            return false;
        };
        live.runner = match std::mem::replace(&mut live.runner, Runner::Stopped) {
            Runner::Passivated(state) => self.spawn_actor(state),
            other => other,
        };
        let Runner::Actor(inbox) = &mut live.runner else {
            return false;
        };
        inbox.push(msg, spare)
    }

    /// Sends `Msg::Passivate` to the actor of a call, behind all messages so far.
    pub(crate) fn prepare_passivation(&self, id: CallId) {
        if let Some((inbox, spare)) = lock(&self.table).inbox(id) {
            inbox.push(Msg::Passivate, spare);
        }
    }

    /// Takes the state from an actor and stops it, unless a message waits.
    pub(super) fn passivate(
        &self,
        id: CallId,
        me: &ActorRef<Next>,
        state: &mut Option<Box<State>>,
    ) {
        let mut table = lock(&self.table);
        if let Some(live) = table.get_mut(id)
            && let Runner::Actor(inbox) = &live.runner
            && inbox.actor().get_id() == me.get_id()
            && inbox.is_empty()
            && let Some(state) = state.take()
        {
            live.runner = Runner::Passivated(state);
            me.stop(None);
        }
    }
}
