//! Labelled test packets: an RTP header (RFC 3550 §5.1) and 160 bytes of payload, which starts with the label and is
//! padded with A-law silence.

use crate::local::{CallRef, Side};

/// The identification carried in a packet's payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Label {
    /// The run, to distinguish packets of another generator.
    pub run: u32,
    /// The sender's end of the call.
    pub call: CallRef,
    /// The number of the end from which the sender receives RTP, once known.
    pub receives_from: Option<u32>,
    /// Counts the sender's packets from 0.
    pub sequence: u64,
}

impl Label {
    /// The packet, for this payload type.
    pub fn write(&self, payload: u8) -> [u8; PACKET_BYTES] {
        let mut packet = [SILENCE; PACKET_BYTES];
        let mut at = 0;
        let mut put = |bytes: &[u8]| {
            if let Some(slot) = packet.get_mut(at..at + bytes.len()) {
                slot.copy_from_slice(bytes);
            }
            at += bytes.len();
        };
        let sequence = self.sequence.to_be_bytes();
        let timestamp = self.sequence.wrapping_mul(SAMPLES).to_be_bytes();
        let side = match self.call.side {
            Side::Caller => 0,
            Side::Callee => 1_u8,
        };
        // The marker opens a talk spurt (RFC 3551 §4.1).
        let marker = if self.sequence == 0 { 0x80 } else { 0 };
        put(&[0x80, marker | payload]);
        put(&sequence[6..]);
        put(&timestamp[4..]);
        put(&(self.run ^ (self.call.number << 1) ^ u32::from(side)).to_be_bytes());
        put(MAGIC);
        put(&self.run.to_be_bytes());
        put(&[side]);
        put(&self.call.number.to_be_bytes());
        put(&self.receives_from.unwrap_or(u32::MAX).to_be_bytes());
        put(&sequence);
        packet
    }

    /// The label of a packet; `None` if it is not one of ours.
    pub fn read(packet: &[u8]) -> Option<Label> {
        if packet.len() != PACKET_BYTES || packet.first()? & 0xc0 != 0x80 {
            return None;
        }
        let mut rest = packet.get(12..)?;
        if take::<4>(&mut rest)? != *MAGIC {
            return None;
        }
        let run = u32::from_be_bytes(take(&mut rest)?);
        let side = match take::<1>(&mut rest)? {
            [0] => Side::Caller,
            [1] => Side::Callee,
            _ => return None,
        };
        let number = u32::from_be_bytes(take(&mut rest)?);
        let receives_from = u32::from_be_bytes(take(&mut rest)?);
        let sequence = u64::from_be_bytes(take(&mut rest)?);
        // A relay must not rewrite the sequence number: the header's must match the payload's.
        if packet.get(2..4)? != &sequence.to_be_bytes()[6..] {
            return None;
        }
        let receives_from = (receives_from != u32::MAX).then_some(receives_from);
        Some(Label {
            run,
            call: CallRef { side, number },
            receives_from,
            sequence,
        })
    }
}

fn take<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    let (head, tail) = rest.split_first_chunk::<N>()?;
    *rest = tail;
    Some(*head)
}

/// RTP header and 20 ms of G.711.
pub const PACKET_BYTES: usize = 172;
const MAGIC: &[u8; 4] = b"Bnyn";
/// A-law silence.
const SILENCE: u8 = 0xd5;
/// 20 ms at 8 kHz.
const SAMPLES: u64 = 160;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_round_trip_and_damage_is_rejected() {
        let label = Label {
            run: 7,
            call: CallRef::callee(9),
            receives_from: Some(3),
            sequence: 70_000,
        };
        let packet = label.write(8);
        assert_eq!(Label::read(&packet), Some(label));
        assert_eq!(packet[..4], [0x80, 8, 0x11, 0x70]); // 70,000 mod 65,536 = 0x1170
        let unconfirmed = Label {
            receives_from: None,
            ..label
        };
        assert_eq!(Label::read(&unconfirmed.write(0)), Some(unconfirmed));
        for (at, value) in [(0, 0), (3, 0), (12, 0), (20, 2)] {
            let mut damaged = packet;
            damaged[at] = value;
            assert_eq!(Label::read(&damaged), None, "byte {at}");
        }
        assert_eq!(Label::read(&packet[..100]), None);
    }
}
