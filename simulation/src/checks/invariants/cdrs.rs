//! I-28: exactly one CDR per admitted call, the same on all nodes, none before its call ends.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use call::CallId;
use cluster::LiveCall;
use cluster::shard::ShardId;

use super::{Invariant, View, in_shards, unseen_cdrs};
use crate::world::fault::{Effects, Exception};
use crate::world::sip_text::number_in;

/// I-28.
#[derive(Debug, Default)]
pub struct OneCdrPerCall {
    effects: Arc<Effects>,
    admitted: BTreeSet<CallId>,
    /// Calls that a shard admitted. A shard that loses most of its disks may never report its last calls.
    of_shards: BTreeMap<CallId, (ShardId, Option<u32>)>,
    lost: BTreeSet<ShardId>,

    by_number: BTreeMap<u64, CallId>,
    by_call: BTreeMap<CallId, u64>,
}

impl OneCdrPerCall {
    /// Creates the check.
    pub fn new(effects: Arc<Effects>) -> OneCdrPerCall {
        OneCdrPerCall {
            effects,
            ..OneCdrPerCall::default()
        }
    }

    fn record_cdr(&mut self, number: u64, call: CallId) -> Option<String> {
        let known = *self.by_number.entry(number).or_insert(call);
        if known != call {
            return Some(format!(
                "CDR {number} is of call {call} on one node and of {known} on another"
            ));
        }
        let first = *self.by_call.entry(call).or_insert(number);
        (first != number).then(|| format!("call {call} has CDRs {first} and {number}"))
    }
}

impl Invariant for OneCdrPerCall {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        view.changed.iter().find_map(|node| {
            let own = in_shards(node);
            node.cluster().shards().read(|shard, _, copy| {
                for record in own.iter().filter(|record| copy.call(record.id).is_some()) {
                    self.of_shards.insert(
                        record.id,
                        (shard, number_in(record.admit.facts.to.as_bytes())),
                    );
                }
            });
            node.cluster().read(|state| {
                self.admitted.extend(state.live().iter().map(LiveCall::id));
                for (id, shard) in state.shards().iter() {
                    if shard.lost_at.is_some() {
                        self.lost.insert(id);
                    }
                }
                let twice = state
                    .cdrs()
                    .find_map(|(number, cdr)| self.record_cdr(number, cdr.id));
                let early = || {
                    let early = state
                        .cdrs()
                        .find(|(_, cdr)| state.live_call(cdr.id).is_some());
                    early.map(|(number, cdr)| {
                        format!("CDR {number} is of call {}, which lives", cdr.id)
                    })
                };
                twice.or_else(early)
            })
        })
    }

    fn end(&mut self, view: &View<'_>) -> Option<String> {
        if let Some(found) = self.inspect(view) {
            return Some(found);
        }
        for (call, (shard, number)) in &self.of_shards {
            if !self.lost.contains(shard) {
                self.admitted.insert(*call);
            } else if !self.admitted.contains(call)
                && let Some(number) = number
            {
                self.effects.except(*number, Exception::Storm);
            }
        }
        view.changed.iter().find_map(|node| {
            for (number, cdr) in unseen_cdrs(node, |number| self.by_number.contains_key(&number)) {
                let call = cdr["id"]
                    .as_str()
                    .and_then(|id| CallId::from_hex(id.as_bytes()));
                if let Some(twice) = call.and_then(|call| self.record_cdr(number, call)) {
                    return Some(twice);
                }
            }
            let (made, live) = node.cluster().read(|state| {
                (
                    state.cdrs_made(),
                    state
                        .live()
                        .iter()
                        .map(LiveCall::id)
                        .collect::<BTreeSet<_>>(),
                )
            });
            if made != self.by_number.len() as u64 {
                return Some(format!(
                    "{made} CDRs were made, {} were seen",
                    self.by_number.len()
                ));
            }
            let without = self
                .admitted
                .iter()
                .find(|id| !live.contains(id) && !self.by_call.contains_key(id));
            without.map(|call| format!("call {call} was admitted, ended, and has no CDR"))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn i28_a_second_cdr_of_a_call_and_a_number_of_two_calls_are_found() {
        let mut cdrs = OneCdrPerCall::default();
        let mut is_found = |number, call| cdrs.record_cdr(number, CallId(call)).is_some();
        assert!(!is_found(1, 10));
        assert!(!is_found(1, 10), "another node has it too");
        assert!(!is_found(2, 11));
        assert!(is_found(3, 10), "a second CDR");
        assert!(is_found(2, 12), "one number, two calls");
    }
}
