//! Lets a caller's second INVITE take the place of its first, whose connection is lost (RFC 3263 §4.3).
//!
//! Only the caller's side changes: its transaction and its dialogs. The callee, the channels and the CDR stay.

use machine::museum::planted;
use record::{CdrEvent, Change, Outcome, Retry, Side};
use sip::OwnedMessage;

use crate::base::call_context::{CallContext, Waiting};
use crate::base::io::Output;
use crate::dialogs::Dialogs;
use crate::media::Media;
use crate::setup::admission::{EMERGENCY_INVITE_MAX, INVITE_MAX};
use crate::setup::dialer::Dialer;
use crate::setup::invitation::Invitation;
use crate::setup::numbers::called_number;
use crate::wire::description::described;
use crate::wire::retry::SecondInvite;
use crate::wire::{reject, route};

/// The parts of a call that a second INVITE changes.
pub(crate) struct Retrying<'a> {
    pub cx: &'a mut CallContext,
    pub media: &'a mut Media,
    pub dialogs: &'a mut Dialogs,
    pub dialer: Option<&'a mut Dialer>,
    pub invitation: &'a mut Option<Box<Invitation>>,
    /// Until the call has taken or declined it.
    pub second_invite: &'a mut Option<Box<SecondInvite>>,
}

/// What a second INVITE means for the call.
pub(crate) enum Retried {
    /// It has taken the place of the first.
    Taken,
    /// It has another offer, or opens no dialog. The call must end, and make room for a new one.
    Incompatible,
}

impl Retrying<'_> {
    pub fn receive(&mut self, second: SecondInvite) {
        let key = |invite: &OwnedMessage| route::invite_key(self.cx.secret(), &invite.view());
        let received = key(&second.invite);
        let is_waiting = self
            .second_invite
            .as_ref()
            .is_some_and(|known| key(&known.invite) == received);
        let is_taken = self
            .invitation
            .as_ref()
            .is_some_and(|known| key(known.message()) == received);
        match self.invitation {
            // Each holder of the call gets a copy, until one has responded.
            Some(invitation) if is_taken => invitation.repeat(self.cx),
            _ if is_waiting => {}
            _ => {
                if let Some(displaced) = self.second_invite.replace(Box::new(second)) {
                    self.decline(&displaced);
                }
            }
        }
    }

    fn decline(&mut self, second: &SecondInvite) {
        self.cx.output(Output::Decline {
            flow: second.flow,
            bytes: second.invite.bytes().clone(),
        });
    }

    /// Takes the next step with a second INVITE, once the record has caught up with the call.
    pub fn drive(&mut self) -> Option<Retried> {
        // A new call needs the channels of one that is ending.
        let is_cancelled = self
            .invitation
            .as_deref()
            .is_some_and(Invitation::is_cancelled);
        let is_ending =
            !self.cx.is_over() && (self.cx.has_ended() || is_cancelled && self.cx.is_trying());
        if is_ending || self.cx.waiting().next().is_some() {
            return None;
        }
        let mut second = self.second_invite.take()?;
        if !self.is_continued_by(&second) {
            self.decline(&second);
        } else if !self.fits_session(&second.invite) {
            *self.second_invite = Some(second);
            return Some(Retried::Incompatible);
        } else if let Some(proof) = second.assertion.proof.take() {
            self.cx.propose(Change::Proof(proof), Waiting::RetryProof);
            *self.second_invite = Some(second);
        } else {
            self.replace_first(*second);
            return Some(Retried::Taken);
        }
        None
    }

    /// Whether an INVITE is the caller's own, for the same number, and the first can no longer get its response.
    fn is_continued_by(&self, second: &SecondInvite) -> bool {
        let Some(first) = &self.invitation else {
            return false;
        };
        let party = self.cx.caller();
        let (old, new) = (first.message().view(), second.invite.view());
        let called = |invite| called_number(invite, party, 0, self.cx.resources());
        let mut is_lost = !self.cx.context().status.is_open(first.flow().connection)
            || SecondInvite::has_left((&old, first.flow()), (&new, second.flow));
        if planted("second-invite-takes-open-call") {
            is_lost = true;
        }
        self.cx.is_active()
            && (self.cx.is_trying() || first.unacknowledged_ok().is_some())
            && is_lost
            && !first.is_cancelled()
            && first.flow().transport == second.flow.transport
            && second.assertion.party == *party
            && (old.call_id(), old.from_tag()) == (new.call_id(), new.from_tag())
            && called(&old) == called(&new)
    }

    /// Whether the call can go on as it is, with an INVITE in the place of its first.
    fn fits_session(&self, invite: &OwnedMessage) -> bool {
        let offer = described(invite);
        let settings = self.cx.dialog_settings(Side::Ingress);
        let opens_dialog =
            dialog::Dialog::from_invite(&invite.view(), "", 1, true, settings).is_ok();
        let length_max = if self.cx.is_emergency() {
            EMERGENCY_INVITE_MAX
        } else {
            INVITE_MAX
        };
        opens_dialog && invite.bytes().len() <= length_max && self.media.has_caller_offer(&offer)
    }

    /// Replaces the first INVITE at once, so that later proposals have the new dialog. Its responses follow the commit.
    fn replace_first(&mut self, second: SecondInvite) {
        let SecondInvite { invite, flow, .. } = second;
        let flow = self.cx.flow_back(flow).unwrap_or(flow);
        let view = invite.view();
        let key = route::invite_key(self.cx.secret(), &view).expect("its node has read the key");
        self.cx.note(CdrEvent::CallerRetried);
        let Retrying {
            cx,
            media,
            dialogs,
            dialer,
            ..
        } = self;
        let mut invitation = Invitation::new(cx, invite.clone(), flow, Vec::new());
        dialogs.reopen_for_caller(cx, media, &view, flow);
        if let Some(dialog) = dialogs.dialog(Side::Ingress) {
            let ok = invitation.own_ok(cx, 200, dialog.state(), &media.ours(Side::Ingress));
            invitation.prepare_ok(ok);
        }
        if let Some(dialer) = dialer {
            dialer.set_caller(invite.clone(), flow);
        }
        let retry = Retry {
            invite: invite.bytes().clone(),
            flow,
            key,
            leg: dialogs.leg_state(cx, media, Side::Ingress),
        };
        let mut change = Change::Retry(Box::new(retry));
        if planted("second-invite-unrecorded") {
            change = Change::Event(CdrEvent::CallerRetried.name().into());
        }
        let first = self
            .invitation
            .replace(Box::new(invitation))
            .expect("it was compared");
        let first = Box::new((first.message().clone(), first.flow()));
        cx.propose(change, Waiting::Retry(first));
    }

    /// The digest of a second INVITE was counted, or had been used before.
    pub fn proved(&mut self, outcome: &Outcome) {
        if let Some(second) = self
            .second_invite
            .take_if(|_| *outcome == Outcome::Replayed)
        {
            let challenge = reject::replayed(second.challenge);
            self.cx.refuse(&second.invite, second.flow, &challenge);
        }
    }
}
