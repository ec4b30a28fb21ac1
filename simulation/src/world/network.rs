//! A network in memory: every datagram and every piece of a stream waits in one heap, ordered by its time of
//! arrival and a seeded tie-break, so that no order of tasks can show through.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::Bytes;
use env::{
    Batch, BoxFuture, Clock, Datagrams, Listener, LostConnection, Network, Outgoing, Stream,
};
use machine::{Instant, Rng};
use tokio::sync::Notify;

use crate::world::dead_links::DeadLinks;
use crate::world::deployment::{self, Deployment};
use crate::world::fault::Effects;
use crate::world::guards::Guards;
use crate::world::moments::MomentCounter;
use crate::world::packet_faults::{PacketFault, PacketFaults};
use crate::world::process::Process;
use crate::world::streams::{Backlog, Connections, MemoryListener, Segment};
use crate::world::time::VirtualClock;
use crate::world::trace::Trace;

/// The bounds between which a message's transit time is drawn.
#[derive(Clone, Copy, Debug)]
pub struct Latency {
    /// At least.
    pub min: Duration,
    /// At most.
    pub max: Duration,
}

/// The network of a world.
pub struct Wire {
    state: Mutex<State>,
    changed: Notify,
    pub(crate) clock: Arc<VirtualClock>,
    trace: Arc<Trace>,
    latency: Latency,
    tap: Mutex<Option<Tap>>,
    packet_faults: Mutex<PacketFaults>,
    /// The outside port of each socket whose NAT has rebound.
    nat: Mutex<std::collections::BTreeMap<SocketAddr, u16>>,
    pub(crate) dead_links: Mutex<DeadLinks>,
    /// Decides the routes. Without it, every address reaches every other.
    deployment: OnceLock<Deployment>,
    /// Only a call flow has one.
    pub(crate) moments: OnceLock<Arc<MomentCounter>>,
    pub(crate) effects: Arc<Effects>,
    pub(crate) connections: Mutex<Connections>,
    pub(crate) guards: Arc<Guards>,
}

/// Observes each datagram and each stream message as it is sent: the time, sender, addresses, connection and bytes.
pub type Tap = Arc<dyn Fn(Instant, &Process, Hop, &[u8]) + Send + Sync>;

/// The addresses and connection of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hop {
    /// The source address.
    pub from: SocketAddr,
    /// The destination address.
    pub to: SocketAddr,
    /// The connection's serial; `None` for a datagram.
    pub connection: Option<u64>,
}

impl Hop {
    /// The same hop, with nodes and homes at their primary addresses.
    pub(crate) fn with_primary_addresses(mut self) -> Hop {
        self.from.set_ip(deployment::primary(self.from.ip()));
        self.to.set_ip(deployment::primary(self.to.ip()));
        self
    }
}

#[derive(Default)]
struct State {
    rng: Option<Rng>,
    sent: u64,
    bound: u64,
    sockets: Bindings<Receiver>,
    listeners: Bindings<Arc<Mutex<Backlog>>>,
    ports: u16,
    /// When the last datagram between two addresses arrives: on a quiet network none overtakes another.
    last: BTreeMap<(SocketAddr, SocketAddr), Instant>,
    heap: BinaryHeap<Reverse<Scheduled>>,
}

impl std::fmt::Debug for Wire {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let state = lock(&self.state);
        write!(
            f,
            "{} sockets, {} in transit",
            state.sockets.len(),
            state.heap.len()
        )
    }
}

/// The listeners at each address. Hosts may share an address: the last to take it receives its traffic.
type Bindings<T> = BTreeMap<SocketAddr, Vec<Binding<T>>>;

struct Binding<T> {
    process: Arc<Process>,
    /// Distinguishes the sockets that one process bound.
    number: u64,
    receiver: T,
}

/// The machine and the receiver that get an address's traffic.
fn receiver_at<T: Clone>(
    bindings: &Bindings<T>,
    at: SocketAddr,
    guards: &Guards,
) -> Option<(u64, T)> {
    let mut bound = bindings
        .get(&at)?
        .iter()
        .rev()
        .filter(|binding| !binding.process.is_over());
    let alive = match guards.receiver_of(at.ip()) {
        None => bound.next(),
        Some(machine) => bound.find(|binding| Some(binding.process.node()) == machine),
    }?;
    Some((alive.process.node(), alive.receiver.clone()))
}

/// Binds an address, unless the same host has it already.
fn bind<T>(bindings: &mut Bindings<T>, at: SocketAddr, binding: Binding<T>) -> io::Result<()> {
    let bound = bindings.entry(at).or_default();
    bound.retain(|other| !other.process.is_over());
    if bound
        .iter()
        .any(|other| binding.process.shares_host(&other.process))
    {
        return Err(io::ErrorKind::AddrInUse.into());
    }
    bound.push(binding);
    Ok(())
}

/// Releases an address.
fn unbind<T>(bindings: &mut Bindings<T>, at: SocketAddr, is_owner: impl Fn(&Binding<T>) -> bool) {
    let Some(bound) = bindings.get_mut(&at) else {
        return;
    };
    bound.retain(|binding| !is_owner(binding));
    if bound.is_empty() {
        bindings.remove(&at);
    }
}

/// Handles the datagrams that arrive at a socket.
pub type Handler = Arc<dyn Fn(SocketAddr, &[u8]) + Send + Sync>;

#[derive(Clone)]
enum Receiver {
    Queue(Arc<Mutex<Inbox>>),
    Handler(Handler),
}

#[derive(Default)]
struct Inbox {
    datagrams: VecDeque<(SocketAddr, Bytes)>,
    waker: Option<Waker>,
}

/// A delivery or an action, with its time.
struct Scheduled {
    at: Instant,
    tie: u64,
    number: u64,
    payload: InTransit,
}

pub(crate) enum InTransit {
    Datagram {
        from: SocketAddr,
        to: SocketAddr,
        bytes: Bytes,
    },
    Segment(Segment),
    Action(Action),
}

/// A scheduled action, such as the arrival of a frame.
pub(crate) type Action = Box<dyn FnOnce() + Send>;

impl PartialEq for Scheduled {
    fn eq(&self, other: &Scheduled) -> bool {
        self.key() == other.key()
    }
}

impl Eq for Scheduled {}

impl PartialOrd for Scheduled {
    fn partial_cmp(&self, other: &Scheduled) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Scheduled {
    fn cmp(&self, other: &Scheduled) -> std::cmp::Ordering {
        self.key().cmp(&other.key())
    }
}

impl Scheduled {
    const fn key(&self) -> (Instant, u64, u64) {
        (self.at, self.tie, self.number)
    }
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder of this lock panics")
}

pub(crate) fn wake(waker: &mut Option<Waker>) {
    if let Some(waker) = waker.take() {
        waker.wake();
    }
}

impl Wire {
    /// A network whose delays follow from `rng`.
    pub(crate) fn new(
        clock: Arc<VirtualClock>,
        trace: Arc<Trace>,
        (latency, effects, guards): (Latency, Arc<Effects>, Arc<Guards>),
        mut rng: Rng,
    ) -> Arc<Wire> {
        let packet_faults = Mutex::new(PacketFaults::new(rng.fork()));
        let state = State {
            rng: Some(rng),
            ports: 50_000,
            ..State::default()
        };
        let state = Mutex::new(state);
        Arc::new(Wire {
            state,
            changed: Notify::new(),
            clock,
            trace,
            latency,
            tap: Mutex::new(None),
            packet_faults,
            nat: Mutex::default(),
            dead_links: Mutex::default(),
            deployment: OnceLock::new(),
            moments: OnceLock::new(),
            effects,
            connections: Mutex::default(),
            guards,
        })
    }

    /// Divides the wire into the networks of a deployment.
    pub fn deploy(&self, deployment: Deployment) {
        self.deployment
            .set(deployment)
            .expect("a world has one deployment");
    }

    /// The source and the destination of a packet as its receiver sees them, or `None` if it has no route.
    pub(crate) fn route(
        &self,
        from: SocketAddr,
        to: SocketAddr,
    ) -> Option<(SocketAddr, SocketAddr)> {
        self.deployment
            .get()
            .map_or(Some((from, to)), |deployment| deployment.route(from, to))
    }

    /// Delivers what is due, for as long as the world lasts.
    pub async fn run(self: Arc<Wire>) {
        loop {
            let next = lock(&self.state).heap.peek().map(|Reverse(next)| next.at);
            let changed = self.changed.notified();
            match next {
                None => changed.await,
                Some(at) => {
                    tokio::select! {
                        biased;
                        () = changed => {}
                        () = self.clock.sleep_until(at) => self.deliver(),
                    }
                }
            }
        }
    }

    fn deliver(&self) {
        let now = self.clock.now();
        if let Some(moments) = self.moments.get() {
            moments.count_commit(now);
        }
        loop {
            let mut state = lock(&self.state);
            if state.heap.peek().is_none_or(|Reverse(next)| next.at > now) {
                return;
            }
            let Some(Reverse(next)) = state.heap.pop() else {
                return;
            };
            match next.payload {
                InTransit::Datagram { from, to, bytes } => {
                    let receiver = receiver_at(&state.sockets, to, &self.guards);
                    drop(state);
                    // No listener: a real host would send an ICMP error.
                    let what = receiver
                        .as_ref()
                        .map_or(("void", 0), |(node, _)| ("got", *node));
                    if !node::is_probe(&bytes) {
                        self.trace.datagram(now, what, from, to, &bytes);
                    }
                    match receiver {
                        Some((_, Receiver::Queue(inbox))) => {
                            let mut inbox = lock(&inbox);
                            inbox.datagrams.push_back((from, bytes));
                            wake(&mut inbox.waker);
                        }
                        Some((_, Receiver::Handler(handler))) => handler(from, &bytes),
                        None => {}
                    }
                }
                InTransit::Segment(segment) => {
                    drop(state);
                    self.receive_segment(segment);
                }
                InTransit::Action(action) => {
                    drop(state);
                    action();
                }
            }
        }
    }

    fn delay(&self, state: &mut State) -> (Instant, u64) {
        let spread = self.latency.max.saturating_sub(self.latency.min).as_nanos() as u64;
        let (extra, tie) = match state.rng.as_mut() {
            Some(rng) => (rng.below(spread + 1), rng.next_u64()),
            None => (0, 0),
        };
        (
            self.clock.now() + self.latency.min + Duration::from_nanos(extra),
            tie,
        )
    }

    /// Schedules a delivery for `at_least` or later. Returns its time.
    pub(crate) fn launch(&self, at_least: Instant, payload: InTransit) -> Instant {
        let mut state = lock(&self.state);
        let (at, tie) = self.delay(&mut state);
        let at = at.max(at_least);
        self.push(state, at, tie, payload);
        at
    }

    /// Schedules the delivery of a datagram, after the earlier ones.
    fn launch_datagram(&self, from: SocketAddr, to: SocketAddr, bytes: Bytes) {
        let mut state = lock(&self.state);
        let (at, tie) = self.delay(&mut state);
        let before = state.last.get(&(from, to)).copied().unwrap_or_default();
        let at = at.max(before + Duration::from_nanos(1));
        state.last.insert((from, to), at);
        self.push(state, at, tie, InTransit::Datagram { from, to, bytes });
    }

    fn push(&self, mut state: MutexGuard<'_, State>, at: Instant, tie: u64, payload: InTransit) {
        state.sent += 1;
        let number = state.sent;
        state.heap.push(Reverse(Scheduled {
            at,
            tie,
            number,
            payload,
        }));
        drop(state);
        self.changed.notify_one();
    }

    /// Schedules an action, in one order with the deliveries.
    pub(crate) fn schedule(&self, at: Instant, action: Action) {
        let mut state = lock(&self.state);
        let tie = state.rng.as_mut().map_or(0, Rng::next_u64);
        self.push(state, at, tie, InTransit::Action(action));
    }

    /// Sends a datagram, unless its sender is dead.
    pub fn send(&self, process: &Process, from: SocketAddr, to: SocketAddr, bytes: Bytes) {
        if process.is_over() || self.is_past_cut(process) {
            return;
        }
        if node::is_probe(&bytes) {
            // Probes are exempt from the call oracles and from datagram faults.
            if !self.crosses_dead_link(process, to) {
                self.launch_datagram(from, to, bytes);
            }
            return;
        }
        let now = self.clock.now();
        if !self.guards.has(process.node(), from.ip()) {
            // The address is on no interface of this machine: ENETUNREACH.
            self.trace
                .datagram(now, ("unsent", process.node()), from, to, &bytes);
            self.effects.transmitted(now, to, &bytes, None);
            return;
        }
        let from = lock(&self.nat)
            .get(&from)
            .map_or(from, |port| SocketAddr::new(from.ip(), *port));
        let hop = Hop {
            from,
            to,
            connection: None,
        };
        self.note_sent(process, hop, &bytes);
        let lose = |from, to, fault| {
            self.trace
                .datagram(now, ("lost", process.node()), from, to, &bytes);
            self.effects.transmitted(now, to, &bytes, None);
            self.effects.harm(fault, &bytes);
        };
        let Some(to) = self.through_nat(to) else {
            return lose(from, to, crate::world::fault::Kind::NatRebinding);
        };
        let Some((from, to)) = self.route(from, to) else {
            return self
                .trace
                .datagram(now, ("lost", process.node()), from, to, &bytes);
        };
        if self.crosses_dead_link(process, to) {
            return lose(from, to, crate::world::fault::Kind::DeadLink);
        }
        let mut packet_faults = lock(&self.packet_faults);
        if packet_faults.is_clear() {
            drop(packet_faults);
            self.effects
                .transmitted(now, to, &bytes, Some(Duration::ZERO));
            self.launch_datagram(from, to, bytes);
            return;
        }
        let copies = packet_faults.apply(from.ip(), to.ip(), &bytes, &self.effects);
        drop(packet_faults);
        self.effects
            .transmitted(now, to, &bytes, copies.iter().map(|(late, _)| *late).min());
        if copies.is_empty() {
            self.trace
                .datagram(now, ("lost", process.node()), from, to, &bytes);
        }
        for (late, bytes) in copies {
            if late.is_zero() {
                self.launch_datagram(from, to, bytes);
            } else {
                let payload = InTransit::Datagram { from, to, bytes };
                let mut state = lock(&self.state);
                let (at, tie) = self.delay(&mut state);
                self.push(state, at + late, tie, payload);
            }
        }
    }

    /// Whether a process that is about to send has died at the cut of its call flow, and awaits the injector.
    pub(crate) fn is_past_cut(&self, process: &Process) -> bool {
        let Some(moments) = self.moments.get() else {
            return false;
        };
        moments.count_commit(self.clock.now());
        moments.has_stopped(process)
    }

    /// Whether the sender of a datagram, or the machine that has its destination, has a dead link.
    fn crosses_dead_link(&self, process: &Process, to: SocketAddr) -> bool {
        if !self.has_any_dead_link() {
            return false;
        }
        let receiver = receiver_at(&lock(&self.state).sockets, to, &self.guards);
        self.has_dead_link(process.node())
            || receiver.is_some_and(|(node, _)| self.has_dead_link(node))
    }

    /// Makes the NAT in front of a socket map it to the next external port.
    pub(crate) fn rebind(&self, socket: SocketAddr) {
        *lock(&self.nat).entry(socket).or_insert(socket.port()) += 1;
    }

    /// The socket that a datagram to this address reaches; none at a port that its NAT has left.
    fn through_nat(&self, to: SocketAddr) -> Option<SocketAddr> {
        let nat = lock(&self.nat);
        let is_mapping = |(inside, outside): &(&SocketAddr, &u16)| {
            inside.ip() == to.ip() && (inside.port()..=**outside).contains(&to.port())
        };
        nat.iter()
            .find(is_mapping)
            .map_or(Some(to), |(inside, outside)| {
                (*outside == to.port()).then_some(*inside)
            })
    }

    /// Traces and taps a message that is sent.
    pub(crate) fn note_sent(&self, process: &Process, hop: Hop, bytes: &[u8]) {
        let now = self.clock.now();
        self.trace
            .datagram(now, ("put", process.node()), hop.from, hop.to, bytes);
        let tap = lock(&self.tap).clone();
        if let Some(tap) = tap {
            tap(now, process, hop, bytes);
        }
        if let Some(moments) = self.moments.get() {
            moments.count_message(now, process, hop, bytes);
        }
    }

    /// Draws the arrival time of a packet that is sent now.
    pub(crate) fn arrival(&self) -> Instant {
        self.delay(&mut lock(&self.state)).0
    }

    /// The node that listens at an address, 0 for a peer, and its backlog.
    pub(crate) fn listener(&self, at: SocketAddr) -> Option<(u64, Arc<Mutex<Backlog>>)> {
        receiver_at(&lock(&self.state).listeners, at, &self.guards)
    }

    /// Whether a process's own machine has an address, judging by the listener there: a node that replaces another has its
    /// predecessor's.
    pub(crate) fn owns_address(&self, process: &Process, ip: IpAddr) -> bool {
        let state = lock(&self.state);
        [
            crate::world::plan::sip_of(ip),
            SocketAddr::new(ip, deployment::TLS_PORT),
        ]
        .into_iter()
        .filter_map(|at| receiver_at(&state.listeners, at, &self.guards))
        .any(|(node, _)| node == process.node())
    }

    /// Whether a process is a running node that has an address, and listens there.
    pub(crate) fn is_held_by_node(&self, process: &Process, ip: IpAddr) -> bool {
        process.node() != 0
            && !process.is_over()
            && self.guards.has(process.node(), ip)
            && self.owns_address(process, ip)
    }

    /// Removes the listener with this number from an address.
    pub(crate) fn unlisten(&self, at: SocketAddr, number: u64) {
        unbind(&mut lock(&self.state).listeners, at, |binding| {
            binding.number == number
        });
    }

    /// Closes the listeners of processes that have ended. One that was killed during its start may never drop them.
    pub(crate) fn close_dead_listeners(self: &Arc<Wire>) {
        let mut dead = Vec::new();
        for (at, bindings) in &lock(&self.state).listeners {
            for binding in bindings.iter().filter(|binding| binding.process.is_over()) {
                dead.push(MemoryListener {
                    at: *at,
                    number: binding.number,
                    backlog: binding.receiver.clone(),
                    wire: self.clone(),
                    process: binding.process.clone(),
                });
            }
        }
        // Closing takes the lock again.
        drop(dead);
    }

    /// Starts a packet fault under this id, or with `None` ends it.
    pub fn set_packet_fault(&self, id: usize, fault: Option<PacketFault>) {
        lock(&self.packet_faults).set(id, fault);
    }

    /// Passes each message to `tap` as it is sent.
    pub fn watch(&self, tap: Tap) {
        *lock(&self.tap) = Some(tap);
    }

    /// Passes the datagrams that arrive at an address to a handler.
    ///
    /// # Errors
    /// The address is taken, or the process has ended.
    pub fn attach(
        &self,
        process: &Arc<Process>,
        at: SocketAddr,
        handler: Handler,
    ) -> io::Result<()> {
        self.take_socket(process, at, Receiver::Handler(handler))
            .map(drop)
    }

    /// Unbinds this process's socket at an address.
    pub fn detach(&self, process: &Arc<Process>, at: SocketAddr) {
        unbind(&mut lock(&self.state).sockets, at, |binding| {
            Arc::ptr_eq(&binding.process, process)
        });
    }

    fn take_socket(
        &self,
        process: &Arc<Process>,
        at: SocketAddr,
        receiver: Receiver,
    ) -> io::Result<u64> {
        if process.is_over() {
            return Err(io::ErrorKind::NotConnected.into());
        }
        let mut state = lock(&self.state);
        state.bound += 1;
        let number = state.bound;
        bind(
            &mut state.sockets,
            at,
            Binding {
                process: process.clone(),
                number,
                receiver,
            },
        )?;
        Ok(number)
    }

    fn free_port(&self, at: SocketAddr) -> SocketAddr {
        if at.port() != 0 {
            return at;
        }
        let mut state = lock(&self.state);
        state.ports += 1;
        SocketAddr::new(at.ip(), state.ports)
    }
}

/// The network as a node or a peer sees it.
#[derive(Clone, Debug)]
pub struct MemoryNetwork {
    /// The wire.
    pub wire: Arc<Wire>,
    /// The process that owns these sockets.
    pub process: Arc<Process>,
}

impl Network for MemoryNetwork {
    fn bind(&self, at: SocketAddr) -> io::Result<Arc<dyn Datagrams>> {
        let at = self.wire.free_port(at);
        let inbox = Arc::new(Mutex::new(Inbox::default()));
        let number = self
            .wire
            .take_socket(&self.process, at, Receiver::Queue(inbox.clone()))?;
        let wire = self.wire.clone();
        let process = self.process.clone();
        Ok(Arc::new(MemorySocket {
            at,
            number,
            inbox,
            wire,
            process,
        }))
    }

    fn listen(&self, at: SocketAddr) -> io::Result<Box<dyn Listener>> {
        let at = self.wire.free_port(at);
        let backlog = Arc::new(Mutex::new(Backlog::default()));
        let mut state = lock(&self.wire.state);
        state.bound += 1;
        let number = state.bound;
        let binding = Binding {
            process: self.process.clone(),
            number,
            receiver: backlog.clone(),
        };
        bind(&mut state.listeners, at, binding)?;
        let wire = self.wire.clone();
        let process = self.process.clone();
        Ok(Box::new(MemoryListener {
            at,
            number,
            backlog,
            wire,
            process,
        }))
    }

    fn dial(
        &self,
        from: SocketAddr,
        to: SocketAddr,
    ) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        // Use an ephemeral port: a host does not dial from its listening port.
        let from = self.wire.free_port(SocketAddr::new(from.ip(), 0));
        self.wire
            .clone()
            .dial_stream(self.process.clone(), from, to)
    }

    fn reset(&self, connections: &[LostConnection]) -> io::Result<()> {
        self.wire.reset_streams(&self.process, connections);
        Ok(())
    }

    fn source_towards(&self, peer: SocketAddr) -> Option<IpAddr> {
        self.wire
            .deployment
            .get()?
            .source_towards(crate::world::plan::node(self.process.node()), peer.ip())
    }
}

struct MemorySocket {
    at: SocketAddr,
    number: u64,
    inbox: Arc<Mutex<Inbox>>,
    wire: Arc<Wire>,
    process: Arc<Process>,
}

impl Drop for MemorySocket {
    fn drop(&mut self) {
        unbind(&mut lock(&self.wire.state).sockets, self.at, |binding| {
            binding.number == self.number
        });
    }
}

impl Datagrams for MemorySocket {
    fn local(&self) -> SocketAddr {
        self.at
    }

    fn poll_recv(&self, cx: &mut Context<'_>, batch: &mut Batch) -> Poll<io::Result<()>> {
        let mut inbox = lock(&self.inbox);
        if inbox.datagrams.is_empty() {
            inbox.waker = Some(cx.waker().clone());
            return Poll::Pending;
        }
        for (from, bytes) in inbox.datagrams.drain(..) {
            batch.push(from, &bytes);
        }
        Poll::Ready(Ok(()))
    }

    fn send(&self, datagrams: &[Outgoing]) -> usize {
        for datagram in datagrams {
            self.wire
                .send(&self.process, self.at, datagram.to, datagram.bytes.clone());
        }
        datagrams.len()
    }
}
