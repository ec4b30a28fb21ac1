//! GET /v1/recordings.

use std::io;

use attachments::{Cursor, ListFilter, ListedFile};
use axum::response::Json;
use cluster::Right;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::calls::{NumberSearch, calls_of};
use super::locate::{Locator, RecordingQuery};
use super::storage::{Storage, unavailable};
use crate::access::rights::{self, Rights};
use crate::http::{Query, time};
use crate::problem::Problem;
use crate::record::Record;

/// Which recordings are wanted.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RecordingListQuery {
    /// Those of the tenant with this name or id; `_provider`: those without one
    tenant: Option<String>,
    /// Those of calls that began on the day of this time, in UTC, or later
    since: Option<String>,
    /// Those of calls that began on a day that starts before this time
    until: Option<String>,
    /// Those of calls from or to this number, in any usual spelling; with `*` at its end, numbers that begin so
    number: Option<String>,
    /// All files of the call with this id
    id: Option<String>,
    /// With `id`: the day on which the call began, as YYYY-MM-DD in UTC, if its CDR is gone
    day: Option<String>,
    /// `next` of the page before
    after: Option<String>,
    /// At most so many: 50 if left out, and 100 at most
    limit: Option<usize>,
}

/// A file of a recording.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct RecordingRow {
    /// The call's id
    id: String,
    /// The tenant that it was recorded for
    tenant: Option<String>,
    /// The id of that tenant
    tenant_id: Option<String>,
    /// The day on which the call began, in UTC
    day: String,
    /// Its name in the folder DAY/TENANT of the storage
    file: String,
    bytes: u64,
    /// When the storage has last written it
    stored_at: String,
    /// Of a late file: where its audio begins in the recording
    late_offset_ms: Option<u64>,
    /// The SHA-256 that was stored when it was written; none for a file of release 0.4 or earlier
    sha256: Option<String>,
    /// The caller. This field and those that follow come from the CDR, and are null without one and after a deletion
    from: Option<String>,
    to: Option<String>,
    started_at: Option<String>,
    /// Of the call, from its answer
    duration_ms: Option<u64>,
    outcome: Option<String>,
    answered_by: Option<String>,
}

/// Files of recordings, newest first.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct RecordingList {
    items: Vec<RecordingRow>,
    /// The value of `after` for the next page. A page may be short or empty and still have one
    next: Option<String>,
}

impl RecordingRow {
    fn new(listed: &ListedFile, call: Option<Record>) -> RecordingRow {
        let call = call.as_ref();
        let ListedFile {
            file,
            modified,
            checksum,
        } = listed;
        RecordingRow {
            id: file.call().to_owned(),
            tenant: file.tenant().map(|id| id.name().to_string()),
            tenant_id: file.tenant().map(|id| id.to_string()),
            day: file.day().to_owned(),
            file: file.file_name().to_owned(),
            bytes: file.length,
            stored_at: modified.to_rfc3339(),
            late_offset_ms: file.late_offset_ms(),
            sha256: checksum.map(|checksum| checksum.to_string()),
            from: call.and_then(|call| call.from.clone()),
            to: call.map(|call| call.to.clone()),
            started_at: call.map(|call| call.started_at.clone()),
            duration_ms: call.map(|call| call.duration_ms),
            outcome: call.map(|call| call.outcome.clone()),
            answered_by: call.and_then(|call| call.answered_by.clone()),
        }
    }
}

impl RecordingList {
    pub(super) fn without_calls(files: &[ListedFile]) -> RecordingList {
        let rows = files.iter().map(|file| RecordingRow::new(file, None));
        RecordingList {
            items: rows.collect(),
            next: None,
        }
    }
}

pub(crate) async fn list(
    locator: Locator,
    Query(query): Query<RecordingListQuery>,
) -> Result<Json<RecordingList>, Problem> {
    if !Rights::of(&locator.node, &locator.client).delete_recordings {
        rights::require(&locator.node, &locator.client, Right::PlayRecordings)?;
    }
    let storage = Storage::of(&locator.node)?;
    let (files, next) = match &query.id {
        Some(id) => (files_of_call(&locator, &storage, id, &query).await?, None),
        None => page(&locator, &storage, &query).await?,
    };
    // A directory that is not mounted looks empty.
    if files.is_empty() && storage.is_failing() {
        return Err(unavailable(io::Error::other("its last probe has failed")));
    }
    let calls = calls_of(&locator, &files).await?;
    let items = files
        .iter()
        .zip(calls)
        .map(|(file, call)| RecordingRow::new(file, call))
        .collect();
    Ok(Json(RecordingList { items, next }))
}

async fn files_of_call(
    locator: &Locator,
    storage: &Storage,
    id: &str,
    query: &RecordingListQuery,
) -> Result<Vec<ListedFile>, Problem> {
    if query.number.is_some()
        || query.since.is_some()
        || query.until.is_some()
        || query.after.is_some()
    {
        return Err(Problem::parameter(
            "id",
            "`id` selects one call: leave out `number`, `since`, `until` and `after`",
        ));
    }
    let location = RecordingQuery {
        day: query.day.clone(),
        tenant: query.tenant.clone(),
    };
    let mut files = Vec::new();
    for recording in locator.recordings(id, location, usize::MAX).await? {
        files.extend(
            storage
                .run(move |playback| playback.files_of(&recording.name))
                .await?,
        );
    }
    files.truncate(query.limit.unwrap_or(usize::MAX));
    Ok(files)
}

async fn page(
    locator: &Locator,
    storage: &Storage,
    query: &RecordingListQuery,
) -> Result<(Vec<ListedFile>, Option<String>), Problem> {
    if query.day.is_some() {
        return Err(Problem::parameter(
            "day",
            "`day` needs `id`; `since` and `until` select the days of a list",
        ));
    }
    let bound = |key: &str, text: Option<&str>| {
        let wrong = || {
            Problem::parameter(
                key,
                format!(
                    "`{key}` must be {}, or a time span back from now such as 7d",
                    time::FORMATS
                ),
            )
        };
        text.map(|text| time::read_past(text, locator.node.wall()).ok_or_else(wrong))
            .transpose()
    };
    let filter = ListFilter {
        tenant: locator.folder(query.tenant.as_deref())?,
        since: bound("since", query.since.as_deref())?,
        until: bound("until", query.until.as_deref())?,
    };
    let wrong = || Problem::parameter("after", "`after` must be the `next` of an earlier page");
    let limit = query.limit.unwrap_or(LIMIT_DEFAULT).clamp(1, LIMIT_MAX);
    if let Some(number) = &query.number {
        let before = query.after.as_deref().map(str::parse::<u64>).transpose();
        let search = NumberSearch {
            number,
            tenant: query.tenant.as_deref(),
            filter,
            before: before.map_err(|_| wrong())?,
            limit,
        };
        let (files, next) = search.page(locator, storage).await?;
        return Ok((files, next.map(|seq| seq.to_string())));
    }
    let after = query
        .after
        .as_deref()
        .map(|text| Cursor::decode(text).ok_or_else(wrong))
        .transpose()?;
    let (files, next) = storage
        .run(move |playback| playback.list(&filter, after.as_ref(), limit))
        .await?;
    Ok((files, next.as_ref().map(Cursor::encode)))
}

const LIMIT_DEFAULT: usize = 50;
/// The checksum of each file takes a request.
const LIMIT_MAX: usize = 100;
