//! A callee with Opus whose decoder has not had all packets of a transcoded stream.

use std::f32::consts::TAU;

use codec::{Decoder, Encoder, Rate};
use env::{Audio, AudioCodec, AudioFormat, DigitMethod};

use super::tests::{ID, addr, at, entry, side};
use super::*;

/// A caller with PCMU who sends a steady tone.
struct Call {
    session: RelaySession,
    tone: Vec<u8>,
    sequence: u16,
}

impl Call {
    fn new(hertz: f32) -> Call {
        let samples: Vec<i16> = (0..160u8)
            .map(|index| ((TAU * hertz * f32::from(index) / 8_000.0).sin() * LEVEL) as i16)
            .collect();
        let mut tone = Vec::new();
        Encoder::new(AudioCodec::Pcmu, Rate::Narrow).encode(&samples, &mut tone);
        Call {
            session: RelaySession::new(at(0), ID, to_callee(FIRST)),
            tone,
            sequence: 0,
        }
    }

    fn now(&self) -> Instant {
        at(u64::from(self.sequence) * 20)
    }

    /// Sends packets, and returns the payloads that the callee is sent.
    fn talk(&mut self, packets: usize) -> Vec<Vec<u8>> {
        let mut payloads = Vec::new();
        let mut buffer = [0; 1_500];
        for _ in 0..packets {
            self.sequence += 1;
            let now = self.now();
            let mut packet = vec![0x80, 0];
            packet.extend(self.sequence.to_be_bytes());
            packet.extend((u32::from(self.sequence) * 160).to_be_bytes());
            packet.extend([0, 0, 0, 7]);
            packet.extend(&self.tone);
            let length = packet.len();
            let from = addr("192.0.2.1:4000");
            let (side, rtp) = (RelaySide::Ingress, Component::Rtp);
            self.session
                .received(now, side, rtp, from, &mut packet, length);
            while let Some(sent) = self.session.poll_transmit(now, &mut buffer) {
                payloads.push(buffer[12..sent.length].to_vec());
            }
        }
        payloads
    }
}

fn to_callee(address: &str) -> RelayEntry {
    let format = |codec, payload| AudioFormat {
        codec,
        payload,
        ptime_ms: 20,
        opus: env::OpusParameters::default(),
        received: vec![(payload, codec)],
        received_events: Vec::new(),
        digits: DigitMethod::Info,
        is_relaxed: false,
    };
    let audio = Audio {
        ingress: Some(format(AudioCodec::Pcmu, 0)),
        egress: Some(format(AudioCodec::Opus, 111)),
        is_transcoded: true,
        is_held: false,
        seed: 1,
    };
    RelayEntry {
        egress: side("198.51.100.7:10002", Some(address), None),
        audio: Some(Box::new(audio)),
        ..entry()
    }
}

fn decode(decoder: &mut Decoder, payloads: &[Vec<u8>]) -> Vec<f32> {
    let mut samples = Vec::new();
    for payload in payloads {
        decoder.decode(payload, &mut samples);
    }
    samples.into_iter().map(f32::from).collect()
}

/// The amplitude of a tone with the energy of these samples, as a share of the caller's.
fn level(samples: &[f32]) -> f32 {
    let energy: f32 = samples.iter().map(|sample| sample.powi(2)).sum();
    (2.0 * energy / samples.len() as f32).sqrt() / LEVEL
}

/// Checks that, from 100 ms after an interruption on, a decoder without the earlier packets gives the same tone as one with them.
fn check(interrupt: impl Fn(&mut Call)) {
    for hertz in (550..1_400u16).step_by(50) {
        let mut call = Call::new(hertz.into());
        let earlier = call.talk(5);
        interrupt(&mut call);
        let later = call.talk(40);
        let [first, second] = [&earlier[..], &[]].map(|history| {
            let mut decoder = Decoder::new(AudioCodec::Opus, Rate::Wide);
            decode(&mut decoder, history);
            decode(&mut decoder, &later[..5]);
            decode(&mut decoder, &later[5..])
        });
        let difference: Vec<f32> = first.iter().zip(&second).map(|(a, b)| a - b).collect();
        let [tone, difference] = [level(&second), level(&difference)];
        assert!(tone > 0.5, "{hertz} Hz at {tone}");
        assert!(difference < 0.05, "{hertz} Hz differs by {difference}");
    }
}

#[test]
fn a_new_peer_needs_no_earlier_packet() {
    check(|call| {
        call.session
            .update(call.now(), to_callee("203.0.113.9:5002"));
    });
}

#[test]
fn a_peer_needs_no_earlier_packet_after_hold() {
    check(|call| {
        let mut held = to_callee(FIRST);
        held.egress.receives = false;
        call.session.update(call.now(), held);
        assert!(call.talk(3).is_empty());
        call.session.update(call.now(), to_callee(FIRST));
    });
}

const FIRST: &str = "203.0.113.9:5000";
const LEVEL: f32 = 7_000.0;
