//! Frames between the nodes of a cluster: one authenticated connection per pair, a standing stream per purpose.

use std::net::SocketAddr;
use std::task::{Context, Poll};

/// The purpose of a frame. Each purpose has its own stream, so that a snapshot delays no heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Purpose {
    /// Consensus, leases, proposals.
    Raft,
    /// SIP messages that reached another node than the one that holds their call.
    Forward,
    /// Chunks of snapshots.
    Snapshot,
    /// Operators' queries and their responses.
    Query,
    /// Copies of the audio that waits for the storage of recordings. Releases up to 0.4 close a link that carries one.
    Spool,
}

impl Purpose {
    /// All of them.
    pub const ALL: [Purpose; 5] = [
        Purpose::Raft,
        Purpose::Forward,
        Purpose::Snapshot,
        Purpose::Query,
        Purpose::Spool,
    ];
}

/// The id and address of a cluster node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Peer {
    /// Its id.
    pub node: u64,
    /// Its cluster address.
    pub at: SocketAddr,
}

/// An event on the links to other nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LinkEvent {
    /// A node can be reached from now on.
    Up(u64),
    /// The link to a node is down; frames in flight may be lost. The link reconnects automatically.
    Down(u64),
    /// A frame was received.
    Frame {
        /// From which node; the link has authenticated it.
        from: u64,
        /// Its purpose.
        purpose: Purpose,
        /// Its bytes.
        bytes: Vec<u8>,
    },
}

/// The links from one node to the others. Frames of one purpose between two nodes arrive in their order, once,
/// or not at all; never damaged.
pub trait Frames: Send + Sync + 'static {
    /// Sends a frame. `false` if the node is unreachable or its send queue is full: the frame is lost.
    fn send(&self, to: u64, purpose: Purpose, bytes: Vec<u8>) -> bool;

    /// Appends new events to `events`. Ready when at least one was added.
    fn poll_events(&self, cx: &mut Context<'_>, events: &mut Vec<LinkEvent>) -> Poll<()>;

    /// Sets the nodes to connect to. Links to other nodes are closed.
    fn set_peers(&self, peers: &[Peer]);

    /// Sets whether to accept a link from any node of the cluster that lists this node as a peer, for use while this
    /// node does not know the membership. Call it before [`Frames::set_peers`], which closes such links once they are
    /// no longer allowed.
    fn set_open(&self, open: bool) {
        let _ = open;
    }

    /// Sets the nodes that were removed from the cluster, and the lowest unused id. A removed node that connects is
    /// notified of its removal.
    fn set_removed(&self, removed: &[u64], next: u64) {
        let _ = (removed, next);
    }

    /// The lowest unused id, if another node has reported that this node was removed from the cluster.
    fn removed(&self) -> Option<u64> {
        None
    }

    /// Whether a node can be reached now.
    fn is_up(&self, node: u64) -> bool;
}

/// The maximum frame length. A longer frame is never sent; receiving one closes the link.
pub const FRAME_MAX: usize = 16 << 20;
