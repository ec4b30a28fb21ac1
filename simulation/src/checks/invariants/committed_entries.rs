//! I-45: no committed change is lost while a majority of disks is sound: a serving leader has every entry that any node
//! has applied. Operator faults damage one disk at a time.

use std::time::Duration;

use machine::Instant;

use super::{Invariant, View};

/// I-45, by the logs of leaders.
#[derive(Debug, Default)]
pub struct NothingLost {
    /// The last entry that any node has applied.
    applied: u64,
    /// The leader whose log ends before that entry, and since when.
    lagging_leader: Option<(u64, Instant)>,
}

impl NothingLost {
    /// Checks a serving leader whose log ends at index `last`.
    fn check_leader(&mut self, at: Instant, node: u64, last: u64) -> Option<String> {
        if last >= self.applied {
            self.lagging_leader = self.lagging_leader.filter(|(known, _)| *known != node);
            return None;
        }
        let since = self
            .lagging_leader
            .filter(|(known, _)| *known == node)
            .map_or(at, |(_, since)| since);
        self.lagging_leader = Some((node, since));
        let applied = self.applied;
        (at.since(since) > DEPOSED_FOR).then(|| {
            format!(
                "node {node} leads with a log that ends at {last}, and entry {applied} was applied"
            )
        })
    }
}

impl Invariant for NothingLost {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        let applied = view.nodes.iter().map(|node| node.cluster().applied()).max();
        self.applied = self.applied.max(applied.unwrap_or_default());
        view.nodes
            .iter()
            .filter(|node| node.cluster().leads().is_some() && node.is_ready())
            .find_map(|node| {
                let own = node.cluster().node();
                let status = node.cluster().status();
                let last = status
                    .members
                    .iter()
                    .find(|member| member.node == own)?
                    .matched?;
                self.check_leader(view.at, own.0, last)
            })
    }
}

/// A leader that was deposed may not know it for as long as its lease runs.
const DEPOSED_FOR: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn i45_a_leader_that_lacks_what_was_applied_is_found_and_one_that_was_deposed_is_not() {
        let at = |ms| Instant::ZERO + Duration::from_millis(ms);
        let mut lost = NothingLost {
            applied: 9,
            lagging_leader: None,
        };
        assert_eq!(lost.check_leader(at(0), 1, 9), None);
        assert_eq!(
            lost.check_leader(at(10), 1, 8),
            None,
            "another may lead by now"
        );
        assert_eq!(lost.check_leader(at(20), 2, 9), None);
        assert_eq!(lost.check_leader(at(900), 1, 8), None);
        assert!(lost.check_leader(at(1_100), 1, 8).is_some());
    }
}
