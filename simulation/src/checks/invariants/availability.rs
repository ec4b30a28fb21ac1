//! I-47: no running node is unavailable without reason for over 5 s. If it can reach a leader that serves, it serves
//! too or reports why not.

use std::collections::BTreeMap;
use std::time::Duration;

use call::NodeId;
use machine::Instant;
use node::NodeHandle;

use super::{Invariant, View};

/// I-47, checked against the readiness that nodes report.
#[derive(Debug, Default)]
pub struct NodesAreAvailable {
    /// Since when a node has neither served nor given a reason that holds.
    since: BTreeMap<u64, Instant>,
}

impl NodesAreAvailable {
    fn observe(&mut self, at: Instant, node: u64, excuse: Option<&str>) -> Option<String> {
        let Some(reported) = excuse else {
            self.since.remove(&node);
            return None;
        };
        let since = *self.since.entry(node).or_insert(at);
        (at.since(since) > UNAVAILABLE_MAX).then(|| {
            let reported = if reported.is_empty() {
                "nothing"
            } else {
                reported
            };
            format!("node {node} reaches a leader but does not serve, and reports: {reported}")
        })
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
        self.since.retain(|node, _| view.up.contains(node));
        view.up.iter().find_map(|id| {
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
            self.observe(
                view.at,
                *id,
                reported.filter(|reason| reaches_leader && !is_valid_reason(reason)),
            )
        })
    }
}

const UNAVAILABLE_MAX: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn i47_unavailability_without_a_valid_reason_is_found_after_five_seconds() {
        let at = |ms| Instant::ZERO + Duration::from_millis(ms);
        let mut invariant = NodesAreAvailable::default();
        assert_eq!(invariant.observe(at(0), 1, Some("")), None);
        assert_eq!(
            invariant.observe(at(4_000), 1, None),
            None,
            "it serves for a moment"
        );
        assert_eq!(invariant.observe(at(4_010), 1, Some("")), None);
        assert_eq!(invariant.observe(at(9_000), 1, Some("")), None);
        assert!(invariant.observe(at(9_020), 1, Some("")).is_some());
        assert!(is_valid_reason("the node drains") && !is_valid_reason("the node starts"));
    }
}
