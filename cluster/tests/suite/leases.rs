//! Leases and evictions among several nodes: two never send for one home, and sending resumes after a fault.

use std::collections::BTreeMap;

use cluster::Cluster;
use machine::Rng;
use record::{HomeId, Incarnation, NodeId};

use crate::nodes::Nodes;
use crate::support::{pause, virtually};
use crate::test_cluster::floating;

fn counts(seen_by: &Cluster, node: &Cluster) -> bool {
    let id = node.node();
    let life = node.booted().incarnation;
    seen_by.read(|state| state.is_alive(id, life))
}

/// Waits for something; gives how many milliseconds it took.
async fn until(what: impl Fn() -> bool, most_ms: u64) -> u64 {
    for ms in 0..most_ms {
        if what() {
            return ms;
        }
        pause(1).await;
    }
    panic!("not within {most_ms} ms")
}

#[test]
fn every_node_may_send_soon_after_it_has_booted() {
    virtually(|| async {
        let nodes = Nodes::found(80, 3).await;
        for id in 1..=3 {
            until(|| nodes.node(id).may_send(), 100).await;
        }
        // And stays so while nothing happens.
        for _ in 0..1000 {
            pause(1).await;
            assert!((1..=3).all(|id| nodes.node(id).may_send()));
        }
        assert!((1..=3).all(|id| nodes.node(id).lease_status().stalls == 0));
    });
}

#[test]
fn an_isolated_node_is_silent_before_it_is_evicted_and_comes_back() {
    virtually(|| async {
        for lone in 1..=3 {
            let nodes = Nodes::found(80 + lone, 3).await;
            nodes.leader().await;
            pause(200).await;
            let alone = nodes.node(lone);
            let other = nodes.node(lone % 3 + 1);
            assert!(alone.may_send() && counts(other, alone));
            nodes.net.isolate(lone);
            let silent = until(|| !alone.may_send(), 251).await;
            assert!(counts(other, alone));
            // Half a second of silence; a new leader has its own election to wait for first.
            let evicted = silent + until(|| !counts(other, alone), 700).await;
            assert!((450..800).contains(&evicted), "{evicted}");
            assert!(!alone.may_send() && counts(alone, alone));
            let homes = other.read(|state| {
                state
                    .homes()
                    .filter(|(_, home)| home.holder == Some(NodeId(lone)))
                    .count()
            });
            assert_eq!(homes, 0);
            pause(500).await;
            nodes.net.heal();
            until(|| counts(other, alone) && alone.may_send(), 1000).await;
            nodes.agree().await;
        }
    });
}

/// The time from a follower's death to its eviction, given a death notice for the incarnation that `notice` returns.
async fn evicted_after(seed: u64, notice: impl Fn(Incarnation) -> Option<Incarnation>) -> u64 {
    let mut nodes = Nodes::found(seed, 3).await;
    let leader = nodes.leader().await;
    pause(200).await;
    let lone = leader % 3 + 1;
    let life = nodes.node(lone).booted().incarnation;
    nodes.kill(lone);
    let other = nodes.node(leader);
    if let Some(life) = notice(life) {
        // Every node gets the notice; only the leader acts on it.
        for id in (1..=3).filter(|id| *id != lone) {
            nodes.node(id).died(NodeId(lone), life);
        }
    }
    until(
        || !other.read(|state| state.is_alive(NodeId(lone), life)),
        1500,
    )
    .await
}

#[test]
fn a_death_notice_permits_eviction_at_once_and_otherwise_only_a_timeout_does() {
    virtually(|| async {
        let notified = evicted_after(310, Some).await;
        assert!(notified < 40, "{notified}");
        let untold = evicted_after(310, |_| None).await;
        assert!((400..800).contains(&untold), "{untold}");
        // A replayed notice for an earlier incarnation does not affect this one.
        let replayed = evicted_after(310, |life| Some(Incarnation(life.0 - 1))).await;
        assert!((400..800).contains(&replayed), "{replayed}");
    });
}

#[test]
fn followers_notified_of_their_leaders_death_elect_and_evict_without_waiting() {
    virtually(|| async {
        let mut took = Vec::new();
        for (seed, is_notified) in [(311, true), (312, true), (313, true), (311, false)] {
            let mut nodes = Nodes::found(seed, 3).await;
            let dead = nodes.leader().await;
            pause(200).await;
            let life = nodes.node(dead).booted().incarnation;
            nodes.kill(dead);
            let others = [dead % 3 + 1, (dead + 1) % 3 + 1];
            if is_notified {
                for id in &others {
                    nodes.node(*id).died(NodeId(dead), life);
                }
            }
            let first = nodes.node(others[0]);
            took.push(
                until(
                    || !first.read(|state| state.is_alive(NodeId(dead), life)),
                    1500,
                )
                .await,
            );
        }
        let [notified @ .., untold] = took.as_slice() else {
            panic!("four rounds")
        };
        assert!(notified.iter().all(|ms| *ms < 120), "{notified:?}");
        assert!(*untold > 400, "{untold}");
    });
}

#[test]
fn when_the_leader_dies_the_others_lose_their_leases_only_briefly() {
    virtually(|| async {
        let mut blinks = Vec::new();
        for seed in 90..98 {
            let mut nodes = Nodes::found(seed, 3).await;
            let dead = nodes.leader().await;
            pause(200).await;
            let life: Incarnation = nodes.node(dead).booted().incarnation;
            nodes.kill(dead);
            let a = nodes.node(dead % 3 + 1).clone();
            let b = nodes.node((dead + 1) % 3 + 1).clone();
            let mut blink = 0;
            let mut evicted = None;
            for ms in 0..1500 {
                blink += u64::from(!a.may_send()) + u64::from(!b.may_send());
                if evicted.is_none() && !a.read(|state| state.is_alive(NodeId(dead), life)) {
                    evicted = Some(ms);
                }
                pause(1).await;
            }
            assert!(
                evicted.is_some_and(|ms| (450..700).contains(&ms)),
                "{evicted:?}"
            );
            blinks.push(blink);
        }
        assert!(blinks.iter().all(|ms| *ms < 100), "{blinks:?}");
    });
}

/// Advances time and checks that no two nodes may send for one home. Counts each sender's ticks in `voices`.
async fn listen(nodes: &Nodes, ms: u64, voices: &mut BTreeMap<HomeId, BTreeMap<NodeId, u64>>) {
    for _ in 0..ms {
        let mut senders = BTreeMap::new();
        for cluster in nodes.all().filter(|cluster| cluster.may_send()) {
            let id = cluster.node();
            for held in cluster.read(|state| state.held(id)) {
                assert_eq!(
                    senders.insert(held.home, id),
                    None,
                    "two nodes send for {:?}",
                    held.home
                );
                *voices.entry(held.home).or_default().entry(id).or_default() += 1;
            }
        }
        pause(1).await;
    }
}

#[test]
fn two_nodes_never_send_for_one_home_in_crashes_or_partitions() {
    virtually(|| async {
        let mut nodes = Nodes::found(140, 3).await;
        nodes.floating = (1..=3).map(|n| floating(&format!("f{n}"), &[])).collect();
        for id in 1..=3 {
            nodes.kill(id);
        }
        nodes.start_all().await;
        let mut rng = Rng::from_u64(141);
        let mut voices = BTreeMap::new();
        for _ in 0..20 {
            let id = rng.below(3) + 1;
            match rng.below(3) {
                0 => {
                    nodes.kill(id);
                    listen(&nodes, rng.below(1500), &mut voices).await;
                    nodes.start(id).await;
                }
                1 => {
                    nodes.net.isolate(id);
                    listen(&nodes, rng.below(2000), &mut voices).await;
                    nodes.net.heal();
                }
                _ => {
                    // It can send but not receive.
                    nodes.net.drop_incoming(id);
                    listen(&nodes, rng.below(2000), &mut voices).await;
                    nodes.net.heal();
                }
            }
            listen(&nodes, rng.below(800), &mut voices).await;
        }
        listen(&nodes, 1500, &mut voices).await;
        nodes.agree().await;
        // Floating homes did move, and all have a holder in the end.
        assert!(voices.values().any(|by| by.len() > 1), "{voices:?}");
        let orphans = nodes.node(1).read(|state| {
            state
                .homes()
                .filter(|(_, home)| home.holder.is_none())
                .count()
        });
        assert_eq!(orphans, 0);
    });
}
