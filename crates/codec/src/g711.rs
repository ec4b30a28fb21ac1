//! G.711: sixteen bits of a sample as eight (ITU-T G.711, tables 1a to 2b).

use std::sync::LazyLock;

use env::Law;

/// Encodes a linear sample.
#[inline]
pub fn encode(law: Law, sample: i16) -> u8 {
    match law {
        Law::A => to_a_law(sample),
        Law::Mu => to_mu_law(sample),
    }
}

/// Decodes an octet to a linear sample.
#[inline]
pub fn decode(law: Law, octet: u8) -> i16 {
    sample_table(law)[usize::from(octet)]
}

/// Appends the octets of these samples.
pub fn encode_all(law: Law, samples: &[i16], out: &mut Vec<u8>) {
    match law {
        Law::A => out.extend(samples.iter().map(|sample| to_a_law(*sample))),
        Law::Mu => out.extend(samples.iter().map(|sample| to_mu_law(*sample))),
    }
}

/// Appends the samples of these octets.
pub(crate) fn decode_all(law: Law, octets: &[u8], out: &mut Vec<i16>) {
    let samples = sample_table(law);
    out.extend(octets.iter().map(|octet| samples[usize::from(*octet)]));
}

const fn sample_table(law: Law) -> &'static [i16; 256] {
    match law {
        Law::A => &A_LAW_SAMPLES,
        Law::Mu => &MU_LAW_SAMPLES,
    }
}

static A_LAW_SAMPLES: [i16; 256] = samples(Law::A);
static MU_LAW_SAMPLES: [i16; 256] = samples(Law::Mu);

/// The sample of each octet.
#[expect(clippy::indexing_slicing, reason = "evaluated at compile time")]
const fn samples(law: Law) -> [i16; 256] {
    let mut samples = [0; 256];
    let mut octet = 0;
    while octet < samples.len() {
        samples[octet] = match law {
            Law::A => from_a_law(octet as u8),
            Law::Mu => from_mu_law(octet as u8),
        };
        octet += 1;
    }
    samples
}

/// The octet of the other law for each octet of this one.
pub fn translation(from: Law) -> &'static [u8; 256] {
    static TABLES: LazyLock<[[u8; 256]; 2]> = LazyLock::new(|| {
        [(Law::A, Law::Mu), (Law::Mu, Law::A)]
            .map(|(from, to)| std::array::from_fn(|octet| encode(to, decode(from, octet as u8))))
    });
    let [from_a, from_mu] = &*TABLES;
    if from == Law::A { from_a } else { from_mu }
}

/// Eight segments, each twice as wide as the one before it; every second bit is inverted.
fn to_a_law(sample: i16) -> u8 {
    let (sign, magnitude) = if sample < 0 {
        (0, !sample)
    } else {
        (0x80, sample)
    };
    let segment = segment_of(magnitude.unsigned_abs());
    let step = if segment == 0 {
        magnitude >> 4
    } else {
        magnitude >> (segment + 3)
    } & 0xF;
    (sign | segment << 4 | step as u8) ^ 0x55
}

const fn from_a_law(octet: u8) -> i16 {
    let code = octet ^ 0x55;
    let segment = code >> 4 & 7;
    let step = ((code & 0xF) as i16) << 4 | 8;
    let magnitude = if segment == 0 {
        step
    } else {
        (step | 0x100) << (segment - 1)
    };
    if code & 0x80 == 0 {
        -magnitude
    } else {
        magnitude
    }
}

/// Like the A-law, but with a bias, so that the first segment needs no special case; every bit is inverted.
fn to_mu_law(sample: i16) -> u8 {
    let sign = if sample < 0 { 0x80 } else { 0 };
    let magnitude = sample.unsigned_abs().min(MU_MAX) + MU_BIAS;
    let segment = segment_of(magnitude);
    !(sign | segment << 4 | (magnitude >> (segment + 3) & 0xF) as u8)
}

const fn from_mu_law(octet: u8) -> i16 {
    let code = !octet;
    let magnitude = ((((code & 0xF) as u16) << 3 | 0x84) << (code >> 4 & 7)) - MU_BIAS;
    let magnitude = magnitude as i16;
    if code & 0x80 == 0 {
        magnitude
    } else {
        -magnitude
    }
}

/// The segment of a 15-bit magnitude.
fn segment_of(magnitude: u16) -> u8 {
    (magnitude >> 7)
        .checked_ilog2()
        .map_or(0, |bits| bits as u8)
}

const MU_BIAS: u16 = 0x84;
const MU_MAX: u16 = 0x7FFF - MU_BIAS;

#[cfg(test)]
mod tests {
    use super::*;

    /// ITU-T G.711, tables 1a, 1b (13 bits, shifted by three) and 2a, 2b (14 bits, shifted by two): the ends, the middle and
    /// the first value of a segment.
    #[test]
    fn octets_are_those_of_the_standard() {
        for (law, octet, sample) in [
            (Law::A, 0xD5, 8),
            (Law::A, 0x55, -8),
            (Law::A, 0xAA, 32_256),
            (Law::A, 0x2A, -32_256),
            (Law::A, 0xC5, 264),
            (Law::Mu, 0xFF, 0),
            (Law::Mu, 0x80, 32_124),
            (Law::Mu, 0x00, -32_124),
            (Law::Mu, 0xEF, 132),
        ] {
            assert_eq!(decode(law, octet), sample, "{law:?} {octet:#x}");
            assert_eq!(encode(law, sample), octet, "{law:?} {sample}");
        }
    }

    #[test]
    fn every_octet_round_trips() {
        for octet in 0..=255u8 {
            assert_eq!(encode(Law::A, decode(Law::A, octet)), octet);
            // Of the two zeros of the µ-law the positive one is written.
            let expected = if octet == 0x7F { 0xFF } else { octet };
            assert_eq!(encode(Law::Mu, decode(Law::Mu, octet)), expected);
        }
    }

    #[test]
    fn the_loudest_samples_are_clipped_and_nothing_more() {
        assert_eq!(
            [i16::MIN, i16::MAX].map(|sample| decode(Law::Mu, encode(Law::Mu, sample))),
            [-32_124, 32_124]
        );
        assert_eq!(
            [i16::MIN, i16::MAX].map(|sample| decode(Law::A, encode(Law::A, sample))),
            [-32_256, 32_256]
        );
    }
}
