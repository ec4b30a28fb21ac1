//! A sink in memory that behaves like a webhook. While faults last, it is at times slow, fails, hangs, names a limit or
//! loses its acknowledgement. It checks each record as it arrives.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use env::{BoxFuture, Clock as _};
use machine::{Instant, Rng, WallTime};
use serde_json::Value;
use sinks::delivery::Limit;
use sinks::{Batch, Client, SinkError};

use crate::world::network::lock;
use crate::{Plan, Trace, VirtualClock, World};

/// The sink of a world.
pub(super) struct MemorySink {
    clock: Arc<VirtualClock>,
    trace: Arc<Trace>,
    rng: Rng,
    /// The percentage of requests that meet a fault.
    fault_percent: u64,
    calm: Instant,
    /// The records from number 1 on.
    records: Vec<Value>,
    clients: usize,
    violation: Option<String>,
}

/// The outcome of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Stored,
    Slow,
    Refused,
    /// It fails after half of the records.
    Partial,
    AcknowledgementLost,
    RetryAfter,
    TooLarge,
    Hangs,
}

impl MemorySink {
    pub(super) fn new(plan: &Plan, world: &World) -> MemorySink {
        let mut rng = Rng::from_u64(plan.seed ^ SALT);
        MemorySink {
            clock: world.clock.clone(),
            trace: world.trace.clone(),
            fault_percent: 20 + rng.below(50),
            rng,
            calm: plan.calm,
            records: Vec::new(),
            clients: 0,
            violation: None,
        }
    }

    /// The number of its last record.
    pub(super) const fn newest(&self) -> u64 {
        self.records.len() as u64
    }

    /// A record by its number.
    pub(super) fn get(&self, seq: u64) -> Option<&Value> {
        self.records.get(seq.checked_sub(1)? as usize)
    }

    /// The number of open clients.
    pub(super) const fn clients(&self) -> usize {
        self.clients
    }

    /// The first violation since the last call.
    pub(super) const fn take_violation(&mut self) -> Option<String> {
        self.violation.take()
    }

    /// Draws the outcome of a request with this many records, and the time that it takes in each direction.
    fn draw(&mut self, node: u64, records: usize) -> (Outcome, Duration) {
        let now = self.clock.now();
        let is_faulty = now < self.calm + AFTER_CALM && self.rng.below(100) < self.fault_percent;
        let outcome = match self.rng.below(16) {
            _ if !is_faulty => Outcome::Stored,
            0 if now < self.calm => Outcome::Hangs,
            1..3 => Outcome::Refused,
            3..5 => Outcome::Partial,
            5..9 => Outcome::AcknowledgementLost,
            9 => Outcome::RetryAfter,
            10..13 if records > 1 => Outcome::TooLarge,
            _ => Outcome::Slow,
        };
        let one_way = match outcome {
            Outcome::Hangs => sinks::BATCH_TIMEOUT / 2,
            Outcome::Slow => Duration::from_millis(200 + self.rng.below(2_000)),
            _ => Duration::from_millis(1 + self.rng.below(20)),
        };
        self.trace.note(
            now,
            &format!("sink: {records} records of node {node}: {outcome:?}"),
        );
        (outcome, one_way)
    }

    /// Stores the records of a client that has had those up to `acknowledged` acknowledged.
    fn store(&mut self, node: u64, acknowledged: u64, records: &[Value]) {
        let mut previous = acknowledged;
        for record in records {
            let seq = seq_of(record);
            if seq <= previous {
                self.violation.get_or_insert(format!(
                    "node {node} sends CDR {seq} after it has delivered {previous}"
                ));
            } else if seq == self.newest() + 1 {
                self.records.push(record.clone());
            } else if self.get(seq) != Some(record) {
                let found = match self.get(seq) {
                    Some(first) => format!("node {node} sends {record}, which was {first}"),
                    None => format!(
                        "node {node} sends CDR {seq}, and the sink's last is {}",
                        self.newest()
                    ),
                };
                self.violation.get_or_insert(found);
            }
            previous = seq;
        }
    }
}

/// A node's client of the sink.
pub(super) struct MemoryClient {
    sink: Arc<Mutex<MemorySink>>,
    node: u64,
    /// The last record whose acknowledgement it has received.
    acknowledged: u64,
    limit: Option<Limit>,
}

impl MemoryClient {
    pub(super) fn open(sink: Arc<Mutex<MemorySink>>, node: u64) -> MemoryClient {
        lock(&sink).clients += 1;
        MemoryClient {
            sink,
            node,
            acknowledged: 0,
            limit: None,
        }
    }

    /// Sends JSON lines; a probe has none.
    async fn request(&mut self, lines: &[u8]) -> Result<(), SinkError> {
        let records: Result<Vec<Value>, _> = serde_json::Deserializer::from_slice(lines)
            .into_iter()
            .collect();
        let records = records.map_err(|error| error.to_string())?;
        let (outcome, one_way) = lock(&self.sink).draw(self.node, records.len());
        tokio::time::sleep(one_way).await;
        let stored = match outcome {
            Outcome::Stored | Outcome::Slow | Outcome::AcknowledgementLost => records.len(),
            Outcome::Partial => records.len() / 2,
            Outcome::Refused | Outcome::RetryAfter | Outcome::TooLarge | Outcome::Hangs => 0,
        };
        lock(&self.sink).store(self.node, self.acknowledged, &records[..stored]);
        tokio::time::sleep(one_way).await;
        self.limit = match outcome {
            Outcome::RetryAfter if !records.is_empty() => {
                Some(Limit::Pause(Duration::from_secs(3)))
            }
            Outcome::TooLarge => Some(Limit::Size(lines.len())),
            _ => None,
        };
        if !matches!(outcome, Outcome::Stored | Outcome::Slow) {
            return Err(format!("{outcome:?}").into());
        }
        self.acknowledged = records.last().map_or(self.acknowledged, seq_of);
        Ok(())
    }
}

impl Client for MemoryClient {
    fn deliver<'a>(
        &'a mut self,
        batch: &'a Batch,
        _now: WallTime,
    ) -> BoxFuture<'a, Result<(), SinkError>> {
        Box::pin(self.request(batch.as_lines()))
    }

    fn probe(&mut self) -> BoxFuture<'_, Result<(), SinkError>> {
        Box::pin(self.request(&[]))
    }

    fn take_limit(&mut self) -> Option<Limit> {
        self.limit.take()
    }
}

impl Drop for MemoryClient {
    fn drop(&mut self) {
        lock(&self.sink).clients -= 1;
    }
}

fn seq_of(record: &Value) -> u64 {
    record["seq"].as_u64().unwrap_or(0)
}

/// The sink's faults outlast the others by this, because many calls end only then.
const AFTER_CALM: Duration = Duration::from_secs(8);
/// Separates the sink's random stream from all others.
const SALT: u64 = 0x51AC_0CD2_0000_0075;
