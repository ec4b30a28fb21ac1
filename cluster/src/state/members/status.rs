//! What a member does, derived from its calls, its row and the health of its target.

use record::{CallRecord, Phase, Setback};
use trunk::{Member, Name, Scope};

use super::Members;
use super::free::Address;
use super::inputs::Inputs;
use crate::model::member::{Activity, MemberStatus, Presence};
use crate::state::State;

/// `None` if there is no such member.
pub(in crate::state) fn status(state: &State, name: &Name) -> Option<MemberStatus> {
    let member = state.resources.members.get(name)?;
    let members = &state.members;
    let inputs = Inputs::of(state);
    let presence = members.presence(member);
    let row = members.rows.get(name);
    let activity = match activity(members, member, inputs) {
        Activity::WrapUp | Activity::Missed | Activity::Idle
            if !is_usable(state, &member.trunk, &member.slot().scope) =>
        {
            Activity::Unreachable
        }
        activity => activity,
    };
    let note = members.notes.get(name);
    let reason = match presence {
        Presence::Paused => note.and_then(|note| note.pause_reason.clone()),
        Presence::Ready => note.and_then(|note| note.setback).map(Setback::reason),
        Presence::LoggedOut => None,
    };
    let call = inputs.calls_of(member).next().map(|(call, _)| call);
    Some(MemberStatus {
        presence,
        activity,
        calls: inputs.count_calls(member) as u32,
        call,
        since: row.map(|row| row.since),
        rests_until: row.and_then(|row| Some(row.rest?.until)),
        reason,
    })
}

/// What a member does, regardless of a suspension of its trunk.
pub(super) fn activity(members: &Members, member: &Member, inputs: Inputs<'_>) -> Activity {
    let rest = members.rows.get(&member.name).and_then(|row| row.rest);
    match (members.presence(member), rest) {
        _ if inputs.calls_of(member).any(|(_, is_answered)| is_answered) => Activity::Talking,
        _ if inputs.count_calls(member) > 0 => Activity::Ringing,
        (Presence::LoggedOut, _) => Activity::LoggedOut,
        (Presence::Paused, _) => Activity::Paused,
        _ if !inputs.is_reachable(&Address::of(member)) => Activity::Unreachable,
        _ if members.notes.was_not_called(&member.name) => Activity::Unreachable,
        (Presence::Ready, Some(rest)) if rest.is_wrap_up => Activity::WrapUp,
        (Presence::Ready, Some(_)) => Activity::Missed,
        (Presence::Ready, None) => Activity::Idle,
    }
}

/// Whether a call for `wanted`, which is the member or one of its groups, could reach it.
pub(super) fn can_be_called(state: &State, member: &Member, wanted: &Scope) -> bool {
    is_usable(state, &member.trunk, wanted) && Inputs::of(state).is_reachable(&Address::of(member))
}

/// Whether the members on a trunk can be called for a group, if they have room.
pub(super) fn is_usable(state: &State, trunk: &Name, wanted: &Scope) -> bool {
    let resources = &state.resources;
    let Some(trunk) = resources.trunks.get(trunk) else {
        return false;
    };
    // The trunk may have changed its tenant since the member joined the group.
    trunk.tenant.as_ref() == resources.tenant_of_scope(wanted)
        && resources.suspensions().check(trunk).is_ok()
}

/// Whether a target, and not only a flow, has answered a call.
pub(in crate::state) fn has_callee(record: &CallRecord) -> bool {
    matches!(record.phase, Phase::Answered { .. }) && !record.is_in_flow()
}
