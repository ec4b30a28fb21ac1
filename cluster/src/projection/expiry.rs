//! Finds expired lines, and moves the others out of their file, so that retention can remove it at any volume.

use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use env::{Disk, DiskOp, Lane};
use machine::WallTime;

use super::{File, Part, Projection, reader, whole_number};

/// The removal of the expired lines of one series.
pub(super) struct Expiry<'a> {
    files: &'a Arc<Projection>,
    now: WallTime,
    /// Lines from before this time have expired. It has the format of the lines.
    cutoff: String,
}

impl<'a> Expiry<'a> {
    pub(super) fn new(files: &'a Arc<Projection>, now: WallTime, age: Duration) -> Expiry<'a> {
        let age = i64::try_from(age.as_millis()).unwrap_or(i64::MAX);
        Expiry {
            files,
            now,
            cutoff: WallTime(now.0.saturating_sub(age)).to_rfc3339(),
        }
    }

    /// Whether the last line of a part has expired, or it has none.
    pub(super) fn has_expired(&self, part: &Part) -> bool {
        let line = last_line(&*self.files.disk, part).ok().flatten();
        let facts = line
            .as_deref()
            .and_then(|line| self.files.series.facts(line));
        part.file.len == 0 || facts.is_some_and(|facts| *facts.ended_at < *self.cutoff)
    }

    /// Takes the next step if the oldest file begins with expired lines. Lines up to `safe` are not needed any more. Returns
    /// whether it has begun a write. Blocks while it reads.
    pub(super) fn split_oldest(&self, safe: u64) -> bool {
        self.try_split(safe).unwrap_or_else(|error| {
            tracing::warn!(%error, "expired {} can't be read, so they are not removed", self.files.series.plural());
            false
        })
    }

    fn try_split(&self, safe: u64) -> io::Result<bool> {
        let Some(part) = self.due_part(safe) else {
            return Ok(false);
        };
        let Some((last_expired, end)) = self.expired_lines(&part)? else {
            return Ok(false);
        };
        if part.last == u64::MAX {
            return Ok(self.start_new_file());
        }
        if last_expired == part.last {
            return Ok(false);
        }
        let mut unexpired = Vec::new();
        reader::each_line(
            &*self.files.disk,
            &part.file.name,
            (end, part.file.len),
            |line| {
                if whole_number(line).is_some_and(|number| number <= part.last) {
                    unexpired.extend_from_slice(line);
                }
                ControlFlow::Continue(())
            },
        )?;
        self.files.lock().retention.split_at = Some(self.now);
        add_file(self.files, last_expired + 1, unexpired, false);
        Ok(true)
    }

    /// The oldest file, if it is still written to, or may be split now.
    fn due_part(&self, safe: u64) -> Option<Part> {
        let inner = self.files.lock();
        if inner.files.len() == 1 {
            return inner.files_from(0).pop();
        }
        if inner
            .retention
            .split_at
            .is_some_and(|at| at.0.abs_diff(self.now.0) < SPLIT_EVERY_MS)
        {
            return None;
        }
        inner
            .oldest()
            .filter(|part| !inner.retention.needs(part, safe))
    }

    /// The number of the last line of those that have expired at the start of a part, and the offset after it.
    fn expired_lines(&self, part: &Part) -> io::Result<Option<(u64, u64)>> {
        let now = self.now.to_rfc3339();
        let mut found = None;
        let mut offset = 0;
        reader::each_line(
            &*self.files.disk,
            &part.file.name,
            (0, part.file.len),
            |line| {
                offset += line.len() as u64;
                let (Some(number), Some(facts)) =
                    (whole_number(line), self.files.series.facts(line))
                else {
                    return ControlFlow::Continue(());
                };
                let is_expired = *facts.ended_at < *self.cutoff;
                // A date in the future came from a wrong clock, and does not keep the lines after it.
                if number > part.last || (!is_expired && *facts.ended_at <= *now) {
                    return ControlFlow::Break(());
                }
                if is_expired {
                    found = Some((number, offset));
                }
                ControlFlow::Continue(())
            },
        )?;
        Ok(found)
    }

    /// Starts a new, empty file. Its name keeps the next number, also when all lines are gone.
    fn start_new_file(&self) -> bool {
        let mut inner = self.files.lock();
        if inner.writing {
            return true;
        }
        inner.writing = true;
        let first = inner.durable + 1;
        drop(inner);
        add_file(self.files, first, Vec::new(), true);
        true
    }
}

/// Writes a file whose lines begin with the number `first`. The file before it then ends there. With `is_newest`, the
/// writer waits for it.
fn add_file(files: &Arc<Projection>, first: u64, bytes: Vec<u8>, is_newest: bool) {
    let series = files.series;
    let file = File::new(series.file(first), bytes.len() as u64);
    let op = DiskOp::WriteWhole {
        file: file.name.clone(),
        chunks: Box::new(std::iter::once(bytes)),
    };
    let projection = files.clone();
    let done = move |result: io::Result<()>, _: Vec<u8>| {
        let mut inner = projection.lock();
        if is_newest {
            inner.writing = false;
        }
        match result {
            Ok(()) => {
                inner.files.insert(first, file);
            }
            Err(error) => {
                tracing::warn!(%error, "a {series} file can't be written, so expired lines stay; trying again");
            }
        }
    };
    files.disk.submit(Lane::Bulk, op, Box::new(done));
}

/// The last line of a part. A file that was split has further ones.
fn last_line(disk: &dyn Disk, part: &Part) -> io::Result<Option<Vec<u8>>> {
    let File { name, len, .. } = &part.file;
    let mut last = None;
    reader::each_line(
        disk,
        name,
        (reader::seek(disk, name, *len, part.last)?, *len),
        |line| {
            match whole_number(line) {
                Some(number) if number > part.last => return ControlFlow::Break(()),
                Some(_) => last = Some(line.to_vec()),
                None => {}
            }
            ControlFlow::Continue(())
        },
    )?;
    Ok(last)
}

/// A split copies up to a whole file, so it is not done more often.
const SPLIT_EVERY_MS: u64 = 10 * 60_000;
