//! The part of a session that needs samples: it adds the processor when it is first needed, and links it.

use std::net::SocketAddr;

use env::{Attachment, AttachmentOutput, Audio, BotCommand, RelaySide};
use machine::Instant;

use super::{EGRESS, INGRESS, PLAYER, PROCESSOR, RelaySession, endpoint_of};
use crate::endpoint::Endpoint;
use crate::packet::{Component, Packet, read_rtp};
use crate::processor::{Processor, lead_in};
use crate::translation::Translation;

/// A generated packet at the start of a buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transmit {
    /// The side whose port sends it.
    pub side: RelaySide,
    /// The RTP address of the ports that send it instead, to a recorder on another interface.
    pub fork_port: Option<SocketAddr>,
    /// Which of the two ports.
    pub component: Component,
    /// The destination.
    pub to: SocketAddr,
    /// Its length.
    pub length: usize,
}

impl RelaySession {
    /// Whether the stream decodes or encodes. It then needs [`RelaySession::tick`], and has packets for
    /// [`RelaySession::poll_transmit`].
    #[inline]
    pub fn is_processed(&self) -> bool {
        self.router.processor(PROCESSOR).is_some()
    }

    /// Applies the formats of an entry.
    pub(super) fn set_audio(&mut self, now: Instant, audio: Option<Box<Audio>>) {
        self.audio = audio;
        let formats = self.audio.as_deref().cloned().unwrap_or(NO_AUDIO);
        if formats.is_translated() {
            for side in [RelaySide::Ingress, RelaySide::Egress] {
                let translation = formats
                    .of(side)
                    .zip(formats.of(side.other()))
                    .map(|(from, to)| Translation::new(from, to));
                if let (Some(link), Some(translation)) = (self.link_from(side), translation) {
                    link.translate(translation);
                }
            }
        }
        if let Some(player) = self.router.player_mut(PLAYER)
            && let Some(format) = player.side().and_then(|side| formats.of(side))
        {
            player.follow(format);
        }
        let transcodes =
            formats.is_transcoded && formats.egress.is_some() && !formats.is_translated();
        match self.router.processor_mut(PROCESSOR) {
            Some(processor) => processor.update(now, formats),
            None if transcodes || formats.is_held => {
                self.ensure_processor(now);
            }
            None => {}
        }
        self.relink(now);
    }

    /// The processor, which is added if the stream has none yet.
    fn ensure_processor(&mut self, now: Instant) -> Option<&mut Processor> {
        if !self.is_processed() {
            let audio = self.audio.as_deref().cloned().unwrap_or(NO_AUDIO);
            self.router.put(
                PROCESSOR,
                Endpoint::Processor(Box::new(Processor::joining(now, audio))),
            );
            for peer in [INGRESS, EGRESS] {
                self.router.link(peer, PROCESSOR);
            }
        }
        self.router.processor_mut(PROCESSOR)
    }

    /// Links the player, and pauses the links whose destination gets something else.
    pub(super) fn relink(&mut self, now: Instant) {
        let listener = self.playback_side();
        // The player generates G.711, so any other codec needs the processor.
        let codec = listener.and_then(|side| Some(self.audio.as_ref()?.of(side)?.codec));
        if codec.is_some_and(|codec| codec.law().is_none()) {
            self.ensure_processor(now);
        }
        if let Some(player) = self.router.player_mut(PLAYER) {
            player.set_lead_in(codec.map_or(0, lead_in));
        }
        self.router.unlink(PLAYER);
        match (
            self.router.processor_mut(PROCESSOR),
            listener.map(endpoint_of),
        ) {
            (Some(processor), _) => {
                processor.set_listener(listener);
                self.router.link(PLAYER, PROCESSOR);
                self.update_link_pauses();
            }
            (None, Some(listener)) => {
                self.router.link(PLAYER, listener);
                self.router.link(listener, PLAYER);
            }
            (None, None) => {}
        }
    }

    fn update_link_pauses(&mut self) {
        for side in [RelaySide::Ingress, RelaySide::Egress] {
            let Some(processor) = self.router.processor(PROCESSOR) else {
                return;
            };
            let transcodes = processor.transcodes();
            let is_occupied = processor.occupies(side.other());
            if let Some(link) = self.link_from(side) {
                link.set_paused(is_occupied);
                link.set_cut(transcodes);
            }
        }
    }

    /// Adds or changes the attachment with this number; `None` removes it.
    pub fn attach(&mut self, now: Instant, number: u16, attachment: Option<&Attachment>) {
        if attachment.is_some() || self.is_processed() {
            if let Some(processor) = self.ensure_processor(now) {
                processor.attach(now, number, attachment);
            }
            self.relink(now);
        }
    }

    /// The RTP addresses that send to recorders.
    pub fn fork_ports(&self) -> impl Iterator<Item = SocketAddr> {
        let processor = self.router.processor(PROCESSOR);
        processor.into_iter().flat_map(Processor::fork_ports)
    }

    /// Removes all attachments. The last parts of recordings are then in [`RelaySession::poll_attached`].
    pub fn detach_all(&mut self, now: Instant) {
        if let Some(processor) = self.router.processor_mut(PROCESSOR) {
            processor.release_held(now);
            processor.attachments().clear(now);
        }
    }

    /// Keeps all audio from recorders, files, listeners and the trace, or ends that. The attachments in `except` go on.
    pub fn set_paused(&mut self, now: Instant, is_paused: bool, except: &[u16]) {
        if let Some(capture) = self.router.capture_mut() {
            capture.set_paused(is_paused);
        }
        if let Some(processor) = self.ensure_processor(now) {
            // A packet counts as paused or not by the time of its arrival.
            processor.release_held(now);
            processor.attachments().set_paused(is_paused, except);
        }
        self.relink(now);
    }

    /// Executes a command of the voice bot with this number. False if its queue is full.
    pub fn command(&mut self, number: u16, command: BotCommand) -> bool {
        self.router
            .processor_mut(PROCESSOR)
            .is_none_or(|processor| processor.command(number, command))
    }

    /// Queues a digit of `ms` milliseconds for a side.
    pub fn send_digit(&mut self, now: Instant, to: RelaySide, digit: char, ms: u16) {
        let running = self.running_tone(to.other());
        if let Some(processor) = self.ensure_processor(now) {
            processor.press(now, to, (digit, ms), false);
            if let Some((from, key)) = running {
                processor.continue_tone(now, from, key);
            }
        }
        self.relink(now);
    }

    /// Does the processor's periodic work. It is due every 20 ms.
    pub fn tick(&mut self, now: Instant) {
        if let Some(processor) = self.router.processor_mut(PROCESSOR) {
            processor.tick(now);
        }
        self.update_link_pauses();
    }

    /// Writes the next packet that the processor has generated into `buffer`.
    pub fn poll_transmit(&mut self, now: Instant, buffer: &mut [u8]) -> Option<Transmit> {
        loop {
            let generated = self.router.processor_mut(PROCESSOR)?.poll_packet()?;
            let side = generated.side;
            let component = generated.component;
            let length = generated.bytes.len();
            let Some(start) = buffer.get_mut(..length) else {
                continue;
            };
            start.copy_from_slice(&generated.bytes);
            let header = if component == Component::Rtp {
                read_rtp(start)
            } else {
                None
            };
            let packet = Packet::new(component, header, length);
            let sent = match generated.to {
                Some(path) => Some((path.remote, length)),
                None => self.router.send(now, endpoint_of(side), packet, buffer),
            };
            if generated.to.is_none() && component == Component::Rtp {
                let processor = self.router.processor_mut(PROCESSOR)?;
                processor.note_delivery(side, sent.map(|(to, _)| to));
            }
            if let Some((to, length)) = sent {
                let local = generated.to.map(|path| path.local);
                return Some(Transmit {
                    side,
                    fork_port: local.filter(|local| *local != self.local(side)),
                    component,
                    to,
                    length,
                });
            }
        }
    }

    /// The next output for a file or a stream, with its number.
    pub fn poll_attached(&mut self) -> Option<(u16, AttachmentOutput)> {
        self.router.processor_mut(PROCESSOR)?.poll_output()
    }
}

const NO_AUDIO: Audio = Audio {
    ingress: None,
    egress: None,
    is_transcoded: false,
    is_held: false,
    seed: 0,
};
