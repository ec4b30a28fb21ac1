//! The files that a day has gained since its table was written.

use std::collections::BTreeMap;
use std::io;
use std::ops::Bound;
use std::time::Duration;

use machine::Instant;

use super::announcements::Announcement;
use super::table::{Position, Selection, Table, sort};
use crate::erasure;
use crate::store::{Object, Store};

#[derive(Default)]
pub(super) struct Changes {
    files: BTreeMap<Position, Object>,
    positions: BTreeMap<String, Position>,
    /// The announced recordings whose first file has not appeared, each with the time of its last announcement.
    expected: BTreeMap<String, Instant>,
    /// Likewise those that get late audio, which replaces their file or adds one.
    amended: BTreeMap<String, Instant>,
    /// The storage's version of the day at the last update.
    pub version: Option<i64>,
    /// The number of the day's next announcement.
    pub announced: usize,
}

impl Changes {
    /// Begins after a reading that has found `objects`, and may have missed those of the `recent` announcements.
    pub fn new(objects: &[Object], recent: Vec<Announcement>) -> Changes {
        let mut changes = Changes::default();
        for Announcement { at, recording, .. } in recent {
            changes.expected.insert(recording, at);
        }
        for object in objects {
            changes.expected.remove(&object.name);
        }
        changes
    }

    pub fn announce(&mut self, Announcement { at, recording, .. }: Announcement) {
        self.announced += 1;
        let earlier = self.expected.insert(recording.clone(), at);
        let is_second_write = earlier.is_some_and(|earlier| at.since(earlier) > REPETITION_MAX);
        if is_second_write || self.positions.contains_key(&recording) {
            self.amended.insert(recording, at);
        }
    }

    /// The number of recordings that an update would look for.
    pub fn pending(&self) -> usize {
        self.expected.len() + self.amended.len()
    }

    /// Looks for the announced files. Returns false if it is cheaper to read the day again, as after an outage.
    pub fn update(
        &mut self,
        now: Instant,
        store: &dyn Store,
        day: &str,
        table: &Table,
    ) -> io::Result<bool> {
        let names: Vec<String> = self.expected.keys().cloned().collect();
        for object in store.find(day, &names)? {
            if let Some(at) = self.expected.remove(&object.name)
                && table.contains(&object)?
            {
                self.amended.insert(object.name.clone(), at);
            }
            self.insert(object);
        }
        if self.amended.len() > AMENDED_MAX {
            return Ok(false);
        }
        for recording in self.amended.clone().keys() {
            for object in erasure::files_of(store, recording)? {
                self.insert(object);
            }
        }
        self.amended.retain(|_, at| now.since(*at) < AMENDMENT_MAX);
        Ok(true)
    }

    /// A selection of the table's files and these, newest first.
    pub fn newest(&self, table: &Table, selection: Selection<'_>) -> io::Result<Vec<Object>> {
        let mut objects = table.newest(selection, |row| self.positions.contains_key(&row.name))?;
        let end = selection.before.map_or(Bound::Unbounded, Bound::Excluded);
        let older = self.files.range::<Position, _>((Bound::Unbounded, end));
        objects.extend(selection.take(older.rev().map(|(_, object)| object)));
        sort(&mut objects);
        Ok(selection.take(objects.iter().rev()))
    }

    fn insert(&mut self, object: Object) {
        let position = Position::of(&object);
        if let Some(former) = self.positions.insert(object.name.clone(), position.clone()) {
            self.files.remove(&former);
        }
        self.files.insert(position, object);
    }
}

/// A node repeats one claim at shorter intervals.
const REPETITION_MAX: Duration = Duration::from_secs(2);
/// How long after its announcement late audio is looked for.
const AMENDMENT_MAX: Duration = Duration::from_secs(60);
const AMENDED_MAX: usize = 10;
