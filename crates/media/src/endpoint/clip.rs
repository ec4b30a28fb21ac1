//! The audio of one playback, frame by frame.

use codec::encode;
use env::Law;

use super::Prompt;

/// The samples of 8 kHz in a frame of 20 ms.
pub(crate) const SAMPLES: usize = 160;

/// A prompt from some position on, after a lead-in of silence. Equal clips have equal frames.
#[derive(Clone, Debug)]
pub(crate) struct Clip {
    pub prompt: Prompt,
    /// The first sample that is played.
    pub start: usize,
    /// Whether the prompt begins again at its end. Otherwise silence follows it.
    pub is_repeated: bool,
    /// The number of frames of silence before the first sample.
    pub lead_in: usize,
}

impl Clip {
    /// Fills a payload with the frame that has this index.
    pub fn fill(&self, law: Law, frame: usize, payload: &mut [u8]) {
        match self.position(frame) {
            None => payload.fill(encode(law, 0)),
            Some(position) if self.is_repeated => self.prompt.copy_repeated(law, position, payload),
            Some(position) => self.prompt.copy_once(law, position, payload),
        }
    }

    /// Whether the prompt has been played once before the frame with this index.
    pub fn has_ended(&self, frame: usize) -> bool {
        self.position(frame).unwrap_or(self.start) >= self.prompt.length()
    }

    /// Whether two clips have the same frames because they share their prompt.
    pub fn is_same(&self, other: &Clip) -> bool {
        self.prompt.ptr_eq(&other.prompt)
            && self.start == other.start
            && self.is_repeated == other.is_repeated
            && self.lead_in == other.lead_in
    }

    /// The first sample of a frame; `None` during the lead-in.
    pub fn position(&self, frame: usize) -> Option<usize> {
        Some(self.start + frame.checked_sub(self.lead_in)? * SAMPLES)
    }
}
