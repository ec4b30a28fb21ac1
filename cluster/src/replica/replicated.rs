//! The interface through which Raft applies batches to a replica, and takes and installs its snapshots.

use std::sync::Arc;

use env::Chunks;
use record::NodeId;

use crate::command::Stamped;
use crate::state::SnapshotError;

/// A node's copy of what a group agrees on.
pub(crate) trait Replicated: Send + Sync {
    /// The entries from here on are of this term.
    fn enter_term(&self, term: u64) {
        let _ = term;
    }

    /// Applies a committed batch. Returns whether every member has to know of it soon.
    fn apply(&self, index: u64, term: u64, stamped: &Stamped) -> bool;

    /// All committed batches are applied. Returns the nodes that wait for them, besides their proposers.
    fn end_round(&self) -> Vec<NodeId> {
        Vec::new()
    }

    /// A snapshot of it as it is now.
    fn pack(&self, label: Vec<u8>) -> Chunks;

    /// Reads a snapshot, and changes nothing yet.
    fn unpack(self: Arc<Self>, bytes: &[u8]) -> Result<Install, SnapshotError>;
}

/// Puts a snapshot in place, which was taken in this term at this index.
pub(crate) type Install = Arc<dyn Fn((u64, u64)) + Send + Sync>;
