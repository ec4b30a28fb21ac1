//! I-1, the paid legs: a trunk never has more legs to carriers than `limits.paid_legs`. They are counted by the parties of
//! the live calls, not by their slots.

use std::collections::BTreeSet;

use call::Side;
use cluster::{LiveCall, State};
use trunk::Name;

use super::{Invariant, View};

/// The check. No world changes this limit.
#[derive(Debug)]
pub(super) struct PaidLegs;

/// The number of legs to carriers that a trunk has started and pays for.
fn paid_legs(state: &State, trunk: &Name) -> u32 {
    let is_paid = |call: &LiveCall<'_>| match call {
        LiveCall::Summary(summary) => summary.callee.trunk().is_none(),
        LiveCall::Full(record) => {
            let is_at_carrier = record
                .party(Side::Egress)
                .is_some_and(|party| party.trunk().is_none());
            let is_own = record
                .attempts
                .last()
                .is_some_and(|tried| tried.forwarded.is_none());
            is_at_carrier && is_own && !record.admit.emergency
        }
    };
    state
        .live()
        .iter()
        .filter(|call| call.parties().0.trunk() == Some(trunk))
        .filter(is_paid)
        .count() as u32
}

fn excess(state: &State) -> Option<String> {
    let live = state.live();
    let trunks: BTreeSet<&Name> = live
        .iter()
        .filter_map(|call| call.parties().0.trunk())
        .collect();
    trunks.into_iter().find_map(|trunk| {
        let limit = state.resources().trunks.get(trunk)?.limits.paid_legs?;
        let legs = paid_legs(state, trunk);
        (legs > limit).then(|| format!("{trunk} has {legs} legs to carriers, and may have {limit}"))
    })
}

impl Invariant for PaidLegs {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        view.changed
            .iter()
            .find_map(|node| node.cluster().read(excess))
    }
}
