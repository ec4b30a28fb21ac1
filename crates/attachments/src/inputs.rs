//! The audio that the relay has handed over and that is not in the spool yet, and the events for its calls.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use env::{AttachmentEvent, Feedback, FileRecording};
use machine::Instant;

use crate::audio::FRAMES_PER_MS;

/// The recordings that are open on this node, by number. The relay's threads wait for its lock, so it does no I/O.
#[derive(Default)]
pub(crate) struct Inputs {
    all: BTreeMap<u64, Input>,
    /// Those that the backlog does not know yet.
    opened: Vec<(u64, FileRecording)>,
    /// Those that have something for the spool.
    ready: BTreeSet<u64>,
    last_number: u64,
    /// The number of frames that have been lost.
    pub lost_frames: u64,
    /// Events to report once the lock is released.
    events: Vec<(Arc<dyn Feedback>, AttachmentEvent)>,
}

struct Input {
    file: FileRecording,
    feedback: Arc<dyn Feedback>,
    /// Offsets and interleaved samples.
    queued: Vec<(u64, Vec<i16>)>,
    start: Start,
    /// The end of the audio that is spooled or stored, in frames.
    end: u64,
    is_closed: bool,
    /// Whether the queue has overflowed since the last check.
    has_overflowed: bool,
    /// Whether the call knows that the storage is late.
    is_delay_reported: bool,
    /// Whether the call knows of the present failure.
    is_failure_reported: bool,
}

/// How this node's audio follows that of the call's earlier owners.
#[derive(Clone, Copy)]
enum Start {
    /// The storage is being asked for their parts. The audio waits since this time, which the next check sets.
    Unknown(Option<Instant>),
    /// [`Input::end`] is the end of their audio. Other nodes may still raise it, until there is audio to spool.
    Found,
    /// The audio is moved by this number of frames.
    Shifted(u64),
}

/// What one input has for the spool.
pub(crate) struct Batch {
    pub input: u64,
    pub recording: String,
    pub parts: Vec<(u64, Vec<i16>)>,
    pub is_last: bool,
}

impl Inputs {
    /// Adds an input. That of a continued recording holds its audio until [`Inputs::set_earlier_end`].
    pub fn open(&mut self, file: FileRecording, feedback: Arc<dyn Feedback>) -> u64 {
        self.last_number += 1;
        self.opened.push((self.last_number, file.clone()));
        let input = Input {
            start: if file.offset.is_zero() {
                Start::Shifted(0)
            } else {
                Start::Unknown(None)
            },
            file,
            feedback,
            queued: Vec::new(),
            end: 0,
            is_closed: false,
            has_overflowed: false,
            is_delay_reported: false,
            is_failure_reported: false,
        };
        self.all.insert(self.last_number, input);
        self.last_number
    }

    pub fn push(&mut self, number: u64, offset: u64, samples: Vec<i16>) {
        let Some(input) = self.all.get_mut(&number) else {
            return;
        };
        if input.queued.len() >= QUEUED_MAX {
            input.has_overflowed = true;
            self.lost_frames += samples.len() as u64 / 2;
        } else if samples.len() >= 2 {
            input.queued.push((offset, samples));
        }
        if !matches!(input.start, Start::Unknown(_)) {
            self.ready.insert(number);
        }
    }

    pub fn close(&mut self, number: u64) {
        if let Some(input) = self.all.get_mut(&number) {
            input.is_closed = true;
            self.ready.insert(number);
        }
    }

    /// Takes the end of the parts that earlier owners have stored; 0 if it is not known.
    pub fn set_earlier_end(&mut self, number: u64, end: u64) {
        if let Some(input) = self.all.get_mut(&number)
            && matches!(input.start, Start::Unknown(_))
        {
            input.start = Start::Found;
            input.end = input.end.max(end);
            self.ready.insert(number);
        }
    }

    /// Takes the end of the audio that a spool has of earlier owners.
    pub fn raise_earlier_end(&mut self, recording: &str, end: u64) {
        for input in self.all.values_mut() {
            if !matches!(input.start, Start::Shifted(_)) && input.file.name == recording {
                input.end = input.end.max(end);
            }
        }
    }

    /// Whether an input is new, or has something for the spool.
    pub fn has_work(&self) -> bool {
        !self.opened.is_empty() || !self.ready.is_empty()
    }

    pub fn take_opened(&mut self) -> Vec<(u64, FileRecording)> {
        std::mem::take(&mut self.opened)
    }

    /// The inputs that have something for the spool, each with its recording, the oldest first.
    pub fn take_ready(&mut self) -> Vec<(u64, String)> {
        let ready = std::mem::take(&mut self.ready).into_iter();
        ready
            .filter_map(|number| Some((number, self.all.get(&number)?.file.name.clone())))
            .collect()
    }

    /// Takes an input's audio. This node has spooled the same recording up to `spooled_end` before.
    pub fn take_batch(&mut self, number: u64, spooled_end: u64) -> Option<Batch> {
        let input = self.all.get_mut(&number)?;
        if input.queued.is_empty() && !input.is_closed {
            return None;
        }
        let shift = match input.start {
            Start::Shifted(shift) => shift,
            Start::Unknown(_) | Start::Found => {
                input.end = input.end.max(spooled_end);
                // If this node's clock is behind, its audio is moved, so that it replaces none and the gap is reported.
                // A frame lasts 125 µs.
                let first = u64::try_from(input.file.offset.as_micros() / 125).unwrap_or(0);
                if input.end > 0 {
                    (input.end + 2 * GAP_MIN).saturating_sub(first)
                } else {
                    0
                }
            }
        };
        input.start = Start::Shifted(shift);
        Some(Batch {
            input: number,
            recording: input.file.name.clone(),
            parts: input
                .queued
                .drain(..)
                .map(|(offset, samples)| (offset + shift, samples))
                .collect(),
            is_last: input.is_closed,
        })
    }

    /// Notes that frames are in the spool, and reports what is missing before them.
    pub fn spooled(&mut self, number: u64, offset: u64, frames: u64) {
        let Some(input) = self.all.get_mut(&number) else {
            return;
        };
        if offset > input.end + GAP_MIN {
            self.events
                .push((input.feedback.clone(), gap(input.end..offset)));
        }
        input.end = offset + frames;
        input.is_failure_reported = false;
    }

    /// Notes that the spool has refused frames. Returns whether that begins a gap.
    pub fn lost(&mut self, number: u64, frames: u64) -> bool {
        self.lost_frames += frames;
        let Some(input) = self.all.get_mut(&number) else {
            return false;
        };
        let is_new = !std::mem::replace(&mut input.is_failure_reported, true);
        if is_new {
            self.events.push((input.feedback.clone(), FAILED));
        }
        is_new
    }

    /// Notes that frames have disappeared from the spool. They are a gap unless a second node `has_copy`.
    pub fn torn(&mut self, number: u64, frames: Range<u64>, has_copy: bool) {
        self.lost_frames += frames.end - frames.start;
        if !has_copy && let Some(input) = self.all.get(&number) {
            self.events.push((input.feedback.clone(), gap(frames)));
        }
    }

    /// Forgets an input after its last batch.
    pub fn remove(&mut self, number: u64) {
        self.all.remove(&number);
    }

    /// Ends overdue waits, and reports overflows and the recordings for which `delay` gives an event. Returns the names of
    /// the latter.
    pub fn check(
        &mut self,
        now: Instant,
        delay: impl Fn(&str) -> Option<AttachmentEvent>,
    ) -> Vec<String> {
        let mut delayed = Vec::new();
        for (number, input) in &mut self.all {
            let hold_max = if input.end > 0 {
                HOLD_MAX_IF_KNOWN
            } else {
                HOLD_MAX
            };
            if let Start::Unknown(since) = &mut input.start
                && now.since(*since.get_or_insert(now)) >= hold_max
            {
                input.start = Start::Found;
                self.ready.insert(*number);
            }
            if std::mem::take(&mut input.has_overflowed) && !input.is_failure_reported {
                input.is_failure_reported = true;
                self.events.push((input.feedback.clone(), FAILED));
            }
            if !input.is_delay_reported
                && let Some(event) = delay(&input.file.name)
            {
                input.is_delay_reported = true;
                self.events.push((input.feedback.clone(), event));
                delayed.push(input.file.name.clone());
            }
        }
        delayed
    }

    pub fn take_events(&mut self) -> Vec<(Arc<dyn Feedback>, AttachmentEvent)> {
        std::mem::take(&mut self.events)
    }
}

const fn gap(frames: Range<u64>) -> AttachmentEvent {
    AttachmentEvent::Gap(
        (frames.start / FRAMES_PER_MS) as u32,
        (frames.end / FRAMES_PER_MS) as u32,
    )
}

/// Ends a call that requires its recording.
pub(crate) const FAILED: AttachmentEvent = AttachmentEvent::Failed("storage");
/// The length of an input's queue: 16 s of audio, or 0.5 MB.
const QUEUED_MAX: usize = 40;
const HOLD_MAX: Duration = Duration::from_secs(5);
/// The same if a spool has earlier audio, which is most likely the latest.
const HOLD_MAX_IF_KNOWN: Duration = Duration::from_millis(400);
/// 20 ms.
const GAP_MIN: u64 = 160;
