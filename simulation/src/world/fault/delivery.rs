//! The losses and delays of the SIP datagrams of one call.

use std::collections::BTreeMap;
use std::time::Duration;

use machine::Instant;

/// The losses and delays of a call's messages.
#[derive(Debug, Default)]
pub(super) struct Delivery {
    /// The lost messages that no retransmission has replaced yet, each with the time of its first loss.
    missing: BTreeMap<Vec<u8>, Instant>,
    total_delay: Duration,
}

impl Delivery {
    /// A copy of a message is lost. Returns whether its sender can't be expected to repair that in time.
    pub(super) fn lose(&mut self, now: Instant, message: &[u8]) -> bool {
        let first_sent = *self.missing.entry(message.to_vec()).or_insert(now);
        // No timer repeats these (RFC 3261 §17.1.1.3, §17.2.1).
        let is_sent_once = message.starts_with(b"ACK ") || message.starts_with(b"SIP/2.0 1");
        is_sent_once || now.since(first_sent) > DELAY_MAX / 2
    }

    /// A copy of a message arrives, later than usual by `delay`. Returns whether a timer may have given up on it.
    pub(super) fn deliver(&mut self, now: Instant, message: &[u8], delay: Duration) -> bool {
        let first_sent = self.missing.remove(message).unwrap_or(now);
        let delay = now.since(first_sent) + delay;
        self.total_delay += delay;
        delay > DELAY_MAX
    }

    /// The sum of the delays, including the waits for retransmissions.
    pub(super) const fn total_delay(&self) -> Duration {
        self.total_delay
    }
}

/// The longest delay that excuses nothing. It covers two retransmissions, after T1 and 3·T1.
const DELAY_MAX: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_withheld_only_when_its_third_copy_is_lost() {
        let at = |ms| Instant::ZERO + Duration::from_millis(ms);
        let mut delivery = Delivery::default();
        assert_eq!(
            [0, 500, 1_500].map(|ms| delivery.lose(at(ms), b"BYE ")),
            [false, false, true]
        );
        assert!(!delivery.deliver(at(3_500), b"INFO ", Duration::ZERO));
        assert!(delivery.deliver(at(3_500), b"BYE ", Duration::ZERO));
        assert_eq!(delivery.total_delay(), Duration::from_millis(3_500));
    }
}
