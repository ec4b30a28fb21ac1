//! The SIP messages of a ladder: those that the call sends, and the texts that its peers send.

use std::net::SocketAddr;

use bytes::Bytes;
use sip::{Framing, OwnedMessage};

use super::OURS;

/// A message that the call sent.
#[derive(Clone, Debug)]
pub struct Sent {
    pub to: SocketAddr,
    /// Our address.
    pub from: SocketAddr,
    /// On which connection; 0: any.
    pub connection: u64,
    pub text: String,
    pub(super) message: OwnedMessage,
}

impl Sent {
    /// A message sent to a peer.
    pub fn of(to: SocketAddr, bytes: &Bytes) -> Sent {
        let message = OwnedMessage::parse(bytes.clone(), Framing::Datagram)
            .unwrap_or_else(|e| panic!("{e}: {}", String::from_utf8_lossy(bytes)));
        let from = OURS.parse().unwrap();
        Sent {
            to,
            from,
            connection: 0,
            text: String::from_utf8_lossy(bytes).into_owned(),
            message,
        }
    }

    /// The first line.
    pub fn start(&self) -> &str {
        self.text.split("\r\n").next().unwrap_or_default()
    }

    /// The value of a header.
    pub fn get(&self, name: &str) -> String {
        let view = self.message.view();
        view.find(name.as_bytes())
            .map(|v| String::from_utf8_lossy(v).into_owned())
            .unwrap_or_default()
    }

    /// The body.
    pub fn body(&self) -> String {
        String::from_utf8_lossy(self.message.view().body()).into_owned()
    }
}

/// The caller's offer and the callee's answer.
pub const OFFER: &str = "v=0\r\no=a 1 1 IN IP4 192.0.2.1\r\ns=-\r\nc=IN IP4 192.0.2.1\r\nt=0 0\r\n\
    m=audio 4000 RTP/AVP 8 0 101\r\na=rtpmap:101 telephone-event/8000\r\n";
pub const ANSWER: &str = "v=0\r\no=b 1 1 IN IP4 198.51.100.1\r\ns=-\r\nc=IN IP4 198.51.100.1\r\nt=0 0\r\n\
    m=audio 6000 RTP/AVP 8\r\n";

/// The callee's Contact.
pub const CONTACT: &str = "Contact: <sip:bo@198.51.100.1:5060>\r\n";

/// The second callee's Contact.
pub const SECOND_CONTACT: &str = "Contact: <sip:cy@198.51.100.2:5060>\r\n";

/// The caller's INVITE.
pub fn invite(body: &str, extra: &str) -> String {
    let kind = if body.is_empty() {
        ""
    } else {
        "Content-Type: application/sdp\r\n"
    };
    format!(
        "INVITE sip:+31301111111@203.0.113.1 SIP/2.0\r\nVia: SIP/2.0/UDP 192.0.2.1:5060;branch=z9hG4bKa1\r\n\
         Max-Forwards: 70\r\nFrom: \"Al\" <sip:+31201234567@192.0.2.1>;tag=a1\r\nTo: <sip:+31301111111@203.0.113.1>\r\n\
         Call-ID: call-a\r\nCSeq: 1 INVITE\r\nContact: <sip:al@192.0.2.1:5060>\r\n{extra}{kind}\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    )
}

/// A callee's response to one of our requests.
pub fn response(request: &Sent, status: &str, tag: &str, extra: &str, body: &str) -> String {
    let kind = if body.is_empty() {
        ""
    } else {
        "Content-Type: application/sdp\r\n"
    };
    let tag = if request.get("To").contains(";tag=") || tag.is_empty() {
        String::new()
    } else {
        format!(";tag={tag}")
    };
    format!(
        "SIP/2.0 {status}\r\nVia: {}\r\nFrom: {}\r\nTo: {}{tag}\r\nCall-ID: {}\r\nCSeq: {}\r\n\
         {extra}{kind}Content-Length: {}\r\n\r\n{body}",
        request.get("Via"),
        request.get("From"),
        request.get("To"),
        request.get("Call-ID"),
        request.get("CSeq"),
        body.len()
    )
}

/// A request of the caller inside its dialog, made from the 200 (or 18x) that it got.
pub fn from_caller(ok: &Sent, method: &str, cseq: u32, body: &str) -> String {
    let kind = if body.is_empty() {
        ""
    } else {
        "Content-Type: application/sdp\r\n"
    };
    format!(
        "{method} sip:203.0.113.1:5060 SIP/2.0\r\nVia: SIP/2.0/UDP 192.0.2.1:5060;branch=z9hG4bK{method}{cseq}\r\n\
         Max-Forwards: 70\r\nFrom: {}\r\nTo: {}\r\nCall-ID: {}\r\nCSeq: {cseq} {method}\r\n\
         Contact: <sip:al@192.0.2.1:5060>\r\n{kind}Content-Length: {}\r\n\r\n{body}",
        ok.get("From"),
        ok.get("To"),
        ok.get("Call-ID"),
        body.len()
    )
}

/// The caller's PRACK of an 18x to its INVITE, whose number is 1.
pub fn prack(early: &Sent, cseq: u32, body: &str) -> String {
    with_lines(
        &from_caller(early, "PRACK", cseq, body),
        &format!("RAck: {} 1 INVITE\r\n", early.get("RSeq")),
    )
}

/// A request of the callee inside its dialog, made from the INVITE that it got.
pub fn from_callee(invite: &Sent, tag: &str, method: &str, cseq: u32, body: &str) -> String {
    let kind = if body.is_empty() {
        ""
    } else {
        "Content-Type: application/sdp\r\n"
    };
    format!(
        "{method} sip:203.0.113.1:5060 SIP/2.0\r\nVia: SIP/2.0/UDP 198.51.100.1:5060;branch=z9hG4bKb{method}{cseq}\r\n\
         Max-Forwards: 70\r\nFrom: {};tag={tag}\r\nTo: {}\r\nCall-ID: {}\r\nCSeq: {cseq} {method}\r\n\
         Contact: <sip:bo@198.51.100.1:5060>\r\n{kind}Content-Length: {}\r\n\r\n{body}",
        invite.get("To"),
        invite.get("From"),
        invite.get("Call-ID"),
        body.len()
    )
}

/// With further header lines.
pub fn with_lines(message: &str, lines: &str) -> String {
    message.replacen("Max-Forwards", &format!("{lines}Max-Forwards"), 1)
}
