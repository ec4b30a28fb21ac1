//! The current registrations, as routing reads them.

use std::fmt::Debug;
use std::net::SocketAddr;

use crate::Hop;
use crate::routing::plan::Registration;
use crate::value::name::Name;
use crate::value::party::{Party, Transport};
use crate::value::target::{Host, SipTarget};

/// The registrations of trunks' accounts with us, and ours with carriers.
pub trait Registrations: Debug + Send + Sync {
    /// The bindings of a trunk's account (counted from one), in the order in which they are called. Each has an id that
    /// stays when it is refreshed.
    fn bindings(&self, trunk: &Name, account: u16) -> Vec<(u32, Registered)>;

    /// Our registration at a gateway's target, if there is one now.
    fn at_gateway(&self, gateway: &Name, target: &SipTarget) -> Option<Registration>;

    /// Our ends of the flows on which a party's host is registered with us, or we with it. The home's own come first.
    fn local_ends(&self, party: &Party, host: Hop) -> Vec<SocketAddr>;

    /// Whether a PBX of a trunk has registered from this source, and names its address with another port that is closed.
    fn has_changed_ports(&self, _trunk: &Name, _source: SocketAddr) -> bool {
        false
    }
}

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
    /// Our address at which it has registered, if calls can be sent from there.
    pub local: Option<SocketAddr>,
    /// Whether that address is lost with its node, while a call of this home survives at a virtual IP.
    pub is_lost_before_call: bool,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Set, gateway, name, trunk};

    /// One account of ours is registered with the second of a carrier's targets.
    #[derive(Debug)]
    struct Second;

    impl Registrations for Second {
        fn bindings(&self, _: &Name, _: u16) -> Vec<(u32, Registered)> {
            Vec::new()
        }

        fn local_ends(&self, _: &Party, _: Hop) -> Vec<SocketAddr> {
            Vec::new()
        }

        fn at_gateway(&self, _: &Name, target: &SipTarget) -> Option<Registration> {
            let route = vec!["<sip:edge.example;lr>".to_owned()];
            (target.to_string() == "sip:192.0.2.12").then(|| Registration {
                route,
                user: "acct-1".to_owned(),
                local: None,
            })
        }
    }

    /// RFC 3608 §6.1. The control case registers nowhere.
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
                    crate::Routing {
                        registrations: &Second,
                        ..crate::Routing::drawn(7)
                    },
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
