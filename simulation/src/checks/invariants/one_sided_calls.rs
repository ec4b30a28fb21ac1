//! I-44: a leg that has no partner any more is released.

use std::net::IpAddr;
use std::time::Duration;

use machine::Instant;

use super::legs::{Leg, Legs};
use crate::checks::Clause;
use crate::checks::oracle::{Circumstance, Oracle, Violation};
use crate::world::fault::{Effects, Exception};
use crate::world::plan::{Plan, is_callee, node_at};
use crate::world::time::TRANSACTION_TIMEOUT;

/// Judges all legs, when all should be over.
pub fn judge(oracle: &Oracle, now: Instant, legs: &Legs, effects: &Effects, plan: &Plan) {
    for ((_, peer), leg) in &legs.legs {
        let Some(from) = leg.alone_since else {
            continue;
        };
        let number = leg.number;
        let mut until = leg.end().map_or(now, |end| end.at);
        // A callee gives up an answer that gets no ACK (RFC 3261 §13.3.1.4).
        if let (false, Some(answered), None) = (leg.is_caller, leg.answered, leg.acked) {
            until = until.min(answered + TRANSACTION_TIMEOUT);
        }
        // A BYE waits for a takeover, and then for its next retransmission.
        let is_delayed = effects.was_node_lost_near(from) || effects.must_find_hang_up(number);
        let mut within = if is_delayed { FOUND_WITHIN } else { BYE_WITHIN };
        if leg.is_replaced {
            within += TRANSFEROR_WAITS;
        }
        let start = effects
            .half_open_until(number)
            .map_or(from, |at| at.max(from));
        if until <= start + within + effects.delay(number)
            || effects.excuses(number, exception(leg, *peer, (from, until), effects, plan))
        {
            continue;
        }
        let circumstance = if effects.has_unnoticed_bye(number) {
            Some(Circumstance::UnrecordedConnection)
        } else {
            let is_lost = leg.rang.is_some_and(|at| effects.was_node_lost_near(at));
            let is_forgotten = is_lost && !leg.is_caller && leg.released.is_none();
            (is_forgotten && !plan.spread.is_off()).then_some(Circumstance::FirstResponseLost)
        };
        let (ms, from) = (until.since(from).as_millis(), from.as_nanos() / 1_000_000);
        let found = format!("call #{number}: {peer} stays for {ms} ms from {from} ms on");
        oracle.report(Violation::new(until, Clause::Released, found).under(circumstance));
    }
}

/// Why a leg may have been alone for an interval.
fn exception(
    leg: &Leg,
    peer: IpAddr,
    (from, until): (Instant, Instant),
    effects: &Effects,
    plan: &Plan,
) -> Option<Exception> {
    let number = leg.number;
    // A party that has given up while all nodes were off will never say so again.
    let mut outages = plan.long_outages();
    let stranded = effects.stranded(number);
    if may_be_uncommitted(
        number,
        leg.began,
        leg.answered.unwrap_or(leg.began),
        effects,
        plan,
    ) {
        Some(Exception::EmergencyWithoutMajority)
    } else if outages
        .any(|fault| leg.began < fault.until && from < fault.until + TRANSACTION_TIMEOUT)
    {
        Some(Exception::Storm)
    } else if stranded.is_some_and(|time| until <= time.end + FOUND_WITHIN) {
        Some(Exception::FlowLost)
    } else if effects.must_find_hang_up(number) {
        // A lost connection delays a hang-up only until the cluster has probed the peer.
        effects.storm(until - FOUND_WITHIN, until)
    } else if effects.was_call_refused(number, peer, from, until) {
        Some(Exception::FixedHomeLost)
    } else {
        // Nothing repeats a lost CANCEL or refusal, and nobody may know of a lost answer. For other legs, one timeout after
        // a storm or a loss must be enough.
        let is_unconfirmed = leg.answered.is_none() || !leg.is_caller && leg.acked.is_none();
        let since = if is_unconfirmed {
            from
        } else {
            from.max(until - TRANSACTION_TIMEOUT)
        };
        // A node that adopts a ringing call cancels its INVITE.
        let is_cancelled = leg.released.is_some_and(|at| at <= from + FOUND_WITHIN);
        let is_forgotten = is_callee(peer) && leg.held.is_none() && !is_cancelled;
        let exception = effects.exception(number, since, until);
        exception.filter(|cause| !is_forgotten || *cause != Exception::FixedHomeLost)
    }
}

/// Whether a node may have carried an emergency call without a commit: it ends with the node, and gets no BYE.
pub(super) fn may_be_uncommitted(
    number: u32,
    began: Instant,
    answered: Instant,
    effects: &Effects,
    plan: &Plan,
) -> bool {
    let may_be_alone = |to| node_at(to).is_some() || plan.keeps_floating().is_some();
    plan.emergency_at(number).is_some_and(may_be_alone)
        && effects.any_unavailable(began, answered + BYE_WITHIN)
}

/// A BYE goes through at once; one that is challenged, a little later.
const BYE_WITHIN: Duration = Duration::from_secs(2);
/// A peer whose BYE was lost with its connection is probed within this time after the last fault.
const FOUND_WITHIN: Duration = Duration::from_secs(5);
/// A transferor gets its BYE after 2 s.
const TRANSFEROR_WAITS: Duration = Duration::from_secs(2);
