//! A telephone in one dialog (RFC 3261 §13 to §15). It scripts an agent, and reports what it can't decide itself.

use std::collections::VecDeque;
use std::time::Duration;

use env::AudioCodec;
use machine::Instant;

use super::voice::{DigitMode, Receiver, Transmitter, codec_of, events_type};
use crate::parties::agent::{Agent, Message, Text};
use crate::parties::tone::Tone;
use crate::world::plan::Device;
use crate::world::plan::script::{Feature, Features};

/// One end of one leg.
pub(crate) struct Phone {
    pub device: Device,
    pub dialog: usize,
    /// The audio that it sends.
    pub tone: Tone,
    pub receiver: Receiver,
    pub is_caller: bool,
    pub began: Instant,
    pub answered: Option<Instant>,
    /// Whether the ACK of its answer was sent or received.
    pub is_confirmed: bool,
    /// Whether a CANCEL has crossed its final response.
    pub is_cancelled_late: bool,
    pub ended: Option<(Instant, Ending)>,
    /// Whether it has the other side on hold.
    pub is_holding: bool,
    /// When an offer was last accepted.
    pub changed: Instant,
    pub events: Vec<Event>,
    /// The final response that its first INVITE is going to get, and when.
    response: Option<(Instant, u16)>,
    /// Whether its own first INVITE has no final response yet, and whether that is cancelled.
    calling: Option<bool>,
    wanted: VecDeque<Change>,
    /// Since when the first of those has been requested.
    pub requested: Option<Instant>,
    /// Whether it has refused a re-INVITE with 491 since its last request for a change.
    pub has_refused_for_glare: bool,
    /// When one of its transactions first timed out.
    pub timed_out: Option<Instant>,
    retry_at: Instant,
    /// When a caller refreshes its session, and when a callee gives it up.
    refresh_at: Option<Instant>,
    /// The CSeq of the INVITE whose ACK it waits for.
    unacknowledged: Option<u32>,
    remote_cseq: Option<u32>,
    has_offered: bool,
    uses_info: bool,
    has_session_timer: bool,
    transmitter: Transmitter,
}

/// Why a dialog has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    /// The telephone has hung up, cancelled or declined.
    Left,
    /// It has received BYE or CANCEL.
    Released,
    /// Its first INVITE got this status and Warning.
    Refused(u16, String),
    /// A request got 481 or 408.
    Unknown(u16),
    /// This did not arrive.
    TimedOut(&'static str),
}

/// A request about the session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    Hold,
    Resume,
    /// A re-INVITE with the present codec.
    Repeat,
    /// A re-INVITE with the other law of G.711.
    Recode,
    /// An UPDATE without an offer.
    Refresh,
}

/// An event that a telephone reports.
#[derive(Debug)]
pub(crate) enum Event {
    /// A change was refused with this status. After 491 and 500 it is requested again.
    Refused(Change, u16),
    /// A change that was requested at this time got 500 after a later request was sent.
    Overtaken(Change, Instant),
    /// The final response to its REFER.
    ReferResponse(u16, String),
    /// It has accepted a REFER with this CSeq.
    Referred(u32),
    /// A NOTIFY reports a final status for the REFER with this CSeq.
    Notified { id: Option<u32>, status: u16 },
}

impl Phone {
    /// A telephone that has yet to call or ring.
    pub fn new(
        now: Instant,
        device: Device,
        dialog: usize,
        features: &Features,
        tone: Tone,
    ) -> Phone {
        Phone {
            device,
            dialog,
            tone,
            receiver: Receiver::default(),
            is_caller: false,
            began: now,
            answered: None,
            is_confirmed: false,
            is_cancelled_late: false,
            ended: None,
            is_holding: false,
            changed: now,
            events: Vec::new(),
            response: None,
            calling: None,
            wanted: VecDeque::new(),
            requested: None,
            has_refused_for_glare: false,
            timed_out: None,
            retry_at: now,
            refresh_at: None,
            unacknowledged: None,
            remote_cseq: None,
            has_offered: true,
            uses_info: features.has(Feature::Info),
            has_session_timer: features.has(Feature::SessionTimer),
            transmitter: Transmitter::default(),
        }
    }

    /// Sends the first INVITE.
    pub fn call(&mut self, agent: &mut Agent, fields: &[String], has_offer: bool) {
        self.is_caller = true;
        self.calling = Some(false);
        self.has_offered = has_offer;
        agent.dialogs[self.dialog].skip_cseq(FIRST_CSEQ);
        let mut invite = agent.request(self.dialog, "INVITE");
        for field in fields {
            invite.set(field);
        }
        if !has_offer {
            invite.set_body("");
        }
        self.send_session_message(agent, invite, "uac");
    }

    /// Rings for its dialog's open INVITE, and sends the final response at a time.
    pub fn ring(&mut self, agent: &mut Agent, invite: &Message, until: Instant, status: u16) {
        self.remote_cseq = Some(invite.cseq().0);
        self.unacknowledged = self.remote_cseq;
        self.response = Some((until, status));
        agent.dialogs[self.dialog].skip_cseq(FIRST_CSEQ);
        agent.respond(self.dialog, 180);
    }

    pub const fn is_live(&self) -> bool {
        self.ended.is_none()
    }

    /// Whether its own INVITE has no final response yet.
    pub const fn is_calling(&self) -> bool {
        self.is_live() && self.response.is_none() && self.answered.is_none()
    }

    /// Whether it is answered and has not ended.
    pub const fn is_up(&self) -> bool {
        self.is_confirmed && self.is_live()
    }

    /// The change that it is waiting for.
    pub fn wanted(&self) -> Option<Change> {
        self.wanted.front().copied()
    }

    /// Whether the cluster has ended it.
    pub const fn is_released(&self) -> bool {
        matches!(self.ended, Some((_, Ending::Released)))
    }

    /// Whether it is up, and no change of its session is outstanding.
    pub fn is_stable(&self) -> bool {
        self.is_up() && self.wanted.is_empty() && self.unacknowledged.is_none()
    }

    /// The method by which it sends and expects digits; `None` if its session has none.
    pub fn digit_mode(&self, agent: &Agent) -> Option<DigitMode> {
        let audio = &agent.dialogs[self.dialog].audio;
        match events_type(audio) {
            _ if self.uses_info => Some(DigitMode::Info),
            Some(_) => Some(DigitMode::Event),
            None => codec_of(audio)?.1.law().and(Some(DigitMode::Inband)),
        }
    }

    /// Requests a change as soon as that is allowed.
    pub fn change(&mut self, change: Change) {
        self.wanted.push_back(change);
    }

    pub fn press(&mut self, agent: &mut Agent, key: char) {
        if self.uses_info {
            let body = format!("Signal={key}\r\nDuration=100\r\n");
            self.send(
                agent,
                "INFO",
                &["Content-Type: application/dtmf-relay"],
                &body,
            );
        } else {
            self.transmitter.press(key);
        }
    }

    /// Sends a request, and returns its CSeq.
    pub fn send(&self, agent: &mut Agent, method: &str, fields: &[&str], body: &str) -> u32 {
        let mut request = agent.request(self.dialog, method);
        request.set_body(body);
        for field in fields {
            request.set(field);
        }
        agent.send(self.dialog, &request);
        agent.dialogs[self.dialog].cseq()
    }

    pub fn hang_up(&mut self, now: Instant, agent: &mut Agent) {
        self.end(now, agent, Ending::Left);
    }

    pub fn exchange_audio(&mut self, now: Instant, agent: &mut Agent) {
        let audio = &mut agent.dialogs[self.dialog].audio;
        if self.is_live() {
            self.receiver.receive(now, audio);
            if self.answered.is_some() {
                // It wraps after 1 to 3 s, so that a successor needs the rollover counter of SRTP (RFC 3711 §3.3.1).
                audio.first_sequence =
                    u16::MAX - 50 - (self.began.as_nanos() / 1_000_000 % 100) as u16;
                self.transmitter.send(audio, self.tone);
                if (now.as_nanos() / 20_000_000).is_multiple_of(50) {
                    audio.send_report(now.as_nanos());
                }
            }
        }
    }

    /// Does what is due.
    pub fn poll(&mut self, now: Instant, agent: &mut Agent) {
        for message in std::mem::take(&mut agent.dialogs[self.dialog].timed_out) {
            self.timed_out.get_or_insert(now);
            match (message.status(), message.name()) {
                (Some(200), _) => self.end(now, agent, Ending::TimedOut("ACK")),
                (None, "INVITE" | "UPDATE") => self.end(now, agent, Ending::TimedOut("response")),
                _ => {}
            }
        }
        // RFC 3261 §9.1: a CANCEL waits for a provisional response.
        if self.calling == Some(false) && !self.is_live() && agent.dialogs[self.dialog].is_trying {
            self.calling = Some(true);
            self.send(agent, "CANCEL", &[], "");
        }
        if let Some((_, status)) = self.response.take_if(|(at, _)| now >= *at) {
            if status == 200 {
                self.answered = Some(now);
                self.accept(now, agent);
            } else {
                agent.respond(self.dialog, status);
                self.ended = Some((now, Ending::Left));
            }
        }
        if self.requested.map(|since| now.since(since)) > Some(FINAL_RESPONSE_MAX) {
            self.timed_out.get_or_insert(now);
            self.end(now, agent, Ending::TimedOut("final response"));
        }
        match self.refresh_at.take_if(|at| now >= *at) {
            Some(_) if self.is_caller => self.change(Change::Refresh),
            Some(_) => {
                self.timed_out.get_or_insert(now);
                self.end(now, agent, Ending::TimedOut("session refresh"));
            }
            None => {}
        }
        let may_request = self.is_up() && self.requested.is_none() && self.unacknowledged.is_none();
        if let Some(change) = self.wanted()
            && may_request
            && now >= self.retry_at
        {
            self.request_change(now, agent, change);
        }
    }

    pub fn receive(&mut self, now: Instant, agent: &mut Agent, message: &Message) {
        match message.status() {
            Some(status @ 200..) => self.receive_response(now, agent, message, status),
            Some(_) => {}
            None if message.name() == "ACK" => {
                self.is_confirmed |= self
                    .unacknowledged
                    .take_if(|cseq| *cseq == message.cseq().0)
                    .is_some();
            }
            None => self.receive_request(now, agent, message),
        }
    }

    fn receive_request(&mut self, now: Instant, agent: &mut Agent, request: &Message) {
        let cseq = request.cseq().0;
        // RFC 3261 §12.2.2.
        if request.name() != "CANCEL" && self.remote_cseq >= Some(cseq) {
            return agent.respond(self.dialog, 500);
        }
        self.remote_cseq = self.remote_cseq.max(Some(cseq));
        let has_offer = !request.body().is_empty();
        let is_inviting = self.answered.is_none()
            || self.requested.is_some() && self.wanted() != Some(Change::Refresh);
        let status = match request.name() {
            "CANCEL" if self.response.is_none() => {
                self.is_cancelled_late = true;
                200
            }
            "CANCEL" | "BYE" => {
                agent.respond(self.dialog, 200);
                return self.end(now, agent, Ending::Released);
            }
            // A subscription outlasts the session (RFC 5057 §3).
            "NOTIFY" => {
                let id = request
                    .header("Event")
                    .split_once(";id=")
                    .and_then(|(_, id)| id.parse().ok());
                if let Some(status @ 200..) = request
                    .body()
                    .split(' ')
                    .nth(1)
                    .and_then(|word| word.parse().ok())
                {
                    self.events.push(Event::Notified { id, status });
                }
                200
            }
            _ if !self.is_live() => 481,
            "INVITE" if is_inviting => {
                self.has_refused_for_glare = true;
                491
            }
            "UPDATE" if is_inviting && has_offer => 491,
            "INVITE" | "UPDATE"
                if has_offer && !agent.dialogs[self.dialog].audio.accepts(request) =>
            {
                488
            }
            "INVITE" => {
                self.unacknowledged = Some(cseq);
                return self.accept(now, agent);
            }
            "UPDATE" => return self.accept(now, agent),
            "REFER" => {
                self.events.push(Event::Referred(cseq));
                202
            }
            "INFO" => {
                let key = request.sdp_line("Signal=").trim().chars().next();
                if let Some(key) = key {
                    self.receiver.digits.push((key, DigitMode::Info));
                }
                200
            }
            _ => 200,
        };
        agent.respond(self.dialog, status);
    }

    fn receive_response(
        &mut self,
        now: Instant,
        agent: &mut Agent,
        response: &Message,
        status: u16,
    ) {
        if !agent.dialogs[self.dialog].is_current(response) {
            return;
        }
        let method = response.cseq().1;
        let warning = response.header("Warning").to_owned();
        if (method, status) == ("INVITE", 200) {
            self.acknowledge(agent, response);
        }
        match (method, status) {
            ("INVITE", 200) if self.answered.is_none() => {
                self.calling = None;
                self.answered = Some(now);
                self.is_confirmed = true;
                self.schedule_refresh(now);
                if !self.is_live() {
                    self.send(agent, "BYE", &[], "");
                }
            }
            ("INVITE", _) if self.answered.is_none() => {
                self.calling = None;
                self.end(now, agent, Ending::Refused(status, warning));
            }
            ("INVITE" | "UPDATE" | "OPTIONS", 408 | 481) => {
                self.end(now, agent, Ending::Unknown(status))
            }
            ("INVITE" | "UPDATE", _)
                if (method == "UPDATE") == (self.wanted() == Some(Change::Refresh)) =>
            {
                self.complete_change(now, agent, response.cseq().0, status);
            }
            ("REFER", _) => self.events.push(Event::ReferResponse(status, warning)),
            _ => {}
        }
    }

    fn acknowledge(&mut self, agent: &mut Agent, response: &Message) {
        let mut answer = String::new();
        if !std::mem::replace(&mut self.has_offered, true) {
            let audio = &mut agent.dialogs[self.dialog].audio;
            answer = audio.answer(response);
            audio.learn(response);
        }
        self.send(agent, "ACK", &[], &answer);
    }

    fn request_change(&mut self, now: Instant, agent: &mut Agent, change: Change) {
        self.requested = Some(now);
        self.has_refused_for_glare = false;
        let audio = &mut agent.dialogs[self.dialog].audio;
        let codecs = audio.profile.codecs.clone();
        audio.profile.codecs = match (change, codec_of(audio)) {
            (Change::Recode, Some((_, AudioCodec::Pcma))) => vec![AudioCodec::Pcmu],
            (Change::Recode, _) => vec![AudioCodec::Pcma],
            (_, Some((_, codec))) => vec![codec],
            (_, None) => codecs.clone(),
        };
        audio.profile.is_holding =
            change == Change::Hold || self.is_holding && change != Change::Resume;
        let method = if change == Change::Refresh {
            "UPDATE"
        } else {
            "INVITE"
        };
        let request = agent.request(self.dialog, method);
        agent.dialogs[self.dialog].audio.profile.codecs = codecs;
        self.send_session_message(agent, request, if self.is_caller { "uac" } else { "uas" });
    }

    fn complete_change(&mut self, now: Instant, agent: &mut Agent, cseq: u32, status: u16) {
        let (Some(sent), Some(change)) = (self.requested.take(), self.wanted()) else {
            return;
        };
        // RFC 3261 §12.2.2: a request that a later one has overtaken must get 500.
        let is_overtaken = status == 500 && cseq < agent.dialogs[self.dialog].cseq();
        let profile = &mut agent.dialogs[self.dialog].audio.profile;
        if status == 200 {
            self.is_holding = profile.is_holding;
            self.changed = now;
            self.schedule_refresh(now);
        } else {
            profile.is_holding = self.is_holding;
            if is_overtaken {
                self.events.push(Event::Overtaken(change, sent));
            } else {
                self.events.push(Event::Refused(change, status));
            }
        }
        if matches!(status, 491 | 500..) {
            // RFC 3261 §14.1: the owner of the Call-ID waits longer. The clock stands in for a random number.
            let spread = Duration::from_millis(now.as_nanos() / 1_000_000 * 7_919 % 1_900);
            self.retry_at =
                now + spread + Duration::from_millis(if self.is_caller { 2_100 } else { 100 });
        } else {
            self.wanted.pop_front();
        }
    }

    /// Responds to an INVITE or UPDATE with 200.
    fn accept(&mut self, now: Instant, agent: &mut Agent) {
        self.changed = now;
        if !self.is_caller {
            self.schedule_refresh(now);
        }
        let response = agent.response(self.dialog, 200);
        self.send_session_message(agent, response, if self.is_caller { "uas" } else { "uac" });
    }

    /// With a session timer, the caller of each leg is its refresher (RFC 4028).
    fn send_session_message(&self, agent: &mut Agent, mut text: Text, refresher: &str) {
        text.set("Allow: INVITE, ACK, CANCEL, BYE, OPTIONS, UPDATE, INFO, REFER, NOTIFY");
        if self.has_session_timer {
            text.set("Supported: timer");
            text.set(&format!("Session-Expires: 90;refresher={refresher}"));
        }
        agent.send(self.dialog, &text);
    }

    /// The refresher has half of the 90 s, and the other side hangs up after two thirds (RFC 4028 §10).
    fn schedule_refresh(&mut self, now: Instant) {
        let seconds = if self.is_caller { 45 } else { 60 };
        self.refresh_at = self
            .has_session_timer
            .then(|| now + Duration::from_secs(seconds));
    }

    fn end(&mut self, now: Instant, agent: &mut Agent, ending: Ending) {
        if !self.is_live() {
            return;
        }
        if self.response.take().is_some() {
            agent.respond(
                self.dialog,
                if ending == Ending::Released { 487 } else { 480 },
            );
        } else if self.answered.is_some() && ending != Ending::Released {
            self.send(agent, "BYE", &[], "");
        }
        self.ended = Some((now, ending));
    }
}

/// Differs from the cluster's numbers, so that an event id that is not translated shows.
pub(crate) const FIRST_CSEQ: u32 = 700;
/// The wait for the final response to a re-INVITE that has got a provisional one.
const FINAL_RESPONSE_MAX: Duration = Duration::from_secs(35);
