//! The spool: audio on the node's own disk, until the storage has it.
//!
//! It consists of segments. Each is a file `NAME@OFFSET.NUMBER`, with `~` for each `/` of the recording's name, and holds
//! consecutive frames without a header. So whatever a crash leaves of a segment is valid.

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::PathBuf;
use std::sync::Mutex;

use crate::audio::{FRAME_BYTES, FRAMES_MAX};
use crate::lock;
use crate::names::call_of;

/// The files of a spool. Its methods block.
pub trait Spool: Send + Sync {
    /// The name and the length of each file.
    fn list(&self) -> io::Result<Vec<(String, u64)>>;
    /// Appends to a file, which is created if need be.
    fn append(&self, file: &str, bytes: &[u8]) -> io::Result<()>;
    /// At most the first `length` bytes of a file.
    fn read(&self, file: &str, length: u64) -> io::Result<Vec<u8>>;
    /// Deletes a file.
    fn remove(&self, file: &str) -> io::Result<()>;
    /// The number of bytes that the disk can spare.
    fn room(&self) -> u64;
    /// Makes what has been appended survive a power failure.
    fn sync(&self) {}
}

/// A spool in a folder of the data directory.
pub struct SpoolDirectory {
    path: PathBuf,
    unsynced: Mutex<BTreeSet<String>>,
}

impl SpoolDirectory {
    /// Opens the folder, which is created if need be.
    ///
    /// # Errors
    /// It can't be created.
    pub fn open(path: PathBuf) -> io::Result<SpoolDirectory> {
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&path)?;
        Ok(SpoolDirectory { path, unsynced: Mutex::default() })
    }
}

impl Spool for SpoolDirectory {
    fn list(&self) -> io::Result<Vec<(String, u64)>> {
        let mut files = Vec::new();
        for entry in fs::read_dir(&self.path)? {
            let entry = entry?;
            if let (Ok(name), Ok(metadata)) = (entry.file_name().into_string(), entry.metadata())
                && metadata.is_file()
            {
                files.push((name, metadata.len()));
            }
        }
        Ok(files)
    }

    fn append(&self, file: &str, bytes: &[u8]) -> io::Result<()> {
        OpenOptions::new()
            .create(true)
            .append(true)
            .mode(0o600)
            .open(self.path.join(file))?
            .write_all(bytes)?;
        lock(&self.unsynced).insert(file.to_owned());
        Ok(())
    }

    fn read(&self, file: &str, length: u64) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        File::open(self.path.join(file))?.take(length).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    fn remove(&self, file: &str) -> io::Result<()> {
        lock(&self.unsynced).remove(file);
        fs::remove_file(self.path.join(file))
    }

    fn room(&self) -> u64 {
        let Ok(disk) = rustix::fs::statvfs(&self.path) else { return 0 };
        // This leaves the log at least twice the space at which a node stops taking calls.
        let reserve = (disk.f_blocks.saturating_mul(disk.f_frsize) / 16).min(1 << 30);
        disk.f_bavail.saturating_mul(disk.f_frsize).saturating_sub(reserve)
    }

    fn sync(&self) {
        let files = std::mem::take(&mut *lock(&self.unsynced));
        if files.is_empty() {
            return;
        }
        for file in files {
            // It may have been stored and removed meanwhile. A failing disk shows when the file is written or read.
            let _ = File::open(self.path.join(file)).and_then(|file| file.sync_data());
        }
        let _ = File::open(&self.path).and_then(|folder| folder.sync_all());
    }
}

/// Consecutive frames of one recording in a file of the spool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Segment {
    pub file: String,
    pub offset: u64,
    pub frames: u64,
    /// Whether its file may end with a torn write, so that nothing may be appended.
    pub is_sealed: bool,
}

impl Segment {
    /// An empty segment. No other file of the spool has its `number`.
    pub fn new(recording: &str, offset: u64, number: u64) -> Segment {
        let file = format!("{}@{offset:012}.{number}", recording.replace('/', "~"));
        Segment { file, offset, frames: 0, is_sealed: false }
    }

    /// The segment in a file that an earlier process has left, with its recording and its number.
    pub fn recover(file: String, length: u64) -> Option<(String, u64, Segment)> {
        let (recording, rest) = file.rsplit_once('@')?;
        let recording = recording.replace('~', "/");
        call_of(&recording)?;
        let (offset, number) = rest.split_once('.')?;
        let offset: u64 = offset.parse().ok()?;
        let number: u64 = number.parse().ok()?;
        if offset >= FRAMES_MAX || number > u64::MAX / 2 {
            return None;
        }
        let frames = (length / FRAME_BYTES).min(2 * Segment::FRAMES_MAX);
        Some((recording, number, Segment { file, offset, frames, is_sealed: true }))
    }

    /// A segment of this length, a minute, takes no more.
    pub const FRAMES_MAX: u64 = 480_000;

    pub const fn end(&self) -> u64 {
        self.offset + self.frames
    }

    pub const fn bytes(&self) -> u64 {
        self.frames * FRAME_BYTES
    }

    /// Its audio. That of a deleted file is empty, since waiting would only hold up the rest of the recording.
    pub fn read(&self, spool: &dyn Spool) -> io::Result<Vec<u8>> {
        match spool.read(&self.file, self.bytes()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                tracing::error!(file = self.file, "a file has disappeared from the spool; its audio is lost");
                Ok(Vec::new())
            }
            result => result,
        }
    }

    pub fn remove(&self, spool: &dyn Spool) {
        if let Err(error) = spool.remove(&self.file)
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(file = self.file, %error, "a file can't be deleted from the spool; check node.data_dir");
        }
    }
}
