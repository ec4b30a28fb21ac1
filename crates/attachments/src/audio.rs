//! The audio of a recording as one stream: its parts in the storage and its segments in the spool, with silence for gaps.
//!
//! A part is `parts/NAME/OFFSET-FRAMES`, with `~` for each `/` of the name. Parts and segments hold stereo frames of 16 bits at
//! 8 kHz, little-endian.

use std::io::{self, Cursor, Read};
use std::ops::Range;

use crate::names::span_of;
use crate::spool::{Segment, Spool};
use crate::store::Store;

/// Consecutive frames, and where they are. Their source may have more.
#[derive(Clone)]
pub(crate) struct Span {
    pub frames: Range<u64>,
    pub source: Source,
}

#[derive(Clone)]
pub(crate) enum Source {
    /// A part with this name.
    Part(String),
    Segment(Segment),
    /// The same frames of the finished WAV file with this name.
    Wave(String),
}

impl Span {
    /// The parts among these names and the segments, in order.
    pub fn all(names: &[String], segments: &[Segment]) -> Vec<Span> {
        let mut spans = Vec::new();
        for name in names {
            if let Some((offset, frames)) = span_of(name)
                && offset.max(frames) < FRAMES_MAX
            {
                spans.push(Span {
                    frames: offset..offset + frames,
                    source: Source::Part(name.clone()),
                });
            }
        }
        for segment in segments {
            spans.push(Span {
                frames: segment.offset..segment.end(),
                source: Source::Segment(segment.clone()),
            });
        }
        spans.retain(|span| !span.frames.is_empty());
        spans.sort_by_key(|span| span.frames.start);
        spans
    }

    /// The frame after the last one.
    pub fn end_of(spans: &[Span]) -> u64 {
        spans.iter().map(|span| span.frames.end).max().unwrap_or(0)
    }

    /// Its audio, which is shorter or longer than it should be if its source is damaged.
    pub fn read(&self, store: &dyn Store, spool: &dyn Spool) -> io::Result<Vec<u8>> {
        match &self.source {
            Source::Part(name) => {
                let mut bytes = store.get(name, None)?;
                let skipped = span_of(name)
                    .map_or(0, |(offset, _)| (self.frames.start - offset) * FRAME_BYTES);
                bytes.drain(..bytes.len().min(skipped as usize));
                Ok(bytes)
            }
            Source::Segment(segment) => segment.read_frames(spool, &self.frames),
            Source::Wave(name) => {
                let position = |frame: u64| WAVE_HEADER_BYTES + frame * FRAME_BYTES;
                store.get(
                    name,
                    Some(position(self.frames.start)..position(self.frames.end)),
                )
            }
        }
    }
}

/// Reads spans one at a time. Where two overlap, the one that begins first counts.
pub(crate) struct Audio<'a> {
    store: &'a dyn Store,
    spool: &'a dyn Spool,
    /// Those not read yet, in order.
    spans: &'a [Span],
    /// The frame after `pending` and `silence`.
    position: u64,
    pending: Cursor<Vec<u8>>,
    /// The number of zero bytes that follow `pending`.
    silence: u64,
}

impl<'a> Audio<'a> {
    pub fn new(store: &'a dyn Store, spool: &'a dyn Spool, spans: &'a [Span]) -> Audio<'a> {
        Audio {
            store,
            spool,
            spans,
            position: 0,
            pending: Cursor::default(),
            silence: 0,
        }
    }

    /// Loads the next gap or span. Returns false at the end.
    fn advance(&mut self) -> io::Result<bool> {
        let Some((span, rest)) = self.spans.split_first() else {
            return Ok(false);
        };
        if span.frames.start > self.position {
            self.silence = (span.frames.start - self.position) * FRAME_BYTES;
            self.position = span.frames.start;
            return Ok(true);
        }
        self.spans = rest;
        if span.frames.end > self.position {
            let skipped = (self.position - span.frames.start) * FRAME_BYTES;
            let wanted = (span.frames.end - self.position) * FRAME_BYTES;
            let mut bytes = span.read(self.store, self.spool)?;
            bytes.drain(..bytes.len().min(skipped as usize));
            bytes.truncate(wanted as usize);
            self.silence = wanted - bytes.len() as u64;
            self.pending = Cursor::new(bytes);
            self.position = span.frames.end;
        }
        Ok(true)
    }
}

impl Read for Audio<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let length = self.pending.read(buffer)?;
            if length > 0 || buffer.is_empty() {
                return Ok(length);
            }
            if self.silence > 0 {
                let length = io::repeat(0).take(self.silence).read(buffer)?;
                self.silence -= length as u64;
                return Ok(length);
            }
            if !self.advance()? {
                return Ok(0);
            }
        }
    }
}

pub(crate) const FRAME_BYTES: u64 = 4;
pub(crate) const FRAMES_PER_MS: u64 = 8;
/// A day and a half, which a WAV file can hold.
pub(crate) const FRAMES_MAX: u64 = 1 << 30;
pub(crate) const WAVE_HEADER_BYTES: u64 = 44;
