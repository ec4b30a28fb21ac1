//! One relay thread: it waits, receives a packet, gets the session's verdict and sends.
//!
//! A packet costs one receive, one uncontended lock and one send. Each wake-up reads the clock once for all its
//! packets. A socket whose peer steadily sends and receives at one address is connected to it, which saves the kernel a
//! route look-up per packet. Every packet is still sent to the address in the verdict, and the socket is disconnected
//! when the peer stops sending or the entry changes.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use env::{Clock, RelayId, RelaySide};
use machine::Instant;
use media::{Component, GROWTH_MAX, RelaySession, Verdict};
use rustix::event::{EventfdFlags, epoll, eventfd};
use rustix::net::{RecvFlags, SendFlags, connect, connect_unspec, recv, recvfrom, send, sendto};

use super::sockets::{SocketId, Sockets};
use super::{Shared, SharedSession, lock};

/// The number of sockets that one wake-up serves before it checks the mailbox.
const EVENTS_MAX: usize = 512;
/// A larger datagram is no RTP of ours.
const PACKET_MAX: usize = 8 * 1024;
/// More than this many packets cannot wait on a socket.
const BACKLOG_MAX: usize = 4096;
/// The interval between checks for silence.
const SWEEP: Duration = Duration::from_millis(250);
/// The interval between playback packets.
const PLAYBACK_INTERVAL: Duration = Duration::from_millis(20);
/// The epoll key of the mailbox.
const MAILBOX: u64 = u64::MAX;

/// A request from the control side to a thread.
pub(super) enum Change {
    /// Serve these sockets.
    Add(RelayId, SharedSession, Arc<Sockets>),
    /// The entry changed, so its peers may have other addresses now.
    Disconnect(RelayId),
    /// A playback may have started.
    Play(RelayId),
    /// Serve them no longer.
    Remove(RelayId),
    /// End.
    Stop,
}

/// The control side's end of a thread.
pub(super) struct Shard {
    mailbox: Arc<Mailbox>,
    thread: Option<JoinHandle<()>>,
}

struct Mailbox {
    changes: Mutex<Vec<Change>>,
    /// Whether the thread has already been woken for the pending changes.
    is_notified: AtomicBool,
    wake: OwnedFd,
}

impl Shard {
    pub(super) fn start(name: String, clock: Arc<dyn Clock>, shared: Arc<Shared>) -> io::Result<Shard> {
        let wake = eventfd(0, EventfdFlags::NONBLOCK | EventfdFlags::CLOEXEC)?;
        let poll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        epoll::add(&poll, &wake, epoll::EventData::new_u64(MAILBOX), epoll::EventFlags::IN)?;
        let mailbox =
            Arc::new(Mailbox { changes: Mutex::default(), is_notified: AtomicBool::new(false), wake });
        let mut relay = Worker {
            poll,
            mailbox: Arc::clone(&mailbox),
            shared,
            streams: Vec::new(),
            vacant: Vec::new(),
            index: BTreeMap::new(),
            playing: BTreeSet::new(),
        };
        let thread = std::thread::Builder::new().name(name).spawn(move || relay.run(&*clock))?;
        Ok(Shard { mailbox, thread: Some(thread) })
    }

    pub(super) fn post(&self, change: Change) {
        lock(&self.mailbox.changes).push(change);
        if !self.mailbox.is_notified.swap(true, Ordering::SeqCst) {
            // The counter cannot overflow: it is one at most.
            let _ = rustix::io::write(&self.mailbox.wake, &1_u64.to_ne_bytes());
        }
    }
}

impl Drop for Shard {
    fn drop(&mut self) {
        self.post(Change::Stop);
        if let Some(thread) = self.thread.take() {
            // A thread that panicked is over as well.
            let _ = thread.join();
        }
    }
}

/// A stream as its thread knows it.
struct Stream {
    id: RelayId,
    /// Until its first sweep, the thread that had it before may still disconnect its sockets.
    is_new: bool,
    session: SharedSession,
    sockets: Arc<Sockets>,
    /// The peers that the RTP sockets are connected to.
    ingress: Option<SocketAddr>,
    egress: Option<SocketAddr>,
}

impl Stream {
    /// The only address that this socket receives from, if it is connected.
    fn connected(&self, which: SocketId) -> Option<SocketAddr> {
        match (which.component(), which.side()) {
            (Component::Rtcp, _) => None,
            (Component::Rtp, RelaySide::Ingress) => self.ingress,
            (Component::Rtp, RelaySide::Egress) => self.egress,
        }
    }

    /// Receives one packet without waiting.
    fn receive(&self, which: SocketId, buffer: &mut [u8]) -> rustix::io::Result<(usize, SocketAddr)> {
        // Asking for the true length shows what did not fit.
        let flags = RecvFlags::DONTWAIT | RecvFlags::TRUNC;
        let socket = self.sockets.at(which);
        match self.connected(which) {
            Some(from) => recv(socket, buffer, flags).map(|(_, length)| (length, from)),
            None => {
                let (_, length, from) = recvfrom(socket, buffer, flags)?;
                let from = from.and_then(|from| SocketAddr::try_from(from).ok());
                Ok((length, from.ok_or(rustix::io::Errno::AFNOSUPPORT)?))
            }
        }
    }

    /// Sends a packet. It is lost if the send buffer is full or the destination port is closed, as on a network.
    fn send(&self, which: SocketId, to: SocketAddr, packet: &[u8]) {
        let flags = SendFlags::DONTWAIT | SendFlags::NOSIGNAL;
        let socket = self.sockets.at(which);
        if self.connected(which) == Some(to) {
            // An error can be an ICMP message about an earlier packet, reported once instead of sending.
            let _ = send(socket, packet, flags).or_else(|_| send(socket, packet, flags));
        } else {
            let _ = sendto(socket, packet, flags, &to);
        }
    }

    /// Sends what a session's processor has generated, and hands over what it has for files and streams.
    fn flush(&self, now: Instant, shared: &Shared, session: &mut RelaySession, buffer: &mut [u8]) {
        let is_mute = |side| shared.is_mute(now, self.sockets.ip(side));
        while let Some(it) = session.poll_transmit(now, buffer) {
            if let Some(packet) =
                buffer.get(..it.length).filter(|_| session.is_unleased() || !is_mute(it.side))
            {
                self.send(SocketId::of(it.side, it.component), it.to, packet);
            }
        }
        shared.consumers.deliver(self.id, session, !session.is_unleased() && is_mute(RelaySide::Ingress));
    }

    /// Connects or disconnects a side's RTP socket; true if it is newly connected to `peer`.
    fn set_connected(&mut self, side: RelaySide, peer: Option<SocketAddr>) -> bool {
        let connected = match side {
            RelaySide::Ingress => &mut self.ingress,
            RelaySide::Egress => &mut self.egress,
        };
        if *connected == peer {
            return false;
        }
        let socket = self.sockets.at(SocketId::rtp(side));
        *connected = None;
        match peer {
            Some(peer) => connect(socket, &peer).is_ok(),
            None => {
                let _ = connect_unspec(socket);
                false
            }
        }
    }
}

/// The thread's own side.
struct Worker {
    poll: OwnedFd,
    mailbox: Arc<Mailbox>,
    shared: Arc<Shared>,
    /// A socket's epoll key is its stream's index here, times four, plus its `SocketId`.
    streams: Vec<Option<Stream>>,
    vacant: Vec<usize>,
    index: BTreeMap<RelayId, usize>,
    /// The indices of the streams with a playback or a processor.
    playing: BTreeSet<usize>,
}

impl Worker {
    fn run(&mut self, clock: &dyn Clock) {
        let mut events = Vec::with_capacity(EVENTS_MAX);
        let mut buffer = vec![0; PACKET_MAX + GROWTH_MAX];
        let mut sweep_at = clock.now() + SWEEP;
        let mut play_at = sweep_at;
        loop {
            let next = if self.playing.is_empty() { sweep_at } else { sweep_at.min(play_at) };
            let left = next.since(clock.now());
            let timeout =
                rustix::event::Timespec { tv_sec: 0, tv_nsec: i64::from(left.min(SWEEP).subsec_nanos()) };
            events.clear();
            if epoll::wait(&self.poll, rustix::buffer::spare_capacity(&mut events), Some(&timeout)).is_err() {
                // Only a signal can end the wait; nothing was lost.
                continue;
            }
            let now = clock.now();
            let mut has_changes = false;
            for event in &events {
                match event.data.u64() {
                    MAILBOX => has_changes = true,
                    data => {
                        self.serve(now, data, &mut buffer);
                    }
                }
            }
            if has_changes && !self.apply_changes() {
                return;
            }
            if !self.playing.is_empty() && (now >= play_at || play_at > now + PLAYBACK_INTERVAL) {
                self.play(now, &mut buffer);
                // Keep a fixed rate, unless the thread was stalled.
                let next = play_at + PLAYBACK_INTERVAL;
                play_at = if (now..now + PLAYBACK_INTERVAL).contains(&next) {
                    next
                } else {
                    now + PLAYBACK_INTERVAL
                };
            }
            if now >= sweep_at {
                self.sweep(now, &mut buffer);
                sweep_at = now + SWEEP;
            }
        }
    }

    /// Relays one packet of a socket that has some; false if it had none. A socket with more is served again
    /// in the next round, after all others: a flood on one port takes no other call's turn.
    fn serve(&self, now: Instant, data: u64, buffer: &mut [u8]) -> bool {
        let which = SocketId::from_bits(data);
        let stream = usize::try_from(data >> 2).ok().and_then(|index| self.streams.get(index));
        let Some(Some(stream)) = stream else { return false };
        // An error here is an ICMP message about an earlier packet, or a race: nothing to relay.
        let (room, _) = buffer.split_at_mut(PACKET_MAX);
        let Ok((length, from)) = stream.receive(which, room) else { return false };
        if length > PACKET_MAX {
            return true;
        }
        let mut session = lock(&stream.session);
        let Some(session) = session.as_mut() else { return true };
        let has_rules = session.has_rules();
        if has_rules && which.component() == Component::Rtp && session.knows(which.side(), from.ip()) {
            session.withdraw(&self.shared, which.side());
        }
        let verdict = session.received(now, which.side(), which.component(), from, buffer, length);
        if has_rules {
            session.withdraw_outdated(&self.shared);
        }
        while let Some(event) = session.poll_event() {
            lock(&self.shared.events).push(event);
        }
        if let Some(sound) = &self.shared.sound
            && let Some(copy) = session.poll_captured()
        {
            sound.keep(from, &copy);
        }
        // The lock is held while sending: once an update has returned, nothing goes to the old address.
        if let Verdict::Forward { to, length } = verdict
            && let Some(packet) = buffer.get(..length)
            && (session.is_unleased() || !self.shared.is_mute(now, stream.sockets.ip(which.across().side())))
        {
            stream.send(which.across(), to, packet);
        }
        if session.is_processed() {
            stream.flush(now, &self.shared, session, buffer);
        }
        true
    }

    /// Applies the control side's requests; false if one is to stop.
    fn apply_changes(&mut self) -> bool {
        let mut count = [0; 8];
        let _ = rustix::io::read(&self.mailbox.wake, &mut count);
        // Cleared before the changes are taken, so that a later change wakes the thread again.
        self.mailbox.is_notified.store(false, Ordering::SeqCst);
        let changes = std::mem::take(&mut *lock(&self.mailbox.changes));
        for change in changes {
            match change {
                Change::Add(id, session, sockets) => self.add(id, session, sockets),
                Change::Disconnect(id) => self.disconnect(id),
                Change::Play(id) => self.playing.extend(self.index.get(&id)),
                Change::Remove(id) => self.remove(id),
                Change::Stop => return false,
            }
        }
        true
    }

    fn add(&mut self, id: RelayId, session: SharedSession, sockets: Arc<Sockets>) {
        let index = self.vacant.pop().unwrap_or_else(|| {
            self.streams.push(None);
            self.streams.len() - 1
        });
        let is_timed =
            lock(&session).as_ref().is_some_and(|it| it.is_processed() || it.playback_side().is_some());
        for which in SocketId::ALL {
            let data = epoll::EventData::new_u64((index as u64) << 2 | which.bits());
            // A system out of memory for this leaves a silent stream; the silence is reported.
            let _ = epoll::add(&self.poll, sockets.at(which), data, epoll::EventFlags::IN);
        }
        if let Some(slot) = self.streams.get_mut(index) {
            *slot = Some(Stream { id, is_new: true, session, sockets, ingress: None, egress: None });
        }
        self.index.insert(id, index);
        self.playing.extend(is_timed.then_some(index));
    }

    fn remove(&mut self, id: RelayId) {
        // A new entry may keep these sockets, and expects them unconnected.
        self.disconnect(id);
        let Some(index) = self.index.remove(&id) else { return };
        if let Some(stream) = self.streams.get_mut(index).and_then(Option::take) {
            for which in SocketId::ALL {
                // Not left to the close: the control side may keep the sockets for a new entry.
                let _ = epoll::delete(&self.poll, stream.sockets.at(which));
            }
            self.vacant.push(index);
        }
    }

    fn disconnect(&mut self, id: RelayId) {
        let index = self.index.get(&id).copied();
        if let Some(Some(stream)) = index.and_then(|index| self.streams.get_mut(index)) {
            stream.set_connected(RelaySide::Ingress, None);
            stream.set_connected(RelaySide::Egress, None);
        }
    }

    /// Sends the packets of players and processors that are due.
    fn play(&mut self, now: Instant, buffer: &mut [u8]) {
        let Worker { streams, playing, shared, .. } = self;
        playing.retain(|index| {
            let Some(Some(stream)) = streams.get(*index) else { return false };
            let mut session = lock(&stream.session);
            let Some(session) = session.as_mut() else { return false };
            let side = session.playback_side();
            if let Some(side) = side {
                let is_mute = !session.is_unleased() && !shared.may_play(now, stream.sockets.ip(side));
                // A processor sends whatever the player gives it.
                while let Some((to, length)) = (!is_mute || !session.is_processed())
                    .then(|| session.poll_playback(now, buffer))
                    .flatten()
                {
                    if let Some(packet) = buffer.get(..length).filter(|_| !is_mute) {
                        stream.send(SocketId::rtp(side), to, packet);
                    }
                }
            }
            if session.is_processed() {
                session.tick(now);
                stream.flush(now, shared, session, buffer);
            }
            while let Some(event) = session.poll_event() {
                lock(&shared.events).push(event);
            }
            side.is_some() || session.is_processed()
        });
    }

    /// Lets every session detect silence, and gives steady peers a rule or a connected socket.
    fn sweep(&mut self, now: Instant, buffer: &mut [u8]) {
        self.shared.kernel.get().into_iter().for_each(|it| it.renew(&self.shared));
        for index in 0..self.streams.len() {
            let Some(Some(stream)) = self.streams.get_mut(index) else { continue };
            let is_new = std::mem::take(&mut stream.is_new);
            let steady = match lock(&stream.session).as_mut() {
                None => continue,
                Some(session) => {
                    session.sweep(&self.shared, now);
                    while let Some(event) = session.poll_event() {
                        lock(&self.shared.events).push(event);
                    }
                    [RelaySide::Ingress, RelaySide::Egress].map(|side| {
                        (side, session.steady(now, side).filter(|_| !is_new && !session.has_rule(side)))
                    })
                }
            };
            for (side, peer) in steady {
                self.follow_peer(now, index, side, peer, buffer);
            }
        }
    }

    /// Connects a socket to a steady peer, or disconnects it.
    fn follow_peer(
        &mut self,
        now: Instant,
        index: usize,
        side: RelaySide,
        peer: Option<SocketAddr>,
        buffer: &mut [u8],
    ) {
        let connected = self
            .streams
            .get_mut(index)
            .and_then(Option::as_mut)
            .is_some_and(|stream| stream.set_connected(side, peer));
        if !connected {
            return;
        }
        // Packets queued before the `connect` may have any source, so they are read with their addresses.
        let data = (index as u64) << 2 | SocketId::rtp(side).bits();
        for _ in 0..BACKLOG_MAX {
            if !self.serve(now, data, buffer) {
                break;
            }
        }
        if let Some(Some(stream)) = self.streams.get_mut(index) {
            match side {
                RelaySide::Ingress => stream.ingress = peer,
                RelaySide::Egress => stream.egress = peer,
            }
        }
    }
}
