//! RTP payload formats in SDP (RFC 3551 §6, RFC 4733 §7.1.1, RFC 7587 §7).

use env::AudioCodec;

/// The media format of a payload type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// A codec that the agent can encode and decode.
    Codec(AudioCodec),
    /// Telephone events with this clock rate.
    Events(u32),
    /// Any other.
    Other,
}

impl Format {
    /// The payload type that the agent prefers for it.
    pub(super) fn default_type(self) -> u8 {
        KNOWN
            .iter()
            .find(|known| known.1 == self)
            .expect("the agent offers only formats that it knows")
            .0
    }

    /// The format that the agent means by a payload type.
    pub(super) fn of_type(payload_type: u8) -> Format {
        KNOWN
            .iter()
            .find(|known| known.0 == payload_type)
            .map_or(Format::Other, |known| known.1)
    }

    /// An unregistered spelling of its encoding, as some devices write it.
    pub(super) fn variant(self) -> Option<&'static str> {
        match self {
            Format::Codec(AudioCodec::Pcmu) => Some("G711u/8000"),
            Format::Codec(AudioCodec::Pcma) => Some("G711A/8000"),
            Format::Codec(AudioCodec::G722) => Some("G.722/8000"),
            _ => None,
        }
    }

    /// Its encoding in `a=rtpmap`.
    pub(super) fn encoding(self) -> Option<&'static str> {
        KNOWN
            .iter()
            .find(|known| known.1 == self)
            .map(|known| known.2)
    }
}

/// The payload types of the first stream of a description, in order.
pub(super) fn read(sdp: &str) -> Vec<(u8, Format)> {
    let line = sdp
        .lines()
        .find(|line| line.starts_with("m="))
        .unwrap_or_default();
    let mut formats = Vec::new();
    for payload_type in line.split(' ').skip(3).filter_map(|word| word.parse().ok()) {
        let start = format!("a=rtpmap:{payload_type} ");
        let format = match sdp.lines().find_map(|line| line.strip_prefix(&start)) {
            Some(name) => KNOWN
                .iter()
                .find(|known| known.2.eq_ignore_ascii_case(name) || known.1.variant() == Some(name))
                .map_or(Format::Other, |known| known.1),
            None => Format::of_type(payload_type),
        };
        formats.push((payload_type, format));
    }
    formats
}

const KNOWN: [(u8, Format, &str); 6] = [
    (0, Format::Codec(AudioCodec::Pcmu), "PCMU/8000"),
    (8, Format::Codec(AudioCodec::Pcma), "PCMA/8000"),
    (9, Format::Codec(AudioCodec::G722), "G722/8000"),
    (111, Format::Codec(AudioCodec::Opus), "opus/48000/2"),
    (101, Format::Events(8_000), "telephone-event/8000"),
    (110, Format::Events(48_000), "telephone-event/48000"),
];
