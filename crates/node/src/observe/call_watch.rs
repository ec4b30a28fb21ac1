//! An optional subscription to all calls of the cluster. Publishing never blocks.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::sync::{Arc, Mutex};

use call::{CallRecord, Cdr};
use cluster::shard::CallSummary;

use crate::lock;

/// A change of a call, or of those who take calls.
#[derive(Clone, Debug)]
pub enum CallChange {
    /// The call was admitted or has changed.
    Changed(Arc<CallRecord>),
    /// A call in a shard was admitted or has changed.
    Summary(Arc<CallSummary>),
    /// The call has ended or was rejected; its CDR has this sequence number.
    Recorded(u64, Arc<Cdr>),
    /// A member has another presence, or an agent another activity.
    Presence(Arc<cluster::PresenceChanged>),
}

/// Publishes changes of calls.
#[derive(Debug)]
pub(crate) struct CallWatch<T = CallChange> {
    /// Checked for each change of a call; usually there is no subscriber.
    is_on: AtomicBool,
    to: Mutex<Option<SyncSender<T>>>,
}

impl<T> Default for CallWatch<T> {
    fn default() -> CallWatch<T> {
        CallWatch {
            is_on: AtomicBool::new(false),
            to: Mutex::default(),
        }
    }
}

impl<T> CallWatch<T> {
    /// Subscribes, replacing any earlier subscriber. The stream ends when more than `waiting_max` items are queued, or
    /// when it is dropped.
    pub(crate) fn begin(&self, waiting_max: usize) -> Receiver<T> {
        let (sender, receiver) = sync_channel(waiting_max);
        *lock(&self.to) = Some(sender);
        self.is_on.store(true, Ordering::Release);
        receiver
    }

    pub(crate) fn publish(&self, change: impl FnOnce() -> T) {
        if !self.is_on.load(Ordering::Acquire) {
            return;
        }
        let mut to = lock(&self.to);
        let Some(sender) = &*to else { return };
        if let Err(TrySendError::Full(_) | TrySendError::Disconnected(_)) =
            sender.try_send(change())
        {
            *to = None;
            self.is_on.store(false, Ordering::Release);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_subscriber_is_dropped_and_can_subscribe_again() {
        let watch = CallWatch::default();
        let mut made = 0;
        let mut publish_next = |watch: &CallWatch<u32>| {
            watch.publish(|| {
                made += 1;
                made
            });
        };
        publish_next(&watch);
        let news = watch.begin(2);
        for _ in 0..5 {
            publish_next(&watch);
        }
        assert_eq!(news.iter().collect::<Vec<_>>(), [1, 2], "then it ends");
        let again = watch.begin(2);
        publish_next(&watch);
        // The third item overflowed the queue, and without a subscriber no item is built.
        assert_eq!(again.try_recv(), Ok(4));
    }
}
