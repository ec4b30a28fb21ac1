//! The copies of other nodes' audio in this node's spool.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use machine::Instant;

use crate::frame_set::FrameSet;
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
    /// Whether its owner is known to have the audio too.
    has_owner: bool,
    /// Since when this node is to upload it: its owner is gone, or has handed it over.
    due_since: Option<Instant>,
}

impl Copies {
    /// Adds a file that an earlier process has left.
    pub fn recover(&mut self, owner: Owner, file: Recovered) {
        self.last_segment = self.last_segment.max(file.number);
        self.bytes += file.segment.bytes();
        self.all
            .entry((file.recording, owner))
            .or_default()
            .segments
            .push(file.segment);
    }

    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Notes that the owner has these frames, and still needs its copy. That includes what the node's earlier processes have sent.
    pub fn renew(
        &mut self,
        now: Instant,
        owner: Owner,
        recording: &str,
        frames: &FrameSet,
        hands_over: bool,
    ) {
        let mut inherited = Vec::new();
        for ((_, earlier), copy) in self.all.range_mut(keys_of(recording)) {
            if earlier.node == owner.node && *earlier != owner {
                inherited.extend(
                    copy.segments
                        .extract_if(.., |segment| frames.contains(&segment.range())),
                );
            }
        }
        let key = (recording.to_owned(), owner);
        if inherited.is_empty() && !self.all.contains_key(&key) {
            return;
        }
        let copy = self.all.entry(key).or_default();
        for mut segment in inherited {
            // Its file has the name of the earlier process.
            segment.is_sealed = true;
            copy.segments.insert(0, segment);
        }
        copy.renewed_at = Some(now);
        copy.has_owner = true;
        if hands_over {
            copy.due_since.get_or_insert(now);
        } else {
            copy.due_since = None;
        }
    }

    pub fn segments(&self, owner: Owner, recording: &str) -> &[Segment] {
        self.all
            .get(&(recording.to_owned(), owner))
            .map_or(&[], |copy| &copy.segments)
    }

    /// Takes the segment to which audio from the frame `offset` on is to be appended.
    pub fn begin_append(
        &mut self,
        now: Instant,
        owner: Owner,
        recording: &str,
        offset: u64,
    ) -> Segment {
        let copy = self.all.entry((recording.to_owned(), owner)).or_default();
        copy.renewed_at = Some(now);
        copy.has_owner = true;
        if let Some(last) = copy.segments.pop_if(|last| last.continues_at(offset)) {
            self.bytes -= last.bytes();
            return last;
        }
        self.last_segment += 1;
        Segment::new(Some(owner), recording, offset, self.last_segment)
    }

    /// Takes the segment back.
    pub fn end_append(&mut self, owner: Owner, recording: &str, segment: Segment) {
        let copy = self
            .all
            .get_mut(&(recording.to_owned(), owner))
            .expect("begin_append has made it");

        if segment.frames > 0 {
            self.bytes += segment.bytes();
            copy.segments.push(segment);
        }
    }

    pub fn release(&mut self, owner: Owner, recording: &str) {
        if let Some(copy) = self.all.remove(&(recording.to_owned(), owner)) {
            self.bytes -= copy.bytes();
            self.obsolete.extend(copy.segments);
        }
    }

    /// Deletes copies until they have at most this size, but only those whose owners have the audio too.
    pub fn shrink_to(&mut self, bytes: u64) {
        let mut evictable = self.all.extract_if(.., |_, copy| copy.has_owner);
        while self.bytes > bytes
            && let Some((_, copy)) = evictable.next()
        {
            self.bytes -= copy.bytes();
            self.obsolete.extend(copy.segments);
        }
    }

    pub fn take_obsolete(&mut self) -> Vec<Segment> {
        std::mem::take(&mut self.obsolete)
    }

    /// The frame after the last one of a recording.
    pub fn end(&self, recording: &str) -> u64 {
        let segments = self
            .all
            .range(keys_of(recording))
            .flat_map(|(_, copy)| &copy.segments);
        segments.map(Segment::end).max().unwrap_or(0)
    }

    /// The nodes from which it has audio of a recording, or had.
    pub fn owners(&self, recording: &str) -> Vec<u64> {
        self.all
            .range(keys_of(recording))
            .map(|((_, owner), _)| owner.node)
            .collect()
    }

    /// Whether it has audio of a recording from another owner than this one.
    pub fn has_audio_except_of(&self, excepted: Owner, recording: &str) -> bool {
        self.all
            .range(keys_of(recording))
            .any(|((_, owner), copy)| *owner != excepted && !copy.segments.is_empty())
    }

    /// Whether a copy waits for this node to upload it.
    pub fn has_due(&self) -> bool {
        self.all
            .values()
            .any(|copy| copy.due_since.is_some() && !copy.segments.is_empty())
    }

    /// The number of copies whose owner is gone.
    pub fn orphans(&self) -> u64 {
        let is_orphan = |copy: &&SecondCopy| !copy.has_owner && copy.due_since.is_some();
        self.all.values().filter(is_orphan).count() as u64
    }

    /// Takes all segments of a recording.
    pub fn take(&mut self, recording: &str) -> Vec<Segment> {
        let segments: Vec<Segment> = self
            .all
            .range_mut(keys_of(recording))
            .flat_map(|(_, copy)| copy.segments.drain(..))
            .collect();
        self.bytes -= segments.iter().map(Segment::bytes).sum::<u64>();
        segments
    }

    /// Takes the copies that are due, once the storage has been seen to work, which was last at `store_worked_at`.
    ///
    /// Those whose owner is gone are taken at once if they fit into `spare_bytes`, so that they get a second copy again. In a
    /// fuller spool they wait, since a restart of their owner would otherwise double the space that can't be freed.
    pub fn take_due(
        &mut self,
        now: Instant,
        store_worked_at: Option<Instant>,
        mut spare_bytes: u64,
    ) -> Vec<(String, Vec<Segment>)> {
        let mut due = Vec::new();
        self.all.retain(|(recording, _), copy| {
            let has_expired = now.since(*copy.renewed_at.get_or_insert(now)) >= LEASE;
            if has_expired {
                copy.has_owner = false;
                copy.due_since.get_or_insert(now);
            }
            let can_upload = copy
                .due_since
                .zip(store_worked_at)
                .is_some_and(|(since, worked)| worked >= since);
            let bytes = copy.bytes();
            if !copy.segments.is_empty() && (can_upload || has_expired && bytes <= spare_bytes) {
                self.bytes -= bytes;
                spare_bytes = spare_bytes.saturating_sub(bytes);
                due.push((recording.clone(), std::mem::take(&mut copy.segments)));
            }
            !has_expired || !copy.segments.is_empty()
        });
        due
    }
}

impl SecondCopy {
    fn bytes(&self) -> u64 {
        self.segments.iter().map(Segment::bytes).sum()
    }
}

/// The keys of a recording's copies.
fn keys_of(recording: &str) -> Range<(String, Owner)> {
    let first = Owner { node: 0, boot: 0 };
    let last = Owner {
        node: u64::MAX,
        boot: 0,
    };
    (recording.to_owned(), first)..(recording.to_owned(), last)
}

/// An owner renews its copies every second. Taking one too early loses nothing: the audio is uploaded twice.
const LEASE: Duration = Duration::from_secs(4);
