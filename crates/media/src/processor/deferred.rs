//! The inputs of a processor that only records, kept until the next part of a recording is due.
//!
//! Between two packets of a call, the other calls push its decoders and buffers out of the CPU's caches. Loading them costs
//! more than decoding G.711, so that is done once for each part. The inputs keep their times and their order, so the
//! recording is the same.

use std::ops::Range;

use env::RelaySide;
use machine::Instant;

use crate::packet::RtpHeader;

#[derive(Debug, Default)]
pub(super) struct Deferred {
    /// Inputs before this time are kept. `None`: each is processed when it arrives.
    pub until: Option<Instant>,
    pub inputs: Vec<(Instant, Input)>,
    pub payloads: Vec<u8>,
}

#[derive(Debug)]
pub(super) enum Input {
    Tick,
    /// A packet, and the place of its payload.
    Rtp(RelaySide, RtpHeader, Range<usize>),
}

impl Deferred {
    /// Keeps a tick. False if it must be processed now.
    pub fn push_tick(&mut self, now: Instant) -> bool {
        let is_kept = self.has_room(now);
        if is_kept {
            self.inputs.push((now, Input::Tick));
        }
        is_kept
    }

    /// Keeps a packet of G.711. False if it must be processed now.
    pub fn push_rtp(
        &mut self,
        now: Instant,
        side: RelaySide,
        header: &RtpHeader,
        payload: &[u8],
    ) -> bool {
        let start = self.payloads.len();
        let end = start + payload.len();
        let is_g711 = matches!(header.payload, 0 | 8);
        let is_kept = is_g711 && end <= PAYLOAD_BYTES_MAX && self.has_room(now);
        if is_kept {
            self.payloads.extend_from_slice(payload);
            self.inputs
                .push((now, Input::Rtp(side, *header, start..end)));
        }
        is_kept
    }

    fn has_room(&self, now: Instant) -> bool {
        self.until.is_some_and(|until| now < until) && self.inputs.len() < INPUTS_MAX
    }
}

/// Half a second of both peers.
const PAYLOAD_BYTES_MAX: usize = 8_000;
/// The same with packets of 10 ms, and the ticks.
const INPUTS_MAX: usize = 128;
