//! When retention deletes a CDR, its telephone numbers leave the logs and snapshots too.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use cluster::{CdrFilter, Health, Retention};
use env::Disk as _;
use machine::WallTime;
use record::{CallCommand, Outcome};

use crate::nodes::{Nodes, has, put};
use crate::shards::ask;
use crate::support::{admit, confirm, end, gateway, pause, trunk, virtually};

/// 2027-01-15T08:00:00Z, when the nodes' clocks start.
const START: i64 = 1_800_000_000_000;
/// No test fills half of it, so only a compaction allocates another.
const SEGMENT_LEN: u64 = 1 << 20;
const OLD_NUMBER: &str = "+31205550177";
const NEW_NUMBER: &str = "+31205550188";

async fn found(seed: u64, count: u64, shard_size: u8) -> Nodes {
    let nodes = Nodes::found_with(seed, count, |nodes| {
        nodes.shard_size = shard_size;
        nodes.segment_len = SEGMENT_LEN;
    })
    .await;
    pause(3_000).await;
    let set = vec![trunk("t", |_| ()), gateway("g", None)];
    nodes.node(1).put(set).await.unwrap().unwrap();
    nodes
}

/// Calls at node 1 that have ended at this time. The first may come before its shard has a grant.
async fn calls(nodes: &Nodes, numbers: Range<u64>, to: &str, ended_at: i64) {
    for number in numbers {
        let mut admit = admit(number, "t", &["g"]);
        Arc::make_mut(&mut admit.facts).to = to.into();
        admit.started_at = WallTime(ended_at - 2_000);
        let admitted = ask(nodes, 1, number, CallCommand::Admit(admit.into())).await;
        assert_eq!(admitted, Outcome::Target(0));
        ask(nodes, 1, number, confirm(ended_at - 1_000)).await;
        ask(nodes, 1, number, end(200, ended_at)).await;
        pause(200).await;
    }
    pause(3_000).await;
}

/// Runs retention on all nodes, until node 1 has no CDR or nothing more is due.
async fn delete_older_than(nodes: &Nodes, days: u64) {
    for _ in 0..6 {
        pause(300).await;
        for cluster in nodes.all() {
            cluster.maintain_cdrs(Retention {
                age: Some(Duration::from_secs(days * 86_400)),
                bytes: None,
            });
        }
        if nodes
            .node(1)
            .cdrs(&CdrFilter::default())
            .unwrap()
            .is_empty()
        {
            return;
        }
    }
}

/// The files of the running nodes that contain a text.
fn files_with(nodes: &Nodes, text: &str) -> Vec<String> {
    let mut found = Vec::new();
    for (id, (world, _)) in &nodes.up {
        for file in world.disk.list().unwrap() {
            let bytes = world.disk.file(&file.name).unwrap();
            if bytes
                .windows(text.len())
                .any(|part| part == text.as_bytes())
            {
                found.push(format!("{id}/{}", file.name));
            }
        }
    }
    found
}

const fn days_ago(days: i64) -> i64 {
    START - days * cluster::DAY_MS
}

#[test]
fn no_file_has_the_number_of_a_deleted_cdr() {
    for (count, shard_size, log) in [(1, 0, "1/log-"), (3, 0, "3/log-"), (6, 3, "1/shard-")] {
        virtually(|| async {
            let nodes = found(1, count, shard_size).await;
            calls(&nodes, 0..3, OLD_NUMBER, days_ago(9)).await;
            delete_older_than(&nodes, 10).await;
            pause(10_000).await;
            let files = files_with(&nodes, OLD_NUMBER);
            assert!(files.iter().any(|file| file.starts_with(log)), "{files:?}");

            delete_older_than(&nodes, 7).await;
            pause(10_000).await;
            assert_eq!(files_with(&nodes, OLD_NUMBER), [""; 0]);

            // A later call is in the log again, until its own CDR is deleted.
            calls(&nodes, 3..6, NEW_NUMBER, days_ago(5)).await;
            delete_older_than(&nodes, 7).await;
            pause(10_000).await;
            let files = files_with(&nodes, NEW_NUMBER);
            assert!(files.iter().any(|file| file.starts_with(log)), "{files:?}");
            delete_older_than(&nodes, 3).await;
            pause(10_000).await;
            assert_eq!(files_with(&nodes, NEW_NUMBER), [""; 0]);
        });
    }
}

#[test]
fn nothing_is_lost_if_all_nodes_crash_during_a_compaction() {
    for step in 0..20 {
        virtually(|| async {
            let mut nodes = found(step, 3, if step % 2 == 0 { 0 } else { 3 }).await;
            calls(&nodes, 0..3, OLD_NUMBER, days_ago(9)).await;
            delete_older_than(&nodes, 7).await;
            put(nodes.node(2), "late").await;
            // The steps begin 0, 0.5, 1.5 and 3.5 s after the next upkeep.
            pause(step * 229).await;
            for id in 1..=3 {
                nodes.kill(id);
            }
            nodes.start_all().await;
            pause(3_000).await;
            calls(&nodes, 3..4, NEW_NUMBER, START).await;
            nodes.agree().await;
            for cluster in nodes.all() {
                assert!(has(cluster, "t") && has(cluster, "late"));
                let cdrs = cluster.cdrs(&CdrFilter::default()).unwrap();
                assert_eq!(cdrs.len(), 1);
                assert_eq!(cdrs[0]["seq"], 4);
            }
        });
    }
}

#[test]
fn a_node_that_was_away_during_a_compaction_catches_up() {
    for shard_size in [0, 3] {
        virtually(|| async {
            let mut nodes = found(2, 3, shard_size).await;
            nodes.kill(3);
            pause(3_000).await;
            calls(&nodes, 0..3, OLD_NUMBER, days_ago(9)).await;
            put(nodes.node(2), "late").await;
            delete_older_than(&nodes, 7).await;
            pause(10_000).await;
            assert_eq!(files_with(&nodes, OLD_NUMBER), [""; 0]);

            nodes.start(3).await;
            pause(3_000).await;
            nodes.agree().await;
            assert!(has(nodes.node(3), "late"));
            assert_eq!(files_with(&nodes, OLD_NUMBER), [""; 0]);
        });
    }
}

#[test]
fn a_full_disk_delays_a_compaction_and_stops_no_node() {
    // Without room for the next segment, and with room for it but not for the snapshot.
    for room in [1 << 10, SEGMENT_LEN + 100] {
        virtually(|| async {
            let nodes = found(3, 3, 0).await;
            calls(&nodes, 0..3, OLD_NUMBER, days_ago(9)).await;
            delete_older_than(&nodes, 7).await;
            let disk = &nodes.up[&1].0.disk;
            disk.settle();
            let used: u64 = disk.list().unwrap().iter().map(|file| file.len).sum();
            disk.limit(used + room);
            pause(30_000).await;
            assert_eq!(files_with(&nodes, OLD_NUMBER), ["1/log-0000000001.seg"]);
            let refused = disk.counts().refused;
            assert!((1..10).contains(&refused), "{refused}");
            assert!(matches!(nodes.node(1).status().health, Health::Ready));

            disk.limit(u64::MAX);
            pause(200_000).await;
            assert_eq!(files_with(&nodes, OLD_NUMBER), [""; 0]);
        });
    }
}
