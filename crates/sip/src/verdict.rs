//! Protocol-level verdicts on a message: accept it, reject it with a status, or drop it.
//!
//! RFC 3261 §8.2.1–8.2.3 (inspection by a UAS), §16.3 (validation), §18.3; where the RFC leaves a choice, we follow
//! RFC 4475 and RFC 5118. Routing, a profile's methods and loops are decided elsewhere. The node and `banyan explain`
//! use the same functions.

use std::fmt;
use std::net::SocketAddr;

use thiserror::Error;

pub use crate::extensions::Extensions;
use crate::fields::{self, MediaType};
use crate::grammar::cut;
use crate::limits::VALUES_MAX;
use crate::response::response_to;
use crate::uri::Scheme;
use crate::via::{Via, response_target};
use crate::{Contact, Framing, Message, Method, Name, NameAddr, ParseError, Writer, reason_of};

/// Rules that can differ per trunk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rules {
    /// Demand Max-Forwards, Contact in an INVITE, and Content-Type where there is a body.
    pub strict_headers: bool,
    /// The option tags that a Require may name.
    pub extensions: Extensions,
}

impl Default for Rules {
    fn default() -> Rules {
        Rules {
            strict_headers: false,
            extensions: Extensions::TIMER.and(Extensions::RELIABLE),
        }
    }
}

/// The verdict on a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The message is valid.
    Accept,
    /// Respond with this rejection.
    Reject(Reject),
    /// Send nothing: a response is impossible or forbidden.
    Drop(Cause),
}

/// A refusal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reject {
    /// 400 to 513.
    pub status: u16,
    /// The cause.
    pub cause: Cause,
}

/// Why a message is refused or dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Cause {
    /// Bytes that break the grammar, or a header that is missing.
    #[error("{0}")]
    Malformed(#[from] ParseError),
    /// A Request-URI with a scheme that we can't route (RFC 3261 §8.2.2.1).
    #[error("Unsupported URI Scheme")]
    Scheme,
    /// Require names what we do not implement (§8.2.2.3).
    #[error("Bad Extension")]
    Extension,
    /// A body that we cannot read (§8.2.3).
    #[error("Unsupported Media Type")]
    MediaType,
    /// A content encoding that we cannot undo (§8.2.3).
    #[error("Unsupported Content-Encoding")]
    Encoding,
    /// Accept leaves no session description that we could answer with (§20.1, §21.4.7).
    #[error("Not Acceptable")]
    NotAcceptable,
    /// Max-Forwards is used up (§16.3).
    #[error("Too Many Hops")]
    TooManyHops,
    /// The method of a request that is never answered (§17.1.1.3).
    #[error("ACK that cannot be used")]
    Ack,
    /// No Via gives a destination for a response (§18.2.2).
    #[error("no usable Via to answer to")]
    NoReturnPath,
    /// Bytes that are no SIP message.
    #[error("not a SIP message")]
    NotSip,
    /// A response with more than one Via is not ours (§8.1.3.3).
    #[error("response with more than one Via")]
    ForeignResponse,
}

impl fmt::Display for Verdict {
    /// As `banyan explain` prints it: `accept`, `reject CODE reason` or `drop reason`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Verdict::Accept => f.write_str("accept"),
            Verdict::Reject(reject) => write!(f, "reject {} {}", reject.status, reject.phrase()),
            Verdict::Drop(cause) => write!(f, "drop {cause}"),
        }
    }
}

impl Reject {
    /// The reason phrase, which names the defect if the status alone does not.
    pub fn phrase(&self) -> String {
        match (self.status, self.cause) {
            (400, cause) => cause.to_string(),
            (status, _) => reason_of(status).to_owned(),
        }
    }

    /// Begins the response, with the headers that the status calls for: Unsupported, Accept,
    /// Accept-Encoding. The caller adds its own (Warning) and ends it.
    pub fn answer<'o>(
        &self,
        out: &'o mut Vec<u8>,
        request: &Message<'_>,
        rules: &Rules,
        to_tag: &[u8],
        source: SocketAddr,
    ) -> Writer<'o> {
        let phrase = self.phrase();
        let mut writer = response_to(
            out,
            request,
            self.status,
            phrase.as_bytes(),
            Some(to_tag),
            source,
        );
        match self.cause {
            Cause::Extension => {
                for tag in unsupported(request, rules.extensions) {
                    writer.header(Name::Unsupported, &[tag]);
                }
            }
            Cause::MediaType | Cause::NotAcceptable => {
                writer.header(Name::Accept, &[b"application/sdp, multipart/mixed"]);
            }
            Cause::Encoding => {
                writer.header(Name::AcceptEncoding, &[b"identity"]);
            }
            _ => {}
        }
        writer
    }
}

/// A message as far as it could be read, and what to do with it.
#[derive(Debug)]
pub struct Reading<'a> {
    /// `None` where there was nothing to read.
    pub message: Option<Message<'a>>,
    /// The verdict.
    pub verdict: Verdict,
}

/// Reads bytes and judges them: [`Message::parse`], then [`request`] or [`response`], or [`unreadable`].
pub fn read<'a>(bytes: &'a [u8], framing: Framing, rules: &Rules) -> Reading<'a> {
    match Message::parse(bytes, framing) {
        Ok(message) if message.is_request() => {
            let verdict = request(&message, rules);
            Reading {
                message: Some(message),
                verdict,
            }
        }
        Ok(message) => {
            let verdict = response(&message);
            Reading {
                message: Some(message),
                verdict,
            }
        }
        Err(error) => unreadable(bytes, error),
    }
}

/// The verdict on bytes that [`Message::parse`] rejected: respond if possible, otherwise drop. The returned message has
/// the headers that the response needs.
pub fn unreadable(bytes: &[u8], error: ParseError) -> Reading<'_> {
    let Some(message) = Message::salvage(bytes) else {
        let line = bytes.trim_ascii_start();
        // Report the cause for a broken response or a bare keep-alive, but not for junk.
        let known = error == ParseError::Empty
            || error == ParseError::TooLarge
            || cut(line, 0, 4).eq_ignore_ascii_case(b"SIP/");
        let cause = if known {
            Cause::Malformed(error)
        } else {
            Cause::NotSip
        };
        return Reading {
            message: None,
            verdict: Verdict::Drop(cause),
        };
    };
    let verdict = refuse(&message, Cause::Malformed(error));
    Reading {
        message: Some(message),
        verdict,
    }
}

/// Judges a request that could be parsed.
pub fn request(message: &Message<'_>, rules: &Rules) -> Verdict {
    match check_request(message, rules) {
        Ok(()) => Verdict::Accept,
        Err(cause) => refuse(message, cause),
    }
}

/// Judges a request by other rules than those by which [`request`] has accepted it. Repeats only the checks that
/// depend on rules.
pub fn accepted_request(message: &Message<'_>, rules: &Rules) -> Verdict {
    let check = || {
        let method = message.method().ok_or(Cause::NotSip)?;
        if rules.strict_headers {
            check_strict(message, method)?;
        }
        check_require(message, method, rules)
    };
    match check() {
        Ok(()) => Verdict::Accept,
        Err(cause) => refuse(message, cause),
    }
}

/// Judges a response that could be parsed. A response is never answered (RFC 3261 §18.1.2).
pub fn response(message: &Message<'_>) -> Verdict {
    match check_response(message) {
        Ok(()) => Verdict::Accept,
        Err(cause) => Verdict::Drop(cause),
    }
}

/// The UDP destination of a response to this request, even if its Via has broken parameters.
pub fn answer_target(message: &Message<'_>, source: SocketAddr) -> Option<SocketAddr> {
    return_path(message).map(|via| response_target(&via, source))
}

fn return_path<'a>(message: &Message<'a>) -> Option<Via<'a>> {
    let value = message.values(Name::Via).next()?;
    Via::parse(value).or_else(|| Via::parse_sent_by(value).map(|(via, _)| via))
}

fn refuse(message: &Message<'_>, cause: Cause) -> Verdict {
    if message.method() == Some(Method::Ack) {
        return Verdict::Drop(match cause {
            Cause::Malformed(_) => cause,
            _ => Cause::Ack,
        });
    }
    if return_path(message).is_none() {
        return Verdict::Drop(Cause::NoReturnPath);
    }
    let status = match cause {
        Cause::Malformed(ParseError::Version) => 505,
        Cause::Malformed(ParseError::TooLarge) => 513,
        Cause::Scheme => 416,
        Cause::Extension => 420,
        Cause::MediaType | Cause::Encoding => 415,
        Cause::NotAcceptable => 406,
        Cause::TooManyHops => 483,
        _ => 400,
    };
    Verdict::Reject(Reject { status, cause })
}

fn check_request(message: &Message<'_>, rules: &Rules) -> Result<(), Cause> {
    let Some(method) = message.method() else {
        return Err(Cause::NotSip);
    };
    let top = check_common(message)?;
    let (_, cseq_method) = message.cseq()?;
    if cseq_method != method {
        return Err(ParseError::CSeqMethod.into());
    }
    // Transactions are found by branch (§17.2.3): the magic cookie alone would match many.
    if top.has_empty_branch() {
        return Err(ParseError::Branch.into());
    }
    check_single(message, Name::MaxForwards)?;
    check_single(message, Name::ContentType)?;
    let max_forwards = message.max_forwards()?;
    check_request_uri(message)?;
    check_addresses(message, method)?;
    if rules.strict_headers {
        check_strict(message, method)?;
    }
    // RFC 3261 §16.3, RFC 4475 §3.3.11: Max-Forwards does not matter for requests that end here. Carriers probe us by
    // OPTIONS with Max-Forwards 0.
    let is_never_forwarded = matches!(
        method,
        Method::Ack | Method::Cancel | Method::Options | Method::Register
    );
    let ends_here = is_never_forwarded || message.to_tag()?.is_some();
    if max_forwards == Some(0) && !ends_here {
        return Err(Cause::TooManyHops);
    }
    check_require(message, method, rules)?;
    check_body(message, method)
}

/// §8.2.2.3: Require is not looked at in ACK and CANCEL.
fn check_require(message: &Message<'_>, method: Method<'_>, rules: &Rules) -> Result<(), Cause> {
    if !matches!(method, Method::Ack | Method::Cancel)
        && unsupported(message, rules.extensions).next().is_some()
    {
        return Err(Cause::Extension);
    }
    Ok(())
}

fn check_response(message: &Message<'_>) -> Result<(), Cause> {
    check_common(message)?;
    message.cseq()?;
    // §8.1.3.3: more than one Via means that it was meant for someone else.
    if message.values(Name::Via).nth(1).is_some() {
        return Err(Cause::ForeignResponse);
    }
    Ok(())
}

/// Checks that each mandatory header is present once and well-formed (§8.1.1).
fn check_common<'a>(message: &Message<'a>) -> Result<Via<'a>, Cause> {
    let top = message.top_via()?;
    for (count, value) in message.values(Name::Via).enumerate().skip(1) {
        Via::parse(value).ok_or(ParseError::Malformed(Name::Via))?;
        if count == VALUES_MAX {
            return Err(ParseError::TooManyValues(Name::Via).into());
        }
    }
    for name in [Name::From, Name::To, Name::CallId, Name::CSeq] {
        check_single(message, name)?;
    }
    message.from_uri()?;
    message
        .to()?
        .parse_uri()
        .map_err(|_| ParseError::Malformed(Name::To))?;
    message.call_id()?;
    Ok(top)
}

fn check_single(message: &Message<'_>, name: Name) -> Result<(), ParseError> {
    if message.count(name) > 1 {
        Err(ParseError::Repeated(name))
    } else {
        Ok(())
    }
}

fn check_value_count(message: &Message<'_>, name: Name) -> Result<(), ParseError> {
    match message.values(name).nth(VALUES_MAX) {
        Some(_) => Err(ParseError::TooManyValues(name)),
        None => Ok(()),
    }
}

/// §8.2.2.1, §19.1.1: a scheme that we can route, and no header fields.
fn check_request_uri(message: &Message<'_>) -> Result<(), Cause> {
    let uri = message.request_uri()?;
    if uri.headers.is_some() {
        return Err(ParseError::RequestUriHeaders.into());
    }
    match uri.scheme {
        Scheme::Sip | Scheme::Sips | Scheme::Tel => Ok(()),
        // RFC 5031: services, of which `sos` is the one that matters.
        Scheme::Urn if cut(uri.opaque, 0, 8).eq_ignore_ascii_case(b"service:") => Ok(()),
        Scheme::Urn | Scheme::Other(_) => Err(Cause::Scheme),
    }
}

/// Contact, Route and Record-Route, which dialogs are made of, and the address that a REGISTER binds.
fn check_addresses(message: &Message<'_>, method: Method<'_>) -> Result<(), Cause> {
    for name in [Name::Route, Name::RecordRoute] {
        check_value_count(message, name)?;
        for value in message.addresses(name) {
            value?
                .parse_uri()
                .map_err(|_| ParseError::Malformed(name))?;
        }
    }
    check_value_count(message, Name::Contact)?;
    let mut count = 0;
    for contact in message.contacts() {
        count += 1;
        match contact? {
            Contact::All if method == Method::Register => {}
            Contact::All => return Err(ParseError::Malformed(Name::Contact).into()),
            Contact::Address(address) => check_contact(&address, method)?,
        }
    }
    // §8.1.1.8: exactly one in a request that makes a dialog.
    if method == Method::Invite && count > 1 {
        return Err(ParseError::Repeated(Name::Contact).into());
    }
    // §10.2: the address-of-record is a SIP or SIPS URI.
    if method == Method::Register && !message.to()?.parse_uri()?.is_sip() {
        return Err(ParseError::Malformed(Name::To).into());
    }
    Ok(())
}

fn check_contact(address: &NameAddr<'_>, method: Method<'_>) -> Result<(), Cause> {
    let malformed = ParseError::Malformed(Name::Contact);
    let uri = address.parse_uri().map_err(|_| malformed)?;
    // §8.1.1.8: the remote target must be reachable.
    if method == Method::Invite && !uri.is_sip() {
        Err(malformed.into())
    } else {
        Ok(())
    }
}

/// The checks that `strict_headers` adds to the RFC's minimum.
fn check_strict(message: &Message<'_>, method: Method<'_>) -> Result<(), Cause> {
    let missing = |name: Name| message.get(name).is_none();
    if missing(Name::MaxForwards) {
        return Err(ParseError::Missing(Name::MaxForwards).into());
    }
    if method == Method::Invite && missing(Name::Contact) {
        return Err(ParseError::Missing(Name::Contact).into());
    }
    if !message.body().is_empty() && missing(Name::ContentType) {
        return Err(ParseError::Missing(Name::ContentType).into());
    }
    Ok(())
}

/// The option tags of Require that are not in the set.
fn unsupported<'m, 'a>(
    message: &'m Message<'a>,
    extensions: Extensions,
) -> impl Iterator<Item = &'a [u8]> + 'm {
    // The registrar always supports Path (RFC 3327 §5.3).
    let is_register = message.method() == Some(Method::Register);
    let extensions = if is_register {
        extensions.and(Extensions::PATH)
    } else {
        extensions
    };
    message
        .values(Name::Require)
        .filter(move |tag| !tag.is_empty() && !extensions.contains(tag))
}

/// §8.2.3: the body of an offer or answer is a session description, alone or among other parts.
/// Bodies of other methods are passed on as they are.
fn check_body(message: &Message<'_>, method: Method<'_>) -> Result<(), Cause> {
    if !matches!(
        method,
        Method::Invite | Method::Update | Method::Prack | Method::Ack
    ) {
        return Ok(());
    }
    let content_type = message.content_type()?;
    if !message.body().is_empty() && !is_optional(message) {
        if let Some(encoding) = message.get(Name::ContentEncoding)
            && !encoding.eq_ignore_ascii_case(b"identity")
        {
            return Err(Cause::Encoding);
        }
        let is_readable = |media_type: &MediaType<'_>| {
            media_type.is(b"application", b"sdp")
                || media_type.kind.eq_ignore_ascii_case(b"multipart")
        };
        // A recorder asks for a snapshot with it. RFC 7866 §9.2, RFC 7865 and their drafts name three types.
        let is_siprec_metadata = |media_type: &MediaType<'_>| {
            let subtypes: [&[u8]; 3] = [b"rs-metadata", b"rs-metadata+xml", b"rs-metadata-request"];
            method == Method::Update
                && subtypes
                    .iter()
                    .any(|subtype| media_type.is(b"application", subtype))
        };
        if content_type
            .is_some_and(|media_type| !is_readable(&media_type) && !is_siprec_metadata(&media_type))
        {
            return Err(Cause::MediaType);
        }
    }
    if method == Method::Invite && !accepts_sdp(message) {
        return Err(Cause::NotAcceptable);
    }
    Ok(())
}

/// §20.11: `handling=optional` lets the receiver ignore a body that it cannot read.
fn is_optional(message: &Message<'_>) -> bool {
    message
        .get(Name::ContentDisposition)
        .and_then(fields::disposition_handling)
        .is_some_and(|handling| handling.eq_ignore_ascii_case(b"optional"))
}

/// §20.1: without Accept, application/sdp is meant.
fn accepts_sdp(message: &Message<'_>) -> bool {
    if message.get(Name::Accept).is_none() {
        return true;
    }
    message
        .values(Name::Accept)
        .filter_map(MediaType::parse)
        .any(|range| {
            range.is(b"application", b"sdp")
                || range.is(b"application", b"*")
                || range.is(b"*", b"*")
                || range.kind.eq_ignore_ascii_case(b"multipart")
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(method: &str, extra: &str, body: &str) -> Vec<u8> {
        format!(
            "{method} sip:b@example.net SIP/2.0\r\nVia: SIP/2.0/UDP 192.0.2.9;branch=z9hG4bK1;rport\r\n\
             From: <sip:a@example.org>;tag=1\r\nTo: <sip:b@example.net>\r\nCall-ID: v\r\nCSeq: 1 {method}\r\n\
             {extra}Content-Length: {}\r\n\r\n{body}",
            body.len()
        )
        .into_bytes()
    }

    fn verdict_of(bytes: &[u8], rules: &Rules) -> String {
        read(bytes, Framing::Datagram, rules).verdict.to_string()
    }

    const LAX: Rules = Rules {
        strict_headers: false,
        extensions: Extensions::TIMER,
    };
    const STRICT: Rules = Rules {
        strict_headers: true,
        extensions: Extensions::NONE,
    };

    /// EX19: under `strict_headers` a 400 names Max-Forwards, Contact and Content-Type too.
    #[test]
    fn ex19_strict_headers_demand_max_forwards_contact_and_content_type() {
        let mf = "Max-Forwards: 70\r\n";
        let contact = "Max-Forwards: 70\r\nContact: <sip:a@192.0.2.9>\r\n";
        let whole =
            "Max-Forwards: 70\r\nContact: <sip:a@192.0.2.9>\r\nContent-Type: application/sdp\r\n";
        for (extra, expected) in [
            ("", "reject 400 Missing Max-Forwards"),
            (mf, "reject 400 Missing Contact"),
            (contact, "reject 400 Missing Content-Type"),
            (whole, "accept"),
        ] {
            assert_eq!(
                verdict_of(&message("INVITE", extra, "v=0"), &STRICT),
                expected
            );
        }
    }

    #[test]
    fn an_accepted_request_gets_the_verdict_of_other_rules() {
        for (extra, expected) in [
            ("", "reject 400 Missing Max-Forwards"),
            ("Max-Forwards: 70\r\n", "accept"),
            (
                "Max-Forwards: 70\r\nRequire: timer\r\n",
                "reject 420 Bad Extension",
            ),
        ] {
            let bytes = message("BYE", extra, "");
            let message = Message::parse(&bytes, Framing::Datagram).expect("well formed");
            assert_eq!(request(&message, &LAX), Verdict::Accept);
            assert_eq!(accepted_request(&message, &STRICT).to_string(), expected);
        }
    }

    /// EX19 reversed: elsewhere a missing Max-Forwards counts as 70.
    #[test]
    fn ex19_without_strict_headers_none_of_them_is_demanded() {
        assert_eq!(verdict_of(&message("INVITE", "", "v=0"), &LAX), "accept");
    }

    /// EX20, RFC 3261 §16.3; the others end at the next hop.
    #[test]
    fn ex20_a_request_without_hops_left_is_refused() {
        let none = "Max-Forwards: 0\r\n";
        for method in ["INVITE", "BYE"] {
            assert_eq!(
                verdict_of(&message(method, none, ""), &LAX),
                "reject 483 Too Many Hops"
            );
            assert_eq!(
                verdict_of(&message(method, "Max-Forwards: 1\r\n", ""), &LAX),
                "accept"
            );
        }
        for method in ["CANCEL", "ACK", "OPTIONS", "REGISTER"] {
            assert_eq!(verdict_of(&message(method, none, ""), &LAX), "accept");
        }
        // An in-dialog request is not forwarded, so Max-Forwards 0 is accepted (RFC 4475 §3.3.11).
        let inside = String::from_utf8(message("BYE", none, "")).expect("text");
        let inside = inside.replace("To: <sip:b@example.net>", "To: <sip:b@example.net>;tag=2");
        assert_eq!(verdict_of(inside.as_bytes(), &LAX), "accept");
    }

    /// RFC 3261 §8.2.2.3, §20.40: the answer lists what is not supported, and only that.
    #[test]
    fn unsupported_names_the_extensions_that_are_missing() {
        let bytes = message("INVITE", "Require: timer, x-one\r\nRequire: X-Two\r\n", "");
        let reading = read(&bytes, Framing::Datagram, &LAX);
        let Verdict::Reject(reject) = reading.verdict else {
            panic!("{}", reading.verdict)
        };
        let mut out = Vec::new();
        let source = "192.0.2.9:5070".parse().expect("an address");
        let request = reading.message.expect("it could be read");
        reject.answer(&mut out, &request, &LAX, b"t1", source).end();
        let answer = Message::parse(&out, Framing::Stream).expect("what we write, we read");
        assert_eq!(answer.status(), Some(420));
        assert_eq!(answer.reason_phrase(), b"Bad Extension");
        assert_eq!(
            answer.values(Name::Unsupported).collect::<Vec<_>>(),
            [&b"x-one"[..], b"X-Two"]
        );
        assert_eq!(answer.to_tag(), Ok(Some(&b"t1"[..])));
        assert_eq!(answer_target(&request, source), Some(source));
        // With nothing supported, timer is in the list too.
        let reading = read(&bytes, Framing::Datagram, &STRICT);
        assert_eq!(
            reading.verdict.to_string(),
            "reject 400 Missing Max-Forwards"
        );
        assert_eq!(unsupported(&request, Extensions::NONE).count(), 3);
    }

    /// RFC 3261 §8.2.3: a 415 lists what would do.
    #[test]
    fn an_unsupported_body_is_rejected_with_the_accepted_types() {
        let bytes = message("INVITE", "Content-Type: text/plain\r\n", "hi");
        let reading = read(&bytes, Framing::Datagram, &LAX);
        let Verdict::Reject(reject) = reading.verdict else {
            panic!("{}", reading.verdict)
        };
        let mut out = Vec::new();
        let source = "192.0.2.9:5070".parse().expect("an address");
        reject
            .answer(
                &mut out,
                &reading.message.expect("read"),
                &LAX,
                b"t1",
                source,
            )
            .end();
        let answer = Message::parse(&out, Framing::Stream).expect("what we write, we read");
        assert!(answer.has_token(Name::Accept, b"application/sdp"));
        assert_eq!(answer.status(), Some(415));
        // The same body in a method that we only pass on.
        assert_eq!(
            verdict_of(&message("INFO", "Content-Type: text/plain\r\n", "hi"), &LAX),
            "accept"
        );
    }

    /// RFC 3261 §21.4.1, §18.2.2: broken parameters of a Via do not stop the answer.
    #[test]
    fn a_malformed_request_is_answered_if_its_via_is_usable() {
        let bytes = b"BYE sip:b SIP/2.0\r\nVia: SIP/2.0/UDP 192.0.2.9:5070;;\r\nTo: <sip:b>\r\nl: 0\r\n\r\n";
        let reading = read(bytes, Framing::Datagram, &LAX);
        assert_eq!(reading.verdict.to_string(), "reject 400 Malformed Via");
        let message = reading.message.expect("read");
        let source = "192.0.2.1:9".parse().expect("an address");
        assert_eq!(
            answer_target(&message, source),
            Some("192.0.2.1:5070".parse().expect("an address"))
        );
        let too_large = [bytes.as_slice(), &[b'z'; 70_000]].concat();
        assert_eq!(verdict_of(&too_large, &LAX), "reject 513 Message Too Large");
    }

    /// RFC 3261 §18.1.2: a response is taken or dropped, never answered.
    #[test]
    fn responses_are_taken_or_dropped() {
        let response = |start: &str| {
            let request = message("INVITE", "", "");
            let line = request.iter().position(|b| *b == b'\n').expect("a line");
            [start.as_bytes(), b"\r\n", &request[line + 1..]].concat()
        };
        assert_eq!(verdict_of(&response("SIP/2.0 180 Ringing"), &LAX), "accept");
        assert_eq!(
            verdict_of(&response("SIP/2.0 99 No"), &LAX),
            "drop Malformed status code"
        );
        assert_eq!(
            verdict_of(b"SIP/2.0 200 OK\r\nl: 0\r\n\r\n", &LAX),
            "drop Missing Via"
        );
    }

    #[test]
    fn extensions_are_a_set_of_known_tags() {
        let set = Extensions::from_tokens([&b"TIMER"[..], b"path", b"levitation"]);
        assert_eq!(set, Extensions::TIMER.and(Extensions::PATH));
        assert!(set.contains(b"timer") && !set.contains(b"100rel") && !set.contains(b"levitation"));
    }
}
