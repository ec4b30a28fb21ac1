//! A node's calendar time, which follows a majority of the wall clocks, and the time of calls that it takes over.

use std::time::Duration;

use call::{CallRecord, Phase};
use cluster::{Calendar, CalendarReport, Elapsed};
use machine::museum::planted;
use machine::{ClusterTime, Instant, WallTime};

/// The node's clocks and the replicated calendar at one moment.
#[derive(Clone, Copy)]
pub(crate) struct Readings<'a> {
    pub(crate) now: Instant,
    /// The node's own wall clock.
    pub(crate) own: WallTime,
    pub(crate) elapsed: ClusterTime,
    pub(crate) calendar: &'a Calendar,
    /// Whether the leader whose entries are being applied has reported the calendar.
    pub(crate) is_settled: bool,
    /// The newest term that the node knows of.
    pub(crate) term: u64,
    pub(crate) has_lease: bool,
}

impl Readings<'_> {
    /// Whether the calendar is that of the newest term. The entries of an earlier one may be applied only after an outage.
    fn is_of_newest_term(&self) -> bool {
        if planted("late-entries-show-the-time") {
            return self.is_settled;
        }
        self.is_settled && self.calendar.is_settled(self.term)
    }

    /// Whether elapsed time is the present one. Without a lease, the node may not have learnt of a later term yet.
    fn is_current(&self) -> bool {
        if planted("late-entries-show-the-time") {
            return self.is_settled;
        }
        self.is_of_newest_term() && self.has_lease
    }
}

/// What the wall clocks of the cluster show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Majority {
    /// This node is the only member.
    Alone,
    /// Their median, and whether a majority of the members agree with it.
    At { median: WallTime, is_agreed: bool },
    /// No majority of them is known.
    Unknown,
}

/// What the reports of the other nodes show.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Survey {
    pub(crate) majority: Majority,
    /// Elapsed time with outages, by the monotonic clock of a node that knows it.
    pub(crate) counted: Option<ClusterTime>,
    /// Whether every member has reported.
    pub(crate) is_complete: bool,
}

/// Follows the cluster's wall clocks and its elapsed time.
#[derive(Debug, Default)]
pub(crate) struct Timekeeper {
    /// The time of the majority, and when it was read.
    majority: Option<(WallTime, Instant)>,
    /// When it was first read.
    first_read_at: Option<Instant>,
    /// Whether a majority of the members agreed on that time.
    is_agreed: bool,
    is_alone: bool,
    /// Since when this node leads and has no `counted`.
    waits_since: Option<Instant>,
    /// Since when the majority shows another time than that.
    differs_since: Option<Instant>,
    /// Elapsed time with outages when the calendar was last settled, or as another node has reported it.
    counted: Option<Elapsed>,
    /// Elapsed time when this process first had a lease, and when that was.
    first_leased: Option<(ClusterTime, Instant)>,
}

impl Timekeeper {
    /// Calendar time: the node's own clock, unless the majority shows another time.
    pub(crate) fn date(&self, now: Instant, own: WallTime) -> WallTime {
        if planted("own-clock-dates") {
            return own;
        }
        match self.majority_at(now) {
            Some(majority) if majority.0.abs_diff(own.0) > AGREEMENT_MS => majority,
            _ => own,
        }
    }

    /// Whether this lead over the majority may come from the log before the first reading, or from delayed reports in that
    /// reading. Later ones correct it.
    pub(super) fn may_be_delay(&self, now: Instant, lead_ms: i64) -> bool {
        (1..=DELAY_MS_MAX).contains(&lead_ms)
            && self
                .first_read_at
                .is_none_or(|at| now.since(at) < 3 * STEP_AFTER)
    }

    /// The time of the majority, if there are other nodes and it was ever known.
    pub(super) fn majority_at(&self, now: Instant) -> Option<WallTime> {
        self.majority.map(|(wall, at)| later(wall, now.since(at)))
    }

    /// Elapsed time with outages by this node's monotonic clock. `None` if the process has never known it.
    pub(crate) fn counted(&self, now: Instant) -> Option<ClusterTime> {
        self.counted.map(|counted| counted.now(now))
    }

    /// Takes a new reading. Returns the report that the leader of `term` proposes, if one is due.
    pub(crate) fn update(
        &mut self,
        readings: Readings<'_>,
        survey: Survey,
        leads: Option<u64>,
    ) -> Option<CalendarReport> {
        let Readings {
            now,
            elapsed,
            calendar,
            is_settled,
            ..
        } = readings;
        self.follow(now, survey.majority);
        if readings.has_lease {
            self.first_leased.get_or_insert((elapsed, now));
        }
        if readings.is_of_newest_term() && self.majority.is_none() && !self.is_alone {
            // The node has just started, and the reports of the others have not arrived yet.
            self.majority = Some((calendar.date(elapsed), now));
            self.is_agreed = calendar.is_agreed();
        }
        // Other nodes take this count for a measurement of an outage, so it must not begin at an old time.
        if is_settled && (self.counted.is_some() || readings.is_current()) {
            // With its outages, the time goes on through all terms.
            let time = calendar.with_outages(elapsed);
            let counted = self.counted.get_or_insert(Elapsed::new(now, 0, time));
            counted.applied(now, 0, time);
        } else if self.counted.is_none() {
            self.counted = survey.counted.map(|time| Elapsed::new(now, 0, time));
        }
        self.report(readings, survey, leads?)
    }

    fn report(
        &mut self,
        readings: Readings<'_>,
        survey: Survey,
        term: u64,
    ) -> Option<CalendarReport> {
        let Readings {
            now,
            own,
            elapsed,
            calendar,
            is_settled,
            ..
        } = readings;
        if self.counted.is_none() {
            // Only wall clocks can tell how long this node was down, unless another has kept running.
            let has_waited = now.since(*self.waits_since.get_or_insert(now)) >= REPORTS_WITHIN;
            let may_learn_more = calendar.is_kept() && !survey.is_complete && !has_waited;
            // The date may still be that of an entry which was applied late.
            let is_stepping = self.differs_since.is_some();
            if survey.majority == Majority::Unknown || may_learn_more || is_stepping {
                return None;
            }
        }
        let lost_ms =
            u64::try_from(self.unreported_outage(readings).as_millis()).unwrap_or(u64::MAX);
        let (offset_ms, is_agreed) = if survey.majority == Majority::Unknown {
            (
                calendar.offset_ms().saturating_add_unsigned(lost_ms),
                calendar.is_agreed(),
            )
        } else {
            (
                self.date(now, own).0.saturating_sub_unsigned(elapsed.0),
                self.is_agreed,
            )
        };
        let mut is_billed = self.counted.is_some() || is_agreed && calendar.is_agreed();
        if planted("disputed-outage-billed") {
            is_billed = true;
        }
        // Until an entry of this term is applied, the calendar is settled for an earlier one.
        let is_first = !is_settled && !calendar.is_settled(term);
        let has_changed = offset_ms.abs_diff(calendar.offset_ms()) > DRIFT_MS_MAX
            || is_agreed && !calendar.is_agreed();
        let is_due = is_first || calendar.is_settled(term) && has_changed;
        is_due.then_some(CalendarReport {
            term,
            offset_ms,
            lost_ms,
            is_agreed,
            is_billed,
        })
    }

    fn follow(&mut self, now: Instant, majority: Majority) {
        self.is_alone = majority == Majority::Alone;
        let (wall, is_agreed) = match majority {
            Majority::At { median, is_agreed } => (median, is_agreed),
            Majority::Alone => {
                self.majority = None;
                self.is_agreed = true;
                return;
            }
            Majority::Unknown => return,
        };
        if self
            .majority_at(now)
            .is_some_and(|known| known.0.abs_diff(wall.0) > AGREEMENT_MS)
        {
            // Reports that were delayed look like clocks that are behind.
            let since = *self.differs_since.get_or_insert(now);
            if now.since(since) < STEP_AFTER {
                return;
            }
        }
        self.differs_since = None;
        self.first_read_at.get_or_insert(now);
        self.majority = Some((wall, now));
        self.is_agreed = is_agreed;
    }

    /// The time that elapsed time has lost since the calendar was last settled.
    fn unreported_outage(&self, readings: Readings<'_>) -> Duration {
        let Readings {
            now,
            own,
            elapsed,
            calendar,
            ..
        } = readings;
        if readings.is_of_newest_term() {
            return Duration::ZERO;
        }
        match self.counted(now) {
            Some(time) => time.since(calendar.with_outages(elapsed)),
            None => {
                let ahead_ms = self
                    .date(now, own)
                    .0
                    .saturating_sub(calendar.date(elapsed).0);
                Duration::from_millis(u64::try_from(ahead_ms).unwrap_or(0))
            }
        }
    }

    /// Whether the times of calls lack an outage that only the leader's report can tell.
    pub(crate) fn awaits_outage(&self, readings: Readings<'_>) -> bool {
        readings.calendar.is_kept()
            && !readings.is_current()
            && self.counted.is_none()
            && !self.is_alone
    }

    /// The present time of a recorded call: the times in its record, continued by elapsed time. So its duration does not
    /// depend on this node's wall clock.
    pub(crate) fn time_of_call(&self, readings: Readings<'_>, record: &CallRecord) -> WallTime {
        let date = self.date(readings.now, readings.own);
        if planted("successor-uses-its-clock") {
            return date;
        }
        let attempt = record
            .attempts
            .last()
            .map(|tried| (tried.started_at, record.moments.attempt));
        let answer = match &record.phase {
            Phase::Answered { confirm, .. } => Some((confirm.answered_at, record.moments.answered)),
            Phase::Ringing { .. } => None,
        };
        let unreported = if self.awaits_outage(readings) {
            Duration::ZERO
        } else {
            self.unreported_outage(readings)
        };
        let continued = |(wall, committed_at): (WallTime, ClusterTime)| {
            let calendar = readings.calendar;
            let Some(billed) = calendar.billed_between(committed_at, readings.elapsed, unreported)
            else {
                return self.continued_without_calendar(readings, wall, committed_at);
            };
            let time = later(wall, billed);
            // Only the date shows how much of two outages came after a commit between them.
            let latest = later(time, calendar.unplaced_after(committed_at, unreported));
            date_within(time, latest, date)
        };
        // The date alone may continue an attempt from before the calendar, so an answer is the better measure.
        let attempt = attempt.filter(|(_, committed_at)| {
            let calendar = readings.calendar;
            let billed = calendar.billed_between(*committed_at, readings.elapsed, unreported);
            answer.is_none() || billed.is_some()
        });
        // Each result is too early by the time that its commit took.
        match attempt.into_iter().chain(answer).map(continued).max() {
            // An emergency call may have been committed long after it began.
            Some(time) if record.admit.emergency => time.max(date),
            // A CDR moves an answer that precedes the ringing, and the call would be billed for that much less.
            Some(time) => time.max(record.ringing_at.unwrap_or(time)),
            None => date,
        }
    }

    /// Continues a time that was committed before the first report of the calendar. Elapsed time was slewed then, and
    /// lacks the outages, so the date is more exact. But it counts only if elapsed time shows that it can be right.
    fn continued_without_calendar(
        &self,
        readings: Readings<'_>,
        wall: WallTime,
        committed_at: ClusterTime,
    ) -> WallTime {
        let date = self.date(readings.now, readings.own);
        if planted("date-times-call-before-calendar") {
            return date;
        }
        let passed = readings.elapsed.since(committed_at);
        // A process that has run since before the commit knows how much time the outages can have taken.
        let outages = match self.first_leased {
            Some((elapsed, at)) if elapsed <= committed_at => {
                let lived = readings.now.since(at);
                lived.saturating_sub(readings.elapsed.since(elapsed))
            }
            // As with a calendar, an outage is not billed if the clocks disagree about it.
            _ if self.majority.is_some() && !self.is_agreed => Duration::ZERO,
            _ => Duration::MAX,
        };
        let error = passed * SLEW_PERCENT_MAX / 100 + Duration::from_millis(AGREEMENT_MS);
        let time = later(wall, passed);
        let is_early = later(date, error) < time;
        let is_late = date > later(time, outages.saturating_add(error));
        if is_early || is_late { time } else { date }
    }
}

/// The date, if it fits the bounds of a call's time, and else the earliest. Both bounds lack the time that a commit took.
fn date_within(earliest: WallTime, latest: WallTime, date: WallTime) -> WallTime {
    let limit = later(latest, Duration::from_millis(DRIFT_MS_MAX));
    if (earliest..limit).contains(&date) {
        date.min(latest)
    } else {
        earliest
    }
}

/// A wall time plus a duration.
pub(crate) fn later(wall: WallTime, by: Duration) -> WallTime {
    WallTime(
        wall.0
            .saturating_add(i64::try_from(by.as_millis()).unwrap_or(i64::MAX)),
    )
}

/// Two clocks agree if they differ by at most this.
pub(crate) const AGREEMENT_MS: u64 = 2_000;
/// The most by which a leader without a calendar steers elapsed time towards its wall clock.
const SLEW_PERCENT_MAX: u32 = 5;
/// The time within which a running node has reported.
const REPORTS_WITHIN: Duration = Duration::from_millis(1_500);
/// The time for which the majority must show another time before calendar time steps.
const STEP_AFTER: Duration = Duration::from_secs(2);
/// The longest that a report waits on a link.
const DELAY_MS_MAX: i64 = 30_000;
/// The error of the replicated calendar at which the leader corrects it.
const DRIFT_MS_MAX: u64 = 1_000;

#[cfg(test)]
mod tests {
    use cluster::Command;

    use super::*;

    #[test]
    fn an_outage_that_lies_wholly_after_a_commit_is_billed_and_a_wrong_date_is_not() {
        for (date, expected) in [
            (9_000, 10_000),
            (12_000, 12_000),
            (14_050, 14_000),
            (60_000, 10_000),
        ] {
            let time = date_within(WallTime(10_000), WallTime(14_000), WallTime(date));
            assert_eq!(time, WallTime(expected), "{date}");
        }
    }

    fn at(ms: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(ms)
    }

    fn agreed(ms: i64) -> Majority {
        Majority::At {
            median: WallTime(ms),
            is_agreed: true,
        }
    }

    /// The calendar of term 1, in which elapsed time and all clocks show 100 s.
    fn first_calendar() -> Calendar {
        let report = CalendarReport {
            term: 1,
            offset_ms: 0,
            lost_ms: 0,
            is_agreed: true,
            is_billed: true,
        };
        let batch = |seq: u64, commands| cluster::Stamped {
            time: ClusterTime(100_000),
            batch: cluster::Batch {
                node: call::NodeId(1),
                incarnation: call::Incarnation(u32::from(seq > 0)),
                seq,
                shard: 0,
                encoding: cluster::Encoding::Numbered,
                commands,
            },
        };
        let boot = vec![Command::Boot(cluster::Boot::default())];
        let report = vec![
            Command::RaiseVersion(cluster::APPLY_VERSION),
            Command::Calendar(Box::new(report)),
        ];
        let mut state = cluster::State::default();
        state.enter_term(1);
        state.apply(&batch(0, boot), &mut Vec::new());
        state.apply(&batch(1, report), &mut Vec::new());
        assert!(state.is_calendar_settled());
        state.calendar().clone()
    }

    #[test]
    fn an_outage_is_billed_although_a_node_starts_with_the_entries_from_before_it() {
        let calendar = first_calendar();
        // The node has learnt of the next leader already, or was paused and has not.
        for (term, has_lease) in [(2, true), (1, false)] {
            // It starts after an outage of 9 s.
            let readings = |ms: u64, is_settled, term| Readings {
                now: at(ms),
                own: WallTime(109_000 + ms.cast_signed()),
                elapsed: ClusterTime(100_000 + ms),
                calendar: &calendar,
                is_settled,
                term,
                has_lease,
            };
            let survey = |majority| Survey {
                majority,
                counted: None,
                is_complete: majority != Majority::Unknown,
            };
            let mut timekeeper = Timekeeper::default();
            timekeeper.update(readings(0, true, term), survey(Majority::Unknown), None);
            assert_eq!(timekeeper.counted(at(0)), None);
            assert!(timekeeper.awaits_outage(readings(0, true, term)));

            let report = [250, 2_250].into_iter().find_map(|ms| {
                let readings = readings(ms, false, 2);
                timekeeper.update(readings, survey(agreed(readings.own.0)), Some(2))
            });
            assert_eq!(
                report.map(|report| (report.lost_ms, report.is_billed)),
                Some((9_000, true))
            );
        }
    }

    #[test]
    fn an_outage_before_the_first_report_is_billed_only_if_the_clocks_agree() {
        // 5 s have elapsed since the answer at 100 s, and the clocks show 700 s more.
        for (is_agreed, expected) in [(true, 805_000), (false, 105_000)] {
            let median = WallTime(805_000);
            let mut timekeeper = Timekeeper::default();
            timekeeper.follow(at(0), Majority::At { median, is_agreed });
            let readings = Readings {
                now: at(0),
                own: median,
                elapsed: ClusterTime(105_000),
                calendar: &Calendar::default(),
                is_settled: false,
                term: 2,
                has_lease: true,
            };
            let (answered, committed) = (WallTime(100_000), ClusterTime(100_000));
            let time = timekeeper.continued_without_calendar(readings, answered, committed);
            assert_eq!(time, WallTime(expected));
        }
    }

    #[test]
    fn the_own_clock_is_used_while_the_majority_agrees() {
        let mut timekeeper = Timekeeper::default();
        assert_eq!(timekeeper.date(at(0), WallTime(7)), WallTime(7));
        timekeeper.follow(at(0), agreed(100_000));
        timekeeper.follow(at(500), Majority::Unknown);
        assert_eq!(
            timekeeper.date(at(1_000), WallTime(103_000)),
            WallTime(103_000)
        );
        assert_eq!(
            timekeeper.date(at(1_000), WallTime(103_001)),
            WallTime(101_000)
        );
        timekeeper.follow(at(1_000), Majority::Alone);
        assert_eq!(timekeeper.date(at(1_000), WallTime(7)), WallTime(7));
    }

    #[test]
    fn a_lead_of_seconds_is_not_reported_until_the_clocks_have_been_read_for_a_while() {
        let mut timekeeper = Timekeeper::default();
        assert!(timekeeper.may_be_delay(at(0), 5_000));
        assert!(!timekeeper.may_be_delay(at(0), 60_000));
        timekeeper.follow(at(1_000), agreed(100_000));
        assert!(timekeeper.may_be_delay(at(6_999), 5_000));
        assert!(!timekeeper.may_be_delay(at(7_000), 5_000));
    }

    #[test]
    fn calendar_time_steps_only_when_the_majority_stays_at_another_time() {
        let mut timekeeper = Timekeeper::default();
        let mut date_after = |ms: u64, offset_ms: i64| {
            timekeeper.follow(at(ms), agreed(ms.cast_signed() + offset_ms));
            timekeeper.date(at(ms), WallTime(0)).0 - ms.cast_signed()
        };
        assert_eq!(date_after(0, 100_000), 100_000);
        assert_eq!(date_after(1_000, 90_000), 100_000);
        assert_eq!(date_after(2_000, 100_000), 100_000);
        assert_eq!(date_after(3_000, 400_000), 100_000);
        assert_eq!(date_after(4_999, 400_000), 100_000);
        assert_eq!(date_after(5_000, 400_000), 400_000);
    }
}
