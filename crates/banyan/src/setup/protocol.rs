//! The messages between a newcomer and a member. Each TLS connection carries one request and its response, each as a
//! line of JSON. A response is a `Result` with a [`Refusal`]. Every request can be repeated.

use std::net::SocketAddr;

use machine::WallTime;
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
pub(super) struct Request {
    /// The token's secret.
    pub secret: [u8; 16],
    /// The newcomer's cluster address.
    pub at: SocketAddr,
    /// The newest format version that the newcomer's program knows.
    pub supports: u32,
    pub step: Step,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) enum Step {
    /// Probes the newcomer's port, and gives an [`Offer`]. It changes nothing.
    Check,
    /// Uses the token, and gives a [`Grant`].
    Claim,
    /// Adds the running node of this id to the members, and gives an [`Admission`].
    Admit(u64),
}

#[derive(Serialize, Deserialize)]
pub(super) struct Offer {
    /// The member's own node file.
    pub node_file: String,
    /// The cluster addresses of the members that run.
    pub members: Vec<SocketAddr>,
    pub now: WallTime,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Grant {
    pub node: u64,
    pub secrets: Secrets,
}

/// The contents of the files that all nodes share.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Secrets {
    pub primary: Vec<u8>,
    pub secondary: Option<Vec<u8>>,
    pub api_token: Option<Vec<u8>>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Admission {
    pub is_voter: bool,
    /// The number of members that run.
    pub running: usize,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Refusal {
    /// The operator must act.
    Final(String),
    /// Another member, or a later attempt, may succeed.
    Temporary(String),
}

/// The datagram with which a member probes the newcomer's port.
pub(super) const PROBE: &[u8] = b"banyan join probe";
