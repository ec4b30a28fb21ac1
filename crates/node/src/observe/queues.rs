//! Metrics of queues for Prometheus. They count the visits in the CDRs of the calls that have ended on this node.

use std::collections::BTreeMap;
use std::fmt::Write;

use call::{Cdr, QueueId, QueueOutcome, WAIT_BOUNDS_MS};
use trunk::Resources;

use crate::observe::metrics::header;
use crate::observe::traffic::Histogram;

/// The visits to all queues.
#[derive(Debug, Default)]
pub(crate) struct QueueMetrics {
    queues: BTreeMap<QueueId, Visits>,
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
            let visits = self.queues.entry(visit.queue.clone()).or_default();
            visits.outcomes[outcome as usize] += 1;
            if outcome == QueueOutcome::Answered {
                visits.answered_after.add(&WAIT_BOUNDS_MS, visit.wait_ms);
            }
        }
    }

    /// Appends the metrics of existing queues, and drops those of deleted trunks and flows.
    pub(crate) fn write(&mut self, out: &mut String, resources: &Resources) {
        self.queues.retain(|queue, _| {
            resources.trunks.contains_key(&queue.trunk) && resources.flows.contains_key(&queue.flow)
        });
        header(
            out,
            "queue_calls_total",
            "callers that have left each queue, by outcome",
            "counter",
        );
        for (queue, visits) in &self.queues {
            let labels = labels(queue);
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
        for (queue, visits) in &self.queues {
            visits
                .answered_after
                .write(out, name, &labels(queue), &WAIT_BOUNDS_MS);
        }
    }
}

/// Names of resources need no escapes.
fn labels(queue: &QueueId) -> String {
    format!(
        "trunk=\"{}\",flow=\"{}\",step=\"{}\"",
        queue.trunk,
        queue.flow,
        queue.step_number()
    )
}
