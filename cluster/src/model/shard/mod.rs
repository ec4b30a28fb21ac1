//! What the main group and the shards exchange: messages, requests, and the summaries of calls.

mod channel;
mod frozen;
mod request;
mod status;
mod summary;

use std::fmt;

use serde::{Deserialize, Serialize};

pub(crate) use channel::{BATCH_MESSAGES_MAX, ChannelEnd, RECORDS_MAX};
pub use channel::{MessageBatch, Nonce, Order, ShardCommand, ShardEvent};
pub use frozen::{FrozenCalls, FrozenRange};
pub use request::{Candidate, Decision, Need, Request, Ruling};
pub use status::{CallStatus, QueuedCaller};
pub use summary::{Admitted, CallSummary};
pub(crate) use summary::{free_tokens, tokens_for};

/// A group. A number is never used again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ShardId(pub u32);

impl ShardId {
    /// The main group: the first shard, which all nodes follow, and which can keep any call.
    pub const MAIN: ShardId = ShardId(0);

    /// The salt of a nonce whose first use is lent to this shard.
    pub const fn salt(self, random: u64) -> u64 {
        (self.0 as u64) << TAG_SHIFT | random & ((1 << TAG_SHIFT) - 1)
    }

    /// Whether a salt has this shard's tag. No two shards that exist together have the same tag.
    pub(crate) const fn is_named_by(self, salt: u64) -> bool {
        self.salt(salt) == salt
    }
}

impl fmt::Display for ShardId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The upper twelve bits of a salt are the lower ones of a shard's number.
const TAG_SHIFT: u32 = 52;
