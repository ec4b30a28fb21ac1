//! The timers and I/O of a party actor. Each runs as a task and returns its result to the actor as a message, so the
//! actor's handler never waits.

use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use env::Task;
use futures::FutureExt as _;
use ractor::ActorRef;
use tracing::Instrument as _;
use trunk::Party;

use super::actor::{Event, Msg};
use super::services::Services;

/// A running timer, DNS look-up, transaction or commit. Dropping it cancels the task.
pub(super) struct Operation {
    id: u64,
    task: Box<dyn Task>,
}

impl Operation {
    /// Whether a result belongs to this operation. A cancelled one may have posted its result already.
    pub(super) fn is(&self, id: u64) -> bool {
        self.id == id
    }
}

impl Drop for Operation {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Starts the operations of one actor.
pub(super) struct Operations {
    services: Arc<Services>,
    party: Party,
    actor: ActorRef<Msg>,
    last_id: u64,
}

impl Operations {
    pub(super) fn new(services: Arc<Services>, party: Party, actor: ActorRef<Msg>) -> Operations {
        Operations {
            services,
            party,
            actor,
            last_id: 0,
        }
    }

    pub(super) fn party(&self) -> &Party {
        &self.party
    }

    pub(super) fn services(&self) -> &Arc<Services> {
        &self.services
    }

    /// Runs `work`. If it panics, the actor fails.
    pub(super) fn start(
        &mut self,
        work: impl Future<Output = Event> + Send + 'static,
    ) -> Operation {
        self.last_id += 1;
        let id = self.last_id;
        let actor = self.actor.clone();
        let task = AssertUnwindSafe(work).catch_unwind().map(move |result| {
            let msg = result.map_or(Msg::Panicked, |event| Msg::Completed(id, Box::new(event)));
            // An actor that has stopped needs no result.
            let _ = actor.send_message(msg);
        });
        Operation {
            id,
            task: self.services.site().spawn("party", task.in_current_span()),
        }
    }
}
