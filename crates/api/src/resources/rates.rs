//! A tariff's rates, a page at a time: a whole deck is too large to read or send for one price.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use axum::response::Json;
use cluster::Refused;
use config::Notation;
use node::NodeHandle;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use trunk::{
    Change, Kind, PriceList, Pricing, Rate, Rates, Resource, Resources, Tariff, TariffWarning,
};
use utoipa::ToSchema;

use crate::access::Client;
use crate::commit::{TRIES, await_large_commit, busy, fenced};
use crate::http::{Query, blocking};
use crate::problem::{Code, Problem};
use crate::resources::apply::{self, Applications};
use crate::resources::body::{self, KEYS_MEMORY_PER_BYTE, MEMORY_PER_BYTE_MAX};
use crate::uploads::Upload;

/// Which rates are wanted.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RatesQuery {
    /// A part of a destination, the start of a prefix, or a number that a prefix matches
    search: Option<String>,
    /// `next` of the page before
    after: Option<usize>,
    /// At most so many, up to 1,000; left out: 100
    limit: Option<usize>,
    /// With inherited rates, and with margins and other terms written into each rate. A tenant always gets these
    #[serde(default)]
    final_prices: bool,
}

/// A page of a tariff's rates, in their order.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct RatePage {
    /// The tariff, with `rate_count` in place of `rates`
    tariff: Value,
    items: Vec<Value>,
    next: Option<usize>,
    /// The schedules of its time bands, if it has any. Of those that are open, the first applies
    #[serde(skip_serializing_if = "Option::is_none")]
    bands: Option<Vec<Value>>,
}

/// How a tariff is amended.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct AmendQuery {
    /// Remove the rates of the body instead of storing them
    #[serde(default)]
    remove: bool,
    /// Report what would change, and change nothing
    #[serde(default)]
    dry_run: bool,
}

/// GET /v1/tariffs/{name}/rates. A tenant reads the tariffs of its trunks.
pub(crate) async fn page(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(name): Path<String>,
    Query(query): Query<RatesQuery>,
) -> Result<Json<RatePage>, Problem> {
    let all = node.cluster().read(|state| state.resources().clone());
    if client.tenant.is_some() && !is_charged_by(&client, &all, &name) {
        return Err(unknown(&name));
    }
    // A base and a margin would show a tenant the provider's cost.
    let query = RatesQuery {
        final_prices: query.final_prices || client.tenant.is_some(),
        ..query
    };
    let read = move || {
        all.pricing(&name)
            .map(|tariff| select(tariff, &query))
            .ok_or(name)
    };
    blocking::off_thread(read)
        .await?
        .map(Json)
        .map_err(|name| unknown(&name))
}

/// Whether the client is a tenant with a trunk that has this tariff.
pub(super) fn is_charged_by(client: &Client, all: &Resources, tariff: &str) -> bool {
    client.tenant.is_some()
        && all
            .trunks
            .values()
            .any(|trunk| trunk.tenant == client.tenant && trunk.tariff.as_deref() == Some(tariff))
}

fn select(tariff: Pricing<'_>, query: &RatesQuery) -> RatePage {
    let search = Search::new(query.search.as_deref());
    let limit = query.limit.unwrap_or(100).min(1_000);
    let after = query.after.unwrap_or(0);
    let (summary, mut found): (Value, Vec<(usize, Rate)>) = if query.final_prices {
        let prices = PriceList::of(tariff);
        let mut summary = config::tariff_summary(prices.head());
        summary["rate_count"] = prices.count().into();
        let found = prices
            .select(after, |rate| search.matches(rate))
            .take(limit + 1)
            .collect();
        (summary, found)
    } else {
        let found = (1..)
            .zip(tariff.rates.iter())
            .skip(after)
            .filter(|(_, rate)| search.matches(rate))
            .map(|(position, rate)| (position, rate.clone()))
            .take(limit + 1)
            .collect();
        (config::tariff_summary(tariff.tariff().clone()), found)
    };
    let has_more = found.len() > limit;
    found.truncate(limit);
    let next = if has_more {
        found.last().map(|(at, _)| *at)
    } else {
        None
    };
    let bands = tariff
        .schedules()
        .into_iter()
        .map(|schedule| config::resource_to_json(&Resource::Schedule(Box::new(schedule.clone()))));
    RatePage {
        tariff: summary,
        items: found
            .into_iter()
            .map(|(_, rate)| config::rate_to_json(rate))
            .collect(),
        next,
        bands: tariff.has_bands().then(|| bands.collect()),
    }
}

enum Search {
    Digits(String),
    Text(String),
}

impl Search {
    fn new(text: Option<&str>) -> Search {
        let text = text.unwrap_or_default().trim();
        let digits: String = text.chars().filter(|c| !" +-()".contains(*c)).collect();
        if digits.bytes().all(|byte| byte.is_ascii_digit()) {
            Search::Digits(digits.strip_prefix("00").unwrap_or(&digits).to_owned())
        } else {
            Search::Text(text.to_lowercase())
        }
    }

    fn matches(&self, rate: &Rate) -> bool {
        let prefix = rate.prefix.trim_start_matches('+');
        match self {
            Search::Digits(digits) => {
                prefix.starts_with(digits.as_str()) || digits.starts_with(prefix)
            }
            Search::Text(text) => rate.destination.to_lowercase().contains(text),
        }
    }
}

/// PATCH /v1/tariffs/{name}/rates.
pub(crate) async fn amend(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(name): Path<String>,
    Query(AmendQuery { remove, dry_run }): Query<AmendQuery>,
    Extension(upload): Extension<Upload>,
    body: String,
) -> Result<Json<Applications>, Problem> {
    node.cluster().version_agreed().await;
    let stored = node
        .cluster()
        .read(|state| find(state.resources(), &name))?;
    let copies = blocking::off_thread(move || import::memory_to_copy(&stored)).await?
        + KEYS_MEMORY_PER_BYTE * body.len();
    for _ in 0..TRIES {
        let permit = upload
            .permit_up_to(copies + MEMORY_PER_BYTE_MAX * body.len())
            .await;
        permit.reserve(copies).map_err(Problem::too_large)?;
        let all = node.cluster().read(|state| state.resources().clone());
        let old = find(&all, &name)?;
        let mut set = body::read(
            &permit,
            Notation::Json,
            Some(Kind::Tariff),
            completed(&body, &old)?,
        )
        .await
        .map_err(Problem::of_one_resource)?;
        let given = match set.resources.pop() {
            Some(Resource::Tariff(tariff))
                if tariff.name == old.name && set.resources.is_empty() =>
            {
                tariff
            }
            _ => {
                return Err(Problem::bad_request(format!(
                    "the body must be keys of the tariff {name}"
                )));
            }
        };
        // The difference is that of the rates concerned.
        let concerned = given
            .rates
            .iter()
            .filter_map(|rate| old.rates.same(rate))
            .cloned()
            .collect();
        let before = Resource::Tariff(Tariff {
            rates: concerned,
            ..old.clone()
        });
        let stored = if remove {
            Rates::default()
        } else {
            given.rates.clone()
        };
        set.resources.push(Resource::Tariff(Tariff {
            rates: stored,
            ..given.clone()
        }));
        let new = permit
            .run(move |_| vec![Resource::Tariff(amended(&old, given, remove))])
            .await?;
        let outcome = if dry_run {
            let node = node.clone();
            permit.run(move |_| node.cluster().dry_run(new)).await?
        } else {
            match await_large_commit(&node, node.cluster().put_at(Some(all.version), new))
                .await?
                .ok_or_else(fenced)?
            {
                Ok(outcome) => outcome,
                Err(Refused::Stale) => continue,
                Err(other) => return Err(Problem::conflict(other.to_string())),
            }
        };
        let applied = outcome.map_err(|error| apply::refusal(error, &client))?;
        if !dry_run
            && applied
                .iter()
                .any(|outcome| outcome.change != Change::Unchanged)
        {
            let pairs = set
                .resources
                .iter()
                .map(|after| (Some(before.clone()), after.clone()));
            let keys = crate::access::audit::changed_keys(pairs).await;
            client
                .audit_with_keys(&node, "put", &[("tariff".to_owned(), name, None)], 1, &keys)
                .await;
        }
        return Ok(Json(apply::report(
            applied,
            &[Some(Box::new(before))],
            &set,
            dry_run,
        )));
    }
    Err(busy())
}

/// The warnings about the tariffs that a file affects, except those that the file has by itself.
pub(super) async fn warnings(
    before: &Resources,
    after: Arc<Resources>,
    file: &config::ResourceSet,
) -> Vec<String> {
    let mut names = trunk::changed_tariffs(before, &after);
    for resource in &file.resources {
        if let Resource::Tariff(tariff) = resource {
            names.insert(tariff.name.clone());
        }
    }
    names.retain(|name| {
        after
            .pricing(name)
            .is_some_and(|tariff| !tariff.is_self_contained())
    });
    if names.is_empty() {
        return Vec::new();
    }
    let known: String = file.warnings.iter().map(ToString::to_string).collect();
    let search = move || -> Vec<String> {
        names
            .iter()
            .filter_map(|name| after.pricing(name))
            .flat_map(TariffWarning::all)
            .filter(|warning| !known.contains(&warning.found))
            .map(|TariffWarning { found, advice }| format!("{found}: {advice}"))
            .take(super::LISTED_MAX)
            .collect()
    };
    blocking::run(search).await.unwrap_or_default()
}

/// The body with the tariff's keys that it lacks. They are appended, so that mistakes keep their places.
fn completed(body: &str, tariff: &Tariff) -> Result<String, Problem> {
    let given: BTreeMap<String, IgnoredAny> = serde_json::from_str(body).map_err(|error| {
        Problem::new(
            Code::MalformedBody,
            format!("the body is not a JSON object: {error}"),
        )
    })?;
    let mut text = body
        .trim_end()
        .strip_suffix('}')
        .unwrap_or_default()
        .to_owned();
    let mut comma = if given.is_empty() { "" } else { "," };
    let summary = config::tariff_summary(tariff.clone());
    for (key, value) in summary.as_object().into_iter().flatten() {
        if key != "rate_count" && !given.contains_key(key) {
            text += &format!("{comma}\"{key}\":{value}");
            comma = ",";
        }
    }
    Ok(text + "}")
}

/// The given keys, and the old rates with the given ones replaced, added or removed.
fn amended(old: &Tariff, given: Tariff, removes: bool) -> Tariff {
    if given.rates.is_empty() {
        return Tariff {
            rates: old.rates.clone(),
            ..given
        };
    }
    let kept = old
        .rates
        .counted()
        .filter_map(|rate| match given.rates.same(rate) {
            Some(_) if removes => None,
            Some(new) => Some(new),
            None => Some(rate),
        });
    let added = given
        .rates
        .iter()
        .filter(|rate| !removes && old.rates.same(rate).is_none());
    let rates = kept.chain(added).cloned().collect();
    Tariff { rates, ..given }
}

fn find(all: &Resources, name: &str) -> Result<Tariff, Problem> {
    all.tariffs
        .get(name)
        .map(|tariff| Tariff::clone(tariff))
        .ok_or_else(|| unknown(name))
}

fn unknown(name: &str) -> Problem {
    Problem::not_found(format!("no tariff is called {}", trunk::clipped(name)))
}
