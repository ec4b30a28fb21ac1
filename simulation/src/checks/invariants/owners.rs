//! I-11: outside a storm, no call, registration, probe or sink waits for a node that is out of service. A node with a
//! lease runs each call of its homes, whatever the faults are.

use std::time::Duration;

use call::HomeId;
use cluster::State;
use machine::Instant;
use node::NodeHandle;

use super::grace_period::GracePeriod;
use super::{Invariant, View};

/// Peers seldom notice a short wait or a missing last message, so this reads the state.
pub(super) struct Owned {
    storm_start: Option<Instant>,
    sampled_at: Instant,
    orphans: GracePeriod<String>,
    unattended: GracePeriod<String>,
}

impl Owned {
    pub(super) const fn new(storm_start: Option<Instant>) -> Owned {
        Owned {
            storm_start,
            sampled_at: Instant::ZERO,
            orphans: GracePeriod::new(WAIT_MAX),
            unattended: GracePeriod::new(REBUILT_WITHIN),
        }
    }
}

impl Invariant for Owned {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        if view.at < self.sampled_at + SAMPLE_EVERY {
            return None;
        }
        self.sampled_at = view.at;
        let mut nodes = Vec::from_iter(view.nodes);
        nodes.retain(|node| node.cluster().may_send() && view.up.contains(&node.config().id.0));
        let calls = nodes.into_iter().flat_map(unattended).collect();
        let found = self.unattended.observe(view.at, calls);
        if found.is_some() || self.storm_start.is_some_and(|start| start <= view.at) {
            return found;
        }
        let orphans = view.newest()?.cluster().read(orphans);
        Some(self.orphans.observe(view.at, orphans)? + " has no node")
    }
}

/// The live and closing calls of a node's homes of which it keeps nothing.
fn unattended(node: &NodeHandle) -> Vec<String> {
    let id = node.config().id;
    let running = node.kept_calls();
    node.cluster().read(|state| {
        let closing = state.closing().iter().map(|row| &row.record);
        let records = state.calls().chain(closing);
        records
            .filter(|record| !running.contains(&record.id))
            .filter(|record| state.home(record.home).and_then(|home| home.holder) == Some(id))
            .map(|record| format!("node {id} does not run call {}", record.id))
            .collect()
    })
}

fn orphans(state: &State) -> Vec<String> {
    let is_lost = |id: HomeId| state.home(id).is_none_or(|home| home.holder.is_none());
    let mut orphans = Vec::new();
    for call in state.live().iter().filter(|call| is_lost(call.home())) {
        orphans.push(format!("call {}", call.id()));
    }
    let closing = state.closing().iter().map(|row| &row.record);
    for record in closing.filter(|record| is_lost(record.home)) {
        orphans.push(format!("the end of call {}", record.id));
    }
    let probes = state.probe_assignments();
    for probe in probes.iter().filter(|probe| is_lost(probe.home)) {
        orphans.push(format!("the probe of {}", probe.target));
    }
    for (_, _, registration) in state.outbound_registrations() {
        if is_lost(registration.home) {
            orphans.push(format!("the registration of {}", registration.username));
        }
    }
    for sink in state.resources().sinks.keys() {
        let node = state.deliverer(sink).and_then(|id| state.node(id));
        if node.is_some_and(|node| !node.alive) {
            orphans.push(format!("sink {sink}"));
        }
    }
    orphans
}

const SAMPLE_EVERY: Duration = Duration::from_millis(250);
/// A shard may have to elect a leader before it hands its calls over.
const WAIT_MAX: Duration = Duration::from_secs(2);
/// A home stays closed for up to six times `cluster.detect` while it waits for a shard (I-57).
const REBUILT_WITHIN: Duration = Duration::from_secs(4);
