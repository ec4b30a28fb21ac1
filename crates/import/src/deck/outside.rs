//! Applies the terms from outside a deck's table to its rates: those of other sheets, of notes and of options.

use std::collections::{BTreeMap, BTreeSet};

use trunk::{Rate, SmolStr, UnitPrice};

use super::assumptions::{Assumptions, text};
use super::callers::{self, Callers, Groups};
use super::destinations::Destinations;
use super::notes::{Note, Notes};
use super::places::{Place, Places};
use super::rows::Columns;
use super::settled::{self, Settled};
use super::sheets::{self, Kind, TermSheet};
use super::stated_increments::{self, Statement};
use super::status::{self, Status};
use super::surcharges::{self, Surcharges};
use super::{Entry, EntryKind, headless, increments, unit};
use crate::cell::{self, is_in, quoted};
use crate::date::{self, DateParser};
use crate::doubts::Doubts;
use crate::error::{OptionError, ReadError, RowError};
use crate::money::{self, PriceParser};
use crate::options;
use crate::reading::Reading;
use crate::sheet::Row;
use crate::table::Table;

/// A deck, and the facts that its outside terms are read with.
pub(super) struct Outside<'a> {
    pub(super) facts: &'a Assumptions<'a>,
    pub(super) places: Places<'a>,
    pub(super) groups: &'a Groups,
    pub(super) dates: &'a DateParser,
    /// Whether the table's prices are in cents, or for another time than a minute.
    pub(super) has_other_unit: bool,
    pub(super) terms: Terms,
}

/// The terms that are collected before they are applied.
#[derive(Default)]
pub(super) struct Terms {
    surcharges: Surcharges,
    /// The rows of surcharges for destinations that the table lacks.
    unmatched_surcharges: usize,
    /// The file's increments, each with the size of the place that it was stated for.
    increments: BTreeMap<SmolStr, (usize, [u32; 2])>,
    /// Those of `--country-increments`, which go before the file's.
    chosen_increments: BTreeMap<SmolStr, [u32; 2]>,
    /// The increments of all other destinations.
    general: Option<[u32; 2]>,
}

impl Outside<'_> {
    /// Reads the terms of the sheets and of the options.
    pub(super) fn read_sheets(
        &mut self,
        all: &[TermSheet],
        doubts: &mut Doubts,
        reading: &mut Reading,
    ) -> Result<(), ReadError> {
        // All prefixes are split off first, so that each gets the terms of the shorter ones too.
        self.places.follow_amendment()?;
        for sheet in all
            .iter()
            .filter(|sheet| !matches!(sheet.kind, Kind::Codes(_)))
        {
            self.split_off(sheet)?;
        }
        self.read_options()?;
        for TermSheet { table, kind } in all {
            let subject = match kind {
                Kind::Surcharges(_) => "surcharges",
                Kind::Increments => "increments",
                Kind::Codes(_) => "removed or blocked codes",
            };
            match self.read_sheet(table, *kind) {
                Ok(rows) => {
                    reading.assume(subject, &format!("{rows} row(s)"), &sheets::describe(table))
                }
                Err(error @ (ReadError::File(_) | ReadError::TooManyTerms)) => return Err(error),
                Err(cause) => doubts.add(ReadError::UnclearSheet {
                    sheet: quoted(table.name()),
                    subject,
                    cause: Box::new(cause),
                    ignore: settled::ignore_option(table.name()),
                }),
            }
        }
        if self.terms.unmatched_surcharges > 0 {
            reading.warn(&format!(
                "{} surcharge(s) are for destinations without a price in this file, so they change no rate",
                self.terms.unmatched_surcharges
            ));
        }
        // A sheet may have blocked or removed further prefixes.
        self.places.follow_amendment()
    }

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

    fn split_off(&mut self, sheet: &TermSheet) -> Result<(), ReadError> {
        let Ok(Some(codes)) = self.codes(&sheet.table) else {
            return Ok(());
        };
        let columns = Columns::of(&sheet.table);
        let usual = self.usual_increments();
        for row in sheet.table.body() {
            if sheet.kind == Kind::Increments
                && (columns.increments(row, None) == Ok(Some(usual))
                    || !self.places.lacks_increments)
            {
                continue;
            }
            for prefix in codes.prefixes(row).unwrap_or_default() {
                self.places.count(1)?;
                self.places.split_off(&prefix)?;
            }
        }
        Ok(())
    }

    /// Returns the number of rows that were read.
    fn read_sheet(&mut self, table: &Table, kind: Kind) -> Result<usize, ReadError> {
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
            // Whichever rates the row means, they get these increments.
            Err(ReadError::Headings(_)) if pair == self.usual_increments() => true,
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

    /// Reads `--surcharge` and `--country-increments`.
    fn read_options(&mut self) -> Result<(), ReadError> {
        let options = self.facts.options;
        let invalid = |cause: RowError| OptionError::InvalidValue {
            option: "--surcharge",
            cause,
        };
        let mut surcharges = Vec::new();
        for (calls, value) in options::pairs("--surcharge", options.surcharges.as_deref())? {
            let (origin, prefixes) = match calls.split_once(" to ") {
                Some((origin, list)) => (origin, callers::prefixes(list).map_err(invalid)?),
                None => (calls.as_str(), vec!["+".to_owned()]),
            };
            let callers = self.groups.callers(origin).map_err(invalid)?;
            for prefix in &prefixes {
                self.places.split_off(prefix)?;
            }
            surcharges.push((prefixes, callers, amount("--surcharge", &value)?));
        }
        let option = "--country-increments";
        let mut steps = BTreeMap::new();
        for (list, value) in options::pairs(option, options.country_increments.as_deref())? {
            let invalid = |cause: RowError| OptionError::InvalidValue { option, cause };
            let pair = increments::pair(&value).map_err(invalid)?;
            let pair = pair.ok_or_else(|| {
                invalid(RowError::NotIncrements {
                    text: quoted(&value),
                })
            })?;
            for prefix in callers::prefixes(&list).map_err(invalid)? {
                self.places.split_off(&prefix)?;
                steps.insert(prefix, pair);
            }
        }
        // Longer prefixes come later.
        for (prefix, pair) in steps {
            for covered in self.places.under(&prefix)? {
                self.terms.chosen_increments.insert(covered, pair);
            }
        }
        for (prefixes, callers, amount) in surcharges {
            for prefix in prefixes {
                let place = self.places.under(&prefix)?;
                if !self
                    .terms
                    .surcharges
                    .add(&self.places, &place, &callers, amount)?
                {
                    return Err(invalid(RowError::ContradictingTerm).into());
                }
            }
        }
        Ok(())
    }

    /// Reads the increments in notes. Stops at a note that is not understood, and names others than the rates get.
    pub(super) fn read_notes(
        &mut self,
        settled: &mut Settled,
        doubts: &mut Doubts,
        reading: &mut Reading,
    ) -> Result<(), ReadError> {
        if !self.places.lacks_increments {
            return Ok(());
        }
        let Assumptions {
            notes,
            given,
            options,
            ..
        } = *self.facts;
        let sentences: Vec<_> = notes.iter().flat_map(Note::sentences).collect();
        let has_pairs = sentences
            .iter()
            .any(|note| stated_increments::has_pair(&note.text));
        let mut open = Vec::new();
        let mut general: Vec<(&Note, [u32; 2])> = Vec::new();
        let mut has_countries = false;
        let mut may_be_general = true;
        for note in sentences.iter().filter(|note| !note.is_about_invoices()) {
            let statement = if has_pairs {
                stated_increments::read(&note.text, &self.places)?
            } else {
                Statement::Unclear
            };
            let Statement::Rules(rules) = statement else {
                // `Billed 60/60:` may head a list of countries. A country alone may also end an address.
                let follows_pair = general.last().is_some_and(|(last, _)| note.follows(last));
                may_be_general &= !(follows_pair && matches!(statement, Statement::Places));
                open.push(note);
                continue;
            };
            for rule in rules {
                let Some(place) = rule.place else {
                    if note.is_about_billing() || has_countries {
                        general.push((note, rule.pair));
                    }
                    continue;
                };
                has_countries = true;
                if !self.terms.add_increments(&place, rule.pair) {
                    open.push(note);
                } else if !place.is_empty() {
                    reading.assume(
                        "increments",
                        &format!("{} for {} prefix(es)", text(rule.pair), place.len()),
                        &note.place(),
                    );
                }
            }
        }
        self.check_saved_increments(settled, doubts);
        let usual = self.usual_increments();
        if options.increments.is_some() {
            self.terms.general = None;
        } else if let Some((note, pair)) = general.first()
            // A lone note among the rates may be about one section. A tariff's own increments are the user's choice.
            && (has_countries || (note.is_on_other_sheet() && usual == [1, 1]))
            && may_be_general && self.terms.general.is_none()
        {
            self.terms.general = Some(*pair);
            reading.assume("increments", &text(*pair), &note.place());
        }
        let used = self.terms.general.unwrap_or(usual);
        let about_some = open.len();
        open.extend(
            general
                .iter()
                .filter(|(_, pair)| *pair != used)
                .map(|(note, _)| *note),
        );
        for (at, note) in open.into_iter().enumerate() {
            let Some(conflict) = note.other_increments(used) else {
                continue;
            };
            // An option for some countries says nothing about the others.
            let is_chosen =
                given.country_increments.is_some() && (at < about_some || !may_be_general);
            if settled.settle(conflict.key, given.increments.is_some() || is_chosen) {
                continue;
            }
            let note = conflict.text;
            let increments = text(used);
            doubts.add(match options.increments {
                Some(_) => ReadError::NoteContradictsKeptIncrements { note, increments },
                None => ReadError::NoteContradictsIncrements { note, increments },
            });
        }
        Ok(())
    }

    /// Stops if a saved option would override increments that the earlier file did not have.
    fn check_saved_increments(&self, settled: &mut Settled, doubts: &mut Doubts) {
        let Assumptions { given, options, .. } = *self.facts;
        let mut check =
            |option: &'static str, is_given: bool, in_file: [u32; 2], saved: [u32; 2]| {
                let key = format!("{option} {} for {}", text(saved), text(in_file));
                if in_file != saved && !settled.settle(key, is_given) {
                    doubts.add(ReadError::SavedIncrementsDiffer {
                        option,
                        in_file: text(in_file),
                        saved: text(saved),
                    });
                }
            };
        for (prefix, chosen) in &self.terms.chosen_increments {
            if let Some((_, in_file)) = self.terms.increments.get(prefix) {
                check(
                    "--country-increments",
                    given.country_increments.is_some(),
                    *in_file,
                    *chosen,
                );
            }
        }
        if let (Some(in_file), Some(_)) = (self.terms.general, &options.increments) {
            check(
                "--increments",
                given.increments.is_some(),
                in_file,
                self.usual_increments(),
            );
        }
    }

    /// Changes the rates by all terms that were read.
    pub(super) fn apply(mut self, reading: &mut Reading) -> Result<(), ReadError> {
        let options = self.facts.options;
        let minimum = options
            .minimum
            .as_deref()
            .map(|text| amount("--minimum", text))
            .transpose()?;
        let setup = options
            .setup
            .as_deref()
            .map(|text| amount("--setup", text))
            .transpose()?;
        let usual = self.usual_increments();
        for entry in self.places.entries() {
            let rate = &mut entry.rate;
            if rate.blocked {
                continue;
            }
            let stated = self.terms.increments_of(&rate.prefix);
            if let Some(pair) = stated.or(self.terms.general)
                && (pair != usual || (stated.is_some() && rate.increments.is_some()))
                && !entry.has_increments
            {
                rate.increments = Some(pair);
            }
            // Free calls stay free.
            if rate.per_minute.0 == 0 && rate.setup.0 == 0 {
                continue;
            }
            if minimum > Some(UnitPrice(0)) && rate.minimum.is_none() {
                rate.minimum = minimum;
            }
            if let Some(setup) = setup
                && rate.setup.0 == 0
            {
                rate.setup = setup;
            }
        }
        self.terms.surcharges.apply(&mut self.places, reading)
    }

    /// The increments of rates for which the file states none.
    fn usual_increments(&self) -> [u32; 2] {
        let given = self
            .facts
            .options
            .increments
            .as_deref()
            .and_then(|text| increments::pair(text).ok()?);
        given
            .or(self.facts.target.tariff.map(|tariff| tariff.increments))
            .unwrap_or([1, 1])
    }
}

impl Terms {
    fn increments_of(&self, prefix: &str) -> Option<[u32; 2]> {
        let in_file = self.increments.get(prefix).map(|(_, pair)| pair);
        self.chosen_increments.get(prefix).or(in_file).copied()
    }

    /// Returns false if a place of this size already has other increments.
    fn add_increments(&mut self, place: &Place, pair: [u32; 2]) -> bool {
        let size = place.len();
        let mut agrees = true;
        for prefix in place {
            let known = self
                .increments
                .entry(prefix.clone())
                .or_insert((size, pair));
            if size < known.0 {
                *known = (size, pair);
            }
            agrees &=
                known.0 != size || known.1 == pair || self.chosen_increments.contains_key(prefix);
        }
        agrees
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

fn amount(option: &'static str, text: &str) -> Result<UnitPrice, OptionError> {
    UnitPrice::parse(text).ok_or_else(|| OptionError::InvalidValue {
        option,
        cause: RowError::NotAPrice { text: quoted(text) },
    })
}

const ALL_PLACES: &str = "all any default other others allother allothers alldestinations otherdestinations \
    allotherdestinations allothercountries row restofworld restoftheworld";
