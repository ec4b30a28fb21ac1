//! Links for SIP and media that pass nothing. Datagrams are lost, and the segments of streams wait for the link.

use std::collections::BTreeMap;

use env::Clock as _;
use machine::Instant;

use crate::world::network::{Wire, lock};
use crate::world::streams::Segment;

/// The state of the nodes' links.
#[derive(Default)]
pub(crate) struct DeadLinks {
    /// Since when the link of a node is dead.
    since: BTreeMap<u64, Instant>,
    /// The segments that their senders retransmit, oldest first.
    waiting: Vec<Segment>,
}

impl Wire {
    /// Sets whether the network of SIP and media passes a node's packets.
    pub fn set_service_link(&self, node: u64, passes: bool) {
        let mut links = lock(&self.dead_links);
        if !passes {
            links.since.entry(node).or_insert(self.clock.now());
            return;
        }
        links.since.remove(&node);
        let waiting = std::mem::take(&mut links.waiting);
        drop(links);
        for segment in waiting.into_iter().filter(Segment::is_retransmitted) {
            self.receive_segment(segment);
        }
    }

    /// Since when the link of a node is dead.
    pub(crate) fn dead_since(&self, node: u64) -> Option<Instant> {
        lock(&self.dead_links).since.get(&node).copied()
    }

    pub(crate) fn has_any_dead_link(&self) -> bool {
        !lock(&self.dead_links).since.is_empty()
    }

    pub(crate) fn has_dead_link(&self, node: u64) -> bool {
        self.dead_since(node).is_some()
    }

    /// Delivers a segment of a stream, unless its link is dead.
    pub(crate) fn receive_segment(&self, segment: Segment) {
        if self.has_dead_link(segment.node()) {
            segment.note_delay(self);
            lock(&self.dead_links).waiting.push(segment);
        } else {
            segment.deliver(self);
        }
    }
}
