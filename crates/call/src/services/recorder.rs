//! The dialog with one SIPREC recorder (RFC 7866 §6): its INVITE, the re-INVITEs that follow the call, probes, and BYE.
//!
//! Its owner does not call [`Recorder::drive`] while the leg has a change that is not committed.

use std::time::Duration;

use bytes::Bytes;
use dialog::Dialog;
use env::{Attachment, ForkTrack};
use machine::Instant;
use record::{Flow, RecorderLeg, RecorderSession};
use sip::{Message, Method, OwnedMessage};
use thiserror::Error;
use transaction::{ClientInput, Output as Tx};
use trunk::{Hop, Host, Transport};

use super::offer::{Offer, barred, received_tracks};
use super::recorder_requests::{Client, Requests};
use super::{recorder_digest, recorder_targets};
use crate::base::call_context::CallContext;
use crate::base::io::{Event, Output, RelayChange};
use crate::dialogs::message::invite_sent;
use crate::wire::challenge::ANSWERS_MAX;
use crate::wire::description::description;

#[derive(Debug)]
pub(super) struct Recorder {
    leg: RecorderLeg,
    state: State,
    /// Our request that has no final response yet, and the digest of its SDP and metadata.
    request: Option<(Client, u64)>,
    /// The CSeq of a 2xx whose ACK waits for a commit.
    unacknowledged: Option<u32>,
    /// Until when the next copy of a 2xx without an ACK may arrive, also after our BYE (RFC 3261 §13.3.1.4).
    lingers_until: Instant,
    /// The tracks that the relay has.
    attached: Option<[Option<ForkTrack>; 2]>,
    /// Why it has failed, until that is reported.
    failure: Option<RecorderError>,
    /// Whether the recorder may have answered a predecessor's INVITE, with another body than ours.
    is_repeated: bool,
    /// The CSeqs after the leg's that have been used without a commit: by probes, or perhaps by a predecessor.
    uncommitted: u32,
    /// Whether a predecessor may have used one more for a BYE, which waits for no commit either.
    is_inherited: bool,
    /// Whether the current host has sent a provisional response.
    is_proceeding: bool,
    /// The CSeq of its last request that raised our SDP's version.
    renewed_for: Option<u32>,
    /// A response that waits for the commit of that version, or of a new Contact.
    response: Option<(Flow, Bytes)>,
    /// The ACKs for the latest redirects and challenges.
    retry_acks: Vec<RetryAck>,
    /// The number of challenges in a row.
    challenges: u8,
    /// The number of Contacts that were put last for their silence.
    skipped: usize,
}

/// It waits for a commit: a successor that repeats an acknowledged INVITE would get no response (RFC 3261 §17.2.1).
#[derive(Debug)]
struct RetryAck {
    cseq: u32,
    flow: Flow,
    bytes: Bytes,
    is_due: bool,
}

#[derive(Debug)]
enum State {
    /// It is called at this time.
    New(Instant),
    /// Its name is looked up, until then at most.
    Locating(Instant),
    /// Its hosts are known, and none has been called.
    Located(Vec<Hop>),
    /// These hosts are left. The current one must answer by then.
    Inviting(Vec<Hop>, Instant),
    /// The dialog stands. No re-INVITE is sent before `reinvite_at`, and a probe is due at `probe_at`.
    Up {
        reinvite_at: Option<Instant>,
        probe_at: Instant,
    },
    /// The CSeq for a request is being committed.
    Due(Method<'static>),
    /// It has failed or the call has ended. It is forgotten then at the latest.
    Closing(Instant),
    Over,
}

/// Why a recorder has failed.
#[derive(Clone, Copy, Debug, Error)]
#[error("{}", self.reason())]
pub(super) enum RecorderError {
    Unreachable,
    /// A tenant's recorder may not be at this address.
    Barred(trunk::Barred),
    NoAnswer,
    Refused,
    UnusableAnswer,
    /// It has sent BYE.
    HungUp,
    /// It does not know its dialog any more.
    DialogGone,
    /// The relay can't serve it, for this reason.
    Relay(&'static str),
}

impl RecorderError {
    /// The reason in the CDR and in metrics.
    pub fn reason(self) -> &'static str {
        match self {
            RecorderError::Unreachable => "unreachable",
            RecorderError::Barred(barred) => trunk::Barred::word(barred),
            RecorderError::NoAnswer => "no-answer",
            RecorderError::Refused => "refused",
            RecorderError::UnusableAnswer => "unusable-answer",
            RecorderError::HungUp => "hung-up",
            RecorderError::DialogGone => "dialog-gone",
            RecorderError::Relay(reason) => reason,
        }
    }
}

impl Recorder {
    pub fn new(cx: &CallContext, mut leg: RecorderLeg) -> Recorder {
        if let Some(session) = &mut leg.session {
            session.flow = Flow {
                connection: 0,
                ..cx.flow_here(session.flow).unwrap_or(session.flow)
            };
        }
        let state = if leg.session.is_some() {
            State::Up {
                reinvite_at: None,
                probe_at: cx.now() + PROBE,
            }
        } else {
            State::New(cx.now())
        };
        Recorder {
            leg,
            state,
            request: None,
            unacknowledged: None,
            lingers_until: Instant::ZERO,
            attached: None,
            failure: None,
            is_repeated: false,
            uncommitted: 0,
            is_inherited: false,
            is_proceeding: false,
            renewed_for: None,
            response: None,
            retry_acks: Vec::new(),
            challenges: 0,
            skipped: 0,
        }
    }

    /// Gives a recorder that has ended its last dialog the time to restart.
    pub fn wait_for_restart(&mut self, now: Instant) {
        assert!(
            matches!(self.state, State::New(_)),
            "it has not been called yet"
        );
        self.state = State::New(now + RESTART);
    }

    /// Continues a recorder from its record.
    pub fn restore(cx: &CallContext, mut leg: RecorderLeg) -> Recorder {
        let is_unanswered = leg.session.is_none();
        // The first INVITE is sent again, perhaps from another address or after a pause (RFC 3264 §8).
        leg.version += u32::from(is_unanswered);
        let uncommitted = if is_unanswered {
            0
        } else {
            uncommitted_max(cx)
        };
        Recorder {
            uncommitted,
            is_repeated: is_unanswered,
            is_inherited: !is_unanswered,
            lingers_until: next_copy_by(cx),
            ..Recorder::new(cx, leg)
        }
    }

    /// What the record has of it; `None` once it is closing.
    pub const fn leg(&self) -> Option<&RecorderLeg> {
        if matches!(self.state, State::Closing(_) | State::Over) {
            None
        } else {
            Some(&self.leg)
        }
    }

    pub const fn is_over(&self) -> bool {
        matches!(self.state, State::Over)
    }

    pub const fn is_answered(&self) -> bool {
        self.attached.is_some()
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        let own = match self.state {
            State::New(at) | State::Locating(at) | State::Inviting(_, at) | State::Closing(at) => {
                Some(at)
            }
            State::Up {
                reinvite_at,
                probe_at,
            } if self.request.is_none() => {
                Some(reinvite_at.map_or(probe_at, |at| at.min(probe_at)))
            }
            _ => None,
        };
        own.into_iter()
            .chain(
                self.request
                    .as_ref()
                    .and_then(|(client, _)| client.poll_timeout()),
            )
            .min()
    }

    /// Whether a message is of this dialog. A request must have our tag, which can't be guessed.
    pub fn owns(&self, cx: &CallContext, message: &Message<'_>) -> bool {
        let requests = Requests::of(cx, &self.leg);
        message
            .call_id()
            .is_ok_and(|call_id| *call_id == requests.call_id())
            && (!message.is_request()
                || message.to_tag().ok().flatten() == Some(&requests.tag()[..]))
    }

    pub fn located(&mut self, name: &str, hops: &[Hop]) {
        if matches!(self.state, State::Locating(_)) && name == self.leg.target().to_string() {
            self.state = State::Located(hops.to_vec());
        }
    }

    /// The relay can't serve this recorder.
    pub const fn fail(&mut self, why: &'static str) {
        self.failure = Some(RecorderError::Relay(why));
    }

    pub fn unreachable(&mut self, now: Instant, flow: Flow) {
        if let Some((client, _)) = self
            .request
            .as_mut()
            .filter(|(client, _)| client.goes_to(flow))
        {
            client.handle(now, ClientInput::TransportError);
        }
    }

    /// Does whatever is due. Gives its leg and the reason once, when it has failed.
    pub fn drive(
        &mut self,
        cx: &mut CallContext,
        offer: &Offer<'_>,
    ) -> Option<(RecorderLeg, RecorderError)> {
        if let Some((flow, response)) = self.response.take() {
            cx.send(flow, response);
        }
        for ack in &mut self.retry_acks {
            if std::mem::take(&mut ack.is_due) {
                cx.send(ack.flow, ack.bytes.clone());
            }
        }
        if let Some(cseq) = self.unacknowledged.take() {
            self.send_ack(cx, cseq);
        }
        self.pump(cx);
        if self.leg().is_some() && self.failure.is_none() && !cx.has_ended() {
            self.failure = self.advance(cx, offer).err();
            self.pump(cx);
        }
        let failure = self.failure.take();
        let failure = if self.leg().is_some() && !cx.has_ended() {
            failure
        } else {
            None
        };
        if self.leg().is_some() && (failure.is_some() || cx.has_ended()) {
            self.close(cx, offer.stream);
        }
        if matches!(self.state, State::Closing(_)) && self.request.is_none() {
            self.state = match self.leg.session {
                Some(_) => State::Closing(self.lingers_until),
                None => State::Over,
            };
        }
        if matches!(self.state, State::Closing(at) if cx.now() >= at) {
            self.state = State::Over;
        }
        Some((self.leg.clone(), failure?))
    }

    fn advance(&mut self, cx: &mut CallContext, offer: &Offer<'_>) -> Result<(), RecorderError> {
        let now = cx.now();
        if matches!(self.state, State::New(at) if at <= now) {
            self.locate(cx);
        }
        self.order_hosts(cx);
        if matches!(self.state, State::Inviting(_, until) if now >= until) {
            self.report_silence(cx);
        }
        self.attach(cx, offer)?;
        match &mut self.state {
            State::Locating(until) if now >= *until => return Err(RecorderError::Unreachable),
            State::Inviting(hops, until) if now >= *until || self.request.is_none() => {
                let refusal = |hop: &Hop| barred(cx, &self.leg, hop.address);
                let why = if self.request.is_some() {
                    RecorderError::NoAnswer
                } else {
                    hops.iter()
                        .find_map(refusal)
                        .map_or(RecorderError::Unreachable, RecorderError::Barred)
                };
                hops.retain(|hop| {
                    refusal(hop).is_none()
                        && cx.context().address(hop.transport, hop.address).is_some()
                });
                let Hop {
                    transport,
                    address: remote,
                } = hops.drain(..hops.len().min(1)).next().ok_or(why)?;
                let flow = Flow {
                    transport,
                    local: cx.context().address(transport, remote).ok_or(why)?,
                    remote,
                    connection: 0,
                };
                *until = now
                    + if hops.first().is_some_and(|hop| hop.address == remote) {
                        TCP_ANSWER_TIMEOUT
                    } else {
                        ANSWER_TIMEOUT
                    };
                let invite = Requests::of(cx, &self.leg).invite(
                    cx.now(),
                    flow,
                    &offer.body(cx, &self.leg, flow),
                );
                self.is_proceeding = false;
                self.request = Some((invite.ok_or(why)?, offer.digest(cx, &self.leg, flow)));
            }
            State::Up {
                reinvite_at,
                probe_at,
            } if self.request.is_none() => {
                reinvite_at.take_if(|at| now >= *at);
                let is_current = self.leg.session.as_ref().is_none_or(|session| {
                    session.told == offer.digest(cx, &self.leg, session.flow)
                });
                let changes = !is_current && reinvite_at.is_none();
                let may_skip_commit = !self.is_inherited && self.uncommitted < uncommitted_max(cx);
                if !changes && now >= *probe_at && may_skip_commit {
                    self.uncommitted += 1;
                    self.send_in_dialog(cx, offer, Method::Options)?;
                } else if changes || now >= *probe_at {
                    self.leg.cseq +=
                        std::mem::take(&mut self.uncommitted) + 1 + u32::from(self.is_inherited);
                    self.is_inherited = false;
                    self.leg.version += u32::from(changes);
                    // Until the response, a successor can't know which state the recorder has.
                    if changes && let Some(session) = &mut self.leg.session {
                        session.told = 0;
                    }
                    self.state = State::Due(if changes {
                        Method::Invite
                    } else {
                        Method::Options
                    });
                }
            }
            &mut State::Due(method) => self.send_in_dialog(cx, offer, method)?,
            _ => {}
        }
        Ok(())
    }

    fn send_in_dialog(
        &mut self,
        cx: &mut CallContext,
        offer: &Offer<'_>,
        method: Method<'static>,
    ) -> Result<(), RecorderError> {
        let flow = self
            .leg
            .session
            .as_ref()
            .ok_or(RecorderError::Unreachable)?
            .flow;
        let body = (method == Method::Invite).then(|| offer.body(cx, &self.leg, flow));
        let cseq = self.leg.cseq + self.uncommitted;
        let request =
            Requests::of(cx, &self.leg).in_dialog(cx.now(), method, cseq, body.as_deref());
        self.request = request.map(|request| (request, offer.digest(cx, &self.leg, flow)));
        self.state = State::Up {
            reinvite_at: None,
            probe_at: cx.now() + PROBE,
        };
        Ok(())
    }

    fn locate(&mut self, cx: &mut CallContext) {
        let target = self.leg.target();
        self.state = match (&target.host, target.wanted()) {
            (Host::Ip(ip), _) => {
                let address = (
                    *ip,
                    target.port.unwrap_or(target.transport().default_port()),
                )
                    .into();
                // The INVITE is too large for UDP, unless that is asked for or is all there is (RFC 3261 §18.1.1).
                let by_size = (target.transport.is_none()
                    && !target.secure
                    && cx.context().health.may_connect_by_tcp(address))
                .then_some(Transport::Tcp);
                State::Located(
                    by_size
                        .into_iter()
                        .chain([target.transport()])
                        .map(|transport| Hop { transport, address })
                        .collect(),
                )
            }
            (Host::Name(_), wanted) => {
                let name = target.to_string().into();
                let draw = cx.seed();
                if let Some(wanted) = wanted {
                    cx.output(Output::LocatePeer { name, wanted, draw });
                }
                State::Locating(cx.now() + ANSWER_TIMEOUT)
            }
        };
    }

    /// Puts silent hosts last, and the whole recorder if it has no other.
    fn order_hosts(&mut self, cx: &CallContext) {
        let State::Located(located) = &self.state else {
            return;
        };
        let is_silent = |hop: &Hop| recorder_targets::is_silent(cx, located, *hop);
        let mut hops = located.clone();
        // A predecessor's INVITE may have been answered.
        if self.is_repeated {
            let challenger = self
                .leg
                .challenges
                .last()
                .and_then(|known| known.challenge.host);
            hops.sort_by_key(|hop| challenger != Some((hop.transport, hop.address)));
        } else {
            hops.sort_by_key(is_silent);
            if hops.first().is_some_and(is_silent) && self.skip_target(cx) {
                self.state = State::New(cx.now());
                return;
            }
        }
        self.state = State::Inviting(hops, cx.now());
    }

    /// Lets another Contact or recorder go first. Returns whether there is one.
    fn skip_target(&mut self, cx: &CallContext) -> bool {
        if self.skipped + 1 >= self.leg.contacts.len() {
            return recorder_targets::put_last(cx, &mut self.leg);
        }
        self.skipped += 1;
        self.leg.contacts.rotate_left(1);
        true
    }

    /// The initial INVITE is given up. Later calls avoid its host, if that has not responded by any transport.
    fn report_silence(&self, cx: &mut CallContext) {
        let (State::Inviting(hops, _), Some((client, _))) = (&self.state, &self.request) else {
            return;
        };
        let Flow {
            transport,
            remote: address,
            ..
        } = client.flow();
        if self.is_proceeding || self.is_repeated || hops.iter().any(|hop| hop.address == address) {
            return;
        }
        cx.report(Event::ContactSilent {
            host: Hop { transport, address },
            // A probe goes to the address, for which the host may have no certificate.
            is_probed: transport != Transport::Tls,
        });
    }

    /// Gives the relay the tracks of the recorder's last SDP.
    fn attach(&mut self, cx: &mut CallContext, offer: &Offer<'_>) -> Result<(), RecorderError> {
        let Some(session) = &self.leg.session else {
            return Ok(());
        };
        let tracks = offer
            .tracks(cx, &self.leg, session.flow, &session.theirs)
            .ok_or(RecorderError::UnusableAnswer)?;
        if self.attached.replace(tracks) != Some(tracks) {
            cx.relay(RelayChange::Attach(
                offer.stream,
                self.leg.number,
                Some(Box::new(Attachment::Fork(tracks))),
            ));
        }
        Ok(())
    }

    /// Sends what the transaction has, and ends one that has failed.
    fn pump(&mut self, cx: &mut CallContext) {
        let Some((client, _)) = &mut self.request else {
            return;
        };
        client.handle_timeout(cx);
        while let Some(output) = self
            .request
            .as_mut()
            .and_then(|(client, _)| client.poll(cx))
        {
            if matches!(output, Tx::TimedOut(_) | Tx::TransportFailed) {
                self.report_silence(cx);
                self.request = None;
                if matches!(self.state, State::Up { .. }) {
                    self.failure.get_or_insert(RecorderError::NoAnswer);
                }
            }
        }
        // A recorder that is gone must not cost the 32 s of a transaction.
        if matches!(self.state, State::Up { probe_at, .. } if self.request.is_some() && cx.now() + PROBE >= probe_at + SILENT)
        {
            self.failure = Some(RecorderError::NoAnswer);
        }
    }

    /// Ends the dialog, or cancels its INVITE.
    fn close(&mut self, cx: &mut CallContext, stream: u8) {
        if self.attached.take().is_some() && !cx.has_ended() {
            cx.relay(RelayChange::Attach(stream, self.leg.number, None));
        }
        self.state = State::Closing(cx.now() + CLOSE_TIMEOUT);
        match (&self.leg.session, &mut self.request) {
            (Some(_), request) => {
                if request
                    .as_ref()
                    .is_some_and(|(client, _)| client.invite().is_some())
                {
                    self.lingers_until = next_copy_by(cx);
                }
                self.send_bye(cx);
            }
            (None, Some((client, _))) => client.handle(cx.now(), ClientInput::Cancel),
            (None, None) => {}
        }
        self.pump(cx);
    }

    fn send_ack(&self, cx: &mut CallContext, cseq: u32) {
        if let Some((flow, ack)) = Requests::of(cx, &self.leg).ack(cseq) {
            cx.send(flow, ack);
        }
    }

    fn send_bye(&mut self, cx: &CallContext) {
        self.leg.cseq += std::mem::take(&mut self.uncommitted) + 1;
        let bye = Requests::of(cx, &self.leg).in_dialog(cx.now(), Method::Bye, self.leg.cseq, None);
        self.request = bye.map(|bye| (bye, 0));
    }

    /// Takes a response. `is_committing`: the leg may have a change that is not committed.
    pub fn receive(
        &mut self,
        cx: &mut CallContext,
        response: &Message<'_>,
        flow: Flow,
        is_committing: bool,
    ) {
        let (Some(status), Ok((cseq, method))) = (response.status(), response.cseq()) else {
            return;
        };
        let is_accepted = method == Method::Invite && status / 100 == 2;
        if status < 200 && method == Method::Invite {
            self.proceeds(cx, flow);
        }
        let Some((mut client, digest)) = self
            .request
            .take_if(|(client, _)| client.receive(cx.now(), response) && status >= 200)
        else {
            // A 2xx is retransmitted until its ACK, also to a successor.
            if is_accepted && self.leg.session.is_some() && !is_committing {
                self.unacknowledged = Some(cseq);
            }
            for ack in &mut self.retry_acks {
                ack.is_due |= ack.cseq == cseq && status >= 300;
            }
            return;
        };
        let host = Hop {
            transport: flow.transport,
            address: client.flow().remote,
        };
        if self.leg.session.is_none() && cx.context().health.is_silent(host) {
            cx.report(Event::ContactResponded(host));
        }
        if self.retries(cx, response, method, client.flow()) {
            if let Some((flow, bytes)) = client.write_ack(response) {
                self.retry_acks.insert(
                    0,
                    RetryAck {
                        cseq,
                        flow,
                        bytes,
                        is_due: true,
                    },
                );
                self.retry_acks.truncate(RETRY_ACKS_MAX);
            }
            return;
        }
        self.challenges = 0;
        if is_accepted {
            self.accepted(cx, (client.invite(), digest), response, flow);
            self.unacknowledged = Some(cseq);
            if matches!(self.state, State::Closing(_)) {
                self.send_ack(cx, cseq);
                self.unacknowledged = None;
                self.send_bye(cx);
            }
            return;
        }
        client.acknowledge(cx, response);
        match (&mut self.state, status) {
            (State::Inviting(hops, _), 503) if !hops.is_empty() => {}
            (State::Inviting(..), _) => self.failure = Some(RecorderError::Refused),
            (State::Up { .. }, 408 | 481) => self.failure = Some(RecorderError::DialogGone),
            // RFC 3261 §14.1.
            (State::Up { reinvite_at, .. }, 491 | 500) if method == Method::Invite => {
                *reinvite_at = Some(cx.now() + Duration::from_millis(2_100))
            }
            // It keeps the session that it has, and is not asked again.
            (State::Up { .. }, _) if method == Method::Invite => {
                if let Some(session) = &mut self.leg.session {
                    session.told = digest;
                }
            }
            _ => {}
        }
    }

    /// Prepares the request that follows a redirect or a challenge on `flow`. Returns whether there is one.
    fn retries(
        &mut self,
        cx: &CallContext,
        response: &Message<'_>,
        method: Method<'_>,
        flow: Flow,
    ) -> bool {
        // A challenged probe has shown that the recorder is alive.
        let is_wanted = method == Method::Bye || (method == Method::Invite && self.leg().is_some());
        if !is_wanted || !cx.context().features().follows_recorders {
            return false;
        }
        let is_challenged = self.challenges < ANSWERS_MAX
            && recorder_digest::take_challenge(cx, &mut self.leg, response, flow).is_some();
        self.challenges += u8::from(is_challenged);
        let State::Inviting(hops, _) = &mut self.state else {
            // A re-INVITE is sent again because the recorder still lacks the call's state.
            if is_challenged && method == Method::Bye {
                self.send_bye(cx);
            }
            return is_challenged;
        };
        if is_challenged {
            hops.retain(|hop| hop.address != flow.remote);
            hops.insert(
                0,
                Hop {
                    transport: flow.transport,
                    address: flow.remote,
                },
            );
        } else if recorder_targets::redirect(cx, &mut self.leg, response, flow) {
            self.state = State::New(cx.now());
            self.challenges = 0;
            self.skipped = 0;
        } else {
            return false;
        }
        self.leg.cseq += 1;
        self.leg.version += 1;
        self.is_repeated = false;
        true
    }

    /// A host that responds is alive (RFC 3261 §17.1.1.2), so it is waited for unless another can take the call.
    fn proceeds(&mut self, cx: &CallContext, flow: Flow) {
        let now = cx.now();
        let is_current = self
            .request
            .as_ref()
            .is_some_and(|(client, _)| client.goes_to(flow));
        if let State::Inviting(hops, until) = &mut self.state
            && is_current
            && !self.is_proceeding
        {
            self.is_proceeding = true;
            hops.retain(|hop| hop.address != flow.remote);
            *until = now
                + if hops.is_empty() && recorder_targets::is_last(cx, &self.leg) {
                    PROCEEDING
                } else {
                    ANSWER_TIMEOUT
                };
        }
    }

    fn accepted(
        &mut self,
        cx: &CallContext,
        (invite, digest): (Option<&OwnedMessage>, u64),
        ok: &Message<'_>,
        flow: Flow,
    ) {
        let theirs = description(ok).map(Bytes::copy_from_slice);
        if let Some(session) = &mut self.leg.session {
            session.told = digest;
            session.theirs = theirs.unwrap_or_else(|| session.theirs.clone());
            recorder_targets::refresh(cx, &mut self.leg, ok, flow);
            return;
        }
        let invite = invite.map(OwnedMessage::view);
        let dialog = invite.as_ref().and_then(|invite| {
            Dialog::from_response(&invite_sent(invite, None)?, ok, dialog::Settings::default()).ok()
        });
        let Some(dialog) = dialog.map(|dialog| dialog.state().clone()) else {
            self.failure = Some(RecorderError::UnusableAnswer);
            return;
        };
        let digest = if self.is_repeated { 0 } else { digest };
        self.leg.session = Some(Box::new(RecorderSession {
            dialog,
            flow,
            theirs: theirs.unwrap_or_default(),
            told: digest,
        }));
        if self.leg().is_some() {
            self.state = State::Up {
                reinvite_at: None,
                probe_at: cx.now() + PROBE,
            };
        }
    }

    /// Answers a request of the recorder. No provisional response is sent, so its retransmissions repair any loss.
    pub fn serve(
        &mut self,
        cx: &mut CallContext,
        offer: &Offer<'_>,
        request: &OwnedMessage,
        flow: Flow,
    ) {
        let view = request.view();
        let is_changing = self
            .request
            .as_ref()
            .is_some_and(|(client, _)| client.invite().is_some());
        let method = view.method();
        let sdp = description(&view);
        let is_open = self.leg().is_some();
        let has_session =
            method == Some(Method::Invite) || (method == Some(Method::Update) && sdp.is_some());
        let was_received = self
            .leg
            .session
            .as_ref()
            .map(|session| received_tracks(&session.theirs));
        let session = if is_open {
            self.leg.session.as_mut()
        } else {
            None
        };
        let status = match (method, session) {
            (Some(Method::Ack), session) => {
                if let (Some(session), Some(sdp)) = (session, sdp) {
                    session.theirs = Bytes::copy_from_slice(sdp);
                }
                return;
            }
            (Some(Method::Bye), _) => {
                self.leg.session = None;
                self.request = None;
                self.failure = Some(RecorderError::HungUp);
                200
            }
            (_, None) => 481,
            _ if has_session && is_changing => 491,
            (Some(Method::Invite | Method::Update), Some(session)) => {
                if let Some(sdp) = sdp {
                    session.theirs = Bytes::copy_from_slice(sdp);
                }
                // RFC 7866 §9.2.
                if view
                    .body()
                    .windows(15)
                    .any(|word| word == b"requestsnapshot")
                {
                    session.told = 0;
                }
                200
            }
            (Some(Method::Options | Method::Info), _) => 200,
            _ => 405,
        };
        let is_refresh = status == 200 && matches!(method, Some(Method::Invite | Method::Update));
        let has_moved =
            is_refresh && recorder_targets::refresh(cx, &mut self.leg, &view, flow).is_some();
        if has_moved && !is_changing {
            // Nobody may be left to answer a probe at the old address.
            self.request = None;
        }
        let mut must_wait = has_moved || (is_refresh && self.response.is_some());
        let mut body = None;
        if has_session && status == 200 {
            let session = self
                .leg
                .session
                .as_ref()
                .expect("the request has changed it");
            let cseq = view.cseq().ok().map(|(number, _)| number);
            // The directions may differ from those in our last SDP.
            let is_paused =
                was_received != Some([true; 2]) || received_tracks(&session.theirs) != [true; 2];
            let is_renewed = is_paused && self.renewed_for != cseq;
            if is_renewed {
                self.leg.version += 1;
                self.renewed_for = cseq;
            }
            body = Some(offer.sdp(cx, &self.leg, session.flow, self.leg.version, sdp));
            must_wait |= is_renewed;
        }
        let (flow, response) =
            Requests::of(cx, &self.leg).response(&view, flow, status, body.as_deref());
        if must_wait {
            self.response = Some((flow, response));
        } else {
            cx.send(flow, response);
        }
    }
}

/// The time by which a recorder has retransmitted a 2xx.
fn next_copy_by(cx: &CallContext) -> Instant {
    let times = cx.times();
    cx.now() + times.t2 + times.t1
}

/// The number of probes that may follow a committed CSeq without a commit. A successor skips as many, which RFC 3261 §12.2.2
/// allows. One of a release before 0.5 does not, so none are sent while such a node may take over.
fn uncommitted_max(cx: &CallContext) -> u32 {
    if cx.context().features().records_events {
        UNCOMMITTED_PROBES
    } else {
        0
    }
}

/// At one probe in 20 s, a commit is needed every five and a half hours.
const UNCOMMITTED_PROBES: u32 = 1_000;

/// A server repeats its response for 32 s at most, so only the latest ACKs are needed.
const RETRY_ACKS_MAX: usize = 4;

/// The pause before such a recorder is called again.
const RESTART: Duration = Duration::from_secs(2);
/// The time that the last recorder has to answer after a provisional response.
const PROCEEDING: Duration = Duration::from_secs(30);
/// The time that a recorder has to answer the first INVITE.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// The same over TCP, where UDP is tried next.
const TCP_ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval between OPTIONS in the dialog.
const PROBE: Duration = Duration::from_secs(20);
/// A request in the dialog that has no final response at its first retransmission after this time has failed.
const SILENT: Duration = Duration::from_secs(7);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(32);
