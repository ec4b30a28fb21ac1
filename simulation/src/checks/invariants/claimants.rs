//! I-7, before anything is sent: no two nodes at once consider themselves entitled to send for a home, each judging by
//! its own replica and lease.

use std::collections::BTreeMap;

use call::{Epoch, HomeId};
use cluster::State;
use node::NodeHandle;

use super::{Invariant, View};

/// I-7 for leases. A node that yields a home or leaves stops sending while it still has its lease, and does not count
/// as a claimant.
#[derive(Debug, Default)]
pub struct OneClaimant;

/// The homes that a node holds according to its own replica, with their epochs.
fn held(node: &NodeHandle) -> BTreeMap<HomeId, Epoch> {
    let id = node.cluster().node();
    node.cluster().read(|state| {
        let held = state
            .homes()
            .filter(|(_, home)| home.holder == Some(id) && home.floating().is_some());
        held.map(|(home, state)| (home, state.epoch)).collect()
    })
}

/// Whether a node is evicted in this replica.
fn is_evicted(state: &State, node: call::NodeId) -> bool {
    state.node(node).is_some_and(|node| !node.alive)
}

impl Invariant for OneClaimant {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        // A violation needs an evicted node, and most of the time there is none.
        let has_evicted = |state: &State| state.nodes().any(|(_, node)| !node.alive);
        if !view
            .nodes
            .iter()
            .any(|node| node.cluster().read(has_evicted))
        {
            return None;
        }
        let may_send =
            |node: &&NodeHandle| view.up.contains(&node.cluster().node().0) && node.is_ready();
        let claims: Vec<_> = view
            .nodes
            .iter()
            .filter(may_send)
            .map(|node| (node, held(node)))
            .collect();
        claims.iter().find_map(|(newer, newer_epochs)| {
            claims.iter().find_map(|(older, older_epochs)| {
                let id = older.cluster().node();
                let home = older_epochs.iter().find(|(home, epoch)| {
                    newer_epochs.get(home).is_some_and(|other| other > epoch)
                })?;
                let is_violation = newer.cluster().read(|state| is_evicted(state, id));
                is_violation.then(|| {
                    format!(
                        "node {} may send for home {}, and node {id} too",
                        newer.cluster().node(),
                        home.0.0
                    )
                })
            })
        })
    }
}
