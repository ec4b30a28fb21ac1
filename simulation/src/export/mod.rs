//! CDR export: the production logic on each node, and one sink in memory.
//!
//! I-75: the sink gets every record at least once, in order and unchanged, whichever node dies. The cluster counts as
//! delivered only what the sink has, and after the faults one node delivers.

mod host;
mod sink;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cluster::{CdrFilter, State};
use env::{Clock as _, Spawn as _};
use machine::Instant;
use node::NodeHandle;
use sinks::Supervisor;
use trunk::{BodyFormat, Destination, Name, Resource, Sink, Start};

use self::host::VirtualHost;
use self::sink::MemorySink;
use crate::fault::Injector;
use crate::invariants::Oracle;
use crate::network::lock;
use crate::{Members, Plan, Process, VirtualSpawn, World};

/// The export of a world.
pub(crate) struct Export {
    name: Name,
    sink: Arc<Mutex<MemorySink>>,
    /// The process of each node in which its export was started.
    started: BTreeMap<u64, Arc<Process>>,
}

impl Export {
    /// An empty sink, if the plan has one.
    pub(crate) fn of(plan: &Plan, world: &World) -> Option<Export> {
        plan.deployment.sinks.then(|| Export {
            name: name(),
            sink: Arc::new(Mutex::new(MemorySink::new(plan, world))),
            started: BTreeMap::new(),
        })
    }

    /// Starts the export on nodes that have come up, and checks what has been delivered.
    pub(crate) fn step(&mut self, now: Instant, members: &Members, oracle: &Oracle) {
        for node in members.alive() {
            self.start(members, &node);
            let delivered = self.delivered(&node);
            let stored = lock(&self.sink).newest();
            if delivered > stored {
                oracle.found(
                    now,
                    CLAUSE,
                    format!("{delivered} CDRs count as delivered, and the sink has {stored}"),
                );
            }
        }
        if let Some(found) = lock(&self.sink).take_violation() {
            oracle.found(now, CLAUSE, found);
        }
    }

    fn start(&mut self, members: &Members, node: &NodeHandle) {
        let id = node.cluster().node().0;
        let (process, clock) = members
            .process(id)
            .zip(members.clock(id))
            .expect("a member");
        if self
            .started
            .get(&id)
            .is_some_and(|started| Arc::ptr_eq(started, process))
        {
            return;
        }
        self.started.insert(id, process.clone());
        let spawn = VirtualSpawn {
            clock: clock.clone(),
            process: process.clone(),
        };
        let host = VirtualHost::new(spawn.clone(), self.sink.clone());
        spawn.spawn(
            "sinks",
            Box::pin(Supervisor::new(node.clone(), Arc::new(host)).run(Arc::default())),
        );
    }

    fn delivered(&self, node: &NodeHandle) -> u64 {
        node.cluster().read(|state| {
            state
                .sink(&self.name)
                .map_or(0, |progress| progress.delivered)
        })
    }

    /// The reason why the export is incomplete.
    fn unfinished(&self, node: &NodeHandle) -> Option<String> {
        let made = node.cluster().read(State::cdrs_made);
        let delivered = self.delivered(node);
        let sink = lock(&self.sink);
        if delivered != made {
            return Some(format!(
                "of {made} CDRs the sink has {}, and {delivered} count as delivered",
                sink.newest()
            ));
        }
        (sink.clients() != 1).then(|| format!("{} nodes deliver", sink.clients()))
    }

    /// A record of a node that the sink does not have in the same form.
    fn difference(&self, node: &NodeHandle) -> Option<String> {
        let sink = lock(&self.sink);
        // I-29 reports files that are unreadable or incomplete.
        let written = node.cluster().cdrs(&CdrFilter::default()).ok()?;
        let differing = written
            .iter()
            .find(|cdr| cdr["seq"].as_u64().and_then(|seq| sink.get(seq)) != Some(cdr))?;
        Some(format!(
            "the sink does not have CDR {} as the cluster has it",
            differing["seq"]
        ))
    }
}

/// Waits for the last records, once all calls have ended, and compares the sink with the cluster.
pub(crate) async fn judge(injector: &mut Injector<'_>) {
    let deadline = injector.world.clock.now() + CATCH_UP_MAX;
    while let Some(export) = &injector.export
        && let Some(node) = injector.members.alive().first()
    {
        let now = injector.world.clock.now();
        let unfinished = export.unfinished(node);
        if unfinished.is_none() || now >= deadline {
            if let Some(found) = unfinished.or_else(|| export.difference(node)) {
                injector.oracle.found(now, CLAUSE, found);
            }
            return;
        }
        injector.run_until(now + Duration::from_millis(100)).await;
    }
}

/// The sink as a resource.
pub(crate) fn resource() -> Resource {
    let url = "https://billing.example.net/calls".to_owned();
    let to = Destination::Http {
        url,
        format: BodyFormat::Lines,
        password: None,
        secret: None,
    };
    Resource::Sink(Box::new(Sink {
        name: name(),
        start: Start::First,
        to,
        tls_files: None,
        alerts: None,
    }))
}

fn name() -> Name {
    Name::new("billing").expect("a valid name")
}

const CLAUSE: &str = "I-75 every CDR reaches the sink, in order";
/// A delivery times out after 30 s, and the longest back-off is a minute.
const CATCH_UP_MAX: Duration = Duration::from_secs(95);
