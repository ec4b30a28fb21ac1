//! The `Retry-After` field of an HTTP response (RFC 9110 §10.2.3).

use std::time::{Duration, UNIX_EPOCH};

use machine::WallTime;
use ureq::http::HeaderMap;

/// The pause that a response asks for, at most `PAUSE_MAX`. A date counts from the response's `Date`, so that the two
/// clocks need not agree.
pub(crate) fn retry_after(headers: &HeaderMap, now: WallTime) -> Option<Duration> {
    let field = |name: &str| Some(headers.get(name)?.to_str().ok()?.trim());
    let date = |text: &str| {
        httpdate::parse_http_date(text)
            .ok()?
            .duration_since(UNIX_EPOCH)
            .ok()
    };
    let value = field("retry-after").filter(|value| !value.is_empty())?;
    let pause = if value.bytes().all(|digit| digit.is_ascii_digit()) {
        value.parse().map_or(PAUSE_MAX, Duration::from_secs)
    } else {
        let own = Duration::from_millis(now.0.try_into().unwrap_or_default());
        date(value)?.saturating_sub(field("date").and_then(date).unwrap_or(own))
    };
    Some(pause.min(PAUSE_MAX))
}

/// A wrong value must not stop delivery for days.
const PAUSE_MAX: Duration = Duration::from_secs(3_600);

#[cfg(test)]
mod tests {
    use super::*;

    /// The first two values are the RFC's examples. 946,684,800 s is the beginning of the year 2000.
    #[test]
    fn a_pause_is_seconds_or_a_date_and_at_most_an_hour() {
        let last_second = "Fri, 31 Dec 1999 23:59:59 GMT";
        for (value, date, expected) in [
            ("120", None, Some(120)),
            (last_second, None, Some(99)),
            (last_second, Some("Fri, 31 Dec 1999 23:59:50 GMT"), Some(9)),
            (last_second, Some("Sat, 01 Jan 2000 00:00:10 GMT"), Some(0)),
            ("86400", None, Some(3_600)),
            ("99999999999999999999999", None, Some(3_600)),
            ("-1", None, None),
            ("soon", None, None),
            ("", None, None),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert("retry-after", value.parse().expect("a value"));
            if let Some(date) = date {
                headers.insert("date", date.parse().expect("a value"));
            }
            assert_eq!(
                retry_after(&headers, WallTime(946_684_700_000)),
                expected.map(Duration::from_secs),
                "{value}"
            );
        }
    }
}
