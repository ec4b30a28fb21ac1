//! The state of the hooks that move the addresses of floating homes.

use std::collections::BTreeMap;

use call::NodeId;
use env::{HookAction, HookPhase};
use node::{HookReport, NodeHandle};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The last run of a home's hook on one node.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct HookRow {
    pub node: u64,
    pub address: String,
    /// add or del
    pub action: String,
    /// running, done, failed or cancelled
    pub state: String,
    /// When the run began
    pub since: String,
    /// How long it took, or has taken so far
    pub elapsed_ms: u64,
    /// Why the action last failed; it stays while the action is retried
    pub error: Option<String>,
    /// All of this in one line
    pub summary: String,
}

/// The hook reports of all nodes.
pub(crate) struct Hooks(BTreeMap<NodeId, Vec<HookReport>>);

impl Hooks {
    pub(crate) fn of(node: &NodeHandle) -> Hooks {
        Hooks(node.hooks())
    }

    /// The holder's run for a home, and the runs of other nodes that have not ended or have failed. Of a home's several
    /// addresses, one that has failed is shown first, and then one that still moves.
    pub(crate) fn rows(
        &self,
        home: &str,
        holder: Option<NodeId>,
    ) -> (Option<HookRow>, Vec<HookRow>) {
        let mut own = None;
        let mut others = Vec::new();
        for (node, reports) in &self.0 {
            let runs = reports.iter().filter(|report| report.home == home);
            match runs
                .max_by_key(|report| (report.error.is_some(), report.phase == HookPhase::Running))
            {
                Some(report) if Some(*node) == holder => own = Some(row(*node, report)),
                Some(report) if matches!(report.phase, HookPhase::Running | HookPhase::Failed) => {
                    others.push(row(*node, report));
                }
                _ => {}
            }
        }
        (own, others)
    }

    /// The numbers of a node's addresses whose `add` runs for the first time, and whose `add` has failed.
    pub(crate) fn count_pending_and_failed(&self, node: NodeId) -> (usize, usize) {
        let adds = || {
            self.0
                .get(&node)
                .into_iter()
                .flatten()
                .filter(|report| report.action == HookAction::Add)
        };
        let running =
            adds().filter(|report| report.phase == HookPhase::Running && report.error.is_none());
        (
            running.count(),
            adds().filter(|report| report.error.is_some()).count(),
        )
    }
}

fn row(node: NodeId, report: &HookReport) -> HookRow {
    let action = report.action.word();
    let state = report.phase.word();
    let seconds = report.elapsed.as_secs_f64();
    let summary = match (report.phase, &report.error) {
        (HookPhase::Running, None) => format!("{action} running for {seconds:.0} s"),
        (HookPhase::Running, Some(error)) => {
            format!("{action} running again for {seconds:.0} s; {error}")
        }
        (HookPhase::Failed, Some(error)) => format!("{action} failed: {error}"),
        _ => format!("{action} {state} after {seconds:.1} s"),
    };
    HookRow {
        node: node.0,
        address: report.address.to_string(),
        action: action.to_owned(),
        state: state.to_owned(),
        since: report.began.to_rfc3339(),
        elapsed_ms: u64::try_from(report.elapsed.as_millis()).unwrap_or(u64::MAX),
        error: report.error.clone(),
        summary,
    }
}
