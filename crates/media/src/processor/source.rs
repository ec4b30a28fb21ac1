//! An RTP source of our own: its numbers, and the counts for its sender reports (RFC 3550 §5.1, §6.4.1).

use machine::Instant;

use super::{Chunk, samples_in};

#[derive(Debug)]
pub(super) struct Source {
    ssrc: u32,
    clock_rate: u32,
    sequence: u16,
    /// The timestamp of the next sample, and the time at which that sample is due.
    timestamp: u32,
    due: Instant,
    /// Whether the next packet begins a talkspurt (RFC 3551 §4.1).
    is_marked: bool,
    packets: u32,
    octets: u32,
}

impl Source {
    pub const fn new(now: Instant, ssrc: u32, clock_rate: u32) -> Source {
        let sequence = (ssrc >> 16) as u16 & 0x3FFF;
        let timestamp = ssrc.rotate_left(8);
        Source {
            ssrc,
            clock_rate,
            sequence,
            timestamp,
            due: now,
            is_marked: true,
            packets: 0,
            octets: 0,
        }
    }

    pub const fn ssrc(&self) -> u32 {
        self.ssrc
    }

    pub const fn clock_rate(&self) -> u32 {
        self.clock_rate
    }

    pub const fn timestamp(&self) -> u32 {
        self.timestamp
    }

    /// The pause before a chunk, in samples of 8 kHz: by its source's clock, else by ours.
    pub fn pause_before(&self, now: Instant, chunk: Chunk<'_>) -> u32 {
        let idle = samples_in(now.since(self.due)).saturating_sub(chunk.samples.len() as u64);
        chunk
            .pause
            .unwrap_or(if idle > JITTER_MAX { idle as u32 } else { 0 })
    }

    /// Notes that audio was handled up to `now`.
    pub const fn touch(&mut self, now: Instant) {
        self.due = now;
    }

    /// Moves the clock on by so many samples of 8 kHz.
    pub const fn advance(&mut self, samples: u32) {
        self.timestamp = self
            .timestamp
            .wrapping_add(samples.wrapping_mul(self.clock_rate / 8_000));
    }

    /// The same for samples that are not sent.
    pub const fn skip(&mut self, samples: u32) {
        self.advance(samples);
        self.is_marked |= samples > 0;
    }

    /// The next packet, with the payload that `write` appends. `event`: the timestamp and the marker bit of a telephone event.
    pub fn packet(
        &mut self,
        payload: u8,
        event: Option<(u32, bool)>,
        write: impl FnOnce(&mut Vec<u8>),
    ) -> Vec<u8> {
        let (timestamp, is_marked) =
            event.unwrap_or_else(|| (self.timestamp, std::mem::take(&mut self.is_marked)));
        let mut bytes = Vec::with_capacity(256);
        bytes.extend([0x80, u8::from(is_marked) << 7 | payload]);
        bytes.extend(self.sequence.to_be_bytes());
        bytes.extend(timestamp.to_be_bytes());
        bytes.extend(self.ssrc.to_be_bytes());
        write(&mut bytes);
        self.sequence = self.sequence.wrapping_add(1);
        self.packets = self.packets.wrapping_add(1);
        self.octets = self.octets.wrapping_add(bytes.len() as u32 - 12);
        bytes
    }

    /// The RTP timestamp of `now`, and the numbers of packets and octets sent.
    pub fn sender_info(&self, now: Instant) -> [u32; 3] {
        let passed = (samples_in(now.since(self.due)) as u32).wrapping_mul(self.clock_rate / 8_000);
        [
            self.timestamp.wrapping_add(passed),
            self.packets,
            self.octets,
        ]
    }
}

/// A delay of up to 60 ms is jitter, and no pause.
const JITTER_MAX: u64 = 480;
