//! Virtual time: tokio's paused clock, drifting clocks of nodes, and tasks on its one thread.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use env::{BoxFuture, Clock, Spawn, Task};
use machine::{Instant, WallTime};

use crate::world::process::Process;

/// The builder of a runtime with one thread and a paused clock.
pub(crate) fn paused_runtime() -> tokio::runtime::Builder {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_time().start_paused(true);
    builder
}

/// The clock of a world: it does not advance while any task has work to do, and then jumps to the next deadline.
#[derive(Clone, Copy, Debug)]
pub struct VirtualClock {
    start: tokio::time::Instant,
}

/// 64·T1 (RFC 3261 §17).
pub(crate) const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(32);
/// That timeout, and the retransmission of what follows it (T2).
pub(crate) const TRANSACTION: Duration = Duration::from_secs(36);

/// When every world begins: 2026-01-01T00:00:00Z.
pub(crate) const EPOCH: WallTime = WallTime(1_767_225_600_000);

impl VirtualClock {
    /// A clock that reads zero now. Only inside a runtime that started paused.
    pub fn start() -> VirtualClock {
        let clock = VirtualClock {
            start: tokio::time::Instant::now(),
        };
        RUNNING.set(Some((clock, None)));
        LAST_JUMP.set(None);
        clock
    }

    /// Notes the time when the runtime has waited. Asking tokio for each reading takes a twelfth of a world's CPU time.
    pub(crate) fn note_jump() {
        LAST_JUMP.set(Some(tokio::time::Instant::now()));
    }

    fn elapsed(&self) -> Duration {
        LAST_JUMP.get().unwrap_or_else(tokio::time::Instant::now) - self.start
    }

    /// The clock of this thread's world, and the node whose task runs: 0 for the peers and the world itself.
    pub(crate) fn running() -> Option<(VirtualClock, u64)> {
        let (clock, node) = RUNNING.get()?;
        let owner = OWNERS.with_borrow(|owners| owners.get(&tokio::task::try_id()?).copied());
        Some((clock, node.or(owner).unwrap_or(0)))
    }

    /// Waits until a point on this clock.
    pub fn sleep_until(&self, at: Instant) -> tokio::time::Sleep {
        tokio::time::sleep_until(self.start + Duration::from_nanos(at.as_nanos()))
    }
}

impl Clock for VirtualClock {
    fn now(&self) -> Instant {
        Instant::from_nanos(u64::try_from(self.elapsed().as_nanos()).unwrap_or(u64::MAX))
    }

    fn wall(&self) -> WallTime {
        WallTime(EPOCH.0 + i64::try_from(self.elapsed().as_millis()).unwrap_or(0))
    }
}

thread_local! {
    static RUNNING: Cell<Option<(VirtualClock, Option<u64>)>> = const { Cell::new(None) };
    /// The time, if the runtime reports each of its waits.
    static LAST_JUMP: Cell<Option<tokio::time::Instant>> = const { Cell::new(None) };
    /// The nodes of the tasks that were not started through [`Spawn`].
    static OWNERS: RefCell<BTreeMap<tokio::task::Id, u64>> = const { RefCell::new(BTreeMap::new()) };
}

/// Assigns a task to a node, or with 0 to the world, unless it has an owner.
pub(crate) fn assign_task(task: tokio::task::Id, node: u64) {
    OWNERS.with_borrow_mut(|owners| {
        owners.entry(task).or_insert(node);
    });
}

/// A node's own clocks: they follow the world's, too fast or too slow, and the wall clock may jump.
#[derive(Clone, Debug)]
pub struct NodeClock {
    world: Arc<VirtualClock>,
    /// Its drift in parts per million; positive is fast.
    drift_ppm: i64,
    /// The offset of wall-clock time from its jumps, in milliseconds.
    wall_ms: Arc<AtomicI64>,
    /// The node whose code reads it, if any.
    node: Option<u64>,
}

impl NodeClock {
    /// A clock that runs as the world's does.
    pub fn exact(world: Arc<VirtualClock>) -> NodeClock {
        NodeClock {
            world,
            drift_ppm: 0,
            wall_ms: Arc::default(),
            node: None,
        }
    }

    /// Sets the drift, in parts per million.
    #[must_use]
    pub fn drifting(mut self, ppm: i64) -> NodeClock {
        self.drift_ppm = ppm;
        self
    }

    /// The same clock, for the code of a node.
    pub(crate) fn of_node(&self, node: u64) -> NodeClock {
        NodeClock {
            node: Some(node),
            ..self.clone()
        }
    }

    /// Steps the wall clock.
    pub fn jump(&self, by_ms: i64) {
        self.wall_ms.fetch_add(by_ms, Ordering::Relaxed);
    }

    /// This clock's reading when the world's clock reads `at`.
    fn reading(&self, at: Instant) -> Instant {
        if self.drift_ppm == 0 {
            return at;
        }
        let nanos = i128::from(at.as_nanos());
        let reading = nanos + nanos * i128::from(self.drift_ppm) / MILLION;
        Instant::from_nanos(u64::try_from(reading).unwrap_or(0))
    }

    /// The first moment of the world's clock at which this one shows `at` or more.
    pub(crate) fn true_time(&self, at: Instant) -> Instant {
        let nanos = i128::from(at.as_nanos());
        let rate = MILLION + i128::from(self.drift_ppm);
        let exact = (nanos * MILLION + rate - 1) / rate;
        // Division rounds twice; a nanosecond more is never too early.
        Instant::from_nanos(u64::try_from(exact + 1).unwrap_or(u64::MAX))
    }
}

impl Clock for NodeClock {
    fn now(&self) -> Instant {
        // ractor starts its tasks itself, so the log knows an actor's node only by the first clock that it reads.
        if let Some(node) = self.node
            && matches!(RUNNING.get(), Some((_, None)))
            && let Some(task) = tokio::task::try_id()
        {
            assign_task(task, node);
        }
        self.reading(self.world.now())
    }

    fn wall(&self) -> WallTime {
        let drifted = (self.now().as_nanos() / 1_000_000) as i64;
        WallTime(EPOCH.0 + drifted + self.wall_ms.load(Ordering::Relaxed))
    }
}

/// Tasks of a world: they end with the process that spawned them, and pause with it.
#[derive(Clone, Debug)]
pub struct VirtualSpawn {
    /// The clock of the tasks.
    pub clock: Arc<NodeClock>,
    /// The process that owns the tasks.
    pub process: Arc<Process>,
}

struct VirtualTask(tokio::task::AbortHandle);

impl Task for VirtualTask {
    fn abort(&self) {
        self.0.abort();
    }
}

/// A task that is not polled while its process is paused.
struct Pausable {
    process: Arc<Process>,
    task: BoxFuture<'static, ()>,
}

impl Future for Pausable {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if self.process.must_wait(cx.waker()) {
            return Poll::Pending;
        }
        self.process.count_poll();
        as_node(self.process.node(), || self.task.as_mut().poll(cx))
    }
}

/// Runs code whose log lines belong to a node.
pub(crate) fn as_node<T>(node: u64, work: impl FnOnce() -> T) -> T {
    let before = RUNNING.get();
    RUNNING.set(before.map(|(clock, _)| (clock, Some(node))));
    let result = work();
    RUNNING.set(before);
    result
}

impl Spawn for VirtualSpawn {
    fn spawn(&self, _name: &'static str, task: BoxFuture<'static, ()>) -> Box<dyn Task> {
        let handle = tokio::spawn(Pausable {
            process: self.process.clone(),
            task,
        })
        .abort_handle();
        self.process.track_task(handle.clone());
        Box::new(VirtualTask(handle))
    }

    fn sleep_until(&self, at: Instant) -> BoxFuture<'static, ()> {
        Box::pin(self.clock.world.sleep_until(self.clock.true_time(at)))
    }
}

const MILLION: i128 = 1_000_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_sleep_ends_when_the_wrong_clock_shows_its_end_and_no_sooner() {
        let world = Arc::new(VirtualClock::start());
        for ppm in [-10_000, -1, 0, 1, 10_000] {
            let clock = NodeClock::exact(world.clone()).drifting(ppm);
            for at in [1, 999, 1_000_000, 60_000_000_001].map(Instant::from_nanos) {
                let truly = clock.true_time(at);
                assert!(clock.reading(truly) >= at, "{ppm} ppm, {at:?}");
                assert!(
                    clock.reading(truly) <= at + Duration::from_nanos(3),
                    "{ppm} ppm, {at:?}"
                );
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_wall_clock_jumps_and_the_monotonic_clock_does_not() {
        let clock = NodeClock::exact(Arc::new(VirtualClock::start()));
        clock.jump(3_600_000);
        assert_eq!(
            (clock.now(), clock.wall()),
            (Instant::ZERO, WallTime(EPOCH.0 + 3_600_000))
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_halted_process_does_nothing_until_it_resumes() {
        let process = Process::new(1, 1);
        let clock = Arc::new(NodeClock::exact(Arc::new(VirtualClock::start())));
        let spawn = VirtualSpawn {
            clock: clock.clone(),
            process: process.clone(),
        };
        let done = Arc::new(AtomicI64::new(0));
        let noted = done.clone();
        let sleeper = spawn.clone();
        let task = async move {
            sleeper
                .sleep_until(Instant::from_nanos(1_000_000_000))
                .await;
            noted.store(1, Ordering::Relaxed);
        };
        spawn.spawn("sleeper", Box::pin(task));
        tokio::time::sleep(Duration::from_millis(500)).await;
        process.halt();
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert_eq!(
            done.load(Ordering::Relaxed),
            0,
            "its time came while it stood still"
        );
        process.resume();
        tokio::time::sleep(Duration::from_millis(1)).await;
        assert_eq!(done.load(Ordering::Relaxed), 1);
    }
}
