//! Further threads of a node, in virtual time: each task runs a seeded delay after it is woken. So a thread handles
//! messages, outcomes and lost homes late, and sends late.

use std::future::poll_fn;
use std::sync::Mutex;
use std::task::ready;
use std::time::Duration;

use env::{BoxFuture, Spawn, Task};
use machine::{Instant, Rng};

use crate::world::network::lock;
use crate::world::time::VirtualSpawn;

/// A thread that the scheduler delays now and then.
pub(crate) struct LateThread {
    spawn: VirtualSpawn,
    rng: Mutex<Rng>,
}

/// A task's maximum delay, in milliseconds: longer than a round trip.
const LATE_MS_MAX: u64 = 12;

impl LateThread {
    /// A thread of the same process as `spawn`.
    pub(crate) fn new(spawn: VirtualSpawn, rng: Rng) -> LateThread {
        LateThread {
            spawn,
            rng: Mutex::new(rng),
        }
    }
}

impl Spawn for LateThread {
    fn spawn(&self, name: &'static str, mut task: BoxFuture<'static, ()>) -> Box<dyn Task> {
        let mut rng = lock(&self.rng).fork();
        let mut delay = None;
        let late = poll_fn(move |cx| {
            if delay.is_none() && rng.below(4) == 0 {
                delay = Some(Box::pin(tokio::time::sleep(Duration::from_millis(
                    rng.below(LATE_MS_MAX),
                ))));
            }
            if let Some(sleep) = &mut delay {
                ready!(sleep.as_mut().poll(cx));
            }
            delay = None;
            task.as_mut().poll(cx)
        });
        self.spawn.spawn(name, Box::pin(late))
    }

    fn sleep_until(&self, at: Instant) -> BoxFuture<'static, ()> {
        self.spawn.sleep_until(at)
    }
}
