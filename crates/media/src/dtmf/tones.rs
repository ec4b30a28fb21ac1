//! In-band DTMF tones (ITU-T Q.23), detected within the limits of ITU-T Q.24.
//!
//! Every 10 ms, the last 20 ms are measured with the Goertzel algorithm. A digit is one tone of the low group and one
//! of the high group that together hold nearly all the energy, which speech and music never do for long.

use std::f32::consts::TAU;

/// Samples of one measurement: 20 ms.
const WINDOW: usize = 160;
/// Samples from one to the next: 10 ms.
const HOP: usize = 80;
/// Measurements in a row that make a digit. A tone of 40 ms gives two wherever it begins, one of 23 ms never does.
const HITS: u8 = 2;
/// Measurements in a row without it that end it. A break of 10 ms costs three at most, a pause of 40 ms five.
const MISSES: u8 = 4;
/// The frequencies of the keys, in hertz.
const LOW: [f32; 4] = [697.0, 770.0, 852.0, 941.0];
const HIGH: [f32; 4] = [1209.0, 1336.0, 1477.0, 1633.0];
const KEYS: [[char; 4]; 4] = [
    ['1', '2', '3', 'A'],
    ['4', '5', '6', 'B'],
    ['7', '8', '9', 'C'],
    ['*', '0', '#', 'D'],
];
/// The resolution of the frequency search, as a fraction of the frequency.
const PITCH_STEP: f32 = 0.008;
/// The number of frequencies tested, centred on the nominal one.
const PITCHES: usize = 11;

/// The thresholds for a digit.
#[derive(Clone, Copy, Debug)]
struct Limits {
    /// The least amplitude of each tone, of 32,768.
    amplitude: f32,
    /// The minimum share of the total energy in the two tones.
    share: f32,
    /// The maximum frequency deviation, in steps. Q.24 accepts 1.5 % and rejects 3.5 %.
    pitch: i8,
    /// The minimum share of the energy at a key's exact frequencies. Most speech has less, and is not examined further.
    near: f32,
    /// The maximum energy ratio of the high tone to the low one.
    high: f32,
    /// The maximum energy ratio of the low tone to the high one.
    low: f32,
}

/// Q.24, annex A: -29 dBm0 does not count, -25 does; the high tone is 4 dB above the low one at most, and 8 dB below.
const STRICT: Limits = Limits {
    amplitude: 810.0,
    share: 0.85,
    near: 0.2,
    pitch: 2,
    high: 2.6,
    low: 6.4,
};
/// For gateways whose tones are outside those limits.
const RELAXED: Limits = Limits {
    amplitude: 400.0,
    share: 0.7,
    near: 0.0,
    pitch: 4,
    high: 10.0,
    low: 16.0,
};

/// Detects DTMF in audio of 8,000 samples per second.
#[derive(Debug)]
pub struct ToneDetector {
    limits: Limits,
    samples: Vec<f32>,
    /// The key that is measured, and how often in a row.
    candidate: Option<(char, u8)>,
    pressed: Option<Pressed>,
}

/// The key that is pressed.
#[derive(Clone, Copy, Debug)]
struct Pressed {
    key: char,
    /// The number of consecutive measurements without it.
    misses: u8,
    /// The samples from its first detection to its last.
    duration_samples: u32,
}

impl ToneDetector {
    /// A new detector. `relaxed`: tones outside the limits of Q.24 count, too.
    pub fn new(relaxed: bool) -> ToneDetector {
        let limits = if relaxed { RELAXED } else { STRICT };
        ToneDetector {
            limits,
            samples: Vec::with_capacity(WINDOW * 2),
            candidate: None,
            pressed: None,
        }
    }

    /// Processes samples and returns the digit that begins in them.
    pub fn detect(&mut self, samples: impl Iterator<Item = i16>) -> Option<char> {
        self.samples.extend(samples.map(f32::from));
        let mut found = None;
        let mut at = 0;
        while let Some(window) = self.samples.get(at..at + WINDOW) {
            let key = self.limits.key(window);
            found = self.debounce(key).or(found);
            at += HOP;
        }
        self.samples.drain(..at);
        found
    }

    /// The key that is pressed, and for how many samples it was.
    pub(crate) fn pressed(&self) -> Option<(char, u32)> {
        self.pressed
            .map(|pressed| (pressed.key, pressed.duration_samples))
    }

    /// Whether the latest samples may be part of a digit.
    pub(crate) fn may_be_tone(&self) -> bool {
        self.candidate.is_some() || self.pressed.is_some()
    }

    /// Takes the result of one measurement, and returns the digit that begins with it.
    fn debounce(&mut self, key: Option<char>) -> Option<char> {
        self.candidate = key.map(|key| match self.candidate {
            Some((known, times)) if known == key => (key, times.saturating_add(1)),
            _ => (key, 1),
        });
        if let Some(pressed) = &mut self.pressed {
            if key == Some(pressed.key) {
                pressed.duration_samples += HOP as u32 * u32::from(pressed.misses + 1);
                pressed.misses = 0;
            } else {
                pressed.misses += 1;
                if pressed.misses >= MISSES {
                    self.pressed = None;
                }
            }
        }
        let (begun, _) = self.candidate.filter(|(_, times)| *times >= HITS)?;
        if self.pressed.is_some_and(|pressed| pressed.key == begun) {
            return None;
        }
        let duration_samples = (WINDOW + HOP * usize::from(HITS - 1)) as u32;
        self.pressed = Some(Pressed {
            key: begun,
            misses: 0,
            duration_samples,
        });
        Some(begun)
    }
}

impl Limits {
    /// The key whose tones these samples are.
    fn key(&self, window: &[f32]) -> Option<char> {
        let energy: f32 = window.iter().map(|sample| sample * sample).sum();
        let energy_min = self.amplitude * self.amplitude * window.len() as f32 / 2.0;
        if energy < 2.0 * energy_min {
            return None;
        }
        let [a, b, c, d] = LOW;
        let [e, f, g, h] = HIGH;
        let energies = energies(window, [a, b, c, d, e, f, g, h]);
        let (lows, highs) = energies.split_at(LOW.len());
        let (row, low) = strongest(lows)?;
        let (column, high) = strongest(highs)?;
        if low + high < energy * self.near {
            return None;
        }
        let low = self.energy_near(window, *LOW.get(row)?)?;
        let high = self.energy_near(window, *HIGH.get(column)?)?;
        let is_loud = low >= energy_min && high >= energy_min;
        let is_twist_allowed = high <= low * self.high && low <= high * self.low;
        let is_pure = low + high >= energy * self.share;
        (is_loud && is_twist_allowed && is_pure).then_some(*KEYS.get(row)?.get(column)?)
    }

    /// The energy of a tone, if its frequency is within the tolerance.
    fn energy_near(&self, window: &[f32], hertz: f32) -> Option<f32> {
        let steps: [i8; PITCHES] = std::array::from_fn(|at| at as i8 - PITCHES as i8 / 2);
        let energies = energies(
            window,
            steps.map(|step| hertz * (1.0 + f32::from(step) * PITCH_STEP)),
        );
        let (step, energy) = steps
            .into_iter()
            .zip(energies)
            .max_by(|(_, a), (_, b)| a.total_cmp(b))?;
        (step.abs() <= self.pitch).then_some(energy)
    }
}

/// The strongest of four tones, with its energy.
fn strongest(energies: &[f32]) -> Option<(usize, f32)> {
    energies
        .iter()
        .copied()
        .enumerate()
        .max_by(|(_, a), (_, b)| a.total_cmp(b))
}

/// The energy of the samples at each of these frequencies (Goertzel). All are computed together, which is as fast as
/// one.
fn energies<const N: usize>(window: &[f32], hertz: [f32; N]) -> [f32; N] {
    let coefficients = hertz.map(|hertz| 2.0 * (TAU * hertz / 8_000.0).cos());
    let mut last = [0.0f32; N];
    let mut before = [0.0f32; N];
    for sample in window {
        for ((last, before), coefficient) in last.iter_mut().zip(&mut before).zip(&coefficients) {
            let next = sample + coefficient * *last - *before;
            *before = *last;
            *last = next;
        }
    }
    let power = |at: usize| {
        let last = last.get(at)?;
        let before = before.get(at)?;
        let coefficient = coefficients.get(at)?;
        Some(last * last + before * before - coefficient * last * before)
    };
    std::array::from_fn(|at| 2.0 * power(at).unwrap_or_default() / window.len() as f32)
}

/// A sample of a key's tones, the low one at -10 dBm0 and the high one 2 dB above it, as lines damp it more.
pub(crate) fn tone(key: char, position: u32) -> i16 {
    let find = |row: &[char; 4]| row.iter().position(|known| *known == key);
    let found = KEYS
        .iter()
        .enumerate()
        .find_map(|(row, keys)| Some((LOW.get(row)?, HIGH.get(find(keys)?)?)));
    let Some((low, high)) = found else { return 0 };
    let wave = |hertz: f32| (TAU * (hertz * position as f32 / 8_000.0).fract()).sin();
    (7_210.0 * wave(*low) + 9_077.0 * wave(*high)) as i16
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two tones of so many milliseconds with these amplitudes, then as much silence as asked for.
    fn tones(pitches: [f32; 2], sizes: [f32; 2], (sound, silence): (usize, usize)) -> Vec<i16> {
        let at = |n: usize, hertz: f32| (TAU * hertz * n as f32 / 8_000.0).sin();
        let both = |n| (at(n, pitches[0]) * sizes[0] + at(n, pitches[1]) * sizes[1]) as i16;
        (0..sound * 8)
            .map(both)
            .chain(std::iter::repeat_n(0, silence * 8))
            .collect()
    }

    fn detected(relaxed: bool, samples: &[i16]) -> String {
        let mut detector = ToneDetector::new(relaxed);
        // As packets of 20 ms bring them, from any phase on.
        samples
            .chunks(160)
            .filter_map(|packet| detector.detect(packet.iter().copied()))
            .collect()
    }

    /// 0 dBm0 is an amplitude of about 22,800 (ITU-T G.711: a full sine has 3.14 dBm0).
    fn amplitude(dbm0: f32) -> f32 {
        22_800.0 * 10f32.powf(dbm0 / 20.0)
    }

    fn five(sizes: [f32; 2], sound: usize, off: f32) -> Vec<i16> {
        let pitches = [770.0 * (1.0 + off), 1336.0 * (1.0 + off)];
        [vec![0; 37], tones(pitches, sizes, (sound, 60))].concat()
    }

    #[test]
    fn every_key_is_detected_once_however_long_it_is_pressed() {
        let all: Vec<i16> = (0..16)
            .flat_map(|key| {
                let pitches = [LOW[key / 4], HIGH[key % 4]];
                tones(
                    pitches,
                    [5_000.0; 2],
                    (if key % 2 == 0 { 50 } else { 400 }, 50),
                )
            })
            .collect();
        assert_eq!(detected(false, &all), "123A456B789C*0#D");
        assert_eq!(detected(true, &all), "123A456B789C*0#D");
        let twice = tones([852.0, 1209.0], [5_000.0; 2], (50, 50)).repeat(2);
        assert_eq!(detected(false, &twice), "77");
    }

    /// ITU-T Q.24, table A-1 (the limits of most administrations).
    #[test]
    fn q24_limits_hold() {
        let normal = [amplitude(-10.0); 2];
        for phase in 0..80 {
            let shifted = |sound| [vec![0; phase], five(normal, sound, 0.0)].concat();
            assert_eq!(detected(false, &shifted(40)), "5", "40 ms at {phase}");
            assert_eq!(detected(false, &shifted(23)), "", "23 ms at {phase}");
        }
        assert_eq!(detected(false, &five([amplitude(-25.0); 2], 60, 0.0)), "5");
        assert_eq!(detected(false, &five([amplitude(-30.0); 2], 60, 0.0)), "");
        for off in [0.015, -0.015] {
            assert_eq!(detected(false, &five(normal, 60, off)), "5", "{off}");
        }
        for off in [0.035, -0.035] {
            assert_eq!(detected(false, &five(normal, 60, off)), "", "{off}");
        }
        let twisted = |high: f32| five([amplitude(-12.0), amplitude(-12.0 + high)], 60, 0.0);
        assert_eq!(
            (
                detected(false, &twisted(3.5)),
                detected(false, &twisted(-7.5))
            ),
            ("5".into(), "5".into())
        );
        assert_eq!(
            (
                detected(false, &twisted(6.0)),
                detected(false, &twisted(-11.0))
            ),
            (String::new(), String::new())
        );
    }

    /// `media.dtmf_relaxed` (EX27), and its control case.
    #[test]
    fn ex27_tones_outside_q24_are_detected_only_in_relaxed_mode() {
        for sloppy in [
            five([amplitude(-12.0), amplitude(-4.0)], 60, 0.0),
            five([amplitude(-31.0); 2], 60, 0.0),
            five([amplitude(-12.0); 2], 60, 0.025),
        ] {
            assert_eq!(
                (detected(true, &sloppy), detected(false, &sloppy)),
                ("5".into(), String::new())
            );
        }
    }

    #[test]
    fn a_10_ms_dropout_does_not_end_a_digit() {
        let part = || tones([770.0, 1336.0], [5_000.0; 2], (40, 10));
        assert_eq!(detected(false, &[part(), part()].concat()), "5");
    }

    /// Table A-1: a pause of 40 ms is one.
    #[test]
    fn the_same_key_is_detected_again_after_40_ms() {
        for phase in 0..80 {
            let twice = tones([770.0, 1336.0], [5_000.0; 2], (40, 40)).repeat(2);
            assert_eq!(
                detected(false, &[vec![0; phase], twice].concat()),
                "55",
                "at {phase}"
            );
        }
    }

    #[test]
    fn other_sounds_are_not_detected_as_digits() {
        // One tone, a chord with a third tone, noise, and a voice: many tones over a moving pitch.
        assert_eq!(
            detected(true, &tones([770.0, 770.0], [5_000.0; 2], (500, 0))),
            ""
        );
        let third = tones([440.0, 440.0], [3_000.0; 2], (500, 0));
        let chord: Vec<i16> = tones([770.0, 1336.0], [5_000.0; 2], (500, 0))
            .iter()
            .zip(&third)
            .map(|(a, b)| a + b)
            .collect();
        assert_eq!(detected(false, &chord), "");
        let mut seed = 1u32;
        let noise: Vec<i16> = (0..80_000)
            .map(|_| {
                seed = seed.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
                (seed >> 16) as i16 / 4
            })
            .collect();
        assert_eq!(detected(true, &noise), "");
        let mut phase = 0.0f32;
        let voice: Vec<i16> = (0..160_000)
            .map(|n| {
                phase += TAU * (140.0 + 60.0 * (n as f32 / 3_100.0).sin()) / 8_000.0;
                (1..20)
                    .map(|k| 6_000.0 / k as f32 * (phase * k as f32).sin())
                    .sum::<f32>() as i16
            })
            .collect();
        assert_eq!(detected(true, &voice), "");
    }
}
