//! DTMF conversion between in-band tones (ITU-T Q.23), telephone events (RFC 4733) and SIP INFO.
//!
//! Each outgoing packet replaces one incoming packet and takes its sequence number. A packet with nothing to carry is
//! omitted, and later ones are renumbered so that nothing looks lost. An outgoing number never exceeds the incoming
//! one: after a takeover, the new owner does not know how many were omitted, so it starts with a gap and repeats no
//! number (RFC 3711 §9.1).

use std::collections::VecDeque;

use env::{DigitsAs, Law};

use crate::dtmf::renumbering::{Order, Renumbering};
use crate::dtmf::reports::Omitted;
use crate::dtmf::segments::Segments;
use crate::dtmf::tones::{ToneDetector, tone};
use crate::packet::{RtpHeader, header_length};
use codec::{decode, encode};

/// 20 ms: the duration assumed for a packet whose own is unknown.
const PACKET: u32 = 160;
/// A generated packet holds at most 60 ms of audio.
const PACKET_MAX: u32 = 480;
/// The maximum length of a packet that DTMF conversion generates.
pub const REPLACED_MAX: usize = 12 + PACKET_MAX as usize;
/// A generated tone lasts at least 50 ms and is followed by a pause of 40 ms: ITU-T Q.24 requires 40 ms of each.
const TONE_MIN: u32 = 400;
const PAUSE: u32 = 320;
/// A receiver recognises a tone of 40 ms (ITU-T Q.24).
const TONE_RECOGNISED: u32 = 320;
/// The number of times that the end of an event is sent (RFC 4733 §2.5.1.4).
const END_REPEATS: u8 = 3;
/// An event without a packet for 100 ms has ended.
const EVENT_TIMEOUT: u32 = 800;
/// A timestamp more than a second behind the generated audio means that the stream's clock jumped.
const PAST_MAX: i32 = 8_000;
/// The maximum number of queued digits, more than a user types ahead.
const PRESSES_MAX: usize = 32;
/// The events of the keys (RFC 4733 §3.2, table 3).
const KEYS: &[u8; 16] = b"0123456789*#ABCD";

/// The key of an event.
pub(crate) fn key(event: u8) -> Option<char> {
    KEYS.get(usize::from(event)).map(|key| char::from(*key))
}

/// The event of a key.
pub(crate) fn event_code(key: char) -> u8 {
    KEYS.iter()
        .position(|known| char::from(*known) == key)
        .unwrap_or_default() as u8
}

/// One key press.
#[derive(Clone, Copy, Debug)]
struct Press {
    key: char,
    /// Its duration in samples at 8 kHz, so far.
    duration_samples: u32,
    is_over: bool,
    /// Its start as an RTP timestamp; `None` if it was received by SIP INFO.
    began: Option<u32>,
}

/// The current or last received event. All its packets have the same timestamp.
#[derive(Clone, Copy, Debug)]
struct IncomingEvent {
    timestamp: u32,
    duration: u16,
    is_over: bool,
}

/// What all packets of an event have in common (RFC 4733 §2.5.1.2).
#[derive(Clone, Copy, Debug)]
pub(crate) struct EventId {
    payload: u8,
    timestamp: u32,
}

impl EventId {
    /// Whether a packet belongs to the event.
    #[inline]
    pub const fn has(self, header: &RtpHeader) -> bool {
        header.payload == self.payload && header.timestamp == self.timestamp
    }

    /// Whether the source's clock is so far from the event that no packet of it can follow. Its duration has 16 bits.
    pub const fn is_past(self, header: &RtpHeader) -> bool {
        let distance = header.timestamp.wrapping_sub(self.timestamp).cast_signed();
        distance.unsigned_abs() > 2 * u16::MAX as u32
    }
}

/// The time span that a packet covers, in samples at 8 kHz.
#[derive(Clone, Copy, Debug)]
struct Span {
    at: u32,
    length: u32,
}

/// The event that is being sent.
#[derive(Clone, Copy, Debug)]
struct OutgoingEvent {
    ssrc: u32,
    timestamp: u32,
    duration: u32,
    segments: Segments,
    ends: u8,
}

/// The action for an incoming packet.
enum Action {
    Pass,
    Omit,
    /// It is forwarded with its audio silenced.
    Mute,
    /// A generated packet of this length replaces it.
    Replace(RtpHeader, usize),
}

/// Converts the DTMF of one direction to the receiver's method.
#[derive(Debug)]
pub(crate) struct Converter {
    from: DigitsAs,
    to: DigitsAs,
    tones: ToneDetector,
    event: Option<IncomingEvent>,
    /// Key presses that are still to be sent, the current one first.
    presses: VecDeque<Press>,
    outgoing: Option<OutgoingEvent>,
    /// The samples sent of the first key's tone, and the samples left of the pause after the last tone.
    tone_sent: u32,
    pause: u32,
    /// The timestamp up to which audio has been generated.
    generated_to: Option<u32>,
    /// The G.711 law of the last audio packet.
    law: Option<Law>,
    numbers: Renumbering,
}

impl Converter {
    /// Converts from one DTMF method to another.
    pub fn new(from: DigitsAs, to: DigitsAs) -> Converter {
        let relaxed = matches!(from, DigitsAs::Tones { relaxed: true, .. });
        Converter {
            from,
            to,
            tones: ToneDetector::new(relaxed),
            event: None,
            presses: VecDeque::new(),
            outgoing: None,
            tone_sent: 0,
            pause: 0,
            generated_to: None,
            law: None,
            numbers: Renumbering::default(),
        }
    }

    /// Applies the methods of a new offer or answer. A running digit continues if only a law or a payload type changes.
    pub fn change(&mut self, from: DigitsAs, to: DigitsAs) {
        let continues = self.has_methods(from, to);
        if from != self.from || to != self.to {
            self.law = None;
        }
        self.from = from;
        self.to = to;
        if !continues {
            self.reset();
        }
    }

    /// Whether it converts between these methods, in any law or payload type.
    pub fn has_methods(&self, from: DigitsAs, to: DigitsAs) -> bool {
        is_same_method(from, self.from) && is_same_method(to, self.to)
    }

    /// The last received event, if the receiver has got its digit. An INFO is sent only at the event's end.
    pub fn delivered_event(&self) -> Option<EventId> {
        let DigitsAs::Events { inbound, .. } = self.from else {
            return None;
        };
        let event = self.event?;
        // The event is the last of the presses, and only the first is being sent.
        let is_delivered = match (self.to, self.presses.len()) {
            (DigitsAs::Info, _) => event.is_over,
            (_, 0) => true,
            (DigitsAs::Events { .. }, 1) => self.outgoing.is_some(),
            (DigitsAs::Tones { .. }, 1) => self.tone_sent >= TONE_RECOGNISED,
            (_, _) => false,
        };
        is_delivered.then_some(EventId {
            payload: inbound,
            timestamp: event.timestamp,
        })
    }

    /// Discards all digits in progress. The offset of the sequence numbers is kept.
    pub fn reset(&mut self) {
        *self = Converter {
            numbers: self.numbers,
            ..Converter::new(self.from, self.to)
        };
    }

    /// The packets and octets of the current source that were not forwarded.
    pub fn omitted(&self) -> Option<Omitted> {
        self.numbers.omitted()
    }

    /// The key that is still down, if its event has begun.
    pub fn running_key(&self) -> Option<char> {
        let press = self.presses.front()?;
        (self.outgoing.is_some() && !press.is_over).then_some(press.key)
    }

    /// Queues a digit that was received by SIP INFO.
    pub fn press(&mut self, key: char, ms: u16) {
        self.push(Press {
            key,
            duration_samples: u32::from(ms) * 8,
            is_over: true,
            began: None,
        });
    }

    /// The next digit to send by SIP INFO, and its duration in milliseconds.
    pub fn poll_info(&mut self) -> Option<(char, u16)> {
        let press = self
            .presses
            .front()
            .filter(|press| press.is_over && self.to == DigitsAs::Info)?;
        let digit = (
            press.key,
            u16::try_from(press.duration_samples / 8).unwrap_or(u16::MAX),
        );
        self.presses.pop_front();
        Some(digit)
    }

    /// Converts the packet in the first `length` octets in place. Returns the outgoing header and length, unless it is
    /// omitted.
    pub fn convert(
        &mut self,
        header: RtpHeader,
        buffer: &mut [u8],
        length: usize,
    ) -> Option<(RtpHeader, usize)> {
        let start = header_length(buffer.get(..length)?)?;
        let is_event = matches!(self.from, DigitsAs::Events { inbound: payload, .. } if payload == header.payload);
        let number = match self.numbers.receive(&header) {
            Order::Next(number) => number,
            Order::Late(number) => {
                if is_event {
                    return None;
                }
                return self.renumber(header, number?, buffer, length);
            }
        };
        let span = {
            let payload = buffer.get(start..length)?;
            if is_event {
                self.receive_event(&header, payload)
            } else {
                Some(self.receive_audio(&header, payload))
            }
        };
        match self.action(header, span, is_event, buffer) {
            Action::Pass => self.renumber(header, number, buffer, length),
            Action::Mute => {
                let law = self.law.unwrap_or(Law::A);
                // The padding becomes silence, too.
                if let Some(flags) = buffer.first_mut() {
                    *flags &= !0x20;
                }
                buffer.get_mut(start..length)?.fill(encode(law, 0));
                self.renumber(header, number, buffer, length)
            }
            Action::Replace(header, replaced) => {
                self.numbers
                    .resize(length - start, replaced.saturating_sub(12));
                self.renumber(header, number, buffer, replaced)
            }
            Action::Omit => {
                self.numbers.resize(length - start, 0);
                self.numbers.omit(header.sequence);
                None
            }
        }
    }

    fn renumber(
        &self,
        header: RtpHeader,
        sequence: u16,
        buffer: &mut [u8],
        length: usize,
    ) -> Option<(RtpHeader, usize)> {
        buffer
            .get_mut(2..4)?
            .copy_from_slice(&sequence.to_be_bytes());
        Some((RtpHeader { sequence, ..header }, length))
    }

    fn push(&mut self, press: Press) {
        if self.presses.len() < PRESSES_MAX {
            self.presses.push_back(press);
        }
    }

    /// The key that is pressed now.
    fn held(&mut self) -> Option<&mut Press> {
        self.presses.back_mut().filter(|press| !press.is_over)
    }

    /// Tracks a telephone event. Returns the time that the packet adds to it; `None` if the packet is of no use.
    fn receive_event(&mut self, header: &RtpHeader, payload: &[u8]) -> Option<Span> {
        let &[code, flags, d0, d1] = payload.first_chunk::<4>()?;
        let key = key(code)?;
        let is_over = flags & 0x80 != 0;
        let duration = u16::from_be_bytes([d0, d1]);
        let known = self
            .event
            .filter(|known| known.timestamp == header.timestamp);
        let before = known.map_or(0, |known| known.duration);
        let duration = duration.max(before);
        let samples = |ticks: u16| u32::from(ticks) * 8_000 / clock_rate(self.from);
        let added = samples(duration) - samples(before);
        let continues = self.event.is_some_and(|last| {
            // A key that is held for long is sent as several segments (§2.5.1.3).
            !last.is_over && last.timestamp.wrapping_add(last.duration.into()) == header.timestamp
        });
        let had_ended = known.is_some_and(|known| known.is_over);
        self.event = Some(IncomingEvent {
            timestamp: header.timestamp,
            duration,
            is_over: is_over || had_ended,
        });
        match self.held() {
            Some(press) if press.key == key && (known.is_some() || continues) => {
                press.duration_samples += added;
                press.is_over = is_over;
            }
            // A repeated packet of an event that has ended.
            _ if known.is_some() => {}
            held => {
                if let Some(press) = held {
                    press.is_over = true; // Its end was lost.
                }
                self.push(Press {
                    key,
                    duration_samples: added,
                    is_over,
                    began: Some(header.timestamp),
                });
            }
        }
        let now = header
            .timestamp
            .wrapping_add(u32::from(duration) * 8_000 / clock_rate(self.from));
        match added.min(PACKET_MAX) {
            0 => is_over.then_some(Span {
                at: now,
                length: PACKET,
            }),
            length => Some(Span {
                at: now.wrapping_sub(length),
                length,
            }),
        }
    }

    /// Detects tones in an audio packet, or ends an event whose last packets were lost.
    fn receive_audio(&mut self, header: &RtpHeader, payload: &[u8]) -> Span {
        let law = [Law::Mu, Law::A]
            .into_iter()
            .find(|law| law.payload() == header.payload);
        self.law = law.or(self.law);
        let (DigitsAs::Tones { .. }, Some(law)) = (self.from, law) else {
            let event = self.event.filter(|event| !event.is_over);
            let is_lost = |event: IncomingEvent| {
                let end = event.timestamp.wrapping_add(event.duration.into());
                // After a transfer, the clock of the new source can be days behind.
                let has_jumped =
                    event.timestamp.wrapping_sub(header.timestamp).cast_signed() > PAST_MAX;
                has_jumped
                    || header.timestamp.wrapping_sub(end).cast_signed()
                        > ticks(EVENT_TIMEOUT, self.from).cast_signed()
            };
            if event.is_some_and(is_lost)
                && let Some(press) = self.held()
            {
                press.is_over = true;
            }
            let length = law.map_or(PACKET, |_| payload.len() as u32);
            return Span {
                at: header.timestamp,
                length: length.min(PACKET_MAX),
            };
        };
        let mut at = header.timestamp;
        for part in payload.chunks(PACKET as usize / 2) {
            self.tones
                .detect(part.iter().map(|octet| decode(law, *octet)));
            at = at.wrapping_add(part.len() as u32);
            let pressed = self.tones.pressed();
            match (self.held(), pressed) {
                (Some(press), Some((key, duration_samples))) if press.key == key => {
                    press.duration_samples = duration_samples
                }
                (held, pressed) => {
                    if let Some(press) = held {
                        press.is_over = true;
                    }
                    if let Some((key, duration_samples)) = pressed {
                        let began = Some(at.wrapping_sub(duration_samples));
                        self.push(Press {
                            key,
                            duration_samples,
                            is_over: false,
                            began,
                        });
                    }
                }
            }
        }
        Span {
            at: header.timestamp,
            length: (payload.len() as u32).min(PACKET_MAX),
        }
    }

    fn action(
        &mut self,
        header: RtpHeader,
        span: Option<Span>,
        is_event: bool,
        buffer: &mut [u8],
    ) -> Action {
        let Some(span) = span else {
            return Action::Omit;
        };
        let is_tone = matches!(self.from, DigitsAs::Tones { .. }) && self.tones.may_be_tone();
        // Under another SSRC, the rest of an event would be a second digit. Nor can it end under its own, whose next
        // sequence numbers are not ours. The receiver ends it by its timeout (RFC 4733 §2.5.2.2).
        let is_cut_off = self.outgoing.is_some_and(|event| event.ssrc != header.ssrc);
        if is_cut_off {
            self.discard_released_key();
        }
        match self.to {
            DigitsAs::Info if is_event => Action::Omit,
            DigitsAs::Events {
                outbound: payload, ..
            } if !is_cut_off && !self.presses.is_empty() => {
                self.send_event(header, payload, span, buffer)
            }
            DigitsAs::Info | DigitsAs::Events { .. } if is_tone => Action::Mute,
            DigitsAs::Info | DigitsAs::Events { .. } => Action::Pass,
            DigitsAs::Tones { law, .. } => {
                self.send_tone(header, self.law.unwrap_or(law), span, is_event, buffer)
            }
        }
    }

    /// Discards the event that is being sent, once its key is up. Until then, the tone would be detected again.
    fn discard_released_key(&mut self) {
        if self.presses.pop_front_if(|press| press.is_over).is_some() {
            self.outgoing = None;
        }
    }

    /// Sends the first queued key as an event.
    fn send_event(
        &mut self,
        header: RtpHeader,
        payload: u8,
        span: Span,
        buffer: &mut [u8],
    ) -> Action {
        let Some(press) = self.presses.front().copied() else {
            return Action::Pass;
        };
        let is_first = self.outgoing.is_none();
        let timestamp = press.began.unwrap_or(span.at);
        let mut outgoing = self.outgoing.unwrap_or(OutgoingEvent {
            ssrc: header.ssrc,
            timestamp,
            duration: 0,
            segments: Segments::default(),
            ends: 0,
        });
        outgoing.duration = match press.began {
            Some(_) => press.duration_samples,
            None => (outgoing.duration + span.length).min(press.duration_samples),
        };
        let segment = outgoing.segments.advance(ticks(outgoing.duration, self.to));
        let is_over =
            press.is_over && outgoing.duration >= press.duration_samples && !segment.is_continued;
        outgoing.ends += u8::from(is_over);
        if outgoing.ends < END_REPEATS {
            self.outgoing = Some(outgoing);
        } else {
            self.outgoing = None;
            self.presses.pop_front();
        }
        let code = event_code(press.key);
        let [d0, d1] = segment.duration.to_be_bytes();
        let event = [code, u8::from(is_over) << 7 | VOLUME, d0, d1];
        let header = RtpHeader {
            payload,
            timestamp: outgoing.timestamp.wrapping_add(segment.offset),
            ..header
        };
        replace(header, is_first, event.into_iter(), buffer)
    }

    /// Replaces the incoming packet by the tones of the queued keys.
    fn send_tone(
        &mut self,
        header: RtpHeader,
        law: Law,
        span: Span,
        is_event: bool,
        buffer: &mut [u8],
    ) -> Action {
        let ahead = |to: &u32| (1..PAST_MAX).contains(&to.wrapping_sub(span.at).cast_signed());
        let generated_to = self.generated_to.filter(ahead);
        let is_generated = !is_event && generated_to.is_some();
        // Some peers keep sending audio during an event.
        let is_during_event =
            !is_event && matches!(self.from, DigitsAs::Events { .. }) && self.held().is_some();
        if is_generated || is_during_event {
            return Action::Omit;
        }
        if self.presses.is_empty() && self.pause == 0 {
            if is_event {
                return Action::Omit;
            }
            // A clock that jumps back would pass that timestamp again.
            self.generated_to = None;
            return Action::Pass;
        }
        let timestamp = generated_to.unwrap_or(span.at);
        self.generated_to = Some(timestamp.wrapping_add(span.length));
        let header = RtpHeader {
            payload: law.payload(),
            timestamp,
            ..header
        };
        let samples = (0..span.length).map(|_| encode(law, self.sample()));
        replace(header, false, samples, buffer)
    }

    /// The next sample of the queued keys: a tone, or the pause after it.
    fn sample(&mut self) -> i16 {
        if self.pause > 0 {
            self.pause -= 1;
            return 0;
        }
        let Some(press) = self.presses.front() else {
            return 0;
        };
        let length = if press.is_over {
            press.duration_samples.max(TONE_MIN)
        } else {
            press.duration_samples
        };
        if self.tone_sent < length {
            self.tone_sent += 1;
            return tone(press.key, self.tone_sent);
        }
        if press.is_over {
            self.presses.pop_front();
            self.tone_sent = 0;
            self.pause = PAUSE - 1;
        }
        0
    }
}

fn is_same_method(a: DigitsAs, b: DigitsAs) -> bool {
    match (a, b) {
        (DigitsAs::Events { .. }, DigitsAs::Events { .. }) => clock_rate(a) == clock_rate(b),
        (DigitsAs::Tones { relaxed: a, .. }, DigitsAs::Tones { relaxed: b, .. }) => a == b,
        _ => a == b,
    }
}

/// The clock rate of a method's durations. A peer's SDP may give any number.
fn clock_rate(method: DigitsAs) -> u32 {
    match method {
        DigitsAs::Events { clock_rate, .. } => clock_rate.clamp(8_000, 192_000),
        DigitsAs::Tones { .. } | DigitsAs::Info => 8_000,
    }
}

/// Converts samples at 8 kHz to the clock of a method.
fn ticks(samples: u32, method: DigitsAs) -> u32 {
    u32::try_from(u64::from(samples) * u64::from(clock_rate(method)) / 8_000).unwrap_or(u32::MAX)
}

/// -10 dBm0 (RFC 4733 §2.3.4).
const VOLUME: u8 = 10;

/// Writes a generated packet.
fn replace(
    header: RtpHeader,
    is_marked: bool,
    payload: impl Iterator<Item = u8>,
    buffer: &mut [u8],
) -> Action {
    let Some((head, rest)) = buffer.split_first_chunk_mut::<12>() else {
        return Action::Omit;
    };
    let [s0, s1] = header.sequence.to_be_bytes();
    let [t0, t1, t2, t3] = header.timestamp.to_be_bytes();
    let [c0, c1, c2, c3] = header.ssrc.to_be_bytes();
    let kind = header.payload | u8::from(is_marked) << 7;
    *head = [0x80, kind, s0, s1, t0, t1, t2, t3, c0, c1, c2, c3];
    let mut length = 0;
    for (octet, target) in payload.zip(rest) {
        *target = octet;
        length += 1;
    }
    Action::Replace(header, head.len() + length)
}

#[cfg(test)]
mod tests;
