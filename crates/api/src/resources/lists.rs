//! Lists of resources, written as they are read: a list costs the memory of one page.

use std::convert::Infallible;
use std::sync::Arc;

use axum::Extension;
use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::header;
use axum::response::{IntoResponse, Json, Response};
use node::NodeHandle;
use serde::Deserialize;
use serde_json::{Value, json};
use trunk::Resource;
use utoipa::ToSchema;

use crate::access::{Client, owner};
use crate::http::{Paging, Query};
use crate::problem::Problem;

/// Query parameters of a resource list.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ResourcesQuery {
    /// toml: {toml}, as a file to apply again
    format: Option<String>,
    /// Those that follow this name: `next` of the page before
    after: Option<String>,
    /// At most so many; all if left out
    limit: Option<usize>,
    /// Tariffs have `rate_count` in place of `rates`
    #[serde(default)]
    summary: bool,
    /// Only the keys that differ from the defaults and the profile
    #[serde(default)]
    brief: bool,
    /// Those with this text in their name, display name or reference, in any case
    search: Option<String>,
    /// Numbers of this trunk
    trunk: Option<String>,
    /// Those of this tenant
    tenant: Option<String>,
    /// Numbers that begin so, and blocks that have such a number
    prefix: Option<String>,
    /// Numbers without a trunk
    #[serde(default)]
    unassigned: bool,
}

type Parts = Box<dyn Iterator<Item = String> + Send>;

/// GET /v1/{kind}.
pub(crate) async fn list(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(kind): Path<String>,
    Query(query): Query<ResourcesQuery>,
) -> Result<Response, Problem> {
    if kind == "profiles" {
        let items: Vec<Value> = config::profile_names()
            .into_iter()
            .filter_map(config::profile_to_json)
            .collect();
        let (items, next) = Paging {
            after: query.after,
            limit: query.limit,
        }
        .select_by_position(items)?;
        return Ok(Json(json!({"items": items, "next": next})).into_response());
    }
    let kind = crate::resources::parse_kind(&kind)?;
    let resources = node.cluster().read(|state| state.resources().clone());
    let is_number = kind == trunk::Kind::Number;
    // An index finds a tenant's numbers.
    let tenant = if is_number {
        query
            .tenant
            .clone()
            .or_else(|| Some(client.tenant.as_ref()?.to_string()))
    } else {
        None
    };
    let filter =
        crate::resources::numbers::filter(&query.trunk, &tenant, &query.prefix, query.unassigned)?;
    let all = Arc::clone(&resources);
    let after = query.after.as_deref().unwrap_or_default();
    let all: Box<dyn Iterator<Item = Resource> + Send> = match filter {
        None => Box::new(all.each(kind, after)),
        Some(filter) if is_number => {
            crate::resources::numbers::check_names(&filter, &client, &resources)?;
            Box::new(
                filter
                    .select(all, after)
                    .map(|number| Resource::Number((*number).clone())),
            )
        }
        Some(_) => {
            return Err(Problem::bad_request(
                "`trunk`, `prefix` and `unassigned` filter numbers only",
            ));
        }
    };
    let tenant = query.tenant.clone();
    let search = query.search.as_ref().map(|text| text.trim().to_lowercase());
    let visible = all.filter_map(move |resource| {
        let is_wanted = client.can_see_resource(&resource, &resources)
            && tenant.as_deref().is_none_or(|name| {
                owner(&resource, &resources).is_some_and(|owner| **owner == *name)
            })
            && search.as_ref().is_none_or(|text| {
                resource
                    .labels()
                    .any(|label| label.to_lowercase().contains(text))
            });
        is_wanted.then(|| client.redact(resource))
    });
    Ok(streamed(listing(visible, query)))
}

/// One resource, in JSON or as `{"toml": …}`.
pub(crate) fn one(resource: Resource, is_toml: bool) -> Response {
    if !is_toml {
        return streamed(config::json_parts(resource));
    }
    let text = config::toml_parts(resource).map(|part| escaped(&part));
    streamed(text_of("{\"toml\":\"").chain(text).chain(text_of("\"}")))
}

/// A tariff as CSV.
pub(crate) fn rate_deck(tariff: trunk::Pricing<'_>) -> Response {
    (
        [(header::CONTENT_TYPE, "text/csv; charset=utf-8")],
        streamed(import::prices_to_csv(trunk::PriceList::of(tariff))),
    )
        .into_response()
}

fn listing(
    mut all: impl Iterator<Item = Resource> + Send + 'static,
    query: ResourcesQuery,
) -> Parts {
    let is_toml = query.format.as_deref() == Some("toml");
    let (begin, between, end) = if is_toml {
        ("{\"toml\":\"", "\\n", "\"")
    } else {
        ("{\"items\":[", ",", "]")
    };
    let mut remaining = query.limit.unwrap_or(usize::MAX);
    let mut last = None;
    let mut is_finished = false;
    let items = std::iter::from_fn(move || -> Option<Parts> {
        if is_finished {
            return None;
        }
        let resource = match all.next() {
            Some(resource) if remaining > 0 => resource,
            more => {
                is_finished = true;
                let next = json!(if more.is_some() { last.take() } else { None });
                return Some(Box::new(text_of(&format!("{end},\"next\":{next}}}"))));
            }
        };
        remaining -= 1;
        let is_first = last.replace(resource.name().to_owned()).is_none();
        let parts: Parts = match resource {
            _ if is_toml => Box::new(config::toml_parts(resource).map(|part| escaped(&part))),
            Resource::Tariff(tariff) if query.summary => {
                Box::new(text_of(&config::tariff_summary(tariff).to_string()))
            }
            Resource::Tariff(_) => Box::new(config::json_parts(resource)),
            _ if query.brief => Box::new(text_of(
                &config::resource_to_brief_json(&resource).to_string(),
            )),
            _ => Box::new(config::json_parts(resource)),
        };
        Some(Box::new(
            text_of(if is_first { "" } else { between }).chain(parts),
        ))
    });
    Box::new(text_of(begin).chain(items.flatten()))
}

/// A response of these parts. A short one is sent with its length.
fn streamed(mut parts: impl Iterator<Item = String> + Send + 'static) -> Response {
    let mut pages = std::iter::from_fn(move || {
        let mut page = String::new();
        while page.len() < PAGE_BYTES
            && let Some(part) = parts.next()
        {
            page += &part;
        }
        (!page.is_empty()).then_some(page)
    });
    let first = pages.next().unwrap_or_default();
    let body = if first.len() < PAGE_BYTES {
        Body::from(first)
    } else {
        let pages = std::iter::once(first).chain(pages);
        Body::from_stream(futures::stream::unfold(pages, |mut pages| async move {
            // Other requests are served between two pages.
            tokio::task::yield_now().await;
            Some((Ok::<_, Infallible>(pages.next()?), pages))
        }))
    };
    ([(header::CONTENT_TYPE, "application/json")], body).into_response()
}

fn text_of(text: &str) -> std::iter::Once<String> {
    std::iter::once(text.to_owned())
}

/// Text as it stands between the quotes of a JSON string.
fn escaped(text: &str) -> String {
    let quoted = json!(text).to_string();
    quoted
        .get(1..quoted.len() - 1)
        .unwrap_or_default()
        .to_owned()
}

const PAGE_BYTES: usize = 64 << 10;
