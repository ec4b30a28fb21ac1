//! Number portability: the numbers to look up, and what the results add to the call's record.
//!
//! A later leg waits for its look-ups before anything of it is proposed, so a successor repeats them.

use std::borrow::Cow;

use machine::WallTime;
use record::{CdrEvent, Facts};
use trunk::{Listing, LookedUp, Lookups, NumberQuery, Plan, Routing, Target};

use crate::base::call_context::CallContext;
use crate::base::io::{Arrival, Output};
use crate::setup::admission::priced_caller;
use crate::setup::numbers::called_number;
use crate::wire::context::{Context, settings};
use crate::wire::party_assertion::PartyAssertion;
use crate::wire::{header_rules, placing};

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
    if arrival.flow.is_internal()
        && PartyAssertion::read(&context.secret, message).is_some()
        && let Some((spec, is_restricted)) = placing::target(message)
    {
        let chosen = trunk::Chosen {
            spec: &spec,
            is_restricted,
        };
        return NumberQuery::missing(resources, routing, |routing| {
            chosen.plan(resources, party, routing)
        });
    }
    NumberQuery::of_call(
        resources,
        party,
        &called_number(message, party, arrival.strip, resources),
        routing,
    )
}

/// Starts the look-ups of a later leg. Returns whether there are any to wait for.
pub(crate) fn request(cx: &mut CallContext, queries: Vec<NumberQuery>) -> bool {
    if queries.is_empty() {
        return false;
    }
    cx.output(Output::LookUpNumbers(queries));
    true
}

/// Notes in the CDR if one of them has failed.
pub(crate) fn note_failures(cx: &mut CallContext, numbers: &[LookedUp]) {
    if failures(numbers).next().is_some() {
        cx.note(CdrEvent::PortabilityFailed);
    }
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

/// Notes the routing number of the called number, and returns [`passed_user`].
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
    passed_user(lookups, written, plan)
}

/// The called user with the parameters that may be passed on: a look-up replaces its sender's `rn` and `npdi`, even if it has
/// failed.
pub(super) fn passed_user<'a>(lookups: Lookups<'_>, written: &'a str, plan: &Plan) -> Cow<'a, str> {
    match lookups.of(&plan.called) {
        Some(_) => trunk::without_portability(written).into(),
        None => written.into(),
    }
}

/// Notes the routing number of a leg that a redirect forwards to a carrier.
pub(super) fn note_forwarded(lookups: Lookups<'_>, target: &mut Target) {
    if let Some(leg) = &mut target.forwarded
        && let Some(number) = lookups.routing_number(&leg.called)
    {
        leg.routing_number = Some(number.into());
    }
}
