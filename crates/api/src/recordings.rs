//! GET /v1/recordings/{id}: playback needs a right of its own, and is audited.

use std::io::Read;

use axum::Extension;
use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::header;
use axum::response::{IntoResponse as _, Response};
use call::CallId;
use machine::WallTime;
use node::NodeHandle;
use serde_json::Value;
use trunk::Name;

use crate::access::{Caller, Credential};
use crate::cdrs;
use crate::problem::Problem;

pub(crate) async fn get(
    State(node): State<NodeHandle>,
    Extension(caller): Extension<Caller>,
    Extension(turns): Extension<cdrs::Turns>,
    Path(id): Path<String>,
) -> Result<Response, Problem> {
    let listed = match caller.credential {
        Credential::Local | Credential::File => None,
        Credential::Token(_) => Some(format!("token:{}", caller.who)),
        Credential::Session(_) => Some(format!("user:{}", caller.who)),
    };
    if let Some(listed) = listed.filter(|it| !node.config().playback.contains(it)) {
        return Err(Problem::forbidden(format!(
            "playback is a right of its own: ask the operator to add {listed} to recording.playback"
        )));
    }
    let recordings = node
        .config()
        .recordings
        .clone()
        .ok_or_else(|| Problem::not_found("the node file has no [recording]"))?;
    let record =
        cdrs::by_id(State(node.clone()), Extension(turns), Extension(caller.clone()), Path(id.clone()))
            .await?;
    let names = names(&record.0, &caller).unwrap_or_default();
    let find = move || names.into_iter().find_map(|it| Some((recordings.get(&it.0).transpose()?, it)));
    let found = crate::blocking::run(find).await.ok().flatten();
    let (found, (name, tenant)) = found
        .ok_or_else(|| Problem::not_found("the call has no recording, or that is still being assembled"))?;
    let (reader, length) =
        found.map_err(|error| Problem::unavailable(format!("the storage of recordings: {error}")))?;
    caller.note(&node, "played", "recording", &id, tenant.as_ref()).await;
    let kind = if name.ends_with(".opus") { "audio/ogg" } else { "audio/wav" };
    let headers = [(header::CONTENT_TYPE, kind.to_owned()), (header::CONTENT_LENGTH, length.to_string())];
    Ok((headers, Body::from_stream(futures::stream::try_unfold(reader, next_piece))).into_response())
}

/// The names that the call's recording may have, each with its tenant. A tenant gets its own only.
fn names(record: &Value, caller: &Caller) -> Option<Vec<(String, Option<Name>)>> {
    let text = |key: &str| record.get(key).and_then(Value::as_str);
    let mut day = text("started_at")?.get(..10)?.split('-').filter_map(|it| it.parse().ok());
    let (day, id) = (
        WallTime::midnight(day.next()?, day.next()?, day.next()?)?,
        CallId::from_hex(text("id")?.as_bytes())?,
    );
    let of_record = ["tenant", "callee_tenant"]
        .into_iter()
        .filter_map(|key| Name::new(text(key)?).ok())
        .map(Some)
        .chain([None]);
    let tenants = if caller.tenant.is_some() { vec![caller.tenant.clone()] } else { of_record.collect() };
    let name = |it: &Option<Name>, extension| {
        (call::recording_name(day, it.as_ref().map(Name::as_str), id, extension), it.clone())
    };
    Some(tenants.iter().flat_map(|it| [name(it, "wav"), name(it, "opus")]).collect())
}

type Reader = Box<dyn Read + Send>;

async fn next_piece(mut reader: Reader) -> std::io::Result<Option<(Vec<u8>, Reader)>> {
    let read = move || {
        let mut piece = Vec::new();
        Ok((reader.by_ref().take(256 << 10).read_to_end(&mut piece)? > 0).then_some((piece, reader)))
    };
    crate::blocking::run(read).await?
}
