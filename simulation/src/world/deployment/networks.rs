//! The networks of a world, their addresses, and the routes between them.
//!
//! The last two bytes of an address mean the same in every network: `0.N` is a node, `9.N` a floating home, and
//! `64.0` to `127.255` are the hosts of [`Network::peer`].

use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use super::Deployment;

/// A network in which a party can be.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    serde::Serialize,
    serde::Deserialize,
)]
#[serde(rename_all = "kebab-case")]
pub enum Network {
    /// 10.0.0.0/16, with the primary addresses of nodes and homes.
    #[default]
    Local,
    /// 172.16.0.0/16.
    Second,
    /// `2001:db8::/112`.
    Ipv6,
    /// 198.51.0.0/16, outside the NAT.
    Public,
}

impl Network {
    /// All networks.
    pub const ALL: [Network; 4] = [
        Network::Local,
        Network::Second,
        Network::Ipv6,
        Network::Public,
    ];

    /// The network of an address. An IPv4 address outside the other networks is routed as a local one.
    pub const fn of(ip: IpAddr) -> Network {
        match ip {
            IpAddr::V6(_) => Network::Ipv6,
            IpAddr::V4(ip) => match ip.octets() {
                [172, 16, ..] => Network::Second,
                [198, 51, ..] => Network::Public,
                _ => Network::Local,
            },
        }
    }

    /// The address of a party in this network. `host` must be below 16,384.
    pub fn peer(self, host: u16) -> IpAddr {
        assert!(host < HOSTS, "host {host} is outside the range of parties");
        self.address(FIRST_HOST + host)
    }

    /// The address at which a party in this network reaches a node or a home.
    pub fn server(self, address: IpAddr) -> IpAddr {
        self.address(suffix(address).expect("an address of a node or a home"))
    }

    /// The name of the `[[interface]]` in this network, unless the primary address serves it.
    pub const fn interface(self) -> Option<&'static str> {
        match self {
            Network::Second => Some("second"),
            Network::Ipv6 => Some("ipv6"),
            Network::Local | Network::Public => None,
        }
    }

    fn address(self, suffix: u16) -> IpAddr {
        let [high, low] = suffix.to_be_bytes();
        match self {
            Network::Local => [10, 0, high, low].into(),
            Network::Second => [172, 16, high, low].into(),
            Network::Ipv6 => Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, suffix).into(),
            Network::Public => [198, 51, high, low].into(),
        }
    }
}

impl Deployment {
    /// The source and the destination of a packet as its receiver sees them, or `None` if it has no route.
    /// The NAT keeps ports, and does not loop packets back.
    pub(crate) fn route(
        self,
        from: SocketAddr,
        to: SocketAddr,
    ) -> Option<(SocketAddr, SocketAddr)> {
        let translated =
            |network: Network, at: SocketAddr| SocketAddr::new(network.server(at.ip()), at.port());
        let from_server = is_server(from.ip());
        let to_server = is_server(to.ip());
        match (Network::of(from.ip()), Network::of(to.ip())) {
            (Network::Public, Network::Public) if to_server => {
                self.nat.then(|| (from, translated(Network::Local, to)))
            }
            (Network::Local, Network::Public) if from_server && !to_server => {
                self.nat.then(|| (translated(Network::Public, from), to))
            }
            // Every machine of the cluster is in both networks.
            (Network::Local, Network::Second) | (Network::Second, Network::Local) => {
                (from_server && to_server).then_some((from, to))
            }
            (source, destination) => (source == destination).then_some((from, to)),
        }
    }

    /// The source address that the routing table of a node's machine has for a peer.
    pub(crate) fn source_towards(self, node: IpAddr, peer: IpAddr) -> Option<IpAddr> {
        match Network::of(peer) {
            network if !self.has(network) => None,
            Network::Public => Some(node),
            network => Some(network.server(node)),
        }
    }
}

/// Whether this is a bound or advertised address of a node or a home.
pub fn is_server(ip: IpAddr) -> bool {
    suffix(ip).is_some_and(|suffix| matches!(suffix.to_be_bytes(), [0 | 9, _]))
}

/// The primary address of the node or home that has this address. Other addresses are unchanged.
pub fn primary(ip: IpAddr) -> IpAddr {
    if is_server(ip) {
        Network::Local.server(ip)
    } else {
        ip
    }
}

/// The host for which [`Network::peer`] gives this address.
pub fn host_of(ip: IpAddr) -> Option<u16> {
    suffix(ip)?
        .checked_sub(FIRST_HOST)
        .filter(|host| *host < HOSTS)
}

/// The last two bytes of an address, if it is in one of the networks.
fn suffix(ip: IpAddr) -> Option<u16> {
    let suffix = match ip {
        IpAddr::V4(ip) => ip.to_bits() as u16,
        IpAddr::V6(ip) => ip.to_bits() as u16,
    };
    (Network::of(ip).address(suffix) == ip).then_some(suffix)
}

const FIRST_HOST: u16 = 64 << 8;
const HOSTS: u16 = 64 << 8;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::plan;

    #[test]
    fn an_address_has_the_same_owner_in_every_network() {
        for network in Network::ALL {
            let home = network.server(plan::home(1));
            assert_eq!(
                (primary(home), host_of(home), plan::node_at(home)),
                (plan::home(1), None, None)
            );
            assert_eq!(plan::node_at(network.server(plan::node(3))), Some(3));
            for host in [0, 257, 513, 1_025, 2_305, HOSTS - 1] {
                let ip = network.peer(host);
                assert_eq!(
                    (Network::of(ip), host_of(ip), primary(ip)),
                    (network, Some(host), ip)
                );
                assert!(
                    plan::node_at(ip).is_none() && !plan::is_peer(ip) && !plan::is_stranger(ip)
                );
            }
        }
    }

    #[test]
    fn a_packet_stays_in_its_network_or_passes_the_nat() {
        let at = |ip: &str| plan::sip_of(ip.parse().expect("an address"));
        let deployment = Deployment {
            nat: true,
            ..Deployment::default()
        };
        for (from, to, expected) in [
            (
                "198.51.64.1",
                "198.51.9.1",
                Some(("198.51.64.1", "10.0.9.1")),
            ),
            (
                "10.0.9.1",
                "198.51.64.1",
                Some(("198.51.9.1", "198.51.64.1")),
            ),
            ("172.16.0.1", "10.0.0.2", Some(("172.16.0.1", "10.0.0.2"))),
            ("198.51.64.1", "10.0.9.1", None),
            ("10.0.0.1", "198.51.9.1", None),
            ("10.0.64.1", "198.51.9.1", None),
            ("172.16.9.1", "198.51.64.1", None),
            ("10.0.9.1", "172.16.64.1", None),
            ("10.0.9.1", "2001:db8::901", None),
        ] {
            let expected = expected.map(|(from, to)| (at(from), at(to)));
            assert_eq!(
                deployment.route(at(from), at(to)),
                expected,
                "{from} to {to}"
            );
        }
        assert_eq!(
            Deployment::default().route(at("198.51.64.1"), at("198.51.9.1")),
            None
        );
    }
}
