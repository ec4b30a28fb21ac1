//! The figures of queues by quarter of an hour. They are sums over the CDRs, and so are equal on every node.

use std::time::Duration;

use imbl::OrdMap;
use machine::{ClusterTime, WallTime};
use record::{Cdr, QueueId, QueueOutcome, QueueVisit, WAIT_BOUNDS_MS};
use serde::{Deserialize, Serialize};
use trunk::{Name, TenantId};

/// The figures of all queues in the last days. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct QueueHistory {
    rows: OrdMap<QueueInterval, Row>,
}

/// One queue in one quarter of an hour.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct QueueInterval {
    /// The start of the quarter in which its callers joined the queue.
    pub start: WallTime,
    /// The tenant that had the queue's trunk.
    pub tenant: Option<TenantId>,
    /// The queue.
    pub queue: QueueId,
    /// Its name. A snapshot has it beside the interval.
    #[serde(skip)]
    pub name: Option<Name>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Row {
    figures: QueueFigures,
    /// Rows expire by cluster time, so that a node with a wrong clock deletes none.
    updated: ClusterTime,
}

impl QueueHistory {
    /// The length of an interval.
    pub const INTERVAL_MS: i64 = 15 * 60 * 1_000;
    /// The time for which an interval is kept.
    pub const KEPT: Duration = Duration::from_secs(8 * 24 * 3_600);

    /// The start of the interval that a time is in.
    pub fn interval_of(at: WallTime) -> WallTime {
        WallTime(at.0.saturating_sub(at.0.rem_euclid(QueueHistory::INTERVAL_MS)))
    }

    /// The intervals that overlap a period and had callers, oldest first.
    pub fn between(
        &self,
        since: WallTime,
        until: WallTime,
    ) -> impl Iterator<Item = (&QueueInterval, &QueueFigures)> {
        let least = QueueId {
            trunk: Name::least(),
            flow: Name::least(),
            step: 0,
        };
        let first = QueueInterval {
            start: QueueHistory::interval_of(since),
            tenant: None,
            queue: least,
            name: None,
        };
        let rows = self
            .rows
            .range(first..)
            .take_while(move |(interval, _)| interval.start < until);
        rows.map(|(interval, row)| (interval, &row.figures))
    }

    /// Counts the visits of a call that has ended, and drops expired intervals.
    pub(super) fn count(&mut self, cdr: &Cdr, now: ClusterTime) {
        for visit in cdr.queues.iter() {
            let interval = QueueInterval {
                start: QueueHistory::interval_of(visit.joined_at),
                tenant: visit.tenant.clone(),
                queue: visit.queue.clone(),
                name: visit.name.clone(),
            };
            let row = self.rows.entry(interval).or_default();
            row.figures.count(visit);
            row.updated = now;
        }
        // Each CDR drops a few, so that none has much to do after a long pause.
        for _ in 0..=cdr.queues.iter().len() {
            let Some((oldest, row)) = self.rows.get_min() else {
                break;
            };
            if now.since(row.updated) <= QueueHistory::KEPT {
                break;
            }
            let oldest = oldest.clone();
            self.rows.remove(&oldest);
        }
    }

    pub(super) fn put(&mut self, interval: QueueInterval, name: Option<Name>, row: Row) {
        self.rows.insert(QueueInterval { name, ..interval }, row);
    }

    pub(super) fn into_rows(self) -> impl Iterator<Item = (QueueInterval, Row)> + Send {
        self.rows.into_iter()
    }
}

/// Sums over visits to a queue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueFigures {
    /// The number of visits, by outcome.
    visits: [u64; QueueOutcome::ALL.len()],
    /// The sum of their waits, by outcome.
    wait_ms: [u64; QueueOutcome::ALL.len()],
    longest_wait_ms: u64,
    /// The number of visits that were answered within each of [`WAIT_BOUNDS_MS`].
    answered_within: [u32; WAIT_BOUNDS_MS.len()],
}

impl QueueFigures {
    /// The number of all visits.
    pub fn offered(&self) -> u64 {
        self.visits.iter().sum()
    }

    /// The number of visits with an outcome.
    pub fn visits(&self, outcome: QueueOutcome) -> u64 {
        self.visits[outcome as usize]
    }

    /// The mean wait of the visits with an outcome, if there are any.
    pub fn mean_wait_ms(&self, outcome: QueueOutcome) -> Option<u64> {
        self.wait_ms[outcome as usize].checked_div(self.visits(outcome))
    }

    /// The longest wait of any visit.
    pub fn longest_wait_ms(&self) -> u64 {
        self.longest_wait_ms
    }

    /// The number of visits that were answered within a time; `None` unless that is one of [`WAIT_BOUNDS_MS`].
    pub fn answered_within(&self, bound_ms: u64) -> Option<u64> {
        let index = WAIT_BOUNDS_MS.iter().position(|bound| *bound == bound_ms)?;
        Some(u64::from(self.answered_within[index]))
    }

    /// Adds the figures of another interval or queue.
    pub fn add(&mut self, other: &QueueFigures) {
        for outcome in QueueOutcome::ALL {
            let index = outcome as usize;
            self.visits[index] += other.visits[index];
            self.wait_ms[index] = self.wait_ms[index].saturating_add(other.wait_ms[index]);
        }
        self.longest_wait_ms = self.longest_wait_ms.max(other.longest_wait_ms);
        for (sum, count) in self.answered_within.iter_mut().zip(other.answered_within) {
            *sum = sum.saturating_add(count);
        }
    }

    fn count(&mut self, visit: &QueueVisit) {
        let Some(outcome) = visit.outcome else { return };
        let mut single = QueueFigures {
            longest_wait_ms: visit.wait_ms,
            ..QueueFigures::default()
        };
        single.visits[outcome as usize] = 1;
        single.wait_ms[outcome as usize] = visit.wait_ms;
        if outcome == QueueOutcome::Answered {
            single.answered_within = WAIT_BOUNDS_MS.map(|bound| u32::from(visit.wait_ms <= bound));
        }
        self.add(&single);
    }
}
