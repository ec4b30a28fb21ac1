//! The files of a shard: those of a group, in the node's data directory, with its number before their names.

use std::io;
use std::sync::Arc;

use env::{Disk, DiskDone, DiskOp, FileEntry, Lane};

use super::ShardId;

/// A shard's part of a directory.
pub(super) struct Files {
    disk: Arc<dyn Disk>,
    prefix: String,
}

impl Files {
    pub(super) fn new(disk: Arc<dyn Disk>, shard: ShardId) -> Files {
        Files {
            disk,
            prefix: format!("{PREFIX}{shard}-"),
        }
    }

    fn name(&self, file: &str) -> Arc<str> {
        [&self.prefix, file].concat().into()
    }
}

impl Disk for Files {
    fn list(&self) -> io::Result<Vec<FileEntry>> {
        let own = |entry: FileEntry| {
            Some(FileEntry {
                name: entry.name.strip_prefix(&self.prefix)?.to_owned(),
                len: entry.len,
            })
        };
        Ok(self.disk.list()?.into_iter().filter_map(own).collect())
    }

    fn read(&self, file: &str, at: u64, max: usize) -> io::Result<Vec<u8>> {
        self.disk.read(&self.name(file), at, max)
    }

    fn submit(&self, lane: Lane, mut op: DiskOp, done: DiskDone) {
        match &mut op {
            DiskOp::Rename { from, to } => {
                *from = self.name(from);
                *to = self.name(to);
            }
            DiskOp::Write { file, .. }
            | DiskOp::Allocate { file, .. }
            | DiskOp::WriteWhole { file, .. }
            | DiskOp::Truncate { file, .. }
            | DiskOp::Remove { file } => *file = self.name(file),
        }
        self.disk.submit(lane, op, done);
    }
}

/// Removes the files of shards that are gone. A file that can't be removed is tried again at the next sweep.
pub(super) fn sweep(disk: &dyn Disk, is_gone: impl Fn(ShardId) -> bool) {
    let shard = |name: &str| {
        let (number, _) = name.strip_prefix(PREFIX)?.split_once('-')?;
        number.parse().ok().map(ShardId)
    };
    for FileEntry { name, .. } in disk.list().unwrap_or_default() {
        if shard(&name).is_some_and(&is_gone) {
            let op = DiskOp::Remove {
                file: name.as_str().into(),
            };
            let done = move |result: io::Result<()>, _| {
                if let Err(error) = result {
                    tracing::warn!(%error, name, "can't remove a file of a closed shard");
                }
            };
            // Use the log's lane: a pending write to the log would otherwise create the file again.
            disk.submit(Lane::Log, op, Box::new(done));
        }
    }
}

const PREFIX: &str = "shard-";
