//! Settings for number portability look-ups.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::declare::{TextKind, settings};
use crate::value::target::SipTarget;
use crate::value::words::words;

settings! {
    /// The service that is asked for the routing number (LRN) of a number that it would carry: [number
    /// portability](../connect/portability.md).
    Portability {
        /// SIP redirect servers, asked in order. Each has an equal share of the time that is left.
        1 servers: Vec<SipTarget> = Vec::new(), Any, since 14;
        /// The ENUM domain, such as `e164.example.net`, in place of `servers`.
        2 enum_domain: Option<String> = None, Text(TextKind::Host), since 14;
        /// Prefixes of the numbers that are looked up, each with its plus. None: all international numbers.
        3 prefixes: Vec<String> = Vec::new(), Text(TextKind::Prefix), since 14;
        /// Prefix replacements for the number that `servers` get: `{ "+" = "" }` omits the plus.
        4 sent_prefixes: BTreeMap<String, String> = BTreeMap::new(), SentPrefixes, since 14;
        /// The longest that a call waits, at most 2 s.
        5 timeout: Duration = Duration::from_secs(1), Any, since 14;
        /// How long a node keeps a result; with ENUM, no longer than its TTL.
        6 cache: Duration = Duration::from_secs(3_600), Any, since 14;
        /// Without a result in time: `continue` by the dialled number, or `refuse` with 503.
        7 on_failure: OnFailure = OnFailure::Continue, OneOf, since 14;
    }
}

impl Portability {
    /// The highest `timeout`. The caller gets no 100 meanwhile.
    pub const TIMEOUT_MAX: Duration = Duration::from_secs(2);

    /// Whether it names a service.
    pub fn is_on(&self) -> bool {
        !self.servers.is_empty() || self.enum_domain.is_some()
    }
}

words! {
    /// The fate of a call whose look-up fails.
    OnFailure {
        /// It is routed and rated by the dialled number.
        Continue = "continue",
        /// It gets 503.
        Refuse = "refuse",
    }
}
