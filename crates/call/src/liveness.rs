//! Whether the peers of a restored call are still in it. Their BYEs may have come while no node received them. A peer that
//! sends no media is probed by OPTIONS inside its dialog; 481, 408 or silence say that it has left (RFC 3261 §12.2.1.2).

use std::time::Duration;

use machine::{Instant, WallTime};

use crate::record::Side;
use crate::sides::Sides;

/// For so long after a restore media is waited for, and between two looks at it.
const LOOK: Duration = Duration::from_secs(5);

/// What is known of the peers since the call was restored.
#[derive(Debug)]
pub(crate) struct Liveness {
    /// Until when the call is known to have been up.
    last_alive: WallTime,
    /// Peers that have given no sign of life since.
    unknown: Sides<bool>,
    next_look: Instant,
    /// When a peer that has answered no probe counts as gone.
    deadline: Instant,
}

/// What to do about a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Alive,
    Probe,
    Silent,
}

impl Liveness {
    /// Of a call that is restored now; a probe has `patience` to be answered.
    pub fn new(now: Instant, last_alive: WallTime, patience: Duration) -> Liveness {
        let (unknown, next_look) = (Sides { ingress: true, egress: true }, now + LOOK);
        Liveness { last_alive, unknown, next_look, deadline: next_look + patience }
    }

    /// A message or media of a peer has arrived.
    pub fn received(&mut self, side: Side) {
        *self.unknown.of_mut(side) = false;
    }

    /// A peer has answered a request. 100 may be a proxy's, and so may those that say that the dialog is gone.
    pub fn answered(&mut self, side: Side, status: u16) {
        if !matches!(status, 100 | 408 | 481) {
            self.received(side);
        }
    }

    /// When the call ended, if the peer of this side turns out to be gone.
    pub fn ended_at(&self, side: Side) -> Option<WallTime> {
        self.unknown.of(side).then_some(self.last_alive)
    }

    /// Whether both peers are known to be there.
    pub fn is_settled(&self) -> bool {
        !self.unknown.ingress && !self.unknown.egress
    }

    /// Whether it is time to look at the relay's counters; then the next look is set.
    pub fn is_due(&mut self, now: Instant) -> bool {
        let is_due = self.next_look <= now;
        if is_due {
            self.next_look = now + LOOK;
        }
        is_due
    }

    pub fn poll_timeout(&self) -> Instant {
        self.next_look
    }

    pub fn verdict(&self, now: Instant, side: Side) -> Verdict {
        match self.unknown.of(side) {
            false => Verdict::Alive,
            true if now < self.deadline => Verdict::Probe,
            true => Verdict::Silent,
        }
    }
}
