//! The currency, the unit and the increments that a deck is read with, and where each comes from.

use super::notes::{self, NotedCurrency, Notes};
use super::prices::Findings;
use super::settled::Settled;
use super::unit::Units;
use super::{Deck, Target, increments, is_code, unit};
use crate::cell::{clipped, quoted};
use crate::doubts::Doubts;
use crate::error::{OptionError, ReadError};
use crate::money;
use crate::options::RateOptions;
use crate::reading::Reading;
use crate::table::Table;

/// The facts about a deck that do not come from its rows.
pub(super) struct Assumptions<'a> {
    pub(super) table: &'a Table,
    pub(super) notes: &'a Notes,
    /// The options of this import.
    pub(super) given: &'a RateOptions,
    /// The same with those that the tariff has kept.
    pub(super) options: &'a RateOptions,
    pub(super) target: Target<'a>,
}

impl Assumptions<'_> {
    /// The currency that is expected before the rows are read.
    pub(super) fn likely_currency(&self) -> Option<String> {
        let table = self.table;
        let in_column = table
            .column("currency")
            .and_then(|at| money::currency(table.values(at).next()?));
        let in_file = money::currency(table.heading(table.column("per_minute")))
            .or(in_column)
            .or_else(|| Some(self.notes.currency()?.code));
        let given = self
            .options
            .currency
            .as_deref()
            .map(str::to_ascii_uppercase);
        given.or_else(|| in_file.or(self.tariffs_currency()).map(str::to_owned))
    }

    /// The units of the prices. After a doubt, they are taken as written.
    pub(super) fn units(
        &self,
        doubts: &mut Doubts,
        reading: &mut Reading,
    ) -> Result<Units, ReadError> {
        let currency = self.likely_currency();
        let units =
            |options: &RateOptions| Units::of(self.table, options, self.notes, currency.as_deref());
        match doubts.check(units(self.options)) {
            Some(units) => {
                if let Some(warning) = &units.warning {
                    reading.warn(warning);
                }
                Ok(units)
            }
            None => units(&RateOptions {
                unit: Some("whole".to_owned()),
                ..self.options.clone()
            }),
        }
    }

    /// Decides the deck's currency, and returns the one that its rates will have.
    pub(super) fn currency(
        &self,
        deck: &mut Deck,
        findings: &Findings,
        reading: &mut Reading,
    ) -> Result<Option<String>, ReadError> {
        let given = self
            .options
            .currency
            .as_deref()
            .map(str::to_ascii_uppercase);
        if let Some(given) = given.as_deref().filter(|code| !is_code(code)) {
            return Err(OptionError::InvalidCurrency {
                currency: quoted(given),
            }
            .into());
        }
        let noted = self.notes.currency();
        let of_note = |noted: NotedCurrency<'_>| (noted.code.to_owned(), noted.note.place());
        let in_file = match (&findings.currency, noted) {
            (Some((sign, _)), Some(noted))
                if sign != noted.code && money::is_compatible(sign, noted.code) =>
            {
                Some(of_note(noted))
            }
            (named, noted) => named.clone().or(noted.map(of_note)),
        };
        if let (Some(given), Some((in_file, _))) = (&given, &in_file)
            && !money::is_compatible(in_file, given)
        {
            if findings.currency.is_some() || noted.is_some_and(|noted| noted.is_stated) {
                return Err(ReadError::CurrencyMismatch {
                    in_file: in_file.clone(),
                    given: given.clone(),
                });
            }
            reading.warn(&format!(
                "the file's title mentions {in_file}; its prices are taken as {given}"
            ));
        }
        if given.is_none()
            && in_file.is_none()
            && let Some(noted) = self
                .notes
                .currencies_of_other_sheets()
                .find(|noted| Some(noted.code) != self.tariffs_currency())
        {
            reading.warn(&format!(
                "the other sheets state several currencies, such as {} in {}: confirm the deck's with --currency",
                noted.code,
                noted.note.place()
            ));
        }
        let decided = given
            .map(|code| (code, "--currency".to_owned()))
            .or(in_file);
        deck.currency = decided.as_ref().map(|(code, _)| code.clone());
        let (code, source) = match (decided, self.tariffs_currency()) {
            (Some((code, source)), _) if code != "$" => (code, source),
            (decided, Some(code))
                if decided
                    .as_ref()
                    .is_none_or(|(sign, _)| money::is_compatible(sign, code)) =>
            {
                (code.to_owned(), "the tariff".to_owned())
            }
            _ => return Ok(None),
        };
        reading.assume("currency", &code, &source);
        Ok(Some(code))
    }

    pub(super) fn unit(&self, findings: &Findings, reading: &mut Reading) {
        let amount = if findings.has_cents {
            "cents"
        } else {
            "whole units"
        };
        let period = if self.table.column("unit").is_some() && findings.has_other_periods {
            "for the time or call in each row".to_owned()
        } else {
            match findings.seconds {
                1 => "a second".to_owned(),
                60 => "a minute".to_owned(),
                seconds => format!("for {seconds} seconds"),
            }
        };
        let source = match &findings.unit_source {
            Some(source) => source,
            None if self.given.unit.is_some() => "--unit",
            None if self.options.unit.is_some() => "--unit of the tariff's last import",
            None => "the default; --unit changes it",
        };
        reading.assume("unit", &format!("{amount} {period}"), source);
    }

    /// Whether the table itself names both the money and the time of its prices, as `EUR/min` does.
    pub(super) fn is_unit_stated(&self, findings: &Findings) -> bool {
        let table = self.table;
        let heading = table.heading(table.column("per_minute"));
        let names_money =
            findings.has_cents || findings.currency.is_some() || money::currency(heading).is_some();
        let names_time = unit::names_minutes(heading)
            || findings.has_other_periods
            || table.column("unit").is_some();
        names_money && names_time && !self.converts_by_option()
    }

    fn converts_by_option(&self) -> bool {
        self.options
            .unit
            .as_deref()
            .is_some_and(|unit| !unit.eq_ignore_ascii_case("whole"))
    }

    /// Reports the increments.
    pub(super) fn increments(&self, deck: &Deck, reading: &mut Reading) {
        let roles = ["increments", "first_increment", "next_increment"];
        let columns = roles.iter().filter_map(|role| self.table.column(role));
        let columns: Vec<String> = columns.map(|at| self.table.describe(at)).collect();
        let rates = deck
            .entries
            .iter()
            .filter(|entry| !entry.is_removal() && !entry.rate.blocked);
        let mut values: Vec<[u32; 2]> = Vec::new();
        let mut has_rates_without = false;
        for entry in rates {
            match entry.rate.increments {
                Some(pair) if values.len() <= LISTED_MAX && !values.contains(&pair) => {
                    values.push(pair)
                }
                Some(_) => {}
                None => has_rates_without = true,
            }
        }
        if !values.is_empty() {
            let mut listed: Vec<String> = values
                .iter()
                .take(LISTED_MAX)
                .map(|pair| text(*pair))
                .collect();
            if values.len() > LISTED_MAX {
                listed.push("…".to_owned());
            }
            let mut sources = columns;
            if self.given.increments.is_some() {
                sources.push("--increments".to_owned());
            } else if self.options.increments.is_some() {
                sources.push("--increments of the tariff's last import".to_owned());
            }
            if self.options.country_increments.is_some() {
                sources.push("--country-increments".to_owned());
            }
            // Notes and other sheets report their own.
            if !sources.is_empty() {
                reading.assume("increments", &listed.join(", "), &sources.join(", "));
            }
        }
        if !has_rates_without {
            return;
        }
        let (pair, source) = match (deck.increments, self.target.tariff) {
            (Some(pair), _) => (pair, "the column tariff_increments"),
            (None, Some(tariff)) => (tariff.increments, "the tariff"),
            (None, None) => ([1, 1], "the default; --increments changes it"),
        };
        let rows = if values.is_empty() {
            ""
        } else {
            " in rows without any"
        };
        reading.assume("increments", &format!("{}{rows}", text(pair)), source);
    }

    /// Stops at a note that may contradict a kept option, unless the earlier file had it too.
    pub(super) fn check_notes_against_options(
        &self,
        findings: &Findings,
        settled: &mut Settled,
    ) -> Result<(), ReadError> {
        let table = self.table;
        if let Some(used) = &self.options.unit {
            let mut conflicts = Vec::new();
            if !findings.has_cents {
                conflicts.extend(self.notes.about_cents());
            }
            if !findings.has_other_periods
                && !unit::names_minutes(table.heading(table.column("per_minute")))
            {
                conflicts.extend(self.notes.about_seconds());
            }
            for note in conflicts {
                if !settled.settle(note.key, self.given.unit.is_some()) {
                    return Err(ReadError::NoteContradictsKeptUnit {
                        note: note.text,
                        unit: used.clone(),
                    });
                }
            }
        }
        if self.options.time_zone.is_some() && table.column("effective_from").is_some() {
            for title in self.notes.titles() {
                let Err(why) = notes::check_zone([title].into_iter()) else {
                    continue;
                };
                let zones = title
                    .split_whitespace()
                    .filter(|part| notes::check_zone([*part].into_iter()).is_err());
                let doubt = format!("zone {}", quoted(&zones.collect::<Vec<_>>().join(" ")));
                if !settled.settle(doubt, self.given.time_zone.is_some()) {
                    return Err(why);
                }
            }
        }
        Ok(())
    }

    /// Names the kept options that change the rates of a file which does not ask for them. Release 0.5 has also kept those
    /// of amendments for whole decks.
    pub(super) fn warn_of_kept_options(
        &self,
        deck: &Deck,
        findings: &Findings,
        reading: &mut Reading,
    ) {
        let Assumptions {
            table,
            given,
            options,
            ..
        } = *self;
        let mut warn = |name: &str, given: Option<&str>, used: Option<&str>| {
            if let (None, Some(value)) = (given, used) {
                reading.warn(&format!(
                    "the saved option --{name} {} changes these rates: give it again to confirm it, or drop it with --forget-options",
                    clipped(value)
                ));
            }
        };
        warn(
            "surcharge",
            given.surcharges.as_deref(),
            options.surcharges.as_deref(),
        );
        warn(
            "minimum",
            given.minimum.as_deref(),
            options.minimum.as_deref(),
        );
        warn("setup", given.setup.as_deref(), options.setup.as_deref());
        let of_tariff = self.target.tariff.map(|tariff| tariff.increments);
        if self
            .increments_from_option()
            .is_some_and(|pair| Some(pair) != of_tariff)
        {
            warn(
                "increments",
                given.increments.as_deref(),
                options.increments.as_deref(),
            );
        }
        if self.converts_by_option() && findings.unit_source.is_none() {
            warn("unit", given.unit.as_deref(), options.unit.as_deref());
        }
        let may_be_international = |text: &str| !text.starts_with(['0', '+']);
        if options.country_code.as_deref() != Some("none")
            && table
                .column("prefix")
                .is_some_and(|at| table.most_values_are(at, may_be_international))
        {
            warn(
                "country-code",
                given.country_code.as_deref(),
                options.country_code.as_deref(),
            );
        }
        let has_dates = deck.entries.iter().any(|entry| {
            entry
                .rate
                .effective_from
                .or(entry.rate.effective_until)
                .is_some()
        });
        if has_dates && notes::check_zone(self.notes.titles()).is_ok() {
            warn(
                "time-zone",
                given.time_zone.as_deref(),
                options.time_zone.as_deref(),
            );
        }
    }

    /// The increments of the option, if some rows get them.
    fn increments_from_option(&self) -> Option<[u32; 2]> {
        let pair = increments::pair(self.options.increments.as_deref()?).ok()??;
        let price = self.table.column("per_minute");
        let columns = ["increments", "next_increment"].map(|role| self.table.column(role));
        let mut rows = self
            .table
            .body()
            .filter(|row| money::is_price(row.get(price)));
        let is_used = rows.any(|row| {
            columns
                .iter()
                .all(|at| increments::pair(row.get(*at)) == Ok(None))
        });
        is_used.then_some(pair)
    }

    fn tariffs_currency(&self) -> Option<&str> {
        self.target
            .tariff
            .map(|tariff| tariff.currency.as_str())
            .filter(|code| !code.is_empty())
    }
}

pub(super) fn text([first, next]: [u32; 2]) -> String {
    format!("{first}/{next}")
}

const LISTED_MAX: usize = 5;
