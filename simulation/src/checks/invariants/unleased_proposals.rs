//! I-56: a node without a lease proposes no call changes to a shard. The shard would commit them, but no message would
//! be sent: a call would end without its BYE.

use std::collections::BTreeMap;
use std::time::Duration;

use call::NodeId;
use machine::Instant;
use node::NodeHandle;

use super::{Invariant, View};

/// I-56.
#[derive(Debug, Default)]
pub struct NoProposalWithoutLease {
    /// Nodes without a lease of which no call waits for a shard: how their last lease ended, and since when that is so.
    quiet: BTreeMap<NodeId, (Option<Instant>, Instant)>,
}

/// A node without a lease.
struct Unleased {
    node: NodeId,
    sent_until: Option<Instant>,
    waits: bool,
}

impl NoProposalWithoutLease {
    /// Records the nodes without a lease. Returns one that has begun to wait for a shard.
    fn observe(&mut self, now: Instant, unleased: Vec<Unleased>) -> Option<NodeId> {
        let before = std::mem::take(&mut self.quiet);
        let mut found = None;
        for Unleased {
            node,
            sent_until,
            waits,
        } in unleased
        {
            let since = before
                .get(&node)
                .filter(|(until, _)| *until == sent_until)
                .map_or(now, |entry| entry.1);
            if !waits {
                self.quiet.insert(node, (sent_until, since));
            } else if now.since(since) > PROPOSAL_DELAY_MAX {
                found = Some(node);
            }
        }
        found
    }
}

impl Invariant for NoProposalWithoutLease {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        let nodes = view.nodes.iter().map(NodeHandle::cluster);
        let unleased = nodes
            .filter(|cluster| view.up.contains(&cluster.node().0) && !cluster.may_send())
            .map(|cluster| Unleased {
                node: cluster.node(),
                sent_until: cluster.sends_until(),
                waits: !cluster.shards().longest_wait().is_zero(),
            });
        let node = self.observe(view.at, unleased.collect())?;
        Some(format!("a call of node {node} waits for its shard"))
    }
}

/// Proposals made under the lease have been sent within this time.
const PROPOSAL_DELAY_MAX: Duration = Duration::from_millis(200);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn i56_a_wait_that_begins_long_after_the_last_lease_is_found() {
        let at = |ms| Instant::ZERO + Duration::from_millis(ms);
        for (ms, sent_until, is_found) in [
            (1_201, 900, true),
            (1_200, 900, false),
            (1_201, 1_199, false),
        ] {
            let unleased = |until, waits| {
                vec![Unleased {
                    node: NodeId(1),
                    sent_until: Some(at(until)),
                    waits,
                }]
            };
            let mut invariant = NoProposalWithoutLease::default();
            assert_eq!(invariant.observe(at(1_000), unleased(900, false)), None);
            assert_eq!(
                invariant
                    .observe(at(ms), unleased(sent_until, true))
                    .is_some(),
                is_found,
                "{ms} {sent_until}"
            );
        }
    }
}
