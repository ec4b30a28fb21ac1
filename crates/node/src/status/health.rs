//! The problems of all nodes, the state of their networks, and their endpoints for probes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use call::NodeId;
use machine::Instant;

use crate::lock;
use crate::messages::health::HealthReport;
use crate::observe::encoder::{Encoder, encode};
use crate::site::Site;
use crate::site::health::{Aspect, OtherNode, Problem};
use crate::status::reachability::{PROBE_INTERVAL, Reachability, Reported};

/// Exchanges health reports with the other nodes.
pub(crate) struct HealthReports {
    site: Arc<Site>,
    reachability: Reachability,
    received: Mutex<BTreeMap<NodeId, (HealthReport, Instant)>>,
}

impl HealthReports {
    pub(crate) fn new(site: Arc<Site>) -> HealthReports {
        let reachability = Reachability::new(site.clone());
        let reports = HealthReports {
            reachability,
            site,
            received: Mutex::default(),
        };
        reports.compare_interfaces();
        reports
    }

    /// Probes the other nodes, for as long as this one runs.
    pub(crate) async fn probe(&self) {
        if !self.reachability.start() {
            return;
        }
        loop {
            let due = self.site.now().next_tick(PROBE_INTERVAL);
            self.site.world.spawn.sleep_until(due).await;
            let mut others: Vec<Reported> = Vec::new();
            for (node, report, age) in self.fresh() {
                others.extend(
                    report
                        .endpoints
                        .into_iter()
                        .map(|endpoint| (node, endpoint, age)),
                );
            }
            self.reachability.probe(&others);
        }
    }

    fn fresh(&self) -> Vec<(NodeId, HealthReport, Duration)> {
        let now = self.site.now();
        let received = lock(&self.received);
        let all = received
            .iter()
            .map(|(node, (report, at))| (*node, report, now.since(*at)));
        all.filter(|(.., age)| *age < REPORT_TTL)
            .map(|(node, report, age)| (node, report.clone(), age))
            .collect()
    }

    /// The problems of all nodes. A silent one keeps those of its keys, which may explain its silence.
    pub(crate) fn problems(&self) -> BTreeMap<NodeId, Vec<Problem>> {
        let now = self.site.now();
        let mut all = BTreeMap::from([(self.site.cluster.node(), self.site.problems())]);
        let alive = self.others_alive();
        for (node, (report, at)) in lock(&self.received).iter() {
            let mut problems = report.problems.clone();
            if now.since(*at) >= REPORT_TTL {
                problems.retain(|problem| problem.aspect == Aspect::Keys && !alive.contains(node));
            }
            all.insert(*node, problems);
        }
        all
    }

    /// Passes the state of the other nodes' networks to this node's health.
    pub(crate) fn compare_interfaces(&self) {
        let own = self.site.cluster.node();
        let now = self.site.cluster.time();
        let mut others = BTreeMap::new();
        let mut drained = BTreeSet::new();
        self.site.cluster.read(|state| {
            // A node that has just started has not reported its faults yet, and one of release 0.4 never does.
            for (id, node) in state.workers() {
                if node.drained.is_some() {
                    drained.insert(id);
                }
                if id != own
                    && node.alive
                    && now.since(node.since) >= REPORT_TTL
                    && state.version().avoids_impaired_nodes()
                {
                    others.insert(id, OtherNode::default());
                }
            }
        });
        for (node, (report, at)) in lock(&self.received).iter() {
            if let Some(other) = others.get_mut(node)
                && self.site.now().since(*at) < REPORT_TTL
            {
                *other = OtherNode {
                    networks: report.networks.clone(),
                    messages: report
                        .problems
                        .iter()
                        .map(|problem| problem.message.clone())
                        .collect(),
                    reported_at: *at,
                };
                // A drained node takes no home, so its routes are no reason to give one up.
                if drained.contains(node) {
                    other.networks.routes.clear();
                }
            }
        }
        *lock(&self.site.health.other_nodes) = others.into_values().collect();
    }

    fn others_alive(&self) -> BTreeSet<NodeId> {
        let own = self.site.cluster.node();
        self.site.cluster.read(|state| {
            state
                .nodes()
                .filter(|(id, node)| node.alive && *id != own)
                .map(|(id, _)| id)
                .collect()
        })
    }

    /// Drops the report of a removed node.
    pub(crate) fn forget(&self, node: NodeId) {
        lock(&self.received).remove(&node);
    }

    /// This node's report; `None` if there is nothing to report.
    pub(crate) fn own(&self) -> Option<HealthReport> {
        let report = HealthReport {
            problems: self.site.problems(),
            endpoints: self.reachability.endpoints(),
            networks: lock(&self.site.health.networks).clone(),
        };
        (report != HealthReport::default()).then_some(report)
    }

    /// Stores another node's report.
    pub(crate) fn receive(&self, from: NodeId, report: HealthReport) {
        lock(&self.received).insert(from, (report, self.site.now()));
        // Calls may be silent, and their move waits for this report.
        if self.site.health.lacks_route.load(Ordering::Relaxed) {
            self.compare_interfaces();
        }
    }

    /// Appends this node's metrics.
    pub(crate) fn write_metrics(&self, out: &mut Encoder) {
        let problems = self.site.problems();
        let help = "0: good; 1: a problem needs attention; 2: the node can't carry calls";
        let mut family = out.gauge("health", help);
        for aspect in Aspect::ALL {
            let of_aspect = problems.iter().filter(|problem| problem.aspect == aspect);
            let level = of_aspect
                .map(|problem| 1 + u8::from(problem.stops_calls()))
                .max()
                .unwrap_or(0);
            family.sample(&[("of", &aspect.name())], level);
        }
        encode! { out;
            /// how far this node's clock is ahead of the majority's
            gauge clock_offset_seconds = self.site.clock_offset_ms() as f64 / 1_000.0;
        }
    }
}

/// A node reports every second.
const REPORT_TTL: Duration = Duration::from_secs(3);
