//! The link of a node for SIP and media passes nothing, while that of the cluster works.

use std::time::Duration;

use node::{Aspect, NodeConfig, NodeHandle};
use tests::ladder::{Ladder, node_sip};

use super::{NUMBER, cluster, peers};

fn ready(ladder: &Ladder) -> Vec<u64> {
    (1..=3)
        .filter(|node| ladder.at(*node, NodeHandle::is_ready))
        .collect()
}

/// The aspect of each problem of a node, and whether it stops calls, as node 1 knows them.
fn problems(ladder: &Ladder, node: u64) -> Vec<(Aspect, bool)> {
    let all = ladder.at(1, NodeHandle::problems);
    all[&call::NodeId(node)]
        .iter()
        .map(|problem| (problem.aspect, problem.stops_calls()))
        .collect()
}

#[test]
fn a_home_leaves_a_link_that_passes_nothing() {
    let ladder = cluster(1);
    let [pbx, carrier] = peers(&ladder);
    let caller = pbx.calls(NUMBER);
    let callee = carrier.answers(caller);
    let first = ladder.holder();
    ladder.set_service_link(first, false);
    ladder.wait(Duration::from_secs(4));
    let second = ladder.holder();
    assert_ne!(second, first);
    caller.talks_with(callee);
    ladder.wait(Duration::from_secs(1));
    assert_eq!(
        ready(&ladder),
        Vec::from_iter((1..=3).filter(|node| *node != first))
    );
    assert_eq!(problems(&ladder, first), [(Aspect::Reachability, true)]);
    assert_eq!(problems(&ladder, second), []);

    ladder.set_service_link(first, true);
    ladder.wait(Duration::from_secs(2));
    assert_eq!((ready(&ladder), ladder.holder()), (vec![1, 2, 3], second));
    caller.hangs_up_on(callee);
}

#[test]
fn a_node_whose_link_is_back_takes_a_home_only_if_no_other_can() {
    let ladder = cluster(1);
    let is_held_down = |node| {
        ladder.at(1, |at| {
            at.cluster()
                .read(|state| state.node(call::NodeId(node)).unwrap().exhausted)
        })
    };
    let first = ladder.holder();
    let fail_and_recover = |node| {
        ladder.set_service_link(node, false);
        ladder.wait(Duration::from_secs(5));
        ladder.set_service_link(node, true);
        ladder.wait(Duration::from_secs(2));
    };
    fail_and_recover(first);
    let second = ladder.holder();
    fail_and_recover(second);
    let third = ladder.holder();
    assert!(third != first && third != second && is_held_down(first) && is_held_down(second));
    fail_and_recover(third);
    assert_ne!(ladder.holder(), third);
    ladder.wait(Duration::from_secs(30));
    assert!(!(1..=3).any(is_held_down));
}

#[test]
fn a_home_stays_when_no_node_has_a_working_link() {
    let ladder = cluster(1);
    let holder = ladder.holder();
    for node in 1..=3 {
        ladder.set_service_link(node, false);
    }
    for _ in 0..100 {
        ladder.wait(Duration::from_millis(100));
        assert_eq!((ready(&ladder), ladder.holder()), (vec![1, 2, 3], holder));
    }
    assert_eq!(problems(&ladder, holder), [(Aspect::Reachability, false)]);
}

#[test]
fn the_death_of_other_nodes_is_no_failure_of_a_link() {
    let ladder = cluster(1);
    ladder.kill(2);
    ladder.wait(Duration::from_secs(10));
    assert_eq!(problems(&ladder, 1), []);
    ladder.kill(3);
    for _ in 0..100 {
        ladder.wait(Duration::from_millis(100));
        assert_eq!(problems(&ladder, 1), []);
    }
}

#[test]
fn a_call_at_a_nodes_own_address_leaves_its_dead_link() {
    let ladder = cluster(1);
    let node = ladder.idle_node();
    let [pbx, carrier] = peers(&ladder);
    let pbx = pbx.to((node_sip(node), 5060));
    let caller = pbx.calls(NUMBER);
    let callee = carrier.answers(caller);
    ladder.set_service_link(node, false);
    ladder.wait(Duration::from_secs(3));
    for leg in [caller, callee] {
        leg.receives("INVITE").responds(200).receives("ACK");
    }
    assert_ne!(caller.media().ip(), node_sip(node));
    caller.talks_with(callee);

    ladder.set_service_link(node, true);
    ladder.wait(Duration::from_secs(2));
    carrier.answers(pbx.calls(NUMBER));
}

#[test]
fn a_node_that_starts_with_a_dead_link_reports_it_and_is_given_no_home() {
    let ladder = cluster(1);
    let node = (2..=3).find(|node| *node != ladder.holder()).unwrap();
    ladder.set_service_link(node, false);
    ladder.kill(node);
    ladder.restart(node);
    ladder.wait(Duration::from_secs(8));
    assert_eq!(problems(&ladder, node), [(Aspect::Reachability, false)]);
    ladder.drain(ladder.holder());
    ladder.wait(Duration::from_secs(2));
    assert_ne!(ladder.holder(), node);
}

#[test]
fn a_hold_down_does_not_block_a_drain() {
    let ladder = cluster(1);
    let holder = ladder.holder();
    for node in (1..=3).filter(|node| *node != holder) {
        ladder.set_service_link(node, false);
        ladder.wait(Duration::from_secs(5));
        ladder.set_service_link(node, true);
        ladder.wait(Duration::from_secs(2));
    }
    ladder.drain(holder);
    ladder.wait(Duration::from_secs(2));
    assert_ne!(ladder.holder(), holder);
}

#[test]
fn a_dead_link_stays_dead_when_its_witness_dies() {
    let ladder = cluster(1);
    let dead = ladder.holder();
    ladder.set_service_link(dead, false);
    ladder.wait(Duration::from_secs(5));
    let holder = ladder.holder();
    ladder.kill(6 - dead - holder);
    ladder.wait(Duration::from_secs(60));
    assert!(!ladder.at(dead, NodeHandle::is_ready));
    assert_eq!(ladder.holder(), holder);
}

#[test]
fn a_home_leaves_a_link_that_has_died_while_all_nodes_were_off() {
    let ladder = cluster(1);
    let dead = ladder.holder();
    ladder.set_service_link(dead, false);
    ladder.cut_power(Duration::from_secs(1), 0);
    ladder.wait(Duration::from_secs(4));
    assert_ne!(ladder.holder(), dead);
}

#[test]
fn a_hold_down_does_not_keep_a_call_at_an_own_address_on_a_dead_link() {
    let ladder = Ladder::configured(1, super::RESOURCES, |config| NodeConfig {
        floating: Vec::new(),
        ..config
    });
    for node in [1, 2] {
        ladder.set_service_link(node, false);
        ladder.wait(Duration::from_secs(5));
        ladder.set_service_link(node, true);
        ladder.wait(Duration::from_secs(2));
    }
    let [pbx, carrier] = peers(&ladder);
    let caller = pbx.to((node_sip(3), 5060)).calls(NUMBER);
    carrier.answers(caller);
    ladder.set_service_link(3, false);
    caller.within(5).receives("INVITE");
}
