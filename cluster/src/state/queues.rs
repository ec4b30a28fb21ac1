//! The callers that wait in queues, in the order of their arrival for each limit. Not stored, since it follows from the calls.

use std::collections::BTreeSet;
use std::ops::Bound;

use imbl::{OrdMap, OrdSet};
use machine::ClusterTime;
use machine::museum::planted;
use record::{CallId, Limited, LimitedBy, QueueId, QueueKey};
use trunk::{Name, Resources, Scope, changed_keys};

use super::LiveCall;

/// A caller's rank: when it joined, then its id.
pub(super) type Rank = (ClusterTime, CallId);

/// All queues.
#[derive(Clone, Debug, Default)]
pub(super) struct Queues {
    /// For each limit and caller: whether a target of the caller rings already.
    by_scope: OrdMap<Scope, OrdMap<Rank, bool>>,
    /// The number of callers in each queue that has any.
    lengths: OrdMap<QueueKey, u32>,
    /// The limits of `by_scope` that were not full when they were last checked. A poll for turns reads no full limit.
    /// Groups and members are never among them: an allotment gives their callers turns.
    open: OrdSet<Scope>,
    /// The limits whose callers, channels or settings have changed since.
    unchecked: BTreeSet<Scope>,
}

impl Queues {
    pub(super) fn add(&mut self, call: LiveCall<'_>) {
        let Some(caller) = call.queued() else { return };
        let key = caller.queue.key(call.queue_name());
        *self.lengths.entry(key).or_default() += 1;
        for scope in caller.scopes {
            if !scope.is_of_members() {
                self.unchecked.insert(scope.clone());
            }
            self.by_scope
                .entry(scope)
                .or_default()
                .insert((caller.since, call.id()), caller.has_channel);
        }
    }

    /// Removes a call that ends, or that is added again after a change. Either may free its channels.
    pub(super) fn remove(&mut self, call: LiveCall<'_>) {
        for slot in call.slots() {
            self.recheck(&slot.scope);
        }
        let Some(caller) = call.queued() else { return };
        let key = caller.queue.key(call.queue_name());
        debug_assert!(
            self.lengths.contains_key(&key),
            "a queue counts each of its callers"
        );
        if let Some(length @ 2..) = self.lengths.remove(&key) {
            self.lengths.insert(key, length - 1);
        }
        for scope in &caller.scopes {
            let Some(callers) = self.by_scope.get_mut(scope) else {
                continue;
            };
            callers.remove(&(caller.since, call.id()));
            if callers.is_empty() {
                self.by_scope.remove(scope);
                self.open.remove(scope);
            }
        }
    }

    /// Follows a change of the resources, which may raise or remove limits.
    pub(super) fn follow(&mut self, before: &Resources, after: &Resources) {
        if self.by_scope.is_empty() {
            return;
        }
        for name in changed_keys(&before.trunks, &after.trunks) {
            self.recheck(&Scope::Trunk(name.clone()));
            self.recheck(&Scope::PaidLegs(name.clone()));
        }
        for name in changed_keys(&before.gateways, &after.gateways) {
            self.recheck(&Scope::Gateway(name.clone()));
        }
    }

    fn recheck(&mut self, scope: &Scope) {
        if self.by_scope.contains_key(scope) && !scope.is_of_members() {
            self.unchecked.insert(scope.clone());
        }
    }

    /// Checks which of the changed limits are full. `free` gives the free channels of a limit.
    pub(super) fn check_limits(&mut self, free: impl Fn(&Scope) -> Option<usize>) {
        for scope in std::mem::take(&mut self.unchecked) {
            if self.by_scope.contains_key(&scope) && free(&scope) != Some(0) {
                self.open.insert(scope);
            } else {
                self.open.remove(&scope);
            }
        }
    }

    /// Whether both have the same callers in the same places.
    pub(super) fn has_same_callers(&self, other: &Queues) -> bool {
        self.by_scope == other.by_scope && self.lengths == other.lengths
    }

    /// The refusal of a further caller, if a queue has its `max_length`. `name` finds a queue that has moved since the caller
    /// entered its flow.
    pub(super) fn refuses(
        &self,
        queue: &QueueId,
        name: Option<&Name>,
        resources: &Resources,
    ) -> Option<Limited> {
        let flow = resources.flows.get(&queue.flow)?;
        let moved = name.and_then(|name| flow.queue_position(name));
        let step = usize::from(moved.unwrap_or(queue.step));
        let count = |name: Option<&Name>| self.lengths.get(&queue.key(name)).copied().unwrap_or(0);
        let name = flow.queue_name(step).and_then(|name| Name::new(name).ok());
        // Some callers may have joined before the queue had its name, or before their shard has reported it.
        let length = count(None) + name.map_or(0, |name| count(Some(&name)));
        if length == 0 {
            return None;
        }
        let max_length = flow.max_length(step)?;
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
        if !self.by_scope.contains_key(scope) || scope.is_of_members() {
            return 0;
        }
        let limit = resources.concurrent(scope).unwrap_or(0) as usize;
        self.waiting(scope, rank).take(limit).count() as u32
    }

    /// The callers before a rank, or all, that wait for a limit and have no target yet.
    pub(super) fn waiting(
        &self,
        scope: &Scope,
        before: Option<Rank>,
    ) -> impl Iterator<Item = Rank> {
        let ranks = (
            Bound::Unbounded,
            before.map_or(Bound::Unbounded, Bound::Excluded),
        );
        let callers = self.by_scope.get(scope).into_iter();
        callers
            .flat_map(move |callers| callers.range(ranks))
            .filter(|(_, has_channel)| !**has_channel)
            .map(|(rank, _)| *rank)
    }

    /// The limits that have callers.
    pub(super) fn awaited(&self) -> impl ExactSizeIterator<Item = &Scope> {
        self.by_scope.keys()
    }

    /// The members and groups that callers wait for.
    pub(super) fn awaited_members(&self) -> impl Iterator<Item = &Scope> {
        let from = self.by_scope.range(Scope::Member(Name::least())..);
        from.map(|(scope, _)| scope)
            .take_while(|scope| scope.is_of_members())
    }

    /// Whether a caller waits for a channel of this very limit.
    pub(super) fn is_awaited(&self, scope: &Scope) -> bool {
        self.by_scope
            .get(scope)
            .is_some_and(|callers| callers.values().rev().any(|has_channel| !has_channel))
    }

    /// The same, but a caller of any group counts for every member.
    pub(super) fn may_be_awaited(&self, scope: &Scope) -> bool {
        if scope.is_of_members() {
            return self.awaited_members().next().is_some();
        }
        self.is_awaited(scope)
    }

    /// The callers for whom a limit has room, with that limit. `free` gives the free channels of a limit; without a limit, one
    /// caller is served at a time.
    pub(super) fn due(&self, free: impl Fn(&Scope) -> Option<usize>) -> Vec<(&Scope, Rank)> {
        let limits: BTreeSet<&Scope> = self.open.iter().chain(&self.unchecked).collect();
        debug_assert!(
            machine::museum::chosen().is_some()
                || self
                    .by_scope
                    .keys()
                    .filter(|scope| !scope.is_of_members())
                    .all(|scope| limits.contains(scope) || free(scope) == Some(0)),
            "only full limits are skipped"
        );
        let mut turns = Vec::new();
        for scope in limits {
            let Some(callers) = self.by_scope.get(scope) else {
                continue;
            };
            let (looked_at, served) = free(scope).map_or((1, 1), |free| (usize::MAX, free));
            turns.extend(
                callers
                    .iter()
                    .take(looked_at)
                    .filter(|(_, has_channel)| !**has_channel)
                    .take(served)
                    .map(|(rank, _)| (scope, *rank)),
            );
        }
        turns
    }

    /// Every queued caller, the first one first.
    pub(super) fn callers(&self) -> Vec<CallId> {
        let ranks: BTreeSet<&Rank> = self.by_scope.values().flat_map(OrdMap::keys).collect();
        ranks.into_iter().map(|(_, call)| *call).collect()
    }
}
