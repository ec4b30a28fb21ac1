//! The transport layer of a node (RFC 3261 §18). A message is sent through its home's socket, over a connection, or
//! through the node that holds its address. Messages for streams wait for the lease, since they are not retransmitted.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use call::{CallId, Connection, Flow, NodeId, PeerSource, route};
use sip::{Framing, Message, Method};
use transport::{Counters, Outbox, Peer, SendObserver, Streams};
use trunk::Transport;
use trunk::settings::Nat;

use crate::lock;
use crate::sip::connections::connection_calls::ConnectionCalls;
use crate::sip::connections::dialog_connections::{DialogConnections, DialogEnds};
use crate::sip::connections::used_bindings::UsedBindings;
use crate::sip::forwarding::Forwarding;
use crate::sip::sending::held_sends::{HeldMessage, HeldSends, Owner};
use crate::sip::sending::unanswered::{Lost, Stage, Unanswered};
use crate::site::Site;
use crate::site::home::{Home, Homes, Sockets};
use crate::site::lease::{CHECKS, Lease};

/// The number of lease checks for which a message outside calls is held: as long as a silent node counts as alive.
const CHECKS_MAX: u32 = CHECKS;
/// The longest wait for the connections of a home to close, and the interval at which that is checked.
const CLOSE_MAX: Duration = Duration::from_millis(500);
const CLOSE_POLL: Duration = Duration::from_millis(1);
/// The time in which a call of this node reads a request, and so learns of its connection.
const READ_WITHIN: Duration = Duration::from_secs(1);

/// Sends all messages of a node.
pub(crate) struct TransportLayer {
    pub(crate) counters: Arc<Counters>,
    /// The datagrams of the main thread, and those of each worker thread.
    pub(crate) outbox: Arc<Outbox>,
    pub(crate) worker_outboxes: Vec<Arc<Outbox>>,
    pub(crate) streams: Streams,
    site: Arc<Site>,
    homes: Arc<Homes>,
    lease: Arc<Lease>,
    forwarding: Arc<Forwarding>,
    /// Messages for streams that wait for a lease or for their address.
    held: Mutex<HeldSends>,
    unanswered: Mutex<Unanswered>,
    pub(crate) connection_calls: Mutex<ConnectionCalls>,
    dialog_connections: Mutex<DialogConnections>,
    used_bindings: Mutex<UsedBindings>,
    /// Whether a home's address comes to this machine only after its calls.
    moves_addresses: bool,
    /// Receives the messages between calls of the cluster, and the INVITEs that calls have declined.
    loopback: OnceLock<Loopback>,
}

type Loopback = Box<dyn Fn(Flow, &[u8]) + Send + Sync>;

impl TransportLayer {
    /// Sets the receiver of internal messages, once.
    pub(crate) fn loop_back_to(&self, receiver: impl Fn(Flow, &[u8]) + Send + Sync + 'static) {
        self.loopback.get_or_init(|| Box::new(receiver));
    }

    /// The layer over these streams, without sockets.
    pub(crate) fn new(
        site: &Arc<Site>,
        counters: Arc<Counters>,
        streams: Streams,
        homes: Arc<Homes>,
        lease: Arc<Lease>,
        forwarding: Arc<Forwarding>,
    ) -> TransportLayer {
        let outbox = || {
            let lease = lease.clone();
            let may_send = move |local: SocketAddr| lease.may_send_from(local);
            let observer = site
                .trace_buffer
                .clone()
                .map(|trace_buffer| trace_buffer as Arc<dyn SendObserver>);
            Arc::new(Outbox::new(counters.clone(), Box::new(may_send)).with_observer(observer))
        };
        let main_outbox = outbox();
        let worker_outboxes = site.world.threads.iter().map(|_| outbox()).collect();
        TransportLayer {
            counters,
            outbox: main_outbox,
            worker_outboxes,
            streams,
            homes,
            lease,
            forwarding,
            site: site.clone(),
            held: Mutex::default(),
            unanswered: Mutex::default(),
            connection_calls: Mutex::default(),
            dialog_connections: Mutex::default(),
            used_bindings: Mutex::default(),
            loopback: OnceLock::new(),
            moves_addresses: site.world.addresses.is_some(),
        }
    }

    /// Sends a message from the main thread.
    pub(crate) fn send(&self, flow: Flow, bytes: Bytes) {
        self.send_for(None, flow, bytes);
    }

    /// Sends a request that its sender will not repeat over a stream. It waits for a lease as long as a message of a call,
    /// since its loss would count as the peer's silence.
    pub(crate) fn send_request(&self, flow: Flow, bytes: Bytes) {
        let owner = self.homes.at(flow.local).map(|home| (home.id, home.epoch));
        self.send_for(owner, flow, bytes);
    }

    /// Sends a message from the main thread; `owner` is the home of its call, if it has one.
    pub(crate) fn send_for(&self, owner: Option<Owner>, flow: Flow, bytes: Bytes) {
        if flow.is_reliable() {
            self.repeat_earlier(owner, flow, &bytes);
        }
        self.dispatch(owner, flow, bytes);
    }

    /// Repeats the forwarded requests that must arrive before this message (RFC 3261 §12.2.1.1).
    fn repeat_earlier(&self, owner: Option<Owner>, flow: Flow, bytes: &[u8]) {
        // A held message comes here again when it is released.
        if lock(&self.unanswered).has_forwarded()
            && !self.must_hold(flow)
            && let Ok(message) = Message::parse(bytes, Framing::Stream)
            && let Some(sender) = route::response(&message)
        {
            let earlier = lock(&self.unanswered).preceding(self.site.now(), sender, &message);
            for (flow, bytes) in earlier {
                self.dispatch(owner, flow, bytes);
            }
        }
    }

    /// Whether a message for a stream must wait for the lease or for its address.
    fn must_hold(&self, flow: Flow) -> bool {
        !self.lease.may_send_from(flow.local) || lock(&self.held).awaits(flow.local)
    }

    /// Whether a message that was admitted earlier may still leave from an address (I-7, I-33).
    pub(crate) fn still_sends_from(&self, local: SocketAddr) -> bool {
        let cluster = &self.site.cluster;
        // A node that was evicted may get a lease before it has released its former homes.
        let is_held = self.homes.at(local).is_none_or(|home| {
            cluster.read(|state| state.holds(cluster.node(), home.id, home.epoch))
        });
        self.answers_unleased(local) || (self.lease.may_send_from(local) && is_held)
    }

    /// Passes one message to its socket, its connection or another node, or holds it.
    fn dispatch(&self, owner: Option<Owner>, flow: Flow, bytes: Bytes) {
        match flow.transport {
            // Without a lease it is lost, and retransmitted like a datagram.
            _ if flow.is_internal() => {
                if let Some(loopback) = self.loopback.get()
                    && self.lease.may_send_from(flow.local)
                {
                    loopback(flow, &bytes);
                }
            }
            Transport::Udp => self.send_datagram(&self.outbox, flow, bytes),
            Transport::Tcp | Transport::Tls if self.must_hold(flow) => {
                lock(&self.held).hold(HeldMessage { owner, flow, bytes });
            }
            Transport::Tcp | Transport::Tls => {
                // The lease may have returned since the last check, and a held request has a lower CSeq (I-12).
                self.send_held();
                if self.homes.at(flow.local).is_none() && !self.is_registered_elsewhere(flow) {
                    self.note_forwarded(flow, &bytes);
                    self.send_via_holder(flow, bytes);
                } else {
                    self.send_over_stream(flow, bytes);
                }
            }
        }
    }

    /// Sends a datagram by the outbox of a thread.
    pub(crate) fn send_datagram(&self, outbox: &Outbox, flow: Flow, bytes: Bytes) {
        if !outbox.push(flow.local, flow.remote, bytes.clone())
            && self.lease.may_send_from(flow.local)
        {
            self.send_via_holder(flow, bytes);
        }
    }

    /// Sends a message from an address at which no socket of this node is bound.
    fn send_via_holder(&self, flow: Flow, bytes: Bytes) {
        match self.forwarding.sender_of(flow) {
            Some((node, bound)) if node != self.site.cluster.node() => {
                self.forwarding.send_via(node, bound, &bytes);
            }
            // The address stands for a wildcard of this node.
            Some((_, bound)) if bound != flow => self.dispatch(None, bound, bytes),
            // The home is lost, or its sockets are not bound yet.
            _ => {}
        }
    }

    /// Returns a second INVITE to the node that has received it.
    pub(crate) fn decline(&self, flow: Flow, invite: &[u8]) {
        match (self.forwarding.sender_of(flow), self.loopback.get()) {
            (Some((node, bound)), _) if node != self.site.cluster.node() => {
                self.forwarding.return_declined(node, bound, invite);
            }
            (_, Some(loopback)) => loopback(flow, invite),
            (_, None) => {}
        }
    }

    /// Sends a message for a call of another node, unless it repeats a request that an open connection has taken.
    pub(crate) fn send_forwarded(&self, mut flow: Flow, message: &Message<'_>, bytes: Bytes) {
        if flow.is_reliable() && !message.is_request() {
            // A response takes the connection of its request (RFC 3261 §18.2.2), which a frame does not name.
            flow.connection = self.newest_connection(flow).unwrap_or(flow.connection);
        }
        if flow.is_reliable()
            && message.is_request()
            && let Some(sender) = self.sender_of(message)
            && let Some((Stage::Written(connection), _)) =
                lock(&self.unanswered).find(sender, message)
            && self.is_open(connection)
        {
            return;
        }
        self.send(flow, bytes);
    }

    /// Keeps a request that another node is to write to a connection, until its response.
    fn note_forwarded(&self, flow: Flow, bytes: &[u8]) {
        // A node of an earlier release would write each copy.
        let may_repeat = self
            .site
            .cluster
            .read(|state| state.version().shares_sockets());
        let mut requests = lock(&self.unanswered);
        if may_repeat
            && let Ok(message) = Message::parse(bytes, Framing::Stream)
            && let Some(sender) = route::response(&message)
            && requests.find(sender, &message) != Some((Stage::Forwarded, flow))
        {
            let (now, timeout) = (self.site.now(), self.site.config.times.give_up());
            requests.insert(now, timeout, sender, Stage::Forwarded, flow, &message);
        }
    }

    /// Repeats those requests. The other node may have died with them, and no transaction retransmits over a stream.
    pub(crate) fn repeat_forwarded(&self, runs_here: impl Fn(CallId) -> bool) {
        // The successor of a call that has left uses higher sequence numbers, and may send through this node (I-12).
        lock(&self.unanswered).retain_senders(runs_here);
        if !self.site.cluster.may_send() {
            return;
        }
        let overdue = lock(&self.unanswered).overdue(self.site.now(), self.site.config.times.t1);
        for (flow, bytes) in overdue {
            self.dispatch(None, flow, bytes);
        }
    }

    /// Flushes the datagrams of all threads.
    pub(crate) fn flush(&self) {
        for outbox in self.outboxes() {
            outbox.flush();
        }
    }

    fn outboxes(&self) -> impl Iterator<Item = &Arc<Outbox>> {
        std::iter::once(&self.outbox).chain(&self.worker_outboxes)
    }

    /// Sends the held messages that may be sent now, in order.
    fn send_held(&self) {
        let free = lock(&self.held).take(|local| self.lease.may_send_from(local));
        for HeldMessage { owner, flow, bytes } in free {
            // A node that was evicted may get a lease before it has released its former homes.
            let is_held = |(home, epoch)| {
                self.site
                    .cluster
                    .read(|state| state.holds(self.site.cluster.node(), home, epoch))
            };
            if owner.is_none_or(is_held) {
                self.send_for(owner, flow, bytes);
            }
        }
    }

    /// Notes a message that was written to a connection. A request is kept until its response.
    pub(crate) fn note_request(&self, flow: Flow, message: &Message<'_>) {
        if message.is_request()
            && let Some(sender) = self.sender_of(message)
        {
            let (now, timeout) = (self.site.now(), self.site.config.times.give_up());
            let stage = Stage::Written(flow.connection);
            lock(&self.unanswered).insert(now, timeout, sender, stage, flow, message);
        }
    }

    /// Forgets a request, given its response or the request itself.
    pub(crate) fn forget_request(&self, message: &Message<'_>) {
        let mut requests = lock(&self.unanswered);
        if !requests.is_empty()
            && let Some(sender) = self.sender_of(message)
        {
            requests.remove(sender, message);
        }
    }

    /// The call or client transaction in the branch of a request of ours.
    fn sender_of(&self, message: &Message<'_>) -> Option<CallId> {
        route::response(message).or_else(|| route::client_request(&self.site.secret, message))
    }

    /// Sends the unanswered requests of a lost connection on another. Returns those that were lost too often.
    pub(crate) fn resend_requests(&self, lost: Flow) -> Vec<Bytes> {
        let mut failed = Vec::new();
        let requests = lock(&self.unanswered).connection_lost(self.site.now(), lost.connection);
        // Nothing listens at the source of a registration.
        let is_registered = self.forwarding.registered_connection(&lost).is_some();
        let flow = if is_registered {
            lost.on(Connection::Inbound)
        } else {
            lost
        };
        for request in requests {
            match request {
                Lost::Resend(bytes) => self.send_request(flow, bytes),
                Lost::GivenUp(bytes) => failed.push(bytes),
            }
        }
        failed
    }

    /// The peer of a call has sent a request along `flow`. The requests of its dialog take that connection: those that
    /// are unanswered on an older one, those that wait for a new one, and later ones.
    pub(crate) fn follow_dialog(&self, call: CallId, flow: Flow, request: &Message<'_>) {
        if !flow.is_reliable() {
            return;
        }
        let call_id = request.call_id().unwrap_or_default();
        // A call does not follow an ACK either.
        let is_ack = request.method() == Some(Method::Ack);
        if !is_ack {
            let dialog = DialogEnds::new(call, self.site.secret.digest(&[call_id]), flow);
            lock(&self.dialog_connections).insert(self.site.now(), dialog, flow.connection);
        }
        let may_move = |old: Flow| old.has_same_ends(flow) && self.may_leave(old);
        let mut requests = lock(&self.unanswered).superseded(call, call_id, flow, may_move);
        if !is_ack && self.may_leave(flow.on(Connection::Any)) {
            let is_of_dialog = |bytes: &[u8]| dialog_of(bytes) == Some((call, call_id));
            for waiting in self.streams.withdraw(peer(flow), is_of_dialog) {
                if !requests.contains(&waiting) {
                    requests.push(waiting);
                }
            }
        }
        for bytes in requests {
            self.send_request(flow, bytes);
        }
    }

    /// Whether a request for this flow may take a connection that its peer has opened.
    fn may_leave(&self, flow: Flow) -> bool {
        if flow.transport == Transport::Tcp
            || flow.connection == Connection::Inbound
            || self.streams.is_inbound(flow.connection.into())
        {
            return true;
        }
        self.homes.at(flow.local).is_some_and(|home| {
            home.context()
                .resources
                .reuses_inbound(flow.remote, flow.local.port())
        })
    }

    /// The flow for a request whose peer has continued the dialog on a newer connection.
    fn newer_flow(&self, flow: Flow, bytes: &[u8]) -> Option<Flow> {
        if lock(&self.dialog_connections).is_empty() {
            return None;
        }
        let (call, call_id) = dialog_of(bytes)?;
        let dialog = DialogEnds::new(call, self.site.secret.digest(&[call_id]), flow);
        let connection = lock(&self.dialog_connections).get(dialog)?;
        let usual = if self.is_open(flow.connection) {
            Some(flow.connection)
        } else {
            self.newest_connection(flow)
        };
        let is_newer = usual <= Some(connection) && self.is_open(connection);
        (is_newer && self.may_leave(flow)).then_some(flow.on(connection))
    }

    pub(crate) fn is_open(&self, connection: Connection) -> bool {
        self.streams.is_open(connection.into())
    }

    /// The newest open connection between the addresses of a flow.
    pub(crate) fn newest_connection(&self, flow: Flow) -> Option<Connection> {
        let open = self.streams.between(flow.local, flow.remote);
        open.first().copied().map(Connection::Numbered)
    }

    /// The open connection of a flow over which a call has sent before. Under TLS, the addresses alone prove nothing.
    pub(crate) fn connection_used_by(&self, call: CallId, flow: Flow) -> Option<Connection> {
        let open = self.streams.between(flow.local, flow.remote);
        let users = lock(&self.connection_calls);
        open.into_iter()
            .map(Connection::Numbered)
            .find(|connection| users.contains(*connection, call))
    }

    /// Forgets the requests whose transactions have timed out.
    pub(crate) fn expire(&self) {
        lock(&self.unanswered).expire(self.site.now());
        self.forwarding.expire();
        lock(&self.used_bindings).expire(self.site.now(), |call| self.site.cluster.is_live(call));
        let has_held = !lock(&self.held).is_empty();
        lock(&self.dialog_connections).retain(|dialog, used_at| {
            has_held
                || self.site.now().since(used_at) < READ_WITHIN
                || self.forwarding.node_of(dialog.call).is_some()
        });
    }

    /// Protects the connection of a received message from eviction, if that message belongs to an emergency call.
    pub(crate) fn protect_connection(&self, flow: Flow, is_emergency: impl FnOnce() -> bool) {
        if flow.transport != Transport::Udp
            && self.streams.is_evictable(peer(flow))
            && is_emergency()
        {
            self.streams.protect(peer(flow));
        }
    }

    /// Whether a flow stands for the connection of a registration that ends at another address of ours.
    fn is_registered_elsewhere(&self, flow: Flow) -> bool {
        flow.connection == Connection::Inbound
            && self
                .forwarding
                .registered_connection(&flow)
                .is_some_and(|(_, registered)| registered.local != flow.local)
    }

    /// The connection to use for a peer that has registered at another home, and the node that has it.
    fn connection_elsewhere(&self, flow: Flow, message: &[u8]) -> Option<(NodeId, Flow)> {
        // Any other message over TLS is for a peer that must show a certificate.
        let takes_inbound = flow.connection == Connection::Inbound
            || (flow.transport, flow.connection) == (Transport::Tcp, Connection::Any);
        if !takes_inbound || self.streams.reaches(peer(flow), message) {
            return None;
        }
        let cluster = &self.site.cluster;
        let Some((node, registered)) = self.forwarding.registered_connection(&flow) else {
            let (call, _) = dialog_of(message)?;
            let used = lock(&self.used_bindings);
            return cluster.read(|state| used.connection(state, call, flow));
        };
        // Two nodes can have the same local address, such as a wildcard.
        if node == cluster.node() && registered.local == flow.local {
            return None;
        }
        if let Some((call, _)) = dialog_of(message) {
            let mut used = lock(&self.used_bindings);
            cluster.read(|state| used.note(self.site.now(), state, call, flow));
        }
        Some((node, registered))
    }

    /// The connection for a message of a call that knows it by no number, because the call has come from another node.
    fn inherited_flow(&self, flow: Flow, bytes: &[u8]) -> Option<Flow> {
        let is_response = bytes.starts_with(b"SIP/");
        // Over TCP the addresses find the connection.
        let lacks_number = match flow.connection {
            Connection::Reused => true,
            Connection::Any => is_response && flow.transport == Transport::Tls,
            _ => false,
        };
        if !lacks_number {
            return None;
        }
        let message = Message::parse(bytes, Framing::Stream).ok()?;
        let call = if is_response {
            let key = || route::invite_key(&self.site.secret, &message);
            // A 100 has no tag.
            route::request(&message).or_else(|| self.site.cluster.call_of(&key()?))?
        } else {
            route::response(&message)?
        };
        Some(flow.on(self.connection_used_by(call, flow)?))
    }

    fn send_over_stream(&self, flow: Flow, bytes: Bytes) {
        let flow = self.inherited_flow(flow, &bytes).unwrap_or(flow);
        let flow = self.newer_flow(flow, &bytes).unwrap_or(flow);
        if let Some((node, registered)) = self.connection_elsewhere(flow, &bytes) {
            if node == self.site.cluster.node() {
                return self.streams.send(peer(registered), bytes);
            }
            if self.forwarding.send_via(node, registered, &bytes) {
                // Nothing listens at the source of a registration.
                return self.note_forwarded(flow.on(Connection::Inbound), &bytes);
            }
        }
        let elsewhere = |bytes: &[u8]| match Message::parse(bytes, Framing::Stream) {
            // An `INBOUND` flow is an inbound connection, and its peer has no listener to dial.
            Ok(message) if flow.connection != Connection::Inbound => {
                self.address_to_dial(flow, &message)
            }
            _ => flow.remote,
        };
        self.streams.send_or(peer(flow), bytes, elsewhere);
    }

    /// The address to dial for a message whose connection is gone. A Contact with `ob` names only that connection
    /// (RFC 5626 §4.3), so its party's target takes its place.
    fn address_to_dial(&self, flow: Flow, message: &Message<'_>) -> SocketAddr {
        let source = PeerSource {
            flow,
            nat: Nat::Auto,
        };
        let address = source.dialled(message);
        let names_connection = address == flow.remote
            && message.routes().next().is_none()
            && message
                .request_uri()
                .is_ok_and(|uri| uri.param(b"ob").is_some());
        if names_connection && let Some(home) = self.homes.at(flow.local) {
            let target = home
                .context()
                .resources
                .target_at(address.ip(), flow.transport);
            return target.unwrap_or(address);
        }
        address
    }

    /// Sends a message regardless of the lease, from this node's own address or a kept one. It must commit to nothing,
    /// or be committed by this node alone.
    pub(crate) fn send_unleased(&self, flow: Flow, bytes: Bytes) {
        match flow.transport {
            _ if flow.is_internal() => self.send(flow, bytes),
            _ if self.homes.at(flow.local).is_none() => self.send_via_holder(flow, bytes),
            _ if !self.lease.answers_at(flow.local.ip()) => self.send(flow, bytes),
            Transport::Udp => {
                self.outbox.send_unleased(flow.local, flow.remote, bytes);
            }
            Transport::Tcp | Transport::Tls => {
                let flow = self.newer_flow(flow, &bytes).unwrap_or(flow);
                self.streams.send(peer(flow), bytes);
            }
        }
    }

    /// Sends a message that answers or forwards a received one. Unlike others, it also leaves from a kept address.
    pub(crate) fn send_reaction(&self, flow: Flow, bytes: Bytes) {
        match flow.transport {
            _ if !self.lease.keeps(flow.local.ip()) => self.send(flow, bytes),
            _ if flow.is_internal() => {
                if let Some(loopback) = self.loopback.get() {
                    loopback(flow, &bytes);
                }
            }
            Transport::Udp => {
                self.outbox.send_unleased(flow.local, flow.remote, bytes);
            }
            Transport::Tcp | Transport::Tls => {
                lock(&self.held).overtake(flow, &bytes);
                self.send_over_stream(flow, bytes);
            }
        }
    }

    /// Whether responses that commit to nothing may be sent from this address without a lease.
    pub(crate) fn answers_unleased(&self, local: SocketAddr) -> bool {
        self.lease.answers_at(local.ip())
    }

    /// Checks the held messages periodically: sends them, or drops them after too many checks.
    pub(crate) fn check_held(&self) {
        for outbox in self.outboxes() {
            outbox.tick(CHECKS_MAX);
        }
        self.send_held();
        lock(&self.held).tick(CHECKS_MAX);
    }

    /// Starts to queue the messages from a home's addresses.
    pub(crate) fn bind(&self, sockets: &Sockets) {
        for outbox in self.outboxes() {
            for socket in &sockets.datagrams {
                outbox.add(socket.clone());
            }
        }
        if self.moves_addresses {
            for (_, at) in &sockets.addresses {
                lock(&self.held).expect(*at);
            }
        }
    }

    /// Sends the queued messages, now that the home's addresses are on this machine.
    pub(crate) fn open(&self, sockets: &Sockets) {
        for outbox in self.outboxes() {
            for (_, at) in &sockets.addresses {
                outbox.open(*at);
            }
        }
        for (_, at) in &sockets.addresses {
            lock(&self.held).open(*at);
        }
        self.send_held();
    }

    /// Stops sending from a home and closes its connections.
    pub(crate) fn leave(&self, home: &Home) {
        for (_, at) in &home.context().addresses {
            for outbox in self.outboxes() {
                outbox.remove(*at);
            }
            lock(&self.held).forget(*at);
        }
        self.streams.close_where(|local| home.listens_at(local));
    }

    /// Waits until the sockets of a home's connections are closed. Once its address is gone, no FIN can leave.
    pub(crate) async fn connections_closed(&self, home: &Home) {
        let deadline = self.site.now() + CLOSE_MAX;
        while self.streams.has_connections(|local| home.listens_at(local))
            && self.site.now() < deadline
        {
            self.site.sleep(CLOSE_POLL).await;
        }
    }
}

/// The call and the Call-ID of a request of ours.
fn dialog_of(bytes: &[u8]) -> Option<(CallId, &[u8])> {
    if bytes.starts_with(b"SIP/") {
        return None;
    }
    let request = Message::parse(bytes, Framing::Stream).ok()?;
    Some((route::response(&request)?, request.call_id().ok()?))
}

/// Converts a connection to a call's flow.
pub(crate) fn flow(peer: Peer) -> Flow {
    let transport = if peer.secure {
        Transport::Tls
    } else {
        Transport::Tcp
    };
    Flow {
        transport,
        local: peer.local,
        remote: peer.remote,
        connection: peer.connection.into(),
    }
}

/// Converts a call's flow to a connection.
fn peer(flow: Flow) -> Peer {
    let secure = flow.transport == Transport::Tls;
    Peer {
        local: flow.local,
        remote: flow.remote,
        connection: flow.connection.into(),
        secure,
    }
}
