//! The SDP parser: checks each line against the grammar and the line order of RFC 4566 §5, and builds a [`Session`].

use smallvec::SmallVec;

use crate::direction::Direction;
use crate::line::{Line, number, words};
use crate::media::{Connection, Media, offset};
use crate::rtpmap::Rtpmap;
use crate::session::{CODECS_MAX, MEDIA_MAX, ParseError, PeerOrigin, Session};

/// The rank of a line type at session level (RFC 4566 §5), from 1.
pub(crate) fn session_rank(kind: u8) -> Option<u8> {
    Some(match kind {
        b'v' => 1,
        b'o' => 2,
        b's' => 3,
        b'i' => 4,
        b'u' => 5,
        b'e' => 6,
        b'p' => 7,
        b'c' => 8,
        b'b' => 9,
        b't' | b'r' => 10,
        b'z' => 11,
        b'k' => 12,
        b'a' => 13,
        _ => return None,
    })
}

/// The rank of a line type in a media description.
pub(crate) fn media_rank(kind: u8) -> Option<u8> {
    Some(match kind {
        b'i' => 1,
        b'c' => 2,
        b'b' => 3,
        b'k' => 4,
        b'a' => 5,
        _ => return None,
    })
}

/// Whether a line of this kind may follow another of its kind.
pub(crate) fn may_repeat(kind: u8, in_media: bool) -> bool {
    match kind {
        b'e' | b'p' | b'b' | b't' | b'r' | b'a' => true,
        b'c' => in_media,
        _ => false,
    }
}

/// Whether a line that the relay does not depend on is well-formed. Malformed ones are omitted from our output.
pub(crate) fn is_readable(line: &Line<'_>) -> bool {
    let mut words = words(line.value);
    match line.kind {
        b'o' => read_origin(line.value).is_some(),
        b'c' => Connection::read(line.value).is_some(),
        b't' => {
            let mut time = || {
                words
                    .next()
                    .is_some_and(|word| word.iter().all(u8::is_ascii_digit))
            };
            time() && time() && words.next().is_none()
        }
        b'b' => {
            // `<type>:<bandwidth>`
            let bandwidth = line
                .value
                .split(|b| *b == b':')
                .nth(1)
                .and_then(number::<u64>);
            bandwidth.is_some() && !line.value.starts_with(b":")
        }
        // Repeat times take three words or more, time zones come in pairs.
        b'r' => words.nth(2).is_some(),
        b'z' => words.count().is_multiple_of(2),
        _ => true,
    }
}

/// The parser's state.
#[derive(Default)]
pub(crate) struct Reader<'a> {
    /// The rank of the previous line in its section.
    last_rank: u8,
    /// The mandatory lines seen so far.
    seen: [bool; 4],
    is_irregular: bool,
    origin: PeerOrigin<'a>,
    connection: Option<Connection>,
    direction: Direction,
    media: SmallVec<[Media<'a>; 2]>,
    /// The offset of the last media section in the body.
    section_start: usize,
    formats: usize,
}

/// The mandatory line types (RFC 4566 §5).
pub(crate) const MANDATORY: [u8; 4] = *b"vost";

impl<'a> Reader<'a> {
    pub(crate) fn read_line(&mut self, body: &'a [u8], line: Line<'a>) -> Result<(), ParseError> {
        // A truncated line ending must not be copied before another line.
        self.is_irregular |= line.raw.ends_with(b"\r");
        if line.kind == b'm' {
            let start = offset(body, line.raw).unwrap_or_default();
            self.close_section(body, start);
            self.section_start = start + line.raw.len();
            return self.open_media(line);
        }
        self.note_order(line.kind)
            .ok_or(ParseError::UnknownType { line: line.number })?;
        let malformed = ParseError::Malformed { line: line.number };
        match line.kind {
            b'v' if line.value.trim_ascii() != b"0" => return Err(malformed),
            b'o' => {
                let origin = read_origin(line.value);
                self.is_irregular |= origin.is_none();
                self.origin = origin.unwrap_or_default();
            }
            b'c' => {
                let connection = Connection::read(line.value);
                self.is_irregular |= connection.is_none();
                match self.media.last_mut() {
                    // The address of a refused stream does not matter.
                    Some(media) if connection.is_none() && !media.is_active() => {}
                    Some(media) => media.connection = Some(connection.ok_or(malformed)?),
                    None => self.connection = Some(connection.ok_or(malformed)?),
                }
            }
            b'a' => self.attribute(body, line).ok_or(malformed)?,
            _ => self.is_irregular |= !is_readable(&line),
        }
        Ok(())
    }

    /// Notes whether a line is out of order. Session-only lines apply to the session wherever they appear.
    fn note_order(&mut self, kind: u8) -> Option<()> {
        let in_media = !self.media.is_empty();
        let rank = match media_rank(kind) {
            Some(rank) if in_media => rank,
            _ => {
                self.is_irregular |= in_media;
                session_rank(kind)?
            }
        };
        self.is_irregular |=
            rank < self.last_rank || (rank == self.last_rank && !may_repeat(kind, in_media));
        self.last_rank = rank;
        for (mandatory, seen) in MANDATORY.iter().zip(&mut self.seen) {
            *seen |= *mandatory == kind;
        }
        Some(())
    }

    fn open_media(&mut self, line: Line<'a>) -> Result<(), ParseError> {
        if self.media.len() == MEDIA_MAX {
            return Err(ParseError::TooManyMedia { line: line.number });
        }
        let mut media =
            Media::read(line.value).ok_or(ParseError::Malformed { line: line.number })?;
        let formats = words(media.formats).count();
        self.formats += formats;
        if self.formats > CODECS_MAX {
            return Err(ParseError::TooManyFormats { line: line.number });
        }
        let valid = media.payloads().filter(|payload| *payload <= 127).count();
        if media.is_active() && media.transport.is_rtp() && valid < formats {
            return Err(ParseError::PayloadType { line: line.number });
        }
        self.is_irregular |= media.formats.is_empty();
        media.line = line.raw;
        media.connection = self.connection;
        media.direction = self.direction;
        self.media.push(media);
        self.last_rank = 0;
        Ok(())
    }

    fn close_section(&mut self, body: &'a [u8], end: usize) {
        if let Some(media) = self.media.last_mut() {
            media.section = body.get(self.section_start..end).unwrap_or_default();
        }
    }

    /// Stores an attribute; `None` if one that we rely on is malformed. Those of a refused stream are ignored.
    fn attribute(&mut self, body: &'a [u8], line: Line<'a>) -> Option<()> {
        let (name, value) = line.attribute()?;
        let media = self.media.last_mut();
        match (name, value, media) {
            (b"rtpmap", value, Some(media)) if media.transport.is_rtp() => {
                let section = body.get(self.section_start..)?;
                match value.and_then(|value| Rtpmap::read(section, value)) {
                    Some(rtpmap) => media.rtpmaps.push(rtpmap),
                    None if media.is_active() => return None,
                    None => {}
                }
            }
            (b"rtcp", value, Some(media)) if media.is_active() => {
                media.rtcp = Some(read_rtcp(value?)?)
            }
            // ptime is only advice, so a malformed one is ignored.
            (b"ptime", Some(value), Some(media)) => media.ptime_ms = number::<u16>(value),
            (b"crypto", Some(_), Some(media)) => media.has_crypto = true,
            (name, None, media) => {
                if let Some(direction) = Direction::from_attribute(name) {
                    match media {
                        Some(media) => media.direction = direction,
                        None => self.direction = direction,
                    }
                }
            }
            // Unknown attributes are ignored and passed on (RFC 4566 §5.13).
            _ => {}
        }
        Some(())
    }

    pub(crate) fn finish(mut self, body: &'a [u8]) -> Result<Session<'a>, ParseError> {
        self.close_section(body, body.len());
        let [has_version, ..] = self.seen;
        if !has_version && self.media.is_empty() {
            return Err(ParseError::Missing { kind: 'v' });
        }
        // An active stream has an address, its own or the session's (RFC 4566 §5.7).
        let mut active = self
            .media
            .iter()
            .filter(|media| media.is_active())
            .peekable();
        if active.peek().is_some() && active.all(|media| media.connection.is_none()) {
            return Err(ParseError::Missing { kind: 'c' });
        }
        let is_irregular = self.is_irregular || self.seen != [true; 4];
        Ok(Session {
            body,
            origin: self.origin,
            media: self.media,
            is_irregular,
        })
    }
}

/// Reads the value of `o=`: `<user> <id> <version> <nettype> <addrtype> <address>`.
fn read_origin(value: &[u8]) -> Option<PeerOrigin<'_>> {
    let mut words = words(value);
    let digits = |word: &&[u8]| !word.is_empty() && word.iter().all(u8::is_ascii_digit);
    let _user = words.next()?;
    let id = words.next().filter(digits)?;
    let version = words.next().filter(digits)?;
    Connection::address(words.next()?, words.next()?, words.next()?)?;
    if words.next().is_some() {
        None
    } else {
        Some(PeerOrigin { id, version })
    }
}

/// Reads the value of `a=rtcp` (RFC 3605 §2.1): `<port> [<nettype> <addrtype> <address>]`.
fn read_rtcp(value: &[u8]) -> Option<(u16, Option<std::net::IpAddr>)> {
    let mut words = words(value);
    let port = number::<u16>(words.next()?)?;
    let Some(network) = words.next() else {
        return Some((port, None));
    };
    match Connection::address(network, words.next()?, words.next()?)? {
        Connection::Ip(ip) => Some((port, Some(ip))),
        Connection::Name => Some((port, None)),
    }
}
