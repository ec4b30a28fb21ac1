//! Routes what other nodes forward: messages for the calls of this node, and those to be sent from its addresses.

use bytes::Bytes;
use call::{Connection, Flow, Input, InviteKey, NodeId, SecondInvite, route};
use sip::{Framing, Message, Method};
use transport::SourceStatus;

use crate::calls::actor::call::Msg;
use crate::messages::forwarded::Forwarded;
use crate::routing::invite::Pass;
use crate::routing::switch::{Switch, sender_of};
use crate::sip::forwarding::handed_invites::HandedInvite;
use crate::sip::incoming::Incoming;
use crate::site::place::Place;

impl Switch {
    /// Handles a frame that another node has forwarded.
    pub(crate) fn forwarded(&self, from: NodeId, bytes: &[u8]) {
        match Forwarded::decode(bytes) {
            Some(Forwarded::Send(flow, bytes)) => self.send_for_node(from, flow, bytes),
            Some(Forwarded::Unsent(flow, bytes)) => {
                let flow = self.forwarding.remote_flow(from, flow);
                if let Some(message) = parse(flow, bytes)
                    && let Some(call) = sender_of(&message)
                {
                    self.transport.forget_request(&message);
                    self.calls.send(call, Msg::Input(Input::Unreachable(flow)));
                }
            }
            Some(Forwarded::Closed(flow, call)) => {
                let flow = self.forwarding.remote_flow(from, flow);
                self.calls.send(call, Msg::Input(Input::Disconnected(flow)));
            }
            Some(Forwarded::Received(flow, bytes)) => {
                let flow = self.forwarding.remote_flow(from, flow);
                self.forwarding.note_receiver(from, flow.local);
                self.receive_forwarded(flow, bytes);
            }
            Some(Forwarded::Declined(flow, bytes)) => self.receive_declined(flow, bytes),
            Some(Forwarded::Begin(flow, call)) => self.invites.carry(from, flow, call),
            Some(Forwarded::Returned { key, is_full }) => {
                if let Some(handed) = self.invites.take_back(from, &key, is_full) {
                    self.route_again(handed);
                }
            }
            Some(Forwarded::Ended(call, side, at)) => {
                self.calls.send(call, Msg::Input(Input::HungUp(side, at)));
            }
            None => {
                tracing::warn!(%from, "a forwarded message can't be read; do both nodes run the same release?");
            }
        }
    }

    /// Hands the unanswered requests from streams to the calls that have been restored since, here or on another node.
    pub(crate) fn repeat_stream_requests(&self) {
        let local = self.forwarding.repeat_requests(
            |call| self.calls.has(call),
            |connection| self.transport.is_open(connection),
        );
        for (flow, bytes) in local {
            self.receive_forwarded(flow, &bytes);
        }
    }

    /// Routes again the handed INVITEs that are decided or lost.
    pub(crate) fn follow_handed_invites(&self) {
        for handed in self.invites.follow_handed() {
            self.route_again(handed);
        }
    }

    /// Routes the requests of a handed INVITE that have had no response, as if they had just arrived.
    fn route_again(&self, handed: HandedInvite) {
        if let Some(unanswered) = &handed.unanswered {
            let pass = Pass {
                handed: handed.tries,
                last_node: Some(handed.node),
                ..Pass::default()
            };
            self.with_request(handed.flow, &unanswered.invite, |invite| {
                self.invites.screen(invite, pass);
            });
        }
        if let Some((flow, cancel)) = &handed.cancel {
            self.with_request(*flow, cancel, |cancel| self.cancel(cancel));
        }
        for later in &handed.later {
            self.with_request(later.flow, &later.bytes, |invite| {
                self.invites.receive(invite)
            });
        }
    }

    /// Makes a call of an INVITE that waits behind a handed one, so that its CANCEL finds that call.
    pub(super) fn release_later_invite(&self, key: &InviteKey) {
        if let Some(later) = self.invites.take_later(key) {
            self.with_request(later.flow, &later.bytes, |invite| {
                self.invites.receive_declined(invite);
            });
        }
    }

    /// Passes a kept request to `route`, unless its home has left or its caller has closed the connection.
    fn with_request(&self, flow: Flow, bytes: &[u8], route: impl FnOnce(&Incoming<'_>)) {
        if flow.is_reliable() && !self.transport.is_open(flow.connection) {
            return;
        }
        if let Some((message, home)) = parse(flow, bytes).zip(self.homes.at(flow.local)) {
            route(&Incoming {
                message,
                flow,
                home: &home,
                context: &home.context(),
            });
        }
    }

    /// Admits a second INVITE as a new call, if its connection is still open.
    pub(super) fn receive_declined(&self, flow: Flow, bytes: &[u8]) {
        let (Some(message), Some(home), Some(connection)) = (
            parse(flow, bytes),
            self.homes.at(flow.local),
            self.transport.newest_connection(flow),
        ) else {
            return;
        };
        self.forwarding.note_response(&message);
        let incoming = Incoming {
            message,
            flow: flow.on(connection),
            home: &home,
            context: &home.context(),
        };
        self.invites.receive_declined(&incoming);
    }

    fn send_for_node(&self, node: NodeId, flow: Flow, bytes: &[u8]) {
        let mut flow = self.forwarding.registered_flow(flow).unwrap_or(flow);
        // If the home has moved, the sender's next copy goes to its new holder.
        if self.homes.at(flow.local).is_none() {
            return;
        }
        let Some(message) = parse(flow, bytes) else {
            return;
        };
        if self.is_invite_of_dead_node(node, flow, &message) {
            return;
        }
        if let Some(call) = sender_of(&message) {
            if flow.connection == Connection::Reused {
                flow.connection = self
                    .transport
                    .connection_used_by(call, flow)
                    .unwrap_or(Connection::Any);
            }
            self.forwarding.note_sender(call, node, flow, &message);
        }
        if !message.is_request() {
            self.invites.note_response(&message);
            if flow.is_reliable() {
                self.forwarding.note_response(&message);
            }
        }
        self.transport
            .send_forwarded(flow, &message, Bytes::copy_from_slice(bytes));
    }

    /// Whether the first INVITE of a spread call's leg has outlasted its node. The call's successor has cancelled it.
    fn is_invite_of_dead_node(&self, node: NodeId, flow: Flow, message: &Message<'_>) -> bool {
        let is_dead = |state: &cluster::State| state.node(node).is_none_or(|node| !node.alive);
        message.method() == Some(Method::Invite)
            && message.to_tag().is_ok_and(|tag| tag.is_none())
            && self.homes.at(flow.local).is_some_and(|home| home.spreads())
            && self.site.cluster.read(is_dead)
    }

    /// Handles a message for a local call that another node received.
    fn receive_forwarded(&self, flow: Flow, bytes: &[u8]) {
        let Some((message, home)) = parse(flow, bytes).zip(self.homes.all().pop()) else {
            return;
        };
        self.transport.forget_request(&message);
        let named = if message.is_request() {
            route::request(&message)
        } else {
            route::response(&message)
        };
        let key = || route::invite_key(&self.site.secret, &message);
        let second = SecondInvite::read(&self.site.secret, &message, flow);
        let call = named
            .or_else(|| Some(second.as_ref()?.call))
            .or_else(|| call::replaced_call(&message).filter(|call| self.calls.has(*call)))
            .or_else(|| self.calls.by_key(&key()?))
            // These calls may be about to be restored, or have ended.
            .or_else(|| call::replaced_call(&message))
            .or_else(|| self.site.cluster.decided_call(&key()?));
        let is_in_dialog = named.is_some() && message.is_request();
        let incoming = Incoming {
            message,
            flow,
            home: &home,
            context: &home.context(),
        };
        if !incoming.message.is_request()
            && let Some(request) = route::client_request(&self.site.secret, &incoming.message)
        {
            self.requests.answered(request, &incoming);
            return;
        }
        let Some(call) = call else { return };
        if self.calls.has(call) {
            if !is_in_dialog || self.accepts_in_dialog(&incoming) {
                incoming.deliver(&self.calls, call);
            }
            return;
        }
        match self.site.cluster.locate(call) {
            // A frame is never forwarded again, or it could circle. The call gets the retransmission or the kept request.
            Place::Live(_) | Place::InTransit | Place::Restoring => {
                self.forwarding.keep_request(call, &incoming, None);
            }
            _ if self.responder.replay(&incoming) == SourceStatus::Known => {}
            Place::ClosingHere => {
                self.forwarding.keep_request(call, &incoming, None);
            }
            Place::Closing(_) | Place::Unrecorded if let Some(second) = second => {
                self.transport.decline(flow, second.invite.bytes());
            }
            Place::Closing(_) | Place::Unrecorded => {
                let names_nothing = match incoming.message.method() {
                    Some(Method::Ack) => false,
                    Some(Method::Cancel) => true,
                    _ => is_in_dialog,
                };
                if names_nothing && !flow.is_internal() {
                    // RFC 3261 §12.2.2, §9.2: no such dialog or transaction.
                    self.responder.refuse_with_status(&incoming, 481);
                }
            }
        }
    }
}

pub(super) fn parse(flow: Flow, bytes: &[u8]) -> Option<Message<'_>> {
    let framing = if flow.is_reliable() {
        Framing::Stream
    } else {
        Framing::Datagram
    };
    Message::parse(bytes, framing).ok()
}
