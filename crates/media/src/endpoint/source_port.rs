//! Selects the accepted source ports of a peer's IP address. RFC 3264 does not require a peer to send from the port it
//! receives on. However, a gateway that missed the end of an earlier call still sends that call's RTP to one of our
//! ports, which the next call may be using.

use std::net::SocketAddr;
use std::time::Duration;

use machine::Instant;

/// The number of packets dropped from an unconfirmed stream: four of 20 ms outlast the gap between two of 60 ms.
const RUN: u16 = 4;
/// A stream that has run beside the peer's own needs five seconds of its silence, at 20 ms a packet.
const RUN_MAX: u16 = 250;
/// A peer's RTP never precedes its SDP by this much.
const AHEAD: Duration = Duration::from_millis(250);

/// Distinguishes one peer's stream from others with the same IP address.
#[derive(Debug, Default)]
pub(super) struct SourcePorts {
    /// The last SSRC received from the signalled port.
    own: Option<u32>,
    /// The source that was sending before the peer's SDP arrived, and since when.
    early: Option<(SocketAddr, Instant)>,
    /// Doubtful packets since the last of the peer's own.
    run: u16,
    /// The number of times that the peer's own stream has interrupted them.
    clashes: u16,
}

impl SourcePorts {
    /// Notes a packet that was received before the peer's address is known.
    pub fn note_early(&mut self, now: Instant, from: SocketAddr) {
        self.early.get_or_insert((from, now));
    }

    /// The peer has signalled its address, or another.
    pub fn signalled(&mut self, now: Instant) {
        let early = self.early.filter(|(_, since)| now.since(*since) >= AHEAD);
        *self = SourcePorts {
            early,
            ..SourcePorts::default()
        };
    }

    /// Whether a packet is accepted from a peer whose RTP address is `signalled`.
    #[inline]
    pub fn accepts(&mut self, signalled: SocketAddr, from: SocketAddr, ssrc: u32) -> bool {
        if from == signalled {
            self.clashes = self.clashes.saturating_add(u16::from(self.run > 0));
            self.own = Some(ssrc);
            self.run = 0;
            return true;
        }
        let is_doubtful = match self.own {
            Some(own) => own != ssrc,
            None => self.early.is_some_and(|(early, _)| early == from),
        };
        self.run = self.run.saturating_add(u16::from(is_doubtful));
        !is_doubtful || self.run > RUN.saturating_mul(self.clashes).clamp(RUN, RUN_MAX)
    }
}
