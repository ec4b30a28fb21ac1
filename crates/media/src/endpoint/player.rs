//! The player: an endpoint that generates RTP (prompts, ringback, silence) and detects DTMF in the RTP that it receives.

use std::time::Duration;

use env::{AudioFormat, Playback, RelaySide, Sound};
use machine::Instant;

use super::digit_receiver::DigitReceiver;
use super::{Clip, Prompt, SAMPLES};
use crate::packet::RtpHeader;
use crate::wave::RATE;
use codec::encode;

/// A packet holds 20 ms of audio (RFC 3551 §4.2).
const PACKET: Duration = Duration::from_millis(20);
/// Music with a lead-in resumes at a multiple of 5 s, so that its listeners have the same clip.
const RESUME_STEP: usize = 5 * RATE as usize;
/// A player that is polled later than this continues from the current time instead of catching up.
const LATE: Duration = Duration::from_millis(200);

/// The player of one stream. It outlives a playback, so that the next one repeats no sequence number: SRTP would drop it.
#[derive(Debug)]
pub(crate) struct Player {
    playback: Playback,
    is_stopped: bool,
    /// `None` while silence is sent.
    clip: Option<Clip>,
    /// The index of the clip's next frame.
    frame: usize,
    /// The lead-in for the clips that begin from now on.
    lead_in: usize,
    /// Whether the file is still being loaded.
    is_loading: bool,
    is_end_reported: bool,
    sequence: u16,
    timestamp: u32,
    /// Whether the next packet follows a pause, and so has the marker bit (RFC 3551 §4.1).
    is_marked: bool,
    next_at: Instant,
    digits: DigitReceiver,
}

impl Player {
    /// A player that starts this playback.
    pub fn new(now: Instant, playback: Playback) -> Player {
        Player {
            digits: DigitReceiver::new(playback.relaxed),
            // The initial values are arbitrary (RFC 3550 §5.1).
            sequence: (playback.ssrc >> 16) as u16 & 0x7FFF,
            timestamp: playback.ssrc.rotate_left(8),
            is_marked: false,
            next_at: now,
            frame: 0,
            lead_in: 0,
            is_loading: playback.file().is_some(),
            is_end_reported: false,
            is_stopped: false,
            clip: None,
            playback,
        }
    }

    /// Switches to another playback, unless a later one is already running.
    pub fn change(&mut self, now: Instant, playback: Playback) {
        // Each source numbers its own playbacks.
        if playback.ssrc != self.playback.ssrc {
            // A source may play again later, and must not repeat a sequence number then.
            *self = Player {
                sequence: self.sequence,
                ..Player::new(now, playback)
            };
            return;
        }
        if !self.is_stopped && playback.number <= self.playback.number {
            return;
        }
        if self.is_stopped {
            // The timestamp advances during a pause; the sequence number does not (RFC 3550 §5.1).
            let skipped = now.since(self.next_at).as_millis() / PACKET.as_millis();
            self.timestamp = self
                .timestamp
                .wrapping_add((skipped * SAMPLES as u128) as u32);
            self.next_at = self.next_at.max(now);
            self.is_marked = true;
        }
        if self.side() != Some(playback.to) {
            self.digits = DigitReceiver::new(playback.relaxed);
        }
        self.clip = None;
        self.is_end_reported = false;
        self.is_stopped = false;
        self.is_loading = playback.file().is_some();
        self.playback = playback;
    }

    /// Continues in the format that the listener has negotiated since the playback began.
    pub fn follow(&mut self, format: &AudioFormat) {
        // For another codec, the processor encodes the packets again.
        if let Some(law) = format.codec.law() {
            self.playback.law = law;
        }
        let is_received = |payload| {
            format
                .received_events
                .iter()
                .any(|events| events.payload == payload)
        };
        if !self.playback.events.is_some_and(is_received) {
            self.playback.events = format.received_events.first().map(|events| events.payload);
        }
    }

    /// Sets the number of frames of silence before each clip.
    pub const fn set_lead_in(&mut self, frames: usize) {
        self.lead_in = frames;
    }

    /// Ends the playback without reporting it as finished.
    pub fn stop(&mut self) {
        self.is_stopped = true;
        self.is_end_reported = true;
        self.clip = None;
    }

    /// The side that is played to; `None` once stopped.
    pub fn side(&self) -> Option<RelaySide> {
        (!self.is_stopped).then_some(self.playback.to)
    }

    /// Supplies the audio of the playback with this number; `None` if it cannot be played. Until then, silence is sent.
    pub fn load(&mut self, number: u32, prompt: Option<Prompt>) {
        if number != self.playback.number || self.is_stopped {
            return;
        }
        let (from, is_music) = match &self.playback.sound {
            Sound::Prompt { from, .. } => (from, false),
            Sound::Music { from, .. } => (from, true),
            Sound::Silence | Sound::Ringing => return,
        };
        let start = from.as_millis() as usize * (RATE as usize / 1000);
        self.is_loading = false;
        self.clip = None;
        if let Some(prompt) = prompt.filter(|prompt| prompt.length() > 0) {
            self.begin(prompt, start, is_music);
        }
    }

    /// Continues the clip after another lead-in, if the listener needs one.
    pub fn repeat_lead_in(&mut self) {
        if self.lead_in > 0
            && let Some(clip) = self.clip.take()
        {
            let start = clip.position(self.frame).unwrap_or(clip.start);
            self.begin(clip.prompt, start, clip.is_repeated);
        }
    }

    fn begin(&mut self, prompt: Prompt, mut start: usize, is_repeated: bool) {
        if is_repeated && self.lead_in > 0 {
            start -= start % RESUME_STEP;
        }
        self.frame = 0;
        self.clip = Some(Clip {
            prompt,
            start,
            is_repeated,
            lead_in: self.lead_in,
        });
    }

    /// The number of the prompt that has just finished, and whether it had any audio.
    pub fn poll_finished(&mut self) -> Option<(u32, bool)> {
        let has_ended = self
            .clip
            .as_ref()
            .is_none_or(|clip| clip.has_ended(self.frame));
        let is_prompt = matches!(self.playback.sound, Sound::Prompt { .. });
        let is_over = is_prompt && !self.is_loading && !self.is_end_reported && has_ended;
        self.is_end_reported |= is_over;
        is_over.then_some((self.playback.number, self.clip.is_some()))
    }

    /// Writes the next packet, if it is due, and returns its header and length.
    pub fn poll(&mut self, now: Instant, buffer: &mut [u8]) -> Option<(RtpHeader, usize)> {
        if self.is_stopped || now < self.next_at {
            return None;
        }
        let is_late = now.since(self.next_at) > LATE;
        self.next_at = if is_late { now } else { self.next_at } + PACKET;
        let header = RtpHeader {
            payload: self.playback.law.payload(),
            sequence: self.sequence,
            timestamp: self.timestamp,
            ssrc: self.playback.ssrc,
        };
        let (head, rest) = buffer.split_first_chunk_mut::<12>()?;
        let [s0, s1] = header.sequence.to_be_bytes();
        let [t0, t1, t2, t3] = header.timestamp.to_be_bytes();
        let [c0, c1, c2, c3] = header.ssrc.to_be_bytes();
        let marker = u8::from(std::mem::take(&mut self.is_marked)) << 7;
        *head = [
            0x80,
            marker | header.payload,
            s0,
            s1,
            t0,
            t1,
            t2,
            t3,
            c0,
            c1,
            c2,
            c3,
        ];
        self.fill(rest.get_mut(..SAMPLES)?);
        self.sequence = self.sequence.wrapping_add(1);
        self.timestamp = self.timestamp.wrapping_add(SAMPLES as u32);
        Some((header, head.len() + SAMPLES))
    }

    /// Fills a payload with the next frame.
    fn fill(&mut self, payload: &mut [u8]) {
        // Music that can't be played is replaced by the ringing tone.
        let may_ring = matches!(self.playback.sound, Sound::Music { .. } | Sound::Ringing);
        if may_ring && self.clip.is_none() && !self.is_loading {
            self.begin(Prompt::ringing().clone(), 0, true);
        }
        let law = self.playback.law;
        match &self.clip {
            Some(clip) => clip.fill(law, self.frame, payload),
            None => payload.fill(encode(law, 0)),
        }
        self.frame += 1;
    }

    /// The clip and the index of the frame that [`Player::poll`] has just written.
    pub fn last_frame(&self) -> Option<(&Clip, usize)> {
        Some((self.clip.as_ref()?, self.frame.checked_sub(1)?))
    }

    /// Takes a packet from the side that is played to, and returns the digit that begins in it.
    pub fn detect(&mut self, now: Instant, header: &RtpHeader, payload: &[u8]) -> Option<char> {
        // No step takes digits from a waiting caller, and tone detection would double that caller's CPU cost.
        let is_waiting = matches!(self.playback.sound, Sound::Music { .. } | Sound::Ringing);
        if is_waiting && self.playback.events != Some(header.payload) {
            return None;
        }
        self.digits
            .detect(now, self.playback.events, header, payload)
    }
}

#[cfg(test)]
mod tests {
    use std::f32::consts::TAU;

    use env::Law;

    use super::*;

    fn playback(number: u32, sound: Sound) -> Playback {
        Playback {
            number,
            to: RelaySide::Ingress,
            law: Law::A,
            events: Some(101),
            relaxed: false,
            ssrc: 0x1234_5678,
            sound,
        }
    }

    fn prompt(from_ms: u64) -> Sound {
        Sound::Prompt {
            name: "a.wav".into(),
            tenant: None,
            from: Duration::from_millis(from_ms),
        }
    }

    fn at(ms: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(ms)
    }

    /// The sequence number, timestamp and first payload octet of the packet that is due at `ms`.
    fn next_packet(player: &mut Player, ms: u64) -> Option<(u16, u32, u8)> {
        let mut buffer = [0; 200];
        let (header, length) = player.poll(at(ms), &mut buffer)?;
        assert_eq!(
            (length, crate::read_rtp(&buffer[..length])),
            (172, Some(header))
        );
        Some((header.sequence, header.timestamp, buffer[12]))
    }

    fn playing(number: u32, from_ms: u64, samples: &[i16]) -> Player {
        let mut player = Player::new(at(0), playback(number, prompt(from_ms)));
        player.load(number, Some(Prompt::new(samples)));
        player
    }

    #[test]
    fn a_prompt_is_sent_packet_by_packet_and_followed_by_silence() {
        // 264 is 0xC5 in the A-law, -8 is 0x55, and silence 0xD5 (ITU-T G.711, table 1a).
        let samples = [vec![264; 160], vec![-8; 160]].concat();
        let mut player = playing(1, 0, &samples);
        let (first, stamp, octet) = next_packet(&mut player, 0).unwrap();
        assert_eq!(
            (octet, next_packet(&mut player, 19), player.poll_finished()),
            (0xC5, None, None)
        );
        assert_eq!(
            next_packet(&mut player, 20),
            Some((first + 1, stamp + 160, 0x55))
        );
        assert_eq!(
            (player.poll_finished(), player.poll_finished()),
            (Some((1, true)), None)
        );
        assert_eq!(
            next_packet(&mut player, 40),
            Some((first + 2, stamp + 320, 0xD5))
        );
        // After a takeover, playback resumes in the middle.
        assert_eq!(
            next_packet(&mut playing(1, 20, &samples), 0).unwrap().2,
            0x55
        );
    }

    #[test]
    fn a_lead_in_delays_a_prompt_and_its_end() {
        let mut player = Player::new(at(0), playback(1, prompt(0)));
        player.set_lead_in(2);
        player.load(1, Some(Prompt::new(&[264; 160])));
        let steps = [0, 20, 40].map(|ms| {
            (
                next_packet(&mut player, ms).unwrap().2,
                player.poll_finished(),
            )
        });
        assert_eq!(steps, [(0xD5, None), (0xD5, None), (0xC5, Some((1, true)))]);
    }

    #[test]
    fn music_with_a_lead_in_resumes_at_a_multiple_of_five_seconds() {
        let start = |lead_in| {
            let music = Sound::Music {
                name: "a.wav".into(),
                tenant: None,
                from: Duration::from_millis(33_210),
            };
            let mut player = Player::new(at(0), playback(1, music));
            player.set_lead_in(lead_in);
            player.load(1, Some(Prompt::new(&[264; 160])));
            next_packet(&mut player, 0);
            player.last_frame().unwrap().0.start
        };
        assert_eq!([start(0), start(2)], [265_680, 240_000]);
    }

    #[test]
    fn a_loading_file_plays_silence_and_a_missing_one_finishes() {
        let mut player = Player::new(at(0), playback(3, prompt(0)));
        assert_eq!(
            (
                next_packet(&mut player, 0).unwrap().2,
                player.poll_finished()
            ),
            (0xD5, None)
        );
        player.load(3, None);
        assert_eq!(player.poll_finished(), Some((3, false)));
    }

    #[test]
    fn an_outdated_playback_is_ignored() {
        let mut player = Player::new(at(0), playback(2, prompt(0)));
        player.change(at(0), playback(1, Sound::Ringing));
        player.load(1, Some(Prompt::new(&[-8; 160])));
        assert_eq!(next_packet(&mut player, 0).unwrap().2, 0xD5);
        player.load(2, Some(Prompt::new(&[264; 320])));
        assert_eq!(next_packet(&mut player, 20).unwrap().2, 0xC5);
        player.change(at(0), playback(3, Sound::Silence));
        assert_eq!(
            (
                next_packet(&mut player, 40).unwrap().2,
                player.poll_finished()
            ),
            (0xD5, None)
        );
    }

    #[test]
    fn a_stalled_thread_sends_no_burst() {
        let mut player = Player::new(at(0), playback(1, Sound::Ringing));
        assert!(next_packet(&mut player, 0).is_some());
        assert!(
            next_packet(&mut player, 5_000).is_some() && next_packet(&mut player, 5_000).is_none()
        );
    }

    #[test]
    fn an_event_is_one_digit_however_many_packets_it_has() {
        let mut player = Player::new(at(0), playback(1, Sound::Silence));
        // RFC 4733 §2.3: the event, its end and loudness, its length.
        let mut event = |ms, timestamp, octets: &[u8]| {
            let header = RtpHeader {
                payload: 101,
                sequence: 0,
                timestamp,
                ssrc: 9,
            };
            player.detect(at(ms), &header, octets)
        };
        assert_eq!(event(0, 800, &[5, 10, 0, 160]), Some('5'));
        assert_eq!(event(20, 800, &[5, 0x8A, 1, 64]), None);
        assert_eq!(
            event(200, 2_400, &[5, 10, 0, 160]),
            Some('5'),
            "pressed again"
        );
        assert_eq!(event(400, 4_000, &[11, 10, 0, 160]), Some('#'));
        assert_eq!(
            (event(600, 5_600, &[16, 10, 0, 160]), event(800, 7_200, &[])),
            (None, None)
        );
    }

    /// RFC 4733 §2.5.1.3.
    #[test]
    fn the_segments_of_a_long_event_are_one_digit() {
        let mut player = Player::new(at(0), playback(1, Sound::Silence));
        let mut event = |ms, timestamp, octets: &[u8]| {
            let header = RtpHeader {
                payload: 101,
                sequence: 0,
                timestamp,
                ssrc: 9,
            };
            player.detect(at(ms), &header, octets)
        };
        assert_eq!(event(0, 0, &[5, 10, 0, 160]), Some('5'));
        assert_eq!(event(8_200, 0, &[5, 10, 0xFF, 0xFF]), None);
        assert_eq!(event(8_220, 65_535, &[5, 0x8A, 0, 225]), None);
        assert_eq!(event(9_000, 72_000, &[5, 10, 0, 160]), Some('5'));
    }

    #[test]
    fn a_digit_sent_as_both_tone_and_event_counts_once() {
        let tone = |n: usize| {
            let wave = |hertz: f32| (TAU * hertz * n as f32 / 8_000.0).sin() * 5_000.0;
            encode(Law::A, (wave(770.0) + wave(1336.0)) as i16)
        };
        let octets: Vec<u8> = (0..800).map(tone).collect();
        let detected = |event_first: bool| {
            let mut player = Player::new(at(0), playback(1, Sound::Silence));
            let event = RtpHeader {
                payload: 101,
                sequence: 0,
                timestamp: 1,
                ssrc: 9,
            };
            let mut digits = Vec::new();
            if event_first {
                digits.extend(player.detect(at(0), &event, &[5, 10, 0, 160]));
            }
            for (ms, packet) in (0..).step_by(20).zip(octets.chunks(160)) {
                let header = RtpHeader {
                    payload: 8,
                    sequence: 0,
                    timestamp: 0,
                    ssrc: 9,
                };
                digits.extend(player.detect(at(ms), &header, packet));
            }
            digits.extend(player.detect(at(150), &event, &[5, 10, 0, 160]));
            digits
        };
        assert_eq!((detected(false), detected(true)), (vec!['5'], vec!['5']));

        let mut waiting = Player::new(at(0), playback(1, Sound::Ringing));
        let header = RtpHeader {
            payload: 8,
            sequence: 0,
            timestamp: 0,
            ssrc: 9,
        };
        assert_eq!(
            octets
                .chunks(160)
                .find_map(|packet| waiting.detect(at(0), &header, packet)),
            None
        );
    }
}
