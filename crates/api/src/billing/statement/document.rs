//! A statement as the API gives it. Amounts are decimal numbers in text.
//!
//! Closed statements are stored in this form, so a new field must be optional.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What a tenant has used, owes and paid in one month. Taxes are not included.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct Statement {
    /// Present once the month is closed. The numbers of all tenants' statements follow each other from 1
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) number: Option<u64>,
    /// When the month was closed
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) closed_at: Option<String>,
    /// The provider's name, once the month is closed
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) provider: Option<String>,
    pub(super) tenant: String,
    /// Its id, which no other tenant of that name has
    pub(super) tenant_id: String,
    pub(super) display_name: Option<String>,
    pub(super) reference: Option<String>,
    /// 2026-12
    pub(super) month: String,
    pub(super) zone: String,
    /// Whether the month is not over, so that the figures still change
    pub(super) provisional: bool,
    /// If set, calls, fees or payments before this time may be missing
    pub(super) complete_since: Option<String>,
    pub(super) fees: Vec<StatementFee>,
    pub(super) usage: Vec<StatementUsage>,
    pub(super) payments: Vec<StatementPayment>,
    /// One-off charges and credits; left out if there are none
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) adjustments: Vec<StatementAdjustment>,
    /// One for each currency
    pub(super) totals: Vec<StatementTotal>,
    /// Null unless the tenant has `credit`, and has had it for all charged calls since the month began
    pub(super) balance: Option<StatementBalance>,
    /// The answered calls, if the month was closed with them
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) calls: Option<Vec<StatementCall>>,
}

/// An answered call, with the fields of its record.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct StatementCall {
    pub(super) id: String,
    pub(super) answered_at: String,
    /// in, out or forward
    pub(super) direction: String,
    pub(super) from: Option<String>,
    pub(super) to: String,
    pub(super) destination: Option<String>,
    pub(super) duration_ms: u64,
    pub(super) billed_s: Option<u64>,
    pub(super) amount: Option<String>,
    pub(super) currency: Option<String>,
}

/// A recurring fee.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct StatementFee {
    /// trunk or number
    pub(super) item: String,
    pub(super) tariff: String,
    /// The fee of one for a whole month
    pub(super) monthly: String,
    /// The sum over the month's days of how many there were
    pub(super) days: u64,
    pub(super) amount: String,
    pub(super) currency: String,
}

/// The answered calls to one destination.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct StatementUsage {
    pub(super) destination: Option<String>,
    /// in, out or forward
    pub(super) direction: String,
    pub(super) calls: u64,
    /// Those of them for which the tariff has no rate
    pub(super) unrated: u64,
    pub(super) billed_s: u64,
    pub(super) amount: Option<String>,
    pub(super) currency: Option<String>,
}

/// A payment, or below zero a refund.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct StatementPayment {
    pub(super) id: String,
    /// In the statement's zone
    pub(super) date: String,
    pub(super) amount: String,
    pub(super) currency: String,
}

/// A one-off charge, or below zero a credit.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct StatementAdjustment {
    pub(super) id: String,
    /// When it was entered, in the statement's zone
    pub(super) date: String,
    pub(super) description: String,
    pub(super) amount: String,
    pub(super) currency: String,
}

/// The month's sums in one currency.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct StatementTotal {
    pub(super) currency: String,
    pub(super) fees: String,
    pub(super) calls: String,
    /// One-off charges less credits; left out if there are none
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) adjustments: Option<String>,
    /// Fees, calls and adjustments
    pub(super) total: String,
    pub(super) paid: String,
    /// `total`, rounded half away from zero to the currency's minor unit, such as cents
    pub(super) total_minor: i64,
    /// The same as a decimal number
    pub(super) total_rounded: String,
}

/// The balance that pays for calls: `closing` is `opening` plus `paid` less `calls`. Fees are not taken from it.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct StatementBalance {
    pub(super) currency: String,
    pub(super) opening: String,
    pub(super) paid: String,
    pub(super) calls: String,
    pub(super) closing: String,
}
