//! Admission: examines a new INVITE, applies policy and builds the command to commit.

use std::sync::Arc;

use dialog::SessionHeaders;
use machine::WallTime;
use record::{Admit, AdmittedOwners, Change, Facts, InviteKey, Link, Ports, Side};
use sip::{Message, Name as Header, NameAddr};
use trunk::settings::Settings;
use trunk::{Agents, Caller, DialPlan, Lookups, Name, Party, Plan, Resources, Routing, SmolStr};

use crate::base::call_context::CallContext;
use crate::base::io::{Arrival, TakePorts};
use crate::base::profile::policy::session_policy;
use crate::dialogs::attempt::signature;
use crate::media::anchoring::{StreamCount, streams};
use crate::setup::numbers::{called_number, called_user, with_identities};
use crate::setup::{portability, verification};
use crate::wire::context::{Context, settings};
use crate::wire::party_assertion::PartyAssertion;
use crate::wire::ports::{Ranges, ranges};
use crate::wire::reject::LocalResponse;
use crate::wire::user::{named, written};
use crate::wire::{header_rules, number_parameters, placing, region, reject, route};

/// The result of screening an INVITE.
pub(crate) enum Screened {
    /// Propose its admission.
    Admit(Arc<Admit>),
    /// Refuse it, with a CDR.
    Refuse(Box<Refused>),
}

/// A refused INVITE: the response and the fields of its CDR.
pub(crate) struct Refused {
    pub key: InviteKey,
    pub tenant: Option<Name>,
    pub facts: Facts,
    pub refusal: LocalResponse,
}

/// The largest INVITE that is stored; larger ones get 513.
pub(super) const INVITE_MAX: usize = 8192;
/// The same for an emergency call, which may carry the caller's location (RFC 6442).
pub(super) const EMERGENCY_INVITE_MAX: usize = 32_768;

/// Applies policy to a new INVITE.
pub(crate) fn screen(
    context: &Context,
    wall: WallTime,
    arrival: &Arrival,
    ports: &mut dyn TakePorts,
) -> Screened {
    let message = arrival.invite.view();
    let mut facts = Facts::default();
    let refused = |mut facts: Facts, refusal| {
        let tenant = tenant(&context.resources, &arrival.party);
        facts.owners = owners(context, tenant.as_ref(), arrival.party.trunk());
        Screened::Refuse(Box::new(Refused {
            key: key_of(context, &message, &arrival.party, &facts.to),
            tenant,
            facts,
            refusal,
        }))
    };
    let examined = match examine(context, wall, &message, arrival, &mut facts) {
        Ok(examined) => examined,
        Err(refusal) => return refused(facts, refusal),
    };
    if let Some(tenant) = &examined.plan.tenant {
        if context.resources.has_shares()
            && !examined.plan.emergency
            && let Some(setting) = ports.exceeded_share(tenant, examined.streams.all)
        {
            return refused(facts, reject::share_used(setting));
        }
        ports.count_for(tenant);
    }
    let taken = match examined.streams.all {
        0 => None,
        _ => match take_ports(ports, examined.streams, examined.ranges) {
            Some(ports) => Some(ports),
            None => return refused(facts, reject::no_ports()),
        },
    };
    let trunks = arrival
        .party
        .trunk()
        .into_iter()
        .chain(AdmittedOwners::trunks_of(&examined.plan));
    facts.owners = owners(context, examined.plan.tenant.as_ref(), trunks);
    let key = key_of(context, &message, &arrival.party, &facts.to);
    let mut admit = admit(wall, arrival, key, facts, examined, taken);
    if arrival.findings.has_changed_ports && context.features().records_changed_ports {
        admit.has_changed_ports = Some(true);
    }
    if !context.resources.members.is_empty() && context.features().follows_members {
        note_agent(context, &message, &mut admit);
    }
    if let Some(entry) = context.entry_address() {
        admit.carried_in = Some(context.home);
        if admit.ingress.is_internal() {
            // A successor finds the entry by this address, and gives an internal leg one of its own in any case.
            admit.ingress.local = entry;
        }
    }
    Screened::Admit(Arc::new(admit))
}

/// Notes the agent that dials a call, or that the API calls an agent in its pause.
fn note_agent(context: &Context, message: &Message<'_>, admit: &mut Admit) {
    // The call of a transfer has the transferor's party, but no leg to it.
    if admit.ingress.is_internal() {
        admit.passes_pause = placing::passes_pause(message).then_some(());
        return;
    }
    let user = message
        .from_uri()
        .map(|uri| written(&uri))
        .unwrap_or_default();
    let source = admit.ingress.remote.ip();
    admit.calling_agent = Agents(&context.resources)
        .calling(
            &admit.party,
            &user,
            source,
            &*context.known_addresses,
            &*context.registrations,
        )
        .cloned();
}

/// The key under which an INVITE for this number is decided. RFC 3261 §8.2.2.2 merges the copies that reach
/// one user agent, and each number stands for another.
fn key_of(context: &Context, message: &Message<'_>, party: &Party, called: &str) -> InviteKey {
    let key = route::invite_key(&context.secret, message).unwrap_or(InviteKey {
        dialog: 0,
        branch: 0,
    });
    // The key of a placed call is its Idempotency-Key, whatever it calls.
    if key.is_placed() || !context.features().separates_forks {
        return key;
    }
    // A gateway's call has the hosted number's own form already.
    let trunk = party
        .trunk()
        .and_then(|name| context.resources.trunks.get(name));
    let canonical =
        trunk.and_then(|trunk| DialPlan::new(&context.resources, trunk).canonical(called));
    let called = canonical.as_deref().unwrap_or(called);
    key.with_callee(context.secret.digest(&[b"callee", called.as_bytes()]) as u32)
}

/// The owners of a new call and of its trunks, if the cluster can store them.
fn owners<'a>(
    context: &Context,
    tenant: Option<&Name>,
    trunks: impl IntoIterator<Item = &'a Name>,
) -> Option<AdmittedOwners> {
    let is_stored = !context.resources.tenants.is_empty() && context.features().separates_tenants;
    is_stored.then(|| AdmittedOwners::new(tenant, trunks, &context.resources))
}

/// Takes the ports of a new call. The reserve is for the audio of emergency calls: video and text get only ports that any
/// call could take, and are rejected if there are none.
fn take_ports(ports: &mut dyn TakePorts, streams: StreamCount, ranges: Ranges) -> Option<Ports> {
    if !ranges.is_emergency || streams.all == streams.essential {
        return ports.take(streams.all, ranges);
    }
    let unreserved = Ranges {
        is_emergency: false,
        ..ranges
    };
    ports
        .take(streams.all, unreserved)
        .or_else(|| ports.take(streams.essential, ranges))
}

/// The routing plan, caller ID and media needs of an INVITE.
struct Examined {
    plan: Plan,
    caller: Caller,
    /// The number of media streams to anchor.
    streams: StreamCount,
    /// The port ranges to allocate from.
    ranges: Ranges,
}

fn admit(
    wall: WallTime,
    arrival: &Arrival,
    key: InviteKey,
    facts: Facts,
    examined: Examined,
    ports: Option<Ports>,
) -> Admit {
    let placed_by = if arrival.flow.is_internal() {
        placing::placed_by(&arrival.invite.view())
    } else {
        None
    };
    Admit {
        placed_by,
        has_changed_ports: None,
        carried_in: None,
        calling_agent: None,
        passes_pause: None,
        ingress: arrival.flow,
        invite: arrival.invite.bytes().clone(),
        key,
        seed: arrival.seed,
        party: arrival.party.clone(),
        emergency: examined.plan.emergency,
        plan: examined.plan,
        caller: examined.caller,
        facts: facts.into(),
        ports,
        started_at: wall,
        proof: arrival.proof.as_ref().map(|proof| proof.used),
    }
}

fn examine(
    context: &Context,
    wall: WallTime,
    message: &Message<'_>,
    arrival: &Arrival,
    facts: &mut Facts,
) -> Result<Examined, LocalResponse> {
    let resources = &context.resources;
    let settings = settings(resources, &arrival.party);
    let is_too_large = is_too_large(message, arrival, resources);
    let rules = if is_too_large || arrival.flow.is_internal() {
        None
    } else {
        settings
    };
    let rewritten = header_rules::received(rules, message);
    let rewritten = rewritten.as_ref().map(sip::OwnedMessage::view);
    let message = rewritten.as_ref().unwrap_or(message);
    let called = called_number(message, &arrival.party, arrival.strip, resources);
    gather(message, &called, settings, facts);
    let assertion = if arrival.flow.is_internal() {
        PartyAssertion::read(&context.secret, message)
    } else {
        None
    };
    let transferred = || Some(route::call_of_tag(message.from_tag().ok()??)?.0);
    facts.link = assertion.as_ref().and_then(|assertion| {
        Some(Link {
            call: transferred()?,
            depth: assertion.depth,
        })
    });
    if is_too_large {
        return Err(reject::too_large());
    }
    let mut plan = plan_call(
        context,
        wall,
        message,
        arrival,
        &called,
        assertion.is_some(),
        facts,
    )?;
    let mut caller = match &assertion {
        Some(assertion) if assertion.shows_transferee && !plan.emergency => {
            with_identities(message, |received| {
                resources.caller_from_gateway(&Default::default(), received)
            })
        }
        _ => caller(context, message, arrival, settings, &plan)
            .map_err(|reject| reject::policy(&reject))?,
    };
    if assertion.is_some() {
        let is_placed =
            placing::second_target(message).is_some() && context.features().passes_channels;
        free_transferor(&mut plan, &arrival.party, resources, is_placed);
    } else {
        trunk::Blocklists::check_caller(resources, &arrival.party, &plan, &caller)
            .map_err(|refusal| reject::policy(&refusal))?;
    }
    if !plan.emergency {
        resources
            .gate()
            .limit_paid_legs(arrival.party.trunk(), &mut plan.targets);
    }
    let signed = signature::planned(context, &arrival.party, message, (&plan, &caller), wall);
    facts.warnings.extend_from_slice(&arrival.findings.remarks);
    facts.details = verification::note(context, arrival, &plan.called, signed, &mut caller);
    facts.asserted = Some(caller.asserted.clone()).filter(|asserted| !asserted.is_empty());
    facts.presented = Some(caller.number.clone()).filter(|number| !number.is_empty());
    if caller.private && arrival.party.trunk().is_none() {
        facts.presented = Some(Facts::WITHHELD.into());
    }
    check_charge_number(resources, &arrival.party, facts);
    if assertion.is_some() {
        charge_to_trunk(resources, &arrival.party, facts);
    }
    warn_of_missing_payer(settings, &caller.number, facts);
    let timers = if assertion.is_none() { settings } else { None };
    check_session(message, timers)?;
    let streams = streams(message, arrival, &plan, context)?;
    facts.warnings.extend(region::enforce(
        context,
        &arrival.party,
        &mut plan,
        streams.all > 0,
    )?);
    let ranges = ranges(
        resources,
        &arrival.party,
        plan.targets.first().map(|target| &target.party),
        plan.emergency,
    );
    Ok(Examined {
        plan,
        caller,
        streams,
        ranges,
    })
}

/// Routes an INVITE, and notes the results in `facts`. `has_assertion`: the cluster has made it, and may have named its target.
fn plan_call(
    context: &Context,
    wall: WallTime,
    message: &Message<'_>,
    arrival: &Arrival,
    called: &str,
    has_assertion: bool,
    facts: &mut Facts,
) -> Result<Plan, LocalResponse> {
    let resources = &context.resources;
    let priced = priced_caller(context, message, &arrival.party);
    let lookups = Lookups::Done(&arrival.findings.numbers);
    facts
        .warnings
        .extend(portability::failures(&arrival.findings.numbers));
    let routing = Routing {
        caller: &priced,
        lookups,
        ..context.routing(arrival.seed, wall)
    };
    let chosen = if has_assertion {
        placing::target(message)
    } else {
        None
    };
    let plan = match chosen {
        Some((spec, is_restricted)) => trunk::Chosen {
            spec: &spec,
            is_restricted,
        }
        .plan(resources, &arrival.party, routing),
        None => resources.plan_with(&arrival.party, called, routing),
    };
    let mut plan = plan.map_err(|reject| reject::policy(&reject))?;
    let written = portability::apply(lookups, called, &plan, facts);
    number_parameters::pass_called(resources, &arrival.party, &written, &mut plan);
    facts.to.clone_from(&plan.called);
    facts.rating = plan.rating.take();
    if is_psap_callback(context, message, arrival, &plan) {
        facts.psap_callback = Some(());
        facts
            .warnings
            .push("psap-callback: marked as the callback of an emergency service".to_owned());
    }
    Ok(plan)
}

fn is_too_large(message: &Message<'_>, arrival: &Arrival, resources: &Resources) -> bool {
    match message.length() {
        length if length <= INVITE_MAX => false,
        length => {
            length > EMERGENCY_INVITE_MAX
                || !is_emergency(message, &arrival.party, arrival.strip, resources)
        }
    }
}

/// Whether an authenticated party's INVITE is an emergency call. `strip` is the length of its tech prefix.
pub fn is_emergency(
    message: &Message<'_>,
    party: &Party,
    strip: usize,
    resources: &Resources,
) -> bool {
    party
        .trunk()
        .is_some_and(|trunk| DialPlan::is_emergency(resources, trunk, &called_user(message, strip)))
}

/// Whether an INVITE is the callback of an emergency service (RFC 7090). Any caller can write the header field, so it counts
/// only from a carrier, and only towards a trunk that has recently made an emergency call.
fn is_psap_callback(
    context: &Context,
    message: &Message<'_>,
    arrival: &Arrival,
    plan: &Plan,
) -> bool {
    if arrival.party.trunk().is_some() || arrival.flow.is_internal() {
        return false;
    }
    let priority = message.get(Header::Priority).unwrap_or_default();
    if !priority.trim_ascii().eq_ignore_ascii_case(b"psap-callback") {
        return false;
    }
    let trunk = context
        .resources
        .number(&plan.called)
        .and_then(|number| number.trunk.as_ref());
    trunk.is_some_and(|trunk| context.calls.awaits_callback(trunk))
}

/// A call that the cluster makes for a trunk is charged to that trunk's number.
fn charge_to_trunk(resources: &trunk::Resources, party: &trunk::Party, facts: &mut Facts) {
    if let Some(trunk) = party.trunk().and_then(|name| resources.trunks.get(name)) {
        facts.charge_number = Some(resources.default_caller_id(trunk).into_owned())
            .filter(|number| !number.is_empty());
    }
}

fn warn_of_missing_payer(settings: Option<&trunk::Settings>, caller_id: &str, facts: &mut Facts) {
    let has_payer = facts.charge_number.is_some()
        || !settings.is_some_and(|settings| settings.identity.charge_info);
    if !has_payer && trunk::is_toll_free(caller_id) {
        facts
            .warnings
            .push("identity.charge_info: a toll-free caller ID without P-Charge-Info".to_owned());
    }
}

/// The caller ID that a carrier would get, if any price depends on it.
pub(super) fn priced_caller(context: &Context, message: &Message<'_>, party: &Party) -> SmolStr {
    let resources = &context.resources;
    if !resources.prices_depend_on_caller() {
        return SmolStr::default();
    }
    let caller = with_identities(message, |received| match party {
        Party::Trunk { name, .. } => {
            let carrier = Party::Gateway { name: name.clone() };
            context
                .caller_towards(resources.trunks.get(name)?, received, &carrier)
                .ok()
        }
        Party::Gateway { name } => {
            Some(resources.caller_from_gateway(&resources.gateways.get(name)?.identity, received))
                .filter(|caller| !caller.private)
        }
    });
    caller.map(|caller| caller.number).unwrap_or_default()
}

/// A trunk is billed on the number in P-Charge-Info only if that is its own.
fn check_charge_number(resources: &Resources, party: &Party, facts: &mut Facts) {
    let Some(trunk) = party.trunk().and_then(|name| resources.trunks.get(name)) else {
        return;
    };
    let Some(named) = facts.charge_number.take() else {
        return;
    };
    facts.charge_number = resources.charge_number(trunk, &named);
    if facts.charge_number.is_none() {
        facts.warnings.push(format!(
            "identity.charge_info: {named} in P-Charge-Info is not this trunk's"
        ));
    }
}

/// Checks that the INVITE's session timer request is acceptable (RFC 4028 §9). Once the callee answers, it is too late
/// to reject it.
fn check_session(message: &Message<'_>, settings: Option<&Settings>) -> Result<(), LocalResponse> {
    let session = SessionHeaders::of(message).map_err(dialog::Reject::from);
    let session = session.and_then(|headers| session_policy(settings).answer(&headers));
    session.map(drop).map_err(|reject| reject::session(&reject))
}

/// Determines the caller ID. An emergency call is never refused because of it (I-27).
fn caller(
    context: &Context,
    message: &Message<'_>,
    arrival: &Arrival,
    settings: Option<&Settings>,
    plan: &Plan,
) -> Result<Caller, trunk::Reject> {
    let resources = &context.resources;
    let settings = settings.ok_or(trunk::Reject::NotIdentified)?;
    with_identities(message, |received| match &arrival.party {
        Party::Trunk { name, .. } => match resources.trunks.get(name).zip(plan.targets.first()) {
            Some((trunk, _)) if plan.emergency => {
                Ok(DialPlan::new(resources, trunk).emergency_caller(&plan.called, received))
            }
            // A caller ID that a tenant gives to the API is checked as towards a carrier, whatever it calls.
            Some((trunk, _))
                if arrival.flow.is_internal()
                    && matches!(placing::second_target(message), Some((_, true))) =>
            {
                context.caller_towards(trunk, received, &Party::Gateway { name: name.clone() })
            }
            Some((trunk, first)) => context.caller_towards(trunk, received, &first.party),
            None => Err(trunk::Reject::NotIdentified),
        },
        Party::Gateway { .. } => Ok(resources.caller_from_gateway(&settings.identity, received)),
    })
}

/// The tenant of a trunk.
fn tenant(resources: &Resources, party: &Party) -> Option<Name> {
    resources.trunks.get(party.trunk()?)?.tenant.clone()
}

/// Collects the CDR fields that describe the parties.
fn gather(message: &Message<'_>, called: &str, settings: Option<&Settings>, facts: &mut Facts) {
    let text = |bytes: &[u8]| SmolStr::new(String::from_utf8_lossy(bytes));
    let number = |written: &str| match settings.map(|settings| settings.identity.number(written)) {
        Some(number) if !number.is_empty() => SmolStr::new(number),
        _ => trunk::clipped(written).into(),
    };
    facts.call_id = message.call_id().map(text).unwrap_or_default();
    facts.from = message
        .from_uri()
        .map(|uri| number(&written(&uri)))
        .unwrap_or_default();
    facts.to = number(called);
    facts.diversion = message
        .addresses(Header::Diversion)
        .filter_map(Result::ok)
        .map(|entry| {
            let reason = entry.params.get(b"reason").map(text).unwrap_or_default();
            format!("{};{reason}", number(&named(&entry)))
        })
        .collect();
    let charged = message.find(b"P-Charge-Info").and_then(NameAddr::parse);
    facts.charge_number = charged.map(|charged| number(&named(&charged)).into());
    if let Some((tag, warning)) = tag(message, settings) {
        facts.tag = Some(tag);
        facts.warnings.extend(warning);
    }
}

/// The header field by which a party tags its calls, as the CDR keeps it, and a warning if that is not all of it (FR25).
fn tag(message: &Message<'_>, settings: Option<&Settings>) -> Option<(String, Option<String>)> {
    let received =
        String::from_utf8_lossy(message.find(settings?.headers.tag.as_deref()?.as_bytes())?);
    let tag: String = received
        .chars()
        .filter(|c| !c.is_control())
        .take(TAG_MAX)
        .collect();
    let warning = (tag != received)
        .then(|| format!("headers.tag: only {TAG_MAX} printable characters are kept"));
    Some((tag, warning))
}

/// Records the tag of the callee's answer.
pub(crate) fn record_answer_tag(cx: &mut CallContext, answer: &Message<'_>) {
    let Some((tag, warning)) = tag(answer, cx.settings(Side::Egress)) else {
        return;
    };
    cx.lazy(Change::Tagged(tag));
    if let Some(warning) = warning
        && cx.context().features().has_numbered_fields
    {
        cx.lazy(Change::Warned(warning));
    }
}

const TAG_MAX: usize = 32;

/// The call of a transfer has no leg from the transferor, so it takes that party's slot only for a leg to it. A
/// placed call takes it for any leg.
fn free_transferor(plan: &mut Plan, transferor: &Party, resources: &Resources, is_placed: bool) {
    let own = std::mem::take(&mut plan.slots);
    // A caller that waits in a queue takes no channel.
    let is_queue = |target: &trunk::Target| {
        target
            .flow()
            .and_then(|name| resources.flows.get(name))
            .is_some_and(|flow| flow.has_queue())
    };
    let is_own = |target: &trunk::Target| {
        target.party.name() == transferor.name()
            && target.slots.iter().all(|slot| slot.member().is_some())
    };
    // Nor does a look-up or a group: the targets that it names take their own.
    let needs_channel = |target: &trunk::Target| {
        !is_queue(target) && target.lookup().is_none() && target.group().is_none()
    };
    for target in plan
        .targets
        .iter_mut()
        .filter(|target| is_own(target) && needs_channel(target))
    {
        target.slots.extend(own.iter().map(|slot| trunk::Slot {
            side: trunk::Side::Egress,
            ..slot.clone()
        }));
    }
    if is_placed && !plan.emergency {
        let channel = trunk::Slot {
            scope: transferor.scope(),
            side: trunk::Side::Egress,
        };
        for target in plan
            .targets
            .iter_mut()
            .filter(|target| target.party.trunk() != transferor.trunk())
        {
            if target.slots.iter().all(|slot| slot.scope != channel.scope) {
                target.slots.push(channel.clone());
            }
        }
    }
}
