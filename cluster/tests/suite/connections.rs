//! The recorded connections of a home: who may change them, and what outlives its holder.

use cluster::{Command, Connection, ConnectionUpdate, Outcome, Refused, State};
use record::Epoch;

use crate::test_cluster::{TestCluster, floating};

const STALE: Outcome = Outcome::Refused(Refused::Stale);

fn connection(port: u16) -> Connection {
    Connection {
        local: ([192, 0, 2, 10], 5060).into(),
        remote: ([198, 51, 100, 1], port).into(),
    }
}

/// An update of the home `sip` in its current epoch.
fn update(cluster: &TestCluster, opened: &[u16], closed: &[u16]) -> Command {
    let (home, _, epoch) = cluster.home("sip");
    let connections = |ports: &[u16]| ports.iter().copied().map(connection).collect();
    Command::Connections(Box::new(ConnectionUpdate {
        home,
        epoch: Epoch(epoch),
        opened: connections(opened),
        closed: connections(closed),
    }))
}

#[test]
fn the_connections_of_a_home_outlive_its_holder_and_a_snapshot() {
    let mut cluster = TestCluster::with_homes(3, &[floating("sip", &[])]);
    let (home, holder, _) = cluster.home("sip");
    let holder = holder.unwrap();
    let ports = |state: &State| {
        state
            .connections(home)
            .map(|row| row.remote.port())
            .collect::<Vec<_>>()
    };
    assert_eq!(
        cluster.propose(holder, update(&cluster, &[1], &[])),
        STALE,
        "format 15 has no such table"
    );
    assert_eq!(
        cluster.propose(holder, Command::RaiseVersion(16)),
        Outcome::Done
    );
    assert_eq!(
        cluster.propose(holder, update(&cluster, &[1, 2, 3], &[])),
        Outcome::Done
    );
    assert_eq!(
        cluster.propose(holder, update(&cluster, &[3, 4], &[2, 9])),
        Outcome::Done
    );
    assert_eq!(
        cluster.propose(holder % 3 + 1, update(&cluster, &[5], &[])),
        STALE,
        "only the holder reports"
    );

    let of_former_epoch = update(&cluster, &[], &[1]);
    cluster.evict(holder);
    let successor = cluster.home("sip").1.unwrap();
    assert_eq!(cluster.propose(successor, of_former_epoch), STALE);
    assert_eq!(ports(&cluster.state), [1, 3, 4]);

    let bytes: Vec<u8> = cluster
        .state
        .clone()
        .into_snapshot(Vec::new())
        .flatten()
        .collect();
    let (_, read) = State::from_snapshot(&bytes).unwrap();
    assert_eq!(
        (ports(&read), read.digest()),
        (vec![1, 3, 4], cluster.state.digest())
    );
}
