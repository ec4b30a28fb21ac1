//! The seam at which the simulation compares a running call with its record.

use std::fmt::Debug;

use call::{Call, CallRecord};
use machine::{ClusterTime, Instant, WallTime};

/// Sees the calls of a node.
pub trait CallObserver: Debug + Send + Sync {
    /// A call has handled an input, and waits for no commit.
    fn committed(&self, committed: &CommittedCall<'_>);
}

/// A running call, and all that a successor would restore it from.
#[derive(Debug)]
pub struct CommittedCall<'a> {
    /// The state machine.
    pub call: &'a Call,
    /// Its record in this node's replica.
    pub record: &'a CallRecord,
    /// The node's monotonic time.
    pub now: Instant,
    /// The call's own time.
    pub wall: WallTime,
    /// The time with which a successor would continue it.
    pub continued: WallTime,
    /// The cluster's time.
    pub time: ClusterTime,
}
