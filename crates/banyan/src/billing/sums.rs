//! Rounds the sums in a table to the decimals of their currency. JSON and CSV keep the exact ones.

use serde_json::Value;
use trunk::Sum;

/// Rounds the sums of a tenant's balance. A payment is no sum, and stays as it was entered.
pub fn round_balance(balance: &mut Value) {
    for key in [
        "balance",
        "credit",
        "set_aside",
        "free",
        "spent_last_hour",
        "spent_last_day",
    ] {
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
