//! Billing increments: `60/1` in one cell, or the first and the further ones in two.

use crate::cell::{self, is_in, quoted};
use crate::error::RowError;
use crate::table::Table;

/// The increments of one cell: `60/1`, `60+1`, `30-6`, `0-30-6`, or `60` for both. `None` if it is empty or zero.
pub(super) fn pair(text: &str) -> Result<Option<[u32; 2]>, RowError> {
    let text = without_free_seconds(text).unwrap_or(text);
    let (first, next) = match text.split_once(SEPARATORS) {
        Some(pair) if !cell::is_blank(text) => pair,
        _ => (text, text),
    };
    let invalid = || {
        if crate::date::is_date(text) {
            RowError::IncrementsAsDate { text: quoted(text) }
        } else {
            RowError::NotIncrements { text: quoted(text) }
        }
    };
    let first = seconds(first).map_err(|_| invalid())?;
    let next = seconds(next).map_err(|_| invalid())?;
    match (first, next) {
        (None, None) => Ok(None),
        (first, Some(next)) => Ok(Some([first.unwrap_or(next), next])),
        (Some(_), None) => Err(invalid()),
    }
}

/// The increments of two cells. `default` supplies the further increment if only the first is there.
pub(super) fn of_two(
    first: &str,
    next: &str,
    default: Option<[u32; 2]>,
) -> Result<Option<[u32; 2]>, RowError> {
    if cell::is_blank(first) {
        return pair(next);
    }
    if cell::is_blank(next) && first.contains(SEPARATORS) {
        return pair(first);
    }
    match (
        seconds(first)?,
        seconds(next)?.or(default.map(|[_, next]| next)),
    ) {
        (None, None) => Ok(None),
        (first, Some(next)) => Ok(Some([first.unwrap_or(next), next])),
        (Some(first), None) => Err(RowError::MissingNextIncrement { first }),
    }
}

/// Whether a column counts minutes: its heading is like `Increment (minutes)`, and no value is a usual number of seconds.
pub(super) fn is_in_minutes(table: &Table, column: usize) -> bool {
    let heading = table.heading(column).to_lowercase();
    // Elsewhere in a heading, `min` stands for the minimum.
    let names_minutes = heading.ends_with("(min)")
        || cell::words(&heading)
            .iter()
            .any(|word| is_in("mins minute minutes minuten minutos", word));
    let is_small = |text: &str| {
        text.split(SEPARATORS)
            .all(|part| matches!(part.parse::<u8>(), Ok(0..=5)))
    };
    let mut values = table
        .values(column)
        .filter(|text| text.contains(char::is_numeric));
    names_minutes && values.all(is_small)
}

/// A cell of such a column in seconds.
pub(super) fn minutes_as_seconds(text: &str) -> String {
    let as_seconds = |part: &str| match part.parse::<u8>() {
        Ok(minutes) => (60 * u32::from(minutes)).to_string(),
        Err(_) => part.to_owned(),
    };
    if cell::is_blank(text) {
        return String::new();
    }
    text.split(SEPARATORS)
        .map(as_seconds)
        .collect::<Vec<_>>()
        .join("/")
}

/// Whether a cell has the form `60/60`, which almost always means increments.
pub(super) fn is_usual_pair(text: &str) -> bool {
    let pair = match without_free_seconds(text) {
        Some(rest) => rest.split_once(SEPARATORS),
        None => text.split_once(['/', '+']),
    };
    pair.is_some_and(|(first, next)| is_usual(first) && is_usual(next))
}

/// Strips the leading `0-` (zero free seconds) from a cell such as `0-30-6`.
fn without_free_seconds(text: &str) -> Option<&str> {
    let rest = text.strip_prefix('0')?.strip_prefix(SEPARATORS)?;
    rest.contains(SEPARATORS).then_some(rest)
}

/// Whether it is a number of seconds that carriers use as an increment.
pub(super) fn is_usual(text: &str) -> bool {
    // With a leading zero, it is a part of a date.
    !text.starts_with('0')
        && matches!(
            seconds(text),
            Ok(Some(1 | 6 | 10 | 12 | 15 | 18 | 20 | 30 | 60 | 120 | 180))
        )
}

/// The seconds in a cell. `None` if it is empty or zero.
pub(super) fn seconds(text: &str) -> Result<Option<u32>, RowError> {
    if let Ok(seconds @ 1..=SECONDS_MAX) = text.parse() {
        return Ok(Some(seconds));
    }
    let text = text.trim();
    if cell::is_blank(text) {
        return Ok(None);
    }
    let minutes = text.strip_suffix("min").or_else(|| text.strip_suffix('m'));
    if let Some(minutes @ 1..) = minutes.and_then(|digits| digits.trim().parse::<u8>().ok()) {
        return Ok(Some(60 * u32::from(minutes)));
    }
    let bare = ["seconds", "secs", "sec", "sek", "s"]
        .iter()
        .find_map(|unit| text.strip_suffix(unit))
        .unwrap_or(text);
    let number = cell::integer_text(bare.trim())
        .ok()
        .and_then(|digits| digits.parse::<u32>().ok());
    let number = number.or_else(|| {
        bare.parse::<f64>()
            .ok()
            .filter(|seconds| seconds.fract() == 0.0 && *seconds >= 0.0)
            .map(|seconds| seconds as u32)
    });
    match number {
        Some(0) => Ok(None),
        Some(seconds) if seconds <= SECONDS_MAX => Ok(Some(seconds)),
        _ => Err(RowError::NotAnIncrement {
            text: quoted(text),
            seconds_max: SECONDS_MAX,
        }),
    }
}

const SEPARATORS: [char; 5] = ['/', '+', '-', '\\', '_'];
/// Above this, a value is a spreadsheet's day number.
const SECONDS_MAX: u32 = 36_000;
