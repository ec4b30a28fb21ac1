//! I-71 for plain calls: a record lasts as long as the parties talked, give or take the time without service at its end.

use std::ops::RangeInclusive;
use std::time::Duration;

use cluster::CdrFilter;
use machine::Instant;
use node::NodeHandle;

use super::call_outcomes::first_departure;
use super::one_sided_calls::may_be_uncommitted;
use crate::checks::oracle::Oracle;
use crate::parties::peers::{CallHistories, CallHistory};
use crate::world::fault::{Effects, Exception, Kind};
use crate::world::plan::Plan;
use crate::world::sip_text::number_in;
use crate::world::time::TRANSACTION_TIMEOUT;

/// Judges the records on a node's disk, when all calls are over.
pub fn judge(
    oracle: &Oracle,
    at: Instant,
    node: &NodeHandle,
    histories: &CallHistories,
    effects: &Effects,
    plan: &Plan,
) {
    let has_wrong_clock = plan
        .faults
        .iter()
        .any(|fault| matches!(fault.kind, Kind::ClockJump | Kind::ClockWrong));
    // Below format version 16, wall clocks time a call.
    if plan.old && has_wrong_clock {
        return;
    }
    for record in node
        .cluster()
        .cdrs(&CdrFilter::default())
        .unwrap_or_default()
    {
        let number = record["to"]
            .as_str()
            .and_then(|to| number_in(to.as_bytes()));
        let Some((&number, history)) =
            number.and_then(|number| histories.calls.get_key_value(&number))
        else {
            continue;
        };
        let follows_calendar = plan.variety.is_emergency(number) && has_wrong_clock;
        if record["answered_at"].is_null()
            || effects.is_corrupted(number)
            || follows_calendar
            || may_be_uncommitted(number, history, effects, plan)
        {
            continue;
        }
        let Some(bounds) = bounds(number, history, effects, has_wrong_clock) else {
            continue;
        };
        let billed = Duration::from_millis(
            record["duration_ms"]
                .as_u64()
                .expect("an answered call has one"),
        );
        // Without audio, the last sign of a peer whose BYE is lost may be the end of an earlier connection, or the
        // release of the address to which it sends.
        let is_silent = record["packets_a"].is_null() && record["packets_b"].is_null();
        let loss = effects
            .first_lost_bye(number)
            .and_then(|at| effects.lost_transaction(number, "BYE", at));
        let was_cut_off = matches!(
            loss,
            Some(Exception::ConnectionLost | Exception::FixedHomeLost)
        );
        let unnoticed = if is_silent && was_cut_off {
            PROBED_WITHIN
        } else {
            Duration::ZERO
        };
        if billed + unnoticed + TOLERANCE < *bounds.start() || billed > *bounds.end() + TOLERANCE {
            let found = format!("call #{number}: {billed:?} are recorded, expected {bounds:?}");
            oracle.found(at, "I-71 a record has the duration of its call", found);
        }
    }
}

/// The answer is committed between the callee's 200 and the caller's, and the end between the first party's and the last's.
fn bounds(
    number: u32,
    history: &CallHistory,
    effects: &Effects,
    has_wrong_clock: bool,
) -> Option<RangeInclusive<Duration>> {
    let connected = history.caller.as_ref()?.answered?;
    let callee = history.callees.iter().find(|end| end.answered.is_some())?;
    // A callee counts as answered at its ACK, which may have waited for a majority or a retransmission.
    let picked_up = effects.unavailability_at(callee.answered?).start - effects.delay(number);
    let picked_up = picked_up.max(callee.began);
    let left = first_departure(history)? - effects.delay(number);
    let over = history
        .ends()
        .filter_map(|end| Some(end.ended.as_ref()?.0))
        .max()?;
    // A party's end is noted only at the response to its BYE, which may be lost or wait for a connection.
    let hung_up = [history.caller.as_ref()?.hung_up, callee.hung_up]
        .into_iter()
        .chain([effects.first_lost_bye(number)])
        .flatten()
        .fold(left, Instant::min);
    let earliest = effects.unavailability_at(hung_up).start
        - effects.unmeasured_outage(picked_up..left, has_wrong_clock);
    let mut latest = effects.unavailability_at(over).end;
    if effects.lost_message(number, left, over).is_some() {
        latest += TRANSACTION_TIMEOUT;
    }
    Some(earliest.since(connected)..=latest.since(picked_up))
}

/// The time after the loss of a connection until its peer is probed: T2 and T1, for a caller that has just been answered.
const PROBED_WITHIN: Duration = Duration::from_millis(4_500);
/// Transit times and commits, and a clock that runs 1 % wrong.
const TOLERANCE: Duration = Duration::from_millis(1_500);
