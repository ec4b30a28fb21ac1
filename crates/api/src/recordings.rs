//! GET /v1/recordings/{id}: playback needs a right of its own, and is audited.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use attachments::{FindError, Recordings, StoredFile};
use axum::Extension;
use axum::body::Body;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{AppendHeaders, IntoResponse as _, Response};
use call::CallId;
use machine::WallTime;
use node::NodeHandle;
use serde::Deserialize;
use serde_json::Value;
use trunk::settings::RecordingFormat;
use trunk::{Name, Resource};
use utoipa::ToSchema;

use crate::access::{Caller, Credential};
use crate::byte_range::{self, Selection};
use crate::cdrs;
use crate::problem::Problem;

/// Where to look for a recording. Other parameters are ignored, since players add their own.
#[derive(Debug, Deserialize, ToSchema)]
pub(crate) struct RecordingQuery {
    /// The day on which the call began, as YYYY-MM-DD in UTC. It narrows the search for a call whose CDR is gone
    day: Option<String>,
}

pub(crate) async fn get(
    State(node): State<NodeHandle>,
    Extension(caller): Extension<Caller>,
    Extension(turns): Extension<cdrs::Turns>,
    Path(id): Path<String>,
    Query(query): Query<RecordingQuery>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    check_right(&node, &caller)?;
    let recordings = node
        .config()
        .recordings
        .clone()
        .ok_or_else(|| Problem::not_found("the node file has no [recording]"))?;
    if query.day.as_deref().is_some_and(|day| midnight(day).is_none()) {
        return Err(Problem::bad("`day` must be a date such as 2026-03-01"));
    }
    let record =
        cdrs::by_id(State(node.clone()), Extension(turns), Extension(caller.clone()), Path(id.clone())).await;
    let storage = recordings.clone();
    let found = match record {
        Ok(record) => {
            let names = names(&record.0, &caller).unwrap_or_default();
            wait_for(move || storage.playback().first_of(names)).await.map_err(unavailable)?
        }
        // A restore or the retention of records may have removed the CDR.
        Err(problem) if problem.is_not_found() && node.has_call_ended(&id) => {
            search(storage, id.clone(), caller.tenant.clone(), query.day).await?
        }
        Err(problem) => return Err(problem),
    };
    let file = found
        .ok_or_else(|| Problem::not_found("the call has no recording, or that is still being assembled"))?;
    let tenant = file.tenant().and_then(|tenant| Name::new(tenant).ok());
    caller.note(&node, "played", "recording", &id, tenant.as_ref()).await;
    Ok(respond(recordings, file, &headers))
}

/// A warning if one of these resources records to files, and this node has no storage for them.
pub(crate) fn missing_storage_warning(node: &NodeHandle, resources: &[Resource]) -> Option<String> {
    if node.config().recordings.is_some() {
        return None;
    }
    resources.iter().find_map(|resource| {
        let (name, settings) = match resource {
            Resource::Trunk(trunk) => (&trunk.name, &trunk.settings),
            Resource::Gateway(gateway) => (&gateway.name, &gateway.settings),
            _ => return None,
        };
        (settings.recording.file != RecordingFormat::Off).then(|| {
            format!(
                "{} {name} has `recording.file`, but the node file has no [recording], so no file is written; add it on every node",
                resource.kind()
            )
        })
    })
}

fn check_right(node: &NodeHandle, caller: &Caller) -> Result<(), Problem> {
    let listed = match caller.credential {
        Credential::Local | Credential::File => return Ok(()),
        Credential::Token(_) => format!("token:{}", caller.who),
        Credential::Session(_) => format!("user:{}", caller.who),
    };
    if node.config().playback.contains(&listed) {
        return Ok(());
    }
    Err(Problem::forbidden(format!(
        "playback is a right of its own: ask the operator to add {listed} to recording.playback"
    )))
}

/// The names that the call's recording may have. A tenant gets its own only.
fn names(record: &Value, caller: &Caller) -> Option<Vec<String>> {
    let text = |key: &str| record.get(key).and_then(Value::as_str);
    let day = midnight(text("started_at")?.get(..10)?)?;
    let id = CallId::from_hex(text("id")?.as_bytes())?;
    let tenants = match &caller.tenant {
        Some(tenant) => vec![Some(tenant.as_str())],
        None => ["tenant", "callee_tenant"].into_iter().filter_map(text).map(Some).chain([None]).collect(),
    };
    let of_tenant =
        |tenant| ["wav", "opus"].map(|extension| call::recording_name(day, tenant, id, extension));
    Some(tenants.into_iter().flat_map(of_tenant).collect())
}

/// The start of a day that is written as `YYYY-MM-DD`.
fn midnight(day: &str) -> Option<WallTime> {
    let mut numbers = day.split('-').map(|number| number.parse::<u16>().ok().map(i64::from));
    let start = WallTime::midnight(numbers.next()??, numbers.next()??, numbers.next()??)?;
    (start.to_rfc3339().get(..10) == Some(day)).then_some(start)
}

async fn search(
    recordings: Arc<Recordings>,
    id: String,
    tenant: Option<Name>,
    day: Option<String>,
) -> Result<Option<StoredFile>, Problem> {
    let search =
        move || Ok(recordings.playback().search(&id, tenant.as_ref().map(Name::as_str), day.as_deref()));
    match wait_for(search).await.map_err(unavailable)? {
        Ok(found) => Ok(found),
        Err(FindError::Incomplete(day)) => Err(Problem::not_found(format!(
            "the call has no CDR, and no recording after {day}; for an earlier one, add ?day=YYYY-MM-DD"
        ))),
        Err(FindError::Store(error)) => Err(unavailable(error)),
    }
}

/// The file, or the range of it that the request asks for.
fn respond(recordings: Arc<Recordings>, file: StoredFile, request: &HeaderMap) -> Response {
    let kind = if file.name.ends_with(".opus") { "audio/ogg" } else { "audio/wav" };
    let mut headers = vec![(header::ACCEPT_RANGES, "bytes".to_owned())];
    let (status, range) = match byte_range::select(request, file.length) {
        Selection::Whole => (StatusCode::OK, 0..file.length),
        Selection::Part(range) => {
            let text = format!("bytes {}-{}/{}", range.start, range.end - 1, file.length);
            headers.push((header::CONTENT_RANGE, text));
            (StatusCode::PARTIAL_CONTENT, range)
        }
        Selection::Unsatisfiable => {
            headers.push((header::CONTENT_RANGE, format!("bytes */{}", file.length)));
            let problem = Problem::unsatisfiable(format!("the recording has {} bytes", file.length));
            return (AppendHeaders(headers), problem).into_response();
        }
    };
    headers.push((header::CONTENT_TYPE, kind.to_owned()));
    headers.push((header::CONTENT_LENGTH, (range.end - range.start).to_string()));
    let pieces =
        futures::stream::try_unfold(range, move |rest| next_piece(recordings.clone(), file.clone(), rest));
    (status, AppendHeaders(headers), Body::from_stream(pieces)).into_response()
}

/// The start of a range, and the rest of the range.
async fn next_piece(
    recordings: Arc<Recordings>,
    file: StoredFile,
    range: Range<u64>,
) -> io::Result<Option<(Vec<u8>, Range<u64>)>> {
    if range.is_empty() {
        return Ok(None);
    }
    let end = range.end.min(range.start + PIECE_BYTES);
    let piece = wait_for(move || recordings.playback().read(&file, range.start..end)).await?;
    Ok(Some((piece, end..range.end)))
}

/// Waits for the storage, which may block for ever.
async fn wait_for<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
    tokio::time::timeout(STORAGE_TIMEOUT, crate::blocking::run(work)).await??
}

fn unavailable(error: io::Error) -> Problem {
    tracing::warn!(%error, "a recording can't be read; see [recording] in the node file");
    Problem::unavailable(format!(
        "the storage of recordings can't be read ({}); the node's log says why",
        error.kind()
    ))
}

const PIECE_BYTES: u64 = 512 << 10;
const STORAGE_TIMEOUT: Duration = Duration::from_secs(40);
