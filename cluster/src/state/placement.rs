//! Deterministic placement of homes and calls: every node computes the same result.
//!
//! A home goes to the eligible node in its region that would hold the fewest homes for its weight; then to the zone
//! with the fewest; then, after a death, to a node that has its calls in a shard. Ties, and calls, are placed by rendezvous hashing (the node with the highest fixed hash of the key
//! and its id wins), so that a key moves only when it must. Hashing alone often puts three homes of a dead node on one
//! survivor.

use std::collections::BTreeMap;

use machine::ClusterTime;
use machine::museum::planted;
use record::{CallId, Epoch, HomeId, NodeId};
use trunk::Name;

use super::digest::Mixer;
use super::{Node, State};
use crate::model::home::{Home, HomeKind};

/// Why a home needs a new holder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    /// It has no holder: a drained node is better than none.
    Orphan,
    /// Its holder yields it: only a node that is not drained may take it.
    Yielded,
}

/// A node that can adopt calls, and the home in which it would.
#[derive(Clone, Debug)]
pub(super) struct Adopter {
    pub(super) node: NodeId,
    pub(super) home: HomeId,
    pub(super) epoch: Epoch,
    pub(super) drained: bool,
    is_impaired: bool,
    region: Option<Name>,
    weight: u64,
}

impl Adopter {
    /// Chooses the adopter of a call whose home is lost.
    pub(super) fn choose<'a>(
        all: &'a [Adopter],
        call: CallId,
        region: Option<&Name>,
    ) -> Option<&'a Adopter> {
        let class = |adopter: &Adopter| {
            (
                adopter.is_impaired,
                adopter.drained,
                is_foreign(region, adopter.region.as_ref()),
            )
        };
        let draw = |adopter: &Adopter| score(b'c', &call.0.to_le_bytes(), adopter.node);
        let first = all.iter().min_by_key(|adopter| {
            (
                class(adopter),
                std::cmp::Reverse(draw(adopter)),
                adopter.node,
            )
        })?;
        let equals = || all.iter().filter(|adopter| class(adopter) == class(first));
        if equals().all(|adopter| adopter.weight == first.weight) {
            return Some(first);
        }
        let ticket = draw(first) % equals().map(|adopter| adopter.weight).sum::<u64>();
        let mut passed = 0;
        equals().find(|adopter| {
            passed += adopter.weight;
            ticket < passed
        })
    }
}

/// Ranks the nodes for one floating home, given the holders of the others.
struct Shares<'a> {
    region: Option<&'a Name>,
    by_node: BTreeMap<NodeId, u64>,
    by_zone: BTreeMap<Option<&'a Name>, u64>,
}

impl<'a> Shares<'a> {
    fn excluding(state: &'a State, id: HomeId) -> Shares<'a> {
        let region = state
            .roster
            .homes()
            .get(&id)
            .and_then(|home| state.region_of(home));
        let mut shares = Shares {
            region,
            by_node: BTreeMap::new(),
            by_zone: BTreeMap::new(),
        };
        let others = state
            .roster
            .homes()
            .iter()
            .filter(|(other, home)| **other != id && home.floating().is_some());
        for (holder, node) in
            others.filter_map(|(_, home)| state.roster.nodes().get_key_value(&home.holder?))
        {
            *shares.by_node.entry(*holder).or_default() += 1;
            *shares.by_zone.entry(node.seat.zone.as_ref()).or_default() += 1;
        }
        shares
    }

    /// The lower, the better.
    fn rank(&self, id: NodeId, node: &Node) -> (bool, u64, u64) {
        let then = self.by_node.get(&id).copied().unwrap_or(0) + 1;
        let in_zone = self
            .by_zone
            .get(&node.seat.zone.as_ref())
            .copied()
            .unwrap_or(0);
        (
            is_foreign(self.region, node.region.as_ref()),
            (then << 32) / u64::from(node.seat.weight.get()),
            in_zone,
        )
    }
}

impl State {
    /// The home that a node should yield next, to drain or to balance load. The node first stops sending for it, then
    /// proposes `Yield`. One at a time, and none shortly after the last move. `now` is the node's estimate of cluster
    /// time, since the state's time stands still in an idle cluster.
    pub fn next_yield(&self, node: NodeId, now: ClusterTime) -> Option<HomeId> {
        let state = self.roster.nodes().get(&node).filter(|state| state.alive)?;
        let held = || {
            self.roster
                .homes()
                .iter()
                .filter(move |(_, home)| home.holder == Some(node))
        };
        let floating = held().filter(|(_, home)| home.floating().is_some());
        let due = floating
            .map(|(id, _)| *id)
            .find(|home| self.should_yield(node, state, *home, now));
        due.or_else(|| {
            let others = self
                .adopters()
                .iter()
                .any(|adopter| adopter.node != node && !adopter.drained);
            let drains = state.drained.is_some() && others;
            held()
                .find(|(_, home)| drains && home.is_fixed_of(node))
                .map(|(id, _)| *id)
        })
    }

    /// The home at a node's own address, if a node that can carry calls would adopt its calls.
    pub fn own_home_to_evacuate(&self, node: NodeId) -> Option<HomeId> {
        let is_better =
            |adopter: &Adopter| adopter.node != node && !adopter.drained && !adopter.is_impaired;
        if !self.version().avoids_impaired_nodes() || !self.adopters().iter().any(is_better) {
            return None;
        }
        let mut homes = self.roster.homes().iter();
        homes
            .find(|(_, home)| home.holder == Some(node) && home.is_fixed_of(node))
            .map(|(id, _)| *id)
    }

    /// The first node that can take homes and adopt calls.
    pub fn first_available_node(&self) -> Option<NodeId> {
        self.workers()
            .find(|(_, node)| node.alive && !node.exhausted && node.drained.is_none())
            .map(|(id, _)| id)
    }

    /// Whether a node's hold-down would move a floating home away from it, or leave one without a next holder.
    pub fn is_needed_for_homes(&self, node: NodeId) -> bool {
        self.roster
            .homes()
            .iter()
            .any(|(id, home)| match home.floating().and(home.holder) {
                Some(holder) if holder == node => self
                    .roster
                    .nodes()
                    .keys()
                    .any(|other| *other != node && self.can_hold(*other, *id)),
                Some(holder) => {
                    let is_leaving = self
                        .roster
                        .nodes()
                        .get(&holder)
                        .is_some_and(|holder| holder.exhausted || holder.drained.is_some());
                    let is_only_candidate = self.can_hold(node, *id)
                        && self
                            .next_holder(*id, Reason::Yielded)
                            .is_none_or(|next_holder| next_holder == node);
                    is_leaving && is_only_candidate
                }
                None => false,
            })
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
            for id in self.roster.homes().keys() {
                let holder = then
                    .roster
                    .homes()
                    .get(id)
                    .and_then(|home| then.roster.nodes().get_key_value(&home.holder?));
                if holder
                    .is_some_and(|(holder, node)| then.should_yield(*holder, node, *id, self.time))
                {
                    let holder = then.next_holder(*id, Reason::Yielded);
                    let moved = then.home(*id).map(|home| Home {
                        holder,
                        ..home.clone()
                    });
                    then.roster.set_home(*id, moved);
                    is_moving = true;
                }
            }
        }
        let moved = then
            .roster
            .homes()
            .iter()
            .zip(self.roster.homes().values())
            .filter(|((_, then), now)| then.holder != now.holder);
        moved
            .filter_map(|((id, home), _)| Some((*id, home.holder?)))
            .collect()
    }

    /// The node that delivers CDRs to a sink: the one that did last, as long as it can, or else one chosen by
    /// rendezvous hashing.
    pub fn deliverer(&self, sink: &Name) -> Option<NodeId> {
        let last = self.sink(sink)?.node;
        let alive = self.workers().filter(|(_, state)| state.alive);
        let best = alive.min_by_key(|(node, state)| {
            let score = std::cmp::Reverse(score(b's', sink.as_bytes(), *node));
            (state.drained.is_some(), last != Some(*node), score, *node)
        });
        best.map(|(node, _)| node)
    }

    fn should_yield(&self, holder: NodeId, state: &Node, id: HomeId, now: ClusterTime) -> bool {
        let Some(next_holder) = self.next_holder(id, Reason::Yielded) else {
            return false;
        };
        if state.drained.is_some() || state.exhausted || !self.can_hold(holder, id) {
            if planted("drained-keeps-its-homes") {
                return false;
            }
            return true;
        }
        let Some(to) = self.roster.nodes().get(&next_holder) else {
            return false;
        };
        let shares = Shares::excluding(self, id);
        // Each such move makes the shares more even, so that none is ever undone by the next.
        if shares.rank(next_holder, to) >= shares.rank(holder, state) {
            return false;
        }
        let settled = now.since(to.since) >= SETTLED && now.since(self.last_move()) >= PACE;
        settled || !self.has_calls(id)
    }

    /// The node that should take a home.
    pub(super) fn next_holder(&self, id: HomeId, reason: Reason) -> Option<NodeId> {
        let home = self
            .roster
            .homes()
            .get(&id)
            .filter(|home| home.floating().is_some())?;
        let eligible = self.roster.nodes().iter().filter(|(node, state)| {
            let other = home.holder != Some(**node);
            state.alive && other && self.can_hold(**node, id)
        });
        let eligible = eligible.filter(|(_, state)| {
            reason == Reason::Orphan || (state.drained.is_none() && !state.exhausted)
        });
        let shares = Shares::excluding(self, id);
        let is_frozen = reason == Reason::Orphan && self.version().freezes_calls();
        let lost_by = if is_frozen { home.holder } else { None };
        let best = eligible.min_by_key(|(node, state)| {
            let score = score(b'h', home.name.as_bytes(), **node);
            (
                state.exhausted && self.version().avoids_impaired_nodes(),
                state.drained.is_some(),
                state.exhausted,
                shares.rank(**node, state),
                !lost_by.is_some_and(|holder| self.shards.is_replica_for(**node, holder)),
                std::cmp::Reverse(score),
                **node,
            )
        });
        best.map(|(node, _)| *node)
    }

    /// Whether a node could hold a home, were it alive.
    pub(super) fn can_hold(&self, node: NodeId, home: HomeId) -> bool {
        let (Some(state), Some(home)) = (
            self.roster.nodes().get(&node),
            self.roster.homes().get(&home),
        ) else {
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
    pub(super) fn adopters(&self) -> Vec<Adopter> {
        let alive = self.roster.nodes().iter().filter(|(_, state)| state.alive);
        let adopters = alive.filter_map(|(node, state)| {
            let held = || {
                self.roster
                    .homes()
                    .iter()
                    .filter(|(_, home)| home.holder == Some(*node))
            };
            let (home, held) = held()
                .find(|(_, home)| home.is_fixed_of(*node))
                .or_else(|| held().next())?;
            let drained = state.drained.is_some();
            let region = state.region.clone();
            Some(Adopter {
                node: *node,
                home: *home,
                epoch: held.epoch,
                drained,
                is_impaired: state.exhausted && self.version().avoids_impaired_nodes(),
                region,
                weight: state.seat.weight.get().into(),
            })
        });
        adopters.collect()
    }

    /// A home's region; for a fixed home, that of its node.
    pub(super) fn region_of<'a>(&'a self, home: &'a Home) -> Option<&'a Name> {
        match &home.kind {
            HomeKind::Fixed { of } => self.roster.nodes().get(of)?.region.as_ref(),
            HomeKind::Floating(spec) => spec.region.as_ref(),
        }
    }

    fn last_move(&self) -> ClusterTime {
        let floating = self
            .roster
            .homes()
            .values()
            .filter(|home| home.floating().is_some());
        floating.map(|home| home.moved_at).max().unwrap_or_default()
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
