//! The world of a ladder: its nodes, its peers, and the log of their messages.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use env::{Clock as _, Network};
use node::NodeConfig;
use simulation::parties::agent::Agent;
use simulation::world::plan;
use simulation::{Members, Plan, World};
use transport::{Tls, TlsNetwork};
use trunk::settings::PortRange;
use trunk::{Name, Transport};

use super::internet::Internet;
use super::pki::{Ca, Pki};

/// The address of the floating home.
pub const HOME: IpAddr = IpAddr::V4(Ipv4Addr::new(203, 0, 113, 100));
/// The cluster's SIP domain.
pub const DOMAIN: &str = "sip.example.net";

/// A node's own SIP address.
pub fn node_sip(node: u64) -> IpAddr {
    Ipv4Addr::new(203, 0, 113, node as u8).into()
}

/// A node's own media address.
pub fn node_media(node: u64) -> IpAddr {
    node_sip(10 + node)
}

const PORTS: [(Transport, u16); 5] = [
    (Transport::Udp, 5060),
    (Transport::Udp, 5160),
    (Transport::Tcp, 5060),
    (Transport::Tcp, 5070),
    (Transport::Tls, 443),
];

pub(super) struct Stage {
    pub(super) world: World,
    pub(super) members: Members,
    pub(super) agents: Vec<Agent>,
    pub(super) outside: Internet,
    pki: Pki,
    tls: Tls,
    log: Vec<String>,
}

impl Stage {
    pub(super) async fn new(
        seed: u64,
        nodes: u64,
        kernel_relay: bool,
        change: impl Fn(NodeConfig) -> NodeConfig,
    ) -> Stage {
        let mut plan = Plan::steady(seed, 1, Duration::ZERO);
        plan.homes = 1;
        plan.nodes = nodes;
        let probe = change(plan.config(1));
        let has_hook = probe.home_networks.values().any(|network| network.has_hook);
        let mut world = World::with((seed, 0), true, has_hook.then_some(HOME));
        world.kernel_relay = kernel_relay;
        let outside = Internet::new(world.services.clone());
        world.resolve = Arc::new(outside.clone());
        let pki = Pki::new();
        let tls = Tls::new(&pki.shared(), world.clock.clone()).expect("a certificate and its key");
        let links = |id| SocketAddr::new(plan::node(id), 7000);
        let configs = (1..=plan.nodes)
            .map(|id| (links(id), 0, change(config(plan.config(id), &tls))))
            .collect();
        let members = Members::found(&mut world, configs)
            .await
            .expect("nodes start on empty disks");
        Stage {
            world,
            members,
            agents: Vec::new(),
            outside,
            pki,
            tls,
            log: Vec::new(),
        }
    }

    /// Adds a peer, and returns its index.
    pub(super) fn add(&mut self, transport: Transport, at: SocketAddr) -> usize {
        self.add_with(transport, at, self.tls.clone())
    }

    /// Adds a peer over TLS with a certificate of its own.
    pub(super) fn add_certified(
        &mut self,
        at: SocketAddr,
        names: &[&str],
        demands: Option<Ca>,
    ) -> usize {
        let tls = Tls::new(&self.pki.peer(names, demands), self.world.clock.clone());
        self.add_with(Transport::Tls, at, tls.expect("a certificate and its key"))
    }

    fn add_with(&mut self, transport: Transport, at: SocketAddr, tls: Tls) -> usize {
        let plain = self.world.peers().network;
        let (network, port): (Arc<dyn Network>, u16) = match transport {
            Transport::Tls => (Arc::new(TlsNetwork::new(plain, tls, DOMAIN)), 443),
            Transport::Udp | Transport::Tcp => (plain, 5060),
        };
        let index = self.agents.len();
        self.agents.push(Agent::new(
            index,
            network,
            (transport, at),
            (DOMAIN, (HOME, port).into()),
        ));
        index
    }

    /// Lets every peer receive, and send what is due.
    pub(super) fn poll(&mut self) {
        let now = self.world.clock.now();
        let lines: Vec<String> = self
            .agents
            .iter_mut()
            .flat_map(|agent| agent.poll(now))
            .collect();
        for line in &lines {
            self.note(line);
        }
    }

    pub(super) fn note(&mut self, line: &str) {
        self.log.push(format!(
            "{:>9.3}  {line}",
            self.world.clock.now().as_nanos() as f64 / 1e9
        ));
    }

    /// The end of the log.
    pub(super) fn text(&self) -> String {
        self.log[self.log.len().saturating_sub(LOG_LINES)..].join("\n")
    }
}

fn config(mut config: NodeConfig, tls: &Tls) -> NodeConfig {
    let id = config.id.0;
    for home in &mut config.floating {
        home.address = HOME;
        home.sip = PORTS.to_vec();
        home.media_ports = PortRange {
            first: 10_000,
            last: 40_000,
        };
    }
    NodeConfig {
        listen: PORTS
            .iter()
            .map(|(transport, port)| (*transport, (node_sip(id), *port).into()))
            .collect(),
        media: node_media(id),
        media_ports: 10_000..=40_000,
        domain: DOMAIN.to_owned(),
        region: Name::new("here").ok(),
        tls: Some(tls.clone()),
        ..config
    }
}

const LOG_LINES: usize = 80;
