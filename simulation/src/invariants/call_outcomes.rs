//! Invariants on call outcomes as callers and callees see them: I-8 an answered call survives; I-10 and I-11 both legs
//! end; I-15 a CANCEL that crosses an answer is not billed; I-41 never two rings, never two answers.
//!
//! The network may lose the message that ends a call, so a call with a message that never arrived only has to end.
//!
//! A node's own address is lost with it (docs/internals/takeover.md, "Fixed homes"): a call that rang there may end
//! with 503, and its callee's messages are lost, as is any request that was pending when the node died.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use machine::Instant;
use peer::{Outcome, Violation};

use super::{Exception, Oracle};
use crate::fault::{Adoption, Effects, Fault, Kind};
use crate::peers::{CallHistories, CallHistory, End};
use crate::plan::{self, Plan, is_caller, node_at};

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
        let is_timed_out = |end: &End| match &end.ended {
            Some((
                at,
                Outcome::TimedOut(_) | Outcome::Broken(Violation::Missing { header: "PRACK" }),
            )) => plan.faults.iter().any(|fault| fault.explains_timeout(*at)),
            _ => false,
        };
        if history.ends().any(is_timed_out) {
            effects.time_out(*number);
        }
        let limited = effects.is_limited(*number);
        let node = called(*number).and_then(|call| node_at(call.to));
        let adoption = effects.adoption(*number);
        let is_emergency = plan.variety.is_emergency(*number);
        let cx = Context {
            number: *number,
            limited,
            effects,
            plan,
            node,
            adoption,
            is_emergency,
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
            CALLED,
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
            CONNECTION_LASTS,
            format!("the connection of {peer} is closed because of the data received on it"),
        );
    }
    let harmless = effects
        .counts()
        .keys()
        .all(|kind| *kind >= Kind::Isolation && !matches!(kind, Kind::DeadLink | Kind::LongOutage));
    // The INVITE of a lost home may be cancelled before it was sent.
    if harmless
        && !effects.any_adopted()
        && let Some(stray) = histories.strays.first()
    {
        oracle.found(at, STRAY, stray.clone());
    }
}

const SURVIVES: &str = "I-8 an answered call survives";
const ENDS: &str = "I-10 I-11 both legs end";
const RINGS: &str = "I-41 never two rings at once";
const PLANNED: &str = "I-15 I-16 I-41 a call ends as its ends decide";
const CALLED: &str = "I-11 a call goes to the number that was dialled";
const CONNECTION_LASTS: &str = "I-49 a connection stays open while its data can be parsed";
const STRAY: &str = "I-11 no peer receives a stray message";

/// The context in which a call is judged.
struct Context<'a> {
    number: u32,
    limited: bool,
    effects: &'a Effects,
    plan: &'a Plan,
    /// The node whose own address was called.
    node: Option<u64>,
    /// The call's adoption, if its home was lost.
    adoption: Option<Adoption>,
    is_emergency: bool,
}

impl Context<'_> {
    /// Whether the call was still ringing when its fixed home was lost.
    fn rang_at_lost_home(&self) -> bool {
        self.adoption.is_some_and(|adoption| !adoption.answered)
    }

    /// The time that the messages of the call have lost in the network.
    fn delay(&self) -> Duration {
        self.effects.delay(self.number)
    }
}

/// The result for one call.
#[derive(Default)]
struct Verdict {
    /// The invariants that it broke, each with a description.
    violations: Vec<(&'static str, String)>,
    exceptions: BTreeSet<Exception>,
}

fn judge_call(history: &CallHistory, cx: &Context<'_>) -> Verdict {
    let mut verdict = Verdict::default();
    if let Some(end) = history.ends().find(|end| end.ended.is_none()) {
        verdict
            .violations
            .push((ENDS, format!("at {} it never ends", end.peer)));
    }
    verdict.exceptions.extend(cx.effects.harm_to(cx.number));
    if !verdict.exceptions.is_empty()
        || cx
            .effects
            .exceptions(cx.number)
            .contains(&Exception::DnsFault)
    {
        return verdict;
    }
    if let Some((first, second)) = simultaneous_callees(history, JITTER + cx.delay()) {
        // The callee of a lost home rings on until its CANCEL comes.
        if cx.rang_at_lost_home() {
            verdict.exceptions.insert(Exception::FixedHomeLost);
        } else if let Some(exception) = cx.effects.lateness(cx.number) {
            verdict.exceptions.insert(exception);
        } else {
            verdict.violations.push((
                RINGS,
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
                SURVIVES
            } else {
                PLANNED
            };
            let found = format!(
                "at {} it ends at {} ms: {result}",
                end.peer,
                at.as_nanos() / 1_000_000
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
    match result {
        Outcome::Completed | Outcome::Cancelled | Outcome::Declined | Outcome::Challenged => true,
        Outcome::Refused(504) if has_no_address(history, cx) => true,
        // Another invariant checks refusals by limits.
        Outcome::Refused(_) => {
            is_calling_end(end, history) && (cx.limited || history.callees.iter().any(has_refused))
        }
        Outcome::Broken(
            violation @ Violation::UnexpectedResponse {
                status,
                method: "INVITE",
            },
        ) => is_challenge(violation, cx) || was_pending(*status, end, *at + cx.delay(), history),
        Outcome::HungUp | Outcome::TimedOut(_) | Outcome::Broken(_) => false,
    }
}

/// The exception that covers an end's unplanned outcome, if any.
fn exception_for(end: &End, history: &CallHistory, cx: &Context<'_>) -> Option<Exception> {
    let (at, result) = end.ended.as_ref()?;
    let is_caller = is_calling_end(end, history);
    match result {
        Outcome::Refused(_) if is_caller && cx.rang_at_lost_home() => {
            Some(Exception::FixedHomeLost)
        }
        Outcome::Refused(_) if is_caller && cx.effects.is_misresolved(cx.number) => {
            Some(Exception::Unresolved)
        }
        Outcome::Refused(408 | 480) if cx.effects.lateness(cx.number).is_some() => {
            Some(Exception::LateMessage)
        }
        Outcome::Refused(_) if is_caller => {
            // A node without a lease reaches no callee, and need not be declared dead meanwhile.
            let had_no_lease =
                history.callees.is_empty() && cx.effects.any_unavailable(end.began, *at);
            (had_no_lease || is_excused(end, *at, cx)).then_some(Exception::Unavailable)
        }
        Outcome::HungUp if history.ends().any(|end| is_lost(end, cx)) => {
            Some(Exception::FixedHomeLost)
        }
        Outcome::HungUp if is_stuck_on_stopping_node(cx) => Some(Exception::ReinviteForbidden),
        Outcome::TimedOut(awaited) => exception_for_timeout(awaited, end, *at, history, cx),
        Outcome::Broken(violation) => exception_for_violation(violation, end, *at, history, cx),
        _ => None,
    }
}

fn exception_for_timeout(
    awaited: &str,
    end: &End,
    at: Instant,
    history: &CallHistory,
    cx: &Context<'_>,
) -> Option<Exception> {
    let declined = history.callees.iter().any(has_refused);
    match awaited {
        _ if cx.effects.is_interrupted(cx.number) => Some(Exception::TransactionInterrupted),
        _ if is_unsent_refusal(end, at, history, cx) => Some(Exception::RefusalLost),
        _ if is_bye_before_ack(end, history, cx) => Some(Exception::ByeBeforeAck),
        "final after CANCEL" if declined && node_died_during(history, cx, at) => {
            Some(Exception::RefusalLost)
        }
        // The callee answered a cancelled call whose node was lost: no node is left to send ACK and BYE.
        "ACK" if has_given_up(history) => cx
            .effects
            .any_unavailable(end.began, answered_by(at))
            .then_some(Exception::LateAnswer),
        "ACK of a refusal" if node_died_during(history, cx, answered_by(at)) => {
            Some(Exception::RefusalLost)
        }
        _ if was_connection_refused(end, at, cx) => Some(Exception::ConnectionRefused),
        _ => is_lost(end, cx).then_some(Exception::FixedHomeLost),
    }
}

fn exception_for_violation(
    violation: &Violation,
    end: &End,
    at: Instant,
    history: &CallHistory,
    cx: &Context<'_>,
) -> Option<Exception> {
    // No other node knows an emergency call that was admitted without a majority (docs/internals/quorum-loss.md).
    let is_unrecorded = cx.is_emergency
        && cx.adoption.is_none()
        && cx
            .node
            .is_some_and(|node| cx.effects.was_unavailable_at(node, end.began));
    match violation {
        Violation::UnexpectedResponse { status: 481, .. } if is_unrecorded => {
            Some(Exception::EmergencyWithoutMajority)
        }
        // A retransmitted BYE may find its call ended: its node was lost before responding, or its address was
        // unreachable and the adopting node learnt of the end from the re-INVITE.
        Violation::UnexpectedResponse {
            status: 481,
            method: "BYE",
        } => {
            let was_adopted = cx
                .adoption
                .is_some_and(|adoption| at.since(adoption.at) < TRANSACTION_TIMEOUT);
            let was_interrupted =
                cx.effects.any_unavailable(end.began, at) && is_disturbed(history, cx);
            (was_adopted || was_interrupted).then_some(Exception::RequestAfterEnd)
        }
        Violation::UnexpectedResponse {
            status: 481,
            method: "INVITE",
        } => is_probe_after_end(end, at, history, cx).then_some(Exception::RequestAfterEnd),
        // The early dialog has ended with its address (RFC 3261 §12.2.2).
        Violation::UnexpectedResponse {
            status: 481,
            method: "UPDATE",
        } if cx.rang_at_lost_home() => Some(Exception::FixedHomeLost),
        Violation::ForkLeft
        | Violation::Missing {
            header: "ACK of a second answer",
        } if cx.effects.was_fork_in_transit(cx.number, at - CROSSING, at) => {
            Some(Exception::HarmedMessage)
        }
        Violation::Missing {
            header: "ACK of a second answer",
        } => cx
            .effects
            .any_unavailable(end.began, at)
            .then_some(Exception::ByeBeforeAck),
        Violation::ForkLeft => was_sent_to_lost_home(end, cx).then_some(Exception::FixedHomeLost),
        // The challenge of a finished attempt is not recorded, so the ACK of its late 2xx has no credentials.
        Violation::Credentials(NO_CREDENTIALS) => {
            let was_abandoned = has_given_up(history) || history.callees.len() > 1;
            (was_abandoned && node_died_during(history, cx, at)).then_some(Exception::LateAnswer)
        }
        Violation::Missing { header: "PRACK" } if cx.rang_at_lost_home() => {
            Some(Exception::FixedHomeLost)
        }
        Violation::Missing { header: "PRACK" } if is_unrecorded => {
            node_died_during(history, cx, end.began + MARGIN)
                .then_some(Exception::EmergencyWithoutMajority)
        }
        _ => None,
    }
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

/// Whether 504 is the right response: the call reached no callee, and DNS really had no address for its target.
fn has_no_address(history: &CallHistory, cx: &Context<'_>) -> bool {
    let removes_address = |fault: &Fault| {
        matches!(fault.kind, Kind::DnsEmpty | Kind::DnsNxdomain) && overlaps(history, fault)
    };
    history.callees.is_empty()
        && cx.effects.is_misresolved(cx.number)
        && cx.plan.faults.iter().any(removes_address)
}

/// Whether a fault was under way while a call was.
fn overlaps(history: &CallHistory, fault: &Fault) -> bool {
    let began = history
        .ends()
        .map(|end| end.began)
        .min()
        .unwrap_or_default();
    let ended = history
        .ends()
        .filter_map(|end| end.ended.as_ref())
        .map(|(at, _)| *at)
        .max()
        .unwrap_or_default();
    began < fault.until + MARGIN && fault.from <= ended
}

/// Whether a node may have died during a call, before `until`.
fn node_died_during(history: &CallHistory, cx: &Context<'_>, until: Instant) -> bool {
    let kills =
        |fault: &Fault| fault.kind.kills() && fault.from <= until && overlaps(history, fault);
    cx.plan.faults.iter().any(kills)
}

/// Whether any fault other than an operator's order overlapped a call; orders interrupt no transaction.
fn is_disturbed(history: &CallHistory, cx: &Context<'_>) -> bool {
    let is_order = |kind: Kind| {
        matches!(
            kind,
            Kind::Restart
                | Kind::DrainAndResume
                | Kind::RollingUpgrade
                | Kind::MemberAdded
                | Kind::MemberRemoved
                | Kind::LimitLowered
                | Kind::Reapplication
        )
    };
    cx.plan
        .faults
        .iter()
        .any(|fault| !is_order(fault.kind) && overlaps(history, fault))
}

/// The time by which any available node had received the 2xx of a callee that timed out waiting for its ACK. Later
/// faults are no excuse.
fn answered_by(gave_up: Instant) -> Instant {
    gave_up - (TRANSACTION_TIMEOUT - MARGIN)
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

/// Whether a refusal may be justified by a failed disk or a lost quorum.
fn is_excused(end: &End, ended: Instant, cx: &Context<'_>) -> bool {
    let is_disk_fault = |fault: &Fault| {
        let disk = matches!(
            fault.kind,
            Kind::DiskFull | Kind::FsyncError | Kind::ReadError
        );
        disk && end.began < fault.until + MARGIN && fault.from < end.began + MARGIN
    };
    let was_unavailable = cx
        .node
        .is_some_and(|node| cx.effects.was_unavailable(node, end.began, ended));
    // A node that was stopped or drained, and could not hand its homes over.
    let is_stop = |fault: &&Fault| {
        let stops = matches!(fault.kind, Kind::Restart | Kind::DrainAndResume);
        stops && fault.from <= ended && end.began <= fault.until + DRAIN_MAX
    };
    let stops = cx.plan.faults.iter().filter(is_stop);
    let stuck = stops.enumerate().any(|(earlier_stops, fault)| {
        earlier_stops > 0
            || cx
                .effects
                .lacked_quorum(fault.from, fault.until + DRAIN_MAX)
    });

    was_unavailable
        || stuck
        || cx.plan.faults.iter().any(is_disk_fault)
        || cx.effects.lacked_quorum(end.began, ended)
}

/// Whether a refusal was committed but its node was lost before sending it: a caller that cancels gets 481, and the
/// callee's refusal is never acknowledged. Tolerated until a successor repeats the refusals of its home.
fn is_unsent_refusal(end: &End, ended: Instant, history: &CallHistory, cx: &Context<'_>) -> bool {
    // If an answer was acknowledged well before the CANCEL, the caller lacks a 200 and not a refusal.
    let was_connected = history.callees.last().is_some_and(|callee| {
        callee
            .answered
            .is_some_and(|at| at + TRANSACTION_TIMEOUT + MARGIN < ended)
            && !matches!(outcome(callee), Some(Outcome::TimedOut("ACK")))
    });
    let until = match outcome(end) {
        Some(Outcome::TimedOut("final after CANCEL"))
            if is_caller(end.peer.ip()) && !was_connected =>
        {
            ended
        }
        Some(Outcome::TimedOut("ACK of a refusal")) => answered_by(ended),
        _ => return false,
    };
    end.answered.is_none() && cx.effects.any_unavailable(end.began, until)
}

/// Whether a TCP peer sent a request while no node accepted its connection: the request is not retransmitted.
fn was_connection_refused(end: &End, ended: Instant, cx: &Context<'_>) -> bool {
    let variety = cx.plan.variety;
    let caller =
        (0..4).any(|index| plan::caller(index) == end.peer && variety.is_caller_over_tcp(index));
    let callee =
        (0..4).any(|index| plan::callee(index) == end.peer && variety.is_callee_over_tcp(index));
    (caller || callee) && cx.effects.was_refused(end.peer.ip(), end.began, ended)
}

/// Whether a call's home was lost as the callee's second fork answered, just after the first: that 2xx reaches no node,
/// and the successor knows only the winning answer.
fn was_sent_to_lost_home(end: &End, cx: &Context<'_>) -> bool {
    let lost = |at: Instant| cx.effects.any_unavailable(at, at + CROSSING);
    let is_unavailable = |at: Instant| {
        cx.node
            .is_some_and(|node| cx.effects.was_unavailable(node, at, at + CROSSING))
    };
    end.answered
        .is_some_and(|at| (cx.adoption.is_some() && lost(at)) || is_unavailable(at))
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

/// Whether a pending re-INVITE got 487 because the other end hung up (RFC 3261 §15.1.2).
fn was_pending(status: u16, end: &End, at: Instant, history: &CallHistory) -> bool {
    status == 487 && others_ended(end, history).any(|ended| ended <= at + CROSSING)
}

/// Whether a probe crossed the other end's BYE, or followed it after the loss of the node that still had to send this
/// end a BYE (it was waiting for an ACK, RFC 3261 §15).
fn is_probe_after_end(end: &End, at: Instant, history: &CallHistory, cx: &Context<'_>) -> bool {
    others_ended(end, history).any(|ended| {
        let crossed = ended.since(at).max(at.since(ended)) < CROSSING + cx.delay();
        // It may have retransmitted its BYE to a lost home until the transaction timed out.
        let sent_at = if ended < at {
            ended
        } else {
            end.began.max(ended - TRANSACTION_TIMEOUT)
        };
        let was_not_received =
            ended.since(at) < TRANSACTION_TIMEOUT && cx.effects.any_unavailable(sent_at, at);
        crossed || was_not_received && is_disturbed(history, cx)
    })
}

/// Whether ACK and BYE left together, since the caller had given up meanwhile, and came the other way round; or the ACK
/// came due while its node had no lease, and the callee's next copy of its answer was too late to ask for it.
fn is_bye_before_ack(end: &End, history: &CallHistory, cx: &Context<'_>) -> bool {
    let Some((at, Outcome::TimedOut("ACK before BYE"))) = &end.ended else {
        return false;
    };
    has_given_up(history) || cx.effects.any_unavailable(end.began, *at) || !cx.delay().is_zero()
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

/// Whether an end of an adopted call timed out on the lost home: a callee awaiting an ACK, or either end awaiting the
/// response to a request sent as the home was lost, or at any later time if its party forbids re-INVITEs.
fn is_lost(end: &End, cx: &Context<'_>) -> bool {
    let (Some(adoption), Some((at, Outcome::TimedOut(what)))) = (cx.adoption, &end.ended) else {
        return false;
    };
    let variety = cx.plan.variety;
    let forbids = if is_caller(end.peer.ip()) {
        variety.trunk_forbids
    } else {
        variety.gateways_forbid
    };
    // The request was sent 64·T1 before the timeout.
    let is_overdue = *at > adoption.at + TRANSACTION_TIMEOUT + MARGIN;
    match *what {
        "ACK" | "ACK of a refusal" => !adoption.answered,
        "answer to BYE" | "answer to re-INVITE" => !is_overdue || forbids,
        _ => forbids,
    }
}

/// Whether the call stayed on a stopping node until its drain timed out, because a party forbids the re-INVITE that
/// would move it.
fn is_stuck_on_stopping_node(cx: &Context<'_>) -> bool {
    let forbids = cx.plan.variety.trunk_forbids || cx.plan.variety.gateways_forbid;
    let stops = cx
        .plan
        .faults
        .iter()
        .any(|fault| matches!(fault.kind, Kind::Restart | Kind::RollingUpgrade));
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
        let is_first_over = ended(first).is_some_and(|at| at <= second.began + transit);
        let is_second_over = ended(second).is_some_and(|at| at <= first.began + transit);
        !is_first_over && !is_second_over
    })
}

/// The text of a callee's violation for an ACK without credentials.
const NO_CREDENTIALS: &str = "the ACK has none";
/// Time for which a stopping node tries to hand its homes over.
const DRAIN_MAX: Duration = Duration::from_secs(20);
/// Two messages within this time may have crossed.
const CROSSING: Duration = Duration::from_millis(200);
const JITTER: Duration = Duration::from_millis(5);
/// How long before or after a fault its effects may show.
const MARGIN: Duration = Duration::from_secs(3);
/// 64·T1.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(32);
