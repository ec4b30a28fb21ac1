//! Timeout-based failure detector. Safety does not depend on it: a node that is wrongly declared dead loses its homes
//! and rejoins. [`crate::lease`] ensures that two nodes never send for one home.

use std::collections::BTreeMap;
use std::time::Duration;

use machine::Instant;
use machine::museum::planted;
use record::NodeId;

/// The detector's estimate of a node's liveness.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Liveness {
    /// Frames arrive from the node.
    Alive,
    /// No frame has arrived for a while, or there is a hint that the node is down.
    Suspect,
    /// The node is considered dead.
    Dead,
}

/// Watches the other nodes.
#[derive(Debug)]
pub struct Detector {
    detect: Duration,
    watched: BTreeMap<NodeId, Watched>,
    ticked_at: Instant,
}

#[derive(Clone, Copy, Debug)]
struct Watched {
    received_at: Instant,
    hinted: bool,
}

impl Detector {
    /// Considers a node dead after `detect` of silence, and after half of it if something hinted at its death.
    pub fn new(detect: Duration, now: Instant) -> Detector {
        Detector {
            detect,
            watched: BTreeMap::new(),
            ticked_at: now,
        }
    }

    /// Sets the nodes to watch. The timeout of a new node starts now; nodes not listed are dropped.
    pub fn watch(&mut self, nodes: impl Iterator<Item = NodeId>, now: Instant) {
        let fresh = Watched {
            received_at: now,
            hinted: false,
        };
        let watched = nodes.map(|node| (node, self.watched.get(&node).copied().unwrap_or(fresh)));
        self.watched = watched.collect();
    }

    /// Records that a frame arrived from a node.
    pub fn frame_received(&mut self, node: NodeId, now: Instant) {
        if let Some(watched) = self.watched.get_mut(&node) {
            *watched = Watched {
                received_at: now.max(watched.received_at),
                hinted: false,
            };
        }
    }

    /// Records a hint: the link to a node is down, or its guard reported that its process exited.
    pub fn suspect(&mut self, node: NodeId) {
        if let Some(watched) = self.watched.get_mut(&node) {
            watched.hinted = true;
        }
    }

    /// The node's own tick. A late tick means that this node could not receive, so all timeouts restart.
    pub fn tick(&mut self, now: Instant) {
        if now.since(self.ticked_at) > self.detect / 4 {
            for watched in self.watched.values_mut() {
                watched.received_at = now;
            }
        }
        self.ticked_at = now;
    }

    /// The liveness of a node. A node that is not watched is `Dead`.
    pub fn liveness(&self, node: NodeId, now: Instant) -> Liveness {
        let Some(watched) = self.watched.get(&node) else {
            return Liveness::Dead;
        };
        let silence = now.since(watched.received_at);
        let half = self.detect / 2;
        match watched.hinted {
            _ if silence >= self.detect => Liveness::Dead,
            true if silence >= half => Liveness::Dead,
            false if silence < half => Liveness::Alive,
            true | false => Liveness::Suspect,
        }
    }

    /// The nodes that are considered dead.
    pub fn dead_nodes(&self, now: Instant) -> impl Iterator<Item = NodeId> + '_ {
        let is_due_early = move |at: &Watched| {
            if planted("eviction-without-waiting") {
                return now.since(at.received_at) >= self.detect / 4;
            }
            false
        };
        let dead_nodes = self.watched.iter().filter(move |(node, at)| {
            self.liveness(**node, now) == Liveness::Dead || is_due_early(at)
        });
        dead_nodes.map(|(node, _)| *node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: NodeId = NodeId(1);

    fn at(ms: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(ms)
    }

    /// Watches A since 0 ms, held dead after 500 ms.
    fn detector() -> Detector {
        let mut detector = Detector::new(Duration::from_millis(500), at(0));
        detector.watch([A].into_iter(), at(0));
        detector
    }

    #[test]
    fn silence_makes_a_node_suspect_then_dead() {
        let mut detector = detector();
        let liveness_at =
            |detector: &Detector, times: [u64; 4]| times.map(|ms| detector.liveness(A, at(ms)));
        let expected = [
            Liveness::Alive,
            Liveness::Suspect,
            Liveness::Suspect,
            Liveness::Dead,
        ];
        assert_eq!(liveness_at(&detector, [249, 250, 499, 500]), expected);
        detector.frame_received(A, at(400));
        assert_eq!(liveness_at(&detector, [649, 650, 899, 900]), expected);
        assert_eq!(detector.dead_nodes(at(900)).collect::<Vec<_>>(), [A]);
        assert_eq!(detector.liveness(NodeId(9), at(0)), Liveness::Dead);
    }

    #[test]
    fn a_hint_alone_makes_a_node_suspect_until_its_next_frame() {
        let mut detector = detector();
        detector.frame_received(A, at(100));
        detector.suspect(A);
        assert_eq!(detector.liveness(A, at(101)), Liveness::Suspect);
        assert_eq!(
            [349, 350].map(|ms| detector.liveness(A, at(ms))),
            [Liveness::Suspect, Liveness::Dead]
        );
        detector.frame_received(A, at(360));
        assert_eq!(
            [361, 609].map(|ms| detector.liveness(A, at(ms))),
            [Liveness::Alive, Liveness::Alive]
        );
    }

    #[test]
    fn a_late_tick_restarts_all_timeouts() {
        let mut deaf = detector();
        let mut awake = detector();
        for ms in (10..=600).step_by(10) {
            awake.tick(at(ms));
        }
        deaf.tick(at(600));
        assert_eq!(awake.liveness(A, at(600)), Liveness::Dead);
        assert_eq!(deaf.liveness(A, at(600)), Liveness::Alive);
        assert_eq!(deaf.liveness(A, at(1100)), Liveness::Dead);
    }

    #[test]
    fn watching_a_node_again_does_not_restart_its_timeout() {
        let mut detector = detector();
        detector.watch([A, NodeId(2)].into_iter(), at(450));
        assert_eq!(detector.liveness(A, at(500)), Liveness::Dead);
        assert_eq!(detector.liveness(NodeId(2), at(500)), Liveness::Alive);
    }
}
