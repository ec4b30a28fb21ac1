//! Number portability at admission: the numbers to look up for an INVITE, and what the results add to its record.

use std::borrow::Cow;

use machine::WallTime;
use record::Facts;
use trunk::{Listing, LookedUp, Lookups, NumberQuery, Plan, Routing};

use crate::base::io::Arrival;
use crate::setup::admission::priced_caller;
use crate::setup::numbers::called_number;
use crate::wire::context::{Context, settings};
use crate::wire::header_rules;

/// The look-ups that must end before a call is admitted, since its price depends on them.
pub fn number_queries(context: &Context, wall: WallTime, arrival: &Arrival) -> Vec<NumberQuery> {
    let resources = &context.resources;
    let party = &arrival.party;
    if !NumberQuery::is_any_service(resources) {
        return Vec::new();
    }
    let message = arrival.invite.view();
    let rules = if arrival.flow.is_internal() {
        None
    } else {
        settings(resources, party)
    };
    let rewritten = header_rules::received(rules, &message);
    let rewritten = rewritten.as_ref().map(sip::OwnedMessage::view);
    let message = rewritten.as_ref().unwrap_or(&message);
    let caller = priced_caller(context, message, party);
    let routing = Routing {
        caller: &caller,
        ..context.routing(arrival.seed, wall)
    };
    NumberQuery::of_call(
        resources,
        party,
        &called_number(message, party, arrival.strip, resources),
        routing,
    )
}

/// A warning for each look-up that has failed, or whose result is not used.
pub(super) fn failures(numbers: &[LookedUp]) -> impl Iterator<Item = String> {
    numbers.iter().filter_map(|lookup| {
        let why = match &lookup.result {
            Err(why) => why.as_str(),
            Ok(Listing::CarrierCode) => "its carrier code (cic) is not passed on",
            Ok(_) => return None,
        };
        Some(format!("portability: {}: {why}", lookup.called))
    })
}

/// Notes the routing number of the called number. Returns the called user, `written` by the caller, with the parameters that
/// may be passed on: a look-up replaces the caller's `rn` and `npdi`, even if it has failed.
pub(super) fn apply<'a>(
    lookups: Lookups<'_>,
    written: &'a str,
    plan: &Plan,
    facts: &mut Facts,
) -> Cow<'a, str> {
    if lookups.of(&plan.called).is_none() {
        return written.into();
    }
    // A forwarded leg has its own record.
    if plan
        .targets
        .iter()
        .all(|target| target.party.trunk().is_none() && target.forwarded.is_none())
    {
        facts.routing_number = lookups.routing_number(&plan.called).map(Box::from);
    }
    trunk::without_portability(written).into()
}
