//! The trace of a run, line by line: two runs of one seed write the same lines. Lines cost more than the run itself, so
//! a run keeps only their digest unless they are requested; run the seed again to read them.

use std::fmt::Write as _;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Mutex, MutexGuard};

use machine::Instant;

use crate::world::sip_text::number_in;

/// The trace of a run.
#[derive(Debug)]
pub struct Trace {
    keeps_lines: bool,
    log: Mutex<Log>,
}

#[derive(Debug)]
struct Log {
    lines: String,
    hash: u64,
    steps: u64,
}

impl Default for Trace {
    fn default() -> Trace {
        Trace::new(true)
    }
}

impl Trace {
    /// An empty trace that keeps its lines, or their digest only.
    pub fn new(keeps_lines: bool) -> Trace {
        Trace {
            keeps_lines,
            log: Mutex::new(Log {
                lines: String::new(),
                hash: BASIS,
                steps: 0,
            }),
        }
    }

    /// Notes a message on the wire: when, from where to where, how long, its digest, its call, its start line.
    pub fn message(
        &self,
        now: Instant,
        what: &str,
        from: SocketAddr,
        to: SocketAddr,
        bytes: &[u8],
    ) {
        self.datagram(now, (what, 0), from, to, bytes);
    }

    /// The same, with the node whose machine it was on; 0 for a peer or none.
    pub fn datagram(
        &self,
        now: Instant,
        (what, node): (&str, u64),
        from: SocketAddr,
        to: SocketAddr,
        bytes: &[u8],
    ) {
        let digest = digest(bytes);
        let mut log = self.log();
        log.steps += 1;
        for part in [
            now.as_nanos(),
            address_key(from),
            address_key(to),
            digest,
            node,
        ] {
            log.hash = fold(log.hash, &part.to_le_bytes());
        }
        log.hash = fold(log.hash, what.as_bytes());
        if !self.keeps_lines {
            return;
        }
        let first: String = bytes
            .iter()
            .take_while(|byte| !matches!(byte, b'\r' | b'\n'))
            .take(60)
            .map(|byte| {
                if byte.is_ascii_graphic() || *byte == b' ' {
                    char::from(*byte)
                } else {
                    '.'
                }
            })
            .collect();
        let call = match number_in(bytes) {
            Some(number) => format!("#{number}"),
            None => "-".to_owned(),
        };
        let at = now.as_nanos();
        let length = bytes.len();
        // Writing into a String can't fail.
        let _ = writeln!(
            log.lines,
            "{at:>14} {what}@{node} {from} > {to} {length} {digest:016x} {call} {first}"
        );
    }

    /// Notes something that happened to the world.
    pub fn note(&self, now: Instant, what: &str) {
        let mut log = self.log();
        log.steps += 1;
        log.hash = fold(
            fold(log.hash, &now.as_nanos().to_le_bytes()),
            what.as_bytes(),
        );
        if self.keeps_lines {
            // Writing into a String can't fail.
            let _ = writeln!(log.lines, "{:>14} {what}", now.as_nanos());
        }
    }

    /// A digest of all that was noted.
    pub fn hash(&self) -> u64 {
        self.log().hash
    }

    /// The number of messages and other events recorded.
    pub fn steps(&self) -> u64 {
        self.log().steps
    }

    /// The lines so far.
    pub fn text(&self) -> String {
        self.log().lines.clone()
    }

    fn log(&self) -> MutexGuard<'_, Log> {
        self.log.lock().expect("no holder of this lock panics")
    }
}

/// The digest by which the lines of a trace name a message.
pub(crate) fn digest(bytes: &[u8]) -> u64 {
    fold(BASIS, bytes)
}

/// An address as a number.
fn address_key(at: SocketAddr) -> u64 {
    let host = match at.ip() {
        IpAddr::V4(ip) => u64::from(u32::from(ip)),
        IpAddr::V6(ip) => fold(BASIS, &ip.octets()),
    };
    host << 16 ^ u64::from(at.port())
}

/// A cheap digest, eight bytes at a time: it distinguishes runs, and is not cryptographic.
fn fold(hash: u64, bytes: &[u8]) -> u64 {
    let step = |hash: u64, word: u64| {
        (hash ^ word)
            .wrapping_mul(0x9E37_79B9_7F4A_7C15)
            .rotate_left(29)
    };
    let mut chunks = bytes.chunks_exact(8);
    let whole = chunks.by_ref().fold(hash, |hash, chunk| {
        step(hash, chunk.try_into().map_or(0, u64::from_le_bytes))
    });
    let rest = chunks
        .remainder()
        .iter()
        .fold(0, |word, byte| word << 8 | u64::from(*byte));
    step(whole, rest ^ (bytes.len() as u64) << 56)
}

const BASIS: u64 = 0xCBF2_9CE4_8422_2325;
