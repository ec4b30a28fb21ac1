//! Extracts dialog fields from a message: parties, CSeq, target, routes, capabilities.

use std::borrow::Cow;

use arcstr::ArcStr;
use sip::{Message, Name, NameAddr, ParseError};
use smallvec::SmallVec;

use crate::PeerError;
use crate::state::{Peer, Text};

/// One side of a dialog, from From or To.
pub(crate) struct Party<'a> {
    display: Cow<'a, str>,
    pub(crate) uri: &'a str,
    /// Empty where there is none.
    pub(crate) tag: &'a str,
}

impl Party<'_> {
    /// The pieces of `"name" <uri>`.
    pub(crate) fn address(&self) -> [&str; 4] {
        let open = if self.display.is_empty() { "<" } else { " <" };
        [&self.display, open, self.uri, ">"]
    }
}

/// From or To.
pub(crate) fn party<'a>(message: &Message<'a>, name: Name) -> Result<Party<'a>, PeerError> {
    let read = message.address(name)?.ok_or(ParseError::Missing(name))?;
    // A display name that is not UTF-8 is left out: it identifies nothing, and we could not repeat it safely.
    let display = std::str::from_utf8(read.display).unwrap_or_default();
    Ok(Party {
        display: unfolded(display),
        uri: text(read.uri, name)?,
        tag: text(read.tag().unwrap_or_default(), name)?,
    })
}

/// Copies texts, each given in pieces, into one allocation that they share.
pub(crate) fn shared<const N: usize>(texts: [&[&str]; N]) -> [Text; N] {
    let mut bytes = SmallVec::<[u8; 512]>::new();
    let ranges = texts.map(|pieces| {
        let start = bytes.len();
        for piece in pieces {
            bytes.extend_from_slice(piece.as_bytes());
        }
        start..bytes.len()
    });
    let all = ArcStr::from(std::str::from_utf8(&bytes).expect("the pieces are text"));
    ranges.map(|range| all.substr(range))
}

/// The tag of From or To, empty where there is none.
pub(crate) fn tag<'a>(message: &Message<'a>, name: Name) -> &'a [u8] {
    message
        .address(name)
        .ok()
        .flatten()
        .and_then(|read| read.tag())
        .unwrap_or_default()
}

/// Call-ID as text.
pub(crate) fn call_id<'a>(message: &Message<'a>) -> Result<&'a str, PeerError> {
    text(message.call_id()?, Name::CallId)
}

/// The URI of Contact, fit to be a Request-URI: without header fields and method (RFC 3261 §19.1.1).
pub(crate) fn contact<'a>(message: &Message<'a>) -> Result<Option<Cow<'a, str>>, PeerError> {
    if message.get(Name::Contact).is_none() {
        return Ok(None);
    }
    let read = message
        .contact()?
        .filter(|contact| contact.uri.contains(&b':'))
        .ok_or(PeerError::Contact)?;
    Ok(Some(request_uri(text(read.uri, Name::Contact)?)))
}

/// Strips the parts that a Request-URI may not contain (RFC 3261 §19.1.1, table 1).
pub(crate) fn request_uri(uri: &str) -> Cow<'_, str> {
    let sip = uri.get(..4).is_some_and(|scheme| {
        scheme.eq_ignore_ascii_case("sip:") || scheme.eq_ignore_ascii_case("sips")
    });
    // A user part may hold `?` and `;` (RFC 3261 §25.1), so only what follows it is looked at.
    let after_user = uri.find('@').map_or(0, |at| at + 1);
    let (user, host) = uri.split_at(after_user);
    let forbidden = |param: &str| {
        param
            .get(..7)
            .is_some_and(|name| name.eq_ignore_ascii_case("method="))
    };
    if !sip || !(host.contains('?') || host.split(';').any(forbidden)) {
        return uri.into();
    }
    let host = host.split_once('?').map_or(host, |(host, _)| host);
    let mut kept = String::with_capacity(uri.len());
    kept.push_str(user);
    for (i, param) in host
        .split(';')
        .filter(|param| !forbidden(param))
        .enumerate()
    {
        if i > 0 {
            kept.push(';');
        }
        kept.push_str(param);
    }
    kept.into()
}

/// The values of Record-Route, in their order.
pub(crate) fn record_route(message: &Message<'_>) -> Result<Vec<Text>, PeerError> {
    let mut routes = Vec::new();
    for value in message.values(Name::RecordRoute) {
        NameAddr::parse(value).ok_or(ParseError::Malformed(Name::RecordRoute))?;
        let value = text_folded(value, Name::RecordRoute)?;
        routes.push(unfolded(value).into());
    }
    Ok(routes)
}

/// Updates the peer's capabilities from this message; absent headers change nothing.
pub(crate) fn update_capabilities(peer: &mut Peer, message: &Message<'_>) {
    if message.get(Name::Allow).is_some() {
        peer.update = message.has_token(Name::Allow, b"UPDATE");
    }
    if message.get(Name::Supported).is_some() || message.get(Name::Require).is_some() {
        let can = |option| {
            message.has_token(Name::Supported, option) || message.has_token(Name::Require, option)
        };
        peer.timer = can(b"timer");
        peer.reliable = can(b"100rel");
    }
}

/// Rejects line endings: stored text is written into later messages.
fn text(bytes: &[u8], name: Name) -> Result<&str, PeerError> {
    let text = text_folded(bytes, name)?;
    if has_line_end(text) {
        Err(PeerError::NotText(name))
    } else {
        Ok(text)
    }
}

fn text_folded(bytes: &[u8], name: Name) -> Result<&str, PeerError> {
    std::str::from_utf8(bytes).map_err(|_| PeerError::NotText(name))
}

/// A fold means a space (RFC 3261 §7.3.1).
fn unfolded(text: &str) -> Cow<'_, str> {
    if has_line_end(text) {
        return text.replace(['\r', '\n'], " ").into();
    }
    text.into()
}

fn has_line_end(text: &str) -> bool {
    memchr::memchr2(b'\r', b'\n', text.as_bytes()).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{invite, parse};

    #[test]
    fn a_contact_is_stripped_to_a_valid_request_uri() {
        // RFC 3261 §19.1.1, table 1: no headers and no method in a Request-URI.
        for (contact, uri) in [
            (
                "sip:a@b;transport=tcp;method=BYE?Subject=x",
                "sip:a@b;transport=tcp",
            ),
            ("sips:a;method=x@b;lr", "sips:a;method=x@b;lr"),
            ("sip:what?ever@b:5070", "sip:what?ever@b:5070"),
            ("sip:b;Method=INFO", "sip:b"),
            ("tel:+3120;phone-context=x?y", "tel:+3120;phone-context=x?y"),
        ] {
            assert_eq!(&*request_uri(contact), uri);
        }
    }

    #[test]
    fn parties_lose_folds_foreign_bytes_and_header_parameters() {
        let text = invite("").replace(
            "\"Alice\" <sip:alice@a.example>;tag=a1",
            "\"A\r\n B\" <sip:a@x>;x=y;tag=a1",
        );
        let party = party(&parse(&text), Name::From).expect("an address");
        assert_eq!(
            (&*party.address().concat(), party.tag),
            ("\"A   B\" <sip:a@x>", "a1")
        );
        let mut bytes = invite("").into_bytes();
        let name = bytes
            .windows(7)
            .position(|w| w == b"\"Alice\"")
            .expect("her name");
        bytes[name + 1] = 0xe9; // Latin-1, as old exchanges send it.
        let message = Message::parse(&bytes, sip::Framing::Datagram).expect("well formed");
        assert_eq!(
            super::party(&message, Name::From)
                .expect("an address")
                .address()
                .concat(),
            "<sip:alice@a.example>"
        );
    }

    #[test]
    fn bare_addresses_get_brackets() {
        // RFC 3261 §20: parameters of a bare URI are the header's.
        let text = invite("").replace(
            "\"Alice\" <sip:alice@a.example>;tag=a1",
            "sip:alice@a.example;tag=a1",
        );
        assert_eq!(
            party(&parse(&text), Name::From)
                .expect("an address")
                .address()
                .concat(),
            "<sip:alice@a.example>"
        );
    }

    #[test]
    fn capabilities_change_only_if_their_header_is_present() {
        let mut peer = Peer::default();
        update_capabilities(
            &mut peer,
            &parse(&invite("Allow: INVITE, UPDATE\r\nk: timer, 100rel\r\n")),
        );
        assert_eq!(
            peer,
            Peer {
                update: true,
                timer: true,
                reliable: true
            }
        );
        update_capabilities(&mut peer, &parse(&invite("")));
        assert_eq!(
            peer,
            Peer {
                update: true,
                timer: true,
                reliable: true
            }
        );
        update_capabilities(
            &mut peer,
            &parse(&invite("Allow: INVITE\r\nSupported: replaces\r\n")),
        );
        assert_eq!(peer, Peer::default());
    }
}
