//! A clip in G.722 or Opus, encoded once for all its listeners on a thread (D-022).
//!
//! These codecs have state, so a listener must receive the frames of one encoder in order, from the first. Each frame is a
//! lazy value that owns the encoder and passes it on. The octets do not depend on the listener that reaches a frame first.

use std::cell::RefCell;
use std::fmt;
use std::sync::{Arc, LazyLock, Weak};

use codec::{Encoder, Rate, Resampler, decode};
use env::{AudioCodec, Law, OpusParameters};

use crate::endpoint::{Clip, SAMPLES};

/// One listener's position in the encoded frames of a clip.
pub(super) struct SharedFrames {
    /// `None` after the last frame.
    next: Option<Arc<LazyFrame>>,
    /// The index of `next`.
    index: usize,
    encoding: Arc<Encoding>,
}

impl SharedFrames {
    /// Begins at the first frame, in an encoding that another listener has, or else in a new one.
    pub fn new(clip: &Clip, format: FrameFormat) -> SharedFrames {
        let encoding = ENCODINGS.with_borrow_mut(|encodings| {
            let known = encodings
                .iter()
                .filter_map(Weak::upgrade)
                .find(|encoding| encoding.format == format && encoding.clip.is_same(clip));
            if let Some(known) = known {
                return known;
            }
            let encoding = Arc::new(Encoding {
                clip: clip.clone(),
                format,
                first: ClipEncoder::new(clip.clone(), format, 0).into_lazy_frame(),
            });
            encodings.retain(|encoding| encoding.strong_count() > 0);
            encodings.push(Arc::downgrade(&encoding));
            encoding
        });
        SharedFrames {
            next: Some(Arc::clone(&encoding.first)),
            index: 0,
            encoding,
        }
    }

    /// Whether the frame with this index is the next one.
    pub fn is_at(&self, index: usize) -> bool {
        self.next.is_some() && self.index == index
    }

    /// Appends the payload of the next frame.
    pub fn write_next(&mut self, out: &mut Vec<u8>) {
        if let Some(frame) = self.next.take() {
            out.extend_from_slice(&frame.payload);
            self.next.clone_from(&frame.next);
            self.index += 1;
        }
    }

    /// An encoder and a resampler for the audio that follows the frames sent so far.
    ///
    /// The libraries can't copy an encoder, so a new one encodes the last frames again. That brings it near the state of the
    /// listener's decoder.
    pub fn into_successor(self) -> (Encoder, Option<Resampler>) {
        let Encoding { clip, format, .. } = &*self.encoding;
        let first = self.index.saturating_sub(WARM_UP_FRAMES);
        let mut successor = ClipEncoder::new(clip.clone(), *format, first);
        while successor.index < self.index {
            successor.encode();
        }
        (successor.encoder, successor.resampler)
    }
}

impl fmt::Debug for SharedFrames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedFrames")
            .field("index", &self.index)
            .finish_non_exhaustive()
    }
}

/// All that determines the payloads of a clip's frames.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FrameFormat {
    pub codec: AudioCodec,
    pub rate: Rate,
    pub opus: OpusParameters,
}

/// The frames of silence after which a decoder in any state follows a new encoder. With fewer, G.722 has bursts of full scale.
pub(crate) const fn lead_in(codec: AudioCodec) -> usize {
    match codec {
        AudioCodec::Pcma | AudioCodec::Pcmu => 0,
        AudioCodec::G722 => 15,
        AudioCodec::Opus => 2,
    }
}

/// A clip in one format. It lives as long as it has listeners.
struct Encoding {
    clip: Clip,
    format: FrameFormat,
    first: Arc<LazyFrame>,
}

type LazyFrame = LazyLock<Frame, Box<dyn FnOnce() -> Frame + Send>>;

struct Frame {
    payload: Box<[u8]>,
    next: Option<Arc<LazyFrame>>,
}

/// Frees the following frames in a loop, since recursion would overflow the stack.
impl Drop for Frame {
    fn drop(&mut self) {
        let mut next = self.next.take();
        while let Some(mut lazy) = next.and_then(Arc::into_inner) {
            next = LazyLock::get_mut(&mut lazy).and_then(|frame| frame.next.take());
        }
    }
}

/// Encodes a clip frame by frame.
struct ClipEncoder {
    clip: Clip,
    /// The index of the next frame.
    index: usize,
    encoder: Encoder,
    resampler: Option<Resampler>,
}

impl ClipEncoder {
    fn new(clip: Clip, format: FrameFormat, index: usize) -> ClipEncoder {
        ClipEncoder {
            clip,
            index,
            encoder: Encoder::with_parameters(format.codec, format.rate, format.opus),
            resampler: (format.rate == Rate::Wide).then(|| Resampler::new(Rate::Narrow)),
        }
    }

    fn into_lazy_frame(mut self) -> Arc<LazyFrame> {
        Arc::new(LazyLock::new(Box::new(move || Frame {
            payload: self.encode().into_boxed_slice(),
            next: (self.index < FRAMES_MAX).then(|| self.into_lazy_frame()),
        })))
    }

    fn encode(&mut self) -> Vec<u8> {
        let mut octets = [0; SAMPLES];
        self.clip.fill(Law::Mu, self.index, &mut octets);
        self.index += 1;
        let mut samples: Vec<i16> = octets.iter().map(|octet| decode(Law::Mu, *octet)).collect();
        if let Some(resampler) = &mut self.resampler {
            samples = resampler.convert(&samples);
            samples.resize(2 * SAMPLES, 0);
        }
        let mut payload = Vec::new();
        self.encoder.encode(&samples, &mut payload);
        payload
    }
}

thread_local! {
    /// The encodings that were begun on this thread.
    static ENCODINGS: RefCell<Vec<Weak<Encoding>>> = const { RefCell::new(Vec::new()) };
}

/// Twenty minutes, which take about 14 MB in G.722.
const FRAMES_MAX: usize = 60_000;
const WARM_UP_FRAMES: usize = 5;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Prompt;

    const G722: FrameFormat = FrameFormat {
        codec: AudioCodec::G722,
        rate: Rate::Wide,
        opus: OpusParameters {
            bits_per_s_max: None,
            is_narrowband: false,
            wants_cbr: false,
            wants_fec: false,
        },
    };

    fn clip() -> Clip {
        Clip {
            prompt: Prompt::new(&[1_000; 800]),
            start: 0,
            is_repeated: true,
            lead_in: 15,
        }
    }

    #[test]
    fn only_listeners_of_the_same_clip_and_format_share_an_encoding() {
        let music = clip();
        let first = SharedFrames::new(&music, G722);
        let shares = |clip: &Clip, format| {
            Arc::ptr_eq(&first.encoding, &SharedFrames::new(clip, format).encoding)
        };
        let later = Clip {
            start: 160,
            ..music.clone()
        };
        let opus = FrameFormat {
            codec: AudioCodec::Opus,
            ..G722
        };
        assert!(shares(&music, G722));
        assert!(!shares(&later, G722));
        assert!(!shares(&music, opus));
        assert!(!shares(&clip(), G722));
    }

    #[test]
    fn an_encoding_ends_after_twenty_minutes_and_is_freed_with_its_last_listener() {
        let music = clip();
        let mut frames = SharedFrames::new(&music, G722);
        let mut count = 0;
        while frames.is_at(count) {
            frames.write_next(&mut Vec::new());
            count += 1;
        }
        assert_eq!(count, 20 * 60 * 50);
        assert!(music.prompt.is_shared());
        drop(frames);
        assert!(!music.prompt.is_shared());
    }
}
