//! I-99: a deadline fires when it would have without a takeover. An early one fails I-8.

use std::time::Duration;

use machine::Instant;

use super::legs::{Leg, Legs};
use crate::checks::Clause;
use crate::checks::oracle::Oracle;
use crate::world::fault::{Effects, Fault, Kind};
use crate::world::plan::accounts::is_for_desk;
use crate::world::plan::{Plan, is_callee};

/// Judges all legs, when all should be over.
pub fn judge(oracle: &Oracle, now: Instant, legs: &Legs, effects: &Effects, plan: &Plan) {
    for ((_, peer), leg) in &legs.legs {
        let number = leg.number;
        let ended = leg.end().map_or(now, |end| end.at);
        let ended = leg.released.map_or(ended, |at| at.min(ended));
        let mut deadlines = Vec::from_iter(
            leg.refreshes
                .iter()
                .map(|(due, sent)| ("the refresh", *due, sent.unwrap_or(ended).min(ended))),
        );
        let is_at_desk = plan.desk().is_some() && is_for_desk(number);
        if is_callee(*peer) && !is_at_desk && plan.emergency_at(number).is_none() {
            let after = |since: Option<Instant>, seconds: Option<u32>| {
                Some(since? + Duration::from_secs(seconds?.into()))
            };
            let ring = after(leg.rang, plan.limits.ring_s);
            let ring = ring.map(|due| ring_deadline(due, effects, plan));
            let rang_until = leg.answered.unwrap_or(ended).min(ended);
            deadlines.extend(ring.map(|due| ("timers.ring", due, rang_until)));
            let duration = after(leg.acked, plan.limits.max_duration_s);
            deadlines.extend(duration.map(|due| ("max_duration", due, ended)));
        }
        for (name, due, fired) in deadlines {
            if is_late(leg, due, fired, effects) {
                let (late, due) = (fired.since(due).as_millis(), due.as_nanos() / 1_000_000);
                let found =
                    format!("call #{number}: {name} of {peer} is {late} ms late after {due} ms");
                oracle.found(fired, Clause::OnTime, found);
            }
        }
    }
}

/// A successor leaves time for the retransmission of an answer that was lost with its predecessor.
fn ring_deadline(due: Instant, effects: &Effects, plan: &Plan) -> Instant {
    // A node whose disk is full hands its homes over only when it can write again.
    let follows = |at: Instant| (at..at + ANSWER_REPEATED_WITHIN + TOLERANCE).contains(&due);
    let has_moved = |fault: &Fault| fault.kind == Kind::DiskFull && follows(fault.until);
    let is_moved = plan.faults.iter().any(has_moved);
    if is_moved || effects.was_node_lost_near(due - ANSWER_REPEATED_WITHIN / 2) {
        return due + ANSWER_REPEATED_WITHIN;
    }
    due
}

fn is_late(leg: &Leg, due: Instant, fired: Instant, effects: &Effects) -> bool {
    let latest = effects.unavailability_at(due).end + effects.delay(leg.number) + TOLERANCE;
    fired > latest
        && effects.stranded(leg.number).is_none()
        && !effects.excuses_between(leg.number, leg.began, fired)
}

/// Transit times and commits, and a clock that runs 1 % wrong.
pub(super) const TOLERANCE: Duration = Duration::from_millis(800);
/// T2 and T1.
const ANSWER_REPEATED_WITHIN: Duration = Duration::from_millis(4_500);
