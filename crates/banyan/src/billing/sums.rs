//! Rounds the sums in a table to the decimals of their currency. JSON and CSV keep the exact ones.

use serde_json::Value;
use trunk::Sum;

/// Rounds the sums of a tenant's balance. What is free follows from the three sums that are shown beside it.
///
/// A payment is no sum, and stays as it was entered.
pub fn round_balance(balance: &mut Value) {
    let money = round(balance, "balance", "currency");
    let credit = round(balance, "credit", "currency");
    let set_aside = round(balance, "set_aside", "currency");
    if let (Some(money), Some(credit), Some(set_aside)) = (money, credit, set_aside) {
        let free = money.0.saturating_add(credit.0).saturating_sub(set_aside.0);
        balance["free"] = Sum(free.max(0)).to_string().into();
    }
    for key in ["free", "spent_last_hour", "spent_last_day"] {
        round(balance, key, "currency");
    }
}

/// Rounds the sums of a row of usage. Its margin becomes the difference of the two that are shown.
pub fn round_usage(row: &mut Value) {
    let amount = round(row, "amount", "currency");
    let cost = round(row, "cost", "cost_currency");
    if let (Some(amount), Some(cost)) = (amount, cost)
        && row["margin"].is_string()
    {
        row["margin"] = Sum(amount.0.saturating_sub(cost.0)).to_string().into();
        round(row, "margin", "currency");
    }
}

/// Rounds one field and returns its new value, if it has an amount and a currency.
fn round(row: &mut Value, key: &str, currency_key: &str) -> Option<Sum> {
    let text = api::rounded_sum(row[key].as_str()?, row[currency_key].as_str()?);
    let sum = Sum::parse(&text);
    row[key] = text.into();
    sum
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn what_is_free_agrees_with_the_sums_that_are_shown() {
        let row = |[balance, credit, set_aside, free]: [&str; 4]| {
            json!({
                "currency": "EUR",
                "balance": balance,
                "credit": credit,
                "set_aside": set_aside,
                "free": free,
            })
        };
        for (exact, shown) in [
            (
                ["10.006", "5", "0.004", "15.002"],
                ["10.01", "5.00", "0.00", "15.01"],
            ),
            (
                ["-1.004", "5", "0.004", "3.992"],
                ["-1.00", "5.00", "0.00", "4.00"],
            ),
            (["-6", "5", "0", "0"], ["-6.00", "5.00", "0.00", "0.00"]),
        ] {
            let mut balance = row(exact);
            round_balance(&mut balance);
            assert_eq!(balance, row(shown));
        }
    }

    #[test]
    fn a_tenant_without_a_credit_limit_has_no_free_sum() {
        let mut balance = json!({"currency": "EUR", "balance": "1", "set_aside": "0"});
        round_balance(&mut balance);
        assert_eq!(balance["free"], Value::Null);
    }
}
