//! I-1, the short rates: no second or minute has more calls of the trunk, or to a gateway, than its limit. The times are those
//! in the calls' records, so the windows themselves are not consulted.

use std::collections::BTreeMap;
use std::sync::Arc;

use call::CallId;
use trunk::Name;

use super::{Invariant, Sent, View, records};
use crate::world::fault::Effects;
use crate::world::plan::{Plan, trunk_name};
use crate::world::sip_text::Start;

/// The check.
#[derive(Debug)]
pub(super) struct Rates {
    effects: Arc<Effects>,
    /// The limited parties, each with the length of its window in milliseconds and the calls that this may hold.
    limits: Vec<(Name, u64, u32)>,
    /// The time at which each call was admitted from or to a party.
    admitted: BTreeMap<Name, BTreeMap<CallId, u64>>,
}

impl Rates {
    /// Creates the check for a plan.
    pub(super) fn new(plan: &Plan, effects: Arc<Effects>) -> Rates {
        // The leader of a shard stamps its calls by its own estimate of the cluster's time.
        let slack_ms = if plan.shard_size > 0 { 100 } else { 0 };
        let gateway = Name::new("carrier0").expect("a name");
        let limits = [
            (trunk_name(), 1_000, plan.limits.per_second),
            (gateway.clone(), 1_000, plan.limits.gateway_per_second),
            (gateway, 60_000, plan.limits.gateway_per_minute),
        ];
        let limits = limits
            .into_iter()
            .filter_map(|(party, ms, limit)| Some((party, ms - slack_ms, limit?)));
        Rates {
            effects,
            limits: limits.collect(),
            admitted: BTreeMap::new(),
        }
    }
}

/// The span of the first `limit + 1` times that lie within one window.
fn excess(mut times: Vec<u64>, window_ms: u64, limit: u32) -> Option<u64> {
    times.sort_unstable();
    let spans = times
        .iter()
        .zip(times.iter().skip(limit as usize))
        .map(|(first, last)| last - first);
    spans.into_iter().find(|span| *span < window_ms)
}

impl Invariant for Rates {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let message = sent.message?;
        let is_refusal =
            sent.process.node() != 0 && matches!(message.start, Start::Response(400..));
        if is_refusal
            && sent
                .bytes
                .windows(LIMITED.len())
                .any(|window| window == LIMITED)
        {
            self.effects.limit(message.number?);
        }
        None
    }

    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        for node in view.changed {
            for record in records(node)
                .iter()
                .filter(|record| !record.admit.emergency)
            {
                let at = node
                    .cluster()
                    .read(|state| state.calendar().with_outages(record.moments.attempt))
                    .0;
                let Some((current, earlier)) = record.attempts.split_last() else {
                    continue;
                };
                let caller = earlier.is_empty().then_some(&record.admit.party);
                let callee = earlier
                    .iter()
                    .all(|tried| tried.party != current.party)
                    .then_some(&current.party);
                for party in caller.into_iter().chain(callee) {
                    self.admitted
                        .entry(party.name().clone())
                        .or_default()
                        .entry(record.id)
                        .or_insert(at);
                }
            }
        }
        None
    }

    fn end(&mut self, _: &View<'_>) -> Option<String> {
        self.limits.iter().find_map(|(party, window_ms, limit)| {
            let span_ms = excess(
                self.admitted.get(party)?.values().copied().collect(),
                *window_ms,
                *limit,
            )?;
            Some(format!(
                "{party} had {} calls within {span_ms} ms, and may have {limit}",
                limit + 1
            ))
        })
    }
}

const LIMITED: &[u8] = b"limits.per_";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn i1_one_call_too_many_in_a_window_is_found() {
        assert_eq!(excess(vec![0, 400, 1_000, 1_400], 1_000, 2), None);
        assert_eq!(excess(vec![1_399, 0, 400, 1_000], 1_000, 2), Some(999));
    }
}
