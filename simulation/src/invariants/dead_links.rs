//! I-79: a floating home leaves a node whose link for SIP and media is dead, and no node blames a link that works.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use machine::Instant;
use node::{Aspect, NodeHandle};

use super::{Invariant, View};
use crate::fault::{Fault, Kind};
use crate::network::Wire;
use crate::plan::Plan;

/// I-79, in a world with dead links.
pub(super) struct LeavesDeadLink {
    wire: Arc<Wire>,
    /// The faults that may keep nodes from finding a dead link, or from taking its homes.
    hindrances: Vec<Fault>,
    /// When each node last had a dead link.
    dead_at: BTreeMap<u64, Instant>,
    /// When each node last lacked its lease, or two other ready nodes with working links.
    unsupported_at: BTreeMap<u64, Instant>,
    next: Instant,
}

impl LeavesDeadLink {
    pub(super) fn new(plan: &Plan, wire: Arc<Wire>) -> Option<LeavesDeadLink> {
        let is_dead_link = |fault: &Fault| fault.kind == Kind::DeadLink;
        // The kinds before `Isolation` affect only the packets of calls.
        let is_hindrance = |fault: &&Fault| fault.kind >= Kind::Isolation && !is_dead_link(fault);
        plan.faults.iter().any(is_dead_link).then(|| LeavesDeadLink {
            wire,
            hindrances: plan.faults.iter().filter(is_hindrance).copied().collect(),
            dead_at: BTreeMap::new(),
            unsupported_at: BTreeMap::new(),
            next: Instant::ZERO,
        })
    }

    fn stays(&mut self, view: &View<'_>, node: &NodeHandle) -> Option<String> {
        let id = node.cluster().node();
        let is_well = |other: &&NodeHandle| {
            let other_id = other.cluster().node();
            other_id != id && other.is_ready() && !self.wire.has_dead_link(other_id.0)
        };
        let unsupported_at = self.unsupported_at.entry(id.0).or_insert(view.at);
        if view.nodes.iter().filter(is_well).count() < 2 || !node.cluster().may_send() {
            *unsupported_at = view.at;
        }
        let since = self.wire.dead_since(id.0)?;
        let is_hindered = |fault: &Fault| fault.from <= view.at && since <= fault.until + SETTLES;
        if view.at.since(since) < LEAVES_WITHIN
            || since < *unsupported_at + SETTLES
            || self.hindrances.iter().any(is_hindered)
        {
            return None;
        }
        let holds = node.cluster().read(|state| {
            state.homes().any(|(_, home)| home.floating().is_some() && home.holder == Some(id))
        });
        holds.then(|| format!("node {id} keeps a home {LEAVES_WITHIN:?} after its link has died"))
    }

    fn blames_wrongly(&mut self, at: Instant, node: &NodeHandle) -> Option<String> {
        let id = node.cluster().node();
        if self.wire.has_dead_link(id.0) {
            self.dead_at.insert(id.0, at);
        }
        let problems = node.problems().remove(&id)?;
        let blames =
            problems.iter().any(|problem| problem.aspect == Aspect::Reachability && problem.stops_calls());
        (blames && !self.dead_at.contains_key(&id.0)).then(|| format!("node {id} blames its working link"))
    }
}

impl Invariant for LeavesDeadLink {
    fn clause(&self) -> &'static str {
        "I-79 a home leaves a dead link, and no other"
    }

    fn look(&mut self, view: &View<'_>) -> Option<String> {
        if view.at < self.next {
            return None;
        }
        self.next = view.at + EVERY;
        let mut found = None;
        for node in view.nodes {
            found = found.or(self.stays(view, node)).or(self.blames_wrongly(view.at, node));
        }
        found
    }
}

const EVERY: Duration = Duration::from_millis(100);
/// The manual's limit.
const LEAVES_WITHIN: Duration = Duration::from_secs(5);
/// The time in which a node that has started learns of the others, and has its first probes answered.
const SETTLES: Duration = Duration::from_secs(3);
