//! Schedules: opening hours and holidays in a time zone. Routes and delivery targets can depend on them.

mod holiday;
mod hours;
mod zone;

use machine::WallTime;
use thiserror::Error;

use crate::declare::settings;
use crate::value::name::Name;

pub use holiday::Holiday;
pub use hours::Hours;
pub use zone::Zone;

settings! {
    /// Opening hours. A route or a delivery target can apply `during` or `outside` them: [schedules](../connect/schedules.md).
    Schedule {
        /// Its name.
        1 name: Name = Name::least(), Needed;
        /// The tenant that may use it and change its times. None: the provider only.
        2 tenant: Option<Name> = None, Any;
        /// The IANA time zone of its hours and holidays, such as `Europe/Amsterdam`.
        3 time_zone: Zone = Zone::utc(), Needed;
        /// The times at which it is open, such as `mon-fri 09:00-17:30`, `sat,sun` or `22:00-06:00`. None: always.
        4 hours: Vec<Hours> = Vec::new(), Any;
        /// Days on which it is closed: `2027-05-05`, `2026-12-28..2026-12-31`, and every year `25 dec`, `easter+1` or
        /// `last mon of may`.
        5 holidays: Vec<Holiday> = Vec::new(), Any;
        /// The keys whose values its tenant has set.
        74 tenant_keys: Box<[String]> = Box::default(), Apart, since 17;
    }
}

/// The state of a schedule at some time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Opening {
    /// Within its hours.
    Open,
    /// Outside its hours.
    Closed,
    /// Closed for this holiday.
    Holiday(Holiday),
}

impl Schedule {
    /// Its state at a time.
    pub fn at(&self, now: WallTime) -> Opening {
        let local = self.time_zone.local(now);
        if let Some(holiday) = self
            .holidays
            .iter()
            .find(|holiday| holiday.matches(local.date()))
        {
            return Opening::Holiday(*holiday);
        }
        if self.has_hours_at(local) {
            Opening::Open
        } else {
            Opening::Closed
        }
    }

    /// The next time at which its state can change. On a day on which the clocks change, it may be off by that change.
    pub(crate) fn next_boundary(&self, now: WallTime) -> WallTime {
        let local = self.time_zone.local(now);
        let minute = i64::from(local.hour()) * 60 + i64::from(local.minute());
        let boundaries = self.hours.iter().flat_map(|hours| hours.boundaries());
        let later = boundaries.map(i64::from).filter(|other| *other > minute);
        let next = later.min().unwrap_or(24 * 60);
        WallTime((now.0.div_euclid(60_000) + next - minute) * 60_000)
    }

    /// A time of the week at which none of these is within its hours, such as `sat 00:00`. Holidays are ignored.
    pub(crate) fn gap_in(schedules: &[&Schedule]) -> Option<String> {
        // A week of January and one of July, since zones change their clocks differently.
        for monday in [
            WallTime::midnight(2027, 1, 4)?,
            WallTime::midnight(2027, 7, 5)?,
        ] {
            let mut now = monday;
            while now.0 <= monday.0 + 7 * 86_400_000 {
                now = schedules
                    .iter()
                    .map(|schedule| schedule.next_boundary(now))
                    .min()?;
                if !schedules
                    .iter()
                    .any(|schedule| schedule.has_hours_at(schedule.time_zone.local(now)))
                {
                    let local = schedules.first()?.time_zone.local(now);
                    let day = name_of(&WEEKDAYS, weekday(local.date()));
                    return Some(format!("{day} {:02}:{:02}", local.hour(), local.minute()));
                }
            }
        }
        None
    }

    fn has_hours_at(&self, local: jiff::civil::DateTime) -> bool {
        self.hours.is_empty() || self.hours.iter().any(|hours| hours.includes(local))
    }

    /// A time in its zone, as `mon 2027-01-04 09:30`.
    pub fn local_time(&self, now: WallTime) -> String {
        let local = self.time_zone.local(now);
        let day = name_of(&WEEKDAYS, weekday(local.date()));
        format!(
            "{day} {} {:02}:{:02}",
            local.date(),
            local.hour(),
            local.minute()
        )
    }
}

/// Why a text is no time zone, no opening hours or no holiday.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ScheduleError {
    /// Not in the IANA database.
    #[error("write an IANA name, such as `Europe/Amsterdam`, `America/New_York` or `UTC`")]
    Zone,
    /// A word that is no day of the week.
    #[error("write days as `mon-fri` or `sat,sun`, then one range of times as `09:00-17:30`")]
    Days,
    /// Not two times of day.
    #[error(
        "write two different times from 00:00 to 24:00, as `09:00-17:30`, and one range in each entry"
    )]
    Times,
    /// None of the forms of a holiday.
    #[error(
        "write `2027-05-05`, `2026-12-28..2026-12-31`, `25 dec`, `easter+1` or `last mon of may`"
    )]
    Holiday,
    /// A day that the calendar does not have.
    #[error("the calendar has no such day")]
    Date,
    /// A range that ends before it begins.
    #[error("its last day is before its first")]
    Backwards,
}

/// The day of the week, from 0 for Monday.
fn weekday(date: jiff::civil::Date) -> u8 {
    date.weekday().to_monday_zero_offset().unsigned_abs()
}

/// The index of a name that is written in full or with at least its first three letters.
fn index_of(names: &[&str], word: &str) -> Option<u8> {
    let at = names
        .iter()
        .position(|name| word.len() >= 3 && name.starts_with(word))?;
    u8::try_from(at).ok()
}

/// The first three letters of a name.
fn name_of(names: &[&'static str], index: u8) -> &'static str {
    names
        .get(usize::from(index))
        .and_then(|name| name.get(..3))
        .unwrap_or("?")
}

const WEEKDAYS: [&str; 7] = [
    "monday",
    "tuesday",
    "wednesday",
    "thursday",
    "friday",
    "saturday",
    "sunday",
];
