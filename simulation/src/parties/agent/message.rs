//! A SIP message as text. `sip_text` reads it, and not the product's parser.

use std::fmt;
use std::net::SocketAddr;

use super::link::Remote;
use crate::world::sip_text::{header, headers, parameter, uri_in};

/// A message that a peer sent or received.
#[derive(Clone)]
pub struct Message {
    pub(super) text: String,
    pub(super) hop: Remote,
}

impl Message {
    /// The branch parameter of its first Via.
    pub(super) fn branch(&self) -> &str {
        parameter(self.header("Via"), ";branch=")
    }

    /// Its method or its status code.
    pub fn name(&self) -> &str {
        self.text
            .split(' ')
            .nth(usize::from(self.is_response()))
            .unwrap_or_default()
    }

    /// The status code of a response.
    pub fn status(&self) -> Option<u16> {
        self.text.strip_prefix("SIP/2.0 ")?.get(..3)?.parse().ok()
    }

    /// Its whole text.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Whether its To has a tag.
    pub fn has_to_tag(&self) -> bool {
        self.header("To").contains(";tag=")
    }

    /// Whether it is a response.
    pub fn is_response(&self) -> bool {
        self.text.starts_with("SIP/2.0 ")
    }

    /// Its first line.
    pub fn start(&self) -> &str {
        self.text.lines().next().unwrap_or_default()
    }

    /// The source of the message.
    pub const fn source(&self) -> SocketAddr {
        self.hop.address
    }

    /// Its Request-URI.
    pub fn uri(&self) -> &str {
        self.text.split(' ').nth(1).unwrap_or_default()
    }

    /// The user of its Request-URI.
    pub fn user(&self) -> &str {
        user(self.uri())
    }

    /// The user of the URI in a header field.
    pub fn user_in(&self, name: &str) -> &str {
        user(self.uri_in(name))
    }

    /// The URI between the angle brackets of a header field.
    pub fn uri_in(&self, name: &str) -> &str {
        uri_in(self.header(name)).unwrap_or_default()
    }

    /// The values of a header field, in order.
    pub fn headers(&self, name: &str) -> Vec<&str> {
        headers(self.text.as_bytes(), name).collect()
    }

    /// The first value of a header field; empty if there is none.
    pub fn header(&self, name: &str) -> &str {
        header(self.text.as_bytes(), name).unwrap_or_default()
    }

    /// The number and the method of its CSeq.
    pub fn cseq(&self) -> (u32, &str) {
        let (number, method) = self.header("CSeq").split_once(' ').unwrap_or_default();
        (number.parse().unwrap_or_default(), method)
    }

    /// Its body.
    pub fn body(&self) -> &str {
        self.text.split_once("\r\n\r\n").unwrap_or_default().1
    }

    /// The address and port of the first stream of its SDP.
    #[track_caller]
    pub fn media(&self) -> SocketAddr {
        self.media_address().expect("it has SDP")
    }

    /// The address of the first stream in its SDP.
    pub fn media_address(&self) -> Option<SocketAddr> {
        let address = self
            .sdp_line("c=")
            .rsplit(' ')
            .next()
            .and_then(|address| address.parse().ok());
        let port = self
            .sdp_line("m=")
            .split(' ')
            .nth(1)
            .and_then(|port| port.parse().ok());
        Some(SocketAddr::new(address?, port?))
    }

    /// The protocol and formats of that stream, such as `RTP/AVP 8 101`.
    pub fn formats(&self) -> &str {
        self.sdp_line("m=")
            .splitn(3, ' ')
            .nth(2)
            .unwrap_or_default()
    }

    /// The rest of the first line of its body that begins so.
    pub fn sdp_line(&self, start: &str) -> &str {
        self.body()
            .lines()
            .find_map(|line| line.strip_prefix(start))
            .unwrap_or_default()
    }

    /// The header field that answers this challenge, as the first use of its nonce.
    pub fn credentials(&self, account: (&str, &str), method: &str, uri: &str) -> String {
        let (challenge, field) = match self.name() {
            "401" => ("WWW-Authenticate", "Authorization"),
            _ => ("Proxy-Authenticate", "Proxy-Authorization"),
        };
        format!(
            "{field}: {}",
            super::credentials(self.header(challenge), account, (method, uri), 1)
        )
    }

    /// Asserts that it contains a text.
    #[track_caller]
    pub fn has(&self, text: &str) -> &Message {
        assert!(self.text.contains(text), "no {text:?} in\n{}", self.text);
        self
    }

    /// Asserts that it does not contain a text.
    #[track_caller]
    pub fn lacks(&self, text: &str) -> &Message {
        assert!(!self.text.contains(text), "{text:?} in\n{}", self.text);
        self
    }
}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

fn user(uri: &str) -> &str {
    let rest = uri.split_once(':').unwrap_or_default().1;
    rest.split_once('@').unwrap_or_default().0
}
