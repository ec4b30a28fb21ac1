//! Relays the packets of many sockets: one system call receives them, and one sends them.
//!
//! A session stays locked from its verdict until its packet is sent, so nothing goes to an old address once an update has returned.
//! A thread that holds such locks never waits for another session.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::MutexGuard;

use machine::Instant;
use media::{GROWTH_MAX, Transmit};
use syscall::Ring;

use super::kernel::Relayed;
use super::sockets::SocketId;
use super::stream::Open;
use super::{PACKET_MAX, Shared, lock};

/// The most packets in a batch. An update of a session waits for at most one batch.
pub(super) const BATCH_MAX: usize = 32;

type Buffer = [u8; PACKET_MAX + GROWTH_MAX];

/// A thread's I/O ring and packet buffers.
pub(super) struct Batch {
    ring: Ring,
    buffers: Vec<Buffer>,
    generated: Generated,
}

impl Batch {
    pub fn new(ring: Ring) -> Batch {
        let buffers = vec![[0; _]; BATCH_MAX];
        let generated = Generated {
            spare: vec![0; size_of::<Buffer>()],
            bytes: Vec::new(),
            packets: Vec::new(),
        };
        Batch {
            ring,
            buffers,
            generated,
        }
    }

    /// Sends the packets of these streams' players and processors that are due. Calls `stopped` with the index of each stream that
    /// has neither.
    pub fn play(
        &mut self,
        now: Instant,
        shared: &Shared,
        streams: &[Open<'_>],
        mut stopped: impl FnMut(usize),
    ) {
        let Batch {
            ring, generated, ..
        } = self;
        let mut locks = Vec::with_capacity(streams.len());
        for (index, stream) in streams.iter().enumerate() {
            let mut locked = stream.session().try_lock().ok().unwrap_or_else(|| {
                generated.send(ring, |index| &streams[index]);
                locks.clear();
                lock(stream.session())
            });
            let step = stream.step(now, shared);
            let (buffer, keep) = generated.collect(index);
            if !locked
                .as_mut()
                .is_some_and(|session| step.play(session, buffer, keep))
            {
                stopped(index);
            }
            locks.push(locked);
        }
        generated.send(ring, |index| &streams[index]);
    }

    /// Relays one packet of each socket, up to [`BATCH_MAX`]. Sockets of one stream should be neighbours.
    pub fn relay(&mut self, now: Instant, shared: &Shared, sockets: &[(Open<'_>, SocketId)]) {
        let Batch {
            ring,
            buffers,
            generated,
        } = self;
        let requests = sockets
            .iter()
            .zip(buffers.iter_mut())
            .map(|((stream, which), buffer)| {
                let (socket, peer) = stream.socket(*which);
                (socket, peer, buffer.split_at_mut(PACKET_MAX).0)
            });
        let mut received = [None; BATCH_MAX];
        for (slot, packet) in received.iter_mut().zip(ring.receive(requests)) {
            *slot = packet;
        }

        let mut pending = Pending::new(now, shared, sockets.len());
        for (((stream, which), buffer), received) in sockets.iter().zip(buffers).zip(received) {
            let Some(received) = received.filter(|(_, length)| *length <= PACKET_MAX) else {
                continue;
            };
            if !pending.try_lock(stream) {
                pending.send(ring, generated);
                pending.sessions.push((stream, lock(stream.session())));
            }
            pending.process(*which, received, buffer);
        }
        pending.send(ring, generated);
    }
}

/// Packets that wait to be sent, and the locks of their sessions.
struct Pending<'a> {
    now: Instant,
    shared: &'a Shared,
    sessions: Vec<(&'a Open<'a>, MutexGuard<'a, Option<Relayed>>)>,
    packets: Vec<(&'a Open<'a>, Transmit, &'a [u8])>,
}

impl<'a> Pending<'a> {
    fn new(now: Instant, shared: &'a Shared, count: usize) -> Pending<'a> {
        Pending {
            now,
            shared,
            sessions: Vec::with_capacity(count),
            packets: Vec::with_capacity(count),
        }
    }

    /// Makes a stream's session the last of those locked, unless that means waiting.
    fn try_lock(&mut self, stream: &'a Open<'a>) -> bool {
        if let Some((last, _)) = self.sessions.last_mut()
            && std::ptr::eq(last.session(), stream.session())
        {
            *last = stream;
            return true;
        }
        let Ok(guard) = stream.session().try_lock() else {
            return false;
        };
        self.sessions.push((stream, guard));
        true
    }

    /// Gives a packet to the session that was locked last, and keeps it if it is to be forwarded.
    fn process(
        &mut self,
        which: SocketId,
        (from, length): (SocketAddr, usize),
        buffer: &'a mut [u8],
    ) {
        let Some((stream, session)) = self.sessions.last_mut() else {
            return;
        };
        let Some(session) = session.as_mut() else {
            return;
        };
        let step = stream.step(self.now, self.shared);
        if let Some(transmit) = step.receive(
            session,
            which.side(),
            which.component(),
            from,
            buffer,
            length,
        ) && let Some(packet) = buffer.get(..transmit.length)
        {
            self.packets.push((stream, transmit, packet));
        }
    }

    /// Sends the packets, then what processors have generated, and unlocks the sessions.
    fn send(&mut self, ring: &mut Ring, generated: &mut Generated) {
        ring.send(
            self.packets
                .drain(..)
                .map(|(stream, transmit, packet)| stream.datagram(transmit, packet)),
        );
        for (index, (stream, session)) in self.sessions.iter_mut().enumerate() {
            if let Some(session) = session.as_mut() {
                let (buffer, keep) = generated.collect(index);
                stream
                    .step(self.now, self.shared)
                    .flush(session, buffer, keep);
            }
        }
        generated.send(ring, |index| self.sessions[index].0);
        self.sessions.clear();
    }
}

/// The packets of players and processors that wait to be sent together.
struct Generated {
    /// The buffer into which a session writes its next packet.
    spare: Vec<u8>,
    bytes: Vec<u8>,
    /// The index of each packet's stream, its destination, and its place in `bytes`.
    packets: Vec<(usize, Transmit, Range<usize>)>,
}

impl Generated {
    /// A buffer for the packets of one stream, and a function that keeps each.
    fn collect(&mut self, stream: usize) -> (&mut [u8], impl FnMut(Transmit, &[u8])) {
        let Generated {
            spare,
            bytes,
            packets,
        } = self;
        let keep = move |transmit: Transmit, packet: &[u8]| {
            packets.push((stream, transmit, bytes.len()..bytes.len() + packet.len()));
            bytes.extend_from_slice(packet);
        };
        (spare, keep)
    }

    fn send<'a, 'b: 'a>(&'a mut self, ring: &mut Ring, stream_at: impl Fn(usize) -> &'a Open<'b>) {
        let bytes = &self.bytes;
        // The ring can't borrow the further pairs, which are behind a lock.
        for (stream, transmit, range) in &self.packets {
            if let Some(local) = transmit.fork_port {
                stream_at(*stream)
                    .sockets()
                    .send_from(local, *transmit, &bytes[range.clone()]);
            }
        }
        let datagrams = self
            .packets
            .drain(..)
            .filter(|(_, transmit, _)| transmit.fork_port.is_none());
        ring.send(
            datagrams.map(|(stream, transmit, range)| {
                stream_at(stream).datagram(transmit, &bytes[range])
            }),
        );
        self.bytes.clear();
    }
}
