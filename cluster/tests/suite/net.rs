//! Links between the nodes of one test, in virtual time: late, cut and dead as the test wants.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use env::{Frames, LinkEvent, Peer, Purpose};
use machine::Rng;

/// The network. A clone is the same one.
#[derive(Clone)]
pub struct Net(Arc<Mutex<Inner>>);

struct Inner {
    rng: Rng,
    /// One-way, in microseconds.
    latency: (u64, u64),
    /// In a hundred.
    lost: u64,
    ports: BTreeMap<u64, Port>,
    cut: BTreeSet<(u64, u64)>,
    in_flight: BTreeMap<(u64, u64, Purpose), VecDeque<LinkEvent>>,
    last: BTreeMap<(u64, u64, Purpose), tokio::time::Instant>,
    sent: BTreeMap<Purpose, u64>,
}

#[derive(Default)]
struct Port {
    life: u64,
    arrived: VecDeque<LinkEvent>,
    waker: Option<Waker>,
    peers: Vec<Peer>,
}

/// The links of one incarnation of a node.
struct Link {
    net: Net,
    node: u64,
    life: u64,
}

impl Net {
    pub fn new(seed: u64) -> Net {
        Net(Arc::new(Mutex::new(Inner {
            rng: Rng::from_u64(seed),
            latency: (200, 900),
            lost: 0,
            ports: BTreeMap::new(),
            cut: BTreeSet::new(),
            in_flight: BTreeMap::new(),
            last: BTreeMap::new(),
            sent: BTreeMap::new(),
        })))
    }

    /// Starts a node's next incarnation; every other node gets link events for it.
    pub fn link(&self, node: u64) -> Arc<dyn Frames> {
        let mut inner = self.lock();
        let others: Vec<u64> = inner
            .ports
            .keys()
            .copied()
            .filter(|other| *other != node)
            .collect();
        let port = inner.ports.entry(node).or_default();
        port.life += 1;
        port.arrived = others.iter().map(|other| LinkEvent::Up(*other)).collect();
        let life = port.life;
        for other in others {
            inner.arrive(other, LinkEvent::Down(node));
            inner.arrive(other, LinkEvent::Up(node));
        }
        Arc::new(Link {
            net: self.clone(),
            node,
            life,
        })
    }

    /// Kills a node's process without notice.
    pub fn kill(&self, node: u64) {
        if let Some(port) = self.lock().ports.get_mut(&node) {
            port.life += 1;
            port.arrived.clear();
        }
    }

    /// Drops all frames between `node` and the others from now on, without a link event.
    pub fn isolate(&self, node: u64) {
        let mut inner = self.lock();
        for other in 1..10 {
            inner.cut.extend([(node, other), (other, node)]);
        }
    }

    /// Drops the frames that others send to `node` from now on, without a link event.
    pub fn drop_incoming(&self, node: u64) {
        self.lock().cut.extend((1..10).map(|other| (other, node)));
    }

    /// Nothing passes between two nodes.
    pub fn separate(&self, one: u64, other: u64) {
        self.lock().cut.extend([(one, other), (other, one)]);
    }

    /// Sets the percentage of frames that are lost from now on.
    pub fn lose(&self, in_a_hundred: u64) {
        self.lock().lost = in_a_hundred;
    }

    /// Everything passes again.
    pub fn heal(&self) {
        self.lock().cut.clear();
    }

    /// The number of frames sent for a purpose.
    pub fn sent(&self, purpose: Purpose) -> u64 {
        self.lock().sent.get(&purpose).copied().unwrap_or(0)
    }

    /// The peers that a node has configured.
    pub fn peers(&self, node: u64) -> Vec<Peer> {
        self.lock()
            .ports
            .get(&node)
            .map(|port| port.peers.clone())
            .unwrap_or_default()
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap()
    }
}

impl Inner {
    fn arrive(&mut self, to: u64, event: LinkEvent) {
        let Some(port) = self.ports.get_mut(&to) else {
            return;
        };
        port.arrived.push_back(event);
        if let Some(waker) = port.waker.take() {
            waker.wake();
        }
    }
}

impl Frames for Link {
    fn send(&self, to: u64, purpose: Purpose, bytes: Vec<u8>) -> bool {
        let mut inner = self.net.lock();
        let lives = (
            inner.ports.get(&self.node).map(|port| port.life),
            inner.ports.get(&to).map(|port| port.life),
        );
        let (Some(own), Some(life)) = lives else {
            return false;
        };
        if own != self.life {
            return false;
        }
        *inner.sent.entry(purpose).or_default() += 1;
        let lost = inner.lost;
        if inner.cut.contains(&(self.node, to)) || (lost > 0 && inner.rng.below(100) < lost) {
            return true;
        }
        let (low, high) = inner.latency;
        let late = Duration::from_micros(low + inner.rng.below(high - low));
        let way = (self.node, to, purpose);
        // One after the other: a purpose is one stream.
        let at = (tokio::time::Instant::now() + late).max(
            inner
                .last
                .get(&way)
                .copied()
                .unwrap_or_else(tokio::time::Instant::now),
        );
        inner.last.insert(way, at);
        let event = LinkEvent::Frame {
            from: self.node,
            purpose,
            bytes,
        };
        inner.in_flight.entry(way).or_default().push_back(event);
        let net = self.net.clone();
        tokio::spawn(async move {
            tokio::time::sleep_until(at).await;
            let mut inner = net.lock();
            let Some(event) = inner.in_flight.get_mut(&way).and_then(VecDeque::pop_front) else {
                return;
            };
            let is_same_process = inner.ports.get(&to).is_some_and(|port| port.life == life);
            if is_same_process && !inner.cut.contains(&(way.0, way.1)) {
                inner.arrive(to, event);
            }
        });
        true
    }

    fn poll_events(&self, cx: &mut Context<'_>, events: &mut Vec<LinkEvent>) -> Poll<()> {
        let mut inner = self.net.lock();
        let Some(port) = inner
            .ports
            .get_mut(&self.node)
            .filter(|port| port.life == self.life)
        else {
            return Poll::Pending;
        };
        if port.arrived.is_empty() {
            port.waker = Some(cx.waker().clone());
            return Poll::Pending;
        }
        events.extend(port.arrived.drain(..));
        Poll::Ready(())
    }

    fn set_peers(&self, peers: &[Peer]) {
        if let Some(port) = self.net.lock().ports.get_mut(&self.node) {
            port.peers = peers.to_vec();
        }
    }

    fn is_up(&self, node: u64) -> bool {
        let inner = self.net.lock();
        inner.ports.contains_key(&node) && !inner.cut.contains(&(self.node, node))
    }
}

/// The id and address of a test node.
pub fn peer(node: u64) -> Peer {
    Peer {
        node,
        at: SocketAddr::from(([10, 0, 0, u8::try_from(node).unwrap()], 7000)),
    }
}
