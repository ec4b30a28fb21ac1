//! The first command of a call: its admission or its refusal.

use std::sync::Arc;

use bytes::Bytes;
use machine::WallTime;
use serde::{Deserialize, Serialize};
use serde_indexed::{DeserializeIndexed, SerializeIndexed};
use trunk::{Caller, Name, Party, Plan};

use crate::Fingerprint;
use crate::{Facts, Flow, HomeId, NodeId, Ports};

/// The admission of a call. Committed before the caller is sent 100.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct Admit {
    /// The flow on which the INVITE arrived.
    #[serde(index = 1)]
    pub ingress: Flow,
    /// The INVITE as received, at most 8 KiB: Vias, From, To, Call-ID, CSeq, Record-Route, Contact, offer.
    #[serde(index = 2)]
    pub invite: Bytes,
    /// The key that identifies retransmissions and merged requests.
    #[serde(index = 3)]
    pub key: InviteKey,
    /// Drawn once: Call-IDs, tags and branches of both legs follow from it.
    #[serde(index = 4)]
    pub seed: u64,
    /// The calling party.
    #[serde(index = 5)]
    pub party: Party,
    /// The targets to try, and the slots that the call needs.
    #[serde(index = 6)]
    pub plan: Plan,
    /// The caller ID presented to the callee.
    #[serde(index = 7)]
    pub caller: Caller,
    /// The CDR fields that describe the parties.
    #[serde(index = 8)]
    pub facts: Arc<Facts>,
    /// Emergency calls bypass limits.
    #[serde(index = 9)]
    pub emergency: bool,
    /// RTP ports, where media is anchored.
    #[serde(index = 10, skip_serializing_if = "Option::is_none")]
    pub ports: Option<Ports>,
    /// When the INVITE arrived, by the home's clock.
    #[serde(index = 11)]
    pub started_at: WallTime,
    /// The nonce use that authenticated the caller; it is accepted only once (RFC 7616 §3.4).
    #[serde(index = 12, skip_serializing_if = "Option::is_none")]
    pub proof: Option<auth::Use>,
    /// The node whose API has placed the call at another node's virtual IP. Since version 17.
    #[serde(index = 13, skip_serializing_if = "Option::is_none")]
    pub placed_by: Option<NodeId>,
    /// Set if the caller names its public address, and a NAT changes its ports. Since version 18.
    #[serde(index = 14, skip_serializing_if = "Option::is_none")]
    pub has_changed_ports: Option<bool>,
    /// Set if the call was spread: the home that has its `ports`. The local address of `ingress` is then one of the
    /// home that received the INVITE, whichever home carries the call. Since version 18.
    #[serde(index = 15, skip_serializing_if = "Option::is_none")]
    pub carried_in: Option<HomeId>,
    /// The agent that has dialled it, and that is busy meanwhile. Since version 18, as is the next.
    #[serde(index = 16, skip_serializing_if = "Option::is_none")]
    pub calling_agent: Option<Name>,
    /// Present if the API has placed it, and calls its member also in a pause or a wrap-up.
    #[serde(index = 17, skip_serializing_if = "Option::is_none")]
    pub passes_pause: Option<()>,
}

impl Admit {
    /// The trunk that the call is billed on, and its account: the caller's, or else the first trunk of its first target.
    pub fn billed_on(&self) -> Option<(&Name, Option<u16>)> {
        if let Party::Trunk { name, account } = &self.party {
            return Some((name, *account));
        }
        let first = self.plan.targets.first()?;
        let trunk = first.trunks().next()?;
        Some((trunk, first.party.account_at(trunk)))
    }

    /// A copy whose plan has no targets.
    pub(crate) fn without_targets(&self) -> Admit {
        let plan = Plan {
            called: self.plan.called.clone(),
            tenant: self.plan.tenant.clone(),
            slots: self.plan.slots.clone(),
            windows: self.plan.windows.clone(),
            targets: Vec::new(),
            rating: self.plan.rating.clone(),
            ..self.plan
        };
        Admit {
            invite: self.invite.clone(),
            party: self.party.clone(),
            plan,
            caller: self.caller.clone(),
            facts: self.facts.clone(),
            ports: self.ports.clone(),
            calling_agent: self.calling_agent.clone(),
            ..*self
        }
    }
}

/// A call of an identified trunk that policy refuses: a CDR and nothing else.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct Refuse {
    /// The key that identifies retransmissions of the INVITE.
    #[serde(index = 1)]
    pub key: InviteKey,
    /// The calling party.
    #[serde(index = 2)]
    pub party: Party,
    /// The tenant of the trunk.
    #[serde(index = 3, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<Name>,
    /// The CDR fields that describe the parties.
    #[serde(index = 4)]
    pub facts: Facts,
    /// The final answer.
    #[serde(index = 5)]
    pub status: u16,
    /// The reason as text, starting with the rule's name.
    #[serde(index = 6)]
    pub reason: String,
    /// When the INVITE arrived.
    #[serde(index = 7)]
    pub started_at: WallTime,
    /// As in `Admit`.
    #[serde(index = 8, skip_serializing_if = "Option::is_none")]
    pub proof: Option<auth::Use>,
}

/// The key that identifies an INVITE (RFC 3261 §8.2.2.2, §17.2.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct InviteKey {
    /// Digest of Call-ID, From tag and CSeq. In an admission since version 18, its first 32 bits are a digest of the
    /// called number.
    pub dialog: u128,
    /// Digest of the topmost Via's branch and sent-by.
    pub branch: u64,
}

impl InviteKey {
    /// The branch of a call that the API has placed. From version 16 on, it has the [`Fingerprint`] of its request.
    pub const PLACED: u64 = u64::MAX;
    /// The greatest branch of any other INVITE.
    pub const ORDINARY_MAX: u64 = Fingerprint::of(0).within(InviteKey::PLACED) - 1;

    /// The key of the copy that a forking proxy has sent to one number. Copies for other numbers are calls of their own.
    #[must_use]
    pub const fn with_callee(self, digest: u32) -> InviteKey {
        InviteKey {
            dialog: (self.dialog << 32 >> 32) | (digest as u128) << 96,
            branch: self.branch,
        }
    }

    /// The key of another INVITE for the same number.
    #[must_use]
    pub const fn with_callee_of(self, other: InviteKey) -> InviteKey {
        self.with_callee((other.dialog >> 96) as u32)
    }

    /// The part that each message of the transaction yields, without the dial plan.
    #[must_use]
    pub const fn without_callee(self) -> InviteKey {
        self.with_callee(0)
    }

    /// Whether the API has placed the call. Its key is remembered for a day.
    pub const fn is_placed(&self) -> bool {
        self.branch > InviteKey::ORDINARY_MAX
    }
}
