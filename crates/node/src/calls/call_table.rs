//! The bounded table of one thread's live calls.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use call::{CallId, HomeId, InviteKey};
use ractor::{ActorId, ActorRef};
use trunk::Name;

use crate::calls::actor::inbox::{Inbox, Next, SpareBuffers};
use crate::calls::actor::media::{MediaHandle, Session};
use crate::calls::actor::passivation::Runner;
use crate::calls::emergency::Committer;
use crate::calls::tenant_shares::CallPermits;
use crate::site::home::Home;
use crate::site::home_ports::Pairs;

/// One live call.
pub(crate) struct Live {
    /// Its actor, or its state while it has none.
    pub(crate) runner: Runner,
    /// Its media session, if media is anchored.
    pub(crate) media: Option<(Session, MediaHandle)>,
    /// The key that finds it for a retransmitted INVITE and for CANCEL.
    pub(crate) key: InviteKey,
    /// Whether its end is committed; only retransmissions may still arrive.
    pub(crate) is_over: bool,
    /// Whether the gauge of calls counts it: not if it came to this node after its end.
    pub(crate) is_counted: bool,
    /// The authority that commits its changes.
    pub(crate) committer: Committer,
    /// The home that its peers see.
    pub(crate) home: Arc<Home>,
    /// The trunk or gateway that it came from.
    pub(crate) party: Name,
    /// Whether its actor failed before: it is restored once.
    pub(crate) restored: bool,
    /// The port pairs that it holds.
    pub(crate) ports: Pairs,
    /// Those that it holds at the node's own home, if its home is another.
    pub(crate) borrowed: Vec<(Arc<Home>, Pairs)>,
    /// Its use of its tenant's shares, if it has a tenant.
    pub(crate) permits: Option<CallPermits>,
}

/// All live calls of a thread.
#[derive(Default)]
pub(crate) struct CallTable {
    /// Boxed, because the tree's nodes are half empty with ascending ids.
    by_id: BTreeMap<CallId, Box<Live>>,
    /// Ended calls that wait for retransmissions, oldest first. Some may have been removed already.
    lingering: VecDeque<CallId>,
    spare_buffers: SpareBuffers,
}

/// The maximum number of ended calls that wait for retransmissions: a peer that never sends ACK must not exhaust memory
/// (RFC 3261 timer H is 32 s).
const LINGERING_MAX: usize = 16_384;

impl CallTable {
    /// Adds a call.
    pub(crate) fn insert(&mut self, id: CallId, live: Live) {
        let replaced = self.by_id.insert(id, Box::new(live));
        debug_assert!(replaced.is_none(), "{id} is in the table twice");
    }

    /// Marks a call as ended. Returns a call to evict if too many linger.
    pub(crate) fn linger(&mut self, id: CallId) -> Option<CallId> {
        let live = self.by_id.get_mut(&id)?;
        if live.is_over {
            return None;
        }
        live.is_over = true;
        self.lingering.push_back(id);
        if self.lingering.len() <= LINGERING_MAX {
            return None;
        }
        self.lingering
            .pop_front()
            .filter(|oldest| self.by_id.contains_key(oldest))
    }

    /// Forgets a call.
    pub(crate) fn remove(&mut self, id: CallId) -> Option<Box<Live>> {
        let live = self.by_id.remove(&id)?;
        // Removed calls leave the queue when they reach its front.
        while self
            .lingering
            .front()
            .is_some_and(|front| !self.by_id.contains_key(front))
        {
            self.lingering.pop_front();
        }
        Some(live)
    }

    /// The actor that carries a call, unless the call is passivated.
    pub(crate) fn actor(&self, id: CallId) -> Option<ActorRef<Next>> {
        self.by_id.get(&id)?.runner.actor().cloned()
    }

    /// The call.
    pub(crate) fn get(&self, id: CallId) -> Option<&Live> {
        self.by_id.get(&id).map(|live| &**live)
    }

    /// The call, for changing it.
    pub(crate) fn get_mut(&mut self, id: CallId) -> Option<&mut Live> {
        self.by_id.get_mut(&id).map(|live| &mut **live)
    }

    /// The call, and the buffers for its inbox.
    pub(crate) fn get_with_buffers(
        &mut self,
        id: CallId,
    ) -> Option<(&mut Live, &mut SpareBuffers)> {
        Some((self.by_id.get_mut(&id)?, &mut self.spare_buffers))
    }

    /// The inbox of a call that has an actor, and the buffers for it.
    pub(crate) fn inbox(&mut self, id: CallId) -> Option<(&mut Inbox, &mut SpareBuffers)> {
        let (live, spare) = self.get_with_buffers(id)?;
        match &mut live.runner {
            Runner::Actor(inbox) => Some((inbox, spare)),
            Runner::Passivated(_) | Runner::Stopped => None,
        }
    }

    /// The call of this actor. A linear search, used only after a failure.
    pub(crate) fn by_actor(&self, actor: ActorId) -> Option<CallId> {
        self.by_id
            .iter()
            .find(|(_, live)| live.runner.actor().is_some_and(|own| own.get_id() == actor))
            .map(|(id, _)| *id)
    }

    /// All calls.
    pub(crate) fn ids(&self) -> Vec<CallId> {
        self.by_id.keys().copied().collect()
    }

    /// The calls of a home.
    pub(crate) fn of_home(&self, home: HomeId) -> Vec<CallId> {
        self.by_id
            .iter()
            .filter(|(_, live)| live.home.id == home)
            .map(|(id, _)| *id)
            .collect()
    }

    /// The number of calls.
    pub(crate) fn len(&self) -> usize {
        self.by_id.len()
    }
}
