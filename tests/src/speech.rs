//! Speech from espeak-ng, and a comparison of what a peer received with the original.

use std::path::Path;
use std::process::Command;

use crate::tone;

/// A sentence at 8 kHz.
///
/// # Panics
/// When espeak-ng is not installed (`cargo xtask test` installs it).
pub fn synthesize(dir: &Path, sentence: &str) -> Vec<i16> {
    let file = dir.join("speech.wav");
    let status = Command::new("espeak-ng")
        .arg("-w")
        .arg(&file)
        .arg(sentence)
        .status();
    assert!(
        status.is_ok_and(|status| status.success()),
        "espeak-ng runs"
    );
    resample(&tone::read(&file).expect("its file"), 22_050)
}

/// Converts samples of a rate to 8 kHz, each the mean of those in its time.
pub fn resample(samples: &[i16], rate: usize) -> Vec<i16> {
    let mean = |at: usize| {
        let part = &samples[at * rate / 8_000..(at + 1) * rate / 8_000];
        (part.iter().map(|sample| i32::from(*sample)).sum::<i32>() / part.len() as i32) as i16
    };
    (0..samples.len() * 8_000 / rate).map(mean).collect()
}

/// How well the received audio contains the original, up to 1: for each quarter of a second of speech, the normalised correlation
/// of the waveforms at the best delay, and of those the median. So a pause that a busy peer inserts does not count.
pub fn similarity(original: &[i16], received: &[i16]) -> f64 {
    let received: Vec<f64> = received.iter().map(|sample| f64::from(*sample)).collect();
    let original: Vec<f64> = original.iter().map(|sample| f64::from(*sample)).collect();
    let loudness = envelope(&received);
    let pieces = original
        .chunks_exact(PIECE)
        .filter(|piece| dot(piece, piece) > PIECE as f64 * 1e6);
    let mut best: Vec<f64> = pieces
        .map(|piece| {
            // The envelope finds the place, and the waveform is compared around it.
            let near = correlations(&envelope(piece), &loudness)
                .enumerate()
                .max_by(|a, b| a.1.total_cmp(&b.1));
            let near = near.map_or(0, |(at, _)| at * STEP);
            let around = &received
                [near.saturating_sub(2 * STEP)..received.len().min(near + PIECE + 2 * STEP)];
            correlations(piece, around).fold(0.0, f64::max)
        })
        .collect();
    best.sort_by(f64::total_cmp);
    best.get(best.len() / 2).copied().unwrap_or(0.0)
}

fn correlations<'a>(piece: &'a [f64], within: &'a [f64]) -> impl Iterator<Item = f64> + 'a {
    let energy = dot(piece, piece);
    within
        .windows(piece.len())
        .map(move |window| dot(piece, window) / (energy * dot(window, window)).sqrt().max(1.0))
}

fn envelope(samples: &[f64]) -> Vec<f64> {
    samples
        .windows(4 * STEP)
        .step_by(STEP)
        .map(|window| dot(window, window).sqrt())
        .collect()
}

fn dot(a: &[f64], b: &[f64]) -> f64 {
    a.iter().zip(b).map(|(a, b)| a * b).sum()
}

const PIECE: usize = 2_000;
const STEP: usize = 20;
