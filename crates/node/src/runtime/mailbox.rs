//! A queue from one thread to another. Its reader is woken once per burst rather than once per item.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use env::{Clock, Spawn};
use machine::Instant;
use tokio::sync::Notify;

use crate::lock;

/// The items queued for another thread, in order.
pub(crate) struct Mailbox<T> {
    clock: Arc<dyn Clock>,
    queue: Mutex<VecDeque<(Instant, T)>>,
    /// Wakes a task on the writer's thread, which runs after all that is ready there.
    posted: Notify,
    /// That task wakes the reader through this.
    wake_reader: Notify,
}

/// The backlog of a reader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Lag {
    /// The number of queued items.
    pub(crate) items: usize,
    /// The age of the oldest item.
    pub(crate) oldest: Duration,
}

/// The number of items taken before yielding to the tasks that they woke.
const BURST: usize = 64;
/// An empty queue keeps the memory for this many items.
const ROOM_KEPT: usize = 4 * BURST;

impl<T: Send + 'static> Mailbox<T> {
    /// Creates an empty mailbox without a reader.
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Arc<Mailbox<T>> {
        Arc::new(Mailbox {
            clock,
            queue: Mutex::default(),
            posted: Notify::new(),
            wake_reader: Notify::new(),
        })
    }

    /// Starts the reader: each item posted on the thread `from` is passed to `take` on the thread `to`.
    pub(crate) fn open(
        self: &Arc<Self>,
        from: &dyn Spawn,
        to: &dyn Spawn,
        take: impl Fn(T) + Send + 'static,
    ) {
        let this = self.clone();
        let wake = async move {
            loop {
                this.posted.notified().await;
                this.wake_reader.notify_one();
            }
        };
        from.spawn("bell", Box::pin(wake));
        to.spawn("mailbox", Box::pin(self.clone().read(take)));
    }

    /// Adds an item.
    pub(crate) fn post(&self, item: T) {
        self.post_within(usize::MAX, item);
    }

    /// Adds an item unless `items_max` are queued already. Returns whether it was added.
    pub(crate) fn post_within(&self, items_max: usize, item: T) -> bool {
        let now = self.clock.now();
        let mut queue = lock(&self.queue);
        let before = queue.len();
        if before >= items_max {
            return false;
        }
        queue.push_back((now, item));
        drop(queue);
        if before == 0 {
            self.posted.notify_one();
        } else if before == BURST {
            // A long burst: both threads work on it at once.
            self.wake_reader.notify_one();
        }
        true
    }

    /// The reader's backlog.
    pub(crate) fn lag(&self) -> Lag {
        let queue = lock(&self.queue);
        let oldest = queue
            .front()
            .map_or(Duration::ZERO, |(at, _)| self.clock.now().since(*at));
        Lag {
            items: queue.len(),
            oldest,
        }
    }

    async fn read(self: Arc<Self>, take: impl Fn(T) + Send) {
        let mut burst = Vec::with_capacity(BURST);
        loop {
            {
                let mut queue = lock(&self.queue);
                let count = queue.len().min(BURST);
                burst.extend(queue.drain(..count).map(|(_, item)| item));
                if queue.is_empty() {
                    // Items can be large, so the room of a backlog is given back.
                    queue.shrink_to(ROOM_KEPT);
                }
            }
            if burst.is_empty() {
                self.wake_reader.notified().await;
            } else {
                for item in burst.drain(..) {
                    take(item);
                }
                tokio::task::yield_now().await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SystemClock;
    use crate::world::{CallThread, TokioSpawn};

    #[tokio::test]
    async fn bursts_of_every_length_reach_the_other_thread_whole_and_in_order() {
        let clock = Arc::new(SystemClock::start());
        let other = CallThread::start(1, clock.clone()).expect("a thread");
        let (sender, mut receiver) = tokio::sync::mpsc::unbounded_channel();
        let mailbox = Mailbox::new(clock.clone());
        let take = move |item: usize| {
            let _ = sender.send((item, std::thread::current().id()));
        };
        mailbox.open(&TokioSpawn::new(clock), &*other.spawn(), take);
        for length in 1..=3 * BURST {
            for item in 0..length {
                mailbox.post(item);
            }
            for expected in 0..length {
                let next = tokio::time::timeout(Duration::from_secs(20), receiver.recv()).await;
                let (item, thread) = next.expect("the reader is woken").expect("it goes on");
                assert_eq!(item, expected);
                assert_ne!(thread, std::thread::current().id());
            }
        }
    }

    #[tokio::test]
    async fn the_memory_of_a_backlog_is_freed_once_it_is_read() {
        let clock = Arc::new(SystemClock::start());
        let mailbox = Mailbox::new(clock.clone());
        for item in 0..10_000 {
            mailbox.post(item);
        }
        let spawn = TokioSpawn::new(clock);
        mailbox.open(&spawn, &spawn, drop);
        while mailbox.lag().items > 0 {
            tokio::task::yield_now().await;
        }
        assert!(lock(&mailbox.queue).capacity() < 1_000);
    }

    #[tokio::test(start_paused = true)]
    async fn an_unread_mailbox_is_bounded_and_reports_lag() {
        let mailbox = Mailbox::new(Arc::new(SystemClock::start()));
        assert_eq!(
            [1, 2, 3].map(|item| mailbox.post_within(2, item)),
            [true, true, false]
        );
        tokio::time::advance(Duration::from_millis(70)).await;
        mailbox.post(4);
        assert_eq!(
            mailbox.lag(),
            Lag {
                items: 3,
                oldest: Duration::from_millis(70)
            }
        );
    }
}
