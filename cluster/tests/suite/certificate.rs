//! The shared certificate in the replicated state.

use cluster::{CertificateNote, Command, Outcome, Refused, SharedCertificate, State};

use crate::test_cluster::TestCluster;

fn note(follows: u64, chain: &str) -> Command {
    let shared = SharedCertificate {
        chain: chain.to_owned(),
        ..SharedCertificate::default()
    };
    let text = serde_json::to_string(&shared).unwrap();
    Command::Certificate(Box::new(CertificateNote { follows, text }))
}

fn chain(state: &State) -> (u64, String) {
    let (notes, shared) = state.certificate();
    (notes, shared.chain)
}

/// Two nodes that both believe to lead do not order side by side: the second has not read what the first has begun.
#[test]
fn an_update_based_on_an_old_version_is_refused() {
    let mut cluster = TestCluster::new(2);
    assert_eq!(cluster.propose(1, note(0, "first")), Outcome::Done);
    assert_eq!(
        cluster.propose(2, note(0, "second")),
        Outcome::Refused(Refused::Stale)
    );
    assert_eq!(chain(&cluster.state), (1, "first".to_owned()));
    assert_eq!(cluster.propose(2, note(1, "second")), Outcome::Done);
    assert_eq!(chain(&cluster.state), (2, "second".to_owned()));
    assert!(cluster.state.is_consistent());
}

#[test]
fn a_snapshot_keeps_the_certificate_and_a_backup_does_not() {
    let mut cluster = TestCluster::new(1);
    assert_eq!(cluster.propose(1, note(0, "-----BEGIN")), Outcome::Done);
    let read = |bytes: Vec<u8>| State::from_snapshot(&bytes).unwrap().1;
    let again = read(
        cluster
            .state
            .clone()
            .into_snapshot(Vec::new())
            .flatten()
            .collect(),
    );
    assert_eq!(chain(&again), (1, "-----BEGIN".to_owned()));
    assert_eq!(
        (again.digest(), again.full_digest()),
        (cluster.state.digest(), cluster.state.full_digest())
    );
    // Another cluster has another secret, and could not read its key.
    assert_eq!(
        chain(&read(cluster.state.backup().flatten().collect())),
        (0, String::new())
    );
}

/// Unknown fields of a later version do not invalidate the known ones.
#[test]
fn fields_of_later_versions_are_ignored() {
    let mut cluster = TestCluster::new(1);
    let text = r#"{"chain": "kept", "profile": "shortlived"}"#.to_owned();
    let note = Command::Certificate(Box::new(CertificateNote { follows: 0, text }));
    assert_eq!(cluster.propose(1, note), Outcome::Done);
    assert_eq!(chain(&cluster.state), (1, "kept".to_owned()));
}
