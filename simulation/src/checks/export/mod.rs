//! CDR export: the production logic on each node, and one sink in memory.
//!
//! I-75: the sink gets every record at least once, in order and unchanged, whichever node dies. The cluster counts as
//! delivered only what the sink has, and after the faults one node delivers.

mod host;
mod sink;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use cluster::{CdrFilter, State};
use env::Spawn as _;
use machine::Instant;
use node::NodeHandle;
use sinks::Supervisor;
use trunk::Name;

use self::host::VirtualHost;
use self::sink::MemorySink;
use crate::checks::Clause;
use crate::checks::oracle::Oracle;
use crate::world::network::lock;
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
            name: crate::world::plan::sink_name(),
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
                    Clause::Exported,
                    format!("{delivered} CDRs count as delivered, and the sink has {stored}"),
                );
            }
        }
        if let Some(found) = lock(&self.sink).take_violation() {
            oracle.found(now, Clause::Exported, found);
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
    pub(crate) fn unfinished(&self, node: &NodeHandle) -> Option<String> {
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
    pub(crate) fn difference(&self, node: &NodeHandle) -> Option<String> {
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
