//! Parses the times in queries and bodies.

use machine::WallTime;

/// The accepted time formats, for error messages.
pub(crate) const FORMATS: &str = "a time as 2026-11-21T05:00:00Z, 2026-11-21T06:00:00+01:00, 2026-11-21 (UTC) or \
                                1795237200 (seconds since 1970)";

/// Reads a time of RFC 3339 with any offset, a date alone, or seconds since 1970.
pub(crate) fn read(text: &str) -> Option<WallTime> {
    let text = text.trim();
    if text.bytes().all(|byte| byte.is_ascii_digit()) {
        // A year or a date without its dashes is no such number: it would mean a day in 1970.
        let seconds: i64 = text.parse().ok()?;
        let is_meant = seconds == 0 || (SECONDS_MIN..SECONDS_END).contains(&seconds);
        return is_meant.then_some(WallTime(seconds * 1_000));
    }
    let (date, clock) = text
        .split_once(['T', 't', ' '])
        .unwrap_or((text, "00:00:00Z"));
    let (year, month, day) = match date.split('-').collect::<Vec<_>>()[..] {
        [year, month, day] => (digits(year, 4)?, digits(month, 2)?, digits(day, 2)?),
        _ => return None,
    };
    let midnight = WallTime::midnight(year, month, day)?;
    let (clock, offset_ms) = split_offset(clock)?;
    let (clock, fraction) = clock.split_once('.').unwrap_or((clock, "0"));
    let (hour, minute, second) = match clock.split(':').collect::<Vec<_>>()[..] {
        [hour, minute, second] => (digits(hour, 2)?, digits(minute, 2)?, digits(second, 2)?),
        [hour, minute] if fraction == "0" => (digits(hour, 2)?, digits(minute, 2)?, 0),
        _ => return None,
    };
    // A leap second is the 60th.
    if hour > 23
        || minute > 59
        || second > 60
        || fraction.bytes().any(|byte| !byte.is_ascii_digit())
    {
        return None;
    }
    let milliseconds: String = format!("{fraction:0<3}").chars().take(3).collect();
    let ms = digits(&milliseconds, 3)?;
    Some(WallTime(
        midnight.0 + hour * HOUR + minute * MINUTE + second * 1_000 + ms - offset_ms,
    ))
}

/// Reads a time of our own lines, `2026-12-20T02:03:04.567Z`. An export reads several for each CDR.
pub(crate) fn read_own(text: &str) -> Option<WallTime> {
    let part = |from: usize, to: usize| text.get(from..to)?.parse::<i64>().ok();
    let day = WallTime::midnight(part(0, 4)?, part(5, 7)?, part(8, 10)?)?;
    let seconds = (part(11, 13)? * 60 + part(14, 16)?) * 60 + part(17, 19)?;
    Some(WallTime(day.0 + seconds * 1_000 + part(20, 23)?))
}

/// Reads the bound of a search: what [`read`] takes, a month or a time without an offset (both in UTC), or a time span back
/// from `now`.
pub(crate) fn read_past(text: &str, now: WallTime) -> Option<WallTime> {
    let text = text.trim();
    let span = || i64::try_from(trunk::span::parse(text)?.as_millis()).ok();
    let completed = if text.len() == "2026-11".len() {
        format!("{text}-01")
    } else {
        format!("{text}Z")
    };
    read(text)
        .or_else(|| read(&completed))
        .or_else(|| Some(WallTime(now.0 - span()?)))
}

/// Splits a time of day from its UTC offset. A space counts as `+`, which URL decoding turns into one.
fn split_offset(clock: &str) -> Option<(&str, i64)> {
    if let Some(clock) = clock.strip_suffix(['Z', 'z']) {
        return Some((clock, 0));
    }
    let at = clock.rfind(['+', '-', ' '])?;
    let (clock, offset) = clock.split_at_checked(at)?;
    let sign = if offset.starts_with('-') { -1 } else { 1 };
    let offset = offset.get(1..)?;
    let (hours, minutes) = match offset.split_once(':') {
        Some((hours, minutes)) => (hours, minutes),
        None => offset.split_at_checked(2)?,
    };
    let hours = digits(hours, 2)?;
    let minutes = if minutes.is_empty() {
        0
    } else {
        digits(minutes, 2)?
    };
    (hours < 24 && minutes < 60).then_some((clock, sign * (hours * HOUR + minutes * MINUTE)))
}

/// Parses a number of exactly `count` digits.
fn digits(text: &str, count: usize) -> Option<i64> {
    let is_number = text.len() == count && text.bytes().all(|byte| byte.is_ascii_digit());
    if is_number { text.parse().ok() } else { None }
}

const MINUTE: i64 = 60_000;
const HOUR: i64 = 60 * MINUTE;
/// In 1973, and the end of the year 9999.
const SECONDS_MIN: i64 = 100_000_000;
const SECONDS_END: i64 = 253_402_300_800;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_reads_back_as_it_was_written() {
        for ms in [0, 951_782_400_000, 1_709_251_199_999, 1_795_237_980_123] {
            assert_eq!(read(&WallTime(ms).to_rfc3339()), Some(WallTime(ms)));
        }
        // `date -u -d 2026-11-21T05:00:00Z +%s` gives 1795237200.
        let five = [
            "2026-11-21T05:00:00Z",
            "2026-11-21T06:00:00+01:00",
            "2026-11-21T06:00:00 01:00",
            "2026-11-20T23:30:00-0530",
            "2026-11-21 05:00:00.000Z",
            "2026-11-21t05:00z",
            "2026-11-21T07:00+02",
            "1795237200",
        ];
        for text in five {
            assert_eq!(read(text), Some(WallTime(1_795_237_200_000)), "{text}");
        }
        assert_eq!(read("2026-11-21"), Some(WallTime(1_795_219_200_000)));
        assert_eq!(
            read("2026-11-21T05:00:00.5Z"),
            Some(WallTime(1_795_237_200_500))
        );
        assert_eq!(read("0"), Some(WallTime(0)));
    }

    #[test]
    fn ambiguous_times_are_rejected() {
        let wrong = [
            "yesterday",
            "2026-13-01",
            "2026-02-29",
            "2026-11-21T25:00:00Z",
            "2026-11-21T05:00:00",
            "",
            "2026",
            "20261121",
            "1795237200000",
            "2026-11-21T05:00:00+24:00",
            "2026-11-21T05:00:00.-5Z",
            "+2026-11-21",
            "2026-1-2",
            "2026-11-21T",
            "2026-11-21Té",
        ];
        for text in wrong {
            assert_eq!(read(text), None, "{text}");
        }
    }
}
