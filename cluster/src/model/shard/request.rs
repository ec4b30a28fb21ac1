//! A shard's requests to the main group, for a place in a queue or for the channel of an agent.
//!
//! A request is an event, so the main group reads it after all earlier events of its call. The main group takes slots when it
//! grants them, and releases them only when the shard reports that the call has given them up. So a call's record never has a
//! slot that the main group does not count.

use record::{CallId, Epoch, HomeId, Limited};
use serde::{Deserialize, Serialize};
use trunk::Slot;

use super::QueuedCaller;

/// A request about one call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// The call, and the holder of its home that waits for the decision.
    pub key: (HomeId, Epoch, CallId),
    /// The number of the event that has the request.
    pub number: u64,
    /// What the call needs.
    pub need: Need,
}

/// What a call needs from the main group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Need {
    /// A place in a queue.
    Place(QueuedCaller),
    /// The slots for the first of these targets that has room.
    Slots(Vec<Candidate>),
}

/// A target of an attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Candidate {
    /// Its index in the plan.
    pub target: u16,
    /// All slots that the call holds while it is called.
    pub slots: Vec<Slot>,
    /// Whether any of them is the target's.
    pub has_channel: bool,
}

/// The main group's response to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// As in the request.
    pub key: (HomeId, Epoch, CallId),
    /// As in the request.
    pub number: u64,
    /// What was decided.
    pub ruling: Ruling,
}

/// What the main group has decided about a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ruling {
    /// The granted target, which is 0 for a place; or the limit that refuses the request.
    Made(Result<u16, Box<Limited>>),
    /// The slots are lent to shards and are being recalled. The call asks again.
    Later,
    /// The main group has no summary of the call.
    Unknown,
}
