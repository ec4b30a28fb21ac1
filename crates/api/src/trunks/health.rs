//! The health of a gateway's or trunk's targets, from OPTIONS probes.

use cluster::State;
use serde_json::{Value, json};
use trunk::{Resource, SipTarget, TargetSpec};

/// The state of each target of a resource, and of each binding of a trunk's accounts: `up`, `down` with the time, or
/// `unwatched` if it is not probed.
pub(crate) fn of(state: &State, resource: &Resource) -> Value {
    let targets: Vec<SipTarget> = match resource {
        Resource::Gateway(gateway) => gateway.targets.clone(),
        Resource::Trunk(own) => {
            let listed = own
                .delivery
                .targets
                .iter()
                .chain(&own.delivery.failover)
                .filter_map(sip_target);
            let bound = state.bindings().filter(|(trunk, ..)| **trunk == own.name);
            listed
                .chain(bound.filter_map(|(_, _, binding)| binding.place.probe_target()))
                .collect()
        }
        Resource::Number(number) => number.delivery.iter().filter_map(sip_target).collect(),
        _ => Vec::new(),
    };
    let watched = state.probe_assignments();
    let row = |target: &SipTarget| {
        let watcher = watched
            .iter()
            .find(|watch| watch.target == target.peer())
            .map(|watch| watch.node.0);
        let down = state.down(target);
        let word = match (down, watcher) {
            (Some(_), _) => "down",
            (None, Some(_)) => "up",
            (None, None) => "unwatched",
        };
        json!({
            "target": target.to_string(),
            "state": word,
            "status": down.map(|down| down.status),
            "since": down.map(|down| down.since.to_rfc3339()),
            "node": watcher,
        })
    };
    targets.iter().map(row).collect()
}

fn sip_target(spec: &TargetSpec) -> Option<SipTarget> {
    match spec.plain() {
        TargetSpec::Sip(target) => Some(target.clone()),
        TargetSpec::Srv(domain) => Some(SipTarget::of_domain(domain)),
        _ => None,
    }
}
