//! A world: its plan, one clock, one wire, one trace, and the models of all that a node uses.

pub mod api;
mod dead_links;
pub mod deployment;
pub(crate) mod disk;
pub(crate) mod entropy;
pub mod fault;
pub(crate) mod guards;
pub(crate) mod links;
pub(crate) mod members;
pub(crate) mod moments;
pub(crate) mod names;
pub(crate) mod network;
pub(crate) mod packet_faults;
pub mod plan;
pub(crate) mod process;
pub(crate) mod relay;
pub mod services;
pub mod sip_text;
mod snapshots;
mod streams;
mod threads;
pub(crate) mod time;
pub(crate) mod trace;

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use call::{Incarnation, NodeId};
use env::{Addresses, Clock as _, Frames, Lane, Peer, Spawn};
use machine::Rng;
use node::{NodeConfig, NodeHandle, Resolve};
use tokio::sync::Notify;

use crate::world::disk::MemDisk;
use crate::world::entropy::SeededEntropy;
use crate::world::fault::Effects;
use crate::world::guards::{Guards, MemoryAddresses};
use crate::world::links::Links;
use crate::world::names::{Names, NodeResolver};
use crate::world::network::{Latency, MemoryNetwork, Wire};
use crate::world::process::Process;
use crate::world::relay::MemoryRelay;
use crate::world::services::{NodeServices, Services};
use crate::world::snapshots::WatchedDisk;
use crate::world::threads::LateThread;
use crate::world::time::{NodeClock, VirtualClock, VirtualSpawn, assign_task};
use crate::world::trace::Trace;

/// A world in virtual time. Made inside a current-thread runtime that started paused.
pub struct World {
    /// Its clock.
    pub clock: Arc<VirtualClock>,
    /// Its network.
    pub wire: Arc<Wire>,
    /// Its trace.
    pub trace: Arc<Trace>,
    /// The links between its nodes.
    pub links: Arc<Links>,
    /// The effects of faults.
    pub effects: Arc<Effects>,
    /// The host names of its callees.
    pub names: Arc<Names>,
    /// The guards of floating addresses; in a world without any, every machine has every address.
    pub guards: Arc<Guards>,
    /// Prompts, storage, bots and web pages.
    pub services: Arc<Services>,
    /// Whether nodes that start from now on let a model of the kernel forward plain streams.
    pub kernel_relay: bool,
    /// The DNS of nodes: [`World::names`], unless a test sets its own.
    pub resolve: Arc<dyn Resolve>,
    /// The number of call threads per node.
    pub threads: u64,
    /// Sees the calls of the nodes that start from now on.
    pub(crate) call_observer: Option<Arc<dyn node::CallObserver>>,
    /// Each start from a snapshot, and each installation of one.
    pub(crate) snapshots: Arc<Mutex<Vec<String>>>,
    /// The process of all parties.
    pub(crate) peers: Arc<Process>,
    world_rng: WorldRng,
}

/// The world's random numbers.
struct WorldRng {
    rng: Rng,
    timing: u64,
}

impl WorldRng {
    /// A generator for a part whose numbers differ with the timing.
    fn fork(&mut self) -> Rng {
        let mut fork = self.rng.fork();
        if self.timing == 0 {
            fork
        } else {
            Rng::from_u64(fork.next_u64() ^ self.timing)
        }
    }
}

/// The transit time of a message: a local network with some queueing.
const LATENCY: Latency = Latency {
    min: Duration::from_micros(200),
    max: Duration::from_millis(3),
};

/// The transit time of a guard's notification, its retry interval, and the maximum number of tries.
const NOTICE_TRANSIT: Duration = Duration::from_millis(6);
const NOTICE_RETRY: Duration = Duration::from_millis(250);
const NOTICE_TRIES_MAX: usize = 20;

/// The silence after which a node is declared dead: the default of node files.
pub(crate) const DETECT: Duration = Duration::from_millis(500);

impl World {
    /// The world that follows from `seed`.
    pub fn new(seed: u64) -> World {
        World::with((seed, 0), true, [])
    }

    /// The world of a seed and a timing (see [`crate::Plan::timing`]), in which these addresses float between the
    /// interfaces of machines. Its trace keeps its lines, or only their digest.
    pub fn with(
        (seed, timing): (u64, u64),
        lines: bool,
        floats: impl IntoIterator<Item = IpAddr>,
    ) -> World {
        let mut world_rng = WorldRng {
            rng: Rng::from_u64(seed),
            timing,
        };
        let clock = Arc::new(VirtualClock::start());
        let trace = Arc::new(Trace::new(lines));
        let effects = Arc::new(Effects::default());
        let guards = Arc::new(Guards::new(clock.clone(), floats));
        let parts = (LATENCY, effects.clone(), guards.clone());
        let wire = Wire::new(clock.clone(), trace.clone(), parts, world_rng.fork());
        // The wire calls the relays of all nodes.
        assign_task(tokio::spawn(wire.clone().run()).id(), 0);
        let links = Links::new(
            wire.clone(),
            clock.clone(),
            trace.clone(),
            DETECT,
            world_rng.fork(),
        );
        guards.follow(&links);
        let names = Arc::new(Names::new(effects.clone(), world_rng.fork()));
        let resolve = Arc::new(NodeResolver(names.clone()));
        World {
            clock,
            wire,
            trace,
            links,
            effects,
            names,
            guards,
            services: Arc::default(),
            kernel_relay: false,
            resolve,
            threads: 1,
            call_observer: None,
            snapshots: Arc::default(),
            peers: Process::of_peers(),
            world_rng,
        }
    }

    /// The environment of a node's process with this disk. `at` is the address of its cluster links.
    pub fn node(
        &mut self,
        process: &Arc<Process>,
        disk: &MemDisk,
        at: Option<SocketAddr>,
        config: &NodeConfig,
    ) -> node::World {
        let clock = NodeClock::exact(self.clock.clone());
        self.node_with_clock(Arc::new(clock), process, disk, at, config)
    }

    /// The same, for a node with a clock of its own.
    pub fn node_with_clock(
        &mut self,
        clock: Arc<NodeClock>,
        process: &Arc<Process>,
        disk: &MemDisk,
        at: Option<SocketAddr>,
        config: &NodeConfig,
    ) -> node::World {
        let clock = Arc::new(clock.of_node(process.node()));
        let spawn = VirtualSpawn {
            clock: clock.clone(),
            process: process.clone(),
        };
        let wakers = [Arc::new(Notify::new()), Arc::new(Notify::new())];
        for (lane, waker) in [Lane::Log, Lane::Bulk].into_iter().zip(&wakers) {
            self.drive_disk(&spawn, disk, lane, waker.clone());
        }
        disk.on_submit(Arc::new(move |lane| match lane {
            Lane::Log => wakers[0].notify_one(),
            Lane::Bulk => wakers[1].notify_one(),
        }));
        let frames = at.map(|at| {
            self.links.open(Peer {
                node: process.node(),
                at,
            }) as Arc<dyn Frames>
        });
        let services = NodeServices::new(self.services.clone(), spawn.clone(), config);
        let relay = Arc::new(MemoryRelay::start(self, services.clone(), &spawn, config));
        let thread =
            |_| Arc::new(LateThread::new(spawn.clone(), self.world_rng.fork())) as Arc<dyn Spawn>;
        let threads = (1..self.threads).map(thread).collect();
        let spawn = Arc::new(spawn);
        node::World {
            threads,
            resolver: node::world::Resolver::new(
                self.resolve.clone(),
                clock.clone(),
                spawn.clone(),
            ),
            clock: clock.clone(),
            entropy: Arc::new(SeededEntropy::new(self.world_rng.fork())),
            spawn,
            network: Arc::new(MemoryNetwork {
                wire: self.wire.clone(),
                process: process.clone(),
            }),
            disk: Arc::new(WatchedDisk::new(disk.clone(), self.snapshots.clone())),
            relay,
            documents: Some(Arc::new(services)),
            frames,
            addresses: self.addresses(clock, process),
        }
    }

    /// The handle that puts a node's floating addresses on its machine, if the world has guards.
    fn addresses(
        &self,
        clock: Arc<NodeClock>,
        process: &Arc<Process>,
    ) -> Option<Arc<dyn Addresses>> {
        let guards = self.guards.clone();
        let addresses = MemoryAddresses {
            guards,
            clock,
            process: process.clone(),
            wanted: Arc::default(),
        };
        self.guards
            .is_enabled()
            .then(|| Arc::new(addresses) as Arc<dyn Addresses>)
    }

    /// Kills a node abruptly: its tasks and handles go dead, and writes that are not yet durable are lost or torn.
    /// Returns the disk as its next process finds it.
    pub fn kill(&mut self, process: &Process, disk: &MemDisk) -> MemDisk {
        self.trace.note(
            self.clock.now(),
            &format!(
                "node {} dies in its life {}",
                process.node(),
                process.number()
            ),
        );
        process.end();
        self.wire.close_dead_listeners();
        self.links.kill(process.node());
        disk.crash(&mut self.world_rng.rng)
    }

    /// Sends a guard's notification that its server's process has ended, retrying while a node is unreachable.
    pub(crate) fn send_death_notice(
        &self,
        node: NodeId,
        incarnation: Incarnation,
        others: Vec<NodeHandle>,
    ) {
        for other in others {
            let links = self.links.clone();
            let to = other.cluster().node().0;
            tokio::spawn(async move {
                tokio::time::sleep(NOTICE_TRANSIT).await;
                for _ in 0..NOTICE_TRIES_MAX {
                    if links.are_connected(node.0, to) {
                        return other.cluster().died(node, incarnation);
                    }
                    tokio::time::sleep(NOTICE_RETRY).await;
                }
            });
        }
    }

    /// The environment of callers and callees.
    pub fn peers(&self) -> peer::World {
        peer::World {
            clock: self.clock.clone(),
            spawn: Arc::new(VirtualSpawn {
                clock: Arc::new(NodeClock::exact(self.clock.clone())),
                process: self.peers.clone(),
            }),
            network: Arc::new(MemoryNetwork {
                wire: self.wire.clone(),
                process: self.peers.clone(),
            }),
        }
    }

    /// A generator for the decisions of a peer or an operator: the same with every timing.
    pub fn rng(&mut self) -> Rng {
        self.world_rng.rng.fork()
    }

    /// Drives a disk's lane: each operation takes its drawn time.
    fn drive_disk(
        &mut self,
        spawn: &VirtualSpawn,
        disk: &MemDisk,
        lane: Lane,
        submitted: Arc<Notify>,
    ) {
        let disk = disk.clone();
        let mut rng = self.world_rng.fork();
        let work = async move {
            loop {
                let notified = submitted.notified();
                if disk.waiting(lane) == 0 {
                    notified.await;
                    continue;
                }
                tokio::time::sleep(disk.takes(&mut rng)).await;
                disk.step(lane);
            }
        };
        spawn.spawn("disk", Box::pin(work));
    }
}
