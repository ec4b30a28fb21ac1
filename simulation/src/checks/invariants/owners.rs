//! I-11: outside a storm, no call, probe or sink waits for a node that is out of service.

use std::collections::BTreeMap;
use std::time::Duration;

use call::HomeId;
use cluster::State;
use machine::Instant;

use super::{Invariant, View};

/// Peers seldom notice a short wait, so this reads the state.
#[derive(Debug, Default)]
pub(super) struct Owned {
    pub storm_start: Option<Instant>,
    pub sampled_at: Instant,
    pub since: BTreeMap<String, Instant>,
}

impl Invariant for Owned {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        let is_storm = self.storm_start.is_some_and(|start| start <= view.at);
        if is_storm || view.at < self.sampled_at + SAMPLE_EVERY {
            return None;
        }
        self.sampled_at = view.at;
        let replicas = view.nodes.iter().map(|node| node.cluster());
        let orphans = replicas.max_by_key(|node| node.applied())?.read(orphans);
        self.since.retain(|work, _| orphans.contains(work));
        orphans.into_iter().find_map(|work| {
            let since = *self.since.entry(work.clone()).or_insert(view.at);
            (view.at.since(since) > WAIT_MAX).then(|| format!("{work} has no node"))
        })
    }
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
