//! Relays the packets of many sockets: one system call receives them, and one sends them.
//!
//! A session stays locked from its verdict until its packet is sent, so nothing goes to an old address once an update has returned.
//! A thread that holds such locks never waits for another session.

use std::net::SocketAddr;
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

/// A thread's means to send and receive.
pub(super) struct Batch {
    ring: Ring,
    buffers: Vec<Buffer>,
    spare: Vec<u8>,
}

impl Batch {
    pub fn new(ring: Ring) -> Batch {
        let buffers = vec![[0; _]; BATCH_MAX];
        Batch { ring, buffers, spare: vec![0; size_of::<Buffer>()] }
    }

    /// The ring and a buffer, for a packet that is generated.
    pub fn single(&mut self) -> (&mut Ring, &mut [u8]) {
        (&mut self.ring, &mut self.spare)
    }

    /// Relays one packet of each socket, up to [`BATCH_MAX`]; false if none had one. Sockets of one stream should be neighbours.
    pub fn relay(&mut self, now: Instant, shared: &Shared, sockets: &[(Open<'_>, SocketId)]) -> bool {
        let Batch { ring, buffers, spare } = self;
        let requests = sockets.iter().zip(buffers.iter_mut()).map(|((stream, which), buffer)| {
            let (socket, peer) = stream.socket(*which);
            (socket, peer, buffer.split_at_mut(PACKET_MAX).0)
        });
        let mut received = [None; BATCH_MAX];
        received.iter_mut().zip(ring.receive(requests)).for_each(|(place, it)| *place = it);

        let mut pending = Pending::new(now, shared, sockets.len());
        for (((stream, which), buffer), received) in sockets.iter().zip(buffers).zip(received) {
            let Some(received) = received.filter(|(_, length)| *length <= PACKET_MAX) else { continue };
            if !pending.try_lock(stream) {
                pending.send(ring, spare);
                pending.sessions.push((stream, lock(stream.session())));
            }
            pending.judge(*which, received, buffer);
        }
        pending.send(ring, spare);
        received.iter().any(Option::is_some)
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
        Pending { now, shared, sessions: Vec::with_capacity(count), packets: Vec::with_capacity(count) }
    }

    /// Makes a stream's session the last of those locked, unless that means waiting.
    fn try_lock(&mut self, stream: &'a Open<'a>) -> bool {
        if let Some((last, _)) = self.sessions.last_mut()
            && std::ptr::eq(last.session(), stream.session())
        {
            *last = stream;
            return true;
        }
        stream.session().try_lock().map(|it| self.sessions.push((stream, it))).is_ok()
    }

    /// Gives a packet to the session that was locked last, and keeps it if it is to be forwarded.
    fn judge(&mut self, which: SocketId, (from, length): (SocketAddr, usize), buffer: &'a mut [u8]) {
        let Some((stream, session)) = self.sessions.last_mut() else { return };
        let Some(session) = session.as_mut() else { return };
        let step = stream.step(self.now, self.shared);
        if let Some(transmit) = step.receive(session, which.side(), which.component(), from, buffer, length)
            && let Some(packet) = buffer.get(..transmit.length)
        {
            self.packets.push((stream, transmit, packet));
        }
    }

    /// Sends the packets, then what processors have generated, and unlocks the sessions.
    fn send(&mut self, ring: &mut Ring, spare: &mut [u8]) {
        ring.send(self.packets.drain(..).map(|(stream, transmit, packet)| stream.datagram(transmit, packet)));
        for (stream, mut session) in self.sessions.drain(..) {
            if let Some(session) = session.as_mut() {
                let step = stream.step(self.now, self.shared);
                step.flush(session, spare, |transmit, packet| ring.send([stream.datagram(transmit, packet)]));
            }
        }
    }
}
