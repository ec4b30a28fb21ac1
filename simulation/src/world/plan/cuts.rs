//! Call flows, and the plans that cut them: a node of the calls fails after one of their messages or commits.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::Plan;
use crate::world::fault::{Fault, Kind, Who};
use crate::world::moments::{Moment, Passed};
use crate::world::plan::script::Features;

/// The part of a plan that makes it a call flow. A run of such a plan counts the moments of its calls.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct CallFlow {
    /// Messages that a run without faults must have in this order, such as `200 INVITE to Caller0`.
    pub shows: Vec<String>,
    /// Features that must take effect in such a run.
    #[serde(with = "crate::world::plan::stored::text")]
    pub features: Features,
    /// Whether no shard may admit its calls. Otherwise one must, if there are shards.
    pub main_group_only: bool,
    /// The moment at which the plan's only fault begins. The fault's own start tells the checks when that is.
    pub cut_after: Option<Moment>,
}

/// The faults with which each moment is tried: a node is killed, drained, and cut off from the other nodes.
pub(crate) const FAULTS: [Kind; 3] = [Kind::Crash, Kind::DrainAndResume, Kind::Isolation];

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

/// Long enough for a takeover and the checks of the peers that follow it.
const FAULT_LASTS: Duration = Duration::from_secs(3);
