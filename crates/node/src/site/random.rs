//! The node's randomness: one generator, seeded once, so that a simulation replays from its seed.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use call::{CallId, Incarnation};
use machine::Rng;
use machine::museum::planted;

use crate::lock;

/// A node's random numbers and unique ids.
pub(crate) struct Random {
    rng: Mutex<Rng>,
    incarnation: Incarnation,
    named: AtomicU64,
}

impl Random {
    /// Creates it for a process that has booted as this incarnation.
    pub(crate) fn new(rng: Rng, incarnation: Incarnation, first_id: u64) -> Random {
        Random {
            rng: Mutex::new(rng),
            incarnation,
            named: AtomicU64::new(first_id % FIRST_ID_END),
        }
    }

    /// Forks an independent generator.
    pub(crate) fn generator(&self) -> Rng {
        let mut seed = [0; 32];
        lock(&self.rng).fill(&mut seed);
        Rng::seeded(seed)
    }

    /// A random number.
    pub(crate) fn number(&self) -> u64 {
        lock(&self.rng).next_u64()
    }

    /// A new call's id, and the seed of all its random values.
    pub(crate) fn call(&self) -> (CallId, u64) {
        let counter = self.named.fetch_add(1, Ordering::Relaxed) + 1;
        if planted("one-name-for-two-calls") {
            return (CallId::new(Incarnation(1), counter), self.number());
        }
        (CallId::new(self.incarnation, counter), self.number())
    }

    /// A cluster-wide unique id for an out-of-dialog request, or for a series of them.
    pub(crate) fn unique_id(&self) -> CallId {
        self.call().0
    }

    /// A Retry-After value in seconds, randomised so that rejected callers do not all return at once.
    pub(crate) fn retry_after(&self) -> u32 {
        2 + u32::try_from(lock(&self.rng).below(9)).unwrap_or(0)
    }
}

/// Half of the counter's range; the other half is for the ids of one process.
const FIRST_ID_END: u64 = 1 << 38;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_follow_the_first_and_stay_below_those_of_forwarded_legs() {
        let first =
            |first_id| Random::new(Rng::seeded([0; 32]), Incarnation(1), first_id).unique_id();
        assert_eq!(first(0).to_string(), "0000010000000001");
        assert_eq!(first(0x1a3_185c_5000).to_string(), "00000123185c5001");
        assert_eq!(first(u64::MAX), first(u64::MAX).original());
    }
}
