//! Which shards there should be: what the leader of the main group proposes next. A shard never changes its nodes. It moves by
//! being closed, while its users get a new one.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use machine::ClusterTime;
use machine::museum::planted;
use record::NodeId;
use trunk::Name;

use super::{ShardCommand, ShardId};
use crate::command::DrainedUntil;
use crate::state::{Node, Shard, State, overdue};

/// The next command that brings the shards closer to the plan; `None` if they match it.
pub fn next_step(state: &State, now: ClusterTime) -> Option<ShardCommand> {
    let planner = Planner::new(state, now);
    let shards = state.shards();
    // A closing shard that is empty is removed by any further command, so it is closed again.
    let should_close = |id: ShardId, shard: &Shard| {
        if shard.is_closing {
            shard.is_empty()
        } else {
            planner.is_unfit(id, shard)
        }
    };
    if let Some((id, _)) = shards.iter().find(|(id, shard)| should_close(*id, shard)) {
        return Some(ShardCommand::Close(id));
    }
    if let Some(command) = planner.new_shard() {
        return Some(command);
    }
    let grants = overdue(state, now);
    if !grants.is_empty() {
        return Some(ShardCommand::Recall(grants));
    }
    let (id, _) = shards
        .iter()
        .find(|(_, shard)| planner.is_unrecoverable(shard))?;
    Some(ShardCommand::WriteOff(id))
}

struct Planner<'a> {
    state: &'a State,
    now: ClusterTime,
    /// The number of replicas per shard; 0 if there are too few nodes for two shards.
    size: usize,
    /// The nodes that could be replicas of a new shard.
    eligible: Vec<NodeId>,
    /// With fewer than three zones, one of them has a majority anyhow.
    has_zones: bool,
    /// Whether no node has just arrived: more may follow it, and it may not have reported its zone yet.
    is_settled: bool,
}

impl<'a> Planner<'a> {
    fn new(state: &'a State, now: ClusterTime) -> Planner<'a> {
        let wishes = &state.shards().wishes;
        let size = wishes
            .values()
            .map(|wish| usize::from(wish.size))
            .max()
            .filter(|size| wishes.len() >= size * 2);
        let eligible = || {
            state.nodes().filter(|(id, node)| {
                node.alive && node.drained.is_none() && wishes.contains_key(id)
            })
        };
        let newest = eligible()
            .map(|(_, node)| node.since)
            .chain(wishes.values().map(|wish| wish.since))
            .max();
        let zones: BTreeSet<_> = eligible().map(|(_, node)| zone(node)).collect();
        let mut has_zones = zones.len() >= 3;
        if planted("shard-in-one-zone") {
            has_zones = false;
        }
        Planner {
            state,
            now,
            size: size.unwrap_or(0),
            eligible: eligible().map(|(id, _)| id).collect(),
            has_zones,
            is_settled: newest.is_none_or(|at| now.since(at) >= SETTLED),
        }
    }

    fn is_unfit(&self, id: ShardId, shard: &Shard) -> bool {
        let stays = |id: &NodeId| {
            if planted("shard-stays-short") {
                return true;
            }
            let is_present = |node: &Node| node.alive || self.now.since(node.since) < GONE;
            self.state.shards().wishes.contains_key(id)
                && self.state.node(*id).is_some_and(|node| {
                    is_present(node) && node.drained != Some(DrainedUntil::Resume)
                })
        };
        let is_crowded = || {
            if !self.is_settled {
                return None;
            }
            let best = self.pick(*self.eligible.first()?)?;
            Some(self.crowding(&best) < self.crowding(&shard.replicas))
        };
        shard.replicas.len() != self.size
            || !shard.replicas.iter().all(stays)
            || self.users(id) == 0
            || is_crowded() == Some(true)
    }

    /// Whether the surviving replicas of a lost shard have had time to hand over their calls.
    fn is_unrecoverable(&self, shard: &Shard) -> bool {
        let is_long_ago = |at: ClusterTime| self.now.since(at) >= SALVAGE;
        let mut left = shard.replicas.iter().filter_map(|id| self.state.node(*id));
        shard.lost_at.is_some_and(is_long_ago)
            && left.all(|node| node.alive && is_long_ago(node.since))
    }

    /// Creates a shard for a node that has none. Its users are the replicas that have no shard, or one that is not full.
    fn new_shard(&self) -> Option<ShardCommand> {
        let unassigned = self
            .eligible
            .iter()
            .copied()
            .filter(|id| self.is_settled && self.shard_users(*id) == 0);
        let first = unassigned.min_by_key(|id| Reverse(self.unassigned_in_zone(*id)))?;
        let mut replicas = self.pick(first)?;
        replicas.sort_unstable();
        let users = replicas
            .iter()
            .copied()
            .filter(|id| self.shard_users(*id) < self.size)
            .collect();
        Some(ShardCommand::Found { replicas, users })
    }

    /// Picks the replicas of a shard that includes `first`: nodes of other zones first, then those that need a shard
    /// most and are in the fewest.
    fn pick(&self, first: NodeId) -> Option<Vec<NodeId>> {
        let mut chosen = vec![first];
        while chosen.len() < self.size {
            let region = |id: &NodeId| self.state.node(*id).map(|node| &node.region);
            let rank = |id: &NodeId| {
                let memberships = self
                    .state
                    .shards()
                    .iter()
                    .filter(|(_, shard)| !shard.is_closing && shard.replicas.contains(id));
                let in_region = chosen
                    .iter()
                    .filter(|other| region(other) == region(id))
                    .count();
                (
                    self.neighbours(*id, &chosen),
                    self.shard_users(*id),
                    in_region,
                    memberships.count(),
                    Reverse(self.unassigned_in_zone(*id)),
                )
            };
            let others = self
                .eligible
                .iter()
                .copied()
                .filter(|other| !chosen.contains(other));
            let next = others.min_by_key(rank)?;
            chosen.push(next);
        }
        (self.size > 0).then_some(chosen)
    }

    /// The number of nodes that put their new calls into a shard.
    fn users(&self, id: ShardId) -> usize {
        let shards = self.state.shards();
        shards.get(id).map_or(0, |shard| {
            shard
                .users
                .iter()
                .filter(|user| shards.used_by(**user) == Some(id))
                .count()
        })
    }

    /// The number of users of a node's shard; 0 if it has none.
    fn shard_users(&self, node: NodeId) -> usize {
        self.state
            .shards()
            .used_by(node)
            .map_or(0, |id| self.users(id))
    }

    /// The number of nodes in its zone that have no shard.
    fn unassigned_in_zone(&self, node: NodeId) -> usize {
        self.eligible
            .iter()
            .filter(|other| self.neighbours(node, &[**other]) > 0 && self.shard_users(**other) == 0)
            .count()
    }

    fn neighbours(&self, of: NodeId, among: &[NodeId]) -> usize {
        let zone = |id: NodeId| self.state.node(id).map(zone);
        among
            .iter()
            .filter(|other| self.has_zones && zone(**other) == zone(of))
            .count()
    }

    fn crowding(&self, replicas: &[NodeId]) -> usize {
        replicas
            .iter()
            .map(|replica| self.neighbours(*replica, replicas))
            .sum()
    }
}

fn zone(node: &Node) -> (Option<&Name>, Option<&Name>) {
    (node.region.as_ref(), node.seat.zone.as_ref())
}

/// The delay after a node arrives before a shard is founded.
const SETTLED: Duration = Duration::from_secs(1);
/// The downtime after which a shard stops waiting for one of its nodes. Most restarts take less.
const GONE: Duration = Duration::from_secs(10);
/// The time allowed for fetching the calls of a lost shard.
const SALVAGE: Duration = Duration::from_secs(10);
