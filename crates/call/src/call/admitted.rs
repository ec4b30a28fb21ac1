//! The outcome of a call's admission: it begins to call its first target, or refuses its caller.

use machine::museum::planted;
use record::{HangupBy, Outcome};

use crate::base::call_context::{CallState, CallTimer};
use crate::base::io::{Event, Findings};
use crate::call::Call;
use crate::dialogs::attempt::failure_response::FailureResponse;
use crate::wire::reject;
use crate::wire::reject::LocalResponse;

impl Call {
    /// Handles the outcome of `Admit`.
    pub(super) fn admitted(&mut self, outcome: Outcome) {
        let Call {
            cx,
            invitation: Some(invitation),
            dialer: Some(dialer),
            ..
        } = self
        else {
            debug_assert!(
                false,
                "a call has its INVITE and its dialer until it is admitted"
            );
            return;
        };
        // The call of an earlier copy may have been refused, at this node or another.
        let first = match outcome {
            _ if planted("refusal-with-two-tags") => None,
            Outcome::Limited(_) | Outcome::Refused(_) => {
                let decided = cx.context().calls.decided_call(&dialer.admit().key);
                decided.filter(|call| *call != cx.id())
            }
            _ => None,
        };
        let refusal = match outcome {
            Outcome::Target(target) => return self.begin_calling(target),
            Outcome::Member(target, member) => {
                dialer.assign_member(target, member);
                return self.begin_calling(target);
            }
            Outcome::Limited(limited) => {
                let refusal = dialer.limited(cx, &limited);
                if first.is_none() {
                    cx.report(Event::Refused(refusal.status));
                }
                refusal
            }
            Outcome::Merged => reject::merged(),
            Outcome::Refused(status) => LocalResponse::new(status, "said before"),
            Outcome::Duplicate(_) if planted("copy-answered") => reject::merged(),
            // Its nonce was used by another INVITE meanwhile. No call and no record: it may authenticate again.
            Outcome::Replayed => reject::replayed(invitation.challenge()),
            // Another call has this INVITE, or the home is another node's: send nothing.
            Outcome::Duplicate(_) | Outcome::Stale | Outcome::Done => return self.end_silently(),
        };
        if let Some(first) = first
            && invitation.failure().is_none()
        {
            // The ACK names the first call, so it would not stop retransmissions here. Each copy of the INVITE gets one
            // response instead, as from a stateless server (RFC 3261 §8.2.7).
            invitation.refuse_as(cx, first, refusal);
            return self.end_silently();
        }
        self.refused(Some(refusal));
    }

    fn begin_calling(&mut self, target: u16) {
        let Call {
            cx,
            invitation: Some(invitation),
            ..
        } = self
        else {
            debug_assert!(false, "a call has its INVITE until it is admitted");
            return;
        };
        cx.timers().clear(CallTimer::Uncommitted);
        cx.report(Event::Admitted);
        cx.enter(CallState::Trying);
        cx.propose_first_events();
        if let Some(failure) = invitation.failure() {
            // The commit was overdue, and the caller has been sent a failure response.
            let status = failure.status();
            let reason = failure.reason();
            cx.await_commit();
            return self.end(status, reason.into(), HangupBy::System, None);
        }
        invitation.send_provisional(cx, 100);
        let postponed = self.postponed.take();
        if invitation.is_cancelled() {
            // The CANCEL overtook the commit: no INVITE goes out at all (RFC 3261 §9.2).
            return self.end_as_cancelled();
        }
        if let Some(hangup) = postponed {
            return self.end_unanswered(
                FailureResponse::Local(LocalResponse::new(503, hangup.reason)),
                hangup.by,
            );
        }
        // After slow lookups, the first attempt starts when their results are committed.
        if let Some(dialer) = &mut self.dialer
            && dialer.look_up(cx, |lookup| lookup.admitted(target))
        {
            return;
        }
        self.start_attempt(target);
    }

    /// Takes the results of slow lookups about the caller.
    pub(super) fn found(&mut self, findings: Findings) {
        if let Some(dialer) = &mut self.dialer {
            dialer.look_up(&mut self.cx, |lookup| lookup.found(findings));
        }
    }

    /// These results are committed. The call may have ended meanwhile.
    pub(super) fn identified(&mut self, target: u16) {
        if self.cx.is_trying() {
            self.cx.timers().clear(CallTimer::Uncommitted);
            self.start_attempt(target);
        }
    }

    /// Sends the refusal of a call that was not admitted: this one, or the one that `Refuse` has committed.
    pub(super) fn refused(&mut self, refusal: Option<LocalResponse>) {
        let Call {
            cx,
            media,
            invitation: Some(invitation),
            ..
        } = self
        else {
            debug_assert!(false, "a call has its INVITE until it is refused");
            return;
        };
        cx.timers().clear(CallTimer::Uncommitted);
        cx.enter(CallState::Over);
        media.release(cx);
        match refusal {
            Some(refusal) => invitation.decide(FailureResponse::Local(refusal)),
            None => {
                if let Some(failure) = invitation.failure() {
                    cx.report(Event::Refused(failure.status()));
                }
            }
        }
        invitation.send_failure(cx);
    }
}
