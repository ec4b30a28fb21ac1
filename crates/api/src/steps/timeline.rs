//! Merges a CDR's attempts, keys and visits to queues into one list.

use call::HangupBy;
use machine::museum::planted;

use super::source::{Attempt, Source, Time, Visit};
use super::{CallStep, StepKind, StepResult};

/// All steps, oldest first.
pub(super) fn steps(source: &Source) -> Vec<CallStep> {
    let answered_at = answer_of_target(source);
    let mut steps = of_attempts(source, answered_at);
    for visit in &source.queues {
        insert_visit(&mut steps, visit);
    }
    // A bot has the call until something else happens.
    let mut next_at = answered_at.or(source.ended_at);
    for step in steps.iter_mut().rev() {
        if step.kind == StepKind::Bot {
            step.duration_ms = Time::between(step.at, next_at);
        }
        next_at = step.at;
    }
    if answered_at.is_some() {
        let last = source.attempts.last();
        steps.push(CallStep {
            duration_ms: Time::between(answered_at, source.transferred_at.or(source.ended_at)),
            name: last.and_then(|attempt| attempt.member.clone()),
            target: last.map(|attempt| attempt.target.clone()),
            ..CallStep::new(StepKind::Talk, answered_at)
        });
    }
    steps
}

/// Adds the pauses of takeovers, each after the steps that began before it. They decide nothing about the outcome.
pub(super) fn with_takeovers(mut steps: Vec<CallStep>, source: &Source) -> Vec<CallStep> {
    for pause in source.pauses() {
        let at = source.started_at.map(|start| start.plus_ms(pause.from_ms));
        let before = steps.iter().rposition(|step| step.at <= at);
        let step = CallStep {
            duration_ms: Some(pause.until_ms.saturating_sub(pause.from_ms)),
            name: Some(pause.seq.to_string()),
            ..CallStep::new(StepKind::Takeover, at)
        };
        steps.insert(before.map_or(0, |index| index + 1), step);
    }
    steps
}

/// When a target other than a flow or a bot answered. Only that of the last attempt can have.
fn answer_of_target(source: &Source) -> Option<Time> {
    let answered_at = source.answered_at?;
    if source.queues.last().is_some_and(|visit| !visit.is_left()) {
        return None;
    }
    let Some(last) = source.attempts.last() else {
        return Some(answered_at);
    };
    if last.is_join() {
        return last.ended_at;
    }
    let has_application = source
        .attempts
        .iter()
        .any(|attempt| matches!(attempt.kind(), Some(StepKind::Flow | StepKind::Bot)));
    let precedes_answer = last.started_at <= source.answered_at;
    if precedes_answer && !has_application {
        return Some(answered_at);
    }
    if planted("ringing-counts-as-answered")
        && last.kind() == Some(StepKind::Ring)
        && is_cut_short(source, last)
    {
        return last.ended_at;
    }
    if last.kind() != Some(StepKind::Ring)
        || last.status? >= 300
        || source.reason == call::reason::FLOW_IS_OVER
    {
        return None;
    }
    // Before version 17, an attempt that still rings at the end of the call has the call's status and end.
    let is_first_answer = precedes_answer && last.ended_at == source.answered_at;
    if last.ended_at == source.ended_at && !is_first_answer {
        return None;
    }
    last.ended_at
}

/// The attempts and the keys, oldest first.
fn of_attempts(source: &Source, answered_at: Option<Time>) -> Vec<CallStep> {
    let mut steps = Vec::new();
    let mut at = None;
    let mut attempts = source.attempts.iter().peekable();
    while let Some(mut attempt) = attempts.next() {
        // They stay in order if a node whose clock is behind takes the call over.
        at = attempt.started_at.max(at);
        while let Some(next) = attempts.next_if(|next| attempt.is_repeated_by(next)) {
            attempt = next;
        }
        let Some(kind) = attempt.kind() else { continue };
        let mut step = of_attempt(attempt, kind, at);
        if kind == StepKind::Ring && is_cancelled_by_queue(source, attempt) {
            step.result = Some(StepResult::Cancelled);
            step.status = None;
        }
        if attempts.peek().is_none() {
            if answered_at.is_some() {
                step.duration_ms = Time::between(at, answered_at);
                step.result = Some(StepResult::Answered);
                step.status = None;
            } else if is_cut_short(source, attempt) {
                step.result = (kind == StepKind::Ring).then_some(StepResult::Cancelled);
                step.status = None;
            }
        }
        steps.push(step);
        steps.extend(attempt.keys.iter().map(|key| CallStep {
            name: key.key.clone(),
            result: Some(key.result),
            ..CallStep::new(StepKind::Key, at.max(Some(key.at)))
        }));
    }
    steps.sort_by_key(|step| step.at);
    steps
}

fn of_attempt(attempt: &Attempt, kind: StepKind, at: Option<Time>) -> CallStep {
    let mut step = CallStep::new(kind, at);
    if let Some(flow) = attempt.flow() {
        step.name = Some(flow.to_owned());
    } else {
        step.name = attempt.member.clone().or_else(|| attempt.gateway.clone());
        step.target = Some(attempt.target.clone());
        step.duration_ms = Time::between(attempt.started_at, attempt.ended_at);
    }
    // A flow or a look-up that passes the call on has 200 or 302, which is no result.
    if let Some(status) = attempt.status
        && (kind == StepKind::Ring || status >= 400)
    {
        step.result = Some(StepResult::of_status(status));
        step.status = (status >= 300).then_some(status);
    }
    step
}

/// Whether an order or `max_wait` has taken the caller from the queue that made this attempt.
fn is_cancelled_by_queue(source: &Source, attempt: &Attempt) -> bool {
    attempt.status == Some(487)
        && source
            .queues
            .iter()
            .rfind(|visit| Some(visit.joined_at) <= attempt.started_at)
            .is_some_and(|visit| visit.outcome == Some(StepResult::Overflowed))
}

/// Whether the call has ended before its last attempt had a result.
fn is_cut_short(source: &Source, last: &Attempt) -> bool {
    match last.status {
        Some(487) if source.sip_status < 300 => last.ended_at == source.ended_at,
        Some(487) => source.sip_status == 487 && source.hangup_by != Some(HangupBy::Callee),
        Some(..300) => {
            last.ended_at == source.ended_at && source.reason != call::reason::FLOW_IS_OVER
        }
        _ => false,
    }
}

/// Within one millisecond, a queue follows its flow, a key or another queue, and precedes its targets.
fn insert_visit(steps: &mut Vec<CallStep>, visit: &Visit) {
    let at = Some(visit.joined_at);
    let precedes = |step: &CallStep| match step.kind {
        StepKind::Key | StepKind::Queue => step.at <= at,
        StepKind::Flow if step.name.as_ref() == Some(&visit.flow) => step.at <= at,
        _ => step.at < at,
    };
    let index = steps.iter().rposition(precedes).map_or(0, |last| last + 1);
    let step = CallStep {
        duration_ms: visit.outcome.is_some().then_some(visit.wait_ms),
        name: Some(visit.name().to_owned()),
        result: visit.outcome,
        ..CallStep::new(StepKind::Queue, at)
    };
    steps.insert(index, step);
}
