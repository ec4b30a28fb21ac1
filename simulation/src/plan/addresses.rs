//! The addresses of nodes, homes and peers. The third octet gives the kind of host.

use std::net::{IpAddr, SocketAddr};

use crate::deployment;

/// The address of a home, by its index.
pub fn home(index: u8) -> IpAddr {
    host(9, index + 1)
}

/// The SIP address of a home.
pub fn sip_of(home: IpAddr) -> SocketAddr {
    SocketAddr::new(home, 5060)
}

/// The address of a node, by its id.
pub fn node(id: u64) -> IpAddr {
    host(0, id as u8)
}

/// The node whose own address this is, in any network.
pub fn node_at(ip: IpAddr) -> Option<u64> {
    match deployment::primary(ip) {
        IpAddr::V4(ip) if ip.octets()[2] == 0 => Some(u64::from(ip.octets()[3])),
        _ => None,
    }
}

/// The address of a caller, by its index.
pub fn caller(index: usize) -> SocketAddr {
    SocketAddr::new(host(1, index as u8 + 1), 5060)
}

/// The address of a callee, by its index.
pub fn callee(index: usize) -> SocketAddr {
    SocketAddr::new(host(2, index as u8 + 1), 5060)
}

/// An unused address to which a name may resolve.
pub fn nobody() -> SocketAddr {
    SocketAddr::new(host(3, 1), 5060)
}

/// A denied address, to which nothing may be sent.
pub fn stranger() -> SocketAddr {
    SocketAddr::new(host(4, 1), 5060)
}

/// An address that is neither denied nor trusted.
pub fn other_stranger() -> SocketAddr {
    SocketAddr::new(host(5, 1), 5060)
}

/// Whether an address is a stranger's.
pub fn is_stranger(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V4(ip) if matches!(ip.octets()[2], 4 | 5))
}

/// Whether an address is a caller's or a callee's.
pub fn is_peer(ip: IpAddr) -> bool {
    is_caller(ip) || is_callee(ip)
}

/// Whether an address is a caller's.
pub fn is_caller(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V4(ip) if ip.octets()[2] == 1)
}

/// Whether an address is a callee's.
pub fn is_callee(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V4(ip) if ip.octets()[2] == 2)
}

fn host(subnet: u8, host: u8) -> IpAddr {
    [10, 0, subnet, host].into()
}
