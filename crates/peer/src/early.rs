//! Reliable provisional responses (RFC 3262): those that a callee sends, until their PRACK, and those that a caller
//! acknowledges.

use std::collections::BTreeMap;

use machine::Instant;

use crate::local::{CallRef, Flow, Output};
use crate::message::Message;
use crate::pending::{Pending, earliest, tick};
use crate::session::{Session, SessionEvent};
use crate::violation::Violation;

/// A reliable provisional response of ours.
#[derive(Debug)]
pub(crate) struct Reliable {
    rseq: u32,
    /// The CSeq of the INVITE.
    cseq: u32,
    /// Whether it has our offer, so that its PRACK must bring the answer (RFC 3262 §5).
    offers: bool,
    /// The response, until its PRACK arrives.
    pending: Option<Pending>,
}

impl Reliable {
    /// Creates the state of a response that was just sent over `flow`.
    pub(crate) fn sent(
        now: Instant,
        session: &Session,
        (rseq, cseq): (u32, u32),
        (bytes, flow): (bytes::Bytes, Flow),
        offers: bool,
    ) -> Reliable {
        let pending = Some(Pending::response(
            now,
            &session.local,
            183,
            cseq,
            bytes,
            flow,
        ));
        Reliable {
            rseq,
            cseq,
            offers,
            pending,
        }
    }

    /// Whether its PRACK has not come.
    pub(crate) const fn awaits_prack(&self) -> bool {
        self.pending.is_some()
    }

    /// Retransmits it if due. Returns whether it went unacknowledged for 64·T1.
    pub(crate) fn tick(
        &mut self,
        now: Instant,
        call: CallRef,
        out: &mut impl Extend<Output>,
    ) -> bool {
        tick(&mut self.pending, now, call, out)
    }

    pub(crate) fn next(&self) -> Option<Instant> {
        self.pending.as_ref().and_then(Pending::next)
    }
}

impl Session {
    /// Handles a PRACK for our reliable provisional response.
    pub(crate) fn on_prack(&mut self, request: &Message, flow: Flow) -> SessionEvent {
        let named = self
            .early
            .as_ref()
            .filter(|early| request.rack == Some((early.rseq, early.cseq)));
        let Some(offers) = named.map(|early| early.offers) else {
            self.note_violation(Violation::UnexpectedRequest { method: "PRACK" });
            self.respond(request, flow, 481, None);
            return SessionEvent::Nothing;
        };
        let answer = if offers {
            self.take_answer(request);
            None
        } else {
            self.answer_to(request)
        };
        self.respond(request, flow, 200, answer.as_deref());
        let first = self
            .early
            .as_mut()
            .and_then(|early| early.pending.take())
            .is_some();
        if first {
            SessionEvent::Pracked
        } else {
            SessionEvent::Nothing
        }
    }
}

/// The early dialogs of a caller's INVITE, by To tag.
#[derive(Debug, Default)]
pub(crate) struct EarlyDialogs {
    dialogs: BTreeMap<String, Early>,
    /// Our PRACKs that await a response.
    pracks: Vec<Pending>,
}

#[derive(Debug, Default)]
struct Early {
    rseq: Option<u32>,
    /// Whether SDP came in a reliable response, so that the 2xx needs none.
    described: bool,
}

impl EarlyDialogs {
    /// Whether a reliable response is the next one of its dialog (RFC 3262 §4).
    pub(crate) fn is_next(&mut self, response: &Message, rseq: u32) -> bool {
        let early = self.dialogs.entry(response.to_tag.clone()).or_default();
        if early
            .rseq
            .is_some_and(|last| last.checked_add(1) != Some(rseq))
        {
            return false;
        }
        early.rseq = Some(rseq);
        early.described |= !response.body.is_empty();
        true
    }

    /// Whether the dialog with this tag received SDP in a reliable response.
    pub(crate) fn is_described(&self, tag: &str) -> bool {
        self.dialogs.get(tag).is_some_and(|early| early.described)
    }

    /// Records a PRACK that was sent.
    pub(crate) fn await_response(&mut self, prack: Pending) {
        self.pracks.push(prack);
    }

    /// Returns the PRACK that this response belongs to, if any.
    pub(crate) fn answered(&mut self, response: &Message) -> Option<Pending> {
        let index = self
            .pracks
            .iter()
            .position(|prack| prack.branch == response.branch)?;
        (response.status() >= Some(200)).then(|| self.pracks.swap_remove(index))
    }

    /// Retransmits the PRACKs that are due. Returns whether one had no response for 64·T1.
    pub(crate) fn tick(
        &mut self,
        now: Instant,
        call: CallRef,
        out: &mut impl Extend<Output>,
    ) -> bool {
        let mut expired = false;
        self.pracks.retain_mut(|prack| {
            let mut slot = Some(prack.clone());
            expired |= tick(&mut slot, now, call, out);
            let Some(pending) = slot else {
                return false;
            };
            *prack = pending;
            true
        });
        expired
    }

    pub(crate) fn next(&self) -> Option<Instant> {
        self.pracks
            .iter()
            .map(Pending::next)
            .fold(None, |first, next| earliest([first, next]))
    }
}
