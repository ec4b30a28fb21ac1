//! The processor between a caller with PCMA and a callee with another codec.

use codec::{Decoder, Encoder};
use env::{AudioCodec, AudioFormat, EventFormat, FileRecording};
use machine::Rng;

use super::*;
use crate::packet::read_rtp;

const CALLER: RelaySide = RelaySide::Ingress;
const CALLEE: RelaySide = RelaySide::Egress;

fn format(codec: AudioCodec, payload: u8, ptime_ms: u16) -> AudioFormat {
    let events = EventFormat {
        payload: 101,
        clock_rate: codec.clock_rate(),
    };
    AudioFormat {
        codec,
        payload,
        ptime_ms,
        opus: env::OpusParameters::default(),
        received: vec![(payload, codec)],
        received_events: vec![events],
        digits: DigitMethod::Events(events),
        is_relaxed: false,
    }
}

fn new_processor(callee: AudioFormat) -> Processor {
    let ingress = Some(format(AudioCodec::Pcma, 8, 20));
    Processor::new(
        Instant::ZERO,
        Audio {
            ingress,
            egress: Some(callee),
            is_transcoded: true,
            is_held: false,
            seed: 1,
        },
    )
}

/// Delivers a side's packet of the nth 20 ms at its time, and gives what the processor sends then.
fn step(
    processor: &mut Processor,
    side: RelaySide,
    (n, timestamp): (u16, u32),
    payload: u8,
    audio: &[u8],
) -> Vec<Generated> {
    let now = Instant::ZERO + TICK * n.into();
    let bytes = [
        &[0x80, payload],
        &n.to_be_bytes()[..],
        &timestamp.to_be_bytes(),
        &[0, 0, 0, 7],
        audio,
    ]
    .concat();
    processor.receive(
        now,
        side,
        Packet::new(Component::Rtp, read_rtp(&bytes), bytes.len()),
        &bytes,
    );
    processor.tick(now);
    std::iter::from_fn(|| processor.poll_packet()).collect()
}

/// 20 ms of 400 Hz.
fn tone() -> Vec<i16> {
    (0..160)
        .map(|n| (8_000.0 * (f64::from(n) * std::f64::consts::TAU / 20.0).sin()) as i16)
        .collect()
}

fn send_tone(processor: &mut Processor, frames: impl Iterator<Item = u16>) -> Vec<Generated> {
    let audio: Vec<u8> = tone()
        .into_iter()
        .map(|sample| codec::encode(Law::A, sample))
        .collect();
    frames
        .flat_map(|n| step(processor, CALLER, (n, u32::from(n) * 160), 8, &audio))
        .collect()
}

fn timestamp_steps(sent: &[Generated]) -> Vec<u32> {
    let rtp = sent
        .iter()
        .filter(|packet| packet.component == Component::Rtp);
    let stamps: Vec<u32> = rtp
        .filter_map(|packet| Some(read_rtp(&packet.bytes)?.timestamp))
        .collect();
    stamps
        .windows(2)
        .map(|pair| pair[1].wrapping_sub(pair[0]))
        .collect()
}

/// G.722 has a clock of 8 kHz (RFC 3551 §4.5.2), Opus one of 48 kHz (RFC 7587 §4.1).
#[test]
fn the_callee_gets_its_packet_time_and_clock_without_a_hole_for_a_lost_packet() {
    for (codec, ptime, ticks, packets) in [
        (AudioCodec::G722, 30, 240, 20),
        (AudioCodec::Opus, 20, 960, 30),
        (AudioCodec::Opus, 40, 1_920, 15),
    ] {
        let sent = send_tone(
            &mut new_processor(format(codec, 96, ptime)),
            (0..30).filter(|n| *n != 11),
        );
        assert_eq!(
            timestamp_steps(&sent),
            vec![ticks; packets - 1],
            "{codec:?}"
        );
    }
}

/// The fields are those of RFC 3550 §6.4.1.
#[test]
fn each_peer_gets_rtcp_about_its_own_streams() {
    let sent = send_tone(
        &mut new_processor(format(AudioCodec::G722, 9, 20)),
        (0..=125).filter(|n| *n != 11),
    );
    let words = |side| -> Vec<u32> {
        let report = sent
            .iter()
            .find(|packet| packet.side == side && packet.component == Component::Rtcp)
            .expect("a report");
        report
            .bytes
            .chunks_exact(4)
            .map(|word| u32::from_be_bytes([word[0], word[1], word[2], word[3]]))
            .collect()
    };
    let sender = words(CALLEE);
    let ssrc = read_rtp(&sent[0].bytes).expect("RTP").ssrc;
    assert_eq!(
        [sender[0], sender[1], sender[5], sender[6]],
        [0x80C8_0006, ssrc, 126, 126 * 160]
    );
    // One of 126 is lost, which is 2/256.
    let receiver = words(CALLER);
    assert_eq!(
        [receiver[0], receiver[2], receiver[3], receiver[4]],
        [0x81C9_0007, 7, 0x0200_0001, 125]
    );
}

/// 100 ms are 800 ticks at 8 kHz, and 4,800 beside Opus (RFC 4733 §2.1).
#[test]
fn a_digit_keeps_its_duration_at_the_other_clock() {
    let mut processor = new_processor(format(AudioCodec::Opus, 96, 20));
    let sent: Vec<_> = (1..=15)
        .flat_map(|n| step(&mut processor, CALLER, (n, 0), 101, &[5, 0x8A, 3, 0x20]))
        .collect();
    let ends: Vec<_> = sent
        .iter()
        .map(|packet| &packet.bytes[12..])
        .filter(|event| event[1] & 0x80 != 0)
        .collect();
    assert_eq!(ends, [[5, 0x8A, 0x12, 0xC0]; 3]);
}

/// 2 s are 96,000 ticks beside Opus: a segment of 65,535, and one of 30,465 (RFC 4733 §2.5.1.3).
#[test]
fn a_long_digit_is_sent_in_segments_at_the_other_clock() {
    let mut processor = new_processor(format(AudioCodec::Opus, 96, 20));
    let sent: Vec<_> = (1..=110)
        .flat_map(|n| step(&mut processor, CALLER, (n, 0), 101, &[5, 0x8A, 0x3E, 0x80]))
        .collect();
    let start = read_rtp(&sent[0].bytes).expect("RTP").timestamp;
    let mut finals = Vec::new();
    for packet in sent
        .iter()
        .filter(|packet| packet.component == Component::Rtp)
    {
        let duration = u16::from_be_bytes([packet.bytes[14], packet.bytes[15]]);
        let is_end = packet.bytes[13] & 0x80 != 0;
        if is_end || duration == 0xFFFF {
            finals.push((
                read_rtp(&packet.bytes)
                    .expect("RTP")
                    .timestamp
                    .wrapping_sub(start),
                duration,
                is_end,
            ));
        }
    }
    assert_eq!(
        finals,
        [[(0, 0xFFFF, false); 3], [(65_535, 30_465, true); 3]].concat()
    );
}

#[test]
fn opus_follows_the_parameters_of_each_new_sdp() {
    let audio = |fmtp: &str| Audio {
        ingress: Some(format(AudioCodec::G722, 9, 20)),
        egress: Some(AudioFormat {
            opus: env::OpusParameters::parse(fmtp),
            ..format(AudioCodec::Opus, 111, 20)
        }),
        is_transcoded: true,
        is_held: false,
        seed: 1,
    };
    let mut new_processor = Processor::new(Instant::ZERO, audio(""));
    // Configuration 9 is wideband SILK, and 1 is narrowband (RFC 6716 §3.1).
    let cases = [
        ("cbr=1", 9, 70),
        ("cbr=1;maxaveragebitrate=16000", 9, 40),
        ("cbr=1; maxplaybackrate=8000", 1, 50),
    ];
    for (n, (fmtp, configuration, length)) in (0..).zip(cases) {
        new_processor.update(Instant::ZERO + TICK * n.into(), audio(fmtp));
        let sent = step(
            &mut new_processor,
            CALLER,
            (n, u32::from(n) * 160),
            9,
            &[0x55; 160],
        );
        let packet = sent
            .iter()
            .find(|packet| packet.component == Component::Rtp)
            .expect("audio");
        assert_eq!(
            (packet.bytes[12] >> 3, packet.bytes.len() - 12),
            (configuration, length),
            "{fmtp}"
        );
    }
}

#[test]
fn opus_at_a_low_bit_rate_has_no_frames_of_ten_milliseconds() {
    for (fmtp, packets) in [
        ("maxaveragebitrate=12000", 20),
        ("maxaveragebitrate=8000", 10),
    ] {
        let callee = AudioFormat {
            opus: env::OpusParameters::parse(fmtp),
            ..format(AudioCodec::Opus, 111, 10)
        };
        let sent = send_tone(&mut new_processor(callee), 0..10);
        assert_eq!(
            sent.iter()
                .filter(|packet| packet.component == Component::Rtp)
                .count(),
            packets,
            "{fmtp}"
        );
    }
}

#[test]
fn audio_continues_after_damaged_packets() {
    for codec in [AudioCodec::G722, AudioCodec::Opus] {
        let mut processor = new_processor(format(codec, 96, 20));
        let mut rng = Rng::from_u64(44);
        let mut send = |n: u16, audio: &[u8]| {
            step(
                &mut processor,
                CALLEE,
                (n, u32::from(n) * codec.clock_rate() / 50),
                96,
                audio,
            )
        };
        for n in 0..1_000 {
            send(
                n,
                &(0..rng.below(200))
                    .map(|_| rng.below(256) as u8)
                    .collect::<Vec<_>>(),
            );
        }
        let mut encoder = Encoder::new(codec, Rate::of(codec, Some(AudioCodec::Pcma)));
        let mut last = Vec::new();
        for n in 1_000..1_100 {
            let mut audio = Vec::new();
            encoder.encode(
                &tone().repeat(if codec == AudioCodec::G722 { 2 } else { 1 }),
                &mut audio,
            );
            last = send(n, &audio);
        }
        let packet = last
            .iter()
            .find(|packet| packet.component == Component::Rtp)
            .expect("audio");
        let peak = packet.bytes[12..]
            .iter()
            .map(|byte| decode(Law::A, *byte))
            .max();
        assert!(
            peak.is_some_and(|peak| (5_000..11_000).contains(&peak)),
            "{codec:?}: {peak:?}"
        );
    }
}

#[test]
fn the_tones_of_a_digit_in_a_pause_are_not_recorded() {
    let peak = |is_paused| {
        let mut processor = new_processor(format(AudioCodec::G722, 9, 20));
        let file = FileRecording {
            name: "call.wav".to_owned(),
            offset: Duration::ZERO,
        };
        processor.attach(Instant::ZERO, 1, Some(&Attachment::Recording(file)));
        processor.attachments().set_paused(is_paused, &[]);
        let digit: Vec<u8> = (0..160)
            .map(|at| codec::encode(Law::A, crate::dtmf::tones::tone('4', at)))
            .collect();
        for n in 0..100 {
            processor.attachments().set_paused(is_paused && n < 10, &[]);
            step(
                &mut processor,
                CALLER,
                (n, u32::from(n) * 160),
                8,
                if n < 10 { &digit } else { &[0xD5; 160] },
            );
        }
        let parts = std::iter::from_fn(|| processor.poll_output());
        parts
            .filter_map(|(_, output)| {
                if let AttachmentOutput::Part { samples, .. } = output {
                    samples.into_iter().max()
                } else {
                    None
                }
            })
            .max()
    };
    // 8 is the A-law's value nearest to silence.
    assert!(peak(false) > Some(1_000) && peak(true) == Some(8));
}

#[test]
fn audio_that_cannot_be_decoded_fails_a_recording_but_noise_and_digits_do_not() {
    for (payload, length, fails) in [
        (18, 20, true),
        (8, 160, false),
        (13, 11, false),
        (101, 4, false),
    ] {
        let mut processor = new_processor(format(AudioCodec::Pcmu, 0, 20));
        let file = FileRecording {
            name: "call.wav".to_owned(),
            offset: Duration::ZERO,
        };
        processor.attach(Instant::ZERO, 7, Some(&Attachment::Recording(file)));
        for n in 0..150 {
            step(
                &mut processor,
                CALLER,
                (n, u32::from(n) * 160),
                payload,
                &vec![1; length],
            );
        }
        assert_eq!(
            matches!(processor.poll_event(), Some((_, Event::Undecodable(7)))),
            fails,
            "{payload}"
        );
    }
}

/// The caller's format is PCMA.
#[test]
fn a_codec_that_a_peer_has_used_before_its_last_offer_is_still_recorded() {
    for (payload, codec) in [(0, AudioCodec::Pcmu), (9, AudioCodec::G722)] {
        let mut new_processor = new_processor(format(AudioCodec::Pcmu, 0, 20));
        let file = FileRecording {
            name: "call.wav".to_owned(),
            offset: Duration::ZERO,
        };
        new_processor.attach(Instant::ZERO, 7, Some(&Attachment::Recording(file)));
        let rate = Rate::of(codec, None);
        let mut encoder = Encoder::new(codec, rate);
        let square: Vec<i16> = (0..20 * rate.per_ms())
            .map(|sample| if sample % 16 < 8 { 8_000 } else { -8_000 })
            .collect();
        for number in 0..150 {
            let mut audio = Vec::new();
            encoder.encode(&square, &mut audio);
            step(
                &mut new_processor,
                CALLER,
                (number, u32::from(number) * 160),
                payload,
                &audio,
            );
        }
        assert!(new_processor.poll_event().is_none(), "{codec:?}");
        let Some((_, AttachmentOutput::Part { samples, .. })) = new_processor.poll_output() else {
            panic!("{codec:?} gives no part");
        };
        assert!(samples.into_iter().max() > Some(7_000), "{codec:?}");
    }
}

/// The packets that are sent on at each step, when those of the caller arrive in this order.
fn sent_at_each_step(order: &[u16]) -> Vec<usize> {
    let mut new_processor = new_processor(format(AudioCodec::G722, 9, 20));
    let mut counts = Vec::new();
    for (step, number) in (1..).zip(order) {
        let now = Instant::ZERO + TICK * step;
        let timestamp = u32::from(*number) * 160;
        let bytes = [
            &[0x80, 8],
            &number.to_be_bytes()[..],
            &timestamp.to_be_bytes(),
            &[0, 0, 0, 7],
            &[0x2A; 160],
        ]
        .concat();
        new_processor.receive(
            now,
            CALLER,
            Packet::new(Component::Rtp, read_rtp(&bytes), bytes.len()),
            &bytes,
        );
        counts.push(std::iter::from_fn(|| new_processor.poll_packet()).count());
    }
    counts
}

#[test]
fn only_a_packet_after_a_gap_waits_and_for_60_ms_at_most() {
    assert_eq!(sent_at_each_step(&[1, 2, 3, 4]), [1, 1, 1, 1]);
    assert_eq!(sent_at_each_step(&[1, 3, 2, 4]), [1, 0, 2, 1]);
    // The lost packet is concealed, and dropped when it comes.
    assert_eq!(
        sent_at_each_step(&[1, 3, 4, 5, 6, 2, 7]),
        [1, 0, 0, 0, 5, 0, 1]
    );
}

/// Plays a clip to the callee during these periods of 20 ms.
fn play_clip(processor: &mut Processor, clip: &Clip, periods: std::ops::Range<u16>) {
    let header = RtpHeader {
        payload: 0,
        sequence: 0,
        timestamp: 0,
        ssrc: 5,
    };
    processor.set_listener(Some(CALLEE));
    for (index, n) in periods.enumerate() {
        let mut payload = [0; FRAME];
        clip.fill(Law::Mu, index, &mut payload);
        let now = Instant::ZERO + TICK * n.into();
        processor.play(now, &header, &payload, Some((clip, index)));
        processor.tick(now);
    }
    processor.set_listener(None);
}

/// A second of [`tone`], repeated.
fn music(codec: AudioCodec) -> Clip {
    Clip {
        prompt: crate::Prompt::new(&tone().repeat(50)),
        start: 0,
        is_repeated: true,
        lead_in: lead_in(codec),
    }
}

/// The peak of each packet of audio for the callee, as one decoder gives it.
fn peaks(codec: AudioCodec, sent: &[Generated]) -> Vec<u16> {
    let mut decoder = Decoder::new(codec, Rate::of(codec, Some(AudioCodec::Pcma)));
    let mut peaks = Vec::new();
    for packet in sent {
        if packet.side == CALLEE
            && packet.component == Component::Rtp
            && packet.bytes[1] & 0x7F == 96
        {
            let mut samples = Vec::new();
            assert!(decoder.decode(&packet.bytes[12..], &mut samples));
            peaks.extend(samples.iter().map(|sample| sample.unsigned_abs()).max());
        }
    }
    peaks
}

/// G.722 and Opus predict from earlier audio, so frames of another encoder could be decoded as bursts of full scale.
#[test]
fn music_keeps_its_level_after_other_audio_and_so_does_the_audio_that_follows_it() {
    for codec in [AudioCodec::G722, AudioCodec::Opus] {
        for before in [0, 1, 7, 20] {
            let mut processor = new_processor(format(codec, 96, 20));
            let mut sent = send_tone(&mut processor, 0..before);
            play_clip(&mut processor, &music(codec), before..before + 130);
            sent.extend(send_tone(&mut processor, before + 130..before + 150));
            let peaks = peaks(codec, &sent);
            assert_eq!(peaks.len(), usize::from(before) + 150);
            assert!(
                peaks.iter().all(|peak| *peak < 14_000),
                "{codec:?}: {peaks:?}"
            );
            let audible = &peaks[usize::from(before) + lead_in(codec) + 1..];
            assert!(
                audible.iter().all(|peak| *peak > 6_000),
                "{codec:?}: {peaks:?}"
            );
        }
    }
}

#[test]
fn listeners_of_a_clip_are_sent_the_same_frames_after_different_audio() {
    for (codec, ticks) in [(AudioCodec::G722, 160), (AudioCodec::Opus, 960)] {
        let music = music(codec);
        let listen = |before: u16| -> Vec<Vec<u8>> {
            let mut processor = new_processor(format(codec, 96, 20));
            send_tone(&mut processor, 0..before);
            play_clip(&mut processor, &music, before..before + 100);
            let sent: Vec<Generated> = std::iter::from_fn(|| processor.poll_packet())
                .filter(|sent| sent.component == Component::Rtp)
                .collect();
            assert_eq!(timestamp_steps(&sent), vec![ticks; 99]);
            sent.iter().map(|sent| sent.bytes[12..].to_vec()).collect()
        };
        assert_eq!(listen(13), listen(0), "{codec:?}");
    }
}

#[test]
fn a_listener_of_a_clip_keeps_another_packet_time() {
    let mut processor = new_processor(format(AudioCodec::Opus, 96, 40));
    play_clip(&mut processor, &music(AudioCodec::Opus), 0..20);
    let sent: Vec<Generated> = std::iter::from_fn(|| processor.poll_packet())
        .filter(|sent| sent.component == Component::Rtp)
        .collect();
    assert_eq!(timestamp_steps(&sent), vec![1_920; 9]);
}

#[test]
fn music_continues_at_its_level_after_a_digit() {
    for codec in [AudioCodec::G722, AudioCodec::Opus] {
        let mut processor = new_processor(format(codec, 96, 20));
        let music = music(codec);
        let header = RtpHeader {
            payload: 0,
            sequence: 0,
            timestamp: 0,
            ssrc: 5,
        };
        processor.set_listener(Some(CALLEE));
        for index in 0..80 {
            let now = Instant::ZERO + TICK * index as u32;
            if index == 40 {
                processor.press(now, CALLEE, ('5', 100), false);
            }
            let mut payload = [0; FRAME];
            music.fill(Law::Mu, index, &mut payload);
            processor.play(now, &header, &payload, Some((&music, index)));
            processor.tick(now);
        }
        let sent: Vec<Generated> = std::iter::from_fn(|| processor.poll_packet()).collect();
        let peaks = peaks(codec, &sent);
        assert!(
            (60..80).contains(&peaks.len()),
            "{codec:?}: {}",
            peaks.len()
        );
        assert!(
            peaks.iter().all(|peak| *peak < 14_000),
            "{codec:?}: {peaks:?}"
        );
        // A new Opus encoder begins with one packet of silence.
        let quiet = peaks[20..].iter().filter(|peak| **peak < 6_000).count();
        assert_eq!(
            quiet,
            usize::from(codec == AudioCodec::Opus),
            "{codec:?}: {peaks:?}"
        );
    }
}

/// A processor that only records a call in PCMA.
fn recording_processor() -> Processor {
    let audio = Audio {
        ingress: Some(format(AudioCodec::Pcma, 8, 20)),
        egress: Some(AudioFormat {
            digits: DigitMethod::Info,
            ..format(AudioCodec::Pcma, 8, 20)
        }),
        is_transcoded: false,
        is_held: false,
        seed: 1,
    };
    let file = FileRecording {
        name: "call.wav".to_owned(),
        offset: Duration::ZERO,
    };
    let mut processor = Processor::new(Instant::ZERO, audio);
    processor.attach(Instant::ZERO, 7, Some(&Attachment::Recording(file)));
    processor
}

/// Plays 20 s of a call with loss, reordering, digits and pauses. Returns the outputs with their ticks, and the most inputs
/// that were deferred.
fn record_rough_call(seed: u64, may_defer: bool) -> (Vec<(u32, String)>, usize) {
    let mut rng = Rng::from_u64(seed);
    let mut processor = recording_processor();
    let mut outputs = Vec::new();
    let mut deferred_max = 0;
    for tick in 0..1_000_u32 {
        let now = Instant::ZERO + TICK * tick;
        for side in SIDES {
            let number = match rng.below(20) {
                0 => continue,
                1 => tick + 2,
                2 => tick.saturating_sub(1),
                _ => tick,
            };
            let mut bytes = vec![0; 172];
            rng.fill(&mut bytes);
            bytes[..2].copy_from_slice(&[0x80, if rng.below(200) == 0 { 13 } else { 8 }]);
            bytes[2..4].copy_from_slice(&(number as u16).to_be_bytes());
            bytes[4..8].copy_from_slice(&(number * 160).to_be_bytes());
            bytes[8..12].fill(7);
            let packet = Packet::new(Component::Rtp, read_rtp(&bytes), bytes.len());
            processor.receive(now, side, packet, &bytes);
        }
        match rng.below(200) {
            0 => processor.attachments().set_paused(rng.below(2) == 0, &[]),
            1 => processor.press(now, CALLEE, ('5', 100), false),
            2 => processor.press(now, CALLER, ('6', 100), false),
            _ => {}
        }
        processor.tick(now);
        if !may_defer {
            processor.catch_up();
        }
        if tick == 999 {
            processor.attachments().clear(now);
        }
        deferred_max = deferred_max.max(processor.deferred.inputs.len());
        while let Some(packet) = processor.poll_packet() {
            outputs.push((tick, format!("{packet:?}")));
        }
        while let Some(output) = processor.poll_output() {
            outputs.push((tick, format!("{output:?}")));
        }
        while let Some(event) = processor.poll_event() {
            outputs.push((tick, format!("{event:?}")));
        }
    }
    (outputs, deferred_max)
}

#[test]
fn deferred_inputs_give_the_same_outputs_at_the_same_times() {
    for seed in 0..4 {
        let (expected, never) = record_rough_call(seed, false);
        let (outputs, deferred_max) = record_rough_call(seed, true);
        assert_eq!(never, 0);
        assert!(deferred_max > 50, "{deferred_max}");
        assert!(expected.len() >= 49, "a part is due every 400 ms");
        assert!(outputs == expected, "seed {seed}");
    }
}
