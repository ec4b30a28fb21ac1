//! The periodic work of a running node: health checks, the leader's duties, CDR files and snapshots.

use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError, Weak};
use std::time::Duration;

use machine::Instant;
use record::NodeId;

use super::witness_lead::WitnessLead;
use super::{Health, REPORT_MAX, Shared};
use crate::command::Command;
use crate::log::LogHealth;
use crate::raft::{Compaction, Leader, removal, report_durable};
use crate::replica::proposer::Urgency;
use crate::seams::Seams;
use crate::state::State;

impl Shared {
    /// The health of the membership.
    pub(super) fn health(&self) -> Health {
        let failed = self
            .failed
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        match (failed, self.log.health()) {
            (Some(why), _) => Health::Failed(why),
            (None, LogHealth::Full) => Health::DiskFull,
            (None, LogHealth::ReadOnly) if self.seams.frames.is_none() => Health::DiskReadOnly,
            (None, LogHealth::ReadOnly) => Health::Failed("the disk is read-only".to_owned()),
            (None, LogHealth::Hangs) => Health::DiskHangs,
            (None, LogHealth::Failed(kind)) => {
                Health::Failed(format!("the log can't be written: {kind}"))
            }
            (None, LogHealth::Writing)
                if self.replica.read(|state| state.cdrs().len()) >= CDRS_MAX =>
            {
                Health::CdrBacklog
            }
            (None, LogHealth::Writing) => Health::Ready,
        }
    }

    /// Starts the tasks that run for the node's lifetime.
    pub(super) fn start_tasks(self: &Arc<Shared>) {
        // Raise the version now, so that the first call does not have to wait for it.
        self.lead();
        let spawn = &self.seams.spawn;
        let weak = || Arc::downgrade(self);
        let upkeep = spawn.spawn("upkeep", Box::pin(run_upkeep(weak(), self.seams.clone())));
        let failures = spawn.spawn(
            "pulse",
            Box::pin(watch_failures(weak(), self.seams.clone())),
        );
        let shards = self
            .raft
            .group
            .clone()
            .run_critical("shards", self.shards.clone().run(self.booted.incarnation));
        let shards = spawn.spawn("shards", Box::pin(shards));
        self.tasks
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .extend([upkeep, failures, shards]);
    }

    /// A dead node that is in the state but is not a member. Versions below 5 let a node boot again while it was being
    /// removed.
    fn stale_node(&self) -> Option<NodeId> {
        let members: Vec<NodeId> = self
            .raft
            .members()
            .into_iter()
            .map(|member| member.node)
            .collect();
        self.replica.read(|state| {
            let mut dead = state
                .nodes()
                .filter(|(_, node)| !node.alive)
                .map(|(id, _)| id);
            dead.find(|id| !members.contains(id) && state.held(*id).is_empty())
        })
    }

    /// The time since the last batch was applied.
    fn idle_for(&self) -> Duration {
        self.seams.clock.now().since(self.replica.applied_at())
    }

    /// Asks a peer for the CDRs that this node never applied.
    fn request_missing_cdrs(&self, peers: &[u64]) {
        self.projection
            .skip_to(self.replica.read(State::cdrs_released));
        if let Some((node, span)) = self.projection.wants(self.seams.clock.now(), peers) {
            self.raft.ask_cdrs(NodeId(node), span);
        }
    }

    /// Reports the CDRs on this node's disk, so that the state can release them.
    fn report_durable_cdrs(&self) {
        let durable = self.projection.durable();
        let reported = self
            .replica
            .read(|state| state.node(self.node).map_or(0, |node| node.cdrs_durable));
        if durable <= reported || self.proposer.backlog().commands >= REPORT_MAX {
            return;
        }
        let skipped = self.projection.skipped_in_restored_files();
        if skipped.is_empty() || self.replica.read(State::cdrs_made) > 0 {
            self.proposer
                .submit(Command::CdrsDurable(durable), Urgency::Lazy);
        } else if self.replica.read(State::version).skips_seq() {
            let command = Command::AdoptCdrs(durable, Box::new(skipped.clone()));
            self.proposer.submit(command, Urgency::Lazy);
        }
    }

    /// Takes a snapshot if the log has grown enough since the last one.
    async fn snapshot_if_due(&self) {
        let snapshot_at = &self.progress.snapshot_at;
        let written = self.log.syncs().sample().bytes + self.replica.replay_surcharge();
        if written.saturating_sub(snapshot_at.load(Ordering::Relaxed)) < self.snapshot_every {
            return;
        }
        snapshot_at.store(written, Ordering::Relaxed);
        if let Err(error) = self.raft.group.snapshot().await {
            tracing::warn!(%error, "can't take a snapshot; the log keeps growing until the next one");
        }
    }

    /// Removes the calls of deleted CDRs from the log.
    async fn compact(&self, compaction: &mut Compaction) {
        let now = self.seams.clock.now();
        let deleted = self.projection.removed_since_start();
        let released = self.replica.read(State::cdrs_released);
        compaction
            .advance(now, &self.raft.group, deleted, released)
            .await;
    }

    /// Transfers leadership to a live worker, if this node is a witness and has led for long enough.
    async fn end_witness_lead(&self, lead: &mut WitnessLead) {
        let leads = self.raft.group.leader().0 == Leader::Me
            && self.replica.read(|state| state.is_witness(self.node));
        if !lead.is_over(self.seams.clock.now(), leads) {
            return;
        }
        let is_live_worker = |id: NodeId| {
            self.replica.read(|state| {
                state
                    .workers()
                    .any(|(worker, node)| worker == id && node.alive)
            })
        };
        self.raft.transfer_leadership(is_live_worker).await;
    }

    /// The leader's periodic work.
    fn lead(&self) {
        if self.raft.group.leader().0 != Leader::Me || !self.proposer.is_idle() {
            return;
        }
        if let Some(version) = self.replica.read(State::version_to_raise) {
            tracing::info!(version, "raising the format version: all nodes support it");
            self.proposer
                .submit(Command::RaiseVersion(version), Urgency::Urgent);
        } else if let Some(node) = self.stale_node() {
            tracing::info!(%node, "removing a former member from the state");
            self.proposer.submit(Command::Remove(node), Urgency::Urgent);
        } else if self.idle_for() >= self.replica.read(State::idle_max) {
            // Windows and cached responses must expire in an idle cluster too.
            self.proposer.submit(Command::Tick, Urgency::Lazy);
        }
    }
}

/// Detects promptly that consensus or the log has stopped. A separate task, since upkeep may block on a response.
async fn watch_failures(shared: Weak<Shared>, seams: Seams) {
    loop {
        seams
            .spawn
            .sleep_until(seams.clock.now().next_tick(FAILURE_CHECK))
            .await;
        let Some(shared) = shared.upgrade() else {
            return;
        };
        let stopped = shared.raft.stopped().map(|stopped| stopped.to_string());
        if let Some(why) = stopped.or_else(|| shared.shards.failure()) {
            let mut failed = shared.failed.lock().unwrap_or_else(PoisonError::into_inner);
            failed.get_or_insert(why);
        }
        if matches!(shared.health(), Health::Failed(_)) {
            shared.failing.notify_waiters();
        }
    }
}

/// Periodic upkeep: writes CDRs, retries a full disk and requests snapshots.
async fn run_upkeep(shared: Weak<Shared>, seams: Seams) {
    let mut was_joint = false;
    let mut reported = 0;
    let mut ticks_until_report = 0;
    let mut cdrs_due = Instant::ZERO;
    let mut compaction = Compaction::default();
    let mut witness_lead = WitnessLead::default();
    loop {
        seams
            .spawn
            .sleep_until(seams.clock.now().next_tick(UPKEEP))
            .await;
        let Some(shared) = shared.upgrade() else {
            return;
        };
        let is_joint = shared.raft.group.leader().0 == Leader::Me && shared.raft.is_joint_config();
        // A joint configuration that outlasts a tick was left by an interrupted change of the members.
        if is_joint && was_joint {
            shared.raft.end_change().await;
        }
        was_joint = is_joint;
        shared.raft.adjust_voters().await;
        shared.end_witness_lead(&mut witness_lead).await;
        let durable_index = shared
            .replica
            .applied()
            .min(shared.log.durable().saturating_sub(1));
        if durable_index != reported || ticks_until_report == 0 {
            report_durable(&shared.raft, durable_index);
            reported = durable_index;
            ticks_until_report = REPORT_AGAIN;
        }
        ticks_until_report -= 1;
        removal::notify_links(shared.node, &shared.raft, &shared.replica, &seams);
        shared.lead();
        // With shards, flush less often: the resulting reports would be most of the main group's entries.
        if seams.clock.now() >= cdrs_due || shared.replica.read(|state| state.shards().is_empty()) {
            cdrs_due = seams.clock.now().next_tick(CDRS_BESIDE_SHARDS);
            shared.projection.flush();
        }
        let mut peers: Vec<u64> = shared.raft.peers().iter().map(|peer| peer.node).collect();
        // A request to a dead node would wait for its timeout, while the missing lines may be on a single living disk.
        if let Some(frames) = &seams.frames {
            peers.sort_by_key(|peer| !frames.is_up(*peer));
        }
        shared.request_missing_cdrs(&peers);
        shared.sync_audit_files(&peers);
        shared.log.retry();
        shared.report_durable_cdrs();
        shared.proposer.flush_opened(OPENED_WAIT);
        shared.snapshot_if_due().await;
        shared.compact(&mut compaction).await;
    }
}

const FAILURE_CHECK: Duration = Duration::from_millis(100);
pub(super) const UPKEEP: Duration = Duration::from_millis(250);
/// An unchanged durable index is resent after this many upkeep ticks, because a restarted peer has lost it.
const REPORT_AGAIN: u32 = 8;
/// The time for which the report of an opened home waits for a batch of other commands.
const OPENED_WAIT: Duration = Duration::from_secs(10);
const CDRS_BESIDE_SHARDS: Duration = Duration::from_secs(1);
/// The number of unwritten CDRs at which the node stops being ready.
const CDRS_MAX: usize = 1_000_000;
