//! The owner of a peer's agent and of its clock.

use std::time::Duration;

use simulation::parties::agent::Agent;

use super::{Ladder, PATIENCE};
use crate::peers::Peers;
use crate::wait;

#[derive(Clone, Copy)]
pub(crate) enum Runner<'a> {
    Simulated(&'a Ladder),
    Real(&'a Peers),
}

impl Runner<'_> {
    /// The default time for which a peer waits for a message.
    pub(super) const fn patience(self) -> Duration {
        match self {
            Runner::Simulated(_) => PATIENCE,
            Runner::Real(_) => wait::DEADLINE,
        }
    }

    pub(super) fn with<T>(self, act: impl FnOnce(&mut [Agent]) -> T) -> T {
        match self {
            Runner::Simulated(ladder) => ladder.with(|stage| act(&mut stage.agents)),
            Runner::Real(peers) => peers.with(act),
        }
    }

    pub(super) fn until<T>(
        self,
        limit: Duration,
        mut found: impl FnMut(&mut [Agent]) -> Option<T>,
    ) -> Option<T> {
        match self {
            Runner::Simulated(ladder) => ladder.until(limit, |stage| found(&mut stage.agents)),
            Runner::Real(peers) => peers.until(limit, found),
        }
    }

    pub(super) fn wait(self, time: Duration) {
        self.until(time, |_| None::<()>);
    }
}
