//! What the two ends of an early dialog have said of their media, in whichever message it stood (RFC 6337 §2.2). The
//! 2xx need not repeat it.

use bytes::{BufMut, Bytes, BytesMut};
use dialog::Meaning;
use machine::museum::planted;
use sip::{Message, OwnedMessage};

use crate::description::description;
use crate::early::Early;
use crate::identity::Identity;
use crate::media::Media;
use crate::queue::Queue;
use crate::record::{Flow, Progress, Side};
use crate::security::Said;
use crate::sides::Sides;

impl Media {
    /// The session of an early dialog, if anything was said of it.
    pub fn early_session(&self, index: usize) -> Option<&EarlySession> {
        self.early.iter().find(|session| session.index == index)
    }

    /// As `early_session`, to be changed; it begins here.
    pub fn change_session(&mut self, index: usize, change: impl FnOnce(&mut EarlySession)) {
        let sessions = &mut self.early;
        if !sessions.iter().any(|session| session.index == index) {
            sessions.reserve_exact(1);
            sessions.push(EarlySession { index, ..EarlySession::default() });
        }
        if let Some(session) = sessions.iter_mut().find(|session| session.index == index) {
            change(session);
        }
    }

    /// What the caller says of its media.
    pub fn caller_says(&self, index: usize) -> Bytes {
        let later = self.early_session(index).map(|session| &session.caller).filter(|said| !said.is_empty());
        later.cloned().unwrap_or_else(|| self.invited.clone())
    }

    /// What the callee was told of the caller's.
    pub fn callee_got(&self, index: usize) -> Bytes {
        let later =
            self.early_session(index).map(|session| &session.to_callee).filter(|said| !said.is_empty());
        later.cloned().unwrap_or_else(|| self.offer.clone())
    }

    /// The callee describes its media in an 18x. One that can't be read is not passed on; the 2xx may have a better one.
    /// Gives whether it is news, for the relay too.
    pub fn callee_describes(&mut self, early: &Early, response: &Message<'_>) -> bool {
        let Some(theirs) = description(response) else { return false };
        let known = self.early_session(early.index);
        let is_old = early.meaning == Meaning::Repeated && known.is_some_and(|session| session.renewed);
        if is_old || known.is_some_and(|session| session.callee == theirs) {
            return false;
        }
        let theirs = Bytes::copy_from_slice(theirs);
        let Some(theirs) = self.fit(&self.callee_got(early.index), theirs) else { return false };
        // After a reliable answer the caller ignores further descriptions (RFC 3261 §13.2.1).
        if early.meaning != Meaning::Repeated && known.is_some_and(|session| !session.callee.is_empty()) {
            self.keep_both_ends(early.index);
        }
        self.change_session(early.index, |session| {
            session.callee = theirs;
            session.to_caller = Bytes::new();
        });
        true
    }

    /// A session has changed. Its record holds both ends from here on: by that a successor knows that it is not the first.
    pub fn keep_both_ends(&mut self, index: usize) {
        let caller = self.caller_says(index);
        self.change_session(index, |session| session.caller = caller);
    }

    /// At a successor: writes the caller's first description as its predecessor did, since the 2xx repeats the very same
    /// (RFC 3261 §13.2.1).
    pub fn recall_first(&mut self, identity: &Identity) {
        let first = self.early.iter().find(|session| !session.callee.is_empty() && !session.renewed);
        if let Some(index) = first.map(|session| session.index) {
            self.early_body(identity, index);
        }
    }

    /// The callee's description as the caller gets it while it rings.
    pub fn early_body(&mut self, identity: &Identity, index: usize) -> Option<Bytes> {
        let session = self.early_session(index)?;
        if !session.to_caller.is_empty() {
            return Some(session.to_caller.clone());
        }
        let (callee, offer) = (session.callee.clone(), self.caller_says(index));
        let said = if offer.is_empty() { Said::Offer } else { Said::Answer(&offer) };
        let ours = self.describe(identity, Side::Ingress, &callee, said).ok()?;
        self.change_session(index, |session| session.to_caller = ours.clone());
        Some(ours)
    }

    /// Tells the relay what is known while the call rings: in this early dialog, or of the INVITE alone.
    pub fn relay_ringing(
        &mut self,
        identity: &Identity,
        queue: &mut Queue,
        flows: Sides<Flow>,
        index: Option<usize>,
    ) {
        if self.ports.is_none() {
            return;
        }
        let caller = index.map_or_else(|| self.invited.clone(), |index| self.caller_says(index));
        let callee = index.and_then(|index| Some(self.early_session(index)?.callee.clone()));
        let callee = callee.unwrap_or_default();
        self.set_relay(identity, queue, Sides { ingress: &caller, egress: &callee }, flows, false);
    }

    /// What the ends agree on, now that the callee answers. `None`: what it says can't be understood, or may not be.
    /// `told`: the caller has its answer by a reliable 18x, and says no more of its offer.
    pub fn agree(
        &mut self,
        identity: &Identity,
        early: &Early,
        response: &Message<'_>,
        told: bool,
    ) -> Option<Agreed> {
        let index = early.index;
        let (invited, caller) = (self.invited.clone(), self.caller_says(index));
        let to_callee = self.callee_got(index);
        let session = self.early_session(index);
        let renewed = session.is_some_and(|session| session.renewed);
        let known = session.map(|session| session.callee.clone()).unwrap_or_default();
        let to_caller = session.map(|session| session.to_caller.clone()).unwrap_or_default();
        let said = description(response).filter(|_| early.meaning != Meaning::Repeated || !renewed);
        let delayed =
            invited.is_empty() && early.meaning == Meaning::Offer && !planted("late-offer-unanswered");
        let callee = match said.filter(|said| **said != *known) {
            Some(said) if delayed => Bytes::copy_from_slice(said),
            Some(said) => self.fit(&to_callee, Bytes::copy_from_slice(said))?,
            None => known,
        };
        let to_callee =
            if delayed { to_callee } else { self.answered_by_prack(identity, to_callee, &caller, &callee) };
        if !invited.is_empty() && !self.is_secure_enough(identity, &callee) {
            return None;
        }
        if callee.is_empty() && !caller.is_empty() && self.ports.is_some() {
            // What a predecessor heard in a plain 18x is lost with it. The callee is asked again (`ask_for_description`).
            self.skip_versions(Side::Ingress);
            let to_caller = self.own_answer(identity, Side::Ingress, &caller, &[]).ok()?;
            return Some(Agreed { callee, to_callee, caller, body: to_caller.clone(), to_caller, delayed });
        }
        if (told || planted("plain-answer-is-final")) && !to_caller.is_empty() {
            // Said once, it is repeated where the callee does so, and else not (RFC 6337 §3.1.1).
            let body = if said.is_some() { to_caller.clone() } else { Bytes::new() };
            return Some(Agreed { callee, to_callee, caller, to_caller, body, delayed });
        }
        let said = if invited.is_empty() { Said::Offer } else { Said::Answer(&caller) };
        let to_caller = self.describe(identity, Side::Ingress, &callee, said).ok()?;
        Some(Agreed { callee, to_callee, caller, body: to_caller.clone(), to_caller, delayed })
    }

    /// What the callee got. Where that stood in the PRACK of a predecessor, which is not on record, it is written anew.
    fn answered_by_prack(
        &mut self,
        identity: &Identity,
        to_callee: Bytes,
        caller: &Bytes,
        callee: &Bytes,
    ) -> Bytes {
        if !to_callee.is_empty() || caller.is_empty() || callee.is_empty() {
            return to_callee;
        }
        self.describe(identity, Side::Egress, caller, Said::Answer(callee)).unwrap_or_default()
    }
}

/// The session of one early dialog, and of the caller's that mirrors it.
#[derive(Debug, Default)]
pub(crate) struct EarlySession {
    /// Which of the attempt's.
    pub index: usize,
    /// What the callee says.
    pub callee: Bytes,
    /// What the caller got of that.
    pub to_caller: Bytes,
    /// What the caller says, where that is not in its INVITE or the session has changed.
    pub caller: Bytes,
    /// What the callee got, where that is not in its INVITE.
    pub to_callee: Bytes,
    /// Whether more was agreed on than what the INVITE's own exchange says: what repeats that one is old.
    pub renewed: bool,
    /// The number by which the caller was told last (RFC 3262).
    pub rseq: Option<u32>,
    /// An 18x that the caller gets once it has acknowledged the one before it.
    pub held: Option<Box<OwnedMessage>>,
}

/// What both ends agree on when the callee answers.
pub(crate) struct Agreed {
    pub callee: Bytes,
    pub to_callee: Bytes,
    pub caller: Bytes,
    pub to_caller: Bytes,
    /// What the caller's 200 says of it: nothing, where a reliable 18x has.
    pub body: Bytes,
    /// The callee's offer stands in its 2xx, so that its ACK answers (RFC 3261 §13.2.1).
    pub delayed: bool,
}

impl EarlySession {
    /// As a record holds it: the callee's description, and behind it the caller's where the session has that.
    /// Descriptions may stand one behind the other, each beginning with its `v=` (RFC 2327 §6).
    pub fn recorded(&self) -> Option<Bytes> {
        match (&self.callee, &self.caller) {
            (callee, caller) if callee.is_empty() && caller.is_empty() => None,
            (callee, caller) if caller.is_empty() => Some(callee.clone()),
            (callee, caller) => {
                let mut both = BytesMut::with_capacity(callee.len() + caller.len() + 2);
                both.put_slice(callee);
                if !callee.is_empty() && !callee.ends_with(b"\n") {
                    both.put_slice(b"\r\n");
                }
                both.put_slice(caller);
                Some(both.freeze())
            }
        }
    }

    /// The session that a record holds.
    pub fn restored(index: usize, progress: &Progress) -> EarlySession {
        let both = progress.sdp.clone().unwrap_or_default();
        let second = both.windows(3).position(|three| three == b"\nv=").map(|at| at + 1);
        // Some write their v= behind other lines: then there is one, and its beginning is none.
        let second =
            second.filter(|second| both.get(..*second).is_some_and(|it| sdp::Session::parse(it).is_ok()));
        let (callee, caller) = second.map_or_else(
            || (both.clone(), Bytes::new()),
            |second| (both.slice(..second), both.slice(second..)),
        );
        let renewed = !caller.is_empty();
        EarlySession { index, callee, caller, renewed, rseq: progress.rseq, ..EarlySession::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_holds_both_ends_where_the_caller_has_changed_its_own() {
        let session = |callee: &'static str, caller: &'static str| EarlySession {
            callee: Bytes::from_static(callee.as_bytes()),
            caller: Bytes::from_static(caller.as_bytes()),
            ..EarlySession::default()
        };
        assert_eq!(session("", "").recorded(), None);
        assert_eq!(session("v=0\r\ns=b\r\n", "").recorded(), Some(Bytes::from_static(b"v=0\r\ns=b\r\n")));
        let both = session("v=0\r\ns=b", "v=0\r\ns=a\r\n").recorded();
        assert_eq!(both, Some(Bytes::from_static(b"v=0\r\ns=b\r\nv=0\r\ns=a\r\n")));
    }
}
