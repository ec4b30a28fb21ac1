//! When a voter of the main group stands for election, and when it votes for another.
//!
//! openraft derives from one timeout how soon a leader is replaced, how long a vote may take, and how long a leader accepts
//! writes. The first has to be short and the others longer than any link or disk, so this timer stands in for openraft's.

use std::time::Duration;

use machine::Instant;
use machine::museum::planted;

/// The maximum number of times that the timeout doubles.
const DOUBLINGS_MAX: u32 = 4;

/// The election timer of one voter.
#[derive(Debug)]
pub(super) struct ElectionTimer {
    detect: Duration,
    /// When a leader's request last arrived, or a vote was cast.
    quiet_since: Instant,
    /// The number of votes cast since the last request from a leader. None elected one in time, so the timeouts double.
    votes: u32,
    /// Whether this node has seen any leader or candidate yet.
    is_started: bool,
}

impl ElectionTimer {
    pub(super) fn new(detect: Duration, now: Instant) -> ElectionTimer {
        ElectionTimer {
            detect,
            quiet_since: now,
            votes: 0,
            is_started: false,
        }
    }

    /// A request of the leader has arrived, or this node leads.
    pub(super) fn leader_seen(&mut self, now: Instant) {
        self.quiet_since = now.max(self.quiet_since);
        self.votes = 0;
        self.is_started = true;
    }

    /// This node has voted, for itself or another.
    pub(super) fn voted(&mut self, now: Instant) {
        self.quiet_since = now;
        self.votes = self.votes.saturating_add(1);
        self.is_started = true;
    }

    /// Whether this node still rejects other candidates, because there is a leader or one may be about to be elected.
    pub(super) fn has_live_leader(&self, now: Instant) -> bool {
        now < self.leader_timeout()
    }

    /// When this node stands; `jitter` spreads the voters. With the default `detect` that is after 130 to 160 ms of silence,
    /// before the leases that it was granted have run out.
    pub(super) fn due(&self, jitter: u64) -> Instant {
        self.leader_timeout() + self.round(jitter)
    }

    /// The time between two rounds of asking the others whether they would vote.
    pub(super) fn round(&self, jitter: u64) -> Duration {
        self.permille_of_detect(100 + u32::try_from(jitter % 60).unwrap_or(0))
    }

    /// The time of the last contact with a leader or candidate.
    pub(super) fn quiet_since(&self) -> Instant {
        self.quiet_since
    }

    fn leader_timeout(&self) -> Instant {
        let mut doublings = self.votes.min(DOUBLINGS_MAX);
        if planted("election-timer-fixed") {
            doublings = 0;
        }
        self.quiet_since + self.permille_of_detect(160) * (u32::from(self.is_started) << doublings)
    }

    fn permille_of_detect(&self, permille: u32) -> Duration {
        (self.detect * permille / 1000).max(Duration::from_micros(u64::from(permille) * 25))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Instant {
        Instant::from_nanos(ms * 1_000_000)
    }

    #[test]
    fn the_wait_doubles_with_each_vote_until_a_leader_sends() {
        let mut timer = ElectionTimer::new(Duration::from_millis(500), at(0));
        assert!(!timer.has_live_leader(at(0)));
        timer.leader_seen(at(1_000));
        assert_eq!(
            (
                timer.due(0),
                timer.has_live_leader(at(1_079)),
                timer.has_live_leader(at(1_080))
            ),
            (at(1_130), true, false)
        );
        let waits = [160, 320, 640, 1_280, 1_280].map(|ms| at(2_050 + ms));
        for due in waits {
            timer.voted(at(2_000));
            assert_eq!(timer.due(0), due);
        }
        timer.leader_seen(at(3_000));
        assert_eq!(timer.due(0), at(3_130));
    }
}
