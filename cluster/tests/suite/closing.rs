//! Closing calls: their rows outlive the end, a holder and a shard, until they are closed or expire.

use std::time::Duration;

use cluster::shard::{ShardCommand, ShardState};
use cluster::{Command, Outcome, State};
use record::{CallCommand, CallId, Change, Epoch, NodeId, Outcome as CallOutcome, Owed};
use trunk::Kind;

use crate::nodes::Nodes;
use crate::shards::{ask, calls, read, sharded};
use crate::support::{end, pause, virtually};
use crate::test_cluster::TestCluster;

pub fn owing_end() -> CallCommand {
    let mut command = end(200, 1_800_000_002_000);
    if let CallCommand::Change(Change::End(end)) = &mut command {
        end.owed = Some(Owed {
            bye_to_callee: true,
            ..Owed::default()
        });
    }
    command
}

fn at_version(version: u32) -> TestCluster {
    let mut cluster = TestCluster::new(2);
    assert_eq!(
        cluster.propose(1, Command::RaiseVersion(version)),
        Outcome::Done
    );
    cluster
}

/// Ends a call of node 1.
fn end_with(cluster: &mut TestCluster, call: CallId, command: CallCommand) {
    let (home, _, epoch) = cluster.home("n1");
    let command = Command::Call {
        call,
        home,
        epoch: Epoch(epoch),
        command,
    };
    assert_eq!(
        cluster.propose(1, command),
        Outcome::Call(CallOutcome::Done)
    );
}

fn closing_call(cluster: &mut TestCluster) -> CallId {
    let call = cluster.call_on("n1");
    end_with(cluster, call, owing_end());
    call
}

fn rows(state: &State) -> Vec<CallId> {
    state.closing().iter().map(|row| row.record.id).collect()
}

#[test]
fn an_end_frees_the_call_at_once_and_its_row_stays_until_it_is_closed() {
    let mut cluster = at_version(17);
    let calls = [(); 3].map(|()| closing_call(&mut cluster));
    assert_eq!(rows(&cluster.state), calls);
    assert_eq!(cluster.state.call_counts().all(), 0);
    assert_eq!(cluster.state.slots().count(), 0);
    assert_eq!(cluster.state.cdrs_made(), 3);
    assert!(rows(&cluster.state.at_rest()).is_empty());

    let live = cluster.call_on("n1");
    let digest = cluster.state.digest();
    cluster.propose(
        1,
        Command::Closed(smallvec::smallvec![calls[0], live, calls[2]]),
    );
    assert_eq!(rows(&cluster.state), [calls[1]]);
    assert!(cluster.state.call(live).is_some());
    assert_ne!(cluster.state.digest(), digest);
}

#[test]
fn an_end_of_version_16_leaves_no_row() {
    let mut cluster = at_version(16);
    let call = cluster.call_on("n1");
    end_with(&mut cluster, call, end(200, 0));
    assert!(rows(&cluster.state).is_empty());
}

#[test]
fn a_row_outlives_a_snapshot_and_expires_after_128_seconds() {
    let mut cluster = at_version(17);
    let call = closing_call(&mut cluster);
    let bytes: Vec<u8> = cluster
        .state
        .clone()
        .into_snapshot(Vec::new())
        .flatten()
        .collect();
    let (_, read) = State::from_snapshot(&bytes).unwrap();
    assert_eq!(read.closing(), cluster.state.closing());
    cluster.state = read;
    for (ms, expected) in [(127_999, vec![call]), (1, Vec::new())] {
        cluster.pass(ms);
        cluster.propose(1, Command::Tick);
        assert_eq!(rows(&cluster.state), expected);
    }
}

#[test]
fn the_rows_of_a_lost_home_are_adopted() {
    let mut cluster = at_version(17);
    let call = closing_call(&mut cluster);
    cluster.evict(1);
    let row = cluster.state.closing().get(call).unwrap();
    assert_eq!(row.record.home, cluster.home("n2").0);
}

#[test]
fn a_row_keeps_a_trunk_that_is_deleted_before_or_after_the_end() {
    let mut cluster = at_version(17);
    let earlier = closing_call(&mut cluster);
    let later = cluster.call_on("n1");
    let delete = Command::DeleteResource {
        kind: Kind::Trunk,
        name: "t".to_owned(),
    };
    assert_eq!(cluster.propose(1, delete), Outcome::Deleted(Ok(())));
    end_with(&mut cluster, later, owing_end());
    for call in [earlier, later] {
        assert_eq!(cluster.state.deleted_parties(call).len(), 1);
        cluster.propose(1, Command::Closed(smallvec::smallvec![call]));
        assert!(cluster.state.deleted_parties(call).is_empty());
    }
}

/// Six nodes. Two calls of node 6 have ended in its shard, and one has closed. Returns the other.
async fn closing_in_a_shard() -> (Nodes, CallId) {
    let nodes = sharded(6, Vec::new()).await;
    // The first call gets the shard its quota.
    calls(&nodes, &[6], 0..1).await;
    calls(&nodes, &[6], 1..3).await;
    for number in [1, 2] {
        assert_eq!(ask(&nodes, 6, number, owing_end()).await, CallOutcome::Done);
    }
    let [closed, open] =
        [1, 2].map(|number| CallId::new(nodes.node(6).booted().incarnation, number));
    close(&nodes, closed).await;
    assert!(read(&nodes, rows).is_empty());
    assert!(nodes.node(6).shards().closing().get(open).is_some());
    (nodes, open)
}

async fn close(nodes: &Nodes, call: CallId) {
    let closing = nodes.node(6).shards().closing();
    closing.note_closed(call);
    closing.flush(Duration::ZERO);
    pause(500).await;
    assert!(closing.get(call).is_none());
}

#[test]
fn a_shard_keeps_its_rows_in_a_snapshot_and_hands_over_those_of_a_dead_node() {
    virtually(|| async {
        let (mut nodes, call) = closing_in_a_shard().await;
        nodes.node(6).shards().read(|_, _, state| {
            let bytes: Vec<u8> = state.clone().into_snapshot(Vec::new()).flatten().collect();
            assert_eq!(ShardState::from_snapshot(&bytes).unwrap().1, *state);
        });
        nodes.kill(6);
        pause(5_000).await;
        assert_eq!(read(&nodes, rows), [call]);
        read(&nodes, |state| {
            let home = state.closing().get(call).unwrap().record.home;
            assert!(state.home(home).unwrap().holder.is_some());
        });
    });
}

#[test]
fn rows_move_to_the_main_group_before_their_home_moves_and_when_their_shard_closes() {
    for closes_shard in [false, true] {
        virtually(|| async move {
            let (nodes, call) = closing_in_a_shard().await;
            let node = nodes.node(6);
            if closes_shard {
                let shard = node
                    .read(|state| state.shards().used_by(NodeId(6)))
                    .unwrap();
                let command = Command::Shard(Box::new(ShardCommand::Close(shard)));
                node.proposer().ask(command).await;
            } else {
                let home = node.read(|state| state.held(NodeId(6))[0].home);
                node.shards().gather(home).await;
            }
            pause(1_000).await;
            assert_eq!(read(&nodes, rows), [call]);
            close(&nodes, call).await;
        });
    }
}
