//! A rate deck: the rows of a file as rates.

mod amendment;
mod assumptions;
mod bare_prices;
mod callers;
mod cgrates;
mod code_columns;
mod destinations;
mod duplicates;
mod headings;
mod headless;
mod increments;
mod kept;
mod median;
mod noted_cents;
mod noted_charges;
mod noted_prices;
mod notes;
mod other_prices;
mod outside;
mod places;
mod prices;
mod rows;
mod settled;
mod sheets;
mod start_dates;
mod stated_increments;
mod status;
mod subjects;
mod surcharges;
mod unit;
mod unknown_headings;
mod unused;
mod variants;

use std::collections::BTreeSet;

use machine::WallTime;
use trunk::{Name, Rate, SmolStr, Tariff};

use crate::doubts::Doubts;
use crate::error::{MergeError, ReadError, RowError};
use crate::options::RateOptions;
use crate::reading::Reading;
use crate::sheet::Row;
use crate::table::Table;
use crate::{Progress, Reserve, cell, money};
use assumptions::Assumptions;
use callers::Groups;
use destinations::Destinations;
use duplicates::Keep;
use kept::Kept;
use median::Medians;
use notes::Notes;
use outside::{Outside, Terms};
use places::Places;
use prices::{Findings, PriceReader};
use rows::RowReader;
use settled::Ignored;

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
    /// The schedules of its time bands, in the order of their precedence.
    pub(crate) bands: Vec<Name>,
    /// See [`trunk::Imports::derived_prefixes`].
    pub(crate) derived_prefixes: BTreeSet<SmolStr>,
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
    /// Whether its row has increments. No term outside the table changes those.
    has_increments: bool,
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
    let mut doubts = Doubts::default();
    let outcome = read(
        bytes,
        given,
        target,
        &mut doubts,
        reading,
        progress,
        reserve,
    );
    doubts.finish(outcome)
}

/// After a doubt it continues with a provisional answer. Such a deck only serves to find further doubts.
fn read(
    bytes: &[u8],
    given: &RateOptions,
    target: Target<'_>,
    doubts: &mut Doubts,
    reading: &mut Reading,
    progress: Progress<'_>,
    reserve: Reserve<'_>,
) -> Result<Deck, ReadError> {
    let mut kept = Kept::of(target.tariff, given);
    let kept::Found {
        mut table,
        options,
        mut settled,
    } = kept::find_table(bytes, given, &kept, reading, reserve)?;
    check_roles(&mut table, doubts, reading)?;
    kept.warn_of_unused(&table, &options, reading);
    let keep = Keep::given(&options)?;
    unused::check(
        target.now,
        &table,
        given,
        &options,
        &mut settled,
        doubts,
        reading,
    );

    let mut groups = Groups::given(&options, reading)?;
    let mut destinations = find_destinations(&table, &options, doubts)?;
    let keys = destinations.columns();
    let price = table.column("per_minute");
    let has_data = |row: Row<'_>| {
        keys.iter().any(|at| cell::is_numeric(row.get(*at))) || money::is_price(row.get(price))
    };
    let mut notes = Notes::of(&table, has_data);
    let mut ignored = Ignored {
        given: given.ignore.as_deref(),
        settled: &mut settled,
    };
    let is_chosen = options.sheet.is_some();
    let sheets = sheets::sort(
        &mut table,
        &mut notes,
        &mut groups,
        &mut ignored,
        is_chosen,
        reading,
    )?;
    notes.drop_ignored(&mut ignored, reading);
    groups.add_names_of(target.tariff);
    destinations.groups = groups.clone();
    let facts = Assumptions {
        table: &table,
        notes: &notes,
        given,
        options: &options,
        target,
    };
    let prices = PriceReader::new(&table, &options, facts.units(doubts, reading)?)?;
    let variants = variants::of(&table, &groups)?;
    let mut reader = RowReader::new(&table, &options, destinations, prices, variants, reserve)?;
    doubts.check(reader.find_start(&table, &options, &notes, target.now, reading));
    table.each_row(has_data, (reading, progress), |row, reading| {
        reader.read(row, reading)
    });
    let dates = reader.dates().clone();
    let (mut deck, findings) = reader.finish(reading)?;
    if reading.rows == 0 {
        return Err(ReadError::NoRates);
    }
    deck.export = Export::of(&table, &given.tariff);
    if deck.export == Some(Export::Other) {
        deck.source = only_exported_tariff(&table);
    }
    if table.column("origins").is_none() && keep.is_none() {
        callers::take_from_names(&mut deck, &groups, target.tariff, reading, reserve)?;
    }
    // An unused column may be what tells two rows apart.
    if !doubts.has_unused_column() {
        duplicates::resolve(&mut deck.entries, keep, reading);
    }

    let amended = if given.amend { target.tariff } else { None };
    let mut outside = Outside {
        facts: &facts,
        places: Places::new(&mut deck, amended, reserve),
        groups: &groups,
        dates: &dates,
        has_other_unit: findings.has_cents || findings.seconds != 60,
        terms: Terms::default(),
    };
    outside.read_sheets(&sheets, doubts, reading)?;
    outside.read_notes(&mut settled, doubts, reading)?;
    outside.apply(reading)?;
    noted_charges::check(&deck, &facts, &mut settled, doubts, reading);
    doubts.check(facts.check_notes_against_options(&findings, &mut settled));
    kept.save(&table, given, &options, settled, reading)?;
    deck.options = kept;
    check_whole(&mut deck, &facts, &findings, doubts, reading);
    other_prices::settle(&mut deck, &facts, reading, reserve)?;
    Ok(deck)
}

/// Fails if no rows can be read with the table's roles, or with those that are proposed for it.
fn check_roles(
    table: &mut Table,
    doubts: &mut Doubts,
    reading: &mut Reading,
) -> Result<(), ReadError> {
    match table.doubt.take() {
        Some(error @ ReadError::Option(_)) => return Err(error),
        None | Some(ReadError::MissingRole { .. }) => {}
        Some(doubt) => doubts.add(doubt),
    }
    let has_prefix = headings::PREFIX_ROLES
        .iter()
        .any(|role| table.column(role).is_some());
    if !has_prefix {
        doubts.add(ReadError::MissingRole { role: "prefix" });
    }
    if let Some(proposal) = variants::propose(table, reading) {
        doubts.add(proposal);
    }
    match table.column("per_minute") {
        None => Err(ReadError::MissingRole { role: "per_minute" }),
        Some(_) if !has_prefix => Err(ReadError::MissingRole { role: "prefix" }),
        Some(_) => Ok(()),
    }
}

fn find_destinations(
    table: &Table,
    options: &RateOptions,
    doubts: &mut Doubts,
) -> Result<Destinations, ReadError> {
    if let Some(destinations) = doubts.check(Destinations::new(table, options)) {
        return Ok(destinations);
    }
    // Any digits may follow this code, so it makes no row bad.
    let provisional = RateOptions {
        country_code: Some("49".to_owned()),
        ..options.clone()
    };
    Destinations::new(table, &provisional)
}

/// Decides the currency, and checks the rates as a whole.
fn check_whole(
    deck: &mut Deck,
    facts: &Assumptions<'_>,
    findings: &Findings,
    doubts: &mut Doubts,
    reading: &mut Reading,
) {
    let Assumptions {
        notes,
        given,
        target,
        ..
    } = *facts;
    facts.warn_of_kept_options(deck, findings, reading);
    facts.unit(findings, reading);
    let decided = doubts.check(facts.currency(deck, findings, reading));
    let lacks_currency = decided == Some(None) && deck.currency.is_none();
    let currency = decided.flatten();
    facts.increments(deck, reading);
    // Bad rows are reported first. The median is checked also if the tariff has kept a unit.
    let is_whole = reading.bad_rows == 0 || given.skip_bad_rows;
    if let Some(currency) = &currency
        && is_whole
        && given.unit.is_none()
        && deck.export.is_none()
        && !doubts.has_provisional_prefixes()
    {
        let medians = Medians::of(deck, currency, target);
        doubts.check(medians.check(given.amend, facts.is_unit_stated(findings), reading));
    }
    if !doubts.has_provisional_prefixes() {
        doubts.check(amendment::check(deck, notes, given, target, reading));
    }
    // The merge would report this only in the next run.
    if lacks_currency && !(doubts.is_empty() && is_whole) {
        doubts.add(MergeError::NoCurrency.into());
    }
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
    /// When it begins; `None`: at once.
    pub(crate) fn start(&self) -> Option<WallTime> {
        let starts = self.entries.iter().map(|entry| entry.rate.effective_from);
        self.effective.or(starts.min().flatten())
    }

    /// The schedules that its rates need.
    pub fn bands(&self) -> &[Name] {
        &self.bands
    }

    fn add_band(&mut self, band: &Name) -> Result<(), RowError> {
        if !self.bands.contains(band) {
            if self.bands.len() == BANDS_MAX {
                return Err(RowError::TooManyBands { max: BANDS_MAX });
            }
            self.bands.push(band.clone());
        }
        Ok(())
    }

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
        rate.minimum,
        rate.intrastate,
        rate.indeterminate,
        rate.increments,
        rate.effective_until,
    )
}

const BANDS_MAX: usize = 100;
