//! The options that stay with a tariff. They apply to later decks with the same headings, and to no other file.
//! Those of an amendment apply only to later amendments.

use trunk::{DeckOptions, Tariff};

use super::settled::{self, Settled};
use super::{headings, sheets};
use crate::error::{OptionError, ReadError};
use crate::options::{self, RateOptions};
use crate::reading::Reading;
use crate::table::{Table, letter};
use crate::{Reserve, cell};

/// The options that a tariff keeps.
#[derive(Debug, Clone, Default)]
pub(crate) struct Kept {
    pub(crate) decks: Option<DeckOptions>,
    /// An amendment tries these first.
    pub(crate) amendments: Option<DeckOptions>,
}

impl Kept {
    pub(super) fn of(tariff: Option<&Tariff>, given: &RateOptions) -> Kept {
        match tariff {
            Some(tariff) if !given.forget_options => Kept {
                decks: tariff.deck_options().cloned(),
                amendments: tariff.amendment_options().cloned(),
            },
            _ => Kept::default(),
        }
    }

    /// Saves the `options` with which a table was read. They are `given` and the kept ones.
    pub(super) fn save(
        &mut self,
        table: &Table,
        given: &RateOptions,
        options: &RateOptions,
        settled: Settled,
        reading: &Reading,
    ) -> Result<(), OptionError> {
        let Some(mut new) = to_keep(table, options) else {
            return Ok(());
        };
        settled.store(&mut new);
        if new.values.is_empty() {
            return Ok(());
        }
        // Amendments often have a further column, such as one of dates.
        let amendments = self.amendments.as_mut().filter(|kept| {
            has_layout(reading, kept) || new.headings.iter().all(|key| kept.headings.contains(key))
        });
        if !given.amend {
            if let Some(amendments) = amendments {
                replace_given(amendments, given, &new)?;
            }
            self.decks = Some(new);
        } else if amendments.is_some_and(|kept| has_layout(reading, kept))
            || self.decks.as_ref() != Some(&new)
        {
            self.amendments = Some(new);
        }
        Ok(())
    }

    /// Names the options of amendments that a whole deck of their layout is read without.
    pub(super) fn warn_of_unused(
        &self,
        table: &Table,
        options: &RateOptions,
        reading: &mut Reading,
    ) {
        let Some(amendments) = &self.amendments else {
            return;
        };
        if options.amend || super::is_export(table) || !has_layout(reading, amendments) {
            return;
        }
        let used = to_keep(table, options).unwrap_or_default();
        let mut unused = amendments.values.clone();
        unused.retain(|value| !used.values.contains(value));
        let flags = as_flags(&unused);
        if !flags.is_empty() {
            reading.warn(&format!(
                "the options of an earlier amendment are not used for a whole deck: {flags}"
            ));
        }
    }
}

/// A deck's table, with the options that apply to it.
pub(super) struct Found {
    pub(super) table: Table,
    /// The given options, and the kept ones that they do not override.
    pub(super) options: RateOptions,
    /// The doubts that the kept ones have settled.
    pub(super) settled: Settled,
}

/// Finds the table by the given options and those that the tariff has kept.
pub(super) fn find_table(
    bytes: &[u8],
    given: &RateOptions,
    kept: &Kept,
    reading: &mut Reading,
    reserve: Reserve<'_>,
) -> Result<Found, ReadError> {
    let amendments = if given.amend {
        kept.amendments.as_ref()
    } else {
        None
    };
    for kept in amendments.into_iter().chain(&kept.decks) {
        // The name of a sheet or an archive's member often has the deck's date in it.
        let has_sheet =
            given.sheet.is_none() && kept.values.iter().any(|(name, _)| name == "sheet");
        let omissions: &[&str] = if has_sheet { &["", "sheet"] } else { &[""] };
        for omitted in omissions {
            let (options, used) = with_kept_options(given, kept, omitted)?;
            *reading = Reading::default();
            let table = sheets::find_table(bytes, options.layout(), reading, reserve);
            let is_export = table.as_ref().is_ok_and(super::is_export);
            if has_layout(reading, kept) && !is_export {
                if !used.is_empty() {
                    reading.assume("options", &as_flags(&used), "the tariff's last import");
                }
                return Ok(Found {
                    table: table?,
                    options,
                    settled: Settled::new(Some(kept)),
                });
            }
        }
        *reading = Reading::default();
    }
    let table = sheets::find_table(bytes, given.layout(), reading, reserve);
    if let Some(kept) = amendments.or(kept.decks.as_ref())
        && !table.as_ref().is_ok_and(super::is_export)
        && kept.values.iter().any(|(name, _)| name != settled::NAME)
    {
        let flags = as_flags(&kept.values);
        reading.warn(&format!(
            "the tariff's last options are not used, as this file has other columns: {flags}"
        ));
    }
    Ok(Found {
        table: table?,
        options: given.clone(),
        settled: Settled::new(None),
    })
}

/// Lets the options that were given for a whole deck replace those of earlier amendments. `deck` has them in stored form.
fn replace_given(
    amendments: &mut DeckOptions,
    given: &RateOptions,
    deck: &DeckOptions,
) -> Result<(), OptionError> {
    let (mut options, _) = with_kept_options(given, amendments, "")?;
    let mut values = persistent_values(&mut options);
    let columns = if given.columns.as_deref().is_none_or(str::is_empty) {
        &*amendments
    } else {
        deck
    };
    values.extend(
        columns
            .values
            .iter()
            .filter(|(name, _)| name == "column")
            .cloned(),
    );
    for value in amendments.values.iter().chain(&deck.values) {
        if value.0 == settled::NAME && !values.contains(value) {
            values.push(value.clone());
        }
    }
    let headings = columns.headings.clone();
    *amendments = DeckOptions { values, headings };
    Ok(())
}

fn persistent_values(options: &mut RateOptions) -> Vec<(String, String)> {
    persistent_options(options)
        .into_iter()
        .filter_map(|(name, option)| Some((name.to_owned(), option.clone()?)))
        .collect()
}

/// The options that describe a carrier's files, and not one import.
fn persistent_options(options: &mut RateOptions) -> [(&'static str, &mut Option<String>); 16] {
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
        ("country-increments", &mut options.country_increments),
        ("surcharge", &mut options.surcharges),
        ("minimum", &mut options.minimum),
        ("setup", &mut options.setup),
        ("other-prices", &mut options.other_prices),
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
    let mut values = persistent_values(&mut options.clone());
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
    Some(DeckOptions { values, headings })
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
