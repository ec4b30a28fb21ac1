//! Routes batches to the leader: this node's own and, while it leads, those of other nodes.

use std::sync::Arc;
use std::time::Duration;

use env::Task;
use machine::ClusterTime;
use record::NodeId;

use crate::command::Stamped;
use crate::raft::{Group, Leader, Submitted};
use crate::replica::proposer::{Proposer, Step};
use crate::seams::Seams;
use crate::services::rounds::Rounds;

/// Sends batches to the current leader. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Outbox {
    pub(crate) proposer: Proposer,
    pub(crate) group: Group,
    pub(crate) rounds: Rounds,
    /// The time, for the leader of a term.
    pub(crate) time: Arc<dyn Fn(u64) -> ClusterTime + Send + Sync>,
    pub(crate) seams: Seams,
}

impl Outbox {
    /// Sends this node's batches when they are due, for as long as Raft runs.
    async fn run(self) {
        let clock = self.seams.clock.clone();
        let mut timer = self.seams.spawn.clone().timer();
        loop {
            let (leader, term) = self.group.leader();
            let stamp = || match leader {
                Leader::Me => (self.time)(term),
                Leader::Other(_) | Leader::Unknown => ClusterTime(0),
            };
            match self.proposer.next(clock.now(), stamp) {
                Step::Send(stamped, is_resend) => {
                    let stamped = if is_resend {
                        restamp(stamped, stamp())
                    } else {
                        stamped
                    };
                    self.send_to_leader(leader, stamped);
                }
                Step::Wait(until) => {
                    tokio::select! {
                        biased;
                        () = self.proposer.woken() => {}
                        () = timer.sleep_until(until) => self.let_others_propose().await,
                    }
                }
                Step::Idle => self.proposer.woken().await,
            }
        }
    }

    /// A busy node reads its sockets at the same instant. The commands that this causes join the batch instead of waiting for
    /// the next.
    async fn let_others_propose(&self) {
        for _ in 0..TURNS_MAX {
            let before = self.proposer.backlog().commands;
            tokio::task::yield_now().await;
            if self.proposer.backlog().commands < before + TURN_FULL {
                break;
            }
        }
    }

    /// Gives a batch of this node's to the leader.
    fn send_to_leader(&self, leader: Leader, stamped: Arc<Stamped>) {
        match leader {
            Leader::Me => self.rounds.join(stamped),
            Leader::Other(leader) => {
                // If the batch is lost, it is resent when the link returns, the leader changes, or it times out.
                self.group.propose_to(leader, stamped);
            }
            // Resent as soon as a leader is known.
            Leader::Unknown => {}
        }
    }

    /// Appends another node's batch to the log if this node leads, and refuses it otherwise.
    pub(crate) fn take(&self, from: NodeId, mut stamped: Arc<Stamped>) {
        if stamped.batch.node != from {
            tracing::warn!(%from, of = %stamped.batch.node, "ignoring a batch that a node sent under another node's id");
            return;
        }
        let (Leader::Me, term) = self.group.leader() else {
            let refuse = self.group.refuser();
            return refuse(from, stamped.batch.incarnation, stamped.batch.seq);
        };
        Arc::make_mut(&mut stamped).time = (self.time)(term);
        self.rounds.join(stamped);
    }

    /// A batch of this node's did not reach the log.
    pub(crate) fn refused(&self, incarnation: record::Incarnation, seq: u64) {
        self.proposer.refused(
            incarnation,
            seq,
            self.seams.clock.now() + RETRY_AFTER_REFUSAL,
        );
    }

    /// Tracks the leader, and calls `changed` when the leader or the members change.
    pub(crate) async fn follow(mut self, changed: impl Fn()) {
        let mut known = (Leader::Unknown, 0);
        loop {
            let leading = self.group.leader();
            if leading != known && leading.0 != Leader::Unknown {
                tracing::info!(shard = %self.proposer.shard(), leader = ?leading.0, term = leading.1, "leader elected");
                self.proposer.retry(self.seams.clock.now());
            }
            known = leading;
            self.group.note_voters();
            changed();
            if !self.group.changed().await {
                return;
            }
        }
    }

    /// A node can be reached again. What was sent to the leader while there was no link is lost.
    pub(crate) fn linked(&self, node: NodeId) {
        if self.group.leader().0 == Leader::Other(node) {
            self.proposer.retry(self.seams.clock.now());
        }
    }

    /// Starts the tasks that send batches to the log.
    pub(crate) fn begin(&self) -> Vec<Box<dyn Task>> {
        let proposer = self.proposer.clone();
        let clock = self.seams.clock.clone();
        let refuse = self.group.refuser();
        // A newly elected leader briefly refuses writes.
        let refused = move |batch: Submitted| {
            if batch.node == proposer.node() {
                let at = clock.now() + RETRY_AFTER_REFUSAL;
                proposer.refused(batch.incarnation, batch.seq, at);
            } else {
                refuse(batch.node, batch.incarnation, batch.seq);
            }
        };
        let rounds = self
            .rounds
            .clone()
            .run(self.group.clone(), self.seams.clone(), refused);
        vec![
            self.spawn("proposer", self.clone().run()),
            self.spawn("rounds", rounds),
        ]
    }

    /// Starts a task without which this node has no part in the group.
    pub(crate) fn spawn(
        &self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> Box<dyn Task> {
        self.seams
            .spawn
            .spawn(name, Box::pin(self.group.clone().run_critical(name, task)))
    }
}

fn restamp(mut stamped: Arc<Stamped>, time: ClusterTime) -> Arc<Stamped> {
    Arc::make_mut(&mut stamped).time = time;
    stamped
}

/// The delay before a refused batch is resent. It is short, because a new leader accepts writes within moments.
const RETRY_AFTER_REFUSAL: Duration = Duration::from_millis(5);
/// The number of scheduler turns for which a due batch stays open at most.
const TURNS_MAX: usize = 4;
/// A turn that adds this many commands may have ended before all tasks have run.
const TURN_FULL: usize = 2;
