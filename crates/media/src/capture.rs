//! Decrypted copies of received RTP packets, for call traces.

use std::net::SocketAddr;

use env::Tap;

use crate::packet::header_length;

/// A received RTP packet after decryption.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CapturedPacket<'a> {
    /// The call that it belongs to.
    pub call: u64,
    /// The local address that received it.
    pub local: SocketAddr,
    /// The packet, with DTMF digits masked.
    pub packet: &'a [u8],
}

/// The last received packet.
#[derive(Debug)]
pub(crate) struct Capture {
    tap: Tap,
    is_paused: bool,
    last: Option<SocketAddr>,
    bytes: Vec<u8>,
}

impl Capture {
    pub(crate) const fn new(tap: Tap) -> Capture {
        Capture {
            tap,
            is_paused: false,
            last: None,
            bytes: Vec::new(),
        }
    }

    pub(crate) const fn set_tap(&mut self, tap: Tap) {
        self.tap = tap;
    }

    pub(crate) const fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
    }

    /// Copies a packet that was received on `local`, unless the recordings are paused.
    pub(crate) fn record(&mut self, local: SocketAddr, packet: &[u8], payload: u8) {
        if self.is_paused {
            return;
        }
        self.bytes.clear();
        self.bytes.extend_from_slice(packet);
        let is_event = (self.tap.digits >> payload) & 1 == 1;
        if is_event {
            let start = header_length(&self.bytes).unwrap_or_default();
            // Each event begins with its code (RFC 4733 §2.3); its duration need not be masked.
            let events = self
                .bytes
                .get_mut(start..)
                .unwrap_or_default()
                .chunks_mut(4);
            for code in events.filter_map(|event| event.first_mut()) {
                *code = MASK;
            }
        }
        self.last = Some(local);
    }

    /// Returns each packet once.
    pub(crate) fn poll(&mut self) -> Option<CapturedPacket<'_>> {
        let local = self.last.take()?;
        Some(CapturedPacket {
            call: self.tap.call,
            local,
            packet: &self.bytes,
        })
    }
}

/// No digit has this code (RFC 4733 §3.2).
const MASK: u8 = 0xFF;
