//! Dates and times as they stand in cells: `2027-01-08`, `08.01.2027`, `1/8/2027 0:00`, `8-Jan-27`, `20270108`, `46395`.

use std::collections::BTreeSet;

use jiff::civil::{Date, Time};
use jiff::tz::{Offset, TimeZone};
use machine::WallTime;

use crate::cell::{self, is_in, quoted};
use crate::error::{OptionError, RowError};

/// The order in a date that does not begin with a year of four digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DateOrder {
    DayMonthYear,
    MonthDayYear,
    YearMonthDay,
}

/// Reads the dates of one file.
#[derive(Debug, Clone, Default)]
pub(crate) struct DateParser {
    order: Option<DateOrder>,
    zone: Option<TimeZone>,
    /// Whether the heading gives an order.
    is_order_stated: bool,
    /// Whether `02.03.2027` is in February.
    has_month_before_dot: bool,
}

impl DateParser {
    /// Without an `order`, the cells decide it if some can be read in only one order and none only in the other.
    pub(crate) fn new<'a>(
        order: Option<DateOrder>,
        zone: Option<&str>,
        cells: impl Iterator<Item = &'a str>,
    ) -> Result<DateParser, OptionError> {
        let named = |name: &str| {
            let zone = offset(&name.to_lowercase())
                .map_or_else(|| TimeZone::get(name), |offset| Ok(TimeZone::fixed(offset)));
            zone.map_err(|_| OptionError::UnknownTimeZone { name: quoted(name) })
        };
        let mut last = "";
        let distinct = cells.filter(|text| std::mem::replace(&mut last, *text) != *text);
        let mut proven = distinct.filter_map(proven_order);
        let order = order.or_else(|| {
            let first = proven.next()?;
            proven.all(|other| other == first).then_some(first)
        });
        Ok(DateParser {
            order,
            zone: zone.map(named).transpose()?,
            ..DateParser::default()
        })
    }

    /// A parser for one date outside the table, which may show its own order.
    pub(crate) fn for_note(&self, text: &str) -> DateParser {
        DateParser {
            order: self.order.or_else(|| proven_order(text)),
            ..self.clone()
        }
    }

    /// Follows a heading such as `Date (MM/DD/YYYY)`. The cells come first: a spreadsheet may have rewritten them.
    pub(crate) fn with_format_of(mut self, heading: &str) -> DateParser {
        let words = cell::words(heading).join(" ");
        self.is_order_stated = words.contains("dd mm") || words.contains("mm dd");
        if words.contains("dd mm yy") {
            self.order = self.order.or(Some(DateOrder::DayMonthYear));
        } else if words.contains("mm dd yy") {
            self.order = self.order.or(Some(DateOrder::MonthDayYear));
            self.has_month_before_dot = heading.to_lowercase().contains("mm.dd.");
        } else if words.contains("yy mm dd") && !words.contains("yyyy") {
            self.order = Some(DateOrder::YearMonthDay);
        }
        self
    }

    /// When a rate begins; `None`: at once.
    pub(crate) fn start(&self, text: &str) -> Result<Option<WallTime>, RowError> {
        self.read(text, false)
    }

    /// When a rate ends. A date without a time includes its day, and `23:59:59` its second. `None`: never.
    pub(crate) fn end(&self, text: &str) -> Result<Option<WallTime>, RowError> {
        self.read(text, true)
    }

    /// Whether one of these cells has two readings.
    pub(crate) fn has_ambiguous<'a>(&self, cells: impl Iterator<Item = &'a str>) -> bool {
        if self.order.is_some() {
            return false;
        }
        let distinct: BTreeSet<&str> = cells.collect();
        distinct
            .iter()
            .any(|text| matches!(self.start(text), Err(RowError::AmbiguousDate { .. })))
    }

    /// A cell such as `27-02-15`, if with their year first more cells are within a year of now, and one is still to come.
    pub(crate) fn may_have_year_first<'a>(
        &self,
        cells: impl Iterator<Item = &'a str>,
        now: WallTime,
    ) -> Option<&'a str> {
        let distinct: BTreeSet<&str> = cells.filter(|text| is_date(text)).collect();
        let starts = |parser: &DateParser| -> Vec<WallTime> {
            distinct
                .iter()
                .filter_map(|text| parser.start(text).ok()?)
                .collect()
        };
        let count_near = |starts: &[WallTime]| {
            starts
                .iter()
                .filter(|start| start.0.abs_diff(now.0) < YEAR_MS)
                .count()
        };
        let year_first = starts(&in_order(DateOrder::YearMonthDay));
        let is_likelier = !self.is_order_stated
            && year_first.len() == distinct.len()
            && year_first.iter().any(|start| *start > now)
            && count_near(&year_first) > count_near(&starts(self));
        if is_likelier {
            distinct.first().copied()
        } else {
            None
        }
    }

    fn read(&self, text: &str, is_end: bool) -> Result<Option<WallTime>, RowError> {
        let plain = cell::normalized(text).to_lowercase();
        if cell::is_blank(text)
            || plain.starts_with("0000-00-00")
            || is_in(NO_DATE, &cell::words(text).concat())
        {
            return Ok(None);
        }
        let no_date = || RowError::NotADate { text: quoted(text) };
        let (day, clock) = split(&plain);
        let date = self.date(day)?.ok_or_else(no_date)?;
        if date.year() > LAST_YEAR && is_end {
            return Ok(None);
        }
        let (time, zone) = if clock.is_empty() {
            (None, "")
        } else {
            time(clock).ok_or_else(no_date)?
        };
        let zone = match (offset(zone), &self.zone) {
            (Some(offset), _) => TimeZone::fixed(offset),
            (None, Some(given)) if zone.chars().all(char::is_alphabetic) => given.clone(),
            (None, None) if zone.is_empty() => TimeZone::UTC,
            (None, _) => {
                return Err(RowError::UnknownTimeZone { text: quoted(text) });
            }
        };
        let is_whole_day = is_end
            && time.is_none_or(|time| {
                (time.hour(), time.minute()) == (23, 59) && time.millisecond() == 0
            });
        let at = if is_whole_day {
            let next_day = date.tomorrow().map_err(|_| no_date())?;
            next_day.to_datetime(Time::midnight())
        } else {
            date.to_datetime(time.unwrap_or(Time::midnight()))
        };
        Ok(Some(WallTime(
            zone.to_timestamp(at)
                .map_err(|_| no_date())?
                .as_millisecond(),
        )))
    }

    /// `None` if it is no date; an error if it has two readings.
    fn date(&self, text: &str) -> Result<Option<Date>, RowError> {
        let Some((numbers, month)) = fields(text) else {
            return Ok(None);
        };
        let numbers: Vec<&str> = numbers.iter().map(String::as_str).collect();
        let number = |text: &str| text.parse::<i8>().unwrap_or(0);
        let (year, month, day) = match (numbers.as_slice(), month) {
            ([serial], None) if serial.len() == 5 => {
                return Ok(serial.parse().ok().and_then(of_serial));
            }
            ([all], None) if all.len() == 8 => (&all[..4], number(&all[4..6]), number(&all[6..])),
            ([year, day], Some(month)) if year.len() == 4 => (*year, month, number(day)),
            ([day, year], Some(month)) => (*year, month, number(day)),
            ([year, month, day], None) if year.len() == 4 => (*year, number(month), number(day)),
            ([year, month, day], None) if self.order == Some(DateOrder::YearMonthDay) => {
                (*year, number(month), number(day))
            }
            ([month, day, year], None) if text.contains('.') && self.has_month_before_dot => {
                (*year, number(month), number(day))
            }
            ([day, month, year], None) if text.contains('.') => (*year, number(month), number(day)),
            ([first, second, year], None) => {
                let first = number(first);
                let second = number(second);
                match self.order {
                    Some(DateOrder::MonthDayYear) => (*year, first, second),
                    Some(DateOrder::DayMonthYear) => (*year, second, first),
                    _ if first == second => (*year, first, second),
                    None | Some(DateOrder::YearMonthDay) => {
                        return Err(RowError::AmbiguousDate { text: quoted(text) });
                    }
                }
            }
            _ => return Ok(None),
        };
        let year = match (year.parse::<i16>(), year.len()) {
            (Ok(year), 2) => 2000 + year,
            (Ok(year), 4) if year >= FIRST_YEAR => year,
            _ => return Ok(None),
        };
        Ok(Date::new(year, month, day).ok())
    }
}

/// Whether a cell has the form of a date, and not only that of a number.
pub(crate) fn is_date(text: &str) -> bool {
    !cell::is_digits(text) && readings(text).next().is_some()
}

/// Whether a cell is a date that has passed in each order of day and month, and in each time zone.
pub(crate) fn has_passed(text: &str, now: WallTime) -> bool {
    readings(text)
        .max()
        .is_some_and(|latest| latest.0 + ZONE_MS_MAX <= now.0)
}

/// Whether a cell is a date that names no time zone.
pub(crate) fn is_local(text: &str) -> bool {
    let plain = text.to_lowercase();
    let zone = time(split(&plain).1).map_or("", |(_, zone)| zone);
    is_date(text) && zone.is_empty()
}

/// Whether a cell is a date such as 9999-12-31, which stands for no end.
pub(crate) fn is_never(text: &str) -> bool {
    ORDERS
        .into_iter()
        .any(|order| in_order(order).end(text) == Ok(None))
}

/// Whether a cell is a date of this century such as `20270108`, which no prefix is likely to be.
pub(crate) fn is_eight_digit_date(text: &str) -> bool {
    text.len() == 8 && text.starts_with("20") && is_compact_date(text)
}

/// The times that a cell may stand for.
fn readings(text: &str) -> impl Iterator<Item = WallTime> {
    ORDERS
        .into_iter()
        .filter_map(move |order| in_order(order).start(text).ok()?)
}

fn in_order(order: DateOrder) -> DateParser {
    DateParser {
        order: Some(order),
        ..DateParser::default()
    }
}

/// Whether it is a date such as `20270108`.
pub(crate) fn is_compact_date(text: &str) -> bool {
    cell::is_digits(text)
        && DateParser::default()
            .start(text)
            .is_ok_and(|start| start.is_some())
}

fn proven_order(text: &str) -> Option<DateOrder> {
    let day = split(text).0;
    if day.contains('.') {
        return None;
    }
    let (numbers, None) = fields(day)? else {
        return None;
    };
    let [first, second, _] = numbers.as_slice() else {
        return None;
    };
    match (first.parse::<u8>().ok()?, second.parse::<u8>().ok()?) {
        (13..=31, 1..=12) => Some(DateOrder::DayMonthYear),
        (1..=12, 13..=31) => Some(DateOrder::MonthDayYear),
        _ => None,
    }
}

/// The date, and the time with its zone.
fn split(text: &str) -> (&str, &str) {
    let Some((before, _)) = text.split_once(':') else {
        return (text, "");
    };
    text.split_at(before.trim_end_matches(|c: char| c.is_ascii_digit()).len())
}

/// The numbers of a date, and the month if it has a name.
fn fields(text: &str) -> Option<(Vec<String>, Option<i8>)> {
    let mut numbers = Vec::new();
    let mut month = None;
    for word in cell::words(text) {
        let bytes = word
            .as_bytes()
            .chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
        for run in bytes.filter_map(|run| std::str::from_utf8(run).ok()) {
            match run {
                digits if cell::is_digits(digits) => numbers.push(digits.to_owned()),
                filler if is_in(FILLERS, filler) => {}
                name if month.is_none() => month = Some(month_of(name)?),
                _ => return None,
            }
        }
    }
    Some((numbers, month))
}

fn month_of(name: &str) -> Option<i8> {
    let has = |names: &str| name.len() >= 3 && names.split(' ').any(|full| full.starts_with(name));
    let mut months = (1..)
        .zip(MONTHS)
        .filter(|(_, names)| has(names))
        .map(|(month, _)| month);
    let month = months.next()?;
    // An abbreviation that fits two months is ambiguous.
    months.next().is_none().then_some(month)
}

/// A spreadsheet's day number, of the years 2000 to 2099.
fn of_serial(serial: i32) -> Option<Date> {
    let days = Some(serial - 36_526).filter(|days| (0..36_525).contains(days))?;
    Date::new(2000, 1, 1)
        .ok()?
        .checked_add(jiff::Span::new().days(days))
        .ok()
}

/// The time of day, and the text of its zone.
fn time(text: &str) -> Option<(Option<Time>, &str)> {
    let (clock, rest) = text.split_at(
        text.find(|c: char| !c.is_ascii_digit() && c != ':' && c != '.')
            .unwrap_or(text.len()),
    );
    let (clock, fraction) = clock.split_once('.').unwrap_or((clock, ""));
    let mut parts = clock.split(':').map(|part| part.parse::<i8>().ok());
    let hour = parts.next()??;
    let minute = parts.next()??;
    let second = parts.next().unwrap_or(Some(0))?;
    let nanos: i32 = format!("{fraction:0<9}").get(..9)?.parse().ok()?;
    let rest = rest.trim();
    let (hour, zone) = match (rest.strip_prefix("am"), rest.strip_prefix("pm")) {
        (Some(zone), _) if hour <= 12 => (hour % 12, zone),
        (_, Some(zone)) if hour <= 12 => (hour % 12 + 12, zone),
        _ => (hour, rest.trim_start_matches("uhr")),
    };
    Some((
        Some(Time::new(hour, minute, second, nanos).ok()?),
        zone.trim_matches([' ', '(', ')']),
    ))
}

/// `z`, `utc`, `gmt+1`, `+01:00`, `-0500`.
fn offset(zone: &str) -> Option<Offset> {
    let rest = zone
        .trim_start_matches("utc")
        .trim_start_matches("gmt")
        .trim();
    if zone == "z" || (rest.is_empty() && !zone.is_empty()) {
        return Some(Offset::UTC);
    }
    let digits = Some(rest.strip_prefix(['+', '-'])?.replace(':', ""))
        .filter(|digits| cell::is_digits(digits))?;
    let number = i32::from(digits.parse::<i16>().ok()?);
    let minutes = if digits.len() <= 2 {
        number * 60
    } else {
        number / 100 * 60 + number % 100
    };
    Offset::from_seconds(minutes * if rest.starts_with('-') { -60 } else { 60 }).ok()
}

const ORDERS: [DateOrder; 2] = [DateOrder::DayMonthYear, DateOrder::MonthDayYear];
/// No time zone is further behind UTC.
const ZONE_MS_MAX: i64 = 12 * 3_600_000;
const YEAR_MS: u64 = 366 * 24 * 3_600_000;
const FIRST_YEAR: i16 = 1900;
/// A later end, such as 9999-12-31, means none.
const LAST_YEAR: i16 = 2999;
const NO_DATE: &str = "now asap immediate immediately current open never sofort absofort direct perdirect immediat immediatement \
    inmediato inmediatamente";
const FILLERS: &str = "t at st nd rd th er de of um om utc gmt mon tue wed thu fri sat sun monday tuesday wednesday thursday \
    friday saturday sunday";
/// English, German, Dutch, French and Spanish.
const MONTHS: [&str; 12] = [
    "january januari janner janvier enero",
    "february februari fevrier febrero",
    "march marz maerz mrz maart mrt mars marzo",
    "april avril abril",
    "may mai mei mayo",
    "june juni juin junio",
    "july juli juillet julio",
    "augustus aout agosto",
    "september septembre septiembre",
    "october oktober octobre octubre",
    "november novembre noviembre",
    "december dezember decembre diciembre",
];
