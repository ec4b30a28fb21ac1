//! How many values of `seq` a restore skips.
//!
//! The lost cluster went on after its backup, and receivers have its numbers. The gap grows with time faster than a cluster
//! makes lines, so a second restore of one backup also begins above the lines that followed the first.

use machine::WallTime;

use super::billing::DAY_MS;
use super::skipped::Skipped;

/// The rule for the gap of one restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SeqGap {
    /// When the backup was made.
    pub made_at: WallTime,
    /// When it is restored.
    pub now: WallTime,
    /// Whether the old cluster has made no line since the backup.
    pub is_planned: bool,
    /// A number that the operator knows to be used.
    pub at_least: u64,
}

impl SeqGap {
    /// The highest `at_least`. It leaves 100 billion numbers.
    pub const AT_LEAST_MAX: u64 = 900_000_000_000;
    /// The least age that is assumed if a clock is wrong.
    pub const ASSUMED_DAYS: i64 = 30;

    /// Whether the two times can be right.
    pub fn is_age_plausible(&self) -> bool {
        (-CLOCK_ERROR_MS..=AGE_MS_MAX).contains(&self.measured_age_ms())
    }

    /// The last number that may have been used. `saved` is the last one at the backup, if the backup has it, and `own` the
    /// last one of the restoring cluster.
    pub(crate) fn last_used(&self, saved: Option<u64>, own: u64) -> u64 {
        // The operator has asked for no gap, so a count that the backup lacks begins at 1.
        if self.is_planned {
            return saved.unwrap_or(0).max(own).max(self.at_least);
        }
        let last = saved.unwrap_or_else(|| self.unsaved_max()).max(own);
        // Half of the numbers that are left always remain.
        let room = Skipped::SEQ_MAX.saturating_sub(last) / 2;
        let gap = lines_in(self.age_ms() + MARGIN_MS).min(room);
        (last + gap).max(self.at_least)
    }

    /// A bound for a count that an earlier release did not save: its cluster is not older than the program.
    fn unsaved_max(&self) -> u64 {
        let life_ms = self.made_at.0.saturating_sub(BEFORE_FIRST_RELEASE.0);
        lines_in(life_ms.clamp(ASSUMED_MS, AGE_MS_MAX))
    }

    fn age_ms(&self) -> i64 {
        if self.is_age_plausible() {
            return self.measured_age_ms();
        }
        // A wrong clock still advances, which keeps two restores apart.
        ASSUMED_MS + self.measured_age_ms().rem_euclid(ASSUMED_MS)
    }

    fn measured_age_ms(&self) -> i64 {
        self.now.0.saturating_sub(self.made_at.0)
    }
}

fn lines_in(ms: i64) -> u64 {
    ms.unsigned_abs() * LINES_PER_S / 1_000
}

/// The mean rate that no cluster is expected to exceed. At this rate, 12 digits last for 31 years.
const LINES_PER_S: u64 = 1_000;
/// Added to the age, for bursts and for clocks that differ.
const MARGIN_MS: i64 = 3_600_000;
/// A backup may be this far in the future.
const CLOCK_ERROR_MS: i64 = 10 * 60_000;
const AGE_MS_MAX: i64 = 3_650 * DAY_MS;
const ASSUMED_MS: i64 = SeqGap::ASSUMED_DAYS * DAY_MS;
/// 2026-11-01T00:00:00Z.
const BEFORE_FIRST_RELEASE: WallTime = WallTime(20_758 * DAY_MS);

#[cfg(test)]
mod tests {
    use super::*;

    /// The backup is made 100 days after 2026-11-01.
    fn aged(age_ms: i64) -> SeqGap {
        let made_at = trunk::parse_time("2027-02-09T00:00:00Z").unwrap();
        SeqGap {
            made_at,
            now: WallTime(made_at.0 + age_ms),
            is_planned: false,
            at_least: 0,
        }
    }

    #[test]
    fn the_gap_is_a_thousand_for_each_second_of_the_age_and_of_one_more_hour() {
        assert_eq!(aged(0).last_used(Some(7), 0), 3_600_007);
        assert_eq!(aged(DAY_MS).last_used(Some(7), 9), 90_000_009);
        assert_eq!(aged(0).last_used(None, 0), 8_643_600_000);
        let known = SeqGap {
            at_least: 5_000_000,
            ..aged(0)
        };
        assert_eq!(known.last_used(Some(7), 0), 5_000_000);
    }

    #[test]
    fn a_planned_move_has_no_gap_even_where_the_count_is_unknown() {
        let planned = SeqGap {
            is_planned: true,
            ..aged(0)
        };
        assert_eq!(planned.last_used(Some(7), 0), 7);
        assert_eq!(planned.last_used(None, 0), 0);
        assert_eq!(planned.last_used(None, 3), 3);
    }

    #[test]
    fn a_wrong_clock_neither_removes_the_gap_nor_uses_up_the_numbers() {
        for days in [-20_000, -1, 30_000] {
            let [first, second] =
                [0, 1_000].map(|later| aged(days * DAY_MS + later).last_used(Some(0), 0));
            assert!((2_592_000_000..5_200_000_000).contains(&first), "{first}");
            assert_eq!(second, first + 1_000);
        }
        assert_eq!(
            aged(DAY_MS).last_used(Some(999_999_999_899), 0),
            999_999_999_949
        );
    }
}
