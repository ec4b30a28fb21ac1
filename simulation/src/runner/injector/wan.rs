//! Moves nodes far apart, and rebinds the NAT of a caller.

use std::time::Duration;

use super::Injector;
use crate::world::fault::{Fault, Kind, Who};
use crate::world::network::Latency;
use crate::world::plan;

/// Begins one of these faults.
pub(super) fn begin(injector: &mut Injector<'_>, fault: &Fault) {
    injector.world.effects.count(fault.kind);
    if let (Kind::NatRebinding, Who::Peer(caller)) = (fault.kind, fault.who) {
        return injector.world.wire.rebind(plan::caller(caller));
    }
    let half = Duration::from_micros(fault.amount.unsigned_abs() / 2);
    for (a, b) in pairs(injector) {
        let latency = Latency {
            min: half * 9 / 10,
            max: half,
        };
        injector.world.links.slow(a, b, latency);
    }
    set_latency(
        injector,
        Some((Duration::from_millis(40), Duration::from_millis(100))),
    );
}

/// Makes links and disks fast again.
pub(super) fn end(injector: &mut Injector<'_>) {
    for (a, b) in pairs(injector) {
        injector.world.links.restore_latency(a, b);
    }
    set_latency(injector, None);
}

fn pairs(injector: &Injector<'_>) -> impl Iterator<Item = (u64, u64)> + use<> {
    let nodes = injector.plan.nodes;
    (1..=nodes).flat_map(move |a| (a + 1..=nodes).map(move |b| (a, b)))
}

fn set_latency(injector: &Injector<'_>, latency: Option<(Duration, Duration)>) {
    for node in 1..=injector.plan.nodes {
        if let Some(disk) = injector.members.disk(node) {
            disk.set_latency(latency);
        }
    }
}
