//! Whether a cluster with shards is *busy*: it has so many calls that a round for each decision would cost more than one in
//! each batch interval.
//!
//! The measure is the calls and not the rounds, so that batching does not change it.

use std::time::Duration;

use machine::Instant;

use crate::state::State;

/// The rate at which the cluster's calls begin and end.
#[derive(Debug)]
pub(super) struct Activity {
    window_start: Instant,
    /// The count at the start of the window.
    before: u64,
    was_busy: bool,
}

impl Activity {
    /// The number of calls that have begun, plus the number that have ended.
    pub(super) fn count(state: &State) -> u64 {
        let live = state.call_counts().all() as u64;
        state.cdrs_made().saturating_mul(2).saturating_add(live)
    }

    pub(super) const fn new(now: Instant, count: u64) -> Activity {
        Activity {
            window_start: now,
            before: count,
            was_busy: false,
        }
    }

    /// Takes the present count. Returns whether this window or the last was busy.
    pub(super) fn update(&mut self, now: Instant, count: u64) -> bool {
        let is_busy = count.saturating_sub(self.before) > 2 * QUIET_CALLS_MAX;
        if now.since(self.window_start) >= WINDOW {
            self.window_start = now;
            self.before = count;
            self.was_busy = is_busy;
        }
        is_busy || self.was_busy
    }
}

const WINDOW: Duration = Duration::from_secs(1);
/// A queued call takes three rounds of the main group, and a busy cluster has 20 a second.
const QUIET_CALLS_MAX: u64 = 10;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_makes_the_cluster_busy_until_a_whole_second_is_quiet() {
        let mut activity = Activity::new(Instant::ZERO, 500);
        for (ms, count, is_busy) in [
            (1_000, 520, false),
            (1_200, 541, true),
            (2_000, 541, true),
            (2_800, 545, true),
            (3_000, 545, false),
        ] {
            let now = Instant::ZERO + Duration::from_millis(ms);
            assert_eq!(activity.update(now, count), is_busy, "at {ms} ms");
        }
    }
}
