//! The errors of opening a data directory and joining a Raft group.

use record::NodeId;
use thiserror::Error;

use super::removal::Removal;
use super::{OlderCopy, RaftError, UnusableSnapshot};
use crate::command::Refused;
use crate::projection::ProjectionError;

/// Why a node can't take part.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum OpenError {
    /// The log or consensus.
    #[error(transparent)]
    Raft(#[from] RaftError),
    /// The newest snapshot.
    #[error(transparent)]
    Snapshot(#[from] UnusableSnapshot),
    /// The CDR files.
    #[error(transparent)]
    Projection(#[from] ProjectionError),
    /// Another process with this node's id booted meanwhile.
    #[error("another process is running as node {0}: stop one of them, or give each its own id")]
    Fenced(NodeId),
    /// The state on this disk is not that of the other nodes.
    #[error(
        "this node's state is not what the others have: it diverged after log index {0}. Its \
         files are kept: stop the server, then run `banyan node rebuild --config FILE` to fetch \
         the state again"
    )]
    Differs(u64),
    /// An operator has taken this node out of the cluster.
    #[error(transparent)]
    Removed(#[from] Removal),
    /// This disk once held more.
    #[error(transparent)]
    OlderCopy(#[from] OlderCopy),
    /// The disk can't be read.
    #[error("the data directory can't be read: {0}")]
    Disk(#[from] std::io::Error),
    /// The cluster has refused this process's `Boot`.
    #[error(transparent)]
    Refused(Refused),
}
