//! Streams in memory. They are ordered and lossless while they last, but may be reset or become half-open. Then the
//! bytes in flight are lost, and pending requests get no response.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::Bytes;
use env::{BoxFuture, Clock as _, Listener, LostConnection, Stream};
use machine::Instant;
use machine::museum::planted;

use crate::world::deployment::is_server;
use crate::world::fault::{Exception, Kind};
use crate::world::network::{Hop, InTransit, Wire, lock, wake};
use crate::world::plan::node_at;
use crate::world::process::Process;
use crate::world::sip_text::{SipText, Start, message_length};

/// Connections that wait to be accepted.
#[derive(Default)]
pub(crate) struct Backlog {
    streams: VecDeque<(Arc<Mutex<Connection>>, SocketAddr, SocketAddr)>,
    waker: Option<Waker>,
    /// Whether further attempts get no response.
    ignores_attempts: bool,
}

/// A connection with both its directions.
pub(crate) struct Connection {
    serial: u64,
    /// The node at one of its ends.
    node: u64,
    /// The connection as that node knows it, which may be behind NAT.
    at_node: LostConnection,
    /// The addresses of the dialling and the accepting end.
    ends: [SocketAddr; 2],
    /// The direction towards each end.
    pipes: [Pipe; 2],
    /// Its fault state.
    state: State,
    /// Which of its ends know that it is over.
    broken: [bool; 2],
    opened_at: Instant,
    /// When its node's end vanished, if that was before the node had to record it.
    orphaned_young_at: Option<Instant>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Intact,
    /// Half-open: nothing arrives, and no error is raised. Holds the time of the first dropped bytes.
    Silent(Option<Instant>),
    /// The node's end is gone, and no FIN has left. The machine that has its address resets the next segment.
    Orphaned,
    Broken,
}

/// One direction of a stream.
#[derive(Default)]
struct Pipe {
    bytes: VecDeque<u8>,
    ended: bool,
    waker: Option<Waker>,
    /// When the last piece arrives: a stream keeps its order.
    last: Instant,
    /// Written bytes that are not yet a complete message.
    partial: Vec<u8>,
}

/// Bytes in transit to one side; `None` is the FIN.
pub(crate) struct Segment {
    connection: Arc<Mutex<Connection>>,
    side: usize,
    bytes: Option<Bytes>,
}

impl Segment {
    /// The node whose link it crosses.
    pub(crate) fn node(&self) -> u64 {
        lock(&self.connection).node
    }

    /// Whether its sender still has the connection and its address.
    pub(crate) fn is_retransmitted(&self) -> bool {
        lock(&self.connection).state == State::Intact
    }

    /// Records that it waits for a dead link, and may never arrive.
    pub(crate) fn note_delay(&self, wire: &Wire) {
        wire.effects.count(Kind::DeadLink);
        lock(&self.connection).interrupt_calls(wire);
        if let Some(bytes) = &self.bytes {
            wire.lose_with_connection(bytes);
        }
    }

    pub(crate) fn deliver(self, wire: &Wire) {
        match &self.bytes {
            Some(bytes) => wire.deliver_bytes(&self.connection, self.side, bytes),
            None => wire.deliver_fin(&self.connection, self.side),
        }
    }
}

/// All connections of a world.
#[derive(Default)]
pub(crate) struct Connections {
    made: u64,
    all: Vec<Weak<Mutex<Connection>>>,
    /// The call and connection of each pending request, by Call-ID, CSeq and method.
    pending: BTreeMap<(String, u32, String), (u32, u64)>,
}

impl Connection {
    /// Resets the connection: reads and writes fail at both ends.
    fn reset(&mut self, wire: &Wire) {
        wire.effects.record_disconnect(self.serial);
        self.state = State::Broken;
        self.broken = [true; 2];
        for pipe in &mut self.pipes {
            wake(&mut pipe.waker);
        }
    }

    /// Makes it half-open: one end has lost it, and the other's bytes are silently dropped.
    fn make_half_open(&mut self, wire: &Wire, lost: usize) {
        wire.effects.record_disconnect(self.serial);
        self.state = State::Silent(None);
        self.broken[lost] = true;
        wake(&mut self.pipes[lost].waker);
    }

    /// Marks the calls with requests pending on it as interrupted.
    fn interrupt_calls(&self, wire: &Wire) {
        let lost = lock(&wire.connections).lost(self.serial);
        for (number, method) in lost {
            wire.effects
                .lose(wire.clock.now(), number, &method, Exception::ConnectionLost);
        }
    }

    fn has_peer(&self, peer: Option<IpAddr>) -> bool {
        peer.is_none_or(|peer| self.ends.iter().any(|end| end.ip() == peer))
    }
}

impl Wire {
    /// Dials from one address to another.
    pub(crate) fn dial_stream(
        self: Arc<Wire>,
        process: Arc<Process>,
        from: SocketAddr,
        to: SocketAddr,
    ) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            // A node can dial only from its own address, or from a guarded one that it holds.
            let is_foreign =
                node_at(from.ip()).is_some() && !self.owns_address(&process, from.ip());
            if is_foreign || !self.guards.has(process.node(), from.ip()) {
                return Err(io::ErrorKind::AddrNotAvailable.into());
            }
            let Some((source, destination)) = self.route(from, to) else {
                self.clock
                    .sleep_until(self.clock.now() + SYN_TIMEOUT * 31)
                    .await;
                return Err(io::ErrorKind::TimedOut.into());
            };
            let mut syn_timeout = SYN_TIMEOUT;
            let (acceptor, backlog) = loop {
                self.clock.sleep_until(self.arrival()).await;
                let listener = self.listener(destination);
                let is_ignored = self.has_dead_link(process.node())
                    || listener.as_ref().is_some_and(|(node, backlog)| {
                        lock(backlog).ignores_attempts || self.has_dead_link(*node)
                    });
                if let Some(listener) = listener
                    && !is_ignored
                {
                    break listener;
                }
                if planted("unheld-address-refuses") {
                    return Err(io::ErrorKind::ConnectionRefused.into());
                }
                // A node's own address refuses the connection. An unheld floating address is silent, so the kernel
                // resends the SYN after 1, 2, 4, 8 and 16 s (RFC 6298 §2, §5.5).
                if (node_at(to.ip()).is_some() && !is_ignored) || syn_timeout > SYN_TIMEOUT * 16 {
                    self.effects.refuse(self.clock.now(), from.ip());
                    return Err(io::ErrorKind::ConnectionRefused.into());
                }
                self.clock.sleep_until(self.clock.now() + syn_timeout).await;
                syn_timeout *= 2;
            };
            let is_inbound = acceptor > process.node();
            let (node, local, remote) = if is_inbound {
                (acceptor, destination, source)
            } else {
                (process.node(), from, to)
            };
            let at_node = LostConnection {
                local,
                remote,
                is_inbound,
            };
            let connection =
                lock(&self.connections).add(self.clock.now(), [from, to], node, at_node);
            let near = MemoryStream {
                connection: connection.clone(),
                side: 0,
                local: from,
                remote: to,
                wire: self,
                process,
                read_at: None,
            };
            let mut backlog = lock(&backlog);
            backlog.streams.push_back((connection, destination, source));
            wake(&mut backlog.waker);
            Ok(Box::new(near) as Box<dyn Stream>)
        })
    }

    /// Resets a peer's connections, or all, or makes them half-open. Returns their number.
    pub(crate) fn break_streams(&self, kind: Kind, peer: Option<IpAddr>) -> usize {
        let connections = lock(&self.connections).live();
        let mut broken = 0;
        for connection in &connections {
            let mut connection = lock(connection);
            if !connection.has_peer(peer) || connection.state != State::Intact {
                continue;
            }
            connection.interrupt_calls(self);
            if kind == Kind::TcpReset {
                connection.reset(self);
            } else {
                let peer_side = usize::from(is_server(connection.ends[0].ip()));
                connection.make_half_open(self, peer_side);
            }
            broken += 1;
        }
        broken
    }

    /// Resets those of a node's lost connections that no machine with their address has.
    pub(crate) fn reset_streams(
        self: &Arc<Wire>,
        process: &Process,
        lost_connections: &[LostConnection],
    ) {
        let connections = lock(&self.connections).live();
        for shared in connections {
            let mut connection = lock(&shared);
            let lost = connection.at_node;
            if !lost_connections.contains(&lost)
                || process.is_over()
                || !self.guards.has(process.node(), lost.local.ip())
            {
                continue;
            }
            // A paused or isolated node still has its socket, but the peer's challenge ACK goes to the successor.
            if connection.state == State::Intact
                && (!self.guards.has(connection.node, lost.local.ip())
                    || self.guards.receiver_of(lost.local.ip()).is_none()
                        && connection.node != process.node())
            {
                connection.interrupt_calls(self);
                connection.state = State::Orphaned;
            }
            if connection.state == State::Orphaned {
                self.reset_when_held(self.arrival(), Arc::downgrade(&shared));
            }
        }
    }

    /// Resets an orphaned connection at the first retransmission that a machine with its address receives.
    fn reset_when_held(self: &Arc<Wire>, at: Instant, connection: Weak<Mutex<Connection>>) {
        let wire = Arc::downgrade(self);
        let retransmit = move || {
            let (Some(wire), Some(shared)) = (wire.upgrade(), connection.upgrade()) else {
                return;
            };
            let mut orphan = lock(&shared);
            if orphan.state != State::Orphaned {
                return;
            }
            if wire.guards.receiver_of(orphan.at_node.local.ip()) == Some(None) {
                wire.reset_when_held(at + RETRANSMISSION, connection);
            } else {
                orphan.reset(&wire);
            }
        };
        self.schedule(at, Box::new(retransmit));
    }

    /// Records that the message in these bytes may never arrive.
    fn lose_with_connection(&self, bytes: &[u8]) {
        if let Some(message) = SipText::read(bytes)
            && let Some(number) = message.number
        {
            self.effects.lose(
                self.clock.now(),
                number,
                message.cseq.1,
                Exception::ConnectionLost,
            );
        }
    }

    /// Delivers the bytes of a segment.
    fn deliver_bytes(&self, connection: &Mutex<Connection>, side: usize, bytes: &[u8]) {
        let mut connection = lock(connection);
        // Bytes that a node sent before it lost its address still arrive.
        let is_for_peer =
            connection.state == State::Orphaned && connection.at_node.is_inbound == (side == 0);
        if connection.state != State::Intact && !is_for_peer {
            self.lose_with_connection(bytes);
            return;
        }
        if let Some(message) = SipText::read(bytes) {
            lock(&self.connections).track(&message, connection.serial);
        }
        let pipe = &mut connection.pipes[side];
        pipe.bytes.extend(bytes);
        wake(&mut pipe.waker);
    }

    /// Delivers the end of the stream from the other side.
    fn deliver_fin(&self, connection: &Mutex<Connection>, side: usize) {
        let mut connection = lock(connection);
        if connection.state == State::Intact {
            connection.interrupt_calls(self);
            let pipe = &mut connection.pipes[side];
            pipe.ended = true;
            wake(&mut pipe.waker);
        }
    }
}

impl Connections {
    fn add(
        &mut self,
        now: Instant,
        ends: [SocketAddr; 2],
        node: u64,
        at_node: LostConnection,
    ) -> Arc<Mutex<Connection>> {
        self.made += 1;
        let pipes = <[Pipe; 2]>::default();
        let state = State::Intact;
        let broken = [false; 2];
        let connection = Connection {
            serial: self.made,
            node,
            at_node,
            ends,
            pipes,
            state,
            broken,
            opened_at: now,
            orphaned_young_at: None,
        };
        let connection = Arc::new(Mutex::new(connection));
        self.all.push(Arc::downgrade(&connection));
        connection
    }

    fn live(&mut self) -> Vec<Arc<Mutex<Connection>>> {
        self.all.retain(|connection| connection.strong_count() > 0);
        self.all.iter().filter_map(Weak::upgrade).collect()
    }

    /// Tracks a delivered message: a request is pending until its response, an INVITE until its ACK.
    fn track(&mut self, message: &SipText<'_>, serial: u64) {
        let Some(number) = message.number else { return };
        let (cseq, method) = message.cseq;
        let key = |method: &str| (message.call_id.to_owned(), cseq, method.to_owned());
        match message.start {
            Start::Request("ACK") => {
                self.pending.remove(&key("INVITE"));
            }
            Start::Request(_) => {
                self.pending.insert(key(method), (number, serial));
            }
            Start::Response(200..) if method != "INVITE" => {
                self.pending.remove(&key(method));
            }
            Start::Response(_) => {}
        }
    }

    /// The calls with requests pending on a lost connection.
    fn lost(&mut self, serial: u64) -> Vec<(u32, String)> {
        let lost = self
            .pending
            .iter()
            .filter(|(_, (_, on))| *on == serial)
            .map(|((.., method), (number, _))| (*number, method.clone()))
            .collect();
        self.pending.retain(|_, (_, on)| *on != serial);
        lost
    }
}

/// One end of a connection.
struct MemoryStream {
    connection: Arc<Mutex<Connection>>,
    /// Whether it dialled, 0, or accepted, 1.
    side: usize,
    local: SocketAddr,
    remote: SocketAddr,
    wire: Arc<Wire>,
    process: Arc<Process>,
    /// The time of the last read.
    read_at: Option<Instant>,
}

impl MemoryStream {
    fn launch(&self, connection: &mut Connection, bytes: Option<Bytes>) {
        let segment = InTransit::Segment(Segment {
            connection: self.connection.clone(),
            side: 1 - self.side,
            bytes,
        });
        let pipe = &mut connection.pipes[1 - self.side];
        pipe.last = self
            .wire
            .launch(pipe.last + Duration::from_nanos(1), segment);
    }

    /// Records that the node closed a peer's connection because of its data, unless the node also releases the address.
    fn record_close_for_data(&self) {
        let process = self.process.clone();
        let wire = self.wire.clone();
        let local = self.local.ip();
        let remote = self.remote;
        let judge = move || {
            if wire.is_held_by_node(&process, local) {
                wire.effects.record_close_for_data(remote);
            }
        };
        self.wire
            .schedule(self.wire.clock.now() + RELEASE_WITHIN, Box::new(judge));
    }

    /// Whether this end knows that it is over.
    fn is_over(&self, connection: &Connection) -> bool {
        connection.broken[self.side]
    }

    /// Records the loss of a message that this end has written.
    fn record_lost(&self, connection: &Connection, bytes: &[u8]) {
        let message = SipText::read(bytes);
        let number = message.as_ref().and_then(|message| message.number);
        self.wire.lose_with_connection(bytes);
        let is_bye = message.is_some_and(|message| message.start == Start::Request("BYE"));
        if is_bye
            && self.process.node() == 0
            && let Some(number) = number
        {
            self.wire.effects.lose_bye(number);
            if let Some(at) = connection.orphaned_young_at
                && self.wire.clock.now().since(at) > PROBED_WITHIN
            {
                self.wire.effects.lose_bye_unnoticed(number);
            }
        }
    }

    /// Records dropped bytes. A kernel gives up a connection whose bytes stay unacknowledged.
    fn record_dropped(&self, connection: &mut Connection, bytes: &[u8]) {
        self.record_lost(connection, bytes);
        let number = SipText::read(bytes).and_then(|message| message.number);
        if connection.state == State::Orphaned {
            self.wire
                .reset_when_held(self.wire.arrival(), Arc::downgrade(&self.connection));
            return;
        }
        self.wire.effects.count(Kind::TcpHalfOpen);
        let now = self.wire.clock.now();
        let silent_since = if let State::Silent(Some(since)) = connection.state {
            since
        } else {
            now
        };
        if let Some(number) = number
            && self.process.node() != 0
        {
            self.wire
                .effects
                .record_silent_loss(number, silent_since + USER_TIMEOUT);
        }
        if connection.state == State::Silent(None) {
            connection.state = State::Silent(Some(now));
            let connection = Arc::downgrade(&self.connection);
            let wire = Arc::downgrade(&self.wire);
            let give_up = move || {
                if let (Some(connection), Some(wire)) = (connection.upgrade(), wire.upgrade()) {
                    let mut connection = lock(&connection);
                    connection.interrupt_calls(&wire);
                    connection.reset(&wire);
                }
            };
            self.wire.schedule(now + USER_TIMEOUT, Box::new(give_up));
        }
    }
}

impl Drop for MemoryStream {
    fn drop(&mut self) {
        let connection = self.connection.clone();
        let mut connection = lock(&connection);
        // A node closes a connection with bad data as soon as it has read it.
        let has_read = self.read_at == Some(self.wire.clock.now());
        if self.wire.is_held_by_node(&self.process, self.local.ip())
            && has_read
            && connection.state == State::Intact
            && !connection.pipes[self.side].ended
        {
            self.record_close_for_data();
        }
        // Received but unread bytes are lost with this end.
        connection.interrupt_calls(&self.wire);
        self.wire.effects.record_disconnect(connection.serial);
        if connection.state == State::Intact
            && (!self.wire.guards.has(self.process.node(), self.local.ip())
                || self.wire.has_dead_link(self.process.node()))
            && self.process.node() != 0
        {
            connection.state = State::Orphaned;
            let now = self.wire.clock.now();
            // A node that is cut off drops its connections only when it learns of its successor.
            let failed_at = self.wire.effects.unavailability_at(now).start;
            let is_failed = self
                .wire
                .effects
                .was_unavailable_at(self.process.node(), now);
            let vanished_at = if is_failed { failed_at } else { now };
            if vanished_at.since(connection.opened_at) < RECORDED_WITHIN {
                connection.orphaned_young_at = Some(now);
            }
            return;
        }
        self.launch(&mut connection, None);
    }
}

impl Stream for MemoryStream {
    fn local(&self) -> SocketAddr {
        self.local
    }

    fn remote(&self) -> SocketAddr {
        self.remote
    }

    fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        into: &mut Vec<u8>,
        max: usize,
    ) -> Poll<io::Result<usize>> {
        let connection = self.connection.clone();
        let mut connection = lock(&connection);
        if self.is_over(&connection) {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        let pipe = &mut connection.pipes[self.side];
        if pipe.bytes.is_empty() && !pipe.ended {
            pipe.waker = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let count = pipe.bytes.len().min(max);
        into.extend(pipe.bytes.drain(..count));
        self.read_at = Some(self.wire.clock.now());
        Poll::Ready(Ok(count))
    }

    fn poll_write(&mut self, _cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let connection = self.connection.clone();
        let mut connection = lock(&connection);
        if self.process.is_over() || self.is_over(&connection) {
            // A peer that has not read of the reset yet does not write its message again.
            if self.process.node() == 0 {
                self.record_lost(&connection, bytes);
            }
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        if !self.wire.guards.has(self.process.node(), self.local.ip()) {
            return Poll::Ready(Err(io::ErrorKind::NetworkUnreachable.into()));
        }
        let mut written = std::mem::take(&mut connection.pipes[1 - self.side].partial);
        written.extend_from_slice(bytes);
        let mut written = Bytes::from(written);
        while let Some(length) = tls_record(&written).or_else(|| message_length(&written)) {
            if self.wire.is_past_cut(&self.process) {
                return Poll::Pending;
            }
            let piece = written.split_to(length);
            let serial = connection.serial;
            let hop = Hop {
                from: self.local,
                to: self.remote,
                connection: Some(serial),
            };
            self.wire.note_sent(&self.process, hop, &piece);
            if connection.state == State::Intact {
                self.launch(&mut connection, Some(piece));
            } else {
                self.record_dropped(&mut connection, &piece);
            }
        }
        connection.pipes[1 - self.side].partial = written.to_vec();
        Poll::Ready(Ok(bytes.len()))
    }
}

/// The length of the TLS record at the start of these bytes (RFC 8446 §5.1). TLS writes whole records.
fn tls_record(bytes: &[u8]) -> Option<usize> {
    let [20..=23, 3, _, high, low, ..] = *bytes else {
        return None;
    };
    Some(
        bytes
            .len()
            .min(5 + usize::from(u16::from_be_bytes([high, low]))),
    )
}

/// A listening socket in memory.
pub(crate) struct MemoryListener {
    pub(crate) at: SocketAddr,
    pub(crate) number: u64,
    pub(crate) backlog: Arc<Mutex<Backlog>>,
    pub(crate) wire: Arc<Wire>,
    pub(crate) process: Arc<Process>,
}

impl Drop for MemoryListener {
    fn drop(&mut self) {
        self.wire.unlisten(self.at, self.number);
        // The kernel ends the connections that were never accepted.
        let mut cx = Context::from_waker(std::task::Waker::noop());
        while let Poll::Ready(connection) = self.poll_accept(&mut cx) {
            drop(connection);
        }
    }
}

impl Listener for MemoryListener {
    fn local(&self) -> SocketAddr {
        self.at
    }

    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Box<dyn Stream>>> {
        let mut backlog = lock(&self.backlog);
        match backlog.streams.pop_front() {
            Some((connection, local, remote)) => {
                let wire = self.wire.clone();
                let process = self.process.clone();
                Poll::Ready(Ok(Box::new(MemoryStream {
                    connection,
                    side: 1,
                    local,
                    remote,
                    wire,
                    process,
                    read_at: None,
                })))
            }
            None => {
                backlog.waker = Some(cx.waker().clone());
                Poll::Pending
            }
        }
    }

    fn ignore_attempts(&mut self) {
        lock(&self.backlog).ignores_attempts = true;
    }
}

/// The initial SYN retransmission timeout.
const SYN_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval at which a peer retransmits a segment.
const RETRANSMISSION: Duration = Duration::from_millis(400);
/// Within this time a node that closes the connections of a home has given up its address.
const RELEASE_WITHIN: Duration = Duration::from_secs(1);
/// A node records its connections every 250 ms, and needs a commit for that.
const RECORDED_WITHIN: Duration = Duration::from_millis(350);
/// A successor's probes find a BYE that is lost in this time after a node's failure.
const PROBED_WITHIN: Duration = Duration::from_secs(2);
/// As in production: unacknowledged bytes end a connection after this long.
const USER_TIMEOUT: Duration = Duration::from_secs(20);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::World;
    use crate::world::plan;

    /// RFC 6298 §5.5: the SYN is sent at 0, 1 and 3 s.
    #[tokio::test(start_paused = true)]
    async fn a_syn_to_a_floating_address_is_repeated_until_it_has_a_listener() {
        let world = World::new(1);
        let to = plan::sip_of(plan::home(0));
        let dialled = tokio::spawn(world.wire.clone().dial_stream(
            Process::of_peers(),
            plan::caller(0),
            to,
        ));
        tokio::time::sleep(Duration::from_secs(2)).await;
        let _listener = world.peers().network.listen(to).expect("a free address");
        assert!(dialled.await.expect("no panic").is_ok());
        assert_eq!(world.clock.now().since(Instant::ZERO).as_secs(), 3);
    }

    #[tokio::test(start_paused = true)]
    async fn a_killed_process_ends_its_backlog_although_its_listener_is_not_dropped() {
        let mut world = World::new(1);
        let network = crate::world::network::MemoryNetwork {
            wire: world.wire.clone(),
            process: Process::new(1, 1),
        };
        let to = plan::sip_of(plan::node(1));
        let _listener = env::Network::listen(&network, to).expect("a free address");
        let dialled = world
            .wire
            .clone()
            .dial_stream(Process::of_peers(), plan::caller(0), to);
        let mut stream = dialled.await.expect("it listens");
        world.kill(&network.process, &crate::world::disk::MemDisk::default());
        let read = std::future::poll_fn(|cx| stream.poll_read(cx, &mut Vec::new(), 1));
        let read = tokio::time::timeout(Duration::from_secs(1), read).await;
        assert!(matches!(read, Ok(Ok(0))));
    }
}
