//! I-79: a floating home leaves a node whose link for SIP and media is dead, and no node blames a link that works.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use machine::Instant;
use node::{Aspect, NodeHandle};

use super::{Invariant, View};
use crate::world::fault::{Fault, Kind};
use crate::world::network::Wire;
use crate::world::plan::Plan;

/// I-79, in a world with dead links.
pub(super) struct LeavesDeadLink {
    wire: Arc<Wire>,
    /// The faults that may keep nodes from finding a dead link, or from taking its homes.
    other_faults: Vec<Fault>,
    /// For each node that has had a dead link, when any link was last dead.
    dead_at: BTreeMap<u64, Instant>,
    /// When each node last lacked its lease, or two other ready nodes with working links.
    unsupported_at: BTreeMap<u64, Instant>,
    next: Instant,
}

impl LeavesDeadLink {
    pub(super) fn new(plan: &Plan, wire: Arc<Wire>) -> Option<LeavesDeadLink> {
        let is_dead_link = |fault: &Fault| fault.kind == Kind::DeadLink;
        // The kinds before `Isolation` affect only the packets of calls.
        let is_other = |fault: &&Fault| fault.kind >= Kind::Isolation && !is_dead_link(fault);
        plan.faults
            .iter()
            .any(is_dead_link)
            .then(|| LeavesDeadLink {
                wire,
                other_faults: plan.faults.iter().filter(is_other).copied().collect(),
                dead_at: BTreeMap::new(),
                unsupported_at: BTreeMap::new(),
                next: Instant::ZERO,
            })
    }

    fn check_homes_moved(&mut self, view: &View<'_>, node: &NodeHandle) -> Option<String> {
        let id = node.cluster().node();
        let can_take_homes = |other: &&NodeHandle| {
            let other_id = other.cluster().node();
            other_id != id
                && !other.config().is_witness
                && other.is_ready()
                && !self.wire.has_dead_link(other_id.0)
        };
        let unsupported_at = self.unsupported_at.entry(id.0).or_insert(view.at);
        if view.nodes.iter().filter(can_take_homes).count() < 2 || !node.cluster().may_send() {
            *unsupported_at = view.at;
        }
        let since = self.wire.dead_since(id.0)?;
        let overlaps = |fault: &Fault| fault.from <= view.at && since <= fault.until + STARTUP;
        if view.at.since(since) < LEAVES_WITHIN
            || since < *unsupported_at + STARTUP
            || self.other_faults.iter().any(overlaps)
        {
            return None;
        }
        let holds = node.cluster().read(|state| {
            state
                .homes()
                .any(|(_, home)| home.floating().is_some() && home.holder == Some(id))
        });
        holds.then(|| format!("node {id} keeps a home {LEAVES_WITHIN:?} after its link has died"))
    }

    fn check_reported_problem(&mut self, at: Instant, node: &NodeHandle) -> Option<String> {
        let id = node.cluster().node();
        if self.wire.has_dead_link(id.0)
            || self.wire.has_any_dead_link() && self.dead_at.contains_key(&id.0)
        {
            self.dead_at.insert(id.0, at);
        }
        let problems = node.problems().remove(&id)?;
        let blames = problems
            .iter()
            .any(|problem| problem.aspect == Aspect::Reachability && problem.stops_calls());
        // Only a reply ends the verdict, and another fault may delay that.
        let may_still_blame = self.dead_at.get(&id.0).is_some_and(|dead_at| {
            let delays = |fault: &Fault| fault.from <= at && at <= fault.until + STARTUP * 3;
            at <= *dead_at + STARTUP || self.other_faults.iter().any(delays)
        });
        (blames && !may_still_blame).then(|| format!("node {id} blames its working link"))
    }
}

impl Invariant for LeavesDeadLink {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        if view.at < self.next {
            return None;
        }
        self.next = view.at + CHECK_INTERVAL;
        let mut found = None;
        for node in view.nodes {
            found = found
                .or(self.check_homes_moved(view, node))
                .or(self.check_reported_problem(view.at, node));
        }
        found
    }
}

const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// The manual's limit.
const LEAVES_WITHIN: Duration = Duration::from_secs(5);
/// The time in which a node that has started learns of the others, and has its first probes answered.
const STARTUP: Duration = Duration::from_secs(3);
