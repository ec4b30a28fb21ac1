//! One caller: places a call, holds it, ends it (RFC 3261 §13.2, §9.1, §15), and checks every response.

use std::sync::Arc;
use std::time::Duration;

use machine::{Instant, Machine, Timers};

use crate::digest::is_stale;
use crate::early::EarlyDialogs;
use crate::local::{CallRef, Event, Flow, Local, Output};
use crate::manners::Manner;
use crate::message::{Message, Method};
use crate::outcome::Outcome;
use crate::pending::{Pending, earliest, tick};
use crate::plan::CallerPlan;
use crate::sdp::Audio;
use crate::session::{Dialog, Session, SessionEvent};
use crate::violation::Violation;
use crate::writer::Request;

/// After this many INVITEs a caller stops retrying on a stale nonce.
const INVITES_MAX: u32 = 4;

/// An input to a caller or a callee.
#[derive(Debug)]
pub enum Input {
    /// The call begins.
    Start,
    /// A message of the call was received.
    Received {
        /// The message.
        message: Box<Message>,
        /// The flow it arrived on.
        flow: Flow,
    },
    /// Repeat the current offer in a re-INVITE, if the call is established.
    Probe,
    /// A ringing callee sends its planned final response now.
    FinishRinging,
    /// Hang up, or give up, now.
    HangUp,
    /// The run is over: end at once, regardless of the plan.
    Abandon,
}

/// The addressing of an outgoing call.
#[derive(Clone, Debug)]
pub struct Destination {
    /// The next hop of the INVITE.
    pub flow: Flow,
    /// The Request-URI.
    pub uri: String,
    /// The user part of From and Contact.
    pub user: String,
}

/// The machine of one caller.
#[derive(Debug)]
pub struct Caller {
    session: Session,
    plan: CallerPlan,
    state: State,
    timers: Timers<Timer>,
    /// The INVITE until its final response.
    invite: Option<Pending>,
    /// Our CANCEL until its response.
    cancel: Option<Pending>,
    destination: Destination,
    scheduled: Instant,
    progressed: bool,
    acks_lost: u32,
    /// The INVITE's branch and CSeq, for the ACKs of retransmitted refusals.
    invite_branch: String,
    invite_cseq: u32,
    /// The early dialogs of the INVITE.
    early_dialogs: EarlyDialogs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// No final response yet.
    Calling,
    /// CANCEL is sent, or will be after the first provisional response.
    Cancelling,
    /// Answered.
    Up,
    /// Our BYE is unanswered.
    Ending,
    /// The outcome is reported; retransmissions still get a response.
    Ended,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Timer {
    Patience,
    Cancel,
    Hold,
    Reinvite,
    Resume,
    Linger,
}

impl Caller {
    /// Creates a caller that is due at `scheduled` and receives RTP at `audio`.
    pub fn new(
        local: Arc<Local>,
        call: CallRef,
        destination: Destination,
        plan: CallerPlan,
        audio: Audio,
        scheduled: Instant,
    ) -> Caller {
        let tag = local.tag(call);
        let dialog = Dialog {
            call_id: format!("{tag}@{}", local.address.ip()),
            local: format!("<sip:{}@{}>;tag={tag}", destination.user, local.address),
            local_tag: tag,
            remote: format!("<{}>", destination.uri),
            remote_tag: String::new(),
            target: destination.uri.clone(),
            routes: Vec::new(),
            remote_routes: local.record_routes.clone(),
            previous_contact: None,
            contact: local.contact(&destination.user),
            cseq: 1,
            cseq_remote: None,
            flow: destination.flow,
        };
        Caller {
            session: Session::new(local, call, dialog, audio, plan.manners),
            acks_lost: plan.acks_lost,
            plan,
            state: State::Calling,
            timers: Timers::default(),
            invite: None,
            cancel: None,
            destination,
            scheduled,
            progressed: false,
            invite_branch: String::new(),
            invite_cseq: 1,
            early_dialogs: EarlyDialogs::default(),
        }
    }

    /// Replaces the To header, which by default has only the Request-URI.
    pub(crate) fn set_to_header(&mut self, to: String) {
        self.session.dialog.remote = to;
    }

    /// Whether the outcome is reported and no more retransmissions are expected.
    pub fn is_terminated(&self) -> bool {
        self.state == State::Ended && self.timers.is_empty()
    }

    /// Whether it is answered and not about to end.
    pub fn is_established(&self) -> bool {
        self.state == State::Up
    }

    fn start(&mut self, now: Instant) {
        let manners = self.plan.manners;
        let offers = !manners.has(Manner::LateOffer);
        if manners.has(Manner::Streams) && offers && self.session.call.number.is_multiple_of(2) {
            self.session.add_stream();
        }
        self.invite(now, None);
        self.timers.set(Timer::Patience, now + self.plan.patience);
    }

    /// Sends the INVITE, perhaps with credentials.
    fn invite(&mut self, now: Instant, credentials: Option<&str>) {
        let branch = self.session.next_branch();
        let cseq = self.session.dialog.cseq;
        let manners = self.plan.manners;
        let sdp = (!manners.has(Manner::LateOffer)).then(|| self.session.description());
        let mut lines = self.session.local.lines.to_vec();
        if manners.has(Manner::Reliable) {
            lines.push(SUPPORTS_100REL);
        }
        lines.extend(credentials);
        let dialog = &self.session.dialog;
        let bytes = Request {
            method: Method::Invite,
            uri: &self.destination.uri,
            via: &self.session.local.via,
            branch: &branch,
            routes: &[],
            record_routes: &self.session.local.record_routes,
            lines: &lines,
            from: &dialog.local,
            to: &dialog.remote,
            call_id: &dialog.call_id,
            cseq,
            contact: Some(&dialog.contact),
            sdp: sdp.as_deref(),
        }
        .write();
        self.invite_branch.clone_from(&branch);
        self.invite_cseq = cseq;
        let flow = self.destination.flow;
        let pending = Pending::request(
            now,
            &self.session.local,
            Method::Invite,
            cseq,
            branch,
            bytes,
            flow,
        );
        self.session.outputs.push_back(pending.send());
        self.invite = Some(pending);
    }

    /// Resends the INVITE with credentials if the first one was challenged (RFC 3261 §22.2), or a later one only had a
    /// stale nonce (RFC 7616 §3.3).
    fn retry_with_credentials(&mut self, now: Instant, refusal: &Message) -> bool {
        let invites_max = if is_stale(refusal) { INVITES_MAX } else { 2 };
        if self.state != State::Calling || self.invite_cseq >= invites_max {
            return false;
        }
        let account = self.session.local.account.as_ref();
        let line = account
            .and_then(|account| account.answer(refusal, Method::Invite, &self.destination.uri));
        let Some(line) = line else { return false };
        self.session.dialog.cseq += 1;
        self.invite(now, Some(&line));
        true
    }

    fn on_message(&mut self, now: Instant, message: &Message, flow: Flow) {
        match message.status() {
            None => {
                self.session.is_calling = self.invite.is_some();
                let event = self.session.on_request(now, message, flow);
                self.on_session(now, event);
            }
            Some(status) if message.branch == self.invite_branch => match message.cseq.1 {
                Method::Cancel => self.on_cancel_response(message, status),
                _ => self.on_invite_response(now, message, status, flow),
            },
            Some(status) => {
                if let Some(prack) = self.early_dialogs.answered(message) {
                    return self.on_prack_response(message, &prack, status);
                }
                let event = self.session.on_response(message);
                self.on_session(now, event);
            }
        }
    }

    fn on_invite_response(&mut self, now: Instant, message: &Message, status: u16, flow: Flow) {
        let Some(invite) = &mut self.invite else {
            return self.on_repeated_final(message, status);
        };
        if status < 200 {
            invite.provisional();
        }
        if let Some(invite) = &self.invite
            && let Err(violation) = self.session.check_response(message, invite)
        {
            self.session.note_violation(violation);
        }
        match status {
            0..=199 => self.on_provisional(now, message, status),
            200..=299 => {
                self.invite = None;
                self.on_answer(now, message, flow);
            }
            _ => {
                self.invite = None;
                self.acknowledge_refusal(message);
                if self.retry_with_credentials(now, message) {
                    return;
                }
                match self.state {
                    // Any final response completes a CANCEL: 487, or one that crossed it.
                    State::Cancelling if self.plan.cancel_after.is_some() => {
                        self.end(now, Outcome::Cancelled);
                    }
                    State::Cancelling => self.end(now, Outcome::TimedOut("answer")),
                    _ => self.end(now, Outcome::Refused(status)),
                }
            }
        }
    }

    fn on_provisional(&mut self, now: Instant, message: &Message, status: u16) {
        if status > 100 {
            // RFC 3261 §12.1.1: a provisional response that makes a dialog carries Contact.
            if message.contact.is_none() {
                self.session
                    .note_violation(Violation::Missing { header: "Contact" });
            }
            if !self.session.tags.contains(&message.to_tag) {
                self.session.tags.push(message.to_tag.clone());
            }
            self.progress(now);
            if let Some(rseq) = message.rseq {
                self.send_prack(now, message, rseq);
            }
            if let (Some(after), State::Calling) = (self.plan.cancel_after, self.state)
                && self.timers.get(Timer::Cancel).is_none()
            {
                self.timers.set(Timer::Cancel, now + after);
            }
        }
        if self.state == State::Cancelling && self.cancel.is_none() {
            self.send_cancel(now);
        }
    }

    /// Sends the PRACK for a reliable provisional response, with our answer if that has the offer (RFC 3262 §4, §5).
    fn send_prack(&mut self, now: Instant, message: &Message, rseq: u32) {
        if !self.plan.manners.has(Manner::Reliable) {
            return self.session.note_violation(Violation::Require);
        }
        if !self.early_dialogs.is_next(message, rseq) {
            return;
        }
        self.session.establish_dialog(message);
        let answer = if self.plan.manners.has(Manner::LateOffer) {
            self.session.answer_to(message)
        } else {
            if !message.body.is_empty() {
                self.session.take_answer(message);
            }
            None
        };
        let session = &mut self.session;
        session.dialog.cseq += 1;
        let branch = session.next_branch();
        let cseq = session.dialog.cseq;
        let rack = format!("RAck: {rseq} {} INVITE", self.invite_cseq);
        let bytes = session.write(Method::Prack, &branch, cseq, answer.as_deref(), &rack);
        let flow = session.next_hop();
        let prack = Pending::request(
            now,
            &session.local,
            Method::Prack,
            cseq,
            branch,
            bytes,
            flow,
        );
        session.outputs.push_back(prack.send());
        self.early_dialogs.await_response(prack);
    }

    fn on_prack_response(&mut self, message: &Message, prack: &Pending, status: u16) {
        if let Err(violation) = self.session.check_response(message, prack) {
            self.session.note_violation(violation);
        }
        // 481 is valid if the final response was already sent and the PRACK is no longer awaited.
        if status >= 300 && status != 481 {
            self.session.note_violation(Violation::UnexpectedResponse {
                status,
                method: "PRACK",
            });
        }
    }

    /// Processes the SDP of the 2xx. Returns our answer if the 2xx carries the offer.
    fn negotiate(&mut self, message: &Message) -> Option<Vec<u8>> {
        let described = self.early_dialogs.is_described(&message.to_tag);
        if self.plan.manners.has(Manner::LateOffer) && !described {
            let answer = self.session.answer_to(message);
            if answer.is_none() {
                self.session.note_violation(Violation::NoSdp);
            }
            return answer;
        }
        // The 2xx may omit SDP that came in a reliable provisional response (RFC 3262 §5, RFC 6337 §3.1.1).
        if !described || !message.body.is_empty() {
            self.session.take_answer(message);
        }
        None
    }

    fn on_answer(&mut self, now: Instant, message: &Message, flow: Flow) {
        self.progress(now);
        self.session.establish_dialog(message);
        self.session.dialog.flow = flow;
        if message.contact.is_none() {
            self.session
                .note_violation(Violation::Missing { header: "Contact" });
        }
        // A cancelled call needs no session, but an offer must still be answered (§13.2.2.4).
        let needs_sdp = self.state != State::Cancelling || self.plan.manners.has(Manner::LateOffer);
        let answer = if needs_sdp {
            self.negotiate(message)
        } else {
            None
        };
        self.send_ack(answer.as_deref());
        self.timers.clear(Timer::Patience);
        self.timers.clear(Timer::Cancel);
        if self.state == State::Cancelling {
            // The answer crossed our CANCEL: take it and hang up (§9.1, §15).
            self.hang_up(now);
            return;
        }
        self.session.begin_media();
        self.state = State::Up;
        self.session.emit(Event::Answered);
        let grace = if self.plan.waits_for_bye {
            BYE_GRACE
        } else {
            Duration::ZERO
        };
        self.timers.set(Timer::Hold, now + self.plan.hold + grace);
        if let Some(after) = self.plan.reinvite_after {
            self.timers.set(Timer::Reinvite, now + after);
        }
    }

    /// Handles a retransmitted final response, whose ACK was lost.
    fn on_repeated_final(&mut self, message: &Message, status: u16) {
        if status >= 300 {
            self.acknowledge_refusal(message);
        } else if status >= 200 {
            if message.to_tag != self.session.dialog.remote_tag {
                self.session.note_violation(Violation::SecondAnswer);
            }
            self.send_ack(None);
        }
    }

    fn send_ack(&mut self, answer: Option<&[u8]>) {
        let lost = self.acks_lost > 0;
        self.acks_lost = self.acks_lost.saturating_sub(1);
        self.session.acknowledge(self.invite_cseq, lost, answer);
    }

    fn acknowledge_refusal(&mut self, message: &Message) {
        let uri = &self.destination.uri;
        let branch = &self.invite_branch;
        let cseq = self.invite_cseq;
        self.session.acknowledge_refusal(
            uri,
            &message.to,
            branch,
            cseq,
            self.destination.flow,
            false,
        );
    }

    fn send_cancel(&mut self, now: Instant) {
        let dialog = &self.session.dialog;
        let bytes = Request {
            method: Method::Cancel,
            uri: &self.destination.uri,
            via: &self.session.local.via,
            branch: &self.invite_branch,
            routes: &[],
            record_routes: &[],
            lines: &[],
            from: &dialog.local,
            to: &dialog.remote,
            call_id: &dialog.call_id,
            cseq: self.invite_cseq,
            contact: None,
            sdp: None,
        }
        .write();
        let branch = self.invite_branch.clone();
        let flow = self.destination.flow;
        let pending = Pending::request(
            now,
            &self.session.local,
            Method::Cancel,
            self.invite_cseq,
            branch,
            bytes,
            flow,
        );
        self.session.outputs.push_back(pending.send());
        self.cancel = Some(pending);
    }

    fn on_cancel_response(&mut self, message: &Message, status: u16) {
        if status < 200 {
            return;
        }
        let Some(cancel) = self.cancel.take() else {
            return;
        };
        if let Err(violation) = self.session.check_response(message, &cancel) {
            self.session.note_violation(violation);
        }
        // 481 where the final answer was already in transit (§9.2).
        if status != 200 && status != 481 {
            self.session.note_violation(Violation::UnexpectedResponse {
                status,
                method: "CANCEL",
            });
        }
    }

    fn hang_up(&mut self, now: Instant) {
        self.session.outputs.push_back(Output::StopMedia {
            call: self.session.call,
            ended: false,
        });
        if self.state != State::Cancelling {
            self.state = State::Ending;
        }
        self.timers.clear(Timer::Reinvite);
        self.timers.clear(Timer::Resume);
        self.session.send_request(now, Method::Bye);
    }

    /// Ends the call before its plan would: a call that rings counts as cancelled.
    fn hang_up_now(&mut self, now: Instant) {
        match self.state {
            State::Up => self.hang_up(now),
            State::Calling => {
                self.plan.cancel_after.get_or_insert_default();
                self.on_timer(now, Timer::Cancel);
            }
            State::Cancelling | State::Ending | State::Ended => {}
        }
    }

    fn on_session(&mut self, now: Instant, event: SessionEvent) {
        match (self.state, event) {
            (State::Ended, _)
            | (
                _,
                SessionEvent::Nothing
                | SessionEvent::Acknowledged
                | SessionEvent::Pracked
                | SessionEvent::Updated(_),
            ) => {}
            (State::Up, SessionEvent::ByeReceived)
                if self.plan.waits_for_bye || self.plan.allows_bye =>
            {
                self.end(now, Outcome::Completed);
            }
            (State::Up, SessionEvent::ByeReceived) => self.end(now, Outcome::HungUp),
            // Glare: our own BYE still waits for its answer.
            (State::Ending | State::Cancelling, SessionEvent::ByeReceived) => {}
            (State::Calling, SessionEvent::ByeReceived) => {
                self.session
                    .note_violation(Violation::UnexpectedRequest { method: "BYE" });
            }
            (state, SessionEvent::ByeAnswered(status)) => {
                // 481 is right if the dialog ended first, by the far side's BYE or by our own 481.
                let may_have_ended = self.plan.allows_bye || self.session.denied_dialog;
                let expected = (200..300).contains(&status) || (status == 481 && may_have_ended);
                if !expected {
                    self.session.note_violation(Violation::UnexpectedResponse {
                        status,
                        method: "BYE",
                    });
                }
                let outcome = if state == State::Cancelling {
                    Outcome::Cancelled
                } else {
                    Outcome::Completed
                };
                self.end(now, outcome);
            }
            (_, SessionEvent::Unanswered(Method::Bye)) => {
                self.end(now, Outcome::TimedOut("answer to BYE"))
            }
            (_, SessionEvent::Unanswered(_)) => {
                self.end(now, Outcome::TimedOut("answer to re-INVITE"))
            }
            (_, SessionEvent::Unacknowledged) => self.end(now, Outcome::TimedOut("ACK")),
        }
    }

    fn on_timer(&mut self, now: Instant, timer: Timer) {
        match (timer, self.state) {
            (Timer::Cancel | Timer::Patience, State::Calling) => {
                if timer == Timer::Patience {
                    self.plan.cancel_after = None;
                }
                self.state = State::Cancelling;
                self.timers.set(Timer::Patience, now + FINAL_GRACE);
                // RFC 3261 §9.1: no CANCEL before a provisional response. A 100 shows in the INVITE's stopped timers.
                let has_100 = self
                    .invite
                    .as_ref()
                    .is_some_and(|invite| invite.next().is_none());
                if self.progressed || has_100 {
                    self.send_cancel(now);
                }
            }
            (Timer::Patience, State::Cancelling) => {
                self.end(now, Outcome::TimedOut("final after CANCEL"))
            }
            (Timer::Hold, State::Up) if self.plan.waits_for_bye => {
                self.end(now, Outcome::TimedOut("BYE"))
            }
            (Timer::Hold, State::Up) => self.hang_up(now),
            (Timer::Reinvite, State::Up) => self.modify_session(now),
            (Timer::Resume, State::Up) => {
                if self.session.resume(now) {
                    self.timers.set(Timer::Resume, now + RESUME_AGAIN);
                }
            }
            // A timer left over from an earlier state.
            (
                Timer::Cancel
                | Timer::Patience
                | Timer::Hold
                | Timer::Reinvite
                | Timer::Resume
                | Timer::Linger,
                _,
            ) => {}
        }
    }

    /// Modifies the session mid-call.
    fn modify_session(&mut self, now: Instant) {
        let manners = self.plan.manners;
        if manners.has(Manner::Contact) {
            self.session.change_contact();
        }
        if manners.has(Manner::Streams) {
            self.session.add_stream();
        }
        let resumes = manners.has(Manner::ZeroHold) || manners.has(Manner::SameVersion);
        if resumes {
            self.timers.set(Timer::Resume, now + self.plan.hold / 3);
        }
        if resumes || self.plan.holds {
            self.session.hold(now);
        } else {
            self.session.send_request(now, Method::Invite);
        }
    }

    fn progress(&mut self, now: Instant) {
        if !self.progressed {
            self.progressed = true;
            self.session
                .emit(Event::Progress(now.since(self.scheduled)));
        }
    }

    fn end(&mut self, now: Instant, outcome: Outcome) {
        if self.state == State::Ended {
            return;
        }
        self.state = State::Ended;
        self.invite = None;
        self.cancel = None;
        self.timers.clear_all();
        self.timers.set(Timer::Linger, now + LINGER);
        self.session.close();
        let outcome = self
            .session
            .violation
            .take()
            .map_or(outcome, Outcome::Broken);
        self.session.emit(Event::Ended(outcome));
    }
}

impl Machine for Caller {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Instant, input: Input) {
        match input {
            Input::Start => self.start(now),
            Input::Received { message, flow } => self.on_message(now, &message, flow),
            Input::Probe if self.state == State::Up => self.session.probe(now),
            Input::Probe | Input::FinishRinging => {}
            Input::HangUp => self.hang_up_now(now),
            Input::Abandon => self.end(now, Outcome::TimedOut("end of the call before the run's")),
        }
    }

    fn handle_timeout(&mut self, now: Instant) {
        let call = self.session.call;
        if tick(&mut self.invite, now, call, &mut self.session.outputs) {
            self.end(now, Outcome::INVITE_TIMED_OUT);
        }
        if tick(&mut self.cancel, now, call, &mut self.session.outputs) {
            self.end(now, Outcome::TimedOut("answer to CANCEL"));
        }
        if self
            .early_dialogs
            .tick(now, call, &mut self.session.outputs)
        {
            self.end(now, Outcome::TimedOut("answer to PRACK"));
        }
        let event = self.session.tick(now);
        self.on_session(now, event);
        while let Some(timer) = self.timers.expired(now) {
            self.on_timer(now, timer);
        }
    }

    fn poll_output(&mut self) -> Option<Output> {
        self.session.outputs.pop_front()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let next = |pending: &Option<Pending>| pending.as_ref().and_then(Pending::next);
        let ours = [
            next(&self.invite),
            next(&self.cancel),
            self.early_dialogs.next(),
        ];
        earliest([earliest(ours), self.session.next(), self.timers.next()])
    }
}

/// Header lines that advertise support for reliable provisional responses (RFC 3262 §4).
const SUPPORTS_100REL: &str = "Supported: 100rel\r\nAllow: PRACK";
/// Interval for checking that the far side is off hold, and retrying if it is not.
const RESUME_AGAIN: Duration = Duration::from_millis(700);
/// Time for which a finished call still responds to retransmissions: T4 (RFC 3261 §17.1.2.2).
pub(crate) const LINGER: Duration = Duration::from_secs(5);
/// Time allowed for the far side's BYE after the planned end.
const BYE_GRACE: Duration = Duration::from_secs(10);
/// Time allowed for the INVITE's final response after CANCEL (RFC 3261 §9.1: 64·T1).
const FINAL_GRACE: Duration = Duration::from_secs(32);
