//! Metrics of queues for Prometheus. They count the visits in the CDRs of the calls that have ended on this node.

use std::collections::BTreeMap;

use call::{Cdr, QueueId, QueueOutcome, WAIT_BOUNDS_MS};
use trunk::{Name, Resources};

use crate::observe::encoder::{Encoder, Label};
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
    pub(crate) fn write(&mut self, out: &mut Encoder, resources: &Resources) {
        self.queues.retain(|(queue, _), _| {
            resources.trunks.contains_key(&queue.trunk) && resources.flows.contains_key(&queue.flow)
        });
        let help = "callers that have left each queue, by outcome";
        let mut family = out.counter("queue_calls_total", help);
        for ((queue, name), visits) in &self.queues {
            let step = queue.step_number();
            for (outcome, count) in QueueOutcome::ALL.iter().zip(visits.outcomes) {
                let outcome = outcome.word();
                let mut labels = labels(queue, &step, name.as_ref());
                labels.push(("outcome", &outcome));
                family.sample(&labels, count);
            }
        }
        let help = "the wait of each queue's answered callers";
        let mut family = out.histogram("queue_wait_seconds", help);
        for ((queue, name), Visits { answered_after, .. }) in &self.queues {
            let step = queue.step_number();
            let labels = labels(queue, &step, name.as_ref());
            answered_after.write(&mut family, &labels, &WAIT_BOUNDS_MS);
        }
    }
}

fn labels<'a>(queue: &'a QueueId, step: &'a u32, name: Option<&'a Name>) -> Vec<Label<'a>> {
    let QueueId { trunk, flow, .. } = queue;
    let mut labels: Vec<Label<'a>> = vec![("trunk", trunk), ("flow", flow), ("step", step)];
    if let Some(name) = name {
        labels.push(("queue", name));
    }
    labels
}
