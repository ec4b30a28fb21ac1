//! Keeps large folders of the storage in memory, ordered by time.
//!
//! A storage lists only by name, so a folder's newest file is known only when all have been read. A node does that once.
//! Afterwards it looks only for the files that it writes, and that other nodes claim. A claim can be lost, and other
//! programs send none, so everything here expires.

mod folder;

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use machine::Instant;

use crate::names::recording_of;
use crate::store::{BATCH_OBJECTS, Object, Store};
use crate::{erasure, lock};
use folder::Folder;
pub(crate) use folder::Position;

/// The large folders that have been listed lately.
#[derive(Default)]
pub(crate) struct Index {
    /// No lock here is held during a request, except that of one folder.
    folders: Mutex<BTreeMap<String, Slot>>,
    late_files: Mutex<BTreeMap<String, LateFiles>>,
    announcements: Mutex<Announcements>,
}

/// A file of a page.
pub(crate) struct Entry {
    pub object: Object,
    /// Whether it is known from an earlier request, and may have been deleted since.
    pub is_cached: bool,
}

struct Slot {
    created_at: Instant,
    files: usize,
    /// `None` until it has been read. Other requests for it wait meanwhile.
    folder: Arc<Mutex<Option<Folder>>>,
}

/// The names of the late files in a tenant's folder of a directory.
struct LateFiles {
    read_at: Instant,
    version: i64,
    names: Vec<String>,
}

/// The recordings whose files were about to be written, oldest first.
#[derive(Default)]
struct Announcements {
    now: Instant,
    recent: VecDeque<(Instant, String)>,
    /// The number of those that have expired.
    expired: usize,
}

impl Index {
    /// A node is about to write a file of this recording.
    pub fn announce(&self, recording: &str) {
        let mut announcements = lock(&self.announcements);
        let now = announcements.now;
        announcements.recent.push_back((now, recording.to_owned()));
    }

    /// Sets the time, and frees what is too old.
    pub fn expire(&self, now: Instant) {
        let is_old = |at: Instant| now.since(at) >= AGE_MAX;
        lock(&self.folders).retain(|_, slot| !is_old(slot.created_at));
        lock(&self.late_files).retain(|_, late| !is_old(late.read_at));
        let mut announcements = lock(&self.announcements);
        announcements.now = now;
        while announcements.recent.len() > ANNOUNCEMENTS_MAX
            || announcements
                .recent
                .front()
                .is_some_and(|(at, _)| is_old(*at))
        {
            announcements.recent.pop_front();
            announcements.expired += 1;
        }
    }

    /// At most `limit` files before a position, newest first. `name` is the folder of a day, or of a tenant in it.
    pub fn newest(
        &self,
        store: &dyn Store,
        name: &str,
        before: Option<&Position>,
        limit: usize,
    ) -> io::Result<Vec<Entry>> {
        let now = lock(&self.announcements).now;
        let slot = Slot {
            created_at: now,
            files: 0,
            folder: Arc::default(),
        };
        let shared = lock(&self.folders)
            .entry(name.to_owned())
            .or_insert(slot)
            .folder
            .clone();
        let mut cached = lock(&shared);
        let version = version_of(store, name)?;
        let expired = lock(&self.announcements).expired;
        if let Some(folder) = &mut *cached
            && folder.announcements >= expired
        {
            self.pass_announcements(name, folder, Folder::expect_file);
            if folder.files() >= BATCH_OBJECTS && folder.explains(version) {
                folder.update(now, store, name, version)?;
                return Ok(folder.newest(before, limit, true));
            }
        }
        let folder = cached.insert(Folder::read(store, name, version)?);
        self.pass_announcements(name, folder, Folder::expect_if_missing);
        self.keep(name, folder.files());
        Ok(folder.newest(before, limit, false))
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
            let read_at = lock(&self.announcements).now;
            let late = LateFiles {
                read_at,
                version,
                names: names.clone(),
            };
            lock(&self.late_files).insert(folder.to_owned(), late);
        }
        Ok(names)
    }

    /// Gives a folder those of its announcements that it has not had.
    fn pass_announcements(
        &self,
        name: &str,
        folder: &mut Folder,
        take: fn(&mut Folder, Instant, &str),
    ) {
        let announcements = lock(&self.announcements);
        let seen = folder.announcements.saturating_sub(announcements.expired);
        for (at, recording) in announcements.recent.iter().skip(seen) {
            if recording.starts_with(name) {
                take(folder, *at, recording);
            }
        }
        folder.announcements = announcements.expired + announcements.recent.len();
    }

    /// Keeps a folder that has just been read, unless one request reads it again. The oldest days make room for it.
    fn keep(&self, name: &str, files: usize) {
        let mut folders = lock(&self.folders);
        if let Some(slot) = folders.remove(name)
            && files >= BATCH_OBJECTS
        {
            let mut total = files + folders.values().map(|slot| slot.files).sum::<usize>();
            while total > FILES_MAX
                && let Some((_, oldest)) = folders.pop_first()
            {
                total -= oldest.files;
            }
            folders.insert(name.to_owned(), Slot { files, ..slot });
        }
    }
}

/// [`Store::folder_version`]; for a day, that of its tenants' folders too.
fn version_of(store: &dyn Store, folder: &str) -> io::Result<Option<i64>> {
    let Some(mut version) = store.folder_version(folder) else {
        return Ok(None);
    };
    if folder.matches('/').count() == 1 {
        for tenant in store
            .list(folder)?
            .iter()
            .filter(|name| name.ends_with('/'))
        {
            version = version.wrapping_add(store.folder_version(tenant).unwrap_or(0));
        }
    }
    Ok(Some(version))
}

const AGE_MAX: Duration = Duration::from_secs(15 * 60);
/// Each takes about 200 bytes. A single folder may have more.
const FILES_MAX: usize = 500_000;
/// A folder that has missed any is read again.
const ANNOUNCEMENTS_MAX: usize = 50_000;
