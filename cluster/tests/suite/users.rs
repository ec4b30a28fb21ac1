//! Users and sessions in the replicated state.

use cluster::{Command, Outcome, PasswordHash, Refused, Role, Session, State, User, UserOrder};
use machine::WallTime;

use crate::test_cluster::TestCluster;

fn password(text: &str) -> PasswordHash {
    PasswordHash(text.to_owned())
}

fn order(cluster: &mut TestCluster, order: UserOrder) -> Outcome {
    cluster.propose(1, Command::User(Box::new(order)))
}

fn sign_in(cluster: &mut TestCluster, with: &str, n: u8) -> Outcome {
    let session = Session {
        digest: [n; 32],
        made_at: WallTime(n.into()),
        used_at: WallTime(n.into()),
    };
    order(
        cluster,
        UserOrder::SignIn("anna".to_owned(), password(with), session),
    )
}

fn test_cluster() -> TestCluster {
    let mut cluster = TestCluster::empty(1, &[]);
    let user = User {
        name: "anna".to_owned(),
        password: password("a"),
        role: Role::Read,
        tenant: None,
        made_at: WallTime(0),
    };
    assert_eq!(order(&mut cluster, UserOrder::Create(user)), Outcome::Done);
    cluster
}

fn sessions(state: &State) -> Vec<u8> {
    (0..20)
        .filter(|n| state.users().session(&[*n; 32]).is_some())
        .collect()
}

#[test]
fn the_eleventh_session_ends_the_one_that_was_used_least_recently() {
    let mut cluster = test_cluster();
    for n in 1..=10 {
        assert_eq!(sign_in(&mut cluster, "a", n), Outcome::Done);
    }
    order(&mut cluster, UserOrder::Use([1; 32], WallTime(11)));
    sign_in(&mut cluster, "a", 12);
    assert_eq!(sessions(&cluster.state), [1, 3, 4, 5, 6, 7, 8, 9, 10, 12]);
}

#[test]
fn a_sign_in_that_a_new_password_overtakes_is_refused() {
    let mut cluster = test_cluster();
    order(
        &mut cluster,
        UserOrder::SetPassword("anna".to_owned(), password("b"), None),
    );
    assert_eq!(
        sign_in(&mut cluster, "a", 1),
        Outcome::Refused(Refused::Stale)
    );
}

#[test]
fn snapshots_keep_sessions_and_backups_only_users() {
    let mut cluster = test_cluster();
    sign_in(&mut cluster, "a", 1);
    let read = |bytes: Vec<u8>| State::from_snapshot(&bytes).unwrap().1;
    let copy = read(
        cluster
            .state
            .clone()
            .into_snapshot(Vec::new())
            .flatten()
            .collect(),
    );
    assert_eq!(
        (sessions(&copy), copy.digest()),
        (vec![1], cluster.state.digest())
    );
    let backup = read(cluster.state.backup().flatten().collect());
    assert_eq!(
        (sessions(&backup), backup.users().iter().count()),
        (vec![], 1)
    );
}
