//! I-33: a node that is cut off from the majority sends nothing from a floating home once its lease has ended. So it
//! admits nothing, ends nothing, and never sends concurrently with its successor.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use machine::Instant;

use super::{Invariant, Sent, View};
use crate::world::fault::Effects;
use crate::world::plan::CALM;

/// I-33 on the wire.
#[derive(Debug)]
pub struct SilentMinority {
    homes: Vec<IpAddr>,
    grace: Duration,
    effects: Arc<Effects>,
    /// The voters according to each node's own log.
    voters: BTreeMap<u64, BTreeSet<u64>>,
    /// Since when a node has been cut off.
    since: BTreeMap<u64, Instant>,
}

impl SilentMinority {
    /// Watches the homes with these addresses, given the lease length. Records loss of quorum in `effects`.
    pub fn new(homes: Vec<IpAddr>, lease: Duration, effects: Arc<Effects>) -> SilentMinority {
        // Allow for a clock that runs 1 % slow, and for a check up to 5 ms late.
        let grace = lease + lease / 50 + Duration::from_millis(10);
        SilentMinority {
            homes,
            grace,
            effects,
            voters: BTreeMap::new(),
            since: BTreeMap::new(),
        }
    }

    fn check_send(&self, at: Instant, node: u64, home: IpAddr) -> Option<String> {
        if !self.homes.contains(&home) {
            return None;
        }
        let since = self.since.get(&node)?;
        let cut_off = at.since(*since);
        (cut_off > self.grace).then(|| {
            format!(
                "node {node} sends from {home}, cut off for {} ms",
                cut_off.as_millis()
            )
        })
    }

    fn reaches_majority(&self, reachable: &BTreeSet<u64>) -> bool {
        let mut voters = self.voters.values();
        // Six vote while a vote moves, and three of them may be a majority of those before and of those after.
        let needed = |all: usize| if all == 6 { 3 } else { all / 2 + 1 };
        self.voters.is_empty()
            || voters.any(|set| set.intersection(reachable).count() >= needed(set.len()))
    }

    fn set_cut_off(&mut self, at: Instant, node: u64, cut_off: bool) {
        if cut_off {
            self.since.entry(node).or_insert(at);
        } else {
            self.since.remove(&node);
        }
    }
}

/// Whether each running node reaches every other.
pub(super) fn are_all_connected(view: &View<'_>) -> bool {
    view.up.iter().all(|node| {
        view.up
            .iter()
            .all(|peer| peer == node || view.links.are_connected(*node, *peer))
    })
}

impl Invariant for SilentMinority {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        self.check_send(sent.at, sent.process.node(), sent.from.ip())
    }

    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        // If all nodes run and are connected, none is cut off, whichever are voters.
        let are_all_voters_up = self.voters.len() == view.up.len()
            && self
                .voters
                .values()
                .flatten()
                .all(|voter| view.up.contains(voter));
        let is_unchanged = || view.changed.is_empty() && are_all_connected(view);
        if self.since.is_empty()
            && are_all_voters_up
            && !view.up.is_empty()
            && (view.at > CALM || is_unchanged())
        {
            return None;
        }
        // A membership change takes effect once it is in a log, even before a replica applies it.
        for node in view.nodes {
            let members = node.cluster().status().members;
            let voters = members
                .iter()
                .filter(|member| member.is_voter)
                .map(|member| member.node.0)
                .collect();
            self.voters.insert(node.cluster().node().0, voters);
        }
        self.voters.retain(|node, _| {
            view.nodes
                .iter()
                .any(|handle| handle.cluster().node().0 == *node)
        });
        self.since.retain(|node, _| view.up.contains(node));
        let furthest = view.newest();
        let newest = furthest
            .and_then(|node| self.voters.get(&node.cluster().node().0))
            .cloned();
        let newest = newest.as_ref();
        let mut quorum = false;
        let reachable = |node: u64| -> BTreeSet<u64> {
            let reaches = |peer: &u64| *peer == node || view.links.are_connected(node, *peer);
            view.up.iter().copied().filter(reaches).collect()
        };
        let reachable: Vec<(u64, BTreeSet<u64>)> = view
            .up
            .iter()
            .map(|node| (*node, reachable(*node)))
            .collect();
        let may_lead = reachable
            .iter()
            .filter(|(_, reachable)| self.reaches_majority(reachable));
        let may_lead: BTreeSet<u64> = may_lead.map(|(node, _)| *node).collect();
        for (node, reachable) in &reachable {
            // A leader must reach a majority; a follower need only reach the leader. During a membership change nodes
            // disagree on the voters: a majority of either set will do.
            let reaches_leader = !reachable.is_disjoint(&may_lead);
            quorum |= newest.is_none_or(|set| set.intersection(reachable).count() * 2 > set.len());
            self.set_cut_off(view.at, *node, !reaches_leader);
        }
        if !quorum {
            self.effects.no_quorum(view.at);
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn i33_an_isolated_node_may_send_only_until_its_lease_ends() {
        let home: IpAddr = [10, 0, 9, 1].into();
        let at = |ms| Instant::ZERO + Duration::from_millis(ms);
        let mut invariant =
            SilentMinority::new(vec![home], Duration::from_millis(250), Arc::default());
        invariant.set_cut_off(at(100), 1, true);
        assert_eq!(invariant.check_send(at(350), 1, home), None);
        assert!(invariant.check_send(at(400), 1, home).is_some());
        assert_eq!(
            invariant.check_send(at(400), 1, [10, 0, 0, 1].into()),
            None,
            "its own, fixed, home"
        );
        assert_eq!(invariant.check_send(at(400), 2, home), None);
        invariant.set_cut_off(at(500), 1, false);
        assert_eq!(invariant.check_send(at(501), 1, home), None);
    }
}
