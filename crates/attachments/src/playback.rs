//! Finds, lists, reads and deletes finished recordings.

use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use machine::WallTime;
use thiserror::Error;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::audio::FRAMES_PER_MS;
use crate::catalog::{Catalog, Cursor, ListFilter};
use crate::checksum::Checksum;
use crate::erasure;
use crate::index::{Entry, Index};
use crate::names::{call_of, day_of};
use crate::store::{Counted, Object, Store, Version, is_refusal};

/// Uses the storage on the caller's thread. A storage that hangs holds only a limited number of them.
pub struct Playback {
    store: Counted,
    index: Index,
    readers: Semaphore,
}

/// A file of a finished recording.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredFile {
    /// `DATE/TENANT/CALL` or `CALL.late-OFFSET`, with `.wav` or `.opus`.
    pub name: String,
    /// Its size in bytes.
    pub length: u64,
}

/// A file as a list shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedFile {
    /// Its name and size.
    pub file: StoredFile,
    /// When it was last written, by the storage's clock.
    pub modified: WallTime,
    /// The checksum that was stored with it.
    pub checksum: Option<Checksum>,
}

/// Why a search has no result.
#[derive(Debug, Error)]
pub enum FindError {
    /// The storage has too many folders to search them all.
    #[error("the search has ended at {0}")]
    Incomplete(String),
    /// The storage fails.
    #[error(transparent)]
    Store(#[from] io::Error),
}

impl StoredFile {
    /// The tenant that it was recorded for; `None` for the provider.
    pub fn tenant(&self) -> Option<trunk::TenantId> {
        trunk::TenantId::parse(self.name.split('/').nth(1)?)
    }

    /// The day on which its call began, as `YYYY-MM-DD`.
    pub fn day(&self) -> &str {
        self.name.split('/').next().unwrap_or_default()
    }

    /// Its name without the folders.
    pub fn file_name(&self) -> &str {
        self.name.rsplit('/').next().unwrap_or_default()
    }

    /// The id of its call.
    pub fn call(&self) -> &str {
        self.file_name().split('.').next().unwrap_or_default()
    }

    /// Where the audio of a late file begins.
    pub fn late_offset_ms(&self) -> Option<u64> {
        let (stem, _) = self.file_name().rsplit_once('.')?;
        let (_, offset) = stem.rsplit_once(".late-")?;
        Some(offset.parse::<u64>().ok()? / FRAMES_PER_MS)
    }
}

impl Playback {
    /// The most reads from the storage at once.
    pub const READERS_MAX: usize = 64;

    pub(crate) fn new(store: Arc<dyn Store>) -> Playback {
        Playback {
            store: Counted::new(store),
            index: Index::default(),
            readers: Semaphore::new(Playback::READERS_MAX),
        }
    }

    /// The same with an index of large days in a local folder.
    pub(crate) fn with_index(store: Arc<dyn Store>, folder: PathBuf) -> Playback {
        Playback {
            index: Index::new(folder),
            ..Playback::new(store)
        }
    }

    pub(crate) const fn index(&self) -> &Index {
        &self.index
    }

    /// A count of the responses and the progress of the storage. It stands still while the storage hangs.
    pub fn responses(&self) -> u64 {
        self.store.responses()
    }

    /// The first `limit` of these files that exist.
    ///
    /// # Errors
    /// The storage fails.
    pub fn existing(&self, names: Vec<String>, limit: usize) -> io::Result<Vec<StoredFile>> {
        let _reader = self.acquire_reader()?;
        self.keep_existing(names, limit)
    }

    /// Searches for at most `limit` recordings of a call that has no CDR, from the newest day back. `tenant` and `day`
    /// (`YYYY-MM-DD`) narrow the search.
    ///
    /// # Errors
    /// The storage fails, or is too large to search without a `day`.
    pub fn search(
        &self,
        call: &str,
        tenant: Option<&str>,
        day: Option<&str>,
        limit: usize,
    ) -> Result<Vec<StoredFile>, FindError> {
        let _reader = self.acquire_reader()?;
        let mut days = match day {
            Some(day) => vec![format!("{day}/")],
            None => self.store.list("")?,
        };
        days.retain(|folder| day_of(folder).is_some());
        days.sort();
        let mut searched = 0;
        for day in days.iter().rev() {
            if searched >= SEARCHED_FOLDERS_MAX {
                return Err(FindError::Incomplete(day.trim_end_matches('/').to_owned()));
            }
            let mut folders = match tenant {
                Some(tenant) => vec![format!("{day}{tenant}/")],
                None => self.store.list(day)?,
            };
            folders.retain(|folder| call_of(&format!("{folder}{call}.wav")).is_some());
            folders.sort();
            searched += folders.len().max(1);
            let names = folders
                .iter()
                .flat_map(|folder| ["wav", "opus"].map(|end| format!("{folder}{call}.{end}")));
            let files =
                self.keep_existing(names.filter(|name| call_of(name) == Some(call)), limit)?;
            if !files.is_empty() {
                return Ok(files);
            }
        }
        Ok(Vec::new())
    }

    /// At most `limit` files, newest first, and where the next page begins. A page can be short or empty and have a successor.
    ///
    /// # Errors
    /// The storage fails.
    pub fn list(
        &self,
        filter: &ListFilter,
        after: Option<&Cursor>,
        limit: usize,
    ) -> io::Result<(Vec<ListedFile>, Option<Cursor>)> {
        let _reader = self.acquire_reader()?;
        let catalog = Catalog {
            store: &self.store,
            index: &self.index,
            filter,
        };
        let (entries, next) = catalog.page(after, limit)?;
        let files = if self.store.is_paid_by_request() {
            self.with_checksums_in_parallel(&entries)?
        } else {
            self.with_checksums(&entries)?
        };
        Ok((files, next))
    }

    /// The first file of a recording, which has its name, and the late ones.
    ///
    /// # Errors
    /// The storage fails.
    pub fn files_of(&self, recording: &str) -> io::Result<Vec<ListedFile>> {
        let _reader = self.acquire_reader()?;
        let objects = self.index.files_of(&self.store, recording)?;
        let entries: Vec<Entry> = objects
            .into_iter()
            .map(|object| Entry {
                object,
                is_cached: false,
            })
            .collect();
        self.with_checksums(&entries)
    }

    /// The checksum that was stored with a file. Releases up to 0.4 stored none.
    ///
    /// # Errors
    /// The storage fails.
    pub fn stored_checksum(&self, name: &str) -> io::Result<Option<Checksum>> {
        let _reader = self.acquire_reader()?;
        Checksum::load(&self.store, name)
    }

    /// Reads a whole file for its checksum.
    ///
    /// # Errors
    /// The storage fails.
    pub fn calculate_checksum(&self, file: &StoredFile) -> io::Result<Checksum> {
        let _reader = self.acquire_reader()?;
        Checksum::calculate(&self.store, &file.name, file.length)
    }

    /// Reads the oldest versions that a file has replaced, for their checksums. `None` if the storage does not allow that.
    ///
    /// # Errors
    /// The storage fails.
    pub fn earlier_checksums(&self, name: &str) -> io::Result<Option<Vec<(Version, Checksum)>>> {
        let _reader = self.acquire_reader()?;
        let Some(versions) = self.store.earlier_versions(name)? else {
            return Ok(None);
        };
        let mut checksums = Vec::new();
        for version in versions.into_iter().rev().take(VERSIONS_MAX) {
            match Checksum::of_version(&self.store, name, Some(&version.id), version.length) {
                Ok(checksum) => checksums.push((version, checksum)),
                Err(error) if is_refusal(&error) => return Ok(None),
                Err(error) => return Err(error),
            }
        }
        Ok(Some(checksums))
    }

    /// Deletes a recording with all its files. Audio that arrives for it later is discarded.
    ///
    /// # Errors
    /// The storage fails, or refuses with `PermissionDenied`.
    pub fn delete(&self, recording: &str) -> io::Result<()> {
        let _reader = self.acquire_reader()?;
        // In a directory, the index would take the change for that of another program, and read the day again. A bucket
        // shows no change, and each page would ask it in vain for the announced file.
        if self.store.folder_version("").is_some() {
            self.index.announce(recording);
        }
        erasure::erase(&self.store, recording)
    }

    /// A range of a file, of a few MiB at most.
    ///
    /// # Errors
    /// The storage fails, or the file is shorter.
    pub fn read(&self, file: &StoredFile, range: Range<u64>) -> io::Result<Vec<u8>> {
        let _reader = self.acquire_reader()?;
        let wanted = range.end - range.start;
        let bytes = self
            .store
            .get(&file.name, (wanted < file.length).then_some(range))?;
        if bytes.len() as u64 != wanted {
            return Err(io::Error::other("the file has changed while it was read"));
        }
        Ok(bytes)
    }

    fn keep_existing(
        &self,
        names: impl IntoIterator<Item = String>,
        limit: usize,
    ) -> io::Result<Vec<StoredFile>> {
        let mut files = Vec::new();
        for name in names {
            if files.len() >= limit {
                break;
            }
            if let Some(length) = self.store.length(&name)? {
                files.push(StoredFile { name, length });
            }
        }
        Ok(files)
    }

    /// Leaves out the files that have been deleted since the index has read them. Those have no checksum.
    fn with_checksums(&self, entries: &[Entry]) -> io::Result<Vec<ListedFile>> {
        let mut files = Vec::new();
        for entry in entries {
            let Object {
                name,
                length,
                modified,
            } = entry.object.clone();
            let checksum = Checksum::load(&self.store, &name)?;
            if checksum.is_some() || !entry.is_cached || self.store.length(&name)?.is_some() {
                files.push(ListedFile {
                    file: StoredFile { name, length },
                    modified,
                    checksum,
                });
            }
        }
        Ok(files)
    }

    fn with_checksums_in_parallel(&self, entries: &[Entry]) -> io::Result<Vec<ListedFile>> {
        std::thread::scope(|scope| {
            let mut threads = Vec::new();
            for share in entries.chunks(entries.len().div_ceil(PAGE_THREADS).max(1)) {
                let work = move || self.with_checksums(share);
                threads.push(std::thread::Builder::new().spawn_scoped(scope, work)?);
            }
            let mut files = Vec::new();
            for thread in threads {
                files.extend(
                    thread
                        .join()
                        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))?,
                );
            }
            Ok(files)
        })
    }

    fn acquire_reader(&self) -> io::Result<SemaphorePermit<'_>> {
        self.readers.try_acquire().map_err(|_| {
            io::Error::other("too many requests are waiting for the storage; try again later")
        })
    }
}

/// Each is read whole.
const VERSIONS_MAX: usize = 10;
/// Each takes two requests.
const SEARCHED_FOLDERS_MAX: usize = 200;
/// The requests to S3 that one page makes at once.
const PAGE_THREADS: usize = 10;
