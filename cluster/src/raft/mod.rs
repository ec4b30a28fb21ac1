//! Consensus by openraft: the only place that names it.
//!
//! `enable_leader_restore` is off: a restarted leader that skips its election may have lost entries that it
//! had sent before its own write, and would write others at their indexes.

mod compaction;
mod election;
mod election_timer;
mod encoded_entries;
mod exchange;
mod followers;
mod frame;
mod group;
mod machine;
mod members;
mod network;
mod newcomer;
mod open_error;
mod pending_answers;
mod pipeline;
pub(crate) mod removal;
mod repair;
mod rollback_guard;
mod runtime;
mod snapshot_transfer;
mod store;
mod types;
mod voters;
mod watch;

use std::collections::{BTreeMap, BTreeSet};

use std::sync::Arc;
use std::task::Context;
use std::time::Duration;

use ::machine::Instant;
use ::machine::museum::planted;
use env::{Disk, Peer, Purpose};
use openraft::async_runtime::WatchReceiver;
use record::{Incarnation, NodeId};

use openraft::type_config::TypeConfigExt;

use openraft::{Config, ServerState, SnapshotPolicy};
use thiserror::Error;

use crate::command::Stamped;
use crate::liveness::lease;
use crate::log::LogError;
use crate::model::shard::{FrozenCalls, FrozenRange};
use crate::projection::{Lines, RollupsFound, RollupsWanted, Span};
use crate::replica::Replica;
use frame::{Answer, Frame, Request};
use machine::{Unpack, newest};
use newcomer::Newcomer;
use rollback_guard::RollbackGuard;
use types::TypeConfig;

pub(crate) use compaction::Compaction;
pub(crate) use frame::of_shard;
pub(crate) use group::{Group, GroupParams};

pub use machine::UnusableSnapshot;
pub(crate) use members::Change;
pub use members::{ChangeError, Member};
pub use newcomer::Waiting;
pub use open_error::OpenError;
pub(crate) use pending_answers::PendingAnswers;
pub use repair::{Repair, RepairError};
pub(crate) use repair::{mark_diverged, read_divergence};
pub use rollback_guard::OlderCopy;
pub(crate) use rollback_guard::{read_older_copy, report_durable};
pub(crate) use store::written_from;
pub(crate) use types::{OnResult, Submitted};

/// Why Raft can't start.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RaftError {
    /// The log.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The newest snapshot.
    #[error(transparent)]
    Snapshot(#[from] UnusableSnapshot),
    /// openraft stopped at once.
    #[error("can't start Raft: {0}")]
    Stopped(Stopped),
}

/// The reason why openraft has stopped.
#[derive(Clone, Debug, Error)]
#[error("{0}")]
pub struct Stopped(Arc<str>);

impl Stopped {
    fn new(why: &impl ToString) -> Stopped {
        Stopped(why.to_string().into())
    }
}

/// Reads the newest snapshot, or returns the empty state if there is none.
pub(crate) fn find_snapshot<S: Default>(
    disk: &dyn Disk,
    unpack: Unpack<S>,
) -> Result<(S, RecoveredSnapshot), UnusableSnapshot> {
    Ok(match newest(disk, unpack)? {
        Some((state, label, file)) => (state, RecoveredSnapshot(Some((label, file)))),
        None => (S::default(), RecoveredSnapshot(None)),
    })
}

/// A node's part in the main group, of which all nodes are members.
#[derive(Clone)]
pub(crate) struct Raft {
    pub(crate) group: Group,
    node: NodeId,
    replica: Arc<Replica>,
    newcomer: Arc<Newcomer>,
    rollback_guard: Arc<RollbackGuard>,
    election: Arc<election::Election>,
}

/// The current leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Leader {
    /// This node.
    Me,
    /// Another.
    Other(NodeId),
    /// No leader is known.
    Unknown,
}

/// A frame that Raft passes on to the services above it.
pub(crate) enum Received {
    /// Commands of another node.
    Proposed(Arc<Stamped>),
    /// This node's batch of that number did not reach the log.
    Refused(Incarnation, u64),
    /// Another node asks for its lease.
    Asked(lease::Ask),
    /// The leader's answer to this node.
    Leased(lease::Answer),
    /// Another node never applied these CDRs.
    Missing(Span),
    /// Another node's copies of CDRs that this node never applied.
    Found(Lines),
    /// Another node never applied these entries of the audit log.
    MissingAudit(Span),
    /// Another node's copies of entries that this node never applied.
    FoundAudit(Lines),
    /// All that is committed up to this entry is on the disk of another node.
    Kept(u64),
    /// Another node lacks these usage rollups.
    WantsRollups(RollupsWanted),
    /// Another node's rollups, for those that this one lacks.
    Rollups(RollupsFound),
    /// Another node asks for calls that a shard has frozen.
    WantsFrozen(FrozenRange),
    /// A replica's response to this node.
    Frozen(FrozenRange, Option<FrozenCalls>),
}

impl Raft {
    /// Starts Raft and applies what is committed. A sole voter then stands for election; others wait for each
    /// other, and those whose disk is empty for [`Raft::discover_cluster`].
    pub(crate) async fn start(
        mut params: GroupParams,
        replica: Arc<Replica>,
        peers: &[Peer],
        waiting: Waiting,
    ) -> Result<Raft, RaftError> {
        let GroupParams {
            node,
            ref log,
            ref seams,
            ref mut rng,
            ref snapshot,
            ..
        } = params;
        let is_empty = log.last().is_none() && log.vote().is_none() && snapshot.0.is_none();
        if let Some(links) = &seams.frames {
            // Use the configured peers until the log provides the members.
            let others: Vec<_> = peers
                .iter()
                .filter(|peer| peer.node != node.0)
                .copied()
                .collect();
            // A node configured alone may still be known to others, and peers in an old file may have left.
            links.set_open(others.is_empty() || is_empty);
            links.set_peers(&others);
        }
        let first_ticket = rng.next_u64();
        let linked = seams.frames.is_some();
        let newcomer = Newcomer::open(seams.disk.clone(), rng, (is_empty, linked), waiting).await;
        let newcomer = newcomer.map_err(|error| RaftError::Stopped(Stopped::new(&error)))?;
        params.detect = if linked { params.detect } else { ALONE };
        let has_state = !is_empty && linked;
        let config = config(params.detect);
        let detect = params.detect;
        let timer_rng = ::machine::Rng::seeded(std::array::from_fn(|at| {
            first_ticket.rotate_left(at as u32 * 8) as u8
        }));
        let group = Group::start(params, config, first_ticket)
            .await
            .map_err(RaftError::Stopped)?;
        let newcomer = Arc::new(newcomer);
        let rollback_guard = Arc::new(RollbackGuard::new(has_state));
        let election = Arc::new(election::Election::new(detect, group.exchange.now()));
        let raft = Raft {
            group,
            node,
            replica,
            newcomer,
            rollback_guard,
            election,
        };
        raft.campaign(linked).await.map_err(RaftError::Stopped)?;
        if linked {
            let group = raft.group.clone();
            let elections = election::run(raft.clone(), timer_rng);
            let task = async move {
                group
                    .scope(group.clone().run_critical("elections", elections))
                    .await
            };
            raft.group.ambient.spawn("elections", Box::pin(task));
        }
        Ok(raft)
    }

    /// A sole voter stands for election at once. Without links it is the only node.
    async fn campaign(&self, linked: bool) -> Result<(), Stopped> {
        let stopped = |error: &dyn std::fmt::Display| Stopped::new(&error.to_string());
        let elect = async {
            let is_initialized = self
                .group
                .raft
                .is_initialized()
                .await
                .map_err(|error| stopped(&error))?;
            let known = self.group.raft.with_raft_state(|state| {
                state
                    .membership_state
                    .effective()
                    .voter_ids()
                    .collect::<BTreeSet<_>>()
            });
            let voters = known.await.map_err(|error| stopped(&error))?;
            if is_initialized && voters == BTreeSet::from([self.node.0]) {
                self.group
                    .raft
                    .trigger()
                    .elect(false)
                    .await
                    .map_err(|error| stopped(&error))?;
            } else if !is_initialized && !linked {
                let own = BTreeMap::from([(self.node.0, types::Place { at: None })]);
                self.group
                    .raft
                    .initialize(own)
                    .await
                    .map_err(|error| stopped(&error))?;
            } else {
                if is_initialized {
                    tracing::info!(?voters, "waiting for a majority of the voters");
                }
                return Ok(());
            }
            let wait = self.group.raft.wait(Some(ELECTION_MAX));
            let elected = wait
                .state(ServerState::Leader, "the sole voter leads")
                .await;
            elected.map(drop).map_err(|error| stopped(&error))
        };
        self.group.ambient.scope(elect).await
    }

    /// Waits until this node has applied the first commit index that it receives from a leader. If Raft stops first,
    /// the future never completes.
    pub(crate) async fn caught_up(&self) {
        // openraft's `wait_for_recovery` also waits for a moment without uncommitted entries, which a busy log may not have.
        let wait = self.group.raft.wait(None);
        let applied = async {
            let told = wait.metrics(|now| now.cluster_committed.is_some(), "a commit is known");
            let target = told.await?.cluster_committed.map(|at| at.index);
            wait.applied_index_at_least(target, "it is applied").await
        };
        if self.group.scope(applied).await.is_err() {
            std::future::pending().await
        }
    }

    /// Asks the node that leads for a lease.
    pub(crate) fn ask_lease(&self, leader: NodeId, ask: lease::Ask) {
        self.group
            .exchange
            .send(leader.0, Purpose::Raft, &Frame::Lease(ask));
    }

    /// Answers a node that asked for a lease.
    pub(crate) fn answer_lease(&self, node: NodeId, answer: lease::Answer) {
        self.group
            .exchange
            .send(node.0, Purpose::Raft, &Frame::Leased(answer));
    }

    /// Asks a node for CDRs that this one never applied.
    pub(crate) fn ask_cdrs(&self, node: NodeId, span: Span) {
        self.group
            .exchange
            .send(node.0, Purpose::Snapshot, &Frame::Missing(span));
    }

    /// Answers a node that asked for CDRs.
    pub(crate) fn answer_cdrs(&self, node: NodeId, lines: Lines) {
        self.group
            .exchange
            .send(node.0, Purpose::Snapshot, &Frame::Found(lines));
    }

    /// Asks a node for entries of the audit log that this one never applied.
    pub(crate) fn ask_audit(&self, node: NodeId, span: Span) {
        self.group
            .exchange
            .send(node.0, Purpose::Snapshot, &Frame::MissingAudit(span));
    }

    /// Answers a node that asked for such entries.
    pub(crate) fn answer_audit(&self, node: NodeId, lines: Lines) {
        self.group
            .exchange
            .send(node.0, Purpose::Snapshot, &Frame::FoundAudit(lines));
    }

    /// Asks a node for usage rollups.
    pub(crate) fn ask_rollups(&self, node: NodeId, wanted: RollupsWanted) {
        self.group
            .exchange
            .send(node.0, Purpose::Snapshot, &Frame::WantsRollups(wanted));
    }

    /// Answers a node that asked for rollups.
    pub(crate) fn answer_rollups(&self, node: NodeId, found: RollupsFound) {
        self.group
            .exchange
            .send(node.0, Purpose::Snapshot, &Frame::Rollups(found));
    }

    /// When the newest entries or heartbeat of a term were sent that a majority has acknowledged, this node
    /// included: of both memberships, while they change.
    pub(crate) fn acknowledged(&self, term: u64, now: Instant) -> Option<Instant> {
        let server = self.group.server.borrow_watched();
        let followers = &self.group.exchange.followers;
        let acknowledged_by = |voter: &u64| {
            if *voter == self.node.0 {
                Some(now)
            } else {
                followers.acknowledged(NodeId(*voter), term)
            }
        };
        let of_majority = |voters: &BTreeSet<u64>| {
            let mut times: Vec<_> = voters.iter().map(acknowledged_by).collect();
            times.sort_unstable_by(|a, b| b.cmp(a));
            times.get(voters.len() / 2).copied().flatten()
        };
        let configs = server.membership_config.membership().get_joint_config();
        configs.iter().map(of_majority).min().flatten()
    }

    /// Gives openraft its ticks while this node may have heartbeats to send. A follower needs none.
    pub(crate) fn tick_if_leading(&self) {
        self.group
            .raft
            .runtime_config()
            .tick(!matches!(self.group.leader().0, Leader::Other(_)));
    }

    /// The time since the last contact with a leader or candidate.
    pub(crate) fn quiet_for(&self) -> Duration {
        self.group.exchange.now().since(self.election.quiet_since())
    }

    /// Whether this node has a vote, as far as its own log goes.
    pub(crate) fn has_vote(&self) -> bool {
        let server = self.group.server.borrow_watched();
        server
            .membership_config
            .membership()
            .voter_ids()
            .any(|voter| voter == self.node.0)
    }

    /// The peers that this node must be linked with.
    pub(crate) fn peers(&self) -> Vec<Peer> {
        let server = self.group.server.borrow_watched();
        let nodes = server.membership_config.membership().nodes();
        let peer = |(id, place): (&u64, &types::Place)| {
            Some(Peer {
                node: *id,
                at: place.at?,
            })
        };
        nodes
            .filter_map(peer)
            .filter(|peer| peer.node != self.node.0)
            .collect()
    }

    /// Takes a frame that came for Raft.
    pub(crate) fn receive(
        &self,
        answers: &mut PendingAnswers,
        from: NodeId,
        bytes: &[u8],
        cx: &mut Context<'_>,
    ) -> Option<Received> {
        self.group.dispatch(answers, from, bytes, cx, |request| {
            Box::pin(self.clone().answer(from, request))
        })
    }

    /// Makes the answer to a request.
    async fn answer(self, from: NodeId, request: Request) -> Option<Answer> {
        match request {
            Request::Meet(disk) => self.meet(from, disk).await,
            Request::Inquire(inquiry) => repair::respond(&self, from, inquiry).await,
            _ if !self.accepts(from, &request).await => None,
            Request::Change(change) => Some(Answer::Changed(self.change(change).await)),
            request => election::answer(self, from, request).await,
        }
    }

    /// Records another node's report of its durable index.
    pub(crate) fn kept(&self, by: NodeId, upto: u64) {
        self.rollback_guard.record_durable(by, upto);
    }

    /// Why it has stopped, if it has.
    pub(crate) fn stopped(&self) -> Option<Stopped> {
        self.rollback_guard
            .stopped()
            .or_else(|| self.group.stopped())
    }

    /// Whether a node is running with a different disk from the one that the cluster knows.
    pub(crate) fn has_lost_its_disk(&self, node: NodeId) -> bool {
        self.newcomer
            .has_lost_its_disk(node.0, self.group.exchange.now())
    }

    /// Transfers leadership to the voter with the longest log, if this node leads and another voter is eligible.
    pub(crate) async fn transfer_leadership(&self, is_eligible: impl Fn(NodeId) -> bool) {
        if self.group.leader().0 != Leader::Me || self.stopped().is_some() {
            return;
        }
        let members = self.members();
        let others = members.iter().filter(|member| {
            member.is_voter
                && member.node != self.node
                && member.matched.is_some()
                && is_eligible(member.node)
        });
        let Some(successor) =
            others.max_by_key(|member| (member.matched, std::cmp::Reverse(member.node)))
        else {
            return;
        };
        let trigger = self.group.raft.trigger();
        let transfer = trigger.transfer_leader(successor.node.0);
        if self.group.scope(transfer).await.is_err() {
            return;
        }
        let mut raft = self.clone();
        let over =
            async { while raft.group.leader().0 == Leader::Me && raft.group.changed().await {} };
        if TypeConfig::timeout(TRANSFER_TIMEOUT, over).await.is_err() {
            tracing::warn!(heir = %successor.node, "the leadership transfer timed out; the other nodes will elect a leader");
        }
    }
}

/// Raft's settings: all times derive from the failure detection timeout.
fn config(detect: Duration) -> Config {
    let permille = |n: u64| (detect.as_millis() as u64 * n / 1000).max(n / 40);
    let mut config = Config {
        cluster_name: "banyan".to_owned(),
        heartbeat_interval: permille(80),
        // openraft starts no election: see `election_timer`. These are how long a vote is waited for, and how long a leader takes
        // entries after a majority has last answered it.
        enable_elect: false,
        election_timeout_min: permille(1000) * u64::from(election::VOTE_TIMEOUT_FACTOR),
        election_timeout_max: LEAD_MS,
        enable_pre_vote: Some(true),
        enable_leader_restore: Some(false),
        max_payload_entries: PAYLOAD_ENTRIES_MAX,
        // Snapshots are asked for by the log's length in bytes.
        snapshot_policy: SnapshotPolicy::Never,
        ..Config::default()
    };
    if planted("leader-restored") {
        config.enable_leader_restore = Some(true);
    }
    config
}

/// The recovered snapshot's position in the log.
pub(crate) struct RecoveredSnapshot(Option<(machine::Label, machine::SnapshotFile)>);

/// After this timeout, the remaining nodes elect a leader by themselves.
const TRANSFER_TIMEOUT: Duration = Duration::from_millis(500);
/// A hundred years. No read relies on leadership alone, so safety does not depend on this value.
const LEAD_MS: u64 = 100 * 365 * 86_400_000;
const ELECTION_MAX: Duration = Duration::from_secs(30);
/// Without links there are no failures to detect, so Raft's clock may tick slowly.
const ALONE: Duration = Duration::from_secs(7);
/// Entries in one request to a follower.
const PAYLOAD_ENTRIES_MAX: u64 = 128;
