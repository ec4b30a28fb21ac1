//! A leader's view of its followers, and the choice of those that it replicates to at once.
//!
//! A commit needs a majority. So as many followers as that takes, at least two in the main group, are *close*: they
//! receive each entry at once. The others still vote or learn, but receive entries in batches ([`BATCH_DELAY`]), since a
//! request has a fixed cost and nine nodes mean eight followers. A follower also receives its entries at once when its
//! own commands were applied, or commands that its calls wait for or that concern every node.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Context;
use std::time::Duration;

use futures::task::AtomicWaker;
use machine::Instant;
use machine::museum::planted;
use record::NodeId;

use super::frame::Ticket;

/// All followers.
#[derive(Default)]
pub(super) struct Followers {
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    followers: BTreeMap<u64, Follower>,
    /// The voters besides this node.
    voters: BTreeSet<u64>,
    close: BTreeSet<u64>,
    chosen_at: Option<Instant>,
    is_minimal: bool,
}

/// One follower. It records every response: openraft waits for a heartbeat's response only until the next heartbeat, so
/// it would see none on a link slower than that.
#[derive(Default)]
struct Follower {
    /// Entries and heartbeats that may still be answered, oldest first.
    sent: VecDeque<Sent>,
    /// The newest of them that was acknowledged: in which term, and when it was sent.
    acknowledged: Option<(u64, Instant)>,
    /// The smoothed response time for entries.
    delay: Duration,
    /// The number of heartbeats skipped since the last one was sent.
    skipped: u32,
    signal: Arc<Signal>,
}

#[derive(Clone, Copy)]
struct Sent {
    ticket: Ticket,
    term: u64,
    at: Instant,
    /// Whether it has entries that are not committed yet. The follower may defer writing others.
    has_uncommitted: bool,
}

/// Wakes the task that replicates entries to a follower.
#[derive(Default)]
pub(super) struct Signal {
    is_raised: AtomicBool,
    waker: AtomicWaker,
}

impl Signal {
    fn raise(&self) {
        self.is_raised.store(true, Ordering::Release);
        self.waker.wake();
    }

    /// Returns whether the signal was raised since the last call, and registers the task for the next time.
    pub(super) fn take_raised(&self, cx: &Context<'_>) -> bool {
        self.waker.register(cx.waker());
        self.is_raised.swap(false, Ordering::AcqRel)
    }
}

impl Followers {
    /// Keeps only as many followers close as a majority needs, even one. If that one dies, a commit waits for [`BATCH_DELAY`].
    pub(super) fn use_minimal_quorum(&self) {
        self.lock().is_minimal = true;
    }

    /// Sets the voters other than this node.
    pub(super) fn set_voters(&self, voters: BTreeSet<u64>) {
        let mut inner = self.lock();
        if inner.voters != voters {
            inner.voters = voters;
            inner.chosen_at = None;
        }
    }

    /// Records that a request of this term was sent to a follower.
    pub(super) fn sent(
        &self,
        to: u64,
        ticket: Ticket,
        term: u64,
        at: Instant,
        has_uncommitted: bool,
    ) {
        let mut inner = self.lock();
        inner.followers.entry(to).or_default().sent(Sent {
            ticket,
            term,
            at,
            has_uncommitted,
        });
    }

    /// A follower has answered.
    pub(super) fn answered(&self, by: u64, ticket: Ticket, is_success: bool, now: Instant) {
        self.lock()
            .followers
            .entry(by)
            .or_default()
            .answered(ticket, is_success, now);
    }

    /// When the newest entries or heartbeat of a term were sent that a follower has acknowledged.
    pub(super) fn acknowledged(&self, by: NodeId, term: u64) -> Option<Instant> {
        let (acknowledged_term, at) = self.lock().followers.get(&by.0)?.acknowledged?;
        (acknowledged_term == term).then_some(at)
    }

    /// Whether a follower receives each entry at once.
    pub(super) fn is_close(&self, node: u64, now: Instant) -> bool {
        let mut inner = self.lock();
        if inner
            .chosen_at
            .is_none_or(|at| now.since(at) >= RECHOOSE_EVERY)
        {
            inner.choose(now);
        }
        inner.close.contains(&node)
    }

    /// Whether a follower gets the heartbeat that is due. A learner never stands for election and no lease depends on
    /// its response, so it gets only as many as it needs to flush its log.
    pub(super) fn takes_heartbeat(&self, node: u64) -> bool {
        let mut inner = self.lock();
        let votes = inner.voters.contains(&node);
        let skipped = &mut inner.followers.entry(node).or_default().skipped;
        *skipped = if votes || *skipped >= SKIPPED_MAX {
            0
        } else {
            *skipped + 1
        };
        *skipped == 0
    }

    /// The wake-up signal of a follower's replication task.
    pub(super) fn signal(&self, of: u64) -> Arc<Signal> {
        self.lock().followers.entry(of).or_default().signal.clone()
    }

    /// Replicates to `node` at once, because this node has applied something that it waits for.
    pub(super) fn wake_follower(&self, node: NodeId) {
        if let Some(follower) = self.lock().followers.get(&node.0) {
            follower.signal.raise();
        }
    }

    /// This node has applied something that concerns every node.
    pub(super) fn wake_all(&self) {
        for follower in self.lock().followers.values() {
            follower.signal.raise();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Inner {
    /// Keeps the quickest voters close.
    fn choose(&mut self, now: Instant) {
        let needed = self
            .voters
            .len()
            .div_ceil(2)
            .max(if self.is_minimal { 1 } else { CLOSE_MIN });
        let delay = |node: &u64| {
            self.followers
                .get(node)
                .map_or(Duration::ZERO, |follower| follower.delay(now))
        };
        // A close follower has more work, so another replaces it only if that is twice as fast.
        let rank = |node: &u64| delay(node) / if self.close.contains(node) { 2 } else { 1 };
        let mut voters: Vec<_> = self.voters.iter().map(|node| (rank(node), *node)).collect();
        voters.sort_unstable();
        self.close = voters
            .into_iter()
            .take(needed)
            .map(|(_, node)| node)
            .collect();
        self.chosen_at = Some(now);
    }
}

impl Follower {
    fn sent(&mut self, sent: Sent) {
        if self.sent.len() >= SENT_MAX {
            self.sent.pop_front();
        }
        self.sent.push_back(sent);
    }

    /// Handles a response. A success proves that the follower accepted this term's leader after the request was sent.
    fn answered(&mut self, ticket: Ticket, is_success: bool, now: Instant) {
        let Some(found) = self.sent.iter().position(|sent| sent.ticket == ticket) else {
            return;
        };
        let Some(newest) = self.sent.drain(..=found).next_back() else {
            return;
        };
        if !is_success {
            return;
        }
        if planted("late-heartbeat-answer-ignored") && !self.sent.is_empty() {
            return;
        }
        self.acknowledged = self.acknowledged.max(Some((newest.term, newest.at)));
        if newest.has_uncommitted {
            self.delay = (self.delay * 7 + now.since(newest.at)) / 8;
        }
    }

    /// The follower's response time, including the age of outstanding requests.
    fn delay(&self, now: Instant) -> Duration {
        let late = |sent: &Sent| {
            now.since(if sent.has_uncommitted {
                sent.at
            } else {
                sent.at + BATCH_DELAY * 2
            })
        };
        self.sent.iter().map(late).fold(self.delay, Duration::max)
    }
}

/// The batching delay for followers that are not close.
pub(super) const BATCH_DELAY: Duration = Duration::from_millis(100);
/// The interval at which the close followers are chosen again.
const RECHOOSE_EVERY: Duration = Duration::from_millis(200);
/// In a cluster of three both followers are close: the quicker one decides how long a commit takes.
const CLOSE_MIN: usize = 2;
/// A node without a vote gets one heartbeat in four: well within the time that an answer to entries may take.
const SKIPPED_MAX: u32 = 3;
/// The maximum number of requests in flight to a follower: a window of entries, and as many heartbeats.
const SENT_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;

    fn at(ms: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(ms)
    }

    fn ticket(channel: u64) -> Ticket {
        Ticket { channel, number: 0 }
    }

    fn sent(ticket: Ticket, term: u64, at: Instant) -> Sent {
        Sent {
            ticket,
            term,
            at,
            has_uncommitted: true,
        }
    }

    #[test]
    fn an_acknowledgement_counts_from_when_its_request_was_sent() {
        let mut follower = Follower::default();
        for n in 1..=4 {
            follower.sent(sent(ticket(n), 7, at(n * 40)));
        }
        follower.answered(ticket(3), true, at(500));
        assert_eq!(follower.acknowledged, Some((7, at(120))));
        follower.answered(ticket(2), true, at(500));
        assert_eq!(
            follower.acknowledged,
            Some((7, at(120))),
            "an older acknowledgement changes nothing"
        );
        follower.answered(ticket(4), false, at(500));
        assert_eq!(
            follower.acknowledged,
            Some((7, at(120))),
            "a refusal is no acknowledgement"
        );
        follower.answered(ticket(9), true, at(500));
        assert_eq!(follower.acknowledged, Some((7, at(120))), "never asked");
    }

    #[test]
    fn only_the_latest_term_counts_and_requests_in_flight_are_bounded() {
        let mut follower = Follower::default();
        follower.sent(sent(ticket(1), 7, at(40)));
        follower.sent(sent(ticket(2), 8, at(30)));
        follower.answered(ticket(1), true, at(50));
        follower.answered(ticket(2), true, at(50));
        assert_eq!(follower.acknowledged, Some((8, at(30))));
        for n in 10..110 {
            follower.sent(sent(ticket(n), 8, at(n)));
        }
        assert_eq!(follower.sent.len(), 64);
        follower.answered(ticket(45), true, at(200));
        assert_eq!(follower.acknowledged, Some((8, at(30))), "forgotten");
    }

    /// Simulates enough responses with a delay of `ms` to establish the follower's response time.
    fn answers_after(followers: &Followers, node: u64, ms: u64) {
        for n in 0..40 {
            followers.sent(node, ticket(n), 1, at(1000), true);
            followers.answered(node, ticket(n), true, at(1000 + ms));
        }
    }

    fn close(followers: &Followers, ms: u64) -> Vec<u64> {
        (1..=9)
            .filter(|node| followers.is_close(*node, at(ms)))
            .collect()
    }

    #[test]
    fn as_many_are_close_as_a_majority_needs_and_never_one_alone() {
        // The voters besides the leader, and how many of them make a majority with it: of 2, 3, 4, 5, 6, 7 and 9 voters.
        for (others, needed) in [(1, 1), (2, 2), (3, 2), (4, 2), (5, 3), (6, 3), (8, 4)] {
            let followers = Followers::default();
            followers.set_voters((1..=others).collect());
            assert_eq!(
                close(&followers, 0),
                (1..=needed).collect::<Vec<_>>(),
                "of {others}"
            );
        }
    }

    #[test]
    fn the_quickest_are_close_and_one_that_falls_silent_is_not_for_long() {
        let followers = Followers::default();
        followers.set_voters((1..=4).collect());
        for (node, ms) in [(1, 9), (2, 2), (3, 8), (4, 3)] {
            answers_after(&followers, node, ms);
        }
        assert_eq!(close(&followers, 2000), [2, 4]);
        // The second answers no more: a choice stands for a fifth of a second.
        followers.sent(2, ticket(99), 1, at(2000), true);
        assert_eq!(close(&followers, 2199), [2, 4]);
        assert_eq!(close(&followers, 2200), [3, 4]);
    }

    #[test]
    fn a_slightly_faster_follower_does_not_replace_a_close_one() {
        let followers = Followers::default();
        followers.set_voters((1..=4).collect());
        for node in 1..=4 {
            answers_after(&followers, node, 4);
        }
        assert_eq!(close(&followers, 2000), [1, 2]);
        answers_after(&followers, 4, 3);
        assert_eq!(close(&followers, 2200), [1, 2]);
        answers_after(&followers, 4, 1);
        assert_eq!(close(&followers, 2400), [1, 4]);
    }

    #[test]
    fn deferred_writes_of_committed_entries_do_not_count_as_delay() {
        let mut follower = Follower::default();
        follower.sent(Sent {
            has_uncommitted: false,
            ..sent(ticket(1), 1, at(0))
        });
        assert_eq!(
            [at(200), at(250)].map(|now| follower.delay(now).as_millis()),
            [0, 50]
        );
        follower.answered(ticket(1), true, at(250));
        assert_eq!(follower.delay(at(250)), Duration::ZERO);
    }

    #[test]
    fn a_voter_gets_every_heartbeat_and_another_node_every_fourth() {
        let followers = Followers::default();
        followers.set_voters([1].into());
        let beats = |node| {
            let mut taken = Vec::new();
            for beat in 1..=8 {
                if followers.takes_heartbeat(node) {
                    taken.push(beat);
                }
            }
            taken
        };
        assert_eq!((beats(1), beats(2)), ((1..=8).collect(), vec![4, 8]));
    }

    fn rung(followers: &Followers) -> Vec<u64> {
        let cx = Context::from_waker(Waker::noop());
        (1..=3)
            .filter(|node| followers.signal(*node).take_raised(&cx))
            .collect()
    }

    #[test]
    fn a_batch_wakes_its_proposer_or_all_followers_if_it_concerns_them() {
        let followers = Followers::default();
        assert_eq!(rung(&followers), [0; 0]);
        followers.wake_follower(NodeId(2));
        assert_eq!(rung(&followers), [2]);
        assert_eq!(rung(&followers), [0; 0], "once");
        followers.wake_all();
        assert_eq!(rung(&followers), [1, 2, 3]);
    }
}
