//! Tokens of the API, the list of changes, and changes of resources that come too late.

use cluster::{
    AccessOrder, Command, Deed, Edit, Outcome, Principal, Refused, Restore, Right, Role, State,
    Token,
};
use machine::WallTime;
use trunk::{Kind, Resource, Tenant};

use crate::support::{name, trunk};
use crate::test_cluster::TestCluster;

fn tenant(called: &str, domain: Option<&str>) -> Resource {
    let domain = domain.map(str::to_owned);
    Resource::Tenant(Box::new(Tenant {
        name: name(called),
        account_sid: None,
        domain,
        credit: None,
        ..Default::default()
    }))
}

fn token(called: &str, tenant: Option<&str>) -> Token {
    let digest = [called.len() as u8; 32];
    let tenant = tenant.map(name);
    Token {
        name: name(called),
        digest,
        role: Role::Read,
        tenant,
        made_at: WallTime(1),
        ends_at: None,
    }
}

fn deed(n: usize) -> Deed {
    Deed {
        at: WallTime(1),
        who: "ops".to_owned(),
        from: None,
        what: "changed".to_owned(),
        kind: "trunk".to_owned(),
        name: n.to_string(),
        tenant: None,
    }
}

fn test_cluster() -> TestCluster {
    let mut cluster = TestCluster::empty(1, &[]);
    assert_eq!(cluster.propose(1, Command::RaiseVersion(13)), Outcome::Done);
    assert!(matches!(
        cluster.propose(1, Command::PutResources(vec![tenant("house", None)])),
        Outcome::Put(Ok(_))
    ));
    cluster
}

fn access(cluster: &mut TestCluster, order: AccessOrder) -> Outcome {
    cluster.propose(1, Command::Access(Box::new(order)))
}

fn names(state: &State) -> Vec<String> {
    state.tokens().map(|token| token.name.to_string()).collect()
}

#[test]
fn a_token_has_a_unique_name_and_is_deleted_with_its_tenant() {
    let mut cluster = test_cluster();
    let grant = |called, tenant| AccessOrder::Grant(token(called, tenant));
    assert_eq!(access(&mut cluster, grant("ops", None)), Outcome::Done);
    assert_eq!(
        access(&mut cluster, grant("theirs", Some("house"))),
        Outcome::Done
    );
    let twice = Outcome::Refused(Refused::TokenExists(name("ops")));
    assert_eq!(access(&mut cluster, grant("ops", Some("house"))), twice);
    let nobody = Outcome::Refused(Refused::UnknownTenant(name("barn")));
    assert_eq!(access(&mut cluster, grant("other", Some("barn"))), nobody);

    let delete = Command::DeleteResource {
        kind: Kind::Tenant,
        name: "house".to_owned(),
    };
    assert_eq!(cluster.propose(1, delete), Outcome::Deleted(Ok(())));
    assert_eq!(names(&cluster.state), ["ops"]);
    assert_eq!(
        access(&mut cluster, AccessOrder::Withdraw(name("ops"))),
        Outcome::Done
    );
    let unknown = Outcome::Refused(Refused::UnknownToken(name("ops")));
    assert_eq!(
        access(&mut cluster, AccessOrder::Withdraw(name("ops"))),
        unknown
    );
    assert!(cluster.state.is_consistent());
}

#[test]
fn before_version_16_the_last_thousand_changes_are_remembered_with_their_numbers() {
    let mut cluster = test_cluster();
    access(
        &mut cluster,
        AccessOrder::Note((1..=600).map(deed).collect()),
    );
    access(
        &mut cluster,
        AccessOrder::Note((601..=1_200).map(deed).collect()),
    );
    let deeds: Vec<(u64, String)> = cluster
        .state
        .deeds()
        .map(|(n, deed)| (n, deed.name.clone()))
        .collect();
    assert_eq!((deeds.len(), &deeds[0]), (1_000, &(201, "201".to_owned())));
    assert_eq!(deeds[999], (1_200, "1200".to_owned()));
    assert!(cluster.state.is_consistent());
}

#[test]
fn snapshots_keep_both_and_backups_the_tokens() {
    let mut cluster = test_cluster();
    access(&mut cluster, AccessOrder::Grant(token("ops", None)));
    access(&mut cluster, AccessOrder::Note(vec![deed(1)]));
    let bytes: Vec<u8> = cluster
        .state
        .clone()
        .into_snapshot(Vec::new())
        .flatten()
        .collect();
    let (_, copy) = State::from_snapshot(&bytes).unwrap();
    assert_eq!(
        (names(&copy), copy.deeds().count()),
        (vec!["ops".to_owned()], 1)
    );
    assert_eq!(
        (copy.digest(), copy.full_digest()),
        (cluster.state.digest(), cluster.state.full_digest())
    );
    assert!(copy.is_consistent());
    let backup = Restore::read(&cluster.state.backup().flatten().collect::<Vec<u8>>()).unwrap();
    assert_eq!(backup.tokens(), [token("ops", None)]);
}

#[test]
fn a_right_is_in_snapshots_and_ends_with_its_token() {
    let withdraw = Command::Access(Box::new(AccessOrder::Withdraw(name("own"))));
    let delete_tenant = Command::DeleteResource {
        kind: Kind::Tenant,
        name: "house".to_owned(),
    };
    for end in [withdraw, delete_tenant] {
        let mut cluster = test_cluster();
        let own = token("own", Some("house"));
        let principal = Principal::from(&own);
        let grant = AccessOrder::SetRight(principal.clone(), Right::PlayRecordings, true);
        assert_eq!(
            access(&mut cluster, grant.clone()),
            Outcome::Refused(Refused::UnknownToken(name("own")))
        );
        access(&mut cluster, AccessOrder::Grant(own));
        let before = cluster.state.digest();
        assert_eq!(access(&mut cluster, grant), Outcome::Done);
        assert_ne!(cluster.state.digest(), before);

        let snapshot: Vec<u8> = cluster
            .state
            .clone()
            .into_snapshot(Vec::new())
            .flatten()
            .collect();
        let (_, copy) = State::from_snapshot(&snapshot).unwrap();
        assert!(copy.has_right(&principal, Right::PlayRecordings));
        assert!(!copy.has_right(&principal, Right::DeleteRecordings));
        cluster.propose(1, end);
        assert!(!cluster.state.has_right(&principal, Right::PlayRecordings));
    }
}

#[test]
fn an_edit_counts_only_if_nothing_has_changed_since_it_was_decided() {
    let mut cluster = test_cluster();
    let edit = |cluster: &mut TestCluster, edit| cluster.propose(1, Command::Edit(Box::new(edit)));
    let seen = cluster.state.resources().version;
    let first = edit(
        &mut cluster,
        Edit::Put(seen, vec![tenant("house", Some("a.test"))]),
    );
    assert!(matches!(first, Outcome::Put(Ok(_))));
    let second = edit(
        &mut cluster,
        Edit::Put(seen, vec![tenant("house", Some("b.test"))]),
    );
    assert_eq!(second, Outcome::Refused(Refused::Stale));
    let gone = edit(
        &mut cluster,
        Edit::Delete(seen, Kind::Tenant, "house".to_owned()),
    );
    assert_eq!(gone, Outcome::Refused(Refused::Stale));
    assert_eq!(
        cluster.state.resources().tenants["house"].domain.as_deref(),
        Some("a.test")
    );
    // It is as any other change: what others name stays.
    let line = trunk("t", |trunk| trunk.tenant = Some(name("house")));
    assert!(matches!(
        cluster.propose(1, Command::PutResources(vec![line])),
        Outcome::Put(Ok(_))
    ));
    let now = cluster.state.resources().version;
    let named = edit(
        &mut cluster,
        Edit::Delete(now, Kind::Tenant, "house".to_owned()),
    );
    assert!(matches!(named, Outcome::Deleted(Err(_))));
}
