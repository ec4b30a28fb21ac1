//! The answered legs of a call, and the bridge between two of its ends.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use dialog::Dialog;
use machine::Instant;
use machine::museum::planted;
use record::{Flow, LegState, Side};
use sip::{Message, Uri};
use smallvec::SmallVec;
use trunk::Hop;

use crate::base::call_context::CallContext;
use crate::base::io::Output;
use crate::base::profile::CallProfile;
use crate::base::sides::Sides;
use crate::dialogs::in_dialog::exchange::SentRequest;
use crate::dialogs::message::Request;
use crate::dialogs::reachability::dialog_check::LegCheck;
use crate::dialogs::takeover::lost_acks::LostAcks;
use crate::media::Described;
use crate::wire::next_hop::{NextHopName, follow_connection};

/// The number of a leg in its call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LegId(u16);

/// What a leg is to its call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Caller,
    Callee,
    /// Another leg has taken its place on this side. Its flow is its next hop.
    Replaced(Side),
}

impl Role {
    pub const fn of(side: Side) -> Role {
        match side {
            Side::Ingress => Role::Caller,
            Side::Egress => Role::Callee,
        }
    }
}

/// The ACK of the 2xx that made a leg (RFC 3261 §13.2.2.4).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ack {
    Done,
    /// Our 2xx is retransmitted until the peer's ACK. So long the peer gets no BYE (§15).
    Awaited,
    /// The peer's 2xx has an offer. Our ACK waits for the answer of the other leg (§13.2.1).
    Owed,
    /// Our ACK has carried that answer, and so does each retransmission.
    WithAnswer,
}

/// The offer of the node's own address to a leg, while the home's address is on its way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fallback {
    Untried,
    /// The re-INVITE has no final response yet.
    Offered,
    /// It was accepted, refused or impossible.
    Settled,
}

/// One answered leg.
#[derive(Debug)]
pub(crate) struct Leg {
    id: LegId,
    role: Role,
    pub(super) dialog: Dialog,
    /// The flow of the peer's last message.
    pub(super) flow: Flow,
    pub(super) ack: Ack,
    /// Our address as the peer knows it; differs from the flow's until a re-INVITE updates it.
    pub(super) known_at: SocketAddr,
    /// The id of its account's binding at which the peer is, and with which it moves.
    pub(super) binding: Option<u32>,
    pub(super) fallback: Fallback,
    /// Whether the peer has refused our last offer of another session or address.
    pub(super) has_refused_offer: bool,
    /// Whether the peer has yet to accept our new media address, while it knows our SIP address.
    pub(super) is_offer_owed: bool,
    pub(super) check: LegCheck,
    pub(super) lost_acks: Option<Box<LostAcks>>,
    next_hop_name: NextHopName,
}

impl Leg {
    /// A leg whose peer knows our address on its flow.
    pub fn new(side: Side, dialog: Dialog, flow: Flow) -> Leg {
        let id = LegId(0);
        let role = Role::of(side);
        let next_hop_name = NextHopName::default();
        Leg {
            id,
            role,
            dialog,
            flow,
            ack: Ack::Done,
            known_at: flow.local,
            binding: None,
            fallback: Fallback::Untried,
            has_refused_offer: false,
            is_offer_owed: false,
            check: LegCheck::default(),
            lost_acks: None,
            next_hop_name,
        }
    }

    /// A leg that was committed `passed` ago.
    pub fn restore(cx: &CallContext, side: Side, state: &LegState, mut passed: Duration) -> Leg {
        if planted("session-timer-restarts") {
            passed = Duration::ZERO;
        }
        let left = state
            .session_left_ms
            .map(|left| Duration::from_millis(left.into()).saturating_sub(passed));
        let dialog = Dialog::restore(
            cx.now(),
            state.dialog.clone(),
            cx.dialog_settings(side),
            left,
        );
        Leg {
            known_at: state.flow.local,
            is_offer_owed: state.is_offer_owed == Some(true),
            ..Leg::new(side, dialog, cx.leg_flow(side, state))
        }
    }

    /// A replaced leg. Its party is no longer that of its side, and it stays at the address that its peer knows.
    pub fn restore_replaced(cx: &CallContext, side: Side, state: &LegState) -> Leg {
        let mut leg = Leg::restore(cx, side, state, Duration::ZERO);
        if let Some(flow) = cx.flow_back(state.flow) {
            leg.flow.local = flow.local;
        }
        leg
    }

    /// The side whose party's settings apply.
    pub const fn side(&self) -> Side {
        match self.role {
            Role::Caller => Side::Ingress,
            Role::Callee => Side::Egress,
            Role::Replaced(side) => side,
        }
    }

    pub const fn dialog(&self) -> &Dialog {
        &self.dialog
    }

    pub const fn dialog_mut(&mut self) -> &mut Dialog {
        &mut self.dialog
    }

    pub const fn has_refused_offer(&self) -> bool {
        self.has_refused_offer
    }

    /// Whether no node has the address by which its peer knows us.
    pub(super) fn is_contact_lost(&self, profile: &CallProfile) -> bool {
        !self.flow.is_internal()
            && !profile
                .context()
                .can_send_from(self.flow.transport, self.known_at)
    }

    pub const fn flow(&self) -> Flow {
        self.flow
    }

    /// Sends further requests over the connection on which the peer has sent one.
    pub fn follow_connection(&mut self, received: Flow) {
        follow_connection(&mut self.flow, received);
    }

    /// The state to commit. The session deadline is stored as time remaining, since a new owner has another clock.
    pub fn state(&self, now: Instant, media: &Described) -> LegState {
        let left = self.dialog.session_ends().map(|at| at.since(now));
        LegState {
            dialog: self.dialog.state().clone(),
            flow: Flow {
                local: self.known_at,
                ..self.flow
            },
            local_sdp: media.ours.clone(),
            remote_sdp: media.theirs.clone(),
            latched: media.latched,
            is_offer_owed: self.is_offer_owed.then_some(true),
            session_left_ms: left.map(|left| u32::try_from(left.as_millis()).unwrap_or(u32::MAX)),
        }
    }

    /// The host of the name in the peer's Route or Contact, once DNS has answered.
    fn found(&self) -> Option<Hop> {
        self.next_hop_name.found(self.dialog.state())
    }

    /// The next hop of a request, if the peer's last message came along `known`.
    pub fn next_hop(&self, profile: &CallProfile, known: Flow) -> Flow {
        match self.role {
            Role::Replaced(_) => self.flow,
            _ => profile.next_hop(self.side(), self.dialog.state(), known, self.found()),
        }
    }

    /// Whether the peer can be reached only at the source of its messages, which come along `flow`.
    pub(super) fn is_behind_nat(&self, profile: &CallProfile, flow: Flow) -> bool {
        let Ok(uri) = Uri::parse(self.dialog.state().next_hop()) else {
            return false;
        };
        let named = uri
            .socket_address(0)
            .or_else(|| Some(self.found()?.address));
        named.is_none_or(|named| profile.source(self.side(), flow).is_behind_nat(named.ip()))
    }

    /// Whether the peer's Route or Contact names an address, so that it may send requests from there.
    pub fn names(&self, profile: &CallProfile, address: IpAddr) -> bool {
        let target = Uri::parse(self.dialog.state().remote_target.as_bytes()).ok();
        target
            .and_then(|uri| uri.socket_address(0))
            .is_some_and(|target| target.ip() == address)
            || self.next_hop(profile, self.flow).remote.ip() == address
    }

    /// Starts a DNS lookup for a new host name in the peer's Route or Contact.
    pub(super) fn look_up(&mut self, cx: &mut CallContext) {
        let dialog = self.dialog.state();
        let Some(name) = self.next_hop_name.update(dialog) else {
            return;
        };
        let uri = Uri::parse(dialog.next_hop()).ok();
        if let Some(wanted) = uri.and_then(|uri| cx.source(self.side(), self.flow).wanted(&uri)) {
            cx.output(Output::LocatePeer {
                name,
                wanted,
                draw: cx.seed(),
            });
        }
    }

    /// DNS has answered.
    pub(super) fn located(&mut self, profile: &CallProfile, name: &str, hops: &[Hop]) {
        if self.next_hop_name.entry.as_deref() == Some(name) {
            self.next_hop_name.hop = profile
                .source(self.side(), self.flow)
                .choose(profile.context(), hops)
                .map(Box::new);
        }
    }

    /// Fixes the next hop of a leg whose peer need not be the present party of its side.
    pub(super) fn detach(&mut self, profile: &CallProfile) {
        self.flow = self.next_hop(profile, self.flow);
        self.role = Role::Replaced(self.side());
    }

    /// Writes a request and starts its transaction.
    pub fn start_request(&self, cx: &CallContext, request: &Request<'_>) -> SentRequest {
        let side = (self.side(), !matches!(self.role, Role::Replaced(_)));
        cx.start_request(
            cx.now(),
            side,
            (self.dialog.state(), self.next_hop(cx, self.flow)),
            request,
        )
    }

    /// Sends the ACK of the 2xx to the INVITE with this number, and gives it. `known` is as in `next_hop`.
    pub fn send_ack(&self, cx: &mut CallContext, known: Flow, cseq: u32, body: &[u8]) -> Bytes {
        let flow = self.next_hop(cx, known);
        let ack = cx.write_ack(self.side(), self.dialog.state(), flow, cseq, body);
        cx.send(flow, ack.clone());
        ack
    }
}

/// One end of a bridge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    Leg(LegId),
    Application,
}

/// The answered legs of a call. Requests and media pass between the two ends of the bridge. There is no bridge until
/// the caller is answered.
#[derive(Debug, Default)]
pub(crate) struct Legs {
    list: SmallVec<[Leg; 2]>,
    bridge: Option<Sides<End>>,
    added: u16,
}

impl Legs {
    /// Adds a leg outside the bridge.
    pub fn add(&mut self, leg: Leg) -> LegId {
        self.added += 1;
        self.list.push(Leg {
            id: LegId(self.added),
            ..leg
        });
        LegId(self.added)
    }

    pub fn remove(&mut self, id: LegId) {
        self.list.retain(|leg| leg.id != id);
    }

    /// Bridges the caller's leg to another end.
    pub fn bridge(&mut self, egress: End) {
        self.bridge = self.with_role(Role::Caller).map(|leg| Sides {
            ingress: End::Leg(leg.id),
            egress,
        });
    }

    pub const fn is_bridged(&self) -> bool {
        self.bridge.is_some()
    }

    pub fn has_application(&self) -> bool {
        self.bridge
            .is_some_and(|bridge| bridge.egress == End::Application)
    }

    pub fn by_id(&self, id: LegId) -> Option<&Leg> {
        self.list.iter().find(|leg| leg.id == id)
    }

    pub fn by_id_mut(&mut self, id: LegId) -> Option<&mut Leg> {
        self.list.iter_mut().find(|leg| leg.id == id)
    }

    /// The leg to whose dialog a message belongs, whether or not it is bridged.
    pub fn owner_of(&self, message: &Message<'_>) -> Option<&Leg> {
        self.list.iter().find(|leg| leg.dialog.owns(message))
    }

    /// The leg with a role, whether or not it is bridged.
    pub fn with_role(&self, role: Role) -> Option<&Leg> {
        self.list.iter().find(|leg| leg.role == role)
    }

    pub(super) fn with_role_mut(&mut self, role: Role) -> Option<&mut Leg> {
        self.list.iter_mut().find(|leg| leg.role == role)
    }

    fn id_at(&self, side: Side) -> Option<LegId> {
        let End::Leg(id) = *self.bridge?.of(side) else {
            return None;
        };
        Some(id)
    }

    /// The leg at one end of the bridge.
    pub fn get(&self, side: Side) -> Option<&Leg> {
        self.by_id(self.id_at(side)?)
    }

    pub fn get_mut(&mut self, side: Side) -> Option<&mut Leg> {
        self.by_id_mut(self.id_at(side)?)
    }

    /// The bridged legs.
    pub fn iter(&self) -> impl Iterator<Item = &Leg> {
        Side::BOTH.into_iter().filter_map(|side| self.get(side))
    }

    /// Bridges a new leg in the place of the end on its side, and gives that end.
    pub fn replace(&mut self, profile: &CallProfile, leg: Leg) -> Option<End> {
        let side = leg.side();
        let old = *self.bridge?.of(side);
        if let Some(old) = self.get_mut(side) {
            old.detach(profile);
        }
        let new = self.add(leg);
        *self.bridge.as_mut()?.of_mut(side) = End::Leg(new);
        Some(old)
    }

    /// Adds a restored leg that was replaced before the takeover.
    pub fn add_replaced(&mut self, leg: Leg) -> LegId {
        self.add(Leg {
            role: Role::Replaced(leg.side()),
            ..leg
        })
    }
}
