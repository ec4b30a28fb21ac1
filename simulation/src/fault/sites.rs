//! Faults of the site where nodes run: a dead link for SIP and media, and a long loss of power.

use super::Kind;
use super::inject::Site;

impl Site<'_> {
    pub(super) fn break_service_links(&mut self, place: usize, nodes: Vec<u64>) {
        for node in &nodes {
            self.world.wire.set_service_link(*node, false);
        }
        self.met.insert(place, nodes);
    }

    pub(super) fn restore_service_links(&self, nodes: &[u64]) {
        for node in nodes {
            self.world.wire.set_service_link(*node, true);
        }
    }

    /// Kills all nodes, and keeps anything from starting them.
    pub(super) fn switch_off(&mut self, place: usize) {
        let mut held = Vec::new();
        for node in self.members.ids() {
            self.kill(Kind::LongOutage, node);
            if !self.members.is_held(node) {
                self.members.hold(node, true);
                held.push(node);
            }
        }
        self.met.insert(place, held);
    }

    pub(super) fn switch_on(&mut self, nodes: &[u64]) {
        for node in nodes {
            self.members.hold(*node, false);
            self.start(*node);
        }
    }
}
