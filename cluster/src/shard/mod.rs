//! Shards: small Raft groups that store the calls of their nodes, so that the main group need not
//! (docs/internals/shards.md).
//!
//! The main group's side is in `state/shards`. The messages between the two are in `model/shard`. This module has
//! the other side: a shard's replicated state (`state`), and a node's tasks for its shards.

mod activity;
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

use crate::replica::proposer::Beat;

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
/// When nodes propose to their shards.
const SHARD_BEAT: Beat = Beat {
    interval: BATCH_INTERVAL,
    offset: Duration::ZERO,
};
/// When the nodes of a busy cluster propose to the main group. Each group's round ends in time for the other's next.
const MAIN_BEAT: Beat = Beat {
    interval: BATCH_INTERVAL,
    offset: Duration::from_millis(20),
};
