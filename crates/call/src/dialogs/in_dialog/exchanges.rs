//! The table of a call's exchanges: matches messages to them, fires their timers and sends their outputs.

use bytes::Bytes;
use machine::museum::planted;
use machine::{Instant, Machine};
use record::{Flow, Side};
use sip::{Buffer, Method, OwnedMessage, response_to};
use transaction::{ClientInput, InviteServer, NonInviteServer, Output as Tx, ServerInput, Times};

use crate::base::call_context::CallContext;
use crate::base::io::CachedResponse;
use crate::base::profile::CallProfile;
use crate::dialogs::in_dialog::any_transaction::{Client, Server};
use crate::dialogs::in_dialog::exchange::{
    Exchange, Incoming, Kind, ReceivedRequest, Reply, Response, SentRequest, Step, pump_ok,
    repeat_until_ack,
};
use crate::dialogs::reachability::connection_wait::ConnectionWait;

/// The in-dialog requests in progress.
#[derive(Debug, Default)]
pub(crate) struct Exchanges {
    all: Vec<Exchange>,
    /// The number of exchanges opened so far.
    opened: u32,
}

/// The timeouts that the transactions reported.
#[derive(Debug, Default)]
pub(crate) struct Timeouts {
    /// Exchanges, by number, whose request got no answer.
    pub unanswered: Vec<u32>,
    /// A 2xx to a re-INVITE got no ACK.
    pub unacknowledged: bool,
    /// The side and the CSeq of an inherited re-INVITE whose 2xx got none.
    pub inherited: Option<(Side, u32)>,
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

    pub(in crate::dialogs) fn get_mut(&mut self, index: usize) -> Option<&mut Exchange> {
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

    /// The side to which the exchange with this number has sent a request that we have originated.
    pub fn side_of_own(&self, number: u32) -> Option<Side> {
        let exchange = self.all.get(self.find(number)?)?;
        let sent = exchange.sent.as_ref()?;
        exchange.received.is_none().then_some(sent.side)
    }

    /// The server transaction of the exchange at `index`, and what belongs to it.
    pub(in crate::dialogs) fn received(&self, index: usize) -> Option<&ReceivedRequest> {
        self.all.get(index)?.received.as_deref()
    }

    /// The request that the exchange at `index` has sent.
    pub(in crate::dialogs) fn sent(&self, index: usize) -> Option<&SentRequest> {
        self.all.get(index)?.sent.as_ref()
    }

    fn push(
        &mut self,
        kind: Kind,
        received: Option<Box<ReceivedRequest>>,
        sent: Option<SentRequest>,
    ) {
        self.opened += 1;
        let number = self.opened;
        let step = Step::Open;
        let answer = Bytes::new();
        self.all.push(Exchange {
            number,
            kind,
            received,
            sent,
            step,
            answer,
            inherited: None,
        });
    }

    /// Sends 100 to a re-INVITE, to stop retransmissions while the far side's response is pending.
    pub(in crate::dialogs) fn respond_trying(&mut self, now: Instant, index: usize) {
        let Some(received) = self
            .all
            .get_mut(index)
            .and_then(|exchange| exchange.received.as_mut())
        else {
            return;
        };
        let mut out = Buffer::new();
        response_to(
            &mut out,
            &received.request.view(),
            100,
            b"",
            None,
            received.flow.remote,
        )
        .end();
        received.server.handle(
            now,
            ServerInput::Respond {
                status: 100,
                message: out.into(),
            },
        );
    }

    pub(in crate::dialogs) fn all_received(
        &mut self,
    ) -> impl Iterator<Item = &mut ReceivedRequest> {
        self.all
            .iter_mut()
            .filter_map(|exchange| exchange.received.as_deref_mut())
    }

    pub(in crate::dialogs) fn all_sent(&mut self) -> impl Iterator<Item = &mut SentRequest> {
        self.all
            .iter_mut()
            .filter_map(|exchange| exchange.sent.as_mut())
    }

    /// The requests that the exchanges have sent.
    pub fn requests(&self) -> impl Iterator<Item = &SentRequest> + Clone {
        self.all
            .iter()
            .filter_map(|exchange| exchange.sent.as_ref())
    }

    /// The side and the request of the exchange at `index`, and its number.
    pub fn request(&self, index: usize) -> Option<(Side, &OwnedMessage, u32)> {
        let exchange = self.all.get(index)?;
        exchange
            .received
            .as_ref()
            .map(|received| (received.side, &received.request, exchange.number))
    }

    /// Opens a server transaction for a request. `is_refused`: its dialog has rejected it, and would mistake the response
    /// for that to another open request, such as the first INVITE (RFC 3261 §14.2).
    pub(in crate::dialogs) fn open(
        &mut self,
        times: Times,
        request: Incoming,
        is_refused: bool,
    ) -> usize {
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
        let received = ReceivedRequest {
            side,
            request,
            key,
            flow,
            server,
            ok: None,
            decided: is_refused,
            is_refusal_open: false,
            last: None,
            refer_to: None,
            wait: ConnectionWait::default(),
        };
        self.push(kind, Some(Box::new(received)), None);
        self.all.len() - 1
    }

    /// Opens an exchange for a request that we originate.
    pub(in crate::dialogs) fn open_own(
        &mut self,
        cx: &mut CallContext,
        kind: Kind,
        sent: SentRequest,
    ) {
        self.push(kind, None, Some(sent));
        self.pump(cx);
    }

    /// Sends the request of the exchange at `index`, for the first time or in the place of another.
    pub(in crate::dialogs) fn send(
        &mut self,
        cx: &mut CallContext,
        index: usize,
        sent: SentRequest,
    ) {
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
    pub(in crate::dialogs) fn repeat(&mut self, cx: &mut CallContext, key: u64) -> bool {
        let mut known = self
            .all
            .iter_mut()
            .filter_map(|exchange| exchange.received.as_mut());
        let Some(received) = known.find(|received| received.key == key) else {
            return false;
        };
        received
            .server
            .handle(cx.now(), ServerInput::Retransmission);
        self.pump(cx);
        true
    }

    /// Writes the final response to a request. Gives whether it had none yet.
    pub(super) fn respond(&mut self, cx: &CallContext, index: usize, reply: &Reply<'_>) -> bool {
        let Some(exchange) = self.all.get_mut(index) else {
            return false;
        };
        let Some(received) = exchange
            .received
            .as_mut()
            .filter(|received| received.last.is_none())
        else {
            return false;
        };
        let bytes = cx.write_reply(&exchange.kind, received, reply);
        received.last = Some((reply.status, bytes.clone()));
        received.server.handle(
            cx.now(),
            ServerInput::Respond {
                status: reply.status,
                message: bytes.clone(),
            },
        );
        if exchange.kind == Kind::Invite && (200..300).contains(&reply.status) {
            received.ok = Some(repeat_until_ack(cx, bytes));
        }
        true
    }

    /// Handles a response to one of these requests; `None` if it matches none. Returns the exchange if the response is
    /// new.
    pub(super) fn receive_response(
        &mut self,
        cx: &mut CallContext,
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
        if of.method == Method::Cancel {
            return Some(None); // To the CANCEL of a re-INVITE, which is sent once.
        }
        sent.client
            .handle(cx.now(), ClientInput::Response { status: of.status });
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

    pub(in crate::dialogs) fn handle_timeout(&mut self, cx: &mut CallContext) -> Timeouts {
        for exchange in &mut self.all {
            if let Some(received) = exchange.received.as_mut() {
                received.server.handle_timeout(cx.now());
                if let Some(ok) = &mut received.ok {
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
    pub(in crate::dialogs) fn repeat_bye(&mut self, cx: &mut CallContext, flow: Flow) {
        if planted("bye-into-the-old-connection") {
            return;
        }
        let byes = self
            .all
            .iter_mut()
            .filter(|exchange| exchange.kind == Kind::Bye)
            .filter_map(|exchange| exchange.sent.as_mut());
        for sent in byes.filter(|sent| sent.is_open_at(Side::Egress) && sent.goes_to(flow)) {
            if std::mem::replace(&mut sent.flow.connection, flow.connection) != flow.connection {
                cx.send(sent.flow, sent.bytes.clone());
            }
        }
    }

    /// Drains the outputs of the transactions. There are timeouts only after a timer or a transport error.
    pub(in crate::dialogs) fn pump(&mut self, cx: &mut CallContext) -> Timeouts {
        let mut timeouts = Timeouts::default();
        for exchange in &mut self.all {
            if let Some(ReceivedRequest {
                side,
                request,
                flow,
                server,
                ok,
                ..
            }) = exchange.received.as_deref_mut()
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
                    timeouts.inherited = request.view().cseq().ok().map(|(cseq, _)| (*side, cseq));
                } else if has_timed_out {
                    timeouts.unacknowledged = true;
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
                    Tx::Send(bytes) if sent.is_abandoned(cx) && bytes == sent.bytes => {}
                    Tx::Send(bytes) => {
                        // What has lost a BYE has lost its ACK too, and the callee stops asking for that at the BYE.
                        if let (Client::Other(_), Some(ack)) = (&sent.client, &sent.ack) {
                            cx.send(sent.flow, ack.clone());
                        }
                        cx.send(sent.flow, bytes);
                    }
                    Tx::TimedOut(_) | Tx::TransportFailed => {
                        timeouts.unanswered.push(exchange.number)
                    }
                    _ => {} // Responses are delivered where they come.
                }
            }
        }
        timeouts
    }

    /// Gives each pending re-INVITE 64·T1 for its final response: after a provisional one it has no timer (RFC 3261
    /// §17.1.1.2). No CANCEL is sent, since the BYE has its effect (§15.1.2).
    pub(super) fn abandon_invites(&mut self, cx: &mut CallContext) {
        for sent in self.all_sent() {
            if let Client::Invite(client) = &mut sent.client {
                client.handle(cx.now(), ClientInput::Cancel);
            }
        }
        self.pump(cx);
    }

    /// Removes terminated exchanges. Gives whether a request still has no final response.
    pub(in crate::dialogs) fn settle(&mut self) -> bool {
        let is_serving = |received: &ReceivedRequest| {
            !received.server.is_terminated()
                || received.ok.as_ref().is_some_and(|ok| !ok.is_terminated())
        };
        self.all.retain(|exchange| {
            exchange.received.as_deref().is_some_and(is_serving)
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

    /// Forgets our own OPTIONS to a side, so that their responses have no effect.
    pub(in crate::dialogs) fn forget_probes(&mut self, side: Side) {
        self.all.retain(|exchange| {
            let is_probe = exchange.received.is_none() && exchange.kind.method() == Method::Options;
            !is_probe || exchange.sent.as_ref().is_none_or(|sent| sent.side != side)
        });
    }

    /// At the end of the call, gives the responses to cache for retransmitted requests.
    pub fn cached_responses(&self, profile: &CallProfile) -> Vec<CachedResponse> {
        let cached_responses = |ReceivedRequest {
                                    side,
                                    request,
                                    key,
                                    flow,
                                    last,
                                    ..
                                }: &ReceivedRequest| {
            let flow = profile.response_flow(*side, &request.view(), *flow);
            Some(CachedResponse {
                key: *key,
                flow,
                bytes: last.as_ref()?.1.clone(),
            })
        };
        self.all
            .iter()
            .filter_map(|exchange| cached_responses(exchange.received.as_ref()?))
            .collect()
    }

    /// Drops the transactions of a side. The request that an exchange has sent to the other side goes on as the call's own.
    pub(in crate::dialogs) fn detach(&mut self, side: Side) {
        for exchange in &mut self.all {
            exchange.received.take_if(|received| received.side == side);
            exchange.sent.take_if(|sent| sent.side == side);
        }
    }
}
