//! In-dialog requests relayed from one leg to the other (RFC 3261 §12.2, §14, §15; RFC 3311; RFC 4028). Each is a
//! server transaction on the requesting side and a client transaction on the far side.

use std::net::SocketAddr;

use bytes::Bytes;
use machine::{Instant, Machine};
use record::{Flow, Side};
use sip::{Framing, Message, Method, OwnedMessage};
use transaction::{Answer2xx, ClientInput, InviteClient, NonInviteClient, Output as Tx, Times};

use crate::base::call_context::CallContext;
use crate::base::deadline::earliest;
use crate::base::profile::CallProfile;
use crate::dialogs::attempt::invite::refusal_ack;
use crate::dialogs::in_dialog::any_transaction::{Client, Server};
use crate::dialogs::reachability::connection_wait::ConnectionWait;
use crate::dialogs::reachability::response_poll::ResponsePoll;
use crate::wire::route::Branch;

/// The branch, status and CSeq method of a response.
pub(crate) struct Response<'a> {
    pub branch: &'a [u8],
    pub status: u16,
    pub method: Method<'a>,
}

/// A request inside a dialog, as it arrived.
#[derive(Debug)]
pub(crate) struct Incoming {
    pub message: OwnedMessage,
    pub flow: Flow,
    pub side: Side,
    /// The same for its retransmissions.
    pub key: u64,
}

/// A final response to a request inside a dialog.
#[derive(Clone, Copy, Default)]
pub(crate) struct Reply<'a> {
    pub status: u16,
    /// The reason phrase; empty for the usual one.
    pub reason: &'a [u8],
    /// Whole header lines, each with its CRLF.
    pub extra: &'a [u8],
    /// The body and its Content-Type.
    pub body: &'a [u8],
    pub content_type: &'a [u8],
}

impl Reply<'_> {
    /// A status and nothing else.
    pub fn of(status: u16) -> Reply<'static> {
        Reply {
            status,
            ..Reply::default()
        }
    }
}

/// A [`Reply`] that waits for a commit.
#[derive(Debug)]
pub(crate) struct HeldRefusal {
    status: u16,
    reason: Vec<u8>,
    extra: Vec<u8>,
    body: Vec<u8>,
    content_type: Vec<u8>,
}

impl HeldRefusal {
    pub(in crate::dialogs) fn new(reply: &Reply<'_>) -> HeldRefusal {
        HeldRefusal {
            status: reply.status,
            reason: reply.reason.to_vec(),
            extra: reply.extra.to_vec(),
            body: reply.body.to_vec(),
            content_type: reply.content_type.to_vec(),
        }
    }

    pub(in crate::dialogs) fn reply(&self) -> Reply<'_> {
        Reply {
            status: self.status,
            reason: &self.reason,
            extra: &self.extra,
            body: &self.body,
            content_type: &self.content_type,
        }
    }
}

/// The kind of request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Re-INVITE.
    Invite,
    /// UPDATE.
    Update,
    /// BYE.
    Bye,
    /// CANCEL of an INVITE.
    Cancel,
    /// PRACK.
    Prack,
    /// Anything else.
    Other(Box<[u8]>),
}

impl Kind {
    /// The kind of a method.
    pub fn of(method: Method<'_>) -> Kind {
        match method {
            Method::Invite => Kind::Invite,
            Method::Update => Kind::Update,
            Method::Bye => Kind::Bye,
            Method::Cancel => Kind::Cancel,
            Method::Prack => Kind::Prack,
            other => Kind::Other(other.as_bytes().into()),
        }
    }

    /// The method.
    pub fn method(&self) -> Method<'_> {
        match self {
            Kind::Invite => Method::Invite,
            Kind::Update => Method::Update,
            Kind::Bye => Method::Bye,
            Kind::Cancel => Method::Cancel,
            Kind::Prack => Method::Prack,
            Kind::Other(name) => Method::from_bytes(name),
        }
    }
}

/// A request inside the dialogs.
#[derive(Debug)]
pub(crate) struct Exchange {
    /// Its number among the call's.
    pub(in crate::dialogs) number: u32,
    /// The kind of request.
    pub(in crate::dialogs) kind: Kind,
    /// The received request and its transaction; absent for requests that we originate.
    pub(in crate::dialogs) received: Option<Box<ReceivedRequest>>,
    /// The request that we sent on.
    pub(in crate::dialogs) sent: Option<SentRequest>,
    /// The step being committed.
    pub(in crate::dialogs) step: Step,
    /// The SDP for the 2xx to the requester.
    pub(in crate::dialogs) answer: Bytes,
    /// Present if a previous owner has received the request. That one may have received its ACK too.
    pub(in crate::dialogs) inherited: Option<Box<Inherited>>,
}

/// The retries of a re-INVITE whose far leg may still have the previous owner's.
#[derive(Debug, Default)]
pub(in crate::dialogs) struct Inherited {
    pub(in crate::dialogs) retries: u8,
    pub(in crate::dialogs) retry_at: Option<Instant>,
    /// The CSeq of the previous owner's, until that is acknowledged.
    pub(in crate::dialogs) far_cseq: Option<u32>,
}

/// The step of an exchange that is being committed.
#[derive(Debug)]
pub(crate) enum Step {
    /// Nothing.
    Open,
    /// A refresh that is answered here.
    Refreshed,
    /// The far side's 2xx.
    Accepted(Box<OwnedMessage>),
    /// The requester's answer to the far side's offer.
    Answering(Bytes),
    /// The refusal of a recorded re-INVITE.
    Refusing(Box<HeldRefusal>),
}

/// The server half of an exchange.
#[derive(Debug)]
pub(crate) struct ReceivedRequest {
    /// From which side.
    pub(in crate::dialogs) side: Side,
    /// The request.
    pub(in crate::dialogs) request: OwnedMessage,
    /// `route::transaction_key` of it.
    pub(in crate::dialogs) key: u64,
    /// The flow for its responses.
    pub(in crate::dialogs) flow: Flow,
    /// Its transaction.
    pub(in crate::dialogs) server: Server,
    /// Repeats a 2xx to re-INVITE until its ACK.
    pub(in crate::dialogs) ok: Option<Answer2xx>,
    /// Whether the response bypasses the dialog: the dialog rejected the request itself, or the response's effect was
    /// committed before it is sent.
    pub(super) decided: bool,
    /// Whether its refusal is in the record, and has had no ACK.
    pub(in crate::dialogs) is_refusal_open: bool,
    /// The final response.
    pub(in crate::dialogs) last: Option<(u16, Bytes)>,
    /// The Refer-To of a REFER, translated for the other leg.
    pub(super) refer_to: Option<Bytes>,
    /// The wait of its final response, once its connection has ended.
    pub(in crate::dialogs) wait: ConnectionWait,
}

/// The client half of an exchange.
#[derive(Debug)]
pub(crate) struct SentRequest {
    /// To which side.
    pub(in crate::dialogs) side: Side,
    /// The flow on which it was sent.
    pub(in crate::dialogs) flow: Flow,
    /// Its branch.
    pub(in crate::dialogs) branch: Branch,
    /// Its CSeq.
    pub(in crate::dialogs) cseq: u32,
    /// The request.
    pub(in crate::dialogs) bytes: Bytes,
    /// Its transaction.
    pub(in crate::dialogs) client: Client,
    /// The body that it carried.
    pub(in crate::dialogs) body: Bytes,
    /// The ACK of the 2xx to a re-INVITE, for its repetitions. Of a BYE: the ACK that was sent before it.
    pub(in crate::dialogs) ack: Option<Bytes>,
    /// A 2xx to a re-INVITE came.
    pub(super) succeeded: bool,
    pub(in crate::dialogs) wait: ConnectionWait,
    /// Present for an open re-INVITE whose connection has ended.
    pub(in crate::dialogs) poll: Option<Box<ResponsePoll>>,
    /// Our address in its Contact, if its retransmissions leave from another.
    pub(in crate::dialogs) former_local: Option<Box<SocketAddr>>,
}

impl SentRequest {
    /// Starts the transaction of a request that has this method, CSeq and branch.
    pub fn start(
        now: Instant,
        times: Times,
        (side, flow): (Side, Flow),
        (method, cseq, branch): (Method<'_>, u32, Branch),
        bytes: Bytes,
        body: Bytes,
    ) -> SentRequest {
        let client = match method {
            Method::Invite => Client::Invite(InviteClient::start(
                now,
                times,
                flow.is_reliable(),
                bytes.clone(),
            )),
            _ => Client::Other(NonInviteClient::start(
                now,
                times,
                flow.is_reliable(),
                bytes.clone(),
            )),
        };
        SentRequest {
            side,
            flow,
            branch,
            cseq,
            bytes,
            client,
            body,
            ack: None,
            succeeded: false,
            wait: ConnectionWait::default(),
            poll: None,
            former_local: None,
        }
    }

    /// Whether it went to a side and has no final response.
    pub(super) fn is_open_at(&self, side: Side) -> bool {
        self.side == side && !self.client.is_final()
    }

    /// Whether it is a re-INVITE of a call that has ended. It is not sent again: after BYE, it gets 481 at best.
    pub(in crate::dialogs) fn is_abandoned(&self, cx: &CallContext) -> bool {
        cx.has_ended() && matches!(self.client, Client::Invite(_))
    }

    /// Whether it goes to the host of a flow. The port is ignored: a peer without a connection is dialled at another.
    pub(super) fn goes_to(&self, flow: Flow) -> bool {
        self.flow.remote.ip() == flow.remote.ip() && self.flow.transport == flow.transport
    }

    /// Whether a failure to send along a flow concerns it. Not if it took another connection, which is open.
    pub(in crate::dialogs) fn fails_with(&self, profile: &CallProfile, flow: Flow) -> bool {
        let own = self.flow.connection;
        self.goes_to(flow) && (own == flow.connection || !profile.context().status.is_open(own))
    }

    /// A re-INVITE was refused: its ACK, now and for each repetition.
    pub fn acknowledge_refusal(&mut self, now: Instant, refusal: &Message<'_>) {
        if let Ok(invite) = Message::parse(&self.bytes, Framing::Datagram) {
            self.client
                .handle(now, ClientInput::Acknowledge(refusal_ack(&invite, refusal)));
        }
    }
}

impl Exchange {
    /// The next timer deadline.
    pub fn poll_timeout(&self) -> Option<Instant> {
        let received = self.received.as_ref();
        let server = received.and_then(|received| received.server.poll_timeout());
        let ok = received.and_then(|received| received.ok.as_ref()?.poll_timeout());
        let client = self
            .sent
            .as_ref()
            .and_then(|sent| sent.client.poll_timeout());
        let again = self.sent.as_ref().and_then(|sent| sent.wait.poll_timeout());
        let retry = self
            .inherited
            .as_ref()
            .and_then(|inherited| inherited.retry_at);
        let redelivery = received.and_then(|received| received.wait.poll_timeout());
        let poll = self
            .sent
            .as_ref()
            .and_then(|sent| sent.poll.as_ref()?.poll_timeout());
        earliest(&[server, ok, client, again, retry, redelivery, poll])
    }

    /// Whether our 2xx to a re-INVITE is being retransmitted.
    pub fn awaits_ack(&self) -> bool {
        self.received
            .as_ref()
            .and_then(|received| received.ok.as_ref())
            .is_some_and(|ok| !ok.is_terminated())
    }

    /// Whether a recorded refusal may not have reached the requester yet.
    pub(in crate::dialogs) fn awaits_refusal_ack(&self) -> bool {
        self.received
            .as_ref()
            .is_some_and(|received| received.is_refusal_open && !received.server.is_terminated())
    }

    /// Whether the requester still waits for a final response.
    pub fn is_unanswered(&self) -> bool {
        self.received
            .as_ref()
            .is_some_and(|received| received.last.is_none())
    }
}

/// Retransmits a 2xx that its server transaction has just sent (RFC 3261 §13.3.1.4).
pub(crate) fn repeat_until_ack(cx: &CallContext, ok: Bytes) -> Answer2xx {
    let mut ok = Answer2xx::start(cx.now(), cx.times(), ok);
    let _sent_already = ok.poll_output();
    ok
}

/// Sends the due copies of the 2xx to a side's INVITE. Gives whether the wait for its ACK has timed out.
pub(crate) fn pump_ok(
    cx: &mut CallContext,
    ok: &mut Answer2xx,
    side: Side,
    invite: &OwnedMessage,
    flow: Flow,
) -> bool {
    while let Some(output) = ok.poll_output() {
        match output {
            Tx::Send(bytes) => cx.send(cx.response_flow(side, &invite.view(), flow), bytes),
            Tx::TimedOut(_) => return true,
            _ => {} // The ACK is taken where it arrives.
        }
    }
    false
}
