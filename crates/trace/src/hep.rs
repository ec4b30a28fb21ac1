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

/// The HEP datagram for a message. `agent` is the node; `correlation` is the same for both legs of a call. `None` if
/// the message is too long.
pub fn hep(head: &Head, agent: u32, correlation: &str, message: &[u8]) -> Option<Vec<u8>> {
    let (from, to) = head.ends();
    let mut out = b"HEP3\0\0".to_vec();
    let is_v4 = from.is_ipv4() && to.is_ipv4();
    chunk(&mut out, 0x01, &[if is_v4 { AF_INET } else { AF_INET6 }]);
    let protocol = if head.transport == Transport::Udp {
        UDP
    } else {
        TCP
    };
    chunk(&mut out, 0x02, &[protocol]);
    for (kind, end) in [(0x03, from), (0x04, to)] {
        match end.ip() {
            IpAddr::V4(ip) if is_v4 => chunk(&mut out, kind, &ip.octets()),
            IpAddr::V4(ip) => chunk(&mut out, kind + 2, &ip.to_ipv6_mapped().octets()),
            IpAddr::V6(ip) => chunk(&mut out, kind + 2, &ip.octets()),
        }
    }
    let port = |end: SocketAddr| end.port().to_be_bytes();
    chunk(&mut out, 0x07, &port(from));
    chunk(&mut out, 0x08, &port(to));
    chunk(
        &mut out,
        0x09,
        &((head.at_us / 1_000_000) as u32).to_be_bytes(),
    );
    chunk(
        &mut out,
        0x0A,
        &((head.at_us % 1_000_000) as u32).to_be_bytes(),
    );
    chunk(&mut out, 0x0B, &[SIP]);
    chunk(&mut out, 0x0C, &agent.to_be_bytes());
    chunk(&mut out, 0x11, correlation.as_bytes());
    chunk(&mut out, 0x0F, message);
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
