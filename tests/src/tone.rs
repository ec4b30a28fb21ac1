//! Tones: written as WAV for a peer to play, found again in what another peer recorded.
//!
//! Goertzel's filter measures how much of a signal's energy is at one frequency.

use std::f64::consts::TAU;
use std::fs;
use std::io;
use std::path::Path;

/// Writes `seconds` of a sine of `hertz` as 16-bit mono WAV at 8 kHz.
///
/// # Errors
/// When the file can't be written.
pub fn write(path: &Path, hertz: f64, seconds: u32) -> io::Result<()> {
    write_samples(path, &sine(hertz, seconds * RATE).collect::<Vec<_>>())
}

/// Writes samples as 16-bit mono WAV at 8 kHz.
///
/// # Errors
/// When the file can't be written.
pub fn write_samples(path: &Path, samples: &[i16]) -> io::Result<()> {
    fs::write(path, wave_file(samples))
}

/// Samples as 16-bit mono WAV at 8 kHz.
pub fn wave_file(samples: &[i16]) -> Vec<u8> {
    let bytes = samples.len() as u32 * 2;
    let mut wav = Vec::new();
    wav.extend_from_slice(b"RIFF");
    wav.extend_from_slice(&(36 + bytes).to_le_bytes());
    wav.extend_from_slice(b"WAVEfmt \x10\0\0\0\x01\0\x01\0");
    wav.extend_from_slice(&RATE.to_le_bytes());
    wav.extend_from_slice(&(RATE * 2).to_le_bytes());
    wav.extend_from_slice(b"\x02\0\x10\0data");
    wav.extend_from_slice(&bytes.to_le_bytes());
    for sample in samples {
        wav.extend_from_slice(&sample.to_le_bytes());
    }
    wav
}

/// Writes half a minute of silence with DTMF tones (ITU-T Q.23) for `keys`, starting after `after` seconds. Each tone
/// lasts `on` milliseconds and is followed by `off` milliseconds of silence.
///
/// # Errors
/// When the file can't be written.
pub fn write_keys(path: &Path, after: u32, keys: &str, (on, off): (u32, u32)) -> io::Result<()> {
    write(path, 0.0, 30)?;
    let mut wav = fs::read(path)?;
    let tones = KEYS
        .iter()
        .flat_map(|(low, row)| row.iter().map(move |(key, high)| (*key, *low, *high)));
    let find = |key: char| tones.clone().find(|(known, ..)| *known == key);
    let samples = keys.chars().filter_map(find).flat_map(|(_, low, high)| {
        let both = sine(low, RATE / 1000 * on).zip(sine(high, RATE / 1000 * on));
        both.map(|(low, high)| low / 3 + high / 3)
            .chain(std::iter::repeat_n(0, (RATE / 1000 * off) as usize))
    });
    let at = 44 + (after * RATE * 2) as usize;
    let places = wav.get_mut(at..).unwrap_or_default().chunks_exact_mut(2);
    for (place, sample) in places.zip(samples) {
        place.copy_from_slice(&sample.to_le_bytes());
    }
    fs::write(path, wav)
}

/// The keys whose tones are in a recording, in their order.
pub fn keys(samples: &[i16]) -> String {
    let mut found = String::new();
    let mut last = None;
    let mut times = 0;
    // 20 ms that are nothing but the two tones of a key; twice in a row, 10 ms apart.
    for place in (0..samples.len()).step_by(RATE as usize / 100) {
        let part = samples
            .get(place..place + RATE as usize / 50)
            .unwrap_or_default();
        let now = key(part);
        times = if now == last { times + 1 } else { 1 };
        last = now;
        if times == 2 {
            found.extend(now);
        }
    }
    found
}

fn key(part: &[i16]) -> Option<char> {
    let loud = part.iter().any(|sample| sample.unsigned_abs() > 1_000);
    let (low, row) = KEYS
        .iter()
        .max_by(|a, b| share(part, a.0).total_cmp(&share(part, b.0)))?;
    let (key, high) = row
        .iter()
        .max_by(|a, b| share(part, a.1).total_cmp(&share(part, b.1)))?;
    let shares = (share(part, *low), share(part, *high));
    (loud && shares.0 > 0.2 && shares.1 > 0.2 && shares.0 + shares.1 > 0.85).then_some(*key)
}

/// The keys of a telephone: each row with its low tone, each key with its high one (ITU-T Q.23).
const KEYS: [(f64, [(char, f64); 4]); 4] = [
    (
        697.0,
        [
            ('1', 1_209.0),
            ('2', 1_336.0),
            ('3', 1_477.0),
            ('A', 1_633.0),
        ],
    ),
    (
        770.0,
        [
            ('4', 1_209.0),
            ('5', 1_336.0),
            ('6', 1_477.0),
            ('B', 1_633.0),
        ],
    ),
    (
        852.0,
        [
            ('7', 1_209.0),
            ('8', 1_336.0),
            ('9', 1_477.0),
            ('C', 1_633.0),
        ],
    ),
    (
        941.0,
        [
            ('*', 1_209.0),
            ('0', 1_336.0),
            ('#', 1_477.0),
            ('D', 1_633.0),
        ],
    ),
];

/// Reads the samples of a 16-bit mono WAV; its header may be incomplete or blank, as it is during a recording.
///
/// # Errors
/// When the file can't be read.
pub fn read(path: &Path) -> io::Result<Vec<i16>> {
    let bytes = fs::read(path)?;
    let data = bytes
        .windows(4)
        .position(|window| window == b"data")
        .map_or(44, |at| at + 8);
    let data = bytes.get(data..).unwrap_or_default();
    Ok(data
        .chunks_exact(2)
        .map(|pair| i16::from_le_bytes([pair[0], pair[1]]))
        .collect())
}

/// The share (0 to 1) of the samples' energy that is at `hertz`.
pub fn share(samples: &[i16], hertz: f64) -> f64 {
    let coefficient = 2.0 * (TAU * hertz / f64::from(RATE)).cos();
    let mut before = 0.0;
    let mut last = 0.0;
    let mut energy = 0.0;
    for sample in samples.iter().map(|&sample| f64::from(sample)) {
        let next = sample + coefficient * last - before;
        before = last;
        last = next;
        energy += sample * sample;
    }
    if energy == 0.0 {
        return 0.0;
    }
    let power = last * last + before * before - coefficient * last * before;
    2.0 * power / (energy * samples.len() as f64)
}

/// The number of 100 ms windows of the recording in which the tone dominates.
pub fn tenths_with_tone(samples: &[i16], hertz: f64) -> usize {
    samples
        .chunks_exact(RATE as usize / 10)
        .filter(|tenth| share(tenth, hertz) > 0.8)
        .count()
}

/// The samples of G.711 with the A-law (ITU-T G.711, table 1a), at 13 bits of 16.
pub fn from_a_law(bytes: &[u8]) -> impl Iterator<Item = i16> + '_ {
    bytes.iter().map(|byte| {
        let code = byte ^ 0x55;
        let segment = code >> 4 & 7;
        let step = i16::from(code & 0xF) << 4 | 8;
        let size = if segment == 0 {
            step
        } else {
            (step | 0x100) << (segment - 1)
        };
        if code & 0x80 == 0 { -size } else { size }
    })
}

/// A sine at 8 kHz.
pub fn sine(hertz: f64, samples: u32) -> impl Iterator<Item = i16> {
    // The amplitude is half of full scale, so that no codec clips it.
    (0..samples)
        .map(move |n| (16_000.0 * (TAU * hertz * f64::from(n) / f64::from(RATE)).sin()) as i16)
}

const RATE: u32 = 8_000;

#[cfg(test)]
mod tests {
    use super::*;

    /// The ends and the middle of the scale: ITU-T G.711, table 1a, shifted by three bits.
    #[test]
    fn the_a_law_is_that_of_the_standard() {
        let samples: Vec<_> = from_a_law(&[0xD5, 0x55, 0xAA, 0x2A]).collect();
        assert_eq!(samples, [8, -8, 32_256, -32_256]);
    }

    #[test]
    fn a_tone_is_found_at_its_own_frequency_only() {
        let samples: Vec<_> = sine(440.0, RATE).collect();
        assert!(share(&samples, 440.0) > 0.99);
        assert!(share(&samples, 1_000.0) < 0.01);
        assert_eq!(tenths_with_tone(&samples, 440.0), 10);
        assert_eq!(tenths_with_tone(&samples, 1_000.0), 0);
        assert_eq!(share(&[0; 800], 440.0), 0.0);
    }

    #[test]
    fn written_keys_are_found_in_their_order() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join("keys.wav");
        write_keys(&path, 1, "0123456789*#ABCD55", (50, 50)).expect("the file is written");
        assert_eq!(
            keys(&read(&path).expect("the file is read")),
            "0123456789*#ABCD55"
        );
        write(&path, 770.0, 1).expect("the file is written");
        assert_eq!(keys(&read(&path).expect("the file is read")), "");
    }

    #[test]
    fn a_written_tone_is_read_back() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join("tone.wav");
        write(&path, 1_000.0, 1).expect("the file is written");
        let samples = read(&path).expect("the file is read");
        assert_eq!(samples, sine(1_000.0, RATE).collect::<Vec<_>>());
    }
}
