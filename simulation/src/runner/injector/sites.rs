//! Faults of the site where nodes run: a dead link for SIP and media, and a long loss of power.

use super::Injector;
use crate::world::fault::Kind;

pub(super) fn break_service_links(injector: &mut Injector<'_>, index: usize, nodes: Vec<u64>) {
    for node in &nodes {
        injector.world.wire.set_service_link(*node, false);
    }
    injector.affected.insert(index, nodes);
}

pub(super) fn restore_service_links(injector: &Injector<'_>, nodes: &[u64]) {
    for node in nodes {
        injector.world.wire.set_service_link(*node, true);
    }
}

/// Lets all hooks work again, and starts the former holder.
pub(super) fn repair_hooks(injector: &mut Injector<'_>, killed: Vec<u64>) {
    if injector.world.guards.repair_hooks() {
        injector.world.effects.count(Kind::HookFails);
    }
    for node in killed {
        injector.start(node);
    }
}

/// Kills all nodes, and keeps anything from starting them.
pub(super) fn switch_off(injector: &mut Injector<'_>, index: usize) {
    let mut held = Vec::new();
    for node in injector.members.ids() {
        injector.kill(Kind::LongOutage, node);
        if !injector.members.is_held(node) {
            injector.members.hold(node, true);
            held.push(node);
        }
    }
    injector.affected.insert(index, held);
}

pub(super) fn switch_on(injector: &mut Injector<'_>, nodes: &[u64]) {
    for node in nodes {
        injector.members.hold(*node, false);
        injector.start(*node);
    }
}
