//! SIP over streams (RFC 3261 §18): listening, dialling on demand, connection reuse (RFC 5923 in spirit), and one sweep
//! a second instead of a timer per connection. TCP and TLS differ in the underlying stream, and in the rules for reuse.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use env::{Clock, Listener, Network, Spawn, Stream, Task};
use futures::FutureExt as _;
use futures::future::{Either, select};
use machine::Instant;
use sip::ParseError;

use crate::connection::{Connection, Refusal, RemoteAuth};
use crate::listeners::{Listeners, SharedListener};
use crate::table::Table;
use crate::tls::{Budget, ClientCertificate, Names, Tls, Verified, advice, is_alert};
use crate::{Counters, StreamLimits, lock};

/// Both ends of a stream, and which stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Our listening address, also where we dialled from another port.
    pub local: SocketAddr,
    /// The peer's address.
    pub remote: SocketAddr,
    /// The connection's number; 0 for any, or a new one.
    pub connection: u64,
    /// Whether it is under TLS.
    pub secure: bool,
}

impl Peer {
    /// A connection number that means any inbound connection from the peer's address. Nothing listens there, so none is
    /// dialled.
    pub const INBOUND: u64 = u64::MAX;
}

/// Whether the source of a message is a configured peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SourceStatus {
    /// A trunk or gateway admits it.
    Known,
    /// No trunk or gateway admits it.
    Unknown,
}

/// Which end has closed a connection.
#[derive(Debug, PartialEq, Eq)]
pub enum ClosedBy {
    /// This node. Unwritten messages are reported as unreachable.
    Us,
    /// The peer or the network, also by stalling. These messages were not written.
    Peer(Vec<Bytes>),
}

/// The addresses of an open connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenConnection {
    /// Our listening address.
    pub listening: SocketAddr,
    /// Our end of the connection.
    pub local: SocketAddr,
    /// The peer's end.
    pub remote: SocketAddr,
}

/// The receiver of messages.
pub trait Sink: Send + Sync + 'static {
    /// The status of a connecting peer before its TLS handshake; `None` refuses the handshake.
    fn source_status(&self, peer: Peer) -> Option<SourceStatus> {
        let _ = peer;
        Some(SourceStatus::Unknown)
    }
    /// Whether a connecting peer is asked for a certificate that not every peer needs.
    fn asks_certificate(&self, peer: Peer) -> bool {
        let _ = peer;
        false
    }
    /// The certificate to present on the TLS connection that carries this message.
    fn client_certificate(&self, peer: Peer, message: &[u8]) -> ClientCertificate {
        let _ = (peer, message);
        ClientCertificate::Auto
    }
    /// The host names of the party to which a message goes. Its certificate may have one of them in place of a host
    /// in the message.
    fn party_names(&self, peer: Peer, message: &[u8]) -> Vec<String> {
        let _ = (peer, message);
        Vec::new()
    }
    /// Whether the lease lets a new connection, and the messages that have waited for it, leave from this address.
    fn may_send_from(&self, local: SocketAddr) -> bool {
        let _ = local;
        true
    }
    /// A complete message was received.
    fn message(&self, peer: Peer, message: Bytes) -> SourceStatus;
    /// The next message on this connection can't be framed; `head` is its header section. The connection is closed once
    /// the data queued by then has been sent.
    fn unframeable(&self, peer: Peer, error: ParseError, head: Bytes);
    /// This message was written.
    fn sent(&self, peer: Peer, message: &[u8]) {
        let _ = (peer, message);
    }
    /// This message could not be sent.
    fn unreachable(&self, peer: Peer, message: Bytes);
    /// Nothing more arrives on this connection. If the peer has closed only its side, this is called again when ours
    /// is closed.
    fn closed(&self, peer: Peer, by: ClosedBy);
}

/// All streams of a node.
#[derive(Clone)]
pub struct Streams(pub(crate) Arc<Shared>);

pub(crate) struct Shared {
    network: Arc<dyn Network>,
    pub(crate) clock: Arc<dyn Clock>,
    spawn: Arc<dyn Spawn>,
    pub(crate) sink: Arc<dyn Sink>,
    pub(crate) limits: StreamLimits,
    pub(crate) counters: Arc<Counters>,
    pub(crate) table: Mutex<Table>,
    listeners: Listeners,
    dialling: Mutex<BTreeMap<DialKey, VecDeque<Bytes>>>,
    tls: Option<Tls>,
    handshakes: Mutex<Budget>,
    warned_at: Mutex<BTreeMap<SocketAddr, Instant>>,
}

/// A connection that is being opened.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct DialKey {
    local: SocketAddr,
    remote: SocketAddr,
    /// Under TLS, the names of which the peer's certificate must have one.
    names: Option<Names>,
    certificate: ClientCertificate,
}

impl DialKey {
    fn peer(&self) -> Peer {
        Peer {
            local: self.local,
            remote: self.remote,
            connection: 0,
            secure: self.names.is_some(),
        }
    }
}

/// Why an attempt to connect is abandoned.
enum AttemptEnd {
    /// The peer has had its time.
    TimedOut,
    /// The local address may no longer send.
    LeaseEnded,
}

/// The interval between checks for slow connections.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// Pause after an accept that failed, for lack of descriptors most likely.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Pause where peers connect faster than handshakes may be made; they wait in the listener's queue.
const HANDSHAKE_PAUSE: Duration = Duration::from_millis(5);
/// Pause while a new connection may not send.
const SEND_PAUSE: Duration = Duration::from_millis(10);
/// The interval at which the lease is checked during an attempt to connect.
const LEASE_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// How long the messages for a new connection wait for a lease: 64·T1, the timeout of their transactions.
const LEASE_WAIT_MAX: Duration = Duration::from_secs(32);
/// The minimum interval between warnings about one peer's certificate.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// The maximum number of peers tracked for these warnings.
const WARNED_PEERS_MAX: usize = 256;

impl Streams {
    /// Creates an empty set of streams. Without `tls`, only plain TCP is available.
    pub fn new(
        network: Arc<dyn Network>,
        clock: Arc<dyn Clock>,
        spawn: Arc<dyn Spawn>,
        sink: Arc<dyn Sink>,
        limits: StreamLimits,
        counters: Arc<Counters>,
        tls: Option<Tls>,
    ) -> Streams {
        Streams(Arc::new(Shared {
            network,
            clock,
            spawn,
            sink,
            limits,
            counters,
            table: Mutex::default(),
            listeners: Listeners::default(),
            dialling: Mutex::default(),
            tls,
            handshakes: Mutex::default(),
            warned_at: Mutex::default(),
        }))
    }

    /// Accepts connections, plain or under TLS, until the task is aborted. The listener stays open until
    /// [`Streams::close_listeners`].
    pub fn serve(&self, listener: Box<dyn Listener>, secure: bool) -> Box<dyn Task> {
        let listener = self.0.listeners.insert(listener);
        let task = self.0.clone().accept(listener, secure);
        self.0.spawn.spawn("tcp accept", Box::pin(task))
    }

    /// Drops further connection attempts at these addresses of ours, without refusing them.
    pub fn ignore_attempts(&self, is_ours: impl Fn(SocketAddr) -> bool) {
        self.0.listeners.ignore_attempts(is_ours);
    }

    /// Closes the listeners at these addresses of ours.
    pub fn close_listeners(&self, is_ours: impl Fn(SocketAddr) -> bool) {
        self.0.listeners.remove(is_ours);
    }

    /// Closes slow and idle connections once a second. Never returns.
    pub async fn sweep(&self) {
        self.0.clone().sweep().await;
    }

    /// Sends a message on the peer's connection if it is open, else on another one to the same address,
    /// else on a new one. A message that can't be sent is reported to [`Sink::unreachable`].
    pub fn send(&self, peer: Peer, message: Bytes) {
        match self.find(peer, &message) {
            Some(connection) => connection.push(&self.0, message),
            None if peer.connection == Peer::INBOUND => self.0.sink.unreachable(peer, message),
            None => self.dial(peer, message),
        }
    }

    /// As [`Streams::send`]; where no connection to the peer is open, to the address that `fallback` returns.
    pub fn send_or(&self, peer: Peer, message: Bytes, fallback: impl FnOnce(&[u8]) -> SocketAddr) {
        match self.find(peer, &message) {
            Some(connection) => connection.push(&self.0, message),
            None => {
                let remote = fallback(&message);
                self.send(Peer { remote, ..peer }, message);
            }
        }
    }

    /// Takes back the selected messages that wait for a new connection to a peer's host, in order.
    pub fn withdraw(&self, peer: Peer, is_selected: impl Fn(&[u8]) -> bool) -> Vec<Bytes> {
        let mut withdrawn = Vec::new();
        for (key, waiting) in lock(&self.0.dialling).iter_mut() {
            let is_same_host = key.local == peer.local && key.remote.ip() == peer.remote.ip();
            if !is_same_host || key.peer().secure != peer.secure {
                continue;
            }
            for message in std::mem::take(waiting) {
                if is_selected(&message) {
                    withdrawn.push(message);
                } else {
                    waiting.push_back(message);
                }
            }
        }
        withdrawn
    }

    /// Whether a peer's connection could be closed to make room for a new one, and is not protected.
    pub fn is_evictable(&self, peer: Peer) -> bool {
        lock(&self.0.table).is_evictable(peer)
    }

    /// Notes that a peer's connection carries an emergency call. Beyond the limit, other connections are closed first.
    pub fn protect(&self, peer: Peer) {
        lock(&self.0.table).protect(peer);
    }

    /// Whether this connection is open, and its peer has not ended it.
    pub fn is_open(&self, connection: u64) -> bool {
        lock(&self.0.table)
            .by_id(connection)
            .is_some_and(|connection| connection.can_send(&[]))
    }

    /// Whether a connection between these addresses is open, and its peer has not ended it.
    pub fn is_connected(&self, local: SocketAddr, remote: SocketAddr) -> bool {
        let peer = Peer {
            local,
            remote,
            connection: 0,
            secure: false,
        };
        lock(&self.0.table)
            .between(peer)
            .any(|connection| connection.can_send(&[]))
    }

    /// The numbers of the open connections between two addresses, the newest first.
    pub fn between(&self, local: SocketAddr, remote: SocketAddr) -> Vec<u64> {
        let peer = Peer {
            local,
            remote,
            connection: 0,
            secure: false,
        };
        lock(&self.0.table)
            .between(peer)
            .filter(|connection| connection.can_send(&[]))
            .map(|connection| connection.id)
            .collect()
    }

    /// Whether an open connection can carry this message to this peer.
    pub fn reaches(&self, peer: Peer, message: &[u8]) -> bool {
        self.find(peer, message).is_some()
    }

    /// Whether the peer of an open connection has presented a valid certificate for this name.
    pub fn is_certified_as(&self, connection: u64, name: &str) -> bool {
        let connection = lock(&self.0.table).by_id(connection).cloned();
        connection.is_some_and(|connection| connection.is_certified_as(name))
    }

    /// The number of open connections, and how many of them are from unknown sources.
    pub fn open(&self) -> (usize, usize) {
        lock(&self.0.table).len()
    }

    /// Whether a peer has opened this connection, and it is not closed.
    pub fn is_inbound(&self, connection: u64) -> bool {
        lock(&self.0.table)
            .by_id(connection)
            .is_some_and(|connection| connection.is_inbound())
    }

    /// The connections of known peers.
    pub fn known(&self) -> Vec<OpenConnection> {
        lock(&self.0.table)
            .known()
            .map(Connection::addresses)
            .collect()
    }

    /// A number that changes whenever [`Streams::known`] does.
    pub fn known_version(&self) -> u64 {
        lock(&self.0.table).known_version()
    }

    /// Whether a socket of a connection at these addresses of ours is still open.
    pub fn has_connections(&self, is_ours: impl Fn(SocketAddr) -> bool) -> bool {
        lock(&self.0.table)
            .all()
            .iter()
            .any(|connection| is_ours(connection.local))
    }

    /// Closes every connection and listener.
    pub fn close(&self) {
        self.close_listeners(|_| true);
        self.close_where(|_| true);
    }

    /// Closes the connections of these addresses of ours.
    pub fn close_where(&self, is_ours: impl Fn(SocketAddr) -> bool) {
        // Abort pending dials: their local address may belong to another node by the time they complete.
        lock(&self.0.dialling).retain(|key, _| !is_ours(key.local));
        let all = lock(&self.0.table).all();
        for connection in all {
            if is_ours(connection.local) {
                connection.close();
            }
        }
    }

    fn find(&self, peer: Peer, message: &[u8]) -> Option<Arc<Connection>> {
        let numbered = lock(&self.0.table).numbered(peer, message).cloned();
        if numbered.is_some() {
            return numbered;
        }
        let certificate = self.client_certificate(peer, message);
        let names = self.names(peer, message);
        lock(&self.0.table)
            .find(peer, message, names.as_ref(), &certificate)
            .cloned()
    }

    /// Under TLS, the names of which the peer's certificate must have one.
    fn names(&self, peer: Peer, message: &[u8]) -> Option<Names> {
        if !peer.secure {
            return None;
        }
        let party = self.0.sink.party_names(peer, message);
        Some(Names::of(message).with_party(&party))
    }

    fn client_certificate(&self, peer: Peer, message: &[u8]) -> ClientCertificate {
        if peer.secure {
            self.0.sink.client_certificate(peer, message)
        } else {
            ClientCertificate::Auto
        }
    }

    fn dial(&self, peer: Peer, message: Bytes) {
        let names = self.names(peer, &message);
        let key = DialKey {
            local: peer.local,
            remote: peer.remote,
            names,
            certificate: self.client_certificate(peer, &message),
        };
        let mut dialling = lock(&self.0.dialling);
        if let Some(waiting) = dialling.get_mut(&key) {
            if waiting.len() < self.0.limits.dial_queue_max {
                waiting.push_back(message);
                return;
            }
            drop(dialling);
            self.0.sink.unreachable(
                Peer {
                    connection: 0,
                    ..peer
                },
                message,
            );
            return;
        }
        dialling.insert(key.clone(), VecDeque::from([message]));
        drop(dialling);
        self.0
            .spawn
            .spawn("tcp dial", Box::pin(self.0.clone().open(key)));
    }
}

impl Shared {
    async fn accept(self: Arc<Shared>, listener: SharedListener, secure: bool) {
        let local = lock(&listener).local();
        loop {
            match std::future::poll_fn(|cx| lock(&listener).poll_accept(cx)).await {
                Ok(stream) => {
                    Counters::count(&self.counters.accepted);
                    let peer = Peer {
                        local,
                        remote: stream.remote(),
                        connection: 0,
                        secure,
                    };
                    if !secure {
                        self.admit(stream, peer, RemoteAuth::Address);
                    } else if let Some((stream, verified)) = self.accept_tls(stream, peer).await {
                        self.admit(stream, peer, RemoteAuth::Inbound(verified));
                    }
                }
                Err(error) => {
                    tracing::warn!(%local, %error, "cannot accept connections");
                    self.spawn
                        .sleep_until(self.clock.now() + ACCEPT_PAUSE)
                        .await;
                }
            }
        }
    }

    /// Wraps an accepted connection in TLS. Beyond the handshake rate, known peers wait and others are refused.
    async fn accept_tls(
        &self,
        stream: Box<dyn Stream>,
        peer: Peer,
    ) -> Option<(Box<dyn Stream>, Verified)> {
        let refused = || {
            Counters::count(&self.counters.evicted);
            None
        };
        let Some(status) = self.sink.source_status(peer) else {
            return refused();
        };
        let per_second = self.limits.handshakes_per_second;
        while !lock(&self.handshakes).take(self.clock.now(), per_second, status) {
            if status == SourceStatus::Unknown {
                return refused();
            }
            self.spawn
                .sleep_until(self.clock.now() + HANDSHAKE_PAUSE)
                .await;
        }
        let tls = self.tls.as_ref()?;
        match tls.accept(stream, self.sink.asks_certificate(peer)) {
            Ok(accepted) => Some(accepted),
            Err(error) => {
                tracing::warn!(%error, "cannot start a TLS handshake");
                refused()
            }
        }
    }

    /// Adds an accepted connection. At a limit, the oldest one of an unknown source is closed first.
    fn admit(self: &Arc<Shared>, stream: Box<dyn Stream>, peer: Peer, auth: RemoteAuth) {
        let mut table = lock(&self.table);
        for connection in table.make_room(&self.limits, peer.remote.ip()) {
            Counters::count(&self.counters.evicted);
            table.remove(&connection);
            connection.close();
        }
        let connection = self.insert_connection(&mut table, peer, stream.local(), auth, false);
        drop(table);
        let task = connection.run(self.clone(), stream).map(drop);
        self.spawn.spawn("tcp connection", Box::pin(task));
    }

    /// Adds a connection to the table. `bound` is its local socket address.
    fn insert_connection(
        &self,
        table: &mut Table,
        peer: Peer,
        bound: SocketAddr,
        auth: RemoteAuth,
        is_dialled: bool,
    ) -> Arc<Connection> {
        let peer = Peer {
            connection: table.next_id(),
            ..peer
        };
        let connection = Arc::new(Connection::new(
            peer,
            bound,
            auth,
            self.clock.now(),
            is_dialled,
        ));
        table.insert(connection.clone(), is_dialled);
        connection
    }

    /// Opens a connection and sends its queued messages. If the peer refuses us for lack of a client certificate,
    /// retries with the node's.
    async fn open(self: Arc<Shared>, key: DialKey) {
        let Some(mut refusal) = self.connect(&key, &key.certificate).await else {
            return;
        };
        if is_alert(&refusal.error)
            && let Some(tls) = &self.tls
            && tls.withholds(&key.certificate)
        {
            match lock(&self.dialling).entry(key.clone()) {
                Entry::Vacant(entry) => entry.insert(refusal.messages),
                // A later message has begun another connection.
                Entry::Occupied(mut entry) => {
                    for message in refusal.messages.into_iter().rev() {
                        entry.get_mut().push_front(message);
                    }
                    return;
                }
            };
            let Some(again) = self.connect(&key, &ClientCertificate::Node).await else {
                return;
            };
            refusal = again;
        }
        self.log_failure(&key, &refusal.error);
        for message in refusal.messages {
            self.sink.unreachable(key.peer(), message);
        }
    }

    /// Opens a connection and serves it until it ends. Returns its queued messages if it was never established.
    async fn connect(
        self: &Arc<Shared>,
        key: &DialKey,
        certificate: &ClientCertificate,
    ) -> Option<Refusal> {
        let opened = self.establish_with_lease(key, certificate).await;
        // The entry is gone if its local address was released meanwhile.
        let messages = lock(&self.dialling).remove(key)?;
        let (stream, auth) = match opened {
            Ok(opened) => opened,
            Err(error) => return Some(Refusal { error, messages }),
        };
        Counters::count(&self.counters.dialled);
        let connection = self.insert_connection(
            &mut lock(&self.table),
            key.peer(),
            stream.local(),
            auth,
            true,
        );
        for message in messages {
            connection.push(self, message);
        }
        connection.run(self.clone(), stream).await
    }

    /// Establishes a connection that may send now. An attempt during which the lease ends proves nothing about the peer,
    /// so it is repeated with the next lease.
    async fn establish_with_lease(
        &self,
        key: &DialKey,
        certificate: &ClientCertificate,
    ) -> io::Result<(Box<dyn Stream>, RemoteAuth)> {
        let give_up = self.clock.now() + LEASE_WAIT_MAX;
        loop {
            let opening = Box::pin(self.establish_with_address(key, certificate, give_up));
            let watch = Box::pin(self.watch_attempt(key.local));
            let opened = match select(opening, watch).await {
                Either::Left((Ok(opened), _)) => Some(opened),
                Either::Left((Err(error), _)) if self.sink.may_send_from(key.local) => {
                    return Err(error);
                }
                Either::Right((AttemptEnd::TimedOut, _)) => {
                    return Err(io::ErrorKind::TimedOut.into());
                }
                Either::Left((Err(_), _)) | Either::Right((AttemptEnd::LeaseEnded, _)) => None,
            };
            // The address may have passed to another node meanwhile.
            self.wait_for_lease(key, give_up).await?;
            if let Some(opened) = opened {
                return Ok(opened);
            }
        }
    }

    /// Establishes a connection as soon as this machine has the local address. A virtual IP leaves with each lease, and
    /// returns a moment after the next has begun.
    async fn establish_with_address(
        &self,
        key: &DialKey,
        certificate: &ClientCertificate,
        give_up: Instant,
    ) -> io::Result<(Box<dyn Stream>, RemoteAuth)> {
        loop {
            match self.establish(key, certificate).await {
                Err(error) if error.kind() == io::ErrorKind::AddrNotAvailable => {}
                result => return result,
            }
            self.spawn.sleep_until(self.clock.now() + SEND_PAUSE).await;
            self.wait_for_lease(key, give_up).await?;
        }
    }

    /// Completes when an attempt to connect from `local` is to be abandoned.
    async fn watch_attempt(&self, local: SocketAddr) -> AttemptEnd {
        let deadline = self.clock.now() + self.limits.dial;
        while self.clock.now() < deadline {
            let due = deadline.min(self.clock.now() + LEASE_CHECK_INTERVAL);
            self.spawn.sleep_until(due).await;
            if !self.sink.may_send_from(local) {
                return AttemptEnd::LeaseEnded;
            }
        }
        AttemptEnd::TimedOut
    }

    /// Waits until the local address of a dial may send. Fails at `give_up`, or when that address is released.
    async fn wait_for_lease(&self, key: &DialKey, give_up: Instant) -> io::Result<()> {
        loop {
            let is_wanted = lock(&self.dialling).contains_key(key);
            if !is_wanted {
                return Err(io::ErrorKind::ConnectionAborted.into());
            }
            if self.sink.may_send_from(key.local) {
                return Ok(());
            }
            if self.clock.now() >= give_up {
                return Err(io::ErrorKind::TimedOut.into());
            }
            self.spawn.sleep_until(self.clock.now() + SEND_PAUSE).await;
        }
    }

    /// Connects, and performs the TLS handshake if there is one.
    async fn establish(
        &self,
        key: &DialKey,
        certificate: &ClientCertificate,
    ) -> io::Result<(Box<dyn Stream>, RemoteAuth)> {
        let stream = self.network.dial(key.local, key.remote).await?;
        let Some(names) = &key.names else {
            return Ok((stream, RemoteAuth::Address));
        };
        let tls = self
            .tls
            .as_ref()
            .ok_or_else(|| io::Error::other("[sip.tls] is not set"))?;
        let (stream, peer_certificate) = tls.connect(stream, names, certificate).await?;
        Ok((
            stream,
            RemoteAuth::Outbound(peer_certificate, key.certificate.clone()),
        ))
    }

    /// Logs why a connection can't be opened, as a rate-limited warning if an operator must act.
    fn log_failure(&self, key: &DialKey, error: &io::Error) {
        let remote = key.remote;
        let (Some(names), Some(advice)) = (&key.names, advice(error)) else {
            tracing::debug!(%remote, %error, "cannot connect");
            return;
        };
        Counters::count(&self.counters.handshakes_failed);
        let now = self.clock.now();
        let mut warned_at = lock(&self.warned_at);
        warned_at.retain(|_, logged_at| now.since(*logged_at) < WARNING_INTERVAL);
        if warned_at.len() < WARNED_PEERS_MAX && !warned_at.contains_key(&remote) {
            warned_at.insert(remote, now);
            let called = names.describe();
            tracing::warn!(
                "no TLS with {remote}, called {called}: {error}; {advice}. It counts as unreachable"
            );
        }
    }

    async fn sweep(self: Arc<Shared>) {
        loop {
            self.spawn
                .sleep_until(self.clock.now() + SWEEP_INTERVAL)
                .await;
            let now = self.clock.now();
            let all = lock(&self.table).all();
            for connection in all {
                if connection.has_lingered(now, &self.limits) {
                    connection.close();
                } else if connection.is_overdue(now, &self.limits) {
                    Counters::count(&self.counters.timed_out);
                    connection.close();
                }
            }
        }
    }
}
