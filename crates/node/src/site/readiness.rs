//! The readiness of this node: whether it has started, whether it is stopping, and whether it can commit.

use std::sync::atomic::{AtomicBool, Ordering};

/// The readiness flags of a node.
#[derive(Debug)]
pub(crate) struct Readiness {
    started: AtomicBool,
    writable: AtomicBool,
    draining: AtomicBool,
    drained: AtomicBool,
    leaving: AtomicBool,
    closing: AtomicBool,
}

impl Readiness {
    /// The flags of a node that has not started.
    pub(crate) const fn new() -> Readiness {
        Readiness {
            started: AtomicBool::new(false),
            writable: AtomicBool::new(true),
            draining: AtomicBool::new(false),
            drained: AtomicBool::new(false),
            leaving: AtomicBool::new(false),
            closing: AtomicBool::new(false),
        }
    }

    /// Marks the node as listening at its addresses.
    pub(crate) fn start(&self) {
        self.started.store(true, Ordering::Relaxed);
    }

    /// Marks the node as stopped or fenced.
    pub(crate) fn stop(&self) {
        self.started.store(false, Ordering::Relaxed);
    }

    /// Stops admitting calls; the node exits when its live calls have ended.
    pub(crate) fn drain(&self) {
        self.draining.store(true, Ordering::Relaxed);
    }

    /// Marks the node as being removed from the cluster, and drains it.
    pub(crate) fn leave(&self) {
        self.leaving.store(true, Ordering::Relaxed);
        self.drain();
    }

    /// The reason for not being ready, if the node is being removed.
    pub(crate) fn removal_reason(&self) -> Option<&'static str> {
        self.leaving
            .load(Ordering::Relaxed)
            .then_some("this node is being removed from the cluster")
    }

    /// Sets whether an operator has drained the node and its homes have moved.
    pub(crate) fn set_drained(&self, drained: bool) {
        self.drained.store(drained, Ordering::Relaxed);
    }

    /// Sets whether the node is releasing its own address.
    pub(crate) fn set_closing(&self, closing: bool) {
        self.closing.store(closing, Ordering::Relaxed);
    }

    pub(crate) fn is_closing(&self) -> bool {
        self.closing.load(Ordering::Relaxed)
    }

    /// Sets whether commands are being committed. Returns whether that has changed.
    pub(crate) fn set_writable(&self, writable: bool) -> bool {
        self.writable.swap(writable, Ordering::Relaxed) != writable
    }

    /// Whether the node has started and not stopped.
    pub(crate) fn has_started(&self) -> bool {
        self.started.load(Ordering::Relaxed)
    }

    /// Whether the node is draining before it exits.
    pub(crate) fn is_draining(&self) -> bool {
        self.draining.load(Ordering::Relaxed)
    }

    /// Whether an operator has drained it.
    pub(crate) fn is_drained(&self) -> bool {
        self.drained.load(Ordering::Relaxed)
    }

    /// Whether the node registers with carriers and probes targets.
    pub(crate) fn is_active(&self) -> bool {
        self.has_started() && !self.is_draining()
    }

    /// Whether commands are being committed.
    pub(crate) fn is_writable(&self) -> bool {
        self.writable.load(Ordering::Relaxed)
    }

    /// Whether new calls may begin, as far as the node itself goes.
    pub(crate) fn takes_calls(&self) -> bool {
        self.is_active() && !self.is_drained() && self.is_writable()
    }

    /// Whether a live call may begin another during a drain. The answer of its target needs an open address.
    pub(crate) fn takes_linked_calls(&self) -> bool {
        self.has_started() && self.is_writable() && !self.is_closing()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_begin_between_start_and_drain_while_there_is_a_log() {
        let readiness = Readiness::new();
        assert!(!readiness.takes_calls());
        readiness.start();
        assert!(readiness.takes_calls());
        assert!(readiness.set_writable(false) && !readiness.set_writable(false));
        assert!(!readiness.takes_calls() && readiness.is_active());
        assert!(readiness.set_writable(true));
        readiness.set_drained(true);
        assert!(!readiness.takes_calls() && readiness.is_active());
        readiness.set_drained(false);
        readiness.drain();
        assert!(
            !readiness.takes_calls()
                && !readiness.is_active()
                && readiness.removal_reason().is_none()
        );
        readiness.leave();
        assert_eq!(
            readiness.removal_reason(),
            Some("this node is being removed from the cluster")
        );
    }
}
