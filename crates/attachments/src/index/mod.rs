//! Keeps the large days of the storage ordered by time, so that the cost of a page does not depend on their size.
//!
//! A storage lists only by name, so a day's newest file is known only when all have been read. A node does that in the
//! background, into a table on its own disk. Afterwards it looks only for the files that it writes, and that other nodes claim.
//! A claim can be lost, and other programs send none, so days are read again from time to time.

mod announcements;
mod changes;
mod day;
mod table;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fs, io};

use machine::Instant;

use crate::names::{day_of, recording_of};
use crate::store::{BATCH_OBJECTS, Object, Store};
use crate::{erasure, lock};
use announcements::Announcements;
use day::Day;
pub(crate) use table::{Position, Selection};

/// The days of the storage. No lock here is held during a request to the storage.
#[derive(Default)]
pub(crate) struct Index {
    /// The local folder of the tables. Without one, each page reads its day.
    folder: Option<PathBuf>,
    days: Mutex<BTreeMap<String, Arc<Day>>>,
    late_files: Mutex<BTreeMap<String, LateFiles>>,
    announcements: Arc<Mutex<Announcements>>,
}

/// A file of a page.
pub(crate) struct Entry {
    pub object: Object,
    /// Whether it is known from an earlier request, and may have been deleted since.
    pub is_cached: bool,
}

/// The names of the late files in a tenant's folder of a directory.
struct LateFiles {
    read_at: Instant,
    version: i64,
    names: Vec<String>,
}

impl Index {
    pub fn new(folder: PathBuf) -> Index {
        let index = Index {
            folder: Some(folder),
            ..Index::default()
        };
        // A crash can leave a temporary file.
        index.remove_tables(|name| day_of(name).is_none());
        index
    }

    /// A node is about to write or delete a file of this recording.
    pub fn announce(&self, recording: &str) {
        lock(&self.announcements).add(recording);
    }

    /// Sets the time, and frees what is too old.
    pub fn expire(&self, now: Instant) {
        lock(&self.late_files).retain(|_, late| now.since(late.read_at) < AGE_MAX);
        lock(&self.announcements).expire(now);
    }

    /// A selection of the files in a day's folder, newest first.
    pub fn newest(
        &self,
        store: &dyn Store,
        day: &str,
        selection: Selection<'_>,
    ) -> io::Result<Vec<Entry>> {
        self.day(day).newest(store, selection)
    }

    /// Looks for announced files, so that few are left for a page to look for.
    pub fn follow(&self, store: &dyn Store) {
        let days: Vec<Arc<Day>> = lock(&self.days).values().cloned().collect();
        for day in days {
            if let Err(error) = day.follow(store) {
                tracing::debug!(%error, "new recordings can't be indexed");
            }
        }
    }

    /// Reads the days that are new or due, newest first, and forgets those that are gone. Probes and pages report failures.
    pub fn refresh(&self, store: &dyn Store) {
        let Ok(mut names) = store.list("") else {
            return;
        };
        names.retain(|name| day_of(name).is_some());
        names.sort_unstable();
        let exists = |day: &str| {
            names
                .binary_search_by(|name| name.as_str().cmp(day))
                .is_ok()
        };
        lock(&self.days).retain(|day, _| exists(day));
        self.remove_tables(|name| !exists(name) && day_of(name).is_some());
        for (rank, day) in (1..).zip(names.iter().rev()) {
            if let Err(error) = self.day(day).refresh(store, rank) {
                tracing::debug!(day, %error, "a day's recordings can't be indexed");
            }
        }
    }

    /// The files of a recording: the first, and then the late ones in order.
    pub fn files_of(&self, store: &dyn Store, recording: &str) -> io::Result<Vec<Object>> {
        let folder = recording.trim_end_matches(|letter| letter != '/');
        // S3 finds them by their prefix, but a directory must read the whole folder.
        let Some(version) = store.folder_version(folder) else {
            return erasure::files_of(store, recording);
        };
        let mut names = self.late_names(store, folder, version)?;
        names.retain(|name| name != recording && recording_of(name).as_deref() == Some(recording));
        names.push(recording.to_owned());
        names.sort_unstable();
        let mut files = store.find(folder, &names)?;
        files.sort_by_key(|file| file.name != recording);
        Ok(files)
    }

    fn late_names(&self, store: &dyn Store, folder: &str, version: i64) -> io::Result<Vec<String>> {
        if let Some(late) = lock(&self.late_files).get(folder)
            && late.version == version
        {
            return Ok(late.names.clone());
        }
        let mut names = store.list(folder)?;
        let is_large = names.len() >= BATCH_OBJECTS;
        names.retain(|name| name.contains(".late-"));
        if is_large {
            let read_at = lock(&self.announcements).now();
            let late = LateFiles {
                read_at,
                version,
                names: names.clone(),
            };
            lock(&self.late_files).insert(folder.to_owned(), late);
        }
        Ok(names)
    }

    fn day(&self, name: &str) -> Arc<Day> {
        let new = || {
            let path = self
                .folder
                .as_ref()
                .map(|folder| folder.join(name.trim_end_matches('/')));
            Arc::new(Day::new(name, path, self.announcements.clone()))
        };
        lock(&self.days)
            .entry(name.to_owned())
            .or_insert_with(new)
            .clone()
    }

    /// `is_unwanted` gets each local name with a slash, like the name of a day.
    fn remove_tables(&self, is_unwanted: impl Fn(&str) -> bool) {
        let Some(Ok(entries)) = self.folder.as_ref().map(fs::read_dir) else {
            return;
        };
        for entry in entries.flatten() {
            if is_unwanted(&format!("{}/", entry.file_name().display())) {
                // One that stays only takes space.
                let _ = fs::remove_file(entry.path());
            }
        }
    }
}

/// How long a day that is in use goes without being read, and how long an announcement is kept.
const AGE_MAX: Duration = Duration::from_secs(15 * 60);
