//! Counts of live calls, maintained incrementally. Readers of the state block `apply`, and a dashboard polls every
//! second, so it can't scan a hundred thousand records. Not stored, since it follows from the calls.

use std::collections::BTreeMap;

use record::HomeId;
use trunk::Name;

use super::LiveCall;

/// The live calls in numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LiveCallCounts {
    by_home: BTreeMap<HomeId, usize>,
    /// By their tenant, and whether they were answered.
    by_tenant: BTreeMap<(Option<Name>, bool), usize>,
}

impl LiveCallCounts {
    /// The total number of calls.
    pub fn all(&self) -> usize {
        self.by_home.values().sum()
    }

    /// The number of calls of a home.
    pub fn of_home(&self, home: HomeId) -> usize {
        self.by_home.get(&home).copied().unwrap_or(0)
    }

    /// The numbers of ringing and of answered calls of the selected tenants.
    pub fn of_tenants(&self, is_selected: impl Fn(Option<&Name>) -> bool) -> [usize; 2] {
        [false, true].map(|wanted| {
            let counts = |(tenant, is_answered): &(Option<Name>, bool)| {
                *is_answered == wanted && is_selected(tenant.as_ref())
            };
            self.by_tenant
                .iter()
                .filter(|(key, _)| counts(key))
                .map(|(_, count)| count)
                .sum()
        })
    }

    /// Adds a call to the counts.
    pub(super) fn add(&mut self, call: LiveCall<'_>) {
        *self.by_home.entry(call.home()).or_default() += 1;
        *self.by_tenant.entry(tenant_of(call)).or_default() += 1;
    }

    /// Moves a call between the counts after its home or its answered state has changed.
    pub(super) fn update(&mut self, call: LiveCall<'_>, old_home: HomeId, was_answered: bool) {
        if (old_home, was_answered) != (call.home(), call.answered_at().is_some()) {
            decrement(&mut self.by_home, &old_home);
            decrement(&mut self.by_tenant, &(call.tenant().cloned(), was_answered));
            self.add(call);
        }
    }

    /// Removes a call from the counts.
    pub(super) fn remove(&mut self, call: LiveCall<'_>) {
        decrement(&mut self.by_home, &call.home());
        decrement(&mut self.by_tenant, &tenant_of(call));
    }
}

fn tenant_of(call: LiveCall<'_>) -> (Option<Name>, bool) {
    (call.tenant().cloned(), call.answered_at().is_some())
}

fn decrement<K: Ord>(counts: &mut BTreeMap<K, usize>, key: &K) {
    debug_assert!(counts.contains_key(key), "every live call is counted");
    match counts.get_mut(key) {
        Some(count @ 2..) => *count -= 1,
        _ => {
            counts.remove(key);
        }
    }
}
