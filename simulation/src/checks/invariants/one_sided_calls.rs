//! I-44: no call that one end has left stays up at the other.

use std::time::Duration;

use machine::Instant;
use peer::Outcome;

use crate::checks::oracle::Oracle;
use crate::parties::peers::{CallHistories, CallHistory, End};
use crate::world::fault::{Effects, Exception};
use crate::world::plan::{Plan, node_at};

const LEFT: &str = "I-44 a call that one end has left ends at the other";

/// Judges all calls by the account of their ends, when all should be over.
pub fn judge(
    oracle: &Oracle,
    at: Instant,
    histories: &CallHistories,
    effects: &Effects,
    plan: &Plan,
) {
    for (number, history) in &histories.calls {
        let Some((end, from, until)) = lingering_end(history, at) else {
            continue;
        };
        if until.since(from) <= BYE_WITHIN + effects.delay(*number) {
            continue;
        }
        // A BYE waits for a takeover, and then for its next retransmission.
        let is_delayed = effects.was_node_lost_near(from) || effects.must_find_hang_up(*number);
        if is_delayed && until.since(from) <= FOUND_WITHIN {
            continue;
        }
        let exception = if may_be_uncommitted(*number, history, effects, plan) {
            Some(Exception::EmergencyWithoutMajority)
        } else if effects.must_find_hang_up(*number) {
            // A lost connection delays a hang-up only until the cluster has probed the peer.
            effects.storm(until - FOUND_WITHIN, until)
        } else if history
            .ends()
            .any(|end| effects.was_call_refused(*number, end.peer.ip(), from, until))
        {
            Some(Exception::FixedHomeLost)
        } else {
            // After a storm or a loss, one timeout must be enough.
            effects.exception(*number, from.max(until - BYE_TIMEOUT), until)
        };
        if effects.excuses(*number, exception) {
            continue;
        }
        let ms = until.since(from).as_millis();
        oracle.found(
            at,
            LEFT,
            format!(
                "call #{number}: {} stays up for {ms} ms{}",
                end.peer,
                super::call_outcomes::circumstances(history, effects)
            ),
        );
    }
}

/// Whether a node may have carried an emergency call without a commit: it ends with the node, and gets no BYE.
pub(super) fn may_be_uncommitted(
    number: u32,
    history: &CallHistory,
    effects: &Effects,
    plan: &Plan,
) -> bool {
    let mut placed = plan.calls.iter();
    let may_be_alone = placed.any(|call| {
        call.number == number && (node_at(call.to).is_some() || plan.keeps_floating().is_some())
    });
    plan.variety.is_emergency(number)
        && may_be_alone
        && history.ends().any(|end| {
            effects.any_unavailable(end.began, end.answered.unwrap_or(end.began) + BYE_WITHIN)
        })
}

/// An end that was answered and stayed up for long after the other had left; since when, and until when.
fn lingering_end(history: &CallHistory, at: Instant) -> Option<(&End, Instant, Instant)> {
    let answered = |end: &&End| end.answered.is_some();
    let caller = history.caller.as_ref().filter(answered)?;
    let callee = history.callees.iter().find(answered)?;
    let left_at = |end: &End| match &end.ended {
        // It has left when it sent the BYE.
        Some((timed_out, Outcome::TimedOut("answer to BYE"))) => *timed_out - BYE_TIMEOUT,
        Some((ended, _)) => *ended,
        None => at,
    };
    let (first, last) = if left_at(caller) < left_at(callee) {
        (caller, callee)
    } else {
        (callee, caller)
    };
    (left_at(last).since(left_at(first)) > BYE_WITHIN)
        .then(|| (last, left_at(first), left_at(last)))
}

/// A BYE goes through at once; one that is challenged, a little later.
const BYE_WITHIN: Duration = Duration::from_secs(2);
/// A peer whose BYE was lost with its connection is probed within this time after the last fault.
const FOUND_WITHIN: Duration = Duration::from_secs(5);
/// 64·T1.
const BYE_TIMEOUT: Duration = Duration::from_secs(32);

#[cfg(test)]
mod tests {
    use peer::{Agent, Destination, Flow, Local, Mix, NoMedia, Transport};

    use super::*;

    #[test]
    fn i44_an_end_that_stays_up_alone_is_found() {
        let at = |ms| Instant::ZERO + Duration::from_millis(ms);
        let peer = ([10, 0, 1, 1], 5060).into();
        let mut agent = Agent::new(
            Local::new(Transport::Udp, peer, 1, true),
            Mix::default(),
            machine::Rng::from_u64(1),
            Box::new(NoMedia(peer)),
        );
        let to = Destination {
            flow: Flow::Datagram(peer),
            uri: "sip:a@10.0.0.1".into(),
            user: "a".into(),
        };
        let call = agent.place(at(0), at(0), to);
        let end = |ended| {
            End::of(
                peer,
                call,
                (at(0), Some(at(1)), Some((at(ended), Outcome::Completed))),
            )
        };
        let history = |caller, callee| CallHistory {
            caller: Some(end(caller)),
            callees: vec![end(callee)],
        };
        assert!(lingering_end(&history(5_000, 5_010), at(9_000)).is_none());
        let left = history(5_000, 9_000);
        let found = lingering_end(&left, at(9_000)).map(|(_, from, until)| (from, until));
        assert_eq!(found, Some((at(5_000), at(9_000))));

        let mut unanswered = history(0, 9_000);
        unanswered.caller.as_mut().unwrap().ended =
            Some((at(37_000), Outcome::TimedOut("answer to BYE")));
        let found = lingering_end(&unanswered, at(40_000)).map(|(_, from, until)| (from, until));
        assert_eq!(found, Some((at(5_000), at(9_000))));
    }
}
