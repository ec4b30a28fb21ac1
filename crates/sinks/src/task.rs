//! The task that delivers to one sink: it carries out what [`Delivery`] decides.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cluster::{SinkReport, SinkStep};
use machine::museum::planted;
use machine::{Instant, Machine};
use node::NodeHandle;
use thiserror::Error;
use trunk::Sink;

use crate::batch::Batch;
use crate::delivery::{Delivery, Input, Output};
use crate::{Client, Host, SinkError};

/// The delivery to one sink.
pub(crate) struct DeliveryTask {
    node: NodeHandle,
    host: Arc<dyn Host>,
    assignment: Assignment,
    stop: Arc<AtomicBool>,
    client: Option<Box<dyn Client>>,
    /// The last failure that was logged.
    failure: Option<String>,
}

impl DeliveryTask {
    pub(crate) fn new(
        node: NodeHandle,
        host: Arc<dyn Host>,
        assignment: Assignment,
        stop: Arc<AtomicBool>,
    ) -> DeliveryTask {
        DeliveryTask {
            node,
            host,
            assignment,
            stop,
            client: None,
            failure: None,
        }
    }

    /// Delivers until `stop` is set.
    pub(crate) async fn run(mut self) {
        let name = &self.assignment.sink.name;
        let Some(delivered) = self
            .node
            .cluster()
            .read(|state| state.sink(name).map(|progress| progress.delivered))
        else {
            // The sink was deleted before this task started.
            return;
        };
        let mut delivery = Delivery::start(self.now(), delivered);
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
                            delivery.handle(self.now(), self.detect_loss(after).unwrap_or(input));
                        }
                    }
                    Output::Probe { delivered } => {
                        let input = self.probe().await;
                        delivery.handle(self.now(), self.detect_loss(delivered).unwrap_or(input));
                    }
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
            self.host.pause(QUORUM_POLL_INTERVAL).await;
            if self.stop.load(Ordering::Relaxed) {
                return None;
            }
        }
        if self.stop.load(Ordering::Relaxed) {
            return None;
        }
        match self.send_batch(after, max_bytes).await {
            Ok(input) => Some(input),
            Err(error) => Some(self.failure_input(&error.to_string())),
        }
    }

    fn failure_input(&mut self, why: &str) -> Input {
        match self.client.as_mut().and_then(|client| client.take_limit()) {
            Some(limit) => Input::Limited(one_line(why), limit),
            None => Input::Failed(one_line(why)),
        }
    }

    /// Whether the last request has shown that the sink lacks records which it had taken.
    fn detect_loss(&mut self, delivered: u64) -> Option<Input> {
        let newest = self
            .client
            .as_mut()?
            .take_newest()
            .filter(|newest| *newest < delivered)?;
        Some(Input::Lost(newest))
    }

    async fn probe(&mut self) -> Input {
        // The sink was opened by the preceding empty delivery.
        let Some(client) = &mut self.client else {
            return Input::Reachable;
        };
        match client.probe().await {
            Ok(()) => Input::Reachable,
            Err(error) => Input::Failed(one_line(&error.to_string())),
        }
    }

    async fn send_batch(&mut self, after: u64, max_bytes: usize) -> Result<Input, SinkError> {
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
            client.on_idle(now)?;
            return Ok(Input::NoRecords);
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
            Output::Deliver { .. } | Output::Probe { .. } => return,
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
            Output::ReportLost { after, up_to } => {
                tracing::warn!(%sink, newest = after, delivered = up_to, "the sink has lost records: they are delivered again");
                SinkStep::Failed {
                    why: format!(
                        "the sink has lost the records {} to {up_to}: those that the cluster still has are delivered again",
                        after + 1
                    ),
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

/// A sink to deliver to, and its incarnation.
#[derive(Clone, PartialEq)]
pub(crate) struct Assignment {
    pub(crate) sink: Arc<Sink>,
    pub(crate) born: u64,
}

/// The sink's password can't be decrypted.
#[derive(Debug, Error)]
#[error(
    "its password was encrypted under another cluster's secret: apply the sink again, with its password"
)]
struct UnreadablePassword;

/// A sink's error message in one short line.
pub(crate) fn one_line(why: &str) -> String {
    let words = why.split(|letter: char| letter.is_whitespace() || letter.is_control());
    let line = words
        .filter(|word| !word.is_empty())
        .collect::<Vec<_>>()
        .join(" ");
    line.chars().take(ERROR_CHARS_MAX).collect()
}

/// The interval at which a node without a quorum checks whether it may send again.
const QUORUM_POLL_INTERVAL: Duration = Duration::from_millis(50);
const ERROR_CHARS_MAX: usize = 500;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_of_a_sink_is_one_short_line() {
        assert_eq!(
            one_line("500 \r\n<b>no\u{1b}[31m</b>\n"),
            "500 <b>no [31m</b>"
        );
        assert_eq!(one_line(&"é".repeat(600)).chars().count(), 500);
    }
}
