//! A whole session description (RFC 4566 §5), read within limits and checked against the grammar.

use machine::museum::planted;
use smallvec::SmallVec;
use thiserror::Error;

use crate::cache;
use crate::codec::Codec;
use crate::line::{BODY_MAX, Lines, number};
use crate::media::{Media, MediaKind, Streams, offset};
use crate::reader::Reader;
use crate::rtpmap::Rtpmap;
use crate::search::line_values;

/// The maximum number of `m=` lines in a body.
pub const MEDIA_MAX: usize = 32;

/// The maximum number of formats in all `m=` lines together.
pub const CODECS_MAX: usize = 200;

/// Why a body is no session description (or one beyond our limits). Lines count from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ParseError {
    /// The body is longer than [`BODY_MAX`].
    #[error("SDP larger than {BODY_MAX} bytes")]
    TooLarge,
    /// NUL or CR inside a line.
    #[error("SDP line {line} has a forbidden byte")]
    ForbiddenByte {
        /// The line number.
        line: u16,
    },
    /// Not `<type>=<value>`.
    #[error("SDP line {line} is not <type>=<value>")]
    NotALine {
        /// The line number.
        line: u16,
    },
    /// A line type that RFC 4566 does not define.
    #[error("SDP line {line} is of unknown type")]
    UnknownType {
        /// The line number.
        line: u16,
    },
    /// A mandatory line is missing.
    #[error("SDP without {kind}=")]
    Missing {
        /// Its type character.
        kind: char,
    },
    /// The value of a line breaks the grammar.
    #[error("SDP line {line} is malformed")]
    Malformed {
        /// The line number.
        line: u16,
    },
    /// There are more `m=` lines than [`MEDIA_MAX`].
    #[error("SDP line {line} is one m= line more than {MEDIA_MAX}")]
    TooManyMedia {
        /// The line number.
        line: u16,
    },
    /// The `m=` lines list more formats than [`CODECS_MAX`].
    #[error("SDP with more than {CODECS_MAX} formats at line {line}")]
    TooManyFormats {
        /// The line number.
        line: u16,
    },
    /// An RTP format is not a number from 0 to 127.
    #[error("SDP line {line} has an invalid payload type")]
    PayloadType {
        /// The line number.
        line: u16,
    },
}

/// Why a relay cannot carry a stream that is described correctly: 488 (RFC 3261 §21.4.26).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Unsupported {
    /// No `c=` line applies to the stream.
    #[error("media without an address")]
    NoAddress,
    /// The `c=` line gives a multicast group.
    #[error("multicast media")]
    Multicast,
    /// The stream does not run over datagrams.
    #[error("media transport is not supported")]
    Transport,
}

/// A peer's `o=` line (RFC 4566 §5.2); empty where it can't be read, for nothing depends on it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PeerOrigin<'a> {
    /// The session id: digits of any length.
    pub id: &'a [u8],
    /// Its version: digits of any length.
    pub version: &'a [u8],
}

/// A session description that was read from a body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Session<'a> {
    pub(crate) body: &'a [u8],
    pub(crate) origin: PeerOrigin<'a>,
    pub(crate) media: SmallVec<[Media<'a>; 2]>,
    /// Whether lines are missing, unreadable or out of the order of RFC 4566 §5, although the meaning is clear.
    pub(crate) is_irregular: bool,
}

impl<'a> Session<'a> {
    /// Reads a body. Reading the same bytes again soon afterwards costs little.
    ///
    /// # Errors
    /// It breaks the grammar or our limits: answer 400.
    pub fn parse(body: &'a [u8]) -> Result<Session<'a>, ParseError> {
        if body.len() > BODY_MAX {
            return Err(ParseError::TooLarge);
        }
        if let Some(session) = cache::get(body) {
            return Ok(session);
        }
        let mut reader = Reader::default();
        for line in Lines::of(body) {
            reader.read_line(body, line?)?;
        }
        let session = reader.finish(body)?;
        cache::insert(&session);
        Ok(session)
    }

    /// The body as it was received.
    pub fn body(&self) -> &'a [u8] {
        self.body
    }

    /// The `o=` line.
    pub fn origin(&self) -> PeerOrigin<'a> {
        self.origin
    }

    /// The media descriptions in order.
    pub fn media(&self) -> &[Media<'a>] {
        &self.media
    }

    /// The first active audio stream.
    pub fn audio(&self) -> Option<&Media<'a>> {
        self.media
            .iter()
            .find(|media| media.kind == MediaKind::Audio && media.is_active())
    }

    /// Whether every active stream is on hold: the author wants nothing from the other side.
    pub fn holds(&self) -> bool {
        let mut active = self
            .media
            .iter()
            .filter(|media| media.is_active())
            .peekable();
        active.peek().is_some() && active.all(|media| media.direction().holds())
    }

    /// The active streams that no relay can carry.
    pub fn unrelayable(&self) -> Streams {
        let mut streams = Streams::default();
        for (index, media) in self.media.iter().enumerate() {
            if media.check_relayable().is_err() {
                streams.insert(index);
            }
        }
        streams
    }

    /// The session section and the first `streams` media sections; the whole body if there are no more.
    pub fn first(&self, streams: usize) -> &'a [u8] {
        let next = self
            .media
            .get(streams)
            .and_then(|media| offset(self.body, media.line));
        self.body
            .get(..next.unwrap_or(self.body.len()))
            .unwrap_or_default()
    }

    /// Whether a relay can carry any active stream, or there is none.
    ///
    /// # Errors
    /// The first reason why it cannot: answer 488.
    pub fn check_relayable(&self) -> Result<(), Unsupported> {
        let mut first = Ok(());
        for media in self.media.iter().filter(|media| media.is_active()) {
            match media.check_relayable() {
                Ok(()) => return Ok(()),
                refused => first = first.and(refused),
            }
        }
        first
    }

    /// Whether it has one active stream, and `other` has only that stream, unchanged but for its port. An answer then fits
    /// both or neither.
    pub fn has_stream_of(&self, other: &[u8]) -> bool {
        let ([media], Some(value)) = (self.media(), line_values(other, b'm').next()) else {
            return false;
        };
        let section = offset(other, value).and_then(|start| other.get(start + value.len() + 1..));
        let own = line_values(media.line, b'm').next().and_then(split_at_port);
        let (Some([own_kind, _, own_rest]), Some([kind, port, rest])) = (own, split_at_port(value))
        else {
            return false;
        };
        media.is_active()
            && number::<u16>(port).is_some_and(|port| port != 0)
            && (kind, rest, section) == (own_kind, own_rest, Some(media.section))
    }

    /// Whether this is the same SDP as `earlier`. The `o=` line is unreliable: peers change the SDP without raising the
    /// version, or raise it without a change (RFC 3264 §8 forbids both).
    pub fn repeats(&self, earlier: &Session<'_>) -> bool {
        if planted("version-believed") {
            return self.origin == earlier.origin;
        }
        let content = |body| {
            let lines = Lines::of(body)
                .map_while(Result::ok)
                .filter(|line| line.kind != b'o');
            lines.map(|line| (line.kind, line.value))
        };
        content(self.body).eq(content(earlier.body))
    }
}

/// The codec that a description names first for its first stream: the one in use, if this is an answer. For
/// CDRs, so a body that cannot be read is no error.
pub fn first_codec(body: &[u8]) -> Option<&str> {
    let mut lines = Lines::of(body).map_while(Result::ok);
    let media = lines
        .by_ref()
        .filter(|line| line.kind == b'm')
        .find_map(|line| Media::read(line.value).filter(Media::is_active))?;
    if media.kind == MediaKind::Image {
        return Some("T38");
    }
    let rtpmaps = lines
        .take_while(|line| line.kind != b'm')
        .filter_map(|line| match line.attribute()? {
            (b"rtpmap", Some(value)) => Some(Rtpmap::read(value, value)?.codec(value)),
            _ => None,
        });
    // The first `a=rtpmap` line usually matches, so the lines are parsed lazily.
    let codec_of = |payload| {
        let mapped = rtpmaps.clone().find(|codec| codec.payload == payload);
        mapped.unwrap_or_else(|| Codec::unnamed(payload))
    };
    let codec = media.payloads().map(codec_of).find(Codec::is_primary)?;
    (!codec.name.is_empty()).then_some(codec.spelling)
}

/// The value of an `m=` line, split at its port.
fn split_at_port(value: &[u8]) -> Option<[&[u8]; 3]> {
    let mut fields = value.splitn(3, |byte| *byte == b' ');
    Some([fields.next()?, fields.next()?, fields.next()?])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::direction::Direction;
    use crate::media::{Endpoint, Transport};
    use proptest::prelude::*;

    /// The caller of RFC 4317 §2.1, F1 (two streams).
    const OFFER: &[u8] =
        b"v=0\r\no=alice 2890844526 2890844526 IN IP4 host.atlanta.example.com\r\ns=\r\n\
        c=IN IP4 192.0.2.3\r\nt=0 0\r\nm=audio 49170 RTP/AVP 0 8 97\r\na=rtpmap:0 PCMU/8000\r\n\
        a=rtpmap:8 PCMA/8000\r\na=rtpmap:97 iLBC/8000\r\nm=video 51372 RTP/AVP 31 32\r\n\
        a=rtpmap:31 H261/90000\r\na=rtpmap:32 MPV/90000\r\n";

    /// A body with one stream, whose lines after `t=` are given.
    fn with(session: &str, media: &str) -> Vec<u8> {
        format!("v=0\r\no=- 1 2 IN IP4 192.0.2.1\r\ns=-\r\n{session}t=0 0\r\n{media}").into_bytes()
    }

    fn audio(session: &str, media: &str) -> Vec<u8> {
        with(session, &format!("m=audio 4000 RTP/AVP 0\r\n{media}"))
    }

    #[test]
    fn a_real_offer_is_read_stream_by_stream() {
        let offer = Session::parse(OFFER).expect("RFC 4317");
        assert_eq!(
            offer.origin(),
            PeerOrigin {
                id: b"2890844526",
                version: b"2890844526"
            }
        );
        let [audio, video] = offer.media() else {
            panic!("two streams")
        };
        assert_eq!(
            (audio.kind(), audio.transport(), audio.port()),
            (MediaKind::Audio, Transport::Rtp, 49170)
        );
        let names: Vec<_> = audio
            .codecs()
            .map(|codec| (codec.payload, codec.name))
            .collect();
        assert_eq!(names, [(0, "PCMU"), (8, "PCMA"), (97, "iLBC")]);
        assert_eq!(video.kind(), MediaKind::Video);
        let at = |text: &str| text.parse().expect("address");
        let expected = Endpoint {
            rtp: at("192.0.2.3:51372"),
            rtcp: at("192.0.2.3:51373"),
        };
        assert_eq!(video.endpoint(), Some(expected));
    }

    #[test]
    fn a_streams_own_address_and_rtcp_port_win() {
        let body = audio(
            "c=IN IP4 192.0.2.1\r\n",
            "c=IN IP4 192.0.2.9\r\na=rtcp:53020 IN IP4 192.0.2.8\r\n",
        );
        let session = Session::parse(&body).expect("valid");
        let endpoint = session.media()[0].endpoint().expect("address");
        assert_eq!(endpoint.rtp.to_string(), "192.0.2.9:4000");
        assert_eq!(endpoint.rtcp.to_string(), "192.0.2.8:53020");
        let small = Session::parse(&body.to_ascii_lowercase())
            .expect("valid")
            .media()[0]
            .endpoint();
        assert_eq!(small, Some(endpoint));
        let body = audio("", "c=IN IP6 2001:db8::1\r\na=rtcp:53020\r\n");
        let session = Session::parse(&body).expect("valid");
        let endpoint = session.media()[0].endpoint().expect("address");
        assert_eq!(endpoint.rtp.to_string(), "[2001:db8::1]:4000");
        assert_eq!(endpoint.rtcp.to_string(), "[2001:db8::1]:53020");
    }

    #[test]
    fn directions_come_from_the_stream_else_the_session_else_both_ways() {
        let c = "c=IN IP4 192.0.2.1\r\n";
        for (session, media, expected) in [
            ("", "", Direction::SendRecv),
            ("", "a=sendonly\r\n", Direction::SendOnly),
            ("a=inactive\r\n", "", Direction::Inactive),
            ("a=inactive\r\n", "a=recvonly\r\n", Direction::RecvOnly),
        ] {
            let body = format!(
                "v=0\no=- 1 2 IN IP4 h\ns=-\n{c}t=0 0\n{session}m=audio 4000 RTP/AVP 0\n{media}"
            );
            let read = Session::parse(body.as_bytes()).expect("valid");
            assert_eq!(read.media()[0].direction(), expected);
            assert_eq!(read.holds(), !expected.receives());
        }
    }

    #[test]
    fn an_unspecified_address_is_the_old_hold() {
        // RFC 3264 §8.4: c=0.0.0.0 means that neither RTP nor RTCP should be sent to the peer.
        let body = audio("c=IN IP4 0.0.0.0\r\n", "");
        let session = Session::parse(&body).expect("valid");
        assert_eq!(session.media()[0].endpoint(), None);
        assert_eq!(session.media()[0].direction(), Direction::SendOnly);
        assert!(session.holds());
        assert_eq!(session.check_relayable(), Ok(()));
    }

    #[test]
    fn unrelayable_streams_are_reported() {
        for (session, media, expected) in [
            (
                "c=IN IP4 224.2.1.1/127\r\n",
                "m=audio 4000 RTP/AVP 0\r\n",
                Unsupported::Multicast,
            ),
            (
                "c=IN IP4 192.0.2.1\r\n",
                "m=message 4000 TCP/MSRP *\r\n",
                Unsupported::Transport,
            ),
        ] {
            let body = with(session, media);
            assert_eq!(
                Session::parse(&body).expect("valid").check_relayable(),
                Err(expected)
            );
            // Beside one that it can carry, the stream is refused alone.
            let beside = "m=audio 4002 RTP/AVP 0\r\nc=IN IP4 192.0.2.1\r\n";
            let body = with(session, &format!("{media}{beside}"));
            assert_eq!(
                Session::parse(&body).expect("valid").check_relayable(),
                Ok(())
            );
            // A refused stream needs no path.
            let body = with(session, &media.replace("4000", "0"));
            assert_eq!(
                Session::parse(&body).expect("valid").check_relayable(),
                Ok(())
            );
        }
    }

    #[test]
    fn fr37_what_cannot_be_understood_is_refused_by_its_line() {
        use ParseError::{ForbiddenByte, Malformed, Missing, NotALine, PayloadType, UnknownType};
        let head = "v=0\r\no=- 1 2 IN IP4 h\r\ns=-\r\nc=IN IP4 192.0.2.1\r\nt=0 0\r\n";
        let with = |line: &str| format!("{head}{line}\r\n");
        for (body, expected) in [
            (String::new(), Missing { kind: 'v' }),
            (head.replace("v=0", "v=1"), Malformed { line: 1 }),
            (
                format!(
                    "{}m=audio 4000 RTP/AVP 0\r\n",
                    head.replace("c=IN IP4 192.0.2.1\r\n", "")
                ),
                Missing { kind: 'c' },
            ),
            (with("g=x"), UnknownType { line: 6 }),
            (with("m=audio"), Malformed { line: 6 }),
            (with("silly"), NotALine { line: 6 }),
            (with("i=a\0b"), ForbiddenByte { line: 6 }),
            (with("m=audio 65536 RTP/AVP 0"), Malformed { line: 6 }),
            (with("m=audio 4000 RTP/AVP"), Malformed { line: 6 }),
            (with("m=audio 4000 RTP/AVP 128"), PayloadType { line: 6 }),
            (
                with("m=audio 4000 RTP/AVP 4294967296"),
                PayloadType { line: 6 },
            ),
            (
                with("m=audio 4000 RTP/AVP 0\r\na=rtpmap:0"),
                Malformed { line: 7 },
            ),
            (
                with("m=audio 4000 RTP/AVP 0\r\na=rtcp:nine"),
                Malformed { line: 7 },
            ),
            (head.replace("IP4 192.0.2.1", "IP4"), Malformed { line: 4 }),
            (
                head.replace("192.0.2.1", "2001:db8::1"),
                Malformed { line: 4 },
            ),
            (head.replace("IP4 192", "IP6 192"), Malformed { line: 4 }),
        ] {
            assert_eq!(
                Session::parse(body.as_bytes()).map(drop),
                Err(expected),
                "{body}"
            );
        }
        // The same with its mistake undone is read.
        assert!(
            Session::parse(with("m=audio 4000 RTP/AVP 0").as_bytes())
                .is_ok_and(|session| !session.is_irregular)
        );
    }

    #[test]
    fn unambiguous_deviations_from_the_rfc_are_accepted() {
        let (c, m) = ("c=IN IP4 192.0.2.1\r\n", "m=audio 4000 RTP/AVP 8 101\r\n");
        for body in [
            format!(
                "v=0\r\no=- 1 1 IN IP4 h\r\ns=-\r\nt=0 0\r\n{c}{m}a=rtpmap:101 telephone-event/8000\r\n"
            ),
            format!(
                "o=- 1 1 IN IP4 h\r\nv=0\r\ns=-\r\n{c}t=0 0\r\n{m}b=AS:64\r\na=rtpmap:101 telephone-event\r\n"
            ),
            format!(
                "v=0\r\no=Some Gateway 1 1 IN IP4 h\r\n{m}a=rtpmap:101 telephone-event/8000\r\n{c}"
            ),
            format!(
                "v=0\r\n\r\no=\r\ns=-\r\n{c}t=0 0\r\nm=AUDIO 0 RTP/AVP\r\nc=?\r\na=rtpmap:?\r\n{}",
                { "m=audio 4000 rtp/avp 8 101\r\na=rtpmap:101 telephone-event/8000\r\n" }
            ),
        ] {
            let session =
                Session::parse(body.as_bytes()).unwrap_or_else(|e| unreachable!("{e}: {body}"));
            let audio = session.audio().expect("speech");
            let names: Vec<_> = audio
                .codecs()
                .map(|codec| (codec.name, codec.clock_rate))
                .collect();
            assert_eq!(names, [("PCMA", 8000), ("telephone-event", 8000)], "{body}");
            assert_eq!(
                audio.endpoint().map(|at| at.rtp.to_string()),
                Some("192.0.2.1:4000".to_owned())
            );
            assert!(session.is_irregular, "{body}");
        }
    }

    #[test]
    fn sizes_are_bounded() {
        let streams = |n: usize| {
            with(
                "c=IN IP4 192.0.2.1\r\n",
                &"m=audio 4000 RTP/AVP 0\r\n".repeat(n),
            )
        };
        assert!(Session::parse(&streams(32)).is_ok());
        assert_eq!(
            Session::parse(&streams(33)),
            Err(ParseError::TooManyMedia { line: 38 })
        );
        let formats = |n: usize| {
            let audio = format!("m=audio 4000 RTP/AVP{}\r\n", " 0".repeat(n / 2));
            with(
                "c=IN IP4 192.0.2.1\r\n",
                &format!("{audio}m=video 4000 RTP/AVP{}\r\n", " 0".repeat(n - n / 2)),
            )
        };
        assert!(Session::parse(&formats(200)).is_ok());
        assert_eq!(
            Session::parse(&formats(201)),
            Err(ParseError::TooManyFormats { line: 7 })
        );
        let mut large = audio("c=IN IP4 192.0.2.1\r\n", "");
        large.resize(64 * 1024, b'\n');
        assert!(Session::parse(&large).is_ok());
        large.push(b'\n');
        assert_eq!(Session::parse(&large), Err(ParseError::TooLarge));
    }

    #[test]
    fn only_the_port_of_a_shared_stream_may_differ() {
        let body = audio("c=IN IP4 192.0.2.1\r\n", "a=ptime:20\r\n");
        let session = Session::parse(&body).unwrap();
        for (media, is_shared) in [
            ("m=audio 10000 RTP/AVP 0\r\na=ptime:20\r\n", true),
            ("m=audio 0 RTP/AVP 0\r\na=ptime:20\r\n", false),
            ("m=video 4000 RTP/AVP 0\r\na=ptime:20\r\n", false),
            ("m=audio 4000 RTP/SAVP 0\r\na=ptime:20\r\n", false),
            ("m=audio 4000 RTP/AVP 0 8\r\na=ptime:20\r\n", false),
            ("m=audio 4000 RTP/AVP 0\r\na=rtpmap:0 GSM\r\n", false),
            (
                "m=audio 4000 RTP/AVP 0\r\na=ptime:20\r\nm=audio 0 RTP/AVP 0\r\n",
                false,
            ),
            ("", false),
        ] {
            let other = with("c=IN IP4 198.51.100.7\r\n", media);
            assert_eq!(session.has_stream_of(&other), is_shared, "{media}");
        }
    }

    #[test]
    fn a_repeated_description_is_recognised_by_its_content() {
        let one = audio("c=IN IP4 192.0.2.1\r\n", "a=sendrecv\r\n");
        let repeats = |from: &str, to: &str| {
            let later = String::from_utf8(one.clone())
                .expect("text")
                .replace(from, to);
            let (later, one) = (Session::parse(later.as_bytes()), Session::parse(&one));
            later.expect("valid").repeats(&one.expect("valid"))
        };
        assert!(repeats("", ""));
        assert!(repeats("- 1 2 IN", "- 1 3 IN"));
        // RFC 3264 §8 wants another version with it; not every peer gives one.
        assert!(!repeats("sendrecv", "sendonly"));
        assert!(!repeats("audio 4000", "audio 4002"));
    }

    #[test]
    fn the_codec_of_an_answer_is_the_first_that_is_speech() {
        let body = with(
            "c=IN IP4 192.0.2.1\r\n",
            "m=audio 4000 RTP/AVP 101 8\r\na=rtpmap:101 telephone-event/8000\r\n",
        );
        assert_eq!(first_codec(&body), Some("PCMA"));
        let body = with(
            "c=IN IP4 192.0.2.1\r\n",
            "m=audio 0 RTP/AVP 8\r\nm=image 4000 udptl t38\r\n",
        );
        assert_eq!(first_codec(&body), Some("T38"));
        assert_eq!(first_codec(b"rubbish"), None);
    }

    proptest! {
        /// Nothing that arrives can make us panic; what we read, sdp-types reads once it is in order, and alike.
        #[test]
        fn fr37_agrees_with_sdp_types(lines in prop::collection::vec(any_line(), 0..20)) {
            let mut body = b"v=0\r\no=- 1 2 IN IP4 192.0.2.1\r\ns=-\r\nc=IN IP4 192.0.2.1\r\nt=0 0\r\n".to_vec();
            for line in lines {
                body.extend_from_slice(line.as_bytes());
                body.extend_from_slice(b"\r\n");
            }
            if let Ok(ours) = Session::parse(&body) {
                let written = if ours.is_irregular { crate::normalize::normalized(&body) } else { body.clone() };
                let theirs = sdp_types::Session::parse(&written).expect("sdp-types reads what we write");
                prop_assert_eq!(ours.media().len(), theirs.medias.len());
                for (our, their) in ours.media().iter().zip(&theirs.medias) {
                    prop_assert_eq!(our.port(), their.port);
                    prop_assert_eq!(std::str::from_utf8(our.protocol).ok(), Some(their.proto.as_str()));
                }
            }
        }

        #[test]
        fn fr37_no_bytes_make_the_reader_panic(body in prop::collection::vec(any::<u8>(), 0..300)) {
            let _ = Session::parse(&body);
        }
    }

    fn any_line() -> impl Strategy<Value = String> {
        prop_oneof![
            Just("m=audio 4000 RTP/AVP 0 8 101".to_owned()),
            Just("m=image 5000 udptl t38".to_owned()),
            Just("c=IN IP6 2001:db8::1".to_owned()),
            Just("a=rtpmap:101 telephone-event/8000".to_owned()),
            Just("a=sendonly".to_owned()),
            Just("a=rtcp:4001".to_owned()),
            // Repeat times and time zones mean nothing to us, and only sdp-types reads them.
            "[a-qs-y]=[ -~]{0,20}",
            "m=(audio|video) [0-9]{1,6}(/[0-9])? [A-Z/]{3,8}( [0-9]{1,3}){0,3}",
            "a=(rtpmap|fmtp|ptime|rtcp):[0-9a-z /]{0,12}",
        ]
    }
}
