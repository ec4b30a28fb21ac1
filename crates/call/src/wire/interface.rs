//! The interfaces of a home: which of its addresses sends to a peer, and which is advertised to it.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use ipnet::IpNet;
use record::Flow;
use sip::{push_host_port, push_number};
use trunk::{Hop, Name, Party, Transport};

use crate::wire::client_request::push_name;
use crate::wire::context::{Context, settings};

/// One bound signalling address of a home, with the addresses that go with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Interface {
    /// The name of its `[[interface]]`, if it has one.
    pub name: Option<Name>,
    /// The address of its SIP sockets.
    pub bound: IpAddr,
    /// The host in Via and Contact, if it differs.
    pub advertise: Option<Arc<str>>,
    /// The host in Via and Contact over TLS, which our certificate covers.
    pub tls_name: Option<Arc<str>>,
    /// The address of its RTP sockets.
    pub media: IpAddr,
    /// The address in SDP, if it differs.
    pub media_advertise: Option<IpAddr>,
    /// The bound addresses are advertised to peers in these networks.
    pub local_networks: Vec<IpNet>,
}

impl Interface {
    /// An interface with one address for everything.
    pub const fn plain(address: IpAddr) -> Interface {
        Interface {
            name: None,
            bound: address,
            advertise: None,
            tls_name: None,
            media: address,
            media_advertise: None,
            local_networks: Vec::new(),
        }
    }

    /// Whether a peer is in its local networks.
    pub fn is_local(&self, peer: IpAddr) -> bool {
        self.local_networks
            .iter()
            .any(|network| network.contains(&peer.to_canonical()))
    }

    /// Whether peers know it by one of these addresses.
    pub fn is_among(&self, addresses: &[IpAddr]) -> bool {
        let advertised = self.advertise.as_ref().and_then(|host| host.parse().ok());
        addresses
            .iter()
            .any(|address| *address == self.bound || Some(*address) == advertised)
    }

    /// Writes our host and port as the peer of a flow from this interface is to use them.
    pub fn push_address(&self, out: &mut Vec<u8>, flow: &Flow) {
        if self.is_local(flow.remote.ip()) {
            return push_host_port(out, flow.local);
        }
        if push_name(out, flow.transport, flow.local, || self.tls_name.as_deref()) {
            return;
        }
        let Some(host) = &self.advertise else {
            return push_host_port(out, flow.local);
        };
        out.extend_from_slice(host.as_bytes());
        if flow.local.port() != flow.transport.default_port() {
            out.push(b':');
            push_number(out, u32::from(flow.local.port()));
        }
    }

    /// The address in the SDP for peers outside the local networks.
    pub fn public_media(&self) -> IpAddr {
        self.media_advertise.unwrap_or(self.media)
    }
}

/// The media address of a leg: an interface of a home, and whether its bound address is advertised to the peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct MediaInterface {
    interface: u8,
    is_local: bool,
}

impl Context {
    /// Whether a local address is one of this home.
    pub fn has_socket(&self, transport: Transport, local: SocketAddr) -> bool {
        self.addresses.contains(&(transport, local))
            || self
                .fallback
                .as_ref()
                .is_some_and(|fallback| fallback.has_socket(transport, local))
    }

    /// Whether a local address is one of this home, or of the call's entry.
    pub(crate) fn is_ours(&self, transport: Transport, local: SocketAddr) -> bool {
        self.has_socket(transport, local) || self.is_entry(transport, local)
    }

    /// Whether calls of this home can send from a local address: by its own socket, or through the holder of another home.
    pub(crate) fn can_send_from(&self, transport: Transport, local: SocketAddr) -> bool {
        self.is_ours(transport, local) || self.status.shared_interface(transport, local).is_some()
    }

    /// Whether a party's host may be sent requests from a local address of any home. The party's `access.interface` and
    /// its region come before a registration.
    pub fn may_serve(&self, party: &Party, host: Hop, local: SocketAddr) -> bool {
        let shared;
        let interface = if self.is_ours(host.transport, local) {
            self.interface_at(local.ip())
        } else {
            shared = self.status.shared_interface(host.transport, local);
            shared.as_ref()
        };
        let Some(interface) = interface else {
            return false;
        };
        let named = settings(&self.resources, party)
            .and_then(|settings| settings.access.interface.as_ref());
        local.is_ipv4() == host.address.is_ipv4()
            && named.is_none_or(|name| interface.name.as_ref() == Some(name))
            && party
                .region(&self.resources)
                .is_none_or(|region| interface.is_among(&region.signalling))
    }

    fn interface_at(&self, local: IpAddr) -> Option<&Interface> {
        let own = self
            .interfaces
            .iter()
            .find(|interface| interface.bound == local);
        own.or_else(|| self.entry_interface_at(local))
            .or_else(|| self.fallback.as_ref()?.interface_at(local))
    }

    fn entry_interface_at(&self, local: IpAddr) -> Option<&Interface> {
        let interfaces = &self.entry.as_ref()?.interfaces;
        interfaces.iter().find(|interface| interface.bound == local)
    }

    /// The address from which a new leg reaches a peer: that of an interface with the peer in its local networks, else the one
    /// in the network of the machine's route to it, else the first of its family.
    pub fn address(&self, transport: Transport, peer: SocketAddr) -> Option<SocketAddr> {
        self.address_among(self.sip_addresses(), transport, peer)
    }

    fn address_among(
        &self,
        addresses: &[(Transport, SocketAddr)],
        transport: Transport,
        peer: SocketAddr,
    ) -> Option<SocketAddr> {
        let sockets = sockets_for(addresses, transport, peer);
        let first = sockets.clone().next()?;
        if sockets.clone().all(|at| at.ip() == first.ip()) {
            return Some(first);
        }
        let local = sockets.clone().find(|at| {
            self.interface_at(at.ip())
                .is_some_and(|interface| interface.is_local(peer.ip()))
        });
        let routed = || {
            let source = self.status.source_towards(peer)?;
            let near = sockets.filter_map(|at| Some((shared_prefix(at.ip(), source)?, at)));
            near.min_by_key(|(length, _)| std::cmp::Reverse(*length))
                .map(|(_, at)| at)
        };
        local.or_else(routed).or(Some(first))
    }

    /// The same, towards a party: its `access.interface` comes first, then an address that its region publishes.
    pub fn address_towards(
        &self,
        party: &Party,
        transport: Transport,
        peer: SocketAddr,
    ) -> Option<SocketAddr> {
        let mut sockets = sockets_for(self.sip_addresses(), transport, peer);
        let named = settings(&self.resources, party)
            .and_then(|settings| settings.access.interface.as_ref())
            .and_then(|name| {
                sockets.clone().find(|at| {
                    self.interface_at(at.ip())
                        .is_some_and(|interface| interface.name.as_ref() == Some(name))
                })
            });
        let published = || {
            party
                .region(&self.resources)
                .and_then(|region| sockets.find(|at| region.signalling.contains(&at.ip())))
        };
        named
            .or_else(published)
            .or_else(|| self.address(transport, peer))
    }

    /// Writes our host and port as the peer of a flow is to use them.
    pub(crate) fn push_address(&self, out: &mut Vec<u8>, flow: &Flow) {
        if let Some(interface) = self.interface_at(flow.local.ip()) {
            return interface.push_address(out, flow);
        }
        let shared = self.status.shared_interface(flow.transport, flow.local);
        match shared.as_ref().or(self.interfaces.first()) {
            Some(interface) => interface.push_address(out, flow),
            None => push_host_port(out, flow.local),
        }
    }

    /// The index of this home's interface that has the name and family of the one from which another home sends a flow.
    fn counterpart(&self, flow: Flow) -> Option<usize> {
        let name = match self.entry_interface_at(flow.local.ip()) {
            // The first interface of the entry has no name, and stands for the first one here.
            Some(interface) => interface.name.clone(),
            None => {
                let shared = self.status.shared_interface(flow.transport, flow.local)?;
                Some(shared.name?)
            }
        };
        self.interfaces.iter().position(|interface| {
            interface.name == name && interface.bound.is_ipv4() == flow.local.is_ipv4()
        })
    }

    /// The media address for the peer of a flow: that of the flow's interface, in the family of the peer's SDP.
    pub(crate) fn media_interface(&self, flow: Flow, signalled: Option<IpAddr>) -> MediaInterface {
        let at = |local: SocketAddr| {
            self.interfaces
                .iter()
                .position(|interface| interface.bound == local.ip())
        };
        let index = at(flow.local)
            .or_else(|| self.counterpart(flow))
            .or_else(|| at(self.address_among(&self.addresses, flow.transport, flow.remote)?))
            .unwrap_or(0);
        // The far end of an internal leg is a node of this cluster.
        let peer = |interface: &Interface| {
            if flow.is_internal() {
                interface.media
            } else {
                flow.remote.ip()
            }
        };
        let is_local = self
            .interfaces
            .get(index)
            .is_some_and(|interface| interface.is_local(peer(interface)));
        let media = MediaInterface {
            interface: u8::try_from(index).unwrap_or(0),
            is_local,
        };
        signalled
            .filter(|address| !address.is_unspecified())
            .map_or(media, |address| self.with_family(media, address))
    }

    /// That media address if it has a peer's family; else another that has, of the same `[[interface]]` if possible.
    pub(crate) fn with_family(&self, media: MediaInterface, peer: IpAddr) -> MediaInterface {
        let name = self
            .interfaces
            .get(usize::from(media.interface))
            .map(|interface| &interface.name);
        let fitting = (0..=u8::MAX)
            .zip(&self.interfaces)
            .filter(|(_, interface)| interface.media.is_ipv4() == peer.is_ipv4());
        match fitting.min_by_key(|(index, interface)| {
            (*index != media.interface, Some(&interface.name) != name)
        }) {
            Some((interface, fitted)) if interface != media.interface => MediaInterface {
                interface,
                is_local: fitted.is_local(peer),
            },
            _ => media,
        }
    }

    /// The address that a leg's RTP sockets are bound to, and the one in its SDP.
    pub(crate) fn media_addresses(&self, media: MediaInterface) -> (IpAddr, IpAddr) {
        let Some(interface) = self.interfaces.get(usize::from(media.interface)) else {
            let unspecified = IpAddr::from([0; 4]);
            return (unspecified, unspecified);
        };
        let advertised = if media.is_local {
            interface.media
        } else {
            interface.public_media()
        };
        (interface.media, advertised)
    }

    /// Whether the relay has an address of a peer's family.
    pub(crate) fn can_relay(&self, peer: IpAddr) -> bool {
        self.interfaces
            .iter()
            .any(|interface| interface.media.is_ipv4() == peer.to_canonical().is_ipv4())
    }
}

/// The addresses that have a transport, and a peer's family.
fn sockets_for(
    addresses: &[(Transport, SocketAddr)],
    transport: Transport,
    peer: SocketAddr,
) -> impl Iterator<Item = SocketAddr> + Clone {
    let fits = move |(over, at): &&(Transport, SocketAddr)| {
        *over == transport && at.is_ipv4() == peer.is_ipv4()
    };
    addresses.iter().filter(fits).map(|(_, at)| *at)
}

/// The number of leading bits that two addresses share, if that suggests one network. The source address of a route is
/// the machine's primary one there, which a virtual IP never is.
fn shared_prefix(ours: IpAddr, source: IpAddr) -> Option<u32> {
    let (shared, least) = match (ours, source) {
        (IpAddr::V4(a), IpAddr::V4(b)) => (
            (a.to_bits() ^ b.to_bits()).leading_zeros(),
            if a.is_loopback() { 32 } else { 16 },
        ),
        (IpAddr::V6(a), IpAddr::V6(b)) => ((a.to_bits() ^ b.to_bits()).leading_zeros(), 48),
        _ => return None,
    };
    (shared >= least).then_some(shared)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_virtual_ip_is_in_the_network_of_the_primary_address() {
        let shared = |a: &str, b: &str| shared_prefix(a.parse().unwrap(), b.parse().unwrap());
        assert_eq!(shared("10.0.1.5", "10.0.1.5"), Some(32));
        // 100 is 0110 0100, and 5 is 0000 0101.
        assert_eq!(shared("10.0.1.100", "10.0.1.5"), Some(25));
        assert_eq!(shared("10.1.1.100", "10.0.1.5"), None);
        assert_eq!(shared("127.0.0.2", "127.0.0.1"), None);
        assert_eq!(shared("2001:db8:0:1::100", "2001:db8:0:1::5"), Some(119));
        assert_eq!(shared("2001:db8::1", "10.0.1.5"), None);
    }
}
