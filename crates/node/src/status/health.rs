//! The problems of all nodes, and their endpoints for probes.
//!
//! A node that has either sends `HEALTH` beside each status report, followed by lines of text: `problem ASPECT 0|1 MESSAGE`
//! and `probe ADDRESS 0|1 INTERFACE`. Lines of a newer release are skipped.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use call::NodeId;
use machine::Instant;

use crate::lock;
use crate::observe::metrics::header;
use crate::site::Site;
use crate::site::health::{Aspect, Problem};
use crate::status::reachability::{Endpoint, PROBE_EVERY, Reachability, Reported};

/// Exchanges health reports with the other nodes.
pub(crate) struct HealthReports {
    site: Arc<Site>,
    reachability: Reachability,
    received: Mutex<BTreeMap<NodeId, (HealthReport, Instant)>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct HealthReport {
    problems: Vec<Problem>,
    endpoints: Vec<Endpoint>,
}

impl HealthReports {
    pub(crate) fn new(site: Arc<Site>) -> HealthReports {
        HealthReports { reachability: Reachability::new(site.clone()), site, received: Mutex::default() }
    }

    /// Probes the other nodes, for as long as this one runs.
    pub(crate) async fn probe(&self) {
        if !self.reachability.start() {
            return;
        }
        loop {
            self.site.world.spawn.sleep_until(self.site.now().next_tick(PROBE_EVERY)).await;
            let mut others: Vec<Reported> = Vec::new();
            for (node, report, age) in self.fresh() {
                others.extend(report.endpoints.into_iter().map(|endpoint| (node, endpoint, age)));
            }
            self.reachability.probe(&others);
        }
    }

    fn fresh(&self) -> Vec<(NodeId, HealthReport, Duration)> {
        let now = self.site.now();
        let mut received = lock(&self.received);
        received.retain(|_, (_, at)| now.since(*at) < FRESH);
        received.iter().map(|(node, (report, at))| (*node, report.clone(), now.since(*at))).collect()
    }

    /// The problems of this node, and of each other node that has reported recently.
    pub(crate) fn problems(&self) -> BTreeMap<NodeId, Vec<Problem>> {
        let others = self.fresh().into_iter().map(|(node, report, _)| (node, report.problems));
        others.chain([(self.site.cluster.node(), self.site.problems())]).collect()
    }

    /// The frame for the other nodes; `None` if there is nothing to report.
    pub(crate) fn frame(&self) -> Option<Vec<u8>> {
        let report =
            HealthReport { problems: self.site.problems(), endpoints: self.reachability.endpoints() };
        (report != HealthReport::default()).then(|| write(&report))
    }

    /// Stores the body of another node's frame.
    pub(crate) fn receive(&self, from: NodeId, bytes: &[u8]) {
        lock(&self.received).insert(from, (read(bytes), self.site.now()));
    }

    /// Appends this node's metrics.
    pub(crate) fn write_metrics(&self, out: &mut String) {
        let problems = self.site.problems();
        header(
            out,
            "health",
            "0: good; 1: a problem needs attention; 2: the node can't carry calls",
            "gauge",
        );
        for aspect in Aspect::ALL {
            let of_aspect = problems.iter().filter(|problem| problem.aspect == aspect);
            let level = of_aspect.map(|problem| 1 + u8::from(problem.stops_calls)).max().unwrap_or(0);
            let _ = writeln!(out, "banyan_health{{of=\"{}\"}} {level}", aspect.name());
        }
        header(out, "clock_offset_seconds", "how far this node's clock is ahead of the majority's", "gauge");
        let _ = writeln!(out, "banyan_clock_offset_seconds {}", self.site.clock_offset_ms() as f64 / 1_000.0);
    }
}

fn write(report: &HealthReport) -> Vec<u8> {
    let mut text = String::new();
    for Problem { aspect, stops_calls, message } in &report.problems {
        let message = message.replace('\n', " ");
        let _ = writeln!(text, "problem {} {} {message}", aspect.name(), u8::from(*stops_calls));
    }
    for Endpoint { interface, at, reaches } in &report.endpoints {
        let _ = writeln!(text, "probe {at} {} {interface}", u8::from(*reaches));
    }
    [&[HEALTH], text.as_bytes()].concat()
}

fn read(bytes: &[u8]) -> HealthReport {
    let mut report = HealthReport::default();
    for line in String::from_utf8_lossy(bytes).lines() {
        match line.splitn(4, ' ').collect::<Vec<_>>()[..] {
            ["problem", name, flag, message] => {
                if let Some(aspect) = Aspect::ALL.into_iter().find(|aspect| aspect.name() == name) {
                    report.problems.push(Problem {
                        aspect,
                        stops_calls: flag == "1",
                        message: message.to_owned(),
                    });
                }
            }
            ["probe", at, flag, interface] => {
                if let Ok(at) = at.parse() {
                    report.endpoints.push(Endpoint {
                        interface: interface.to_owned(),
                        at,
                        reaches: flag == "1",
                    });
                }
            }
            _ => {}
        }
    }
    report
}

/// The frame kind.
pub(crate) const HEALTH: u8 = 28;
/// A node reports every second.
const FRESH: Duration = Duration::from_secs(3);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_is_read_back_and_unknown_lines_are_skipped() {
        let message = "eth0 has no link".to_owned();
        let report = HealthReport {
            problems: vec![Problem { aspect: Aspect::Interface, stops_calls: true, message }],
            endpoints: vec![Endpoint {
                interface: String::new(),
                at: "[2001:db8::1]:40000".parse().unwrap(),
                reaches: false,
            }],
        };
        let frame = write(&report);
        assert_eq!(&frame[1..], b"problem interface 1 eth0 has no link\nprobe [2001:db8::1]:40000 0 \n");
        assert_eq!(read(&[&frame[1..], b"problem fan 1 stands\nprobe x 1 a\nnew\n\xff"].concat()), report);
    }
}
