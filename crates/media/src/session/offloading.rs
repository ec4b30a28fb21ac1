//! The part of a session that lets the kernel forward a side's RTP.
//!
//! While a rule is installed, the shell passes on the kernel's reports. It removes the rule, with a last report, before it changes
//! the session or hands it an RTP packet from a host that [`RelaySession::knows`].

use std::net::IpAddr;

use env::RelaySide;

use super::{RelaySession, endpoint_of};
use crate::offload::{Forwarded, Offload, Position};

impl RelaySession {
    /// The rule for a side's RTP; `None` if the session must see each packet.
    pub fn offload(&self, side: RelaySide) -> Option<Offload> {
        self.router.offload(endpoint_of(side))
    }

    /// The state from which the kernel counts a side's packets on; `None` before the first.
    pub fn position(&self, side: RelaySide) -> Option<Position> {
        self.router.udp(endpoint_of(side))?.position()
    }

    /// Takes the kernel's report of a side's RTP.
    pub fn forwarded(&mut self, side: RelaySide, forwarded: &Forwarded) {
        self.router.forwarded(endpoint_of(side), forwarded);
    }

    /// Whether a packet from this host may be a side's.
    pub fn knows(&self, side: RelaySide, host: IpAddr) -> bool {
        self.router
            .udp(endpoint_of(side))
            .is_some_and(|endpoint| endpoint.knows(host))
    }

    /// The call that the stream belongs to.
    pub const fn call(&self) -> u64 {
        self.tap.call
    }
}
