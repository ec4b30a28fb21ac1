//! Call records, their changes, and CDRs.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dialog::{LocalCseq, Peer, Provisionals, Role, Session, Text};
use machine::{ClusterTime, WallTime};
use record::{
    AttemptEnd, Attestation, CallId, Epoch, Flow, HangupBy, HomeId, InviteKey, LegQuality, Mark,
    Moments, NodeId, Ports, Side, Verstat,
};
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;
use trunk::settings::IdentityHeader;
use trunk::{Direction, Host, Money, Name, Party, Slot, SlotList, SmolStr, Transport};

use super::{Frozen, frozen, frozen_enum, unchanged};

unchanged! {
    AttemptEnd, Attestation, CallId, Direction, Epoch, Flow, HangupBy, HomeId, Host, InviteKey, LegQuality, LocalCseq, Mark,
    Moments, NodeId, Party, Peer, Ports, Provisionals, Role, Session, Side, Slot, SmolStr, Verstat, auth::Use
}

frozen_enum! { CallCommand = record::CallCommand { Admit(admit: Arc<Admit>), Refuse(refuse: Box<Refuse>), Change(change: Change) } }

frozen_enum! { Change = record::Change {
    Attempt(attempt: Attempt), Progress(progress: Box<Progress>), Cancel(at: WallTime),
    Confirm(confirm: Box<Confirm>), Acked(sdp: Option<Bytes>), Update(update: Box<Update>),
    Advance(side: Side, cseq: u32), End(end: Box<End>), Rehome(rehome: Box<Rehome>),
    Mark(mark: Mark), Ivr(ivr: Box<IvrState>), Tagged(tag: String)
} }

frozen! { Admit = record::Admit {
    ingress: Flow, invite: Bytes, key: InviteKey, seed: u64, party: Party, plan: Plan, caller: Caller, facts: Arc<Facts>,
    emergency: bool, ports: Option<Ports>, started_at: WallTime, proof: Option<auth::Use>
} + placed_by, has_changed_ports, carried_in, calling_agent, passes_pause }

frozen! { Refuse = record::Refuse {
    key: InviteKey, party: Party, tenant: Option<Name>, facts: Facts, status: u16, reason: String, started_at: WallTime,
    proof: Option<auth::Use>
} }

frozen! { Plan = trunk::Plan {
    called: SmolStr, direction: Direction, tenant: Option<Name>, slots: SlotList, windows: SmallVec<[Name; 1]>,
    targets: Vec<Target>, emergency: bool, max_duration: Duration
} + rating }

frozen! { Target = trunk::Target {
    party: Party, uri: String, host: Host, port: Option<u16>, transport: Transport, slots: SlotList, is_failover: bool,
    registered: Option<Registration>, redirected | forwarded: Redirect
} + forwards, service, headers, restricted, from_former_source, delivered_by, agent }

frozen! { Registration = trunk::Registration { route: Vec<String>, user: String } + local }

frozen! { Forwarded = trunk::Forwarded { trunk: Name, tenant: Option<Name>, called: String, windows: Vec<Name> } + routing_number, rating }

frozen! { Caller = trunk::Caller {
    number: SmolStr, display: Option<String>, asserted: SmolStr, source: IdentityHeader, private: bool
} + restricted_to }

frozen! { Facts = record::Facts {
    call_id: SmolStr, from: SmolStr, to: SmolStr, asserted: Option<SmolStr>, presented: Option<SmolStr>, diversion: Vec<String>,
    charge_number | details: Charged, tag | tag_answer: Tags, warnings: Vec<String>
} + link, routing_number, rating, psap_callback, owners }

frozen! { Details = record::Details {
    cnam: Option<String>, isup_oli: Option<String>, jip: Option<String>, attestation: Option<Attestation>,
    verstat: Option<Verstat>
} }

frozen! { Attempt = record::Attempt {
    number: u16, from_target: u16, ended: AttemptEnd, session_expires: Option<u32>, challenge: Option<Box<Challenged>>,
    onward: Vec<Target>
} + order, owners, setback }

frozen! { Challenged = record::Challenged {
    by_proxy: bool, realm: String, nonce: String, algorithm: Option<String>, opaque: Option<String>, counts: bool, answers: u8
} + host, account }

frozen! { DialogState = dialog::DialogState {
    role: Role, confirmed: bool, secure: bool, call_id: Text, local_tag: Text, remote_tag: Text, local: Text,
    remote: Text, remote_target: Text, route_set: Box<[Text]>, cseq: LocalCseq, remote_cseq: Option<u32>,
    invite_cseq: u32, invite_offered: bool, invite_exchanged: bool, provisional: Provisionals, session: Option<Session>,
    min_se_s: u32, peer: Peer
} }

frozen! { Progress = record::Progress {
    attempt: u16, dialog: DialogState, status: u16, rseq: Option<u32>, sdp: Option<Bytes>, at: WallTime
} }

frozen! { LegState = record::LegState {
    dialog: DialogState, flow: Flow, local_sdp: Bytes, remote_sdp: Bytes, latched: Option<SocketAddr>,
    session_left_ms: Option<u32>
} + is_offer_owed }

frozen! { Confirm = record::Confirm {
    attempt: u16, status: u16, ingress: LegState, egress: LegState, delayed_offer: bool, answered_at: WallTime
} }

frozen! { Update = record::Update { side: Side, leg: LegState, far: Option<LegState> } }

frozen! { Rehome = record::Rehome { local: SocketAddr, ports: Option<Ports> } }

frozen! { IvrState = record::IvrState {
    flow: Name, owner: Name, step: u16, typed: String, tries: u8, flows: u8, connecting: bool, since: ClusterTime
} + queue, without_flow, offer, queued_at, granted_place, queue_name, lost_attempt, note }

frozen! { End = record::End {
    status: u16, reason: SmolStr, by: HangupBy, at: WallTime, ingress_quality: Option<LegQuality>,
    egress_quality: Option<LegQuality>, events: Vec<String>
} + owed }

frozen! { CallRecord = record::CallRecord {
    id: CallId, home: HomeId, epoch: Epoch, admit: Arc<Admit>, attempts: SmallVec<[Tried; 1]>, attempt: u16,
    session_expires: Option<u32>, challenge: Option<Box<Challenged>>, slots: SlotList, ringing_at: Option<WallTime>,
    phase: Phase, moments: Moments, marks: Apart<Vec<Mark>>, ivr: Apart<Option<Box<record::IvrState>>>
} + transfers, replaced_call_id, services, reinvite, events, order, queues, foreign, dismissals, own_invites,
  retry_flow }

frozen! { Tried = record::Tried {
    target: u16, party: Party, uri: SmolStr, redirected | forwarded: Redirect, started_at: WallTime, ended: Option<AttemptEnd>
} + keys, member, delivered_by, agent, transferred_at }

frozen_enum! { Phase = record::Phase {
    Ringing { early: Vec<Progress>, cancelled: bool }, Answered { confirm: Box<Confirm>, acked: bool }
} }

frozen! { Cdr = record::Cdr {
    id: CallId, linked: Option<CallId>, call_id_a: SmolStr, call_id_b: Option<Text>, tenant: Option<Name>,
    trunk: Option<Name>, account: Option<u16>, direction: Direction, facts: Arc<Facts>, node_start: NodeId, node_end: NodeId,
    started_at: WallTime, ringing_at: Option<WallTime>, answered_at: Option<WallTime>, ended_at: WallTime, sip_status: u16,
    reason: SmolStr, hangup_by: HangupBy, gateway: Option<Name>, attempts: SmallVec<[CdrAttempt; 1]>,
    redirect: Option<Box<CdrRedirect>>,
    codec_a: Option<SmolStr>, codec_b: Option<SmolStr>, ingress_quality: Option<LegQuality>, egress_quality: Option<LegQuality>,
    events: Vec<String>, price: Apart<Option<Box<trunk::Price>>>
} + callee, cost, later_tenant, owners, queues, member_trunk, transferred_at }

frozen! { CdrAttempt = record::CdrAttempt { target: SmolStr, status: Option<u16>, started_at: WallTime, ended_at: Option<WallTime> }
+ gateway, ringing_at, forwarded_by, keys, member }

frozen! { CdrRedirect = record::CdrRedirect { server: String, to: String, rule: String, forwarded: bool } }

frozen! { Price = trunk::Price { tariff: Name, currency: String, amount: Option<Money> } + billed_s, destination, band }

/// A field that takes no bytes: a snapshot has it in a section of its own.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Apart<T>(std::marker::PhantomData<T>);

impl<T: Default> Frozen for Apart<T> {
    type Live = T;

    fn of(_: &T) -> Option<Apart<T>> {
        Some(Apart(std::marker::PhantomData))
    }

    fn into_live(self) -> T {
        T::default()
    }
}

/// A call record, followed by the fields that it leaves out.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct FullRecord(Box<CallRecord>, Vec<Mark>, Option<Box<IvrState>>);

impl Frozen for FullRecord {
    type Live = Arc<record::CallRecord>;

    fn of(live: &Self::Live) -> Option<FullRecord> {
        Some(FullRecord(
            Box::new(CallRecord::of(live)?),
            live.marks.clone(),
            Frozen::of(&live.ivr)?,
        ))
    }

    fn into_live(self) -> Self::Live {
        Arc::new(record::CallRecord {
            marks: self.1,
            ivr: self.2.into_live(),
            ..*self.0.into_live()
        })
    }
}

/// The redirect that led to a target, with the trunk that pays for the leg. A payer without a redirect has no such form.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Redirect(Option<Box<Redirected>>);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Redirected {
    server: String,
    rule: String,
    hops: u8,
    headers: Vec<(String, String)>,
    forwarded: Option<Box<Forwarded>>,
}

impl Frozen for Redirect {
    type Live = (
        Option<Box<trunk::Redirected>>,
        Option<Box<trunk::Forwarded>>,
    );

    fn of((redirected, forwarded): &Self::Live) -> Option<Redirect> {
        let Some(trunk::Redirected {
            server,
            rule,
            hops,
            headers,
            ..
        }) = redirected.as_deref().cloned()
        else {
            return forwarded.is_none().then_some(Redirect(None));
        };
        Some(Redirect(Some(Box::new(Redirected {
            server,
            rule,
            hops,
            headers,
            forwarded: Frozen::of(forwarded)?,
        }))))
    }

    fn into_live(self) -> Self::Live {
        let Some(Redirected {
            server,
            rule,
            hops,
            headers,
            forwarded,
        }) = self.0.map(|boxed| *boxed)
        else {
            return (None, None);
        };
        let reauthorized = forwarded
            .as_ref()
            .is_some_and(|by| by.trunk.as_str() == rule);
        (
            Some(Box::new(trunk::Redirected {
                server,
                rule,
                hops,
                headers,
                reauthorized,
            })),
            forwarded.into_live(),
        )
    }
}

/// `charge_number`, with the caller's details if there are any.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Charged {
    Nobody,
    Number(String),
    Detailed(Option<String>, Box<Details>),
}

impl Frozen for Charged {
    type Live = (Option<String>, Option<Box<record::Details>>);

    fn of((number, details): &Self::Live) -> Option<Charged> {
        Some(match (number.clone(), details) {
            (number, Some(details)) => Charged::Detailed(number, Frozen::of(details)?),
            (Some(number), None) => Charged::Number(number),
            (None, None) => Charged::Nobody,
        })
    }

    fn into_live(self) -> Self::Live {
        match self {
            Charged::Nobody => (None, None),
            Charged::Number(number) => (Some(number), None),
            Charged::Detailed(number, details) => (number, Some(details.into_live())),
        }
    }
}

/// The caller's tag, followed by U+001F and the callee's if that has one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Tags(Option<String>);

impl Frozen for Tags {
    type Live = (Option<String>, Option<String>);

    fn of((caller, callee): &Self::Live) -> Option<Tags> {
        let both = callee
            .as_ref()
            .map(|callee| format!("{}\u{1f}{callee}", caller.as_deref().unwrap_or_default()));
        Some(Tags(both.or_else(|| caller.clone())))
    }

    fn into_live(self) -> Self::Live {
        match self.0.as_deref().and_then(|both| both.split_once('\u{1f}')) {
            Some((caller, callee)) => (
                (!caller.is_empty()).then(|| caller.to_owned()),
                Some(callee.to_owned()),
            ),
            None => (self.0, None),
        }
    }
}
