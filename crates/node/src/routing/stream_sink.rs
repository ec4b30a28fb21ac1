//! Hands the messages and events of TCP and TLS connections to the switch.

use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use call::{CallId, Context, Flow, Input, route};
use sip::{Framing, Message, Method, ParseError};
use transport::{ClientCertificate, ClosedBy, Peer, Sink, SourceStatus};

use crate::calls::actor::call::Msg;
use crate::lock;
use crate::routing::switch::{Switch, is_known, sender_of};
use crate::sip::incoming::is_named;
use crate::sip::sending::client_certificate;
use crate::sip::sending::transport_layer::flow;

/// Routes messages from streams like datagrams.
#[derive(Clone, Default)]
pub(crate) struct StreamSink(Arc<OnceLock<Weak<Switch>>>);

impl StreamSink {
    /// Delivers all further messages to `switch`.
    pub(crate) fn attach(&self, switch: &Arc<Switch>) {
        // Attached once; a second node would have a sink of its own.
        let _ = self.0.set(Arc::downgrade(switch));
    }

    fn switch(&self) -> Option<Arc<Switch>> {
        self.0.get()?.upgrade()
    }

    fn context(&self, peer: Peer) -> Option<Arc<Context>> {
        Some(self.switch()?.homes.at(peer.local)?.context())
    }
}

impl Sink for StreamSink {
    /// A source that no trunk or gateway admits may connect where there is room, since a peer of a call need not be admitted.
    /// So may a banned one: its request may be an emergency call.
    fn source_status(&self, peer: Peer) -> Option<SourceStatus> {
        let switch = self.switch()?;
        let context = switch.homes.at(peer.local)?.context();
        let flow = flow(peer);
        if is_named(&context, &flow) {
            return Some(SourceStatus::Known);
        }
        if switch.authenticator.is_banned(peer.remote.ip()) {
            return Some(SourceStatus::Unknown);
        }
        Some(if is_known(&context, &flow) {
            SourceStatus::Known
        } else {
            SourceStatus::Unknown
        })
    }

    fn may_send_from(&self, local: std::net::SocketAddr) -> bool {
        self.switch()
            .is_some_and(|switch| switch.transport.still_sends_from(local))
    }

    fn asks_certificate(&self, peer: Peer) -> bool {
        self.context(peer).is_some_and(|context| {
            context
                .resources
                .demands_certificate(peer.remote, peer.local.port())
        })
    }

    fn client_certificate(&self, peer: Peer, message: &[u8]) -> ClientCertificate {
        self.context(peer)
            .map(|context| client_certificate::of(&context.resources, message))
            .unwrap_or_default()
    }

    /// Only for messages whose hosts the peer has chosen, in its Contact or Via. Any other names its target.
    fn party_names(&self, peer: Peer, message: &[u8]) -> Vec<String> {
        let follows_peer = Message::parse(message, Framing::Stream).is_ok_and(|message| {
            !message.is_request() || message.to_tag().is_ok_and(|tag| tag.is_some())
        });
        match self.context(peer) {
            Some(context) if follows_peer => {
                context.resources.names_at(peer.remote.ip().to_canonical())
            }
            _ => Vec::new(),
        }
    }

    fn message(&self, peer: Peer, message: Bytes) -> SourceStatus {
        let Some(switch) = self.switch() else {
            return SourceStatus::Unknown;
        };
        let Some(home) = switch.homes.at(peer.local) else {
            return SourceStatus::Unknown;
        };
        switch.received(&home, flow(peer), &message, Framing::Stream)
    }

    fn unframeable(&self, peer: Peer, error: ParseError, head: Bytes) {
        let Some(switch) = self.switch() else { return };
        if let Some(home) = switch.homes.at(peer.local) {
            let context = home.context();
            switch.malformed(&home, flow(peer), &head, error, &context);
        }
    }

    fn sent(&self, peer: Peer, message: &[u8]) {
        let Some(switch) = self.switch() else { return };
        let flow = flow(peer);
        if let Some(trace_buffer) = &switch.site.trace_buffer {
            trace_buffer.record_sent((flow.transport, flow.local, flow.remote), message);
        }
        note_message(&switch, flow, message);
    }

    fn unreachable(&self, peer: Peer, message: Bytes) {
        if let Some(switch) = self.switch() {
            switch.unreachable(flow(peer), message);
        }
    }

    fn closed(&self, peer: Peer, by: ClosedBy) {
        let Some(switch) = self.switch() else { return };
        let flow = flow(peer);
        let unsent = match by {
            ClosedBy::Peer(unsent) if switch.homes.at(peer.local).is_some() => unsent,
            ClosedBy::Peer(_) | ClosedBy::Us => {
                lock(&switch.transport.connection_calls).remove(flow.connection);
                return;
            }
        };
        for message in &unsent {
            note_message(&switch, flow, message);
        }
        for request in switch.transport.resend_requests(flow) {
            if let Some(call) = sender_of_invite(&request).filter(|call| switch.calls.has(*call)) {
                switch.calls.send(call, Msg::Input(Input::InviteLost(flow)));
            } else {
                switch.unreachable(flow, request);
            }
        }
        let calls = lock(&switch.transport.connection_calls).remove(flow.connection);
        for call in calls {
            if switch.calls.has(call) {
                switch
                    .calls
                    .send(call, Msg::Input(Input::Disconnected(flow)));
            } else {
                switch.forwarding.report_closed(call, flow);
            }
        }
    }
}

/// Notes what depends on the connection of a message of ours: its call, and its transaction if it is a request.
fn note_message(switch: &Switch, flow: Flow, bytes: &[u8]) {
    let Ok(message) = Message::parse(bytes, Framing::Stream) else {
        return;
    };
    switch.transport.note_request(flow, &message);
    // A 100 has no tag.
    let call = sender_of(&message).or_else(|| {
        let key = route::invite_key(&switch.site.secret, &message)?;
        let elsewhere = || switch.site.cluster.call_of(&key);
        switch.calls.by_key(&key).or_else(elsewhere)
    });
    let is_live = |call| switch.calls.has(call) || switch.forwarding.node_of(call).is_some();
    if let Some(call) = call.filter(|call| is_live(*call)) {
        lock(&switch.transport.connection_calls).insert(flow, call, is_live);
    }
}

/// The call that has sent a request, if that is an INVITE outside a dialog.
fn sender_of_invite(request: &[u8]) -> Option<CallId> {
    let request = Message::parse(request, Framing::Stream).ok()?;
    let is_initial =
        request.method() == Some(Method::Invite) && request.to_tag().is_ok_and(|tag| tag.is_none());
    if is_initial {
        sender_of(&request)
    } else {
        None
    }
}
