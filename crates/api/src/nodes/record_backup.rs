//! The CDRs and their usage rollups as they are stored, for `banyan backup --records`.

use axum::body::Body;
use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cluster::{Cluster, ProjectionError, RecordFiles, Sequence};
use node::NodeHandle;
use serde::Deserialize;
use utoipa::ToSchema;

use crate::http::{Query, blocking};

/// Where a backup continues.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RecordBackupQuery {
    /// The `seq` of the last record that is not wanted; left out: 0
    after: Option<u64>,
}

/// Some lines, and the number after which the next ones are read.
type Piece = Option<(Vec<u8>, u64)>;

/// GET /v1/backup/records.
pub(crate) async fn records(
    State(node): State<NodeHandle>,
    Query(query): Query<RecordBackupQuery>,
) -> Response {
    stream(&node, query.after, |cluster, after| {
        let lines = cluster.cdrs_after(after, CHUNK_BYTES)?;
        let last = lines
            .split_inclusive(|byte| *byte == b'\n')
            .next_back()
            .and_then(RecordFiles::number);
        Ok(last.map(|last| (lines, last)))
    })
}

/// GET /v1/backup/usage.
pub(crate) async fn usage(
    State(node): State<NodeHandle>,
    Query(query): Query<RecordBackupQuery>,
) -> Response {
    stream(&node, query.after, |cluster, after| {
        let file = cluster.rollup_after(after)?;
        Ok(file.map(|file| {
            (
                format!("\"{}\"\n", STANDARD.encode(&file.bytes)).into_bytes(),
                file.block_end,
            )
        }))
    })
}

/// Sends pieces until there is none, or they have passed the CDRs that the node has now. Header fields have their number,
/// the number up to which the node is fetching none, and the skipped numbers.
fn stream(
    node: &NodeHandle,
    after: Option<u64>,
    read: fn(&Cluster, u64) -> Result<Piece, ProjectionError>,
) -> Response {
    let cluster = node.cluster().clone();
    let end = cluster.read(cluster::State::cdrs_made);
    let complete = cluster.cdrs_complete();
    let skipped = cluster.read(|state| state.skipped(Sequence::Cdrs).to_string());
    let pieces = futures::stream::try_unfold(after.unwrap_or(0), move |after| {
        let cluster = cluster.clone();
        async move {
            if after >= end {
                return Ok(None);
            }
            let piece = blocking::off_thread(move || read(&cluster, after))
                .await
                .map_err(|problem| format!("{problem:?}"))?;
            piece.map_err(|error| {
                tracing::error!(%error, "aborted a backup of the records");
                error.to_string()
            })
        }
    });
    let last = [
        ("banyan-last-seq", end.to_string()),
        ("banyan-complete-seq", complete.to_string()),
        ("banyan-skipped-seq", skipped),
    ];
    (
        [(header::CONTENT_TYPE, "application/x-ndjson")],
        last,
        Body::from_stream(pieces),
    )
        .into_response()
}

const CHUNK_BYTES: usize = 1 << 20;
