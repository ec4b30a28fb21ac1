//! The relation of calendar time to the cluster's elapsed time.
//!
//! Elapsed time never steps, and stands still while no leader counts it. Each leader reports how much time was lost before
//! its term, and how far a majority of the wall clocks is from elapsed time.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use machine::museum::planted;
use machine::{ClusterTime, WallTime};
use serde::{Deserialize, Serialize};
use trunk::{Name, Scope};

use super::digest::Mixer;
use crate::model::calendar::CalendarReport;

/// The calendar as the leaders have reported it. Before the first report, leaders steer elapsed time towards their wall
/// clocks, and it serves as the calendar.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Calendar {
    /// The term of the last report.
    term: Option<u64>,
    /// The time of the first report.
    kept_since: ClusterTime,
    /// The time of the last batch of that term.
    settled_until: ClusterTime,
    /// Calendar time minus elapsed time.
    offset_ms: i64,
    /// Whether a majority of the clocks agreed on that.
    is_agreed: bool,
    /// The sum of all outages.
    lost_ms: u64,
    /// The latest outages for which calls are billed, oldest first.
    outages: VecDeque<Outage>,
    /// The calls that windows have counted in a term whose outage is not reported yet.
    counted: BTreeMap<Scope, u32>,
    unmeasured: Option<Unmeasured>,
    /// The offset before the last leap forward.
    offset_before_leap_ms: Option<i64>,
    setback: Option<Setback>,
}

/// A time that elapsed time has not counted. One without a length follows a term that had no report: the next one has the
/// sum of the outages before and after that term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Outage {
    after: ClusterTime,
    length_ms: u64,
}

/// An outage after which the clocks were behind the calendar. Their correction shows its length.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Unmeasured {
    until: ClusterTime,
    offset_before_ms: i64,
}

/// A leap backward that undid no leap forward. The new date may be the wrong one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Setback {
    at: ClusterTime,
    offset_before_ms: i64,
    /// The number of entries that each tenant's journal has got since.
    entries: BTreeMap<Name, u32>,
}

/// The entries that a report shows to have a wrong time.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Misdated {
    /// The number of each trunk's or gateway's last calls that were counted as if before the outage.
    pub(super) calls: BTreeMap<Scope, u32>,
    /// The number of each tenant's last journal entries that were made while the date was behind.
    pub(super) entries: BTreeMap<Name, u32>,
}

impl Calendar {
    /// Whether any leader has reported.
    pub fn is_kept(&self) -> bool {
        self.term.is_some()
    }

    /// Whether the leader of this term has reported.
    pub fn is_settled(&self, term: u64) -> bool {
        self.term == Some(term)
    }

    /// Calendar time minus elapsed time.
    pub fn offset_ms(&self) -> i64 {
        self.offset_ms
    }

    /// Whether a majority of the clocks agreed on the offset.
    pub fn is_agreed(&self) -> bool {
        self.is_agreed
    }

    /// The calendar time at an elapsed time since the last report.
    pub fn date(&self, time: ClusterTime) -> WallTime {
        WallTime(time.0.cast_signed().saturating_add(self.offset_ms))
    }

    /// An elapsed time plus all outages. The windows of limits count in this time.
    pub fn with_outages(&self, time: ClusterTime) -> ClusterTime {
        ClusterTime(time.0.saturating_add(self.lost_ms))
    }

    /// The time from `since` to `now` for which a call is billed. `unreported` is the caller's estimate of an outage before
    /// the present term. `None` if elapsed time was still steered at `since`.
    pub fn billed_between(
        &self,
        since: ClusterTime,
        now: ClusterTime,
        unreported: Duration,
    ) -> Option<Duration> {
        if !self.is_kept() || since < self.kept_since {
            return None;
        }
        let reported = self
            .outages
            .iter()
            .map(|outage| (outage.after, Duration::from_millis(outage.length_ms)));
        let outages = reported.chain([(self.settled_until, unreported)]);
        let billed =
            outages.filter(|(after, length)| since <= *after && *length < BILLED_OUTAGE_MAX);
        Some(now.since(since) + billed.map(|(_, length)| length).sum::<Duration>())
    }

    /// The longest outage after `since` that [`Calendar::billed_between`] may lack, because its term had no report.
    pub fn unplaced_after(&self, since: ClusterTime, unreported: Duration) -> Duration {
        let mut later = self
            .outages
            .iter()
            .skip_while(|outage| outage.length_ms > 0 || outage.after < since);
        if later.next().is_none() {
            return Duration::ZERO;
        }
        let (after, sum) = match later.find(|outage| outage.length_ms > 0) {
            Some(outage) => (outage.after, Duration::from_millis(outage.length_ms)),
            None => (self.settled_until, unreported),
        };
        if after < since && sum < BILLED_OUTAGE_MAX {
            sum
        } else {
            Duration::ZERO
        }
    }

    /// The time, with outages, of the last batch whose term has a report.
    pub(super) fn last_settled(&self) -> ClusterTime {
        self.with_outages(self.settled_until)
    }

    /// Follows the end of a term, whose last batch had this time.
    pub(super) fn end_term(&mut self, last: ClusterTime) {
        let unknown = Outage {
            after: last,
            length_ms: 0,
        };
        if self.is_kept() && last > self.settled_until && self.outages.back() != Some(&unknown) {
            self.add_outage(unknown);
        }
    }

    fn add_outage(&mut self, outage: Outage) {
        if self.outages.len() == OUTAGES_MAX {
            self.outages.pop_front();
        }
        self.outages.push_back(outage);
    }

    /// Follows a batch of this term.
    pub(super) fn advance(&mut self, term: u64, now: ClusterTime) {
        if self.is_settled(term) {
            self.settled_until = now;
        }
        if self
            .unmeasured
            .is_some_and(|outage| now.since(outage.until) > CORRECTED_WITHIN)
        {
            self.unmeasured = None;
            self.counted.clear();
        }
    }

    /// Notes that the windows of a scope have counted a call in this term.
    pub(super) fn note_call(&mut self, term: u64, scope: &Scope) {
        if self.is_kept() && (!self.is_settled(term) || self.unmeasured.is_some()) {
            *self.counted.entry(scope.clone()).or_default() += 1;
        }
    }

    /// Whether the last entry of a tenant's journal is from before a setback that may be undone.
    pub(super) fn protects_last_entry(&self, tenant: &Name) -> bool {
        self.setback
            .as_ref()
            .is_some_and(|setback| !setback.entries.contains_key(tenant))
    }

    /// Notes that a tenant's journal has one more entry.
    pub(super) fn note_entry(&mut self, tenant: &Name) {
        if let Some(setback) = &mut self.setback {
            *setback.entries.entry(tenant.clone()).or_default() += 1;
        }
    }

    /// Applies a report of the present term.
    pub(super) fn apply(&mut self, report: &CalendarReport, now: ClusterTime) -> Misdated {
        let mut misdated = Misdated::default();
        if self.is_kept() {
            misdated.entries = self.follow_leap(report.offset_ms, now);
        } else {
            self.kept_since = now;
        }
        let mut lost_ms = self.measure_outage(report, now);
        if planted("outage-not-counted") {
            lost_ms = 0;
        }
        if lost_ms >= OUTAGE_MS_MIN {
            if report.is_billed && !self.is_settled(report.term) {
                self.add_outage(Outage {
                    after: self.settled_until,
                    length_ms: lost_ms,
                });
            }
            self.lost_ms = self.lost_ms.saturating_add(lost_ms);
            misdated.calls = self.counted.clone();
            if self.is_settled(report.term) {
                self.unmeasured = None;
            } else if let Some(earlier) = &mut self.unmeasured {
                earlier.offset_before_ms =
                    earlier.offset_before_ms.saturating_add_unsigned(lost_ms);
            }
        }
        if self.unmeasured.is_none() {
            self.counted.clear();
        }
        self.term = Some(report.term);
        self.settled_until = now;
        self.offset_ms = report.offset_ms;
        self.is_agreed = report.is_agreed;
        misdated
    }

    /// The length of the outage that a report shows.
    fn measure_outage(&mut self, report: &CalendarReport, now: ClusterTime) -> u64 {
        if !self.is_kept() {
            return 0;
        }
        if self.is_settled(report.term) {
            let Some(outage) = self.unmeasured else {
                return 0;
            };
            return u64::try_from(report.offset_ms.saturating_sub(outage.offset_before_ms))
                .unwrap_or(0);
        }
        if report.offset_ms < self.offset_ms.saturating_sub(BEHIND_MS_MIN) {
            self.unmeasured.get_or_insert(Unmeasured {
                until: now,
                offset_before_ms: self.offset_ms,
            });
        }
        report.lost_ms
    }

    /// Follows a change of the offset. If it undoes a setback, returns the journal entries that were made since.
    fn follow_leap(&mut self, offset_ms: i64, now: ClusterTime) -> BTreeMap<Name, u32> {
        if self
            .setback
            .as_ref()
            .is_some_and(|setback| now.since(setback.at) > SETBACK_MAX)
        {
            self.setback = None;
        }
        let reaches = |earlier_ms: i64| offset_ms >= earlier_ms.saturating_sub(LEAP_MS_MIN);
        let step_ms = offset_ms.saturating_sub(self.offset_ms);
        if step_ms > LEAP_MS_MIN {
            if let Some(undone) = self
                .setback
                .take_if(|setback| reaches(setback.offset_before_ms))
            {
                return undone.entries;
            }
            if self.setback.is_none() {
                self.offset_before_leap_ms = Some(self.offset_ms);
            }
        } else if step_ms < -LEAP_MS_MIN && self.setback.is_none() {
            let is_correction = self.offset_before_leap_ms.take().is_some_and(reaches);
            if !is_correction {
                self.setback = Some(Setback {
                    at: now,
                    offset_before_ms: self.offset_ms,
                    entries: BTreeMap::new(),
                });
            }
        }
        BTreeMap::new()
    }

    pub(super) fn digest(&self) -> u64 {
        let Some(term) = self.term else { return 0 };
        let mut mixer = Mixer::new(b'K');
        for number in [term, self.offset_ms.cast_unsigned(), self.lost_ms] {
            mixer.number(number);
        }
        mixer.finish()
    }
}

/// A shorter outage is within the error of its measurement.
const OUTAGE_MS_MIN: u64 = 100;
/// Clocks that are this far behind the calendar after an outage can't measure it.
const BEHIND_MS_MIN: i64 = 2_000;
/// The time after an outage within which a step of such clocks counts as their correction.
const CORRECTED_WITHIN: Duration = Duration::from_secs(3_600);
/// The number of outages that a call can be billed for.
const OUTAGES_MAX: usize = 64;
/// Only wall clocks measure an outage of all nodes. If a call outlives one of this length, a wrong date is more likely.
const BILLED_OUTAGE_MAX: Duration = Duration::from_secs(50 * 60);
/// A larger change of the offset is a leap to another date.
const LEAP_MS_MIN: i64 = 12 * 3_600_000;
/// After this time, the date of a setback is taken to be right.
const SETBACK_MAX: Duration = Duration::from_secs(30 * 86_400);

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: i64 = 86_400_000;

    fn name() -> Name {
        Name::new("acme").expect("it is a name")
    }

    fn report(
        calendar: &mut Calendar,
        term: u64,
        offset_ms: i64,
        lost_ms: u64,
        at_ms: u64,
    ) -> Misdated {
        let report = CalendarReport {
            term,
            offset_ms,
            lost_ms,
            is_agreed: true,
            is_billed: true,
        };
        calendar.apply(&report, ClusterTime(at_ms))
    }

    #[test]
    fn only_a_call_of_a_term_without_a_report_may_lack_an_outage() {
        let mut calendar = Calendar::default();
        report(&mut calendar, 1, 0, 0, 1_000);
        calendar.end_term(ClusterTime(1_000));
        calendar.end_term(ClusterTime(2_000));
        report(&mut calendar, 3, 9_000, 9_000, 3_000);
        let unplaced_s = |since| {
            calendar
                .unplaced_after(ClusterTime(since), Duration::ZERO)
                .as_secs()
        };
        assert_eq!([1_000, 1_500, 2_000, 2_500].map(unplaced_s), [0, 9, 9, 0]);
    }

    #[test]
    fn only_the_first_report_of_a_later_term_adds_an_outage() {
        let mut calendar = Calendar::default();
        report(&mut calendar, 1, 5_000, 5_000, 10);
        report(&mut calendar, 1, 9_000, 4_000, 20);
        assert_eq!(calendar.with_outages(ClusterTime(20)), ClusterTime(20));
        calendar.note_call(1, &Scope::Trunk(name()));
        calendar.note_call(2, &Scope::Trunk(name()));
        assert_eq!(
            report(&mut calendar, 2, 16_000, 7_000, 30).calls,
            [(Scope::Trunk(name()), 1)].into()
        );
        assert_eq!(
            report(&mut calendar, 2, 16_000, 7_000, 40),
            Misdated::default()
        );
        assert_eq!(calendar.with_outages(ClusterTime(40)), ClusterTime(7_040));
        assert_eq!(calendar.date(ClusterTime(40)), WallTime(16_040));
    }

    #[test]
    fn a_call_is_billed_for_the_short_outages_since_its_answer() {
        let mut calendar = Calendar::default();
        report(&mut calendar, 1, 0, 0, 1_000);
        calendar.advance(1, ClusterTime(2_000));
        calendar.advance(2, ClusterTime(2_500));
        report(&mut calendar, 2, 6_000, 6_000, 3_000);
        report(
            &mut calendar,
            3,
            DAY_MS + 6_000,
            DAY_MS.unsigned_abs(),
            4_000,
        );
        let billed = |since_ms, unreported_ms| {
            let unreported = Duration::from_millis(unreported_ms);
            let billed =
                calendar.billed_between(ClusterTime(since_ms), ClusterTime(5_000), unreported);
            billed.map(|time| time.as_millis())
        };
        assert_eq!(billed(999, 0), None);
        assert_eq!(billed(2_000, 0), Some(9_000));
        assert_eq!(billed(2_500, 0), Some(2_500));
        assert_eq!(billed(4_000, 700), Some(1_700));
        assert_eq!(billed(4_001, 700), Some(999));
    }

    #[test]
    fn an_outage_that_ends_with_an_old_date_counts_once_that_is_corrected() {
        let mut calendar = Calendar::default();
        report(&mut calendar, 1, 0, 0, 1_000);
        report(&mut calendar, 2, -365 * DAY_MS, 0, 2_000);
        calendar.note_call(2, &Scope::Trunk(name()));
        report(&mut calendar, 3, -365 * DAY_MS + 500, 500, 3_000);
        assert_eq!(
            report(&mut calendar, 3, 2 * DAY_MS, 0, 20_000).calls,
            [(Scope::Trunk(name()), 1)].into()
        );
        report(&mut calendar, 3, 5 * DAY_MS, 0, 30_000);
        assert_eq!(
            calendar.with_outages(ClusterTime(0)),
            ClusterTime(2 * DAY_MS.unsigned_abs())
        );

        report(&mut calendar, 4, 0, 0, 40_000);
        calendar.advance(4, ClusterTime(3_700_000));
        report(&mut calendar, 4, 9 * DAY_MS, 0, 3_700_000);
        assert_eq!(
            calendar.with_outages(ClusterTime(0)),
            ClusterTime(2 * DAY_MS.unsigned_abs())
        );
    }

    #[test]
    fn entries_of_a_setback_are_misdated_once_it_is_undone() {
        let mut calendar = Calendar::default();
        report(&mut calendar, 1, 0, 0, 1);
        report(&mut calendar, 1, -365 * DAY_MS, 0, 2);
        assert!(calendar.protects_last_entry(&name()));
        calendar.note_entry(&name());
        assert!(!calendar.protects_last_entry(&name()));
        assert_eq!(
            report(&mut calendar, 1, -100 * DAY_MS, 0, 3),
            Misdated::default()
        );
        assert_eq!(
            report(&mut calendar, 1, -1_000, 0, 4).entries,
            [(name(), 1)].into()
        );
    }

    #[test]
    fn the_correction_of_a_leap_forward_is_no_setback() {
        let mut calendar = Calendar::default();
        report(&mut calendar, 1, 0, 0, 1);
        report(&mut calendar, 1, 365 * DAY_MS, 0, 2);
        report(&mut calendar, 1, DAY_MS, 0, 3);
        calendar.note_entry(&name());
        assert_eq!(
            report(&mut calendar, 1, 400 * DAY_MS, 0, 4),
            Misdated::default()
        );
    }
}
