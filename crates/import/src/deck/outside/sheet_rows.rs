//! Reads the rows of a sheet with surcharges, increments, or removed or blocked codes.

use std::collections::BTreeSet;

use trunk::{Rate, SmolStr};

use super::{Outside, UnplacedRow};
use crate::cell::{self, is_in, quoted};
use crate::date;
use crate::deck::callers::{self, Callers};
use crate::deck::destinations::Destinations;
use crate::deck::notes::Notes;
use crate::deck::places::Place;
use crate::deck::rows::Columns;
use crate::deck::sheets::{self, Kind, TermSheet};
use crate::deck::status::{self, Status};
use crate::deck::{Entry, EntryKind, headless, surcharges, unit};
use crate::error::{ReadError, RowError};
use crate::money::{self, PriceParser};
use crate::sheet::Row;
use crate::table::Table;

impl Outside<'_> {
    fn codes(&self, table: &Table) -> Result<Option<Destinations>, ReadError> {
        if !sheets::has_codes(table) {
            return Ok(None);
        }
        let mut options = self.facts.options.clone();
        // A few codes of six digits are no reason to suspect NPA-NXX.
        options
            .country_code
            .get_or_insert_with(|| "none".to_owned());
        Destinations::new(table, &options).map(Some)
    }

    /// Gives the codes of a sheet rates of their own, where the deck has only shorter prefixes.
    pub(super) fn split_off(&mut self, sheet: &TermSheet) -> Result<(), ReadError> {
        let Ok(Some(codes)) = self.codes(&sheet.table) else {
            return Ok(());
        };
        if sheet.kind == Kind::Increments {
            return self.split_off_for_increments(&sheet.table, &codes);
        }
        for row in sheet.table.body() {
            for prefix in codes.prefixes(row).unwrap_or_default() {
                self.places.count(1)?;
                self.places.split_off(&prefix)?;
            }
        }
        Ok(())
    }

    /// A code with the usual increments needs a rate only if it would otherwise get those of a wider term.
    fn split_off_for_increments(
        &mut self,
        table: &Table,
        codes: &Destinations,
    ) -> Result<(), ReadError> {
        if !self.places.lacks_increments {
            return Ok(());
        }
        let columns = Columns::of(table);
        let usual = self.usual_increments();
        let notes = self.facts.notes;
        let mut has_term_without_code = notes
            .iter()
            .any(|note| note.other_increments(usual).is_some());
        let mut unusual: BTreeSet<SmolStr> = BTreeSet::new();
        for row in table.body() {
            let stated = columns.increments(row, None);
            if stated == Ok(Some(usual)) {
                continue;
            }
            let prefixes = codes.prefixes(row).unwrap_or_default();
            has_term_without_code |= prefixes.is_empty() && matches!(stated, Ok(Some(_)));
            for prefix in prefixes {
                self.places.count(1)?;
                self.places.reserve(PREFIX_BYTES)?;
                self.places.split_off(&prefix)?;
                unusual.insert(prefix);
            }
        }
        for row in table.body() {
            if columns.increments(row, None) != Ok(Some(usual)) {
                continue;
            }
            for prefix in codes.prefixes(row).unwrap_or_default() {
                self.places.count(1)?;
                let mut shorter = (1..prefix.len()).filter_map(|length| prefix.get(..length));
                if has_term_without_code || shorter.any(|start| unusual.contains(start)) {
                    self.places.split_off(&prefix)?;
                }
            }
        }
        Ok(())
    }

    /// Returns the number of rows that were read.
    pub(super) fn read_sheet(&mut self, table: &Table, kind: Kind) -> Result<usize, ReadError> {
        let notes = Notes::of(table, |row| sheets::is_data(table, row));
        let sheet_start = notes.future_starts(self.facts.target.now).next();
        let mut amounts = None;
        match kind {
            Kind::Increments if !self.places.lacks_increments => return Ok(0),
            Kind::Surcharges(at) => {
                check_surcharges(table, at)?;
                self.check_notes_of_surcharges(table.heading(at), &notes)?;
                amounts = Some(at);
            }
            Kind::Increments
                if ["increments", "first_increment", "next_increment"]
                    .iter()
                    .all(|role| table.column(role).is_none()) =>
            {
                return Err(RowError::UnheadedIncrements.into());
            }
            Kind::Increments | Kind::Codes(_) => {}
        }
        let codes = self.codes(table)?;
        let columns = Columns::of(table);
        let prices = PriceParser::new(None, amounts.into_iter().flat_map(|at| table.values(at)));
        let mut rows = 0;
        for row in table.body().filter(|row| sheets::is_data(table, *row)) {
            let outcome = match kind {
                Kind::Surcharges(at) => self.read_surcharge(table, codes.as_ref(), row, at, prices),
                Kind::Increments => self.read_increments(table, codes.as_ref(), row, &columns),
                Kind::Codes(status) => {
                    self.read_codes(table, codes.as_ref(), row, status, sheet_start.as_deref())
                }
            };
            match outcome {
                Err(ReadError::Headings(cause)) => {
                    return Err(ReadError::BadLine {
                        line: row.line(),
                        cause,
                    });
                }
                other => other?,
            }
            rows += 1;
        }
        Ok(rows)
    }

    /// Fails if the text around a table of surcharges gives them another unit, currency or start.
    fn check_notes_of_surcharges(&self, heading: &str, notes: &Notes) -> Result<(), RowError> {
        let is_in_cents = !money::names_hundredths(heading) && notes.about_cents().next().is_some();
        let is_for_a_call = !unit::names_minutes(heading)
            && notes.iter().any(|note| note.has_phrase(&["per call"]));
        if is_in_cents || is_for_a_call {
            return Err(RowError::UnitInNote);
        }
        self.check_currency(notes.currency().map(|noted| noted.code))?;
        for day in notes.future_starts(self.facts.target.now) {
            if self.dates.for_note(&day).start(&day)? > self.places.start {
                return Err(RowError::DatedTerm);
            }
        }
        Ok(())
    }

    fn check_currency(&self, named: Option<&str>) -> Result<(), RowError> {
        if let Some(named) = named
            && let Some(earlier) = self.facts.likely_currency()
            && !money::is_compatible(named, &earlier)
        {
            return Err(RowError::MixedCurrencies {
                currency: named.to_owned(),
                earlier,
            });
        }
        Ok(())
    }

    /// The prefixes that a row is about; `None` for all others. With `is_exact`, `Germany` excludes `Germany Mobile`.
    fn place(
        &self,
        table: &Table,
        codes: Option<&Destinations>,
        row: Row<'_>,
        is_exact: bool,
    ) -> Result<Option<Place>, ReadError> {
        let start = row.get(table.column("effective_from"));
        let is_later = !cell::is_blank(start) && !date::has_passed(start, self.facts.target.now);
        let end = row.get(table.column("effective_until"));
        if is_later || !(cell::is_blank(end) || date::is_never(end)) {
            return Err(RowError::DatedTerm.into());
        }
        let destination = table.column("destination");
        let column = destination.or(table.column("country"));
        let name = row.get(column);
        let called = if is_exact {
            self.places.called(row.get(destination))
        } else {
            None
        };
        if let Some(codes) = codes
            && codes
                .columns()
                .iter()
                .any(|at| row.get(*at).contains(char::is_numeric))
        {
            let mut place = Place::new();
            for prefix in codes.prefixes(row)? {
                place.extend(self.places.under(&prefix)?);
            }
            if let Some(called) = called
                && !called.is_disjoint(&place)
            {
                place.retain(|prefix| called.contains(prefix));
            }
            return Ok(Some(place));
        }
        if let Some(called) = called {
            return Ok(Some(called.clone()));
        }
        if (column.is_none() && codes.is_none()) || is_in(ALL_PLACES, &callers::key(name)) {
            return Ok(None);
        }
        match self.places.named(name)? {
            Some(place) => Ok(Some(place)),
            // An amendment lists only some of the destinations.
            None if self.facts.given.amend && !name.is_empty() => Ok(Some(Place::new())),
            None if self.places.lacks_country_of(name)? => Ok(Some(Place::new())),
            None => Err(RowError::UnknownDestination { text: quoted(name) }.into()),
        }
    }

    fn read_surcharge(
        &mut self,
        table: &Table,
        codes: Option<&Destinations>,
        row: Row<'_>,
        at: usize,
        prices: PriceParser,
    ) -> Result<(), ReadError> {
        if cell::is_blank(row.get(at)) {
            return Ok(());
        }
        let heading = table.heading(at);
        let is_in_cents = money::names_hundredths(heading);
        let amount = prices.read(row.get(at), is_in_cents)?;
        let currency = amount
            .currency
            .or(money::currency(heading))
            .or(money::currency(row.get(table.column("currency"))));
        if self.has_other_unit && !is_in_cents && !amount.names_cents && currency.is_none() {
            return Err(RowError::SurchargeWithoutUnit.into());
        }
        self.check_currency(currency)?;
        let origin = row.get(table.column("origins"));
        if origin.is_empty() {
            return Err(RowError::MissingOrigin.into());
        }
        let callers = self.groups.callers(origin)?;
        if let (Some(codes), Callers::Inside(origins)) = (codes, &callers)
            && table.column("destination").is_none()
            && let Ok(prefixes) = codes.prefixes(row)
            && prefixes
                .iter()
                .map(|prefix| prefix.as_str())
                .eq(origins.iter().map(String::as_str))
        {
            return Err(RowError::CodeOfOrigin.into());
        }
        let place = match self.place(table, codes, row, true)? {
            Some(place) => place,
            None => self.places.under("+")?,
        };
        let name = row.get(table.column("destination"));
        if let Some(codes) = codes
            && self.places.called(name).is_none()
            && let Ok(prefixes) = codes.prefixes(row)
        {
            self.terms.has_surcharge_by_code |= (1..place.len()).contains(&prefixes.len());
        }
        self.terms.unmatched_surcharges += usize::from(place.is_empty());
        if !self
            .terms
            .surcharges
            .add(&self.places, &place, &callers, amount.price)?
        {
            return Err(RowError::ContradictingTerm.into());
        }
        Ok(())
    }

    fn read_increments(
        &mut self,
        table: &Table,
        codes: Option<&Destinations>,
        row: Row<'_>,
        columns: &Columns,
    ) -> Result<(), ReadError> {
        let Some(pair) = columns.increments(row, None)? else {
            return Ok(());
        };
        let agrees = match self.place(table, codes, row, false) {
            Ok(Some(place)) => self.terms.add_increments(&place, pair),
            Ok(None) => *self.terms.general.get_or_insert(pair) == pair,
            // Whichever rates the row means, they get these increments, unless a wider term is found later.
            Err(ReadError::Headings(cause)) if pair == self.usual_increments() => {
                if self.terms.unplaced_rows.len() < UNPLACED_MAX {
                    self.terms.unplaced_rows.push(UnplacedRow {
                        sheet: table.name().to_owned(),
                        line: row.line(),
                        cause,
                    });
                }
                true
            }
            Err(error) => return Err(error),
        };
        if agrees {
            Ok(())
        } else {
            Err(RowError::ContradictingTerm.into())
        }
    }

    fn read_codes(
        &mut self,
        table: &Table,
        codes: Option<&Destinations>,
        row: Row<'_>,
        named: Status,
        sheet_start: Option<&str>,
    ) -> Result<(), ReadError> {
        let status = match row.get(table.column("status")) {
            "" => named,
            cell => match status::of_whole_text(cell) {
                Status::Unknown => named,
                own => own,
            },
        };
        let (Some(codes), Status::Removed | Status::Blocked) = (codes, status) else {
            return Ok(());
        };
        let target = self.facts.target;
        // A whole deck removes what it does not list, when it begins.
        let is_implied = status == Status::Removed && !self.facts.given.amend;
        let day = row
            .cells()
            .find(|cell| !cell.contains(',') && date::is_date(cell));
        let start = match (day, sheet_start) {
            (Some(day), _) if !date::has_passed(day, target.now) => self.dates.start(day)?,
            (None, Some(day)) if !is_implied => self.dates.for_note(day).start(day)?,
            _ => None,
        };
        // A log of changes also lists the past removals of codes that are back.
        if is_implied && start.is_none() && (day.is_some() || named == Status::Unknown) {
            return Ok(());
        }
        let name = row.get(table.column("destination"));
        for prefix in codes.prefixes(row)? {
            self.places.count(1)?;
            let rows = self.places.of_prefix(&prefix);
            let entries = self.places.entries();
            let mut rates: Vec<Rate> = rows.iter().map(|at| entries[*at].rate.clone()).collect();
            if rows
                .iter()
                .any(|at| entries[*at].is_removal() || entries[*at].rate.blocked)
            {
                continue;
            }
            // A code that moves to another destination is listed as removed from its former one.
            let has_moved = rates.iter().any(|rate| {
                let is_renamed =
                    !name.is_empty() && callers::key(name) != callers::key(&rate.destination);
                is_renamed || (rate.effective_from.is_some() && rate.effective_from >= start)
            });
            if status == Status::Removed && has_moved {
                continue;
            }
            if rates.iter().any(|rate| rate.effective_from >= start) {
                return Err(RowError::AlsoPriced {
                    prefix: prefix.to_string(),
                }
                .into());
            }
            if is_implied && start.is_none() {
                continue;
            }
            if let Some(tariff) = target.tariff {
                rates.extend(tariff.rates.of_prefix(&prefix, false).cloned());
            }
            let blocked = status == Status::Blocked;
            let mut calls: BTreeSet<_> = rates
                .iter()
                .map(|rate| (rate.origins.clone(), rate.band.clone()))
                .collect();
            if blocked {
                calls.insert((Vec::new(), None));
            }
            for (origins, band) in calls {
                let rate = Rate {
                    prefix: prefix.clone(),
                    blocked,
                    imported: blocked,
                    ..Rate::default()
                };
                let mut rate = rate
                    .with_origins(origins)
                    .with_start(start.or(self.places.start));
                if band.is_some() {
                    rate.band = band;
                }
                let kind = if blocked {
                    EntryKind::Rate
                } else {
                    EntryKind::Removal { has_price: false }
                };
                self.places.push(Entry {
                    line: row.line(),
                    rate,
                    kind,
                    has_increments: true,
                })?;
            }
        }
        Ok(())
    }
}

/// Fails unless a sheet has one surcharge of a minute in each row, and says for whom and to where.
fn check_surcharges(table: &Table, at: usize) -> Result<(), RowError> {
    let heading = table.heading(at);
    let is_plain = |word: &String| {
        surcharges::is_named_in(word)
            || unit::names_minutes(word)
            || money::is_cents(word)
            || money::currency_word(word).is_some()
            || is_in("per pro in origin amount rate additional", word)
    };
    let is_surcharge =
        surcharges::is_named_in(heading) && cell::words(heading).iter().all(is_plain);
    if !is_surcharge || table.column("unit").is_some() {
        return Err(RowError::NotASurcharge {
            column: table.describe(at),
        });
    }
    if table.column("origins").is_none() {
        return Err(RowError::MissingOrigin);
    }
    // Without a column of destinations, `Country` and `Code` may be the caller's.
    let has_places = table
        .column("destination")
        .or(table.column("prefix"))
        .is_some();
    let amounts = headless::decimal_columns(table);
    let is_unclear = |other: &usize| {
        let is_origin = cell::words(table.heading(*other))
            .iter()
            .any(|word| word.starts_with("origin"));
        let may_be_place = !has_places
            && !is_origin
            && matches!(table.role(*other), None | Some("country" | "country_code"))
            && table.values(*other).next().is_some();
        let has_dates =
            table.role(*other).is_none() && table.most_values_are(*other, date::is_date);
        *other != at && (amounts.contains(other) || may_be_place || has_dates)
    };
    match (0..table.width()).find(is_unclear) {
        Some(other) => Err(RowError::UnclearColumn {
            column: table.describe(other),
        }),
        None => Ok(()),
    }
}

const UNPLACED_MAX: usize = 10;
/// The memory of a prefix in a set.
const PREFIX_BYTES: usize = 48;
const ALL_PLACES: &str = "all any default other others allother allothers alldestinations otherdestinations \
    allotherdestinations allothercountries row restofworld restoftheworld";
