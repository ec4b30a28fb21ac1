//! The audio formats of a stream's two sides, for the work that needs samples: transcoding, playback and attachments.

use crate::playback::Law;
use crate::relay::RelaySide;

/// A codec that the relay can decode and encode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AudioCodec {
    /// G.711 A-law.
    Pcma,
    /// G.711 µ-law.
    Pcmu,
    /// G.722 at 64 kbit/s.
    G722,
    /// Opus (RFC 7587).
    Opus,
}

impl AudioCodec {
    /// All of them, the cheapest first.
    pub const ALL: [AudioCodec; 4] = [
        AudioCodec::Pcma,
        AudioCodec::Pcmu,
        AudioCodec::G722,
        AudioCodec::Opus,
    ];

    /// Its name in SDP.
    pub const fn name(self) -> &'static str {
        match self {
            AudioCodec::Pcma => "PCMA",
            AudioCodec::Pcmu => "PCMU",
            AudioCodec::G722 => "G722",
            AudioCodec::Opus => "opus",
        }
    }

    /// The codec of a name in SDP.
    pub fn from_name(name: &str) -> Option<AudioCodec> {
        AudioCodec::ALL
            .into_iter()
            .find(|codec| codec.name().eq_ignore_ascii_case(name))
    }

    /// Ticks per second of its RTP timestamp (RFC 3551 §4.5.2, RFC 7587 §4.1).
    pub const fn clock_rate(self) -> u32 {
        if matches!(self, AudioCodec::Opus) {
            48_000
        } else {
            8_000
        }
    }

    /// Its law, if it is G.711.
    pub const fn law(self) -> Option<Law> {
        match self {
            AudioCodec::Pcma => Some(Law::A),
            AudioCodec::Pcmu => Some(Law::Mu),
            AudioCodec::G722 | AudioCodec::Opus => None,
        }
    }
}

/// The payload type of telephone events (RFC 4733), and its clock rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EventFormat {
    /// The payload type.
    pub payload: u8,
    /// Ticks per second of an event's duration.
    pub clock_rate: u32,
}

/// A peer's DTMF method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DigitMethod {
    /// As events, which the peer receives in this format.
    Events(EventFormat),
    /// As tones in the audio.
    Tones,
    /// As SIP INFO.
    Info,
}

/// A peer's parameters for the Opus that it receives (RFC 7587 §6.1). The default is that of an SDP without `a=fmtp`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OpusParameters {
    /// `maxaveragebitrate`.
    pub bits_per_s_max: Option<u32>,
    /// Whether `maxplaybackrate` is below 16 kHz.
    pub is_narrowband: bool,
    /// `cbr`.
    pub wants_cbr: bool,
    /// `useinbandfec`.
    pub wants_fec: bool,
}

impl OpusParameters {
    /// Reads the parameters of an `a=fmtp` line. Unknown ones, and values that are out of range, are ignored.
    pub fn parse(text: &str) -> OpusParameters {
        let mut parameters = OpusParameters::default();
        for (name, value) in text.split(';').filter_map(|pair| pair.split_once('=')) {
            let Ok(value) = value.trim().parse::<u32>() else {
                continue;
            };
            match (name.trim().to_ascii_lowercase().as_str(), value) {
                ("maxaveragebitrate", 6_000..=510_000) => parameters.bits_per_s_max = Some(value),
                ("maxplaybackrate", 8_000..16_000) => parameters.is_narrowband = true,
                ("cbr", 1) => parameters.wants_cbr = true,
                ("useinbandfec", 1) => parameters.wants_fec = true,
                // Mono without DTX suits every receiver, so `stereo` and `usedtx` change nothing.
                _ => {}
            }
        }
        parameters
    }
}

/// The formats that one peer sends and receives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AudioFormat {
    /// The codec that it is sent.
    pub codec: AudioCodec,
    /// The payload type with which it receives that codec.
    pub payload: u8,
    /// The duration of the packets that it is sent.
    pub ptime_ms: u16,
    /// Its Opus parameters, if it is sent Opus.
    pub opus: OpusParameters,
    /// The codecs that it may send, by payload type.
    pub received: Vec<(u8, AudioCodec)>,
    /// The events that it may send.
    pub received_events: Vec<EventFormat>,
    /// Its DTMF method.
    pub digits: DigitMethod,
    /// Whether tones that break the limits of ITU-T Q.24 count as digits, too.
    pub is_relaxed: bool,
}

/// The formats of a stream. A side has none before its SDP is known, or if its codec is no [`AudioCodec`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Audio {
    /// The caller's format.
    pub ingress: Option<AudioFormat>,
    /// The callee's format.
    pub egress: Option<AudioFormat>,
    /// Whether each side gets the other's audio in its own format. It is set from the offer on.
    pub is_transcoded: bool,
    /// Whether the audio of the peers and of a bot goes nowhere. During a playback, the other side is sent silence.
    pub is_held: bool,
    /// The seed for the SSRCs of generated streams.
    pub seed: u32,
}

impl Audio {
    /// The format of a side.
    pub const fn of(&self, side: RelaySide) -> Option<&AudioFormat> {
        match side {
            RelaySide::Ingress => self.ingress.as_ref(),
            RelaySide::Egress => self.egress.as_ref(),
        }
    }

    /// Whether transcoding is a table look-up for each octet: the two laws of G.711, with nothing else to convert.
    pub fn is_translated(&self) -> bool {
        if !self.is_transcoded {
            return false;
        }
        let (Some(ingress), Some(egress)) = (&self.ingress, &self.egress) else {
            return false;
        };
        let is_g711 = |format: &AudioFormat| {
            format
                .received
                .iter()
                .all(|(_, codec)| codec.law().is_some())
        };
        let has_same_digits = match (ingress.digits, egress.digits) {
            (DigitMethod::Events(a), DigitMethod::Events(b)) => a.clock_rate == b.clock_rate,
            (a, b) => a == b,
        };
        is_g711(ingress)
            && is_g711(egress)
            && ingress.ptime_ms == egress.ptime_ms
            && has_same_digits
    }

    /// Whether the stream counts in the node's budget for G.722 and Opus.
    pub fn is_costly(&self) -> bool {
        let is_costly = |format: &Option<AudioFormat>| {
            format
                .as_ref()
                .is_some_and(|format| format.codec.law().is_none())
        };
        is_costly(&self.ingress)
            || is_costly(&self.egress)
            || (self.is_transcoded && self.egress.is_none())
    }
}
