//! Finds the member that a trusted Contact of a redirect leads to, so that its limit and its pause hold for that call too.

use std::borrow::Cow;
use std::net::SocketAddr;

use smallvec::SmallVec;
use trunk::{Hop, Host, Member, Resources, Target, Transport};

use super::screening::is_trusted_redirect;
use crate::wire::context::{Context, settings};

/// A redirecting target with the slots that its Contacts inherit. A PBX is rid of the call, but an agent that forwards
/// its telephone still takes it, unless that leads to another member.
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
    if let Some(member) = named_by(context, contact) {
        give_to(contact, member);
    }
}

fn named_by<'a>(context: &'a Context, contact: &Target) -> Option<&'a Member> {
    let at = Endpoint::new(&contact.host, contact.port, contact.transport);
    member_at(context, contact, &at)
}

/// A call has one member at a time.
fn give_to(contact: &mut Target, member: &Member) {
    contact.slots.retain(|slot| slot.member().is_none());
    contact.slots.push(member.slot());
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
    let [earlier @ .., contact] = tried else {
        return Vec::new();
    };
    let is_proxied = || {
        settings(&context.resources, &contact.party)
            .is_some_and(|settings| settings.outbound.proxy.is_some())
    };
    if !is_trusted_redirect(contact) || is_proxied() || named_by(context, contact).is_some() {
        return Vec::new();
    }
    let owner = |hop: &Hop| member_at(context, contact, &Endpoint::of(hop.address));
    // Redirects add no URI twice, so an equal one is the Contact that this is a copy of.
    let mut redirected = earlier
        .iter()
        .rev()
        .take_while(|target| target.redirected.is_some());
    if redirected.any(|target| target.uri == contact.uri) {
        let name = |hop: &Hop| owner(hop).map(|member| &member.name);
        // The copy for the other addresses may have the slot of an agent that forwards the call.
        let own = hops
            .iter()
            .filter_map(name)
            .find(|name| Some(*name) == contact.member());
        hops.retain(|hop| name(hop) == own);
        return Vec::new();
    }
    let mut copies: Vec<Target> = Vec::new();
    if hops.iter().any(|hop| owner(hop).is_some()) {
        for hop in hops.iter() {
            let mut copy = contact.clone();
            if let Some(member) = owner(hop) {
                give_to(&mut copy, member);
            }
            if copies.iter().all(|known| known.member() != copy.member()) {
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
    for member in resources.members_for_user(trunk, contact.user()) {
        if let Some(account) = member.called_account() {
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
        } else if let Some(target) = member.target.sip_target() {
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
