//! The names of a message's next hop. Its certificate must have one of them.

use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use sip::{Framing, Message};

/// The names of a peer, in order of preference.
///
/// A request goes to the host of its first Route, else of its Request-URI (RFC 3261 §8.1.2), a response to the host of
/// its Via (§18.2.2). Within a dialog that host comes from the peer's Contact and is usually an IP address, which
/// certificates do not list; so the host of To, the party that we called, counts too.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Names(Vec<String>);

impl Names {
    /// The names in a message of ours.
    pub(crate) fn of(bytes: &[u8]) -> Names {
        let Ok(message) = Message::parse(bytes, Framing::Stream) else {
            return Names::default();
        };
        let mut names = Names::default();
        if !message.is_request() {
            if let Ok(via) = message.top_via() {
                names.push(via.host);
            }
            return names;
        }
        let route = message.routes().next().and_then(Result::ok);
        let next = match &route {
            Some(route) => route.parse_uri(),
            None => message.request_uri(),
        };
        if let Ok(uri) = next {
            names.push(uri.host);
        }
        if let Ok(uri) = message.to().and_then(|to| to.parse_uri()) {
            names.push(uri.host);
        }
        names
    }

    /// Adds the names of the peer's party. They come first if the message has only addresses, which SNI can't carry
    /// (RFC 6066 §3).
    pub(crate) fn with_party(mut self, party: &[String]) -> Names {
        let has_host_name = self
            .iter()
            .any(|name| matches!(name, ServerName::DnsName(_)));
        let own = self.0.len();
        for name in party {
            self.push(name.as_bytes());
        }
        if !has_host_name {
            self.0.rotate_left(own);
        }
        self
    }

    /// The name of a single host.
    pub(crate) fn host(host: &str) -> Names {
        let mut names = Names::default();
        names.push(host.as_bytes());
        names
    }

    fn push(&mut self, host: &[u8]) {
        let Ok(host) = std::str::from_utf8(host) else {
            return;
        };
        let host = host
            .trim_start_matches('[')
            .trim_end_matches([']', '.'])
            .to_ascii_lowercase();
        if ServerName::try_from(host.as_str()).is_ok() && !self.0.contains(&host) {
            self.0.push(host);
        }
    }

    /// The name to send as SNI.
    pub(crate) fn first(&self) -> Option<ServerName<'static>> {
        self.iter().next()
    }

    /// All names.
    pub(crate) fn iter(&self) -> impl Iterator<Item = ServerName<'static>> {
        self.0
            .iter()
            .filter_map(|name| ServerName::try_from(name.clone()).ok())
    }

    /// All names, as text.
    pub(crate) fn as_slice(&self) -> &[String] {
        &self.0
    }

    /// Whether a verified certificate has one of these names.
    pub(crate) fn match_certificate(&self, certificate: &CertificateDer<'_>) -> bool {
        let Ok(parsed) = ParsedCertificate::try_from(certificate) else {
            return false;
        };
        self.iter()
            .any(|name| verify_server_name(&parsed, &name).is_ok())
    }

    /// The names for a log line.
    pub(crate) fn describe(&self) -> String {
        self.0.join(" or ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(message: &str) -> Vec<String> {
        let rest = "From: <sip:a@from.example>;tag=1\r\nCall-ID: 1\r\nCSeq: 1 BYE\r\nContent-Length: 0\r\n\r\n";
        Names::of(format!("{message}{rest}").as_bytes()).0
    }

    #[test]
    fn a_request_yields_its_route_or_uri_and_its_to_host() {
        // RFC 3261 §8.1.2; the Contact of a carrier is most often an address.
        let head = "BYE sip:7@192.0.2.9:5061;transport=tls SIP/2.0\r\nVia: SIP/2.0/TLS 192.0.2.1;branch=z9hG4bK1\r\n\
            To: <sip:7@Carrier.Example>;tag=2\r\n";
        assert_eq!(names(head), ["192.0.2.9", "carrier.example"]);
        let routed = format!("{head}Route: <sip:edge.example;lr>, <sip:core.example;lr>\r\n");
        assert_eq!(names(&routed), ["edge.example", "carrier.example"]);
    }

    #[test]
    fn duplicate_and_invalid_names_are_skipped() {
        let head = "OPTIONS sip:carrier.example SIP/2.0\r\nVia: SIP/2.0/TLS 192.0.2.1;branch=z9hG4bK1\r\n\
            To: <sip:carrier.example>\r\n";
        assert_eq!(names(head), ["carrier.example"]);
        let six = head.replace("OPTIONS sip:carrier.example", "OPTIONS sip:[2001:db8::1]");
        assert_eq!(names(&six), ["2001:db8::1", "carrier.example"]);
        assert_eq!(Names::of(b"nonsense"), Names::default());
        assert!(Names::default().first().is_none());
    }

    #[test]
    fn the_name_of_a_party_is_asked_for_in_place_of_an_address() {
        let party = ["sip.carrier.example".to_owned()];
        assert_eq!(
            Names::host("192.0.2.9").with_party(&party).0,
            ["sip.carrier.example", "192.0.2.9"]
        );
        assert_eq!(
            Names::host("edge.example").with_party(&party).0,
            ["edge.example", "sip.carrier.example"]
        );
    }

    #[test]
    fn a_response_yields_its_via_host() {
        // RFC 3261 §18.2.2: where the connection is gone, one is opened to the Via's sent-by.
        let head = "SIP/2.0 200 OK\r\nVia: SIP/2.0/TLS edge.example:5061;branch=z9hG4bK1;received=192.0.2.9\r\n\
            To: <sip:a@b.example>;tag=2\r\n";
        assert_eq!(names(head), ["edge.example"]);
    }
}
