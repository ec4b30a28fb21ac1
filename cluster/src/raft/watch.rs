//! openraft's watch channels: tokio's, without the notification while no receiver waits.
//!
//! openraft publishes its metrics and progress in several channels at each step, and few of them are awaited. tokio
//! takes eight locks for each notification, also if there is no task to wake.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use openraft::rt::watch::{RecvError, SendError, Watch, WatchReceiver, WatchSender};
use openraft::{OptionalSend, OptionalSync};
use tokio::sync::watch;

/// The kind of channel.
pub struct LazyWatch;

impl Watch for LazyWatch {
    type Sender<T: OptionalSend + OptionalSync> = Sender<T>;
    type Receiver<T: OptionalSend + OptionalSync> = Receiver<T>;
    type Ref<'a, T: OptionalSend + 'a> = watch::Ref<'a, T>;

    fn channel<T: OptionalSend + OptionalSync>(value: T) -> (Sender<T>, Receiver<T>) {
        let sender = Sender {
            inner: watch::Sender::new(value),
            counts: Arc::default(),
        };
        let receiver = sender.subscribe();
        (sender, receiver)
    }
}

/// The sending half.
pub struct Sender<T> {
    inner: watch::Sender<T>,
    counts: Arc<Counts>,
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        Sender {
            inner: self.inner.clone(),
            counts: self.counts.clone(),
        }
    }
}

impl<T: OptionalSend + OptionalSync> WatchSender<LazyWatch, T> for Sender<T> {
    fn send(&self, value: T) -> Result<(), SendError<T>> {
        if self.inner.is_closed() {
            return Err(SendError(value));
        }
        self.send_if_modified(|current| {
            *current = value;
            true
        });
        Ok(())
    }

    fn send_if_modified<F: FnOnce(&mut T) -> bool>(&self, modify: F) -> bool {
        let mut is_modified = false;
        self.inner.send_if_modified(|current| {
            is_modified = modify(current);
            if is_modified && self.counts.waiting.load(Ordering::SeqCst) == 0 {
                self.counts.unnotified.fetch_add(1, Ordering::SeqCst);
                return false;
            }
            is_modified
        });
        is_modified
    }

    fn borrow_watched(&self) -> watch::Ref<'_, T> {
        self.inner.borrow()
    }

    fn subscribe(&self) -> Receiver<T> {
        Receiver {
            seen: self.counts.unnotified.load(Ordering::SeqCst),
            inner: self.inner.subscribe(),
            counts: self.counts.clone(),
        }
    }
}

/// The receiving half.
pub struct Receiver<T> {
    inner: watch::Receiver<T>,
    counts: Arc<Counts>,
    /// The number of unnotified changes that `inner` accounts for.
    seen: u64,
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        Receiver {
            inner: self.inner.clone(),
            counts: self.counts.clone(),
            seen: self.seen,
        }
    }
}

impl<T: OptionalSend + OptionalSync> WatchReceiver<LazyWatch, T> for Receiver<T> {
    async fn changed(&mut self) -> Result<(), RecvError> {
        let _waiting = Waiting::begin(&self.counts);
        // A sender decides under the value's lock. So it has counted its change by now, or it will find this waiter.
        let unnotified = {
            let _lock = self.inner.borrow();
            self.counts.unnotified.load(Ordering::SeqCst)
        };
        if unnotified != self.seen {
            self.seen = unnotified;
            self.inner.mark_changed();
        }
        self.inner.changed().await.map_err(|_| RecvError(()))
    }

    fn borrow_watched(&self) -> watch::Ref<'_, T> {
        self.inner.borrow()
    }

    fn borrow_and_update(&mut self) -> watch::Ref<'_, T> {
        let value = self.inner.borrow_and_update();
        self.seen = self.counts.unnotified.load(Ordering::SeqCst);
        value
    }
}

#[derive(Default)]
struct Counts {
    /// The receivers that are in `changed`.
    waiting: AtomicUsize,
    /// The changes that were made while there was none.
    unnotified: AtomicU64,
}

/// Counts a waiting receiver until its future completes or is dropped.
struct Waiting<'a>(&'a Counts);

impl Waiting<'_> {
    fn begin(counts: &Counts) -> Waiting<'_> {
        counts.waiting.fetch_add(1, Ordering::SeqCst);
        Waiting(counts)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.waiting.fetch_sub(1, Ordering::SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use openraft::async_runtime::AsyncRuntime;
    use openraft::impls::TokioRuntime;

    use super::*;

    /// What a channel's users observe in five steps, which are the octal digits of `script`.
    fn observe<W: Watch>(script: u32) -> Vec<String> {
        let (sender, mut receiver) = W::channel(0);
        let mut other = receiver.clone();
        let mut seen = Vec::new();
        for step in 0..5 {
            match (script >> (3 * step)) & 7 {
                0 => sender.send(step).unwrap(),
                1 => seen.push(sender.send_if_different(0).to_string()),
                2 => seen.push(format!("{:?}", receiver.changed().now_or_never())),
                3 => seen.push(receiver.borrow_and_update().to_string()),
                4 => receiver = sender.subscribe(),
                5 => other = receiver.clone(),
                6 => std::mem::swap(&mut receiver, &mut other),
                _ => {
                    let mut changed = Box::pin(receiver.changed());
                    if changed.as_mut().now_or_never().is_none() {
                        sender.send(step).unwrap();
                        seen.push(format!("{:?}", changed.now_or_never()));
                    }
                }
            }
        }
        drop(sender);
        seen.push(format!("{:?}", receiver.changed().now_or_never()));
        seen
    }

    #[test]
    fn a_lazy_watch_behaves_as_tokios_in_every_order_of_steps() {
        for script in 0..=0o77777 {
            let expected = observe::<<TokioRuntime as AsyncRuntime>::Watch>(script);
            assert_eq!(observe::<LazyWatch>(script), expected, "{script:o}");
        }
    }
}
