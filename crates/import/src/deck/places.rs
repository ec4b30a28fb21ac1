//! Finds the rates that a term outside the table is about: by prefix, by destination's name or by country.

use std::cell::{Cell, OnceCell};
use std::collections::{BTreeMap, BTreeSet};

use machine::WallTime;
use trunk::{NationalPlan, SmolStr, Tariff};

use super::{Deck, Entry};
use crate::error::{FileError, ReadError};
use crate::{Reserve, budget, cell, countries};

/// A deck with indexes of its entries. Most decks have no such terms, so the indexes are built on first use.
pub(super) struct Places<'a> {
    deck: &'a mut Deck,
    /// When the deck begins; `None`: at once.
    pub(super) start: Option<WallTime>,
    /// Whether some row with a price has no increments of its own.
    pub(super) lacks_increments: bool,
    /// The tariff whose other rates stay, for an amendment.
    amended: Option<&'a Tariff>,
    reserve: Reserve<'a>,
    by_prefix: OnceCell<BTreeMap<SmolStr, Vec<usize>>>,
    /// Each word of a key is followed by a space.
    by_name: OnceCell<BTreeMap<String, BTreeSet<SmolStr>>>,
    /// The matches so far. Each row of a sheet may match each rate, so their number is limited.
    matches: Cell<usize>,
}

/// Some prefixes of the deck. Of two terms for one prefix, that with the smaller place applies.
pub(super) type Place = BTreeSet<SmolStr>;

impl<'a> Places<'a> {
    pub(super) fn new(
        deck: &'a mut Deck,
        amended: Option<&'a Tariff>,
        reserve: Reserve<'a>,
    ) -> Places<'a> {
        Places {
            start: deck.start(),
            lacks_increments: deck
                .entries
                .iter()
                .any(|entry| !entry.has_increments && !entry.is_removal() && !entry.rate.blocked),
            deck,
            amended,
            reserve,
            by_prefix: OnceCell::new(),
            by_name: OnceCell::new(),
            matches: Cell::new(0),
        }
    }

    pub(super) fn entries(&mut self) -> &mut [Entry] {
        &mut self.deck.entries
    }

    /// The indexes of a prefix's entries.
    pub(super) fn of_prefix(&self, prefix: &str) -> Vec<usize> {
        self.by_prefix().get(prefix).cloned().unwrap_or_default()
    }

    pub(super) fn push(&mut self, entry: Entry) -> Result<(), ReadError> {
        self.reserve(budget::memory_of_rate(entry.rate.origins.len()))?;
        let prefix = &entry.rate.prefix;
        if let Some(index) = self.by_prefix.get_mut() {
            index
                .entry(prefix.clone())
                .or_default()
                .push(self.deck.entries.len());
        }
        if let Some(index) = self.by_name.get_mut() {
            index
                .entry(key(&entry.rate.destination))
                .or_default()
                .insert(prefix.clone());
        }
        self.deck.entries.push(entry);
        Ok(())
    }

    pub(super) fn reserve(&self, bytes: usize) -> Result<(), FileError> {
        (self.reserve)(bytes).map_err(FileError::Memory)
    }

    /// Counts work, and fails if the file's terms need too much.
    pub(super) fn count(&self, matches: usize) -> Result<(), ReadError> {
        self.matches.set(self.matches.get().saturating_add(matches));
        if self.matches.get() > MATCHES_MAX {
            return Err(ReadError::TooManyTerms);
        }
        Ok(())
    }

    /// Copies the rates of the next shorter prefix to one that the deck lacks, so that it can have terms of its own.
    pub(super) fn split_off(&mut self, prefix: &str) -> Result<(), ReadError> {
        for length in (1..=prefix.len()).rev() {
            let start = prefix.get(..length).unwrap_or_default();
            let rows = self.of_prefix(start);
            if rows.is_empty() {
                if self.keeps_own_price(start) {
                    break;
                }
                continue;
            }
            if length < prefix.len() {
                let old = self.amended.and_then(|old| old.rates.get(prefix, false));
                for at in rows {
                    let mut copy = self.deck.entries[at].clone();
                    copy.rate.prefix = prefix.into();
                    // An amendment need not repeat the terms of the whole deck.
                    if let Some(pair) = old.and_then(|old| old.increments)
                        && !copy.has_increments
                        && !copy.rate.blocked
                    {
                        copy.rate.increments = Some(pair);
                    }
                    self.push(copy)?;
                }
                self.deck.derived_prefixes.insert(prefix.into());
            }
            break;
        }
        Ok(())
    }

    /// Lets the prefixes that earlier imports have split off follow an amendment of their shorter prefix.
    pub(super) fn follow_amendment(&mut self) -> Result<(), ReadError> {
        let Some(old) = self.amended else {
            return Ok(());
        };
        for prefix in old.derived_prefixes() {
            if old.rates.get(prefix, false).is_some() {
                self.split_off(prefix)?;
            }
        }
        Ok(())
    }

    /// Whether the amended tariff has the prefix from a row of its own.
    fn keeps_own_price(&self, prefix: &str) -> bool {
        let Some(old) = self.amended else {
            return false;
        };
        let derived = old
            .derived_prefixes()
            .binary_search_by(|other| other.as_str().cmp(prefix));
        derived.is_err() && old.rates.get(prefix, false).is_some()
    }

    /// A prefix and all longer ones.
    pub(super) fn under(&self, prefix: &str) -> Result<Place, ReadError> {
        let keys = self
            .by_prefix()
            .range(SmolStr::from(prefix)..)
            .map(|(key, _)| key);
        let place: Place = keys
            .take_while(|key| key.starts_with(prefix))
            .cloned()
            .collect();
        self.count(place.len())?;
        Ok(place)
    }

    /// The destination of exactly this name.
    pub(super) fn called(&self, name: &str) -> Option<&Place> {
        if name.is_empty() {
            return None;
        }
        self.by_name().get(&key(name))
    }

    /// A country, or the destinations whose names begin so. `None` if the name is unknown.
    pub(super) fn named(&self, name: &str) -> Result<Option<Place>, ReadError> {
        let Some(country) = countries::named(&cell::words(name).concat()) else {
            let start = key(name);
            let names = self.by_name().range(start.clone()..);
            let place: Place = names
                .take_while(|(name, _)| !start.is_empty() && name.starts_with(&start))
                .flat_map(|(_, prefixes)| prefixes.iter().cloned())
                .collect();
            self.count(place.len())?;
            return Ok((!place.is_empty()).then_some(place));
        };
        if let Some(prefix) = countries::own_prefix(country) {
            return self.under(&prefix).map(Some);
        }
        // It shares its calling code, so only the names tell its rates from those of the others.
        let shared = self.under(&format!("+{}", countries::calling_code(country)))?;
        let mut place = Place::new();
        let mut has_unnamed = false;
        self.count(self.by_name().len())?;
        for (name, prefixes) in self.by_name() {
            if prefixes.is_disjoint(&shared) {
                continue;
            }
            match leading_country(name) {
                Some(named) if named.country == country.country => {
                    place.extend(prefixes.intersection(&shared).cloned());
                }
                Some(_) => {}
                None => has_unnamed = true,
            }
        }
        Ok((!place.is_empty() || !has_unnamed).then_some(place))
    }

    /// Whether a name such as `Mexico Mobile` begins with a country that has no rates.
    pub(super) fn lacks_country_of(&self, name: &str) -> Result<bool, ReadError> {
        let Some(country) = leading_country(&key(name)) else {
            return Ok(false);
        };
        let rates = self.under(&format!("+{}", countries::calling_code(country)))?;
        Ok(rates.is_empty())
    }

    fn by_prefix(&self) -> &BTreeMap<SmolStr, Vec<usize>> {
        self.by_prefix.get_or_init(|| {
            let mut index: BTreeMap<SmolStr, Vec<usize>> = BTreeMap::new();
            for (at, entry) in self.deck.entries.iter().enumerate() {
                if !entry.rate.incoming {
                    index.entry(entry.rate.prefix.clone()).or_default().push(at);
                }
            }
            index
        })
    }

    fn by_name(&self) -> &BTreeMap<String, Place> {
        self.by_name.get_or_init(|| {
            let mut index: BTreeMap<String, Place> = BTreeMap::new();
            for run in self
                .deck
                .entries
                .chunk_by(|a, b| a.rate.destination == b.rate.destination)
            {
                let prefixes = run.iter().map(|entry| entry.rate.prefix.clone());
                index
                    .entry(key(&run[0].rate.destination))
                    .or_default()
                    .extend(prefixes);
            }
            index
        })
    }
}

/// The country that the first words of a [`key`] name.
fn leading_country(key: &str) -> Option<&'static NationalPlan> {
    let words: Vec<&str> = key.split_whitespace().take(NAME_WORDS_MAX).collect();
    (1..=words.len())
        .rev()
        .find_map(|count| countries::named(&words[..count].concat()))
}

fn key(name: &str) -> String {
    cell::words(name)
        .into_iter()
        .map(|word| word + " ")
        .collect()
}

pub(super) const NAME_WORDS_MAX: usize = 5;
const MATCHES_MAX: usize = 20_000_000;
