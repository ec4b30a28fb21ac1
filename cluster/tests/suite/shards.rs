//! Shards, over links in memory and in virtual time: limits stay exact, and calls outlive nodes, shards and disks.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::Arc;

use cluster::shard::ShardId;
use cluster::{CdrFilter, Command, NodePlacement, Outcome, State, Urgency};
use env::{Disk as _, Purpose};
use futures::future::{join, join_all};
use record::{Admit, CallCommand, CallId, HomeId, LimitedBy, NodeId, Outcome as CallOutcome};
use trunk::{Resource, Scope};

use crate::balances::{tariff, tenant};
use crate::net::peer;
use crate::nodes::Nodes;
use crate::support::{admit, confirm, end, gateway, name, pause, trunk, virtually};

/// `count` nodes in shards of three, with a trunk `t` and gateways `g` and `h`, which `set` may override.
pub async fn sharded(count: u64, set: Vec<Resource>) -> Nodes {
    let nodes = Nodes::found_with(7, count, |config| {
        config.shard_size = 3;
        config.snapshot_every = 256 << 10;
    })
    .await;
    pause(3_000).await;
    for set in [
        vec![trunk("t", |_| ()), gateway("g", None), gateway("h", None)],
        set,
    ] {
        nodes.node(1).put(set).await.unwrap().unwrap();
    }
    nodes
}

pub fn read<R>(nodes: &Nodes, look: impl FnOnce(&State) -> R) -> R {
    nodes
        .all()
        .max_by_key(|cluster| cluster.applied())
        .unwrap()
        .read(look)
}

/// The nodes of each shard.
fn shards(nodes: &Nodes) -> Vec<Vec<u64>> {
    read(nodes, |state| {
        state
            .shards()
            .iter()
            .map(|(_, shard)| shard.replicas.iter().map(|id| id.0).collect())
            .collect()
    })
}

/// The numbers of calls in the main group and in shards.
pub fn kept(nodes: &Nodes) -> (usize, usize) {
    read(nodes, |state| {
        (
            state.calls().len(),
            state.call_counts().all() - state.calls().len(),
        )
    })
}

pub fn pbx() -> Scope {
    Scope::Trunk(name("t"))
}

/// Proposes a command for a node's call of this number, and waits for the outcome.
pub async fn ask(nodes: &Nodes, node: u64, number: u64, command: CallCommand) -> CallOutcome {
    let cluster = nodes.node(node);
    let home = cluster
        .read(|state| state.held(NodeId(node)))
        .remove(0)
        .home;
    ask_at(
        nodes,
        node,
        home,
        CallId::new(cluster.booted().incarnation, number),
        command,
    )
    .await
}

/// The same for any call of a home that the node holds.
pub async fn ask_at(
    nodes: &Nodes,
    node: u64,
    home: HomeId,
    id: CallId,
    command: CallCommand,
) -> CallOutcome {
    let cluster = nodes.node(node);
    let mut looked = nodes.observed(node).outcomes.len();
    let epoch = cluster.read(|state| state.home(home).unwrap().epoch);
    cluster
        .shards()
        .propose(home, epoch, id, command, Urgency::Urgent);
    for _ in 0..5_000 {
        pause(1).await;
        let observed = nodes.observed(node);
        for pair in &observed.outcomes[std::mem::replace(&mut looked, observed.outcomes.len())..] {
            if let (Command::Call { call, .. }, Outcome::Call(replies)) = pair
                && *call == id
            {
                return replies.clone();
            }
        }
    }
    panic!("call {id} gets no outcome on node {node}")
}

async fn call(
    nodes: &Nodes,
    node: u64,
    number: u64,
    change: impl FnOnce(&mut Admit),
) -> CallOutcome {
    let mut admit = admit(number, "t", &["g", "h"]);
    Arc::make_mut(&mut admit.facts).to = "+31201234567".into();
    change(&mut admit);
    ask(nodes, node, number, CallCommand::Admit(admit.into())).await
}

/// Places calls of these numbers, 5 ms apart, at these nodes in turn. Admitted calls are answered.
pub async fn calls(nodes: &Nodes, at: &[u64], numbers: std::ops::Range<u64>) -> Vec<CallOutcome> {
    let first = numbers.start;
    let one = async |(number, node): (u64, &u64)| {
        pause((number - first) * 5).await;
        let replies = call(nodes, *node, number, |_| ()).await;
        if matches!(replies, CallOutcome::Target(_)) {
            assert_eq!(
                ask(nodes, *node, number, confirm(1_800_000_001_000)).await,
                CallOutcome::Done
            );
        }
        replies
    };
    let replies = join_all(numbers.zip(at.iter().cycle()).map(one)).await;
    pause(500).await;
    replies
}

fn count_admitted(replies: &[CallOutcome]) -> usize {
    replies
        .iter()
        .filter(|outcome| **outcome == CallOutcome::Target(0))
        .count()
}

const NINE: [u64; 9] = [1, 2, 3, 4, 5, 6, 7, 8, 9];

#[test]
fn every_kind_of_limit_is_reached_to_the_last_call_and_never_passed() {
    let paid = trunk("t", |trunk| {
        trunk.tenant = Some(name("house"));
        trunk.tariff = Some(name("nl"));
    });
    let limits = [
        (
            vec![trunk("t", |trunk| {
                trunk.settings.limits.concurrent = Some(300)
            })],
            Some(LimitedBy::Concurrent),
        ),
        (
            vec![trunk("t", |trunk| {
                trunk.settings.limits.per_minute = Some(300)
            })],
            Some(LimitedBy::Minute),
        ),
        (
            vec![trunk("t", |trunk| {
                trunk.settings.limits.per_day = Some(300)
            })],
            Some(LimitedBy::Day),
        ),
        // 300 first minutes at ten cents.
        (
            vec![tenant(Some("30")), tariff([60, 60], "0.10", "0"), paid],
            Some(LimitedBy::Credit),
        ),
        // The others go to the next gateway.
        (vec![gateway("g", Some(300))], None),
    ];
    for (set, by) in limits {
        virtually(|| async {
            let nodes = sharded(9, set).await;
            // Two shards keep what they have borrowed, while the third needs all that is left.
            let mut replies = calls(&nodes, &NINE, 0..150).await;
            replies.extend(calls(&nodes, &[9], 150..330).await);
            let is_right = |outcome: &&CallOutcome| match outcome {
                CallOutcome::Limited(limited) => Some(limited.kind) == by,
                other => by.is_none() && **other == CallOutcome::Target(1),
            };
            assert_eq!(
                (
                    count_admitted(&replies),
                    replies.iter().filter(is_right).count()
                ),
                (300, 30),
                "{by:?}"
            );
            assert!(kept(&nodes).1 > 100, "{by:?}: {:?}", kept(&nodes));
            nodes.agree().await;
            assert!(read(&nodes, State::is_consistent));
        });
    }
}

#[test]
fn a_lower_limit_holds_once_acknowledged_and_an_unused_loan_is_returned() {
    virtually(|| async {
        let nodes = sharded(6, Vec::new()).await;
        assert_eq!(count_admitted(&calls(&nodes, &[1, 6], 0..60).await), 60);
        let lower = trunk("t", |trunk| trunk.settings.limits.concurrent = Some(62));
        nodes.node(1).put(vec![lower]).await.unwrap().unwrap();
        assert_eq!(count_admitted(&calls(&nodes, &[6], 60..70).await), 2);
        let lent = || {
            read(&nodes, |state| {
                state.shards().lent(&Scope::Gateway(name("g")))
            })
        };
        assert!(lent() > 0);
        pause(21_000).await;
        assert_eq!(lent(), 0);
    });
}

#[test]
fn a_tenants_limit_is_exact_over_its_trunks_and_their_loans() {
    let house = |concurrent| {
        Resource::Tenant(Box::new(trunk::Tenant {
            name: name("house"),
            concurrent,
            ..Default::default()
        }))
    };
    let owned = |text| trunk(text, |trunk| trunk.tenant = Some(name("house")));
    // The limit is there from the start, or comes while `t` has calls and loans.
    for first_limit in [Some(100), None] {
        virtually(|| async move {
            let nodes = sharded(6, vec![house(first_limit), owned("t"), owned("u")]).await;
            assert_eq!(count_admitted(&calls(&nodes, &[1, 6], 0..60).await), 60);
            assert!(kept(&nodes).1 > 0);
            assert!(read(&nodes, |state| state.shards().lent(&pbx())) > 0);
            nodes
                .node(1)
                .put(vec![house(Some(100))])
                .await
                .unwrap()
                .unwrap();
            assert!(read(&nodes, |state| state.shards().lent(&pbx())) <= 40);
            let mut replies = Vec::new();
            for number in 60..105 {
                let command = CallCommand::Admit(admit(number, "u", &["g"]).into());
                replies.push(ask(&nodes, 6, number, command).await);
            }
            assert_eq!(count_admitted(&replies), 40);
            assert_eq!(count_admitted(&calls(&nodes, &[1, 6], 105..110).await), 0);
            nodes.agree().await;
            let snapshot: Vec<u8> = read(&nodes, State::clone)
                .into_snapshot(Vec::new())
                .flatten()
                .collect();
            let restored = State::from_snapshot(&snapshot).unwrap().1;
            assert_eq!(restored.tenant_channels(&name("house")), Some(100));
            assert!(read(&nodes, State::is_consistent));
        });
    }
}

#[test]
fn a_loan_lasts_for_seconds() {
    // 200 calls a second are 20 or 21 per event batch. A quota is refilled when half of it is left.
    let tokens = 16 * 20..=32 * 21;
    virtually(|| async move {
        let nodes = Nodes::found_with(7, 6, |config| config.shard_size = 3).await;
        pause(3_000).await;
        nodes
            .node(1)
            .put(vec![trunk("t", |_| ()), gateway("g", None)])
            .await
            .unwrap()
            .unwrap();
        calls(&nodes, &[4, 5, 6], 0..300).await;
        let lent = read(&nodes, |state| state.shards().lent(&pbx()));
        assert!(tokens.contains(&lent), "{lent}");
    });
}

#[test]
fn calls_that_find_no_token_enlarge_the_loan_while_its_shard_responds() {
    // The first of a hundred calls at once makes a loan of 32, and each of the others adds 4.
    let tokens = 32 + 99 * 4;
    virtually(|| async move {
        let nodes = Nodes::found_with(7, 6, |config| config.shard_size = 3).await;
        pause(3_000).await;
        nodes
            .node(1)
            .put(vec![trunk("t", |_| ()), gateway("g", None)])
            .await
            .unwrap()
            .unwrap();
        pause(500).await;
        join_all((0..100).map(|number| call(&nodes, 6, number, |_| ()))).await;
        let lent = || read(&nodes, |state| state.shards().lent(&pbx()));
        pause(1_500).await;
        assert_eq!(lent(), tokens);
        // Emergency calls never go to a shard.
        join_all((100..110).map(|number| call(&nodes, 6, number, |admit| admit.emergency = true)))
            .await;
        pause(500).await;
        assert_eq!(lent(), tokens, "nothing of it was spent for over a second");
    });
}

#[test]
fn a_node_whose_shard_log_was_set_back_is_given_it_again() {
    virtually(|| async {
        let mut nodes = sharded(6, Vec::new()).await;
        calls(&nodes, &[4], 0..10).await;
        let before = nodes.up[&5].0.disk.copy();
        calls(&nodes, &[4], 10..20).await;
        nodes.kill(5);
        for file in before
            .list()
            .unwrap()
            .iter()
            .filter(|file| file.name.starts_with("shard-"))
        {
            nodes.disks[&5].set_file(&file.name, before.file(&file.name));
        }
        nodes.start(5).await;
        calls(&nodes, &[4], 20..30).await;
        let kept_by = |id| {
            let mut calls = 0;
            nodes
                .node(id)
                .shards()
                .read(|_, _, state| calls += state.calls().len());
            calls
        };
        assert!(
            kept_by(4) > 10,
            "calls from before and after the crash: {}",
            kept_by(4)
        );
        assert_eq!(kept_by(5), kept_by(4));
    });
}

#[test]
fn a_nonce_counts_once_at_any_node() {
    virtually(|| async {
        let nodes = sharded(6, Vec::new()).await;
        calls(&nodes, &[1, 4], 0..2).await;
        let issue = |drawn, nc| auth::Use {
            issued: read(&nodes, State::time),
            salt: nodes.node(1).shards().salt(drawn, Some(record::NodeId(1))),
            nc,
        };
        let show = async |node, number, proof| {
            call(&nodes, node, number, |admit| admit.proof = Some(proof)).await
        };
        let first = issue(1, 1);
        assert_eq!(show(1, 10, first).await, CallOutcome::Target(0));
        assert_eq!(kept(&nodes).0, 2, "its shard has let it in alone");
        assert_eq!(show(4, 11, first).await, CallOutcome::Replayed);
        assert_eq!(
            show(1, 12, auth::Use { nc: 2, ..first }).await,
            CallOutcome::Target(0)
        );
        assert_eq!(
            show(4, 13, issue(2, 1)).await,
            CallOutcome::Target(0),
            "a balancer has sent it elsewhere"
        );
        // At another shard, and so many milliseconds later at two nodes of its own.
        for ms in 0..30 {
            let proof = issue(100 + ms, 1);
            let shown = [(4, 0), (1, ms), (2, ms)].map(async |(node, late)| {
                pause(late).await;
                show(node, 100 + ms * 10 + node, proof).await
            });
            assert_eq!(count_admitted(&join_all(shown).await), 1, "{ms} ms");
        }
    });
}

#[test]
fn idle_shards_send_no_frames() {
    virtually(|| async {
        let mut frames = Vec::new();
        for size in [0, 3] {
            let nodes = Nodes::found_with(7, 9, |config| config.shard_size = size).await;
            pause(3_000).await;
            let before = nodes.net.sent(Purpose::Raft);
            pause(5_000).await;
            frames.push(nodes.net.sent(Purpose::Raft) - before);
            assert_eq!(shards(&nodes).len(), usize::from(size));
        }
        // A heartbeat a second in each shard would be 60 more, with its answers.
        assert!(frames[1] < frames[0] + 60, "{frames:?}");
    });
}

#[test]
fn shards_follow_zones_and_nodes_that_come_and_go_while_they_have_calls() {
    virtually(|| async {
        let mut nodes = sharded(9, Vec::new()).await;
        assert_eq!(shards(&nodes), [[1, 2, 3], [4, 5, 6], [7, 8, 9]]);
        calls(&nodes, &NINE, 0..90).await;
        let seat = |id: u64| NodePlacement {
            zone: Some(name(&format!("z{}", id.div_ceil(3) % 3))),
            ..NodePlacement::default()
        };
        for id in &NINE {
            nodes.node(*id).set_placement(&seat(*id));
        }
        pause(3_000).await;
        assert_eq!(shards(&nodes), [[1, 4, 7], [2, 5, 8], [3, 6, 9]]);
        assert_eq!(kept(&nodes), (90, 0));
        let files = nodes.up[&1].0.disk.list().unwrap();
        assert!(
            !files.iter().any(|file| file.name.starts_with("shard-1-")),
            "{files:?}"
        );

        calls(&nodes, &NINE, 90..180).await;
        nodes.kill(2);
        pause(13_000).await;
        assert_eq!(
            shards(&nodes),
            [[1, 4, 7], [3, 6, 9], [1, 5, 8]],
            "another of its zone helps out"
        );
        let tenth = nodes.begin(10, |config| {
            config.joins = true;
            config.peers = Vec::new();
        });
        nodes.node(1).join(NodeId(10), peer(10).at).await.unwrap();
        nodes.up.insert(10, tenth.await.unwrap());
        pause(250).await;
        nodes.node(10).set_placement(&seat(10));
        pause(3_000).await;
        assert_eq!(shards(&nodes), [[1, 4, 7], [3, 6, 9], [5, 8, 10]]);
        assert_eq!(read(&nodes, |state| state.usage(&pbx()).concurrent), 180);
    });
}

#[test]
fn calls_of_shards_come_back_from_snapshots_after_a_power_cut() {
    virtually(|| async {
        let mut nodes = sharded(6, Vec::new()).await;
        // So much happens without the third that only a snapshot can bring it up to date.
        nodes.kill(3);
        // An urgent end has an entry of its own, where other commands share those of a beat.
        let short = async |number: u64| {
            pause(number * 3).await;
            call(&nodes, 1 + number % 2, 2_000 + number, |_| ()).await;
            pause(number * 7 % 20).await;
            ask(&nodes, 1 + number % 2, 2_000 + number, end(487, 0)).await;
        };
        join(
            calls(&nodes, &[1, 2], 0..1_300),
            join_all((0..2_400).map(short)),
        )
        .await;
        let before = nodes.net.sent(Purpose::Snapshot);
        nodes.start(3).await;
        pause(1_000).await;
        assert!(nodes.net.sent(Purpose::Snapshot) > before);
        let in_shard = kept(&nodes).1;
        let mut known = 0;
        nodes
            .node(3)
            .shards()
            .read(|_, _, copy| known += copy.calls().len());
        assert!(
            known == in_shard && in_shard > 1_000,
            "{known} of {in_shard}"
        );

        for id in 1..=6 {
            nodes.kill(id);
        }
        nodes.start_all().await;
        pause(2_000).await;
        assert_eq!(kept(&nodes), (1_300, 0));
        assert_eq!(
            read(&nodes, |state| state.call_counts().of_tenants(|_| true)),
            [0, 1_300]
        );
        nodes.agree().await;
    });
}

#[test]
fn a_shard_without_a_majority_holds_up_only_the_calls_of_its_dead() {
    virtually(|| async {
        let mut nodes = sharded(
            9,
            vec![trunk("t", |trunk| {
                trunk.settings.limits.concurrent = Some(300)
            })],
        )
        .await;
        calls(&nodes, &[7, 8, 9], 0..90).await;
        let lent = read(&nodes, |state| state.shards().lent(&pbx())) as usize;
        for id in [8, 9] {
            nodes.kill(id);
        }
        assert_eq!(
            ask(&nodes, 7, 87, end(200, 1_800_000_002_000)).await,
            CallOutcome::Done
        );
        // The amount that it has spent of its quota is unknown.
        assert_eq!(
            count_admitted(&calls(&nodes, &[1, 4, 7], 100..400).await),
            300 - 89 - lent
        );
        nodes.start(8).await;
        pause(2_000).await;
        assert_eq!(
            count_admitted(&calls(&nodes, &[1, 4, 7], 400..500).await),
            lent
        );
        assert_eq!(read(&nodes, |state| state.usage(&pbx()).concurrent), 300);
    });
}

#[test]
fn of_a_shard_that_is_lost_its_last_node_brings_the_calls_and_without_one_they_are_written_off() {
    for (dead, live, written_off) in [(&[8, 9][..], 31, 0), (&[7, 8, 9], 1, 30)] {
        virtually(|| async {
            let mut nodes = sharded(9, Vec::new()).await;
            // The first call is the main group's.
            calls(&nodes, &[7], 0..1).await;
            calls(&nodes, &[7, 8, 9], 1..31).await;
            for id in dead {
                nodes.kill(*id);
            }
            pause(2_000).await;
            for id in dead {
                assert_eq!(
                    nodes
                        .node(1)
                        .proposer()
                        .ask(Command::Remove(NodeId(*id)))
                        .await,
                    Some(Outcome::Done)
                );
            }
            pause(12_000).await;
            assert_eq!(kept(&nodes), (live, 0));
            read(&nodes, |state| {
                assert!(state.shards().get(ShardId(3)).is_none() && state.is_consistent());
                let lost = state.takeovers().iter().map(|entry| entry.calls_lost);
                assert_eq!(lost.sum::<u32>() as usize, written_off);
                assert!(
                    state
                        .calls()
                        .all(|call| state.home(call.home).unwrap().holder.is_some())
                );
                assert_eq!(
                    (
                        state.usage(&pbx()).concurrent as usize,
                        state.shards().lent(&pbx())
                    ),
                    (live, 0)
                );
            });
            let records = nodes.node(1).cdrs(&CdrFilter::default()).unwrap();
            let ids: BTreeSet<_> = records.iter().map(|record| record["id"].as_str()).collect();
            assert_eq!((records.len(), ids.len()), (written_off, written_off));
            assert!(
                records
                    .iter()
                    .all(|record| record["reason"] == "shard 3 was lost with most of its nodes")
            );
        });
    }
}

/// A node that restarts applies its log only up to the last commit that it has written down.
#[test]
fn the_last_node_of_a_shard_brings_the_last_change_of_a_call_though_it_has_restarted() {
    virtually(|| async {
        let mut nodes = sharded(9, Vec::new()).await;
        // The first call is the main group's.
        calls(&nodes, &[7], 0..4).await;
        assert!(matches!(
            call(&nodes, 7, 4, |_| ()).await,
            CallOutcome::Target(_)
        ));
        pause(500).await;
        let id = CallId::new(nodes.node(7).booted().incarnation, 4);
        assert_eq!(
            ask(&nodes, 7, 4, confirm(1_800_000_001_000)).await,
            CallOutcome::Done
        );
        for id in [7, 8, 9] {
            nodes.kill(id);
        }
        nodes.start(7).await;
        pause(2_000).await;
        for id in [8, 9] {
            assert_eq!(
                nodes
                    .node(1)
                    .proposer()
                    .ask(Command::Remove(NodeId(id)))
                    .await,
                Some(Outcome::Done)
            );
        }
        pause(12_000).await;
        let phase = read(&nodes, |state| {
            state.call(id).map(|call| call.phase.clone())
        });
        assert!(
            matches!(phase, Some(record::Phase::Answered { .. })),
            "{phase:?}"
        );
    });
}

#[test]
fn the_setting_comes_and_goes_node_by_node_and_calls_stay() {
    virtually(|| async {
        let mut nodes = Nodes::found(7, 6).await;
        nodes
            .node(1)
            .put(vec![trunk("t", |_| ()), gateway("g", None)])
            .await
            .unwrap()
            .unwrap();
        for (size, first, expected) in [(3, 0, 2), (0, 60, 0)] {
            calls(&nodes, &NINE[..6], first..first + 60).await;
            nodes.shard_size = size;
            for id in 1..=6 {
                nodes.kill(id);
                nodes.start(id).await;
                pause(2_000).await;
            }
            assert_eq!(
                (shards(&nodes).len(), kept(&nodes)),
                (expected, (first as usize + 60, 0))
            );
        }
    });
}

#[test]
fn a_limit_that_too_many_want_is_used_to_99_percent_while_a_borrower_dies() {
    const LIMIT: u32 = 400;
    for count in [9, 15] {
        virtually(|| async move {
            let mut nodes = sharded(
                count,
                vec![trunk("t", |trunk| {
                    trunk.settings.limits.concurrent = Some(LIMIT)
                })],
            )
            .await;
            // The last shard borrows, loses its leader, and has no calls from then on.
            calls(&nodes, &[count], 0..1).await;
            ask(&nodes, count, 0, end(200, 1_800_000_002_000)).await;
            assert!(read(&nodes, |state| state.shards().lent(&pbx())) >= 32);
            nodes.kill(count - 2);
            // 500 calls a second that last 1.6 s want twice the limit. Callers count: from their yes until they hang up.
            let up = Cell::new(0);
            let one = async |number: u64| {
                let node = 1 + number % (count - 3);
                pause(number * 2).await;
                if call(&nodes, node, number, |_| ()).await == CallOutcome::Target(0) {
                    up.set(up.get() + 1);
                    assert!(up.get() <= LIMIT);
                    pause(1_100 + number * 617 % 1_000).await;
                    up.set(up.get() - 1);
                    ask(&nodes, node, number, end(487, 0)).await;
                }
            };
            let look = async |ms: u64| {
                pause(ms).await;
                read(&nodes, |state| state.usage(&pbx()).concurrent)
            };
            let (_, used) = join(
                join_all((1..2_000).map(one)),
                join_all((1_200..4_000).step_by(7).map(look)),
            )
            .await;
            let share = f64::from(used.iter().sum::<u32>()) / f64::from(LIMIT) / used.len() as f64;
            println!("{count} nodes: {share}");
            assert!(share >= 0.99, "{count} nodes: {share}");
            pause(500).await;
            assert_eq!(read(&nodes, |state| state.usage(&pbx()).concurrent), 0);
        });
    }
}

#[test]
fn every_node_knows_the_ports_of_calls_that_wait_for_their_shard() {
    virtually(|| async {
        let mut nodes = sharded(9, Vec::new()).await;
        calls(&nodes, &[9], 0..1).await;
        let ports = record::Ports {
            ingress: vec![20_000].into(),
            egress: vec![20_002].into(),
        };
        call(&nodes, 9, 1, |admit| admit.ports = Some(ports.clone())).await;
        pause(500).await;
        let home = read(&nodes, |state| state.held(NodeId(9))).remove(0).home;
        for id in [8, 9] {
            nodes.kill(id);
        }
        pause(2_000).await;
        assert_eq!(
            nodes.node(1).shards().awaited_ports(home),
            Some(vec![ports])
        );
        nodes.start(8).await;
        pause(2_000).await;
        assert_eq!(nodes.node(1).shards().awaited_ports(home), None);
    });
}

/// 20,014 is the eighth pair from 20,000.
#[test]
fn a_call_with_a_spare_port_is_the_main_groups() {
    virtually(|| async {
        let nodes = sharded(9, Vec::new()).await;
        calls(&nodes, &[9], 0..1).await;
        for (number, egress, in_shards) in [(1, 20_012, 1), (2, 20_014, 1), (3, 20_016, 2)] {
            let ports = record::Ports {
                ingress: vec![30_000].into(),
                egress: vec![egress].into(),
            };
            pause(500).await;
            call(&nodes, 9, number, |admit| admit.ports = Some(ports)).await;
            pause(500).await;
            assert_eq!(
                kept(&nodes),
                (1 + number as usize - in_shards, in_shards),
                "{egress}"
            );
        }
    });
}

#[test]
fn the_writes_of_a_shard_count_among_those_of_its_node() {
    virtually(|| async {
        let nodes = sharded(9, Vec::new()).await;
        calls(&nodes, &[7], 0..1).await;
        let before = nodes.node(7).status().syncs.count;
        // Each waits for a write of the shard's leader. A node without a vote writes the main log with a heartbeat only.
        for number in 1..=20 {
            call(&nodes, 7, number, |_| ()).await;
        }
        pause(20).await;
        assert!(nodes.node(7).status().syncs.count - before >= 20);
    });
}

#[test]
fn a_busy_shard_writes_once_a_beat_on_two_disks_and_on_the_third_when_that_is_needed() {
    virtually(|| async {
        let mut nodes = sharded(9, Vec::new()).await;
        calls(&nodes, &[7, 8, 9], 0..100).await;
        let writes = |nodes: &Nodes| [7, 8, 9].map(|id| (nodes.node(id).status().syncs.count, id));
        let before = writes(&nodes);
        calls(&nodes, &[7, 8, 9], 100..500).await;
        let mut made = writes(&nodes);
        for (now, before) in made.iter_mut().zip(before) {
            now.0 -= before.0;
        }
        made.sort_unstable();
        // Two seconds have 40 beats and 20 tenths; each node writes the main log about 14 times besides.
        let [(seldom, far), (second, one), (most, other)] = made;
        assert!(seldom <= 42 && second >= 50 && most <= 65, "{made:?}");

        nodes.kill(if one == 7 { other } else { one });
        assert_eq!(
            count_admitted(&calls(&nodes, &[7, far], 500..700).await),
            200
        );
        assert!(
            kept(&nodes).1 > 450,
            "the shard has gone on: {:?}",
            kept(&nodes)
        );
    });
}

#[test]
fn a_shards_call_is_reserved_and_pinned_by_its_canonical_number() {
    virtually(|| async {
        let paid = trunk("t", |trunk| {
            trunk.tenant = Some(name("house"));
            trunk.tariff = Some(name("nl"));
        });
        let nodes = sharded(
            9,
            vec![tenant(Some("100")), tariff([60, 60], "0.10", "0"), paid],
        )
        .await;
        let national = |admit: &mut Admit| {
            Arc::make_mut(&mut admit.facts).to = "0201234567".into();
            Arc::make_mut(&mut admit.facts).rating = Some(Box::new(trunk::Rating::Canonical(
                "+31201234567".to_owned(),
            )));
        };
        for number in 0..20 {
            assert_eq!(
                call(&nodes, 9, number, national).await,
                CallOutcome::Target(0)
            );
            ask(&nodes, 9, number, confirm(1_800_000_001_000)).await;
        }
        pause(500).await;
        assert!(kept(&nodes).1 > 0, "{:?}", kept(&nodes));
        assert!(
            read(&nodes, State::live)
                .iter()
                .all(|call| call.numbers()[1] == "0201234567")
        );
        nodes
            .node(1)
            .put(vec![tariff([60, 60], "0.01", "0")])
            .await
            .unwrap()
            .unwrap();
        for number in 0..20 {
            ask(&nodes, 9, number, end(200, 1_800_000_002_000)).await;
        }
        pause(500).await;
        assert_eq!(
            read(&nodes, |state| state
                .balance(&name("house"))
                .unwrap()
                .money
                .to_string()),
            "-2"
        );
    });
}

#[test]
fn a_late_call_in_a_shard_is_not_given_to_the_next_owner_of_the_trunk() {
    virtually(|| async {
        let owned_by = |owner: &str| {
            vec![
                crate::tenant_shares::tenant(owner),
                trunk("t", |trunk| trunk.tenant = Some(name(owner))),
            ]
        };
        let nodes = sharded(6, owned_by("shop")).await;
        let owners = read(&nodes, |state| {
            record::AdmittedOwners::new(Some(&name("shop")), [&name("t")], state.resources())
        });
        nodes.node(1).put(owned_by("buyer")).await.unwrap().unwrap();
        calls(&nodes, &[1], 0..10).await;
        call(&nodes, 1, 10, |admit| {
            admit.plan.tenant = Some(name("shop"));
            Arc::make_mut(&mut admit.facts).owners = Some(owners);
        })
        .await;
        pause(500).await;
        let id = CallId::new(nodes.node(1).booted().incarnation, 10);
        assert!(read(&nodes, |state| state.summary(id).is_some()));
        let owner = read(&nodes, State::owners).of_trunk(id, &name("t"));
        assert_eq!(owner.unwrap().to_string(), "shop@1");
    });
}
