//! The stored types of a call: its record, the commands that change it, their outcomes, and its CDR.
//!
//! `call` proposes the commands and `cluster` applies them; neither depends on the other. docs/internals/storage.md
//! describes how to add a field or a variant.
//!
//! Absent by design: SIP messages and timers.

mod application;
mod callee;
mod cdr;
mod conversation;
mod facts;
mod gateway_attempt;
mod id;
pub mod limit;
mod live;
mod relay;
mod services;
mod transfers;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use bytes::Bytes;
use dialog::DialogState;
use machine::{ClusterTime, WallTime};
use serde::{Deserialize, Serialize};
use serde_indexed::{DeserializeIndexed, SerializeIndexed};
use smallvec::SmallVec;
use trunk::{Caller, Name, Party, Plan, Target, Transport};

pub use passport::{Attestation, Verstat};

pub use crate::callee::CdrCallee;
pub use crate::cdr::{Cdr, CdrAttempt, CdrRedirect};
pub use crate::facts::{Details, Facts, Identified};
pub use crate::gateway_attempt::{AttemptResult, GatewayAttempt};
pub use crate::id::{CallId, Epoch, HomeId, Incarnation, NodeId, hex};
pub use crate::live::{CallRecord, Moments, Phase, Tried, slots_for, uncounted};
pub use crate::services::{
    DoneOrder, Listener, Playing, QueuePlace, RecordedFile, RecorderLeg, RecorderSession, ServiceRecord,
    recording_name,
};
pub use crate::transfers::{
    AddedLeg, Dialling, FormerLeg, Link, PassedRefer, Replacement, Subscription, TransferRecord,
};

/// The transport, addresses and connection of a leg's messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Flow {
    /// UDP, TCP or TLS.
    pub transport: Transport,
    /// Our address.
    pub local: SocketAddr,
    /// The peer's address.
    pub remote: SocketAddr,
    /// Which connection of the node's, 0 over UDP. Means nothing to a successor.
    pub connection: u64,
}

impl Flow {
    /// Whether this is the flow that a record has for an IVR.
    pub fn is_of_application(&self) -> bool {
        self.remote.ip().is_unspecified()
    }

    /// That flow, for a caller with this one. Its port is that of the discard service (RFC 863).
    pub fn of_application(self) -> Flow {
        let nowhere: IpAddr =
            if self.local.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        Flow { remote: SocketAddr::new(nowhere, 9), connection: 0, ..self }
    }

    /// As a connection's number: whichever the peer has opened to us from its address.
    pub const CAME: u64 = u64::MAX;

    /// The remote address of a leg between two calls of the cluster. No packet can come from it.
    pub const INTERNAL: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::BROADCAST), 9);

    /// Whether it leads to another call of the cluster. Its messages are routed by call id, and reach no socket.
    pub fn is_internal(&self) -> bool {
        self.remote == Flow::INTERNAL
    }

    /// Whether the transport retransmits by itself (RFC 3261 §17.1.1.2).
    pub fn is_reliable(&self) -> bool {
        self.transport != Transport::Udp
    }

    /// Whether SRTP keys may be sent along it.
    pub fn is_confidential(&self) -> bool {
        self.transport == Transport::Tls || self.is_internal()
    }
}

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

/// The key that identifies an INVITE (RFC 3261 §8.2.2.2, §17.2.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct InviteKey {
    /// Digest of Call-ID, From tag and CSeq.
    pub dialog: u128,
    /// Digest of the topmost Via's branch and sent-by.
    pub branch: u64,
}

impl InviteKey {
    /// The branch of a call that the API has placed. Its key is remembered for a day.
    pub const PLACED: u64 = u64::MAX;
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
        if side == Side::Ingress { &self.ingress } else { &self.egress }
    }

    /// Those of both sides.
    pub fn pairs(&self) -> impl Iterator<Item = media::PortPair> {
        self.ingress.iter().chain(&self.egress).copied().filter_map(media::PortPair::new)
    }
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
    pub facts: Facts,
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
}

impl Admit {
    /// The trunk that the call is billed on, and its account: the caller's, or the first that is called or forwards it.
    pub fn billed_on(&self) -> Option<(&Name, Option<u8>)> {
        let first = self.plan.targets.first();
        let trunk =
            std::iter::once(&self.party).chain(first.map(|target| &target.party)).find_map(
                |party| match party {
                    Party::Trunk { name, account } => Some((name, *account)),
                    Party::Gateway { .. } => None,
                },
            );
        trunk.or_else(|| Some((&first?.forwarded.as_ref()?.trunk, None)))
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
}

impl Attempt {
    /// An attempt without a challenge, a demanded interval or new targets.
    pub const fn plain(number: u16, from_target: u16, ended: AttemptEnd) -> Attempt {
        Attempt { number, from_target, ended, session_expires: None, challenge: None, onward: Vec::new() }
    }

    /// The admission, with the redirect targets inserted into its plan.
    pub fn admit(&self, admit: &Arc<Admit>) -> Arc<Admit> {
        if self.onward.is_empty() {
            return admit.clone();
        }
        let mut admit = Admit::clone(admit);
        let at = usize::from(self.from_target).min(admit.plan.targets.len());
        admit.plan.targets.splice(at..at, self.onward.iter().cloned());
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

    /// The same nonce goes into another INVITE.
    pub fn use_again(&mut self) {
        self.answers = self.answers.saturating_add(0x10);
    }

    /// Continues the counters of `had`, an answered challenge whose nonce was reported stale.
    pub fn after(mut self, had: &Challenged) -> Challenged {
        let uses = if self.nonce == had.nonce { (had.answers & 0xf0).saturating_add(0x10) } else { 0 };
        self.answers = uses | (had.answers() + 1);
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
}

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

/// An upper bound of an SRTP stream's packet index. Committed before the sequence number wraps (RFC 3711 §3.3.1), so
/// that a new owner knows the rollover count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// On which leg.
    pub side: Side,
    /// The index of its `m=` line.
    pub stream: u8,
    /// The counter.
    pub count: Count,
    /// The counter's upper bound.
    pub value: u32,
}

/// The counter that a mark bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Count {
    /// Half-rounds of the sequence number of this source, towards the peer.
    Sent(u32),
    /// The same, from the peer.
    Heard(u32),
    /// Blocks of 2¹⁶ SRTCP indices, towards the peer.
    Control,
}

impl Mark {
    /// Notes it among others of its call.
    pub fn note(self, marks: &mut Vec<Mark>) {
        let same = |it: &Mark| (it.side, it.stream, it.count) == (self.side, self.stream, self.count);
        let before = marks.iter().position(same).map(|at| marks.remove(at).value);
        if marks.len() == MARKS_MAX {
            marks.remove(0);
        }
        let value = before.map_or(self.value, |before| before.max(self.value));
        marks.push(Mark { value, ..self });
    }
}

/// A peer that changes its source more often has the oldest forgotten.
const MARKS_MAX: usize = 64;

/// The progress of a call in an IVR flow.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct IvrState {
    /// The flow.
    #[serde(index = 1)]
    pub flow: Name,
    /// The trunk whose call it is.
    #[serde(index = 2)]
    pub owner: Name,
    /// At which of its steps.
    #[serde(index = 3)]
    pub step: u16,
    /// The digits received in this step.
    #[serde(index = 4)]
    pub typed: String,
    /// The number of earlier prompts for this input.
    #[serde(index = 5)]
    pub tries: u8,
    /// The number of IVR flows that handled the call before this one.
    #[serde(index = 6)]
    pub flows: u8,
    /// Whether a target is being dialled.
    #[serde(index = 7)]
    pub connecting: bool,
    /// When this state began.
    #[serde(index = 8)]
    pub since: ClusterTime,
    /// The caller's place, in a queue. Since version 14, as is the next.
    #[serde(index = 9, skip_serializing_if = "Option::is_none")]
    pub queue: Option<Box<QueuePlace>>,
    /// Present if there is no flow, because a voice bot is a target of the plan itself.
    #[serde(index = 10, skip_serializing_if = "Option::is_none")]
    pub without_flow: Option<()>,
}

impl IvrState {
    /// A call that comes to a flow.
    pub fn new(flow: Name, owner: Name) -> IvrState {
        let (typed, since) = (String::new(), ClusterTime(0));
        IvrState {
            flow,
            owner,
            step: 0,
            typed,
            tries: 0,
            flows: 0,
            connecting: false,
            since,
            queue: None,
            without_flow: None,
        }
    }
}

/// The call is over. Slots go, the CDR is made.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct End {
    /// The final status of the INVITE (200 for an answered call).
    #[serde(index = 1)]
    pub status: u16,
    /// The reason as text.
    #[serde(index = 2)]
    pub reason: String,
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
}

/// A change to an admitted call.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Change {
    /// A further egress INVITE.
    Attempt(Attempt),
    /// An early dialog.
    Progress(Box<Progress>),
    /// The caller gave up; also before any 1xx came.
    Cancel(WallTime),
    /// The answer.
    Confirm(Box<Confirm>),
    /// The caller's ACK arrived, with the SDP answer to a delayed offer.
    Acked(Option<Bytes>),
    /// A leg changed.
    Update(Box<Update>),
    /// CSeqs up to this one may be used on a leg.
    Advance(Side, u32),
    /// The end.
    End(Box<End>),
    /// It goes on in another home.
    Rehome(Box<Rehome>),
    /// A new upper bound of an SRTP packet index.
    Mark(Mark),
    /// The IVR's current step.
    Ivr(Box<IvrState>),
    /// The tag header of the callee that answered.
    Tagged(String),
    /// A peer behind NAT is at this address now. Since version 14.
    Moved(Side, SocketAddr),
    /// The source address of a peer's media, if it differs from the address in its SDP. Since version 14.
    Latched(Side, Option<SocketAddr>),
    /// A warning for the CDR. Since version 14.
    Warned(String),
    /// The state of the call's transfers. Since version 14.
    Transfers(Box<TransferRecord>),
    /// A leg is replaced, and its slots are released. Since version 14.
    Replace(Box<Replacement>),
    /// The use of a nonce by an INVITE with Replaces. Since version 14.
    Proof(auth::Use),
    /// The results of slow lookups about the caller. Since version 14.
    Identified(Box<Identified>),
    /// The state of the call's recordings, listeners and orders. Since version 14.
    Services(Box<ServiceRecord>),
    /// A re-INVITE is being passed on; `None` once it is complete. Since version 15.
    Reinvite(Option<Box<PendingInvite>>),
}

impl Change {
    /// Whether only the main group can apply it: all nodes must see a caller in a queue, a recording, and the decision about an order.
    pub fn concerns_all_nodes(&self) -> bool {
        match self {
            Change::Replace(_) | Change::Proof(_) | Change::Services(_) => true,
            Change::Ivr(ivr) => ivr.queue.is_some(),
            _ => false,
        }
    }
}

/// A command that a call proposes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum CallCommand {
    /// Admit the call.
    Admit(Arc<Admit>),
    /// Record that it was refused.
    Refuse(Box<Refuse>),
    /// It changed.
    Change(Change),
}

impl CallCommand {
    /// Whether a message waits for the commit. Lazy commands join a later batch, at most 20 ms later.
    pub fn is_urgent(&self) -> bool {
        match self {
            CallCommand::Admit(_) | CallCommand::Refuse(_) => true,
            CallCommand::Change(change) => match change {
                Change::Attempt(_) | Change::Cancel(_) | Change::Confirm(_) => true,
                Change::Advance(..) | Change::Rehome(_) => true,
                Change::Identified(_) | Change::Services(_) => true,
                Change::Transfers(_) | Change::Replace(_) | Change::Proof(_) => true,
                Change::Progress(progress) => progress.rseq.is_some(),
                Change::Acked(sdp) => sdp.is_some(),
                Change::Reinvite(pending) => pending.is_some(),
                Change::Moved(..)
                | Change::Latched(..)
                | Change::Warned(_)
                | Change::Update(_)
                | Change::End(_)
                | Change::Mark(_)
                | Change::Ivr(_)
                | Change::Tagged(_) => false,
            },
        }
    }
}

/// The result of applying a command.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// Admitted, or the attempt granted: its slots are held.
    Target(u16),
    /// A limit was reached. A refused Admit produces a CDR; a refused Attempt leaves the call unchanged.
    Limited(Limited),
    /// The same INVITE was admitted before, as this call.
    Duplicate(CallId),
    /// The same INVITE was refused before, with this status; the caller may not have received the response.
    Refused(u16),
    /// The same request arrived over another path: 482 (RFC 3261 §8.2.2.2).
    Merged,
    /// The caller's digest was used before: it is challenged again.
    Replayed,
    /// Applied.
    Done,
    /// The home's epoch or the call is gone; nothing was applied.
    Stale,
}

/// The limit that refused a call or an attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limited {
    /// Which kind.
    pub kind: LimitedBy,
    /// The owner of the limit: a trunk or gateway, or a tenant for credit.
    pub scope: Name,
    /// Its value.
    pub limit: u32,
    /// Whether the full scope is the called side's.
    pub egress: bool,
    /// When the window allows again, in seconds (1–60), for the minute's rate.
    pub retry_after_s: u32,
}

/// Kinds of limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LimitedBy {
    /// Concurrent calls.
    Concurrent,
    /// Calls in a sliding minute.
    Minute,
    /// Calls in an hour.
    Hour,
    /// Calls in a day.
    Day,
    /// Calls in a week.
    Week,
    /// The credit of a tenant.
    Credit,
    /// A tenant with a credit limit calls a number that has no rate.
    Unpriced,
    /// What a tenant may spend in an hour. Since version 14, as is the next.
    CapPerHour,
    /// What it may spend in a day.
    CapPerDay,
}
