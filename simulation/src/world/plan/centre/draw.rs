//! Draws the contact centre of a plan, and the agents of its conversations.

use std::time::Duration;

use cluster::Presence;
use machine::{Instant, Rng};
use trunk::{Strategy, Word as _};

use super::{CallScript, CentreScript, MemberScript, Order, Route};
use crate::world::fault::storm_start;
use crate::world::plan::script::{Feature, RING, Script};
use crate::world::plan::{FIRST, Plan};

/// Adds them to a quarter of the plans, and to half of those with shards.
pub(crate) fn draw(plan: &mut Plan) {
    let mut rng = Rng::from_u64(plan.seed ^ SALT);
    if rng.below(if plan.shard_size > 0 { 2 } else { 4 }) != 0 {
        return;
    }
    // A narrow range has no ports for further calls.
    if plan.port_calls == Plan::default().port_calls {
        plan.centre = Some(centre(&mut rng, plan));
    }
    for script in plan
        .tenants
        .iter_mut()
        .flat_map(|tenant| &mut tenant.conversations)
    {
        add_agents(&mut rng, script);
    }
}

/// Makes agents of most persons that a conversation reaches by one of its tenant's numbers.
fn add_agents(rng: &mut Rng, script: &mut Script) {
    if !script.is_outgoing() && rng.below(4) > 0 {
        script.features.0.insert(Feature::Agent);
    }
    for step in &mut script.steps {
        let is_delivered = matches!(
            step.action,
            Feature::Blind | Feature::Attended | Feature::ApiTransfer
        ) && !step.route.has_any(&[Feature::External, Feature::Busy]);
        if is_delivered && rng.below(4) > 0 {
            step.route.0.insert(Feature::Agent);
        }
    }
}

fn centre(rng: &mut Rng, plan: &Plan) -> CentreScript {
    let groups = 1 + rng.below(2) as usize;
    let members = 2 + rng.below(3) as usize;
    let mut script = CentreScript {
        tcp: plan.deployment.tcp && rng.below(4) == 0,
        channels: pick(rng, &[None, None, Some(2), Some(3), Some(50)]),
        tenant_channels: pick(rng, &[None, None, None, Some(2)]),
        groups: (0..groups).map(|_| pick(rng, Strategy::ALL)).collect(),
        members: (0..members)
            .map(|index| member(rng, index, groups))
            .collect(),
        ..CentreScript::default()
    };

    let recovery_s = if storm_start(&plan.faults).is_some() {
        12
    } else {
        3
    };
    // Callers come in bursts, so that they compete. Those of the last show that the members serve after all faults.
    for start in [
        FIRST,
        before_fault(rng, plan),
        before_fault(rng, plan),
        plan.calm + Duration::from_secs(recovery_s),
    ] {
        let spread_ms = pick(rng, &[5, 500, 2_000]);
        for _ in 0..2 + rng.below(3) {
            let at = start + millis(rng, spread_ms);
            script.calls.push(call(rng, plan, at, groups));
        }
    }
    script.calls.sort_by_key(|call| call.at);

    for member in 0..members {
        if rng.below(2) == 0 {
            let at = before_fault(rng, plan);
            let presence = if script.members[member].agent && rng.below(2) == 0 {
                Presence::LoggedOut
            } else {
                Presence::Paused
            };
            script.orders.push(Order {
                at,
                member,
                presence,
            });
            script.orders.push(Order {
                at: at + millis(rng, 10_000),
                member,
                presence: Presence::Ready,
            });
        }
    }
    script.orders.sort_by_key(|order| order.at);

    // A stream of its own, so that the other choices of a seed don't depend on these.
    let mut trunks = Rng::from_u64(plan.seed ^ SALT.rotate_left(8));
    for member in 0..members {
        script.members[member].second_trunk =
            script.may_use_second_trunk(member) && trunks.below(4) > 0;
    }
    add_troubles(plan, &mut script);
    script
}

/// Makes some PBXs fail, pauses absent agents, and lets agents dial while callers compete for them.
fn add_troubles(plan: &Plan, script: &mut CentreScript) {
    let mut rng = Rng::from_u64(plan.seed ^ SALT.rotate_left(16));
    // Each group keeps a member that answers.
    for member in script.members.iter_mut().skip(script.groups.len()) {
        if member.forwards_to.is_some() || rng.below(2) == 0 {
            continue;
        }
        if member.agent {
            member.rings = RING * 2;
            member.pause_after = pick(&mut rng, &[1, 2]);
        } else {
            member.retry_after_s = pick(&mut rng, &[2, 60]);
        }
    }
    for member in 0..script.members.len() {
        if script.may_dial(member) && rng.below(3) > 0 {
            let other = &script.calls[rng.below(script.calls.len() as u64) as usize];
            let own = CallScript {
                at: (other.at - millis(&mut rng, 1_500)).max(FIRST),
                server: other.server,
                route: Route::Own,
                member,
                talks: millis(&mut rng, 4_000),
                ..CallScript::default()
            };
            script.calls.push(own);
        }
    }
    // Among competing calls the telephones can't know which members were free, so some calls come alone.
    let last = script.calls.iter().map(|call| call.at).max();
    let mut at = last.unwrap_or(FIRST) + Duration::from_secs(3);
    for _ in 0..rng.below(4) {
        at += Duration::from_millis(1_400);
        let alone = call(&mut rng, plan, at, script.groups.len());
        script.calls.push(alone);
    }
}

fn member(rng: &mut Rng, index: usize, groups: usize) -> MemberScript {
    let mut member = MemberScript {
        groups: (0..groups)
            .filter(|group| *group == index % groups || rng.below(2) == 0)
            .collect(),
        agent: rng.below(3) > 0,
        weight: pick(rng, &[1, 2, 3]),
        priority: pick(rng, &[1, 1, 2]),
        rings: millis(rng, 800),
        ..MemberScript::default()
    };
    if member.agent {
        member.wrap_up = Duration::from_millis(pick(rng, &[0, 500, 1_500]));
    } else {
        member.concurrent = pick(rng, &[Some(1), Some(2), Some(2), None]);
    }
    // Each group has a member that answers.
    if index >= groups {
        match rng.below(6) {
            0 => member.rings = RING * 2,
            // Its answer crosses the CANCEL.
            1 => member.rings = RING - Duration::from_millis(10) + millis(rng, 20),
            2 => member.status = pick(rng, &[480, 486, 503]),
            3 => member.forwards_to = Some(rng.below(index as u64) as usize),
            _ => {}
        }
    }
    member
}

fn call(rng: &mut Rng, plan: &Plan, at: Instant, groups: usize) -> CallScript {
    let home = rng.below(u64::from(plan.homes.max(1))) as u8;
    // Faults aim at the first home, and a shard admits only the later calls of a node.
    let home = pick(rng, &[0, home]);
    let mut call = CallScript {
        at,
        server: plan.variety.called(rng, home, plan.nodes),
        group: rng.below(groups as u64) as usize,
        route: match rng.below(8) {
            0 => Route::Members,
            1 => Route::Connect,
            2 | 3 => Route::Direct,
            _ => Route::Queue,
        },
        talks: Duration::from_millis(100) + millis(rng, 2_500),
        member_hangs_up: rng.below(2) == 0,
        ..CallScript::default()
    };
    if rng.below(5) == 0 {
        call.patience = millis(rng, 3_000);
    } else if call.route == Route::Connect {
        call.patience = RING * 3;
    }
    call
}

fn before_fault(rng: &mut Rng, plan: &Plan) -> Instant {
    if plan.faults.is_empty() {
        return FIRST;
    }
    let lead_ms = pick(rng, &[100, 2_000]);
    pick(rng, &plan.faults).from.max(FIRST) - millis(rng, lead_ms)
}

fn pick<T: Copy>(rng: &mut Rng, values: &[T]) -> T {
    values[rng.below(values.len() as u64) as usize]
}

fn millis(rng: &mut Rng, below: u64) -> Duration {
    Duration::from_millis(rng.below(below))
}

/// Separates this random stream from all others.
const SALT: u64 = 0xA6E2_7500_0000_0090;
