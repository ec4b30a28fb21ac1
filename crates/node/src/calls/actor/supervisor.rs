//! The supervision of one thread's calls and media sessions.
//!
//! A call that fails is restored once from its committed record; after a second failure it is released. A media actor
//! recovers from a panic by itself. If the supervisor itself fails, the root replaces it and all its actors.

use std::sync::{Arc, Mutex, OnceLock};

use ractor::{
    Actor, ActorCell, ActorProcessingErr, ActorRef, ActorRuntime, SpawnErr, SupervisionEvent,
};

use crate::calls::Calls;
use crate::lock;
use crate::observe::metrics::{add, sub};

/// The root and the supervisor of one thread.
#[derive(Default)]
pub(crate) struct Supervisors {
    root: OnceLock<ActorCell>,
    current: Mutex<Option<ActorCell>>,
}

impl Supervisors {
    /// Starts both. Calls can begin from then on.
    pub(crate) fn start(&self, calls: &Arc<Calls>) -> Result<(), SpawnErr> {
        let (root, _) = ActorRuntime::spawn_instant(
            None,
            Root {
                calls: calls.clone(),
            },
            (),
        )?;
        let _ = self.root.set(root.get_cell());
        self.replace(calls, root.get_cell())
    }

    /// Stops all actors of the thread.
    pub(crate) fn stop(&self) {
        lock(&self.current).take();
        if let Some(root) = self.root.get() {
            root.stop(None);
        }
    }

    /// The supervisor for a new call or media session. `None` once the node stops.
    pub(crate) fn current(&self) -> Option<ActorCell> {
        lock(&self.current).clone()
    }

    fn replace(&self, calls: &Arc<Calls>, root: ActorCell) -> Result<(), SpawnErr> {
        let supervisor = CallSupervisor {
            calls: calls.clone(),
        };
        let (supervisor, _) = ActorRuntime::spawn_linked_instant(None, supervisor, (), root)?;
        *lock(&self.current) = Some(supervisor.get_cell());
        Ok(())
    }
}

/// Supervises the [`CallSupervisor`].
struct Root {
    calls: Arc<Calls>,
}

impl Actor for Root {
    type Msg = ();
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<()>, (): ()) -> Result<(), ActorProcessingErr> {
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        me: ActorRef<()>,
        event: SupervisionEvent,
        (): &mut (),
    ) -> Result<(), ActorProcessingErr> {
        let lost = match event {
            SupervisionEvent::ActorFailed(lost, error) => {
                tracing::error!(%error, "a supervisor failed; its calls are restored");
                lost
            }
            SupervisionEvent::ActorTerminated(lost, ..) => lost,
            SupervisionEvent::ActorStarted(_) | SupervisionEvent::ProcessGroupChanged(_) => {
                return Ok(());
            }
        };
        self.calls.supervisors.replace(&self.calls, me.get_cell())?;
        self.calls.supervisor_lost(lost.get_id());
        Ok(())
    }
}

/// Supervises the call actors and media actors of a thread.
struct CallSupervisor {
    calls: Arc<Calls>,
}

impl Actor for CallSupervisor {
    type Msg = ();
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<()>, (): ()) -> Result<(), ActorProcessingErr> {
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        _: ActorRef<()>,
        event: SupervisionEvent,
        (): &mut (),
    ) -> Result<(), ActorProcessingErr> {
        let metrics = &self.calls.site.metrics;
        match event {
            SupervisionEvent::ActorStarted(_) => add(&metrics.actors),
            SupervisionEvent::ActorTerminated(..) => sub(&metrics.actors),
            SupervisionEvent::ActorFailed(actor, error) => {
                sub(&metrics.actors);
                add(&metrics.failed);
                self.calls.failed(actor.get_id(), &error);
            }
            SupervisionEvent::ProcessGroupChanged(_) => {}
        }
        Ok(())
    }
}
