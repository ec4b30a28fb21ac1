//! The registrar of a carrier that admits only registered addresses, as the edge of an IMS does.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use super::message::Message;
use super::text::Text;

/// Bindings (RFC 3261 §10.3). They need no credentials, and outlast any run.
#[derive(Default)]
pub struct Registrar {
    /// The source of the last REGISTER of each Contact.
    sources: BTreeMap<String, SocketAddr>,
    /// The highest CSeq of each Call-ID.
    cseqs: BTreeMap<String, u32>,
}

impl Registrar {
    /// The addresses from which its bindings were made.
    pub fn sources(&self) -> impl Iterator<Item = SocketAddr> {
        self.sources.values().copied()
    }

    /// Applies a REGISTER, and returns its response.
    pub(super) fn register(&mut self, request: &Message) -> Text {
        let call_id = request.header("Call-ID").to_owned();
        let highest = self.cseqs.entry(call_id).or_default();
        if request.cseq().0 < *highest {
            return Text::stateless_response(500, request);
        }
        *highest = request.cseq().0;

        let mut response = Text::stateless_response(200, request);
        let fields = request.headers("Contact");
        for contact in fields.iter().flat_map(|field| field.split(',')) {
            let uri = contact.split(['<', '>']).nth(1).unwrap_or_default();
            if contact.contains(";expires=0") || request.header("Expires") == "0" {
                self.sources.remove(uri);
            } else {
                self.sources.insert(uri.to_owned(), request.source());
                response.extend([format!("Contact: <{uri}>;expires=3600")]);
            }
        }
        response
    }

    /// Whether it admits a request. A dialog also keeps the source of its `first` request.
    pub(super) fn admits(&self, request: &Message, first: Option<&Message>) -> bool {
        let mut sources = self.sources().chain(first.map(Message::source));
        match request.hop.connection {
            // Each connection has another port.
            Some(_) => sources.any(|source| source.ip() == request.source().ip()),
            None => sources.any(|source| source == request.source()),
        }
    }
}
