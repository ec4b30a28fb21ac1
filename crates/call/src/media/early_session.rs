//! The SDP of both ends of an early dialog, from whichever message carried it (RFC 6337 §2.2). The 2xx need not repeat
//! it.

use bytes::{BufMut, Bytes, BytesMut};
use dialog::{Answered, Meaning};
use machine::museum::planted;
use record::{Flow, Progress, Side};
use sip::{Message, OwnedMessage};

use crate::base::call_context::CallContext;
use crate::base::profile::CallProfile;
use crate::base::sides::Sides;
use crate::media::answers::fitted;
use crate::media::security::SdpRole;
use crate::media::{Described, Media};
use crate::wire::description::description;

impl Media {
    /// The session of an early dialog, if it has one yet.
    pub fn early_session(&self, index: usize) -> Option<&EarlySession> {
        self.early().iter().find(|session| session.index == index)
    }

    /// Changes the session of an early dialog, creating it if necessary.
    pub fn change_session(&mut self, index: usize, change: impl FnOnce(&mut EarlySession)) {
        let Some(sessions) = self.offers_mut().map(|offers| &mut offers.early) else {
            return;
        };
        if !sessions.iter().any(|session| session.index == index) {
            sessions.reserve_exact(1);
            sessions.push(EarlySession {
                index,
                ..EarlySession::default()
            });
        }
        if let Some(session) = sessions.iter_mut().find(|session| session.index == index) {
            change(session);
        }
    }

    /// The caller's current SDP.
    pub fn caller_sdp(&self, index: usize) -> Bytes {
        let later = self
            .early_session(index)
            .map(|session| &session.caller)
            .filter(|sdp| !sdp.is_empty());
        later.cloned().unwrap_or_else(|| self.invited())
    }

    /// Whether this is the offer that the callees got, apart from its version (RFC 3264 §8).
    pub fn has_caller_offer(&self, offer: &[u8]) -> bool {
        let is_same = |known: &[u8]| without_origin(known).eq(without_origin(offer));
        if let Some(answered) = self.described(Side::Ingress) {
            return is_same(&answered.theirs);
        }
        // A callee's offer in an 18x can be answered only in the dialog that has got it.
        is_same(&self.invited())
            && self.early().iter().all(|session| {
                is_same(&self.caller_sdp(session.index))
                    && (!offer.is_empty() || session.callee.is_empty())
            })
    }

    /// The caller's SDP as sent to the callee.
    pub fn sdp_sent_to_callee(&self, index: usize) -> Bytes {
        let later = self
            .early_session(index)
            .map(|session| &session.to_callee)
            .filter(|sdp| !sdp.is_empty());
        later.cloned().unwrap_or_else(|| self.offer())
    }

    /// Stores the SDP of the callee's 18x. Unparsable SDP is not relayed; the 2xx may have a valid one. Returns whether
    /// the SDP is new, so that the relay needs an update.
    pub fn callee_describes(&mut self, early: &Early, response: &Message<'_>) -> bool {
        let Some(theirs) = description(response) else {
            return false;
        };
        let known = self.early_session(early.index);
        let is_old =
            early.meaning == Meaning::Repeated && known.is_some_and(|session| session.renewed);
        if is_old || known.is_some_and(|session| session.callee == theirs) {
            return false;
        }
        let theirs = copied(theirs);
        let Some(theirs) = self.fit_callee_answer(early.index, theirs) else {
            return false;
        };
        // After a reliable answer the caller ignores further SDP (RFC 3261 §13.2.1).
        if early.meaning != Meaning::Repeated
            && known.is_some_and(|session| !session.callee.is_empty())
        {
            self.keep_both_ends(early.index);
        }
        self.change_session(early.index, |session| {
            session.callee = theirs;
            session.to_caller = Bytes::new();
        });
        true
    }

    /// Fits the callee's answer in an early dialog to our offer.
    fn fit_callee_answer(&self, index: usize, answer: Bytes) -> Option<Bytes> {
        if !self.is_anchored() {
            return Some(answer);
        }
        let sent = self.sdp_sent_to_callee(index);
        let caller = self.caller_sdp(index);
        // Most offers are the caller's with another port. The relay needs that SDP anyway, so ours need not be parsed.
        match sdp::Session::parse(&caller) {
            Ok(offer) if !answer.is_empty() && offer.has_stream_of(&sent) => fitted(&offer, answer),
            _ => self.fit(&sent, answer),
        }
    }

    /// Keeps the SDP of both ends in the record of a changed session, so that a new owner can detect the change.
    pub fn keep_both_ends(&mut self, index: usize) {
        let caller = self.caller_sdp(index);
        self.change_session(index, |session| session.caller = caller);
    }

    /// After a takeover, rebuilds the first SDP sent to the caller exactly, since the 2xx must repeat it (RFC 3261
    /// §13.2.1).
    pub fn rebuild_first_sdp(&mut self, profile: &CallProfile) {
        let first = self
            .early()
            .iter()
            .find(|session| !session.callee.is_empty() && !session.renewed);
        if let Some(index) = first.map(|session| session.index) {
            self.early_body(profile, index);
        }
    }

    /// The callee's SDP as sent to the caller in an 18x.
    pub fn early_body(&mut self, profile: &CallProfile, index: usize) -> Option<Bytes> {
        let session = self.early_session(index)?;
        if !session.to_caller.is_empty() {
            return Some(session.to_caller.clone());
        }
        let callee = session.callee.clone();
        let offer = self.caller_sdp(index);
        let role = if offer.is_empty() {
            SdpRole::Offer
        } else {
            SdpRole::Answer(&offer)
        };
        let ours = self.describe(profile, Side::Ingress, &callee, role).ok()?;
        self.change_session(index, |session| session.to_caller = ours.clone());
        Some(ours)
    }

    /// Configures the relay for early media, from this early dialog or from the INVITE alone.
    pub fn relay_ringing(
        &mut self,
        cx: &mut CallContext,
        flows: Sides<Flow>,
        index: Option<usize>,
    ) {
        let caller = match (self.described(Side::Ingress), index) {
            (Some(answered), _) => answered.theirs.clone(),
            (None, Some(index)) => self.caller_sdp(index),
            (None, None) => self.invited(),
        };
        if self.agreed.is_some()
            && let Some(offers) = &mut self.offers
        {
            offers.relayed = Some(Box::new((flows.egress, index)));
        }
        let callee = index
            .map(|index| self.callee_sdp(index))
            .unwrap_or_default();
        self.set_relay(
            cx,
            Sides {
                ingress: &caller,
                egress: &callee,
            },
            flows,
            false,
        );
    }

    /// The callee's current SDP; empty if it has sent none.
    pub fn callee_sdp(&self, index: usize) -> Bytes {
        self.early_session(index)
            .map(|session| session.callee.clone())
            .unwrap_or_default()
    }

    /// Restores the sessions of early dialogs, and skips the `o=` versions of answers to early UPDATEs, which are not
    /// committed. Gives the last dialog in which the callee has sent SDP.
    pub fn restore_early(&mut self, early: &[Progress]) -> Option<usize> {
        self.offers_mut()?.early = early
            .iter()
            .enumerate()
            .map(|(index, recorded)| EarlySession::restored(index, recorded))
            .collect();
        if self.early().iter().any(|session| session.renewed) {
            self.skip_versions(Side::Ingress);
        }
        let described = self
            .early()
            .iter()
            .rfind(|session| !session.callee.is_empty())?
            .index;
        self.skip_versions(Side::Egress);
        Some(described)
    }

    /// Makes the SDP of a callee's answer along `flow` that of the call.
    pub fn join(&mut self, agreed: Agreed, flow: Flow) {
        let Agreed {
            callee,
            to_callee,
            caller,
            to_caller,
            delayed,
            ..
        } = agreed;
        // With direct media the callee got the very offer of the caller. What is kept must not keep the INVITE.
        let caller = if to_callee == caller {
            to_callee.clone()
        } else {
            copied(&caller)
        };
        // An answer in the callee's ACK is repeated as it was.
        let to_callee = if delayed {
            to_callee
        } else {
            self.numbered(to_callee)
        };
        self.agree_on(
            Described::new(to_caller, caller),
            Described::new(to_callee, callee),
        );
        self.legs.egress.under_tls = flow.is_confidential();
    }

    /// Completes offer/answer at the callee's 2xx. `None`: its SDP is invalid or not allowed. `caller_has_answer`: the caller
    /// already received the answer in a reliable 18x, which completed its offer.
    pub fn agree(
        &mut self,
        profile: &CallProfile,
        early: &Early,
        response: &Message<'_>,
        caller_has_answer: bool,
    ) -> Option<Agreed> {
        let index = early.index;
        let invited = self.invited();
        let caller = self.caller_sdp(index);
        let to_callee = self.sdp_sent_to_callee(index);
        let session = self.early_session(index);
        let renewed = session.is_some_and(|session| session.renewed);
        let known = self.callee_sdp(index);
        let to_caller = session
            .map(|session| session.to_caller.clone())
            .unwrap_or_default();
        let is_stale = early.meaning == Meaning::Repeated && renewed;
        let received = if is_stale {
            None
        } else {
            description(response)
        };
        let mut delayed = invited.is_empty() && early.meaning == Meaning::Offer;
        if planted("late-offer-unanswered") {
            delayed = false;
        }
        let callee = match received.filter(|sdp| **sdp != *known) {
            Some(sdp) if delayed => copied(sdp),
            Some(sdp) => self.fit_callee_answer(index, copied(sdp))?,
            None => known,
        };
        let to_callee = if delayed {
            to_callee
        } else {
            self.answered_by_prack(profile, to_callee, &caller, &callee)
        };
        if !invited.is_empty() && !self.is_secure_enough(profile, &callee) {
            return None;
        }
        if callee.is_empty() && !caller.is_empty() && self.ports.is_some() {
            // SDP from an unreliable 18x was lost with the previous owner. `request_sdp` requests it again.
            self.skip_versions(Side::Ingress);
            let to_caller = self.own_answer(profile, Side::Ingress, &caller, &[]).ok()?;
            return Some(Agreed {
                callee,
                to_callee,
                caller,
                body: to_caller.clone(),
                to_caller,
                delayed,
            });
        }
        let mut is_final = caller_has_answer;
        if planted("plain-answer-is-final") {
            is_final = true;
        }
        if is_final && !to_caller.is_empty() {
            // The answer was already sent: repeat it only if the callee does (RFC 6337 §3.1.1).
            let body = if received.is_some() {
                to_caller.clone()
            } else {
                Bytes::new()
            };
            return Some(Agreed {
                callee,
                to_callee,
                caller,
                to_caller,
                body,
                delayed,
            });
        }
        let role = if invited.is_empty() {
            SdpRole::Offer
        } else {
            SdpRole::Answer(&caller)
        };
        let version = self.legs.ingress.version;
        let to_caller = self.describe(profile, Side::Ingress, &callee, role).ok()?;
        if self.agreed.is_some() {
            // A caller that is answered already is not sent this SDP.
            self.legs.ingress.version = version;
        }
        Some(Agreed {
            callee,
            to_callee,
            caller,
            body: to_caller.clone(),
            to_caller,
            delayed,
        })
    }

    /// The SDP sent to the callee. It is rebuilt if a previous owner sent it in a PRACK, which is not committed.
    fn answered_by_prack(
        &mut self,
        profile: &CallProfile,
        to_callee: Bytes,
        caller: &Bytes,
        callee: &Bytes,
    ) -> Bytes {
        if !to_callee.is_empty() || caller.is_empty() || callee.is_empty() {
            return to_callee;
        }
        self.describe(profile, Side::Egress, caller, SdpRole::Answer(callee))
            .unwrap_or_default()
    }
}

/// A copy that does not keep its message in memory, and needs no further allocation when it is cloned.
fn copied(sdp: &[u8]) -> Bytes {
    if sdp.is_empty() {
        return Bytes::new();
    }
    let mut copy = sip::Buffer::new();
    copy.extend_from_slice(sdp);
    copy.into()
}

fn without_origin(sdp: &[u8]) -> impl Iterator<Item = &[u8]> {
    sdp.split(|byte| *byte == b'\n')
        .filter(|line| !line.starts_with(b"o="))
}

/// The session of one early dialog, and of the caller's that mirrors it.
#[derive(Debug, Default)]
pub(crate) struct EarlySession {
    /// The index of the early dialog in the attempt.
    pub index: usize,
    /// The callee's current SDP.
    pub callee: Bytes,
    /// That SDP as sent to the caller.
    pub to_caller: Bytes,
    /// The caller's SDP, if its INVITE had none or the session has changed.
    pub caller: Bytes,
    /// The SDP sent to the callee, if not in its INVITE.
    pub to_callee: Bytes,
    /// Whether another offer/answer followed the INVITE's, so that a repeat of the first SDP is stale.
    pub renewed: bool,
    /// The last RSeq sent to the caller (RFC 3262).
    pub rseq: Option<u32>,
    /// An 18x that the caller gets once it has acknowledged the one before it.
    pub held: Option<Box<OwnedMessage>>,
}

/// The SDP of both ends when the callee answers.
pub(crate) struct Agreed {
    pub callee: Bytes,
    pub to_callee: Bytes,
    pub caller: Bytes,
    pub to_caller: Bytes,
    /// The SDP for the caller's 200; empty if a reliable 18x carried it.
    pub body: Bytes,
    /// The callee's offer stands in its 2xx, so that its ACK answers (RFC 3261 §13.2.1).
    pub delayed: bool,
}

impl EarlySession {
    /// The stored form: the callee's SDP, followed by the caller's if the session has it. Session descriptions may be
    /// concatenated, each beginning with its `v=` (RFC 2327 §6).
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
        let second = both
            .windows(3)
            .position(|three| three == b"\nv=")
            .map(|at| at + 1);
        // Some peers put v= after other lines. Then this is a single SDP, and the part before v= does not parse.
        let second = second.filter(|second| {
            both.get(..*second)
                .is_some_and(|first| sdp::Session::parse(first).is_ok())
        });
        let (callee, caller) = second.map_or_else(
            || (both.clone(), Bytes::new()),
            |second| (both.slice(..second), both.slice(second..)),
        );
        let renewed = !caller.is_empty();
        EarlySession {
            index,
            callee,
            caller,
            renewed,
            rseq: progress.rseq,
            ..EarlySession::default()
        }
    }
}

/// Which dialog a response of the attempt belongs to.
pub(crate) struct Early {
    pub index: usize,
    /// Whether the response opened it.
    pub fresh: bool,
    pub answered: Answered,
    /// The offer/answer role of its SDP.
    pub meaning: Meaning,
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
        assert_eq!(
            session("v=0\r\ns=b\r\n", "").recorded(),
            Some(Bytes::from_static(b"v=0\r\ns=b\r\n"))
        );
        let both = session("v=0\r\ns=b", "v=0\r\ns=a\r\n").recorded();
        assert_eq!(
            both,
            Some(Bytes::from_static(b"v=0\r\ns=b\r\nv=0\r\ns=a\r\n"))
        );
    }
}
