//! The Range field of a request (RFC 9110 §14.2).

use std::ops::Range;

use axum::http::{HeaderMap, header};

/// The bytes of a file that a request asks for.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Selection {
    Whole,
    /// Never empty.
    Part(Range<u64>),
    Unsatisfiable,
}

/// What a request selects of a file of `length` bytes. Several ranges, and a malformed field, are ignored.
pub(crate) fn select(request: &HeaderMap, length: u64) -> Selection {
    // The response has no validator that If-Range could match (§13.1.5).
    if request.contains_key(header::IF_RANGE) {
        return Selection::Whole;
    }
    match request
        .get(header::RANGE)
        .and_then(|field| parse(field.to_str().ok()?, length))
    {
        None => Selection::Whole,
        Some(range) if range.is_empty() => Selection::Unsatisfiable,
        Some(range) => Selection::Part(range),
    }
}

fn parse(field: &str, length: u64) -> Option<Range<u64>> {
    let (unit, range) = field.split_once('=')?;
    if !unit.eq_ignore_ascii_case("bytes") {
        return None;
    }
    match range.trim().split_once('-')? {
        ("", suffix) => Some(length.saturating_sub(position(suffix)?)..length),
        (first, "") => Some(position(first)?..length),
        (first, last) => {
            let first = position(first)?;
            let last = position(last)?;
            (first <= last).then(|| first..length.min(last.saturating_add(1)))
        }
    }
}

fn position(digits: &str) -> Option<u64> {
    let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then(|| digits.parse().unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_valid_range_is_selected_and_anything_else_is_ignored() {
        for (field, expected) in [
            ("bytes=100-199", Selection::Part(100..200)),
            ("Bytes=0-0", Selection::Part(0..1)),
            ("bytes=900-", Selection::Part(900..1_000)),
            ("bytes=-10", Selection::Part(990..1_000)),
            ("bytes=-5000", Selection::Part(0..1_000)),
            ("bytes=5-99999999999999999999999", Selection::Part(5..1_000)),
            ("bytes=1000-", Selection::Unsatisfiable),
            ("bytes=2000-3000", Selection::Unsatisfiable),
            ("bytes=-0", Selection::Unsatisfiable),
            ("bytes=9-5", Selection::Whole),
            ("bytes=0-1,5-6", Selection::Whole),
            ("bytes=-", Selection::Whole),
            ("seconds=1-2", Selection::Whole),
        ] {
            let mut request = HeaderMap::from_iter([(header::RANGE, field.parse().unwrap())]);
            assert_eq!(select(&request, 1_000), expected, "{field}");
            request.insert(header::IF_RANGE, "\"1\"".parse().unwrap());
            assert_eq!(select(&request, 1_000), Selection::Whole, "{field}");
        }
    }
}
