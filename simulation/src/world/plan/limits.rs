//! The limits of a world beside its trunk's channels: paid legs, its tenant's channels, and the rates of the trunk and of its first gateway.

use machine::Rng;
use serde::{Deserialize, Serialize};

use crate::world::plan::Plan;

/// The further limits of a world.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Limits {
    /// The trunk's `limits.paid_legs`.
    pub paid_legs: Option<u32>,
    /// The trunk's `limits.per_second`.
    pub per_second: Option<u32>,
    /// The first gateway's `limits.per_second`.
    pub gateway_per_second: Option<u32>,
    /// The first gateway's `limits.per_minute`.
    pub gateway_per_minute: Option<u32>,
    /// The `concurrent` of a tenant that has the trunk, and the trunk that forwards.
    pub tenant_channels: Option<u32>,
    /// The trunk's `delivery.max_duration`.
    pub max_duration_s: Option<u32>,
    /// The gateways' `timers.ring`.
    pub ring_s: Option<u32>,
}

/// Gives two worlds in five limits that their calls reach, and each world with shards.
pub(crate) fn draw(plan: &mut Plan) {
    let mut rng = Rng::from_u64(plan.seed ^ SALT);
    if rng.below(5) >= 2 && plan.shard_size == 0 {
        return;
    }
    let calls = plan.calls.len() as u64;
    let per_second = calls / plan.calm.since(crate::world::plan::FIRST).as_secs().max(1);
    let mut sometimes = |least: u64, spread: u64| {
        let limit = (least + rng.below(spread + 1)).max(1) as u32;
        (rng.below(2) == 0).then_some(limit)
    };
    plan.limits = Limits {
        paid_legs: sometimes(calls / 8, calls / 4),
        per_second: sometimes(per_second * 3 / 4, per_second / 2),
        gateway_per_second: sometimes(per_second / 4, per_second / 2),
        gateway_per_minute: sometimes(calls / 5, calls / 3),
        ..Limits::default()
    };
    for tenant in &mut plan.tenants {
        tenant.paid_legs = sometimes(1, 2);
    }
    if rng.below(3) == 0 {
        // Also above the trunk's limit, whose faults it would otherwise hide.
        let most = (u64::from(plan.limit) * 3 / 2).min(calls / 3);
        plan.limits.tenant_channels = Some((most - rng.below(most / 2 + 1)).max(1) as u32);
    }
}

/// Gives some worlds timers that fire within their calls, so that a successor must continue them.
pub(crate) fn draw_timers(plan: &mut Plan, rng: &mut Rng) {
    match rng.below(8) {
        0 | 1 => plan.limits.max_duration_s = Some(6 + rng.below(6) as u32),
        2 => {
            plan.limits.ring_s = Some(8);
            plan.callees[0].answer = std::time::Duration::from_secs(16);
        }
        _ => {}
    }
}

const SALT: u64 = 0x11A1_7500_0079_0000;
