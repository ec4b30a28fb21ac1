//! The delivery progress of sinks, as reported by the delivering node.

use machine::WallTime;
use record::NodeId;
use serde::{Deserialize, Serialize};
use trunk::Name;

/// The report of a delivery to a sink.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SinkReport {
    /// Which sink.
    pub sink: Name,
    /// The generation of the sink: [`SinkProgress::born`].
    pub born: u64,
    /// The result of the delivery.
    pub step: SinkStep,
}

/// The result of a delivery to a sink.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SinkStep {
    /// It has every record up to this number.
    Delivered(u64),
    /// It did not accept the next records.
    Failed {
        /// Why, and what to do.
        why: String,
        /// The wall-clock time, for display.
        at: WallTime,
    },
}

/// The delivery progress of a sink.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SinkProgress {
    /// The version of the resources in which it was made: one that was deleted and made again has another.
    pub born: u64,
    /// It has every record up to this number.
    pub delivered: u64,
    /// The node that delivered last.
    pub node: Option<NodeId>,
    /// The number of failed deliveries.
    pub errors: u64,
    /// Whether the last delivery failed.
    pub fails: bool,
    /// The cause and time of the last failure.
    pub error: Option<(String, WallTime)>,
}
