//! A node's spool of recordings, in memory. It outlasts the node's process.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use attachments::Spool;

use crate::world::network::lock;

/// Files by name.
#[derive(Clone, Default)]
pub(crate) struct MemorySpool {
    files: Arc<Mutex<BTreeMap<String, Vec<u8>>>>,
    is_disk_full: Arc<AtomicBool>,
}

impl MemorySpool {
    /// An empty spool that has no room while the flag is set.
    pub(super) fn new(is_disk_full: Arc<AtomicBool>) -> MemorySpool {
        MemorySpool {
            files: Arc::default(),
            is_disk_full,
        }
    }
}

impl Spool for MemorySpool {
    fn list(&self) -> io::Result<Vec<(String, u64)>> {
        Ok(lock(&self.files)
            .iter()
            .map(|(name, bytes)| (name.clone(), bytes.len() as u64))
            .collect())
    }

    fn append(&self, file: &str, length: u64, bytes: &[u8]) -> io::Result<()> {
        let mut files = lock(&self.files);
        let content = files.entry(file.to_owned()).or_default();
        assert_eq!(content.len() as u64, length, "the length of {file}");
        content.extend_from_slice(bytes);
        Ok(())
    }

    fn read(&self, file: &str, range: Range<u64>) -> io::Result<Vec<u8>> {
        let files = lock(&self.files);
        let bytes = files.get(file).ok_or(io::ErrorKind::NotFound)?;
        let position = |offset: u64| bytes.len().min(offset as usize);
        Ok(bytes[position(range.start)..position(range.end)].to_vec())
    }

    fn remove(&self, file: &str) -> io::Result<()> {
        lock(&self.files).remove(file);
        Ok(())
    }

    fn room(&self) -> u64 {
        if self.is_disk_full.load(Ordering::Relaxed) {
            0
        } else {
            u64::MAX
        }
    }
}
