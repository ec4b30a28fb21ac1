//! Clocks and randomness.

use machine::{Instant, WallTime};

/// The node's clocks.
pub trait Clock: Send + Sync + 'static {
    /// Monotonic time since the node's start; it advances while the machine sleeps (CLOCK_BOOTTIME).
    fn now(&self) -> Instant;
    /// Wall-clock time, which may jump.
    fn wall(&self) -> WallTime;
    /// Wall-clock time in microseconds, if the clock has that resolution.
    fn wall_us(&self) -> u64 {
        u64::try_from(self.wall().0)
            .unwrap_or_default()
            .saturating_mul(1_000)
    }
}

/// The node's source of randomness.
pub trait Entropy: Send + Sync + 'static {
    /// Fills `out` with unpredictable bytes.
    fn fill(&self, out: &mut [u8]);
}
