//! The registrations of accounts and gateways, as the calls of a home use them.

use std::fmt;
use std::sync::Arc;

use call::HomeId;
use cluster::{Binding, Cluster};
use trunk::{Host, Name, Registered, Registration, Registrations, SipTarget, Transport};

use crate::sip::reconnections::Reconnections;

/// The replicated registrations, with the next hops that this node's connections give them.
pub(crate) struct HomeRegistrations {
    pub(crate) cluster: Cluster,
    pub(crate) home: HomeId,
    pub(crate) streams: transport::Streams,
    pub(crate) reconnections: Arc<Reconnections>,
}

impl HomeRegistrations {
    /// The next hop to a binding from this home.
    fn registered(&self, binding: &Binding) -> Registered {
        let place = &binding.place;
        let flow = binding.place.flow;
        let is_direct = place.path.is_empty();
        // RFC 5626 §4.3: nothing listens at such a Contact.
        let names_connection = flow.transport == Transport::Tcp
            && (place.host.ip(), place.port) == (Some(flow.remote.ip()), Some(flow.remote.port()))
            && sip::Uri::parse(place.contact.as_bytes())
                .is_ok_and(|uri| uri.param(b"ob").is_some());
        let mut found = Registered {
            uri: place.contact.clone(),
            host: place.host.clone(),
            port: place.port,
            transport: place.transport,
            route: place.path.clone(),
            is_source: place.behind_nat
                || (is_direct && (flow.transport == Transport::Tls || names_connection)),
        };
        // While the connection of its REGISTER is open, that is the route to the account, regardless of its Contact
        // (RFC 5626 §5.3).
        let is_over_tcp =
            is_direct && (flow.transport, place.transport) == (Transport::Tcp, Transport::Tcp);
        if is_over_tcp
            && place.home == self.home
            && self.streams.is_connected(flow.local, flow.remote)
        {
            found.host = Host::Ip(flow.remote.ip().to_canonical());
            found.port = Some(flow.remote.port());
        }
        if found.is_source
            && let Some(new) = self.reconnections.get(flow.remote)
            && new.has_same_ends(flow)
            && self.streams.is_open(new.connection)
            && !self.streams.is_connected(flow.local, flow.remote)
        {
            found.port = Some(new.remote.port());
        }
        found
    }
}

impl Registrations for HomeRegistrations {
    fn bindings(&self, trunk: &Name, account: u8) -> Vec<(u32, Registered)> {
        let all = self.cluster.read(|state| state.bindings_of(trunk, account));
        all.iter()
            .map(|binding| (binding.device.id, self.registered(binding)))
            .collect()
    }

    fn at_gateway(&self, gateway: &Name, target: &SipTarget) -> Option<Registration> {
        self.cluster.read(|state| {
            let (registration, registrar_route) =
                state.registration_route(gateway, target, self.home)?;
            Some(Registration {
                route: registrar_route.route.clone(),
                user: registration.username.clone(),
            })
        })
    }
}

impl fmt::Debug for HomeRegistrations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HomeRegistrations").finish_non_exhaustive()
    }
}
