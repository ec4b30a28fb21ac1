//! The INVITEs that this node has handed to other nodes, until the replicated state names their calls.
//!
//! One INVITE must not become two calls. So it goes to no other home while the chosen one may still admit it.

use std::collections::BTreeMap;

use bytes::Bytes;
use call::{CallId, Epoch, Flow, HomeId, InviteKey, NodeId};
use cluster::State;
use machine::Instant;
use machine::museum::planted;

/// These INVITEs.
pub(crate) type HandedInvites = BTreeMap<InviteKey, HandedInvite>;

/// One of them.
#[derive(Debug)]
pub(crate) struct HandedInvite {
    /// The home that has received it, in the epoch in which it did.
    pub(crate) entry: (HomeId, Epoch),
    pub(crate) node: NodeId,
    pub(crate) home: HomeId,
    pub(crate) epoch: Epoch,
    /// The number of homes that it has been handed to, with this one.
    pub(crate) tries: u8,
    /// With the number of its connection.
    pub(crate) flow: Flow,
    /// The INVITE and its frame, until a response passes.
    pub(crate) unanswered: Option<Unanswered>,
    /// Its CANCEL, until the response to that passes.
    pub(crate) cancel: Option<(Flow, Bytes)>,
    /// The INVITEs with its Call-ID and From tag that have come over other connections, in their order.
    pub(crate) later: Vec<LaterInvite>,
    pub(crate) repeat_at: Instant,
    pub(crate) expires: Instant,
}

#[derive(Debug)]
pub(crate) struct Unanswered {
    pub(crate) invite: Bytes,
    pub(crate) frame: Vec<u8>,
}

#[derive(Debug)]
pub(crate) struct LaterInvite {
    pub(crate) key: InviteKey,
    pub(crate) flow: Flow,
    pub(crate) bytes: Bytes,
}

/// What to do with a handed INVITE.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Wait,
    /// Its frames may be lost.
    Repeat,
    /// The state has decided it, so the forwarding of that call takes over.
    Decided(CallId),
    /// Its home has changed hands, and can no longer admit it.
    Lost,
    Expired,
}

impl HandedInvite {
    pub(crate) fn step(&self, now: Instant, key: &InviteKey, state: &State) -> Step {
        if now >= self.expires {
            return Step::Expired;
        }
        let is_due = now >= self.repeat_at;
        if let Some(call) = state.decided_call(key) {
            // The first response may follow this node's apply. A placed call gets none.
            let is_done = self.unanswered.is_none() || key.is_placed() || is_due;
            return if is_done {
                Step::Decided(call)
            } else {
                Step::Wait
            };
        }
        if planted("handed-again-before-the-fence") {
            return Step::Lost;
        }
        if state.holds(self.node, self.home, self.epoch) {
            return if is_due { Step::Repeat } else { Step::Wait };
        }
        // A shard may have admitted it, and reports that only when it is fenced.
        if state.shards().claimed_at(self.home).is_some() {
            Step::Wait
        } else {
            Step::Lost
        }
    }
}
