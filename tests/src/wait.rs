//! Real time, for tests that talk to processes: waiting for a condition, never for a guessed time.

use std::net::{IpAddr, SocketAddr};
use std::thread;
use std::time::{Duration, Instant};

/// The one limit of every wait. It only turns a hang into a failure, so it is far above what a busy machine needs.
pub const DEADLINE: Duration = Duration::from_secs(120);

/// Now. Scenarios run beside real processes, so their clock is the real one.
#[allow(clippy::disallowed_methods, reason = "processes live in real time")]
pub fn now() -> Instant {
    Instant::now()
}

/// Calls `probe` until it returns a value; `None` at the [`DEADLINE`].
pub fn for_some<T>(probe: impl FnMut() -> Option<T>) -> Option<T> {
    within(DEADLINE, probe)
}

/// Calls `probe` until it returns a value, for at most `limit`. For waits whose expiry is no failure, such as the time
/// until a retransmission.
pub fn within<T>(limit: Duration, mut probe: impl FnMut() -> Option<T>) -> Option<T> {
    let began = now();
    loop {
        let probed = now();
        if let Some(value) = probe() {
            return Some(value);
        }
        if began.elapsed() >= limit {
            return None;
        }
        // An expensive probe must not starve the processes that it waits for.
        thread::sleep((probed.elapsed() * 4).clamp(PAUSE_MIN, PAUSE_MAX));
    }
}

/// Waits until `probe` returns true.
///
/// # Panics
/// With `what`, at the [`DEADLINE`].
#[track_caller]
pub fn until(what: &str, mut probe: impl FnMut() -> bool) {
    let met = for_some(|| probe().then_some(()));
    assert!(
        met.is_some(),
        "timed out after {DEADLINE:?} waiting until: {what}"
    );
}

/// Lets at least `duration` pass: the length of a load, an outage or a quiet period. Never use it to wait for a result.
pub fn pass(duration: Duration) {
    thread::sleep(duration);
}

/// Whether a UDP socket has this IPv4 address. A trial bind would take the port from a program that is just starting.
pub fn is_bound(at: SocketAddr) -> bool {
    has_socket("udp", at)
}

/// Whether a TCP socket listens at this IPv4 address.
pub fn is_listening(at: SocketAddr) -> bool {
    has_socket("tcp", at)
}

fn has_socket(protocol: &str, at: SocketAddr) -> bool {
    let IpAddr::V4(ip) = at.ip() else {
        return false;
    };
    let forms = [u32::from_ne_bytes(ip.octets()), 0]
        .map(|ip| format!(": {ip:08X}:{:04X} 00000000:0000", at.port()));
    let sockets =
        std::fs::read_to_string(format!("/proc/thread-self/net/{protocol}")).unwrap_or_default();
    forms.iter().any(|form| sockets.contains(form))
}

const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(250);
