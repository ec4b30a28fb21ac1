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
    heard_at: Instant,
    hinted: bool,
}

impl Detector {
    /// Holds a node dead after `detect` of silence, and after half of it if something hinted at its death.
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
            heard_at: now,
            hinted: false,
        };
        let watched = nodes.map(|node| (node, self.watched.get(&node).copied().unwrap_or(fresh)));
        self.watched = watched.collect();
    }

    /// A frame of a node came.
    pub fn heard(&mut self, node: NodeId, now: Instant) {
        if let Some(watched) = self.watched.get_mut(&node) {
            *watched = Watched {
                heard_at: now.max(watched.heard_at),
                hinted: false,
            };
        }
    }

    /// Records a hint: the link to a node is down, or its guard reported that its process exited.
    pub fn hinted(&mut self, node: NodeId) {
        if let Some(watched) = self.watched.get_mut(&node) {
            watched.hinted = true;
        }
    }

    /// The node's own tick. A late tick means that this node could not receive, so all timeouts restart.
    pub fn tick(&mut self, now: Instant) {
        if now.since(self.ticked_at) > self.detect / 4 {
            self.watched
                .values_mut()
                .for_each(|watched| watched.heard_at = now);
        }
        self.ticked_at = now;
    }

    /// The liveness of a node. A node that is not watched is `Dead`.
    pub fn light(&self, node: NodeId, now: Instant) -> Liveness {
        let Some(watched) = self.watched.get(&node) else {
            return Liveness::Dead;
        };
        let silence = now.since(watched.heard_at);
        let half = self.detect / 2;
        match watched.hinted {
            _ if silence >= self.detect => Liveness::Dead,
            true if silence >= half => Liveness::Dead,
            false if silence < half => Liveness::Alive,
            true | false => Liveness::Suspect,
        }
    }

    /// The nodes that are held dead.
    pub fn red(&self, now: Instant) -> impl Iterator<Item = NodeId> + '_ {
        let hasty = move |at: &Watched| {
            if planted("eviction-without-waiting") {
                return now.since(at.heard_at) >= self.detect / 4;
            }
            false
        };
        let red = self
            .watched
            .iter()
            .filter(move |(node, at)| self.light(**node, now) == Liveness::Dead || hasty(at));
        red.map(|(node, _)| *node)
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
    fn silence_turns_a_node_yellow_then_red() {
        let mut detector = detector();
        let lights = |it: &Detector, times: [u64; 4]| times.map(|ms| it.light(A, at(ms)));
        let expected = [
            Liveness::Alive,
            Liveness::Suspect,
            Liveness::Suspect,
            Liveness::Dead,
        ];
        assert_eq!(lights(&detector, [249, 250, 499, 500]), expected);
        detector.heard(A, at(400));
        assert_eq!(lights(&detector, [649, 650, 899, 900]), expected);
        assert_eq!(detector.red(at(900)).collect::<Vec<_>>(), [A]);
        assert_eq!(detector.light(NodeId(9), at(0)), Liveness::Dead);
    }

    #[test]
    fn a_hint_alone_is_no_death_and_a_word_of_the_node_takes_it_back() {
        let mut detector = detector();
        detector.heard(A, at(100));
        detector.hinted(A);
        assert_eq!(detector.light(A, at(101)), Liveness::Suspect);
        assert_eq!(
            [349, 350].map(|ms| detector.light(A, at(ms))),
            [Liveness::Suspect, Liveness::Dead]
        );
        detector.heard(A, at(360));
        assert_eq!(
            [361, 609].map(|ms| detector.light(A, at(ms))),
            [Liveness::Alive, Liveness::Alive]
        );
    }

    #[test]
    fn whoever_was_deaf_itself_begins_to_listen_anew() {
        let (mut deaf, mut awake) = (detector(), detector());
        for ms in (10..=600).step_by(10) {
            awake.tick(at(ms));
        }
        deaf.tick(at(600));
        assert_eq!(awake.light(A, at(600)), Liveness::Dead);
        assert_eq!(deaf.light(A, at(600)), Liveness::Alive);
        assert_eq!(deaf.light(A, at(1100)), Liveness::Dead);
    }

    #[test]
    fn a_node_that_stays_watched_is_not_heard_by_that() {
        let mut detector = detector();
        detector.watch([A, NodeId(2)].into_iter(), at(450));
        assert_eq!(detector.light(A, at(500)), Liveness::Dead);
        assert_eq!(detector.light(NodeId(2), at(500)), Liveness::Alive);
    }
}
