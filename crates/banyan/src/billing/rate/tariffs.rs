//! The tariffs by which records are rated again: those of the cluster with their former rates, or those of files.

use std::collections::BTreeMap;
use std::sync::Arc;

use config::{Notation, Passwords, Source};
use machine::WallTime;
use serde_json::Value;
use trunk::{
    Direction, Money, Pricing, Rate, RateHistory, Rated, Resource, Resources, UnitPrice, Word as _,
};

use super::{Charge, text_of};
use crate::billing::rate::RateArgs;
use crate::client::{Client, escape};
use crate::failure::{Failure, Result};
use crate::resources::files::read;

/// All tariffs, and which of them each trunk names.
pub(super) struct Tariffs {
    /// The tariffs and schedules as they are now.
    present: Resources,
    /// The same with the former rates too.
    timeline: Resources,
    of_trunks: BTreeMap<String, String>,
    /// The one that rates every record, by the user's option.
    chosen: Option<String>,
}

/// The rates by which a call is priced.
#[derive(Debug, Clone, Copy)]
pub(super) enum Basis {
    /// Those of its answer's time, in the tariff that its record names, or else in its trunk's.
    Past,
    /// Those of this time, in its trunk's tariff, or else in the one that its record names.
    Current(WallTime),
}

impl Tariffs {
    pub(super) fn load(client: &Client, args: &RateArgs) -> Result<Tariffs> {
        let mut present = Resources::default();
        add(&mut present, &[stored(client, "tariffs")?])?;
        for (name, mut tariff) in present.tariffs.clone() {
            Arc::make_mut(&mut tariff).imports = Some(Box::new(trunk::Imports {
                history: history(client, name.as_str())?,
                ..trunk::Imports::default()
            }));
            present.tariffs.insert(name, tariff);
        }
        let sources = args
            .files
            .iter()
            .map(|path| read(path))
            .collect::<Result<Vec<_>>>()?;
        // The oldest releases have no schedules. A band without one is reported below.
        if let Ok(schedules) = stored(client, "schedules") {
            add(&mut present, &[schedules])?;
        }
        add(&mut present, &sources)?;
        check(&present)?;
        if let Some(name) = args
            .tariff
            .as_ref()
            .filter(|name| !present.tariffs.contains_key(name.as_str()))
        {
            return Err(Failure::Usage(format!("no tariff is called {name}")));
        }
        let trunks = client.get("/v1/trunks")?;
        let tariff_of = |trunk: &Value| {
            Some((
                text_of(trunk, "name")?.to_owned(),
                text_of(trunk, "tariff")?.to_owned(),
            ))
        };
        Ok(Tariffs {
            timeline: timeline(&present),
            present,
            of_trunks: items(&trunks).filter_map(tariff_of).collect(),
            chosen: args.tariff.clone(),
        })
    }

    /// The price of a record's call.
    pub(super) fn charge(&self, record: &Value, basis: Basis) -> Charge {
        let recorded = text_of(record, "tariff");
        let of_trunk = text_of(record, "trunk")
            .and_then(|trunk| self.of_trunks.get(trunk))
            .map(String::as_str);
        let name = match basis {
            Basis::Past => recorded.or(of_trunk),
            Basis::Current(_) => of_trunk.or(recorded),
        };
        let Some(name) = self.chosen.as_deref().or(name) else {
            return Charge::Nothing;
        };
        let Some(call) = answered_call(record) else {
            return Charge::Nothing;
        };
        // A transfer or a placed call has no incoming rate.
        if call.direction == Direction::In
            && recorded.is_none()
            && text_of(record, "gateway").is_none()
        {
            return Charge::Nothing;
        }
        match (self.present.pricing(name), basis) {
            (Some(tariff), Basis::Past) => self.past_charge(tariff, call),
            (Some(tariff), Basis::Current(now)) => {
                // This machine's clock may be behind the cluster's.
                let at = now.max(call.at);
                charge(tariff, Rated { at, ..call })
            }
            (None, _) => Charge::Unknown("the tariff is deleted"),
        }
    }

    fn past_charge(&self, present: Pricing<'_>, call: Rated<'_>) -> Charge {
        let known_from = present
            .chain()
            .filter_map(|link| link.history()?.known_from)
            .max();
        if known_from.is_some_and(|known_from| call.at < known_from) {
            return Charge::Unknown("its rates are no longer kept");
        }
        let timeline = self.timeline.pricing(&present.name);
        match timeline.map(|timeline| charge(timeline, call)) {
            // A rate without a date that was imported later gives a price to a call that had none.
            None | Some(Charge::Unknown(_)) => charge(present, call),
            Some(known) => known,
        }
    }
}

/// The same tariffs with their former rates.
fn timeline(present: &Resources) -> Resources {
    let mut all = present.clone();
    for (name, tariff) in &present.tariffs {
        if let Some(history) = tariff.history().filter(|history| !history.is_empty()) {
            all.tariffs
                .insert(name.clone(), Arc::new(history.timeline(tariff)));
        }
    }
    all
}

/// The cluster's resources of one kind.
fn stored(client: &Client, kind: &str) -> Result<Source> {
    let list = client.get(&format!("/v1/{kind}?format=toml"))?;
    Ok(Source {
        path: format!("the cluster's {kind}"),
        text: text_of(&list, "toml").unwrap_or_default().to_owned(),
    })
}

/// Refuses tariffs that `apply` would refuse, since they would give wrong prices.
fn check(all: &Resources) -> Result {
    let mut set = all.all(trunk::Kind::Tariff);
    // A tenant's schedule can't be a band.
    let schedules = all
        .schedules
        .values()
        .filter(|schedule| schedule.tenant.is_none());
    set.extend(schedules.map(|schedule| Resource::Schedule(Box::new((**schedule).clone()))));
    match Resources::default().apply(set) {
        Ok(_) => Ok(()),
        Err(error) => Err(Failure::Usage(error.to_string())),
    }
}

fn charge(tariff: Pricing<'_>, call: Rated<'_>) -> Charge {
    let Some(price) = tariff.price(call) else {
        return Charge::Nothing;
    };
    match price.amount {
        None => Charge::Unknown("the tariff has no price for it"),
        Some(Money(0)) => Charge::Nothing,
        Some(amount) => Charge::Amount(price.currency, amount),
    }
}

fn answered_call(record: &Value) -> Option<Rated<'_>> {
    Some(Rated {
        direction: Direction::from_word(text_of(record, "direction")?)?,
        to: text_of(record, "routing_number").or(text_of(record, "to"))?,
        canonical: text_of(record, "canonical_number"),
        caller: text_of(record, "presented_caller_id").unwrap_or_default(),
        at: trunk::parse_time(text_of(record, "answered_at")?)?,
        lasted_ms: Some(record.get("duration_ms")?.as_u64()?),
        matching: trunk::Matching::default(),
    })
}

/// Adds the tariffs and schedules of some files. A tariff without `rates` keeps those that it has, with their history.
fn add(all: &mut Resources, sources: &[Source]) -> Result {
    let mut set = match config::read_resources(sources, Notation::Toml, &Passwords::Ignore) {
        Ok(set) => set,
        Err(problems) => {
            for problem in &problems {
                eprintln!("{problem}");
            }
            return Err(Failure::Reported(2));
        }
    };
    let has_rates = |resource: &Resource| matches!(resource, Resource::Tariff(tariff) if !tariff.rates.is_empty());
    let had_rates: Vec<bool> = set.resources.iter().map(has_rates).collect();
    set.keep_omitted(|kind, name| all.get(kind, name), cluster::APPLY_VERSION);
    for (resource, had_rates) in set.resources.into_iter().zip(had_rates) {
        match resource {
            Resource::Tariff(mut tariff) => {
                if !had_rates && !tariff.rates.is_empty() {
                    tariff.imports = all
                        .tariffs
                        .get(&tariff.name)
                        .and_then(|stored| stored.imports.clone());
                }
                all.tariffs.insert(tariff.name.clone(), Arc::new(tariff));
            }
            Resource::Schedule(schedule) => {
                all.schedules
                    .insert(schedule.name.clone(), Arc::from(schedule));
            }
            _ => {}
        }
    }
    Ok(())
}

fn history(client: &Client, tariff: &str) -> Result<RateHistory> {
    let mut history = RateHistory::default();
    let mut next = Some(0);
    while let Some(after) = next {
        let page = match client.get(&format!(
            "/v1/tariffs/{}/history?after={after}&limit={PAGE}",
            escape(tariff)
        )) {
            Ok(page) => page,
            // A node of release 0.4 lacks the route.
            Err(Failure::General(why) | Failure::Usage(why)) if after == 0 => {
                eprintln!("warning: the former rates of {tariff} are not available: {why}");
                break;
            }
            Err(other) => return Err(other),
        };
        for item in items(&page) {
            let rate = rate_of(item).ok_or_else(|| {
                Failure::General(format!("a former rate of {tariff} can't be read"))
            })?;
            if rate.effective_until.is_some() {
                history.ended.extend([rate]);
            } else {
                history.starts.extend([rate]);
            }
        }
        history.known_from = text_of(&page, "known_from").and_then(trunk::parse_time);
        next = page.get("next").and_then(Value::as_u64);
    }
    Ok(history)
}

fn rate_of(item: &Value) -> Option<Rate> {
    let price = |key: &str| text_of(item, key).and_then(UnitPrice::parse);
    let time = |key: &str| text_of(item, key).and_then(trunk::parse_time);
    let is_set = |key: &str| item.get(key).and_then(Value::as_bool).unwrap_or(false);
    let origins = item
        .get("origins")
        .and_then(Value::as_array)
        .into_iter()
        .flatten();
    Some(Rate {
        prefix: text_of(item, "prefix")?.into(),
        incoming: is_set("incoming"),
        blocked: is_set("blocked"),
        per_minute: price("per_minute").unwrap_or_default(),
        setup: price("setup").unwrap_or_default(),
        rare: trunk::Rare::new(trunk::RareRateSettings {
            band: text_of(item, "band").and_then(|band| trunk::Name::new(band).ok()),
            minimum: price("minimum"),
            intrastate: price("intrastate"),
            indeterminate: price("indeterminate"),
            increments: item
                .get("increments")
                .and_then(|pair| serde_json::from_value(pair.clone()).ok()),
            effective_from: time("effective_from"),
            effective_until: time("effective_until"),
            origins: origins
                .filter_map(Value::as_str)
                .map(str::to_owned)
                .collect(),
        }),
        ..Rate::default()
    })
}

fn items(page: &Value) -> impl Iterator<Item = &Value> {
    page.get("items")
        .and_then(Value::as_array)
        .into_iter()
        .flatten()
}

/// The number of former rates that one request fetches.
const PAGE: usize = 10_000;
