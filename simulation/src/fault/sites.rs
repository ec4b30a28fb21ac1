//! Faults of the site where nodes run: a dead link for SIP and media, and a long loss of power.

use super::Kind;
use super::inject::Site;

pub(super) fn break_service_links(site: &mut Site<'_>, place: usize, nodes: Vec<u64>) {
    for node in &nodes {
        site.world.wire.set_service_link(*node, false);
    }
    site.met.insert(place, nodes);
}

pub(super) fn restore_service_links(site: &Site<'_>, nodes: &[u64]) {
    for node in nodes {
        site.world.wire.set_service_link(*node, true);
    }
}

/// Kills all nodes, and keeps anything from starting them.
pub(super) fn switch_off(site: &mut Site<'_>, place: usize) {
    let mut held = Vec::new();
    for node in site.members.ids() {
        site.kill(Kind::LongOutage, node);
        if !site.members.is_held(node) {
            site.members.hold(node, true);
            held.push(node);
        }
    }
    site.met.insert(place, held);
}

pub(super) fn switch_on(site: &mut Site<'_>, nodes: &[u64]) {
    for node in nodes {
        site.members.hold(*node, false);
        site.start(*node);
    }
}
