//! The spool's folder. A segment is in the file of slots, or else in a file of its own name, as all were in release 0.5.

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use super::Spool;
use super::slots::SlotFile;
use crate::lock;

/// A spool in a folder of the data directory.
pub struct SpoolDirectory {
    path: PathBuf,
    unsynced: Mutex<BTreeSet<String>>,
    /// It exists from the first segment until a sync finds it empty.
    slots: Mutex<Option<Arc<SlotFile>>>,
    are_slots_allowed: AtomicBool,
    /// Whether the file system has refused to punch a hole.
    lacks_holes: AtomicBool,
    /// Whether a file was created or deleted since the last sync.
    has_folder_changed: AtomicBool,
}

impl SpoolDirectory {
    /// Opens the folder, which is created if need be.
    ///
    /// # Errors
    /// It can't be created.
    pub fn open(path: PathBuf) -> io::Result<SpoolDirectory> {
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&path)?;
        let file = path.join(SLOTS);
        let slots = match SlotFile::open(&file) {
            Ok(slots) => Some(Arc::new(slots)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            // The node must take calls all the same. The file stays, for a process that can open it.
            Err(error) => {
                tracing::error!(
                    file = %file.display(),
                    %error,
                    "the spool's earlier audio can't be opened; check this file's owner and disk, and restart the node"
                );
                None
            }
        };
        Ok(SpoolDirectory {
            path,
            unsynced: Mutex::default(),
            has_folder_changed: AtomicBool::new(slots.is_some()),
            slots: Mutex::new(slots),
            are_slots_allowed: AtomicBool::new(false),
            lacks_holes: AtomicBool::new(false),
        })
    }

    fn slots(&self) -> Option<Arc<SlotFile>> {
        lock(&self.slots).clone()
    }

    fn slots_with(&self, file: &str) -> Option<Arc<SlotFile>> {
        self.slots().filter(|slots| slots.contains(file))
    }

    /// Gives a new segment a slot, if that is possible.
    fn reserve_slot(&self, file: &str, bytes: u64) {
        if !self.are_slots_allowed.load(Ordering::Relaxed)
            || self.lacks_holes.load(Ordering::Relaxed)
        {
            return;
        }
        let mut slots = lock(&self.slots);
        if slots.is_none() {
            match SlotFile::create(&self.path.join(SLOTS)) {
                Ok(created) => {
                    *slots = Some(Arc::new(created));
                    self.has_folder_changed.store(true, Ordering::Relaxed);
                }
                Err(error) if error.kind() == io::ErrorKind::Unsupported => {
                    self.lacks_holes.store(true, Ordering::Relaxed);
                    tracing::info!(%error, "node.data_dir has no sparse files, so the spool uses a file for each recording");
                }
                // A failing disk is reported when the segment's own file is written.
                Err(_) => {}
            }
        }
        if let Some(slots) = &*slots {
            slots.reserve(file, bytes);
        }
    }

    fn sync_slots(&self) {
        let Some(slots) = self.slots() else { return };
        let mut current = lock(&self.slots);
        if slots.close_if_empty() {
            *current = None;
            // If it stays, its slots have no names, and the next process deletes it.
            let _ = fs::remove_file(self.path.join(SLOTS));
            self.has_folder_changed.store(true, Ordering::Relaxed);
        } else {
            drop(current);
            slots.sync();
        }
    }
}

impl Spool for SpoolDirectory {
    fn list(&self) -> io::Result<Vec<(String, u64)>> {
        let mut files = self.slots().map_or_else(Vec::new, |slots| slots.list());
        for entry in fs::read_dir(&self.path)? {
            let entry = entry?;
            if let (Ok(name), Ok(metadata)) = (entry.file_name().into_string(), entry.metadata())
                && metadata.is_file()
                && name != SLOTS
            {
                files.push((name, metadata.len()));
            }
        }
        Ok(files)
    }

    fn append(&self, file: &str, length: u64, bytes: &[u8]) -> io::Result<()> {
        if length == 0 {
            self.reserve_slot(file, bytes.len() as u64);
        }
        if let Some(slots) = self.slots_with(file) {
            return slots.append(file, length, bytes);
        }
        let mut opened = OpenOptions::new()
            .create(true)
            .append(true)
            .mode(0o600)
            .open(self.path.join(file))?;
        if opened.metadata()?.len() != length {
            return Err(io::ErrorKind::InvalidData.into());
        }
        opened.write_all(bytes)?;
        lock(&self.unsynced).insert(file.to_owned());
        Ok(())
    }

    fn read(&self, file: &str, range: Range<u64>) -> io::Result<Vec<u8>> {
        if let Some(slots) = self.slots_with(file) {
            return slots.read(file, range);
        }
        let mut file = File::open(self.path.join(file))?;
        file.seek(SeekFrom::Start(range.start))?;
        let length = range.end - range.start;
        let mut bytes = Vec::with_capacity(length as usize);
        file.take(length).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    fn remove(&self, file: &str) -> io::Result<()> {
        if let Some(slots) = self.slots_with(file) {
            return slots.remove(file);
        }
        lock(&self.unsynced).remove(file);
        fs::remove_file(self.path.join(file))
    }

    fn room(&self) -> u64 {
        room_at(
            &self.path,
            self.slots().map_or(0, |slots| slots.removed_bytes()),
        )
    }

    fn allow_slots(&self, is_allowed: bool) {
        self.are_slots_allowed.store(is_allowed, Ordering::Relaxed);
    }

    fn sync(&self) {
        self.sync_slots();
        let has_folder_changed = self.has_folder_changed.swap(false, Ordering::Relaxed);
        let files = std::mem::take(&mut *lock(&self.unsynced));
        if files.is_empty() && !has_folder_changed {
            return;
        }
        for file in files {
            // It may have been stored and removed meanwhile. A failing disk shows when the file is written or read.
            let _ = File::open(self.path.join(file)).and_then(|file| file.sync_data());
        }
        let _ = File::open(&self.path).and_then(|folder| folder.sync_all());
    }
}

/// The bytes that a folder's disk can spare, with those that are about to be `freed`.
pub(crate) fn room_at(folder: &Path, freed: u64) -> u64 {
    let Ok(disk) = rustix::fs::statvfs(folder) else {
        return 0;
    };
    // This leaves the log at least twice the space at which a node stops taking calls.
    let reserve = (disk.f_blocks.saturating_mul(disk.f_frsize) / 16).min(1 << 30);
    disk.f_bavail
        .saturating_mul(disk.f_frsize)
        .saturating_add(freed)
        .saturating_sub(reserve)
}

const SLOTS: &str = "slots";
