//! The backlog as the other nodes see and change it: the audio to copy, the audio taken over, and the claims to files.

use std::ops::Range;

use super::{Activity, Backlog, LAST_PART_GRACE, Upload};
use crate::frame_set::FrameSet;
use crate::job::Lane;
use crate::spool::Segment;

impl Backlog {
    /// The audio of a recording that the storage does not have yet.
    pub fn segments<'a>(&'a self, recording: &str) -> impl Iterator<Item = &'a Segment> + use<'a> {
        self.entries
            .get(recording)
            .into_iter()
            .flat_map(|entry| entry.uploading.iter().chain(&entry.segments))
    }

    pub fn has_audio(&self, recording: &str) -> bool {
        self.segments(recording).next().is_some()
    }

    pub fn spooled_recordings(&self) -> impl Iterator<Item = &str> {
        self.entries
            .keys()
            .map(String::as_str)
            .filter(|recording| self.has_audio(recording))
    }

    pub fn is_open(&self, recording: &str) -> bool {
        self.entries
            .get(recording)
            .is_some_and(|entry| entry.open_inputs > 0)
    }

    pub fn needs_copy(&self, recording: &str) -> bool {
        self.is_open(recording) || self.has_audio(recording)
    }

    pub fn has_call_ended(&self, recording: &str) -> bool {
        self.entries
            .get(recording)
            .is_some_and(|entry| entry.ended_at.is_some())
    }

    /// Whether the last upload of a recording has failed.
    pub fn has_failed(&self, recording: &str) -> bool {
        self.entries
            .get(recording)
            .is_some_and(|entry| entry.failures > 0)
    }

    /// Whether a segment of this recording was found shorter than it was written.
    pub fn is_torn(&self, recording: &str) -> bool {
        self.torn.contains(recording)
    }

    /// The same, and clears the mark.
    pub fn take_torn(&mut self, recording: &str) -> bool {
        self.torn.remove(recording)
    }

    pub fn is_writing_file(&self, recording: &str) -> bool {
        let activity = self.entries.get(recording).map(|entry| entry.activity);
        matches!(
            activity,
            Some(Activity::Queued(Lane::Files) | Activity::Running(Lane::Files, _))
        )
    }

    /// The frames of a recording that this node has stored, or will store.
    pub fn held_frames(&self, recording: &str) -> FrameSet {
        let mut frames = self
            .entries
            .get(recording)
            .map(|entry| entry.stored.clone())
            .unwrap_or_default();
        frames.extend(self.segments(recording).map(Segment::range));
        frames
    }

    pub fn set_lagging(&mut self, recording: &str, is_lagging: bool) {
        if let Some(entry) = self.entries.get_mut(recording) {
            entry.is_lagging = is_lagging;
        }
    }

    pub fn require_parts(&mut self, recording: &str) {
        if let Some(entry) = self.entries.get_mut(recording) {
            entry.requires_parts = true;
        }
    }

    /// Makes the copies of another node's audio this node's own.
    pub fn take_over(&mut self, recording: &str, segments: Vec<Segment>) {
        let held = self.held_frames(recording);
        let entry = self.entries.entry(recording.to_owned()).or_default();
        // If it has only been waiting for leftover parts, other nodes now wait for it.
        entry.grace = entry.grace.min(LAST_PART_GRACE);
        for mut segment in segments.into_iter().rev() {
            if held.contains(&segment.range()) {
                self.obsolete.push(segment);
                continue;
            }
            segment.is_sealed = true;
            self.used.add(recording, segment.bytes());
            entry.end = entry.end.max(segment.end());
            entry.segments.push_front(segment);
        }
    }

    /// The second node has uploaded these frames in this node's place.
    pub fn stored_elsewhere(&mut self, recording: &str, frames: Vec<Range<u64>>, has_file: bool) {
        if let Some(entry) = self.entries.get_mut(recording) {
            entry.stored.extend(frames);
            entry.has_file |= has_file;
            self.discard_stored(recording);
        }
    }

    pub(super) fn discard_stored(&mut self, recording: &str) {
        let Some(entry) = self.entries.get_mut(recording) else {
            return;
        };
        for segment in std::mem::take(&mut entry.segments) {
            if entry.stored.contains(&segment.range()) {
                self.used.remove(recording, segment.bytes());
                self.obsolete.push(segment);
            } else {
                entry.segments.push_back(segment);
            }
        }
        if entry.has_file
            && entry.open_inputs == 0
            && entry.activity == Activity::Idle
            && entry.segments.is_empty()
        {
            self.entries.remove(recording);
        }
    }

    pub fn take_unclaimed(&mut self) -> Vec<String> {
        let mut unclaimed = std::mem::take(&mut self.unclaimed);
        unclaimed.retain(|recording| {
            self.entries
                .get(recording)
                .is_some_and(|entry| entry.activity == Activity::Claiming)
        });
        unclaimed
    }

    pub fn claim_granted(&mut self, recording: &str) {
        if let Some(entry) = self.entries.get_mut(recording)
            && entry.activity == Activity::Claiming
        {
            entry.activity = Activity::Queued(Lane::Files);
            self.files_due.push_back(recording.to_owned());
        }
    }

    pub fn claim_withdrawn(&mut self, recording: &str) {
        if let Some(entry) = self.entries.get_mut(recording)
            && entry.activity == Activity::Claiming
        {
            entry.activity = Activity::Idle;
        }
    }

    pub fn take_uploads(&mut self) -> Vec<Upload> {
        std::mem::take(&mut self.uploads)
    }

    pub fn take_obsolete(&mut self) -> Vec<Segment> {
        std::mem::take(&mut self.obsolete)
    }
}
