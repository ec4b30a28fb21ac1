//! The requests that the call originates on an answered leg, and their CSeqs.

use std::borrow::Cow;

use bytes::Bytes;
use dialog::RefreshBy;
use record::{Change, Side};
use sip::{Buffer, Framing, Message, Method, Name, Writer};

use crate::base::call_context::{CallContext, Waiting};
use crate::base::credentials::is_authorization;
use crate::base::hangup::Hangup;
use crate::base::profile::CallProfile;
use crate::dialogs::in_dialog::exchange::{Kind, SentRequest};
use crate::dialogs::leg::{Ack, Leg};
use crate::dialogs::message::{Request, quoted, sdp_body};
use crate::dialogs::takeover::lost_acks;
use crate::dialogs::{BYE, Dialogs, Queued};
use crate::media::{Media, digits};
use crate::wire::challenge::AccountAt;
use crate::wire::route;

/// A new block of CSeqs is reserved when fewer than these are left.
const CSEQS_LEFT_MIN: u32 = 16;

impl Dialogs {
    /// Takes a CSeq, writes a request of a leg's dialog and starts its transaction. A re-INVITE or UPDATE carries our
    /// session timer request and capabilities (RFC 4028 §7.4).
    pub(in crate::dialogs) fn start_request(
        &mut self,
        cx: &CallContext,
        side: Side,
        method: Method<'_>,
        mut extra: Vec<u8>,
        body: Option<dialog::Body<'_>>,
    ) -> Option<SentRequest> {
        let leg = self.legs.get_mut(side)?;
        let cseq = leg.dialog.take_cseq().ok()?;
        leg.dialog.sent_request(method, cseq, body.is_some());
        if matches!(method, Method::Invite | Method::Update) {
            cx.push_capabilities(&mut extra, side);
            leg.dialog.write_session_request(&mut extra);
        }
        Some(leg.start_request(
            cx,
            &Request {
                method,
                cseq,
                extra: &extra,
                body,
            },
        ))
    }

    /// Sends a request in an exchange of its own.
    pub(in crate::dialogs) fn send_own(
        &mut self,
        cx: &mut CallContext,
        side: Side,
        method: Method<'_>,
        extra: Vec<u8>,
        body: Option<dialog::Body<'_>>,
    ) {
        if let Some(sent) = self.start_request(cx, side, method, extra, body) {
            if method == Method::Invite {
                lost_acks::note_sent(self, cx, side, sent.cseq);
            }
            self.exchanges.open_own(cx, Kind::of(method), sent);
        }
    }

    /// Whether a side's leg has no CSeq left, or that of a REFER is being committed. If so, the request waits for the commit.
    pub(in crate::dialogs) fn queue_if_blocked(
        &mut self,
        cx: &mut CallContext,
        side: Side,
        request: impl FnOnce() -> Queued,
    ) -> bool {
        let has_none = self
            .dialog(side)
            .is_some_and(|dialog| dialog.state().cseq.left() == 0);
        let must_wait = has_none || self.held_for_refer == Some(side);
        if must_wait {
            self.queued.push((side, request()));
            self.replenish_cseqs(cx, side);
        }
        must_wait
    }

    /// Reserves the next block of CSeqs before the last one runs out.
    pub fn replenish_cseqs(&self, cx: &mut CallContext, side: Side) {
        if let Some(numbers) = self
            .dialog(side)
            .map(|dialog| dialog.state().cseq)
            .filter(|numbers| numbers.left() < CSEQS_LEFT_MIN)
        {
            Dialogs::reserve_cseqs(cx, side, numbers.reserved_to());
        }
    }

    /// Proposes a block of CSeqs above `last`, unless a reservation is in flight.
    pub fn reserve_cseqs(cx: &mut CallContext, side: Side, last: u32) {
        if cx.reserving(side).is_none() {
            let reserved_to = last.saturating_add(dialog::CSEQ_BLOCK);
            cx.propose(
                Change::Advance(side, reserved_to),
                Waiting::Advance(side, reserved_to),
            );
        }
    }

    /// Sends the requests that were waiting on a side.
    pub fn send_queued(&mut self, cx: &mut CallContext, media: &mut Media, side: Side) {
        for (at, queued) in std::mem::take(&mut self.queued) {
            match queued {
                _ if at != side => self.queued.push((at, queued)),
                Queued::Bye(reason) => self.send_bye(cx, side, reason),
                Queued::Refresh(by) => self.refresh(cx, media, side, by),
                Queued::Rehome => self.rehome(cx, media, side),
                Queued::Presence => self.probe_peer(cx, side),
                Queued::Digit(digit, ms) => self.send_digit(cx, side, digit, ms),
                Queued::EarlyDigit(to, digit, ms) => {
                    self.send_early_digit(cx, (side, to.0, to.1), digit, ms)
                }
                Queued::SendOn(number) => {
                    if let Some(index) = self.exchanges.find(number) {
                        self.relay_request(cx, media, index);
                    }
                }
            }
        }
    }

    /// Drops the requests that wait on a side.
    pub fn drop_queued(&mut self, side: Side) {
        self.queued.retain(|(at, _)| *at != side);
    }

    /// The call ends: each leg gets a BYE, unless the hangup came from there.
    pub fn hang_up(&mut self, cx: &mut CallContext, hangup: &Hangup) {
        self.rehoming = None;
        self.liveness = None;
        self.queued.retain(|(_, queued)| {
            !matches!(
                queued,
                Queued::Rehome | Queued::Presence | Queued::Digit(..) | Queued::EarlyDigit(..)
            )
        });
        for side in Side::BOTH
            .into_iter()
            .filter(|side| hangup.from != Some(*side))
        {
            self.send_bye(cx, side, hangup.reason.clone());
        }
    }

    /// Sends BYE on a leg that has not ended, as soon as that is allowed.
    pub fn send_bye(&mut self, cx: &mut CallContext, side: Side, reason: Cow<'static, str>) {
        let Some(leg) = self.legs.get_mut(side).filter(|leg| !leg.dialog.is_ended()) else {
            return;
        };
        if leg.ack == Ack::Awaited {
            return self.queued.push((side, Queued::Bye(reason)));
        }
        leg.dialog.ack_timed_out();
        // A BYE does not wait for a REFER, which is then never sent.
        if self.held_for_refer == Some(side) {
            self.held_for_refer = None;
        }
        if self.queue_if_blocked(cx, side, || Queued::Bye(reason.clone())) {
            return;
        }
        let extra = match &*reason {
            BYE => cx.set_bye_reason(Vec::new()),
            reason => [
                &b"Reason: SIP;cause=200;text="[..],
                &quoted(reason),
                b"\r\n",
            ]
            .concat(),
        };
        self.send_own(cx, side, Method::Bye, extra, None);
        self.drop_queued(side);
    }

    /// Whether the BYE of a side's leg waits, or has no final response.
    pub fn owes_bye(&self, side: Side) -> bool {
        let mut queued = self.queued.iter();
        queued.any(|(at, queued)| *at == side && matches!(queued, Queued::Bye(_)))
            || (self.legs.get(side).is_some() && self.is_sending(side, Method::Bye))
    }

    /// Sends an in-dialog OPTIONS, to find out whether a peer is still there.
    pub(in crate::dialogs) fn probe_peer(&mut self, cx: &mut CallContext, side: Side) {
        // A caller that has missed its 200 would respond with 481. Only a stream keeps a copy of that ahead.
        let is_stream = self
            .legs
            .get(side)
            .is_some_and(|leg| leg.flow.is_reliable());
        if side == Side::Ingress && self.awaits_ack() && !self.has_rung && !is_stream {
            return;
        }
        let is_reachable = self
            .legs
            .get(side)
            .is_some_and(|leg| !cx.awaits_address(leg.flow));
        let is_queued = self
            .queued
            .iter()
            .any(|(at, queued)| *at == side && matches!(queued, Queued::Presence));
        if !cx.is_answered() || !is_reachable || is_queued || self.is_sending(side, Method::Options)
        {
            return;
        }
        if !self.queue_if_blocked(cx, side, || Queued::Presence) {
            self.send_own(cx, side, Method::Options, Vec::new(), None);
            self.replenish_cseqs(cx, side);
        }
    }

    /// Puts the caller's unacknowledged 200 before each OPTIONS among the outputs, unless an 18x has made its dialog.
    pub fn send_ok_before_probes(&self, cx: &mut CallContext, ok: &Bytes) {
        if self.has_rung {
            return;
        }
        for sent in self.exchanges.requests() {
            if sent.side == Side::Ingress
                && sent.bytes.starts_with(b"OPTIONS ")
                && cx.position_of_send(&sent.bytes).is_some()
            {
                cx.send_before(sent.flow, ok, &sent.bytes);
            }
        }
    }

    /// Whether a request of our own to a side has no final response.
    pub(in crate::dialogs) fn is_sending(&self, side: Side, method: Method<'_>) -> bool {
        let mut own = self
            .exchanges
            .iter()
            .filter(|exchange| exchange.received.is_none() && exchange.kind.method() == method);
        own.any(|exchange| {
            exchange
                .sent
                .as_ref()
                .is_some_and(|sent| sent.is_open_at(side))
        })
    }

    /// Sends a digit to a side's peer by INFO, after the response to the previous digit.
    pub fn send_digit(&mut self, cx: &mut CallContext, side: Side, digit: char, ms: u16) {
        if !cx.is_answered() || self.queue_if_blocked(cx, side, || Queued::Digit(digit, ms)) {
            return;
        }
        if self.is_sending(side, Method::Info) {
            self.queued.push((side, Queued::Digit(digit, ms)));
        } else {
            let text = digits::written(digit, ms);
            let body = dialog::Body {
                content_type: digits::RELAYED,
                bytes: text.as_bytes(),
            };
            self.send_own(cx, side, Method::Info, Vec::new(), Some(body));
        }
        self.replenish_cseqs(cx, side);
    }

    /// Sends a session refresh that is due.
    pub(in crate::dialogs) fn refresh(
        &mut self,
        cx: &mut CallContext,
        media: &Media,
        side: Side,
        by: RefreshBy,
    ) {
        let (method, sdp) = match by {
            RefreshBy::Update => (Method::Update, Bytes::new()),
            RefreshBy::Invite => (Method::Invite, media.ours(side)),
        };
        let may = self
            .dialog(side)
            .is_some_and(|dialog| dialog.may_send(method, !sdp.is_empty()).is_ok());
        if !may || self.queue_if_blocked(cx, side, || Queued::Refresh(by)) {
            return;
        }
        if method == Method::Update
            || !lost_acks::queue_until_committed(self, cx, side, Queued::Refresh(by))
        {
            self.send_session(cx, side, method, &sdp);
        }
    }

    /// Sends a side the connected identity, after a refresh that was answered here: by UPDATE, else by a re-INVITE that changes
    /// nothing. It is left out while another exchange is in progress.
    pub(super) fn send_identity(
        &mut self,
        cx: &mut CallContext,
        media: &Media,
        side: Side,
        lines: Vec<u8>,
    ) {
        if lines.is_empty() {
            return;
        }
        let Some(dialog) = self.dialog(side) else {
            return;
        };
        let by_update = dialog.state().peer.update && cx.party_serves(side, Method::Update);
        let (method, sdp) = if by_update {
            (Method::Update, Bytes::new())
        } else {
            (Method::Invite, media.ours(side))
        };
        let is_allowed = by_update || (cx.may_reinvite(side) && !sdp.is_empty());
        if is_allowed
            && dialog.state().cseq.left() > 0
            && dialog.may_send(method, !by_update).is_ok()
        {
            self.send_own(cx, side, method, lines, sdp_body(&sdp));
            self.replenish_cseqs(cx, side);
        }
    }

    /// Sends a re-INVITE or UPDATE of our own.
    pub(in crate::dialogs) fn send_session(
        &mut self,
        cx: &mut CallContext,
        side: Side,
        method: Method<'_>,
        sdp: &[u8],
    ) {
        self.send_own(cx, side, method, Vec::new(), sdp_body(sdp));
        self.replenish_cseqs(cx, side);
    }

    /// Requests the SDP of a callee that has answered without any SDP known to this node.
    pub fn request_sdp(&mut self, cx: &mut CallContext, media: &Media) {
        let is_unknown = media
            .described(Side::Egress)
            .is_some_and(|described| described.theirs.is_empty() && !described.ours.is_empty());
        if is_unknown && media.holds_ports() && cx.may_reinvite(Side::Egress) {
            self.refresh(cx, media, Side::Egress, RefreshBy::Invite);
        }
    }

    /// Resends a challenged request with credentials, if allowed (RFC 3261 §22.2, §22.3). The requester does not see the
    /// challenge. `account` gives the account for a Call-ID.
    pub(super) fn authenticate(
        &mut self,
        cx: &mut CallContext,
        index: usize,
        response: &Message<'_>,
        account: impl FnOnce(&CallProfile, Side, bool, &[u8]) -> Option<AccountAt>,
    ) -> Option<()> {
        let exchange = self.exchanges.get(index)?;
        let number = exchange.number;
        let sent = exchange.sent.as_ref()?;
        let side = sent.side;
        let is_bridged = self.legs.get(sent.side).is_some();
        let leg = self
            .legs
            .get_mut(side)
            .map(Leg::dialog_mut)
            .filter(|dialog| dialog.owns(response));
        let is_of_leg = leg.is_some();
        let mut dialog = leg.or_else(|| {
            self.early
                .forks
                .iter_mut()
                .find(|dialog| dialog.owns(response))
        });
        // A dialog that was ended as it began has no request but its BYE.
        let next_cseq = || {
            dialog
                .as_mut()
                .map_or(Some(sent.cseq + 1), |dialog| dialog.take_cseq().ok())
        };
        let cseq = cx.take_challenge(
            number,
            response,
            |profile, call_id| account(profile, side, is_of_leg, call_id),
            next_cseq,
        )?;
        let request = Message::parse(&sent.bytes, Framing::Datagram).ok()?;
        let method = request.method()?;
        if let Some(dialog) = dialog {
            dialog.sent_request(method, cseq, !sent.body.is_empty());
        }
        if side == Side::Egress && !is_bridged {
            self.last_early_cseq = self.last_early_cseq.max(cseq);
        }
        let call_id = request.call_id().unwrap_or_default();
        let to = request.get(Name::To).unwrap_or_default();
        let branch = route::branch(
            cx.secret(),
            cx.id(),
            &[
                b"proven",
                method.as_bytes(),
                call_id,
                to,
                &cseq.to_be_bytes(),
            ],
        );
        let mut out = Buffer::new();
        let mut writer = Writer::request(&mut out, method, request.uri().unwrap_or_default());
        writer.header(Name::Via, &[&cx.via_value(side, &sent.flow, &branch)]);
        writer.copy_where(&request, |header| {
            !is_authorization(header.id) && !matches!(header.id, Name::Via | Name::CSeq)
        });
        writer.cseq(cseq, method).body_only(request.body());
        let bytes = cx.with_credentials(out).into();
        let again = SentRequest::start(
            cx.now(),
            cx.times(),
            (side, sent.flow),
            (method, cseq, branch),
            bytes,
            sent.body.clone(),
        );
        if is_of_leg && method == Method::Invite && !again.body.is_empty() {
            lost_acks::note_sent(self, cx, side, cseq);
        }
        self.exchanges.send(cx, index, again);
        self.replenish_cseqs(cx, side);
        Some(())
    }
}
