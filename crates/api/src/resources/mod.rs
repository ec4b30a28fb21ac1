//! Resources: what operators put into the cluster.

pub(crate) mod blocklists;
pub(crate) mod flows;
pub(crate) mod forms;
pub(crate) mod imports;
pub(crate) mod lists;
pub(crate) mod numbers;
pub(crate) mod prompts;
pub(crate) mod reserved;
pub(crate) mod routes;
pub(crate) mod sinks;
pub(crate) mod suspension;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Json, Response};
use cluster::{Refused, Usage};
use config::{Notation, Passwords, Severity, Source};
use node::NodeHandle;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use trunk::{
    Applied, ApplyError, Change, DeleteError, Kind, Name, Owners, Party, Resource, Resources, Scope,
};
use utoipa::ToSchema;

use crate::access::{self, Client};
use crate::http::etag::{self, Condition};
use crate::http::{Query, large};
use crate::problem::{Code, Problem};
use crate::resources::reserved::OwnAddresses;
use crate::uploads::{Turn, Upload};
use crate::view::{self, TenantView};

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

/// Query parameters for applying a file.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ApplyQuery {
    /// Report what would change, and change nothing
    #[serde(default)]
    dry_run: bool,
}

/// The results of applying resources.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Applications {
    results: Vec<Application>,
    /// Warnings about likely mistakes, with their locations
    pub(crate) warnings: Vec<String>,
}

/// The result for one resource.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Application {
    kind: String,
    name: String,
    /// created, changed, unchanged or deleted
    change: String,
    /// With `dry_run`
    #[serde(skip_serializing_if = "Option::is_none")]
    differences: Option<Vec<KeyChange>>,
    /// Of a deletion: what still refers to the resource
    #[serde(skip_serializing_if = "Option::is_none")]
    warnings: Option<Vec<String>>,
}

/// A key that would have another value.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct KeyChange {
    key: String,
    old: Option<String>,
    new: Option<String>,
}

/// GET /v1/{kind}/{name}.
pub(crate) async fn get(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path((kind, name)): Path<(String, String)>,
    Query(view): Query<ResourceQuery>,
) -> Result<Response, Problem> {
    if kind == "profiles" {
        let found = config::profile_to_json(&name);
        let found =
            found.ok_or_else(|| Problem::not_found(format!("no profile is called {name}")))?;
        return Ok(Json(found).into_response());
    }
    let kind = parse(&kind)?;
    let resources = node.cluster().read(|state| state.resources().clone());
    let found = resources
        .get(kind, &name)
        .filter(|resource| client.sees_resource(resource, &resources));
    let found = found.map(|resource| client.shown(resource));
    let resource =
        found.ok_or_else(|| Problem::not_found(format!("no {kind} is called {name}")))?;
    if let (Resource::Tariff(tariff), Some("csv")) = (&resource, view.format.as_deref()) {
        return Ok(crate::resources::lists::deck(tariff));
    }
    let tag = [(header::ETAG, etag::of(&resource))];
    let is_toml = view.format.as_deref() == Some("toml");
    if is_toml || !(view.describe || view.brief) || kind == Kind::Tariff {
        return Ok((tag, crate::resources::lists::one(resource, is_toml)).into_response());
    }
    let print = if view.brief {
        config::resource_to_brief_json
    } else {
        config::resource_to_json
    };
    let mut value = print(&resource);
    if view.describe
        && let Some(object) = value.as_object_mut()
    {
        // Its failures are read from files.
        let view = TenantView::of(&node, &client);
        let facts =
            crate::http::blocking::run(move || facts(&node, &resource, view.as_ref())).await;
        for (key, fact) in facts.unwrap_or_default() {
            object.insert(key.to_owned(), fact);
        }
    }
    Ok((tag, Json(value)).into_response())
}

/// A resource's status: calls and rates in use, and recent failures.
fn facts(
    node: &NodeHandle,
    resource: &Resource,
    view: Option<&TenantView>,
) -> Vec<(&'static str, Value)> {
    let (scope, trunk) = match resource {
        Resource::Trunk(trunk) => (Scope::Trunk(trunk.name.clone()), Some(trunk.name.clone())),
        Resource::Gateway(gateway) => (Scope::Gateway(gateway.name.clone()), None),
        Resource::Number(trunk::Number {
            trunk: Some(trunk), ..
        }) => (Scope::Trunk(trunk.clone()), Some(trunk.clone())),
        Resource::Sink(sink) => return crate::resources::sinks::facts(node, sink),
        Resource::Tenant(tenant) => {
            return crate::billing::balances::of(node, &tenant.name)
                .map(|balance| ("balance", json!(balance)))
                .into_iter()
                .collect();
        }
        _ => return Vec::new(),
    };
    let (usage, live) = node
        .cluster()
        .read(|state| (state.usage(&scope), state.live()));
    let has = |party: &Party| party.scope() == scope;
    let calls = live
        .iter()
        .map(cluster::LiveCall::parties)
        .filter(|(caller, callee)| has(caller) || callee.is_some_and(has))
        .count();
    let Usage {
        concurrent,
        paid_legs,
        second,
        minute,
        hour,
        day,
        week,
    } = usage;
    let mut facts = Vec::new();
    match resource {
        Resource::Trunk(trunk) => facts.push((
            "registrations",
            crate::trunks::registrations::of(node, trunk),
        )),
        Resource::Gateway(gateway) => facts.push((
            "registrations",
            crate::trunks::registrations::with(node, gateway),
        )),
        _ => {}
    }
    facts.push((
        "health",
        node.cluster()
            .read(|state| crate::trunks::health::of(state, resource)),
    ));
    facts.push((
        "in_use",
        json!({
            "calls": calls, "slots": concurrent, "paid_legs": paid_legs,
            "second": second, "minute": minute, "hour": hour, "day": day, "week": week,
        }),
    ));
    if let Scope::Gateway(name) = &scope {
        facts.push((
            "last_hour",
            json!(
                node.cluster()
                    .read(|state| crate::trunks::quality::of(state, name))
            ),
        ));
        facts.push((
            "recent_failures",
            crate::trunks::quality::recent_failures(node, name, view),
        ));
        return facts;
    }
    let filter = cluster::CdrFilter {
        trunk: trunk.map(|name| name.to_string()),
        limit: Some(200),
        ..cluster::CdrFilter::default()
    };
    let records = view::latest_records(node, filter, view);
    let failed = records
        .iter()
        .rev()
        .filter(|cdr| cdr["answered_at"].is_null());
    let row = |cdr: &Value| json!({"ended_at": cdr["ended_at"], "to": cdr["to"], "sip_status": cdr["sip_status"], "reason": cdr["reason"]});
    facts.push(("recent_failures", failed.take(5).map(row).collect()));
    facts
}

/// PUT /v1/{kind}/{name}.
pub(crate) async fn put(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path((kind, name)): Path<(String, String)>,
    Query(apply): Query<ApplyQuery>,
    Extension(upload): Extension<Upload>,
    headers: HeaderMap,
    body: String,
) -> Result<Response, Problem> {
    let kind = parse(&kind)?;
    let turn = upload.turn_up_to(MEMORY_PER_BYTE_MAX * body.len()).await;
    let mut set = read(&turn, notation(&headers), Some(kind), body)
        .await
        .map_err(Problem::of_one_resource)?;
    match set.resources.as_slice() {
        [one] if one.kind() == kind && (kind.is_single() || one.name() == name) => {}
        _ => {
            return Err(Problem::bad(format!(
                "the body must be the {kind} {name} and nothing else"
            )));
        }
    }
    let _turn = keep_omitted(&node, &client, &mut set, turn).await?;
    let tag = match set.resources.first().cloned() {
        Some(tariff @ Resource::Tariff(_)) => {
            Some(large::off_thread(move || etag::of(&tariff)).await?)
        }
        other => other.as_ref().map(etag::of),
    };
    let condition = Condition::read(&headers);
    let done = put_all(&node, &client, set, apply.dry_run, &condition).await;
    let mut done = done.map_err(Problem::of_one_resource)?.into_response();
    if !apply.dry_run
        && let Some(tag) = tag
    {
        done.headers_mut().insert(header::ETAG, tag);
    }
    Ok(done)
}

/// A bare resource in JSON becomes a file with one resource in it.
fn wrap(turn: &Turn, kind: Kind, body: String) -> Result<String, Problem> {
    turn.reserve(KEYS_MEMORY_PER_BYTE * body.len())
        .map_err(Problem::too_large)?;
    let is_file = match serde_json::from_str::<BTreeMap<String, IgnoredAny>>(&body) {
        Ok(keys) => keys.contains_key(&kind.to_string()),
        Err(error) if error.is_data() => false,
        Err(error) => {
            return Err(Problem::new(
                Code::MalformedBody,
                format!("the body is not JSON: {error}"),
            ));
        }
    };
    Ok(match (is_file, kind.is_single()) {
        (true, _) => body,
        (false, true) => format!("{{\"{kind}\":{body}}}"),
        (false, false) => format!("{{\"{kind}\":[{body}]}}"),
    })
}

/// DELETE /v1/{kind}/{name}.
pub(crate) async fn delete(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path((kind, name)): Path<(String, String)>,
    headers: HeaderMap,
) -> Result<Json<Application>, Problem> {
    let kind = parse(&kind)?;
    let condition = Condition::read(&headers);
    for _ in 0..TRIES {
        let resources = node.cluster().read(|state| state.resources().clone());
        let old = resources.get(kind, &name);
        condition.check(old.as_ref(), kind, &name)?;
        flows::check_unnamed(kind, &name, &resources)?;
        let tenant = old
            .as_ref()
            .and_then(|old| access::owner(old, &resources))
            .cloned();
        let order = async {
            match condition.is_any() {
                true => {
                    node.cluster()
                        .delete_at(resources.version, kind, name.clone())
                        .await
                }
                false => node.cluster().delete(kind, name.clone()).await.map(Ok),
            }
        };
        let outcome = match decided(order).await?.ok_or_else(fenced)? {
            Err(Refused::Stale) => continue,
            Err(other) => return Err(Problem::conflict(other.to_string())),
            Ok(outcome) => outcome,
        };
        return match outcome {
            Ok(()) => {
                client
                    .note(&node, "deleted", &kind.to_string(), &name, tenant.as_ref())
                    .await;
                let kind = kind.to_string();
                let change = "deleted".to_owned();
                let warnings = match &old {
                    Some(Resource::Number(number)) => config::stale_caller_ids(number, &resources),
                    _ => Vec::new(),
                };
                let warnings = Some(warnings).filter(|warnings| !warnings.is_empty());
                Ok(Json(Application {
                    kind,
                    name,
                    change,
                    differences: None,
                    warnings,
                }))
            }
            Err(error @ DeleteError::Unknown { .. }) => Err(Problem::not_found(error.to_string())),
            Err(error) => Err(Problem::conflict(error.to_string())),
        };
    }
    Err(busy())
}

/// POST /v1/apply.
pub(crate) async fn apply(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Query(apply): Query<ApplyQuery>,
    Extension(upload): Extension<Upload>,
    headers: HeaderMap,
    body: String,
) -> Result<Json<Applications>, Problem> {
    let turn = upload.turn_up_to(MEMORY_PER_BYTE_MAX * body.len()).await;
    let mut set = read(&turn, notation(&headers), None, body).await?;
    let _turn = keep_omitted(&node, &client, &mut set, turn).await?;
    put_all(
        &node,
        &client,
        set,
        apply.dry_run,
        &Condition::read(&headers).only_absence(),
    )
    .await
}

/// Fills in the keys that keep their stored values. Kept rates are stored again, so the turn must cover them.
async fn keep_omitted(
    node: &NodeHandle,
    client: &Client,
    set: &mut config::ResourceSet,
    turn: Arc<Turn>,
) -> Result<Arc<Turn>, Problem> {
    let (resources, version) = node
        .cluster()
        .read(|state| (state.resources().clone(), state.apply_version()));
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
        return Ok(turn);
    }
    turn.extend(large::off_thread(move || kept.iter().map(import::memory_to_copy).sum()).await?)
        .await
}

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
    // A second try finds the set cleaned already.
    let mut handover_warnings = BTreeSet::new();
    for _ in 0..TRIES {
        set.resources.truncate(given);
        let (resources, version) = node
            .cluster()
            .read(|state| (state.resources().clone(), state.apply_version()));
        let keeps_stored = set.keep_omitted(|kind, name| resources.get(kind, name), version);
        let (mut before, known_mistakes) = check_allowed(client, &set, &resources, condition)?;
        let handover = trunk::hand_over(&mut set.resources, &resources);
        let changes_hands = handover.is_some();
        handover_warnings.extend(handover.into_iter().flatten());
        before.extend(
            set.resources
                .iter()
                .skip(given)
                .map(|new| resources.get(new.kind(), new.name())),
        );
        flows::check_owners(&set.resources, &resources)?;
        let mixed_currencies = crate::billing::currencies::check(&set.resources, &resources)?;
        // A tenant changes neither sources nor owners, and does not learn those of others.
        let conflicts = match client.tenant {
            Some(_) => {
                check_targets(node, &before, &set.resources, &resources).map(|()| Vec::new())?
            }
            None => config::conflicts(&set.resources, &resources),
        };
        let mut stored = client.stored(set.resources.clone(), &resources);
        record_authors(node, client, &mut stored, &before, &resources);
        let outcome = if dry_run {
            node.cluster().rehearse(stored)
        } else {
            // If the previous state matters, a concurrent change forces the checks to run again.
            let depends =
                condition.is_any() || client.tenant.is_some() || keeps_stored || changes_hands;
            let seen = depends.then_some(resources.version);
            match large::decided(node, node.cluster().put_at(seen, stored))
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
            let resources = node.cluster().read(|state| state.resources().clone());
            let changed = applied
                .iter()
                .zip(&set.resources)
                .filter(|(one, _)| one.change != Change::Unchanged);
            let changed = changed.map(|(one, new)| {
                (
                    one.kind.to_string(),
                    one.name.clone(),
                    access::owner(new, &resources).cloned(),
                )
            });
            let changed: Vec<_> = changed.collect();
            let keys =
                crate::access::audit::changed_keys(changes(&applied, &before, &set.resources))
                    .await;
            client.audit_with_keys(node, "put", &changed, &keys).await;
        }
        let mut report = report(&applied, &before, &set, dry_run);
        report.warnings.extend(known_mistakes);
        report.warnings.extend(conflicts);
        report.warnings.extend(mixed_currencies);
        report.warnings.extend(crate::billing::reused_name_warnings(
            node, &applied, &resources,
        ));
        report.warnings.extend(handover_warnings);
        report
            .warnings
            .extend(flows::missing_prompts(node, &set.resources).await);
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

/// Records who has set the targets of each resource, as far as every node can store that.
fn record_authors(
    node: &NodeHandle,
    client: &Client,
    set: &mut [Resource],
    before: &[Option<Resource>],
    all: &Resources,
) {
    let version = node.cluster().read(cluster::State::version);
    let is_by_tenant = client.tenant.is_some();
    let owners_before = Owners::after(all, &[]);
    let owners_after = Owners::after(all, set);
    for (new, old) in set.iter_mut().zip(before) {
        if version.restricts_targets() {
            new.record_authors(old.as_ref(), is_by_tenant);
        }
        if let Some(old) = old
            && version.has_flow_owners()
            && owners_before.of(old) == owners_after.of(new)
        {
            new.record_removed(old, is_by_tenant, all);
        }
    }
}

/// The old and the new form of each resource that has changed.
fn changes(
    applied: &[Applied],
    before: &[Option<Resource>],
    after: &[Resource],
) -> impl Iterator<Item = (Option<Resource>, Resource)> {
    let all = applied.iter().zip(before.iter().zip(after));
    all.filter(|(one, _)| one.change != Change::Unchanged)
        .map(|(_, (old, new))| (old.clone(), new.clone()))
}

/// Checks that the client may apply these resources, and returns their previous versions. With them come warnings
/// about the mistakes that a flow has already.
fn check_allowed(
    client: &Client,
    set: &config::ResourceSet,
    resources: &Resources,
    condition: &Condition,
) -> Result<(Vec<Option<Resource>>, Vec<String>), Problem> {
    let before: Vec<Option<Resource>> = set
        .resources
        .iter()
        .map(|new| {
            resources
                .get(new.kind(), new.name())
                .map(|old| client.shown(old))
        })
        .collect();
    let pairs = || before.iter().map(Option::as_ref).zip(&set.resources);
    let forbidden: Vec<String> = pairs()
        .filter_map(|(old, new)| client.refused(old, new, resources))
        .take(LISTED_MAX)
        .collect();
    if !forbidden.is_empty() {
        return Err(Problem::forbidden(forbidden.join("\n")));
    }
    for (old, new) in pairs() {
        condition.check(old, new.kind(), new.name())?;
    }
    let (in_steps, known): (Vec<_>, Vec<_>) = flows::mistakes(client, set, resources)
        .into_iter()
        .partition(|mistake| mistake.severity == Severity::Error);
    let mut errors = set.unresolved(|kind, name| resources.contains(kind, name));
    errors.extend(in_steps);
    if !errors.is_empty() {
        return Err(Problem::resources(&errors));
    }
    let known = known.iter().map(ToString::to_string).collect();
    let refused = refused_names(&set.resources, resources);
    if refused.is_empty() {
        Ok((before, known))
    } else {
        Err(Problem::file(refused))
    }
}

/// Refuses a tenant's targets at addresses that it may not name.
fn check_targets(
    node: &NodeHandle,
    before: &[Option<Resource>],
    set: &[Resource],
    all: &Resources,
) -> Result<(), Problem> {
    let own = OwnAddresses::of(node);
    let mut refused = Vec::new();
    for (old, new) in before.iter().zip(set) {
        match (old, new) {
            (Some(Resource::Flow(old)), Resource::Flow(new)) => {
                refused.extend(flows::refused(node, old, new, all, &own))
            }
            (Some(old), new) => refused.extend(
                reserved::refused(node, old, new, all, &own)
                    .or_else(|| reserved::refused_service(node, old, new, all, &own)),
            ),
            (None, _) => {}
        }
    }
    if refused.is_empty() {
        Ok(())
    } else {
        Err(Problem::forbidden(refused.join("\n")))
    }
}

pub(crate) fn refusal(error: ApplyError, client: &Client) -> Problem {
    match error {
        ApplyError::Dangling { .. } | ApplyError::TooLarge { .. } => {
            Problem::file(vec![error.to_string()])
        }
        // Do not reveal the owner of the username to a tenant.
        ApplyError::SharedUsername { username, .. } if client.tenant.is_some() => {
            Problem::conflict(format!("the username {username} is taken: choose another"))
        }
        ApplyError::NewKind { .. }
        | ApplyError::TooNew { .. }
        | ApplyError::TooLargeForOlder { .. } => Problem::upgrade_needed(error.to_string()),
        other => Problem::conflict(other.to_string()),
    }
}

pub(crate) fn report(
    applied: &[Applied],
    before: &[Option<Resource>],
    set: &config::ResourceSet,
    dry_run: bool,
) -> Applications {
    let rows = applied.iter().zip(before.iter().zip(&set.resources));
    let results = rows.map(|(one, (old, new))| Application {
        kind: one.kind.to_string(),
        name: one.name.clone(),
        change: one.change.to_string(),
        differences: dry_run.then(|| differences(old.as_ref(), new)),
        warnings: None,
    });
    Applications {
        results: results.collect(),
        warnings: set.warnings.iter().map(ToString::to_string).collect(),
    }
}

/// Stored names that numbers can't have by the rules of a trunk which is in the cluster already; those of the set itself were
/// looked at when it was read.
fn refused_names(set: &[Resource], resources: &Resources) -> Vec<String> {
    let in_set: BTreeSet<&Name> = set
        .iter()
        .filter_map(|resource| match resource {
            Resource::Trunk(trunk) => Some(&trunk.name),
            _ => None,
        })
        .collect();
    let refused = set.iter().filter_map(|resource| match resource {
        Resource::Number(number)
            if number
                .trunk
                .as_ref()
                .is_some_and(|trunk| !in_set.contains(trunk)) =>
        {
            let kind = number.stored_name_conflict(resources.trunk_of(number)?)?;
            Some(format!(
                "number {}: no name can be stored for {kind}; leave cnam out",
                number.e164
            ))
        }
        _ => None,
    });
    refused.collect()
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

/// Reads a file; with `bare`, it may be one resource of that kind in JSON.
pub(crate) async fn read(
    turn: &Arc<Turn>,
    notation: Notation,
    bare: Option<Kind>,
    body: String,
) -> Result<config::ResourceSet, Problem> {
    let read = move |turn: &Turn| {
        let (path, text) = match (notation, bare) {
            (Notation::Json, Some(kind)) => ("body.json", wrap(turn, kind, body)?),
            (Notation::Json, None) => ("body.json", body),
            (Notation::Toml, _) => ("body.toml", body),
        };
        let sources = [Source {
            path: path.to_owned(),
            text,
        }];
        config::read_resources_within(&sources, notation, &Passwords::Refuse, &|bytes| {
            turn.reserve(bytes)
        })
        .map_err(|problems| Problem::resources(&problems))
    };
    turn.run(read).await?
}

fn notation(headers: &HeaderMap) -> Notation {
    let kind = headers
        .get(header::CONTENT_TYPE)
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default();
    if kind.contains("json") {
        Notation::Json
    } else {
        Notation::Toml
    }
}

pub(crate) fn parse(kind: &str) -> Result<Kind, Problem> {
    let found = Kind::parse(kind).filter(|found| found.plural() == kind);
    found.ok_or_else(|| Problem::not_found(format!("there is no kind {kind}")))
}

/// Awaits the cluster's decision, with a timeout.
pub(crate) async fn decided<T>(order: impl Future<Output = T>) -> Result<T, Problem> {
    tokio::time::timeout(DECIDED_MAX, order)
        .await
        .map_err(|_| undecided())
}

pub(crate) fn undecided() -> Problem {
    Problem::new(
        Code::Undecided,
        "no majority of the voters can be reached, so nothing is decided; the request may still take effect when a majority is back",
    )
}

pub(crate) fn fenced() -> Problem {
    Problem::unavailable(
        "another process runs as this node, or this node was removed from the cluster",
    )
}

pub(crate) fn busy() -> Problem {
    Problem::unavailable(
        "concurrent changes of resources keep interfering, and nothing was changed: try again",
    )
}

/// The memory that a byte of a resource file takes at worst, as in a list of trunks that have only names.
pub(crate) const MEMORY_PER_BYTE_MAX: usize = 2 << 10;
/// The same for only the keys of a JSON object.
pub(crate) const KEYS_MEMORY_PER_BYTE: usize = 8;
/// The most refused resources that an error names.
const LISTED_MAX: usize = 100;
pub(crate) const DECIDED_MAX: Duration = Duration::from_secs(10);
/// The maximum number of attempts at a change that conflicts with concurrent changes.
pub(crate) const TRIES: usize = 50;
