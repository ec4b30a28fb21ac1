//! DTMF detection for the player: telephone events (RFC 4733), or else in-band tones.

use std::time::Duration;

use env::Law;
use machine::Instant;

use crate::dtmf::converter::key;
use crate::dtmf::segments::SEGMENT_TICKS;
use crate::dtmf::tones::ToneDetector;
use crate::packet::RtpHeader;
use codec::decode;

/// Finds each digit in one peer's RTP once.
#[derive(Debug)]
pub(super) struct DigitReceiver {
    tones: ToneDetector,
    /// The timestamp of the last event, which all of its packets share.
    event: Option<u32>,
    /// The last digit, its time, and whether it came as an event.
    digit: Option<(char, Instant, bool)>,
}

impl DigitReceiver {
    /// `relaxed`: tones outside the limits of ITU-T Q.24 count, too.
    pub fn new(relaxed: bool) -> DigitReceiver {
        DigitReceiver {
            tones: ToneDetector::new(relaxed),
            event: None,
            digit: None,
        }
    }

    /// Returns the digit that begins in this packet. `events` is the payload type of telephone events.
    pub fn detect(
        &mut self,
        now: Instant,
        events: Option<u8>,
        header: &RtpHeader,
        payload: &[u8],
    ) -> Option<char> {
        let (digit, is_event) = if events == Some(header.payload) {
            let elapsed = self
                .event
                .replace(header.timestamp)
                .map(|last| header.timestamp.wrapping_sub(last));
            // The next segment of a long event is the same digit (RFC 4733 §2.5.1.3).
            if matches!(elapsed, Some(0 | SEGMENT_TICKS)) {
                return None;
            }
            (key(*payload.first()?)?, true)
        } else {
            let law = [Law::Mu, Law::A]
                .into_iter()
                .find(|law| law.payload() == header.payload)?;
            let samples = payload.iter().map(|octet| decode(law, *octet));
            (self.tones.detect(samples)?, false)
        };
        let is_known = self.digit.is_some_and(|(known, at, as_event)| {
            known == digit && as_event != is_event && now.since(at) < SAME_DIGIT_WITHIN
        });
        self.digit = Some((digit, now, is_event));
        (!is_known).then_some(digit)
    }
}

/// A peer may send a digit both as an event and as a tone. Within this time the two count as one digit.
const SAME_DIGIT_WITHIN: Duration = Duration::from_millis(600);
