//! Delivery of calls to a trunk's numbers, and failover after a failed attempt.

use crate::declare::settings;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::value::target::TargetSpec;
use crate::value::words::words;

settings! {
    /// Delivery of calls to its numbers.
    Delivery {
        /// In order: `account:1`, `sip:HOST:PORT;transport=tcp`, `srv:DOMAIN`, `number:+31…`, `trunk:NAME:USER`, `flow:NAME`,
        /// `group:NAME`, `member:NAME`, `stream:wss://…`, `lookup:https://…`.
        /// Each may be followed by `during SCHEDULE` or `outside SCHEDULE`.
        1 targets: Vec<TargetSpec> = vec![TargetSpec::Account(1), TargetSpec::Account(2)], Any;
        /// Targets to try when the trunk is unreachable, malfunctioning or full.
        2 failover: Vec<TargetSpec> = Vec::new(), Any;
        /// Responses that cause failover. A 6xx counts only if listed by its code, and not also in `stop_on`.
        3 failover_on: Vec<StatusPattern> = vec![StatusPattern::Code(408), StatusPattern::Class(5)], Any;
        /// Responses after which no further target is tried. The default list does not end a
        /// [hunt](../calls/ivr.md#hunting); any other does.
        4 stop_on: Vec<StatusPattern> = [486, 600, 603].map(StatusPattern::Code).to_vec(), Any;
        /// Whether further targets are tried once ringing has been relayed to the caller.
        5 after_progress: AfterProgress = AfterProgress::Stop, OneOf;
        /// The number of attempts per target.
        6 tries: u8 = 1, Within(1, 10);
        /// The caller ID of a call that is handed back to a carrier.
        7 caller_id: HandBack = HandBack::Original, OneOf;
        /// The response to a number that matches nothing.
        8 unmatched: u16 = 404, Status;
        /// The maximum duration of a call.
        9 max_duration: Duration = Duration::from_secs(4 * 3600), Any;
        /// The time that a `lookup:` target has to answer, before the next target is tried.
        10 lookup_timeout: Duration = Duration::from_secs(2), Any, since 14;
        /// The number of the key that signs its look-ups. Another number gives another key.
        11 lookup_key: u32 = 1, Within(1, 1_000_000), since 14;
        /// The time that a [bot](../calls/voice-bots.md) or a listener has to accept its WebSocket, up to 20 s.
        12 stream_timeout: Duration = Delivery::STREAM_TIMEOUT, Any, since 16;
        /// The number of the key that signs its streams, and with which a bot ends its calls. Another number gives another key.
        13 stream_key: u32 = 1, Within(1, 1_000_000), since 16;
    }
}

impl Delivery {
    /// The default of `stream_timeout`.
    pub const STREAM_TIMEOUT: Duration = Duration::from_secs(3);
    /// The longest `stream_timeout`. A node keeps this much of the caller's audio for a bot that has not accepted yet.
    pub const STREAM_TIMEOUT_MAX: Duration = Duration::from_secs(20);
}

/// A final status, or a class of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum StatusPattern {
    /// One status: `408`.
    Code(u16),
    /// A class: `5xx`.
    Class(u8),
}

impl StatusPattern {
    /// Reads `408` or `5xx`.
    pub fn parse(text: &str) -> Option<StatusPattern> {
        match text.as_bytes() {
            [class @ b'3'..=b'6', b'x', b'x'] => Some(StatusPattern::Class(class - b'0')),
            [b'3'..=b'6', b'0'..=b'9', b'0'..=b'9'] => text.parse().ok().map(StatusPattern::Code),
            _ => None,
        }
    }

    /// Whether a status is meant.
    pub const fn matches(self, status: u16) -> bool {
        match self {
            StatusPattern::Code(code) => code == status,
            StatusPattern::Class(class) => class as u16 == status / 100,
        }
    }
}

impl std::fmt::Display for StatusPattern {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            StatusPattern::Code(code) => write!(f, "{code}"),
            StatusPattern::Class(class) => write!(f, "{class}xx"),
        }
    }
}

words! {
    /// Whether further targets are tried once ringing was relayed.
    AfterProgress {
        /// No further target.
        Stop = "stop",
        /// They are tried.
        Continue = "continue",
    }
}

words! {
    /// The caller ID of a call that is handed back.
    HandBack {
        /// The original caller's.
        Original = "original",
        /// The trunk's own.
        Own = "own",
    }
}
