//! The NAT router in front of an agent's SIP. Its filtering depends on address and port (RFC 4787 §5).

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use env::{Datagrams, Network, Outgoing};

/// The mapping of the agent's UDP socket. It does not expire.
pub(super) struct Nat {
    /// The agent's private address.
    pub(super) inside: SocketAddr,
    pub(super) socket: Arc<dyn Datagrams>,
    destinations: BTreeSet<SocketAddr>,
    /// Whether requests to the mapping are dropped.
    pub(super) passes_only_responses: bool,
}

impl Nat {
    /// A router with this public address. The mapping has another port.
    pub(super) fn new(network: &dyn Network, public: SocketAddr) -> Nat {
        let private: IpAddr = match public.ip() {
            IpAddr::V4(ip) => [192, 168, 1, ip.octets()[3]].into(),
            IpAddr::V6(ip) => Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, ip.segments()[7]).into(),
        };
        Nat {
            inside: SocketAddr::new(private, public.port()),
            socket: network
                .bind(SocketAddr::new(public.ip(), MAPPED_PORT))
                .expect("each router has an address of its own"),
            destinations: BTreeSet::new(),
            passes_only_responses: false,
        }
    }

    pub(super) fn send(&mut self, datagram: Outgoing) {
        self.destinations.insert(datagram.to);
        self.socket.send(&[datagram]);
    }

    pub(super) fn admits(&self, source: SocketAddr) -> bool {
        self.destinations.contains(&source)
    }
}

/// The public port of each mapping.
pub(crate) const MAPPED_PORT: u16 = 1_024;
