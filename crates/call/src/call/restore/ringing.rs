//! Continues a call that is not answered yet.

use machine::ClusterTime;
use machine::museum::planted;
use record::reason::{NO_PORTS, NODE_LOST};
use record::{Attempt, AttemptEnd, CallRecord, CdrEvent, HangupBy, Progress, suspension};

use crate::base::call_context::Waiting;
use crate::call::Call;
use crate::dialogs::attempt::failure_response::FailureResponse;
use crate::flow::application::Application;
use crate::flow::ivr::IvrEvent;
use crate::media::restored_ports::RestoredPorts;
use crate::setup::dialer::call_anew;
use crate::wire::reject::LocalResponse;

impl Call {
    /// Resumes the last attempt if that is possible, and else cancels it.
    pub(super) fn restore_ringing(
        &mut self,
        time: ClusterTime,
        record: &CallRecord,
        early: &[Progress],
        cancelled: bool,
        ports: RestoredPorts,
    ) {
        if let Some(dialer) = &mut self.dialer {
            dialer.restore(record);
        }
        // Earlier callees are released in every case below.
        self.dialogs.restore_dismissals(&mut self.cx, record);
        let has_rung = early.iter().any(|known| known.attempt == record.attempt);
        if !has_rung && !cancelled && self.is_suspended(record) {
            // The INVITE may never have left, and must not leave now.
            self.dialogs.cancel_previous_invite(&mut self.cx, record);
            self.end_as_unavailable(suspension::REASON);
        } else if self.has_lost_an_address(record) || ports != RestoredPorts::Recorded {
            // The INVITE is resent unchanged, so it needs the same address and ports.
            self.media.advance_versions(record, time);
            let goes_on = !cancelled && ports != RestoredPorts::Unavailable;
            if goes_on && self.cx.context().has_entry_of(record) {
                self.restore_with_same_target(time, record);
            } else {
                self.restore_with_next_target(time, record, cancelled, ports);
            }
        } else {
            self.resume_ringing(time, record, early, cancelled);
            // Only now, because the versions depend on the early sessions that were just restored.
            self.media.advance_versions(record, time);
            self.keep_ringing(time, record);
        }
    }

    /// Whether the INVITE to the callee names a SIP or media address that the call no longer has.
    fn has_lost_an_address(&self, record: &CallRecord) -> bool {
        let has_moved = self.cx.is_from_another_home(record);
        if record.admit.carried_in.is_none() {
            return has_moved;
        }
        !self.cx.context().has_entry_of(record) || (has_moved && record.admit.ports.is_some())
    }

    fn resume_ringing(
        &mut self,
        time: ClusterTime,
        record: &CallRecord,
        early: &[Progress],
        cancelled: bool,
    ) {
        self.application = if cancelled {
            None
        } else {
            Application::restore(&self.cx, record, time).map(Box::new)
        };
        if self
            .application
            .as_ref()
            .is_some_and(|application| !application.is_connecting())
        {
            self.check_restored_ringing(false);
            return self.run(|runner| runner.receive(IvrEvent::Begun));
        }
        if let (Some(application), Some(dialer)) = (&self.application, &mut self.dialer) {
            application.configure(&mut self.cx, dialer);
        }
        let last_progress = early
            .iter()
            .rfind(|progress| progress.attempt == record.attempt);
        let early_dialog = last_progress.map(|progress| &progress.dialog);
        let is_ringing = early_dialog.is_some();
        self.dial(|dialer, cx, media| dialer.resume(cx, media, record, early_dialog, is_ringing));
        if let Some(mut ringing) = self.ringing() {
            ringing.restore(record, early);
        }
        if cancelled {
            self.cancel_attempt();
            self.finish_cancel();
        }
        self.check_restored_ringing(is_ringing);
    }

    /// Continues a spread call that has lost only its ports. The callee's media would go there, so its INVITE is
    /// cancelled, and it is called again. A flow keeps its step, and the caller its place in a queue.
    fn restore_with_same_target(&mut self, time: ClusterTime, record: &CallRecord) {
        self.application = Application::restore(&self.cx, record, time).map(Box::new);
        let Call {
            cx,
            media,
            dialogs,
            application,
            invitation: Some(invitation),
            dialer: Some(dialer),
            ..
        } = self
        else {
            return;
        };
        let (Some(target), Some(last)) = (record.target(), record.attempts.last()) else {
            return self.end_as_unavailable(NODE_LOST);
        };
        let local = cx.home_address(invitation.flow());
        if let Some(application) = application {
            if !application.is_connecting() {
                media.propose_ports(cx, local, Waiting::Lazy);
                return self.run(|runner| runner.receive(IvrEvent::Begun));
            }
            application.configure(cx, dialer);
        }
        dialogs.cancel_previous_invite(cx, record);
        let ended = AttemptEnd {
            status: 503,
            at: cx.wall(),
        };
        let mut next = Attempt::plain(cx.attempts(), last.target, ended);
        // A flow, a group or a look-up has sent no INVITE, and simply begins again.
        if !target.is_application() {
            call_anew(cx, target, &mut next);
        }
        // In one batch with the attempt, as for the next target.
        media.propose_ports(cx, local, Waiting::Lazy);
        dialer.propose(cx, next);
    }

    /// Continues a ringing call that has lost its address or its ports with the next target, or ends it.
    ///
    /// The callee's responses or media would go there. So the old INVITE is cancelled, and the next target rings, or the
    /// caller gets 503. The caller's INVITE is answered from this home: a response needs only its Via (RFC 3261 §18.2.2).
    fn restore_with_next_target(
        &mut self,
        time: ClusterTime,
        record: &CallRecord,
        cancelled: bool,
        ports: RestoredPorts,
    ) {
        let Call {
            cx,
            media,
            dialogs,
            application,
            invitation: Some(invitation),
            dialer: Some(dialer),
            ..
        } = self
        else {
            return;
        };
        let local = cx.home_address(invitation.flow());
        if planted("rehomed-before-the-attempt") {
            media.propose_ports(cx, local, Waiting::Lazy);
        }
        dialogs.cancel_previous_invite(cx, record);
        if cancelled {
            return self.end_as_cancelled();
        }
        if ports == RestoredPorts::Unavailable {
            return self.end_as_unavailable(NO_PORTS);
        }
        let target = record.target();
        if target.is_some_and(|target| target.lookup().is_some()) {
            cx.note(CdrEvent::LookupFailed);
        }
        // The member that a group has chosen has not been called yet.
        let is_at_group = target.is_some_and(|target| target.group().is_some());
        let next = record.attempts.last().and_then(|attempt| {
            if is_at_group {
                Some(attempt.target)
            } else {
                dialer.next_target(cx, attempt.target, 503, false)
            }
        });
        let Some(next) = next else {
            return self.end_as_unavailable(NODE_LOST);
        };
        // The next target of a flow's step rings by that step's rules, and the flow goes on after it.
        if let Some(flow) = Application::restore(cx, record, time)
            && flow.is_connecting()
        {
            flow.configure(cx, dialer);
            *application = Some(Box::new(flow));
        }
        // Commit this only in one batch with the attempt: until then a new owner must repeat these steps.
        media.propose_ports(cx, local, Waiting::Lazy);
        let ended = AttemptEnd {
            status: 503,
            at: cx.wall(),
        };
        dialer.propose(cx, Attempt::plain(cx.attempts(), next, ended));
    }

    fn end_as_unavailable(&mut self, reason: &'static str) {
        let failure = FailureResponse::Local(LocalResponse::new(503, reason));
        self.end_unanswered(failure, HangupBy::System);
    }
}
