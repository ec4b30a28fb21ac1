//! Ethernet frames with a UDP datagram, made by hand (RFC 768, 791, 8200; IEEE 802.1Q).

use std::net::{IpAddr, SocketAddr};

/// A frame's addresses.
#[derive(Clone, Copy, Debug)]
pub struct Addressing {
    /// The destination's hardware address.
    pub hardware: [u8; 6],
    /// The id in a VLAN tag.
    pub vlan: Option<u16>,
    /// The datagram's source.
    pub from: SocketAddr,
    /// Its destination.
    pub to: SocketAddr,
}

/// A frame with right checksums.
pub fn build(way: Addressing, payload: &[u8]) -> Vec<u8> {
    let octets = |at: SocketAddr| match at.ip() {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    };
    let addresses = [octets(way.from), octets(way.to)].concat();
    let length = payload.len() as u16 + 8;
    let udp = [way.from.port(), way.to.port(), length]
        .map(u16::to_be_bytes)
        .concat();
    let sum = checksum(
        &[
            &addresses,
            &[0, 17][..],
            &length.to_be_bytes(),
            &udp,
            payload,
        ]
        .concat(),
    );
    let sum = if sum == [0, 0] { [0xFF, 0xFF] } else { sum };
    let ip = if way.to.is_ipv4() {
        let head = [
            &[0x45, 0][..],
            &(length + 20).to_be_bytes(),
            &[0, 7, 0, 0, 9, 17],
        ]
        .concat();
        [
            &[8, 0][..],
            &head,
            &checksum(&[&head[..], &addresses].concat()),
            &addresses,
        ]
        .concat()
    } else {
        [
            &[0x86, 0xDD, 0x60, 0, 0, 0][..],
            &length.to_be_bytes(),
            &[17, 9],
            &addresses,
        ]
        .concat()
    };
    // Priority 5 is that of voice.
    let tag = way
        .vlan
        .map(|id| [0x8100, 5 << 13 | id].map(u16::to_be_bytes).concat())
        .unwrap_or_default();
    [
        &way.hardware[..],
        &[2, 0, 0, 0, 0, 0xEE],
        &tag,
        &ip,
        &udp,
        &sum,
        payload,
    ]
    .concat()
}

/// RFC 1071.
fn checksum(bytes: &[u8]) -> [u8; 2] {
    let sum: u32 = bytes
        .chunks(2)
        .map(|pair| u32::from(pair[0]) << 8 | u32::from(*pair.get(1).unwrap_or(&0)))
        .sum();
    let sum = (sum & 0xFFFF) + (sum >> 16);
    (!((sum + (sum >> 16)) as u16)).to_be_bytes()
}
