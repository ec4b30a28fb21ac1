//! The fields of a message that are read many times on its way to a dialog, kept as offsets once they are parsed.

use std::cell::Cell;
use std::fmt;

use crate::grammar::cut;
use crate::params::Params;
use crate::via::{Rport, Via};
use crate::{NameAddr, ParseError, Scheme, Uri};

/// The results of parsing, for the bytes of one message.
#[derive(Clone, Default)]
pub(crate) struct Memo {
    pub(crate) request_uri: Kept<Result<UriSpans, ParseError>>,
    pub(crate) via: Kept<Result<ViaSpans, ParseError>>,
    pub(crate) from: Kept<Result<Option<AddressSpans>, ParseError>>,
    pub(crate) from_uri: Kept<Result<UriSpans, ParseError>>,
    pub(crate) to: Kept<Result<Option<AddressSpans>, ParseError>>,
    pub(crate) contact: Kept<Result<Option<AddressSpans>, ParseError>>,
    pub(crate) call_id: Kept<Result<Span, ParseError>>,
    pub(crate) cseq: Kept<Result<CseqSpans, ParseError>>,
    pub(crate) session_description: Kept<Option<Span>>,
}

/// The cache does not affect the equality of messages.
impl PartialEq for Memo {
    fn eq(&self, _: &Memo) -> bool {
        true
    }
}

impl Eq for Memo {}

impl fmt::Debug for Memo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Memo").finish_non_exhaustive()
    }
}

/// One field, from its first reading on.
#[derive(Clone)]
pub(crate) struct Kept<S: Spans>(Cell<Option<S>>);

impl<S: Spans> Kept<S> {
    /// The field of the message with these bytes; `parse` is called the first time.
    #[inline]
    pub(crate) fn get<'a>(
        &self,
        bytes: &'a [u8],
        parse: impl FnOnce() -> S::Field<'a>,
    ) -> S::Field<'a> {
        let spans = self.0.get().unwrap_or_else(|| {
            let spans = S::of(bytes, parse());
            self.0.set(Some(spans));
            spans
        });
        spans.read(bytes)
    }
}

impl<S: Spans> Default for Kept<S> {
    fn default() -> Self {
        Kept(Cell::new(None))
    }
}

/// A field with offsets in the place of its slices, so that it can be stored beside the bytes.
pub(crate) trait Spans: Copy {
    type Field<'a>;

    fn of(bytes: &[u8], field: Self::Field<'_>) -> Self;

    fn read(self, bytes: &[u8]) -> Self::Field<'_>;
}

impl<S: Spans> Spans for Option<S> {
    type Field<'a> = Option<S::Field<'a>>;

    fn of(bytes: &[u8], field: Self::Field<'_>) -> Self {
        field.map(|field| S::of(bytes, field))
    }

    #[inline]
    fn read(self, bytes: &[u8]) -> Self::Field<'_> {
        self.map(|spans| spans.read(bytes))
    }
}

impl<S: Spans> Spans for Result<S, ParseError> {
    type Field<'a> = Result<S::Field<'a>, ParseError>;

    fn of(bytes: &[u8], field: Self::Field<'_>) -> Self {
        field.map(|field| S::of(bytes, field))
    }

    #[inline]
    fn read(self, bytes: &[u8]) -> Self::Field<'_> {
        self.map(|spans| spans.read(bytes))
    }
}

/// A part of a message, which ends within 16 bits.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Span(u16, u16);

impl Spans for Span {
    type Field<'a> = &'a [u8];

    fn of(bytes: &[u8], part: &[u8]) -> Span {
        let from = part.as_ptr().addr().wrapping_sub(bytes.as_ptr().addr());
        match (
            u16::try_from(from),
            u16::try_from(from.wrapping_add(part.len())),
        ) {
            (Ok(from), Ok(to)) => Span(from, to),
            // An empty part need not point into the bytes.
            _ => Span::default(),
        }
    }

    #[inline]
    fn read(self, bytes: &[u8]) -> &[u8] {
        cut(bytes, self.0.into(), self.1.into())
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct ViaSpans {
    raw: Span,
    transport: Span,
    host: Span,
    port: Option<u16>,
    branch: Option<Span>,
    received: Option<Span>,
    rport: Rport,
    params: Span,
}

impl Spans for ViaSpans {
    type Field<'a> = Via<'a>;

    fn of(bytes: &[u8], via: Via<'_>) -> ViaSpans {
        ViaSpans {
            raw: Span::of(bytes, via.raw),
            transport: Span::of(bytes, via.transport),
            host: Span::of(bytes, via.host),
            port: via.port,
            branch: Spans::of(bytes, via.branch),
            received: Spans::of(bytes, via.received),
            rport: via.rport,
            params: Span::of(bytes, via.params.as_bytes()),
        }
    }

    #[inline]
    fn read(self, bytes: &[u8]) -> Via<'_> {
        Via {
            raw: self.raw.read(bytes),
            transport: self.transport.read(bytes),
            host: self.host.read(bytes),
            port: self.port,
            branch: self.branch.read(bytes),
            received: self.received.read(bytes),
            rport: self.rport,
            params: Params::checked(self.params.read(bytes)),
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct AddressSpans {
    display: Span,
    uri: Span,
    params: Span,
    bracketed: bool,
    tag: Option<Span>,
}

impl Spans for AddressSpans {
    type Field<'a> = NameAddr<'a>;

    fn of(bytes: &[u8], address: NameAddr<'_>) -> AddressSpans {
        AddressSpans {
            display: Span::of(bytes, address.display),
            uri: Span::of(bytes, address.uri),
            params: Span::of(bytes, address.params.as_bytes()),
            bracketed: address.bracketed,
            tag: Spans::of(bytes, address.tag),
        }
    }

    #[inline]
    fn read(self, bytes: &[u8]) -> NameAddr<'_> {
        NameAddr {
            display: self.display.read(bytes),
            uri: self.uri.read(bytes),
            params: Params::checked(self.params.read(bytes)),
            bracketed: self.bracketed,
            tag: self.tag.read(bytes),
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct UriSpans {
    raw: Span,
    user: Option<Span>,
    password: Option<Span>,
    host: Span,
    port: Option<u16>,
    params: Span,
    headers: Option<Span>,
    opaque: Span,
}

impl Spans for UriSpans {
    type Field<'a> = Uri<'a>;

    fn of(bytes: &[u8], uri: Uri<'_>) -> UriSpans {
        UriSpans {
            raw: Span::of(bytes, uri.raw),
            user: Spans::of(bytes, uri.user),
            password: Spans::of(bytes, uri.password),
            host: Span::of(bytes, uri.host),
            port: uri.port,
            params: Span::of(bytes, uri.params),
            headers: Spans::of(bytes, uri.headers),
            opaque: Span::of(bytes, uri.opaque),
        }
    }

    #[inline]
    fn read(self, bytes: &[u8]) -> Uri<'_> {
        let (raw, opaque) = (self.raw.read(bytes), self.opaque.read(bytes));
        let scheme = cut(raw, 0, raw.len().saturating_sub(opaque.len() + 1));
        Uri {
            raw,
            scheme: Scheme::named(scheme),
            user: self.user.read(bytes),
            password: self.password.read(bytes),
            host: self.host.read(bytes),
            port: self.port,
            params: self.params.read(bytes),
            headers: self.headers.read(bytes),
            opaque,
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct CseqSpans {
    number: u32,
    method: Span,
}

impl Spans for CseqSpans {
    type Field<'a> = (u32, &'a [u8]);

    fn of(bytes: &[u8], (number, method): (u32, &[u8])) -> CseqSpans {
        let method = Span::of(bytes, method);
        CseqSpans { number, method }
    }

    #[inline]
    fn read(self, bytes: &[u8]) -> (u32, &[u8]) {
        (self.number, self.method.read(bytes))
    }
}

#[cfg(test)]
mod tests {
    use crate::{Framing, Message, Method, Name, NameAddr, ParseError, Uri, Via};

    #[test]
    fn a_header_is_the_same_when_read_again_and_in_a_copy_of_its_message() {
        let via = "SIP/2.0/TCP [::1]:5070;received=192.0.2.1;rport=9;branch=z9hG4bK1";
        let from = "\"A, B\" <sip:a@h>;tag=1";
        let to = "sip:b@h";
        let text = format!(
            "\r\nBYE sip:b@h SIP/2.0\r\nv: {via}, SIP/2.0/UDP h\r\nt: {to}\r\nf: {from}\r\n\
             i: c@h\r\nCSeq: 7  BYE\r\nm: <sip:m@h>;q=1, <sip:n@h>\r\nc: application/sdp\r\n\r\nv=0"
        );
        let message = Message::parse(text.as_bytes(), Framing::Datagram).unwrap();
        let check = |message: &Message<'_>| {
            assert_eq!(message.top_via().ok(), Via::parse(via.as_bytes()));
            assert_eq!(
                [message.from().ok(), message.to().ok()],
                [from, to].map(|text| NameAddr::parse(text.as_bytes()))
            );
            assert_eq!(message.from_tag(), Ok(Some(&b"1"[..])));
            assert_eq!(message.to_tag(), Ok(None));
            assert_eq!(message.call_id(), Ok(&b"c@h"[..]));
            assert_eq!(message.cseq(), Ok((7, Method::Bye)));
            assert_eq!(message.contact(), Ok(NameAddr::parse(b"<sip:m@h>;q=1")));
            assert_eq!(message.session_description(), Some(&b"v=0"[..]));
        };
        let unread = message.to_owned();
        check(&message);
        check(&message);
        check(&message.to_owned().view());
        assert_eq!(unread, message.to_owned());
    }

    #[test]
    fn a_kept_uri_equals_the_parsed_one_in_each_scheme() {
        for uri in [
            "sip:h",
            "SIPS:a:secret@[::1]:5061;lr;x=y?Subject=z",
            "tel:+3120;phone-context=h",
            "urn:service:sos",
            "mailto:a@h",
        ] {
            let text = format!("INVITE {uri} SIP/2.0\r\nFrom: <{uri}>\r\n\r\n");
            let message = Message::parse(text.as_bytes(), Framing::Datagram).unwrap();
            let parsed = Uri::parse(uri.as_bytes()).unwrap();
            for _ in 0..2 {
                assert_eq!(message.request_uri(), Ok(parsed));
                assert_eq!(message.from_uri(), Ok(parsed));
            }
        }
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
            assert_eq!(message.cseq(), Err(ParseError::Missing(Name::CSeq)));
        }
    }
}
