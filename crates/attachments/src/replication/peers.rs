//! The spools of the other nodes: which are reachable and have room, and what is to be sent to each.

use std::collections::BTreeMap;
use std::time::Duration;

use machine::Instant;

use super::wire::{Body, Frame, Header, Message};
use crate::spool::Owner;

/// The other members of the cluster.
pub(super) struct Peers {
    own: Owner,
    all: BTreeMap<u64, Peer>,
}

#[derive(Default)]
struct Peer {
    /// When its last frame arrived; before the first, when it became known.
    received_at: Instant,
    has_room: bool,
    /// The bytes of audio sent to it.
    sent: u64,
    /// How many of them it has spooled or missed.
    acknowledged: u64,
    /// Its count of the bytes sent to this node.
    received: u64,
    /// The last frame for it.
    last_sent: Option<(Instant, Header)>,
    outbox: Vec<Message>,
}

impl Peers {
    pub const fn new(own: Owner) -> Peers {
        Peers {
            own,
            all: BTreeMap::new(),
        }
    }

    pub const fn own(&self) -> Owner {
        self.own
    }

    pub fn set_members(&mut self, now: Instant, members: &[u64]) {
        self.all.retain(|node, _| members.contains(node));
        for node in members {
            self.all.entry(*node).or_insert_with(|| Peer {
                received_at: now,
                ..Peer::default()
            });
        }
    }

    /// Takes the header of a node's frame. Returns whether that node is a member.
    pub fn receive(&mut self, now: Instant, from: u64, header: Header) -> bool {
        let Some(peer) = self.all.get_mut(&from) else {
            return false;
        };
        peer.received_at = now;
        peer.has_room = header.has_room;
        peer.received = header.sent;
        // After this node's restart, the other one still has the count of the earlier process.
        peer.acknowledged = header.received.min(peer.sent);
        true
    }

    /// A frame could not be sent. The node gets no audio until its next frame arrives.
    pub fn send_failed(&mut self, node: u64) {
        if let Some(peer) = self.all.get_mut(&node) {
            peer.has_room = false;
        }
    }

    pub fn is_reachable(&self, now: Instant, node: u64) -> bool {
        self.all
            .get(&node)
            .is_some_and(|peer| now.since(peer.received_at) < SILENCE_MAX)
    }

    pub fn reachable(&self, now: Instant) -> Vec<u64> {
        self.all
            .keys()
            .copied()
            .filter(|node| self.is_reachable(now, *node))
            .collect()
    }

    pub fn takes_copies(&self, now: Instant, node: u64) -> bool {
        self.is_reachable(now, node) && self.all.get(&node).is_some_and(|peer| peer.has_room)
    }

    /// The next node in the ring of ids that takes copies. So each node holds those of one other.
    pub fn second(&self, now: Instant) -> Option<u64> {
        let ring = self
            .all
            .range(self.own.node..)
            .chain(self.all.range(..self.own.node));
        ring.map(|(node, _)| *node)
            .find(|node| self.takes_copies(now, *node))
    }

    /// The bytes of audio that a node has not acknowledged.
    pub fn in_flight(&self, node: u64) -> u64 {
        self.all
            .get(&node)
            .map_or(0, |peer| peer.sent - peer.acknowledged)
    }

    /// Counts audio that is about to be sent.
    pub fn count_sent(&mut self, node: u64, bytes: u64) {
        if let Some(peer) = self.all.get_mut(&node) {
            peer.sent += bytes;
        }
    }

    pub fn send(&mut self, to: u64, recording: &str, body: Body) {
        if let Some(peer) = self.all.get_mut(&to) {
            peer.outbox.push(Message {
                recording: recording.to_owned(),
                body,
            });
        }
    }

    /// The frames that are due, each with its receiver.
    pub fn take_frames(&mut self, now: Instant, has_room: bool) -> Vec<(u64, Frame)> {
        let mut frames = Vec::new();
        for (node, peer) in &mut self.all {
            let header = Header {
                boot: self.own.boot,
                sent: peer.sent,
                received: peer.received,
                has_room,
            };
            let is_header_due = peer.last_sent.is_none_or(|(at, last)| {
                now.since(at) >= HEARTBEAT
                    || last.has_room != has_room
                    || last.received.abs_diff(peer.received) >= UNACKNOWLEDGED_MAX
            });
            if is_header_due || !peer.outbox.is_empty() {
                peer.last_sent = Some((now, header));
                while peer.outbox.len() > MESSAGES_MAX {
                    frames.push((
                        *node,
                        Frame {
                            header,
                            messages: peer.outbox.drain(..MESSAGES_MAX).collect(),
                        },
                    ));
                }
                frames.push((
                    *node,
                    Frame {
                        header,
                        messages: std::mem::take(&mut peer.outbox),
                    },
                ));
            }
        }
        frames
    }
}

/// Less than two ticks, so that every second tick sends one.
pub(super) const HEARTBEAT: Duration = Duration::from_millis(750);
const SILENCE_MAX: Duration = Duration::from_secs(3);
/// Less audio than this is acknowledged by the next heartbeat.
const UNACKNOWLEDGED_MAX: u64 = 256 << 10;
/// Keeps the renewals of a large backlog below the length that a frame may have.
const MESSAGES_MAX: usize = 4_096;
