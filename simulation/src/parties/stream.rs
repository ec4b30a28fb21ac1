//! The far end of a WebSocket stream: a voice bot or a listener.

use env::{AttachmentOutput, BotCommand, Law, RelaySide};
use machine::Instant;

use super::voice::{DigitMode, Receiver};
use crate::parties::tone::{FRAME, Speaker, Tone};
use crate::world::plan::numbers::Number;
use crate::world::services::StreamPeer;

/// One connection. Its URL has a number, which names its conversation and route.
pub(crate) struct Stream {
    pub number: Number,
    pub peer: StreamPeer,
    pub opened: Instant,
    /// The audio from the caller, and the audio to it.
    pub tracks: [Receiver; 2],
    /// 20 ms of the bot's tone.
    frame: Vec<u8>,
}

impl Stream {
    pub fn new(now: Instant, peer: StreamPeer) -> Stream {
        let number = Number::find(&peer.stream().url)
            .expect("nodes connect only to the URLs that they were given");
        let samples = Tone::Voice(number.conversation, Speaker::Bot).frame(FRAME);
        let frame = samples
            .into_iter()
            .map(|sample| codec::encode(Law::Mu, sample))
            .collect();
        Stream {
            number,
            peer,
            opened: now,
            tracks: Default::default(),
            frame,
        }
    }

    pub fn is_bot(&self) -> bool {
        self.peer.stream().is_two_way
    }

    /// Receives what has arrived. A bot also sends its next 20 ms.
    pub fn exchange_audio(&mut self, now: Instant) {
        for output in self.peer.receive() {
            match output {
                AttachmentOutput::Frame { from, audio, .. } => {
                    let samples = audio.into_iter().map(|octet| codec::decode(Law::Mu, octet));
                    self.tracks[usize::from(from == RelaySide::Egress)]
                        .detector
                        .push(now, samples);
                }
                AttachmentOutput::Digit(key) => self.tracks[0].digits.push((key, DigitMode::Event)),
                AttachmentOutput::Mark(_) | AttachmentOutput::Part { .. } => {}
            }
        }
        if self.is_bot() && self.peer.is_open() {
            self.peer.send(BotCommand::Play(self.frame.clone()));
        }
    }
}
