//! The links between nodes, in memory: what `cluster::link` does over QUIC, with its delays and its failures drawn from
//! the seed.
//!
//! A pair of nodes has one connection at a time, dialled by the lower id. Each side tracks its state separately: a side
//! that receives nothing times out, and the other, no longer acknowledged, follows. Single frames are never lost: a cut
//! delays them, and they are dropped with their connection.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::Waker;
use std::time::Duration;

use env::{Clock, LinkEvent, Peer, Purpose};
use machine::{Instant, Rng};

use crate::world::network::{Latency, Wire};
use crate::world::time::VirtualClock;
use crate::world::trace::Trace;

mod connection;
mod frames;
#[cfg(test)]
mod tests;

/// All links of a world.
pub struct Links {
    state: Mutex<State>,
    wire: Arc<Wire>,
    clock: Arc<VirtualClock>,
    trace: Arc<Trace>,
    /// The idle timeout.
    idle: Duration,
}

/// The links of one incarnation of a node. Dead once the node is killed or opened again.
pub struct MemoryFrames {
    links: Arc<Links>,
    node: u64,
    incarnation: u64,
}

/// The frames that a node has sent or received.
#[derive(Clone, Copy, Default)]
pub(crate) struct Traffic {
    pub frames: u64,
    pub bytes: u64,
}

struct State {
    rng: Rng,
    /// Draws the delays of the spools' frames, so that recordings don't change the timing of the other frames.
    spool_rng: Rng,
    /// Numbers connections, attempts and idle timers.
    serial: u64,
    nodes: BTreeMap<u64, Node>,
    pairs: BTreeMap<Key, Pair>,
    /// The number of frames delayed by cuts.
    held_up: u64,
    /// The number of frames with forwarded SIP messages.
    forwarded: u64,
    traffic: BTreeMap<u64, Traffic>,
    /// The slowed pairs, each with the number of frames that were delayed.
    slowed: BTreeMap<Key, u64>,
    /// Blocked directions (from, to), each with its number of active cuts.
    cuts: BTreeMap<(u64, u64), u32>,
}

struct Node {
    at: SocketAddr,
    incarnation: u64,
    alive: bool,
    peers: BTreeMap<u64, SocketAddr>,
    /// Whether it accepts any node that lists it as a peer, because it has no peer list yet.
    waits: bool,
    /// The same, because its peer list may be incomplete or outdated.
    open: bool,
    /// Received events, each with its connection.
    inbox: VecDeque<(LinkEvent, u64)>,
    waker: Option<Waker>,
}

impl Node {
    fn accepts_unknown_peers(&self) -> bool {
        self.waits || self.open
    }
}

/// A pair of nodes, the lower id first.
type Key = (u64, u64);

struct Pair {
    latency: Latency,
    /// The side of the lower id, which dials, and that of the higher.
    sides: [Side; 2],
    /// The current connection attempt; older ones are ignored.
    attempt: u64,
    backoff: Duration,
    /// The connection that `lanes` belong to.
    connection: u64,
    /// Before this, nothing of the accepting side arrives: the dialling side is not up yet.
    confirmed: Instant,
    lanes: BTreeMap<(u64, Purpose), Lane>,
}

#[derive(Clone, Copy, Default)]
struct Side {
    /// The established connection, as this side sees it.
    up: Option<u64>,
    /// The serial of the running idle timer.
    silence: Option<u64>,
}

/// The frames from one node to another for one purpose.
#[derive(Default)]
struct Lane {
    /// Unread bytes, at the sender or the receiver.
    bytes: usize,
    /// When the last frame has left.
    free: Instant,
    /// When the last frame arrives.
    last: Instant,
    /// Frames that a cut holds up.
    held: VecDeque<Vec<u8>>,
}

/// A scheduled link event.
enum Step {
    Dial {
        pair: Key,
        attempt: u64,
    },
    Accept {
        pair: Key,
        attempt: u64,
        incarnations: [u64; 2],
    },
    Confirm {
        pair: Key,
        attempt: u64,
        incarnations: [u64; 2],
    },
    Arrive {
        from: u64,
        to: u64,
        connection: u64,
        purpose: Purpose,
        bytes: Vec<u8>,
    },
    Release {
        from: u64,
        to: u64,
        connection: u64,
    },
    Expire {
        node: u64,
        peer: u64,
        silence: u64,
    },
    Reset {
        node: u64,
        peer: u64,
        connection: u64,
    },
}

const fn key(a: u64, b: u64) -> Key {
    if a < b { (a, b) } else { (b, a) }
}

/// Which side of a pair a node is.
const fn side(node: u64, peer: u64) -> usize {
    if node < peer { 0 } else { 1 }
}

impl State {
    fn pair(&mut self, key: Key) -> &mut Pair {
        let State { pairs, rng, .. } = self;
        pairs.entry(key).or_insert_with(|| {
            // Two racks, two sites, two continents: the range is the pair's, the delay each message's.
            let (min_us, spread_us) = match rng.below(3) {
                0 => (50, 500),
                1 => (500, 4_000),
                _ => (5_000, 20_000),
            };
            let min = Duration::from_micros(min_us + rng.below(min_us));
            let latency = Latency {
                min,
                max: min + Duration::from_micros(spread_us),
            };
            let sides = [Side::default(); 2];
            Pair {
                latency,
                sides,
                attempt: 0,
                backoff: BACKOFF_MIN,
                connection: 0,
                confirmed: Instant::ZERO,
                lanes: BTreeMap::new(),
            }
        })
    }

    fn next_serial(&mut self) -> u64 {
        self.serial += 1;
        self.serial
    }

    fn delay(&mut self, key: Key) -> Duration {
        let Latency { min, max } = self.pair(key).latency;
        min + Duration::from_nanos(
            self.rng
                .below(max.saturating_sub(min).as_nanos() as u64 + 1),
        )
    }

    fn frame_delay(&mut self, key: Key, purpose: Purpose) -> Duration {
        if purpose != Purpose::Spool {
            return self.delay(key);
        }
        let Latency { min, max } = self.pair(key).latency;
        min + Duration::from_nanos(
            self.spool_rng
                .below(max.saturating_sub(min).as_nanos() as u64 + 1),
        )
    }

    fn is_open(&self, from: u64, to: u64) -> bool {
        !self.cuts.contains_key(&(from, to))
    }

    fn up(&self, node: u64, peer: u64) -> Option<u64> {
        self.pairs
            .get(&key(node, peer))
            .and_then(|pair| pair.sides[side(node, peer)].up)
    }

    /// Whether a node is alive, in this incarnation if one is given.
    fn is_alive(&self, node: u64, incarnation: Option<u64>) -> bool {
        self.nodes.get(&node).is_some_and(|entry| {
            entry.alive && incarnation.is_none_or(|given| given == entry.incarnation)
        })
    }

    /// Whether each counts the other among its peers, at the right address.
    fn are_peers(&self, (lower, higher): Key) -> bool {
        let (Some(low), Some(high)) = (self.nodes.get(&lower), self.nodes.get(&higher)) else {
            return false;
        };
        let there = low.peers.get(&higher) == Some(&high.at);
        let back = high.peers.get(&lower) == Some(&low.at);
        there && (high.peers.contains_key(&lower) || high.accepts_unknown_peers())
            || back && low.accepts_unknown_peers()
    }

    /// Whether a node waits to be admitted, and the other lists it as a peer.
    fn awaits_admission(&self, node: u64, of: u64) -> bool {
        let waits = self
            .nodes
            .get(&node)
            .is_some_and(|entry| entry.alive && entry.accepts_unknown_peers());
        waits
            && self
                .nodes
                .get(&of)
                .is_some_and(|entry| entry.peers.contains_key(&node))
    }

    fn neighbours(&self, node: u64) -> Vec<u64> {
        self.nodes
            .keys()
            .copied()
            .filter(|peer| *peer != node)
            .collect()
    }

    fn lane(&mut self, from: u64, to: u64, purpose: Purpose, connection: u64) -> Option<&mut Lane> {
        let pair = self
            .pairs
            .get_mut(&key(from, to))
            .filter(|pair| pair.connection == connection)?;
        Some(pair.lanes.entry((from, purpose)).or_default())
    }
}

impl Links {
    /// Creates links whose delays are drawn from `rng`. Their idle timeout is twice `detect`.
    pub fn new(
        wire: Arc<Wire>,
        clock: Arc<VirtualClock>,
        trace: Arc<Trace>,
        detect: Duration,
        rng: Rng,
    ) -> Arc<Links> {
        let state = State {
            spool_rng: Rng::from_u64(0),
            rng,
            serial: 0,
            nodes: BTreeMap::new(),
            pairs: BTreeMap::new(),
            held_up: 0,
            forwarded: 0,
            traffic: BTreeMap::new(),
            slowed: BTreeMap::new(),
            cuts: BTreeMap::new(),
        };
        Arc::new(Links {
            state: Mutex::new(state),
            wire,
            clock,
            trace,
            idle: detect * 2,
        })
    }

    /// Opens the links of a node's next incarnation, and kills the previous one.
    pub fn open(self: &Arc<Links>, node: Peer) -> Arc<MemoryFrames> {
        self.kill(node.node);
        let mut state = self.lock();
        let incarnation = state
            .nodes
            .get(&node.node)
            .map_or(1, |before| before.incarnation + 1);
        let new = Node {
            at: node.at,
            incarnation,
            alive: true,
            peers: BTreeMap::new(),
            waits: false,
            open: false,
            inbox: VecDeque::new(),
            waker: None,
        };
        state.nodes.insert(node.node, new);
        // The new process resets the connections that peers still consider up.
        self.reset_others(&mut state, node.node);
        drop(state);
        Arc::new(MemoryFrames {
            links: self.clone(),
            node: node.node,
            incarnation,
        })
    }

    /// Marks a newly opened node as waiting for admission: it has no peers, and accepts any node that lists it.
    pub fn wait(self: &Arc<Links>, node: u64) {
        let mut state = self.lock();
        if let Some(entry) = state.nodes.get_mut(&node) {
            entry.waits = true;
        }
        self.dial_known_by(&mut state, node);
    }

    /// Kills a node without notifying its peers.
    pub fn kill(self: &Arc<Links>, node: u64) {
        let mut state = self.lock();
        let Some(entry) = state.nodes.get_mut(&node) else {
            return;
        };
        entry.alive = false;
        entry.inbox.clear();
        entry.waker = None;
        for peer in state.neighbours(node) {
            state.pair(key(node, peer)).sides[side(node, peer)] = Side::default();
            self.update_idle_timers(&mut state, key(node, peer));
        }
    }

    /// Closes a node's links and notifies its peers.
    pub fn stop(self: &Arc<Links>, node: u64) {
        self.reset_others(&mut self.lock(), node);
        self.kill(node);
    }

    /// Blocks one direction of a link.
    pub fn cut(self: &Arc<Links>, from: u64, to: u64) {
        let mut state = self.lock();
        *state.cuts.entry((from, to)).or_default() += 1;
        self.update_idle_timers(&mut state, key(from, to));
    }

    /// Partitions these nodes from all others.
    pub fn isolate(self: &Arc<Links>, nodes: &[u64]) {
        let others: Vec<u64> = self
            .lock()
            .nodes
            .keys()
            .copied()
            .filter(|other| !nodes.contains(other))
            .collect();
        for (node, other) in nodes
            .iter()
            .flat_map(|node| others.iter().map(move |other| (*node, *other)))
        {
            self.cut(node, other);
            self.cut(other, node);
        }
    }

    /// Ends one cut. After the last cut of a direction, the delayed frames arrive a little later.
    pub fn heal(self: &Arc<Links>, from: u64, to: u64) {
        let mut state = self.lock();
        let Some(reasons) = state.cuts.get_mut(&(from, to)) else {
            return;
        };
        *reasons -= 1;
        if *reasons > 0 {
            return;
        }
        state.cuts.remove(&(from, to));
        self.update_idle_timers(&mut state, key(from, to));
        let connection = state.pair(key(from, to)).connection;
        // A sender without acknowledgements retransmits at growing intervals.
        let probe = Duration::from_nanos(state.rng.below(PROBE_MAX.as_nanos() as u64));
        let after = probe + state.delay(key(from, to));
        self.schedule_after(
            after,
            Step::Release {
                from,
                to,
                connection,
            },
        );
    }

    /// Ends all cuts.
    pub fn heal_all(self: &Arc<Links>) {
        let cuts: Vec<_> = self
            .lock()
            .cuts
            .iter()
            .map(|(direction, reasons)| (*direction, *reasons))
            .collect();
        for ((from, to), reasons) in cuts {
            for _ in 0..reasons {
                self.heal(from, to);
            }
        }
    }

    /// The number of frames delayed by cuts so far.
    pub fn held_up(&self) -> u64 {
        self.lock().held_up
    }

    /// The number of SIP messages that nodes have passed to each other so far.
    pub fn forwarded(&self) -> u64 {
        self.lock().forwarded
    }

    /// The frames of a node so far.
    pub(crate) fn traffic(&self, node: u64) -> Traffic {
        self.lock().traffic.get(&node).copied().unwrap_or_default()
    }

    /// Whether the link between two nodes is open in both directions.
    pub fn are_connected(&self, a: u64, b: u64) -> bool {
        let state = self.lock();
        state.is_open(a, b) && state.is_open(b, a)
    }

    /// Whether the link between two nodes is open in both directions and not slowed.
    pub fn is_link_healthy(&self, a: u64, b: u64) -> bool {
        self.are_connected(a, b) && !self.lock().slowed.contains_key(&key(a, b))
    }

    /// Sets the latency between two nodes.
    pub fn set_latency(&self, a: u64, b: u64, latency: Latency) {
        self.lock().pair(key(a, b)).latency = latency;
    }

    /// Slows a link down until [`Links::restore_latency`].
    pub fn slow(&self, a: u64, b: u64, latency: Latency) {
        let mut state = self.lock();
        state.pair(key(a, b)).latency = latency;
        state.slowed.entry(key(a, b)).or_default();
    }

    /// Makes a slowed link fast again. Returns the number of frames that were delayed.
    pub fn restore_latency(&self, a: u64, b: u64) -> u64 {
        let mut state = self.lock();
        state.pair(key(a, b)).latency = QUICK;
        state.slowed.remove(&key(a, b)).unwrap_or_default()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder of this lock panics")
    }

    fn schedule_after(self: &Arc<Links>, after: Duration, step: Step) {
        self.at(self.clock.now() + after, step);
    }

    fn at(self: &Arc<Links>, at: Instant, step: Step) {
        let links = self.clone();
        self.wire
            .schedule(at, Box::new(move || links.perform(step)));
    }

    fn perform(self: &Arc<Links>, step: Step) {
        let state = &mut *self.lock();
        match step {
            Step::Dial { pair, attempt } => self.dial(state, pair, attempt),
            Step::Accept {
                pair,
                attempt,
                incarnations,
            } => self.accept(state, pair, attempt, incarnations),
            Step::Confirm {
                pair,
                attempt,
                incarnations,
            } => self.confirm(state, pair, attempt, incarnations),
            Step::Arrive {
                from,
                to,
                connection,
                purpose,
                bytes,
            } => {
                self.arrive(state, (from, to), connection, purpose, bytes);
            }
            Step::Release {
                from,
                to,
                connection,
            } => self.release(state, (from, to), connection),
            Step::Expire {
                node,
                peer,
                silence,
            } => {
                if state.pair(key(node, peer)).sides[side(node, peer)].silence == Some(silence) {
                    self.down(state, node, peer);
                }
            }
            Step::Reset {
                node,
                peer,
                connection,
            } => {
                if state.up(node, peer) == Some(connection) && state.is_open(peer, node) {
                    self.down(state, node, peer);
                }
            }
        }
    }
}

/// A pair in one rack.
pub(crate) const QUICK: Latency = Latency {
    min: Duration::from_micros(100),
    max: Duration::from_micros(600),
};
const BACKOFF_MIN: Duration = Duration::from_millis(20);
const PROBE_MAX: Duration = Duration::from_millis(400);
