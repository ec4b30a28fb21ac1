//! POST /v1/import/rates.

use std::sync::Arc;

use axum::Extension;
use axum::body::Bytes;
use axum::extract::{RawQuery, State};
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Json, Response};
use cluster::Refused;
use import::{RateChanges, RateOptions, Reading, Target};
use machine::WallTime;
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use trunk::declare::Declared as _;
use trunk::{Change, Name, Resource, Tariff};
use utoipa::ToSchema;

use super::progress::Progress;
use super::{ANY_SIZE, Refusal};
use crate::access::Client;
use crate::billing::currencies;
use crate::commit::{await_large_commit, fenced};
use crate::http::Query;
use crate::problem::Problem;
use crate::resources::apply::{effect_warnings, refusal};
use crate::uploads::{FilePermit, Upload};

/// The result of importing a rate deck.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct RateImport {
    pub tariff: String,
    /// created, changed or unchanged
    pub change: String,
    /// Whether nothing was stored
    pub dry_run: bool,
    pub file: Reading,
    pub summary: RateChanges,
}

pub(crate) async fn post(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Query(mut options): Query<RateOptions>,
    RawQuery(query): RawQuery,
    Extension(upload): Extension<Upload>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    Name::new(&options.tariff).map_err(|why| {
        Problem::parameter("tariff", format!("`tariff` must name a tariff: {why}"))
    })?;
    // Nodes of earlier releases accept this too, and would refuse a parameter `replace`.
    options.replace = query.is_some_and(|query| query.split('&').any(|pair| pair == "amend=false"));
    let progress = Progress::new();
    let work = run(
        node,
        client,
        Arc::new(options),
        upload,
        body,
        progress.clone(),
    );
    Ok(progress
        .respond(&headers, async { work.await.map(Json).into_response() })
        .await)
}

async fn run(
    node: NodeHandle,
    client: Client,
    options: Arc<RateOptions>,
    upload: Upload,
    body: Bytes,
    progress: Progress,
) -> Result<RateImport, Refusal> {
    let permit = upload.permit_up_to(ANY_SIZE).await;
    let stored = node.cluster().read(|state| {
        state
            .resources()
            .tariffs
            .get(options.tariff.as_str())
            .cloned()
    });
    let schedules: Vec<Name> = node.cluster().read(|state| {
        let all = state.resources().schedules.values();
        all.filter(|schedule| schedule.tenant.is_none())
            .map(|schedule| schedule.name.clone())
            .collect()
    });
    let (mut deck, reading) = read(
        &permit,
        stored,
        schedules,
        node.wall(),
        options.clone(),
        body,
        progress.clone(),
    )
    .await?;
    node.cluster().version_agreed().await;
    if !node
        .cluster()
        .read(|state| state.version().marks_imported_blocks())
    {
        deck.unmark_blocks();
    }
    let deck = Arc::new(deck);
    let mut merged_with: Option<Option<Arc<Tariff>>> = None;
    for _ in 0..TRIES {
        progress.begin("comparing");
        let resources = node.cluster().read(|state| state.resources().clone());
        let old = resources.tariffs.get(options.tariff.as_str()).cloned();
        // Changes of other resources do not hold an import up more than once.
        let is_same = merged_with
            .replace(old.clone())
            .is_some_and(|before| before == old);
        let seen = (!is_same).then_some(resources.version);
        let deck = deck.clone();
        let given = options.clone();
        let now = node.wall();
        let merged = permit
            .run(move |_| import::merge(old.as_deref(), &deck, &given, now))
            .await?;
        let (mut tariff, mut summary) = merged
            .map_err(|error| Refusal::Content(error.to_string(), Box::new(reading.clone())))?;
        summary.warnings.extend(drop_unstorable(&node, &mut tariff));
        let file = config::ResourceSet::of(vec![Resource::Tariff(tariff)]);
        let set = file.resources.clone();
        let outcome = if options.dry_run {
            let node = node.clone();
            permit.run(move |_| node.cluster().dry_run(set)).await?
        } else {
            progress.begin("storing");
            match await_large_commit(&node, node.cluster().put_at(seen, set))
                .await?
                .ok_or_else(fenced)?
            {
                Ok(outcome) => outcome,
                Err(Refused::Stale) => continue,
                Err(other) => return Err(Problem::conflict(other.to_string()).into()),
            }
        };
        let applied = outcome.map_err(|error| refusal(error, &client))?;
        let change = applied.first().map_or(Change::Unchanged, |one| one.change);
        if change != Change::Unchanged && !options.dry_run {
            client
                .audit(&node, "imported", "tariff", &options.tariff, None)
                .await;
        }
        // `apply` refuses a second currency beside a spending cap, but an import of it has always succeeded.
        summary
            .warnings
            .extend(currencies::warnings(&file.resources, &resources));
        let effects = effect_warnings(&node, &client, resources, &file, options.dry_run).await;
        summary.warnings.extend(effects);

        return Ok(RateImport {
            tariff: options.tariff.clone(),
            change: change.to_string(),
            dry_run: options.dry_run,
            file: reading,
            summary,
        });
    }
    Err(Problem::unavailable(
        "concurrent changes of this tariff keep interfering, and nothing was imported: try again",
    )
    .into())
}

/// Removes what the cluster's version can't store yet, and returns a warning about it.
fn drop_unstorable(node: &NodeHandle, tariff: &mut Tariff) -> Option<String> {
    let cluster = node.cluster();
    let version = cluster.read(|state| state.apply_version());
    let dropped = if tariff.key_newer_than(version).as_deref() == Some("imports") {
        tariff.imports = None;
        "options and former rates"
    } else if cluster.read(|state| state.version().keeps_amendment_options_and_copies()) {
        return None;
    } else {
        let imports = tariff.imports.as_mut()?;
        // The first import after the upgrade recognises a copy by its prices.
        imports.copies = None;
        imports.derived_prefixes = None;
        imports.amendment_options.take()?;
        "the options of an amendment"
    };
    Some(format!(
        "{dropped} are not kept until every node is upgraded"
    ))
}

/// Reads the deck, and reserves the memory to merge it with the stored tariff.
async fn read(
    permit: &Arc<FilePermit>,
    stored: Option<Arc<Tariff>>,
    schedules: Vec<Name>,
    now: WallTime,
    options: Arc<RateOptions>,
    body: Bytes,
    progress: Progress,
) -> Result<(import::Deck, Reading), Refusal> {
    progress.begin("unpacking");
    let read = move |permit: &FilePermit| {
        let mut reading = Reading::default();
        let report = |done, total| progress.rows(done, total);
        let reserve = |bytes| permit.reserve(bytes);
        let room = reserve(stored.as_deref().map_or(0, import::memory_to_copy));
        let target = Target {
            tariff: stored.as_deref(),
            now,
        };
        let outcome = room.and_then(|()| {
            import::read_deck(&body, &options, target, &mut reading, &report, &reserve)
                .map_err(|error| error.to_string())
        });
        for role in ["from:EEA", "surcharge:non-EEA", "surcharge:all"] {
            reading.offer_role(role);
        }
        for schedule in &schedules {
            reading.offer_role(&format!("during:{schedule}"));
        }
        match outcome.and_then(|deck| check_bands(&deck, &schedules).map(|()| deck)) {
            Ok(deck) => {
                Refusal::of_bad_rows(&reading, options.skip_bad_rows).map(|()| (deck, reading))
            }
            Err(why) => Err(Refusal::Content(why, Box::new(reading))),
        }
    };
    permit.run(read).await?
}

/// Fails unless each time band is one of the provider's schedules.
fn check_bands(deck: &import::Deck, schedules: &[Name]) -> Result<(), String> {
    let missing = deck.bands().iter().filter(|band| !schedules.contains(band));
    let missing: Vec<&str> = missing.map(Name::as_str).collect();
    if missing.is_empty() {
        return Ok(());
    }
    Err(format!(
        "there is no schedule for `{}`: apply a [[schedule]] with that `name`, the carrier's `time_zone` and `hours`, and no tenant",
        missing.join("` and `")
    ))
}

const TRIES: usize = 5;
