//! Terms of a tariff that are valid, but probably give other prices than intended.

use std::collections::BTreeSet;

use crate::billing::rating::pricing::Pricing;
use crate::billing::tariff::{Rate, Tariff};
use crate::schedule::Schedule;
use crate::value::name::Name;

/// The first rate of a tariff with some likely mistake.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TariffWarning {
    /// What is wrong.
    pub found: String,
    /// What to do.
    pub advice: &'static str,
}

impl TariffWarning {
    /// All warnings about a tariff.
    pub fn all(tariff: Pricing<'_>) -> Vec<TariffWarning> {
        let gap = TariffWarning::band_gap(&tariff, &tariff.schedules());
        [gap, unstated_increments(tariff), inherited_incoming(tariff)]
            .into_iter()
            .flatten()
            .collect()
    }

    /// A prefix that has prices only in bands, which leave some time out. Bands without a schedule here are not judged.
    pub fn band_gap(tariff: &Tariff, schedules: &[&Schedule]) -> Option<TariffWarning> {
        // With a base, a price in a band is an exception to the inherited one.
        if tariff.bands.is_empty() || tariff.base.is_some() {
            return None;
        }
        let mut judged = BTreeSet::new();
        for rate in tariff
            .rates
            .iter()
            .filter(|rate| rate.band.is_some() && !rate.blocked)
        {
            if let Some(bands) = only_bands(tariff, rate)
                && judged.insert(bands.clone())
                && let Some(when) = time_outside(&bands, schedules)
            {
                return Some(TariffWarning {
                    found: format!(
                        "tariff `{}`: no band of {} is open on {when}, so its calls then get the rate of a shorter prefix, or none",
                        tariff.name, rate.prefix
                    ),
                    advice: "give each such prefix a rate without `band`",
                });
            }
        }
        None
    }
}

/// The bands of the rates for the same calls, unless one of those has none.
fn only_bands<'a>(tariff: &'a Tariff, rate: &Rate) -> Option<BTreeSet<&'a Name>> {
    tariff
        .rates
        .of_prefix(&rate.prefix, rate.incoming)
        .filter(|other| other.origins.is_empty() || other.origins == rate.origins)
        .map(|other| other.band.as_ref())
        .collect()
}

/// A time of the week or a holiday at which none of these bands is open.
fn time_outside(bands: &BTreeSet<&Name>, known: &[&Schedule]) -> Option<String> {
    let mut schedules = known.to_vec();
    schedules.retain(|schedule| bands.contains(&schedule.name));
    if schedules.len() < bands.len() {
        return None;
    }
    if let Some(time) = Schedule::gap_in(&schedules) {
        return Some(time);
    }
    for holiday in schedules.iter().flat_map(|schedule| &schedule.holidays) {
        let mut open = schedules.clone();
        open.retain(|schedule| !schedule.holidays.contains(holiday));
        if open.is_empty() || Schedule::gap_in(&open).is_some() {
            return Some(holiday.to_string());
        }
    }
    None
}

/// An own rate without increments. It has those of its base tariff, but not those of the rate that it replaces.
fn unstated_increments(tariff: Pricing<'_>) -> Option<TariffWarning> {
    let base = tariff.base.as_ref()?;
    for rate in tariff.rates.iter() {
        let is_priced = !rate.blocked && !rate.is_free();
        if !is_priced || rate.increments.is_some() {
            continue;
        }
        let [first, next] = tariff.increments_for(&rate.prefix);
        if [first, next] != tariff.increments_of(rate) {
            return Some(TariffWarning {
                found: format!(
                    "tariff `{}`: its own rate for {} is charged in the steps of its base `{base}`, {first}/{next}",
                    tariff.name, rate.prefix
                ),
                advice: "give each such rate `increments`, since a tariff's `increments = [1, 1]` counts as omitted",
            });
        }
        if [first, next] != [1, 1] {
            continue;
        }
        let replaced = tariff.bases(rate.incoming).find_map(|link| {
            link.tariff()
                .rates
                .covering(&rate.prefix, rate.incoming)
                .next()
        });
        if let Some([first, next]) = replaced.and_then(|replaced| replaced.increments)
            && [first, next] != [1, 1]
        {
            return Some(TariffWarning {
                found: format!(
                    "tariff `{}`: {} is charged by the second, but in steps of {first}/{next} in its base `{base}`",
                    tariff.name, rate.prefix
                ),
                advice: "give each such rate `increments`",
            });
        }
    }
    None
}

/// A base's price for incoming calls. It is often a carrier's cost, which customers are not meant to pay.
fn inherited_incoming(tariff: Pricing<'_>) -> Option<TariffWarning> {
    if tariff.inherit_incoming.is_some() {
        return None;
    }
    for base in tariff.bases(true).filter(|base| base.rates.has_incoming()) {
        let mut rates = base.tariff().rates.iter();
        if let Some(rate) = rates.find(|rate| rate.incoming && !rate.is_free()) {
            return Some(TariffWarning {
                found: format!(
                    "tariff `{}` inherits `incoming` rates from `{}`, such as that for {}, so its trunks pay for calls to \
                     their numbers, and callers of a prepaid tenant without money get 402",
                    tariff.name, base.name, rate.prefix
                ),
                advice: "set `inherit_incoming = false`, or `true` if that is intended",
            });
        }
    }
    None
}
