//! Leaves parts of a plan's conversations out. A part is a conversation, a feature, a step, an outage, the neighbours,
//! or a call or an order of the contact centre.

use crate::world::plan::Plan;

/// The number of parts.
pub(crate) fn part_count(plan: &Plan) -> usize {
    let mut count = 0;
    retain_parts(&mut plan.clone(), |_| {
        count += 1;
        true
    });
    count
}

/// Keeps the parts whose index `is_kept` accepts.
pub(crate) fn retain_parts(plan: &mut Plan, mut is_kept: impl FnMut(usize) -> bool) {
    let mut indexes = 0..;
    let mut keep_next = || indexes.next().is_some_and(&mut is_kept);
    for tenant in &mut plan.tenants {
        for features in tenant.parties() {
            features.0.retain(|_| keep_next());
        }
        tenant.conversations.retain_mut(|script| {
            script.features.0.retain(|_| keep_next());
            script.steps.retain_mut(|step| {
                step.route.0.retain(|_| keep_next());
                keep_next()
            });
            keep_next()
        });
    }
    plan.tenants
        .retain(|tenant| !tenant.conversations.is_empty());
    plan.outages.retain(|_| keep_next());
    if plan.neighbours.is_some() && !keep_next() {
        plan.neighbours = None;
    }
    if let Some(centre) = &mut plan.centre
        && !centre.retain(keep_next)
    {
        plan.centre = None;
    }
}
