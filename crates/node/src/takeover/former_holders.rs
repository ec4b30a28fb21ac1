//! The node from which each floating home would be taken over.

use std::collections::BTreeMap;
use std::time::Duration;

use call::{HomeId, NodeId};
use cluster::State;
use machine::Instant;

/// The last other node that held each floating home.
#[derive(Debug, Default)]
pub(super) struct FormerHolders {
    holders: BTreeMap<HomeId, NodeId>,
    /// When the last status report of each node arrived.
    seen: BTreeMap<NodeId, Instant>,
}

/// The node that held a home before this one.
#[derive(Clone, Copy, Debug)]
pub(super) enum FormerHolder {
    /// It has handed the home over.
    Alive,
    /// It counts as dead, and was last known to run at this time.
    Dead(Instant),
    Unknown,
}

impl FormerHolders {
    /// Notes the floating homes that other nodes than `own` hold.
    pub(super) fn update(&mut self, state: &State, own: NodeId) {
        for (id, home) in state.homes() {
            if home.floating().is_some()
                && let Some(holder) = home.holder
                && holder != own
            {
                self.holders.insert(id, holder);
            }
        }
    }

    pub(super) fn note_report(&mut self, from: NodeId, now: Instant) {
        self.seen.insert(from, now);
    }

    /// The former holder of a home that this node acquires.
    pub(super) fn take(&mut self, state: &State, home: HomeId, now: Instant) -> FormerHolder {
        let Some(node) = self.holders.remove(&home) else {
            return FormerHolder::Unknown;
        };
        if state.node(node).is_some_and(|node| node.alive) {
            return FormerHolder::Alive;
        }
        match self.seen.get(&node) {
            Some(at) if now.since(*at) <= REPORT_AGE_MAX => FormerHolder::Dead(*at),
            // Only the link between the two nodes may have failed then, so the report does not date the death.
            Some(_) => FormerHolder::Dead(now),
            None => FormerHolder::Unknown,
        }
    }
}

/// The longest time from a node's last report to a takeover that its death explains.
const REPORT_AGE_MAX: Duration = Duration::from_secs(60);
