//! The two sides of a call, their RTP ports, and the stored state of an answered leg.

use std::net::SocketAddr;

use bytes::Bytes;
use dialog::DialogState;
use serde::{Deserialize, Serialize};
use serde_indexed::{DeserializeIndexed, SerializeIndexed};
use smallvec::SmallVec;

use crate::Flow;

/// The caller's leg or the callee's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Side {
    /// Towards the caller.
    Ingress,
    /// Towards the callee.
    Egress,
}

impl Side {
    /// The caller's side, then the callee's.
    pub const BOTH: [Side; 2] = [Side::Ingress, Side::Egress];

    /// The far side.
    pub const fn other(self) -> Side {
        match self {
            Side::Ingress => Side::Egress,
            Side::Egress => Side::Ingress,
        }
    }
}

/// RTP ports on the home, one per media stream and side, in the order of the `m=` lines (RTCP is one above).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ports {
    /// The ports that the caller sends to.
    pub ingress: SmallVec<[u16; 2]>,
    /// The ports that the callee sends to.
    pub egress: SmallVec<[u16; 2]>,
}

impl Ports {
    /// The ports that the peer of a side sends to.
    pub fn of(&self, side: Side) -> &[u16] {
        if side == Side::Ingress {
            &self.ingress
        } else {
            &self.egress
        }
    }

    /// Those of both sides.
    pub fn pairs(&self) -> impl Iterator<Item = media::PortPair> {
        self.ingress
            .iter()
            .chain(&self.egress)
            .copied()
            .filter_map(media::PortPair::new)
    }
}

/// The committed state of one answered leg.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct LegState {
    /// The dialog.
    #[serde(index = 1)]
    pub dialog: DialogState,
    /// The flow for its messages.
    #[serde(index = 2)]
    pub flow: Flow,
    /// The SDP last sent to this peer.
    #[serde(index = 3)]
    pub local_sdp: Bytes,
    /// The SDP last received from this peer.
    #[serde(index = 4)]
    pub remote_sdp: Bytes,
    /// The learned source address of its RTP, if latched.
    #[serde(index = 5, skip_serializing_if = "Option::is_none")]
    pub latched: Option<SocketAddr>,
    /// The time until the session expires without a refresh (RFC 4028), in milliseconds from the commit.
    #[serde(index = 6, skip_serializing_if = "Option::is_none")]
    pub session_left_ms: Option<u32>,
    /// Set while the peer has yet to accept `local_sdp`, after a move that `flow` does not show.
    #[serde(index = 7, skip_serializing_if = "Option::is_none")]
    pub is_offer_owed: Option<bool>,
}
