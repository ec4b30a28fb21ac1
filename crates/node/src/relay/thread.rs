//! One relay thread: it waits for sockets with packets, relays them in batches, and serves the sessions' timers.
//!
//! A busy thread pauses between rounds, so that one wake-up serves many packets.
//!
//! The control side registers and closes sockets itself, so a call's set-up and end do not wake the thread.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use env::{Clock, RelayId};
use machine::Instant;
use rustix::event::{EventfdFlags, epoll, eventfd};
use syscall::Ring;

use super::batch::{BATCH_MAX, Batch};
use super::cpu_quota::Quota;
use super::kernel::SIDES;
use super::load_meter::LoadMeter;
use super::socket_pool::SocketPool;
use super::sockets::{Pair, SocketId, Sockets, Token};
use super::stream::Stream;
use super::{PLAYBACK_INTERVAL, SWEEP, Shared, SharedSession, lock, next_playback};

/// The number of sockets that one wake-up serves before it checks the mailbox.
const EVENTS_MAX: usize = 512;
/// The most batches that one round spends on draining sockets, which is as much work as its events can take.
const DRAIN_BATCHES_MAX: usize = EVENTS_MAX / BATCH_MAX;
/// The pause of a busy thread, which is the most delay that it adds.
const PAUSE: Duration = Duration::from_millis(1);
/// The epoll token of the mailbox.
const MAILBOX: u64 = u64::MAX;

/// A request from the control side to a thread.
enum Change {
    /// Serve this stream, whose sockets have these descriptors.
    Add(Slot, Stream, [usize; 4]),
    /// The entry changed, so its peers may have other addresses now.
    Disconnect(Slot),
    /// A playback may have started.
    Play(Slot),
    /// Serve it no longer. A new entry may keep these sockets of it, and expects them unconnected.
    Remove(Slot, Option<Arc<Sockets>>),
    /// End.
    Stop,
}

/// A stream's place in its thread. A socket's key is this, times four, plus its `SocketId`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Slot(usize);

impl Slot {
    fn key(self, which: SocketId) -> u64 {
        (self.0 as u64) << 2 | which.bits()
    }

    const fn of_key(key: u64) -> Slot {
        Slot((key >> 2) as usize)
    }
}

/// The control side's end of a thread.
pub(super) struct RelayThread {
    mailbox: Arc<Mailbox>,
    thread: Option<JoinHandle<()>>,
}

struct Mailbox {
    posted: Mutex<Posted>,
    has_changes: AtomicBool,
    /// Whether the thread wakes for its next round of playback anyway.
    is_playing: AtomicBool,
    load_percent: AtomicU8,
    wake: OwnedFd,
    poll: Arc<OwnedFd>,
}

#[derive(Default)]
struct Posted {
    changes: Vec<Change>,
    /// The number of slots, and those of them that are free once the changes are applied.
    slots: usize,
    vacant: Vec<Slot>,
}

impl RelayThread {
    pub(super) fn start(
        name: String,
        clock: Arc<dyn Clock>,
        shared: Arc<Shared>,
        pool: Arc<Mutex<SocketPool>>,
    ) -> io::Result<RelayThread> {
        let wake = eventfd(0, EventfdFlags::NONBLOCK | EventfdFlags::CLOEXEC)?;
        let poll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        epoll::add(
            &poll,
            &wake,
            epoll::EventData::new_u64(MAILBOX),
            epoll::EventFlags::IN,
        )?;
        let mailbox = Arc::new(Mailbox {
            posted: Mutex::default(),
            has_changes: AtomicBool::new(false),
            is_playing: AtomicBool::new(false),
            load_percent: AtomicU8::new(0),
            wake,
            poll: Arc::new(poll),
        });
        let mut relay = Worker {
            mailbox: Arc::clone(&mailbox),
            shared,
            pool,
            changes: Vec::new(),
            streams: Vec::new(),
            keys: Keys::default(),
            playing: BTreeSet::new(),
            draining: VecDeque::new(),
        };
        let thread = std::thread::Builder::new()
            .name(name)
            .spawn(move || relay.run(&*clock))?;
        Ok(RelayThread {
            mailbox,
            thread: Some(thread),
        })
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
        self.post(Change::Add(
            slot,
            Stream::new(id, session, sockets),
            sockets.descriptors(),
        ));
        for side in SIDES {
            // A system out of memory for this leaves a silent stream; the silence is reported.
            let _ = sockets.pair(side).register(&self.mailbox.poll);
        }
        slot
    }

    /// Its load in the last second.
    pub(super) fn load_percent(&self) -> u8 {
        self.mailbox.load_percent.load(Ordering::Relaxed)
    }

    /// Reads what arrives at a pair of the pool.
    pub(super) fn watch(&self, pair: &Pair) -> io::Result<()> {
        pair.register(&self.mailbox.poll)
    }

    /// Ends the service of a stream. `kept` are its sockets, unless they go to the pool.
    pub(super) fn remove(&self, slot: Slot, kept: Option<&Arc<Sockets>>) {
        self.post(Change::Remove(slot, kept.cloned()));
        lock(&self.mailbox.posted).vacant.push(slot);
        let Some(sockets) = kept else { return };
        for side in SIDES {
            sockets.pair(side).unregister();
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
        if !self.mailbox.is_playing.load(Ordering::SeqCst) {
            self.wake();
        }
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

impl Drop for RelayThread {
    fn drop(&mut self) {
        self.post(Change::Stop);
        self.wake();
        if let Some(thread) = self.thread.take() {
            // A thread that panicked is over as well.
            let _ = thread.join();
        }
    }
}

/// The keys of the sockets that a thread's streams have.
#[derive(Default)]
struct Keys {
    by_descriptor: Vec<Option<u64>>,
    /// By slot.
    descriptors: Vec<[usize; 4]>,
}

impl Keys {
    fn add(&mut self, slot: Slot, descriptors: [usize; 4]) {
        self.descriptors
            .resize(self.descriptors.len().max(slot.0 + 1), [0; 4]);
        self.descriptors[slot.0] = descriptors;
        for (bits, descriptor) in (0..).zip(descriptors) {
            self.by_descriptor
                .resize(self.by_descriptor.len().max(descriptor + 1), None);
            self.by_descriptor[descriptor] = Some(slot.key(SocketId::from_bits(bits)));
        }
    }

    /// A stream's removal is posted before its sockets are closed or given away, so no other stream has their descriptors yet.
    fn remove(&mut self, slot: Slot) {
        for descriptor in self.descriptors[slot.0] {
            self.by_descriptor[descriptor] = None;
        }
    }

    fn get(&self, token: Token) -> Option<u64> {
        *self.by_descriptor.get(token.descriptor())?
    }
}

/// The thread's own side.
struct Worker {
    mailbox: Arc<Mailbox>,
    shared: Arc<Shared>,
    pool: Arc<Mutex<SocketPool>>,
    /// Empty between rounds. It changes places with the mailbox's list, so that both keep their capacity.
    changes: Vec<Change>,
    /// By their slots.
    streams: Vec<Option<Stream>>,
    keys: Keys,
    /// The indices of the streams with a playback or a processor.
    playing: BTreeSet<usize>,
    /// The keys of the sockets that are to get a rule or have just been connected, in the order in which they are drained.
    draining: VecDeque<u64>,
}

impl Worker {
    fn run(&mut self, clock: &dyn Clock) {
        let mut events = Vec::with_capacity(EVENTS_MAX);
        let mut ready: Vec<u64> = Vec::with_capacity(EVENTS_MAX);
        let mut batch = Batch::new(Ring::new().unwrap_or_else(|error| {
            tracing::debug!(%error, "io_uring is not available, so the relay makes a system call for each packet");
            Ring::default()
        }));
        let mut sweep_at = clock.now() + SWEEP;
        let mut play_at = sweep_at;
        let mut is_busy = false;
        let mut meter = LoadMeter::new(clock.now());
        let mut quota = Quota::default();
        loop {
            let is_playing = !self.playing.is_empty();
            // A playback that was posted just now relies on one more round.
            let was_playing = self.mailbox.is_playing.swap(is_playing, Ordering::SeqCst);
            let next = if !is_playing && !was_playing {
                sweep_at
            } else {
                sweep_at.min(play_at)
            };
            let began = clock.now();
            if meter.end_round(began, || quota.cpu(began)) {
                let percent = meter.percent();
                self.mailbox.load_percent.store(percent, Ordering::Relaxed);
            }
            // A busy thread empties its sockets before it pauses.
            let left = if is_busy || !self.draining.is_empty() {
                Duration::ZERO
            } else {
                next.since(began).min(SWEEP)
            };
            let timeout = rustix::event::Timespec {
                tv_sec: 0,
                tv_nsec: i64::from(left.subsec_nanos()),
            };
            events.clear();
            let buffer = rustix::buffer::spare_capacity(&mut events);
            if epoll::wait(&self.mailbox.poll, buffer, Some(&timeout)).is_err() {
                // Only a signal can end the wait; nothing was lost.
                meter.begin_round(began, std::iter::empty());
                continue;
            }
            let pauses = is_busy && events.is_empty();
            if pauses {
                std::thread::sleep(PAUSE);
            }
            let now = clock.now();
            // With a full list of events, the time went into collecting them.
            if pauses || (!left.is_zero() && events.len() < EVENTS_MAX) {
                meter.waited(now.since(began));
            }
            meter.begin_round(now, events.iter().map(|event| event.data.u64()));
            is_busy = !events.is_empty() && now.since(began) < PAUSE / 4;
            if let Some(index) = events.iter().position(|event| event.data.u64() == MAILBOX) {
                events.swap_remove(index);
                let _ = rustix::io::read(&self.mailbox.wake, &mut [0; 8]);
            }
            if !self.apply_changes() {
                return;
            }
            ready.clear();
            for event in &events {
                let token = Token(event.data.u64());
                match self.keys.get(token) {
                    Some(key) => ready.push(key),
                    None => lock(&self.pool).receive(now, &self.shared, token.port()),
                }
            }
            // The sockets of one stream become neighbours.
            ready.sort_unstable();
            for keys in ready.chunks(BATCH_MAX) {
                self.serve(now, keys.iter().copied(), &mut batch);
            }
            if !self.playing.is_empty() && (now >= play_at || play_at > now + PLAYBACK_INTERVAL) {
                self.play(now, &mut batch);
                play_at = next_playback(now, play_at);
            }
            if now >= sweep_at {
                self.sweep(now);
                sweep_at = now + SWEEP;
            }
            self.drain(now, &mut batch);
        }
    }

    /// Relays one packet of each socket with these keys. A socket with more is served again in the next round,
    /// after all others, so a flood on one port starves no other call.
    fn serve(&self, now: Instant, keys: impl Iterator<Item = u64>, batch: &mut Batch) {
        let open = |key: u64| {
            let stream = self.streams.get(Slot::of_key(key).0)?.as_ref()?;
            Some((stream.open()?, SocketId::from_bits(key)))
        };
        let mut sockets = Vec::with_capacity(keys.size_hint().0);
        sockets.extend(keys.filter_map(open));
        batch.relay(now, &self.shared, &sockets);
    }

    /// Applies the control side's requests; false if one is to stop.
    fn apply_changes(&mut self) -> bool {
        // Cleared before the changes are taken, so that a later change is seen in the next round.
        if !self.mailbox.has_changes.swap(false, Ordering::SeqCst) {
            return true;
        }
        std::mem::swap(&mut self.changes, &mut lock(&self.mailbox.posted).changes);
        for change in self.changes.drain(..) {
            match change {
                Change::Add(Slot(index), stream, descriptors) => {
                    self.keys.add(Slot(index), descriptors);
                    self.streams
                        .resize_with(self.streams.len().max(index + 1), || None);
                    self.streams[index] = Some(stream);
                }
                Change::Disconnect(Slot(index)) => {
                    if let Some(Some(stream)) = self.streams.get_mut(index) {
                        stream.disconnect();
                    }
                }
                Change::Play(Slot(index)) => {
                    self.playing.insert(index);
                }
                Change::Remove(Slot(index), _kept) => {
                    if let Some(mut stream) = self.streams.get_mut(index).and_then(Option::take) {
                        self.keys.remove(Slot(index));
                        stream.disconnect();
                    }
                }
                Change::Stop => return false,
            }
        }
        true
    }

    /// Sends the packets of players and processors that are due.
    fn play(&mut self, now: Instant, batch: &mut Batch) {
        let indices: Vec<usize> = self.playing.iter().copied().collect();
        for indices in indices.chunks(BATCH_MAX) {
            let mut open_indices = Vec::with_capacity(indices.len());
            let mut streams = Vec::with_capacity(indices.len());
            for index in indices {
                match self
                    .streams
                    .get(*index)
                    .and_then(Option::as_ref)
                    .and_then(Stream::open)
                {
                    Some(stream) => {
                        open_indices.push(*index);
                        streams.push(stream);
                    }
                    None => {
                        self.playing.remove(index);
                    }
                }
            }
            batch.play(now, &self.shared, &streams, |stopped| {
                self.playing.remove(&open_indices[stopped]);
            });
        }
    }

    /// Lets every session detect silence, connects the sockets of steady peers, and notes those that want a rule.
    fn sweep(&mut self, now: Instant) {
        self.shared.renew_kernel_leases();
        lock(&self.pool).expire(now);
        let queued: BTreeSet<u64> = self.draining.iter().copied().collect();
        for (index, stream) in self.streams.iter_mut().enumerate() {
            let Some(stream) = stream else { continue };
            let is_new = stream.take_new();
            let sides = match lock(stream.session()).as_mut() {
                None => continue,
                Some(session) => {
                    session.sweep(&self.shared, now);
                    if let Some(open) = stream.open() {
                        open.sockets().sweep(session);
                    }
                    let sides = SIDES.map(|side| {
                        let peer = if is_new {
                            None
                        } else {
                            session.peer_to_connect(now, side)
                        };
                        (side, peer, session.wants_rule(&self.shared, now, side))
                    });
                    if sides.iter().any(|(_, peer, _)| peer.is_some()) {
                        session.note_connected();
                    }
                    sides
                }
            };
            for (side, peer, wants_rule) in sides {
                let is_newly_connected = stream.connect(side, peer);
                let key = Slot(index).key(SocketId::rtp(side));
                if (wants_rule || is_newly_connected) && !queued.contains(&key) {
                    self.draining.push_back(key);
                }
            }
        }
    }

    /// Relays the queued packets of the first sockets of `draining`, in a bounded number of batches. A thread that is
    /// behind thus hands its load to the kernel socket by socket, and still serves all sockets in each round.
    fn drain(&mut self, now: Instant, batch: &mut Batch) {
        for _ in 0..DRAIN_BATCHES_MAX {
            if self.draining.is_empty() {
                return;
            }
            let count = self.draining.len().min(BATCH_MAX);
            let first: Vec<u64> = self.draining.drain(..count).collect();
            let mut keys = Vec::with_capacity(count);
            for key in first {
                if !self.try_finish_drain(now, key) {
                    keys.push(key);
                }
            }
            self.serve(now, keys.iter().copied(), batch);
            for key in keys.into_iter().rev() {
                self.draining.push_front(key);
            }
        }
    }

    /// Marks an empty socket as drained, and inserts the rule that it is to get. Returns false if it is not empty yet.
    fn try_finish_drain(&mut self, now: Instant, key: u64) -> bool {
        let Some(Some(stream)) = self.streams.get_mut(Slot::of_key(key).0) else {
            return true;
        };
        let side = SocketId::from_bits(key).side();
        if !stream.check_drained(side) {
            return false;
        }
        let is_inserted = lock(stream.session())
            .as_mut()
            .is_some_and(|session| session.insert_if_wanted(&self.shared, now, side));
        if is_inserted {
            // The kernel forwards the peer's packets now, and those from another port must reach the socket.
            stream.connect(side, None);
        }
        true
    }
}
