//! The order in which a call's targets are tried: those that are known to be down come after all others (I-24).

use machine::museum::planted;

use crate::routing::health::TargetHealth;
use crate::routing::plan::Target;

/// A target list under construction.
#[derive(Debug, Default)]
pub(crate) struct Order {
    live: Vec<Target>,
    /// Kept as a last resort: a peer that ignores OPTIONS may still answer calls.
    down: Vec<Target>,
}

impl Order {
    pub(crate) fn push(&mut self, target: Target, is_down: bool) {
        if planted("down-tried-first") {
            return self.live.push(target);
        }
        if is_down {
            self.down.push(target)
        } else {
            self.live.push(target)
        }
    }

    /// Appends another list, and sets `is_failover` on its targets.
    pub(crate) fn append(&mut self, other: Order, is_failover: bool) {
        let as_listed = |target: Target| Target {
            is_failover,
            ..target
        };
        self.live.extend(other.live.into_iter().map(as_listed));
        self.down.extend(other.down.into_iter().map(as_listed));
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Target> {
        self.live.iter_mut().chain(&mut self.down)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn len(&self) -> usize {
        self.live.len() + self.down.len()
    }

    /// The first `at_most` targets.
    pub(crate) fn into_targets(self, at_most: usize) -> Vec<Target> {
        let mut targets = self.live;
        targets.extend(self.down);
        targets.truncate(at_most);
        targets
    }

    /// Moves each PBX that has just failed a call behind the PBXs next to it.
    ///
    /// It stays before a flow, a carrier or the failover. One call is too little evidence to send the next ones to a
    /// voicemail, or to a number that costs money.
    pub(crate) fn put_failing_last(&mut self, health: &dyn TargetHealth) {
        let are_alike = |first: &Target, second: &Target| {
            first.is_failover == second.is_failover
                && first.pbx().is_some()
                && second.pbx().is_some()
        };
        for pbxs in self.live.chunk_by_mut(are_alike) {
            pbxs.sort_by_cached_key(|target| {
                target.pbx().is_some_and(|pbx| health.is_failing(&pbx))
            });
        }
    }
}
