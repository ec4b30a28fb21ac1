//! One Raft group on one node: what the main group and a shard have in common.

use std::collections::{BTreeMap, BTreeSet};
use std::future::{Future, ready};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Context;
use std::time::Duration;

use ::machine::museum::planted;
use env::Purpose;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use openraft::async_runtime::WatchReceiver;
use openraft::metrics::RaftServerMetrics;
use openraft::raft::{AppendEntriesRequest, ClientWriteResult, TransferLeaderRequest, VoteRequest};
use openraft::type_config::alias::WatchReceiverOf;
use openraft::{Config, ServerState};
use record::NodeId;

use super::exchange::Exchange;
use super::frame::{Answer, Frame, Request};
use super::machine::Machine;
use super::network::Network;
use super::pending_answers::{PendingAnswer, PendingAnswers};
use super::runtime::Ambient;
use super::snapshot_transfer::Inbox;
use super::store::Store;
use super::types::{self, Callback, Entry, OnResult, Submitted, TypeConfig};
use super::{Leader, Received, RecoveredSnapshot, Stopped};
use crate::command::Stamped;
use crate::log::Log;
use crate::model::shard::{FrozenCalls, FrozenRange, ShardId};
use crate::replica::Replicated;
use crate::seams::Seams;

/// A node's part in one group.
#[derive(Clone)]
pub(crate) struct Group {
    pub(super) raft: openraft::Raft<TypeConfig, Machine>,
    pub(super) ambient: Arc<Ambient>,
    pub(super) exchange: Arc<Exchange>,
    pub(super) server: WatchReceiverOf<TypeConfig, RaftServerMetrics<TypeConfig>>,
    pub(super) log: Log,
    inbox: Inbox,
    rounds_led: Arc<AtomicU64>,
    node: NodeId,
}

/// The parameters with which a node starts in a group.
pub(crate) struct GroupParams {
    pub(crate) node: NodeId,
    pub(crate) shard: ShardId,
    pub(crate) detect: Duration,
    pub(crate) entries_kept: u64,
    pub(crate) log: Log,
    pub(crate) seams: Seams,
    pub(crate) rng: machine::Rng,
    pub(crate) replicated: Arc<dyn Replicated>,
    pub(crate) snapshot: RecoveredSnapshot,
}

impl Group {
    /// Starts the group, and applies what is known to be committed.
    pub(super) async fn start(
        params: GroupParams,
        config: Config,
        first_ticket: u64,
    ) -> Result<Group, Stopped> {
        let GroupParams {
            node,
            shard,
            detect,
            entries_kept,
            log,
            seams,
            rng,
            replicated,
            snapshot,
        } = params;
        let Seams {
            clock,
            spawn,
            disk,
            frames,
            ..
        } = seams;
        let config = Config {
            max_in_snapshot_log_to_keep: entries_kept,
            ..config
        };
        let config = Arc::new(config.validate().map_err(|error| Stopped::new(&error))?);
        let ambient = Ambient::new(spawn.clone(), rng);
        let store = Store::new(log.clone(), frames.is_some().then_some(node));
        let exchange = Exchange::new(shard, frames, clock, spawn.clone(), first_ticket);
        let network = Network {
            exchange: exchange.clone(),
            disk: disk.clone(),
            response_timeout: detect,
        };
        let inbox = Inbox::new(disk.clone(), replicated.clone(), spawn);
        let machine = Machine::new(replicated, exchange.clone(), disk, snapshot.0);
        let started = openraft::Raft::new(node.0, config, network, store, machine);
        let raft = ambient
            .scope(started)
            .await
            .map_err(|error| Stopped::new(&error))?;
        Ok(Group {
            server: raft.server_metrics(),
            raft,
            ambient,
            exchange,
            log,
            inbox,
            rounds_led: Arc::default(),
            node,
        })
    }

    /// Starts a group without ticks or heartbeats: its leader leads until [`Group::campaign`] is called on another
    /// node.
    pub(crate) async fn start_without_heartbeats(
        mut params: GroupParams,
    ) -> Result<Group, Stopped> {
        let mut config = Config {
            enable_tick: false,

            // Only the main log detects a rolled-back disk. If one passes that check, the shard's leader resends what it lost.
            allow_log_reversion: Some(true),
            ..super::config(params.detect)
        };
        if planted("shard-log-not-given-again") {
            config.allow_log_reversion = Some(false);
        }
        let first_ticket = params.rng.next_u64();
        let group = Group::start(params, config, first_ticket).await?;
        group.exchange.followers.use_minimal_quorum();
        Ok(group)
    }

    /// Stands for election among these voters, or founds their group, once a majority has responded with a log no
    /// longer than this node's. So a lagging or partitioned node raises no term.
    ///
    /// Returns whether the group waits for its founder: a majority has no entry, and this node has voted, after which
    /// openraft lets it neither found the group nor stand.
    pub(crate) async fn campaign(self, voters: Vec<NodeId>) -> bool {
        let known = || {
            self.scope(
                self.raft
                    .with_raft_state(|state| (*state.vote_ref(), state.log_ids.last().copied())),
            )
        };
        let Ok((vote, last)) = known().await else {
            return false;
        };
        let ask = |voter: &NodeId| {
            self.exchange.open(voter.0).once(
                Purpose::Raft,
                Request::PreVote(VoteRequest::new(vote, last)),
            )
        };
        let answers: FuturesUnordered<_> = voters
            .iter()
            .filter(|voter| **voter != self.node)
            .map(ask)
            .collect();
        let willing = answers.filter(|answer| {
            ready(matches!(answer, Some(Answer::Voted(vote)) if vote.last_log_id <= last))
        });
        let needed = voters.len() / 2;
        if willing.take(needed).count().await < needed
            || !known().await.is_ok_and(|(now, _)| now == vote)
        {
            return false;
        }
        let members: BTreeMap<_, _> = voters
            .iter()
            .map(|voter| (voter.0, types::Place { at: None }))
            .collect();
        if last.is_some() {
            if vote.leader_id.node_id == self.node.0 {
                // A restarted leader has one vote on disk and another in memory. openraft refuses it a leadership
                // transfer until an ordinary election has reconciled them. If Raft has stopped, the node exits.
                let _ = self.scope(self.raft.trigger().elect(false)).await;
            }
            self.replace_leader().await;
        } else if let Err(error) = self.scope(self.raft.initialize(members)).await {
            tracing::debug!(%error, "another node founds the group");
            return self.log.last().is_none();
        }
        false
    }

    /// Submits a batch to the log. `on_result` receives whether it was applied; it is not if this node does not lead.
    pub(crate) async fn submit(
        &self,
        stamped: Arc<Stamped>,
        round: u64,
        on_result: OnResult,
    ) -> Result<(), Stopped> {
        let callback = Callback {
            batch: Submitted {
                round,
                node: stamped.batch.node,
                incarnation: stamped.batch.incarnation,
                seq: stamped.batch.seq,
            },
            on_result,
            is_applied: ClientWriteResult::<TypeConfig>::is_ok,
        };
        let written = self.raft.client_write_ff(Entry(stamped), Some(callback));
        self.ambient
            .scope(written)
            .await
            .map_err(|error| Stopped::new(&error))
    }

    /// Counts a round of batches that this node submits.
    pub(crate) fn count_round(&self) {
        self.rounds_led.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn rounds_led(&self) -> u64 {
        self.rounds_led.load(Ordering::Relaxed)
    }

    /// Sends a batch to the node that leads; `false` if it is lost.
    pub(crate) fn propose_to(&self, leader: NodeId, stamped: Arc<Stamped>) -> bool {
        self.exchange
            .send(leader.0, Purpose::Raft, &Frame::Propose(stamped))
    }

    /// A function that notifies a node that its batch did not reach the log. Unlike the group, it does not keep Raft
    /// alive, so Raft may hold it.
    pub(crate) fn refuser(&self) -> impl Fn(NodeId, record::Incarnation, u64) + use<> {
        let exchange = self.exchange.clone();
        move |node, incarnation, seq| {
            // If this frame is lost, the node's resend timer covers it.
            exchange.send(node.0, Purpose::Raft, &Frame::Refused(incarnation, seq));
        }
    }

    /// Asks a replica of a shard for frozen calls.
    pub(crate) fn ask_frozen(&self, node: NodeId, range: FrozenRange) {
        self.exchange
            .send(node.0, Purpose::Snapshot, &Frame::WantsFrozen(range));
    }

    /// Responds to that.
    pub(crate) fn answer_frozen(
        &self,
        node: NodeId,
        range: FrozenRange,
        calls: Option<FrozenCalls>,
    ) {
        self.exchange
            .send(node.0, Purpose::Snapshot, &Frame::Frozen(range, calls));
    }

    /// The current leader and term.
    pub(crate) fn leader(&self) -> (Leader, u64) {
        let server = self.server.borrow_watched();
        let leader = match server.current_leader {
            Some(leader) if leader != self.node.0 => Leader::Other(NodeId(leader)),
            Some(_) if server.state == ServerState::Leader => Leader::Me,
            _ => Leader::Unknown,
        };
        (leader, server.vote.leader_id.term)
    }

    /// Waits until the leader or the members change. `false` once Raft has stopped.
    pub(crate) async fn changed(&mut self) -> bool {
        self.server.changed().await.is_ok()
    }

    /// Applies the current set of voters: they are the first to receive entries, and to write them.
    pub(crate) fn note_voters(&self) {
        let server = self.server.borrow_watched();
        let membership = server.membership_config.membership();
        let mut voters: BTreeSet<u64> = membership.voter_ids().collect();
        let only_learns =
            !voters.remove(&self.node.0) && membership.get_node(&self.node.0).is_some();
        self.log
            .set_deferred(only_learns && server.state != ServerState::Leader);
        self.exchange.followers.set_voters(voters);
    }

    /// Creates the queue of pending responses to other nodes' requests.
    pub(crate) fn answers(&self) -> PendingAnswers {
        PendingAnswers::new(self.exchange.clone())
    }

    /// The link to a node is gone.
    pub(crate) fn lost(&self, node: NodeId) {
        self.exchange.lost(node.0);
    }

    /// Runs a task that the node needs to send or receive: if it panics, this node stops taking part in consensus.
    pub(crate) async fn run_critical(self, name: &'static str, task: impl Future<Output = ()>) {
        self.ambient.watch(name, task).await;
    }

    /// Runs a task that may call into Raft.
    pub(crate) async fn scope<F: Future>(&self, task: F) -> F::Output {
        self.ambient.scope(task).await
    }

    /// Asks for a snapshot; the log before it goes once it is on disk.
    pub(crate) async fn snapshot(&self) -> Result<(), Stopped> {
        let asked = async { self.raft.trigger().snapshot().await };
        self.ambient
            .scope(asked)
            .await
            .map_err(|error| Stopped::new(&error))
    }

    /// Stands for election in the place of a leader whose process has ended, as if it had handed over its lead:
    /// the others vote without waiting for its silence. Votes need no such wait to be safe.
    pub(crate) async fn replace_leader(&self) {
        let known = self.raft.with_raft_state(|state| *state.vote_ref());
        let stand = async {
            // The old leader's last log id is unknown. A voter with a longer log still rejects this candidate.
            let request = TransferLeaderRequest::new(known.await.ok()?, self.node.0, None);
            self.raft.handle_transfer_leader(request).await.ok()
        };
        // One that stops or has voted since need not stand.
        let _ = self.ambient.scope(stand).await;
    }

    /// Stops the group. Uncommitted entries are recovered at the next start.
    pub(crate) async fn stop(&self) {
        // openraft may panic when a failed core is queried after an earlier query was abandoned, so a failed core is
        // not shut down.
        if self.stopped().is_none() {
            // Whether it stops of itself meanwhile makes no difference.
            let _ = self.ambient.scope(self.raft.shutdown()).await;
        }
    }

    /// Handles a frame for this group. Calls `on_pre_vote` if it is another node's pre-vote request.
    pub(crate) fn receive(
        &self,
        answers: &mut PendingAnswers,
        from: NodeId,
        bytes: &[u8],
        cx: &mut Context<'_>,
        on_pre_vote: impl FnOnce(),
    ) -> Option<Received> {
        self.dispatch(answers, from, bytes, cx, |request| {
            if matches!(request, Request::PreVote(_)) {
                on_pre_vote();
            }
            Box::pin(self.clone().answer(from, request))
        })
    }

    /// Handles a frame for this group, with `answer` to respond to requests.
    pub(super) fn dispatch(
        &self,
        answers: &mut PendingAnswers,
        from: NodeId,
        bytes: &[u8],
        cx: &mut Context<'_>,
        answer: impl FnOnce(Request) -> PendingAnswer,
    ) -> Option<Received> {
        match Frame::decode(bytes) {
            Ok(Frame::Ask(ticket, request)) => answers.take(from.0, ticket, answer(request), cx),
            Ok(Frame::Answer(ticket, answer)) => self.exchange.answered(from.0, ticket, answer),
            Ok(Frame::Propose(stamped)) => return Some(Received::Proposed(stamped)),
            Ok(Frame::Refused(incarnation, seq)) => {
                return Some(Received::Refused(incarnation, seq));
            }
            Ok(Frame::Lease(ask)) => return Some(Received::Asked(ask)),
            Ok(Frame::Leased(answer)) => return Some(Received::Leased(answer)),
            Ok(Frame::Missing(span)) => return Some(Received::Missing(span)),
            Ok(Frame::Found(lines)) => return Some(Received::Found(lines)),
            Ok(Frame::MissingAudit(span)) => return Some(Received::MissingAudit(span)),
            Ok(Frame::FoundAudit(lines)) => return Some(Received::FoundAudit(lines)),
            Ok(Frame::Kept(upto)) => return Some(Received::Kept(upto)),
            Ok(Frame::WantsRollups(wanted)) => return Some(Received::WantsRollups(wanted)),
            Ok(Frame::Rollups(found)) => return Some(Received::Rollups(found)),
            Ok(Frame::WantsFrozen(range)) => return Some(Received::WantsFrozen(range)),
            Ok(Frame::Frozen(range, calls)) => return Some(Received::Frozen(range, calls)),
            Err(error) => answers.log_undecodable(from.0, error),
        }
        None
    }

    /// Computes the response to a request; `None` if Raft has stopped.
    pub(super) async fn answer(self, from: NodeId, request: Request) -> Option<Answer> {
        let raft = &self.raft;
        match &request {
            Request::Append(request) if !request.entries.is_empty() => self.settle(request),
            Request::Mention(_) => {}
            // A heartbeat or a candidate is answered once all before it is on disk.
            _ => self.log.flush(),
        }
        match request {
            Request::Append(request) => raft
                .append_entries(request)
                .await
                .ok()
                .map(Answer::Appended),
            Request::Mention(request) => {
                let answer = raft.append_entries(request).await.ok();
                answer
                    .filter(|answer| !answer.is_success())
                    .map(Answer::Appended)
            }
            Request::Vote(request) => raft.vote(request).await.ok().map(Answer::Voted),
            Request::PreVote(request) => raft.pre_vote(request).await.ok().map(Answer::Voted),
            Request::Transfer(request) => raft
                .handle_transfer_leader(request)
                .await
                .ok()
                .map(Answer::Transferred),
            Request::Chunk(chunk) => Some(self.inbox.take(from, chunk).await),
            Request::Delivered(delivered) => self.inbox.install(from, raft, delivered).await,
            // About the members of the cluster.
            Request::Change(_) | Request::Meet(_) | Request::Inquire(_) => None,
        }
    }

    /// A shard follower that is not close receives entries after their commit, for its own calls, so no commit waits
    /// for its disk. In the main group such a follower receives entries rarely anyway.
    fn settle(&self, request: &AppendEntriesRequest<TypeConfig>) {
        let settled = request.leader_commit.map_or(0, |at| at.index + 1);
        if self.exchange.shard != ShardId::MAIN {
            self.log.set_settled(settled);
        }
    }

    /// Why it has stopped, if it has.
    pub(crate) fn stopped(&self) -> Option<Stopped> {
        if let Some(why) = self.ambient.broken() {
            return Some(Stopped::new(&why));
        }
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.running_state.as_ref().err().map(Stopped::new)
    }
}
