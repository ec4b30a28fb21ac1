//! The replacement of a leg, and the re-INVITEs that fit the two sessions to each other afterwards.

use bytes::Bytes;
use dialog::Role;
use record::{AddedLeg, CallId, Change, Flow, Link, Rehome, Replacement, Side};
use trunk::Party;

use super::former::Former;
use super::{Transferring, is_committing, session};
use crate::base::call_context::Waiting;
use crate::base::profile::CallProfile;
use crate::dialogs::leg::{End, Leg};
use crate::media::{Described, Media};
use crate::wire::reject;
use crate::wire::reject::LocalResponse;

/// The sides whose SDP may not fit the other side's since a replacement: the remaining one, then the new one.
#[derive(Debug, Default)]
pub(super) struct Stale {
    sides: Vec<Side>,
    first: Step,
}

#[derive(Debug, Default, PartialEq, Eq)]
enum Step {
    #[default]
    Unchecked,
    /// A predecessor may have sent an offer, so one is sent in any case.
    Unknown,
    /// An offer is sent, in place of this SDP.
    Offered(Bytes),
    /// That offer was refused, and its directions are offered with the codecs of this SDP.
    OfferedAgain(Bytes),
}

impl Stale {
    pub fn restored(sides: &[Side]) -> Stale {
        Stale {
            sides: sides.to_vec(),
            first: Step::Unknown,
        }
    }

    pub fn sides(&self) -> Vec<Side> {
        self.sides.clone()
    }
}

impl Transferring<'_> {
    /// Whether the leg of a side can be replaced now. Gives the transferor, by default the leg's party.
    pub(super) fn check_replaceable(
        &self,
        side: Side,
        transferor: Option<&Party>,
    ) -> Result<Party, LocalResponse> {
        let placer = (side == Side::Ingress && self.cx.is_placed()).then(|| self.cx.caller());
        let party = match transferor.or(self.cx.party_of(side)).or(placer) {
            Some(party) if !self.is_in_flow && self.state.legs_added < LEGS_MAX => party,
            _ => {
                return Err(LocalResponse::new(
                    403,
                    "transfer: this leg can't be replaced",
                ));
            }
        };
        let is_busy = self.state.internal_invite.is_some()
            || self.state.acceptance.is_some()
            || is_committing(self.cx);
        if is_busy || self.dialogs.awaits_ack() || !self.cx.is_answered() {
            return Err(LocalResponse::new(
                491,
                "transfer: the call is being changed",
            ));
        }
        let is_stuck = !self.media.is_anchored() && !self.cx.may_reinvite(side.other());
        if is_stuck || self.media.theirs(side.other()).is_empty() {
            return Err(reject::media(
                "transfer: the other party's media can't be moved",
            ));
        }
        Ok(party.clone())
    }

    /// Whether the leg of a side may be joined to another call. This call would inherit that call's pause, but a third one behind
    /// the remaining leg would go on recording.
    pub(super) fn check_pause(&self, side: Side, other: CallId) -> Result<(), LocalResponse> {
        if !self.cx.is_internal(side.other()) {
            return Ok(());
        }
        let [own, others] =
            [self.cx.id(), other].map(|call| self.cx.context().calls.paused_tenants(call));
        if others.iter().any(|tenant| !own.contains(tenant)) {
            return Err(LocalResponse::new(
                403,
                "transfer: pause or resume the recordings of both calls first",
            ));
        }
        Ok(())
    }

    /// Runs `describe` as if a new leg had the side already, on a session that has no history.
    pub(super) fn for_new_leg<T>(
        &mut self,
        (side, flow): (Side, Flow),
        added: AddedLeg,
        may_secure: bool,
        describe: impl FnOnce(&mut Media, &CallProfile) -> T,
    ) -> T {
        let leg = self.cx.leg(side).replaced_by(added);
        self.cx.with_leg(side, leg, |profile| {
            describe(
                &mut self.media.fresh(profile, (side, flow), may_secure),
                profile,
            )
        })
    }

    /// Replaces the leg of a side and proposes that. Peers and the relay learn of it after the commit.
    pub(super) fn swap(
        &mut self,
        side: Side,
        added: AddedLeg,
        (mut leg, described): (Leg, Described),
        link: Option<Link>,
        anchor: Option<Rehome>,
    ) -> Option<()> {
        if side == Side::Ingress && self.media.asks_offer() {
            // A successor rebuilds our answer to a late offer from the caller's SDP, which now leaves the record.
            self.dialogs.propose_leg(self.cx, self.media, Side::Egress);
        }
        self.dialogs.detach(self.cx, side);
        // A reservation in progress is applied to whichever leg has the side then.
        if let Some(reserved_to) = self.cx.reserving(side) {
            leg.dialog_mut().reserve_cseq(reserved_to);
        }
        let state = leg.state(self.cx.now(), &described);
        let flow = leg.flow();
        let old = self.dialogs.legs_mut().replace(self.cx, leg)?;
        if let End::Leg(old) = old {
            let notifiers = self
                .state
                .notifiers
                .extract_if(.., |notifier| notifier.side() == side)
                .collect();
            self.state.former.push(Former::new(
                self.dialogs.legs_mut(),
                old,
                self.cx.party_of(side).cloned(),
                notifiers,
            ));
        }
        self.media.replace(self.cx, (side, flow), described);
        self.cx.replace_leg(side, added);

        self.state.is_swapped_for_own = false;
        self.state.last_refer.take_if(|(from, _)| *from == side);
        self.state.swapped = Some(side);
        self.state.stale = Stale {
            sides: vec![side.other(), side],
            first: Step::Unchecked,
        };
        let has_callee_left = side == Side::Egress
            && old != End::Application
            && self.cx.context().features().follows_members;
        let replacement = Replacement {
            transferred_at: has_callee_left.then(|| self.cx.wall()),
            side,
            leg: state,
            transfers: self.record(),
            link,
            anchor,
            joined_at: (old == End::Application).then(|| self.cx.wall()),
        };

        self.cx.propose(
            Change::Replace(Box::new(replacement)),
            Waiting::Transfer(None),
        );
        Some(())
    }

    /// The replacement is committed.
    pub(super) fn finish_swap(&mut self) {
        let Some(side) = self.state.swapped.take() else {
            return;
        };
        for (request, flow) in std::mem::take(&mut self.state.held) {
            self.receive_request(&request, flow);
        }
        if self
            .dialogs
            .legs()
            .get(side)
            .is_some_and(|leg| leg.dialog().state().role == Role::Uac)
        {
            self.acknowledge(side);
        }
        self.dialogs.relay_answered(self.cx, self.media);
        // The offer was written at another home.
        if !self.media.is_described(self.cx, side) {
            self.media.redescribe(self.cx, side);
            self.dialogs.renegotiate(self.cx, self.media, side);
        }
    }

    /// A side's session may not fit the other's, so it gets a re-INVITE once its answer is committed.
    pub fn renegotiate_later(&mut self, side: Side) {
        self.state.stale = Stale {
            sides: vec![side],
            first: Step::Unchecked,
        };
        self.cx.lazy(Change::Transfers(Box::new(self.record())));
    }

    /// The call behind this side has answered an offer of our own. If its relay has moved, the party that sends there
    /// directly needs the new address.
    pub fn follow_joined_call(&mut self, joined: Side) {
        let side = joined.other();
        // Between two other calls, parties that take new ports for each answer would be sent offers without end.
        let may_loop = self.cx.is_internal(side) && !self.state.stale.sides.is_empty();
        if may_loop || !self.cx.may_reinvite(side) || !session::has_stale_address(self.media, side)
        {
            return;
        }
        self.state.stale.sides.push(side);
        self.cx.lazy(Change::Transfers(Box::new(self.record())));
    }

    /// Offers a stale side what the other one has, where that differs. Gives whether a side is done.
    pub(super) fn renegotiate(&mut self) -> bool {
        let before = self.state.stale.sides.len();
        while self.cx.is_answered()
            && let Some(&side) = self.state.stale.sides.first()
        {
            let Some(leg) = self.dialogs.legs().get(side) else {
                break;
            };
            if !self.dialogs.may_renegotiate(side) {
                break;
            }
            // The move to the relay has a re-INVITE of its own, since the peer may refuse other codecs.
            if self.media.move_to_relay(self.cx, side) {
                self.dialogs.renegotiate(self.cx, self.media, side);
                continue;
            }
            let step = std::mem::take(&mut self.state.stale.first);
            let offer = match &step {
                Step::Offered(earlier) | Step::OfferedAgain(earlier) if leg.has_refused_offer() => {
                    // The session stays as it was (RFC 3261 §14.1), and the relay transcodes. But a hold must end.
                    let refused = self.media.ours(side);
                    self.media.revert(side, earlier);
                    if matches!(step, Step::Offered(_)) && self.media.is_anchored() {
                        session::with_directions_of(&self.media.ours(side), &refused)
                    } else {
                        None
                    }
                }
                Step::Offered(_) | Step::OfferedAgain(_) => None,
                Step::Unchecked | Step::Unknown => {
                    session::offer_for(self.media, side, step == Step::Unknown)
                        .and_then(|wanted| self.media.offer_natively(self.cx, side, &wanted).ok())
                }
            };
            if let Some(offer) = offer {
                let earlier = self.media.ours(side);
                self.state.stale.first = if matches!(step, Step::Offered(_)) {
                    Step::OfferedAgain(earlier)
                } else {
                    Step::Offered(earlier)
                };
                self.media.sent(side, offer);
                self.dialogs.renegotiate(self.cx, self.media, side);
            } else {
                self.state.stale.sides.remove(0);
            }
        }
        self.state.stale.sides.len() != before
    }
}

/// The legs that may be added to one call, failed transfers included.
const LEGS_MAX: u16 = 200;
