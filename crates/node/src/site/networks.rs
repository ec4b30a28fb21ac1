//! The addresses of each home, from the node's configuration.

use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;

use call::Interface;
use cluster::FloatingHome;
use config::node::Spread;
use ipnet::IpNet;
use trunk::{Name, NameError, Transport};

use crate::site::config::NodeConfig;

/// Sockets in one network, and the addresses that go with them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InterfaceConfig {
    /// The name by which trunks and gateways choose it.
    pub name: Option<Name>,
    /// The floating home that it moves with; absent for the node's own.
    pub home: Option<Name>,
    /// The SIP listen addresses.
    pub listen: Vec<(Transport, SocketAddr)>,
    /// The host in Via and Contact, if it differs from the bound address.
    pub advertise: Option<String>,
    /// The host in Via and Contact over TLS.
    pub tls_name: Option<String>,
    /// The address that RTP is bound to; absent: that of each SIP socket.
    pub media: Option<IpAddr>,
    /// The address in SDP, if it differs from the bound one.
    pub media_advertise: Option<IpAddr>,
    /// The bound addresses are advertised to peers in these networks.
    pub local_networks: Vec<IpNet>,
}

impl InterfaceConfig {
    /// One interface for each IP address of its sockets. An address applies only to sockets of its own family, except
    /// that a wildcard socket has no other for media.
    fn by_address(&self) -> impl Iterator<Item = Interface> {
        let is_first = |(at, (_, socket)): &(usize, &(Transport, SocketAddr))| {
            self.listen
                .iter()
                .take(*at)
                .all(|(_, before)| before.ip() != socket.ip())
        };
        self.listen
            .iter()
            .enumerate()
            .filter(is_first)
            .map(|(_, (_, socket))| {
                let bound = socket.ip();
                let fits = |other: &IpAddr| other.is_ipv4() == bound.is_ipv4();
                let media = self
                    .media
                    .filter(|address| fits(address) || bound.is_unspecified())
                    .unwrap_or(bound);
                let advertise = self.advertise.as_deref().filter(|host| {
                    host.trim_matches(['[', ']'])
                        .parse()
                        .map_or(true, |address| fits(&address) || bound.is_unspecified())
                });
                let media_advertise = self
                    .media_advertise
                    .filter(|address| self.media == Some(media) || fits(address));
                let name = self.name.clone();
                let local_networks = self.local_networks.clone();
                Interface {
                    name,
                    bound,
                    advertise: advertise.map(Into::into),
                    tls_name: self.tls_name.as_deref().map(Into::into),
                    media,
                    media_advertise,
                    local_networks,
                }
            })
    }
}

/// What a node knows of a floating home beyond its replicated description.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HomeNetwork {
    /// The host in Via and Contact, if it differs from the home's address.
    pub advertise: Option<String>,
    /// The host in Via and Contact over TLS.
    pub tls_name: Option<String>,
    /// The address in SDP, if it differs.
    pub media_advertise: Option<IpAddr>,
    /// The home's address is advertised to peers in these networks.
    pub local_networks: Vec<IpNet>,
    /// Whether a hook moves its addresses, which may take many seconds.
    pub has_hook: bool,
    /// Whether the guard adds its address to an interface, where it can be kept without a majority.
    pub has_interface: bool,
    /// The nodes that carry the calls which come to it.
    pub spread: Spread,
}

/// A home: its service addresses and the media that goes with them.
#[derive(Clone, Debug)]
pub struct HomeConfig {
    /// Its name in the cluster.
    pub name: Name,
    /// The SIP listen addresses.
    pub listen: Vec<(Transport, SocketAddr)>,
    /// One for each IP address among those.
    pub interfaces: Vec<Interface>,
    /// The ports that RTP and RTCP use.
    pub media_ports: RangeInclusive<u16>,
    /// Whether a hook moves its addresses.
    pub has_hook: bool,
    /// The nodes that carry the calls which come to it.
    pub spread: Spread,
}

/// A SIP socket of a home.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SipSocket {
    pub(crate) transport: Transport,
    pub(crate) bound: SocketAddr,
    pub(crate) interface: Interface,
}

impl SipSocket {
    pub(crate) fn all_of(home: &HomeConfig) -> Vec<SipSocket> {
        let socket = |&(transport, bound): &(Transport, SocketAddr)| {
            let interface = home
                .interfaces
                .iter()
                .find(|interface| interface.bound == bound.ip())?;
            Some(SipSocket {
                transport,
                bound,
                interface: interface.clone(),
            })
        };
        home.listen.iter().filter_map(socket).collect()
    }

    /// The address that names it in the calls of other homes. Every node may have the same wildcard, so its media address
    /// stands for that.
    pub(crate) fn shared(&self) -> SocketAddr {
        let media = self.interface.public_media();
        if self.bound.ip().is_unspecified() && media.is_ipv4() == self.bound.is_ipv4() {
            return SocketAddr::new(media, self.bound.port());
        }
        self.bound
    }

    /// Whether it has this shared address.
    pub(crate) fn is_at(&self, transport: Transport, local: SocketAddr) -> bool {
        self.transport == transport && self.shared() == local && !local.ip().is_unspecified()
    }
}

/// An address of the cluster as peers see it, for their firewalls.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Published {
    /// A SIP socket: its transport, host and port.
    Sip(Transport, String, u16),
    /// A media address, with its first and last port.
    Media(IpAddr, u16, u16),
}

impl HomeConfig {
    /// The advertised addresses. A bound address is listed only if it is advertised to some peers.
    pub fn published(&self) -> Vec<Published> {
        let mut all = Vec::new();
        for interface in &self.interfaces {
            let has_local = !interface.local_networks.is_empty();
            let mut hosts = Vec::new();
            if let Some(advertised) = &interface.advertise {
                hosts.push(advertised.to_string());
            }
            if has_local || interface.advertise.is_none() {
                hosts.push(trunk::Host::Ip(interface.bound).to_string());
            }
            for host in hosts {
                for (transport, at) in &self.listen {
                    if at.ip() == interface.bound {
                        all.push(Published::Sip(*transport, host.clone(), at.port()));
                    }
                }
            }
            let first = *self.media_ports.start();
            let last = *self.media_ports.end();
            all.push(Published::Media(interface.public_media(), first, last));
            if has_local {
                all.push(Published::Media(interface.media, first, last));
            }
        }
        all
    }
}

impl NodeConfig {
    fn home(
        &self,
        name: Name,
        first: &InterfaceConfig,
        media_ports: RangeInclusive<u16>,
    ) -> HomeConfig {
        let all = || {
            std::iter::once(first).chain(
                self.interfaces
                    .iter()
                    .filter(|interface| interface.home == first.home),
            )
        };
        let listen = all()
            .flat_map(|interface| interface.listen.iter().copied())
            .collect();
        let network = first
            .home
            .as_ref()
            .and_then(|name| self.home_networks.get(name));
        HomeConfig {
            name,
            listen,
            interfaces: all().flat_map(InterfaceConfig::by_address).collect(),
            media_ports,
            has_hook: network.is_some_and(|network| network.has_hook),
            spread: network.map_or(Spread::Off, |network| network.spread),
        }
    }

    /// The node's own, fixed, home.
    ///
    /// # Errors
    /// The node's name can't be a home's.
    pub fn own_home(&self) -> Result<HomeConfig, NameError> {
        let first = InterfaceConfig {
            listen: self.listen.clone(),
            advertise: self.advertise.clone(),
            tls_name: self.tls_name.clone(),
            media: Some(self.media),
            media_advertise: self.media_advertise,
            local_networks: self.local_networks.clone(),
            ..InterfaceConfig::default()
        };
        let mut home = self.home(Name::new(&self.name)?, &first, self.media_ports.clone());
        if self.is_witness {
            // It has no address to publish, probe or watch.
            home.listen.clear();
            home.interfaces.clear();
        }
        Ok(home)
    }

    /// A floating home as this node serves it.
    pub fn floating_home(&self, home: &FloatingHome) -> HomeConfig {
        let HomeNetwork {
            advertise,
            tls_name,
            media_advertise,
            local_networks,
            ..
        } = self
            .home_networks
            .get(&home.name)
            .cloned()
            .unwrap_or_default();
        let listen = home
            .sip
            .iter()
            .map(|(transport, port)| (*transport, SocketAddr::new(home.address, *port)))
            .collect();
        let first = InterfaceConfig {
            name: None,
            home: Some(home.name.clone()),
            listen,
            advertise,
            tls_name,
            media: None,
            media_advertise,
            local_networks,
        };
        self.home(
            home.name.clone(),
            &first,
            home.media_ports.first..=home.media_ports.last,
        )
    }

    /// The floating home that has a further interface with this address.
    pub(crate) fn home_with(&self, ip: IpAddr) -> Option<&Name> {
        let has = |interface: &&InterfaceConfig| {
            interface.media == Some(ip) || interface.listen.iter().any(|(_, at)| at.ip() == ip)
        };
        self.interfaces
            .iter()
            .filter(has)
            .find_map(|interface| interface.home.as_ref())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(listen: &[&str], advertise: &str, media: &str) -> Vec<String> {
        let config = InterfaceConfig {
            listen: listen
                .iter()
                .map(|address| (Transport::Udp, address.parse().unwrap()))
                .collect(),
            advertise: Some(advertise.to_owned()),
            media: media.parse().ok(),
            ..InterfaceConfig::default()
        };
        config
            .by_address()
            .map(|interface| {
                format!(
                    "{} {} {}",
                    interface.bound,
                    interface.advertise.as_deref().unwrap_or("-"),
                    interface.media
                )
            })
            .collect()
    }

    #[test]
    fn an_address_applies_to_the_sockets_of_its_family() {
        let both = [
            "10.0.0.1:5060",
            "10.0.0.1:5070",
            "10.0.1.1:5060",
            "[2001:db8::1]:5060",
        ];
        let expected = [
            "10.0.0.1 192.0.2.1 10.0.0.9",
            "10.0.1.1 192.0.2.1 10.0.0.9",
            "2001:db8::1 - 2001:db8::1",
        ];
        assert_eq!(addresses(&both, "192.0.2.1", "10.0.0.9"), expected);
        assert_eq!(
            addresses(&both[3..], "sip.example", ""),
            ["2001:db8::1 sip.example 2001:db8::1"]
        );
        assert_eq!(
            addresses(&["[::]:5060"], "192.0.2.1", "10.0.0.9"),
            [":: 192.0.2.1 10.0.0.9"]
        );
    }
}
