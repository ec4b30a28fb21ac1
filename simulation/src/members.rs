//! The nodes of a cluster in one world: started together, killed, halted and started again one by one.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use env::{BoxFuture, Clock as _};
use node::{Node, NodeConfig, NodeHandle, StartError};

use crate::api::Api;
use crate::disk::MemDisk;
use crate::life::Life;
use crate::services::{MemorySpool, Services};
use crate::time::{NodeClock, VirtualSpawn};
use crate::world::World;

/// The nodes of a cluster.
#[derive(Default)]
pub struct Members {
    seats: BTreeMap<u64, NodeSetup>,
}

/// A node's machine and configuration, kept across restarts.
struct NodeSetup {
    config: NodeConfig,
    links: SocketAddr,
    clock: Arc<NodeClock>,
    disk: MemDisk,
    spool: MemorySpool,
    life: Arc<Life>,
    /// `None` while it is down or starts.
    handle: Option<NodeHandle>,
    /// Whether an operator task holds the machine, which prevents automatic restarts.
    is_held: bool,
    services: Arc<Services>,
    /// The API of its present life, once it is used.
    api: OnceLock<Api>,
}

impl NodeSetup {
    fn new(
        world: &World,
        config: NodeConfig,
        links: SocketAddr,
        clock: Arc<NodeClock>,
        life: Arc<Life>,
    ) -> NodeSetup {
        NodeSetup {
            config,
            links,
            clock,
            life,
            disk: MemDisk::default(),
            spool: world.services.new_spool(),
            handle: None,
            is_held: false,
            services: world.services.clone(),
            api: OnceLock::new(),
        }
    }

    /// Starts the process of its present life.
    fn start(&mut self, world: &mut World) -> Starting {
        self.api = OnceLock::new();
        self.config.recordings = Some(self.services.open_recordings(self.config.id.0, &self.spool));
        let seams = world.node_by(
            self.clock.clone(),
            &self.life,
            &self.disk,
            Some(self.links),
            &self.config,
        );
        Box::pin(Node::start(seams, self.config.clone()))
    }

    fn started(&mut self, handle: NodeHandle) {
        self.services.start_tending(&self.spawn(), &handle);
        self.handle = Some(handle);
    }

    fn spawn(&self) -> VirtualSpawn {
        VirtualSpawn {
            clock: self.clock.clone(),
            life: self.life.clone(),
        }
    }
}

/// A start under way: gives the node's handle.
pub type Starting = BoxFuture<'static, Result<NodeHandle, StartError>>;

impl Members {
    /// Starts nodes that found a cluster, each with the address of its links and parts in a million that its
    /// clocks run too fast. They wait for each other.
    ///
    /// # Errors
    /// One can't start.
    pub async fn found(
        world: &mut World,
        configs: Vec<(SocketAddr, i64, NodeConfig)>,
    ) -> Result<Members, StartError> {
        let mut members = Members::default();
        let mut starts = Vec::new();
        for (links, ppm, config) in configs {
            let node = config.id.0;
            let clock = Arc::new(NodeClock::right(world.clock.clone()).drifting(ppm));
            let mut seat = NodeSetup::new(world, config, links, clock, Life::new(node, 1));
            starts.push(seat.start(world));
            members.seats.insert(node, seat);
        }
        let started = futures::future::join_all(starts).await;
        for (seat, handle) in members.seats.values_mut().zip(started) {
            seat.started(handle?);
        }
        Ok(members)
    }

    /// The nodes that are up, by their ids; halted ones among them.
    pub fn alive(&self) -> Vec<NodeHandle> {
        self.seats
            .values()
            .filter_map(|seat| seat.handle.clone())
            .collect()
    }

    /// The ids of the nodes that are up or starting, and not halted.
    pub fn up(&self) -> Vec<u64> {
        let up = self
            .seats
            .iter()
            .filter(|(_, seat)| !seat.life.is_over() && !seat.life.is_halted());
        up.map(|(node, _)| *node).collect()
    }

    /// The status messages of the nodes that are starting.
    pub fn waiting(&self) -> Vec<(u64, String)> {
        let starting = self
            .seats
            .iter()
            .filter(|(_, seat)| seat.handle.is_none() && !seat.life.is_over());
        starting
            .map(|(node, seat)| (*node, seat.config.waiting.words()))
            .collect()
    }

    /// All nodes.
    pub fn ids(&self) -> Vec<u64> {
        self.seats.keys().copied().collect()
    }

    /// A node that is up.
    pub fn handle(&self, node: u64) -> Option<&NodeHandle> {
        self.seats.get(&node)?.handle.as_ref()
    }

    /// The API of a node that is up.
    pub fn api(&self, node: u64) -> Option<Api> {
        let seat = self.seats.get(&node)?;
        let handle = seat.handle.as_ref()?;
        Some(
            seat.api
                .get_or_init(|| Api::new(handle.clone(), seat.spawn()))
                .clone(),
        )
    }

    /// The present, last or next life of a node.
    pub fn life(&self, node: u64) -> Option<&Arc<Life>> {
        self.seats.get(&node).map(|seat| &seat.life)
    }

    /// Empties the spool of a node that is down, as the loss of its disk does.
    pub fn wipe_spool(&mut self, node: u64) {
        if let Some(seat) = self.seats.get_mut(&node) {
            seat.spool = seat.services.new_spool();
        }
    }

    /// The disk of a node, as its present life sees it.
    pub fn disk(&self, node: u64) -> Option<&MemDisk> {
        self.seats.get(&node).map(|seat| &seat.disk)
    }

    /// The clocks of a node.
    pub fn clock(&self, node: u64) -> Option<&Arc<NodeClock>> {
        self.seats.get(&node).map(|seat| &seat.clock)
    }

    /// Kills a node; gives whether it was up or starting.
    pub fn kill(&mut self, world: &mut World, node: u64) -> bool {
        let others: Vec<NodeHandle> = self
            .alive()
            .into_iter()
            .filter(|handle| handle.cluster().node().0 != node)
            .collect();
        let Some(seat) = self
            .seats
            .get_mut(&node)
            .filter(|seat| !seat.life.is_over())
        else {
            return false;
        };
        if let Some(handle) = &seat.handle
            && world.guards.guards(node)
        {
            world.send_death_notice(
                handle.cluster().node(),
                handle.cluster().booted().incarnation,
                others,
            );
        }
        seat.disk = world.kill(&seat.life, &seat.disk);
        // Tasks that libraries spawned do not end with the life. Their I/O handles are dead; let them shut down.
        if let Some(handle) = seat.handle.take() {
            tokio::spawn(async move { handle.stop().await });
        }
        true
    }

    /// Starts a node that is down, with what its disk has kept. [`Members::started`] takes the outcome.
    pub fn start(&mut self, world: &mut World, node: u64) -> Option<Starting> {
        let seat = self
            .seats
            .get_mut(&node)
            .filter(|seat| seat.life.is_over() && !seat.is_held)?;
        seat.life = Life::new(node, seat.life.number() + 1);
        world.trace.note(
            world.clock.now(),
            &format!("node {node} begins its life {}", seat.life.number()),
        );
        let starting = seat.start(world);
        if seat
            .config
            .cluster
            .as_ref()
            .is_some_and(|cluster| cluster.peers.is_empty())
        {
            world.links.wait(node);
        }
        Some(starting)
    }

    /// A node has started, in this of its lives; gives whether that life still lasts.
    pub fn started(&mut self, node: u64, life: u64, handle: NodeHandle) -> bool {
        let seat = self.seats.get_mut(&node);
        // It may have been killed as it started.
        let Some(seat) = seat.filter(|seat| seat.life.number() == life && !seat.life.is_over())
        else {
            return false;
        };
        seat.started(handle);
        true
    }
    /// Holds a machine for an operator task, or releases it.
    pub fn hold(&mut self, node: u64, is_held: bool) {
        if let Some(seat) = self.seats.get_mut(&node) {
            seat.is_held = is_held;
        }
    }

    /// Whether an operator task holds a machine.
    pub fn is_held(&self, node: u64) -> bool {
        self.seats.get(&node).is_some_and(|seat| seat.is_held)
    }

    /// Sets up a machine for a joining node: an empty disk, and no peers in its configuration.
    pub fn set_up(&mut self, world: &World, links: SocketAddr, mut config: NodeConfig) {
        if let Some(cluster) = config.cluster.as_mut() {
            cluster.peers.clear();
        }
        let node = config.id.0;
        let before = self.seats.remove(&node);
        let number = before.as_ref().map_or(0, |seat| seat.life.number());
        let clock = before.map_or_else(
            || Arc::new(NodeClock::right(world.clock.clone())),
            |seat| seat.clock,
        );
        let life = Life::new(node, number);
        life.end();
        self.seats
            .insert(node, NodeSetup::new(world, config, links, clock, life));
    }

    /// A machine is taken away, with its disk.
    pub fn take_away(&mut self, world: &mut World, node: u64) {
        self.kill(world, node);
        self.seats.remove(&node);
    }

    /// A node's configuration.
    pub fn config(&self, node: u64) -> Option<&NodeConfig> {
        self.seats.get(&node).map(|seat| &seat.config)
    }

    /// The next life of a node is of a program that knows commands up to this version.
    pub fn set_program(&mut self, node: u64, supports: u32) {
        if let Some(seat) = self.seats.get_mut(&node) {
            seat.config.supports = supports;
        }
    }
}
