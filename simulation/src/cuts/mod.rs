//! Call flows, and the plans that cut them: a node of the calls fails after one of their messages or commits.

mod moments;
mod variant;

use std::time::Duration;

use serde::{Deserialize, Serialize};

pub(crate) use moments::MomentCounter;
pub use moments::{Moment, Passed};
pub(crate) use variant::Variant;

use crate::Plan;
use crate::conversations::{Features, Played};
use crate::fault::{Fault, Kind, Who};

/// The part of a plan that makes it a call flow. A run of such a plan counts the moments of its calls.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct CallFlow {
    /// Messages that a run without faults must have in this order, such as `200 INVITE to Caller0`.
    pub shows: Vec<String>,
    /// Features that must take effect in such a run.
    #[serde(with = "crate::stored::text")]
    pub features: Features,
    /// Whether no shard may admit its calls. Otherwise one must, if there are shards.
    pub main_group_only: bool,
    /// The moment at which the plan's only fault begins. The fault's own start tells the checks when that is.
    pub cut_after: Option<Moment>,
}

/// The faults with which each moment is tried: a node is killed, drained, and cut off from the other nodes.
pub(crate) const FAULTS: [Kind; 3] = [Kind::Crash, Kind::DrainAndResume, Kind::Isolation];

/// The clause of a run that has not tested what its plan claims.
pub(crate) const CLAUSE: &str = "a call flow does what its plan describes";

/// The moment after which a plan's fault begins, if it has such a fault.
pub(crate) fn cut_after(plan: &Plan) -> Option<Moment> {
    plan.faults.first()?;
    plan.call_flow.as_ref()?.cut_after
}

/// The nodes that fail in turn: the holder of the floating home, and the node that carries its calls if that is another.
pub(crate) fn victims(plan: &Plan) -> Vec<Who> {
    let carrying = plan.carrying_node.map(Who::Node);
    std::iter::once(Who::Holder).chain(carrying).collect()
}

/// The plan in which a fault follows one of the moments that a run of `uncut` has passed.
pub(crate) fn cut(uncut: &Plan, kind: Kind, who: Who, passed: &Passed) -> Plan {
    // Parties wait while a fault lasts, so it must not begin for them before they have sent that message.
    let from = passed.at + Duration::from_micros(1);
    let until = passed.at + FAULT_LASTS;
    let mut plan = uncut.clone();
    plan.faults = vec![Fault {
        kind,
        from,
        until,
        who,
        amount: 0,
    }];
    plan.calm = plan.calm.max(until);
    plan.call_flow.get_or_insert_default().cut_after = Some(passed.moment);
    plan
}

/// Describes what a run has left out of its call flow.
pub(crate) fn find_omission(plan: &Plan, moments: &[Passed], played: &[Played]) -> Option<String> {
    let flow = plan.call_flow.as_ref()?;
    if !plan.faults.is_empty() {
        let cut = flow.cut_after?;
        let is_reached = moments.iter().any(|passed| passed.moment == cut);
        return (!is_reached).then(|| format!("{cut} does not come before the end of its fault"));
    }
    let mut rest = moments.iter();
    for message in &flow.shows {
        if !rest.any(|passed| passed.what == *message) {
            return Some(format!("`{message}` is missing, or out of order"));
        }
    }
    for feature in &flow.features.0 {
        if !played.iter().any(|one| one.features.has(*feature)) {
            return Some(format!("`{}` takes no effect", feature.name()));
        }
    }
    let needs_shard = plan.shard_size > 0 && !flow.main_group_only;
    match (needs_shard, moments.iter().any(Passed::is_in_shard)) {
        (true, false) => Some("no call is in a shard".to_owned()),
        (false, true) => Some("a call is in a shard".to_owned()),
        _ => None,
    }
}

/// Long enough for a takeover and the checks of the peers that follow it.
const FAULT_LASTS: Duration = Duration::from_secs(3);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::FIRST;

    #[test]
    fn a_run_that_leaves_out_a_part_of_its_flow_is_reported() {
        let moments = [(1, "INVITE"), (2, "BYE")].map(|(number, what)| Passed {
            moment: Moment::Message(number),
            at: FIRST,
            what: what.to_owned(),
        });
        let check = |text: &str| {
            let plan = toml::from_str(text).expect("a plan");
            find_omission(&plan, &moments, &[]).unwrap_or_default()
        };
        let crash = "faults = ['crash 4000-5000 ms holder']\ncall_flow.cut_after";
        assert_eq!(check("call_flow.shows = ['INVITE', 'BYE']"), "");
        assert_eq!(check(&format!("{crash}.message = 2")), "");
        assert!(check(&format!("{crash}.commit = 2")).contains("commit 2 does not come"));
        assert!(check("call_flow.shows = ['BYE', 'INVITE']").contains("`INVITE` is missing"));
        assert!(check("call_flow.features = 'queue'").contains("`queue` takes no effect"));
        assert!(check("shard_size = 3\ncall_flow = {}").contains("no call is in a shard"));
    }
}
