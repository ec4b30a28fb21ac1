//! The gap in `seq` after a restore, at the nodes of the new cluster.

use cluster::{
    APPLY_VERSION, CdrFilter, Cluster, DAY_MS, RecordFiles, Restore, Retention, SeqGap, Sequence,
    State,
};
use env::Disk as _;
use machine::WallTime;
use record::NodeId;
use trunk::Money;

use crate::audit::note;
use crate::net::peer;
use crate::nodes::Nodes;
use crate::support::{pause, virtually};
use crate::usage::{START, call, look, maintain, nodes_with_tenant, pay, usage};

/// The gap for a backup that is 1,000 days old: ten million blocks of usage.
const GAP: u64 = 86_403_600_000;

/// A cluster with two CDRs, two audit entries and one alert.
async fn old_cluster() -> Nodes {
    let nodes = nodes_with_tenant(90, |tenant| {
        tenant.credit = Money::parse("100");
        tenant.balance_alert = Money::parse("500");
    })
    .await;
    pay(nodes.node(1), "first", "1").await;
    call(nodes.node(1), 1, START, 1).await;
    call(nodes.node(1), 2, START, 1).await;
    note(nodes.node(1), 1..=2, "house").await;
    assert_eq!(look(&nodes, START).await.len(), 1);
    nodes
}

async fn new_cluster(supports: u32) -> Nodes {
    let nodes = Nodes::found_with(91, 3, |nodes| {
        nodes.snapshot_every = 32 << 10;
        nodes.supports = supports;
    })
    .await;
    pause(2_000).await;
    nodes
}

/// Gives node 1 the CDR files of the other cluster, as `banyan node restore-records` does.
async fn copy_records(from: &Nodes, to: &mut Nodes) {
    to.kill(1);
    let source = &from.up[&1].0.disk;
    for file in source.list().unwrap() {
        if RecordFiles::first_number(&file.name).is_some() {
            to.disks[&1].set_file(
                &file.name,
                Some(source.read(&file.name, 0, 1 << 20).unwrap()),
            );
        }
    }
    let skipped = from
        .node(1)
        .read(|state| state.skipped(Sequence::Cdrs).to_string());
    to.disks[&1].set_file(RecordFiles::SKIPPED, Some(skipped.into_bytes()));
    to.start(1).await;
    pause(3_000).await;
}

async fn restore(from: &Cluster, to: &Cluster) {
    let (entries, is_whole) = from.saved_audit_log().unwrap();
    assert!(is_whole);
    let chunks = from.read(State::at_rest).into_backup(None, None, entries);
    let mut backup = Restore::read(&chunks.flatten().collect::<Vec<u8>>()).unwrap();
    let made_at = backup.made_at();
    let gap = SeqGap {
        made_at,
        now: WallTime(made_at.0 + 1_000 * DAY_MS),
        is_planned: false,
        at_least: 0,
    };
    let (own_log, _) = to.saved_audit_log().unwrap();
    backup.continue_numbers(gap, &to.read(State::clone), &own_log);
    to.restore(backup).await.unwrap().unwrap();
}

fn cdrs(cluster: &Cluster, after: Option<u64>, limit: usize) -> Vec<u64> {
    let filter = CdrFilter {
        after,
        limit: Some(limit),
        ..CdrFilter::default()
    };
    let found = cluster.cdrs(&filter).unwrap();
    found
        .iter()
        .map(|cdr| cdr["seq"].as_u64().unwrap())
        .collect()
}

/// The `seq` of each entry, and the number in its name.
fn audit(cluster: &Cluster) -> Vec<(u64, u64)> {
    let entries = cluster.audit_log(None, Some(0), 9).unwrap();
    entries
        .iter()
        .map(|entry| (entry.seq, entry.name.parse().unwrap()))
        .collect()
}

#[test]
fn readers_cross_the_gap_without_waiting_for_a_dead_node() {
    virtually(|| async {
        let old = old_cluster().await;
        let mut nodes = new_cluster(APPLY_VERSION).await;
        copy_records(&old, &mut nodes).await;
        nodes.kill(3);
        let node = nodes.node(1);
        restore(old.node(1), node).await;
        assert_eq!(
            node.audit_log(None, None, 9).unwrap(),
            old.node(1).audit_log(None, None, 9).unwrap()
        );
        note(node, 3..=3, "house").await;
        call(node, 3, START, 1).await;
        for _before_and_after_the_write in 0..2 {
            assert_eq!(cdrs(node, Some(0), 9), [1, 2, GAP + 3]);
            assert_eq!(cdrs(node, Some(70), 9), [GAP + 3]);
            assert_eq!(cdrs(node, None, 2), [2, GAP + 3]);
            assert_eq!(audit(node), [(1, 1), (2, 2), (GAP + 3, 3)]);
            assert_eq!(usage(node), Some((3, 3, "0.03".to_owned())));
            maintain(&nodes, Retention::default()).await;
        }
        assert_eq!(
            RecordFiles::number(&node.cdrs_after(2, 1).unwrap()),
            Some(GAP + 3)
        );
        look(&nodes, START).await;
        let alert = node.read(|state| state.alerts_after(1, 1));
        assert_eq!(RecordFiles::number(&alert), Some(GAP + 2));
    });
}

#[test]
fn a_snapshot_retention_and_a_new_node_cross_the_gap() {
    virtually(|| async {
        let old = old_cluster().await;
        let mut nodes = new_cluster(APPLY_VERSION).await;
        copy_records(&old, &mut nodes).await;
        nodes.kill(3);
        restore(old.node(1), nodes.node(1)).await;
        note(nodes.node(1), 3..=1_500, "house").await;
        for n in 3..=500 {
            call(nodes.node(1), n, START, 1).await;
        }
        nodes.start(3).await;
        pause(5_000).await;
        assert_eq!(cdrs(nodes.node(3), Some(0), 999).len(), 500);
        assert_eq!(audit(nodes.node(3))[1..3], [(2, 2), (GAP + 3, 3)]);
        assert_eq!(nodes.node(3).read(|state| state.deeds().count()), 1_000);

        maintain(
            &nodes,
            Retention {
                age: None,
                bytes: Some(0),
            },
        )
        .await;
        assert!(cdrs(nodes.node(1), Some(0), 1)[0] > GAP + 3);
        let coming = nodes.begin(4, |config| config.joins = true);
        pause(2_000).await;
        let leader = nodes.node(nodes.leader().await);
        leader.join(NodeId(4), peer(4).at).await.unwrap();
        nodes.up.insert(4, coming.await.unwrap());
        nodes.kill(2);
        nodes.start(2).await;
        maintain(&nodes, Retention::default()).await;
        for node in nodes.all() {
            assert_eq!(usage(node), Some((500, 500, "5".to_owned())));
        }
        nodes.agree().await;
    });
}

#[test]
fn the_records_of_a_restored_cluster_bring_its_gap_along() {
    virtually(|| async {
        let old = old_cluster().await;
        let mut second = new_cluster(APPLY_VERSION).await;
        // Here the node with the records starts last.
        restore(old.node(1), second.node(2)).await;
        copy_records(&old, &mut second).await;
        call(second.node(1), 3, START, 1).await;
        pause(1_000).await;

        let mut third = new_cluster(APPLY_VERSION).await;
        copy_records(&second, &mut third).await;
        restore(second.node(2), third.node(2)).await;
        call(third.node(2), 4, START, 1).await;
        note(third.node(2), 3..=3, "house").await;
        maintain(&third, Retention::default()).await;
        for node in third.all() {
            assert_eq!(cdrs(node, Some(0), 9), [1, 2, GAP + 3, 2 * GAP + 4]);
            assert_eq!(audit(node), [(1, 1), (2, 2), (2 * GAP + 3, 3)]);
            assert_eq!(usage(node), Some((4, 4, "0.04".to_owned())));
        }
    });
}

#[test]
fn an_audit_entry_whose_number_the_new_cluster_has_used_gets_another() {
    virtually(|| async {
        let old = old_cluster().await;
        let nodes = new_cluster(APPLY_VERSION).await;
        note(nodes.node(1), 77..=77, "house").await;
        restore(old.node(1), nodes.node(1)).await;
        assert_eq!(audit(nodes.node(1)), [(1, 77), (2, 2), (GAP + 3, 1)]);
    });
}

#[test]
fn a_cluster_with_an_older_program_gets_nothing_that_it_cannot_read() {
    virtually(|| async {
        let old = old_cluster().await;
        let nodes = new_cluster(16).await;
        restore(old.node(1), nodes.node(1)).await;
        call(nodes.node(1), 1, START, 1).await;
        assert_eq!(cdrs(nodes.node(1), Some(0), 9), [1]);
        assert_eq!(audit(nodes.node(1)), []);
    });
}
