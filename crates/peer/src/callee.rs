//! One callee: rings, answers or refuses, hangs up or waits for BYE (RFC 3261 §13.3, §9.2, §15), and checks what
//! the far node sends.

use std::sync::Arc;

use machine::{Instant, Machine, Timers};

use crate::caller::{Input, LINGER};
use crate::early::Reliable;
use crate::fork::SecondFork;
use crate::local::{CallRef, Event, Flow, Local, Output};
use crate::manners::Manner;
use crate::message::{Message, Method, Start};
use crate::outcome::Outcome;
use crate::pending::{Pending, earliest};
use crate::plan::CalleePlan;
use crate::sdp::Audio;
use crate::session::{Dialog, Session, SessionEvent};
use crate::violation::Violation;
use crate::writer::respond_with;

/// The machine of one callee.
#[derive(Debug)]
pub struct Callee {
    session: Session,
    plan: CalleePlan,
    state: State,
    timers: Timers<Timer>,
    invite: Box<Message>,
    invite_flow: Flow,
    /// The last response to the INVITE, for its retransmissions.
    last_response: Option<bytes::Bytes>,
    cancelled: bool,
    /// The caller's SDP offer; media starts with the ACK.
    offer: Option<Audio>,
    /// Extra header lines for responses, including the Record-Route of proxies on our side.
    lines: String,
    /// Our SDP was already sent, so the 2xx may omit it.
    described: bool,
    /// The 2xx is due, but must wait for an earlier exchange to complete.
    overdue: bool,
    /// Whether it has challenged the INVITE.
    challenged: bool,
    /// The second fork, if any.
    fork: Option<SecondFork>,
    /// The outcome of the ended call, until it is reported.
    outcome: Option<Outcome>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// No final response yet.
    Ringing,
    /// 200 is sent, its ACK has not come.
    Answered,
    /// A refusal is sent, its ACK has not come.
    Refused,
    /// Acknowledged.
    Up,
    /// Our BYE is unanswered.
    Ending,
    /// The outcome is reported; retransmissions still get a response.
    Ended,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Timer {
    Ring,
    Answer,
    Update,
    SecondFork,
    /// The ACK and the BYE of the second fork are due.
    ForkReleased,
    HangUp,
    Linger,
}

impl Callee {
    /// Creates a callee for an INVITE received over `flow`. It receives RTP at `audio`.
    pub fn new(
        local: Arc<Local>,
        call: CallRef,
        plan: CalleePlan,
        audio: Audio,
        invite: Box<Message>,
        flow: Flow,
    ) -> Callee {
        let tag = local.tag(call);
        let user = match &invite.start {
            Start::Request(_, uri) => user_of(uri),
            Start::Response(_) => "callee",
        };
        let manners = plan.manners;
        let is_routed = manners.has(Manner::Route) || manners.has(Manner::StrictRoute);
        let record_routes = if is_routed {
            local.record_routes.clone()
        } else {
            Vec::new()
        };
        let lines = record_routes
            .iter()
            .map(|route| format!("Record-Route: {route}\r\n"))
            .collect();
        let dialog = Dialog {
            call_id: invite.call_id.clone(),
            local: format!("{};tag={tag}", invite.to),
            local_tag: tag,
            remote: invite.from.clone(),
            remote_tag: invite.from_tag.clone(),
            target: invite.contact.clone().unwrap_or_default(),
            routes: invite.record_routes.clone(),
            // Only our side's routes: the far side's proxies remove their own.
            remote_routes: record_routes.iter().rev().cloned().collect(),
            contact: local.contact(user),
            previous_contact: None,
            cseq: 0,
            cseq_remote: Some(invite.cseq.0),
            flow,
        };
        let mut session = Session::new(local, call, dialog, audio, manners);
        session.challenges_bye = plan.challenges_bye;
        session.challenges_reinvite = plan.challenges_reinvite;
        Callee {
            session,
            plan,
            state: State::Ringing,
            timers: Timers::default(),
            invite,
            invite_flow: flow,
            last_response: None,
            cancelled: false,
            offer: None,
            lines,
            described: false,
            overdue: false,
            challenged: false,
            fork: None,
            outcome: None,
        }
    }

    /// Whether the outcome is reported and no more retransmissions are expected.
    pub fn is_terminated(&self) -> bool {
        self.state == State::Ended && self.timers.is_empty()
    }

    /// Whether it is answered, acknowledged and not about to end.
    pub fn is_established(&self) -> bool {
        self.state == State::Up
    }

    /// The number, or name, that was called.
    pub fn called(&self) -> &str {
        match &self.invite.start {
            Start::Request(_, uri) => user_of(uri),
            Start::Response(_) => "",
        }
    }

    /// The INVITE's To header.
    pub fn to(&self) -> &str {
        &self.invite.to
    }

    /// The branch and Call-ID by which retransmissions of the INVITE and its CANCEL are found.
    pub(crate) fn key(&self) -> (&str, &str) {
        (&self.invite.branch, &self.invite.call_id)
    }

    fn start(&mut self, now: Instant) {
        self.session.emit(Event::Offered);
        if let Err(violation) = self.invite.check(self.session.local.transport.is_stream()) {
            self.session.note_violation(violation);
        }
        if self.invite.contact.is_none() {
            self.session
                .note_violation(Violation::Missing { header: "Contact" });
        }
        if let Some(lines) = self.session.challenge(&self.invite) {
            self.challenged = true;
            self.lines = lines;
            return self.refuse(now, 401);
        }
        self.offer = self.session.read_offer(&self.invite);
        self.session.remote_audio = self.offer.clone();
        self.invite.body = Vec::new();
        let is_slow = self.plan.manners.has(Manner::Slow);
        if self.plan.ring_after >= QUICK && !is_slow {
            // RFC 3261 §8.2.6.1: a 100 where the answer takes longer than 200 ms.
            self.respond_to_invite(100, None);
        }
        let ring_after = if is_slow { SLOW } else { self.plan.ring_after };
        self.timers.set(Timer::Ring, now + ring_after);
        self.handle_timeout(now);
    }

    /// Sends a response to the INVITE.
    fn respond_to_invite(&mut self, status: u16, sdp: Option<&[u8]>) -> bytes::Bytes {
        let moved = if status == MOVED {
            self.redirect_contacts()
        } else {
            None
        };
        let ours = (101..300)
            .contains(&status)
            .then_some(self.session.dialog.contact.as_str());
        let contact = moved.as_deref().or(ours);
        let lines = if status > 100 {
            self.lines.as_str()
        } else {
            ""
        };
        let bytes = respond_with(
            &self.invite,
            status,
            &self.session.dialog.local_tag,
            contact,
            sdp,
            lines,
        );
        self.last_response = Some(bytes.clone());
        self.session.outputs.push_back(Output::Send {
            flow: self.invite_flow,
            bytes: bytes.clone(),
        });
        bytes
    }

    /// Sends 180, perhaps from a second fork too, or 183 with SDP, reliably if the caller supports 100rel.
    fn ring(&mut self, now: Instant) {
        let manners = self.plan.manners;
        if manners.has(Manner::Fork) {
            let fork =
                SecondFork::new(&self.session.dialog.local_tag, &self.session.dialog.contact);
            self.session
                .outputs
                .push_back(fork.ring(&self.invite, self.invite_flow, &self.lines));
            self.fork = Some(fork);
        }
        let reliable = manners.has(Manner::EarlyAnswer) && self.invite.reliable;
        // RFC 3261 §13.2.1: an unreliable response must not carry an offer.
        let plain = manners.has(Manner::PlainAnswer) && self.offer.is_some();
        if !reliable && !plain {
            self.respond_to_invite(180, None);
            return;
        }
        if reliable && self.is_updating() {
            // Simulate early media from another source: advertise an unused port until the UPDATE.
            self.session
                .audio
                .address
                .set_port(self.session.receive_address.port() + 1);
        }
        let Some(sdp) = self.describe(now) else {
            return;
        };
        self.described = true;
        if !reliable {
            self.respond_to_invite(183, Some(&sdp));
            return;
        }
        let rseq = 1 + self.session.call.number;
        let record_routes = self.lines.clone();
        self.lines = format!("{record_routes}Require: 100rel\r\nRSeq: {rseq}\r\n");
        let bytes = self.respond_to_invite(183, Some(&sdp));
        self.lines = record_routes;
        let numbers = (rseq, self.invite.cseq.0);
        let sent = (bytes, self.invite_flow);
        self.session.early = Some(Reliable::sent(
            now,
            &self.session,
            numbers,
            sent,
            self.offer.is_none(),
        ));
    }

    /// Whether it sends an UPDATE before it answers.
    fn is_updating(&self) -> bool {
        self.plan.manners.has(Manner::Update) && self.offer.is_some()
    }

    /// Whether an exchange must complete before a 2xx may be sent (RFC 3262 §3, RFC 3311 §5.1).
    fn has_pending_exchange(&self) -> bool {
        self.session
            .early
            .as_ref()
            .is_some_and(Reliable::awaits_prack)
            || self.session.early.is_some() && self.is_updating() && !self.session.agreed
    }

    /// Sends an UPDATE with the real RTP address.
    fn update(&mut self, now: Instant) {
        if self.state == State::Ringing && self.session.request.is_none() {
            self.session.audio.address = self.session.receive_address;
            self.session.send_request(now, Method::Update);
        }
    }

    /// Our answer to the INVITE's offer, or our offer where it has none.
    fn describe(&mut self, now: Instant) -> Option<Vec<u8>> {
        let Some(offer) = &self.offer else {
            return Some(self.session.description());
        };
        let Some(answer) = offer.answer(self.session.audio.address) else {
            self.session.note_violation(Violation::NoCodec);
            self.refuse(now, 488);
            return None;
        };
        self.session.audio = answer;
        Some(self.session.description())
    }

    fn answer(&mut self, now: Instant) {
        if self.has_pending_exchange() {
            self.overdue = true;
            if self.cancelled {
                self.refuse(now, 487);
            }
            return;
        }
        let sdp = if self.described {
            None
        } else {
            let Some(sdp) = self.describe(now) else {
                return;
            };
            self.session.offered_late = self.offer.is_none();
            Some(sdp)
        };
        if self.plan.manners.has(Manner::Contact) {
            self.session.change_contact();
        }
        self.respond_to_invite(200, sdp.as_deref());
        self.state = State::Answered;
        self.await_ack(now, 200);
    }

    fn refuse(&mut self, now: Instant, status: u16) {
        self.timers.clear_all();
        self.respond_to_invite(status, None);
        self.session.emit(Event::Refused);
        self.state = State::Refused;
        self.await_ack(now, status);
    }

    /// The Contacts for a 302, if the call is redirected. After `REDIRECTS_MAX` redirects it is not, so that chains end.
    fn redirect_contacts(&self) -> Option<String> {
        let Start::Request(_, uri) = &self.invite.start else {
            return None;
        };
        let turn = uri
            .split_once(";turn=")
            .map_or(0, |(_, turn)| turn.parse().unwrap_or(0));
        if turn >= REDIRECTS_MAX {
            return None;
        }
        let redirect = self.plan.redirect.as_ref()?;
        let turn = (turn + 1).to_string();
        Some(
            redirect
                .contacts
                .replace("{user}", user_of(uri))
                .replace("{turn}", &turn),
        )
    }

    fn await_ack(&mut self, now: Instant, status: u16) {
        let Some(bytes) = self.last_response.clone() else {
            debug_assert!(
                false,
                "the final response is sent before its ACK is awaited"
            );
            return;
        };
        let local = &self.session.local;
        let cseq = self.invite.cseq.0;
        let flow = self.invite_flow;
        self.session.answer = Some(Pending::response(now, local, status, cseq, bytes, flow));
    }

    fn on_message(&mut self, now: Instant, message: &Message, flow: Flow) {
        let Start::Request(method, _) = &message.start else {
            let event = self.session.on_response(message);
            return self.on_session(now, event);
        };
        if *method == Method::Cancel {
            return self.on_cancel(now, message, flow);
        }
        if let Some(fork) = self
            .fork
            .as_mut()
            .filter(|fork| fork.is_addressed_by(message))
        {
            let output = fork.on_request(message, flow);
            return self.session.outputs.extend(output);
        }
        if *method == Method::Invite && message.branch == self.invite.branch {
            // A retransmission over another connection means that the first one is lost.
            self.invite_flow = flow;
            self.session.dialog.flow = flow;
            if let Some(bytes) = self.last_response.clone() {
                self.session.outputs.push_back(Output::Send { flow, bytes });
            }
            return;
        }
        if *method == Method::Ack && self.state == State::Refused {
            return self.on_refusal_ack(now, message);
        }
        let event = self.session.on_request(now, message, flow);
        self.on_session(now, event);
    }

    fn on_cancel(&mut self, now: Instant, message: &Message, flow: Flow) {
        if self.session.repeat(message, flow) {
            return;
        }
        if message.cseq.0 != self.invite.cseq.0 {
            self.session.note_violation(Violation::CSeqMismatch);
        }
        self.session.respond(message, flow, 200, None);
        // RFC 3261 §9.2: no effect once a final response is sent.
        if self.state != State::Ringing {
            return;
        }
        self.cancelled = true;
        self.timers.clear_all();
        if self.plan.answers_late {
            self.answer(now);
        } else {
            self.refuse(now, 487);
        }
    }

    /// The ACK of a refusal is part of the INVITE's transaction (§17.2.1): same branch.
    fn on_refusal_ack(&mut self, now: Instant, message: &Message) {
        if message.branch != self.invite.branch {
            self.session.note_violation(Violation::Branch);
        }
        if message.cseq.0 != self.invite.cseq.0 {
            self.session.note_violation(Violation::CSeqMismatch);
        }
        let outcome = match (self.cancelled, self.challenged) {
            (true, _) => Outcome::Cancelled,
            (_, true) => Outcome::Challenged,
            _ => Outcome::Declined,
        };
        self.end(now, outcome);
    }

    fn on_session(&mut self, now: Instant, event: SessionEvent) {
        match (self.state, event) {
            (State::Ended, _) | (_, SessionEvent::Nothing) => {}
            (State::Answered, SessionEvent::Acknowledged) => {
                self.state = State::Up;
                self.session.emit(Event::Answered);
                self.session.begin_media();
                if self.fork.is_some() {
                    self.timers.set(Timer::SecondFork, now + FORK_ANSWER_AFTER);
                }
                if let Some(after) = self.plan.hang_up_after {
                    self.timers.set(Timer::HangUp, now + after);
                }
            }
            // The ACK of a re-INVITE's answer.
            (_, SessionEvent::Acknowledged) => {}
            (State::Ringing, SessionEvent::Pracked) if self.is_updating() => self.update(now),
            (State::Ringing, SessionEvent::Updated(491 | 500..)) => {
                self.timers.set(Timer::Update, now + UPDATE_AGAIN)
            }
            (State::Ringing, SessionEvent::Updated(status @ 300..)) => {
                self.session.note_violation(Violation::UnexpectedResponse {
                    status,
                    method: "UPDATE",
                });
                self.refuse(now, 500);
            }
            (State::Ringing, SessionEvent::Pracked | SessionEvent::Updated(_)) if self.overdue => {
                self.answer(now)
            }
            (_, SessionEvent::Pracked | SessionEvent::Updated(_)) => {}
            (State::Answered, SessionEvent::ByeReceived) if !self.cancelled => {
                // RFC 3261 §13.2.2.4: every 2xx is acknowledged, BYE or not.
                self.end(now, Outcome::TimedOut("ACK before BYE"));
            }
            (State::Answered | State::Up, SessionEvent::ByeReceived) => {
                let outcome = if self.cancelled {
                    Outcome::Cancelled
                } else {
                    Outcome::Completed
                };
                self.end(now, outcome);
            }
            // Glare: our own BYE still waits for its answer.
            (State::Ending, SessionEvent::ByeReceived) => {}
            (State::Ringing | State::Refused, SessionEvent::ByeReceived) => {
                self.session
                    .note_violation(Violation::UnexpectedRequest { method: "BYE" });
            }
            (_, SessionEvent::ByeAnswered(status)) => {
                // 481: the far side's BYE crossed ours and ended the dialog first.
                if !(200..300).contains(&status) && status != 481 {
                    self.session.note_violation(Violation::UnexpectedResponse {
                        status,
                        method: "BYE",
                    });
                }
                self.end(now, Outcome::Completed);
            }
            (State::Ringing, SessionEvent::Unanswered(Method::Prack)) => {
                self.session
                    .note_violation(Violation::Missing { header: "PRACK" });
                self.refuse(now, 504);
            }
            // RFC 3311 §5.3: the timeout ends the early dialog. Its INVITE still needs a final response.
            (State::Ringing, SessionEvent::Unanswered(Method::Update)) => {
                self.session.note_violation(Violation::Missing {
                    header: "response to UPDATE",
                });
                self.refuse(now, 504);
            }
            (_, SessionEvent::Unanswered(Method::Prack)) => {}
            (_, SessionEvent::Unanswered(_)) => self.end(now, Outcome::TimedOut("answer to BYE")),
            (State::Refused, SessionEvent::Unacknowledged) => {
                self.end(now, Outcome::TimedOut("ACK of a refusal"));
            }
            (_, SessionEvent::Unacknowledged) => self.end(now, Outcome::TimedOut("ACK")),
        }
    }

    fn on_timer(&mut self, now: Instant, timer: Timer) {
        match (timer, self.state) {
            (Timer::Ring, State::Ringing) => {
                // A redirect server responds without ringing, unless the plan has it ring first.
                let at_once = self
                    .plan
                    .redirect
                    .as_ref()
                    .is_some_and(|redirect| !redirect.rings);
                if at_once && self.redirect_contacts().is_some() {
                    return self.refuse(now, MOVED);
                }
                self.timers.set(Timer::Answer, now + self.plan.answer_after);
                self.ring(now);
            }
            (Timer::Answer, State::Ringing) => match self.plan.refuse {
                _ if self.redirect_contacts().is_some() => self.refuse(now, MOVED),
                Some(status) => self.refuse(now, status),
                None => self.answer(now),
            },
            (Timer::HangUp, State::Up) => {
                let call = self.session.call;
                self.session
                    .outputs
                    .push_back(Output::StopMedia { call, ended: false });
                self.state = State::Ending;
                self.session.send_request(now, Method::Bye);
            }
            (Timer::Update, State::Ringing) => self.update(now),
            (Timer::SecondFork, State::Up) => self.answer_from_fork(now),
            (Timer::ForkReleased, _) => self.report(),
            // A timer left over from an earlier state.
            (
                Timer::Ring
                | Timer::Answer
                | Timer::Update
                | Timer::SecondFork
                | Timer::HangUp
                | Timer::Linger,
                _,
            ) => {}
        }
    }

    /// Sends the second fork's 2xx.
    fn answer_from_fork(&mut self, now: Instant) {
        let Some(fork) = &mut self.fork else {
            debug_assert!(false, "the timer is set only with a second fork");
            return;
        };
        let mut audio = self.session.audio.clone();
        audio
            .address
            .set_port(self.session.receive_address.port() + 1);
        let sdp = audio.write(
            u64::from(self.session.call.number) + 1,
            self.session.sdp_version + 1,
        );
        let local = &self.session.local;
        let cseq = self.invite.cseq.0;
        let flow = self.invite_flow;
        let pending = |bytes| Pending::response(now, local, 200, cseq, bytes, flow);
        let output = fork.answer(&self.invite, (&sdp, &self.lines), pending);
        self.session.outputs.push_back(output);
        self.timers
            .set(Timer::ForkReleased, now + FORK_RELEASED_WITHIN);
    }

    fn end(&mut self, now: Instant, outcome: Outcome) {
        if self.state == State::Ended {
            return;
        }
        self.state = State::Ended;
        self.outcome = Some(outcome);
        let fork_deadline = self.timers.get(Timer::ForkReleased);
        self.timers.clear_all();
        self.timers.set(Timer::Linger, now + LINGER);
        self.session.close();
        match (fork_deadline, &self.fork) {
            // Its 2xx has only just left.
            (Some(at), Some(fork)) if fork.check().is_err() => {
                self.timers.set(Timer::ForkReleased, at)
            }
            _ => self.report(),
        }
    }

    /// Reports the outcome once, if the call has ended.
    fn report(&mut self) {
        let Some(outcome) = self.outcome.take() else {
            return;
        };
        if let Some(Err(violation)) = self.fork.as_ref().map(SecondFork::check) {
            self.session.note_violation(violation);
        }
        let outcome = self
            .session
            .violation
            .take()
            .map_or(outcome, Outcome::Broken);
        self.session.emit(Event::Ended(outcome));
    }
}

impl Machine for Callee {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Instant, input: Input) {
        match input {
            Input::Start => self.start(now),
            Input::Received { message, flow } => self.on_message(now, &message, flow),
            Input::Probe if self.state == State::Up => self.session.probe(now),
            Input::Probe => {}
            Input::FinishRinging => self.on_timer(now, Timer::Answer),
            Input::HangUp => self.on_timer(now, Timer::HangUp),
            Input::Abandon => {
                self.end(now, Outcome::TimedOut("end of the call before the run's"));
                self.report();
            }
        }
    }

    fn handle_timeout(&mut self, now: Instant) {
        let event = self.session.tick(now);
        self.on_session(now, event);
        if let Some(fork) = &mut self.fork {
            fork.tick(now, self.session.call, &mut self.session.outputs);
        }
        while let Some(timer) = self.timers.expired(now) {
            self.on_timer(now, timer);
        }
    }

    fn poll_output(&mut self) -> Option<Output> {
        self.session.outputs.pop_front()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        earliest([
            self.session.next(),
            self.timers.next(),
            self.fork.as_ref().and_then(SecondFork::next),
        ])
    }
}

/// The user part of a SIP URI, without its parameters (RFC 3261 §19.1.1).
fn user_of(uri: &str) -> &str {
    let user = uri
        .split_once(':')
        .and_then(|(_, rest)| rest.split_once('@'));
    user.map_or("callee", |(user, _)| {
        user.split(';').next().unwrap_or("callee")
    })
}

/// Moved Temporarily (RFC 3261 §21.3.3).
const MOVED: u16 = 302;
/// A call that was redirected this many times is not redirected again.
const REDIRECTS_MAX: u32 = 6;
/// Delay of the second fork's 2xx.
const FORK_ANSWER_AFTER: std::time::Duration = std::time::Duration::from_millis(20);
/// The time for the ACK and the BYE of that 2xx: T1, the estimate of a round trip.
const FORK_RELEASED_WITHIN: std::time::Duration = std::time::Duration::from_millis(500);
/// Delay before retrying an UPDATE that met glare or came too early (RFC 3261 §14.1: up to 2 s).
const UPDATE_AGAIN: std::time::Duration = std::time::Duration::from_millis(700);
/// Delay before a slow callee's first response.
const SLOW: std::time::Duration = std::time::Duration::from_secs(1);
/// An answer within this needs no 100 (RFC 3261 §17.2.1).
const QUICK: std::time::Duration = std::time::Duration::from_millis(200);
