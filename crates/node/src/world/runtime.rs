//! Tasks and timers on tokio, and randomness from the operating system.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::thread::JoinHandle;
use std::time::Duration;

use env::{BoxFuture, Entropy, Spawn, Task, Timer};
use machine::Instant;
use rand::TryRng;
use rand::rngs::SysRng;
use syscall::ThreadClock;
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;
use tokio::time::Sleep;

use crate::world::clock::SystemClock;

/// Spawns tasks on one tokio runtime, from any thread.
#[derive(Clone, Debug)]
pub struct TokioSpawn {
    runtime: Handle,
    clock: Arc<SystemClock>,
    /// The CPU clock of the runtime's thread.
    work: Option<ThreadClock>,
}

impl TokioSpawn {
    /// On the current runtime and its thread; sleeps by `clock`.
    pub fn new(clock: Arc<SystemClock>) -> TokioSpawn {
        TokioSpawn {
            runtime: Handle::current(),
            clock,
            work: ThreadClock::current().ok(),
        }
    }
}

struct TokioTask(tokio::task::AbortHandle);

impl Task for TokioTask {
    fn abort(&self) {
        self.0.abort();
    }
}

struct TokioTimer {
    clock: Arc<SystemClock>,
    sleep: Pin<Box<Option<Sleep>>>,
}

impl Timer for TokioTimer {
    fn set(&mut self, at: Option<Instant>) {
        let sleep = at.map(|at| tokio::time::sleep_until(self.clock.to_tokio(at)));
        self.sleep.set(sleep);
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        match self.sleep.as_mut().as_pin_mut() {
            Some(sleep) => sleep.poll(cx),
            None => Poll::Pending,
        }
    }
}

impl Spawn for TokioSpawn {
    fn spawn(&self, _name: &'static str, task: BoxFuture<'static, ()>) -> Box<dyn Task> {
        Box::new(TokioTask(self.runtime.spawn(task).abort_handle()))
    }

    fn sleep_until(&self, at: Instant) -> BoxFuture<'static, ()> {
        Box::pin(tokio::time::sleep_until(self.clock.to_tokio(at)))
    }

    fn timer(self: Arc<Self>) -> Box<dyn Timer> {
        Box::new(TokioTimer {
            clock: self.clock.clone(),
            sleep: Box::pin(None),
        })
    }

    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send>) {
        drop(self.runtime.spawn_blocking(work));
    }

    fn busy(&self) -> Duration {
        // CPU time rather than time awake: if the thread waits for a core, another thread would not get one either.
        self.work
            .and_then(|clock| clock.used().ok())
            .unwrap_or_default()
    }
}

/// A worker thread for calls, with a runtime of its own. Dropped, it ends, and its tasks with it.
pub struct CallThread {
    spawn: Arc<TokioSpawn>,
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl CallThread {
    /// Starts a thread; `number` is part of its name.
    ///
    /// # Errors
    /// The thread can't be created.
    pub fn start(number: usize, clock: Arc<SystemClock>) -> io::Result<CallThread> {
        // It waits for no socket, and without epoll it takes no system call to wake one that is awake.
        let runtime = Builder::new_current_thread().enable_time().build()?;
        let (keep, ended) = oneshot::channel();
        let (sender, receiver) = std::sync::mpsc::channel();
        let run = async move {
            // `start` waits for this.
            let _ = sender.send(Arc::new(TokioSpawn::new(clock)));
            ended.await
        };
        let thread = std::thread::Builder::new().name(format!("banyan-calls-{number}"));
        let thread = thread.spawn(move || {
            let _ = runtime.block_on(run);
        })?;
        let spawn = receiver.recv().map_err(io::Error::other)?;
        Ok(CallThread {
            spawn,
            running: Some((keep, thread)),
        })
    }

    /// The spawner of this thread's tasks.
    pub fn spawn(&self) -> Arc<dyn Spawn> {
        self.spawn.clone()
    }
}

impl Drop for CallThread {
    fn drop(&mut self) {
        if let Some((keep, thread)) = self.running.take() {
            drop(keep);
            // A panic of the thread has already been reported.
            let _ = thread.join();
        }
    }
}

/// The operating system's generator.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemEntropy;

impl Entropy for SystemEntropy {
    fn fill(&self, out: &mut [u8]) {
        // Without randomness, tags and nonces could be guessed, so the node must not run.
        SysRng
            .try_fill_bytes(out)
            .expect("the system has a working random source");
    }
}
