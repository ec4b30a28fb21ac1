//! The main group's view of shards: which exist, their quotas, and what each has yet to deliver.

mod ledger;
mod quotas;
mod requests;

use std::collections::{BTreeMap, BTreeSet};

use machine::ClusterTime;
use record::{CallId, Epoch, HomeId, Incarnation, NodeId};
use serde::{Deserialize, Serialize};
use trunk::{Money, Scope};

use super::State;
use crate::model::shard::{ChannelEnd, MessageBatch, Nonce, Order, ShardId};

pub(super) use ledger::Ledger;
pub(crate) use ledger::is_orphan;
pub(super) use quotas::{Quotas, borrower};
pub(crate) use quotas::{first_tokens, is_free, is_revoking, may_admit, overdue};

/// All shards beside the main group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shards {
    pub(crate) wishes: BTreeMap<NodeId, Wish>,
    all: BTreeMap<ShardId, Shard>,
    /// The number of shards ever founded.
    founded: u32,
    /// The number of quotas ever granted.
    loans_made: u64,
}

/// A node wants its calls in a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Wish {
    /// The requested number of replicas.
    pub(crate) size: u8,
    /// The last incarnation of the node that requested this.
    pub(crate) life: Incarnation,
    /// Since when.
    pub(crate) since: ClusterTime,
}

/// One shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shard {
    /// The nodes that keep it.
    pub replicas: Vec<NodeId>,
    /// Those of them for whose calls it was founded.
    pub users: Vec<NodeId>,
    /// Whether it takes no more calls.
    pub is_closing: bool,
    /// The time at which it lost its majority for good, because too many of its nodes were removed.
    pub lost_at: Option<ClusterTime>,
    /// The number of calls that it stores.
    pub calls: usize,
    pub(crate) grants: BTreeMap<Scope, Grant>,
    /// Homes that have changed hands, to which epoch and when, and whose calls it has not handed over yet.
    claims: BTreeMap<HomeId, (Epoch, ClusterTime)>,
    /// Its recalled nonces, with the time of the recall; `None` once a nonce is returned and still unused.
    nonces: BTreeMap<Nonce, Option<ClusterTime>>,
    /// Calls that the main group has decided instead, and that the shard may still report as admitted.
    withdrawn: BTreeSet<CallId>,
    pub(crate) post: ChannelEnd<Order>,
}

/// A shard's quota for a trunk or gateway. Each token counts as a held slot, a call in every window and the price of a
/// first minute, until the shard reports it as spent or returned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Grant {
    pub(crate) tokens: u32,
    /// The money that is reserved for each.
    pub(crate) price: Money,
    /// The id under which that money is reserved; no real call has incarnation 0.
    account: CallId,
    /// The time of the grant, or of the last reported use.
    pub(crate) used_at: ClusterTime,
    pub(crate) recalled_at: Option<ClusterTime>,
}

impl Shard {
    /// The next batch of directives for a shard that has read `after` messages.
    pub fn orders(&self, after: u64) -> MessageBatch<Order> {
        self.post.batch(after)
    }

    /// The number of its nodes that are alive.
    pub fn alive(&self, state: &State) -> usize {
        self.replicas
            .iter()
            .filter(|id| state.node(**id).is_some_and(|node| node.alive))
            .count()
    }

    /// Whether a majority of its nodes is alive.
    pub fn has_majority(&self, state: &State) -> bool {
        self.alive(state) * 2 > self.replicas.len()
    }

    /// Whether it has no calls, and no quota to admit any.
    pub fn is_empty(&self) -> bool {
        self.calls == 0 && self.grants.is_empty()
    }

    /// The epoch at which it was fenced for a home, while it may have calls from before.
    pub fn claim(&self, home: HomeId) -> Option<Epoch> {
        self.claims.get(&home).map(|(epoch, _)| *epoch)
    }

    /// The tokens that it holds for a trunk or gateway, as last reported.
    pub fn lent(&self, scope: &Scope) -> u32 {
        self.grants.get(scope).map_or(0, |grant| grant.tokens)
    }
}

impl Shards {
    /// All of them, the oldest first.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (ShardId, &Shard)> {
        self.all.iter().map(|(id, shard)| (*id, shard))
    }

    /// One of them.
    pub fn get(&self, id: ShardId) -> Option<&Shard> {
        self.all.get(&id)
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// The shard for a node's new calls.
    pub fn used_by(&self, node: NodeId) -> Option<ShardId> {
        self.iter()
            .rfind(|(_, shard)| !shard.is_closing && shard.users.contains(&node))
            .map(|(id, _)| id)
    }

    /// The total tokens of a trunk or gateway that are granted to shards.
    pub fn lent(&self, scope: &Scope) -> u32 {
        self.all.values().map(|shard| shard.lent(scope)).sum()
    }

    /// Since when calls of a home are on their way from a shard, if some may be.
    pub fn claimed_at(&self, home: HomeId) -> Option<ClusterTime> {
        self.all
            .values()
            .filter_map(|shard| Some(shard.claims.get(&home)?.1))
            .max()
    }

    /// Since when its holder waits for them. One that gets the home later waits anew for a shard that can answer by then.
    pub(crate) fn awaited_since(&self, state: &State, home: HomeId) -> Option<ClusterTime> {
        let can_answer = self
            .all
            .values()
            .any(|shard| shard.claims.contains_key(&home) && shard.has_majority(state));
        let moved_at = match state.home(home) {
            Some(home) if can_answer => Some(home.moved_at),
            _ => None,
        };
        self.claimed_at(home).max(moved_at)
    }

    /// Fences the shards that may have a home's calls, because the home has left a node or one of its incarnations. With
    /// `freezes`, answered calls stay there for the next holder to read. Returns whether there are any such shards.
    pub(super) fn claim(
        &mut self,
        home: HomeId,
        from: NodeId,
        epoch: Epoch,
        now: ClusterTime,
        freezes: bool,
    ) -> bool {
        let mut has_ordered = false;
        for shard in self
            .all
            .values_mut()
            .filter(|shard| shard.users.contains(&from))
        {
            // An empty one may be lent something before a late admission of that node reaches it.
            let order = if freezes && !shard.is_empty() {
                Order::Freeze
            } else {
                Order::Fence
            };
            shard.post.write(order(home, epoch));
            if !shard.is_empty() {
                shard.claims.insert(home, (epoch, now));
            }
            has_ordered = true;
        }
        has_ordered
    }

    /// Directs the shards to hand over the calls of a home that they have frozen.
    pub(super) fn hand_over(&mut self, home: HomeId) {
        for shard in self.all.values_mut() {
            if let Some(epoch) = shard.claim(home) {
                shard.post.write(Order::Fence(home, epoch));
            }
        }
    }

    /// Whether a node is a replica of a shard that stores calls of another.
    pub(super) fn is_replica_for(&self, node: NodeId, user: NodeId) -> bool {
        self.all.values().any(|shard| {
            shard.calls > 0 && shard.users.contains(&user) && shard.replicas.contains(&node)
        })
    }

    /// A node is gone for good.
    pub(super) fn forget(
        &mut self,
        node: NodeId,
        is_member: impl Fn(&NodeId) -> bool,
        now: ClusterTime,
    ) {
        self.wishes.remove(&node);
        for shard in self.all.values_mut() {
            let members = shard.replicas.iter().filter(|replica| is_member(replica));
            if members.count() * 2 <= shard.replicas.len() {
                shard.lost_at.get_or_insert(now);
            }
        }
    }
}
