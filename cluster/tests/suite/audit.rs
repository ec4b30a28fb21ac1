//! The audit log in the files of several nodes.

use std::ops::RangeInclusive;
use std::time::Duration;

use cluster::{AccessOrder, Cluster, Command, Deed, Outcome, Retention, State};
use env::Disk as _;
use machine::WallTime;
use trunk::{Kind, TenantId};

use crate::nodes::Nodes;
use crate::support::{name, pause, virtually};
use crate::tenant_shares::tenant;
use crate::test_cluster::TestCluster;

/// An entry about an object that is named by a number.
fn deed(number: u64, tenant: &str) -> Deed {
    Deed {
        at: WallTime(1),
        who: "ops".to_owned(),
        from: None,
        what: "changed".to_owned(),
        kind: "trunk".to_owned(),
        name: number.to_string(),
        tenant: Some(name(tenant)),
    }
}

pub async fn note(cluster: &Cluster, numbers: RangeInclusive<u64>, tenant: &str) {
    let deeds: Vec<Deed> = numbers.map(|number| deed(number, tenant)).collect();
    for some in deeds.chunks(10) {
        cluster
            .note(Some(name(tenant)), some.to_vec())
            .await
            .unwrap()
            .unwrap();
    }
}

/// The numbers of the entries that a node lists for a tenant, or for the provider.
fn listed(cluster: &Cluster, tenant: Option<&str>, after: Option<u64>, limit: usize) -> Vec<u64> {
    let owner =
        tenant.map(|tenant| cluster.read(|state| state.resources().tenant_id(&name(tenant))));
    let entries = cluster.audit_log(owner.as_ref(), after, limit).unwrap();
    assert!(
        entries
            .iter()
            .all(|entry| entry.name == entry.seq.to_string())
    );
    entries.iter().map(|entry| entry.seq).collect()
}

fn all(cluster: &Cluster) -> Vec<u64> {
    listed(cluster, None, Some(0), usize::MAX)
}

async fn found(supports: u32, count: u64) -> Nodes {
    let nodes = Nodes::found_with(61, count, |nodes| {
        nodes.snapshot_every = 32 << 10;
        nodes.supports = supports;
    })
    .await;
    pause(2_000).await;
    nodes
        .node(1)
        .put(vec![tenant("shop"), tenant("cafe")])
        .await
        .unwrap()
        .unwrap();
    nodes
}

#[test]
fn a_busy_tenant_displaces_no_entry_at_any_node_also_at_one_that_was_away() {
    virtually(|| async {
        let mut nodes = found(cluster::APPLY_VERSION, 3).await;
        let leader = nodes.leader().await;
        let away = leader % 3 + 1;
        nodes.kill(away);
        note(nodes.node(leader), 1..=2, "cafe").await;
        assert_eq!(
            listed(nodes.node(leader), Some("cafe"), None, 9),
            [1, 2],
            "before they are written"
        );
        for thousands in 0..8 {
            note(
                nodes.node(leader),
                3 + 1_000 * thousands..=1_002 + 1_000 * thousands,
                "shop",
            )
            .await;
            pause(600).await;
        }
        assert_eq!(
            nodes.node(leader).read(|state| state.deeds().count()),
            1_000
        );

        nodes.start(away).await;
        assert_eq!(
            all(nodes.node(away)),
            [0; 0],
            "a reader waits for what came in no log entry"
        );
        pause(10_000).await;
        for id in 1..=3 {
            nodes.kill(id);
        }
        nodes.start_all().await;
        note(nodes.node(away), 8_003..=8_003, "cafe").await;
        pause(1_000).await;
        for node in nodes.all() {
            assert_eq!(all(node), (1..=8_003).collect::<Vec<_>>());
            for is_indexed in [false, true] {
                while is_indexed && node.maintain_cdrs(Retention::default()) {
                    pause(10).await;
                }
                assert_eq!(listed(node, Some("cafe"), None, 100), [1, 2, 8_003]);
                assert_eq!(listed(node, Some("cafe"), Some(1), 1), [2]);
                assert_eq!(listed(node, Some("shop"), None, 2), [8_001, 8_002]);
            }
        }
        nodes.agree().await;
    });
}

#[test]
fn the_entries_of_release_0_4_are_kept_through_an_upgrade() {
    virtually(|| async {
        let mut nodes = found(15, 3).await;
        note(nodes.node(1), 1..=1_500, "shop").await;
        pause(1_000).await;
        assert_eq!(nodes.node(1).read(|state| state.deeds().count()), 1_000);
        nodes.supports = cluster::APPLY_VERSION;
        for id in 1..=3 {
            nodes.kill(id);
            // That release has written no files.
            let disk = &nodes.disks[&id];
            for file in disk
                .list()
                .unwrap()
                .iter()
                .filter(|file| file.name.starts_with("audit-"))
            {
                disk.set_file(&file.name, None);
            }
            nodes.start(id).await;
            let kept = listed(nodes.node(id), Some("shop"), Some(0), usize::MAX);
            assert!(
                kept.ends_with(&(501..=1_500).collect::<Vec<_>>()),
                "{id}: {:?}",
                kept.first()
            );
        }
        pause(3_000).await;
        assert_eq!(
            nodes.node(1).read(State::apply_version),
            cluster::APPLY_VERSION
        );
        note(nodes.node(1), 1_501..=3_000, "cafe").await;
        pause(1_000).await;
        // No reader waits for a dead node to say that it lacks the entries that were dropped.
        nodes.kill(3);
        nodes.kill(2);
        nodes.start(2).await;
        assert!(all(nodes.node(2)).ends_with(&(501..=3_000).collect::<Vec<_>>()));
    });
}

#[test]
fn a_later_tenant_of_a_name_gets_no_entry_of_the_former() {
    virtually(|| async {
        let nodes = found(cluster::APPLY_VERSION, 1).await;
        let node = nodes.node(1);
        note(node, 1..=1, "shop").await;
        node.delete(Kind::Tenant, "shop".to_owned())
            .await
            .unwrap()
            .unwrap();
        note(node, 2..=2, "shop").await;
        node.put(vec![tenant("shop")]).await.unwrap().unwrap();
        note(node, 3..=3, "shop").await;
        node.note(None, vec![deed(4, "shop")])
            .await
            .unwrap()
            .unwrap();
        for _before_and_after_the_write in 0..2 {
            assert_eq!(listed(node, Some("shop"), None, 9), [3, 4]);
            assert_eq!(
                node.audit_log(Some(&TenantId::first(&name("shop"))), None, 9)
                    .unwrap()
                    .len(),
                1
            );
            let authors: Vec<_> = node
                .audit_log(None, Some(2), 9)
                .unwrap()
                .iter()
                .map(|entry| entry.is_by_tenant)
                .collect();
            assert_eq!(authors, [Some(true), Some(false)]);
            pause(1_000).await;
        }
    });
}

#[test]
fn a_tenant_that_release_0_4_has_deleted_is_known_by_its_entries() {
    let mut cluster = TestCluster::empty(3, &[]);
    assert_eq!(cluster.propose(1, Command::RaiseVersion(15)), Outcome::Done);
    cluster.propose(1, Command::PutResources(vec![tenant("cafe")]));
    cluster.propose(
        1,
        Command::Access(Box::new(AccessOrder::Note(vec![
            deed(1, "shop"),
            deed(2, "cafe"),
        ]))),
    );
    assert_eq!(cluster.propose(1, Command::RaiseVersion(16)), Outcome::Done);
    cluster.propose(1, Command::PutResources(vec![tenant("shop")]));
    let ids = ["cafe", "shop"].map(|tenant| {
        cluster
            .state
            .resources()
            .tenant_id(&name(tenant))
            .to_string()
    });
    assert_eq!(ids, ["cafe@1", "shop@2"]);
}

#[test]
fn retention_removes_the_files_of_old_entries() {
    virtually(|| async {
        let nodes = found(cluster::APPLY_VERSION, 1).await;
        let node = nodes.node(1);
        for hundreds in 0..15 {
            note(node, 1 + 100 * hundreds..=100 + 100 * hundreds, "shop").await;
            pause(600).await;
        }
        let aged = |days: u64| Retention {
            age: Some(Duration::from_secs(days * 86_400)),
            bytes: None,
        };
        node.maintain_cdrs(aged(36_500));
        assert_eq!(all(node).len(), 1_500);
        // The entries are from 1970.
        node.maintain_cdrs(aged(1));
        pause(100).await;
        let left = all(node);
        assert!(
            left[0] > 1_000 && left.last() == Some(&1_500),
            "{:?}",
            left.first()
        );
    });
}

#[test]
fn retention_removes_a_few_old_entries_too() {
    virtually(|| async {
        let nodes = found(cluster::APPLY_VERSION, 1).await;
        let node = nodes.node(1);
        note(node, 1..=3, "shop").await;
        pause(600).await;
        assert_eq!(all(node), [1, 2, 3]);
        for _ in 0..4 {
            node.maintain_cdrs(Retention {
                age: Some(Duration::from_secs(86_400)),
                bytes: None,
            });
            pause(600).await;
        }
        note(node, 4..=4, "shop").await;
        pause(600).await;
        assert_eq!(all(node), [4]);
    });
}

#[test]
fn entries_stay_in_the_state_and_its_snapshots_until_two_nodes_have_written_them() {
    let mut cluster = TestCluster::empty(3, &[]);
    assert_eq!(cluster.propose(1, Command::RaiseVersion(16)), Outcome::Done);
    cluster.propose(1, Command::PutResources(vec![tenant("shop")]));
    let mut first_after = |node, order| {
        cluster.propose(node, Command::Access(Box::new(order)));
        let snapshot: Vec<u8> = cluster
            .state
            .clone()
            .into_snapshot(Vec::new())
            .flatten()
            .collect();
        let (_, copy) = State::from_snapshot(&snapshot).unwrap();
        assert_eq!(
            (copy.digest(), copy.full_digest()),
            (cluster.state.digest(), cluster.state.full_digest())
        );
        assert!(copy.is_consistent());
        copy.deeds().next().map(|(number, _)| number)
    };
    let deeds = (1..=1_500).map(|number| deed(number, "shop")).collect();
    assert_eq!(
        first_after(1, AccessOrder::NoteBy(Some(name("shop")), deeds)),
        Some(1)
    );
    assert_eq!(first_after(1, AccessOrder::AuditDurable(1_500)), Some(1));
    assert_eq!(first_after(2, AccessOrder::AuditDurable(300)), Some(301));
    assert_eq!(first_after(3, AccessOrder::AuditDurable(1_500)), Some(501));
}
