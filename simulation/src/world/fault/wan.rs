//! Faults of real networks: nodes that are far apart and have slow disks, and callers behind a NAT that rebinds.

use std::time::Duration;

use machine::Rng;

use super::{Fault, Kind, Who};
use crate::world::plan::{CALM, FIRST, Plan};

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
