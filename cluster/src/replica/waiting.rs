//! The calls that a round of the main group lets go on, although their nodes have proposed nothing in it: those with a decision
//! about their shard's request, and those whose turn in a queue has come.
//!
//! This only saves time. A node that is not woken receives the round with its next batch, and polls for turns.

use std::collections::BTreeSet;

use record::{CallId, HomeId, NodeId};

use crate::state::{Delta, State};

/// Collects those calls during a round.
#[derive(Default)]
pub(super) struct WaitingCalls {
    /// The homes with a decision in this round.
    decided: BTreeSet<HomeId>,
    /// The callers that had their turn after the last round.
    turns: BTreeSet<CallId>,
}

/// Who is to learn of a round at once.
#[derive(Default)]
pub(super) struct Woken {
    pub(super) nodes: Vec<NodeId>,
    /// This node's callers whose turn has just come.
    pub(super) own_turns: Vec<CallId>,
}

impl WaitingCalls {
    pub(super) fn note(&mut self, delta: &Delta) {
        if let Delta::Decided(decision) = delta {
            let (home, ..) = decision.key;
            self.decided.insert(home);
        }
    }

    /// Ends the round on the node `own`.
    pub(super) fn end_round(&mut self, state: &State, own: NodeId) -> Woken {
        let mut woken = Woken::default();
        if state.shards().is_empty() {
            return woken;
        }
        let holder = |home: HomeId| state.home(home)?.holder;
        let decided = std::mem::take(&mut self.decided);
        woken.nodes.extend(decided.into_iter().filter_map(holder));
        let before = std::mem::take(&mut self.turns);
        for id in state.queue_turns() {
            if !self.turns.insert(id) || before.contains(&id) {
                continue;
            }
            match state.live_call(id).and_then(|call| holder(call.home())) {
                Some(node) if node == own => woken.own_turns.push(id),
                other => woken.nodes.extend(other),
            }
        }
        woken
    }
}
