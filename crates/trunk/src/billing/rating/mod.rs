//! Call rating: the rate in force, a set-up charge, and billing increments.

pub(crate) mod jurisdiction;
pub(crate) mod money;
pub(crate) mod pricing;

use machine::WallTime;
use machine::museum::planted;
use serde::{Deserialize, Serialize};
use serde_indexed::{DeserializeIndexed, SerializeIndexed};
use smol_str::SmolStr;

use crate::billing::rating::money::{Money, UnitPrice};
use crate::billing::rating::pricing::Pricing;
use crate::billing::tariff::{Rate, Tariff};
use crate::value::name::Name;
use crate::value::party::Direction;

/// The price of a call.
#[derive(Debug, Clone, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct Price {
    /// The tariff that was applied.
    #[serde(index = 1)]
    pub tariff: Name,
    /// ISO 4217.
    #[serde(index = 2)]
    pub currency: String,
    /// Absent where the tariff has no rate for the number.
    #[serde(index = 3, skip_serializing_if = "Option::is_none")]
    pub amount: Option<Money>,
    /// The duration, rounded up to the increments. Since version 14.
    #[serde(index = 4, skip_serializing_if = "Option::is_none")]
    pub billed_s: Option<u64>,
    /// The rate's destination, or else its prefix. Since version 14.
    #[serde(index = 5, skip_serializing_if = "Option::is_none")]
    pub destination: Option<SmolStr>,
    /// The rate's time band. Only a tariff of version 17 or later has any.
    #[serde(index = 6, skip_serializing_if = "Option::is_none")]
    pub band: Option<Name>,
}

/// A call as a tariff sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rated<'a> {
    /// Its direction.
    pub direction: Direction,
    /// The number that was called.
    pub to: &'a str,
    /// Its canonical form, if that differs.
    pub canonical: Option<&'a str>,
    /// The caller ID; empty if there is none.
    pub caller: &'a str,
    /// When it was answered; until then, when it began.
    pub at: WallTime,
    /// From answer to end; absent if it was never answered.
    pub lasted_ms: Option<u64>,
    /// How its rate is chosen.
    pub matching: Matching,
}

/// The rules by which a rate's prefix matches a number. Every node of a cluster must apply the same.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Matching {
    /// Up to format version 15: the more specific prefix counts, and one without a plus matches any number.
    Specific,
    /// A prefix in dialled form comes first, and short numbers are distinguished from long ones.
    #[default]
    ByForm,
}

impl<'a> Rated<'a> {
    /// An outgoing call that is not answered yet.
    pub const fn outgoing(to: &'a str, caller: &'a str, at: WallTime) -> Rated<'a> {
        Rated {
            direction: Direction::Out,
            to,
            canonical: None,
            caller,
            at,
            lasted_ms: None,
            matching: Matching::ByForm,
        }
    }
}

/// How a leg is rated, if its called number alone does not determine that. Decided once, when the leg is planned.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Rating {
    /// By this canonical number too.
    Canonical(String),
    /// It needs neither a rate nor money: an emergency call, a toll-free short number without a rate, or a call that the
    /// API sends to a target of the trunk itself.
    Exempt,
}

impl Rating {
    /// The canonical number, if there is one.
    pub fn canonical(&self) -> Option<&str> {
        match self {
            Rating::Canonical(number) => Some(number),
            Rating::Exempt => None,
        }
    }
}

/// The rate that applies to a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Charged<'a> {
    /// Free: an incoming call without a matching incoming rate.
    Nobody,
    /// The price is unknown: the tariff has no rate for the number.
    Unknown,
    /// The tariff blocks the number.
    Blocked(&'a Rate),
    /// At this price.
    By(Quote<'a>),
}

/// A rate as it applies to one call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Quote<'a> {
    /// The rate. If it is inherited, its own prices lack the margin.
    pub rate: &'a Rate,
    /// The price of a minute in the call's jurisdiction.
    pub per_minute: UnitPrice,
    /// The price of the call itself.
    pub setup: UnitPrice,
    /// The least that the call costs.
    pub minimum: UnitPrice,
    /// The rate's increments, or else the tariff's.
    pub increments: [u32; 2],
}

/// The call duration that an amount pays for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Covered {
    /// From its answer.
    pub seconds: u64,
    /// The cost of a call of that duration.
    pub cost: Money,
}

impl Tariff {
    /// The price of a call by its own rates, outside all bands. A cluster uses [`Pricing::price`].
    pub fn price(&self, call: Rated<'_>) -> Option<Price> {
        Pricing::alone(self).price(call)
    }

    /// The rate of that price.
    pub fn rate(&self, call: Rated<'_>) -> Charged<'_> {
        Pricing::alone(self).rate(call)
    }
}

impl Quote<'_> {
    /// The seconds that are charged for an answered call.
    fn billed_s(&self, ms: u64) -> Option<u64> {
        let [first, next] = self.increments.map(|seconds| u64::from(seconds.max(1)));
        if planted("last-second-free") {
            return Some((ms / 1000).max(first));
        }
        let after_first = ms.div_ceil(1000).saturating_sub(first);
        first.checked_add(after_first.div_ceil(next).checked_mul(next)?)
    }

    /// The charge for an answered call, rounded to a millionth, a half up.
    pub fn charge(&self, ms: u64) -> Option<Money> {
        // In sixtieths of a billionth, of which 60,000 are a millionth.
        let for_time = u128::from(self.per_minute.0) * u128::from(self.billed_s(ms)?);
        let all = for_time.checked_add(u128::from(self.setup.0) * 60 + 30_000)?;
        let least = u128::from(self.minimum.0) * 60 + 30_000;
        u64::try_from(all.max(least) / 60_000).ok().map(Money)
    }

    /// The longest duration, up to `seconds_max`, that `money` pays for; `None` if not even one second.
    pub fn covers(&self, seconds_max: u64, money: Money) -> Option<Covered> {
        let cost = |seconds: u64| {
            let cost = self.charge(seconds.checked_mul(1_000)?)?;
            (cost <= money).then_some(Covered { seconds, cost })
        };
        // Cost never decreases with time, so a binary search finds the last affordable second.
        let mut paid = cost(1)?;
        let mut unpaid = seconds_max.saturating_add(1);
        while unpaid - paid.seconds > 1 {
            let middle = paid.seconds + (unpaid - paid.seconds) / 2;
            match cost(middle) {
                Some(covered) => paid = covered,
                None => unpaid = middle,
            }
        }
        Some(paid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn money(text: &str) -> Money {
        Money::parse(text).expect("an amount")
    }

    fn tariff(increments: [u32; 2], rates: &[(&str, &str, &str)]) -> Tariff {
        let rate = |&(prefix, per_minute, setup): &(&str, &str, &str)| Rate {
            incoming: prefix.starts_with("in "),
            prefix: prefix.trim_start_matches("in ").into(),
            per_minute: UnitPrice::parse(per_minute).expect("a price"),
            setup: UnitPrice::parse(setup).expect("a price"),
            ..Rate::default()
        };
        let rates = rates.iter().map(rate).collect();
        Tariff {
            name: Name::new("t").expect("a name"),
            currency: "EUR".to_owned(),
            increments,
            rates,
            ..Default::default()
        }
    }

    fn call(to: &str) -> Rated<'_> {
        Rated::outgoing(to, "", WallTime(0))
    }

    fn amount(tariff: &Tariff, to: &str, ms: u64) -> Option<String> {
        let call = Rated {
            lasted_ms: Some(ms),
            ..call(to)
        };
        tariff
            .price(call)
            .expect("charged to its trunk")
            .amount
            .map(|amount| amount.to_string())
    }

    /// Twenty calls, charged by hand: seconds up to the increment, by the price of a minute, plus the call's own.
    #[test]
    fn twenty_calls_match_prices_calculated_by_hand() {
        let second = tariff(
            [1, 1],
            &[
                ("+31", "0.012", "0"),
                ("+316", "0.06", "0.05"),
                ("+1", "0.01", "0"),
            ],
        );
        let minute = tariff(
            [60, 60],
            &[
                ("+31", "0.012", "0"),
                ("31", "0.5", "0"),
                ("+44", "0.015", "0.001"),
            ],
        );
        let half = tariff([30, 6], &[("+33", "0.02", "0"), ("+1", "0.000002", "0")]);
        for (tariff, to, ms, expected) in [
            (&second, "+31201234567", 60_000, "0.012"), // 60 s × 0.012 / 60
            (&second, "+31201234567", 61_000, "0.0122"), // 61 s
            (&second, "+31201234567", 60_001, "0.0122"), // a begun second counts whole
            (&second, "+31201234567", 1, "0.0002"),     // 1 s
            (&second, "+31201234567", 0, "0.0002"), // answered, and over at once: the first increment
            (&second, "+31612345678", 30_000, "0.08"), // the longer prefix: 0.03 + 0.05
            (&second, "+31612345678", 3_600_000, "3.65"), // 3.60 + 0.05
            (&second, "+12025550100", 7_000, "0.001167"), // 0.0011666… rounds up
            (&second, "+12025550100", 5_000, "0.000833"), // 0.0008333… rounds down
            (&minute, "+31201234567", 1_000, "0.012"), // a whole minute
            (&minute, "+31201234567", 60_000, "0.012"),
            (&minute, "+31201234567", 60_001, "0.024"), // two
            (&minute, "+441632960000", 119_000, "0.031"), // 2 × 0.015 + 0.001
            (&minute, "3120", 10_000, "0.5"),           // an extension: the prefix without +
            (&half, "+33123456789", 10_000, "0.01"),    // 30 s × 0.02 / 60
            (&half, "+33123456789", 30_001, "0.012"),   // 36 s
            (&half, "+33123456789", 42_000, "0.014"),   // 42 s
            (&half, "+33123456789", 42_500, "0.016"),   // 48 s
            (&half, "+12025550100", 30_000, "0.000001"), // 30 s × 0.000002 / 60
            (&half, "+12025550100", 6_000_000, "0.0002"), // 6,000 s
        ] {
            assert_eq!(
                amount(tariff, to, ms).as_deref(),
                Some(expected),
                "{to} for {ms} ms"
            );
        }
    }

    #[test]
    fn a_number_without_a_rate_has_no_amount_and_an_unanswered_call_costs_nothing() {
        let tariff = tariff([1, 1], &[("+31", "0.012", "0.1")]);
        assert_eq!(amount(&tariff, "+32201234567", 1_000), None);
        assert_eq!(
            amount(&tariff, "3120", 1_000),
            None,
            "an extension is in no country"
        );
        let call = call("+31201234567");
        assert_eq!(tariff.price(call).unwrap().amount, Some(Money(0)));
    }

    #[test]
    fn ps7_an_incoming_call_is_free_without_an_incoming_rate() {
        let tariff = tariff([1, 1], &[("+31", "0.012", "0"), ("in +31800", "0.06", "0")]);
        let price = |direction, to| {
            let price = tariff.price(Rated {
                direction,
                lasted_ms: Some(10_000),
                ..call(to)
            })?;
            price.amount.map(|amount| amount.to_string())
        };
        assert_eq!(price(Direction::In, "+31201234567"), None);
        assert_eq!(
            price(Direction::In, "+318001234567").as_deref(),
            Some("0.01")
        );
        assert_eq!(
            price(Direction::Out, "+318001234567").as_deref(),
            Some("0.002")
        );
        assert_eq!(
            price(Direction::Forward, "+31201234567").as_deref(),
            Some("0.002")
        );
    }

    /// For how long money lasts, counted by hand.
    #[test]
    fn a_balance_limits_the_call_duration() {
        let second = tariff([1, 1], &[("+31", "0.06", "0.05")]);
        let minute = tariff([60, 60], &[("+31", "0.06", "0")]);
        for (tariff, seconds_max, paid, expected) in [
            (&second, 60, "1", Some((60, "0.11"))),    // 60 × 0.001 + 0.05
            (&second, 60, "0.06", Some((10, "0.06"))), // 10 × 0.001 + 0.05
            (&second, 60, "0.0609", Some((10, "0.06"))), // not the eleventh
            (&second, 60, "0.051", Some((1, "0.051"))),
            (&second, 60, "0.0509", None),
            (&minute, 90, "1", Some((90, "0.12"))), // two minutes
            (&minute, 90, "0.119", Some((60, "0.06"))),
            (&minute, 90, "0.059", None),
        ] {
            let Charged::By(rate) = tariff.rate(call("+31201234567")) else {
                panic!("there is a rate")
            };
            let covered = rate.covers(seconds_max, money(paid));
            let covered = covered.map(|paid| (paid.seconds, paid.cost.to_string()));
            assert_eq!(
                covered,
                expected.map(|(seconds, cost)| (seconds, cost.to_owned())),
                "{seconds_max} {paid}"
            );
        }
    }

    #[test]
    fn no_price_overflows() {
        let dear = tariff(
            [1, 1],
            &[("+31", "18446744073.709551615", "18446744073.709551615")],
        );
        assert_eq!(amount(&dear, "+31201234567", u64::MAX), None);
        let Charged::By(quote) = dear.rate(call("+31201234567")) else {
            panic!("there is a rate")
        };
        assert!(
            quote
                .covers(u64::MAX, Money(u64::MAX))
                .is_some_and(|paid| paid.seconds < 60_000)
        );
    }
}
