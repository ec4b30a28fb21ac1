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
use rustix::net::{connect, connect_unspec};
use syscall::Destination;

use super::kernel::Relayed;
use super::sockets::{SocketId, Sockets};
use super::{Shared, SharedSession, Step};

pub(super) struct Stream {
    id: RelayId,
    /// Until its first sweep, the thread that had it before may still disconnect its sockets.
    is_new: bool,
    session: SharedSession,
    /// The control side closes them.
    sockets: Weak<Sockets>,
    /// The peers that the RTP sockets are connected to.
    ingress: Option<SocketAddr>,
    egress: Option<SocketAddr>,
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
            ingress: None,
            egress: None,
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

    const fn peer(&mut self, side: RelaySide) -> &mut Option<SocketAddr> {
        if matches!(side, RelaySide::Ingress) {
            &mut self.ingress
        } else {
            &mut self.egress
        }
    }

    /// Connects or disconnects a side's RTP socket; true if it is newly connected to `peer`.
    /// It counts as unconnected until [`Stream::set_connected`].
    pub fn connect(&mut self, side: RelaySide, peer: Option<SocketAddr>) -> bool {
        if *self.peer(side) == peer {
            return false;
        }
        *self.peer(side) = None;
        let Some(sockets) = self.sockets.upgrade() else {
            return false;
        };
        let socket = sockets.at(SocketId::rtp(side));
        match peer {
            Some(peer) => connect(socket, &peer).is_ok(),
            None => {
                let _ = connect_unspec(socket);
                false
            }
        }
    }

    /// Notes that all further packets of a side's RTP socket are from `peer`.
    pub const fn set_connected(&mut self, side: RelaySide, peer: Option<SocketAddr>) {
        *self.peer(side) = peer;
    }

    pub fn disconnect(&mut self) {
        self.connect(RelaySide::Ingress, None);
        self.connect(RelaySide::Egress, None);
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

    pub fn step<'b>(&self, now: Instant, shared: &'b Shared) -> Step<'b> {
        self.sockets.step(now, shared, self.stream.id)
    }

    /// A socket, and the only address that it receives from, if it is connected.
    pub fn socket(&self, which: SocketId) -> (BorrowedFd<'_>, Option<SocketAddr>) {
        let peer = match (which.component(), which.side()) {
            (Component::Rtcp, _) => None,
            (Component::Rtp, RelaySide::Ingress) => self.stream.ingress,
            (Component::Rtp, RelaySide::Egress) => self.stream.egress,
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
