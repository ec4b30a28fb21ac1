//! Finds the member that a trusted Contact of a redirect leads to, so that its limit and its pause hold for that call too.

use std::borrow::Cow;
use std::net::SocketAddr;

use smallvec::SmallVec;
use trunk::{Hop, Host, Kind, Member, Resources, Target, TargetSpec, Transport};

use super::screening::is_trusted_redirect;
use crate::wire::context::{Context, settings};

/// A redirecting target with the slots that its Contacts inherit. A PBX is rid of the call, but an agent that forwards
/// its telephone still takes it.
pub(super) fn redirecting<'a>(resources: &Resources, target: &'a Target) -> Cow<'a, Target> {
    let member = target.member().and_then(|name| resources.members.get(name));
    if member.is_none_or(|member| member.agent) {
        return Cow::Borrowed(target);
    }
    let mut freed = target.clone();
    freed.slots.retain(|slot| slot.member().is_none());
    Cow::Owned(freed)
}

/// Gives a Contact the slot of the member that it names. A proxy must not have replaced its host yet.
pub(super) fn assign(context: &Context, contact: &mut Target) {
    let at = Endpoint::new(&contact.host, contact.port, contact.transport);
    if contact.member().is_none()
        && let Some(member) = member_at(context, contact, &at)
    {
        contact.slots.push(member.slot());
    }
}

/// Handles the addresses of a Contact's host name. `tried` is the plan up to and including that Contact.
///
/// If members are among them, it returns the targets that replace the Contact: a copy for each member, and one for the
/// other addresses. They keep the name, which TLS verifies. For such a copy, it leaves only that copy's own addresses.
pub(super) fn divide(
    context: &Context,
    tried: &[Target],
    hops: &mut SmallVec<[Hop; 1]>,
) -> Vec<Target> {
    let [.., previous, contact] = tried else {
        return Vec::new();
    };
    let is_proxied = || {
        settings(&context.resources, &contact.party)
            .is_some_and(|settings| settings.outbound.proxy.is_some())
    };
    if !is_trusted_redirect(contact) || is_proxied() {
        return Vec::new();
    }
    let owner = |hop: &Hop| member_at(context, contact, &Endpoint::of(hop.address));
    if previous.uri == contact.uri {
        let is_own = |hop: &Hop| owner(hop).map(|member| &member.name) == contact.member();
        // A member that the Contact has named may have addresses that are not known yet.
        if contact.member().is_none() || hops.iter().any(is_own) {
            hops.retain(|hop| is_own(hop));
        }
        return Vec::new();
    }
    let mut copies: Vec<Target> = Vec::new();
    if contact.member().is_none() && hops.iter().any(|hop| owner(hop).is_some()) {
        for hop in hops.iter() {
            let mut copy = contact.clone();
            copy.slots.extend(owner(hop).map(Member::slot));
            if copies.iter().all(|known| known.slots != copy.slots) {
                copies.push(copy);
            }
        }
    }
    copies
}

/// The member of a Contact's trunk at an endpoint: the one with the Contact's user, or else one that takes any user.
fn member_at<'a>(context: &'a Context, contact: &Target, at: &Endpoint<'_>) -> Option<&'a Member> {
    let resources = &context.resources;
    let trunk = &resources.trunks.get(contact.party.trunk()?)?.name;
    // RFC 3261 §19.1.4: an escaped character equals the character itself.
    let called = sip::decode(contact.user().as_bytes());
    let is_called = |user: &str| sip::decode(user.as_bytes()) == called;
    let mut of_any_user = None;
    for member in resources.members_of(Kind::Trunk, trunk) {
        if let TargetSpec::Account(account) = member.target {
            for (_, binding) in context.registrations.bindings(trunk, account) {
                if !at.is(&Endpoint::new(
                    &binding.host,
                    binding.port,
                    binding.transport,
                )) {
                    continue;
                }
                if trunk::split_uri(&binding.uri).is_some_and(|(_, user, _)| is_called(user)) {
                    return Some(member);
                }
                if !member.agent {
                    of_any_user.get_or_insert(member);
                }
            }
        } else if let Some(target) = member.target.sip_target()
            && target.user.as_deref().is_none_or(is_called)
        {
            let resolves_there = || {
                let addresses = context.known_addresses.addresses_of(trunk, &target);
                addresses
                    .into_iter()
                    .any(|address| at.is(&Endpoint::of(address)))
            };
            let is_there = at.is(&Endpoint::new(
                &target.host,
                target.port,
                target.transport(),
            )) || (target.host.ip().is_none() && resolves_there());
            if is_there && target.user.is_some() {
                return Some(member);
            }
            if is_there {
                of_any_user.get_or_insert(member);
            }
        }
    }
    of_any_user
}

/// A host and a port. The transport only gives the default port: a PBX is the same over UDP and TCP.
struct Endpoint<'a> {
    host: Cow<'a, Host>,
    port: u16,
    has_default_port: bool,
}

impl<'a> Endpoint<'a> {
    fn new(host: &'a Host, port: Option<u16>, transport: Transport) -> Endpoint<'a> {
        let default = transport.default_port();
        Endpoint {
            host: Cow::Borrowed(host),
            port: port.unwrap_or(default),
            has_default_port: port.is_none_or(|port| port == default),
        }
    }

    fn of(address: SocketAddr) -> Endpoint<'a> {
        Endpoint {
            host: Cow::Owned(Host::Ip(address.ip())),
            port: address.port(),
            has_default_port: false,
        }
    }

    fn is(&self, other: &Endpoint<'_>) -> bool {
        let is_same_host = match (&*self.host, &*other.host) {
            (Host::Ip(own), Host::Ip(other)) => own.to_canonical() == other.to_canonical(),
            (Host::Name(own), Host::Name(other)) => own
                .trim_end_matches('.')
                .eq_ignore_ascii_case(other.trim_end_matches('.')),
            _ => false,
        };
        is_same_host
            && (self.port == other.port || (self.has_default_port && other.has_default_port))
    }
}
