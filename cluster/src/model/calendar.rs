//! A leader's report of how calendar time relates to the cluster's elapsed time.

use serde::{Deserialize, Serialize};

/// A leader's report of calendar time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CalendarReport {
    /// The leader's term. The report is stale in any other.
    pub term: u64,
    /// Calendar time minus elapsed time.
    pub offset_ms: i64,
    /// The time that was not counted since the last term with a report.
    pub lost_ms: u64,
    /// Whether a majority of the clocks agree on the offset.
    pub is_agreed: bool,
    /// Whether the lost time is certain enough to be billed.
    pub is_billed: bool,
}
