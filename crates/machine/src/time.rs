//! Three clocks that must never be mixed up, as three types.

use std::ops::{Add, AddAssign, Sub};
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A point on a node's own monotonic clock, in nanoseconds since that node started, or a second before at most. Never leaves the node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Instant(u64);

impl Instant {
    /// When the node started.
    pub const ZERO: Instant = Instant(0);

    /// The instant `ns` nanoseconds after the node's start.
    pub const fn from_nanos(ns: u64) -> Instant {
        Instant(ns)
    }

    /// Nanoseconds since the node's start.
    pub const fn as_nanos(self) -> u64 {
        self.0
    }

    /// The next multiple of `period` since the node's start. What is done again and again is done on such beats, so that one
    /// wake-up serves all of it.
    pub fn next_beat(self, period: Duration) -> Instant {
        let period = u64::try_from(period.as_nanos()).unwrap_or(u64::MAX).max(1);
        Instant((self.0 - self.0 % period).saturating_add(period))
    }

    /// Time since `earlier`; zero if `earlier` is later.
    pub const fn since(self, earlier: Instant) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

impl Add<Duration> for Instant {
    type Output = Instant;

    fn add(self, d: Duration) -> Instant {
        Instant(self.0.saturating_add(u64::try_from(d.as_nanos()).unwrap_or(u64::MAX)))
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, d: Duration) {
        *self = *self + d;
    }
}

impl Sub<Duration> for Instant {
    type Output = Instant;

    fn sub(self, d: Duration) -> Instant {
        Instant(self.0.saturating_sub(u64::try_from(d.as_nanos()).unwrap_or(u64::MAX)))
    }
}

/// Civil time in milliseconds since 1970-01-01T00:00:00Z. For people and CDRs; no decision rests on it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct WallTime(pub i64);

impl WallTime {
    /// Midnight, UTC, of a day of the proleptic Gregorian calendar; month and day from one.
    pub const fn midnight(year: i64, month: i64, day: i64) -> WallTime {
        // Years that begin in March, so that a leap day is the last of its year; eras of 400 of them.
        let (year, month) = if month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
        let (era, yoe) = (year.div_euclid(400), year.rem_euclid(400));
        let days = era * 146_097 + yoe * 365 + yoe / 4 - yoe / 100 + (153 * month + 2) / 5 + day - 1;
        WallTime((days - 719_468) * 86_400_000)
    }

    /// RFC 3339, UTC, milliseconds: `2026-11-21T04:53:00.000Z`.
    pub fn to_rfc3339(self) -> String {
        let (days, ms) = (self.0.div_euclid(86_400_000), self.0.rem_euclid(86_400_000));
        // Days to civil date, proleptic Gregorian: era of 400 years, March-based year.
        let z = days + 719_468;
        let era = z.div_euclid(146_097);
        let doe = z.rem_euclid(146_097);
        let yoe = (doe - doe / 1460 + doe / 36_524 - doe / 146_096) / 365;
        let doy = doe - (365 * yoe + yoe / 4 - yoe / 100);
        let mp = (5 * doy + 2) / 153;
        let day = doy - (153 * mp + 2) / 5 + 1;
        let month = if mp < 10 { mp + 3 } else { mp - 9 };
        let year = yoe + era * 400 + i64::from(month <= 2);
        let (h, m, s, milli) = (ms / 3_600_000, ms / 60_000 % 60, ms / 1000 % 60, ms % 1000);
        format!("{year:04}-{month:02}-{day:02}T{h:02}:{m:02}:{s:02}.{milli:03}Z")
    }
}

/// Time as the cluster agrees on it, in milliseconds: stamped on each batch by the leader, monotonic over
/// leaders. Windows, leases and deadlines in State use only this.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ClusterTime(pub u64);

impl ClusterTime {
    /// Time since `earlier`; zero if `earlier` is later.
    pub const fn since(self, earlier: ClusterTime) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }
}

impl Add<Duration> for ClusterTime {
    type Output = ClusterTime;

    fn add(self, d: Duration) -> ClusterTime {
        ClusterTime(self.0.saturating_add(u64::try_from(d.as_millis()).unwrap_or(u64::MAX)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_beat_is_later_and_does_not_drift() {
        let at = |ms| Instant::ZERO + Duration::from_millis(ms);
        assert_eq!(
            [0, 1, 19, 20, 75].map(|ms| at(ms).next_beat(Duration::from_millis(20))),
            [20, 20, 20, 40, 80].map(at)
        );
    }

    #[test]
    fn civil_dates_are_right_at_the_edges() {
        // Expected values from RFC 3339 and the calendar, by hand.
        assert_eq!(WallTime(0).to_rfc3339(), "1970-01-01T00:00:00.000Z");
        assert_eq!(WallTime(951_782_400_000).to_rfc3339(), "2000-02-29T00:00:00.000Z");
        assert_eq!(WallTime(1_709_251_199_999).to_rfc3339(), "2024-02-29T23:59:59.999Z");
        assert_eq!(WallTime(-1).to_rfc3339(), "1969-12-31T23:59:59.999Z");
    }

    #[test]
    fn instants_saturate_instead_of_wrapping() {
        assert_eq!(Instant::ZERO - Duration::from_secs(1), Instant::ZERO);
        assert_eq!(Instant::from_nanos(u64::MAX) + Duration::from_secs(1), Instant::from_nanos(u64::MAX));
        assert_eq!(Instant::ZERO.since(Instant::from_nanos(5)), Duration::ZERO);
    }
}
