//! Lays the two tracks of a recording on one time line, and cuts it into parts.

use std::time::Duration;

use env::{AttachmentOutput, RelaySide};
use machine::Instant;

use super::{Chunk, of_side, samples_in};

#[derive(Debug)]
pub(super) struct Recording {
    /// An instant, and the position at that instant. Positions count stereo frames from the recording's start.
    origin: (Instant, u64),
    /// The position of the first frame in `samples`.
    start: u64,
    /// Interleaved samples.
    samples: Vec<i16>,
    /// The position after each track's last chunk.
    ends: [u64; 2],
}

impl Recording {
    pub fn new(now: Instant, offset: Duration) -> Recording {
        let start = samples_in(offset);
        Recording {
            origin: (now, start),
            start,
            samples: Vec::new(),
            ends: [0; 2],
        }
    }

    fn position(&self, now: Instant) -> u64 {
        self.origin.1 + samples_in(now.since(self.origin.0))
    }

    /// A chunk follows the one before it, unless its source's clock has drifted too far from ours.
    pub fn write(&mut self, now: Instant, side: RelaySide, chunk: Chunk<'_>) {
        let position = self.position(now);
        let length = chunk.samples.len() as u64;
        let end = of_side(&mut self.ends, side);
        let follows = *end + u64::from(chunk.pause.unwrap_or(0));
        let is_in_sync =
            (position.saturating_sub(BEHIND_MAX)..position + AHEAD_MAX).contains(&follows);
        let at = if is_in_sync && follows >= self.start {
            follows
        } else if *end > position {
            // The track is too far ahead. Its audio is dropped until our clock catches up.
            return;
        } else {
            position.saturating_sub(length).max(self.start).max(*end)
        };
        *end = at + length;
        let first = (at - self.start) as usize * 2;
        self.samples
            .reserve(USUAL_SAMPLES.saturating_sub(self.samples.len()));
        self.samples
            .resize(self.samples.len().max(first + chunk.samples.len() * 2), 0);
        let (frames, _) = self.samples[first..].as_chunks_mut::<2>();
        let track = usize::from(side == RelaySide::Egress);
        for (frame, sample) in frames.iter_mut().zip(chunk.samples) {
            frame[track] = *sample;
        }
    }

    /// The time from which the next part is due.
    pub fn part_at(&self) -> Instant {
        let frames = self.start + PART + BEHIND_MAX - self.origin.1;
        self.origin.0 + Duration::from_micros(125 * frames)
    }

    /// The next part, if one is due. It ends where no more audio can arrive.
    pub fn poll(&mut self, now: Instant) -> Option<AttachmentOutput> {
        let end = self.position(now).saturating_sub(BEHIND_MAX);
        (end >= self.start + PART).then(|| self.cut(end))
    }

    /// The last part.
    pub fn finish(&mut self, now: Instant) -> AttachmentOutput {
        self.cut(self.position(now).max(self.start))
    }

    fn cut(&mut self, end: u64) -> AttachmentOutput {
        // After a stall of the process, the time line continues with a gap.
        let length = (end - self.start).min(PART_MAX) as usize * 2;
        self.samples.resize(self.samples.len().max(length), 0);
        let rest = self.samples.split_off(length);
        AttachmentOutput::Part {
            offset: std::mem::replace(&mut self.start, end),
            samples: std::mem::replace(&mut self.samples, rest),
        }
    }
}

/// A node's death loses a part of 400 ms at most, and the 120 ms that a track may lag.
const PART: u64 = 3_200;
const BEHIND_MAX: u64 = 960;
/// A track may be half a second ahead, after a burst.
const AHEAD_MAX: u64 = 4_000;
/// The buffer when a part is cut: the part, the lag, and a tick and a packet more.
const USUAL_SAMPLES: usize = 2 * (PART + BEHIND_MAX + 320) as usize;
const PART_MAX: u64 = 16_000;
