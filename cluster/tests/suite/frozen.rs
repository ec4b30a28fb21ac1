//! The takeover of a floating home whose answered calls are in a shard.

use std::collections::BTreeSet;

use cluster::{CdrFilter, State};
use env::Purpose;
use futures::future::join_all;
use record::{CallCommand, CallId, HomeId, NodeId, Outcome as CallOutcome};

use crate::nodes::Nodes;
use crate::shards::{ask_at, kept, pbx, read};
use crate::support::{admit, confirm, end, gateway, pause, trunk, virtually};
use crate::test_cluster::floating;

/// More than two batches.
const CALLS: usize = 300;

/// Nine nodes in the shards 1 to 3, 4 to 6 and 7 to 9, and a floating home with answered calls.
struct Failover {
    nodes: Nodes,
    home: HomeId,
    calls: Vec<CallId>,
}

impl Failover {
    async fn new(candidates: &[u64], supports: u32) -> Failover {
        let settings = |config: &mut Nodes| {
            config.shard_size = 3;
            config.supports = supports;
            config.floating = vec![floating("f", candidates)];
        };
        let nodes = Nodes::found_with(7, 9, settings).await;
        pause(3_000).await;
        nodes
            .node(1)
            .put(vec![trunk("t", |_| ()), gateway("g", None)])
            .await
            .unwrap()
            .unwrap();
        let home = read(&nodes, |state| {
            state
                .homes()
                .find(|(_, home)| home.floating().is_some())
                .unwrap()
                .0
        });
        let mut failover = Failover {
            nodes,
            home,
            calls: Vec::new(),
        };
        let nodes = &failover.nodes;
        let holder = failover.holder().unwrap();
        let place = async |number: u64| {
            pause(number * 5).await;
            let id = CallId::new(nodes.node(holder).booted().incarnation, number);
            let admit = CallCommand::Admit(admit(number, "t", &["g"]).into());
            assert_eq!(
                ask_at(nodes, holder, home, id, admit).await,
                CallOutcome::Target(0)
            );
            assert_eq!(
                ask_at(nodes, holder, home, id, confirm(1_800_000_001_000)).await,
                CallOutcome::Done
            );
            id
        };
        failover.calls = join_all((0..CALLS as u64).map(place)).await;
        pause(500).await;
        assert!(kept(&failover.nodes).1 > 200, "{:?}", kept(&failover.nodes));
        failover
    }

    fn holder(&self) -> Option<u64> {
        read(&self.nodes, |state| {
            state.home(self.home)?.holder.map(|node| node.0)
        })
    }

    /// Kills the holder, and returns the next once that can carry the calls.
    async fn fail_over(&mut self) -> u64 {
        self.nodes.kill(self.holder().unwrap());
        for _ in 0..3_000 {
            pause(1).await;
            let mut all = self.nodes.up.iter();
            if let Some((id, _)) =
                all.find(|(_, (_, cluster))| cluster.shards().has_read_frozen_calls(self.home))
            {
                return *id;
            }
        }
        panic!("no node has read the calls")
    }

    /// The calls whose records a node has.
    fn known_to(&self, node: u64) -> BTreeSet<CallId> {
        self.nodes
            .node(node)
            .shards()
            .records(self.home)
            .iter()
            .map(|record| record.id)
            .collect()
    }

    /// Checks that the main group has this many calls, each counted once, and that no shard has any.
    async fn assert_moved(&self, count: usize) {
        assert_eq!(kept(&self.nodes), (count, 0));
        read(&self.nodes, |state| {
            assert_eq!(state.usage(&pbx()).concurrent as usize, count);
            assert!(state.shards().claimed_at(self.home).is_none() && State::is_consistent(state));
        });
        for node in self.nodes.all() {
            node.shards()
                .read(|id, _, state| assert_eq!(state.calls().len(), 0, "shard {id}"));
        }
        self.nodes.agree().await;
    }
}

#[test]
fn the_next_holder_has_all_calls_before_the_main_group_has_any() {
    for (candidates, is_replica) in [([7, 8], true), ([7, 5], false)] {
        virtually(|| async move {
            let mut failover = Failover::new(&candidates, cluster::APPLY_VERSION).await;
            let before = kept(&failover.nodes);
            let frames = failover.nodes.net.sent(Purpose::Snapshot);
            let taker = failover.fail_over().await;
            assert_eq!(
                failover.known_to(taker),
                failover.calls.iter().copied().collect()
            );
            assert_eq!(kept(&failover.nodes), before);
            assert_eq!(
                failover.nodes.net.sent(Purpose::Snapshot) == frames,
                is_replica
            );
            pause(2_000).await;
            failover.assert_moved(CALLS).await;
            read(&failover.nodes, |state| {
                let mut history = state.takeovers().iter();
                let entry = history.rfind(|entry| entry.home == failover.home).unwrap();
                assert_eq!((entry.calls as usize, entry.calls_lost), (CALLS, 0));
            });
        });
    }
}

#[test]
fn a_frozen_call_ends_before_its_turn_to_move_and_leaves_one_record() {
    virtually(|| async {
        let mut failover = Failover::new(&[7, 5], cluster::APPLY_VERSION).await;
        let taker = failover.fail_over().await;
        let last = failover.calls[CALLS - 1];
        let replies = ask_at(
            &failover.nodes,
            taker,
            failover.home,
            last,
            end(200, 1_800_000_061_000),
        )
        .await;
        assert_eq!(
            (replies, kept(&failover.nodes).1 > 256),
            (CallOutcome::Done, true)
        );
        assert!(!failover.known_to(taker).contains(&last));
        pause(2_000).await;
        failover.assert_moved(CALLS - 1).await;
        assert_eq!(
            failover
                .nodes
                .node(1)
                .cdrs(&CdrFilter::default())
                .unwrap()
                .len(),
            1
        );
    });
}

#[test]
fn a_holder_that_dies_halfway_leaves_all_calls_to_the_next_or_to_the_main_group() {
    for candidates in [&[2, 5, 8][..], &[5, 8]] {
        virtually(|| async move {
            let mut failover = Failover::new(candidates, cluster::APPLY_VERSION).await;
            let first = failover.fail_over().await;
            while kept(&failover.nodes).0 < 128 {
                pause(1).await;
            }
            assert!(kept(&failover.nodes).1 > 0);
            if candidates.len() == 3 {
                let second = failover.fail_over().await;
                assert_eq!(
                    (second != first, failover.known_to(second).len()),
                    (true, CALLS)
                );
            } else {
                failover.nodes.kill(first);
            }
            pause(4_000).await;
            failover.assert_moved(CALLS).await;
        });
    }
}

#[test]
fn a_holder_that_reaches_no_replica_gets_the_calls_through_the_main_group() {
    virtually(|| async {
        let mut failover = Failover::new(&[6, 9], cluster::APPLY_VERSION).await;
        let dead = failover.holder().unwrap();
        let taker = 15 - dead;
        assert!(failover.nodes.leader().await <= 3);
        failover.nodes.kill(dead);
        for replica in [dead - 2, dead - 1] {
            failover.nodes.net.separate(taker, replica);
        }
        pause(4_000).await;
        assert!(read(&failover.nodes, |state| state
            .home(failover.home)
            .unwrap()
            .holder
            == Some(NodeId(taker))));
        assert_eq!(failover.known_to(taker).len(), CALLS);
        failover.assert_moved(CALLS).await;
    });
}

/// A node of 80f8b23 can't decode the order that freezes calls.
#[test]
fn before_version_14_the_shard_hands_the_calls_over_at_once() {
    virtually(|| async {
        let mut failover = Failover::new(&[7, 8], 13).await;
        let dead = failover.holder().unwrap();
        failover.nodes.kill(dead);
        while failover.holder() == Some(dead) || kept(&failover.nodes).1 > 0 {
            assert!(
                !failover
                    .nodes
                    .node(15 - dead)
                    .shards()
                    .has_read_frozen_calls(failover.home)
            );
            pause(1).await;
        }
        pause(1_000).await;
        failover.assert_moved(CALLS).await;
    });
}
