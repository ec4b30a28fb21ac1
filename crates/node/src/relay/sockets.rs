//! The four sockets of a relayed stream: RTP and RTCP towards the caller, RTP and RTCP towards the callee.
//!
//! A recorder on the interface of neither side is served by further pairs, which only send.

use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use env::{RelayEntry, RelayId, RelaySide};
use machine::Instant;
use media::{Component, RelaySession, Transmit};
use rustix::event::{PollFd, PollFlags, Timespec, epoll};
use rustix::io::Errno;
use rustix::net::{RecvFlags, SendFlags, connect, connect_unspec, recv, recvfrom, sendto};
use socket2::{Domain, Protocol, Socket, Type};

use super::socket_pool::Reusable;
use super::{PACKET_MAX, Shared, Step, lock};
use crate::world::{set_freebind, set_traffic_class};

/// One of a stream's sockets, by number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SocketId(u8);

impl SocketId {
    /// The RTP socket of a side.
    pub(super) const fn rtp(side: RelaySide) -> SocketId {
        match side {
            RelaySide::Ingress => SocketId(0),
            RelaySide::Egress => SocketId(2),
        }
    }

    /// The socket of a side for a component.
    pub(super) fn of(side: RelaySide, component: Component) -> SocketId {
        SocketId(SocketId::rtp(side).0 | u8::from(component == Component::Rtcp))
    }

    pub(super) fn from_bits(bits: u64) -> SocketId {
        SocketId((bits & 3) as u8)
    }

    pub(super) fn bits(self) -> u64 {
        u64::from(self.0)
    }

    pub(super) fn side(self) -> RelaySide {
        if self.0 < 2 {
            RelaySide::Ingress
        } else {
            RelaySide::Egress
        }
    }

    pub(super) fn component(self) -> Component {
        if self.0 & 1 == 0 {
            Component::Rtp
        } else {
            Component::Rtcp
        }
    }
}

/// A socket in an epoll event. It does not name the socket's call, so a change of that needs no system call.
#[derive(Clone, Copy)]
pub(super) struct Token(pub u64);

impl Token {
    pub(super) const fn descriptor(self) -> usize {
        (self.0 >> 16) as usize
    }

    /// The RTP port of its pair.
    pub(super) const fn port(self) -> u16 {
        self.0 as u16
    }
}

/// The bound sockets of one stream: a pair towards each side.
pub(super) struct Sockets {
    ingress: Arc<Pair>,
    egress: Arc<Pair>,
    /// The pairs of recorders, and until the next sweep those that a side has left. They are closed under this lock,
    /// so an address is either here or free to be bound.
    further: Mutex<Vec<Arc<Pair>>>,
}

impl Sockets {
    /// Opens the two pairs of an entry, or keeps those of `old` that serve it already.
    pub(super) fn open(
        entry: &RelayEntry,
        old: Option<&Sockets>,
        open_pair: impl Fn(SocketAddr) -> io::Result<Pair>,
    ) -> io::Result<Sockets> {
        let mut further = old.map_or_else(Vec::new, Sockets::all_pairs);
        let mut pair = |local: SocketAddr| match further.iter().position(|pair| pair.local == local)
        {
            Some(index) => Ok(further.swap_remove(index)),
            None => open_pair(local).map(Arc::new),
        };
        let ingress = pair(entry.ingress.local)?;
        let egress = pair(entry.egress.local)?;
        Ok(Sockets {
            ingress,
            egress,
            further: Mutex::new(further),
        })
    }

    fn all_pairs(&self) -> Vec<Arc<Pair>> {
        let further = lock(&self.further);
        self.sides().chain(further.iter()).cloned().collect()
    }

    fn sides(&self) -> impl Iterator<Item = &Arc<Pair>> {
        [&self.ingress, &self.egress].into_iter()
    }

    /// Opens the pair that sends to a recorder, unless the stream has it.
    pub(super) fn open_fork_port(
        &self,
        local: SocketAddr,
        open_pair: impl FnOnce() -> io::Result<Pair>,
    ) -> io::Result<()> {
        let mut further = lock(&self.further);
        if self
            .sides()
            .chain(further.iter())
            .any(|pair| pair.local == local)
        {
            return Ok(());
        }
        let pair = open_pair()?;
        // A pair of the pool is still polled.
        pair.unregister();
        further.push(Arc::new(pair));
        Ok(())
    }

    /// Sends a packet from the pair at `local`.
    pub(super) fn send_from(&self, local: SocketAddr, transmit: Transmit, packet: &[u8]) {
        let further = lock(&self.further);
        let mut pairs = self.sides().chain(further.iter());
        if let Some(pair) = pairs.find(|pair| pair.local == local) {
            // A packet that can't be sent is lost, as on the network.
            let _ = sendto(
                pair.socket(transmit.component),
                packet,
                SendFlags::DONTWAIT,
                &transmit.to,
            );
        }
    }

    /// Closes the further pairs that no recorder needs, and discards what has arrived at the others.
    pub(super) fn sweep(&self, session: &RelaySession) {
        let mut further = lock(&self.further);
        further.retain(|pair| {
            // The sockets of the stream's previous or next entry have it too, perhaps as a side's pair with packets to relay.
            if Arc::strong_count(pair) > 1 {
                return true;
            }
            pair.discard();
            session.fork_ports().any(|local| local == pair.local)
        });
    }

    /// The pairs that nothing else uses.
    pub(super) fn into_pairs(self) -> impl Iterator<Item = Pair> {
        [self.ingress, self.egress]
            .into_iter()
            .filter_map(Arc::into_inner)
    }

    /// Whether these are the sockets that an entry needs.
    pub(super) fn serve(&self, entry: &RelayEntry) -> bool {
        (self.ingress.local, self.egress.local) == (entry.ingress.local, entry.egress.local)
    }

    /// The context for a step of the stream that has these sockets.
    pub(super) fn step<'a>(&self, now: Instant, shared: &'a Shared, id: RelayId) -> Step<'a> {
        Step {
            now,
            shared,
            id,
            ingress: self.ingress.local.ip(),
            egress: self.egress.local.ip(),
        }
    }

    /// The pair towards a side.
    pub(super) fn pair(&self, side: RelaySide) -> &Pair {
        match side {
            RelaySide::Ingress => &self.ingress,
            RelaySide::Egress => &self.egress,
        }
    }

    /// The file descriptors, in the order of [`SocketId::bits`].
    pub(super) fn descriptors(&self) -> [usize; 4] {
        [0, 1, 2, 3].map(|bits| self.at(SocketId::from_bits(bits)).as_raw_fd() as usize)
    }

    /// One of them.
    pub(super) fn at(&self, which: SocketId) -> BorrowedFd<'_> {
        self.pair(which.side()).socket(which.component())
    }
}

/// An RTP socket and its RTCP neighbour.
pub(super) struct Pair {
    local: SocketAddr,
    rtp: OwnedFd,
    rtcp: OwnedFd,
    reusable: Option<Reusable>,
    /// Whether the RTP socket was connected during the present call.
    was_connected: AtomicBool,
    /// The epoll instance that has both sockets.
    poll: Mutex<Option<Arc<OwnedFd>>>,
}

impl Pair {
    /// With `freebind`, the address need not be the machine's yet.
    pub(super) fn bind(local: SocketAddr, freebind: bool, traffic_class: u8) -> io::Result<Pair> {
        Ok(Pair {
            local,
            rtp: bind(local, freebind, traffic_class)?,
            rtcp: bind(rtcp_address(local)?, freebind, traffic_class)?,
            reusable: None,
            was_connected: AtomicBool::new(false),
            poll: Mutex::default(),
        })
    }

    pub(super) const fn local(&self) -> SocketAddr {
        self.local
    }

    pub(super) const fn reusable(&self) -> Option<Reusable> {
        self.reusable
    }

    pub(super) fn with_reusable(self, reusable: Option<Reusable>) -> Pair {
        Pair { reusable, ..self }
    }

    /// Connects the RTP socket.
    pub(super) fn connect(&self, peer: SocketAddr) -> io::Result<()> {
        self.was_connected.store(true, Ordering::Relaxed);
        Ok(connect(&self.rtp, &peer)?)
    }

    /// Lets the RTP socket receive from all sources again.
    pub(super) fn disconnect(&self) -> io::Result<()> {
        Ok(connect_unspec(&self.rtp)?)
    }

    /// Disconnects it after a call. A short call has made no connection, and needs no system call.
    pub(super) fn reset(&mut self) -> io::Result<()> {
        if std::mem::take(self.was_connected.get_mut()) {
            self.disconnect()?;
        }
        Ok(())
    }

    /// Has `poll`, and no other epoll instance, report its packets with a [`Token`].
    pub(super) fn register(&self, poll: &Arc<OwnedFd>) -> io::Result<()> {
        let is_same = |known: &Arc<OwnedFd>| Arc::ptr_eq(known, poll);
        if lock(&self.poll).as_ref().is_some_and(is_same) {
            return Ok(());
        }
        self.unregister();
        *lock(&self.poll) = Some(Arc::clone(poll));
        for socket in self.both() {
            let token = (socket.as_raw_fd() as u64) << 16 | u64::from(self.local.port());
            let data = epoll::EventData::new_u64(token);
            if let Err(error) = epoll::add(poll, socket, data, epoll::EventFlags::IN) {
                // The pair's next call tries again.
                self.unregister();
                return Err(error.into());
            }
        }
        Ok(())
    }

    pub(super) fn unregister(&self) {
        if let Some(poll) = lock(&self.poll).take() {
            for socket in self.both() {
                // It fails only for a socket that could not be added.
                let _ = epoll::delete(&poll, socket);
            }
        }
    }

    /// Whether neither socket has a packet or a pending error.
    pub(super) fn is_empty(&self) -> bool {
        let mut sockets = self
            .both()
            .map(|socket| PollFd::from_borrowed_fd(socket, PollFlags::IN));
        let no_wait = Timespec {
            tv_sec: 0,
            tv_nsec: 0,
        };
        rustix::event::poll(&mut sockets, Some(&no_wait)) == Ok(0)
    }

    /// Takes the next packet or error of each socket, and passes the packets to `on_packet`.
    pub(super) fn receive(&self, mut on_packet: impl FnMut(Component, SocketAddr, &[u8])) {
        let mut buffer = [0_u8; PACKET_MAX];
        for (socket, component) in self
            .both()
            .into_iter()
            .zip([Component::Rtp, Component::Rtcp])
        {
            if let Ok((length, _, Some(from))) =
                recvfrom(socket, &mut buffer[..], RecvFlags::DONTWAIT)
                && let Ok(from) = SocketAddr::try_from(from)
                && let Some(packet) = buffer.get(..length)
            {
                on_packet(component, from, packet);
            }
        }
    }

    /// Drops queued packets, which would hold the kernel's memory.
    fn discard(&self) {
        for socket in self.both() {
            for _ in 0..DISCARDED_MAX {
                if recv(socket, &mut [0_u8; 1], RecvFlags::DONTWAIT).is_err() {
                    break;
                }
            }
        }
    }

    fn socket(&self, component: Component) -> BorrowedFd<'_> {
        match component {
            Component::Rtp => self.rtp.as_fd(),
            Component::Rtcp => self.rtcp.as_fd(),
        }
    }

    fn both(&self) -> [BorrowedFd<'_>; 2] {
        [self.rtp.as_fd(), self.rtcp.as_fd()]
    }
}

/// Only EAGAIN shows an empty socket: a pending ICMP error is reported before queued packets.
pub(super) fn is_empty(socket: BorrowedFd<'_>) -> bool {
    let flags = RecvFlags::PEEK | RecvFlags::DONTWAIT;
    recv(socket, &mut [0_u8; 1], flags) == Err(Errno::AGAIN)
}

/// The odd port after an RTP port.
fn rtcp_address(rtp: SocketAddr) -> io::Result<SocketAddr> {
    let port = rtp
        .port()
        .checked_add(1)
        .ok_or(io::ErrorKind::AddrNotAvailable)?;
    Ok(SocketAddr::new(rtp.ip(), port))
}

fn bind(at: SocketAddr, freebind: bool, traffic_class: u8) -> io::Result<OwnedFd> {
    let socket = Socket::new(
        Domain::for_address(at),
        Type::DGRAM.nonblocking().cloexec(),
        Some(Protocol::UDP),
    )?;
    if at.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    set_traffic_class(&socket, at.ip(), traffic_class)?;
    if freebind {
        set_freebind(&socket, at.ip())?;
    }
    socket.bind(&at.into())?;
    Ok(socket.into())
}

/// More packets than a recorder sends between two sweeps.
const DISCARDED_MAX: usize = 32;
