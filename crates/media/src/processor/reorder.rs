//! Puts one peer's RTP back in order. A packet waits only while an earlier one is missing.

use std::time::Duration;

use machine::Instant;

use crate::packet::RtpHeader;

#[derive(Debug, Default)]
pub(super) struct Reorder {
    /// The source and the sequence number of the last packet that was passed on.
    last: Option<(u32, u16)>,
    /// The packets after a gap, in their order.
    held: Vec<Held>,
}

/// A packet that has waited.
#[derive(Debug)]
pub(super) struct Held {
    pub header: RtpHeader,
    pub payload: Vec<u8>,
    arrived: Instant,
}

/// The action for an arriving packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Arrival {
    /// It is passed on now.
    InOrder,
    /// It waits for an earlier one, or is a copy of one that waits.
    Buffered,
    /// It is of another source, or far ahead. The packets that wait are passed on first.
    Restart,
}

impl Reorder {
    /// Takes a packet, and keeps a copy if it has to wait.
    pub fn receive(&mut self, now: Instant, header: &RtpHeader, payload: &[u8]) -> Arrival {
        match self.distance(header) {
            Some(1) => {
                self.passed(header);
                Arrival::InOrder
            }
            // The decoder drops it.
            Some(LATE_MAX..=0) => Arrival::InOrder,
            Some(distance @ 2..=GAP_MAX) => {
                let place = self
                    .held
                    .binary_search_by_key(&Some(distance), |held| self.distance(&held.header));
                if let Err(place) = place {
                    self.held.insert(
                        place,
                        Held {
                            header: *header,
                            payload: payload.to_vec(),
                            arrived: now,
                        },
                    );
                }
                assert!(
                    self.held.len() < GAP_MAX as usize,
                    "each held packet has a number of its own"
                );
                Arrival::Buffered
            }
            _ => Arrival::Restart,
        }
    }

    /// Continues after this packet.
    pub fn passed(&mut self, header: &RtpHeader) {
        self.last = Some((header.ssrc, header.sequence));
    }

    /// The next packet whose gap has been filled, or waited for long enough.
    pub fn poll(&mut self, now: Instant) -> Option<Held> {
        let is_next = self.distance(&self.held.first()?.header) == Some(1);
        if is_next
            || self
                .held
                .iter()
                .any(|held| now.since(held.arrived) >= WAIT_MAX)
        {
            self.take_next()
        } else {
            None
        }
    }

    /// The next packet, even if an earlier one is missing.
    pub fn take_next(&mut self) -> Option<Held> {
        if self.held.is_empty() {
            return None;
        }
        let held = self.held.remove(0);
        self.passed(&held.header);
        Some(held)
    }

    fn distance(&self, header: &RtpHeader) -> Option<i16> {
        let (ssrc, sequence) = self.last?;
        (ssrc == header.ssrc).then(|| header.sequence.wrapping_sub(sequence).cast_signed())
    }
}

/// The longest that a packet waits for an earlier one.
const WAIT_MAX: Duration = Duration::from_millis(60);
/// A packet that is further ahead follows a loss, and waits for nothing.
const GAP_MAX: i16 = 16;
/// A packet that is further behind is of a source that has restarted (RFC 3550 A.1).
const LATE_MAX: i16 = -100;
