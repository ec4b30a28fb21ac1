//! The seam between the export logic and what it runs on: threads and real sinks, or the simulation's tasks and models.

use std::io;
use std::time::Duration;

use env::{BoxFuture, Clock};
use machine::WallTime;
use trunk::Sink;

use crate::batch::Batch;
use crate::delivery::Limit;

/// The error of a sink's client. Each kind of sink has its own type, whose text gives the operator the cause and a remedy.
pub type SinkError = Box<dyn std::error::Error + Send + Sync>;

/// The environment of one node's deliveries.
pub trait Host: Send + Sync + 'static {
    /// The node's clock.
    fn clock(&self) -> &dyn Clock;

    /// Runs `work` concurrently. It awaits only futures of this host and of its clients.
    ///
    /// # Errors
    /// The thread can't be created.
    fn spawn(&self, name: String, work: BoxFuture<'static, ()>) -> io::Result<Box<dyn Worker>>;

    /// Waits until the calling worker is woken, or `timeout` has passed. It may return earlier.
    fn pause(&self, timeout: Duration) -> BoxFuture<'_, ()>;

    /// Opens a sink whose passwords are decrypted.
    ///
    /// # Errors
    /// Its settings can't be used.
    fn open(&self, sink: &Sink, node: u64) -> Result<Box<dyn Client>, SinkError>;
}

/// Work that a host runs.
pub trait Worker: Send + Sync {
    /// Ends its current or next pause.
    fn wake(&self);

    /// Whether it has ended.
    fn is_finished(&self) -> bool;
}

/// The client of one sink.
pub trait Client: Send {
    /// Writes records. After `Ok` all are durable in the sink; after an error it may have any of them.
    fn deliver<'a>(
        &'a mut self,
        batch: &'a Batch,
        now: WallTime,
    ) -> BoxFuture<'a, Result<(), SinkError>>;

    /// Probes the sink.
    fn probe(&mut self) -> BoxFuture<'_, Result<(), SinkError>>;

    /// Finishes completed work while no record waits.
    ///
    /// # Errors
    /// The next delivery would fail.
    fn on_idle(&mut self, _now: WallTime) -> Result<(), SinkError> {
        Ok(())
    }

    /// The number of the sink's newest record, once after each event in which it may have lost some, if it can report that.
    fn take_newest(&mut self) -> Option<u64> {
        None
    }

    /// The limit that the sink named with its last failure.
    fn take_limit(&mut self) -> Option<Limit>;
}
