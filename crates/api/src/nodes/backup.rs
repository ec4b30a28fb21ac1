//! The replicated state as a file, and back into an empty cluster.

use axum::Extension;
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::response::{IntoResponse, Json, Response};
use cluster::{Restore, SnapshotError};
use machine::museum::planted;
use node::NodeHandle;
use serde_json::{Value, json};
use trunk::{Kind, Word};

use crate::access::Client;
use crate::billing::statement::saved_usage;
use crate::billing::usage::Queries;
use crate::commit::{await_large_commit, fenced};
use crate::problem::Problem;
use crate::uploads::Upload;

/// GET /v1/backup.
pub(crate) async fn backup(
    State(node): State<NodeHandle>,
    Extension(queries): Extension<Queries>,
) -> Response {
    let (state, usage) = saved_usage::for_backup(&node, &queries).await;
    let since = usage.as_ref().map_or_else(
        || "none".to_owned(),
        |usage| usage.extent.since.to_rfc3339(),
    );
    let chunks = state.into_backup(Some(node.domain()), usage);
    let chunks = futures::stream::unfold(chunks, |mut chunks| async move {
        // Other requests are served between two chunks.
        tokio::task::yield_now().await;
        Some((Ok::<_, std::convert::Infallible>(chunks.next()?), chunks))
    });
    let headers = [
        ("content-type", "application/octet-stream"),
        ("banyan-usage-since", since.as_str()),
    ];
    (headers, Body::from_stream(chunks)).into_response()
}

/// POST /v1/restore.
pub(crate) async fn restore(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Extension(upload): Extension<Upload>,
    Extension(queries): Extension<Queries>,
    body: Bytes,
) -> Result<Json<Value>, Problem> {
    let permit = upload.permit_up_to(usize::MAX).await;
    let mut backup = permit.run(move |_| read(&body, &upload)).await??;
    node.cluster().version_agreed().await;
    if !node.cluster().read(|state| state.version().has_stages()) {
        return Err(Problem::upgrade_needed(
            "a node runs an older program, which can't restore this way: upgrade all nodes first",
        ));
    }
    if let Some(tenant) = backup.resources().later_tenant()
        && !node
            .cluster()
            .read(|state| state.version().separates_tenants())
    {
        return Err(Problem::upgrade_needed(format!(
            "a node runs an older program, which can't keep {tenant} apart from the first tenant of its name: upgrade all nodes first"
        )));
    }
    check_statements(&node, &backup)?;
    if let Some(usage) = backup.usage_mut() {
        saved_usage::prepare_restore(&node, &queries, usage).await?;
    }
    let resources: usize = Kind::ALL
        .iter()
        .map(|kind| backup.resources().count(*kind))
        .sum();

    let mut done = json!({ "resources": resources, "registrations": backup.registrations() });
    let unreadable = node.check_passwords(backup.resources()).unreadable;
    if !unreadable.is_empty() {
        done["unreadable_passwords"] = unreadable.into();
    }
    if let Some(domain) = backup.domain().filter(|domain| *domain != node.domain()) {
        let trunks = backup
            .resources()
            .trunks
            .values()
            .filter(|trunk| !trunk.accounts.is_empty())
            .count();
        if trunks > 0 {
            done["backup_domain"] = domain.into();
            done["trunks_with_passwords"] = trunks.into();
        }
    }
    if planted("only-resources-restored") {
        let resources = Kind::ALL
            .iter()
            .flat_map(|kind| backup.resources().all(*kind))
            .collect();
        node.cluster().put(resources).await;
        return Ok(Json(done));
    }
    match await_large_commit(&node, node.cluster().restore(backup)).await? {
        Some(Ok(())) => {
            client
                .audit(&node, "restored", "cluster", "backup", None)
                .await;
            Ok(Json(done))
        }
        Some(Err(refused)) => Err(Problem::conflict(refused.to_string())),
        None => Err(fenced()),
    }
}

/// Refuses a backup whose statements or former rates this cluster can't take unchanged.
fn check_statements(node: &NodeHandle, backup: &Restore) -> Result<(), Problem> {
    let (version, own) = node
        .cluster()
        .read(|state| (state.version(), state.statements().clone()));
    let has_history = backup
        .resources()
        .tariffs
        .values()
        .any(|tariff| tariff.imports.is_some());
    if (has_history || backup.statements().last_number() > 0) && !version.closes_months() {
        return Err(Problem::upgrade_needed(
            "a node runs an older program, which can't store the backup's statements or former rates: upgrade all nodes first",
        ));
    }
    if own.conflicts_with(backup.statements()) {
        return Err(Problem::conflict(
            "this cluster has closed other statements under the backup's numbers or months: start it with empty data_dirs",
        ));
    }
    Ok(())
}

/// Reads a backup within half of the free memory, since the cluster builds a second copy. It has no fixed budget: a backup
/// can't be sent in parts.
fn read(body: &[u8], upload: &Upload) -> Result<Restore, Problem> {
    let free = upload.free_memory();
    let mut sections = 0_usize;
    let mut has_memory = || {
        sections += 1;
        !sections.is_multiple_of(SECTIONS_PER_CHECK) || upload.free_memory() > free / 2
    };
    Restore::read_while(body, &mut has_memory).map_err(|error| match error {
        SnapshotError::Memory => Problem::too_large(format!(
            "restoring this backup needs more than the {} MiB of memory that this node has free: give it more",
            free >> 20
        )),
        _ => Problem::bad_request(format!("cannot restore this backup: {error}")),
    })
}

const SECTIONS_PER_CHECK: usize = 256;
