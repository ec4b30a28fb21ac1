//! One row of a deck as rates.

use std::collections::BTreeSet;

use machine::WallTime;
use trunk::{Rate, SmolStr, UnitPrice};

use super::destinations::{Destinations, Origins};
use super::status::{self, Status, Statuses};
use super::{Deck, Entry, EntryKind, increments, titles};
use crate::Result;
use crate::budget::{Reserve, memory_of_rate};
use crate::cell::{self, is_blank, shown};
use crate::date::{Dates, Order};
use crate::money::{self, Prices};
use crate::options::{self, RateOptions};
use crate::reading::Reading;
use crate::sheet::Row;
use crate::table::Table;

/// Reads the rows of one table into a deck.
pub(super) struct RowReader<'a> {
    columns: Columns,
    destinations: Destinations,
    prices: Prices,
    dates: Dates,
    statuses: Statuses,
    /// The first digits of the prefixes so far.
    checked_starts: BTreeSet<SmolStr>,
    /// The last start that was read, with its text: most rows repeat it.
    last_start: (String, Option<WallTime>),
    increments: Option<[u32; 2]>,
    /// The currency that headings and cells have named.
    currency: Option<String>,
    /// The number of rates, and an eighth of that of their origins.
    size: usize,
    reserve: Reserve<'a>,
    /// An error once the deck is too large; no more rows are read then.
    room: Result<()>,
    deck: Deck,
}

struct Columns {
    /// Per minute, setup, intrastate and indeterminate, each with whether it is in cents.
    prices: [(Option<usize>, bool); 4],
    /// The pair, the first, the further ones, and the tariff's.
    increments: [Option<usize>; 4],
    /// The start's date and time, and the end.
    dates: [Option<usize>; 3],
    /// Whether the end is the first moment without the rate, as in a resource file.
    has_exclusive_end: bool,
    destination: Option<usize>,
    /// The country, if the destination's column only describes a part of it.
    country: Option<usize>,
    statuses: Vec<usize>,
    comments: Vec<usize>,
    blocked: Option<usize>,
    /// In an export, whether a block is from a deck.
    imported_block: Option<usize>,
    direction: Option<usize>,
    currency: Option<usize>,
    /// Columns whose values have no effect, each with its warning.
    unsupported: Vec<(usize, String)>,
    /// The number of headings of a CSV file.
    width: Option<usize>,
}

impl<'a> RowReader<'a> {
    pub(super) fn new(
        table: &Table,
        options: &RateOptions,
        reading: &mut Reading,
        reserve: Reserve<'a>,
    ) -> Result<RowReader<'a>> {
        let columns = Columns::of(table);
        let cells =
            |columns: Vec<Option<usize>>| columns.into_iter().flatten().flat_map(|at| table.values(at));
        let decimals = [("point", '.'), ("comma", ','), (".", '.'), (",", ',')];
        let decimal = options::word("--decimal", options.decimal.as_deref(), &decimals)?;
        let orders = [("dmy", Order::DayFirst), ("mdy", Order::MonthFirst)];
        let order = options::word("--date-order", options.date_order.as_deref(), &orders)?;
        let dates = Dates::new(order, options.time_zone.as_deref(), cells(columns.dates.to_vec()))?;
        if let (Some(at), None) = (columns.dates[0], &options.time_zone) {
            titles::check_zone(table.titles().iter().map(String::as_str).chain([table.heading(at)]))?;
        }
        let effective = match (&options.effective, columns.dates[0]) {
            (Some(given), _) => dates.start(given).map_err(|why| format!("--effective: {why}"))?,
            (None, Some(_)) => None,
            (None, None) => titles::effective(&table.titles(), &dates)?.inspect(|at| {
                let at = crate::export::time(*at);
                reading.warn(&format!(
                    "the rates take effect at {at}, as the title says; --effective changes that"
                ));
            }),
        };
        let increments = increments::pair(options.increments.as_deref().unwrap_or_default());
        let mut reader = RowReader {
            destinations: Destinations::new(table, options)?,
            prices: Prices::new(decimal, cells(columns.prices.map(|(at, _)| at).to_vec())),
            dates,
            statuses: Statuses::default(),
            checked_starts: BTreeSet::new(),
            last_start: (String::new(), None),
            increments: increments.map_err(|why| format!("--increments: {why}"))?,
            currency: None,
            size: 0,
            reserve,
            room: Ok(()),
            deck: Deck { effective, is_export: is_export(table), ..Deck::default() },
            columns,
        };
        for (at, _) in reader.columns.prices {
            reader.note_currency(money::currency(table.heading(at)))?;
        }
        Ok(reader)
    }

    /// The test of whether a row has a prefix or a price.
    pub(super) fn data_test(&self) -> impl Fn(Row<'_>) -> bool + use<> {
        let (keys, price) = (self.destinations.columns(), self.columns.prices[0].0);
        move |row| keys.iter().any(|at| cell::is_numeric(row.get(*at))) || money::is_price(row.get(price))
    }

    /// The deck, and the currency that its table names.
    pub(super) fn finish(self) -> Result<(Deck, Option<String>)> {
        self.room?;
        Ok((self.deck, self.currency))
    }

    pub(super) fn read(&mut self, row: Row<'_>, reading: &mut Reading) -> Result<()> {
        if self.room.is_err() {
            return Ok(());
        }
        let prefixes = self.destinations.prefixes(row)?;
        self.add(row, &prefixes, reading).inspect_err(|_| {
            if self.make_room(prefixes.len(), 0) {
                self.deck.skipped.extend(prefixes.iter().cloned());
            }
        })
    }

    /// Counts rates with so many origins each, and returns whether the deck has room for them.
    fn make_room(&mut self, rates: usize, origins: usize) -> bool {
        self.size += rates * (1 + origins / 8);
        self.room = if self.size > SIZE_MAX {
            Err(format!(
                "the deck has more than {SIZE_MAX} rates, with eight origins counted as one: import it in parts"
            ))
        } else {
            (self.reserve)(rates * memory_of_rate(origins))
        };
        self.room.is_ok()
    }

    fn add(&mut self, row: Row<'_>, prefixes: &[SmolStr], reading: &mut Reading) -> Result<()> {
        let (rate, kind) = self.rate(row, reading)?;
        let directions = status::directions(row.get(self.columns.direction))?;
        if rate.blocked && directions == [true] {
            return Err("an incoming rate can't be blocked".to_owned());
        }
        let origins = self.destinations.origins(row)?;
        self.deck.increments =
            increments::pair(row.get(self.columns.increments[3]))?.or(self.deck.increments);
        let origin_count = match &origins {
            Origins::Listed(origins) => origins.len(),
            Origins::Local => 1,
        };
        if !self.make_room(prefixes.len() * directions.len(), origin_count) {
            return Ok(());
        }
        for (prefix, incoming) in
            prefixes.iter().flat_map(|prefix| directions.iter().map(move |it| (prefix, *it)))
        {
            let (origins, kind) = match &origins {
                Origins::Listed(origins) => (origins.clone(), kind),
                Origins::Local => {
                    reading.warn("the origin `local` is taken as the country code of the destination");
                    let code = trunk::calling_code_of(&prefix[1..]).unwrap_or(&prefix[1..]);
                    (vec![format!("+{code}")], if kind == EntryKind::Rate { EntryKind::Local } else { kind })
                }
            };
            if !(incoming && rate.blocked) {
                let rate = Rate { prefix: prefix.clone(), incoming, origins, ..rate.clone() };
                self.deck.entries.push(Entry { line: row.line(), rate, kind });
            }
        }
        for prefix in prefixes.iter().filter(|it| it.starts_with('+')) {
            let start = prefix.get(..4).unwrap_or(prefix);
            if self.checked_starts.insert(start.into()) && !trunk::may_begin_a_number(start) {
                reading.warn(&format!("line {}: no country code begins like {prefix}", row.line()));
            }
        }
        let is_set = |text: &str| cell::truth(text) != Ok(false) && text.parse::<f64>() != Ok(0.0);
        self.columns
            .unsupported
            .iter()
            .filter(|(at, _)| is_set(row.get(*at)))
            .for_each(|(_, it)| reading.warn(it));
        Ok(())
    }

    /// The rate of a row, without its prefix, direction and origins.
    fn rate(&mut self, row: Row<'_>, reading: &mut Reading) -> Result<(Rate, EntryKind)> {
        let status = self.status(row, reading)?;
        let price = row.get(self.columns.prices[0].0);
        let has_price = status == Status::Priced || money::is_price(price);
        let per_minute = if has_price { self.price(row, 0, reading)? } else { None };
        if per_minute.is_none() && status == Status::Priced {
            return Err("the price is missing: write 0 if calls are free, or `blocked`".to_owned());
        }
        let named = row.get(self.columns.currency);
        if !is_blank(named) {
            let code = money::currency(named).map_or_else(|| named.to_ascii_uppercase(), str::to_owned);
            if code != "$" && !super::is_code(&code) {
                return Err(format!("{} is no currency, such as EUR", shown(named)));
            }
            self.note_currency(Some(&code))?;
        }
        let [pair, first, next, _] = self.columns.increments.map(|at| row.get(at));
        let increments = match (is_blank(pair), is_blank(first)) {
            (false, true) => increments::pair(pair)?,
            (false, false) if is_blank(next) && cell::is_digits(pair) => {
                increments::of_two(first, pair, None)?
            }
            _ => increments::of_two(first, next, self.increments)?,
        };
        let (effective_from, effective_until) = self.period(row)?;
        let mut rate = Rate {
            per_minute: per_minute.unwrap_or(UnitPrice(0)),
            setup: self.price(row, 1, reading)?.unwrap_or(UnitPrice(0)),
            intrastate: self.price(row, 2, reading)?,
            indeterminate: self.price(row, 3, reading)?,
            destination: self.name(row),
            increments: increments.or(self.increments),
            blocked: status == Status::Blocked,
            imported: match self.columns.imported_block {
                Some(at) => cell::truth(row.get(at))?,
                None => status == Status::Blocked,
            },
            effective_from,
            effective_until,
            ..Rate::default()
        };
        if status == Status::Removed {
            rate.effective_from = rate.effective_until.take().or(effective_from);
            return Ok((rate, EntryKind::Removal { has_price }));
        }
        if effective_from.zip(effective_until).is_some_and(|(from, until)| until <= from) {
            return Err("the rate ends before it begins".to_owned());
        }
        Ok((rate, EntryKind::Rate))
    }

    fn status(&mut self, row: Row<'_>, reading: &mut Reading) -> Result<Status> {
        if cell::truth(row.get(self.columns.blocked)).or_else(|why| {
            (self.statuses.of(row.get(self.columns.blocked)) == Status::Blocked).then_some(true).ok_or(why)
        })? {
            return Ok(Status::Blocked);
        }
        let price = self.columns.prices[0].0;
        for at in self.columns.statuses.iter().chain(&self.columns.comments).chain(&price) {
            match self.statuses.of(row.get(*at)) {
                Status::Unknown if self.columns.statuses.contains(at) => {
                    reading.warn(&format!(
                        "the status {} is unknown: such rows are taken as priced",
                        shown(row.get(*at))
                    ));
                }
                Status::Priced | Status::Unknown => {}
                decisive => return Ok(decisive),
            }
        }
        Ok(Status::Priced)
    }

    /// `which` is an index of [`Columns::prices`].
    fn price(&mut self, row: Row<'_>, which: usize, reading: &mut Reading) -> Result<Option<UnitPrice>> {
        let (at, in_cents) = self.columns.prices[which];
        let text = row.get(at);
        if is_blank(text)
            || (which > 0 && !cell::is_numeric(text) && self.status(row, reading)? != Status::Priced)
        {
            return Ok(None);
        }
        let is_split = |width| row.width() > width && cell::is_digits(text);
        let behind = row.get(at.map(|at| at + 1));
        if self.columns.width.is_some_and(is_split) && behind.len() > 2 && cell::is_digits(behind) {
            return Err(format!(
                "the row has more cells than the header: put the price `{text},{behind}` in quotes"
            ));
        }
        let amount = self.prices.read(text, in_cents)?;
        if amount.is_rounded {
            reading.warn("prices with more than nine decimals are rounded");
        }
        self.note_currency(amount.currency)?;
        Ok(Some(amount.price))
    }

    fn period(&mut self, row: Row<'_>) -> Result<(Option<WallTime>, Option<WallTime>)> {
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
        let (name, country) = (row.get(self.columns.destination), row.get(self.columns.country));
        let is_named = country.len() <= 2 || name.to_lowercase().contains(&country.to_lowercase());
        let joined = (!is_named).then(|| format!("{country} {name}"));
        let name = cell::one_line(joined.as_deref().unwrap_or(name));
        name[..name.floor_char_boundary(NAME_BYTES_MAX)].trim().into()
    }

    fn note_currency(&mut self, named: Option<&str>) -> Result<()> {
        match (named, self.currency.as_deref()) {
            (None, _) => {}
            (Some(named), Some(known)) if money::fits(named, known) => {}
            (Some(named), Some(known)) if !money::fits(known, named) => {
                return Err(format!("this price is in {named}, and those before it are in {known}"));
            }
            (Some(named), _) => self.currency = Some(named.to_owned()),
        }
        Ok(())
    }
}

impl Columns {
    fn of(table: &Table) -> Columns {
        let words = |at: Option<usize>| cell::words(table.heading(at));
        let price = |role: &str| {
            let at = table.column(role);
            (at, table.heading(at).contains('¢') || words(at).iter().any(|word| money::is_cents(word)))
        };
        let destination = table.column("destination");
        let is_whole_name = words(destination).concat().starts_with("dest");
        let free = table.all("free_seconds").map(|at| (at, "free seconds are charged like all others"));
        let exact = table.unused().into_iter().filter(|at| words(Some(*at)).concat() == "exactmatch");
        let unsupported = free.chain(exact.map(|at| (at, "exact numbers are taken as prefixes")));
        Columns {
            prices: ["per_minute", "setup", "intrastate", "indeterminate"].map(price),
            increments: ["increments", "first_increment", "next_increment", "tariff_increments"]
                .map(|it| table.column(it)),
            dates: ["effective_from", "effective_time", "effective_until"].map(|role| table.column(role)),
            has_exclusive_end: table.heading(table.column("effective_until")) == "effective_until",
            destination,
            country: table.column("country").filter(|_| !is_whole_name),
            statuses: table.all("status").collect(),
            comments: table.all("comment").collect(),
            blocked: table.column("blocked"),
            imported_block: table.column("imported_block"),
            direction: table.column("direction"),
            currency: table.column("currency"),
            unsupported: unsupported
                .map(|(at, what)| (at, format!("{}: {what}", table.describe(at))))
                .collect(),
            width: table.csv_width(),
        }
    }
}

/// Whether a table has the columns that only an export has, and those for blocks and directions. Release 0.3 exports them too.
fn is_export(table: &Table) -> bool {
    ["exact_prefix", "tariff_increments", "blocked", "direction"]
        .iter()
        .all(|role| table.column(role).is_some())
}

const SIZE_MAX: usize = 2_000_000;
const NAME_BYTES_MAX: usize = 200;
