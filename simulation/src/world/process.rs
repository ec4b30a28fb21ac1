//! One simulated process of a node, from its start until it is killed. Each simulated socket, task and handle
//! belongs to a [`Process`] and stops working with it, so that a killed process has no further effects.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::Waker;

use tokio::task::AbortHandle;

/// One simulated process of a node, or that of the peers, which never ends.
#[derive(Debug, Default)]
pub struct Process {
    node: u64,
    number: u64,
    dead: AtomicBool,
    tasks: Mutex<Vec<AbortHandle>>,
    polls: AtomicU64,
    halted: AtomicBool,
    waiting: Mutex<Vec<Waker>>,
}

impl Process {
    /// The process of all callers and callees; it never ends.
    pub fn of_peers() -> Arc<Process> {
        Arc::default()
    }

    /// A node's `number`th process, counted from 1.
    pub fn new(node: u64, number: u64) -> Arc<Process> {
        Arc::new(Process {
            node,
            number,
            ..Process::default()
        })
    }

    /// The node's id; 0 for the peers.
    pub const fn node(&self) -> u64 {
        self.node
    }

    /// Which of the node's processes, from 1; 0 for the peers.
    pub const fn number(&self) -> u64 {
        self.number
    }

    /// How often its tasks were polled.
    pub(crate) fn polls(&self) -> u64 {
        self.polls.load(Ordering::Relaxed)
    }

    pub(crate) fn count_poll(&self) {
        self.polls.fetch_add(1, Ordering::Relaxed);
    }

    /// Whether it has ended.
    pub fn is_over(&self) -> bool {
        self.dead.load(Ordering::Relaxed)
    }

    /// Ends it: its tasks are aborted, its handles do nothing any more.
    pub fn end(&self) {
        self.dead.store(true, Ordering::Relaxed);
        let mut tasks = self.tasks.lock().expect("no holder of this lock panics");
        for task in tasks.drain(..) {
            task.abort();
        }
    }

    /// Stops it, as SIGSTOP stops a process: its tasks do nothing until it continues.
    pub fn halt(&self) {
        self.halted.store(true, Ordering::Relaxed);
    }

    /// Resumes it, and returns the number of tasks that were woken meanwhile.
    pub fn resume(&self) -> usize {
        self.halted.store(false, Ordering::Relaxed);
        let waiting =
            std::mem::take(&mut *self.waiting.lock().expect("no holder of this lock panics"));
        let tasks = waiting.len();
        for waker in waiting {
            waker.wake();
        }
        tasks
    }

    /// Whether it is paused.
    pub fn is_halted(&self) -> bool {
        self.halted.load(Ordering::Relaxed)
    }

    /// Whether a task of it must wait; it is woken when the process continues.
    pub(crate) fn must_wait(&self, waker: &Waker) -> bool {
        if !self.is_halted() {
            return false;
        }
        let mut waiting = self.waiting.lock().expect("no holder of this lock panics");
        if !waiting.iter().any(|known| known.will_wake(waker)) {
            waiting.push(waker.clone());
        }
        true
    }

    /// Registers a task that ends with this process.
    pub(crate) fn track_task(&self, task: AbortHandle) {
        if self.is_over() {
            return task.abort();
        }
        let mut tasks = self.tasks.lock().expect("no holder of this lock panics");
        // Remove finished tasks only now and then.
        if tasks.len() >= PRUNE_FROM && tasks.len().is_power_of_two() {
            tasks.retain(|task| !task.is_finished());
        }
        tasks.push(task);
    }

    /// The number of its unfinished tasks.
    pub(crate) fn tasks(&self) -> usize {
        let tasks = self.tasks.lock().expect("no holder of this lock panics");
        tasks.iter().filter(|task| !task.is_finished()).count()
    }

    /// Whether two processes cannot both have one address: they are on the same host.
    pub(crate) fn shares_host(&self, other: &Process) -> bool {
        self.node == other.node && !other.is_over()
    }
}

const PRUNE_FROM: usize = 64;
