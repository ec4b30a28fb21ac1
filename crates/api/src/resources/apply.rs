//! Creates and replaces resources: PUT of one, and POST /v1/apply of a file.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Json, Response};
use cluster::Refused;
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use trunk::{Applied, ApplyError, Change, Name, Owners, Resource, Resources, Word as _};
use utoipa::ToSchema;

use super::body::{MEMORY_PER_BYTE_MAX, notation, read};
use super::checks::{Stored, check_allowed, check_targets};
use super::{
    LISTED_MAX, dead_ends, flows, money_limits, parse_kind, precedence, self_service,
    tenant_changes,
};
use crate::access::{self, Client, audit};
use crate::commit::{TRIES, await_large_commit, busy, fenced};
use crate::http::etag::{self, Condition};
use crate::http::{Query, blocking};
use crate::json::Rows;
use crate::problem::Problem;
use crate::uploads::{FilePermit, Upload};

/// Query parameters for applying a file.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ApplyQuery {
    /// Report what would change, and change nothing
    #[serde(default)]
    dry_run: bool,
    /// false: 409 if a value that a tenant has set would be overwritten; left out: a warning
    overwrite: Option<bool>,
}

impl ApplyQuery {
    fn condition(&self, headers: &HeaderMap) -> Condition {
        let mut condition = Condition::read(headers);
        condition.protects_tenant_changes = self.overwrite == Some(false);
        condition
    }
}

/// The results of applying resources.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct Applications {
    #[schema(value_type = Vec<Application>)]
    pub results: Rows<Application>,
    /// Warnings about likely mistakes, with their locations
    pub warnings: Vec<String>,
}

/// The result for one resource.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct Application {
    pub kind: String,
    pub name: String,
    /// created, changed, unchanged or deleted
    pub change: String,
    /// With `dry_run`
    #[serde(skip_serializing_if = "Option::is_none")]
    pub differences: Option<Vec<KeyChange>>,
    /// Of a deletion: what still refers to the resource, and the calls that it cuts off
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warnings: Option<Vec<String>>,
}

/// A key that would have another value.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct KeyChange {
    pub key: String,
    pub old: Option<String>,
    pub new: Option<String>,
}

/// PUT /v1/{kind}/{name}.
pub(crate) async fn put(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path((kind, name)): Path<(String, String)>,
    Query(query): Query<ApplyQuery>,
    Extension(upload): Extension<Upload>,
    headers: HeaderMap,
    body: String,
) -> Result<Response, Problem> {
    let kind = parse_kind(&kind)?;
    let permit = upload.permit_up_to(MEMORY_PER_BYTE_MAX * body.len()).await;
    let mut set = read(&permit, notation(&headers), Some(kind), body)
        .await
        .map_err(Problem::of_one_resource)?;
    match set.resources.as_slice() {
        [one] if one.kind() == kind && (kind.is_single() || one.name() == name) => {}
        _ => {
            return Err(Problem::bad_request(format!(
                "the body must be the {kind} {name} and nothing else"
            )));
        }
    }
    let _permit = keep_omitted(&node, &client, &mut set, permit).await?;
    let tag = match set.resources.first().cloned() {
        Some(tariff @ Resource::Tariff(_)) => {
            Some(blocking::off_thread(move || etag::of(&tariff)).await?)
        }
        other => other.as_ref().map(etag::of),
    };
    let condition = query.condition(&headers);
    let report = put_all(&node, &client, set, query.dry_run, &condition)
        .await
        .map_err(Problem::of_one_resource)?;
    let mut response = report.into_response();
    if !query.dry_run
        && let Some(tag) = tag
    {
        response.headers_mut().insert(header::ETAG, tag);
    }
    Ok(response)
}

/// POST /v1/apply.
pub(crate) async fn apply(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Query(query): Query<ApplyQuery>,
    Extension(upload): Extension<Upload>,
    headers: HeaderMap,
    body: String,
) -> Result<Json<Applications>, Problem> {
    let permit = upload.permit_up_to(MEMORY_PER_BYTE_MAX * body.len()).await;
    let mut set = read(&permit, notation(&headers), None, body).await?;
    let _permit = keep_omitted(&node, &client, &mut set, permit).await?;
    put_all(
        &node,
        &client,
        set,
        query.dry_run,
        &query.condition(&headers).only_absence(),
    )
    .await
}

/// Fills in the keys that keep their stored values. Kept rates are stored again, so the permit must cover them.
async fn keep_omitted(
    node: &NodeHandle,
    client: &Client,
    set: &mut config::ResourceSet,
    permit: Arc<FilePermit>,
) -> Result<Arc<FilePermit>, Problem> {
    let (resources, version) = node
        .cluster()
        .read(|state| (state.resources().clone(), state.apply_version()));
    self_service::fill_tenant(client, &mut set.resources, &resources);
    let rate_count = |resource: &Resource| match resource {
        Resource::Tariff(tariff) => tariff.rates.len(),
        _ => 0,
    };
    let given: Vec<usize> = set.resources.iter().map(rate_count).collect();
    set.keep_omitted(|kind, name| resources.get(kind, name), version);
    let mut kept = Vec::new();
    for (resource, given) in set.resources.iter().zip(given) {
        if let Resource::Tariff(tariff) = resource
            && tariff.rates.len() > given
        {
            kept.push(tariff.clone());
        }
    }
    // A tenant's change of a tariff is refused before anything is stored.
    if kept.is_empty() || client.tenant.is_some() {
        return Ok(permit);
    }
    let copy_bytes =
        blocking::off_thread(move || kept.iter().map(import::memory_to_copy).sum()).await?;
    permit.extend(copy_bytes).await
}

/// Checks a set and commits it whole. It starts again if a concurrent change may have invalidated the checks.
pub(crate) async fn put_all(
    node: &NodeHandle,
    client: &Client,
    mut set: config::ResourceSet,
    dry_run: bool,
    condition: &Condition,
) -> Result<Json<Applications>, Problem> {
    set.resources = node.with_passwords_protected(set.resources);
    node.cluster().version_agreed().await;
    let given = set.resources.len();
    // A later attempt finds the handover done already, so its warnings are kept across attempts.
    let mut handover_warnings = BTreeSet::new();
    for attempt in 0..TRIES {
        set.resources.truncate(given);
        let (resources, version) = node
            .cluster()
            .read(|state| (state.resources().clone(), state.apply_version()));
        let keeps_stored = set.keep_omitted(|kind, name| resources.get(kind, name), version);
        let (mut before, known_mistakes) = check_allowed(client, &set, &resources, condition)?;
        let former = former_tenants(&before, &set.resources, &resources);
        let edited = audit::targets_edited_by(node, client, former).await?;
        let handover = trunk::hand_over(&mut set.resources, &resources, &edited);
        let changes_hands = handover.is_some();
        handover_warnings.extend(handover.into_iter().flatten());
        before.extend(
            set.resources
                .iter()
                .skip(given)
                .map(|new| resources.get(new.kind(), new.name()).map(Box::new)),
        );
        flows::check_owners(&set.resources, &resources)?;
        let mixed_currencies = crate::billing::currencies::check(&set.resources, &resources)?;
        // A tenant changes neither sources nor owners, and does not learn those of others.
        let conflicts = match &client.tenant {
            Some(tenant) => {
                check_targets(node, tenant, &before, &set.resources, &resources)?;
                Vec::new()
            }
            None => config::conflicts(&set.resources, &resources),
        };
        let mut stored = client.prepare_to_store(set.resources.clone(), &resources);
        let overwritten = record_authors(node, client, &mut stored, &before, &resources);
        check_overwritten(node, &overwritten, condition)?;
        let outcome = if dry_run {
            node.cluster().dry_run(stored)
        } else {
            // If the previous state matters, a concurrent change forces the checks to run again.
            let depends = condition.is_any()
                || client.tenant.is_some()
                || keeps_stored
                || changes_hands
                || condition.protects_tenant_changes
                // Only a warning depends on these, so they must not starve the request.
                || (attempt < TRIES_FOR_WARNINGS && tenant_changes::are_in(&before));
            let seen = depends.then_some(resources.version);
            let cluster = client.cluster_for(
                node,
                stored
                    .iter()
                    .filter_map(|new| access::owner(new, &resources)),
            );
            match await_large_commit(node, cluster.put_at(seen, stored))
                .await?
                .ok_or_else(fenced)?
            {
                Ok(outcome) => outcome,
                Err(Refused::Stale) => continue,
                Err(other) => return Err(Problem::conflict(other.to_string())),
            }
        };
        let applied = outcome.map_err(|error| refusal(error, client))?;
        if !dry_run {
            audit_changes(node, client, &applied, &before, &set.resources).await;
        }
        let reused_names = crate::billing::reused_name_warnings(node, &applied, &resources);
        let mut report = report(applied, &before, &set, dry_run);
        report.warnings.extend(known_mistakes);
        report.warnings.extend(conflicts);
        report.warnings.extend(mixed_currencies);
        report.warnings.extend(reused_names);
        report
            .warnings
            .extend(foreign_schedules(client, &set.resources, &resources));
        report.warnings.extend(handover_warnings);
        report.warnings.extend(overwritten);
        let effects = effect_warnings(node, client, resources, &set, dry_run).await;
        report.warnings.extend(effects);
        report.warnings.extend(set.kept_key_warnings(version));
        report
            .warnings
            .extend(crate::recordings::missing_storage_warning(
                node,
                &set.resources,
            ));
        return Ok(Json(report));
    }
    Err(busy())
}

/// The warnings about what a set does to calls. Unless this is a dry run, the cluster has the set already.
pub(super) async fn effect_warnings(
    node: &NodeHandle,
    client: &Client,
    before: Arc<Resources>,
    file: &config::ResourceSet,
    dry_run: bool,
) -> Vec<String> {
    let set = &file.resources[..];
    let after = if dry_run {
        let mut after = Resources::clone(&before);
        let set = set.to_vec();
        match blocking::run(move || after.apply(set).map(|_| after)).await {
            Ok(Ok(after)) => Arc::new(after),
            _ => return Vec::new(),
        }
    } else {
        node.cluster().read(|state| state.resources().clone())
    };
    let mut warnings = precedence::of_set(after.clone(), client, set).await;
    if client.tenant.is_none() {
        warnings.extend(super::rates::warnings(&before, after.clone(), file).await);
        warnings.extend(money_limits::of_change(node, &before, after.clone(), set).await);
    }
    warnings.extend(dead_ends::of_change(node, client, before, after, set).await);
    warnings
}

/// Warns of each route of a set that depends on the schedule of a tenant whose route it is not.
fn foreign_schedules(client: &Client, set: &[Resource], all: &Resources) -> Vec<String> {
    let owners = Owners::after(all, set);
    let mut warnings = Vec::new();
    for resource in set.iter().filter(|_| client.tenant.is_none()) {
        let Resource::Route(route) = resource else {
            continue;
        };
        for named in resource.references() {
            if named.kind == trunk::Kind::Schedule
                && let Some(tenant) = owners.of_named(named.kind, &named.name)
                && route.tenant.as_ref() != Some(tenant)
            {
                warnings.push(format!(
                    "route {}: tenant `{tenant}` can change the schedule {}, and with it the calls of others: use a \
                     schedule without a tenant",
                    route.name, named.name
                ));
            }
        }
    }
    warnings
}

/// The tenants from which a set takes a resource.
fn former_tenants(before: &[Stored], set: &[Resource], all: &Resources) -> BTreeSet<Name> {
    let after = Owners::after(all, set);
    before
        .iter()
        .zip(set)
        .filter_map(|(old, new)| {
            access::owner(old.as_deref()?, all).filter(|former| Some(*former) != after.of(new))
        })
        .cloned()
        .collect()
}

/// Refuses a set that overwrites changes of tenants, if its request protects them.
fn check_overwritten(
    node: &NodeHandle,
    overwritten: &[String],
    condition: &Condition,
) -> Result<(), Problem> {
    if !condition.protects_tenant_changes {
        return Ok(());
    }
    if !node
        .cluster()
        .read(|state| state.version().has_self_service())
    {
        return Err(Problem::upgrade_needed(
            "a node runs an older program, so the changes of tenants are not recorded: upgrade all nodes first",
        ));
    }
    if overwritten.is_empty() {
        return Ok(());
    }
    Err(Problem::conflict(format!(
        "{}\nnothing was changed: copy these values into the file (`banyan get KIND NAME -o toml`), or allow overwriting",
        overwritten[..overwritten.len().min(LISTED_MAX)].join("\n")
    )))
}

/// Records who has set the targets and keys of each resource, as far as every node can store that. Returns warnings about the
/// changes of tenants that are overwritten.
fn record_authors(
    node: &NodeHandle,
    client: &Client,
    set: &mut [Resource],
    before: &[Stored],
    all: &Resources,
) -> Vec<String> {
    let version = node.cluster().read(cluster::State::version);
    let is_by_tenant = client.tenant.is_some();
    let owners_before = Owners::after(all, &[]);
    let owners_after = Owners::after(all, set);
    for (new, old) in set.iter_mut().zip(before) {
        if version.restricts_targets() {
            new.record_authors(old.as_deref(), is_by_tenant);
        }
        if let Some(old) = old
            && version.has_flow_owners()
            && owners_before.of(old) == owners_after.of(new)
        {
            new.record_removed(old, is_by_tenant, all);
            if version.records_tenant_numbers() {
                new.record_tenant_numbers(old, is_by_tenant);
            }
        }
    }
    if !version.has_self_service() {
        return Vec::new();
    }
    tenant_changes::record(client, set, before, all)
}

/// Adds each resource that has changed to the audit log, with the keys that differ.
async fn audit_changes(
    node: &NodeHandle,
    client: &Client,
    applied: &[Applied],
    before: &[Stored],
    after: &[Resource],
) {
    let resources = node.cluster().read(|state| state.resources().clone());
    let mut changed = applied
        .iter()
        .zip(after)
        .filter(|(one, _)| one.change != Change::Unchanged);
    let mut first = Vec::new();
    for (one, new) in changed.by_ref().take(audit::AUDITED_MAX) {
        let owner = access::owner(new, &resources).cloned();
        first.push((one.kind.to_string(), one.name.clone(), owner));
    }
    let count = first.len() + changed.count();
    let keys = audit::changed_keys(changes(applied, before, after)).await;
    client
        .audit_with_keys(node, "put", &first, count, &keys)
        .await;
}

/// The old and the new form of each resource that has changed.
fn changes(
    applied: &[Applied],
    before: &[Stored],
    after: &[Resource],
) -> impl Iterator<Item = (Option<Resource>, Resource)> {
    let all = applied.iter().zip(before.iter().zip(after));
    all.filter(|(one, _)| one.change != Change::Unchanged)
        .map(|(_, (old, new))| (old.as_deref().cloned(), new.clone()))
}

/// The response to a set that the cluster has rejected.
pub(crate) fn refusal(error: ApplyError, client: &Client) -> Problem {
    match error {
        ApplyError::Dangling { .. } | ApplyError::TooLarge { .. } => {
            Problem::invalid_file(vec![error.to_string()])
        }
        // Do not reveal the owner of the username to a tenant.
        ApplyError::SharedUsername { username, .. }
        | ApplyError::TakenUsername { username, .. }
            if client.tenant.is_some() =>
        {
            Problem::conflict(format!("the username {username} is taken: choose another"))
        }
        ApplyError::NewKind { .. }
        | ApplyError::TooNew { .. }
        | ApplyError::TooLargeForOlder { .. } => Problem::upgrade_needed(error.to_string()),
        other => Problem::conflict(other.to_string()),
    }
}

pub(crate) fn report(
    applied: Vec<Applied>,
    before: &[Stored],
    set: &config::ResourceSet,
    dry_run: bool,
) -> Applications {
    let rows = applied.into_iter().zip(before.iter().zip(&set.resources));
    let results = rows.map(|(one, (old, new))| Application {
        kind: one.kind.word().to_owned(),
        name: one.name,
        change: one.change.word().to_owned(),
        differences: dry_run.then(|| differences(old.as_deref(), new)),
        warnings: None,
    });
    Applications {
        results: results.collect(),
        warnings: set.warnings.iter().map(ToString::to_string).collect(),
    }
}

fn differences(old: Option<&Resource>, new: &Resource) -> Vec<KeyChange> {
    // List no differences for a new resource: every key would be one.
    let changed = old
        .map(|old| config::diff(Some(old), new))
        .unwrap_or_default();
    changed
        .into_iter()
        .map(|one| KeyChange {
            key: one.key,
            old: one.old,
            new: one.new,
        })
        .collect()
}

/// The attempts that a concurrent change restarts only to keep the warnings exact.
const TRIES_FOR_WARNINGS: usize = 3;
