//! Offline repair of a node's disk: fetch the state again, or continue alone when most disks are lost. Also a running
//! node's responses to such a repair.

use std::collections::BTreeSet;
use std::future::{Future, poll_fn};
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use env::{Disk, DiskOp, Frames, Lane, LinkEvent, Peer, Purpose};
use futures::future::join_all;
use openraft::type_config::TypeConfigExt;
use openraft::type_config::alias::StoredMembershipOf;
use openraft::{EntryPayload, Membership};
use record::NodeId;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::exchange::Exchange;
use super::frame::{Answer, Frame, Request};
use super::machine::{Label, name_of, newest};
use super::types::{Place, TypeConfig, from_position};
use super::{OpenError, Raft, rollback_guard, store};
use crate::codec;
use crate::log::{Log, perform, read_file};
use crate::model::shard::ShardId;
use crate::seams::Seams;
use crate::state::{State, skip_lost_numbers};

/// A query to a running node.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Inquiry {
    /// The index of its last log entry.
    Reach,
    /// The bytes of a snapshot from a place on: one of that index, or at least of it where `exact` is not set.
    Snapshot { index: u64, exact: bool, at: u64 },
    /// Its record of the requester's durable index.
    Kept,
}

/// The response to an inquiry.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Reply {
    /// The index of its last entry; nothing: its disk is empty.
    Reach(Option<u64>),
    /// A part of a snapshot of `len` bytes, taken at `index`.
    Snapshot {
        index: u64,
        len: u64,
        bytes: Vec<u8>,
    },
    /// `upto` is the durable index that the requester reported; `matched` is the index that it acknowledged to the
    /// responder as leader of `term`.
    Kept {
        upto: u64,
        matched: u64,
        term: u64,
        leads: bool,
    },
}

/// Why a disk was not repaired.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RepairError {
    /// The disk's contents can't be read.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// It can't be written.
    #[error("the disk can't be written: {0}")]
    Disk(#[from] io::Error),
    /// It is empty.
    #[error("this data_dir is empty: it holds no cluster state")]
    Empty,
    /// A majority of the voters is reachable.
    #[error("{} of {voters} voters are reachable, which is a majority: nothing is lost. Start this node as usual", .there.len())]
    Majority {
        /// The reachable voters, including this node.
        there: Vec<u64>,
        /// The total number of voters.
        voters: usize,
    },
    /// No other node provides its state.
    #[error(
        "no other node provides its state: at least one must be running, be ready, and list this node as a member"
    )]
    NoSource,
}

/// A node's disk, while its server does not run.
pub struct Repair {
    node: NodeId,
    seams: Seams,
    exchange: Arc<Exchange>,
    frames: Arc<dyn Frames>,
    state: State,
    label: Label,
    purged: u64,
    voters: BTreeSet<u64>,
    /// The other voters that answer, and how far their logs reach.
    reachable: Vec<(u64, u64)>,
    committed: u64,
}

impl Repair {
    /// Reads a disk, and asks the members that its log names.
    ///
    /// # Errors
    /// It is empty or can't be read.
    pub async fn open(node: NodeId, seams: Seams, segment_len: u64) -> Result<Repair, RepairError> {
        let mut rng = crate::seams::seeded_rng(&seams);
        let frames = seams.frames.clone().ok_or(RepairError::Empty)?;
        let log = Log::open(
            seams.disk.clone(),
            seams.clock.clone(),
            segment_len,
            rng.next_u64(),
        );
        let log = log
            .await
            .map_err(|error| OpenError::from(super::RaftError::Log(error)))?;
        let found = newest(&*seams.disk, State::from_snapshot).map_err(OpenError::from)?;
        let (mut state, mut label) = found
            .map(|(state, label, _)| (state, label))
            .unwrap_or_default();
        replay_log(&log, &mut state, &mut label)?;
        if label.last.is_none() {
            return Err(RepairError::Empty);
        }
        let membership = label.membership.membership();
        let voters = membership.voter_ids().collect();
        let peer = |(id, place): (&u64, &Place)| {
            Some(Peer {
                node: *id,
                at: place.at?,
            })
        };
        let peers: Vec<Peer> = membership
            .nodes()
            .filter_map(peer)
            .filter(|peer| peer.node != node.0)
            .collect();
        frames.set_open(true);
        frames.set_peers(&peers);
        let clock = seams.clock.clone();
        let spawn = seams.spawn.clone();
        let exchange = Exchange::new(
            ShardId::MAIN,
            Some(frames.clone()),
            clock,
            spawn,
            rng.next_u64(),
        );
        let committed = log.committed().map_or(0, |at| at.index);
        let purged = log.purged().map_or(0, |at| at.index);

        let mut repair = Repair {
            node,
            seams,
            exchange,
            frames,
            state,
            label,
            purged,
            voters,
            reachable: Vec::new(),
            committed,
        };
        repair.reachable = repair.listen(repair.query_voters()).await;
        Ok(repair)
    }

    /// Runs a task while dispatching the responses that it waits for.
    async fn listen<T>(&self, task: impl Future<Output = T>) -> T {
        let mut task = pin!(task);
        let mut events = Vec::new();
        poll_fn(|cx| {
            while self.frames.poll_events(cx, &mut events).is_ready() {
                for event in events.drain(..) {
                    if let LinkEvent::Frame {
                        from,
                        purpose: Purpose::Raft | Purpose::Snapshot,
                        bytes,
                    } = event
                        && let Ok(Frame::Answer(ticket, answer)) = Frame::decode(&bytes)
                    {
                        self.exchange.answered(from, ticket, answer);
                    }
                }
            }
            task.as_mut().poll(cx)
        })
        .await
    }

    async fn ask(&self, node: u64, purpose: Purpose, inquiry: Inquiry) -> Option<Reply> {
        let answer = self
            .exchange
            .open(node)
            .once(purpose, Request::Inquire(inquiry));
        match TypeConfig::timeout(ANSWER_WITHIN, answer).await {
            Ok(Some(Answer::Told(reply))) => Some(reply),
            _ => None,
        }
    }

    /// Asks the other voters how far their logs reach, for as long as links may take to come about.
    async fn query_voters(&self) -> Vec<(u64, u64)> {
        let deadline = self.exchange.now() + QUERY_FOR;
        let others: Vec<u64> = self
            .voters
            .iter()
            .copied()
            .filter(|voter| *voter != self.node.0)
            .collect();
        loop {
            let asked = others.iter().map(|node| async move {
                match self.ask(*node, Purpose::Raft, Inquiry::Reach).await {
                    Some(Reply::Reach(Some(last))) => Some((*node, last)),
                    _ => None,
                }
            });
            let there: Vec<_> = join_all(asked).await.into_iter().flatten().collect();
            if there.len() == others.len() || self.exchange.now() >= deadline {
                return there;
            }
            self.exchange
                .sleep_until(self.exchange.now() + RETRY_INTERVAL)
                .await;
        }
    }

    /// Describes for the operator what continuing alone may lose.
    ///
    /// # Errors
    /// A majority is reachable, so nothing is lost.
    pub fn describe_loss(&self) -> Result<String, RepairError> {
        let mut there: Vec<u64> = self.reachable.iter().map(|(node, _)| *node).collect();
        there.push(self.node.0);
        if there.len() * 2 > self.voters.len() {
            return Err(RepairError::Majority {
                there,
                voters: self.voters.len(),
            });
        }
        let last = self.label.last.map_or(0, |at| at.index);
        let gone: Vec<String> = self
            .voters
            .iter()
            .filter(|voter| !there.contains(voter))
            .map(ToString::to_string)
            .collect();
        let gone = gone.join(", ");
        let further = self
            .reachable
            .iter()
            .filter(|(_, reach)| *reach > last)
            .max_by_key(|(_, reach)| *reach);
        let further = further.map_or_else(String::new, |(node, reach)| {
            format!("\nNode {node} is reachable and has a longer log, up to entry {reach}: run this command \
             on its machine instead.")
        });
        let numbers = if self.state.version().skips_seq() {
            "New records skip the values of seq that the others may have used."
        } else {
            "New records may get values of seq that the others have used: give the sinks new receivers."
        };
        Ok(format!(
            "Node {node} would continue as the only member of its cluster. These voters do not respond: {gone}.\n\
             What it has: the log up to entry {last} ({known} known to be committed), {calls} live calls, {trunks} trunks.\n\
             What may be lost: every change, call and call detail record that the others committed after entry {last}.\n\
             {numbers}\n\
             Nodes {gone} must never start again with the disks that they had.{further}",
            node = self.node,
            known = self.committed,
            calls = self.state.call_counts().all(),
            trunks = self.state.resources().trunks.len(),
        ))
    }

    /// Makes this node the only member, as of the last entry that it has. The next start goes on from there.
    ///
    /// # Errors
    /// A majority is there, or the disk can't be written.
    pub async fn continue_alone(mut self) -> Result<(), RepairError> {
        self.describe_loss()?;
        let own = self
            .label
            .membership
            .membership()
            .get_node(&self.node.0)
            .cloned();
        let nodes =
            std::collections::BTreeMap::from([(self.node.0, own.unwrap_or(Place { at: None }))]);
        let voters = vec![BTreeSet::from([self.node.0])];
        let alone = Membership::new(voters, nodes).expect("one voter, which is a node");
        let mut last = self.label.last;
        if self.state.version().skips_seq()
            && let Some(last) = &mut last
        {
            skip_lost_numbers(&mut self.state, self.seams.clock.wall());
            // No entry has that change. A snapshot past the log's end makes Raft purge the log, so that new members get the snapshot.
            last.index += 1;
        }
        let label = Label {
            last,
            membership: StoredMembershipOf::<TypeConfig>::new(last, alone),
        };
        let mut encoded = Vec::new();
        codec::encode(&label, &mut encoded);
        let chunks = Box::new(self.state.into_snapshot(encoded));
        write(&*self.seams.disk, &name_of(&label), chunks).await?;
        Ok(())
    }

    /// Replaces this node's state with another node's, and keeps the old one aside. The next start continues from
    /// there. Returns the index of the new snapshot.
    ///
    /// # Errors
    /// No node provides its state, or the disk can't be written.
    pub async fn fetch_state(self) -> Result<u64, RepairError> {
        let (index, bytes) = self
            .listen(self.fetch())
            .await
            .ok_or(RepairError::NoSource)?;
        let disk = &*self.seams.disk;
        // Mark the disk as diverged, so that the node does not start from a half-finished repair.
        if read_divergence(disk)?.is_none() {
            mark_diverged(disk, 0).await?;
        }
        for file in disk
            .list()?
            .into_iter()
            .filter(|file| file.name.starts_with("snapshot-"))
        {
            let from = file.name.as_str().into();
            let to = format!("aside-{}", file.name).into();
            perform(disk, Lane::Bulk, DiskOp::Rename { from, to }).await?;
        }
        write(
            disk,
            &format!("snapshot-{index:020}.snap"),
            Box::new(std::iter::once(bytes)),
        )
        .await?;
        perform(
            disk,
            Lane::Bulk,
            DiskOp::Remove {
                file: DIVERGED_FILE.into(),
            },
        )
        .await?;
        Ok(index)
    }

    /// A snapshot of any other node that does not leave a hole before this one's log.
    async fn fetch(&self) -> Option<(u64, Vec<u8>)> {
        let deadline = self.exchange.now() + FETCH_FOR;
        while self.exchange.now() < deadline {
            for (node, _) in &self.reachable {
                if let Some(found) = self.fetch_from(*node).await {
                    return Some(found);
                }
            }
            self.exchange
                .sleep_until(self.exchange.now() + RETRY_INTERVAL)
                .await;
        }
        None
    }

    async fn fetch_from(&self, node: u64) -> Option<(u64, Vec<u8>)> {
        let mut index = self.purged;
        let mut exact = false;
        let mut whole = Vec::new();
        loop {
            let wanted = Inquiry::Snapshot {
                index,
                exact,
                at: whole.len() as u64,
            };
            let Reply::Snapshot {
                index: of,
                len,
                bytes,
            } = self.ask(node, Purpose::Snapshot, wanted).await?
            else {
                return None;
            };
            index = of;
            exact = true;
            if bytes.is_empty() {
                return None;
            }
            whole.extend(bytes);
            if whole.len() as u64 >= len {
                return State::from_snapshot(&whole)
                    .is_ok()
                    .then_some((index, whole));
            }
        }
    }
}

/// Responds to a node that is repairing its disk, or checking it at start-up.
pub(super) async fn respond(raft: &Raft, from: NodeId, inquiry: Inquiry) -> Option<Answer> {
    let (index, exact, at) = match inquiry {
        Inquiry::Snapshot { index, exact, at } => (index, exact, at),
        Inquiry::Kept => return Some(Answer::Told(rollback_guard::durable_reply(raft, from))),
        Inquiry::Reach => {
            let last = raft
                .group
                .raft
                .with_raft_state(|state| state.log_ids.last().map(|at| at.index));
            return Some(Answer::Told(Reply::Reach(last.await.ok()?)));
        }
    };
    let snapshot = raft.group.raft.get_snapshot().await.ok()?;
    let stored =
        snapshot.and_then(|stored| Some((stored.meta.last_log_id?.index, stored.snapshot.name)));
    match stored.filter(|(of, _)| if exact { *of == index } else { *of >= index }) {
        Some((index, name)) => {
            let disk = raft.newcomer.disk();
            let len = disk
                .list()
                .ok()?
                .into_iter()
                .find(|file| file.name == *name)?
                .len;
            let bytes = disk.read(&name, at, CHUNK).ok()?;
            Some(Answer::Told(Reply::Snapshot { index, len, bytes }))
        }
        None => {
            // Take a snapshot now; the requester retries.
            raft.group.raft.trigger().snapshot().await.ok()?;
            None
        }
    }
}

/// Applies what the log has beyond the snapshot, committed or not.
fn replay_log(log: &Log, state: &mut State, label: &mut Label) -> Result<(), RepairError> {
    let Some(end) = log.last() else { return Ok(()) };
    let mut next = label.last.map_or(0, |at| at.index + 1);
    state.enter_term(label.last.map_or(0, |at| at.leader_id.term));
    while next <= end.index {
        let upto = end.index.min(next + READ_AT_ONCE);
        for (at, payload) in log.read(next, upto)? {
            state.enter_term(at.term);
            let at = from_position(at);
            match store::decode(&payload)? {
                EntryPayload::Normal(entry) => {
                    state.apply(&entry.0, &mut Vec::new());
                }
                EntryPayload::Membership(membership) => {
                    label.membership = StoredMembershipOf::<TypeConfig>::new(Some(at), membership);
                }
                EntryPayload::Blank => {}
            }
            label.last = Some(at);
        }
        next = upto + 1;
    }
    Ok(())
}

async fn write(
    disk: &dyn Disk,
    file: &str,
    chunks: Box<dyn Iterator<Item = Vec<u8>> + Send>,
) -> io::Result<()> {
    perform(
        disk,
        Lane::Bulk,
        DiskOp::WriteWhole {
            file: file.into(),
            chunks,
        },
    )
    .await
}

/// Notes that a disk's state is not that of the others since after an index.
pub(crate) async fn mark_diverged(disk: &dyn Disk, agreed: u64) -> io::Result<()> {
    let mut bytes = Vec::new();
    codec::encode(&agreed, &mut bytes);
    write(disk, DIVERGED_FILE, Box::new(std::iter::once(bytes))).await
}

/// The last index at which this disk's state was that of the others, if it is not any more.
pub(crate) fn read_divergence(disk: &dyn Disk) -> io::Result<Option<u64>> {
    if !disk.list()?.iter().any(|file| file.name == DIVERGED_FILE) {
        return Ok(None);
    }
    let invalid = |error| io::Error::new(io::ErrorKind::InvalidData, error);
    codec::decode(&read_file(disk, DIVERGED_FILE)?)
        .map(Some)
        .map_err(invalid)
}

const DIVERGED_FILE: &str = "differs";
const CHUNK: usize = 1 << 20;
const READ_AT_ONCE: u64 = 1_000;
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// The higher id waits for two seconds before it dials the lower.
const QUERY_FOR: Duration = Duration::from_secs(5);
const FETCH_FOR: Duration = Duration::from_secs(60);
