//! openraft's types, and their plain forms in the log.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use openraft::impls::leader_id_adv::LeaderId;
use openraft::impls::{BoxedErrorSource, InlineBatch, Vote as RaftVote};
use openraft::raft::responder::Responder;
use openraft::type_config::alias::{LeaderIdOf, LogIdOf, VoteOf};
use openraft::vote::RaftLeaderId;
use openraft::{EntryPayload, OptionalSend};
use record::{Incarnation, NodeId};
use serde::{Deserialize, Serialize};

use super::runtime::Runtime;
use crate::command::Stamped;
use crate::log::{Position, Vote};

/// A batch in the log. Shared, so that neither the log nor `apply` copies it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Entry(pub Arc<Stamped>);

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let batch = &self.0.batch;
        write!(
            f,
            "batch {}.{}.{}",
            batch.node, batch.incarnation.0, batch.seq
        )
    }
}

/// The data that the log stores for a member besides its id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    /// Its cluster address; a cluster of one needs none.
    pub at: Option<SocketAddr>,
}

/// A batch that the leader has handed to the log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Submitted {
    pub(crate) round: u64,
    pub(crate) node: NodeId,
    pub(crate) incarnation: Incarnation,
    pub(crate) seq: u64,
}

/// Receives whether a batch was applied. All batches share one, so that none needs an allocation for its result.
pub(crate) type OnResult = Arc<dyn Fn(Submitted, bool) + Send + Sync>;

/// Passes on the result of a write to the log.
pub struct Callback<T> {
    pub(super) batch: Submitted,
    pub(super) on_result: OnResult,
    /// openraft wants a responder for any type of result.
    pub(super) is_applied: fn(&T) -> bool,
}

impl<T: OptionalSend + 'static> Responder<TypeConfig, T> for Callback<T> {
    fn on_complete(self, result: T) {
        (self.on_result)(self.batch, (self.is_applied)(&result));
    }
}

/// The type configuration for openraft.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TypeConfig;

impl openraft::RaftTypeConfig for TypeConfig {
    type D = Entry;
    type R = ();
    type NodeId = u64;
    type Node = Place;
    type Term = u64;
    type LeaderId = LeaderId<u64, u64>;
    type Vote = RaftVote<Self::LeaderId>;
    type Payload = EntryPayload<Entry, u64, Place>;
    type Entry = openraft::Entry<<Self::LeaderId as RaftLeaderId>::Committed, Self::Payload>;
    type AsyncRuntime = Runtime;
    type Responder<T>
        = Callback<T>
    where
        T: OptionalSend + 'static;
    type Batch<T>
        = InlineBatch<T>
    where
        T: OptionalSend + 'static;
    type ErrorSource = BoxedErrorSource;
}

pub(super) fn to_position(at: &LogIdOf<TypeConfig>) -> Position {
    Position {
        term: at.leader_id.term,
        node: at.leader_id.node_id,
        index: at.index,
    }
}

pub(super) fn from_position(at: Position) -> LogIdOf<TypeConfig> {
    openraft::LogId {
        leader_id: LeaderIdOf::<TypeConfig> {
            term: at.term,
            node_id: at.node,
        },
        index: at.index,
    }
}

pub(super) fn to_vote(vote: &VoteOf<TypeConfig>) -> Vote {
    Vote {
        term: vote.leader_id.term,
        node: vote.leader_id.node_id,
        committed: vote.committed,
    }
}

pub(super) fn from_vote(vote: Vote) -> VoteOf<TypeConfig> {
    RaftVote {
        leader_id: LeaderIdOf::<TypeConfig> {
            term: vote.term,
            node_id: vote.node,
        },
        committed: vote.committed,
    }
}
