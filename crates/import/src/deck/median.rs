//! The check of a deck's unit by its median price, against the tariff's present rates or else the usual prices.

use std::ops::RangeInclusive;

use trunk::{NationalPlan, Rate, UnitPrice};

use super::{Deck, Target};
use crate::cell::{self, is_in};
use crate::error::ReadError;
use crate::merge::predecessor;
use crate::reading::Reading;

/// The prices of a deck, beside those of the same prefixes in the tariff.
pub(super) struct Medians<'a> {
    deck: &'a Deck,
    currency: &'a str,
    /// The number of the deck's rates with a price.
    count: usize,
    /// The medians of those that have a price in the tariff too: in the deck, and there.
    new_and_old: Option<(u64, u64)>,
}

impl<'a> Medians<'a> {
    pub(super) fn of(deck: &'a Deck, currency: &'a str, target: Target<'_>) -> Medians<'a> {
        let mut new_prices = Vec::new();
        let mut old_prices = Vec::new();
        if let Some(tariff) = target.tariff.filter(|tariff| tariff.currency == currency) {
            for rate in charged_rates(deck) {
                if let Some(old) =
                    predecessor(&tariff.rates, rate, target.now).filter(|old| is_charged(old))
                {
                    new_prices.push(rate.per_minute.0);
                    old_prices.push(old.per_minute.0);
                }
            }
        }
        Medians {
            deck,
            currency,
            count: charged_rates(deck).count(),
            new_and_old: median(new_prices).zip(median(old_prices)),
        }
    }

    /// Stops if the median price of a minute is [`FACTOR`] times higher or lower than expected. It only warns if a wrong
    /// unit is not the likely cause.
    pub(super) fn check(
        &self,
        amends: bool,
        states_unit: bool,
        reading: &mut Reading,
    ) -> Result<(), ReadError> {
        let Err(doubt) = self.compare() else {
            return Ok(());
        };
        // A heading can be wrong too, and many prices are not that far off together.
        let is_short = self.count < RATES_MIN;
        let is_credible = match self.new_and_old {
            _ if states_unit && is_short && (amends || self.count == 1) => true,
            Some((new, old)) if UNIT_FACTORS.contains(&ratio(new, old)) => false,
            Some(_) => self.count == 1 || (amends && is_short),
            None => self.may_be_premium(),
        };
        if !is_credible {
            return Err(doubt);
        }
        reading.warn(&format!(
            "the prices are taken as written, although {doubt}"
        ));
        Ok(())
    }

    fn compare(&self) -> Result<(), ReadError> {
        match self.new_and_old {
            Some((new, old)) if ratio(new, old) < FACTOR => Ok(()),
            Some((new, old)) => Err(unusual_median(
                new,
                self.currency,
                &format!(
                    "that of the same prefixes in the tariff is {}",
                    UnitPrice(old)
                ),
            )),
            None => compare_with_usual(self.deck, self.currency),
        }
    }

    /// Whether most rates are for destinations that can cost that much. For others, such a price is more likely in cents.
    fn may_be_premium(&self) -> bool {
        let scale = units_in_a_euro(self.currency).unwrap_or(1);
        let premium = charged_rates(self.deck)
            .filter(|rate| PREMIUM_PRICES.contains(&(rate.per_minute.0 / scale)))
            .filter(|rate| is_premium(rate) || is_remote(&rate.prefix));
        premium.count() * 2 > self.count
    }
}

fn charged_rates(deck: &Deck) -> impl Iterator<Item = &Rate> + Clone {
    deck.entries
        .iter()
        .filter(|entry| !entry.is_removal() && is_charged(&entry.rate))
        .map(|entry| &entry.rate)
}

fn is_charged(rate: &Rate) -> bool {
    !rate.blocked && rate.per_minute.0 > 0
}

/// The higher of two prices above zero, divided by the lower.
fn ratio(first: u64, second: u64) -> u64 {
    first.max(second) / first.min(second)
}

/// Whether its name or a well-known range marks it as that of a premium or directory service.
fn is_premium(rate: &Rate) -> bool {
    const NAMES: &str = "premium prs iprn directory audiotext satellite";
    const RANGES: &str = "+1900 +3190 +3290 +33118 +3389 +34118 +3480 +35315 +3989 +4118 +4190 +43118 +439 \
        +44118 +449 +46900 +46939 +46944 +4782 +4870 +49118 +49900 +6119";
    RANGES
        .split_ascii_whitespace()
        .any(|range| rate.prefix.starts_with(range))
        || cell::words(&rate.destination)
            .iter()
            .any(|word| is_in(NAMES, word))
}

/// Whether it is for a remote island, to which no call costs only a few cents.
fn is_remote(prefix: &str) -> bool {
    const CODES: &str =
        "+239 +246 +247 +290 +500 +672 +674 +675 +676 +677 +678 +681 +682 +683 +685 +686 +688 +690";
    CODES
        .split_ascii_whitespace()
        .any(|code| prefix.starts_with(code))
}

fn compare_with_usual(deck: &Deck, currency: &str) -> Result<(), ReadError> {
    let Some(scale) = units_in_a_euro(currency) else {
        return Ok(());
    };
    let ordinary = charged_rates(deck).filter(|rate| !rate.incoming && is_ordinary(&rate.prefix));
    let count = ordinary.clone().count();
    let sample = ordinary.clone().step_by(count / SAMPLE_RATES + 1);
    let american = sample
        .clone()
        .filter(|rate| is_us_or_canada(&rate.prefix))
        .count();
    let is_american = count >= AMERICAN_RATES_MIN && american * 10 >= sample.count() * 9;
    let [low, high] = if is_american { USUAL_AMERICAN } else { USUAL }.map(|price| price * scale);
    let is_domestic = scale == 1
        && count >= DOMESTIC_RATES_MIN
        && ordinary
            .clone()
            .filter(|rate| is_cheap_destination(&rate.prefix))
            .count()
            * 10
            >= count * 9;
    match median(ordinary.map(|rate| rate.per_minute.0).collect()) {
        Some(new) if is_domestic && new > DOMESTIC_MAX => Err(unusual_median(
            new,
            currency,
            &format!(
                "these destinations rarely cost more than {}",
                UnitPrice(DOMESTIC_MAX)
            ),
        )),
        Some(new) if count > 1 && (new > high * FACTOR || new < low / FACTOR) => {
            Err(unusual_median(
                new,
                currency,
                &format!("{} to {} is usual", UnitPrice(low), UnitPrice(high)),
            ))
        }
        _ => Ok(()),
    }
}

fn unusual_median(median: u64, currency: &str, expected: &str) -> ReadError {
    ReadError::UnusualMedian {
        median: UnitPrice(median),
        currency: currency.to_owned(),
        expected: expected.to_owned(),
    }
}

/// The lower median.
fn median(mut prices: Vec<u64>) -> Option<u64> {
    let middle = prices.len().checked_sub(1)? / 2;
    Some(*prices.select_nth_unstable(middle).1)
}

/// Whether a prefix is international, and not that of a satellite or another network without a country.
fn is_ordinary(prefix: &str) -> bool {
    prefix.starts_with('+')
        && !["+87", "+881", "+882", "+883", "+979"]
            .iter()
            .any(|code| prefix.starts_with(code))
}

/// Whether it is for fixed lines or mobiles of Germany, the UK, France, Spain or Italy, and not for service numbers.
fn is_cheap_destination(prefix: &str) -> bool {
    const RANGES: &str = "+4915 +4916 +4917 +492 +493 +494 +495 +496 +497 +498 +4991 +4992 +4993 +4994 +4995 +4996 +4997 \
        +4998 +4999 +441 +442 +4471 +4472 +4473 +4474 +4475 +4477 +4478 +4479 +331 +332 +333 +334 +335 +336 +337 +346 \
        +349 +390 +393";
    let is_within = |ranges: &str| {
        ranges
            .split_ascii_whitespace()
            .any(|range| prefix.starts_with(range))
    };
    is_in("+49 +44 +447 +33 +34 +39", prefix) || (is_within(RANGES) && !is_within("+49700 +3490"))
}

fn is_us_or_canada(prefix: &str) -> bool {
    NationalPlan::of_number(prefix).is_some_and(|plan| is_in("US CA", plan.country))
}

/// The order of magnitude of a currency. `None` if it is not listed: then no price is unusual.
fn units_in_a_euro(currency: &str) -> Option<u64> {
    const SCALES: [(u64, &str); 6] = [
        (1, "EUR USD GBP CHF"),
        (2, "CAD AUD NZD SGD BGN"),
        (5, "PLN RON BRL ILS AED SAR MYR"),
        (10, "SEK NOK DKK CNY HKD"),
        (25, "CZK ZAR MXN THB"),
        (150, "INR RUB JPY KES HUF"),
    ];
    SCALES
        .iter()
        .find(|(_, codes)| is_in(codes, currency))
        .map(|(scale, _)| *scale)
}

const FACTOR: u64 = 20;
/// The factors that suggest cents (100) or prices of a second (60).
const UNIT_FACTORS: RangeInclusive<u64> = 50..=200;
/// The median of fewer rates shows little about a unit.
const RATES_MIN: usize = 10;
/// In billionths of a euro.
const PREMIUM_PRICES: RangeInclusive<u64> = 100_000_000..=15_000_000_000;
/// The usual medians in billionths of a euro: from a deck of fixed lines to one of all countries.
const USUAL: [u64; 2] = [4_000_000, 100_000_000];
/// The same for NPA-NXX decks.
const USUAL_AMERICAN: [u64; 2] = [1_000_000, 10_000_000];
/// The highest median of such destinations, with the surcharges for callers from outside the EEA.
const DOMESTIC_MAX: u64 = 600_000_000;
const DOMESTIC_RATES_MIN: usize = 3;
const SAMPLE_RATES: usize = 200;
const AMERICAN_RATES_MIN: usize = 10;
