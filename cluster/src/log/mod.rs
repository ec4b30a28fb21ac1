//! The log on disk: entries, vote and committed index in one stream of groups, made durable together.
//!
//! One write is in flight at a time, and records that arrive meanwhile go into the next (group commit). A single commit
//! costs one write; concurrent commits share one.

mod format;
mod fuzz;
mod metrics;
mod recover;
mod removal;

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use env::{Clock, Disk, DiskOp, Lane};
use machine::Instant;
use machine::museum::planted;
use smallvec::SmallVec;

pub use format::{Header, Position, Record, Scan, ScanError, Vote, scan};
pub use fuzz::fuzz;
pub use metrics::{SYNC_BOUNDS_US, SyncMetrics, SyncSample};
pub use recover::LogError;
pub(crate) use recover::{LOST_DISK_ADVICE, perform, read_file};
pub(crate) use removal::Removal;

use format::{BLOCK, begin_group, header_block, push_entry, push_record, seal_group};

/// A callback that receives the result of a write. Called once, from any thread.
pub type Done = Box<dyn FnOnce(io::Result<()>) + Send>;

/// Whether the log takes writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogHealth {
    /// It does.
    Writing,
    /// The disk is full: what is to be written waits and is tried again.
    Full,
    /// The file system takes no writes any more: what is to be written waits, as with a full disk.
    ReadOnly,
    /// A write has been in progress for seconds.
    Hangs,
    /// A write failed for good; nothing after it is durable.
    Failed(io::ErrorKind),
}

/// An append-only log in segments over [`env::Disk`].
#[derive(Clone)]
pub struct Log {
    shared: Arc<Shared>,
}

struct Shared {
    disk: Arc<dyn Disk>,
    clock: Arc<dyn Clock>,
    segment_len: u64,
    syncs: Arc<SyncMetrics>,
    inner: Mutex<Inner>,
}

/// One segment that is in use.
struct Segment {
    number: u64,
    /// The highest index of an entry in it.
    last: Option<u64>,
}

/// The location of an entry's payload.
#[derive(Clone, Copy)]
struct EntryLocation {
    at: Position,
    segment: u64,
    offset: u64,
    len: u32,
}

/// Whether the next segment's file is ready.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Next {
    Missing,
    Allocating,
    Ready,
}

struct Inner {
    salt: u64,
    segment: u64,
    /// The name of that segment's file, from the first write to it.
    file: Option<Arc<str>>,
    /// The offset of the next group; 0 while the segment has no header.
    end: u64,
    next_group: u64,
    next: Next,
    /// Whether the segment ends as soon as the next is ready, although it has room.
    is_closing: bool,
    segments: VecDeque<Segment>,
    /// The group being filled, and its callbacks.
    filling: Vec<u8>,
    waiting: SmallVec<[Done; 2]>,
    /// The start time of the write in flight, and its callbacks.
    writing: Option<Instant>,
    flushing: SmallVec<[Done; 2]>,
    /// The first group of a segment, while the header is being written.
    follows: Option<DiskOp>,
    /// A write that the full disk refused.
    stalled: Option<DiskOp>,
    health: LogHealth,
    /// Whether entries are deferred until [`Log::flush`] or an urgent write.
    is_deferred: bool,
    /// Entries below this index are deferred too: a majority has them.
    settled: u64,
    /// Whether an urgent write waits for the one in flight.
    is_flush_pending: bool,
    /// A buffer whose memory is used again.
    spare: Vec<u8>,
    locations: VecDeque<EntryLocation>,
    /// The number of entries at the back of `locations` that are still in `filling`.
    unplaced: usize,
    /// Entries below this index are on disk; those below the second will be, once the write in progress is done.
    durable: u64,
    written: u64,
    vote: Option<Vote>,
    committed: Option<Position>,
    purged: Option<Position>,
}

impl Log {
    /// The log's write statistics.
    pub fn syncs(&self) -> Arc<SyncMetrics> {
        self.shared.syncs.clone()
    }

    /// Whether the log takes writes.
    pub fn health(&self) -> LogHealth {
        let now = self.shared.clock.now();
        let inner = self.shared.lock();
        let hangs = inner
            .writing
            .is_some_and(|since| now.since(since) > HANG_TIMEOUT);
        if hangs && inner.health == LogHealth::Writing {
            LogHealth::Hangs
        } else {
            inner.health.clone()
        }
    }

    /// The last vote that was saved.
    pub fn vote(&self) -> Option<Vote> {
        self.shared.lock().vote
    }

    /// The highest entry known to be committed.
    pub fn committed(&self) -> Option<Position> {
        self.shared.lock().committed
    }

    /// Entries up to this one are gone.
    pub fn purged(&self) -> Option<Position> {
        self.shared.lock().purged
    }

    /// The last entry, or the last purged one.
    pub fn last(&self) -> Option<Position> {
        let inner = self.shared.lock();
        inner
            .locations
            .back()
            .map(|location| location.at)
            .or(inner.purged)
    }

    /// Entries below this index can be read back from disk.
    pub fn durable(&self) -> u64 {
        self.shared.lock().durable
    }

    /// Set if no commit depends on this node's disk: entries are then written together, a few times a second.
    pub fn set_deferred(&self, is_deferred: bool) {
        self.shared.lock().is_deferred = is_deferred;
        if !is_deferred {
            self.flush();
        }
    }

    /// A majority has the entries below this index: those that come here only now wait for [`Log::flush`].
    pub fn set_settled(&self, below: u64) {
        self.shared.lock().settled = below;
    }

    /// Writes the deferred entries.
    pub fn flush(&self) {
        let mut inner = self.shared.lock();
        if !inner.waiting.is_empty() {
            self.shared.write_soon(&mut inner);
        }
    }

    /// Adds entries; `fill` pushes each. `done` runs when they are durable.
    pub fn append(&self, fill: impl FnOnce(&mut Appender<'_>), mut done: Done) {
        if planted("durable-before-the-sync") {
            std::mem::replace(&mut done, Box::new(|_| {}))(Ok(()));
        }
        let mut inner = self.shared.lock();
        fill(&mut Appender(&mut inner));
        let can_wait = inner.is_deferred
            || inner
                .locations
                .back()
                .is_some_and(|location| location.at.index < inner.settled);
        if can_wait
            && !matches!(inner.health, LogHealth::Failed(_))
            && inner.filling.len() < DEFERRED_MAX
        {
            inner.waiting.push(done);
            return;
        }
        self.shared.flush_with(inner, done);
    }

    /// Saves a vote.
    pub fn save_vote(&self, vote: Vote, done: Done) {
        let mut inner = self.shared.lock();
        inner.vote = Some(vote);
        push_record(&mut inner.filling, &Record::Vote(vote));
        self.shared.flush_with(inner, done);
    }

    /// Records the committed index with the next write. If a crash loses it, Raft finds it again.
    pub fn save_committed(&self, at: Position) {
        let mut inner = self.shared.lock();
        if inner.committed.is_none_or(|known| known < at) {
            inner.committed = Some(at);
            push_record(&mut inner.filling, &Record::Committed(at));
        }
    }

    /// Voids the entries from index `from` on.
    pub fn truncate(&self, from: u64, done: Done) {
        let mut inner = self.shared.lock();
        inner.truncate(from);
        push_record(&mut inner.filling, &Record::Truncated(from));
        self.shared.flush_with(inner, done);
    }

    /// Lets go of the entries up to `at`, which a durable snapshot holds; their segments are removed once
    /// that is on disk.
    pub fn purge(&self, at: Position, done: Done) {
        let mut inner = self.shared.lock();
        inner.purge(at);
        push_record(&mut inner.filling, &Record::Purged(at));
        let shared = self.shared.clone();
        // The header of this segment is durable before the record is. That of a later one may not be.
        let written_to = inner.segment;
        let removing: Done = Box::new(move |result| {
            if result.is_ok() {
                shared.remove_purged(at, written_to);
            }
            done(result);
        });
        self.shared.flush_with(inner, removing);
    }

    /// Reads durable entries back, from disk.
    ///
    /// # Errors
    /// A segment can't be read, or is shorter than it was.
    pub fn read(&self, first: u64, last: u64) -> io::Result<Vec<(Position, Vec<u8>)>> {
        let locations: Vec<EntryLocation> = {
            let inner = self.shared.lock();
            let from = inner
                .locations
                .partition_point(|location| location.at.index < first);
            let inside = inner.locations.iter().skip(from);
            inside
                .take_while(|location| {
                    location.at.index <= last && location.at.index < inner.durable
                })
                .copied()
                .collect()
        };
        let mut entries = Vec::with_capacity(locations.len());
        // Reads block the caller and miss the page cache, so read adjacent entries in one call.
        for together in
            locations.chunk_by(|one, next| one.segment == next.segment && one.offset < next.offset)
        {
            let (Some(first), Some(last)) = (together.first(), together.last()) else {
                continue;
            };
            let within = |location: &EntryLocation| {
                let start = (location.offset - first.offset) as usize;
                start..start + location.len as usize
            };
            let bytes = self.shared.disk.read(
                &recover::segment_name(first.segment),
                first.offset,
                within(last).end,
            )?;
            for location in together {
                entries.push((
                    location.at,
                    bytes
                        .get(within(location))
                        .ok_or(io::ErrorKind::UnexpectedEof)?
                        .to_vec(),
                ));
            }
        }
        Ok(entries)
    }

    /// Tries again what the full disk refused.
    pub fn retry(&self) {
        let mut inner = self.shared.lock();
        if let Some(op) = inner.stalled.take() {
            self.shared.submit(op);
        }
    }
}

/// Takes the entries of one append.
pub struct Appender<'a>(&'a mut Inner);

impl Appender<'_> {
    /// Adds an entry whose payload `fill` writes.
    pub fn push(&mut self, at: Position, fill: impl FnOnce(&mut Vec<u8>)) {
        let inner = &mut *self.0;
        let range = push_entry(&mut inner.filling, at, fill);
        // Its location is final when the group gets one; until then the offset is relative to the group.
        inner.locations.push_back(EntryLocation {
            at,
            segment: 0,
            offset: range.start as u64,
            len: (range.end - range.start) as u32,
        });
        inner.unplaced += 1;
    }
}

impl Inner {
    fn truncate(&mut self, from: u64) {
        let voids_entries = self
            .locations
            .back()
            .is_some_and(|location| location.at.index >= from);
        if voids_entries {
            for segment in &mut self.segments {
                segment.last = segment.last.min(from.checked_sub(1));
            }
        }
        while self
            .locations
            .back()
            .is_some_and(|location| location.at.index >= from)
        {
            self.locations.pop_back();
            self.unplaced = self.unplaced.saturating_sub(1);
        }
        self.durable = self.durable.min(from);
        self.written = self.written.min(from);
    }

    fn purge(&mut self, at: Position) {
        self.purged = self.purged.max(Some(at));
        while self
            .locations
            .front()
            .is_some_and(|location| location.at.index <= at.index)
        {
            self.locations.pop_front();
        }
        self.unplaced = self.unplaced.min(self.locations.len());
    }

    /// Gives the filled group its location and completes its bytes. The write of a fresh segment's header comes
    /// before it.
    fn take_group(&mut self, segment_len: u64) -> (Option<DiskOp>, DiskOp) {
        let spare = std::mem::take(&mut self.spare);
        let mut bytes = std::mem::replace(&mut self.filling, spare);
        begin_group(&mut self.filling);
        let needed = bytes.len().next_multiple_of(BLOCK) as u64;
        if (self.is_closing || self.end + needed > segment_len) && self.next == Next::Ready {
            self.is_closing = false;
            self.segment += 1;
            self.file = None;
            self.end = 0;
            self.next = Next::Missing;
            self.segments.push_back(Segment {
                number: self.segment,
                last: None,
            });
        }
        let file = self
            .file
            .get_or_insert_with(|| recover::segment_name(self.segment).into())
            .clone();
        let header = (self.end == 0).then(|| {
            self.end = BLOCK as u64;
            DiskOp::Write {
                file: file.clone(),
                at: 0,
                bytes: header_block(&self.header()),
            }
        });
        let at = self.end;
        seal_group(&mut bytes, self.salt, self.segment, self.next_group);
        self.next_group += 1;
        self.end += bytes.len() as u64;
        let placed = self.locations.len() - self.unplaced;
        for location in self.locations.iter_mut().skip(placed) {
            location.segment = self.segment;
            location.offset += at;
        }
        self.unplaced = 0;
        let last = self.locations.back().map(|location| location.at.index);
        self.written = last.map_or(self.written, |last| last + 1);
        if let Some(segment) = self.segments.back_mut() {
            segment.last = segment.last.max(last);
        }
        (header, DiskOp::Write { file, at, bytes })
    }

    fn header(&self) -> Header {
        Header {
            salt: self.salt,
            segment: self.segment,
            first_group: self.next_group,
            vote: self.vote,
            committed: self.committed,
            purged: self.purged,
        }
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn flush_with(self: &Arc<Self>, mut inner: MutexGuard<'_, Inner>, done: Done) {
        if let LogHealth::Failed(kind) = inner.health {
            drop(inner);
            return done(Err(kind.into()));
        }
        inner.waiting.push(done);
        self.write_soon(&mut inner);
    }

    /// Writes the pending records as soon as no write is in flight.
    fn write_soon(self: &Arc<Self>, inner: &mut Inner) {
        inner.is_flush_pending = inner.writing.is_some();
        if !inner.is_flush_pending {
            self.start_write(inner);
        }
    }

    fn start_write(self: &Arc<Self>, inner: &mut Inner) {
        debug_assert!(inner.writing.is_none(), "one write is in flight at a time");
        debug_assert!(
            inner.flushing.is_empty(),
            "the callbacks of the last write have run"
        );
        let (header, group) = inner.take_group(self.segment_len);
        inner.flushing = std::mem::take(&mut inner.waiting);
        inner.writing = Some(self.clock.now());
        match header {
            Some(header) => {
                inner.follows = Some(group);
                self.submit(header);
            }
            None => self.submit(group),
        }
        if inner.next == Next::Missing && inner.end > self.segment_len / 2 {
            self.allocate_next(inner);
        }
    }

    fn allocate_next(self: &Arc<Self>, inner: &mut Inner) {
        inner.next = Next::Allocating;
        let file = recover::segment_name(inner.segment + 1).into();
        let shared = self.clone();
        let len = self.segment_len;
        let done = move |result: io::Result<()>, _| {
            // Without a next segment this one grows; the next write asks again.
            shared.lock().next = if result.is_ok() {
                Next::Ready
            } else {
                Next::Missing
            };
        };
        self.disk
            .submit(Lane::Bulk, DiskOp::Allocate { file, len }, Box::new(done));
    }

    fn submit(self: &Arc<Self>, op: DiskOp) {
        debug_assert!(
            matches!(op, DiskOp::Write { .. }),
            "only writes take the lane of the log"
        );
        let DiskOp::Write { file, at, bytes } = op else {
            return;
        };
        let shared = self.clone();
        let name = file.clone();
        let done = move |result, bytes| shared.written(&name, at, result, bytes);
        self.disk
            .submit(Lane::Log, DiskOp::Write { file, at, bytes }, Box::new(done));
    }

    fn written(
        self: &Arc<Self>,
        file: &Arc<str>,
        at: u64,
        result: io::Result<()>,
        mut bytes: Vec<u8>,
    ) {
        let mut inner = self.lock();
        let result = match result {
            Ok(()) if inner.follows.is_some() => {
                inner.health = LogHealth::Writing;
                // The segment's header is durable. Its first group follows.
                if let Some(group) = inner.follows.take() {
                    self.submit(group);
                }
                return;
            }
            Ok(()) => {
                debug_assert!(inner.writing.is_some(), "a write completes once");
                let began = inner.writing.take().unwrap_or_default();
                self.syncs
                    .record(self.clock.now().since(began), bytes.len());
                inner.health = LogHealth::Writing;
                inner.durable = inner.written;
                bytes.clear();
                bytes.shrink_to(SPARE_MAX);
                inner.spare = bytes;
                Ok(())
            }
            Err(error) if let Some(health) = transient_health(error.kind()) => {
                inner.health = health;
                inner.stalled = Some(DiskOp::Write {
                    file: file.clone(),
                    at,
                    bytes,
                });
                return;
            }
            Err(error) => {
                tracing::error!(%file, %error, "the log can't be written");
                inner.health = LogHealth::Failed(error.kind());
                Err(error)
            }
        };
        let mut callbacks = std::mem::take(&mut inner.flushing);
        if result.is_err() {
            callbacks.append(&mut inner.waiting);
        } else if inner.is_flush_pending {
            inner.is_flush_pending = false;
            self.start_write(&mut inner);
        }
        drop(inner);
        for done in callbacks {
            done(
                result
                    .as_ref()
                    .copied()
                    .map_err(|error| io::Error::new(error.kind(), error.to_string())),
            );
        }
    }

    /// Removes the segments before `written_to` that have no entry beyond `purged`.
    fn remove_purged(&self, purged: Position, written_to: u64) {
        let is_unused = |segment: &Segment| {
            segment.number < written_to && segment.last.is_none_or(|last| last <= purged.index)
        };
        let mut inner = self.lock();
        while inner.segments.front().is_some_and(is_unused) {
            if let Some(segment) = inner.segments.pop_front() {
                let file = recover::segment_name(segment.number).into();
                let done = move |result: io::Result<()>, _| {
                    if let Err(error) = result {
                        tracing::warn!(%error, segment = segment.number, "can't remove an old log segment");
                    }
                };
                self.disk
                    .submit(Lane::Bulk, DiskOp::Remove { file }, Box::new(done));
            }
        }
    }
}

/// The log's health after a transient error: one that ends once space is freed or the file system is writable.
pub(crate) fn transient_health(kind: io::ErrorKind) -> Option<LogHealth> {
    match kind {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Some(LogHealth::Full),
        io::ErrorKind::ReadOnlyFilesystem => Some(LogHealth::ReadOnly),
        _ => None,
    }
}

/// A write that takes longer than this counts as hung.
const HANG_TIMEOUT: Duration = Duration::from_secs(3);
/// The maximum number of bytes whose write is deferred.
const DEFERRED_MAX: usize = 1 << 20;
/// A buffer that grew for a large group is not kept whole.
const SPARE_MAX: usize = 256 << 10;
