//! A rate deck: the rows of a file as rates.

mod destinations;
mod duplicates;
mod headings;
mod increments;
mod rows;
mod status;
mod titles;

use std::collections::BTreeSet;

use machine::WallTime;
use trunk::{Rate, SmolStr};

use crate::cell::shown;
use crate::options::{self, RateOptions};
use crate::reading::Reading;
use crate::table::Table;
use crate::{Progress, Reserve, Result, money};
use duplicates::Keep;
use rows::RowReader;

/// The rates of a file. No two of them are for the same prefix, origin and start.
#[derive(Debug, Clone, Default)]
pub struct Deck {
    pub(crate) entries: Vec<Entry>,
    /// By the option or the file; `$` if that is all the file says.
    pub(crate) currency: Option<String>,
    /// The increments of the tariff itself, which an export states.
    pub(crate) increments: Option<[u32; 2]>,
    /// The date of the whole deck, if it states one.
    pub(crate) effective: Option<WallTime>,
    /// The prefixes of bad rows.
    pub(crate) skipped: BTreeSet<SmolStr>,
    /// Whether it has the columns of an export, and so can state every kind of rate.
    pub(crate) is_export: bool,
}

/// What a row says about one prefix.
#[derive(Debug, Clone)]
pub(crate) struct Entry {
    pub(crate) line: u32,
    /// Its origins are sorted.
    pub(crate) rate: Rate,
    pub(crate) kind: EntryKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EntryKind {
    Rate,
    /// A rate for callers of the destination's own country. It goes before other rates that list that country.
    Local,
    /// The prefix is removed at the rate's `effective_from`.
    Removal {
        has_price: bool,
    },
}

/// Reads a rate deck. Bad rows are in `reading`, and not in the deck.
///
/// # Errors
/// The file as a whole can't be read, or an option is wrong.
pub fn read_deck(
    bytes: &[u8],
    options: &RateOptions,
    reading: &mut Reading,
    progress: Progress<'_>,
    reserve: Reserve<'_>,
) -> Result<Deck> {
    let keeps =
        [("first", Keep::First), ("last", Keep::Last), ("highest", Keep::Highest), ("lowest", Keep::Lowest)];
    let keep = options::word("--duplicates", options.duplicates.as_deref(), &keeps)?;
    let table = Table::find(bytes, options.layout(), &headings::vocabulary(), reading, reserve)?;
    headings::check_unused(&table, options, reading)?;
    let mut reader = RowReader::new(&table, options, reading, reserve)?;
    let has_data = reader.data_test();
    table.each_row(has_data, (reading, progress), |row, reading| reader.read(row, reading));
    let (mut deck, named) = reader.finish()?;
    if reading.rows == 0 {
        return Err("the file has no rows with rates".to_owned());
    }
    deck.currency = currency(options, named, titles::currency(&table.titles()), reading)?;
    duplicates::resolve(&mut deck.entries, keep, reading);
    Ok(deck)
}

/// `named`: by the table. `titled`: by the lines above it, and whether they call it the currency.
fn currency(
    options: &RateOptions,
    named: Option<String>,
    titled: Option<(&'static str, bool)>,
    reading: &mut Reading,
) -> Result<Option<String>> {
    let given = options.currency.as_deref().map(str::to_ascii_uppercase);
    if let Some(given) = given.as_deref().filter(|it| !is_code(it)) {
        return Err(format!("--currency {} is no code of ISO 4217, such as EUR", shown(given)));
    }
    let in_title = titled.map(|(code, _)| code.to_owned());
    let is_certain = named.is_some() || titled.is_some_and(|(_, is_labelled)| is_labelled);
    let in_file = match (named, in_title) {
        (Some(sign), Some(code)) if money::fits(&sign, &code) => Some(code),
        (named, in_title) => named.or(in_title),
    };
    match (&given, &in_file) {
        (Some(given), Some(in_file)) if !money::fits(in_file, given) && is_certain => {
            return Err(format!(
                "the file's prices are in {in_file}, and --currency is {given}: prices are not converted"
            ));
        }
        (Some(given), Some(in_file)) if !money::fits(in_file, given) => {
            reading.warn(&format!("the file's title mentions {in_file}; its prices are taken as {given}"));
        }
        _ => {}
    }
    Ok(given.or(in_file))
}

fn is_code(text: &str) -> bool {
    text.len() == 3 && text.bytes().all(|b| b.is_ascii_uppercase())
}

impl Deck {
    /// Makes its blocks count as hand-made, for a cluster that can't store the difference yet.
    pub fn unmark_blocks(&mut self) {
        for entry in &mut self.entries {
            entry.rate.imported = false;
        }
    }
}

impl Entry {
    pub(crate) fn is_removal(&self) -> bool {
        matches!(self.kind, EntryKind::Removal { .. })
    }

    /// Whether it lists an origin; the empty one stands for all callers.
    pub(crate) fn has_origin(&self, origin: &str) -> bool {
        match origin {
            "" => self.rate.origins.is_empty(),
            _ => self.rate.origins.binary_search_by(|it| it.as_str().cmp(origin)).is_ok(),
        }
    }
}

/// The origins of a rate, or the empty one that stands for all callers.
pub(crate) fn origins(rate: &Rate) -> impl Iterator<Item = &str> {
    rate.origins.iter().map(String::as_str).chain(rate.origins.is_empty().then_some(""))
}

/// What a rate charges, for comparisons.
pub(crate) fn terms(rate: &Rate) -> impl PartialEq + use<> {
    (
        rate.blocked,
        rate.per_minute,
        rate.setup,
        rate.intrastate,
        rate.indeterminate,
        rate.increments,
        rate.effective_until,
    )
}
