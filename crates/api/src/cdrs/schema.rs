//! The query and the list of CDRs, for OpenAPI only: responses are streamed from the files.

use serde_json::{Map, Value};
use utoipa::ToSchema;

use crate::record::CallDetailRecord;
use crate::route::openapi;

/// Which call detail records are wanted.
#[derive(ToSchema)]
#[allow(dead_code, reason = "it describes what `cdrs::read` reads by itself")]
pub(crate) struct RecordQuery {
    /// Those that follow this seq, oldest first: `next` of the page before, or 0
    after: Option<u64>,
    /// Those of calls that ended at this time or later
    since: Option<String>,
    /// Those of calls that ended before this time
    until: Option<String>,
    /// At most so many; 1,000 if left out
    limit: Option<u64>,
    /// With `since` and without `after`: the last `limit` records of the period, instead of the first
    newest: Option<bool>,
    /// Those before this seq: the page before, where the newest are asked for
    before: Option<u64>,
    trunk: Option<String>,
    /// A tenant's name or id. A name means its present tenant, or else the last that had it
    tenant: Option<String>,
    /// Of calls from or to this number, in any usual spelling; with `*` at its end, numbers that begin so
    number: Option<String>,
    /// Calls from this gateway, or with any attempt at it
    gateway: Option<String>,
    /// 486, or 4xx
    status: Option<String>,
    /// Only calls in which the audio from a side was bad
    bad_audio: Option<bool>,
    /// answered, bot, flow, abandoned, cancelled, unanswered, busy or failed
    outcome: Option<String>,
    /// Calls that were in the queue with this name, or in an unnamed one of this flow
    queue: Option<String>,
    /// Calls that went through the takeover with this seq
    takeover: Option<u64>,
    /// The call's id, or a Call-ID
    call_id: Option<String>,
    id: Option<String>,
}

/// Call detail records.
#[derive(ToSchema)]
#[allow(dead_code, reason = "it describes what is streamed")]
pub(crate) struct RecordList {
    items: Vec<CallDetailRecord>,
    /// The value of `after` for the next page, if there is one
    next: Option<u64>,
}

/// Describes a response with CDRs. Their objects have no further fields, although our own readers accept a later release's.
pub(super) fn closed<T: ToSchema>(schemas: &mut Map<String, Value>) -> Value {
    let reference = openapi::component::<T>(schemas);
    let objects =
        "CallDetailRecord CallAttempt RecordKey RecordQueue RecordOwners CalledTenant TenantEvent";
    for name in objects.split(' ') {
        schemas[name]["additionalProperties"] = false.into();
    }
    reference
}

#[cfg(test)]
mod tests {
    use super::*;
    use utoipa::PartialSchema as _;

    #[test]
    fn the_query_is_described_as_it_is_read() {
        let schema = serde_json::json!(RecordQuery::schema());
        let mut names: Vec<&str> = schema["properties"]
            .as_object()
            .unwrap()
            .keys()
            .map(String::as_str)
            .collect();
        let mut read = crate::cdrs::PARAMETERS.to_vec();
        names.sort_unstable();
        read.sort_unstable();
        assert_eq!(names, read);
    }
}
