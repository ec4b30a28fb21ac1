//! What a call still owes its peers, and the row that outlives its end until that is delivered.

use std::ops::Not;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use machine::ClusterTime;
use serde_indexed::{DeserializeIndexed, SerializeIndexed};
use trunk::Party;

use crate::{CallRecord, End, Flow};

/// An ended call whose last messages may be undelivered. It has its CDR, and holds no slot.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct Closing {
    /// The record at the end.
    #[serde(index = 1)]
    pub record: Arc<CallRecord>,
    /// The final status of the caller's INVITE.
    #[serde(index = 2)]
    pub status: u16,
    /// What a successor sends.
    #[serde(index = 3)]
    pub owed: Owed,
    /// When the end was committed.
    #[serde(index = 4)]
    pub at: ClusterTime,
}

impl Closing {
    /// How long a row stays at most: 96 s for a peer to reconnect, and one transaction.
    pub const LIFETIME: Duration = Duration::from_secs(128);

    /// The row that an end leaves, if it has `owed`.
    pub fn of(record: Arc<CallRecord>, end: &End, at: ClusterTime) -> Option<Closing> {
        Some(Closing {
            record,
            status: end.status,
            owed: end.owed.clone()?,
            at,
        })
    }
}

/// The messages that were undelivered when a call's end was proposed. Its replaced legs and recorders are in its record.
#[derive(Clone, Debug, Default, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct Owed {
    /// Whether the caller's leg needs a BYE.
    #[serde(index = 1, skip_serializing_if = "Not::not")]
    pub bye_to_caller: bool,
    /// Whether the callee's leg needs one.
    #[serde(index = 2, skip_serializing_if = "Not::not")]
    pub bye_to_callee: bool,
    /// The failure response to the caller's INVITE.
    #[serde(index = 3, skip_serializing_if = "Option::is_none")]
    pub refusal: Option<Bytes>,
    /// The status of the final response to the record's pending re-INVITE.
    #[serde(index = 4, skip_serializing_if = "Option::is_none")]
    pub reinvite_status: Option<u16>,
    /// The requests to callees that have no leg. They take the place of the record's.
    #[serde(index = 5, skip_serializing_if = "Vec::is_empty")]
    pub dismissals: Vec<Dismissal>,
}

/// The request that releases a callee for which the call has no use.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct Dismissal {
    /// The way to that callee.
    #[serde(index = 1)]
    pub flow: Flow,
    /// A CANCEL; or a BYE, if the callee has answered.
    #[serde(index = 2)]
    pub request: Bytes,
    /// The ACK that precedes a BYE.
    #[serde(index = 3, skip_serializing_if = "Option::is_none")]
    pub ack: Option<Bytes>,
    /// The party whose registration the request follows.
    #[serde(index = 4, skip_serializing_if = "Option::is_none")]
    pub party: Option<Party>,
}
