//! The callers that wait in queues, in the order of their arrival for each limit. Not stored, since it follows from the calls.

use std::ops::Bound;

use imbl::OrdMap;
use machine::ClusterTime;
use machine::museum::planted;
use record::{CallId, Limited, LimitedBy, QueueId};
use trunk::{Resources, Scope};

use super::LiveCall;

/// A caller's rank: when it joined, then its id.
pub(super) type Rank = (ClusterTime, CallId);

/// All queues.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Queues {
    /// For each limit and caller: whether a target of the caller rings already.
    by_scope: OrdMap<Scope, OrdMap<Rank, bool>>,
    /// The number of callers in each queue that has any.
    lengths: OrdMap<QueueId, u32>,
}

impl Queues {
    pub(super) fn add(&mut self, call: LiveCall<'_>) {
        let Some(caller) = call.queued() else { return };
        *self.lengths.entry(caller.queue).or_default() += 1;
        for scope in caller.scopes {
            self.by_scope
                .entry(scope)
                .or_default()
                .insert((caller.since, call.id()), caller.has_channel);
        }
    }

    pub(super) fn remove(&mut self, call: LiveCall<'_>) {
        let Some(caller) = call.queued() else { return };
        debug_assert!(
            self.lengths.contains_key(&caller.queue),
            "a queue counts each of its callers"
        );
        if let Some(length @ 2..) = self.lengths.remove(&caller.queue) {
            self.lengths.insert(caller.queue, length - 1);
        }
        for scope in &caller.scopes {
            let Some(callers) = self.by_scope.get_mut(scope) else {
                continue;
            };
            callers.remove(&(caller.since, call.id()));
            if callers.is_empty() {
                self.by_scope.remove(scope);
            }
        }
    }

    /// The refusal of a further caller, if a queue has its `max_length`.
    pub(super) fn refuses(&self, queue: &QueueId, resources: &Resources) -> Option<Limited> {
        let length = *self.lengths.get(queue)?;
        let max_length = resources
            .flows
            .get(&queue.flow)?
            .max_length(usize::from(queue.step))?;
        (length >= max_length).then(|| Limited {
            kind: LimitedBy::Concurrent,
            scope: queue.flow.clone(),
            limit: max_length,
            egress: true,
            retry_after_s: 0,
        })
    }

    /// The number of channels of a limit that are kept for the callers before a rank, or for all. It is at most the limit.
    pub(super) fn ahead(&self, scope: &Scope, rank: Option<Rank>, resources: &Resources) -> u32 {
        if planted("queue-in-any-order") {
            return 0;
        }
        let Some(callers) = self.by_scope.get(scope) else {
            return 0;
        };
        let limit = resources.concurrent(scope).unwrap_or(0) as usize;
        let before = callers.range((
            Bound::Unbounded,
            rank.map_or(Bound::Unbounded, Bound::Excluded),
        ));
        before
            .filter(|(_, has_channel)| !**has_channel)
            .take(limit)
            .count() as u32
    }

    /// Whether a caller waits for a channel of a limit.
    pub(super) fn is_awaited(&self, scope: &Scope) -> bool {
        self.by_scope
            .get(scope)
            .is_some_and(|callers| callers.values().rev().any(|has_channel| !has_channel))
    }

    /// The callers whose turn has come. `free` gives the free channels of a limit; without a limit, one caller is served at a time.
    pub(super) fn turns(&self, free: impl Fn(&Scope) -> Option<usize>) -> Vec<CallId> {
        if planted("queue-in-any-order") {
            return self.callers();
        }
        let mut turns = Vec::new();
        for (scope, callers) in &self.by_scope {
            let (looked_at, served) = free(scope).map_or((1, 1), |free| (usize::MAX, free));
            turns.extend(
                callers
                    .iter()
                    .take(looked_at)
                    .filter(|(_, has_channel)| !**has_channel)
                    .take(served)
                    .map(|((_, call), _)| *call),
            );
        }
        turns
    }

    /// Every queued caller, the first one first.
    pub(super) fn callers(&self) -> Vec<CallId> {
        let ranks: std::collections::BTreeSet<&Rank> =
            self.by_scope.values().flat_map(OrdMap::keys).collect();
        ranks.into_iter().map(|(_, call)| *call).collect()
    }
}
