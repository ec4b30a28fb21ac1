//! Homes in the state: where they and their calls go when nodes die, leave, drain, return and are removed.

use std::collections::{BTreeMap, BTreeSet};

use cluster::{
    Batch, Boot, Command, Delta, DrainedUntil, Outcome, Refused, Stamped, State, Verdict,
};
use machine::ClusterTime;
use proptest::prelude::*;
use record::{CallId, Epoch, Incarnation, NodeId, Outcome as Call};
use trunk::Scope;

use crate::support::{end, name};
use crate::test_cluster::{TestCluster, floating, floats};

#[test]
fn nodes_that_boot_take_their_share_of_homes_without_calls_at_once() {
    let mut cluster = TestCluster::with_homes(3, &floats(6));
    assert_eq!(cluster.shares(&[1, 2, 3]), [6, 0, 0]);
    cluster.yields();
    assert_eq!(cluster.shares(&[1, 2, 3]), [2, 2, 2]);
    // And there it ends.
    assert_eq!(cluster.yields(), 0);
}

#[test]
fn homes_of_an_evicted_node_are_spread_over_the_survivors_in_a_new_epoch_with_their_calls() {
    let mut cluster = TestCluster::with_homes(3, &floats(6));
    cluster.yields();
    let lost: Vec<_> = (1..=6)
        .map(|n| format!("f{n}"))
        .filter(|home| cluster.holder(home) == Some(1))
        .collect();
    let calls: Vec<_> = lost
        .iter()
        .map(|home| (cluster.call_on(home), cluster.home(home)))
        .collect();
    assert_eq!(cluster.evict(1), Outcome::Done);
    assert_eq!(cluster.shares(&[1, 2, 3]), [0, 3, 3]);
    assert!(matches!(
        cluster.deltas.first(),
        Some(Delta::Evicted(NodeId(1)))
    ));
    // Two floating homes, and its fixed one, which now has no holder.
    assert_eq!(cluster.moves().len(), 3);
    for ((call, before), home) in calls.into_iter().zip(&lost) {
        let after = cluster.home(home);
        assert_eq!((after.0, after.2), (before.0, before.2 + 1));
        assert_eq!(cluster.home_of(call), before.0);
        // The dead node's commands are stale; the new holder's apply.
        let ended = |epoch| Command::Call {
            call,
            home: before.0,
            epoch: Epoch(epoch),
            command: end(200, 0),
        };
        assert_eq!(
            cluster.propose(1, ended(before.2)),
            Outcome::Call(Call::Stale)
        );
        assert_eq!(
            cluster.propose(after.1.unwrap(), ended(before.2)),
            Outcome::Call(Call::Stale)
        );
        assert_eq!(
            cluster.propose(after.1.unwrap(), ended(after.2)),
            Outcome::Call(Call::Done)
        );
    }
}

#[test]
fn calls_of_a_dead_nodes_fixed_home_are_adopted_by_all_survivors_alike() {
    let mut cluster = TestCluster::new(3);
    let calls: Vec<_> = (0..100).map(|_| cluster.call_on("n1")).collect();
    let bystander = cluster.call_on("n2");
    assert_eq!(cluster.evict(1), Outcome::Done);
    assert_eq!(cluster.holder("n1"), None);
    let two = cluster.home("n2");
    let three = cluster.home("n3");
    let on = |cluster: &TestCluster, home| {
        calls
            .iter()
            .filter(|call| cluster.home_of(**call) == home)
            .count()
    };
    let on_two = on(&cluster, two.0);
    let on_three = on(&cluster, three.0);
    assert_eq!(on_two + on_three, 100);
    // 100 fair draws leave this range once in a hundred thousand times; these are always the same.
    assert!((28..=72).contains(&on_two), "{on_two}");
    let adopted = cluster
        .deltas
        .iter()
        .filter(|delta| matches!(delta, Delta::Adopted { .. }))
        .count();
    assert_eq!((adopted, cluster.home_of(bystander)), (100, two.0));
    // A slot moves with its call: nothing is counted twice.
    assert_eq!(
        cluster.state.usage(&Scope::Trunk(name("t"))).concurrent,
        101
    );
    // Its new holder ends it in the new home; under the old home it can't be named.
    let call = *calls
        .iter()
        .find(|call| cluster.home_of(**call) == two.0)
        .unwrap();
    let epoch = cluster.state.call(call).unwrap().epoch;
    assert_eq!(epoch, Epoch(two.2));
    let old = cluster.home("n1");
    let command = |home, epoch| Command::Call {
        call,
        home,
        epoch,
        command: end(200, 0),
    };
    assert_eq!(
        cluster.propose(2, command(old.0, Epoch(old.2))),
        Outcome::Call(Call::Stale)
    );
    assert_eq!(
        cluster.propose(2, command(two.0, epoch)),
        Outcome::Call(Call::Done)
    );
    let (_, cdr) = cluster.state.cdrs().next().unwrap();
    assert_eq!((cdr.node_start, cdr.node_end), (NodeId(1), NodeId(2)));
}

#[test]
fn a_home_moves_only_to_eligible_nodes_and_else_its_calls_are_adopted() {
    let homes = [floating("f1", &[1, 2])];
    let mut cluster = TestCluster::with_homes(3, &homes);
    let call = cluster.call_on("f1");
    cluster.evict(1);
    assert_eq!(cluster.holder("f1"), Some(2));
    cluster.evict(2);
    // Node 3 may not hold it: the call is re-homed there rather than lost.
    assert_eq!(
        (cluster.holder("f1"), cluster.home_of(call)),
        (None, cluster.home("n3").0)
    );
    // Without that restriction it is taken over.
    let mut cluster = TestCluster::with_homes(3, &[floating("f1", &[])]);
    let call = cluster.call_on("f1");
    cluster.evict(1);
    let second = cluster.holder("f1").unwrap();
    cluster.evict(second);
    assert_eq!(cluster.holder("f1"), Some(5 - second));
    assert_eq!(cluster.home_of(call), cluster.home("f1").0);
}

#[test]
fn a_node_whose_file_does_not_name_a_home_never_gets_it() {
    let mut cluster = TestCluster::with_homes(2, &floats(1));
    cluster.boot(3, &[]);
    cluster.evict(1);
    assert_eq!(cluster.holder("f1"), Some(2));
    cluster.evict(2);
    assert_eq!(cluster.holder("f1"), None);
    // The next that names it has it.
    let booted = cluster.boot(2, &floats(1));
    assert_eq!(cluster.holder("f1"), Some(2));
    assert_eq!(
        booted
            .homes
            .iter()
            .map(|held| held.name.as_str())
            .collect::<Vec<_>>(),
        ["f1", "n2"]
    );
}

#[test]
fn homes_stay_in_their_region_while_a_node_there_is_alive() {
    let mut home = floating("f1", &[]);
    home.region = Some(name("eu"));
    let mut cluster = TestCluster::new(1);
    for (node, region) in [(1, "eu"), (2, "us"), (3, "eu")] {
        let nonce = 100 + node;
        let region = Some(name(region));
        let homes = vec![name(&format!("n{node}"))];
        cluster.boot_as(
            node,
            Boot {
                nonce,
                homes,
                region,
                floating: vec![home.clone()],
                ..Boot::default()
            },
        );
    }
    let call = cluster.call_on("n1");
    assert_eq!(cluster.holder("f1"), Some(1));
    cluster.evict(1);
    assert_eq!(
        (cluster.holder("f1"), cluster.home_of(call)),
        (Some(3), cluster.home("n3").0)
    );
    cluster.evict(3);
    assert_eq!(
        (cluster.holder("f1"), cluster.home_of(call)),
        (Some(2), cluster.home("n2").0)
    );
}

#[test]
fn an_eviction_of_another_incarnation_or_term_is_stale() {
    let mut cluster = TestCluster::new(3);
    let before = cluster.streams[&1].0;
    let evict = |incarnation, term| Command::Evict {
        node: NodeId(1),
        incarnation,
        term,
    };
    cluster.boot(1, &[]);
    let now = cluster.streams[&1].0;
    assert_eq!(
        cluster.propose(2, evict(before, 0)),
        Outcome::Refused(Refused::Stale)
    );
    cluster.state.enter_term(5);
    assert_eq!(
        cluster.propose(2, evict(now, 4)),
        Outcome::Refused(Refused::Stale)
    );
    assert_eq!(cluster.holder("n1"), Some(1));
    assert!(cluster.deltas.is_empty());
    assert_eq!(cluster.propose(2, evict(now, 5)), Outcome::Done);
    // Once is enough.
    assert_eq!(
        cluster.propose(3, evict(now, 5)),
        Outcome::Refused(Refused::Stale)
    );
}

#[test]
fn an_evicted_node_that_lives_returns_to_its_own_address_in_a_new_epoch() {
    let mut cluster = TestCluster::with_homes(2, &floats(1));
    let call = cluster.call_on("n1");
    let (_, _, epoch) = cluster.home("n1");
    cluster.evict(1);
    assert!(!cluster.state.is_alive(NodeId(1), cluster.streams[&1].0));
    assert_eq!(cluster.propose(1, Command::Return), Outcome::Done);
    assert!(cluster.state.is_alive(NodeId(1), cluster.streams[&1].0));
    assert_eq!(
        cluster.home("n1"),
        (cluster.home("n1").0, Some(1), epoch + 2)
    );
    // Calls that were adopted stay where they are, and so does a home that moved, while it carries one.
    assert_eq!(
        (cluster.home_of(call), cluster.holder("f1")),
        (cluster.home("n2").0, Some(2))
    );
    assert_eq!(cluster.propose(1, Command::Return), Outcome::Done);
    assert_eq!(cluster.home("n1").2, epoch + 2);
}

#[test]
fn a_home_with_calls_comes_back_only_to_a_node_that_has_been_up_for_a_while() {
    let mut cluster = TestCluster::with_homes(2, &floats(4));
    cluster.yields();
    for n in 1..=4 {
        cluster.call_on(&format!("f{n}"));
    }
    cluster.evict(1);
    assert_eq!(cluster.shares(&[1, 2]), [0, 4]);
    cluster.time += 60_000;
    cluster.boot(1, &floats(4));
    cluster.time += 29_999;
    assert_eq!(cluster.yields(), 0);
    cluster.time += 1;
    // One at a time.
    assert_eq!((cluster.yields(), cluster.shares(&[1, 2])), (1, vec![1, 3]));
    cluster.time += 4_999;
    assert_eq!(cluster.yields(), 0);
    cluster.time += 1;
    assert_eq!((cluster.yields(), cluster.shares(&[1, 2])), (1, vec![2, 2]));
    cluster.time += 600_000;
    assert_eq!(cluster.yields(), 0);
}

#[test]
fn a_drained_node_gives_its_homes_away_and_takes_none_until_resumed() {
    let mut cluster = TestCluster::with_homes(3, &floats(3));
    cluster.yields();
    assert_eq!(cluster.shares(&[1, 2, 3]), [1, 1, 1]);
    let home = (1..=3)
        .map(|n| format!("f{n}"))
        .find(|home| cluster.holder(home) == Some(1))
        .unwrap();
    let floats_call = cluster.call_on(&home);
    let fixed_call = cluster.call_on("n1");
    let drain = Command::Drain {
        node: NodeId(1),
        until: DrainedUntil::Resume,
    };
    assert_eq!(cluster.propose(2, drain), Outcome::Done);
    // Nothing moves until the node has stopped sending and proposes `Yield`.
    assert_eq!(cluster.holder(&home), Some(1));
    assert_eq!(cluster.yields(), 2);
    assert_eq!((cluster.holder("n1"), cluster.shares(&[1])[0]), (None, 0));
    assert_eq!(cluster.home_of(floats_call), cluster.home(&home).0);
    assert_ne!(cluster.home_of(fixed_call), cluster.home("n1").0);
    // An operator's drain survives a restart.
    cluster.boot(1, &floats(3));
    cluster.evict(2);
    assert_eq!(cluster.shares(&[1, 3]), [0, 3]);
    assert_eq!(
        cluster.propose(3, Command::Resume(NodeId(1))),
        Outcome::Done
    );
    assert_eq!(cluster.holder("n1"), Some(1));
    cluster.yields();
    assert_eq!(cluster.shares(&[1, 3]), [1, 2]);
    // A node that drains to end its process is as good as new after its boot.
    let drain = Command::Drain {
        node: NodeId(3),
        until: DrainedUntil::Boot,
    };
    assert_eq!(cluster.propose(3, drain), Outcome::Done);
    cluster.yields();
    assert_eq!(cluster.shares(&[1, 3]), [3, 0]);
    cluster.boot(3, &floats(3));
    cluster.yields();
    assert_eq!(cluster.shares(&[1, 3]), [2, 1]);
}

#[test]
fn a_drained_node_is_better_than_none_and_the_last_one_is_not_drained() {
    let mut cluster = TestCluster::with_homes(2, &floats(1));
    let drain = |node| Command::Drain {
        node: NodeId(node),
        until: DrainedUntil::Resume,
    };
    assert_eq!(cluster.propose(1, drain(2)), Outcome::Done);
    assert_eq!(
        cluster.propose(1, drain(1)),
        Outcome::Refused(Refused::LastNode(NodeId(1)))
    );
    assert_eq!(
        cluster.propose(1, drain(9)),
        Outcome::Refused(Refused::UnknownNode(NodeId(9)))
    );
    let call = cluster.call_on("n1");
    cluster.evict(1);
    assert_eq!(
        (cluster.holder("f1"), cluster.home_of(call)),
        (Some(2), cluster.home("n2").0)
    );
}

#[test]
fn only_the_holder_yields_and_only_if_another_node_can_take_the_home() {
    let mut cluster = TestCluster::with_homes(2, &[floating("f1", &[1]), floating("f2", &[])]);
    let give = |cluster: &mut TestCluster, node, home: &str, later| {
        let (home, _, epoch) = cluster.home(home);
        cluster.propose(
            node,
            Command::Yield {
                home,
                epoch: Epoch(epoch + later),
            },
        )
    };
    let home = cluster.home("f1").0;
    assert_eq!(
        give(&mut cluster, 1, "f1", 0),
        Outcome::Refused(Refused::NoTaker(home))
    );
    assert_eq!(
        give(&mut cluster, 2, "f2", 0),
        Outcome::Refused(Refused::Stale)
    );
    assert_eq!(
        give(&mut cluster, 1, "f2", 1),
        Outcome::Refused(Refused::Stale)
    );
    assert_eq!(give(&mut cluster, 1, "f2", 0), Outcome::Done);
    assert_eq!(cluster.holder("f2"), Some(2));
}

#[test]
fn a_node_that_was_resumed_while_it_gave_up_its_own_address_gets_it_back() {
    for (version, holder) in [(3, Some(1)), (2, None)] {
        let mut cluster = TestCluster::new(3);
        assert_eq!(
            cluster.propose(1, Command::RaiseVersion(version)),
            Outcome::Done
        );
        let (home, _, epoch) = cluster.home("n1");
        let node = NodeId(1);
        cluster.propose(
            2,
            Command::Drain {
                node,
                until: DrainedUntil::Resume,
            },
        );
        assert_eq!(
            cluster.state.next_yield(node, ClusterTime(cluster.time)),
            Some(home)
        );
        // It stops sending for the home, and is resumed before it proposes `Yield`.
        assert_eq!(cluster.propose(2, Command::Resume(node)), Outcome::Done);
        assert_eq!(
            cluster.propose(
                1,
                Command::Yield {
                    home,
                    epoch: Epoch(epoch)
                }
            ),
            Outcome::Done
        );
        assert_eq!(
            (cluster.holder("n1"), cluster.state.has_lost_own_home(node)),
            (None, version == 3)
        );
        assert_eq!(cluster.propose(1, Command::Return), Outcome::Done);
        assert_eq!(
            (cluster.holder("n1"), cluster.state.has_lost_own_home(node)),
            (holder, false),
            "version {version}"
        );
    }
}

#[test]
fn a_drained_node_does_not_get_its_own_address_back_by_asking() {
    let mut cluster = TestCluster::new(3);
    assert_eq!(cluster.propose(1, Command::RaiseVersion(3)), Outcome::Done);
    cluster.propose(
        2,
        Command::Drain {
            node: NodeId(1),
            until: DrainedUntil::Resume,
        },
    );
    cluster.yields();
    assert_eq!(cluster.propose(1, Command::Return), Outcome::Done);
    assert_eq!(
        (
            cluster.holder("n1"),
            cluster.state.has_lost_own_home(NodeId(1))
        ),
        (None, false)
    );
}

#[test]
fn a_process_that_leaves_hands_everything_over_at_once() {
    let mut cluster = TestCluster::with_homes(2, &floats(1));
    let call = cluster.call_on("f1");
    assert_eq!(cluster.propose(1, Command::Leave), Outcome::Done);
    assert_eq!(
        (cluster.holder("f1"), cluster.holder("n1")),
        (Some(2), None)
    );
    assert_eq!(cluster.home_of(call), cluster.home("f1").0);
}

#[test]
fn a_removed_node_leaves_nothing_behind() {
    let mut cluster = TestCluster::with_homes(3, &[floating("f1", &[])]);
    let remove = |node| Command::Remove(NodeId(node));
    assert_eq!(
        cluster.propose(2, remove(1)),
        Outcome::Refused(Refused::HoldsHomes(NodeId(1)))
    );
    let call = cluster.call_on("n1");
    cluster.propose(1, Command::CdrsDurable(0));
    cluster.evict(1);
    assert_eq!(cluster.propose(2, remove(1)), Outcome::Done);
    assert!(
        cluster.state.node(NodeId(1)).is_none() && cluster.state.home_named(&name("n1")).is_none()
    );
    assert!(cluster.state.call(call).is_some());
    assert_eq!(
        cluster.propose(2, remove(1)),
        Outcome::Refused(Refused::UnknownNode(NodeId(1)))
    );
    // Its late batches are fenced.
    let batch = Batch {
        node: NodeId(1),
        incarnation: cluster.streams[&1].0,
        seq: cluster.streams[&1].1 + 1,
        shard: 0,
        encoding: cluster::Encoding::Numbered,
        commands: vec![Command::Return],
    };
    let stamped = Stamped {
        time: ClusterTime(cluster.time),
        batch,
    };
    assert_eq!(
        cluster.state.apply(&stamped, &mut Vec::new()),
        Verdict::Fenced
    );
}

#[test]
fn a_cdr_is_kept_until_two_members_have_it_and_a_removed_one_does_not_count() {
    let mut cluster = TestCluster::new(3);
    let call = cluster.call_on("n1");
    let (home, _, epoch) = cluster.home("n1");
    cluster.propose(
        1,
        Command::Call {
            call,
            home,
            epoch: Epoch(epoch),
            command: end(200, 0),
        },
    );
    let kept = |cluster: &TestCluster| cluster.state.cdrs().len();
    cluster.propose(3, Command::CdrsDurable(1));
    assert_eq!(kept(&cluster), 1);
    cluster.evict(3);
    cluster.propose(1, Command::Remove(NodeId(3)));
    cluster.propose(2, Command::CdrsDurable(1));
    // The disk of the removed node is gone: one copy is not two.
    assert_eq!(kept(&cluster), 1);
    cluster.evict(2);
    cluster.propose(1, Command::Remove(NodeId(2)));
    assert_eq!(kept(&cluster), 1);
    // Alone, one is enough.
    cluster.propose(1, Command::CdrsDurable(1));
    assert_eq!(kept(&cluster), 0);
}

#[test]
fn a_floating_home_that_no_file_names_is_forgotten_when_its_calls_have_gone_elsewhere() {
    let mut cluster = TestCluster::with_homes(2, &floats(1));
    let call = cluster.call_on("f1");
    cluster.boot(1, &[]);
    assert_eq!(cluster.holder("f1"), Some(2));
    let number = cluster.home("f1").0;
    cluster.boot(2, &[]);
    assert!(cluster.state.home_named(&name("f1")).is_none());
    let home = cluster.state.home(cluster.home_of(call)).unwrap();
    assert!(home.floating().is_none() && home.holder.is_some());
    // Should it come again, it is another one: old epochs can't be mistaken for its.
    cluster.boot(1, &floats(1));
    assert_ne!(cluster.home("f1").0, number);
}

#[test]
fn two_nodes_of_one_name_have_a_home_each() {
    let mut cluster = TestCluster::new(1);
    let boot = Boot {
        nonce: 77,
        homes: vec![name("n1")],
        ..Boot::default()
    };
    let booted = cluster.boot_as(2, boot);
    assert_eq!(booted.homes.len(), 1);
    assert_ne!(booted.homes[0].home, cluster.home("n1").0);
    assert_eq!(cluster.holder("n1"), Some(1));
}

#[test]
fn the_version_rises_when_every_member_supports_it_and_no_older_program_boots_then() {
    let mut cluster = TestCluster::new(1);
    let boot = |nonce, supports| Boot {
        nonce,
        supports,
        homes: vec![name("x")],
        ..Boot::default()
    };
    cluster.boot_as(2, boot(50, 0));
    let refused = |from, to, supported| {
        Outcome::Refused(Refused::Version {
            from,
            to,
            supported,
        })
    };
    assert_eq!(
        (
            cluster.state.apply_version(),
            cluster.state.version_to_raise()
        ),
        (0, None)
    );
    assert_eq!(
        cluster.propose(1, Command::RaiseVersion(1)),
        refused(0, 1, 0)
    );
    let digest = cluster.state.digest();
    cluster.boot_as(2, boot(51, 1));
    assert_eq!(cluster.state.version_to_raise(), Some(1));
    assert_eq!(cluster.propose(1, Command::RaiseVersion(1)), Outcome::Done);
    assert_eq!(
        (
            cluster.state.apply_version(),
            cluster.state.version_to_raise()
        ),
        (1, None)
    );
    assert_ne!(cluster.state.digest(), digest);
    assert_eq!(
        cluster.propose(1, Command::RaiseVersion(1)),
        refused(1, 1, 1)
    );
    // Back goes nothing.
    cluster.streams.insert(2, (Incarnation(0), 0));
    let outcome = cluster.put(2, 0, Command::Boot(boot(52, 0)));
    let node = NodeId(2);
    let needed = 1;
    let supported = 0;
    assert_eq!(
        outcome,
        Outcome::Refused(Refused::TooOld {
            node,
            needed,
            supported
        })
    );
    let bytes: Vec<u8> = cluster
        .state
        .clone()
        .into_snapshot(Vec::new())
        .flatten()
        .collect();
    assert_eq!(State::from_snapshot(&bytes).unwrap().1.apply_version(), 1);
}

#[test]
fn a_removed_node_cannot_boot_again() {
    let mut cluster = TestCluster::new(1);
    let boot = |nonce| Boot {
        nonce,
        supports: 13,
        homes: vec![name("x")],
        ..Boot::default()
    };
    for node in 1..=2 {
        cluster.boot_as(node, boot(50 + node));
    }
    assert_eq!(cluster.propose(1, Command::RaiseVersion(13)), Outcome::Done);
    cluster.evict(2);
    assert_eq!(
        cluster.propose(1, Command::Remove(NodeId(2))),
        Outcome::Done
    );
    cluster.streams.insert(2, (Incarnation(0), 0));
    let refused = Outcome::Refused(Refused::Removed(NodeId(2)));
    assert_eq!(cluster.put(2, 0, Command::Boot(boot(53))), refused);
    assert!(cluster.state.node(NodeId(2)).is_none());
    assert_eq!(cluster.state.removed(), [NodeId(2)].into());
}

#[test]
#[should_panic(expected = "the cluster is at version 99: this node's program is too old")]
fn a_program_that_does_not_know_the_version_stops_rather_than_guess() {
    let mut cluster = TestCluster::new(1);
    let boot = Boot {
        nonce: 50,
        supports: 99,
        homes: vec![name("n1")],
        ..Boot::default()
    };
    cluster.boot_as(1, boot);
    cluster.propose(1, Command::RaiseVersion(99));
}

#[derive(Clone, Debug)]
enum Step {
    Boot(u64, u8),
    Evict(u64),
    Return(u64),
    Leave(u64),
    Drain(u64, bool),
    Resume(u64),
    Remove(u64),
    Call(u8),
    End(u8),
    Yields,
    Wait(u32),
}

fn step() -> impl Strategy<Value = Step> {
    let node = 1..=4u64;
    prop_oneof![
        2 => (node.clone(), 0..16u8).prop_map(|(node, homes)| Step::Boot(node, homes)),
        3 => node.clone().prop_map(Step::Evict),
        2 => node.clone().prop_map(Step::Return),
        1 => node.clone().prop_map(Step::Leave),
        2 => (node.clone(), any::<bool>()).prop_map(|(node, boot)| Step::Drain(node, boot)),
        2 => node.clone().prop_map(Step::Resume),
        1 => node.prop_map(Step::Remove),
        8 => any::<u8>().prop_map(Step::Call),
        3 => any::<u8>().prop_map(Step::End),
        4 => Just(Step::Yields),
        3 => (0..40_000u32).prop_map(Step::Wait),
    ]
}

/// Checks the invariants that must hold after every step.
fn check(cluster: &TestCluster, live: &BTreeSet<CallId>) -> Result<(), TestCaseError> {
    let calls: BTreeSet<CallId> = cluster.state.calls().map(|record| record.id).collect();
    prop_assert_eq!(&calls, live);
    let alive: Vec<NodeId> = cluster
        .state
        .nodes()
        .filter(|(_, member)| member.alive)
        .map(|(id, _)| id)
        .collect();
    let can_adopt = alive
        .iter()
        .any(|node| !cluster.state.held(*node).is_empty());
    for record in cluster.state.calls() {
        let home = cluster.state.home(record.home);
        prop_assert!(home.is_some());
        // Every call has a holder as long as any node can adopt it.
        prop_assert!(home.is_some_and(|home| home.holder.is_some()) || !can_adopt);
    }
    for (_, home) in cluster.state.homes() {
        let Some(spec) = home.floating() else {
            continue;
        };
        let able = |node: &&NodeId| {
            let allowed = spec.nodes.is_empty() || spec.nodes.contains(node);
            allowed
                && cluster
                    .state
                    .node(**node)
                    .is_some_and(|member| member.floating.contains(&spec.name))
        };
        // A home has no holder only if no live node could hold it.
        prop_assert!(home.holder.is_some() || !alive.iter().any(|node| able(&node)));
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, failure_persistence: None, ..ProptestConfig::default() })]

    /// No sequence of events loses a call, lowers an epoch, or leaves a home unheld that a node could hold.
    #[test]
    fn homes_and_calls_are_never_lost(steps in proptest::collection::vec(step(), 1..60)) {
        let all = [floating("f1", &[]), floating("f2", &[1, 2]), floating("f3", &[2, 3]), floating("f4", &[])];
        let mut cluster = TestCluster::with_homes(3, &all);
        let mut live = BTreeSet::new();
let mut epochs = BTreeMap::new();
        for step in steps {
            let member = |cluster: &TestCluster, node| cluster.state.node(NodeId(node)).is_some();
            match step {
                Step::Boot(node, homes) => {
                    let homes = all.iter().enumerate().filter(|(n, _)| homes >> n & 1 == 1);
                    let homes: Vec<_> = homes.map(|(_, home)| home.clone()).collect();
                    cluster.boot(node, &homes);
                }
                Step::Evict(node) if cluster.state.nodes().any(|(id, other)| other.alive && id.0 != node) && member(&cluster, node) => { cluster.evict(node); }
                Step::Return(node) if member(&cluster, node) => { cluster.propose(node, Command::Return); }
                Step::Leave(node) if member(&cluster, node) => { cluster.propose(node, Command::Leave); }
                Step::Drain(node, boot) if member(&cluster, node) => {
                    let until = if boot { DrainedUntil::Boot } else { DrainedUntil::Resume };
                    cluster.propose(node, Command::Drain { node: NodeId(node), until });
                }
                Step::Resume(node) if member(&cluster, node) => { cluster.propose(node, Command::Resume(NodeId(node))); }
                Step::Remove(node) if member(&cluster, node) => { cluster.propose(node, Command::Remove(NodeId(node))); }
                Step::Call(which) => {
                    let held: Vec<_> = cluster.state.homes().filter(|(_, home)| home.holder.is_some())
                        .map(|(_, home)| home.name.to_string()).collect();
                    if let Some(home) = held.get(usize::from(which) % held.len().max(1)) {
                        live.insert(cluster.call_on(home));
                    }
                }
                Step::End(which) => {
                    let call = live.iter().copied().nth(usize::from(which) % live.len().max(1));
                    let place = call.and_then(|call| Some((call, cluster.state.call(call)?.home)));
                    if let Some((call, home)) = place
                        && let Some(state) = cluster.state.home(home).cloned()
                        && let Some(holder) = state.holder
                    {
                        let command = Command::Call { call, home, epoch: state.epoch, command: end(200, 0) };
                        prop_assert_eq!(cluster.propose(holder.0, command), Outcome::Call(Call::Done));
                        live.remove(&call);
                    }
                }
                Step::Yields => { cluster.yields(); }
                Step::Wait(ms) => cluster.time += u64::from(ms),
                _ => {}
            }
            check(&cluster, &live)?;
            for (id, home) in cluster.state.homes() {
                let before = epochs.insert(id, (home.epoch, home.holder));
                let Some((epoch, holder)) = before else { continue };
                prop_assert!(epoch <= home.epoch && (holder == home.holder || epoch < home.epoch));
            }
        }
        // A snapshot is all of it.
        let bytes: Vec<u8> = cluster.state.clone().into_snapshot(Vec::new()).flatten().collect();
        let (_, copy) = State::from_snapshot(&bytes).unwrap();
        prop_assert!(copy.is_consistent());
        prop_assert_eq!((copy.digest(), copy.full_digest()), (cluster.state.digest(), cluster.state.full_digest()));
    }
}

/// A node stands still while it copies, and with a hundred thousand calls it would be held dead.
#[test]
fn the_copy_for_a_snapshot_touches_no_call_and_keeps_what_was() {
    let mut cluster = TestCluster::new(1);
    let first = cluster.call_on("n1");
    let holders =
        |cluster: &TestCluster| std::sync::Arc::strong_count(cluster.state.call(first).unwrap());
    let before = holders(&cluster);
    let copy = cluster.state.clone();
    assert_eq!(holders(&cluster), before);
    cluster.call_on("n1");
    assert_eq!((copy.calls().len(), cluster.state.calls().len()), (1, 2));
    assert!(copy.is_consistent());
}

#[test]
fn a_node_that_cannot_take_calls_gives_up_its_floating_homes_until_it_can() {
    let mut cluster = TestCluster::with_homes(3, &floats(6));
    cluster.yields();
    assert_eq!(cluster.propose(1, Command::Exhausted(true)), Outcome::Done);
    cluster.yields();
    assert_eq!(cluster.shares(&[1, 2, 3]), [0, 3, 3]);
    cluster.propose(1, Command::Exhausted(false));
    cluster.yields();
    assert_eq!(cluster.shares(&[1, 2, 3]), [2, 2, 2]);
}

#[test]
fn a_node_that_cannot_take_calls_holds_homes_that_no_other_node_can() {
    let mut cluster = TestCluster::with_homes(2, &floats(2));
    cluster.yields();
    cluster.propose(1, Command::Exhausted(true));
    cluster.yields();
    cluster.evict(2);
    assert_eq!(cluster.shares(&[1, 2]), [2, 0]);
    assert_eq!(cluster.yields(), 0);
}
