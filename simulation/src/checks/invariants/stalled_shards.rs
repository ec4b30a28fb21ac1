//! I-55: a shard that does not answer holds nothing up. Calls continue without it, and what it has decided reaches the main group.

use std::time::Duration;

use call::NodeId;
use cluster::shard::ShardId;
use node::NodeHandle;

use super::grace_period::GracePeriod;
use super::{Invariant, View};
use crate::world::DETECT;
use crate::world::plan::Plan;

/// I-55.
#[derive(Debug)]
pub struct NoShardStall {
    /// Whether nothing but shards goes wrong. Elsewhere the main group may be slow to read.
    is_main_group_healthy: bool,
    waiting: GracePeriod<Wait>,
}

/// Something that is waiting on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Wait {
    /// A call, for a shard that is stalled.
    Call(NodeId),
    /// A shard's events after this number, waiting to be forwarded.
    ShardEvent(NodeId, ShardId, u64),
}

impl NoShardStall {
    /// Creates the check for a plan.
    pub fn new(plan: &Plan) -> NoShardStall {
        let is_main_group_healthy = plan.faults.iter().all(|fault| fault.kind.needs_shards());
        NoShardStall {
            is_main_group_healthy,
            waiting: GracePeriod::new(WAIT_MAX),
        }
    }
}

impl Invariant for NoShardStall {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        let mut seen = Vec::new();
        for node in view
            .nodes
            .iter()
            .map(NodeHandle::cluster)
            .filter(|cluster| view.up.contains(&cluster.node().0))
        {
            if node.shards().longest_wait() > DETECT {
                seen.push(Wait::Call(node.node()));
            }
            if self.is_main_group_healthy && node.may_send() {
                node.shards().read(|id, _, copy| {
                    let read = node.read(|main| Some(main.shards().get(id)?.orders(u64::MAX).read));
                    let unread = read.filter(|read| !copy.events(*read).messages.is_empty());
                    seen.extend(unread.map(|read| Wait::ShardEvent(node.node(), id, read)));
                });
            }
        }
        Some(match self.waiting.observe(view.at, seen)? {
            Wait::Call(node) => format!("a call of node {node} waits for its shard"),
            Wait::ShardEvent(node, shard, _) => {
                format!("node {node} has news of shard {shard} that nobody carries")
            }
        })
    }
}

/// An election of the main group, and a snapshot that a shard's upkeep waits for, take less.
const WAIT_MAX: Duration = Duration::from_millis(1_500);
