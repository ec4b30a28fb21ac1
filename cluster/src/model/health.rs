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
    /// When that account last registered, if that was after it went down.
    pub returned_at: Option<WallTime>,
}
