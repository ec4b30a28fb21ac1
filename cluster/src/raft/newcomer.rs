//! Start-up of a node with an empty disk. It can't distinguish the cluster's first start from the loss of its disk, and
//! in the second case a vote could break its earlier promises. So it queries the nodes that it can reach.
//!
//! It founds a cluster, or votes in its first election, only when every other node in `peers` has reported an empty
//! disk too: anything ever committed would be on one of them. Otherwise it waits without a vote for entries from a
//! leader in whose cluster its id was never used. A node id is bound to one disk (openraft's FAQ, on reused ids).

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use ::machine::Instant;
use ::machine::museum::planted;
use env::{Disk, DiskOp, Lane, Peer, Purpose};
use futures::future::join_all;
use openraft::type_config::TypeConfigExt;
use record::NodeId;
use serde::{Deserialize, Serialize};

use super::frame::{Answer, Request};
use super::rollback_guard::{check_disk_age, may_respond};
use super::types::{self, TypeConfig};
use super::{Leader, Raft, Stopped};
use crate::codec;
use crate::log::{perform, read_file};

/// A message for the operator about what a starting node is waiting for; empty once it is not. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Waiting(Arc<Mutex<String>>);

impl Waiting {
    /// The message.
    pub fn message(&self) -> String {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Sets the message, and logs it if it has changed.
    pub(crate) fn set(&self, message: String) {
        if planted("newcomer-says-nothing") {
            return;
        }
        let mut current = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if *current != message {
            if !message.is_empty() {
                tracing::warn!("{message}");
            }
            *current = message;
        }
    }
}

/// The disk's id, and the disks with which it founds a cluster. Durable before any message depends on it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Origin {
    /// Drawn when the disk was empty.
    disk: u64,
    /// The founders' disks, this one among them; empty: it founds nothing.
    founders: BTreeMap<u64, u64>,
}

/// Another node's response to a node with an empty disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Met {
    /// Its disk is empty too, and is this one.
    Empty(u64),
    /// They found a cluster together, these disks.
    Together(BTreeMap<u64, u64>),
    /// It is of a cluster.
    Cluster {
        /// Whether the asker's id was used in it.
        is_used: bool,
        /// The lowest id above all that were used.
        next: u64,
        /// Whether it leads, and knows all that was committed before.
        leads: bool,
    },
}

impl Met {
    /// Whether it may give the asker its log.
    fn can_replicate(&self) -> bool {
        matches!(
            self,
            Met::Cluster {
                is_used: false,
                leads: true,
                ..
            }
        )
    }
}

/// The start-up state of a node that is not yet an established member.
pub(super) struct Newcomer {
    disk: Arc<dyn Disk>,
    origin: Mutex<Origin>,
    /// It has state to lose, or was admitted: it is an ordinary member.
    settled: AtomicBool,
    /// A leader may replicate to it.
    accepts_entries: AtomicBool,
    /// The nodes that have sent a request, and so can be queried.
    requesters: Mutex<BTreeSet<u64>>,
    /// The nodes that came back with another disk, and the time of their last such request.
    lost: Mutex<BTreeMap<u64, Instant>>,
    waiting: Waiting,
}

impl Newcomer {
    /// Reads the disk's origin file, or creates one. A node without links has no peers to query.
    pub(super) async fn open(
        disk: Arc<dyn Disk>,
        rng: &mut ::machine::Rng,
        (is_empty, linked): (bool, bool),
        waiting: Waiting,
    ) -> io::Result<Newcomer> {
        let exists = disk.list()?.iter().any(|file| file.name == FILE);
        let invalid = |error| io::Error::new(io::ErrorKind::InvalidData, error);
        let origin: Option<Origin> = if exists {
            Some(codec::decode(&read_file(&*disk, FILE)?).map_err(invalid)?)
        } else {
            None
        };
        // A founder without a log has lost it, and now counts as a different disk.
        let origin = origin.filter(|origin| !is_empty || origin.founders.is_empty());
        // A data directory that predates origin files belongs to a member.
        let settled = !linked || (origin.is_none() && !is_empty);
        let newcomer = Newcomer {
            disk,
            origin: Mutex::new(origin.clone().unwrap_or_default()),
            settled: AtomicBool::new(settled),
            accepts_entries: AtomicBool::default(),
            requesters: Mutex::default(),
            lost: Mutex::default(),
            waiting,
        };
        if !settled && origin.is_none() {
            newcomer
                .write(Origin {
                    disk: rng.next_u64(),
                    founders: BTreeMap::new(),
                })
                .await?;
        }
        Ok(newcomer)
    }

    async fn write(&self, origin: Origin) -> io::Result<()> {
        let mut bytes = Vec::new();
        codec::encode(&origin, &mut bytes);
        let chunks = Box::new(std::iter::once(bytes));
        perform(
            &*self.disk,
            Lane::Bulk,
            DiskOp::WriteWhole {
                file: FILE.into(),
                chunks,
            },
        )
        .await?;
        *lock(&self.origin) = origin;
        Ok(())
    }

    /// The node's disk.
    pub(super) fn disk(&self) -> &dyn Disk {
        &*self.disk
    }

    /// Whether a node with an already used id has recently reported an empty disk: it is running, but is not the node
    /// that the cluster knows.
    pub(super) fn has_lost_its_disk(&self, node: u64, now: Instant) -> bool {
        lock(&self.lost)
            .get(&node)
            .is_some_and(|at| now.since(*at) < LOST_FOR)
    }
}

impl Raft {
    /// Whether this node may respond to a Raft request: for a vote, or to append entries.
    pub(super) async fn accepts(&self, from: NodeId, request: &Request) -> bool {
        if !may_respond(self, from, request).await {
            return false;
        }
        if planted("newcomer-votes") {
            return true;
        }
        let newcomer = &self.newcomer;
        let is_vote = matches!(
            request,
            Request::Vote(_) | Request::PreVote(_) | Request::Transfer(_)
        );
        if newcomer.settled.load(Ordering::Relaxed)
            || (!is_vote && newcomer.accepts_entries.load(Ordering::Relaxed))
        {
            return true;
        }
        if !lock(&newcomer.origin).founders.is_empty()
            || self.group.raft.is_initialized().await.unwrap_or(false)
        {
            newcomer.settled.store(true, Ordering::Relaxed);
            return true;
        }
        lock(&newcomer.requesters).insert(from.0);
        if is_vote {
            return false;
        }
        // Accept entries only from a leader in whose cluster this id was never used.
        let answers = self.ask(vec![from.0]).await;
        let can_replicate = answers.values().any(Met::can_replicate);
        if can_replicate {
            newcomer.accepts_entries.store(true, Ordering::Relaxed);
        }
        can_replicate
    }

    /// Answers a node whose disk is empty.
    pub(super) async fn meet(&self, from: NodeId, disk: u64) -> Option<Answer> {
        let is_initialized = self.group.raft.is_initialized().await.ok()?;
        let has_voted = self
            .group
            .raft
            .with_raft_state(|state| state.vote_ref().leader_id.term > 0)
            .await
            .ok()?;
        let origin = lock(&self.newcomer.origin).clone();
        if origin.founders.get(&from.0) == Some(&disk) {
            return Some(Answer::Met(Met::Together(origin.founders)));
        }
        if !is_initialized && !has_voted {
            return Some(Answer::Met(Met::Empty(origin.disk)));
        }
        let (is_used, next) = self.is_used(from);
        let (leader, term) = self.group.leader();
        let leads = leader == Leader::Me && self.replica.term() == term;
        if is_used
            && lock(&self.newcomer.lost)
                .insert(from.0, self.group.exchange.now())
                .is_none()
        {
            tracing::warn!(
                node = from.0,
                "a node came back with an empty disk and has no vote: `banyan node remove {from} --force`, then give it the \
                 id {next} in its file, and `banyan node join` it"
            );
        }
        Some(Answer::Met(Met::Cluster {
            is_used,
            next,
            leads,
        }))
    }

    /// Whether an id was ever used in this cluster, and the lowest one above all that were.
    pub(crate) fn is_used(&self, node: NodeId) -> (bool, u64) {
        let members = self.members();
        let is_voter = members
            .iter()
            .any(|member| member.node == node && member.is_voter);
        let (has_booted, last) = self
            .replica
            .read(|state| (state.has_booted(node), state.last_id()));
        let last = members.iter().map(|member| member.node).chain(last).max();
        let mut is_used = is_voter || has_booted;
        if planted("used-id-taken-again") {
            is_used = false;
        }
        (is_used, last.map_or(1, |last| last.0 + 1))
    }

    /// Checks that the disk is not an older copy. If it is empty, founds a cluster or waits to join one.
    pub(crate) async fn discover_cluster(self, peers: Vec<Peer>, joins: bool) {
        // If Raft has stopped, the task that waits for the boot reports why.
        if self.group.scope(check_disk_age(&self)).await.is_err()
            || self.newcomer.settled.load(Ordering::Relaxed)
        {
            return;
        }
        let task = self.poll_peers(&peers, joins);
        if let Err(error) = self.group.scope(task).await {
            // If Raft has stopped, the task that waits for the boot reports why.
            self.newcomer
                .waiting
                .set(format!("this node can't join the cluster: {error}"));
        }
    }

    async fn poll_peers(&self, peers: &[Peer], joins: bool) -> Result<(), Stopped> {
        let began = self.group.exchange.now();
        let others: BTreeSet<u64> = peers
            .iter()
            .map(|peer| peer.node)
            .filter(|node| *node != self.node.0)
            .collect();
        let mut answers = BTreeMap::new();
        loop {
            let is_initialized = self.group.raft.is_initialized().await;
            if is_initialized.map_err(|error| Stopped::new(&error))? {
                self.newcomer.waiting.set(String::new());
                return Ok(());
            }
            let founders = self.founders(
                &others,
                &answers,
                joins,
                self.group.exchange.now().since(began),
            );
            if let Some(founders) = founders {
                return self.found(peers, founders).await;
            }
            self.newcomer
                .waiting
                .set(self.waiting_message(peers, &answers, joins));
            let nodes: Vec<u64> = others
                .union(&lock(&self.newcomer.requesters))
                .copied()
                .collect();
            answers = self.ask(nodes).await;
            self.newcomer
                .accepts_entries
                .store(answers.values().any(Met::can_replicate), Ordering::Relaxed);
            let is_known = answers
                .values()
                .any(|met| matches!(met, Met::Cluster { .. }));
            let pause = if is_known { POLL_SLOW } else { POLL };
            self.group
                .exchange
                .sleep_until(self.group.exchange.now() + pause)
                .await;
        }
    }

    /// Queries these nodes, and returns the responses that arrive in time.
    async fn ask(&self, nodes: Vec<u64>) -> BTreeMap<u64, Met> {
        let disk = lock(&self.newcomer.origin).disk;
        let asked = nodes.into_iter().map(|node| async move {
            let answer = self
                .group
                .exchange
                .open(node)
                .once(Purpose::Raft, Request::Meet(disk));
            match TypeConfig::timeout(ANSWER_WITHIN, answer).await {
                Ok(Some(Answer::Met(met))) => Some((node, met)),
                _ => None,
            }
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// The disks with which this one founds a cluster, once that is sure.
    fn founders(
        &self,
        others: &BTreeSet<u64>,
        answers: &BTreeMap<u64, Met>,
        joins: bool,
        waited: Duration,
    ) -> Option<BTreeMap<u64, u64>> {
        let origin = lock(&self.newcomer.origin).clone();
        if !origin.founders.is_empty() {
            return Some(origin.founders);
        }
        let together = answers.values().find_map(|met| match met {
            Met::Together(founders) => Some(founders.clone()),
            _ => None,
        });
        if together.is_some() || joins {
            return together;
        }
        // A node configured alone gets responses only from nodes that already know it.
        if answers
            .values()
            .any(|met| matches!(met, Met::Cluster { .. }))
            || (others.is_empty() && waited < ALONE_FOR)
        {
            return None;
        }
        let empty = |node: &u64| match answers.get(node) {
            Some(Met::Empty(disk)) => Some((*node, *disk)),
            _ => None,
        };
        let mut founders: BTreeMap<u64, u64> = others.iter().map(empty).collect::<Option<_>>()?;
        founders.insert(self.node.0, origin.disk);
        Some(founders)
    }

    /// Founds a cluster with others, or takes part in that: the lowest id begins.
    async fn found(&self, peers: &[Peer], founders: BTreeMap<u64, u64>) -> Result<(), Stopped> {
        let disk = lock(&self.newcomer.origin).disk;
        let is_first = founders.keys().next() == Some(&self.node.0);
        let written = self.newcomer.write(Origin { disk, founders }).await;
        written.map_err(|error| Stopped::new(&format_args!("{FILE}: {error}")))?;
        self.newcomer.settled.store(true, Ordering::Relaxed);
        self.newcomer.waiting.set(String::new());
        if is_first {
            let mut members: BTreeMap<_, _> = peers
                .iter()
                .map(|peer| (peer.node, types::Place { at: Some(peer.at) }))
                .collect();
            members
                .entry(self.node.0)
                .or_insert(types::Place { at: None });
            tracing::info!(nodes = ?members.keys().collect::<Vec<_>>(), "all data directories are empty: founding a new cluster");
            self.group
                .raft
                .initialize(members)
                .await
                .map_err(|error| Stopped::new(&error))?;
        }
        Ok(())
    }

    /// The message that describes what this node is waiting for.
    fn waiting_message(&self, peers: &[Peer], answers: &BTreeMap<u64, Met>, joins: bool) -> String {
        let node = self.node;
        let known = answers.iter().filter_map(|(of, met)| match met {
            Met::Cluster { is_used, next, .. } => Some((of, *is_used, *next)),
            _ => None,
        });
        // One that lags may not know of the newest ids.
        match known.min_by_key(|(_, is_used, next)| Reverse((*is_used, *next))) {
            Some((of, true, next)) => format!(
                "the data directory is empty, but node {of} belongs to a cluster in which the id {node} \
                 was used, and an id can't be reused with another disk. Mount the original disk; or, if \
                 it is lost, run `banyan node remove {node} --force`, set id = {next} in [node] of this \
                 file, start again, and run `banyan node join {next}@ADDRESS`"
            ),
            Some((of, false, _)) => format!(
                "the data directory is empty, and node {of} belongs to a cluster: this node waits for \
                 `banyan node join {node}@ADDRESS`, run at any member"
            ),
            None if joins => {
                format!(
                    "this node waits for `banyan node join {node}@ADDRESS`, run at any member of a cluster"
                )
            }
            None => {
                let unreachable = peers
                    .iter()
                    .filter(|peer| peer.node != node.0 && !answers.contains_key(&peer.node));
                let unreachable: Vec<String> = unreachable
                    .map(|peer| format!("{}@{}", peer.node, peer.at))
                    .collect();
                format!(
                    "the data directory is empty: a cluster is founded once every node in cluster.peers \
                     reports an empty one too. No response yet from {}",
                    if unreachable.is_empty() {
                        "nodes that may know this one".to_owned()
                    } else {
                        unreachable.join(", ")
                    }
                )
            }
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

const FILE: &str = "origin";
/// The response timeout; a node that does not respond is queried again.
const ANSWER_WITHIN: Duration = Duration::from_millis(300);
const POLL: Duration = Duration::from_millis(25);
const POLL_SLOW: Duration = Duration::from_millis(500);
/// A node configured alone may have been joined by others, which dial it within this time.
const ALONE_FOR: Duration = Duration::from_secs(4);
/// For how long a node counts as one that came back with an empty disk.
const LOST_FOR: Duration = Duration::from_secs(5);
