//! openraft's runtime over the node's seams: tasks through [`env::Spawn`], randomness from the node's generator.

use std::fmt;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use env::{BoxFuture, Spawn};
use futures::FutureExt;
use futures::channel::oneshot;
use openraft::OptionalSend;
use openraft::async_runtime::AsyncRuntime;
use openraft::impls::TokioRuntime;
use rand::SeedableRng;
use rand::rngs::SmallRng;

use super::watch::LazyWatch;

/// The context that the tasks of one node's Raft share. openraft requests tasks and random numbers without identifying
/// the node, so each of its tasks carries this.
pub(super) struct Ambient {
    spawn: Arc<dyn Spawn>,
    rng: Mutex<machine::Rng>,
    /// The message of the first task that panicked: openraft does not detect the end of its own core.
    broken: OnceLock<String>,
}

tokio::task_local! {
    static AMBIENT: Arc<Ambient>;
}

impl Ambient {
    pub(super) fn new(spawn: Arc<dyn Spawn>, rng: machine::Rng) -> Arc<Ambient> {
        Arc::new(Ambient {
            spawn,
            rng: Mutex::new(rng),
            broken: OnceLock::new(),
        })
    }

    /// Starts a task of Raft's.
    pub(super) fn spawn(&self, name: &'static str, task: BoxFuture<'static, ()>) {
        self.spawn.spawn(name, task);
    }

    /// Runs a task that the node can't do without; if it panics, consensus has ended.
    pub(super) async fn watch<T>(
        &self,
        name: &'static str,
        task: impl Future<Output = T>,
    ) -> Option<T> {
        match AssertUnwindSafe(task).catch_unwind().await {
            Ok(value) => Some(value),
            Err(panic) => {
                let message = panic.downcast_ref::<String>().map(String::as_str);
                let message = message
                    .or(panic.downcast_ref::<&str>().copied())
                    .unwrap_or("no reason given");
                // The first one counts; others follow from it.
                let _ = self
                    .broken
                    .set(format!("consensus has ended: {name}: {message}"));
                None
            }
        }
    }

    /// Why consensus has ended, if a task has panicked.
    pub(super) fn broken(&self) -> Option<&str> {
        self.broken.get().map(String::as_str)
    }

    /// Runs a future that may call into openraft.
    pub(super) async fn scope<F: Future>(self: &Arc<Self>, future: F) -> F::Output {
        AMBIENT.scope(self.clone(), future).await
    }
}

/// The runtime of a node's Raft. A value of it is made only where openraft has to block, which a node never
/// asks it to.
#[derive(Debug)]
pub struct Runtime(TokioRuntime);

/// A task ended without giving its value: it panicked or was aborted.
#[derive(Debug)]
pub struct TaskLost;

impl fmt::Display for TaskLost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the task is gone")
    }
}

/// Waits for a task's value.
pub struct Join<T>(oneshot::Receiver<T>);

impl<T> Future for Join<T> {
    type Output = Result<T, TaskLost>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0)
            .poll(cx)
            .map(|value| value.map_err(|_| TaskLost))
    }
}

impl AsyncRuntime for Runtime {
    type JoinError = TaskLost;
    type JoinHandle<T: OptionalSend + 'static> = Join<T>;
    type Sleep = <TokioRuntime as AsyncRuntime>::Sleep;
    type Instant = <TokioRuntime as AsyncRuntime>::Instant;
    type TimeoutError = <TokioRuntime as AsyncRuntime>::TimeoutError;
    type Timeout<R, T: Future<Output = R> + OptionalSend> =
        <TokioRuntime as AsyncRuntime>::Timeout<R, T>;
    type ThreadLocalRng = SmallRng;
    type Mpsc = <TokioRuntime as AsyncRuntime>::Mpsc;
    type Watch = LazyWatch;
    type Oneshot = <TokioRuntime as AsyncRuntime>::Oneshot;
    type Mutex<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::Mutex<T>;

    fn spawn<T>(future: T) -> Join<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        let ambient = AMBIENT.with(Arc::clone);
        let (sender, receiver) = oneshot::channel();
        let task = AMBIENT.scope(ambient.clone(), async move {
            let watched = AMBIENT.with(Arc::clone);
            if let Some(value) = watched.watch("openraft", future).await {
                // The receiver may have been dropped.
                let _ = sender.send(value);
            }
        });
        ambient.spawn.spawn("raft", Box::pin(task));
        Join(receiver)
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        TokioRuntime::sleep(duration)
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        TokioRuntime::sleep_until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(
        duration: Duration,
        future: F,
    ) -> Self::Timeout<R, F> {
        TokioRuntime::timeout(duration, future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(
        deadline: Self::Instant,
        future: F,
    ) -> Self::Timeout<R, F> {
        TokioRuntime::timeout_at(deadline, future)
    }

    fn is_panic(_: &TaskLost) -> bool {
        false
    }

    fn thread_rng() -> SmallRng {
        let seed = AMBIENT.with(|ambient| {
            ambient
                .rng
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .next_u64()
        });
        SmallRng::seed_from_u64(seed)
    }

    fn new(threads: usize) -> Runtime {
        Runtime(TokioRuntime::new(threads))
    }

    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        self.0.block_on(future)
    }
}
