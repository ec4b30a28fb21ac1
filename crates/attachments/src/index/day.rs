//! The index of one day, and the decision to read that day again.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use machine::Instant;
use tempfile::NamedTempFile;

use super::announcements::Announcements;
use super::changes::Changes;
use super::table::{Selection, Table, sort};
use super::{AGE_MAX, Entry};
use crate::lock;
use crate::names::{call_in, recording_of};
use crate::spool::room_at;
use crate::store::{BATCH_OBJECTS, Object, Store};

pub(super) struct Day {
    /// `YYYY-MM-DD/`.
    name: String,
    /// The file of its table, unless the node keeps none.
    path: Option<PathBuf>,
    announcements: Arc<Mutex<Announcements>>,
    /// It is not held while the whole day is read.
    state: Mutex<State>,
    /// Held by a page, so that several don't read the day at once. The background has a low priority, and does not take it.
    turn: Mutex<()>,
}

#[derive(Default)]
struct State {
    /// Present while the table is valid.
    changes: Option<Changes>,
    last_reading: Option<Reading>,
    /// Whether the day has been listed since, or that reading has failed.
    is_wanted: bool,
}

#[derive(Clone, Copy)]
struct Reading {
    at: Instant,
    version: Option<i64>,
    /// The number of the day's announcements before it.
    announced: usize,
    is_small: bool,
}

impl Day {
    pub fn new(name: &str, path: Option<PathBuf>, announcements: Arc<Mutex<Announcements>>) -> Day {
        Day {
            name: name.to_owned(),
            path,
            announcements,
            state: Mutex::default(),
            turn: Mutex::default(),
        }
    }

    /// A selection of its files, newest first.
    pub fn newest(&self, store: &dyn Store, selection: Selection<'_>) -> io::Result<Vec<Entry>> {
        let entries = |objects: Vec<Object>, is_cached: bool| -> Vec<Entry> {
            let entry = |object| Entry { object, is_cached };
            objects.into_iter().map(entry).collect()
        };
        if let Some(tenant) = selection.tenant
            && !self.is_large(tenant)
        {
            let objects = store.scan(&format!("{}{tenant}/", self.name), "", BATCH_OBJECTS)?;
            if objects.len() < BATCH_OBJECTS {
                let files = recordings_among(objects);
                return Ok(entries(selection.take(files.iter().rev()), false));
            }
        }
        let _turn = lock(&self.turn);
        match self.indexed(store, selection) {
            Ok(Some(objects)) => Ok(entries(objects, true)),
            // If it is the storage that fails, and not the table, then so does the reading.
            Ok(None) | Err(_) => {
                let files = self.read(store)?;
                Ok(entries(selection.take(files.iter().rev()), false))
            }
        }
    }

    /// Looks for the announced files, if there are more than a page should wait for.
    pub fn follow(&self, store: &dyn Store) -> io::Result<()> {
        let mut state = lock(&self.state);
        if let Some(changes) = &mut state.changes
            && !self.update(store, changes, PENDING_MAX)?
        {
            *state = State::default();
        }
        Ok(())
    }

    /// Reads the day if that is due. `rank` is 1 for the storage's newest day.
    pub fn refresh(&self, store: &dyn Store, rank: u32) -> io::Result<()> {
        let mut state = lock(&self.state);
        self.adopt_table(store, &mut state);
        let current = self.begin_reading(None);
        if let Some(last) = state.last_reading {
            let announced = current.announced - last.announced;
            let is_active = state.is_wanted || announced > 0;
            // With the square, all idle days together cost less than two active ones.
            let factor = if is_active { 1 } else { rank.saturating_pow(2) };
            let is_due = current.at.since(last.at) >= IDLE_AGE_MAX.min(AGE_MAX * factor);
            let has_grown = last.is_small && announced >= BATCH_OBJECTS;
            if !is_due && !has_grown {
                return Ok(());
            }
            if !is_active && last.version.is_some() && last.version == self.version(store)? {
                state.last_reading = Some(Reading {
                    at: current.at,
                    ..last
                });
                return Ok(());
            }
        }
        // If the reading fails, it is repeated as that of an active day.
        state.last_reading = Some(current);
        state.is_wanted = true;
        drop(state);
        self.read(store).map(drop)
    }

    /// `None` if the day has no valid table.
    fn indexed(
        &self,
        store: &dyn Store,
        selection: Selection<'_>,
    ) -> io::Result<Option<Vec<Object>>> {
        let mut state = lock(&self.state);
        self.adopt_table(store, &mut state);
        state.is_wanted = true;
        let Some(changes) = &mut state.changes else {
            return Ok(None);
        };
        if !self.update(store, changes, 0)? {
            return Ok(None);
        }
        changes.newest(&self.table()?, selection).map(Some)
    }

    /// Takes the new announcements, and asks the storage if at least so many are pending. Returns whether the table is valid.
    fn update(
        &self,
        store: &dyn Store,
        changes: &mut Changes,
        pending_min: usize,
    ) -> io::Result<bool> {
        let announcements = lock(&self.announcements);
        let now = announcements.now();
        let count = announcements.count(&self.name);
        let new = announcements.since(&self.name, changes.announced);
        drop(announcements);
        if changes.announced + new.len() < count {
            return Ok(false);
        }
        for announcement in new {
            changes.announce(announcement);
        }
        if changes.pending() < pending_min {
            return Ok(true);
        }
        if changes.pending() == 0 {
            // A change without an announcement is that of another program.
            return Ok(changes.version == self.version(store)?
                || lock(&self.announcements).count(&self.name) > count);
        }
        let is_valid = changes.update(now, store, &self.name, &self.table()?)?;
        changes.version = self.version(store)?;
        Ok(is_valid)
    }

    /// Uses the table of an earlier process, if the storage shows that the day is unchanged. A bucket can't show that.
    fn adopt_table(&self, store: &dyn Store, state: &mut State) {
        if state.last_reading.is_none()
            && lock(&self.announcements).count(&self.name) == 0
            && let Ok(table) = self.table()
            && let Ok(version) = self.version(store)
            && version == Some(table.version)
        {
            state.changes.insert(Changes::default()).version = version;
            state.last_reading = Some(self.begin_reading(version));
        }
    }

    /// Reads all files of the day, oldest first, and keeps them if one request can't read them again.
    fn read(&self, store: &dyn Store) -> io::Result<Vec<Object>> {
        let mut reading = self.begin_reading(self.version(store)?);
        let files = recordings_among(store.scan(&self.name, "", usize::MAX)?);
        reading.is_small = files.len() < BATCH_OBJECTS;
        if let Some(path) = &self.path
            && !reading.is_small
        {
            match self.keep(path, &files, reading) {
                Ok(()) => return Ok(files),
                Err(error) => {
                    tracing::warn!(day = self.name, %error, "the index of recordings can't be written, so lists are slow; check the space in node.data_dir");
                }
            }
        }
        *lock(&self.state) = State {
            last_reading: Some(reading),
            ..State::default()
        };
        Ok(files)
    }

    fn keep(&self, path: &Path, files: &[Object], reading: Reading) -> io::Result<()> {
        let folder = path.parent().expect("a table is in the index's folder");
        fs::create_dir_all(folder)?;
        if room_at(folder, 0) < ROOM_MIN {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let written = NamedTempFile::new_in(folder)?;
        Table::write(written.as_file(), files, reading.version.unwrap_or(0))?;

        let announcements = lock(&self.announcements);
        let announced = announcements.count(&self.name);
        let recent = announcements.since(&self.name, 0);
        drop(announcements);
        let mut changes = Changes::new(files, recent);
        changes.version = reading.version;
        changes.announced = announced;

        let mut state = lock(&self.state);
        written.persist(path)?;
        *state = State {
            changes: Some(changes),
            last_reading: Some(reading),
            is_wanted: false,
        };
        Ok(())
    }

    fn begin_reading(&self, version: Option<i64>) -> Reading {
        let announcements = lock(&self.announcements);
        Reading {
            at: announcements.now(),
            version,
            announced: announcements.count(&self.name),
            is_small: false,
        }
    }

    /// Whether a tenant had more files at the last reading than one request lists.
    fn is_large(&self, tenant: &str) -> bool {
        let rows = self.table().and_then(|table| table.rows_of(tenant));
        rows.is_ok_and(|rows| rows.end - rows.start >= BATCH_OBJECTS as u64)
    }

    fn table(&self) -> io::Result<Table> {
        Table::open(self.path.as_deref().ok_or(io::ErrorKind::NotFound)?)
    }

    /// [`Store::folder_version`] of the day and its tenants' folders.
    fn version(&self, store: &dyn Store) -> io::Result<Option<i64>> {
        let Some(mut version) = store.folder_version(&self.name) else {
            return Ok(None);
        };
        for name in store.list(&self.name)? {
            if name.ends_with('/') {
                version = version.wrapping_add(store.folder_version(&name).unwrap_or(0));
            }
        }
        Ok(Some(version))
    }
}

/// The files of recordings, oldest first.
fn recordings_among(mut objects: Vec<Object>) -> Vec<Object> {
    // Checking a day and a tenant costs more than reading a name, so it is done once for each folder.
    let mut checked = String::new();
    objects.retain(|Object { name, .. }| {
        if name.strip_prefix(&checked).and_then(call_in).is_some() {
            return true;
        }
        if recording_of(name).is_none() {
            return false;
        }
        checked = name.trim_end_matches(|letter| letter != '/').to_owned();
        true
    });
    sort(&mut objects);
    objects
}

/// Each can cost a page one request.
const PENDING_MAX: usize = 20;
const IDLE_AGE_MAX: Duration = Duration::from_secs(7 * 86_400);
/// The last space of the disk is for audio.
const ROOM_MIN: u64 = 256 << 20;
