//! One relay thread: it waits, receives a packet, gets the session's verdict and sends.
//!
//! A packet costs one receive, one uncontended lock and one send. A busy thread pauses between rounds, so that one wake-up serves
//! many packets. A socket whose peer steadily sends and receives at one address is connected to it, which saves the kernel a
//! route look-up per packet. Every packet is still sent to the address in the verdict, and the socket is disconnected
//! when the peer stops sending or the entry changes.
//!
//! The control side registers and closes sockets itself, so a call's set-up and end do not wake the thread.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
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
/// The pause of a busy thread, which is the most delay that it adds.
const PAUSE: Duration = Duration::from_millis(1);
/// The epoll key of the mailbox.
const MAILBOX: u64 = u64::MAX;

/// A request from the control side to a thread.
enum Change {
    /// Serve this stream.
    Add(Slot, Stream),
    /// The entry changed, so its peers may have other addresses now.
    Disconnect(Slot),
    /// A playback may have started.
    Play(Slot),
    /// Serve it no longer. A new entry may keep these sockets of it, and expects them unconnected.
    Remove(Slot, Option<Arc<Sockets>>),
    /// End.
    Stop,
}

/// A stream's place in its thread. A socket's epoll key is this, times four, plus its `SocketId`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Slot(usize);

/// The control side's end of a thread.
pub(super) struct Shard {
    mailbox: Arc<Mailbox>,
    thread: Option<JoinHandle<()>>,
}

struct Mailbox {
    posted: Mutex<Posted>,
    has_changes: AtomicBool,
    wake: OwnedFd,
    poll: OwnedFd,
}

#[derive(Default)]
struct Posted {
    changes: Vec<Change>,
    /// The number of slots, and those of them that are free once the changes are applied.
    slots: usize,
    vacant: Vec<Slot>,
}

impl Shard {
    pub(super) fn start(name: String, clock: Arc<dyn Clock>, shared: Arc<Shared>) -> io::Result<Shard> {
        let wake = eventfd(0, EventfdFlags::NONBLOCK | EventfdFlags::CLOEXEC)?;
        let poll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        epoll::add(&poll, &wake, epoll::EventData::new_u64(MAILBOX), epoll::EventFlags::IN)?;
        let mailbox =
            Arc::new(Mailbox { posted: Mutex::default(), has_changes: AtomicBool::new(false), wake, poll });
        let mut relay =
            Worker { mailbox: Arc::clone(&mailbox), shared, streams: Vec::new(), playing: BTreeSet::new() };
        let thread = std::thread::Builder::new().name(name).spawn(move || relay.run(&*clock))?;
        Ok(Shard { mailbox, thread: Some(thread) })
    }

    /// Serves a stream from now on.
    pub(super) fn add(&self, id: RelayId, session: &SharedSession, sockets: &Arc<Sockets>) -> Slot {
        let slot = {
            let mut posted = lock(&self.mailbox.posted);
            posted.vacant.pop().unwrap_or_else(|| {
                posted.slots += 1;
                Slot(posted.slots - 1)
            })
        };
        let (session, weak) = (Arc::clone(session), Arc::downgrade(sockets));
        self.post(Change::Add(
            slot,
            Stream { id, is_new: true, session, sockets: weak, connected: Connected::default() },
        ));
        for which in SocketId::ALL {
            let data = epoll::EventData::new_u64((slot.0 as u64) << 2 | which.bits());
            // A system out of memory for this leaves a silent stream; the silence is reported.
            let _ = epoll::add(&self.mailbox.poll, sockets.at(which), data, epoll::EventFlags::IN);
        }
        slot
    }

    /// Ends the service of a stream. `kept` are its sockets, unless they are about to be closed.
    pub(super) fn remove(&self, slot: Slot, kept: Option<&Arc<Sockets>>) {
        self.post(Change::Remove(slot, kept.cloned()));
        lock(&self.mailbox.posted).vacant.push(slot);
        let Some(sockets) = kept else { return };
        for which in SocketId::ALL {
            let _ = epoll::delete(&self.mailbox.poll, sockets.at(which));
        }
        self.wake();
    }

    /// Disconnects a stream's sockets.
    pub(super) fn disconnect(&self, slot: Slot) {
        self.post(Change::Disconnect(slot));
        self.wake();
    }

    /// Serves a stream every 20 ms, for as long as it has a playback or a processor.
    pub(super) fn play(&self, slot: Slot) {
        self.post(Change::Play(slot));
        self.wake();
    }

    /// The thread applies a change before it serves the next packet.
    fn post(&self, change: Change) {
        lock(&self.mailbox.posted).changes.push(change);
        self.mailbox.has_changes.store(true, Ordering::SeqCst);
    }

    fn wake(&self) {
        // The counter has 64 bits.
        let _ = rustix::io::write(&self.mailbox.wake, &1_u64.to_ne_bytes());
    }
}

impl Drop for Shard {
    fn drop(&mut self) {
        self.post(Change::Stop);
        self.wake();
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
    /// The control side closes them.
    sockets: Weak<Sockets>,
    connected: Connected,
}

/// The peers that the RTP sockets are connected to.
#[derive(Clone, Copy, Default)]
struct Connected {
    ingress: Option<SocketAddr>,
    egress: Option<SocketAddr>,
}

impl Stream {
    fn open(&self) -> Option<Open<'_>> {
        Some(Open { id: self.id, sockets: self.sockets.upgrade()?, connected: &self.connected })
    }

    /// Connects or disconnects a side's RTP socket; true if it is newly connected to `peer`.
    fn set_connected(&mut self, side: RelaySide, peer: Option<SocketAddr>) -> bool {
        let connected = match side {
            RelaySide::Ingress => &mut self.connected.ingress,
            RelaySide::Egress => &mut self.connected.egress,
        };
        if *connected == peer {
            return false;
        }
        *connected = None;
        let Some(sockets) = self.sockets.upgrade() else { return false };
        let socket = sockets.at(SocketId::rtp(side));
        match peer {
            Some(peer) => connect(socket, &peer).is_ok(),
            None => {
                let _ = connect_unspec(socket);
                false
            }
        }
    }

    fn disconnect(&mut self) {
        self.set_connected(RelaySide::Ingress, None);
        self.set_connected(RelaySide::Egress, None);
    }
}

/// A stream's sockets while they are in use.
struct Open<'a> {
    id: RelayId,
    sockets: Arc<Sockets>,
    connected: &'a Connected,
}

impl Open<'_> {
    /// The only address that this socket receives from, if it is connected.
    fn connected(&self, which: SocketId) -> Option<SocketAddr> {
        match (which.component(), which.side()) {
            (Component::Rtcp, _) => None,
            (Component::Rtp, RelaySide::Ingress) => self.connected.ingress,
            (Component::Rtp, RelaySide::Egress) => self.connected.egress,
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
}

/// The thread's own side.
struct Worker {
    mailbox: Arc<Mailbox>,
    shared: Arc<Shared>,
    /// By their slots.
    streams: Vec<Option<Stream>>,
    /// The indices of the streams with a playback or a processor.
    playing: BTreeSet<usize>,
}

impl Worker {
    fn run(&mut self, clock: &dyn Clock) {
        let mut events = Vec::with_capacity(EVENTS_MAX);
        let mut buffer = vec![0; PACKET_MAX + GROWTH_MAX];
        let mut sweep_at = clock.now() + SWEEP;
        let (mut play_at, mut is_busy) = (sweep_at, false);
        loop {
            let next = if self.playing.is_empty() { sweep_at } else { sweep_at.min(play_at) };
            let began = clock.now();
            // A busy thread empties its sockets before it pauses.
            let left = if is_busy { Duration::ZERO } else { next.since(began).min(SWEEP) };
            let timeout = rustix::event::Timespec { tv_sec: 0, tv_nsec: i64::from(left.subsec_nanos()) };
            events.clear();
            if epoll::wait(&self.mailbox.poll, rustix::buffer::spare_capacity(&mut events), Some(&timeout))
                .is_err()
            {
                // Only a signal can end the wait; nothing was lost.
                continue;
            }
            if is_busy && events.is_empty() {
                std::thread::sleep(PAUSE);
            }
            let now = clock.now();
            is_busy = !events.is_empty() && now.since(began) < PAUSE / 4;
            let keys = || events.iter().map(|it| it.data.u64());
            if keys().any(|it| it == MAILBOX) {
                let _ = rustix::io::read(&self.mailbox.wake, &mut [0; 8]);
            }
            if !self.apply_changes() {
                return;
            }
            keys().filter(|it| *it != MAILBOX).for_each(|it| _ = self.serve(now, it, &mut buffer));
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
        let Some(Some(served)) = stream else { return false };
        let Some(stream) = served.open() else { return false };
        // An error here is an ICMP message about an earlier packet, or a race: nothing to relay.
        let (room, _) = buffer.split_at_mut(PACKET_MAX);
        let Ok((length, from)) = stream.receive(which, room) else { return false };
        if length > PACKET_MAX {
            return true;
        }
        let mut session = lock(&served.session);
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
        // Cleared before the changes are taken, so that a later change is seen in the next round.
        if !self.mailbox.has_changes.swap(false, Ordering::SeqCst) {
            return true;
        }
        let changes = std::mem::take(&mut lock(&self.mailbox.posted).changes);
        for change in changes {
            match change {
                Change::Add(Slot(index), stream) => {
                    self.streams.resize_with(self.streams.len().max(index + 1), || None);
                    self.streams
                        .get_mut(index)
                        .into_iter()
                        .zip([stream])
                        .for_each(|(it, new)| *it = Some(new));
                }
                Change::Disconnect(Slot(index)) => {
                    self.streams.get_mut(index).into_iter().flatten().for_each(Stream::disconnect)
                }
                Change::Play(Slot(index)) => _ = self.playing.insert(index),
                Change::Remove(Slot(index), _kept) => {
                    self.streams.get_mut(index).and_then(Option::take).iter_mut().for_each(Stream::disconnect)
                }
                Change::Stop => return false,
            }
        }
        true
    }

    /// Sends the packets of players and processors that are due.
    fn play(&mut self, now: Instant, buffer: &mut [u8]) {
        let Worker { streams, playing, shared, .. } = self;
        playing.retain(|index| {
            let Some(Some(served)) = streams.get(*index) else { return false };
            let mut session = lock(&served.session);
            let Some((stream, session)) = served.open().zip(session.as_mut()) else { return false };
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
                    let steady = [RelaySide::Ingress, RelaySide::Egress].map(|side| {
                        (side, session.steady(now, side).filter(|_| !is_new && !session.has_rule(side)))
                    });
                    if steady.iter().any(|(_, peer)| peer.is_some()) {
                        session.note_connected();
                    }
                    steady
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
                RelaySide::Ingress => stream.connected.ingress = peer,
                RelaySide::Egress => stream.connected.egress = peer,
            }
        }
    }
}
