//! Origins that a deck names by a word: `EEA`, `non-EEA`, a country, or a group.

use std::collections::{BTreeMap, BTreeSet};

use trunk::{EEA, SmolStr, Tariff};

use super::destinations::{OF_A_ROW_MAX, international};
use super::{Deck, terms};
use crate::cell::{self, is_in, quoted};
use crate::error::{FileError, OptionError, RowError};
use crate::options::{self, RateOptions};
use crate::prefix::{self, Part};
use crate::reading::Reading;
use crate::{Reserve, budget, countries};

/// The origins of each name that an option, the file or the tariff defines.
#[derive(Debug, Clone, Default)]
pub(super) struct Groups(BTreeMap<String, Vec<String>>);

/// Some callers, by their sorted origins.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Callers {
    /// No origins stand for all callers.
    Inside(Vec<String>),
    Outside(Vec<String>),
}

impl Groups {
    pub(super) fn given(
        options: &RateOptions,
        reading: &mut Reading,
    ) -> Result<Groups, OptionError> {
        let mut groups = Groups::default();
        for (name, list) in options::pairs("--origin-group", options.origin_groups.as_deref())? {
            let list = prefixes(&list).map_err(|cause| OptionError::InvalidOriginGroup {
                name: name.clone(),
                cause,
            })?;
            if key(&name) == "eea" && (1..EEA_STATES).contains(&list.len()) {
                reading.warn(&format!(
                    "--origin-group gives the EEA only {} prefixes; without it, the EEA has all {EEA_STATES} states",
                    list.len()
                ));
            }
            groups.define(&name, list)?;
        }
        Ok(groups)
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.0.contains_key(&key(name))
    }

    pub(super) fn define(
        &mut self,
        name: &str,
        mut origins: Vec<String>,
    ) -> Result<(), OptionError> {
        if self.0.values().map(Vec::len).sum::<usize>() + origins.len() > OF_A_ROW_MAX {
            return Err(OptionError::OriginGroupsTooLarge { max: OF_A_ROW_MAX });
        }
        origins.sort();
        origins.dedup();
        self.0.insert(key(name), origins);
        Ok(())
    }

    /// Adds the names that a tariff resolves itself, unless they are defined already.
    pub(super) fn add_names_of(&mut self, tariff: Option<&Tariff>) {
        let names = tariff
            .into_iter()
            .flat_map(|tariff| tariff.origin_groups.keys());
        for name in names.map(String::as_str).chain([EEA]) {
            self.0
                .entry(key(name))
                .or_insert_with(|| vec![name.to_owned()]);
        }
    }

    /// Reads a name, or a list of prefixes and names.
    pub(super) fn callers(&self, text: &str) -> Result<Callers, RowError> {
        if !text.contains(char::is_alphabetic) {
            return prefixes(text).map(Callers::Inside);
        }
        let name = key(text);
        if let Some(origins) = self.named(&name) {
            return Ok(Callers::Inside(origins));
        }
        if is_in(ALL_CALLERS, &name) {
            return Ok(Callers::Inside(Vec::new()));
        }
        let mut negated = NEGATIONS
            .split(' ')
            .filter_map(|word| name.strip_prefix(word));
        if let Some(origins) = negated.find_map(|rest| self.named(rest)) {
            return Ok(Callers::Outside(origins));
        }
        if let Ok(origins) = prefixes(text) {
            return Ok(Callers::Inside(origins));
        }
        let mut all = BTreeSet::new();
        for part in text.split([',', ';']).map(str::trim) {
            match self.named(&key(part)) {
                Some(origins) => all.extend(origins),
                None if part.starts_with(char::is_alphabetic) => {
                    return Err(RowError::NamedOrigin {
                        text: quoted(part),
                        group: cell::clipped(part),
                    });
                }
                None => all.extend(prefixes(part)?),
            }
            if all.len() > OF_A_ROW_MAX {
                return Err(RowError::TooManyPrefixesInRow { max: OF_A_ROW_MAX });
            }
        }
        Ok(Callers::Inside(all.into_iter().collect()))
    }

    fn named(&self, name: &str) -> Option<Vec<String>> {
        let bare = name.strip_prefix("from").unwrap_or(name);
        match self.0.get(name).or(self.0.get(bare)) {
            Some(origins) => Some(origins.clone()),
            None => Some(vec![countries::own_prefix(countries::named(bare)?)?]),
        }
    }
}

impl Callers {
    /// The origins of their rate. The callers outside a group get the rate without origins.
    pub(super) fn into_origins(self) -> Vec<String> {
        match self {
            Callers::Inside(origins) => origins,
            Callers::Outside(_) => Vec::new(),
        }
    }
}

/// The side of the EEA's border that a heading or a destination's name mentions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    Inside,
    Outside,
}

impl Side {
    pub(super) fn of(text: &str) -> Option<Side> {
        if !text.contains("EEA") && !text.contains("eea") {
            return None;
        }
        let words = cell::words(text);
        let at = words.iter().position(|word| is_in("eea noneea", word))?;
        // In `Non-Geographic from EEA` and `Norway (NO) from EEA`, no word negates the EEA.
        let before = words[..at].iter().rfind(|word| !is_in(BEFORE_EEA, word));
        let is_negation = |word: &String| {
            is_in("out than", word)
                || (is_in(NEGATIONS, word) && !text.contains(&format!("({})", word.to_uppercase())))
        };
        if words[at] == "noneea" || before.is_some_and(is_negation) {
            Some(Side::Outside)
        } else {
            Some(Side::Inside)
        }
    }
}

/// Gives origins to rows such as `Germany from EEA`, where the deck or the tariff has another price for their prefix.
pub(super) fn take_from_names(
    deck: &mut Deck,
    groups: &Groups,
    tariff: Option<&Tariff>,
    reading: &mut Reading,
    reserve: Reserve<'_>,
) -> Result<(), FileError> {
    let mut marked: BTreeMap<SmolStr, Vec<usize>> = BTreeMap::new();
    for entry in &deck.entries {
        if Side::of(&entry.rate.destination).is_some() {
            marked.entry(entry.rate.prefix.clone()).or_default();
        }
    }
    for (at, entry) in deck.entries.iter().enumerate() {
        if let Some(rows) = marked.get_mut(&entry.rate.prefix)
            && rows.len() < trunk::Rates::PER_PREFIX_MAX
            && entry.rate.origins.is_empty()
        {
            rows.push(at);
        }
    }
    let eea = groups.named("eea").unwrap_or_default();
    for rows in marked.values() {
        let sides: Vec<Option<Side>> = rows
            .iter()
            .map(|at| Side::of(&deck.entries[*at].rate.destination))
            .collect();
        // Beside `Germany non-EEA` alone, `Germany` is for the EEA.
        let inside = sides.contains(&Some(Side::Inside)).then_some(Side::Inside);
        for (at, side) in rows.iter().zip(&sides) {
            let rate = &deck.entries[*at].rate;
            let has_other_price = rows.iter().zip(&sides).any(|(other, other_side)| {
                *other_side != inside && terms(&deck.entries[*other].rate) != terms(rate)
            });
            let had_origins = tariff.is_some_and(|tariff| {
                let mut old = tariff.rates.of_prefix(&rate.prefix, rate.incoming);
                old.any(|old| old.destination == rate.destination && !old.origins.is_empty())
            });
            if *side == inside && (has_other_price || had_origins) {
                reserve(budget::memory_of_rate(eea.len())).map_err(FileError::Memory)?;
                deck.entries[*at].rate.origins = eea.clone();
                reading.assume("origins", "EEA, and all others", "the destinations' names");
            }
        }
    }
    Ok(())
}

/// A name without regard to case, spaces and punctuation.
pub(super) fn key(name: &str) -> String {
    cell::words(name).concat()
}

/// The sorted prefixes of a list, each with its plus.
pub(super) fn prefixes(list: &str) -> Result<Vec<String>, RowError> {
    let mut all = Vec::new();
    for digits in prefix::list(list, Part::Origin)? {
        all.push(international(&digits)?);
    }
    all.sort();
    all.dedup();
    Ok(all)
}

const EEA_STATES: usize = 30;
const BEFORE_EEA: &str = "the a an of in from within eu or and originating originated located";
const NEGATIONS: &str = "non not no ex excl excluding except without extra nicht hors outside outsidethe fromnon fromoutside";
const ALL_CALLERS: &str = "all any default other others allother allothers row restofworld restoftheworld alle tous todos";
