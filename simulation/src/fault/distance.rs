//! Faults of real networks: nodes that are far apart and have slow disks, and callers behind a NAT that rebinds.

use std::time::Duration;

use machine::Rng;

use super::{Fault, Kind, Site, Who};
use crate::network::Latency;
use crate::plan::{self, CALM, FIRST, Plan};

const SALT: u64 = 0x0FA2_A9A2_7000_0150;

/// Whether nodes are far apart in the world of this plan, and nothing else goes wrong with them.
pub(super) const fn is_far_apart(plan: &Plan) -> bool {
    plan.seed % 20 == 2
}

/// Nodes are far apart for the whole storm, and lose their leader in it.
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

/// One of these faults begins.
pub(super) fn begin(site: &mut Site<'_>, fault: &Fault) {
    site.world.effects.count(fault.kind);
    if let (Kind::NatRebinding, Who::Peer(caller)) = (fault.kind, fault.who) {
        return site.world.wire.rebind(plan::caller(caller));
    }
    let half = Duration::from_micros(fault.amount.unsigned_abs() / 2);
    for (a, b) in pairs(site) {
        let latency = Latency {
            min: half * 9 / 10,
            max: half,
        };
        site.world.links.slow(a, b, latency);
    }
    set_pace(
        site,
        Some((Duration::from_millis(40), Duration::from_millis(100))),
    );
}

/// Links and disks are quick again.
pub(super) fn end(site: &mut Site<'_>) {
    for (a, b) in pairs(site) {
        site.world.links.hasten(a, b);
    }
    set_pace(site, None);
}

fn pairs(site: &Site<'_>) -> impl Iterator<Item = (u64, u64)> + use<> {
    let nodes = site.plan.nodes;
    (1..=nodes).flat_map(move |a| (a + 1..=nodes).map(move |b| (a, b)))
}

fn set_pace(site: &Site<'_>, pace: Option<(Duration, Duration)>) {
    for node in 1..=site.plan.nodes {
        if let Some(disk) = site.members.disk(node) {
            disk.set_pace(pace);
        }
    }
}
