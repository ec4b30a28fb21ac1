//! Tariffs are printed and compared rate by rate: one may have hundreds of thousands.

use trunk::{Rate, Rates, Resource, Tariff};

use crate::print::writer::Writer;
use crate::print::{Difference, resource_to_json, toml_without};
use crate::schema;
use crate::syntax::output_tree::{Output, TableStyle, inline, to_toml};

/// The text of [`resource_to_json`], in parts of bounded size.
pub fn json_parts(mut resource: Resource) -> impl Iterator<Item = String> + Send {
    let rates = take_rates(&mut resource);
    let mut head = resource_to_json(&resource).to_string();
    // The rates are a tariff's last key.
    let tail = head.split_off(head.len() - if rates.is_empty() { 0 } else { "]}".len() });
    let rows = rates
        .pages(PAGE)
        .flatten()
        .enumerate()
        .map(|(at, rate)| format!("{}{}", if at == 0 { "" } else { "," }, rate_to_json(rate)));
    std::iter::once(head).chain(rows).chain([tail])
}

/// One rate as JSON.
pub fn rate_to_json(rate: Rate) -> serde_json::Value {
    Output::Inline(entries(rate)).to_json()
}

/// The text of [`resource_to_toml`](crate::resource_to_toml), in parts of bounded size.
pub fn toml_parts(mut resource: Resource) -> impl Iterator<Item = String> + Send {
    let rates = take_rates(&mut resource);
    let head = toml_without(&resource, if rates.is_empty() { &[] } else { &["rates"] });
    // The text must be valid input, which has no duplicates.
    let rows = rates
        .pages(PAGE)
        .flatten()
        .filter(move |rate| rates.same(rate) == Some(rate))
        .map(|rate| {
            let mut text = String::new();
            to_toml(
                "tariff.rates",
                TableStyle::Repeated,
                &entries(rate),
                &mut text,
            );
            format!("\n{text}")
        });
    std::iter::once(head).chain(rows)
}

/// A tariff as JSON, with the number of its rates in their place.
pub fn tariff_summary(tariff: Tariff) -> serde_json::Value {
    let mut resource = Resource::Tariff(tariff);
    let count = take_rates(&mut resource).len();
    let mut summary = resource_to_json(&resource);
    if let Some(keys) = summary.as_object_mut() {
        keys.shift_remove("rates");
        keys.insert("rate_count".to_owned(), count.into());
    }
    summary
}

/// Takes the rates out of a tariff; another resource has none.
pub(crate) fn take_rates(resource: &mut Resource) -> Rates {
    match resource {
        Resource::Tariff(tariff) => std::mem::take(&mut tariff.rates),
        _ => Rates::default(),
    }
}

/// The rates that are added or changed, then those that are removed.
pub(crate) fn diff(old: &Rates, new: &Rates) -> Vec<Difference> {
    let removed = old.counted().filter(|rate| new.same(rate).is_none());
    let changed = new.counted().chain(removed).filter_map(|rate| {
        let old = old.same(rate);
        let new = new.same(rate);
        (old != new).then(|| Difference {
            key: key(rate),
            old: old.map(prices),
            new: new.map(prices),
        })
    });
    changed.collect()
}

/// The name of a rate in a difference.
fn key(rate: &Rate) -> String {
    let origins = if rate.origins.is_empty() {
        String::new()
    } else {
        format!(" from {}", rate.origins.join(","))
    };
    let band = rate
        .band
        .as_ref()
        .map(|band| format!(" during {band}"))
        .unwrap_or_default();
    let since = rate
        .effective_from
        .map(|at| format!(" since {}", at.to_rfc3339()))
        .unwrap_or_default();
    format!(
        "rates.{}{}{origins}{band}{since}",
        if rate.incoming { "incoming." } else { "" },
        rate.prefix
    )
}

fn prices(rate: &Rate) -> String {
    let mut entries = entries(rate.clone());
    entries.retain(|(key, _)| {
        !["prefix", "incoming", "origins", "band", "effective_from"].contains(&key.as_str())
    });
    let mut text = String::new();
    inline(&Output::Inline(entries), &mut text);
    text
}

fn entries(mut rate: Rate) -> Vec<(String, Output)> {
    let mut writer = Writer::new(false);
    schema::rate(&mut rate, &mut writer);
    writer.finish()
}

const PAGE: usize = 256;
