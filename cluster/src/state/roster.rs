//! The table of nodes and homes.

use std::collections::BTreeMap;

use record::{HomeId, Incarnation, NodeId};

use super::{Home, Node, digest};

/// The nodes, their incarnations and the homes, with a digest that follows each change.
#[derive(Clone, Debug, Default)]
pub(super) struct Roster {
    nodes: BTreeMap<NodeId, Node>,
    homes: BTreeMap<HomeId, Home>,
    /// The node of each incarnation; the last is the newest.
    incarnations: BTreeMap<Incarnation, NodeId>,
    homes_made: u32,
    digest: u64,
}

impl Roster {
    /// The table of a snapshot.
    pub(super) fn new(
        nodes: BTreeMap<NodeId, Node>,
        homes: BTreeMap<HomeId, Home>,
        incarnations: BTreeMap<Incarnation, NodeId>,
        homes_made: u32,
    ) -> Roster {
        let roster = Roster {
            nodes,
            homes,
            incarnations,
            homes_made,
            digest: 0,
        };
        Roster {
            digest: roster.compute_digest(),
            ..roster
        }
    }

    pub(super) fn nodes(&self) -> &BTreeMap<NodeId, Node> {
        &self.nodes
    }

    pub(super) fn homes(&self) -> &BTreeMap<HomeId, Home> {
        &self.homes
    }

    pub(super) fn incarnations(&self) -> &BTreeMap<Incarnation, NodeId> {
        &self.incarnations
    }

    /// The number of homes ever created.
    pub(super) fn homes_made(&self) -> u32 {
        self.homes_made
    }

    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    /// Assigns the next incarnation to a node.
    pub(super) fn next_incarnation(&mut self, node: NodeId) -> Incarnation {
        let last = self
            .incarnations
            .last_key_value()
            .map_or(0, |(last, _)| last.0);
        let incarnation = Incarnation(last + 1);
        self.incarnations.insert(incarnation, node);
        incarnation
    }

    /// Adds a home. Its id is never used again, not even after the home is removed.
    pub(super) fn add_home(&mut self, home: Home) -> HomeId {
        self.homes_made += 1;
        self.set_home(HomeId(self.homes_made), Some(home));
        HomeId(self.homes_made)
    }

    /// Records a node's last applied batch, which is not part of the digest.
    pub(super) fn set_seq(&mut self, node: NodeId, seq: u64) {
        if let Some(node) = self.nodes.get_mut(&node) {
            node.seq = seq;
        }
    }

    /// Records that a node has CDRs up to this number on disk, which is not part of the digest.
    pub(super) fn raise_cdrs_durable(&mut self, node: NodeId, up_to: u64) {
        if let Some(node) = self.nodes.get_mut(&node) {
            node.cdrs_durable = node.cdrs_durable.max(up_to);
        }
    }

    /// Adds, replaces or removes a node.
    pub(super) fn set_node(&mut self, id: NodeId, to: Option<Node>) {
        set(&mut self.nodes, &mut self.digest, id, to, digest::of_node);
    }

    /// Replaces or removes a home.
    pub(super) fn set_home(&mut self, id: HomeId, to: Option<Home>) {
        set(&mut self.homes, &mut self.digest, id, to, digest::of_home);
    }

    /// Whether the digest is that of the rows, and only nodes that are alive hold homes.
    pub(super) fn is_consistent(&self) -> bool {
        let is_alive = |node: &NodeId| self.nodes.get(node).is_some_and(|node| node.alive);
        self.digest == self.compute_digest()
            && self
                .homes
                .values()
                .all(|home| home.holder.as_ref().is_none_or(is_alive))
    }

    fn compute_digest(&self) -> u64 {
        let nodes = self
            .nodes
            .iter()
            .map(|(id, node)| digest::of_node(*id, node));
        let homes = self
            .homes
            .iter()
            .map(|(id, home)| digest::of_home(*id, home));
        nodes.chain(homes).fold(0, u64::wrapping_add)
    }
}

fn set<K: Ord + Copy, V>(
    rows: &mut BTreeMap<K, V>,
    digest: &mut u64,
    key: K,
    to: Option<V>,
    digest_of: fn(K, &V) -> u64,
) {
    let after = to.as_ref().map_or(0, |row| digest_of(key, row));
    let before = match to {
        Some(row) => rows.insert(key, row),
        None => rows.remove(&key),
    };
    *digest = digest
        .wrapping_sub(before.map_or(0, |row| digest_of(key, &row)))
        .wrapping_add(after);
}
