//! The addresses of nodes, homes and peers. The third octet gives the kind of host.

use std::net::{IpAddr, SocketAddr};

use crate::world::deployment;

/// One of the SIP hosts around a tenant of conversations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Device {
    Pbx,
    Carrier,
    SecondCarrier,
    /// A further device of the PBX's account, or that of the account before it, which takes no calls.
    SecondBinding,
    /// A further target of the first gateway, which takes no calls.
    BrokenCarrier,
    /// The same of the second gateway.
    BrokenSecondCarrier,
    /// A redirect server that names routing numbers.
    Portability,
    Recorder,
}

impl Device {
    pub const ALL: [Device; 8] = [
        Device::Pbx,
        Device::Carrier,
        Device::SecondCarrier,
        Device::SecondBinding,
        Device::BrokenCarrier,
        Device::BrokenSecondCarrier,
        Device::Portability,
        Device::Recorder,
    ];

    /// The device of any tenant that has an address.
    pub fn at(address: IpAddr) -> Option<Device> {
        let host = usize::from(deployment::host_of(address)?);
        Device::ALL.get(host.checked_sub(1)? % 16).copied()
    }
}

/// The name of the device of a tenant or of the contact centre at an address.
pub(crate) fn device_name(address: IpAddr) -> Option<String> {
    match deployment::host_of(address)?.checked_sub(CENTRE_HOST) {
        Some(0) => Some("Carrier".to_owned()),
        Some(host) => Some(format!("Member{}", host - 1)),
        None => Device::at(address).map(|device| format!("{device:?}")),
    }
}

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

/// The host of the contact centre's carrier. Its members follow, and tenants and neighbours have lower ones.
pub(crate) const CENTRE_HOST: u16 = 300;
