//! The audio of a transcoded call: a second of a synthetic vowel, encoded once. A codec's work depends on its input.

use std::f64::consts::TAU;

use codec::{Encoder, Rate};
use env::{AudioCodec, AudioFormat, DigitMethod};

/// The payload type of a codec (RFC 3551 §6).
pub fn payload_type(codec: AudioCodec) -> u8 {
    match codec {
        AudioCodec::Pcmu => 0,
        AudioCodec::Pcma => 8,
        AudioCodec::G722 => 9,
        AudioCodec::Opus => 96,
    }
}

/// The format of a peer that has only this codec.
pub fn format(codec: AudioCodec) -> AudioFormat {
    let payload = payload_type(codec);
    let received = vec![(payload, codec)];
    let received_events = Vec::new();
    AudioFormat {
        codec,
        payload,
        ptime_ms: 20,
        opus: env::OpusParameters::default(),
        received,
        received_events,
        digits: DigitMethod::Tones,
        is_relaxed: false,
    }
}

/// The packets that one end sends.
pub struct Voice {
    codec: AudioCodec,
    frames: Vec<Vec<u8>>,
}

impl Voice {
    pub fn new(codec: AudioCodec) -> Voice {
        let rate = Rate::of(codec, None);
        let hertz = rate.per_ms() as u32 * 1_000;
        let sample = |at: u32| {
            let time = f64::from(at) / f64::from(hertz);
            let phase = TAU * 140.0 * time + 8.0 * (TAU * 3.0 * time).sin();
            let harmonics: f64 = (1..20)
                .map(|harmonic| (phase * f64::from(harmonic)).sin() / f64::from(harmonic))
                .sum();
            (harmonics * 3_000.0 * (1.2 + (TAU * 4.0 * time).sin())) as i16
        };
        let samples = (0..hertz).map(sample).collect::<Vec<_>>();
        let mut encoder = Encoder::new(codec, rate);
        let encode = |frame: &[i16]| {
            let mut payload = Vec::new();
            encoder.encode(frame, &mut payload);
            payload
        };
        Voice {
            codec,
            frames: samples.chunks(rate.per_ms() * 20).map(encode).collect(),
        }
    }

    /// Gives an RTP packet the type, timestamp and payload of a frame.
    pub fn write(&self, packet: &mut Vec<u8>, frame: u64) {
        let timestamp = (frame as u32).wrapping_mul(self.codec.clock_rate() / 50);
        packet.truncate(12);
        packet.splice(1..2, [payload_type(self.codec)]);
        packet.splice(4..8, timestamp.to_be_bytes());
        packet.extend(
            self.frames
                .get(frame as usize % self.frames.len())
                .into_iter()
                .flatten(),
        );
    }
}
