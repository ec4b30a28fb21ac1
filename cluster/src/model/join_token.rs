//! The tokens with which machines join a cluster. Since version 17.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use machine::WallTime;
use record::NodeId;
use serde::{Deserialize, Serialize};

/// A join token, without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinToken {
    /// The SHA-256 digest of its secret.
    pub digest: [u8; 32],
    /// When it was made.
    pub made_at: WallTime,
    /// When it expires.
    pub ends_at: WallTime,
    /// The number of nodes that it admits.
    pub nodes_max: u16,
    /// The nodes that it has admitted.
    pub nodes: BTreeSet<NodeId>,
    /// Whether an operator has revoked it.
    pub is_revoked: bool,
}

impl JoinToken {
    /// Its public name, which is the start of its digest.
    pub fn name(&self) -> String {
        let start = self.digest.iter().take(4);
        start.map(|byte| format!("{byte:02x}")).collect()
    }

    /// Whether it has admitted all its nodes.
    pub fn is_used_up(&self) -> bool {
        self.nodes.len() >= usize::from(self.nodes_max)
    }
}

/// A machine's request for a node id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinClaim {
    /// The digest of the secret that it has presented.
    pub digest: [u8; 32],
    /// The id.
    pub node: NodeId,
    /// Its cluster address.
    pub at: SocketAddr,
    /// The time of the request.
    pub now: WallTime,
}

/// A change of the join tokens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JoinOrder {
    /// Adds a token.
    Grant(JoinToken),
    /// Revokes the token with this digest.
    Revoke([u8; 32]),
    /// Reserves an id, and counts it against a token. A repetition counts once.
    Claim(JoinClaim),
}
