//! Any node accepts any message. A message for another node's call is forwarded there, and that node's messages that
//! must be sent from an address of this node are forwarded back.
//!
//! A frame is a kind, the flow and the message:
//! `kind(1) transport(1) local(19) remote(19) message`, an address being `family(1) ip(16) port(2)`.
//! Transactions and the transport layer retransmit a lost message, except a peer's request on a stream: that is
//! forwarded again when its call moves (`stream_requests`).

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use call::{CallId, Flow, Incarnation, InviteKey, NodeId, Side};
use machine::WallTime;
use sip::{Message, Method};
use trace::{ADDRESS, push_address, read_address};
use trunk::Transport;

use crate::lock;
use crate::observe::metrics::add;
use crate::sip::incoming::Incoming;
use crate::sip::remote_calls::RemoteCalls;
use crate::sip::socket_directory::SocketDirectory;
use crate::sip::stream_requests::StreamRequests;
use crate::site::Site;

/// The sending node received a message for a call of the receiving node.
const RECEIVED: u8 = 0;
/// The receiving node is to send a message from one of its addresses.
const SEND: u8 = 1;
/// A party has hung up at a kept address.
const ENDED: u8 = 2;
/// The sending node could not send a message of the receiving node's call.
const UNSENT: u8 = 3;
/// A connection that a call of the receiving node has used is closed. The call's id takes the place of the message.
const CLOSED: u8 = 4;
/// As `SEND`, over the connection that the message's call has used, even if the peer has opened that under TLS.
const SEND_REUSING: u8 = 5;
/// As `SEND`, to the source of a registration. Nothing listens there, so without its connection it fails at once.
const SEND_INBOUND: u8 = 6;
const HEAD: usize = 2 + 2 * ADDRESS;

/// Forwards messages between nodes.
pub(crate) struct Forwarding {
    site: Arc<Site>,
    pub(crate) sockets: Arc<SocketDirectory>,
    remote_calls: Mutex<RemoteCalls>,
    stream_requests: Mutex<StreamRequests>,
    /// For each address at which a forwarded message was received, the node that has it.
    nodes_by_address: Mutex<BTreeMap<SocketAddr, NodeId>>,
}

/// A message that another node has forwarded.
pub(crate) enum Forwarded {
    /// That node received it for a call of this node.
    Received(Flow, Bytes),
    /// It is to be sent from an address of this node.
    Send(Flow, Bytes),
    /// That node could not send it for a call of this node.
    Unsent(Flow, Bytes),
    /// That node has lost a connection that a call of this node has used.
    Closed(Flow, CallId),
    /// A party of a call of this node hung up at that node, at this time, while it kept the address.
    Ended(CallId, Side, WallTime),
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

    /// Forwards a message to the node that holds its call. False if no other node does. A message for a call that a
    /// shard has yet to hand over is left to its retransmission, or kept if it will have none.
    pub(crate) fn forward(&self, call: CallId, incoming: &Incoming<'_>) -> bool {
        let Some(holder) = self.site.cluster.holder_of(call) else {
            if self.site.cluster.is_live(call) {
                self.keep_request(call, incoming, None);
            }
            return self.site.cluster.is_in_transit(call);
        };
        self.forward_and_keep(call, holder, incoming)
    }

    fn forward_and_keep(&self, call: CallId, holder: NodeId, incoming: &Incoming<'_>) -> bool {
        let is_forwarded = self.forward_to(holder, incoming);
        self.keep_request(call, incoming, is_forwarded.then_some(holder));
        is_forwarded
    }

    /// Keeps a request that has come over a stream, and that at most the node `sent_to` has got.
    pub(crate) fn keep_request(
        &self,
        call: CallId,
        incoming: &Incoming<'_>,
        sent_to: Option<NodeId>,
    ) {
        let message = &incoming.message;
        if incoming.flow.is_reliable() && !matches!(message.method(), None | Some(Method::Ack)) {
            let sent_to = sent_to.and_then(|node| self.process_of(node));
            let expires = self.site.now() + self.site.config.times.give_up();
            lock(&self.stream_requests).insert(call, incoming.flow, message, sent_to, expires);
        }
    }

    /// Forgets the request of a response that another node sends through this one.
    pub(crate) fn note_response(&self, response: &Message<'_>) {
        lock(&self.stream_requests).remove(response);
    }

    /// Forwards each kept request whose call has a new holder. Returns those whose call runs here now.
    pub(crate) fn repeat_requests(
        &self,
        runs_here: impl Fn(CallId) -> bool,
        is_open: impl Fn(u64) -> bool,
    ) -> Vec<(Flow, Bytes)> {
        let cluster = &self.site.cluster;
        let mut local = Vec::new();
        lock(&self.stream_requests).retain(|request| {
            // A frame names no connection. The node that has it repeats the request for other holders.
            let is_from_node = matches!(request.flow.connection, 0 | Flow::INBOUND);
            // Without its connection, the response may have taken another way.
            let is_connected = is_from_node || is_open(request.flow.connection);
            if !is_connected || self.site.now() >= request.expires {
                return false;
            }
            if runs_here(request.call) {
                local.push((request.flow, request.bytes.clone()));
                return false;
            }
            if !is_from_node
                && let Some(holder) = cluster
                    .holder_of(request.call)
                    .or_else(|| cluster.holder_of_closing(request.call))
                && self.process_of(holder) != request.sent_to
                && cluster.forward(holder, frame(RECEIVED, &request.flow, &request.bytes))
            {
                request.sent_to = self.process_of(holder);
            }
            true
        });
        local
    }

    fn process_of(&self, node: NodeId) -> Option<(NodeId, Incarnation)> {
        self.site
            .cluster
            .read(|state| Some((node, state.node(node)?.incarnation)))
    }

    /// Forwards a message of a call that is not live, if it is closing or has recently sent from here.
    pub(crate) fn forward_unrecorded(&self, call: CallId, incoming: &Incoming<'_>) -> bool {
        // A node rejects no forwarded request of another call, so that gets its 481 here.
        let needs_response = !matches!(incoming.message.method(), None | Some(sip::Method::Ack));
        let holder = if incoming.flow.is_internal() && needs_response {
            None
        } else {
            self.site.cluster.holder_of_closing(call)
        };
        holder
            .or_else(|| self.recent_node_of(call))
            .is_some_and(|node| self.forward_and_keep(call, node, incoming))
    }

    /// Forwards a datagram of an ended call to the process that admitted it, which may have the reply in its cache. The
    /// first reply may have been lost with the former holder of this address.
    pub(crate) fn forward_to_origin(&self, call: CallId, incoming: &Incoming<'_>) -> bool {
        let cluster = &self.site.cluster;
        if incoming.flow.is_reliable() || incoming.flow.is_internal() || cluster.is_live(call) {
            return false;
        }
        let origin = cluster.read(|state| {
            let (node, _) = state
                .nodes()
                .find(|(_, entry)| entry.alive && entry.incarnation == call.incarnation())?;
            // A node without a home replies to nothing.
            let has_home = state.homes().any(|(_, home)| home.holder == Some(node));
            (has_home && state.version().shares_sockets()).then_some(node)
        });
        match origin {
            Some(node) if node != cluster.node() => self.forward_to(node, incoming),
            _ => false,
        }
    }

    fn forward_to(&self, node: NodeId, incoming: &Incoming<'_>) -> bool {
        let is_forwarded = self.site.cluster.forward(
            node,
            frame(RECEIVED, &incoming.flow, incoming.message.bytes()),
        );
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
    pub(crate) fn recent_node_of(&self, call: CallId) -> Option<NodeId> {
        let node = lock(&self.remote_calls).node_of(call)?;
        let is_alive = self
            .site
            .cluster
            .read(|state| state.node(node).is_some_and(|node| node.alive));
        is_alive.then_some(node)
    }

    /// The other node that has a call.
    pub(crate) fn node_of(&self, call: CallId) -> Option<NodeId> {
        self.site
            .cluster
            .holder_of(call)
            .or_else(|| self.site.cluster.holder_of_closing(call))
            .or_else(|| self.recent_node_of(call))
    }

    /// Forgets the calls whose transactions have timed out.
    pub(crate) fn expire(&self) {
        lock(&self.remote_calls).expire(self.site.now(), self.site.config.times.give_up());
    }

    /// Forwards a retransmitted INVITE, or its CANCEL, to the node that holds the call.
    pub(crate) fn forward_retransmission(
        &self,
        key: Option<InviteKey>,
        incoming: &Incoming<'_>,
    ) -> bool {
        let call = key.and_then(|key| self.site.cluster.call_of(&key));
        call.is_some_and(|call| self.forward(call, incoming))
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
            is_open.then_some((
                binding.node,
                Flow {
                    connection: Flow::INBOUND,
                    ..binding.place.flow
                },
            ))
        })
    }

    /// Has another node send a message. Returns whether there is a link to it.
    pub(crate) fn send_via(&self, node: NodeId, flow: &Flow, bytes: &Bytes) -> bool {
        let cluster = &self.site.cluster;
        let has_kinds = || cluster.read(|state| state.version().shares_sockets());
        let kind = match flow.connection {
            Flow::REUSED if has_kinds() => SEND_REUSING,
            Flow::INBOUND if has_kinds() => SEND_INBOUND,
            _ => SEND,
        };
        cluster.forward(node, frame(kind, flow, bytes))
    }

    /// Returns a message that could not be sent to the node that holds its call, if that is another.
    pub(crate) fn return_unsent(&self, call: CallId, flow: &Flow, message: &[u8]) {
        let cluster = &self.site.cluster;
        if let Some(holder) = self.node_of(call)
            && cluster.read(|state| state.version().shares_connections())
        {
            cluster.forward(holder, frame(UNSENT, flow, message));
        }
    }

    /// Notifies the call of another node that a connection of it is closed.
    pub(crate) fn report_closed(&self, call: CallId, flow: &Flow) {
        let cluster = &self.site.cluster;
        if let Some(holder) = self.node_of(call)
            && cluster.read(|state| state.version().shares_sockets())
        {
            cluster.forward(holder, frame(CLOSED, flow, &call.0.to_be_bytes()));
        }
    }

    /// Decodes a frame from another node; `None` if it is malformed.
    pub(crate) fn receive(&self, from: NodeId, bytes: &[u8]) -> Option<Forwarded> {
        if let Some((call, side, at)) = read_end(bytes) {
            return Some(Forwarded::Ended(call, side, at));
        }
        let Some((kind, flow, message)) = read(bytes) else {
            tracing::warn!(%from, "a forwarded message can't be read; do both nodes run the same release?");
            return None;
        };
        let message = Bytes::copy_from_slice(message);
        // A frame names no connection.
        let flow = match self.registered_connection(&flow) {
            Some((_, registered)) if registered.local == flow.local => registered,
            _ if kind == SEND_INBOUND => Flow {
                connection: Flow::INBOUND,
                ..flow
            },
            _ if kind == SEND_REUSING => Flow {
                connection: Flow::REUSED,
                ..flow
            },
            _ if kind == SEND || flow.is_internal() => flow,
            _ => Flow {
                local: self.sockets.shared(from, flow),
                ..flow
            },
        };
        Some(match kind {
            SEND | SEND_REUSING | SEND_INBOUND => Forwarded::Send(flow, message),
            UNSENT => Forwarded::Unsent(flow, message),
            CLOSED => Forwarded::Closed(flow, CallId(u64::from_be_bytes(*message.first_chunk()?))),
            _ => {
                lock(&self.nodes_by_address).insert(flow.local, from);
                Forwarded::Received(flow, message)
            }
        })
    }
}

/// Notifies a call's holder that a party has hung up here.
pub(crate) fn send_end(site: &Site, holder: NodeId, call: CallId, side: Side, at: WallTime) {
    site.cluster.forward(holder, end_frame(call, side, at));
}

fn end_frame(call: CallId, side: Side, at: WallTime) -> Vec<u8> {
    let mut out = vec![ENDED, u8::from(side == Side::Egress)];
    out.extend(at.0.to_be_bytes());
    call.push_hex(&mut out);
    out
}

fn read_end(bytes: &[u8]) -> Option<(CallId, Side, WallTime)> {
    let (side, rest) = match bytes {
        [ENDED, 0, rest @ ..] => (Side::Ingress, rest),
        [ENDED, 1, rest @ ..] => (Side::Egress, rest),
        _ => return None,
    };
    let (at, call) = rest.split_first_chunk()?;
    Some((
        CallId::from_hex(call)?,
        side,
        WallTime(i64::from_be_bytes(*at)),
    ))
}

fn frame(kind: u8, flow: &Flow, message: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(HEAD + message.len());
    let transport = match flow.transport {
        Transport::Udp => 0,
        Transport::Tcp => 1,
        Transport::Tls => 2,
    };
    out.extend([kind, transport]);
    push_address(&mut out, flow.local);
    push_address(&mut out, flow.remote);
    out.extend_from_slice(message);
    out
}

fn read(bytes: &[u8]) -> Option<(u8, Flow, &[u8])> {
    let (head, message) = bytes.split_at_checked(HEAD)?;
    let ([kind, transport], addresses) = head.split_first_chunk::<2>()?;
    let transport = match transport {
        0 => Transport::Udp,
        1 => Transport::Tcp,
        2 => Transport::Tls,
        _ => return None,
    };
    let (local, remote) = addresses.split_at_checked(ADDRESS)?;
    let flow = Flow {
        transport,
        local: read_address(local)?,
        remote: read_address(remote)?,
        connection: 0,
    };
    [RECEIVED, SEND, UNSENT, CLOSED, SEND_REUSING, SEND_INBOUND]
        .contains(kind)
        .then_some((*kind, flow, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_carries_its_flow_and_its_message() {
        for (transport, local, remote) in [
            (Transport::Udp, "192.0.2.1:5060", "198.51.100.7:65535"),
            (Transport::Tcp, "[2001:db8::1]:5060", "[2001:db8::2]:5061"),
        ] {
            let parse = |text: &str| text.parse().expect("an address");
            let flow = Flow {
                transport,
                local: parse(local),
                remote: parse(remote),
                connection: 0,
            };
            let bytes = frame(SEND, &flow, b"SIP/2.0 200 OK\r\n\r\n");
            assert_eq!(
                read(&bytes),
                Some((SEND, flow, &b"SIP/2.0 200 OK\r\n\r\n"[..]))
            );
        }
    }

    #[test]
    fn truncated_and_unknown_frames_are_rejected() {
        let at = "192.0.2.1:5060".parse().expect("an address");
        let flow = Flow {
            transport: Transport::Udp,
            local: at,
            remote: at,
            connection: 0,
        };
        let whole = frame(RECEIVED, &flow, b"");
        assert!((0..whole.len()).all(|len| read(&whole[..len]).is_none()));
        for (index, value) in [(0, 2), (1, 3), (2, 5)] {
            let mut foreign = whole.clone();
            foreign[index] = value;
            assert!(read(&foreign).is_none());
        }
    }

    #[test]
    fn a_frame_carries_the_end_of_a_call() {
        let end = (
            CallId::new(call::Incarnation(3), 7),
            Side::Egress,
            WallTime(258),
        );
        let bytes = end_frame(end.0, end.1, end.2);
        assert_eq!(bytes, b"\x02\x01\0\0\0\0\0\0\x01\x020000030000000007");
        assert_eq!(read_end(&bytes), Some(end));
        assert!((0..bytes.len()).all(|len| read_end(&bytes[..len]).is_none()));
    }
}
