//! The dialog logic shared by callers and callees (RFC 3261 §12, §14, §15): sending and receiving in-dialog requests,
//! and the checks that both ends make.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use machine::Instant;

use crate::digest::NonceUse;
use crate::early::Reliable;
use crate::hop::Hop;
use crate::local::{CallRef, Event, Flow, Local, Output, address_of};
use crate::manners::{Manner, Manners};
use crate::message::{Message, Method, Start, uri_of};
use crate::pending::{Pending, earliest, tick};
use crate::sdp::Audio;
use crate::violation::Violation;
use crate::writer::{Request, respond_with};

/// The result of a message or a tick, for the call that owns the session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SessionEvent {
    /// Nothing that the call must know.
    Nothing,
    /// Our 2xx was acknowledged.
    Acknowledged,
    /// Our 2xx was not acknowledged for 64·T1.
    Unacknowledged,
    /// A reliable response of ours was acknowledged.
    Pracked,
    /// Our UPDATE was answered with this status.
    Updated(u16),
    /// The far side's BYE was answered.
    ByeReceived,
    /// Our BYE was answered with this status.
    ByeAnswered(u16),
    /// Our request was not answered for 64·T1.
    Unanswered(Method),
}

/// One end's view of its dialog (RFC 3261 §12.1).
#[derive(Debug)]
pub(crate) struct Dialog {
    pub(crate) call_id: String,
    /// From of our requests: our URI and tag.
    pub(crate) local: String,
    pub(crate) local_tag: String,
    /// To of our requests; with the tag once it is known.
    pub(crate) remote: String,
    pub(crate) remote_tag: String,
    /// The remote target (§12.2.1.1).
    pub(crate) target: String,
    pub(crate) routes: Vec<String>,
    /// The far side's route set, first hop first.
    pub(crate) remote_routes: Vec<String>,
    /// Our Contact URI.
    pub(crate) contact: String,
    /// Our previous Contact URI.
    pub(crate) previous_contact: Option<String>,
    pub(crate) cseq: u32,
    pub(crate) cseq_remote: Option<u32>,
    /// The flow of the far side's last message.
    pub(crate) flow: Flow,
}

/// The dialog, our media, and the pending transactions.
#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) local: Arc<Local>,
    pub(crate) call: CallRef,
    pub(crate) dialog: Dialog,
    pub(crate) audio: Audio,
    pub(crate) outputs: VecDeque<Output>,
    pub(crate) violation: Option<Violation>,
    /// Our BYE or re-INVITE.
    pub(crate) request: Option<Pending>,
    /// Whether our INVITE that began the dialog has no final response.
    pub(crate) is_calling: bool,
    /// Our final response to INVITE or re-INVITE.
    pub(crate) answer: Option<Pending>,
    /// Our 2xx carried the offer, so its ACK must bring the answer.
    pub(crate) offered_late: bool,
    /// The far side's BYE is answered by 407.
    pub(crate) challenges_bye: bool,
    /// The far side's re-INVITEs are answered by 407.
    pub(crate) challenges_reinvite: bool,
    /// The last request's branch and what we answered.
    last: Option<(String, Bytes)>,
    /// The last ACK of a 2xx, by CSeq.
    ack: Option<(u32, Bytes)>,
    pub(crate) sdp_version: u32,
    branches: u32,
    is_closed: bool,
    /// Whether we answered a request with 481, which ends the dialog for the far side (RFC 3261 §12.2.1.2).
    pub(crate) denied_dialog: bool,
    /// This end's unusual behaviours.
    pub(crate) manners: Manners,
    /// Our real RTP address, which may differ from the one in our SDP.
    pub(crate) receive_address: SocketAddr,
    /// The audio line of the far side's last SDP.
    pub(crate) remote_audio: Option<Audio>,
    /// The number of negotiated streams besides the audio.
    pub(crate) streams: usize,
    /// Whether media flows.
    pub(crate) up: bool,
    /// Whether we hold the far side.
    pub(crate) held: bool,
    /// Whether the far side has agreed to our last re-INVITE.
    pub(crate) agreed: bool,
    /// Our reliable provisional response.
    pub(crate) early: Option<Reliable>,
    /// Tags of the far side in early dialogs.
    pub(crate) tags: Vec<String>,
    /// The far side's tag in the dialog of its last request.
    last_requester: String,
    /// The CSeq of the last authenticated INVITE.
    authenticated_cseq: Option<u32>,
    /// The nonce and nonce count of the far side's last credentials.
    nonce_use: Option<NonceUse>,
    /// The number of challenges sent.
    challenges: u32,
}

impl Session {
    pub(crate) fn new(
        local: Arc<Local>,
        call: CallRef,
        dialog: Dialog,
        audio: Audio,
        manners: Manners,
    ) -> Session {
        Session {
            receive_address: audio.address,
            local,
            call,
            dialog,
            audio,
            outputs: VecDeque::new(),
            violation: None,
            request: None,
            is_calling: false,
            answer: None,
            offered_late: false,
            challenges_bye: false,
            challenges_reinvite: false,
            last: None,
            ack: None,
            sdp_version: 0,
            branches: 0,
            is_closed: false,
            denied_dialog: false,
            manners,
            remote_audio: None,
            streams: 0,
            up: false,
            held: false,
            agreed: true,
            early: None,
            tags: Vec::new(),
            last_requester: String::new(),
            nonce_use: None,
            authenticated_cseq: None,
            challenges: 0,
        }
    }

    /// Notes the first rule that the far side broke; the call continues, so that it ends cleanly.
    pub(crate) fn note_violation(&mut self, violation: Violation) {
        self.violation.get_or_insert(violation);
    }

    /// Queues an event.
    pub(crate) fn emit(&mut self, event: Event) {
        self.outputs.push_back(Output::Event {
            call: self.call,
            event,
        });
    }

    /// Returns a new Via branch.
    pub(crate) fn next_branch(&mut self) -> String {
        self.branches += 1;
        Local::branch(&self.dialog.local_tag, self.branches)
    }

    /// Sends a request inside the dialog.
    pub(crate) fn send_request(&mut self, now: Instant, method: Method) {
        self.dialog.cseq += 1;
        let branch = self.next_branch();
        let cseq = self.dialog.cseq;
        let offers = matches!(method, Method::Invite | Method::Update);
        let sdp = offers.then(|| self.description());
        if offers {
            self.agreed = false;
        }
        let bytes = self.write(method, &branch, cseq, sdp.as_deref(), "");
        let flow = self.next_hop();
        let pending = Pending::request(now, &self.local, method, cseq, branch, bytes, flow);
        self.outputs.push_back(pending.send());
        self.request = Some(pending);
    }

    /// Establishes or confirms the dialog from a response to our INVITE (§12.1.2).
    pub(crate) fn establish_dialog(&mut self, response: &Message) {
        let Session { dialog, local, .. } = self;
        dialog.remote.clone_from(&response.to);
        dialog.remote_tag.clone_from(&response.to_tag);
        // The caller's route set is the Record-Route in reverse, without the proxies on our side.
        let ours = &local.record_routes;
        let routes = response
            .record_routes
            .iter()
            .rev()
            .filter(|route| !ours.contains(route));
        dialog.routes = routes.cloned().collect();
        if let Some(target) = &response.contact {
            dialog.target.clone_from(target);
        }
    }

    /// Adds another stream to our later offers.
    pub(crate) fn add_stream(&mut self) {
        let port = self.receive_address.port() + 1;
        if self.audio.others.is_empty() {
            self.audio.others.push(format!("video {port} RTP/AVP 96"));
        }
    }

    /// Changes our Contact (§12.2).
    pub(crate) fn change_contact(&mut self) {
        let user = self
            .dialog
            .contact
            .split([':', '@'])
            .nth(1)
            .unwrap_or_default();
        let next = self.local.second_contact(user);
        self.dialog.previous_contact = Some(std::mem::replace(&mut self.dialog.contact, next));
    }

    /// Repeats our offer in a re-INVITE, unless a request of ours is pending.
    pub(crate) fn probe(&mut self, now: Instant) {
        if self.request.is_none() {
            self.send_request(now, Method::Invite);
        }
    }

    /// Acknowledges a 2xx to INVITE, with our answer where that had the offer: a transaction of its own (§13.2.2.4). `lost`
    /// ACKs are only remembered.
    pub(crate) fn acknowledge(&mut self, cseq: u32, lost: bool, answer: Option<&[u8]>) {
        let bytes = match &self.ack {
            Some((acknowledged, bytes)) if *acknowledged == cseq => bytes.clone(),
            _ => {
                let branch = self.next_branch();
                self.write(Method::Ack, &branch, cseq, answer, "")
            }
        };
        self.ack = Some((cseq, bytes.clone()));
        if !lost {
            let flow = self.next_hop();
            self.outputs.push_back(Output::Send { flow, bytes });
        }
    }

    /// Acknowledges a refusal of `invite`: part of its transaction, same branch (§17.1.1.3).
    pub(crate) fn acknowledge_refusal(
        &mut self,
        uri: &str,
        to: &str,
        branch: &str,
        cseq: u32,
        flow: Flow,
        routed: bool,
    ) {
        let bytes = Request {
            method: Method::Ack,
            uri,
            via: &self.local.via,
            branch,
            routes: if routed { &self.dialog.routes } else { &[] },
            record_routes: &[],
            lines: &[],
            from: &self.dialog.local,
            to,
            call_id: &self.dialog.call_id,
            cseq,
            contact: None,
            sdp: None,
        }
        .write();
        self.outputs.push_back(Output::Send { flow, bytes });
    }

    /// Stops sending, except for responses to retransmissions.
    pub(crate) fn close(&mut self) {
        self.is_closed = true;
        self.request = None;
        self.answer = None;
        self.outputs.push_back(Output::StopMedia {
            call: self.call,
            ended: true,
        });
    }

    /// Responds to a request, and caches the response for retransmissions.
    pub(crate) fn respond(
        &mut self,
        request: &Message,
        flow: Flow,
        status: u16,
        sdp: Option<&[u8]>,
    ) -> Bytes {
        self.respond_with(request, flow, status, sdp, "")
    }

    /// The same with further header lines.
    fn respond_with(
        &mut self,
        request: &Message,
        flow: Flow,
        status: u16,
        sdp: Option<&[u8]>,
        lines: &str,
    ) -> Bytes {
        let with_contact =
            matches!(request.cseq.1, Method::Invite | Method::Update) && status < 300;
        let contact = with_contact.then_some(self.dialog.contact.as_str());
        let bytes = respond_with(request, status, &self.dialog.local_tag, contact, sdp, lines);
        self.last = Some((request.branch.clone(), bytes.clone()));
        self.outputs.push_back(Output::Send {
            flow,
            bytes: bytes.clone(),
        });
        bytes
    }

    /// Resends the cached response to a retransmitted request.
    pub(crate) fn repeat(&mut self, request: &Message, flow: Flow) -> bool {
        match &self.last {
            Some((branch, bytes)) if *branch == request.branch => {
                self.outputs.push_back(Output::Send {
                    flow,
                    bytes: bytes.clone(),
                });
                true
            }
            _ => false,
        }
    }

    /// Handles an in-dialog request.
    pub(crate) fn on_request(
        &mut self,
        now: Instant,
        request: &Message,
        flow: Flow,
    ) -> SessionEvent {
        let method = request.cseq.1;
        if method == Method::Ack {
            return self.on_ack(request);
        }
        if self.repeat(request, flow) {
            return SessionEvent::Nothing;
        }
        // RFC 3261 §15.1.1: the session ends for the sender of a BYE.
        let is_bye_pending = self
            .request
            .as_ref()
            .is_some_and(|pending| pending.method == Method::Bye);
        if self.is_closed || (is_bye_pending && method != Method::Bye) {
            self.denied_dialog = true;
            self.respond(request, flow, 481, None);
            return SessionEvent::Nothing;
        }
        self.check_request(request);
        // Each early dialog has its own numbers.
        if self.last_requester != request.from_tag && self.tags.contains(&self.last_requester) {
            self.dialog.cseq_remote = None;
        }
        self.last_requester.clone_from(&request.from_tag);
        // RFC 3261 §12.2.2: a lower number is out of order.
        if self
            .dialog
            .cseq_remote
            .is_some_and(|last| request.cseq.0 <= last)
        {
            self.note_violation(Violation::CSeqOrder);
            self.respond(request, flow, 500, None);
            return SessionEvent::Nothing;
        }
        self.dialog.cseq_remote = Some(request.cseq.0);
        self.dialog.flow = flow;
        if !self.check_credentials(now, request, flow) {
            return SessionEvent::Nothing;
        }
        match method {
            Method::Bye => {
                self.answer = None;
                // Challenged or not, the session ends for the sender of a BYE (RFC 3261 §15.1.1).
                let status = if self.challenges_bye { 407 } else { 200 };
                self.respond(request, flow, status, None);
                return SessionEvent::ByeReceived;
            }
            Method::Invite => self.on_reinvite(now, request, flow),
            Method::Update => {
                let answer = self.answer_to(request);
                self.respond(request, flow, 200, answer.as_deref());
            }
            Method::Options | Method::Info => {
                self.respond(request, flow, 200, None);
            }
            Method::Prack if self.early.is_some() => return self.on_prack(request, flow),
            // Never offered, or not in Allow.
            Method::Prack | Method::Cancel | Method::Ack | Method::Register | Method::Other => {
                self.note_violation(Violation::UnexpectedRequest {
                    method: method.as_str(),
                });
                self.respond(request, flow, 481, None);
            }
        }
        SessionEvent::Nothing
    }

    /// Handles a response to our BYE, UPDATE or re-INVITE.
    pub(crate) fn on_response(&mut self, response: &Message) -> SessionEvent {
        let status = response.status().unwrap_or_default();
        let cseq = response.cseq.0;
        let Some(pending) = self
            .request
            .as_mut()
            .filter(|pending| pending.branch == response.branch)
        else {
            // A retransmitted 2xx: our ACK was lost.
            if response.cseq.1 == Method::Invite && (200..300).contains(&status) {
                self.acknowledge(cseq, false, None);
            }
            return SessionEvent::Nothing;
        };
        if status < 200 {
            pending.provisional();
            return SessionEvent::Nothing;
        }
        let Some(pending) = self.request.take() else {
            return SessionEvent::Nothing;
        };
        if let Err(violation) = self.check_response(response, &pending) {
            self.note_violation(violation);
        }
        if response.to_tag != self.dialog.remote_tag {
            self.note_violation(Violation::TagChanged { header: "To" });
        }
        match pending.method {
            Method::Invite => {}
            Method::Update => {
                if status < 300 {
                    self.agreed = true;
                    self.take_answer(response);
                }
                return SessionEvent::Updated(status);
            }
            _ => return SessionEvent::ByeAnswered(status),
        }
        if status < 300 {
            self.acknowledge(cseq, false, None);
            self.agreed = true;
            match self.read_answer(response) {
                Some(remote_audio) => {
                    self.mark_negotiated();
                    self.set_remote_audio(remote_audio);
                }
                None => self.note_violation(Violation::NoSdp),
            }
        } else {
            let uri = self.dialog.target.clone();
            let to = response.to.clone();
            self.acknowledge_refusal(&uri, &to, &pending.branch, cseq, pending.flow, true);
            // RFC 3261 §14.1: 491 is glare; anything else refuses a refresh that changes nothing.
            if status != 491 {
                self.note_violation(Violation::UnexpectedResponse {
                    status,
                    method: "INVITE",
                });
            }
        }
        SessionEvent::Nothing
    }

    /// Checks the rules common to all responses to our requests (§8.1.3.3).
    pub(crate) fn check_response(
        &self,
        response: &Message,
        pending: &Pending,
    ) -> Result<(), Violation> {
        response.check(self.local.transport.is_stream())?;
        if response.from_tag != self.dialog.local_tag {
            return Err(Violation::TagChanged { header: "From" });
        }
        if response.call_id != self.dialog.call_id {
            return Err(Violation::CallIdChanged);
        }
        if response.cseq != (pending.cseq, pending.method) {
            return Err(Violation::CSeqMismatch);
        }
        if response.to_tag.is_empty() && response.status().is_some_and(|status| status > 100) {
            return Err(Violation::Missing { header: "To tag" });
        }
        Ok(())
    }

    /// Sends the retransmissions that are due.
    pub(crate) fn tick(&mut self, now: Instant) -> SessionEvent {
        let method = self.request.as_ref().map(|pending| pending.method);
        if tick(&mut self.request, now, self.call, &mut self.outputs) {
            return SessionEvent::Unanswered(method.unwrap_or(Method::Other));
        }
        if tick(&mut self.answer, now, self.call, &mut self.outputs) {
            return SessionEvent::Unacknowledged;
        }
        if self
            .early
            .as_mut()
            .is_some_and(|early| early.tick(now, self.call, &mut self.outputs))
        {
            return SessionEvent::Unanswered(Method::Prack);
        }
        SessionEvent::Nothing
    }

    /// When `tick` has something to do.
    pub(crate) fn next(&self) -> Option<Instant> {
        let next = |pending: &Option<Pending>| pending.as_ref().and_then(Pending::next);
        earliest([
            next(&self.request),
            next(&self.answer),
            self.early.as_ref().and_then(Reliable::next),
        ])
    }

    fn on_ack(&mut self, request: &Message) -> SessionEvent {
        let Some(answer) = self.answer.take_if(|answer| answer.cseq == request.cseq.0) else {
            return SessionEvent::Nothing;
        };
        if answer.is_success() {
            self.mark_negotiated();
        }
        self.check_request(request);
        // RFC 3261 §22.1: an ACK has the credentials of its INVITE.
        if self.authenticated_cseq == Some(request.cseq.0) && request.credentials.is_none() {
            self.note_violation(Violation::Credentials("the ACK has none"));
        }
        if std::mem::take(&mut self.offered_late) {
            self.take_answer(request);
        }
        SessionEvent::Acknowledged
    }

    /// Whether a request has the required credentials, if any. Otherwise responds with 401.
    fn check_credentials(&mut self, now: Instant, request: &Message, flow: Flow) -> bool {
        let Some(lines) = self.challenge(request) else {
            return true;
        };
        let bytes = self.respond_with(request, flow, 401, None, &lines);
        if request.cseq.1 == Method::Invite {
            self.answer = Some(Pending::response(
                now,
                &self.local,
                401,
                request.cseq.0,
                bytes,
                flow,
            ));
        }
        false
    }

    /// The challenge for a request that lacks valid credentials, if one is needed (RFC 3261 §22.2).
    pub(crate) fn challenge(&mut self, request: &Message) -> Option<String> {
        if !self.manners.has(Manner::Challenge) {
            return None;
        }
        let guard = self.local.guard.as_ref()?;
        let nonce_use = guard.check(request);
        if let Ok(Some(nonce_use)) = &nonce_use {
            let before = self
                .nonce_use
                .as_ref()
                .filter(|before| before.nonce == nonce_use.nonce);
            let is_replay = before.is_some_and(|before| before.count >= nonce_use.count);
            if request.cseq.1 == Method::Invite {
                self.authenticated_cseq = Some(request.cseq.0);
            }
            self.nonce_use = Some(nonce_use.clone());
            if is_replay {
                self.note_violation(Violation::Credentials("their count comes again"));
            }
            return None;
        }
        self.challenges += 1;
        let lines = guard.challenge(&format!("{}.{}", self.dialog.local_tag, self.challenges));
        if let Err(violation) = nonce_use {
            self.note_violation(violation);
        }
        Some(lines)
    }

    fn refuse_reinvite(&mut self, now: Instant, request: &Message, flow: Flow, status: u16) {
        let bytes = self.respond(request, flow, status, None);
        self.answer = Some(Pending::response(
            now,
            &self.local,
            status,
            request.cseq.0,
            bytes,
            flow,
        ));
    }

    fn on_reinvite(&mut self, now: Instant, request: &Message, flow: Flow) {
        // RFC 3261 §14.2: our own INVITE or re-INVITE is under way.
        let pending = self.request.as_ref();
        if self.is_calling || pending.is_some_and(|pending| pending.method == Method::Invite) {
            return self.refuse_reinvite(now, request, flow, 491);
        }
        if self.challenges_reinvite {
            return self.refuse_reinvite(now, request, flow, 407);
        }
        match &request.contact {
            Some(target) => self.dialog.target.clone_from(target),
            None => self.note_violation(Violation::Missing { header: "Contact" }),
        }
        let sdp = match self.answer_to(request) {
            Some(sdp) => sdp,
            None => {
                self.offered_late = true;
                self.description()
            }
        };
        let bytes = self.respond(request, flow, 200, Some(&sdp));
        self.answer = Some(Pending::response(
            now,
            &self.local,
            200,
            request.cseq.0,
            bytes,
            flow,
        ));
    }

    fn check_request(&mut self, request: &Message) {
        let over_stream = self.local.transport.is_stream();
        let Start::Request(_, uri) = &request.start else {
            return;
        };
        let bare = |uri: &str| uri.split(';').next().map(str::to_owned);
        let contacts = [
            Some(&self.dialog.contact),
            self.dialog.previous_contact.as_ref(),
        ];
        let hops = contacts
            .into_iter()
            .flatten()
            .map(|target| Hop::of(target, &self.dialog.remote_routes));
        let hops: Vec<Hop> = hops.filter(|hop| bare(&hop.uri) == bare(uri)).collect();
        let has_same_routes = |hop: &Hop| {
            hop.routes
                .iter()
                .map(|route| uri_of(route))
                .eq(request.routes.iter().map(|route| uri_of(route)))
        };
        let is_early = !self.up && self.tags.contains(&request.from_tag);
        if let Err(violation) = request.check(over_stream) {
            self.note_violation(violation);
        } else if request.from_tag != self.dialog.remote_tag && !is_early {
            self.note_violation(Violation::TagChanged { header: "From" });
        } else if request.call_id != self.dialog.call_id {
            self.note_violation(Violation::CallIdChanged);
        } else if hops.is_empty() {
            self.note_violation(Violation::RequestUri);
        } else if !hops.iter().any(has_same_routes) {
            self.note_violation(Violation::Route);
        }
    }

    pub(crate) fn write(
        &self,
        method: Method,
        branch: &str,
        cseq: u32,
        sdp: Option<&[u8]>,
        line: &str,
    ) -> Bytes {
        let contact = matches!(method, Method::Invite | Method::Update);
        let hop = Hop::of(&self.dialog.target, &self.dialog.routes);
        Request {
            method,
            uri: &hop.uri,
            via: &self.local.via,
            branch,
            routes: &hop.routes,
            record_routes: &[],
            lines: if line.is_empty() {
                &[]
            } else {
                std::slice::from_ref(&line)
            },
            from: &self.dialog.local,
            to: &self.dialog.remote,
            call_id: &self.dialog.call_id,
            cseq,
            contact: contact.then_some(self.dialog.contact.as_str()),
            sdp,
        }
        .write()
    }

    /// The next hop of in-dialog requests: the first route or the remote target over UDP, the existing connection over
    /// TCP.
    pub(crate) fn next_hop(&self) -> Flow {
        if self.local.transport.is_stream() {
            return self.dialog.flow;
        }
        let hop = self
            .dialog
            .routes
            .first()
            .map_or(self.dialog.target.as_str(), |route| uri_of(route));
        address_of(hop).map_or(self.dialog.flow, Flow::Datagram)
    }
}
