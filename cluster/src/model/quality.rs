//! The attempts at one gateway over the whole cluster: their sums for the last hour, and the gateway's demotion.

use std::collections::VecDeque;
use std::time::Duration;

use machine::ClusterTime;
use serde::{Deserialize, Serialize};
use trunk::{Demotion, Evidence, Name, Quality, Samples, Shortfall};

/// Sums over attempts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttemptSums {
    /// All attempts.
    pub attempts: u64,
    /// Those that were answered.
    pub answered: u64,
    /// Those that the carrier failed.
    pub failed: u64,
    /// Those that have a PDD.
    pub delays: u64,
    /// The sum of their PDDs.
    pub delay_ms: u64,
    /// Answered calls that have ended.
    pub durations: u64,
    /// The sum of their durations.
    pub duration_ms: u64,
}

impl AttemptSums {
    fn add(&mut self, other: &AttemptSums) {
        self.attempts += other.attempts;
        self.answered += other.answered;
        self.failed += other.failed;
        self.delays += other.delays;
        self.delay_ms = self.delay_ms.saturating_add(other.delay_ms);
        self.durations += other.durations;
        self.duration_ms = self.duration_ms.saturating_add(other.duration_ms);
    }
}

/// The recent quality of one gateway. Its size is bounded, however many calls there are.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GatewayQuality {
    /// Sums by the number of their five minutes, oldest first.
    periods: VecDeque<(u64, AttemptSums)>,
    samples: Samples,
    /// The last demotion and its end. Attempts that began before that end are not judged.
    demoted: Option<(Shortfall, ClusterTime)>,
}

impl GatewayQuality {
    pub(crate) fn count(&mut self, now: ClusterTime, sums: &AttemptSums) {
        let period = now.0 / PERIOD_MS;
        if self.periods.back().is_none_or(|(last, _)| *last != period) {
            self.periods.retain(|(number, _)| number + PERIODS > period);
            self.periods.push_back((period, AttemptSums::default()));
        }
        if let Some((_, last)) = self.periods.back_mut() {
            last.add(sums);
        }
    }

    /// Records the evidence of an attempt that began at `began`, and demotes the gateway if it misses its limits.
    pub(crate) fn judge(
        &mut self,
        limits: &Quality,
        customer: &Name,
        evidence: Evidence,
        (began, now): (ClusterTime, ClusterTime),
    ) {
        if self.demoted.is_some_and(|(_, until)| began < until) {
            return;
        }
        if let Some(shortfall) = self.samples.add(limits, customer, evidence) {
            self.samples = Samples::default();
            self.demoted = Some((shortfall, now + limits.retry_after));
        }
    }

    /// Ends a demotion, and discards the samples.
    pub(crate) fn reset(&mut self) {
        self.samples = Samples::default();
        self.demoted = None;
    }

    pub(crate) fn demotion(&self, now: ClusterTime) -> Option<Demotion> {
        let (shortfall, until) = self.demoted.filter(|(_, until)| now < *until)?;
        Some(Demotion {
            shortfall,
            left: until.since(now),
        })
    }

    /// The sums over a span of at most an hour. It consists of whole periods, the current one included.
    pub(crate) fn sums(&self, now: ClusterTime, span: Duration) -> AttemptSums {
        let current = now.0 / PERIOD_MS;
        let periods = span.as_secs() * 1_000 / PERIOD_MS;
        let mut all = AttemptSums::default();
        for (_, sums) in self
            .periods
            .iter()
            .filter(|(number, _)| number + periods > current)
        {
            all.add(sums);
        }
        all
    }

    /// Numbers that differ soon after two replicas have counted differently.
    pub(crate) fn fingerprint(&self) -> [u64; 7] {
        let (period, last) = self.periods.back().copied().unwrap_or_default();
        let until = self.demoted.map_or(0, |(_, until)| until.0);
        [
            period,
            last.attempts,
            last.answered,
            last.failed,
            last.delay_ms,
            last.duration_ms,
            until,
        ]
    }
}

const PERIOD_MS: u64 = 300_000;
const PERIODS: u64 = 12;
