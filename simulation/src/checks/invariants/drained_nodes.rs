//! A drained node gives its homes away (`node drain`): with all nodes up and connected, and another that takes homes,
//! it keeps none for long.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cluster::State;
use machine::Instant;
use node::NodeHandle;

use super::minority::are_all_connected;
use super::{Invariant, Sent, View};

/// Checks this for floating homes, while no other fault is active.
#[derive(Debug, Default)]
pub struct DrainedIsEmpty {
    /// Since when a node has held homes although it is drained and nothing kept it.
    since: BTreeMap<u64, Instant>,
    /// When all replicas last had the same applied index.
    in_sync_at: Option<Instant>,
    /// The nodes that have set up a call over a stream. Their moves may wait for one that rings.
    with_streams: BTreeSet<u64>,
}

/// The nodes that are drained and hold floating homes that another node could take.
fn undrained(state: &State) -> Vec<u64> {
    let has_other_candidate = |drained_id| {
        state
            .workers()
            .any(|(id, node)| id != drained_id && node.alive && node.drained.is_none())
    };
    let holds = |id| {
        state
            .homes()
            .any(|(_, home)| home.floating().is_some() && home.holder == Some(id))
    };
    let drained = state
        .nodes()
        .filter(|(_, node)| node.alive && node.drained.is_some());
    drained
        .map(|(id, _)| id)
        .filter(|id| has_other_candidate(*id) && holds(*id))
        .map(|id| id.0)
        .collect()
}

impl DrainedIsEmpty {
    /// Takes the drained nodes that hold homes now, and reports one that has held them for too long.
    fn check_undrained(&mut self, at: Instant, undrained: &[u64]) -> Option<String> {
        self.since.retain(|node, _| undrained.contains(node));
        undrained.iter().find_map(|node| {
            let since = *self.since.entry(*node).or_insert(at);
            let ringing = if self.with_streams.contains(node) {
                RINGING_MAX
            } else {
                Duration::ZERO
            };
            (at.since(since) > HANDOVER_MAX + ringing)
                .then(|| format!("node {node} is drained and keeps a home"))
        })
    }
}

impl Invariant for DrainedIsEmpty {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        if sent.connection.is_some()
            && sent
                .message
                .is_some_and(|message| message.cseq.1 == "INVITE")
        {
            self.with_streams.insert(sent.process.node());
        }
        None
    }

    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        let newest = view.newest()?;
        let lags = |node: &NodeHandle| node.cluster().applied() < newest.cluster().applied();
        if !view.nodes.iter().any(lags) {
            self.in_sync_at = Some(view.at);
        }
        // On slow links some replica always lags, and a home moves slowly.
        let is_in_sync = self
            .in_sync_at
            .is_some_and(|in_sync_at| view.at.since(in_sync_at) < LAG_MAX);
        let is_undisturbed = || {
            let all = newest.cluster().status().members.len();
            is_in_sync && view.nodes.len() == all && view.up.len() == all && are_all_connected(view)
        };
        let mut undrained = newest.cluster().read(undrained);
        if !undrained.is_empty() && !is_undisturbed() {
            undrained.clear();
        }
        self.check_undrained(view.at, &undrained)
    }
}

/// Homes move one by one, each after its pending messages are sent; slow disks and links add to that.
const HANDOVER_MAX: Duration = Duration::from_millis(3_500);

/// The wait for ringing calls that docs/operate/cluster.md states.
const RINGING_MAX: Duration = Duration::from_secs(15);

const LAG_MAX: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_drained_node_is_found_only_if_it_keeps_a_home() {
        let at = |ms| Instant::ZERO + Duration::from_millis(ms);
        let mut drained = DrainedIsEmpty::default();
        let mut is_found = |ms, nodes: &[u64]| drained.check_undrained(at(ms), nodes).is_some();
        assert!(!is_found(0, &[1, 2]));
        assert!(!is_found(3_000, &[1]));
        assert!(!is_found(3_400, &[1, 2]));
        assert!(is_found(3_600, &[1, 2]), "node 1");
        assert!(!is_found(6_000, &[2]), "it began anew");
    }
}
