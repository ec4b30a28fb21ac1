//! I-1, the rates: a trunk's windows count each call that was admitted, once. A run is shorter than a day, so its
//! day's window must hold every call that it ever admitted.

use std::collections::BTreeSet;
use std::time::Duration;

use call::CallRecord;
use cluster::State;
use node::NodeHandle;
use trunk::Scope;

use super::{Invariant, View, unseen_cdrs};
use crate::checks::conversations;
use crate::world::fault::Kind;
use crate::world::plan::redirects::forwarder;
use crate::world::plan::variety::Variety;
use crate::world::plan::{Plan, trunk_name};
use crate::world::sip_text::number_in;

/// The rates of I-1, when all calls have ended and their CDRs are known. Emergency calls do not count.
#[derive(Debug)]
pub struct CountedOnce {
    variety: Variety,
    /// Whether most clocks may be wrong by days. Only they measure an outage of all nodes, which may then end the window.
    may_misjudge_outages: bool,
    /// The numbers of all CDRs that were checked.
    seen: BTreeSet<u64>,
    /// The numbers of the CDRs of admitted calls: a refused call has no attempts.
    admitted: BTreeSet<u64>,
    /// Those of calls that another trunk has forwarded.
    forwarded: BTreeSet<u64>,
    /// The trunks that forward calls.
    forwarders: BTreeSet<trunk::Name>,
}

impl CountedOnce {
    /// Creates the check for a plan.
    pub fn new(plan: &Plan) -> CountedOnce {
        let wrong_clocks = plan
            .faults
            .iter()
            .filter(|fault| fault.kind == Kind::ClockWrong)
            .count();
        CountedOnce {
            variety: plan.variety,
            may_misjudge_outages: wrong_clocks as u64 * 2 > plan.nodes,
            seen: BTreeSet::new(),
            admitted: BTreeSet::new(),
            forwarded: BTreeSet::new(),
            forwarders: [forwarder()].into(),
        }
    }

    fn observe(&mut self, state: &State) {
        for (number, cdr) in state.cdrs() {
            let trunk = cdr.trunk.as_ref().map_or("", trunk::Name::as_str);
            let texts = (trunk, &*cdr.facts.to, &*cdr.reason);
            self.count(
                number,
                texts,
                !cdr.attempts.is_empty(),
                cdr.linked.is_some(),
            );
        }
    }

    fn read(&mut self, node: &NodeHandle) {
        for (number, cdr) in unseen_cdrs(node, |number| self.seen.contains(&number)) {
            let text = |field: &str| cdr[field].as_str().unwrap_or_default();
            let has_tried = cdr["attempts"]
                .as_array()
                .is_some_and(|attempts| !attempts.is_empty());
            self.count(
                number,
                (text("trunk"), text("to"), text("reason")),
                has_tried,
                !cdr["linked_id"].is_null(),
            );
        }
    }

    fn count(
        &mut self,
        number: u64,
        (trunk, to, reason): (&str, &str, &str),
        has_tried: bool,
        is_linked: bool,
    ) {
        self.seen.insert(number);
        // A redirect forwards an emergency call to a longer number, which is an ordinary one.
        let is_emergency = !is_linked
            && number_in(to.as_bytes()).is_some_and(|number| self.variety.is_emergency(number));
        // A tenant's call to a deleted number leaves by a gateway of plain calls, whose redirect may forward it.
        let is_plain = number_in(to.as_bytes())
            .and_then(crate::world::plan::numbers::conversation_of)
            .is_none();
        // The attempts of a call that was lost with its shard are unknown.
        if (has_tried || reason.ends_with("lost with most of its nodes"))
            && !is_emergency
            && !conversations::is_name(trunk)
            && (is_plain || trunk == forwarder().as_str())
        {
            let numbers = if is_linked {
                &mut self.forwarded
            } else {
                &mut self.admitted
            };
            numbers.insert(number);
            if is_linked {
                self.forwarders.extend(trunk::Name::new(trunk).ok());
            }
        }
    }
}

fn compare(ended: &BTreeSet<u64>, counted: u32, live: usize) -> Option<String> {
    let admitted = ended.len() + live;
    (counted as usize != admitted)
        .then(|| format!("{admitted} calls were admitted, {counted} count"))
}

/// Whether a trunk has forwarded a call.
fn is_forwarded(record: &CallRecord) -> bool {
    record
        .attempts
        .iter()
        .any(|attempt| attempt.forwarded.is_some())
}

impl Invariant for CountedOnce {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        for node in view.changed {
            node.cluster().read(|state| self.observe(state));
        }
        None
    }

    fn end(&mut self, view: &View<'_>) -> Option<String> {
        self.inspect(view);
        for node in view.nodes {
            self.read(node);
        }
        let day = |state: &State, trunk| state.usage(&Scope::Trunk(trunk)).day;
        view.nodes.iter().find_map(|node| {
            node.cluster().read(|state| {
                let outages = state
                    .calendar()
                    .with_outages(state.time())
                    .since(state.time());
                if self.may_misjudge_outages && outages > Duration::from_secs(23 * 3_600) {
                    return None;
                }
                let live = state
                    .calls()
                    .filter(|record| !record.admit.emergency)
                    .count();
                let own = compare(&self.admitted, day(state, trunk_name()), live);
                let live = state.calls().filter(|record| is_forwarded(record)).count();
                let counted = self
                    .forwarders
                    .iter()
                    .map(|trunk| day(state, trunk.clone()))
                    .sum();
                own.or_else(|| compare(&self.forwarded, counted, live))
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn i1_a_tenants_call_counts_only_at_the_trunk_that_forwards_it() {
        let mut check = CountedOnce::new(&Plan::default());
        check.count(1, ("tenant-west", "+3130999020001", ""), true, false);
        check.count(2, ("forwarder", "+31309990200011", ""), true, true);
        assert!(check.admitted.is_empty());
        assert_eq!(check.forwarded, BTreeSet::from([2]));
    }

    #[test]
    fn i1_a_call_that_counts_twice_or_not_at_all_is_found() {
        let ended = [1, 2, 4].into();
        assert_eq!(compare(&ended, 3, 0), None);
        assert_eq!(compare(&ended, 4, 1), None);
        assert!(compare(&ended, 4, 0).is_some());
        assert!(compare(&ended, 2, 0).is_some());
    }
}
