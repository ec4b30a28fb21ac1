//! The upload of one recording: decides what is stored and retried, and reports what is missing between the parts.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use env::{AttachmentEvent, AttachmentOutput, Feedback, FileRecording};
use machine::Instant;

use crate::assembly::{FRAME_BYTES, Part, folder_of};
use crate::recordings::Recordings;
use crate::store::Store;

/// The state machine of an upload. Its driver has the clock and the queue of parts, and waits for the storage.
pub struct Upload {
    file: FileRecording,
    feedback: Arc<dyn Feedback>,
    /// The end of the stored audio, in frames.
    end: u64,
    /// The number of frames by which this node's parts are moved.
    shift: u64,
    /// The part that begins the next piece.
    next: Option<AttachmentOutput>,
    retry: Option<Piece>,
    /// Since when the storage has taken nothing.
    failing: Option<Instant>,
}

/// Consecutive parts that are stored as one object.
pub struct Piece {
    name: String,
    offset: u64,
    bytes: Vec<u8>,
    first_tried: Instant,
}

impl Upload {
    /// The length of the driver's queue: 16 s of audio, or 0.5 MB.
    pub const QUEUED_MAX: usize = 40;

    /// An upload that has stored nothing yet.
    pub fn new(file: FileRecording, feedback: Arc<dyn Feedback>) -> Upload {
        Upload { file, feedback, end: 0, shift: 0, next: None, retry: None, failing: None }
    }

    /// Whether an earlier owner of the call began the recording. [`Upload::read_earlier_parts`] then comes first.
    pub const fn is_continued(&self) -> bool {
        !self.file.offset.is_zero()
    }

    /// Finds the end of what earlier owners have stored.
    pub fn read_earlier_parts(&mut self, store: &dyn Store) {
        let earlier = Part::all(store, &self.file.name).unwrap_or_default();
        self.end = earlier.iter().map(Part::end).max().unwrap_or(0);
        if self.end > 0 {
            // If this node's clock is behind, its parts are moved, so that they replace no audio and the gap is reported.
            let first = u64::try_from(self.file.offset.as_micros() / 125).unwrap_or(0);
            self.shift = (self.end + 2 * GAP_MIN).saturating_sub(first);
        }
    }

    /// Takes the part that the driver has waited for after [`Upload::poll_piece`] returned `None`.
    pub fn push(&mut self, part: AttachmentOutput) {
        debug_assert!(self.next.is_none(), "the previous part was polled");
        self.next = Some(part);
    }

    /// The piece to store now. The consecutive parts that `queued` returns are added to a new one.
    pub fn poll_piece(
        &mut self,
        now: Instant,
        mut queued: impl FnMut() -> Option<AttachmentOutput>,
    ) -> Option<Piece> {
        if self.retry.is_some() {
            return self.retry.take();
        }
        while let Some(AttachmentOutput::Part { offset, mut samples }) = self.next.take() {
            self.next = loop {
                match queued() {
                    Some(AttachmentOutput::Part { offset: at, samples: more })
                        if at == offset + samples.len() as u64 / 2 =>
                    {
                        samples.extend(more)
                    }
                    other => break other,
                }
            };
            let frames = samples.len() / 2;
            if frames > 0 {
                let offset = offset + self.shift;
                let name = format!("{}{offset:012}-{frames}", folder_of(&self.file.name));
                let bytes = samples.iter().flat_map(|sample| sample.to_le_bytes()).collect();
                return Some(Piece { name, offset, bytes, first_tried: now });
            }
        }
        None
    }

    /// Takes the result of storing a piece, and returns the pause before it is tried again. After the storage has failed for
    /// 5 s, each piece is tried only once.
    pub fn handle_result(&mut self, now: Instant, piece: Piece, result: io::Result<()>) -> Option<Duration> {
        let Err(error) = result else {
            self.failing = None;
            if piece.offset > self.end + GAP_MIN {
                self.feedback.report(AttachmentEvent::Gap((self.end / 8) as u32, (piece.offset / 8) as u32));
            }
            self.end = piece.offset + piece.length() / FRAME_BYTES as u64;
            return None;
        };
        if self.failing.is_none() {
            tracing::error!(recording = self.file.name, %error, "a recording can't be stored; see [recording] in the node file");
            // The call may end before the storage counts as failed.
            self.feedback.report(AttachmentEvent::Delayed);
        }
        if now.since(*self.failing.get_or_insert(piece.first_tried)) >= PATIENCE {
            self.feedback.report(AttachmentEvent::Failed("storage"));
            return None;
        }
        self.retry = Some(piece);
        Some(RETRY_AFTER)
    }

    /// Marks the recording for assembly, after the last part.
    pub fn finish(self, recordings: &Recordings) {
        recordings.finish(self.file.name);
    }
}

impl Piece {
    /// Its size in bytes.
    pub const fn length(&self) -> u64 {
        self.bytes.len() as u64
    }

    /// Stores it.
    ///
    /// # Errors
    /// The storage fails.
    pub fn put(&self, store: &dyn Store) -> io::Result<()> {
        store.put(&self.name, &mut self.bytes.as_slice(), self.length())
    }
}

const PATIENCE: Duration = Duration::from_secs(5);
const RETRY_AFTER: Duration = Duration::from_millis(250);
/// 20 ms.
const GAP_MIN: u64 = 160;
