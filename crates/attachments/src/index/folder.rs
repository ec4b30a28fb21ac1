//! The files of one folder of the storage, ordered by time.

use std::collections::BTreeMap;
use std::io;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use machine::{Instant, WallTime};

use super::Entry;
use crate::erasure;
use crate::names::{call_in, recording_of};
use crate::store::{Object, Store};

/// The files of a day, or of one tenant in a day.
#[derive(Default)]
pub(super) struct Folder {
    lengths: BTreeMap<Position, u64>,
    times: BTreeMap<Arc<str>, WallTime>,
    /// The announced recordings whose first file has not appeared, each with the time of its last announcement.
    expected: BTreeMap<String, Instant>,
    /// Likewise those that get late audio, which replaces their file or adds one.
    amended: BTreeMap<String, Instant>,
    /// The storage's version of the folder at the last update.
    version: Option<i64>,
    /// The number of the node's announcements that it has had.
    pub announcements: usize,
}

/// A file's place in the order of a day.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    pub modified: WallTime,
    pub name: Arc<str>,
}

impl Position {
    pub fn of(object: &Object) -> Position {
        Position {
            modified: object.modified,
            name: object.name.as_str().into(),
        }
    }
}

impl Folder {
    pub fn read(store: &dyn Store, name: &str, version: Option<i64>) -> io::Result<Folder> {
        let mut lengths = Vec::new();
        let mut times = Vec::new();
        // Checking a day and a tenant costs more than reading a name, so it is done once for each folder.
        let mut checked = "";
        let objects = store.scan(name, "", usize::MAX)?;
        for object in &objects {
            if object
                .name
                .strip_prefix(checked)
                .and_then(call_in)
                .is_none()
            {
                if recording_of(&object.name).is_none() {
                    continue;
                }
                checked = object.name.trim_end_matches(|letter| letter != '/');
            }
            let position = Position::of(object);
            times.push((position.name.clone(), object.modified));
            lengths.push((position, object.length));
        }
        Ok(Folder {
            lengths: lengths.into_iter().collect(),
            times: times.into_iter().collect(),
            version,
            ..Folder::default()
        })
    }

    pub fn files(&self) -> usize {
        self.times.len()
    }

    /// Takes an announcement from the time before the folder was read.
    pub fn expect_if_missing(&mut self, at: Instant, recording: &str) {
        if !self.times.contains_key(recording) {
            self.expected.insert(recording.to_owned(), at);
        }
    }

    /// Takes a new announcement.
    pub fn expect_file(&mut self, at: Instant, recording: &str) {
        let earlier = self.expected.insert(recording.to_owned(), at);
        let is_second_write = earlier.is_some_and(|earlier| at.since(earlier) > REPETITION_MAX);
        if is_second_write || self.times.contains_key(recording) {
            self.amended.insert(recording.to_owned(), at);
        }
    }

    /// Whether the announcements account for this version. Otherwise another program has changed the folder.
    pub fn explains(&self, version: Option<i64>) -> bool {
        version == self.version || !self.expected.is_empty() || !self.amended.is_empty()
    }

    /// Looks for the announced files.
    pub fn update(
        &mut self,
        now: Instant,
        store: &dyn Store,
        name: &str,
        version: Option<i64>,
    ) -> io::Result<()> {
        let names: Vec<String> = self.expected.keys().cloned().collect();
        let mut found = store.find(name, &names)?;
        if self.amended.len() > AMENDED_MAX {
            // After an outage, one listing takes fewer requests.
            let read = Folder::read(store, name, version)?;
            self.lengths = read.lengths;
            self.times = read.times;
        } else {
            for recording in self.amended.keys() {
                found.extend(erasure::files_of(store, recording)?);
            }
        }
        for object in &found {
            self.expected.remove(&object.name);
            self.insert(object);
        }
        self.amended.retain(|_, at| now.since(*at) < AMENDMENT_MAX);
        self.version = version;
        Ok(())
    }

    pub fn newest(&self, before: Option<&Position>, limit: usize, is_cached: bool) -> Vec<Entry> {
        let end = before.map_or(Bound::Unbounded, Bound::Excluded);
        let older = self.lengths.range::<Position, _>((Bound::Unbounded, end));
        let mut entries = Vec::new();
        for (position, length) in older.rev().take(limit) {
            let object = Object {
                name: position.name.to_string(),
                length: *length,
                modified: position.modified,
            };
            entries.push(Entry { object, is_cached });
        }
        entries
    }

    fn insert(&mut self, object: &Object) {
        let position = Position::of(object);
        if let Some(modified) = self.times.insert(position.name.clone(), object.modified) {
            self.lengths.remove(&Position {
                modified,
                name: position.name.clone(),
            });
        }
        self.lengths.insert(position, object.length);
    }
}

/// A node repeats one claim at shorter intervals.
const REPETITION_MAX: Duration = Duration::from_secs(2);
/// How long after its announcement late audio is looked for.
const AMENDMENT_MAX: Duration = Duration::from_secs(60);
const AMENDED_MAX: usize = 10;
