//! Detects a node that restarts from an older copy of its disk, such as a machine reverted to a snapshot. It has lost
//! votes and entries that majorities relied on, and must not take part again.
//!
//! Each node reports to the others the highest committed index on its disk. A starting node queries them for that index
//! before its first vote.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};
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
    let began = raft.group.exchange.now();
    loop {
        let mut has_leader = false;
        let mut responses = 0;
        for DurableReport {
            by,
            upto,
            matched,
            term,
            leads,
        } in query_durable(raft, &others).await
        {
            // Later leaders may have truncated what an earlier leader replicated to this node.
            let had = if term >= own_term {
                upto.max(matched)
            } else {
                upto
            };
            let mut is_older = had > has;
            if planted("older-copy-trusted") {
                is_older = false;
            }
            if is_older {
                return record_older_copy(
                    raft,
                    OlderCopy {
                        node: raft.node,
                        has,
                        had,
                        by,
                    },
                )
                .await;
            }
            has_leader |= leads;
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

/// Another voter's record of this node's log; see [`Reply::Kept`].
struct DurableReport {
    by: NodeId,
    upto: u64,
    matched: u64,
    term: u64,
    leads: bool,
}

async fn query_durable(raft: &Raft, others: &BTreeSet<u64>) -> Vec<DurableReport> {
    let asked = others.iter().map(|node| async move {
        let answer = raft
            .group
            .exchange
            .open(*node)
            .once(Purpose::Raft, Request::Inquire(Inquiry::Kept));
        match TypeConfig::timeout(RESPONSE_TIMEOUT, answer).await {
            Ok(Some(Answer::Told(Reply::Kept {
                upto,
                matched,
                term,
                leads,
            }))) => Some(DurableReport {
                by: NodeId(*node),
                upto,
                matched,
                term,
                leads,
            }),
            _ => None,
        }
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Marks the disk as an older copy, so that the refusal outlasts the other nodes' records, and stops this node.
async fn record_older_copy(raft: &Raft, found: OlderCopy) -> Result<(), Stopped> {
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
    // Nothing else sets it.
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
const RETRY_INTERVAL: Duration = Duration::from_millis(25);
/// The time allowed for the remaining voters to connect when there is no leader.
const NO_LEADER_WAIT: Duration = Duration::from_millis(300);
/// Nodes of an older program never answer.
const WAIT_MAX: Duration = Duration::from_secs(2);
