//! The callers that wait in queues, in the order of their arrival for each limit. Not stored, since it follows from the calls.

use std::ops::Bound;

use imbl::OrdMap;
use machine::ClusterTime;
use record::{CallId, CallRecord};
use trunk::Scope;

/// A caller's rank: when it joined, then its id.
type Rank = (ClusterTime, CallId);

/// For each limit and caller: whether a target of the caller rings already.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Queues(OrdMap<Scope, OrdMap<Rank, bool>>);

impl Queues {
    pub(super) fn add(&mut self, record: &CallRecord) {
        let Some(place) = record.queue() else { return };
        for scope in &place.scopes {
            self.0
                .entry(scope.clone())
                .or_default()
                .insert((place.since, record.id), record.has_target_slots());
        }
    }

    pub(super) fn remove(&mut self, record: &CallRecord) {
        let Some(place) = record.queue() else { return };
        for scope in &place.scopes {
            if self.0.get_mut(scope).is_some_and(|callers| {
                callers.remove(&(place.since, record.id)).is_some() && callers.is_empty()
            }) {
                self.0.remove(scope);
            }
        }
    }

    /// The number of channels of a limit that are kept for callers before this call, up to `most`.
    pub(super) fn ahead(
        &self,
        scope: &Scope,
        record: Option<&CallRecord>,
        most: impl FnOnce() -> usize,
    ) -> u32 {
        let Some(callers) = self.0.get(scope) else { return 0 };
        let rank = record.and_then(|it| Some((it.queue()?.since, it.id)));
        let before = callers.range((Bound::Unbounded, rank.map_or(Bound::Unbounded, Bound::Excluded)));
        before.filter(|(_, rings)| !**rings).take(most()).count() as u32
    }

    /// The callers whose turn has come. `free` gives the free channels of a limit; without a limit, one caller is served at a time.
    pub(super) fn turns(&self, free: impl Fn(&Scope) -> Option<usize>) -> Vec<CallId> {
        let mut turns = Vec::new();
        for (scope, callers) in &self.0 {
            let (looked_at, served) = free(scope).map_or((1, 1), |free| (usize::MAX, free));
            turns.extend(
                callers
                    .iter()
                    .take(looked_at)
                    .filter(|(_, rings)| !**rings)
                    .take(served)
                    .map(|((_, call), _)| *call),
            );
        }
        turns
    }

    /// Every queued caller, the first one first.
    pub(super) fn callers(&self) -> Vec<CallId> {
        let ranks: std::collections::BTreeSet<&Rank> = self.0.values().flat_map(OrdMap::keys).collect();
        ranks.into_iter().map(|(_, call)| *call).collect()
    }
}
