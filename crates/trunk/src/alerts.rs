//! The thresholds of alerts about a tenant's money.

use crate::resource::{Money, Tenant};

impl Tenant {
    /// The cost of an hour above which its spending is unusual, given its usual dearest hour of a day.
    pub fn spending_threshold(&self, usual: Money) -> Option<Money> {
        Some(
            self.spending_alert?
                .max(Money(usual.0.saturating_mul(self.spending_factor.into()))),
        )
    }
}
