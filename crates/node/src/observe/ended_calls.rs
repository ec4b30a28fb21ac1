//! A subscription to the calls that end on this node. Publishing never blocks: a slow subscriber misses some.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, OnceLock};

use call::{CallRecord, Cdr};

use crate::lock;
use crate::observe::encoder::Encoder;

/// A call that has ended.
#[derive(Clone, Debug)]
pub struct EndedCall {
    /// Its CDR.
    pub cdr: Arc<Cdr>,
    /// Its last record; `None` if it was never admitted.
    pub record: Option<Arc<CallRecord>>,
}

/// Delivery counters of the subscription.
#[derive(Debug, Default)]
pub struct DeliveryCounts {
    /// Calls that reached their destination.
    pub delivered: AtomicU64,
    /// Calls that were dropped.
    pub lost: AtomicU64,
}

/// The subscriber's side of the subscription.
#[derive(Debug)]
pub struct Subscription {
    /// The calls. It never ends while the node is there.
    pub calls: Receiver<EndedCall>,
    /// The delivery counters.
    pub counts: Arc<DeliveryCounts>,
}

/// Publishes ended calls to the subscriber, if there is one.
#[derive(Debug, Default)]
pub(crate) struct EndedCalls {
    listener: OnceLock<SyncSender<EndedCall>>,
    /// Calls that have ended in a shard, until the main group has made their CDRs.
    expected: Mutex<VecDeque<Arc<CallRecord>>>,
    counts: Arc<DeliveryCounts>,
}

impl EndedCalls {
    /// Subscribes to ended calls. There is at most one subscriber.
    pub(crate) fn listen(&self, waiting_max: usize) -> Subscription {
        let (sender, calls) = sync_channel(waiting_max);
        let _ = self.listener.set(sender);
        Subscription {
            calls,
            counts: self.counts.clone(),
        }
    }

    /// A call has ended in a shard.
    pub(crate) fn expect(&self, record: &Arc<CallRecord>) {
        if self.listener.get().is_some() {
            lock(&self.expected).push_back(record.clone());
        }
    }

    /// A call has ended. `record` is that of the call which ended last.
    pub(crate) fn publish(&self, cdr: &Arc<Cdr>, record: Option<&Arc<CallRecord>>) {
        let Some(listener) = self.listener.get() else {
            return;
        };
        let record = record
            .filter(|record| record.id == cdr.id.original())
            .cloned()
            .or_else(|| {
                let mut expected = lock(&self.expected);
                // CDRs arrive in the order in which the calls ended, so earlier entries got their CDR in another way.
                let at = expected.iter().position(|record| record.id == cdr.id)?;
                expected.drain(..=at).next_back()
            });
        let ended = EndedCall {
            cdr: cdr.clone(),
            record,
        };
        if listener.try_send(ended).is_err() {
            self.counts.lost.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Appends the delivery counters.
    pub(crate) fn write(&self, out: &mut Encoder) {
        let help = "ended calls for the collector of `trace.otlp`, by outcome";
        let mut family = out.counter("otlp_calls_total", help);
        family.sample(&[("outcome", &"delivered")], &self.counts.delivered);
        family.sample(&[("outcome", &"lost")], &self.counts.lost);
    }
}
