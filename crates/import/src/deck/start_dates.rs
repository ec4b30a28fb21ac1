//! The doubts about a column of start dates: their order and their time zone. Dates that have passed raise few.

use std::collections::BTreeSet;

use machine::WallTime;

use super::notes::{self, Notes};
use crate::cell;
use crate::date::{self, DateParser};
use crate::error::ReadError;
use crate::options::RateOptions;
use crate::table::Table;

/// The column with the role `effective_from`.
pub(super) struct StartDates<'a> {
    pub(super) table: &'a Table,
    pub(super) column: usize,
    pub(super) dates: &'a DateParser,
    pub(super) now: WallTime,
}

impl StartDates<'_> {
    /// Whether they can't be read without an option, and no reading would change today's price of a call. `keys` are the
    /// columns of the prefixes.
    pub(super) fn are_needless(&self, keys: [Option<usize>; 2]) -> bool {
        let table = self.table;
        let has_ends = table
            .column("effective_until")
            .is_some_and(|at| !table.values(at).all(date::is_never));
        !has_ends
            && self.dates.has_ambiguous(table.values(self.column))
            && have_all_passed(table, self.column, self.now)
            && are_unique(table, keys)
    }

    /// Stops if they may have another time zone or order than the one that would be used.
    pub(super) fn check(&self, options: &RateOptions, notes: &Notes) -> Result<(), ReadError> {
        let table = self.table;
        let starts: BTreeSet<&str> = table.values(self.column).collect();
        if options.time_zone.is_none() {
            notes::check_zone(notes.titles().chain([table.heading(self.column)]))?;
            if starts
                .iter()
                .any(|text| date::is_local(text) && !date::has_passed(text, self.now))
            {
                notes::check_zone(notes.about_times())?;
                check_zone_columns(table)?;
            }
        }
        if options.date_order.is_none()
            && let Some(text) = self.dates.may_have_year_first(starts.into_iter(), self.now)
        {
            return Err(ReadError::MaybeYearFirst {
                text: cell::quoted(text),
            });
        }
        Ok(())
    }
}

/// Whether every row with a number has a date in a column, and each has passed in either order of day and month.
pub(super) fn have_all_passed(table: &Table, column: usize, now: WallTime) -> bool {
    let rows = table.body().filter(|row| row.cells().any(cell::is_numeric));
    let dates: BTreeSet<&str> = rows.map(|row| row.get(column)).collect();
    !dates.is_empty() && dates.iter().all(|text| date::has_passed(text, now))
}

/// Whether no two rows have the same cells in these columns, so that no date has to decide between them.
fn are_unique(table: &Table, keys: [Option<usize>; 2]) -> bool {
    let origins = table.column("origins");
    let band = table.column("time_band");
    let mut seen = BTreeSet::new();
    for row in table.body() {
        let key = keys.map(|at| row.get(at));
        if key.iter().any(|text| cell::is_numeric(text))
            && !seen.insert((key, row.get(origins), row.get(band)))
        {
            return false;
        }
    }
    true
}

/// Refuses to read dates as UTC if an unused column gives another time zone.
fn check_zone_columns(table: &Table) -> Result<(), ReadError> {
    for at in table.unused() {
        let heading = cell::words(table.heading(at)).concat();
        if !cell::is_in("timezone tz zeitzone tijdzone", &heading) {
            continue;
        }
        let is_utc = |text: &str| cell::is_in("utc gmt z utc0 gmt0 0", &cell::words(text).concat());
        if let Some(text) = table.values(at).find(|text| !is_utc(text)) {
            return Err(ReadError::NamedTimeZone {
                text: cell::quoted(text),
            });
        }
    }
    Ok(())
}
