//! Sinks in the replicated state: their progress, the delivering node, and what is retained.

use cluster::{Command, DrainedUntil, Outcome, Refused, Restore, SinkReport, SinkStep, State};
use machine::WallTime;
use record::Epoch;
use trunk::{ApplyError, Destination, Kind, Resource, Sink, Start};

use crate::support::{end, name};
use crate::test_cluster::TestCluster;

fn sink(of: &str, start: Start) -> Resource {
    let to = Destination::Files {
        directory: "/records".to_owned(),
    };
    Resource::Sink(Box::new(Sink {
        name: name(of),
        start,
        to,
        tls_files: None,
        alerts: None,
    }))
}

/// Nodes at a version that knows sinks, with one that begins at the first record.
fn test_cluster(nodes: u64) -> TestCluster {
    let mut cluster = TestCluster::new(nodes);
    assert_eq!(cluster.propose(1, Command::RaiseVersion(13)), Outcome::Done);
    put(&mut cluster, Start::First);
    cluster
}

fn put(cluster: &mut TestCluster, start: Start) {
    assert!(matches!(
        cluster.propose(1, Command::PutResources(vec![sink("billing", start)])),
        Outcome::Put(Ok(_))
    ));
}

fn delete(cluster: &mut TestCluster) {
    let command = Command::DeleteResource {
        kind: Kind::Sink,
        name: "billing".to_owned(),
    };
    assert_eq!(cluster.propose(1, command), Outcome::Deleted(Ok(())));
}

/// Places and ends `count` calls.
fn calls(cluster: &mut TestCluster, count: u64) {
    for _ in 0..count {
        let call = cluster.call_on("n1");
        let (home, node, epoch) = cluster.home("n1");
        let command = Command::Call {
            call,
            home,
            epoch: Epoch(epoch),
            command: end(487, 8),
        };
        assert_eq!(
            cluster.propose(node.unwrap(), command),
            Outcome::Call(record::Outcome::Done)
        );
    }
}

fn deliverer(cluster: &TestCluster) -> u64 {
    cluster.state.deliverer(&name("billing")).unwrap().0
}

/// The sink's progress: last delivered record, number of failures, and whether the last delivery failed.
fn known(state: &State) -> (u64, u64, bool) {
    let progress = state.sink(&name("billing")).unwrap();
    (progress.delivered, progress.errors, progress.fails)
}

fn report(cluster: &TestCluster, step: SinkStep) -> Command {
    let born = cluster
        .state
        .sink(&name("billing"))
        .map_or(0, |progress| progress.born);
    Command::Sink(Box::new(SinkReport {
        sink: name("billing"),
        born,
        step,
    }))
}

fn failed() -> SinkStep {
    SinkStep::Failed {
        why: "full".to_owned(),
        at: WallTime(8),
    }
}

const STALE: Outcome = Outcome::Refused(Refused::Stale);

#[test]
fn a_sink_has_what_was_delivered_and_never_less() {
    let mut cluster = test_cluster(3);
    calls(&mut cluster, 5);
    let by = deliverer(&cluster);
    assert_eq!(known(&cluster.state), (0, 0, false));
    let propose = |cluster: &mut TestCluster, step| cluster.propose(by, report(cluster, step));
    assert_eq!(propose(&mut cluster, SinkStep::Delivered(3)), Outcome::Done);
    assert_eq!(propose(&mut cluster, SinkStep::Delivered(2)), Outcome::Done);
    assert_eq!(known(&cluster.state), (3, 0, false));
    assert_eq!(propose(&mut cluster, failed()), Outcome::Done);
    assert_eq!(known(&cluster.state), (3, 1, true));
    // There are five records, and so it can't have seven.
    assert_eq!(propose(&mut cluster, SinkStep::Delivered(7)), Outcome::Done);
    assert_eq!(known(&cluster.state), (5, 1, false));
    let error = &cluster.state.sink(&name("billing")).unwrap().error;
    assert_eq!(error, &Some(("full".to_owned(), WallTime(8))));
    assert!(cluster.state.is_consistent());
}

#[test]
fn the_delivering_node_continues_until_it_dies_or_is_drained() {
    let mut cluster = test_cluster(3);
    calls(&mut cluster, 3);
    let first = deliverer(&cluster);
    assert_eq!(
        cluster.propose(first, report(&cluster, SinkStep::Delivered(1))),
        Outcome::Done
    );
    assert_eq!(cluster.evict(first), Outcome::Done);
    let second = deliverer(&cluster);
    assert_ne!(first, second);
    assert_eq!(
        cluster.propose(second, report(&cluster, SinkStep::Delivered(2))),
        Outcome::Done
    );
    cluster.boot(first, &[]);
    assert_eq!(deliverer(&cluster), second, "nothing moves without need");
    // The first node's deliveries from before its death count; its failure reports are refused.
    assert_eq!(
        cluster.propose(first, report(&cluster, SinkStep::Delivered(3))),
        Outcome::Done
    );
    assert_eq!(cluster.propose(first, report(&cluster, failed())), STALE);
    assert_eq!(
        (known(&cluster.state), deliverer(&cluster)),
        ((3, 0, false), second)
    );
    let drain = Command::Drain {
        node: record::NodeId(second),
        until: DrainedUntil::Resume,
    };
    assert_eq!(cluster.propose(first, drain), Outcome::Done);
    assert_ne!(deliverer(&cluster), second);
}

#[test]
fn a_recreated_sink_starts_anew_and_ignores_old_reports() {
    let mut cluster = test_cluster(1);
    calls(&mut cluster, 4);
    let old = report(&cluster, SinkStep::Delivered(4));
    delete(&mut cluster);
    assert!(
        cluster.state.sink(&name("billing")).is_none()
            && cluster.state.deliverer(&name("billing")).is_none()
    );
    assert_eq!(cluster.propose(1, old.clone()), STALE);
    put(&mut cluster, Start::First);
    assert_eq!(cluster.propose(1, old), STALE);
    assert_eq!(known(&cluster.state), (0, 0, false));
    delete(&mut cluster);
    put(&mut cluster, Start::Next);
    assert_eq!(known(&cluster.state), (4, 0, false));
    // Applied again, with other keys, it goes on.
    put(&mut cluster, Start::First);
    assert_eq!(known(&cluster.state), (4, 0, false));
}

/// The snapshot of a cluster without sinks is what it was before there were any.
#[test]
fn a_snapshot_keeps_sinks_and_how_far_they_are() {
    let mut cluster = test_cluster(2);
    calls(&mut cluster, 2);
    let by = deliverer(&cluster);
    assert_eq!(
        cluster.propose(by, report(&cluster, SinkStep::Delivered(2))),
        Outcome::Done
    );
    let bytes: Vec<u8> = cluster
        .state
        .clone()
        .into_snapshot(Vec::new())
        .flatten()
        .collect();
    let (_, read) = State::from_snapshot(&bytes).unwrap();
    assert_eq!(known(&read), (2, 0, false));
    assert_eq!(read.resources(), cluster.state.resources());
    assert_eq!(
        (read.digest(), read.full_digest()),
        (cluster.state.digest(), cluster.state.full_digest())
    );
    assert!(read.is_consistent());
    delete(&mut cluster);
    let without: Vec<u8> = cluster
        .state
        .clone()
        .into_snapshot(Vec::new())
        .flatten()
        .collect();
    assert!(!without.windows(7).any(|part| part == b"billing"));
}

/// In another cluster the numbers of records begin anew.
#[test]
fn a_backup_has_the_sinks_and_they_begin_anew() {
    let mut cluster = test_cluster(1);
    calls(&mut cluster, 2);
    assert_eq!(
        cluster.propose(1, report(&cluster, SinkStep::Delivered(2))),
        Outcome::Done
    );
    let backup = Restore::read(&cluster.state.backup().flatten().collect::<Vec<u8>>()).unwrap();
    assert_eq!(
        backup.resources().all(trunk::Kind::Sink),
        [sink("billing", Start::First)]
    );
}

#[test]
fn no_sink_is_taken_while_a_node_knows_none() {
    let cluster = TestCluster::new(1);
    let refused = cluster
        .state
        .version()
        .can_read(&[sink("billing", Start::First)]);
    assert_eq!(
        refused,
        Err(ApplyError::NewKind {
            name: "billing".to_owned()
        })
    );
}

fn database(connection: &str) -> Destination {
    Destination::Postgres {
        connection: connection.to_owned(),
        table: "calls".to_owned(),
        password: None,
    }
}

/// A cluster at version 13 whose sink has this connection.
fn old_cluster(connection: &str) -> TestCluster {
    let mut cluster = test_cluster(1);
    let sink = Sink {
        to: database(connection),
        ..Sink::clone(&cluster.state.resources().sinks["billing"])
    };
    let put = Command::PutResources(vec![Resource::Sink(Box::new(sink))]);
    assert!(matches!(cluster.propose(1, put), Outcome::Put(Ok(_))));
    cluster
}

/// The sink's destination as it is stored, as it is delivered to, and as a backup restores it.
fn destinations(state: &State) -> [Destination; 3] {
    let stored = &state.resources().sinks["billing"];
    let backup = Restore::read(&state.backup().flatten().collect::<Vec<u8>>()).unwrap();
    [
        stored,
        &state.version().sink_in_effect(stored),
        &backup.resources().sinks["billing"],
    ]
    .map(|sink| sink.to.clone())
}

#[test]
fn a_sink_of_version_13_verifies_its_server_during_and_after_the_upgrade() {
    for (old, new) in [
        (
            "host=h sslmode=require channel_binding=require",
            "host=h sslmode=verify-full channel_binding=require",
        ),
        (
            "sslmode = 'require' host=h",
            "sslmode = 'verify-full' host=h",
        ),
        (
            "postgres://h/d?sslmode=require&user=u",
            "postgres://h/d?sslmode=verify-full&user=u",
        ),
        (
            "host=h sslmode=prefer user=require",
            "host=h sslmode=prefer user=require",
        ),
    ] {
        let mut cluster = old_cluster(old);
        calls(&mut cluster, 2);
        cluster.propose(1, report(&cluster, SinkStep::Delivered(2)));
        assert_eq!(destinations(&cluster.state), [old, new, new].map(database));
        assert_eq!(cluster.propose(1, Command::RaiseVersion(15)), Outcome::Done);
        assert_eq!(destinations(&cluster.state), [new; 3].map(database));
        assert_eq!(known(&cluster.state), (2, 0, false));
    }
}

#[test]
fn a_sink_that_has_run_at_version_14_keeps_its_sslmode() {
    let mut cluster = old_cluster("host=h sslmode=require");
    for version in [14, 15] {
        assert_eq!(
            cluster.propose(1, Command::RaiseVersion(version)),
            Outcome::Done
        );
        assert_eq!(
            destinations(&cluster.state),
            ["host=h sslmode=require"; 3].map(database)
        );
    }
}
