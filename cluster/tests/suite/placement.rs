//! Zones and weights of nodes, and what they mean to homes and calls.

use cluster::{Command, DrainedUntil, NodePlacement, Outcome, State};
use proptest::prelude::*;
use record::NodeId;

use crate::nodes::Nodes;
use crate::support::{name, pause, virtually};
use crate::test_cluster::{TestCluster, floats};

fn placement(zone: &str, weight: u32) -> NodePlacement {
    NodePlacement {
        zone: Some(name(zone)),
        weight: weight.try_into().unwrap(),
    }
}

/// A node for each seat; the first holds all homes.
fn placed(homes: usize, seats: &[(&str, u32)]) -> TestCluster {
    let mut cluster = TestCluster::with_homes(seats.len() as u64, &floats(homes));
    for (node, (zone, weight)) in (1..).zip(seats) {
        assert_eq!(
            cluster.propose(node, Command::NodePlacement(placement(zone, *weight))),
            Outcome::Done
        );
    }
    cluster
}

#[test]
fn homes_are_shared_by_weight_also_after_a_death() {
    let mut cluster = placed(12, &[("a", 2), ("a", 4), ("a", 6)]);
    while cluster.yields() > 0 {}
    assert_eq!(cluster.shares(&[1, 2, 3]), [2, 4, 6]);
    cluster.evict(3);
    assert_eq!(cluster.shares(&[1, 2]), [4, 8]);
}

/// The node that gets the home of node 1 when that dies, if nodes 2 and 3 have these weights and calls.
fn successor(version: u32, weights: [u32; 2], calls: [usize; 2]) -> Option<u64> {
    let [second, third] = weights;
    let mut cluster = placed(1, &[("a", 1), ("a", second), ("a", third)]);
    cluster.propose(1, Command::RaiseVersion(version));
    for (home, count) in ["f1", "n2", "n3"].into_iter().zip([4, calls[0], calls[1]]) {
        for _ in 0..count {
            cluster.call_on(home);
        }
    }
    assert_eq!(cluster.holder("f1"), Some(1));
    cluster.evict(1);
    cluster.holder("f1")
}

#[test]
fn a_dead_nodes_home_goes_to_the_survivor_with_the_fewest_calls() {
    assert_eq!(successor(18, [1, 1], [5, 0]), Some(3));
    assert_eq!(successor(18, [1, 1], [0, 5]), Some(2));
    assert_eq!(successor(18, [1, 1], [6, 5]), Some(3));
    assert_eq!(successor(18, [1, 1], [5, 6]), Some(2));
    // The shares of homes still come first.
    assert_eq!(successor(18, [2, 1], [5, 0]), Some(2));
}

#[test]
fn calls_do_not_place_a_home_while_a_node_may_run_the_former_release() {
    let by_hash = successor(17, [1, 1], [0, 0]);
    assert_eq!(successor(17, [1, 1], [5, 0]), by_hash);
    assert_eq!(successor(17, [1, 1], [0, 5]), by_hash);
    assert_eq!(successor(18, [1, 1], [5, 5]), by_hash);
}

#[test]
fn the_calls_at_a_survivors_virtual_ip_count_towards_its_load() {
    for (busy, idle) in [(2, 3), (3, 2)] {
        let homes = floats(3);
        let mut cluster = TestCluster::with_homes(3, &homes);
        cluster.propose(1, Command::RaiseVersion(18));
        while cluster.yields() > 0 {}
        let held_by = |node: u64| {
            let mut names = homes.iter().map(|home| home.name.as_str());
            names
                .find(|name| cluster.holder(name) == Some(node))
                .unwrap()
        };
        let (lost, with_calls) = (held_by(1), held_by(busy));
        cluster.call_on(with_calls);
        cluster.evict(1);
        assert_eq!(cluster.holder(lost), Some(idle));
    }
}

#[test]
fn a_failing_address_leaves_its_holder_instead_of_one_that_works() {
    let homes = floats(2);
    for (failing, working) in [(&homes[0], &homes[1]), (&homes[1], &homes[0])] {
        let mut cluster = TestCluster::with_homes(2, &homes);
        cluster.propose(1, Command::AddressFailed(failing.name.clone(), true));
        cluster.yields();
        assert_eq!(cluster.holder(failing.name.as_str()), Some(2));
        assert_eq!(cluster.holder(working.name.as_str()), Some(1));
    }
}

#[test]
fn fewer_homes_than_nodes_are_in_as_many_zones() {
    let mut cluster = placed(
        3,
        &["a", "a", "a", "a", "a", "a", "a", "b", "c"].map(|zone| (zone, 1)),
    );
    while cluster.yields() > 0 {}
    assert_eq!(cluster.shares(&[8, 9]), [1, 1]);
}

#[test]
fn calls_of_a_lost_address_are_shared_by_weight() {
    let mut cluster = placed(0, &[("a", 1), ("a", 3), ("a", 1)]);
    for _ in 0..400 {
        cluster.call_on("n3");
    }
    cluster.evict(3);
    let [small, large, lost] =
        ["n1", "n2", "n3"].map(|home| cluster.state.call_counts().of_home(cluster.home(home).0));
    assert_eq!((small + large, lost), (400, 0));
    // A quarter of 400, give or take three standard deviations of 8.7.
    assert!((74..=126).contains(&small), "{small}");
}

#[test]
fn moves_are_known_before_they_are_made() {
    let mut cluster = placed(4, &[("a", 1), ("a", 3)]);
    let takers = |cluster: &TestCluster| {
        cluster
            .state
            .pending_moves()
            .into_values()
            .map(|node| node.0)
            .collect::<Vec<_>>()
    };
    assert_eq!(takers(&cluster), [2, 2, 2]);
    assert_eq!((cluster.yields(), takers(&cluster)), (3, vec![]));
    cluster.propose(
        1,
        Command::Drain {
            node: NodeId(2),
            until: DrainedUntil::Resume,
        },
    );
    assert_eq!(takers(&cluster), [1, 1, 1]);
}

#[test]
fn placement_is_gated_by_version_and_survives_restarts_and_snapshots() {
    let mut cluster = TestCluster::new(1);
    let own = placement("a", 8);
    cluster.propose(1, Command::RaiseVersion(3));
    assert!(!cluster.state.lacks_placement(NodeId(1), &own));
    cluster.propose(1, Command::RaiseVersion(13));
    assert!(cluster.state.lacks_placement(NodeId(1), &own));
    cluster.propose(1, Command::NodePlacement(own.clone()));
    cluster.boot(1, &[]);
    let bytes: Vec<u8> = cluster
        .state
        .clone()
        .into_snapshot(Vec::new())
        .flatten()
        .collect();
    let (_, again) = State::from_snapshot(&bytes).unwrap();
    assert_eq!(
        (&again.node(NodeId(1)).unwrap().seat, again.digest()),
        (&own, cluster.state.digest())
    );
    assert!(again.is_consistent() && !again.lacks_placement(NodeId(1), &own));
}

#[test]
fn a_removal_during_a_change_of_voters_removes_no_other_node() {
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
                .find(|member| !member.is_voter)
                .map(|member| member.node.0)
        };
        nodes
            .node(without_vote().unwrap())
            .set_placement(&placement("elsewhere", 1));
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
            .map(|member| member.node.0)
            .collect();
        assert_eq!(
            members,
            (1..=6).filter(|id| *id != leader).collect::<Vec<_>>()
        );
    });
}

proptest! {
    #[test]
    fn homes_settle_for_any_zones_and_weights(
        homes in 1..12_usize,
        seats in prop::collection::vec((prop::sample::select(vec!["a", "b", "c"]), 1..5_u32), 2..9),
    ) {
        let mut cluster = placed(homes, &seats);
        prop_assert!((0..10).any(|_| cluster.yields() == 0));
        prop_assert!(cluster.state.pending_moves().is_empty());
    }
}
