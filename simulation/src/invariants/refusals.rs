//! I-2: no call is refused for a limit while a slot was free, or for lack of credit while there was some.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use call::Flow;
use cluster::State;
use machine::Instant;
use node::NodeHandle;
use trunk::Scope;

use super::{Exception, Invariant, Sent, View};
use crate::fault::{Effects, Kind};
use crate::plan::trunk_name;
use crate::prepaid::is_spent;
use crate::sip_text::Start;

/// I-2: a refusal is compared with what was in use shortly before.
#[derive(Debug)]
pub struct NoFalseRefusal {
    effects: Arc<Effects>,
    /// When some copy last had a scope that was full, or a tenant that had spent its money, or may have had one between two looks: it caught up by several
    /// entries, or several calls ended.
    full: Option<Instant>,
    /// When a copy was last seen to be full, without counting what is lent to shards.
    seen_full: Option<Instant>,
    /// Up to where each node's copy was looked at.
    seen: BTreeMap<u64, Progress>,
    /// The time of each call's first INVITE: a retransmission gets the decision made for the first.
    asked: BTreeMap<u32, Instant>,
    /// Calls that were refused; their answers may be retransmitted, much later.
    refused: BTreeSet<u32>,
}

fn is_seen_full(node: &NodeHandle) -> bool {
    node.cluster().read(|state| is_full(state, |_| 0))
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
    scopes.retain(|scope| !crate::conversations::is_name(scope.name().as_str()));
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

    /// Whether it hides what was true on the way from `before`: a copy caught up, several calls ended, or a limit was
    /// lowered and raised in one batch.
    fn hides(self, before: Progress) -> bool {
        self.applied > before.applied + AT_ONCE
            || self.cdrs > before.cdrs + 1
            || self.resources > before.resources + 1
    }
}

impl NoFalseRefusal {
    /// Records in `effects` which calls a limit has refused.
    pub fn new(effects: Arc<Effects>) -> NoFalseRefusal {
        NoFalseRefusal {
            effects,
            full: None,
            seen_full: None,
            seen: BTreeMap::new(),
            asked: BTreeMap::new(),
            refused: BTreeSet::new(),
        }
    }

    fn is_full(&self, node: &NodeHandle) -> bool {
        node.cluster().read(|state| {
            let is_far_apart =
                !state.shards().is_empty() && self.effects.counts().contains_key(&Kind::FarApart);
            is_full(state, |scope| unreported(state, scope, is_far_apart))
        })
    }

    fn refuses(&mut self, at: Instant, number: u32, full_now: bool) -> bool {
        let asked = self.asked.get(&number).copied().unwrap_or(at);
        let lately = self
            .full
            .is_some_and(|full| full >= asked || at.since(full) < RECENT);
        !self.refused.insert(number) || lately || full_now
    }
}

impl Invariant for NoFalseRefusal {
    fn clause(&self) -> &'static str {
        "I-2 no refusal while a slot is free"
    }

    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        let message = sent.message?;
        if sent.life.node() == 0 {
            if message.start == Start::Request("INVITE") {
                self.asked.entry(message.number?).or_insert(sent.at);
            }
            return None;
        }
        let Start::Response(status @ 400..) = message.start else {
            return None;
        };
        let number = message.number?;
        let contains_words = |words: &[u8]| {
            sent.bytes
                .windows(words.len())
                .any(|window| window == words)
        };
        if !contains_words(LIMITED) && !contains_words(PAID_LEGS) && !contains_words(UNPAID) {
            return None;
        }
        self.effects.limit(number);
        // A conversation checks each refusal against the legs that its tenant has. Only conversations place calls.
        let is_placed = sent.to.ip() == Flow::INTERNAL.ip();
        if is_placed || sent.is_of_conversation() {
            return None;
        }
        let sender = |node: &&NodeHandle| node.cluster().node().0 == sent.life.node();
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
        let asked = self.asked.get(&number).copied().unwrap_or(sent.at);
        let is_proven = self.seen_full.is_some_and(|full| full + RECENT > asked)
            || sent.nodes.iter().any(is_seen_full);
        if !is_proven {
            self.effects.except(number, Exception::LimitUnobserved);
        }
        let right = self.refuses(sent.at, number, full_now);
        (!right).then(|| format!("call #{number} receives {status} although no limit is reached"))
    }

    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        for node in view.changed {
            let now = Progress::of(node);
            let before = self
                .seen
                .insert(node.cluster().node().0, now)
                .unwrap_or_default();
            if is_seen_full(node) {
                self.seen_full = Some(view.at);
            }
            if now.hides(before) || self.is_full(node) {
                self.full = Some(view.at);
            }
        }
        None
    }
}

const LIMITED: &[u8] = b"limits.concurrent";
const PAID_LEGS: &[u8] = b"limits.paid_legs";
const UNPAID: &[u8] = b"tenant.credit";
/// Entries that a copy takes between two looks when it is not catching up.
const AT_ONCE: u64 = 4;
/// A commit over slow links to a slow disk, and the answer's way.
const RECENT: Duration = Duration::from_secs(3);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn i2_a_refusal_with_room_is_found_and_its_repetition_is_not_another() {
        let mut refusals = NoFalseRefusal::new(Arc::default());
        let at = |seconds| Instant::ZERO + Duration::from_secs(seconds);
        assert!(!refusals.refuses(at(1), 1, false), "nothing was ever full");
        refusals.full = Some(at(2));
        assert!(refusals.refuses(at(4), 2, false));
        assert!(
            !refusals.refuses(at(9), 3, false),
            "it was full too long ago"
        );
        assert!(refusals.refuses(at(9), 4, true));
        assert!(
            refusals.refuses(at(60), 4, false),
            "a retransmitted refusal"
        );
    }

    #[test]
    fn i2_only_a_possible_state_between_two_checks_excuses_a_refusal() {
        let before = Progress {
            applied: 7,
            cdrs: 2,
            resources: 3,
        };
        assert!(
            !Progress {
                applied: 11,
                cdrs: 3,
                resources: 4
            }
            .hides(before),
            "seen step by step"
        );
        assert!(
            Progress {
                applied: 12,
                ..before
            }
            .hides(before)
        );
        assert!(Progress { cdrs: 4, ..before }.hides(before));
        assert!(
            Progress {
                resources: 5,
                ..before
            }
            .hides(before),
            "lowered and raised"
        );
    }
}
