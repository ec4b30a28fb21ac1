//! I-1: active calls of a trunk or gateway ≤ its limit, at every instant in log order, emergency calls aside.
//! I-6: a limit that is lowered below what is in use ends no call, and admits none until there is room.

use std::collections::{BTreeMap, BTreeSet};

use call::CallId;
use cluster::State;
use trunk::{Scope, Side};

use super::{AppliedIndexes, Invariant, View};

/// I-1 and I-6, in each node's replica.
#[derive(Debug, Default)]
pub struct Limits {
    /// Each scope's limit and excess calls in each node's replica at the last check.
    last: BTreeMap<u64, BTreeMap<Scope, Counted>>,
    applied_indexes: AppliedIndexes,
}

#[derive(Debug, Default, PartialEq, Eq)]
struct Counted {
    limit: Option<u32>,
    /// The resources' version: between two checks a limit may have been lowered, lifted and lowered again.
    version: u64,
    /// The calls that count, where there are more than the limit.
    calls: BTreeSet<CallId>,
    /// The slots that they hold.
    used: u32,
    /// The tokens that shards have.
    lent: u32,
}

impl Counted {
    /// Whether calls beyond the limit may remain, because they came before it.
    fn may_follow(&self, before: Option<&Counted>) -> bool {
        let Some(limit) = self.limit.filter(|limit| self.used + self.lent > *limit) else {
            return true;
        };
        // The scope was empty at the last check, so its limit at that time is unknown.
        let Some(before) = before else { return true };
        // If the resources changed since the last check, the new calls may predate the change. Calls that a shard
        // admitted before it learnt of a lower limit are reported later.
        let is_lent_before =
            self.calls.difference(&before.calls).count() as u32 + self.lent <= before.lent;
        before.version != self.version || before.limit != Some(limit) || is_lent_before
    }
}

/// Counts a scope's slots directly, since the state's own sums may be wrong; one by one only if there may be too many.
fn count(state: &State, scope: &Scope, held: &[(CallId, Side)]) -> Counted {
    let limit = state.resources().concurrent(scope);
    let version = state.resources().version;
    let lent = state.shards().lent(scope);
    if limit.is_none_or(|limit| held.len() as u32 + lent <= limit) {
        return Counted {
            limit,
            version,
            lent,
            ..Counted::default()
        };
    }
    let counts = |call: CallId| {
        state
            .call(call)
            .is_none_or(|record| !record.admit.emergency)
    };
    let counted = held.iter().filter(|(call, _)| counts(*call));
    let used = counted.clone().count() as u32;
    let over = limit.is_some_and(|limit| used + lent > limit);
    let calls = if over {
        counted.map(|(call, _)| *call).collect()
    } else {
        BTreeSet::new()
    };
    Counted {
        limit,
        version,
        calls,
        used,
        lent,
    }
}

/// The slots of each scope, one scope after the other.
fn visit_scopes(state: &State, mut visit: impl FnMut(&Scope, &[(CallId, Side)])) {
    let mut current = None;
    let mut held = Vec::new();
    for (scope, call, side) in state.slots() {
        if let Some(before) = current.filter(|before: &&Scope| !std::ptr::eq(*before, scope)) {
            visit(before, &held);
            held.clear();
        }
        current = Some(scope);
        held.push((call, side));
    }
    if let Some(last) = current {
        visit(last, &held);
    }
}

impl Limits {
    fn inspect_state(&mut self, node: u64, applied: u64, state: &State) -> Option<String> {
        // A replica that starts late or skips entries hides the order of events; the others show it.
        let is_new =
            self.applied_indexes.has_skipped(node, applied) || !self.last.contains_key(&node);
        let last = self.last.entry(node).or_default();
        // Forget scopes that are empty now: their state does not constrain later calls, under any limit.
        let mut previous = std::mem::take(last);
        let mut found = None;
        visit_scopes(state, |scope, held| {
            let now = count(state, scope, held);
            let before = previous.remove(scope);
            if found.is_none() && !is_new && !now.may_follow(before.as_ref()) {
                found = Some(format!(
                    "on node {node}, {} carries {} and has lent {} of {:?}",
                    scope.name(),
                    now.used,
                    now.lent,
                    now.limit
                ));
            }
            last.insert(scope.clone(), now);
        });
        found
    }
}

impl Invariant for Limits {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        view.changed.iter().find_map(|node| {
            let cluster = node.cluster();
            let applied = cluster.applied();
            cluster.read(|state| self.inspect_state(cluster.node().0, applied, state))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counted(limit: u32, calls: &[u64]) -> Counted {
        let calls: BTreeSet<CallId> = calls.iter().map(|call| CallId(*call)).collect();
        Counted {
            lent: 0,
            limit: Some(limit),
            version: limit.into(),
            used: calls.len() as u32,
            calls,
        }
    }

    #[test]
    fn i1_a_call_beyond_the_limit_is_found() {
        assert!(counted(2, &[1, 2]).may_follow(None));
        assert!(!counted(2, &[1, 2, 3]).may_follow(Some(&counted(2, &[1, 2]))));
        assert!(counted(2, &[1, 2, 3]).may_follow(None));
    }

    #[test]
    fn i6_a_lowered_limit_keeps_existing_calls_and_admits_no_more() {
        assert!(counted(1, &[1, 2]).may_follow(Some(&counted(2, &[1, 2]))));
        assert!(counted(1, &[1, 2]).may_follow(Some(&counted(1, &[1, 2, 3]))));
        assert!(!counted(1, &[1, 2]).may_follow(Some(&counted(1, &[1, 3]))));
    }
}
