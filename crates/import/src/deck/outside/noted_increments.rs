//! Reads the increments in notes, and compares the file's increments with the options.

use super::Outside;
use crate::cell::quoted;
use crate::deck::assumptions::{Assumptions, text};
use crate::deck::notes::{MinuteBilling, Note};
use crate::deck::settled::{Settled, ignore_option};
use crate::deck::stated_increments::{self, Statement};
use crate::deck::unit;
use crate::doubts::Doubts;
use crate::error::ReadError;
use crate::reading::Reading;

impl Outside<'_> {
    /// Reads the increments in notes. Stops at a note that is not understood, and names others than the rates get.
    pub(in crate::deck) fn read_notes(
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
        self.check_minutes(&sentences, settled, doubts, reading);
        self.check_unplaced_rows(settled, doubts, reading);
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

    /// Stops at a note such as `Billing: per minute` if nothing else gives increments. Otherwise it may name the unit.
    fn check_minutes(
        &self,
        sentences: &[Note],
        settled: &mut Settled,
        doubts: &mut Doubts,
        reading: &mut Reading,
    ) {
        let Assumptions {
            table,
            given,
            options,
            ..
        } = *self.facts;
        let used = self.terms.general.unwrap_or(self.usual_increments());
        if used[1] == 60 {
            return;
        }
        let notes = || sentences.iter().filter(|note| !note.is_about_invoices());
        let names_increments = |note: &Note| {
            note.is_about_billing()
                && (note.has(unit::SECOND) || stated_increments::has_pair(&note.text))
        };
        let has_other_source = used != [1, 1]
            || options.increments.is_some()
            || self.terms.general.is_some()
            || !self.terms.increments.is_empty()
            || table
                .column("increments")
                .or(table.column("next_increment"))
                .is_some()
            || notes().any(names_increments);
        for note in notes() {
            let Some(meaning) = note.minute_billing() else {
                continue;
            };
            // The caller reports a note that surely has other increments.
            if note.other_increments(used).is_some() {
                continue;
            }
            let conflict = note.minute_conflict();
            if settled.settle(conflict.key, given.increments.is_some()) {
                continue;
            }
            if meaning == MinuteBilling::Likely && !has_other_source {
                doubts.add(ReadError::NoteContradictsIncrements {
                    note: conflict.text,
                    increments: text(used),
                });
            } else {
                reading.warn(&format!(
                    "{} may mean whole minutes, and the rates get {}: if so, give --increments 60/60 or --country-increments",
                    note.describe(),
                    text(used)
                ));
            }
        }
    }

    /// Stops if the rates of a row with the usual increments would get those of all other destinations instead.
    fn check_unplaced_rows(
        &self,
        settled: &mut Settled,
        doubts: &mut Doubts,
        reading: &mut Reading,
    ) {
        let usual = self.usual_increments();
        let general = self.terms.general.filter(|pair| *pair != usual);
        let has_wider_terms = self
            .terms
            .increments
            .values()
            .any(|(_, pair)| *pair != usual);
        let is_given = self.facts.given.country_increments.is_some();
        for unplaced in &self.terms.unplaced_rows {
            let row = format!(
                "line {} of the sheet {}",
                unplaced.line,
                quoted(&unplaced.sheet)
            );
            let cause = &unplaced.cause;
            if let Some(general) = general {
                if !settled.settle(format!("increments where {cause}"), is_given) {
                    doubts.add(ReadError::UnplacedIncrements {
                        row,
                        cause: Box::new(cause.clone()),
                        general: text(general),
                        ignore: ignore_option(&unplaced.sheet),
                    });
                }
            } else if has_wider_terms {
                // Its rates may be among those of another row.
                reading.warn(&format!("{row} is not applied: {cause}"));
            }
        }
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
}
