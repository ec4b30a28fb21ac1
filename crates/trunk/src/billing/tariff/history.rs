//! The rates that imports have replaced, by which past calls are rated again. Live calls never read them.

use std::collections::BTreeSet;

use machine::WallTime;
use serde_indexed::{DeserializeIndexed, SerializeIndexed};

use crate::billing::tariff::rates::Rates;
use crate::billing::tariff::{Rate, Tariff};
use crate::value::name::Name;

/// The former rates of a tariff, and the start dates of its present ones. It grows only with the rates that change.
#[derive(Debug, Clone, Default, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct RateHistory {
    /// Former rates, each with its increments and the period in which it was in force.
    #[serde(index = 1)]
    pub ended: Rates,
    /// When the present rates without a date were imported: their prefix, direction, band and origins, with `effective_from`.
    #[serde(index = 2)]
    pub starts: Rates,
    /// The rates before this time are unknown.
    #[serde(index = 3, skip_serializing_if = "Option::is_none")]
    pub known_from: Option<WallTime>,
}

impl RateHistory {
    /// The history of `new`, which an import makes of `old` at the time `now`.
    pub fn after_import(old: &Tariff, new: &Tariff, now: WallTime) -> RateHistory {
        let before = old.history().cloned().unwrap_or_default();
        if old.rates.is_empty() && before.is_empty() {
            return before;
        }
        if old.currency != new.currency {
            return RateHistory {
                known_from: Some(now),
                ..RateHistory::default()
            };
        }
        let removed: Vec<&Rate> = old
            .rates
            .counted()
            .filter(|rate| !is_unchanged(rate, old, new))
            .collect();
        let added: Rates = new
            .rates
            .counted()
            .filter(|rate| !is_unchanged(rate, new, old))
            .cloned()
            .collect();
        if removed.is_empty() && added.is_empty() {
            return before;
        }

        let mut ended: Vec<Rate> = before.ended.iter().cloned().collect();
        for rate in removed {
            let mut former = rate.clone().with_start(before.start_of(rate));
            former.effective_until = Some(rate.effective_until.map_or(now, |until| until.min(now)));
            // Inherited increments are not known here.
            if old.base.is_none() {
                former.increments = Some(old.increments_of(rate));
            }
            ended.push(former);
        }
        if old.minimum != new.minimum {
            for rate in &mut ended {
                let minimum = old.minimum_of(rate);
                rate.minimum = Some(minimum);
            }
        }
        // A rate with a date in the past corrects the time since that date.
        for rate in &mut ended {
            let corrected_from = for_same_calls(&added, rate)
                .filter_map(|other| other.effective_from)
                .min();
            if let Some(from) = corrected_from {
                rate.effective_until = rate.effective_until.min(Some(from));
            }
        }
        ended.retain(|rate| rate.effective_from < rate.effective_until);
        join_equal_periods(&mut ended);

        let mut starts = Vec::new();
        for rate in new
            .rates
            .counted()
            .filter(|rate| rate.effective_from.is_none())
        {
            let start = if added.same(rate).is_some() {
                Some(now)
            } else {
                before.start_of(rate)
            };
            if start.is_some() {
                let mut calls = Rate {
                    prefix: rate.prefix.clone(),
                    incoming: rate.incoming,
                    ..Rate::default()
                };
                if rate.band.is_some() {
                    calls.band.clone_from(&rate.band);
                }
                starts.push(calls.with_origins(rate.origins.clone()).with_start(start));
            }
        }
        let ended_max = (ENDED_PER_RATE * new.rates.len() + ENDED_BASE).min(ENDED_MAX);
        RateHistory::bounded(ended, starts, before.known_from, ended_max, now)
    }

    /// Drops what is older than [`KEPT_MS`], and the oldest rates beyond `ended_max`.
    fn bounded(
        mut ended: Vec<Rate>,
        mut starts: Vec<Rate>,
        known_from: Option<WallTime>,
        ended_max: usize,
        now: WallTime,
    ) -> RateHistory {
        let mut ends: Vec<WallTime> = ended
            .iter()
            .filter_map(|rate| rate.effective_until)
            .collect();
        ends.sort_unstable();
        let mut cutoff = WallTime(now.0.saturating_sub(KEPT_MS));
        if let Some(last_surplus) = ends.iter().rev().nth(ended_max) {
            cutoff = cutoff.max(*last_surplus);
        }
        let changes = ends
            .into_iter()
            .chain(starts.iter().filter_map(|start| start.effective_from));
        let last_dropped = changes.filter(|time| *time <= cutoff).max();
        ended.retain(|rate| rate.effective_until > Some(cutoff));
        starts.retain(|start| start.effective_from > Some(cutoff));
        RateHistory {
            ended: ended.into(),
            starts: starts.into(),
            known_from: known_from.max(last_dropped),
        }
    }

    /// Whether it adds nothing to the present rates.
    pub fn is_empty(&self) -> bool {
        self.ended.is_empty() && self.starts.is_empty() && self.known_from.is_none()
    }

    /// The tariff with its former and its present rates, each in the period in which it was in force.
    pub fn timeline(&self, tariff: &Tariff) -> Tariff {
        let dated = |rate: &Rate| rate.clone().with_start(self.start_of(rate));
        let rates = tariff
            .rates
            .counted()
            .map(dated)
            .chain(self.ended.iter().cloned())
            .collect();
        Tariff {
            rates,
            imports: None,
            ..tariff.clone()
        }
    }

    /// When a present rate began.
    fn start_of(&self, rate: &Rate) -> Option<WallTime> {
        rate.effective_from
            .or_else(|| for_same_calls(&self.starts, rate).next()?.effective_from)
    }

    /// Moves the rates out, as parts with at most so many.
    pub(crate) fn take_pages(
        &mut self,
        rows: usize,
    ) -> impl Iterator<Item = RateHistory> + Send + use<> {
        let ended = std::mem::take(&mut self.ended).pages(rows);
        let starts = std::mem::take(&mut self.starts).pages(rows);
        let ended = ended.map(|page| RateHistory {
            ended: page.into(),
            ..RateHistory::default()
        });
        let starts = starts.map(|page| RateHistory {
            starts: page.into(),
            ..RateHistory::default()
        });
        ended.chain(starts)
    }

    /// Appends a part of [`take_pages`](Self::take_pages).
    pub(crate) fn add_page(&mut self, page: &RateHistory) {
        self.ended.extend(page.ended.iter().cloned());
        self.starts.extend(page.starts.iter().cloned());
    }
}

/// Whether `other` has this rate of `own` too: for the same calls from the same time on, and at the same price.
fn is_unchanged(rate: &Rate, own: &Tariff, other: &Tariff) -> bool {
    other.rates.same(rate).is_some_and(|same| {
        has_same_prices(rate, same)
            && own.increments_of(rate) == other.increments_of(same)
            && own.minimum_of(rate) == other.minimum_of(same)
    })
}

fn has_same_prices(first: &Rate, second: &Rate) -> bool {
    let prices = |rate: &Rate| {
        (
            rate.blocked,
            rate.per_minute,
            rate.setup,
            rate.intrastate,
            rate.indeterminate,
            rate.minimum,
        )
    };
    prices(first) == prices(second)
}

/// The rates with the prefix, direction, band and origins of this one.
fn for_same_calls<'a>(rates: &'a Rates, rate: &'a Rate) -> impl Iterator<Item = &'a Rate> {
    let origins = |rate: &'a Rate| rate.origins.iter().collect::<BTreeSet<_>>();
    rates
        .of_prefix(&rate.prefix, rate.incoming)
        .filter(move |other| other.band == rate.band)
        .filter(move |other| other.origins == rate.origins || origins(other) == origins(rate))
}

/// Makes one rate of consecutive ones with the same price. Some carriers give every row a new date in each deck.
fn join_equal_periods(ended: &mut Vec<Rate>) {
    fn calls(rate: &Rate) -> (&str, bool, &[String], Option<&Name>) {
        (
            rate.prefix.as_str(),
            rate.incoming,
            rate.origins.as_slice(),
            rate.band.as_ref(),
        )
    }
    ended.sort_by(|first, second| {
        calls(first)
            .cmp(&calls(second))
            .then(first.effective_from.cmp(&second.effective_from))
    });
    ended.dedup_by(|later, earlier| {
        let is_continued = calls(earlier) == calls(later)
            && earlier.effective_until >= later.effective_from
            && earlier.increments == later.increments
            && has_same_prices(earlier, later);
        if is_continued {
            earlier.effective_until = earlier.effective_until.max(later.effective_until);
        }
        is_continued
    });
}

/// 400 days: a year can be rated again in the month after it.
const KEPT_MS: i64 = 400 * 24 * 3_600_000;
/// A tariff keeps so many former rates for each present one, and [`ENDED_BASE`] more.
const ENDED_PER_RATE: usize = 3;
const ENDED_BASE: usize = 10_000;
const ENDED_MAX: usize = 1_000_000;
