//! openraft's state machine over what is [`Replicated`], and its snapshots over the disk.

use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use ::machine::museum::planted;
use env::{Disk, DiskOp, Lane};
use futures::{Stream, StreamExt};
use openraft::storage::{
    EntryResponder, RaftSnapshotBuilder, RaftStateMachine, Snapshot, SnapshotMeta,
};
use openraft::type_config::TypeConfigExt;
use openraft::type_config::alias::{LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf};
use openraft::{EntryPayload, OptionalSend};
use serde::{Deserialize, Serialize};

use super::exchange::Exchange;
use super::types::TypeConfig;
use crate::codec;
use crate::log::{LOST_DISK_ADVICE, LogHealth, perform, read_file, transient_health};
use crate::replica::{Install, Replicated};
use crate::state::SnapshotError;

/// Reads a snapshot and its label.
pub(crate) type Unpack<S> = fn(&[u8]) -> Result<(Vec<u8>, S), SnapshotError>;

/// A snapshot on this node's disk.
#[derive(Clone)]
pub(super) struct SnapshotFile {
    pub(super) name: Arc<str>,
    /// Its decoded contents, if it was just read.
    pub(super) unpacked: Option<Install>,
}

/// A snapshot's metadata: its last log id and its membership.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Label {
    pub(super) last: Option<LogIdOf<TypeConfig>>,
    pub(super) membership: StoredMembershipOf<TypeConfig>,
}

impl Label {
    fn index(&self) -> u64 {
        self.last.map_or(0, |at| at.index)
    }
}

/// The state machine.
#[derive(Clone)]
pub(super) struct Machine {
    replica: Arc<dyn Replicated>,
    exchange: Arc<Exchange>,
    disk: Arc<dyn Disk>,
    progress: Arc<Mutex<Progress>>,
}

/// The last applied entry with its membership, and the newest snapshot.
struct Progress {
    label: Label,
    snapshot: Option<(Label, SnapshotFile)>,
}

impl Progress {
    /// Keeps the newer of this snapshot and the present one. Returns the file of the other.
    fn keep_newer(&mut self, label: Label, file: SnapshotFile) -> Option<Arc<str>> {
        let name = file.name.clone();
        // openraft builds a snapshot beside `install_snapshot`, so a build can end after the leader's newer snapshot is
        // installed. The log may be purged up to that one.
        let mut is_older = self
            .snapshot
            .as_ref()
            .is_some_and(|(present, _)| label.index() < present.index());
        if planted("older-snapshot-kept") {
            is_older = false;
        }
        if is_older {
            return Some(name);
        }
        let (_, replaced) = self.snapshot.replace((label, file))?;
        (replaced.name != name).then_some(replaced.name)
    }
}

/// Why the newest snapshot can't be used.
#[derive(Debug, thiserror::Error)]
#[error("{file} can't be read: {error}. {}", LOST_DISK_ADVICE)]
pub struct UnusableSnapshot {
    file: String,
    error: io::Error,
}

/// The newest snapshot of a disk, with its position in the log.
pub(super) fn newest<S>(
    disk: &dyn Disk,
    unpack: Unpack<S>,
) -> Result<Option<(S, Label, SnapshotFile)>, UnusableSnapshot> {
    let failed = |file: &str, error| UnusableSnapshot {
        file: file.to_owned(),
        error,
    };
    let files = disk.list().map_err(|error| failed(".", error))?;
    let newest = files
        .into_iter()
        .map(|file| file.name)
        .filter(|name| is_snapshot(name))
        .max();
    let Some(name) = newest else { return Ok(None) };
    let damaged = |error: SnapshotError| io::Error::new(io::ErrorKind::InvalidData, error);
    let bytes = read_file(disk, &name).map_err(|error| failed(&name, error))?;
    let (label, state) = unpack(&bytes).map_err(|error| failed(&name, damaged(error)))?;
    let label = codec::decode(&label).map_err(|_| failed(&name, damaged(SnapshotError::Magic)))?;
    Ok(Some((
        state,
        label,
        SnapshotFile {
            name: name.into(),
            unpacked: None,
        },
    )))
}

/// The state in a snapshot's file.
pub(super) fn unpack(
    into: &Arc<dyn Replicated>,
    disk: &dyn Disk,
    file: &str,
) -> io::Result<Install> {
    into.clone()
        .unpack(&read_file(disk, file)?)
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

pub(super) fn name_of(label: &Label) -> Arc<str> {
    format!("snapshot-{:020}.snap", label.index()).into()
}

impl Machine {
    pub(super) fn new(
        replica: Arc<dyn Replicated>,
        exchange: Arc<Exchange>,
        disk: Arc<dyn Disk>,
        snapshot: Option<(Label, SnapshotFile)>,
    ) -> Machine {
        let label = snapshot
            .as_ref()
            .map(|(label, _)| label.clone())
            .unwrap_or_default();
        // Otherwise this replica alone would miss the end of the snapshot's term.
        let mut term = label.last.map_or(0, |at| at.leader_id.term);
        if planted("snapshot-term-forgotten") {
            term = 0;
        }
        replica.enter_term(term);
        Machine {
            replica,
            exchange,
            disk,
            progress: Arc::new(Mutex::new(Progress { label, snapshot })),
        }
    }

    fn with_progress<R>(&self, f: impl FnOnce(&mut Progress) -> R) -> R {
        f(&mut self.progress.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl RaftStateMachine<TypeConfig> for Machine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = Machine;

    async fn applied_state(
        &mut self,
    ) -> Result<(Option<LogIdOf<TypeConfig>>, StoredMembershipOf<TypeConfig>), io::Error> {
        Ok(self.with_progress(|progress| (progress.label.last, progress.label.membership.clone())))
    }

    async fn apply<Entries>(&mut self, mut entries: Entries) -> Result<(), io::Error>
    where
        Entries:
            Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        while let Some(next) = entries.next().await {
            let (entry, responder) = next?;
            let at = entry.log_id;
            self.replica.enter_term(at.leader_id.term);
            if let EntryPayload::Normal(batch) = &entry.payload
                && !self.replica.apply(at.index, at.leader_id.term, &batch.0)
            {
                self.exchange.followers.wake_follower(batch.0.batch.node);
            } else {
                self.exchange.followers.wake_all();
            }
            self.with_progress(|progress| {
                debug_assert!(
                    progress.label.last.is_none_or(|last| last.index < at.index),
                    "entries apply in order"
                );
                progress.label.last = Some(at);
                if let EntryPayload::Membership(membership) = entry.payload {
                    progress.label.membership =
                        StoredMembershipOf::<TypeConfig>::new(Some(at), membership);
                }
            });
            if let Some(responder) = responder {
                responder.send(());
            }
        }
        for node in self.replica.end_round() {
            self.exchange.followers.wake_follower(node);
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Machine {
        self.clone()
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMetaOf<TypeConfig>,
        snapshot: SnapshotFile,
    ) -> Result<(), io::Error> {
        let install = match snapshot.unpacked {
            Some(install) => install,
            None => unpack(&self.replica, &*self.disk, &snapshot.name)?,
        };
        let label = Label {
            last: meta.last_log_id,
            membership: meta.last_membership.clone(),
        };
        let name = name_of(&label);
        // From here on a restart begins with it.
        let op = DiskOp::Rename {
            from: snapshot.name,
            to: name.clone(),
        };
        perform(&*self.disk, Lane::Bulk, op).await?;
        install(
            label
                .last
                .map_or((0, 0), |at| (at.leader_id.term, at.index)),
        );
        self.with_progress(|progress| progress.label = label.clone());
        self.keep(
            label,
            SnapshotFile {
                name,
                unpacked: None,
            },
        );
        Ok(())
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> Result<Option<SnapshotOf<TypeConfig, SnapshotFile>>, io::Error> {
        Ok(self
            .with_progress(|progress| progress.snapshot.clone())
            .map(|(label, file)| snapshot(label, file)))
    }
}

impl RaftSnapshotBuilder<TypeConfig> for Machine {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> Result<SnapshotOf<TypeConfig, SnapshotFile>, io::Error> {
        // An error would stop Raft, and the log still has all that the snapshot would hold.
        let (label, name) = loop {
            match self.write_snapshot().await {
                Err(error) if transient_health(error.kind()) == Some(LogHealth::Full) => {
                    tracing::warn!(%error, "can't write a snapshot, so the log keeps growing: free some disk space");
                    TypeConfig::sleep(FULL_DISK_PAUSE).await;
                }
                written => break written?,
            }
        };
        let file = SnapshotFile {
            name,
            unpacked: None,
        };
        self.keep(label.clone(), file.clone());
        // openraft reads only the label, and ignores one that is older than its snapshot.
        Ok(snapshot(label, file))
    }
}

impl Machine {
    /// Writes the present state to a file, and returns its label and name.
    async fn write_snapshot(&self) -> io::Result<(Label, Arc<str>)> {
        // Both are taken without a pause in between, so no entry is applied meanwhile.
        let label = self.with_progress(|progress| progress.label.clone());
        let mut encoded = Vec::new();
        codec::encode(&label, &mut encoded);
        let name = name_of(&label);
        let op = DiskOp::WriteWhole {
            file: name.clone(),
            chunks: self.replica.pack(encoded),
        };
        perform(&*self.disk, Lane::Bulk, op).await?;
        Ok((label, name))
    }

    /// Takes a snapshot that is on disk, and removes the older of it and the present one.
    fn keep(&self, label: Label, file: SnapshotFile) {
        if let Some(older) = self.with_progress(|progress| progress.keep_newer(label, file)) {
            // A failure is harmless, since only the newest snapshot is read.
            let done = Box::new(|result: io::Result<()>, _| {
                if let Err(error) = result {
                    tracing::warn!(%error, "can't remove an old snapshot");
                }
            });
            self.disk
                .submit(Lane::Bulk, DiskOp::Remove { file: older }, done);
        }
    }
}

fn snapshot(label: Label, file: SnapshotFile) -> SnapshotOf<TypeConfig, SnapshotFile> {
    let meta = SnapshotMeta {
        last_log_id: label.last,
        last_membership: label.membership,
    };
    Snapshot {
        meta,
        snapshot: file,
    }
}

fn is_snapshot(name: &str) -> bool {
    name.starts_with("snapshot-") && name.ends_with(".snap")
}

/// Each attempt fills the disk for a moment, which delays the log's writes.
const FULL_DISK_PAUSE: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_older_snapshot_does_not_replace_a_newer_one() {
        let mut progress = Progress {
            label: Label::default(),
            snapshot: None,
        };
        let mut removed_after = |index| {
            let label = Label {
                last: Some(openraft::testing::log_id::<TypeConfig>(1, 1, index)),
                ..Label::default()
            };
            let file = SnapshotFile {
                name: index.to_string().into(),
                unpacked: None,
            };
            progress.keep_newer(label, file)
        };
        assert_eq!(removed_after(10), None);
        assert_eq!(removed_after(90), Some("10".into()));
        assert_eq!(removed_after(20), Some("20".into()));
        assert_eq!(removed_after(90), None);
        assert_eq!(removed_after(91), Some("90".into()));
    }
}
