//! The thresholds of alerts about a tenant's money.

use crate::model::resource::{Money, Tenant};

impl Tenant {
    /// The hourly cost above which spending is unusual, given the usual cost of a day's most expensive hour.
    pub fn spending_threshold(&self, usual: Money) -> Option<Money> {
        let threshold = self.spending_alert?;
        let unusual = Money(usual.0.saturating_mul(self.spending_factor.into()));
        Some(threshold.max(unusual))
    }
}
