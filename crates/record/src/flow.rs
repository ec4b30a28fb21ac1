//! The transport and addresses over which a leg's SIP messages travel.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use serde::{Deserialize, Serialize};
use trunk::Transport;

/// The transport, addresses and connection of a leg's messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Flow {
    /// UDP, TCP or TLS.
    pub transport: Transport,
    /// Our address.
    pub local: SocketAddr,
    /// The peer's address.
    pub remote: SocketAddr,
    /// Which connection of the node's, 0 over UDP. Means nothing to a successor.
    pub connection: u64,
}

impl Flow {
    /// Whether this is the placeholder that a record has as the flow of an IVR.
    pub fn is_of_application(&self) -> bool {
        self.remote.ip().is_unspecified()
    }

    /// That placeholder, for a caller with this flow. Its port is that of the discard service (RFC 863).
    pub fn of_application(self) -> Flow {
        let nowhere: IpAddr = if self.local.is_ipv4() {
            Ipv4Addr::UNSPECIFIED.into()
        } else {
            Ipv6Addr::UNSPECIFIED.into()
        };
        Flow {
            remote: SocketAddr::new(nowhere, 9),
            connection: 0,
            ..self
        }
    }

    /// A value of `connection`: any connection that the peer has opened to us from its address.
    pub const INBOUND: u64 = u64::MAX;
    /// A value of `connection`: the one that this call has used at another node, where only that node knows its number.
    pub const REUSED: u64 = u64::MAX - 1;

    /// The remote address of a leg between two calls of the cluster. No packet can come from it.
    pub const INTERNAL: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::BROADCAST), 9);

    /// Whether it leads to another call of the cluster. Its messages are routed by call id, and reach no socket.
    pub fn is_internal(&self) -> bool {
        self.remote == Flow::INTERNAL
    }

    /// Whether the transport retransmits by itself (RFC 3261 §17.1.1.2).
    pub fn is_reliable(&self) -> bool {
        self.transport != Transport::Udp
    }

    /// Whether another flow joins the same address of ours to the same host, over the same transport.
    pub fn has_same_ends(&self, other: Flow) -> bool {
        (self.transport, self.local, self.remote.ip())
            == (other.transport, other.local, other.remote.ip())
    }

    /// Whether SRTP keys may be sent along it.
    pub fn is_confidential(&self) -> bool {
        self.transport == Transport::Tls || self.is_internal()
    }
}
