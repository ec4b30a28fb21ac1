//! The established dialog: its tracks, our re-INVITEs and probes, and the recorder's requests.

use bytes::Bytes;
use dialog::Dialog;
use env::Attachment;
use record::{Flow, RecorderSession};
use sip::{Message, Method, OwnedMessage, Uri};

use super::requests::Requests;
use super::{PROBE, Recorder, RecorderError, State, targets, uncommitted_max};
use crate::base::call_context::CallContext;
use crate::base::io::{Output, RelayChange};
use crate::dialogs::message::invite_sent;
use crate::services::offer::{Offer, received_tracks};
use crate::wire::description::description;
use crate::wire::next_hop::PeerSource;

impl Recorder {
    /// Sends a re-INVITE or a probe, if one is due.
    pub(super) fn advance_session(
        &mut self,
        cx: &mut CallContext,
        offer: &Offer<'_>,
    ) -> Result<(), RecorderError> {
        let now = cx.now();
        self.attach(cx, offer)?;
        self.look_up(cx);
        match &mut self.state {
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

    /// Starts a DNS lookup for a new host name in the recorder's Route or Contact (RFC 3261 §12.2.1.1).
    fn look_up(&mut self, cx: &mut CallContext) {
        let Some(session) = &self.leg.session else {
            return;
        };
        let Some(name) = self.next_hop_name.update(&session.dialog) else {
            return;
        };
        let source = PeerSource::of(cx.context(), None, session.flow);
        let uri = Uri::parse(session.dialog.next_hop()).ok();
        if let Some(wanted) = uri.and_then(|uri| source.wanted(&uri)) {
            let draw = cx.seed();
            cx.output(Output::LocatePeer { name, wanted, draw });
        }
    }

    /// The writer of requests in the dialog.
    fn requests<'a>(&'a self, cx: &'a CallContext) -> Requests<'a> {
        let session = self.leg.session.as_ref();
        let found = session.and_then(|session| self.next_hop_name.found(&session.dialog));
        Requests::of(cx, &self.leg).with_found(found)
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
        let request = self
            .requests(cx)
            .in_dialog(cx.now(), method, cseq, body.as_deref());
        self.request = request.map(|request| (request, offer.digest(cx, &self.leg, flow)));
        self.state = State::Up {
            reinvite_at: None,
            probe_at: cx.now() + PROBE,
        };
        Ok(())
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

    pub(super) fn send_ack(&self, cx: &mut CallContext, cseq: u32) {
        if let Some((flow, ack)) = self.requests(cx).ack(cseq) {
            cx.send(flow, ack);
        }
    }

    pub(super) fn send_bye(&mut self, cx: &CallContext) {
        self.leg.cseq += std::mem::take(&mut self.uncommitted) + 1;
        let bye = self
            .requests(cx)
            .in_dialog(cx.now(), Method::Bye, self.leg.cseq, None);
        self.request = bye.map(|bye| (bye, 0));
    }

    pub(super) fn accepted(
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
            targets::refresh(cx, &mut self.leg, ok, flow);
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
        let has_moved = is_refresh && targets::refresh(cx, &mut self.leg, &view, flow).is_some();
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
