//! The host of a node's deliveries in virtual time. Its tasks pause and die with the node.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use env::{BoxFuture, Clock, Spawn as _};
use sinks::{Client, Host, SinkError, Worker};
use tokio::sync::Notify;

use super::sink::{MemoryClient, MemorySink};
use crate::VirtualSpawn;

/// The host of one process of a node.
pub(super) struct VirtualHost {
    spawn: VirtualSpawn,
    sink: Arc<Mutex<MemorySink>>,
    wake: Arc<Notify>,
}

impl VirtualHost {
    pub(super) fn new(spawn: VirtualSpawn, sink: Arc<Mutex<MemorySink>>) -> VirtualHost {
        VirtualHost {
            spawn,
            sink,
            wake: Arc::default(),
        }
    }
}

impl Host for VirtualHost {
    fn clock(&self) -> &dyn Clock {
        &*self.spawn.clock
    }

    fn spawn(&self, _name: String, work: BoxFuture<'static, ()>) -> io::Result<Box<dyn Worker>> {
        let is_finished = Arc::new(AtomicBool::new(false));
        let worker = VirtualWorker {
            is_finished: is_finished.clone(),
            wake: self.wake.clone(),
        };
        let task = async move {
            work.await;
            is_finished.store(true, Ordering::Relaxed);
        };
        self.spawn.spawn("sink", Box::pin(task));
        Ok(Box::new(worker))
    }

    fn pause(&self, at_most: Duration) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            tokio::select! {
                biased;
                () = self.wake.notified() => {}
                () = self.spawn.sleep_until(self.clock().now() + at_most) => {}
            }
        })
    }

    fn open(&self, _sink: &trunk::Sink, node: u64) -> Result<Box<dyn Client>, SinkError> {
        Ok(Box::new(MemoryClient::open(self.sink.clone(), node)))
    }
}

struct VirtualWorker {
    is_finished: Arc<AtomicBool>,
    wake: Arc<Notify>,
}

impl Worker for VirtualWorker {
    fn wake(&self) {
        self.wake.notify_waiters();
    }

    fn is_finished(&self) -> bool {
        self.is_finished.load(Ordering::Relaxed)
    }
}
