//! Makes rollups of the CDRs in this node's files.

use std::io;
use std::ops::ControlFlow;

use super::Rollups;
use super::block::{self, BLOCK, Builder, Head};
use super::fresh::FreshSum;
use super::record::Record;
use crate::model::skipped::Skipped;
use crate::projection::{File, ProjectionError, Series, reader, whole_number};

impl Rollups {
    /// Sums the CDRs that no rollup has yet, a bounded number of them. Returns whether work is left. Blocks.
    pub(crate) fn sum_next(&self) -> Result<bool, ProjectionError> {
        self.read_catalog()?;
        let mut fresh = self.files.fresh_sums.take();
        let durable = self.files.durable();
        let mut left = STEP;
        let skipped = self.files.skipped();
        for index in block::blocks_to(durable, &skipped) {
            let head = self.catalog().head(index);
            let complete = self.files.lock().gaps.complete_after(head.up_to);
            if head.up_to >= head.end().min(durable).min(complete) {
                continue;
            }
            if left == 0 || self.catalog().is_backlogged() {
                left = 0;
                break;
            }
            let fresh = fresh.extract_if(.., |sum| sum.head.index == index);
            left = left.saturating_sub(self.sum_block(index, durable, fresh, &skipped)?);
        }
        // The rollup of the file that still grows is made again after a restart.
        let in_full_files = self
            .files
            .lock()
            .files
            .last_key_value()
            .map_or(0, |(first, _)| first.saturating_sub(1));
        Ok(self.write_rollups(in_full_files) || left == 0)
    }

    /// Extends a block's rollup up to `durable`. Returns the number of CDRs that it added.
    fn sum_block(
        &self,
        index: u64,
        durable: u64,
        fresh: impl Iterator<Item = FreshSum>,
        skipped: &Skipped,
    ) -> Result<u64, ProjectionError> {
        let (mut head, body) = self.rollup(index)?;
        let mut builder = Builder::of(body);
        let before = head.count;
        for sum in fresh.filter(|sum| sum.head.up_to <= durable) {
            self.sum_lines(&mut head, &mut builder, sum.after(), skipped)?;
            // Otherwise a gap lies before it, or the rollup has some of its CDRs already.
            if head.up_to == sum.after() {
                head.append(&sum.head);
                builder.append(sum.builder);
            }
        }
        let up_to = head.end().min(durable);
        self.sum_lines(&mut head, &mut builder, up_to, skipped)?;
        let bytes = (head.count > 0).then(|| block::encode(&head, &builder.finish()));
        self.catalog().put(head, bytes);
        Ok(head.count - before)
    }

    /// Extends a rollup by the lines up to a number, or up to a gap that may still be filled.
    fn sum_lines(
        &self,
        head: &mut Head,
        builder: &mut Builder,
        up_to: u64,
        skipped: &Skipped,
    ) -> Result<(), ProjectionError> {
        let reached = self.scan(head.up_to, up_to, |number, line| {
            if let Some((ended_at, record)) = Record::read(line) {
                head.count(number, ended_at, skipped);
                builder.add(ended_at, &record);
            }
        })?;
        head.skip_to(reached, skipped);
        Ok(())
    }

    /// Calls `take` with the lines in the files after one number and up to another. Stops at a gap that may still be filled, and
    /// returns the number that it reached.
    pub(super) fn scan(
        &self,
        after: u64,
        up_to: u64,
        mut take: impl FnMut(u64, &[u8]),
    ) -> Result<u64, ProjectionError> {
        let (parts, complete) = self.files.parts(after + 1, true);
        let reached = up_to.min(complete).max(after);
        for part in parts
            .iter()
            .take_while(|part| part.first <= reached && after < reached)
        {
            let File { name, len, .. } = &part.file;
            let end = reached.min(part.last);
            let visit_line = |line: &[u8]| {
                match whole_number(line) {
                    Some(number) if number > end => return ControlFlow::Break(()),
                    Some(number) if number > after => take(number, line),
                    _ => {}
                }
                ControlFlow::Continue(())
            };
            let read = reader::seek(&*self.files.disk, name, *len, after + 1)
                .and_then(|at| reader::each_line(&*self.files.disk, name, (at, *len), visit_line));
            match read {
                Ok(()) => {}
                // Retention has removed it meanwhile.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => {
                    return Err(ProjectionError {
                        series: Series::Cdrs,
                        file: name.to_string(),
                        error,
                    });
                }
            }
        }
        Ok(reached)
    }
}

/// The number of CDRs after which a step ends.
const STEP: u64 = 32 * BLOCK;
