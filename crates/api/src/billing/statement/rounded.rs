//! A statement for people: its sums have the decimals of their currency, and its lines add up to them.

use super::document::{Statement, StatementBalance, StatementTotal};
use super::rounding::{apportion, millionths, minor_text, rounded_sum, to_minor};

/// Rounds from the top: the total is the one that is billed, its parts add up to it, and the lines to their part. Monthly
/// fees and the prices of single calls are rates, and keep their decimals.
pub(super) fn of(mut statement: Statement) -> Statement {
    for total in &mut statement.totals {
        let exact_calls = total.calls.clone();
        round_total(total);
        let currency = total.currency.as_str();

        let fees = statement.fees.iter_mut();
        let fees = fees.filter(|fee| fee.currency == currency);
        apportion(
            fees.map(|fee| &mut fee.amount).collect(),
            &total.fees,
            currency,
        );

        let usage = statement.usage.iter_mut();
        let usage = usage.filter(|row| row.currency.as_deref() == Some(currency));
        let amounts = usage.filter_map(|row| row.amount.as_mut());
        apportion(amounts.collect(), &total.calls, currency);

        let payments = statement.payments.iter_mut();
        let payments = payments.filter(|payment| payment.currency == currency);
        let amounts = payments.map(|payment| &mut payment.amount);
        apportion(amounts.collect(), &total.paid, currency);

        if let Some(sum) = &total.adjustments {
            let adjustments = statement.adjustments.iter_mut();
            let adjustments = adjustments.filter(|one| one.currency == currency);
            apportion(
                adjustments.map(|one| &mut one.amount).collect(),
                sum,
                currency,
            );
        }

        // One sum must not have two values on a page.
        if let Some(balance) = &mut statement.balance
            && balance.currency == currency
            && balance.calls == exact_calls
        {
            balance.calls.clone_from(&total.calls);
        }
    }
    if let Some(balance) = &mut statement.balance {
        round_balance(balance);
    }
    statement
}

fn round_total(total: &mut StatementTotal) {
    let mut parts = vec![&mut total.fees, &mut total.calls];
    parts.extend(&mut total.adjustments);
    apportion(parts, &total.total_rounded, &total.currency);
    total.total.clone_from(&total.total_rounded);
    total.paid = rounded_sum(&total.paid, &total.currency);
}

/// Both ends are rounded by themselves, so that a month opens as the one before has closed. What then remains is shown.
fn round_balance(balance: &mut StatementBalance) {
    let currency = balance.currency.as_str();
    let mut rest = 0;
    for (sum, sign) in [
        (&mut balance.closing, 1),
        (&mut balance.opening, -1),
        (&mut balance.paid, -1),
        (&mut balance.calls, 1),
    ] {
        *sum = rounded_sum(sum, currency);
        rest += sign * millionths(sum).unwrap_or(0);
    }
    balance.rounding = (rest != 0).then(|| minor_text(to_minor(rest, currency), currency));
}
