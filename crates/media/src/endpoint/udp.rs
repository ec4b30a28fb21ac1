//! The endpoint for one peer on a pair of UDP ports: its latch, SRTP context, silence timer and statistics.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use env::{RelayKind, RelayRemote, RtpSource, SideConfig, SideFigures, SrtpMark};
use machine::Instant;

use super::EndpointId;
use super::dropped_hosts::DroppedHosts;
use super::latch::Latch;
use super::silence::Silence;
use super::srtp_context::SrtpContext;
use super::statistics::Statistics;
use crate::earlier_streams::{Arrival, EarlierStreams, Peer, Screening};
use crate::events::{Event, Events};
use crate::offload::{Forwarded, Offload, Position};
use crate::packet::{Component, Packet, is_rtcp, read_rtp};
use crate::srtp::Refused;
use crate::verdict::DropReason;

/// Validates and decrypts the packets from one peer, and addresses and encrypts the packets for it.
#[derive(Debug)]
pub(crate) struct UdpEndpoint {
    id: EndpointId,
    kind: RelayKind,
    local: SocketAddr,
    /// False while the peer is on hold.
    receives: bool,
    /// Whether the peer can know the port.
    is_advertised: bool,
    /// Until then, the earliest time for the next report of a stream.
    report_at: Instant,
    earlier: EarlierStreams,
    /// The last datagram that was accepted at the RTP port.
    last: Option<Arrival>,
    latch: Latch,
    dropped_hosts: DroppedHosts,
    srtp: SrtpContext,
    silence: Silence,
    statistics: Statistics,
}

impl UdpEndpoint {
    /// `silence`: the time without media that is reported. `resumed`: the SRTP checkpoints of the call's earlier owners.
    pub fn new(
        now: Instant,
        id: EndpointId,
        kind: RelayKind,
        config: &SideConfig,
        silence: Option<Duration>,
        resumed: Option<Vec<SrtpMark>>,
    ) -> UdpEndpoint {
        let mut srtp = SrtpContext::new(resumed);
        srtp.update(config.keys);
        UdpEndpoint {
            id,
            kind,
            local: config.local,
            receives: config.receives,
            is_advertised: true,
            report_at: now,
            earlier: EarlierStreams::default(),
            last: None,
            latch: Latch::new(config),
            dropped_hosts: DroppedHosts::default(),
            srtp,
            silence: Silence::new(now, silence, !is_held(config)),
            statistics: Statistics::default(),
        }
    }

    /// Applies a new offer or answer, which may name another peer.
    pub fn update(
        &mut self,
        now: Instant,
        kind: RelayKind,
        config: &SideConfig,
        silence: Option<Duration>,
        resumed: Option<Vec<SrtpMark>>,
    ) {
        self.kind = kind;
        self.local = config.local;
        self.receives = config.receives;
        if let Some(resumed) = resumed {
            self.srtp.resume(resumed);
        }
        self.srtp.update(config.keys);
        self.silence.update(now, silence, !is_held(config));
        self.statistics.set_held(is_held(config));
        if self.latch.is_replaced_by(config) {
            self.silence.restart(now);
        }
        self.latch.update(now, config);
    }

    /// Whether the peer is sent RTP. It is not during hold.
    pub const fn receives(&self) -> bool {
        self.receives
    }

    /// Validates a datagram from the network and decrypts it in place.
    #[inline]
    pub fn receive(
        &mut self,
        now: Instant,
        component: Component,
        from: SocketAddr,
        bytes: &mut [u8],
        events: &mut Events,
    ) -> Result<Packet, DropReason> {
        let received = match component {
            _ if self.is_foreign(now, component, from, bytes, events) => {
                Err(DropReason::UnknownSource)
            }
            Component::Rtp => self.receive_rtp(now, from, bytes, events),
            Component::Rtcp => self.receive_rtcp(now, from, bytes, events),
        };
        if let Err(reason) = received {
            self.statistics.dropped(reason);
        }
        received
    }

    /// Whether a datagram belongs to an earlier call on this port.
    #[inline]
    fn is_foreign(
        &mut self,
        now: Instant,
        component: Component,
        from: SocketAddr,
        bytes: &[u8],
        events: &mut Events,
    ) -> bool {
        if !self.is_advertised {
            self.earlier.observe(now, component, from, bytes);
            // The report is repeated, because a call can record nothing before it is admitted.
            if now >= self.report_at
                && component == Component::Rtp
                && let Some(header) = read_rtp(bytes)
            {
                self.report_at = now + REPORT_INTERVAL;
                let source = RtpSource {
                    address: from,
                    ssrc: header.ssrc,
                };
                events.push(self.id, Event::Foreign(source));
            }
            return true;
        }
        if self.earlier.is_empty() {
            return false;
        }
        let arrival = Arrival::read(now, component, from, bytes);
        let screening = match component {
            Component::Rtp => self.earlier.screen_rtp(arrival, self.peer()),
            Component::Rtcp => self.earlier.screen_rtcp(arrival, self.peer()),
        };
        if let Screening::Report(source) = screening {
            events.push(self.id, Event::Foreign(source));
        }
        screening != Screening::Pass
    }

    const fn peer(&self) -> Peer {
        Peer {
            signalled: self.latch.signalled(),
            last: self.last,
        }
    }

    pub const fn set_advertised(&mut self, is_advertised: bool) {
        self.is_advertised = is_advertised;
    }

    pub const fn earlier_streams(&mut self) -> &mut EarlierStreams {
        &mut self.earlier
    }

    /// Takes the streams that may still arrive after the call.
    pub fn take_streams(&mut self, now: Instant) -> EarlierStreams {
        std::mem::take(&mut self.earlier).after_call(now, self.peer())
    }

    /// A packet changes the latched address only after it has been authenticated.
    #[inline]
    fn receive_rtp(
        &mut self,
        now: Instant,
        from: SocketAddr,
        bytes: &mut [u8],
        events: &mut Events,
    ) -> Result<Packet, DropReason> {
        let is_rtp = matches!(self.kind, RelayKind::Rtp { .. });
        let header = if is_rtp { read_rtp(bytes) } else { None };
        let ssrc = header.map(|header| header.ssrc);
        let admission = self.latch.admit_rtp(
            now,
            from,
            ssrc,
            self.silence.since(),
            self.srtp.is_enabled(),
        );
        let Some(admission) = admission else {
            let is_media = header.is_some() || !is_rtp;
            let host = from.ip();
            if is_media && self.latch.is_unexpected(host) && self.dropped_hosts.count(host) {
                events.push(self.id, Event::Dropped(host));
            }
            return Err(DropReason::UnknownSource);
        };
        let mut length = bytes.len();
        let mut mark = None;
        if let RelayKind::Rtp { clock_rate } = self.kind {
            let header = header.as_ref().ok_or(DropReason::Invalid)?;
            (length, mark) = self.srtp.open(bytes, Some(header)).map_err(drop_reason)?;
            self.statistics.received_rtp(now, header, clock_rate);
        }
        self.statistics.received(now, bytes.len());
        if self.last.is_none() {
            // They may resume after a takeover, so a successor must know of them too.
            for source in self.earlier.paused() {
                if self.latch.knows(source.address.ip()) {
                    events.push(self.id, Event::Foreign(source));
                }
            }
        }
        self.last = Some(Arrival {
            at: now,
            from,
            ssrc,
            sequence: header.map_or(0, |header| header.sequence),
        });
        if self.latch.accept_rtp(now, from, ssrc, admission) {
            self.report_latch(events);
        }
        if let Some(mark) = mark {
            events.request_mark(now, self.id, mark);
        }
        let is_comfort_noise = header.is_some_and(|header| header.payload == COMFORT_NOISE);
        if self.silence.received(now, is_comfort_noise) {
            events.push(self.id, Event::Resumed);
        }
        Ok(Packet::new(Component::Rtp, header, length))
    }

    fn receive_rtcp(
        &mut self,
        now: Instant,
        from: SocketAddr,
        bytes: &mut [u8],
        events: &mut Events,
    ) -> Result<Packet, DropReason> {
        if !self.latch.admits_rtcp(now, from) {
            return Err(DropReason::UnknownSource);
        }
        let length = match self.kind {
            RelayKind::Rtp { .. } if !is_rtcp(bytes) => return Err(DropReason::Invalid),
            RelayKind::Rtp { .. } => self.srtp.open(bytes, None).map_err(drop_reason)?.0,
            RelayKind::Datagrams => bytes.len(),
        };
        self.statistics.received_rtcp(now);
        if self.latch.accept_rtcp(from) {
            self.report_latch(events);
        }
        Ok(Packet::new(Component::Rtcp, None, length))
    }

    fn report_latch(&self, events: &mut Events) {
        if let Some(remote) = self.latch.remote() {
            events.push(self.id, Event::Latched(remote));
        }
    }

    /// Prepares the packet in `buffer` for the peer and returns its destination and length. Only SRTP changes the buffer.
    #[inline]
    pub fn send(
        &mut self,
        now: Instant,
        packet: Packet,
        buffer: &mut [u8],
        events: &mut Events,
    ) -> Result<(SocketAddr, usize), DropReason> {
        let to = self
            .latch
            .destination(packet.component())
            .ok_or(DropReason::NoDestination)?;
        if packet.component() == Component::Rtp && !self.receives {
            return Err(DropReason::Held);
        }
        if !self.srtp.is_enabled() {
            return Ok((to, packet.length()));
        }
        let sealed = self
            .srtp
            .seal(buffer, packet.length(), packet.header().as_ref());
        if let Some(mark) = self.srtp.poll_wanted() {
            events.request_mark(now, self.id, mark);
        }
        let Ok(length) = sealed else {
            self.statistics.dropped(DropReason::Unsent);
            return Err(DropReason::Unsent);
        };
        Ok((to, length))
    }

    /// Counts an RTP packet from this peer that was forwarded to at least one other peer.
    #[inline]
    pub fn count_relayed(&mut self) {
        self.statistics.relayed();
    }

    /// An SRTP checkpoint that this endpoint requested has been committed.
    pub fn recorded(&mut self, mark: SrtpMark) {
        self.srtp.recorded(mark);
    }

    /// Reports new authentication failures, and silence.
    pub fn handle_timeout(&mut self, now: Instant, events: &mut Events) {
        if let Some(packets) = self.statistics.poll_forged() {
            events.push(self.id, Event::Forged(packets));
        }
        if self.silence.expire(now) {
            events.push(self.id, Event::Silent);
        }
    }

    /// The time at which the peer will count as silent.
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.silence.deadline()
    }

    /// The peer's RTP address, while the peer keeps sending from exactly that address.
    pub fn steady(&self, now: Instant) -> Option<SocketAddr> {
        let destination = self.latch.steady()?;
        let is_recent = now.since(self.silence.since()) <= STEADY_WITHIN;
        is_recent.then_some(destination)
    }

    /// The rule for this peer's RTP to another, if neither endpoint needs to see the packets.
    pub fn offload(&self, to: &UdpEndpoint) -> Option<Offload> {
        let RelayKind::Rtp { clock_rate } = self.kind else {
            return None;
        };
        let source = self.remote()?.rtp;
        let destination = to.remote()?.rtp;
        // A rule passes one SSRC. Before the peer's first packet it would take the first that it sees.
        let may_take_foreign = self.last.is_none() && !self.earlier.is_empty();
        let needs_packets = may_take_foreign
            || self.silence.is_reported()
            || self.statistics.reception().may_be_restarting();
        let is_plain = to.receives
            && !self.uses_srtp()
            && !to.uses_srtp()
            && !destination.ip().is_unspecified();
        (is_plain && !needs_packets).then_some(Offload {
            source,
            receiver: self.local,
            sender: to.local,
            destination,
            clock_rate,
        })
    }

    pub fn position(&self) -> Option<Position> {
        self.statistics.reception().export()
    }

    /// Takes the kernel's report.
    pub fn forwarded(&mut self, forwarded: &Forwarded, events: &mut Events) {
        let RelayKind::Rtp { clock_rate } = self.kind else {
            return;
        };
        self.statistics.forwarded(forwarded, clock_rate);
        self.last = self.remote().map(|remote| Arrival {
            at: forwarded.last_at,
            from: remote.rtp,
            ssrc: Some(forwarded.position.ssrc),
            sequence: forwarded.position.newest as u16,
        });
        self.latch
            .forwarded(forwarded.last_at, forwarded.position.ssrc);
        let is_comfort_noise = forwarded.last_payload == COMFORT_NOISE;
        if self.silence.received(forwarded.last_at, is_comfort_noise) {
            events.push(self.id, Event::Resumed);
        }
    }

    pub fn knows(&self, host: IpAddr) -> bool {
        self.latch.knows(host)
    }

    pub fn remote(&self) -> Option<RelayRemote> {
        self.latch.remote()
    }

    #[inline]
    pub const fn local(&self) -> SocketAddr {
        self.local
    }

    #[inline]
    pub const fn uses_srtp(&self) -> bool {
        self.srtp.is_enabled()
    }

    pub fn figures(&self) -> SideFigures {
        self.statistics.figures(self.kind)
    }
}

/// Whether the peer holds the call, or is held. One that holds may play music, but need not (RFC 3264 §8.4).
const fn is_held(config: &SideConfig) -> bool {
    !config.sends || !config.receives
}

const fn drop_reason(refused: Refused) -> DropReason {
    match refused {
        Refused::Forged => DropReason::Forged,
        Refused::Replayed => DropReason::Replayed,
    }
}

/// A peer that sends nothing for this long is no longer steady.
const STEADY_WITHIN: Duration = Duration::from_millis(150);

/// The interval between the reports of streams at a port that is not advertised.
const REPORT_INTERVAL: Duration = Duration::from_millis(100);

/// The static payload type of comfort noise (RFC 3551 §6).
const COMFORT_NOISE: u8 = 13;
