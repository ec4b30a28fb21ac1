//! A second copy of the messages of quiet peers, which a busy peer can't displace.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::record::{HEAD, Head};
use crate::ring::Ring;

/// A ring into which each peer may write a part of its size in an hour.
pub struct Reserve {
    ring: Ring<Vec<u8>>,
    /// The bytes that a peer may write in an hour.
    allowance: usize,
    hour: u64,
    written: BTreeMap<IpAddr, usize>,
}

impl Reserve {
    /// An empty reserve of this size.
    pub fn new(bytes: usize) -> Reserve {
        Reserve {
            ring: Ring::open(vec![0; bytes]),
            allowance: bytes / PARTS,
            hour: 0,
            written: BTreeMap::new(),
        }
    }

    /// Keeps a message, unless its peer has used its allowance.
    pub fn push(&mut self, head: &Head, message: &[u8]) {
        let hour = head.at_us / HOUR_US;
        if hour != self.hour || self.written.len() == PEERS_MAX {
            self.hour = hour;
            self.written.clear();
        }
        let written = self.written.entry(head.remote.ip()).or_default();
        *written = written.saturating_add(HEAD + message.len());
        if *written <= self.allowance {
            self.ring.push(head, message);
        }
    }

    /// The messages that are kept.
    pub const fn ring(&self) -> &Ring<Vec<u8>> {
        &self.ring
    }
}

/// A peer's allowance is one of this many parts.
const PARTS: usize = 8;
const HOUR_US: u64 = 3_600_000_000;
/// The counts start again at this many peers, which bounds their memory.
const PEERS_MAX: usize = 65_536;
