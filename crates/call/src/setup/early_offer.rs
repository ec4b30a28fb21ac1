//! Offers in PRACK and UPDATE before the call is answered (RFC 3262 §5, RFC 3311 §5). An offer is relayed if the far
//! side can receive it; otherwise it is answered locally from the far side's last SDP.

use bytes::Bytes;
use dialog::{Dialog, Meaning};
use machine::museum::planted;
use record::{Flow, Side};
use sip::{Method, OwnedMessage};

use crate::base::scope::Waiting;
use crate::dialogs::exchange::Step;
use crate::media::security::Said;
use crate::setup::early::Ringing;
use crate::setup::invitation::Prack;
use crate::wire::description::{described, description};
use crate::wire::reject;

impl Ringing<'_> {
    /// Handles the caller's PRACK. Its SDP answers the callee's offer, or is a new offer (RFC 3262 §5).
    pub fn receive_prack(&mut self, index: usize, fork: usize, meaning: Meaning) {
        let Some(body) = self
            .dialogs
            .exchanges()
            .request(index)
            .map(|it| described(it.1))
        else {
            return;
        };
        let session = self.media.early_session(fork);
        // A predecessor had recorded the answer, and its 200 was lost.
        let is_recorded = self.media.is_resumed()
            && self.media.invited().is_empty()
            && session.is_some_and(|it| it.caller == body);
        // The PRACK of the previous 18x does not answer an offer that is still held back.
        if session.is_none_or(|it| it.held.is_none())
            && self.dialogs.wants_answer_by_prack(self.media, fork)
        {
            self.media.change_session(fork, |session| {
                (session.caller, session.renewed) = (body.clone(), true)
            });
            self.commit(index, fork, Step::Answering(body), Bytes::new());
        } else if meaning == Meaning::Answer && self.media.invited().is_empty() {
            // The callee has answered an offer of ours, or has sent its own unreliably and gets this answer in its ACK.
            self.media.change_session(fork, |session| {
                (session.caller, session.renewed) = (body.clone(), true)
            });
            self.dialer.relay_early(
                self.cx,
                self.media,
                self.flow(Side::Egress).map(|flow| (fork, flow)),
            );
            self.commit(index, fork, Step::Refreshed, Bytes::new());
        } else if meaning == Meaning::Offer && !body.is_empty() && !is_recorded {
            self.offer(index, fork);
        } else {
            self.dialogs.answer(self.cx, index, 200);
        }
    }

    /// Commits the session of an early dialog; then an exchange takes a step.
    fn commit(&mut self, index: usize, fork: usize, step: Step, answer: Bytes) {
        let waiting = self.dialogs.await_step(index, step, answer);
        self.propose_session(fork, 183, waiting);
    }

    /// A reliable 18x came again: its PRACK was lost, perhaps with a predecessor that had recorded it.
    pub(super) fn acknowledge_again(&mut self, fork: usize, message: &OwnedMessage, flow: Flow) {
        let can = self.prack() >= Prack::Supported;
        if planted("prack-left-to-the-caller") && !can {
            return;
        }
        if self
            .cx
            .waiting()
            .any(|it| matches!(it, Waiting::Progress(it) if it.1 == fork))
            || self.dialogs.is_sending_prack()
        {
            return; // Its PRACK is on its way, or will be.
        }
        if !self.media.invited().is_empty() || description(&message.view()).is_none() {
            return self.dialogs.send_prack(self.cx, fork, flow, &[]);
        }
        if !can || !self.dialogs.wants_answer_by_prack(self.media, fork) {
            return self.answer_callee(fork, &self.media.caller_says(fork));
        }
        // The unanswered offer is relayed again, with the committed RSeq. A new owner cannot know whether the caller
        // received it; a caller that did sees a retransmission (RFC 3262 §4).
        let Some(caller) = self
            .dialogs
            .early_mut()
            .get_mut(Side::Ingress, fork)
            .filter(|it| !it.awaits_prack())
        else {
            return;
        };
        if let Some(rseq) = self.media.early_session(fork).and_then(|it| it.rseq) {
            caller.repeat_rseq(rseq);
        }
        self.media
            .change_session(fork, |session| session.held = None);
        self.relay_progress(fork, message);
    }

    /// The caller's answer is recorded: the callee gets it in the PRACK of its 18x.
    pub fn answer_prack(&mut self, index: usize, answer: &Bytes) {
        let request = self.dialogs.exchanges().request(index);
        if let Some(fork) =
            request.and_then(|(side, prack, _)| self.dialogs.early().find(side, &prack.view()))
        {
            self.answer_callee(fork, answer);
            self.dialogs.answer(self.cx, index, 200);
        }
    }

    /// Sends PRACK with the answer to the offer in the callee's 18x, or with a local answer if the caller gave none.
    pub(super) fn answer_callee(&mut self, fork: usize, answer: &Bytes) {
        let (Some(flow), offer) = (self.flow(Side::Egress), self.media.callee_says(fork)) else {
            return;
        };
        let theirs = self
            .media
            .describe(self.cx, Side::Egress, answer, Said::Answer(&offer))
            .ok()
            .filter(|it| !it.is_empty());
        let answer = theirs
            .or_else(|| {
                self.media
                    .own_answer(self.cx, Side::Egress, &offer, &[])
                    .ok()
            })
            .unwrap_or_default();
        self.media
            .change_session(fork, |session| session.to_callee = answer.clone());
        self.dialer
            .relay_early(self.cx, self.media, Some((fork, flow)));
        self.dialogs.send_prack(self.cx, fork, flow, &answer);
    }

    /// Handles the offer in an exchange's PRACK or UPDATE.
    pub fn offer(&mut self, index: usize, fork: usize) {
        let Some((far, offer)) = self
            .dialogs
            .exchanges()
            .request(index)
            .map(|it| (it.0.other(), described(it.1)))
        else {
            return;
        };
        let may = |it: &Dialog| {
            it.state().cseq.left() > 0
                && it.takes_update()
                && it.may_send(Method::Update, true).is_ok()
        };
        let may = self.dialogs.early().get(far, fork).is_some_and(may)
            && self.cx.party_serves(far, Method::Update);
        let Some(flow) = self.flow(far).filter(|_| may) else {
            return self.answer_here(index, fork);
        };
        match self.media.describe(self.cx, far, &offer, Said::Offer) {
            Ok(ours) => self
                .dialogs
                .send_update(self.cx, index, (far, fork, flow), &ours),
            Err(answer) => self.dialogs.refuse(self.cx, index, &answer),
        }
    }

    /// The far side has responded to an offer that was passed on.
    pub fn offer_answered(&mut self, index: usize, status: u16, message: &OwnedMessage) {
        let Some((near, offered)) = self
            .dialogs
            .exchanges()
            .request(index)
            .map(|it| (it.0, described(it.1)))
        else {
            return;
        };
        let (view, said, draw) = (message.view(), described(message), self.cx.draw());
        let Some((fork, sent)) = self
            .dialogs
            .early()
            .find(near.other(), &view)
            .zip(self.dialogs.sent_offer(index))
        else {
            return self.dialogs.pass_back(self.cx, index, &view);
        };
        // A malformed response changes nothing.
        let dialog = self.dialogs.early_mut().get_mut(near.other(), fork);
        let _ = dialog.map(|it| it.receive_response(self.cx.now(), &view, !said.is_empty(), draw));
        match status {
            ..200 => return,
            200..300 if !said.is_empty() => {}
            // The peer keeps its previous SDP, or does not support UPDATE, whatever it advertised.
            200..300 | 405 | 501 => return self.answer_here(index, fork),
            _ => return self.dialogs.pass_back(self.cx, index, &view),
        }
        let said = self.media.fit(&sent, said);
        let answer = said.as_ref().and_then(|it| {
            self.media
                .describe(self.cx, near, it, Said::Answer(&offered))
                .ok()
        });
        let Some((said, answer)) = said.zip(answer) else {
            return self.dialogs.refuse(
                self.cx,
                index,
                &reject::media("the far side's answer is unusable"),
            );
        };
        self.note(fork, near.other(), said, sent);
        self.note(fork, near, offered, answer.clone());
        self.commit(
            index,
            fork,
            Step::Accepted(Box::new(message.clone())),
            answer,
        );
    }

    /// Stores a side's current SDP, and the SDP sent to it.
    fn note(&mut self, fork: usize, side: Side, received: Bytes, sent: Bytes) {
        if planted("early-update-unnoticed") {
            return;
        }
        self.media.keep_both_ends(fork);
        self.media.change_session(fork, |it| match side {
            Side::Ingress => (it.caller, it.to_caller, it.renewed) = (received, sent, true),
            Side::Egress => (it.callee, it.to_callee, it.renewed) = (received, sent, true),
        });
        self.dialer.relay_early(
            self.cx,
            self.media,
            self.flow(Side::Egress).map(|flow| (fork, flow)),
        );
    }

    /// Answers an offer from the far side's last SDP, since that side cannot take an offer before the call is answered.
    fn answer_here(&mut self, index: usize, fork: usize) {
        let Some((side, offer)) = self
            .dialogs
            .exchanges()
            .request(index)
            .map(|it| (it.0, described(it.1)))
        else {
            return;
        };
        let far = if side == Side::Ingress {
            self.media.callee_says(fork)
        } else {
            self.media.caller_says(fork)
        };
        let answer = match self.media.own_answer(self.cx, side, &offer, &far) {
            Ok(answer) => answer,
            Err(answer) => return self.dialogs.refuse(self.cx, index, &answer),
        };
        self.note(fork, side, offer, answer.clone());
        if side == Side::Egress
            && !self
                .dialogs
                .early()
                .get(Side::Ingress, fork)
                .is_some_and(Dialog::has_exchanged)
        {
            // The caller's 200 must carry the callee's current SDP.
            self.media
                .change_session(fork, |session| session.to_caller = Bytes::new());
        }
        self.commit(index, fork, Step::Refreshed, answer);
    }
}
