//! Ladders: three production nodes in the simulated world, and scripted peers that send and receive SIP and RTP.
//!
//! A ladder reads as one in RFC 3665: who sends what and who receives what, in order. Any other message in a dialog fails it.
//! Peers do by themselves only what every user agent does: retransmit, acknowledge refusals, answer challenges and OPTIONS.
//! A ladder that fails prints its messages with their virtual times.

mod client;
mod draft;
mod internet;
mod leg;
mod panics;
mod peer;
mod pki;
pub mod plain;
mod resources;
mod runner;
mod services;
mod stage;
mod tones;

use std::cell::RefCell;
use std::net::{IpAddr, SocketAddr};
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use cluster::CdrFilter;
use node::{NodeConfig, NodeHandle};
use serde_json::Value;
use tokio::runtime::Runtime;
use trunk::Transport;

pub use client::Client;
pub use draft::Draft;
pub use internet::Internet;
pub use leg::Leg;
pub use peer::Peer;
pub use pki::Ca;
use resources::Resources;
pub(crate) use runner::Runner;
pub use simulation::parties::agent::{Message, Packet};
use stage::Stage;
pub use stage::{DOMAIN, HOME, node_media, node_sip};
pub use tones::Track;

/// Three nodes with one floating home at [`HOME`]. Each address serves UDP 5060 and 5160, TCP 5060 and 5070, and TLS 443.
pub struct Ladder {
    runtime: Runtime,
    stage: RefCell<Stage>,
    resources: RefCell<Resources>,
    /// One world at a time: libraries draw their random numbers from the process.
    _alone: MutexGuard<'static, ()>,
}

static ALONE: Mutex<()> = Mutex::new(());

impl Ladder {
    /// A cluster with the resources of this TOML text.
    pub fn new(seed: u64, resources: &str) -> Ladder {
        Ladder::configured(seed, resources, |config| config)
    }

    /// The same, with a change to each node's configuration. If it gives the home a hook, only the machine that has
    /// [`HOME`] sends and receives there.
    pub fn configured(
        seed: u64,
        resources: &str,
        change: impl Fn(NodeConfig) -> NodeConfig,
    ) -> Ladder {
        Ladder::with_nodes(seed, resources, 3, change)
    }

    /// The same, with another number of nodes.
    pub fn with_nodes(
        seed: u64,
        resources: &str,
        nodes: u64,
        change: impl Fn(NodeConfig) -> NodeConfig,
    ) -> Ladder {
        Ladder::start(seed, resources, nodes, false, change)
    }

    /// A cluster whose nodes 1, 2 and 3 support these versions of the stored format. It runs at the lowest of them.
    pub fn with_versions(seed: u64, resources: &str, versions: [u32; 3]) -> Ladder {
        Ladder::configured(seed, resources, |config| NodeConfig {
            supports: versions[config.id.0 as usize - 1],
            ..config
        })
    }

    /// A cluster in which a model of the kernel forwards plain streams.
    pub fn with_kernel_relay(seed: u64, resources: &str) -> Ladder {
        Ladder::start(seed, resources, 3, true, |config| config)
    }

    fn start(
        seed: u64,
        resources: &str,
        nodes: u64,
        kernel_relay: bool,
        change: impl Fn(NodeConfig) -> NodeConfig,
    ) -> Ladder {
        let alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
        simulation::interpose(seed);
        panics::record();
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build();
        let runtime =
            runtime.expect("a runtime without input and output needs nothing of the system");
        let stage = RefCell::new(runtime.block_on(Stage::new(seed, nodes, kernel_relay, change)));
        let ladder = Ladder {
            runtime,
            stage,
            resources: RefCell::default(),
            _alone: alone,
        };
        ladder.add(resources);
        // Until the home has a holder with a lease.
        ladder.wait(Duration::from_secs(3));
        ladder
    }

    /// A cluster with a file of `deploy/examples`, unchanged.
    pub fn example(name: &str) -> Ladder {
        let path = crate::source::root().join(format!("deploy/examples/{name}.toml"));
        Ladder::new(
            1,
            &std::fs::read_to_string(path).expect("there is such an example"),
        )
    }

    /// Applies further resources.
    pub fn add(&self, resources: &str) {
        self.resources.borrow_mut().add(resources);
        self.apply();
    }

    /// Changes keys of one resource, such as `set("trunk acme", "limits.concurrent = 1")`.
    pub fn set(&self, resource: &str, keys: &str) {
        self.resources.borrow_mut().set(resource, keys);
        self.apply();
    }

    /// The warnings of `banyan check` about the resources.
    pub fn warnings(&self) -> Vec<String> {
        self.resources
            .borrow()
            .read()
            .warnings
            .into_iter()
            .map(|received| received.message)
            .collect()
    }

    fn apply(&self) {
        let node = self.most_current_node();
        let set = node.with_passwords_protected(self.resources.borrow().read().resources);
        self.runtime
            .block_on(node.cluster().put(set))
            .expect("a majority")
            .expect("valid resources");
        self.wait(Duration::from_millis(50));
    }

    /// A peer at `address:port` that sends over UDP.
    pub fn udp(&self, at: &str) -> Peer<'_> {
        Peer::new(self, Transport::Udp, at)
    }

    /// A peer that listens for TCP at `address:port`, and connects when it has to send.
    pub fn tcp(&self, at: &str) -> Peer<'_> {
        Peer::new(self, Transport::Tcp, at)
    }

    /// The same over TLS. Its certificate has the name `pbx.example.com`.
    pub fn tls(&self, at: &str) -> Peer<'_> {
        Peer::new(self, Transport::Tls, at)
    }

    /// The same with a certificate for these names. It demands a client certificate of a CA, if one is given.
    pub fn tls_as(&self, at: &str, names: &[&str], demands: Option<Ca>) -> Peer<'_> {
        Peer::of(
            Runner::Simulated(self),
            self.with(|stage| stage.add_certified(address(at), names, demands)),
        )
    }

    /// DNS and web pages.
    pub fn outside(&self) -> Internet {
        self.stage.borrow().outside.clone()
    }

    /// Lets virtual time pass.
    pub fn wait(&self, time: Duration) {
        self.until(time, |_| None::<()>);
    }

    /// The virtual time since the world began.
    pub fn elapsed(&self) -> Duration {
        self.with(|stage| env::Clock::now(&*stage.world.clock).since(machine::Instant::ZERO))
    }

    /// The time of day, in seconds since 1970.
    pub fn seconds(&self) -> i64 {
        self.with(|stage| env::Clock::wall(&*stage.world.clock).0 / 1_000)
    }

    /// The node that holds the floating home.
    pub fn holder(&self) -> u64 {
        let held = self.most_current_node().cluster().read(|state| {
            state
                .homes()
                .find_map(|(_, home)| home.floating().and(home.holder))
        });
        held.expect("a node holds the home").0
    }

    /// The node that has an address: its own, or that of a floating home.
    pub fn node_at(&self, address: IpAddr) -> u64 {
        let holder = self.most_current_node().cluster().read(|state| {
            let (_, home) = state.homes().find(|(_, home)| {
                home.floating()
                    .is_some_and(|floating| floating.address == address)
            })?;
            Some(home.holder?.0)
        });
        holder
            .or_else(|| (1..=3).find(|node| node_sip(*node) == address))
            .expect("a node has the address")
    }

    /// The number of SIP messages that nodes have passed to each other.
    pub fn forwarded(&self) -> u64 {
        self.with(|stage| stage.world.links.forwarded())
    }

    /// The number of committed admissions and changes of calls.
    pub fn commands_of_calls(&self) -> u64 {
        let node = self.most_current_node();
        let log = self.with(|stage| {
            let disk = stage.members.disk(node.cluster().node().0)?;
            simulation::Branches::of(disk, node.cluster().applied())
        });
        let taken = log.expect("the log is whole").taken;
        taken
            .iter()
            .filter(|(name, _)| name.starts_with("admit=") || name.contains('+'))
            .map(|(_, count)| count)
            .sum()
    }

    /// Kills a node, as `kill -9` does.
    pub fn kill(&self, node: u64) {
        self.with(|stage| {
            stage.note(&format!("node {node} is killed"));
            assert!(
                stage.members.kill(&mut stage.world, node),
                "node {node} is dead already"
            );
        });
    }

    /// Starts a killed node again, from its disk.
    pub fn restart(&self, node: u64) {
        self.restart_while(node, async {});
    }

    /// The same, but it is cut off from the other nodes between these times after its start.
    pub fn restart_with_isolation(&self, node: u64, isolated: Range<Duration>) {
        self.restart_while(node, async {
            tokio::time::sleep(isolated.start).await;
            self.isolate(node);
            tokio::time::sleep(isolated.end - isolated.start).await;
            self.heal();
        });
    }

    fn restart_while(&self, node: u64, meanwhile: impl Future<Output = ()>) {
        let starting = self
            .with(|stage| stage.members.start(&mut stage.world, node))
            .expect("the node is down");
        let both = futures::future::join(starting, meanwhile);
        let handle = self.runtime.block_on(both).0.expect("the node starts");
        self.with(|stage| {
            let life = stage.members.process(node).map_or(0, |life| life.number());
            stage.members.started(node, life, handle);
        });
    }

    /// Kills all nodes, starts them again after `off`, and waits until they serve. Their clocks then show `skipped_ms` more
    /// than has passed for the peers.
    pub fn cut_power(&self, off: Duration, skipped_ms: i64) {
        for node in 1..=3 {
            self.kill(node);
            self.shift_clock(node, skipped_ms);
        }
        self.wait(off);
        let starting = [1, 2, 3].map(|node| {
            self.with(|stage| stage.members.start(&mut stage.world, node))
                .expect("the node is down")
        });
        let started = self.runtime.block_on(futures::future::join_all(starting));
        for (node, handle) in (1..=3).zip(started) {
            self.with(|stage| {
                let life = stage.members.process(node).map_or(0, |life| life.number());
                stage
                    .members
                    .started(node, life, handle.expect("its disk is whole"));
            });
        }
        self.wait(Duration::from_secs(3));
    }

    /// Sets whether the network of SIP and media passes a node's datagrams. The links between nodes are not affected.
    pub fn set_service_link(&self, node: u64, passes: bool) {
        self.with(|stage| stage.world.wire.set_service_link(node, passes));
    }

    /// Starts a killed node again, as a program that supports this version of the stored format.
    pub fn restart_with_version(&self, node: u64, supports: u32) {
        self.with(|stage| stage.members.set_program(node, supports));
        self.restart(node);
    }

    /// The cluster's `apply_version`, a second from now.
    pub fn apply_version(&self) -> u32 {
        self.wait(Duration::from_secs(1));
        self.most_current_node()
            .cluster()
            .read(cluster::State::apply_version)
    }

    /// Kills the holder of the floating home, and waits until another node serves it.
    pub fn take_over(&self) {
        let first = self.holder();
        self.wait(Duration::from_millis(200));
        self.kill(first);
        self.wait(Duration::from_secs(3));
        assert_ne!(self.holder(), first, "no other node has taken the home");
    }

    /// A node that neither leads nor holds the home.
    pub fn idle_node(&self) -> u64 {
        let leader = self
            .most_current_node()
            .cluster()
            .status()
            .leader
            .map(|node| node.0);
        (1..=3)
            .find(|node| *node != self.holder() && Some(*node) != leader)
            .expect("one of three")
    }

    /// Sets a node's wall clock forward or back.
    pub fn shift_clock(&self, node: u64, by_ms: i64) {
        self.with(|stage| {
            stage
                .members
                .clock(node)
                .expect("there is such a node")
                .jump(by_ms)
        });
    }

    /// Cuts the links between a node and the others.
    pub fn isolate(&self, node: u64) {
        self.isolate_site(&[node]);
    }

    /// Cuts the links between these nodes and the others.
    pub fn isolate_site(&self, nodes: &[u64]) {
        self.with(|stage| stage.world.links.isolate(nodes));
    }

    /// Lets time pass, in which the network loses every datagram from and to an address.
    pub fn lose_datagrams_of(&self, peer: &str, time: Duration) {
        let cut = simulation::PacketFault::Cut(address(peer).ip());
        self.with(|stage| stage.world.wire.set_packet_fault(0, Some(cut)));
        self.wait(time);
        self.with(|stage| stage.world.wire.set_packet_fault(0, None));
    }

    /// Kills a node's guard. No address comes to its machine for a second.
    pub fn kill_guard(&self, node: u64) {
        self.with(|stage| stage.world.guards.kill(node));
    }

    /// From now on the home's hook takes this long.
    pub fn delay_hook(&self, delay: Duration) {
        self.with(|stage| stage.world.guards.delay(delay));
    }

    /// The hooks and the interfaces of all machines.
    pub fn guards(&self) -> std::sync::Arc<simulation::Guards> {
        self.with(|stage| stage.world.guards.clone())
    }

    /// Sets the round trip of all links between nodes.
    pub fn set_round_trip(&self, round_trip: Duration) {
        self.set_round_trip_between(&[1], &[2, 3], round_trip);
        self.set_round_trip_between(&[2], &[3], round_trip);
    }

    /// Sets the round trip of the links between two groups of nodes.
    pub fn set_round_trip_between(&self, near: &[u64], far: &[u64], round_trip: Duration) {
        let latency = simulation::Latency {
            min: round_trip * 9 / 20,
            max: round_trip / 2,
        };
        for a in near {
            for b in far {
                self.with(|stage| stage.world.links.slow(*a, *b, latency));
            }
        }
    }

    /// Restores all links between nodes.
    pub fn heal(&self) {
        self.with(|stage| stage.world.links.heal_all());
    }

    /// Sends SIGTERM to a node: it hands over for at most 30 s, and stops.
    pub fn terminate(&self, node: u64) {
        let node = self.node(node);
        self.runtime.spawn(async move {
            node.drain(Duration::from_secs(30)).await;
            node.stop().await;
        });
    }

    /// Orders `node drain`, and waits until that is committed.
    pub fn drain(&self, node: u64) {
        let node = self.node(node);
        self.runtime
            .block_on(node.drain_node(node.cluster().node()))
            .expect("a majority");
    }

    /// Orders `node resume`, without waiting for the result.
    pub fn resume(&self, node: u64) {
        let node = self.node(node);
        let resume = cluster::Command::Resume(node.cluster().node());
        self.runtime.spawn(async move {
            let _ = node.cluster().proposer().ask(resume).await;
        });
    }

    /// All call detail records, oldest first, a second from now.
    pub fn records(&self) -> Vec<Value> {
        self.wait(Duration::from_secs(1));
        let _inside = self.runtime.enter();
        self.most_current_node()
            .cluster()
            .cdrs(&CdrFilter::default())
            .expect("the records can be read")
    }

    /// The newest record.
    #[track_caller]
    pub fn record(&self) -> Value {
        self.records().pop().expect("a call has ended")
    }

    /// Asserts that no node has a live call, and that each has counted this many records.
    #[track_caller]
    pub fn all_is_over_and_recorded(&self, records: u64) {
        self.wait(Duration::from_secs(1));
        for node in self.stage.borrow().members.alive() {
            let (live, made) = node
                .cluster()
                .read(|state| (state.calls().len(), state.cdrs_made()));
            assert_eq!(
                (live, made),
                (0, records),
                "live calls and CDRs of node {}",
                node.cluster().node()
            );
        }
    }

    /// The channels of a trunk that are in use, a second from now.
    pub fn channels(&self, trunk: &str) -> usize {
        self.wait(Duration::from_secs(1));
        let scope = trunk::Scope::Trunk(trunk::Name::new(trunk).expect("a name"));
        self.most_current_node().cluster().read(|state| {
            state
                .slots()
                .filter(|(slot_scope, ..)| **slot_scope == scope)
                .count()
        })
    }

    /// Records a tenant's only payment, in EUR.
    pub fn pay(&self, tenant: &str, amount: &str) {
        let tenant = trunk::Name::new(tenant).expect("a name");
        let amount = trunk::Sum::parse(amount).expect("an amount");
        let payment = cluster::Payment {
            id: "INV-1".to_owned(),
            amount,
            at: machine::WallTime(self.seconds() * 1_000),
        };
        let node = self.most_current_node();
        let paid = self
            .runtime
            .block_on(node.cluster().pay(tenant, "EUR".to_owned(), payment));
        paid.expect("a majority").expect("a valid payment");
    }

    /// Logs a member in or out, or pauses it.
    pub fn set_presence(&self, member: &str, presence: cluster::Presence) {
        let member = trunk::Name::new(member).expect("a name");
        let node = self.most_current_node();
        let set = self.runtime.block_on(
            node.cluster()
                .set_presence(cluster::SetPresence { member, presence }),
        );
        set.expect("a majority").expect("a known member");
    }

    /// A tenant's balance and what is reserved of it.
    pub fn balance(&self, tenant: &str) -> (String, String) {
        let tenant = trunk::Name::new(tenant).expect("a name");
        let balance = self
            .most_current_node()
            .cluster()
            .read(|state| state.balance(&tenant).cloned())
            .expect("it has one");
        (balance.money.to_string(), balance.reserved.to_string())
    }

    /// Acts on a node, as its API does.
    pub fn at<T>(&self, node: u64, act: impl FnOnce(&NodeHandle) -> T) -> T {
        let _inside = self.runtime.enter();
        act(&self.node(node))
    }

    /// A node that is up.
    pub fn node(&self, node: u64) -> NodeHandle {
        self.stage
            .borrow()
            .members
            .handle(node)
            .cloned()
            .expect("the node is up")
    }

    /// The node that has applied most.
    fn most_current_node(&self) -> NodeHandle {
        let alive = self.stage.borrow().members.alive();
        alive
            .into_iter()
            .max_by_key(|node| node.cluster().applied())
            .expect("a node is up")
    }

    /// Runs the world until `found` gives something, for at most `limit`.
    fn until<T>(
        &self,
        limit: Duration,
        mut found: impl FnMut(&mut Stage) -> Option<T>,
    ) -> Option<T> {
        self.runtime.block_on(async {
            let end = tokio::time::Instant::now() + limit;
            loop {
                let found = self.with(&mut found);
                if found.is_some() || tokio::time::Instant::now() >= end {
                    return found;
                }
                tokio::time::sleep(POLL).await;
            }
        })
    }

    /// Acts on the stage. First, every peer receives and sends what is due.
    fn with<T>(&self, act: impl FnOnce(&mut Stage) -> T) -> T {
        // The world's clock is the runtime's.
        let _inside = self.runtime.enter();
        let mut stage = self.stage.borrow_mut();
        stage.poll();
        act(&mut stage)
    }
}

impl Drop for Ladder {
    fn drop(&mut self) {
        let caught = panics::take_first();
        if std::thread::panicking() || caught.is_some() {
            println!("{}", self.stage.borrow().text());
        }
        if !std::thread::panicking() {
            assert_eq!(caught, None, "a task or actor of the ladder panicked");
        }
    }
}

/// An address, or an address with a port.
fn address(text: &str) -> SocketAddr {
    text.parse()
        .or_else(|_| text.parse::<IpAddr>().map(|ip| (ip, 5060).into()))
        .expect("an address")
}

/// The default time for which a peer waits for a message.
const PATIENCE: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(2);
