//! Metrics of queues for Prometheus. They count the visits in the CDRs of the calls that have ended on this node.

use std::collections::BTreeMap;
use std::fmt::Write;

use call::{Cdr, QueueId, QueueOutcome, WAIT_BOUNDS_MS};
use trunk::{Name, Resources};

use crate::observe::metrics::header;
use crate::observe::traffic::Histogram;

/// The visits to all queues.
#[derive(Debug, Default)]
pub(crate) struct QueueMetrics {
    queues: BTreeMap<(QueueId, Option<Name>), Visits>,
}

#[derive(Debug, Default)]
struct Visits {
    outcomes: [u64; QueueOutcome::ALL.len()],
    answered_after: Histogram<{ WAIT_BOUNDS_MS.len() }>,
}

impl QueueMetrics {
    /// Counts a call that ended here.
    pub(crate) fn add(&mut self, cdr: &Cdr) {
        for visit in cdr.queues.iter() {
            let Some(outcome) = visit.outcome else {
                continue;
            };
            let key = (visit.queue.clone(), visit.name.clone());
            let visits = self.queues.entry(key).or_default();
            visits.outcomes[outcome as usize] += 1;
            if outcome == QueueOutcome::Answered {
                visits.answered_after.add(&WAIT_BOUNDS_MS, visit.wait_ms);
            }
        }
    }

    /// Appends the metrics of existing queues, and drops those of deleted trunks and flows.
    pub(crate) fn write(&mut self, out: &mut String, resources: &Resources) {
        self.queues.retain(|(queue, _), _| {
            resources.trunks.contains_key(&queue.trunk) && resources.flows.contains_key(&queue.flow)
        });
        header(
            out,
            "queue_calls_total",
            "callers that have left each queue, by outcome",
            "counter",
        );
        for ((queue, queue_name), visits) in &self.queues {
            let labels = labels(queue, queue_name.as_ref());
            for (outcome, count) in QueueOutcome::ALL.iter().zip(visits.outcomes) {
                let outcome = outcome.word();
                let _ = writeln!(
                    out,
                    "banyan_queue_calls_total{{{labels},outcome=\"{outcome}\"}} {count}"
                );
            }
        }
        let name = "queue_wait_seconds";
        header(
            out,
            name,
            "the wait of each queue's answered callers",
            "histogram",
        );
        for ((queue, queue_name), visits) in &self.queues {
            visits.answered_after.write(
                out,
                name,
                &labels(queue, queue_name.as_ref()),
                &WAIT_BOUNDS_MS,
            );
        }
    }
}

/// Names of resources need no escapes.
fn labels(queue: &QueueId, name: Option<&Name>) -> String {
    let name = name.map_or_else(String::new, |name| format!(",queue=\"{name}\""));
    format!(
        "trunk=\"{}\",flow=\"{}\",step=\"{}\"{name}",
        queue.trunk,
        queue.flow,
        queue.step_number()
    )
}
