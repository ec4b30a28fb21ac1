//! Passes what the groups apply to the node. Outcomes of calls go through the router, and changes of shards wake their tasks.

use std::sync::{Arc, Mutex, OnceLock, Weak};

use record::{CallId, CallRecord};
use tokio::sync::Notify;
use tokio::sync::futures::Notified;

use super::ShardId;
use super::member::lock;
use super::router::Router;
use crate::command::{Batch, Command, Outcome};
use crate::replica::Applied;
use crate::state::Delta;

/// The listener for all groups of a node. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Listeners(Arc<Shared>);

struct Shared {
    node: Mutex<Box<dyn Applied>>,
    /// Of a node that puts calls into shards.
    router: OnceLock<Weak<Mutex<Router>>>,
    wake: Notify,
}

impl Listeners {
    pub(crate) fn new(node: Box<dyn Applied>) -> Listeners {
        Listeners(Arc::new(Shared {
            node: Mutex::new(node),
            router: OnceLock::new(),
            wake: Notify::new(),
        }))
    }

    /// Passes the outcomes of all calls through this router.
    pub(super) fn attach(&self, router: &Arc<Mutex<Router>>) {
        self.0.router.get_or_init(|| Arc::downgrade(router));
    }

    fn route(&self, work: impl FnOnce(&mut Router)) {
        if let Some(router) = self.0.router.get().and_then(Weak::upgrade) {
            work(&mut lock(&router));
        }
    }

    /// Wakes the tasks of the shards.
    pub(super) fn wake(&self) {
        self.0.wake.notify_waiters();
    }

    /// Waits for the next [`Listeners::wake`].
    pub(super) fn woken(&self) -> Notified<'_> {
        self.0.wake.notified()
    }

    /// A group has applied a batch of this node's.
    pub(super) fn applied(&self, batch: &Batch, mut outcomes: Vec<Outcome>) {
        self.route(|router| {
            for (command, outcome) in batch.commands.iter().zip(&mut outcomes) {
                if let Command::Call {
                    call,
                    home,
                    epoch,
                    command,
                } = command
                {
                    let applied = std::mem::replace(outcome, Outcome::Elsewhere);
                    let routed = router.applied(
                        ShardId(batch.shard),
                        (*home, *epoch, *call),
                        command,
                        applied,
                    );
                    *outcome = routed.map_or(Outcome::Elsewhere, Outcome::Call);
                }
            }
        });
        lock(&self.0.node).outcomes(batch, outcomes);
    }

    /// Like `applied`, but the outcomes are unknown.
    pub(super) fn lost(&self, batch: &Batch) {
        let mut batch = batch.clone();
        self.route(|router| {
            batch.commands.retain(|command| match command {
                Command::Call {
                    call,
                    home,
                    epoch,
                    command,
                } => router.lost(ShardId(batch.shard), (*home, *epoch, *call), command),
                _ => true,
            });
        });
        lock(&self.0.node).unknown(&batch);
    }

    /// This node has read the frozen calls of one of its homes.
    pub(super) fn frozen_calls_read(&self) {
        lock(&self.0.node).frozen_calls_read();
    }

    /// Calls of this node's have ended in a shard.
    pub(super) fn ended(&self, records: &[Arc<CallRecord>]) {
        for record in records {
            lock(&self.0.node).ended(record);
        }
    }
}

impl Applied for Listeners {
    fn outcomes(&mut self, batch: &Batch, outcomes: Vec<Outcome>) {
        self.applied(batch, outcomes);
    }

    fn deltas(&mut self, index: u64, deltas: &[Delta]) {
        if deltas
            .iter()
            .any(|delta| matches!(delta, Delta::HomeMoved { .. }))
        {
            self.route(Router::forget_lost_homes);
        }
        for delta in deltas {
            if let Delta::Decided(decision) = delta {
                self.route(|router| router.decided(decision));
            }
        }
        if deltas.iter().any(|delta| matches!(delta, Delta::Shards)) {
            self.route(Router::retry);
            self.wake();
        }
        lock(&self.0.node).deltas(index, deltas);
    }

    fn queue_turn(&mut self, call: CallId) {
        lock(&self.0.node).queue_turn(call);
    }

    fn replaced(&mut self, index: u64) {
        self.route(Router::forget_lost_homes);
        self.wake();
        lock(&self.0.node).replaced(index);
    }

    fn unknown(&mut self, batch: &Batch) {
        self.lost(batch);
    }

    fn fenced(&mut self) {
        lock(&self.0.node).fenced();
    }
}
