//! `pay`: money for a tenant's balance.

use api::request::Paid;
use api::response::BalanceRow;
use clap::Args;

use crate::cli::Format;
use crate::client::{Client, escape, typed};
use crate::failure::Result;
use crate::output;

#[derive(Debug, Args)]
pub struct PayArgs {
    /// The tenant
    pub tenant: String,
    /// The amount, such as 50 or 12.50
    #[arg(allow_negative_numbers = true)]
    pub amount: String,
    /// ISO 4217, such as EUR
    pub currency: String,
    /// A unique id for this payment, such as an invoice number
    #[arg(long, value_name = "ID")]
    pub id: String,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = Format::Table)]
    pub output: Format,
}

/// `banyan pay`.
pub fn pay(client: &Client, args: &PayArgs) -> Result {
    let paid = Paid {
        id: args.id.clone(),
        amount: args.amount.clone(),
        currency: args.currency.clone(),
    };
    let path = format!("/v1/balances/{}", escape(&args.tenant));
    let balance = client.post_json(&path, &paid)?;
    output::item("balances", &balance, args.output, &[])?;
    if typed::<BalanceRow>(&balance)?.credit.is_none() {
        eprintln!(
            "{} has no `credit` in its resource: its calls are not limited by its balance, and are not deducted from it",
            args.tenant
        );
    }
    Ok(())
}
