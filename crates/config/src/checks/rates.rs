//! Checks of a tariff's rates: duplicates, missing prices, and prefixes and dates that no call can match.

use std::collections::BTreeMap;

use trunk::{Rate, Rates, Resource, Tariff, TariffWarning};

use crate::load::{Item, Loaded};
use crate::syntax::problem::{Problems, Severity};
use crate::syntax::tree::Value;

/// Reports what is wrong with the rates of a tariff.
pub(crate) fn check(item: &Item, tariff: &Tariff, problems: &mut Problems<'_>) {
    let Value::Table(table) = &item.node.value else {
        return;
    };
    let Some(Value::List(rows)) = table.get("rates").map(|entry| &entry.node.value) else {
        return;
    };
    let mut seen = BTreeMap::new();
    let mut counts: BTreeMap<(&str, bool), usize> = BTreeMap::new();
    for (at, (rate, row)) in tariff.rates.iter().zip(rows).enumerate() {
        if problems.is_full(Severity::Error) {
            return;
        }
        let prefix = rate.prefix.as_str();
        let span = row.span_at(&["prefix"], None);
        let origins = rate
            .origins
            .iter()
            .map(String::as_str)
            .chain(rate.origins.is_empty().then_some(""));
        let firsts = origins.map(|origin| {
            *seen
                .entry((
                    prefix,
                    rate.incoming,
                    rate.effective_from,
                    rate.band.as_ref(),
                    origin,
                ))
                .or_insert(at)
        });
        if let Some(first) = firsts
            .min()
            .filter(|first| *first < at)
            .and_then(|first| rows.get(first))
        {
            let location = problems.location(item.file, &first.span_at(&["prefix"], None));
            let hint = format!("first at {location}; a later price needs `effective_from`");
            problems.error(
                item.file,
                &span,
                format!("the prefix {prefix} appears twice"),
                Some(hint),
            );
        }
        let count = counts.entry((prefix, rate.incoming)).or_default();
        *count += 1;
        if *count == Rates::PER_PREFIX_MAX + 1 {
            let message = format!("{prefix} has more than {} rates", Rates::PER_PREFIX_MAX);
            problems.error(
                item.file,
                &span,
                message,
                Some("remove those that have expired".to_owned()),
            );
        }
        // A misspelt price is reported as an unknown key.
        let is_price = |key: &str| key == "setup" || key.starts_with("per") || key == "price";
        let has_price = match &row.value {
            Value::Table(keys) => keys
                .entries
                .iter()
                .any(|entry| is_price(&entry.key) && keys.get(&entry.key).is_some()),
            _ => false,
        };
        if let Some((message, hint)) = mistake(rate, has_price) {
            problems.error(
                item.file,
                &span,
                format!("the rate for {prefix} {message}"),
                Some(hint.to_owned()),
            );
        }
        let unmatched = std::iter::once(prefix)
            .chain(rate.origins.iter().map(String::as_str))
            .find_map(unmatched);
        if let Some((message, hint)) = unmatched
            && !problems.is_full(Severity::Warning)
        {
            problems.warning(item.file, &span, message, Some(hint));
        }
    }
}

/// Warns of a time that a prefix's bands leave out, if their schedules are in the files.
pub(crate) fn check_bands(
    item: &Item,
    tariff: &Tariff,
    loaded: &Loaded,
    problems: &mut Problems<'_>,
) {
    if tariff.bands.is_empty() {
        return;
    }
    let mut schedules = Vec::new();
    for other in &loaded.items {
        if let Resource::Schedule(schedule) = &other.resource {
            schedules.push(&**schedule);
        }
    }
    if let Some(TariffWarning { found, advice }) = TariffWarning::band_gap(tariff, &schedules) {
        let span = item.node.span_at(&["bands"], None);
        problems.warning(item.file, &span, found, Some(advice.to_owned()));
    }
}

fn mistake(rate: &Rate, has_price: bool) -> Option<(&'static str, &'static str)> {
    if !has_price && !rate.blocked {
        Some((
            "has no price",
            "write `per_minute = \"0\"` if it is free, or `blocked = true`",
        ))
    } else if rate.blocked && rate.incoming {
        Some((
            "is both `incoming` and `blocked`",
            "a rate blocks only calls to a carrier",
        ))
    } else if rate
        .effective_from
        .zip(rate.effective_until)
        .is_some_and(|(from, until)| until <= from)
    {
        Some((
            "ends before it begins",
            "`effective_until` is the first moment at which it does not apply",
        ))
    } else {
        None
    }
}

/// Why no number in E.164 has a prefix, and what to write.
fn unmatched(prefix: &str) -> Option<(String, String)> {
    let digits = prefix.trim_start_matches('+');
    let international = digits
        .strip_prefix("00")
        .or(digits.strip_prefix("011"))
        .filter(|rest| !rest.is_empty());
    let hint = match international {
        Some(rest) => format!("write +{rest}"),
        None if digits.starts_with('0') => {
            "write it with + and its country code, without the national 0".to_owned()
        }
        None if prefix.starts_with('+') && !trunk::may_begin_a_number(prefix) => {
            "no country code begins like this".to_owned()
        }
        None => return None,
    };
    Some((
        format!("the prefix {prefix} matches no number in E.164"),
        hint,
    ))
}
