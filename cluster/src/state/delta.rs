//! What applying a batch reports to the rest of a node.

use std::sync::Arc;

use record::{CallRecord, Cdr, Epoch, HomeId, NodeId};
use trunk::Resources;

use crate::model::shard::{CallSummary, Decision};

/// A change that a batch made, for metrics, CDR files and the simulation's invariants.
#[derive(Clone, Debug)]
pub enum Delta {
    /// A call was admitted or changed.
    Call(Arc<CallRecord>),
    /// A call of a shard was admitted or answered, or has another status.
    Summary(Arc<CallSummary>),
    /// A shard's request was decided.
    Decided(Decision),
    /// A call has come from a shard, since its home has changed hands.
    HandedOver(Arc<CallRecord>),
    /// A shard was founded or removed, or has received or answered an order. Some node may be waiting for that.
    Shards,
    /// A call has ended; this is its last record.
    CallEnded(Arc<CallRecord>),
    /// A closing call has come to this home, from a shard or from a lost home.
    ClosingMoved(HomeId),
    /// A CDR was made, with its number.
    Cdr(u64, Arc<Cdr>),
    /// A member has another presence, or an agent another activity.
    Presence(Arc<crate::PresenceChanged>),
    /// The resources changed.
    Resources(Arc<Resources>),
    /// Resources that are not used any more. They may take long to free.
    Retired(Arc<Resources>),
    /// A node booted; its homes have new epochs.
    Booted(NodeId),
    /// A node was evicted or has left. Its homes have moved.
    Evicted(NodeId),
    /// A node was drained or resumed, or returned.
    Availability(NodeId),
    /// A drained node was given options.
    DrainOptions(NodeId, crate::command::DrainOptions),
    /// A node was removed from the cluster.
    Removed(NodeId),
    /// A home changed hands, with all its calls.
    HomeMoved {
        /// Which home.
        home: HomeId,
        /// The previous holder.
        from: Option<NodeId>,
        /// The new holder.
        to: Option<NodeId>,
        /// The home's new epoch.
        epoch: Epoch,
    },
    /// A call whose home is lost belongs to another now, whose holder re-homes it.
    Adopted {
        /// The call, with its new home.
        record: Arc<CallRecord>,
        /// The home that it had.
        from: HomeId,
    },
}
