//! A tenant's limit on the channels of all its trunks. It has no slots, tokens or callers of its own, but sums its trunks'.

use std::collections::{BTreeMap, BTreeSet};

use machine::museum::planted;
use record::{CallId, Limited, LimitedBy};
use trunk::{Name, Scope, Side, Slot};

use super::State;
use super::members::Allotment;
use super::queues::Rank;

/// One tenant's `concurrent`.
#[derive(Clone, Copy)]
pub(super) struct TenantLimit<'a> {
    state: &'a State,
    pub(super) tenant: &'a Name,
    limit: u32,
}

impl<'a> TenantLimit<'a> {
    /// The limit that counts the slots of a scope.
    pub(super) fn over(state: &'a State, scope: &Scope) -> Option<TenantLimit<'a>> {
        let tenant = state.slots.tenants().tenant_of(scope)?;
        let limit = state.resources.tenants.get(tenant)?.concurrent?;
        Some(TenantLimit {
            state,
            tenant,
            limit,
        })
    }

    /// The channels that no call holds.
    pub(super) fn free(self) -> u32 {
        let used = self.state.slots.tenants().used(self.tenant);
        self.limit.saturating_sub(used as u32)
    }

    /// The free channels that a caller of this rank, or a new call, may take, lent or not.
    pub(super) fn room(self, rank: Option<Rank>) -> u32 {
        match self.room_for_members(rank) {
            0 => 0,
            room => room.saturating_sub(Allotment::kept_of(self.state, self.tenant, rank)),
        }
    }

    /// The same, before any channel is kept for the callers that wait for members.
    pub(super) fn room_for_members(self, rank: Option<Rank>) -> u32 {
        let free = self.free();
        if free == 0 {
            return 0;
        }
        let heads = self.heads();
        let ahead = rank.map_or(heads.len(), |rank| heads.range(..rank).count());
        free.saturating_sub(ahead as u32)
    }

    /// The first waiting caller of each of its trunks that has room. Only these keep a channel, so that a long queue
    /// whose targets are busy or down does not block the other trunks.
    fn heads(self) -> BTreeSet<Rank> {
        let State {
            slots,
            resources,
            calls,
            ..
        } = self.state;
        let queues = calls.queues();
        let head = |scope: &Scope| {
            let first = queues.waiting(scope, None).next()?;
            (slots.free(scope, resources) != Some(0)).then_some(first)
        };
        match slots.tenants().trunks(self.tenant) {
            Some(trunks) if trunks.len() < queues.awaited().len() => trunks
                .iter()
                .filter_map(|trunk| head(&Scope::Trunk(trunk.clone())))
                .collect(),
            _ => queues
                .awaited()
                .filter(|scope| self.counts(scope))
                .filter_map(head)
                .collect(),
        }
    }

    /// The tokens of its trunks that shards have.
    pub(super) fn lent(self) -> u32 {
        let Some(trunks) = self.state.slots.tenants().trunks(self.tenant) else {
            return 0;
        };
        let mut lent = 0;
        for (_, shard) in self.state.shards.iter() {
            // Either list may have thousands of entries, so the shorter one is read.
            lent += if trunks.len() < shard.grants.len() {
                let scopes = trunks.iter().cloned().map(Scope::Trunk);
                scopes.map(|scope| shard.lent(&scope)).sum::<u32>()
            } else {
                let grants = shard.grants.iter().filter(|(scope, _)| self.counts(scope));
                grants.map(|(_, grant)| grant.tokens).sum::<u32>()
            };
        }
        lent
    }

    fn counts(self, scope: &Scope) -> bool {
        self.state.slots.tenants().tenant_of(scope) == Some(self.tenant)
    }
}

/// The refusal of a call that would exchange the slots `held` for `wanted`, if a tenant has no room for that. A call that
/// needs no further channel passes, so it can fail over to another trunk of a full tenant.
pub(super) fn refusal(
    state: &State,
    wanted: &[Slot],
    held: &[Slot],
    rank: Option<Rank>,
    counts_loans: bool,
) -> Option<Limited> {
    if state.slots.tenants().is_empty() {
        return None;
    }
    let mut new = wanted.iter().filter(|slot| !held.contains(slot));
    new.find_map(|slot| {
        let limit = TenantLimit::over(state, &slot.scope)?;
        let count = |slots: &[Slot]| {
            slots
                .iter()
                .filter(|slot| limit.counts(&slot.scope))
                .count()
        };
        let needed = count(wanted).saturating_sub(count(held)) as u32;
        if needed == 0 {
            return None;
        }
        let lent = if counts_loans { limit.lent() } else { 0 };
        let mut room = limit.room(rank).saturating_sub(lent);
        if planted("tenant-limit-passed") {
            room += 1;
        }
        (needed > room).then(|| Limited {
            kind: LimitedBy::TenantConcurrent,
            scope: limit.tenant.clone(),
            limit: limit.limit,
            egress: slot.side == Side::Egress,
            retry_after_s: 0,
        })
    })
}

/// Those of the callers that are due for whom their tenant has a channel. `due` has each scope's callers in order.
pub(super) fn turns(state: &State, due: Vec<(&Scope, Rank)>) -> Vec<CallId> {
    let mut turns = Vec::new();
    for callers in due.chunk_by(|(one, _), (other, _)| one == other) {
        let mut ranks = callers.iter().map(|(_, rank)| *rank).peekable();
        let limit = callers
            .first()
            .and_then(|(scope, _)| TenantLimit::over(state, scope));
        let room = limit.map_or(usize::MAX, |limit| {
            limit.room(ranks.peek().copied()) as usize
        });
        turns.extend(ranks.take(room).map(|(_, call)| call));
    }
    turns
}

/// The tenants that have no room for these further tokens beside those that they have lent.
pub(super) fn overdrawn<'a>(
    state: &State,
    tokens: impl Iterator<Item = (&'a Scope, u32)>,
) -> BTreeSet<Name> {
    if state.slots.tenants().is_empty() {
        return BTreeSet::new();
    }
    let mut needs = BTreeMap::new();
    for (scope, tokens) in tokens {
        if let Some(limit) = TenantLimit::over(state, scope) {
            let (_, needed) = needs.entry(limit.tenant).or_insert((limit, 0));
            *needed += tokens;
        }
    }
    let mut tenants = BTreeSet::new();
    for (limit, needed) in needs.into_values() {
        let lent = limit.lent();
        if lent > 0 && limit.room(None) < lent + needed {
            tenants.insert(limit.tenant.clone());
        }
    }
    tenants
}
