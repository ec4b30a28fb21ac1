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

/// What the callee gets of a press.
#[derive(Debug, Default, PartialEq, Eq)]
struct Delivery {
    infos: usize,
    event_packets: usize,
    tone_ms: usize,
}

/// Sends the caller's RTP packet, and adds what the callee gets of it.
fn deliver(session: &mut RelaySession, now: Instant, packet: &[u8], delivery: &mut Delivery) {
    let mut buffer = [0; 1_500];
    buffer[..packet.len()].copy_from_slice(packet);
    let from = addr("192.0.2.1:4000");
    let side = RelaySide::Ingress;
    let verdict = session.received(now, side, Component::Rtp, from, &mut buffer, packet.len());
    match verdict {
        Verdict::Forward { .. } if buffer[1] & 0x7F == EVENT => delivery.event_packets += 1,
        Verdict::Forward { length, .. } => delivery.tone_ms += (length - 12) / 8,
        Verdict::Drop(_) => {}
    }
    while let Some(event) = session.poll_event() {
        delivery.infos += usize::from(matches!(event, RelayEvent::InfoDigit { .. }));
    }
}

/// A press with three updates and three ends, whose conversion to `egress` ends after so many packets.
fn press(egress: DigitsAs, converted_packets: u16) -> (RelaySession, Delivery) {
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
    let mut delivery = Delivery::default();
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
        deliver(&mut session, now, &packet, &mut delivery);
    }
    (session, delivery)
}

fn check_press(egress: DigitsAs, converted_packets: u16, expected: [usize; 3]) {
    let (_, got) = press(egress, converted_packets);
    assert_eq!([got.infos, got.event_packets, got.tone_ms], expected);
}

#[test]
fn an_event_is_one_digit_if_its_conversion_ends_meanwhile() {
    check_press(DigitsAs::Info, 2, [0, 4, 0]);
    check_press(DigitsAs::Info, 4, [1, 0, 0]);
}

#[test]
fn an_event_continues_unless_its_tone_has_lasted_40_ms() {
    let tones = DigitsAs::Tones {
        law: Law::Mu,
        relaxed: false,
    };
    check_press(tones, 1, [0, 5, 20]);
    check_press(tones, 2, [0, 0, 40]);
}

#[test]
fn the_kernel_gets_a_stream_only_when_its_delivered_event_is_past() {
    let (mut session, mut delivery) = press(DigitsAs::Info, 4);
    for (sequence, timestamp, is_plain) in [(6u16, 8_000u32, false), (7, 160_000, true)] {
        let mut packet = vec![0x80, 0];
        packet.extend(sequence.to_be_bytes());
        packet.extend(timestamp.to_be_bytes());
        packet.extend([0, 0, 0, 7]);
        packet.extend([0xFF; 160]);
        let now = at(u64::from(timestamp / 8));
        deliver(&mut session, now, &packet, &mut delivery);
        let link = session.link_from(RelaySide::Ingress).unwrap();
        assert_eq!(link.is_plain(), is_plain);
    }
}

const EVENT: u8 = 101;
