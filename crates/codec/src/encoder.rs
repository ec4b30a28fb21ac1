//! Encoding.

use std::panic::{AssertUnwindSafe, catch_unwind};

use audio_codec::Encoder as _;
use audio_codec::g722::G722Encoder;
use env::{AudioCodec, Law, OpusParameters};
use opus_rs::{Application, OpusEncoder};

use crate::g711::encode;
use crate::rate::Rate;

/// Encodes one mono stream.
pub struct Encoder {
    rate: Rate,
    state: State,
    /// The number of samples in the last packet.
    last_length: Option<usize>,
}

enum State {
    G711(Law),
    G722(Box<G722Encoder>),
    /// The encoder is absent after a failure, until the next packet.
    Opus(Option<Box<OpusEncoder>>, OpusParameters),
}

impl Encoder {
    /// `rate` is one that [`Rate::of`] gives for the codec.
    pub fn new(codec: AudioCodec, rate: Rate) -> Encoder {
        Encoder::with_parameters(codec, rate, OpusParameters::default())
    }

    /// An encoder that keeps to a peer's parameters for Opus.
    pub fn with_parameters(codec: AudioCodec, rate: Rate, parameters: OpusParameters) -> Encoder {
        let state = match (codec.law(), codec) {
            (Some(law), _) => State::G711(law),
            (None, AudioCodec::G722) => State::G722(Box::default()),
            (None, _) => State::Opus(None, parameters),
        };
        Encoder {
            rate,
            state,
            last_length: None,
        }
    }

    /// The rate of the samples that it takes.
    pub const fn rate(&self) -> Rate {
        self.rate
    }

    /// Appends the payload for one packet's samples: for Opus, those of 10, 20, 40 or 60 ms.
    pub fn encode(&mut self, samples: &[i16], out: &mut Vec<u8>) {
        let last_length = self.last_length.replace(samples.len());
        match &mut self.state {
            State::G711(law) => out.extend(samples.iter().map(|sample| encode(*law, *sample))),
            State::G722(encoder) => out.extend(encoder.encode(samples)),
            State::Opus(encoder, parameters) => {
                // After a change of the packet time, the library encodes only noise. A new encoder begins with
                // silence, which brings the peer's decoder to its state.
                let silence;
                let mut samples = samples;
                if last_length.is_some_and(|length| length != samples.len()) {
                    *encoder = None;
                    silence = vec![0; samples.len()];
                    samples = &silence;
                }
                if encoder.is_none() {
                    *encoder = new_opus_encoder(self.rate, *parameters);
                }
                // Peers choose the parameters. A panic of the library must cost one packet, and not the thread's other calls.
                let result = catch_unwind(AssertUnwindSafe(|| {
                    encode_opus(encoder, samples, samples.len(), out)
                }));
                if result.is_err() {
                    *encoder = None;
                }
            }
        }
    }
}

impl std::fmt::Debug for Encoder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Encoder")
            .field("rate", &self.rate)
            .finish_non_exhaustive()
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
        let mut encoder = OpusEncoder::new(8_000, 2, Application::RestrictedLowDelay)
            .ok()
            .map(Box::new);
        if let Some(opus) = &mut encoder {
            opus.bitrate_bps = 40_000;
            opus.complexity = COMPLEXITY;
        }
        StereoOpus(encoder)
    }
}

fn new_opus_encoder(rate: Rate, parameters: OpusParameters) -> Option<Box<OpusEncoder>> {
    let usual = if rate == Rate::Wide { 28_000 } else { 20_000 };
    let limit = parameters
        .bits_per_s_max
        .and_then(|limit| i32::try_from(limit).ok())
        .unwrap_or(i32::MAX);
    let mut encoder = Box::new(OpusEncoder::new(rate.hertz(), 1, Application::Voip).ok()?);
    encoder.complexity = COMPLEXITY;
    // At a constant rate, the library turns a frame that does not fit into loud noise. So it needs room, and has no FEC.
    encoder.use_cbr = parameters.wants_cbr && limit >= CBR_BITS_PER_S_MIN;
    // A constant rate has whole octets in 10 ms. A variable one can exceed its target by a tenth.
    let target_max = if encoder.use_cbr {
        limit / 800 * 800
    } else {
        limit / 10 * 9
    };
    encoder.bitrate_bps = usual.min(target_max);
    if parameters.wants_fec && !encoder.use_cbr {
        encoder.use_inband_fec = true;
        encoder.packet_loss_perc = EXPECTED_LOSS_PERCENT;
    }
    Some(encoder)
}

fn encode_opus(
    encoder: &mut Option<Box<OpusEncoder>>,
    samples: &[i16],
    frame: usize,
    out: &mut Vec<u8>,
) {
    let mut packet = [0; OPUS_PACKET_MAX];
    let length = encoder
        .as_mut()
        .and_then(|opus| opus.encode_i16(samples, frame, &mut packet).ok());
    out.extend(packet.iter().take(length.unwrap_or(0)));
}

/// Of 0 to 10. Above 3, the encoder's CPU doubles for little gain in speech at these bit rates.
const COMPLEXITY: i32 = 3;
const CBR_BITS_PER_S_MIN: i32 = 16_000;
/// The encoder adds FEC only if it expects loss. Above 5 %, it would give up audio bandwidth for it.
const EXPECTED_LOSS_PERCENT: i32 = 5;
/// With RTP and SRTP it fits any MTU.
const OPUS_PACKET_MAX: usize = 480;
