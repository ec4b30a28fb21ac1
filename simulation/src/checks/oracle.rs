//! Runs the invariants of a run, and keeps the first violation of each.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard};

use machine::Instant;
use node::NodeHandle;

use super::invariants::{Checks, Invariant, Sent, View};
use super::{Clause, known_failures};
use crate::world::network::Hop;
use crate::world::process::Process;
use crate::world::sip_text::SipText;
use crate::world::trace::Trace;

/// A violation of an invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// When it was seen.
    pub at: Instant,
    /// The number of trace steps before it.
    pub step: u64,
    /// Which invariant.
    pub clause: Clause,
    /// What tells a known failure from another violation of that invariant.
    pub circumstance: Option<Circumstance>,
    /// A description of the violation.
    pub found: String,
}

/// A circumstance under which the product is known to fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Circumstance {
    /// A peer's BYE went into a connection that its failed node had not recorded yet.
    UnrecordedConnection,
    /// A node was lost just as a callee began to ring.
    FirstResponseLost,
    /// A link is dead, and only two nodes carry calls.
    DeadLinkOfTwoNodes,
}

impl Violation {
    /// A violation without a circumstance, before any step.
    pub const fn new(at: Instant, clause: Clause, found: String) -> Violation {
        Violation {
            at,
            step: 0,
            clause,
            circumstance: None,
            found,
        }
    }

    /// The same under a circumstance, if there is one.
    pub fn under(self, circumstance: Option<Circumstance>) -> Violation {
        Violation {
            circumstance,
            ..self
        }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = self.at.as_nanos() / 1_000_000;
        let us = self.at.as_nanos() / 1_000 % 1_000;
        write!(
            f,
            "step {}, {ms}.{us:03} ms: {}: {}",
            self.step, self.clause, self.found
        )?;
        match self.circumstance {
            Some(circumstance) => write!(f, " [{circumstance:?}]"),
            None => Ok(()),
        }
    }
}

/// Checks all invariants of a run, and collects their violations.
pub struct Oracle(Mutex<OracleState>);

struct OracleState {
    checks: Checks,
    violations: Vec<Violation>,
    nodes: Vec<NodeHandle>,
    trace: Arc<Trace>,
    /// Each node's applied indexes at the last inspection.
    seen: BTreeMap<u64, u64>,
}

impl OracleState {
    /// Records the current nodes. Returns those whose replica has changed.
    fn update_nodes(&mut self, nodes: &[NodeHandle]) -> Vec<NodeHandle> {
        self.nodes = nodes.to_vec();
        self.seen
            .retain(|id, _| nodes.iter().any(|node| node.cluster().node().0 == *id));

        let mut changed = Vec::new();
        for node in nodes {
            let mut applied = node.cluster().applied();
            node.cluster()
                .shards()
                .read(|_, (index, _), _| applied += index << 32);
            if self.seen.insert(node.cluster().node().0, applied) != Some(applied) {
                changed.push(node.clone());
            }
        }
        changed
    }

    fn check_each(
        &mut self,
        at: Instant,
        mut check: impl FnMut(&mut dyn Invariant) -> Option<String>,
    ) {
        let mut violations = Vec::new();
        for (clause, invariant) in &mut self.checks.0 {
            if let Some(found) = check(&mut **invariant) {
                let clause = clause.expect("an observer reports nothing");
                violations.push(Violation::new(at, clause, found));
            }
        }
        for violation in violations {
            self.keep_first(violation);
        }
    }

    /// Keeps the first violation of each invariant. A known failure does not hide another violation of its invariant.
    fn keep_first(&mut self, new: Violation) {
        let key = |one: &Violation| (one.clause, known_failures::described_by(one));
        if self.violations.iter().all(|known| key(known) != key(&new)) {
            let step = self.trace.steps();
            self.violations.push(Violation { step, ..new });
        }
    }
}

impl Oracle {
    /// Creates an oracle for these invariants, in a world with this trace.
    pub fn new(checks: Checks, trace: Arc<Trace>) -> Oracle {
        Oracle(Mutex::new(OracleState {
            checks,
            violations: Vec::new(),
            nodes: Vec::new(),
            trace,
            seen: BTreeMap::new(),
        }))
    }

    /// Checks a message as it is sent.
    pub fn sent(&self, at: Instant, process: &Process, hop: Hop, bytes: &[u8]) {
        // A keep-alive pong concerns only its own connection; it is not sent for a home (RFC 5626 §3.5.1).
        if bytes.iter().all(|byte| matches!(byte, b'\r' | b'\n')) {
            return;
        }
        let mut state = self.lock();
        let nodes = std::mem::take(&mut state.nodes);
        let message = SipText::read(bytes);
        let Hop {
            from,
            to,
            connection,
        } = hop;
        let sent = Sent {
            at,
            process,
            from,
            to,
            connection,
            bytes,
            message,
            nodes: &nodes,
        };
        state.check_each(at, |invariant| invariant.sent(&sent));
        state.nodes = nodes;
    }

    /// Checks all invariants against the live nodes.
    pub fn inspect(&self, view: &View<'_>) {
        let mut state = self.lock();
        let changed = state.update_nodes(view.nodes);
        let view = View {
            changed: &changed,
            ..*view
        };
        state.check_each(view.at, |invariant| invariant.inspect(&view));
    }

    /// Records a violation found outside the watched invariants.
    pub fn found(&self, at: Instant, clause: Clause, found: String) {
        self.report(Violation::new(at, clause, found));
    }

    /// The same for one that may have a circumstance.
    pub fn report(&self, violation: Violation) {
        self.lock().keep_first(violation);
    }

    /// The first violation of each invariant so far.
    pub(crate) fn violations(&self) -> Vec<Violation> {
        self.lock().violations.clone()
    }

    /// Runs the final checks. Returns the first violation of each invariant.
    pub fn end(&self, view: &View<'_>) -> Vec<Violation> {
        let mut state = self.lock();
        let view = View {
            changed: view.nodes,
            ..*view
        };
        state.check_each(view.at, |invariant| invariant.end(&view));
        state.violations.clone()
    }

    fn lock(&self) -> MutexGuard<'_, OracleState> {
        self.0.lock().expect("no holder of this lock panics")
    }
}
