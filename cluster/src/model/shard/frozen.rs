//! The request for the calls that a shard has frozen, and a replica's response.

use std::sync::Arc;

use record::{CallId, CallRecord, Epoch, HomeId};
use serde::{Deserialize, Serialize};

use super::ShardId;

/// A request for the calls of a home that a shard has from before an epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FrozenRange {
    /// The shard that stores them.
    pub shard: ShardId,
    /// Their home.
    pub home: HomeId,
    /// The epoch at which the shard was fenced.
    pub epoch: Epoch,
    /// The lowest call id.
    pub first: CallId,
    /// The highest call id.
    pub last: CallId,
}

impl FrozenRange {
    /// The request for all of them.
    pub const fn all(shard: ShardId, home: HomeId, epoch: Epoch) -> FrozenRange {
        FrozenRange {
            shard,
            home,
            epoch,
            first: CallId(0),
            last: CallId(u64::MAX),
        }
    }
}

/// A replica's response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FrozenCalls {
    /// The records, by ascending id.
    pub records: Vec<Arc<CallRecord>>,
    /// The id of the first call in the range that did not fit.
    pub more_from: Option<CallId>,
    /// The main group knows all other calls of the range once it has read this many events of the shard.
    pub events: u64,
}
