//! From the admission to the answer: coordinates the parts of a call until a callee answers or no target is left.

use std::time::Duration;

use bytes::Bytes;
use dialog::{Answered, Dialog};
use machine::museum::planted;
use record::{AttemptEnd, CdrEvent, Change, Flow, HangupBy, Outcome, Side};
use sip::{Message, OwnedMessage};
use thiserror::Error;
use transaction::ClientInput;
use trunk::LookedUp;

use crate::base::call_context::{CallContext, CallState, CallTimer, Waiting};
use crate::base::hangup::Hangup;
use crate::base::io::{Event, HostFailure};
use crate::call::Call;
use crate::dialogs::attempt::failure_response::FailureResponse;
use crate::flow::portability::Deferred;
use crate::media::Media;
use crate::setup::admission::record_answer_tag;
use crate::setup::dialer::former_source::Failure;
use crate::setup::dialer::portability::DeferredStep;
use crate::setup::dialer::{Dialer, DialerEvent};
use crate::setup::early::with_tag;
use crate::setup::portability;
use crate::wire::reject;
use crate::wire::reject::LocalResponse;

impl Call {
    /// Whether targets are being called, for the caller's INVITE or for a flow.
    pub(super) fn is_dialling(&self) -> bool {
        self.dialer
            .as_ref()
            .is_some_and(|dialer| dialer.is_calling(&self.cx))
    }

    fn is_cancelled(&self) -> bool {
        self.invitation
            .as_ref()
            .is_some_and(|invitation| invitation.is_cancelled())
    }

    pub(super) fn send_failure(&mut self) {
        if let Some(invitation) = &mut self.invitation {
            invitation.send_failure(&mut self.cx);
        }
    }

    /// Takes the results of portability look-ups. A step for which they are not meant asks again.
    pub(super) fn numbers_looked_up(&mut self, numbers: Vec<LookedUp>) {
        if !self.cx.is_active() {
            return;
        }
        portability::note_failures(&mut self.cx, &numbers);
        self.continue_dialer(&numbers);
        let deferred = self
            .application
            .as_mut()
            .and_then(|application| application.take_deferred(numbers));
        match deferred.map(|deferred| *deferred) {
            None => {}
            Some(Deferred::Action(action)) => self.run(|runner| runner.advance(action)),
            Some(Deferred::Turn) => self.run(|runner| runner.turn()),
            Some(Deferred::Order(order, events)) => {
                self.control(&order);
                for event in events {
                    self.run(|runner| runner.catch_up(event));
                }
            }
        }
    }

    fn continue_dialer(&mut self, numbers: &[LookedUp]) {
        let has_step_ended = self
            .application
            .as_ref()
            .is_some_and(|application| !application.is_connecting());
        if has_step_ended || !self.is_dialling() {
            return;
        }
        let dialer = self.dialer.as_mut().expect("it is dialling");
        match dialer.take_deferred().map(|step| *step) {
            None => {}
            Some(DeferredStep::Routed(attempt, body)) => {
                self.dial(|dialer, cx, _| dialer.routed(cx, attempt, Some(&body), numbers));
            }
            Some(DeferredStep::Member) => dialer.call_member(&mut self.cx, numbers),
            Some(DeferredStep::Redirect(failure)) => self.continue_after(failure, numbers),
        }
    }

    pub(super) fn start_attempt(&mut self, target: u16) {
        self.dial(|dialer, cx, media| dialer.start(cx, media, target));
    }

    /// Takes a step with the dialer, and acts on its result.
    pub(super) fn dial(
        &mut self,
        step: impl FnOnce(&mut Dialer, &mut CallContext, &mut Media) -> Option<DialerEvent>,
    ) {
        let event = self
            .dialer
            .as_mut()
            .and_then(|dialer| step(dialer, &mut self.cx, &mut self.media));
        self.handle_dialer_events(event, None);
    }

    /// Acts on a result of the dialer, and on those that follow. `response` was just passed to its transaction.
    pub(super) fn handle_dialer_events(
        &mut self,
        mut first: Option<DialerEvent>,
        mut response: Option<(OwnedMessage, Flow)>,
    ) {
        while let Some(event) = first
            .take()
            .or_else(|| self.dialer.as_mut()?.poll(&mut self.cx, &mut self.media))
        {
            match event {
                DialerEvent::Response(status) => {
                    if let Some((message, flow)) = response.take() {
                        self.attempt_answered(status, message, flow);
                    }
                }
                DialerEvent::Failed(status) => self.attempt_failed(status, None),
                DialerEvent::Refuse(refusal) => {
                    self.end_unanswered(FailureResponse::Local(refusal), HangupBy::System)
                }
                DialerEvent::Flow => self.begin_application(),
            }
        }
    }

    fn attempt_answered(&mut self, status: u16, message: OwnedMessage, flow: Flow) {
        let host = trunk::Hop {
            transport: flow.transport,
            address: flow.remote,
        };
        if self
            .dialer
            .as_ref()
            .is_some_and(|dialer| dialer.is_at_contact())
            && self.cx.context().health.is_silent(host)
        {
            self.cx.report(Event::ContactResponded(host));
        }
        if let Some(sent) = self.dialer.as_deref().and_then(Dialer::flow_to_gateway) {
            self.cx.report(Event::GatewayResponded(sent, status));
        }
        match status {
            100 => {}
            101..200 => {
                let Some(mut ringing) = self.ringing() else {
                    return;
                };
                let has_early_media = ringing.progress(status, &with_tag(message), flow);
                if has_early_media && let Some(application) = &mut self.application {
                    application.stop_playback(&mut self.cx);
                }
            }
            200..300 => self.answered(message, flow),
            _ => {
                if let (503, Ok(Some(seconds))) = (status, message.view().retry_after()) {
                    self.cx
                        .report(Event::RetryAfterReceived(flow.remote, seconds));
                }
                self.attempt_failed(status, Some(Box::new(message)));
            }
        }
    }

    /// Handles a failed attempt. Without a response, `status` is the equivalent status (RFC 3261 §8.1.3.1).
    pub(super) fn attempt_failed(&mut self, status: u16, response: Option<Box<OwnedMessage>>) {
        let Call {
            cx,
            dialer: Some(dialer),
            ..
        } = self
        else {
            return;
        };
        if !dialer.fail(cx, response.clone()) {
            return;
        }
        let host_failure = match (status, &response) {
            (403 | 503, Some(_)) => Some(HostFailure::Rejected),
            (_, None) if !dialer.has_response() => Some(HostFailure::Silent),
            _ => None,
        };
        if let (Some(host_failure), Some(invite)) = (host_failure, dialer.invite())
            && cx
                .party_of(Side::Egress)
                .is_some_and(|party| party.trunk().is_none())
        {
            cx.report(Event::HostFailed(invite.flow().remote, host_failure));
        }
        if let (Some(HostFailure::Silent), Some(invite)) = (host_failure, dialer.invite())
            && dialer.is_at_contact()
        {
            let host = trunk::Hop {
                transport: invite.flow().transport,
                address: invite.flow().remote,
            };
            // A probe goes to the address, for which the host may have no certificate.
            let is_probed = host.transport != trunk::Transport::Tls
                && cx
                    .settings(Side::Egress)
                    .is_some_and(|settings| !settings.probe.interval.is_zero());
            cx.report(Event::ContactSilent { host, is_probed });
        }
        self.continue_after(Failure { status, response }, &[]);
    }

    /// Proposes the attempt that follows a failed one, or ends the dialling.
    pub(super) fn continue_after(&mut self, failure: Failure, numbers: &[trunk::LookedUp]) {
        if self.is_cancelled() {
            return self.end_as_cancelled();
        }
        let Call {
            cx,
            media,
            dialogs,
            application,
            dialer,
            ..
        } = self;
        let dialer = dialer.as_mut().expect("its attempt has failed");
        if dialer.defer_redirect(cx, &failure, numbers) {
            return;
        }
        let status = failure.status;
        dialer.propose_cancel(cx, media, dialogs);
        match dialer.try_next(
            cx,
            media,
            failure,
            !dialogs.early().is_empty(),
            application.is_some(),
            numbers,
        ) {
            Some(failure) => {
                if let Some(application) = application {
                    application.attempt_ended(AttemptEnd {
                        status,
                        at: cx.wall(),
                    });
                }
                self.end_unanswered(failure, HangupBy::Callee);
            }
            None if planted("invite-before-attempt") => {
                let proposed = cx.waiting().find_map(|waiting| {
                    if let Waiting::Attempt(target) = waiting {
                        Some(*target)
                    } else {
                        None
                    }
                });
                self.leave_attempt();
                if let Some(target) = proposed {
                    self.start_attempt(target);
                }
            }
            None => {}
        }
    }

    /// A further attempt was granted, or no target has a free slot.
    pub(super) fn attempt_granted(&mut self, outcome: Outcome) {
        if planted("invite-before-attempt") && matches!(outcome, Outcome::Target(_)) {
            return;
        }
        if let Some(application) = &mut self.application {
            let limit = if let Outcome::Limited(limited) = &outcome {
                Some(limited.kind)
            } else {
                None
            };
            application.attempt_decided(&mut self.cx, limit);
        }
        let was_redirected = self
            .dialer
            .as_ref()
            .is_some_and(|dialer| dialer.was_redirected());
        self.leave_attempt();
        self.dialogs.answer_left_callee(&mut self.cx);
        // The end may have been decided meanwhile.
        let Some(dialer) = self
            .dialer
            .as_mut()
            .filter(|dialer| dialer.is_calling(&self.cx))
        else {
            return;
        };
        self.cx.timers().clear(CallTimer::Uncommitted);
        if let Some(failed) = dialer.take_member_failure()
            && matches!(outcome, Outcome::Limited(_))
        {
            let (ended, failure) = *failed;
            if let Some(application) = &mut self.application {
                application.attempt_ended(ended);
            }
            return self.end_unanswered(failure, HangupBy::Callee);
        }
        match outcome {
            Outcome::Target(target) | Outcome::Member(target, _) => {
                dialer.granted();
                if let Outcome::Member(_, member) = outcome {
                    dialer.assign_member(target, member);
                }
                if self.is_cancelled() {
                    self.end_as_cancelled()
                } else {
                    self.start_attempt(target)
                }
            }
            // The call already holds its own slots, so the full trunk is the one that would forward it.
            Outcome::Limited(limited) if was_redirected && !limited.egress => {
                self.cx.note(CdrEvent::RedirectUnauthorized);
                let recorded = Some(dialer.limited(&self.cx, &limited).text);
                self.end_unanswered(
                    FailureResponse::Local(LocalResponse {
                        recorded,
                        ..reject::unreached(302)
                    }),
                    HangupBy::Callee,
                );
            }
            Outcome::Limited(limited) => {
                let refusal = dialer.limited(&self.cx, &limited);
                self.end_unanswered(FailureResponse::Local(refusal), HangupBy::System);
            }
            _ => self.end_silently(),
        }
    }

    /// Acknowledges the response that ended the current attempt, or cancels it.
    pub(super) fn leave_attempt(&mut self) {
        let is_last = self.is_cancelled();
        let Call {
            cx,
            media,
            dialogs,
            abandoned,
            dialer: Some(dialer),
            ..
        } = self
        else {
            return;
        };
        if let Some(invite) = dialer.abandon(cx, media, dialogs, is_last) {
            abandoned.push(cx, invite);
        }
    }

    /// Proposes the end of an unanswered call; `failure` is sent to the caller after the commit. If the application is
    /// dialling, it goes on instead.
    pub(super) fn end_unanswered(&mut self, failure: FailureResponse, by: HangupBy) {
        let is_step = self
            .application
            .as_ref()
            .is_some_and(|application| application.is_connecting());
        if is_step && self.is_dialling() && !self.is_cancelled() {
            let dialer = self.dialer.as_mut().expect("it is dialling");
            dialer.fail(&self.cx, None);
            dialer.propose_cancel(&mut self.cx, &self.media, &mut self.dialogs);
            return self.runner().expect("it has an application").unconnected();
        }
        // The end is decided already, or the failure of a flow's step is being committed.
        let Some(invitation) = &mut self.invitation else {
            return;
        };
        if self.cx.has_ended() {
            return;
        }
        let status = failure.status();
        let reason = failure.reason();
        invitation.decide(failure);
        self.cx.await_commit();
        self.end(status, reason.into(), by, None);
        if planted("refusal-before-commit") {
            self.send_failure();
        }
    }

    pub(super) fn end_as_cancelled(&mut self) {
        self.end_unanswered(
            FailureResponse::Local(reject::cancelled()),
            HangupBy::Caller,
        );
    }

    /// The caller gave up (RFC 3261 §9.2): the INVITE is cancelled, as soon as that is allowed.
    pub(super) fn cancel_attempt(&mut self) {
        if let Some(invitation) = &mut self.invitation {
            invitation.cancel();
        }
        self.follow_lost_callee();
        let invite = self.dialer.as_mut().and_then(|dialer| dialer.invite_mut());
        if let Some(invite) = invite {
            invite.handle(self.cx.now(), ClientInput::Cancel);
        }
        if self.cx.is_trying() {
            self.handle_dialer_events(None, None);
        }
    }

    /// The caller withdrew its INVITE: cancels the attempt, and the caller gets 487.
    pub(super) fn withdraw(&mut self) {
        self.cancel_attempt();
        self.cx
            .propose(Change::Cancel(self.cx.wall()), Waiting::Cancel);
        self.finish_cancel();
    }

    /// Sends 487 to a caller that cancelled: at once if the callee has not responded, else when the callee confirms the
    /// CANCEL, and after half of T1 at most (RFC 3261 §9.2). That round trip keeps the call in its record, so that a successor
    /// can end an answer that has crossed the CANCEL.
    pub(super) fn finish_cancel(&mut self) {
        if !self.cx.is_trying() {
            return;
        }
        if self
            .dialer
            .as_ref()
            .is_some_and(|dialer| dialer.has_response())
        {
            self.cx
                .set_timer(CallTimer::Cancelled, self.cx.times().t1 / 2);
        } else {
            self.end_as_cancelled();
        }
    }

    /// A 2xx to the attempt's INVITE. The first one wins; the callee repeats it until it is acknowledged. The 2xx of
    /// another fork is handled when it is retransmitted.
    pub(super) fn answered(&mut self, ok: OwnedMessage, flow: Flow) {
        let is_cancelled = self.is_cancelled();
        let Call {
            cx,
            media,
            dialogs,
            dialer: Some(dialer),
            ..
        } = self
        else {
            return;
        };
        let (refusal, by) = match dialer.open_attempt() {
            // Too late: it was given up for another target, or the call is over. ACK and BYE follow the commit.
            attempt if attempt.is_none() || cx.has_ended() => {
                dialer.fail(cx, Some(Box::new(ok)));
                if let Some(dismissal) = dialer.dismissal(cx, media, dialogs) {
                    dialogs.dismissals().record(cx, dismissal);
                }
                return;
            }
            _ if !dialer.is_calling(cx) => return,
            // CANCEL and 200 crossed (RFC 3261 §9.1).
            _ if is_cancelled => (reject::cancelled(), HangupBy::Caller),
            _ if !dialogs.early().may_answer(&ok.view()) => return dialer.hold(ok, flow),
            _ => match self.connect(&ok.view(), flow) {
                Ok(()) => return,
                Err(error) => (LocalResponse::new(502, error.to_string()), HangupBy::System),
            },
        };
        if let Some(dialer) = &mut self.dialer {
            dialer.fail(&self.cx, Some(Box::new(ok)));
        }
        self.end_unanswered(FailureResponse::Local(refusal), by);
    }

    /// Bridges the caller to the callee that has answered, and proposes that.
    fn connect(&mut self, ok: &Message<'_>, flow: Flow) -> Result<(), ConnectError> {
        let caller = self
            .flow_mut(Side::Ingress)
            .copied()
            .ok_or(ConnectError::NoDialog)?;
        let Call {
            cx,
            media,
            dialogs,
            invitation,
            dialer,
            ..
        } = self;
        let dialer = dialer.as_mut().expect("its attempt is answered");
        let early = dialer
            .take_early(cx, media, dialogs.early_mut(), ok)
            .ok_or(ConnectError::NoDialog)?;
        if early.answered != Answered::Success {
            return Ok(());
        }
        dialogs.refuse_held_offers(cx);
        let has_other_forks = dialogs.early().len() > 1;
        let is_outdated = media.is_offer_outdated();
        let caller_has_answer = dialogs
            .early()
            .get(Side::Ingress, early.index)
            .is_some_and(Dialog::has_exchanged);
        let agreed = media
            .agree(cx, &early, ok, caller_has_answer)
            .ok_or(ConnectError::UnusableSdp)?;
        let legs = dialer.answered(
            cx,
            dialogs.early_mut(),
            (early.index, flow),
            caller,
            !agreed.body.is_empty(),
        );
        let (caller, callee) = legs.ok_or(ConnectError::NoDialog)?;
        if let Some(invitation) = invitation {
            let state = caller.dialog().state();
            let mut extra = Vec::new();
            if let Some(session) = &state.session {
                session.write_answer(&mut extra, state.peer.timer);
            }
            invitation.prepare_ok(invitation.relayed(cx, ok, state, &extra, &agreed.body));
        }
        dialogs.connect(cx, caller, Some(callee), agreed.delayed);
        media.join(agreed, flow);
        media.note_record_aware(Side::Egress, ok);
        if cx.source(Side::Egress, flow).has_unreachable_address(ok) {
            cx.note(CdrEvent::PrivateAddressFromCallee);
        }
        record_answer_tag(cx, ok);
        crate::dialogs::in_dialog::connected::note(cx, ok, Side::Egress);
        let attempt = dialer.attempt().expect("its INVITE is answered");
        if is_outdated && cx.context().features().has_numbered_fields {
            self.transferring().renegotiate_later(Side::Egress);
        }
        if has_other_forks {
            // Another fork's 2xx may have crossed the proxy's CANCEL. It needs ACK and BYE also if the call ends before
            // its next copy (RFC 3261 §13.2.2.4).
            self.linger(Duration::ZERO);
        }
        self.propose_confirm(attempt, ok.status().unwrap_or(200));
        if planted("answer-before-commit") {
            self.send_ok();
        }
        if planted("ack-before-commit") && !self.dialogs.is_delayed() {
            self.acknowledge_callee(&Bytes::new());
        }
        Ok(())
    }

    /// Proposes the answer of a callee or of the application, whose end of the bridge is in place.
    pub(super) fn propose_confirm(&mut self, attempt: u16, status: u16) {
        self.dialer
            .as_mut()
            .expect("an answer ends the dialling")
            .finish();
        if self.cx.is_trying() {
            self.cx.enter(CallState::Confirming);
            self.note_missing_lease();
        }
        self.dialogs
            .propose_confirm(&mut self.cx, &self.media, attempt, status);
    }

    fn send_ok(&mut self) {
        if let Some(invitation) = &mut self.invitation {
            invitation.send_ok(&mut self.cx);
        }
        self.dialogs.await_ack();
        self.note_missing_lease();
    }

    /// The answer is committed: the callee gets its ACK, the caller its 200.
    pub(super) fn confirmed(&mut self) {
        let Call {
            cx,
            media,
            dialogs,
            application,
            dialer,
            ..
        } = self;
        // If the commit was overdue, the caller has a failure response and the `End` follows.
        if cx.has_ended() {
            return;
        }
        cx.enter(CallState::Answered);
        cx.timers().clear(CallTimer::Uncommitted);
        // A callee that has answered takes the application's end of the bridge.
        let mut replaced = if dialogs.legs().has_application() {
            None
        } else {
            application.take()
        };
        if let Some(application) = &mut replaced {
            application.stop_playback(cx);
        }
        // The call lasts from its first answer, which may have been the application's.
        if !replaced.is_some_and(|application| application.has_answered()) {
            cx.report(Event::Answered);
            if let Some(dialer) = &dialer {
                cx.limit_duration(dialer.admit().plan.max_duration, Duration::ZERO);
            }
        }
        dialogs.relay_answered(cx, media);
        dialogs.hold_ack();
        if !dialogs.owes_ack() {
            self.acknowledge_callee(&Bytes::new());
            self.dialogs.request_sdp(&mut self.cx, &self.media);
        }
        match &mut self.invitation {
            // The caller has acknowledged the answer of the application.
            None => self.end_setup(),
            // The caller's BYE overtook the commit: its INVITE gets 487 instead of an answer (RFC 3261 §15.1.2).
            Some(invitation)
                if self
                    .dialogs
                    .dialog(Side::Ingress)
                    .is_some_and(Dialog::is_ended) =>
            {
                invitation.decide(FailureResponse::Local(reject::cancelled()));
            }
            Some(_) => self.send_ok(),
        }
        match self.postponed.take() {
            Some(hangup) => self.hang_up(*hangup),
            None => self.start_recordings(),
        }
    }

    /// Acknowledges the callee's 2xx. Its retransmissions, and those of other forks, are known by the leg from here on.
    pub(super) fn acknowledge_callee(&mut self, answer: &Bytes) {
        self.dialogs
            .acknowledge_answer(&mut self.cx, &mut self.media, answer);
        if let Some(dialer) = &mut self.dialer {
            dialer.end_attempt(&mut self.dialogs);
        }
    }

    /// Fires the timers of what goes on until the call is answered and acknowledged.
    pub(super) fn setup_timeouts(&mut self) {
        let invite = self.dialer.as_mut().and_then(|dialer| dialer.invite_mut());
        if let Some(invite) = invite {
            invite.handle_timeout(&mut self.cx);
        }
        if let Some(invitation) = &mut self.invitation
            && invitation.handle_timeout(&mut self.cx)
        {
            self.never_acknowledged();
        }
        let response_flow = self
            .invitation
            .as_ref()
            .map(|invitation| invitation.response_flow(&self.cx));
        if let Some(flow) = response_flow
            && self.dialogs.early_mut().pump(&mut self.cx, flow)
        {
            // RFC 3262 §3: a caller that never sends PRACK gets 5xx.
            self.cancel_attempt();
            self.end_unanswered(
                FailureResponse::Local(LocalResponse::new(504, "no PRACK")),
                HangupBy::System,
            );
        }
        self.handle_dialer_events(None, None);
        let expires = self
            .invitation
            .as_mut()
            .is_some_and(|invitation| invitation.expires(self.cx.now()));
        if expires
            && matches!(self.cx.state(), CallState::Admitting | CallState::Trying)
            && self.dialer.is_some()
        {
            self.withdraw();
        }
    }

    /// Handles an overdue commit: a full disk, or no quorum.
    ///
    /// Nothing is acknowledged before the commit that records it. But a caller that has a provisional response has no
    /// timer running (RFC 3261 §17.1.1.2), and would ring for as long as the disk is full. After 64·T1 it gets 503 with
    /// Retry-After. Proposals are never withdrawn: an `End` follows them, and applying them later does not change any
    /// response already sent.
    pub(super) fn commit_overdue(&mut self) {
        let has_left = self.is_cancelled()
            || self
                .dialogs
                .dialog(Side::Ingress)
                .is_some_and(Dialog::is_ended);
        let (refusal, by) = if has_left {
            (reject::cancelled(), HangupBy::Caller)
        } else {
            (reject::no_quorum(self.cx.draw()), HangupBy::System)
        };
        match (self.cx.state(), &mut self.invitation) {
            // If the admission commits later, the caller is gone and no callee may ring.
            (CallState::Admitting, Some(invitation)) if invitation.failure().is_none() => {
                invitation.decide(FailureResponse::Local(refusal))
            }
            // A flow was dialling for the answered caller, who gets BYE.
            (CallState::Answered, _) => {
                let hangup = self
                    .postponed
                    .take()
                    .map_or_else(|| Hangup::ours("no quorum"), |hangup| *hangup);
                self.end_answered(hangup);
            }
            (CallState::Trying | CallState::Confirming, Some(_)) => {
                self.application = None;
                if self.cx.is_confirming() {
                    // The callee's 2xx is known by the leg from here on. Its ACK waits for the commit (RFC 3261 §15).
                    if let Some(dialer) = &mut self.dialer {
                        dialer.end_attempt(&mut self.dialogs);
                    }
                    self.dialogs
                        .send_bye(&mut self.cx, Side::Egress, "no quorum".into());
                }
                self.end_unanswered(FailureResponse::Local(refusal), by);
            }
            // The final response is decided, if there is one, and the `End` that carries it is in flight.
            _ => {}
        }
        self.cx.timers().clear(CallTimer::Uncommitted);
        self.send_failure();
    }
}

/// Why a callee's 2xx can't be bridged to the caller.
#[derive(Debug, Error)]
enum ConnectError {
    #[error("the callee's answer opens no dialog")]
    NoDialog,
    #[error("the callee's session description is unusable")]
    UnusableSdp,
}
