//! An amendment with one price for a prefix that the tariff prices by origin or by time band. Those other prices take
//! precedence, so the amendment would leave most calls at their old price.

use std::collections::BTreeSet;

use machine::WallTime;
use trunk::{Rate, Tariff};

use super::assumptions::Assumptions;
use super::callers::Side;
use super::{Deck, Entry, EntryKind};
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

/// Adds removals of the other prices where the option or a row's status demands them, and otherwise asks for the option.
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
        } else if choice.is_none() {
            // Release 0.5 has neither bands nor named origins. Its amendments must still succeed unattended.
            if old.band.is_some() || has_named_origin(old) {
                return Err(ReadError::OtherPrices {
                    prefix: old.prefix.to_string(),
                });
            }
            reading.warn(
                "the amendment has no origins or surcharges, so its prefixes keep their old prices by origin: \
                 --other-prices remove ends those",
            );
        }
    }
    deck.entries.extend(removals);
    Ok(())
}

/// Each entry with the old prices of its calls that it does not replace.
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

fn has_named_origin(rate: &Rate) -> bool {
    rate.origins
        .iter()
        .any(|origin| origin.starts_with(char::is_alphabetic))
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
