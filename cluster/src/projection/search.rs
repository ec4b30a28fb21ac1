//! Goes through CDRs step by step, oldest first: those in the files, then those that the state still holds.

use std::io;
use std::ops::ControlFlow;
use std::sync::{Arc, PoisonError};

use env::Disk;
use record::Cdr;

use super::filter::Wanted;
use super::{CdrFilter, Entry, File, Part, Projection, ProjectionError, reader, whole_number};

/// Gives CDRs that the state still holds: some from a number on, in order.
pub type Unwritten = Arc<dyn Fn(u64) -> Vec<(u64, Arc<Cdr>)> + Send + Sync>;

/// The same for the entries of any series.
pub(crate) type Waiting = Box<dyn Fn(u64) -> Vec<(u64, Arc<dyn Entry>)> + Send + Sync>;

/// CDRs that are wanted, step by step. Each step reads a little and blocks meanwhile: for a thread that may.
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
    mark: Option<Mark>,
    known: Known,
}

/// The result of the backward scan: the matching numbers up to `up_to`, in order.
#[derive(Default)]
struct Known {
    up_to: u64,
    wanted: Vec<u64>,
}

impl Known {
    /// Whether none of these is wanted, both included.
    fn has_none(&self, from: u64, to: u64) -> bool {
        let next = self
            .wanted
            .get(self.wanted.partition_point(|number| *number < from));
        to <= self.up_to && next.is_none_or(|next| *next > to)
    }
}

/// A place in a file: what has this number, or the next one that there is, begins there.
#[derive(Debug)]
struct Mark {
    file: Arc<str>,
    number: u64,
    at: u64,
}

#[derive(Debug)]
enum Phase {
    /// Looks for where the newest ones begin: files up to this number are still to be looked at, and these numbers are wanted.
    Backward { up_to: u64, found: Vec<u64> },
    /// Gives lines.
    Forward,
    /// There are no more.
    Over,
}

impl CdrSearch {
    pub(crate) fn new(
        projection: Arc<Projection>,
        filter: &CdrFilter,
        waiting: Waiting,
    ) -> CdrSearch {
        let is_strict = filter.after.is_some();
        let left = filter.limit.unwrap_or(usize::MAX);
        let phase = match (is_strict || filter.since.is_some(), filter.limit) {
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
            mark: None,
            known: Known::default(),
        }
    }

    /// The next lines: none after a step that found none, nothing after the last step.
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
        if matches!(self.phase, Phase::Over) || self.left == 0 {
            return Ok(None);
        }
        let (parts, end) = self.projection.parts(self.next, self.is_strict);
        if self.next > end {
            return Ok(self.take_waiting());
        }
        let mut step = Step {
            out: Vec::new(),
            budget: STEP,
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

    /// After which number to go on; nothing if there are no CDRs behind it yet.
    pub fn next(&self) -> Option<u64> {
        (self.next <= self.projection.newest()).then(|| self.next.saturating_sub(1))
    }

    /// Lines of one file, up to a number.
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
        if self
            .projection
            .each(part, (from, end), wanted, &mut self.mark, take)?
            .is_continue()
        {
            self.next = end.saturating_add(1);
            step.budget = step.budget.saturating_sub(LOOK);
        }
        Ok(())
    }

    /// Lines of CDRs that are not in the files yet.
    fn take_waiting(&mut self) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        let mut any = false;
        for (number, entry) in (self.waiting)(self.next) {
            if self.left == 0 || self.is_strict && number != self.next {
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
            self.phase = Phase::Over;
        }
        any.then_some(out)
    }

    /// One step towards the place where the newest ones begin.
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
        let mut budget = STEP;
        for part in parts.iter().rev().filter(|part| part.first <= newest) {
            if found.len() >= self.left {
                break;
            }
            if budget == 0 {
                self.phase = Phase::Backward { up_to, found };
                return Ok(());
            }
            let mut here = Vec::new();
            let take = |number: u64, line: &[u8]| {
                if self.wanted.has(line) {
                    here.push(number);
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
            budget = budget.saturating_sub(LOOK);
            here.append(&mut found);
            up_to = part.first.saturating_sub(1);
            found = here;
        }
        let begin = found.len().saturating_sub(self.left);
        self.next = found.get(begin).copied().unwrap_or(u64::MAX);
        self.phase = if found.is_empty() {
            Phase::Over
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
            let some = (self.waiting)(from);
            let Some((last, _)) = some.last() else {
                return found;
            };
            from = last + 1;
            for (number, entry) in &some {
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
        self.budget == 0 || self.out.len() >= OUT
    }
}

impl Projection {
    /// Gives the lines of a file that may be wanted and have these numbers, both included. Begins at the mark if it is that of
    /// the first one, and leaves it behind the last line that was taken.
    fn each(
        &self,
        part: &Part,
        (from, to): (u64, u64),
        wanted: &Wanted,
        mark: &mut Option<Mark>,
        mut take: impl FnMut(u64, &[u8]) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, ProjectionError> {
        let File { name, len, index } = &part.file;
        let disk = &*self.disk;
        let mut flow = ControlFlow::Continue(());
        if index.as_ref().is_some_and(|index| !index.may_have(wanted)) {
            return Ok(flow);
        }
        let known = mark
            .take()
            .filter(|mark| mark.file == *name && mark.number == from)
            .map(|mark| mark.at);
        let mut give = |at: u64, line: &[u8]| match whole_number(line) {
            Some(number) if number > to => ControlFlow::Break(()),
            Some(number) if number >= from => {
                flow = take(number, line);
                if flow.is_break() {
                    *mark = Some(Mark {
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
        // An index that can't be read costs time, and nothing else.
        let offsets = offsets.ok().flatten();
        let begin = match known {
            Some(at) => Ok(at),
            None if from <= part.first => Ok(0),
            None => reader::seek(disk, name, *len, from),
        };
        let read = begin.and_then(|begin| match offsets {
            Some(offsets) => {
                let behind = offsets.partition_point(|at| u64::from(*at) < begin);
                each_at(
                    disk,
                    name,
                    *len,
                    offsets.get(behind..).unwrap_or_default(),
                    &mut give,
                )
            }
            None => {
                let mut at = begin;
                reader::each_line(disk, name, (begin, *len), |line| {
                    at += line.len() as u64;
                    give(at - line.len() as u64, line)
                })
            }
        });
        match read {
            // It was removed meanwhile, since it was old.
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

/// Gives the lines that begin at these places, which rise.
fn each_at(
    disk: &dyn Disk,
    file: &str,
    len: u64,
    offsets: &[u32],
    mut give: impl FnMut(u64, &[u8]) -> ControlFlow<()>,
) -> io::Result<()> {
    let mut bytes = Vec::new();
    let mut begin = 0;
    // Far apart, little is read for each; close together, much for many.
    let piece = if offsets.len() as u64 * NEAR as u64 > len {
        16 * NEAR
    } else {
        NEAR
    };
    for at in offsets.iter().map(|at| u64::from(*at)) {
        let mut size = piece;
        loop {
            let skip = usize::try_from(at - begin).unwrap_or(usize::MAX);
            let rest = bytes.get(skip..).unwrap_or_default();
            if let Some(end) = rest.iter().position(|byte| *byte == b'\n') {
                if give(at, rest.get(..=end).unwrap_or_default()).is_break() {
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
const OUT: usize = reader::PIECE - (8 << 10);
/// The approximate maximum number of bytes that a step scans.
const STEP: usize = 4 << 20;
/// The budget charged for each file examined, even without a match.
const LOOK: usize = 64 << 10;
/// The read size for a single line.
const NEAR: usize = 4 << 10;
/// An upper bound on the length of a line.
const LINE_MAX: usize = 64 << 20;
