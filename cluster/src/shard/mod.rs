//! Shards: small Raft groups that store the calls of their nodes, so that the main group need not
//! (docs/internals/shards.md).
//!
//! The main group's side is in `state/shards`. This module has the other side: a shard's replicated state (`state`),
//! the messages between the two (`channel`), and a node's tasks for its shards.

mod channel;
mod elector;
mod files;
mod forwarder;
mod frozen;
mod listeners;
mod member;
mod plan;
mod request;
mod router;
mod service;
mod state;
mod status;
mod summary;
mod takeover;
mod upkeep;

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub(crate) use channel::ChannelEnd;
pub use channel::{MessageBatch, Nonce, Order, ShardCommand, ShardEvent};
pub(crate) use forwarder::concurrent_batches;
pub use frozen::{FrozenCalls, FrozenRange};
pub(crate) use listeners::Listeners;
pub use plan::next_step;
pub use request::{Candidate, Decision, Need, Request, Ruling};
pub(crate) use service::MainGroup;
pub use service::Shards;
pub use state::ShardState;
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
    pub const fn salt(self, drawn: u64) -> u64 {
        (self.0 as u64) << TAG_AT | drawn & ((1 << TAG_AT) - 1)
    }

    /// Whether a salt names this shard. No two at a time are named alike.
    pub(crate) const fn is_named_by(self, salt: u64) -> bool {
        self.salt(salt) == salt
    }
}

impl fmt::Display for ShardId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The beat on which the nodes of a shard propose, and on which they are woken anyhow. A round costs the same whatever it
/// carries, so that shards which each made as many as the main group would raise the cost of a call with every shard.
const BATCH_INTERVAL: Duration = Duration::from_millis(50);

/// The upper twelve bits of a salt are the lower ones of a shard's number.
const TAG_AT: u32 = 52;
