//! Concurrency: a slot is an object keyed by scope, call and side. The count is the size of a set, so it can
//! neither leak nor double nor go below zero.

use std::collections::BTreeMap;

use imbl::OrdSet;
use machine::museum::planted;
use record::CallId;
use trunk::{Resources, Scope, Side, Slot};

use super::digest::Mixer;
use super::tenant_channels::TenantChannels;

/// All slots that live calls hold.
#[derive(Clone, Debug, Default)]
pub(super) struct Slots {
    by_scope: BTreeMap<Scope, OrdSet<(CallId, Side)>>,
    tenants: TenantChannels,
    /// The calls that hold a member's slot. A call has at most one.
    with_member: OrdSet<CallId>,
    /// The sum of the digests of all slots.
    digest: u64,
}

impl Slots {
    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    pub(super) fn tenants(&self) -> &TenantChannels {
        &self.tenants
    }

    /// Follows a change of the resources, which may give a tenant a limit or another trunk.
    pub(super) fn follow(&mut self, before: &Resources, after: &Resources) {
        let used = |scope: &Scope| self.by_scope.get(scope).map_or(0, OrdSet::len);
        self.tenants.follow(before, after, used);
    }

    /// The first slot of `wanted` that has no room, for a call that would release all of `held` in the same step.
    /// Scopes in which the call would hold no more than now are not checked, so a lowered limit drops no call.
    pub(super) fn first_full<'a>(
        &self,
        resources: &Resources,
        wanted: &'a [Slot],
        held: &[Slot],
        lent: impl Fn(&Scope) -> u32,
    ) -> Option<(&'a Slot, u32)> {
        wanted.iter().find_map(|slot| {
            let mut limit = resources.concurrent(&slot.scope)?;
            if planted("limit-passed-by-one") {
                limit += 1;
            }
            if planted("limit-reached-too-early") {
                limit = limit.saturating_sub(1);
            }
            let held_now = held.iter().filter(|own| own.scope == slot.scope).count();
            let held_after = wanted
                .iter()
                .filter(|other| other.scope == slot.scope)
                .count();
            let others = self.used(&slot.scope) - held_now + lent(&slot.scope) as usize;
            // Of two slots in one scope, the new one determines which side is reported as full: caller or callee.
            let is_new = held_after > held_now && !held.contains(slot);
            (is_new && others + held_after > limit as usize).then_some((slot, limit))
        })
    }

    /// Takes slots for a call.
    pub(super) fn take(&mut self, call: CallId, slots: &[Slot]) {
        for slot in slots {
            let before = match self.by_scope.get_mut(&slot.scope) {
                Some(holders) => holders.insert((call, slot.side)),
                None => self
                    .by_scope
                    .entry(slot.scope.clone())
                    .or_default()
                    .insert((call, slot.side)),
            };
            assert!(before.is_none(), "{call} takes a slot that it holds");
            if slot.member().is_some() {
                self.with_member.insert(call);
            }
            self.tenants.take(&slot.scope);
            self.digest = self.digest.wrapping_add(digest(call, slot));
        }
    }

    /// Gives a call's slots back.
    pub(super) fn release(&mut self, call: CallId, slots: &[Slot]) {
        for slot in slots {
            let held = self
                .by_scope
                .get_mut(&slot.scope)
                .is_some_and(|all| all.remove(&(call, slot.side)).is_some());
            assert!(held, "{call} gives back a slot that it does not hold");
            if slot.member().is_some() {
                self.with_member.remove(&call);
            }
            self.tenants.release(&slot.scope);
            if self.used(&slot.scope) == 0 {
                self.by_scope.remove(&slot.scope);
            }
            self.digest = self.digest.wrapping_sub(digest(call, slot));
        }
    }

    /// The number of held slots of a scope.
    pub(super) fn used(&self, scope: &Scope) -> usize {
        self.by_scope.get(scope).map_or(0, OrdSet::len)
    }

    /// The number of free slots of a scope; `None` without a limit.
    pub(super) fn free(&self, scope: &Scope, resources: &Resources) -> Option<usize> {
        Some((resources.concurrent(scope)? as usize).saturating_sub(self.used(scope)))
    }

    /// The calls that hold the slots of a scope, once for each slot.
    pub(super) fn holders(&self, scope: &Scope) -> impl Iterator<Item = CallId> {
        self.by_scope
            .get(scope)
            .into_iter()
            .flatten()
            .map(|(call, _)| *call)
    }

    /// Whether a call holds a member's slot.
    pub(super) fn has_member(&self, call: CallId) -> bool {
        self.with_member.contains(&call)
    }

    /// Whether a call holds a slot.
    pub(super) fn is_held(&self, call: CallId, slot: &Slot) -> bool {
        self.by_scope
            .get(&slot.scope)
            .is_some_and(|holders| holders.contains(&(call, slot.side)))
    }

    /// Every scope with held slots, and their holders.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&Scope, &OrdSet<(CallId, Side)>)> {
        self.by_scope.iter()
    }
}

fn digest(call: CallId, slot: &Slot) -> u64 {
    let mut mixer = Mixer::new(b's');
    mixer.number(call.0);
    let kind = match slot.scope {
        Scope::Gateway(_) => 0,
        Scope::Trunk(_) => 1,
        Scope::PaidLegs(_) => 4,
        Scope::Member(_) | Scope::Group(_) => 5,
    };
    mixer.number(u64::from(slot.side == Side::Egress) << 1 | kind);
    mixer.bytes(slot.scope.name().as_bytes());
    mixer.finish()
}
