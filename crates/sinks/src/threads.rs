//! The production host: one thread for the supervisor and one for each sink. Its futures block their thread, and are never
//! pending.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use env::{BoxFuture, Clock};
use futures::FutureExt as _;
use machine::WallTime;
use node::NodeHandle;
use trunk::Sink;

use crate::batch::Batch;
use crate::delivery::Limit;
use crate::{BlockingSink, Client, Host, SinkError, Supervisor, Worker};

/// The environment of deliveries.
#[derive(Clone)]
pub struct Options {
    /// The time.
    pub clock: Arc<dyn Clock>,
    /// The CAs for webhooks' certificates, in PEM form.
    pub authorities: Arc<[u8]>,
}

/// The deliveries of one node. They end when this is dropped, which takes about a second at most.
pub struct Deliveries {
    stop: Arc<AtomicBool>,
    supervisor: Option<JoinHandle<()>>,
}

impl Deliveries {
    /// Starts the supervisor on a thread of its own.
    ///
    /// # Errors
    /// The thread can't be created.
    pub fn start(node: NodeHandle, options: Options) -> io::Result<Deliveries> {
        let stop: Arc<AtomicBool> = Arc::default();
        let work = Supervisor::new(node, Arc::new(Threads(options))).run(stop.clone());
        let supervisor = thread::Builder::new()
            .name("banyan-sinks".to_owned())
            .spawn(move || run_to_completion(work))?;
        Ok(Deliveries {
            stop,
            supervisor: Some(supervisor),
        })
    }
}

impl Drop for Deliveries {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(supervisor) = self.supervisor.take() {
            supervisor.thread().unpark();
            // A panic of the thread needs no further handling.
            let _ = supervisor.join();
        }
    }
}

struct Threads(Options);

impl Host for Threads {
    fn clock(&self) -> &dyn Clock {
        &*self.0.clock
    }

    fn spawn(&self, name: String, work: BoxFuture<'static, ()>) -> io::Result<Box<dyn Worker>> {
        let thread = thread::Builder::new().name(name).spawn(move || {
            node::world::lower_thread_priority();
            run_to_completion(work);
        })?;
        Ok(Box::new(thread))
    }

    fn pause(&self, timeout: Duration) -> BoxFuture<'_, ()> {
        Box::pin(async move { thread::park_timeout(timeout) })
    }

    fn open(&self, sink: &Sink, node: u64) -> Result<Box<dyn Client>, SinkError> {
        let client = crate::open(sink, node, &self.0.authorities)?;
        Ok(Box::new(BlockingClient(client)))
    }
}

impl Worker for JoinHandle<()> {
    fn wake(&self) {
        self.thread().unpark();
    }

    fn is_finished(&self) -> bool {
        JoinHandle::is_finished(self)
    }
}

struct BlockingClient(Box<dyn BlockingSink>);

impl Client for BlockingClient {
    fn deliver<'a>(
        &'a mut self,
        batch: &'a Batch,
        now: WallTime,
    ) -> BoxFuture<'a, Result<(), SinkError>> {
        Box::pin(async move { self.0.deliver(batch, now) })
    }

    fn probe(&mut self) -> BoxFuture<'_, Result<(), SinkError>> {
        Box::pin(async move { self.0.probe() })
    }

    fn on_idle(&mut self, now: WallTime) -> Result<(), SinkError> {
        self.0.on_idle(now)
    }

    fn take_newest(&mut self) -> Option<u64> {
        self.0.take_newest()
    }

    fn take_limit(&mut self) -> Option<Limit> {
        self.0.take_limit()
    }
}

/// Runs work without an executor, since the clients of PostgreSQL and Kafka enter their own.
fn run_to_completion(work: impl Future<Output = ()>) {
    work.now_or_never()
        .expect("the futures of this host are never pending");
}
