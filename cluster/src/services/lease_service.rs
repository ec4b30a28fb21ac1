//! Leases and evictions over the links: each node requests its lease from the leader, which grants leases and evicts
//! unresponsive nodes.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use machine::Instant;
use record::{Incarnation, NodeId};

use crate::command::{Command, Outcome};
use crate::liveness::detector::{Detector, Liveness};
use crate::liveness::last_frames::LastFrames;
use crate::liveness::lease::{Answer, Ask, Grantor, Holder, TickResult, Times};
use crate::liveness::round_trip::RoundTrips;
use crate::raft::{Leader, Raft};
use crate::replica::Replica;
use crate::replica::proposer::Proposer;
use crate::seams::Seams;
use crate::services::outbox::Outbox;

/// Maintains this node's lease and, while it leads, monitors the other nodes.
pub(crate) struct LeaseService {
    node: NodeId,
    times: Times,
    seams: Seams,
    raft: Raft,
    replica: Arc<Replica>,
    proposer: Proposer,
    inner: Mutex<Inner>,
}

struct Inner {
    /// `None` before the boot: there is no incarnation yet to hold a lease.
    holder: Option<Holder>,
    grantor: Grantor,
    detector: Detector,
    last_frames: LastFrames,
    leader: Leader,
    term: u64,
    ask_at: Instant,
    round_trips: RoundTrips,
    /// Whether this node's `Return` command is in flight.
    returning: bool,
    stalls: u64,
}

/// A node's view of its own lease and of the other nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeaseStatus {
    /// The end of this node's lease, if it may send for its homes.
    pub until: Option<Instant>,
    /// The number of stalls that were long enough to void the lease.
    pub stalls: u64,
    /// The round trip to the leader, or from the leader to a majority, of the last seconds.
    pub round_trip: Duration,
    /// The recommended `cluster.detect`, if the configured one is too short for that round trip.
    pub detect_needed: Option<Duration>,
    /// The liveness of the other nodes. Only the leader receives frames from all of them.
    pub lights: Vec<(NodeId, Liveness)>,
}

impl LeaseService {
    pub(crate) fn new(
        node: NodeId,
        detect: Duration,
        outbox: &Outbox,
        raft: Raft,
        replica: Arc<Replica>,
    ) -> Arc<LeaseService> {
        let Outbox {
            proposer, seams, ..
        } = outbox.clone();
        let times = Times::from_detect(detect);
        let now = seams.clock.now();
        let inner = Mutex::new(Inner {
            holder: None,
            grantor: Grantor::new(times),
            detector: Detector::new(detect, now),
            last_frames: LastFrames::default(),
            leader: Leader::Unknown,
            term: 0,
            ask_at: now,
            round_trips: RoundTrips::new(detect),
            returning: false,
            stalls: 0,
        });
        Arc::new(LeaseService {
            node,
            times,
            seams,
            raft,
            replica,
            proposer,
            inner,
        })
    }

    /// Starts requesting leases for the incarnation that has booted.
    pub(crate) fn begin(&self, incarnation: Incarnation) {
        let now = self.seams.clock.now();
        let mut inner = self.lock();
        inner.holder = Some(Holder::new(self.times, incarnation, now));
        inner.ask_at = now;
    }

    /// Ends this incarnation's lease: it requests no other, and never sends again.
    pub(crate) fn relinquish(&self) {
        self.lock().holder = None;
    }

    /// Ticks for as long as it is polled.
    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            self.tick();
            self.seams
                .spawn
                .sleep_until(self.seams.clock.now().next_tick(self.times.tick))
                .await;
        }
    }

    /// Whether this node may send for its homes now.
    pub(crate) fn may_send(&self) -> bool {
        let now = self.seams.clock.now();
        self.lock()
            .holder
            .as_ref()
            .is_some_and(|holder| holder.may_send(now))
    }

    /// The end of this node's lease, if it may send now.
    pub(crate) fn sends_until(&self) -> Option<Instant> {
        self.lock().sends_until(self.seams.clock.now())
    }

    /// The remaining time of this node's lease, if it may send now.
    pub(crate) fn lease_left(&self) -> Option<Duration> {
        let now = self.seams.clock.now();
        self.lock().sends_until(now).map(|until| until.since(now))
    }

    /// If this node leads: the time for which `node` may still hold a lease.
    pub(crate) fn lease_of(&self, node: NodeId) -> Option<Duration> {
        let now = self.seams.clock.now();
        let (leader, term) = self.raft.group.leader();
        let inner = self.lock();
        // A leader that was deposed since the last tick grants nothing more.
        if leader != Leader::Me || (leader, term) != (inner.leader, inner.term) {
            return None;
        }
        inner.grantor.lease_runs(node, now)
    }

    pub(crate) fn lease_status(&self) -> LeaseStatus {
        let now = self.seams.clock.now();
        let inner = self.lock();
        let until = inner.sends_until(now);
        let others = self
            .replica
            .read(|state| state.nodes().map(|(id, _)| id).collect::<Vec<_>>());
        let others = others.into_iter().filter(|id| *id != self.node);
        let lights = others
            .map(|id| (id, inner.detector.liveness(id, now)))
            .collect();
        let round_trip = inner.round_trips.current();
        let detect_needed = inner.round_trips.detect_needed();
        LeaseStatus {
            until,
            stalls: inner.stalls,
            round_trip,
            detect_needed,
            lights,
        }
    }

    /// Records that a frame arrived from a node.
    pub(crate) fn frame_received(&self, node: NodeId) {
        let now = self.seams.clock.now();
        let mut inner = self.lock();
        inner.detector.frame_received(node, now);
        inner.last_frames.frame_received(now, node);
    }

    /// The link to a node is gone.
    pub(crate) fn suspect(&self, node: NodeId) {
        self.lock().detector.suspect(node);
    }

    /// Records that an incarnation has ended. No current or later leader needs to wait for its lease.
    pub(crate) fn died(self: &Arc<Self>, node: NodeId, incarnation: Incarnation) {
        let now = self.seams.clock.now();
        let mut inner = self.lock();
        inner.last_frames.died(now, node, incarnation);
        self.follow(&mut inner, now);
        inner.grantor.died(node, incarnation);
        let others = self.others_alive();
        match inner.leader {
            Leader::Me => self.evict(&mut inner, &others, now),
            // A late notice about an earlier process of the leader is no reason for an election.
            Leader::Other(leader) if leader == node && others.contains(&(node, incarnation)) => {
                self.replace_leader(node, &others);
            }
            Leader::Other(_) | Leader::Unknown => {}
        }
    }

    /// Replaces a leader whose process has ended. The first remaining node stands for election at once, and each next
    /// one a moment later if there is still no leader, to avoid a split vote.
    fn replace_leader(self: &Arc<Self>, dead: NodeId, others: &[(NodeId, Incarnation)]) {
        let rank = others
            .iter()
            .filter(|(id, _)| *id != dead && *id < self.node)
            .count();
        let at =
            self.seams.clock.now() + self.times.succeed * u32::try_from(rank).unwrap_or(u32::MAX);
        let leases = self.clone();
        let task = async move {
            if rank > 0 {
                leases.seams.spawn.sleep_until(at).await;
            }
            if leases.raft.group.leader().0 == Leader::Other(dead) {
                leases.raft.group.replace_leader().await;
            }
        };
        self.seams.spawn.spawn("succeed", Box::pin(task));
    }

    /// The other nodes that count as alive.
    fn others_alive(&self) -> Vec<(NodeId, Incarnation)> {
        self.replica.read(|state| {
            let alive = state
                .nodes()
                .filter(|(id, node)| node.alive && *id != self.node);
            alive.map(|(id, node)| (id, node.incarnation)).collect()
        })
    }

    /// A node asks for its lease.
    pub(crate) fn asked(&self, from: NodeId, ask: Ask) -> Answer {
        let now = self.seams.clock.now();
        let alive = self
            .replica
            .read(|state| state.is_alive(from, ask.incarnation));
        let mut inner = self.lock();
        self.follow(&mut inner, now);
        inner.grantor.answer(from, ask, alive, now)
    }

    /// The leader has answered.
    pub(crate) fn answered(self: &Arc<Self>, answer: Answer) {
        let mut inner = self.lock();
        let Some(holder) = inner.holder.as_mut() else {
            return;
        };
        holder.answered(answer);
        let (Answer::Granted { ask, .. } | Answer::Unable { ask } | Answer::Evicted { ask }) =
            answer;
        if inner.leader != Leader::Me {
            inner
                .round_trips
                .answered(ask.number, self.seams.clock.now());
        }
        let Answer::Evicted { ask } = answer else {
            return;
        };
        // The leader refuses as soon as it proposes the eviction. A `Return` that overtook that would have no effect.
        let is_evicted = !self
            .replica
            .read(|state| state.is_alive(self.node, ask.incarnation));
        if is_evicted && !inner.returning {
            inner.returning = true;
            tracing::warn!("this node was held dead by the leader and is rejoining");
            let leases = self.clone();
            let task = async move {
                leases.proposer.ask(Command::Return).await;
                leases.lock().returning = false;
            };
            self.seams.spawn.spawn("return", Box::pin(task));
        }
    }

    fn tick(self: &Arc<Self>) {
        let now = self.seams.clock.now();
        let mut inner = self.lock();
        inner.detector.tick(now);
        self.follow(&mut inner, now);
        if let Some(holder) = &mut inner.holder
            && let TickResult::Stalled(late) = holder.tick(now)
        {
            tracing::warn!(
                late_ms = late.as_millis() as u64,
                "this node stood still and sends nothing until it gets a new lease; check CPU load and swap"
            );
            inner.stalls += 1;
            inner.ask_at = now;
        }
        self.raft.tick_if_leading();
        if now < inner.ask_at {
            return;
        }
        inner.ask_at = now.next_tick(self.times.ask);
        let others = self.others_alive();
        inner.detector.watch(others.iter().map(|(id, _)| *id), now);
        if inner.leader == Leader::Me {
            self.evict(&mut inner, &others, now);
        }
        let leader = inner.leader;
        let ask = inner.holder.as_mut().map(|holder| holder.ask(now));
        match (leader, ask) {
            (Leader::Me, _) if !others.is_empty() => {
                let acknowledged = self.raft.acknowledged(inner.term, now);
                // The last acknowledged append was sent up to one heartbeat interval before the next.
                if let Some(at) = acknowledged {
                    inner
                        .round_trips
                        .measured(now.since(at).saturating_sub(self.times.ask), now);
                }
            }
            (Leader::Other(_), Some(ask)) => inner.round_trips.asked(ask.number, now),
            _ => {}
        }
        // A leader answers its own request, which takes the lock.
        drop(inner);
        match (leader, ask) {
            (Leader::Me, Some(ask)) => self.answered(self.asked(self.node, ask)),
            // A lost request is repeated.
            (Leader::Other(leader), Some(ask)) => self.raft.ask_lease(leader, ask),
            (Leader::Unknown, _) | (_, None) => {}
        }
    }

    /// Tracks the leader and the latest acknowledgement by a quorum.
    fn follow(&self, inner: &mut Inner, now: Instant) {
        let (leader, term) = self.raft.group.leader();
        if (leader, term) != (inner.leader, inner.term) {
            let before = std::mem::replace(&mut inner.leader, leader);
            inner.term = term;
            if leader == Leader::Me {
                inner.grantor.elected(term, now);
                // Followers receive frames only from the leader, not from each other.
                let others = self
                    .replica
                    .read(|state| state.nodes().map(|(id, _)| id).collect::<Vec<_>>());
                for id in others {
                    if before != Leader::Other(id) {
                        inner.detector.frame_received(id, now);
                    }
                }
            } else {
                inner.grantor.deposed();
            }
        }
        if leader == Leader::Me {
            if self.replica.term() == term {
                inner.grantor.caught_up();
            }
            if let Some(at) = self.raft.acknowledged(term, now) {
                inner.grantor.acknowledged(at);
            }
        }
    }

    /// Evicts dead nodes whose leases have ended. A leader that may have been replaced does nothing.
    fn evict(self: &Arc<Self>, inner: &mut Inner, others: &[(NodeId, Incarnation)], now: Instant) {
        debug_assert!(inner.leader == Leader::Me, "only a leader evicts");
        let term = inner.term;
        let has_quorum = self
            .raft
            .acknowledged(term, now)
            .is_some_and(|at| now.since(at) < self.times.lease);
        if !has_quorum {
            return;
        }
        let dead_nodes: Vec<NodeId> = inner.detector.dead_nodes(now).collect();
        for (node, incarnation) in others.iter().copied() {
            let is_dead = inner.grantor.has_ended(node, incarnation);
            if !is_dead && !dead_nodes.contains(&node) {
                continue;
            }
            let Some(mut command) = inner.grantor.evict(node, incarnation, now) else {
                continue;
            };
            if self
                .replica
                .read(|state| state.version().records_takeovers())
            {
                command =
                    Command::EvictWith(inner.last_frames.eviction(now, node, incarnation, term));
            }
            tracing::warn!(%node, is_dead, "evicting an unresponsive node: its homes move to other nodes");
            let leases = self.clone();
            let task = async move {
                let outcome = leases.proposer.ask(command).await;
                if !matches!(outcome, Some(Outcome::Done)) {
                    tracing::info!(%node, ?outcome, "the node was not evicted: the command was refused or lost");
                }
                leases.lock().grantor.decided(node, incarnation, term);
            };
            self.seams.spawn.spawn("evict", Box::pin(task));
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Inner {
    fn sends_until(&self, now: Instant) -> Option<Instant> {
        self.holder
            .as_ref()
            .filter(|holder| holder.may_send(now))
            .and_then(Holder::until)
    }
}
