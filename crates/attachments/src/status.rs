//! The state of a node's recordings, for its metrics and its list of problems.

use std::time::Duration;

/// The state at the last [`crate::Recordings::maintain`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// Why the last probe of the storage has failed.
    pub store_failure: Option<String>,
    /// The other nodes that don't write to the storage that this node sees.
    pub nodes_elsewhere: Vec<u64>,
    /// The number of uploads that have failed since the start.
    pub failed_uploads: u64,
    /// The bytes of this node's own audio in the spool.
    pub spool_bytes: u64,
    /// The bytes of other nodes' audio in the spool.
    pub copy_bytes: u64,
    /// In a cluster, the number of recordings with audio that is in this node's spool alone.
    pub single_copies: u64,
    /// The most that the spool may hold, given its limit and the free disk space.
    pub spool_capacity: u64,
    /// The number of ended calls that have no file yet.
    pub backlog: u64,
    /// How long the first of them has waited.
    pub backlog_age: Duration,
    /// The audio that could not be spooled since the start.
    pub lost: Duration,
}

impl Status {
    /// The current problems, each with its remedy.
    pub fn problems(&self) -> Vec<String> {
        let mut problems = Vec::new();
        if let Some(failure) = &self.store_failure {
            problems.push(format!(
                "the storage of recordings fails, so audio waits in the spool; see [recording] in the node file: {failure}"
            ));
        } else if self.backlog_age >= BACKLOG_AGE_MAX {
            problems.push(format!(
                "{} recordings have no file yet, the oldest for {} minutes; see the log for the storage's errors",
                self.backlog,
                self.backlog_age.as_secs() / 60
            ));
        }
        if self.store_failure.is_some() && self.single_copies > 0 {
            problems.push(format!(
                "{} recordings have no copy on another node, and are lost with this node's disk; check the other nodes \
                 and the space in their spools",
                self.single_copies
            ));
        }
        if !self.nodes_elsewhere.is_empty() {
            let nodes: Vec<String> = self.nodes_elsewhere.iter().map(u64::to_string).collect();
            problems.push(format!(
                "this node does not share its storage of recordings with node {}; compare their [recording] and their mounts",
                nodes.join(", ")
            ));
        }
        if self.spool_bytes >= self.spool_capacity / 4 * 3 {
            problems.push(format!(
                "the spool of recordings has {} of {} MiB, and audio is lost when it is full; fix the storage, raise \
                 recording.spool_mib, or free space in node.data_dir",
                self.spool_bytes >> 20,
                self.spool_capacity >> 20
            ));
        }
        problems
    }
}

const BACKLOG_AGE_MAX: Duration = Duration::from_secs(10 * 60);
