//! Routes each received message to its call's actor, or to a stateless response.
//!
//! A response identifies its call by our branch, an in-dialog request by our tag. A retransmitted INVITE, its CANCEL
//! and retransmissions of answered requests are found in tables. Any other request may begin a call.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use call::{CallId, Connection, Context, Flow, Input, route};
use machine::museum::planted;
use sip::verdict::{self, Rules, Verdict};
use sip::{Framing, Message, Method, OwnedMessage, ParseError};
use transport::SourceStatus;
use trunk::Transport;

use crate::admission::authenticator::{Authenticator, Identification};
use crate::admission::refusals;
use crate::admission::responder::Responder;
use crate::calls::actor::call::Msg;
use crate::calls::dispatcher::Dispatcher;
use crate::lock;
use crate::observe::metrics::{Drop, add};
use crate::observe::refused_sources::{RequestSummary, Rule};
use crate::routing::account_registration::AccountRegistrations;
use crate::routing::invite::Invites;
use crate::sip::client_request::{ClientRequests, RequestEvent};
use crate::sip::forwarding::Forwarding;
use crate::sip::incoming::{Incoming, is_named};
use crate::sip::peers::expiring_addresses::{ExpiringAddresses, TCP_FAILURE_TTL};
use crate::sip::peers::registered_addresses::RegisteredAddresses;
use crate::sip::sending::transport_layer::TransportLayer;
use crate::site::Site;
use crate::site::home::{Home, Homes};
use crate::site::place::Place;

impl Incoming<'_> {
    /// Sends the message to a call's actor.
    pub(crate) fn deliver(&self, calls: &Dispatcher, call: CallId) {
        let message = self.message.to_owned();
        let input = Input::Received {
            message,
            flow: self.flow,
        };
        // An actor that just failed: the peer retransmits, and the restored one answers.
        calls.send(call, Msg::Input(input));
    }
}

/// Routes received messages.
pub(crate) struct Switch {
    pub(crate) site: Arc<Site>,
    pub(crate) homes: Arc<Homes>,
    pub(crate) transport: Arc<TransportLayer>,
    pub(crate) forwarding: Arc<Forwarding>,
    pub(crate) responder: Arc<Responder>,
    pub(crate) authenticator: Arc<Authenticator>,
    pub(crate) requests: Arc<ClientRequests>,
    pub(crate) calls: Arc<Dispatcher>,
    pub(crate) invites: Invites,
    pub(crate) registrations: Arc<AccountRegistrations>,
    /// The addresses of registered accounts, for authorising OPTIONS.
    pub(crate) registered_addresses: RegisteredAddresses,
    pub(crate) tcp_failures: Arc<ExpiringAddresses>,
    /// The protocol rules for requests whose trunk is not known yet.
    pub(crate) rules: Rules,
}

impl Switch {
    /// Handles a datagram received at the address `local` of a home.
    pub(crate) fn datagram(
        &self,
        home: &Arc<Home>,
        local: SocketAddr,
        from: SocketAddr,
        bytes: &[u8],
    ) {
        // CRLF keep-alives, and the empty datagrams that some send instead.
        if bytes.len() <= 4 && bytes.iter().all(|b| matches!(b, b'\r' | b'\n' | 0)) {
            return self.site.metrics.dropped(Drop::KeepAlive);
        }
        let flow = Flow::new(Transport::Udp, local, from);
        if !flow.is_internal() {
            self.received(home, flow, bytes, Framing::Datagram);
        }
    }

    /// Registers with the transport layer for the messages between calls of the cluster.
    pub(crate) fn receive_internal_messages(self: &Arc<Switch>) {
        let switch = Arc::downgrade(self);
        self.transport.loop_back_to(move |flow, bytes| {
            let Some(switch) = switch.upgrade() else {
                return;
            };
            if !flow.is_internal() {
                return switch.receive_declined(flow, bytes);
            }
            // A response has the local address of its request, which may be that of another node.
            let homes = &switch.homes;
            if let Some(home) = homes.at(flow.local).or_else(|| homes.all().pop()) {
                switch.received(&home, flow, bytes, Framing::Datagram);
            }
        });
    }

    /// Routes one message. Returns whether its source is known.
    pub(super) fn received(
        &self,
        home: &Arc<Home>,
        flow: Flow,
        bytes: &[u8],
        framing: Framing,
    ) -> SourceStatus {
        // The timestamp must precede that of an immediate response.
        let trace = self
            .site
            .trace_buffer
            .as_ref()
            .map(|buffer| (buffer, buffer.now()));
        let context = home.context();
        let (status, is_of_call) = match Message::parse(bytes, framing) {
            Ok(message) => {
                let incoming = Incoming {
                    message,
                    flow,
                    home,
                    context: &context,
                };
                let status = if incoming.message.is_request() {
                    self.request(&incoming)
                } else {
                    self.response(&incoming)
                };
                (status, trace::is_of_call(&incoming.message))
            }
            Err(error) => {
                let status = self.malformed(home, flow, bytes, error, &context);
                (status, trace::belongs_to_call(bytes))
            }
        };
        if is_of_call && let Some((buffer, at)) = trace {
            buffer.record_received(at, (flow.transport, flow.local, flow.remote), bytes, status);
        }
        status
    }

    /// Handles bytes that do not parse: responds if that is possible and the source is known.
    pub(super) fn malformed(
        &self,
        home: &Arc<Home>,
        flow: Flow,
        bytes: &[u8],
        error: ParseError,
        context: &Arc<Context>,
    ) -> SourceStatus {
        let is_named = is_named(context, &flow);
        let (rule, why) = if is_named {
            (Rule::Malformed, error.to_string())
        } else {
            (Rule::UnknownSource, String::new())
        };
        lock(&self.site.refused).note(
            self.site.now(),
            flow.remote.ip(),
            rule,
            RequestSummary::default,
            &why,
        );
        if !is_named {
            self.site.metrics.dropped(Drop::UnknownSource);
            return SourceStatus::Unknown;
        }
        let reading = verdict::unreadable(bytes, error);
        match (reading.message, reading.verdict) {
            (Some(message), Verdict::Reject(reject)) => {
                let incoming = Incoming {
                    message,
                    flow,
                    home,
                    context,
                };
                let stateless = incoming.stateless();
                let answer = stateless.verdict(&incoming.message, &reject, &Rules::default());
                self.responder.refuse(&incoming, reject.status, answer);
            }
            _ => self.site.metrics.dropped(Drop::Malformed),
        }
        SourceStatus::Known
    }

    fn response(&self, incoming: &Incoming<'_>) -> SourceStatus {
        add(&self.site.metrics.responses_in);
        if verdict::response(&incoming.message) != Verdict::Accept {
            self.site.metrics.dropped(Drop::Malformed);
            return SourceStatus::Unknown;
        }
        self.transport.forget_request(&incoming.message);
        if let Some(request) = route::client_request(&incoming.context.secret, &incoming.message)
            && (self.requests.answered(request, incoming)
                || self.forwarding.forward_to_asker(request, incoming))
        {
            return SourceStatus::Known;
        }
        let call = route::response(&incoming.message);
        self.protect_connection(incoming, call);
        let Some(call) = call else {
            return self.responder.replay(incoming);
        };
        if self.calls.has(call) {
            incoming.deliver(&self.calls, call);
            return SourceStatus::Known;
        }
        // A peer may respond before this node has applied the call's admission, or after its end.
        let place = self.site.cluster.locate(call);
        if self.forwarding.forward(call, place, incoming)
            || self.forwarding.forward_late(call, place, incoming)
        {
            return SourceStatus::Known;
        }
        // A callee repeats its refusal until it has the ACK (RFC 3261 §17.2.1).
        let status = self.responder.replay(incoming);
        if status == SourceStatus::Unknown
            && matches!(incoming.message.cseq(), Ok((_, Method::Invite)))
            && is_known(incoming.context, &incoming.flow)
        {
            self.forwarding.forward_to_origin(call, incoming);
        }
        status
    }

    fn request(&self, incoming: &Incoming<'_>) -> SourceStatus {
        add(&self.site.metrics.requests_in);
        let message = &incoming.message;
        let tagged = message.to().ok().is_some_and(|to| to.tag().is_some());
        if tagged {
            return self.in_dialog(incoming);
        }
        if !is_known(incoming.context, &incoming.flow) && !incoming.flow.is_internal() {
            return self.unknown_source(incoming);
        }
        if !self.responder.accepts(incoming, &self.rules) {
            return SourceStatus::Known;
        }
        match message.method() {
            Some(Method::Invite) => self.invites.receive(incoming),
            Some(Method::Cancel) => self.cancel(incoming),
            Some(Method::Register) => self.registrations.register(incoming),
            // An ACK without our tag matches no response of ours.
            Some(Method::Ack) | None => self.site.metrics.dropped(Drop::Unmatched),
            Some(method) => self.out_of_dialog(incoming, method),
        }
        SourceStatus::Known
    }

    /// An emergency call can continue on another connection than that of its INVITE, as after a takeover.
    fn protect_connection(&self, incoming: &Incoming<'_>, call: Option<CallId>) {
        let Some(call) = call else { return };
        let is_emergency = || {
            self.site
                .cluster
                .record(call)
                .is_some_and(|record| record.admit.emergency)
        };
        self.transport
            .protect_connection(incoming.flow, is_emergency);
    }

    /// A request with a tag in To: for the call that the tag names.
    fn in_dialog(&self, incoming: &Incoming<'_>) -> SourceStatus {
        let message = &incoming.message;
        let call = route::request(message);
        self.protect_connection(incoming, call);
        let Some(call) = call.filter(|call| self.calls.has(*call)) else {
            return self.unmatched_in_dialog(incoming, call);
        };
        if self.accepts_in_dialog(incoming) {
            self.transport.follow_dialog(call, incoming.flow, message);
            incoming.deliver(&self.calls, call);
        }
        SourceStatus::Known
    }

    /// Whether an in-dialog request is well-formed. If not, it is rejected here.
    pub(super) fn accepts_in_dialog(&self, incoming: &Incoming<'_>) -> bool {
        // A recorder repeats `Require: siprec` in its own requests (RFC 7866 §6.2).
        let rules = Rules {
            extensions: self.rules.extensions.and(verdict::Extensions::SIPREC),
            ..self.rules
        };
        self.responder.accepts(incoming, &rules)
    }

    /// Handles an in-dialog request whose call does not run on this node.
    fn unmatched_in_dialog(&self, incoming: &Incoming<'_>, call: Option<CallId>) -> SourceStatus {
        let message = &incoming.message;
        let is_ack = message.method() == Some(Method::Ack);
        let cluster = &self.site.cluster;
        let place = call.map_or(Place::Unrecorded, |call| cluster.locate(call));
        if let Some(call) = call
            && self.forwarding.forward(call, place, incoming)
        {
            self.transport.follow_dialog(call, incoming.flow, message);
            return SourceStatus::Known;
        }
        if self.responder.replay(incoming) == SourceStatus::Known {
            return SourceStatus::Known;
        }
        let is_options = message.method() == Some(Method::Options);
        // A callee reached through a redirect or DNS may have an address that no gateway admits.
        let was_called = || {
            if planted("callee-is-a-stranger") {
                return false;
            }
            route::is_from_a_callee(&incoming.context.secret, message)
        };
        let is_admitted = is_known(incoming.context, &incoming.flow)
            && (!is_options || self.is_known_source(incoming));
        let known = is_admitted || was_called() || incoming.flow.is_internal();
        // The node of an ended call has its last responses.
        if known
            && cluster.read(|state| state.version().shares_sockets())
            && call.is_some_and(|call| self.forwarding.forward_late(call, place, incoming))
        {
            return SourceStatus::Known;
        }
        if is_ack {
            self.site.metrics.dropped(Drop::Unmatched);
            return if known {
                SourceStatus::Known
            } else {
                SourceStatus::Unknown
            };
        }
        if !known {
            return self.unknown_source(incoming);
        }
        if message.method() == Some(Method::Bye)
            && let Some(call) = call
            && self.forwarding.forward_to_origin(call, incoming)
        {
            return SourceStatus::Known;
        }
        match place {
            // RFC 3261 §12.2.2: no such dialog.
            Place::Closing(_) | Place::Unrecorded => {
                self.responder.refuse_with_status(incoming, 481)
            }
            // The call is about to be restored, and gets the retransmission.
            _ => self.site.metrics.dropped(Drop::Unmatched),
        }
        SourceStatus::Known
    }

    /// Whether the source is known: a trunk or gateway names it, an account is registered there, or it has
    /// authenticated recently.
    fn is_known_source(&self, incoming: &Incoming<'_>) -> bool {
        let source = incoming.flow.remote.ip();
        is_named(incoming.context, &incoming.flow)
            || self.registered_addresses.has(source)
            || self.authenticator.has_proven(source)
    }

    /// Handles a request from a source that no party admits.
    fn unknown_source(&self, incoming: &Incoming<'_>) -> SourceStatus {
        refusals::note(&self.site, incoming, Rule::UnknownSource, "");
        let mut rejects = self.site.config.reject_unknown_sources;
        if planted("stranger-answered") {
            rejects = true;
        }
        if rejects && incoming.message.method() != Some(Method::Ack) {
            self.responder.refuse_with_status(incoming, 403);
        } else {
            self.site.metrics.dropped(Drop::UnknownSource);
        }
        SourceStatus::Unknown
    }

    pub(super) fn cancel(&self, incoming: &Incoming<'_>) {
        let key = route::invite_key(&incoming.context.secret, &incoming.message);
        if let Some(key) = &key
            && incoming.flow.is_reliable()
        {
            self.release_later_invite(key);
        }
        let recorded = key.and_then(|key| self.site.cluster.call_of(&key));
        match key.and_then(|key| self.calls.by_key_or_recorded(&key, recorded)) {
            Some(call) => incoming.deliver(&self.calls, call),
            None if self.responder.replay(incoming) == SourceStatus::Known => {}
            None if self.invites.cancel_handed(key, incoming) => {}
            None if self.forwarding.forward_retransmission(recorded, incoming) => {}
            None if self.forwarding.forward_to_ended(key, incoming) => {}
            // RFC 3261 §9.2: nothing to cancel.
            None => self.responder.refuse_with_status(incoming, 481),
        }
    }

    /// A request that begins no call and belongs to none.
    fn out_of_dialog(&self, incoming: &Incoming<'_>, method: Method<'_>) {
        let Flow {
            remote,
            transport,
            local,
            ..
        } = incoming.flow;
        let access = incoming
            .context
            .resources
            .access_at(remote, transport, local.port());
        if method == Method::Options {
            // RFC 3261 §11.2: what an INVITE would get. A PBX places no call over a trunk whose OPTIONS has no answer.
            if !self.is_known_source(incoming) {
                match self.authenticator.identify(incoming) {
                    Identification::Admitted(_) => {}
                    Identification::Challenged(_)
                        if incoming.context.resources.answers_options(
                            remote,
                            transport,
                            local.port(),
                        ) => {}
                    Identification::Challenged(challenges) => {
                        return self.responder.send_challenge(incoming, &challenges);
                    }
                    Identification::Refused(answer) => {
                        return self.responder.refuse_with(incoming, &answer);
                    }
                    Identification::Banned => return self.site.metrics.dropped(Drop::Banned),
                    Identification::Unknown => {
                        return self.site.metrics.dropped(Drop::UnknownSource);
                    }
                }
            }
            let answer = incoming.stateless().capabilities(&incoming.message, access);
            return self.responder.answer(incoming, answer);
        }
        let name = std::str::from_utf8(method.as_bytes()).unwrap_or_default();
        let is_of_a_dialog = match method {
            Method::Bye => true,
            Method::Prack | Method::Update | Method::Info => {
                access.is_none_or(|access| access.serves(name))
            }
            _ => false,
        };
        if is_of_a_dialog {
            return self.responder.refuse_with_status(incoming, 481);
        }
        // Allow lists REFER for this party, so 405 would be wrong (RFC 3261 §8.2.1).
        if method == Method::Refer && access.is_some_and(|access| access.serves(name)) {
            let answer = call::reject::LocalResponse::new(
                403,
                "transfer: send REFER in the dialog of the call",
            );
            return self.responder.refuse_with(incoming, &answer);
        }
        self.responder.refuse_method(incoming, access);
    }

    /// Notifies the call or client transaction whose message could not be sent over a stream.
    pub(super) fn unreachable(&self, flow: Flow, bytes: Bytes) {
        if flow.transport == Transport::Tcp && flow.connection == Connection::Any {
            self.tcp_failures.note(flow.remote, TCP_FAILURE_TTL);
        }
        if let Some(trace_buffer) = &self.site.trace_buffer {
            trace_buffer.record_unsent((flow.transport, flow.local, flow.remote), &bytes);
        }
        let Ok(message) = OwnedMessage::parse(bytes, Framing::Stream) else {
            return;
        };
        let view = message.view();
        self.transport.forget_request(&view);
        if view.is_request()
            && let Some(request) = route::client_request(&self.site.secret, &view)
        {
            self.requests.deliver(request, || RequestEvent::Unreachable);
            return;
        }
        match sender_of(&view) {
            Some(call) if !self.calls.has(call) && self.homes.at(flow.local).is_some() => {
                self.forwarding.return_unsent(call, flow, message.bytes())
            }
            Some(call) => {
                self.calls.send(call, Msg::Input(Input::Unreachable(flow)));
            }
            None => {}
        }
    }
}

/// The call that has sent a message. Our requests name it in the branch, our responses in the To tag.
pub(super) fn sender_of(message: &Message<'_>) -> Option<CallId> {
    if message.is_request() {
        route::response(message)
    } else {
        route::request(message)
    }
}

/// Whether any trunk or gateway admits the source.
pub(super) fn is_known(context: &Context, flow: &Flow) -> bool {
    context
        .resources
        .is_known(flow.remote, flow.transport, flow.local.port())
}
