//! Offer/answer state (RFC 3264 §4, RFC 3261 §13.2.1, RFC 3311 §5, RFC 6337): which offer is outstanding, and hence the
//! role of the SDP in a message.

/// The role of the peer's SDP, given the message that carries it (RFC 6337 §2.2, table 1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meaning {
    /// An offer: we owe an answer.
    Offer,
    /// The answer to our offer.
    Answer,
    /// A preview of the reliable answer or offer (RFC 3261 §13.2.1).
    Preview,
    /// Nothing new: its INVITE's exchange is complete, or there is none.
    Repeated,
}

/// The kind of request whose exchange carries an offer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OfferMethod {
    Invite,
    Update,
    Prack,
}

/// An offer without an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Pending {
    ours: bool,
    method: OfferMethod,
}

/// The one offer that may be pending in a dialog.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Offer(Option<Pending>);

/// An INVITE in progress, and how far its offer and answer are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Invite {
    pub(crate) cseq: u32,
    /// Whether the INVITE itself carried the offer; if not, its first reliable response does.
    pub(crate) offered: bool,
    /// Whether a reliable response has answered or offered: later descriptions in this transaction repeat.
    pub(crate) exchanged: bool,
}

impl Invite {
    /// The role of SDP in a response to this INVITE.
    pub(crate) fn meaning(&self, reliable: bool) -> Meaning {
        match (self.exchanged, reliable, self.offered) {
            (true, ..) => Meaning::Repeated,
            (false, false, _) => Meaning::Preview,
            (false, true, true) => Meaning::Answer,
            (false, true, false) => Meaning::Offer,
        }
    }
}

impl Offer {
    /// An offer was sent (`ours`) or received.
    pub(crate) fn made(&mut self, ours: bool, method: OfferMethod) {
        self.0 = Some(Pending { ours, method });
    }

    /// The exchange that this kind of request carried is over: answered, or failed with the session as it was
    /// (RFC 3261 §14.1).
    pub(crate) fn settled(&mut self, method: OfferMethod) {
        if self.0.is_some_and(|pending| pending.method == method) {
            self.0 = None;
        }
    }

    /// Whether our offer waits for the peer's answer.
    pub(crate) fn ours(&self) -> bool {
        self.0.is_some_and(|pending| pending.ours)
    }

    /// Whether the peer's offer waits for our answer.
    pub(crate) fn theirs(&self) -> bool {
        self.0.is_some_and(|pending| !pending.ours)
    }

    /// Whether any offer is pending.
    pub(crate) fn is_pending(&self) -> bool {
        self.0.is_some()
    }

    /// A description in a reliable response to an INVITE; `sender_is_us`: we answered it.
    /// It answers the INVITE's offer, or makes one where the INVITE had none.
    pub(crate) fn in_invite_response(&mut self, invite: &mut Invite, sender_is_us: bool) {
        match (invite.offered, invite.exchanged) {
            (true, false) => self.settled(OfferMethod::Invite),
            (false, false) => self.made(sender_is_us, OfferMethod::Invite),
            (_, true) => {} // A 2xx may repeat the SDP of its reliable provisional.
        }
        invite.exchanged = true;
    }

    /// A description in PRACK or ACK; `sender_is_us`: we sent it. Answers the response's offer, or is a new one.
    pub(crate) fn in_acknowledgement(&mut self, sender_is_us: bool, method: OfferMethod) {
        match self.0 {
            Some(pending) if pending.ours != sender_is_us => self.0 = None,
            None if method == OfferMethod::Prack => self.made(sender_is_us, method),
            _ => {} // An ACK makes no offer.
        }
    }
}

#[cfg(test)]
mod tests {
    use sip::Method;

    use super::*;
    use crate::fixture::*;
    use crate::{Dialog, Settings};

    /// The role of SDP in bob's response to our INVITE with CSeq 10.
    fn response_means(dialog: &Dialog, status: u16, extra: &str) -> Meaning {
        dialog.meaning(&parse(&response(status, "b9", "INVITE", 10, extra)))
    }

    /// The role of SDP in a request from alice.
    fn request_means(dialog: &Dialog, method: &str) -> Meaning {
        dialog.meaning(&parse(&format!(
            "{method} sip:b@us SIP/2.0\r\nCSeq: 8 {method}\r\n\r\n"
        )))
    }

    const RELIABLE: &str = "Require: 100rel\r\nRSeq: 1\r\n";

    /// RFC 6337 §2.2, table 1: patterns 1 and 3.
    #[test]
    fn an_offer_in_the_invite_is_answered_by_its_first_reliable_response() {
        let early = uac_by(180, "", false, Settings::default());
        assert_eq!(response_means(&early, 183, ""), Meaning::Preview);
        assert_eq!(response_means(&early, 200, ""), Meaning::Answer);
        assert_eq!(response_means(&early, 183, RELIABLE), Meaning::Answer);
        let answered = uac_by(183, RELIABLE, true, Settings::default());
        assert_eq!(response_means(&answered, 200, ""), Meaning::Repeated);
        assert!(!answered.owes_answer());
    }

    /// RFC 6337 §2.2, table 1: patterns 2 and 4.
    #[test]
    fn without_an_offer_in_the_invite_its_first_reliable_response_offers() {
        let mut early = uac_by(180, "", false, Settings::default());
        early.ours = Some(Invite {
            cseq: 10,
            offered: false,
            exchanged: false,
        });
        early.offer = Offer::default();
        assert_eq!(response_means(&early, 183, ""), Meaning::Preview);
        assert_eq!(response_means(&early, 200, ""), Meaning::Offer);
        let offer = response(183, "b9", "INVITE", 10, RELIABLE);
        assert_eq!(early.meaning(&parse(&offer)), Meaning::Offer);
        early
            .receive_response(at(1), &parse(&offer), true, 0)
            .expect("its own");
        assert!(early.owes_answer(), "our PRACK answers (RFC 3262 §5)");
        early.sent_request(Method::Prack, 11, true);
        assert!(!early.owes_answer());
    }

    /// RFC 6337 §2.2, table 1: patterns 4, 5 and 6, from the other side.
    #[test]
    fn a_prack_answers_what_the_18x_offered_and_offers_where_nothing_is_open() {
        let text = invite("Contact: <sip:alice@192.0.2.1>\r\nSupported: 100rel\r\n");
        for offered in [true, false] {
            let mut dialog =
                Dialog::from_invite(&parse(&text), "b1", 1, offered, Settings::default())
                    .expect("a dialog");
            dialog.next_rseq(0).expect("the first");
            dialog.send_provisional(at(0), bytes::Bytes::from_static(b"183"), true);
            let expected = if offered {
                Meaning::Offer
            } else {
                Meaning::Answer
            };
            assert_eq!(request_means(&dialog, "PRACK"), expected);
            assert_eq!(request_means(&dialog, "UPDATE"), Meaning::Offer);
        }
        assert_eq!(request_means(&uas(""), "ACK"), Meaning::Repeated);
        assert_eq!(request_means(&uas(""), "INFO"), Meaning::Repeated);
    }

    #[test]
    fn update_is_assumed_supported_until_allow_omits_it() {
        assert!(uac("").takes_update());
        assert!(!uac("Allow: INVITE, BYE\r\n").takes_update());
        assert!(
            uas("Allow: INVITE, UPDATE\r\n").takes_update()
                && !uas("Allow: INVITE\r\n").takes_update()
        );
    }
}
