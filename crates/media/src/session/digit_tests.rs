//! A caller's digit that is running when the session changes.

use env::{Audio, AudioCodec, AudioFormat, DigitMethod, Digits, DigitsAs, EventFormat, Law};

use super::tests::{ID, addr, at, entry, side};
use super::*;
use crate::dtmf::tones::tone;
use crate::packet::read_rtp;

/// The caller sends tones in PCMU, and the callee takes events.
fn converted() -> RelayEntry {
    RelayEntry {
        egress: side("198.51.100.7:10002", Some("203.0.113.9:5000"), None),
        digits: Some(Digits {
            ingress: DigitsAs::Tones {
                law: Law::Mu,
                relaxed: false,
            },
            egress: DigitsAs::Events {
                inbound: EVENT,
                outbound: EVENT,
                clock_rate: 8_000,
            },
        }),
        ..entry()
    }
}

/// The same, after the callee has changed to PCMA.
fn transcoded() -> RelayEntry {
    let format = |codec, payload, digits| AudioFormat {
        codec,
        payload,
        ptime_ms: 20,
        opus: env::OpusParameters::default(),
        received: vec![(payload, codec)],
        received_events: Vec::new(),
        digits,
        is_relaxed: false,
    };
    let events = DigitMethod::Events(EventFormat {
        payload: EVENT,
        clock_rate: 8_000,
    });
    let audio = Audio {
        ingress: Some(format(AudioCodec::Pcmu, 0, DigitMethod::Tones)),
        egress: Some(format(AudioCodec::Pcma, 8, events)),
        is_transcoded: true,
        is_held: false,
        seed: 1,
    };
    RelayEntry {
        digits: None,
        audio: Some(Box::new(audio)),
        ..converted()
    }
}

/// The number of events that the callee gets of two presses of 160 ms, if `change` follows the fourth packet.
fn count_events(change: impl Fn(&mut RelaySession, Instant)) -> usize {
    let mut session = RelaySession::new(at(0), ID, converted());
    let mut events = Vec::new();
    let mut buffer = [0; 1_500];
    for sequence in 0..48u16 {
        let now = at(u64::from(sequence) * 20);
        let timestamp = u32::from(sequence) * 160;
        let is_pressed = sequence % 24 < 8;
        let mut packet = vec![0x80, 0];
        packet.extend(sequence.to_be_bytes());
        packet.extend(timestamp.to_be_bytes());
        packet.extend([0, 0, 0, 7]);
        packet.extend((timestamp..timestamp + 160).map(|position| {
            let sample = if is_pressed { tone('5', position) } else { 0 };
            codec::encode(Law::Mu, sample)
        }));
        let length = packet.len();
        buffer[..length].copy_from_slice(&packet);

        let mut note = |packet: &[u8]| {
            let header = read_rtp(packet).expect("RTP");
            if header.payload == EVENT && packet[12] == 5 {
                events.push((header.ssrc, header.timestamp));
            }
        };
        let from = addr("192.0.2.1:4000");
        let side = RelaySide::Ingress;
        let rtp = Component::Rtp;
        if let Verdict::Forward { length, .. } =
            session.received(now, side, rtp, from, &mut buffer, length)
        {
            note(&buffer[..length]);
        }
        session.tick(now);
        while let Some(sent) = session.poll_transmit(now, &mut buffer) {
            if sent.component == rtp {
                note(&buffer[..sent.length]);
            }
        }
        if sequence == 3 {
            change(&mut session, now);
        }
    }
    events.dedup();
    events.len()
}

#[test]
fn a_tone_is_one_event_if_transcoding_begins_meanwhile() {
    assert_eq!(count_events(|_, _| {}), 2);
    assert_eq!(
        count_events(|session, now| session.update(now, transcoded())),
        2
    );
}

#[test]
fn a_tone_is_one_event_if_another_digit_is_sent_meanwhile() {
    assert_eq!(
        count_events(|session, now| session.send_digit(now, RelaySide::Egress, '1', 60)),
        2
    );
}

/// The INFO digits and the event packets that the callee gets of a press with three updates and three ends, if the
/// conversion from events to `egress` ends after so many packets.
fn count_infos_and_packets(egress: DigitsAs, converted_packets: u16) -> (usize, usize) {
    let plain = || RelayEntry {
        digits: None,
        ..converted()
    };
    let digits = Some(Digits {
        ingress: DigitsAs::Events {
            inbound: EVENT,
            outbound: EVENT,
            clock_rate: 8_000,
        },
        egress,
    });
    let mut session = RelaySession::new(at(0), ID, RelayEntry { digits, ..plain() });
    let mut infos = 0;
    let mut packets = 0;
    let mut buffer = [0; 1_500];
    for sequence in 0..6u16 {
        let now = at(u64::from(sequence) * 20);
        if sequence == converted_packets {
            session.update(now, plain());
        }
        let mut packet = vec![0x80, EVENT];
        packet.extend(sequence.to_be_bytes());
        packet.extend([0, 0, 1, 0, 0, 0, 0, 7]);
        packet.extend([5, if sequence < 3 { 0x0A } else { 0x8A }]);
        packet.extend((160 * (sequence.min(3) + 1)).to_be_bytes());
        buffer[..packet.len()].copy_from_slice(&packet);
        let from = addr("192.0.2.1:4000");
        let side = RelaySide::Ingress;
        let rtp = Component::Rtp;
        let verdict = session.received(now, side, rtp, from, &mut buffer, packet.len());
        let is_event = buffer[1] & 0x7F == EVENT;
        packets += usize::from(is_event && matches!(verdict, Verdict::Forward { .. }));
        while let Some(event) = session.poll_event() {
            infos += usize::from(matches!(event, RelayEvent::InfoDigit { .. }));
        }
    }
    (infos, packets)
}

#[test]
fn an_event_is_one_digit_if_its_conversion_ends_meanwhile() {
    assert_eq!(count_infos_and_packets(DigitsAs::Info, 2), (0, 4));
    assert_eq!(count_infos_and_packets(DigitsAs::Info, 4), (1, 0));
}

#[test]
fn an_event_continues_unless_its_tone_has_lasted_40_ms() {
    let tones = DigitsAs::Tones {
        law: Law::Mu,
        relaxed: false,
    };
    assert_eq!(count_infos_and_packets(tones, 1), (0, 5));
    assert_eq!(count_infos_and_packets(tones, 2), (0, 0));
}

const EVENT: u8 = 101;
