//! A media description (RFC 4566 §5.14): one `m=` line and what follows it.

use std::net::{IpAddr, SocketAddr};

use smallvec::SmallVec;

use crate::codec::Codec;
use crate::crypto::Crypto;
use crate::direction::Direction;
use crate::line::{Lines, number, words};
use crate::rtpmap::Rtpmap;
use crate::session::Unsupported;

/// Streams of a description, by the index of their `m=` line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Streams(u32);

impl Streams {
    /// Adds one.
    pub fn insert(&mut self, index: usize) {
        self.0 |= bit(index);
    }

    /// Whether it is among them.
    pub fn contains(self, index: usize) -> bool {
        self.0 & bit(index) != 0
    }

    /// Whether there is none.
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }
}

/// The bit of a stream. `MEDIA_MAX` keeps every parsed index within 32 bits.
fn bit(index: usize) -> u32 {
    u32::try_from(index)
        .ok()
        .and_then(|index| 1u32.checked_shl(index))
        .unwrap_or(0)
}

/// The media type of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum MediaKind {
    /// Audio.
    Audio,
    /// Video.
    Video,
    /// Fax (T.38).
    Image,
    /// Anything else.
    Other,
}

/// The transport protocol of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// RTP in clear (RTP/AVP, RTP/AVPF).
    Rtp,
    /// Secured RTP (RTP/SAVP, RTP/SAVPF), with whatever key exchange.
    Srtp,
    /// T.38 over UDP (udptl).
    Udptl,
    /// Other datagrams (udp).
    Udp,
    /// A transport that is not plain UDP, or is unknown.
    Other,
}

impl Transport {
    /// Whether the formats are RTP payload types.
    pub const fn is_rtp(self) -> bool {
        matches!(self, Transport::Rtp | Transport::Srtp)
    }
}

/// The addresses at which a peer receives media.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Endpoint {
    /// The address for RTP or plain datagrams.
    pub rtp: SocketAddr,
    /// The RTCP address: `a=rtcp` (RFC 3605), else the next port.
    pub rtcp: SocketAddr,
}

/// The value of a `c=` line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Connection {
    /// An address.
    Ip(IpAddr),
    /// A host name, or a network that is not the Internet.
    Name,
}

impl Connection {
    /// Reads the value of a `c=` line (RFC 4566 §5.7).
    pub(crate) fn read(value: &[u8]) -> Option<Connection> {
        let mut words = words(value);
        let network = words.next()?;
        let family = words.next()?;
        let address = words.next()?;
        if words.next().is_some() {
            return None;
        }
        Connection::address(network, family, address)
    }

    /// Parses `<nettype> <addrtype> <connection-address>`.
    pub(crate) fn address(network: &[u8], family: &[u8], address: &[u8]) -> Option<Connection> {
        let host = address.split(|b| *b == b'/').next()?;
        let text = std::str::from_utf8(host).ok()?;
        if !network.eq_ignore_ascii_case(b"IN") {
            return (is_token(network) && is_token(family)).then_some(Connection::Name);
        }
        let is = |name: &[u8]| family.eq_ignore_ascii_case(name);
        match text.parse::<IpAddr>() {
            Ok(ip) if is(if ip.is_ipv4() { b"IP4" } else { b"IP6" }) => Some(Connection::Ip(ip)),
            Err(_) if (is(b"IP4") || is(b"IP6")) && is_name(host) => Some(Connection::Name),
            _ => None,
        }
    }
}

/// Whether these bytes are a `token` (RFC 4566 §9).
fn is_token(word: &[u8]) -> bool {
    !word.is_empty()
        && word
            .iter()
            .all(|b| b.is_ascii_graphic() && !b"\"(),/:;<=>?@[\\]".contains(b))
}

/// Whether these bytes can be a host name.
fn is_name(host: &[u8]) -> bool {
    !host.is_empty()
        && host
            .iter()
            .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'.' | b'_'))
}

/// One `m=` line with the attributes of its section; session-level values are filled in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Media<'a> {
    pub(crate) kind: MediaKind,
    pub(crate) port: u16,
    pub(crate) transport: Transport,
    pub(crate) protocol: &'a [u8],
    pub(crate) formats: &'a [u8],
    /// The `m=` line as it stands.
    pub(crate) line: &'a [u8],
    pub(crate) section: &'a [u8],
    /// The formats that are numbers, if it is RTP.
    pub(crate) payloads: SmallVec<[u8; 16]>,
    /// Its `a=rtpmap` lines, if it is RTP.
    pub(crate) rtpmaps: SmallVec<[Rtpmap; 6]>,
    pub(crate) connection: Option<Connection>,
    pub(crate) direction: Direction,
    pub(crate) rtcp: Option<(u16, Option<IpAddr>)>,
    pub(crate) ptime_ms: Option<u16>,
    /// Whether it has an `a=crypto` line, usable or not.
    pub(crate) has_crypto: bool,
}

impl<'a> Media<'a> {
    /// Reads the value of an `m=` line. A refused stream may lack formats, although RFC 3264 §6 requires one.
    pub(crate) fn read(value: &'a [u8]) -> Option<Media<'a>> {
        let mut fields = words(value);
        let kind = fields.next()?;
        let port = fields.next()?;
        let protocol = fields.next()?;
        let mut ports = port.splitn(2, |b| *b == b'/');
        let port = number::<u16>(ports.next()?)?;
        if let Some(count) = ports.next() {
            number::<u16>(count)?;
        }
        let formats = match fields.next() {
            Some(first) => value.get(offset(value, first)?..)?,
            None if port == 0 => b"",
            None => return None,
        };
        let is = |name: &[u8]| protocol.eq_ignore_ascii_case(name);
        let transport = match protocol {
            _ if is(b"RTP/AVP") || is(b"RTP/AVPF") => Transport::Rtp,
            _ if is(b"RTP/SAVP") || is(b"RTP/SAVPF") => Transport::Srtp,
            _ if is(b"UDP/TLS/RTP/SAVP") || is(b"UDP/TLS/RTP/SAVPF") => Transport::Srtp,
            _ if is(b"udptl") => Transport::Udptl,
            _ if is(b"udp") => Transport::Udp,
            _ => Transport::Other,
        };
        let rtp_formats = if transport.is_rtp() { formats } else { &[] };
        Some(Media {
            kind: match kind {
                b"audio" => MediaKind::Audio,
                b"video" => MediaKind::Video,
                b"image" => MediaKind::Image,
                _ => MediaKind::Other,
            },
            port,
            transport,
            protocol,
            formats,
            line: &[],
            section: &[],
            payloads: words(rtp_formats).filter_map(number::<u8>).collect(),
            rtpmaps: SmallVec::new(),
            connection: None,
            direction: Direction::SendRecv,
            rtcp: None,
            ptime_ms: None,
            has_crypto: false,
        })
    }

    /// The media type.
    pub fn kind(&self) -> MediaKind {
        self.kind
    }

    /// The transport protocol.
    pub fn transport(&self) -> Transport {
        self.transport
    }

    /// Whether it is secured under keys in the description (RFC 4568): RTP/SAVP, and not DTLS.
    pub fn is_sdes(&self) -> bool {
        self.protocol.eq_ignore_ascii_case(b"RTP/SAVP")
            || self.protocol.eq_ignore_ascii_case(b"RTP/SAVPF")
    }

    /// Whether it is RTP/AVP with a key that we can use: SRTP if the other side sends a key too, else RTP (RFC 8643).
    pub fn is_opportunistic(&self) -> bool {
        self.transport == Transport::Rtp && self.cryptos().next().is_some()
    }

    /// Whether it asks for SRTP with keys in the description, under either profile.
    pub fn has_keys(&self) -> bool {
        self.is_sdes() || self.is_opportunistic()
    }

    /// The author's keys that we can use, in the author's order of preference.
    pub fn cryptos(&self) -> impl Iterator<Item = Crypto> + use<'a> {
        let applies = self.has_crypto && (self.is_sdes() || self.transport == Transport::Rtp);
        let section = if applies { self.section } else { &[] };
        Lines::of(section)
            .map_while(Result::ok)
            .filter_map(|line| match line.attribute()? {
                (b"crypto", Some(value)) => Crypto::read(value),
                _ => None,
            })
    }

    /// The port as written; 0 means that the stream is refused or over (RFC 3264 §5.1, §6).
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Whether the stream exists: its port is not 0.
    pub fn is_active(&self) -> bool {
        self.port != 0
    }

    /// Milliseconds of media per packet, if given.
    pub fn ptime_ms(&self) -> Option<u16> {
        self.ptime_ms
    }

    /// The media direction. An unspecified address (`0.0.0.0`) means that the author does not receive: the hold of
    /// RFC 2543, which RFC 3264 §8.4 still requires us to understand.
    pub fn direction(&self) -> Direction {
        match self.connection {
            Some(Connection::Ip(ip)) if ip.is_unspecified() => {
                Direction::new(self.direction.sends(), false)
            }
            _ => self.direction,
        }
    }

    /// The author's media addresses; `None` if the stream is refused, held by an unspecified address, or has no IP
    /// address.
    pub fn endpoint(&self) -> Option<Endpoint> {
        let Some(Connection::Ip(ip)) = self.connection else {
            return None;
        };
        if !self.is_active() || ip.is_unspecified() {
            return None;
        }
        let (port, address) = self.rtcp.unwrap_or((self.port.wrapping_add(1), None));
        Some(Endpoint {
            rtp: SocketAddr::new(ip, self.port),
            rtcp: SocketAddr::new(address.unwrap_or(ip), port),
        })
    }

    /// The author's media addresses if `c=` has a host name, with `address` in place of the name.
    pub fn named_endpoint(&self, address: std::net::IpAddr) -> Option<Endpoint> {
        let rtcp = self
            .rtcp
            .map_or(self.port.wrapping_add(1), |(port, _)| port);
        let endpoint = Endpoint {
            rtp: SocketAddr::new(address, self.port),
            rtcp: SocketAddr::new(address, rtcp),
        };
        (self.is_active() && matches!(self.connection, Some(Connection::Name))).then_some(endpoint)
    }

    /// Whether its address is unspecified: the hold of RFC 2543.
    pub(crate) fn is_unaddressed(&self) -> bool {
        matches!(self.connection, Some(Connection::Ip(ip)) if ip.is_unspecified())
    }

    /// Whether a relay can carry it.
    ///
    /// # Errors
    /// The stream has no address or a multicast address, or does not use datagrams.
    pub fn check_relayable(&self) -> Result<(), Unsupported> {
        match (self.is_active(), self.connection, self.transport) {
            (false, ..) => Ok(()),
            (_, _, Transport::Other) => Err(Unsupported::Transport),
            (_, Some(Connection::Ip(ip)), _) if ip.is_multicast() => Err(Unsupported::Multicast),
            (_, Some(_), _) => Ok(()),
            (_, None, _) => Err(Unsupported::NoAddress),
        }
    }

    /// The RTP payload types in the author's order of preference; none for other transports.
    pub fn payloads(&self) -> impl Iterator<Item = u8> {
        self.payloads.iter().copied()
    }

    /// The codecs in the author's order of preference. A dynamic payload type without `a=rtpmap` has the
    /// empty name.
    pub fn codecs(&self) -> impl Iterator<Item = Codec<'a>> {
        self.payloads().map(|payload| {
            match self.rtpmaps.iter().find(|rtpmap| rtpmap.payload == payload) {
                Some(rtpmap) => rtpmap.codec(self.section),
                None => Codec::unnamed(payload),
            }
        })
    }

    /// The parameters in a payload type's `a=fmtp` line (RFC 4566 §6).
    pub fn format_parameters(&self, payload: u8) -> Option<&'a str> {
        Lines::of(self.section)
            .map_while(Result::ok)
            .find_map(|line| {
                let (b"fmtp", Some(value)) = line.attribute()? else {
                    return None;
                };
                let (format, parameters) = std::str::from_utf8(value)
                    .ok()?
                    .trim_start()
                    .split_once([' ', '\t'])?;
                (format.parse() == Ok(payload)).then_some(parameters)
            })
    }

    /// The payload type of telephone-event (RFC 4733); of several, the one at 8 kHz.
    pub fn events(&self) -> Option<u8> {
        self.rtpmaps
            .iter()
            .map(|rtpmap| rtpmap.codec(self.section))
            .filter(|codec| codec.is_telephone_event() && self.payloads.contains(&codec.payload))
            .min_by_key(|codec| codec.clock_rate != 8_000)
            .map(|codec| codec.payload)
    }

    /// The first codec that carries audio or video: the one in use, if this is an answer.
    pub fn codec(&self) -> Option<Codec<'a>> {
        self.codecs().find(Codec::is_primary)
    }
}

/// The offset of the subslice `part` in `whole`.
pub(crate) fn offset(whole: &[u8], part: &[u8]) -> Option<usize> {
    (part.as_ptr() as usize).checked_sub(whole.as_ptr() as usize)
}
