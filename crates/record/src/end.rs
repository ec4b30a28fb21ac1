//! The end of a call: who hung up, why, and the quality of its media.

use machine::WallTime;
use serde::{Deserialize, Serialize};
use serde_indexed::{DeserializeIndexed, SerializeIndexed};
use trunk::SmolStr;

use crate::Owed;

/// The call is over. Slots go, the CDR is made.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct End {
    /// The final status of the INVITE (200 for an answered call).
    #[serde(index = 1)]
    pub status: u16,
    /// The reason as text.
    #[serde(index = 2)]
    pub reason: SmolStr,
    /// The initiator of the hangup.
    #[serde(index = 3)]
    pub by: HangupBy,
    /// When.
    #[serde(index = 4)]
    pub at: WallTime,
    /// The relay's statistics for the ingress leg.
    #[serde(index = 5, skip_serializing_if = "Option::is_none")]
    pub ingress_quality: Option<LegQuality>,
    /// The relay's statistics for the egress leg.
    #[serde(index = 6, skip_serializing_if = "Option::is_none")]
    pub egress_quality: Option<LegQuality>,
    /// Events for the CDR (`one-way-audio`, `no-audio-from-callee`, `private-address-from-caller`).
    #[serde(index = 7, skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<String>,
    /// If present, the record stays as a [`Closing`](crate::Closing) row. Since version 17.
    #[serde(index = 8, skip_serializing_if = "Option::is_none")]
    pub owed: Option<Owed>,
}

/// The initiator of a hangup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum HangupBy {
    /// The caller.
    Caller,
    /// The callee.
    Callee,
    /// This system: a limit, a timer or an operator.
    System,
}

/// The relay's statistics for the packets received from one peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LegQuality {
    /// Packets received.
    pub packets: u64,
    /// Packets missing by sequence number (RFC 3550 §A.3).
    pub lost: u64,
    /// Interarrival jitter in microseconds (RFC 3550 §A.8).
    pub jitter_us: u32,
    /// Estimated mean opinion score × 100; 0 when nothing was received.
    pub mos_x100: u16,
}
