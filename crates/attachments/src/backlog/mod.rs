//! The recordings that have no file yet: what the spool holds of each, and which job is next. It does no I/O.

mod shared;
mod usage;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use machine::Instant;

use crate::audio::FRAME_BYTES;
use crate::frame_set::FrameSet;
use crate::job::{Lane, Work};
use crate::names::call_of;
use crate::probe::OUTAGE_GRACE;
use crate::recordings::Membership;
use crate::spool::{Recovered, Segment};
use usage::Usage;

/// The queue of uploads. After a restart it is rebuilt from the spool's files.
#[derive(Default)]
pub(crate) struct Backlog {
    entries: BTreeMap<String, Entry>,
    /// Continued recordings whose earlier parts are to be listed, each with its input.
    continued: VecDeque<(String, u64)>,
    parts_due: VecDeque<String>,
    /// Files that are due, and that the other nodes have not been asked about yet.
    unclaimed: Vec<String>,
    files_due: VecDeque<String>,
    /// Uploads not yet reported to the second nodes and the owners of copies.
    uploads: Vec<Upload>,
    /// The recordings of which the spool has lost audio, until their copies are dealt with.
    torn: BTreeSet<String>,
    /// Segments whose files are to be deleted.
    obsolete: Vec<Segment>,
    /// The number of running jobs in [`Lane::Parts`].
    parts_running: usize,
    /// The same for [`Lane::Files`].
    files_running: usize,
    last_segment: u64,
    /// Whether another node could take over the calls.
    is_shared: bool,
    /// Whether the nodes keep copies of each other's spools, and agree on who writes a file.
    is_replicated: bool,
    /// Whether a node takes copies at present.
    has_second: bool,
    /// Whether tenants are held to their shares of the spool.
    has_shares: bool,
    /// The bytes in the spool, without the copies of other nodes.
    used: Usage,
    /// The most that the spool may hold at present.
    capacity: u64,
}

/// A recording all of whose audio this node has uploaded.
pub(crate) struct Upload {
    pub recording: String,
    pub frames: FrameSet,
    pub has_file: bool,
}

#[derive(Default)]
struct Entry {
    /// Without those that a job or the spool's writer has taken. The last one may grow.
    segments: VecDeque<Segment>,
    /// Those of the running job.
    uploading: Vec<Segment>,
    /// The frames that the storage is known to have.
    stored: FrameSet,
    /// Whether another node has written its file.
    has_file: bool,
    /// Whether another node will write the file, and needs this node's audio in the storage.
    requires_parts: bool,
    /// Whether its second copy lacks more than the latest audio.
    is_lagging: bool,
    /// The frame after the last one that this node has spooled.
    end: u64,
    open_inputs: u32,
    activity: Activity,
    /// The number of jobs that have failed since the last success.
    failures: u32,
    retry_at: Instant,
    closed_at: Option<Instant>,
    /// When its call was first seen to be over.
    ended_at: Option<Instant>,
    /// How long after that another node may still store parts.
    grace: Duration,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Activity {
    #[default]
    Idle,
    /// Its file is due, once the other nodes have consented.
    Claiming,
    Queued(Lane),
    /// A job is running since this time.
    Running(Lane, Instant),
}

impl Backlog {
    /// Adds a file that an earlier process has left in the spool.
    pub fn recover(&mut self, file: Recovered) {
        self.last_segment = self.last_segment.max(file.number);
        self.used.add(&file.recording, file.segment.bytes());
        let entry = self.entries.entry(file.recording).or_default();
        entry.grace = LAST_PART_GRACE;
        entry.end = entry.end.max(file.segment.end());
        entry.segments.push_back(file.segment);
    }

    pub const fn used(&self) -> u64 {
        self.used.total()
    }

    pub const fn capacity(&self) -> u64 {
        self.capacity
    }

    /// Sets the capacity from the configured limit and from the room that the disk has left.
    pub fn set_capacity(&mut self, limit: u64, room: u64) {
        self.capacity = limit.min(self.used().saturating_add(room));
    }

    pub const fn has_second(&self) -> bool {
        self.has_second
    }

    pub const fn set_has_second(&mut self, has_second: bool) {
        self.has_second = has_second;
    }

    fn parts_policy(&self) -> PartsPolicy {
        PartsPolicy {
            is_half_full: self.used() > self.capacity / 2,
            is_shared: self.is_shared,
            is_replicated: self.is_replicated,
            has_second: self.has_second,
        }
    }

    pub fn open(&mut self, recording: &str) {
        let entry = self.entries.entry(recording.to_owned()).or_default();
        entry.open_inputs += 1;
        entry.closed_at = None;
        entry.ended_at = None;
        entry.grace = Duration::ZERO;
        entry.requires_parts = false;
    }

    pub fn find_earlier_end(&mut self, recording: &str, input: u64) {
        self.continued.push_back((recording.to_owned(), input));
    }

    /// An input has spooled its last audio.
    pub fn close(&mut self, recording: &str) {
        debug_assert!(
            self.is_open(recording),
            "an input is opened before its last batch"
        );
        if let Some(entry) = self.entries.get_mut(recording) {
            entry.open_inputs = entry.open_inputs.saturating_sub(1);
        }
    }

    /// Adds a recording whose call is over and whose parts another node has left.
    pub fn adopt(&mut self, recording: String) {
        self.entries.entry(recording).or_insert_with(|| Entry {
            grace: LEFTOVER_GRACE,
            ..Entry::default()
        });
    }

    pub fn spooled_end(&self, recording: &str) -> u64 {
        self.entries.get(recording).map_or(0, |entry| entry.end)
    }

    /// Takes the segment to which `bytes` at the frame `offset` are to be appended; `None` if the spool, or the tenant's
    /// share of it, is full.
    pub fn begin_append(&mut self, recording: &str, offset: u64, bytes: u64) -> Option<Segment> {
        if self.used() + bytes > self.capacity {
            return None;
        }
        if self.has_shares && !self.used.is_within_share(recording, bytes, self.capacity) {
            return None;
        }
        let entry = self.entries.get_mut(recording)?;
        if let Some(last) = entry.segments.pop_back_if(|last| last.continues_at(offset)) {
            return Some(last);
        }
        self.last_segment += 1;
        Some(Segment::new(None, recording, offset, self.last_segment))
    }

    /// Takes the segment back, which ended at `old_end` before. It is shorter now if its file was torn.
    pub fn end_append(&mut self, recording: &str, segment: Segment, old_end: u64) {
        debug_assert!(self.is_open(recording), "only an open input appends");
        let policy = self.parts_policy();
        let Some(entry) = self.entries.get_mut(recording) else {
            return;
        };
        self.used.add(
            recording,
            segment.end().saturating_sub(old_end) * FRAME_BYTES,
        );
        self.used.remove(
            recording,
            old_end.saturating_sub(segment.end()) * FRAME_BYTES,
        );
        if segment.end() < old_end {
            self.torn.insert(recording.to_owned());
        }
        if segment.frames == 0 {
            return;
        }
        entry.end = entry.end.max(segment.end());
        entry.segments.push_back(segment);
        if policy.stores_parts(entry) && entry.activity == Activity::Idle && entry.failures == 0 {
            entry.activity = Activity::Queued(Lane::Parts);
            self.parts_due.push_back(recording.to_owned());
        }
    }

    /// Queues the jobs that have become due. `recovered_at` is the time at which the storage last ceased to fail.
    pub fn schedule(
        &mut self,
        now: Instant,
        membership: &Membership,
        recovered_at: Option<Instant>,
        has_ended: &dyn Fn(&str) -> bool,
    ) {
        self.is_shared = membership.is_shared;
        self.has_shares = membership.has_shares;
        self.is_replicated = !membership.replicating.is_empty();
        let policy = self.parts_policy();
        for (recording, entry) in &mut self.entries {
            entry.update_call_state(now, || call_of(recording).is_some_and(has_ended));
            if entry.activity != Activity::Idle || now < entry.retry_at {
                continue;
            }
            let is_due = entry
                .assembly_at(self.is_shared, recovered_at)
                .is_some_and(|at| now >= at);
            if is_due && (entry.segments.is_empty() || !policy.is_assembled_from_parts(entry)) {
                entry.activity = Activity::Claiming;
                self.unclaimed.push(recording.clone());
            } else if policy.stores_parts(entry) && !entry.segments.is_empty() {
                entry.activity = Activity::Queued(Lane::Parts);
                self.parts_due.push_back(recording.clone());
            }
        }
    }

    /// Ends the pauses after failures, since the storage works again.
    pub fn retry_all(&mut self) {
        for entry in self.entries.values_mut() {
            entry.retry_at = Instant::ZERO;
        }
    }

    /// The number of queued jobs for which a lane has idle threads.
    pub fn runnable(&self, lane: Lane) -> usize {
        match lane {
            Lane::Parts => (self.continued.len() + self.parts_due.len())
                .min(lane.threads() - self.parts_running),
            Lane::Files => self
                .files_due
                .len()
                .min(lane.threads() - self.files_running),
            Lane::Probe => 0,
        }
    }

    /// The next job of [`Lane::Parts`].
    pub fn poll_part(&mut self, now: Instant) -> Option<Work> {
        if self.parts_running >= Lane::Parts.threads() {
            return None;
        }
        if let Some((recording, input)) = self.continued.pop_front() {
            self.parts_running += 1;
            return Some(Work::FindEnd { recording, input });
        }
        while let Some(recording) = self.parts_due.pop_front() {
            let Some(entry) = self.entries.get_mut(&recording) else {
                continue;
            };
            if let Some(segment) = entry.segments.pop_front() {
                entry.activity = Activity::Running(Lane::Parts, now);
                entry.uploading = vec![segment.clone()];
                self.parts_running += 1;
                return Some(Work::StorePart { recording, segment });
            }
            // The writer has its only segment, and will queue it again.
            entry.activity = Activity::Idle;
        }
        None
    }

    /// The next job of [`Lane::Files`].
    pub fn poll_file(&mut self, now: Instant) -> Option<Work> {
        if self.files_running >= Lane::Files.threads() {
            return None;
        }
        let recording = self.files_due.pop_front()?;
        debug_assert!(
            self.entries.contains_key(&recording),
            "an entry stays while its job is queued"
        );
        let entry = self.entries.get_mut(&recording)?;
        entry.activity = Activity::Running(Lane::Files, now);
        entry.uploading = entry.segments.drain(..).collect();
        self.files_running += 1;
        Some(Work::Assemble {
            segments: entry.uploading.clone(),
            recording,
        })
    }

    pub const fn found_end(&mut self) {
        self.parts_running -= 1;
    }

    /// A job has moved its segments to the storage, or what was left of them if the spool `is_torn`.
    pub fn succeeded(&mut self, lane: Lane, recording: &str, is_torn: bool) {
        debug_assert!(
            self.entries.contains_key(recording),
            "an entry stays while its job runs"
        );
        let policy = self.parts_policy();
        self.release_thread(lane);
        let Some(entry) = self.entries.get_mut(recording) else {
            return;
        };
        for segment in entry.uploading.drain(..) {
            self.used.remove(recording, segment.bytes());
            if !is_torn {
                entry.stored.insert(segment.range());
            }
        }
        if is_torn {
            self.torn.insert(recording.to_owned());
        }
        entry.activity = Activity::Idle;
        entry.failures = 0;

        if entry.segments.is_empty() {
            let has_file = lane == Lane::Files;
            self.uploads.push(Upload {
                recording: recording.to_owned(),
                frames: entry.stored.clone(),
                has_file,
            });
            if has_file && entry.open_inputs == 0 {
                self.entries.remove(recording);
            }
        } else if policy.stores_parts(entry) {
            entry.activity = Activity::Queued(Lane::Parts);
            self.parts_due.push_back(recording.to_owned());
        }
    }

    /// A job has failed, and its segments stay in the spool. Returns the number of failures in a row.
    pub fn failed(&mut self, now: Instant, lane: Lane, recording: &str) -> u32 {
        debug_assert!(
            self.entries.contains_key(recording),
            "an entry stays while its job runs"
        );
        self.release_thread(lane);
        let Some(entry) = self.entries.get_mut(recording) else {
            return 0;
        };
        for segment in entry.uploading.drain(..).rev() {
            entry.segments.push_front(segment);
        }
        entry.activity = Activity::Idle;
        let backoff = RETRY_MIN.saturating_mul(1 << entry.failures.min(16));
        entry.retry_at = now + backoff.min(RETRY_MAX);
        entry.failures = entry.failures.saturating_add(1);
        let failures = entry.failures;
        self.discard_stored(recording);
        failures
    }

    const fn release_thread(&mut self, lane: Lane) {
        match lane {
            Lane::Parts => self.parts_running -= 1,
            Lane::Files => self.files_running -= 1,
            Lane::Probe => {}
        }
    }

    /// The open recordings whose last job has failed or is overdue.
    pub fn delayed(&self, now: Instant) -> BTreeSet<String> {
        let is_delayed = |entry: &Entry| {
            let is_overdue = matches!(entry.activity, Activity::Running(_, since) if now.since(since) >= OVERDUE);
            entry.open_inputs > 0 && (entry.failures > 0 || is_overdue)
        };
        self.entries
            .iter()
            .filter(|(_, entry)| is_delayed(entry))
            .map(|(name, _)| name.clone())
            .collect()
    }

    /// The number of ended calls without a file, and how long the first of them has waited.
    pub fn waiting(&self, now: Instant) -> (u64, Duration) {
        // Parts that a probe has found are most likely about to be assembled by their own node.
        let is_own = |entry: &&Entry| {
            entry.grace < LEFTOVER_GRACE || entry.activity != Activity::Idle || entry.failures > 0
        };
        let ends = || {
            self.entries
                .values()
                .filter(is_own)
                .filter_map(|entry| entry.ended_at)
        };
        let longest_wait = ends()
            .min()
            .map_or(Duration::ZERO, |first| now.since(first));
        (ends().count() as u64, longest_wait)
    }

    /// Whether a job for a closed recording is running, or will run soon.
    pub fn is_finishing(&self) -> bool {
        let is_finishing = |entry: &Entry| {
            let has_work = entry.activity != Activity::Idle || !entry.segments.is_empty();
            entry.open_inputs == 0 && entry.failures == 0 && has_work
        };
        self.entries.values().any(is_finishing)
    }
}

/// Decides which audio is stored in parts, before the end of its call.
#[derive(Clone, Copy)]
struct PartsPolicy {
    is_half_full: bool,
    is_shared: bool,
    is_replicated: bool,
    has_second: bool,
}

impl PartsPolicy {
    /// Parts free the spool during a long call. They also stand in for a second copy.
    const fn stores_parts(self, entry: &Entry) -> bool {
        let lacks_copy =
            self.is_shared && entry.open_inputs > 0 && (!self.has_second || entry.is_lagging);
        self.is_half_full || lacks_copy || self.is_assembled_from_parts(entry)
    }

    /// Whether another node may write the file, and must find all the audio in the storage.
    const fn is_assembled_from_parts(self, entry: &Entry) -> bool {
        self.is_shared && (!self.is_replicated || entry.requires_parts)
    }
}

impl Entry {
    /// Notes when the recording was closed, and when its call has ended.
    fn update_call_state(&mut self, now: Instant, has_ended: impl Fn() -> bool) {
        if self.open_inputs > 0 || self.ended_at.is_some() {
            return;
        }
        let closed_at = *self.closed_at.get_or_insert(now);
        if has_ended() {
            self.ended_at = Some(now);
        } else if now.since(closed_at) >= LAST_PART_GRACE {
            // The call continues without this recording, probably at another node.
            self.grace = self.grace.max(LAST_PART_GRACE);
            self.requires_parts = true;
        }
    }

    /// The time from which its file may be written.
    fn assembly_at(&self, is_shared: bool, recovered_at: Option<Instant>) -> Option<Instant> {
        let grace = if is_shared {
            self.grace
        } else {
            Duration::ZERO
        };
        let after_call = self.ended_at? + grace;
        match recovered_at {
            // The call's other owners are emptying their spools.
            Some(at) if is_shared => Some(after_call.max(at + self.grace.max(OUTAGE_GRACE))),
            _ => Some(after_call),
        }
    }
}

const RETRY_MIN: Duration = Duration::from_millis(250);
const RETRY_MAX: Duration = Duration::from_secs(30);
const OVERDUE: Duration = Duration::from_secs(5);

/// The time in which a call's last owner stores its last part.
const LAST_PART_GRACE: Duration = Duration::from_secs(1);
/// The time in which it writes the file, if it lives.
const LEFTOVER_GRACE: Duration = Duration::from_secs(60);
