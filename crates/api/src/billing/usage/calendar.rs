//! Periods from minutes to months, in a time zone.

use cluster::Period;
use jiff::Timestamp;
use jiff::civil::{Date, DateTime};
use jiff::tz::TimeZone;
use machine::WallTime;

use crate::http::time;
use crate::problem::Problem;

/// The length of a period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    Minute,
    Quarter,
    Hour,
    Day,
    Month,
}

/// The calendar of one time zone.
#[derive(Clone, Debug)]
pub(crate) struct Calendar(TimeZone);

impl Calendar {
    pub(crate) const UTC: Calendar = Calendar(TimeZone::UTC);

    /// That of an IANA zone; UTC without one.
    pub(crate) fn of(zone: Option<&str>) -> Result<Calendar, Problem> {
        let found = zone.map_or(Ok(TimeZone::UTC), |name| TimeZone::get(name.trim()));
        found.ok().filter(|zone| zone.iana_name().is_some()).map(Calendar).ok_or_else(|| {
            let zone = trunk::clipped(zone.unwrap_or_default());
            Problem::parameter(
                "zone",
                format!("zone: `{zone}` is not a time zone; write an IANA name such as Europe/Amsterdam"),
            )
        })
    }

    pub(crate) fn name(&self) -> &str {
        self.0.iana_name().unwrap_or("UTC")
    }

    /// Reads the parameter `key`. A time without an offset is in this zone.
    pub(crate) fn read(&self, key: &str, text: &str, now: WallTime) -> Result<WallTime, Problem> {
        let wrong = |what: &str| {
            Problem::parameter(key, format!("{key}: `{}` {what}", trunk::clipped(text)))
        };
        let local = text.trim().replacen(['T', 't'], " ", 1);
        let day = month(&local).or_else(|| {
            if local.len() == 10 {
                Date::strptime("%Y-%m-%d", &local).ok()
            } else {
                None
            }
        });
        if let Some(day) = day {
            return Ok(self.midnight(day));
        }
        let forms = ["%Y-%m-%d %H:%M", "%Y-%m-%d %H:%M:%S%.f"];
        let clock = forms
            .into_iter()
            .find_map(|form| DateTime::strptime(form, &local).ok());
        let Some(clock) = clock.filter(|clock| clock.year() >= 1970) else {
            return time::read_past(text, now)
                .ok_or_else(|| wrong(&format!("is not {}", time::FORMATS)));
        };
        let found = self.0.to_ambiguous_timestamp(clock).unambiguous();
        found.map(|at| WallTime(at.as_millisecond())).map_err(|_| {
            wrong(&format!(
                "is skipped or repeated in {} when the clocks change: add its offset",
                self.name()
            ))
        })
    }

    /// The first instant of a day.
    pub(crate) fn midnight(&self, day: Date) -> WallTime {
        WallTime(
            self.0
                .to_timestamp(day.into())
                .map_or(i64::MAX, Timestamp::as_millisecond),
        )
    }

    pub(crate) fn periods(&self, unit: Unit) -> Period {
        let calendar = self.clone();
        Box::new(move |at| calendar.start(unit, at))
    }

    /// The start of the period that holds a time.
    pub(crate) fn start(&self, unit: Unit, at: WallTime) -> WallTime {
        let local = self.0.to_datetime(timestamp(at));
        match unit {
            Unit::Minute => WallTime(at.0 - at.0.rem_euclid(60_000)),
            Unit::Quarter => WallTime(at.0 - at.0.rem_euclid(900_000)),
            Unit::Hour => {
                let start = WallTime(at.0 - i64::from(local.minute()) * 60_000);
                // Where the clocks change by half an hour, an hour begins with the change.
                let change = self
                    .0
                    .following(timestamp(start))
                    .next()
                    .map(|transition| transition.timestamp().as_millisecond());
                change
                    .map(WallTime)
                    .filter(|change| *change <= at)
                    .unwrap_or(start)
            }
            Unit::Day => self.midnight(local.date()),
            Unit::Month => self.midnight(local.date().first_of_month()),
        }
    }

    /// The name of the period that starts then.
    pub(crate) fn label(&self, unit: Unit, start: WallTime) -> String {
        let form = match unit {
            Unit::Minute | Unit::Quarter | Unit::Hour => "%Y-%m-%dT%H:%M%:z",
            Unit::Day => "%Y-%m-%d",
            Unit::Month => "%Y-%m",
        };
        timestamp(start)
            .to_zoned_datetime(self.0.clone())
            .strftime(form)
            .to_string()
    }

    /// The first day of the month that a text such as `2026-12` names.
    pub(crate) fn month(text: &str) -> Option<Date> {
        month(text.trim())
    }

    /// The date at a time.
    pub(crate) fn date(&self, at: WallTime) -> Date {
        self.0.to_datetime(timestamp(at)).date()
    }
}

fn month(text: &str) -> Option<Date> {
    Date::strptime("%Y-%m-%d", format!("{text}-01"))
        .ok()
        .filter(|date| text.len() == 7 && date.year() >= 1970)
}

fn timestamp(at: WallTime) -> Timestamp {
    Timestamp::from_millisecond(at.0).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(zone: &str, text: &str) -> Result<String, String> {
        let read =
            Calendar::of(Some(zone)).and_then(|calendar| calendar.read("since", text, WallTime(0)));
        read.map(WallTime::to_rfc3339)
            .map_err(|problem| format!("{problem:?}"))
    }

    /// Offsets from the IANA database: Kolkata +05:30, Kathmandu +05:45, Amsterdam +01:00 in winter.
    #[test]
    fn a_time_without_an_offset_is_in_the_zone() {
        for (zone, text, expected) in [
            ("Asia/Kolkata", "2026-12", "2026-11-30T18:30:00.000Z"),
            ("Asia/Kathmandu", "2026-12-26", "2026-12-25T18:15:00.000Z"),
            (
                "Europe/Amsterdam",
                "2026-12-26 08:00",
                "2026-12-26T07:00:00.000Z",
            ),
            (
                "Europe/Amsterdam",
                "2026-12-26T08:00:01.5",
                "2026-12-26T07:00:01.500Z",
            ),
            (
                "Europe/Amsterdam",
                "2026-12-26T08:00:00Z",
                "2026-12-26T08:00:00.000Z",
            ),
            (
                "Europe/Amsterdam",
                "2026-12-26T08:00:00-05:00",
                "2026-12-26T13:00:00.000Z",
            ),
        ] {
            assert_eq!(read(zone, text).as_deref(), Ok(expected), "{text}");
        }
        for text in ["2026-10-25 02:30", "2026-03-29 02:30"] {
            assert!(
                read("Europe/Amsterdam", text)
                    .unwrap_err()
                    .contains("add its offset"),
                "{text}"
            );
        }
        for text in ["26-12-26", "26-12-26 08:00", "2026-13", "12/26/2026", ""] {
            assert!(read("UTC", text).is_err(), "{text}");
        }
        assert!(
            read("Amsterdam", "2026-12")
                .unwrap_err()
                .contains("IANA name")
        );
    }

    /// In 2026 Amsterdam goes back from 03:00 on 25 October, and Lord Howe from 02:00 to 01:30 on 5 April.
    #[test]
    fn periods_follow_the_clocks_of_the_zone() {
        for (zone, unit, at, expected) in [
            (
                "Asia/Kathmandu",
                Unit::Hour,
                "2026-12-01T00:00:00Z",
                "2026-12-01T05:00+05:45",
            ),
            (
                "Asia/Kathmandu",
                Unit::Month,
                "2026-11-30T18:00:00Z",
                "2026-11",
            ),
            (
                "Asia/Kathmandu",
                Unit::Month,
                "2026-11-30T18:15:00Z",
                "2026-12",
            ),
            (
                "Europe/Amsterdam",
                Unit::Hour,
                "2026-10-25T00:45:00Z",
                "2026-10-25T02:00+02:00",
            ),
            (
                "Europe/Amsterdam",
                Unit::Hour,
                "2026-10-25T01:45:00Z",
                "2026-10-25T02:00+01:00",
            ),
            (
                "Europe/Amsterdam",
                Unit::Day,
                "2026-10-25T22:45:00Z",
                "2026-10-25",
            ),
            (
                "Australia/Lord_Howe",
                Unit::Hour,
                "2026-04-04T15:15:00Z",
                "2026-04-05T01:30+10:30",
            ),
        ] {
            let calendar = Calendar::of(Some(zone)).unwrap();
            let start = calendar.periods(unit)(calendar.read("at", at, WallTime(0)).unwrap());
            assert_eq!(calendar.label(unit, start), expected, "{at}");
        }
    }
}
