//! A statement as the API gives it. Amounts are decimal numbers in text.
//!
//! Closed statements are stored in this form, so a new field must be optional.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What a tenant has used, owes and paid in one month. Taxes are not included.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct Statement {
    /// Present once the month is closed. The numbers of all tenants' statements follow each other from 1
    #[serde(skip_serializing_if = "Option::is_none")]
    pub number: Option<u64>,
    /// When the month was closed
    #[serde(skip_serializing_if = "Option::is_none")]
    pub closed_at: Option<String>,
    /// The provider's name, once the month is closed
    #[serde(skip_serializing_if = "Option::is_none")]
    pub provider: Option<String>,
    pub tenant: String,
    /// Its id, which no other tenant of that name has
    pub tenant_id: String,
    pub display_name: Option<String>,
    pub reference: Option<String>,
    /// 2026-12
    pub month: String,
    pub zone: String,
    /// Whether the month is not over, so that the figures still change
    pub provisional: bool,
    /// If set, calls, fees or payments before this time may be missing
    pub complete_since: Option<String>,
    pub fees: Vec<StatementFee>,
    pub usage: Vec<StatementUsage>,
    pub payments: Vec<StatementPayment>,
    /// One-off charges and credits; left out if there are none
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub adjustments: Vec<StatementAdjustment>,
    /// One for each currency
    pub totals: Vec<StatementTotal>,
    /// Null unless the tenant has `credit`, and has had it for all charged calls since the month began
    pub balance: Option<StatementBalance>,
    /// The answered calls, if the month was closed with them
    #[serde(skip_serializing_if = "Option::is_none")]
    pub calls: Option<Vec<StatementCall>>,
}

/// An answered call, with the fields of its record.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct StatementCall {
    pub id: String,
    pub answered_at: String,
    /// in, out or forward
    pub direction: String,
    pub from: Option<String>,
    pub to: String,
    pub destination: Option<String>,
    pub duration_ms: u64,
    pub billed_s: Option<u64>,
    pub amount: Option<String>,
    pub currency: Option<String>,
}

/// A recurring fee.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct StatementFee {
    /// trunk or number
    pub item: String,
    pub tariff: String,
    /// The fee of one for a whole month
    pub monthly: String,
    /// The sum over the month's days of how many there were
    pub days: u64,
    pub amount: String,
    pub currency: String,
}

/// The answered calls to one destination.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct StatementUsage {
    pub destination: Option<String>,
    /// in, out or forward
    pub direction: String,
    pub calls: u64,
    /// Those of them for which the tariff has no rate
    pub unrated: u64,
    pub billed_s: u64,
    pub amount: Option<String>,
    pub currency: Option<String>,
}

/// A payment, or below zero a refund.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct StatementPayment {
    pub id: String,
    /// In the statement's zone
    pub date: String,
    pub amount: String,
    pub currency: String,
}

/// A one-off charge, or below zero a credit.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct StatementAdjustment {
    pub id: String,
    /// When it was entered, in the statement's zone
    pub date: String,
    pub description: String,
    pub amount: String,
    pub currency: String,
}

/// The month's sums in one currency.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct StatementTotal {
    pub currency: String,
    pub fees: String,
    pub calls: String,
    /// One-off charges less credits; left out if there are none
    #[serde(skip_serializing_if = "Option::is_none")]
    pub adjustments: Option<String>,
    /// Fees, calls and adjustments
    pub total: String,
    pub paid: String,
    /// `total`, rounded half away from zero to the currency's minor unit, such as cents
    pub total_minor: i64,
    /// The same as a decimal number
    pub total_rounded: String,
}

/// The balance that pays for calls: `closing` is `opening` plus `paid` less `calls`. Fees are not taken from it.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct StatementBalance {
    pub currency: String,
    pub opening: String,
    pub paid: String,
    pub calls: String,
    pub closing: String,
    /// Only with `format=rounded`: what must be added to reach `closing`, if anything
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rounding: Option<String>,
}
