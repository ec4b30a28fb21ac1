//! Invariants on call outcomes as callers and callees see them: I-8 an answered call survives; I-10 and I-11 both legs
//! end; I-15 a CANCEL that crosses an answer is not billed; I-41 never two rings, never two answers.
//!
//! Every call has to end. Any outcome that its peers have not decided needs a storm or an excuse.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use machine::Instant;
use peer::{Outcome, Violation};

use super::one_sided_calls::may_be_uncommitted;
use crate::checks::Clause;
use crate::checks::oracle::Oracle;
use crate::parties::peers::{CallHistories, CallHistory, End};
use crate::world::fault::{Effects, Exception, Kind};
use crate::world::plan::{Plan, Spread, node_at};
use crate::world::time::TRANSACTION_TIMEOUT;

/// How strictly the calls of a run were judged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JudgedCalls {
    /// The calls that needed no exception.
    pub in_full: usize,
    /// The calls that needed each exception. One call may need several.
    pub exceptions: BTreeMap<Exception, usize>,
}

impl JudgedCalls {
    /// Sums the exceptions of these calls, after the last check has run.
    pub fn count(effects: &Effects, call_numbers: impl IntoIterator<Item = u32>) -> JudgedCalls {
        let mut counts = JudgedCalls::default();
        for number in call_numbers {
            let exceptions = effects.exceptions(number);
            counts.in_full += usize::from(exceptions.is_empty());
            for exception in exceptions {
                *counts.exceptions.entry(exception).or_default() += 1;
            }
        }
        counts
    }
}

/// Judges all calls, when all should be over.
pub fn judge(
    oracle: &Oracle,
    at: Instant,
    histories: &CallHistories,
    effects: &Effects,
    plan: &Plan,
) {
    let called = |number: u32| plan.calls.iter().find(|call| call.number == number);
    for (number, history) in &histories.calls {
        let limited = effects.is_limited(*number);
        let node = called(*number).and_then(|call| node_at(call.to));
        let cx = Context {
            number: *number,
            limited,
            effects,
            plan,
            node,
        };
        let verdict = judge_call(history, &cx);
        for (clause, found) in verdict.violations {
            oracle.found(at, clause, format!("call #{number}: {found}"));
        }
        for exception in verdict.exceptions {
            effects.except(*number, exception);
        }
    }
    let is_corrupted = effects.counts().contains_key(&Kind::Corruption);
    if histories.unknown > 0 && !is_corrupted {
        oracle.found(
            at,
            Clause::RightNumber,
            format!(
                "{} calls to numbers that were not dialled",
                histories.unknown
            ),
        );
    }
    // Peers never break the framing of a stream; only corruption may.
    if !is_corrupted && let Some(peer) = effects.any_closed_for_data() {
        oracle.found(
            at,
            Clause::ConnectionLasts,
            format!("the connection of {peer} is closed because of the data received on it"),
        );
    }
    let harmless = effects.counts().keys().all(|kind| {
        use Kind::{DeadLink, FarApart, HookFails, Isolation, LongOutage};
        *kind >= Isolation && !matches!(kind, DeadLink | FarApart | LongOutage | HookFails)
    });
    // The INVITE of a lost home may be cancelled before it was sent.
    if harmless
        && !effects.any_adopted()
        && let Some(stray) = histories.strays.first()
    {
        oracle.found(at, Clause::NoStray, stray.clone());
    }
}

/// The context in which a call is judged.
struct Context<'a> {
    number: u32,
    limited: bool,
    effects: &'a Effects,
    plan: &'a Plan,
    /// The node whose own address was called.
    node: Option<u64>,
}

impl Context<'_> {
    /// The time that the messages of the call have lost in the network.
    fn delay(&self) -> Duration {
        self.effects.delay(self.number)
    }
}

/// The result for one call.
#[derive(Default)]
struct Verdict {
    /// The invariants that it broke, each with a description.
    violations: Vec<(Clause, String)>,
    exceptions: BTreeSet<Exception>,
}

fn judge_call(history: &CallHistory, cx: &Context<'_>) -> Verdict {
    let mut verdict = Verdict::default();
    if let Some(end) = history.ends().find(|end| end.ended.is_none()) {
        verdict.violations.push((
            Clause::BothLegsEnd,
            format!("at {} it never ends", end.peer),
        ));
    }
    if let Some((first, second)) = simultaneous_callees(history, JITTER + cx.delay()) {
        if let Some(exception) =
            cx.effects
                .exception(cx.number, first.began, second.began + CROSSING)
        {
            verdict.exceptions.insert(exception);
        } else {
            verdict.violations.push((
                Clause::OneRing,
                format!("{} and {} ring at once", first.peer, second.peer),
            ));
        }
    }
    for end in history.ends() {
        let Some((at, result)) = &end.ended else {
            continue;
        };
        if is_planned(end, history, cx) {
            continue;
        }
        if let Some(exception) = exception_for(end, history, cx) {
            verdict.exceptions.insert(exception);
        } else {
            let clause = if end.answered.is_some() {
                Clause::CallSurvives
            } else {
                Clause::PlannedEnd
            };
            let found = format!(
                "at {} it ends at {} ms: {result}",
                end.peer,
                at.as_nanos() / 1_000_000,
            );
            verdict.violations.push((clause, found));
        }
    }
    verdict
}

fn is_calling_end(end: &End, history: &CallHistory) -> bool {
    history
        .caller
        .as_ref()
        .is_some_and(|caller| std::ptr::eq(end, caller))
}

/// Whether an end's outcome follows from what the peers decided, or from a limit.
fn is_planned(end: &End, history: &CallHistory, cx: &Context<'_>) -> bool {
    let Some((at, result)) = &end.ended else {
        return false;
    };
    let has_passed = |seconds: Option<u32>, since: Option<Instant>| {
        seconds.zip(since).is_some_and(|(seconds, since)| {
            let since = cx.effects.unavailability_at(since).start - cx.delay();
            since + Duration::from_secs(seconds.into()) <= *at + super::deadlines::TOLERANCE
        })
    };
    match result {
        Outcome::Completed | Outcome::Cancelled | Outcome::Declined | Outcome::Challenged => true,

        // Another invariant checks refusals by limits.
        Outcome::Refused(_) => {
            let has_rung_out = |_| has_passed(cx.plan.limits.ring_s, Some(end.began));
            let has_failed = |callee| has_refused(callee) || has_rung_out(callee);
            is_calling_end(end, history) && (cx.limited || history.callees.iter().any(has_failed))
        }
        // `deadlines` demands these ends.
        Outcome::HungUp => {
            let mut answers = history.ends().map(|end| end.answered);
            answers.any(|answered| has_passed(cx.plan.limits.max_duration_s, answered))
        }
        Outcome::Broken(
            violation @ Violation::UnexpectedResponse {
                status,
                method: "INVITE",
            },
        ) => is_challenge(violation, cx) || has_crossed_bye(*status, end, *at, history, cx),
        // ACK and BYE leave together after a CANCEL, and datagrams keep no order.
        Outcome::TimedOut("ACK before BYE") => has_given_up(history) || !cx.delay().is_zero(),
        // A peer judges its second fork when the call ends, also while the network delays that fork's messages.
        Outcome::Broken(
            Violation::ForkLeft
            | Violation::Missing {
                header: "ACK of a second answer",
            },
        ) => end
            .answered
            .is_some_and(|answered| *at < answered + cx.delay()),
        Outcome::TimedOut(_) | Outcome::Broken(_) => false,
    }
}

/// The exception that covers an end's unplanned outcome, if any.
fn exception_for(end: &End, history: &CallHistory, cx: &Context<'_>) -> Option<Exception> {
    let (at, result) = end.ended.as_ref()?;
    let since = match end.answered {
        Some(_) => first_departure(history)?,
        None => end.began,
    };
    if *result == Outcome::HungUp && is_stuck_on_stopping_node(cx) {
        return Some(Exception::ReinviteForbidden);
    }
    if history.ends().any(|end| {
        cx.effects
            .was_call_refused(cx.number, end.peer.ip(), since, *at)
    }) {
        return Some(Exception::FixedHomeLost);
    }
    if is_uncommitted(cx.number, history, cx.effects, cx.plan) {
        return Some(Exception::EmergencyWithoutMajority);
    }
    // Even in a storm, the cluster does not hang up on two parties that have lost no message.
    let has_complained = |end: &End| {
        matches!(
            outcome(end),
            Some(Outcome::TimedOut(_) | Outcome::Broken(_))
        )
    };
    let is_dropped = *result == Outcome::HungUp
        && is_calling_end(end, history)
        && !history.ends().any(has_complained);
    // Every timer of a party runs out in a long outage.
    let mut outages = cx.plan.long_outages();
    if cx.effects.is_corrupted(cx.number)
        || outages.any(|fault| fault.from <= *at && since <= fault.until)
    {
        return Some(Exception::Storm);
    }
    let lost = cx.effects.lost_message(cx.number, since, *at);
    let has_ended_at_loss = !cx.plan.spread.is_off()
        && departure(end).is_some_and(|at| cx.effects.was_node_lost_near(at));
    match result {
        _ if is_dropped => lost.filter(|cause| *cause != Exception::FixedHomeLost),
        // A copy of its 2xx may go to the lost node of a spread call. I-83 demands a BYE for the next copy.
        Outcome::Broken(Violation::ForkLeft)
            if cx.plan.spread == Spread::Nodes && was_adopted_at_answer(end, cx) =>
        {
            Some(Exception::FixedHomeLost)
        }
        // Or it goes to a lost entry. A peer judges its fork at the first BYE, which may precede the next copy.
        Outcome::Broken(
            Violation::ForkLeft
            | Violation::Missing {
                header: "ACK of a second answer",
            },
        ) if !cx.plan.spread.is_off() && is_soon_after_answer_and_loss(end, *at, cx) => {
            Some(Exception::Unavailable)
        }
        // The last message of a call that is over may be lost with its node, while the entry keeps the connection.
        Outcome::TimedOut("ACK of a refusal")
        | Outcome::Broken(Violation::UnexpectedResponse {
            status: 481,
            method: "BYE",
        }) if has_ended_at_loss => Some(Exception::Unavailable),
        // A callee's UPDATE waits for the PRACK that its caller has sent into a lost connection.
        Outcome::TimedOut("answer to BYE")
            if !cx.plan.spread.is_off() && end.answered.is_none() =>
        {
            lost
        }
        Outcome::Broken(violation) if !follows_from_loss(violation) => lost,
        // A request outlasts a storm, so recovery must bring its response.
        Outcome::TimedOut("answer to BYE") => cx.effects.lost_transaction(cx.number, "BYE", *at),
        Outcome::TimedOut("answer to re-INVITE") => lost,
        Outcome::TimedOut("final after CANCEL") if has_missed_answer(end, history) => lost,
        _ => cx.effects.exception(cx.number, since, *at),
    }
}

/// Whether a node may have carried an emergency call without a commit.
pub(super) fn is_uncommitted(
    number: u32,
    history: &CallHistory,
    effects: &Effects,
    plan: &Plan,
) -> bool {
    let mut ends = history.ends();
    ends.any(|end| {
        may_be_uncommitted(
            number,
            end.began,
            end.answered.unwrap_or(end.began),
            effects,
            plan,
        )
    })
}

/// Whether a call was adopted while the 2xx of a second fork could still be retransmitted.
fn was_adopted_at_answer(end: &End, cx: &Context<'_>) -> bool {
    let (Some(answered), Some(adoption)) = (end.answered, cx.effects.adoption(cx.number)) else {
        return false;
    };
    (answered..answered + FORK_DISMISSED_WITHIN).contains(&adoption.at)
}

/// Whether a call ends while a second fork retransmits its 2xx, and a node was lost around the answer.
fn is_soon_after_answer_and_loss(end: &End, at: Instant, cx: &Context<'_>) -> bool {
    end.answered.is_some_and(|answered| {
        at < answered + FORK_DISMISSED_WITHIN && cx.effects.was_node_lost_near(answered)
    })
}

/// Whether a caller gave up long after its callee's answer was acknowledged.
fn has_missed_answer(caller: &End, history: &CallHistory) -> bool {
    let answered = history.callees.last().and_then(|callee| callee.answered);
    answered.is_some_and(|at| Some(at + Duration::from_secs(3)) < departure(caller))
}

/// Whether the loss of nodes can explain a peer's complaint. A storm does not explain a message that is wrong in itself.
fn follows_from_loss(violation: &Violation) -> bool {
    match violation {
        Violation::UnexpectedResponse { status, method } => {
            *status == 481 || *method != "PRACK" && matches!(status, 408 | 487 | 500 | 503)
        }
        Violation::Missing { header } => matches!(*header, "PRACK" | "ACK of a second answer"),
        // The challenge of a finished attempt is not recorded, so the ACK of its late 2xx has no credentials.
        Violation::ForkLeft | Violation::Credentials("the ACK has none") => true,
        _ => false,
    }
}

/// When an end left its call. One that timed out did so when it sent the message that got no reply.
fn departure(end: &End) -> Option<Instant> {
    match end.ended.as_ref()? {
        (at, Outcome::TimedOut(awaited)) if *awaited != "ACK before BYE" => {
            Some(end.began.max(*at - TRANSACTION_TIMEOUT))
        }
        (at, _) => Some(end.refused.unwrap_or(*at)),
    }
}

/// When the caller or a callee that had answered first left.
fn first_departure(history: &CallHistory) -> Option<Instant> {
    let answered = history.callees.iter().filter(|end| end.answered.is_some());
    history
        .caller
        .iter()
        .chain(answered)
        .filter_map(departure)
        .min()
}

/// Whether a re-INVITE got 403 because the far end challenged it and accepts no credentials.
fn is_challenge(violation: &Violation, cx: &Context<'_>) -> bool {
    *violation
        == Violation::UnexpectedResponse {
            status: 403,
            method: "INVITE",
        }
        && cx
            .plan
            .variety
            .accounts
            .is_some_and(|accounts| accounts.challenges)
}

/// Whether a callee has refused, with or without an ACK.
fn has_refused(end: &End) -> bool {
    matches!(
        outcome(end),
        Some(Outcome::TimedOut("ACK of a refusal") | Outcome::Declined)
    )
}

fn outcome(end: &End) -> Option<&Outcome> {
    end.ended.as_ref().map(|(_, outcome)| outcome)
}

/// When the other ends of a call have ended.
fn others_ended(end: &End, history: &CallHistory) -> impl Iterator<Item = Instant> {
    let others = history
        .ends()
        .filter(move |other| !std::ptr::eq(*other, end));
    others
        .filter_map(|other| other.ended.as_ref())
        .map(|(ended, _)| *ended)
}

/// Whether a re-INVITE got 487 or 481 because it crossed the other end's BYE (RFC 3261 §15.1.2, §12.2.2).
fn has_crossed_bye(
    status: u16,
    end: &End,
    at: Instant,
    history: &CallHistory,
    cx: &Context<'_>,
) -> bool {
    let transit = CROSSING + cx.delay();
    others_ended(end, history).any(|ended| match status {
        487 => ended <= at + transit,
        481 => ended.since(at).max(at.since(ended)) < transit,
        _ => false,
    })
}

fn has_given_up(history: &CallHistory) -> bool {
    let gave_up = |result: &Outcome| {
        matches!(
            result,
            Outcome::Cancelled | Outcome::TimedOut("final after CANCEL")
        )
    };
    history
        .caller
        .as_ref()
        .and_then(outcome)
        .is_some_and(gave_up)
}

/// Whether the call stayed on a stopping node until its drain timed out, because a party forbids the re-INVITE that
/// would move it.
fn is_stuck_on_stopping_node(cx: &Context<'_>) -> bool {
    let forbids = cx.plan.variety.trunk_forbids || cx.plan.variety.gateways_forbid;
    let is_stop = |kind| matches!(kind, Kind::Restart | Kind::RollingUpgrade);
    // An operator also restarts a node after some mistakes.
    let planned = cx.plan.faults.iter().map(|fault| fault.kind);
    let stops = planned.chain(cx.effects.counts().into_keys()).any(is_stop);
    cx.node.is_some() && forbids && stops
}

/// Two callees that ring, or talk, at the same time.
fn simultaneous_callees(history: &CallHistory, transit: Duration) -> Option<(&End, &End)> {
    // A callee stops ringing when it refuses or redirects. The ACK may come much later, if its node was lost.
    let ended = |end: &End| end.refused.or(end.ended.as_ref().map(|(at, _)| *at));
    let mut pairs = history
        .callees
        .iter()
        .enumerate()
        .flat_map(|(index, first)| {
            history
                .callees
                .iter()
                .skip(index + 1)
                .map(move |second| (first, second))
        });
    pairs.find(|(first, second)| {
        // The BYE for an answer that crosses its CANCEL waits for a commit.
        let late = first.answered.filter(|at| *at + transit >= second.began);
        let over_by = second.began + late.map_or(transit, |_| transit + CROSSING);
        let is_first_over = ended(first).is_some_and(|at| at <= over_by);
        let is_second_over = ended(second).is_some_and(|at| at <= first.began + transit);
        !is_first_over && !is_second_over
    })
}

/// Two messages within this time may have crossed.
const CROSSING: Duration = Duration::from_millis(200);
/// The detection of a failure, and a few copies of a 2xx.
const FORK_DISMISSED_WITHIN: Duration = Duration::from_secs(4);
const JITTER: Duration = Duration::from_millis(5);
