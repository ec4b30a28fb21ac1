//! The copies of other nodes' audio in this node's spool.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use machine::Instant;

use crate::spool::{Owner, Recovered, Segment};

/// The copies, by recording and owner.
#[derive(Default)]
pub(super) struct Copies {
    all: BTreeMap<(String, Owner), SecondCopy>,
    bytes: u64,
    last_segment: u64,
    /// Segments whose files are to be deleted.
    obsolete: Vec<Segment>,
}

#[derive(Default)]
struct SecondCopy {
    segments: Vec<Segment>,

    /// `None` from a restart to the first tick.
    renewed_at: Option<Instant>,
    /// Since when the owner asks this node to upload it.
    handed_over_at: Option<Instant>,
}

impl Copies {
    /// Adds a file that an earlier process has left.
    pub fn recover(&mut self, owner: Owner, file: Recovered) {
        self.last_segment = self.last_segment.max(file.number);
        self.bytes += file.segment.bytes();
        self.all.entry((file.recording, owner)).or_default().segments.push(file.segment);
    }

    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Notes that the owner still needs its copy.
    pub fn renew(&mut self, now: Instant, owner: Owner, recording: &str, hands_over: bool) {
        let Some(copy) = self.all.get_mut(&(recording.to_owned(), owner)) else { return };
        copy.renewed_at = Some(now);
        if hands_over {
            copy.handed_over_at.get_or_insert(now);
        } else {
            copy.handed_over_at = None;
        }
    }

    pub fn segments(&self, owner: Owner, recording: &str) -> &[Segment] {
        self.all.get(&(recording.to_owned(), owner)).map_or(&[], |copy| &copy.segments)
    }

    /// Takes the segment to which audio from the frame `offset` on is to be appended.
    pub fn begin_append(&mut self, now: Instant, owner: Owner, recording: &str, offset: u64) -> Segment {
        let copy = self.all.entry((recording.to_owned(), owner)).or_default();
        copy.renewed_at = Some(now);
        if let Some(last) = copy.segments.pop_if(|last| last.continues_at(offset)) {
            self.bytes -= last.bytes();
            return last;
        }
        self.last_segment += 1;
        Segment::new(Some(owner), recording, offset, self.last_segment)
    }

    /// Takes the segment back.
    pub fn end_append(&mut self, owner: Owner, recording: &str, segment: Segment) {
        let copy = self.all.get_mut(&(recording.to_owned(), owner)).expect("begin_append has made it");

        if segment.frames > 0 {
            self.bytes += segment.bytes();
            copy.segments.push(segment);
        }
    }

    pub fn release(&mut self, owner: Owner, recording: &str) {
        if let Some(copy) = self.all.remove(&(recording.to_owned(), owner)) {
            self.discard(copy);
        }
    }

    /// Deletes copies until they have at most this size. Their owners still have the audio.
    pub fn shrink_to(&mut self, bytes: u64) {
        while self.bytes > bytes
            && let Some((_, copy)) = self.all.pop_last()
        {
            self.discard(copy);
        }
    }

    fn discard(&mut self, copy: SecondCopy) {
        self.bytes -= copy.segments.iter().map(Segment::bytes).sum::<u64>();
        self.obsolete.extend(copy.segments);
    }

    pub fn take_obsolete(&mut self) -> Vec<Segment> {
        std::mem::take(&mut self.obsolete)
    }

    /// The frame after the last one of a recording.
    pub fn end(&self, recording: &str) -> u64 {
        let segments = self.all.range(of(recording)).flat_map(|(_, copy)| &copy.segments);
        segments.map(Segment::end).max().unwrap_or(0)
    }

    /// The nodes from which it has audio of a recording, or had.
    pub fn owners(&self, recording: &str) -> Vec<u64> {
        self.all.range(of(recording)).map(|((_, owner), _)| owner.node).collect()
    }

    /// Whether it has audio of a recording from another owner than this one.
    pub fn has_audio_except_of(&self, excepted: Owner, recording: &str) -> bool {
        self.all
            .range(of(recording))
            .any(|((_, owner), copy)| *owner != excepted && !copy.segments.is_empty())
    }

    /// Whether an owner waits for this node to upload its audio.
    pub fn has_handover(&self) -> bool {
        self.all.values().any(|copy| copy.handed_over_at.is_some() && !copy.segments.is_empty())
    }

    /// Takes all segments of a recording.
    pub fn take(&mut self, recording: &str) -> Vec<Segment> {
        let segments: Vec<Segment> =
            self.all.range_mut(of(recording)).flat_map(|(_, copy)| copy.segments.drain(..)).collect();
        self.bytes -= segments.iter().map(Segment::bytes).sum::<u64>();
        segments
    }

    /// Takes the copies that this node must upload: those that their owner does not renew, and those that it has handed over
    /// before this node's storage was seen to work at `store_worked_at`.
    pub fn take_due(
        &mut self,
        now: Instant,
        store_worked_at: Option<Instant>,
    ) -> Vec<(String, Vec<Segment>)> {
        let mut due = Vec::new();
        self.all.retain(|(recording, _), copy| {
            let has_expired = now.since(*copy.renewed_at.get_or_insert(now)) >= LEASE;
            let is_handed_over =
                copy.handed_over_at.zip(store_worked_at).is_some_and(|(at, worked)| worked >= at);
            if (has_expired || is_handed_over) && !copy.segments.is_empty() {
                self.bytes -= copy.segments.iter().map(Segment::bytes).sum::<u64>();
                due.push((recording.clone(), std::mem::take(&mut copy.segments)));
            }
            !has_expired
        });
        due
    }
}

/// The keys of a recording's copies.
fn of(recording: &str) -> Range<(String, Owner)> {
    (recording.to_owned(), Owner { node: 0, boot: 0 })
        ..(recording.to_owned(), Owner { node: u64::MAX, boot: 0 })
}

/// An owner renews its copies every second. Taking one too early costs only requests to the storage.
const LEASE: Duration = Duration::from_secs(4);
