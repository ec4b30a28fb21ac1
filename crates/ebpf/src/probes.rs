//! Finds streams whose packets do not reach the program.
//!
//! A packet that arrives at its socket in spite of a rule proves nothing: it may have been queued before the rule, or be one that
//! the program passes on. So the program then counts what it passes on to that port. If packets keep arriving and the count stays
//! zero, something takes them first.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use aya::maps::{HashMap, MapData};
use machine::Instant;

use crate::rule::{Key, address};

pub(crate) struct Probes {
    /// The program's map `passed`.
    passed: HashMap<MapData, Key, u64>,
    /// By the local port.
    probes: BTreeMap<SocketAddr, Probe>,
}

/// Whether the packets for a port reach the program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reach {
    /// Nothing shows that they don't.
    Assumed,
    Blocked,
    /// They were blocked until now.
    Restored,
}

struct Probe {
    began_at: Instant,
    used_at: Instant,
    is_blocked: bool,
}

impl Probes {
    pub const fn new(passed: HashMap<MapData, Key, u64>) -> Probes {
        Probes {
            passed,
            probes: BTreeMap::new(),
        }
    }

    /// A packet from a rule's source has arrived at this port's socket.
    pub fn missed(&mut self, now: Instant, receiver: SocketAddr) {
        let has_passed = self.has_passed(receiver);
        if !has_passed && let Some(probe) = self.probes.get_mut(&receiver) {
            probe.used_at = now;
            probe.is_blocked = now.since(probe.began_at) >= CERTAIN_AFTER;
        } else if self.passed.insert(address(receiver), 0, 0).is_ok() {
            self.probes.insert(
                receiver,
                Probe {
                    began_at: now,
                    used_at: now,
                    is_blocked: false,
                },
            );
        }
    }

    pub fn reach(&mut self, now: Instant, receiver: SocketAddr) -> Reach {
        let Some(probe) = self
            .probes
            .get_mut(&receiver)
            .filter(|probe| probe.is_blocked)
        else {
            return Reach::Assumed;
        };
        probe.used_at = now;
        if !self.has_passed(receiver) {
            return Reach::Blocked;
        }
        self.remove(receiver);
        Reach::Restored
    }

    /// Ends the probes of streams that are forwarded, silent or over.
    pub fn expire(&mut self, now: Instant) {
        let unused = self
            .probes
            .iter()
            .filter(|(_, probe)| now.since(probe.used_at) >= UNUSED_MAX);
        let unused: Vec<SocketAddr> = unused.map(|(receiver, _)| *receiver).collect();
        for receiver in unused {
            self.remove(receiver);
        }
    }

    fn has_passed(&self, receiver: SocketAddr) -> bool {
        self.passed
            .get(&address(receiver), 0)
            .is_ok_and(|count| count > 0)
    }

    fn remove(&mut self, receiver: SocketAddr) {
        self.probes.remove(&receiver);
        // It fails only if the entry is gone already.
        let _ = self.passed.remove(&address(receiver));
    }
}

/// Longer than a packet waits in its socket, and than the repair of a removed filter takes.
const CERTAIN_AFTER: Duration = Duration::from_millis(900);
const UNUSED_MAX: Duration = Duration::from_secs(5);
