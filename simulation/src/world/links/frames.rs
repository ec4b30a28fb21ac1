//! Frames on a connection: their queues, transit and delivery, and a node's `env::Frames`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use env::{Clock, FRAME_MAX, Frames, LinkEvent, Peer, Purpose};
use machine::Instant;

use super::{BACKOFF_MIN, Links, MemoryFrames, State, Step, key};

impl Links {
    fn send(
        self: &Arc<Links>,
        state: &mut State,
        from: u64,
        to: u64,
        purpose: Purpose,
        bytes: Vec<u8>,
    ) -> bool {
        let Some(connection) = state.up(from, to) else {
            return false;
        };
        state.forwarded += u64::from(purpose == Purpose::Forward);
        for node in [from, to] {
            let traffic = state.traffic.entry(node).or_default();
            traffic.frames += 1;
            traffic.bytes += bytes.len() as u64;
        }
        if let Some(frames) = state.slowed.get_mut(&key(from, to)) {
            *frames += 1;
        }
        let now = self.clock.now();
        let delay = state.frame_delay(key(from, to), purpose);
        let not_before = if from < to {
            Instant::ZERO
        } else {
            state.pair(key(from, to)).confirmed + TICK
        };
        let Some(lane) = state.lane(from, to, purpose, connection) else {
            return false;
        };
        let cost = bytes.len() + OVERHEAD;
        if bytes.len() > FRAME_MAX || lane.bytes + cost > QUEUED_BYTES_MAX {
            return false;
        }
        lane.bytes += cost;
        lane.free = lane.free.max(now) + Duration::from_nanos(NS_PER_BYTE * bytes.len() as u64);
        lane.last = (lane.free + delay).max(lane.last + TICK).max(not_before);
        let at = lane.last;
        self.at(
            at,
            Step::Arrive {
                from,
                to,
                connection,
                purpose,
                bytes,
            },
        );
        true
    }

    pub(super) fn arrive(
        &self,
        state: &mut State,
        (from, to): (u64, u64),
        connection: u64,
        purpose: Purpose,
        bytes: Vec<u8>,
    ) {
        if state.up(to, from) != Some(connection) {
            return;
        }
        let is_open = state.is_open(from, to);
        let Some(lane) = state.lane(from, to, purpose, connection) else {
            return;
        };
        // Frames behind a delayed frame wait too: a stream keeps its order.
        if is_open && lane.held.is_empty() {
            self.queue_event(state, to, frame(from, purpose, bytes), connection);
        } else {
            lane.held.push_back(bytes);
            state.held_up += 1;
        }
    }

    pub(super) fn release(&self, state: &mut State, (from, to): (u64, u64), connection: u64) {
        let both = state.up(to, from) == Some(connection) && state.up(from, to) == Some(connection);
        if !both || !state.is_open(from, to) {
            return;
        }
        for purpose in Purpose::ALL {
            let Some(lane) = state.lane(from, to, purpose, connection) else {
                return;
            };
            for bytes in std::mem::take(&mut lane.held) {
                self.queue_event(state, to, frame(from, purpose, bytes), connection);
            }
        }
    }

    pub(super) fn queue_event(
        &self,
        state: &mut State,
        node: u64,
        event: LinkEvent,
        connection: u64,
    ) {
        let (peer, what, bytes) = match &event {
            LinkEvent::Up(peer) => (peer, "up", &[][..]),
            LinkEvent::Down(peer) => (peer, "down", &[][..]),
            LinkEvent::Frame {
                from,
                purpose,
                bytes,
            } => (from, purpose_name(*purpose), &bytes[..]),
        };
        let Some(from) = state.nodes.get(peer).map(|entry| entry.at) else {
            return;
        };
        let Some(entry) = state.nodes.get_mut(&node).filter(|entry| entry.alive) else {
            return;
        };
        self.trace
            .message(self.clock.now(), what, from, entry.at, bytes);
        entry.inbox.push_back((event, connection));
        if let Some(waker) = entry.waker.take() {
            waker.wake();
        }
    }
}

impl Frames for MemoryFrames {
    fn send(&self, to: u64, purpose: Purpose, bytes: Vec<u8>) -> bool {
        let state = &mut *self.links.lock();
        state.is_alive(self.node, Some(self.incarnation))
            && self.links.send(state, self.node, to, purpose, bytes)
    }

    fn poll_events(&self, cx: &mut Context<'_>, events: &mut Vec<LinkEvent>) -> Poll<()> {
        let state = &mut *self.links.lock();
        if !state.is_alive(self.node, Some(self.incarnation)) {
            return Poll::Pending;
        }
        let Some(node) = state.nodes.get_mut(&self.node) else {
            return Poll::Pending;
        };
        if node.inbox.is_empty() {
            node.waker = Some(cx.waker().clone());
            return Poll::Pending;
        }
        for (event, connection) in std::mem::take(&mut node.inbox) {
            if let LinkEvent::Frame {
                from,
                purpose,
                bytes,
            } = &event
                && let Some(lane) = state.lane(*from, self.node, *purpose, connection)
            {
                lane.bytes = lane.bytes.saturating_sub(bytes.len() + OVERHEAD);
            }
            events.push(event);
        }
        Poll::Ready(())
    }

    fn set_open(&self, open: bool) {
        let state = &mut *self.links.lock();
        if !state.is_alive(self.node, Some(self.incarnation)) {
            return;
        }
        let Some(node) = state.nodes.get_mut(&self.node) else {
            return;
        };
        node.open = open;
        if open {
            self.links.dial_known_by(state, self.node);
        }
    }

    fn set_peers(&self, peers: &[Peer]) {
        let state = &mut *self.links.lock();
        if !state.is_alive(self.node, Some(self.incarnation)) {
            return;
        }
        let Some(node) = state.nodes.get_mut(&self.node) else {
            return;
        };
        let new: BTreeMap<u64, SocketAddr> = peers
            .iter()
            .filter(|peer| peer.node != self.node)
            .map(|peer| (peer.node, peer.at))
            .collect();
        node.waits &= new.is_empty();
        let accepts_unknown = node.accepts_unknown_peers();
        let old: BTreeMap<u64, SocketAddr> = std::mem::replace(&mut node.peers, new);
        let new = node.peers.clone();
        let at = |state: &State, peer: &u64| state.nodes.get(peer).map(|entry| entry.at);
        for peer in state.neighbours(self.node) {
            let is_peer = new
                .get(&peer)
                .is_some_and(|there| Some(*there) == at(state, &peer));
            let has_moved = old
                .get(&peer)
                .is_some_and(|there| new.get(&peer).is_some_and(|now| now != there));
            if has_moved || !is_peer && (!accepts_unknown || new.contains_key(&peer)) {
                self.links.reset_other(state, self.node, peer);
                self.links.down(state, self.node, peer);
            }
        }
        for peer in new
            .iter()
            .filter(|(peer, at)| old.get(peer) != Some(at))
            .map(|(peer, _)| *peer)
        {
            if self.node < peer {
                state.pair((self.node, peer)).backoff = BACKOFF_MIN;
                self.links.dial_later(state, (self.node, peer));
            } else {
                self.links.dial_known_by(state, peer);
            }
        }
    }

    fn is_up(&self, node: u64) -> bool {
        let state = self.links.lock();
        state.is_alive(self.node, Some(self.incarnation)) && state.up(self.node, node).is_some()
    }
}

const fn frame(from: u64, purpose: Purpose, bytes: Vec<u8>) -> LinkEvent {
    LinkEvent::Frame {
        from,
        purpose,
        bytes,
    }
}

const fn purpose_name(purpose: Purpose) -> &'static str {
    match purpose {
        Purpose::Raft => "raft",
        Purpose::Forward => "forward",
        Purpose::Snapshot => "snapshot",
        Purpose::Query => "query",
        Purpose::Spool => "spool",
    }
}

const TICK: Duration = Duration::from_nanos(1);
/// A gigabit each second.
const NS_PER_BYTE: u64 = 8;
/// As in production: the largest frame plus 4 MiB.
const QUEUED_BYTES_MAX: usize = FRAME_MAX + (4 << 20);
const OVERHEAD: usize = 64;
