//! A tenant's prepaid balance, its payments, and the commands that change it.

use machine::WallTime;
use record::CallId;
use serde::{Deserialize, Serialize};
use trunk::{Money, Name, Sum};

/// A tenant's balance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Balance {
    /// ISO 4217; empty until the first payment or charge.
    pub currency: String,
    /// Payments minus the cost of calls.
    pub money: Sum,
    /// The amount reserved for active calls.
    pub reserved: Money,
    /// The last payments, the newest at the end.
    pub payments: Vec<Payment>,
}

impl Balance {
    /// The amount available to spend, given the credit limit `credit`.
    pub fn free(&self, credit: Money) -> Money {
        let free = i128::from(self.money.0) + i128::from(credit.0) - i128::from(self.reserved.0);
        Money(u64::try_from(free.max(0)).unwrap_or(u64::MAX))
    }

    /// The time of its oldest payment, if earlier ones may be forgotten.
    pub fn complete_since(&self) -> Option<WallTime> {
        if self.payments.len() < PAYMENTS_MAX {
            return None;
        }
        self.payments.first().map(|payment| payment.at)
    }

    /// Whether amounts of this currency can be added and subtracted. An empty balance accepts any currency.
    pub(crate) fn accepts_currency(&self, currency: &str) -> bool {
        self.currency == currency || (self.money.0, self.reserved.0) == (0, 0)
    }
}

/// A payment or a refund.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Payment {
    /// Idempotency key: a repeated payment counts once.
    pub id: String,
    /// The amount.
    pub amount: Sum,
    /// The time, by the clock of the node that received the request.
    pub at: WallTime,
}

/// A change of a balance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BalanceOrder {
    /// A payment.
    Pay {
        /// The tenant that owns the balance.
        tenant: Name,
        /// ISO 4217.
        currency: String,
        /// The payment to record.
        payment: Payment,
    },
    /// Extends the reservations of calls that are still active.
    Renew(Vec<CallId>),
    /// Restores a tenant's balance from a backup.
    Restore(Name, Balance),
}

/// The number of a tenant's payments that are remembered, so that none counts twice.
pub(crate) const PAYMENTS_MAX: usize = 100;
