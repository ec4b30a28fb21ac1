//! The two sampling rates of telephony, and conversion between them.

use audio_codec::resampler::BoxedResampler;
use env::{AudioCodec, AudioFormat};

/// A sampling rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rate {
    /// 8 kHz.
    Narrow,
    /// 16 kHz.
    Wide,
}

impl Rate {
    /// The rate at which a codec works beside another. Opus has every rate, and takes the lowest that loses nothing.
    pub fn of(codec: AudioCodec, other: Option<AudioCodec>) -> Rate {
        match (codec, other) {
            (AudioCodec::G722, _)
            | (AudioCodec::Opus, Some(AudioCodec::G722 | AudioCodec::Opus)) => Rate::Wide,
            _ => Rate::Narrow,
        }
    }

    /// As [`Rate::of`], for the audio that a peer is sent. It keeps to the peer's `maxplaybackrate`.
    pub fn sent_to(format: &AudioFormat, other: Option<AudioCodec>) -> Rate {
        if format.codec == AudioCodec::Opus && format.opus.is_narrowband {
            return Rate::Narrow;
        }
        Rate::of(format.codec, other)
    }

    /// Samples in a millisecond.
    pub const fn per_ms(self) -> usize {
        match self {
            Rate::Narrow => 8,
            Rate::Wide => 16,
        }
    }

    pub(crate) const fn hertz(self) -> i32 {
        self.per_ms() as i32 * 1_000
    }
}

/// Converts one continuous signal to the other rate.
pub struct Resampler(Option<BoxedResampler>);

impl Resampler {
    /// From this rate to the other one.
    pub fn new(from: Rate) -> Resampler {
        let to = if from == Rate::Narrow {
            Rate::Wide
        } else {
            Rate::Narrow
        };
        Resampler(BoxedResampler::new(from.per_ms() * 1_000, to.per_ms() * 1_000).ok())
    }

    /// Converts the next samples.
    pub fn convert(&mut self, samples: &[i16]) -> Vec<i16> {
        self.0
            .as_mut()
            .map(|resampler| resampler.resample(samples))
            .unwrap_or_default()
    }
}

impl std::fmt::Debug for Resampler {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Resampler")
    }
}
