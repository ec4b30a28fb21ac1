//! The registrations and target health that routing needs.

use std::fmt::Debug;
use std::net::SocketAddr;

use crate::health::quality::Demotion;
use crate::model::target::{Host, SipTarget};
use crate::policy::address_claims::Claims;
use crate::routing::plan::Registration;
use crate::value::name::Name;
use crate::value::party::Transport;

/// The binding of a registered account.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Registered {
    /// The Contact: the Request-URI.
    pub uri: String,
    /// The next hop: the Contact's host, the Path's host, or the source address of a registration behind NAT.
    pub host: Host,
    /// The next hop's port.
    pub port: Option<u16>,
    /// The next hop's transport.
    pub transport: Transport,
    /// The Route set (RFC 3327 §5.2): its Path, next hop first.
    pub route: Vec<String>,
    /// Whether host and port are the source of its REGISTER. They are unreachable once that NAT mapping or connection
    /// is gone.
    pub is_source: bool,
}

/// Looks up current registrations and target health.
pub trait Bindings: Debug + Send + Sync {
    /// The preferred binding of a trunk's account, counted from one.
    fn of(&self, trunk: &Name, account: u8) -> Option<Registered>;

    /// All its bindings in the order in which they are called, each with an id that stays when it is refreshed.
    fn all_of(&self, trunk: &Name, account: u8) -> Vec<(u32, Registered)> {
        self.of(trunk, account)
            .into_iter()
            .map(|found| (0, found))
            .collect()
    }

    /// Whether a target is known to be down, regardless of its user part.
    fn is_down(&self, target: &SipTarget) -> bool;

    /// The demotion of a gateway, while it is in force.
    fn demotion(&self, _gateway: &Name) -> Option<Demotion> {
        None
    }

    /// Whether a host's 503 with Retry-After is still in effect (RFC 3261 §21.5.4).
    fn rests(&self, _address: SocketAddr) -> bool {
        false
    }

    /// Whether the host of a redirect's Contact has not responded to an INVITE, nor to a probe since.
    fn is_silent(&self, _host: crate::Hop) -> bool {
        false
    }

    /// Whether a TCP connection to an address may succeed: false if one has just failed.
    fn may_connect_by_tcp(&self, _address: SocketAddr) -> bool {
        true
    }

    /// Our registration at a gateway's target, if there is one now.
    fn led(&self, _gateway: &Name, _target: &SipTarget) -> Option<Registration> {
        None
    }

    /// Whether calls may be routed to flows: true once every node can take over such a call.
    fn runs_flows(&self) -> bool {
        false
    }

    /// Whether forwarded legs name their payer: every node can bill them.
    fn bills_forwards(&self) -> bool {
        true
    }

    /// The trunks to which a call from this number is up.
    fn callees_of(&self, _caller: &str) -> Vec<Name> {
        Vec::new()
    }

    /// Whether a trunk has made an emergency call so recently that the service may call back. Never before version 16.
    fn awaits_callback(&self, _trunk: &Name) -> bool {
        false
    }

    /// Whether every node reads the fields and changes of calls that came with version 14.
    fn has_numbered_fields(&self) -> bool {
        true
    }

    /// Whether every node reads the [`Rating`](crate::Rating) of a leg.
    fn has_ratings(&self) -> bool {
        true
    }

    /// How the cluster chooses the rate of a call.
    fn matching(&self) -> crate::Matching {
        crate::Matching::default()
    }

    /// Whether the callers that wait for a trunk's customer hold less than their share of the media ports.
    fn has_waiting_room(&self, _trunk: &Name) -> bool {
        true
    }

    /// The tenants whose recordings are paused in the call with this id, or in one that a transfer has linked to it. `None` is
    /// the provider.
    fn paused_tenants(&self, _call: u64) -> Vec<Option<Name>> {
        Vec::new()
    }

    /// The trunks and gateways that a live call has legs to, and that have been deleted or given to another tenant since.
    fn deleted_parties(&self, _call: u64) -> Vec<crate::PartyResource> {
        Vec::new()
    }

    /// The id of a live call's tenant, if that has been deleted during the call.
    fn deleted_tenant(&self, _call: u64, _name: &Name) -> Option<crate::TenantId> {
        None
    }

    /// The trunks of a live call that have passed to another tenant during it.
    fn handed_over_trunks(&self, _call: u64) -> Vec<Name> {
        Vec::new()
    }

    /// Whether every node reads for which tenants a call is paused, and whose its events and orders are.
    fn separates_tenants(&self) -> bool {
        true
    }

    /// Whether every node reads the events, the order, the offer and the challenging host that version 16 adds to a call's record.
    fn records_events(&self) -> bool {
        true
    }

    /// Whether every node passes the channel of a placed call on to its second leg.
    fn passes_channels(&self) -> bool {
        true
    }

    /// Whether this node has room for one more call of a tenant that decodes or encodes G.722 or Opus.
    fn has_codec_capacity(&self, _tenant: Option<&Name>) -> bool {
        true
    }

    /// Whether an address that a tenant has chosen may lead there.
    fn may_reach(&self, address: std::net::IpAddr) -> bool {
        crate::is_public(address)
    }

    /// The addresses from which trunks are registered.
    fn registered_sources(&self) -> Claims {
        Claims::default()
    }

    /// The source addresses of a trunk's registrations that have this host as their next hop.
    fn sources_behind(&self, _trunk: &Name, _next_hop: &Host) -> Vec<std::net::IpAddr> {
        Vec::new()
    }

    /// The addresses of the host names that the provider has given trunks as targets.
    fn resolved_targets(&self) -> Claims {
        Claims::default()
    }

    /// Whether a node or a floating home has this address.
    fn is_cluster_address(&self, _address: std::net::IpAddr) -> bool {
        false
    }

    /// Whether every node reads the mark of a target that a tenant has named.
    fn restricts_targets(&self) -> bool {
        true
    }

    /// Whether a connection of this node is still open.
    fn is_open(&self, _connection: u64) -> bool {
        true
    }

    /// Whether every node can read the record of a pending re-INVITE.
    fn records_reinvites(&self) -> bool {
        true
    }

    /// Whether it is recorded when a peer moves: every node can read that.
    fn records_moves(&self) -> bool {
        true
    }

    /// The source address that the machine's routing table gives for a peer.
    fn source_towards(&self, _peer: SocketAddr) -> Option<std::net::IpAddr> {
        None
    }

    /// Shortly after a takeover from a node that has died: when that node was last known to run.
    fn former_holder_seen_at(&self) -> Option<machine::Instant> {
        None
    }

    /// While an absent node may still have the home's address (`keep-floating`): how long it keeps one at most.
    fn floating_retention(&self) -> Option<std::time::Duration> {
        None
    }

    /// While a hook is still moving the home's address to this machine: how long its calls wait for it.
    fn awaits_address(&self) -> Option<std::time::Duration> {
        None
    }
}

/// No registrations, and no target known to be down.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoBindings;

impl Bindings for NoBindings {
    fn of(&self, _: &Name, _: u8) -> Option<Registered> {
        None
    }

    fn is_down(&self, _: &SipTarget) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Set, gateway, name, trunk};
    use crate::value::party::Party;

    /// One account of ours is registered with the second of a carrier's targets.
    #[derive(Debug)]
    struct Second;

    impl Bindings for Second {
        fn of(&self, _: &Name, _: u8) -> Option<Registered> {
            None
        }

        fn is_down(&self, _: &SipTarget) -> bool {
            false
        }

        fn led(&self, _: &Name, target: &SipTarget) -> Option<Registration> {
            let route = vec!["<sip:edge.example;lr>".to_owned()];
            (target.to_string() == "sip:192.0.2.12").then(|| Registration {
                route,
                user: "acct-1".to_owned(),
            })
        }
    }

    /// RFC 3608 §6.1. The twin registers nowhere.
    #[test]
    fn calls_prefer_registered_targets_and_use_their_service_route() {
        let targets = |register: bool| {
            let mut carrier = gateway("carrier", "sip:192.0.2.11", &[]);
            carrier
                .targets
                .push(SipTarget::parse("sip:192.0.2.12").unwrap());
            carrier.register = register;
            let resources = Set::new()
                .trunk(trunk("pbx", "10.0.0.0/8"))
                .gateway(carrier)
                .build();
            let party = Party::Trunk {
                name: name("pbx"),
                account: None,
            };
            let plan = resources
                .plan_with(
                    &party,
                    "+4930555",
                    crate::Routing::new(7, &Second, machine::WallTime(0)),
                )
                .unwrap();
            let route = |registration: &Registration| registration.route.concat();
            plan.targets
                .iter()
                .map(|target| (target.uri.clone(), target.registered.as_ref().map(route)))
                .collect::<Vec<_>>()
        };
        let first = "sip:+4930555@192.0.2.11".to_owned();
        let second = "sip:+4930555@192.0.2.12".to_owned();
        let edge = Some("<sip:edge.example;lr>".to_owned());
        assert_eq!(
            targets(true),
            [(second.clone(), edge), (first.clone(), None)]
        );
        assert_eq!(targets(false), [(first, None), (second, None)]);
    }
}
