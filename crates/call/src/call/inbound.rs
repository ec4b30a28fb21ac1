//! Dispatches received messages to the parts of the call.

use std::time::Duration;

use bytes::Bytes;
use dialog::Received;
use machine::museum::planted;
use record::reason::NO_ACK;
use record::{Change, Connection, Flow, Ports, Side};
use sip::{Message, Method, OwnedMessage};
use transaction::ClientInput;
use trunk::Party;

use crate::base::call_context::{CallState, Waiting};
use crate::base::hangup::Hangup;
use crate::base::profile::CallProfile;
use crate::call::Call;
use crate::dialogs::BYE;
use crate::dialogs::in_dialog::bridge::Delegated;
use crate::dialogs::in_dialog::bridge_responses::CommittedStep;
use crate::dialogs::in_dialog::exchange::{Incoming, Kind, Response};
use crate::dialogs::leg::Role;
use crate::dialogs::message::reason_lines;
use crate::dialogs::takeover::{lost_offer, pending_invite};
use crate::setup::early::Ringing;
use crate::wire::challenge::AccountAt;
use crate::wire::description::{described, description};
use crate::wire::next_hop;
use crate::wire::party_assertion::PARTY_HEADER;
use crate::wire::reject::LocalResponse;
use crate::wire::retry::SecondInvite;
use crate::wire::route;

impl Call {
    pub(super) fn receive(&mut self, message: OwnedMessage, flow: Flow) {
        if let Some(second) = SecondInvite::read(self.cx.secret(), &message.view(), flow) {
            return self.retrying().receive(second);
        }
        let other = match self.serving() {
            Some(mut serving) => serving.receive(message, flow),
            None => Some(message),
        };
        let Some(message) = other else { return };
        let may_be_of_transfer = self.transfers.is_some()
            || (message.view().is_request() && message.view().find(PARTY_HEADER).is_some());
        let other = if may_be_of_transfer {
            self.transferring().receive(message, flow)
        } else {
            Some(message)
        };
        let Some(message) = other else { return };
        let view = message.view();
        match view.method() {
            None => self.receive_response(message, flow),
            Some(Method::Invite) if view.to_tag().ok().flatten().is_none() => {
                if let Some(invitation) = &mut self.invitation {
                    invitation.repeat(&mut self.cx);
                }
            }
            Some(Method::Cancel) => {
                self.flush_deferred();
                self.receive_cancel(Incoming {
                    key: self.cx.transaction_key(&view),
                    message,
                    flow,
                    side: Side::Ingress,
                });
            }
            Some(Method::Ack) => self.receive_ack(&message),
            Some(_) => self.receive_request(message, flow),
        }
    }

    /// Receives a message while nothing can be committed. A new re-INVITE or UPDATE gets 500 with Retry-After, which
    /// leaves the session as it is (RFC 3261 §14.1); without a response its sender would end the call.
    pub(super) fn receive_cut_off(&mut self, message: OwnedMessage, flow: Flow) {
        let view = message.view();
        let side = side_of(&view);
        let changes_session =
            matches!(view.method(), Some(Method::Invite | Method::Update)) && self.cx.is_answered();
        let Some(side) = side.filter(|side| changes_session && self.accepts_source(*side, flow))
        else {
            if let Some(message) = self.media.hold(&mut self.cx, message, flow) {
                self.receive(message, flow);
            }
            return;
        };
        self.follow_connection(side, flow);
        let key = self.cx.transaction_key(&view);
        if !self.dialogs.is_repeated(&mut self.cx, key) {
            let refusal = LocalResponse {
                retry_after_s: Some(10),
                ..LocalResponse::new(500, "no majority of the nodes can be reached")
            };
            self.cx.refuse(&message, flow, &refusal);
        }
    }

    /// More ports were drawn, or none are free: then the streams that want them are refused.
    pub(super) fn ports_drawn(&mut self, more: Option<Ports>) {
        if !self.media.is_anchored() {
            return self.transferring().ports_drawn(more);
        }
        let caller = self.flow_mut(Side::Ingress).copied();
        let local = caller.map(|flow| self.cx.home_address(flow));
        let awaits_commit = match (more, local) {
            (Some(more), Some(local)) => self.media.add_ports(&mut self.cx, more, local),
            _ => false,
        };
        if !awaits_commit {
            self.receive_held();
        }
    }

    /// Processes the message that was held for ports.
    pub(super) fn receive_held(&mut self) {
        if let Some((message, flow)) = self.media.take_held() {
            self.receive(message, flow);
        }
    }

    fn receive_response(&mut self, message: OwnedMessage, flow: Flow) {
        let view = message.view();
        let (Ok(via), Some(status), Ok((cseq, method))) =
            (view.top_via(), view.status(), view.cseq())
        else {
            return;
        };
        let of = Response {
            branch: via.branch.unwrap_or_default(),
            status,
            method,
        };
        if self.dialogs.dismissals().observe(&mut self.cx, &view, &of) {
            // The callee may have answered already, and repeats its 2xx within T2 (RFC 3261 §13.3.1.4).
            self.linger(Duration::ZERO);
        }
        let is_ok = method == Method::Invite && status / 100 == 2;
        let mut is_from_callee = is_ok
            && self
                .dialogs
                .dialog(Side::Egress)
                .is_some_and(|dialog| dialog.owns(&view));
        let mut follows_connection = is_from_callee && flow.connection != Connection::Any;
        if planted("bye-into-the-old-connection") {
            follows_connection = false;
        }
        if follows_connection {
            self.follow_connection(Side::Egress, flow);
        }
        if planted("fork-left-up") {
            is_from_callee = self.dialogs.dialog(Side::Egress).is_some();
        }
        let Call {
            cx,
            media,
            dialogs,
            dialer,
            abandoned,
            ..
        } = self;
        if let Some(invite) = dialer
            .as_mut()
            .and_then(|dialer| dialer.invite_mut())
            .filter(|invite| invite.has_branch(of.branch))
        {
            invite.follow_response(cx, flow);
            if invite.absorb(&of, &message) {
                self.callee_responded();
            } else if invite.receive(cx.now(), &of) {
                // After a takeover, the new DNS lookup may have returned a host other than the one that has the INVITE.
                // The rest of this transaction goes to the host that responded.
                if media.is_resumed() && invite.flow().remote.ip() != flow.remote.ip() {
                    *invite.flow_mut() = flow;
                }
                self.callee_responded();
                self.handle_dialer_events(None, Some((message, flow)));
            }
        } else if let Some(exchange) = dialogs.receive_response(cx, &of) {
            if let Some(index) = exchange {
                self.exchange_answered(index, status, &message);
            }
        } else if let Some(late) = abandoned.receive(cx, &view, &of, flow) {
            if let Some((late, flow)) = late {
                let party = late.account.as_ref().map(|account| &account.party);
                dialogs.dismiss(cx, media, Some(late.invite.message()), &view, flow, party);
            }
        } else if method == Method::Invite && status >= 300 {
            abandoned.refused_again(cx, &view, of.branch, cseq, flow);
        } else if is_ok {
            self.answered_again(&view, (of.branch, cseq), flow, is_from_callee);
        }
    }

    /// A 2xx to an INVITE whose transaction is gone. A leg's gets its ACK again; that of another fork, or of an
    /// attempt that was given up, gets ACK and BYE.
    fn answered_again(
        &mut self,
        ok: &Message<'_>,
        (branch, cseq): (&[u8], u32),
        flow: Flow,
        is_from_callee: bool,
    ) {
        let Call {
            cx,
            media,
            dialogs,
            dialer,
            ..
        } = self;
        // A successor that still looks up its target has no INVITE for this response. The callee retransmits it.
        let resumed = dialer
            .as_ref()
            .filter(|dialer| dialer.invite().is_none())
            .and_then(|dialer| dialer.open_attempt());
        if resumed.is_some_and(|number| cx.attempt_branch(number) == branch) {
            return;
        }
        if planted("ack-not-repeated") {
            return;
        }
        if pending_invite::answer_late_offer(dialogs, cx, media, ok, cseq) {
            return;
        }
        lost_offer::note_answer(dialogs, cx, media, ok, cseq);
        if is_from_callee {
            dialogs.acknowledge_again(cx, media, cseq, flow);
        } else if let Some(leg) = dialogs.legs().owner_of(ok) {
            leg.send_ack(cx, leg.flow(), cseq, &[]);
        } else if !cx.awaits_confirm()
            && (0..cx.attempts()).any(|number| cx.attempt_branch(number) == branch)
        {
            let party = self.called_party(ok);
            self.dialogs
                .dismiss(&mut self.cx, &self.media, None, ok, flow, party.as_ref());
        }
    }

    /// The party that has got the INVITE of a response.
    fn called_party(&self, response: &Message<'_>) -> Option<Party> {
        let call_id = response.call_id().ok()?;
        if let Some(dialog) = self.dialogs.dialog(Side::Egress)
            && dialog.state().call_id.as_bytes() == call_id
        {
            return self.cx.party_of(Side::Egress).cloned();
        }
        let dialled = self
            .dialer
            .as_ref()
            .and_then(|dialer| dialer.account(&self.cx, call_id));
        let account = dialled.or_else(|| self.abandoned.account(&self.cx, call_id))?;
        Some(account.party)
    }

    /// The far side has responded to the request of an exchange.
    fn exchange_answered(&mut self, index: usize, status: u16, message: &OwnedMessage) {
        if self.caller_responded(index, status) {
            return;
        }
        let Call {
            cx,
            media,
            dialogs,
            dialer,
            abandoned,
            transfers,
            ..
        } = self;
        if dialogs.is_early(index) && dialogs.exchanges().request(index).is_some() {
            return self.in_early_dialog(index, |ringing| {
                ringing.offer_answered(index, status, message)
            });
        }
        let account = |profile: &CallProfile, side, is_of_leg: bool, call_id: &[u8]| {
            let of_leg = || {
                profile
                    .party_of(side)
                    .filter(|_| is_of_leg)
                    .map(AccountAt::first)
            };
            let dialled = dialer
                .as_ref()
                .and_then(|dialer| dialer.account(profile, call_id));
            dialled
                .or_else(of_leg)
                .or_else(|| abandoned.account(profile, call_id))
        };
        let transferor = transfers.as_ref().and_then(|all| all.transferor());
        if let Some(hangup) = dialogs.answered(cx, media, index, message, transferor, account) {
            self.hang_up(hangup);
        }
    }

    /// Takes a step for an exchange in an early dialog. If that answers a PRACK, the messages held for it follow.
    fn in_early_dialog(&mut self, index: usize, step: impl FnOnce(&mut Ringing<'_>)) {
        let Some(mut ringing) = self.ringing() else {
            return;
        };
        step(&mut ringing);
        if let Some((ok, flow)) = ringing.release(index) {
            self.answered(ok, flow);
        }
    }

    /// Resumes an exchange whose step is committed.
    pub(super) fn exchange_committed(&mut self, number: u32) {
        match self
            .dialogs
            .committed(&mut self.cx, &mut self.media, number)
        {
            None => {}
            Some(CommittedStep::Acknowledged) => self.end_setup(),
            Some(CommittedStep::Early(index, answer)) => self.in_early_dialog(index, |ringing| {
                if let Some(sdp) = &answer {
                    ringing.answer_prack(index, sdp);
                }
            }),
        }
        if !self.media.is_anchored()
            && self.cx.is_answered()
            && let Some(side) = self.dialogs.exchanges().side_of_own(number)
            && self.cx.is_internal(side)
        {
            self.transferring().follow_joined_call(side);
        }
    }

    pub(super) fn unreachable(&mut self, flow: Flow) {
        if let Some(services) = &mut self.services {
            services.unreachable(self.cx.now(), flow);
        }
        if self.transfers.is_some() {
            self.transferring().unreachable(flow);
        }
        let callee_waits = self.ringing_peer_unreachable(flow);
        if !callee_waits
            && !self.give_up_registered_callee(flow)
            && let Some(invite) = self.dialer.as_mut().and_then(|dialer| dialer.invite_mut())
            && (invite.flow().remote, invite.flow().transport) == (flow.remote, flow.transport)
        {
            invite.handle(self.cx.now(), ClientInput::TransportError);
            self.handle_dialer_events(None, None);
        }
        if self.dialogs.dismissals().await_connection(&self.cx, flow) {
            self.abandoned
                .await_connection(&self.cx, self.dialogs.dismissals());
            // The INVITE's final response follows that to its CANCEL, and needs an ACK.
            self.linger(Duration::ZERO);
        }
        if let Some(hangup) = self.dialogs.unreachable(&mut self.cx, flow) {
            self.hang_up(hangup);
        }
    }

    /// Handles an in-dialog request other than ACK and CANCEL.
    fn receive_request(&mut self, message: OwnedMessage, flow: Flow) {
        let view = message.view();
        let side = side_of(&view);
        // An unknown source gets no response, even if it has the right tags.
        let Some(side) = side.filter(|side| self.accepts_source(*side, flow)) else {
            return;
        };
        self.follow_connection(side, flow);
        let is_bye = view.method() == Some(Method::Bye);
        let key = self.cx.transaction_key(&view);
        if self.dialogs.is_repeated(&mut self.cx, key) {
            return;
        }
        if is_bye {
            self.flush_deferred();
        }
        let request = Incoming {
            message,
            flow,
            side,
            key,
        };
        if let Some(request) = self.deferred.keep(&self.cx, request, &self.dialogs) {
            self.serve(request);
        }
    }

    /// Serves all requests that wait: what follows ends or cancels them.
    fn flush_deferred(&mut self) {
        while let Some(request) = self.deferred.take_next() {
            self.serve(request);
        }
    }

    /// Gives a new request to its dialog.
    pub(super) fn serve(&mut self, request: Incoming) {
        let side = request.side;
        if self.dialogs.dialog(side).is_none() {
            return self.serve_early(request);
        }
        match self.dialogs.serve(&mut self.cx, &mut self.media, request) {
            None => {}
            Some(Delegated::Bye(index, reason)) => self.receive_bye(index, side, reason),
            Some(Delegated::LateBye) => self.hang_up(Hangup::of(side, BYE)),
            Some(Delegated::Application(index)) => self.run(|runner| runner.serve(index)),
            Some(Delegated::Refer(index)) => self.transferring().refer(index),
            Some(Delegated::LateRefer(index, reject)) => {
                let is_accepted =
                    self.transfers.is_some() && self.transferring().accept_again(index);
                if !is_accepted {
                    self.dialogs.reject(&mut self.cx, index, &reject);
                }
            }
        }
    }

    /// Whether a request is the BYE of the present callee, of which this node has seen no response with a tag. Those were
    /// lost with a predecessor, and a late copy of the 2xx would connect the caller to nobody.
    fn is_bye_of_unseen_answer(&self, request: &Message<'_>) -> bool {
        let invite = self.dialer.as_ref().and_then(|dialer| dialer.invite());
        request.method() == Some(Method::Bye)
            && self.is_dialling()
            && self.dialogs.early().is_empty()
            && invite.is_some_and(|invite| invite.message().view().call_id() == request.call_id())
    }

    fn serve_early(&mut self, request: Incoming) {
        let view = request.message.view();
        let side = request.side;
        let reason = reason_lines(&view);
        let has_sdp = description(&view).is_some();
        let is_refer = view.method() == Some(Method::Refer);
        let is_dialling = self.is_dialling();
        let info = (view.method() == Some(Method::Info)).then(|| request.message.clone());
        let has_callee_left = side == Side::Egress && self.is_bye_of_unseen_answer(&view);
        let Call {
            cx, media, dialogs, ..
        } = self;
        let Some((index, fork, received, meaning)) = dialogs.receive_early(cx, media, request)
        else {
            if has_callee_left {
                self.attempt_failed(408, None);
            }
            return;
        };
        match received {
            Received::Bye if side == Side::Ingress && cx.is_trying() => {
                cx.set_bye_reason(reason);
                self.withdraw();
            }
            // The only fork answered, no copy of its 2xx came through, and it gave up (RFC 3261 §13.3.1.4).
            Received::Bye if is_dialling && dialogs.early().len() == 1 => {
                self.attempt_failed(408, None)
            }
            // RFC 5589 §4: a call is transferred once it is established.
            _ if is_refer => dialogs.respond_with(cx, index, 603),
            Received::Prack => {
                self.in_early_dialog(index, |ringing| ringing.receive_prack(index, fork, meaning))
            }
            Received::Update { .. } if has_sdp => {
                self.in_early_dialog(index, |ringing| ringing.offer(index, fork))
            }
            Received::Other if let Some(info) = info => {
                dialogs.respond_with(cx, index, 200);
                if let Some(mut ringing) = self.ringing() {
                    ringing.receive_digit(side, fork, &info.view());
                }
            }
            Received::Bye | Received::Other | Received::Update { .. } => {
                dialogs.respond_with(cx, index, 200)
            }
            // A re-INVITE can't come before the response to the first.
            _ => dialogs.respond_with(cx, index, 491),
        }
    }

    /// The flow to the peer of a side, before or after the answer.
    pub(super) fn flow_mut(&mut self, side: Side) -> Option<&mut Flow> {
        self.dialogs.flow_mut(side).or_else(|| match side {
            Side::Ingress => Some(self.invitation.as_mut()?.flow_mut()),
            Side::Egress => Some(self.dialer.as_mut()?.invite_mut()?.flow_mut()),
        })
    }

    fn follow_connection(&mut self, side: Side, flow: Flow) {
        self.dialogs.report_reconnection(&mut self.cx, side, flow);
        if let Some(known) = self.flow_mut(side) {
            next_hop::follow_connection(known, flow);
        }
    }

    /// Whether a request may come along this flow: from the leg's own peer, or from another address of its party.
    fn accepts_source(&mut self, side: Side, flow: Flow) -> bool {
        let source = flow.remote.ip();
        if self
            .flow_mut(side)
            .is_some_and(|known| known.remote.ip() == source)
        {
            return true;
        }
        if let Some(leg) = self.dialogs.legs().with_role(Role::of(side))
            && leg.names(&self.cx, source)
        {
            return true;
        }
        let Some(party) = self.cx.party_of(side) else {
            return false;
        };
        self.cx
            .resources()
            .admits(party, flow.remote, flow.transport, flow.local.port())
    }

    /// An ACK: of our 200, of a refusal, or of the response to a re-INVITE.
    pub(super) fn receive_ack(&mut self, ack: &OwnedMessage) {
        let Call {
            cx,
            media,
            dialogs,
            invitation,
            ..
        } = self;
        let Some(invitation) = invitation
            .as_mut()
            .filter(|invitation| invitation.is_named_by(&ack.view()))
        else {
            dialogs.receive_ack(cx, media, ack);
            return;
        };
        if !invitation.acknowledge(cx) {
            return;
        }
        dialogs.stop_awaiting_ack();
        let answer = described(ack);
        let draw = cx.draw();
        if let Some(dialog) = dialogs.dialog_mut(Side::Ingress) {
            // The dialog rejects a stray ACK without changing state.
            let _ = dialog.receive_request(&ack.view(), !answer.is_empty(), draw);
        }
        // If the callee has received a local answer already, the caller's only updates the relay.
        let is_owed = dialogs.owes_ack() && cx.is_answered();
        let is_wanted = is_owed || (!answer.is_empty() && media.theirs(Side::Ingress).is_empty());
        // The caller may have answered in a PRACK.
        let answer = is_wanted.then(|| {
            if answer.is_empty() {
                media.theirs(Side::Ingress)
            } else {
                Bytes::copy_from_slice(&answer)
            }
        });
        if let Some(answer) = &answer {
            media.received(Side::Ingress, answer);
            // Otherwise the callee's codec is known only when its ACK is written.
            if !is_owed {
                dialogs.relay_answered(cx, media);
            }
        }
        if is_owed && let Some(answer) = answer.clone() {
            return cx.propose(
                Change::Acked(Some(answer.clone())),
                Waiting::DelayedAck(answer),
            );
        }
        if cx.is_answered() {
            cx.lazy(Change::Acked(answer));
        }
        self.end_setup();
        self.dialogs
            .send_queued(&mut self.cx, &mut self.media, Side::Ingress);
    }

    /// The caller's answer to the callee's offer is committed: the callee gets it in its ACK.
    pub(super) fn answer_committed(&mut self, sdp: &Bytes) {
        if self.dialogs.owes_ack() {
            self.acknowledge_callee(sdp);
            if self.cx.is_answered() {
                self.dialogs.relay_answered(&mut self.cx, &mut self.media);
            }
        }
        if self.cx.is_answered() {
            self.end_setup();
        }
    }

    /// RFC 3261 §13.3.1.4: a caller that never acknowledges is sent BYE.
    pub(super) fn never_acknowledged(&mut self) {
        self.dialogs.stop_awaiting_ack();
        self.hang_up(self.dialogs.backdated(Hangup::ours(NO_ACK), Side::Ingress));
        self.end_setup();
        self.dialogs
            .send_queued(&mut self.cx, &mut self.media, Side::Ingress);
    }

    /// Relays a BYE to the far leg at once, and answers it when the end is committed.
    fn receive_bye(&mut self, index: usize, side: Side, reason: Vec<u8>) {
        if side == Side::Ingress && self.dialogs.awaits_ack() {
            // It has the 200, though its ACK did not come.
            if self.dialogs.owes_ack() {
                self.acknowledge_callee(&Bytes::new());
            }
            self.end_setup();
            self.dialogs.drop_queued(side);
        }
        if self.cx.is_over() {
            return self.dialogs.respond_with(&mut self.cx, index, 200);
        }
        if self.cx.bye_reason().is_empty() {
            self.cx.set_bye_reason(reason);
        }
        if planted("bye-answered-before-commit") {
            self.dialogs.respond_with(&mut self.cx, index, 200);
        }
        self.hang_up(Hangup::of(side, BYE));
    }

    /// The caller gives up, or the sender of a re-INVITE does.
    fn receive_cancel(&mut self, cancel: Incoming) {
        let Call {
            cx,
            dialogs,
            invitation,
            ..
        } = self;
        if dialogs.is_repeated(cx, cancel.key) {
            return;
        }
        let Some(invitation) = invitation
            .as_mut()
            .filter(|invitation| invitation.is_named_by(&cancel.message.view()))
        else {
            return dialogs.cancel_exchange(cx, cancel);
        };
        let reason = reason_lines(&cancel.message.view());
        dialogs.open_cancel(cx, cancel);
        match cx.state() {
            CallState::Admitting | CallState::Trying => {
                cx.set_bye_reason(reason);
                self.withdraw();
            }
            // Answered once the end is committed: a successor that knows of neither would ring on.
            CallState::Measuring(_) | CallState::Ending => {}
            // Too late: the answer stands if it is committed at all, or the call is over (RFC 3261 §9.2).
            CallState::Confirming | CallState::Answered | CallState::Over | CallState::Gone => {
                if cx.is_confirming() {
                    invitation.cancel();
                }
                dialogs.accept_all(cx, &Kind::Cancel);
            }
        }
    }
}

/// The side of an in-dialog request, which our To tag contains.
fn side_of(request: &Message<'_>) -> Option<Side> {
    let tag = request.to_tag().ok()??;
    let (_, side) = route::call_of_tag(tag)?;
    Some(side)
}
