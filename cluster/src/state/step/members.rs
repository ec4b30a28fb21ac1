//! The member that a target gets, and the effect of a call's command on the table of members.

use std::time::Duration;

use machine::ClusterTime;
use record::{Admit, CallCommand, CallRecord, Change, HangupBy, Limited, Outcome, Setback};
use trunk::{Name, Scope, Side, Slot, Target};

use super::CallStep;
use crate::state::members::{Allotment, Claimant, MemberWriter, Release, has_callee};
use crate::state::placed_channel::PlacedChannel;

/// The member whose slot a call holds.
pub(super) struct HeldMember {
    name: Name,
    has_answered: bool,
    is_cancelled: bool,
    /// Whether a flow's attempt was lost with the call's former home.
    is_lost: bool,
    /// When its attempt began. `None` while a group has only chosen it.
    called_at: Option<ClusterTime>,
}

/// The members that a call takes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    Up,
    /// Also those that fail their probes.
    Any,
}

/// The slots of the member that the target with the index `at` chooses, beyond those in the plan; none unless it is
/// a group. Refuses a group or a member that can't take the call.
pub(super) fn member_slots(
    step: &CallStep<'_>,
    admit: &Admit,
    at: u16,
    record: Option<&CallRecord>,
    reach: Reach,
) -> Result<Vec<Slot>, Limited> {
    let Some((earlier, [target, ..])) = admit.plan.targets.split_at_checked(usize::from(at)) else {
        return Ok(Vec::new());
    };
    let (wanted, tried) = match (target.member(), target.group().map(Name::new)) {
        (Some(member), _) if record.and_then(CallRecord::member) != Some(member) => {
            (Scope::Member(member.clone()), Vec::new())
        }
        (None, Some(Ok(group))) => (Scope::Group(group), chosen_in_round(target, earlier)),
        // A call keeps a member that was paused after it had been chosen.
        _ => return Ok(Vec::new()),
    };
    let claimant = Claimant {
        rank: record.and_then(|record| Some((record.queue()?.since, record.id))),
        held: &assured_slots(step, admit, record),
        tried: &tried,
        takes_down: reach == Reach::Any,
        passes_pause: admit.passes_pause.is_some(),
    };
    let mut slots = Allotment::claim(step.state, &wanted, &claimant).or_else(|limited| {
        let exempt = step.callback_scope(admit);
        exempt
            .and_then(|trunk| Allotment::for_callback(step.state, &wanted, trunk, &tried))
            .ok_or(limited)
    })?;
    if target.member().is_some() {
        return Ok(Vec::new());
    }
    slots.retain(|slot| !target.slots.contains(slot) && !admit.plan.slots.contains(slot));
    Ok(slots)
}

/// The same for a target that has just been found free.
pub(super) fn granted_member_slots(
    step: &CallStep<'_>,
    admit: &Admit,
    at: u16,
    record: Option<&CallRecord>,
) -> Vec<Slot> {
    // A callback would rather exceed the limit of a PBX that is up.
    member_slots(step, admit, at, record, Reach::Up)
        .or_else(|_| member_slots(step, admit, at, record, last_resort(step, record)))
        .unwrap_or_default()
}

/// The members that a call takes before it fails. A caller in a flow waits, or has a next step.
pub(super) fn last_resort(step: &CallStep<'_>, record: Option<&CallRecord>) -> Reach {
    let state = &step.state;
    let has_members_down = state.targets_down() > 0 && !state.resources.members.is_empty();
    let is_in_flow = record.is_some_and(|record| record.ivr.is_some());
    if has_members_down && !is_in_flow && state.version().follows_members() {
        Reach::Any
    } else {
        Reach::Up
    }
}

/// Notes that the member of a call's current attempt has failed.
pub(super) fn note_setback(step: &mut CallStep<'_>, record: &CallRecord, setback: Setback) {
    let Some(member) = record.member() else {
        return;
    };
    // A group's own attempt precedes those at the member that it has chosen.
    let attempts = record.attempts.iter().rev();
    let group = attempts
        .take_while(|tried| tried.member.as_ref() == Some(member))
        .find_map(|tried| {
            record
                .admit
                .plan
                .targets
                .get(usize::from(tried.target))?
                .group()
        });
    MemberWriter::of(step.state).note_setback(member, group, setback);
}

/// The slots that a call has, or gets regardless of their limits.
fn assured_slots(step: &CallStep<'_>, admit: &Admit, record: Option<&CallRecord>) -> Vec<Slot> {
    let mut slots = record
        .map_or(&admit.plan.slots, |record| &record.slots)
        .to_vec();
    if record.is_none() {
        slots.extend(PlacedChannel::passing_to(step.state, admit).map(|passed| passed.slot));
    }
    if let Some(scope) = step.callback_scope(admit) {
        slots.push(Slot {
            scope,
            side: Side::Egress,
        });
    }
    slots
}

/// Frees an agent whose leg is about to be replaced. A new leg of the same trunk keeps the other slots.
pub(super) fn release_agent(step: &mut CallStep<'_>) {
    let member = held_member(step).and_then(|held| step.state.resources.members.get(&held.name));
    let Some(slot) = member
        .filter(|member| member.agent)
        .map(|agent| agent.slot())
    else {
        return;
    };
    step.state
        .slots
        .release(step.call, std::slice::from_ref(&slot));
    step.state
        .calls
        .update(step.call, |record| record.give_up(&slot));
}

pub(super) fn held_member(step: &CallStep<'_>) -> Option<HeldMember> {
    let record = record_with_member(step)?;
    Some(HeldMember {
        name: record.member()?.clone(),
        has_answered: has_callee(record),
        is_cancelled: is_cancelled(record),
        is_lost: record
            .ivr
            .as_ref()
            .is_some_and(|ivr| ivr.lost_attempt == Some(record.attempt)),
        called_at: (!is_at_group(record)).then_some(record.moments.attempt),
    })
}

/// Whether the current attempt is a group's choice of a member.
pub(super) fn is_at_group(record: &CallRecord) -> bool {
    record
        .target()
        .is_some_and(|target| target.group().is_some())
}

/// Whether an order or `max_wait` has ended the last attempt. A callee that refuses with 487 is owed no CANCEL.
fn is_cancelled(record: &CallRecord) -> bool {
    let ended = record.attempts.last().and_then(|tried| tried.ended);
    ended.is_some_and(|end| end.status == 487) && !record.dismissals.is_empty()
}

/// Notes that a command has taken or released a member's slot, whichever command it was.
pub(super) fn follow_member(
    step: &mut CallStep<'_>,
    before: Option<HeldMember>,
    command: &CallCommand,
) {
    let record = record_with_member(step);
    let after = record.and_then(CallRecord::member).cloned();
    if before.as_ref().map(|held| &held.name) == after.as_ref() {
        if let Some(held) = before
            && !held.has_answered
            && record.is_some_and(has_callee)
        {
            MemberWriter::of(step.state).note_answer(&held.name);
        }
        return;
    }
    let target = record.and_then(CallRecord::target);
    let group = target.and_then(Target::group).map(str::to_owned);
    let earlier_choices = target.map_or(0, Target::earlier_choices);
    if let Some(before) = before {
        let release = before.release(step, command);
        MemberWriter::of(step.state).note_release(&before.name, release);
    }
    if let Some(after) = after {
        MemberWriter::of(step.state).note_call(&after, group.as_deref(), earlier_choices);
    }
}

impl HeldMember {
    /// The reason for which a command has released the member's slot.
    fn release(&self, step: &CallStep<'_>, command: &CallCommand) -> Release {
        let ended_by = match command {
            CallCommand::Change(Change::End(end)) => Some(end.by),
            _ => None,
        };
        let has_rung_long = step.state.version().follows_members()
            && self
                .called_at
                .is_some_and(|at| step.state.time.since(at) >= LONG_RING);
        // A callee's own 503 is a setback. Without one, the cluster has lost the address or the ports of the attempt.
        let is_given_up = matches!(command, CallCommand::Change(Change::Attempt(next)) if next.ended.status == 503 && next.setback.is_none());
        let is_lost = (self.is_lost || is_given_up)
            && self.called_at.is_some()
            && step.state.version().follows_members();
        match ended_by {
            _ if self.has_answered => Release::Answered,
            Some(HangupBy::Caller) if has_rung_long => Release::Missed,
            Some(HangupBy::Caller | HangupBy::System) => Release::Withdrawn,
            _ if self.is_cancelled || is_lost => Release::Withdrawn,
            _ if self.called_at.is_none() => Release::NotCalled,
            _ => Release::Missed,
        }
    }
}

fn record_with_member<'a>(step: &'a CallStep<'_>) -> Option<&'a CallRecord> {
    if !step.state.slots.has_member(step.call) {
        return None;
    }
    step.state.call(step.call).map(|record| &**record)
}

/// The outcome of a grant, given the slots of the member that its target has chosen.
pub(super) fn granted(target: u16, member_slots: &[Slot]) -> Outcome {
    match member_slots.iter().find_map(Slot::member) {
        Some(member) => Outcome::Member(target, member.clone()),
        None => Outcome::Target(target),
    }
}

/// The members that a group has chosen in its present round, given the targets before it.
fn chosen_in_round<'a>(group: &Target, earlier: &'a [Target]) -> Vec<&'a Name> {
    let choices = earlier
        .iter()
        .rev()
        .filter(|target| target.group() == group.group());
    choices
        .filter_map(Target::member)
        .take(group.earlier_choices())
        .collect()
}

/// An agent that lets a call ring so long has missed it, also if the caller is the first to give up.
const LONG_RING: Duration = Duration::from_secs(15);
