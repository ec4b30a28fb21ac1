//! Applies the terms from outside a deck's table to its rates: those of other sheets, of notes and of options.

mod noted_increments;
mod sheet_rows;

use std::collections::BTreeMap;

use trunk::{SmolStr, UnitPrice};

use super::assumptions::Assumptions;
use super::callers::{self, Groups};
use super::places::{Place, Places};
use super::sheets::{self, Kind, TermSheet};
use super::surcharges::Surcharges;
use super::{increments, settled};
use crate::cell::quoted;
use crate::date::DateParser;
use crate::doubts::Doubts;
use crate::error::{OptionError, ReadError, RowError};
use crate::options;
use crate::reading::Reading;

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
    /// Whether a surcharge of the last sheet has reached longer prefixes by its code alone.
    has_surcharge_by_code: bool,
    /// The file's increments, each with the size of the place that it was stated for.
    increments: BTreeMap<SmolStr, (usize, [u32; 2])>,
    /// Those of `--country-increments`, which go before the file's.
    chosen_increments: BTreeMap<SmolStr, [u32; 2]>,
    /// The increments of all other destinations.
    general: Option<[u32; 2]>,
    unplaced_rows: Vec<UnplacedRow>,
}

/// A row with the usual increments whose rates are unknown.
struct UnplacedRow {
    sheet: String,
    line: u32,
    cause: RowError,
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
            if std::mem::take(&mut self.terms.has_surcharge_by_code) {
                reading.assume(
                    subject,
                    "for each code and its longer prefixes",
                    &sheets::describe(table),
                );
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
        // A rate without increments then may get others than the usual ones.
        let tariff = self.facts.target.tariff;
        let has_exceptions =
            tariff.is_some_and(|old| old.base.is_some() || !old.country_increments.is_empty());
        for entry in self.places.entries() {
            let rate = &mut entry.rate;
            if rate.blocked {
                continue;
            }
            let stated = self.terms.increments_of(&rate.prefix);
            let overrides = stated.is_some() && (has_exceptions || rate.increments.is_some());
            if let Some(pair) = stated.or(self.terms.general)
                && (pair != usual || overrides)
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

fn amount(option: &'static str, text: &str) -> Result<UnitPrice, OptionError> {
    UnitPrice::parse(text).ok_or_else(|| OptionError::InvalidValue {
        option,
        cause: RowError::NotAPrice { text: quoted(text) },
    })
}
