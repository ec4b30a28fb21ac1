//! DELETE /v1/recordings/{id}.

use std::io::ErrorKind;

use attachments::PROVIDER;
use axum::extract::Path;
use axum::response::Json;
use call::CallId;
use cluster::Right;

use super::list::RecordingList;
use super::locate::{Locator, RecordingQuery, call_in_file_name, no_recording};
use super::storage::{Storage, unavailable};
use crate::access::rights;
use crate::http::Query;
use crate::problem::Problem;

/// Responds with the files that it has deleted.
pub(crate) async fn delete(
    locator: Locator,
    Path(id): Path<String>,
    Query(query): Query<RecordingQuery>,
) -> Result<Json<RecordingList>, Problem> {
    let Locator { node, client, .. } = &locator;
    rights::require(node, client, Right::DeleteRecordings)?;
    if let Some(call) = call_in_file_name(&id) {
        return Err(Problem::bad_request(format!(
            "a recording is deleted with all its files: give the call's id, {call}"
        )));
    }
    check_not_required(&locator)?;
    check_ended(&locator, &id)?;
    let found = locator.recordings(&id, query, usize::MAX).await?;
    let recording = match &found[..] {
        [] => return Err(no_recording()),
        [recording] => recording,
        several => {
            let folder = |file: &attachments::StoredFile| {
                file.tenant()
                    .map_or(PROVIDER.to_owned(), |id| id.key().to_string())
            };
            let tenants: Vec<String> = several.iter().map(folder).collect();
            return Err(Problem::conflict(format!(
                "the call is recorded for {}: name one of them as `tenant`",
                tenants.join(" and ")
            )));
        }
    };
    // `id` may be a Call-ID.
    check_ended(&locator, recording.call())?;

    let storage = Storage::of(node)?;
    let name = recording.name.clone();
    let files = storage
        .run(move |playback| playback.files_of(&name))
        .await?;
    let name = recording.name.clone();
    let outcome = storage.run(move |playback| Ok(playback.delete(&name)));
    let tenant = locator.audited_tenant(recording);
    let result = match outcome.await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(error))
            if matches!(
                error.kind(),
                ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem
            ) =>
        {
            tracing::warn!(recording = recording.name, %error, "the storage refuses to delete a recording");
            return Err(Problem::conflict(
                "the storage refuses to delete the recording: it is under Object Lock or another retention rule, or the \
                 node may not delete there",
            ));
        }
        Ok(Err(error)) => Err(unavailable(error)),
        Err(problem) => Err(problem),
    };
    // A storage that has failed or timed out may have deleted the files all the same.
    let action = if result.is_ok() {
        "deleted"
    } else {
        "began to delete"
    };
    client
        .audit(node, action, "recording", recording.call(), tenant.as_ref())
        .await;
    result.map(|()| Json(RecordingList::without_calls(&files)))
}

/// A tenant can't undo a recording that the provider requires. A file does not name its trunk, so any of the tenant's counts.
fn check_not_required(Locator { node, client, .. }: &Locator) -> Result<(), Problem> {
    let Some(tenant) = &client.tenant else {
        return Ok(());
    };
    let all = node.cluster().read(|state| state.resources().clone());
    let trunks = all
        .trunks
        .values()
        .map(|trunk| (&trunk.tenant, &trunk.recording));
    let gateways = all
        .gateways
        .values()
        .map(|gateway| (&gateway.tenant, &gateway.recording));
    if trunks
        .chain(gateways)
        .any(|(owner, recording)| owner.as_ref() == Some(tenant) && recording.required)
    {
        return Err(Problem::forbidden(format!(
            "the provider has set `recording.required` for the tenant {tenant}, so only the provider deletes its recordings"
        )));
    }
    Ok(())
}

fn check_ended(Locator { node, .. }: &Locator, id: &str) -> Result<(), Problem> {
    if !node.cluster().may_send() {
        return Err(Problem::unavailable(
            "no majority of the voters can be reached, so a deletion could not be audited: try again later. \
             `banyan node status` shows which voters are missing",
        ));
    }
    if CallId::from_hex(id.as_bytes()).is_some() && !node.has_call_ended(id) {
        return Err(Problem::conflict(
            "the call is in progress: delete its recording when it has ended",
        ));
    }
    Ok(())
}
