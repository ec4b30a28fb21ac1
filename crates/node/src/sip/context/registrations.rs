//! The registrations of accounts and gateways, as the calls of a home use them.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use call::{Flow, HomeId};
use cluster::{Binding, Cluster, OutboundRegistration, State};
use trunk::{
    Hop, Host, Name, Party, Registered, Registration, Registrations, SipTarget, Transport,
};

use crate::sip::connections::reconnections::Reconnections;
use crate::sip::forwarding::socket_directory::SocketDirectory;
use crate::site::networks::SipSocket;

/// The replicated registrations, with the next hops that this node's connections give them.
pub(crate) struct HomeRegistrations {
    pub(crate) cluster: Cluster,
    pub(crate) home: HomeId,
    pub(crate) sockets: Arc<SocketDirectory>,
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
            local: self.local_of(binding),
            is_lost_before_call: self.is_floating(self.home) && !self.is_floating(place.home),
            is_source: place.behind_nat
                || (is_direct && (flow.transport == Transport::Tls || names_connection)),
        };
        // While the connection of its REGISTER is open, that is the route to the account, regardless of its Contact
        // (RFC 5626 §5.3).
        let is_over_tcp =
            is_direct && (flow.transport, place.transport) == (Transport::Tcp, Transport::Tcp);
        if is_over_tcp
            && (place.home == self.home || found.local.is_some())
            && self.is_connected(binding)
        {
            found.host = Host::Ip(flow.remote.ip().to_canonical());
            found.port = Some(flow.remote.port());
        }
        if found.is_source
            && let Some(new) = self.reconnections.get(flow.remote)
            && new.has_same_ends(flow)
            && self.streams.is_open(new.connection.into())
            && !self.streams.is_connected(flow.local, flow.remote)
        {
            found.port = Some(new.remote.port());
        }
        found
    }

    fn is_floating(&self, home: HomeId) -> bool {
        self.cluster.read(|state| {
            state
                .home(home)
                .is_some_and(|home| home.floating().is_some())
        })
    }

    fn is_connected(&self, binding: &Binding) -> bool {
        let flow = binding.place.flow;
        if binding.node == self.cluster.node() || binding.place.home == self.home {
            return self.streams.is_connected(flow.local, flow.remote);
        }
        let now = self.cluster.time();
        self.cluster.read(|state| state.is_connected(binding, now))
    }

    /// Our end of a binding's flow, if calls can be sent from there. A device that only its own connection reaches needs none:
    /// the transport layer finds that connection, also after it has moved to another home.
    fn local_of(&self, binding: &Binding) -> Option<SocketAddr> {
        let place = &binding.place;
        if place.needs_connection() || place.transport != place.flow.transport {
            return None;
        }
        if place.home == self.home {
            let is_stored = self.cluster.read(|state| state.version().shares_sockets());
            return is_stored.then_some(place.flow.local);
        }
        let local = self.sockets.shared(binding.node, place.flow);
        self.sockets
            .usable(self.home, place.transport, local)
            .map(|_| local)
    }

    /// The addresses from which we may have registered with a carrier: those that give the registered Contact. They are of
    /// the registration's home, or else of its node.
    fn senders_of(&self, state: &State, registration: &OutboundRegistration) -> Vec<SocketAddr> {
        let Some(((route, _), home)) = registration.way.as_ref().zip(state.home(registration.home))
        else {
            return Vec::new();
        };
        if !state.version().shares_sockets() {
            return Vec::new();
        }
        let registrar = Hop {
            transport: route.transport,
            address: route.address,
        };
        let is_sender = |socket: &&SipSocket| has_contact(socket, registrar, &registration.contact);
        let address = |socket: &SipSocket| {
            if registration.home == self.home {
                socket.bound
            } else {
                socket.shared()
            }
        };
        let of_home = self.sockets.of_home(registration.home, &home.kind);
        let senders: Vec<_> = of_home.iter().filter(is_sender).map(address).collect();
        if !senders.is_empty() {
            return senders;
        }
        let of_node = self.sockets.of_node(registration.node);
        of_node
            .iter()
            .filter(is_sender)
            .map(SipSocket::shared)
            .collect()
    }

    /// Our ends of a gateway's registrations at a host.
    fn ends_at_registrar(&self, state: &State, gateway: &Name, host: Hop) -> Vec<SocketAddr> {
        let is_at_host = |registration: &&OutboundRegistration| {
            registration.way.as_ref().is_some_and(|(route, _)| {
                route.transport == host.transport && route.address.ip() == host.address.ip()
            })
        };
        let mut registrations: Vec<_> = (1..=GATEWAY_ACCOUNTS_MAX)
            .filter_map(|account| state.outbound_registration(gateway, account))
            .filter(is_at_host)
            .collect();
        registrations.sort_by_key(|registration| registration.home != self.home);
        registrations
            .into_iter()
            .flat_map(|registration| self.senders_of(state, registration))
            .collect()
    }
}

/// Whether a PBX of a trunk has registered from this source and names its address, but is reached only at its port.
pub(crate) fn has_changed_ports(state: &State, trunk: &Name, source: SocketAddr) -> bool {
    state.bindings_of_trunk(trunk).any(|binding| {
        let place = &binding.place;
        if !place.behind_nat || place.flow.is_reliable() || place.flow.remote != source {
            return false;
        }
        let contact = sip::Uri::parse(place.contact.as_bytes()).ok();
        let named = contact.and_then(|uri| uri.socket_address(0));
        named.is_some_and(|named| named.ip() == source.ip().to_canonical())
    })
}

impl Registrations for HomeRegistrations {
    fn bindings(&self, trunk: &Name, account: u16) -> Vec<(u32, Registered)> {
        let all = self.cluster.read(|state| state.bindings_of(trunk, account));
        all.iter()
            .map(|binding| (binding.device.id, self.registered(binding)))
            .collect()
    }

    fn has_changed_ports(&self, trunk: &Name, source: SocketAddr) -> bool {
        self.cluster
            .read(|state| has_changed_ports(state, trunk, source))
    }

    fn local_ends(&self, party: &Party, host: Hop) -> Vec<SocketAddr> {
        match party {
            Party::Gateway { name } => self
                .cluster
                .read(|state| self.ends_at_registrar(state, name, host)),
            Party::Trunk {
                name,
                account: Some(account),
            } => {
                let mut bindings = self.cluster.read(|state| state.bindings_of(name, *account));
                bindings.retain(|binding| {
                    binding.place.flow.transport == host.transport
                        && binding.place.flow.remote == host.address
                });
                bindings.sort_by_key(|binding| binding.place.home != self.home);
                bindings
                    .iter()
                    .filter_map(|binding| self.local_of(binding))
                    .collect()
            }
            Party::Trunk { account: None, .. } => Vec::new(),
        }
    }

    fn at_gateway(&self, gateway: &Name, target: &SipTarget) -> Option<Registration> {
        self.cluster.read(|state| {
            let (registration, registrar_route) =
                state.registration_route(gateway, target, self.home)?;
            // If several interfaces advertise one name, the call's home chooses among its own as the registration did.
            let local = match self.senders_of(state, registration)[..] {
                [only] => Some(only),
                [first, ..] if registration.home != self.home => Some(first),
                _ => None,
            };
            Some(Registration {
                local,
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

/// Whether a REGISTER from a socket would have the host and port of this Contact.
fn has_contact(socket: &SipSocket, registrar: Hop, contact: &str) -> bool {
    if socket.transport != registrar.transport
        || socket.bound.is_ipv4() != registrar.address.is_ipv4()
    {
        return false;
    }
    let flow = Flow::new(socket.transport, socket.bound, registrar.address);
    let mut ours = Vec::new();
    socket.interface.push_address(&mut ours, &flow);
    let registered = contact
        .rsplit_once('@')
        .and_then(|(_, rest)| rest.split(';').next());
    registered.is_some_and(|host| host.as_bytes() == ours)
}

const GATEWAY_ACCOUNTS_MAX: u8 = 2;
