//! One relay thread: it waits for sockets with packets, relays them in batches, and serves the sessions' timers.
//!
//! A busy thread pauses between rounds, so that one wake-up serves many packets.
//!
//! The control side registers and closes sockets itself, so a call's set-up and end do not wake the thread.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use env::{Clock, RelayId, RelaySide};
use machine::Instant;
use rustix::event::{EventfdFlags, epoll, eventfd};
use syscall::Ring;

use super::batch::{BATCH_MAX, Batch};
use super::kernel::SIDES;
use super::sockets::{SocketId, Sockets};
use super::stream::Stream;
use super::{PLAYBACK_INTERVAL, SWEEP, Shared, SharedSession, lock, next_playback};

/// The number of sockets that one wake-up serves before it checks the mailbox.
const EVENTS_MAX: usize = 512;
/// More than this many packets cannot wait on a socket.
const BACKLOG_MAX: usize = 4096;
/// The most packets that a new rule waits for in one sweep, so that a flood does not hold up the thread.
const RULE_BACKLOG_MAX: usize = 64;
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
pub(super) struct RelayThread {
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

impl RelayThread {
    pub(super) fn start(
        name: String,
        clock: Arc<dyn Clock>,
        shared: Arc<Shared>,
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
            wake,
            poll,
        });
        let mut relay = Worker {
            mailbox: Arc::clone(&mailbox),
            shared,
            streams: Vec::new(),
            playing: BTreeSet::new(),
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
        self.post(Change::Add(slot, Stream::new(id, session, sockets)));
        for which in SocketId::ALL {
            let data = epoll::EventData::new_u64((slot.0 as u64) << 2 | which.bits());
            // A system out of memory for this leaves a silent stream; the silence is reported.
            let _ = epoll::add(
                &self.mailbox.poll,
                sockets.at(which),
                data,
                epoll::EventFlags::IN,
            );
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
        let mut batch = Batch::new(Ring::new().unwrap_or_else(|error| {
            tracing::debug!(%error, "io_uring is not available, so the relay makes a system call for each packet");
            Ring::default()
        }));
        let mut sweep_at = clock.now() + SWEEP;
        let mut play_at = sweep_at;
        let mut is_busy = false;
        loop {
            let next = if self.playing.is_empty() {
                sweep_at
            } else {
                sweep_at.min(play_at)
            };
            let began = clock.now();
            // A busy thread empties its sockets before it pauses.
            let left = if is_busy {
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
                continue;
            }
            if is_busy && events.is_empty() {
                std::thread::sleep(PAUSE);
            }
            let now = clock.now();
            is_busy = !events.is_empty() && now.since(began) < PAUSE / 4;
            // The sockets of one stream become neighbours, and the mailbox comes last.
            events.sort_unstable_by_key(|event| event.data.u64());
            if events.pop_if(|event| event.data.u64() == MAILBOX).is_some() {
                let _ = rustix::io::read(&self.mailbox.wake, &mut [0; 8]);
            }
            if !self.apply_changes() {
                return;
            }
            for events in events.chunks(BATCH_MAX) {
                self.serve(now, events.iter().map(|event| event.data.u64()), &mut batch);
            }
            if !self.playing.is_empty() && (now >= play_at || play_at > now + PLAYBACK_INTERVAL) {
                self.play(now, &mut batch);
                play_at = next_playback(now, play_at);
            }
            if now >= sweep_at {
                self.sweep(now, &mut batch);
                sweep_at = now + SWEEP;
            }
        }
    }

    /// Relays one packet of each socket with these epoll keys; false if none had one. A socket with more is served again
    /// in the next round, after all others: a flood on one port takes no other call's turn.
    fn serve(&self, now: Instant, keys: impl Iterator<Item = u64>, batch: &mut Batch) -> bool {
        let open = |key: u64| {
            let stream = self
                .streams
                .get(usize::try_from(key >> 2).ok()?)?
                .as_ref()?;
            Some((stream.open()?, SocketId::from_bits(key)))
        };
        let mut sockets = Vec::with_capacity(keys.size_hint().0);
        sockets.extend(keys.filter_map(open));
        batch.relay(now, &self.shared, &sockets)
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

    /// Lets every session detect silence, and gives steady peers a rule or a connected socket.
    fn sweep(&mut self, now: Instant, batch: &mut Batch) {
        self.shared.renew_kernel_leases();
        for index in 0..self.streams.len() {
            let Some(Some(stream)) = self.streams.get_mut(index) else {
                continue;
            };
            let is_new = stream.take_new();
            let sides = match lock(stream.session()).as_mut() {
                None => continue,
                Some(session) => {
                    let had_rules = SIDES.map(|side| (side, session.has_rule(side)));
                    session.sweep(&self.shared, now);
                    let sides = had_rules.map(|(side, had_rule)| {
                        let peer = if is_new {
                            None
                        } else {
                            session.peer_to_connect(now, side)
                        };
                        (side, peer, !had_rule && session.has_rule(side))
                    });
                    if sides.iter().any(|(_, peer, _)| peer.is_some()) {
                        session.note_connected();
                    }
                    sides
                }
            };
            for (side, peer, has_new_rule) in sides {
                if has_new_rule {
                    self.settle_rule(now, index, side, batch);
                }
                self.follow_peer(now, index, side, peer, batch);
            }
        }
    }

    /// Relays the packets that were queued before a new rule. The first of them withdraws it, so it is inserted again
    /// as soon as the socket is empty. Otherwise a thread that is behind could never hand its load to the kernel.
    fn settle_rule(&self, now: Instant, index: usize, side: RelaySide, batch: &mut Batch) {
        if self.drain(now, index, side, RULE_BACKLOG_MAX, batch)
            && let Some(Some(stream)) = self.streams.get(index)
            && let Some(session) = lock(stream.session()).as_mut()
        {
            session.insert_if_steady(&self.shared, now, side);
        }
    }

    /// Relays the packets of a side's RTP socket, up to a limit; true if it is empty then.
    fn drain(
        &self,
        now: Instant,
        index: usize,
        side: RelaySide,
        packets_max: usize,
        batch: &mut Batch,
    ) -> bool {
        let key = (index as u64) << 2 | SocketId::rtp(side).bits();
        for _ in 0..packets_max {
            if !self.serve(now, [key].into_iter(), batch) {
                return true;
            }
        }
        false
    }

    /// Connects a socket to a steady peer, or disconnects it.
    fn follow_peer(
        &mut self,
        now: Instant,
        index: usize,
        side: RelaySide,
        peer: Option<SocketAddr>,
        batch: &mut Batch,
    ) {
        let connected = self
            .streams
            .get_mut(index)
            .and_then(Option::as_mut)
            .is_some_and(|stream| stream.connect(side, peer));
        if !connected {
            return;
        }
        // Packets queued before the `connect` may have any source, so they are read with their addresses.
        self.drain(now, index, side, BACKLOG_MAX, batch);
        if let Some(Some(stream)) = self.streams.get_mut(index) {
            stream.set_connected(side, peer);
        }
    }
}
