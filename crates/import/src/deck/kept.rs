//! The options that stay with a tariff. They apply to later decks with the same headings, and to no other file.

use trunk::DeckOptions;

use super::{headings, settled};
use crate::error::{OptionError, ReadError};
use crate::options::{self, RateOptions};
use crate::reading::Reading;
use crate::table::{Table, letter};
use crate::{Reserve, cell};

/// A deck's table, with the options that apply to it.
pub(super) struct Found {
    pub(super) table: Table,
    /// The given options, and the kept ones that they do not override.
    pub(super) options: RateOptions,
    /// The options that the tariff keeps afterwards.
    pub(super) kept: Option<DeckOptions>,
}

/// Finds the table by the given options and those that the tariff has kept.
pub(super) fn find_table(
    bytes: &[u8],
    given: &RateOptions,
    kept: Option<&DeckOptions>,
    reading: &mut Reading,
    reserve: Reserve<'_>,
) -> Result<Found, ReadError> {
    let kept = if given.forget_options { None } else { kept };
    let vocabulary = headings::vocabulary();
    if let Some(kept) = kept {
        // The name of a sheet or an archive's member often has the deck's date in it.
        let has_sheet =
            given.sheet.is_none() && kept.values.iter().any(|(name, _)| name == "sheet");
        let omissions: &[&str] = if has_sheet { &["", "sheet"] } else { &[""] };
        for omitted in omissions {
            let (options, used) = with_kept_options(given, kept, omitted)?;
            *reading = Reading::default();
            let table = Table::find(bytes, options.layout(), &vocabulary, reading, reserve);
            let is_export = table.as_ref().is_ok_and(super::is_export);
            if has_layout(reading, kept) && !is_export {
                if !used.is_empty() {
                    reading.assume("options", &as_flags(&used), "the tariff's last import");
                }
                let table = table?;
                let kept = to_keep(&table, &options);
                return Ok(Found {
                    table,
                    options,
                    kept,
                });
            }
        }
        *reading = Reading::default();
    }
    let table = Table::find(bytes, given.layout(), &vocabulary, reading, reserve);
    if let Some(kept) = kept
        && !table.as_ref().is_ok_and(super::is_export)
    {
        let flags = as_flags(&kept.values);
        reading.warn(&format!(
            "the tariff's last options are not used, as this file has other columns: {flags}"
        ));
    }
    let table = table?;
    let kept = to_keep(&table, given).or_else(|| kept.cloned());
    Ok(Found {
        table,
        options: given.clone(),
        kept,
    })
}

/// The options that describe a carrier's files, and not one import.
fn persistent_options(options: &mut RateOptions) -> [(&'static str, &mut Option<String>); 11] {
    [
        ("sheet", &mut options.sheet),
        ("separator", &mut options.separator),
        ("encoding", &mut options.encoding),
        ("decimal", &mut options.decimal),
        ("unit", &mut options.unit),
        ("date-order", &mut options.date_order),
        ("time-zone", &mut options.time_zone),
        ("increments", &mut options.increments),
        ("country-code", &mut options.country_code),
        ("duplicates", &mut options.duplicates),
        ("origin-group", &mut options.origin_groups),
    ]
}

/// The given options with the kept ones other than `omitted`, and those of the kept ones that apply.
fn with_kept_options(
    given: &RateOptions,
    kept: &DeckOptions,
    omitted: &str,
) -> Result<(RateOptions, Vec<(String, String)>), OptionError> {
    let mut options = given.clone();
    let mut used = Vec::new();
    for (name, option) in persistent_options(&mut options) {
        let Some((_, value)) = kept
            .values
            .iter()
            .find(|(key, _)| key == name && key != omitted)
        else {
            continue;
        };
        match option {
            None => *option = Some(value.clone()),
            Some(groups) if name == "origin-group" => *groups = with_other_groups(groups, value)?,
            Some(_) => continue,
        }
        used.push((name.to_owned(), value.clone()));
    }
    let given_columns = options::pairs("--column", given.columns.as_deref())?;
    let mut columns = Vec::new();
    for (name, pair) in kept.values.iter().filter(|(name, _)| name == "column") {
        let role = pair.split('=').next().unwrap_or_default();
        let is_single = role != "ignore" && !headings::REPEATABLE_ROLES.contains(&role);
        if !(is_single && given_columns.iter().any(|(other, _)| other == role)) {
            columns.push(pair.clone());
            used.push((name.clone(), pair.clone()));
        }
    }
    // Of two roles for one column, the later counts.
    columns.extend(given.columns.clone());
    options.columns = Some(columns.join(","));
    Ok((options, used))
}

/// The given origin groups, and the kept ones of other names.
fn with_other_groups(given: &str, kept: &str) -> Result<String, OptionError> {
    let mut groups = options::pairs("--origin-group", Some(kept))?;
    let given = options::pairs("--origin-group", Some(given))?;
    groups.retain(|(name, _)| {
        !given
            .iter()
            .any(|(other, _)| cell::words(other) == cell::words(name))
    });
    let pairs: Vec<String> = groups
        .iter()
        .chain(&given)
        .map(|(name, list)| format!("{name}={list}"))
        .collect();
    Ok(pairs.join(","))
}

/// The options to keep in the tariff, of those with which a table was read.
fn to_keep(table: &Table, options: &RateOptions) -> Option<DeckOptions> {
    if super::is_export(table) {
        return None;
    }
    let mut values = Vec::new();
    for (name, option) in persistent_options(&mut options.clone()) {
        if let Some(value) = option.take() {
            values.push((name.to_owned(), value));
        }
    }
    let mut headings = Vec::new();
    for at in 0..table.width() {
        let heading = table.heading(at);
        let is_unique = (0..table.width())
            .all(|other| other == at || !table.heading(other).eq_ignore_ascii_case(heading));
        // A heading finds its column again if the carrier inserts another one.
        let is_by_heading = is_unique && !heading.is_empty() && !heading.contains([',', '=']);
        if table.is_given(at) {
            let column = if is_by_heading {
                heading.to_owned()
            } else {
                letter(at)
            };
            values.push((
                "column".to_owned(),
                format!("{}={column}", table.role(at).unwrap_or("ignore")),
            ));
        }
        let is_filled = !heading.is_empty() || table.values(at).next().is_some();
        if is_filled && (table.role(at).is_some() || table.is_given(at) || !table.has_header()) {
            let position = if is_by_heading {
                String::new()
            } else {
                letter(at)
            };
            headings.push(column_key(&position, &cell::clipped(heading)));
        }
    }
    (!values.is_empty()).then_some(DeckOptions { values, headings })
}

/// Whether a file has the columns of the one that the options were given for.
fn has_layout(reading: &Reading, kept: &DeckOptions) -> bool {
    let has = |wanted: &String| {
        let mut columns = reading.columns.iter();
        columns.any(|column| {
            *wanted == column_key("", &column.heading)
                || *wanted == column_key(&column.column, &column.heading)
        })
    };
    kept.headings.iter().all(has)
        && (reading.header_line.is_some() || reading.columns.len() == kept.headings.len())
}

/// A column in [`DeckOptions::headings`]: its letter if only that identifies it, and its heading.
fn column_key(letter: &str, heading: &str) -> String {
    format!("{letter}:{}", heading.to_lowercase())
}

fn as_flags(values: &[(String, String)]) -> String {
    let flag = |(name, value): &(String, String)| {
        let quote = if value.contains([' ', '(', ';', '|']) {
            "'"
        } else {
            ""
        };
        format!("--{name} {quote}{}{quote}", cell::clipped(value))
    };
    values
        .iter()
        .filter(|(name, _)| name != settled::NAME)
        .map(flag)
        .collect::<Vec<_>>()
        .join(" ")
}
