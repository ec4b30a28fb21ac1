//! When each node was last known to run, for the history of takeovers. The detector's times can't tell: they restart
//! at an election and after a stall.

use std::collections::BTreeMap;

use machine::Instant;
use record::{Incarnation, NodeId};

use crate::model::takeover::{Eviction, TakeoverCause};

/// The arrival of each node's last frame.
#[derive(Debug, Default)]
pub(crate) struct LastFrames {
    received_at: BTreeMap<NodeId, Instant>,
    /// The same when a guard reported the end of an incarnation. Later frames are those of the next process.
    ended: BTreeMap<NodeId, (Incarnation, Instant)>,
}

impl LastFrames {
    pub(crate) fn frame_received(&mut self, now: Instant, node: NodeId) {
        self.received_at.insert(node, now);
    }

    pub(crate) fn died(&mut self, now: Instant, node: NodeId, incarnation: Incarnation) {
        if self
            .ended
            .get(&node)
            .is_none_or(|(known, _)| *known < incarnation)
        {
            let last = self.received_at.get(&node).copied().unwrap_or(now);
            self.ended.insert(node, (incarnation, last));
        }
    }

    /// Describes an eviction that is decided now.
    pub(crate) fn eviction(
        &self,
        now: Instant,
        node: NodeId,
        incarnation: Incarnation,
        term: u64,
    ) -> Eviction {
        let (cause, last) = match (self.ended.get(&node), self.received_at.get(&node)) {
            (Some((ended, at)), _) if *ended >= incarnation => (TakeoverCause::Crashed, *at),
            (_, Some(at)) => (TakeoverCause::Unreachable, *at),
            (_, None) => (TakeoverCause::Absent, now),
        };
        Eviction {
            node,
            incarnation,
            term,
            cause,
            silent_ms: u64::try_from(now.since(last).as_millis()).unwrap_or(u64::MAX),
        }
    }
}
