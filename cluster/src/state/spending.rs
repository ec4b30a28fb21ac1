//! What tenants with a spending cap have spent in the last hour and the last 24 hours.

use std::collections::VecDeque;

use imbl::OrdMap;
use machine::ClusterTime;
use serde::{Deserialize, Serialize};
use trunk::{Money, Name};

/// The minutes of an hour.
pub(super) const HOUR: u64 = 60;
/// The minutes of a day.
pub(super) const DAY: u64 = 24 * HOUR;

/// The charges of one tenant.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Spent {
    /// The sum of all, modulo 2^64.
    total: u64,
    /// Each recent minute with a charge, and `total` before it.
    minutes: VecDeque<(u64, u64)>,
}

/// The charges of all.
#[derive(Clone, Debug, Default)]
pub(super) struct Spending {
    /// The current minute of cluster time.
    minute: u64,
    tenants: OrdMap<Name, Spent>,
}

impl Spending {
    pub(super) const fn set_time(&mut self, now: ClusterTime) {
        self.minute = now.0 / 60_000;
    }

    pub(super) fn add(&mut self, tenant: &Name, amount: Money) {
        let minute = self.minute;
        let spent = self.tenants.entry(tenant.clone()).or_default();
        if spent.minutes.back().is_none_or(|(last, _)| *last < minute) {
            spent.minutes.retain(|(at, _)| at + DAY >= minute);
            spent.minutes.push_back((minute, spent.total));
        }
        spent.total = spent.total.wrapping_add(amount.0);
    }

    /// The charges of the current minute and of so many before it.
    pub(super) fn within(&self, tenant: &Name, minutes: u64) -> Money {
        let Some(spent) = self.tenants.get(tenant) else {
            return Money(0);
        };
        let first = spent
            .minutes
            .partition_point(|(at, _)| at + minutes < self.minute);
        Money(
            spent
                .minutes
                .get(first)
                .map_or(0, |(_, before)| spent.total.wrapping_sub(*before)),
        )
    }

    pub(super) fn remove(&mut self, tenant: &Name) {
        self.tenants.remove(tenant);
    }

    pub(super) fn put(&mut self, tenant: Name, spent: Spent) {
        self.tenants.insert(tenant, spent);
    }

    pub(super) fn into_rows(self) -> impl Iterator<Item = (Name, Spent)> + Send {
        self.tenants.into_iter()
    }
}
