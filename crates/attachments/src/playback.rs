//! Finds and reads finished recordings.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use thiserror::Error;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::names::{call_of, day_of};
use crate::store::Store;

/// Reads from the storage on the caller's thread. A storage that hangs holds only a limited number of them.
pub struct Playback {
    store: Arc<dyn Store>,
    readers: Semaphore,
}

/// A finished recording.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredFile {
    /// `DATE/TENANT/CALL.wav` or `.opus`.
    pub name: String,
    /// Its size in bytes.
    pub length: u64,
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
    pub fn tenant(&self) -> Option<&str> {
        self.name.split('/').nth(1).filter(|tenant| *tenant != "_provider")
    }
}

impl Playback {
    pub(crate) fn new(store: Arc<dyn Store>) -> Playback {
        Playback { store, readers: Semaphore::new(READERS_MAX) }
    }

    /// The first of these files that exists.
    ///
    /// # Errors
    /// The storage fails.
    pub fn first_of(&self, names: impl IntoIterator<Item = String>) -> io::Result<Option<StoredFile>> {
        let _reader = self.admit()?;
        self.first_existing(names)
    }

    /// Searches for the recording of a call that has no CDR, from the newest day back. `tenant` and `day` (`YYYY-MM-DD`) narrow
    /// the search.
    ///
    /// # Errors
    /// The storage fails, or is too large to search without a `day`.
    pub fn search(
        &self,
        call: &str,
        tenant: Option<&str>,
        day: Option<&str>,
    ) -> Result<Option<StoredFile>, FindError> {
        let _reader = self.admit()?;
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
            folders.sort();
            searched += folders.len();
            let names =
                folders.iter().flat_map(|folder| ["wav", "opus"].map(|end| format!("{folder}{call}.{end}")));
            if let Some(file) = self.first_existing(names.filter(|name| call_of(name) == Some(call)))? {
                return Ok(Some(file));
            }
        }
        Ok(None)
    }

    /// A range of a file, of a few MiB at most.
    ///
    /// # Errors
    /// The storage fails, or the file is shorter.
    pub fn read(&self, file: &StoredFile, range: Range<u64>) -> io::Result<Vec<u8>> {
        let _reader = self.admit()?;
        let wanted = range.end - range.start;
        let bytes = self.store.get(&file.name, (wanted < file.length).then_some(range))?;
        if bytes.len() as u64 != wanted {
            return Err(io::Error::other("the file has changed while it was read"));
        }
        Ok(bytes)
    }

    fn first_existing(&self, names: impl IntoIterator<Item = String>) -> io::Result<Option<StoredFile>> {
        for name in names {
            if let Some(length) = self.store.length(&name)? {
                return Ok(Some(StoredFile { name, length }));
            }
        }
        Ok(None)
    }

    fn admit(&self) -> io::Result<SemaphorePermit<'_>> {
        self.readers.try_acquire().map_err(|_| io::Error::other("too many requests are waiting for it"))
    }
}

const READERS_MAX: usize = 64;
/// Each takes two requests.
const SEARCHED_FOLDERS_MAX: usize = 200;
