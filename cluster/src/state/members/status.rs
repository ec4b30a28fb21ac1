//! What a member does, derived from its calls, its row and the health of its target.

use record::{CallRecord, Phase};
use trunk::{Member, Name, Scope};

use super::Inputs;
use super::free::Address;
use crate::model::member::{Activity, MemberStatus, Presence};
use crate::state::State;

/// `None` if there is no such member.
pub(in crate::state) fn status(state: &State, name: &Name) -> Option<MemberStatus> {
    let member = state.resources.members.get(name)?;
    let scope = member.slot().scope;
    let calls = state.slots.used(&scope) as u32;
    let is_talking = state
        .slots
        .holders(&scope)
        .filter_map(|call| state.call(call))
        .any(|record| has_callee(record));
    let presence = state.members.presence(member);
    let row = state.members.rows.get(name);
    let rest = row.and_then(|row| row.rest);
    let activity = match (presence, rest) {
        _ if is_talking => Activity::Talking,
        _ if calls > 0 => Activity::Ringing,
        (Presence::LoggedOut, _) => Activity::LoggedOut,
        (Presence::Paused, _) => Activity::Paused,
        _ if !can_be_called(state, member, &scope) => Activity::Unreachable,
        (Presence::Ready, Some(rest)) if rest.is_wrap_up => Activity::WrapUp,
        (Presence::Ready, Some(_)) => Activity::Missed,
        (Presence::Ready, None) => Activity::Idle,
    };
    Some(MemberStatus {
        presence,
        activity,
        calls,
        since: row.map(|row| row.since),
        rests_until: rest.map(|rest| rest.until),
    })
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
