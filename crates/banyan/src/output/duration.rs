//! Durations for people, as kubectl prints them. Each is one word, so a table keeps its number of columns.

use serde_json::Value;

/// A duration such as `850ms`, `13.3s`, `2m13s` or `20d3h`.
pub fn of_ms(ms: u64) -> String {
    let seconds = ms / 1_000;
    match ms {
        1..1_000 => format!("{ms}ms"),
        1_000..60_000 if ms % 1_000 >= 100 => format!("{seconds}.{}s", ms % 1_000 / 100),
        0..86_400_000 => exact(seconds),
        _ => parts(&[(seconds / 86_400, "d"), (seconds / 3_600 % 24, "h")]),
    }
}

/// The duration in a field of the API, whose name has its unit. `None` for any other field.
pub fn of_field(name: &str, value: &Value) -> Option<String> {
    let ms = value.as_f64().filter(|amount| *amount >= 0.0)? * unit_ms(name)?;
    Some(if name.ends_with("billed_s") {
        // Billed time is compared with invoices, so it keeps every second.
        exact(ms as u64 / 1_000)
    } else if ms > 0.0 && ms < 10.0 {
        // Commits and jitter can be shorter than a millisecond.
        format!("{}ms", (ms * 100.0).round() / 100.0)
    } else {
        of_ms(ms.round() as u64)
    })
}

/// The same, if the field's own number is too large to read at a glance.
pub fn of_large_field(name: &str, value: &Value) -> Option<String> {
    let next_unit = if name.ends_with("_s") { 60.0 } else { 1_000.0 };
    if value.as_f64()? < next_unit {
        return None;
    }
    of_field(name, value)
}

fn unit_ms(name: &str) -> Option<f64> {
    // The figures of a CDR's two legs end in `_a` and `_b`.
    if ["_ms", "_ms_a", "_ms_b"]
        .iter()
        .any(|end| name.ends_with(end))
    {
        Some(1.0)
    } else if name.ends_with("_s") && !name.ends_with("per_s") {
        Some(1_000.0)
    } else {
        None
    }
}

fn exact(seconds: u64) -> String {
    if seconds == 0 {
        return "0s".to_owned();
    }
    parts(&[
        (seconds / 3_600, "h"),
        (seconds / 60 % 60, "m"),
        (seconds % 60, "s"),
    ])
}

fn parts(amounts: &[(u64, &str)]) -> String {
    let shown = amounts.iter().filter(|(amount, _)| *amount > 0);
    shown
        .map(|(amount, unit)| format!("{amount}{unit}"))
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_duration_has_the_units_that_suit_its_size() {
        for (ms, expected) in [
            (0, "0s"),
            (999, "999ms"),
            (1_000, "1s"),
            (13_352, "13.3s"),
            (59_999, "59.9s"),
            (60_000, "1m"),
            (133_400, "2m13s"),
            (3_605_000, "1h5s"),
            (86_399_999, "23h59m59s"),
            (97_200_000, "1d3h"),
            (1_728_001_889, "20d"),
        ] {
            assert_eq!(of_ms(ms), expected);
        }
    }

    #[test]
    fn only_a_number_with_a_unit_of_time_is_a_duration() {
        for (name, value, expected) in [
            ("expires_s", json!(3_600), Some("1h")),
            ("acd_s", json!(92.5), Some("1m32s")),
            ("commit_p50_ms", json!(0.25), Some("0.25ms")),
            ("jitter_ms_b", json!(31), Some("31ms")),
            ("billed_s", json!(360_061), Some("100h1m1s")),
            ("calls_per_s", json!(5), None),
            ("calls", json!(5), None),
            ("away_ms", json!(null), None),
            ("offset_ms", json!(-5), None),
        ] {
            assert_eq!(of_field(name, &value).as_deref(), expected, "{name}");
        }
    }
}
