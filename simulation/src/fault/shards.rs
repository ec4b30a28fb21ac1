//! What befalls the shard of a node.

use std::sync::Arc;

use call::NodeId;
use cluster::Command;
use cluster::shard::ShardCommand;

use super::{Fault, Kind, Site};
use crate::Links;

/// A fault begins, if its victim has a shard.
pub(super) fn begin(site: &mut Site<'_>, place: usize, fault: &Fault, victim: u64) {
    let newest = site.members.alive().into_iter().max_by_key(|node| node.cluster().applied());
    let of_victim = |state: &cluster::State| {
        let id = state.shards().used_by(NodeId(victim))?;
        Some((id, state.shards().get(id)?.replicas.iter().map(|it| it.0).collect::<Vec<_>>()))
    };
    let Some((shard, mut inside)) = newest.and_then(|node| node.cluster().read(of_victim)) else { return };
    // The first node mostly leads, and the last one lags: a crash may leave either.
    if fault.kind == Kind::ShardCrash && fault.amount & 2 != 0 {
        inside.reverse();
    }
    inside.sort_by_key(|node| *node != victim);
    if fault.kind == Kind::ShardCrash {
        inside.truncate(inside.len() / 2 + 1);
        if fault.amount & 1 != 0 {
            return site.armed.push((place, inside));
        }
        return site.met_all(place, fault.kind, inside);
    }
    site.world.effects.count(fault.kind);
    if fault.kind == Kind::ShardMoved {
        return site.ask(Command::Shard(Box::new(ShardCommand::Close(shard))));
    }
    // The victim or all of its shard, from the others of it or from everybody else.
    let near = inside.iter().filter(|node| fault.amount & 1 == 0 || **node == victim);
    let mut far = site.members.ids();
    far.retain(|node| inside.contains(node) == (fault.amount & 2 == 0));
    let pairs: Vec<u64> =
        near.flat_map(|a| far.iter().filter(move |b| a != *b).flat_map(|b| [*a, *b])).collect();
    turn(&site.world.links, &pairs, Links::cut);
    site.met.insert(place, pairs);
}

/// Cuts, or heals, the links between each two of these nodes.
pub(super) fn turn(links: &Arc<Links>, pairs: &[u64], how: fn(&Arc<Links>, u64, u64)) {
    for [a, b] in pairs.as_chunks().0 {
        how(links, *a, *b);
        how(links, *b, *a);
    }
}
