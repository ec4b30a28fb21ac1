//! Changes the sample rate of audio, with a windowed-sinc filter against aliasing.

use rubato::audioadapter_buffers::direct::InterleavedSlice;
use rubato::{
    Async, FixedAsync, Resampler as _, SincInterpolationParameters, SincInterpolationType,
    WindowFunction,
};

/// Mono samples at the rate `from` as samples at the rate `to`. `None` if a rate is 0.
pub(crate) fn resampled(samples: &[f32], from: u32, to: u32) -> Option<Vec<i16>> {
    let ratio = f64::from(to) / f64::from(from);
    let filter = SincInterpolationParameters {
        // The length is counted in input samples.
        sinc_len: (TAPS / ratio.min(1.0)) as usize,
        f_cutoff: Some(CUTOFF),
        interpolation: SincInterpolationType::Linear,
        oversampling_factor: 64,
        window: WindowFunction::Blackman,
    };
    let mut resampler =
        Async::<f32>::new_sinc(ratio, 1.0, &filter, 1_024, 1, FixedAsync::Input).ok()?;
    let input = InterleavedSlice::new(samples, 1, samples.len()).ok()?;
    let output = resampler
        .process_all(&input, samples.len(), None)
        .ok()?
        .take_data();
    Some(
        output
            .into_iter()
            .map(|sample| sample.round() as i16)
            .collect(),
    )
}

/// The filter's length at the lower rate. At 8 kHz it passes 3,400 Hz and stops 4,000 Hz.
const TAPS: f64 = 96.0;
/// As a share of half the lower rate.
const CUTOFF: f32 = 0.93;

#[cfg(test)]
mod tests {
    use std::f64::consts::TAU;

    use super::*;

    /// A tenth of a second of a sine with the amplitude 10,000, resampled to 8 kHz, without its first and last 10 ms.
    fn tone(hertz: f64, rate: u32) -> Vec<i16> {
        let sine = (0..rate / 10)
            .map(|n| (10_000.0 * (TAU * hertz * f64::from(n) / f64::from(rate)).sin()) as f32);
        let samples = resampled(&sine.collect::<Vec<_>>(), rate, 8_000).expect("usual rates");
        assert!(
            samples.len().abs_diff(800) <= 1,
            "{} samples from {rate} Hz",
            samples.len()
        );
        samples.into_iter().skip(80).take(640).collect()
    }

    /// The amplitude at a frequency (one term of the Fourier transform).
    fn amplitude(samples: &[i16], hertz: f64) -> f64 {
        let term = |wave: fn(f64) -> f64| -> f64 {
            samples
                .iter()
                .zip(0..)
                .map(|(sample, n)| f64::from(*sample) * wave(TAU * hertz * f64::from(n) / 8_000.0))
                .sum()
        };
        term(f64::sin).hypot(term(f64::cos)) * 2.0 / samples.len() as f64
    }

    /// The band is 300 to 3,400 Hz (ITU-T G.712); 100 is 0.09 dB.
    #[test]
    fn the_telephone_band_keeps_its_pitch_and_level() {
        for (hertz, rate) in [
            (300.0, 44_100),
            (1_000.0, 48_000),
            (3_400.0, 16_000),
            (3_400.0, 11_025),
            (1_000.0, 4_000),
        ] {
            let found = amplitude(&tone(hertz, rate), hertz);
            assert!(
                (found - 10_000.0).abs() < 100.0,
                "{hertz} Hz at {rate}: {found}"
            );
        }
    }

    /// 10 of 10,000 is 60 dB.
    #[test]
    fn a_tone_above_4_khz_becomes_silence() {
        for (hertz, rate) in [
            (4_100.0, 44_100),
            (5_000.0, 16_000),
            (5_000.0, 48_000),
            (15_000.0, 44_100),
        ] {
            let peak = tone(hertz, rate).into_iter().map(i16::unsigned_abs).max();
            assert!(peak < Some(10), "{hertz} Hz at {rate}: {peak:?}");
        }
    }
}
