//! The checks of a target just before it is dialled, whichever list, redirect, look-up or order has led to it.

use machine::museum::planted;
use record::Admit;
use smallvec::SmallVec;
use trunk::settings::{HostPattern, IpNet};
use trunk::{Barred, Hop, Reject, Resources, Routing, SipTarget, Target, Trunk};

use crate::wire::context::{Context, settings};

/// Removes the hosts that may not be called. Gives the reason if one was removed because of its owner.
pub(super) fn screen_hosts(
    context: &Context,
    target: &Target,
    hops: &mut SmallVec<[Hop; 1]>,
) -> Option<Barred> {
    let trunk = target
        .party
        .trunk()
        .and_then(|name| context.resources.trunks.get(name));
    // A forwarded call goes where any call of its trunk would; a redirected one wherever a trusted name leads.
    if is_trusted_redirect(target) {
        let mut redirect =
            settings(&context.resources, &target.party).map(|settings| &settings.redirect);
        if planted("redirect-trusted-by-name") {
            redirect = None;
        }
        hops.retain(|hop| redirect.is_none_or(|redirect| !redirect.is_denied(hop.address.ip())));
    } else if let Some(trunk) =
        trunk.filter(|trunk| is_named_by_customer(target, trunk, &context.resources))
    {
        hops.retain(|hop| !context.is_reserved(trunk, *hop));
    }
    let trunk = trunk.filter(|trunk| trunk.tenant.is_some())?;
    let mut barred = None;
    hops.retain(|hop| {
        let checked = check_owner(context, trunk, target, *hop);
        barred = barred.or(checked.err());
        checked.is_ok()
    });
    barred
}

/// Checks a host of a tenant's target, unless the provider has named it.
fn check_owner(context: &Context, trunk: &Trunk, target: &Target, hop: Hop) -> Result<(), Barred> {
    let ownership = context.ownership(&target.party);
    if target.is_account() {
        // The device chooses the user of its Contact.
        let user = trunk::split_uri(&target.uri).map_or("", |(_, user, _)| user);
        if user != target.user() && ownership.is_foreign_user(user, hop.address) {
            return Err(Barred::Customer);
        }
        return context.check_next_hop(&target.party, &target.host, hop.address);
    }
    if target.restricted.is_none() && !is_trusted_redirect(target) {
        return Ok(());
    }
    // The provider's proxy sends the request on by its Request-URI.
    let is_proxied = trunk.outbound.proxy_of(target).is_some();
    let behind_proxy = || {
        sip::Uri::parse(target.uri.as_bytes())
            .ok()?
            .socket_address(hop.transport.default_port())
    };
    let Some(at) = (if is_proxied {
        behind_proxy()
    } else {
        Some(hop.address)
    }) else {
        return Ok(());
    };
    if is_trusted_redirect(target) {
        let networks = trunk
            .redirect
            .trusted
            .iter()
            .filter_map(|pattern| match pattern {
                HostPattern::Network(network) if network.contains(&at.ip()) => Some(*network),
                _ => None,
            });
        return match networks.max_by_key(IpNet::prefix_len) {
            Some(network) if network.prefix_len() < network.max_prefix_len() => {
                ownership.trusting(network).check(at)
            }
            // The provider has named this very host.
            _ => Ok(()),
        };
    }
    if ownership.is_foreign_user(target.user(), at) {
        return Err(Barred::Customer);
    }
    // The provider's name may have a new address that is not a claim yet.
    let peer = SipTarget::at(target.host.clone(), target.port, target.transport);
    match context.check_owner(&target.party, at) {
        Err(Barred::Customer | Barred::Private)
            if !is_proxied && context.resources.is_provider_peer(&trunk.name, &peer) =>
        {
            Ok(())
        }
        checked => checked,
    }
}

/// Whether a target is that of a tenant that blocks the caller, and whose list admission has not applied.
pub(super) fn blocks_caller(resources: &Resources, admit: &Admit, target: &Target) -> bool {
    let tenant_of = |trunk: Option<&trunk::Name>| resources.trunks.get(trunk?)?.tenant.as_ref();
    let callee = target
        .party
        .trunk()
        .or(target.forwarded.as_ref().map(|forwarded| &forwarded.trunk));
    let Some(tenant) = tenant_of(callee) else {
        return false;
    };
    if admit.emergency || tenant_of(admit.party.trunk()) == Some(tenant) {
        return false;
    }
    let called = resources
        .number(&admit.plan.called)
        .and_then(|number| number.trunk.as_ref());
    if !admit.ingress.is_internal() && tenant_of(called) == Some(tenant) {
        return false;
    }
    let replaced = resources.replaced_caller(
        &admit.plan.called,
        &target.party,
        target.forwarded.as_deref(),
        &admit.caller,
    );
    resources
        .blocklists
        .blocks_caller(tenant, replaced.as_ref().unwrap_or(&admit.caller))
}

/// Why a trunk may not forward a call to this target any more. `routing` is that of the call.
pub(super) fn check_forward(
    resources: &Resources,
    target: &Target,
    routing: Routing<'_>,
) -> Result<(), Reject> {
    let Some(forwarded) = &target.forwarded else {
        return Ok(());
    };
    match resources.forward(&forwarded.trunk, &target.party, &forwarded.called, routing) {
        Err(
            reject @ (Reject::NotIdentified
            | Reject::Suspended { .. }
            | Reject::Destination { .. }
            | Reject::BlockedDestination { .. }),
        ) => Err(reject),
        // The other reasons concern routes, and this target has one.
        _ => Ok(()),
    }
}

pub(super) fn is_trusted_redirect(target: &Target) -> bool {
    target
        .redirected
        .as_ref()
        .is_some_and(|redirected| !redirected.reauthorized)
}

/// Whether the customer alone decides to which address a target leads: by DNS, or by the Path of its REGISTER.
fn is_named_by_customer(target: &Target, trunk: &Trunk, resources: &Resources) -> bool {
    match &target.registered {
        Some(registered) => target.host.ip().is_none() || !registered.route.is_empty(),
        // Only the provider can name a gateway itself.
        None => {
            trunk.tenant.is_some()
                && target.host.ip().is_none()
                && !resources.gate().names_gateway(trunk, &target.host, 0)
        }
    }
}
