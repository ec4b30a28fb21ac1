//! Addresses for tests that run side by side.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU16, Ordering};

/// A loopback address that no other process uses, for UDP or TCP. Each call gives another port.
///
/// A port that was only found free may be taken before it is bound. So the host is made of the process id, in
/// 127.128.0.0/9, and the port lies below those that the system assigns.
pub fn unused_address() -> SocketAddr {
    static NEXT_PORT: AtomicU16 = AtomicU16::new(20_000);
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    SocketAddr::from((
        Ipv4Addr::new(127, 128 | high, middle, low),
        NEXT_PORT.fetch_add(1, Ordering::Relaxed),
    ))
}
