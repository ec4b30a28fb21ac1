//! Counts how often a group starts from a snapshot, and installs that of its leader.

use std::io;
use std::sync::{Arc, Mutex};

use env::{Disk, DiskDone, DiskOp, FileEntry, Lane};

use super::disk::MemDisk;
use super::network::lock;

/// The disk of a node's process. Each event is noted as a branch of the report, such as `shard-snapshot=installed`.
pub(super) struct WatchedDisk {
    disk: MemDisk,
    events: Arc<Mutex<Vec<String>>>,
}

impl WatchedDisk {
    /// A process starts with this disk.
    pub(super) fn new(disk: MemDisk, events: Arc<Mutex<Vec<String>>>) -> WatchedDisk {
        let files = disk.list().expect("a listing never fails");
        let watched = WatchedDisk { disk, events };
        for file in files.iter().filter(|file| file.name.ends_with(".snap")) {
            watched.note(&file.name, "started-from");
        }
        watched
    }

    fn note(&self, file: &str, event: &str) {
        let is_of_shard = file.starts_with("shard-");
        let group = if is_of_shard { "shard-" } else { "" };
        lock(&self.events).push(format!("{group}snapshot={event}"));
    }
}

impl Disk for WatchedDisk {
    fn list(&self) -> io::Result<Vec<FileEntry>> {
        self.disk.list()
    }

    fn read(&self, file: &str, at: u64, max: usize) -> io::Result<Vec<u8>> {
        self.disk.read(file, at, max)
    }

    fn submit(&self, lane: Lane, op: DiskOp, done: DiskDone) {
        if let DiskOp::Rename { from, to } = &op
            && from.ends_with("arriving.part")
        {
            self.note(to, "installed");
        }
        self.disk.submit(lane, op, done);
    }
}
