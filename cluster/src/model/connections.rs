//! The TCP connections of each home, which its next holder resets.

use std::net::SocketAddr;

use record::{Epoch, HomeId};
use serde::{Deserialize, Serialize};

/// Both ends of a TCP connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Connection {
    /// Our address and port.
    pub local: SocketAddr,
    /// The peer's.
    pub remote: SocketAddr,
}

/// The connections of a home that were opened and closed since its last update.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConnectionUpdate {
    /// The home.
    pub home: HomeId,
    /// The epoch in which the proposer holds it.
    pub epoch: Epoch,
    /// The connections to add.
    pub opened: Vec<Connection>,
    /// The connections to remove.
    pub closed: Vec<Connection>,
}
