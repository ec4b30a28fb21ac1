//! Allots the free members to the callers in queues, the longest wait first, and then to any other call.
//!
//! An allotment is computed whenever it is needed, and never stored. The same one gives the callers their turns, and
//! keeps their members from later calls.

use std::collections::{BTreeMap, BTreeSet};

use machine::museum::planted;
use record::{CallId, Limited, LimitedBy};
use trunk::{Kind, Member, Name, Scope, Side, Slot};

use super::free::Availability;
use super::inputs::Inputs;
use super::status::is_usable;
use crate::model::member::Presence;
use crate::state::State;
use crate::state::queues::Rank;
use crate::state::tenant_limit::TenantLimit;

/// The members and channels that are kept for callers in queues.
pub(in crate::state) struct Allotment<'a> {
    state: &'a State,
    /// The number of slots that are kept of each member and trunk.
    kept: BTreeMap<Scope, usize>,
    /// The number of channels that are kept of each tenant with a limit.
    kept_of_tenants: BTreeMap<&'a Name, u32>,
    /// The groups with further callers than those that were served. All their agents are kept.
    crowded: BTreeSet<&'a Name>,
    /// The callers that have got a member.
    served: Vec<CallId>,
}

/// A call that wants a member.
pub(in crate::state) struct Claimant<'a> {
    /// Its place, if it is in a queue.
    pub(in crate::state) rank: Option<Rank>,
    /// The slots for which it needs no room.
    pub(in crate::state) held: &'a [Slot],
    /// The members that it does not want again.
    pub(in crate::state) tried: &'a [&'a Name],
    /// Whether it would fail without a member, so that it takes one that is down.
    pub(in crate::state) takes_down: bool,
    /// Whether it takes the member that it names also in a pause or rest.
    pub(in crate::state) passes_pause: bool,
}

impl<'a> Allotment<'a> {
    /// The callers for which a member is free.
    pub(in crate::state) fn turns(state: &'a State) -> Vec<CallId> {
        Allotment::new(state, None, |_| true).served
    }

    /// The channels of a tenant that are kept for the callers before a rank, or for all, for which a member is free.
    pub(in crate::state) fn kept_of(state: &'a State, tenant: &Name, before: Option<Rank>) -> u32 {
        let competes = |scope: &Scope| state.resources.tenant_of_scope(scope) == Some(tenant);
        let kept = Allotment::new(state, before, competes).kept_of_tenants;
        kept.get(tenant).copied().unwrap_or(0)
    }

    /// The channels of a limit that are kept for the callers before a rank, or for all: for those that wait for that
    /// limit, and for those for which a member on that trunk is free.
    pub(in crate::state) fn reserved(state: &'a State, scope: &Scope, before: Option<Rank>) -> u32 {
        let resources = &state.resources;
        let ahead = state.calls.queues().ahead(scope, before, resources);
        let has_members = !resources.members.is_empty()
            && matches!(scope, Scope::Trunk(trunk) if resources.members_of(Kind::Trunk, trunk).next().is_some());
        if !has_members {
            return ahead;
        }
        let tenant = resources.tenant_of_scope(scope);
        let competes = |other: &Scope| resources.tenant_of_scope(other) == tenant;
        let kept = Allotment::new(state, before, competes).kept;
        ahead + kept.get(scope).copied().unwrap_or(0) as u32
    }

    /// The slots that a call gets for a group or a member: first the member's own, then its trunk's.
    pub(in crate::state) fn claim(
        state: &'a State,
        wanted: &Scope,
        claimant: &Claimant<'_>,
    ) -> Result<Vec<Slot>, Limited> {
        let tenant = state.resources.tenant_of_scope(wanted);
        let competes = |scope: &Scope| state.resources.tenant_of_scope(scope) == tenant;
        let allotment = Allotment::new(state, claimant.rank, competes);
        match allotment.choose(wanted, claimant) {
            Some(member) => Ok(allotment.slots(member, claimant)),
            None => Err(allotment.refusal(wanted)),
        }
    }

    /// The slots of a PBX that takes an emergency service's callback to its trunk, although it has no room.
    pub(in crate::state) fn for_callback(
        state: &State,
        wanted: &Scope,
        trunk: Scope,
        tried: &[&Name],
    ) -> Option<Vec<Slot>> {
        if !is_usable(state, trunk.name(), wanted) {
            return None;
        }
        let is_wanted = |member: &Member| match wanted {
            Scope::Group(group) => member.groups.contains(group),
            _ => member.name == *wanted.name(),
        };
        let is_in_service = |member: &Member| {
            matches!(
                state.members.free.availability(&member.name),
                Some(Availability::Free | Availability::Busy)
            )
        };
        let pbx = state
            .resources
            .members_of(Kind::Trunk, trunk.name())
            .filter(|member| !member.agent && !tried.contains(&&member.name))
            .filter(|member| is_wanted(member) && is_in_service(member))
            .min_by_key(|member| member.priority)?;
        Some(vec![
            pbx.slot(),
            Slot {
                scope: trunk,
                side: Side::Egress,
            },
        ])
    }

    /// Serves the callers before a rank, or all, of the groups and members that `competes` accepts.
    fn new(
        state: &'a State,
        before: Option<Rank>,
        competes: impl Fn(&Scope) -> bool,
    ) -> Allotment<'a> {
        let queues = state.calls.queues();
        let free = &state.members.free;
        let has_free = |scope: &Scope| match scope {
            Scope::Group(name) => free.has_free(name),
            _ => free.availability(scope.name()) == Some(Availability::Free),
        };
        // Each caller with what it waits for, and its position among those that wait for the same.
        let mut callers: BTreeMap<Rank, Vec<(&Scope, usize)>> = BTreeMap::new();
        for scope in queues
            .awaited_members()
            .filter(|scope| has_free(scope) && competes(scope))
        {
            for (position, rank) in queues
                .waiting(scope, before)
                .take(SERVED_MAX + 1)
                .enumerate()
            {
                callers.entry(rank).or_default().push((scope, position));
            }
        }
        let mut allotment = Allotment {
            state,
            kept: BTreeMap::new(),
            kept_of_tenants: BTreeMap::new(),
            crowded: BTreeSet::new(),
            served: Vec::new(),
        };
        for (rank, wanted) in callers {
            for &(scope, position) in &wanted {
                if let (Scope::Group(name), SERVED_MAX) = (scope, position) {
                    allotment.crowded.insert(name);
                }
            }
            allotment.serve(rank, wanted.into_iter().map(|(scope, _)| scope));
        }
        allotment
    }

    fn serve(&mut self, rank: Rank, mut wanted: impl Iterator<Item = &'a Scope>) {
        let state = self.state;
        let (since, id) = rank;
        let Some(call) = state.live_call(id) else {
            return;
        };
        let claimant = Claimant {
            rank: Some(rank),
            held: call.slots(),
            tried: &[],
            takes_down: false,
            passes_pause: false,
        };
        let Some(member) = wanted.find_map(|scope| self.choose(scope, &claimant)) else {
            return;
        };
        if planted("free-agent-wakes-nobody")
            && state
                .members
                .rows
                .get(&member.name)
                .is_some_and(|row| row.since > since)
        {
            return;
        }
        let slots = self.slots(member, &claimant);
        if let Some(limit) = slots
            .iter()
            .find_map(|slot| TenantLimit::over(state, &slot.scope))
        {
            let kept = self.kept_of_tenants.entry(limit.tenant).or_default();
            if limit.room_for_members(Some(rank)) <= *kept {
                return;
            }
            *kept += 1;
        }
        for slot in slots {
            *self.kept.entry(slot.scope).or_default() += 1;
        }
        self.served.push(id);
    }

    fn choose(&self, wanted: &Scope, claimant: &Claimant<'_>) -> Option<&'a Member> {
        if claimant.tried.len() >= TRIED_MAX {
            return None;
        }
        let state = self.state;
        let is_open = |trunk: &Name| {
            is_usable(self.state, trunk, wanted) && self.has_channel(trunk, claimant)
        };
        let is_wanted = |name: &Name| {
            !claimant.tried.contains(&name) && self.has_room(&Scope::Member(name.clone()), 0)
        };
        let name = if let Scope::Group(group) = wanted {
            match state.members.first_free(group, is_open, is_wanted) {
                None if claimant.takes_down => state.members.free.down(group).find(|name| {
                    let member = state.resources.members.get(*name);
                    member.is_some_and(|member| is_open(&member.trunk)) && is_wanted(name)
                })?,
                first => first?,
            }
        } else {
            let member: &Member = state.resources.members.get(wanted.name())?;
            if !self.takes(member, claimant) || !is_open(&member.trunk) || !is_wanted(&member.name)
            {
                return None;
            }
            &member.name
        };
        let member: &Member = state.resources.members.get(name)?;
        // A search for another member could read all agents. The crowd is served within a few turns.
        let is_kept = member.agent
            && member
                .groups
                .iter()
                .any(|group| self.crowded.contains(group));
        (!is_kept).then_some(member)
    }

    /// Whether a member takes a call that names it.
    fn takes(&self, member: &Member, claimant: &Claimant<'_>) -> bool {
        let members = &self.state.members;
        let availability =
            if claimant.passes_pause && members.presence(member) != Presence::LoggedOut {
                Some(Inputs::of(self.state).availability(member, false))
            } else {
                members.free.availability(&member.name)
            };
        match availability {
            Some(Availability::Free) => true,
            Some(Availability::Down) => claimant.takes_down,
            Some(Availability::Busy | Availability::Unreachable) | None => false,
        }
    }

    fn has_channel(&self, trunk: &Name, claimant: &Claimant<'_>) -> bool {
        let Some(channel) = self.channel(trunk, claimant) else {
            return true;
        };
        let queues = self.state.calls.queues();
        let ahead = queues.ahead(&channel.scope, claimant.rank, &self.state.resources);
        claimant.held.contains(&channel) || self.has_room(&channel.scope, ahead as usize)
    }

    fn has_room(&self, scope: &Scope, reserved: usize) -> bool {
        let kept = self.kept.get(scope).copied().unwrap_or(0);
        let free = self.state.slots.free(scope, &self.state.resources);
        free.is_none_or(|free| free > kept + reserved)
    }

    /// The channel of a member's trunk that a call takes. By `limits.hairpin`, the trunk's own call may take none.
    fn channel(&self, trunk: &Name, claimant: &Claimant<'_>) -> Option<Slot> {
        let slot = |side| Slot {
            scope: Scope::Trunk(trunk.clone()),
            side,
        };
        let is_shared = self.state.resources.trunks.get(trunk)?.limits.hairpin < 2
            && claimant.held.contains(&slot(Side::Ingress));
        (!is_shared).then(|| slot(Side::Egress))
    }

    fn slots(&self, member: &Member, claimant: &Claimant<'_>) -> Vec<Slot> {
        std::iter::once(member.slot())
            .chain(self.channel(&member.trunk, claimant))
            .collect()
    }

    fn refusal(&self, wanted: &Scope) -> Limited {
        let free = &self.state.members.free;
        let name = wanted.name();
        // A member that is free lacks a channel of its trunk, or is kept for another caller.
        let is_busy = match wanted {
            Scope::Group(_) => free.has_busy(name) || free.has_free(name),
            _ => matches!(
                free.availability(name),
                Some(Availability::Free | Availability::Busy)
            ),
        };
        Limited {
            kind: if is_busy {
                LimitedBy::MemberBusy
            } else {
                LimitedBy::NoMember
            },
            scope: name.clone(),
            limit: self.state.resources.concurrent(wanted).unwrap_or(0),
            egress: true,
            retry_after_s: 0,
        }
    }
}

/// The most callers of one group that get an agent at once. It bounds the work when many agents log in together.
const SERVED_MAX: usize = 16;
/// The most members of a group that a call tries in a row.
const TRIED_MAX: usize = 8;
