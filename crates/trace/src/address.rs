//! Socket addresses as bytes: `family(1) ip(16) port(2)`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// The encoded size of an address.
pub const ADDRESS: usize = 19;

/// Appends an address.
pub fn push_address(out: &mut Vec<u8>, at: SocketAddr) {
    out.extend_from_slice(&encode_address(at));
}

/// An address as bytes.
pub(crate) fn encode_address(at: SocketAddr) -> [u8; ADDRESS] {
    let (family, ip) = match at.ip() {
        IpAddr::V4(ip) => (4, ip.to_ipv6_mapped().octets()),
        IpAddr::V6(ip) => (6, ip.octets()),
    };
    let mut out = [family; ADDRESS];
    out[1..17].copy_from_slice(&ip);
    out[17..].copy_from_slice(&at.port().to_be_bytes());
    out
}

/// Reads an address; `None` if the bytes are malformed.
pub fn read_address(bytes: &[u8]) -> Option<SocketAddr> {
    let (family, rest) = bytes.split_first()?;
    let (ip, port) = rest.split_first_chunk::<16>()?;
    let v6 = Ipv6Addr::from(*ip);
    let ip = match family {
        4 => IpAddr::V4(v6.to_ipv4_mapped().unwrap_or(Ipv4Addr::UNSPECIFIED)),
        6 => IpAddr::V6(v6),
        _ => return None,
    };
    Some(SocketAddr::new(
        ip,
        u16::from_be_bytes(port.try_into().ok()?),
    ))
}
