//! Maintenance of full CDR files: each is indexed, and the oldest are removed once they are no longer needed.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use env::{Disk, DiskOp, FileEntry, Lane};
use machine::WallTime;

use super::expiry::Expiry;
use super::index::{self, Index};
use super::{File, Inner, Part, Projection, Series};

/// The retention limits for CDR files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// A CDR is removed when its call ended this long ago.
    pub age: Option<Duration>,
    /// The oldest files are removed while the total size exceeds this.
    pub bytes: Option<u64>,
}

/// The state of retention: which files were removed, and which may be.
#[derive(Default)]
pub(super) struct RetentionState {
    /// CDRs up to this number were removed here.
    removed: u64,
    /// The number of the last CDR that this process has removed.
    removed_since_start: u64,
    /// The value of `removed` that is on disk. Without it, a restarted node would request the removed CDRs from its peers.
    noted: u64,
    /// Every sink has the CDRs up to this number. `None` if no delivery is awaited.
    delivered: Option<u64>,
    /// The file that an index is being made of.
    indexing: Option<u64>,
    /// When a file was last split at its first unexpired line.
    pub(super) split_at: Option<WallTime>,
}

impl RetentionState {
    /// CDRs up to this number were removed here.
    pub(super) fn removed(&self) -> u64 {
        self.removed
    }

    /// Whether a file has CDRs that a sink lacks, or that are beyond `safe`.
    pub(super) fn needs(&self, part: &Part, safe: u64) -> bool {
        part.last > safe.min(self.delivered.unwrap_or(u64::MAX))
    }
}

impl Inner {
    /// Restores the number of the last removed line, and the indexes of the full files.
    pub(super) fn restore(
        &mut self,
        disk: &dyn Disk,
        series: Series,
        listed: &[FileEntry],
    ) -> io::Result<()> {
        let exists = |name: &str| {
            listed
                .binary_search_by(|entry| entry.name.as_str().cmp(name))
                .is_ok()
        };
        let removed = series.removed_file();
        if exists(&removed) {
            let text = disk.read(&removed, 0, 20)?;
            let number = std::str::from_utf8(&text)
                .ok()
                .and_then(|text| text.parse().ok());
            self.retention.removed = number.unwrap_or(0);
            self.retention.noted = number.unwrap_or(0);
        }
        let newest = self.files.last_key_value().map(|(first, _)| *first);
        for (first, file) in self
            .files
            .iter_mut()
            .filter(|(first, _)| Some(**first) != newest)
        {
            let name = series.index_file(*first);
            if exists(&name) {
                file.index = Index::open(disk, name, file.len)?.map(Arc::new);
            }
        }
        Ok(())
    }

    /// The oldest file, if another follows it and no CDR before that one is still looked for.
    pub(super) fn oldest(&self) -> Option<Part> {
        let part = self
            .files_from(0)
            .into_iter()
            .next()
            .filter(|part| part.last < u64::MAX)?;
        (self.gaps.complete_after(self.retention.removed) >= part.last).then_some(part)
    }

    fn bytes(&self) -> u64 {
        let index = |file: &File| file.index.as_ref().map_or(0, |index| index.size());
        self.files.values().map(|file| file.len + index(file)).sum()
    }
}

impl Projection {
    /// The total size of the files and their indexes, in bytes.
    pub fn bytes(&self) -> u64 {
        self.lock().bytes()
    }

    /// The number of the last CDR that this process has removed; 0 if it has removed none.
    pub(crate) fn removed_since_start(&self) -> u64 {
        self.lock().retention.removed_since_start
    }

    /// Records that every sink has the CDRs up to this number; later ones are kept regardless of age. Until this is
    /// called, no CDR is retained for delivery.
    pub fn set_delivered(&self, seq: u64) {
        self.lock().retention.delivered = Some(seq);
    }

    /// Builds the index of one full file that has none. Blocks while it reads the file. Returns `false` if all have one.
    pub fn index_next(self: &Arc<Self>) -> bool {
        let (first, File { name, len, .. }) = {
            let mut inner = self.lock();
            let newest = inner.files.last_key_value().map(|(first, _)| *first);
            let mut files = inner
                .files
                .iter()
                .filter(|(first, _)| Some(**first) != newest);
            let unindexed =
                files.find(|(_, file)| file.index.is_none() && file.len <= index::COVERS_MAX);
            let Some((first, file)) = unindexed.map(|(first, file)| (*first, file.clone())) else {
                return false;
            };
            if inner.retention.indexing.is_some() {
                return true;
            }
            inner.retention.indexing = Some(first);
            (first, file)
        };
        let bytes = match index::build(&*self.disk, self.series, &name, len) {
            Ok(bytes) => bytes,
            Err(error) => {
                tracing::warn!(%error, file = %name, "can't build the index of one {} file; trying again", self.series);
                self.lock().retention.indexing = None;
                return true;
            }
        };
        let projection = self.clone();
        let file = self.series.index_file(first);
        let op = DiskOp::WriteWhole {
            file: file.clone(),
            chunks: Box::new(std::iter::once(bytes)),
        };
        let done = move |result: io::Result<()>, _: Vec<u8>| {
            let made = result.and_then(|()| Index::open(&*projection.disk, file, len));
            let mut inner = projection.lock();
            inner.retention.indexing = None;
            match made {
                Ok(index) => {
                    if let Some(file) = inner.files.get_mut(&first) {
                        file.index = index.map(Arc::new);
                    }
                }
                Err(error) => {
                    tracing::warn!(%error, "the index of one {} file can't be written; trying again", projection.series)
                }
            }
        };
        self.disk.submit(Lane::Bulk, op, Box::new(done));
        true
    }

    /// Removes what retention allows, and prepares the removal of expired lines that share a file with others. Returns
    /// whether work is left. Blocks while it reads.
    pub fn remove_old(self: &Arc<Self>, now: WallTime, safe: u64, retention: Retention) -> bool {
        while let Some(last) = self.remove_oldest(now, safe, retention) {
            tracing::info!(
                last,
                "old {} are removed up to this number",
                self.series.plural()
            );
        }
        retention
            .age
            .is_some_and(|age| Expiry::new(self, now, age).split_oldest(safe))
    }

    /// Removes the oldest file if it has expired or the size limit is exceeded, provided that its CDRs were delivered
    /// and are on two nodes' disks (true up to `safe`). Returns the number of the last removed CDR.
    pub fn remove_oldest(
        self: &Arc<Self>,
        now: WallTime,
        safe: u64,
        retention: Retention,
    ) -> Option<u64> {
        let (part, is_due) = {
            let inner = self.lock();
            let part = inner.oldest()?;
            let is_needed = inner.retention.needs(&part, safe);
            let is_large = retention
                .bytes
                .is_some_and(|bytes_max| inner.bytes() > bytes_max);
            // A removal that a restart interrupted is finished now.
            let was_interrupted = part.last <= inner.retention.removed;
            if is_needed && !was_interrupted {
                return None;
            }
            (part, was_interrupted || is_large)
        };
        if !is_due && !Expiry::new(self, now, retention.age?).has_expired(&part) {
            return None;
        }
        let mut inner = self.lock();
        inner.files.remove(&part.first);
        inner.retention.removed = inner.retention.removed.max(part.last);
        inner.retention.removed_since_start = part.last;
        inner.gaps.close(part.last);
        drop(inner);
        self.note_removed();
        for file in [self.series.index_file(part.first), part.file.name] {
            let projection = self.clone();
            let done = move |result: io::Result<()>, _: Vec<u8>| match result {
                // On a full disk there is room for the note only now.
                Ok(()) => projection.note_removed(),
                Err(error) => {
                    tracing::warn!(%error, "an old {} file can't be removed before the next start", projection.series)
                }
            };
            self.disk
                .submit(Lane::Bulk, DiskOp::Remove { file }, Box::new(done));
        }
        Some(part.last)
    }

    /// Writes the number of the last removed line to disk, if it has changed.
    fn note_removed(self: &Arc<Self>) {
        let RetentionState { removed, noted, .. } = self.lock().retention;
        if removed == noted {
            return;
        }
        let projection = self.clone();
        let done = move |result: io::Result<()>, _: Vec<u8>| {
            if result.is_ok() {
                projection.lock().retention.noted = removed;
            }
        };
        let bytes = removed_text(removed).into_bytes();
        let op = DiskOp::Write {
            file: self.series.removed_file(),
            at: 0,
            bytes,
        };
        self.disk.submit(Lane::Bulk, op, Box::new(done));
    }
}

/// The content of the file that has the number of the last removed line.
pub(super) fn removed_text(number: u64) -> String {
    format!("{number:020}\n")
}
