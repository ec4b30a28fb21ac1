//! One row of a deck as rates.

use std::borrow::Cow;
use std::collections::BTreeSet;

use machine::WallTime;
use trunk::{Rare, RareRateSettings, Rate, SmolStr};

use super::destinations::{Destinations, Origins};
use super::notes::Notes;
use super::prices::{Findings, PriceReader};
use super::start_dates::StartDates;
use super::status::{self, State, States};
use super::{Deck, Entry, EntryKind, increments};
use crate::budget::{Reserve, memory_of_rate};
use crate::cell::{self, is_blank};
use crate::date::{DateOrder, DateParser};
use crate::error::{FileError, OptionError, ReadError, RowError};
use crate::options::{self, RateOptions};
use crate::reading::Reading;
use crate::sheet::Row;
use crate::table::Table;

/// Reads the rows of one table into a deck.
pub(super) struct RowReader<'a> {
    columns: Columns,
    destinations: Destinations,
    prices: PriceReader<'a>,
    dates: DateParser,
    states: States,
    /// The first digits of the prefixes so far.
    checked_starts: BTreeSet<SmolStr>,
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

struct Columns {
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
    /// Columns whose values have no effect, each with its warning.
    unsupported: Vec<(usize, String)>,
}

impl<'a> RowReader<'a> {
    pub(super) fn new(
        table: &Table,
        options: &RateOptions,
        destinations: Destinations,
        prices: PriceReader<'a>,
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
        Ok(RowReader {
            destinations,
            prices,
            dates: DateParser::new(order, options.time_zone.as_deref(), date_cells)?
                .with_format_of(table.heading(columns.dates[0])),
            states: States::new(table),
            checked_starts: BTreeSet::new(),
            last_start: (String::new(), None),
            increments: increments.map_err(|cause| OptionError::InvalidValue {
                option: "--increments",
                cause,
            })?,
            size: 0,
            reserve,
            reserved: Ok(()),
            deck: Deck::default(),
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
                None => notes.check_start(&self.dates, now)?,
            }
        }
        Ok(())
    }

    /// The deck, with the price information from its table.
    pub(super) fn finish(self) -> Result<(Deck, Findings), ReadError> {
        self.reserved?;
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
        let (rate, kind) = self.rate(row, reading)?;
        let directions = status::directions(row.get(self.columns.direction))?;
        if rate.blocked && directions == [true] {
            return Err(RowError::BlockedIncoming);
        }
        let origins = self.destinations.origins(row)?;
        self.deck.increments =
            increments::pair(row.get(self.columns.increments[3]))?.or(self.deck.increments);
        let origin_count = match &origins {
            Origins::Listed(origins) => origins.len(),
            Origins::Local => 1,
        };
        if !self.reserve_rates(prefixes.len() * directions.len(), origin_count) {
            return Ok(());
        }
        for (prefix, incoming) in prefixes
            .iter()
            .flat_map(|prefix| directions.iter().map(move |incoming| (prefix, *incoming)))
        {
            let (origins, kind) = match &origins {
                Origins::Listed(origins) => (origins.clone(), kind),
                Origins::Local => {
                    reading
                        .warn("the origin `local` is taken as the country code of the destination");
                    let code = trunk::calling_code_of(&prefix[1..]).unwrap_or(&prefix[1..]);
                    (
                        vec![format!("+{code}")],
                        if kind == EntryKind::Rate {
                            EntryKind::Local
                        } else {
                            kind
                        },
                    )
                }
            };
            if !(incoming && rate.blocked) {
                let rate = Rate {
                    prefix: prefix.clone(),
                    incoming,
                    ..rate.with_origins(origins)
                };
                self.deck.entries.push(Entry {
                    line: row.line(),
                    rate,
                    kind,
                });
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

    /// The rate of a row, without its prefix, direction and origins.
    fn rate(&mut self, row: Row<'a>, reading: &mut Reading) -> Result<(Rate, EntryKind), RowError> {
        let state = self.states.of(row, reading)?;
        if state == State::Disabled {
            return Ok((Rate::default(), EntryKind::Removal { has_price: false }));
        }
        let mut prices = self.prices.read(row, state == State::Priced, reading)?;
        if prices.per_minute.is_none() && state == State::Priced {
            return Err(RowError::MissingPrice);
        }
        let increments = self.increments(row)?;
        if state != State::Blocked {
            prices.join_steps(increments, reading)?;
        }
        let (effective_from, effective_until) = self.period(row)?;
        let mut rate = Rate {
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
                band: None,
                minimum: None,
            }),
            ..Rate::default()
        };
        if state == State::Removed {
            rate.effective_from = rate.effective_until.take().or(effective_from);
            return Ok((
                rate,
                EntryKind::Removal {
                    has_price: prices.per_minute.is_some(),
                },
            ));
        }
        if effective_from
            .zip(effective_until)
            .is_some_and(|(from, until)| until <= from)
        {
            return Err(RowError::EndBeforeStart);
        }
        Ok((rate, EntryKind::Rate))
    }

    fn increments(&self, row: Row<'_>) -> Result<Option<[u32; 2]>, RowError> {
        let cells = self.columns.increments.map(|at| match at {
            Some(at) if self.columns.in_minutes.contains(&at) => {
                Cow::Owned(increments::minutes_as_seconds(row.get(at)))
            }
            _ => Cow::Borrowed(row.get(at)),
        });
        let [pair, first, next, _] = cells.each_ref().map(|text| &**text);
        let mut default = self.increments;
        if self.columns.continues_by_the_second && increments::seconds(first)?.is_some() {
            default = default.or(Some([1, 1]));
        }
        let own = match (is_blank(pair), is_blank(first)) {
            (false, true) => increments::pair(pair)?,
            (false, false) if is_blank(next) && cell::is_digits(pair) => {
                increments::of_two(first, pair, None)?
            }
            _ => increments::of_two(first, next, default)?,
        };
        Ok(own.or(self.increments))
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
    fn of(table: &Table) -> Columns {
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
            unsupported: unsupported
                .map(|(at, what)| (at, format!("{}: {what}", table.describe(at))))
                .collect(),
        }
    }
}

const SIZE_MAX: usize = 2_000_000;
const NAME_BYTES_MAX: usize = 200;
