//! The committed state of a call's transfers.

use bytes::Bytes;
use machine::WallTime;
use serde::{Deserialize, Serialize};
use serde_indexed::{DeserializeIndexed, SerializeIndexed};
use trunk::Party;

use crate::id::CallId;
use crate::{LegState, Rehome, Side};

/// All that a successor needs to continue the transfers of a call.
#[derive(Clone, Debug, Default, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct TransferRecord {
    /// The number of the last leg that was added.
    #[serde(index = 1)]
    pub legs_added: u16,
    /// The side and CSeq of the last accepted REFER.
    #[serde(index = 2, skip_serializing_if = "Option::is_none")]
    pub last_refer: Option<(Side, u32)>,
    /// The pending INVITE to a transfer target.
    #[serde(index = 3, skip_serializing_if = "Option::is_none")]
    pub dialling: Option<Dialling>,
    /// The REFER subscriptions of the current legs.
    #[serde(index = 4, skip_serializing_if = "Vec::is_empty")]
    pub subscriptions: Vec<Subscription>,
    /// The leg that has replaced the caller's.
    #[serde(index = 5, skip_serializing_if = "Option::is_none")]
    pub ingress: Option<AddedLeg>,
    /// The leg that has replaced the callee's.
    #[serde(index = 6, skip_serializing_if = "Option::is_none")]
    pub egress: Option<AddedLeg>,
    /// The sides whose peers may still need a re-INVITE, in order.
    #[serde(index = 7, skip_serializing_if = "Vec::is_empty")]
    pub stale: Vec<Side>,
    /// The replaced legs that have not ended yet.
    #[serde(index = 8, skip_serializing_if = "Vec::is_empty")]
    pub former: Vec<FormerLeg>,
    /// The REFERs that were passed to the other leg.
    #[serde(index = 9, skip_serializing_if = "Vec::is_empty")]
    pub passed: Vec<PassedRefer>,
}

impl TransferRecord {
    /// The leg that has replaced the original one of a side.
    pub const fn added(&self, side: Side) -> Option<&AddedLeg> {
        match side {
            Side::Ingress => self.ingress.as_ref(),
            Side::Egress => self.egress.as_ref(),
        }
    }

    /// Whether the target of a transfer is being called.
    pub const fn is_dialling(&self) -> bool {
        self.dialling.is_some()
    }
}

/// A leg that is not one of the two that the call's INVITE made.
#[derive(Clone, Debug, Default, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct AddedLeg {
    /// Its number in the call, from which its tag and SRTP keys are derived.
    #[serde(index = 1)]
    pub number: u16,
    /// The trunk or gateway at its end. `None`: it is internal, and leads to another call.
    #[serde(index = 2, skip_serializing_if = "Option::is_none")]
    pub party: Option<Party>,
}

/// An internal INVITE without a final response.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct Dialling {
    /// The transferor's side.
    #[serde(index = 1)]
    pub side: Side,
    /// The number of the new leg.
    #[serde(index = 2)]
    pub number: u16,
    /// The INVITE as it was sent.
    #[serde(index = 3)]
    pub invite: Bytes,
    /// Whether the transferor has hung up.
    #[serde(index = 4)]
    pub has_left: bool,
}

/// The implicit subscription of a REFER (RFC 3515 §2.4.4).
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Subscription {
    /// The side that sent the REFER.
    pub side: Side,
    /// The CSeq of the REFER.
    pub id: u32,
    /// The status that the next NOTIFY reports.
    pub status: u16,
}

/// A replaced leg whose dialog or subscription has not ended yet.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct FormerLeg {
    /// The side that it was on.
    #[serde(index = 1)]
    pub side: Side,
    /// The trunk or gateway at its end.
    #[serde(index = 2, skip_serializing_if = "Option::is_none")]
    pub party: Option<Party>,
    /// Its dialog, flow and SDP.
    #[serde(index = 3)]
    pub leg: LegState,
    /// Whether its peer has hung up.
    #[serde(index = 4)]
    pub has_left: bool,
    /// Its REFER subscriptions.
    #[serde(index = 5, skip_serializing_if = "Vec::is_empty")]
    pub subscriptions: Vec<Subscription>,
}

/// A REFER that was passed on, with its CSeq on each leg: the `id` of its subscription (RFC 3515 §2.4.6).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PassedRefer {
    /// The side that sent it.
    pub from: Side,
    /// Its CSeq as received.
    pub received: u32,
    /// Its CSeq as sent on the other leg.
    pub sent: u32,
}

/// One leg takes the place of another.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct Replacement {
    /// The side of both.
    #[serde(index = 1)]
    pub side: Side,
    /// The new leg.
    #[serde(index = 2)]
    pub leg: LegState,
    /// The transfer state from then on.
    #[serde(index = 3)]
    pub transfers: TransferRecord,
    /// The call whose transfer this is, if that is another one.
    #[serde(index = 4, skip_serializing_if = "Option::is_none")]
    pub link: Option<Link>,
    /// The ports that a call with direct media has taken for the new leg. Since version 17.
    #[serde(index = 5, skip_serializing_if = "Option::is_none")]
    pub anchor: Option<Rehome>,
    /// Present if the new leg takes the place of a flow or a bot: the time of its answer. Since version 17.
    #[serde(index = 6, skip_serializing_if = "Option::is_none")]
    pub joined_at: Option<WallTime>,
    /// Present if the callee leaves the call: the time of that. Since version 18.
    #[serde(index = 7, skip_serializing_if = "Option::is_none")]
    pub transferred_at: Option<WallTime>,
}

/// The call that was transferred to this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    /// Its id.
    pub call: CallId,
    /// The number of transfers in a row that have led here.
    pub depth: u8,
}
