//! The nodes of a cluster in one world: started together, killed, halted and started again one by one.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock};

use env::{BoxFuture, Clock as _};
use node::{Node, NodeConfig, NodeHandle, StartError};

use crate::world::World;
use crate::world::api::Api;
use crate::world::disk::MemDisk;
use crate::world::process::Process;
use crate::world::services::{MemorySpool, Services};
use crate::world::time::{NodeClock, VirtualSpawn, as_node};

/// The nodes of a cluster.
#[derive(Default)]
pub struct Members {
    machines: BTreeMap<u64, Machine>,
}

/// A node's machine and configuration, kept across restarts.
struct Machine {
    config: NodeConfig,
    links: SocketAddr,
    clock: Arc<NodeClock>,
    disk: MemDisk,
    spool: MemorySpool,
    process: Arc<Process>,
    /// `None` while it is down or starting.
    handle: Option<NodeHandle>,
    /// Whether an operator task holds the machine, which prevents automatic restarts.
    is_held: bool,
    services: Arc<Services>,
    /// The API of its present process, once it is used.
    api: OnceLock<Api>,
}

impl Machine {
    fn new(
        world: &World,
        config: NodeConfig,
        links: SocketAddr,
        clock: Arc<NodeClock>,
        process: Arc<Process>,
    ) -> Machine {
        Machine {
            config,
            links,
            clock,
            process,
            disk: MemDisk::default(),
            spool: world.services.new_spool(),
            handle: None,
            is_held: false,
            services: world.services.clone(),
            api: OnceLock::new(),
        }
    }

    /// Starts its current process.
    fn start(&mut self, world: &mut World) -> Starting {
        self.api = OnceLock::new();
        self.config.call_observer = world.call_observer.clone();
        if !self.config.is_witness {
            self.config.recordings =
                Some(self.services.open_recordings(self.config.id.0, &self.spool));
        }
        let environment = world.node_with_clock(
            self.clock.clone(),
            &self.process,
            &self.disk,
            Some(self.links),
            &self.config,
        );
        let node = self.process.node();
        let mut starting = Node::start(environment, self.config.clone());
        Box::pin(poll_fn(move |cx| {
            as_node(node, || starting.as_mut().poll(cx))
        }))
    }

    fn started(&mut self, handle: NodeHandle) {
        if !self.config.is_witness {
            self.services.start_tasks(&self.spawn(), &handle);
        }
        self.handle = Some(handle);
    }

    fn spawn(&self) -> VirtualSpawn {
        VirtualSpawn {
            clock: self.clock.clone(),
            process: self.process.clone(),
        }
    }
}

/// A start in progress, which yields the node's handle.
pub type Starting = BoxFuture<'static, Result<NodeHandle, StartError>>;

impl Members {
    /// Starts nodes that found a cluster, each with the address of its links and its clock drift in parts per
    /// million. They wait for each other.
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
            let clock = Arc::new(NodeClock::exact(world.clock.clone()).drifting(ppm));
            let mut machine = Machine::new(world, config, links, clock, Process::new(node, 1));
            starts.push(machine.start(world));
            members.machines.insert(node, machine);
        }
        let started = futures::future::join_all(starts).await;
        for (machine, handle) in members.machines.values_mut().zip(started) {
            machine.started(handle?);
        }
        Ok(members)
    }

    /// The nodes that are up, in the order of their ids, including halted ones.
    pub fn alive(&self) -> Vec<NodeHandle> {
        self.machines
            .values()
            .filter_map(|machine| machine.handle.clone())
            .collect()
    }

    /// The node that is up and has applied most.
    pub fn newest(&self) -> Option<NodeHandle> {
        let alive = self.alive().into_iter();
        alive.max_by_key(|node| node.cluster().applied())
    }

    /// The ids of the nodes that are up or starting, and not halted.
    pub fn up(&self) -> Vec<u64> {
        let up = self
            .machines
            .iter()
            .filter(|(_, machine)| !machine.process.is_over() && !machine.process.is_halted());
        up.map(|(node, _)| *node).collect()
    }

    /// The status messages of the nodes that are starting.
    pub fn waiting(&self) -> Vec<(u64, String)> {
        let starting = self
            .machines
            .iter()
            .filter(|(_, machine)| machine.handle.is_none() && !machine.process.is_over());
        starting
            .map(|(node, machine)| (*node, machine.config.waiting.message()))
            .collect()
    }

    /// All nodes.
    pub fn ids(&self) -> Vec<u64> {
        self.machines.keys().copied().collect()
    }

    /// A node that is up.
    pub fn handle(&self, node: u64) -> Option<&NodeHandle> {
        self.machines.get(&node)?.handle.as_ref()
    }

    /// The node that runs with this own address, in any network. A replacement has the address of its predecessor.
    pub fn running_at(&self, address: IpAddr) -> Option<&NodeHandle> {
        let address = crate::world::deployment::primary(address);
        self.machines
            .values()
            .filter(|machine| machine.config.media == address && !machine.process.is_halted())
            .find_map(|machine| machine.handle.as_ref())
    }

    /// Whether this is the own address of a node that does not run, or that the others have evicted.
    pub fn is_address_lost(&self, address: IpAddr) -> bool {
        if crate::world::plan::node_at(address).is_none() {
            return false;
        }
        let Some(owner) = self.running_at(address) else {
            return true;
        };
        let id = owner.cluster().node();
        let mut nodes = self
            .machines
            .values()
            .filter_map(|machine| machine.handle.as_ref());
        nodes.any(|node| {
            let cluster = node.cluster();
            cluster.read(|state| state.node(id).is_some_and(|entry| !entry.alive))
        })
    }

    /// Whether this is the own address of a drained node that has given it up, by that node's own replica.
    pub fn is_address_released(&self, address: IpAddr) -> bool {
        self.running_at(address).is_some_and(|owner| {
            let id = owner.cluster().node();
            owner.cluster().read(|state| {
                let mut homes = state.homes();
                state.node(id).is_some_and(|node| node.drained.is_some())
                    && homes.any(|(_, home)| home.is_fixed_of(id) && home.holder.is_none())
            })
        })
    }

    /// The API of a node that is up.
    pub fn api(&self, node: u64) -> Option<Api> {
        let machine = self.machines.get(&node)?;
        let handle = machine.handle.as_ref()?;
        Some(
            machine
                .api
                .get_or_init(|| Api::new(handle.clone(), machine.spawn()))
                .clone(),
        )
    }

    /// The present, last or next process of a node.
    pub fn process(&self, node: u64) -> Option<&Arc<Process>> {
        self.machines.get(&node).map(|machine| &machine.process)
    }

    /// Empties the spool of a node that is down, as the loss of its disk does.
    pub fn wipe_spool(&mut self, node: u64) {
        if let Some(machine) = self.machines.get_mut(&node) {
            machine.spool = machine.services.new_spool();
        }
    }

    /// The disk of a node, as its present process sees it.
    pub fn disk(&self, node: u64) -> Option<&MemDisk> {
        self.machines.get(&node).map(|machine| &machine.disk)
    }

    /// The clocks of a node.
    pub fn clock(&self, node: u64) -> Option<&Arc<NodeClock>> {
        self.machines.get(&node).map(|machine| &machine.clock)
    }

    /// Kills a node; returns whether it was up or starting.
    pub fn kill(&mut self, world: &mut World, node: u64) -> bool {
        let others: Vec<NodeHandle> = self
            .alive()
            .into_iter()
            .filter(|handle| handle.cluster().node().0 != node)
            .collect();
        let Some(machine) = self
            .machines
            .get_mut(&node)
            .filter(|machine| !machine.process.is_over())
        else {
            return false;
        };
        if let Some(handle) = &machine.handle
            && world.guards.guards(node)
        {
            world.send_death_notice(
                handle.cluster().node(),
                handle.cluster().booted().incarnation,
                others,
            );
        }
        machine.disk = world.kill(&machine.process, &machine.disk);
        // Tasks that libraries spawned do not end with the process. Their I/O handles are dead; let them shut down.
        if let Some(handle) = machine.handle.take() {
            tokio::spawn(async move { handle.stop().await });
        }
        true
    }

    /// Starts a node that is down, with what its disk has kept. [`Members::started`] takes the outcome.
    pub fn start(&mut self, world: &mut World, node: u64) -> Option<Starting> {
        let machine = self
            .machines
            .get_mut(&node)
            .filter(|machine| machine.process.is_over() && !machine.is_held)?;
        machine.process = Process::new(node, machine.process.number() + 1);
        world.trace.note(
            world.clock.now(),
            &format!("node {node} begins its life {}", machine.process.number()),
        );
        let starting = machine.start(world);
        if machine
            .config
            .cluster
            .as_ref()
            .is_some_and(|cluster| cluster.peers.is_empty())
        {
            world.links.wait(node);
        }
        Some(starting)
    }

    /// Records that this process of a node has started. Returns whether that process is still the current one.
    pub fn started(&mut self, node: u64, process_number: u64, handle: NodeHandle) -> bool {
        let machine = self.machines.get_mut(&node);
        // It may have been killed as it started.
        let Some(machine) = machine.filter(|machine| {
            machine.process.number() == process_number && !machine.process.is_over()
        }) else {
            return false;
        };
        machine.started(handle);
        true
    }
    /// Holds a machine for an operator task, or releases it.
    pub fn hold(&mut self, node: u64, is_held: bool) {
        if let Some(machine) = self.machines.get_mut(&node) {
            machine.is_held = is_held;
        }
    }

    /// Whether an operator task holds a machine.
    pub fn is_held(&self, node: u64) -> bool {
        self.machines
            .get(&node)
            .is_some_and(|machine| machine.is_held)
    }

    /// Sets up a machine for a joining node: an empty disk, and no peers in its configuration.
    pub fn set_up(&mut self, world: &World, links: SocketAddr, mut config: NodeConfig) {
        if let Some(cluster) = config.cluster.as_mut() {
            cluster.peers.clear();
        }
        let node = config.id.0;
        let before = self.machines.remove(&node);
        let number = before
            .as_ref()
            .map_or(0, |machine| machine.process.number());
        let clock = before.map_or_else(
            || Arc::new(NodeClock::exact(world.clock.clone())),
            |machine| machine.clock,
        );
        let process = Process::new(node, number);
        process.end();
        self.machines
            .insert(node, Machine::new(world, config, links, clock, process));
    }

    /// Kills a node, and removes its machine and disk.
    pub fn decommission(&mut self, world: &mut World, node: u64) {
        self.kill(world, node);
        self.machines.remove(&node);
    }

    /// A node's configuration.
    pub fn config(&self, node: u64) -> Option<&NodeConfig> {
        self.machines.get(&node).map(|machine| &machine.config)
    }

    /// Sets the highest `apply_version` that a node supports from its next start on.
    pub fn set_program(&mut self, node: u64, supports: u32) {
        if let Some(machine) = self.machines.get_mut(&node) {
            machine.config.supports = supports;
        }
    }
}
