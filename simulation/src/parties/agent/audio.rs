//! The media of one dialog: offers and answers (RFC 3264), and RTP or SRTP packets.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use env::{AudioCodec, Datagrams, Outgoing, SrtpKey, SrtpSuite};
use media::{GROWTH_MAX, Receiver, Sender, read_rtp};

use super::formats::{self, Format};
use super::link::datagrams;
use super::message::Message;

/// One media stream.
pub struct Audio {
    /// The media of its next offer or answer.
    pub profile: Profile,
    local: SocketAddr,
    pub(super) socket: Option<Arc<dyn Datagrams>>,
    /// The socket for RTCP.
    pub(super) control: Option<Arc<dyn Datagrams>>,
    /// The SRTCP packets that it has received, by their key, and their SSRC and index.
    reports: BTreeMap<(String, Vec<u8>), Vec<u8>>,
    version: u32,
    /// Each payload type that it has described. They keep their meaning (RFC 3264 §8.3.2).
    payload_types: BTreeMap<u8, Format>,
    /// The formats of its last description, which may be an offer without an answer.
    described: Vec<(u8, Format)>,
    /// Its formats in the last completed offer and answer.
    agreed: Vec<(u8, Format)>,
    remote: Option<RemoteStream>,
    sequence: u16,
    /// Added to each sequence number that it sends.
    pub first_sequence: u16,
    sender: Option<Sender>,
    /// With the `inline` value that it was made of.
    receiver: Option<(String, Receiver)>,
}

/// The media that an agent offers and accepts.
#[derive(Clone, Debug, Default)]
pub struct Profile {
    /// Its codecs. With none, it offers G.711 and accepts the first format of any offer.
    pub codecs: Vec<AudioCodec>,
    /// Whether it lacks telephone events.
    pub lacks_events: bool,
    /// Whether it offers SRTP.
    pub offers_srtp: bool,
    /// Whether it has the other side on hold.
    pub is_holding: bool,
    /// Whether every third of its streams has unregistered codec names.
    pub varies_names: bool,
    /// Whether it has a port for RTCP.
    pub has_rtcp: bool,
}

/// An RTP packet that was received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Packet {
    /// The source address.
    pub source: SocketAddr,
    /// Its payload type.
    pub format: u8,
    /// Its synchronisation source.
    pub ssrc: u32,
    /// Its sequence number.
    pub sequence: u16,
    /// Its timestamp.
    pub timestamp: u32,
    /// Its payload, decrypted.
    pub payload: Vec<u8>,
}

/// The other side's last description.
struct RemoteStream {
    address: SocketAddr,
    formats: Vec<(u8, Format)>,
    receives: bool,
}

impl Audio {
    pub(super) fn new(
        local: SocketAddr,
        socket: Option<Arc<dyn Datagrams>>,
        profile: Profile,
    ) -> Audio {
        Audio {
            profile,
            local,
            socket,
            control: None,
            reports: BTreeMap::new(),
            version: 0,
            payload_types: BTreeMap::new(),
            described: Vec::new(),
            agreed: Vec::new(),
            remote: None,
            sequence: 0,
            first_sequence: 0,
            sender: None,
            receiver: None,
        }
    }

    /// Its own address.
    pub fn local(&self) -> SocketAddr {
        self.local
    }

    /// The address that it sends to.
    pub fn destination(&self) -> Option<SocketAddr> {
        self.remote.as_ref().map(|remote| remote.address)
    }

    /// The next version of its session description, with these media lines. `PORT` stands for its port.
    pub fn session(&mut self, media: &str) -> String {
        self.version += 1;
        self.described = formats::read(media);
        let local = self.local();
        let address = format!(
            "IN {} {}",
            if local.is_ipv4() { "IP4" } else { "IP6" },
            local.ip()
        );
        let mut sdp = format!(
            "v=0\r\no=- 1 {} {address}\r\ns=-\r\nc={address}\r\nt=0 0\r\n",
            self.version
        );
        for line in media.lines() {
            sdp += &line.replace("PORT", &local.port().to_string());
            sdp += "\r\n";
        }
        sdp
    }

    /// A description with these payload types, such as `8 101`.
    pub fn describe(&mut self, payload_types: &str) -> String {
        let lines = self.lines(
            &formats::read(&format!("m=audio 0 RTP/AVP {payload_types}")),
            "1",
        );
        self.session(&lines)
    }

    /// An offer of its profile.
    pub fn offer(&mut self) -> String {
        if self.profile.offers_srtp {
            self.secure();
        }
        let codecs = match self.profile.codecs.as_slice() {
            [] => &[AudioCodec::Pcma, AudioCodec::Pcmu],
            codecs => codecs,
        };
        let mut wanted: Vec<Format> = codecs.iter().copied().map(Format::Codec).collect();
        for events in codecs
            .iter()
            .map(|codec| Format::Events(codec.clock_rate()))
        {
            if !self.profile.lacks_events && !wanted.contains(&events) {
                wanted.push(events);
            }
        }
        let formats: Vec<_> = wanted
            .into_iter()
            .map(|format| (self.payload_type(format), format))
            .collect();
        let lines = self.lines(&formats, "1") + direction(true, !self.profile.is_holding);
        self.session(&lines)
    }

    /// The same with SRTP.
    pub fn offer_srtp(&mut self) -> String {
        self.secure();
        self.offer()
    }

    /// Whether an offer has a format that it accepts.
    pub fn accepts(&self, offer: &Message) -> bool {
        !self.select(offer).is_empty()
    }

    /// Accepts one codec of an offer and its telephone events, or T.38 as it is offered (RFC 3264 §6).
    pub fn answer(&mut self, offer: &Message) -> String {
        if offer.formats().ends_with("t38") {
            let options: Vec<&str> = offer
                .body()
                .lines()
                .filter(|line| line.starts_with("a=T38"))
                .collect();
            return self.session(&format!("m=image PORT udptl t38\n{}", options.join("\n")));
        }
        let tag = crypto(offer).map(|(tag, _)| tag);
        if tag.is_some() {
            self.secure();
        }
        let receives = allows(offer, "a=recvonly") && !self.profile.is_holding;
        let lines = self.lines(&self.select(offer), tag.unwrap_or("1"))
            + direction(allows(offer, "a=sendonly"), receives);
        self.session(&lines)
    }

    /// Takes the other side's address, formats and key from a message with SDP.
    pub fn learn(&mut self, message: &Message) {
        let Some(address) = message.media_address() else {
            return;
        };
        let receives = address.port() != 0 && allows(message, "a=sendonly");
        self.remote = Some(RemoteStream {
            address,
            formats: formats::read(message.body()),
            receives,
        });
        self.agreed.clone_from(&self.described);
        if let Some((_, inline)) = crypto(message)
            && self
                .receiver
                .as_ref()
                .is_none_or(|(known, _)| known != inline)
            && let Some(key) = BASE64
                .decode(inline)
                .ok()
                .and_then(|key| SrtpKey::new(SrtpSuite::AesCm80, &key))
        {
            self.receiver = Some((inline.to_owned(), Receiver::new(key, Vec::new())));
        }
    }

    /// Whether the other side wants to receive.
    pub fn may_send(&self) -> bool {
        self.remote.as_ref().is_some_and(|remote| remote.receives)
    }

    /// The formats that both sides have, with the payload types and in the order of the other side.
    pub fn common_formats(&self) -> impl Iterator<Item = (u8, Format)> {
        let remote = self
            .remote
            .iter()
            .flat_map(|remote| remote.formats.iter().copied());
        remote.filter(|(_, format)| self.agreed.iter().any(|(_, own)| own == format))
    }

    /// The format of a received payload type, if it has offered or agreed to receive that.
    pub fn received_format(&self, payload_type: u8) -> Option<Format> {
        self.described
            .iter()
            .chain(&self.agreed)
            .find(|own| own.0 == payload_type)
            .map(|own| own.1)
    }

    /// Sends 20 ms in the other side's first format, unless `format` names another. An event's packets have its `start`.
    /// Returns the sequence number.
    pub fn send(&mut self, format: Option<u8>, payload: &[u8], start: Option<u16>) -> u16 {
        let first = self
            .remote
            .as_ref()
            .and_then(|remote| Some(remote.formats.first()?.0));
        let timestamp = u32::from(start.unwrap_or(self.sequence + 1)) * 160;
        self.send_packet(format.or(first).unwrap_or_default(), timestamp, payload);
        self.sequence
    }

    /// Leaves out the next packet, as if the network had lost it.
    pub fn skip_packet(&mut self) {
        self.sequence = self.sequence.wrapping_add(1);
    }

    /// Sends one packet. The highest bit of `payload_type` is the marker.
    pub fn send_packet(&mut self, payload_type: u8, timestamp: u32, payload: &[u8]) {
        let to = self.destination().expect("the other side has sent SDP");
        self.sequence = self.sequence.wrapping_add(1);
        let mut packet = Vec::with_capacity(12 + payload.len() + GROWTH_MAX);
        packet.extend([0x80, payload_type]);
        packet.extend(
            self.sequence
                .wrapping_add(self.first_sequence)
                .to_be_bytes(),
        );
        packet.extend(timestamp.to_be_bytes());
        packet.extend(u32::from(self.local().port()).to_be_bytes());
        packet.extend(payload);
        if let Some(sender) = &mut self.sender {
            let Some(header) = read_rtp(&packet) else {
                return;
            };
            let length = packet.len();
            packet.resize(length + GROWTH_MAX, 0);
            let length = sender
                .seal_rtp(&mut packet, length, &header)
                .expect("it can be protected");
            packet.truncate(length);
            // A telephone has no successor, for which it would record its rollovers.
            if let Some(mark) = sender.poll_wanted() {
                sender.recorded(mark);
            }
        }
        self.socket().send(&[Outgoing {
            to,
            bytes: packet.into(),
        }]);
    }

    /// The packets that have arrived since the last call. Those that fail SRTP's check are left out.
    pub fn receive(&mut self) -> Vec<Packet> {
        let datagrams = datagrams(self.socket());
        datagrams
            .into_iter()
            .filter_map(|(source, bytes)| self.open(source, bytes))
            .collect()
    }

    /// Sends a sender report with this NTP timestamp, and a CNAME (RFC 3550 §6.1, §6.4.1, §6.5).
    pub(crate) fn send_report(&mut self, timestamp: u64) {
        let remote = self.destination().filter(|to| to.port() != 0);
        let Some((socket, to)) = self.control.as_ref().zip(remote) else {
            return;
        };
        let ssrc = &u32::from(self.local.port()).to_be_bytes()[..];
        let report = [&[0x80, 200, 0, 6], ssrc, &timestamp.to_be_bytes(), &[0; 12]].concat();
        let name = [&[0x81, 202, 0, 2], ssrc, &[1, 1, b'a', 0]].concat();
        let mut packet = [report, name, vec![0; GROWTH_MAX]].concat();
        let seal = |sender: &mut Sender| sender.seal_rtcp(&mut packet, 40);
        let length = self.sender.as_mut().map_or(Ok(40), seal);
        packet.truncate(length.expect("it can be protected"));
        let to = SocketAddr::new(to.ip(), to.port().wrapping_add(1));
        let bytes = packet.into();
        socket.send(&[Outgoing { to, bytes }]);
    }

    /// Takes the RTCP that has arrived. Gives whether one differs from an earlier one with its index (RFC 3711 §9.1).
    pub(crate) fn receives_reused_index(&mut self) -> bool {
        for (_, bytes) in self.control.iter().flat_map(|socket| datagrams(&**socket)) {
            // A new receiver has no replay window, so it only checks the tag, which follows the index.
            if let Some((inline, receiver)) = &self.receiver
                && Receiver::new(*receiver.key(), Vec::new())
                    .open_rtcp(&mut bytes.clone())
                    .is_ok()
            {
                let index = [&bytes[4..8], &bytes[bytes.len() - 14..][..4]].concat();
                let earlier = self.reports.insert((inline.clone(), index), bytes.clone());
                if earlier.is_some_and(|earlier| earlier != bytes) {
                    return true;
                }
            }
        }
        false
    }

    fn socket(&self) -> &dyn Datagrams {
        self.socket.as_deref().expect("its media port is bound")
    }

    fn open(&mut self, source: SocketAddr, mut bytes: Vec<u8>) -> Option<Packet> {
        if let Some((_, receiver)) = &mut self.receiver {
            let header = read_rtp(&bytes)?;
            let (length, _) = receiver.open_rtp(&mut bytes, &header).ok()?;
            bytes.truncate(length);
        } else if self.sender.is_some() && self.remote.is_none() {
            // It has offered SRTP, and the answer with the key is still to come.
            return None;
        }
        let (header, payload) = bytes.split_first_chunk::<12>()?;
        Some(Packet {
            source,
            format: header[1] & 0x7f,
            sequence: u16::from_be_bytes(*header[2..].first_chunk()?),
            timestamp: u32::from_be_bytes(*header[4..].first_chunk()?),
            ssrc: u32::from_be_bytes(*header[8..].first_chunk()?),
            payload: payload.to_vec(),
        })
    }

    /// The formats of its answer to an offer.
    fn select(&self, offer: &Message) -> Vec<(u8, Format)> {
        let offered = formats::read(offer.body());
        let codecs = &self.profile.codecs;
        let is_accepted = |format| {
            codecs.is_empty() || codecs.iter().any(|codec| Format::Codec(*codec) == format)
        };
        let Some(&codec) = offered.iter().find(|(_, format)| is_accepted(*format)) else {
            return Vec::new();
        };
        let rate = if let Format::Codec(codec) = codec.1 {
            codec.clock_rate()
        } else {
            8_000
        };
        let events = offered
            .iter()
            .find(|(_, format)| *format == Format::Events(rate) && !self.profile.lacks_events);
        [codec].into_iter().chain(events.copied()).collect()
    }

    fn payload_type(&mut self, format: Format) -> u8 {
        let mut known = self
            .agreed
            .iter()
            .copied()
            .chain(self.payload_types.clone());
        if let Some((payload_type, _)) = known.find(|known| known.1 == format) {
            return payload_type;
        }
        let mut candidates = [format.default_type()].into_iter().chain(112..128);
        let free = candidates.find(|candidate| !self.payload_types.contains_key(candidate));
        let free = free.expect("there are more payload types than formats");
        self.payload_types.insert(free, format);
        free
    }

    fn lines(&mut self, formats: &[(u8, Format)], crypto_tag: &str) -> String {
        self.payload_types.extend(formats.iter().copied());
        let protocol = if self.sender.is_some() {
            "RTP/SAVP"
        } else {
            "RTP/AVP"
        };
        let list: Vec<String> = formats
            .iter()
            .map(|(payload_type, _)| payload_type.to_string())
            .collect();
        let mut lines = format!("m=audio PORT {protocol} {}\n", list.join(" "));
        let has_variants = self.profile.varies_names && self.local().port().is_multiple_of(3);
        for (payload_type, format) in formats {
            let encoding = match payload_type {
                96.. => format.encoding(),
                _ if has_variants => format.variant(),
                _ => None,
            };
            if let Some(encoding) = encoding {
                let _ = writeln!(lines, "a=rtpmap:{payload_type} {encoding}");
            }
        }
        if self.sender.is_some() {
            let _ = writeln!(
                lines,
                "a=crypto:{crypto_tag} {SUITE} inline:{}",
                BASE64.encode(self.key())
            );
        }
        lines
    }

    fn secure(&mut self) {
        let key = SrtpKey::new(SrtpSuite::AesCm80, &self.key()).expect("30 octets");
        self.sender.get_or_insert_with(|| Sender::new(key, None));
    }

    fn key(&self) -> Vec<u8> {
        self.local().port().to_be_bytes().repeat(15)
    }
}

/// Whether a description has neither this direction nor `inactive`.
fn allows(message: &Message, direction: &str) -> bool {
    !message
        .body()
        .lines()
        .any(|line| line == direction || line == "a=inactive")
}

const fn direction(sends: bool, receives: bool) -> &'static str {
    match (sends, receives) {
        (true, true) => "",
        (true, false) => "a=sendonly",
        (false, true) => "a=recvonly",
        (false, false) => "a=inactive",
    }
}

/// The tag and the key of a description's `a=crypto` for [`SUITE`].
fn crypto(message: &Message) -> Option<(&str, &str)> {
    let line = message
        .body()
        .lines()
        .find(|line| line.starts_with("a=crypto:") && line.contains(SUITE))?;
    let tag = line.strip_prefix("a=crypto:")?.split(' ').next()?;
    Some((tag, line.split_once("inline:")?.1.split(['|', ' ']).next()?))
}

const SUITE: &str = "AES_CM_128_HMAC_SHA1_80";
