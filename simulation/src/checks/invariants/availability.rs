//! I-47: no running node is unavailable without reason for over 5 s. If it can reach a leader that serves, it serves
//! too or reports why not.

use std::collections::BTreeMap;
use std::time::Duration;

use call::NodeId;
use node::NodeHandle;

use super::grace_period::GracePeriod;
use super::{Invariant, View};

/// I-47, checked against the readiness that nodes report.
pub struct NodesAreAvailable(GracePeriod<u64>);

impl Default for NodesAreAvailable {
    fn default() -> Self {
        Self(GracePeriod::new(Duration::from_secs(5)))
    }
}

/// Whether a reason for not serving is valid even though a serving leader is reachable.
fn is_valid_reason(reason: &str) -> bool {
    ![
        "the node starts",
        "the log has failed",
        "no majority of the nodes can be reached",
        "",
    ]
    .contains(&reason)
}

impl Invariant for NodesAreAvailable {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        let leads = |handle: &&NodeHandle| handle.cluster().leads().is_some() && handle.is_ready();
        let leading = view.nodes.iter().find(leads).map(NodeHandle::cluster);
        let leader = leading.map(|cluster| cluster.node().0);
        // A node that is not, or not yet, a member has nothing to serve.
        let is_non_member = |id: u64| {
            leading.is_some_and(|leader| leader.read(|state| state.node(NodeId(id)).is_none()))
        };
        let mut reasons = BTreeMap::new();
        for id in view.up {
            let reaches_leader = leader
                .is_some_and(|leader| leader == *id || view.links.is_link_healthy(*id, leader));
            let node = view
                .nodes
                .iter()
                .find(|node| node.cluster().node().0 == *id);
            let reported = match node {
                _ if is_non_member(*id) => None,
                Some(node) if node.is_ready() => None,
                Some(node) => Some(node.why_not_ready()),
                None => view
                    .waiting
                    .iter()
                    .find(|(waiting, _)| waiting == id)
                    .map(|(_, reason)| reason.as_str()),
            };
            if let Some(reason) =
                reported.filter(|reason| reaches_leader && !is_valid_reason(reason))
            {
                reasons.insert(*id, reason);
            }
        }
        let node = self.0.observe(view.at, reasons.keys().copied().collect())?;
        let reason = reasons[&node];
        Some(format!(
            "node {node} reaches a leader but does not serve, and reports {reason:?}"
        ))
    }
}
