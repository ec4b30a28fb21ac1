//! A stream as its relay thread knows it.
//!
//! A socket whose peer steadily sends and receives at one address is connected to it, which saves the kernel a route look-up per
//! packet. Every packet is still sent to the address in the verdict, and the socket is disconnected when the peer stops sending or the
//! entry changes.

use std::net::SocketAddr;
use std::os::fd::BorrowedFd;
use std::sync::{Arc, Mutex, Weak};

use env::{RelayId, RelaySide};
use machine::Instant;
use media::{Component, Transmit};
use syscall::Destination;

use super::kernel::Relayed;
use super::sockets::{SocketId, Sockets, is_empty};
use super::{Shared, SharedSession, Step};

pub(super) struct Stream {
    id: RelayId,
    /// Until its first sweep, the thread that had it before may still disconnect its sockets.
    is_new: bool,
    session: SharedSession,
    /// The control side closes them.
    sockets: Weak<Sockets>,
    /// The state of the RTP sockets.
    ingress: Connection,
    egress: Connection,
}

impl Stream {
    pub fn new(id: RelayId, session: &SharedSession, sockets: &Arc<Sockets>) -> Stream {
        let session = Arc::clone(session);
        let sockets = Arc::downgrade(sockets);
        Stream {
            id,
            is_new: true,
            session,
            sockets,
            ingress: Connection::None,
            egress: Connection::None,
        }
    }

    pub fn session(&self) -> &Mutex<Option<Relayed>> {
        &self.session
    }

    /// Whether this is the first time that it is asked.
    pub fn take_new(&mut self) -> bool {
        std::mem::take(&mut self.is_new)
    }

    pub fn open(&self) -> Option<Open<'_>> {
        Some(Open {
            stream: self,
            sockets: self.sockets.upgrade()?,
        })
    }

    const fn connection(&mut self, side: RelaySide) -> &mut Connection {
        if matches!(side, RelaySide::Ingress) {
            &mut self.ingress
        } else {
            &mut self.egress
        }
    }

    /// Connects or disconnects a side's RTP socket; true if it is newly connected to `peer`.
    /// Its packets are read with their addresses until [`Stream::check_drained`] succeeds.
    pub fn connect(&mut self, side: RelaySide, peer: Option<SocketAddr>) -> bool {
        if self.connection(side).peer() == peer {
            return false;
        }
        *self.connection(side) = Connection::None;
        let Some(sockets) = self.sockets.upgrade() else {
            return false;
        };
        let pair = sockets.pair(side);
        if let Some(peer) = peer
            && pair.connect(peer).is_ok()
        {
            *self.connection(side) = Connection::Draining(peer);
            return true;
        }
        let _ = pair.disconnect();
        false
    }

    /// Whether a side's RTP socket is empty or closed. If it is connected, all further packets are then its peer's.
    pub fn check_drained(&mut self, side: RelaySide) -> bool {
        let Some(sockets) = self.sockets.upgrade() else {
            return true;
        };
        if !is_empty(sockets.at(SocketId::rtp(side))) {
            return false;
        }
        if let Some(peer) = self.connection(side).peer() {
            *self.connection(side) = Connection::Drained(peer);
        }
        true
    }

    pub fn disconnect(&mut self) {
        self.connect(RelaySide::Ingress, None);
        self.connect(RelaySide::Egress, None);
    }
}

#[derive(Clone, Copy)]
enum Connection {
    None,
    /// The socket is connected, but packets that were queued before may have any source.
    Draining(SocketAddr),
    /// All packets are from this peer.
    Drained(SocketAddr),
}

impl Connection {
    const fn peer(self) -> Option<SocketAddr> {
        match self {
            Connection::None => None,
            Connection::Draining(peer) | Connection::Drained(peer) => Some(peer),
        }
    }
}

/// A stream while its sockets are in use.
pub(super) struct Open<'a> {
    stream: &'a Stream,
    sockets: Arc<Sockets>,
}

impl<'a> Open<'a> {
    pub fn session(&self) -> &'a Mutex<Option<Relayed>> {
        &self.stream.session
    }

    pub fn sockets(&self) -> &Sockets {
        &self.sockets
    }

    pub fn step<'b>(&self, now: Instant, shared: &'b Shared) -> Step<'b> {
        self.sockets.step(now, shared, self.stream.id)
    }

    /// A socket, and the only address that it receives from, if it is connected.
    pub fn socket(&self, which: SocketId) -> (BorrowedFd<'_>, Option<SocketAddr>) {
        let connection = match (which.component(), which.side()) {
            (Component::Rtcp, _) => Connection::None,
            (Component::Rtp, RelaySide::Ingress) => self.stream.ingress,
            (Component::Rtp, RelaySide::Egress) => self.stream.egress,
        };
        let peer = match connection {
            Connection::Drained(peer) => Some(peer),
            Connection::None | Connection::Draining(_) => None,
        };
        (self.sockets.at(which), peer)
    }

    /// A packet in the form that a [`syscall::Ring`] sends.
    pub fn datagram<'b>(
        &'b self,
        transmit: Transmit,
        packet: &'b [u8],
    ) -> (BorrowedFd<'b>, Destination, &'b [u8]) {
        let Transmit {
            side,
            component,
            to,
            ..
        } = transmit;
        let (socket, peer) = self.socket(SocketId::of(side, component));
        (
            socket,
            if peer == Some(to) {
                Destination::Connected
            } else {
                Destination::Address(to)
            },
            packet,
        )
    }
}
