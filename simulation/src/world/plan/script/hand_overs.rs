//! Draws holds and hand-overs by the API. An older program has neither.

use std::time::Duration;

use machine::Rng;

use super::feature::{Feature, Features, Scope};
use super::{Step, TenantScript};
use crate::world::plan::Plan;
use crate::world::services::Service;

/// Adds them to the conversations of a plan.
pub(crate) fn draw_hand_overs(plan: &mut Plan) {
    let mut rng = Rng::from_u64(plan.seed ^ SALT);
    let do_bots_work = plan
        .outages
        .iter()
        .all(|outage| outage.service != Some(Service::Streams));
    for tenant in &mut plan.tenants {
        let can_brief = do_bots_work && admits_briefings(tenant);
        for script in &mut tenant.conversations {
            let mut possible = Features([Feature::ApiHold].into());
            if can_brief
                && script
                    .features
                    .has_any(&[Feature::Menu, Feature::Bot, Feature::Queue])
                && !script.features.has_any(&Feature::AGAINST_HAND_OVER)
            {
                possible.0.insert(Feature::HandOver);
            }
            for action in possible.draw(&mut rng, &[Scope::Action]).0 {
                let latest_ms = if action == Feature::HandOver {
                    3_000
                } else {
                    12_000
                };
                script.steps.push(Step {
                    after: Duration::from_millis(rng.below(latest_ms)),
                    action,
                    variant: 0,
                    route: Features::default(),
                });
            }
            script.steps.sort_by_key(|step| step.after);
        }
    }
}

/// Whether no rule of a tenant may refuse or end a placed call.
fn admits_briefings(tenant: &TenantScript) -> bool {
    let mut steps = tenant.conversations.iter().flat_map(|script| &script.steps);
    let needs_recorder = tenant.trunk.has(Feature::Required) && tenant.trunk.has(Feature::Siprec);
    !needs_recorder
        && !tenant.trunk.has_any(&Feature::AGAINST_HAND_OVER)
        && !steps.any(|step| Feature::AGAINST_HAND_OVER.contains(&step.action))
}

/// Separates this random stream from all others.
const SALT: u64 = 0x4A2D_07E2_0000_005D;
