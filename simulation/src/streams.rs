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

use crate::deployment::is_server;
use crate::fault::Kind;
use crate::life::Life;
use crate::network::{Hop, InTransit, Wire, lock, wake};
use crate::plan::node_at;
use crate::sip_text::{SipText, Start, message_start};

/// Connections that wait to be accepted.
#[derive(Default)]
pub(crate) struct Backlog {
    streams: VecDeque<(Arc<Mutex<Line>>, SocketAddr, SocketAddr)>,
    waker: Option<Waker>,
    /// Whether further attempts get no response.
    ignores_attempts: bool,
}

/// A connection: both its directions.
pub(crate) struct Line {
    serial: u64,
    /// The node at one of its ends.
    node: u64,
    /// The addresses of the dialling and the accepting end.
    ends: [SocketAddr; 2],
    /// Towards each of them.
    pipes: [Pipe; 2],
    /// Its fault state.
    state: State,
    /// Which of its ends know that it is over.
    broken: [bool; 2],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Intact,
    /// Half-open: nothing arrives, and no error is raised. Holds the time of the first dropped bytes.
    Silent(Option<Instant>),
    /// The node's end is gone, and no FIN has left. The machine that has its address resets the next segment.
    Orphaned(LostConnection),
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

/// Bytes of a stream on their way to one side, or with `None` its end.
pub(crate) struct Segment {
    line: Arc<Mutex<Line>>,
    side: usize,
    bytes: Option<Bytes>,
}

impl Segment {
    /// The node whose link it crosses.
    pub(crate) fn node(&self) -> u64 {
        lock(&self.line).node
    }

    /// Whether its sender still has the connection and its address.
    pub(crate) fn is_retransmitted(&self) -> bool {
        lock(&self.line).state == State::Intact
    }

    /// Records that it waits for a dead link, and may never arrive.
    pub(crate) fn note_delay(&self, wire: &Wire) {
        wire.effects.count(Kind::DeadLink);
        lock(&self.line).harm(wire);
        if let Some(number) = self
            .bytes
            .as_ref()
            .and_then(|bytes| SipText::read(bytes)?.number)
        {
            wire.effects.lose(number);
        }
    }

    pub(crate) fn deliver(self, wire: &Wire) {
        match &self.bytes {
            Some(bytes) => wire.piece(&self.line, self.side, bytes),
            None => wire.piece_end(&self.line, self.side),
        }
    }
}

/// All connections of a world.
#[derive(Default)]
pub(crate) struct Lines {
    made: u64,
    all: Vec<Weak<Mutex<Line>>>,
    /// The call and connection of each pending request, by Call-ID, CSeq and method.
    asked: BTreeMap<(String, u32, String), (u32, u64)>,
}

impl Line {
    /// Resets the connection: reads and writes fail at both ends.
    fn breaks(&mut self, wire: &Wire) {
        wire.effects.broke(self.serial);
        self.state = State::Broken;
        self.broken = [true; 2];
        for pipe in &mut self.pipes {
            wake(&mut pipe.waker);
        }
    }

    /// Makes it half-open: one end has lost it, and the other's bytes are silently dropped.
    fn make_half_open(&mut self, wire: &Wire, lost: usize) {
        wire.effects.broke(self.serial);
        self.state = State::Silent(None);
        self.broken[lost] = true;
        wake(&mut self.pipes[lost].waker);
    }

    /// Marks the calls with requests pending on it as interrupted.
    fn harm(&self, wire: &Wire) {
        let lost = lock(&wire.lines).lost(self.serial);
        for number in lost {
            wire.effects.interrupt(number);
        }
    }

    fn touches(&self, peer: Option<IpAddr>) -> bool {
        peer.is_none_or(|peer| self.ends.iter().any(|end| end.ip() == peer))
    }
}

impl Wire {
    /// Dials from one address to another.
    pub(crate) fn dial_stream(
        self: Arc<Wire>,
        life: Arc<Life>,
        from: SocketAddr,
        to: SocketAddr,
    ) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            // A node's own address is its own, and a guarded one is its holder's.
            let another = node_at(from.ip()).is_some() && !self.is_at_home(&life, from.ip());
            if another || !self.guards.has(life.node(), from.ip()) {
                return Err(io::ErrorKind::AddrNotAvailable.into());
            }
            let Some((source, destination)) = self.route(from, to) else {
                self.clock
                    .sleep_until(self.clock.now() + SYN_AGAIN * 31)
                    .await;
                return Err(io::ErrorKind::TimedOut.into());
            };
            let mut again = SYN_AGAIN;
            let (acceptor, backlog) = loop {
                self.clock.sleep_until(self.arrival()).await;
                let listener = self.listener(destination);
                let is_ignored = self.has_dead_link(life.node())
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
                if (node_at(to.ip()).is_some() && !is_ignored) || again > SYN_AGAIN * 16 {
                    self.effects.refuse(self.clock.now(), from.ip());
                    return Err(io::ErrorKind::ConnectionRefused.into());
                }
                self.clock.sleep_until(self.clock.now() + again).await;
                again *= 2;
            };
            let line = lock(&self.lines).add(from, to, acceptor.max(life.node()));
            let near = MemoryStream {
                line: line.clone(),
                side: 0,
                local: from,
                remote: to,
                wire: self,
                life,
                read_at: None,
            };
            let mut backlog = lock(&backlog);
            backlog.streams.push_back((line, destination, source));
            wake(&mut backlog.waker);
            Ok(Box::new(near) as Box<dyn Stream>)
        })
    }

    /// Every stream of a peer, or all, breaks or falls silent; gives how many did.
    pub(crate) fn break_streams(&self, kind: Kind, peer: Option<IpAddr>) -> usize {
        let lines = lock(&self.lines).living();
        let hit = lines.iter().filter(|line| {
            let mut line = lock(line);
            if !line.touches(peer) || line.state != State::Intact {
                return false;
            }
            line.harm(self);
            if kind == Kind::TcpReset {
                line.breaks(self);
            } else {
                let peers = usize::from(is_server(line.ends[0].ip()));
                line.make_half_open(self, peers);
            }
            true
        });
        hit.count()
    }

    /// A node provokes resets of connections. That reaches those whose other end is gone.
    pub(crate) fn reset_streams(self: &Arc<Wire>, life: &Life, connections: &[LostConnection]) {
        let lines = lock(&self.lines).living();
        for line in lines {
            let State::Orphaned(lost) = lock(&line).state else {
                continue;
            };
            if connections.contains(&lost)
                && !life.is_over()
                && self.guards.has(life.node(), lost.local.ip())
            {
                self.reset_when_held(self.arrival(), Arc::downgrade(&line));
            }
        }
    }

    /// Resets an orphaned connection at the first retransmission that a machine with its address receives.
    fn reset_when_held(self: &Arc<Wire>, at: Instant, line: Weak<Mutex<Line>>) {
        let wire = Arc::downgrade(self);
        let retransmit = move || {
            let (Some(wire), Some(shared)) = (wire.upgrade(), line.upgrade()) else {
                return;
            };
            let mut orphan = lock(&shared);
            let State::Orphaned(lost) = orphan.state else {
                return;
            };
            if wire.guards.receiver_of(lost.local.ip()) == Some(None) {
                wire.reset_when_held(at + RETRANSMISSION, line);
            } else {
                orphan.breaks(&wire);
            }
        };
        self.schedule(at, Box::new(retransmit));
    }

    /// A piece of a stream arrives.
    fn piece(&self, line: &Mutex<Line>, side: usize, bytes: &[u8]) {
        let mut line = lock(line);
        // Bytes that a node sent before it lost its address still arrive.
        let is_for_peer =
            matches!(line.state, State::Orphaned(lost) if lost.is_inbound == (side == 0));
        if line.state != State::Intact && !is_for_peer {
            if let Some(number) = SipText::read(bytes).and_then(|message| message.number) {
                self.effects.lose(number);
            }
            return;
        }
        if let Some(message) = SipText::read(bytes) {
            lock(&self.lines).passes(&message, line.serial);
        }
        let pipe = &mut line.pipes[side];
        pipe.bytes.extend(bytes);
        wake(&mut pipe.waker);
    }

    /// Delivers the end of the stream from the other side.
    fn piece_end(&self, line: &Mutex<Line>, side: usize) {
        let mut line = lock(line);
        if line.state == State::Intact {
            line.harm(self);
            let pipe = &mut line.pipes[side];
            pipe.ended = true;
            wake(&mut pipe.waker);
        }
    }
}

impl Lines {
    fn add(&mut self, from: SocketAddr, to: SocketAddr, node: u64) -> Arc<Mutex<Line>> {
        self.made += 1;
        let pipes = <[Pipe; 2]>::default();
        let state = State::Intact;
        let broken = [false; 2];
        let line = Line {
            serial: self.made,
            node,
            ends: [from, to],
            pipes,
            state,
            broken,
        };
        let line = Arc::new(Mutex::new(line));
        self.all.push(Arc::downgrade(&line));
        line
    }

    fn living(&mut self) -> Vec<Arc<Mutex<Line>>> {
        self.all.retain(|line| line.strong_count() > 0);
        self.all.iter().filter_map(Weak::upgrade).collect()
    }

    /// Tracks a delivered message: a request is pending until its response, an INVITE until its ACK.
    fn passes(&mut self, message: &SipText<'_>, serial: u64) {
        let Some(number) = message.number else { return };
        let (cseq, method) = message.cseq;
        let key = |method: &str| (message.call_id.to_owned(), cseq, method.to_owned());
        match message.start {
            Start::Request("ACK") => {
                self.asked.remove(&key("INVITE"));
            }
            Start::Request(_) => {
                self.asked.insert(key(method), (number, serial));
            }
            Start::Response(200..) if method != "INVITE" => {
                self.asked.remove(&key(method));
            }
            Start::Response(_) => {}
        }
    }

    /// The calls with requests pending on a lost connection.
    fn lost(&mut self, serial: u64) -> Vec<u32> {
        let lost = self
            .asked
            .values()
            .filter(|(_, on)| *on == serial)
            .map(|(number, _)| *number)
            .collect();
        self.asked.retain(|_, (_, on)| *on != serial);
        lost
    }
}

/// One end of a connection.
struct MemoryStream {
    line: Arc<Mutex<Line>>,
    /// Whether it dialled, 0, or accepted, 1.
    side: usize,
    local: SocketAddr,
    remote: SocketAddr,
    wire: Arc<Wire>,
    life: Arc<Life>,
    /// When something came last that this end has read.
    read_at: Option<Instant>,
}

impl MemoryStream {
    fn launch(&self, line: &mut Line, bytes: Option<Bytes>) {
        let cargo = InTransit::Segment(Segment {
            line: self.line.clone(),
            side: 1 - self.side,
            bytes,
        });
        let pipe = &mut line.pipes[1 - self.side];
        pipe.last = self.wire.launch(pipe.last + Duration::from_nanos(1), cargo);
    }

    /// Whether this end is that of a node which lives and has the address.
    fn holds(&self) -> bool {
        self.life.node() != 0
            && !self.life.is_over()
            && self.wire.guards.has(self.life.node(), self.local.ip())
            && self.wire.is_at_home(&self.life, self.local.ip())
    }

    /// The node has closed a peer's connection for what came on it, unless it gives up the address, too.
    fn blame(&self) {
        let life = self.life.clone();
        let wire = self.wire.clone();
        let local = self.local.ip();
        let remote = self.remote;
        let judge = move || {
            if !life.is_over() && wire.guards.has(life.node(), local) {
                wire.effects.shut(remote);
            }
        };
        self.wire
            .schedule(self.wire.clock.now() + GIVES_UP, Box::new(judge));
    }

    /// Whether this end knows that it is over.
    fn is_over(&self, line: &Line) -> bool {
        line.broken[self.side]
    }

    /// Records dropped bytes. A kernel gives up a connection whose bytes stay unacknowledged.
    fn record_dropped(&self, line: &mut Line, bytes: &[u8]) {
        let message = SipText::read(bytes);
        let number = message.as_ref().and_then(|message| message.number);
        if let Some(number) = number {
            self.wire.effects.lose(number);
            if self.life.node() == 0
                && message.is_some_and(|message| message.start == Start::Request("BYE"))
            {
                self.wire.effects.lose_bye(number);
            }
        }
        if matches!(line.state, State::Orphaned(_)) {
            self.wire
                .reset_when_held(self.wire.arrival(), Arc::downgrade(&self.line));
            return;
        }
        self.wire.effects.count(Kind::TcpHalfOpen);
        let now = self.wire.clock.now();
        let silent_since = if let State::Silent(Some(since)) = line.state {
            since
        } else {
            now
        };
        if let Some(number) = number
            && self.life.node() != 0
        {
            self.wire.effects.miss(number, silent_since + USER_TIMEOUT);
        }
        if line.state == State::Silent(None) {
            line.state = State::Silent(Some(now));
            let line = Arc::downgrade(&self.line);
            let wire = Arc::downgrade(&self.wire);
            let give_up = move || {
                if let (Some(line), Some(wire)) = (line.upgrade(), wire.upgrade()) {
                    let mut line = lock(&line);
                    line.harm(&wire);
                    line.breaks(&wire);
                }
            };
            self.wire.schedule(now + USER_TIMEOUT, Box::new(give_up));
        }
    }
}

impl Drop for MemoryStream {
    fn drop(&mut self) {
        let line = self.line.clone();
        let mut line = lock(&line);
        // A node closes a connection with bad data as soon as it has read it.
        let has_read = self.read_at == Some(self.wire.clock.now());
        if self.holds() && has_read && line.state == State::Intact && !line.pipes[self.side].ended {
            self.blame();
        }
        // Received but unread bytes are lost with this end.
        line.harm(&self.wire);
        self.wire.effects.broke(line.serial);
        if line.state == State::Intact
            && (!self.wire.guards.has(self.life.node(), self.local.ip())
                || self.wire.has_dead_link(self.life.node()))
            && self.life.node() != 0
        {
            line.state = State::Orphaned(LostConnection {
                local: self.local,
                remote: self.remote,
                is_inbound: self.side == 1,
            });
            return;
        }
        self.launch(&mut line, None);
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
        let line = self.line.clone();
        let mut line = lock(&line);
        if self.is_over(&line) {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        let pipe = &mut line.pipes[self.side];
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
        let line = self.line.clone();
        let mut line = lock(&line);
        if self.life.is_over() || self.is_over(&line) {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        if !self.wire.guards.has(self.life.node(), self.local.ip()) {
            return Poll::Ready(Err(io::ErrorKind::NetworkUnreachable.into()));
        }
        let mut written = std::mem::take(&mut line.pipes[1 - self.side].partial);
        written.extend_from_slice(bytes);
        let mut written = Bytes::from(written);
        while let Some(length) = tls_record(&written).or_else(|| message_start(&written)) {
            let piece = written.split_to(length);
            let serial = line.serial;
            let way = Hop {
                from: self.local,
                to: self.remote,
                line: Some(serial),
            };
            self.wire.note_stream_message(&self.life, way, &piece);
            if line.state == State::Intact {
                self.launch(&mut line, Some(piece));
            } else {
                self.record_dropped(&mut line, &piece);
            }
        }
        line.pipes[1 - self.side].partial = written.to_vec();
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
    pub(crate) life: Arc<Life>,
}

impl Drop for MemoryListener {
    fn drop(&mut self) {
        self.wire.unlisten(self.at, self.number);
    }
}

impl Listener for MemoryListener {
    fn local(&self) -> SocketAddr {
        self.at
    }

    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Box<dyn Stream>>> {
        let mut backlog = lock(&self.backlog);
        match backlog.streams.pop_front() {
            Some((line, local, remote)) => {
                let wire = self.wire.clone();
                let life = self.life.clone();
                Poll::Ready(Ok(Box::new(MemoryStream {
                    line,
                    side: 1,
                    local,
                    remote,
                    wire,
                    life,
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
const SYN_AGAIN: Duration = Duration::from_secs(1);
/// The interval at which a peer retransmits a segment.
const RETRANSMISSION: Duration = Duration::from_millis(400);
/// Within this time a node that closes the connections of a home has given up its address.
const GIVES_UP: Duration = Duration::from_secs(1);
/// As in production: unacknowledged bytes end a connection after this long.
const USER_TIMEOUT: Duration = Duration::from_secs(20);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{World, plan};

    /// RFC 6298 §5.5: the SYN is sent at 0, 1 and 3 s.
    #[tokio::test(start_paused = true)]
    async fn a_syn_to_a_floating_address_is_repeated_until_it_has_a_listener() {
        let world = World::new(1);
        let to = plan::sip_of(plan::home(0));
        let dialled = tokio::spawn(world.wire.clone().dial_stream(
            Life::of_peers(),
            plan::caller(0),
            to,
        ));
        tokio::time::sleep(Duration::from_secs(2)).await;
        let _listener = world.peers().network.listen(to).expect("a free address");
        assert!(dialled.await.expect("no panic").is_ok());
        assert_eq!(world.clock.now().since(Instant::ZERO).as_secs(), 3);
    }
}
