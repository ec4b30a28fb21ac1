//! The INVITE that asks a redirect server for a routing number (RFC 3261 §8.3, RFC 4694), and the requests that end it.

use std::str;

use bytes::Bytes;
use sip::{Contact, Message, Method, Name};
use thiserror::Error;
use trunk::Listing;

use crate::wire::client_request::{ClientRequest, contact};

/// The requests of one query.
#[derive(Debug)]
pub struct NumberInvite<'a> {
    /// The addresses and identifiers.
    pub request: ClientRequest<'a>,
    /// The number, as the server wants it.
    pub user: &'a str,
}

impl NumberInvite<'_> {
    /// The INVITE, or its CANCEL. It has no offer and names no caller, since its answer serves all callers.
    pub fn initial(&self, method: Method<'_>) -> Bytes {
        let uri = self.uri();
        self.write(method, &uri, format!("<{uri}>").as_bytes(), &[])
    }

    /// The ACK of a final response, or the BYE that ends the dialog of a 2xx (§13.2.2.4, §17.1.1.3).
    pub fn after(&self, method: Method<'_>, response: &Message<'_>) -> Bytes {
        let to = response.get(Name::To).unwrap_or_default();
        if response.status().is_none_or(|status| status >= 300) {
            return self.write(method, &self.uri(), to, &[]);
        }
        let uri = first_contact(response).map_or_else(|| self.uri(), str::to_owned);
        let mut route: Vec<&[u8]> = response.values(Name::RecordRoute).collect();
        route.reverse();
        self.write(method, &uri, to, &route)
    }

    fn uri(&self) -> String {
        self.request.target.peer().uri(&trunk::escaped(self.user))
    }

    fn write(&self, method: Method<'_>, uri: &str, to: &[u8], route: &[&[u8]]) -> Bytes {
        let request = &self.request;
        let mut out = Vec::with_capacity(512);
        let mut writer = request.begin(&mut out, method, uri);
        for entry in route {
            writer.header(Name::Route, &[entry]);
        }
        let from = format!(
            "<sip:{USER}@{}>;tag={}",
            request.context.domain,
            request.tag()
        );
        writer.header(Name::From, &[from.as_bytes()]);
        writer.header(Name::To, &[to]);
        writer.header(Name::CallId, &[request.call_id().as_bytes()]);
        writer.cseq(request.cseq, method);
        if method == Method::Invite {
            writer.header(
                Name::Contact,
                &[
                    b"<",
                    contact(request.context, USER, request.flow).as_bytes(),
                    b">",
                ],
            );
        }
        writer.end();
        out.into()
    }
}

/// Why a final response has no listing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum ListingError {
    /// A redirect whose first Contact has no routing number.
    #[error("the redirect has no usable routing number")]
    NoRoutingNumber,
    /// A status that is neither a redirect nor "not found".
    #[error("the server answered {0}")]
    Status(u16),
}

/// The listing of the number `e164` in a final response.
///
/// # Errors
/// Why the response has none.
pub fn listing(e164: &str, response: &Message<'_>) -> Result<Listing, ListingError> {
    match response.status().unwrap_or_default() {
        300..=302 => redirect_target(response)
            .and_then(|uri| Listing::in_uri(e164, &uri))
            .ok_or(ListingError::NoRoutingNumber),
        404 | 604 => Ok(Listing::Unlisted),
        status => Err(ListingError::Status(status)),
    }
}

/// The URI of the first Contact, followed by the field's parameters: some servers write `rn` behind the angle brackets.
fn redirect_target(response: &Message<'_>) -> Option<String> {
    if let Ok(Contact::Address(address)) = response.contacts().next()?
        && address.bracketed
    {
        return String::from_utf8([address.uri, b";", address.params.as_bytes()].concat()).ok();
    }
    // It has no brackets, or a parameter that the grammar forbids, such as an empty `rn=`.
    let written = str::from_utf8(response.values(Name::Contact).next()?).ok()?;
    Some(
        written
            .split_once('<')
            .map_or(written, |(_, rest)| rest)
            .replacen('>', ";", 1),
    )
}

/// The URI of the first Contact. Without angle brackets its parameters are the field's, but servers mean the URI's.
fn first_contact<'a>(response: &Message<'a>) -> Option<&'a str> {
    let written = response.values(Name::Contact).next()?;
    let uri = match response.contacts().next()? {
        Ok(Contact::Address(address)) if address.bracketed => address.uri,
        _ => written,
    };
    str::from_utf8(uri)
        .ok()
        .filter(|uri| !uri.contains(char::is_whitespace))
}

/// The user in From and Contact.
const USER: &str = "lookup";

#[cfg(test)]
mod tests {
    use sip::Framing;
    use trunk::RoutingNumber;

    use super::*;

    fn read(contact: &str) -> Option<Listing> {
        let response = format!(
            "SIP/2.0 302 Moved Temporarily\r\nVia: SIP/2.0/UDP a.example;branch=z9hG4bK1\r\n\
             From: <sip:lookup@a.example>;tag=1\r\nTo: <sip:+12025331234@h>;tag=2\r\nCall-ID: 1\r\nCSeq: 1 INVITE\r\n\
             Contact: {contact}\r\nContent-Length: 0\r\n\r\n"
        );
        listing(
            "+12025331234",
            &Message::parse(response.as_bytes(), Framing::Datagram).expect("a response"),
        )
        .ok()
    }

    #[test]
    fn parameters_are_read_anywhere_in_the_contact() {
        let ported = || {
            Some(Listing::Ported(RoutingNumber::Full(
                "+12025440000".to_owned(),
            )))
        };
        for (contact, expected) in [
            ("<sip:12025331234;npdi;rn=2025440000@h>", ported()),
            ("<sip:12025331234@h;npdi;rn=2025440000>;q=0.5", ported()),
            ("<sip:12025331234@h>;npdi;rn=2025440000", ported()),
            ("<sip:12025331234;npdi@h>;rn=+1-202-544-0000", ported()),
            ("<tel:+12025331234>;rn=2025440000;rn-context=+1", ported()),
            (
                "\"LRN <1>\" <sip:12025331234@h> ; npdi ; rn = \"2025440000\"",
                ported(),
            ),
            ("Transfer <sip:12025331234@h>;npdi=;rn=2025440000", ported()),
            ("sip:12025331234@h;npdi;rn=2025440000", ported()),
            ("sip:12025331234@h; npdi; rn=2025440000", ported()),
            (
                "<sip:12025331234@h>;rn=2025440000, <sip:12025331234@i>;rn=2025550000",
                ported(),
            ),
            ("<sip:12025331234@h>;npdi", Some(Listing::NotPorted)),
            ("<sip:12025331234@h>;npdi;rn=", Some(Listing::NotPorted)),
            ("<sip:12025331234@h>;npdi=no", Some(Listing::Unlisted)),
            (
                "<sip:12025331234@h>;cic=+1-6789",
                Some(Listing::CarrierCode),
            ),
            ("<sip:12025331234@h>;npdi;rn=unknown", None),
            ("*", None),
            ("<", None),
        ] {
            assert_eq!(read(contact), expected, "{contact}");
        }
    }
}
