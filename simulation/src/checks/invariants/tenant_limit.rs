//! I-1, the tenant: its trunks together never have more channels than its `concurrent`. They are counted in the live calls,
//! not by the state's sums.

use cluster::{LiveCall, State};
use trunk::Scope;

use super::{Invariant, View};
use crate::world::plan::{prepaid, redirects, trunk_name};

/// The check. No world changes this limit.
#[derive(Debug)]
pub(super) struct TenantLimit;

impl Invariant for TenantLimit {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        view.changed
            .iter()
            .find_map(|node| node.cluster().read(excess))
    }
}

/// Whether the tenant has no room beside the tokens that `lent` gives.
pub(super) fn is_full(state: &State, lent: impl Fn(&Scope) -> u32) -> bool {
    limit(state).is_some_and(|limit| {
        let used: u32 = state.live().iter().map(channels).sum();
        used + trunks().iter().map(lent).sum::<u32>() >= limit
    })
}

fn excess(state: &State) -> Option<String> {
    let limit = limit(state)?;
    let counts =
        |call: &LiveCall<'_>| !matches!(call, LiveCall::Full(record) if record.admit.emergency);
    let used: u32 = state.live().iter().filter(counts).map(channels).sum();
    let lent: u32 = trunks()
        .iter()
        .map(|trunk| state.shards().lent(trunk))
        .sum();
    (used + lent > limit)
        .then(|| format!("the tenant uses {used} and has lent {lent} of {limit} channels"))
}

fn limit(state: &State) -> Option<u32> {
    state
        .resources()
        .tenants
        .get(&prepaid::tenant())?
        .concurrent
}

fn trunks() -> [Scope; 2] {
    [trunk_name(), redirects::forwarder()].map(Scope::Trunk)
}

fn channels(call: LiveCall<'_>) -> u32 {
    let trunks = trunks();
    call.slots()
        .iter()
        .filter(|slot| trunks.contains(&slot.scope))
        .count() as u32
}
