//! The history of takeovers in the state.

use cluster::{Command, DrainedUntil, State, TakeoverCause, TakeoverEntry};
use record::{CallCommand, CallId, Change, NodeId};

use crate::shards::{ask, calls, read, sharded};
use crate::support::{admit, end, pause, virtually};
use crate::test_cluster::{TestCluster, floats};

fn at_version(version: u32) -> TestCluster {
    let mut cluster = TestCluster::with_homes(3, &floats(1));
    cluster.propose(1, Command::RaiseVersion(version));
    cluster
}

fn last(cluster: &TestCluster, home: &str) -> TakeoverEntry {
    let mut entries = cluster.state.takeovers().iter();
    entries
        .rfind(|entry| entry.name.as_str() == home)
        .unwrap()
        .clone()
}

fn end_for(cluster: &mut TestCluster, call: CallId, reason: &str) {
    let mut command = end(503, 1_800_000_002_000);
    if let CallCommand::Change(Change::End(end)) = &mut command {
        end.reason = reason.into();
    }
    let home = cluster.home_of(call);
    let held = cluster.state.home(home).unwrap().clone();
    let command = Command::Call {
        call,
        home,
        epoch: held.epoch,
        command,
    };
    cluster.propose(held.holder.unwrap().0, command);
    assert!(cluster.state.call(call).is_none());
}

#[test]
fn only_an_inherited_call_that_fails_soon_is_lost_also_after_a_snapshot() {
    for home in ["f1", "n1"] {
        let mut cluster = at_version(17);
        let [failed, normal, late] = [(); 3].map(|()| cluster.call_on(home));
        cluster.evict(cluster.holder(home).unwrap());
        let digest = cluster.state.digest();
        let bytes: Vec<u8> = cluster
            .state
            .clone()
            .into_snapshot(Vec::new())
            .flatten()
            .collect();
        cluster.state = State::from_snapshot(&bytes).unwrap().1;
        assert_eq!(cluster.state.digest(), digest);

        let new = cluster.call_on("f1");
        end_for(&mut cluster, new, "no ACK");
        end_for(&mut cluster, normal, "cancelled");
        end_for(&mut cluster, failed, "the node of this call is lost");
        cluster.pass(120_000);
        end_for(&mut cluster, late, "no ACK");
        let entry = last(&cluster, home);
        assert_eq!((entry.calls, entry.calls_lost), (3, 1), "{home}");
    }
}

#[test]
fn the_last_admissions_and_ends_of_a_shard_correct_the_count() {
    virtually(|| async {
        let mut nodes = sharded(9, Vec::new()).await;
        calls(&nodes, &[8], 0..1).await;
        calls(&nodes, &[8], 1..10).await;
        ask(&nodes, 8, 9, end(200, 1_800_000_002_000)).await;
        for number in 10..13 {
            let command = CallCommand::Admit(admit(number, "t", &["g"]).into());
            ask(&nodes, 8, number, command).await;
        }
        let incarnation = nodes.node(8).booted().incarnation;
        nodes.kill(8);
        // The eviction overtakes the shard's next report.
        assert_eq!(read(&nodes, |state| state.call_counts().all()), 10);
        for node in nodes.all() {
            node.died(NodeId(8), incarnation);
        }
        pause(2_000).await;
        let counted: Vec<_> = read(&nodes, |state| {
            state
                .takeovers()
                .iter()
                .map(|entry| (entry.cause, entry.calls))
                .collect()
        });
        assert_eq!(counted, [(TakeoverCause::Crashed, 12)]);
    });
}

#[test]
fn a_planned_move_has_its_cause() {
    for (until, cause) in [
        (DrainedUntil::Resume, TakeoverCause::Drained),
        (DrainedUntil::Boot, TakeoverCause::Stopped),
    ] {
        let mut cluster = at_version(17);
        let node = NodeId(cluster.holder("f1").unwrap());
        cluster.propose(1, Command::Drain { node, until });
        cluster.pass(1_000);
        cluster.yields();
        let entry = last(&cluster, "f1");
        assert_eq!((entry.from, entry.cause), (node, cause));
    }
}

#[test]
fn the_last_thousand_are_kept() {
    let mut cluster = at_version(17);
    for _ in 0..1_005 {
        cluster.propose(3, Command::Leave);
        cluster.propose(3, Command::Return);
    }
    let kept: Vec<u64> = cluster
        .state
        .takeovers()
        .iter()
        .map(|entry| entry.seq)
        .collect();
    assert_eq!(kept, (6..=1_005).collect::<Vec<u64>>());
}

#[test]
fn version_16_has_no_history() {
    let mut cluster = at_version(16);
    cluster.evict(1);
    assert_eq!(cluster.state.takeovers().iter().count(), 0);
}
