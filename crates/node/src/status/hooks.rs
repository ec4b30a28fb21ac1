//! The state of the hooks that move floating addresses, on this node and on the others.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use call::NodeId;
use env::{HookPhase, HookState};
use machine::{Instant, WallTime};

use crate::lock;
use crate::messages::hooks::HookReport;
use crate::observe::encoder::{Encoder, Family, Value};
use crate::site::Site;

/// Collects the hook reports of all nodes.
pub(crate) struct Hooks {
    site: Arc<Site>,
    received: Mutex<BTreeMap<NodeId, (Vec<HookReport>, Instant)>>,
}

impl Hooks {
    pub(crate) fn new(site: Arc<Site>) -> Hooks {
        Hooks {
            site,
            received: Mutex::default(),
        }
    }

    /// This node's reports.
    pub(crate) fn own(&self) -> Vec<HookReport> {
        let report = |state: HookState| {
            let age = self.site.now().since(state.began);
            let age_ms = i64::try_from(age.as_millis()).unwrap_or_default();
            HookReport {
                home: state.home,
                address: state.address,
                action: state.action,
                phase: state.phase,
                began: WallTime(self.site.world.clock.wall().0.saturating_sub(age_ms)),
                elapsed: state.took.unwrap_or(age),
                error: state.error,
            }
        };
        self.states().into_iter().map(report).collect()
    }

    /// The reports of this node, and of each other node that has sent some recently.
    pub(crate) fn all(&self) -> BTreeMap<NodeId, Vec<HookReport>> {
        let own = (self.site.cluster.node(), self.own());
        let now = self.site.now();
        let mut received = lock(&self.received);
        received.retain(|_, (_, at)| now.since(*at) < REPORT_TTL);
        received
            .iter()
            .map(|(node, (reports, _))| (*node, reports.clone()))
            .chain([own])
            .collect()
    }

    /// Stores another node's reports.
    pub(crate) fn receive(&self, from: NodeId, reports: Vec<HookReport>) {
        lock(&self.received).insert(from, (reports, self.site.now()));
    }

    /// Appends this node's metrics.
    pub(crate) fn write_metrics(&self, out: &mut Encoder) {
        let states = self.states();
        let now = self.site.now();
        let mut family = out.gauge("hook_running", "whether a home's hook runs");
        for state in &states {
            sample_action(&mut family, state, state.phase == HookPhase::Running);
        }
        let help = "how long the last run of a home's hook took, or has taken so far";
        let mut family = out.gauge("hook_seconds", help);
        for state in &states {
            let took = state.took.unwrap_or_else(|| now.since(state.began));
            sample_action(&mut family, state, took.as_secs_f64());
        }
        let help = "whether a home's hook has failed and no retry has succeeded";
        let mut family = out.gauge("hook_failing", help);
        for state in &states {
            sample_action(&mut family, state, state.error.is_some());
        }
        // A counter spans both actions.
        let help = "runs of a home's hook that failed or took too long";
        let mut family = out.counter("hook_failures_total", help);
        for state in &states {
            let HookState { home, address, .. } = state;
            family.sample(&[("home", home), ("address", address)], state.failures);
        }
    }

    fn states(&self) -> Vec<HookState> {
        self.site
            .world
            .addresses
            .as_ref()
            .map(|addresses| addresses.hooks())
            .unwrap_or_default()
    }
}

fn sample_action(family: &mut Family<'_>, state: &HookState, value: impl Value) {
    let HookState { home, address, .. } = state;
    let action = state.action.word();
    family.sample(
        &[("home", home), ("address", address), ("action", &action)],
        value,
    );
}

/// A node's reports count for this long; it sends them every second.
const REPORT_TTL: Duration = Duration::from_secs(3);
