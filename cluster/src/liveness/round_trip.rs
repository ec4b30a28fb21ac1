//! The round trip between nodes, and whether `cluster.detect` is long enough for it.
//!
//! A lease lasts half of `detect`. It has to cover the leader's round trip to a majority, the holder's round trip to the
//! leader, and two intervals of 0.08 `detect`. So it has gaps when `detect` is below six round trips.

use std::collections::VecDeque;
use std::time::Duration;

use machine::Instant;

/// The window over which the minimum sample is taken, so that a busy moment does not count as a slow link.
const WINDOW: Duration = Duration::from_secs(3);
/// The maximum number of outstanding requests.
const ASKED_MAX: usize = 64;

/// Samples of one node.
#[derive(Debug)]
pub(crate) struct RoundTrips {
    detect: Duration,
    asked: VecDeque<(u64, Instant)>,
    /// When the present window began, and its shortest sample.
    window: Option<(Instant, Duration)>,
    current: Duration,
}

impl RoundTrips {
    pub(crate) fn new(detect: Duration) -> RoundTrips {
        RoundTrips {
            detect,
            asked: VecDeque::new(),
            window: None,
            current: Duration::ZERO,
        }
    }

    pub(crate) fn asked(&mut self, number: u64, now: Instant) {
        if self.asked.len() == ASKED_MAX {
            self.asked.pop_front();
        }
        self.asked.push_back((number, now));
    }

    pub(crate) fn answered(&mut self, number: u64, now: Instant) {
        if let Some((_, at)) = self.asked.iter().rfind(|(asked, _)| *asked == number) {
            self.measured(now.since(*at), now);
        }
    }

    /// Takes a sample. One of more than twice `detect` is an outage.
    pub(crate) fn measured(&mut self, sample: Duration, now: Instant) {
        if sample > self.detect * 2 {
            self.window = None;
            return;
        }
        let (began, shortest) = self.window.map_or((now, sample), |(began, shortest)| {
            (began, shortest.min(sample))
        });
        self.window = Some((began, shortest));
        if now.since(began) < WINDOW {
            return;
        }
        let was_detect_enough = self.detect_needed().is_none();
        self.current = shortest;
        self.window = None;
        if was_detect_enough && let Some(needed) = self.detect_needed() {
            let round_trip = shortest.as_millis();
            let needed = needed.as_millis();
            tracing::warn!(
                "a round trip between nodes takes {round_trip} ms, too long for cluster.detect, so calls have gaps: set detect = \"{needed}ms\" on every node"
            );
        }
    }

    /// The shortest round trip of the last whole window.
    pub(crate) fn current(&self) -> Duration {
        self.current
    }

    /// Eight round trips, rounded up to 100 ms, where `detect` is below six.
    pub(crate) fn detect_needed(&self) -> Option<Duration> {
        let tenths =
            u32::try_from((self.current * 8).as_millis().div_ceil(100)).unwrap_or(u32::MAX);
        (self.detect < self.current * 6).then(|| Duration::from_millis(100) * tenths)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(round_trips_ms: impl Fn(u64) -> u64) -> Option<Duration> {
        let mut all = RoundTrips::new(Duration::from_millis(500));
        let at = |ms: u64| Instant::from_nanos(ms * 1_000_000);
        for number in 0..20 {
            all.asked(number, at(number * 200));
            all.answered(number, at(number * 200 + round_trips_ms(number)));
        }
        all.detect_needed()
    }

    #[test]
    fn a_slow_link_asks_for_a_longer_detect_and_a_busy_moment_does_not() {
        assert_eq!(after(|_| 80), None);
        assert_eq!(after(|_| 150), Some(Duration::from_millis(1_200)));
        assert_eq!(after(|number| if number == 7 { 1 } else { 150 }), None);
    }
}
