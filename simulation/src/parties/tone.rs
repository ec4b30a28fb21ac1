//! Each speaker and each prompt is a sine tone of its own, which survives transcoding. A detector names what it receives.

use std::collections::BTreeMap;
use std::f32::consts::TAU;
use std::fmt;
use std::sync::LazyLock;
use std::time::Duration;

use machine::Instant;

/// A source of audio.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tone {
    /// One of the four parts of a menu.
    Menu(u8),
    Music,
    /// The prompt that the API plays.
    Prompt,
    /// A speaker of a conversation.
    Voice(u8, Speaker),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Speaker {
    Customer,
    /// One of three members of staff.
    Staff(u8),
    Bot,
    /// Any party, while the recordings are paused.
    Secret,
}

impl Tone {
    /// 20 ms in this many samples. They can be repeated, since all frequencies are multiples of 50 Hz.
    pub fn frame(self, samples: usize) -> Vec<i16> {
        let hertz = TONES
            .iter()
            .find(|(tone, _)| *tone == self)
            .expect("a world has at most eight conversations")
            .1;
        let rate = samples as f32 * 50.0;
        (0..samples)
            .map(|index| ((TAU * hertz * index as f32 / rate).sin() * LEVEL) as i16)
            .collect()
    }

    /// Its samples at 8 kHz for this duration.
    pub fn samples(self, time: Duration) -> Vec<i16> {
        self.frame(FRAME).repeat(time.as_millis() as usize / 20)
    }
}

impl fmt::Display for Tone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Tone::Menu(_) => "the menu",
            Tone::Music => "the music",
            Tone::Prompt => "the prompt",
            Tone::Voice(_, Speaker::Customer) => "the customer",
            Tone::Voice(_, Speaker::Staff(_)) => "the staff",
            Tone::Voice(_, Speaker::Bot) => "the bot",
            Tone::Voice(_, Speaker::Secret) => "the speech of a pause",
        })
    }
}

/// The nth 20 ms of a DTMF tone at 8 kHz (ITU-T Q.23).
pub(crate) fn key_frame(key: char, nth: usize) -> Vec<i16> {
    let index = KEYPAD.find(key).expect("a DTMF key");
    let wave = |hertz: f32, sample: usize| (TAU * hertz * sample as f32 / 8_000.0).sin() * LEVEL;
    (nth * FRAME..(nth + 1) * FRAME)
        .map(|sample| (wave(ROWS[index / 4], sample) + wave(COLUMNS[index % 4], sample)) as i16)
        .collect()
}

/// Finds tones and DTMF keys in audio of 8 kHz.
#[derive(Debug, Default)]
pub(crate) struct Detector {
    /// The number of frames of each tone.
    pub frames: BTreeMap<Tone, u32>,
    /// The keys that were not taken yet.
    pub keys: Vec<char>,
    pending: Vec<i16>,
    /// The last frame's sound, and the number of such frames in a row.
    run: (Sound, u32),
    /// The key that is down, and the frames since it was last detected.
    key: Option<(char, u32)>,
    last: Option<(Tone, Instant)>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Sound {
    #[default]
    Other,
    /// An index into [`TONES`].
    Tone(usize),
    Key(char),
}

impl Detector {
    pub fn push(&mut self, now: Instant, samples: impl IntoIterator<Item = i16>) {
        let mut pending = std::mem::take(&mut self.pending);
        pending.extend(samples);
        for frame in pending.chunks_exact(FRAME) {
            self.count(now, classify(frame, self.run.0));
        }
        pending.drain(..pending.len() / FRAME * FRAME);
        self.pending = pending;
    }

    /// The tone that it receives now. A key press is no interruption.
    pub fn current(&self, now: Instant) -> Option<Tone> {
        self.last
            .filter(|(_, at)| now.since(*at) < RECENT)
            .map(|(tone, _)| tone)
    }

    fn count(&mut self, now: Instant, sound: Sound) {
        let frames = if sound == self.run.0 {
            self.run.1 + 1
        } else {
            1
        };
        self.run = (sound, frames);
        self.key = self
            .key
            .filter(|(_, frames)| *frames < 3)
            .map(|(key, frames)| (key, frames + 1));
        match self.run {
            // Only a new tone needs three frames in a row. An Opus decoder that has missed a packet, libopus too,
            // distorts single frames of a pure tone for seconds.
            (Sound::Tone(index), frames)
                if frames >= 3 || self.current(now) == Some(TONES[index].0) =>
            {
                *self.frames.entry(TONES[index].0).or_default() += 1;
                self.last = Some((TONES[index].0, now));
            }
            (Sound::Key(key), 2..) => {
                if self.key.is_none_or(|(down, _)| down != key) {
                    self.keys.push(key);
                }
                self.key = Some((key, 0));
            }
            _ => {}
        }
    }
}

fn classify(frame: &[i16], previous: Sound) -> Sound {
    let energy: f32 = frame.iter().map(|sample| f32::from(*sample).powi(2)).sum();
    if energy < FRAME as f32 * SILENCE.powi(2) {
        return Sound::Other;
    }
    let share = |hertz: f32| power(frame, hertz) * 2.0 / (FRAME as f32 * energy);
    if let Sound::Tone(index) = previous
        && share(TONES[index].1) > SHARE_MIN
    {
        return previous;
    }
    let strong = |group: [f32; 4]| {
        group
            .iter()
            .position(|hertz| share(*hertz) > SHARE_MIN / 2.5)
    };
    if let (Some(row), Some(column)) = (strong(ROWS), strong(COLUMNS)) {
        return Sound::Key(char::from(KEYPAD.as_bytes()[row * 4 + column]));
    }
    TONES
        .iter()
        .position(|(_, hertz)| share(*hertz) > SHARE_MIN)
        .map_or(Sound::Other, Sound::Tone)
}

/// Goertzel's algorithm.
fn power(frame: &[i16], hertz: f32) -> f32 {
    let coefficient = 2.0 * (TAU * hertz / 8_000.0).cos();
    let step = |(last, before): (f32, f32), sample: &i16| {
        (f32::from(*sample) - before + coefficient * last, last)
    };
    let (last, before) = frame.iter().fold((0.0, 0.0), step);
    last * last + before * before - coefficient * last * before
}

/// Every tone with its frequency.
static TONES: LazyLock<Vec<(Tone, f32)>> = LazyLock::new(|| {
    let speakers = [
        Speaker::Customer,
        Speaker::Staff(0),
        Speaker::Staff(1),
        Speaker::Staff(2),
        Speaker::Bot,
        Speaker::Secret,
    ];
    let voices =
        (0..8).flat_map(|conversation| speakers.map(|speaker| Tone::Voice(conversation, speaker)));
    let tones = (0..4)
        .map(Tone::Menu)
        .chain([Tone::Music, Tone::Prompt])
        .chain(voices);
    tones
        .enumerate()
        .map(|(index, tone)| (tone, 550.0 + 50.0 * index as f32))
        .collect()
});

/// The samples of 20 ms at 8 kHz.
pub(crate) const FRAME: usize = 160;
const LEVEL: f32 = 7_000.0;
const SILENCE: f32 = 300.0;
/// The share of a frame's energy that a tone must have.
const SHARE_MIN: f32 = 0.8;
const RECENT: Duration = Duration::from_millis(400);
const KEYPAD: &str = "123A456B789C*0#D";
const ROWS: [f32; 4] = [697.0, 770.0, 852.0, 941.0];
const COLUMNS: [f32; 4] = [1_209.0, 1_336.0, 1_477.0, 1_633.0];

#[cfg(test)]
mod tests {
    use codec::{Decoder, Encoder, Rate};
    use env::AudioCodec;

    use super::*;

    #[test]
    fn each_tone_is_detected_after_each_codec() {
        for codec in [AudioCodec::Pcma, AudioCodec::G722, AudioCodec::Opus] {
            let rate = Rate::of(codec, None);
            for &(tone, _) in TONES.iter() {
                let mut encoder = Encoder::new(codec, rate);
                let mut decoder = Decoder::new(codec, rate);
                let mut samples = Vec::new();
                for _ in 0..12 {
                    let mut payload = Vec::new();
                    encoder.encode(&tone.frame(rate.per_ms() * 20), &mut payload);
                    decoder.decode(&payload, &mut samples);
                }
                let mut detector = Detector::default();
                detector.push(
                    Instant::ZERO,
                    samples.into_iter().step_by(rate.per_ms() / 8),
                );
                assert_eq!(
                    detector.frames.into_keys().collect::<Vec<_>>(),
                    [tone],
                    "{codec:?}"
                );
            }
        }
    }

    #[test]
    fn two_presses_are_two_keys_and_mixed_speakers_are_no_tone() {
        let press: Vec<i16> = (0..5)
            .flat_map(|nth| key_frame('#', nth))
            .chain([0; 500])
            .collect();
        let [music, prompt] =
            [Tone::Music, Tone::Prompt].map(|tone| tone.samples(Duration::from_secs(1)));
        let mut detector = Detector::default();
        detector.push(Instant::ZERO, press.repeat(2));
        detector.push(
            Instant::ZERO,
            music.iter().zip(prompt).map(|(one, other)| one + other),
        );
        assert_eq!(detector.keys, ['#', '#']);
        assert_eq!(detector.current(Instant::ZERO), None);
    }

    #[test]
    fn a_distorted_frame_costs_only_itself() {
        let mut detector = Detector::default();
        let music = Tone::Music.frame(FRAME);
        detector.push(Instant::ZERO, music.repeat(3));
        detector.push(
            Instant::ZERO,
            [Tone::Prompt.frame(FRAME), music].concat().repeat(4),
        );
        assert_eq!(detector.frames, [(Tone::Music, 5)].into());
    }
}
