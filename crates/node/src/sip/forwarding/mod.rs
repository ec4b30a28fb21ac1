//! Any node accepts any message. A message for another node's call is forwarded there, and that node's messages that
//! must be sent from an address of this node are forwarded back.
//!
//! Transactions and the transport layer retransmit a lost message, except a peer's request on a stream: that is
//! forwarded again when its call moves (`stream_requests`).

pub(crate) mod handed_invites;
pub(crate) mod remote_calls;
pub(crate) mod socket_directory;
pub(crate) mod stream_requests;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use call::{CallId, Connection, Flow, Incarnation, InviteKey, NodeId, SecondInvite};
use sip::{Framing, Message, Method};

use crate::lock;
use crate::messages::forwarded::Forwarded;
use crate::observe::metrics::add;
use crate::sip::forwarding::remote_calls::RemoteCalls;
use crate::sip::forwarding::socket_directory::SocketDirectory;
use crate::sip::forwarding::stream_requests::{StreamRequest, StreamRequests};
use crate::sip::incoming::Incoming;
use crate::site::Site;
use crate::site::place::Place;

/// Forwards messages between nodes.
pub(crate) struct Forwarding {
    site: Arc<Site>,
    pub(crate) sockets: Arc<SocketDirectory>,
    remote_calls: Mutex<RemoteCalls>,
    stream_requests: Mutex<StreamRequests>,
    /// For each address at which a forwarded message was received, the node that has it.
    nodes_by_address: Mutex<BTreeMap<SocketAddr, NodeId>>,
}

impl Forwarding {
    /// Creates it with no known addresses.
    pub(crate) fn new(site: Arc<Site>, sockets: Arc<SocketDirectory>) -> Forwarding {
        Forwarding {
            site,
            sockets,
            remote_calls: Mutex::default(),
            stream_requests: Mutex::default(),
            nodes_by_address: Mutex::default(),
        }
    }

    /// Forwards a message to the other node that runs its call. False if the caller must go on with it. A message that
    /// can't be forwarded yet is left to its retransmission, or kept if it will have none.
    pub(crate) fn forward(&self, call: CallId, place: Place, incoming: &Incoming<'_>) -> bool {
        match place {
            Place::Live(node) => self.forward_and_keep(call, node, incoming),
            Place::InTransit | Place::Restoring => {
                self.keep_request(call, incoming, None);
                place == Place::InTransit
            }
            Place::Closing(_) | Place::ClosingHere | Place::Unrecorded => false,
        }
    }

    fn forward_and_keep(&self, call: CallId, holder: NodeId, incoming: &Incoming<'_>) -> bool {
        let is_forwarded = self.forward_to(holder, incoming);
        self.keep_request(call, incoming, is_forwarded.then_some(holder));
        is_forwarded
    }

    /// Keeps a request that has come over a stream, and that at most the node `sent_to` has got. Returns whether it is kept.
    pub(crate) fn keep_request(
        &self,
        call: CallId,
        incoming: &Incoming<'_>,
        sent_to: Option<NodeId>,
    ) -> bool {
        let message = &incoming.message;
        if !incoming.flow.is_reliable() || matches!(message.method(), None | Some(Method::Ack)) {
            return false;
        }
        let sent_to = sent_to.and_then(|node| self.process_of(node));
        let expires = self.site.now() + self.site.config.times.give_up();
        lock(&self.stream_requests).insert(call, incoming.flow, message, sent_to, expires)
    }

    /// Forgets the request of a response that another node sends through this one.
    pub(crate) fn note_response(&self, response: &Message<'_>) {
        lock(&self.stream_requests).remove(response);
    }

    /// Forwards each kept request whose call has a new holder. Returns those that this node must handle now.
    pub(crate) fn repeat_requests(
        &self,
        runs_here: impl Fn(CallId) -> bool,
        is_open: impl Fn(Connection) -> bool,
    ) -> Vec<(Flow, Bytes)> {
        let mut local = Vec::new();
        lock(&self.stream_requests).retain(|request| {
            // A frame names no connection. The node that has it repeats the request for other holders.
            let is_from_node = matches!(
                request.flow.connection,
                Connection::Any | Connection::Inbound
            );
            // Without its connection, the response may have taken another way.
            let is_connected = is_from_node || is_open(request.flow.connection);
            if !is_connected || self.site.now() >= request.expires {
                return false;
            }
            if runs_here(request.call) || self.has_lost_its_call(request) {
                local.push((request.flow, request.bytes.clone()));
                return false;
            }
            if !is_from_node
                && let Some(holder) = self.site.cluster.locate(request.call).node()
                && self.process_of(holder) != request.sent_to
                && self.send(holder, &Forwarded::Received(request.flow, &request.bytes))
            {
                request.sent_to = self.process_of(holder);
            }
            true
        });
        local
    }

    /// Whether a request is a second INVITE whose call is over, and has neither taken nor declined it.
    fn has_lost_its_call(&self, request: &StreamRequest) -> bool {
        self.site.cluster.locate(request.call) == Place::Unrecorded
            && Message::parse(&request.bytes, Framing::Stream).is_ok_and(|message| {
                SecondInvite::read(&self.site.secret, &message, request.flow).is_some()
            })
    }

    fn process_of(&self, node: NodeId) -> Option<(NodeId, Incarnation)> {
        self.site
            .cluster
            .read(|state| Some((node, state.node(node)?.incarnation)))
    }

    /// Forwards a message to the node where its call is closing, or else to the one that has last sent for it.
    pub(crate) fn forward_late(&self, call: CallId, place: Place, incoming: &Incoming<'_>) -> bool {
        // A node rejects no forwarded request of another call, so that gets its 481 here.
        let needs_response = !matches!(incoming.message.method(), None | Some(Method::Ack));
        let node = match place {
            Place::Closing(node) if !(incoming.flow.is_internal() && needs_response) => Some(node),
            _ => self.recent_node_of(call),
        };
        node.is_some_and(|node| self.forward_and_keep(call, node, incoming))
    }

    /// Forwards a datagram of an ended call to the process that admitted it, which may have the reply in its cache. The
    /// first reply may have been lost with the former holder of this address.
    pub(crate) fn forward_to_origin(&self, call: CallId, incoming: &Incoming<'_>) -> bool {
        let cluster = &self.site.cluster;
        if incoming.flow.is_reliable() || incoming.flow.is_internal() || cluster.is_live(call) {
            return false;
        }
        self.origin_of(call)
            .is_some_and(|node| self.forward_to(node, incoming))
    }

    /// Forwards the response to a request that another node has sent from here for a spread call, such as a number look-up.
    pub(crate) fn forward_to_asker(&self, request: CallId, incoming: &Incoming<'_>) -> bool {
        incoming.home.spreads()
            && self
                .origin_of(request)
                .is_some_and(|node| self.forward_to(node, incoming))
    }

    /// The other node whose present process has drawn an id.
    fn origin_of(&self, id: CallId) -> Option<NodeId> {
        let cluster = &self.site.cluster;
        cluster.read(|state| {
            let (node, _) = state
                .nodes()
                .find(|(_, entry)| entry.alive && entry.incarnation == id.incarnation())?;
            // A node without a home replies to nothing.
            let has_home = state.homes().any(|(_, home)| home.holder == Some(node));
            (has_home && node != cluster.node() && state.version().shares_sockets()).then_some(node)
        })
    }

    pub(crate) fn forward_to(&self, node: NodeId, incoming: &Incoming<'_>) -> bool {
        let message = Forwarded::Received(incoming.flow, incoming.message.bytes());
        let is_forwarded = self.send(node, &message);
        if is_forwarded {
            add(&self.site.metrics.forwarded);
        }
        is_forwarded
    }

    /// Notes that a call of another node sends from here.
    pub(crate) fn note_sender(
        &self,
        call: CallId,
        node: NodeId,
        flow: Flow,
        message: &Message<'_>,
    ) {
        let mut calls = lock(&self.remote_calls);
        calls.insert(call, node);
        calls.note_message(call, flow, message);
    }

    /// Whether a call of another node rings along one of these flows.
    pub(crate) fn has_ringing(&self, is_selected: impl Fn(Flow) -> bool) -> bool {
        let ringing: Vec<_> = lock(&self.remote_calls).ringing().collect();
        ringing
            .into_iter()
            .any(|(call, flow)| is_selected(flow) && self.site.cluster.is_live(call))
    }

    /// The living node from which a call has recently sent through this one.
    fn recent_node_of(&self, call: CallId) -> Option<NodeId> {
        let node = lock(&self.remote_calls).node_of(call)?;
        let is_alive = self
            .site
            .cluster
            .read(|state| state.node(node).is_some_and(|node| node.alive));
        is_alive.then_some(node)
    }

    /// The other node that has a call.
    pub(crate) fn node_of(&self, call: CallId) -> Option<NodeId> {
        let place = self.site.cluster.locate(call);
        place.node().or_else(|| self.recent_node_of(call))
    }

    /// Forgets the calls whose transactions have timed out.
    pub(crate) fn expire(&self) {
        lock(&self.remote_calls).expire(self.site.now(), self.site.config.times.give_up());
    }

    /// Forwards a retransmitted INVITE, or its CANCEL, to the node that holds its `call`, if it has one.
    pub(crate) fn forward_retransmission(
        &self,
        call: Option<CallId>,
        incoming: &Incoming<'_>,
    ) -> bool {
        call.is_some_and(|call| self.forward(call, self.site.cluster.locate(call), incoming))
    }

    /// Forwards a copy of the INVITE or the CANCEL of a spread call that has ended. Its node may have the response.
    pub(crate) fn forward_to_ended(&self, key: Option<InviteKey>, incoming: &Incoming<'_>) -> bool {
        if !incoming.home.spreads() {
            return false;
        }
        let cluster = &self.site.cluster;
        let Some(call) = key.and_then(|key| cluster.decided_call(&key)) else {
            return false;
        };
        self.forward_late(call, cluster.locate(call), incoming)
    }

    /// The node that has the local address of a flow, and the flow as that node knows it.
    pub(crate) fn sender_of(&self, flow: Flow) -> Option<(NodeId, Flow)> {
        if let Some((holder, socket)) = self.sockets.find(flow.transport, flow.local) {
            return Some((
                holder,
                Flow {
                    local: socket.bound,
                    ..flow
                },
            ));
        }
        // A node of an earlier release does not report its own sockets.
        let node = *lock(&self.nodes_by_address).get(&flow.local)?;
        self.site
            .config
            .is_own(flow.local.ip())
            .then_some((node, flow))
    }

    /// The connection over which the peer of a flow has registered, and its node, if nothing else reaches that peer.
    pub(crate) fn registered_connection(&self, flow: &Flow) -> Option<(NodeId, Flow)> {
        self.site.cluster.read(|state| {
            if !state.version().shares_connections() {
                return None;
            }
            let binding = state.binding_connected_from(flow.transport, flow.remote)?;
            // A home that has moved has lost its connections.
            let is_open = state.home(binding.place.home)?.holder == Some(binding.node);
            is_open.then_some((binding.node, binding.place.flow.on(Connection::Inbound)))
        })
    }

    /// Has another node send a message. Returns whether there is a link to it.
    pub(crate) fn send_via(&self, node: NodeId, mut flow: Flow, message: &[u8]) -> bool {
        let cluster = &self.site.cluster;
        // An earlier release knows only one kind of frame for this.
        if flow.connection != Connection::Any
            && !cluster.read(|state| state.version().shares_sockets())
        {
            flow.connection = Connection::Any;
        }
        self.send(node, &Forwarded::Send(flow, message))
    }

    /// Returns a message that could not be sent to the node that holds its call, if that is another.
    pub(crate) fn return_unsent(&self, call: CallId, flow: Flow, message: &[u8]) {
        let cluster = &self.site.cluster;
        if let Some(holder) = self.node_of(call)
            && cluster.read(|state| state.version().shares_connections())
        {
            self.send(holder, &Forwarded::Unsent(flow, message));
        }
    }

    /// Returns a second INVITE to the node that has passed it to a call.
    pub(crate) fn return_declined(&self, node: NodeId, flow: Flow, invite: &[u8]) {
        self.send(node, &Forwarded::Declined(flow, invite));
    }

    /// Notifies the call of another node that a connection of it is closed.
    pub(crate) fn report_closed(&self, call: CallId, flow: Flow) {
        let cluster = &self.site.cluster;
        if let Some(holder) = self.node_of(call)
            && cluster.read(|state| state.version().shares_sockets())
        {
            self.send(holder, &Forwarded::Closed(flow, call));
        }
    }

    fn send(&self, node: NodeId, message: &Forwarded<'_>) -> bool {
        self.site.cluster.forward(node, message.encode())
    }

    /// The flow of a frame with its connection, if that is the one of a registration. A frame names none.
    pub(crate) fn registered_flow(&self, flow: Flow) -> Option<Flow> {
        let (_, registered) = self.registered_connection(&flow)?;
        (registered.local == flow.local).then_some(registered)
    }

    /// A flow at another node's socket, as the calls of this node know it.
    pub(crate) fn remote_flow(&self, node: NodeId, flow: Flow) -> Flow {
        match self.registered_flow(flow) {
            Some(registered) => registered,
            None if flow.is_internal() => flow,
            None => Flow {
                local: self.sockets.shared(node, flow),
                ..flow
            },
        }
    }

    /// Notes that a node has received a message at this address.
    pub(crate) fn note_receiver(&self, node: NodeId, address: SocketAddr) {
        lock(&self.nodes_by_address).insert(address, node);
    }
}
