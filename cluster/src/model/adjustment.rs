//! One-off charges and credits on statements.

use machine::WallTime;
use serde::{Deserialize, Serialize};
use trunk::{Sum, TenantId};

/// A charge or credit on the statement of one month. It never changes. Since version 17.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Adjustment {
    /// The tenant.
    pub tenant: TenantId,
    /// Unique for that tenant, so that a repeated one counts once.
    pub id: String,
    /// The month of its statement, as `2026-12`.
    pub month: String,
    /// Below zero for a credit.
    pub amount: Sum,
    /// ISO 4217.
    pub currency: String,
    /// The text on the statement.
    pub description: String,
    /// When it was entered.
    pub at: WallTime,
}
