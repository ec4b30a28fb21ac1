//! The members of groups: their presence, and what the strategies remember of their past calls.
//!
//! Their present calls are not stored here. Those are the holders of their slots.

mod allotment;
mod demand;
mod free;
mod status;

use std::collections::{BTreeMap, BTreeSet};

use imbl::{OrdMap, OrdSet};
use machine::ClusterTime;
use serde::{Deserialize, Serialize};
use trunk::{Kind, Member, Name, Resources, Strategy, changed_keys};

use self::free::{Address, Availability, Entry, FreeMembers, Position};
use super::bindings::Bindings;
use super::health::Healths;
use super::slots::Slots;
use super::{APPLY_VERSION, State, digest};
use crate::command::Refused;
use crate::model::member::{Presence, SetPresence};

pub(super) use allotment::{Allotment, Claimant};
pub use demand::Demand;
pub(super) use status::{has_callee, status};

/// The table of members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Members {
    /// Only members that have had a call or a change of presence have a row.
    rows: OrdMap<Name, Row>,
    /// The virtual time of each group that shares by weight: when its last call was due.
    clocks: OrdMap<Name, u64>,
    /// The number of the last change of any member. Cluster time would not order the calls of one batch.
    changes: u64,
    /// The sum of the digests of rows and clocks.
    digest: u64,
    /// The ends of the rests in `rows`.
    rests: OrdSet<(ClusterTime, Name)>,
    free: FreeMembers,
}

/// What is stored of one member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Row {
    /// Absent until it is set.
    presence: Option<Presence>,
    /// When a call last began or ended, or the presence changed.
    since: ClusterTime,
    /// The number of that change.
    change: u64,
    rest: Option<Rest>,
    /// The virtual time at which its next call is due, in each group that shares by weight.
    due: BTreeMap<Name, u64>,
}

/// The time after a call in which an agent gets no other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Rest {
    until: ClusterTime,
    is_wrap_up: bool,
}

/// A part of the table in a snapshot.
#[derive(Serialize, Deserialize)]
pub(super) enum MemberPart {
    Row(Name, Row),
    Clock(Name, u64),
    Changes(u64),
}

/// How a call has left a member.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Release {
    Answered,
    Missed,
    /// The caller or the cluster has ended it while it rang.
    Withdrawn,
}

impl Members {
    pub(super) fn digest(&self) -> u64 {
        self.digest.wrapping_add(self.changes)
    }

    /// When the next agent's rest ends.
    pub(super) fn next_rest_end(&self) -> Option<ClusterTime> {
        self.rests.get_min().map(|(until, _)| *until)
    }

    pub(super) fn into_parts(self) -> impl Iterator<Item = MemberPart> {
        let rows = self
            .rows
            .into_iter()
            .map(|(member, row)| MemberPart::Row(member, row));
        let clocks = self
            .clocks
            .into_iter()
            .map(|(group, time)| MemberPart::Clock(group, time));
        let changes = (self.changes > 0).then_some(MemberPart::Changes(self.changes));
        rows.chain(clocks).chain(changes)
    }

    /// Takes a part of a snapshot. [`MemberWriter::index_all`] must follow the last.
    pub(super) fn put(&mut self, part: MemberPart) {
        match part {
            MemberPart::Row(member, row) => self.put_row(&member, row),
            MemberPart::Clock(group, time) => self.put_clock(&group, time),
            MemberPart::Changes(changes) => self.changes = changes,
        }
    }

    fn index_all(&mut self, inputs: Inputs<'_>) {
        for name in inputs.resources.members.keys() {
            self.index(name, inputs);
        }
    }

    /// Whether its digest and its indexes are those that a snapshot would lead to.
    pub(super) fn is_consistent(&self, state: &State) -> bool {
        let mut rebuilt = Members::default();
        for part in self.clone().into_parts() {
            rebuilt.put(part);
        }
        rebuilt.index_all(Inputs::of(state));
        rebuilt == *self
    }

    fn presence(&self, member: &Member) -> Presence {
        match self.rows.get(&member.name).and_then(|row| row.presence) {
            Some(presence) => presence,
            None if member.agent => Presence::LoggedOut,
            None => Presence::Ready,
        }
    }

    fn index(&mut self, name: &Name, inputs: Inputs<'_>) {
        let entry = self.entry(name, inputs);
        self.free.set(name, entry);
    }

    /// `None` unless the member is ready, and has not just missed a call.
    fn entry(&self, name: &Name, inputs: Inputs<'_>) -> Option<Entry> {
        let Inputs {
            resources, slots, ..
        } = inputs;
        let member = resources.members.get(name)?;
        let unused = Row::default();
        let row = self.rows.get(name).unwrap_or(&unused);
        if self.presence(member) != Presence::Ready || row.rest.is_some_and(|rest| !rest.is_wrap_up)
        {
            return None;
        }
        let calls = slots.used(&member.slot().scope) as u64;
        let position = |group: &Name| {
            let (load, change) = match resources.groups.get(group)?.strategy {
                Strategy::InOrder => (0, 0),
                Strategy::ByWeight => (row.due.get(group).copied().unwrap_or(0), row.change),
                Strategy::FewestCalls => (calls * stride(member), row.change),
                Strategy::LongestIdle => (0, row.change),
            };
            let position = Position {
                priority: member.priority,
                load,
                change,
                member: name.clone(),
            };
            Some((group.clone(), position))
        };
        let is_full = member
            .limit()
            .is_some_and(|limit| calls >= u64::from(limit));
        let address = Address::of(member);
        let availability = if !inputs.is_reachable(&address) {
            Availability::Unreachable
        } else if is_full || row.rest.is_some() {
            Availability::Busy
        } else {
            Availability::Free
        };
        Some(Entry {
            trunk: member.trunk.clone(),
            address,
            availability,
            positions: member.groups.iter().filter_map(position).collect(),
        })
    }

    fn take_row(&mut self, name: &Name) -> Option<Row> {
        let row = self.rows.remove(name)?;
        self.digest = self.digest.wrapping_sub(digest_of(name, &row));
        if let Some(rest) = row.rest {
            self.rests.remove(&(rest.until, name.clone()));
        }
        Some(row)
    }

    fn put_row(&mut self, name: &Name, row: Row) {
        self.take_row(name);
        self.digest = self.digest.wrapping_add(digest_of(name, &row));
        if let Some(rest) = row.rest {
            self.rests.insert((rest.until, name.clone()));
        }
        self.rows.insert(name.clone(), row);
    }

    fn take_clock(&mut self, group: &Name) -> Option<u64> {
        let time = self.clocks.remove(group)?;
        self.digest = self.digest.wrapping_sub(digest_of(group, &time));
        Some(time)
    }

    fn put_clock(&mut self, group: &Name, time: u64) {
        self.digest = self.digest.wrapping_add(digest_of(group, &time));
        self.clocks.insert(group.clone(), time);
    }
}

/// The other tables on which the index depends.
#[derive(Clone, Copy)]
struct Inputs<'a> {
    resources: &'a Resources,
    slots: &'a Slots,
    bindings: &'a Bindings,
    health: &'a Healths,
}

impl<'a> Inputs<'a> {
    fn of(state: &'a State) -> Inputs<'a> {
        Inputs {
            resources: &state.resources,
            slots: &state.slots,
            bindings: &state.bindings,
            health: &state.health,
        }
    }

    /// Whether a host, or a registered device of an account, is not known to be down.
    fn is_reachable(self, address: &Address) -> bool {
        match address {
            Address::Account(trunk, account) => {
                self.bindings.of(trunk, *account).iter().any(|binding| {
                    let target = binding.place.probe_target();
                    target.is_none_or(|target| !self.health.is_down(&target))
                })
            }
            Address::Peer(peer) => !self.health.is_down(peer),
            Address::Outside => true,
        }
    }
}

/// Changes the table, and keeps its index in step with the other tables.
pub(super) struct MemberWriter<'a> {
    members: &'a mut Members,
    inputs: Inputs<'a>,
    now: ClusterTime,
}

impl<'a> MemberWriter<'a> {
    pub(super) fn of(state: &'a mut State) -> MemberWriter<'a> {
        MemberWriter {
            members: &mut state.members,
            inputs: Inputs {
                resources: &state.resources,
                slots: &state.slots,
                bindings: &state.bindings,
                health: &state.health,
            },
            now: state.time,
        }
    }

    pub(super) fn index_all(&mut self) {
        self.members.index_all(self.inputs);
    }

    /// Follows the changes of registrations and of the health of targets.
    pub(super) fn follow_reachability(state: &mut State) {
        let mut accounts = state.bindings.take_changed();
        let peers = state.health.take_changed();
        if state.resources.members.is_empty() {
            return;
        }
        for (trunk, _) in peers.iter().flat_map(|peer| state.bindings.at(peer)) {
            accounts.extend([(trunk.clone(), 1), (trunk.clone(), 2)]);
        }
        let accounts = accounts
            .into_iter()
            .map(|(trunk, account)| Address::Account(trunk, account));
        let MemberWriter {
            members, inputs, ..
        } = MemberWriter::of(state);
        for address in accounts.chain(peers.into_iter().map(Address::Peer)) {
            for name in members.free.at(&address) {
                members.index(&name, inputs);
            }
        }
    }

    pub(super) fn set_presence(&mut self, change: &SetPresence) -> Result<(), Refused> {
        let name = &change.member;
        let member = self
            .inputs
            .resources
            .members
            .get(name)
            .ok_or(Refused::Stale)?;
        // A repeated log-in must not cost an agent its place.
        if self.members.presence(member) != change.presence {
            let mut row = self.changed_row(name);
            row.presence = Some(change.presence);
            self.put(name, row);
        }
        if change.presence == Presence::Ready {
            self.end_rest(name);
        }
        Ok(())
    }

    /// A call has taken a member's slot, by the choice of `group` if there is one.
    pub(super) fn note_call(&mut self, name: &Name, group: Option<&str>) {
        let resources = self.inputs.resources;
        let Some(member) = resources.members.get(name) else {
            return;
        };
        let mut row = self.changed_row(name);
        if let Some(group) = group.and_then(|group| resources.groups.get(group))
            && group.strategy == Strategy::ByWeight
        {
            // A member that was away starts at the group's time, so it does not get all the calls that it has missed.
            let due = row.due.entry(group.name.clone()).or_default();
            let time = self.members.take_clock(&group.name).unwrap_or(0).max(*due);
            self.members.put_clock(&group.name, time);
            *due = time.saturating_add(stride(member));
        }
        self.put(name, row);
    }

    /// A call has released a member's slot.
    pub(super) fn note_release(&mut self, name: &Name, release: Release) {
        let resources = self.inputs.resources;
        let Some(member) = resources.members.get(name) else {
            return;
        };
        let mut row = self.changed_row(name);
        let rest_ms = match release {
            Release::Answered => member.wrap_up.as_millis(),
            Release::Missed => member.retry.max(Member::RETRY_MIN).as_millis(),
            Release::Withdrawn => 0,
        };
        if member.agent && rest_ms > 0 {
            let rest_ms = u64::try_from(rest_ms).unwrap_or(u64::MAX);
            row.rest = Some(Rest {
                until: ClusterTime(self.now.0.saturating_add(rest_ms)),
                is_wrap_up: release == Release::Answered,
            });
        }
        self.put(name, row);
    }

    /// Ends the rests whose time is over.
    pub(super) fn end_rests(&mut self) {
        while let Some((until, name)) = self.members.rests.get_min().cloned()
            && until <= self.now
        {
            self.end_rest(&name);
        }
    }

    /// Follows a change of the resources.
    pub(super) fn follow(&mut self, before: &Resources) {
        let after = self.inputs.resources;
        let mut changed: BTreeSet<&Name> = changed_keys(&before.members, &after.members).collect();
        for group in changed_keys(&before.groups, &after.groups) {
            changed.extend(
                after
                    .members_of(Kind::Group, group)
                    .map(|member| &member.name),
            );
            if !after.groups.contains_key(group) {
                self.members.take_clock(group);
            }
        }
        for name in changed {
            if let Some(mut row) = self.members.take_row(name)
                && let Some(member) = after.members.get(name)
            {
                row.due.retain(|group, _| member.groups.contains(group));
                self.members.put_row(name, row);
            }
            self.members.index(name, self.inputs);
        }
    }

    fn end_rest(&mut self, name: &Name) {
        if let Some(row) = self.members.take_row(name) {
            self.put(name, Row { rest: None, ..row });
        }
    }

    /// Takes a member's row out, marked as the last one changed.
    fn changed_row(&mut self, name: &Name) -> Row {
        let row = self.members.take_row(name).unwrap_or_default();
        self.members.changes += 1;
        Row {
            since: self.now,
            change: self.members.changes,
            ..row
        }
    }

    fn put(&mut self, name: &Name, row: Row) {
        self.members.put_row(name, row);
        self.members.index(name, self.inputs);
    }
}

/// What one call counts for a member: the inverse of its weight.
fn stride(member: &Member) -> u64 {
    STRIDE_MAX / u64::from(member.weight.max(1))
}

fn digest_of(name: &Name, value: &impl Serialize) -> u64 {
    digest::of_change(APPLY_VERSION, &(name, value)).unwrap_or(0)
}

/// The stride of weight 1. Weights up to 16 divide it, and the others are rounded by less than 0.01 %.
const STRIDE_MAX: u64 = 720_720 * 25;
