//! Files as carriers and spreadsheets write them. Expected values are read off the files by hand.

mod blocklists;
mod decks;
mod doubts;
mod files;
mod history;
mod inference;
mod kept_options;
mod layouts;
mod memory;
mod merging;
mod numbers;
mod subjects;
mod terms;

use machine::WallTime;
use trunk::{Rate, Tariff};

use crate::deck::read_deck;
use crate::export::time;
use crate::merge::merge;
use crate::{RateChanges, RateOptions, Reading, Target};

fn options() -> RateOptions {
    RateOptions {
        tariff: "t".to_owned(),
        currency: Some("EUR".to_owned()),
        ..RateOptions::default()
    }
}

fn some(text: &str) -> Option<String> {
    Some(text.to_owned())
}

fn at(text: &str) -> WallTime {
    trunk::parse_time(text).expect("a time")
}

fn new_tariff() -> Target<'static> {
    Target {
        tariff: None,
        now: at(NOW),
    }
}

/// How a file is read for a tariff, whether or not it is refused.
fn reading(old: Option<&Tariff>, file: &str, options: &RateOptions) -> Reading {
    let mut reading = Reading::default();
    let target = Target {
        tariff: old,
        now: at(NOW),
    };
    let _ = read_deck(
        file.as_bytes(),
        options,
        target,
        &mut reading,
        &|_, _| {},
        &|_| Ok(()),
    );
    reading
}

/// The result of an import, or its first problem.
fn import(
    old: Option<&Tariff>,
    file: &[u8],
    options: &RateOptions,
    now: &str,
) -> Result<(Tariff, RateChanges), String> {
    let mut reading = Reading::default();
    let deck = read_deck(
        file,
        options,
        Target {
            tariff: old,
            now: at(now),
        },
        &mut reading,
        &|_, _| {},
        &|_| Ok(()),
    )
    .map_err(|error| error.to_string())?;
    match reading.problems.into_iter().next() {
        Some(problem) if !options.skip_bad_rows => Err(problem),
        _ => merge(old, &deck, options, at(now)).map_err(|error| error.to_string()),
    }
}

/// The rates of a file in a new tariff, or its first problem.
fn rates_with(file: impl AsRef<[u8]>, options: &RateOptions) -> String {
    import(None, file.as_ref(), options, NOW).map_or_else(|why| why, |(tariff, _)| listed(&tariff))
}

fn rates(file: impl AsRef<[u8]>) -> String {
    rates_with(file, &options())
}

fn listed(tariff: &Tariff) -> String {
    tariff
        .rates
        .iter()
        .map(brief)
        .collect::<Vec<_>>()
        .join("; ")
}

fn brief(rate: &Rate) -> String {
    let day = |at: WallTime| time(at).replace("T00:00:00Z", "");
    let parts = [
        rate.incoming.then(|| "in".to_owned()),
        Some(rate.prefix.to_string()),
        Some(if rate.blocked {
            "blocked".to_owned()
        } else {
            rate.per_minute.to_string()
        }),
        rate.intrastate.map(|price| format!("intra {price}")),
        rate.indeterminate.map(|price| format!("ij {price}")),
        (rate.setup.0 > 0).then(|| format!("setup {}", rate.setup)),
        rate.increments
            .map(|[first, next]| format!("{first}/{next}")),
        (!rate.origins.is_empty()).then(|| format!("for {}", rate.origins.join(","))),
        rate.band.as_ref().map(|band| format!("during {band}")),
        rate.minimum.map(|minimum| format!("at least {minimum}")),
        rate.effective_from
            .map(|time| format!("from {}", day(time))),
        rate.effective_until
            .map(|time| format!("until {}", day(time))),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

const NOW: &str = "2026-12-20";
