//! Opening hours: days of the week and a range of local times.

use std::fmt;

use jiff::civil::DateTime;
use serde::{Deserialize, Serialize};

use super::{ScheduleError, WEEKDAYS, index_of, name_of, weekday};

/// One entry of a schedule's `hours`. A range that passes midnight belongs to the day on which it begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hours {
    /// One bit for each day; the lowest is Monday.
    days: u8,
    /// Minutes since midnight.
    from: u16,
    /// The same, exclusive.
    until: u16,
}

impl Hours {
    /// Reads `mon-fri 09:00-17:30`. Without days it means every day, without times the whole day.
    ///
    /// # Errors
    /// The text has another form.
    pub fn parse(text: &str) -> Result<Hours, ScheduleError> {
        let text: String = text
            .to_lowercase()
            .replace('–', "-")
            .split_whitespace()
            .collect();
        let (days, times) = text.split_at(
            text.find(|c: char| c.is_ascii_digit())
                .unwrap_or(text.len()),
        );
        let days = match days {
            "" if !times.is_empty() => EVERY_DAY,
            _ => days
                .split(',')
                .try_fold(0, |all, range| Some(all | read_days(range)?))
                .ok_or(ScheduleError::Days)?,
        };
        let (from, until) = if times.is_empty() {
            (0, DAY)
        } else {
            read_times(times).ok_or(ScheduleError::Times)?
        };
        Ok(Hours { days, from, until })
    }

    /// Whether a local time is within them.
    pub(super) fn includes(self, local: DateTime) -> bool {
        let minute =
            u16::from(local.hour().unsigned_abs()) * 60 + u16::from(local.minute().unsigned_abs());
        let today = weekday(local.date());
        if self.from < self.until {
            return self.has_day(today) && (self.from..self.until).contains(&minute);
        }
        (self.has_day(today) && minute >= self.from)
            || (self.has_day((today + 6) % 7) && minute < self.until)
    }

    /// Their start and their end, in minutes since midnight.
    pub(super) fn boundaries(self) -> [u16; 2] {
        [self.from, self.until]
    }

    fn has_day(self, day: u8) -> bool {
        day < 7 && self.days & (1 << day) != 0
    }
}

impl fmt::Display for Hours {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let firsts =
            (0..7).filter(|day| self.has_day(*day) && (*day == 0 || !self.has_day(day - 1)));
        let ranges =
            firsts.map(
                |first| match (first..7).take_while(|day| self.has_day(*day)).last() {
                    Some(last) if last > first => {
                        format!("{}-{}", name_of(&WEEKDAYS, first), name_of(&WEEKDAYS, last))
                    }
                    _ => name_of(&WEEKDAYS, first).to_owned(),
                },
            );
        f.write_str(&ranges.collect::<Vec<_>>().join(","))?;
        match (self.from, self.until) {
            (0, DAY) => Ok(()),
            (from, until) => {
                write!(
                    f,
                    " {:02}:{:02}-{:02}:{:02}",
                    from / 60,
                    from % 60,
                    until / 60,
                    until % 60
                )
            }
        }
    }
}

/// The bits of `mon` or `fri-mon`.
fn read_days(range: &str) -> Option<u8> {
    let (first, last) = range.split_once('-').unwrap_or((range, range));
    let first = index_of(&WEEKDAYS, first)?;
    let last = index_of(&WEEKDAYS, last)?;
    Some((0..=(last + 7 - first) % 7).fold(0, |days, step| days | (1 << ((first + step) % 7))))
}

fn read_times(range: &str) -> Option<(u16, u16)> {
    let minute = |time: &str| {
        let (hour, minute) = time
            .split_once(':')
            .filter(|(_, minute)| minute.len() == 2)?;
        let hour = u16::from(hour.parse::<u8>().ok()?);
        let minute = minute.parse::<u16>().ok()?;
        let total = hour * 60 + minute;
        (minute < 60 && total <= DAY).then_some(total)
    };
    let (from, until) = range.split_once('-')?;
    let from = minute(from)?;
    let until = minute(until)?;
    (from != until && from < DAY).then_some((from, until))
}

const EVERY_DAY: u8 = 0x7f;
const DAY: u16 = 24 * 60;
