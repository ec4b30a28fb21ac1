//! The end of a call, from the hangup to the commit of `End`.

use std::time::Duration;

use bytes::Bytes;
use machine::{Instant, WallTime};
use record::{End, HangupBy, LegQuality};
use smol_str::SmolStr;

use crate::base::call_context::{CallState, CallTimer};
use crate::base::hangup::Hangup;
use crate::base::io::Event;
use crate::call::Call;
use crate::dialogs::Dialogs;
use crate::dialogs::attempt::failure_response::FailureResponse;
use crate::dialogs::in_dialog::deferred::Deferred;
use crate::dialogs::release::abandoned::Abandoned;
use crate::wire::reject::LocalResponse;

/// The longest wait for the relay's statistics at the end of a call.
const MEASURED_WITHIN: Duration = Duration::from_secs(1);

impl Call {
    /// Ends without sending anything, because the call has another owner.
    pub(super) fn end_silently(&mut self) {
        self.media.release(&mut self.cx);
        self.cx.relinquish();
        self.has_row = false;
        self.lingers_until = Instant::ZERO;
        self.services = None;
        self.connection_checks = None;
        self.second_invite = None;
        self.invitation = None;
        self.dialer = None;
        self.dialogs = Dialogs::default();
        self.abandoned = Abandoned::default();
        self.deferred = Deferred::default();
        self.transfers = None;
    }

    /// Ends the call on a local decision or a received BYE. Ends already decided are sent at once.
    pub(super) fn hang_up(&mut self, hangup: Hangup) {
        // A transfer goes on without its transferor.
        if self.transfers.is_some()
            && let Some(side) = hangup.from
            && self.transferring().transferor_leaves(side)
        {
            return;
        }
        match self.cx.state() {
            // Wait for the outcome of the proposal in flight before undoing it.
            CallState::Admitting | CallState::Confirming => self.postponed = Some(Box::new(hangup)),
            CallState::Answered if self.cx.is_confirming() => {
                self.postponed = Some(Box::new(hangup))
            }
            CallState::Trying => {
                self.cancel_attempt();
                self.end_unanswered(
                    FailureResponse::Local(LocalResponse::new(503, hangup.reason)),
                    hangup.by,
                );
            }
            CallState::Answered => self.end_answered(hangup),
            CallState::Measuring(_) | CallState::Ending | CallState::Over | CallState::Gone => {}
        }
    }

    pub(super) fn end_answered(&mut self, hangup: Hangup) {
        if let Some(mut serving) = self.serving() {
            serving.note_unanswered_recorders();
        }
        self.cx.enter(CallState::Ending);
        self.cx.timers().clear_all();
        if self.transfers.is_some() {
            self.transferring().abort();
        }
        if self.final_status().is_some() {
            self.cx.await_commit();
        }
        if self.dialogs.owes_ack() {
            // The caller's answer will not come any more; the callee's 2xx is acknowledged before its BYE.
            self.acknowledge_callee(&Bytes::new());
        }
        self.dialogs.hang_up(&mut self.cx, &hangup);
        self.end(200, hangup.reason.into(), hangup.by, hangup.at);
    }

    /// Releases the media, and proposes the end once the relay has given its statistics.
    pub(super) fn end(&mut self, status: u16, reason: SmolStr, by: HangupBy, at: Option<WallTime>) {
        let at = at.map_or(self.cx.wall(), |at| at.min(self.cx.wall()));
        let end = Box::new(End {
            status,
            reason,
            by,
            at,
            ingress_quality: None,
            egress_quality: None,
            events: Vec::new(),
            owed: None,
        });
        if self.media.release(&mut self.cx) {
            self.cx.set_timer(CallTimer::Unmeasured, MEASURED_WITHIN);
            self.cx.enter(CallState::Measuring(end));
        } else {
            self.propose_end(end);
        }
    }

    pub(super) fn measured(&mut self, ingress: Option<LegQuality>, egress: Option<LegQuality>) {
        // The statistics may come after the time that they were awaited.
        if matches!(self.cx.state(), CallState::Measuring(_))
            && let CallState::Measuring(mut end) = self.cx.enter(CallState::Ending)
        {
            let [ingress, egress] = self.media.scored([ingress, egress]);
            end.ingress_quality = ingress;
            end.egress_quality = egress;
            self.backdate_for_lost_caller(&mut end);
            self.cx.timers().clear(CallTimer::Unmeasured);
            self.propose_end(end);
        }
    }

    /// The status of the failure response to the caller, once it is decided.
    pub(super) fn final_status(&self) -> Option<u16> {
        self.invitation
            .as_ref()?
            .failure()
            .map(FailureResponse::status)
    }

    /// `End` is committed: sends the messages that waited for it.
    pub(super) fn ended(&mut self) {
        self.cx.enter(CallState::Over);
        self.cx.timers().clear(CallTimer::Uncommitted);
        self.cx
            .report(Event::Ended(self.final_status().unwrap_or(200)));
        self.leave_attempt();
        self.send_failure();
        // An unacknowledged 200 is still retransmitted to the caller; the BYE follows.
        if self.final_status().is_none() && !self.dialogs.awaits_ack() {
            self.end_setup();
        }
        self.dialogs.close(&mut self.cx, &mut self.media);
    }
}
