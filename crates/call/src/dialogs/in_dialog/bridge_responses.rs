//! Relays the response to an in-dialog request back to its sender, and the ACK that follows (RFC 3261 §14; RFC 3264 §8).
//! A 2xx that changes the session is committed before either side gets it.

use bytes::Bytes;
use dialog::{Answered, ReliableOrder};
use machine::Machine;
use machine::museum::planted;
use record::reason::{DIALOG_GONE, NO_ACK, REQUEST_UNANSWERED};
use record::{Flow, Side};
use sip::{Message, Method, Name, OwnedMessage};
use transaction::{ClientInput, ServerInput};

use crate::base::call_context::CallContext;
use crate::base::hangup::Hangup;
use crate::base::profile::CallProfile;
use crate::dialogs::in_dialog::exchange::{Exchange, Kind, ReceivedRequest, Reply, Response, Step};
use crate::dialogs::in_dialog::exchanges::Timeouts;
use crate::dialogs::takeover::pending_invite;
use crate::dialogs::{Dialogs, Queued};
use crate::media::Media;
use crate::media::security::SdpRole;
use crate::wire::challenge::AccountAt;
use crate::wire::description::{described, description};
use crate::wire::{reject, route};

/// What follows for the set-up from the committed step of an exchange.
pub(crate) enum CommittedStep {
    /// The caller has accepted a re-INVITE, so it has received the 200 (RFC 3261 §13.2.2.4).
    Acknowledged,
    /// The exchange is in an early dialog. The caller's answer, if there is one, is due to the callee.
    Early(usize, Option<Bytes>),
}

impl Dialogs {
    /// Takes a response to a request of these dialogs; `None` if it matches none. Gives its exchange if it is new.
    pub fn receive_response(
        &mut self,
        cx: &mut CallContext,
        of: &Response<'_>,
    ) -> Option<Option<usize>> {
        self.exchanges.receive_response(cx, of)
    }

    /// Handles a new response to the request of an exchange. The call would go on without `transferor`. `account` is as
    /// in `authenticate`.
    pub fn answered(
        &mut self,
        cx: &mut CallContext,
        media: &mut Media,
        index: usize,
        message: &OwnedMessage,
        transferor: Option<Side>,
        account: impl FnOnce(&CallProfile, Side, bool, &[u8]) -> Option<AccountAt>,
    ) -> Option<Hangup> {
        let is_challenge = matches!(message.view().status(), Some(401 | 407));
        if !is_challenge && self.fallback_fails(cx, Some(media), index, Some(&message.view())) {
            return None;
        }
        let view = message.view();
        let draw = cx.draw();
        let exchange = self.exchanges.get_mut(index)?;
        let status = view.status()?;
        let sent = exchange.sent.as_mut()?;
        let has_sdp = description(&view).is_some();
        let side = sent.side;
        let kind = exchange.kind.clone();
        let number = exchange.number;
        if let Some(liveness) = &mut self.liveness {
            liveness.answered(cx, side, status);
        }
        let answered = self.legs.get_mut(side).and_then(|leg| {
            leg.dialog
                .receive_response(cx.now(), &view, has_sdp, draw)
                .ok()
        });
        if status < 200 {
            if matches!(answered, Some(Answered::Provisional { reliable: Some(order) }) if order != ReliableOrder::Early)
            {
                // The SDP of a reliable 18x applies if the 2xx has none (RFC 3262 §4, §5).
                if has_sdp {
                    exchange.answer = described(message);
                }
                let mut rack = Vec::with_capacity(32);
                self.legs.get(side)?.dialog.write_rack(&mut rack, sent.cseq);
                self.send_own(cx, side, Method::Prack, rack, None);
            }
            return None;
        }
        // A PRACK that was passed on had an offer.
        let is_session = matches!(kind, Kind::Invite | Kind::Update)
            || (kind == Kind::Prack && exchange.received.is_some());
        if kind == Kind::Invite && status >= 300 {
            sent.acknowledge_refusal(cx.now(), &view);
        }
        sent.succeeded |= kind == Kind::Invite && status < 300;
        let flow = sent.flow;
        let ack = sent.ack.clone();
        let body = sent.body.clone();
        self.exchanges.pump(cx); // The ACK of a refusal goes first.
        let is_resent = is_challenge && self.authenticate(cx, index, &view, account).is_some();
        if is_resent || (is_challenge && self.fallback_fails(cx, None, index, None)) {
            return None;
        }
        if answered == Some(Answered::Success) {
            self.postpone_dialog_check(cx, side);
        }
        match answered {
            Some(Answered::Repeated) => {
                if let Some(ack) = ack {
                    cx.send(flow, ack);
                }
            }
            Some(Answered::Success) if is_session => self.accepted(cx, media, index, message),
            // Once more with the Min-SE that the peer demands (RFC 4028 §7.3). The requester does not see the 422.
            Some(Answered::IntervalTooSmall { .. }) => {
                match self
                    .exchanges
                    .request(index)
                    .map(|(_, request, _)| request.clone())
                {
                    Some(request) => self.forward(cx, index, (side, &request.view()), &body),
                    None => self.send_session(cx, side, kind.method(), &body),
                }
            }
            Some(Answered::Gone) if self.dialog_check_failed(cx, media, side, number, status) => {}
            // A 481 to our PRACK only means that no 18x awaits one (RFC 3262 §3).
            Some(Answered::Gone) if kind != Kind::Bye && (is_session || kind != Kind::Prack) => {
                // A 481 would tell the other party that its own dialog is gone (RFC 3261 §12.2.1.2).
                if transferor == Some(side) {
                    self.respond_with(cx, index, 491);
                } else {
                    self.relay_response(cx, index, &view);
                }
                return Some(self.backdated(Hangup::of(side, DIALOG_GONE), side));
            }
            Some(Answered::Refused)
                if is_session && self.refused_to_move(cx, index, side, &view) => {}
            _ if is_session && status >= 300 => self.offer_refused(cx, media, index, side, &view),
            _ => self.relay_response(cx, index, &view),
        }
        if kind.method() == Method::Info {
            self.send_queued(cx, media, side); // The next digit may have waited for this.
        }
        None
    }

    /// The peer of a side has refused a re-INVITE or UPDATE.
    fn offer_refused(
        &mut self,
        cx: &mut CallContext,
        media: &mut Media,
        index: usize,
        side: Side,
        refusal: &Message<'_>,
    ) {
        // The offer of a new address, which is still due, needs a higher version than the refused one (RFC 3264 §8).
        if self.exchanges.received(index).is_some() && self.reinvite_deadline(side).is_some() {
            media.redescribe(cx, side);
        }
        if !pending_invite::schedule_retry(self, cx, index, refusal) {
            self.relay_response(cx, index, refusal);
        }
    }

    /// Relays the far side's response to the requester, without changing the session.
    pub fn relay_response(&mut self, cx: &mut CallContext, index: usize, response: &Message<'_>) {
        let Some((side, ..)) = self.exchanges.request(index) else {
            return;
        };
        let far = response.status().unwrap_or(500);
        let status = reject::relayed(far);
        let reason: &[u8] = if far == status {
            response.reason_phrase()
        } else {
            b""
        };
        let extra = match far {
            401 | 407 => cx.challenge_refusal_lines(side.other(), response),
            _ if far == status => cx.bridged_lines(response, side),
            _ => Vec::new(),
        };
        // Drop SDP from a response that does not change the session.
        let body = if description(response).is_some() {
            &[]
        } else {
            response.body()
        };
        let content_type = response.get(Name::ContentType).unwrap_or_default();
        self.respond(
            cx,
            index,
            &Reply {
                status,
                reason,
                extra: &extra,
                body,
                content_type,
            },
        );
    }

    /// Handles a 2xx that changes the session: commits it before the ACK and the relayed 2xx are sent.
    fn accepted(
        &mut self,
        cx: &mut CallContext,
        media: &mut Media,
        index: usize,
        message: &OwnedMessage,
    ) {
        let Some(Exchange {
            kind,
            received,
            sent: Some(sent),
            answer: early,
            ..
        }) = self.exchanges.get_mut(index)
        else {
            debug_assert!(false, "a 2xx belongs to a request that was sent");
            return;
        };
        let far = sent.side;
        let near = sent.side.other();
        let offered = received
            .as_ref()
            .map(|received| described(&received.request));
        let mut sdp = described(message);
        if sdp.is_empty() {
            sdp = early.clone();
        }
        let theirs = media.fit(&sent.body, sdp).unwrap_or_default();
        // A peer that accepts an offer without SDP keeps its previous SDP.
        let sdp = if theirs.is_empty() && !sent.body.is_empty() {
            media.theirs(far)
        } else {
            Bytes::copy_from_slice(&theirs)
        };
        let answer = match &offered {
            Some(offer) if !offer.is_empty() && theirs.is_empty() => {
                media.assumed_answer(cx, near, offer, &sdp)
            }
            Some(offer) if !offer.is_empty() => {
                media.describe(cx, near, &sdp, SdpRole::Answer(offer))
            }
            Some(_) if *kind == Kind::Invite => media.describe(cx, near, &sdp, SdpRole::Offer),
            _ => Ok(Bytes::new()),
        };
        let (answer, Some(far_leg)) = (answer.unwrap_or_default(), self.legs.get_mut(far)) else {
            return;
        };
        media.received(far, &theirs);
        media.sent(far, sent.body.clone());
        if !sent.body.is_empty() {
            far_leg.is_offer_owed = false;
        }
        // Our request named our address, and the peer took it.
        far_leg.known_at = *sent.former_local.as_deref().unwrap_or(&far_leg.flow.local);
        if let (Some(received), Some(offered), Some(near_leg)) =
            (received, &offered, self.legs.get_mut(near))
        {
            media.received(near, offered);
            media.sent(near, answer.clone());
            near_leg
                .dialog
                .responded(cx.now(), kind.method(), 200, !answer.is_empty());
            received.decided = true;
        }
        let waiting = self.await_step(index, Step::Accepted(Box::new(message.clone())), answer);
        self.propose_update(cx, media, far, offered.is_some(), waiting);
    }

    /// Resumes an exchange whose step is committed.
    pub fn committed(
        &mut self,
        cx: &mut CallContext,
        media: &mut Media,
        number: u32,
    ) -> Option<CommittedStep> {
        let index = self.exchanges.find(number)?;
        let awaited_ack = self.awaits_ack();
        let is_early = self.is_early(index);
        let exchange = self.exchanges.get_mut(index)?;
        let near = exchange.received.as_ref().map(|received| received.side);
        let sent = exchange.sent.as_ref();
        let far = sent.map(|sent| sent.side);
        let has_former_contact = sent.is_some_and(|sent| sent.former_local.is_some());
        let is_delayed = near.is_some() && sent.is_some_and(|sent| sent.body.is_empty());
        match std::mem::replace(&mut exchange.step, Step::Open) {
            Step::Open => {}
            Step::Refusing(refusal) => self.respond_now(cx, index, &refusal.reply()),
            Step::Refreshed => {
                let mut answer = exchange.answer.clone();
                self.respond_ok(cx, index, None);
                let internal = near.filter(|side| cx.is_internal(*side));
                if internal.is_some() || (self.legs.has_application() && !is_early) {
                    self.relay_answered(cx, media);
                }
                if planted("stale-answer-moves-call") {
                    answer = internal.map(|side| media.ours(side)).unwrap_or_default();
                }
                // The other call has moved, and the response has this one's address. But our SDP may have changed during
                // the commit, as when the leg's offer was written at another home. Then our re-INVITE is still needed.
                if let Some(side) = internal
                    && answer == media.ours(side)
                {
                    self.peer_moved(cx, media, side);
                }
            }
            Step::Accepted(response) => {
                // If the far side made the offer, its ACK must wait for the requester's answer.
                if !is_delayed {
                    self.acknowledge_exchange(cx, media, index, &Bytes::new());
                }
                self.relay_answered(cx, media);
                match far {
                    Some(far) if has_former_contact => self.former_contact_accepted(cx, far),
                    Some(far) => self.peer_moved(cx, media, far),
                    None => {}
                }
                self.respond_ok(cx, index, Some(&response.view()));
            }
            Step::Answering(sdp) if is_early => {
                return Some(CommittedStep::Early(index, Some(sdp)));
            }
            Step::Answering(sdp) => {
                self.acknowledge_exchange(cx, media, index, &sdp);
                self.relay_answered(cx, media);
            }
        }
        let is_acknowledged = awaited_ack && !self.awaits_ack();
        if is_early {
            Some(CommittedStep::Early(index, None))
        } else {
            is_acknowledged.then_some(CommittedStep::Acknowledged)
        }
    }

    /// Sends the requester of a committed exchange its 2xx, with the status and headers of the far side's if there is one.
    pub(super) fn respond_ok(
        &mut self,
        cx: &mut CallContext,
        index: usize,
        far: Option<&Message<'_>>,
    ) {
        let Some(Exchange {
            received: Some(received),
            answer,
            ..
        }) = self.exchanges.get(index)
        else {
            return;
        };
        let body = answer.clone();
        let mut extra = Vec::new();
        if let Some(dialog) = self.dialog(received.side) {
            dialog.write_session_answer(&mut extra);
        }
        if let Some(far) = far {
            extra.extend(cx.bridged_lines(far, received.side));
        }
        let (status, reason) = far.map_or((200, &b""[..]), |response| {
            (response.status().unwrap_or(200), response.reason_phrase())
        });
        self.respond(
            cx,
            index,
            &Reply {
                status,
                reason,
                extra: &extra,
                body: &body,
                content_type: b"application/sdp",
            },
        );
    }

    /// Acknowledges the far side's 2xx to a re-INVITE, once.
    pub(super) fn acknowledge_exchange(
        &mut self,
        cx: &mut CallContext,
        media: &mut Media,
        index: usize,
        answer: &Bytes,
    ) {
        let sent = self
            .exchanges
            .get_mut(index)
            .and_then(|exchange| exchange.sent.as_mut());
        let Some(sent) = sent.filter(|sent| sent.succeeded && sent.ack.is_none()) else {
            return;
        };
        let Some(leg) = self.legs.get_mut(sent.side) else {
            return;
        };
        let offer = media.theirs(sent.side);
        let body = media
            .describe(cx, sent.side, answer, SdpRole::Answer(&offer))
            .unwrap_or_default();
        leg.dialog
            .sent_request(Method::Ack, sent.cseq, !body.is_empty());
        sent.ack = Some(leg.send_ack(cx, sent.flow, sent.cseq, &body));
        media.sent(sent.side, body);
    }

    /// Takes the ACK of a response to a re-INVITE. An answer in it is committed, and then goes into the far side's ACK.
    pub fn receive_ack(
        &mut self,
        cx: &mut CallContext,
        media: &mut Media,
        message: &OwnedMessage,
    ) -> Option<()> {
        let ack = message.view();
        let answer = described(message);
        let (_, side) = route::call_of_tag(ack.to_tag().ok()??)?;
        let (cseq, _) = ack.cseq().ok()?;
        let is_match = |received: &ReceivedRequest| {
            received.side == side
                && received
                    .request
                    .view()
                    .cseq()
                    .is_ok_and(|found| found == (cseq, Method::Invite))
        };
        let index = self
            .exchanges
            .iter()
            .position(|exchange| exchange.received.as_deref().is_some_and(is_match))?;
        let draw = cx.draw();
        if let Some(leg) = self.legs.get_mut(side) {
            // The dialog rejects a stray ACK without changing state.
            let _ = leg.dialog.receive_request(&ack, !answer.is_empty(), draw);
        }
        let Exchange {
            received: Some(received),
            sent,
            step,
            ..
        } = self.exchanges.get_mut(index)?
        else {
            return None;
        };
        let is_owed = match sent {
            Some(sent) if sent.body.is_empty() => sent.ack.is_none(),
            // The application has made the offer, or the far side has answered one of ours.
            _ => {
                described(&received.request).is_empty()
                    && !answer.is_empty()
                    && media.theirs(side) != answer
            }
        };
        received.server.handle(cx.now(), ServerInput::Ack);
        received.is_refusal_open = false;
        if let Some(ok) = &mut received.ok {
            ok.handle(cx.now(), ServerInput::Ack);
        }
        if is_owed && received.ok.is_some() && !matches!(step, Step::Answering(_)) && cx.is_active()
        {
            media.received(side, &answer);
            let waiting = self.await_step(
                index,
                Step::Answering(Bytes::copy_from_slice(&answer)),
                Bytes::new(),
            );
            self.propose_update(cx, media, side, false, waiting);
        }
        self.exchanges.pump(cx);
        Some(())
    }

    /// Fires the timers of the exchanges. Gives a hangup if a 2xx got no ACK, or a session request no response.
    pub fn exchange_timeouts(&mut self, cx: &mut CallContext) -> Option<Hangup> {
        let timeouts = self.exchanges.handle_timeout(cx);
        if let Some((side, cseq)) = timeouts.inherited
            && let Some(dialog) = self.dialog_mut(side)
        {
            dialog.assume_ack(cseq);
        }
        self.failed(cx, timeouts)
    }

    /// Handles a failure to send along a flow.
    pub fn unreachable(&mut self, cx: &mut CallContext, flow: Flow) -> Option<Hangup> {
        self.hold_unsent(cx, flow);
        for sent in self
            .exchanges
            .all_sent()
            .filter(|sent| sent.fails_with(cx, flow) && sent.wait.poll_timeout().is_none())
        {
            sent.client.handle(cx.now(), ClientInput::TransportError);
        }
        let mut timeouts = self.exchanges.pump(cx);
        timeouts
            .unanswered
            .retain(|number| !self.rehome_again(cx, *number));
        self.failed(cx, timeouts)
    }

    /// The requesters of timed-out requests get 408. A re-INVITE or UPDATE ends the call (RFC 3261 §12.2.1.2).
    fn failed(&mut self, cx: &mut CallContext, timeouts: Timeouts) -> Option<Hangup> {
        let mut hangup = None;
        for number in timeouts.unanswered {
            let Some(index) = self.exchanges.find(number) else {
                continue;
            };
            if self.fallback_fails(cx, None, index, None) {
                continue;
            }
            let Some(Exchange {
                kind,
                sent: Some(sent),
                ..
            }) = self.exchanges.get(index)
            else {
                continue;
            };
            let side = sent.side;
            let is_session = matches!(kind, Kind::Invite | Kind::Update);
            if let Some(leg) = self.legs.get_mut(side) {
                leg.dialog.request_failed(cx.now(), kind.method(), 408);
            }
            self.respond_with(cx, index, 408);
            // Queued digits are half a minute old by now.
            self.queued.retain(|(at, queued)| {
                *at != side || !matches!(queued, Queued::Digit(..) | Queued::EarlyDigit(..))
            });
            if is_session {
                hangup
                    .get_or_insert(self.backdated(Hangup::silent(side, REQUEST_UNANSWERED), side));
            }
        }
        hangup.or_else(|| timeouts.unacknowledged.then(|| Hangup::ours(NO_ACK)))
    }
}
