//! Operator mistakes, and the recovery once a node reports them. Each is an operator task, so that only one disk at a
//! time is unsound.

use env::Clock as _;
use node::{MemberError, NodeHandle};

use super::operator::{OperatorTask, RETRY_DELAY, Step, is_gone};
use super::{Done, Injector};
use crate::checks::Clause;
use crate::world::disk::MemDisk;
use crate::world::fault::{Fault, Kind};

impl Injector<'_> {
    /// Injects an operator mistake on a running node.
    pub(super) fn make_mistake(&mut self, index: usize, fault: &Fault, victim: Option<u64>) {
        let Some(node) = victim.filter(|node| self.members.handle(*node).is_some()) else {
            return;
        };
        match fault.kind {
            Kind::ClockWrong => {
                self.set_clock(fault, victim);
                // Every second time, a process starts with the wrong clock.
                if fault.amount / HOUR_MS % 2 == 0 {
                    self.stop_gracefully(node, Kind::Restart);
                }
            }
            Kind::CopyRestored => {
                if let Some(copy) = self.members.disk(node).map(MemDisk::copy) {
                    self.copies.insert(index, (node, copy));
                }
            }
            _ => self.start_task(index, fault, Some(node)),
        }
    }

    /// Steps a node's wall clock permanently.
    pub(super) fn set_clock(&self, fault: &Fault, victim: Option<u64>) {
        if let Some(clock) = victim.and_then(|node| self.members.clock(node)) {
            clock.jump(fault.amount);
            self.world.effects.count(fault.kind);
        }
    }

    /// Restarts a node with an empty disk and its configuration unchanged.
    pub(super) fn wipe(&mut self, node: u64) {
        self.members.kill(self.world, node);
        if let Some(disk) = self.members.disk(node) {
            disk.put_back(&MemDisk::default());
        }
        self.members.wipe_spool(node);
        self.start(node);
    }

    /// Follows the advice in a waiting node's status; polls until there is some.
    pub(super) fn follow_advice(&mut self, node: u64) {
        let error_text = self
            .members
            .config(node)
            .map(|config| config.waiting.message())
            .unwrap_or_default();
        let next = error_text.split_once("set id = ").and_then(|(_, rest)| {
            let digits = rest.split(|c: char| !c.is_ascii_digit()).next()?;
            digits.parse().ok()
        });
        if let (Some(next), Some(operator_task)) = (next, self.operator_task.as_mut()) {
            operator_task.new_id = next;
            self.world.effects.count(Kind::DiskWiped);
            return self.finish_task();
        }
        self.retry_later("it does not say what to do");
    }

    fn retry_later(&mut self, reason: &str) {
        let clock = self.world.clock.clone();
        let reason = reason.to_owned();
        self.pending.push(Box::pin(async move {
            clock.sleep_until(clock.now() + RETRY_DELAY).await;
            Done::Ordered(Err(reason))
        }));
    }

    /// Replaces a node's disk with an earlier copy.
    pub(super) fn restore_copy(&mut self, index: usize) {
        let Some((node, copy)) = self.copies.remove(&index) else {
            return;
        };
        let Some(at) = self.members.config(node).map(|config| config.media) else {
            return;
        };
        if self.operator_task.is_some()
            || self.members.is_held(node)
            || !self.are_others_current(node)
        {
            return;
        }
        self.members.kill(self.world, node);
        if self
            .members
            .disk(node)
            .is_some_and(|disk| disk.put_back(&copy))
        {
            let steps = [Step::Verdict, Step::Force, Step::SetUp, Step::Join].into();
            let new_id = self.free_id();
            self.operator_task = Some(OperatorTask {
                kind: Kind::CopyRestored,
                node,
                new_id,
                at,
                wrong: None,
                steps,
            });
        }
        self.start(node);
    }

    /// Whether every other node runs and has nearly the whole log. An older copy and a node that lags can be a majority that
    /// lacks committed entries, which no node of it can detect.
    fn are_others_current(&self, node: u64) -> bool {
        let newest = self
            .members
            .alive()
            .iter()
            .map(|node| node.cluster().applied())
            .max()
            .unwrap_or(0);
        let up = self.members.up();
        self.members
            .ids()
            .into_iter()
            .filter(|other| *other != node)
            .all(|other| {
                up.contains(&other)
                    && self
                        .members
                        .handle(other)
                        .is_some_and(|other| other.cluster().applied() + IN_TRANSIT >= newest)
            })
    }

    /// Whether a node refuses to start with the required error that its disk is an older copy.
    pub(super) fn handle_old_copy_error(&mut self, node: u64, error_text: &str) -> bool {
        if !self.is_at_step(node, Step::Verdict) || !error_text.contains("older copy") {
            return false;
        }
        self.world.effects.count(Kind::CopyRestored);
        self.members.kill(self.world, node);
        self.members.hold(node, true);
        self.finish_task();
        true
    }

    /// Handles the start of a node that a mistake affected.
    pub(super) fn handle_restart(&mut self, node: u64) {
        if self.is_at_step(node, Step::Advice) {
            self.report_disk_mismatch(node);
            self.operator_task = None;
        }
        if self.is_at_step(node, Step::Verdict) {
            self.world.effects.count(Kind::CopyRestored);
            self.operator_task = None;
        }
    }

    fn is_at_step(&self, node: u64, step: Step) -> bool {
        self.operator_task.as_ref().is_some_and(|operator_task| {
            operator_task.node == node && operator_task.steps.front() == Some(&step)
        })
    }

    /// Reports that the cluster mistook one disk for another.
    pub(super) fn report_disk_mismatch(&self, node: u64) {
        let found = format!("node {node} was admitted with a different disk");
        self.oracle
            .found(self.world.clock.now(), Clause::OneDisk, found);
    }

    /// Requests the removal of a live node, once the others have detected the dead one.
    pub(super) fn remove_wrong_node(&mut self, dead: u64) {
        let mut alive = self.members.alive();
        let newest = alive.iter().max_by_key(|node| node.cluster().applied());
        let has_detected_death = |newest: &NodeHandle| {
            newest.cluster().read(|state| {
                state
                    .node(call::NodeId(dead))
                    .is_none_or(|node| !node.alive)
            })
        };
        if alive.len() < 2 || !newest.is_some_and(has_detected_death) {
            return self.retry_later("nobody misses it yet");
        }
        let named = self
            .operator_task
            .as_ref()
            .and_then(|operator_task| operator_task.wrong);
        // Repeat the same order even if its node has died meanwhile: it may be half done.
        let drawn = || {
            alive[self.rng.below(alive.len() as u64) as usize]
                .cluster()
                .node()
        };
        let wrong = named.map_or_else(drawn, call::NodeId);
        alive.retain(|node| node.cluster().node() != wrong);
        let contacted = alive.swap_remove(self.rng.below(alive.len() as u64) as usize);
        // Half of the orders are forced. Retry until the cluster gives a reason to refuse.
        let is_forced = (self.plan.seed + dead).is_multiple_of(2);
        if let Some(operator_task) = self.operator_task.as_mut() {
            operator_task.wrong = Some(wrong.0);
        }
        let clock = self.world.clock.clone();
        self.pending.push(Box::pin(async move {
            if !is_forced {
                let _ = contacted.drain_node(wrong).await;
            }
            let result = match contacted.remove(wrong, is_forced).await {
                // The wrong node was removed.
                Ok(()) => return Done::RemovedWrongly,
                Err(MemberError::Lives(_) | MemberError::Needed { .. }) => Ok(()),
                Err(error) => Err(error.to_string()),
            };
            if result.is_err() {
                clock.sleep_until(clock.now() + RETRY_DELAY).await;
            }
            Done::Ordered(result)
        }));
    }

    /// Whether the node that was named by mistake has left the state but is still a member. Only the same order, given
    /// again, completes that.
    pub(super) fn is_half_removed(&self) -> bool {
        let Some(wrong) = self
            .operator_task
            .as_ref()
            .and_then(|operator_task| operator_task.wrong)
            .map(call::NodeId)
        else {
            return false;
        };
        let newest = self.members.newest();
        newest.is_some_and(|newest| {
            newest.cluster().read(|state| state.node(wrong).is_none()) && !is_gone(&newest, wrong)
        })
    }

    /// Handles the node that was named by mistake: it keeps serving, or its machine is taken away. `is_reported`: the order
    /// succeeded, whether or not the running nodes know that.
    pub(super) fn handle_wrong_removal(&mut self, is_reported: bool) {
        let Some(wrong) = self
            .operator_task
            .as_mut()
            .and_then(|operator_task| operator_task.wrong.take())
        else {
            return;
        };
        self.world.effects.count(Kind::WrongRemoved);
        let newest = self.members.newest();
        if !is_reported && !newest.is_some_and(|newest| is_gone(&newest, call::NodeId(wrong))) {
            return self.resume(wrong);
        }
        let at = self.members.config(wrong).map(|config| config.media);
        self.members.decommission(self.world, wrong);
        // The machine that was meant comes back, and that of the removed node joins as a new one.
        if let (Some(at), Some(operator_task)) = (at, self.operator_task.as_mut()) {
            let dead = std::mem::replace(&mut operator_task.node, wrong);
            operator_task.at = at;
            operator_task.steps = [Step::Wrong, Step::SetUp, Step::Join].into();
            self.members.hold(dead, false);
            self.start(dead);
        }
    }
}

const HOUR_MS: i64 = 3_600_000;
/// The entries that a healthy follower may not have applied yet.
const IN_TRANSIT: u64 = 4;
