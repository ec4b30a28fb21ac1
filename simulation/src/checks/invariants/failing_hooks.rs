//! I-95: a floating home leaves a node whose hook fails, if another node's hook works.

use std::sync::Arc;
use std::time::Duration;

use node::NodeHandle;

use super::{Invariant, View};
use crate::world::fault::{Fault, Kind};
use crate::world::guards::Guards;
use crate::world::plan::Plan;

/// I-95, in a world with hooks.
pub(super) struct LeavesFailingHook {
    guards: Arc<Guards>,
    /// The faults that may keep a node from giving a home away.
    other_faults: Vec<Fault>,
}

impl LeavesFailingHook {
    pub(super) fn new(plan: &Plan, guards: Arc<Guards>) -> Option<LeavesFailingHook> {
        // The kinds before `Isolation` affect only the packets of calls.
        let is_other = |fault: &&Fault| {
            fault.kind >= Kind::Isolation
                && fault.kind != Kind::HookFails
                && !fault.kind.is_unnoticed()
        };
        plan.has_hooks().then(|| LeavesFailingHook {
            guards,
            other_faults: plan.faults.iter().filter(is_other).copied().collect(),
        })
    }
}

impl Invariant for LeavesFailingHook {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        let (failing, runs) = self.guards.failing_hooks().pop_first()?;
        let since = *runs.first()?;
        let overlaps = |fault: &Fault| fault.from <= view.at && since <= fault.until + AFTERMATH;
        if view.at.since(since) < LEAVES_WITHIN || self.other_faults.iter().any(overlaps) {
            return None;
        }
        let can_serve = |node: &&NodeHandle| {
            node.cluster().node().0 != failing && !node.config().is_witness && node.is_ready()
        };
        let other = view.nodes.iter().find(can_serve)?;
        // The failing node may also hold homes whose addresses it has had since before the fault.
        let unserved = other.cluster().read(|state| {
            let floating = state.homes().filter_map(|(_, home)| home.floating());
            floating.map(|home| home.address).find(|address| {
                state.version().records_failed_addresses()
                    && self.guards.receiver_of(*address) == Some(None)
            })
        })?;
        Some(format!(
            "no machine has {unserved}, {LEAVES_WITHIN:?} after the hook of node {failing} first failed"
        ))
    }
}

/// The manual's limit.
const LEAVES_WITHIN: Duration = Duration::from_secs(8);
/// The time in which a cluster is whole again after a fault or an operator's task.
const AFTERMATH: Duration = Duration::from_secs(10);
