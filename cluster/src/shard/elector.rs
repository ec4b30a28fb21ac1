//! Decides when a node stands for election in a shard. Shards have no heartbeats, so it stands when the main group
//! declares the leader dead, when there is no leader, or when its own batch waits too long.

use std::time::Duration;

use machine::Instant;

/// A node's view of a shard's leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LeaderView {
    /// This node leads, or there is no sign that the leader has failed.
    Healthy,
    /// The main group has evicted it.
    Dead,
    /// There is none.
    Missing,
    /// The age of the batch in flight, and the time since the leader's last frame.
    Awaited { waited: Duration, silent: Duration },
}

/// One node's election timer in a shard.
#[derive(Debug)]
pub(super) struct Elector {
    detect: Duration,
    /// This node's extra delay relative to the shard's first node, so that not all stand at once.
    delay: Duration,
    /// The last term seen.
    term: u64,
    /// When that term was first seen, or this node last stood.
    since: Instant,
    /// The number of times that it has stood since the leader was last healthy.
    tries: u32,
}

impl Elector {
    /// The timer of the node with this rank among the shard's replicas.
    pub(super) fn new(detect: Duration, rank: u32, now: Instant) -> Elector {
        Elector {
            detect,
            delay: detect / 20 * rank,
            term: 0,
            since: now,
            tries: 0,
        }
    }

    /// Whether it stands now.
    pub(super) fn stands(&mut self, now: Instant, term: u64, leader_view: LeaderView) -> bool {
        if term != self.term {
            self.term = term;
            self.since = now;
        }
        let timeout = self.detect / 4 + self.delay;
        let is_needed = match leader_view {
            LeaderView::Healthy => {
                self.tries = 0;
                false
            }
            LeaderView::Dead | LeaderView::Missing => true,
            LeaderView::Awaited { waited, silent } => {
                waited.min(silent) >= timeout || waited >= self.detect * 2
            }
        };
        // An election gets more time with each one that fails: links or disks may be slow.
        let stands =
            is_needed && now.since(self.since) >= timeout * (1 << self.tries.min(DOUBLINGS_MAX));
        if stands {
            self.since = now;
            self.tries = self.tries.saturating_add(1);
        }
        stands
    }

    /// Resets the backoff when a node of the shard is reachable again: earlier failed elections no longer matter.
    pub(super) fn reset_backoff(&mut self) {
        self.tries = 0;
    }
}

const DOUBLINGS_MAX: u32 = 4;

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    /// At which milliseconds of the tenth second the second node of a shard stands, if all was well before.
    fn stands(leader_view: impl Fn(Duration) -> LeaderView) -> Vec<u32> {
        let mut elector = Elector::new(MS * 500, 1, Instant::ZERO);
        (0..=1_000)
            .filter(|ms| {
                elector.stands(Instant::ZERO + MS * (9_000 + ms), 0, leader_view(MS * *ms))
            })
            .collect()
    }

    #[test]
    fn a_node_stands_for_election_only_when_needed_and_backs_off() {
        // A quarter of 500 ms, and a twentieth for its place: 150 ms, doubled with each try.
        assert_eq!(stands(|_| LeaderView::Healthy), [0; 0]);
        assert_eq!(stands(|_| LeaderView::Dead), [0, 300, 900]);
        assert_eq!(
            stands(|waited| LeaderView::Awaited {
                waited,
                silent: MS * 9_000
            }),
            [150, 450]
        );
        assert_eq!(
            stands(|waited| LeaderView::Awaited { waited, silent: MS }),
            [1_000]
        );
    }
}
