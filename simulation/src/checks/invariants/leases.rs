//! I-7, as a precondition: no lease runs longer than the nodes that would reassign its homes assume. A node's lease has
//! ended when its leader may evict it, and an evicted node keeps only what was granted before.

use std::collections::BTreeMap;
use std::time::Duration;

use machine::Instant;
use node::NodeHandle;

use super::{Invariant, View};

/// I-7 for leases as leaders grant them and holders count them. Two simultaneous senders show only during a partition;
/// an overlong lease shows every time.
#[derive(Debug)]
pub struct NoLongLease {
    lease: Duration,
    /// The time since which each node has been evicted in the newest replica.
    evicted: BTreeMap<u64, Instant>,
}

impl NoLongLease {
    /// Creates the check for leases of this length.
    pub fn new(lease: Duration) -> NoLongLease {
        NoLongLease {
            lease,
            evicted: BTreeMap::new(),
        }
    }

    /// Records whether a node is evicted. Returns by how much an evicted node's lease is too long, if it is.
    fn too_long(
        &mut self,
        at: Instant,
        node: u64,
        evicted: bool,
        left: Duration,
    ) -> Option<Duration> {
        if !evicted {
            self.evicted.remove(&node);
            return None;
        }
        let since = *self.evicted.entry(node).or_insert(at);
        // Allow for a clock that runs 1 % slow, and for a check up to 5 ms late.
        let most = self.lease + self.lease / 50 + Duration::from_millis(10);
        let beyond = (at + left).since(since + most);
        (!left.is_zero() && !beyond.is_zero()).then_some(beyond)
    }
}

/// The time by which a node's lease outlasts the moment when the leader may evict it, if any.
fn beyond(leader: &NodeHandle, node: &NodeHandle, left: Duration) -> Option<Duration> {
    let counted = leader.cluster().lease_of(node.cluster().node())?;
    let beyond = left.saturating_sub(counted);
    // A deposed leader that does not know it yet has no record of its successor's grants.
    let leads = || {
        // A node whose disk has failed may know of the next leader, and not of its term.
        let own = leader.cluster().status();
        let theirs = node.cluster().status();
        own.term >= theirs.term && !matches!(theirs.health, cluster::Health::Failed(_))
    };
    (!beyond.is_zero() && leads()).then_some(beyond)
}

impl Invariant for NoLongLease {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        let newest = view.newest()?;
        let leads = |handle: &&NodeHandle| {
            handle.cluster().leads().is_some() && view.up.contains(&handle.cluster().node().0)
        };
        let leaders: Vec<&NodeHandle> = view.nodes.iter().filter(leads).collect();
        view.nodes.iter().find_map(|node| {
            let id = node.cluster().node();
            let left = node.cluster().lease_left().unwrap_or_default();
            let evicted = newest
                .cluster()
                .read(|state| state.node(id).is_some_and(|entry| !entry.alive));
            if let Some(beyond) = self.too_long(view.at, id.0, evicted, left) {
                return Some(format!(
                    "node {id} was evicted, and has a lease for {} ms more",
                    beyond.as_millis()
                ));
            }
            let (leader, more) = leaders
                .iter()
                .find_map(|leader| Some((leader, beyond(leader, node, left)?)))?;
            let leader = leader.cluster().node();
            Some(format!(
                "node {id} has a lease for {} µs more than node {leader} counts on",
                more.as_micros()
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn i7_the_lease_of_an_evicted_node_is_not_extended() {
        let at = |ms| Instant::ZERO + Duration::from_millis(ms);
        let ms = Duration::from_millis;
        let mut leases = NoLongLease::new(ms(250));
        assert_eq!(leases.too_long(at(900), 1, false, ms(250)), None);
        assert_eq!(leases.too_long(at(1_000), 1, true, ms(250)), None);
        assert_eq!(leases.too_long(at(1_100), 1, true, ms(150)), None);
        assert!(
            leases.too_long(at(1_100), 1, true, ms(250)).is_some(),
            "granted since"
        );
        assert_eq!(
            leases.too_long(at(1_200), 1, false, ms(250)),
            None,
            "it counts again"
        );
        assert_eq!(
            leases.too_long(at(1_300), 1, true, ms(250)),
            None,
            "and was evicted once more"
        );
        assert_eq!(
            leases.too_long(at(9_000), 1, true, ms(0)),
            None,
            "it has none"
        );
    }
}
