//! The dialog with one SIPREC recorder (RFC 7866 §6): its INVITE, the re-INVITEs that follow the call, probes, and BYE.
//!
//! Its owner does not call [`Recorder::tend`] while the leg has a change that is not committed.

use std::time::Duration;

use bytes::Bytes;
use dialog::Dialog;
use env::{Attachment, ForkTrack};
use machine::Instant;
use record::{Flow, RecorderLeg, RecorderSession};
use sip::{Message, Method, OwnedMessage};
use transaction::{ClientInput, Output as Tx};
use trunk::{Hop, Host, Transport};

use super::offer::{Offer, barred};
use super::recorder_requests::{Client, Requests};
use crate::base::io::{Output, RelayChange};
use crate::base::scope::Scope;
use crate::dialogs::message::invite_sent;
use crate::wire::description::description;

#[derive(Debug)]
pub(super) struct Recorder {
    leg: RecorderLeg,
    state: State,
    /// Our request that has no final response yet, and the digest of what it tells.
    request: Option<(Client, u64)>,
    /// The CSeq of a 2xx whose ACK waits for a commit.
    unacknowledged: Option<u32>,
    /// The tracks that the relay has.
    attached: Option<[Option<ForkTrack>; 2]>,
    /// Why it has failed, until that is reported.
    failure: Option<&'static str>,
}

#[derive(Debug)]
enum State {
    New,
    /// Its name is looked up, until then at most.
    Locating(Instant),
    /// These hosts are left. The current one must answer by then.
    Inviting(Vec<Hop>, Instant),
    /// The dialog stands. No re-INVITE is sent before `calm_at`, and a probe is due at `probe_at`.
    Up {
        calm_at: Option<Instant>,
        probe_at: Instant,
    },
    /// The CSeq for a request is being committed.
    Due(Method<'static>),
    /// It has failed or the call has ended. It is forgotten then at the latest.
    Closing(Instant),
    Over,
}

impl Recorder {
    pub fn new(cx: &Scope, mut leg: RecorderLeg) -> Recorder {
        leg.session
            .iter_mut()
            .for_each(|it| it.flow = Flow { connection: 0, ..cx.flow_here(it.flow).unwrap_or(it.flow) });
        let state = if leg.session.is_some() {
            State::Up { calm_at: None, probe_at: cx.now() + PROBE }
        } else {
            State::New
        };
        Recorder { leg, state, request: None, unacknowledged: None, attached: None, failure: None }
    }

    /// What the record has of it; `None` once it is closing.
    pub const fn leg(&self) -> Option<&RecorderLeg> {
        if matches!(self.state, State::Closing(_) | State::Over) { None } else { Some(&self.leg) }
    }

    pub const fn is_over(&self) -> bool {
        matches!(self.state, State::Over)
    }

    pub const fn is_answered(&self) -> bool {
        self.attached.is_some()
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        let own = match self.state {
            State::Locating(at) | State::Inviting(_, at) | State::Closing(at) => Some(at),
            State::Up { calm_at, probe_at } if self.request.is_none() => {
                Some(calm_at.map_or(probe_at, |it| it.min(probe_at)))
            }
            _ => None,
        };
        own.into_iter().chain(self.request.as_ref().and_then(|(it, _)| it.poll_timeout())).min()
    }

    /// Whether a message is of this dialog. A request must have our tag, which can't be guessed.
    pub fn owns(&self, cx: &Scope, message: &Message<'_>) -> bool {
        let requests = Requests::of(cx, &self.leg);
        message.call_id().is_ok_and(|it| *it == requests.call_id())
            && (!message.is_request() || message.to_tag().ok().flatten() == Some(&requests.tag()[..]))
    }

    pub fn located(&mut self, name: &str, hops: &[Hop]) {
        if matches!(self.state, State::Locating(_)) && name == self.leg.uri.target.to_string() {
            self.state = State::Inviting(hops.to_vec(), Instant::ZERO);
        }
    }

    /// The relay can't serve this recorder.
    pub const fn fail(&mut self, why: &'static str) {
        self.failure = Some(why);
    }

    pub fn unreachable(&mut self, now: Instant, flow: Flow) {
        if let Some((client, _)) = self.request.as_mut().filter(|(it, _)| it.goes_along(flow)) {
            client.handle(now, ClientInput::TransportError);
        }
    }

    /// Does whatever is due. Gives its leg and the reason once, when it has failed.
    pub fn tend(&mut self, cx: &mut Scope, offer: &Offer<'_>) -> Option<(RecorderLeg, &'static str)> {
        if let Some(cseq) = self.unacknowledged.take() {
            Requests::of(cx, &self.leg).ack(cseq).into_iter().for_each(|(flow, ack)| cx.send(flow, ack));
        }
        self.pump(cx);
        if self.leg().is_some() && self.failure.is_none() && !cx.has_ended() {
            self.failure = self.advance(cx, offer).err();
            self.pump(cx);
        }
        let failure = self.failure.take().filter(|_| self.leg().is_some() && !cx.has_ended());
        if self.leg().is_some() && (failure.is_some() || cx.has_ended()) {
            self.close(cx, offer.stream);
        }
        if matches!(self.state, State::Closing(at) if cx.now() >= at || self.request.is_none()) {
            self.state = State::Over;
        }
        Some((self.leg.clone(), failure?))
    }

    fn advance(&mut self, cx: &mut Scope, offer: &Offer<'_>) -> Result<(), &'static str> {
        let now = cx.now();
        if matches!(self.state, State::New) {
            self.locate(cx);
        }
        self.attach(cx, offer)?;
        match &mut self.state {
            State::Locating(until) if now >= *until => return Err("unreachable"),
            State::Inviting(hops, until) if now >= *until || self.request.is_none() => {
                let refusal = |hop: &Hop| barred(cx, &self.leg, hop.address);
                let why = if self.request.is_some() {
                    "no-answer"
                } else {
                    hops.iter().find_map(refusal).map_or("unreachable", trunk::Barred::word)
                };
                hops.retain(|hop| {
                    refusal(hop).is_none() && cx.context().address(hop.transport, hop.address).is_some()
                });
                let Hop { transport, address: remote } = hops.drain(..hops.len().min(1)).next().ok_or(why)?;
                let flow = Flow {
                    transport,
                    local: cx.context().address(transport, remote).ok_or(why)?,
                    remote,
                    connection: 0,
                };
                *until = now
                    + if hops.first().is_some_and(|it| it.address == remote) {
                        SIZE_PATIENCE
                    } else {
                        PATIENCE
                    };
                let invite =
                    Requests::of(cx, &self.leg).invite(cx.now(), flow, &offer.body(cx, &self.leg, flow));
                self.request = Some((invite.ok_or(why)?, offer.digest(cx, &self.leg, flow)));
            }
            State::Up { calm_at, probe_at } if self.request.is_none() => {
                calm_at.take_if(|at| now >= *at);
                let is_told = self
                    .leg
                    .session
                    .as_ref()
                    .is_none_or(|it| it.told == offer.digest(cx, &self.leg, it.flow));
                let changes = !is_told && calm_at.is_none();
                if changes || now >= *probe_at {
                    (self.leg.cseq, self.leg.version) =
                        (self.leg.cseq + 1, self.leg.version + u32::from(changes));
                    // Until the response, a successor can't know what the recorder has been told.
                    self.leg.session.iter_mut().filter(|_| changes).for_each(|it| it.told = 0);
                    self.state = State::Due(if changes { Method::Invite } else { Method::Options });
                }
            }
            &mut State::Due(method) => {
                let flow = self.leg.session.as_ref().ok_or("unreachable")?.flow;
                let body = (method == Method::Invite).then(|| offer.body(cx, &self.leg, flow));
                let request = Requests::of(cx, &self.leg).in_dialog(now, method, body.as_deref());
                self.request = request.map(|it| (it, offer.digest(cx, &self.leg, flow)));
                self.state = State::Up { calm_at: None, probe_at: now + PROBE };
            }
            _ => {}
        }
        Ok(())
    }

    fn locate(&mut self, cx: &mut Scope) {
        let target = &self.leg.uri.target;
        self.state = match (&target.host, target.wanted()) {
            (Host::Ip(ip), _) => {
                let address = (*ip, target.port.unwrap_or(target.transport().default_port())).into();
                // The INVITE is too large for UDP, unless that is asked for or is all there is (RFC 3261 §18.1.1).
                let by_size = (target.transport.is_none()
                    && !target.secure
                    && cx.context().bindings.takes_tcp(address))
                .then_some(Transport::Tcp);
                State::Inviting(
                    by_size
                        .into_iter()
                        .chain([target.transport()])
                        .map(|transport| Hop { transport, address })
                        .collect(),
                    cx.now(),
                )
            }
            (Host::Name(_), wanted) => {
                let (name, draw) = (target.to_string().into(), cx.seed());
                wanted
                    .into_iter()
                    .zip([name])
                    .for_each(|(wanted, name)| cx.output(Output::LocatePeer { name, wanted, draw }));
                State::Locating(cx.now() + PATIENCE)
            }
        };
    }

    /// Gives the relay the tracks of the recorder's last SDP.
    fn attach(&mut self, cx: &mut Scope, offer: &Offer<'_>) -> Result<(), &'static str> {
        let Some(session) = &self.leg.session else { return Ok(()) };
        let tracks = offer.tracks(cx, &self.leg, session.flow, &session.theirs).ok_or("unusable-answer")?;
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
    fn pump(&mut self, cx: &mut Scope) {
        let Some((client, _)) = &mut self.request else { return };
        client.handle_timeout(cx);
        while let Some(output) = self.request.as_mut().and_then(|(client, _)| client.poll(cx)) {
            if matches!(output, Tx::TimedOut(_) | Tx::TransportFailed) {
                self.request = None;
                self.failure = self.failure.or(matches!(self.state, State::Up { .. }).then_some("no-answer"));
            }
        }
        // A recorder that is gone must not cost the 32 s of a transaction.
        if matches!(self.state, State::Up { probe_at, .. } if self.request.is_some() && cx.now() + PROBE >= probe_at + SILENT)
        {
            self.failure = Some("no-answer");
        }
    }

    /// Ends the dialog, or cancels its INVITE.
    fn close(&mut self, cx: &mut Scope, stream: u8) {
        if self.attached.take().is_some() && !cx.has_ended() {
            cx.relay(RelayChange::Attach(stream, self.leg.number, None));
        }
        self.state = State::Closing(cx.now() + CLOSES);
        match (&self.leg.session, &mut self.request) {
            (Some(_), _) => self.send_bye(cx),
            (None, Some((client, _))) => client.handle(cx.now(), ClientInput::Cancel),
            (None, None) => {}
        }
        self.pump(cx);
    }

    fn send_bye(&mut self, cx: &Scope) {
        self.leg.cseq += 1;
        self.request = Requests::of(cx, &self.leg).in_dialog(cx.now(), Method::Bye, None).map(|it| (it, 0));
    }

    /// Takes a response. `is_committing`: the leg may have a change that is not committed.
    pub fn receive(&mut self, cx: &mut Scope, response: &Message<'_>, flow: Flow, is_committing: bool) {
        let (Some(status), Ok((cseq, method))) = (response.status(), response.cseq()) else { return };
        let is_accepted = method == Method::Invite && status / 100 == 2;
        let Some((mut client, told)) =
            self.request.take_if(|(it, _)| it.receive(cx.now(), response) && status >= 200)
        else {
            // A 2xx is retransmitted until its ACK, also to a successor.
            if is_accepted && self.leg.session.is_some() {
                self.unacknowledged = Some(cseq).filter(|_| !is_committing).or(self.unacknowledged);
            }
            return;
        };
        if is_accepted {
            self.accepted(cx, (client.invite(), told), response, flow);
            self.unacknowledged = Some(cseq);
            if matches!(self.state, State::Closing(_)) {
                Requests::of(cx, &self.leg).ack(cseq).into_iter().for_each(|(flow, ack)| cx.send(flow, ack));
                self.unacknowledged = None;
                self.send_bye(cx);
            }
            return;
        }
        client.acknowledge(cx, response);
        match (&mut self.state, status) {
            (State::Inviting(hops, _), 503) if !hops.is_empty() => {}
            (State::Inviting(..), _) => self.failure = Some("refused"),
            (State::Up { .. }, 408 | 481) => self.failure = Some("dialog-gone"),
            // RFC 3261 §14.1.
            (State::Up { calm_at, .. }, 491 | 500) if method == Method::Invite => {
                *calm_at = Some(cx.now() + Duration::from_millis(2_100))
            }
            // It keeps the session that it has, and is not asked again.
            (State::Up { .. }, _) if method == Method::Invite => {
                self.leg.session.iter_mut().for_each(|it| it.told = told)
            }
            _ => {}
        }
    }

    fn accepted(
        &mut self,
        cx: &Scope,
        (invite, told): (Option<&OwnedMessage>, u64),
        ok: &Message<'_>,
        flow: Flow,
    ) {
        let theirs = description(ok).map(Bytes::copy_from_slice);
        if let Some(session) = &mut self.leg.session {
            session.told = told;
            session.theirs = theirs.unwrap_or_else(|| session.theirs.clone());
            return;
        }
        let invite = invite.map(OwnedMessage::view);
        let dialog = invite.as_ref().and_then(|it| {
            Dialog::from_response(&invite_sent(it, None)?, ok, dialog::Settings::default()).ok()
        });
        let Some(dialog) = dialog.map(|it| it.state().clone()) else {
            return self.failure = Some("unusable-answer");
        };
        self.leg.session =
            Some(Box::new(RecorderSession { dialog, flow, theirs: theirs.unwrap_or_default(), told }));
        if self.leg().is_some() {
            self.state = State::Up { calm_at: None, probe_at: cx.now() + PROBE };
        }
    }

    /// Answers a request of the recorder. No provisional response is sent, so its retransmissions repair any loss.
    pub fn serve(&mut self, cx: &mut Scope, offer: &Offer<'_>, request: &OwnedMessage, flow: Flow) {
        let view = request.view();
        let is_changing = self.request.as_ref().is_some_and(|(it, _)| it.invite().is_some());
        let (method, sdp, is_open) = (view.method(), description(&view), self.leg().is_some());
        let has_session = method == Some(Method::Invite) || (method == Some(Method::Update) && sdp.is_some());
        let status = match (method, self.leg.session.as_mut().filter(|_| is_open)) {
            (Some(Method::Ack), session) => {
                return session
                    .zip(sdp)
                    .into_iter()
                    .for_each(|(it, sdp)| it.theirs = Bytes::copy_from_slice(sdp));
            }
            (Some(Method::Bye), _) => {
                (self.leg.session, self.request, self.failure) = (None, None, Some("hung-up"));
                200
            }
            (_, None) => 481,
            _ if has_session && is_changing => 491,
            (Some(Method::Invite | Method::Update), Some(session)) => {
                sdp.into_iter().for_each(|sdp| session.theirs = Bytes::copy_from_slice(sdp));
                // RFC 7866 §9.2.
                if view.body().windows(15).any(|it| it == b"requestsnapshot") {
                    session.told = 0;
                }
                200
            }
            (Some(Method::Options | Method::Info), _) => 200,
            _ => 405,
        };
        let session = self.leg.session.as_ref().filter(|_| has_session && status == 200);
        let body = session.map(|it| offer.sdp(cx, &self.leg, it.flow, self.leg.version));
        let (flow, response) = Requests::of(cx, &self.leg).response(&view, flow, status, body.as_deref());
        cx.send(flow, response);
    }
}

/// The time that a recorder has to answer the first INVITE.
const PATIENCE: Duration = Duration::from_secs(3);
/// The same over TCP, where UDP is tried next.
const SIZE_PATIENCE: Duration = Duration::from_secs(1);
/// The interval between OPTIONS in the dialog.
const PROBE: Duration = Duration::from_secs(20);
/// A request in the dialog that has no final response at its first retransmission after this time has failed.
const SILENT: Duration = Duration::from_secs(7);
const CLOSES: Duration = Duration::from_secs(32);
