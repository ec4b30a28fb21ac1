//! The top Via, From and To of a message, kept as offsets once they are parsed. Each is read many times on its way to a dialog.

use std::sync::OnceLock;

use crate::grammar::cut;
use crate::params::Params;
use crate::via::{Rport, Via};
use crate::{Name, NameAddr, ParseError};

/// The results of parsing, for the bytes of one message.
#[derive(Debug, Clone, Default)]
pub(crate) struct Memo {
    via: OnceLock<Result<ViaSpans, ParseError>>,
    from: OnceLock<Result<Option<AddressSpans>, ParseError>>,
    to: OnceLock<Result<Option<AddressSpans>, ParseError>>,
}

/// The cache does not affect the equality of messages.
impl PartialEq for Memo {
    fn eq(&self, _: &Memo) -> bool {
        true
    }
}

impl Eq for Memo {}

impl Memo {
    /// The top Via; `parse` is called the first time.
    pub(crate) fn via<'a>(
        &self,
        bytes: &'a [u8],
        parse: impl FnOnce() -> Result<Via<'a>, ParseError>,
    ) -> Result<Via<'a>, ParseError> {
        let spans = self
            .via
            .get_or_init(|| parse().map(|via| ViaSpans::of(bytes, &via)));
        spans.map(|span| span.read(bytes))
    }

    /// The same for From and To. Other addresses are parsed each time.
    pub(crate) fn address<'a>(
        &self,
        name: Name,
        bytes: &'a [u8],
        parse: impl FnOnce() -> Result<Option<NameAddr<'a>>, ParseError>,
    ) -> Result<Option<NameAddr<'a>>, ParseError> {
        let cell = match name {
            Name::From => &self.from,
            Name::To => &self.to,
            _ => return parse(),
        };
        let spans =
            cell.get_or_init(|| Ok(parse()?.map(|address| AddressSpans::of(bytes, &address))));
        Ok((*spans)?.map(|span| span.read(bytes)))
    }
}

/// A part of a message. The header section ends within 16 bits.
#[derive(Debug, Clone, Copy, Default)]
struct Span(u16, u16);

impl Span {
    /// The span of the subslice `part`. An empty `part` need not point into `bytes`.
    fn of(bytes: &[u8], part: &[u8]) -> Span {
        let from = part.as_ptr().addr().wrapping_sub(bytes.as_ptr().addr());
        match (
            u16::try_from(from),
            u16::try_from(from.wrapping_add(part.len())),
        ) {
            (Ok(from), Ok(to)) => Span(from, to),
            _ => Span::default(),
        }
    }

    fn read(self, bytes: &[u8]) -> &[u8] {
        cut(bytes, self.0.into(), self.1.into())
    }
}

#[derive(Debug, Clone, Copy)]
struct ViaSpans {
    raw: Span,
    transport: Span,
    host: Span,
    port: Option<u16>,
    branch: Option<Span>,
    received: Option<Span>,
    rport: Rport,
    params: Span,
}

impl ViaSpans {
    fn of(bytes: &[u8], via: &Via<'_>) -> ViaSpans {
        let span = |part| Span::of(bytes, part);
        ViaSpans {
            raw: span(via.raw),
            transport: span(via.transport),
            host: span(via.host),
            port: via.port,
            branch: via.branch.map(span),
            received: via.received.map(span),
            rport: via.rport,
            params: span(via.params.as_bytes()),
        }
    }

    fn read(self, bytes: &[u8]) -> Via<'_> {
        Via {
            raw: self.raw.read(bytes),
            transport: self.transport.read(bytes),
            host: self.host.read(bytes),
            port: self.port,
            branch: self.branch.map(|span| span.read(bytes)),
            received: self.received.map(|span| span.read(bytes)),
            rport: self.rport,
            params: Params::checked(self.params.read(bytes)),
        }
    }
}

#[derive(Debug, Clone, Copy)]
struct AddressSpans {
    display: Span,
    uri: Span,
    params: Span,
    bracketed: bool,
}

impl AddressSpans {
    fn of(bytes: &[u8], address: &NameAddr<'_>) -> AddressSpans {
        let [display, uri, params] = [address.display, address.uri, address.params.as_bytes()]
            .map(|part| Span::of(bytes, part));
        AddressSpans {
            display,
            uri,
            params,
            bracketed: address.bracketed,
        }
    }

    fn read(self, bytes: &[u8]) -> NameAddr<'_> {
        let params = Params::checked(self.params.read(bytes));
        NameAddr {
            display: self.display.read(bytes),
            uri: self.uri.read(bytes),
            params,
            bracketed: self.bracketed,
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{Framing, Message, Name, NameAddr, ParseError, Via};

    #[test]
    fn a_header_is_the_same_when_read_again_and_in_a_copy_of_its_message() {
        let via = "SIP/2.0/TCP [::1]:5070;received=192.0.2.1;rport=9;branch=z9hG4bK1";
        let from = "\"A, B\" <sip:a@h>;tag=1";
        let to = "sip:b@h";
        let text = format!(
            "\r\nBYE sip:b@h SIP/2.0\r\nv: {via}, SIP/2.0/UDP h\r\nt: {to}\r\nf: {from}\r\n\r\n"
        );
        let message = Message::parse(text.as_bytes(), Framing::Datagram).unwrap();
        let check = |message: &Message<'_>| {
            assert_eq!(message.top_via().ok(), Via::parse(via.as_bytes()));
            assert_eq!(
                [message.from().ok(), message.to().ok()],
                [from, to].map(|text| NameAddr::parse(text.as_bytes()))
            );
        };
        let unread = message.to_owned();
        check(&message);
        check(&message);
        check(&message.to_owned().view());
        assert_eq!(unread, message.to_owned());
    }

    #[test]
    fn an_error_is_the_same_when_read_again() {
        let message = Message::parse(
            b"BYE sip:b@h SIP/2.0\r\nTo: <sip:b\r\n\r\n",
            Framing::Datagram,
        )
        .unwrap();
        for _ in 0..2 {
            assert_eq!(message.to(), Err(ParseError::Malformed(Name::To)));
            assert_eq!(message.from(), Err(ParseError::Missing(Name::From)));
        }
    }
}
