//! The dialogs of a call (RFC 3261 §12): the early ones, the answered legs, and their requests.

pub(crate) mod attempt;
pub(crate) mod in_dialog;
pub(crate) mod leg;
pub(crate) mod message;
pub(crate) mod reachability;
pub(crate) mod release;
pub(crate) mod takeover;

use std::borrow::Cow;

use bytes::Bytes;
use dialog::{Dialog, RefreshBy};
use machine::museum::planted;
use machine::{ClusterTime, Instant};
use record::{CallRecord, Change, Confirm, Flow, LegState, PassedRefer, Side, Update};
use sip::Method;
use trunk::Hop;

use crate::base::call_context::{CallContext, Waiting};
use crate::base::hangup::Hangup;
use crate::base::profile::CallProfile;
use crate::dialogs::attempt::early_dialogs::EarlyDialogs;
use crate::dialogs::in_dialog::exchange::Exchange;
use crate::dialogs::in_dialog::exchanges::Exchanges;
use crate::dialogs::leg::{Ack, End, Leg, Legs, Role};
use crate::dialogs::reachability::liveness::Liveness;
use crate::dialogs::release::dismissals::Dismissals;
use crate::dialogs::takeover::pending_invite;
use crate::dialogs::takeover::rehome::Rehoming;
use crate::media::Media;
use crate::media::security::SdpRole;

/// An outgoing request that cannot be sent yet.
#[derive(Debug)]
enum Queued {
    /// BYE, with its reason.
    Bye(Cow<'static, str>),
    Refresh(RefreshBy),
    /// The request of an exchange, by its number.
    SendOn(u32),
    /// The re-INVITE that names another home.
    Rehome,
    /// OPTIONS, to check that the peer is still there.
    Presence,
    /// INFO with a digit that was pressed for so many milliseconds.
    Digit(char, u16),
    /// The same in an early dialog, given by its index and flow.
    EarlyDigit(Box<(usize, Flow)>, char, u16),
}

/// The dialogs of a call and their in-dialog requests.
#[derive(Debug, Default)]
pub(crate) struct Dialogs {
    /// The early dialogs of the current attempt.
    early: EarlyDialogs,
    legs: Legs,
    exchanges: Exchanges,
    dismissals: Dismissals,
    /// Outgoing requests that wait for a CSeq, or for the ACK that allows a BYE.
    queued: Vec<(Side, Queued)>,
    /// Peers that do not have our new address or SDP yet.
    rehoming: Option<Box<Rehoming>>,
    /// After a restore, until both peers are known to be there.
    liveness: Option<Box<Liveness>>,
    /// The REFERs that were passed on, newest first.
    passed_refers: Vec<PassedRefer>,
    /// The side whose requests wait behind a REFER, while the CSeq of that REFER is being committed.
    held_for_refer: Option<Side>,
    /// The number of the exchange whose re-INVITE is in the record.
    pending_invite: Option<u32>,
    /// The last CSeq of a request in an early dialog with a callee.
    last_early_cseq: u32,
    /// The CSeq of our last request in any early dialog with the caller. Its other dialogs continue above that, because
    /// some callers keep one remote CSeq for all our tags.
    last_caller_cseq: u32,
    /// Whether the caller has been sent an 18x of the present attempt, and so knows the dialog before its 200.
    has_rung: bool,
    /// Until when a callee whose ACK is lost waits for it.
    ack_wanted_until: Instant,
}

impl Dialogs {
    /// The legs of an answered call, from its record.
    pub fn restore(
        cx: &mut CallContext,
        time: ClusterTime,
        record: &CallRecord,
        confirm: &Confirm,
    ) -> Dialogs {
        let mut caller = Leg::restore(
            cx,
            Side::Ingress,
            &confirm.ingress,
            time.since(record.moments.ingress),
        );
        if planted("bridge-lost") {
            caller.dialog.end();
        }
        let callee = || {
            Leg::restore(
                cx,
                Side::Egress,
                &confirm.egress,
                time.since(record.moments.egress),
            )
        };
        let callee = (!record.is_in_flow()).then(callee);
        let passed_refers = record
            .transfers
            .as_ref()
            .map(|transfers| transfers.passed.clone())
            .unwrap_or_default();
        let passed = time.since(record.moments.egress);
        let mut dialogs = Dialogs {
            passed_refers,
            has_rung: !record.is_in_flow()
                && record.ringing_at >= record.attempts.last().map(|tried| tried.started_at),
            ack_wanted_until: cx.now() + cx.times().give_up().saturating_sub(passed),
            ..Dialogs::default()
        };
        dialogs.connect(cx, caller, callee, confirm.delayed_offer);
        dialogs
    }

    /// Whether no request is in progress or waits to be sent.
    pub fn is_idle(&self) -> bool {
        self.exchanges.iter().next().is_none() && self.queued.is_empty() && self.rehoming.is_none()
    }

    /// Bridges the caller to a callee, or to the application. A caller that is answered already keeps its leg.
    /// `is_delayed`: the callee has made the offer.
    pub fn connect(
        &mut self,
        cx: &mut CallContext,
        mut caller: Leg,
        callee: Option<Leg>,
        is_delayed: bool,
    ) {
        if self.legs.is_bridged() {
            assert!(
                self.legs.has_application(),
                "only the application gives its place to a callee"
            );
        } else {
            caller.dialog.skip_cseq_past(self.last_caller_cseq);
            self.legs.add(caller);
        }
        let end = callee.map_or(End::Application, |mut callee| {
            cx.note_callee_dialog(callee.dialog.state());
            callee.ack = if is_delayed {
                Ack::WithAnswer
            } else {
                Ack::Done
            };
            End::Leg(self.legs.add(callee))
        });
        self.legs.bridge(end);
    }

    pub const fn early(&self) -> &EarlyDialogs {
        &self.early
    }

    pub const fn early_mut(&mut self) -> &mut EarlyDialogs {
        &mut self.early
    }

    /// Drops the early dialogs of an attempt that is over.
    pub fn clear_early(&mut self) {
        // Digits for a target that has not answered must not reach the next one.
        let legs = &self.legs;
        self.queued.retain(|(side, queued)| {
            !matches!(queued, Queued::EarlyDigit(..)) || legs.get(*side).is_some()
        });
        self.early = EarlyDialogs::default();
    }

    pub const fn set_has_rung(&mut self, has_rung: bool) {
        self.has_rung = has_rung;
    }

    pub const fn legs(&self) -> &Legs {
        &self.legs
    }

    pub const fn legs_mut(&mut self) -> &mut Legs {
        &mut self.legs
    }

    /// The dialog of the bridged leg on a side.
    pub fn dialog(&self, side: Side) -> Option<&Dialog> {
        self.legs.get(side).map(Leg::dialog)
    }

    pub fn dialog_mut(&mut self, side: Side) -> Option<&mut Dialog> {
        self.legs.get_mut(side).map(Leg::dialog_mut)
    }

    pub const fn dismissals(&mut self) -> &mut Dismissals {
        &mut self.dismissals
    }

    pub const fn exchanges(&self) -> &Exchanges {
        &self.exchanges
    }

    /// Whether an exchange is in an early dialog: on a side that has no leg yet.
    pub fn is_early(&self, index: usize) -> bool {
        let Some(exchange) = self.exchanges.get(index) else {
            return false;
        };
        let sides = [
            exchange.received.as_ref().map(|received| received.side),
            exchange.sent.as_ref().map(|sent| sent.side),
        ];
        sides
            .into_iter()
            .flatten()
            .any(|side| self.legs.get(side).is_none())
    }

    fn has_ack(&self, side: Side, ack: Ack) -> bool {
        self.legs.get(side).is_some_and(|leg| leg.ack == ack)
    }

    fn change_ack(&mut self, side: Side, from: Ack, to: Ack) {
        if let Some(leg) = self.legs.get_mut(side)
            && leg.ack == from
        {
            leg.ack = to;
        }
    }

    /// Whether the caller's 200 is being retransmitted.
    pub fn awaits_ack(&self) -> bool {
        self.has_ack(Side::Ingress, Ack::Awaited)
    }

    pub fn await_ack(&mut self) {
        self.change_ack(Side::Ingress, Ack::Done, Ack::Awaited);
    }

    /// The caller's ACK has arrived, or never will.
    pub fn stop_awaiting_ack(&mut self) {
        self.change_ack(Side::Ingress, Ack::Awaited, Ack::Done);
    }

    /// Whether the callee made the offer, so that its ACK carries the answer.
    pub fn is_delayed(&self) -> bool {
        self.owes_ack() || self.has_ack(Side::Egress, Ack::WithAnswer)
    }

    /// Whether the callee's ACK waits for the caller's.
    pub fn owes_ack(&self) -> bool {
        self.has_ack(Side::Egress, Ack::Owed)
    }

    /// Holds the callee's ACK until the caller's, if the callee made the offer.
    pub fn hold_ack(&mut self) {
        self.change_ack(Side::Egress, Ack::WithAnswer, Ack::Owed);
    }

    /// The set-up is over.
    pub fn end_setup(&mut self) {
        self.clear_early();
        self.stop_awaiting_ack();
        self.change_ack(Side::Egress, Ack::Owed, Ack::WithAnswer);
    }

    /// Acknowledges the callee's 2xx; with the caller's answer, where the callee made the offer.
    pub fn acknowledge_answer(&mut self, cx: &mut CallContext, media: &mut Media, answer: &Bytes) {
        self.change_ack(Side::Egress, Ack::Owed, Ack::WithAnswer);
        let offer = media.theirs(Side::Egress);
        let is_delayed = self.is_delayed();
        let Some(callee) = self.dialog_mut(Side::Egress) else {
            return;
        };
        let body = if answer.is_empty() && is_delayed {
            // The caller has left without one.
            media
                .refuse_all(cx, &offer)
                .map(Bytes::from)
                .unwrap_or_default()
        } else {
            media
                .describe(cx, Side::Egress, answer, SdpRole::Answer(&offer))
                .unwrap_or_default()
        };
        let cseq = callee.state().invite_cseq;
        callee.sent_request(Method::Ack, cseq, !body.is_empty());
        media.sent(Side::Egress, body);
        self.ack_wanted_until = cx.now() + cx.times().give_up();
        self.repeat_ack(cx, media, cseq);
    }

    /// Sends the ACK of the callee's 2xx to the INVITE or re-INVITE of this number.
    fn repeat_ack(&self, cx: &mut CallContext, media: &Media, cseq: u32) {
        let callee = self
            .legs
            .get(Side::Egress)
            .filter(|leg| leg.ack != Ack::Owed && !cx.awaits_confirm());
        let Some(callee) = callee else { return };
        let has_answer = callee.ack == Ack::WithAnswer && cseq == callee.dialog.state().invite_cseq;
        let answer = if has_answer {
            media.ours(Side::Egress)
        } else {
            Bytes::new()
        };
        callee.send_ack(cx, callee.flow, cseq, &answer);
    }

    /// The callee has retransmitted a 2xx: its ACK was lost, perhaps with a predecessor (RFC 3261 §13.2.2.4).
    pub fn acknowledge_again(
        &mut self,
        cx: &mut CallContext,
        media: &Media,
        cseq: u32,
        flow: Flow,
    ) {
        self.repeat_ack(cx, media, cseq);
        self.exchanges.repeat_bye(cx, flow);
    }

    /// Configures the relay with the SDP negotiated at both ends of the bridge, and starts the checks of new legs.
    pub fn relay_answered(&self, cx: &mut CallContext, media: &mut Media) {
        if let Some(caller) = self.legs.get(Side::Ingress) {
            media.relay_answered(cx, caller.flow, self.legs.get(Side::Egress).map(Leg::flow));
        }
        self.start_dialog_checks(cx);
    }

    /// The state of a side's leg, to be committed.
    pub fn leg_state(&self, cx: &CallContext, media: &Media, side: Side) -> Option<LegState> {
        Some(self.legs.get(side)?.state(cx.now(), media.described(side)?))
    }

    /// Proposes the state of a side's leg, and with `both` that of the far leg too.
    fn propose_update(
        &self,
        cx: &mut CallContext,
        media: &Media,
        side: Side,
        both: bool,
        waiting: Waiting,
    ) {
        let Some(leg) = self.leg_state(cx, media, side) else {
            return;
        };
        let far = if both {
            self.leg_state(cx, media, side.other())
        } else {
            None
        };
        cx.propose(Change::Update(Box::new(Update { side, leg, far })), waiting);
    }

    /// Proposes a leg's present state. No action waits for it.
    pub fn propose_leg(&self, cx: &mut CallContext, media: &Media, side: Side) {
        self.propose_update(cx, media, side, false, Waiting::Lazy);
    }

    /// Proposes the answer of the callee that this attempt reached, or of the application.
    pub fn propose_confirm(&self, cx: &mut CallContext, media: &Media, attempt: u16, status: u16) {
        let state = |side: Side| {
            let mut state = self.leg_state(cx, media, side)?;
            // A CSeq reservation in flight commits before this state, which must not undo it (I-31).
            if let Some(reserved_to) = cx.reserving(side) {
                state.dialog.cseq.reserve(reserved_to);
            }
            Some(state)
        };
        let ingress = state(Side::Ingress).expect("the caller is bridged");
        let far = media.described(Side::Egress).expect("the answer is agreed");
        let application =
            || ingress.of_application(&cx.egress_call_id(attempt), &far.ours, &far.theirs);
        let egress = state(Side::Egress).unwrap_or_else(application);
        let delayed_offer = self.is_delayed();
        let confirm = Confirm {
            attempt,
            status,
            ingress,
            egress,
            delayed_offer,
            answered_at: cx.wall(),
        };
        cx.await_commit();
        cx.propose(Change::Confirm(Box::new(confirm)), Waiting::Confirm);
    }

    /// The next deadline of a dialog or transaction.
    pub fn poll_timeout(&self) -> Option<Instant> {
        let dialogs = self
            .early
            .caller_dialogs
            .iter()
            .chain(self.legs.iter().map(Leg::dialog));
        let own = dialogs.filter_map(Dialog::poll_timeout).chain(
            self.liveness
                .as_ref()
                .map(|liveness| liveness.poll_timeout()),
        );
        own.chain(self.exchanges.iter().filter_map(Exchange::poll_timeout))
            .chain(self.dismissals.poll_timeout())
            .min()
    }

    /// Fires the timers of a side's dialog. Gives a hangup if its session has expired.
    pub fn leg_timeout(
        &mut self,
        cx: &mut CallContext,
        media: &Media,
        side: Side,
    ) -> Option<Hangup> {
        self.dialog_mut(side)?.handle_timeout(cx.now());
        let mut hangup = None;
        while let Some(output) = self.dialog_mut(side)?.poll_output() {
            match output {
                dialog::Output::Refresh(by) => self.refresh(cx, media, side, by),
                dialog::Output::SessionExpired => {
                    hangup = Some(Hangup::ours(match side {
                        Side::Ingress => "session timer: no refresh with the caller",
                        Side::Egress => "session timer: no refresh with the callee",
                    }));
                }
                // The sender retries a relayed request; the dialog times our own refreshes.
                dialog::Output::Retry => self.rehome(cx, media, side),
                dialog::Output::Send(_) | dialog::Output::NoPrack => {}
            }
        }
        hangup
    }

    /// Ends the handling of an input. Gives whether a request still keeps the call alive.
    pub fn settle(&mut self, cx: &mut CallContext) -> bool {
        for side in Side::BOTH {
            if let Some(leg) = self.legs.get_mut(side) {
                leg.look_up(cx);
            }
        }
        self.drive_lost_transactions(cx);
        pending_invite::remove_completed(self, cx);
        self.exchanges.settle() || !self.queued.is_empty() || self.dismissals.is_pending()
    }

    /// DNS has answered for the name in a peer's Route or Contact.
    pub fn peer_located(&mut self, profile: &CallProfile, name: &str, hops: &[Hop]) {
        for side in Side::BOTH {
            if let Some(leg) = self.legs.get_mut(side) {
                leg.located(profile, name, hops);
            }
        }
    }

    /// A CSeq reservation is committed.
    pub fn advanced(
        &mut self,
        cx: &mut CallContext,
        media: &mut Media,
        side: Side,
        reserved_to: u32,
    ) {
        if let Some(leg) = self.legs.with_role_mut(Role::of(side)) {
            leg.dialog.reserve_cseq(reserved_to);
        } else if side == Side::Egress {
            for fork in self.early.forks.iter_mut() {
                fork.reserve_cseq(reserved_to);
            }
        }
        self.send_queued(cx, media, side);
    }
}

/// The reason of a call that a side ended.
pub(crate) const BYE: &str = "BYE";
