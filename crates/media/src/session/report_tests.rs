//! What the relay reports of a stream, and what it changes in the peers' RTCP.

use std::time::Duration;

use env::RelaySide::{Egress, Ingress};
use env::{Digits, DigitsAs};

use super::tests::{ID, addr, at, entry, side};
use super::*;

fn session(change: impl FnOnce(&mut RelayEntry)) -> RelaySession {
    let mut entry = RelayEntry {
        egress: side("198.51.100.7:10002", Some("203.0.113.9:5000"), None),
        ..entry()
    };
    change(&mut entry);
    RelaySession::new(at(0), ID, entry)
}

/// The caller, whose SSRC is 7, sends a packet every 20 ms.
fn rtp(
    session: &mut RelaySession,
    sequence: u8,
    format: u8,
    timestamp: u32,
    payload: &[u8],
) -> Verdict {
    let mut buffer = [
        &[0x80, format, 0, sequence],
        &timestamp.to_be_bytes(),
        &[0, 0, 0, 7],
        payload,
    ]
    .concat();
    let now = at(20 * u64::from(sequence));
    let length = buffer.len();
    buffer.resize(1_024, 0);
    session.received(
        now,
        Ingress,
        Component::Rtp,
        addr("192.0.2.1:4000"),
        &mut buffer,
        length,
    )
}

/// A side sends these words as RTCP. Gives them as they are forwarded.
fn rtcp(session: &mut RelaySession, side: RelaySide, words: &[u32]) -> Vec<u32> {
    let from = addr(if side == Ingress {
        "192.0.2.1:4001"
    } else {
        "203.0.113.9:5001"
    });
    let mut buffer: Vec<u8> = words.iter().flat_map(|word| word.to_be_bytes()).collect();
    let verdict = session.received(
        at(900),
        side,
        Component::Rtcp,
        from,
        &mut buffer,
        words.len() * 4,
    );
    assert!(matches!(verdict, Verdict::Forward { .. }), "{verdict:?}");
    buffer
        .as_chunks::<4>()
        .0
        .iter()
        .map(|word| u32::from_be_bytes(*word))
        .collect()
}

/// RFC 3550 §7.2. Of five packets, the three of an event become INFO: 12 octets.
#[test]
fn reports_match_the_stream_without_the_packets_of_converted_digits() {
    let ingress = DigitsAs::Events {
        inbound: 101,
        outbound: 101,
        clock_rate: 8_000,
    };
    let mut session = session(|entry| {
        entry.digits = Some(Digits {
            ingress,
            egress: DigitsAs::Info,
        })
    });
    rtp(&mut session, 1, 8, 0, &[0xD5; 160]);
    for sequence in 2..=4 {
        rtp(&mut session, sequence, 101, 160, &[5, 0x8A, 1, 224]);
    }
    rtp(&mut session, 5, 8, 640, &[0xD5; 160]);

    let sender_report = |packets, octets| [0x80C8_0006, 7, 1, 2, 3, packets, octets];
    assert_eq!(
        rtcp(&mut session, Ingress, &sender_report(5, 332)),
        sender_report(2, 320)
    );
    // The callee has received the numbers 1 and 2. Its second block is about another source.
    let receiver_report = |highest| [0x82C9_000D, 9, 7, 0, highest, 0, 0, 0, 8, 0, 2, 0, 0, 0];
    assert_eq!(
        rtcp(&mut session, Egress, &receiver_report(2)),
        receiver_report(5)
    );
    // A report that names more blocks than it has passes as it is.
    assert_eq!(
        rtcp(&mut session, Egress, &[0x9FC9_0002, 9, 7]),
        [0x9FC9_0002, 9, 7]
    );
}

#[test]
fn the_score_is_that_of_the_codec_in_the_packets() {
    for (format, score) in [(8, 440), (18, 409)] {
        let mut session = session(|_| {});
        for sequence in 1..=20 {
            rtp(
                &mut session,
                sequence,
                format,
                160 * u32::from(sequence),
                &[0; 20],
            );
        }
        assert_eq!(session.figures().ingress.mos_x100, score);
    }
}

#[test]
fn a_pause_after_comfort_noise_is_not_reported_as_silence() {
    for (format, is_reported) in [(8, true), (13, false)] {
        let mut session = session(|entry| entry.silence = Some(Duration::from_secs(10)));
        assert!(matches!(
            rtp(&mut session, 1, format, 0, &[64]),
            Verdict::Forward { length: 13, .. }
        ));
        session.handle_timeout(at(60_000));
        let mut events = std::iter::from_fn(|| session.poll_event());
        assert_eq!(
            events.any(|event| event
                == RelayEvent::Silent {
                    id: ID,
                    side: Ingress
                }),
            is_reported
        );
    }
}

#[test]
fn the_last_packet_time_ignores_unknown_sources() {
    let mut session = session(|_| {});
    rtp(&mut session, 1, 8, 0, &[0xD5; 160]);
    rtcp(&mut session, Egress, &[0x80C9_0001, 9]);
    let mut packet = [0x80, 8, 0, 2, 0, 0, 0, 160, 0, 0, 0, 7];
    session.received(
        at(950),
        Ingress,
        Component::Rtp,
        addr("192.0.2.66:4000"),
        &mut packet,
        12,
    );
    let figures = session.figures();
    assert_eq!(
        (figures.ingress.last_at, figures.egress.last_at),
        (Some(at(20)), Some(at(900)))
    );
}
