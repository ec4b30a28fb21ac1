//! Selects the accepted source ports of a peer's IP address. RFC 3264 does not require a peer to send from the port it
//! receives on. However, a gateway that missed the end of an earlier call still sends that call's RTP to one of our
//! ports, which the next call may be using. `earlier_streams.rs` drops those that were seen in time.

use std::net::SocketAddr;
use std::time::Duration;

use machine::Instant;

/// The number of packets dropped from an unconfirmed stream: four of 20 ms outlast the gap between two of 60 ms.
const DROPPED_MIN: u16 = 4;
/// A stream that has run beside the peer's own needs five seconds of its silence, at 20 ms a packet.
const DROPPED_MAX: u16 = 250;
/// A peer's RTP never precedes its SDP by this much.
const EARLY_MEDIA_MAX: Duration = Duration::from_millis(250);

/// Distinguishes one peer's stream from others with the same IP address.
#[derive(Debug, Default)]
pub(super) struct SourcePorts {
    /// The last SSRC received from the signalled port.
    own: Option<u32>,
    /// The source that was sending before the peer's SDP arrived, and since when.
    early: Option<(SocketAddr, Instant)>,
    /// Doubtful packets since the last of the peer's own.
    doubtful_packets: u16,
    /// The number of times that the peer's own stream has interrupted them.
    interruptions: u16,
}

impl SourcePorts {
    /// Notes a packet that was received before the peer's address is known.
    pub fn note_early(&mut self, now: Instant, from: SocketAddr) {
        self.early.get_or_insert((from, now));
    }

    /// The peer has signalled its address, or another.
    pub fn signalled(&mut self, now: Instant) {
        let early = self
            .early
            .filter(|(_, since)| now.since(*since) >= EARLY_MEDIA_MAX);
        *self = SourcePorts {
            early,
            ..SourcePorts::default()
        };
    }

    /// Whether a packet is accepted from a peer whose RTP address is `signalled`.
    #[inline]
    pub fn accepts(&mut self, signalled: SocketAddr, from: SocketAddr, ssrc: u32) -> bool {
        if from == signalled {
            self.interruptions = self
                .interruptions
                .saturating_add(u16::from(self.doubtful_packets > 0));
            self.own = Some(ssrc);
            self.doubtful_packets = 0;
            return true;
        }
        let is_doubtful = match self.own {
            Some(own) => own != ssrc,
            None => self.early.is_some_and(|(early, _)| early == from),
        };
        self.doubtful_packets = self.doubtful_packets.saturating_add(u16::from(is_doubtful));
        let dropped = DROPPED_MIN
            .saturating_mul(self.interruptions)
            .clamp(DROPPED_MIN, DROPPED_MAX);
        !is_doubtful || self.doubtful_packets > dropped
    }
}
