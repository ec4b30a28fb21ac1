//! Recurring fees, by the day: each trunk and number that exists at the end of a day of UTC costs that day's share of its
//! monthly fee.

use std::collections::BTreeMap;
use std::ops::Range;

use cluster::Holding;
use trunk::{Money, Name};

/// The fees of one kind, tariff and price.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Fee {
    /// `trunk` or `number`.
    pub(super) item: &'static str,
    pub(super) tariff: Name,
    pub(super) currency: String,
    pub(super) monthly: Money,
    /// The sum over the month's days of how many there were.
    pub(super) days: u64,
    pub(super) amount: Money,
}

/// The fees of the days of `month` up to `today`. `held` gives the holdings at the end of a day.
pub(super) fn of_month<'a>(
    month: Range<i64>,
    today: i64,
    held: impl Fn(i64) -> &'a [Holding],
) -> Vec<Fee> {
    let length = u128::from((month.end - month.start).unsigned_abs().max(1));
    let mut lines: BTreeMap<_, u64> = BTreeMap::new();
    for holding in month.take_while(|day| *day <= today).flat_map(held) {
        let both = [
            (0, "trunk", holding.trunks, holding.trunk_fee),
            (1, "number", holding.numbers, holding.number_fee),
        ];
        for (position, item, count, monthly) in both
            .into_iter()
            .filter(|(.., count, fee)| *count > 0 && fee.0 > 0)
        {
            *lines
                .entry((position, item, &holding.tariff, &holding.currency, monthly))
                .or_default() += count;
        }
    }
    let fees = lines
        .into_iter()
        .map(|((_, item, tariff, currency, monthly), days)| {
            let amount = (u128::from(monthly.0) * u128::from(days) + length / 2) / length;
            let amount = Money(u64::try_from(amount).unwrap_or(u64::MAX));
            Fee {
                item,
                tariff: tariff.clone(),
                currency: currency.clone(),
                monthly,
                days,
                amount,
            }
        });
    fees.collect()
}

#[cfg(test)]
mod tests {
    use cluster::Journal;

    use super::*;

    fn held(trunks: u64, trunk_fee: &str, numbers: u64) -> Vec<Holding> {
        let tariff = Name::new("nl").expect("a name");
        let currency = "EUR".to_owned();
        let trunk_fee = Money::parse(trunk_fee).expect("an amount");
        let number_fee = Money(1_000_000);
        vec![Holding {
            tariff,
            currency,
            trunks,
            trunk_fee,
            numbers,
            number_fee,
        }]
    }

    /// A month of 30 days, 100 to 129, calculated by hand.
    #[test]
    fn a_part_of_a_month_costs_its_days_at_the_fee_of_each() {
        let holdings = vec![
            (40, held(1, "6", 2)),
            (110, held(1, "6", 3)),
            (120, held(1, "9", 3)),
            (160, Vec::new()),
        ];
        let journal = Journal {
            holdings,
            ..Journal::default()
        };
        let fees = |month, today| -> Vec<String> {
            let fees = of_month(month, today, |day| journal.holdings_on(day));
            fees.iter()
                .map(|fee| {
                    format!(
                        "{} {} x {} = {}",
                        fee.item, fee.monthly, fee.days, fee.amount
                    )
                })
                .collect()
        };
        assert_eq!(
            fees(69..100, 500),
            ["trunk 6 x 31 = 6", "number 1 x 62 = 2"],
            "a whole month costs the fee"
        );
        // 6 × 20/30, 9 × 10/30, and (2 × 10 + 3 × 20) / 30.
        assert_eq!(
            fees(100..130, 500),
            [
                "trunk 6 x 20 = 4",
                "trunk 9 x 10 = 3",
                "number 1 x 80 = 2.666667"
            ]
        );
        assert_eq!(
            fees(100..130, 102),
            ["trunk 6 x 3 = 0.6", "number 1 x 6 = 0.2"],
            "today counts"
        );
        assert!(fees(10..40, 500).is_empty() && fees(160..190, 500).is_empty());
    }
}
