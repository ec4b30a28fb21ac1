//! The plan of a call: what is counted, and where it is tried, in order.

use crate::billing::rating::Rating;
use crate::model::resources::Resources;
use crate::routing::forward::Forward;
use crate::value::service::ServiceUrl;
use std::net::SocketAddr;
use std::time::Duration;

use serde_indexed::{DeserializeIndexed, SerializeIndexed};
use smallvec::SmallVec;
use smol_str::SmolStr;

use crate::policy::forwarded::Forwarded;
use crate::routing::redirect::Redirected;
use crate::value::name::Name;
use crate::value::party::{Direction, Party, Slot, SlotList, Transport};
use crate::value::target::{Host, SipTarget};

/// A call's routing and limits. Computed once, at admission, and stored in the call's record.
#[derive(Debug, Clone, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct Plan {
    /// The called number as it is sent and recorded, unescaped.
    #[serde(index = 1)]
    pub called: SmolStr,
    /// Its direction.
    #[serde(index = 2)]
    pub direction: Direction,
    /// The customer whose call it is.
    #[serde(index = 3, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<Name>,
    /// Slots held from admission to end. Each must be free, or the call is refused.
    #[serde(index = 4, skip_serializing_if = "SmallVec::is_empty")]
    pub slots: SlotList,
    /// Trunks whose rate windows count this call, each once.
    #[serde(index = 5, skip_serializing_if = "SmallVec::is_empty")]
    pub windows: SmallVec<[Name; 1]>,
    /// The targets in order; never empty. A target whose slots are not free is skipped.
    #[serde(index = 6, skip_serializing_if = "Vec::is_empty")]
    pub targets: Vec<Target>,
    /// An emergency call, which bypasses limits.
    #[serde(index = 7)]
    pub emergency: bool,
    /// The longest that it may last.
    #[serde(index = 8)]
    pub max_duration: Duration,
    /// How it is rated, if not by its number alone. Since version 15.
    #[serde(index = 9, skip_serializing_if = "Option::is_none")]
    pub rating: Option<Box<Rating>>,
}

/// One attempt of a plan.
#[derive(Debug, Clone, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct Target {
    /// The trunk or gateway that it leads to.
    #[serde(index = 1)]
    pub party: Party,
    /// The Request-URI to send.
    #[serde(index = 2)]
    pub uri: String,
    /// The next hop's host.
    #[serde(index = 3)]
    pub host: Host,
    /// The next hop's port; without one, RFC 3263 decides.
    #[serde(index = 4, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// The next hop's transport.
    #[serde(index = 5)]
    pub transport: Transport,
    /// Slots held from this attempt on, instead of those of the one before.
    #[serde(index = 6, skip_serializing_if = "SmallVec::is_empty")]
    pub slots: SlotList,
    /// Whether it comes from a failover list.
    #[serde(index = 7)]
    pub is_failover: bool,
    /// The route and user, if the target comes from a registration.
    #[serde(index = 8, skip_serializing_if = "Option::is_none")]
    pub registered: Option<Registration>,
    /// The redirect that led there.
    #[serde(index = 9, skip_serializing_if = "Option::is_none")]
    pub redirected: Option<Box<Redirected>>,
    /// The trunk that pays for the leg, if that is not the caller.
    #[serde(index = 10, skip_serializing_if = "Option::is_none")]
    pub forwarded: Option<Box<Forwarded>>,
    /// The forwardings in this cluster that lead there, oldest first. Since version 14.
    #[serde(index = 11, skip_serializing_if = "Option::is_none")]
    pub forwards: Option<Box<[Forward]>>,
    /// The whole URL of a voice bot or a look-up. Since version 14, as is the next.
    #[serde(index = 12, skip_serializing_if = "Option::is_none")]
    pub service: Option<Box<ServiceUrl>>,
    /// The header fields that a look-up has added.
    #[serde(index = 13, skip_serializing_if = "Option::is_none")]
    pub headers: Option<Box<[(String, String)]>>,
    /// Present if a tenant has named it, so that the owner of its address decides. Since version 15.
    #[serde(index = 70, skip_serializing_if = "Option::is_none")]
    pub restricted: Option<()>,
    /// Present if it repeats the target before it, from the address that release 0.5 would use. Since version 17.
    #[serde(index = 71, skip_serializing_if = "Option::is_none")]
    pub from_former_source: Option<()>,
    /// If it is a member's: the trunk whose number, flow or targets name that member or its group. That trunk pays for
    /// an incoming call, and records it. Since version 18.
    #[serde(index = 72, skip_serializing_if = "Option::is_none")]
    pub delivered_by: Option<Name>,
    /// The agent that it leads to without naming it, and that is busy meanwhile. Since version 18.
    #[serde(index = 73, skip_serializing_if = "Option::is_none")]
    pub agent: Option<Name>,
}

impl Target {
    /// Whether it is the binding of a trunk's account.
    pub const fn is_account(&self) -> bool {
        self.registered.is_some() && matches!(self.party, Party::Trunk { .. })
    }

    /// The trunks that take part in a call to it: the one that delivers it to a member, the called one, and the one that
    /// forwards it.
    pub fn trunks(&self) -> impl Iterator<Item = &Name> {
        let forwarder = self.forwarded.as_ref().map(|forwarded| &forwarded.trunk);
        self.delivered_by
            .iter()
            .chain(self.party.trunk())
            .chain(forwarder)
    }

    /// The called user, escaped.
    pub fn user(&self) -> &str {
        match &self.registered {
            Some(registered) if self.is_account() => &registered.user,
            _ => crate::split_uri(&self.uri).map_or("", |(_, user, _)| user),
        }
    }

    /// The trunks that forward a call to it, and that require a recording.
    pub fn recording_forwarders<'a>(
        &'a self,
        resources: &'a Resources,
    ) -> impl Iterator<Item = &'a Name> {
        // The server of a trusted redirect may name any number as a forwarder.
        let is_checked = self
            .redirected
            .as_ref()
            .is_none_or(|redirected| redirected.reauthorized);
        let forwards = if is_checked {
            self.forwards.as_deref().unwrap_or_default()
        } else {
            &[]
        };
        let owners = forwards
            .iter()
            .filter_map(|forward| resources.number(&forward.number)?.trunk.as_ref());
        let trunks = owners.chain(self.forwarded.as_ref().map(|forwarded| &forwarded.trunk));
        trunks.filter(|name| {
            resources
                .trunks
                .get(*name)
                .is_some_and(|trunk| trunk.recording.is_required())
        })
    }

    /// The voice bot that takes the call, if this is one.
    pub fn stream(&self) -> Option<&ServiceUrl> {
        if self.uri.starts_with("stream:") {
            self.service.as_deref()
        } else {
            None
        }
    }

    /// The web service that is asked, if this is a look-up.
    pub fn lookup(&self) -> Option<&ServiceUrl> {
        if self.uri.starts_with("lookup:") {
            self.service.as_deref()
        } else {
            None
        }
    }

    /// Whether it is a flow, a voice bot, a look-up or a group, and so is sent no INVITE.
    pub fn is_application(&self) -> bool {
        self.service.is_some() || self.flow().is_some() || self.group().is_some()
    }

    /// The flow that takes the call, if this is one.
    pub fn flow(&self) -> Option<&str> {
        self.uri.strip_prefix(FLOW)
    }

    /// The group that chooses the callee, if this is one.
    pub fn group(&self) -> Option<&str> {
        self.group_and_user().map(|(group, _)| group)
    }

    pub(crate) fn group_and_user(&self) -> Option<(&str, &str)> {
        let mut parts = self.uri.strip_prefix(GROUP)?.split(':');
        Some((parts.next()?, parts.next()?))
    }

    /// The number of members that a group has chosen before in the same round.
    pub fn earlier_choices(&self) -> usize {
        let count = self
            .uri
            .strip_prefix(GROUP)
            .and_then(|rest| rest.split(':').nth(2));
        count.and_then(|count| count.parse().ok()).unwrap_or(0)
    }

    /// The entry by which a granted group chooses another member.
    pub fn next_choice(&self) -> Option<Target> {
        let (group, user) = self.group_and_user()?;
        // The slots that came with the member begin at its own.
        let slots = self.slots.iter().take_while(|slot| slot.member().is_none());
        Some(Target {
            uri: format!("{GROUP}{group}:{user}:{}", self.earlier_choices() + 1),
            slots: slots.cloned().collect(),
            ..self.clone()
        })
    }

    /// The member that it leads to. A group has one once its attempt is granted.
    pub fn member(&self) -> Option<&Name> {
        self.slots.iter().find_map(Slot::member)
    }

    /// Whether it is a group or leads to a member.
    pub fn needs_member(&self) -> bool {
        self.group().is_some() || self.member().is_some()
    }

    /// Whether only the main group can follow a call to it, because that makes a member busy.
    pub fn concerns_members(&self) -> bool {
        self.needs_member() || self.agent.is_some()
    }

    /// Its next hop, if it is a PBX that is sent the call as it is.
    pub fn pbx(&self) -> Option<SipTarget> {
        let is_pbx = self.party.trunk().is_some() && !self.is_application();
        is_pbx.then(|| SipTarget::at(self.host.clone(), self.port, self.transport))
    }

    /// Adds those of the slots that it does not have.
    pub fn add_slots(&mut self, slots: &[Slot]) {
        for slot in slots {
            if !self.slots.contains(slot) {
                self.slots.push(slot.clone());
            }
        }
    }
}

/// The URI scheme of a flow target.
pub(crate) const FLOW: &str = "flow:";
/// That of a group, whose URI is `group:NAME:USER` with the called user. `:N` follows after N earlier choices.
pub(crate) const GROUP: &str = "group:";

/// The registration behind a target: that of a trunk's account with us, or ours with a carrier.
#[derive(Debug, Clone, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct Registration {
    /// The Route, next hop first: the account's Path (RFC 3327 §5.2), or our Service-Route (RFC 3608 §6.1).
    #[serde(index = 1, skip_serializing_if = "Vec::is_empty")]
    pub route: Vec<String>,
    /// For a trunk's account: the called user, escaped, for To, because the Request-URI is the Contact and may have no
    /// user. For a gateway: the name of the registered account, whose credentials are used.
    #[serde(index = 2)]
    pub user: String,
    /// Our end of the registration's flow, from which the target is called (RFC 5626 §7). Since version 17.
    #[serde(index = 3, skip_serializing_if = "Option::is_none")]
    pub local: Option<SocketAddr>,
}
