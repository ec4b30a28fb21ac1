//! Holidays: dates, and rules for days that recur every year.

use std::fmt;

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use super::{ScheduleError, WEEKDAYS, index_of, name_of, weekday};

/// One entry of a schedule's `holidays`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holiday(Rule);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Rule {
    /// The first and the last day.
    Dates(Day, Day),
    /// Every year. Months count from 0.
    Yearly { month: u8, day: u8 },
    /// Days after Easter Sunday.
    Easter(i8),
    /// The first to fourth (0 to 3) or the last (4) such day of a month.
    Nth { nth: u8, weekday: u8, month: u8 },
}

/// Year, month and day.
type Day = (i16, i8, i8);

impl Holiday {
    /// Reads a holiday. A day and month in digits alone are refused, because their order is ambiguous.
    ///
    /// # Errors
    /// The text has none of the forms, or names a day that does not exist.
    pub fn parse(text: &str) -> Result<Holiday, ScheduleError> {
        let text = text.to_lowercase();
        let words: Vec<&str> = text.split_whitespace().collect();
        let rule = match words[..] {
            [first, ..] if first.starts_with("easter") => {
                match words.concat().get("easter".len()..) {
                    Some("") => Some(Rule::Easter(0)),
                    days => days
                        .filter(|days| days.starts_with(['+', '-']))
                        .and_then(read_offset)
                        .map(Rule::Easter),
                }
            }
            [nth, day, "of", month] => read_nth(nth, day, month),
            [day, month] | [month, day] if index_of(&MONTHS, month).is_some() => {
                Some(read_yearly(day, month)?)
            }
            _ => Some(read_dates(&words.concat())?),
        };
        rule.map(Holiday).ok_or(ScheduleError::Holiday)
    }

    /// Whether a local date is this holiday.
    pub(super) fn matches(self, date: Date) -> bool {
        let this_month = date.month().unsigned_abs() - 1;
        let this_day = date.day().unsigned_abs();
        match self.0 {
            Rule::Dates(first, last) => {
                (first..=last).contains(&(date.year(), date.month(), date.day()))
            }
            Rule::Yearly { month, day } => (month, day) == (this_month, this_day),
            Rule::Easter(days) => easter(date.year())
                .is_some_and(|sunday| date.day_of_year() - sunday.day_of_year() == i16::from(days)),
            Rule::Nth {
                nth,
                weekday: day,
                month,
            } => {
                let is_nth = if nth == LAST {
                    date.day() + 7 > date.days_in_month()
                } else {
                    (this_day - 1) / 7 == nth
                };
                is_nth && (month, day) == (this_month, weekday(date))
            }
        }
    }
}

impl fmt::Display for Holiday {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let date = |(year, month, day): Day| format!("{year:04}-{month:02}-{day:02}");
        match self.0 {
            Rule::Dates(first, last) if first == last => f.write_str(&date(first)),
            Rule::Dates(first, last) => write!(f, "{}..{}", date(first), date(last)),
            Rule::Yearly { month, day } => write!(f, "{day} {}", name_of(&MONTHS, month)),
            Rule::Easter(0) => f.write_str("easter"),
            Rule::Easter(days) => write!(f, "easter{days:+}"),
            Rule::Nth {
                nth,
                weekday,
                month,
            } => {
                let nth = ORDINALS.get(usize::from(nth)).unwrap_or(&"?");
                write!(
                    f,
                    "{nth} {} of {}",
                    name_of(&WEEKDAYS, weekday),
                    name_of(&MONTHS, month)
                )
            }
        }
    }
}

/// An offset from Easter that stays within the year: Easter is on 22 March at the earliest.
fn read_offset(days: &str) -> Option<i8> {
    days.parse().ok().filter(|days| *days >= -80)
}

fn read_nth(nth: &str, day: &str, month: &str) -> Option<Rule> {
    let nth = index_of(&ORDINALS, nth).or_else(|| index_of(&["1st", "2nd", "3rd", "4th"], nth))?;
    Some(Rule::Nth {
        nth,
        weekday: index_of(&WEEKDAYS, day)?,
        month: index_of(&MONTHS, month)?,
    })
}

fn read_yearly(day: &str, month: &str) -> Result<Rule, ScheduleError> {
    let (day, month) = day
        .parse::<u8>()
        .ok()
        .zip(index_of(&MONTHS, month))
        .ok_or(ScheduleError::Holiday)?;
    // 2000 is a leap year, so 29 February exists.
    Date::new(2000, month.cast_signed() + 1, day.cast_signed()).map_err(|_| ScheduleError::Date)?;
    Ok(Rule::Yearly { month, day })
}

fn read_dates(text: &str) -> Result<Rule, ScheduleError> {
    let (first, last) = text.split_once("..").unwrap_or((text, text));
    let first = read_date(first)?;
    let last = read_date(last)?;
    if last < first {
        Err(ScheduleError::Backwards)
    } else {
        Ok(Rule::Dates(first, last))
    }
}

fn read_date(text: &str) -> Result<Day, ScheduleError> {
    let numbers = || {
        let (year, rest) = text.split_once('-').filter(|(year, _)| year.len() == 4)?;
        let (month, day) = rest.split_once('-')?;
        Some((year.parse().ok()?, month.parse().ok()?, day.parse().ok()?))
    };
    let (year, month, day) = numbers().ok_or(ScheduleError::Holiday)?;
    Date::new(year, month, day)
        .map(|_| (year, month, day))
        .map_err(|_| ScheduleError::Date)
}

/// Easter Sunday of the western churches, by the anonymous Gregorian algorithm.
fn easter(year: i16) -> Option<Date> {
    let golden = year % 19;
    let century = year / 100;
    let rest = year % 100;
    let lunar = (century - (century + 8) / 25 + 1) / 3;
    let full_moon = (19 * golden + century - century / 4 - lunar + 15) % 30;
    let to_sunday = (32 + 2 * (century % 4) + 2 * (rest / 4) - full_moon - rest % 4) % 7;
    let days = full_moon + to_sunday - 7 * ((golden + 11 * full_moon + 22 * to_sunday) / 451) + 114;
    Date::new(
        year,
        i8::try_from(days / 31).ok()?,
        i8::try_from(days % 31 + 1).ok()?,
    )
    .ok()
}

const ORDINALS: [&str; 5] = ["first", "second", "third", "fourth", "last"];
const LAST: u8 = 4;
const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];
