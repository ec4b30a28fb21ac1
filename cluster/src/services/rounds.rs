//! The leader's replication rounds: batches that arrive while a round is in flight are sent together in the next.
//!
//! A round has a fixed cost (a write, a sync, and a request and a response per follower), and the nodes send their
//! batches independently. So rounds are a minimum interval apart. This adds no delay on an idle leader, and a slow disk
//! makes rounds larger. A batch that was sent at a batch interval waits briefly for the others of that interval.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use machine::Instant;
use smallvec::SmallVec;
use tokio::sync::Notify;

use crate::command::{Batch, Stamped};
use crate::raft::{Group, OnResult, Submitted};
use crate::seams::Seams;

/// The batches of one round: at most one of each node, unless it is resent.
type Batches = SmallVec<[Arc<Stamped>; 4]>;

/// The batches that wait for the next round. Cheap to clone; all clones share one.
#[derive(Clone)]
pub(crate) struct Rounds {
    shared: Arc<Shared>,
}

struct Shared {
    wake: Notify,
    queue: Mutex<Queue>,
    batches_expected: Box<dyn Fn(&Batch) -> usize + Send + Sync>,
}

#[derive(Default)]
struct Queue {
    waiting: Batches,
    round: u64,
    /// The number of batches of the current round that are neither applied nor refused.
    in_flight: usize,
    begun: Instant,
    /// The minimum number of batches that the next round expects, and the deadline for them.
    expected: usize,
    until: Option<Instant>,
}

impl Rounds {
    /// `batches_expected` returns the number of batches that are sent at the same time as a given one, including it.
    pub(crate) fn new(
        batches_expected: impl Fn(&Batch) -> usize + Send + Sync + 'static,
    ) -> Rounds {
        let batches_expected = Box::new(batches_expected);
        Rounds {
            shared: Arc::new(Shared {
                wake: Notify::new(),
                queue: Mutex::default(),
                batches_expected,
            }),
        }
    }

    /// Puts a batch into the next round.
    pub(crate) fn join(&self, stamped: Arc<Stamped>) {
        let batches_expected = (self.shared.batches_expected)(&stamped.batch);
        let mut queue = self.lock();
        queue.expected = if queue.waiting.is_empty() {
            batches_expected
        } else {
            queue.expected.min(batches_expected)
        };
        queue.waiting.push(stamped);
        drop(queue);
        self.shared.wake.notify_one();
    }

    /// Hands rounds to the log for as long as Raft runs. `refused` is called for each batch that does not reach it.
    pub(crate) async fn run(
        self,
        group: Group,
        seams: Seams,
        refused: impl Fn(Submitted) + Send + Sync + 'static,
    ) {
        let this = self.clone();
        let on_result: OnResult = Arc::new(move |batch, is_applied| {
            this.settled(batch.round);
            if !is_applied {
                refused(batch);
            }
        });
        let mut timer = seams.spawn.clone().timer();
        loop {
            match self.next(seams.clock.now()) {
                Next::Round(round, batches) => {
                    group.count_round();
                    for stamped in batches {
                        if group
                            .submit(stamped, round, on_result.clone())
                            .await
                            .is_err()
                        {
                            // Upkeep also detects that Raft has stopped, and reports the cause.
                            return;
                        }
                    }
                }
                Next::At(then) => {
                    tokio::select! {
                        biased;
                        () = self.shared.wake.notified() => {}
                        () = timer.sleep_until(then) => {}
                    }
                }
                Next::Woken => self.shared.wake.notified().await,
            }
        }
    }

    fn next(&self, now: Instant) -> Next {
        let mut queue = self.lock();
        if queue.waiting.is_empty() {
            return Next::Woken;
        }
        // A round without a majority delays the next ones only briefly: returning followers receive them all at once.
        let deadline = queue.begun + ROUND_TIMEOUT;
        if queue.in_flight > 0 && now < deadline {
            return Next::At(deadline);
        }
        if now < queue.begun + ROUND_INTERVAL && queue.round > 0 {
            return Next::At(queue.begun + ROUND_INTERVAL);
        }
        let until = *queue.until.get_or_insert(now + ROUND_INTERVAL);
        if queue.waiting.len() < queue.expected && now < until {
            return Next::At(until);
        }
        queue.round += 1;
        queue.in_flight = queue.waiting.len();
        queue.begun = now;
        queue.until = None;
        Next::Round(queue.round, std::mem::take(&mut queue.waiting))
    }

    /// Records that one batch of a round was applied or refused.
    fn settled(&self, round: u64) {
        let mut queue = self.lock();
        if queue.round == round {
            queue.in_flight -= 1;
            if queue.in_flight == 0 && !queue.waiting.is_empty() {
                self.shared.wake.notify_one();
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.shared
            .queue
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

/// The next action of `run`.
enum Next {
    /// Hands these to the log.
    Round(u64, Batches),
    /// Waits until this time, or until woken.
    At(Instant),
    /// Waits until woken.
    Woken,
}

/// The interval between rounds; negligible compared with call setup time.
const ROUND_INTERVAL: Duration = Duration::from_millis(3);
/// For how long a round may keep the next one waiting.
const ROUND_TIMEOUT: Duration = Duration::from_millis(10);

#[cfg(test)]
mod tests {
    use machine::ClusterTime;
    use record::{Incarnation, NodeId};

    use super::*;

    fn at(ms: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(ms)
    }

    fn join(rounds: &Rounds, seq: u64) {
        let batch = Batch {
            node: NodeId(1),
            incarnation: Incarnation(1),
            seq,
            shard: 0,
            encoding: crate::Encoding::Numbered,
            commands: Vec::new(),
        };
        rounds.join(Arc::new(Stamped {
            time: ClusterTime(0),
            batch,
        }));
    }

    /// The numbers of a round's batches, if there is one now.
    fn round(rounds: &Rounds, now: Instant) -> Option<(u64, Vec<u64>)> {
        match rounds.next(now) {
            Next::Round(round, batches) => Some((
                round,
                batches.iter().map(|stamped| stamped.batch.seq).collect(),
            )),
            Next::At(_) | Next::Woken => None,
        }
    }

    #[test]
    fn batches_that_arrive_during_a_round_share_the_next() {
        let rounds = Rounds::new(|_| 1);
        join(&rounds, 1);
        assert_eq!(round(&rounds, at(1)), Some((1, vec![1])));
        join(&rounds, 2);
        join(&rounds, 3);
        assert_eq!(round(&rounds, at(2)), None);
        rounds.settled(1);
        assert_eq!(round(&rounds, at(3)), None, "more may come");
        assert_eq!(round(&rounds, at(4)), Some((2, vec![2, 3])));
    }

    #[test]
    fn only_concurrent_batches_wait_for_each_other_and_three_milliseconds_at_most() {
        let rounds = Rounds::new(|batch| if batch.seq < 9 { 2 } else { 1 });
        join(&rounds, 1);
        assert_eq!(round(&rounds, at(20)), None);
        join(&rounds, 2);
        assert_eq!(round(&rounds, at(21)), Some((1, vec![1, 2])));
        join(&rounds, 3);
        assert_eq!(
            [40, 42, 43].map(|ms| round(&rounds, at(ms))),
            [None, None, Some((2, vec![3]))]
        );
        join(&rounds, 9);
        assert_eq!(round(&rounds, at(60)), Some((3, vec![9])));
    }

    #[test]
    fn a_round_ends_when_all_its_batches_are_settled() {
        let rounds = Rounds::new(|_| 1);
        join(&rounds, 1);
        join(&rounds, 2);
        assert_eq!(round(&rounds, at(1)), Some((1, vec![1, 2])));
        join(&rounds, 3);
        rounds.settled(1);
        assert_eq!(round(&rounds, at(2)), None);
        rounds.settled(1);
        assert_eq!(round(&rounds, at(4)), Some((2, vec![3])));
    }

    #[test]
    fn a_round_without_a_majority_delays_the_next_only_briefly() {
        let rounds = Rounds::new(|_| 1);
        join(&rounds, 1);
        assert_eq!(round(&rounds, at(1)), Some((1, vec![1])));
        join(&rounds, 2);
        assert_eq!(round(&rounds, at(10)), None);
        assert_eq!(round(&rounds, at(11)), Some((2, vec![2])));
        join(&rounds, 3);
        // The first round's late end is not the second's.
        rounds.settled(1);
        assert_eq!(round(&rounds, at(12)), None);
        rounds.settled(2);
        assert_eq!(round(&rounds, at(14)), Some((3, vec![3])));
    }
}
