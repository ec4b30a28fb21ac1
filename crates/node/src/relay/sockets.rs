//! The four sockets of a relayed stream: RTP and RTCP towards the caller, RTP and RTCP towards the callee.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;

use env::{RelayEntry, RelayId, RelaySide};
use machine::Instant;
use media::Component;
use socket2::{Domain, Protocol, Socket, Type};

use super::{Shared, Step};
use crate::world::{set_freebind, set_traffic_class};

/// One of a stream's sockets, by number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SocketId(u8);

impl SocketId {
    /// All of them, in the order in which [`Sockets`] keeps them.
    pub(super) const ALL: [SocketId; 4] = [SocketId(0), SocketId(1), SocketId(2), SocketId(3)];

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

/// The bound sockets of one stream: a pair towards each side.
pub(super) struct Sockets {
    ingress: Arc<Pair>,
    egress: Arc<Pair>,
}

/// An RTP socket and its RTCP neighbour.
struct Pair {
    local: SocketAddr,
    rtp: OwnedFd,
    rtcp: OwnedFd,
}

impl Sockets {
    /// Binds the four ports of an entry, or keeps those of `old` that serve it already.
    /// Addresses of `floating` need not be the machine's yet.
    pub(super) fn bind(
        entry: &RelayEntry,
        old: Option<&Sockets>,
        floating: &BTreeSet<IpAddr>,
        traffic_class: u8,
    ) -> io::Result<Sockets> {
        let pair = |local: SocketAddr, old: Option<&Arc<Pair>>| match old {
            Some(old) if old.local == local => Ok(Arc::clone(old)),
            _ => Pair::bind(local, floating.contains(&local.ip()), traffic_class).map(Arc::new),
        };
        Ok(Sockets {
            ingress: pair(entry.ingress.local, old.map(|old| &old.ingress))?,
            egress: pair(entry.egress.local, old.map(|old| &old.egress))?,
        })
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

    /// One of them.
    pub(super) fn at(&self, which: SocketId) -> BorrowedFd<'_> {
        let pair = match which.side() {
            RelaySide::Ingress => &self.ingress,
            RelaySide::Egress => &self.egress,
        };
        match which.component() {
            Component::Rtp => pair.rtp.as_fd(),
            Component::Rtcp => pair.rtcp.as_fd(),
        }
    }
}

impl Pair {
    fn bind(local: SocketAddr, freebind: bool, traffic_class: u8) -> io::Result<Pair> {
        let rtp = bind(local, freebind, traffic_class)?;
        let rtcp = bind(rtcp_address(local)?, freebind, traffic_class)?;
        Ok(Pair { local, rtp, rtcp })
    }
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
