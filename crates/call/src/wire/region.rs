//! Regions: a trunk with a region exchanges traffic only with that region's published addresses (FL17, EX30).

use trunk::{Party, Plan, Resources};

use crate::wire::context::Context;
use crate::wire::reject::{self, LocalResponse};

/// Removes the targets that this home cannot call. Refuses the call if none is left or the caller is outside its
/// region, but never an emergency call (I-27). A node that does not enforce regions only returns warnings for the
/// record.
pub(crate) fn enforce(
    context: &Context,
    caller: &Party,
    plan: &mut Plan,
    is_anchored: bool,
) -> Result<Vec<String>, LocalResponse> {
    if context.resources.regions.is_empty() || plan.emergency {
        return Ok(Vec::new());
    }
    if !context.keeps_regions {
        let parties =
            std::iter::once(caller).chain(plan.targets.iter().map(|target| &target.party));
        return Ok(parties
            .filter_map(|party| context.outside_region(party, is_anchored))
            .collect());
    }
    if let Some(why) = context.outside_region(caller, is_anchored) {
        return Err(reject::outside_region(why));
    }
    let mut first_reason = None;
    plan.targets.retain(|target| {
        // An IVR answers locally; nothing is sent to its trunk.
        if target.flow().is_some() {
            return true;
        }
        let Some(why) = context.outside_region(&target.party, is_anchored) else {
            return true;
        };
        first_reason.get_or_insert(why);
        false
    });
    match first_reason {
        Some(why) if plan.targets.is_empty() => Err(reject::outside_region(why)),
        _ => Ok(Vec::new()),
    }
}

/// The trunks whose regions decide which home serves a new call: the caller, and the owner of the called number. None
/// if there are no regions, or for an emergency call.
pub fn concerned(caller: &Party, called: &str, resources: &Resources) -> [Option<Party>; 2] {
    if resources.regions.is_empty()
        || caller
            .trunk()
            .is_some_and(|trunk| trunk::DialPlan::is_emergency(resources, trunk, called))
    {
        return [None, None];
    }
    [Some(caller.clone()), resources.owner_called(caller, called)]
}

/// The routing plan for a call with anchored media that a party would place at this home, for route queries.
pub fn planned(
    context: &Context,
    caller: &Party,
    called: &str,
    caller_id: &str,
    now: machine::WallTime,
    numbers: &[trunk::LookedUp],
) -> Result<Plan, LocalResponse> {
    let routing = trunk::Routing {
        caller: caller_id,
        lookups: trunk::Lookups::Done(numbers),
        ..context.routing(0, now)
    };
    let plan = context.resources.plan_with(caller, called, routing);
    let mut plan = plan.map_err(|reject| reject::policy(&reject))?;
    enforce(context, caller, &mut plan, true)?;
    Ok(plan)
}
