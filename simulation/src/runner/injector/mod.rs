//! The main loop of a run: advances time, starts and stops nodes, and lets the oracle inspect them.

mod inject;
mod mistakes;
mod operator;
mod shards;
mod sites;
mod wan;

use std::collections::{BTreeMap, BTreeSet};
use std::future::{Future as _, poll_fn};
use std::task::Poll;
use std::time::Duration;

use cluster::{Command, Health};
use env::{BoxFuture, Clock as _};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use machine::{Instant, Rng};
use node::{NodeHandle, StartError};

pub use inject::perform;

use crate::checks::conversations::Conversations;
use crate::checks::export::Export;
use crate::checks::invariants::View;
use crate::checks::oracle::Oracle;
use crate::runner::backup::Backup;
use crate::world::World;
use crate::world::disk::MemDisk;
use crate::world::fault::Kind;
use crate::world::members::Members;
use crate::world::plan::Plan;
use inject::LANES;
use operator::OperatorTask;

/// Drives a world: advances its time, injects its faults and checks its invariants.
pub struct Injector<'a> {
    /// The world.
    pub world: &'a mut World,
    /// Its nodes.
    pub members: &'a mut Members,
    /// The invariant checker.
    pub oracle: &'a Oracle,
    /// The plan of the run.
    pub plan: &'a Plan,
    /// The conversations, which advance as time passes.
    pub conversations: Conversations,
    /// Whether their violations reach the oracle at once, and not only when they are judged.
    pub(crate) reports_at_once: bool,
    /// The CDR export, if the plan has a sink.
    pub(crate) export: Option<Export>,
    /// The backup, if the plan has one.
    pub(crate) backup: Option<Backup>,
    pending: FuturesUnordered<BoxFuture<'static, Done>>,
    rng: Rng,
    /// The nodes affected by each active fault.
    affected: BTreeMap<usize, Vec<u64>>,
    /// The operator task in progress.
    operator_task: Option<OperatorTask>,
    /// Nodes that came back with an older program.
    older: BTreeSet<u64>,
    /// Copies of nodes' disks, by the faults for which they were made.
    copies: BTreeMap<usize, (u64, MemDisk)>,
    /// Kills that wait until the first of their nodes writes its log.
    armed: Vec<(usize, Vec<u64>)>,
    /// Per fault, a node's counter, process number or link state, kept for when the fault ends.
    before: BTreeMap<usize, u64>,
    /// The nodes that were asked to stop, each with the number of that process.
    stopping: BTreeSet<(u64, u64)>,
    checks: u64,
}

/// The completion of an asynchronous action.
enum Done {
    /// A node has started, or could not.
    Started {
        node: u64,
        process_number: u64,
        outcome: Result<NodeHandle, StartError>,
    },
    /// A node has stopped gracefully, because of this fault.
    Ended {
        node: u64,
        process_number: u64,
        kind: Kind,
    },
    /// It is time to try to start a node.
    RestartDue(u64),
    /// A proposal was committed or has failed.
    Proposed,
    /// The result of an operator's command.
    Ordered(Result<(), String>),
    /// A node that was named by mistake is removed.
    RemovedWrongly,
    /// A call flow has reached the moment of its fault.
    CutReached,
}

impl<'a> Injector<'a> {
    /// Creates an injector without active faults.
    pub fn new(
        world: &'a mut World,
        members: &'a mut Members,
        oracle: &'a Oracle,
        plan: &'a Plan,
    ) -> Injector<'a> {
        let rng = world.rng();
        Injector {
            conversations: Conversations::new(plan, world),
            reports_at_once: false,
            export: Export::of(plan, world),
            backup: None,
            world,
            members,
            oracle,
            plan,
            pending: FuturesUnordered::new(),
            rng,
            affected: BTreeMap::new(),
            operator_task: None,
            older: BTreeSet::new(),
            copies: BTreeMap::new(),
            armed: Vec::new(),
            before: BTreeMap::new(),
            stopping: BTreeSet::new(),
            checks: 0,
        }
    }

    /// Advances time while checking the invariants.
    pub async fn run_until(&mut self, until: Instant) {
        let clock = self.world.clock.clone();
        while clock.now() < until {
            let interval = if self.armed.is_empty() {
                CHECK_INTERVAL
            } else {
                CHECK_INTERVAL / 5
            };
            let next = until.min(clock.now() + interval);
            let done = tokio::select! {
                biased;
                Some(done) = self.pending.next(), if !self.pending.is_empty() => Some(done),
                () = clock.sleep_until(next) => None,
            };
            if let Some(done) = done {
                self.complete(done);
                continue;
            }
            inject::fire_armed(self);
            self.restart_failed();
            self.conversations.poll(self.world, self.members);
            if self.reports_at_once {
                self.conversations.report(self.world, self.oracle);
            }
            if let Some(export) = &mut self.export {
                export.step(clock.now(), self.members, self.oracle);
            }
            if let Some(backup) = &mut self.backup {
                backup.step(clock.now(), self.members);
            }
            View::with(self.world, self.members, |view| self.oracle.inspect(view));
        }
    }

    fn complete(&mut self, done: Done) {
        match done {
            Done::Started {
                node,
                process_number,
                outcome: Ok(handle),
            } => {
                if self.members.started(node, process_number, handle) {
                    self.handle_started(node);
                }
            }
            Done::Started {
                node,
                process_number,
                outcome: Err(error),
            } => {
                if self
                    .members
                    .process(node)
                    .is_some_and(|process| process.number() == process_number)
                {
                    let what = format!("node {node} does not start: {error}");
                    self.world.trace.note(self.world.clock.now(), &what);
                    if !self.handle_start_failure(node, &error) {
                        self.members.kill(self.world, node);
                        self.restart_later(node);
                    }
                }
            }
            Done::Ended {
                node,
                process_number,
                kind,
            } => {
                if self
                    .members
                    .process(node)
                    .is_some_and(|process| process.number() == process_number && !process.is_over())
                {
                    self.members.kill(self.world, node);
                    self.world.effects.count(kind);
                    self.start(node);
                }
            }
            Done::RestartDue(node) => self.start(node),
            Done::Proposed => {}
            Done::CutReached => inject::begin_cut(self),
            Done::Ordered(result) => self.handle_command_result(result),
            Done::RemovedWrongly => {
                self.handle_wrong_removal(true);
                self.handle_command_result(Ok(()));
            }
        }
    }

    /// Ends and restarts a process that has failed permanently, as a service manager would.
    fn restart_failed(&mut self) {
        self.checks += 1;
        if !self.checks.is_multiple_of(RESTART_CHECK_EVERY) {
            return;
        }
        for handle in self.members.alive() {
            if let Health::Failed(why) = handle.cluster().health() {
                let node = handle.cluster().node().0;
                self.world.trace.note(
                    self.world.clock.now(),
                    &format!("node {node} has failed: {why}"),
                );
                self.members.kill(self.world, node);
                self.restart_later(node);
            }
        }
    }

    fn restart_later(&mut self, node: u64) {
        let clock = self.world.clock.clone();
        let at = clock.now() + RESTART_DELAY;
        self.pending.push(Box::pin(async move {
            clock.sleep_until(at).await;
            Done::RestartDue(node)
        }));
    }

    fn start(&mut self, node: u64) {
        let Some(starting) = self.members.start(self.world, node) else {
            return;
        };
        let process_number = self
            .members
            .process(node)
            .map_or(0, |process| process.number());
        self.pending.push(Box::pin(async move {
            Done::Started {
                node,
                process_number,
                outcome: starting.await,
            }
        }));
    }

    fn kill(&mut self, kind: Kind, node: u64) -> bool {
        let torn = |members: &Members| members.disk(node).map_or(0, |disk| disk.counts().torn);
        let before = torn(self.members);
        if !self.members.kill(self.world, node) {
            return false;
        }
        self.world.effects.count(kind);
        if torn(self.members) > before {
            self.world.effects.count(Kind::TornWrite);
        }
        true
    }

    /// Kills nodes for the fault with this index, and remembers those that were running.
    fn kill_all(&mut self, index: usize, kind: Kind, nodes: Vec<u64>) {
        let affected: Vec<u64> = nodes
            .into_iter()
            .filter(|node| self.kill(kind, *node))
            .collect();
        self.affected.insert(index, affected);
    }

    /// Drains and stops a node. It is restarted when that is done.
    fn stop_gracefully(&mut self, node: u64, kind: Kind) {
        let Some(handle) = self.members.handle(node).cloned() else {
            return;
        };
        let Some(process) = self.members.process(node).cloned() else {
            return;
        };
        self.stopping.insert((node, process.number()));
        self.pending.push(Box::pin(async move {
            let mut ends = std::pin::pin!(async {
                handle.drain(DRAIN_MAX).await;
                handle.stop().await;
            });
            // If the process dies meanwhile, abandon its shutdown.
            poll_fn(|cx| {
                if process.is_over() {
                    Poll::Ready(())
                } else {
                    ends.as_mut().poll(cx)
                }
            })
            .await;
            Done::Ended {
                node,
                process_number: process.number(),
                kind,
            }
        }));
    }

    fn put(&mut self, limit: Option<u32>) {
        let Some(handle) = self.members.alive().into_iter().next() else {
            return;
        };
        let resources = self.plan.resources(limit);
        self.pending.push(Box::pin(async move {
            // A proposal with an unknown outcome may or may not be committed: both are valid.
            let _ = handle.cluster().put(resources).await;
            Done::Proposed
        }));
    }

    pub(crate) fn propose(&mut self, command: Command) {
        let Some(handle) = self.members.alive().into_iter().next() else {
            return;
        };
        self.pending.push(Box::pin(async move {
            let _ = handle.cluster().proposer().ask(command).await;
            Done::Proposed
        }));
    }

    /// Resumes every node that is still drained, in case an earlier resume command was lost. A stopping node is left alone: it
    /// could never hand over its homes.
    pub fn resume_drained(&mut self) {
        let drained = |state: &cluster::State| -> Vec<call::NodeId> {
            state
                .nodes()
                .filter(|(_, node)| node.drained.is_some())
                .map(|(id, _)| id)
                .collect()
        };
        let first = self.members.alive().into_iter().next();
        let mut drained = first
            .map(|node| node.cluster().read(drained))
            .unwrap_or_default();
        drained.retain(|id| {
            self.members
                .process(id.0)
                .is_none_or(|process| !self.stopping.contains(&(id.0, process.number())))
        });
        for node in drained {
            self.propose(Command::Resume(node));
        }
    }

    /// Ends all faults: heals links, repairs disks, and restarts all nodes that are down.
    pub fn end_all_faults(&mut self) {
        self.world.links.heal_all();
        for node in self.members.ids() {
            if let Some(disk) = self.members.disk(node) {
                disk.set_full(false);
                disk.set_latency(None);
                disk.set_unreadable(false);
                for lane in LANES {
                    disk.fail_next(lane, None);
                }
            }
            if let Some(process) = self.members.process(node) {
                process.resume();
            }
            self.start(node);
            self.propose(Command::Resume(call::NodeId(node)));
        }
        self.put(None);
    }
}

/// The interval between invariant checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);
const RESTART_CHECK_EVERY: u64 = 20;
/// The delay before a failed process is restarted.
const RESTART_DELAY: Duration = Duration::from_millis(500);
/// Time that a stopping node waits for its homes to move: longer than any fault here.
const DRAIN_MAX: Duration = Duration::from_secs(20);
