//! Changes the table of members, and keeps its index and the agents' days in step with the other tables.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use machine::museum::planted;
use machine::{ClusterTime, WallTime};
use record::Setback;
use trunk::{Kind, Member, Name, Resources, Strategy, changed_keys};

use super::days::Spell;
use super::free::{Address, Availability};
use super::inputs::Inputs;
use super::notes::Note;
use super::{Members, Rest, Row, status, stride};
use crate::command::Refused;
use crate::model::member::{AgentDay, Presence, PresenceChanged};
use crate::state::{Delta, State};

pub(in crate::state) struct MemberWriter<'a> {
    members: &'a mut Members,
    inputs: Inputs<'a>,
    now: ClusterTime,
    date: WallTime,
    /// Whether the cluster's version has notes and days.
    has_notes: bool,
}

/// How a call has left a member.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::state) enum Release {
    Answered,
    Missed,
    /// A group has chosen it, but it was sent no INVITE.
    NotCalled,
    /// The caller or the cluster has ended it while it rang.
    Withdrawn,
}

impl<'a> MemberWriter<'a> {
    pub(in crate::state) fn of(state: &'a mut State) -> MemberWriter<'a> {
        MemberWriter {
            now: state.time,
            date: state.calendar.date(state.time),
            has_notes: state.version().follows_members(),
            members: &mut state.members,
            inputs: Inputs {
                resources: &state.resources,
                calls: &state.calls,
                slots: &state.slots,
                bindings: &state.bindings,
                health: &state.health,
            },
        }
    }

    /// Builds the index of a state that was read from a snapshot.
    pub(in crate::state) fn index_all(state: &mut State) {
        // The rows have followed these calls already.
        state.calls.take_changed_agents();
        state.bindings.take_changed();
        let writer = MemberWriter::of(state);
        writer.members.index_all(writer.inputs);
    }

    /// Begins the days of the agents that are at work when the cluster starts to keep them.
    pub(in crate::state) fn begin_days(state: &mut State) {
        let mut writer = MemberWriter::of(state);
        for name in writer.members.rows.clone().keys() {
            writer.reindex(name);
        }
    }

    /// Follows the changes of agents' own calls.
    pub(in crate::state) fn follow_own_calls(state: &mut State) {
        for name in state.calls.take_changed_agents() {
            let mut writer = MemberWriter::of(state);
            if writer.member(&name).is_some() {
                let row = writer.changed_row(&name);
                writer.put(&name, row);
            }
        }
    }

    /// Follows the changes of own calls, of registrations and of the health of targets, and announces all changes.
    pub(in crate::state) fn follow_tables(state: &mut State, deltas: &mut Vec<Delta>) {
        MemberWriter::follow_own_calls(state);
        let mut accounts = state.bindings.take_changed();
        let peers = state.health.take_changed();
        if !state.resources.members.is_empty() {
            for peer in &peers {
                accounts.extend(state.bindings.accounts_at(peer).cloned());
            }
            let accounts = accounts
                .into_iter()
                .map(|(trunk, account)| Address::Account(trunk, account));
            let mut writer = MemberWriter::of(state);
            for address in accounts.chain(peers.into_iter().map(Address::Peer)) {
                for name in writer.members.free.at(&address) {
                    writer.reindex(&name);
                }
            }
        }
        let announced = state.members.announced.drain(..);
        deltas.extend(announced.map(|change| Delta::Presence(Arc::new(change))));
    }

    /// Sets a member's presence. `reason` is that of a pause.
    pub(in crate::state) fn set_presence(
        &mut self,
        name: &Name,
        presence: Presence,
        reason: Option<&str>,
    ) -> Result<(), Refused> {
        let member = self.member(name).ok_or(Refused::Stale)?;
        // A repeated log-in must not cost an agent its place, nor a repeated pause its reason.
        let is_new = self.members.presence(member) != presence;
        if is_new || reason.is_some() {
            self.members.notes.update(name, |note| {
                note.pause_reason = reason.map(str::to_owned);
            });
        }
        if is_new {
            let mut row = self.changed_row(name);
            row.presence = Some(presence);
            self.members.put_row(name, row);
            if presence == Presence::Paused {
                self.count(member, |day| day.pauses += 1);
            }
        }
        if presence == Presence::Ready {
            self.members
                .notes
                .update(name, |note| *note = Note::default());
            self.end_rest(name);
        }
        self.reindex(name);
        if is_new && !member.agent {
            self.announce(member, self.spell(member));
        }
        Ok(())
    }

    /// A call has taken a member's slot. `group` has chosen it, after `earlier_choices` other members.
    pub(in crate::state) fn note_call(
        &mut self,
        name: &Name,
        group: Option<&str>,
        earlier_choices: usize,
    ) {
        let Some(member) = self.member(name) else {
            return;
        };
        let mut row = self.changed_row(name);
        if let Some(group) = group.and_then(|group| self.inputs.resources.groups.get(group)) {
            if group.strategy == Strategy::ByWeight {
                // A member that was away starts at the group's time, so it does not get all the calls that it has missed.
                let due = row.due.entry(group.name.clone()).or_default();
                let time = self.members.take_clock(&group.name).unwrap_or(0).max(*due);
                self.members.put_clock(&group.name, time);
                *due = time.saturating_add(stride(member));
            }
            if earlier_choices == 0 {
                self.count_skipped_turn(&group.name, name);
            }
        }
        self.put(name, row);
    }

    /// A member has answered a call.
    pub(in crate::state) fn note_answer(&mut self, name: &Name) {
        let Some(member) = self.member(name) else {
            return;
        };
        let setback = self.members.notes.setback(name);
        // The call may have begun to ring before the PBX sent Retry-After.
        if !matches!(setback, Some(Setback::RetryAfter(_))) {
            if setback.is_some() {
                self.end_rest(name);
            }
            self.members.notes.update(name, |note| {
                *note = Note {
                    pause_reason: note.pause_reason.take(),
                    ..Note::default()
                };
            });
        }
        self.count(member, |day| day.answered += 1);
        self.reindex(name);
    }

    /// A call is about to leave a member that has failed it. `group` has chosen that member.
    pub(in crate::state) fn note_setback(
        &mut self,
        name: &Name,
        group: Option<&str>,
        setback: Setback,
    ) {
        let Some(member) = self.member(name).filter(|_| self.has_notes) else {
            return;
        };
        match setback {
            Setback::NotCalled(_) if member.agent && member.is_outside() => {
                self.members
                    .notes
                    .update(name, |note| note.setback = Some(setback));
            }
            // An agent rests after any miss.
            _ if member.agent => {}
            Setback::NotCalled(_) => {}
            Setback::Refused(_) => self.note_refusal(member, group, setback),
            Setback::Silent | Setback::RetryAfter(_) => {
                self.members
                    .notes
                    .update(name, |note| note.setback = Some(setback));
                let mut row = self.members.take_row(name).unwrap_or_default();
                row.rest = self.rest(setback.lasts().unwrap_or_default(), false);
                self.put(name, row);
            }
        }
    }

    /// A call has released a member's slot.
    pub(in crate::state) fn note_release(&mut self, name: &Name, release: Release) {
        let Some(member) = self.member(name) else {
            return;
        };
        let mut row = self.changed_row(name);
        let rest = match release {
            Release::Answered => self.rest(member.wrap_up, true),
            Release::Missed | Release::NotCalled => {
                self.rest(member.retry.max(Member::RETRY_MIN), false)
            }
            Release::Withdrawn => None,
        };
        if member.agent && rest.is_some() {
            row.rest = rest;
        }
        if member.agent && self.has_notes {
            self.judge_release(member, release, &mut row);
        }
        self.put(name, row);
    }

    /// Ends the rests whose time is over.
    pub(in crate::state) fn end_rests(&mut self) {
        while let Some((until, name)) = self.members.rests.get_min().cloned()
            && until <= self.now
        {
            self.end_rest(&name);
            self.reindex(&name);
        }
    }

    /// Follows a change of the resources.
    pub(in crate::state) fn follow(&mut self, before: &Resources) {
        let after = self.inputs.resources;
        let mut changed: BTreeSet<&Name> = changed_keys(&before.members, &after.members).collect();
        let names_of = |kind, name| after.members_of(kind, name).map(|member| &member.name);
        for group in changed_keys(&before.groups, &after.groups) {
            changed.extend(names_of(Kind::Group, group));
            if !after.groups.contains_key(group) {
                self.members.take_clock(group);
            }
        }
        if !after.members.is_empty() {
            for trunk in changed_keys(&before.trunks, &after.trunks) {
                if before.tenant_id_of_trunk(trunk) != after.tenant_id_of_trunk(trunk) {
                    changed.extend(names_of(Kind::Trunk, trunk));
                }
            }
        }
        for name in changed {
            self.follow_member(name, before);
        }
    }

    fn follow_member(&mut self, name: &Name, before: &Resources) {
        let after = self.inputs.resources;
        let old = before.members.get(name).map(|member| &**member);
        let new = self.member(name);
        // The figures and reasons of one customer's agent are not the next customer's.
        let is_same = old.zip(new).is_some_and(|(old, new)| {
            old.agent == new.agent
                && before.tenant_id_of_trunk(&old.trunk) == after.tenant_id_of_trunk(&new.trunk)
        });
        if !is_same {
            self.members.days.remove(name);
        }
        // A failure at the former address says nothing about the new one.
        if !is_same || old.map(Address::of) != new.map(Address::of) {
            if self.members.notes.setback(name).is_some() {
                self.end_rest(name);
            }
            self.members.notes.update(name, |note| {
                *note = Note {
                    pause_reason: note.pause_reason.take().filter(|_| is_same),
                    ..Note::default()
                };
            });
        }
        if let Some(mut row) = self.members.take_row(name)
            && let Some(member) = new
        {
            row.due.retain(|group, _| member.groups.contains(group));
            if self.has_notes && old.is_some_and(|old| old.weight != member.weight) {
                // The next call would otherwise wait for the stride of the former weight.
                for (group, due) in &mut row.due {
                    let time = self.members.clocks.get(group).copied().unwrap_or(0);
                    *due = time.saturating_add(stride(member)).min(*due);
                }
            }
            self.members.put_row(name, row);
        }
        self.reindex(name);
    }

    /// Counts an agent's miss, and pauses the agent after too many. One that the cluster has not called is not to blame.
    fn judge_release(&mut self, agent: &Member, release: Release, row: &mut Row) {
        let name = &agent.name;
        let is_refused_forward = release == Release::NotCalled && agent.is_outside();
        let mut misses = 0;
        self.members.notes.update(name, |note| {
            note.setback =
                is_refused_forward.then(|| note.setback.unwrap_or(Setback::NotCalled(None)));
            note.misses += u32::from(release == Release::Missed);
            misses = note.misses;
        });
        if release != Release::Missed {
            return;
        }
        self.count(agent, |day| day.missed += 1);
        if planted("absent-agent-stays-ready") {
            return;
        }
        if row.presence == Some(Presence::Ready) && (1..=misses).contains(&agent.pause_after) {
            row.presence = Some(Presence::Paused);
            self.members.notes.update(name, |note| {
                note.pause_reason = Some(MISSED_CALLS.to_owned());
            });
            self.count(agent, |day| day.pauses += 1);
        }
    }

    /// A PBX that refuses calls has none, so `fewest-calls` would send it all. It skips the turns of the others instead.
    fn note_refusal(&mut self, pbx: &Member, group: Option<&str>, setback: Setback) {
        let resources = self.inputs.resources;
        let Some(group) = group.and_then(|group| resources.groups.get(group)) else {
            return;
        };
        if group.strategy != Strategy::FewestCalls {
            return;
        }
        let is_in_service = |other: &Member| {
            let availability = self.members.free.availability(&other.name);
            matches!(availability, Some(Availability::Free | Availability::Busy))
        };
        let weights: u32 = resources
            .members_of(Kind::Group, &group.name)
            .filter(|other| other.name != pbx.name && other.priority == pbx.priority)
            .filter(|other| is_in_service(other))
            .fold(0, |sum, other| sum.saturating_add(other.weight));
        let turns = weights.div_ceil(pbx.weight.max(1));
        self.members.notes.update(&pbx.name, |note| {
            if note.setback.is_none_or(|known| known.lasts().is_none()) {
                note.setback = Some(setback);
            }
            // Several calls may have been on their way to it.
            let owed = note.skips.as_ref().map_or(0, |(_, owed)| *owed);
            let skips = owed
                .saturating_add(turns)
                .min(turns.saturating_mul(REFUSALS_MAX));
            note.skips = (skips > 0).then(|| (group.name.clone(), skips));
        });
    }

    fn count_skipped_turn(&mut self, group: &Name, chosen: &Name) {
        let skipping = self.members.notes.skipping(group);
        let others: Vec<Name> = skipping.filter(|name| *name != chosen).cloned().collect();
        for name in others {
            self.members.notes.update(&name, |note| {
                note.skips = match note.skips.take() {
                    Some((group, skips @ 2..)) => Some((group, skips - 1)),
                    _ => None,
                };
            });
        }
    }

    fn member(&self, name: &Name) -> Option<&'a Member> {
        self.inputs
            .resources
            .members
            .get(name)
            .map(|member| &**member)
    }

    fn rest(&self, lasts: Duration, is_wrap_up: bool) -> Option<Rest> {
        let ms = u64::try_from(lasts.as_millis()).unwrap_or(u64::MAX);
        (ms > 0).then(|| Rest {
            until: ClusterTime(self.now.0.saturating_add(ms)),
            is_wrap_up,
        })
    }

    /// Ends a rest, with the setback that has caused it.
    fn end_rest(&mut self, name: &Name) {
        if let Some(row) = self.members.take_row(name) {
            self.members.put_row(name, Row { rest: None, ..row });
        }
        self.members.notes.update(name, |note| note.setback = None);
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
        self.reindex(name);
    }

    /// Updates the index, and the spell of an agent.
    fn reindex(&mut self, name: &Name) {
        self.members.index(name, self.inputs);
        // An agent that has never done anything needs no spell.
        if let Some(agent) = self.member(name)
            && agent.agent
            && self.has_notes
            && self.members.rows.contains_key(name)
        {
            let spell = self.spell(agent);
            if self.members.days.begin(agent, &spell) {
                self.announce(agent, spell);
            }
        }
    }

    fn spell(&self, member: &Member) -> Spell {
        let presence = self.members.presence(member);
        let note = self.members.notes.get(&member.name);
        Spell {
            presence,
            activity: status::activity(self.members, member, self.inputs),
            pause_reason: note.and_then(|note| note.pause_reason.clone()),
            is_at_work: presence != Presence::LoggedOut
                || self.inputs.slots.used(&member.slot().scope) > 0,
            since: self.date,
        }
    }

    fn announce(&mut self, member: &Member, spell: Spell) {
        self.members.announced.push(PresenceChanged {
            member: member.name.clone(),
            tenant: self.inputs.resources.tenant_id_of_trunk(&member.trunk),
            presence: spell.presence,
            activity: spell.activity,
            reason: spell.pause_reason,
            at: spell.since,
        });
    }

    fn count(&mut self, member: &Member, change: fn(&mut AgentDay)) {
        if member.agent && self.has_notes {
            self.members.days.count(member, self.date, change);
        }
    }
}

/// The reason of a pause by `pause_after`.
const MISSED_CALLS: &str = "missed-calls";
/// The most refusals for which a PBX skips turns at once, so that it is soon tried again after a repair.
const REFUSALS_MAX: u32 = 32;
