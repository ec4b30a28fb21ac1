//! The configuration with which a node opens its cluster membership.

use std::time::Duration;

use env::Peer;
use record::NodeId;
use trunk::Name;

use crate::model::home::FloatingHome;
use crate::model::version::APPLY_VERSION;
use crate::raft::Waiting;
use crate::replica::proposer::Pace;

/// A node's cluster configuration.
#[derive(Clone, Debug)]
pub struct Config {
    /// Which node this is.
    pub node: NodeId,
    /// The node's name.
    pub name: String,
    /// The fixed homes that it brings, by name. A witness has none, and no floating ones.
    pub homes: Vec<Name>,
    /// The floating homes that its node file names.
    pub floating: Vec<FloatingHome>,
    /// The node's region.
    pub region: Option<Name>,
    /// The founding nodes, including this one; empty for a cluster of one. Used only at the first start: after that,
    /// the members come from the log.
    pub peers: Vec<Peer>,
    /// Whether this node waits to be admitted to an existing cluster instead of founding one.
    pub joins: bool,
    /// Reports what the node is waiting for during start-up.
    pub waiting: Waiting,
    /// The failure detection timeout. Heartbeats, elections and leases derive from it.
    pub detect: Duration,
    /// The number of nodes in the shard that stores this node's calls; 0 if the main group stores them.
    pub shard_size: u8,
    /// When batches are sent.
    pub pace: Pace,
    /// The preallocated size of a log segment, in bytes.
    pub segment_len: u64,
    /// The number of log bytes written between snapshots.
    pub snapshot_every: u64,
    /// The number of entries that the log keeps behind a snapshot. A node that lags further gets the snapshot.
    pub entries_kept: u64,
    /// The size at which a file of CDRs or of the audit log is rotated.
    pub cdr_file_len: u64,
    /// The newest `apply` version that this process advertises: this program's, or an older one when the simulation
    /// models an older program.
    pub supports: u32,
}

impl Config {
    /// The defaults for a node that has nothing but its own, fixed home, named like itself.
    pub fn alone(node: NodeId, name: Name) -> Config {
        Config {
            node,
            name: name.to_string(),
            homes: vec![name],
            floating: Vec::new(),
            region: None,
            peers: Vec::new(),
            joins: false,
            waiting: Waiting::default(),
            detect: Duration::from_millis(500),
            shard_size: 0,
            pace: Pace::default(),
            segment_len: 16 << 20,
            snapshot_every: 128 << 20,
            entries_kept: 1_000,
            cdr_file_len: 32 << 20,
            supports: APPLY_VERSION,
        }
    }
}
