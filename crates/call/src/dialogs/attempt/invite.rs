//! The client transaction of an INVITE to a callee, and that of its CANCEL (RFC 3261 §9.1, §17.1.1).

use std::time::Duration;

use bytes::Bytes;
use machine::{Instant, Machine};
use record::{Flow, Side};
use sip::{Buffer, Framing, Message, Method, OwnedMessage};
use transaction::{ClientInput, InviteClient, NonInviteClient, Output as Tx};

use crate::base::call_context::CallContext;
use crate::base::credentials::end_of_via;
use crate::dialogs::in_dialog::exchange::Response;
use crate::dialogs::reachability::response_poll::ResponsePoll;
use crate::wire::route::Branch;

/// An INVITE that was sent to a callee.
#[derive(Debug)]
pub(crate) struct ClientInvite {
    flow: Flow,
    branch: Branch,
    message: OwnedMessage,
    client: InviteClient,
    cancel: Option<NonInviteClient>,
    /// Present from the end of its connection until its final response.
    poll: Option<Box<ResponsePoll>>,
    /// Present while no copy has left, for lack of a lease.
    withheld: Option<Box<Withheld>>,
    /// Whether its CANCEL waits for the callee's next connection.
    awaits_connection: bool,
    /// Whether it goes by TCP for its size, although a previous owner may have fallen back to UDP.
    may_be_on_udp: bool,
}

/// An INVITE that its callee can't know of.
#[derive(Debug)]
struct Withheld {
    /// When it is tried again on a stream, which has no timer A.
    retry_at: Option<Instant>,
    is_cancelled: bool,
}

impl ClientInvite {
    pub const fn new(
        flow: Flow,
        branch: Branch,
        message: OwnedMessage,
        client: InviteClient,
    ) -> ClientInvite {
        ClientInvite {
            flow,
            branch,
            message,
            client,
            cancel: None,
            poll: None,
            withheld: None,
            awaits_connection: false,
            may_be_on_udp: false,
        }
    }

    pub const fn flow(&self) -> Flow {
        self.flow
    }

    pub const fn flow_mut(&mut self) -> &mut Flow {
        &mut self.flow
    }

    pub const fn message(&self) -> &OwnedMessage {
        &self.message
    }

    pub const fn client(&self) -> &InviteClient {
        &self.client
    }

    pub fn has_branch(&self, branch: &[u8]) -> bool {
        self.branch == branch
    }

    /// Keeps a new INVITE back until its address may send. If it is cancelled before that, it never leaves.
    pub fn withhold(&mut self) {
        self.withheld = Some(Box::new(Withheld {
            retry_at: None,
            is_cancelled: false,
        }));
    }

    pub const fn is_withheld(&self) -> bool {
        self.withheld.is_some()
    }

    fn send_withheld(&mut self, cx: &mut CallContext) {
        let (Some(withheld), Some(bytes)) = (&mut self.withheld, self.client.invite()) else {
            return;
        };
        if withheld.is_cancelled || cx.has_ended() {
            return;
        }
        if cx.context().status.may_send_from(self.flow.local) {
            cx.send(self.flow, bytes.clone());
            self.withheld = None;
        } else if self.flow.is_reliable() {
            withheld.retry_at = Some(cx.now() + LEASE_RETRY);
        }
    }

    pub fn handle(&mut self, now: Instant, input: ClientInput) {
        if let (Some(withheld), ClientInput::Cancel) = (&mut self.withheld, &input) {
            withheld.is_cancelled = true;
        }
        self.client.handle(now, input);
    }

    /// The connection of the first INVITE has ended. Polling begins with the next provisional response or the CANCEL.
    pub fn connection_lost(&mut self, now: Instant) {
        let poll = self.poll.get_or_insert_default();
        if self.cancel.is_some() {
            poll.start(now);
        }
    }

    /// Whether the connection of the first INVITE has ended.
    pub const fn has_lost_connection(&self) -> bool {
        self.poll.is_some()
    }

    /// Whether the callee may be ringing: it has responded, or its response may be lost with a connection.
    pub fn may_ring(&self) -> bool {
        !self.client.is_final()
            && !self.is_withheld()
            && (!self.client.awaits_first_response() || self.has_lost_connection())
    }

    /// Its CANCEL waits for a connection, so the final response gets a further 64·T1.
    pub(in crate::dialogs) fn await_connection(&mut self, cx: &CallContext) {
        if self.cancel.is_none() || self.client.is_final() {
            return;
        }
        self.awaits_connection = true;
        self.client = InviteClient::proceed(cx.times(), true, self.message.bytes().clone());
        self.client.handle(cx.now(), ClientInput::Cancel);
        let _sent_by_dismissals = self.client.poll_output();
    }

    /// A previous owner may have sent it by UDP, because its callee takes no connection (RFC 3261 §18.1.1).
    pub const fn expect_udp(&mut self) {
        self.may_be_on_udp = true;
    }

    /// A response has come along `flow`. If that is the awaited connection or the expected UDP, the rest of the
    /// transaction takes it.
    pub fn follow_response(&mut self, cx: &CallContext, flow: Flow) {
        if std::mem::take(&mut self.may_be_on_udp) && !flow.is_reliable() {
            self.move_to_udp(cx, cx.flow_back(flow).unwrap_or(flow));
        }
        if flow.is_reliable() && std::mem::take(&mut self.awaits_connection) {
            self.flow = cx.flow_back(flow).unwrap_or(flow);
            // The copies so far have not reached the callee.
            self.poll = Some(Box::default());
        }
    }

    /// An ACK and a CANCEL repeat the Via of the INVITE that the callee has (RFC 3261 §9.1, §17.1.1.3).
    fn move_to_udp(&mut self, cx: &CallContext, flow: Flow) {
        self.flow = Flow {
            remote: self.flow.remote,
            ..flow
        };
        self.poll = None;
        let old = self.message.bytes();
        let request_line = old.split_inclusive(|byte| *byte == b'\n').next();
        let new = [
            request_line.expect("it is a request"),
            b"Via: ",
            &cx.via_value(Side::Egress, &self.flow, &self.branch),
            b"\r\n",
            &old[end_of_via(old).expect("Via is the first field of our requests")..],
        ];
        // At the size limit, the old Via stays. Its branch still matches.
        if let Ok(message) = OwnedMessage::parse(new.concat().into(), Framing::Datagram) {
            self.message = message;
        }
    }

    /// Returns whether polling has fetched a provisional response that is known already.
    pub fn absorb(&mut self, of: &Response<'_>, response: &OwnedMessage) -> bool {
        match &mut self.poll {
            Some(poll) if of.method == Method::Invite && of.status < 200 => poll.absorb(response),
            _ => false,
        }
    }

    /// Takes a response with this branch. Gives whether it is to the INVITE, and not to its CANCEL.
    pub fn receive(&mut self, now: Instant, response: &Response<'_>) -> bool {
        let input = ClientInput::Response {
            status: response.status,
        };
        match (response.method, &mut self.cancel) {
            (Method::Cancel, Some(cancel)) => cancel.handle(now, input),
            // A dismissal has sent it. A callee without the INVITE must get no copy of that.
            (Method::Cancel, None) => return false,
            _ => self.client.handle(now, input),
        }
        if let Some(poll) = &mut self.poll {
            poll.start(now);
            if response.method == Method::Cancel && response.status >= 200 {
                // The INVITE has its final response now, which one copy fetches.
                poll.limit(1);
            }
        }
        response.method != Method::Cancel
    }

    /// Acknowledges a failure response, and its retransmissions along `flow` when the call is gone.
    pub fn acknowledge(&mut self, cx: &mut CallContext, response: &Message<'_>, flow: Flow) {
        let ack = refusal_ack(&self.message.view(), response);
        self.client
            .handle(cx.now(), ClientInput::Acknowledge(ack.clone()));
        cx.cache_response(response, flow, ack);
    }

    pub fn handle_timeout(&mut self, cx: &mut CallContext) {
        self.client.handle_timeout(cx.now());
        if let Some(withheld) = &mut self.withheld
            && withheld.retry_at.take_if(|at| *at <= cx.now()).is_some()
        {
            self.send_withheld(cx);
        }
        if let Some(cancel) = &mut self.cancel {
            cancel.handle_timeout(cx.now());
            send_pending(cx, cancel, self.flow);
        }
        if self.client.is_final() {
            self.poll = None;
        }
        if let Some(poll) = &mut self.poll
            && poll.handle_timeout(cx.now())
        {
            cx.send(self.flow, self.message.bytes().clone());
            if self.cancel.is_some() {
                // A callee that has forgotten the INVITE takes its copy for a new call.
                poll.limit(CANCELLED_COPIES_MAX);
                let cancel = write_cancel(&self.message.view(), &cx.reason_for(Side::Egress));
                cx.send(self.flow, cancel);
            }
        }
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        self.client
            .poll_timeout()
            .into_iter()
            .chain(self.cancel.as_ref().and_then(Machine::poll_timeout))
            .chain(self.poll.as_ref().and_then(|poll| poll.poll_timeout()))
            .chain(self.withheld.as_ref().and_then(|held| held.retry_at))
            .min()
    }

    /// Sends what is due, and gives the next other output. `repeats`: the INVITE itself is sent too.
    pub fn poll(&mut self, cx: &mut CallContext, repeats: bool) -> Option<Tx> {
        loop {
            match self.client.poll_output()? {
                Tx::Send(bytes) if !repeats && self.client.invite() == Some(&bytes) => {}
                Tx::Send(_) if self.is_withheld() => self.send_withheld(cx),
                Tx::Send(bytes) => cx.send(self.flow, bytes),
                Tx::SendCancel => {
                    let reason = cx.reason_for(Side::Egress);
                    self.cancel = Some(start_cancel(cx, self.flow, &self.message.view(), &reason));
                    if let Some(poll) = &mut self.poll {
                        poll.start(cx.now());
                    }
                }
                other => return Some(other),
            }
        }
    }
}

/// Builds the ACK for a failure response.
pub(crate) fn refusal_ack(invite: &Message<'_>, response: &Message<'_>) -> Bytes {
    let mut out = Buffer::new();
    dialog::write_refusal_ack(&mut out, invite, response);
    out.into()
}

/// Builds the CANCEL of an INVITE, with its Reason lines.
pub(crate) fn write_cancel(invite: &Message<'_>, reason: &[u8]) -> Bytes {
    let mut out = Buffer::new();
    dialog::write_cancel(&mut out, invite, reason);
    out.into()
}

/// Sends the CANCEL of an INVITE.
pub(in crate::dialogs) fn start_cancel(
    cx: &mut CallContext,
    flow: Flow,
    invite: &Message<'_>,
    reason: &[u8],
) -> NonInviteClient {
    let mut cancel = NonInviteClient::start(
        cx.now(),
        cx.times(),
        flow.is_reliable(),
        write_cancel(invite, reason),
    );
    send_pending(cx, &mut cancel, flow);
    cancel
}

fn send_pending(cx: &mut CallContext, client: &mut NonInviteClient, flow: Flow) {
    while let Some(output) = client.poll_output() {
        if let Tx::Send(bytes) = output {
            cx.send(flow, bytes);
        }
    }
}

/// The interval at which a withheld INVITE is tried on a stream.
const LEASE_RETRY: Duration = Duration::from_millis(20);
/// The copies of a cancelled INVITE end long before a callee that absorbs them forgets its transaction.
const CANCELLED_COPIES_MAX: u32 = 7;
