//! Tracks which sinks this node delivers to, and runs one worker per sink.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use node::NodeHandle;
use trunk::{Destination, Name, Sink};

use crate::files::Files;
use crate::task::{Assignment, DeliveryTask};
use crate::{Host, Worker};

/// Starts and stops the deliveries of one node.
pub struct Supervisor {
    node: NodeHandle,
    host: Arc<dyn Host>,
    tasks: BTreeMap<Name, TaskHandle>,
    /// Sinks that other nodes deliver to, and whose local leftovers are finished.
    cleaned_up: BTreeSet<Name>,
}

/// A running [`DeliveryTask`].
struct TaskHandle {
    assignment: Assignment,
    stop: Arc<AtomicBool>,
    worker: Box<dyn Worker>,
}

impl Supervisor {
    /// Protects the records that sinks lack. Call it before old records are removed.
    pub fn new(node: NodeHandle, host: Arc<dyn Host>) -> Supervisor {
        let supervisor = Supervisor {
            node,
            host,
            tasks: BTreeMap::new(),
            cleaned_up: BTreeSet::new(),
        };
        supervisor.protect_undelivered();
        supervisor
    }

    /// Follows the cluster state until `stop` is set.
    pub async fn run(mut self, stop: Arc<AtomicBool>) {
        while !stop.load(Ordering::Relaxed) {
            self.reconcile();
            self.protect_undelivered();
            self.host.pause(POLL_INTERVAL).await;
        }
        for task in self.tasks.values() {
            task.request_stop();
        }
        let deadline = self.host.clock().now() + STOP_TIMEOUT;
        while self.tasks.values().any(|task| !task.worker.is_finished())
            && self.host.clock().now() < deadline
        {
            self.host.pause(STOP_POLL_INTERVAL).await;
        }
    }

    /// Protects records from removal until every sink has them, whichever node delivers.
    fn protect_undelivered(&self) {
        let cluster = self.node.cluster();
        let delivered = cluster.read(|state| {
            let sinks = state
                .resources()
                .sinks
                .values()
                .filter(|sink| !sink.is_for_alerts());
            let sinks = sinks.filter_map(|sink| state.sink(&sink.name));
            sinks.map(|progress| progress.delivered).min()
        });
        cluster.cdrs_delivered(delivered.unwrap_or(u64::MAX));
    }

    /// Starts and stops deliveries to match the cluster state.
    fn reconcile(&mut self) {
        let cluster = self.node.cluster();
        let own = cluster.node();
        let (assignments, others) = cluster.read(|state| {
            let mut assignments = BTreeMap::new();
            let mut others = Vec::new();
            for (name, sink) in &state.resources().sinks {
                match (state.deliverer(name), state.sink(name)) {
                    (Some(node), Some(progress)) if node == own => {
                        assignments.insert(
                            name.clone(),
                            Assignment {
                                sink: state.version().sink_in_effect(sink),
                                born: progress.born,
                            },
                        );
                    }
                    _ => others.push(sink.clone()),
                }
            }
            (assignments, others)
        });
        // A stopping task stays listed until it has finished, so that two never deliver to one sink.
        self.tasks.retain(|_, task| !task.worker.is_finished());
        for (name, task) in &self.tasks {
            if assignments.get(name) != Some(&task.assignment) {
                task.request_stop();
            }
        }
        for (name, assignment) in assignments {
            self.cleaned_up.remove(&name);
            if !self.tasks.contains_key(&name) {
                self.start_task(name, assignment);
            }
        }
        for sink in others {
            self.clean_up(&sink);
        }
    }

    fn start_task(&mut self, name: Name, assignment: Assignment) {
        let stop: Arc<AtomicBool> = Arc::default();
        let task = DeliveryTask::new(
            self.node.clone(),
            self.host.clone(),
            assignment.clone(),
            stop.clone(),
        );
        match self
            .host
            .spawn(format!("sink {name}"), Box::pin(task.run()))
        {
            Ok(worker) => {
                self.tasks.insert(
                    name,
                    TaskHandle {
                        assignment,
                        stop,
                        worker,
                    },
                );
            }
            Err(error) => {
                tracing::warn!(sink = %name, %error, "cannot start the sink's thread, so nothing is delivered")
            }
        }
    }

    /// Finishes this node's open files of a sink that another node delivers to, once.
    fn clean_up(&mut self, sink: &Sink) {
        if self.tasks.contains_key(&sink.name) || !self.cleaned_up.insert(sink.name.clone()) {
            return;
        }
        if let Destination::Files { directory } = &sink.to {
            let files = Files::new(directory, &sink.name, self.node.cluster().node().0);
            if let Err(error) = files.finish_own_parts() {
                let why = error.to_string();
                tracing::warn!(sink = %sink.name, why, "cannot finish a .part file of this node");
            }
        }
    }
}

impl TaskHandle {
    fn request_stop(&self) {
        self.stop.store(true, Ordering::Relaxed);
        self.worker.wake();
    }
}

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The time allowed for running deliveries to finish.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);
