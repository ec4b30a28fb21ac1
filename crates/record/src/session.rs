//! The answer of a call, and the later changes of its legs and addresses.

use std::net::SocketAddr;

use bytes::Bytes;
use machine::{ClusterTime, WallTime};
use serde_indexed::{DeserializeIndexed, SerializeIndexed};

use crate::{Flow, LegState, Ports, Side};

/// The callee answered. Committed before the callee's ACK and the caller's 200.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct Confirm {
    /// The attempt that won.
    #[serde(index = 1)]
    pub attempt: u16,
    /// The status of the answer (a 2xx).
    #[serde(index = 2)]
    pub status: u16,
    /// The caller's leg.
    #[serde(index = 3)]
    pub ingress: LegState,
    /// The callee's leg.
    #[serde(index = 4)]
    pub egress: LegState,
    /// Whether the offer comes in the caller's ACK (RFC 3261 §13.2.1).
    #[serde(index = 5)]
    pub delayed_offer: bool,
    /// When.
    #[serde(index = 6)]
    pub answered_at: WallTime,
}

impl Confirm {
    /// The leg of a side.
    pub const fn leg(&self, side: Side) -> &LegState {
        match side {
            Side::Ingress => &self.ingress,
            Side::Egress => &self.egress,
        }
    }
}

/// A leg changed: a re-INVITE, UPDATE or refresh, before we send it or before we acknowledge it.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct Update {
    /// Which leg.
    #[serde(index = 1)]
    pub side: Side,
    /// As it is now.
    #[serde(index = 2)]
    pub leg: LegState,
    /// The far leg, where the exchange changed both.
    #[serde(index = 3, skip_serializing_if = "Option::is_none")]
    pub far: Option<LegState>,
}

/// The call's address and ports in a new home. Committed before they are sent to a peer.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct Rehome {
    /// Our address towards the caller.
    #[serde(index = 1)]
    pub local: SocketAddr,
    /// RTP ports, where media is anchored.
    #[serde(index = 2, skip_serializing_if = "Option::is_none")]
    pub ports: Option<Ports>,
}

/// A re-INVITE whose sender may have received our 100, and so does not retransmit it.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct PendingInvite {
    /// The leg on which it arrived.
    #[serde(index = 1)]
    pub side: Side,
    /// The flow on which it arrived.
    #[serde(index = 2)]
    pub flow: Flow,
    /// The request.
    #[serde(index = 3)]
    pub request: Bytes,
    /// The CSeq with which it is passed on, if the other leg is on a stream. Since version 17.
    #[serde(index = 4, skip_serializing_if = "Option::is_none")]
    pub far_cseq: Option<u32>,
    /// The status of its refusal, which is committed before it is sent. Since version 17.
    #[serde(index = 5, skip_serializing_if = "Option::is_none")]
    pub refusal: Option<u16>,
}

/// The last re-INVITE that a call has originated on a stream, whose 2xx may not reach a successor.
#[derive(Clone, Copy, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct OwnInvite {
    /// The leg on which it is sent.
    #[serde(index = 1)]
    pub side: Side,
    /// Its CSeq.
    #[serde(index = 2)]
    pub cseq: u32,
    /// When it was committed.
    #[serde(index = 3)]
    pub at: ClusterTime,
}
