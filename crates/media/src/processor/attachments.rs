//! The attachments of one stream, and the pause that keeps audio from those that record or listen.

use std::collections::VecDeque;

use env::{Attachment, AttachmentOutput, BotCommand, RelaySide};
use machine::Instant;

use super::fork::Fork;
use super::recording::Recording;
use super::stream::Stream;
use super::{Chunk, Generated, of_side};
use crate::packet::RtpHeader;

#[derive(Debug, Default)]
pub(crate) struct Attachments {
    all: Vec<(u16, Attached)>,
    pause: Pause,
    parts: VecDeque<(u16, AttachmentOutput)>,
    /// For each side, the packets in a row that could not be decoded.
    undecoded: [u8; 2],
    /// The attachments that lack those packets, until that is reported.
    failed: Vec<u16>,
}

/// Which attachments get no audio.
#[derive(Debug, Default)]
struct Pause {
    is_on: bool,
    except: Vec<u16>,
}

impl Pause {
    fn applies_to(&self, number: u16) -> bool {
        self.is_on && !self.except.contains(&number)
    }
}

#[derive(Debug)]
enum Attached {
    Forks(Box<[Option<Fork>; 2]>),
    Recording(Recording),
    Stream(Box<Stream>),
}

impl Attachments {
    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(super) fn has_bot(&self) -> bool {
        self.all
            .iter()
            .any(|(_, attached)| matches!(attached, Attached::Stream(stream) if stream.is_bot()))
    }

    /// The time of the next part, if all attachments are recordings. They have no output before it.
    pub(super) fn idle_until(&self) -> Option<Instant> {
        let part_at = |(_, attached): &(u16, Attached)| match attached {
            Attached::Recording(recording) => Some(recording.part_at()),
            Attached::Forks(_) | Attached::Stream(_) => None,
        };
        // `None` is less than any time.
        self.all.iter().map(part_at).min()?
    }

    /// The tracks of all recorders.
    pub(super) fn forks(&self) -> impl Iterator<Item = &Fork> {
        let recorders = self.all.iter().filter_map(|(_, attached)| match attached {
            Attached::Forks(forks) => Some(forks.iter().flatten()),
            Attached::Recording(_) | Attached::Stream(_) => None,
        });
        recorders.flatten()
    }

    /// Adds or removes an attachment. A fork follows its new description; a file or a stream that exists continues.
    pub(super) fn set(
        &mut self,
        now: Instant,
        number: u16,
        attachment: Option<&Attachment>,
        ssrcs: [u32; 2],
    ) {
        let position = self.all.iter().position(|(known, _)| *known == number);
        let known = position.map(|at| self.all.remove(at).1);
        let attached = match (attachment, known) {
            (None, Some(Attached::Recording(mut recording))) => {
                self.parts.push_back((number, recording.finish(now)));
                return;
            }
            (None, _) => return,
            (Some(Attachment::Fork(tracks)), known) => {
                let mut forks = if let Some(Attached::Forks(forks)) = known {
                    forks
                } else {
                    Box::default()
                };
                for ((fork, track), ssrc) in forks.iter_mut().zip(tracks).zip(ssrcs) {
                    match (fork.as_mut(), track) {
                        (Some(fork), Some(track)) if fork.key() == track.key => fork.update(*track),
                        _ => *fork = track.map(|track| Fork::new(now, track, ssrc)),
                    }
                }
                Attached::Forks(forks)
            }
            (Some(_), Some(known)) => known,
            (Some(Attachment::Recording(file)), None) => {
                Attached::Recording(Recording::new(now, file.offset))
            }
            (Some(Attachment::Stream(stream)), None) => {
                Attached::Stream(Box::new(Stream::new(now, stream)))
            }
        };
        self.undecoded = [0; 2];
        self.all.push((number, attached));
    }

    /// Removes all attachments.
    pub fn clear(&mut self, now: Instant) {
        while let Some((number, _)) = self.all.last() {
            self.set(now, *number, None, [0; 2]);
        }
    }

    pub fn set_paused(&mut self, is_paused: bool, except: &[u16]) {
        let before = std::mem::replace(
            &mut self.pause,
            Pause {
                is_on: is_paused,
                except: except.to_vec(),
            },
        );
        for (number, attached) in &mut self.all {
            if let Attached::Forks(forks) = attached
                && before.applies_to(*number) != self.pause.applies_to(*number)
            {
                for fork in forks.iter_mut().flatten() {
                    fork.interrupt();
                }
            }
        }
    }

    /// Takes audio of the track that comes from a side.
    pub(super) fn write(
        &mut self,
        now: Instant,
        from: RelaySide,
        chunk: Chunk<'_>,
        out: &mut VecDeque<Generated>,
    ) {
        *of_side(&mut self.undecoded, from) = 0;
        for (number, attached) in &mut self.all {
            let is_paused = self.pause.applies_to(*number);
            match attached {
                Attached::Stream(stream) if stream.is_bot() || !is_paused => {
                    stream.write(now, from, chunk)
                }
                Attached::Forks(forks) if !is_paused => {
                    if let Some(fork) = of_side(forks, from) {
                        fork.write(now, chunk, out);
                    }
                }
                Attached::Recording(recording) if !is_paused => recording.write(now, from, chunk),
                _ => {}
            }
        }
    }

    /// Takes a packet that can't be decoded.
    pub(super) fn pass(
        &mut self,
        now: Instant,
        from: RelaySide,
        header: &RtpHeader,
        payload: &[u8],
        out: &mut VecDeque<Generated>,
    ) {
        for (number, attached) in &mut self.all {
            if !self.pause.applies_to(*number)
                && let Attached::Forks(forks) = attached
                && let Some(fork) = of_side(forks, from)
            {
                fork.pass(now, header, payload, out);
            }
        }
        let is_any_running = !self.pause.is_on || !self.pause.except.is_empty();
        if is_any_running && header.payload != COMFORT_NOISE && payload.len() > EVENT_BYTES {
            self.count_undecoded(from, header.payload);
        }
    }

    fn count_undecoded(&mut self, from: RelaySide, payload: u8) {
        let count = of_side(&mut self.undecoded, from);
        *count += 1;
        if *count < UNDECODED_MAX {
            return;
        }
        *count = 0;
        for (number, attached) in &mut self.all {
            let lacks_audio = match attached {
                Attached::Forks(forks) => of_side(forks, from)
                    .as_ref()
                    .is_some_and(|fork| !fork.passes(payload)),
                Attached::Recording(_) => true,
                Attached::Stream(stream) => stream.has_track(from),
            };
            if lacks_audio && !self.pause.applies_to(*number) && !self.failed.contains(number) {
                self.failed.push(*number);
            }
        }
    }

    /// An attachment that gets no audio from a peer, because it can't be decoded.
    pub(super) fn poll_failed(&mut self) -> Option<u16> {
        self.failed.pop()
    }

    pub(super) fn digit(&mut self, digit: char) {
        for (_, stream) in self.streams() {
            stream.digit(digit);
        }
    }

    /// Does the work of 20 ms, and gives a bot's audio for that time. `is_held`: the bot must wait for a prompt.
    pub(super) fn tick(
        &mut self,
        now: Instant,
        is_held: bool,
        out: &mut VecDeque<Generated>,
    ) -> Option<Vec<i16>> {
        let mut bot_audio = None;
        for (number, attached) in &mut self.all {
            match attached {
                Attached::Forks(forks) => {
                    for fork in forks.iter_mut().flatten() {
                        fork.tick(now, out);
                    }
                }
                Attached::Recording(recording) => {
                    if let Some(part) = recording.poll(now) {
                        self.parts.push_back((*number, part));
                    }
                }
                Attached::Stream(stream) => {
                    stream.tick(now);
                    if bot_audio.is_none() && !is_held {
                        bot_audio = stream.play();
                    }
                }
            }
        }
        bot_audio
    }

    pub(super) fn command(&mut self, number: u16, command: BotCommand) -> bool {
        self.streams()
            .find(|(known, _)| *known == number)
            .is_none_or(|(_, stream)| stream.command(command))
    }

    /// A bot that has closed, and whose last audio has been played.
    pub(super) fn poll_finished(&mut self) -> Option<u16> {
        self.streams()
            .find_map(|(number, stream)| stream.poll_finished().then_some(number))
    }

    pub(super) fn poll_output(&mut self) -> Option<(u16, AttachmentOutput)> {
        self.parts.pop_front().or_else(|| {
            self.streams()
                .find_map(|(number, stream)| Some((number, stream.poll_output()?)))
        })
    }

    fn streams(&mut self) -> impl Iterator<Item = (u16, &mut Stream)> {
        self.all.iter_mut().filter_map(|(number, attached)| {
            if let Attached::Stream(stream) = attached {
                Some((*number, &mut **stream))
            } else {
                None
            }
        })
    }
}

/// Two seconds at the usual packet time. A peer may change its codec shortly before the relay has the new SDP.
const UNDECODED_MAX: u8 = 100;
/// The payload type of RFC 3389.
const COMFORT_NOISE: u8 = 13;
/// Telephone events and keep-alives are no longer than this.
const EVENT_BYTES: usize = 4;
