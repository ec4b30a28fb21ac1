//! Chooses the client certificate for the TLS connection that carries a message.
//!
//! A flow has no party, so the party is found by the hosts in the message. That also holds for a message that another node
//! has forwarded.

use sip::{Framing, Message};
use transport::ClientCertificate;
use trunk::settings::Tls;
use trunk::{Resources, TlsIdentities};

/// The certificate for a message of ours.
pub(crate) fn of(resources: &Resources, bytes: &[u8]) -> ClientCertificate {
    let identities = resources.tls_identities();
    if identities.is_empty() {
        return ClientCertificate::Auto;
    }
    let message = Message::parse(bytes, Framing::Stream).ok();
    let tls = message.and_then(|message| settings(identities, &message));
    match tls.map(|tls| tls.client_certificate.as_str()) {
        None | Some("auto") => ClientCertificate::Auto,
        Some("node") => ClientCertificate::Node,
        Some("none") => ClientCertificate::None,
        Some(name) => ClientCertificate::Named(name.to_owned()),
    }
}

fn settings<'r>(identities: &'r TlsIdentities, message: &Message<'_>) -> Option<&'r Tls> {
    let via = text(message.top_via().ok()?.host)?;
    if !message.is_request() {
        let from = || text(message.from_uri().ok()?.host);
        return identities.first(via).or_else(|| identities.first(from()?));
    }
    let route = message
        .routes()
        .next()
        .and_then(|route| route.ok()?.parse_uri().ok());
    let uris = [
        route,
        message.request_uri().ok(),
        message.to().and_then(|to| to.parse_uri()).ok(),
    ];
    let hosts: Vec<&str> = uris
        .iter()
        .flatten()
        .filter_map(|uri| text(uri.host))
        .collect();
    identities.towards(&hosts, via)
}

fn text(bytes: &[u8]) -> Option<&str> {
    std::str::from_utf8(bytes).ok()
}
