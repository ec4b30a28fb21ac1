//! Tracks which sinks this node delivers to, and runs one worker per sink.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cluster::{SinkReport, SinkStep};
use machine::museum::planted;
use machine::{Instant, Machine};
use node::NodeHandle;
use thiserror::Error;
use trunk::{Destination, Name, Sink};

use crate::batch::Batch;
use crate::delivery::{Delivery, Input, Output};
use crate::files::Files;
use crate::{Client, Host, SinkError, Worker};

/// Starts and stops the deliveries of one node.
pub struct Keeper {
    node: NodeHandle,
    host: Arc<dyn Host>,
    tasks: BTreeMap<Name, Task>,
    /// Sinks that other nodes deliver to, and whose local leftovers are finished.
    left: BTreeSet<Name>,
}

/// A delivery under way.
struct Task {
    assignment: Assignment,
    stop: Arc<AtomicBool>,
    worker: Box<dyn Worker>,
}

/// A sink to deliver to, and its incarnation.
#[derive(Clone, PartialEq)]
struct Assignment {
    sink: Arc<Sink>,
    born: u64,
}

impl Keeper {
    /// Protects the records that sinks lack. Call it before old records are removed.
    pub fn new(node: NodeHandle, host: Arc<dyn Host>) -> Keeper {
        let keeper = Keeper {
            node,
            host,
            tasks: BTreeMap::new(),
            left: BTreeSet::new(),
        };
        keeper.protect_undelivered();
        keeper
    }

    /// Follows the cluster state until `stop` is set.
    pub async fn run(mut self, stop: Arc<AtomicBool>) {
        while !stop.load(Ordering::Relaxed) {
            self.reconcile();
            self.protect_undelivered();
            self.host.pause(POLL_INTERVAL).await;
        }
        for task in self.tasks.values() {
            task.end();
        }
        let end = self.host.clock().now() + STOP_TIMEOUT;
        while self.tasks.values().any(|task| !task.worker.is_finished())
            && self.host.clock().now() < end
        {
            self.host.pause(STEP).await;
        }
    }

    /// Protects records from removal until every sink has them, whichever node delivers.
    fn protect_undelivered(&self) {
        let cluster = self.node.cluster();
        let arrived = cluster.read(|state| {
            let sinks = state
                .resources()
                .sinks
                .values()
                .filter(|sink| !sink.is_for_alerts());
            let sinks = sinks.filter_map(|sink| state.sink(&sink.name));
            sinks.map(|progress| progress.delivered).min()
        });
        cluster.cdrs_delivered(arrived.unwrap_or(u64::MAX));
    }

    /// Starts and stops deliveries to match the cluster state.
    fn reconcile(&mut self) {
        let cluster = self.node.cluster();
        let own = cluster.node();
        let (assignments, others) = cluster.read(|state| {
            let mut assignments = BTreeMap::new();
            let mut others = Vec::new();
            for (name, sink) in &state.resources().sinks {
                match (state.deliverer(name), state.sink(name)) {
                    (Some(node), Some(progress)) if node == own => {
                        assignments.insert(
                            name.clone(),
                            Assignment {
                                sink: state.version().sink_in_effect(sink),
                                born: progress.born,
                            },
                        );
                    }
                    _ => others.push(sink.clone()),
                }
            }
            (assignments, others)
        });
        // A stopping task stays listed until it has finished, so that two never deliver to one sink.
        self.tasks.retain(|_, task| !task.worker.is_finished());
        for (name, task) in &self.tasks {
            if assignments.get(name) != Some(&task.assignment) {
                task.end();
            }
        }
        for (name, assignment) in assignments {
            self.left.remove(&name);
            if !self.tasks.contains_key(&name) {
                self.begin(name, assignment);
            }
        }
        for sink in others {
            self.leave(&sink);
        }
    }

    fn begin(&mut self, name: Name, assignment: Assignment) {
        let stop: Arc<AtomicBool> = Arc::default();
        let work = Work {
            node: self.node.clone(),
            host: self.host.clone(),
            assignment: assignment.clone(),
            stop: stop.clone(),
            client: None,
            failure: None,
        };
        match self
            .host
            .spawn(format!("sink {name}"), Box::pin(work.run()))
        {
            Ok(worker) => {
                self.tasks.insert(
                    name,
                    Task {
                        assignment,
                        stop,
                        worker,
                    },
                );
            }
            Err(error) => {
                tracing::warn!(sink = %name, %error, "cannot start the sink's thread, so nothing is delivered")
            }
        }
    }

    fn leave(&mut self, sink: &Sink) {
        if self.tasks.contains_key(&sink.name) || !self.left.insert(sink.name.clone()) {
            return;
        }
        if let Destination::Files { directory } = &sink.to {
            let files = Files::new(directory, &sink.name, self.node.cluster().node().0);
            if let Err(error) = files.leave() {
                let why = error.to_string();
                tracing::warn!(sink = %sink.name, why, "cannot finish a .part file of this node");
            }
        }
    }
}

impl Task {
    fn end(&self) {
        self.stop.store(true, Ordering::Relaxed);
        self.worker.wake();
    }
}

/// The delivery to one sink.
struct Work {
    node: NodeHandle,
    host: Arc<dyn Host>,
    assignment: Assignment,
    stop: Arc<AtomicBool>,
    client: Option<Box<dyn Client>>,
    /// The last failure that was logged.
    failure: Option<String>,
}

impl Work {
    async fn run(mut self) {
        let name = &self.assignment.sink.name;
        let Some(known) = self
            .node
            .cluster()
            .read(|state| state.sink(name).map(|progress| progress.delivered))
        else {
            return;
        };
        let mut delivery = Delivery::start(self.now(), known);
        if planted("sink-backlog-skipped") {
            delivery = Delivery::start(
                self.now(),
                self.node.cluster().read(cluster::State::cdrs_made),
            );
        }
        while !self.stop.load(Ordering::Relaxed) {
            delivery.handle_timeout(self.now());
            while let Some(output) = delivery.poll_output() {
                match output {
                    Output::Deliver { after, max_bytes } => {
                        if let Some(input) = self.deliver(after, max_bytes).await {
                            delivery.handle(self.now(), self.lost(after).unwrap_or(input));
                        }
                    }
                    Output::Reach => delivery.handle(self.now(), self.reach().await),
                    other => self.report(other),
                }
            }
            let due = delivery.poll_timeout().unwrap_or_else(|| self.now());
            self.host.pause(due.since(self.now())).await;
        }
        delivery.end(self.now());
        while let Some(output) = delivery.poll_output() {
            self.report(output);
        }
    }

    fn now(&self) -> Instant {
        self.host.clock().now()
    }

    /// Delivers the records after `after`; `None` if it was stopped while waiting for the right to send.
    async fn deliver(&mut self, after: u64, max_bytes: usize) -> Option<Input> {
        // Without a majority, another node may be the deliverer.
        while !self.node.cluster().may_send() {
            self.host.pause(STEP).await;
            if self.stop.load(Ordering::Relaxed) {
                return None;
            }
        }
        if self.stop.load(Ordering::Relaxed) {
            return None;
        }
        match self.put(after, max_bytes).await {
            Ok(input) => Some(input),
            Err(error) => Some(self.failed(&error.to_string())),
        }
    }

    fn failed(&mut self, why: &str) -> Input {
        match self.client.as_mut().and_then(|client| client.take_limit()) {
            Some(limit) => Input::Limited(clean(why), limit),
            None => Input::Failed(clean(why)),
        }
    }

    /// Whether a new connection has shown that the sink lacks records which it had taken.
    fn lost(&mut self, delivered: u64) -> Option<Input> {
        let newest = self
            .client
            .as_mut()?
            .take_newest()
            .filter(|newest| *newest < delivered)?;
        tracing::warn!(sink = %self.assignment.sink.name, newest, delivered, "the sink has lost records: they are delivered again");
        Some(Input::Lost(newest))
    }

    async fn reach(&mut self) -> Input {
        // The sink was opened by the preceding empty delivery.
        let Some(client) = &mut self.client else {
            return Input::Reached;
        };
        match client.reach().await {
            Ok(()) => Input::Reached,
            Err(error) => Input::Failed(clean(&error.to_string())),
        }
    }

    async fn put(&mut self, after: u64, max_bytes: usize) -> Result<Input, SinkError> {
        let cluster = self.node.cluster();
        let client = match &mut self.client {
            Some(client) => client,
            None => {
                let sink = self
                    .node
                    .open_sink(&self.assignment.sink)
                    .ok_or(UnreadablePassword)?;
                self.client.insert(self.host.open(&sink, cluster.node().0)?)
            }
        };
        let now = self.host.clock().wall();
        let lines = if self.assignment.sink.is_for_alerts() {
            cluster.read(|state| state.alerts_after(after, max_bytes))
        } else if cluster.read(cluster::State::cdrs_made) > after {
            cluster.cdrs_after(after, max_bytes)?
        } else {
            Vec::new()
        };
        let Some(batch) = Batch::new(lines) else {
            client.rest(now)?;
            return Ok(Input::Nothing);
        };
        let result = client.deliver(&batch, now).await;
        if planted("failed-batch-skipped") {
            return Ok(Input::Delivered(batch.last));
        }
        result?;
        Ok(Input::Delivered(batch.last))
    }

    /// Reports to the cluster, and logs changes.
    fn report(&mut self, output: Output) {
        let sink = self.assignment.sink.name.clone();
        let step = match output {
            Output::Deliver { .. } | Output::Reach => return,
            Output::ReportDelivered(number) => {
                if self.failure.take().is_some() {
                    tracing::info!(%sink, "the sink takes call detail records again");
                }
                SinkStep::Delivered(number)
            }
            Output::ReportFailed(why) => {
                if self.failure.as_ref() != Some(&why) {
                    tracing::warn!(%sink, why, "the sink takes no call detail records; they are kept");
                    self.failure = Some(why.clone());
                }
                SinkStep::Failed {
                    why,
                    at: self.host.clock().wall(),
                }
            }
        };
        self.node.cluster().note_sink(SinkReport {
            sink,
            born: self.assignment.born,
            step,
        });
    }
}

/// A sink's error message in one short line.
pub(crate) fn clean(why: &str) -> String {
    let words = why.split(|letter: char| letter.is_whitespace() || letter.is_control());
    let line = words
        .filter(|word| !word.is_empty())
        .collect::<Vec<_>>()
        .join(" ");
    line.chars().take(WHY_MAX).collect()
}

/// The sink's password can't be decrypted.
#[derive(Debug, Error)]
#[error(
    "its password was encrypted under another cluster's secret: apply the sink again, with its password"
)]
struct UnreadablePassword;
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const STEP: Duration = Duration::from_millis(50);
/// The time allowed for running deliveries to finish.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);
const WHY_MAX: usize = 500;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_of_a_sink_is_one_short_line() {
        assert_eq!(clean("500 \r\n<b>no\u{1b}[31m</b>\n"), "500 <b>no [31m</b>");
        assert_eq!(clean(&"é".repeat(600)).chars().count(), 500);
    }
}
