//! Faults of real networks: nodes that are far apart and have slow disks, and callers behind a NAT that rebinds.

use std::time::Duration;

use machine::Rng;

use super::{Fault, Injector, Kind, Who};
use crate::network::Latency;
use crate::plan::{self, CALM, FIRST, Plan};

const SALT: u64 = 0x0FA2_A9A2_7000_0150;

/// Whether nodes are far apart in the world of this plan, and nothing else goes wrong with them.
pub(super) const fn is_far_apart(plan: &Plan) -> bool {
    plan.seed % 20 == 2
}

/// Nodes are far apart for the whole fault phase, and lose their leader during it.
pub(super) fn far_apart(plan: &Plan) -> Vec<Fault> {
    let mut rng = Rng::from_u64(plan.seed ^ SALT);
    let round_trip_us = 60_000 + rng.below(90_001) as i64;
    let dies = FIRST + Duration::from_millis(1_000 + rng.below(3_000));
    vec![
        Fault {
            kind: Kind::FarApart,
            from: FIRST,
            until: CALM,
            who: Who::All,
            amount: round_trip_us,
        },
        Fault {
            kind: Kind::Crash,
            from: dies,
            until: CALM,
            who: Who::Leader,
            amount: 0,
        },
    ]
}

/// Rebindings, in one of eight worlds whose callers are plain ones on UDP.
pub(super) fn rebindings(plan: &Plan, is_wanted: bool) -> Vec<Fault> {
    let mut rng = Rng::from_u64(plan.seed ^ SALT);
    let is_plain = plan.variety.tcp == 0 && plan.variety.manners.is_empty() && !plan.has_passwords;
    let count = if is_plain && (is_wanted || rng.below(8) == 0) {
        1 + rng.below(3)
    } else {
        0
    };
    let rebinding = |_| {
        let at = FIRST + Duration::from_millis(rng.below(CALM.since(FIRST).as_millis() as u64));
        let who = Who::Peer(rng.below(plan.callers.len() as u64) as usize);
        Fault {
            kind: Kind::NatRebinding,
            from: at,
            until: at,
            who,
            amount: 0,
        }
    };
    (0..count).map(rebinding).collect()
}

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
