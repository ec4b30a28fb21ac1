//! The sequence numbers of a stream from which DTMF conversion omits packets.

use crate::dtmf::reports::Omitted;
use crate::packet::RtpHeader;

/// A late packet is this far behind at most; one further back starts a new sequence (RFC 3550 A.1).
const LATE_MAX: i16 = 100;

/// Renumbers packets to close the gaps left by omitted ones.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Renumbering {
    /// The source, and its newest number.
    newest: Option<(u32, u16)>,
    omitted: u16,
    /// The payload octets received less those forwarded, modulo 2³².
    octets: u32,
    /// The sequence number of the last omitted packet.
    last: u16,
}

/// The position of a packet in its sequence, with its outgoing number.
pub(super) enum Order {
    Next(u16),
    /// A reordered packet. It has no number if a later one was omitted.
    Late(Option<u16>),
}

impl Renumbering {
    /// The packets and octets of the current source that were not forwarded.
    pub(super) fn omitted(&self) -> Option<Omitted> {
        let (ssrc, _) = self.newest?;
        Some(Omitted {
            ssrc,
            packets: self.omitted,
            octets: self.octets,
        })
    }

    /// Records a received packet, and gives its outgoing number.
    pub(super) fn receive(&mut self, header: &RtpHeader) -> Order {
        let number = header.sequence;
        // The distance behind the newest packet; 0 for a duplicate.
        let behind = match self.newest {
            Some((ssrc, newest)) if ssrc == header.ssrc => {
                Some(newest.wrapping_sub(number).cast_signed())
            }
            _ => None,
        };
        match behind {
            Some(0..=LATE_MAX) => {
                let is_known =
                    self.omitted == 0 || number.wrapping_sub(self.last).cast_signed() > 0;
                return Order::Late(is_known.then(|| number.wrapping_sub(self.omitted)));
            }
            Some(..0) => {}
            // A new or restarted source keeps its own numbers.
            Some(_) | None => {
                self.omitted = 0;
                self.octets = 0;
            }
        }
        self.newest = Some((header.ssrc, number));
        Order::Next(number.wrapping_sub(self.omitted))
    }

    /// Records that a payload of `received` octets left with `forwarded` octets.
    pub(super) fn resize(&mut self, received: usize, forwarded: usize) {
        self.octets = self
            .octets
            .wrapping_add(received as u32)
            .wrapping_sub(forwarded as u32);
    }

    /// Records that the packet with this incoming number was omitted.
    pub(super) fn omit(&mut self, number: u16) {
        self.omitted = self.omitted.wrapping_add(1);
        self.last = number;
    }
}
