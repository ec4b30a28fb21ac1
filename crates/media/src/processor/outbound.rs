//! Turns samples and digits into one peer's RTP, in its codec, packet time and DTMF method.

use std::collections::VecDeque;
use std::net::SocketAddr;

use codec::{Encoder, Rate, Resampler};
use env::{AudioCodec, AudioFormat, DigitMethod, EventFormat, RelaySide};
use machine::Instant;

use super::keypad::Key;
use super::keys::{KeyStep, Keys};
use super::shared_frames::{FrameFormat, SharedFrames, lead_in};
use super::source::Source;
use super::{Chunk, FRAME, Generated};
use crate::dtmf::converter::event_code;
use crate::dtmf::segments::Segments;
use crate::dtmf::tones::tone;
use crate::endpoint::Clip;
use crate::packet::Component;

#[derive(Debug)]
pub(super) struct Outbound {
    side: RelaySide,
    format: AudioFormat,
    rate: Rate,
    /// Made with the first audio: most peers of a recorded call are sent none.
    encoder: Option<Encoder>,
    resampler: Option<Resampler>,
    /// Present in place of both while the last audio was a frame of a clip.
    shared: Option<SharedFrames>,
    /// Whether the next packet of its own encoder is silence.
    mutes_next_packet: bool,
    last_delivery: Delivery,
    /// Samples that do not fill a packet yet.
    pending: Vec<i16>,
    source: Source,
    /// The source for another clock rate, which waits for the end of a running event.
    next_source: Option<Source>,
    keys: Keys,
    /// The timestamp of the event that is being sent.
    event: u32,
    segments: Segments,
    /// Whether digits have replaced audio, so that the audio's next pause is not known.
    is_interrupted: bool,
}

/// What has become of a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Delivery {
    /// There was none yet.
    None,
    /// The peer was on hold, or had no address or key.
    Dropped,
    Sent(SocketAddr),
}

impl Outbound {
    pub fn new(
        now: Instant,
        side: RelaySide,
        format: &AudioFormat,
        rate: Rate,
        ssrc: u32,
    ) -> Outbound {
        let source = Source::new(now, ssrc, format.codec.clock_rate());
        Outbound {
            side,
            format: format.clone(),
            rate,
            encoder: None,
            resampler: None,
            shared: None,
            mutes_next_packet: false,
            last_delivery: Delivery::None,
            pending: Vec::new(),
            source,
            next_source: None,
            keys: Keys::default(),
            event: 0,
            segments: Segments::default(),
            is_interrupted: false,
        }
    }

    /// Applies a new format. Another clock rate needs another SSRC (RFC 7160 §4.1).
    pub fn update(&mut self, format: &AudioFormat, rate: Rate, ssrc: u32) {
        if (format.codec, format.opus, rate) != (self.format.codec, self.format.opus, self.rate) {
            self.encoder = None;
            self.shared = None;
            self.rate = rate;
            self.pending.clear();
        }
        let clock_rate = format.codec.clock_rate();
        self.next_source = (clock_rate != self.source.clock_rate())
            .then(|| Source::new(Instant::ZERO, ssrc, clock_rate));
        self.format = format.clone();
        self.is_interrupted = true;
        self.switch_source();
    }

    /// A receiver knows an event by its source and timestamp, and would count the rest of it as another.
    fn switch_source(&mut self) {
        let is_in_event =
            self.keys.is_running() && matches!(self.format.digits, DigitMethod::Events(_));
        if !is_in_event && let Some(source) = self.next_source.take() {
            self.source = source;
        }
    }

    pub const fn source(&self) -> &Source {
        &self.source
    }

    pub fn takes_tones(&self) -> bool {
        self.format.digits == DigitMethod::Tones
    }

    /// Whether digits are being sent in place of audio.
    pub fn has_keys(&self) -> bool {
        !self.keys.is_empty() && self.format.digits != DigitMethod::Info
    }

    /// Whether a digit is queued, in any method.
    pub fn needs_ticks(&self) -> bool {
        !self.keys.is_empty()
    }

    pub fn key(&mut self, now: Instant, key: Key) {
        self.keys.report(now, key);
    }

    /// Sends audio. `wide` is the same audio at 16 kHz. `is_muted`: silence is sent in its place.
    pub fn write(
        &mut self,
        now: Instant,
        chunk: Chunk<'_>,
        wide: Option<&[i16]>,
        is_muted: bool,
        out: &mut VecDeque<Generated>,
    ) {
        if self.has_keys() {
            return;
        }
        let is_interrupted = std::mem::take(&mut self.is_interrupted);
        let pause = if is_interrupted { None } else { chunk.pause };
        let silence = self.source.pause_before(now, Chunk { pause, ..chunk });
        self.pause(silence, out);
        let start = self.pending.len();
        self.append(chunk.samples, wide);
        if is_muted {
            self.pending.get_mut(start..).unwrap_or_default().fill(0);
        }
        self.flush(now, out);
    }

    /// Sends 20 ms of our own audio: the shared frame of a clip if the peer can take it, and else the encoded samples.
    pub fn play(
        &mut self,
        now: Instant,
        chunk: Chunk<'_>,
        frame: Option<(&Clip, usize)>,
        out: &mut VecDeque<Generated>,
    ) {
        match (frame, self.frame_format()) {
            (Some((clip, 0)), Some(format)) if clip.lead_in >= lead_in(format.codec) => {
                self.pause(self.source.pause_before(now, chunk), out);
                self.pending.clear();
                self.encoder = None;
                self.resampler = None;
                self.shared = Some(SharedFrames::new(clip, format));
            }
            (Some((_, index)), Some(_))
                if self
                    .shared
                    .as_ref()
                    .is_some_and(|shared| shared.is_at(index)) =>
            {
                self.pause(self.source.pause_before(now, chunk), out);
            }
            _ => return self.write(now, chunk, None, false, out),
        }
        let shared = self.shared.as_mut().expect("a clip's frames have begun");
        let bytes = self
            .source
            .packet(self.format.payload, None, |bytes| shared.write_next(bytes));
        self.source.advance(FRAME as u32);
        self.source.touch(now);
        self.is_interrupted = true;
        out.push_back(Generated {
            side: self.side,
            component: Component::Rtp,
            to: None,
            bytes,
        });
    }

    /// Continues with an encoder of its own, if it has sent shared frames.
    pub fn leave_clip(&mut self) {
        let Some(shared) = self.shared.take() else {
            return;
        };
        if self.format.codec == AudioCodec::Opus {
            return self.restart_opus();
        }
        let (encoder, resampler) = shared.into_successor();
        self.encoder = Some(encoder);
        self.resampler = resampler;
    }

    /// Takes the destination of its last packet; `None` if that could not be sent. A decoder at another address, or one
    /// that comes back from hold, lacks the packets before it.
    pub fn note_delivery(&mut self, to: Option<SocketAddr>) {
        let delivery = to.map_or(Delivery::Dropped, Delivery::Sent);
        let previous = std::mem::replace(&mut self.last_delivery, delivery);
        let joins_late = to.is_some() && previous != Delivery::None && previous != delivery;
        if joins_late && self.format.codec == AudioCodec::Opus && self.encoder.is_some() {
            self.restart_opus();
        }
    }

    /// An Opus decoder can amplify a small difference of state for seconds, but one silent packet removes it.
    fn restart_opus(&mut self) {
        self.encoder = None;
        self.mutes_next_packet = true;
    }

    /// The format in which the peer can take shared frames now: G.722 or Opus, in packets of 20 ms.
    fn frame_format(&self) -> Option<FrameFormat> {
        let is_one_frame = self.packet_samples() == 20 * self.rate.per_ms();
        if !is_one_frame || self.format.codec.law().is_some() || self.has_keys() {
            return None;
        }
        Some(FrameFormat {
            codec: self.format.codec,
            rate: self.rate,
            opus: self.format.opus,
        })
    }

    /// Leaves out so many samples of 8 kHz. Silence fills the packet that was begun.
    fn pause(&mut self, samples: u32, out: &mut VecDeque<Generated>) {
        let factor = self.rate.per_ms() / 8;
        let room = if self.pending.is_empty() {
            0
        } else {
            self.packet_samples().saturating_sub(self.pending.len())
        };
        let filled = (room / factor).min(samples as usize);
        self.pending.resize(self.pending.len() + filled * factor, 0);
        self.send_full(out);
        self.source.skip(samples - filled as u32);
    }

    fn append(&mut self, narrow: &[i16], wide: Option<&[i16]>) {
        self.leave_clip();
        match (self.rate, wide) {
            (Rate::Narrow, _) => self.pending.extend_from_slice(narrow),
            (Rate::Wide, Some(wide)) => self.pending.extend_from_slice(wide),
            (Rate::Wide, None) => {
                let resampler = self
                    .resampler
                    .get_or_insert_with(|| Resampler::new(Rate::Narrow));
                self.pending.extend(resampler.convert(narrow));
            }
        }
    }

    fn flush(&mut self, now: Instant, out: &mut VecDeque<Generated>) {
        self.send_full(out);
        self.source.touch(now);
    }

    /// The samples of one packet. Opus has frames of 10, 20, 40 and 60 ms for speech (RFC 6716 §2.1.4).
    fn packet_samples(&self) -> usize {
        let is_low_rate = self
            .format
            .opus
            .bits_per_s_max
            .is_some_and(|limit| limit < SHORT_FRAMES_BITS_PER_S_MIN);
        let ms = match (self.format.codec, usize::from(self.format.ptime_ms)) {
            (AudioCodec::Opus, ..20) if is_low_rate => 20,
            (AudioCodec::Opus, ms @ 20..) => ms.min(60) / 20 * 20,
            (_, ms) => ms.clamp(10, 60) / 10 * 10,
        };
        ms * self.rate.per_ms()
    }

    fn send_full(&mut self, out: &mut VecDeque<Generated>) {
        let length = self.packet_samples();
        if let Some(first) = self.pending.get_mut(..length)
            && std::mem::take(&mut self.mutes_next_packet)
        {
            first.fill(0);
        }
        for frame in self.pending.chunks_exact(length) {
            let encoder = self.encoder.get_or_insert_with(|| {
                Encoder::with_parameters(self.format.codec, self.rate, self.format.opus)
            });
            let bytes = self.source.packet(self.format.payload, None, |bytes| {
                encoder.encode(frame, bytes)
            });
            self.source
                .advance((length * 8 / self.rate.per_ms()) as u32);
            out.push_back(Generated {
                side: self.side,
                component: Component::Rtp,
                to: None,
                bytes,
            });
        }
        self.pending.drain(..self.pending.len() / length * length);
    }

    /// Sends 20 ms of the waiting digits. Gives a digit that is to be sent as SIP INFO, with its duration.
    pub fn tick(&mut self, now: Instant, out: &mut VecDeque<Generated>) -> Option<(char, u16)> {
        let step = self.keys.step(now)?;
        if self.format.digits == DigitMethod::Info {
            return if let KeyStep::Up { key, ms, repeat: 0 } = step {
                Some((key, ms as u16))
            } else {
                None
            };
        }
        if matches!(step, KeyStep::Down { step: 0, .. }) {
            let empty = Chunk {
                samples: &[],
                pause: None,
            };
            self.pause(self.source.pause_before(now, empty), out);
        }
        match (self.format.digits, step) {
            (DigitMethod::Events(format), step) => self.send_event(format, step, out),
            (_, KeyStep::Down { key, step, .. }) => {
                let first = step * FRAME as u32;
                let positions = first..first + FRAME as u32;
                let samples: Vec<i16> = positions.map(|at| tone(key, at)).collect();
                self.append(&samples, None);
            }
            (_, KeyStep::Up { .. }) => self.append(&[0; FRAME], None),
        }
        self.flush(now, out);
        self.is_interrupted = true;
        self.switch_source();
        None
    }

    fn send_event(&mut self, format: EventFormat, step: KeyStep, out: &mut VecDeque<Generated>) {
        let is_first = matches!(step, KeyStep::Down { step: 0, .. });
        if is_first {
            self.pending.clear();
            self.event = self.source.timestamp();
            self.segments = Segments::default();
        }
        let (KeyStep::Down { key, ms, .. } | KeyStep::Up { key, ms, .. }) = step;
        // The final packets of a full segment are sent at once, so that no step of the key is lost to them.
        loop {
            let segment = self
                .segments
                .advance(ms * (format.clock_rate.min(CLOCK_RATE_MAX) / 1_000));
            let is_end = matches!(step, KeyStep::Up { .. }) && !segment.is_continued;
            let [high, low] = segment.duration.to_be_bytes();
            let event = [event_code(key), u8::from(is_end) << 7 | VOLUME, high, low];
            let timestamp = self.event.wrapping_add(segment.offset);
            let bytes = self
                .source
                .packet(format.payload, Some((timestamp, is_first)), |bytes| {
                    bytes.extend(event)
                });
            out.push_back(Generated {
                side: self.side,
                component: Component::Rtp,
                to: None,
                bytes,
            });
            if !segment.is_continued {
                break;
            }
        }
        self.source.skip(FRAME as u32);
    }
}

/// -10 dBm0 (RFC 4733 §2.3.4).
const VOLUME: u8 = 10;
/// A peer's SDP may give any clock rate, and each segment of an event costs packets.
const CLOCK_RATE_MAX: u32 = 192_000;
/// Opus can't keep to a lower limit with frames of 10 ms.
const SHORT_FRAMES_BITS_PER_S_MIN: u32 = 12_000;
