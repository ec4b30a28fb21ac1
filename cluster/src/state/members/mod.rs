//! The members of groups: their presence, and what the strategies remember of their past calls.
//!
//! Their present calls are not stored here. Those are the holders of their slots.

mod allotment;
mod days;
mod demand;
mod free;
mod inputs;
mod notes;
mod status;
mod writer;

use std::collections::BTreeMap;

use imbl::{OrdMap, OrdSet};
use machine::ClusterTime;
use machine::museum::planted;
use serde::{Deserialize, Serialize};
use trunk::{Member, Name, Resources, Strategy};

use self::days::Spell;
use self::free::{Address, Entry, FreeMembers, Position};
use self::inputs::Inputs;
use self::notes::{Note, Notes};
use super::{APPLY_VERSION, State, digest};
use crate::model::member::{AgentDay, Presence, PresenceChanged, SetPresence};

pub(super) use allotment::{Allotment, Claimant};
pub use days::AgentDays;
pub use demand::Demand;
pub(super) use status::{has_callee, status};
pub(super) use writer::{MemberWriter, Release};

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
    notes: Notes,
    days: AgentDays,
    /// The changes of the present batch.
    announced: Vec<PresenceChanged>,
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

/// The time after a call in which an agent gets no other, or a PBX is tried last.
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
    /// Since version 18, as are those that follow.
    Note(Name, Note),
    Spell(Name, Spell),
    Day(Name, i32, AgentDay),
}

impl Members {
    pub(super) fn digest(&self) -> u64 {
        [self.changes, self.notes.digest(), self.days.digest()]
            .into_iter()
            .fold(self.digest, u64::wrapping_add)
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
        let notes = self.notes.into_all();
        let (spells, days) = self.days.into_tables();
        rows.chain(clocks)
            .chain(changes)
            .chain(notes.map(|(member, note)| MemberPart::Note(member, note)))
            .chain(
                spells
                    .into_iter()
                    .map(|(agent, spell)| MemberPart::Spell(agent, spell)),
            )
            .chain(
                days.into_iter()
                    .map(|((agent, day), figures)| MemberPart::Day(agent, day, figures)),
            )
    }

    /// Takes a part of a snapshot. [`MemberWriter::index_all`] must follow the last.
    pub(super) fn put(&mut self, part: MemberPart) {
        match part {
            MemberPart::Row(member, row) => self.put_row(&member, row),
            MemberPart::Clock(group, time) => self.put_clock(&group, time),
            MemberPart::Changes(changes) => self.changes = changes,
            MemberPart::Note(member, note) => self.notes.update(&member, |own| *own = note),
            MemberPart::Spell(agent, spell) => self.days.put_spell(&agent, Some(spell)),
            MemberPart::Day(agent, day, figures) => self.days.put_day(&agent, day, figures),
        }
    }

    /// The members whose presence is not that of a new one.
    pub(super) fn presences(&self, resources: &Resources) -> Vec<SetPresence> {
        let unused = Members::default();
        let members = self
            .rows
            .keys()
            .filter_map(|name| resources.members.get(name));
        members
            .filter(|member| self.presence(member) != unused.presence(member))
            .map(|member| SetPresence {
                member: member.name.clone(),
                presence: self.presence(member),
            })
            .collect()
    }

    /// A table with only these presences, for a backup.
    pub(super) fn at_rest(&self, resources: &Resources) -> Members {
        let mut kept = Members::default();
        for SetPresence { member, presence } in self.presences(resources) {
            let row = Row {
                presence: Some(presence),
                ..Row::default()
            };
            kept.put_row(&member, row);
        }
        kept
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

    /// The free member that a group chooses among the wanted ones on open trunks.
    fn first_free(
        &self,
        group: &Name,
        is_open: impl Fn(&Name) -> bool,
        is_wanted: impl Fn(&Name) -> bool,
    ) -> Option<&Name> {
        let first = self.free.first(group, &is_open, &is_wanted)?;
        if !self.notes.is_skipping(group, &first.member) {
            return Some(&first.member);
        }
        let is_due = |name: &Name| is_wanted(name) && !self.notes.is_skipping(group, name);
        // A refusal may be the caller's fault, so it sends no call to a standby.
        let other = self.free.first(group, is_open, is_due);
        Some(
            &other
                .filter(|other| other.has_rank_of(first))
                .unwrap_or(first)
                .member,
        )
    }

    fn index(&mut self, name: &Name, inputs: Inputs<'_>) {
        let entry = self.entry(name, inputs);
        self.free.set(name, entry);
    }

    /// `None` unless the member is ready, and is no agent that has just missed a call.
    fn entry(&self, name: &Name, inputs: Inputs<'_>) -> Option<Entry> {
        let resources = inputs.resources;
        let member = resources.members.get(name)?;
        let unused = Row::default();
        let row = self.rows.get(name).unwrap_or(&unused);
        let setback = self.notes.setback(name);
        let mut is_failing = setback.is_some_and(|setback| setback.lasts().is_some());
        let has_missed = !is_failing && row.rest.is_some_and(|rest| !rest.is_wrap_up);
        if self.presence(member) != Presence::Ready || has_missed {
            return None;
        }
        if planted("failing-pbx-keeps-its-place") {
            is_failing = false;
        }
        let position = |group: &Name| {
            let (load, change) = match resources.groups.get(group)?.strategy {
                Strategy::InOrder => (0, 0),
                Strategy::ByWeight => (row.due.get(group).copied().unwrap_or(0), row.change),
                Strategy::FewestCalls if planted("fewest-calls-takes-turns") => (0, row.change),
                Strategy::FewestCalls => (
                    inputs.count_calls(member) as u64 * stride(member),
                    row.change,
                ),
                Strategy::LongestIdle => (0, row.change),
            };
            let position = Position {
                is_failing,
                priority: member.priority,
                load,
                change,
                member: name.clone(),
            };
            Some((group.clone(), position))
        };
        let is_in_wrap_up = row.rest.is_some_and(|rest| rest.is_wrap_up);
        Some(Entry {
            trunk: member.trunk.clone(),
            address: Address::of(member),
            availability: inputs.availability(member, is_in_wrap_up),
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

/// What one call counts for a member: the inverse of its weight.
fn stride(member: &Member) -> u64 {
    STRIDE_MAX / u64::from(member.weight.max(1))
}

fn digest_of(name: &Name, value: &impl Serialize) -> u64 {
    digest::of_change(APPLY_VERSION, &(name, value)).unwrap_or(0)
}

/// The stride of weight 1. Weights up to 16 divide it, and the others are rounded by less than 0.01 %.
const STRIDE_MAX: u64 = 720_720 * 25;
