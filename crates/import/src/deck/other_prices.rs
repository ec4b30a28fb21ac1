//! An amendment that has only some of a prefix's prices by origin or by time band. The other calls keep their old prices.

use std::collections::{BTreeMap, BTreeSet};

use machine::WallTime;
use trunk::{Rate, Tariff};

use super::assumptions::Assumptions;
use super::callers::Side;
use super::{Deck, Entry, EntryKind, origins};
use crate::error::{FileError, ReadError};
use crate::reading::Reading;
use crate::table::Table;
use crate::{Reserve, budget, options};

/// The value of `--other-prices`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Choice {
    Keep,
    Remove,
}

/// Adds removals of the other prices where the option or a row's status demands them, and warns of those that stay.
pub(super) fn settle(
    deck: &mut Deck,
    facts: &Assumptions<'_>,
    reading: &mut Reading,
    reserve: Reserve<'_>,
) -> Result<(), ReadError> {
    let choice = options::choice(
        "--other-prices",
        facts.options.other_prices.as_deref(),
        &[("keep", Choice::Keep), ("remove", Choice::Remove)],
    )?;
    let (Some(tariff), true) = (facts.target.tariff, facts.given.amend) else {
        return Ok(());
    };
    let mut removals = Vec::new();
    for (entry, old) in omitted(deck, facts.table, tariff, facts.target.now) {
        // A code that is blocked or removed is so for all callers, at all times.
        if !is_price(entry) || choice == Some(Choice::Remove) {
            reserve(budget::memory_of_rate(old.origins.len())).map_err(FileError::Memory)?;
            removals.push(removal(entry, old));
        }
    }
    deck.entries.extend(removals);
    // A saved option does not show that somebody has looked at this file.
    let is_confirmed = choice == Some(Choice::Keep) && facts.given.other_prices.is_some();
    let left = left_behind(deck, tariff, facts.target.now);
    if !is_confirmed && !left.is_empty() {
        reading.warn(&warning(&left));
    }
    Ok(())
}

/// The old prices of the amendment's prefixes that stay for some origin or band.
fn left_behind<'a>(deck: &Deck, tariff: &'a Tariff, now: WallTime) -> Vec<&'a Rate> {
    let mut listed: BTreeMap<(&str, bool), Vec<&Entry>> = BTreeMap::new();
    for entry in &deck.entries {
        let key = (entry.rate.prefix.as_str(), entry.rate.incoming);
        listed.entry(key).or_default().push(entry);
    }
    let mut left = Vec::new();
    for ((prefix, incoming), entries) in listed {
        let start = entries.iter().map(|entry| entry.rate.effective_from).min();
        let start = start.flatten().unwrap_or(now).max(now);
        for old in tariff.rates.of_prefix(prefix, incoming) {
            let has_successor = |origin: &str| {
                let mut of_band = entries.iter().filter(|entry| entry.rate.band == old.band);
                of_band.any(|entry| entry.has_origin(origin))
            };
            let has_ended = old.effective_until.is_some_and(|end| end <= start);
            if !has_ended && !old.blocked && !origins(old).all(has_successor) {
                left.push(old);
            }
        }
    }
    left
}

fn warning(left: &[&Rate]) -> String {
    let examples: Vec<String> = left
        .iter()
        .take(EXAMPLES_MAX)
        .map(|rate| describe(rate))
        .collect();
    format!(
        "the amendment leaves {} old price(s) of its prefixes, such as {}: add them to the file, or confirm that with \
         --other-prices keep. If it has no origins or no bands at all, --other-prices remove ends them",
        left.len(),
        examples.join("; ")
    )
}

fn describe(rate: &Rate) -> String {
    let callers = match rate.origins.as_slice() {
        [] => String::new(),
        [only] => format!(" from the origin {only}"),
        [first, ..] => format!(" from origins such as {first}"),
    };
    let times = match &rate.band {
        Some(band) => format!(" in the band {band}"),
        None if callers.is_empty() => " for all other callers and times".to_owned(),
        None => String::new(),
    };
    format!("{} for {}{callers}{times}", rate.per_minute, rate.prefix)
}

/// Each entry with the old prices that it stands for, because the file has no bands or no origins at all.
fn omitted<'a>(
    deck: &'a Deck,
    table: &Table,
    tariff: &'a Tariff,
    now: WallTime,
) -> Vec<(&'a Entry, &'a Rate)> {
    let has_bands = table.column("time_band").is_some() || !deck.bands.is_empty();
    let has_origins =
        table.column("origins").is_some() || deck.entries.iter().any(is_price_by_origin);
    let listed: BTreeSet<_> = deck
        .entries
        .iter()
        .map(|entry| calls(&entry.rate))
        .collect();
    let mut omitted = Vec::new();
    for entry in &deck.entries {
        let new = &entry.rate;
        for old in tariff.rates.of_prefix(&new.prefix, new.incoming) {
            let is_for_its_calls = (!has_bands || old.band == new.band)
                && (!has_origins || old.origins == new.origins);
            let has_ended = old.effective_until.is_some_and(|end| end <= now);
            if is_for_its_calls && !has_ended && !old.blocked && !listed.contains(&calls(old)) {
                omitted.push((entry, old));
            }
        }
    }
    omitted
}

/// Identifies the calls that a rate is for.
fn calls(rate: &Rate) -> impl Ord {
    (&rate.prefix, rate.incoming, &rate.origins, &rate.band)
}

fn is_price(entry: &Entry) -> bool {
    !entry.is_removal() && !entry.rate.blocked
}

fn is_price_by_origin(entry: &Entry) -> bool {
    let rate = &entry.rate;
    Side::of(&rate.destination).is_some() || (is_price(entry) && !rate.origins.is_empty())
}

/// Ends an old rate when an entry begins.
fn removal(entry: &Entry, old: &Rate) -> Entry {
    let mut origins = old.origins.clone();
    origins.sort();
    Entry {
        line: entry.line,
        rate: old
            .with_origins(origins)
            .with_start(entry.rate.effective_from),
        kind: EntryKind::Removal { has_price: false },
        has_increments: true,
    }
}

const EXAMPLES_MAX: usize = 5;
