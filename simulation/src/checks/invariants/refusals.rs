//! I-2: no call is refused for a limit while a slot was free, or for lack of credit while there was some.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use call::Flow;
use cluster::State;
use machine::Instant;
use node::NodeHandle;
use trunk::Scope;

use super::{Invariant, Sent, View};
use crate::world::fault::{Effects, Kind};
use crate::world::plan::prepaid::is_spent;
use crate::world::plan::trunk_name;
use crate::world::sip_text::Start;

/// I-2: a refusal is compared with what was in use shortly before.
#[derive(Debug, Default)]
pub struct NoFalseRefusal {
    /// Whether it judges the refusals by the tenant's limit, or the others. Neither kind excuses the other.
    is_for_tenant: bool,
    effects: Arc<Effects>,
    /// When a replica last had a full scope or a tenant without credit. It may also have had one between two checks,
    /// if it caught up by several entries or several calls ended.
    full: Option<Instant>,
    /// The progress of each node's replica at the last check.
    seen: BTreeMap<u64, Progress>,
    /// The time of each call's first INVITE: a retransmission gets the decision made for the first.
    invited_at: BTreeMap<u32, Instant>,
    /// Calls that were refused; their answers may be retransmitted, much later.
    refused: BTreeSet<u32>,
}

/// The quota whose use is unknown: that of a shard without a majority (I-52), or that takes over a second to report.
fn unreported(state: &State, scope: &Scope, is_far_apart: bool) -> u32 {
    let shards = state
        .shards()
        .iter()
        .filter(|(_, shard)| is_far_apart || !shard.has_majority(state));
    shards.map(|(_, shard)| shard.lent(scope)).sum()
}

fn is_full(state: &State, lent: impl Fn(&Scope) -> u32) -> bool {
    let trunk = Scope::Trunk(trunk_name());
    let paid_legs = Scope::PaidLegs(trunk_name());
    let mut scopes: Vec<&Scope> = state.slots().map(|(scope, ..)| scope).collect();
    // Slots come scope by scope.
    scopes.dedup_by(|a, b| std::ptr::eq(*a, *b));
    scopes.retain(|scope| !crate::checks::conversations::is_name(scope.name().as_str()));
    let mut scopes = scopes.into_iter().chain([&trunk, &paid_legs]);
    let has_full = scopes.any(|scope| {
        let limit = state.resources().concurrent(scope);
        limit.is_some_and(|limit| state.usage(scope).concurrent + lent(scope) >= limit)
    });
    has_full || is_spent(state)
}

/// The progress of a node's replica.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Progress {
    applied: u64,
    cdrs: u64,
    resources: u64,
}

impl Progress {
    fn of(node: &NodeHandle) -> Progress {
        let (cdrs, resources) = node
            .cluster()
            .read(|state| (state.cdrs_made(), state.resources().version));
        Progress {
            applied: node.cluster().applied(),
            cdrs,
            resources,
        }
    }

    /// Whether it hides what was true on the way from `before`: a replica caught up, several calls ended, or a limit was
    /// lowered and raised in one batch.
    fn hides(self, before: Progress) -> bool {
        self.applied > before.applied + ENTRIES_PER_CHECK_MAX
            || self.cdrs > before.cdrs + 1
            || self.resources > before.resources + 1
    }
}

impl NoFalseRefusal {
    /// Records in `effects` which calls a limit has refused.
    pub fn new(effects: Arc<Effects>) -> NoFalseRefusal {
        NoFalseRefusal {
            effects,
            ..NoFalseRefusal::default()
        }
    }

    /// The same for the tenant's limit.
    pub fn for_tenant(effects: Arc<Effects>) -> NoFalseRefusal {
        NoFalseRefusal {
            is_for_tenant: true,
            ..NoFalseRefusal::new(effects)
        }
    }

    fn is_full(&self, node: &NodeHandle) -> bool {
        node.cluster().read(|state| {
            let is_far_apart =
                !state.shards().is_empty() && self.effects.counts().contains_key(&Kind::FarApart);
            let lent = |scope: &Scope| unreported(state, scope, is_far_apart);
            if self.is_for_tenant {
                super::tenant_limit::is_full(state, lent)
            } else {
                is_full(state, lent)
            }
        })
    }

    /// Records a refusal, and returns whether it is justified or a retransmission.
    fn record_refusal(&mut self, at: Instant, number: u32, full_now: bool) -> bool {
        let invited_at = self.invited_at.get(&number).copied().unwrap_or(at);
        let was_full = self
            .full
            .is_some_and(|full| full >= invited_at || at.since(full) < RECENT);
        !self.refused.insert(number) || was_full || full_now
    }
}

impl Invariant for NoFalseRefusal {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let message = sent.message?;
        if sent.process.node() == 0 {
            if message.start == Start::Request("INVITE") {
                self.invited_at.entry(message.number?).or_insert(sent.at);
            }
            return None;
        }
        let Start::Response(status @ 400..) = message.start else {
            return None;
        };
        let number = message.number?;
        let contains = |text: &[u8]| sent.bytes.windows(text.len()).any(|window| window == text);
        let reasons: &[&[u8]] = if self.is_for_tenant {
            &[TENANT]
        } else {
            &[LIMITED, PAID_LEGS, UNPAID]
        };
        if !reasons.iter().copied().any(contains) {
            return None;
        }
        self.effects.limit(number);
        // A conversation checks each refusal against the legs that its tenant has. Only conversations place calls.
        let is_placed = sent.to.ip() == Flow::INTERNAL.ip();
        if is_placed || sent.is_of_conversation() {
            return None;
        }
        let sender = |node: &&NodeHandle| node.cluster().node().0 == sent.process.node();
        // Skip a node that has not been checked since it started.
        sent.nodes.iter().find(sender)?;
        let has_skipped = |node: &NodeHandle| {
            let before = self
                .seen
                .get(&node.cluster().node().0)
                .copied()
                .unwrap_or_default();
            Progress::of(node).hides(before)
        };
        let full_now = sent
            .nodes
            .iter()
            .any(|node| has_skipped(node) || self.is_full(node));
        let is_justified = self.record_refusal(sent.at, number, full_now);
        (!is_justified)
            .then(|| format!("call #{number} receives {status} although no limit is reached"))
    }

    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        for node in view.changed {
            let now = Progress::of(node);
            let before = self
                .seen
                .insert(node.cluster().node().0, now)
                .unwrap_or_default();
            if now.hides(before) || self.is_full(node) {
                self.full = Some(view.at);
            }
        }
        None
    }
}

const LIMITED: &[u8] = b"limits.concurrent";
const TENANT: &[u8] = b"tenant.concurrent";
const PAID_LEGS: &[u8] = b"limits.paid_legs";
const UNPAID: &[u8] = b"tenant.credit";
/// Entries that a replica applies between two checks when it is not catching up.
const ENTRIES_PER_CHECK_MAX: u64 = 4;
/// A commit over slow links to a slow disk, and the response's transit.
const RECENT: Duration = Duration::from_secs(3);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn i2_a_refusal_with_room_is_found_and_its_repetition_is_not_another() {
        let mut refusals = NoFalseRefusal::new(Arc::default());
        let at = |seconds| Instant::ZERO + Duration::from_secs(seconds);
        assert!(
            !refusals.record_refusal(at(1), 1, false),
            "nothing was ever full"
        );
        refusals.full = Some(at(2));
        assert!(refusals.record_refusal(at(4), 2, false));
        assert!(
            !refusals.record_refusal(at(9), 3, false),
            "it was full too long ago"
        );
        assert!(refusals.record_refusal(at(9), 4, true));
        assert!(
            refusals.record_refusal(at(60), 4, false),
            "a retransmitted refusal"
        );
    }

    #[test]
    fn i2_only_a_possible_state_between_two_checks_excuses_a_refusal() {
        let progress = |applied, cdrs, resources| Progress {
            applied,
            cdrs,
            resources,
        };
        let before = progress(7, 2, 3);
        assert!(!progress(11, 3, 4).hides(before), "seen step by step");
        assert!(progress(12, 2, 3).hides(before));
        assert!(progress(7, 4, 3).hides(before));
        assert!(progress(7, 2, 5).hides(before), "lowered and raised");
    }
}
