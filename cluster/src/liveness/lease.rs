//! Leases: a node sends for its homes only while it is certain that no other node does.
//!
//! The holder requests a lease and the leader grants it. Both are pure state machines; each uses its own monotonic
//! clock, which keeps running while the host is suspended. `docs/internals/leases.md` proves mutual exclusion; its
//! assumptions are noted beside the code.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use machine::Instant;
use machine::museum::planted;
use record::{Incarnation, NodeId};
use serde::{Deserialize, Serialize};

use crate::command::Command;

/// Lease timing, all derived from `cluster.detect`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Times {
    /// The lease, L.
    pub lease: Duration,
    /// The time that a leader waits after its last grant, or its election, before it evicts.
    pub wait: Duration,
    /// The interval between a holder's requests.
    pub ask: Duration,
    /// The interval between a node's ticks.
    pub tick: Duration,
    /// The maximum delay of a tick.
    pub late: Duration,
    /// The stagger between nodes that stand for election after the leader has died.
    pub succeed: Duration,
}

impl Times {
    /// The times for a silence after which a node is considered dead.
    pub fn from_detect(detect: Duration) -> Times {
        let lease = (detect / 2).min(LEASE_MAX);
        Times {
            lease,
            // Clocks drift by at most 1 % each: L/0.99 on the holder's is L·1.0202 on the leader's. For
            // leases of up to LEASE_MAX the ten milliseconds are more than what 1.02 falls short of that.
            wait: lease + lease / 50 + Duration::from_millis(10),
            ask: detect * 2 / 25,
            tick: lease * 2 / 25,
            late: lease / 2,
            succeed: detect / 12,
        }
    }
}

/// A holder's lease request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ask {
    /// The holder's incarnation.
    pub incarnation: Incarnation,
    /// The request's sequence number within that incarnation.
    pub number: u64,
}

/// The leader's response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// The holder may send for this duration, counted from the time at which it sent the request.
    Granted {
        /// The request.
        ask: Ask,
        /// The duration, in microseconds.
        for_us: u64,
    },
    /// The responding node is not an established leader.
    Unable {
        /// The request.
        ask: Ask,
    },
    /// The holder is evicted or about to be, and must propose `Command::Return`.
    Evicted {
        /// The request.
        ask: Ask,
    },
}

/// The result of a tick.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TickResult {
    /// The tick was on time.
    OnTime,
    /// The node stalled for this long, and may not send until it is granted a fresh lease.
    Stalled(Duration),
}

/// The holder's side of a lease.
#[derive(Debug)]
pub struct Holder {
    times: Times,
    incarnation: Incarnation,
    asked: u64,
    /// The send times of outstanding requests, oldest first.
    waiting: VecDeque<(u64, Instant)>,
    until: Option<Instant>,
    ticked_at: Instant,
}

impl Holder {
    /// A holder without a lease.
    pub fn new(times: Times, incarnation: Incarnation, now: Instant) -> Holder {
        Holder {
            times,
            incarnation,
            asked: 0,
            waiting: VecDeque::new(),
            until: None,
            ticked_at: now,
        }
    }

    /// Creates a request to the leader. Send it at once: the lease counts from `now`.
    pub fn ask(&mut self, now: Instant) -> Ask {
        self.asked += 1;
        // A grant for these requests would have ended already.
        while self
            .waiting
            .front()
            .is_some_and(|(_, sent)| *sent + self.times.lease <= now)
        {
            self.waiting.pop_front();
        }
        self.waiting.push_back((self.asked, now));
        Ask {
            incarnation: self.incarnation,
            number: self.asked,
        }
    }

    /// Handles a response. `true` if it extends the lease.
    pub fn answered(&mut self, answer: Answer) -> bool {
        let Answer::Granted { ask, for_us } = answer else {
            return false;
        };
        // Ignore responses to an earlier incarnation.
        if ask.incarnation != self.incarnation {
            return false;
        }
        let Some((_, sent)) = self.waiting.iter().find(|(asked, _)| *asked == ask.number) else {
            return false;
        };
        let mut from = *sent;
        if planted("lease-counts-from-the-answer") {
            from = self.ticked_at;
        }
        // Cap the lease at L, even if a faulty leader grants more.
        let until = from + Duration::from_micros(for_us).min(self.times.lease);
        let longer = self.until.is_none_or(|before| before < until);
        if longer {
            self.until = Some(until);
        }
        longer
    }

    /// Whether anything may be sent now. Asked before each batch of sends.
    pub fn may_send(&self, now: Instant) -> bool {
        if planted("lease-ignored") {
            return true;
        }
        // After a stall this may be asked before the tick that voids the lease.
        self.until.is_some_and(|until| now < until) && self.lateness(now) <= self.times.late
    }

    /// When the lease ends, if there is one.
    pub fn until(&self) -> Option<Instant> {
        self.until
    }

    /// The node's own tick. A late tick means that the node stalled, and voids its lease and earlier requests.
    pub fn tick(&mut self, now: Instant) -> TickResult {
        let late = self.lateness(now);
        self.ticked_at = now;
        if late <= self.times.late {
            return TickResult::OnTime;
        }
        if planted("pause-unnoticed") {
            self.until = self.until.map(|until| until + late);
            return TickResult::OnTime;
        }
        self.until = None;
        self.waiting.clear();
        TickResult::Stalled(late)
    }

    fn lateness(&self, now: Instant) -> Duration {
        now.since(self.ticked_at + self.times.tick)
    }
}

/// The granting side. Every node has one, but only the leader's grants leases.
#[derive(Debug)]
pub struct Grantor {
    times: Times,
    leadership: Option<Leadership>,
    /// The last incarnation of each node that is known to have ended. A follower needs it once it is elected.
    dead: BTreeMap<NodeId, Incarnation>,
}

#[derive(Debug)]
struct Leadership {
    term: u64,
    since: Instant,
    /// Whether every entry of earlier terms is applied: an eviction may be among them.
    caught_up: bool,
    /// When the last append was sent that a quorum acknowledged in this term.
    quorum_at: Option<Instant>,
    granted_at: BTreeMap<NodeId, Instant>,
    /// Nodes whose eviction is proposed. They get no lease until it is decided.
    evicting: BTreeMap<NodeId, Incarnation>,
}

impl Grantor {
    /// The grantor of a node that does not lead.
    pub fn new(times: Times) -> Grantor {
        Grantor {
            times,
            leadership: None,
            dead: BTreeMap::new(),
        }
    }

    /// This node leads from now on, in this term. It must know nothing of acknowledgements of other terms.
    pub fn elected(&mut self, term: u64, now: Instant) {
        self.leadership = Some(Leadership {
            term,
            since: now,
            caught_up: false,
            quorum_at: None,
            granted_at: BTreeMap::new(),
            evicting: BTreeMap::new(),
        });
    }

    /// This node no longer leads.
    pub fn deposed(&mut self) {
        self.leadership = None;
    }

    /// The first entry of the present term is applied.
    pub fn caught_up(&mut self) {
        if let Some(leadership) = &mut self.leadership {
            leadership.caught_up = true;
        }
    }

    /// A quorum, this node included, acknowledged an append of the present term that was sent at `sent_at`.
    pub fn acknowledged(&mut self, sent_at: Instant) {
        if let Some(leadership) = &mut self.leadership {
            leadership.quorum_at = leadership.quorum_at.max(Some(sent_at));
        }
    }

    /// Responds to a lease request. `alive` is `State::is_alive` for that incarnation of the node.
    pub fn answer(&mut self, node: NodeId, ask: Ask, alive: bool, now: Instant) -> Answer {
        let dead = self.has_ended(node, ask.incarnation);
        let Some(leadership) = self
            .leadership
            .as_mut()
            .filter(|leadership| leadership.caught_up)
        else {
            return Answer::Unable { ask };
        };
        let evicting = leadership
            .evicting
            .get(&node)
            .is_some_and(|ended| *ended >= ask.incarnation);
        let mut is_evicted = !alive || evicting || dead;
        if planted("lease-for-the-evicted") {
            is_evicted = evicting || dead;
        }
        if is_evicted {
            return Answer::Evicted { ask };
        }
        // Another leader can only have been elected by a voter that acknowledged before it voted, so none acts
        // before this has run out.
        let mut left = leadership.quorum_at.map_or(Duration::ZERO, |at| {
            self.times.lease.saturating_sub(now.since(at))
        });
        if planted("lease-without-quorum") {
            left = self.times.lease;
        }
        if left.is_zero() {
            return Answer::Unable { ask };
        }
        leadership.granted_at.insert(node, now);
        Answer::Granted {
            ask,
            for_us: left.as_micros() as u64,
        }
    }

    /// Voids the lease of an incarnation that has ended, as reported by its guard, which outlives it.
    pub fn died(&mut self, node: NodeId, incarnation: Incarnation) {
        let known = self.dead.entry(node).or_insert(incarnation);
        *known = (*known).max(incarnation);
    }

    /// Whether a guard has reported the end of this incarnation, or of a later one.
    pub(crate) fn has_ended(&self, node: NodeId, incarnation: Incarnation) -> bool {
        self.dead.get(&node) >= Some(&incarnation)
    }

    /// Whether every lease of this incarnation has ended, including those of earlier leaders.
    pub fn may_evict(&self, node: NodeId, incarnation: Incarnation, now: Instant) -> bool {
        let Some(left) = self.lease_runs(node, now) else {
            return false;
        };
        if planted("eviction-without-waiting") {
            return true;
        }
        left.is_zero() || self.has_ended(node, incarnation)
    }

    /// The time for which a lease of `node`, from any leader, may still run; the node is not evicted before then.
    /// `None` unless this node is a caught-up leader.
    pub fn lease_runs(&self, node: NodeId, now: Instant) -> Option<Duration> {
        let leadership = self
            .leadership
            .as_ref()
            .filter(|leadership| leadership.caught_up)?;
        // What earlier leaders granted is unknown, but it counts from before this one's election.
        let granted_at = leadership.granted_at.get(&node).copied();
        Some((granted_at.unwrap_or(leadership.since) + self.times.wait).since(now))
    }

    /// Decides to evict a node: returns the command to propose, once, if its leases have ended. The node is granted nothing
    /// until [`Grantor::decided`].
    pub fn evict(
        &mut self,
        node: NodeId,
        incarnation: Incarnation,
        now: Instant,
    ) -> Option<Command> {
        if !self.may_evict(node, incarnation, now) {
            return None;
        }
        let leadership = self.leadership.as_mut()?;
        if leadership.evicting.get(&node) == Some(&incarnation) {
            return None;
        }
        leadership.evicting.insert(node, incarnation);
        Some(Command::Evict {
            node,
            incarnation,
            term: leadership.term,
        })
    }

    /// Records that an eviction proposed in this term was applied, whatever its outcome. The state decides again.
    pub fn decided(&mut self, node: NodeId, incarnation: Incarnation, term: u64) {
        if let Some(leadership) = self
            .leadership
            .as_mut()
            .filter(|leadership| leadership.term == term)
            && leadership.evicting.get(&node) == Some(&incarnation)
        {
            leadership.evicting.remove(&node);
        }
    }
}

/// No lease is longer: see [`Times::from_detect`].
const LEASE_MAX: Duration = Duration::from_secs(40);

#[cfg(test)]
mod tests {
    use super::*;

    const INCARNATION: Incarnation = Incarnation(1);
    const OTHER: NodeId = NodeId(2);

    fn at(ms: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(ms)
    }

    fn times() -> Times {
        Times::from_detect(Duration::from_millis(500))
    }

    fn granted(number: u64, ms: u64) -> Answer {
        Answer::Granted {
            ask: Ask {
                incarnation: INCARNATION,
                number,
            },
            for_us: ms * 1000,
        }
    }

    /// A leader since 1,000 ms that has applied what was before it.
    fn leader() -> Grantor {
        let mut grantor = Grantor::new(times());
        grantor.elected(3, at(1000));
        grantor.caught_up();
        grantor
    }

    fn ticking(holder: &mut Holder, from: u64, to: u64) {
        for ms in (from..=to).step_by(10) {
            assert_eq!(holder.tick(at(ms)), TickResult::OnTime);
        }
    }

    #[test]
    fn the_default_times_are_the_documented_ones() {
        // detect = 500 ms: L = 250 ms, asked for with each heartbeat (40 ms), waited for 265 ms.
        let ms = Duration::from_millis;
        let lease = ms(250);
        let wait = ms(265);
        let ask = ms(40);
        let tick = ms(20);
        let late = ms(125);
        let succeed = Duration::from_millis(500) / 12;
        assert_eq!(
            times(),
            Times {
                lease,
                wait,
                ask,
                tick,
                late,
                succeed
            }
        );
    }

    #[test]
    fn the_wait_outlasts_the_lease_on_the_worst_pair_of_clocks() {
        for detect_ms in [50, 500, 5_000, 79_000, 600_000] {
            let times = Times::from_detect(Duration::from_millis(detect_ms));
            // The holder's clock is slow by 1 %, the leader's fast by 1 %; true nanoseconds, rounded down.
            let lease_true = times.lease.as_nanos() * 100 / 99;
            let wait_true = times.wait.as_nanos() * 100 / 101;
            assert!(wait_true > lease_true, "detect {detect_ms} ms");
        }
    }

    #[test]
    fn a_lease_counts_from_the_request_however_late_the_response() {
        let mut holder = Holder::new(times(), INCARNATION, at(0));
        assert!(!holder.may_send(at(0)));
        let ask = holder.ask(at(10));
        ticking(&mut holder, 0, 100);
        assert!(holder.answered(granted(ask.number, 250)));
        assert!(holder.may_send(at(100)));
        ticking(&mut holder, 110, 260);
        assert!(holder.may_send(at(259)) && !holder.may_send(at(260)));
    }

    #[test]
    fn a_reordered_response_does_not_shorten_the_lease() {
        let mut holder = Holder::new(times(), INCARNATION, at(0));
        let first = holder.ask(at(0));
        let second = holder.ask(at(40));
        assert!(holder.answered(granted(second.number, 250)));
        assert!(!holder.answered(granted(first.number, 250)));
        assert_eq!(holder.until(), Some(at(290)));
        let third = holder.ask(at(80));
        // Neither do numbers that were never asked, refusals, or a leader that grants too much.
        assert!(!holder.answered(granted(99, 250)));
        assert!(!holder.answered(Answer::Evicted { ask: second }));
        let before = Ask {
            incarnation: Incarnation(0),
            ..third
        };
        assert!(!holder.answered(Answer::Granted {
            ask: before,
            for_us: 250_000
        }));
        assert!(holder.answered(granted(third.number, 9_999)));
        assert_eq!(holder.until(), Some(at(330)));
    }

    #[test]
    fn a_stalled_node_needs_a_fresh_grant_to_send() {
        let mut holder = Holder::new(times(), INCARNATION, at(0));
        let before = holder.ask(at(0));
        assert!(holder.answered(granted(before.number, 250)));
        // Its tick was due at 20 ms; half a lease later it stops sending, despite its lease and before it ticks.
        assert!(holder.may_send(at(145)) && !holder.may_send(at(146)));
        assert_eq!(
            holder.tick(at(150)),
            TickResult::Stalled(Duration::from_millis(130))
        );
        assert!(!holder.may_send(at(150)));
        // A response to a request from before the stall is ignored.
        assert!(!holder.answered(granted(before.number, 250)));
        let fresh = holder.ask(at(151));
        assert!(holder.answered(granted(fresh.number, 250)));
        assert!(holder.may_send(at(152)));
    }

    #[test]
    fn a_leader_grants_what_is_left_of_its_quorums_acknowledgement() {
        let mut grantor = leader();
        let ask = Ask {
            incarnation: INCARNATION,
            number: 7,
        };
        assert_eq!(
            grantor.answer(OTHER, ask, true, at(1005)),
            Answer::Unable { ask }
        );
        grantor.acknowledged(at(1010));
        grantor.acknowledged(at(1002));
        assert_eq!(grantor.answer(OTHER, ask, true, at(1110)), granted(7, 150));
        assert_eq!(
            grantor.answer(OTHER, ask, true, at(1260)),
            Answer::Unable { ask }
        );
        assert_eq!(
            grantor.answer(OTHER, ask, false, at(1110)),
            Answer::Evicted { ask }
        );
        grantor.deposed();
        assert_eq!(
            grantor.answer(OTHER, ask, true, at(1110)),
            Answer::Unable { ask }
        );
    }

    #[test]
    fn a_leader_grants_nothing_before_it_has_applied_what_came_before_it() {
        let mut grantor = Grantor::new(times());
        grantor.elected(3, at(1000));
        grantor.acknowledged(at(1001));
        let ask = Ask {
            incarnation: INCARNATION,
            number: 1,
        };
        assert_eq!(
            grantor.answer(OTHER, ask, true, at(1002)),
            Answer::Unable { ask }
        );
        assert!(!grantor.may_evict(OTHER, INCARNATION, at(9000)));
        grantor.caught_up();
        assert_eq!(grantor.answer(OTHER, ask, true, at(1002)), granted(1, 249));
    }

    #[test]
    fn a_leader_evicts_a_wait_after_its_last_grant_or_its_election() {
        let mut grantor = leader();
        assert!(
            !grantor.may_evict(OTHER, INCARNATION, at(1264))
                && grantor.may_evict(OTHER, INCARNATION, at(1265))
        );
        grantor.acknowledged(at(1300));
        grantor.answer(
            OTHER,
            Ask {
                incarnation: INCARNATION,
                number: 1,
            },
            true,
            at(1310),
        );
        assert!(
            !grantor.may_evict(OTHER, INCARNATION, at(1574))
                && grantor.may_evict(OTHER, INCARNATION, at(1575))
        );
        // Elected again, it waits again: it does not know what was granted in between.
        grantor.elected(5, at(2000));
        grantor.caught_up();
        assert!(
            !grantor.may_evict(OTHER, INCARNATION, at(2264))
                && grantor.may_evict(OTHER, INCARNATION, at(2265))
        );
    }

    #[test]
    fn a_node_that_is_being_evicted_is_granted_nothing() {
        let mut grantor = leader();
        grantor.acknowledged(at(1200));
        assert_eq!(grantor.evict(OTHER, INCARNATION, at(1264)), None);
        let evict = Command::Evict {
            node: OTHER,
            incarnation: INCARNATION,
            term: 3,
        };
        assert_eq!(grantor.evict(OTHER, INCARNATION, at(1265)), Some(evict));
        assert_eq!(grantor.evict(OTHER, INCARNATION, at(1266)), None);
        let answer = |grantor: &mut Grantor, ended| {
            grantor.answer(
                OTHER,
                Ask {
                    incarnation: ended,
                    number: 1,
                },
                true,
                at(1270),
            )
        };
        let ask = Ask {
            incarnation: INCARNATION,
            number: 1,
        };
        let next = Ask {
            incarnation: Incarnation(2),
            number: 1,
        };
        assert_eq!(answer(&mut grantor, INCARNATION), Answer::Evicted { ask });
        // Its next incarnation is not affected.
        assert_eq!(
            answer(&mut grantor, Incarnation(2)),
            Answer::Granted {
                ask: next,
                for_us: 180_000
            }
        );
        grantor.decided(OTHER, INCARNATION, 2);
        assert_eq!(answer(&mut grantor, INCARNATION), Answer::Evicted { ask });
        grantor.decided(OTHER, INCARNATION, 3);
        assert_eq!(answer(&mut grantor, INCARNATION), granted(1, 180));
    }

    #[test]
    fn a_death_notice_permits_immediate_eviction_of_that_incarnation_only() {
        let mut grantor = leader();
        grantor.acknowledged(at(1010));
        grantor.answer(
            OTHER,
            Ask {
                incarnation: INCARNATION,
                number: 1,
            },
            true,
            at(1011),
        );
        grantor.died(OTHER, INCARNATION);
        assert!(grantor.may_evict(OTHER, INCARNATION, at(1012)));
        assert!(!grantor.may_evict(OTHER, Incarnation(2), at(1012)));
        let ask = Ask {
            incarnation: INCARNATION,
            number: 2,
        };
        assert_eq!(
            grantor.answer(OTHER, ask, true, at(1012)),
            Answer::Evicted { ask }
        );
    }
}
