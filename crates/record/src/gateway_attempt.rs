//! Classifies the attempts of a call at gateways, for ASR, ACD and PDD.

use machine::WallTime;
use trunk::Name;

use crate::HangupBy;
use crate::cdr::{Cdr, CdrAttempt};

/// One INVITE to a gateway, and its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GatewayAttempt<'a> {
    /// The gateway.
    pub gateway: &'a Name,
    /// The trunk that dialled or forwarded the call.
    pub trunk: Option<&'a Name>,
    /// The result.
    pub result: AttemptResult,
    /// The final status.
    pub status: u16,
    /// When the INVITE was sent.
    pub started_at: WallTime,
    /// PDD: the time until the first 18x or the 2xx, if there was one.
    pub delay_ms: Option<u64>,
    /// The time until it timed out or was given up, if it had not rung.
    pub silence_ms: Option<u64>,
    /// The time from the answer to the end of the call; 0 without an answer.
    pub duration_ms: u64,
    /// Whether the next attempt went to the same gateway.
    pub is_repeated: bool,
    /// Whether a later gateway reached the callee.
    pub is_reached_elsewhere: bool,
}

/// The result of an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AttemptResult {
    /// A 2xx.
    Answered,
    /// The callee is busy or declines.
    Busy,
    /// The callee is unavailable, or it rang until a timeout.
    NoAnswer,
    /// The caller or this cluster gave it up.
    Cancelled,
    /// The number or the request is wrong.
    Rejected,
    /// The carrier failed.
    Failed,
}

impl AttemptResult {
    /// Its label in metrics.
    pub const fn word(self) -> &'static str {
        match self {
            AttemptResult::Answered => "answered",
            AttemptResult::Busy => "busy",
            AttemptResult::NoAnswer => "no_answer",
            AttemptResult::Cancelled => "cancelled",
            AttemptResult::Rejected => "rejected",
            AttemptResult::Failed => "failed",
        }
    }
}

impl Cdr {
    /// The attempts at gateways. Redirects, and INVITEs that were repeated with credentials or another session interval,
    /// are left out. The record of a forwarded leg has none, because the call's own record has them.
    pub fn gateway_attempts(&self) -> impl Iterator<Item = GatewayAttempt<'_>> {
        let count = if self.is_forward() {
            0
        } else {
            self.attempts.len()
        };
        (0..count).filter_map(|at| self.gateway_attempt(at))
    }

    fn gateway_attempt(&self, at: usize) -> Option<GatewayAttempt<'_>> {
        let (attempt, later) = self.attempts.get(at..)?.split_first()?;
        let gateway = attempt.gateway.as_ref()?;
        let status = attempt.status?;
        let is_repeated = later
            .first()
            .is_some_and(|next| next.gateway.as_ref() == Some(gateway));
        if status / 100 == 3 || (is_repeated && matches!(status, 401 | 407 | 422 | 488)) {
            return None;
        }
        let elsewhere = later.iter().filter(|attempt| {
            attempt
                .gateway
                .as_ref()
                .is_some_and(|other| other != gateway)
        });
        let mut statuses = elsewhere
            .filter(|attempt| !self.is_given_up(attempt))
            .filter_map(|attempt| attempt.status);
        let is_reached_elsewhere = statuses.clone().any(|status| status < 300 || status == 486);
        let ended_at = attempt.ended_at.unwrap_or(self.ended_at);
        let waited_ms = between(attempt.started_at, ended_at);
        // Only the first 18x of a call is recorded, and none after a flow has answered.
        let knows_ringing = [self.ringing_at, self.answered_at]
            .into_iter()
            .flatten()
            .all(|at| at >= attempt.started_at);
        let has_rung =
            attempt.ringing_at.is_some() || (!knows_ringing && waited_ms > RINGS_AFTER_MS);
        let result = match status {
            _ if self.is_given_up(attempt) => AttemptResult::Cancelled,
            ..300 => AttemptResult::Answered,
            486 | 600 => AttemptResult::Busy,
            // The codecs that were offered are not the carrier's choice.
            415 | 488 | 606 => AttemptResult::Rejected,
            408 | 480 | 487 | 603 if has_rung => AttemptResult::NoAnswer,
            _ if is_reached_elsewhere => AttemptResult::Failed,
            _ if statuses.any(|status| matches!(status, 404 | 410 | 484 | 485 | 604)) => {
                AttemptResult::Rejected
            }
            480 => AttemptResult::NoAnswer,
            603 => AttemptResult::Busy,
            401..=403 | 407 | 408 | 500..600 => AttemptResult::Failed,
            _ => AttemptResult::Rejected,
        };
        let answered_at = (result == AttemptResult::Answered).then_some(ended_at);
        let progress_at = if knows_ringing {
            attempt.ringing_at.or(answered_at)
        } else {
            attempt.ringing_at
        };
        let is_silent =
            knows_ringing && !has_rung && (result == AttemptResult::Cancelled || status == 408);
        Some(GatewayAttempt {
            gateway,
            trunk: attempt.forwarded_by.as_ref().or(self.trunk.as_ref()),
            result,
            status,
            started_at: attempt.started_at,
            delay_ms: progress_at.map(|at| between(attempt.started_at, at)),
            silence_ms: is_silent.then_some(waited_ms),
            duration_ms: answered_at.map_or(0, |at| between(at, self.ended_at)),
            is_repeated,
            is_reached_elsewhere,
        })
    }

    /// Whether the status of an attempt is ours, and not the gateway's.
    fn is_given_up(&self, attempt: &CdrAttempt) -> bool {
        // A node that takes over a ringing call may end its attempt with 503.
        if attempt.status == Some(503) && self.node_start != self.node_end {
            return true;
        }
        // An attempt that is open at the end of the call has the call's status, or 487 if a flow has answered.
        let is_open = self
            .attempts
            .last()
            .is_some_and(|last| std::ptr::eq(last, attempt))
            && attempt.ended_at == Some(self.ended_at)
            && (attempt.status == Some(self.sip_status)
                || (attempt.status == Some(487) && self.answered_at.is_some()));
        match self.answered_at {
            // A flow answered before this attempt began.
            Some(answered_at) => is_open && answered_at < self.ended_at,
            None => is_open && self.hangup_by != HangupBy::Callee,
        }
    }
}

fn between(from: WallTime, until: WallTime) -> u64 {
    u64::try_from(until.0.saturating_sub(from.0)).unwrap_or(0)
}

/// An attempt whose 18x would not be recorded is taken to have rung after this time.
const RINGS_AFTER_MS: u64 = 10_000;

#[cfg(test)]
mod tests {
    use trunk::Party;

    use super::*;
    use crate::id::{CallId, NodeId};
    use crate::{Facts, InviteKey, Refuse};

    /// A call whose attempts take 3 s each, written as `a 503, b 180 200`. It ends with the last, or a minute after a 200.
    fn call(attempts: &str, hangup_by: HangupBy) -> Cdr {
        let refuse = Refuse {
            key: InviteKey {
                dialog: 1,
                branch: 1,
            },
            party: Party::Trunk {
                name: Name::new("pbx").unwrap(),
                account: None,
            },
            tenant: None,
            facts: Facts::default(),
            started_at: WallTime(0),
            status: 0,
            reason: String::new(),
            proof: None,
        };
        let mut cdr = Cdr {
            hangup_by,
            ..Cdr::refused(CallId(1), &refuse, NodeId(1))
        };
        for text in attempts.split(", ") {
            let words: Vec<&str> = text.split(' ').collect();
            let at = cdr.ended_at.0;
            cdr.sip_status = words.last().unwrap().parse().unwrap();
            cdr.ended_at = WallTime(at + 3_000);
            cdr.attempts.push(CdrAttempt {
                target: "".into(),
                status: Some(cdr.sip_status),
                started_at: WallTime(at),
                ended_at: Some(cdr.ended_at),
                gateway: Name::new(words[0]).ok(),
                ringing_at: words.contains(&"180").then_some(WallTime(at + 1_000)),
                forwarded_by: None,
                keys: None,
                member: None,
            });
        }
        if cdr.sip_status == 200 {
            cdr.answered_at = Some(cdr.ended_at);
            cdr.ended_at = WallTime(cdr.ended_at.0 + 60_000);
        }
        cdr
    }

    fn results(cdr: &Cdr) -> String {
        cdr.gateway_attempts()
            .map(|attempt| attempt.result.word())
            .collect::<Vec<_>>()
            .join(" ")
    }

    #[test]
    fn only_faults_of_the_carrier_are_failures() {
        for (attempts, expected) in [
            ("a 503, b 180 200", "failed answered"),
            ("a 408, b 486", "failed busy"),
            ("a 403", "failed"),
            ("a 407, a 407", "failed"),
            ("a 407, a 422, a 200", "answered"),
            ("a 302, b 200", "answered"),
            ("a 180 408", "no_answer"),
            ("a 480", "no_answer"),
            ("a 603", "busy"),
            ("a 404", "rejected"),
            ("a 488, b 200", "rejected answered"),
            // The second carrier shows whether the number exists.
            ("a 503, b 404", "rejected rejected"),
            ("a 404, b 200", "failed answered"),
        ] {
            assert_eq!(
                results(&call(attempts, HangupBy::Callee)),
                expected,
                "{attempts}"
            );
        }
    }

    #[test]
    fn an_attempt_that_the_caller_or_the_cluster_ends_is_cancelled() {
        assert_eq!(
            results(&call("a 503, b 487", HangupBy::Caller)),
            "failed cancelled"
        );
        assert_eq!(results(&call("a 503", HangupBy::System)), "cancelled");
        let taken_over = Cdr {
            node_end: NodeId(2),
            ..call("a 503, b 200", HangupBy::Caller)
        };
        assert_eq!(results(&taken_over), "cancelled answered");
        // The caller hangs up in a flow, while the gateway rings.
        let mut in_flow = Cdr {
            answered_at: Some(WallTime(0)),
            ended_at: WallTime(3_000),
            ..call("a 180 200", HangupBy::Caller)
        };
        assert_eq!(results(&in_flow), "cancelled");
        in_flow.attempts[0].status = Some(487);
        assert_eq!(results(&in_flow), "cancelled");
    }

    #[test]
    fn pdd_and_duration_are_those_of_the_attempt_and_a_forwarded_leg_counts_once() {
        let times = |attempts| {
            let cdr = call(attempts, HangupBy::Caller);
            cdr.gateway_attempts()
                .map(|attempt| (attempt.delay_ms, attempt.duration_ms))
                .collect::<Vec<_>>()
        };
        assert_eq!(
            times("a 503, b 180 200"),
            [(None, 0), (Some(1_000), 60_000)]
        );
        assert_eq!(times("a 200"), [(Some(3_000), 60_000)]);
        let leg = Cdr {
            id: CallId(1).forwarded(),
            linked: Some(CallId(1)),
            ..call("a 200", HangupBy::Caller)
        };
        assert_eq!(results(&leg), "");
    }
}
