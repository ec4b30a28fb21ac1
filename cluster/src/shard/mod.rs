//! Shards: small Raft groups that store the calls of their nodes, so that the main group need not
//! (docs/internals/shards.md).
//!
//! The main group's side is in `state/shards`. The messages between the two are in `model/shard`. This module has
//! the other side: a shard's replicated state (`state`), and a node's tasks for its shards.

mod closing;
mod decider;
mod elector;
mod files;
mod forwarder;
mod frozen;
mod listeners;
mod member;
mod plan;
mod router;
mod service;
mod state;
mod takeover;
mod upkeep;

use std::time::Duration;

pub use crate::model::shard::{
    Admitted, CallStatus, CallSummary, Candidate, Decision, FrozenCalls, FrozenRange, MessageBatch,
    Need, Nonce, Order, QueuedCaller, Request, Ruling, ShardCommand, ShardEvent, ShardId,
};
pub use closing::ClosingRows;
pub(crate) use forwarder::concurrent_batches;
pub(crate) use listeners::Listeners;
pub use plan::next_step;
pub(crate) use service::MainGroup;
pub use service::Shards;
pub use state::ShardState;

/// The interval at which the nodes of a shard propose and are woken. A replication round has a fixed cost, so if each
/// shard ran as many rounds as the main group, the cost of a call would grow with the number of shards.
const BATCH_INTERVAL: Duration = Duration::from_millis(50);
