//! Ends the calls of trunks and tenants that are suspended with `hang_up`. Each node does this from the replicated
//! resources, so it also happens to a call that it takes over later.

use std::collections::BTreeSet;

use call::{CallId, Input, suspension};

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
            if suspension::ends(record, &resources) && !transferred.contains(&record.id) {
                calls.send(record.id, Msg::Input(Input::Hangup(suspension::REASON)));
            }
        }
    }
}

/// The most ticks between two rounds.
const TICKS_MAX: u64 = 64;
