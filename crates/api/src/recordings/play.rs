//! GET /v1/recordings/{id}, and its checksum.

use std::io;
use std::ops::Range;
use std::time::Duration;

use attachments::{Checksum, StoredFile, Version};
use axum::body::Body;
use axum::extract::Path;
use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use axum::response::{AppendHeaders, IntoResponse as _, Json, Response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cluster::Right;
use serde::{Deserialize, Serialize};
use trunk::Name;
use utoipa::ToSchema;

use super::locate::{Locator, RecordingQuery};
use super::storage::Storage;
use crate::access::rights;
use crate::http::Query;
use crate::http::byte_range::{self, Selection};
use crate::problem::Problem;

/// The checksum of a file as it is now.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct RecordingChecksum {
    pub file: String,
    pub tenant: Option<String>,
    pub bytes: u64,
    /// The SHA-256 of what the storage holds now
    pub sha256: String,
    /// The SHA-256 that was stored when the file was written, if any
    pub stored_sha256: Option<String>,
    /// Whether the two are equal; none without a stored one
    pub intact: Option<bool>,
    /// The first ten versions that the file has replaced in a bucket with versioning; none if the bucket does not show them
    pub earlier_versions: Option<Vec<RecordingVersion>>,
}

/// A version of a file that has been replaced.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct RecordingVersion {
    pub version_id: String,
    pub stored_at: String,
    pub bytes: u64,
    pub sha256: String,
}

impl From<(Version, Checksum)> for RecordingVersion {
    fn from((version, checksum): (Version, Checksum)) -> RecordingVersion {
        RecordingVersion {
            version_id: version.id,
            stored_at: version.modified.to_rfc3339(),
            bytes: version.length,
            sha256: checksum.to_string(),
        }
    }
}

pub(crate) async fn get(
    locator: Locator,
    Path(id): Path<String>,
    Query(query): Query<RecordingQuery>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    rights::require(&locator.node, &locator.client, Right::PlayRecordings)?;
    let file = locator.file(&id, query).await?;
    let storage = Storage::of(&locator.node)?;
    let name = file.name.clone();
    let checksum = storage
        .run(move |playback| playback.stored_checksum(&name))
        .await?;
    let selection = byte_range::select(&headers, file.length);
    let tenant = locator.audited_tenant(&file);
    // Otherwise a player that seeks would make an entry in the audit log for each range.
    if selection == Selection::Whole || !was_just_played(&locator, &id, tenant.as_ref()) {
        locator
            .client
            .audit(&locator.node, PLAYED, "recording", &id, tenant.as_ref())
            .await;
    }
    Ok(respond(storage, file, checksum, selection))
}

/// GET /v1/recordings/{id}/checksum.
pub(crate) async fn checksum(
    locator: Locator,
    Path(id): Path<String>,
    Query(query): Query<RecordingQuery>,
) -> Result<Json<RecordingChecksum>, Problem> {
    rights::require(&locator.node, &locator.client, Right::PlayRecordings)?;
    let file = locator.file(&id, query).await?;
    let storage = Storage::of(&locator.node)?;
    let report = storage.run(move |playback| {
        let stored = playback.stored_checksum(&file.name)?;
        let calculated = playback.calculate_checksum(&file)?;
        let earlier = playback.earlier_checksums(&file.name)?;
        Ok(RecordingChecksum {
            file: file.file_name().to_owned(),
            tenant: file.tenant().map(|id| id.name().to_string()),
            bytes: file.length,
            sha256: calculated.to_string(),
            stored_sha256: stored.map(|stored| stored.to_string()),
            intact: stored.map(|stored| stored == calculated),
            earlier_versions: earlier.map(|all| all.into_iter().map(Into::into).collect()),
        })
    });
    Ok(Json(report.await?))
}

/// Whether the audit log has a recent entry for this client and this recording.
fn was_just_played(
    Locator { node, client, .. }: &Locator,
    id: &str,
    tenant: Option<&Name>,
) -> bool {
    let now = node.wall();
    node.cluster().read(|state| {
        state.deeds().any(|(_, deed)| {
            (0..AUDIT_INTERVAL_MS).contains(&(now.0 - deed.at.0))
                && (deed.action(), deed.name.as_str(), deed.tenant.as_ref()) == (PLAYED, id, tenant)
                && (&deed.who, deed.from) == (&client.who, client.from)
        })
    })
}

/// The file, or the range of it that the request asks for.
fn respond(
    storage: Storage,
    file: StoredFile,
    checksum: Option<Checksum>,
    selection: Selection,
) -> Response {
    let kind = if file.name.ends_with(".opus") {
        "audio/ogg"
    } else {
        "audio/wav"
    };
    let mut headers = vec![(header::ACCEPT_RANGES, "bytes".to_owned())];
    let (status, range) = match selection {
        Selection::Whole => (StatusCode::OK, 0..file.length),
        Selection::Part(range) => {
            let text = format!("bytes {}-{}/{}", range.start, range.end - 1, file.length);
            headers.push((header::CONTENT_RANGE, text));
            (StatusCode::PARTIAL_CONTENT, range)
        }
        Selection::Unsatisfiable => {
            headers.push((header::CONTENT_RANGE, format!("bytes */{}", file.length)));
            let problem =
                Problem::unsatisfiable(format!("the recording has {} bytes", file.length));
            return (AppendHeaders(headers), problem).into_response();
        }
    };
    headers.push((header::CONTENT_TYPE, kind.to_owned()));
    headers.push((
        header::CONTENT_LENGTH,
        (range.end - range.start).to_string(),
    ));
    if let Some(Checksum(bytes)) = checksum {
        // It is that of the whole file, also in a 206 (RFC 9530 §3).
        headers.push((
            HeaderName::from_static("repr-digest"),
            format!("sha-256=:{}:", STANDARD.encode(bytes)),
        ));
    }
    let pieces = futures::stream::try_unfold(range, move |rest| {
        next_chunk(storage.clone(), file.clone(), rest)
    });
    (status, AppendHeaders(headers), Body::from_stream(pieces)).into_response()
}

/// The start of a range, and the rest of the range.
async fn next_chunk(
    storage: Storage,
    file: StoredFile,
    range: Range<u64>,
) -> io::Result<Option<(Vec<u8>, Range<u64>)>> {
    if range.is_empty() {
        return Ok(None);
    }
    let end = range.end.min(range.start + CHUNK_BYTES);
    let read = storage.run_with_timeout(CHUNK_TIMEOUT, move |playback| {
        playback.read(&file, range.start..end)
    });
    Ok(Some((read.await?, end..range.end)))
}

const PLAYED: &str = "played";
const AUDIT_INTERVAL_MS: i64 = 5 * 60_000;
const CHUNK_BYTES: u64 = 512 << 10;
/// A response that has begun can only be broken off, so it waits longer.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(40);
