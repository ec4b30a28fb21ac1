//! Tokens of the API, the list of changes, and changes of resources that come too late.

use cluster::{
    AccessOrder, Command, Deed, Edit, Outcome, Principal, Refused, Restore, Right, Role, State,
    Token,
};
use machine::WallTime;
use trunk::{Kind, Resource, Tenant};

use crate::homes::Crew;
use crate::support::{name, trunk};

fn tenant(called: &str, domain: Option<&str>) -> Resource {
    let domain = domain.map(str::to_owned);
    Resource::Tenant(Tenant {
        name: name(called),
        account_sid: None,
        domain,
        credit: None,
        ..Default::default()
    })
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

fn crew() -> Crew {
    let mut crew = Crew::empty(1, &[]);
    assert_eq!(crew.say(1, Command::RaiseVersion(13)), Outcome::Done);
    assert!(matches!(
        crew.say(1, Command::PutResources(vec![tenant("house", None)])),
        Outcome::Put(Ok(_))
    ));
    crew
}

fn access(crew: &mut Crew, order: AccessOrder) -> Outcome {
    crew.say(1, Command::Access(Box::new(order)))
}

fn names(state: &State) -> Vec<String> {
    state.tokens().map(|token| token.name.to_string()).collect()
}

#[test]
fn a_token_has_a_name_of_its_own_and_goes_with_its_tenant() {
    let mut crew = crew();
    let grant = |called, tenant| AccessOrder::Grant(token(called, tenant));
    assert_eq!(access(&mut crew, grant("ops", None)), Outcome::Done);
    assert_eq!(
        access(&mut crew, grant("theirs", Some("house"))),
        Outcome::Done
    );
    let twice = Outcome::Refused(Refused::TokenExists(name("ops")));
    assert_eq!(access(&mut crew, grant("ops", Some("house"))), twice);
    let nobody = Outcome::Refused(Refused::UnknownTenant(name("barn")));
    assert_eq!(access(&mut crew, grant("other", Some("barn"))), nobody);

    let delete = Command::DeleteResource {
        kind: Kind::Tenant,
        name: "house".to_owned(),
    };
    assert_eq!(crew.say(1, delete), Outcome::Deleted(Ok(())));
    assert_eq!(names(&crew.state), ["ops"]);
    assert_eq!(
        access(&mut crew, AccessOrder::Withdraw(name("ops"))),
        Outcome::Done
    );
    let unknown = Outcome::Refused(Refused::UnknownToken(name("ops")));
    assert_eq!(
        access(&mut crew, AccessOrder::Withdraw(name("ops"))),
        unknown
    );
    assert!(crew.state.is_consistent());
}

#[test]
fn before_version_16_the_last_thousand_changes_are_remembered_with_their_numbers() {
    let mut crew = crew();
    access(&mut crew, AccessOrder::Note((1..=600).map(deed).collect()));
    access(
        &mut crew,
        AccessOrder::Note((601..=1_200).map(deed).collect()),
    );
    let deeds: Vec<(u64, String)> = crew
        .state
        .deeds()
        .map(|(n, deed)| (n, deed.name.clone()))
        .collect();
    assert_eq!((deeds.len(), &deeds[0]), (1_000, &(201, "201".to_owned())));
    assert_eq!(deeds[999], (1_200, "1200".to_owned()));
    assert!(crew.state.is_consistent());
}

#[test]
fn snapshots_keep_both_and_backups_the_tokens() {
    let mut crew = crew();
    access(&mut crew, AccessOrder::Grant(token("ops", None)));
    access(&mut crew, AccessOrder::Note(vec![deed(1)]));
    let bytes: Vec<u8> = crew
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
        (crew.state.digest(), crew.state.full_digest())
    );
    assert!(copy.is_consistent());
    let backup = Restore::read(&crew.state.backup().flatten().collect::<Vec<u8>>()).unwrap();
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
        let mut crew = crew();
        let own = token("own", Some("house"));
        let principal = Principal::from(&own);
        let grant = AccessOrder::SetRight(principal.clone(), Right::PlayRecordings, true);
        assert_eq!(
            access(&mut crew, grant.clone()),
            Outcome::Refused(Refused::UnknownToken(name("own")))
        );
        access(&mut crew, AccessOrder::Grant(own));
        let before = crew.state.digest();
        assert_eq!(access(&mut crew, grant), Outcome::Done);
        assert_ne!(crew.state.digest(), before);

        let snapshot: Vec<u8> = crew
            .state
            .clone()
            .into_snapshot(Vec::new())
            .flatten()
            .collect();
        let (_, copy) = State::from_snapshot(&snapshot).unwrap();
        assert!(copy.has_right(&principal, Right::PlayRecordings));
        assert!(!copy.has_right(&principal, Right::DeleteRecordings));
        crew.say(1, end);
        assert!(!crew.state.has_right(&principal, Right::PlayRecordings));
    }
}

#[test]
fn an_edit_counts_only_if_nothing_has_changed_since_it_was_decided() {
    let mut crew = crew();
    let edit = |crew: &mut Crew, edit| crew.say(1, Command::Edit(Box::new(edit)));
    let seen = crew.state.resources().version;
    let first = edit(
        &mut crew,
        Edit::Put(seen, vec![tenant("house", Some("a.test"))]),
    );
    assert!(matches!(first, Outcome::Put(Ok(_))));
    let second = edit(
        &mut crew,
        Edit::Put(seen, vec![tenant("house", Some("b.test"))]),
    );
    assert_eq!(second, Outcome::Refused(Refused::Stale));
    let gone = edit(
        &mut crew,
        Edit::Delete(seen, Kind::Tenant, "house".to_owned()),
    );
    assert_eq!(gone, Outcome::Refused(Refused::Stale));
    assert_eq!(
        crew.state.resources().tenants["house"].domain.as_deref(),
        Some("a.test")
    );
    // It is as any other change: what others name stays.
    let line = trunk("t", |it| it.tenant = Some(name("house")));
    assert!(matches!(
        crew.say(1, Command::PutResources(vec![line])),
        Outcome::Put(Ok(_))
    ));
    let now = crew.state.resources().version;
    let named = edit(
        &mut crew,
        Edit::Delete(now, Kind::Tenant, "house".to_owned()),
    );
    assert!(matches!(named, Outcome::Deleted(Err(_))));
}
