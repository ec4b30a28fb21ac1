//! The address of a media session. An actor takes more memory than the session, so it runs only while it has messages.

use std::sync::{Arc, Mutex, Weak};

use env::{Attachment, Relay};
use ractor::{ActorId, ActorRef, ActorRuntime};

use super::state::State;
use super::stops::Stops;
use super::{MediaActor, Msg, Session};
use crate::calls::Calls;
use crate::calls::actor::call;
use crate::lock;

/// The address of a media session. It stays valid when the actor is replaced.
#[derive(Clone)]
pub(crate) struct MediaHandle(Arc<Address>);

struct Address {
    session: Session,
    /// The calls of its thread.
    calls: Weak<Calls>,
    runner: Mutex<Runner>,
}

enum Runner {
    /// The next message starts an actor with this state, or with an empty one.
    Passivated(Option<Box<State>>),
    /// Boxed, because most sessions have none.
    Actor(Box<Running>),
    /// The streams are removed, or the node is stopping.
    Stopped,
}

/// An actor, and what is in its mailbox.
struct Running {
    actor: ActorRef<Msg>,
    supervisor: ActorId,
    /// The number of messages that it has not finished.
    pending: u32,
    /// The number of them up to and including the last `Msg::Paused`.
    until_pause: u32,
    /// Whether one of them is `Msg::Remove`.
    is_removing: bool,
    stops: Stops,
}

impl MediaHandle {
    pub(super) fn new(session: Session, calls: &Arc<Calls>) -> MediaHandle {
        MediaHandle(Arc::new(Address {
            session,
            calls: Arc::downgrade(calls),
            runner: Mutex::new(Runner::Passivated(None)),
        }))
    }

    /// Sends a message, and starts an actor unless one runs. To be called on the session's thread.
    pub(crate) fn send(&self, msg: Msg) {
        let mut runner = lock(&self.0.runner);
        if let Runner::Passivated(state) = &mut *runner {
            // No earlier message is waiting, and the last one needs no state. For a plain call it is the only one.
            if let Msg::Remove(call) = msg {
                *runner = Runner::Stopped;
                drop(runner);
                return self.remove(call);
            }
            let state = state.take().map_or_else(State::default, |state| *state);
            *runner = self.spawn(state).map_or(Runner::Stopped, Runner::Actor);
        }
        let Runner::Actor(running) = &mut *runner else {
            return;
        };
        running.pending += 1;
        if matches!(msg, Msg::Paused(_)) {
            running.until_pause = running.pending;
        }
        running.is_removing |= matches!(msg, Msg::Remove(_));
        running.stops.note(&msg);
        // This fails only if the actor has ended with its supervisor, and then `restart` follows.
        let _ = running.actor.send_message(msg);
    }

    /// Pauses the attachments of a stream, other than those in `except`. It is in effect on return, because a pause must
    /// hold before its order is committed.
    pub(crate) fn pause(&self, relay: &dyn Relay, index: u8, except: &[u16]) {
        relay.set_paused(self.session().stream(index), true, except);
        self.send(Msg::Paused(index));
    }

    /// Adds, changes or removes an attachment. A file is attached on return: it must have the audio that follows the next
    /// SDP, and its offset is that of this instant.
    pub(crate) fn attach(
        &self,
        relay: &dyn Relay,
        index: u8,
        number: u16,
        attachment: Option<Box<Attachment>>,
    ) {
        if let Some(file @ Attachment::Recording(_)) = attachment.as_deref() {
            relay.attach(self.session().stream(index), number, Some(file));
            self.send(Msg::Attached(index, number));
        } else {
            self.send(Msg::Attach(index, number, attachment));
        }
    }

    /// Replaces an actor that has ended together with its mailbox.
    pub(crate) fn restart(&self) {
        let lost = std::mem::replace(&mut *lock(&self.0.runner), Runner::Passivated(None));
        if let Runner::Actor(running) = lost {
            if running.is_removing {
                // The call has released the session, so nothing else would remove its streams.
                return self.send(Msg::Remove(None));
            }
            for stop in running.stops.messages() {
                self.send(stop);
            }
        }
        if let Some(calls) = self.calls() {
            calls.send(self.session().call, call::Msg::MediaFailed);
        }
    }

    /// The ids of the running actor and of its supervisor.
    pub(crate) fn actor(&self) -> Option<(ActorId, ActorId)> {
        match &*lock(&self.0.runner) {
            Runner::Actor(running) => Some((running.actor.get_id(), running.supervisor)),
            Runner::Passivated(_) | Runner::Stopped => None,
        }
    }

    pub(crate) fn session(&self) -> Session {
        self.0.session
    }

    /// The calls of the session's thread, unless the node has stopped.
    pub(super) fn calls(&self) -> Option<Arc<Calls>> {
        self.0.calls.upgrade()
    }

    /// Whether a pause has begun that the actor has not handled yet.
    pub(super) fn has_pending_pause(&self) -> bool {
        matches!(&*lock(&self.0.runner), Runner::Actor(running) if running.until_pause > 0)
    }

    /// Counts a message as finished, and passivates the actor if no other is pending.
    pub(super) fn finish_message(&self, state: &mut State) {
        let mut runner = lock(&self.0.runner);
        let Runner::Actor(running) = &mut *runner else {
            unreachable!("only a running actor handles messages");
        };
        running.pending -= 1;
        running.until_pause = running.until_pause.saturating_sub(1);
        if running.pending == 0 {
            running.actor.stop(None);
            *runner = Runner::Passivated(state.passivate());
        }
    }

    /// Stops the actor for good. Later messages have no streams, and are dropped.
    pub(super) fn close(&self) {
        let last = std::mem::replace(&mut *lock(&self.0.runner), Runner::Stopped);
        if let Runner::Actor(running) = last {
            running.actor.stop(None);
        }
    }

    /// Removes the streams, unless the node is stopping.
    fn remove(&self, call: Option<ActorId>) {
        if let Some(calls) = self.calls()
            && calls.supervisors.current().is_some()
        {
            super::remove(&calls, self.session(), call);
        }
    }

    /// While the node stops there is no supervisor, and no actor starts.
    fn spawn(&self, state: State) -> Option<Box<Running>> {
        let calls = self.calls()?;
        let supervisor = calls.supervisors.current()?;
        let supervisor_id = supervisor.get_id();
        let actor = MediaActor::new(calls, self.clone());
        let (actor, _) = ActorRuntime::spawn_linked_instant(None, actor, state, supervisor).ok()?;
        Some(Box::new(Running {
            actor,
            supervisor: supervisor_id,
            pending: 0,
            until_pause: 0,
            is_removing: false,
            stops: Stops::default(),
        }))
    }
}
