//! Whether a deck's prefixes stand whole in one column, or in two as a country code and an area code.

use crate::cell;
use crate::error::ReadError;
use crate::sheet::Row;
use crate::table::{Table, letter};

/// Corrects the roles of the columns of codes by their values.
pub(super) fn refine(table: &mut Table) -> Result<(), ReadError> {
    match table.column("country_code") {
        Some(code) => beside_country_code(table, code),
        None => beside_area_code(table),
    }
}

/// Whether a cell is a country code, or `1` with an NPA.
pub(super) fn is_country_code(text: &str) -> bool {
    let digits = bare(text);
    let has_npa = digits.len() == 4 && digits.starts_with('1');
    cell::is_digits(digits) && (has_npa || trunk::calling_code_of(digits) == Some(digits))
}

/// Decides whether the prefix column repeats the country code, or follows it.
fn beside_country_code(table: &mut Table, code: usize) -> Result<(), ReadError> {
    let prefix = table.column("prefix");
    let area = table.column("area_code");
    let Some(other) = prefix.or(area).filter(|at| !table.is_given(*at)) else {
        return Ok(());
    };
    let rows = table.body().filter(|row| cell::is_numeric(row.get(code)));
    let has_code = |row: &Row<'_>| bare(row.get(other)).starts_with(bare(row.get(code)));
    let all = rows.clone().count();
    let repeating = rows.filter(has_code).count();
    let is_whole = repeating * 10 >= all * 9;
    let is_area = repeating * 2 <= all;
    match (prefix, area) {
        (Some(_), _) if is_whole => Ok(()),
        (None, _) if !is_whole || all < 2 => Ok(()),
        (Some(_), None) if is_area => {
            table.set(other, Some("area_code"));
            Ok(())
        }
        _ => Err(ReadError::AmbiguousPrefixColumn {
            column: table.describe(other),
            letter: letter(other),
        }),
    }
}

/// Decides whether the prefix column includes the area code, or has only the country code before it.
fn beside_area_code(table: &mut Table) -> Result<(), ReadError> {
    let (Some(prefix), Some(area)) = (table.column("prefix"), table.column("area_code")) else {
        return Ok(());
    };
    if table.is_given(prefix) {
        return Ok(());
    }
    let rows = table
        .body()
        .filter(|row| cell::is_numeric(bare(row.get(area))));
    let has_area = |row: &Row<'_>| {
        let mut digits = bare(row.get(area)).split(|c: char| !c.is_ascii_digit());
        digits.any(|item| !item.is_empty() && row.get(prefix).contains(item))
    };
    let all = rows.clone().count();
    if rows.clone().filter(has_area).count() * 10 >= all * 9 {
        return Ok(());
    }
    let country_codes = rows.filter(|row| is_country_code(row.get(prefix))).count();
    if country_codes * 10 >= all * 9 {
        table.set(prefix, Some("country_code"));
        return Ok(());
    }
    Err(ReadError::AmbiguousAreaColumn {
        area: table.describe(area),
        prefix: table.describe(prefix),
        letter: letter(prefix),
    })
}

fn bare(text: &str) -> &str {
    text.trim_start_matches(['+', '0']).trim_end_matches(".0")
}
