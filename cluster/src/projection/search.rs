//! Searches CDRs step by step, oldest first: those in the files, then those that the state still holds.

use std::io;
use std::ops::ControlFlow;
use std::sync::{Arc, PoisonError};

use env::Disk;
use record::Cdr;

use super::filter::{Condition, Wanted};
use super::{CdrFilter, Entry, File, Part, Projection, ProjectionError, reader, whole_number};

/// Returns the next batch of the CDRs that the state still holds, from a number on.
pub type Unwritten = Arc<dyn Fn(u64) -> Vec<(u64, Arc<Cdr>)> + Send + Sync>;

/// The same for the entries of any series.
pub(crate) type Waiting = Box<dyn Fn(u64) -> Vec<(u64, Arc<dyn Entry>)> + Send + Sync>;

/// A search of CDRs. Each step does a bounded amount of blocking reads.
pub struct CdrSearch {
    projection: Arc<Projection>,
    waiting: Waiting,
    wanted: Wanted,
    phase: Phase,
    /// The number that is looked at next.
    next: u64,
    /// The number of CDRs still wanted.
    left: usize,
    /// Whether the search stops at a gap that may still be filled.
    is_strict: bool,
    /// The position at which the last step left an unfinished file.
    cursor: Option<Cursor>,
    known: Matches,
}

/// The result of the backward scan: the matching numbers up to `up_to`, in order.
#[derive(Default)]
struct Matches {
    up_to: u64,
    wanted: Vec<u64>,
}

impl Matches {
    /// Whether no number in `from..=to` matches.
    fn has_none(&self, from: u64, to: u64) -> bool {
        let next = self
            .wanted
            .get(self.wanted.partition_point(|number| *number < from));
        to <= self.up_to && next.is_none_or(|next| *next > to)
    }
}

/// A position in a file: the first line whose number is at least `number` begins at the offset `at`.
#[derive(Debug)]
struct Cursor {
    file: Arc<str>,
    number: u64,
    at: u64,
}

#[derive(Debug)]
enum Phase {
    /// Scans backward for the first of the newest matches. Files up to `up_to` remain, and `found` has the matches so far.
    Backward { up_to: u64, found: Vec<u64> },
    /// Returns matching lines.
    Forward,
    /// There are no more.
    Done,
}

impl CdrSearch {
    pub(crate) fn new(
        projection: Arc<Projection>,
        filter: &CdrFilter,
        waiting: Waiting,
    ) -> CdrSearch {
        let is_strict = filter.after.is_some();
        let left = filter.limit.unwrap_or(usize::MAX);
        let takes_first = is_strict || (filter.since.is_some() && !filter.takes_newest);
        let phase = match (takes_first, filter.limit) {
            (false, Some(_)) => Phase::Backward {
                up_to: u64::MAX,
                found: Vec::new(),
            },
            _ => Phase::Forward,
        };
        let next = filter.after.unwrap_or(0).saturating_add(1);
        let wanted = Wanted::new(filter).of(projection.series);
        CdrSearch {
            projection,
            waiting,
            wanted,
            phase,
            next,
            left,
            is_strict,
            cursor: None,
            known: Matches::default(),
        }
    }

    /// Narrows the search to the lines that also meet a condition, before its first step.
    pub fn require(&mut self, condition: impl Fn(&[u8]) -> bool + Send + Sync + 'static) {
        self.wanted.condition = Some(Condition(Box::new(condition)));
    }

    /// The next matching lines, which may be empty; `None` once the search is done.
    ///
    /// # Errors
    /// A file can't be read.
    pub fn step(&mut self) -> Result<Option<Vec<u8>>, ProjectionError> {
        if let Phase::Backward { up_to, found } = &mut self.phase {
            let up_to = *up_to;
            let found = std::mem::take(found);
            self.step_back(up_to, found)?;
            return Ok(Some(Vec::new()));
        }
        if matches!(self.phase, Phase::Done) || self.left == 0 {
            return Ok(None);
        }
        let (parts, end) = self.projection.parts(self.next, self.is_strict);
        if self.next > end {
            return Ok(self.take_waiting());
        }
        let mut step = Step {
            out: Vec::new(),
            budget: STEP_SCAN_BYTES,
        };
        for part in &parts {
            if step.is_over() || self.left == 0 || self.next > end {
                return Ok(Some(step.out));
            }
            self.scan_part(part, end, &mut step)?;
        }
        if !step.is_over() && self.left > 0 {
            self.next = end.saturating_add(1);
        }
        Ok(Some(step.out))
    }

    /// The number after which a later search continues; `None` if no CDR follows it yet.
    pub fn next(&self) -> Option<u64> {
        (self.next <= self.projection.newest()).then(|| self.next.saturating_sub(1))
    }

    /// Adds the matching lines of one file, up to a number.
    fn scan_part(&mut self, part: &Part, end: u64, step: &mut Step) -> Result<(), ProjectionError> {
        let from = self.next;
        let end = end.min(part.last);
        if self.known.has_none(from, end) {
            self.next = end.saturating_add(1);
            return Ok(());
        }
        let left = &mut self.left;
        let next = &mut self.next;
        let wanted = &self.wanted;
        let take = |number: u64, line: &[u8]| {
            *next = number + 1;
            if wanted.has(line) {
                step.out.extend_from_slice(line);
                *left -= 1;
            }
            step.budget = step.budget.saturating_sub(line.len());
            if *left == 0 || step.is_over() {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        };
        let flow = self
            .projection
            .each(part, (from, end), wanted, &mut self.cursor, take)?;
        if flow.is_continue() {
            self.next = end.saturating_add(1);
            step.budget = step.budget.saturating_sub(FILE_COST_BYTES);
        }
        Ok(())
    }

    /// Lines of CDRs that are not in the files yet.
    fn take_waiting(&mut self) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        let mut any = false;
        let skipped = self.projection.skipped();
        for (number, entry) in (self.waiting)(self.next) {
            let is_next = number == skipped.next_after(self.next.saturating_sub(1));
            if self.left == 0 || (self.is_strict && !is_next) {
                break;
            }
            self.next = number + 1;
            any = true;
            let before = out.len();
            entry.push_line(number, &mut out);
            out.push(b'\n');
            if self.wanted.has(out.get(before..).unwrap_or_default()) {
                self.left -= 1;
            } else {
                out.truncate(before);
            }
        }
        if !any {
            self.phase = Phase::Done;
        }
        any.then_some(out)
    }

    /// One step of the backward scan.
    fn step_back(&mut self, mut up_to: u64, mut found: Vec<u64>) -> Result<(), ProjectionError> {
        if self.wanted.is_all() {
            let newest = self.newest();
            self.next = self.projection.back(newest, self.left);
            self.phase = Phase::Forward;
            return Ok(());
        }
        let (parts, durable) = self.projection.parts(1, false);
        if up_to == u64::MAX {
            found = self.wanted_waiting(durable.saturating_add(1));
            self.known.up_to = durable;
        }
        let newest = up_to.min(durable).min(
            self.wanted
                .before
                .map_or(u64::MAX, |before| before.saturating_sub(1)),
        );
        let mut budget = STEP_SCAN_BYTES;
        for part in parts.iter().rev().filter(|part| part.first <= newest) {
            if found.len() >= self.left {
                break;
            }
            if budget == 0 {
                self.phase = Phase::Backward { up_to, found };
                return Ok(());
            }
            let mut in_part = Vec::new();
            let take = |number: u64, line: &[u8]| {
                if self.wanted.has(line) {
                    in_part.push(number);
                }
                budget = budget.saturating_sub(line.len());
                ControlFlow::Continue(())
            };
            let _ = self.projection.each(
                part,
                (1, newest.min(part.last)),
                &self.wanted,
                &mut None,
                take,
            )?;
            budget = budget.saturating_sub(FILE_COST_BYTES);
            in_part.append(&mut found);
            up_to = part.first.saturating_sub(1);
            found = in_part;
        }
        let begin = found.len().saturating_sub(self.left);
        self.next = found.get(begin).copied().unwrap_or(u64::MAX);
        self.phase = if found.is_empty() {
            Phase::Done
        } else {
            Phase::Forward
        };
        self.known.wanted = found;
        Ok(())
    }

    /// The number of the newest CDR that is there.
    fn newest(&self) -> u64 {
        let mut newest = self.projection.durable();
        while let Some((last, _)) = (self.waiting)(newest.saturating_add(1)).last() {
            newest = *last;
        }
        newest
    }

    fn wanted_waiting(&self, mut from: u64) -> Vec<u64> {
        let mut found = Vec::new();
        let mut line = Vec::new();
        loop {
            let batch = (self.waiting)(from);
            let Some((last, _)) = batch.last() else {
                return found;
            };
            from = last + 1;
            for (number, entry) in &batch {
                line.clear();
                entry.push_line(*number, &mut line);
                if self.wanted.has(&line) {
                    found.push(*number);
                }
            }
        }
    }
}

/// The output and the remaining budget of one step.
struct Step {
    out: Vec<u8>,
    /// The number of bytes that may still be scanned.
    budget: usize,
}

impl Step {
    fn is_over(&self) -> bool {
        self.budget == 0 || self.out.len() >= STEP_OUTPUT_BYTES
    }
}

impl Projection {
    /// Calls `take` with the candidate lines of a file whose numbers are in `from..=to`. Starts at the cursor if that is
    /// at `from`, and leaves it after the line at which `take` breaks.
    fn each(
        &self,
        part: &Part,
        (from, to): (u64, u64),
        wanted: &Wanted,
        cursor: &mut Option<Cursor>,
        mut take: impl FnMut(u64, &[u8]) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, ProjectionError> {
        let File { name, len, index } = &part.file;
        let disk = &*self.disk;
        let mut flow = ControlFlow::Continue(());
        if index.as_ref().is_some_and(|index| !index.may_have(wanted)) {
            return Ok(flow);
        }
        let known = cursor
            .take()
            .filter(|cursor| cursor.file == *name && cursor.number == from)
            .map(|cursor| cursor.at);
        let mut visit = |at: u64, line: &[u8]| match whole_number(line) {
            Some(number) if number > to => ControlFlow::Break(()),
            Some(number) if number >= from => {
                flow = take(number, line);
                if flow.is_break() {
                    *cursor = Some(Cursor {
                        file: name.clone(),
                        number: number + 1,
                        at: at + line.len() as u64,
                    });
                }
                flow
            }
            _ => ControlFlow::Continue(()),
        };
        let offsets = match index {
            Some(index) => index.offsets(disk, wanted),
            None => self
                .memory_index
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .offsets(disk, (name, *len), wanted),
        };
        // If the index can't be read, scan the whole file.
        let offsets = offsets.ok().flatten();
        let begin = match known {
            Some(at) => Ok(at),
            None if from <= part.first => Ok(0),
            None => reader::seek(disk, name, *len, from),
        };
        let read = begin.and_then(|begin| match offsets {
            Some(offsets) => {
                let first_unread = offsets.partition_point(|at| u64::from(*at) < begin);
                each_line_at(
                    disk,
                    name,
                    *len,
                    offsets.get(first_unread..).unwrap_or_default(),
                    &mut visit,
                )
            }
            None => {
                let mut at = begin;
                reader::each_line(disk, name, (begin, *len), |line| {
                    at += line.len() as u64;
                    visit(at - line.len() as u64, line)
                })
            }
        });
        match read {
            // Retention has removed the file meanwhile.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(ControlFlow::Continue(())),
            Err(error) => Err(ProjectionError {
                series: self.series,
                file: name.to_string(),
                error,
            }),
            Ok(()) => Ok(flow),
        }
    }
}

/// Calls `visit` with the lines that begin at these ascending offsets.
fn each_line_at(
    disk: &dyn Disk,
    file: &str,
    len: u64,
    offsets: &[u32],
    mut visit: impl FnMut(u64, &[u8]) -> ControlFlow<()>,
) -> io::Result<()> {
    let mut bytes = Vec::new();
    let mut begin = 0;
    // If the lines are close together, one larger read covers many of them.
    let piece = if offsets.len() as u64 * LINE_READ_BYTES as u64 > len {
        16 * LINE_READ_BYTES
    } else {
        LINE_READ_BYTES
    };
    for at in offsets.iter().map(|at| u64::from(*at)) {
        let mut size = piece;
        loop {
            let skip = usize::try_from(at - begin).unwrap_or(usize::MAX);
            let rest = bytes.get(skip..).unwrap_or_default();
            if let Some(end) = rest.iter().position(|byte| *byte == b'\n') {
                if visit(at, rest.get(..=end).unwrap_or_default()).is_break() {
                    return Ok(());
                }
                break;
            }
            if at + rest.len() as u64 >= len || size > LINE_MAX {
                break;
            }
            bytes = disk.read(file, at, size)?;
            begin = at;
            size *= 4;
        }
    }
    Ok(())
}

/// The approximate output size of a step: slightly less than one read, so that the last line needs no further read.
const STEP_OUTPUT_BYTES: usize = reader::PIECE - (8 << 10);
/// The approximate maximum number of bytes that a step scans.
const STEP_SCAN_BYTES: usize = 4 << 20;
/// The budget charged for each file examined, even without a match.
const FILE_COST_BYTES: usize = 64 << 10;
/// The read size for a single line.
const LINE_READ_BYTES: usize = 4 << 10;
/// An upper bound on the length of a line.
const LINE_MAX: usize = 64 << 20;
