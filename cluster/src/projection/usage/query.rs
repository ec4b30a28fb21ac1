//! Answers a usage query from rollups, and from the newest CDRs that no rollup has yet.

use std::collections::BTreeMap;
use std::ops::Range;

use machine::WallTime;
use thiserror::Error;

use super::Rollups;
use super::block::{self, Builder, Head, QUARTER_MS, quarter_of};
use super::grouping::{Dimension, Grouping, UsageRow};
use super::record::Record;
use crate::model::skipped::Skipped;
use crate::projection::{ProjectionError, Unwritten};

/// Gives the start of the period that holds a time. Periods begin on quarter-hours.
pub type Period = Box<dyn Fn(WallTime) -> WallTime + Send + Sync>;

/// A usage query.
#[derive(Default)]
pub struct UsageQuery {
    /// Calls that ended at this time or later.
    pub since: Option<WallTime>,
    /// Calls that ended before this time.
    pub until: Option<WallTime>,
    /// Calls that have these values.
    pub only: Vec<(Dimension, String)>,
    /// A row for each combination of these.
    pub by: Vec<Dimension>,
    /// And for each of these periods.
    pub period: Option<Period>,
    /// Whether the periods are minutes. Those are summed from CDRs, of which a query reads a limited number.
    pub is_by_minute: bool,
    /// Whether rows are kept apart by the currency of the cost. Without it, `cost` has no meaning.
    pub with_cost: bool,
    /// Whether each tenant has the calls that it received from other tenants. A query for one tenant always has them.
    pub with_received: bool,
    /// The most rows that are wanted.
    pub rows_max: Option<usize>,
}

/// The result of a usage query.
#[derive(Debug, PartialEq, Eq)]
pub struct UsageReport {
    /// The groups that have calls or attempts.
    pub rows: Vec<UsageRow>,
    /// Set if CDRs that may belong to the answer were lost before any node summed them: they ended before this time.
    pub complete_since: Option<WallTime>,
}

/// Why a usage query fails.
#[derive(Debug, Error)]
pub enum UsageError {
    /// The node has yet to write, fetch or sum some CDRs.
    #[error(
        "this node is still summing or fetching call records: try again shortly, or ask another node"
    )]
    Pending,
    /// A rollup counts CDRs after the last one that was asked for.
    #[error("this node is behind the others: try again shortly, or ask another node")]
    Behind,
    /// A bound lies inside a quarter-hour whose CDRs are gone.
    #[error(
        "the records around that time are deleted, and their sums are by quarter-hour: use :00, :15, :30 or :45, and `quarter` in place of `minute`"
    )]
    Inexact,
    /// The answer is too large.
    #[error(
        "the answer has more than {0} rows: ask for a shorter time, one tenant, or fewer groups"
    )]
    TooLarge(usize),
    /// A query by minute would read too many CDRs.
    #[error(
        "by minute, at most {BY_MINUTE_MAX} records are summed: ask for a shorter time, or by quarter"
    )]
    TooFine,
    /// The disk fails.
    #[error(transparent)]
    Disk(#[from] ProjectionError),
}

/// A query in progress.
struct Run<'a> {
    rollups: &'a Rollups,
    waiting: &'a Unwritten,
    query: &'a UsageQuery,
    skipped_seq: &'a Skipped,
    /// The quarter-hours that the query touches.
    quarters: Range<i64>,
    grouping: Grouping<'a>,
}

impl UsageQuery {
    /// The usage of the first `made` CDRs. Blocks.
    pub(crate) fn run(
        &self,
        rollups: &Rollups,
        made: u64,
        waiting: &Unwritten,
    ) -> Result<UsageReport, UsageError> {
        rollups.read_catalog()?;
        let skipped = rollups.files.skipped();
        let (heads, lost_up_to) = {
            let catalog = rollups.catalog();
            let heads: Vec<Head> = block::blocks_to(made, &skipped)
                .map(|index| catalog.head(index))
                .collect();
            (heads, catalog.lost_up_to())
        };
        let durable = rollups.files.durable().min(made);
        let unsummed = |head: &Head| {
            skipped.lines_between(head.up_to.max(lost_up_to), head.end().min(durable))
        };
        if heads.iter().map(unsummed).sum::<u64>() > UNSUMMED_MAX {
            return Err(UsageError::Pending);
        }
        let first = self.since.map_or(i64::MIN, quarter_of);
        let end = self.until.map_or(i64::MAX, |until| {
            quarter_of(WallTime(until.0.saturating_sub(1))) + 1
        });
        let mut run = Run {
            rollups,
            waiting,
            query: self,
            skipped_seq: &skipped,
            quarters: first..end,
            grouping: Grouping::new(self),
        };
        let to_read = heads
            .iter()
            .map(|head| unsummed(head) + if run.overlaps(head) { head.count } else { 0 });
        if self.is_by_minute && to_read.sum::<u64>() > BY_MINUTE_MAX {
            return Err(UsageError::TooFine);
        }
        // The time of the first CDR after the last lost one, and whether one is lost.
        let mut resumed_at = None;
        let mut is_any_lost = false;
        let mut unsummed_budget = UNSUMMED_MAX;
        // The newest block comes first: it is the one that changes, and the one that may have to be waited for.
        for known in heads.into_iter().rev() {
            let head = run.add_block(known, made)?;
            unsummed_budget = unsummed_budget
                .checked_sub(head.count.saturating_sub(known.count))
                .ok_or(UsageError::Pending)?;
            if head.last_missing > lost_up_to {
                return Err(UsageError::Pending);
            }
            if !is_any_lost {
                resumed_at = head.resumed_at.or(resumed_at);
                is_any_lost = head.last_missing > 0;
            }
            if let Some(rows_max) = self
                .rows_max
                .filter(|rows_max| run.grouping.len() > *rows_max)
            {
                return Err(UsageError::TooLarge(rows_max));
            }
        }
        let resumed_at = resumed_at.unwrap_or(WallTime(i64::MAX));
        let is_incomplete = is_any_lost && self.since.is_none_or(|since| since < resumed_at);
        let complete_since = is_incomplete.then_some(resumed_at);
        Ok(UsageReport {
            rows: run.grouping.finish(),
            complete_since,
        })
    }
}

impl Run<'_> {
    /// Adds one block up to the number `made`. Returns what was counted.
    fn add_block(&mut self, mut head: Head, made: u64) -> Result<Head, UsageError> {
        if self.overlaps(&head) {
            let body;
            (head, body) = self.rollups.rollup(head.index)?;
            let whole = self.whole_quarters();
            self.grouping.add(&body, &whole, None);
            let is_partial =
                |quarter: i64| self.quarters.contains(&quarter) && !whole.contains(&quarter);
            // A partly covered quarter-hour is summed from its CDRs, so all of them must still exist.
            let expected = body.count_calls(is_partial);
            if expected > 0 {
                let (_, found) = self.add_records(Head::empty(head.index), head.up_to, &whole)?;
                if found != expected {
                    return Err(UsageError::Inexact);
                }
            }
        }
        if head.up_to > made {
            return Err(UsageError::Behind);
        }
        let (head, _) = self.add_records(head, head.end().min(made), &(0..0))?;
        Ok(head)
    }

    fn overlaps(&self, head: &Head) -> bool {
        head.quarters
            .is_some_and(|(first, last)| first < self.quarters.end && last >= self.quarters.start)
    }

    /// The quarter-hours that are taken from rollups. The others are cut by `since`, `until` or minutes.
    fn whole_quarters(&self) -> Range<i64> {
        if self.query.is_by_minute {
            return 0..0;
        }
        let cuts = |bound: Option<WallTime>| {
            i64::from(bound.is_some_and(|at| at.0.rem_euclid(QUARTER_MS) != 0))
        };
        self.quarters.start + cuts(self.query.since)..self.quarters.end - cuts(self.query.until)
    }

    /// Adds the CDRs that follow `head` up to a number, from the files and then from the state, except those of the
    /// `skipped` quarter-hours. Also returns the number of CDRs that it found in the query's other quarter-hours.
    fn add_records(
        &mut self,
        mut head: Head,
        up_to: u64,
        skipped: &Range<i64>,
    ) -> Result<(Head, u64), UsageError> {
        if head.up_to >= up_to {
            return Ok((head, 0));
        }
        let mut found = 0;
        let UsageQuery {
            since,
            until,
            is_by_minute,
            ..
        } = self.query;
        let after = head.up_to;
        let mut builders = BTreeMap::<Option<i64>, Builder>::new();
        let mut take = |number: u64, ended_at: WallTime, record: &Record<'_>| {
            head.count(number, ended_at, self.skipped_seq);
            let quarter = quarter_of(ended_at);
            if skipped.contains(&quarter) || !self.quarters.contains(&quarter) {
                return;
            }
            found += 1;
            if since.is_none_or(|bound| ended_at >= bound)
                && until.is_none_or(|bound| ended_at < bound)
            {
                let minute = is_by_minute.then(|| ended_at.0 - ended_at.0.rem_euclid(60_000));
                builders.entry(minute).or_default().add(ended_at, record);
            }
        };
        let mut reached = self.rollups.scan(after, up_to, |number, line| {
            if let Some((ended_at, record)) = Record::read(line) {
                take(number, ended_at, &record);
            }
        })?;
        while reached < up_to {
            let batch = (self.waiting)(reached + 1);
            for (number, cdr) in batch.iter().filter(|(number, _)| *number <= up_to) {
                take(*number, cdr.ended_at, &Record::of(cdr));
            }
            reached = batch.last().map_or(up_to, |(number, _)| *number);
        }
        head.skip_to(up_to, self.skipped_seq);
        for (minute, builder) in builders {
            self.grouping.add(&builder.finish(), &self.quarters, minute);
        }
        Ok((head, found))
    }
}

/// The most CDRs that a query reads because no rollup has them yet.
const UNSUMMED_MAX: u64 = 300_000;
/// The most CDRs that a query by minute reads.
const BY_MINUTE_MAX: u64 = 50_000;
