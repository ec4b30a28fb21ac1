//! The caller's INVITE, until its final response is acknowledged.

use std::time::Duration;

use bytes::Bytes;
use dialog::DialogState;
use machine::{Instant, Machine};
use record::{CallId, CallRecord, Connection, Flow, Side};
use sip::{Message, Method, Name, OwnedMessage};
use transaction::{Answer2xx, InviteServer, Output as Tx, ServerInput};

use crate::base::call_context::{CallContext, UnacknowledgedOk, Waiting};
use crate::base::profile::CallProfile;
use crate::dialogs::attempt::failure_response::FailureResponse;
use crate::dialogs::in_dialog::exchange::{pump_ok, repeat_until_ack};
use crate::wire::reject::LocalResponse;

/// How a caller takes provisional responses (RFC 3262).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Prack {
    #[default]
    Unsupported,
    Supported,
    Required,
}

/// The server side of the caller's INVITE.
#[derive(Debug)]
pub(crate) struct Invitation {
    invite: OwnedMessage,
    flow: Flow,
    server: InviteServer,
    state: State,
    prack: Prack,
    /// The INVITE's deadline, if it has Expires (RFC 3261 §13.3.1).
    expires_at: Option<Instant>,
    is_cancelled: bool,
}

#[derive(Debug)]
enum State {
    /// This node has not responded. The header lines are a new challenge, sent if the caller's digest is a replay.
    New(Vec<u8>),
    Proceeding,
    /// The failure response, sent once the end is committed or its commit is overdue.
    Refusing(FailureResponse),
    /// That response is acknowledged, or never will be (timer H).
    Refused(FailureResponse),
    /// The 200, until the answer is committed.
    Answering(Bytes),
    /// The 200 is retransmitted until its ACK.
    Answered(Answer2xx),
    Acknowledged,
}

impl Invitation {
    pub fn new(
        cx: &CallContext,
        invite: OwnedMessage,
        flow: Flow,
        challenge: Vec<u8>,
    ) -> Invitation {
        let view = invite.view();
        let prack = if view.has_token(Name::Require, b"100rel") {
            Prack::Required
        } else if view.has_token(Name::Supported, b"100rel") && cx.takes_100rel() {
            Prack::Supported
        } else {
            Prack::Unsupported
        };
        let seconds = view.expires().ok().flatten().filter(|seconds| *seconds > 0);
        let expires_at = seconds.map(|seconds| cx.now() + Duration::from_secs(seconds.into()));
        let server = InviteServer::new(cx.times(), flow.is_reliable());
        let state = State::New(challenge);
        Invitation {
            invite,
            flow,
            server,
            state,
            prack,
            expires_at,
            is_cancelled: false,
        }
    }

    /// The INVITE of a record.
    pub fn restore(cx: &CallContext, invite: OwnedMessage, record: &CallRecord) -> Invitation {
        let admitted = record.admit.ingress;
        let flow = match record.retry_flow.as_deref() {
            // Its connection may end at another home, and still be open.
            Some(flow) => cx.flow_back(*flow).unwrap_or(*flow),
            None => cx.flow_here(admitted).unwrap_or(admitted),
        };
        // Connections are numbered by each process for itself: the same number is another peer's here.
        let flow = flow.on(Connection::Any);
        Invitation {
            expires_at: None,
            ..Invitation::new(cx, invite, flow, Vec::new())
        }
    }

    pub const fn message(&self) -> &OwnedMessage {
        &self.invite
    }

    pub const fn flow(&self) -> Flow {
        self.flow
    }

    pub const fn flow_mut(&mut self) -> &mut Flow {
        &mut self.flow
    }

    pub const fn prack(&self) -> Prack {
        self.prack
    }

    /// Whether a CANCEL (RFC 3261 §9.2) or an ACK belongs to this INVITE.
    pub fn is_named_by(&self, request: &Message<'_>) -> bool {
        let invite = self.invite.view();
        if request.method() == Some(Method::Cancel) {
            return invite.top_via().is_ok_and(|via| {
                via.branch == request.top_via().ok().and_then(|other| other.branch)
            });
        }
        invite
            .cseq()
            .is_ok_and(|(number, _)| request.cseq().is_ok_and(|(other, _)| other == number))
            && invite.from_tag().ok().flatten() == request.from_tag().ok().flatten()
    }

    pub const fn is_cancelled(&self) -> bool {
        self.is_cancelled
    }

    pub const fn cancel(&mut self) {
        self.is_cancelled = true;
    }

    pub fn challenge(&self) -> Vec<u8> {
        if let State::New(lines) = &self.state {
            lines.clone()
        } else {
            Vec::new()
        }
    }

    /// The failure response, once it is decided.
    pub const fn failure(&self) -> Option<&FailureResponse> {
        if let State::Refusing(failure) | State::Refused(failure) = &self.state {
            Some(failure)
        } else {
            None
        }
    }

    /// Decides the failure response, unless one was sent.
    pub fn decide(&mut self, failure: FailureResponse) {
        if self.failure().is_none() || !self.server.is_final() {
            self.state = State::Refusing(failure);
        }
    }

    /// Sends the failure response, if one is decided and unsent.
    pub fn send_failure(&mut self, cx: &mut CallContext) {
        if let Some(failure) = self.failure()
            && !self.server.is_final()
        {
            let status = failure.status();
            let message = cx.final_response(cx.id(), &self.invite.view(), self.flow, failure);
            self.respond(cx, status, message);
        }
    }

    /// Sends once the refusal that another call has decided for this INVITE.
    pub fn refuse_as(&self, cx: &mut CallContext, call: CallId, refusal: LocalResponse) {
        let failure = FailureResponse::Local(refusal);
        let message = cx.final_response(call, &self.invite.view(), self.flow, &failure);
        cx.send(self.response_flow(cx), message);
    }

    /// The failure response, unless the caller has acknowledged it.
    pub fn owed_failure(&self, cx: &CallContext) -> Option<Bytes> {
        let State::Refusing(failure) = &self.state else {
            return None;
        };
        Some(cx.final_response(cx.id(), &self.invite.view(), self.flow, failure))
    }

    /// Whether the transaction of a failure response is over.
    pub const fn is_refused(&self) -> bool {
        matches!(self.state, State::Refused(_))
    }

    /// Sends a provisional response that opens no dialog.
    pub fn send_provisional(&mut self, cx: &mut CallContext, status: u16) {
        self.respond(
            cx,
            status,
            cx.provisional(&self.invite.view(), self.flow, status),
        );
    }

    /// Rewrites a callee's response for the caller's dialog.
    pub fn relayed(
        &self,
        cx: &CallContext,
        response: &Message<'_>,
        dialog: &DialogState,
        extra: &[u8],
        body: &[u8],
    ) -> Bytes {
        cx.relayed_response(
            &self.invite.view(),
            self.flow,
            response,
            dialog.local_tag.as_bytes(),
            extra,
            body,
        )
    }

    /// A 2xx without any of a callee's header fields.
    pub fn own_ok(
        &self,
        cx: &CallContext,
        status: u16,
        dialog: &DialogState,
        body: &[u8],
    ) -> Bytes {
        cx.own_ok(
            Side::Ingress,
            (&self.invite.view(), self.flow),
            self.flow,
            (status, dialog),
            body,
        )
    }

    pub fn respond(&mut self, cx: &mut CallContext, status: u16, message: Bytes) {
        // A successor would not know this transaction yet. The last 18x is sent again after the commit.
        if status < 200
            && cx
                .waiting()
                .any(|waiting| matches!(waiting, Waiting::Retry(_)))
        {
            return;
        }
        self.proceed();
        self.server
            .handle(cx.now(), ServerInput::Respond { status, message });
        self.pump(cx);
    }

    /// Notes that a response was sent.
    pub fn proceed(&mut self) {
        if matches!(self.state, State::New(_)) {
            self.state = State::Proceeding;
        }
    }

    /// Keeps the 200 until the answer is committed.
    pub fn prepare_ok(&mut self, ok: Bytes) {
        self.state = State::Answering(ok);
    }

    /// Sends that 200, and retransmits it until its ACK.
    pub fn send_ok(&mut self, cx: &mut CallContext) {
        if let State::Answering(ok) = &self.state {
            let ok = ok.clone();
            self.state = State::Answered(repeat_until_ack(cx, ok.clone()));
            self.respond(cx, 200, ok);
        }
    }

    /// Retransmits a predecessor's 200 for what is left of 64·T1. Gives whether nothing is left.
    pub fn resume_ok(
        &mut self,
        cx: &mut CallContext,
        UnacknowledgedOk { bytes, lasted, at }: UnacknowledgedOk,
    ) -> bool {
        self.state = State::Answered(Answer2xx::resume(
            cx.now(),
            cx.times(),
            bytes,
            lasted + cx.now().since(at),
        ));
        self.handle_timeout(cx)
    }

    /// The INVITE was retransmitted: the last response is sent again.
    pub fn repeat(&mut self, cx: &mut CallContext) {
        if matches!(self.state, State::New(_)) && cx.is_trying() {
            // A new owner does not know the last response sent; 100 is always correct.
            return self.send_provisional(cx, 100);
        }
        self.server.handle(cx.now(), ServerInput::Retransmission);
        self.pump(cx);
    }

    /// Takes an ACK. Gives whether it is the first for the 200.
    pub fn acknowledge(&mut self, cx: &mut CallContext) -> bool {
        if matches!(self.state, State::Answered(_)) {
            self.state = State::Acknowledged;
            return true;
        }
        self.server.handle(cx.now(), ServerInput::Ack);
        self.pump(cx);
        false
    }

    /// The 200 that has had no ACK.
    pub fn unacknowledged_ok(&self) -> Option<&Bytes> {
        match &self.state {
            State::Answered(ok) => ok.message(),
            _ => None,
        }
    }

    /// The flow for responses.
    pub fn response_flow(&self, profile: &CallProfile) -> Flow {
        profile.response_flow(Side::Ingress, &self.invite.view(), self.flow)
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        let ok = if let State::Answered(ok) = &self.state {
            ok.poll_timeout()
        } else {
            None
        };
        self.server
            .poll_timeout()
            .into_iter()
            .chain(self.expires_at)
            .chain(ok)
            .min()
    }

    /// Fires the timers. Gives whether the wait for the ACK of the 200 has timed out.
    pub fn handle_timeout(&mut self, cx: &mut CallContext) -> bool {
        self.server.handle_timeout(cx.now());
        self.pump(cx);
        let State::Answered(ok) = &mut self.state else {
            return false;
        };
        ok.handle_timeout(cx.now());
        pump_ok(cx, ok, Side::Ingress, &self.invite, self.flow)
    }

    /// Whether the INVITE expires now, and was not cancelled before.
    pub fn expires(&mut self, now: Instant) -> bool {
        self.expires_at.take_if(|at| *at <= now).is_some() && !self.is_cancelled
    }

    fn pump(&mut self, cx: &mut CallContext) {
        while let Some(output) = self.server.poll_output() {
            match output {
                // A placed call has written its INVITE itself, so no transaction awaits a response.
                Tx::Send(_) if cx.is_placed() => {}
                Tx::Send(bytes) => cx.send(self.response_flow(cx), bytes),
                Tx::TimedOut(_) | Tx::Acknowledged | Tx::Terminated => {
                    self.state = match std::mem::replace(&mut self.state, State::Proceeding) {
                        State::Refusing(failure) => State::Refused(failure),
                        other => other,
                    };
                }
                Tx::Deliver { .. } | Tx::SendCancel | Tx::TransportFailed => {}
            }
        }
    }
}
