//! A rate deck: the rows of a file as rates.

mod assumptions;
mod cgrates;
mod code_columns;
mod destinations;
mod duplicates;
mod headings;
mod headless;
mod increments;
mod kept;
mod median;
mod notes;
mod prices;
mod rows;
mod settled;
mod start_dates;
mod status;
mod unit;
mod unknown_headings;
mod unused;

use std::collections::BTreeSet;

use machine::WallTime;
use trunk::{Name, Rate, SmolStr, Tariff};

use crate::error::ReadError;
use crate::options::{self, RateOptions};
use crate::reading::Reading;
use crate::sheet::Row;
use crate::table::Table;
use crate::{Progress, Reserve, cell, money};
use assumptions::Assumptions;
use destinations::Destinations;
use duplicates::Keep;
use kept::Kept;
use median::Medians;
use notes::Notes;
use prices::PriceReader;
use rows::RowReader;
use unit::Units;

/// The rates of a file. No two of them are for the same prefix, origin and start.
#[derive(Debug, Clone, Default)]
pub struct Deck {
    pub(crate) entries: Vec<Entry>,
    /// By the option or the file; `$` if the file has only that symbol.
    pub(crate) currency: Option<String>,
    /// The increments of the tariff itself, which an export states.
    pub(crate) increments: Option<[u32; 2]>,
    /// The date of the whole deck, if it states one.
    pub(crate) effective: Option<WallTime>,
    /// The prefixes of bad rows.
    pub(crate) skipped: BTreeSet<SmolStr>,
    /// `None` for a carrier's deck. An export can state every kind of rate.
    pub(crate) export: Option<Export>,
    /// The other tariff that it is an export of, if its rows name only one.
    pub(crate) source: Option<Name>,
    /// The options that the tariff keeps for the next deck.
    pub(crate) options: Kept,
}

/// The tariff that an export was made of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Export {
    /// The one that it is imported into.
    Own,
    Other,
    /// The file does not name it, like those of releases before 0.6.
    Unnamed,
}

/// The tariff that a deck is imported into, and the time of the import.
#[derive(Debug, Clone, Copy)]
pub struct Target<'a> {
    /// The tariff that gets the rates, if it exists.
    pub tariff: Option<&'a Tariff>,
    /// The time of the import.
    pub now: WallTime,
}

/// A row's entry for one prefix.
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
    /// A rate for callers of the destination's own country. It takes precedence over other rates that list that country.
    Local,
    /// The prefix is removed at the rate's `effective_from`.
    Removal {
        has_price: bool,
    },
}

/// Reads a rate deck. Bad rows are in `reading`, and not in the deck.
///
/// # Errors
/// The file as a whole can't be read, an option is wrong, or a price could be wrong until an option decides.
pub fn read_deck(
    bytes: &[u8],
    given: &RateOptions,
    target: Target<'_>,
    reading: &mut Reading,
    progress: Progress<'_>,
    reserve: Reserve<'_>,
) -> Result<Deck, ReadError> {
    let mut kept = Kept::of(target.tariff, given);
    let kept::Found {
        table,
        options,
        mut settled,
    } = kept::find_table(bytes, given, &kept, reading, reserve)?;
    kept.warn_of_unused(&table, &options, reading);
    let keeps = [
        ("first", Keep::First),
        ("last", Keep::Last),
        ("highest", Keep::Highest),
        ("lowest", Keep::Lowest),
    ];
    let keep = options::choice("--duplicates", options.duplicates.as_deref(), &keeps)?;
    let weak_doubts = unused::check(target, &table, given, &options, &mut settled, reading)?;

    let destinations = Destinations::new(&table, &options)?;
    let keys = destinations.columns();
    let price = table.column("per_minute");
    let has_data = |row: Row<'_>| {
        keys.iter().any(|at| cell::is_numeric(row.get(*at))) || money::is_price(row.get(price))
    };
    let notes = Notes::of(&table, has_data);
    let assumptions = Assumptions {
        table: &table,
        notes: &notes,
        given,
        options: &options,
        target,
    };
    let units = Units::of(
        &table,
        &options,
        &notes,
        assumptions.likely_currency().as_deref(),
    )?;
    let prices = PriceReader::new(&table, &options, units)?;
    let mut reader = RowReader::new(&table, &options, destinations, prices, reserve)?;
    reader.find_start(&table, &options, &notes, target.now, reading)?;
    table.each_row(has_data, (reading, progress), |row, reading| {
        reader.read(row, reading)
    });
    let (mut deck, findings) = reader.finish()?;
    if reading.rows == 0 {
        return Err(ReadError::NoRates);
    }
    deck.export = Export::of(&table, &given.tariff);
    if deck.export == Some(Export::Other) {
        deck.source = only_exported_tariff(&table);
    }
    duplicates::resolve(&mut deck.entries, keep, reading);
    assumptions.check_notes_against_options(&findings, &mut settled)?;
    kept.save(&table, given, &options, settled, reading)?;
    deck.options = kept;
    assumptions.warn_of_kept_options(&deck, &findings, reading);

    assumptions.unit(&findings, reading);
    let currency = assumptions.currency(&mut deck, &findings, reading)?;
    assumptions.increments(&deck, reading)?;
    let medians = currency
        .as_deref()
        .map(|currency| Medians::of(&deck, currency, target));
    for doubt in weak_doubts {
        if !medians.as_ref().is_some_and(Medians::agree) {
            return Err(doubt);
        }
        unused::warn(&doubt, reading);
    }
    // Bad rows are reported first. The median is checked also if the tariff has kept a unit.
    let is_whole = reading.bad_rows == 0 || options.skip_bad_rows;
    if let Some(medians) = medians
        && is_whole
        && given.unit.is_none()
        && deck.export.is_none()
    {
        medians.check(given.amend, assumptions.is_unit_stated(&findings), reading)?;
    }
    Ok(deck)
}

/// Whether a table has the columns that only an export has, and those for blocks and directions. Release 0.3 exports them too.
fn is_export(table: &Table) -> bool {
    ["exact_prefix", "tariff_increments", "blocked", "direction"]
        .iter()
        .all(|role| table.column(role).is_some())
}

fn only_exported_tariff(table: &Table) -> Option<Name> {
    let column = table.column("exported_tariff");
    let mut names = table
        .body()
        .map(|row| row.get(column))
        .filter(|name| !name.is_empty());
    let first = names.next()?;
    if names.any(|name| name != first) {
        return None;
    }
    Name::new(first).ok()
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

impl Export {
    fn of(table: &Table, target: &str) -> Option<Export> {
        if !is_export(table) {
            return None;
        }
        let column = table.column("exported_tariff");
        // Rows that were added by hand have no name.
        let mut names = table.body().map(|row| row.get(column));
        Some(if names.clone().all(str::is_empty) {
            Export::Unnamed
        } else if names.all(|name| name.is_empty() || name == target) {
            Export::Own
        } else {
            Export::Other
        })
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
            _ => self
                .rate
                .origins
                .binary_search_by(|listed| listed.as_str().cmp(origin))
                .is_ok(),
        }
    }
}

/// The origins of a rate, or the empty one that stands for all callers.
pub(crate) fn origins(rate: &Rate) -> impl Iterator<Item = &str> {
    rate.origins
        .iter()
        .map(String::as_str)
        .chain(rate.origins.is_empty().then_some(""))
}

/// Whether a prefix is written as it is dialled, as that of a short number is. A carrier's deck has no such prefix.
pub(crate) fn is_dialled_form(prefix: &str) -> bool {
    !prefix.is_empty() && !prefix.starts_with('+')
}

/// A rate's charges, for comparisons.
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
