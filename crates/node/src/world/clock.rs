//! The node's clocks. This is the only file of the node that reads the system's time.
//!
//! Built on tokio's clock, so that a paused runtime (tests) and sleeping agree with it.

use std::time::{SystemTime, UNIX_EPOCH};

use env::Clock;
use machine::{Instant, WallTime};

/// Monotonic time since its creation, and wall-clock time.
#[derive(Debug)]
pub struct SystemClock {
    start: tokio::time::Instant,
}

impl SystemClock {
    /// A clock that reads zero now.
    pub fn start() -> SystemClock {
        SystemClock {
            start: tokio::time::Instant::now(),
        }
    }

    /// A clock that read zero at the last whole second of wall-clock time. The periodic timers of synchronised nodes
    /// then coincide, and their messages share rounds and wake-ups. Correctness does not depend on this.
    pub fn in_step() -> SystemClock {
        let clock = SystemClock::start();
        let past = std::time::Duration::from_micros(clock.wall_us() % 1_000_000);
        SystemClock {
            start: clock.start.checked_sub(past).unwrap_or(clock.start),
        }
    }

    /// Converts an instant of this clock to tokio's.
    pub fn to_tokio(&self, at: Instant) -> tokio::time::Instant {
        self.start + std::time::Duration::from_nanos(at.as_nanos())
    }
}

impl Clock for SystemClock {
    fn now(&self) -> Instant {
        let elapsed = self.start.elapsed().as_nanos();
        Instant::from_nanos(u64::try_from(elapsed).unwrap_or(u64::MAX))
    }

    #[allow(clippy::disallowed_methods)] // the one place where civil time enters
    fn wall(&self) -> WallTime {
        let since = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        WallTime(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
    }

    #[allow(clippy::disallowed_methods)] // as above
    fn wall_us(&self) -> u64 {
        let since = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        u64::try_from(since.as_micros()).unwrap_or(u64::MAX)
    }
}
