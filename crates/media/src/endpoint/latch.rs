//! A peer's addresses: the sources that packets are accepted from, and the destination that packets are sent to.
//!
//! A packet is accepted only from the address in the peer's SDP (`source_port.rs` selects among its ports) or from a
//! latched address. Packets are sent only to the signalled or the latched address.
//!
//! **Latching.** If the entry names a latch address (the source of the peer's SIP, when its SDP names another), the first
//! valid RTP packet from that address reveals the peer's real port. From then on only that address and port are accepted,
//! until the next offer or answer, or until the stream moves to another port of that address (`rebinding.rs`). If the
//! first valid packet comes from the signalled address instead, the peer's media server is separate from its SIP server,
//! and the latch closes on the signalled address. Until then, packets go to the entry's learned address if it has one.

use std::net::{IpAddr, SocketAddr};

use env::{RelayRemote, SideConfig};
use machine::Instant;

use super::rebinding::Rebinding;
use super::source_port::SourcePorts;
use crate::packet::Component;

/// The signalled and learned addresses of one peer.
#[derive(Debug)]
pub(super) struct Latch {
    signalled: Option<RelayRemote>,
    /// The only IP address that may be latched.
    latchable: Option<IpAddr>,
    /// The addresses in use.
    remote: Option<RelayRemote>,
    state: State,
    is_rtcp_learned: bool,
    /// Whether the RTP address in use is the entry's learned one, and no packet has come from there yet.
    is_presumed: bool,
    ports: SourcePorts,
    rebinding: Rebinding,
    /// The number of consecutive packets from exactly the RTP address in use.
    symmetric: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// The signalled address is in use; any of its ports may send.
    Signalled,
    /// The first valid packet from this IP address, or from the one in use, decides.
    Open(IpAddr),
    /// Only the learned address and port may send.
    Learned(IpAddr),
}

/// The reason why an RTP source is admitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Expected,
    /// Another port of the latched address takes over the stream.
    Rebinding,
}

impl Latch {
    pub fn new(config: &SideConfig) -> Latch {
        Latch {
            signalled: config.remote,
            latchable: config.latch,
            remote: first_remote(config),
            state: config.latch.map_or(State::Signalled, State::Open),
            is_rtcp_learned: false,
            is_presumed: first_remote(config) != config.remote,
            ports: SourcePorts::default(),
            rebinding: Rebinding::default(),
            symmetric: 0,
        }
    }

    /// Whether `config` signals another host. A change of the port alone may be the same peer, and 0.0.0.0 means hold
    /// (RFC 3264 §8.4).
    pub fn is_replaced_by(&self, config: &SideConfig) -> bool {
        let host = |remote: Option<RelayRemote>| {
            remote
                .map(|remote| remote.rtp.ip())
                .filter(|ip| !ip.is_unspecified())
        };
        host(self.signalled)
            .zip(host(config.remote))
            .is_some_and(|(old, new)| old != new)
    }

    /// Applies an offer or answer and opens the latch again. Unless the signalled addresses changed, a learned address stays
    /// in use until another is learned.
    pub fn update(&mut self, now: Instant, config: &SideConfig) {
        if (config.remote, config.latch) != (self.signalled, self.latchable) {
            let remote = first_remote(config);
            self.rebinding
                .signalled(now, self.remote, self.is_replaced_by(config));
            self.ports.signalled(now);
            self.signalled = config.remote;
            self.latchable = config.latch;
            self.remote = remote;
            self.is_rtcp_learned = false;
            self.is_presumed = remote != config.remote;
        }
        self.state = config.latch.map_or(State::Signalled, State::Open);
        self.symmetric = 0;
    }

    /// Checks the source of a datagram on the RTP port, before authentication. `ssrc` is `None` if it is not RTP; `last_at`
    /// is the time of the last accepted packet.
    #[inline]
    pub fn admit_rtp(
        &mut self,
        now: Instant,
        from: SocketAddr,
        ssrc: Option<u32>,
        last_at: Instant,
        uses_srtp: bool,
    ) -> Option<Admission> {
        let Some(remote) = &self.remote else {
            let is_latchable = self.state == State::Open(from.ip());
            if !is_latchable {
                self.ports.note_early(now, from);
            }
            return is_latchable.then_some(Admission::Expected);
        };
        if from != remote.rtp {
            if self.rebinding.is_stale_rtp(now, from, ssrc) {
                return None;
            }
            match self.state {
                State::Learned(ip) => {
                    let rebinds =
                        ip == from.ip() && self.rebinding.allows(now, (remote.rtp, last_at), ssrc);
                    return rebinds.then_some(Admission::Rebinding);
                }
                State::Open(ip) if ip == from.ip() => {}
                // The learned address is only presumed, so the signalled host may still be the real one.
                State::Open(_)
                    if self.is_presumed
                        && self
                            .signalled
                            .is_some_and(|named| named.rtp.ip() == from.ip()) => {}
                State::Open(_) | State::Signalled if remote.rtp.ip() == from.ip() => {}
                State::Open(_) | State::Signalled => return None,
            }
        }
        // With SRTP, the authentication tag identifies the peer's stream.
        let is_peer =
            uses_srtp || ssrc.is_none_or(|ssrc| self.ports.accepts(remote.rtp, from, ssrc));
        is_peer.then_some(Admission::Expected)
    }

    /// Records an admitted packet that proved valid. Returns true if it changed the address in use.
    #[inline]
    pub fn accept_rtp(
        &mut self,
        now: Instant,
        from: SocketAddr,
        ssrc: Option<u32>,
        admission: Admission,
    ) -> bool {
        if admission == Admission::Rebinding {
            self.state = State::Open(from.ip());
            self.is_rtcp_learned = false;
        }
        let has_moved = match self.state {
            State::Open(ip) => self.close(ip, from),
            State::Signalled | State::Learned(_) => false,
        };
        let is_symmetric = self
            .remote
            .as_ref()
            .is_some_and(|remote| remote.rtp == from);
        self.symmetric = if is_symmetric {
            self.symmetric.saturating_add(1)
        } else {
            0
        };
        self.rebinding.received(now, from, ssrc, is_symmetric);
        has_moved
    }

    /// Closes the open latch. Returns true if that changed the address in use, or confirmed a presumed one.
    fn close(&mut self, latchable: IpAddr, from: SocketAddr) -> bool {
        // Before the peer's SDP arrives there is no address to correct.
        let (Some(remote), Some(signalled)) = (self.remote, self.signalled) else {
            return false;
        };
        let was_presumed = std::mem::take(&mut self.is_presumed);
        if from.ip() != latchable {
            self.state = State::Signalled;
            if was_presumed {
                self.remote = Some(signalled);
            }
            return was_presumed;
        }
        self.state = State::Learned(latchable);
        if remote.rtp == from {
            return was_presumed;
        }
        // The RTCP address is learned separately; until then the signalled one is used.
        let rtcp = if self.is_rtcp_learned {
            remote.rtcp
        } else {
            signalled.rtcp
        };
        self.remote = Some(RelayRemote { rtp: from, rtcp });
        true
    }

    /// Checks the source of a datagram on the RTCP port, before authentication.
    pub fn admits_rtcp(&self, now: Instant, from: SocketAddr) -> bool {
        let Some(remote) = self.remote else {
            return false;
        };
        let is_other_port = match self.state {
            State::Signalled => remote.rtcp.ip() == from.ip(),
            State::Open(_) => false,
            // RTP has confirmed the IP address, so RTCP may latch one port of it.
            State::Learned(ip) => !self.is_rtcp_learned && ip == from.ip(),
        };
        remote.rtcp == from || (is_other_port && !self.rebinding.is_stale_rtcp(now, from))
    }

    /// Records an admitted RTCP packet that proved valid. Returns true if it changed the address in use.
    pub fn accept_rtcp(&mut self, from: SocketAddr) -> bool {
        if self.is_rtcp_learned || !matches!(self.state, State::Learned(_)) {
            return false;
        }
        let Some(remote) = &mut self.remote else {
            return false;
        };
        self.is_rtcp_learned = true;
        std::mem::replace(&mut remote.rtcp, from) != from
    }

    /// Whether any packet from this host can be admitted.
    pub fn knows(&self, host: IpAddr) -> bool {
        self.latchable == Some(host) || self.remote.is_some_and(|remote| remote.rtp.ip() == host)
    }

    /// Records packets from the address in use that the kernel has forwarded.
    pub fn forwarded(&mut self, now: Instant, ssrc: u32) {
        let Some(from) = self.destination(Component::Rtp) else {
            return;
        };
        self.ports.accepts(from, from, ssrc);
        self.accept_rtp(now, from, Some(ssrc), Admission::Expected);
    }

    pub const fn signalled(&self) -> Option<RelayRemote> {
        self.signalled
    }

    pub const fn remote(&self) -> Option<RelayRemote> {
        self.remote
    }

    #[inline]
    pub fn destination(&self, component: Component) -> Option<SocketAddr> {
        self.remote.as_ref().map(|remote| match component {
            Component::Rtp => remote.rtp,
            Component::Rtcp => remote.rtcp,
        })
    }

    /// The RTP address in use, if the last `STEADY_PACKETS` packets all came from it.
    pub fn steady(&self) -> Option<SocketAddr> {
        if self.symmetric < STEADY_PACKETS {
            return None;
        }
        self.destination(Component::Rtp)
    }
}

/// The addresses to use before the peer's first packet.
fn first_remote(config: &SideConfig) -> Option<RelayRemote> {
    let learned = config
        .learned
        .filter(|learned| config.latch == Some(learned.ip()));
    config.remote.map(|signalled| RelayRemote {
        rtp: learned.unwrap_or(signalled.rtp),
        ..signalled
    })
}

const STEADY_PACKETS: u32 = 10;
