//! One row of a deck as rates.

use std::borrow::Cow;
use std::collections::BTreeSet;

use machine::WallTime;
use trunk::{Name, Rare, RareRateSettings, Rate, SmolStr};

use super::destinations::{Destinations, Origins};
use super::notes::Notes;
use super::prices::{Findings, PriceReader};
use super::start_dates::StartDates;
use super::status::{self, State, States};
use super::surcharges::Amounts;
use super::variants::{self, Variant};
use super::{Deck, Entry, EntryKind, increments};
use crate::budget::{Reserve, memory_of_rate};
use crate::cell::{self, is_blank};
use crate::date::{DateOrder, DateParser};
use crate::error::{FileError, OptionError, ReadError, RowError};
use crate::options::{self, RateOptions};
use crate::reading::Reading;
use crate::sheet::Row;
use crate::table::{Table, letter};

/// Reads the rows of one table into a deck.
pub(super) struct RowReader<'a> {
    columns: Columns,
    destinations: Destinations,
    prices: PriceReader<'a>,
    dates: DateParser,
    states: States,
    variants: Vec<(usize, Variant)>,
    /// The first digits of the prefixes so far.
    checked_starts: BTreeSet<SmolStr>,
    /// The prefixes with a row for the callers outside a group.
    outside_prefixes: BTreeSet<SmolStr>,
    /// The last start that was read, with its text: most rows repeat it.
    last_start: (String, Option<WallTime>),
    increments: Option<[u32; 2]>,
    /// The number of rates, and an eighth of that of their origins.
    size: usize,
    reserve: Reserve<'a>,
    /// An error once the deck is too large; no more rows are read then.
    reserved: Result<(), ReadError>,
    deck: Deck,
}

/// The columns of a table, other than those of prefixes, prices and states.
pub(super) struct Columns {
    /// The pair, the first, the further ones, and the tariff's.
    increments: [Option<usize>; 4],
    /// Those of them that count minutes.
    in_minutes: Vec<usize>,
    /// Whether time after the first increment is charged by the second unless a row says otherwise, as in A2Billing.
    continues_by_the_second: bool,
    /// The start's date and time, and the end.
    dates: [Option<usize>; 3],
    /// Whether the end is the first moment without the rate, as in a resource file.
    has_exclusive_end: bool,
    destination: Option<usize>,
    /// The country, if the destination's column only describes a part of it.
    country: Option<usize>,
    /// In an export, whether a block is from a deck.
    imported_block: Option<usize>,
    direction: Option<usize>,
    band: Option<usize>,
    is_export: bool,
    /// Columns whose values have no effect, each with its warning.
    unsupported: Vec<(usize, String)>,
}

impl<'a> RowReader<'a> {
    pub(super) fn new(
        table: &Table,
        options: &RateOptions,
        destinations: Destinations,
        prices: PriceReader<'a>,
        variants: Vec<(usize, Variant)>,
        reserve: Reserve<'a>,
    ) -> Result<RowReader<'a>, ReadError> {
        let columns = Columns::of(table);
        let orders = [
            ("dmy", DateOrder::DayMonthYear),
            ("mdy", DateOrder::MonthDayYear),
            ("ymd", DateOrder::YearMonthDay),
        ];
        let order = options::choice("--date-order", options.date_order.as_deref(), &orders)?;
        let date_cells = columns
            .dates
            .into_iter()
            .flatten()
            .flat_map(|at| table.values(at));
        let increments = increments::pair(options.increments.as_deref().unwrap_or_default());
        let mut deck = Deck::default();
        // Decks go from the general to the special, as in `Day, Evening, Weekend`.
        for (_, variant) in variants.iter().rev() {
            if let Variant::During(band) = variant {
                deck.add_band(band)?;
            }
        }
        let exported = table
            .column("tariff_bands")
            .and_then(|at| table.values(at).next());
        for band in exported.unwrap_or_default().split_whitespace() {
            deck.add_band(&variants::schedule(band)?)?;
        }
        Ok(RowReader {
            destinations,
            prices,
            dates: DateParser::new(order, options.time_zone.as_deref(), date_cells)?
                .with_format_of(table.heading(columns.dates[0])),
            states: States::new(table),
            checked_starts: BTreeSet::new(),
            outside_prefixes: BTreeSet::new(),
            last_start: (String::new(), None),
            increments: increments.map_err(|cause| OptionError::InvalidValue {
                option: "--increments",
                cause,
            })?,
            size: 0,
            reserve,
            reserved: Ok(()),
            deck,
            variants,
            columns,
        })
    }

    /// Decides when the rows without a date begin.
    pub(super) fn find_start(
        &mut self,
        table: &Table,
        options: &RateOptions,
        notes: &Notes,
        now: WallTime,
        reading: &mut Reading,
    ) -> Result<(), ReadError> {
        let date_column = self.columns.dates[0];
        if let Some(column) = date_column {
            let starts = StartDates {
                table,
                column,
                dates: &self.dates,
                now,
            };
            if options.effective.is_none() && starts.are_needless(self.destinations.columns()) {
                self.columns.dates = [None; 3];
                reading.warn(&format!(
                    "{} may have the day or the month first. Its dates have passed either way, so the rates take effect \
                     now; --date-order keeps the dates",
                    table.describe(column)
                ));
                return Ok(());
            }
            starts.check(options, notes)?;
        }
        if let Some(given) = &options.effective {
            self.deck.effective =
                self.dates
                    .start(given)
                    .map_err(|cause| OptionError::InvalidValue {
                        option: "--effective",
                        cause,
                    })?;
        } else if date_column.is_none() {
            self.deck.effective = notes.effective(&self.dates)?;
            match self.deck.effective.map(crate::export::time) {
                Some(at) => reading.warn(&format!(
                    "the rates take effect at {at}, as the title says; --effective changes that"
                )),
                None => {
                    self.deck.effective =
                        notes.start_on_other_sheet(&self.dates, options, now, reading)?;
                    notes.check_start(&self.dates, now, self.deck.effective)?;
                }
            }
        }
        Ok(())
    }

    pub(super) fn dates(&self) -> &DateParser {
        &self.dates
    }

    /// The deck, with the price information from its table.
    pub(super) fn finish(mut self, reading: &mut Reading) -> Result<(Deck, Findings), ReadError> {
        self.reserved?;
        for entry in &self.deck.entries {
            if !entry.rate.origins.is_empty() {
                self.outside_prefixes.remove(&entry.rate.prefix);
            }
        }
        if let Some(prefix) = self.outside_prefixes.first() {
            reading.warn(&format!("prefixes such as {prefix} have a row only for callers outside a group: the group pays that price too, unless the tariff keeps a rate for it"));
        }
        Ok((self.deck, self.prices.finish()))
    }

    pub(super) fn read(&mut self, row: Row<'a>, reading: &mut Reading) -> Result<(), RowError> {
        if self.reserved.is_err() {
            return Ok(());
        }
        let prefixes = self.destinations.prefixes(row)?;
        let added = self.add(row, &prefixes, reading);
        // The old rates of a bad row's prefixes stay.
        if added.is_err() && self.reserve_rates(prefixes.len(), 0) {
            self.deck.skipped.extend(prefixes);
        }
        added
    }

    /// Counts rates with so many origins each, and returns whether the deck has room for them.
    fn reserve_rates(&mut self, rates: usize, origins: usize) -> bool {
        self.size += rates * (1 + origins / 8);
        self.reserved = if self.size > SIZE_MAX {
            Err(ReadError::TooManyRates { max: SIZE_MAX })
        } else {
            (self.reserve)(rates * memory_of_rate(origins))
                .map_err(|reason| FileError::Memory(reason).into())
        };
        self.reserved.is_ok()
    }

    fn add(
        &mut self,
        row: Row<'a>,
        prefixes: &[SmolStr],
        reading: &mut Reading,
    ) -> Result<(), RowError> {
        let mut main = self.entry(row, None, reading)?;
        let directions = status::directions(row.get(self.columns.direction))?;
        if main.rate.blocked && directions == [true] {
            return Err(RowError::BlockedIncoming);
        }
        let origins = self.destinations.origins(row)?;
        self.deck.increments =
            increments::pair(row.get(self.columns.increments[3]))?.or(self.deck.increments);
        if let Origins::Outside = origins {
            self.outside_prefixes.extend(prefixes.iter().cloned());
        }
        let is_local = matches!(origins, Origins::Local);
        if let Origins::Listed(origins) = origins
            && !origins.is_empty()
        {
            main.rate.origins = origins;
        }
        for entry in self.with_variants(main, row, reading)? {
            let origins = entry.rate.origins.len().max(usize::from(is_local));
            if !self.reserve_rates(prefixes.len() * directions.len(), origins) {
                return Ok(());
            }
            for prefix in prefixes {
                for &incoming in directions
                    .iter()
                    .filter(|incoming| !(**incoming && entry.rate.blocked))
                {
                    let mut entry = entry.clone();
                    entry.rate.prefix = prefix.clone();
                    entry.rate.incoming = incoming;
                    if is_local {
                        make_local(&mut entry, reading);
                    }
                    self.deck.entries.push(entry);
                }
            }
        }
        for prefix in prefixes.iter().filter(|prefix| prefix.starts_with('+')) {
            let start = prefix.get(..4).unwrap_or(prefix);
            if self.checked_starts.insert(start.into()) && !trunk::may_begin_a_number(start) {
                reading.warn(&format!(
                    "line {}: {prefix} does not begin with a known country code",
                    row.line()
                ));
            }
        }
        let is_set =
            |text: &str| cell::parse_bool(text) != Ok(false) && text.parse::<f64>() != Ok(0.0);
        for (at, warning) in &self.columns.unsupported {
            if is_set(row.get(*at)) {
                reading.warn(warning);
            }
        }
        Ok(())
    }

    /// A row's entry, and those of its further prices.
    fn with_variants(
        &mut self,
        main: Entry,
        row: Row<'a>,
        reading: &mut Reading,
    ) -> Result<Vec<Entry>, RowError> {
        let is_priced = !main.is_removal() && !main.rate.blocked;
        let mut entries = vec![main];
        let mut surcharges = Amounts::default();
        for index in 0..self.variants.len() {
            let (at, variant) = self.variants[index].clone();
            if is_priced && is_blank(row.get(at)) {
                if !matches!(variant, Variant::Surcharge(_)) {
                    reading.warn(&format!(
                        "where column {} is empty, its calls cost the row's price for all other callers and times",
                        letter(at)
                    ));
                }
                continue;
            }
            match variant {
                Variant::From(origins) => {
                    let mut entry = self.entry(row, Some(at), reading)?;
                    entry.rate.origins = origins;
                    entries.push(entry);
                }
                Variant::During(band) => {
                    let mut entry = self.entry(row, Some(at), reading)?;
                    entry.rate.origins = entries[0].rate.origins.clone();
                    entry.rate.band = Some(band);
                    entries.push(entry);
                }
                Variant::Surcharge(callers) => {
                    let amount = self
                        .prices
                        .read(row, Some(at), is_priced, reading)?
                        .per_minute;
                    if !surcharges.add(&callers, amount.unwrap_or_default(), 1) {
                        return Err(RowError::ContradictingTerm);
                    }
                }
            }
        }
        let mut surcharged = Vec::new();
        for entry in &mut entries {
            for rate in surcharges.split(&mut entry.rate) {
                surcharged.push(Entry {
                    rate,
                    ..entry.clone()
                });
            }
        }
        entries.append(&mut surcharged);
        Ok(entries)
    }

    fn band(&mut self, row: Row<'_>) -> Result<Option<Name>, RowError> {
        let text = row.get(self.columns.band);
        if text.is_empty() {
            return Ok(None);
        }
        let name = cell::words(text).join("-");
        let band = if self.columns.is_export {
            variants::schedule(text)?
        } else if is_blank(text) || cell::is_in("all any always flat off-peak offpeak", &name) {
            return Ok(None);
        } else {
            variants::schedule(&name)?
        };
        let is_new = !self.deck.bands.contains(&band);
        self.deck.add_band(&band)?;
        // As with columns, the later band is the more special one.
        if is_new && !self.columns.is_export {
            self.deck.bands.rotate_right(1);
        }
        Ok(Some(band))
    }

    /// The entry of a row, without its prefix, direction and origins. `variant` is the column of a further price.
    fn entry(
        &mut self,
        row: Row<'a>,
        variant: Option<usize>,
        reading: &mut Reading,
    ) -> Result<Entry, RowError> {
        let state = self.states.of(row, reading)?;
        let band = self.band(row)?;
        let mut entry = Entry {
            line: row.line(),
            rate: Rate::default(),
            kind: EntryKind::Rate,
            has_increments: false,
        };
        if state == State::Disabled {
            entry.rate.band = band;
            entry.kind = EntryKind::Removal { has_price: false };
            return Ok(entry);
        }
        let mut prices = self
            .prices
            .read(row, variant, state == State::Priced, reading)?;
        if prices.per_minute.is_none() && state == State::Priced {
            return Err(RowError::MissingPrice);
        }
        let own = self.columns.increments(row, self.increments)?;
        entry.has_increments = own.is_some();
        let increments = own.or(self.increments);
        if state != State::Blocked {
            prices.join_steps(increments, reading)?;
        }
        let (effective_from, effective_until) = self.period(row)?;
        entry.rate = Rate {
            per_minute: prices.per_minute.unwrap_or_default(),
            setup: prices.setup,
            destination: self.name(row),
            blocked: state == State::Blocked,
            imported: match self.columns.imported_block {
                Some(at) => cell::parse_bool(row.get(at))?,
                None => state == State::Blocked,
            },
            rare: Rare::new(RareRateSettings {
                increments,
                effective_from,
                effective_until,
                origins: Vec::new(),
                intrastate: prices.intrastate,
                indeterminate: prices.indeterminate,
                band,
                // In an export, zero overrides the tariff's minimum.
                minimum: prices
                    .minimum
                    .filter(|minimum| minimum.0 > 0 || self.columns.is_export),
            }),
            ..Rate::default()
        };
        if state == State::Removed {
            entry.rate.effective_from = entry.rate.effective_until.take().or(effective_from);
            entry.kind = EntryKind::Removal {
                has_price: prices.per_minute.is_some(),
            };
            return Ok(entry);
        }
        if effective_from
            .zip(effective_until)
            .is_some_and(|(from, until)| until <= from)
        {
            return Err(RowError::EndBeforeStart);
        }
        Ok(entry)
    }

    fn period(&mut self, row: Row<'_>) -> Result<(Option<WallTime>, Option<WallTime>), RowError> {
        let [day, time, end] = self.columns.dates.map(|at| row.get(at));
        let joined = (!is_blank(time) && !is_blank(day)).then(|| format!("{day} {time}"));
        let start = joined.as_deref().unwrap_or(day);
        if start != self.last_start.0 {
            self.last_start = (start.to_owned(), self.dates.start(start)?);
        }
        let end = match end {
            "" => None,
            _ if self.columns.has_exclusive_end => self.dates.start(end)?,
            _ => self.dates.end(end)?,
        };
        Ok((self.last_start.1.or(self.deck.effective), end))
    }

    fn name(&self, row: Row<'_>) -> SmolStr {
        let name = row.get(self.columns.destination);
        let country = row.get(self.columns.country);
        let is_named = country.len() <= 2 || name.to_lowercase().contains(&country.to_lowercase());
        let joined = (!is_named).then(|| format!("{country} {name}"));
        let name = cell::one_line(joined.as_deref().unwrap_or(name));
        name[..name.floor_char_boundary(NAME_BYTES_MAX)]
            .trim()
            .into()
    }
}

impl Columns {
    pub(super) fn of(table: &Table) -> Columns {
        let words = |at: Option<usize>| cell::words(table.heading(at));
        let destination = table.column("destination");
        let is_whole_name = words(destination).concat().starts_with("dest");
        let free = table
            .all("free_seconds")
            .map(|at| (at, "free seconds are charged like all others"));
        let exact = table
            .unused()
            .into_iter()
            .filter(|at| words(Some(*at)).concat() == "exactmatch");
        let unsupported = free.chain(exact.map(|at| (at, "exact numbers are taken as prefixes")));
        let in_minutes = ["increments", "first_increment", "next_increment"]
            .into_iter()
            .filter_map(|role| table.column(role))
            .filter(|at| increments::is_in_minutes(table, *at))
            .collect();
        Columns {
            in_minutes,
            continues_by_the_second: words(table.column("first_increment"))
                .concat()
                .ends_with("initblock"),
            increments: [
                "increments",
                "first_increment",
                "next_increment",
                "tariff_increments",
            ]
            .map(|role| table.column(role)),
            dates: ["effective_from", "effective_time", "effective_until"]
                .map(|role| table.column(role)),
            has_exclusive_end: table.heading(table.column("effective_until")) == "effective_until",
            destination,
            country: if is_whole_name {
                None
            } else {
                table.column("country")
            },
            imported_block: table.column("imported_block"),
            direction: table.column("direction"),
            band: table.column("time_band"),
            is_export: super::is_export(table),
            unsupported: unsupported
                .map(|(at, what)| (at, format!("{}: {what}", table.describe(at))))
                .collect(),
        }
    }

    /// A row's own increments. `default` supplies the further increment if it has only the first.
    pub(super) fn increments(
        &self,
        row: Row<'_>,
        mut default: Option<[u32; 2]>,
    ) -> Result<Option<[u32; 2]>, RowError> {
        let cells = self.increments.map(|at| match at {
            Some(at) if self.in_minutes.contains(&at) => {
                Cow::Owned(increments::minutes_as_seconds(row.get(at)))
            }
            _ => Cow::Borrowed(row.get(at)),
        });
        let [pair, first, next, _] = cells.each_ref().map(|text| &**text);
        if self.continues_by_the_second && increments::seconds(first)?.is_some() {
            default = default.or(Some([1, 1]));
        }
        let own = match (is_blank(pair), is_blank(first)) {
            (false, true) => increments::pair(pair)?,
            (false, false) if is_blank(next) && cell::is_digits(pair) => {
                increments::of_two(first, pair, None)?
            }
            _ => increments::of_two(first, next, default)?,
        };
        Ok(own)
    }
}

/// Makes an entry one for the callers of its destination's country.
fn make_local(entry: &mut Entry, reading: &mut Reading) {
    reading.warn("the origin `local` is taken as the country code of the destination");
    let digits = entry.rate.prefix.get(1..).unwrap_or_default();
    let origin = format!("+{}", trunk::calling_code_of(digits).unwrap_or(digits));
    entry.rate.origins = vec![origin];
    if entry.kind == EntryKind::Rate {
        entry.kind = EntryKind::Local;
    }
}

const SIZE_MAX: usize = 2_000_000;
const NAME_BYTES_MAX: usize = 200;
