//! The fields of a CDR, each with the tenants that are shown it.

use serde::de::MapAccess;
use serde_json::Value;
use utoipa::ToSchema;

use super::{CallAttempt, RecordOwners, RecordQueue};
use crate::steps::{CallOutcome, CallStep};

/// The tenants of a call that are shown a field as it is stored.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Audience {
    All,
    /// All but a called tenant that the call has gone on without.
    Parties,
    /// The tenant that the record is billed to.
    Payer,
    /// The payer, if it has sent the caller's INVITE.
    Caller,
    /// The payer, if it has the record's trunk. A call that is forwarded to another customer is billed on that one's.
    Trunk,
    /// The payer, if it has all targets.
    Targets,
    /// The payer, if it has the called trunk too.
    Callee,
    /// None: each gets a value of its own.
    Computed,
    /// None.
    Provider,
}

macro_rules! fields {
    ($($(#[$($attribute:tt)*])* $name:ident: $type:ty => $audience:ident,)*) => {
        /// One call, when it is over.
        #[derive(Clone, Default, ToSchema)]
        pub struct CallDetailRecord {
            $($(#[$($attribute)*])* pub $name: $type,)*
        }

        #[derive(Clone, Copy)]
        #[allow(non_camel_case_types, reason = "they are the names of the fields")]
        pub(super) enum Field {
            $($name,)*
        }

        impl CallDetailRecord {
            /// A copy in which the fields of other audiences are empty.
            pub(super) fn copy_for(&self, is_in: &dyn Fn(Audience) -> bool) -> CallDetailRecord {
                let mut copy = CallDetailRecord::default();
                $(if is_in(Audience::$audience) {
                    copy.$name.clone_from(&self.$name);
                })*
                copy
            }

            /// Reads the value of a key, unless no field has that name.
            pub(super) fn read<'de, A: MapAccess<'de>>(&mut self, key: &str, map: &mut A) -> Result<Option<Field>, A::Error> {
                match key {
                    $(stringify!($name) => {
                        self.$name = map.next_value()?;
                        Ok(Some(Field::$name))
                    })*
                    _ => Ok(None),
                }
            }

            pub(super) fn write(&self, field: Field, out: &mut Vec<u8>) -> serde_json::Result<()> {
                match field {
                    $(Field::$name => {
                        out.extend_from_slice(concat!('"', stringify!($name), "\":").as_bytes());
                        serde_json::to_writer(out, &self.$name)
                    })*
                }
            }
        }
    };
}

fields! {
    /// Rises by one with each record of the cluster, and by more after a restore
    seq: u64 => All,
    id: String => All,
    linked_id: Option<String> => Payer,
    call_id_a: String => Caller,
    call_id_b: Option<String> => Parties,
    tenant: Option<String> => Payer,
    trunk: Option<String> => Trunk,
    account: Option<u16> => Trunk,
    direction: String => Payer,
    #[schema(value_type = String, required)]
    from: Option<String> => Caller,
    to: String => All,
    asserted: Option<String> => Caller,
    presented_caller_id: Option<String> => Payer,
    cnam: Option<String> => Caller,
    diversion: Vec<String> => Caller,
    charge_number: Option<String> => Caller,
    isup_oli: Option<String> => Caller,
    jip: Option<String> => Caller,
    attestation: Option<String> => Payer,
    verstat: Option<String> => Payer,
    tag: Option<String> => Caller,
    tag_answer: Option<String> => Parties,
    node_start: u64 => All,
    node_end: u64 => All,
    started_at: String => All,
    ringing_at: Option<String> => Parties,
    answered_at: Option<String> => Parties,
    ended_at: String => Parties,
    duration_ms: u64 => Parties,
    sip_status: u16 => Parties,
    reason: String => Parties,
    hangup_by: String => Parties,
    gateway: Option<String> => Payer,
    attempts: Vec<CallAttempt> => Computed,
    redirect_server: Option<String> => Targets,
    redirected_to: Option<String> => Targets,
    redirect_verdict: Option<String> => Targets,
    redirect_rule: Option<String> => Targets,
    codec_a: Option<String> => Parties,
    codec_b: Option<String> => Parties,
    mos: Option<f64> => Parties,
    packets_lost: Option<u64> => Parties,
    events: Vec<String> => Computed,
    warnings: Vec<String> => Caller,
    tariff: Option<String> => Trunk,
    /// A decimal number
    amount: Option<String> => Payer,
    currency: Option<String> => Payer,
    billing_number: Option<String> => Payer,
    /// RTP packets that the relay received from the caller
    packets_a: Option<u64> => Parties,
    /// The same from the callee
    packets_b: Option<u64> => Parties,
    /// The seconds that `amount` is for
    billed_s: Option<u64> => Payer,
    /// The name of the rate's destination, or its prefix
    destination: Option<String> => Payer,
    /// What the carrier charges, by the gateway's tariff; a decimal number
    cost: Option<String> => Provider,
    cost_currency: Option<String> => Provider,
    cost_tariff: Option<String> => Provider,
    cost_billed_s: Option<u64> => Provider,
    /// The time band of the rate; left out if it has none
    band: Option<String> => Payer,
    /// The same of the carrier's rate
    cost_band: Option<String> => Provider,
    /// The trunk of the member that the last attempt has called; left out if that was no member
    member_trunk: Option<String> => Targets,
    /// When the member that answered it transferred it; left out if none did
    transferred_at: Option<String> => Targets,
    /// The routing number (LRN) by which it was routed and rated in place of `to`
    routing_number: Option<String> => Payer,
    /// Of a call from one trunk to another: the called trunk's tenant
    callee_tenant: Option<String> => Callee,
    /// The called trunk
    callee_trunk: Option<String> => Callee,
    /// The caller ID that it was shown
    callee_caller_id: Option<String> => Callee,
    /// The international form of the number by which it was routed and rated, if that was dialled in another
    canonical_number: Option<String> => Payer,
    /// The share of the caller's RTP packets that did not reach the relay
    loss_percent_a: Option<f64> => Parties,
    /// The same of the callee's
    loss_percent_b: Option<f64> => Parties,
    /// The jitter of the caller's RTP packets at the relay (RFC 3550)
    jitter_ms_a: Option<f64> => Parties,
    /// The same of the callee's
    jitter_ms_b: Option<f64> => Parties,
    /// The side whose audio arrived damaged or not at all: caller, callee or both
    bad_audio: Option<String> => Parties,
    /// The id of `tenant`, such as bakery@1. A record of release 0.4 or earlier has none, and belongs to the first of that name
    tenant_id: Option<String> => Payer,
    /// Whose its parts are, if trunks of several owners took part. A tenant is not shown it
    owners: Option<RecordOwners> => Provider,
    /// The caller's visits to queues. A tenant is shown those to its own
    #[schema(required = false)]
    queues: Vec<RecordQueue> => Computed,
    #[schema(value_type = CallOutcome)]
    outcome: String => Computed,
    /// The member that answered, or else the target
    answered_by: Option<String> => Computed,
    /// The whole time in queues
    wait_ms: Option<u64> => Computed,
    /// Its menus, keys, waits and targets, oldest first
    #[schema(value_type = Vec<CallStep>)]
    steps: Vec<Value> => Computed,
}
