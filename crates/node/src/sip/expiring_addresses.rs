//! Addresses that are remembered for a limited time.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use env::Clock;
use machine::Instant;

use crate::lock;

/// A set of addresses whose entries expire.
pub(crate) struct ExpiringAddresses {
    clock: Arc<dyn Clock>,
    until: Mutex<BTreeMap<SocketAddr, Instant>>,
}

impl ExpiringAddresses {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Arc<ExpiringAddresses> {
        Arc::new(ExpiringAddresses {
            clock,
            until: Mutex::default(),
        })
    }

    /// Whether the address is in the set now.
    pub(crate) fn has(&self, address: SocketAddr) -> bool {
        let now = self.clock.now();
        lock(&self.until)
            .get(&address)
            .is_some_and(|until| now < *until)
    }

    /// Adds an address for the time `lasts`.
    pub(crate) fn note(&self, address: SocketAddr, lasts: Duration) {
        let now = self.clock.now();
        let mut until = lock(&self.until);
        if until.len() >= ENTRIES_MAX {
            until.retain(|_, until| now < *until);
        }
        if until.len() < ENTRIES_MAX {
            until.insert(address, now + lasts);
        }
    }
}

/// After a failed TCP connection, the time for which a large message alone does not cause another attempt.
pub(crate) const TCP_FAILURE_TTL: Duration = Duration::from_secs(600);
const ENTRIES_MAX: usize = 4_096;
