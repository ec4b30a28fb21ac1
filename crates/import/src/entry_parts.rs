//! The entries of a block list whose country codes or area codes have columns of their own.

use trunk::Pattern;

use crate::error::{ReadError, RowError};
use crate::sheet::Row;
use crate::table::{Table, letter};
use crate::{cell, numbers};

pub(crate) const AREA_CODE: &str = "area_code";
pub(crate) const COUNTRY_CODE: &str = "country_code";

/// Makes whole entries of the cells of one table.
pub(crate) struct EntryParts<'a> {
    /// The option.
    given_code: Option<&'a str>,
    country: Option<usize>,
    /// Several for NPA and NXX.
    areas: Vec<usize>,
    /// Whether the user has named the area codes. Otherwise they may be those of someone who complained.
    are_areas_given: bool,
}

impl<'a> EntryParts<'a> {
    /// Finds the columns by the headings that a list of numbers has for them.
    pub(crate) fn of(table: &Table, given_code: Option<&'a str>) -> EntryParts<'a> {
        let columns = |role: &str| {
            let mut columns: Vec<usize> = table.all(role).collect();
            if columns.is_empty() {
                columns = table.unused();
                columns.retain(|at| {
                    numbers::role_of(table.heading(*at)).is_some_and(|(its, _)| its == role)
                });
            }
            columns
        };
        EntryParts {
            given_code,
            country: columns(COUNTRY_CODE).first().copied(),
            areas: columns(AREA_CODE),
            are_areas_given: table.all(AREA_CODE).any(|at| table.is_given(at)),
        }
    }

    /// The entry of a cell, with those of its row's codes that it lacks.
    pub(crate) fn entry(&self, text: &str, row: Row<'_>) -> Result<Pattern, RowError> {
        let area: String = self.areas.iter().map(|at| digits(row.get(*at))).collect();
        let country = digits(row.get(self.country));
        let country = country.trim_start_matches('0');
        let plain = Pattern::parse(text, self.given_code).map_err(RowError::invalid_entry);
        if text.starts_with('+') || (area.is_empty() && country.is_empty()) {
            return plain;
        }
        let is_of_country = |entry: &Pattern| {
            entry.to_string().starts_with(&format!("+{country}")) && has_possible_length(*entry)
        };
        let code = if trunk::calling_code_of(country) != Some(country)
            || plain.as_ref().is_ok_and(is_of_country)
        {
            self.given_code
        } else {
            Some(country)
        };
        let alone = Pattern::parse(text, code).map_err(RowError::invalid_entry);
        if area.is_empty() {
            // The country may be that of someone who complained.
            let fits = |entry: &Result<Pattern, RowError>| {
                entry.as_ref().is_ok_and(|entry| is_valid(*entry))
            };
            return if fits(&plain) && !fits(&alone) {
                plain
            } else {
                alone
            };
        }
        let joined =
            Pattern::parse(&format!("{area}{text}"), code).map_err(RowError::invalid_entry);
        let written = digits(text);
        let has_area = written
            .trim_start_matches('0')
            .starts_with(area.trim_start_matches('0'));
        let is_whole = match &alone {
            Ok(entry) if text.ends_with('*') => {
                has_area || written.starts_with('0') || entry.to_string().contains(&area)
            }
            Ok(entry) if written.len() >= WHOLE_DIGITS_MIN => {
                has_area
                    || written.starts_with('0')
                    || !self.are_areas_given
                    || digits(&entry.to_string()) == written
            }
            Ok(_) => {
                !self.are_areas_given
                    && !joined
                        .as_ref()
                        .is_ok_and(|entry| has_possible_length(*entry))
            }
            Err(_) => false,
        };
        // In Brazil, nine digits are a local number.
        let needs_area = !alone.as_ref().is_ok_and(|entry| is_valid(*entry))
            && joined.as_ref().is_ok_and(|entry| is_valid(*entry));
        if is_whole && (has_area || !needs_area) {
            alone
        } else {
            joined
        }
    }

    /// Stops if the first entries are no whole numbers.
    pub(crate) fn check(&self, table: &Table, column: usize) -> Result<(), ReadError> {
        let rows = table
            .body()
            .filter(|row| cell::is_numeric(row.get(column)))
            .take(SAMPLE_ROWS);
        let count = rows.clone().count();
        let is_incomplete = |row: &Row<'_>| {
            let text = row.get(column);
            !text.contains(['+', '*'])
                && digits(text).len() < WHOLE_DIGITS_MIN
                && self
                    .entry(text, *row)
                    .is_ok_and(|entry| !has_possible_length(entry))
        };
        let incomplete: Vec<Row<'_>> = rows.filter(is_incomplete).collect();
        for at in table
            .unused()
            .into_iter()
            .filter(|at| !self.areas.contains(at))
        {
            let is_completed = |row: &&Row<'_>| {
                let whole = format!("{}{}", digits(row.get(at)), row.get(column));
                self.entry(&whole, **row).is_ok_and(is_valid)
            };
            if incomplete.iter().filter(is_completed).count() * 2 > count {
                return Err(ReadError::MaybePartOfNumber {
                    column: table.describe(at),
                    what: "area codes",
                    role: AREA_CODE,
                    letter: letter(at),
                });
            }
        }
        // A sorted list may begin with many short numbers.
        let mut rows = table.body().filter(|row| cell::is_numeric(row.get(column)));
        if count > 0 && rows.all(|row| is_incomplete(&row)) {
            return Err(ReadError::EntriesTooShort {
                column: table.describe(column),
            });
        }
        Ok(())
    }
}

/// Whether an entry is a prefix, or as long as some numbers of its country.
pub(crate) fn has_possible_length(entry: Pattern) -> bool {
    let text = entry.to_string();
    let digits = text.trim_start_matches('+');
    // Canada has a few service numbers of seven digits, which can't call or be called from abroad.
    let is_local = digits.starts_with('1') && digits.len() < 11;
    text.ends_with('*') || (trunk::has_possible_length(digits, true) && !is_local)
}

fn is_valid(entry: Pattern) -> bool {
    let text = entry.to_string();
    !text.ends_with('*') && trunk::is_valid_number(text.trim_start_matches('+'))
}

/// The digits of a cell; none if it is no number.
fn digits(text: &str) -> String {
    if !cell::is_numeric(text) {
        return String::new();
    }
    cell::integer_text(text)
        .unwrap_or_default()
        .replace(|c: char| !c.is_ascii_digit(), "")
}

/// A number with so many digits usually has its area code.
const WHOLE_DIGITS_MIN: usize = 9;
const SAMPLE_ROWS: usize = 100;
