//! Reads audio files (RIFF/WAVE) and converts them to telephone audio: mono, 8,000 samples per second.

use env::Law;
use thiserror::Error;

use crate::resample::resampled;
use codec::decode;

/// The sample rate of telephone audio.
pub const RATE: u32 = 8_000;

/// Why bytes can't be played.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum WaveError {
    /// They begin as no known audio file does.
    #[error("this is not a WAV file. If it is audio, {CONVERT}")]
    NotWave,
    /// An audio file of another format, or a WAV file with another encoding.
    #[error("this is {0}, and only WAV with PCM or G.711 is played: {CONVERT}")]
    Format(&'static str),
    /// A chunk is missing.
    #[error("the WAV file has no `{0}` chunk")]
    Missing(&'static str),
    /// An encoding without a known name.
    #[error("its encoding ({code:#06x}, {bits} bits) is neither PCM nor G.711: {CONVERT}")]
    Coding {
        /// The format tag in its header.
        code: u16,
        /// Bits of a sample.
        bits: u16,
    },
    /// The channel count or sample rate is implausible.
    #[error(
        "it has {channels} channels at {rate} Hz, but only 1 to 8 channels at 4,000 to 192,000 Hz are supported"
    )]
    Shape {
        /// Channels.
        channels: u16,
        /// Samples a second.
        rate: u32,
    },
    /// The file has no samples.
    #[error("the WAV file has no audio")]
    Empty,
}

const CONVERT: &str = "convert it with `ffmpeg -i FILE -ac 1 -ar 8000 prompt.wav`";

/// Reads a WAV file: integer or floating-point PCM, or G.711, with up to eight channels at any usual rate.
///
/// # Errors
/// The bytes are not a supported WAV file.
pub fn read_wave(bytes: &[u8]) -> Result<Vec<i16>, WaveError> {
    let (format, data) = parse(bytes)?;
    let coding = format.coding()?;
    let frame = usize::from(format.channels) * coding.length();
    let mixed = data.chunks_exact(frame).map(|frame| {
        let sum: i32 = frame
            .chunks_exact(coding.length())
            .map(|sample| i32::from(coding.read(sample)))
            .sum();
        (sum / i32::from(format.channels)) as i16
    });
    let samples = match format.rate {
        RATE => mixed.collect(),
        rate => {
            resampled(&mixed.map(f32::from).collect::<Vec<_>>(), rate, RATE).unwrap_or_default()
        }
    };
    if samples.is_empty() {
        Err(WaveError::Empty)
    } else {
        Ok(samples)
    }
}

/// The size of a WAV file's audio.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WaveSize {
    /// Its duration, rounded down.
    pub seconds: usize,
    /// The memory that [`read_wave`] takes for it.
    pub memory_bytes: usize,
}

/// Measures a WAV file without decoding it.
///
/// # Errors
/// The bytes are not a supported WAV file.
pub fn measure_wave(bytes: &[u8]) -> Result<WaveSize, WaveError> {
    let (format, data) = parse(bytes)?;
    let frames = data.len() / (usize::from(format.channels) * format.coding()?.length());
    let seconds = frames / format.rate as usize;
    let samples = (seconds + 1) * RATE as usize;
    Ok(WaveSize {
        seconds,
        memory_bytes: (frames + 2 * samples) * size_of::<f32>(),
    })
}

/// The format and the audio of a file.
fn parse(bytes: &[u8]) -> Result<(Format, &[u8]), WaveError> {
    let riff_chunks = bytes
        .strip_prefix(b"RIFF")
        .and_then(|rest| rest.get(4..))
        .unwrap_or_default();
    let riff_chunks = riff_chunks.strip_prefix(b"WAVE");
    let riff_chunks = riff_chunks
        .ok_or_else(|| other_format(bytes).map_or(WaveError::NotWave, WaveError::Format))?;
    let format = chunk(riff_chunks, *b"fmt ")
        .and_then(Format::read)
        .ok_or(WaveError::Missing("fmt "))?;
    let data = chunk(riff_chunks, *b"data").ok_or(WaveError::Missing("data"))?;
    if !(1..=CHANNELS_MAX).contains(&format.channels) || !RATES.contains(&format.rate) {
        return Err(WaveError::Shape {
            channels: format.channels,
            rate: format.rate,
        });
    }
    Ok((format, data))
}

/// Telephone audio as a WAV file with 16-bit PCM.
pub fn write_wave(samples: &[i16]) -> Vec<u8> {
    let length = u32::try_from(samples.len() * 2).unwrap_or(u32::MAX);
    let mut file = b"RIFF".to_vec();
    file.extend(length.saturating_add(36).to_le_bytes());
    file.extend(b"WAVEfmt \x10\0\0\0\x01\0\x01\0");
    file.extend([RATE, RATE * 2].into_iter().flat_map(u32::to_le_bytes));
    file.extend(b"\x02\0\x10\0data");
    file.extend(length.to_le_bytes());
    file.extend(samples.iter().flat_map(|sample| sample.to_le_bytes()));
    file
}

/// The name of the format of an audio file that is not RIFF/WAVE, by its first bytes.
fn other_format(bytes: &[u8]) -> Option<&'static str> {
    // A GSM 06.10 frame has 33 bytes and begins with the bits 1101 (RFC 3551 §4.5.8.1).
    let is_gsm = || bytes.len() >= 66 && bytes.iter().step_by(33).all(|first| first >> 4 == 0xD);
    Some(match bytes {
        // A byte order mark: text in UTF-16.
        [0xFF, 0xFE, ..] => return None,
        [0xFF, 0xF0 | 0xF1 | 0xF8 | 0xF9, ..] => "AAC",
        [b'I', b'D', b'3', ..] | [0xFF, 0xE0..=0xFF, ..] => "MP3",
        [b'O', b'g', b'g', b'S', ..] => "Ogg (Vorbis or Opus)",
        [b'f', b'L', b'a', b'C', ..] => "FLAC",
        [_, _, _, _, b'f', b't', b'y', b'p', ..] => "MP4 or M4A",
        [b'F', b'O', b'R', b'M', ..] => "AIFF",
        [b'c', b'a', b'f', b'f', ..] => "CAF",
        [b'.', b's', b'n', b'd', ..] => "Sun AU",
        [b'#', b'!', b'A', b'M', b'R', ..] => "AMR",
        [b'R', b'F', b'6', b'4', ..] => "RF64",
        [b'R', b'I', b'F', b'X', ..] => "big-endian WAV",
        [0x1A, 0x45, 0xDF, 0xA3, ..] => "WebM or Matroska",
        [0x30, 0x26, 0xB2, 0x75, ..] => "WMA",
        _ => return is_gsm().then_some("GSM 06.10"),
    })
}

const CHANNELS_MAX: u16 = 8;
const RATES: std::ops::RangeInclusive<u32> = 4_000..=192_000;

/// The first chunk with this name. Its length is capped at the available bytes, because recorders write the length
/// last.
fn chunk(mut riff_chunks: &[u8], name: [u8; 4]) -> Option<&[u8]> {
    loop {
        let (head, rest) = riff_chunks.split_first_chunk::<8>()?;
        let [a, b, c, d, length @ ..] = *head;
        let length = usize::try_from(u32::from_le_bytes(length)).ok()?;
        if [a, b, c, d] == name {
            return Some(
                rest.get(..length)
                    .filter(|chunk| !chunk.is_empty())
                    .unwrap_or(rest),
            );
        }
        // Chunks begin at even offsets.
        riff_chunks = rest.get(length.checked_add(length & 1)?..)?;
    }
}

struct Format {
    code: u16,
    channels: u16,
    rate: u32,
    bits: u16,
}

impl Format {
    fn read(chunk: &[u8]) -> Option<Format> {
        let read_u16 =
            |at: usize| Some(u16::from_le_bytes(chunk.get(at..at + 2)?.try_into().ok()?));
        let read_u32 =
            |at: usize| Some(u32::from_le_bytes(chunk.get(at..at + 4)?.try_into().ok()?));
        let code = match read_u16(0)? {
            // The real format tag is the start of the SubFormat GUID.
            EXTENSIBLE => read_u16(24)?,
            code => code,
        };
        Some(Format {
            code,
            channels: read_u16(2)?,
            rate: read_u32(4)?,
            bits: read_u16(14)?,
        })
    }

    /// The format tags are those of RFC 2361, appendix A.
    fn coding(&self) -> Result<Coding, WaveError> {
        match (self.code, self.bits) {
            (PCM, bits @ (8 | 16 | 24 | 32)) => Ok(Coding::Pcm(usize::from(bits / 8))),
            (FLOAT, bits @ (32 | 64)) => Ok(Coding::Float(usize::from(bits / 8))),
            (A_LAW, 8) => Ok(Coding::G711(Law::A)),
            (MU_LAW, 8) => Ok(Coding::G711(Law::Mu)),
            (0x0002, _) => Err(WaveError::Format("WAV with Microsoft ADPCM")),
            (0x0011, _) => Err(WaveError::Format("WAV with IMA ADPCM")),
            (0x0031, _) => Err(WaveError::Format("WAV with GSM 06.10")),
            (0x0055, _) => Err(WaveError::Format("WAV with MP3")),
            (0x0040 | 0x0045 | 0x0064, _) => Err(WaveError::Format("WAV with G.726 ADPCM")),
            (0x0065 | 0x028F, _) => Err(WaveError::Format("WAV with G.722")),
            (code, bits) => Err(WaveError::Coding { code, bits }),
        }
    }
}

const PCM: u16 = 1;
const FLOAT: u16 = 3;
const A_LAW: u16 = 6;
const MU_LAW: u16 = 7;
const EXTENSIBLE: u16 = 0xFFFE;

#[derive(Clone, Copy)]
enum Coding {
    /// Little-endian integers of this many octets.
    Pcm(usize),
    /// IEEE 754 of so many octets, with full scale at 1.
    Float(usize),
    G711(Law),
}

impl Coding {
    fn length(self) -> usize {
        match self {
            Coding::Pcm(length) | Coding::Float(length) => length,
            Coding::G711(_) => 1,
        }
    }

    fn read(self, sample: &[u8]) -> i16 {
        match (self, sample) {
            (Coding::G711(law), [octet]) => decode(law, *octet),
            // 8-bit PCM is unsigned.
            (Coding::Pcm(_), [octet]) => (i16::from(*octet) - 128) << 8,
            (Coding::Pcm(_), [.., low, high]) => i16::from_le_bytes([*low, *high]),
            // The cast clips what is above full scale, and makes NaN 0.
            (Coding::Float(_), &[a, b, c, d]) => {
                (f32::from_le_bytes([a, b, c, d]) * 32_768.0) as i16
            }
            (Coding::Float(_), wide) => {
                (wide.try_into().map_or(0.0, f64::from_le_bytes) * 32_768.0) as i16
            }
            _ => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wave(code: u16, channels: u16, rate: u32, bits: u16, data: &[u8]) -> Vec<u8> {
        let mut out = b"RIFF\0\0\0\0WAVEjunk\x03\0\0\0abc\0fmt \x10\0\0\0".to_vec();
        out.extend(code.to_le_bytes());
        out.extend(channels.to_le_bytes());
        out.extend(rate.to_le_bytes());
        out.extend([0; 6]);
        out.extend(bits.to_le_bytes());
        out.extend(b"data");
        out.extend((data.len() as u32).to_le_bytes());
        out.extend(data);
        out
    }

    fn pcm(samples: &[i16]) -> Vec<u8> {
        samples
            .iter()
            .flat_map(|sample| sample.to_le_bytes())
            .collect()
    }

    #[test]
    fn pcm_and_g711_are_read_and_channels_are_mixed() {
        let samples = [0, 1000, -1000, 32767];
        assert_eq!(
            read_wave(&wave(1, 1, 8000, 16, &pcm(&samples))).unwrap(),
            samples
        );
        assert_eq!(
            read_wave(&wave(1, 2, 8000, 16, &pcm(&[100, 300, -5, 5]))).unwrap(),
            [200, 0]
        );
        assert_eq!(
            read_wave(&wave(1, 1, 8000, 8, &[128, 255, 0])).unwrap(),
            [0, 32_512, -32_768]
        );
        assert_eq!(
            read_wave(&wave(1, 1, 8000, 24, &[9, 0x34, 0x12])).unwrap(),
            [0x1234]
        );
        assert_eq!(read_wave(&wave(6, 1, 8000, 8, &[0xD5])).unwrap(), [8]);
        assert_eq!(read_wave(&wave(7, 1, 8000, 8, &[0x80])).unwrap(), [32_124]);
    }

    #[test]
    fn a_length_that_was_never_filled_in_does_not_matter() {
        for declared in [0u32, u32::MAX] {
            let mut file = wave(1, 1, 8000, 16, &pcm(&[1, 2, 3]));
            let at = file.len() - 10;
            file[at..at + 4].copy_from_slice(&declared.to_le_bytes());
            assert_eq!(read_wave(&file).unwrap(), [1, 2, 3]);
        }
    }

    #[test]
    fn a_file_that_is_not_audio_is_rejected_with_a_reason() {
        let check = |bytes: &[u8], error: WaveError| assert_eq!(read_wave(bytes), Err(error));
        check(b"", WaveError::NotWave);
        check(b"name,number", WaveError::NotWave);
        check(b"RIFF\0\0\0\0WAVE", WaveError::Missing("fmt "));
        check(&wave(1, 1, 8000, 16, &[])[..48], WaveError::Missing("data"));
        check(
            &wave(0x99, 1, 8000, 4, &[1]),
            WaveError::Coding {
                code: 0x99,
                bits: 4,
            },
        );
        check(
            &wave(1, 0, 8000, 16, &[1, 2]),
            WaveError::Shape {
                channels: 0,
                rate: 8000,
            },
        );
        check(
            &wave(1, 1, 1, 16, &[1, 2]),
            WaveError::Shape {
                channels: 1,
                rate: 1,
            },
        );
        check(&wave(1, 1, 8000, 16, &[1]), WaveError::Empty);
    }

    #[test]
    fn arbitrary_bytes_cause_no_panic() {
        let whole = wave(1, 2, 8_000, 24, &[7; 60]);
        for cut in 0..whole.len() {
            let _ = read_wave(&whole[..cut]);
            for bit in [1, 0x80] {
                let mut bent = whole.clone();
                bent[cut] ^= bit;
                let _ = read_wave(&bent);
            }
        }
    }

    #[test]
    fn floating_point_samples_are_scaled_and_clipped() {
        let values = [0.0, 0.5, -1.0, 1.7, f32::NAN];
        let expected = [0, 16_384, -32_768, 32_767, 0];
        let single: Vec<u8> = values.into_iter().flat_map(f32::to_le_bytes).collect();
        assert_eq!(read_wave(&wave(3, 1, 8000, 32, &single)).unwrap(), expected);
        let double: Vec<u8> = values
            .into_iter()
            .map(f64::from)
            .flat_map(f64::to_le_bytes)
            .collect();
        assert_eq!(read_wave(&wave(3, 1, 8000, 64, &double)).unwrap(), expected);
    }

    #[test]
    fn another_rate_keeps_the_duration() {
        assert_eq!(
            read_wave(&wave(1, 2, 16_000, 16, &pcm(&[7; 640])))
                .unwrap()
                .len(),
            160
        );
        assert_eq!(
            read_wave(&wave(1, 1, 16_000, 16, &[7])),
            Err(WaveError::Empty)
        );
    }

    #[test]
    fn another_format_is_named_with_the_command_that_converts_it() {
        for (bytes, name) in [
            (b"ID3\x04\0".to_vec(), "MP3"),
            (vec![0xFF, 0xF3, 0x40, 0xC4], "MP3"),
            (b"\0\0\0\x1cftypM4A ".to_vec(), "M4A"),
            (b"OggS\0".to_vec(), "Ogg"),
            (vec![0xD8; 99], "GSM"),
            (wave(2, 1, 8000, 4, &[1]), "Microsoft ADPCM"),
            (wave(0x11, 1, 8000, 4, &[1]), "IMA ADPCM"),
            (wave(0x31, 1, 8000, 0, &[1]), "GSM"),
        ] {
            let message = read_wave(&bytes).unwrap_err().to_string();
            assert!(
                message.contains(name) && message.contains("ffmpeg -i"),
                "{message}"
            );
        }
    }

    #[test]
    fn a_written_file_has_the_canonical_header() {
        let expected =
            b"RIFF\x28\0\0\0WAVEfmt \x10\0\0\0\x01\0\x01\0\x40\x1f\0\0\x80\x3e\0\0\x02\0\x10\0\
                         data\x04\0\0\0\x01\0\xfe\xff";
        assert_eq!(write_wave(&[1, -2]), expected);
    }
}
