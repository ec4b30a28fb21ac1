//! Encoding.

use audio_codec::Encoder as _;
use audio_codec::g722::G722Encoder;
use env::{AudioCodec, Law};
use opus_rs::{Application, OpusEncoder};

use crate::g711::encode;
use crate::rate::Rate;

/// Encodes one mono stream.
pub struct Encoder {
    rate: Rate,
    state: State,
}

enum State {
    G711(Law),
    G722(Box<G722Encoder>),
    Opus(Option<Box<OpusEncoder>>),
}

impl Encoder {
    /// `rate` is one that [`Rate::of`] gives for the codec.
    pub fn new(codec: AudioCodec, rate: Rate) -> Encoder {
        let state = match (codec.law(), codec) {
            (Some(law), _) => State::G711(law),
            (None, AudioCodec::G722) => State::G722(Box::default()),
            (None, _) => State::Opus(opus(rate, 1, if rate == Rate::Wide { 28_000 } else { 20_000 })),
        };
        Encoder { rate, state }
    }

    /// The rate of the samples that it takes.
    pub const fn rate(&self) -> Rate {
        self.rate
    }

    /// Appends the payload for one packet's samples: for Opus, those of 10, 20, 40 or 60 ms.
    pub fn encode(&mut self, samples: &[i16], out: &mut Vec<u8>) {
        match &mut self.state {
            State::G711(law) => out.extend(samples.iter().map(|sample| encode(*law, *sample))),
            State::G722(encoder) => out.extend(encoder.encode(samples)),
            State::Opus(encoder) => encode_opus(encoder, samples, samples.len(), out),
        }
    }
}

impl std::fmt::Debug for Encoder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Encoder").field("rate", &self.rate).finish_non_exhaustive()
    }
}

/// Encodes two channels of 8 kHz as one Opus stream, for files.
pub struct StereoOpus(Option<Box<OpusEncoder>>);

impl StereoOpus {
    /// The packet for 20 ms of interleaved samples.
    pub fn encode(&mut self, samples: &[i16; 320]) -> Vec<u8> {
        let mut packet = Vec::new();
        encode_opus(&mut self.0, samples, 160, &mut packet);
        packet
    }
}

impl Default for StereoOpus {
    fn default() -> StereoOpus {
        let mut encoder = OpusEncoder::new(8_000, 2, Application::RestrictedLowDelay).ok().map(Box::new);
        encoder.iter_mut().for_each(|it| (it.bitrate_bps, it.complexity) = (40_000, COMPLEXITY));
        StereoOpus(encoder)
    }
}

fn opus(rate: Rate, channels: usize, bits_per_s: i32) -> Option<Box<OpusEncoder>> {
    let mut encoder = Box::new(OpusEncoder::new(rate.hertz(), channels, Application::Voip).ok()?);
    (encoder.bitrate_bps, encoder.complexity) = (bits_per_s, COMPLEXITY);
    Some(encoder)
}

fn encode_opus(encoder: &mut Option<Box<OpusEncoder>>, samples: &[i16], frame: usize, out: &mut Vec<u8>) {
    let mut packet = [0; OPUS_PACKET_MAX];
    let length = encoder.as_mut().and_then(|it| it.encode_i16(samples, frame, &mut packet).ok());
    out.extend(packet.iter().take(length.unwrap_or(0)));
}

/// Of 0 to 10. Above 3, the encoder's CPU doubles for little gain in speech at these bit rates.
const COMPLEXITY: i32 = 3;
/// With RTP and SRTP it fits any MTU.
const OPUS_PACKET_MAX: usize = 480;
