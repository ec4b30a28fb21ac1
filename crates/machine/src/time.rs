//! Three clocks that must never be mixed up, as three types.

use std::ops::{Add, AddAssign, Sub};
use std::time::Duration;

use jiff::SignedDuration;
use jiff::civil::Date;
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

    /// The next multiple of `period` since the node's start. Periodic work is aligned to these ticks, so that one
    /// wake-up serves all of it.
    pub fn next_tick(self, period: Duration) -> Instant {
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

    fn add(self, duration: Duration) -> Instant {
        Instant(
            self.0
                .saturating_add(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)),
        )
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, duration: Duration) {
        *self = *self + duration;
    }
}

impl Sub<Duration> for Instant {
    type Output = Instant;

    fn sub(self, duration: Duration) -> Instant {
        Instant(
            self.0
                .saturating_sub(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)),
        )
    }
}

/// Calendar time in milliseconds since 1970-01-01T00:00:00Z. It may step, so it gives dates and no durations.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct WallTime(pub i64);

impl WallTime {
    /// Midnight, UTC, of a Gregorian date; month and day count from one. `None` if the date does not exist.
    pub fn midnight(year: i64, month: i64, day: i64) -> Option<WallTime> {
        let date = Date::new(
            year.try_into().ok()?,
            month.try_into().ok()?,
            day.try_into().ok()?,
        )
        .ok()?;
        Some(WallTime(date.duration_since(UNIX_EPOCH).as_secs() * 1000))
    }

    /// RFC 3339, UTC, milliseconds: `2026-11-21T04:53:00.000Z`.
    pub fn to_rfc3339(self) -> String {
        let [year, month, day, h, m, s, milli] = self.fields();
        format!("{year:04}-{month:02}-{day:02}T{h:02}:{m:02}:{s:02}.{milli:03}Z")
    }

    /// The text of [`WallTime::to_rfc3339`] without an allocation. `None` outside the years 0 to 9999.
    pub fn to_rfc3339_ascii(self) -> Option<[u8; 24]> {
        let fields @ [0..=9999, ..] = self.fields() else {
            return None;
        };
        let mut text = *b"0000-00-00T00:00:00.000Z";
        for (digits, mut value) in [0..4, 5..7, 8..10, 11..13, 14..16, 17..19, 20..23]
            .into_iter()
            .zip(fields)
        {
            for digit in text.get_mut(digits)?.iter_mut().rev() {
                *digit = b'0' + (value % 10) as u8;
                value /= 10;
            }
        }
        Some(text)
    }

    /// Year, month, day, hour, minute, second and millisecond in UTC.
    fn fields(self) -> [i64; 7] {
        let days = self.0.div_euclid(DAY_MS);
        let ms = self.0.rem_euclid(DAY_MS);
        // jiff's range is smaller than ours. The calendar repeats every 400 years, so one cycle is enough.
        let cycles = days.div_euclid(CYCLE_DAYS);
        let in_cycle = SignedDuration::from_hours(days.rem_euclid(CYCLE_DAYS) * 24);
        let date = UNIX_EPOCH.saturating_add(in_cycle);
        let year = i64::from(date.year()) + cycles * 400;
        [
            year,
            date.month().into(),
            date.day().into(),
            ms / 3_600_000,
            ms / 60_000 % 60,
            ms / 1000 % 60,
            ms % 1000,
        ]
    }
}

const DAY_MS: i64 = 86_400_000;
/// Days in 400 Gregorian years.
const CYCLE_DAYS: i64 = 146_097;
const UNIX_EPOCH: Date = Date::constant(1970, 1, 1);

/// The cluster's elapsed time in milliseconds. The leader stamps it on each batch, and it never steps. Durations and
/// deadlines that outlive a node use only this.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct ClusterTime(pub u64);

impl ClusterTime {
    /// Time since `earlier`; zero if `earlier` is later.
    pub const fn since(self, earlier: ClusterTime) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }
}

impl Add<Duration> for ClusterTime {
    type Output = ClusterTime;

    fn add(self, duration: Duration) -> ClusterTime {
        ClusterTime(
            self.0
                .saturating_add(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_tick_is_later_and_does_not_drift() {
        let at = |ms| Instant::ZERO + Duration::from_millis(ms);
        assert_eq!(
            [0, 1, 19, 20, 75].map(|ms| at(ms).next_tick(Duration::from_millis(20))),
            [20, 20, 20, 40, 80].map(at)
        );
    }

    #[test]
    fn civil_dates_are_right_at_the_edges() {
        // Expected values from RFC 3339 and the calendar, by hand.
        assert_eq!(WallTime(0).to_rfc3339(), "1970-01-01T00:00:00.000Z");
        assert_eq!(
            WallTime(951_782_400_000).to_rfc3339(),
            "2000-02-29T00:00:00.000Z"
        );
        assert_eq!(
            WallTime(1_709_251_199_999).to_rfc3339(),
            "2024-02-29T23:59:59.999Z"
        );
        assert_eq!(WallTime(-1).to_rfc3339(), "1969-12-31T23:59:59.999Z");
        assert_eq!(
            WallTime(i64::MAX).to_rfc3339(),
            "292278994-08-17T07:12:55.807Z"
        );
        assert_eq!(
            WallTime(i64::MIN).to_rfc3339(),
            "-292275055-05-16T16:47:04.192Z"
        );
    }

    #[test]
    fn only_existing_dates_have_a_midnight() {
        assert_eq!(
            WallTime::midnight(2000, 2, 29),
            Some(WallTime(951_782_400_000))
        );
        for (year, month, day) in [
            (1900, 2, 29),
            (2026, 13, 1),
            (2026, 1, 0),
            (2026, -1, 1),
            (i64::MAX, 1, 1),
        ] {
            assert_eq!(WallTime::midnight(year, month, day), None);
        }
    }

    #[test]
    fn instants_saturate_instead_of_wrapping() {
        assert_eq!(Instant::ZERO - Duration::from_secs(1), Instant::ZERO);
        assert_eq!(
            Instant::from_nanos(u64::MAX) + Duration::from_secs(1),
            Instant::from_nanos(u64::MAX)
        );
        assert_eq!(Instant::ZERO.since(Instant::from_nanos(5)), Duration::ZERO);
    }
}
