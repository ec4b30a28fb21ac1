//! The targets that are down, as reported by the nodes that probe them with OPTIONS.

use machine::WallTime;
use record::{Epoch, HomeId, NodeId};
use serde::{Deserialize, Serialize};
use trunk::SipTarget;

/// A change in a target's health, reported by the node that probes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Turned {
    /// Which target, without a user.
    pub target: SipTarget,
    /// The home from which it is probed.
    pub home: HomeId,
    /// The epoch in which the proposer holds that home.
    pub epoch: Epoch,
    /// The new health.
    pub turn: Turn,
}

/// The new health of a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Turn {
    /// It answers again.
    Up,
    /// It does not respond, or responds with a failure.
    Down {
        /// The last response status; 408 for a timeout.
        status: u16,
        /// The wall-clock time, for display.
        at: WallTime,
    },
}

/// A target that is down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Down {
    /// The last response status; 408 for a timeout.
    pub status: u16,
    /// The wall-clock time at which it went down, for display.
    pub since: WallTime,
    /// The node that detected the failure.
    pub node: NodeId,
}

impl Down {
    /// Whether a REGISTER at this time suggests that the target is back: it is later, or so shortly before an error
    /// response that the PBX was still starting.
    pub(crate) fn may_end_by_register(&self, at: WallTime) -> bool {
        match u128::try_from(self.since.0.saturating_sub(at.0)) {
            Ok(before_ms) => {
                self.status != 408 && before_ms < trunk::prober::STARTUP_MAX.as_millis()
            }
            Err(_) => true,
        }
    }
}

/// A target to probe, and the node that probes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeAssignment {
    /// Which target, without a user.
    pub target: SipTarget,
    /// The probe's interval and criteria.
    pub probe: trunk::settings::Probe,
    /// From which home.
    pub home: HomeId,
    /// The epoch in which that home is held.
    pub epoch: Epoch,
    /// The node that holds the home.
    pub node: NodeId,
    /// Whether it is the address of a registered account, which is probed only from the home of its REGISTER.
    pub is_account: bool,
    /// When that account last registered, if it is down and that suggests that it is back.
    pub returned_at: Option<WallTime>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_register_counts_after_the_failure_or_within_20_s_before_an_error_response() {
        for (status, expected) in [(503, [false, true, true]), (408, [false, false, true])] {
            let down = Down {
                status,
                since: WallTime(60_000),
                node: NodeId(1),
            };
            let counts = [39_000, 41_000, 61_000].map(|ms| down.may_end_by_register(WallTime(ms)));
            assert_eq!(counts, expected, "{status}");
        }
    }
}
