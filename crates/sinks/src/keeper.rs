//! The thread that tracks which sinks this node delivers to, and one delivery thread per sink.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use cluster::{SinkReport, SinkStep};
use env::Clock;
use machine::{Instant, Machine};
use node::NodeHandle;
use trunk::{Destination, Name, Sink};

use crate::batch::Batch;
use crate::delivery::{Delivery, Input, Output};
use crate::files::Files;
use crate::{Door, open};

/// The environment of deliveries.
#[derive(Clone)]
pub struct Options {
    /// The time.
    pub clock: Arc<dyn Clock>,
    /// The CAs for webhooks' certificates, in PEM form.
    pub authorities: Arc<[u8]>,
}

/// The deliveries of one node. They end when this is dropped, which takes `GOODBYE` at most.
pub struct Deliveries {
    stop: Arc<AtomicBool>,
    keeper: Option<JoinHandle<()>>,
}

impl Deliveries {
    /// Begins them.
    ///
    /// # Errors
    /// The system gives no thread.
    pub fn start(node: NodeHandle, options: Options) -> io::Result<Deliveries> {
        let stop: Arc<AtomicBool> = Arc::default();
        let mut keeper =
            Keeper { node, options, stop: stop.clone(), tasks: BTreeMap::new(), left: BTreeSet::new() };
        // This must happen before old records are removed.
        keeper.spare();
        let keeper = thread::Builder::new().name("banyan-sinks".to_owned()).spawn(move || keeper.run())?;
        Ok(Deliveries { stop, keeper: Some(keeper) })
    }
}

impl Drop for Deliveries {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(keeper) = self.keeper.take() {
            keeper.thread().unpark();
            // A panic of the thread needs no further handling.
            let _ = keeper.join();
        }
    }
}

struct Keeper {
    node: NodeHandle,
    options: Options,
    stop: Arc<AtomicBool>,
    tasks: BTreeMap<Name, Task>,
    /// Sinks that other nodes deliver to, and whose local leftovers are finished.
    left: BTreeSet<Name>,
}

/// A delivery under way.
struct Task {
    duty: Duty,
    stop: Arc<AtomicBool>,
    thread: JoinHandle<()>,
}

/// A sink to deliver to, and its incarnation.
#[derive(Clone, PartialEq)]
struct Duty {
    sink: Arc<Sink>,
    born: u64,
}

impl Keeper {
    fn run(&mut self) {
        while !self.stop.load(Ordering::Relaxed) {
            self.look();
            self.spare();
            thread::park_timeout(LOOK);
        }
        self.tasks.values().for_each(Task::end);
        let end = self.options.clock.now() + GOODBYE;
        while self.tasks.values().any(|task| !task.thread.is_finished()) && self.options.clock.now() < end {
            thread::park_timeout(STEP);
        }
    }

    /// Protects records from removal until every sink has them, whichever node delivers.
    fn spare(&self) {
        let cluster = self.node.cluster();
        let arrived = cluster.read(|state| {
            let sinks = state.resources().sinks.values().filter(|it| !it.is_for_alerts());
            let sinks = sinks.filter_map(|it| state.sink(&it.name));
            sinks.map(|it| it.delivered).min()
        });
        cluster.cdrs_delivered(arrived.unwrap_or(u64::MAX));
    }

    /// Starts and stops deliveries to match the cluster state.
    fn look(&mut self) {
        let cluster = self.node.cluster();
        let own = cluster.node();
        let (duties, others) = cluster.read(|state| {
            let (mut duties, mut others) = (BTreeMap::new(), Vec::new());
            for (name, sink) in &state.resources().sinks {
                match (state.deliverer(name), state.sink(name)) {
                    (Some(node), Some(progress)) if node == own => {
                        duties.insert(
                            name.clone(),
                            Duty { sink: state.version().sink_in_effect(sink), born: progress.born },
                        );
                    }
                    _ => others.push(sink.clone()),
                }
            }
            (duties, others)
        });
        // A stopping task stays listed until it has finished, so that two never deliver to one sink.
        self.tasks.retain(|_, task| !task.thread.is_finished());
        self.tasks
            .iter()
            .filter(|(name, task)| duties.get(*name) != Some(&task.duty))
            .for_each(|(_, it)| it.end());
        for (name, duty) in duties {
            self.left.remove(&name);
            if !self.tasks.contains_key(&name) {
                self.begin(name, duty);
            }
        }
        for sink in others {
            self.leave(&sink);
        }
    }

    fn begin(&mut self, name: Name, duty: Duty) {
        let stop: Arc<AtomicBool> = Arc::default();
        let work = Work {
            node: self.node.clone(),
            options: self.options.clone(),
            duty: duty.clone(),
            stop: stop.clone(),
            door: None,
            failure: None,
        };
        match thread::Builder::new().name(format!("sink {name}")).spawn(move || work.run()) {
            Ok(thread) => drop(self.tasks.insert(name, Task { duty, stop, thread })),
            Err(error) => tracing::warn!(sink = %name, %error, "nothing is delivered: no thread"),
        }
    }

    fn leave(&mut self, sink: &Sink) {
        if self.tasks.contains_key(&sink.name) || !self.left.insert(sink.name.clone()) {
            return;
        }
        if let Destination::Files { directory } = &sink.to {
            let files = Files::new(directory, &sink.name, self.node.cluster().node().0);
            if let Err(why) = files.leave() {
                tracing::warn!(sink = %sink.name, why, "a file that was begun here can't be finished");
            }
        }
    }
}

impl Task {
    fn end(&self) {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.thread().unpark();
    }
}

/// The delivery to one sink, on its thread.
struct Work {
    node: NodeHandle,
    options: Options,
    duty: Duty,
    stop: Arc<AtomicBool>,
    door: Option<Box<dyn Door>>,
    /// The last failure that was logged.
    failure: Option<String>,
}

impl Work {
    fn run(mut self) {
        node::world::step_behind_calls();
        let name = &self.duty.sink.name;
        let Some(known) = self.node.cluster().read(|state| state.sink(name).map(|it| it.delivered)) else {
            return;
        };
        let mut delivery = Delivery::start(self.now(), known);
        while !self.stop.load(Ordering::Relaxed) {
            delivery.handle_timeout(self.now());
            while let Some(output) = delivery.poll_output() {
                match output {
                    Output::Deliver { after, max_bytes } => {
                        if let Some(input) = self.deliver(after, max_bytes) {
                            delivery.handle(self.now(), self.lost(after).unwrap_or(input));
                        }
                    }
                    Output::Reach => delivery.handle(self.now(), self.reach()),
                    other => self.tell(other),
                }
            }
            let due = delivery.poll_timeout().unwrap_or_else(|| self.now());
            thread::park_timeout(due.since(self.now()));
        }
        delivery.end(self.now());
        while let Some(output) = delivery.poll_output() {
            self.tell(output);
        }
    }

    fn now(&self) -> Instant {
        self.options.clock.now()
    }

    /// Delivers the records after `after`; `None` if it was stopped while waiting for the right to send.
    fn deliver(&mut self, after: u64, max_bytes: usize) -> Option<Input> {
        // Without a majority, another node may be the deliverer.
        while !self.node.cluster().may_send() {
            thread::park_timeout(STEP);
            if self.stop.load(Ordering::Relaxed) {
                return None;
            }
        }
        if self.stop.load(Ordering::Relaxed) {
            return None;
        }
        Some(self.put(after, max_bytes).unwrap_or_else(|why| self.failed(&why)))
    }

    fn failed(&mut self, why: &str) -> Input {
        match self.door.as_mut().and_then(|door| door.take_limit()) {
            Some(limit) => Input::Limited(clean(why), limit),
            None => Input::Failed(clean(why)),
        }
    }

    /// Whether a new connection has shown that the sink lacks records which it had taken.
    fn lost(&mut self, delivered: u64) -> Option<Input> {
        let newest = self.door.as_mut()?.take_newest().filter(|newest| *newest < delivered)?;
        tracing::warn!(sink = %self.duty.sink.name, newest, delivered, "the sink has lost records: they are delivered again");
        Some(Input::Lost(newest))
    }

    fn reach(&mut self) -> Input {
        // The sink was opened by the preceding empty delivery.
        let reached = self.door.as_mut().map_or(Ok(()), |door| door.reach());
        reached.map_or_else(|why| Input::Failed(clean(&why)), |()| Input::Reached)
    }

    fn put(&mut self, after: u64, max_bytes: usize) -> Result<Input, String> {
        let cluster = self.node.cluster();
        let door = match &mut self.door {
            Some(door) => door,
            None => {
                let sink = self.node.open_sink(&self.duty.sink).ok_or(SEALED)?;
                self.door.insert(open(&sink, cluster.node().0, &self.options.authorities)?)
            }
        };
        let now = self.options.clock.wall();
        let lines = if self.duty.sink.is_for_alerts() {
            cluster.read(|state| state.alerts_after(after, max_bytes))
        } else if cluster.read(cluster::State::cdrs_made) > after {
            cluster.cdrs_after(after, max_bytes).map_err(|error| error.to_string())?
        } else {
            Vec::new()
        };
        match Batch::new(lines) {
            Some(batch) => door.deliver(&batch, now).map(|()| Input::Delivered(batch.last)),
            None => door.rest(now).map(|()| Input::Nothing),
        }
    }

    /// Reports to the cluster, and logs changes.
    fn tell(&mut self, output: Output) {
        let sink = self.duty.sink.name.clone();
        let step = match output {
            Output::Deliver { .. } | Output::Reach => return,
            Output::TellDelivered(number) => {
                if self.failure.take().is_some() {
                    tracing::info!(%sink, "the sink takes call detail records again");
                }
                SinkStep::Delivered(number)
            }
            Output::TellFailed(why) => {
                if self.failure.as_ref() != Some(&why) {
                    tracing::warn!(%sink, why, "the sink takes no call detail records; they are kept");
                    self.failure = Some(why.clone());
                }
                SinkStep::Failed { why, at: self.options.clock.wall() }
            }
        };
        self.node.cluster().note_sink(SinkReport { sink, born: self.duty.born, step });
    }
}

/// A sink's words in one short line.
pub(crate) fn clean(why: &str) -> String {
    let words = why.split(|letter: char| letter.is_whitespace() || letter.is_control());
    let line = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
    line.chars().take(WHY_MAX).collect()
}

const SEALED: &str =
    "its password was encrypted under another cluster's secret: apply the sink again, with its password";
const LOOK: Duration = Duration::from_millis(250);
const STEP: Duration = Duration::from_millis(50);
/// The time allowed for running deliveries to finish.
const GOODBYE: Duration = Duration::from_secs(1);
const WHY_MAX: usize = 500;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_words_of_a_sink_are_one_short_line() {
        assert_eq!(clean("500 \r\n<b>no\u{1b}[31m</b>\n"), "500 <b>no [31m</b>");
        assert_eq!(clean(&"é".repeat(600)).chars().count(), 500);
    }
}
