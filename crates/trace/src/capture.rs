//! A capture file: pcapng (draft-ietf-opsawg-pcapng), with an interface for each node. Every message is a UDP datagram in an
//! IP packet, whatever carried it.

use trunk::Transport;

use crate::packet::{PAYLOAD_MAX, packet};
use crate::record::Head;

const SECTION_HEADER: u32 = 0x0A0D_0D0A;
const INTERFACE_DESCRIPTION: u32 = 1;
const ENHANCED_PACKET: u32 = 6;
const BYTE_ORDER_MAGIC: u32 = 0x1A2B_3C4D;
/// Packets begin with their IP header.
const LINKTYPE_RAW: u16 = 101;
/// More than any packet has.
const SNAP_LENGTH: u32 = 262_144;

const END_OF_OPTIONS: u16 = 0;
const COMMENT: u16 = 1;
const INTERFACE_NAME: u16 = 2;
const APPLICATION: u16 = 4;

/// A capture that is being written.
pub struct Capture {
    out: Vec<u8>,
}

impl Capture {
    /// An empty capture with an interface for each node. A packet refers to its node by its index in `nodes`.
    pub fn new<'n>(nodes: impl IntoIterator<Item = &'n str>) -> Capture {
        let mut capture = Capture { out: Vec::new() };
        // The length of the section is not known (§4.1).
        let version = [1u16, 0].map(u16::to_le_bytes).concat();
        let body = [
            &BYTE_ORDER_MAGIC.to_le_bytes()[..],
            &version,
            &u64::MAX.to_le_bytes(),
        ]
        .concat();
        capture.block(SECTION_HEADER, body, &[(APPLICATION, b"banyan")]);
        for node in nodes {
            let link = [LINKTYPE_RAW, 0].map(u16::to_le_bytes).concat();
            let body = [&link[..], &SNAP_LENGTH.to_le_bytes()].concat();
            capture.block(
                INTERFACE_DESCRIPTION,
                body,
                &[(INTERFACE_NAME, node.as_bytes())],
            );
        }
        capture
    }

    /// Adds a message that a node sent or received.
    pub fn push(&mut self, node: u32, head: &Head, message: &[u8]) {
        let (from, to) = head.ends();
        let packet = packet(from, to, message);
        let length = packet.len() as u32;
        // Microseconds, which is the default (§4.2).
        let time = [(head.at_us >> 32) as u32, head.at_us as u32];
        let fields = [node, time[0], time[1], length, length]
            .map(u32::to_le_bytes)
            .concat();
        let mut notes = Vec::new();
        match head.transport {
            Transport::Udp => {}
            Transport::Tcp => notes.push("sent over TCP".to_owned()),
            Transport::Tls => notes.push("sent over TLS".to_owned()),
        }
        if message.len() > PAYLOAD_MAX {
            notes.push(format!("cut to {PAYLOAD_MAX} of {} bytes", message.len()));
        }
        let options: Vec<(u16, &[u8])> = notes
            .iter()
            .map(|note| (COMMENT, note.as_bytes()))
            .collect();
        let mut body = fields;
        body.extend(packet);
        pad(&mut body);
        self.block(ENHANCED_PACKET, body, &options);
    }

    /// The whole file.
    pub fn end(self) -> Vec<u8> {
        self.out
    }

    /// A block (§3.1): its length stands before and after it.
    fn block(&mut self, kind: u32, mut body: Vec<u8>, options: &[(u16, &[u8])]) {
        for (code, value) in options {
            // The length field has 16 bits, so a longer value is truncated.
            let value = value.get(..usize::from(u16::MAX)).unwrap_or(value);
            body.extend([*code, value.len() as u16].map(u16::to_le_bytes).concat());
            body.extend_from_slice(value);
            pad(&mut body);
        }
        if !options.is_empty() {
            body.extend([END_OF_OPTIONS, 0].map(u16::to_le_bytes).concat());
        }
        let length = (body.len() + 12) as u32;
        self.out
            .extend([kind, length].map(u32::to_le_bytes).concat());
        self.out.append(&mut body);
        self.out.extend(length.to_le_bytes());
    }
}

/// Every part ends at a multiple of four bytes.
fn pad(bytes: &mut Vec<u8>) {
    bytes.resize(bytes.len().next_multiple_of(4), 0);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::MessageDirection;

    /// Every byte by hand, from the figures of draft-ietf-opsawg-pcapng §4.1 to §4.3.
    #[test]
    fn a_capture_is_made_of_the_blocks_of_the_standard() {
        let mut capture = Capture::new(["n1"]);
        let head = Head {
            at_us: 0x0000_0001_0000_0002,
            direction: MessageDirection::In,
            transport: Transport::Tcp,
            local: "192.0.2.2:5060".parse().expect("literal"),
            remote: "192.0.2.1:5060".parse().expect("literal"),
        };
        capture.push(0, &head, b"ab");
        let section = [
            [0x0A, 0x0D, 0x0D, 0x0A],
            [44, 0, 0, 0],
            [0x4D, 0x3C, 0x2B, 0x1A],
            [1, 0, 0, 0],
            [0xFF; 4],
            [0xFF; 4],
            [4, 0, 6, 0],
            *b"bany",
            [b'a', b'n', 0, 0],
            [0; 4],
            [44, 0, 0, 0],
        ];
        let interface = [
            [1, 0, 0, 0],
            [32, 0, 0, 0],
            [101, 0, 0, 0],
            [0, 0, 4, 0],
            [2, 0, 2, 0],
            [b'n', b'1', 0, 0],
            [0; 4],
            [32, 0, 0, 0],
        ];
        let packet_head = [
            [6, 0, 0, 0],
            [88, 0, 0, 0],
            [0; 4],
            [1, 0, 0, 0],
            [2, 0, 0, 0],
            [30, 0, 0, 0],
            [30, 0, 0, 0],
        ];
        let comment = [
            [1, 0, 13, 0],
            *b"sent",
            *b" ove",
            *b"r TC",
            [b'P', 0, 0, 0],
            [0; 4],
            [88, 0, 0, 0],
        ];
        let mut expected = [section.concat(), interface.concat(), packet_head.concat()].concat();
        // 20 bytes of IP, 8 of UDP, 2 of message, and 2 to fill up.
        expected.extend(packet(head.remote, head.local, b"ab"));
        expected.extend([0, 0]);
        expected.extend(comment.concat());
        assert_eq!(capture.end(), expected);
    }

    #[test]
    fn a_truncated_message_has_a_comment() {
        let at = "192.0.2.1:5060".parse().expect("literal");
        let head = Head {
            at_us: 0,
            direction: MessageDirection::Out,
            transport: Transport::Udp,
            local: at,
            remote: at,
        };
        let mut capture = Capture::new(["n1"]);
        capture.push(0, &head, &[b'x'; 70_000]);
        let file = capture.end();
        let text = b"cut to 65507 of 70000 bytes";
        assert!(file.windows(text.len()).any(|window| window == text));
    }
}
