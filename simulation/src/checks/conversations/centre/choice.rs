//! I-97: which of several free members a group chooses. It is judged only for a call that comes alone.

use std::cmp::Ordering;
use std::ops::Range;
use std::time::Duration;

use machine::Instant;
use trunk::Strategy;

use super::calls::{Call, Calls};
use super::oracle::{IN_TRANSIT, ended_at};
use super::resources::member_name;
use crate::world::plan::centre::{CentreScript, MemberScript, Route};

/// A member that could have taken the call, and has not just failed.
pub(super) struct Rival {
    pub member: usize,
    /// The latest time at which anything but its calls may have changed it.
    pub ordered_at: Instant,
}

/// Describes why the first member that a call has reached was the wrong one. Its last order has ended earlier rests.
pub(super) fn judge(
    script: &CentreScript,
    calls: &Calls,
    call: &Call,
    rivals: &[Rival],
    ordered_at: Instant,
) -> Option<String> {
    let leg = call.legs.first()?;
    let (chosen, at) = (leg.member, leg.phone.began);
    // A list has an order of its own.
    if call.script.route == Route::Members || !is_alone(calls, call, at - IN_TRANSIT) {
        return None;
    }
    let own = &script.members[chosen];
    let is_failing = asked_for_rest(own, calls, chosen)
        .filter(|rest| ordered_at < rest.start)
        .any(|rest| rest.start + IN_TRANSIT < at && at + IN_TRANSIT < rest.end);
    let strategy = script.groups[call.script.group];
    let is_preferred = |rival: &Rival| match strategy {
        Strategy::InOrder => member_name(rival.member) < member_name(chosen),
        Strategy::FewestCalls => {
            let count = |member| {
                let others = calls
                    .legs_of(member)
                    .filter(|(of, _)| of.number != call.number);
                others.filter(|(_, leg)| leg.phone.is_live()).count() as u32
            };
            count(rival.member) * own.weight < count(chosen) * script.members[rival.member].weight
        }
        Strategy::LongestIdle => {
            let idle_since = last_change(calls, call, rival.member).max(rival.ordered_at);
            idle_since + IN_TRANSIT < last_change(calls, call, chosen)
        }
        // Its shares are exact only over many calls, which the tests of the state count.
        Strategy::ByWeight => false,
    };
    rivals
        .iter()
        .filter(|rival| rival.member != chosen)
        .find_map(|rival| {
            let why = match script.members[rival.member].priority.cmp(&own.priority) {
                _ if is_failing => "has not sent Retry-After",
                Ordering::Less => "has a better priority",
                Ordering::Equal if is_preferred(rival) => "comes first",
                Ordering::Equal | Ordering::Greater => return None,
            };
            Some(format!(
                "call #{}: {strategy} chooses member {chosen}, but member {} {why}",
                call.number, rival.member
            ))
        })
}

/// The times for which a member has asked to be left alone.
pub(super) fn asked_for_rest(
    member: &MemberScript,
    calls: &Calls,
    index: usize,
) -> impl Iterator<Item = Range<Instant>> {
    let lasts = Duration::from_secs(member.retry_after_s);
    // A refusal that crosses the caller's hang-up teaches nothing.
    let heard = calls
        .legs_of(index)
        .filter(|(call, leg)| ended_at(&call.caller).is_none_or(|left| left > leg.phone.began));
    heard.map(move |(_, leg)| leg.phone.began..leg.phone.began + lasts)
}

/// Whether no other call waits, or has begun, ended or changed its member since a time.
fn is_alone(calls: &Calls, call: &Call, since: Instant) -> bool {
    let mut others = calls.all.iter().filter(|other| other.number != call.number);
    others.all(|other| {
        let mut phones = other
            .legs
            .iter()
            .map(|leg| &leg.phone)
            .chain([&other.caller]);
        !other.is_waiting() && phones.all(|phone| ended_at(phone).unwrap_or(phone.began) < since)
    })
}

/// When another call of a member last began or ended.
fn last_change(calls: &Calls, call: &Call, member: usize) -> Instant {
    let others = calls
        .legs_of(member)
        .filter(|(of, _)| of.number != call.number);
    let own = calls.dialled_by(member).map(|own| &own.caller);
    let phones = others.map(|(_, leg)| &leg.phone).chain(own);
    phones
        .map(|phone| ended_at(phone).unwrap_or(phone.began))
        .fold(Instant::ZERO, Instant::max)
}
