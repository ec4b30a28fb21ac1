//! Tasks and sleeping.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use machine::Instant;

use crate::timer::{BoxedTimer, Timer};

/// A boxed future that may move between threads.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A running task; dropping the handle detaches it.
pub trait Task: Send + Sync {
    /// Ends the task at its next suspension point.
    fn abort(&self);
}

/// Runs a node's tasks on one thread, so that no two of them run at once.
pub trait Spawn: Send + Sync + 'static {
    /// Runs `task`; `name` is for diagnostics.
    fn spawn(&self, name: &'static str, task: BoxFuture<'static, ()>) -> Box<dyn Task>;
    /// Waits until `at` on the node's clock.
    fn sleep_until(&self, at: Instant) -> BoxFuture<'static, ()>;
    /// A timer for a loop that sleeps often.
    fn timer(self: Arc<Self>) -> Box<dyn Timer> {
        Box::new(BoxedTimer {
            spawn: self,
            sleep: None,
        })
    }
    /// Runs work that may take seconds, without holding up the tasks. In virtual time it takes none, and is done at once.
    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send>) {
        work();
    }
    /// Total run time of the tasks so far. In virtual time, work takes none.
    fn busy(&self) -> Duration {
        Duration::ZERO
    }
}
