//! The audio of a WebSocket stream: frames of 20 ms to its peer, and the queue of a voice bot's audio.

use std::collections::VecDeque;

use codec::{decode, encode_all};
use env::{AttachmentOutput, BotCommand, Law, MediaStream, RelaySide};
use machine::Instant;

use super::{Chunk, FRAME, SIDES, of_side, samples_in};

#[derive(Debug)]
pub(super) struct Stream {
    began: Instant,
    tracks: [Option<Track>; 2],
    /// Present for a voice bot.
    playout: Option<Playout>,
    outputs: VecDeque<AttachmentOutput>,
}

#[derive(Debug, Default)]
struct Track {
    /// The samples in the frames so far.
    sent: u64,
    pending: Vec<u8>,
}

#[derive(Debug, Default)]
struct Playout {
    queue: VecDeque<u8>,
    /// The octets that have left the queue.
    played: u64,
    /// Each mark with the value of `played` at which it is due.
    marks: VecDeque<(u64, String)>,
    /// Whether the queue held less than a frame at the last tick.
    was_short: bool,
    is_finishing: bool,
}

impl Stream {
    pub fn new(now: Instant, stream: &MediaStream) -> Stream {
        let tracks = stream
            .tracks
            .map(|is_wanted| is_wanted.then(Track::default));
        Stream {
            began: now,
            tracks,
            playout: stream.is_two_way.then(Playout::default),
            outputs: VecDeque::new(),
        }
    }

    pub const fn is_bot(&self) -> bool {
        self.playout.is_some()
    }

    pub fn has_track(&self, from: RelaySide) -> bool {
        SIDES
            .iter()
            .zip(&self.tracks)
            .any(|(side, track)| *side == from && track.is_some())
    }

    pub fn write(&mut self, now: Instant, from: RelaySide, chunk: Chunk<'_>) {
        let elapsed = samples_in(now.since(self.began));
        let Some(track) = of_side(&mut self.tracks, from) else {
            return;
        };
        if track.sent >= elapsed + AHEAD_MAX {
            return;
        }
        encode_all(Law::Mu, chunk.samples, &mut track.pending);
        while track.pending.len() >= FRAME {
            let audio = track.pending.drain(..FRAME).collect();
            self.outputs.push_back(AttachmentOutput::Frame {
                from,
                at_ms: track.sent / 8,
                audio,
            });
            track.sent += FRAME as u64;
        }
    }

    /// Only a bot gets digits.
    pub fn digit(&mut self, digit: char) {
        if self.is_bot() {
            self.outputs.push_back(AttachmentOutput::Digit(digit));
        }
    }

    /// Fills the pauses of the tracks with silence, by which a bot finds the end of an utterance.
    pub fn tick(&mut self, now: Instant) {
        let elapsed = samples_in(now.since(self.began));
        for side in SIDES {
            let Some(track) = of_side(&mut self.tracks, side) else {
                continue;
            };
            if track.sent + BEHIND_MAX >= elapsed {
                continue;
            }
            track.sent = track
                .sent
                .max(elapsed.saturating_sub(AHEAD_MAX) / FRAME as u64 * FRAME as u64);
            // A track that a stall has left behind catches up, or its next audio would alternate with silence.
            let is_far_behind = track.sent + BEHIND_MAX + (FRAME as u64) < elapsed;
            let length = if is_far_behind { 2 * FRAME } else { FRAME };
            self.write(
                now,
                side,
                Chunk {
                    samples: &[0; 2 * FRAME][..length],
                    pause: None,
                },
            );
        }
    }

    /// The bot's next 20 ms, which are silence if it has queued nothing.
    pub fn play(&mut self) -> Option<Vec<i16>> {
        let playout = self.playout.as_mut()?;
        // A partial frame waits for one tick, since its rest may still arrive.
        let is_short = (1..FRAME).contains(&playout.queue.len());
        playout.was_short = is_short && !playout.was_short;
        let length = if playout.was_short {
            0
        } else {
            playout.queue.len().min(FRAME)
        };
        let mut samples: Vec<i16> = playout
            .queue
            .drain(..length)
            .map(|octet| decode(Law::Mu, octet))
            .collect();
        samples.resize(FRAME, 0);
        playout.played += length as u64;
        self.report_marks();
        Some(samples)
    }

    /// Executes a command. False if the queue has no room for it.
    pub fn command(&mut self, command: BotCommand) -> bool {
        let Some(playout) = &mut self.playout else {
            return true;
        };
        match command {
            BotCommand::Play(audio) if playout.queue.len() + audio.len() > QUEUED_MAX => {
                return false;
            }
            BotCommand::Play(audio) => playout.queue.extend(audio),
            BotCommand::Mark(name) if playout.marks.len() >= MARKS_MAX || name.len() > NAME_MAX => {
                return false;
            }
            BotCommand::Mark(name) => playout
                .marks
                .push_back((playout.played + playout.queue.len() as u64, name)),
            BotCommand::Clear => playout.played += std::mem::take(&mut playout.queue).len() as u64,
            BotCommand::Finish => playout.is_finishing = true,
        }
        self.report_marks();
        true
    }

    fn report_marks(&mut self) {
        let Some(Playout { marks, played, .. }) = &mut self.playout else {
            return;
        };
        while let Some((_, name)) = marks.pop_front_if(|(due, _)| *due <= *played) {
            self.outputs.push_back(AttachmentOutput::Mark(name));
        }
    }

    /// Whether the bot has closed, and its last audio has just been played.
    pub fn poll_finished(&mut self) -> bool {
        self.playout.as_mut().is_some_and(|playout| {
            playout.queue.is_empty() && std::mem::take(&mut playout.is_finishing)
        })
    }

    pub fn poll_output(&mut self) -> Option<AttachmentOutput> {
        self.outputs.pop_front()
    }
}

/// A track without audio for 200 ms has a pause.
const BEHIND_MAX: u64 = 1_600;
/// Audio that arrives more than two seconds early is dropped.
const AHEAD_MAX: u64 = 16_000;
/// Five minutes.
const QUEUED_MAX: usize = 300 * 8_000;
const MARKS_MAX: usize = 16_384;
const NAME_MAX: usize = 256;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn audio_after_a_stall_and_a_pause_does_not_alternate_with_silence() {
        let mut stream = Stream {
            began: Instant::ZERO,
            tracks: [Some(Track::default()), None],
            playout: None,
            outputs: VecDeque::new(),
        };
        let at = |tick: u64| Instant::ZERO + Duration::from_millis(7_000 + tick * 20);
        for tick in 0..150 {
            stream.tick(at(tick));
        }
        stream.outputs.clear();

        for tick in 150..200 {
            let chunk = Chunk {
                samples: &[1_000; FRAME],
                pause: None,
            };
            stream.write(at(tick), SIDES[0], chunk);
            stream.tick(at(tick));
        }
        assert_eq!(stream.outputs.len(), 50);
    }
}
