//! The rate limit on TLS handshakes: each costs a signature, and any client can start one.

use std::time::Duration;

use machine::Instant;

use crate::SourceStatus;

/// A rate limit with a burst of one second's worth; unknown sources get half of it.
#[derive(Debug, Default)]
pub(crate) struct Budget {
    /// The time at which the granted handshakes would have ended at the steady rate (GCRA).
    busy_until: Instant,
}

impl Budget {
    /// Whether one more handshake is allowed now, at a rate of `per_second`.
    pub(crate) fn take(&mut self, now: Instant, per_second: u32, status: SourceStatus) -> bool {
        let burst = match status {
            SourceStatus::Known => SECOND,
            SourceStatus::Unknown => SECOND / 2,
        };
        let busy_until = self.busy_until.max(now);
        let granted = busy_until.since(now) < burst;
        if granted {
            self.busy_until = busy_until + SECOND / per_second.max(1);
        }
        granted
    }
}

const SECOND: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;

    fn granted(budget: &mut Budget, now: Instant, status: SourceStatus) -> usize {
        (0..1_000).filter(|_| budget.take(now, 10, status)).count()
    }

    #[test]
    fn the_budget_allows_a_burst_of_one_second_and_then_refills() {
        let mut budget = Budget::default();
        let start = Instant::ZERO;
        assert_eq!(granted(&mut budget, start, SourceStatus::Known), 10);
        assert_eq!(
            granted(&mut budget, start + SECOND / 2, SourceStatus::Known),
            5
        );
        assert_eq!(
            granted(&mut budget, start + SECOND * 100, SourceStatus::Known),
            10,
            "no more is saved up"
        );
    }

    #[test]
    fn unknown_sources_get_half_of_the_budget() {
        let mut budget = Budget::default();
        let start = Instant::ZERO;
        assert_eq!(granted(&mut budget, start, SourceStatus::Unknown), 5);
        assert_eq!(granted(&mut budget, start, SourceStatus::Known), 5);
    }
}
