//! A timer for a loop that sleeps for every call, which need not allocate each time.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use machine::Instant;

use crate::spawn::{BoxFuture, Spawn};

/// A reusable timer, from [`Spawn::timer`].
pub trait Timer: Send {
    /// Replaces the deadline on the node's clock. With `None` the timer wakes no task.
    fn set(&mut self, at: Option<Instant>);
    /// Ready once the deadline has passed.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()>;
}

impl dyn Timer {
    /// Waits until `at`, as [`Spawn::sleep_until`] does.
    pub fn sleep_until(&mut self, at: Instant) -> impl Future<Output = ()> + Send + Unpin + '_ {
        self.set(Some(at));
        Sleep(self)
    }
}

struct Sleep<'a>(&'a mut dyn Timer);

impl Future for Sleep<'_> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.0.poll(cx)
    }
}

impl Drop for Sleep<'_> {
    fn drop(&mut self) {
        self.0.set(None);
    }
}

/// A timer that makes a new sleep for each deadline.
pub(crate) struct BoxedTimer<S: ?Sized> {
    pub(crate) spawn: Arc<S>,
    pub(crate) sleep: Option<BoxFuture<'static, ()>>,
}

impl<S: Spawn + ?Sized> Timer for BoxedTimer<S> {
    fn set(&mut self, at: Option<Instant>) {
        self.sleep = at.map(|at| self.spawn.sleep_until(at));
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        match &mut self.sleep {
            Some(sleep) => sleep.as_mut().poll(cx),
            None => Poll::Pending,
        }
    }
}
