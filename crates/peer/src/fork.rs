//! A second fork of a callee (RFC 3261 §13.2.2.4), as if a proxy in front of it had forked the INVITE. It answers
//! shortly after the first, and the UAC must send it ACK and BYE.

use machine::Instant;

use crate::local::{CallRef, Flow, Output};
use crate::message::{Message, Method};
use crate::pending::{Pending, tick};
use crate::violation::Violation;
use crate::writer::{respond, respond_with};

/// The second fork.
#[derive(Debug)]
pub(crate) struct SecondFork {
    tag: String,
    contact: String,
    /// Its 2xx, until the ACK arrives.
    answer: Option<Pending>,
    /// Whether it has answered.
    answered: bool,
    acknowledged: bool,
    has_bye: bool,
}

impl SecondFork {
    /// Creates a second fork for the callee with this tag.
    pub(crate) fn new(tag: &str, contact: &str) -> SecondFork {
        let tag = format!("{tag}.2");
        let contact = contact.to_owned();
        SecondFork {
            tag,
            contact,
            answer: None,
            answered: false,
            acknowledged: false,
            has_bye: false,
        }
    }

    /// Whether a request is addressed to this fork.
    pub(crate) fn is_addressed_by(&self, request: &Message) -> bool {
        request.to_tag == self.tag
    }

    /// Checks that a fork that has answered received both ACK and BYE, in either order.
    pub(crate) fn check(&self) -> Result<(), Violation> {
        match (self.has_bye, self.acknowledged) {
            _ if !self.answered => Ok(()),
            (false, _) => Err(Violation::ForkLeft),
            (true, false) => Err(Violation::Missing {
                header: "ACK of a second answer",
            }),
            (true, true) => Ok(()),
        }
    }

    /// Sends the fork's ringing response.
    pub(crate) fn ring(&self, invite: &Message, flow: Flow, lines: &str) -> Output {
        let bytes = respond_with(invite, 180, &self.tag, Some(&self.contact), None, lines);
        Output::Send { flow, bytes }
    }

    /// Sends the fork's 2xx; `pending` builds the state that awaits the ACK.
    pub(crate) fn answer(
        &mut self,
        invite: &Message,
        (sdp, lines): (&[u8], &str),
        pending: impl FnOnce(bytes::Bytes) -> Pending,
    ) -> Output {
        let bytes = respond_with(
            invite,
            200,
            &self.tag,
            Some(&self.contact),
            Some(sdp),
            lines,
        );
        let pending = pending(bytes);
        let output = pending.send();
        self.answer = Some(pending);
        self.answered = true;
        output
    }

    /// Handles a request addressed to this fork.
    pub(crate) fn on_request(&mut self, request: &Message, flow: Flow) -> Option<Output> {
        let status = match request.cseq.1 {
            Method::Ack => {
                self.answer = None;
                self.acknowledged = true;
                return None;
            }
            Method::Bye => {
                self.answer = None;
                self.has_bye = true;
                200
            }
            _ => 481,
        };
        Some(Output::Send {
            flow,
            bytes: respond(request, status, &self.tag, None, None),
        })
    }

    /// Retransmits the 2xx if that is due.
    pub(crate) fn tick(&mut self, now: Instant, call: CallRef, out: &mut impl Extend<Output>) {
        tick(&mut self.answer, now, call, out);
    }

    pub(crate) fn next(&self) -> Option<Instant> {
        self.answer.as_ref().and_then(Pending::next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::local::{Local, Transport};

    fn request(method: &str) -> Message {
        let text = format!(
            "{method} sip:a@192.0.2.2 SIP/2.0\r\nVia: SIP/2.0/UDP 192.0.2.1;branch=z9hG4bK{method}\r\n\
             From: <sip:b@x>;tag=1\r\nTo: <sip:a@x>;tag=s.2\r\nCall-ID: c\r\nCSeq: 1 {method}\r\nContent-Length: 0\r\n\r\n"
        );
        Message::read(text.as_bytes()).expect("valid")
    }

    #[test]
    fn a_second_answer_needs_an_ack_and_a_bye_in_any_order() {
        let at = "192.0.2.1:5060".parse().expect("literal");
        let local = Local::new(Transport::Udp, at, 1, true);
        let flow = Flow::Datagram(at);
        let mut fork = SecondFork::new("s", "sip:a@192.0.2.2");
        assert_eq!(fork.check(), Ok(()), "it only rings");
        let pending = |bytes| Pending::response(Instant::ZERO, &local, 200, 1, bytes, flow);
        fork.answer(&request("INVITE"), (b"", ""), pending);
        assert_eq!(fork.check(), Err(Violation::ForkLeft));
        assert!(
            fork.is_addressed_by(&request("BYE"))
                && fork.on_request(&request("BYE"), flow).is_some()
        );
        assert!(matches!(fork.check(), Err(Violation::Missing { .. })));
        assert!(fork.on_request(&request("ACK"), flow).is_none());
        assert_eq!(fork.check(), Ok(()));
    }
}
