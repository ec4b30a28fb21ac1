//! Finds the recordings of a call: by its CDR, or by a search of the storage.

use attachments::{FindError, PROVIDER, StoredFile};
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use call::CallId;
use machine::WallTime;
use node::NodeHandle;
use serde::Deserialize;
use trunk::{Name, TenantId};
use utoipa::ToSchema;

use super::storage::{Storage, unavailable};
use crate::access::Client;
use crate::cdrs;
use crate::problem::Problem;
use crate::record::Record;
use crate::view;

/// Where to look for a recording.
#[derive(Debug, Deserialize, ToSchema)]
pub(crate) struct RecordingQuery {
    /// The day on which the call began, as YYYY-MM-DD in UTC. It narrows the search for a call whose CDR is gone
    pub(super) day: Option<String>,
    /// The name or id of the tenant that it was recorded for, or `_provider`. It selects one of a call's recordings for several tenants
    pub(super) tenant: Option<String>,
}

/// What a request needs to find the recordings that its client may see.
pub(crate) struct Locator {
    pub(super) node: NodeHandle,
    pub(super) client: Client,
    pub(super) read_permits: cdrs::ReadPermits,
}

impl crate::route::Input for Locator {}

impl FromRequestParts<NodeHandle> for Locator {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, node: &NodeHandle) -> Result<Locator, Problem> {
        match (
            parts.extensions.get::<Client>(),
            parts.extensions.get::<cdrs::ReadPermits>(),
        ) {
            (Some(client), Some(read_permits)) => Ok(Locator {
                node: node.clone(),
                client: client.clone(),
                read_permits: read_permits.clone(),
            }),
            _ => Err(Problem::internal("the request has not been authenticated")),
        }
    }
}

impl Locator {
    /// The tenant's folder that a request is limited to, by its client or by its parameter.
    pub(super) fn folder(&self, asked: Option<&str>) -> Result<Option<String>, Problem> {
        match (&self.client.tenant, asked) {
            (None, Some(PROVIDER)) => Ok(Some(PROVIDER.to_owned())),
            (None, Some(asked)) if TenantId::parse(asked).is_none() => Err(Problem::parameter(
                "tenant",
                format!("`tenant` must be a tenant's name or id, or {PROVIDER}"),
            )),
            _ => Ok(view::requested_tenant(&self.node, &self.client, asked)?
                .map(|id| id.key().to_string())),
        }
    }

    /// The tenant whose audit log gets an access to a file: none, if that has been deleted.
    pub(super) fn audited_tenant(&self, file: &StoredFile) -> Option<Name> {
        let id = file.tenant()?;
        self.node
            .cluster()
            .read(|state| state.resources().has_tenant(&id))
            .then(|| id.name().clone())
    }

    /// The file for a call's id, or with a name as in a list.
    pub(super) async fn file(
        &self,
        id: &str,
        query: RecordingQuery,
    ) -> Result<StoredFile, Problem> {
        let Some(call) = call_in_file_name(id) else {
            return self
                .recordings(id, query, 1)
                .await?
                .pop()
                .ok_or_else(no_recording);
        };
        let mut names = Vec::new();
        for recording in self.recordings(call, query, usize::MAX).await? {
            names.push(recording.name.replace(recording.file_name(), id));
        }
        let found = Storage::of(&self.node)?
            .run(move |playback| playback.existing(names, 1))
            .await?;
        found.into_iter().next().ok_or_else(no_recording)
    }

    /// The first file of each recording of a call, at most `limit`. The caller's tenant comes first.
    pub(super) async fn recordings(
        &self,
        id: &str,
        query: RecordingQuery,
        limit: usize,
    ) -> Result<Vec<StoredFile>, Problem> {
        let storage = Storage::of(&self.node)?;
        let folder = self.folder(query.tenant.as_deref())?;
        if query
            .day
            .as_deref()
            .is_some_and(|day| midnight(day).is_none())
        {
            return Err(Problem::parameter(
                "day",
                "`day` must be a date such as 2026-03-01",
            ));
        }
        let is_exact = query.day.is_some()
            && query.tenant.is_some()
            && CallId::from_hex(id.as_bytes()).is_some();
        if !is_exact {
            let read_permits = self.read_permits.clone();
            match cdrs::of_call(&self.node, read_permits, &self.client, id.to_owned()).await {
                Ok(record) => {
                    let names = names(&record, folder.as_deref()).unwrap_or_default();
                    return storage
                        .run(move |playback| playback.existing(names, limit))
                        .await;
                }
                // A restore or the retention of records may have removed the CDR.
                Err(problem) if problem.is_not_found() && self.node.has_call_ended(id) => {}
                Err(problem) => return Err(problem),
            }
        }
        let id = id.to_owned();
        let search = storage.run(move |playback| {
            Ok(playback.search(&id, folder.as_deref(), query.day.as_deref(), limit))
        });
        match search.await? {
            Ok(found) => Ok(found),
            Err(FindError::Incomplete(day)) => Err(Problem::not_found(format!(
                "the call has no CDR, and no recording after {day}; for an earlier one, add ?day=YYYY-MM-DD"
            ))),
            Err(FindError::Store(error)) => Err(unavailable(error)),
        }
    }
}

pub(super) fn no_recording() -> Problem {
    Problem::not_found(
        "the call has no recording, or its file is still being assembled: try again shortly after the call has ended. \
         If there is still none, check `recording.file` of its trunk, and recording.keep_days of the node file",
    )
}

/// The call's id, if the text is the name of one of its files.
pub(super) fn call_in_file_name(text: &str) -> Option<&str> {
    let (call, _) = text.split_once('.')?;
    attachments::recording_of(&format!("2000-01-01/{PROVIDER}/{text}"))?;
    Some(call)
}

/// The names that the call's recordings may have, in one tenant's folder or in all.
pub(super) fn names(record: &Record, folder: Option<&str>) -> Option<Vec<String>> {
    let day = midnight(record.started_at.get(..10)?)?;
    let id = CallId::from_hex(record.id.as_bytes())?;
    let mut folders = Vec::new();
    if let Some(folder) = folder {
        folders.push(folder);
    } else {
        let called = record.called().iter().map(|called| &called.tenant_id);
        let events = record.owners.iter().flat_map(|owners| &owners.events);
        // A record without `owners` has only the name of a called tenant.
        let has_callee = record.owners.is_none() && record.callee_tenant != record.tenant;
        let callee = if has_callee {
            &record.callee_tenant
        } else {
            &None
        };
        let payer = record.tenant_id.as_ref().or(record.tenant.as_ref());
        let ids = payer.into_iter().chain(callee).chain(called);
        let ids = ids.chain(events.map(|event| &event.tenant_id));
        for id in ids.map(String::as_str).chain([PROVIDER]) {
            if !folders.contains(&TenantId::key_of(id)) {
                folders.push(TenantId::key_of(id));
            }
        }
    }
    let in_folder = |folder| {
        ["wav", "opus"].map(|extension| call::recording_name(day, Some(folder), id, extension))
    };
    Some(folders.into_iter().flat_map(in_folder).collect())
}

/// The start of a day that is written as `YYYY-MM-DD`.
pub(super) fn midnight(day: &str) -> Option<WallTime> {
    let mut numbers = day
        .split('-')
        .map(|number| number.parse::<u16>().ok().map(i64::from));
    let start = WallTime::midnight(numbers.next()??, numbers.next()??, numbers.next()??)?;
    (start.to_rfc3339().get(..10) == Some(day)).then_some(start)
}
