//! The CDR schema, for OpenAPI only: responses are streamed from the files.

use serde::Deserialize;
use utoipa::ToSchema;

use crate::steps::{CallOutcome, CallStep};

/// Which call detail records are wanted.
#[derive(Debug, Default, Deserialize, ToSchema)]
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
    /// The call's id, or a Call-ID
    call_id: Option<String>,
    id: Option<String>,
}

/// Call detail records.
#[derive(Debug, Deserialize, ToSchema)]
#[allow(dead_code, reason = "it describes what is streamed")]
pub(crate) struct RecordList {
    items: Vec<CallDetailRecord>,
    /// The value of `after` for the next page, if there is one
    next: Option<u64>,
}

/// One call, when it is over.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[allow(dead_code, reason = "it describes what is streamed")]
pub(crate) struct CallDetailRecord {
    /// Rises by one with each record of the cluster, and by more after a restore
    seq: u64,
    id: String,
    linked_id: Option<String>,
    call_id_a: String,
    call_id_b: Option<String>,
    tenant: Option<String>,
    trunk: Option<String>,
    account: Option<u8>,
    direction: String,
    from: String,
    to: String,
    asserted: Option<String>,
    presented_caller_id: Option<String>,
    cnam: Option<String>,
    diversion: Vec<String>,
    charge_number: Option<String>,
    isup_oli: Option<String>,
    jip: Option<String>,
    attestation: Option<String>,
    verstat: Option<String>,
    tag: Option<String>,
    tag_answer: Option<String>,
    node_start: u64,
    node_end: u64,
    started_at: String,
    ringing_at: Option<String>,
    answered_at: Option<String>,
    ended_at: String,
    duration_ms: u64,
    sip_status: u16,
    reason: String,
    hangup_by: String,
    gateway: Option<String>,
    attempts: Vec<CallAttempt>,
    redirect_server: Option<String>,
    redirected_to: Option<String>,
    redirect_verdict: Option<String>,
    redirect_rule: Option<String>,
    codec_a: Option<String>,
    codec_b: Option<String>,
    mos: Option<f64>,
    packets_lost: Option<u64>,
    events: Vec<String>,
    warnings: Vec<String>,
    tariff: Option<String>,
    /// A decimal number
    amount: Option<String>,
    currency: Option<String>,
    billing_number: Option<String>,
    /// RTP packets that the relay received from the caller
    packets_a: Option<u64>,
    /// The same from the callee
    packets_b: Option<u64>,
    /// The seconds that `amount` is for
    billed_s: Option<u64>,
    /// The name of the rate's destination, or its prefix
    destination: Option<String>,
    /// What the carrier charges, by the gateway's tariff; a decimal number
    cost: Option<String>,
    cost_currency: Option<String>,
    cost_tariff: Option<String>,
    cost_billed_s: Option<u64>,
    /// The time band of the rate; left out if it has none
    band: Option<String>,
    /// The same of the carrier's rate
    cost_band: Option<String>,
    /// The routing number (LRN) by which it was routed and rated in place of `to`
    routing_number: Option<String>,
    /// Of a call from one trunk to another: the called trunk's tenant
    callee_tenant: Option<String>,
    /// The called trunk
    callee_trunk: Option<String>,
    /// The caller ID that it was shown
    callee_caller_id: Option<String>,
    /// The international form of the number by which it was routed and rated, if that was dialled in another
    canonical_number: Option<String>,
    /// The share of the caller's RTP packets that did not reach the relay
    loss_percent_a: Option<f64>,
    /// The same of the callee's
    loss_percent_b: Option<f64>,
    /// The jitter of the caller's RTP packets at the relay (RFC 3550)
    jitter_ms_a: Option<f64>,
    /// The same of the callee's
    jitter_ms_b: Option<f64>,
    /// The side whose audio arrived damaged or not at all: caller, callee or both
    bad_audio: Option<String>,
    /// The id of `tenant`, such as bakery@1. A record of release 0.4 or earlier has none, and belongs to the first of that name
    tenant_id: Option<String>,
    /// Whose its parts are, if trunks of several owners took part. A tenant is not shown it
    owners: Option<RecordOwners>,
    /// The caller's visits to queues. A tenant is shown those to its own
    #[serde(default)]
    queues: Vec<RecordQueue>,
    outcome: CallOutcome,
    /// The member that answered, or else the target
    answered_by: Option<String>,
    /// The whole time in queues
    wait_ms: Option<u64>,
    /// Its menus, keys, waits and targets, oldest first
    steps: Vec<CallStep>,
}

/// A caller's visit to a queue.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[allow(dead_code, reason = "it describes what is streamed")]
pub(crate) struct RecordQueue {
    trunk: String,
    flow: String,
    /// Counted from 1
    step: u32,
    /// The queue's name, if it has one
    name: Option<String>,
    /// The id of the trunk's tenant
    tenant_id: Option<String>,
    joined_at: String,
    wait_ms: u64,
    /// answered, abandoned, overflowed or ended
    outcome: String,
}

/// The ids of the tenants that own the parts of a record; null is the provider.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[allow(dead_code, reason = "it describes what is streamed")]
pub(crate) struct RecordOwners {
    /// Of the caller's leg
    caller: Option<String>,
    /// Of the record's `trunk`
    trunk: Option<String>,
    /// Of each attempt
    attempts: Vec<Option<String>>,
    /// The other tenants that were called
    called: Vec<CalledTenant>,
    /// The events of each tenant's recordings and streams
    events: Vec<TenantEvent>,
}

/// A tenant that was called, and its first trunk.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[allow(dead_code, reason = "it describes what is streamed")]
pub(crate) struct CalledTenant {
    tenant_id: String,
    trunk: String,
    /// If the call went on without it: the status of its last attempt
    missed_status: Option<u16>,
    /// When that attempt ended
    missed_at: Option<String>,
}

/// An event of a tenant's recording or stream.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[allow(dead_code, reason = "it describes what is streamed")]
pub(crate) struct TenantEvent {
    tenant_id: String,
    event: String,
}

/// A target that was called.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[allow(dead_code, reason = "it describes what is streamed")]
pub(crate) struct CallAttempt {
    target: String,
    status: Option<u16>,
    started_at: String,
    ended_at: Option<String>,
    gateway: Option<String>,
    /// When its first 18x came
    ringing_at: Option<String>,
    /// Whether a trunk forwarded the call to it: then it is also in the record with the direction `forward`
    forwarded: Option<bool>,
    /// The member that was chosen or called, if any
    member: Option<String>,
    /// The caller's inputs to its menus, if it is a flow
    keys: Option<Vec<RecordKey>>,
}

/// A caller's input to a menu.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[allow(dead_code, reason = "it describes what is streamed")]
pub(crate) struct RecordKey {
    at: String,
    /// chosen, other or timeout
    result: String,
    /// The choice, if it has one or two keys
    key: Option<String>,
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
