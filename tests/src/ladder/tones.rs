//! Tones in ladders: each party sends its own frequency, which is then measured at peers, in streams and in recordings.

use env::{AttachmentOutput, Law, RelaySide};

use super::Leg;
use crate::tone;

/// Audio of 8 kHz.
pub struct Track(Vec<i16>);

impl Track {
    /// One track in the messages of a stream.
    pub fn of_stream(messages: &[AttachmentOutput], side: RelaySide) -> Track {
        let frames = messages.iter().filter_map(|message| match message {
            AttachmentOutput::Frame { from, audio, .. } if *from == side => Some(audio),
            _ => None,
        });
        frames
            .flatten()
            .map(|octet| media::decode(Law::Mu, *octet))
            .collect()
    }

    /// The milliseconds in which a tone dominates.
    pub fn tone_ms(&self, hertz: f64) -> usize {
        self.0
            .chunks_exact(FRAME)
            .filter(|frame| tone::share(frame, hertz) > 0.8)
            .count()
            * 20
    }

    /// The milliseconds of silence.
    pub fn silence_ms(&self) -> usize {
        self.0
            .chunks_exact(FRAME)
            .filter(|frame| frame.iter().all(|sample| sample.unsigned_abs() < 16))
            .count()
            * 20
    }

    /// Asserts that it has a tone for at least this many milliseconds.
    #[track_caller]
    pub fn has(&self, hertz: f64, ms_min: usize) -> &Track {
        let found = self.tone_ms(hertz);
        assert!(
            found >= ms_min,
            "{found} of {} ms have {hertz} Hz, not {ms_min}",
            self.0.len() / 8
        );
        self
    }

    /// Asserts that it has nothing of a tone.
    #[track_caller]
    pub fn lacks(&self, hertz: f64) -> &Track {
        assert_eq!(self.tone_ms(hertz), 0, "milliseconds with {hertz} Hz");
        self
    }
}

impl FromIterator<i16> for Track {
    fn from_iter<T: IntoIterator<Item = i16>>(samples: T) -> Track {
        Track(samples.into_iter().collect())
    }
}

impl Leg<'_> {
    /// Sends a tone in PCMA, which takes this many milliseconds.
    pub fn sends_tone(self, hertz: f64, ms: u32) -> Self {
        let audio: Vec<u8> = tone::sine(hertz, ms * 8)
            .map(|sample| media::encode(Law::A, sample))
            .collect();
        self.sends_audio(audio.chunks(FRAME).map(<[u8]>::to_vec))
    }

    /// The G.711 in [`Leg::packets`].
    pub fn received_audio(self) -> Track {
        let mut samples = Vec::new();
        for packet in self.packets() {
            if let Some(law) = [Law::A, Law::Mu]
                .into_iter()
                .find(|law| law.payload() == packet.format)
            {
                samples.extend(
                    packet
                        .payload
                        .iter()
                        .map(|octet| media::decode(law, *octet)),
                );
            }
        }
        Track(samples)
    }
}

/// The samples of 20 ms.
const FRAME: usize = 160;
