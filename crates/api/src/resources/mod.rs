//! Resources: trunks, gateways, numbers and the rest of the configuration. This file reads and deletes one.

pub(crate) mod apply;
pub(crate) mod blocklists;
pub(crate) mod body;
mod checks;
pub(crate) mod dead_ends;
mod describe;
mod flow_use;
pub(crate) mod flows;
pub(crate) mod forms;
pub(crate) mod imports;
pub(crate) mod lists;
mod money_limits;
pub(crate) mod numbers;
pub(crate) mod precedence;
pub(crate) mod prompts;
pub(crate) mod rates;
pub(crate) mod reserved;
pub(crate) mod routes;
mod self_service;
pub(crate) mod sinks;
mod stock;
pub(crate) mod suspension;
mod tenant_changes;

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Json, Response};
use cluster::Refused;
use node::NodeHandle;
use serde::Deserialize;
use trunk::{DeleteError, Kind, Resource, Resources};
use utoipa::ToSchema;

use crate::access::{self, Client};
use crate::commit::{TRIES, await_commit, busy, fenced};
use crate::http::etag::{self, Condition};
use crate::http::{Query, blocking};
use crate::problem::Problem;
use crate::resources::apply::Application;
use crate::view::TenantView;

/// Query parameters for one resource.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ResourceQuery {
    /// toml: {toml}, as a file to apply again; csv: a tariff as a rate deck to import again
    format: Option<String>,
    /// Include its current status
    #[serde(default)]
    describe: bool,
    /// Only the keys that differ from its defaults and its profile
    #[serde(default)]
    brief: bool,
}

/// GET /v1/{kind}/{name}.
pub(crate) async fn get(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path((kind, name)): Path<(String, String)>,
    Query(query): Query<ResourceQuery>,
) -> Result<Response, Problem> {
    if kind == "profiles" {
        let found = config::profile_to_json(&name);
        let found =
            found.ok_or_else(|| Problem::not_found(format!("no profile is called {name}")))?;
        return Ok(Json(found).into_response());
    }
    let kind = parse_kind(&kind)?;
    let resources = node.cluster().read(|state| state.resources().clone());
    if kind == Kind::Tariff && rates::is_charged_by(&client, &resources, &name) {
        return match (resources.pricing(&name), query.format.as_deref()) {
            (Some(tariff), Some("csv")) => Ok(lists::rate_deck(tariff)),
            _ => Err(Problem::not_found(format!(
                "only the provider reads a tariff's definition: your prices are at /v1/tariffs/{name}/rates"
            ))),
        };
    }
    let found = resources
        .get(kind, &name)
        .filter(|resource| client.can_see_resource(resource, &resources));
    let found = found.map(|resource| client.redact(resource));
    let resource =
        found.ok_or_else(|| Problem::not_found(format!("no {kind} is called {name}")))?;
    if let (Resource::Tariff(tariff), Some("csv")) = (&resource, query.format.as_deref())
        && let Some(tariff) = resources.pricing(&tariff.name)
    {
        return Ok(lists::rate_deck(tariff));
    }
    let tag = [(header::ETAG, etag::of(&resource))];
    let is_toml = query.format.as_deref() == Some("toml");
    if is_toml || !(query.describe || query.brief) || kind == Kind::Tariff {
        return Ok((tag, lists::one(resource, is_toml)).into_response());
    }
    let print = if query.brief {
        config::resource_to_brief_json
    } else {
        config::resource_to_json
    };
    let mut value = print(&resource);
    if query.describe
        && let Some(object) = value.as_object_mut()
    {
        // Its failures are read from files.
        let view = TenantView::of(&node, &client);
        let status = blocking::run(move || describe::status(&node, &resource, view.as_ref())).await;
        for (key, value) in status.unwrap_or_default() {
            object.insert(key.to_owned(), value);
        }
    }
    Ok((tag, Json(value)).into_response())
}

/// DELETE /v1/{kind}/{name}.
pub(crate) async fn delete(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path((kind, name)): Path<(String, String)>,
    headers: HeaderMap,
) -> Result<Json<Application>, Problem> {
    let kind = parse_kind(&kind)?;
    let condition = Condition::read(&headers);
    for _ in 0..TRIES {
        let resources = node.cluster().read(|state| state.resources().clone());
        self_service::check_deletion(&client, kind, &name, &resources)?;
        let old = resources.get(kind, &name);
        condition.check(old.as_ref(), kind, &name)?;
        let warnings = flows::check_unnamed(kind, &name, &resources)?;
        let tenant = old
            .as_ref()
            .and_then(|old| access::owner(old, &resources))
            .cloned();
        let cluster = client.cluster_for(&node, &tenant);
        let seen = (condition.is_any() || client.tenant.is_some()).then_some(resources.version);
        let order = cluster.delete_at(seen, kind, name.clone());
        let is_gone = |state: &cluster::State| state.resources().get(kind, &name).is_none();
        let outcome = match await_commit(order).await?.ok_or_else(fenced)? {
            Err(Refused::Stale) => continue,
            // A repeated request gets 404, also at a node that lags behind.
            Err(Refused::TenantDeleted(_)) if cluster.read(is_gone) => Err(DeleteError::Unknown {
                kind,
                name: name.clone(),
            }),
            Err(other) => return Err(Problem::conflict(other.to_string())),
            Ok(outcome) => outcome,
        };
        outcome.map_err(|error| deletion_refusal(&error))?;
        client
            .audit(&node, "deleted", &kind.to_string(), &name, tenant.as_ref())
            .await;
        return Ok(Json(
            deletion(&node, &client, resources, kind, name, warnings).await,
        ));
    }
    Err(busy())
}

/// GET /v1/deletions/{kind}/{name}. It is no `dry_run` of DELETE, because release 0.4 would ignore that and delete.
pub(crate) async fn preview_deletion(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path((kind, name)): Path<(String, String)>,
) -> Result<Json<Application>, Problem> {
    let kind = parse_kind(&kind)?;
    let resources = node.cluster().read(|state| state.resources().clone());
    self_service::check_deletion(&client, kind, &name, &resources)?;
    let warnings = flows::check_unnamed(kind, &name, &resources)?;
    Resources::clone(&resources)
        .delete(kind, &name)
        .map_err(|error| deletion_refusal(&error))?;
    Ok(Json(
        deletion(&node, &client, resources, kind, name, warnings).await,
    ))
}

/// The result of deleting a resource from `before`, with further warnings.
async fn deletion(
    node: &NodeHandle,
    client: &Client,
    before: Arc<Resources>,
    kind: Kind,
    name: String,
    mut warnings: Vec<String>,
) -> Application {
    if let Some(Resource::Number(number)) = before.get(kind, &name) {
        warnings.extend(config::stale_caller_ids(&number, &before));
    }
    let mut after = Resources::clone(&before);
    // It fails if this node lagged behind the one that committed the deletion.
    if after.delete(kind, &name).is_ok() {
        warnings.extend(dead_ends::of_change(node, client, before, Arc::new(after), &[]).await);
    }
    Application {
        kind: trunk::Word::word(kind).to_owned(),
        name,
        change: "deleted".to_owned(),
        differences: None,
        warnings: (!warnings.is_empty()).then_some(warnings),
    }
}

fn deletion_refusal(error: &DeleteError) -> Problem {
    match error {
        DeleteError::Unknown { .. } => Problem::not_found(error.to_string()),
        _ => deletion_conflict(error),
    }
}

/// 409: a resource can't be deleted. The next step is added here, because the error is part of the stored format.
fn deletion_conflict(error: &DeleteError) -> Problem {
    match error {
        DeleteError::Named { .. } => Problem::conflict(format!(
            "{error}, so it can't be deleted: first remove each reference, or delete the resource that has it"
        )),
        _ => Problem::conflict(error.to_string()),
    }
}

pub(crate) fn parse_kind(kind: &str) -> Result<Kind, Problem> {
    let found = Kind::parse(kind).filter(|found| found.plural() == kind);
    found.ok_or_else(|| Problem::not_found(format!("there is no kind {kind}")))
}

/// The most refused resources that an error names.
const LISTED_MAX: usize = 100;
