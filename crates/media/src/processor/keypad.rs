//! Follows the keys that one peer presses, as telephone events (RFC 4733) or as tones.

use std::time::Duration;

use machine::Instant;

use crate::dtmf::converter::key;
use crate::dtmf::tones::ToneDetector;
use crate::packet::RtpHeader;

/// The state of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Key {
    pub key: char,
    /// Its duration so far.
    pub ms: u32,
    /// Whether this is the first report of the press.
    pub is_new: bool,
    pub is_over: bool,
}

#[derive(Debug, Default)]
pub(super) struct Keypad {
    /// When it began to follow a stream whose earlier packets bypassed the processor.
    joined: Option<Instant>,
    /// The timestamp and the duration of the last event, and whether it has ended.
    event: Option<(u32, u32, bool)>,
    /// The source and the arrival of that event's last packet.
    last_packet: Option<(u32, Instant)>,
    /// The duration of the earlier segments of a long event (RFC 4733 §2.5.1.3).
    earlier_ms: u32,
    tones: Option<ToneDetector>,
    tone: Option<Key>,
    /// A tone that was running at this time, and whose start has bypassed the processor.
    continued: Option<(char, Instant)>,
    /// The last key that was reported, its time, and whether it came as an event.
    reported: Option<(char, Instant, bool)>,
}

impl Keypad {
    /// From now on it gets the packets of a stream that is running.
    pub const fn join(&mut self, now: Instant) {
        self.joined = Some(now);
    }

    /// The rest of this running tone is no new key.
    pub const fn continue_tone(&mut self, now: Instant, key: char) {
        self.continued = Some((key, now));
    }

    /// Takes an event packet.
    pub fn event(
        &mut self,
        now: Instant,
        header: &RtpHeader,
        payload: &[u8],
        clock_rate: u32,
    ) -> Option<Key> {
        let &[code, flags, high, low] = payload.first_chunk::<4>()?;
        let key = key(code)?;
        let is_over = flags & 0x80 != 0;
        let duration = u32::from(u16::from_be_bytes([high, low]));
        let ms = |ticks: u32| ticks * 1_000 / clock_rate.max(1);
        // Another source, or the same one much later, may use the timestamp of the last event again.
        if self
            .last_packet
            .is_some_and(|(ssrc, at)| ssrc != header.ssrc || now.since(at) > REPEATED_WITHIN)
        {
            self.event = None;
        }
        self.last_packet = Some((header.ssrc, now));
        let is_new = match self.event {
            Some((timestamp, _, true)) if timestamp == header.timestamp => return None,
            Some((timestamp, ..)) if timestamp == header.timestamp => false,
            Some((timestamp, lasted, false))
                if timestamp.wrapping_add(lasted) == header.timestamp =>
            {
                self.earlier_ms = self.earlier_ms.saturating_add(ms(lasted));
                false
            }
            // It began before the keypad joined, so the other side has had its start.
            None if self.joined.is_some_and(|at| {
                Duration::from_millis(ms(duration).into()) > now.since(at) + EVENT_STEP
            }) =>
            {
                false
            }
            _ => true,
        };
        if is_new {
            self.earlier_ms = 0;
        }
        self.event = Some((header.timestamp, duration, is_over));
        let key = Key {
            key,
            ms: self.earlier_ms.saturating_add(ms(duration)),
            is_new,
            is_over,
        };
        self.report(now, key, true)
    }

    /// Takes decoded audio of 8 kHz.
    pub fn audio(&mut self, now: Instant, samples: &[i16], is_relaxed: bool) -> Option<Key> {
        let tones = self
            .tones
            .get_or_insert_with(|| ToneDetector::new(is_relaxed));
        let mut begun = tones.detect(samples.iter().copied());
        if let Some((key, at)) = self.continued
            && begun == Some(key)
            && now.since(at) < NEXT_TONE_AFTER
        {
            begun = None;
        }
        let key = match (begun, tones.pressed(), self.tone) {
            (_, Some((key, lasted)), _) => Key {
                key,
                ms: lasted / 8,
                is_new: begun.is_some(),
                is_over: false,
            },
            (Some(key), None, _) => Key {
                key,
                ms: 40,
                is_new: true,
                is_over: true,
            },
            (None, None, Some(held)) => Key {
                is_new: false,
                is_over: true,
                ..held
            },
            (None, None, None) => return None,
        };
        self.tone = (!key.is_over).then_some(key);
        self.report(now, key, false)
    }

    /// Whether the latest audio may be part of a tone.
    pub fn may_be_tone(&self) -> bool {
        self.tones.as_ref().is_some_and(ToneDetector::may_be_tone)
    }

    /// A peer may send a digit both as an event and as a tone. Only the one that came first counts.
    fn report(&mut self, now: Instant, key: Key, is_event: bool) -> Option<Key> {
        let is_duplicate = self.reported.is_some_and(|(known, at, as_event)| {
            known == key.key && as_event != is_event && now.since(at) < SAME_DIGIT_WITHIN
        });
        if is_duplicate {
            return None;
        }
        self.reported = Some((key.key, now, is_event));
        Some(key)
    }
}

const SAME_DIGIT_WITHIN: Duration = Duration::from_millis(600);
/// The shortest pause and the shortest tone (ITU-T Q.24).
const NEXT_TONE_AFTER: Duration = Duration::from_millis(80);
/// The first packet of an event reports up to one packet time.
const EVENT_STEP: Duration = Duration::from_millis(20);
/// No packet of an event follows the one before by more than this.
const REPEATED_WITHIN: Duration = Duration::from_secs(1);
