//! CDR files: each node writes the CDRs that `apply` makes into files of its own, one JSON line each, in the
//! order of their numbers. A number is written once: after a crash the torn tail is cut off and writing goes
//! on behind the last whole line. What a node never applied it asks of others ([`gaps`]).
//!
//! The audit log is a second [`Series`] in files of the same kind. Everything here about CDRs applies to its entries too,
//! except for the rollups of usage.

mod audio;
mod audit;
mod backup;
mod expiry;
mod filter;
mod gaps;
mod index;
mod json;
mod line;
mod memory_index;
mod phone_number;
mod reader;
mod recover;
mod retention;
mod search;
mod series;
mod usage;

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

pub use audit::AuditEntry;
pub use backup::{RecordFiles, RollupFile};
use env::{Disk, DiskOp, Lane};
pub use filter::{CdrFilter, is_withheld};
use gaps::Gaps;
pub(crate) use gaps::{Lines, Span};
use index::Index;
use machine::Instant;
use machine::museum::planted;
use memory_index::MemoryIndex;
pub use phone_number::is_same_number;
use record::Cdr;
pub use retention::Retention;
pub use search::{CdrSearch, Unwritten};
use serde_json::Value;
pub(crate) use series::{Entry, Series};
use thiserror::Error;
pub use usage::{Dimension, Figures, Period, UsageError, UsageQuery, UsageReport, UsageRow};
pub(crate) use usage::{Rollups, RollupsFound, RollupsWanted};

use crate::model::skipped::Skipped;

/// Why the files of CDRs or of the audit log can't be used.
#[derive(Debug, Error)]
#[error("the {series} file {file} can't be used: {error}")]
pub struct ProjectionError {
    series: Series,
    /// Which file.
    file: String,
    /// Why.
    error: io::Error,
}

/// The writer of the files of one series.
pub struct Projection {
    series: Series,
    disk: Arc<dyn Disk>,
    /// A file that has grown to this is followed by the next.
    file_len: u64,
    /// The numbers that were skipped between the files of `banyan node restore-records`.
    restored_skipped: Skipped,
    inner: Mutex<Inner>,
    /// Locked only by searches, never by the writer.
    memory_index: Mutex<MemoryIndex>,
    /// Locked after `inner`, where both are.
    rollups: Mutex<usage::Catalog>,
    fresh_sums: usage::FreshSums,
}

#[derive(Default)]
struct Inner {
    /// All files by the number of their first CDR; the last is written to.
    files: BTreeMap<u64, File>,
    /// Lines not yet handed to the disk, and the number of the last of all lines.
    pending: Vec<u8>,
    last: u64,
    /// CDRs of pending lines, which are summed once they are on disk.
    pending_cdrs: Vec<(u64, Arc<Cdr>)>,
    /// Gaps in the numbers of the pending lines. Each one ends a file and starts another.
    breaks: VecDeque<Break>,
    /// Memory of lines that are on disk, to be used again.
    spare: Vec<u8>,
    writing: bool,
    /// Lines up to this number are on disk, those aside that this node never applied.
    durable: u64,
    gaps: Gaps,
    retention: retention::RetentionState,
}

#[derive(Clone)]
struct File {
    name: Arc<str>,
    len: u64,
    /// By which CDRs are found in it. Only a full file has one.
    index: Option<Arc<Index>>,
}

impl File {
    fn new(name: Arc<str>, len: u64) -> File {
        File {
            name,
            len,
            index: None,
        }
    }
}

/// A file, and the first and last number that count of it: the next file begins behind it.
struct Part {
    first: u64,
    last: u64,
    file: File,
}

/// A jump in the numbers of the pending lines.
struct Break {
    /// The number of pending bytes before the jump.
    at: usize,
    /// The number before it, and the one after.
    before: u64,
    after: u64,
}

impl Projection {
    /// Opens the CDR files of a disk and cuts off a torn tail.
    ///
    /// # Errors
    /// A file can't be read or cut.
    pub async fn open(
        disk: Arc<dyn Disk>,
        file_len: u64,
    ) -> Result<Arc<Projection>, ProjectionError> {
        Projection::open_series(Series::Cdrs, disk, file_len).await
    }

    pub(crate) async fn open_series(
        series: Series,
        disk: Arc<dyn Disk>,
        file_len: u64,
    ) -> Result<Arc<Projection>, ProjectionError> {
        let failed = |file: &str, error| ProjectionError {
            series,
            file: file.to_owned(),
            error,
        };
        let listed = disk.list().map_err(|error| failed(".", error))?;
        let numbered = listed
            .iter()
            .filter_map(|file| Some((series.first_number(&file.name)?, file)));
        let files = numbered
            .map(|(first, entry)| (first, File::new(entry.name.as_str().into(), entry.len)));
        let mut inner = Inner {
            files: files.collect(),
            ..Inner::default()
        };
        inner.last = recover::newest(&*disk, series, &mut inner.files).await?;
        inner.durable = inner.last;
        inner
            .restore(&*disk, series, &listed)
            .map_err(|error| failed(".", error))?;
        let mut restored_skipped = Skipped::default();
        if series == Series::Cdrs && listed.iter().any(|file| file.name == RecordFiles::SKIPPED) {
            restored_skipped =
                read_skipped(&*disk).map_err(|error| failed(RecordFiles::SKIPPED, error))?;
        }
        inner.gaps.set_skipped(restored_skipped.clone());
        let spans = missing(&*disk, &inner.files, inner.retention.removed() + 1);
        for (from, to) in spans.map_err(|error| failed(".", error))? {
            inner.gaps.open(from, to);
        }

        Ok(Arc::new(Projection {
            series,
            disk,
            file_len,
            restored_skipped,
            inner: Mutex::new(inner),
            memory_index: Mutex::default(),
            rollups: Mutex::default(),
            fresh_sums: usage::FreshSums::default(),
        }))
    }

    /// Adds the next CDR. One that was already added is ignored.
    pub fn add(&self, number: u64, cdr: &Arc<Cdr>) {
        let mut inner = self.lock();
        if inner.push_line(number, &**cdr) && inner.pending_cdrs.len() < PENDING_CDRS_MAX {
            inner.pending_cdrs.push((number, cdr.clone()));
        }
    }

    pub(crate) fn add_entry(&self, number: u64, entry: &dyn Entry) {
        self.lock().push_line(number, entry);
    }

    /// Opens a gap for the lines up to this number that this node never applied. Otherwise only the next line would.
    pub(crate) fn skip_to(&self, number: u64) {
        let mut inner = self.lock();
        if number <= inner.last || inner.writing || !inner.pending.is_empty() {
            return;
        }
        let before = inner.last;
        inner.gaps.open(before + 1, number);
        // No line is pending, so only an earlier skip can have left a break.
        inner.breaks = VecDeque::from([Break {
            at: 0,
            before,
            after: number + 1,
        }]);
        inner.last = number;
        inner.durable = number;
    }

    /// Writes the pending lines. Called periodically: the CDRs stay in the state until then.
    pub fn flush(self: &Arc<Self>) {
        let mut inner = self.lock();
        if inner.writing || inner.pending.is_empty() {
            return;
        }
        let begins = inner
            .breaks
            .pop_front_if(|jump| jump.at == 0)
            .map(|jump| jump.after);
        let is_full = inner
            .files
            .last_key_value()
            .is_none_or(|(_, file)| file.len >= self.file_len);
        if let Some(first) = begins.or(is_full.then_some(inner.durable + 1)) {
            let name = self.series.file(first);
            inner.files.insert(first, File::new(name, 0));
        }
        let (&first, newest) = inner
            .files
            .last_key_value()
            .expect("a file was just added if there was none");
        let file = newest.name.clone();
        let at = newest.len;
        let spare = std::mem::take(&mut inner.spare);
        let mut bytes = std::mem::replace(&mut inner.pending, spare);
        let mut last = inner.last;
        if let Some(jump) = inner.breaks.front() {
            let cut = jump.at;
            let before = jump.before;
            inner
                .pending
                .extend_from_slice(bytes.get(cut..).unwrap_or_default());
            bytes.truncate(cut);
            last = before;
            for jump in &mut inner.breaks {
                jump.at -= cut;
            }
        }
        let len = bytes.len() as u64;
        let count = inner
            .pending_cdrs
            .partition_point(|(number, _)| *number <= last);
        let cdrs: Vec<_> = inner.pending_cdrs.drain(..count).collect();
        inner.writing = true;
        drop(inner);
        let projection = self.clone();
        let done = move |result: io::Result<()>, mut bytes: Vec<u8>| {
            // Before the lock, for which `apply` would wait.
            if result.is_ok() {
                projection.fresh_sums.add(&cdrs);
            }
            let mut inner = projection.lock();
            inner.writing = false;
            match result {
                Ok(()) => {
                    if let Some(file) = inner.files.get_mut(&first) {
                        file.len = at + len;
                    }
                    inner.durable = last;
                    bytes.clear();
                    inner.spare = bytes;
                }
                Err(_) if planted("cdr-lost-on-a-full-disk") => inner.durable = last,
                Err(error) => {
                    // The state keeps them too, so nothing is lost while the disk is full.
                    tracing::error!(%error, "{} can't be written; trying again", projection.series.plural());
                    for jump in &mut inner.breaks {
                        jump.at += bytes.len();
                    }
                    bytes.append(&mut inner.pending);
                    inner.pending = bytes;
                }
            }
        };
        self.disk.submit(
            Lane::Bulk,
            DiskOp::Write { file, at, bytes },
            Box::new(done),
        );
    }

    /// The next request for CDRs that this node never applied: the node to query, and the span.
    pub(crate) fn wants(&self, now: Instant, peers: &[u64]) -> Option<(u64, Span)> {
        let mut inner = self.lock();
        // Pending lines go to the newest file, and a filled gap would be newer than the lines before it.
        if inner.breaks.iter().any(|jump| jump.before > inner.durable) {
            return None;
        }
        inner.gaps.ask(now, peers)
    }

    /// The lines of a span that are in the files, as many as fit into an answer.
    pub(crate) fn lines(&self, span: Span) -> Lines {
        let (files, durable) = {
            let inner = self.lock();
            (inner.files_from(span.from), inner.durable)
        };
        let mut bytes = Vec::new();
        if let Err(error) = self.read(
            &files,
            (span.from, span.to.min(durable)),
            ANSWER_MAX,
            &mut bytes,
        ) {
            tracing::warn!(%error, "can't read the {} that another node requested", self.series.plural());
        }
        Lines { span, bytes }
    }

    /// The CDRs after `seq`, as whole JSON lines in ascending order: as many as fit into `max_bytes`, and at least one
    /// unless there is none yet. Returns only CDRs on this node's disk, and stops at a gap that another node may still
    /// fill, so that a caller that resumes after the last number misses none. Blocks while it reads.
    ///
    /// # Errors
    /// A file can't be read.
    pub fn after(&self, seq: u64, max_bytes: usize) -> Result<Vec<u8>, ProjectionError> {
        let (files, last) = {
            let inner = self.lock();
            (
                inner.files_from(seq.saturating_add(1)),
                inner.durable.min(inner.gaps.complete_after(seq)),
            )
        };
        let mut bytes = Vec::new();
        self.read(&files, (seq.saturating_add(1), last), max_bytes, &mut bytes)?;
        Ok(bytes)
    }

    /// Appends the lines with these numbers, both included: as many as fit, but at least one.
    fn read(
        &self,
        parts: &[Part],
        (from, to): (u64, u64),
        max: usize,
        out: &mut Vec<u8>,
    ) -> Result<(), ProjectionError> {
        for Part {
            file: File { name, len, .. },
            last,
            ..
        } in parts
        {
            let end = to.min(*last);
            let mut is_full = false;
            let take = |line: &[u8]| match whole_number(line) {
                Some(number) if number > end => ControlFlow::Break(()),
                Some(number) if number >= from => {
                    is_full = !out.is_empty() && out.len() + line.len() > max;
                    if is_full {
                        return ControlFlow::Break(());
                    }
                    out.extend_from_slice(line);
                    ControlFlow::Continue(())
                }
                _ => ControlFlow::Continue(()),
            };
            let read = reader::seek(&*self.disk, name, *len, from)
                .and_then(|at| reader::each_line(&*self.disk, name, (at, *len), take));
            match read {
                Ok(()) => {}
                // It was removed meanwhile, since it was old.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => {
                    return Err(ProjectionError {
                        series: self.series,
                        file: name.to_string(),
                        error,
                    });
                }
            }
            if is_full || *last >= to {
                break;
            }
        }
        Ok(())
    }

    /// Writes the lines that another node has sent for a gap.
    pub(crate) fn fill(self: &Arc<Self>, from: u64, lines: Lines) {
        let mut inner = self.lock();
        if !inner.gaps.awaits(from, lines.span) {
            return;
        }
        let Lines { span, mut bytes } = lines;
        let mut numbers: Vec<u64> = bytes
            .split_inclusive(|byte| *byte == b'\n')
            .map_while(whole_number)
            .collect();
        let is_ascending = numbers.is_sorted_by(|one, next| one < next);
        let is_in_span = numbers
            .iter()
            .all(|number| (span.from..=span.to).contains(number));
        let count = bytes.iter().filter(|byte| **byte == b'\n').count();
        if !is_ascending || !is_in_span || count != numbers.len() {
            return inner.gaps.filled(&[]);
        }
        let Some(&first) = numbers.first() else {
            return inner.gaps.filled(&[]);
        };
        // Files follow each other: what comes after a hole is asked for again, for a file of its own.
        numbers.truncate(
            (first..)
                .zip(&numbers)
                .take_while(|(next, number)| next == *number)
                .count(),
        );
        let whole: usize = bytes
            .split_inclusive(|byte| *byte == b'\n')
            .take(numbers.len())
            .map(<[u8]>::len)
            .sum();
        bytes.truncate(whole);
        let file = self.series.file(first);
        let len = bytes.len() as u64;
        let op = DiskOp::WriteWhole {
            file: file.clone(),
            chunks: Box::new(std::iter::once(bytes)),
        };
        let projection = self.clone();
        let done = move |result: io::Result<()>, _: Vec<u8>| {
            let mut inner = projection.lock();
            match result {
                Ok(()) => {
                    inner.files.insert(first, File::new(file, len));
                    inner.gaps.filled(&numbers);
                }
                Err(error) => {
                    tracing::error!(%error, "{} of another node can't be written; trying again", projection.series.plural());
                    inner.gaps.retry();
                }
            }
        };
        drop(inner);
        self.disk.submit(Lane::Bulk, op, Box::new(done));
    }

    /// Lines up to this number are on disk.
    pub fn durable(&self) -> u64 {
        self.lock().durable
    }

    /// Lines up to this number are on disk, unless no other node can supply them.
    pub(crate) fn complete(&self) -> u64 {
        let inner = self.lock();
        inner.durable.min(inner.gaps.complete_after(0))
    }

    /// The number of the last CDR that was applied here.
    pub(crate) fn newest(&self) -> u64 {
        self.lock().last
    }

    /// Goes through CDRs: those in the files, and what `waiting` gives beyond them.
    pub fn search(self: &Arc<Self>, filter: &CdrFilter, waiting: Unwritten) -> CdrSearch {
        let as_entry = |(number, cdr): (u64, Arc<Cdr>)| (number, cdr as Arc<dyn Entry>);
        CdrSearch::new(
            self.clone(),
            filter,
            Box::new(move |from| waiting(from).into_iter().map(as_entry).collect()),
        )
    }

    /// Takes the numbers that the state has skipped.
    pub(crate) fn set_skipped(&self, skipped: &Skipped) {
        let mut all = self.restored_skipped.clone();
        all.merge(skipped);
        self.lock().gaps.set_skipped(all);
    }

    /// The skipped numbers that a cluster must take over with these files.
    pub(crate) fn skipped_in_restored_files(&self) -> &Skipped {
        &self.restored_skipped
    }

    fn skipped(&self) -> Skipped {
        self.lock().gaps.skipped().clone()
    }

    /// Lets readers pass the gaps up to a number.
    pub(crate) fn set_optional(&self, up_to: u64) {
        self.lock().gaps.set_optional(up_to);
    }

    /// The files from a number on, and up to where they hold all that there is; if nothing may be missing, up to there.
    fn parts(&self, from: u64, is_strict: bool) -> (Vec<Part>, u64) {
        let inner = self.lock();
        let complete = if is_strict {
            inner.gaps.complete_after(from.saturating_sub(1))
        } else {
            u64::MAX
        };
        (inner.files_from(from), inner.durable.min(complete))
    }

    /// The number at which the last `count` existing CDRs up to `newest` begin.
    fn back(&self, newest: u64, count: usize) -> u64 {
        self.lock().gaps.back(newest, count as u64)
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Inner {
    /// Makes a line pending and returns `true`, unless its number was already added.
    fn push_line(&mut self, number: u64, entry: &dyn Entry) -> bool {
        if number <= self.last {
            return false;
        }
        if number > self.last + 1 {
            let at = self.pending.len();
            let before = self.last;
            self.breaks.pop_back_if(|jump| jump.at == at);
            self.breaks.push_back(Break {
                at,
                before,
                after: number,
            });
            self.gaps.open(before + 1, number - 1);
        }
        entry.push_line(number, &mut self.pending);
        self.pending.push(b'\n');
        self.last = number;
        true
    }

    /// The files that hold this number and those after it, in order.
    fn files_from(&self, number: u64) -> Vec<Part> {
        let begin = self
            .files
            .range(..=number)
            .next_back()
            .map_or(0, |(first, _)| *first);
        let files = self.files.range(begin..);
        let lasts = files
            .clone()
            .skip(1)
            .map(|(first, _)| first - 1)
            .chain([u64::MAX]);
        files
            .zip(lasts)
            .map(|((first, file), last)| Part {
                first: *first,
                last,
                file: file.clone(),
            })
            .collect()
    }
}

/// A CDR in the form that the files give it.
pub fn to_json(number: u64, cdr: &Cdr) -> Value {
    let mut line = Vec::new();
    line::push(number, cdr, &mut line);
    serde_json::from_slice(&line).unwrap_or(Value::Null)
}

fn number_of(line: &[u8]) -> Option<u64> {
    let digits = line
        .strip_prefix(b"{\"seq\":")?
        .split(|byte| *byte == b',')
        .next()?;
    std::str::from_utf8(digits).ok()?.parse().ok()
}

/// The number of a line that is whole.
fn whole_number(line: &[u8]) -> Option<u64> {
    let number = number_of(line)?;
    let is_whole = line.ends_with(b"}\n") && !line.contains(&0);
    is_whole.then_some(number)
}

/// The spans from `from` on that lie before or between the files: CDRs that this node never applied.
fn missing(disk: &dyn Disk, files: &BTreeMap<u64, File>, from: u64) -> io::Result<Vec<(u64, u64)>> {
    let mut spans = Vec::new();
    let mut next = from;
    for (first, file) in files {
        if *first > next {
            spans.push((next, first - 1));
        }
        let last = reader::last(disk, &file.name, file.len)?;
        next = from.max(last.unwrap_or(first - 1).max(first - 1) + 1);
    }
    Ok(spans)
}

fn read_skipped(disk: &dyn Disk) -> io::Result<Skipped> {
    let bytes = crate::log::read_file(disk, RecordFiles::SKIPPED)?;
    Skipped::parse(&String::from_utf8_lossy(&bytes))
        .ok_or_else(|| io::ErrorKind::InvalidData.into())
}

/// The maximum size of a response to a node that lacks CDRs.
const ANSWER_MAX: usize = 512 << 10;
/// While the disk hangs, further CDRs are later summed from their lines.
const PENDING_CDRS_MAX: usize = 32_768;
