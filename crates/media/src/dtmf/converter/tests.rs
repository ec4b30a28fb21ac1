//! DTMF conversion, packet by packet, from what telephones send to what the receiver decodes.

use std::f32::consts::TAU;

use super::*;
use crate::read_rtp;

const TONES: DigitsAs = DigitsAs::Tones {
    law: Law::A,
    relaxed: false,
};
const EVENTS: DigitsAs = DigitsAs::Events {
    inbound: 101,
    outbound: 96,
    clock_rate: 8_000,
};
const SSRC: u32 = 0x0708_090A;
const ALL: &str = "0123456789*#ABCD";

/// The packet's octets, as a telephone sends it.
fn packet(payload: u8, sequence: u16, timestamp: u32, octets: &[u8]) -> Vec<u8> {
    let mut packet = vec![0x80, payload];
    packet.extend(sequence.to_be_bytes());
    packet.extend(timestamp.to_be_bytes());
    packet.extend(SSRC.to_be_bytes());
    packet.extend(octets);
    packet
}

fn convert(converter: &mut Converter, packet: &[u8]) -> Option<Vec<u8>> {
    let mut buffer = packet.to_vec();
    buffer.resize(packet.len().max(REPLACED_MAX), 0);
    let header = read_rtp(packet).expect("RTP");
    let (header, length) = converter.convert(header, &mut buffer, packet.len())?;
    buffer.truncate(length);
    assert_eq!(
        read_rtp(&buffer),
        Some(header),
        "the returned header matches the packet"
    );
    Some(buffer)
}

/// A stream of 20 ms packets of G.711.
fn stream(samples: &[i16]) -> Vec<Vec<u8>> {
    let octets: Vec<u8> = samples
        .iter()
        .map(|sample| encode(Law::A, *sample))
        .collect();
    // Over the wrap of the numbers.
    let numbered = octets.chunks(160).enumerate();
    numbered
        .map(|(i, part)| packet(8, 65_500u16.wrapping_add(i as u16), i as u32 * 160, part))
        .collect()
}

/// Two tones as ITU-T Q.23 has them, written by hand.
fn pitches(key: char) -> [f32; 2] {
    let (low, high) = match key {
        '1' => (697.0, 1209.0),
        '2' => (697.0, 1336.0),
        '3' => (697.0, 1477.0),
        'A' => (697.0, 1633.0),
        '4' => (770.0, 1209.0),
        '5' => (770.0, 1336.0),
        '6' => (770.0, 1477.0),
        'B' => (770.0, 1633.0),
        '7' => (852.0, 1209.0),
        '8' => (852.0, 1336.0),
        '9' => (852.0, 1477.0),
        'C' => (852.0, 1633.0),
        '*' => (941.0, 1209.0),
        '0' => (941.0, 1336.0),
        '#' => (941.0, 1477.0),
        'D' => (941.0, 1633.0),
        _ => (0.0, 0.0),
    };
    [low, high]
}

/// Keys as tones of so many milliseconds, each with so much silence behind it.
fn typed(keys: &str, on: usize, off: usize) -> Vec<i16> {
    let wave = |hertz: f32, n: usize| 5_000.0 * (TAU * hertz * n as f32 / 8_000.0).sin();
    let key = |key: char| {
        let [low, high] = pitches(key);
        (0..on * 8)
            .map(move |n| (wave(low, n) + wave(high, n)) as i16)
            .chain(std::iter::repeat_n(0, off * 8))
    };
    keys.chars().flat_map(key).collect()
}

/// The audio of a stream: each packet at its timestamp, with silence between. Sequence numbers must have no gap.
fn rendered(packets: &[Vec<u8>]) -> Vec<i16> {
    let headers: Vec<_> = packets
        .iter()
        .map(|packet| read_rtp(packet).expect("RTP"))
        .collect();
    for pair in headers.windows(2) {
        assert_eq!(
            (pair[0].ssrc, pair[1].sequence),
            (SSRC, pair[0].sequence.wrapping_add(1))
        );
    }
    let end = headers
        .iter()
        .map(|header| header.timestamp as usize)
        .max()
        .unwrap_or_default()
        + 960;
    let mut samples = vec![0; end];
    for (header, packet) in headers.iter().zip(packets) {
        assert_eq!(header.payload, 8, "nothing but audio");
        let start = header.timestamp as usize;
        for (place, octet) in samples[start..].iter_mut().zip(&packet[12..]) {
            *place = decode(Law::A, *octet);
        }
    }
    samples
}

fn keys_in(samples: &[i16]) -> String {
    let mut detector = ToneDetector::new(false);
    samples
        .chunks(80)
        .filter_map(|part| detector.detect(part.iter().copied()))
        .collect()
}

/// Each event of a stream once: its key, its duration and the number of end packets.
fn events(packets: &[Vec<u8>]) -> Vec<(char, u16, usize)> {
    let mut all: Vec<(u32, char, u16, usize)> = Vec::new();
    for packet in packets.iter().filter(|packet| packet[1] & 0x7F == 96) {
        let timestamp = read_rtp(packet).expect("RTP").timestamp;
        let code = key(packet[12]).expect("a key");
        let is_end = packet[13] & 0x80 != 0;
        let duration = u16::from_be_bytes([packet[14], packet[15]]);
        let is_new = all.last().is_none_or(|last| last.0 != timestamp);
        assert_eq!(
            packet[1] & 0x80 != 0,
            is_new,
            "the first of an event is marked (RFC 4733 §2.2.1)"
        );
        match all.last_mut() {
            Some(last) if !is_new => {
                assert!(last.1 == code && last.2 <= duration);
                last.2 = duration;
                last.3 += usize::from(is_end);
            }
            _ => all.push((timestamp, code, duration, usize::from(is_end))),
        }
    }
    all.into_iter()
        .map(|(_, code, duration, ends)| (code, duration, ends))
        .collect()
}

#[test]
fn all_keys_go_through_tones_events_and_tones_again() {
    for phase in (0..160).step_by(20) {
        let samples = [vec![0; phase], typed(ALL, 50, 50), vec![0; 2_400]].concat();
        let mut there = Converter::new(TONES, EVENTS);
        let mut back = Converter::new(BACK, TONES);
        let between: Vec<_> = stream(&samples)
            .iter()
            .filter_map(|packet| convert(&mut there, packet))
            .collect();
        let sent = events(&between);
        assert_eq!(
            sent.iter().map(|event| event.0).collect::<String>(),
            ALL,
            "at {phase}"
        );
        // 50 ms are 400 samples. Measured every 10 ms, they may look 10 ms shorter.
        assert!(
            sent.iter()
                .all(|(_, long, ends)| (320..=400).contains(long) && *ends == 3),
            "{sent:?}"
        );
        let after: Vec<_> = between
            .iter()
            .filter_map(|packet| convert(&mut back, packet))
            .collect();
        assert_eq!(keys_in(&rendered(&after)), ALL, "at {phase}");
    }
}

/// The same events, to be read again.
const BACK: DigitsAs = DigitsAs::Events {
    inbound: 96,
    outbound: 101,
    clock_rate: 8_000,
};

#[test]
fn a_tone_is_muted_as_soon_as_it_may_be_one() {
    let samples = [vec![0; 320], typed("5", 100, 100)].concat();
    let mut converter = Converter::new(TONES, EVENTS);
    let after: Vec<_> = stream(&samples)
        .iter()
        .filter_map(|packet| convert(&mut converter, packet))
        .collect();
    let payloads: Vec<_> = after.iter().map(|packet| packet[1] & 0x7F).collect();
    // 40 ms of silence and 20 ms in which the tone is suspected; the event, of which 80 ms are left and which is over 40 ms behind
    // its tone; its end twice more; audio again.
    assert_eq!(payloads, [8, 8, 8, 96, 96, 96, 96, 96, 96, 96, 96, 8]);
    let silence = encode(Law::A, 0);
    for packet in after.iter().filter(|packet| packet[1] == 8) {
        assert!(packet[12..].iter().all(|octet| *octet == silence));
    }
    // The event began with the tone: 40 ms are 320 samples.
    assert_eq!(read_rtp(&after[3]).expect("RTP").timestamp, 320);
    assert_eq!(events(&after), [('5', 800, 3)]);
}

/// An event as telephones send it: every 20 ms, the audio suspended; its end three times, at that pace or at once.
fn event(sequence: &mut u16, (start, code): (u32, u8), ms: u16) -> Vec<Vec<u8>> {
    let mut next = |duration: u16, end: u8| {
        let [d0, d1] = duration.to_be_bytes();
        *sequence = sequence.wrapping_add(1);
        packet(101, *sequence, start, &[code, end | 10, d0, d1])
    };
    let mut all: Vec<_> = (1..ms / 20).map(|n| next(n * 160, 0)).collect();
    all.extend((0..3).map(|_| next(ms * 8, 0x80)));
    all
}

#[test]
fn events_become_tones_whether_their_ends_come_paced_or_at_once() {
    for pause in [60, 20] {
        let mut sequence = 7;
        let mut time = 0;
        let mut packets = Vec::new();
        for code in 0..16 {
            packets.extend(event(&mut sequence, (time, code), 100));
            // The audio goes on behind the last end that had its own 20 ms, or behind the first.
            time += 800 + if pause == 60 { 320 } else { 0 };
            for _ in 0..4 {
                sequence += 1;
                packets.push(packet(8, sequence, time, &[0xD5; 160]));
                time += 160;
            }
        }
        let mut converter = Converter::new(EVENTS, TONES);
        let after: Vec<_> = packets
            .iter()
            .filter_map(|packet| convert(&mut converter, packet))
            .collect();
        assert_eq!(keys_in(&rendered(&after)), ALL, "{pause}");
        // After a takeover the omitted packets are unknown, and no number may be used twice.
        let last = |all: &[Vec<u8>]| {
            read_rtp(all.last().expect("packets"))
                .expect("RTP")
                .sequence
        };
        assert!(last(&after) <= last(&packets));
    }
}

#[test]
fn audio_continues_if_its_clock_jumps_back_during_or_after_an_event() {
    for count in [1, usize::MAX] {
        let mut converter = Converter::new(EVENTS, TONES);
        let mut sequence = 0;
        for report in event(&mut sequence, (16_000, 5), 200).iter().take(count) {
            convert(&mut converter, report);
        }
        for n in 1..150u16 {
            let audio = packet(8, sequence + n, u32::from(n) * 160, &[0xD5; 160]);
            assert!(convert(&mut converter, &audio).is_some(), "{count}: {n}");
        }
    }
}

#[test]
fn lost_packets_of_an_event_cost_no_digit() {
    let mut sequence = 0;
    let all = event(&mut sequence, (0, 5), 200);
    for lost in [
        vec![0],
        vec![3, 4, 5],
        vec![all.len() - 1, all.len() - 2],
        (1..all.len() - 1).collect(),
    ] {
        let mut converter = Converter::new(EVENTS, TONES);
        let kept = all
            .iter()
            .enumerate()
            .filter(|(i, _)| !lost.contains(i))
            .map(|(_, packet)| packet.clone());
        let audio =
            (1..20u16).map(|n| packet(8, sequence + n, 1_600 + u32::from(n) * 160, &[0xD5; 160]));
        let after: Vec<_> = kept
            .chain(audio)
            .filter_map(|packet| convert(&mut converter, &packet))
            .collect();
        let mut detector = ToneDetector::new(false);
        let octets = after.iter().flat_map(|packet| &packet[12..]);
        let samples: Vec<i16> = octets.map(|octet| decode(Law::A, *octet)).collect();
        let keys: String = samples
            .chunks(80)
            .filter_map(|chunk| detector.detect(chunk.iter().copied()))
            .collect();
        assert_eq!(keys, "5", "without {lost:?}");
    }
}

#[test]
fn info_digits_become_tones_or_events() {
    let silence = stream(&[0; 8_000]);
    let mut converter = Converter::new(DigitsAs::Info, TONES);
    for key in "1#".chars() {
        converter.press(key, 100);
    }
    let after: Vec<_> = silence
        .iter()
        .filter_map(|packet| convert(&mut converter, packet))
        .collect();
    assert_eq!(
        (after.len(), keys_in(&rendered(&after)).as_str()),
        (silence.len(), "1#")
    );

    let mut converter = Converter::new(DigitsAs::Info, EVENTS);
    for key in "1#".chars() {
        converter.press(key, 100);
    }
    let after: Vec<_> = silence
        .iter()
        .filter_map(|packet| convert(&mut converter, packet))
        .collect();
    assert_eq!(
        (after.len(), events(&after)),
        (silence.len(), vec![('1', 800, 3), ('#', 800, 3)])
    );
}

#[test]
fn an_info_side_gets_the_digits_and_no_tones() {
    let mut typed_keys = Vec::new();
    let mut detect = |converter: &mut Converter, packets: &[Vec<u8>]| {
        let after: Vec<_> = packets
            .iter()
            .filter_map(|packet| convert(converter, packet))
            .collect();
        typed_keys.extend(std::iter::from_fn(|| converter.poll_info()));
        rendered(&after)
    };
    let samples = detect(
        &mut Converter::new(TONES, DigitsAs::Info),
        &stream(&typed("9", 100, 100)),
    );
    assert!(
        samples.iter().all(|sample| sample.abs() <= 8),
        "silence of the A-law"
    );
    let mut sequence = 0;
    let mut packets = event(&mut sequence, (0, 11), 160);
    packets.push(packet(8, sequence + 1, 1_600, &[0xD5; 160]));
    detect(&mut Converter::new(EVENTS, DigitsAs::Info), &packets);
    assert_eq!(typed_keys, [('9', 100), ('#', 160)]);
}

/// A packet that others have overtaken passes under its own number, or not at all.
#[test]
fn a_late_packet_takes_no_number_of_another() {
    let audio = |sequence: u16| packet(8, sequence, u32::from(sequence) * 160, &[0xD5; 160]);
    let flash = packet(101, 3, 480, &[16, 10, 0, 160]);
    let mut converter = Converter::new(EVENTS, TONES);
    let mut number = |packet: &[u8]| convert(&mut converter, packet).map(|sent| [sent[2], sent[3]]);
    assert_eq!(number(&audio(1)), Some([0, 1]));
    assert_eq!(number(&flash), None, "a flash is no digit");
    assert_eq!(
        (number(&audio(5)), number(&audio(4))),
        (Some([0, 4]), Some([0, 3]))
    );
    assert_eq!(number(&audio(2)), None);
}

#[test]
fn durations_are_in_the_clock_rate_of_the_events() {
    let wide = DigitsAs::Events {
        inbound: 96,
        outbound: 96,
        clock_rate: 48_000,
    };
    let mut sender = Converter::new(DigitsAs::Info, wide);
    sender.press('5', 120);
    let audio = (0..12).map(|n| packet(107, n, u32::from(n) * 960, &[0; 40]));
    let sent: Vec<_> = audio
        .filter_map(|packet| convert(&mut sender, &packet))
        .collect();
    assert_eq!(events(&sent), [('5', 120 * 48, 3)]);
    let mut receiver = Converter::new(wide, DigitsAs::Info);
    for packet in &sent {
        convert(&mut receiver, packet);
    }
    assert_eq!(receiver.poll_info(), Some(('5', 120)));
}

/// RFC 4733 §2.5.1.3. 3 s at 48 kHz are 144,000 ticks: two segments of 65,535, and one of 12,930.
#[test]
fn a_long_digit_is_sent_in_segments_and_received_as_one() {
    let wide = DigitsAs::Events {
        inbound: 96,
        outbound: 96,
        clock_rate: 48_000,
    };
    let mut sender = Converter::new(DigitsAs::Info, wide);
    sender.press('5', 3_000);
    let audio = (0..160).map(|n| packet(107, n, u32::from(n) * 960, &[0; 40]));
    let mut sent: Vec<_> = audio
        .filter_map(|packet| convert(&mut sender, &packet))
        .collect();
    sent.retain(|packet| packet[1] & 0x7F == 96);
    assert_eq!(
        sent.iter().filter(|packet| packet[1] & 0x80 != 0).count(),
        1,
        "only the first is marked"
    );

    let fields = |packet: &Vec<u8>| {
        let timestamp = read_rtp(packet).expect("RTP").timestamp;
        (
            timestamp,
            u16::from_be_bytes([packet[14], packet[15]]),
            packet[13] & 0x80 != 0,
        )
    };
    let finals: Vec<_> = sent
        .iter()
        .map(fields)
        .filter(|(_, duration, is_end)| *duration == 0xFFFF || *is_end)
        .collect();
    let expected = [
        [(0, 0xFFFF, false); 3],
        [(65_535, 0xFFFF, false); 3],
        [(131_070, 12_930, true); 3],
    ];
    assert_eq!(finals, expected.concat());

    let mut receiver = Converter::new(wide, DigitsAs::Info);
    for packet in &sent {
        convert(&mut receiver, packet);
    }
    assert!(matches!(receiver.poll_info(), Some(('5', 2_999..=3_000))));
    assert_eq!(receiver.poll_info(), None);
}

/// A receiver tells events apart by their source and timestamp.
#[test]
fn a_digit_is_sent_once_wherever_its_source_changes() {
    let samples = [vec![0; 320], typed("57", 100, 200)].concat();
    for change in 0..15 {
        let mut packets = stream(&samples);
        for packet in &mut packets[change..] {
            packet[8] = 0xFF;
        }
        let mut converter = Converter::new(TONES, EVENTS);
        let mut digits: Vec<_> = packets
            .iter()
            .filter_map(|packet| convert(&mut converter, packet))
            .filter(|packet| packet[1] & 0x7F == 96)
            .map(|packet| packet[4..13].to_vec())
            .collect();
        digits.dedup();
        let codes: Vec<u8> = digits.iter().map(|digit| digit[8]).collect();
        assert_eq!(codes, [5, 7], "at packet {change}");
    }
}
