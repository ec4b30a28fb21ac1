//! Audio that is encoded once for all its listeners.

use std::f32::consts::TAU;
use std::sync::{Arc, LazyLock};

use codec::encode;
use env::Law;

use crate::wave::RATE;

/// The audio of a prompt or of music, in both laws of G.711. Clones share their memory.
#[derive(Clone, Debug)]
pub struct Prompt {
    /// The samples in the A-law, and then in the µ-law.
    octets: Arc<[u8]>,
}

impl Prompt {
    /// Encodes audio of 8,000 samples a second.
    pub fn new(samples: &[i16]) -> Prompt {
        let in_law = |law: Law| samples.iter().map(move |sample| encode(law, *sample));
        Prompt {
            octets: in_law(Law::A).chain(in_law(Law::Mu)).collect(),
        }
    }

    /// Whether a clone of it exists.
    pub fn is_shared(&self) -> bool {
        Arc::strong_count(&self.octets) > 1
    }

    /// Whether one is a clone of the other.
    pub(super) fn ptr_eq(&self, other: &Prompt) -> bool {
        Arc::ptr_eq(&self.octets, &other.octets)
    }

    /// One period of the ringing tone: 425 Hz for one second of five (ETSI TR 101 041-2), at about -16 dBm0.
    pub(super) fn ringing() -> &'static Prompt {
        static RINGING: LazyLock<Prompt> = LazyLock::new(|| {
            let rate = RATE as usize;
            // In 8,000 samples there are 425 whole waves.
            let angle = |position: usize| TAU * (position * 425 % rate) as f32 / RATE as f32;
            let mut samples: Vec<i16> = (0..rate)
                .map(|position| (3_600.0 * angle(position).sin()) as i16)
                .collect();
            samples.resize(5 * rate, 0);
            Prompt::new(&samples)
        });
        &RINGING
    }

    /// The number of samples.
    pub(super) fn length(&self) -> usize {
        self.octets.len() / 2
    }

    /// Fills a payload with the samples from a position on, and with silence after their end.
    pub(super) fn copy_once(&self, law: Law, position: usize, payload: &mut [u8]) {
        let rest = self.in_law(law).get(position..).unwrap_or_default();
        let (audio, silence) = payload.split_at_mut(rest.len().min(payload.len()));
        audio.copy_from_slice(&rest[..audio.len()]);
        silence.fill(encode(law, 0));
    }

    /// The same for audio that repeats. It must not be empty.
    pub(super) fn copy_repeated(&self, law: Law, position: usize, mut payload: &mut [u8]) {
        let octets = self.in_law(law);
        let mut rest = &octets[position % octets.len()..];
        while !payload.is_empty() {
            let (part, later) = payload.split_at_mut(rest.len().min(payload.len()));
            part.copy_from_slice(&rest[..part.len()]);
            payload = later;
            rest = octets;
        }
    }

    fn in_law(&self, law: Law) -> &[u8] {
        let (a_law, mu_law) = self.octets.split_at(self.length());
        if law == Law::A { a_law } else { mu_law }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 264 is 0xC5 in the A-law, -8 is 0x55, and silence 0xD5; in the µ-law silence is 0xFF (ITU-T G.711, tables 1a and 2a).
    #[test]
    fn music_starts_again_within_a_packet_and_a_prompt_ends_in_silence() {
        let prompt = Prompt::new(&[264, -8, -8]);
        let mut payload = [0; 5];
        prompt.copy_repeated(Law::A, 5, &mut payload);
        assert_eq!(payload, [0x55, 0xC5, 0x55, 0x55, 0xC5]);
        prompt.copy_once(Law::A, 1, &mut payload);
        assert_eq!(payload, [0x55, 0x55, 0xD5, 0xD5, 0xD5]);
        prompt.copy_once(Law::Mu, 9, &mut payload);
        assert_eq!(payload, [0xFF; 5]);
    }
}
