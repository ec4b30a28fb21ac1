//! Ends the calls of trunks and tenants that are suspended with `hang_up`. Each node does this from the replicated
//! resources, so it also happens to a call that it takes over later.

use std::collections::BTreeSet;

use call::{CallId, CallRecord, Input, Side};
use trunk::{Party, Resources};

use crate::calls::actor::call::Msg;
use crate::calls::dispatcher::Dispatcher;
use crate::site::Site;

/// Decides when this node's calls are examined: at once after a change or a takeover, then less and less often.
#[derive(Default)]
pub(crate) struct SuspendedCalls {
    /// The version of the resources and the count of restored calls.
    seen: (u64, u64),
    /// The maintenance ticks since either has changed.
    ticks: u64,
}

impl SuspendedCalls {
    /// Runs at each maintenance tick.
    pub(crate) fn tick(&mut self, site: &Site, calls: &Dispatcher) {
        let resources = site.cluster.resources();
        if !resources.suspensions().ends_any_calls() {
            return;
        }
        let restored = site
            .metrics
            .restored
            .load(std::sync::atomic::Ordering::Relaxed);
        let current = (resources.version, restored);
        if self.seen != current {
            self.seen = current;
            self.ticks = 0;
        }
        self.ticks += 1;
        // Later rounds find calls that were screened before the suspension and committed after it.
        if !self.ticks.is_power_of_two() && !self.ticks.is_multiple_of(TICKS_MAX) {
            return;
        }
        let records: Vec<_> = calls
            .ids()
            .into_iter()
            .filter_map(|id| site.cluster.record(id))
            .collect();
        let emergencies = records.iter().filter(|record| record.admit.emergency);
        let transferred: BTreeSet<CallId> = emergencies
            .filter_map(|record| Some(record.admit.facts.link?.call))
            .collect();
        for record in &records {
            if must_end(record, &resources) && !transferred.contains(&record.id) {
                calls.send(record.id, Msg::input(Input::Hangup("suspended")));
            }
        }
    }
}

/// Whether a call involves a trunk or tenant that is suspended with `hang_up`. Emergency calls are exempt.
fn must_end(record: &CallRecord, resources: &Resources) -> bool {
    let last = record.attempts.last();
    let forwarded = last.and_then(|attempt| attempt.forwarded.as_deref());
    // A transfer gives a side another party, while the first one may still pay.
    let present = [Side::Ingress, Side::Egress].map(|side| record.party(side));
    let parties = [
        Some(&record.admit.party),
        last.map(|attempt| &attempt.party),
    ]
    .into_iter()
    .chain(present)
    .flatten();
    let mut trunks = parties
        .filter_map(Party::trunk)
        .chain(forwarded.map(|leg| &leg.trunk));
    // The tenant pays on if its trunk is deleted during the call.
    let payers = [
        record.admit.plan.tenant.as_ref(),
        forwarded.and_then(|leg| leg.tenant.as_ref()),
    ];
    let suspensions = resources.suspensions();
    let is_suspended = trunks.any(|trunk| suspensions.ends_calls_of(trunk))
        || payers
            .into_iter()
            .flatten()
            .any(|tenant| suspensions.ends_calls_of_tenant(tenant));
    if !is_suspended || record.admit.emergency {
        return false;
    }
    !forwarded.is_some_and(|leg| trunk::DialPlan::is_emergency(resources, &leg.trunk, &leg.called))
}

/// The most ticks between two rounds.
const TICKS_MAX: u64 = 64;
