//! The transfer of a snapshot to a node that is too far behind. It is sent in chunks, resumes after a failure, and is
//! installed once it is complete.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use env::{Disk, DiskOp, Lane, Purpose, Spawn};
use futures::channel::oneshot;
use openraft::raft::SnapshotResponse;
use openraft::storage::Snapshot;
use openraft::type_config::TypeConfigExt;
use openraft::type_config::alias::{LogIdOf, SnapshotMetaOf, SnapshotOf, VoteOf};
use record::NodeId;
use serde::{Deserialize, Serialize};

use super::exchange::Exchange;
use super::frame::{Answer, Request};
use super::machine::{Machine, SnapshotFile, unpack};
use super::types::TypeConfig;
use crate::log::perform;
use crate::replica::Replicated;

/// Which snapshot, as its sender has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SnapshotTransfer {
    last: Option<LogIdOf<TypeConfig>>,
    len: u64,
}

/// A part of a snapshot. An empty one only asks how many bytes were received.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Chunk {
    transfer: SnapshotTransfer,
    at: u64,
    bytes: Bytes,
}

/// All chunks were received, and the snapshot is to be installed.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Delivered {
    transfer: SnapshotTransfer,
    vote: VoteOf<TypeConfig>,
    meta: SnapshotMetaOf<TypeConfig>,
}

/// Sends a snapshot. `None` if the peer gives no answer, or the file is gone.
pub(super) async fn send(
    exchange: &Arc<Exchange>,
    disk: &dyn Disk,
    to: u64,
    vote: VoteOf<TypeConfig>,
    snapshot: SnapshotOf<TypeConfig, SnapshotFile>,
) -> Option<SnapshotResponse<TypeConfig>> {
    let file = snapshot.snapshot;
    let len = disk
        .list()
        .ok()?
        .into_iter()
        .find(|entry| entry.name == *file.name)?
        .len;
    let transfer = SnapshotTransfer {
        last: snapshot.meta.last_log_id,
        len,
    };
    let ask = async |request, within| {
        let answer = exchange.open(to).once(Purpose::Snapshot, request);
        TypeConfig::timeout(within, answer).await.ok().flatten()
    };
    let mut at = 0;
    let mut bytes = Bytes::new();
    // The receiver starts again if the snapshot is damaged. One attempt allows for one such restart.
    for _ in 0..=2 * (len / CHUNK as u64 + 2) {
        // The first question follows the link at once, and a node that is still starting drops it.
        let within = if bytes.is_empty() {
            QUESTION_TIMEOUT
        } else {
            CHUNK_TIMEOUT
        };
        let chunk = Request::Chunk(Chunk {
            transfer,
            at,
            bytes,
        });
        let Answer::Received(received) = ask(chunk, within).await? else {
            return None;
        };
        exchange.note_snapshot_answer(to);
        if received >= len {
            let delivered = Delivered {
                transfer,
                vote,
                meta: snapshot.meta.clone(),
            };
            match ask(Request::Delivered(delivered), INSTALL_TIMEOUT).await? {
                Answer::Installed(response) => return Some(response),
                Answer::Received(received) => {
                    at = received;
                    bytes = Bytes::new();
                }
                _ => return None,
            }
        } else {
            at = received;
            bytes = disk.read(&file.name, received, CHUNK).ok()?.into();
        }
    }
    None
}

/// Receives snapshots.
#[derive(Clone)]
pub(super) struct Inbox {
    into: Arc<dyn Replicated>,
    disk: Arc<dyn Disk>,
    spawn: Arc<dyn Spawn>,
    incoming: Arc<Mutex<Option<Incoming>>>,
}

#[derive(Clone, Copy)]
struct Incoming {
    from: NodeId,
    transfer: SnapshotTransfer,
    received: u64,
}

impl Incoming {
    /// Whether it is this transfer, and has received exactly `received` bytes.
    fn is_at(&self, from: NodeId, transfer: SnapshotTransfer, received: u64) -> bool {
        self.from == from && self.transfer == transfer && self.received == received
    }
}

impl Inbox {
    pub(super) fn new(
        disk: Arc<dyn Disk>,
        into: Arc<dyn Replicated>,
        spawn: Arc<dyn Spawn>,
    ) -> Inbox {
        Inbox {
            into,
            disk,
            spawn,
            incoming: Arc::default(),
        }
    }

    /// Writes a chunk, and responds with the number of bytes received.
    pub(super) async fn take(&self, from: NodeId, chunk: Chunk) -> Answer {
        let Chunk {
            transfer,
            at,
            bytes,
        } = chunk;
        let incoming = self.incoming(from, transfer);
        if at != incoming.received || bytes.is_empty() {
            return Answer::Received(incoming.received);
        }
        let received = at + bytes.len() as u64;
        let op = DiskOp::Write {
            file: FILE.into(),
            at,
            bytes: bytes.into(),
        };
        if let Err(error) = perform(&*self.disk, Lane::Bulk, op).await {
            tracing::warn!(%error, "can't write an incoming snapshot to disk");
            return Answer::Received(at);
        }
        let mut current = self.lock();
        match current
            .as_mut()
            .filter(|current| current.is_at(from, transfer, at))
        {
            Some(current) => {
                current.received = received;
                Answer::Received(received)
            }
            None => Answer::Received(0),
        }
    }

    /// Installs a complete snapshot. A damaged one is requested again.
    pub(super) async fn install(
        &self,
        from: NodeId,
        raft: &openraft::Raft<TypeConfig, Machine>,
        delivered: Delivered,
    ) -> Option<Answer> {
        let Delivered {
            transfer,
            vote,
            meta,
        } = delivered;
        let incoming = self.incoming(from, transfer);
        if incoming.received != transfer.len {
            return Some(Answer::Received(incoming.received));
        }
        // A large one takes seconds to read, and the link to its sender would time out meanwhile.
        let (sender, receiver) = oneshot::channel();
        let into = self.into.clone();
        let disk = self.disk.clone();
        self.spawn.spawn_blocking(Box::new(move || {
            let _ = sender.send(unpack(&into, &*disk, FILE));
        }));
        let unpacked = receiver.await.ok()?;
        // Another snapshot may have taken the file.
        let current = *self.lock();
        if !current.is_some_and(|current| current.is_at(from, transfer, transfer.len)) {
            return None;
        }
        let install = match unpacked {
            Ok(install) => install,
            Err(error) => {
                tracing::warn!(%from, %error, "received a damaged snapshot; requesting it again");
                *self.lock() = None;
                return Some(Answer::Received(0));
            }
        };
        let snapshot = SnapshotFile {
            name: FILE.into(),
            unpacked: Some(install),
        };
        let installed = raft
            .install_full_snapshot(vote, Snapshot { meta, snapshot })
            .await;
        *self.lock() = None;
        installed.ok().map(Answer::Installed)
    }

    fn lock(&self) -> MutexGuard<'_, Option<Incoming>> {
        self.incoming.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The progress of a transfer. Any other transfer in progress is discarded.
    fn incoming(&self, from: NodeId, transfer: SnapshotTransfer) -> Incoming {
        let mut current = self.lock();
        match *current {
            Some(incoming) if (incoming.from, incoming.transfer) == (from, transfer) => incoming,
            _ => {
                let done = Box::new(|result: io::Result<()>, _| {
                    if let Err(error) = result {
                        tracing::warn!(%error, "can't remove a partly received snapshot");
                    }
                });
                // The writes that follow wait behind it in their lane.
                self.disk
                    .submit(Lane::Bulk, DiskOp::Remove { file: FILE.into() }, done);
                *current.insert(Incoming {
                    from,
                    transfer,
                    received: 0,
                })
            }
        }
    }
}

/// The file in which it arrives. Not named like a snapshot, so that a partial one is never read.
const FILE: &str = "arriving.part";
/// The bytes of a chunk.
const CHUNK: usize = 1 << 20;
/// An empty chunk is answered without a write.
const QUESTION_TIMEOUT: Duration = Duration::from_secs(1);
const CHUNK_TIMEOUT: Duration = Duration::from_secs(5);
const INSTALL_TIMEOUT: Duration = Duration::from_secs(60);
