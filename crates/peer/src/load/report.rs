//! The result of a load run, as `banyan load -o json` prints it.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::local::Side;
use crate::outcome::Outcome;

/// The result of a load run.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Report {
    /// INVITEs sent.
    pub placed: u64,
    /// Calls answered.
    pub answered: u64,
    /// Failed ends of calls by status or reason; those of the callee's side start with `callee: `.
    pub failed: BTreeMap<String, u64>,
    /// Calls that were answered, held as long as planned and ended cleanly.
    pub completed: u64,
    /// Calls that were cancelled as planned.
    pub cancelled: u64,
    /// Calls that came back to us.
    pub received: u64,
    /// Of those that came back, how many were answered and acknowledged.
    pub received_answered: u64,
    /// Messages that were sent again.
    pub retransmissions: u64,
    /// Time from INVITE (when it was due) to the first 18x or 200.
    pub pdd_ms: PostDialDelay,
    /// Media.
    pub rtp: RtpReport,
    /// CPU seconds of this process during the run.
    pub cpu_s: f64,
    /// Seconds from the first INVITE to the end.
    pub wall_s: f64,
}

/// Post-dial delay.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct PostDialDelay {
    /// The median.
    pub p50: f64,
    /// The 99th percentile.
    pub p99: f64,
    /// The slowest.
    pub max: f64,
}

/// Media of a run, both directions together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct RtpReport {
    /// Packets sent.
    pub sent: u64,
    /// Packets received.
    pub received: u64,
    /// Packets that never came.
    pub lost: u64,
    /// Packets at the wrong call's port.
    pub foreign: u64,
    /// The longest time without a packet in any call.
    pub longest_gap_ms: f64,
    /// Calls in which each end received RTP from the other, and from no other source.
    pub both_ways: u64,
    /// Those of them in which each end received 99 % of the other's packets.
    #[serde(skip)]
    pub whole: u64,
}

impl Report {
    /// Whether every call went as planned.
    pub fn is_good(&self) -> bool {
        self.failed.is_empty()
    }

    /// The number of failed call ends.
    pub fn failures(&self) -> u64 {
        self.failed.values().sum()
    }

    /// Whether a caller or a callee has failed with this outcome.
    pub fn has_failure(&self, outcome: &Outcome) -> bool {
        [Side::Caller, Side::Callee]
            .into_iter()
            .any(|side| self.failed.contains_key(&Report::reason(side, outcome)))
    }

    /// The statuses with which callers were refused.
    pub fn refusals(&self) -> impl Iterator<Item = u16> {
        self.failed.keys().filter_map(|reason| reason.parse().ok())
    }

    /// The key of an outcome in [`Report::failed`].
    pub fn reason(side: Side, outcome: &Outcome) -> String {
        match side {
            Side::Caller => outcome.to_string(),
            Side::Callee => format!("callee: {outcome}"),
        }
    }
}
