//! Dates that have all passed. However they are read, the deck's rates are in force now.

use std::collections::BTreeSet;

use machine::WallTime;

use crate::table::Table;
use crate::{cell, date};

/// Whether every row with a number has a date in a column, and each has passed in either order of day and month.
pub(super) fn have_all_passed(table: &Table, column: usize, now: WallTime) -> bool {
    let rows = table.body().filter(|row| row.cells().any(cell::is_numeric));
    let dates: BTreeSet<&str> = rows.map(|row| row.get(column)).collect();
    !dates.is_empty() && dates.iter().all(|text| date::has_passed(text, now))
}

/// Whether no two rows have the same cells in these columns, so that no date has to decide between them.
pub(super) fn are_unique(table: &Table, keys: [Option<usize>; 2]) -> bool {
    let origins = table.column("origins");
    let mut seen = BTreeSet::new();
    for row in table.body() {
        let key = keys.map(|at| row.get(at));
        if key.iter().any(|text| cell::is_numeric(text)) && !seen.insert((key, row.get(origins))) {
            return false;
        }
    }
    true
}
