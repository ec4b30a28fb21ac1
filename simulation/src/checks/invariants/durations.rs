//! I-71: a CDR lasts from its call's answer to its end, give or take the time without service at either.

use std::ops::RangeInclusive;
use std::time::Duration;

use cluster::CdrFilter;
use machine::Instant;
use node::NodeHandle;
use serde_json::Value;

use super::legs::{Leg, Legs};
use super::one_sided_calls::may_be_uncommitted;
use crate::checks::Clause;
use crate::checks::oracle::Oracle;
use crate::parties::peers::CallHistories;
use crate::world::fault::{Effects, Exception, Kind};
use crate::world::plan::Plan;
use crate::world::time::TRANSACTION_TIMEOUT;

/// Judges the CDRs on a node's disk, when all calls are over.
pub fn judge(
    oracle: &Oracle,
    at: Instant,
    node: &NodeHandle,
    legs: &Legs,
    histories: &CallHistories,
    effects: &Effects,
    plan: &Plan,
) {
    for cdr in node
        .cluster()
        .cdrs(&CdrFilter::default())
        .unwrap_or_default()
    {
        let Some((number, bounds)) = bounds(&cdr, legs, histories, effects, plan) else {
            continue;
        };
        let billed = Duration::from_millis(cdr["duration_ms"].as_u64().expect("it is answered"));
        let is_lost = cdr["reason"]
            .to_string()
            .contains("lost with most of its nodes");
        let excuse = is_lost.then_some(Exception::Storm);
        if !bounds.contains(&billed) && !effects.excuses(number, excuse) {
            let found = format!(
                "call #{number}: {} has {billed:?}, expected {bounds:?}",
                cdr["id"]
            );
            oracle.found(at, Clause::Duration, found);
        }
    }
}

/// The call of an answered CDR, and the bounds of its duration.
fn bounds(
    cdr: &Value,
    legs: &Legs,
    histories: &CallHistories,
    effects: &Effects,
    plan: &Plan,
) -> Option<(u32, RangeInclusive<Duration>)> {
    cdr["answered_at"].as_str()?;
    let [caller, callee] = ["call_id_a", "call_id_b"].map(|field| legs.get(cdr[field].as_str()?));
    let Leg { number, began, .. } = *caller.or(callee)?;
    // The CDR of a forwarded leg belongs to the record of its call, and begins with that leg's answer.
    let is_forward = cdr["direction"] == "forward";
    let id = call::CallId::from_hex(cdr["id"].as_str()?.as_bytes())?;
    let record = legs.records.get(&id.original())?;
    let (unanswered, answered) = if is_forward {
        record.connection
    } else {
        record.answer
    };
    let (last_seen, gone) = record.end;
    let answered = answered.unwrap_or(last_seen);
    let follows_clocks = record.has_no_calendar || plan.emergency_at(number).is_some();
    if effects.is_corrupted(number)
        || follows_clocks && plan.has_wrong_clock()
        || may_be_uncommitted(number, began, answered, effects, plan)
    {
        return None;
    }
    // The answer may have waited for its commit.
    let by_callee = callee.and_then(|leg| leg.answered.filter(|at| *at <= answered));
    let by_flow = effects
        .storm(unanswered, answered)
        .map_or(unanswered, |_| record.start);
    let picked_up = by_callee
        .unwrap_or(by_flow)
        .min(effects.unavailability_at(unanswered).start)
        .max(began.min(record.start));

    // A party that leaves unheard is billed until the last sign of it, or until its BYE arrives.
    let all = || {
        legs.legs
            .values()
            .filter(|leg| leg.number == number && leg.held.is_some())
    };
    // A caller that has sent no ACK is in no sample.
    let hang_ups = all().chain(caller).filter_map(|leg| {
        leg.end()
            .filter(|end| end.is_by_peer && !leg.is_replaced && end.at >= answered)
    });
    let lost_bye = effects.first_lost_bye(number);
    let left = hang_ups
        .map(|end| end.at)
        .chain(lost_bye)
        .chain(histories.unanswered_bye(number))
        .chain(effects.stranded(number).map(|time| time.start));
    let left = left.fold(last_seen, Instant::min) - effects.delay(number);
    // A hang-up in the last retransmission time after a failure is heard at once.
    let mut earliest = effects.unavailability_at(left + TOLERANCE).start.min(left)
        - effects.unmeasured_outage(picked_up..left, plan.has_wrong_clock());
    // Without audio, the last sign of a peer whose BYE is lost may be the end of an earlier connection.
    let is_cut_off = |loss| {
        matches!(
            loss,
            Some(Exception::ConnectionLost | Exception::FixedHomeLost)
        )
    };
    let bye_loss = lost_bye.and_then(|at| effects.lost_transaction(number, "BYE", at));
    if is_cut_off(bye_loss) && cdr["packets_a"].is_null() && cdr["packets_b"].is_null() {
        earliest = earliest - PROBED_WITHIN;
    }
    // A caller that has lost its answer, with its connection or otherwise, pays for no time.
    let history = histories.calls.get(&number);
    let own_end = history.and_then(|history| history.caller.as_ref());
    let is_in_time = |at| at < gone.unwrap_or(last_seen).min(began + TRANSACTION_TIMEOUT);
    if caller.is_some_and(|leg| !leg.answered.is_some_and(is_in_time))
        && (is_cut_off(effects.lost_message(number, began, last_seen))
            || own_end.is_some_and(|end| end.answered.is_none()))
    {
        earliest = answered;
    }

    let mut latest = effects
        .unavailability_at(last_seen)
        .end
        .max(gone.unwrap_or(last_seen));
    let ends: Option<Vec<Instant>> = all().map(|leg| Some(leg.end()?.at)).collect();
    if let Some(over) = ends.into_iter().flatten().max() {
        let unheard = effects
            .lost_message(number, left, over)
            .or(bye_loss)
            .map_or(Duration::ZERO, |_| TRANSACTION_TIMEOUT);
        let heard = effects.unavailability_at(over + COMMIT).end - COMMIT;
        latest = latest.min(heard + unheard + effects.delay(number));
    }
    let mut longest = latest.since(picked_up) + TOLERANCE;
    // A peer that has left during a takeover is billed until its last sign of life, not until the takeover.
    if let [fault] = &plan.faults[..]
        && fault.kind == Kind::Crash
        && let Some(answer) = by_callee.filter(|at| *at < fault.from)
        && left <= fault.from + PROBED_WITHIN
        && cdr["reason"] == call::reason::DIALOG_GONE
        && history.is_some()
        && effects.adoption(number).is_none()
    {
        let last_sign = lost_bye.unwrap_or_default().max(fault.from);
        longest = longest.min(last_sign.since(answer) + COMMIT);
    }
    Some((number, earliest.since(answered + TOLERANCE)..=longest))
}

/// The time after the loss of a connection until its peer is probed: T2 and T1, for a caller that has just been answered.
const PROBED_WITHIN: Duration = Duration::from_millis(4_500);
/// A BYE is lost if its node fails within this time.
const COMMIT: Duration = Duration::from_millis(200);
/// Transit times and commits, and a clock that runs 1 % wrong.
const TOLERANCE: Duration = Duration::from_millis(1_500);
