//! Zones and weights of nodes, and what they mean to homes and calls.

use cluster::{Command, DrainedUntil, NodePlacement, Outcome, State};
use proptest::prelude::*;
use record::NodeId;

use crate::homes::{Crew, floats};
use crate::several::Nodes;
use crate::support::{name, pause, virtually};

fn seat(zone: &str, weight: u32) -> NodePlacement {
    NodePlacement {
        zone: Some(name(zone)),
        weight: weight.try_into().unwrap(),
    }
}

/// A node for each seat; the first holds all homes.
fn seated(homes: usize, seats: &[(&str, u32)]) -> Crew {
    let mut crew = Crew::with_homes(seats.len() as u64, &floats(homes));
    for (node, (zone, weight)) in (1..).zip(seats) {
        assert_eq!(
            crew.say(node, Command::NodePlacement(seat(zone, *weight))),
            Outcome::Done
        );
    }
    crew
}

#[test]
fn homes_are_shared_by_weight_also_after_a_death() {
    let mut crew = seated(12, &[("a", 2), ("a", 4), ("a", 6)]);
    while crew.yields() > 0 {}
    assert_eq!(crew.shares(&[1, 2, 3]), [2, 4, 6]);
    crew.evict(3);
    assert_eq!(crew.shares(&[1, 2]), [4, 8]);
}

#[test]
fn fewer_homes_than_nodes_are_in_as_many_zones() {
    let mut crew = seated(
        3,
        &["a", "a", "a", "a", "a", "a", "a", "b", "c"].map(|zone| (zone, 1)),
    );
    while crew.yields() > 0 {}
    assert_eq!(crew.shares(&[8, 9]), [1, 1]);
}

#[test]
fn calls_of_a_lost_address_are_shared_by_weight() {
    let mut crew = seated(0, &[("a", 1), ("a", 3), ("a", 1)]);
    (0..400).for_each(|_| _ = crew.call_on("n3"));
    crew.evict(3);
    let [small, large, lost] =
        ["n1", "n2", "n3"].map(|home| crew.state.call_counts().of_home(crew.home(home).0));
    assert_eq!((small + large, lost), (400, 0));
    // A quarter of 400, give or take three standard deviations of 8.7.
    assert!((74..=126).contains(&small), "{small}");
}

#[test]
fn moves_are_known_before_they_are_made() {
    let mut crew = seated(4, &[("a", 1), ("a", 3)]);
    let takers = |crew: &Crew| {
        crew.state
            .moves_ahead()
            .into_values()
            .map(|node| node.0)
            .collect::<Vec<_>>()
    };
    assert_eq!(takers(&crew), [2, 2, 2]);
    assert_eq!((crew.yields(), takers(&crew)), (3, vec![]));
    crew.say(
        1,
        Command::Drain {
            node: NodeId(2),
            until: DrainedUntil::Resume,
        },
    );
    assert_eq!(takers(&crew), [1, 1, 1]);
}

#[test]
fn a_seat_is_said_once_all_understand_it_and_outlives_restarts_and_snapshots() {
    let (mut crew, own) = (Crew::new(1), seat("a", 8));
    crew.say(1, Command::RaiseVersion(3));
    assert!(!crew.state.lacks_placement(NodeId(1), &own));
    crew.say(1, Command::RaiseVersion(13));
    assert!(crew.state.lacks_placement(NodeId(1), &own));
    crew.say(1, Command::NodePlacement(own.clone()));
    crew.boot(1, &[]);
    let bytes: Vec<u8> = crew
        .state
        .clone()
        .into_snapshot(Vec::new())
        .flatten()
        .collect();
    let (_, again) = State::from_snapshot(&bytes).unwrap();
    assert_eq!(
        (&again.node(NodeId(1)).unwrap().seat, again.digest()),
        (&own, crew.state.digest())
    );
    assert!(again.is_consistent() && !again.lacks_placement(NodeId(1), &own));
}

#[test]
fn a_removal_while_a_vote_moves_takes_nobody_else_with_it() {
    virtually(|| async {
        let mut nodes = Nodes::found(1, 6).await;
        pause(3_000).await;
        let leader = nodes.leader().await;
        let witness = nodes.node(if leader == 2 { 3 } else { 2 }).clone();
        let without_vote = || {
            witness
                .status()
                .members
                .into_iter()
                .find(|it| !it.is_voter)
                .map(|it| it.node.0)
        };
        nodes
            .node(without_vote().unwrap())
            .set_placement(&seat("elsewhere", 1));
        // Halfway through the change all six vote, and there its leader dies.
        for waited_ms in 0.. {
            if without_vote().is_none() {
                break;
            }
            assert!(waited_ms < 5_000, "no vote moves");
            pause(1).await;
        }
        nodes.kill(leader);
        assert_eq!(witness.remove(NodeId(leader)).await, Ok(()));
        pause(1_000).await;
        let members: Vec<u64> = witness
            .status()
            .members
            .iter()
            .map(|it| it.node.0)
            .collect();
        assert_eq!(
            members,
            (1..=6).filter(|id| *id != leader).collect::<Vec<_>>()
        );
    });
}

proptest! {
    #[test]
    fn homes_come_to_rest_whatever_the_seats(
        homes in 1..12_usize,
        seats in prop::collection::vec((prop::sample::select(vec!["a", "b", "c"]), 1..5_u32), 2..9),
    ) {
        let mut crew = seated(homes, &seats);
        prop_assert!((0..10).any(|_| crew.yields() == 0));
        prop_assert!(crew.state.moves_ahead().is_empty());
    }
}
