//! Sinks in the replicated state: their progress, the delivering node, and what is retained.

use cluster::{Command, DrainedUntil, Outcome, Refused, Restore, SinkReport, SinkStep, State};
use machine::WallTime;
use record::Epoch;
use trunk::{ApplyError, Destination, Kind, Resource, Sink, Start};

use crate::homes::Crew;
use crate::support::{end, name};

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
fn crew(nodes: u64) -> Crew {
    let mut crew = Crew::new(nodes);
    assert_eq!(crew.say(1, Command::RaiseVersion(13)), Outcome::Done);
    put(&mut crew, Start::First);
    crew
}

fn put(crew: &mut Crew, start: Start) {
    assert!(matches!(
        crew.say(1, Command::PutResources(vec![sink("billing", start)])),
        Outcome::Put(Ok(_))
    ));
}

fn delete(crew: &mut Crew) {
    let command = Command::DeleteResource {
        kind: Kind::Sink,
        name: "billing".to_owned(),
    };
    assert_eq!(crew.say(1, command), Outcome::Deleted(Ok(())));
}

/// Places and ends `count` calls.
fn calls(crew: &mut Crew, count: u64) {
    for _ in 0..count {
        let call = crew.call_on("n1");
        let (home, node, epoch) = crew.home("n1");
        let command = Command::Call {
            call,
            home,
            epoch: Epoch(epoch),
            command: end(487, 8),
        };
        assert_eq!(
            crew.say(node.unwrap(), command),
            Outcome::Call(record::Outcome::Done)
        );
    }
}

fn deliverer(crew: &Crew) -> u64 {
    crew.state.deliverer(&name("billing")).unwrap().0
}

/// The sink's progress: last delivered record, number of failures, and whether the last delivery failed.
fn known(state: &State) -> (u64, u64, bool) {
    let it = state.sink(&name("billing")).unwrap();
    (it.delivered, it.errors, it.fails)
}

fn report(crew: &Crew, step: SinkStep) -> Command {
    let born = crew.state.sink(&name("billing")).map_or(0, |it| it.born);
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
    let mut crew = crew(3);
    calls(&mut crew, 5);
    let by = deliverer(&crew);
    assert_eq!(known(&crew.state), (0, 0, false));
    let say = |crew: &mut Crew, step| crew.say(by, report(crew, step));
    assert_eq!(say(&mut crew, SinkStep::Delivered(3)), Outcome::Done);
    assert_eq!(say(&mut crew, SinkStep::Delivered(2)), Outcome::Done);
    assert_eq!(known(&crew.state), (3, 0, false));
    assert_eq!(say(&mut crew, failed()), Outcome::Done);
    assert_eq!(known(&crew.state), (3, 1, true));
    // There are five records, and so it can't have seven.
    assert_eq!(say(&mut crew, SinkStep::Delivered(7)), Outcome::Done);
    assert_eq!(known(&crew.state), (5, 1, false));
    let error = &crew.state.sink(&name("billing")).unwrap().error;
    assert_eq!(error, &Some(("full".to_owned(), WallTime(8))));
    assert!(crew.state.is_consistent());
}

#[test]
fn who_delivered_last_goes_on_until_it_dies_or_is_drained() {
    let mut crew = crew(3);
    calls(&mut crew, 3);
    let first = deliverer(&crew);
    assert_eq!(
        crew.say(first, report(&crew, SinkStep::Delivered(1))),
        Outcome::Done
    );
    assert_eq!(crew.evict(first), Outcome::Done);
    let second = deliverer(&crew);
    assert_ne!(first, second);
    assert_eq!(
        crew.say(second, report(&crew, SinkStep::Delivered(2))),
        Outcome::Done
    );
    crew.boot(first, &[]);
    assert_eq!(deliverer(&crew), second, "nothing moves without need");
    // The first node's deliveries from before its death count; its failure reports are refused.
    assert_eq!(
        crew.say(first, report(&crew, SinkStep::Delivered(3))),
        Outcome::Done
    );
    assert_eq!(crew.say(first, report(&crew, failed())), STALE);
    assert_eq!(
        (known(&crew.state), deliverer(&crew)),
        ((3, 0, false), second)
    );
    let drain = Command::Drain {
        node: record::NodeId(second),
        until: DrainedUntil::Resume,
    };
    assert_eq!(crew.say(first, drain), Outcome::Done);
    assert_ne!(deliverer(&crew), second);
}

#[test]
fn a_sink_that_is_made_again_begins_anew_and_old_words_do_not_count() {
    let mut crew = crew(1);
    calls(&mut crew, 4);
    let old = report(&crew, SinkStep::Delivered(4));
    delete(&mut crew);
    assert!(
        crew.state.sink(&name("billing")).is_none()
            && crew.state.deliverer(&name("billing")).is_none()
    );
    assert_eq!(crew.say(1, old.clone()), STALE);
    put(&mut crew, Start::First);
    assert_eq!(crew.say(1, old), STALE);
    assert_eq!(known(&crew.state), (0, 0, false));
    delete(&mut crew);
    put(&mut crew, Start::Next);
    assert_eq!(known(&crew.state), (4, 0, false));
    // Applied again, with other keys, it goes on.
    put(&mut crew, Start::First);
    assert_eq!(known(&crew.state), (4, 0, false));
}

/// The snapshot of a cluster without sinks is what it was before there were any.
#[test]
fn a_snapshot_keeps_sinks_and_how_far_they_are() {
    let mut crew = crew(2);
    calls(&mut crew, 2);
    let by = deliverer(&crew);
    assert_eq!(
        crew.say(by, report(&crew, SinkStep::Delivered(2))),
        Outcome::Done
    );
    let bytes: Vec<u8> = crew
        .state
        .clone()
        .into_snapshot(Vec::new())
        .flatten()
        .collect();
    let (_, read) = State::from_snapshot(&bytes).unwrap();
    assert_eq!(known(&read), (2, 0, false));
    assert_eq!(read.resources(), crew.state.resources());
    assert_eq!(
        (read.digest(), read.full_digest()),
        (crew.state.digest(), crew.state.full_digest())
    );
    assert!(read.is_consistent());
    delete(&mut crew);
    let without: Vec<u8> = crew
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
    let mut crew = crew(1);
    calls(&mut crew, 2);
    assert_eq!(
        crew.say(1, report(&crew, SinkStep::Delivered(2))),
        Outcome::Done
    );
    let backup = Restore::read(&crew.state.backup().flatten().collect::<Vec<u8>>()).unwrap();
    assert_eq!(
        backup.resources().all(trunk::Kind::Sink),
        [sink("billing", Start::First)]
    );
}

#[test]
fn no_sink_is_taken_while_a_node_knows_none() {
    let crew = Crew::new(1);
    let refused = crew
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
fn old_crew(connection: &str) -> Crew {
    let mut crew = crew(1);
    let sink = Sink {
        to: database(connection),
        ..Sink::clone(&crew.state.resources().sinks["billing"])
    };
    let put = Command::PutResources(vec![Resource::Sink(Box::new(sink))]);
    assert!(matches!(crew.say(1, put), Outcome::Put(Ok(_))));
    crew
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
        let mut crew = old_crew(old);
        calls(&mut crew, 2);
        crew.say(1, report(&crew, SinkStep::Delivered(2)));
        assert_eq!(destinations(&crew.state), [old, new, new].map(database));
        assert_eq!(crew.say(1, Command::RaiseVersion(15)), Outcome::Done);
        assert_eq!(destinations(&crew.state), [new; 3].map(database));
        assert_eq!(known(&crew.state), (2, 0, false));
    }
}

#[test]
fn a_sink_that_has_run_at_version_14_keeps_its_sslmode() {
    let mut crew = old_crew("host=h sslmode=require");
    for version in [14, 15] {
        assert_eq!(crew.say(1, Command::RaiseVersion(version)), Outcome::Done);
        assert_eq!(
            destinations(&crew.state),
            ["host=h sslmode=require"; 3].map(database)
        );
    }
}
