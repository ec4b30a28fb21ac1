//! Membership changes: a joining node catches up as a learner, then becomes a voter if there are few enough.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;

use env::Purpose;
use futures::channel::oneshot;
use futures::future::{Either, select};
use machine::museum::planted;
use openraft::async_runtime::WatchReceiver;
use openraft::error::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::type_config::TypeConfigExt;
use openraft::{ChangeMembers, RaftMetrics, ServerState};
use record::NodeId;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::frame::{Answer, Request};
use super::types::{Place, TypeConfig};
use super::voters::{self, VOTERS_MAX};
use super::{Leader, Raft};

type Metrics = RaftMetrics<TypeConfig>;

/// A member of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Member {
    /// Which node.
    pub node: NodeId,
    /// Its cluster address; a cluster of one needs none.
    pub at: Option<SocketAddr>,
    /// Whether it is a voter rather than a learner.
    pub is_voter: bool,
    /// Up to where its log is known to be the leader's; known to the leader only.
    pub matched: Option<u64>,
}

/// A change of the members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Change {
    /// Adds a node.
    Join(NodeId, SocketAddr),
    /// Removes a node.
    Remove(NodeId),
}

/// Why the members did not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ChangeError {
    /// There is no leader, or it is unreachable.
    #[error("no leader can be reached: the members can't change without a majority of the voters")]
    NoLeader,
    /// Another change is in progress.
    #[error("the members are changing already; try again when that is done")]
    Busy,
    /// The cluster would have no voter left.
    #[error("this is the last voter: a cluster can't be without one")]
    LastVoter,
    /// The node is no member.
    #[error("node {0} is no member")]
    Unknown(NodeId),
    /// Consensus has stopped on the node that leads.
    #[error("the leader has stopped; its log says why")]
    Stopped,
    /// The node that is to join can't be reached by the leader.
    #[error("node {0} does not answer")]
    Silent(NodeId),
    /// The id is that of another disk, which was lost or whose node was removed.
    #[error(
        "the id {node} was used before, and an id is that of one disk for ever: set id = {next} in [node] of its file, start it \
         with an empty data_dir, and join it as {next}"
    )]
    Used {
        /// Which id.
        node: NodeId,
        /// The lowest that is free.
        next: NodeId,
    },
}

impl Raft {
    /// The members, by id.
    pub(crate) fn members(&self) -> Vec<Member> {
        let metrics = self.group.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        let matched = |id| {
            metrics
                .replication
                .as_ref()
                .and_then(|all| all.get(&id).copied().flatten())
        };
        let member = |(id, place): (&u64, &Place)| Member {
            node: NodeId(*id),
            at: place.at,
            is_voter: voters.contains(id),
            matched: if *id == self.node.0 {
                metrics.last_log_index
            } else {
                matched(*id).map(|at| at.index)
            },
        };
        membership.nodes().map(member).collect()
    }

    /// Changes the members; this node leads. The change continues even if the caller stops waiting: a half-done change
    /// needs both the old and the new majority.
    pub(crate) async fn change(&self, change: Change) -> Result<(), ChangeError> {
        let (sender, receiver) = oneshot::channel();
        let raft = self.clone();
        let task = async move {
            let result = raft.group.scope(raft.change_here(change)).await;
            // The caller may have stopped waiting.
            let _ = sender.send(result);
        };
        self.group.ambient.spawn("members", Box::pin(task));
        receiver.await.unwrap_or(Err(ChangeError::Stopped))
    }

    /// Asks another node, which leads, to change the members.
    pub(crate) async fn change_at(
        &self,
        leader: NodeId,
        change: Change,
    ) -> Result<(), ChangeError> {
        let mut raft = self.clone();
        let deposed = async {
            while raft.group.leader().0 == Leader::Other(leader) && raft.group.changed().await {}
        };
        let answer = self
            .group
            .exchange
            .open(leader.0)
            .once(Purpose::Raft, Request::Change(change));
        // A deposed leader may never respond.
        match select(pin!(answer), pin!(deposed)).await {
            Either::Left((Some(Answer::Changed(result)), _)) => result,
            _ => Err(ChangeError::NoLeader),
        }
    }

    /// Whether a change was left half done: its leader lost the lead.
    pub(crate) fn is_joint_config(&self) -> bool {
        self.group
            .server
            .borrow_watched()
            .membership_config
            .membership()
            .get_joint_config()
            .len()
            > 1
    }

    /// Ends a change that was left half done.
    pub(crate) async fn end_change(&self) {
        let none = ChangeMembers::AddVoterIds(BTreeSet::new());
        let ended = self
            .group
            .scope(self.group.raft.change_membership(none, true));
        match TypeConfig::timeout(CHANGE_TIMEOUT, ended).await {
            Ok(Ok(_)) => tracing::info!("completed an interrupted membership change"),
            // Upkeep retries it.
            Ok(Err(error)) => {
                tracing::warn!(%error, "can't complete an interrupted membership change; trying again")
            }
            Err(_) => {
                tracing::warn!(
                    "can't complete an interrupted membership change: no majority of the voters responds"
                )
            }
        }
    }

    /// The members that may vote. One that a join token has admitted waits until three nodes run: two voters would fail
    /// with either of them, such as a newcomer whose set-up is abandoned.
    fn candidates(&self) -> Vec<Member> {
        let mut members = self.members();
        self.replica.read(|state| {
            let runs = |member: &&Member| state.node(member.node).is_some_and(|node| node.alive);
            if members.iter().filter(runs).count() < 3 {
                let reserved = state.join_tokens().reserved();
                members.retain(|member| member.is_voter || !reserved.contains_key(&member.node));
            }
        });
        members
    }

    /// Changes the voters if this node leads and a different set should vote.
    pub(crate) async fn adjust_voters(&self) {
        if self.group.leader().0 != Leader::Me || self.is_joint_config() {
            return;
        }
        let members = self.candidates();
        let now = self.replica.time();
        let wanted = self
            .replica
            .read(|state| voters::wanted(now, state, &members, self.node.0));
        let Some(voters) = wanted else { return };
        tracing::info!(?voters, "changing the set of voters");
        let change = ChangeMembers::ReplaceAllVoters(voters);
        // Upkeep completes a half-done change; a refused change is retried.
        let changed = self
            .group
            .scope(self.group.raft.change_membership(change, true));
        match TypeConfig::timeout(CHANGE_TIMEOUT, changed).await {
            Ok(Ok(_)) => {}
            Ok(Err(error)) => {
                tracing::info!(%error, "the change of voters was refused; trying again")
            }
            Err(_) => tracing::warn!("the change of voters timed out: too few voters respond"),
        }
    }

    /// Waits until a learner has caught up, since a lagging voter would delay commits. A new learner that never
    /// responds is removed again.
    async fn await_learner(&self, node: NodeId, is_new: bool) -> Result<(), ChangeError> {
        let metrics = self.group.raft.metrics();
        let target = metrics.borrow_watched().last_log_index;
        // Only a leader knows the learner's progress.
        let is_gone = |metrics: &Metrics| {
            metrics.state != ServerState::Leader
                || metrics
                    .membership_config
                    .membership()
                    .get_node(&node.0)
                    .is_none()
        };
        let matched = |metrics: &Metrics| {
            metrics
                .replication
                .as_ref()
                .and_then(|all| all.get(&node.0).copied().flatten())
                .map(|at| at.index)
        };
        let began = self.group.exchange.now();
        let responds = async |within| {
            let wait = self.group.raft.wait(Some(within));
            wait.metrics(
                |metrics| is_gone(metrics) || matched(metrics).is_some(),
                "the node answers",
            )
            .await
            .is_ok()
        };
        // A node that is sent a snapshot matches no entry until it has installed that.
        let has_responded = responds(FIRST_RESPONSE_MAX).await
            || (self.group.exchange.takes_snapshot(node.0, began) && responds(SNAPSHOT_MAX).await);
        if !has_responded {
            if is_new {
                let removal = ChangeMembers::RemoveNodes(BTreeSet::from([node.0]));
                self.group
                    .raft
                    .change_membership(removal, true)
                    .await
                    .map_err(to_change_error)?;
            }
            return Err(ChangeError::Silent(node));
        }
        let caught_up = self.group.raft.wait(None);
        let caught_up = caught_up
            .metrics(
                |metrics| is_gone(metrics) || matched(metrics) >= target,
                "the node has the log",
            )
            .await;
        caught_up.map(drop).map_err(|_| ChangeError::Stopped)
    }

    async fn change_here(&self, change: Change) -> Result<(), ChangeError> {
        let members = self.members();
        let known = |node| members.iter().find(|member| member.node == node);

        match change {
            Change::Join(node, at) => {
                let place = Place { at: Some(at) };
                let (is_used, next) = self.is_used(node);
                if is_used && (known(node).is_none() || self.has_lost_its_disk(node)) {
                    return Err(ChangeError::Used {
                        node,
                        next: NodeId(next),
                    });
                }
                if known(node).is_some_and(|member| member.at != Some(at)) {
                    let moved = ChangeMembers::SetNodes(BTreeMap::from([(node.0, place.clone())]));
                    self.group
                        .raft
                        .change_membership(moved, true)
                        .await
                        .map_err(to_change_error)?;
                }
                if known(node).is_some_and(|member| member.is_voter) {
                    // It is a voter already in the joint configuration, but its join is complete only after that.
                    return if self.is_joint_config() {
                        Err(ChangeError::Busy)
                    } else {
                        Ok(())
                    };
                }
                self.group
                    .raft
                    .add_learner(node.0, place, false)
                    .await
                    .map_err(to_change_error)?;
                self.await_learner(node, known(node).is_none()).await?;
                // `adjust_voters` promotes these, two at once if there is only one voter.
                if self
                    .replica
                    .read(|state| state.join_tokens().reserved().contains_key(&node))
                {
                    return Ok(());
                }
                // Count again: another node may have become a voter while this one caught up.
                let voters = self
                    .members()
                    .iter()
                    .filter(|member| member.is_voter)
                    .count();
                if voters < VOTERS_MAX {
                    let voter = ChangeMembers::AddVoterIds(BTreeSet::from([node.0]));
                    self.group
                        .raft
                        .change_membership(voter, true)
                        .await
                        .map_err(to_change_error)?;
                }
            }
            // A removal would also complete the pending change, and would drop the members that were only to lose their
            // vote. So complete it here first: a leader that is itself being removed may run no upkeep to do so.
            Change::Remove(_) if self.is_joint_config() => {
                if planted("half-change-kept") {
                    return Err(ChangeError::Busy);
                }
                self.end_change().await;
                return Err(ChangeError::Busy);
            }
            Change::Remove(node) => {
                let ids = BTreeSet::from([node.0]);
                let member = known(node).ok_or(ChangeError::Unknown(node))?;
                let removal = if member.is_voter {
                    ChangeMembers::RemoveVoters(ids)
                } else {
                    ChangeMembers::RemoveNodes(ids)
                };
                self.group
                    .raft
                    .change_membership(removal, false)
                    .await
                    .map_err(to_change_error)?;
            }
        }
        Ok(())
    }
}

fn to_change_error(error: RaftError<TypeConfig, ClientWriteError<TypeConfig>>) -> ChangeError {
    let RaftError::APIError(error) = error else {
        return ChangeError::Stopped;
    };
    match error {
        ClientWriteError::ForwardToLeader(_) | ClientWriteError::LogEntryDiscarded(_) => {
            ChangeError::NoLeader
        }
        ClientWriteError::PreconditionFailed(_) => ChangeError::Busy,
        ClientWriteError::ChangeMembershipError(error) => match error {
            ChangeMembershipError::EmptyMembership(_) => ChangeError::LastVoter,
            ChangeMembershipError::LearnerNotFound(missing) => {
                ChangeError::Unknown(NodeId(missing.node_id))
            }
            _ => ChangeError::Busy,
        },
    }
}

/// The timeout for a joining node's first response.
const FIRST_RESPONSE_MAX: Duration = Duration::from_secs(8);
/// The additional time allowed to receive and install a snapshot.
const SNAPSHOT_MAX: Duration = Duration::from_secs(600);
const CHANGE_TIMEOUT: Duration = Duration::from_secs(2);
