//! The choice of voters. Five voters survive two simultaneous failures; more would make each commit more expensive. A
//! spare node takes over the vote of a node that has been down for a while, to restore five. Votes are spread over
//! regions and zones, so that losing one of them does not lose a majority. A witness always has one.

use std::collections::BTreeSet;

use machine::ClusterTime;
use machine::museum::planted;
use trunk::Name;

use crate::state::State;

/// The properties of a member that determine whether it votes.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Member {
    id: u64,
    votes: bool,
    presence: Presence,
    region: Option<Name>,
    zone: Option<Name>,
    /// Whether it has only just started, and may not have reported its zone yet.
    is_new: bool,
    is_witness: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Presence {
    /// It is alive.
    Alive,
    /// It is not alive, or not yet; it may return at any moment.
    Away,
    /// It has been down long enough for another node to take its vote.
    Gone,
}

fn presence(now: ClusterTime, state: &State, id: u64) -> Presence {
    match state.node(record::NodeId(id)) {
        Some(node) if node.alive => Presence::Alive,
        Some(node) if now >= ClusterTime(node.since.0 + GONE_MS) => Presence::Gone,
        Some(_) | None => Presence::Away,
    }
}

/// The new set of voters, if it differs from the current one. It always includes `leader`.
fn choose(members: &[Member], leader: u64) -> Option<BTreeSet<u64>> {
    let current: BTreeSet<u64> = members
        .iter()
        .filter(|member| member.votes)
        .map(|member| member.id)
        .collect();
    let kept = pick(members, leader, true);
    let spread = pick(members, leader, false);
    // Move a vote only if that improves the spread, so that no change is undone by the next.
    let chosen = if crowding(&spread) < crowding(&kept) {
        spread
    } else {
        kept
    };
    let chosen: BTreeSet<u64> = chosen.into_iter().map(|member| member.id).collect();
    (!chosen.is_empty() && chosen != current).then_some(chosen)
}

/// Picks the leader and the witnesses, then each next voter from the region and zone that has the fewest so far. With
/// `voters_stay`, current voters come before the others regardless.
fn pick(members: &[Member], leader: u64, voters_stay: bool) -> Vec<&Member> {
    let voters = members.iter().filter(|member| member.votes).count();
    let mut chosen: Vec<&Member> = members
        .iter()
        .filter(|member| member.id == leader)
        .collect();
    while (1..VOTERS_MAX).contains(&chosen.len()) {
        let may_vote = |member: &&Member| match member.presence {
            Presence::Alive => true,
            Presence::Away => member.votes,
            // Only where there would be fewer voters without it.
            Presence::Gone => member.votes && chosen.len() < voters,
        };
        let rank = |member: &&Member| {
            (
                member.presence == Presence::Gone,
                !member.is_witness,
                (voters_stay || member.is_new) && !member.votes,
                neighbours(member, &chosen),
                !member.votes,
                member.id,
            )
        };
        let Some(next) = members
            .iter()
            .filter(|member| !chosen.contains(member))
            .filter(may_vote)
            .min_by_key(rank)
        else {
            break;
        };
        chosen.push(next);
    }
    chosen
}

/// The number of voters in a member's region, and the number of those in its zone.
fn neighbours(of: &Member, voters: &[&Member]) -> (usize, usize) {
    let in_region = voters.iter().filter(|voter| voter.region == of.region);
    if planted("votes-in-one-zone") {
        return (in_region.clone().count(), in_region.count());
    }
    (
        in_region.clone().count(),
        in_region.filter(|voter| voter.zone == of.zone).count(),
    )
}

/// The same, summed over all voters.
fn crowding(voters: &[&Member]) -> (usize, usize) {
    voters
        .iter()
        .map(|voter| neighbours(voter, voters))
        .fold((0, 0), |sum, count| (sum.0 + count.0, sum.1 + count.1))
}

/// The new set of voters according to the state, if it differs from the current one. It always includes `leader`.
pub(super) fn wanted(
    now: ClusterTime,
    state: &State,
    members: &[super::Member],
    leader: u64,
) -> Option<BTreeSet<u64>> {
    let candidate = |member: &super::Member| Member {
        id: member.node.0,
        votes: member.is_voter,
        presence: presence(now, state, member.node.0),
        region: state.node(member.node).and_then(|node| node.region.clone()),
        zone: state
            .node(member.node)
            .and_then(|node| node.seat.zone.clone()),
        is_new: state
            .node(member.node)
            .is_none_or(|node| now.0 < node.since.0 + NEW_MS),
        is_witness: state.is_witness(member.node),
    };
    choose(&members.iter().map(candidate).collect::<Vec<_>>(), leader)
}

/// More voters would make each commit more expensive.
pub(super) const VOTERS_MAX: usize = 5;
/// The downtime after which a node's vote may move. Most restarts take less; after a longer one the node is a learner
/// until a vote is free.
const GONE_MS: u64 = 10_000;
/// The time for which a new node takes no vote from a live voter.
const NEW_MS: u64 = 2_000;

#[cfg(test)]
mod tests {
    use Presence::{Alive, Away, Gone};

    use super::*;

    fn member(id: u64, votes: bool, presence: Presence) -> Member {
        Member {
            id,
            votes,
            presence,
            region: None,
            zone: None,
            is_new: false,
            is_witness: false,
        }
    }

    fn in_region(id: u64, votes: bool, region: &str) -> Member {
        Member {
            region: Name::new(region).ok(),
            ..member(id, votes, Alive)
        }
    }

    fn chosen(members: &[Member], leader: u64) -> Option<Vec<u64>> {
        choose(members, leader).map(|voters| voters.into_iter().collect())
    }

    #[test]
    fn five_of_nine_founders_stay_voters_including_the_leader() {
        let nine: Vec<Member> = (1..=9).map(|id| member(id, true, Alive)).collect();
        assert_eq!(chosen(&nine, 7), Some(vec![1, 2, 3, 4, 7]));
    }

    #[test]
    fn up_to_five_live_nodes_all_vote() {
        assert_eq!(chosen(&[member(1, true, Alive)], 1), None);
        let four = [
            member(1, true, Alive),
            member(2, true, Alive),
            member(3, false, Alive),
            member(4, false, Away),
        ];
        assert_eq!(chosen(&four, 1), Some(vec![1, 2, 3]));
    }

    #[test]
    fn a_vote_goes_to_another_when_its_node_is_gone_and_not_before() {
        let with = |presence| {
            let mut six: Vec<Member> = (1..=6).map(|id| member(id, id <= 5, Alive)).collect();
            six[2].presence = presence;
            chosen(&six, 1)
        };
        assert_eq!((with(Away), with(Gone)), (None, Some(vec![1, 2, 4, 5, 6])));
    }

    #[test]
    fn a_dead_voter_keeps_its_vote_without_a_spare_node() {
        let three = [
            member(1, true, Alive),
            member(2, true, Gone),
            member(3, true, Gone),
        ];
        assert_eq!(chosen(&three, 1), None);
        // One that came back learns and is there: it votes again.
        let back = [
            member(1, true, Alive),
            member(2, false, Alive),
            member(3, true, Gone),
        ];
        assert_eq!(chosen(&back, 1), Some(vec![1, 2]));
    }

    #[test]
    fn a_zone_that_joins_takes_a_vote_from_the_one_that_has_a_majority() {
        let with = |votes: &[u64]| -> Vec<Member> {
            let in_zone = |(id, zone)| Member {
                zone: Name::new(zone).ok(),
                ..member(id, votes.contains(&id), Alive)
            };
            (1..)
                .zip(["a", "a", "a", "b", "b", "c", "c"])
                .map(in_zone)
                .collect()
        };
        assert_eq!(
            chosen(&with(&[1, 2, 3, 4, 5]), 3),
            Some(vec![1, 3, 4, 5, 6])
        );
        let mut just_come = with(&[1, 2, 3, 4, 5]);
        for member in just_come[5..].iter_mut() {
            member.is_new = true;
        }
        assert_eq!(chosen(&just_come, 3), None);
        // The result is stable under every leader.
        for leader in [1, 3, 4, 5, 6] {
            assert_eq!(chosen(&with(&[1, 3, 4, 5, 6]), leader), None);
        }
    }

    #[test]
    fn a_witness_takes_a_vote_and_keeps_it_until_it_is_gone() {
        let with = |votes: [u64; 5], presence| {
            let mut seven: Vec<Member> = (1..=7)
                .map(|id| member(id, votes.contains(&id), Alive))
                .collect();
            seven[6].is_witness = true;
            seven[6].presence = presence;
            chosen(&seven, 1)
        };
        assert_eq!(with([1, 2, 3, 4, 5], Alive), Some(vec![1, 2, 3, 4, 7]));
        assert_eq!(with([1, 2, 3, 4, 7], Away), None);
        assert_eq!(with([1, 2, 3, 4, 7], Gone), Some(vec![1, 2, 3, 4, 5]));
    }

    #[test]
    fn votes_are_spread_over_regions() {
        let regions = [
            "east", "east", "east", "west", "west", "west", "south", "south", "south",
        ];
        let nine: Vec<Member> = (1..)
            .zip(regions)
            .map(|(id, region)| in_region(id, true, region))
            .collect();
        assert_eq!(chosen(&nine, 1), Some(vec![1, 2, 4, 5, 7]));
        // No vote moves if the spread is already optimal.
        let six: Vec<Member> = (1..)
            .zip(&regions[..6])
            .map(|(id, region)| in_region(id, id != 6, region))
            .collect();
        assert_eq!(chosen(&six, 1), None);
    }
}
