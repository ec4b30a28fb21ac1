//! A stream of an earlier call that arrives at one of a call's ports.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::Side;

/// An RTP stream that the relay drops. A successor could not tell it from the peer's own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForeignStream {
    /// The side whose port receives it.
    pub side: Side,
    /// The index of that port's `m=` line.
    pub stream: u8,
    /// Its source address.
    pub from: SocketAddr,
    /// Its synchronisation source.
    pub ssrc: u32,
}
