//! Lists the recordings in the storage, a page at a time and with bounded work.
//!
//! A storage lists by name, and a page is ordered by time. So each day is read in batches of consecutive names, and each batch
//! is sorted. A day that fits one batch is in exact order.

use std::io;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use machine::WallTime;

use crate::names::{DAY_MS, day_of, recording_of};
use crate::store::{Object, Store};

/// Which recordings to list.
#[derive(Clone, Debug, Default)]
pub struct ListFilter {
    /// The folder of one tenant, or `_provider`.
    pub tenant: Option<String>,
    /// Only the days that end after this time.
    pub since: Option<WallTime>,
    /// Only the days that begin before this time.
    pub until: Option<WallTime>,
}

/// The position at which a list continues.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cursor {
    /// `YYYY-MM-DD/`.
    day: String,
    /// The name before the batch.
    start: String,
    /// The last name of a batch that has been begun; `None` if it reaches the end of the day.
    end: Option<String>,
    /// The time and the name of the batch's last file that has been listed.
    last: Option<(i64, String)>,
}

impl Cursor {
    /// A text that needs no escaping in a URL.
    pub fn encode(&self) -> String {
        URL_SAFE_NO_PAD
            .encode(serde_json::json!([self.day, self.start, self.end, self.last]).to_string())
    }

    /// Reads what [`Cursor::encode`] has written.
    pub fn decode(text: &str) -> Option<Cursor> {
        let (day, start, end, last) =
            serde_json::from_slice(&URL_SAFE_NO_PAD.decode(text).ok()?).ok()?;
        Some(Cursor {
            day,
            start,
            end,
            last,
        })
    }
}

/// The reading of one page.
pub(crate) struct Catalog<'a> {
    store: &'a dyn Store,
    filter: &'a ListFilter,
    scans: usize,
}

impl<'a> Catalog<'a> {
    pub const fn new(store: &'a dyn Store, filter: &'a ListFilter) -> Catalog<'a> {
        Catalog {
            store,
            filter,
            scans: 0,
        }
    }

    /// At most `limit` files, newest first, and where the next page begins. A page can be short or empty and have a successor.
    pub fn page(
        mut self,
        after: Option<&Cursor>,
        limit: usize,
    ) -> io::Result<(Vec<Object>, Option<Cursor>)> {
        let mut files = Vec::new();
        for day in self.days(after)? {
            let mut cursor = match after {
                Some(after) if after.day == day => after.clone(),
                _ => Cursor {
                    day,
                    ..Cursor::default()
                },
            };
            loop {
                if self.scans >= SCANS_MAX {
                    return Ok((files, Some(cursor)));
                }
                for file in self.read_batch(&mut cursor)? {
                    if files.len() >= limit {
                        return Ok((files, Some(cursor)));
                    }
                    cursor.last = Some((file.modified.0, file.name.clone()));
                    files.push(file);
                }
                let Some(end) = cursor.end.take() else { break };
                cursor.start = end;
                cursor.last = None;
            }
        }
        Ok((files, None))
    }

    /// The folders of the days that are left, newest first.
    fn days(&self, after: Option<&Cursor>) -> io::Result<Vec<String>> {
        let is_wanted = |start: WallTime| {
            self.filter
                .since
                .is_none_or(|since| start.0 + DAY_MS > since.0)
                && self.filter.until.is_none_or(|until| start < until)
        };
        let mut days = self.store.list("")?;
        days.retain(|day| {
            day_of(day).is_some_and(is_wanted) && after.is_none_or(|after| *day <= after.day)
        });
        days.sort_by(|a, b| b.cmp(a));
        Ok(days)
    }

    /// The files of the cursor's batch that have not been listed, newest first. Sets the batch's end.
    fn read_batch(&mut self, cursor: &mut Cursor) -> io::Result<Vec<Object>> {
        let prefix = match &self.filter.tenant {
            Some(tenant) => format!("{}{tenant}/", cursor.day),
            None => cursor.day.clone(),
        };
        // A batch that has been begun keeps its bounds, although calls have added files since.
        let objects_max = if cursor.last.is_some() {
            2 * BATCH_OBJECTS
        } else {
            BATCH_OBJECTS
        };
        let mut objects: Vec<Object> = Vec::new();
        loop {
            let after = objects.last().map_or(&cursor.start, |object| &object.name);
            let more = self.store.scan(&prefix, after, SCAN_OBJECTS)?;
            self.scans += 1;
            let is_last = more.len() < SCAN_OBJECTS;
            objects.extend(more);
            let Some(reached) = objects.last().map(|object| object.name.clone()) else {
                break;
            };
            if is_last || cursor.end.as_ref().is_some_and(|end| reached >= *end) {
                break;
            }
            if objects.len() >= objects_max {
                cursor.end = Some(reached);
                break;
            }
        }
        objects.retain(|object| {
            let key = (object.modified.0, &object.name);
            recording_of(&object.name).is_some()
                && cursor.end.as_ref().is_none_or(|end| object.name <= *end)
                && cursor
                    .last
                    .as_ref()
                    .is_none_or(|(time, name)| key < (*time, name))
        });
        objects.sort_by(|a, b| (b.modified, &b.name).cmp(&(a.modified, &a.name)));
        Ok(objects)
    }
}

/// As many as one request to S3 returns.
const SCAN_OBJECTS: usize = 1_000;
const BATCH_OBJECTS: usize = 5 * SCAN_OBJECTS;
/// A page begins no further batch after so many scans.
const SCANS_MAX: usize = 60;
