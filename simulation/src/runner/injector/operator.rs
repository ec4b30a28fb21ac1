//! Operator tasks: nodes join, are drained and removed, or are replaced after losing their disk. Each order is retried
//! until a node accepts it. Only one task runs at a time.

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use call::NodeId;
use cluster::{APPLY_VERSION, Refused};
use env::{Clock as _, Disk as _};
use node::{MemberError, NodeHandle, StartError};

use super::{Done, Injector};
use crate::checks::Clause;
use crate::world::fault::{Fault, Kind};
use crate::world::plan::{self, config};

/// An operator task.
pub(super) struct OperatorTask {
    pub(super) kind: Kind,
    pub(super) node: u64,
    /// The id of the node that joins, as a replacement or an addition: an id belongs to one disk forever.
    pub(super) new_id: u64,
    /// The machine's address, which is independent of the node id.
    pub(super) at: IpAddr,
    /// The node that an order names by mistake.
    pub(super) wrong: Option<u64>,
    pub(super) steps: VecDeque<Step>,
}

/// A step of an operator task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// The node does not start: its log is damaged.
    Refusal,
    /// The node refuses to start because its disk is an older copy, unless that copy lacks nothing.
    Verdict,
    /// The node waits, and its status gives the remedy.
    Advice,
    /// A live node is to be removed, by mistake.
    Wrong,
    /// It is drained, then removed.
    Remove,
    /// It is dead, and is removed by force.
    Force,
    /// Its machine gets an empty disk, and a file that names no peers.
    SetUp,
    /// It joins, through any other node.
    Join,
}

impl Injector<'_> {
    /// Starts an operator task unless one is running, or injects a machine fault that needs one.
    pub(super) fn start_task(&mut self, index: usize, fault: &Fault, victim: Option<u64>) {
        use Step::{Advice, Force, Join, Refusal, Remove, SetUp, Wrong};
        if self.operator_task.is_some() {
            return;
        }
        let new_id = self.free_id();
        let at = victim
            .and_then(|node| self.members.config(node))
            .map_or(plan::node(new_id), |config| config.media);
        let known = victim.filter(|node| self.members.ids().contains(node));
        let (node, steps) = match (fault.kind, known) {
            (Kind::MemberAdded, _) => {
                if self.members.ids().len() as u64 >= self.plan.nodes + ADDED_NODES_MAX {
                    return;
                }
                self.affected.insert(index, vec![new_id]);
                (new_id, vec![SetUp, Join])
            }
            (Kind::MemberRemoved, Some(node)) => (node, vec![Remove, SetUp, Join]),
            (
                Kind::ForcedRemoval | Kind::DiskLost | Kind::IdReused | Kind::WrongRemoved,
                Some(node),
            ) => {
                self.members.kill(self.world, node);
                self.members.hold(node, true);
                let wrong = (fault.kind == Kind::WrongRemoved).then_some(Wrong);
                (
                    node,
                    wrong.into_iter().chain([Force, SetUp, Join]).collect(),
                )
            }
            (Kind::DiskWiped, Some(node)) => {
                self.wipe(node);
                (node, vec![Advice, Force, SetUp, Join])
            }
            (Kind::BitFlip, Some(node)) => {
                self.members.kill(self.world, node);
                if !self.flip_log_bit(node) {
                    return self.start(node);
                }
                self.start(node);
                (node, vec![Refusal, Force, SetUp, Join])
            }
            _ => return,
        };
        let at = if fault.kind == Kind::MemberAdded {
            plan::node(new_id)
        } else {
            at
        };
        let new_id = if fault.kind == Kind::IdReused {
            node
        } else {
            new_id
        };
        let wrong = None;
        self.operator_task = Some(OperatorTask {
            kind: fault.kind,
            node,
            new_id,
            at,
            wrong,
            steps: steps.into(),
        });
        self.advance_task();
    }

    /// Removes a node that was added, unless another task is running.
    pub(super) fn remove_added_node(&mut self, node: u64) {
        if self.operator_task.is_none() && self.members.ids().contains(&node) {
            let kind = Kind::MemberRemoved;
            let steps = [Step::Remove].into();
            self.operator_task = Some(OperatorTask {
                kind,
                node,
                new_id: node,
                at: plan::node(node),
                wrong: None,
                steps,
            });
            self.advance_task();
        }
    }

    /// The next id that no node ever had.
    pub(super) fn free_id(&self) -> u64 {
        let alive = self.members.alive();
        let last_ids = alive
            .iter()
            .filter_map(|node| node.cluster().read(cluster::State::last_id));
        let last = last_ids.map(|id| id.0).chain(self.members.ids()).max();
        1 + last.unwrap_or_default().max(self.plan.nodes)
    }

    /// Flips a random bit of a node's log. Returns whether there was one.
    fn flip_log_bit(&mut self, node: u64) -> bool {
        let Some(disk) = self.members.disk(node) else {
            return false;
        };
        let files = disk.list().unwrap_or_default();
        let logs: Vec<String> = files
            .into_iter()
            .map(|file| file.name)
            .filter(|name| name.starts_with("log-"))
            .collect();
        let Some(file) = logs.get(self.rng.below(logs.len().max(1) as u64) as usize) else {
            return false;
        };
        let Some((file, at)) = disk.flip(file, &mut self.rng) else {
            return false;
        };
        let what = format!("a bit of node {node}'s {file} flips at byte {at}");
        self.world.trace.note(self.world.clock.now(), &what);
        true
    }

    /// Performs the next step of the task, if there is one.
    pub(super) fn advance_task(&mut self) {
        let Some(operator_task) = &self.operator_task else {
            return;
        };
        let node = operator_task.node;
        let new_id = operator_task.new_id;
        let step = operator_task.steps.front().copied();
        match step {
            None => self.operator_task = None,
            Some(Step::Refusal | Step::Verdict) => {}
            Some(Step::Advice) => self.follow_advice(node),
            Some(Step::Wrong) => self.remove_wrong_node(node),
            Some(Step::SetUp) => {
                let mut config = config(self.plan, new_id, operator_task.at);
                config.supports = APPLY_VERSION;
                self.members.set_up(self.world, links(new_id), config);
                self.start(new_id);
                self.finish_task();
            }
            Some(Step::Join) => self.send_command(new_id, Step::Join),
            Some(step @ (Step::Remove | Step::Force)) => self.send_command(node, step),
        }
    }

    /// Sends the command of a step to a random running node.
    fn send_command(&mut self, node: u64, step: Step) {
        let mut others = self.members.alive();
        others.retain(|other| {
            let id = other.cluster().node().0;
            id != node
                && self
                    .members
                    .process(id)
                    .is_some_and(|process| !process.is_halted())
        });
        let contacted = match others.len() as u64 {
            0 => None,
            count => Some(others.swap_remove(self.rng.below(count) as usize)),
        };
        let newest = self.members.newest();
        let leaving = self.members.handle(node).cloned();
        let clock = self.world.clock.clone();
        self.pending.push(Box::pin(async move {
            let result = match &contacted {
                Some(contacted) => execute(contacted, node, step, (leaving, newest)).await,
                None => Err("nobody is there to take the order".to_owned()),
            };
            if result.is_err() {
                clock.sleep_until(clock.now() + RETRY_DELAY).await;
            }
            Done::Ordered(result)
        }));
    }

    /// Handles the result of a command: advances the task, or retries.
    pub(super) fn handle_command_result(&mut self, result: Result<(), String>) {
        let Some(operator_task) = &self.operator_task else {
            return;
        };
        let node = operator_task.node;
        let new_id = operator_task.new_id;
        let kind = operator_task.kind;
        let step = operator_task.steps.front().copied();
        let note = match &result {
            Ok(()) => format!("operator: {step:?} of node {node}, heir {new_id}: done"),
            Err(reason) => format!("operator: {step:?} of node {node}, heir {new_id}: {reason}"),
        };
        self.world.trace.note(self.world.clock.now(), &note);
        if result.is_ok() {
            match step {
                Some(Step::Remove) => {
                    self.world.effects.count(Kind::MemberRemoved);
                    self.members.decommission(self.world, node);
                }
                Some(Step::Force) => {
                    self.world.effects.count(Kind::ForcedRemoval);
                    self.members.decommission(self.world, node);
                }
                Some(Step::Join) => {
                    self.world.effects.count(Kind::MemberAdded);
                    if kind == Kind::DiskLost {
                        self.world.effects.count(kind);
                    }
                    if new_id == node && kind == Kind::IdReused {
                        self.report_disk_mismatch(node);
                    }
                }
                Some(Step::Wrong) => self.handle_wrong_removal(false),
                Some(Step::SetUp | Step::Refusal | Step::Verdict | Step::Advice) | None => {}
            }
            return self.finish_task();
        }
        // The cluster refuses an id that was used before: join with another one.
        if step == Some(Step::Join)
            && result
                .as_ref()
                .is_err_and(|reason| reason.contains("was used before"))
        {
            if new_id == node {
                self.world.effects.count(kind);
            }
            return self.take_another_id();
        }
        // Only a running node can report the effect of the order.
        let is_over = self.world.clock.now() >= plan::CALM && !self.members.alive().is_empty();
        if step == Some(Step::Wrong) && is_over && !self.is_half_removed() {
            self.handle_wrong_removal(false);
            return self.finish_task();
        }
        let waits = step == Some(Step::Remove) && self.world.clock.now() >= plan::CALM;
        if waits && result.is_err_and(|reason| reason.contains("still holds")) {
            self.operator_task = None;
            return self.resume(node);
        }
        self.advance_task();
    }

    /// Retries with a fresh id after a join was refused because the node's id is spent.
    fn take_another_id(&mut self) {
        let next = self.free_id();
        if let Some(operator_task) = self.operator_task.as_mut() {
            let before = std::mem::replace(&mut operator_task.new_id, next);
            operator_task.steps = [Step::SetUp, Step::Join].into();
            self.members.decommission(self.world, before);
        }
        self.advance_task();
    }

    pub(super) fn resume(&mut self, node: u64) {
        self.propose(cluster::Command::Resume(NodeId(node)));
    }

    pub(super) fn finish_task(&mut self) {
        if let Some(operator_task) = self.operator_task.as_mut() {
            operator_task.steps.pop_front();
        }
        self.advance_task();
    }

    /// Handles the successful start of a node.
    pub(super) fn handle_started(&mut self, node: u64) {
        let flipped = |operator_task: &OperatorTask| {
            operator_task.node == node && operator_task.steps.front() == Some(&Step::Refusal)
        };
        if self.operator_task.as_ref().is_some_and(flipped) {
            let found = format!("node {node} starts although a bit of its log is flipped");
            self.oracle
                .found(self.world.clock.now(), Clause::DamageRefused, found);
            self.operator_task = None;
        }
        self.handle_restart(node);
        if self.older.contains(&node) {
            self.world.effects.count(Kind::OldProgram);
        }
    }

    /// Handles a failed start. Returns whether the failure was expected and is handled.
    pub(super) fn handle_start_failure(&mut self, node: u64, error: &StartError) -> bool {
        let error_text = error.to_string();
        let flipped = |operator_task: &OperatorTask| {
            operator_task.node == node && operator_task.steps.front() == Some(&Step::Refusal)
        };
        if self.operator_task.as_ref().is_some_and(flipped) && error_text.contains("damaged") {
            if !error_text.contains("banyan node join") {
                let found = format!("node {node} names no remedy: {error_text}");
                self.oracle
                    .found(self.world.clock.now(), Clause::DamageRefused, found);
            }
            self.world.effects.count(Kind::BitFlip);
            self.members.kill(self.world, node);
            self.members.hold(node, true);
            self.finish_task();
            return true;
        }
        if self.handle_old_copy_error(node, &error_text) {
            return true;
        }
        let too_old = |error: &StartError| {
            matches!(
                error,
                StartError::Cluster(cluster::OpenError::Refused(Refused::TooOld { .. }))
            )
        };
        if too_old(error) && self.older.remove(&node) {
            self.world.effects.count(Kind::OldProgram);
            self.members.set_program(node, APPLY_VERSION);
        }
        false
    }

    /// Gracefully stops the next node that runs the older program, to restart it with the newer one.
    pub(super) fn upgrade(&mut self) {
        let is_old = |node: &u64| {
            self.members
                .config(*node)
                .is_some_and(|config| config.supports < APPLY_VERSION)
        };
        let next = self
            .members
            .up()
            .into_iter()
            .find(|node| is_old(node) && !self.older.contains(node));
        if let Some(node) = next.filter(|node| self.members.handle(*node).is_some()) {
            self.members.set_program(node, APPLY_VERSION);
            self.stop_gracefully(node, Kind::RollingUpgrade);
        }
    }

    /// Restarts a node with an older program.
    pub(super) fn downgrade(&mut self, index: usize, node: u64) {
        if !self.members.is_held(node) && self.members.kill(self.world, node) {
            self.members.set_program(node, self.plan.old_version);
            self.older.insert(node);
            self.affected.insert(index, vec![node]);
            self.start(node);
        }
    }

    /// Restores the newer program on a downgraded node.
    pub(super) fn upgrade_again(&mut self, node: u64) {
        if self.older.remove(&node) {
            self.members.set_program(node, APPLY_VERSION);
            if self.members.handle(node).is_some() {
                self.stop_gracefully(node, Kind::Restart);
            } else if self.members.kill(self.world, node) {
                // The older program was still starting, so there was nothing to drain.
                self.start(node);
            }
        }
    }
}

/// Executes a step's command at a node.
async fn execute(
    contacted: &NodeHandle,
    node: u64,
    step: Step,
    (leaving, newest): (Option<NodeHandle>, Option<NodeHandle>),
) -> Result<(), String> {
    let id = NodeId(node);
    let done = match step {
        Step::Remove => match contacted.drain_node(id).await {
            Ok(()) | Err(MemberError::Unknown(_)) => contacted.remove(id, false).await,
            Err(error) => Err(error),
        },
        Step::Force => contacted.remove(id, true).await,
        Step::Join => contacted.join(id, links(node)).await.map(drop),
        Step::Refusal | Step::Verdict | Step::Advice | Step::Wrong | Step::SetUp => Ok(()),
    };
    match done {
        Ok(()) => {}
        // An earlier attempt succeeded unconfirmed. Otherwise the contacted node may not know that node yet.
        Err(MemberError::Unknown(_))
            if step != Step::Join && newest.is_some_and(|handle| is_gone(&handle, id)) => {}
        Err(error) => return Err(error.to_string()),
    }
    if let (Step::Remove, Some(leaving)) = (step, leaving) {
        // A node exits once it learns of its removal, unless it was killed meanwhile.
        let _ = tokio::time::timeout(LEAVES_WITHIN, leaving.removed()).await;
    }
    Ok(())
}

/// Whether a node is no member, as far as this one knows.
pub(super) fn is_gone(newest: &NodeHandle, node: NodeId) -> bool {
    let is_member = newest
        .cluster()
        .status()
        .members
        .iter()
        .any(|member| member.node == node);
    !is_member && newest.cluster().read(|state| state.node(node).is_none())
}

/// The address of a node's cluster links.
fn links(node: u64) -> SocketAddr {
    SocketAddr::new(plan::node(node), 7000)
}

/// The maximum number of nodes beyond those that found the cluster.
const ADDED_NODES_MAX: u64 = 2;
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(300);
const LEAVES_WITHIN: Duration = Duration::from_secs(8);
