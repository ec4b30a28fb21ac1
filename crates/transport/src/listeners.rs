//! The listening sockets, which outlive their accept tasks until their address has left the machine.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use env::Listener;

use crate::lock;

/// A listener, shared with its accept task.
pub(crate) type SharedListener = Arc<Mutex<Box<dyn Listener>>>;

/// The open listeners.
#[derive(Default)]
pub(crate) struct Listeners(Mutex<Vec<SharedListener>>);

impl Listeners {
    pub(crate) fn insert(&self, listener: Box<dyn Listener>) -> SharedListener {
        let listener = Arc::new(Mutex::new(listener));
        lock(&self.0).push(listener.clone());
        listener
    }

    /// The listeners at these addresses drop further connection attempts.
    pub(crate) fn ignore_attempts(&self, is_ours: impl Fn(SocketAddr) -> bool) {
        for listener in lock(&self.0).iter() {
            let mut listener = lock(listener);
            if is_ours(listener.local()) {
                listener.ignore_attempts();
            }
        }
    }

    /// Closes the listeners at these addresses, once their tasks have ended.
    pub(crate) fn remove(&self, is_ours: impl Fn(SocketAddr) -> bool) {
        lock(&self.0).retain(|listener| !is_ours(lock(listener).local()));
    }
}
