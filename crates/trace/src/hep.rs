//! A message for a collector such as Homer: HEP3 (HEP3 Network Protocol Specification, revision 37). Chunks of
//! `vendor(2) type(2) length(2) value`, the length with its head, after `HEP3` and the length of all.

use std::net::{IpAddr, SocketAddr};

use trunk::Transport;

use crate::record::Head;

/// As long as a datagram may be.
const LENGTH_MAX: usize = 65_507;
const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;
const TCP: u8 = 6;
const UDP: u8 = 17;
const SIP: u8 = 1;

// Chunk types. Those of IPv6 addresses are 2 above those of IPv4.
const IP_FAMILY: u16 = 0x01;
const IP_PROTOCOL: u16 = 0x02;
const IPV4_SOURCE: u16 = 0x03;
const IPV4_DESTINATION: u16 = 0x04;
const SOURCE_PORT: u16 = 0x07;
const DESTINATION_PORT: u16 = 0x08;
const SECONDS: u16 = 0x09;
const MICROSECONDS: u16 = 0x0A;
const PAYLOAD_TYPE: u16 = 0x0B;
const AGENT_ID: u16 = 0x0C;
const PAYLOAD: u16 = 0x0F;
const CORRELATION_ID: u16 = 0x11;

/// The HEP datagram for a message. `agent` is the node; `correlation` is the same for both legs of a call. `None` if
/// the message is too long.
pub fn hep(head: &Head, agent: u32, correlation: &str, message: &[u8]) -> Option<Vec<u8>> {
    let (from, to) = head.ends();
    let mut out = b"HEP3\0\0".to_vec();
    let is_v4 = from.is_ipv4() && to.is_ipv4();
    let family = if is_v4 { AF_INET } else { AF_INET6 };
    chunk(&mut out, IP_FAMILY, &[family]);
    let protocol = if head.transport == Transport::Udp {
        UDP
    } else {
        TCP
    };
    chunk(&mut out, IP_PROTOCOL, &[protocol]);
    for (kind, end) in [(IPV4_SOURCE, from), (IPV4_DESTINATION, to)] {
        match end.ip() {
            IpAddr::V4(ip) if is_v4 => chunk(&mut out, kind, &ip.octets()),
            IpAddr::V4(ip) => chunk(&mut out, kind + 2, &ip.to_ipv6_mapped().octets()),
            IpAddr::V6(ip) => chunk(&mut out, kind + 2, &ip.octets()),
        }
    }
    let port = |end: SocketAddr| end.port().to_be_bytes();
    chunk(&mut out, SOURCE_PORT, &port(from));
    chunk(&mut out, DESTINATION_PORT, &port(to));
    let seconds = (head.at_us / 1_000_000) as u32;
    let microseconds = (head.at_us % 1_000_000) as u32;
    chunk(&mut out, SECONDS, &seconds.to_be_bytes());
    chunk(&mut out, MICROSECONDS, &microseconds.to_be_bytes());
    chunk(&mut out, PAYLOAD_TYPE, &[SIP]);
    chunk(&mut out, AGENT_ID, &agent.to_be_bytes());
    chunk(&mut out, CORRELATION_ID, correlation.as_bytes());
    chunk(&mut out, PAYLOAD, message);
    if out.len() > LENGTH_MAX {
        return None;
    }
    let length = u16::try_from(out.len()).ok()?;
    out.splice(4..6, length.to_be_bytes());
    Some(out)
}

fn chunk(out: &mut Vec<u8>, kind: u16, value: &[u8]) {
    // A value that overflows this field also makes the whole datagram too long.
    let length = (value.len() + 6) as u16;
    out.extend([0, kind, length].map(u16::to_be_bytes).concat());
    out.extend_from_slice(value);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::MessageDirection;

    #[test]
    fn a_message_is_encoded_in_hep3_chunks() {
        let head = Head {
            at_us: 1_000_000 * 0x0102_0304 + 5,
            direction: MessageDirection::Out,
            transport: Transport::Udp,
            local: "192.0.2.1:5060".parse().expect("literal"),
            remote: "192.0.2.2:5061".parse().expect("literal"),
        };
        let chunks: [&[u8]; 12] = [
            &[0, 0, 0, 0x01, 0, 7, 2],
            &[0, 0, 0, 0x02, 0, 7, 17],
            &[0, 0, 0, 0x03, 0, 10, 192, 0, 2, 1],
            &[0, 0, 0, 0x04, 0, 10, 192, 0, 2, 2],
            &[0, 0, 0, 0x07, 0, 8, 0x13, 0xC4],
            &[0, 0, 0, 0x08, 0, 8, 0x13, 0xC5],
            &[0, 0, 0, 0x09, 0, 10, 1, 2, 3, 4],
            &[0, 0, 0, 0x0A, 0, 10, 0, 0, 0, 5],
            &[0, 0, 0, 0x0B, 0, 7, 1],
            &[0, 0, 0, 0x0C, 0, 10, 0, 0, 0, 9],
            &[0, 0, 0, 0x11, 0, 8, b'i', b'd'],
            &[0, 0, 0, 0x0F, 0, 9, b'B', b'Y', b'E'],
        ];
        // 6 + 7 + 7 + 10 + 10 + 8 + 8 + 10 + 10 + 7 + 10 + 8 + 9 = 110.
        let expected = [&b"HEP3\x00\x6E"[..], &chunks.concat()].concat();
        assert_eq!(hep(&head, 9, "id", b"BYE"), Some(expected));
        assert_eq!(hep(&head, 9, "id", &[b'x'; 66_000]), None);
    }
}
