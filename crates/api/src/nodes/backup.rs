//! The replicated state as a file, and back into an empty cluster.

use axum::Extension;
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::response::{IntoResponse, Json, Response};
use cluster::{Restore, SavedDeed, SecondFactor, SeqGap, Sequence, SnapshotError};
use machine::museum::planted;
use node::NodeHandle;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use trunk::{Kind, Word};
use utoipa::ToSchema;

use crate::access::Client;
use crate::billing::statement::saved_usage;
use crate::billing::usage::Queries;
use crate::commit::{await_large_commit, fenced};
use crate::http::{Query, blocking};
use crate::problem::Problem;
use crate::uploads::Upload;

/// Where `seq` continues.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RestoreQuery {
    /// Continue `seq` without a gap: the old cluster has had no call and no change since the backup
    no_gap: Option<bool>,
    /// Continue `seq` above this number at least
    seq_after: Option<u64>,
    /// Restore which agents are logged in, and which members are paused
    presence: Option<bool>,
}

/// Values of `seq` that no line of this cluster has.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct SkippedRow {
    /// cdrs, alerts or audit
    pub of: String,
    /// The first
    pub from: u64,
    /// The last
    pub to: u64,
}

/// What a restore has done.
#[derive(Default, Serialize, Deserialize)]
pub struct Restored {
    pub resources: usize,
    pub registrations: usize,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unreadable_passwords: Vec<String>,
    /// The users whose authenticator apps don't work under this cluster's key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unreadable_second_factors: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup_domain: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trunks_with_passwords: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seq_warning: Option<String>,
    pub skipped_seq: Vec<SkippedRow>,
    /// The members that were logged in or paused, and are not any more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub presences_reset: Option<usize>,
}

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
    let (entries, is_whole) = audit_log(&node).await;
    let is_whole = is_whole && state.version().skips_seq();
    let chunks = state.into_backup(Some(node.domain()), usage, entries);
    let chunks = futures::stream::unfold(chunks, |mut chunks| async move {
        // Other requests are served between two chunks.
        tokio::task::yield_now().await;
        Some((Ok::<_, std::convert::Infallible>(chunks.next()?), chunks))
    });
    let headers = [
        ("content-type", "application/octet-stream"),
        ("banyan-usage-since", since.as_str()),
        (
            "banyan-audit-log",
            if is_whole { "whole" } else { "partial" },
        ),
    ];
    (headers, Body::from_stream(chunks)).into_response()
}

/// POST /v1/restore.
pub(crate) async fn restore(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Extension(upload): Extension<Upload>,
    Extension(queries): Extension<Queries>,
    Query(query): Query<RestoreQuery>,
    body: Bytes,
) -> Result<Json<Value>, Problem> {
    if query.seq_after > Some(SeqGap::AT_LEAST_MAX) {
        let message = format!("seq_after: at most {}", SeqGap::AT_LEAST_MAX);
        return Err(Problem::parameter("seq_after", message));
    }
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
    check_second_factors(&node, &backup)?;
    check_statements(&node, &backup)?;
    if let Some(usage) = backup.usage_mut() {
        saved_usage::prepare_restore(&node, &queries, usage).await?;
    }
    let resources: usize = Kind::ALL
        .iter()
        .map(|kind| backup.resources().count(*kind))
        .sum();

    let mut done = Restored {
        resources,
        registrations: backup.registrations(),
        unreadable_passwords: node.check_passwords(backup.resources()).unreadable,
        unreadable_second_factors: unreadable_second_factors(&node, &backup),
        ..Restored::default()
    };
    if let Some(domain) = backup.domain().filter(|domain| *domain != node.domain()) {
        let trunks = backup
            .resources()
            .trunks
            .values()
            .filter(|trunk| {
                let mut members = backup.resources().members_of(Kind::Trunk, &trunk.name);
                !trunk.accounts.is_empty() || members.any(|member| member.account.is_some())
            })
            .count();
        if trunks > 0 {
            done.backup_domain = Some(domain.to_owned());
            done.trunks_with_passwords = Some(trunks);
        }
    }
    if query.presence != Some(true) {
        done.presences_reset = Some(backup.forget_presence()).filter(|count| *count > 0);
    }
    done.seq_warning = continue_numbers(&node, &mut backup, &query).await;
    if planted("only-resources-restored") {
        let resources = Kind::ALL
            .iter()
            .flat_map(|kind| backup.resources().all(*kind))
            .collect();
        node.cluster().put(resources).await;
        return Ok(Json(json!(done)));
    }
    match await_large_commit(&node, node.cluster().restore(backup)).await? {
        Some(Ok(())) => {
            done.skipped_seq = node.cluster().read(skipped_rows);
            client
                .audit(&node, "restored", "cluster", "backup", None)
                .await;
            Ok(Json(json!(done)))
        }
        Some(Err(refused)) => Err(Problem::conflict(refused.to_string())),
        None => Err(fenced()),
    }
}

/// The values of `seq` that restores have skipped.
pub(super) fn skipped_rows(state: &cluster::State) -> Vec<SkippedRow> {
    let mut rows = Vec::new();
    for sequence in Sequence::ALL {
        let of = match sequence {
            Sequence::Cdrs => "cdrs",
            Sequence::Alerts => "alerts",
            Sequence::Audit => "audit",
        };
        for &(from, to) in state.skipped(sequence).spans() {
            let of = of.to_owned();
            rows.push(SkippedRow { of, from, to });
        }
    }
    rows
}

/// The newest entries of the audit log, and whether those are all. An unreadable file must not prevent a backup.
async fn audit_log(node: &NodeHandle) -> (Vec<SavedDeed>, bool) {
    let cluster = node.cluster().clone();
    match blocking::run(move || cluster.saved_audit_log()).await {
        Ok(Ok(found)) => found,
        failure => {
            tracing::warn!(?failure, "the audit log can't be read");
            (Vec::new(), false)
        }
    }
}

/// Decides where `seq` continues. Returns a warning if a number may be used twice.
async fn continue_numbers(
    node: &NodeHandle,
    backup: &mut Restore,
    query: &RestoreQuery,
) -> Option<String> {
    let gap = SeqGap {
        made_at: backup.made_at(),
        now: node.wall(),
        is_planned: query.no_gap.unwrap_or(false),
        at_least: query.seq_after.unwrap_or(0),
    };
    let (own_log, _) = audit_log(node).await;
    let state = node.cluster().read(cluster::State::clone);
    backup.continue_numbers(gap, &state, &own_log);
    if !state.version().skips_seq() {
        return Some(OLDER_PROGRAM.to_owned());
    }
    if gap.is_age_plausible() || gap.is_planned {
        return None;
    }
    Some(format!(
        "a clock is wrong: the backup is of {}, and now is {}. The gap in seq is that of {} days or more. If a receiver \
         has a higher seq, restore into a new cluster with --seq-after",
        gap.made_at.to_rfc3339(),
        gap.now.to_rfc3339(),
        SeqGap::ASSUMED_DAYS
    ))
}

/// Refuses a backup if this cluster would leave out its users who have or need a second factor.
fn check_second_factors(node: &NodeHandle, backup: &Restore) -> Result<(), Problem> {
    let version = node.cluster().read(cluster::State::version);
    if backup.second_factors().are_in_use() && !version.has_second_factors() {
        return Err(Problem::upgrade_needed(
            "a node runs an older program, which can't store or require the backup's second factors: upgrade all nodes first",
        ));
    }
    Ok(())
}

/// The number of second factors that this node can't decrypt, if there are any.
fn unreadable_second_factors(node: &NodeHandle, backup: &Restore) -> Option<usize> {
    let factors = backup.second_factors().iter();
    let unreadable = factors.filter(|(user, factor)| {
        node.unseal(SecondFactor::SEAL_OWNER, user, &factor.secret)
            .is_none()
    });
    Some(unreadable.count()).filter(|count| *count > 0)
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
    if backup.statements().adjustments().next().is_some() && !version.has_adjustments() {
        return Err(Problem::upgrade_needed(
            "a node runs an older program, which can't store the backup's charges and credits: upgrade all nodes first",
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
const OLDER_PROGRAM: &str = "a node runs an older program, so values of seq are used again, and receivers may drop new \
    records as duplicates: upgrade all nodes, empty their data_dirs, and restore again";
