//! I-71: each answered leg of a carrier has one price, and nothing else has any. Amounts are in millionths, and
//! follow from the durations, which `invariants::durations` checks.

use std::time::Duration;

use serde_json::Value;

use super::Verdict;
use crate::checks::Clause;
use crate::world::fault::Exception;
use crate::world::plan::resale;

/// A rate of a tenant's tariff. The set-up fees differ so much that an amount shows its rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rate {
    Incoming,
    Outgoing,
    Ported,
}

/// A leg as its carrier has seen it.
#[derive(Debug)]
pub(crate) struct CarrierLeg {
    pub rate: Rate,
    /// Whether it has carried audio. Otherwise its answer may have crossed the end of the call.
    pub is_certain: bool,
    /// Whether the changed tariff applies; `None` if it changed while the leg was set up.
    pub is_repriced: Option<bool>,
    /// Whether its tariff has a time band and minimum charges.
    pub is_resold: bool,
}

/// What a record charges.
#[derive(Clone, Copy)]
struct Charge {
    amount: u64,
    duration: Duration,
    /// The [factor](resale::peak_factor) at the time of its answer.
    peak_factor: u64,
}

impl Rate {
    pub const fn setup(self) -> u64 {
        match self {
            Rate::Incoming => 100_000,
            Rate::Ported => 900_000,
            Rate::Outgoing => 1_000_000,
        }
    }

    /// The least that a leg costs by a resold tariff.
    pub const fn minimum(self) -> u64 {
        self.setup() + 250
    }

    pub const fn per_second(is_repriced: bool) -> u64 {
        if is_repriced { 30 } else { 20 }
    }
}

impl CarrierLeg {
    fn describe(&self) -> String {
        let per_second = Rate::per_second(self.is_repriced == Some(true));
        let terms = if self.is_resold {
            format!(
                " (doubled in the band, and at least {})",
                self.rate.minimum()
            )
        } else {
            String::new()
        };
        format!("{} + {per_second} a second{terms}", self.rate.setup())
    }

    /// Whether a record with this amount and duration can be for this leg.
    fn explains(&self, charge: Charge) -> bool {
        let duration = charge.duration;
        let (factor, minimum) = if self.is_resold {
            (charge.peak_factor, self.rate.minimum())
        } else {
            (1, 0)
        };
        let seconds = (duration.as_millis() as u64).div_ceil(1_000).max(1);
        let tariffs = self
            .is_repriced
            .map_or([false, true], |is_repriced| [is_repriced; 2]);
        tariffs.iter().any(|is_repriced| {
            let for_time = seconds * factor * Rate::per_second(*is_repriced);
            charge.amount == minimum.max(self.rate.setup() + for_time)
        })
    }
}

/// Compares the records of a conversation with its carriers' legs.
pub(crate) fn judge_prices(legs: &[CarrierLeg], records: &[&Value], verdict: &mut Verdict) {
    let read = |record: &&Value| Charge {
        amount: millionths(&record["amount"]).unsigned_abs(),
        duration: Duration::from_millis(record["duration_ms"].as_u64().unwrap_or(0)),
        peak_factor: record["answered_at"]
            .as_str()
            .and_then(trunk::parse_time)
            .map_or(1, resale::peak_factor),
    };
    let charges: Vec<Charge> = records
        .iter()
        .map(read)
        .filter(|charge| charge.amount > 0)
        .collect();
    if pair_up(legs, &charges) {
        return;
    }
    let problem = [Rate::Incoming, Rate::Outgoing, Rate::Ported]
        .into_iter()
        .find_map(|rate| wrong_count(legs, &charges, rate))
        .unwrap_or_else(|| "an amount is wrong".to_owned());
    let is_lost = records.iter().any(|record| {
        record["reason"]
            .to_string()
            .contains("lost with most of its nodes")
    });
    let charges: Vec<(u64, Duration)> = charges
        .iter()
        .map(|charge| (charge.amount, charge.duration))
        .collect();
    let expected: Vec<String> = legs.iter().map(CarrierLeg::describe).collect();
    verdict.fail_unless(
        is_lost.then_some(Exception::Storm),
        Clause::Priced,
        format!(
            "{problem}: charged {charges:?}, expected {}",
            expected.join(" and ")
        ),
    );
}

fn wrong_count(legs: &[CarrierLeg], charges: &[Charge], rate: Rate) -> Option<String> {
    let charged = charges
        .iter()
        .filter(|charge| charge.amount / 100_000 == rate.setup() / 100_000)
        .count();
    let legs = legs.iter().filter(|leg| leg.rate == rate);
    if charged > legs.clone().count() {
        return Some(format!("the rate {rate:?} is charged too often"));
    }
    (charged < legs.filter(|leg| leg.is_certain).count())
        .then(|| format!("the rate {rate:?} is not charged"))
}

/// Whether each charge has a leg of its own, and each certain leg a charge.
fn pair_up(legs: &[CarrierLeg], charges: &[Charge]) -> bool {
    let Some((leg, others)) = legs.split_first() else {
        return charges.is_empty();
    };
    let takes = |index: usize| {
        leg.explains(charges[index])
            && pair_up(others, &[&charges[..index], &charges[index + 1..]].concat())
    };
    (0..charges.len()).any(takes) || !leg.is_certain && pair_up(others, charges)
}

/// A decimal amount of the API; 0 for null.
pub(crate) fn millionths(amount: &Value) -> i64 {
    let text = amount.as_str().unwrap_or("0");
    let (whole, decimals) = text.split_once('.').unwrap_or((text, ""));
    format!("{whole}{decimals:0<6}")
        .parse()
        .expect("amounts are decimal numbers")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The problem with these records for one outgoing leg of 9.5 s, which costs 1 + 10 × 0.00002.
    fn problem(records: &[(&str, u64)]) -> String {
        let time = Duration::from_millis(9_500);
        let leg = CarrierLeg {
            rate: Rate::Outgoing,
            is_certain: true,
            is_repriced: Some(false),
            is_resold: false,
        };
        let records: Vec<Value> = records
            .iter()
            .map(|(amount, ms)| json!({ "amount": amount, "duration_ms": ms }))
            .collect();
        let mut verdict = Verdict {
            now: machine::Instant::ZERO + time * 10,
            ..Verdict::default()
        };
        judge_prices(&[leg], &records.iter().collect::<Vec<_>>(), &mut verdict);
        verdict
            .violations
            .iter()
            .filter_map(|(_, _, found)| found.split(':').next())
            .collect()
    }

    #[test]
    fn a_leg_needs_one_record_with_its_amount_and_duration() {
        assert_eq!(problem(&[("1.0002", 9_500), ("0", 9_500)]), "");
        assert_eq!(problem(&[]), "the rate Outgoing is not charged");
        assert_eq!(
            problem(&[("1.0002", 9_500); 2]),
            "the rate Outgoing is charged too often"
        );
        assert_eq!(problem(&[("1.00018", 9_500)]), "an amount is wrong");
    }
}
