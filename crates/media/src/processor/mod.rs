//! The processor: an endpoint that works on samples. It transcodes, encodes playback, and feeds attachments.
//!
//! Each peer's packets are decoded once. Audio that is in order leaves as it arrives. A packet after a gap waits up to 60 ms
//! for the missing one; then the loss is concealed, and that one is dropped if it still comes.

mod attachments;
mod deferred;
mod fork;
mod inbound;
mod keypad;
mod keys;
mod outbound;
mod recording;
mod reorder;
mod reports;
mod shared_frames;
mod source;
mod stream;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;

use codec::{Rate, decode};
use env::{
    Attachment, AttachmentOutput, Audio, AudioCodec, AudioFormat, BotCommand, DigitMethod,
    EventFormat, Law, RelaySide,
};
use machine::Instant;

use crate::endpoint::Clip;
use crate::events::Event;
use crate::packet::{Component, Packet, RtpHeader};
use attachments::Attachments;
use deferred::{Deferred, Input};
use inbound::Inbound;
use keypad::Keypad;
use outbound::Outbound;
use reorder::{Arrival, Reorder};
use reports::Reports;
pub(crate) use shared_frames::lead_in;

/// A packet that the processor has generated.
#[derive(Debug)]
pub(crate) struct Generated {
    /// The side whose port sends it.
    pub side: RelaySide,
    pub component: Component,
    /// Its path, if it is ready to be sent to a recorder. Otherwise it is for the side's peer, and not encrypted yet.
    pub to: Option<fork::ForkPath>,
    pub bytes: Vec<u8>,
}

/// Consecutive samples of 8 kHz.
#[derive(Clone, Copy, Debug)]
struct Chunk<'a> {
    samples: &'a [i16],
    /// The number of samples of silence since the chunk before; `None` if the source has changed or has no clock.
    pause: Option<u32>,
}

/// The processor's state for one peer.
#[derive(Debug)]
struct Peer {
    reorder: Reorder,
    inbound: Inbound,
    keypad: Keypad,
    /// Absent without a format.
    outbound: Option<Outbound>,
    reports: Reports,
}

/// The processor of one stream.
#[derive(Debug)]
pub(crate) struct Processor {
    audio: Audio,
    /// The caller, then the callee.
    peers: [Peer; 2],
    /// The side that the player sends to.
    listener: Option<RelaySide>,
    /// Whether the player sends music or the ringing tone. No step takes digits from a caller who waits.
    is_waiting: bool,
    attachments: Attachments,
    /// Whatever changes the processor calls [`Processor::catch_up`] first.
    deferred: Deferred,
    packets: VecDeque<Generated>,
    events: VecDeque<(RelaySide, Event)>,
    next_tick: Instant,
    /// The last SSRC that was given out.
    ssrc: u32,
}

impl Processor {
    pub fn new(now: Instant, audio: Audio) -> Processor {
        let peer = || Peer {
            reorder: Reorder::default(),
            inbound: Inbound::default(),
            keypad: Keypad::default(),
            outbound: None,
            reports: Reports::new(now),
        };
        // An earlier owner of the call had other SSRCs, so no SRTP index is used twice.
        let ssrc = audio.seed ^ (now.as_nanos() >> 10) as u32;

        let mut processor = Processor {
            audio: audio.clone(),
            peers: [peer(), peer()],
            listener: None,
            is_waiting: false,
            attachments: Attachments::default(),
            deferred: Deferred::default(),
            packets: VecDeque::new(),
            events: VecDeque::new(),
            next_tick: now,
            ssrc,
        };
        processor.update(now, audio);
        processor
    }

    /// A processor for a stream whose packets have passed without one so far.
    pub fn joining(now: Instant, audio: Audio) -> Processor {
        let mut processor = Processor::new(now, audio);
        for peer in &mut processor.peers {
            peer.keypad.join(now);
        }
        processor
    }

    /// Applies the formats of a new offer or answer.
    pub fn update(&mut self, now: Instant, mut audio: Audio) {
        // Held packets have the payload types of the old formats.
        self.release_held(now);
        // A running digit is finished in the formats that it began with, even if the relay needs none any more.
        if SIDES.into_iter().any(|side| self.sends_digits_to(side)) {
            audio.ingress = audio.ingress.or_else(|| self.audio.ingress.clone());
            audio.egress = audio.egress.or_else(|| self.audio.egress.clone());
        }
        for side in SIDES {
            let other = if audio.is_transcoded {
                audio.of(side.other()).map(|format| format.codec)
            } else {
                None
            };
            let ssrc = self.next_ssrc();
            let peer = of_side(&mut self.peers, side);
            if self.audio.of(side).is_none() {
                peer.keypad.join(now);
            }
            peer.inbound.set_other(other);
            match (audio.of(side), &mut peer.outbound) {
                (Some(format), Some(outbound)) => {
                    outbound.update(format, Rate::sent_to(format, other), ssrc)
                }
                (format, outbound) => {
                    *outbound = format.map(|format| {
                        Outbound::new(now, side, format, Rate::sent_to(format, other), ssrc)
                    })
                }
            }
        }
        self.audio = audio;
    }

    fn next_ssrc(&mut self) -> u32 {
        self.ssrc = self
            .ssrc
            .wrapping_mul(1_664_525)
            .wrapping_add(1_013_904_223);
        self.ssrc
    }

    /// Whether the peers get each other's audio from the processor, and not directly.
    pub fn transcodes(&self) -> bool {
        self.audio.is_transcoded && !self.audio.is_translated()
    }

    /// Whether a side gets audio or digits of our own, in place of the other side's RTP.
    pub fn occupies(&self, side: RelaySide) -> bool {
        self.plays_to(side) || self.sends_digits_to(side)
    }

    fn sends_digits_to(&self, side: RelaySide) -> bool {
        let [ingress, egress] = &self.peers;
        let peer = if side == RelaySide::Ingress {
            ingress
        } else {
            egress
        };
        peer.outbound.as_ref().is_some_and(Outbound::has_keys)
    }

    /// Whether a side's audio and digits reach the other side through the processor. While that side is sent a digit of ours,
    /// the link to it is paused, so a digit that is pressed meanwhile queues behind that one.
    fn carries(&self, from: RelaySide) -> bool {
        (self.transcodes() || self.sends_digits_to(from.other())) && !self.plays_to(from.other())
    }

    fn plays_to(&self, side: RelaySide) -> bool {
        self.audio.is_held
            || self.listener == Some(side)
            || (side == RelaySide::Ingress && self.attachments.has_bot())
    }

    pub fn set_listener(&mut self, listener: Option<RelaySide>) {
        self.catch_up();
        if let Some(former) = self.listener
            && listener != Some(former)
            && let Some(outbound) = &mut of_side(&mut self.peers, former).outbound
        {
            outbound.leave_clip();
        }
        self.listener = listener;
        self.is_waiting = false;
    }

    /// Takes a decrypted packet of a peer.
    pub fn receive(&mut self, now: Instant, side: RelaySide, packet: Packet, buffer: &[u8]) {
        let Some(header) = packet.header() else {
            self.catch_up();
            let reports = &mut of_side(&mut self.peers, side).reports;
            reports.received_rtcp(now, packet.bytes(buffer));
            return;
        };
        let payload = unpadded(packet, buffer);
        if !self.deferred.push_rtp(now, side, &header, payload) {
            self.catch_up();
            self.receive_rtp(now, side, header, payload);
        }
    }

    /// Processes the deferred inputs. Later ones are not deferred before the next tick.
    fn catch_up(&mut self) {
        if self.deferred.until.take().is_none() {
            return;
        }
        let mut deferred = std::mem::take(&mut self.deferred);
        for (at, input) in deferred.inputs.drain(..) {
            match input {
                Input::Tick => self.run_tick(at),
                Input::Rtp(side, header, place) => {
                    self.receive_rtp(at, side, header, &deferred.payloads[place]);
                }
            }
        }
        deferred.payloads.clear();
        self.deferred = deferred;
    }

    fn receive_rtp(&mut self, now: Instant, side: RelaySide, header: RtpHeader, payload: &[u8]) {
        let is_decoded = self.transcodes()
            || self.carries(side)
            || self.plays_to(side)
            || !self.attachments.is_empty();
        let peer = of_side(&mut self.peers, side);
        if !is_decoded {
            // A digit that has begun on the link must not begin again if the processor takes over.
            if let Some(format) = self.audio.of(side)
                && let Some(events) = events_of(format, &header)
            {
                peer.keypad.event(now, &header, payload, events.clock_rate);
            }
            peer.reorder = Reorder::default();
            return;
        }
        if let Some(format) = self.audio.of(side) {
            peer.reports
                .received_rtp(now, &header, format.codec.clock_rate());
        }
        match peer.reorder.receive(now, &header, payload) {
            Arrival::InOrder => self.process_rtp(now, side, &header, payload),
            Arrival::Buffered => {}
            Arrival::Restart => {
                self.release_held_of(now, side);
                of_side(&mut self.peers, side).reorder.passed(&header);
                self.process_rtp(now, side, &header, payload);
            }
        }
        self.release_due(now, side);
    }

    /// Processes the packets that wait for an earlier one, without that one.
    pub fn release_held(&mut self, now: Instant) {
        self.catch_up();
        for side in SIDES {
            self.release_held_of(now, side);
        }
    }

    fn release_held_of(&mut self, now: Instant, side: RelaySide) {
        while let Some(held) = of_side(&mut self.peers, side).reorder.take_next() {
            self.process_rtp(now, side, &held.header, &held.payload);
        }
    }

    fn release_due(&mut self, now: Instant, side: RelaySide) {
        while let Some(held) = of_side(&mut self.peers, side).reorder.poll(now) {
            self.process_rtp(now, side, &held.header, &held.payload);
        }
    }

    /// Decodes the next RTP packet in sequence, and passes its audio or digit on.
    fn process_rtp(&mut self, now: Instant, side: RelaySide, header: &RtpHeader, payload: &[u8]) {
        let is_carried = self.carries(side);
        let feeds_attachments = !self.plays_to(side.other());
        let is_held = self.audio.is_held;
        let takes_tones =
            !is_held && self.plays_to(side) && !(self.is_waiting && self.listener == Some(side));
        let Processor {
            audio,
            peers: [ingress, egress],
            attachments,
            packets,
            events,
            listener,
            ..
        } = self;
        let (peer, other_side) = if side == RelaySide::Ingress {
            (ingress, egress)
        } else {
            (egress, ingress)
        };
        let Some(format) = audio.of(side) else {
            // After a late offer, G.711 or G.722 may arrive before the answer that gives the format.
            if static_codec(header.payload).is_none() && !is_held {
                attachments.pass(now, side, header, payload, packets);
            }
            return;
        };
        let mut other_side = if is_carried {
            other_side.outbound.as_mut()
        } else {
            None
        };
        // Tones stay in the audio if both peers use them.
        let converts_tones = format.digits == DigitMethod::Tones
            && other_side
                .as_ref()
                .is_some_and(|other_side| !other_side.takes_tones());
        let event = events_of(format, header);
        let negotiated = format
            .received
            .iter()
            .find(|(payload, _)| *payload == header.payload);
        // A peer sends its old codec until its offer is answered (RFC 3264 §8.3.2), which a takeover can delay by seconds.
        let codec = negotiated
            .map(|(_, codec)| *codec)
            .or_else(|| static_codec(header.payload));
        let mut key =
            event.and_then(|event| peer.keypad.event(now, header, payload, event.clock_rate));
        let mut is_converted = key.is_some();
        let codec = if event.is_none() { codec } else { None };
        if !takes_tones && !is_carried && attachments.is_empty() {
            peer.inbound.skip();
        } else if let Some(decoded) = peer.inbound.decode(header, payload, codec) {
            if takes_tones || converts_tones {
                key = peer
                    .keypad
                    .audio(now, decoded.narrow.samples, format.is_relaxed);
                is_converted = converts_tones;
            }
            if feeds_attachments {
                attachments.write(now, side, decoded.narrow, packets);
            }
            if let Some(other_side) = &mut other_side {
                let may_be_tone = converts_tones && peer.keypad.may_be_tone();
                other_side.write(now, decoded.narrow, decoded.wide, may_be_tone, packets);
            }
        } else if event.is_none() && feeds_attachments {
            attachments.pass(now, side, header, payload, packets);
        }
        let Some(key) = key else { return };
        if is_converted && let Some(other_side) = other_side {
            other_side.key(now, key);
        }
        if key.is_new && *listener == Some(side) {
            events.push_back((side, Event::Digit(key.key)));
        }
        if key.is_new && side == RelaySide::Ingress && !is_held {
            attachments.digit(key.key);
        }
    }

    /// Takes a packet of the player, which is G.711. `frame` is its clip and its index there, if it has one.
    pub fn play(
        &mut self,
        now: Instant,
        header: &RtpHeader,
        payload: &[u8],
        frame: Option<(&Clip, usize)>,
    ) {
        let law = if header.payload == Law::A.payload() {
            Law::A
        } else {
            Law::Mu
        };
        self.is_waiting = frame.is_some_and(|(clip, _)| clip.is_repeated);
        if let Some(side) = self.listener {
            let samples: Vec<i16> = payload.iter().map(|octet| decode(law, *octet)).collect();
            self.play_samples(now, side, &samples, frame);
            if self.audio.is_held {
                // A peer that gets no RTP may end the call.
                self.play_samples(now, side.other(), &[0; FRAME], None);
            }
        }
    }

    fn play_samples(
        &mut self,
        now: Instant,
        side: RelaySide,
        samples: &[i16],
        frame: Option<(&Clip, usize)>,
    ) {
        let chunk = Chunk {
            samples,
            pause: None,
        };
        self.attachments
            .write(now, side.other(), chunk, &mut self.packets);
        if let Some(outbound) = &mut of_side(&mut self.peers, side).outbound {
            outbound.play(now, chunk, frame, &mut self.packets);
        }
    }

    /// Takes over a side's audio during a tone that the other side has had as a digit already.
    pub fn continue_tone(&mut self, now: Instant, from: RelaySide, key: char) {
        of_side(&mut self.peers, from)
            .keypad
            .continue_tone(now, key);
    }

    /// Queues a digit for a side. `is_from_peer`: the other side has sent it by SIP INFO.
    pub fn press(
        &mut self,
        now: Instant,
        to: RelaySide,
        (key, ms): (char, u16),
        is_from_peer: bool,
    ) {
        self.catch_up();
        if is_from_peer && to == RelaySide::Egress && !self.audio.is_held {
            self.attachments.digit(key);
        }
        let is_sent = !is_from_peer || self.carries(to.other());
        if is_sent && let Some(outbound) = &mut of_side(&mut self.peers, to).outbound {
            let key = keypad::Key {
                key,
                ms: ms.into(),
                is_new: true,
                is_over: true,
            };
            outbound.key(now, key);
        }
    }

    /// Does what is due every 20 ms: digits, a bot's audio, RTCP, and the parts of recordings.
    pub fn tick(&mut self, now: Instant) {
        if self.deferred.push_tick(now) {
            return;
        }
        self.catch_up();
        self.run_tick(now);
        let mut outbounds = self.peers.iter().filter_map(|peer| peer.outbound.as_ref());
        let sends =
            self.transcodes() || self.listener.is_some() || outbounds.any(Outbound::needs_ticks);
        if !sends {
            self.deferred.until = self.attachments.idle_until();
        }
    }

    fn run_tick(&mut self, now: Instant) {
        for side in SIDES {
            self.release_due(now, side);
        }
        if now.since(self.next_tick) > LATE {
            self.next_tick = now;
        }
        while self.next_tick <= now {
            self.next_tick += TICK;
            // A bot's audio waits for a prompt. During a hold it is discarded, so that its marks and its end are reported.
            let plays_to_caller = self.listener == Some(RelaySide::Ingress) && !self.audio.is_held;
            let bot_audio = self
                .attachments
                .tick(now, plays_to_caller, &mut self.packets);
            if let Some(samples) = bot_audio
                && !self.audio.is_held
            {
                self.play_samples(now, RelaySide::Ingress, &samples, None);
            }
            for side in SIDES {
                let is_source = self.transcodes() || self.plays_to(side);
                let Peer {
                    outbound: Some(outbound),
                    reports,
                    ..
                } = of_side(&mut self.peers, side)
                else {
                    continue;
                };
                if let Some((digit, ms)) = outbound.tick(now, &mut self.packets) {
                    self.events
                        .push_back((side.other(), Event::Info { digit, ms }));
                }
                if is_source && let Some(bytes) = reports.poll(now, outbound.source()) {
                    self.packets.push_back(Generated {
                        side,
                        component: Component::Rtcp,
                        to: None,
                        bytes,
                    });
                }
            }
        }
    }

    /// Adds, changes or removes an attachment.
    pub fn attach(&mut self, now: Instant, number: u16, attachment: Option<&Attachment>) {
        self.catch_up();
        let ssrcs = [self.next_ssrc(), self.next_ssrc()];
        self.attachments.set(now, number, attachment, ssrcs);
    }

    /// The attachments.
    pub fn attachments(&mut self) -> &mut Attachments {
        self.catch_up();
        &mut self.attachments
    }

    /// Whether packets from this address are a recorder's.
    pub fn is_recorder(&self, from: SocketAddr) -> bool {
        self.attachments.forks().any(|fork| fork.is_at(from))
    }

    /// The RTP addresses that send to recorders.
    pub fn fork_ports(&self) -> impl Iterator<Item = SocketAddr> {
        self.attachments.forks().map(fork::Fork::local)
    }

    pub fn command(&mut self, number: u16, command: BotCommand) -> bool {
        self.attachments.command(number, command)
    }

    pub fn poll_packet(&mut self) -> Option<Generated> {
        self.packets.pop_front()
    }

    /// Takes the destination of the last RTP packet for a side's peer; `None` if it could not be sent.
    pub fn note_delivery(&mut self, side: RelaySide, to: Option<SocketAddr>) {
        if let Some(outbound) = &mut of_side(&mut self.peers, side).outbound {
            outbound.note_delivery(to);
        }
    }

    pub fn poll_output(&mut self) -> Option<(u16, AttachmentOutput)> {
        self.attachments.poll_output()
    }

    pub fn poll_event(&mut self) -> Option<(RelaySide, Event)> {
        if let Some(event) = self.events.pop_front() {
            return Some(event);
        }
        if let Some(number) = self.attachments.poll_finished() {
            return Some((RelaySide::Ingress, Event::Finishing(number)));
        }
        let number = self.attachments.poll_failed()?;
        Some((RelaySide::Ingress, Event::Undecodable(number)))
    }
}

/// The element for a side, of a pair that has the caller's first.
const fn of_side<T>([ingress, egress]: &mut [T; 2], side: RelaySide) -> &mut T {
    match side {
        RelaySide::Ingress => ingress,
        RelaySide::Egress => egress,
    }
}

/// The codec of a static payload type (RFC 3551 §6), if it can be decoded.
const fn static_codec(payload: u8) -> Option<AudioCodec> {
    match payload {
        0 => Some(AudioCodec::Pcmu),
        8 => Some(AudioCodec::Pcma),
        9 => Some(AudioCodec::G722),
        _ => None,
    }
}

/// The format of a packet that is a telephone event.
fn events_of(format: &AudioFormat, header: &RtpHeader) -> Option<EventFormat> {
    format
        .received_events
        .iter()
        .find(|events| events.payload == header.payload)
        .copied()
}

/// The payload without its padding (RFC 3550 §5.1).
fn unpadded(packet: Packet, buffer: &[u8]) -> &[u8] {
    let payload = packet.payload(buffer);
    let is_padded = buffer.first().is_some_and(|flags| flags & 0x20 != 0);
    let padding = match payload.last() {
        Some(count) if is_padded => usize::from(*count),
        _ => 0,
    };
    let end = payload.len().saturating_sub(padding);
    payload.get(..end).unwrap_or_default()
}

/// The number of samples of 8 kHz in a time.
fn samples_in(time: Duration) -> u64 {
    u64::try_from(time.as_micros() / 125).unwrap_or(u64::MAX)
}

const SIDES: [RelaySide; 2] = [RelaySide::Ingress, RelaySide::Egress];
const TICK: Duration = Duration::from_millis(20);
/// The samples of 8 kHz in a tick.
const FRAME: usize = 160;
/// After a longer stall, ticks continue from the current time instead of catching up.
const LATE: Duration = Duration::from_millis(200);
