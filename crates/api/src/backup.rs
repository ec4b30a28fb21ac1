//! The replicated state as a file, and back into an empty cluster.

use std::time::Duration;

use axum::Extension;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Json, Response};
use cluster::Restore;
use node::NodeHandle;
use serde_json::{Value, json};
use trunk::{Kind, Resource, Word};

use crate::access::Caller;
use crate::problem::Problem;
use crate::resources::{decided, fenced};

/// GET /v1/backup.
pub(crate) async fn backup(State(node): State<NodeHandle>) -> Response {
    let chunks = node.cluster().read(cluster::State::backup);
    let bytes: Vec<u8> = chunks.flatten().collect();
    ([(header::CONTENT_TYPE, "application/octet-stream")], bytes).into_response()
}

/// Whether all programs of the cluster know what is in a backup. One that was just founded agrees on that a moment later.
async fn restores(node: &NodeHandle, backup: &Restore) -> bool {
    let (has_balances, has_tokens) = (!backup.balances().is_empty(), !backup.tokens().is_empty());
    for _ in 0..AGREED_MAX.as_millis() / AGREED_POLL.as_millis() {
        let knows = |state: &cluster::State| {
            state.restores() && (!has_balances || state.has_balances()) && (!has_tokens || state.has_tokens())
        };
        if node.cluster().read(knows) {
            return true;
        }
        tokio::time::sleep(AGREED_POLL).await;
    }
    false
}

/// The resources whose passwords are encrypted under another key, each as `KIND NAME`.
fn unreadable_passwords(node: &NodeHandle, backup: &Restore) -> Vec<String> {
    let gateways =
        node.unreadable_gateways(backup.resources()).into_iter().map(|name| format!("gateway {name}"));
    let is_unreadable = |it: &&Resource| matches!(it, Resource::Sink(sink) if node.open_sink(sink).is_none());
    gateways
        .chain(backup.sinks().iter().filter(is_unreadable).map(|it| format!("sink {}", it.name())))
        .collect()
}

/// POST /v1/restore.
pub(crate) async fn restore(
    State(node): State<NodeHandle>,
    Extension(caller): Extension<Caller>,
    body: Bytes,
) -> Result<Json<Value>, Problem> {
    let backup = Restore::read(&body)
        .map_err(|error| Problem::bad(format!("this is no backup that can be restored: {error}")))?;
    if !restores(&node, &backup).await {
        return Err(Problem::conflict(
            "a node runs an older program, which knows no backups: upgrade all nodes first",
        ));
    }
    let resources: usize = Kind::ALL.iter().map(|kind| backup.resources().all(*kind).len()).sum();
    let resources = resources + backup.sinks().len() + backup.routes().len();
    let mut done = json!({ "resources": resources, "registrations": backup.registrations() });
    let unreadable = unreadable_passwords(&node, &backup);
    if !unreadable.is_empty() {
        done["unreadable_passwords"] = unreadable.into();
    }
    match decided(node.cluster().restore(backup)).await? {
        Some(Ok(())) => {
            caller.note(&node, "restored", "cluster", "backup", None).await;
            Ok(Json(done))
        }
        Some(Err(refused)) => Err(Problem::conflict(refused.to_string())),
        None => Err(fenced()),
    }
}

const AGREED_MAX: Duration = Duration::from_secs(3);
const AGREED_POLL: Duration = Duration::from_millis(50);
