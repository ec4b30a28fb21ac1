//! I-52: a shard never has more quota than the main group has granted, and admits nothing under a limit that its node
//! knows is exceeded. I-53: a shard's replicas are equal, applied entries are on most disks, and no call is left in it.

use std::collections::{BTreeMap, BTreeSet};

use std::time::Duration;

use call::{CallId, NodeId};
use cluster::State;
use cluster::shard::{ShardEvent, ShardId, ShardState};
use machine::Instant;
use trunk::Scope;

use super::durability::disks_forget;
use super::{Invariant, View, in_shards};

use crate::world::plan::{Plan, trunk_name};

/// I-52, of the trunk that callers use.
#[derive(Debug, Default)]
pub struct WithinGrant {
    /// Since when each node's replica has had more in use and lent than the limit.
    exceeded_since: BTreeMap<NodeId, Instant>,
    seen: BTreeSet<CallId>,
}

/// Checks a shard's permits against its grant, if neither replica has read more than the other has written.
fn check_grant(main: &State, id: ShardId, replica: &ShardState, scope: &Scope) -> Option<String> {
    let shard = main
        .shards()
        .get(id)
        .filter(|shard| shard.lost_at.is_none())?;
    let orders = shard.orders(u64::MAX);
    let unread = replica.events(orders.read);
    let is_spent = |event: &&ShardEvent| match event {
        ShardEvent::Admitted(admitted)
        | ShardEvent::AdmittedFree(admitted)
        | ShardEvent::AdmittedWithOwners { admitted, .. } => {
            admitted.summary.caller.scope() == *scope
        }
        _ => false,
    };
    let has = replica.tokens(scope) + unread.messages.iter().filter(is_spent).count() as u32;
    let lent = shard.lent(scope);
    (unread.after == orders.read && unread.read <= orders.after && has > lent).then(|| {
        format!(
            "shard {id} has or has spent {has} tokens of {}, and {lent} are lent",
            scope.name()
        )
    })
}

fn exceeds_limit(state: &State, scope: &Scope) -> bool {
    let emergency_calls = state.calls().filter(|call| call.admit.emergency).count() as u32;
    let taken = state
        .usage(scope)
        .concurrent
        .saturating_sub(emergency_calls)
        + state.shards().lent(scope);
    state
        .resources()
        .concurrent(scope)
        .is_some_and(|limit| taken > limit)
}

impl Invariant for WithinGrant {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        let scope = Scope::Trunk(trunk_name());
        let mut found = None;
        for node in view.changed {
            let cluster = node.cluster();
            let id = node.cluster().node();
            cluster.shards().read(|shard, _, replica| {
                found = found
                    .take()
                    .or_else(|| cluster.read(|main| check_grant(main, shard, replica, &scope)));
            });
            if !cluster.read(|state| exceeds_limit(state, &scope))
                || !view.up.contains(&id.0)
                || !cluster.may_send()
            {
                self.exceeded_since.remove(&id);
            } else {
                self.exceeded_since.entry(id).or_insert(view.at);
            }
            let is_known = self
                .exceeded_since
                .get(&id)
                .is_some_and(|since| view.at.since(*since) > ADMISSION_MAX);
            for record in in_shards(node) {
                if self.seen.insert(record.id) && is_known && record.admit.party.scope() == scope {
                    found = Some(format!(
                        "node {id} has call {} let in beyond a limit that was lowered",
                        record.id
                    ));
                }
            }
        }
        found
    }
}

/// I-53.
#[derive(Debug)]
pub struct EqualShards {
    disks_forget: bool,
    /// The first state seen of each shard at each index, and the nodes that were compared with it.
    seen: BTreeMap<(ShardId, u64), (ShardState, BTreeSet<NodeId>)>,
}

impl EqualShards {
    /// Creates the check for a plan.
    pub fn new(plan: &Plan) -> EqualShards {
        EqualShards {
            disks_forget: disks_forget(plan),
            seen: BTreeMap::new(),
        }
    }
}

/// The number of nodes that have a shard open but lack this entry on disk.
fn disks_without(view: &View<'_>, shard: ShardId, index: u64) -> usize {
    let mut without = 0;
    for node in view.nodes {
        node.cluster()
            .shards()
            .read(|id, (_, durable), _| without += usize::from(id == shard && durable <= index));
    }
    without
}

impl Invariant for EqualShards {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        let mut found = None;
        let mut fresh = Vec::new();
        for node in view.changed.iter().map(node::NodeHandle::cluster) {
            node.shards().read(|id, (index, _), replica| {
                let (first, compared) = self.seen.entry((id, index)).or_insert_with(|| {
                    fresh.push((id, index));
                    (replica.clone(), BTreeSet::new())
                });
                if index > 0 && compared.insert(node.node()) && first != replica {
                    found = Some(format!(
                        "node {} has another state of shard {id} at index {index}",
                        node.node()
                    ));
                }
            });
        }
        let newest = view.newest()?.cluster();
        for (id, index) in fresh
            .into_iter()
            .filter(|(_, index)| *index > 0 && !self.disks_forget)
        {
            let size =
                newest.read(|state| state.shards().get(id).map(|shard| shard.replicas.len()));
            if size.is_some_and(|size| disks_without(view, id, index) * 2 > size) {
                found = Some(format!(
                    "entry {index} of shard {id} is applied, and most disks don't have it"
                ));
            }
        }

        found
    }

    fn end(&mut self, view: &View<'_>) -> Option<String> {
        let mut left = None;
        for node in view.nodes {
            node.cluster().shards().read(|id, _, replica| {
                left = left.or(replica.calls().next().map(|record| (id, record.id)))
            });
        }
        left.map(|(shard, call)| format!("shard {shard} keeps call {call} when all have ended"))
    }
}

/// No admission waits longer for a shard.
const ADMISSION_MAX: Duration = Duration::from_millis(750);
