//! Call transfer (RFC 3515, 3891, 5589).
//!
//! A transfer replaces one leg of an answered call, in one commit. The new leg is either an INVITE with Replaces that the call
//! receives, or an *internal* INVITE that it sends to the cluster itself, as a transferee would send it to the target:
//!
//! - without Replaces, that INVITE begins an ordinary call of the transferor, with its own limits, price and record;
//! - with Replaces, it replaces the transferor's leg of the other call, on whichever node or shard that is.
//!
//! Internal messages are routed by call id and never reach a socket. The INVITE is committed before it is sent, so a successor
//! sends the same one again and the transfer happens once.

mod accept;
mod anchor;
mod dial;
mod former;
mod internal_invite;
mod notifier;
mod pass;
mod refer;
mod replaces;
mod ringing;
mod session;
mod swap;

use accept::Acceptance;
use anchor::AwaitingPorts;
use former::Former;
use internal_invite::InternalInvite;
use machine::Instant;
use machine::museum::planted;
use notifier::Notifier;
use record::{Change, Flow, Side, TransferRecord};
use refer::Query;
use ringing::WaitingJoin;
use sip::{Message, Method, OwnedMessage};
use swap::Stale;

use crate::base::call_context::{CallContext, Waiting};
use crate::base::deadline::earliest;
use crate::base::hangup::Hangup;
use crate::dialogs::Dialogs;
use crate::dialogs::in_dialog::exchange::{Kind, SentRequest};
use crate::dialogs::leg::Leg;
use crate::media::Media;
use crate::wire::party_assertion::PARTY_HEADER;
use crate::wire::reject::LocalResponse;

pub use replaces::{has_valid_replaces, replaced_call, takes_replaces};

/// The transfer state of a call. A call that takes part in no transfer has none.
#[derive(Debug, Default)]
pub(crate) struct Transfers {
    /// The number of the last leg that was added or tried.
    legs_added: u16,
    /// The side and CSeq of the last REFER that was accepted.
    last_refer: Option<(Side, u32)>,
    /// The exchange of a REFER whose 202 waits for the commit.
    accepted: Option<u32>,
    /// The exchanges of REFERs that are passed on after a commit.
    passing: Vec<u32>,
    query: Option<Query>,
    internal_invite: Option<InternalInvite>,
    /// The subscriptions of the two present legs.
    notifiers: Vec<Notifier>,
    acceptance: Option<Acceptance>,
    awaiting_ports: Option<Box<AwaitingPorts>>,
    waiting_join: Option<WaitingJoin>,
    /// The side whose replacement is being committed.
    swapped: Option<Side>,
    /// Whether that new leg leads to a call which this one has made for the transfer.
    is_swapped_for_own: bool,
    /// Requests of replaced legs that wait for that commit.
    held: Vec<(OwnedMessage, Flow)>,
    stale: Stale,
    former: Vec<Former>,
}

impl Transfers {
    /// The next deadline. There is none while a commit is awaited.
    pub fn poll_timeout(&self, cx: &CallContext) -> Option<Instant> {
        if is_committing(cx) {
            return None;
        }
        let deadlines = [
            self.internal_invite
                .as_ref()
                .and_then(InternalInvite::poll_timeout),
            self.query.as_ref().and_then(Query::poll_timeout),
            self.acceptance.as_ref().and_then(Acceptance::poll_timeout),
            self.waiting_join.as_ref().map(WaitingJoin::poll_timeout),
            self.notifiers
                .iter()
                .filter_map(Notifier::poll_timeout)
                .min(),
            self.former.iter().filter_map(Former::poll_timeout).min(),
        ];
        earliest(&deadlines)
    }

    /// The side whose replacement by the leg to another party's call is being committed.
    pub const fn joined(&self) -> Option<Side> {
        if self.is_swapped_for_own {
            None
        } else {
            self.swapped
        }
    }

    /// Whether this call and another are being joined, which takes a few commits.
    pub fn is_joining(&self) -> bool {
        let invite = self.internal_invite.as_ref();
        self.joined().is_some() || invite.is_some_and(InternalInvite::is_about_to_join)
    }

    /// Whether an internal INVITE has no result yet.
    pub const fn is_dialling(&self) -> bool {
        self.internal_invite.is_some()
    }

    /// The side that the running transfer replaces.
    pub fn transferor(&self) -> Option<Side> {
        self.internal_invite.as_ref().map(InternalInvite::side)
    }

    /// The in-dialog requests in progress, on present and former legs.
    pub fn requests(&self) -> impl Iterator<Item = &SentRequest> + Clone {
        let former = self.former.iter().flat_map(Former::requests);
        self.notifiers
            .iter()
            .filter_map(Notifier::request)
            .chain(former)
    }

    /// Whether a request still waits for its response, so that a call which has ended must stay.
    pub fn is_busy(&self) -> bool {
        self.internal_invite.is_some()
            || !self.notifiers.is_empty()
            || self.former.iter().any(|former| !former.is_closed())
    }
}

fn is_committing(cx: &CallContext) -> bool {
    cx.waiting()
        .any(|waiting| matches!(waiting, Waiting::Transfer(_)))
}

/// The most requests that wait for the commit of a replacement.
const HELD_MAX: usize = 8;

/// The transfer state with the parts of the call that a transfer changes.
pub(crate) struct Transferring<'a> {
    pub state: &'a mut Transfers,
    pub cx: &'a mut CallContext,
    pub media: &'a mut Media,
    pub dialogs: &'a mut Dialogs,
    /// Whether an IVR has the call, and is not suspended for a join.
    pub is_in_flow: bool,
}

impl Transferring<'_> {
    /// Does whatever is due. Nothing is sent while a change of the transfer state is being committed. Gives a reason to end
    /// the call, if there is one.
    pub fn drive(&mut self) -> Option<Hangup> {
        if is_committing(self.cx) {
            return None;
        }
        self.accept_refer();
        self.finish_swap();
        self.drive_query();
        self.drive_passing();
        if is_committing(self.cx) {
            return None;
        }
        let hangup = self
            .drive_internal_invite()
            .or_else(|| self.drive_acceptance());
        if is_committing(self.cx) {
            return hangup;
        }
        let mut is_changed = self.drive_reports();
        is_changed |= self.renegotiate();
        is_changed |= self.dialogs.note_resent_refers();
        if is_changed && self.cx.is_answered() {
            self.cx.lazy(Change::Transfers(Box::new(self.record())));
        }
        hangup
    }

    /// Sends the NOTIFYs and BYEs that are due. Gives whether a subscription or a former leg has ended.
    fn drive_reports(&mut self) -> bool {
        let Transferring {
            state,
            cx,
            media,
            dialogs,
            ..
        } = self;
        let open = |state: &Transfers| {
            state.notifiers.len()
                + state
                    .former
                    .iter()
                    .filter(|former| !former.is_closed())
                    .count()
        };
        let before = open(state);
        for notifier in &mut state.notifiers {
            let Some(leg) = dialogs.legs_mut().get_mut(notifier.side()) else {
                break;
            };
            notifier.drive(cx, leg);
            if cx.is_answered() {
                dialogs.replenish_cseqs(cx, notifier.side());
            }
        }
        // No further CSeqs are reserved for a call that has ended.
        state
            .notifiers
            .retain(|notifier| !notifier.is_over() && (cx.is_answered() || notifier.is_sending()));
        for former in &mut state.former {
            former.drive(cx, dialogs.legs_mut(), media);
        }
        for former in state
            .former
            .extract_if(.., |former| former.is_forgotten(cx.now()))
        {
            dialogs.legs_mut().remove(former.leg());
        }
        open(state) != before
    }

    /// A connection that the call has used has ended.
    pub fn connection_lost(&mut self, lost: Flow) {
        for former in &self.state.former {
            former.connection_lost(self.cx, self.dialogs.legs_mut(), lost);
        }
    }

    /// A message could not be sent along a flow.
    pub fn unreachable(&mut self, flow: Flow) {
        for notifier in &mut self.state.notifiers {
            if let Some(leg) = self.dialogs.legs().get(notifier.side()) {
                notifier.unreachable(self.cx, leg, flow);
            }
        }
        for former in &mut self.state.former {
            former.unreachable(self.cx, self.dialogs.legs_mut(), flow);
        }
    }

    /// Takes a message that belongs to a transfer, and gives any other back.
    pub fn receive(&mut self, message: OwnedMessage, flow: Flow) -> Option<OwnedMessage> {
        let view = message.view();
        let is_taken = match view.method() {
            None => self.receive_response(&message, flow),
            Some(Method::Invite) if view.to_tag().ok().flatten().is_none() => {
                self.receive_invite(&message, flow)
            }
            Some(Method::Ack) => self.receive_ack(&view),
            Some(Method::Cancel) => false,
            Some(_) => self.receive_request(&message, flow),
        };
        (!is_taken).then_some(message)
    }

    fn receive_response(&mut self, message: &OwnedMessage, flow: Flow) -> bool {
        let now = self.cx.now();
        let view = message.view();
        for notifier in &mut self.state.notifiers {
            if notifier.receive(now, &view) {
                return true;
            }
        }
        for former in &mut self.state.former {
            if former.receive_response(now, &view) {
                return true;
            }
        }
        flow.is_internal()
            && (self.receive_query_response(&view) || self.receive_invite_response(message))
    }

    /// Takes a request that neither of the present legs owns.
    fn receive_request(&mut self, message: &OwnedMessage, flow: Flow) -> bool {
        let view = message.view();
        if self.leg_of(&view).is_some() {
            return false;
        }
        // Until the replacement is committed, a successor would go on with the old leg (I-9).
        if self.state.swapped.is_some() && self.dialogs.legs().owner_of(&view).is_some() {
            if self.state.held.len() < HELD_MAX {
                self.state.held.push((message.clone(), flow));
            }
            return true;
        }
        let of_former = |former: &mut Former| {
            former.receive_request(self.cx, self.dialogs.legs_mut(), &view, flow)
        };
        let status = match self.state.former.iter_mut().find_map(of_former) {
            Some(status) => status,
            None if !flow.is_internal() => return false,
            None if view.find(PARTY_HEADER).is_some() => return self.answer_query(message, flow),
            // The called side's dialog may be confirmed before this side's. The request is retransmitted.
            None if self
                .state
                .internal_invite
                .as_ref()
                .is_some_and(|internal_invite| internal_invite.has_call_id(&view)) =>
            {
                return true;
            }
            // It may be of an early dialog.
            None if !self.dialogs.legs().is_bridged() => return false,
            None => 481,
        };
        self.cx
            .refuse(message, flow, &LocalResponse::new(status, ""));
        true
    }

    /// The side whose present leg owns a message.
    fn leg_of(&self, message: &Message<'_>) -> Option<Side> {
        self.dialogs
            .legs()
            .iter()
            .find(|leg| leg.dialog().owns(message))
            .map(Leg::side)
    }

    /// The peer of a side has left. Gives whether it is the transferor of a running transfer, which goes on without it.
    pub fn transferor_leaves(&mut self, side: Side) -> bool {
        let internal_invite = self
            .state
            .internal_invite
            .as_mut()
            .filter(|internal_invite| internal_invite.side() == side && self.cx.is_answered());
        let Some(internal_invite) = internal_invite else {
            return false;
        };
        internal_invite.transferor_left();
        self.cx.set_bye_reason(Vec::new());
        if let Some(leg) = self.dialogs.legs_mut().get_mut(side) {
            leg.dialog_mut().end();
        }
        self.commit();
        true
    }

    /// The call ends: the running transfer is cancelled, and former legs get their BYE now.
    pub fn abort(&mut self) {
        self.state.query = None;
        self.cancel_internal_invite();
        for former in &mut self.state.former {
            former.close_soon();
        }
        self.drive_reports();
    }

    /// A proposal of the transfer was applied. `replacing` is an INVITE whose digest it counted.
    pub fn applied(&mut self, replacing: Option<Box<(OwnedMessage, Flow)>>, is_replayed: bool) {
        if let Some(replacing) = replacing {
            let (message, flow) = *replacing;
            self.proof_applied(&message, flow, is_replayed);
        } else if self.cx.is_answered() && !is_committing(self.cx) {
            // The BYE of a transferor that has left.
            self.dialogs.accept_all(self.cx, &Kind::Bye);
        }
    }

    /// Proposes the transfer state.
    fn commit(&mut self) {
        let change = Change::Transfers(Box::new(self.record()));
        self.cx.propose(change, Waiting::Transfer(None));
    }

    fn record(&self) -> TransferRecord {
        let Transferring {
            state, cx, dialogs, ..
        } = self;
        TransferRecord {
            legs_added: state.legs_added,
            last_refer: state.last_refer,
            dialling: state.internal_invite.as_ref().map(InternalInvite::record),
            subscriptions: state.notifiers.iter().map(Notifier::record).collect(),
            ingress: cx.added(Side::Ingress).cloned(),
            egress: cx.added(Side::Egress).cloned(),
            stale: state.stale.sides(),
            former: state
                .former
                .iter()
                .filter_map(|former| former.record(cx.now(), dialogs.legs()))
                .collect(),
            passed: dialogs.passed_refers().to_vec(),
        }
    }

    /// Continues the transfers of a restored call.
    pub fn restore(&mut self, record: &TransferRecord) {
        let cx = &*self.cx;
        *self.state = Transfers {
            legs_added: record.legs_added,
            last_refer: record.last_refer,
            internal_invite: record
                .dialling
                .as_ref()
                .and_then(|dialling| InternalInvite::new(dialling.clone(), cx)),
            notifiers: record
                .subscriptions
                .iter()
                .copied()
                .map(Notifier::new)
                .collect(),
            stale: Stale::restored(&record.stale),
            former: record
                .former
                .iter()
                .map(|former| Former::restore(cx, self.dialogs.legs_mut(), former))
                .collect(),
            ..Transfers::default()
        };
        if planted("transfer-forgotten") {
            self.state.internal_invite = None;
        }
        let left = record
            .dialling
            .as_ref()
            .filter(|dialling| dialling.has_left);
        if let Some(leg) = left.and_then(|dialling| self.dialogs.legs_mut().get_mut(dialling.side))
        {
            leg.dialog_mut().end();
        }
        // The CSeqs of former legs are reserved before one is used.
        if !self.state.former.is_empty() && !self.cx.is_over() {
            self.commit();
        }
    }
}
