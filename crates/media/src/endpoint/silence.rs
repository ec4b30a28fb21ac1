//! The timer that detects a peer that has stopped sending media.

use std::time::Duration;

use machine::Instant;

/// One peer's silence timer.
#[derive(Debug)]
pub(super) struct Silence {
    /// The silence that is reported; `None`: the timer is off.
    limit: Option<Duration>,
    /// False while the peer is not supposed to send (hold).
    is_expected: bool,
    since: Instant,
    is_reported: bool,
    /// The last packet was comfort noise, which announces a pause (RFC 3389 §5).
    is_announced: bool,
}

impl Silence {
    pub const fn new(now: Instant, limit: Option<Duration>, is_expected: bool) -> Silence {
        Silence {
            limit,
            is_expected,
            since: now,
            is_reported: false,
            is_announced: false,
        }
    }

    /// Applies an offer or answer. The timer starts when a limit is first set, and again when the peer leaves hold.
    pub fn update(&mut self, now: Instant, limit: Option<Duration>, is_expected: bool) {
        if is_expected && !self.is_expected {
            self.since = now;
            self.is_reported = false;
        }
        if self.limit.is_none() {
            self.since = now;
        }
        self.limit = limit;
        self.is_expected = is_expected;
    }

    /// Gives a new peer the whole limit.
    pub const fn restart(&mut self, now: Instant) {
        self.since = now;
        self.is_announced = false;
    }

    /// Media was received. Returns true if that ends a reported silence.
    #[inline]
    pub const fn received(&mut self, now: Instant, is_comfort_noise: bool) -> bool {
        self.since = now;
        self.is_announced = is_comfort_noise;
        std::mem::replace(&mut self.is_reported, false)
    }

    /// The time of the last packet, or the start of the timer if that is later.
    #[inline]
    pub const fn since(&self) -> Instant {
        self.since
    }

    /// Whether the peer is known to be silent.
    pub const fn is_reported(&self) -> bool {
        self.is_reported
    }

    pub fn deadline(&self) -> Option<Instant> {
        if !self.is_expected || self.is_reported || self.is_announced {
            return None;
        }
        self.limit.map(|limit| self.since + limit)
    }

    /// Returns true once per silence, when the deadline has passed.
    pub fn expire(&mut self, now: Instant) -> bool {
        let is_due = self.deadline().is_some_and(|deadline| now >= deadline);
        self.is_reported |= is_due;
        is_due
    }
}
