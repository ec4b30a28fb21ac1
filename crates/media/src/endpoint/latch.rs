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
//!
//! **Third hosts.** Any host in the entry's latch networks may latch as well (RFC 7362 §5). It yields to a stream from
//! exactly the signalled address and port.

use std::net::{IpAddr, SocketAddr};

use env::{RelayRemote, SideConfig};
use ipnet::IpNet;
use machine::Instant;

use super::rebinding::{Rebinding, SILENCE_MIN};
use super::source_port::SourcePorts;
use crate::packet::Component;

/// The signalled and learned addresses of one peer.
#[derive(Debug)]
pub(super) struct Latch {
    signalled: Option<RelayRemote>,
    latchable: Latchable,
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

/// The hosts that may be latched.
#[derive(Debug, PartialEq, Eq)]
struct Latchable {
    sip_source: Option<IpAddr>,
    networks: Vec<IpNet>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// The signalled address is in use; any of its ports may send.
    Signalled,
    /// The first valid packet from a latchable host, or from the one in use, decides.
    Open,
    /// Only the learned address and port may send.
    Learned(IpAddr),
}

/// The reason why an RTP source is admitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Expected,
    /// Another source takes over the stream.
    Rebinding,
}

impl Latch {
    pub fn new(config: &SideConfig) -> Latch {
        let latchable = Latchable::of(config);
        let remote = latchable.first_remote(config);
        Latch {
            signalled: config.remote,
            remote,
            state: latchable.first_state(),
            latchable,
            is_rtcp_learned: false,
            is_presumed: remote != config.remote,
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
        let latchable = Latchable::of(config);
        if config.remote != self.signalled || latchable != self.latchable {
            let remote = latchable.first_remote(config);
            self.rebinding
                .signalled(now, self.remote, self.is_replaced_by(config));
            self.ports.signalled(now);
            self.signalled = config.remote;
            self.latchable = latchable;
            self.remote = remote;
            self.is_rtcp_learned = false;
            self.is_presumed = remote != config.remote;
        }
        self.state = self.latchable.first_state();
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
            let is_latchable = self.latchable.sip_source == Some(from.ip());
            if !is_latchable {
                self.ports.note_early(now, from);
            }
            return is_latchable.then_some(Admission::Expected);
        };
        if from != remote.rtp {
            if self.rebinding.is_stale_rtp(now, from, ssrc) {
                return None;
            }
            let is_at_third_host = self.is_third_host(remote.rtp.ip());
            if is_at_third_host && self.signalled.is_some_and(|named| named.rtp == from) {
                return Some(Admission::Rebinding);
            }
            match self.state {
                State::Learned(_) => {
                    let rebinds = self.latchable.contains(from.ip())
                        && self.rebinding.allows(now, (remote.rtp, last_at), ssrc);
                    return rebinds.then_some(Admission::Rebinding);
                }
                // A takeover or a repeated offer must not give a running stream's place to a neighbour.
                State::Open
                    if is_at_third_host
                        && from.ip() != remote.rtp.ip()
                        && now.since(last_at) < SILENCE_MIN =>
                {
                    return None;
                }
                State::Open if self.latchable.contains(from.ip()) => {}
                // The learned address is only presumed, so the signalled host may still be the real one.
                State::Open if self.is_presumed && self.is_signalled(from.ip()) => {}
                State::Open | State::Signalled if remote.rtp.ip() == from.ip() => {}
                State::Open | State::Signalled => return None,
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
            self.state = State::Open;
            self.is_rtcp_learned = false;
        }
        let has_moved = match self.state {
            State::Open => self.close(from),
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
    fn close(&mut self, from: SocketAddr) -> bool {
        // Before the peer's SDP arrives there is no address to correct.
        let (Some(remote), Some(signalled)) = (self.remote, self.signalled) else {
            return false;
        };
        let was_presumed = std::mem::take(&mut self.is_presumed);
        if !self.latchable.contains(from.ip()) {
            self.state = State::Signalled;
            self.remote = Some(signalled);
            return remote != signalled;
        }
        self.state = State::Learned(from.ip());
        if remote.rtp == from {
            return was_presumed;
        }
        self.is_rtcp_learned &= remote.rtp.ip() == from.ip();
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
            State::Open => false,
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
        self.latchable.contains(host) || self.is_signalled(host)
    }

    /// Whether the peer's SDP has arrived, and this host is neither the peer's nor that of the stream which it replaced.
    pub fn is_unexpected(&self, host: IpAddr) -> bool {
        self.signalled.is_some() && !self.knows(host) && !self.rebinding.was_at(host)
    }

    fn is_signalled(&self, host: IpAddr) -> bool {
        self.signalled.is_some_and(|named| named.rtp.ip() == host)
    }

    /// Whether a host is neither in the peer's SDP nor the source of its SIP.
    fn is_third_host(&self, host: IpAddr) -> bool {
        self.latchable.sip_source != Some(host) && !self.is_signalled(host)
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

impl Latchable {
    fn of(config: &SideConfig) -> Latchable {
        Latchable {
            sip_source: config.latch,
            networks: config.latch_networks.clone(),
        }
    }

    fn contains(&self, host: IpAddr) -> bool {
        self.sip_source == Some(host) || self.networks.iter().any(|network| network.contains(&host))
    }

    fn first_state(&self) -> State {
        if self.sip_source.is_none() && self.networks.is_empty() {
            State::Signalled
        } else {
            State::Open
        }
    }

    /// The addresses to use before the peer's first packet.
    fn first_remote(&self, config: &SideConfig) -> Option<RelayRemote> {
        let learned = config.learned.filter(|learned| self.contains(learned.ip()));
        config.remote.map(|signalled| RelayRemote {
            rtp: learned.unwrap_or(signalled.rtp),
            ..signalled
        })
    }
}

const STEADY_PACKETS: u32 = 10;
