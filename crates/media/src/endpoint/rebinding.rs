//! A change of a stream's source port: a NAT changed its mapping, the peer moved its media, or a transfer replaced the peer.
//!
//! Other hosts may share the latched IP address, so silence of the latched port is not enough to move the latch. The old and
//! the new peer may share it, too (two telephones behind one NAT, two calls of one gateway), so the old stream is recognised
//! by its port and SSRC.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use env::RelayRemote;
use machine::Instant;

/// The current and the previous stream of one endpoint.
#[derive(Debug, Default)]
pub(super) struct Rebinding {
    /// The SSRC of the last accepted packet.
    ssrc: Option<u32>,
    previous: Option<Box<Previous>>,
}

/// The stream before the last signalled change of address.
#[derive(Debug)]
struct Previous {
    remote: RelayRemote,
    ssrc: Option<u32>,
    changed_at: Instant,
    /// Whether the SDP named another host, not only another port.
    is_replaced: bool,
    /// Its packets are dropped until then. The limit lets a peer recover that changed its SDP but not its source.
    stale_until: Instant,
}

impl Rebinding {
    /// The SDP named another address while `remote` was in use. A replaced peer is ignored at once. After a change of the
    /// port alone, the old stream is ignored as soon as the new one arrives.
    pub fn signalled(&mut self, now: Instant, remote: Option<RelayRemote>, is_replaced: bool) {
        let ssrc = self.ssrc;
        let stale_until = if is_replaced { now + MOVE_WINDOW } else { now };
        self.previous = remote.map(|remote| {
            Box::new(Previous {
                remote,
                ssrc,
                changed_at: now,
                is_replaced,
                stale_until,
            })
        });
    }

    /// A packet was accepted; `is_in_use`: it came from the address that the endpoint sends to.
    #[inline]
    pub fn received(&mut self, now: Instant, from: SocketAddr, ssrc: Option<u32>, is_in_use: bool) {
        self.ssrc = ssrc;
        if let Some(previous) = &mut self.previous
            && is_in_use
            && from != previous.remote.rtp
        {
            previous.stale_until = now + MOVE_WINDOW;
        }
    }

    /// Whether an RTP packet belongs to the previous stream and must be dropped.
    pub fn is_stale_rtp(&self, now: Instant, from: SocketAddr, ssrc: Option<u32>) -> bool {
        self.stale(now)
            .is_some_and(|previous| (previous.remote.rtp, previous.ssrc) == (from, ssrc))
    }

    /// Whether an RTCP packet belongs to the previous stream and must be dropped.
    pub fn is_stale_rtcp(&self, now: Instant, from: SocketAddr) -> bool {
        self.stale(now)
            .is_some_and(|previous| previous.remote.rtcp == from)
    }

    /// Whether the previous stream came from this host.
    pub fn was_at(&self, host: IpAddr) -> bool {
        self.previous
            .as_deref()
            .is_some_and(|previous| previous.remote.rtp.ip() == host)
    }

    fn stale(&self, now: Instant) -> Option<&Previous> {
        self.previous
            .as_deref()
            .filter(|previous| now < previous.stale_until)
    }

    /// Whether a packet from another port may take over from `learned`, which last sent at `last`.
    ///
    /// If late packets of the previous stream closed the latch, a new SSRC takes over at once. In every other case `learned`
    /// must have fallen silent, and the packet must continue its SSRC or follow a signalled move.
    pub fn allows(
        &self,
        now: Instant,
        (learned, last): (SocketAddr, Instant),
        ssrc: Option<u32>,
    ) -> bool {
        let previous = self
            .previous
            .as_deref()
            .filter(|previous| previous.remote.rtp == learned);
        let is_moving =
            previous.is_some_and(|previous| now.since(previous.changed_at) < MOVE_WINDOW);
        let is_held_by_previous = previous.is_some_and(|previous| {
            previous.ssrc == self.ssrc && (is_moving || previous.is_replaced)
        });
        let is_silent = now.since(last) >= SILENCE_MIN;
        match ssrc {
            Some(_) if ssrc == self.ssrc => is_silent,
            Some(_) if is_held_by_previous => true,
            Some(_) | None => is_silent && is_moving,
        }
    }
}

/// The silence of the learned port that allows a move: several packets of the longest usual packet time.
pub(super) const SILENCE_MIN: Duration = Duration::from_millis(200);
/// For this long after a signalled move, the old stream may still arrive and the new one may begin.
const MOVE_WINDOW: Duration = Duration::from_secs(5);
