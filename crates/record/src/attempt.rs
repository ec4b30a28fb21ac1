//! The egress INVITEs of a call, with their challenges, early dialogs and results.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use dialog::DialogState;
use machine::WallTime;
use serde::{Deserialize, Serialize};
use serde_indexed::{DeserializeIndexed, SerializeIndexed};
use trunk::{Target, Transport};

use crate::setback::Setback;
use crate::{Admit, TrunkOwner};

/// One egress INVITE is about to be sent.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct Attempt {
    /// Its number: the branch is f(call, number).
    #[serde(index = 1)]
    pub number: u16,
    /// The first target of the plan that may be tried; `apply` takes the first with free slots.
    #[serde(index = 2)]
    pub from_target: u16,
    /// The result of the previous attempt.
    #[serde(index = 3)]
    pub ended: AttemptEnd,
    /// A Session-Expires that the target demanded by 422 (RFC 4028 §7.3).
    #[serde(index = 4, skip_serializing_if = "Option::is_none")]
    pub session_expires: Option<u32>,
    /// The target's challenge, which this INVITE answers (RFC 3261 §22.3).
    #[serde(index = 5, skip_serializing_if = "Option::is_none")]
    pub challenge: Option<Box<Challenged>>,
    /// Targets from a 3xx, inserted into the plan at `from_target`.
    #[serde(index = 6, skip_serializing_if = "Vec::is_empty")]
    pub onward: Vec<Target>,
    /// The order of the API that it carries out. Since version 16.
    #[serde(index = 7, skip_serializing_if = "Option::is_none")]
    pub order: Option<u64>,
    /// The owners of the trunks of `onward`, as the call's node knew them. Since version 17.
    #[serde(index = 8, skip_serializing_if = "Vec::is_empty")]
    pub owners: Vec<TrunkOwner>,
    /// Why the call leaves the member of the previous attempt. Since version 18.
    #[serde(index = 9, skip_serializing_if = "Option::is_none")]
    pub setback: Option<Setback>,
}

impl Attempt {
    /// An attempt without a challenge, a demanded interval or new targets.
    pub const fn plain(number: u16, from_target: u16, ended: AttemptEnd) -> Attempt {
        Attempt {
            number,
            from_target,
            ended,
            session_expires: None,
            challenge: None,
            onward: Vec::new(),
            owners: Vec::new(),
            order: None,
            setback: None,
        }
    }

    /// The admission, with the redirect targets inserted into its plan.
    pub fn admit(&self, admit: &Arc<Admit>) -> Arc<Admit> {
        if self.onward.is_empty() {
            return admit.clone();
        }
        let mut admit = Admit::clone(admit);
        let at = usize::from(self.from_target).min(admit.plan.targets.len());
        admit
            .plan
            .targets
            .splice(at..at, self.onward.iter().cloned());
        Arc::new(admit)
    }
}

/// A gateway's challenge to an outgoing INVITE.
#[derive(Clone, Debug, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct Challenged {
    /// Whether it was a 407, and not a 401.
    #[serde(index = 1)]
    pub by_proxy: bool,
    /// `realm=`.
    #[serde(index = 2)]
    pub realm: String,
    /// `nonce=`.
    #[serde(index = 3)]
    pub nonce: String,
    /// `algorithm=`.
    #[serde(index = 4, skip_serializing_if = "Option::is_none")]
    pub algorithm: Option<String>,
    /// `opaque=`.
    #[serde(index = 5, skip_serializing_if = "Option::is_none")]
    pub opaque: Option<String>,
    /// Whether it offers `qop=auth`.
    #[serde(index = 6)]
    pub counts: bool,
    /// The number of INVITEs to this target that answered a challenge, including this one. The upper four bits count
    /// the earlier ones with the same nonce.
    #[serde(index = 7)]
    pub answers: u8,
    /// The host that sent it, if a name led there: only that host knows the nonce. Since version 16.
    #[serde(index = 8, skip_serializing_if = "Option::is_none")]
    pub host: Option<(Transport, SocketAddr)>,
    /// The gateway's registered account that responds to it. The answer removes the target that names it. Since version 18.
    #[serde(index = 9, skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
}

impl Challenged {
    /// The number of consecutive requests that answered the peer's challenges, including this one.
    pub const fn answers(&self) -> u8 {
        self.answers & 0xf
    }

    /// `nc=` of the INVITE: how often its nonce was used, this included (RFC 7616 §3.4).
    pub const fn count(&self) -> u32 {
        (self.answers >> 4) as u32 + 1
    }

    /// Counts another INVITE with the same nonce.
    pub fn use_again(&mut self) {
        self.answers = self.answers.saturating_add(0x10);
    }

    /// Continues the counters of `previous`, an answered challenge whose nonce was reported stale.
    pub fn after(mut self, previous: &Challenged) -> Challenged {
        let uses = if self.nonce == previous.nonce {
            (previous.answers & 0xf0).saturating_add(0x10)
        } else {
            0
        };
        self.answers = uses | (previous.answers() + 1);
        self
    }
}

/// The result of an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttemptEnd {
    /// Its final status; 408 for silence, 503 for an unreachable address (RFC 3261 §8.1.3.1).
    pub status: u16,
    /// When.
    pub at: WallTime,
}

/// An early dialog of an attempt (RFC 3261 §12.1). Committed first if the response was reliable.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct Progress {
    /// The attempt that it belongs to.
    #[serde(index = 1)]
    pub attempt: u16,
    /// The egress dialog.
    #[serde(index = 2)]
    pub dialog: DialogState,
    /// The provisional status that was relayed.
    #[serde(index = 3)]
    pub status: u16,
    /// The last RSeq seen, acknowledged or about to be (RFC 3262).
    #[serde(index = 4, skip_serializing_if = "Option::is_none")]
    pub rseq: Option<u32>,
    /// The SDP that it carried, if any.
    #[serde(index = 5, skip_serializing_if = "Option::is_none")]
    pub sdp: Option<Bytes>,
    /// When.
    #[serde(index = 6)]
    pub at: WallTime,
}
