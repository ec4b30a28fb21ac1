//! Faults of a node's shard.

use std::sync::Arc;
use std::time::Duration;

use call::NodeId;
use cluster::Command;
use cluster::shard::ShardCommand;
use env::Clock as _;

use super::Injector;
use crate::Links;
use crate::world::fault::{Fault, Kind};

/// Begins a fault, if its victim has a shard.
pub(super) fn begin(injector: &mut Injector<'_>, index: usize, fault: &Fault, victim: u64) {
    let newest = injector.members.newest();
    let of_victim = |state: &cluster::State| {
        let id = state.shards().used_by(NodeId(victim))?;
        Some((
            id,
            state
                .shards()
                .get(id)?
                .replicas
                .iter()
                .map(|replica| replica.0)
                .collect::<Vec<_>>(),
        ))
    };
    let Some((shard, mut inside)) = newest.and_then(|node| node.cluster().read(of_victim)) else {
        return;
    };
    // The first node mostly leads, and the last one lags: a crash may leave either.
    let is_crash = matches!(fault.kind, Kind::ShardCrash | Kind::ShardCrashAtInvite);
    if is_crash && fault.amount & 2 != 0 {
        inside.reverse();
    }
    inside.sort_by_key(|node| *node != victim);
    if is_crash {
        inside.truncate(inside.len() / 2 + 1);
        if fault.amount & 1 != 0 || fault.kind == Kind::ShardCrashAtInvite {
            return injector.armed.push((index, inside));
        }
        return injector.kill_all(index, fault.kind, inside);
    }
    injector.world.effects.count(fault.kind);
    if fault.kind == Kind::ShardMoved {
        return injector.propose(Command::Shard(Box::new(ShardCommand::Close(shard))));
    }
    // Bit 0 cuts off the victim alone instead of its whole shard; bit 1 cuts from the other nodes instead of the shard's.
    let near = inside
        .iter()
        .filter(|node| fault.amount & 1 == 0 || **node == victim);
    let mut far = injector.members.ids();
    far.retain(|node| inside.contains(node) == (fault.amount & 2 == 0));
    let pairs: Vec<u64> = near
        .flat_map(|a| far.iter().filter(move |b| a != *b).flat_map(|b| [*a, *b]))
        .collect();
    set_links(&injector.world.links, &pairs, Links::cut);
    injector.affected.insert(index, pairs);
}

/// Whether a node was just called, and has written something to a shard's log that it has not applied.
pub(super) fn is_admitting_call(injector: &Injector<'_>, id: u64) -> bool {
    let now = injector.world.clock.now();
    let Some(node) = injector
        .members
        .alive()
        .into_iter()
        .find(|handle| handle.cluster().node().0 == id)
    else {
        return false;
    };
    let mut recent_calls = injector
        .plan
        .calls
        .iter()
        .filter(|call| call.at <= now && now.since(call.at) < ADMISSION);
    let is_called =
        recent_calls.any(|call| node.addresses().iter().any(|(_, at)| at.ip() == call.to));
    let mut has_written = false;
    node.cluster()
        .shards()
        .read(|_, (applied, durable), _| has_written |= durable > applied + 1);
    is_called && has_written
}

/// A batch interval plus the transit time of an INVITE.
const ADMISSION: Duration = Duration::from_millis(70);

/// Cuts, or heals, the links between each two of these nodes.
pub(super) fn set_links(links: &Arc<Links>, pairs: &[u64], change: fn(&Arc<Links>, u64, u64)) {
    for [a, b] in pairs.as_chunks().0 {
        change(links, *a, *b);
        change(links, *b, *a);
    }
}
