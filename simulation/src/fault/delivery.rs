//! The losses and delays of the SIP datagrams of one call.

use std::collections::BTreeMap;
use std::time::Duration;

use machine::Instant;

use crate::sip_text::SipText;

/// The losses and delays of a call's messages.
#[derive(Debug, Default)]
pub(super) struct Delivery {
    /// The lost messages that no retransmission has replaced yet, each with the time of its first loss.
    missing: BTreeMap<Vec<u8>, Instant>,
    longest_delay: Duration,
    total_delay: Duration,
    /// For each late 2xx, ACK or BYE of a second fork: when it was first sent, and when it arrived.
    fork_transits: Vec<(Instant, Instant)>,
}

impl Delivery {
    /// A copy of a message is lost.
    pub(super) fn lose(&mut self, now: Instant, message: &[u8]) {
        self.missing.entry(message.to_vec()).or_insert(now);
    }

    /// A copy of a message arrives, later than usual by `delay`.
    pub(super) fn deliver(&mut self, now: Instant, message: &[u8], delay: Duration) {
        let first_sent = self.missing.remove(message).unwrap_or(now);
        let delay = now.since(first_sent) + delay;
        if !delay.is_zero() && is_of_second_fork(message) {
            self.fork_transits.push((first_sent, first_sent + delay));
        }
        self.longest_delay = self.longest_delay.max(delay);
        self.total_delay += delay;
    }

    /// Whether a message has not arrived.
    pub(super) fn is_harmed(&self) -> bool {
        !self.missing.is_empty()
    }

    /// Whether a message arrived so late that a timer may have given up on it.
    pub(super) fn is_late(&self) -> bool {
        self.longest_delay > DELAY_MAX
    }

    /// Whether the network withheld a message of a second fork at some time of an interval.
    pub(super) fn was_fork_in_transit(&self, from: Instant, until: Instant) -> bool {
        self.fork_transits
            .iter()
            .any(|(sent, arrived)| *sent <= until && from <= *arrived)
    }

    /// The sum of the delays, including the waits for retransmissions.
    pub(super) const fn total_delay(&self) -> Duration {
        self.total_delay
    }
}

/// A callee's second fork has the callee's tag with `.2` appended.
fn is_of_second_fork(message: &[u8]) -> bool {
    SipText::read(message).is_some_and(|message| message.to_tag.ends_with(".2"))
}

/// The longest delay that excuses nothing. It covers two retransmissions, after T1 and 3·T1.
const DELAY_MAX: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_late_message_of_the_second_fork_is_in_transit() {
        let at = |ms| Instant::ZERO + Duration::from_millis(ms);
        for (tag, ended, expected) in [("t.2", 300, true), ("t.2", 900, false), ("t", 300, false)] {
            let answer = format!(
                "SIP/2.0 200 OK\r\nVia: SIP/2.0/UDP a;branch=b\r\nFrom: <sip:a>;tag=f\r\nTo: <sip:b>;tag={tag}\r\n\
                 Call-ID: c\r\nCSeq: 1 INVITE\r\n\r\n"
            );
            let mut delivery = Delivery::default();
            delivery.lose(at(0), answer.as_bytes());
            delivery.deliver(at(500), answer.as_bytes(), Duration::ZERO);
            assert_eq!(
                delivery.was_fork_in_transit(at(ended - 200), at(ended)),
                expected,
                "{tag} {ended}"
            );
        }
    }

    #[test]
    fn only_a_copy_of_the_same_message_repairs_a_loss() {
        for (copy, after_ms, is_harmed, is_late) in [
            (b"BYE", 1_500, false, false),
            (b"BYE", 3_500, false, true),
            (b"ACK", 500, true, false),
        ] {
            let mut delivery = Delivery::default();
            delivery.lose(Instant::ZERO, b"BYE");
            delivery.deliver(
                Instant::ZERO + Duration::from_millis(after_ms),
                copy,
                Duration::ZERO,
            );
            assert_eq!(
                (delivery.is_harmed(), delivery.is_late()),
                (is_harmed, is_late),
                "after {after_ms} ms"
            );
        }
    }
}
