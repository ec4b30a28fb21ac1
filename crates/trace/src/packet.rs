//! A message as a UDP datagram in a packet of IPv4 (RFC 791) or IPv6 (RFC 8200), as a capture has it.

use std::net::{IpAddr, SocketAddr};

/// The longest message that fits into a datagram over IPv4 (RFC 768, RFC 791).
pub const PAYLOAD_MAX: usize = 65_507;
const UDP: u8 = 17;
const UDP_HEAD: usize = 8;
const TTL: u8 = 64;

/// The packet that carries `payload`, of which at most [`PAYLOAD_MAX`] bytes are taken.
pub fn packet(from: SocketAddr, to: SocketAddr, payload: &[u8]) -> Vec<u8> {
    let payload = payload.get(..PAYLOAD_MAX).unwrap_or(payload);
    let length = (UDP_HEAD + payload.len()) as u16;
    let (mut out, pseudo) = match (from.ip(), to.ip()) {
        (IpAddr::V4(from), IpAddr::V4(to)) => {
            let ends: Vec<u8> = from.octets().into_iter().chain(to.octets()).collect();
            let [high, low] = (length + 20).to_be_bytes();
            // Version 4 with five words of head, no identification, "don't fragment", the checksum still 0.
            let mut head = vec![0x45, 0, high, low, 0, 0, 0x40, 0, TTL, UDP, 0, 0];
            head.extend(&ends);
            let sum = checksum(&[&head]).to_be_bytes();
            head.splice(10..12, sum);
            (head, ends)
        }
        (from, to) => {
            let ends: Vec<u8> = [from, to].into_iter().flat_map(octets).collect();
            let [high, low] = length.to_be_bytes();
            let mut head = vec![0x60, 0, 0, 0, high, low, UDP, TTL];
            head.extend(&ends);
            (head, ends)
        }
    };
    let mut udp = [from.port(), to.port(), length, 0]
        .map(u16::to_be_bytes)
        .concat();
    // The protocol and the length, in this order, are summed up alike for both versions (RFC 768, RFC 8200 §8.1).
    let rest = [[0, UDP], length.to_be_bytes()].concat();
    let sum = match checksum(&[&pseudo, &rest, &udp, payload]) {
        // 0 means "no checksum" (RFC 768).
        0 => u16::MAX,
        sum => sum,
    };
    udp.splice(6..8, sum.to_be_bytes());
    out.append(&mut udp);
    out.extend_from_slice(payload);
    out
}

fn octets(ip: IpAddr) -> [u8; 16] {
    match ip {
        IpAddr::V4(ip) => ip.to_ipv6_mapped().octets(),
        IpAddr::V6(ip) => ip.octets(),
    }
}

/// The Internet checksum (RFC 1071) of parts, each but the last of an even length.
pub fn checksum(parts: &[&[u8]]) -> u16 {
    let pairs = parts.iter().flat_map(|part| part.chunks(2));
    let mut sum: u64 = pairs
        .map(|pair| {
            u64::from(*pair.first().unwrap_or(&0)) << 8 | u64::from(*pair.get(1).unwrap_or(&0))
        })
        .sum();
    while sum > 0xFFFF {
        sum = (sum & 0xFFFF) + (sum >> 16);
    }
    !(sum as u16)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checksum_is_that_of_the_standard() {
        // RFC 1071 §3: the words 0001 f203 f4f5 f6f7 have the sum ddf2.
        assert_eq!(
            checksum(&[&[0x00, 0x01, 0xF2, 0x03, 0xF4, 0xF5, 0xF6, 0xF7]]),
            !0xDDF2
        );
        // RFC 1624 §4: a head whose other words sum up to cd7a has the checksum dd2f with 5555, and 0000 with 3285.
        assert_eq!(checksum(&[&[0xCD, 0x7A, 0x55, 0x55]]), 0xDD2F);
        assert_eq!(checksum(&[&[0xCD, 0x7A, 0x32, 0x85]]), 0x0000);
    }

    #[test]
    fn a_datagram_has_its_lengths_and_sums() {
        let packet = packet(at("192.0.2.1:5060"), at("192.0.2.2:5060"), b"ab");
        // RFC 791 §3.1. 4500 + 001e + 4000 + 4011 + c000 + 0201 + c000 + 0202 = 24932, so 4934, whose complement is b6cb.
        let ip = [
            0x45, 0, 0, 30, 0, 0, 0x40, 0, 64, 17, 0xB6, 0xCB, 192, 0, 2, 1, 192, 0, 2, 2,
        ];
        assert_eq!(packet[..20], ip);
        // RFC 768. c000 + 0201 + c000 + 0202 + 0011 + 000a + 13c4 + 13c4 + 000a + 6162 = 20d12, so 0d14; its complement.
        assert_eq!(
            packet[20..],
            [0x13, 0xC4, 0x13, 0xC4, 0, 10, 0xF2, 0xEB, b'a', b'b']
        );
    }

    #[test]
    fn a_datagram_over_ipv6_has_them_too() {
        let packet = packet(at("[2001:db8::1]:5061"), at("[2001:db8::2]:40000"), b"abc");
        assert_eq!(packet[..8], [0x60, 0, 0, 0, 0, 11, 17, 64]);
        // RFC 8200 §8.1: the sum over all, with the checksum, is ffff.
        let pseudo = [&packet[8..40], &[0, 0, 0, 11, 0, 0, 0, 17]].concat();
        assert_eq!(checksum(&[&pseudo, &packet[40..]]), 0);
        assert_eq!(packet.len(), 40 + 8 + 3);
    }

    #[test]
    fn a_long_message_is_cut_to_what_a_datagram_holds() {
        let packet = packet(at("192.0.2.1:1"), at("192.0.2.2:2"), &[1; 70_000]);
        assert_eq!((packet.len(), &packet[2..4]), (65_535, &[0xFF, 0xFF][..]));
    }

    fn at(text: &str) -> SocketAddr {
        text.parse().expect("literal")
    }
}
