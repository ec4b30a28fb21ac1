//! Lists the recordings in the storage, a page at a time: by the day of their call, and within it by the time of storing.

use std::io;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use machine::WallTime;

use crate::index::{Entry, Index, Position, Selection};
use crate::names::{DAY_MS, day_of};
use crate::store::Store;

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
    /// The day's last file that has been listed.
    last: Option<Position>,
}

impl Cursor {
    /// A text that needs no escaping in a URL.
    pub fn encode(&self) -> String {
        let last = self
            .last
            .as_ref()
            .map(|last| (last.modified.0, &*last.name));
        // A node of release 0.5 expects the bounds of a batch of names in the middle.
        URL_SAFE_NO_PAD.encode(serde_json::json!([self.day, "", null, last]).to_string())
    }

    /// Reads what [`Cursor::encode`] has written.
    pub fn decode(text: &str) -> Option<Cursor> {
        let (day, start, end, last): (String, String, Option<String>, Option<(i64, String)>) =
            serde_json::from_slice(&URL_SAFE_NO_PAD.decode(text).ok()?).ok()?;
        let last = last.map(|(ms, name)| Position {
            modified: WallTime(ms),
            name: name.into(),
        });
        // A place in such a batch is none in the day, which begins again so that no file is missed.
        let last = if start.is_empty() && end.is_none() {
            last
        } else {
            None
        };
        Some(Cursor { day, last })
    }
}

/// The reading of one page.
pub(crate) struct Catalog<'a> {
    pub store: &'a dyn Store,
    pub index: &'a Index,
    pub filter: &'a ListFilter,
}

impl Catalog<'_> {
    /// At most `limit` files, newest first, and where the next page begins. A page can be short or empty and have a successor.
    pub fn page(
        &self,
        after: Option<&Cursor>,
        limit: usize,
    ) -> io::Result<(Vec<Entry>, Option<Cursor>)> {
        let mut files = Vec::new();
        for (searched, day) in self.days(after)?.into_iter().enumerate() {
            let mut cursor = match after {
                Some(after) if after.day == day => after.clone(),
                _ => Cursor { day, last: None },
            };
            if searched >= DAYS_MAX {
                return Ok((files, Some(cursor)));
            }
            let selection = Selection {
                tenant: self.filter.tenant.as_deref(),
                before: cursor.last.as_ref(),
                // One more shows whether there is a next page.
                limit: (limit - files.len()).saturating_add(1),
            };
            for file in self.index.newest(self.store, &cursor.day, selection)? {
                if files.len() >= limit {
                    return Ok((files, Some(cursor)));
                }
                cursor.last = Some(Position::of(&file.object));
                files.push(file);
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
}

/// The most days that one page searches.
const DAYS_MAX: usize = 60;
