//! A prompt in G.722 and Opus, encoded once for all listeners with the same format.
//!
//! These codecs have state, so one encoder makes all frames, in order. Each frame is a lazy value that owns the encoder and
//! passes it on to the next frame. The first listener to reach a frame encodes it, and its octets do not depend on which
//! listener that is.

use std::fmt;
use std::sync::{Arc, LazyLock, OnceLock};

use codec::{Encoder, Rate, Resampler, decode};
use env::{AudioCodec, Law, OpusParameters};

/// The encodings of one prompt, in the first formats that its listeners have.
#[derive(Default)]
pub(super) struct Encodings([OnceLock<Encoding>; FORMATS_MAX]);

impl Encodings {
    /// The payload of the frame with this index. `None` if no listener has had the frame before it, or beyond the limits.
    ///
    /// `mu_law` is the prompt's audio, which must not be empty. It repeats after [`frames_in`] frames.
    pub(super) fn payload(
        &self,
        mu_law: &Arc<[u8]>,
        format: FrameFormat,
        index: usize,
    ) -> Option<&[u8]> {
        for slot in &self.0 {
            let encoding = slot.get_or_init(|| Encoding::new(mu_law, format));
            if encoding.format == format {
                return encoding.payload(index);
            }
        }
        None
    }
}

impl fmt::Debug for Encodings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Encodings")
    }
}

/// All that determines the payload of a frame of 20 ms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FrameFormat {
    pub codec: AudioCodec,
    pub rate: Rate,
    pub opus: OpusParameters,
}

/// The number of frames for so many samples. Silence fills the last one.
pub(super) const fn frames_in(samples: usize) -> usize {
    samples.div_ceil(SAMPLES)
}

/// A prompt in one format.
struct Encoding {
    format: FrameFormat,
    /// The frames that are encoded, and the next one. They are dropped from the front, so their chain causes no recursion.
    frames: Box<[OnceLock<Arc<LazyFrame>>]>,
}

impl Encoding {
    fn new(mu_law: &Arc<[u8]>, format: FrameFormat) -> Encoding {
        let encoder = FrameEncoder {
            mu_law: Arc::clone(mu_law),
            position: 0,
            encoder: Encoder::with_parameters(format.codec, format.rate, format.opus),
            resampler: (format.rate == Rate::Wide).then(|| Resampler::new(Rate::Narrow)),
        };
        let count = (frames_in(mu_law.len()) + LEAD_IN_FRAMES).min(FRAMES_MAX);
        let mut frames = Vec::with_capacity(count);
        frames.push(OnceLock::from(encoder.into_next_frame()));
        frames.resize_with(count, OnceLock::new);
        Encoding {
            format,
            frames: frames.into_boxed_slice(),
        }
    }

    fn payload(&self, index: usize) -> Option<&[u8]> {
        let lazy: &LazyFrame = self.frames.get(index)?.get()?;
        let frame = LazyLock::force(lazy);
        if let Some(next) = self.frames.get(index + 1) {
            next.get_or_init(|| Arc::clone(&frame.next));
        }
        Some(frame.payload.as_slice())
    }
}

type MakeFrame = Box<dyn FnOnce() -> Frame + Send>;
type LazyFrame = LazyLock<Frame, MakeFrame>;

struct Frame {
    payload: Vec<u8>,
    next: Arc<LazyFrame>,
}

/// Encodes a prompt frame by frame, and begins again after its end.
struct FrameEncoder {
    mu_law: Arc<[u8]>,
    /// The first sample of the next frame.
    position: usize,
    encoder: Encoder,
    resampler: Option<Resampler>,
}

impl FrameEncoder {
    fn into_next_frame(mut self) -> Arc<LazyFrame> {
        let make: MakeFrame = Box::new(move || {
            let payload = self.encode();
            Frame {
                payload,
                next: self.into_next_frame(),
            }
        });
        Arc::new(LazyLock::new(make))
    }

    fn encode(&mut self) -> Vec<u8> {
        let octets = self.mu_law.iter().skip(self.position).take(SAMPLES);
        let mut samples: Vec<i16> = octets.map(|octet| decode(Law::Mu, *octet)).collect();
        samples.resize(SAMPLES, 0);
        self.position += SAMPLES;
        if self.position >= self.mu_law.len() {
            self.position = 0;
        }
        if let Some(resampler) = &mut self.resampler {
            samples = resampler.convert(&samples);
            samples.resize(2 * SAMPLES, 0);
        }
        let mut payload = Vec::new();
        self.encoder.encode(&samples, &mut payload);
        payload
    }
}

/// The samples of 8 kHz in a frame, which is one packet of the player.
pub(super) const SAMPLES: usize = 160;
/// The first frames of music are encoded a second time after its end, and a loop then continues with the frame after them.
/// At that frame the encoder had nearly the same state, whereas a return to the first frame would click.
pub(super) const LEAD_IN_FRAMES: usize = 25;
/// Ten minutes, which take about 9 MB in G.722.
const FRAMES_MAX: usize = 30_000;
/// Peers choose the parameters of Opus, so there can be any number of formats.
const FORMATS_MAX: usize = 4;

#[cfg(test)]
mod tests {
    use super::*;

    fn opus(bits_per_s: u32) -> FrameFormat {
        FrameFormat {
            codec: AudioCodec::Opus,
            rate: Rate::Narrow,
            opus: OpusParameters {
                bits_per_s_max: Some(bits_per_s),
                ..OpusParameters::default()
            },
        }
    }

    #[test]
    fn frames_are_encoded_once_in_order_and_in_four_formats_at_most() {
        let audio: Arc<[u8]> = Arc::from(vec![0xFF_u8; 800]);
        let encodings = Encodings::default();
        let payload = |bits_per_s, index| encodings.payload(&audio, opus(bits_per_s), index);
        assert!(payload(20_000, 1).is_none());
        let first = payload(20_000, 0).unwrap();
        assert!(std::ptr::eq(first, payload(20_000, 0).unwrap()));
        assert!(payload(20_000, 2).is_none());
        assert!(payload(20_000, 1).is_some());
        let others = [21_000, 22_000, 23_000, 24_000].map(|limit| payload(limit, 0).is_some());
        assert_eq!(others, [true, true, true, false]);
    }
}
