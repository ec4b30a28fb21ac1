//! The audio of one telephone: it sends a tone and keys every 20 ms, and decodes what it receives.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use codec::{Decoder, Encoder, Rate};
use env::AudioCodec;
use machine::Instant;

use crate::parties::agent::{Audio, Format, Packet};
use crate::parties::tone::{Detector, Tone, key_frame};

/// The method by which a digit is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DigitMode {
    /// RFC 4733, or a bot's `dtmf` message.
    Event,
    Inband,
    Info,
}

/// Sends a tone.
#[derive(Default)]
pub(crate) struct Transmitter {
    encoder: Option<(AudioCodec, Encoder)>,
    frame: Option<(Tone, Vec<i16>)>,
    timestamp: u32,
    keys: VecDeque<char>,
    /// The packets since the first of those keys went down.
    key_step: u32,
}

/// Decodes a stream.
#[derive(Default)]
pub(crate) struct Receiver {
    pub detector: Detector,
    /// The digits that were not taken yet.
    pub digits: Vec<(char, DigitMode)>,
    /// The payload type of the last packet, if that was not negotiated.
    pub unknown_format: Option<u8>,
    /// The decoder of the present source and codec.
    decoder: Option<((u32, AudioCodec), Decoder)>,
    /// Present once that decoder's stream has lost a packet: the packets in a row that it has decoded without a tone.
    toneless_packets: Option<u32>,
    /// The newest sequence number of each source.
    sequences: BTreeMap<u32, u16>,
    /// The source and the timestamp of each telephone event.
    events: BTreeSet<(u32, u32)>,
}

impl Transmitter {
    pub fn press(&mut self, key: char) {
        self.keys.push_back(key);
    }

    /// Sends the next 20 ms.
    pub fn send(&mut self, audio: &mut Audio, tone: Tone) {
        let Some((payload_type, codec)) = codec_of(audio) else {
            return;
        };
        let ticks = codec.clock_rate() / 50;
        self.timestamp = self.timestamp.wrapping_add(ticks);
        let key = self.keys.front().map(|key| (*key, self.key_step));
        self.key_step += u32::from(key.is_some());
        if self.key_step == KEY_PACKETS * 3 {
            self.keys.pop_front();
            self.key_step = 0;
        }
        if !audio.may_send() {
            return;
        }
        // RFC 4733 §2.5.1: the last report is sent three times.
        if let (Some((key, step)), Some(events)) = (key, events_type(audio))
            && step < KEY_PACKETS + 2
        {
            let event = EVENTS.find(key).expect("a DTMF key") as u8;
            let [high, low] = (((step + 1).min(KEY_PACKETS) * ticks) as u16).to_be_bytes();
            let payload = [
                event,
                u8::from(step + 1 >= KEY_PACKETS) << 7 | 10,
                high,
                low,
            ];
            let start = self.timestamp.wrapping_sub(step * ticks);
            return audio.send_packet(u8::from(step == 0) << 7 | events, start, &payload);
        }
        if self.encoder.take_if(|(known, _)| *known != codec).is_some() {
            self.frame = None;
        }
        self.frame.take_if(|(known, _)| *known != tone);
        let (_, encoder) = self
            .encoder
            .get_or_insert_with(|| (codec, Encoder::new(codec, Rate::of(codec, None))));
        let (_, frame) = self
            .frame
            .get_or_insert_with(|| (tone, tone.frame(encoder.rate().per_ms() * 20)));
        let mut payload = Vec::new();
        match key {
            Some((key, step @ ..KEY_PACKETS)) if codec.law().is_some() => {
                encoder.encode(&key_frame(key, step as usize), &mut payload)
            }
            _ => encoder.encode(frame, &mut payload),
        }
        audio.send_packet(payload_type, self.timestamp, &payload);
    }
}

impl Receiver {
    /// Takes the packets that have arrived.
    pub fn receive(&mut self, now: Instant, audio: &mut Audio) {
        for packet in audio.receive() {
            let newest = self.sequences.get(&packet.ssrc);
            if newest.is_some_and(|newest| newest.wrapping_sub(packet.sequence) < MISORDER_MAX) {
                continue;
            }
            if newest.is_some_and(|newest| packet.sequence.wrapping_sub(*newest) > 1) {
                self.toneless_packets.get_or_insert(0);
            }
            self.sequences.insert(packet.ssrc, packet.sequence);
            self.unknown_format = None;
            match audio.received_format(packet.format) {
                Some(Format::Codec(codec)) => self.decode(now, codec, &packet),
                Some(Format::Events(_)) => {
                    if let Some(key) = packet
                        .payload
                        .first()
                        .and_then(|event| EVENTS.chars().nth(usize::from(*event)))
                        && self.events.insert((packet.ssrc, packet.timestamp))
                    {
                        self.digits.push((key, DigitMode::Event));
                    }
                }
                Some(Format::Other) | None => self.unknown_format = Some(packet.format),
            }
        }
    }

    fn decode(&mut self, now: Instant, codec: AudioCodec, packet: &Packet) {
        // With the state of another source, an Opus decoder distorts a pure tone for seconds.
        let stream = (packet.ssrc, codec);
        if self
            .decoder
            .take_if(|(known, _)| *known != stream)
            .is_some()
        {
            self.toneless_packets = None;
        }
        if codec == AudioCodec::Opus {
            self.drop_diverged_decoder(now);
        }
        let (_, decoder) = self
            .decoder
            .get_or_insert_with(|| (stream, Decoder::new(codec, Rate::of(codec, None))));
        let mut samples = Vec::new();
        decoder.decode(&packet.payload, &mut samples);
        // All tones are below 4 kHz, so no filter is needed.
        self.detector.push(
            now,
            samples.into_iter().step_by(decoder.rate().per_ms() / 8),
        );
        self.digits.extend(
            self.detector
                .keys
                .drain(..)
                .map(|key| (key, DigitMode::Inband)),
        );
    }

    /// After a loss, an Opus decoder can amplify a tone without pauses to full scale for seconds. libopus does too.
    fn drop_diverged_decoder(&mut self, now: Instant) {
        let Some(packets) = &mut self.toneless_packets else {
            return;
        };
        if self.detector.current(now).is_some() {
            *packets = 0;
        } else if *packets < TONELESS_PACKETS_MAX {
            *packets += 1;
        } else {
            self.toneless_packets = None;
            self.decoder = None;
        }
    }
}

/// The codec that a stream sends, with its payload type.
pub(crate) fn codec_of(audio: &Audio) -> Option<(u8, AudioCodec)> {
    audio
        .common_formats()
        .find_map(|(payload_type, format)| match format {
            Format::Codec(codec) => Some((payload_type, codec)),
            Format::Events(_) | Format::Other => None,
        })
}

/// The payload type of the telephone events that it sends.
pub(crate) fn events_type(audio: &Audio) -> Option<u8> {
    let events = Format::Events(codec_of(audio)?.1.clock_rate());
    audio
        .common_formats()
        .find(|(_, format)| *format == events)
        .map(|(payload_type, _)| payload_type)
}

/// A key is down for 100 ms.
const KEY_PACKETS: u32 = 5;
/// The keys by their event codes (RFC 4733 §3.2).
const EVENTS: &str = "0123456789*#ABCD";
/// Half a second.
const TONELESS_PACKETS_MAX: u32 = 25;
/// RFC 3550 A.1.
const MISORDER_MAX: u16 = 100;
