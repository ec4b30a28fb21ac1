//! In-dialog requests relayed from one leg to the other (RFC 3261 §12.2, §14, §15; RFC 3311; RFC 4028). Each is a
//! server transaction on the requesting side and a client transaction on the far side.

use bytes::Bytes;
use machine::museum::planted;
use machine::{Instant, Machine};
use record::{Flow, Side};
use sip::{Framing, Message, Method, OwnedMessage, response_to};
use transaction::{
    Answer2xx, ClientInput, InviteClient, InviteServer, NonInviteClient, NonInviteServer,
    Output as Tx, ServerInput, Times,
};

use crate::base::identity::Identity;
use crate::base::io::CachedResponse;
use crate::base::scope::Scope;
use crate::dialogs::invite::refusal_ack;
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

/// A final answer to a request inside a dialog.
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
    pub(super) number: u32,
    /// The kind of request.
    pub(super) kind: Kind,
    /// The received request and its transaction; absent for requests that we originate.
    pub(super) asked: Option<Box<Asked>>,
    /// The request that we sent on.
    pub(super) sent: Option<Sent>,
    /// The step being committed.
    pub(super) step: Step,
    /// The SDP for the 2xx to the requester.
    pub(super) answer: Bytes,
    /// Present if a previous owner has received the request. That one may have received its ACK too.
    pub(super) inherited: Option<Box<Inherited>>,
}

/// The retries of a re-INVITE whose far leg may still have the previous owner's.
#[derive(Debug, Default)]
pub(super) struct Inherited {
    pub(super) retries: u8,
    pub(super) retry_at: Option<Instant>,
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
}

/// The server half of an exchange.
#[derive(Debug)]
pub(crate) struct Asked {
    /// From which side.
    pub(super) side: Side,
    /// The request.
    pub(super) request: OwnedMessage,
    /// `route::transaction_key` of it.
    pub(super) key: u64,
    /// The flow for its responses.
    pub(super) flow: Flow,
    /// Its transaction.
    pub(super) server: Server,
    /// Repeats a 2xx to re-INVITE until its ACK.
    pub(super) ok: Option<Answer2xx>,
    /// Whether the response bypasses the dialog: the dialog rejected the request itself, or the response's effect was
    /// committed before it is sent.
    pub(super) decided: bool,
    /// The final answer.
    pub(super) last: Option<(u16, Bytes)>,
    /// The Refer-To of a REFER, translated for the other leg.
    pub(super) refer_to: Option<Bytes>,
}

/// The client half of an exchange.
#[derive(Debug)]
pub(crate) struct Sent {
    /// To which side.
    pub(super) side: Side,
    /// The flow on which it was sent.
    pub(super) flow: Flow,
    /// Its branch.
    pub(super) branch: Branch,
    /// Its CSeq.
    pub(super) cseq: u32,
    /// The request.
    pub(super) bytes: Bytes,
    /// Its transaction.
    pub(super) client: Client,
    /// The body that it carried.
    pub(super) body: Bytes,
    /// The ACK of the 2xx to a re-INVITE, for its repetitions.
    pub(super) ack: Option<Bytes>,
    /// A 2xx to a re-INVITE came.
    pub(super) succeeded: bool,
    /// When it is sent again, while it waits for its peer to open a connection.
    pub(super) again_at: Option<Instant>,
    /// Since when it waits for that.
    pub(super) waits_since: Option<Instant>,
}

impl Sent {
    /// Starts the transaction of a request that has this method, CSeq and branch.
    pub fn start(
        now: Instant,
        times: Times,
        (side, flow): (Side, Flow),
        (method, cseq, branch): (Method<'_>, u32, Branch),
        bytes: Bytes,
        body: Bytes,
    ) -> Sent {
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
        Sent {
            side,
            flow,
            branch,
            cseq,
            bytes,
            client,
            body,
            ack: None,
            succeeded: false,
            again_at: None,
            waits_since: None,
        }
    }

    /// Whether it went to a side and has no final response.
    pub(super) fn is_open_at(&self, side: Side) -> bool {
        self.side == side && !self.client.is_final()
    }

    /// Whether it goes to the host of a flow. The port is ignored: a peer without a connection is dialled at another.
    pub(super) fn goes_along(&self, flow: Flow) -> bool {
        self.flow.remote.ip() == flow.remote.ip() && self.flow.transport == flow.transport
    }

    /// Whether a failure to send along a flow concerns it. Not if it took another connection, which is open.
    pub(super) fn fails_with(&self, identity: &Identity, flow: Flow) -> bool {
        let own = self.flow.connection;
        self.goes_along(flow) && (own == flow.connection || !identity.context().status.is_open(own))
    }

    /// A re-INVITE was refused: its ACK, now and for each repetition.
    pub fn acknowledge_refusal(&mut self, now: Instant, refusal: &Message<'_>) {
        if let Ok(invite) = Message::parse(&self.bytes, Framing::Datagram) {
            self.client
                .handle(now, ClientInput::Acknowledge(refusal_ack(&invite, refusal)));
        }
    }
}

/// A server transaction of either kind.
#[derive(Debug)]
pub(crate) enum Server {
    Invite(InviteServer),
    Other(NonInviteServer),
}

/// A client transaction of either kind.
#[derive(Debug)]
pub(crate) enum Client {
    Invite(InviteClient),
    Other(NonInviteClient),
}

/// Calls a method of whichever machine it is.
macro_rules! either {
    ($which:ident, $this:expr, $machine:ident => $do:expr) => {
        match $this {
            $which::Invite($machine) => $do,
            $which::Other($machine) => $do,
        }
    };
}

impl Server {
    pub fn handle(&mut self, now: Instant, input: ServerInput) {
        either!(Server, self, machine => machine.handle(now, input));
    }

    pub fn handle_timeout(&mut self, now: Instant) {
        either!(Server, self, machine => machine.handle_timeout(now));
    }

    pub fn poll_output(&mut self) -> Option<Tx> {
        either!(Server, self, machine => machine.poll_output())
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        either!(Server, self, machine => machine.poll_timeout())
    }

    pub fn is_terminated(&self) -> bool {
        either!(Server, self, machine => machine.is_terminated())
    }
}

impl Client {
    pub fn handle(&mut self, now: Instant, input: ClientInput) {
        either!(Client, self, machine => machine.handle(now, input));
    }

    pub fn handle_timeout(&mut self, now: Instant) {
        either!(Client, self, machine => machine.handle_timeout(now));
    }

    pub fn poll_output(&mut self) -> Option<Tx> {
        either!(Client, self, machine => machine.poll_output())
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        either!(Client, self, machine => machine.poll_timeout())
    }

    pub fn is_final(&self) -> bool {
        either!(Client, self, machine => machine.is_final())
    }

    /// Whether no response came, not even a provisional one.
    pub fn awaits_first_response(&self) -> bool {
        either!(Client, self, machine => machine.awaits_first_response())
    }

    pub fn is_terminated(&self) -> bool {
        either!(Client, self, machine => machine.is_terminated())
    }
}

impl Exchange {
    /// The next timer deadline.
    pub fn poll_timeout(&self) -> Option<Instant> {
        let asked = self.asked.as_ref();
        let server = asked.and_then(|asked| asked.server.poll_timeout());
        let ok = asked.and_then(|asked| asked.ok.as_ref()?.poll_timeout());
        let client = self
            .sent
            .as_ref()
            .and_then(|sent| sent.client.poll_timeout());
        let again = self.sent.as_ref().and_then(|sent| sent.again_at);
        let retry = self
            .inherited
            .as_ref()
            .and_then(|inherited| inherited.retry_at);
        [server, ok, client, again, retry]
            .into_iter()
            .flatten()
            .min()
    }

    /// Whether our 2xx to a re-INVITE is being retransmitted.
    pub fn awaits_ack(&self) -> bool {
        self.asked
            .as_ref()
            .and_then(|asked| asked.ok.as_ref())
            .is_some_and(|ok| !ok.is_terminated())
    }

    /// Whether the requester still waits for a final response.
    pub fn is_unanswered(&self) -> bool {
        self.asked
            .as_ref()
            .is_some_and(|asked| asked.last.is_none())
    }
}

/// The timeouts that the transactions reported.
#[derive(Debug, Default)]
pub(crate) struct Fired {
    /// Exchanges, by number, whose request got no answer.
    pub silent: Vec<u32>,
    /// A 2xx to a re-INVITE got no ACK.
    pub unacknowledged: bool,
    /// The side and the CSeq of an inherited re-INVITE whose 2xx got none.
    pub inherited: Option<(Side, u32)>,
}

/// The in-dialog requests in progress.
#[derive(Debug, Default)]
pub(crate) struct Exchanges {
    all: Vec<Exchange>,
    /// The number of exchanges opened so far.
    opened: u32,
}

impl Exchanges {
    pub fn len(&self) -> usize {
        self.all.len()
    }

    pub fn iter(&self) -> std::slice::Iter<'_, Exchange> {
        self.all.iter()
    }

    pub fn get(&self, index: usize) -> Option<&Exchange> {
        self.all.get(index)
    }

    pub(super) fn get_mut(&mut self, index: usize) -> Option<&mut Exchange> {
        self.all.get_mut(index)
    }

    /// The index of the exchange with this number.
    pub fn find(&self, number: u32) -> Option<usize> {
        self.all
            .iter()
            .position(|exchange| exchange.number == number)
    }

    /// Whether the request of the exchange with this number still waits for its final response.
    pub fn is_pending(&self, number: u32) -> bool {
        let sent = self
            .find(number)
            .and_then(|index| self.all.get(index)?.sent.as_ref());
        sent.is_some_and(|sent| !sent.client.is_final() && !sent.client.is_terminated())
    }

    /// The server transaction of the exchange at `index`, and what belongs to it.
    pub(super) fn asked(&self, index: usize) -> Option<&Asked> {
        self.all.get(index)?.asked.as_deref()
    }

    /// The request that the exchange at `index` has sent.
    pub(super) fn sent(&self, index: usize) -> Option<&Sent> {
        self.all.get(index)?.sent.as_ref()
    }

    fn push(&mut self, kind: Kind, asked: Option<Box<Asked>>, sent: Option<Sent>) {
        self.opened += 1;
        let number = self.opened;
        let step = Step::Open;
        let answer = Bytes::new();
        self.all.push(Exchange {
            number,
            kind,
            asked,
            sent,
            step,
            answer,
            inherited: None,
        });
    }

    /// Sends 100 to a re-INVITE, to stop retransmissions while the far side's response is pending.
    pub(super) fn respond_trying(&mut self, now: Instant, index: usize) {
        let Some(asked) = self
            .all
            .get_mut(index)
            .and_then(|exchange| exchange.asked.as_mut())
        else {
            return;
        };
        let mut out = Vec::with_capacity(256);
        response_to(
            &mut out,
            &asked.request.view(),
            100,
            b"",
            None,
            asked.flow.remote,
        )
        .end();
        asked.server.handle(
            now,
            ServerInput::Respond {
                status: 100,
                message: out.into(),
            },
        );
    }

    pub(super) fn all_sent(&mut self) -> impl Iterator<Item = &mut Sent> {
        self.all
            .iter_mut()
            .filter_map(|exchange| exchange.sent.as_mut())
    }

    /// The requests that the exchanges have sent.
    pub fn requests(&self) -> impl Iterator<Item = &Sent> + Clone {
        self.all
            .iter()
            .filter_map(|exchange| exchange.sent.as_ref())
    }

    /// The side and the request of the exchange at `index`, and its number.
    pub fn request(&self, index: usize) -> Option<(Side, &OwnedMessage, u32)> {
        let exchange = self.all.get(index)?;
        exchange
            .asked
            .as_ref()
            .map(|asked| (asked.side, &asked.request, exchange.number))
    }

    /// Opens a server transaction for a request. `is_refused`: its dialog has rejected it, and would mistake the response
    /// for that to another open request, such as the first INVITE (RFC 3261 §14.2).
    pub(super) fn open(&mut self, times: Times, request: Incoming, is_refused: bool) -> usize {
        let Incoming {
            message: request,
            flow,
            side,
            key,
        } = request;
        let kind = request
            .view()
            .method()
            .map_or_else(|| Kind::Other(Box::default()), Kind::of);
        let server = match kind {
            Kind::Invite => Server::Invite(InviteServer::new(times, flow.is_reliable())),
            _ => Server::Other(NonInviteServer::new(times, flow.is_reliable())),
        };
        let asked = Asked {
            side,
            request,
            key,
            flow,
            server,
            ok: None,
            decided: is_refused,
            last: None,
            refer_to: None,
        };
        self.push(kind, Some(Box::new(asked)), None);
        self.all.len() - 1
    }

    /// Opens an exchange for a request that we originate.
    pub(super) fn open_own(&mut self, cx: &mut Scope, kind: Kind, sent: Sent) {
        self.push(kind, None, Some(sent));
        self.pump(cx);
    }

    /// Sends the request of the exchange at `index`, for the first time or in the place of another.
    pub(super) fn send(&mut self, cx: &mut Scope, index: usize, sent: Sent) {
        let Some(exchange) = self.all.get_mut(index) else {
            debug_assert!(false, "an exchange is removed only between inputs");
            return;
        };
        if let Some(former) = exchange.sent.replace(sent)
            && exchange.kind == Kind::Invite
        {
            // Its refusal may come again for want of an ACK.
            self.push(Kind::Invite, None, Some(former));
        }
        self.pump(cx);
    }

    /// Whether a request is a retransmission; if so, resends the last response.
    pub(super) fn repeat(&mut self, cx: &mut Scope, key: u64) -> bool {
        let mut known = self
            .all
            .iter_mut()
            .filter_map(|exchange| exchange.asked.as_mut());
        let Some(asked) = known.find(|asked| asked.key == key) else {
            return false;
        };
        asked.server.handle(cx.now(), ServerInput::Retransmission);
        self.pump(cx);
        true
    }

    /// Writes the final response to a request. Gives whether it had none yet.
    pub(super) fn respond(&mut self, cx: &Scope, index: usize, reply: &Reply<'_>) -> bool {
        let Some(exchange) = self.all.get_mut(index) else {
            return false;
        };
        let Some(asked) = exchange.asked.as_mut().filter(|asked| asked.last.is_none()) else {
            return false;
        };
        let bytes = cx.write_reply(&exchange.kind, asked, reply);
        asked.last = Some((reply.status, bytes.clone()));
        asked.server.handle(
            cx.now(),
            ServerInput::Respond {
                status: reply.status,
                message: bytes.clone(),
            },
        );
        if exchange.kind == Kind::Invite && (200..300).contains(&reply.status) {
            asked.ok = Some(repeat_until_ack(cx, bytes));
        }
        true
    }

    /// Handles a response to one of these requests; `None` if it matches none. Returns the exchange if the response is
    /// new.
    pub(super) fn receive_response(
        &mut self,
        cx: &mut Scope,
        of: &Response<'_>,
    ) -> Option<Option<usize>> {
        let index = self.all.iter().position(|exchange| {
            exchange
                .sent
                .as_ref()
                .is_some_and(|sent| sent.branch == of.branch)
        })?;
        let exchange = self.all.get_mut(index)?;
        let sent = exchange.sent.as_mut()?;
        match (of.method == Method::Cancel, exchange.kind == Kind::Cancel) {
            (true, false) => return Some(None), // To the CANCEL of a re-INVITE, which is sent once.
            (false, true) => return None, // To the INVITE of a predecessor that this CANCEL is for.
            _ => sent
                .client
                .handle(cx.now(), ClientInput::Response { status: of.status }),
        }
        let mut delivered = None;
        while let Some(output) = sent.client.poll_output() {
            match output {
                Tx::Send(bytes) => cx.send(sent.flow, bytes),
                Tx::Deliver { .. } => delivered = Some(index),
                _ => {} // Time-outs are seen where timers fire.
            }
        }
        Some(delivered)
    }

    pub(super) fn handle_timeout(&mut self, cx: &mut Scope) -> Fired {
        for exchange in &mut self.all {
            if let Some(asked) = exchange.asked.as_mut() {
                asked.server.handle_timeout(cx.now());
                if let Some(ok) = &mut asked.ok {
                    ok.handle_timeout(cx.now());
                }
            }
            if let Some(sent) = &mut exchange.sent {
                sent.client.handle_timeout(cx.now());
            }
        }
        self.pump(cx)
    }

    /// The callee retransmitted its 2xx on this connection, so it missed the ACK on the previous one, and any BYE after
    /// it. Resends the BYE, which no timer retransmits over a stream.
    pub(super) fn repeat_bye(&mut self, cx: &mut Scope, flow: Flow) {
        if planted("bye-into-the-old-connection") {
            return;
        }
        let byes = self
            .all
            .iter_mut()
            .filter(|exchange| exchange.kind == Kind::Bye)
            .filter_map(|exchange| exchange.sent.as_mut());
        for sent in byes.filter(|sent| sent.is_open_at(Side::Egress) && sent.goes_along(flow)) {
            if std::mem::replace(&mut sent.flow.connection, flow.connection) != flow.connection {
                cx.send(sent.flow, sent.bytes.clone());
            }
        }
    }

    /// Drains the outputs of the transactions. There are timeouts only after a timer or a transport error.
    pub(super) fn pump(&mut self, cx: &mut Scope) -> Fired {
        let mut fired = Fired::default();
        for exchange in &mut self.all {
            if let Some(Asked {
                side,
                request,
                flow,
                server,
                ok,
                ..
            }) = exchange.asked.as_deref_mut()
            {
                while let Some(output) = server.poll_output() {
                    if let Tx::Send(bytes) = output {
                        cx.send(cx.response_flow(*side, &request.view(), *flow), bytes);
                    }
                }
                let has_timed_out = ok
                    .as_mut()
                    .is_some_and(|ok| pump_ok(cx, ok, *side, request, *flow));
                if has_timed_out && exchange.inherited.is_some() {
                    fired.inherited = request.view().cseq().ok().map(|(cseq, _)| (*side, cseq));
                } else if has_timed_out {
                    fired.unacknowledged = true;
                }
            }
            let Some(sent) = exchange.sent.as_mut() else {
                continue;
            };
            while let Some(output) = sent.client.poll_output() {
                match output {
                    Tx::Send(bytes) if planted("reinvite-repeated-after-bye") => {
                        cx.send(sent.flow, bytes)
                    }
                    // After BYE, a peer answers a retransmitted re-INVITE with 481 at best.
                    Tx::Send(bytes)
                        if cx.has_ended()
                            && exchange.kind == Kind::Invite
                            && bytes == sent.bytes => {}
                    Tx::Send(bytes) => cx.send(sent.flow, bytes),
                    Tx::TimedOut(_) | Tx::TransportFailed => fired.silent.push(exchange.number),
                    _ => {} // Responses are delivered where they come.
                }
            }
        }
        fired
    }

    /// Removes terminated exchanges. Gives whether a request still has no final response.
    pub(super) fn settle(&mut self) -> bool {
        let is_serving = |asked: &Asked| {
            !asked.server.is_terminated() || asked.ok.as_ref().is_some_and(|ok| !ok.is_terminated())
        };
        self.all.retain(|exchange| {
            exchange.asked.as_deref().is_some_and(is_serving)
                || exchange
                    .sent
                    .as_ref()
                    .is_some_and(|sent| !sent.client.is_terminated())
        });
        self.all.iter().any(|exchange| {
            exchange.is_unanswered()
                || exchange
                    .sent
                    .as_ref()
                    .is_some_and(|sent| !sent.client.is_final())
        })
    }

    /// At the end of the call, gives the responses to cache for retransmitted requests.
    pub fn remains(&self, identity: &Identity) -> Vec<CachedResponse> {
        let remains = |Asked {
                           side,
                           request,
                           key,
                           flow,
                           last,
                           ..
                       }: &Asked| {
            let flow = identity.response_flow(*side, &request.view(), *flow);
            Some(CachedResponse {
                key: *key,
                flow,
                bytes: last.as_ref()?.1.clone(),
            })
        };
        self.all
            .iter()
            .filter_map(|exchange| remains(exchange.asked.as_ref()?))
            .collect()
    }

    /// Drops the transactions of a side. The request that an exchange has sent to the other side goes on as the call's own.
    pub(super) fn detach(&mut self, side: Side) {
        for exchange in &mut self.all {
            exchange.asked.take_if(|asked| asked.side == side);
            exchange.sent.take_if(|sent| sent.side == side);
        }
    }
}

/// Retransmits a 2xx that its server transaction has just sent (RFC 3261 §13.3.1.4).
pub(crate) fn repeat_until_ack(cx: &Scope, ok: Bytes) -> Answer2xx {
    let mut ok = Answer2xx::start(cx.now(), cx.times(), ok);
    let _sent_already = ok.poll_output();
    ok
}

/// Sends the due copies of the 2xx to a side's INVITE. Gives whether the wait for its ACK has timed out.
pub(crate) fn pump_ok(
    cx: &mut Scope,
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
