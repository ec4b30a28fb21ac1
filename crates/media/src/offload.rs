//! One direction of a plain stream as a rule that the kernel can follow, and what the kernel reports of it.

use std::net::SocketAddr;

use machine::Instant;

/// RTP from `source` to `receiver` is sent on from `sender` to `destination`, unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Offload {
    /// The peer that sends.
    pub source: SocketAddr,
    /// Our port towards it.
    pub receiver: SocketAddr,
    /// Our port towards the other peer.
    pub sender: SocketAddr,
    /// That peer.
    pub destination: SocketAddr,
    /// Ticks per second of the RTP timestamp.
    pub clock_rate: u32,
}

/// The state from which loss and jitter are counted on (RFC 3550 A.1, A.8).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The synchronisation source.
    pub ssrc: u32,
    /// Its first sequence number.
    pub base: u16,
    /// Its highest one, extended.
    pub newest: u64,
    /// The last packet's transit time in ticks, modulo 2³².
    pub transit: u32,
    /// That packet's timestamp.
    pub timestamp: u32,
    /// The jitter in sixteenths of a tick.
    pub jitter_x16: u32,
}

/// The packets that the kernel has forwarded since its last report: at least one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Forwarded {
    /// Their number.
    pub packets: u64,
    /// Their bytes, without IP and UDP headers.
    pub bytes: u64,
    /// Those of them with G.729.
    pub g729_packets: u64,
    /// The arrival of the last one.
    pub last_at: Instant,
    /// Its payload type.
    pub last_payload: u8,
    /// The state after it.
    pub position: Position,
}
