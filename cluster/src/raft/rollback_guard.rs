//! Detects a node that restarts from an older copy of its disk, such as a machine reverted to a snapshot. It has lost
//! votes and entries that majorities relied on, and must not take part again.
//!
//! Each node reports to the others the highest committed index on its disk. A starting node queries them for that index
//! before its first vote. One that it could not reach, or does not know, is queried when it sends a request.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use ::machine::museum::planted;
use env::{Disk, DiskOp, Lane, Purpose};
use futures::future::join_all;
use openraft::type_config::TypeConfigExt;
use record::NodeId;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::frame::{Answer, Frame, Request};
use super::repair::{Inquiry, Reply};
use super::types::TypeConfig;
use super::{Leader, Raft, Stopped};
use crate::codec;
use crate::log::{perform, read_file};

/// A data directory that was rolled back to an earlier state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
#[error(
    "the data directory is an older copy: it ends at entry {has}, but node {by} knows that \
     this node had entry {had}. It has lost votes and entries, so it can't rejoin under this \
     id. Restore the newest state of the disk; or run `banyan node remove {node} --force`, \
     give this machine an empty data_dir and the next free id, and run `banyan node join`"
)]
pub struct OlderCopy {
    node: NodeId,
    has: u64,
    had: u64,
    by: NodeId,
}

/// The durable indexes of the other nodes, and whether this node has checked its own against their records.
#[derive(Default)]
pub(super) struct RollbackGuard {
    /// The durable index that each other node has reported.
    kept: Mutex<BTreeMap<u64, u64>>,
    has_checked: AtomicBool,
    /// The last index of the log at the start, unless the disk was empty.
    started_with: OnceLock<u64>,
    /// The nodes whose record of this node agrees with its disk.
    agreeing: Mutex<BTreeSet<NodeId>>,
    found: OnceLock<OlderCopy>,
}

impl RollbackGuard {
    /// `has_state` is set if the disk has state, and so may be an older copy.
    pub(super) fn new(has_state: bool) -> RollbackGuard {
        RollbackGuard {
            has_checked: AtomicBool::new(!has_state),
            ..RollbackGuard::default()
        }
    }

    /// Whether this node may vote, and be given entries.
    pub(super) fn has_checked(&self) -> bool {
        self.has_checked.load(Ordering::Relaxed)
    }

    fn agreeing(&self) -> MutexGuard<'_, BTreeSet<NodeId>> {
        self.agreeing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a node's report of its durable index.
    pub(super) fn record_durable(&self, from: NodeId, upto: u64) {
        let mut kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        let known = kept.entry(from.0).or_default();
        *known = upto.max(*known);
    }

    /// Why this node takes no part, if its disk is an older copy.
    pub(super) fn stopped(&self) -> Option<Stopped> {
        self.found.get().map(Stopped::new)
    }
}

/// Reports to the other voters that all committed entries up to `upto` are on this node's disk.
pub(crate) fn report_durable(raft: &Raft, upto: u64) {
    let voters = raft
        .members()
        .into_iter()
        .filter(|member| member.is_voter && member.node != raft.node);
    for voter in voters {
        // A lost report is repeated soon.
        raft.group
            .exchange
            .send(voter.node.0, Purpose::Raft, &Frame::Kept(upto));
    }
}

/// This node's record of another node's durable index.
pub(super) fn durable_reply(raft: &Raft, of: NodeId) -> Reply {
    let kept = raft
        .rollback_guard
        .kept
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .get(&of.0)
        .copied();
    let (leader, term) = raft.group.leader();
    let leads = leader == Leader::Me;
    let matched = raft
        .members()
        .into_iter()
        .find(|member| leads && member.node == of);
    let matched = matched
        .and_then(|member| member.matched)
        .unwrap_or_default();
    Reply::Kept {
        upto: kept.unwrap_or_default(),
        matched,
        term,
        leads,
    }
}

/// Compares this disk with the other voters' records of it. The node takes part only if it is not an older copy.
pub(super) async fn check_disk_age(raft: &Raft) -> Result<(), Stopped> {
    if raft.rollback_guard.has_checked() {
        return Ok(());
    }
    let own = raft.group.raft.with_raft_state(|state| {
        let last = state.log_ids.last().map_or(0, |at| at.index);
        let voters = state
            .membership_state
            .effective()
            .voter_ids()
            .collect::<BTreeSet<_>>();
        (last, state.vote_ref().leader_id.term, voters)
    });
    let (has, own_term, mut others) = own.await.map_err(|error| Stopped::new(&error))?;
    others.remove(&raft.node.0);
    raft.rollback_guard.started_with.get_or_init(|| has);
    let began = raft.group.exchange.now();
    loop {
        let mut has_leader = false;
        let mut responses = 0;
        let queries = others
            .iter()
            .map(|node| query_durable(raft, NodeId(*node), RESPONSE_TIMEOUT));
        let reports = join_all(queries).await;
        for report in reports.into_iter().flatten() {
            compare(raft, &report, has, own_term).await?;
            has_leader |= report.leads;
            responses += 1;
        }
        let waited = raft.group.exchange.now().since(began);
        let has_quorum =
            (responses + 1) * 2 > others.len() + 1 && (has_leader || waited >= NO_LEADER_WAIT);
        if responses == others.len() || has_quorum || waited >= WAIT_MAX {
            break;
        }
        raft.group
            .exchange
            .sleep_until(raft.group.exchange.now() + RETRY_INTERVAL)
            .await;
    }
    raft.rollback_guard
        .has_checked
        .store(true, Ordering::Relaxed);

    Ok(())
}

/// Whether this node may respond to a request of Raft. Until its log has grown, it first queries a sender that is ahead of it:
/// that node may have been unreachable at the start, or have joined after the copy was made.
pub(super) async fn may_respond(raft: &Raft, from: NodeId, request: &Request) -> bool {
    let guard = &raft.rollback_guard;
    if !guard.has_checked() || !must_query(raft, from, request) {
        return guard.has_checked();
    }
    let Some(report) = query_durable(raft, from, SENDER_TIMEOUT).await else {
        return false;
    };
    // The log may have changed meanwhile, and the report with it.
    let own = raft.group.raft.with_raft_state(|state| {
        let last = state.log_ids.last().map_or(0, |at| at.index);
        (last, state.vote_ref().leader_id.term)
    });
    let Ok((has, own_term)) = own.await else {
        return false;
    };
    compare(raft, &report, has, own_term).await.is_ok() && guard.has_checked()
}

fn must_query(raft: &Raft, from: NodeId, request: &Request) -> bool {
    let guard = &raft.rollback_guard;
    let Some(&has) = guard.started_with.get() else {
        return false;
    };
    !guard.agreeing().contains(&from)
        && raft.group.log.last().map_or(0, |at| at.index) == has
        && is_ahead(request, has)
        && raft
            .replica
            .read(|state| state.version().reports_durable_indexes())
}

/// Whether a request shows that its sender has entries after this index.
fn is_ahead(request: &Request, index: u64) -> bool {
    let known = match request {
        Request::Append(append) | Request::Mention(append) => {
            append.prev_log_id.max(append.leader_commit)
        }
        Request::Vote(vote) | Request::PreVote(vote) => vote.last_log_id,
        Request::Chunk(_) | Request::Delivered(_) => return true,
        Request::Transfer(_) | Request::Change(_) | Request::Meet(_) | Request::Inquire(_) => None,
    };
    known.is_some_and(|at| at.index > index)
}

/// Another voter's record of this node's log; see [`Reply::Kept`].
struct DurableReport {
    by: NodeId,
    upto: u64,
    matched: u64,
    term: u64,
    leads: bool,
}

async fn query_durable(raft: &Raft, by: NodeId, within: Duration) -> Option<DurableReport> {
    let answer = raft
        .group
        .exchange
        .open(by.0)
        .once(Purpose::Raft, Request::Inquire(Inquiry::Kept));
    match TypeConfig::timeout(within, answer).await {
        Ok(Some(Answer::Told(Reply::Kept {
            upto,
            matched,
            term,
            leads,
        }))) => Some(DurableReport {
            by,
            upto,
            matched,
            term,
            leads,
        }),
        _ => None,
    }
}

/// Stops this node if its log, which ends at `has`, is shorter than a report says.
async fn compare(
    raft: &Raft,
    report: &DurableReport,
    has: u64,
    own_term: u64,
) -> Result<(), Stopped> {
    // Later leaders may have truncated what an earlier leader replicated to this node.
    let had = if report.term >= own_term {
        report.upto.max(report.matched)
    } else {
        report.upto
    };
    let mut is_older = had > has;
    if planted("older-copy-trusted") {
        is_older = false;
    }
    if is_older {
        let found = OlderCopy {
            node: raft.node,
            has,
            had,
            by: report.by,
        };
        return record_older_copy(raft, found).await;
    }
    raft.rollback_guard.agreeing().insert(report.by);
    Ok(())
}

/// Marks the disk as an older copy, so that the refusal outlasts the other nodes' records, and stops this node.
async fn record_older_copy(raft: &Raft, found: OlderCopy) -> Result<(), Stopped> {
    raft.rollback_guard
        .has_checked
        .store(false, Ordering::Relaxed);
    let mut bytes = Vec::new();
    codec::encode(&found, &mut bytes);
    let chunks = Box::new(std::iter::once(bytes));
    let written = perform(
        raft.newcomer.disk(),
        Lane::Bulk,
        DiskOp::WriteWhole {
            file: FILE.into(),
            chunks,
        },
    );
    if let Err(error) = written.await {
        tracing::warn!(%error, "can't mark the data directory as an older copy");
    }
    // The first finding stays.
    let _ = raft.rollback_guard.found.set(found);
    Err(Stopped::new(&found))
}

/// Whether a disk was found to be an older copy before.
pub(crate) fn read_older_copy(disk: &dyn Disk) -> io::Result<Option<OlderCopy>> {
    if !disk.list()?.iter().any(|file| file.name == FILE) {
        return Ok(None);
    }
    let invalid = |error| io::Error::new(io::ErrorKind::InvalidData, error);
    codec::decode(&read_file(disk, FILE)?)
        .map(Some)
        .map_err(invalid)
}

const FILE: &str = "older-copy";
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(300);
/// The same for the sender of a request. Behind a slower link, a node would never rejoin.
const SENDER_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_millis(25);
/// The time allowed for the remaining voters to connect when there is no leader.
const NO_LEADER_WAIT: Duration = Duration::from_millis(300);
/// Nodes of an older program never answer.
const WAIT_MAX: Duration = Duration::from_secs(2);
