//! Each codec carries a tone, conceals a loss, and survives damaged packets.

use std::f32::consts::TAU;

use env::{AudioCodec, Law};

use super::*;

fn tone(rate: Rate, ms: usize) -> Vec<i16> {
    let at = |n: usize| (8_000.0 * (TAU * 440.0 * n as f32 / rate.hertz() as f32).sin()) as i16;
    (0..ms * rate.per_ms()).map(at).collect()
}

/// The amplitude of the 440 Hz component.
fn level(rate: Rate, samples: &[i16]) -> f32 {
    let sum = |wave: fn(f32) -> f32| {
        let each = |(n, sample): (usize, &i16)| {
            f32::from(*sample) * wave(TAU * 440.0 * n as f32 / rate.hertz() as f32)
        };
        samples.iter().enumerate().map(each).sum::<f32>()
    };
    sum(f32::sin).hypot(sum(f32::cos)) * 2.0 / samples.len() as f32
}

fn packets(codec: AudioCodec, rate: Rate, ptime: usize) -> Vec<Vec<u8>> {
    let mut encoder = Encoder::new(codec, rate);
    let encode = |frame: &[i16]| {
        let mut packet = Vec::new();
        encoder.encode(frame, &mut packet);
        packet
    };
    tone(rate, 600)
        .chunks(ptime * rate.per_ms())
        .map(encode)
        .collect()
}

#[test]
fn every_codec_carries_a_tone_at_every_packet_time() {
    for (codec, other) in AudioCodec::ALL
        .into_iter()
        .flat_map(|codec| [(codec, None), (codec, Some(AudioCodec::G722))])
    {
        for ptime in [10, 20, 40, 60] {
            let rate = Rate::of(codec, other);
            let mut decoder = Decoder::new(codec, rate);
            let mut out = Vec::new();
            assert!(
                packets(codec, rate, ptime)
                    .iter()
                    .all(|packet| decoder.decode(packet, &mut out))
            );
            assert_eq!(out.len(), 600 * rate.per_ms(), "{codec:?} {ptime}");
            let level = level(rate, &out[out.len() / 2..]);
            assert!(
                (6_500.0..9_000.0).contains(&level),
                "{codec:?} {rate:?} {ptime} ms: {level}"
            );
        }
    }
}

#[test]
fn a_lost_packet_is_replaced_by_the_sound_before_it() {
    for codec in AudioCodec::ALL {
        let rate = Rate::of(codec, None);
        let packets = packets(codec, rate, 20);
        let mut decoder = Decoder::new(codec, rate);
        let mut out = Vec::new();
        for packet in &packets[..20] {
            _ = decoder.decode(packet, &mut out);
        }
        out.clear();
        decoder.conceal(20, &packets[21], &mut out);
        assert_eq!(out.len(), 20 * rate.per_ms());
        assert!(
            level(rate, &out) > 4_000.0,
            "{codec:?}: {}",
            level(rate, &out)
        );
    }
}

/// G.711 Appendix I.2.4: the signal is zero after 60 ms.
#[test]
fn concealment_fades_to_silence() {
    let mut decoder = Decoder::new(AudioCodec::Pcma, Rate::Narrow);
    let mut out = Vec::new();
    for packet in &packets(AudioCodec::Pcma, Rate::Narrow, 20) {
        _ = decoder.decode(packet, &mut out);
    }
    out.clear();
    decoder.conceal(100, &[], &mut out);
    assert!(
        out[..80].iter().any(|sample| *sample > 7_000)
            && out[481..].iter().all(|sample| *sample == 0)
    );
}

#[test]
fn a_decoder_recovers_from_damaged_packets() {
    let mut rng = machine::Rng::from_u64(7);
    for codec in [AudioCodec::G722, AudioCodec::Opus] {
        let rate = Rate::of(codec, None);
        let good = packets(codec, rate, 20);
        let mut decoder = Decoder::new(codec, rate);
        let mut out = Vec::new();
        for _ in 0..2_000 {
            let damaged: Vec<u8> = (0..rng.below(200)).map(|_| rng.below(256) as u8).collect();
            out.clear();
            decoder.decode(&damaged, &mut out);
            assert!(out.len() <= 120 * rate.per_ms());
        }
        out.clear();
        for packet in &good {
            _ = decoder.decode(packet, &mut out);
        }
        assert!(
            (6_500.0..9_000.0).contains(&level(rate, &out[out.len() * 3 / 4..])),
            "{codec:?}"
        );
    }
}

#[test]
fn resampling_keeps_a_tone() {
    let wide = Resampler::new(Rate::Narrow).convert(&tone(Rate::Narrow, 200));
    let narrow = Resampler::new(Rate::Wide).convert(&wide);
    assert_eq!((wide.len(), narrow.len()), (3_200, 1_600));
    assert!((7_700.0..8_300.0).contains(&level(Rate::Narrow, &narrow[800..])));
}

/// Silence and the two extremes, from G.711 tables 3 and 4 with their bit inversions.
#[test]
fn the_laws_are_translated_by_table() {
    assert_eq!(
        [0xFF, 0x80, 0x00].map(|byte| translation(Law::Mu)[byte]),
        [0xD5, 0xAA, 0x2A]
    );
    assert_eq!(
        [0xD5, 0xAA, 0x2A].map(|byte| translation(Law::A)[byte]),
        [0xFE, 0x80, 0x00]
    );
}

#[test]
fn opus_keeps_its_level_when_the_packet_time_changes() {
    for rate in [Rate::Narrow, Rate::Wide] {
        let mut encoder = Encoder::new(AudioCodec::Opus, rate);
        let mut decoder = Decoder::new(AudioCodec::Opus, rate);
        for ptime in [20, 40, 20, 60, 10] {
            let mut out = Vec::new();
            for frame in tone(rate, 600).chunks(ptime * rate.per_ms()) {
                let mut packet = Vec::new();
                encoder.encode(frame, &mut packet);
                assert!(decoder.decode(&packet, &mut out));
            }
            let peak = out.iter().map(|sample| sample.unsigned_abs()).max();
            assert!(peak < Some(12_000), "{rate:?} {ptime} ms: {peak:?}");
            let level = level(rate, &out[out.len() / 2..]);
            assert!(
                (6_500.0..9_000.0).contains(&level),
                "{rate:?} {ptime} ms: {level}"
            );
        }
    }
}
