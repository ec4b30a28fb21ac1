//! Rewrites an SDP with our own `o=` line, our own addresses and ports, and our choice of codecs. One
//! pass over the lines; unchanged lines are copied byte by byte.

use std::io::Write as _;
use std::net::IpAddr;

use machine::museum::planted;
use smallvec::SmallVec;
use thiserror::Error;

use crate::codec::CodecList;
use crate::crypto::Security;
use crate::direction::Direction;
use crate::line::{Line, Lines, number, words};
use crate::media::{Media, MediaKind, Streams, Transport};
use crate::normalize::normalized;
use crate::session::Session;

/// The `o=` line that we write. Its version rises by one with each changed description that we send in the
/// same dialog, and never skips (RFC 3264 §8).
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Origin {
    /// The session id.
    pub id: u64,
    /// Its version.
    pub version: u64,
    /// Our address.
    pub address: IpAddr,
}

/// The relay's address and ports for an SDP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Anchor<'a> {
    /// Our media address.
    pub address: IpAddr,
    /// Our RTP port for each `m=` line, by its index; RTCP takes the next port. The entries of refused streams are
    /// ignored.
    pub ports: &'a [u16],
}

/// The codecs to keep in audio streams.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Codecs<'a> {
    /// All, in their order.
    #[default]
    Keep,
    /// Those on the list, in its order; then comfort noise, if listed; then telephone-event, unless the list is without events.
    Prefer(&'a CodecList),
    /// Exactly these payload types, in the description's order.
    Only(&'a [u8]),
}

/// The changes to make to an SDP; the default changes nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rewrite<'a> {
    /// Our own `o=` line; `None` leaves the peer's.
    pub origin: Option<Origin>,
    /// Our own addresses; `None` leaves the peer's (direct media).
    pub anchor: Option<Anchor<'a>>,
    /// The codecs to keep.
    pub codecs: Codecs<'a>,
    /// The security of each stream, by the index of its `m=` line; unlisted streams are unchanged.
    pub security: &'a [Security],
    /// Streams to refuse: port 0, without their original attributes (RFC 3264 §6).
    pub refused: Streams,
    /// The direction of each stream, by the index of its `m=` line; unlisted streams are unchanged.
    pub directions: &'a [Direction],
    /// Whether fax by T.38 is limited to 9,600 bit/s and to redundancy (T.38 §D.2.3).
    pub slow_fax: bool,
    /// The payload type and clock rate for telephone-event (RFC 4733) to add to audio streams that have none.
    pub events: Option<(u8, u32)>,
}

/// Why a description cannot be written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RewriteError {
    /// No codec of an audio stream is allowed: 488 (RFC 3264 §6).
    #[error("no common codec")]
    NoCommonCodec,
    /// No port was given for an active stream.
    #[error("no port for m= line {index}")]
    NoPort {
        /// Its index, from 0.
        index: usize,
    },
}

impl Session<'_> {
    /// The description with our `o=` line and our addresses.
    ///
    /// # Errors
    /// A stream has no port in `anchor`.
    pub fn anchored(&self, anchor: &Anchor<'_>, origin: Origin) -> Result<Vec<u8>, RewriteError> {
        self.rewritten(&Rewrite {
            origin: Some(origin),
            anchor: Some(*anchor),
            ..Rewrite::default()
        })
    }

    /// The rewritten SDP, with its lines in the order of RFC 4566 §5. An audio stream with no allowed codec is refused.
    ///
    /// # Errors
    /// A stream has no port, or no audio or fax stream is left because no codec is allowed.
    pub fn rewritten(&self, rewrite: &Rewrite<'_>) -> Result<Vec<u8>, RewriteError> {
        let mut out = Vec::with_capacity(self.body().len() + 64);
        self.rewrite_into(rewrite, &mut out)?;
        Ok(out)
    }

    /// Writes [`Session::rewritten`] into an empty buffer.
    ///
    /// # Errors
    /// As [`Session::rewritten`].
    pub fn rewrite_into(
        &self,
        rewrite: &Rewrite<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), RewriteError> {
        let mut is_irregular = self.is_irregular;
        if planted("odd-lines-passed-on") {
            is_irregular = false;
        }
        if is_irregular {
            let normal = normalized(self.body());
            if let Ok(normal) = Session::parse(&normal)
                && !normal.is_irregular
            {
                return normal.rewrite_into(rewrite, out);
            }
        }
        let mut writer = Writer {
            rewrite,
            out,
            media: None,
            lacks_codec: false,
            has_audio_or_fax: false,
        };
        let mut streams = self.media().iter().enumerate();
        // The lines were checked when the session was read.
        for line in Lines::of(self.body()).map_while(Result::ok) {
            if line.kind == b'm' {
                writer.close_stream();
                writer.media = streams
                    .next()
                    .map(|(index, media)| Stream::new(index, media));
            }
            writer.write_line(line)?;
        }
        writer.close_stream();
        if writer.lacks_codec && !writer.has_audio_or_fax {
            return Err(RewriteError::NoCommonCodec);
        }
        Ok(())
    }
}

/// Payload types.
type Payloads = SmallVec<[u8; 16]>;

/// The stream whose lines are being written.
struct Stream<'s, 'a> {
    index: usize,
    media: &'s Media<'a>,
    /// The payload types that stay; `None`: all.
    kept: Option<Payloads>,
    /// Refused here: nothing but its `m=` line is written.
    refused: bool,
    /// The rate of a fax that is limited.
    fax_rate: u32,
    /// The payload type of digits, where its author has none.
    events: Option<(u8, u32)>,
}

impl<'s, 'a> Stream<'s, 'a> {
    fn new(index: usize, media: &'s Media<'a>) -> Stream<'s, 'a> {
        Stream {
            index,
            media,
            kept: None,
            refused: false,
            fax_rate: SLOW_FAX_RATE,
            events: None,
        }
    }
}

struct Writer<'r, 's, 'a> {
    rewrite: &'r Rewrite<'r>,
    out: &'r mut Vec<u8>,
    media: Option<Stream<'s, 'a>>,
    /// An audio stream was refused because none of its codecs is allowed.
    lacks_codec: bool,
    /// An audio or fax stream remains.
    has_audio_or_fax: bool,
}

impl<'s, 'a> Writer<'_, 's, 'a> {
    fn write_line(&mut self, line: Line<'_>) -> Result<(), RewriteError> {
        let rewrite = self.rewrite;
        if line.kind != b'm' && self.media.as_ref().is_some_and(|stream| stream.refused) {
            return Ok(());
        }
        match (line.kind, rewrite.origin, rewrite.anchor) {
            (b'o', Some(origin), _) => self.write_origin(line, origin),
            (b'c', _, Some(anchor)) => {
                self.out.extend_from_slice(b"c=");
                self.write_address(anchor.address);
                self.out.extend_from_slice(line.end());
            }
            (b'm', ..) => self.write_media(line)?,
            (b'a', ..) => self.write_attribute(line),
            _ => self.out.extend_from_slice(line.raw),
        }
        Ok(())
    }

    /// The stream that is being written, unless its author or we have refused it.
    fn active_stream(&self) -> Option<&Stream<'s, 'a>> {
        self.media
            .as_ref()
            .filter(|stream| !stream.refused && stream.media.is_active())
    }

    /// The security for the current stream. It is unchanged if the stream is refused, is not RTP, or has keys that are
    /// exchanged outside the SDP.
    fn security(&self) -> &Security {
        let Some(stream) = self.active_stream() else {
            return &Security::Keep;
        };
        if !stream.media.is_sdes() && stream.media.transport != Transport::Rtp {
            return &Security::Keep;
        }
        self.rewrite
            .security
            .get(stream.index)
            .unwrap_or(&Security::Keep)
    }

    /// The `m=` line's protocol for the stream's security.
    fn protocol<'m>(&self, media: &Media<'m>) -> &'m [u8] {
        let has_feedback = media
            .protocol
            .last()
            .is_some_and(|last| last.eq_ignore_ascii_case(&b'F'));
        match (self.security(), has_feedback) {
            (Security::Keep, _) => media.protocol,
            (Security::Plain | Security::Opportunistic(_), false) => b"RTP/AVP",
            (Security::Plain | Security::Opportunistic(_), true) => b"RTP/AVPF",
            (Security::Sdes(_), false) => b"RTP/SAVP",
            (Security::Sdes(_), true) => b"RTP/SAVPF",
        }
    }

    /// The direction to write, if it overrides the original. Anchoring replaces an unspecified address, so that kind of
    /// hold must become a direction attribute.
    fn direction(&self) -> Option<Direction> {
        let stream = self.active_stream()?;
        let mut held = self.rewrite.anchor.is_some() && stream.media.is_unaddressed();
        if planted("zero-hold-unseen") {
            held = false;
        }
        let wanted = self.rewrite.directions.get(stream.index).copied();
        wanted.or_else(|| held.then(|| stream.media.direction()))
    }

    /// The rate of the stream that is being written, if it is a fax that is to be limited.
    fn slow_fax(&self) -> Option<u32> {
        let stream = self.active_stream()?;
        (self.rewrite.slow_fax && stream.media.kind == MediaKind::Image).then_some(stream.fax_rate)
    }

    /// Appends our attributes after the stream's original ones.
    fn close_stream(&mut self) {
        let direction = self.direction();
        let fax_rate = self.slow_fax();
        let events = self.media.as_ref().and_then(|stream| stream.events);
        let appends = direction.is_some()
            || fax_rate.is_some()
            || events.is_some()
            || matches!(
                self.security(),
                Security::Sdes(_) | Security::Opportunistic(_)
            );
        if appends && !self.out.ends_with(b"\n") {
            self.out.extend_from_slice(b"\r\n");
        }
        if let Some((payload, clock_rate)) = events {
            self.out.extend_from_slice(b"a=rtpmap:");
            self.write_number(u64::from(payload));
            self.out.extend_from_slice(b" telephone-event/");
            self.write_number(u64::from(clock_rate));
            self.out.extend_from_slice(b"\r\na=fmtp:");
            self.write_number(u64::from(payload));
            self.out.extend_from_slice(b" 0-15\r\n");
        }
        if let Some(direction) = direction {
            self.out.extend_from_slice(b"a=");
            self.out.extend_from_slice(direction.as_str().as_bytes());
            self.out.extend_from_slice(b"\r\n");
        }
        if let Some(rate) = fax_rate {
            self.out.extend_from_slice(b"a=T38MaxBitRate:");
            self.write_number(u64::from(rate));
            self.out
                .extend_from_slice(b"\r\na=T38FaxUdpEC:t38UDPRedundancy\r\n");
        }
        let (Security::Sdes(keys) | Security::Opportunistic(keys)) = self.security() else {
            return;
        };
        let keys = keys.clone();
        for crypto in keys {
            crypto.write(self.out);
        }
    }

    fn write_origin(&mut self, line: Line<'_>, origin: Origin) {
        self.out.extend_from_slice(b"o=- ");
        self.write_number(origin.id);
        self.out.push(b' ');
        self.write_number(origin.version);
        self.out.push(b' ');
        self.write_address(origin.address);
        self.out.extend_from_slice(line.end());
    }

    fn write_media(&mut self, line: Line<'_>) -> Result<(), RewriteError> {
        let Some(Stream { index, media, .. }) = self.media else {
            return Ok(());
        };
        if planted("refused-stream-left-out") && !media.is_active() {
            return Ok(());
        }
        let is_rtp_audio =
            media.is_active() && media.kind == MediaKind::Audio && media.transport.is_rtp();
        let kept = match self.rewrite.codecs {
            Codecs::Keep => None,
            codecs => is_rtp_audio.then(|| choose_payloads(media, codecs)),
        };
        let lacks_codec = kept.as_ref().is_some_and(|kept| kept.is_empty());
        self.lacks_codec |= lacks_codec;
        // A stream needs an address, at media or session level (RFC 4566 §5.7).
        let lacks_address = self.rewrite.anchor.is_none() && media.connection.is_none();
        if media.is_active()
            && (lacks_codec || lacks_address || self.rewrite.refused.contains(index))
        {
            refuse(media, self.out);
            if let Some(stream) = &mut self.media {
                stream.refused = true;
            }
            return Ok(());
        }
        self.has_audio_or_fax |=
            media.is_active() && matches!(media.kind, MediaKind::Audio | MediaKind::Image);
        let port = match self.rewrite.anchor {
            Some(anchor) if media.is_active() => Some(
                *anchor
                    .ports
                    .get(index)
                    .ok_or(RewriteError::NoPort { index })?,
            ),
            _ => None,
        };
        let protocol = self.protocol(media);
        let events = self
            .rewrite
            .events
            .filter(|_| is_rtp_audio && media.events().is_none());
        if port.is_none() && kept.is_none() && events.is_none() && protocol == media.protocol {
            self.out.extend_from_slice(line.raw);
            return Ok(());
        }
        let mut words = words(line.value);
        self.out.extend_from_slice(b"m=");
        self.out.extend_from_slice(words.next().unwrap_or_default());
        self.out.push(b' ');
        let old_port = words.next().unwrap_or_default();
        match port {
            Some(port) => self.write_number(u64::from(port)),
            None => self.out.extend_from_slice(old_port),
        }
        self.out.push(b' ');
        self.out.extend_from_slice(protocol);
        match &kept {
            Some(kept) => {
                for payload in kept {
                    self.out.push(b' ');
                    self.write_number(u64::from(*payload));
                }
            }
            None => {
                self.out.push(b' ');
                self.out.extend_from_slice(media.formats);
            }
        }
        if let Some((payload, _)) = events {
            self.out.push(b' ');
            self.write_number(u64::from(payload));
        }
        self.out.extend_from_slice(line.end());
        if let Some(stream) = &mut self.media {
            stream.kept = kept;
            stream.events = events;
        }
        Ok(())
    }

    fn write_attribute(&mut self, line: Line<'_>) {
        let Some((name, value)) = line.attribute() else {
            return;
        };
        if matches!(name, b"rtpmap" | b"fmtp" | b"rtcp-fb")
            && let Some(value) = value
            && let Some(stream) = &self.media
            && let Some(kept) = &stream.kept
        {
            // The attributes of a removed payload type are removed too. `*` in rtcp-fb means all of them.
            let payload = words(value).next().unwrap_or_default();
            if payload != b"*"
                && number::<u8>(payload).is_none_or(|payload| !kept.contains(&payload))
            {
                return;
            }
        }
        let is_refused = self
            .media
            .as_ref()
            .is_some_and(|stream| !stream.media.is_active());
        // The peer's keys are dropped if we write our own security, or anchor a stream that it has refused.
        if name == b"crypto"
            && (*self.security() != Security::Keep || (is_refused && self.rewrite.anchor.is_some()))
        {
            return;
        }
        if self.slow_fax().is_some() && is_fax_limit(name) {
            if name.eq_ignore_ascii_case(FAX_RATE_ATTRIBUTE)
                && let Some(rate) = value.and_then(number::<u32>)
                && let Some(stream) = &mut self.media
            {
                stream.fax_rate = stream.fax_rate.min(rate);
            }
            return;
        }
        // `close_stream` writes the direction that replaces this one.
        if value.is_none()
            && self.direction().is_some()
            && Direction::from_attribute(name).is_some()
        {
            return;
        }
        match (self.rewrite.anchor, name) {
            (Some(_), name) if is_transport_attribute(name, value) => {}
            (Some(anchor), b"rtcp") => self.write_rtcp(line, anchor),
            _ => self.out.extend_from_slice(line.raw),
        }
    }

    /// `a=rtcp` (RFC 3605) with our port, and our address where the peer gave one.
    fn write_rtcp(&mut self, line: Line<'_>, anchor: Anchor<'_>) {
        let port = self
            .media
            .as_ref()
            .and_then(|stream| anchor.ports.get(stream.index));
        let Some(port) = port else { return };
        self.out.extend_from_slice(b"a=rtcp:");
        self.write_number(u64::from(port.wrapping_add(1)));
        if words(line.value).nth(1).is_some() {
            self.out.push(b' ');
            self.write_address(anchor.address);
        }
        self.out.extend_from_slice(line.end());
    }

    fn write_address(&mut self, address: IpAddr) {
        self.out.extend_from_slice(if address.is_ipv4() {
            b"IN IP4 "
        } else {
            b"IN IP6 "
        });
        match address {
            IpAddr::V4(v4) => {
                for (i, octet) in v4.octets().into_iter().enumerate() {
                    if i > 0 {
                        self.out.push(b'.');
                    }
                    self.write_number(u64::from(octet));
                }
            }
            // Writing into a vector does not fail.
            IpAddr::V6(v6) => {
                _ = write!(self.out, "{v6}");
            }
        }
    }

    fn write_number(&mut self, mut number: u64) {
        let start = self.out.len();
        loop {
            self.out.push(b'0' + (number % 10) as u8);
            number /= 10;
            if number == 0 {
                break;
            }
        }
        self.out.split_at_mut(start).1.reverse();
    }
}

/// The most that a limited fax may have, in bit/s.
const SLOW_FAX_RATE: u32 = 9_600;
const FAX_RATE_ATTRIBUTE: &[u8] = b"T38MaxBitRate";

/// Whether this is one of the T.38 attributes that we replace for a limited fax.
fn is_fax_limit(name: &[u8]) -> bool {
    name.eq_ignore_ascii_case(FAX_RATE_ATTRIBUTE) || name.eq_ignore_ascii_case(b"T38FaxUdpEC")
}

/// Writes the `m=` line that refuses a stream (RFC 3264 §6): as its author has it, with port 0.
pub(crate) fn refuse(media: &Media<'_>, out: &mut Vec<u8>) {
    let kind = words(media.line.get(2..).unwrap_or_default())
        .next()
        .unwrap_or(b"audio");
    let formats: &[u8] = if media.formats.is_empty() {
        b"0"
    } else {
        media.formats
    };
    for part in [b"m=", kind, b" 0 ", media.protocol, b" ", formats, b"\r\n"] {
        out.extend_from_slice(part);
    }
}

/// Whether an attribute describes a transport that ends at our relay: ICE (RFC 8839), RTP/RTCP multiplexing (RFC 5761),
/// BUNDLE (RFC 9143), source filters (RFC 4570). Without them a peer falls back to what the relay supports: plain
/// ports, with RTCP on the next one.
fn is_transport_attribute(name: &[u8], value: Option<&[u8]>) -> bool {
    match name {
        b"candidate" | b"remote-candidates" | b"end-of-candidates" => true,
        b"rtcp-mux" | b"rtcp-mux-only" | b"source-filter" | b"bundle-only" => true,
        b"group" => value.is_some_and(|value| value.starts_with(b"BUNDLE")),
        _ => name.starts_with(b"ice-"),
    }
}

/// The payload types of a stream that stay, in the order in which they are to be written; empty if no codec
/// for speech is left.
fn choose_payloads(media: &Media<'_>, codecs: Codecs<'_>) -> Payloads {
    let mut chosen: SmallVec<[(usize, u8); 16]> = SmallVec::new();
    let mut has_primary = false;
    for codec in media.codecs() {
        let rank = match codecs {
            Codecs::Keep => Some(0),
            Codecs::Only(payloads) => payloads.contains(&codec.payload).then_some(0),
            Codecs::Prefer(list) => list.rank(&codec),
        };
        if let Some(rank) = rank {
            has_primary |= codec.is_primary();
            chosen.push((rank, codec.payload));
        }
    }
    if !has_primary {
        return Payloads::new();
    }
    // The sort is stable: codecs of equal rank keep the author's order.
    chosen.sort_by_key(|(rank, _)| *rank);
    chosen.into_iter().map(|(_, payload)| payload).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const OURS: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(198, 51, 100, 7));
    const ORIGIN: Origin = Origin {
        id: 77,
        version: 3,
        address: OURS,
    };

    fn rewrite(body: &str, rewrite: &Rewrite<'_>) -> Result<String, RewriteError> {
        let session = Session::parse(body.as_bytes()).expect("valid");
        session
            .rewritten(rewrite)
            .map(|bytes| String::from_utf8(bytes).expect("text"))
    }

    fn anchored(ports: &[u16]) -> Rewrite<'_> {
        let anchor = Some(Anchor {
            address: OURS,
            ports,
        });
        Rewrite {
            origin: Some(ORIGIN),
            anchor,
            ..Rewrite::default()
        }
    }

    #[test]
    fn anchoring_moves_addresses_and_leaves_the_rest() {
        let body = "v=0\r\no=alice 1 1 IN IP4 10.0.0.5\r\ns=A call\r\ni=about\r\nc=IN IP4 10.0.0.5\r\nb=AS:84\r\nt=0 0\r\n\
            a=group:BUNDLE 0\r\na=X-unknown:1.2.3.4\r\n\
            m=audio 4000 RTP/SAVP 8 101\r\na=rtpmap:101 telephone-event/8000\r\na=fmtp:101 0-16\r\n\
            a=crypto:1 AES_CM_128_HMAC_SHA1_80 inline:WVNfX19zZW1jdGwgKCkgewkyMjA7fQp9CnVubGVz\r\n\
            a=rtcp:4001 IN IP4 10.0.0.5\r\na=rtcp-mux\r\na=ice-ufrag:abcd\r\na=ice-pwd:0123456789012345678901\r\n\
            a=candidate:1 1 UDP 2130706431 10.0.0.5 4000 typ host\r\na=ptime:20\r\na=sendrecv\r\n\
            m=image 4002 udptl t38\r\nc=IN IP4 10.0.0.6\r\na=T38FaxVersion:0\r\na=T38FaxUdpEC:t38UDPRedundancy\r\n";
        let expected = "v=0\r\no=- 77 3 IN IP4 198.51.100.7\r\ns=A call\r\ni=about\r\nc=IN IP4 198.51.100.7\r\nb=AS:84\r\nt=0 0\r\n\
            a=X-unknown:1.2.3.4\r\n\
            m=audio 10000 RTP/SAVP 8 101\r\na=rtpmap:101 telephone-event/8000\r\na=fmtp:101 0-16\r\n\
            a=crypto:1 AES_CM_128_HMAC_SHA1_80 inline:WVNfX19zZW1jdGwgKCkgewkyMjA7fQp9CnVubGVz\r\n\
            a=rtcp:10001 IN IP4 198.51.100.7\r\na=ptime:20\r\na=sendrecv\r\n\
            m=image 10002 udptl t38\r\nc=IN IP4 198.51.100.7\r\na=T38FaxVersion:0\r\na=T38FaxUdpEC:t38UDPRedundancy\r\n";
        assert_eq!(
            rewrite(body, &anchored(&[10_000, 10_002])),
            Ok(expected.to_owned())
        );
        assert_eq!(
            rewrite(body, &anchored(&[10_000])),
            Err(RewriteError::NoPort { index: 1 })
        );
    }

    fn secured(body: &str, security: &[Security]) -> String {
        rewrite(
            body,
            &Rewrite {
                security,
                ..anchored(&[10_000, 10_002])
            },
        )
        .expect("ports enough")
    }

    fn crypto(tag: u32) -> crate::crypto::Crypto {
        let key = env::SrtpKey::new(env::SrtpSuite::AesCm80, &[0; 30]).expect("30 octets");
        crate::crypto::Crypto { tag, key }
    }

    #[test]
    fn keys_are_those_of_the_leg_and_never_the_peers() {
        let body = "v=0\r\no=- 1 1 IN IP4 192.0.2.1\r\ns=-\r\nc=IN IP4 192.0.2.1\r\nt=0 0\r\n\
            m=audio 4000 RTP/SAVP 8\r\na=crypto:3 AES_CM_128_HMAC_SHA1_80 inline:WVNfX19zZW1jdGwgKCkgewkyMjA7fQp9CnVubGVz\r\n\
            m=audio 4002 RTP/AVPF 8";
        let ours = "a=crypto:1 AES_CM_128_HMAC_SHA1_80 inline:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\r\n";
        let sdes = Security::Sdes(SmallVec::from_elem(crypto(1), 1));
        let got = secured(body, &[Security::Plain, sdes.clone()]);
        assert!(
            got.ends_with(&format!(
                "m=audio 10000 RTP/AVP 8\r\nm=audio 10002 RTP/SAVPF 8\r\n{ours}"
            )),
            "{got}"
        );
        let got = secured(body, &[sdes, Security::Plain]);
        assert!(
            got.ends_with(&format!(
                "m=audio 10000 RTP/SAVP 8\r\n{ours}m=audio 10002 RTP/AVPF 8"
            )),
            "{got}"
        );
        // Control: a stream with no security setting is unchanged.
        assert!(secured(body, &[]).contains("inline:WVNf"));
    }

    #[test]
    fn streams_without_rtp_or_with_other_keying_are_unchanged() {
        let sdes = || Security::Sdes(SmallVec::from_elem(crypto(1), 1));
        for stream in [
            "image 4000 udptl t38",
            "audio 0 RTP/AVP 8",
            "audio 4000 UDP/TLS/RTP/SAVP 8",
        ] {
            let body = format!(
                "v=0\r\no=- 1 1 IN IP4 h\r\ns=-\r\nc=IN IP4 192.0.2.1\r\nt=0 0\r\nm={stream}\r\n"
            );
            for security in [sdes(), Security::Plain] {
                let expected = stream.replace("4000", "10000");
                assert!(secured(&body, &[security]).ends_with(&format!("m={expected}\r\n")));
            }
        }
    }

    #[test]
    fn ipv4_becomes_ipv6_where_our_side_is_ipv6() {
        let body = "v=0\no=- 1 1 IN IP4 192.0.2.1\ns=-\nc=IN IP4 192.0.2.1\nt=0 0\nm=audio 4000 RTP/AVP 0\n";
        let address: IpAddr = "2001:db8::7".parse().expect("literal");
        let anchor = Some(Anchor {
            address,
            ports: &[10_000],
        });
        let got = rewrite(
            body,
            &Rewrite {
                origin: Some(Origin { address, ..ORIGIN }),
                anchor,
                ..Rewrite::default()
            },
        );
        let expected = "v=0\no=- 77 3 IN IP6 2001:db8::7\ns=-\nc=IN IP6 2001:db8::7\nt=0 0\nm=audio 10000 RTP/AVP 0\n";
        assert_eq!(got, Ok(expected.to_owned()));
    }

    /// The stream that has an address has no allowed codec, and the other one can't stay alone.
    #[test]
    fn a_stream_without_an_address_is_refused() {
        let body = "v=0\r\no=- 1 2 IN IP4 h\r\ns=-\r\nt=0 0\r\nm=audio 4000 RTP/AVP 18\r\nc=IN IP4 192.0.2.1\r\n\
                    m=video 4002 RTP/AVP 31\r\n";
        let session = Session::parse(body.as_bytes()).expect("one stream has an address");
        let written = session
            .rewritten(&Rewrite::default())
            .expect("nothing can fail");
        assert!(String::from_utf8_lossy(&written).ends_with("m=video 0 RTP/AVP 31\r\n"));
    }

    #[test]
    fn a_refused_stream_stays_refused() {
        let body = "v=0\no=- 1 1 IN IP4 h\ns=-\nc=IN IP4 192.0.2.1\nt=0 0\nm=video 0 RTP/AVP 31\nm=audio 4000 RTP/AVP 0\n";
        let got = rewrite(body, &anchored(&[10_000, 10_002])).expect("ports enough");
        assert!(
            got.contains("m=video 0 RTP/AVP 31\nm=audio 10002 RTP/AVP 0\n"),
            "{got}"
        );
    }

    #[test]
    fn fr38_direct_media_leaves_every_address() {
        let body = "v=0\r\no=alice 1 1 IN IP4 10.0.0.5\r\ns=-\r\nc=IN IP4 10.0.0.5\r\nt=0 0\r\n\
            m=audio 4000 RTP/AVP 8\r\na=rtcp-mux\r\na=candidate:1 1 UDP 1 10.0.0.5 4000 typ host\r\n";
        assert_eq!(rewrite(body, &Rewrite::default()), Ok(body.to_owned()));
        // Control: when anchored, the SDP has none of the peer's addresses.
        assert!(
            !rewrite(body, &anchored(&[10_000]))
                .expect("ports enough")
                .contains("10.0.0.5")
        );
    }

    fn codecs(rewriting: Codecs<'_>, formats: &str) -> Result<String, RewriteError> {
        let body = format!(
            "v=0\no=- 1 1 IN IP4 h\ns=-\nc=IN IP4 192.0.2.1\nt=0 0\nm=audio 4000 RTP/AVP {formats}\n\
             a=rtpmap:8 PCMA/8000\na=rtpmap:96 opus/48000/2\na=fmtp:96 useinbandfec=1\n\
             a=rtpmap:101 telephone-event/8000\na=fmtp:101 0-16\na=rtcp-fb:* nack\na=maxptime:40\n"
        );
        let got = rewrite(
            &body,
            &Rewrite {
                codecs: rewriting,
                ..Rewrite::default()
            },
        )?;
        Ok(got
            .split_once("m=audio 4000 RTP/AVP ")
            .expect("stream")
            .1
            .to_owned())
    }

    #[test]
    fn codecs_are_filtered_and_ordered_by_preference_and_dtmf_goes_with_them() {
        let list = CodecList::new(["PCMA", "PCMU", "G729"]);
        assert_eq!(
            codecs(Codecs::Prefer(&list), "96 0 101 8"),
            Ok("8 0 101\na=rtpmap:8 PCMA/8000\na=rtpmap:101 telephone-event/8000\na=fmtp:101 0-16\n\
                a=rtcp-fb:* nack\na=maxptime:40\n"
                .to_owned())
        );
        let opus = CodecList::new(["opus"]);
        assert_eq!(
            codecs(Codecs::Prefer(&opus), "96 0 101 8"),
            Ok("96 101\na=rtpmap:96 opus/48000/2\na=fmtp:96 useinbandfec=1\na=rtpmap:101 telephone-event/8000\n\
                a=fmtp:101 0-16\na=rtcp-fb:* nack\na=maxptime:40\n"
                .to_owned())
        );
    }

    #[test]
    fn telephone_event_is_added_to_audio_that_lacks_it() {
        let body = "v=0\r\no=- 1 1 IN IP4 h\r\ns=-\r\nc=IN IP4 192.0.2.1\r\nt=0 0\r\n\
                    m=audio 4000 RTP/AVP 8 0\r\na=ptime:20\r\nm=audio 4002 RTP/AVP 8 97\r\n\
                    a=rtpmap:97 telephone-event/8000\r\nm=audio 0 RTP/AVP 8\r\nm=video 4004 RTP/AVP 31\r\n";
        let events = |events| {
            rewrite(
                body,
                &Rewrite {
                    events,
                    ..Rewrite::default()
                },
            )
            .expect("speech")
        };
        let expected = body.replace(
            "8 0\r\na=ptime:20\r\n",
            "8 0 101\r\na=ptime:20\r\n\
                    a=rtpmap:101 telephone-event/8000\r\na=fmtp:101 0-15\r\n",
        );
        assert_eq!(
            (events(Some((101, 8_000))), events(None)),
            (expected, body.to_owned())
        );
    }

    #[test]
    fn fl14_no_common_codec_is_an_error_even_if_dtmf_is_common() {
        let list = CodecList::new(["G729"]);
        assert_eq!(
            codecs(Codecs::Prefer(&list), "96 0 101 8"),
            Err(RewriteError::NoCommonCodec)
        );
        assert!(codecs(Codecs::Prefer(&list), "96 18").is_ok());
    }

    #[test]
    fn a_new_offer_can_be_cut_down_to_what_was_negotiated() {
        let got = codecs(Codecs::Only(&[0, 101]), "96 0 101 8").expect("PCMU stays");
        assert!(got.starts_with("0 101\na=rtpmap:101"), "{got}");
    }

    proptest! {
        /// Any SDP that parses can be anchored; the result parses and contains none of the peer's addresses.
        #[test]
        fn an_anchored_description_is_valid_and_only_ours(
            tail in prop::collection::vec("[bka]=(rtpmap:8 PCMA/8000|rtcp:9 IN IP4 10.9.9.9|ice-x:1|[!-~]{1,9})", 0..8),
            ports in prop::collection::vec(1..32_000_u16, 1..4),
        ) {
            let mut body = "v=0\r\no=- 1 1 IN IP4 10.9.9.9\r\ns=-\r\nc=IN IP4 10.9.9.9\r\nt=0 0\r\n".to_owned();
            for port in &ports {
                body.push_str(&format!("m=audio {port} RTP/AVP 8 0\r\n"));
                for line in &tail {
                    body.push_str(&format!("{line}\r\n"));
                }
            }
            if let Ok(session) = Session::parse(body.as_bytes()) {
                let ours: Vec<u16> = (0..ports.len() as u16).map(|i| 40_000 + i * 2).collect();
                let out = session.anchored(&Anchor { address: OURS, ports: &ours }, ORIGIN).expect("ports enough");
                let again = Session::parse(&out).expect("valid again");
                prop_assert_eq!(again.media().len(), ports.len());
                for (media, port) in again.media().iter().zip(ours) {
                    let endpoint = media.endpoint().expect("address");
                    prop_assert_eq!(endpoint.rtp, (OURS, port).into());
                    prop_assert_eq!(endpoint.rtcp, (OURS, port + 1).into());
                }
                prop_assert!(!String::from_utf8_lossy(&out).contains("10.9.9.9"));
            }
        }
    }
}
