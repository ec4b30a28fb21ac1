//! Deterministic placement of homes and calls: every node computes the same result.
//!
//! A home goes to the eligible node in its region that would hold the fewest homes for its weight; then to the zone
//! with the fewest; then, after a death, to a node that has its calls in a shard, and to the one that would carry the
//! fewest calls for its weight. Ties, and calls, are placed by rendezvous hashing (the node with the highest fixed hash
//! of the key and its id wins), so that a key moves only when it must. Hashing alone often puts three homes of a dead
//! node on one survivor.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use machine::ClusterTime;
use machine::museum::planted;
use record::{CallId, Epoch, HomeId, NodeId};
use trunk::Name;

use super::digest::Mixer;
use super::{Node, State};
use crate::command::DrainedUntil;
use crate::model::home::{Home, HomeKind};

/// Why a home needs a new holder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    /// It has no holder: a drained node is better than none.
    Orphan,
    /// Its holder yields it: only a node that would serve it better may take it.
    Yielded,
}

/// A node that can adopt calls, and the home in which it would.
#[derive(Clone, Debug)]
pub(super) struct Adopter {
    node: NodeId,
    pub(super) home: HomeId,
    pub(super) epoch: Epoch,
    is_drained: bool,
    is_impaired: bool,
    region: Option<Name>,
    weight: u64,
}

/// Compared field by field; the adopters of the lowest class share the calls.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct AdopterClass {
    is_impaired: bool,
    is_drained: bool,
    is_in_other_region: bool,
}

impl Adopter {
    /// Whether `node` may give it calls while it could still carry them itself.
    pub(super) fn can_relieve(&self, node: NodeId) -> bool {
        self.node != node && !self.is_drained
    }

    fn class(&self, region: Option<&Name>) -> AdopterClass {
        AdopterClass {
            is_impaired: self.is_impaired,
            is_drained: self.is_drained,
            is_in_other_region: is_foreign(region, self.region.as_ref()),
        }
    }

    /// Chooses the adopter of a call whose home is lost.
    pub(super) fn choose<'a>(
        all: &'a [Adopter],
        call: CallId,
        region: Option<&Name>,
    ) -> Option<&'a Adopter> {
        let best = all.iter().map(|adopter| adopter.class(region)).min()?;
        let equals = || all.iter().filter(|adopter| adopter.class(region) == best);
        let draw = |adopter: &Adopter| score(b'c', &call.0.to_le_bytes(), adopter.node);
        let first = equals().min_by_key(|adopter| (Reverse(draw(adopter)), adopter.node))?;
        if equals().all(|adopter| adopter.weight == first.weight) {
            return Some(first);
        }
        // Weighted rendezvous hashing needs floats, on which nodes may disagree. So the hash draws a lot instead.
        let ticket = draw(first) % equals().map(|adopter| adopter.weight).sum::<u64>();
        let mut passed = 0;
        equals().find(|adopter| {
            passed += adopter.weight;
            ticket < passed
        })
    }
}

/// A node that could take a floating home. Compared field by field; the lowest gets it.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    is_impaired: bool,
    /// It has failed to bring up this home's address.
    has_failed: bool,
    is_drained: bool,
    /// Decides only in versions that do not avoid impaired nodes.
    is_exhausted: bool,
    /// It has failed to bring up some address, and may fail again for the same cause.
    is_suspect: bool,
    rank: Rank,
    /// It would have to read the frozen calls from other nodes.
    lacks_shard: bool,
    /// In fixed point, with the calls of the home. The room that nodes report is not replicated, so this stands for it.
    calls_per_weight: u64,
    score: Reverse<u64>,
    node: NodeId,
}

/// How well a home fits a node. Compared field by field; only a lower rank is worth a move.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_in_other_region: bool,
    /// In fixed point. Includes the new home, so that weights also decide among empty nodes.
    homes_per_weight: u64,
    homes_in_zone: u64,
}

/// Ranks the nodes for one floating home, given the holders of the others.
struct Shares<'a> {
    region: Option<&'a Name>,
    by_node: BTreeMap<NodeId, u64>,
    by_zone: BTreeMap<Option<&'a Name>, u64>,
}

impl<'a> Shares<'a> {
    fn excluding(state: &'a State, id: HomeId) -> Shares<'a> {
        let mut shares = Shares {
            region: state.region_of(id),
            by_node: BTreeMap::new(),
            by_zone: BTreeMap::new(),
        };
        for (other, home) in state.floating_homes() {
            if other != id
                && let Some((holder, node)) = state.holding_node(home)
            {
                *shares.by_node.entry(holder).or_default() += 1;
                *shares.by_zone.entry(node.seat.zone.as_ref()).or_default() += 1;
            }
        }
        shares
    }

    fn rank(&self, id: NodeId, node: &Node) -> Rank {
        let homes = self.by_node.get(&id).unwrap_or(&0) + 1;
        Rank {
            is_in_other_region: is_foreign(self.region, node.region.as_ref()),
            homes_per_weight: (homes << 32) / u64::from(node.seat.weight.get()),
            homes_in_zone: *self.by_zone.get(&node.seat.zone.as_ref()).unwrap_or(&0),
        }
    }
}

impl State {
    /// The home that a node should yield next, to drain or to balance load. The node first stops sending for it, then
    /// proposes `Yield`. One at a time, and none shortly after the last move. `now` is the node's estimate of cluster
    /// time, since the state's time stands still in an idle cluster.
    pub fn next_yield(&self, node: NodeId, now: ClusterTime) -> Option<HomeId> {
        let state = self.node(node).filter(|state| state.alive)?;
        for (id, _) in self.held_by(node) {
            if self.should_yield(node, state, id, now) {
                return Some(id);
            }
        }
        // Its own address goes last, because each call there needs a re-INVITE.
        if state.drained.is_none() || !self.adopters().any(|adopter| adopter.can_relieve(node)) {
            return None;
        }
        self.held_fixed_home(node).map(|(id, _)| id)
    }

    /// The home at a node's own address, if a node that can carry calls would adopt its calls.
    pub fn own_home_to_evacuate(&self, node: NodeId) -> Option<HomeId> {
        let is_better = |adopter: Adopter| adopter.can_relieve(node) && !adopter.is_impaired;
        if !self.version().avoids_impaired_nodes() || !self.adopters().any(is_better) {
            return None;
        }
        self.held_fixed_home(node).map(|(id, _)| id)
    }

    /// The first node that can take homes and adopt calls.
    pub fn first_available_node(&self) -> Option<NodeId> {
        self.workers()
            .find(|(_, node)| node.alive && !node.sheds_homes())
            .map(|(id, _)| id)
    }

    /// Whether a node's hold-down would move a floating home away from it, or leave one without a next holder.
    pub fn is_needed_for_homes(&self, node: NodeId) -> bool {
        self.floating_homes()
            .any(|(id, home)| match self.holding_node(home) {
                Some((holder, _)) if holder == node => self
                    .nodes()
                    .any(|(other, _)| other != node && self.can_hold(other, id)),
                Some((_, holder)) => {
                    let is_leaving = holder.sheds_homes() || self.has_failed(holder, id);
                    is_leaving && self.is_next_in_line(node, id)
                }
                None => false,
            })
    }

    /// Whether a node can hold a home, and no other would get it first.
    fn is_next_in_line(&self, node: NodeId, home: HomeId) -> bool {
        let next = self.next_holder(home, Reason::Yielded);
        self.can_hold(node, home) && next.is_none_or(|next| next == node)
    }

    /// The pending moves of floating homes, if nothing else changes. Nodes yield in any order, so among equals another
    /// home may move in the end.
    pub fn pending_moves(&self) -> BTreeMap<HomeId, NodeId> {
        // Without calls no move waits.
        let mut then = State {
            roster: self.roster.clone(),
            ..State::default()
        };
        let mut is_moving = true;
        while std::mem::take(&mut is_moving) {
            for (id, _) in self.floating_homes() {
                if let Some(home) = then.home(id)
                    && let Some((holder, node)) = then.holding_node(home)
                    && then.should_yield(holder, node, id, self.time)
                {
                    let mut moved = home.clone();
                    moved.holder = then.next_holder(id, Reason::Yielded);
                    then.roster.set_home(id, Some(moved));
                    is_moving = true;
                }
            }
        }
        then.homes()
            .filter(|(id, home)| self.home(*id) != Some(*home))
            .filter_map(|(id, home)| Some((id, home.holder?)))
            .collect()
    }

    /// The node that delivers CDRs to a sink: the one that did last, as long as it can, or else one chosen by
    /// rendezvous hashing.
    pub fn deliverer(&self, sink: &Name) -> Option<NodeId> {
        let last = self.sink(sink)?.node;
        let alive = self.workers().filter(|(_, state)| state.alive);
        let best = alive.min_by_key(|(node, state)| {
            let score = Reverse(score(b's', sink.as_bytes(), *node));
            (state.drained.is_some(), last != Some(*node), score, *node)
        });
        best.map(|(node, _)| node)
    }

    fn should_yield(&self, holder: NodeId, state: &Node, id: HomeId, now: ClusterTime) -> bool {
        let Some(next_holder) = self.next_holder(id, Reason::Yielded) else {
            return false;
        };
        if state.sheds_homes() || !self.can_hold(holder, id) {
            if planted("drained-keeps-its-homes") {
                return false;
            }
            return true;
        }
        let to = self.node(next_holder).expect("a candidate is a node");
        if self.has_failed(state, id) {
            if planted("failing-address-kept") {
                return false;
            }
            return true;
        }
        // A node that has just given a failing home away has the fewest, and would get one that works.
        if !to.failed_homes.is_empty() {
            return false;
        }
        // Such a home leaves first, which may make the shares even.
        let mut held = self.held_by(holder);
        if held.any(|(other, _)| self.has_failed(state, other)) {
            return false;
        }
        let shares = Shares::excluding(self, id);
        // Each such move makes the shares more even, so that none is ever undone by the next.
        if shares.rank(next_holder, to) >= shares.rank(holder, state) {
            return false;
        }
        // A move interrupts audio, and a node that has just returned may fail again.
        let settled = now.since(to.since) >= SETTLED && now.since(self.last_move()) >= PACE;
        settled || !self.has_calls(id)
    }

    /// The node that should take a home.
    pub(super) fn next_holder(&self, id: HomeId, reason: Reason) -> Option<NodeId> {
        let home = self.home(id).filter(|home| home.floating().is_some())?;
        let shares = Shares::excluding(self, id);
        let is_frozen = reason == Reason::Orphan && self.version().freezes_calls();
        let lost_by = if is_frozen { home.holder } else { None };
        // A planned move is announced before it is made (`pending_moves`), so its taker must not change with each call.
        let weighs_calls = reason == Reason::Orphan && self.version().places_homes_by_calls();
        let candidates = self
            .nodes()
            .filter(|(node, _)| home.holder != Some(*node) && self.can_hold(*node, id))
            .filter(|(_, state)| {
                state.alive && (reason == Reason::Orphan || self.may_be_given(state, id))
            })
            .map(|(node, state)| Candidate {
                is_impaired: self.avoids(state),
                has_failed: self.has_failed(state, id),
                is_drained: state.drained.is_some(),
                is_exhausted: state.exhausted,
                is_suspect: !state.failed_homes.is_empty(),
                rank: shares.rank(node, state),
                lacks_shard: !lost_by.is_some_and(|lost| self.shards.is_replica_for(node, lost)),
                calls_per_weight: if weighs_calls {
                    self.calls_per_weight(node, state, id)
                } else {
                    0
                },
                score: Reverse(score(b'h', home.name.as_bytes(), node)),
                node,
            });
        candidates.min().map(|best| best.node)
    }

    /// The load that a node would have if it took a home, in fixed point.
    fn calls_per_weight(&self, id: NodeId, node: &Node, taken: HomeId) -> u64 {
        let homes = self.held_by(id).map(|(home, _)| home).chain([taken]);
        let calls: usize = homes.map(|home| self.call_counts().of_home(home)).sum();
        ((calls as u64) << 32) / u64::from(node.seat.weight.get())
    }

    /// Whether the holder of a home may give it to a node.
    fn may_be_given(&self, node: &Node, id: HomeId) -> bool {
        let holder = self.home(id).and_then(|home| self.holding_node(home));
        let holder = holder.map(|(_, holder)| holder);
        let holder_has_failed = holder.is_some_and(|holder| self.has_failed(holder, id));
        if !self.has_failed(node, id) {
            // A drained node at which the address works is better than none.
            let is_only_drained = node.drained == Some(DrainedUntil::Resume) && !node.exhausted;
            return !node.sheds_homes() || holder_has_failed && is_only_drained;
        }
        if planted("failing-address-circles") && holder_has_failed {
            return true;
        }
        // So an address that fails everywhere stays at the last node that has tried it.
        let must_leave =
            |holder: &Node| holder.exhausted || holder.drained == Some(DrainedUntil::Boot);
        !node.sheds_homes() && holder.is_some_and(must_leave)
    }

    /// Whether a node has failed to bring up the address of a home.
    pub(super) fn has_failed(&self, node: &Node, home: HomeId) -> bool {
        self.home(home)
            .is_some_and(|home| node.failed_homes.contains(&home.name))
    }

    /// Whether a node is worse than a drained one, which can at least carry calls.
    fn avoids(&self, node: &Node) -> bool {
        node.exhausted && self.version().avoids_impaired_nodes()
    }

    /// Whether a node could hold a home, were it alive.
    pub(super) fn can_hold(&self, node: NodeId, home: HomeId) -> bool {
        let (Some(state), Some(home)) = (self.node(node), self.home(home)) else {
            return false;
        };
        match &home.kind {
            HomeKind::Fixed { of } => *of == node,
            HomeKind::Floating(spec) => {
                let allowed = spec.nodes.is_empty() || spec.nodes.contains(&node);
                allowed && state.floating.contains(&spec.name)
            }
        }
    }

    /// Every node that can adopt calls: into its fixed home, or else into its first floating one.
    pub(super) fn adopters(&self) -> impl Iterator<Item = Adopter> {
        let alive = self.nodes().filter(|(_, state)| state.alive);
        alive.filter_map(move |(node, state)| {
            let fixed = self.held_fixed_home(node);
            let (home, held) = fixed.or_else(|| self.held_by(node).next())?;
            Some(Adopter {
                node,
                home,
                epoch: held.epoch,
                is_drained: state.drained.is_some(),
                is_impaired: self.avoids(state),
                region: state.region.clone(),
                weight: state.seat.weight.get().into(),
            })
        })
    }

    /// A home's region; for a fixed home, that of its node.
    pub(super) fn region_of(&self, home: HomeId) -> Option<&Name> {
        match &self.home(home)?.kind {
            HomeKind::Fixed { of } => self.node(*of)?.region.as_ref(),
            HomeKind::Floating(spec) => spec.region.as_ref(),
        }
    }

    fn floating_homes(&self) -> impl Iterator<Item = (HomeId, &Home)> {
        self.homes().filter(|(_, home)| home.floating().is_some())
    }

    fn held_fixed_home(&self, node: NodeId) -> Option<(HomeId, &Home)> {
        self.held_by(node).find(|(_, home)| home.is_fixed_of(node))
    }

    fn holding_node(&self, home: &Home) -> Option<(NodeId, &Node)> {
        Some((home.holder?, self.node(home.holder?)?))
    }

    fn last_move(&self) -> ClusterTime {
        let moves = self.floating_homes().map(|(_, home)| home.moved_at);
        moves.fold(ClusterTime(0), ClusterTime::max)
    }
}

/// Whether two regions differ. An unset region matches every region.
fn is_foreign(wanted: Option<&Name>, is: Option<&Name>) -> bool {
    wanted.is_some() && is.is_some() && wanted != is
}

/// A node's rendezvous hash for a key. Must never change: nodes of two versions have to agree.
pub(super) fn score(kind: u8, key: &[u8], node: NodeId) -> u64 {
    let mut mixer = Mixer::new(kind);
    mixer.bytes(key);
    mixer.number(node.0);
    mixer.finish()
}

/// The uptime that a new or returned node needs before homes with calls move to it.
const SETTLED: std::time::Duration = std::time::Duration::from_secs(30);
/// The least time between two moves that only make shares even.
const PACE: std::time::Duration = std::time::Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scores_are_stable() {
        // Written down when it was first computed: a change would split clusters of mixed versions.
        let scores = [1, 2, 3].map(|node| score(b'h', b"ams-1", NodeId(node)));
        assert_eq!(scores, GOLDEN);
        assert_ne!(score(b'c', b"ams-1", NodeId(1)), scores[0]);
    }

    const GOLDEN: [u64; 3] = [
        8_379_118_959_583_374_845,
        16_837_731_565_986_382_171,
        5_932_957_113_521_344_192,
    ];
}
