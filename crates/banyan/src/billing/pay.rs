//! `pay`: money for a tenant's balance.

use serde_json::{Value, json};

use crate::cli::PayArgs;
use crate::client::{Client, escape};
use crate::failure::Result;
use crate::output;

/// `banyan pay`.
pub fn pay(client: &Client, args: &PayArgs) -> Result {
    let body = json!({"id": args.id, "amount": args.amount, "currency": args.currency}).to_string();
    let path = format!("/v1/balances/{}", escape(&args.tenant));
    let balance = client.post(&path, "application/json", body.as_bytes())?;
    output::item("balances", &balance, args.output, &[])?;
    if balance.get("credit").is_some_and(Value::is_null) {
        eprintln!(
            "{} has no `credit` in its resource: its calls are not limited by its balance, and are not deducted from it",
            args.tenant
        );
    }
    Ok(())
}
