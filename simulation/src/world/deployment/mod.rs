//! The features that belong to a whole cluster: its transports, its networks, and the services of its nodes.

mod networks;
pub mod stir;
mod tls;

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use machine::Rng;
use node::{HomeNetwork, InterfaceConfig, NodeConfig};
use trunk::{Name, Transport};

pub use networks::{Network, host_of, is_server, primary};

/// The features of a world's cluster. By default it has none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Deployment {
    /// Nodes and homes listen on TCP, even if no caller or callee of the plan uses it.
    pub tcp: bool,
    /// They listen on [`TLS_PORT`]. The handshake is a model, and the streams carry plain SIP.
    pub tls: bool,
    /// They have an interface in [`Network::Ipv6`].
    pub ipv6: bool,
    /// They have an interface in [`Network::Second`].
    pub second_interface: bool,
    /// They are behind 1:1 NAT, through which [`Network::Public`] reaches them.
    pub nat: bool,
    /// Nodes verify STIR/SHAKEN signatures against the CA of [`stir`].
    pub stir: bool,
    /// Relays give plain streams to the kernel.
    pub kernel_relay: bool,
    /// Nodes export CDRs to a sink.
    pub sinks: bool,
    /// A backup is taken during the faults, and restored into a fresh cluster.
    pub restore: bool,
}

impl Deployment {
    /// Draws each feature independently.
    pub fn of(seed: u64) -> Deployment {
        let mut rng = Rng::from_u64(seed ^ SALT);
        let mut draw = || rng.below(5) < 3;
        Deployment {
            tcp: draw(),
            tls: draw(),
            ipv6: draw(),
            second_interface: draw(),
            nat: draw(),
            stir: draw(),
            kernel_relay: draw(),
            sinks: draw(),
            restore: draw(),
        }
    }

    /// The same without the features that [`crate::world::plan::OLD_PROGRAM`] lacks.
    #[must_use]
    pub const fn for_old_program(self) -> Deployment {
        Deployment {
            ipv6: false,
            second_interface: false,
            nat: false,
            kernel_relay: false,
            ..self
        }
    }

    /// Whether parties in this network can reach the cluster.
    pub const fn has(self, network: Network) -> bool {
        match network {
            Network::Local => true,
            Network::Second => self.second_interface,
            Network::Ipv6 => self.ipv6,
            Network::Public => self.nat,
        }
    }

    /// The networks from which parties can reach the cluster.
    pub fn networks(self) -> Vec<Network> {
        Network::ALL
            .into_iter()
            .filter(|network| self.has(*network))
            .collect()
    }

    /// All addresses that the node or home with this primary address binds.
    pub fn bound(self, address: IpAddr) -> Vec<IpAddr> {
        let networks = self
            .networks()
            .into_iter()
            .filter(|network| *network != Network::Public);
        networks.map(|network| network.server(address)).collect()
    }

    /// Adds the features to the configuration of a node that has only primary addresses.
    pub(crate) fn configure(self, config: &mut NodeConfig) {
        let own = config.media;
        let ports: Vec<_> = config
            .listen
            .iter()
            .map(|(transport, at)| (*transport, at.port()))
            .collect();
        config.interfaces = self.interfaces(None, own, &ports);
        for home in &config.floating {
            config
                .interfaces
                .extend(self.interfaces(Some(&home.name), home.address, &home.sip));
        }
        if self.nat {
            let network = behind_nat(own);
            config.advertise = network.advertise;
            config.media_advertise = network.media_advertise;
            config.local_networks = network.local_networks;
            for home in &config.floating {
                config
                    .home_networks
                    .insert(home.name.clone(), behind_nat(home.address));
            }
        }
        config.tls = self.tls.then(tls::modelled);
        config.authorities = self.stir.then(stir::authorities);
    }

    /// The further interfaces of a node or a home.
    fn interfaces(
        self,
        home: Option<&Name>,
        address: IpAddr,
        ports: &[(Transport, u16)],
    ) -> Vec<InterfaceConfig> {
        let mut interfaces = Vec::new();
        for network in self.networks() {
            let Some(name) = network.interface() else {
                continue;
            };
            let bound = network.server(address);
            interfaces.push(InterfaceConfig {
                name: Some(Name::new(name).expect("a valid name")),
                home: home.cloned(),
                listen: ports
                    .iter()
                    .map(|&(transport, port)| (transport, SocketAddr::new(bound, port)))
                    .collect(),
                ..InterfaceConfig::default()
            });
        }
        interfaces
    }
}

impl fmt::Display for Deployment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("UDP")?;
        for (is_on, name) in [
            (self.tcp, "TCP"),
            (self.tls, "TLS"),
            (self.ipv6, "IPv6"),
            (self.second_interface, "a second interface"),
            (self.nat, "1:1 NAT"),
            (self.stir, "STIR"),
            (self.kernel_relay, "the kernel relay"),
            (self.sinks, "a sink"),
            (self.restore, "a restore"),
        ] {
            if is_on {
                write!(f, ", {name}")?;
            }
        }
        Ok(())
    }
}

fn behind_nat(address: IpAddr) -> HomeNetwork {
    let public = Network::Public.server(address);
    HomeNetwork {
        tls_name: None,
        advertise: Some(public.to_string()),
        media_advertise: Some(public),
        local_networks: vec!["10.0.0.0/16".parse().expect("a network")],
        ..HomeNetwork::default()
    }
}

/// The port of SIP over TLS.
pub const TLS_PORT: u16 = 5061;
/// Separates the deployment's random stream from the plan's.
const SALT: u64 = 0xDE91_0733_0000_0057;
