//! `struct address` and `struct rule` of `bpf/relay.c`, as bytes.

use std::net::{IpAddr, SocketAddr};

use machine::Instant;
use media::{Forwarded, Offload, Position};
use rustix::time::{ClockId, clock_gettime};

pub(crate) type Key = [u8; 20];
pub(crate) type Value = [u8; 160];

/// Converts between the node's clock and the kernel's.
#[derive(Clone, Copy, Debug)]
pub struct Clocks {
    /// The kernel's time at which the node's clock read zero.
    origin_ns: u64,
}

impl Clocks {
    /// Reads the kernel's clock and then the node's, so that a converted deadline is never late.
    pub fn compare(now: impl FnOnce() -> Instant) -> Clocks {
        let kernel = clock_gettime(ClockId::Monotonic);
        let kernel = kernel.tv_sec.unsigned_abs() * 1_000_000_000 + kernel.tv_nsec.unsigned_abs();
        Clocks {
            origin_ns: kernel.saturating_sub(now().as_nanos()),
        }
    }

    pub(crate) fn to_kernel(self, at: Instant) -> u64 {
        at.as_nanos().saturating_add(self.origin_ns)
    }
}

pub(crate) fn address(at: SocketAddr) -> Key {
    let ip = match at.ip() {
        IpAddr::V4(ip) => ip.to_ipv6_mapped(),
        IpAddr::V6(ip) => ip,
    };
    zero_padded(ip.octets().into_iter().chain(at.port().to_be_bytes()))
}

/// The bytes, and zeros after them.
fn zero_padded<const N: usize>(mut bytes: impl Iterator<Item = u8>) -> [u8; N] {
    std::array::from_fn(|_| bytes.next().unwrap_or(0))
}

/// A rule that has forwarded nothing yet.
pub(crate) struct Rule<'a> {
    pub offload: &'a Offload,
    pub interface: u32,
    pub lease: u32,
    pub position: Option<Position>,
    pub until: Option<Instant>,
    pub traffic_class: u8,
}

impl Rule<'_> {
    pub fn encode(&self, clocks: Clocks) -> Value {
        let Rule {
            offload,
            interface,
            lease,
            position,
            until,
            traffic_class,
        } = *self;
        let addresses = [offload.source, offload.sender, offload.destination].map(address);
        let until = until.map_or(u64::MAX, |until| clocks.to_kernel(until));
        let newest = position.map_or(0, |position| position.newest);
        let source = position.map_or([0; 5], |position| {
            [
                u32::from(position.base) + 1,
                position.ssrc,
                position.transit,
                position.timestamp,
                position.jitter_x16,
            ]
        });
        let bytes = addresses.into_iter().flatten();
        let bytes = bytes.chain(
            [interface, lease, offload.clock_rate]
                .into_iter()
                .flat_map(u32::to_ne_bytes),
        );
        let bytes = bytes.chain(
            [until, clocks.origin_ns, 0, 0, 0, 0, newest]
                .into_iter()
                .flat_map(u64::to_ne_bytes),
        );
        let last_payload = 0;
        let words = source
            .into_iter()
            .chain([last_payload, traffic_class.into()]);
        zero_padded(bytes.chain(words.flat_map(u32::to_ne_bytes)))
    }
}

/// The traffic that a rule has forwarded since it was inserted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// The number of packets.
    pub packets: u64,
    /// Their bytes, without IP and UDP headers.
    pub bytes: u64,
    /// The number of packets with G.729.
    pub g729_packets: u64,
    /// The arrival and the payload type of the last packet, and the state after it.
    pub last: Option<(Instant, u8, Position)>,
}

impl Counters {
    pub(crate) fn decode(value: &Value) -> Counters {
        let from = |at: usize| value.iter().copied().skip(at);
        let [origin, packets, bytes, g729_packets, last, newest] =
            std::array::from_fn(|n| u64::from_ne_bytes(zero_padded(from(80 + 8 * n))));
        let [first, ssrc, transit, timestamp, jitter_x16, payload] =
            std::array::from_fn(|n| u32::from_ne_bytes(zero_padded(from(128 + 4 * n))));
        let position = Position {
            ssrc,
            base: first.wrapping_sub(1) as u16,
            newest,
            transit,
            timestamp,
            jitter_x16,
        };
        let last = last
            .checked_sub(origin)
            .map(|at| (Instant::from_nanos(at), payload as u8, position));
        Counters {
            packets,
            bytes,
            g729_packets,
            last,
        }
    }

    /// The traffic forwarded since an earlier reading; `None` if there was none.
    pub fn since(&self, earlier: &Counters) -> Option<Forwarded> {
        if self.packets <= earlier.packets {
            return None;
        }
        let (last_at, last_payload, position) = self.last?;
        Some(Forwarded {
            packets: self.packets - earlier.packets,
            bytes: self.bytes.saturating_sub(earlier.bytes),
            g729_packets: self.g729_packets.saturating_sub(earlier.g729_packets),
            last_at,
            last_payload,
            position,
        })
    }
}
