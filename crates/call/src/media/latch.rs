//! The address that the relay has learned for a peer's first stream, for as long as the peer signals the same.

use std::net::{IpAddr, SocketAddr};

use env::{RelayEntry, SideConfig};

use crate::base::sides::Sides;

/// The latching state of one peer.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Latch {
    /// The stream, the address in its SDP, and that of the peer's signalling. Unknown until the relay is set.
    signalled: Option<(u8, SocketAddr, IpAddr)>,
    learned: Option<SocketAddr>,
}

impl Latch {
    /// As a record has it.
    pub fn restored(learned: Option<SocketAddr>) -> Latch {
        Latch { signalled: None, learned }
    }

    /// Notes the relay's configuration for the peer's first stream. A changed address discards the learned one.
    fn signal(&mut self, stream: u8, config: &SideConfig) {
        let signalled = config.remote.zip(config.latch).map(|(remote, source)| (stream, remote.rtp, source));
        if signalled.is_none() || self.signalled.is_some_and(|before| Some(before) != signalled) {
            self.learned = None;
        }
        self.signalled = signalled;
    }

    /// The relay has learned an address.
    pub fn learn(&mut self, stream: u8, address: SocketAddr) {
        if self.signalled.is_some_and(|(own, ..)| own == stream) {
            self.learned = Some(address);
        }
    }

    pub fn learned(&self) -> Option<SocketAddr> {
        self.learned
    }
}

/// Notes both peers' addresses in a relay entry, and seeds the entry with the learned addresses that are still valid.
pub(crate) fn signal(latches: &mut Option<Box<Sides<Latch>>>, stream: u8, entry: &mut RelayEntry) {
    if latches.is_none() && entry.ingress.latch.or(entry.egress.latch).is_none() {
        return;
    }
    let Sides { ingress, egress } = &mut **latches.get_or_insert_default();
    for (latch, config) in [(ingress, &mut entry.ingress), (egress, &mut entry.egress)] {
        latch.signal(stream, config);
        config.learned = latch.learned;
    }
}
