//! The steps of a change that is too large for one command.

use serde::{Deserialize, Serialize};

/// A step of a large change. The number is the proposer's own for that change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StageOrder {
    /// Opens the stage, unless another is open.
    Begin(u64),
    /// Encoded items, one after the other.
    Chunk(u64, Vec<u8>),
    /// Puts the draft in place, if the condition holds.
    Activate(u64, Activation),
    /// Discards the draft.
    Abandon(u64),
}

/// The condition for activating a stage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Activation {
    /// No condition.
    Always,
    /// The resources are at this version.
    At(u64),
    /// The cluster has no resources and no calls: the stage holds a backup.
    IfEmpty,
}
