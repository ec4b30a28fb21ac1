//! Playback to a caller with G.722.

use std::time::Duration;

use codec::{Encoder, Rate, Resampler};
use env::{Audio, AudioCodec, AudioFormat, DigitMethod, Law, Sound};

use super::tests::{ID, addr, at, entry};
use super::*;
use crate::dtmf::tones::tone;

/// A session and its time.
struct Caller {
    session: RelaySession,
    entry: RelayEntry,
    ms: u64,
    playbacks: u32,
}

impl Caller {
    fn new(ptime_ms: u16) -> Caller {
        let format = AudioFormat {
            codec: AudioCodec::G722,
            payload: 9,
            ptime_ms,
            opus: env::OpusParameters::default(),
            received: vec![(9, AudioCodec::G722)],
            received_events: Vec::new(),
            digits: DigitMethod::Tones,
            is_relaxed: false,
        };
        let audio = Audio {
            ingress: Some(format),
            egress: None,
            is_transcoded: false,
            is_held: false,
            seed: 1,
        };
        let entry = RelayEntry {
            audio: Some(Box::new(audio)),
            ..entry()
        };
        Caller {
            session: RelaySession::new(at(0), ID, entry.clone()),
            entry,
            ms: 0,
            playbacks: 0,
        }
    }

    fn play(&mut self, sound: Sound, prompt: Option<&Prompt>) {
        self.playbacks += 1;
        let playback = Playback {
            number: self.playbacks,
            to: RelaySide::Ingress,
            law: Law::A,
            events: None,
            relaxed: false,
            ssrc: 5,
            sound,
        };
        self.session.set_playback(at(self.ms), Some(playback));
        self.session.load(self.playbacks, prompt.cloned());
    }

    /// Lets periods of 20 ms pass, and returns the payloads that the caller is sent.
    fn pass(&mut self, periods: usize) -> Vec<Vec<u8>> {
        let mut payloads = Vec::new();
        let mut buffer = [0; 1_500];
        for _ in 0..periods {
            let now = at(self.ms);
            assert_eq!(self.session.poll_playback(now, &mut buffer), None);
            self.session.tick(now);
            while let Some(sent) = self.session.poll_transmit(now, &mut buffer) {
                if sent.component == Component::Rtp {
                    payloads.push(buffer[12..sent.length].to_vec());
                }
            }
            self.ms += 20;
        }
        payloads
    }

    /// Sends the digit 5 as a tone, and returns whether it is reported.
    fn press(&mut self) -> bool {
        let mut encoder = Encoder::new(AudioCodec::G722, Rate::Wide);
        let mut resampler = Resampler::new(Rate::Narrow);
        for frame in 0..15_u32 {
            self.pass(1);
            let sample = |n| {
                if frame < 10 {
                    tone('5', frame * 160 + n)
                } else {
                    0
                }
            };
            let samples: Vec<i16> = (0..160).map(sample).collect();
            let sequence = (self.ms / 20) as u16;
            let mut packet = vec![0x80, 9];
            packet.extend(sequence.to_be_bytes());
            packet.extend((u32::from(sequence) * 160).to_be_bytes());
            packet.extend([0, 0, 0, 7]);
            encoder.encode(&resampler.convert(&samples), &mut packet);
            let length = packet.len();
            let from = addr("192.0.2.1:4000");
            self.session.received(
                at(self.ms),
                RelaySide::Ingress,
                Component::Rtp,
                from,
                &mut packet,
                length,
            );
        }
        let events: Vec<RelayEvent> = std::iter::from_fn(|| self.session.poll_event()).collect();
        events
            .iter()
            .any(|event| matches!(event, RelayEvent::Digit { .. }))
    }
}

fn music() -> Sound {
    Sound::Music {
        name: "music.wav".to_owned(),
        tenant: None,
        from: Duration::ZERO,
    }
}

fn recording() -> Prompt {
    let samples: Vec<i16> = (0..16_000).map(|n| tone('1', n)).collect();
    Prompt::new(&samples)
}

#[test]
fn callers_are_sent_the_same_music_whatever_came_before_it() {
    let prompt = recording();
    let [mut first, mut second] = [Caller::new(20), Caller::new(20)];
    second.play(Sound::Ringing, None);
    second.pass(27);
    first.play(music(), Some(&prompt));
    second.play(music(), Some(&prompt));
    let sent = first.pass(60);
    assert_eq!(sent.len(), 60);
    assert_eq!(second.pass(60), sent);
}

#[test]
fn a_caller_whose_music_has_ended_keeps_nothing_of_it() {
    let prompt = recording();
    let mut caller = Caller::new(20);
    caller.play(music(), Some(&prompt));
    caller.pass(30);
    caller.session.set_playback(at(caller.ms), None);
    assert!(!prompt.is_shared());
}

#[test]
fn a_prompt_begins_after_300_ms_at_any_packet_time() {
    let periods_until_finished = |ptime_ms| {
        let mut caller = Caller::new(ptime_ms);
        let sound = Sound::Prompt {
            name: "a.wav".to_owned(),
            tenant: None,
            from: Duration::ZERO,
        };
        caller.play(sound, Some(&recording()));
        (1..200).find(|_| {
            caller.pass(1);
            caller.session.poll_event().is_some()
        })
    };
    assert_eq!([20, 40].map(periods_until_finished), [Some(115); 2]);
}

#[test]
fn tones_of_a_caller_are_ignored_during_music_and_are_digits_after_it() {
    let mut caller = Caller::new(20);
    caller.play(music(), Some(&recording()));
    assert!(!caller.press());
    caller.play(Sound::Silence, None);
    assert!(caller.press());
}

#[test]
fn music_begins_again_with_its_lead_in_after_hold() {
    let mut caller = Caller::new(20);
    caller.play(music(), Some(&recording()));
    let first = caller.pass(40);
    let mut held = caller.entry.clone();
    held.ingress.receives = false;
    caller.session.update(at(caller.ms), held);
    assert!(caller.pass(35).is_empty());
    caller.session.update(at(caller.ms), caller.entry.clone());
    assert_eq!(caller.pass(40), first);
}
