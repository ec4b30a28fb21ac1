//! Moves an answered call to another home. Its peers send to the lost address until a re-INVITE on each leg gives them
//! ours (RFC 3261 §12.2, §14.1; RFC 3264 §8).
//!
//! The restore finds the legs whose recorded address or media ports are not this home's. New ports and a block of CSeqs
//! are committed first. The offer is our last SDP with the negotiated codecs, so that only the session's address
//! changes.

use std::time::Duration;

use dialog::NotNow;
use machine::Instant;
use record::reason::PEER_UNREACHABLE;
use record::{CdrEvent, Change, Side};
use sip::{Message, Method};
use trunk::Party;

use crate::base::call_context::{CallContext, CallTimer, Waiting};
use crate::base::hangup::Hangup;
use crate::base::io::Event;
use crate::base::sides::Sides;
use crate::dialogs::in_dialog::exchange::{Exchange, Kind, Step};
use crate::dialogs::leg::Fallback;
use crate::dialogs::takeover::lost_acks;
use crate::dialogs::{Dialogs, Queued};
use crate::media::Media;

/// The re-INVITEs that give peers our new address or SDP.
#[derive(Debug, Default)]
pub(crate) struct Rehoming {
    cause: Cause,
    /// For each side, until when its re-INVITE is retried; absent where nothing is left to do.
    until: Sides<Option<Instant>>,
}

#[derive(Debug, Default, PartialEq, Eq)]
enum Cause {
    #[default]
    Transfer,
    /// The call has changed its home.
    Move,
    /// The same, and a peer could not be moved.
    FailedMove,
}

impl Dialogs {
    /// Finds the legs that name another home, and rebuilds their SDP for this one. With new ports that is every leg: one may
    /// keep its SIP address, and after a delayed offer the record lacks the SDP that would show its old ports.
    pub fn legs_to_rehome(
        &mut self,
        cx: &CallContext,
        media: &mut Media,
        has_new_ports: bool,
    ) -> Sides<bool> {
        Sides::from_fn(|side| {
            let Some(leg) = self.legs.get_mut(side) else {
                return false;
            };
            let has_moved = leg.known_at != leg.flow.local;
            let needs_rehoming =
                has_new_ports || has_moved || leg.is_offer_owed || !media.is_described(cx, side);
            if needs_rehoming {
                // Once the new SDP is committed, nothing else tells a successor that the peer lacks it. A leg that has
                // moved is no exception, since a successor may find its former address held again.
                leg.is_offer_owed = !leg.flow.is_internal()
                    && cx.may_reinvite(side)
                    && cx.context().features().records_reinvite_details;
                media.redescribe(cx, side);
            }
            needs_rehoming
        })
    }

    /// Commits the new SDP before it is sent. A further home then continues from it, and never sends different SDP
    /// under a version that the peers may have received (RFC 3264 §8).
    pub fn propose_descriptions(&self, cx: &mut CallContext, media: &Media, waiting: Waiting) {
        self.propose_update(cx, media, Side::Ingress, true, waiting);
    }

    /// Starts moving the peers. Returns a hangup if a peer is unreachable from here.
    pub fn begin_rehoming(
        &mut self,
        cx: &mut CallContext,
        media: &Media,
        to_rehome: Sides<bool>,
    ) -> Option<Hangup> {
        for side in Side::BOTH.into_iter().filter(|side| *to_rehome.of(*side)) {
            let (flow, state) = self
                .legs
                .get(side)
                .map(|leg| (leg.flow, leg.dialog.state()))?;
            let role = state.role;
            if cx.flow_of(side, flow).is_none() {
                return Some(Hangup::ours(PEER_UNREACHABLE));
            }
            if cx.is_outside_region(side, media.is_anchored()) {
                cx.note(CdrEvent::OutsideRegion);
            }
            self.begin_move(cx, side);
            if !cx.may_reinvite(side) {
                self.not_moved(cx, side);
            } else if flow.is_internal() && role == dialog::Role::Uas {
                // The other call may have moved too. Its re-INVITE goes first, and the response does the work of this one.
                self.rehome_later(cx, side, INTERNAL_WAIT);
            } else {
                self.queued.push((side, Queued::Rehome));
            }
        }
        self.finish_rehoming(cx);
        None
    }

    /// Gives a peer a new Contact if the one that it has was at another node's own address, which is lost. Returns whether
    /// it was.
    pub fn replace_lost_contact(&mut self, cx: &mut CallContext, side: Side) -> bool {
        if !self
            .legs
            .get(side)
            .is_some_and(|leg| leg.is_contact_lost(cx))
        {
            return false;
        }
        self.begin_move(cx, side);
        if cx.may_reinvite(side) {
            self.rehome_later(cx, side, REGISTRATION_WAIT);
        } else {
            self.not_moved(cx, side);
            self.finish_rehoming(cx);
        }
        true
    }

    fn begin_move(&mut self, cx: &CallContext, side: Side) {
        self.rehoming.get_or_insert_with(|| {
            Box::new(Rehoming {
                cause: Cause::Move,
                until: Sides::default(),
            })
        });
        self.set_reinvite_deadline(side, Some(cx.now() + cx.times().give_up() * 2));
    }

    pub const fn is_rehoming(&self) -> bool {
        self.rehoming.is_some()
    }

    /// Until when a side's peer is sent re-INVITEs, if one is due.
    pub fn reinvite_deadline(&self, side: Side) -> Option<Instant> {
        *self.rehoming.as_ref()?.until.of(side)
    }

    fn set_reinvite_deadline(&mut self, side: Side, until: Option<Instant>) {
        if let Some(rehoming) = &mut self.rehoming {
            *rehoming.until.of_mut(side) = until;
        }
    }

    /// Sends a peer the re-INVITE with the new address, as soon as that is allowed.
    pub(in crate::dialogs) fn rehome(&mut self, cx: &mut CallContext, media: &Media, side: Side) {
        let Some((until, leg)) = self.reinvite_deadline(side).zip(self.legs.get(side)) else {
            return;
        };
        if cx.is_confirming() {
            // The answer of a flow's target is being committed.
            return self.rehome_later(cx, side, ADDRESS_WAIT);
        }
        if !cx.is_answered()
            || (leg.flow.is_internal() && cx.timers().get(CallTimer::Rehome(side)).is_some())
        {
            return;
        }
        if cx.awaits_address(leg.flow) || leg.fallback == Fallback::Offered {
            self.set_reinvite_deadline(side, Some(cx.now() + cx.times().give_up() * 2));
            return self.rehome_later(cx, side, ADDRESS_WAIT);
        }
        if side == Side::Egress && self.owes_ack() {
            // We have no SDP for the callee until the caller has answered its offer.
            return self.rehome_later(cx, side, ADDRESS_WAIT);
        }
        let sdp = media.ours(side);
        // Never without an offer: the peer's would be another session. Without media an UPDATE does.
        let method = if sdp.is_empty() {
            Method::Update
        } else {
            Method::Invite
        };
        let must_give_up = cx.now() >= until || (sdp.is_empty() && !leg.dialog.state().peer.update);
        match leg.dialog.may_send(method, !sdp.is_empty()) {
            Ok(()) if must_give_up => {
                self.not_moved(cx, side);
                self.finish_rehoming(cx);
            }
            Ok(()) if self.queue_if_blocked(cx, side, || Queued::Rehome) => {}
            Ok(())
                if method == Method::Invite
                    && lost_acks::queue_until_committed(self, cx, side, Queued::Rehome) => {}
            Ok(()) => {
                lost_acks::repeat_answer(self, cx, media, side);
                lost_acks::repeat_inherited_ok(self, cx, side);
                self.send_session(cx, side, method, &sdp);
            }
            Err(NotNow::Ended) => {}
            // Wait for the peer's pending request or ACK first.
            Err(_) => self.rehome_later(cx, side, PENDING_WAIT),
        }
    }

    /// Whether a peer can be given a new offer of our own now.
    pub fn may_renegotiate(&self, side: Side) -> bool {
        // The new offer would overtake the ACK that waits for this commit, and the commit would count as its acceptance.
        let is_committing = self.exchanges.iter().any(|exchange| {
            matches!(exchange.step, Step::Accepted(_))
                && exchange.sent.as_ref().is_some_and(|sent| sent.side == side)
        });
        let is_free = self
            .dialog(side)
            .is_some_and(|dialog| dialog.may_send(Method::Invite, true).is_ok());
        is_free && !is_committing && self.reinvite_deadline(side).is_none()
    }

    /// Sends a peer the SDP that the call has for it, by re-INVITE, until that is accepted or refused for good.
    pub fn renegotiate(&mut self, cx: &mut CallContext, media: &Media, side: Side) {
        if let Some(leg) = self.legs.get_mut(side) {
            leg.has_refused_offer = false;
        }
        self.rehoming.get_or_insert_default();
        self.set_reinvite_deadline(side, Some(cx.now() + cx.times().give_up() * 2));
        self.rehome(cx, media, side);
    }

    pub(in crate::dialogs) fn stop_renegotiating(&mut self, side: Side) {
        self.set_reinvite_deadline(side, None);
        self.rehoming
            .take_if(|rehoming| rehoming.until == Sides::default());
    }

    fn rehome_later(&mut self, cx: &mut CallContext, side: Side, wait: Duration) {
        if cx.timers().get(CallTimer::Rehome(side)).is_none() {
            cx.set_timer(CallTimer::Rehome(side), wait);
        }
        self.queued.push((side, Queued::Rehome));
    }

    /// Retries the re-INVITE when its timer fires.
    pub fn rehome_due(&mut self, cx: &mut CallContext, media: &Media, side: Side) {
        self.queued
            .retain(|(at, queued)| *at != side || !matches!(queued, Queued::Rehome));
        if side == Side::Ingress && self.awaits_ack() {
            // The caller's ACK may keep going to the lost home. A re-INVITE confirms the dialog just as well.
            if let Some(dialog) = self.dialog_mut(side) {
                dialog.ack_timed_out();
            }
        }
        self.rehome(cx, media, side);
    }

    /// A peer has accepted our address.
    pub(in crate::dialogs) fn peer_moved(
        &mut self,
        cx: &mut CallContext,
        media: &mut Media,
        side: Side,
    ) {
        if self.reinvite_deadline(side).is_none() {
            return;
        }
        self.set_reinvite_deadline(side, None);
        self.finish_rehoming(cx);
        if side == Side::Ingress && self.awaits_ack() {
            if self.owes_ack() {
                // The re-INVITE has repeated the callee's offer, so its answer replaces that of the lost ACK.
                let answer = media.theirs(side);
                self.acknowledge_answer(cx, media, &answer);
                self.relay_answered(cx, media);
            }
            cx.lazy(Change::Acked(None));
            self.end_setup();
            self.send_queued(cx, media, side);
        }
    }

    /// A peer has accepted a request that was written before its leg moved to another address of ours.
    pub(in crate::dialogs) fn former_contact_accepted(&mut self, cx: &mut CallContext, side: Side) {
        if self.reinvite_deadline(side).is_some() {
            self.rehome_later(cx, side, ADDRESS_WAIT);
        } else if cx.is_answered() {
            self.replace_lost_contact(cx, side);
        }
    }

    /// Handles a peer's refusal. Returns whether the request was a rehoming re-INVITE.
    pub(in crate::dialogs) fn refused_to_move(
        &mut self,
        cx: &mut CallContext,
        index: usize,
        side: Side,
        refusal: &Message<'_>,
    ) -> bool {
        let Some(until) = self.reinvite_deadline(side) else {
            return false;
        };
        // A request that was passed on is not ours.
        if self.exchanges.received(index).is_some() {
            return false;
        }
        let wait = refusal
            .retry_after()
            .ok()
            .flatten()
            .map_or(RETRY, |seconds| Duration::from_secs(seconds.into()));
        let status = refusal.status().unwrap_or(500);
        // A carrier may admit our new address once we have registered from there.
        let awaits_registration = status == 403
            && matches!(cx.registering_party(side), Some(Party::Gateway { .. }))
            && self
                .legs
                .get(side)
                .is_some_and(|leg| leg.is_contact_lost(cx));
        if (is_temporary(status) || awaits_registration) && cx.now() + wait < until {
            self.rehome_later(cx, side, wait);
        } else {
            self.not_moved(cx, side);
            self.finish_rehoming(cx);
        }
        true
    }

    /// No connection accepted this request. A rehoming re-INVITE is retried, since the peer may soon listen again.
    /// Returns whether a retry is scheduled.
    pub(in crate::dialogs) fn rehome_again(&mut self, cx: &mut CallContext, number: u32) -> bool {
        let exchange = self
            .exchanges
            .find(number)
            .and_then(|index| self.exchanges.get(index));
        let Some(Exchange {
            kind: kind @ (Kind::Invite | Kind::Update),
            received: None,
            sent: Some(sent),
            ..
        }) = exchange
        else {
            return false;
        };
        let side = sent.side;
        if self
            .reinvite_deadline(side)
            .is_none_or(|until| cx.now() + RETRY >= until)
        {
            return false;
        }
        if let Some(leg) = self.legs.get_mut(side) {
            leg.dialog.request_failed(cx.now(), kind.method(), 503);
        }
        self.rehome_later(cx, side, RETRY);
        true
    }

    /// Gives up on a peer, which keeps sending to the lost home. Our messages still reach it.
    fn not_moved(&mut self, cx: &mut CallContext, side: Side) {
        if let Some(leg) = self.legs.get_mut(side) {
            leg.has_refused_offer = true;
        }
        self.set_reinvite_deadline(side, None);
        let Some(rehoming) = self
            .rehoming
            .as_mut()
            .filter(|rehoming| rehoming.cause != Cause::Transfer)
        else {
            return cx.note(CdrEvent::TransferNotRenegotiated);
        };
        rehoming.cause = Cause::FailedMove;
        self.postpone_dialog_check(cx, side);
        cx.note(CdrEvent::NotRehomed);
        cx.report(Event::NotRehomed(side));
    }

    fn finish_rehoming(&mut self, cx: &mut CallContext) {
        let finished = self
            .rehoming
            .take_if(|rehoming| rehoming.until == Sides::default());
        if finished.is_some_and(|rehoming| rehoming.cause == Cause::Move) {
            cx.note(CdrEvent::Rehomed);
            cx.report(Event::Rehomed);
        }
    }
}

/// Whether a refusal may be withdrawn soon: the peer is busy with something else (RFC 3261 §14.2, §21.5).
fn is_temporary(status: u16) -> bool {
    matches!(status, 480 | 500 | 503 | 504)
}

/// The time that a re-INVITE waits for the peer's pending transaction: four times T1.
const PENDING_WAIT: Duration = Duration::from_secs(2);

/// The retry delay if the peer did not specify one.
const RETRY: Duration = Duration::from_secs(2);

/// The time that the called side of an internal leg leaves to the calling side.
const INTERNAL_WAIT: Duration = Duration::from_millis(300);

/// The interval at which a re-INVITE checks whether the home's address has arrived.
const ADDRESS_WAIT: Duration = Duration::from_millis(250);

/// The time in which another node registers with a carrier in the place of a lost one.
const REGISTRATION_WAIT: Duration = Duration::from_secs(2);
