//! Large changes: staged in chunks, invisible until activated, and whole or absent after every fault.

use cluster::{Activation, Command, Outcome, Refused, StageOrder, State};
use trunk::{
    Account, ApplyError, Kind, Member, Money, Number, Rate, Resource, Row, Secret, TargetSpec,
    Tariff,
};

use crate::support::{name, trunk};
use crate::test_cluster::TestCluster;

fn test_cluster() -> TestCluster {
    let mut cluster = TestCluster::new(2);
    assert_eq!(
        cluster.propose(1, Command::RaiseVersion(cluster::APPLY_VERSION)),
        Outcome::Done
    );
    cluster
}

pub fn number(n: u32, of: &str) -> Resource {
    let e164 = name(&format!("+3120{n:07}"));
    let trunk = name(of);
    Resource::Number(Number::new(e164, trunk))
}

pub fn deck(rates: u32) -> Resource {
    let rate = |n: u32| Rate {
        incoming: false,
        prefix: format!("+1{n:06}").into(),
        per_minute: Money(n.into()).into(),
        setup: Money(0).into(),
        ..Default::default()
    };
    let rates = (0..rates).map(rate).collect();
    Resource::Tariff(Tariff {
        name: name("deck"),
        currency: "USD".to_owned(),
        increments: [60, 60],
        rates,
        ..Default::default()
    })
}

fn order(cluster: &mut TestCluster, order: StageOrder) -> Outcome {
    cluster.propose(1, Command::Stage(order))
}

/// Opens a stage of node 1 with these resources.
fn staged(cluster: &mut TestCluster, set: Vec<Resource>) {
    assert_eq!(order(cluster, StageOrder::Begin(7)), Outcome::Done);
    for row in set.into_iter().flat_map(Row::of) {
        // An item of the first kind is a row (`Item` in state/stage.rs).
        let bytes = [
            vec![0],
            bincode::serde::encode_to_vec(&row, bincode::config::standard()).unwrap(),
        ]
        .concat();
        assert_eq!(order(cluster, StageOrder::Chunk(7, bytes)), Outcome::Done);
    }
}

fn activate(cluster: &mut TestCluster) -> Outcome {
    order(cluster, StageOrder::Activate(7, Activation::Always))
}

fn put(cluster: &mut TestCluster, resource: Resource) {
    assert!(matches!(
        cluster.propose(2, Command::PutResources(vec![resource])),
        Outcome::Put(Ok(_))
    ));
}

fn numbers(cluster: &TestCluster) -> usize {
    cluster.state.resources().numbers.len()
}

const STALE: Outcome = Outcome::Refused(Refused::Stale);

#[test]
fn rows_count_from_their_activation_on_with_other_changes_made_meanwhile() {
    let mut cluster = test_cluster();
    // A number may come before its trunk.
    staged(
        &mut cluster,
        vec![number(1, "new"), deck(1_200), trunk("new", |_| {})],
    );
    put(&mut cluster, number(2, "t"));
    assert_eq!(
        (numbers(&cluster), cluster.state.resources().tariffs.len()),
        (1, 0)
    );
    assert_eq!(activate(&mut cluster), Outcome::Done);
    assert_eq!(numbers(&cluster), 2);
    assert_eq!(
        cluster.state.resources().get(Kind::Tariff, "deck"),
        Some(deck(1_200))
    );
    assert_eq!(cluster.state.stage_progress(), None);
}

#[test]
fn a_change_of_what_a_stage_changes_or_names_ends_the_stage() {
    let delete = |kind, name: &str| Command::DeleteResource {
        kind,
        name: name.to_owned(),
    };
    for other in [
        delete(Kind::Trunk, "u"),
        Command::PutResources(vec![number(1, "t")]),
    ] {
        let mut cluster = test_cluster();
        put(&mut cluster, trunk("u", |_| {}));
        staged(&mut cluster, vec![number(1, "u"), number(2, "u")]);
        assert!(matches!(
            cluster.propose(2, other),
            Outcome::Deleted(Ok(())) | Outcome::Put(Ok(_))
        ));
        assert_eq!(activate(&mut cluster), STALE);
        assert_eq!(cluster.state.resources().numbers_of("u").count(), 0);
    }
}

#[test]
fn a_stage_that_does_not_fit_changes_nothing() {
    let mut cluster = test_cluster();
    let before = cluster.state.resources().clone();
    staged(&mut cluster, vec![number(1, "t"), number(2, "nobody")]);
    let Outcome::Put(Err(error)) = activate(&mut cluster) else {
        panic!("it is refused")
    };
    assert_eq!(
        error.to_string(),
        "number +31200000002 names trunk nobody, which does not exist"
    );
    let alice = |trunk: &mut trunk::Trunk| {
        trunk.accounts = vec![Account {
            username: "alice".to_owned(),
            password: Secret::given("x"),
            auth_username: None,
        }]
    };
    staged(&mut cluster, vec![trunk("a", alice), trunk("b", alice)]);
    assert!(matches!(
        activate(&mut cluster),
        Outcome::Put(Err(ApplyError::SharedUsername { .. }))
    ));
    staged(&mut cluster, vec![number(1, "t")]);
    assert_eq!(
        order(&mut cluster, StageOrder::Chunk(7, vec![0, 0, 99])),
        Outcome::Refused(Refused::DamagedChunk)
    );
    assert_eq!(activate(&mut cluster), STALE);
    staged(&mut cluster, vec![number(1, "t")]);
    assert_eq!(
        order(
            &mut cluster,
            StageOrder::Activate(7, Activation::At(before.version - 1))
        ),
        STALE
    );
    staged(&mut cluster, vec![number(1, "t")]);
    assert_eq!(
        order(&mut cluster, StageOrder::Activate(7, Activation::IfEmpty)),
        Outcome::Refused(Refused::NotEmpty)
    );
    assert_eq!(*cluster.state.resources(), before);
}

#[test]
fn an_abandoned_stage_expires_and_makes_room() {
    let mut cluster = test_cluster();
    let begin =
        |cluster: &mut TestCluster| cluster.propose(2, Command::Stage(StageOrder::Begin(7)));
    staged(&mut cluster, vec![number(1, "t")]);
    cluster.pass(29_999);
    assert_eq!(begin(&mut cluster), Outcome::Refused(Refused::Busy));
    cluster.pass(1);
    assert_eq!(begin(&mut cluster), Outcome::Done);
    assert_eq!((activate(&mut cluster), numbers(&cluster)), (STALE, 0));
    // That of a node that has restarted goes at once.
    cluster.boot(2, &[]);
    assert_eq!(order(&mut cluster, StageOrder::Begin(8)), Outcome::Done);
}

#[test]
fn a_snapshot_holds_an_open_stage_and_has_no_large_chunk() {
    let mut cluster = test_cluster();
    put(&mut cluster, deck(200_000));
    staged(&mut cluster, vec![number(1, "t"), deck(700)]);
    put(&mut cluster, number(2, "t"));
    let chunks: Vec<Vec<u8>> = cluster.state.clone().into_snapshot(Vec::new()).collect();
    assert!(
        chunks.len() > 3
            && chunks
                .iter()
                .all(|chunk| chunk.len() < (1 << 20) + (16 << 10))
    );
    let (_, read) = State::from_snapshot(&chunks.concat()).unwrap();
    assert_eq!(read.full_digest(), cluster.state.full_digest());
    let mut ends = Vec::new();
    for state in [cluster.state.clone(), read] {
        let mut cluster = cluster.clone();
        cluster.state = state;
        assert_eq!(activate(&mut cluster), Outcome::Done);
        assert_eq!(
            (
                numbers(&cluster),
                cluster.state.resources().get(Kind::Tariff, "deck")
            ),
            (2, Some(deck(700)))
        );
        ends.push((cluster.state.digest(), cluster.state.full_digest()));
    }
    assert_eq!(ends[0], ends[1]);
}

#[test]
fn a_snapshot_keeps_the_account_numbers_of_staged_members() {
    let member = |text: &str| {
        Resource::Member(Box::new(Member {
            name: name(text),
            trunk: name("t"),
            target: TargetSpec::Account(1),
            account: Some(Box::new(Account {
                username: text.to_owned(),
                password: Secret::given("x"),
                auth_username: None,
            })),
            ..Member::default()
        }))
    };
    let mut running = test_cluster();
    // Each gets the first number: one in the draft, and one in the resources.
    staged(&mut running, vec![member("a")]);
    put(&mut running, member("b"));
    let chunks: Vec<Vec<u8>> = running.state.clone().into_snapshot(Vec::new()).collect();
    let mut restored = running.clone();
    restored.state = State::from_snapshot(&chunks.concat()).unwrap().1;
    assert_eq!(activate(&mut running), Outcome::Done);
    assert_eq!(activate(&mut restored), Outcome::Done);
    assert_eq!(restored.state.resources(), running.state.resources());
}

#[test]
fn a_snapshot_of_80f8b23_with_all_resources_in_one_section_above_64_mib_is_read() {
    let mut cluster = TestCluster::new(1);
    assert_eq!(cluster.propose(1, Command::RaiseVersion(13)), Outcome::Done);
    let tenant = |n| trunk::Tenant {
        name: name(&format!("t{n}")),
        account_sid: Some("x".repeat(8 << 20)),
        domain: None,
        credit: None,
        ..Default::default()
    };
    cluster.propose(
        1,
        Command::PutResources(
            (0..9)
                .map(|n| Resource::Tenant(Box::new(tenant(n))))
                .collect(),
        ),
    );
    let bytes = cluster
        .state
        .clone()
        .into_snapshot(Vec::new())
        .collect::<Vec<_>>()
        .concat();
    assert_eq!(
        State::from_snapshot(&bytes)
            .unwrap()
            .1
            .resources()
            .tenants
            .len(),
        9
    );
}

fn block(
    cluster: &mut TestCluster,
    tenant: Option<&str>,
    entries: std::ops::Range<u32>,
) -> Outcome {
    let add = entries
        .map(|n| trunk::Pattern::parse(&format!("+3161{n:07}"), None).unwrap())
        .collect();
    let list = trunk::ListId {
        tenant: tenant.map(name),
        kind: trunk::ListKind::Callers,
    };
    cluster.propose(
        2,
        Command::Blocklist(Box::new(trunk::ListChange {
            list,
            add,
            remove: Vec::new(),
        })),
    )
}

#[test]
fn block_lists_survive_an_open_stage_a_snapshot_and_a_backup() {
    let mut cluster = test_cluster();
    let version = cluster.state.resources().version;
    let digest = cluster.state.digest();
    assert_eq!(
        block(&mut cluster, Some("nobody"), 0..1),
        Outcome::Refused(Refused::UnknownTenant(name("nobody")))
    );
    assert_eq!(block(&mut cluster, None, 0..4_500), Outcome::Done);
    assert!(cluster.state.resources().version == version && cluster.state.digest() != digest);
    staged(&mut cluster, vec![number(1, "t")]);
    assert_eq!(block(&mut cluster, None, 4_500..4_501), Outcome::Done);
    let snapshot: Vec<u8> = cluster
        .state
        .clone()
        .into_snapshot(Vec::new())
        .flatten()
        .collect();
    let (_, read) = State::from_snapshot(&snapshot).unwrap();
    assert_eq!(
        (read.digest(), read.full_digest()),
        (cluster.state.digest(), cluster.state.full_digest())
    );
    cluster.state = read;
    assert_eq!(activate(&mut cluster), Outcome::Done);
    assert_eq!(
        (
            numbers(&cluster),
            cluster.state.resources().blocklists.count()
        ),
        (1, 4_501)
    );
    let backup =
        cluster::Restore::read(&cluster.state.backup().flatten().collect::<Vec<u8>>()).unwrap();
    assert_eq!(
        backup.resources().blocklists,
        cluster.state.resources().blocklists
    );
}

#[test]
fn numbers_are_deleted_all_or_none_and_stay_deleted_behind_a_stage() {
    let mut cluster = test_cluster();
    for n in 1..=3 {
        put(&mut cluster, number(n, "t"));
    }
    staged(&mut cluster, vec![number(4, "t")]);
    let mut delete = |all: [&str; 2]| {
        let edit =
            cluster::Edit::DeleteNumbers(cluster.state.resources().version, all.map(name).to_vec());
        matches!(
            cluster.propose(2, Command::Edit(Box::new(edit))),
            Outcome::Deleted(Ok(()))
        )
    };
    assert!(!delete(["+31200000001", "+31200000009"]));
    assert!(delete(["+31200000001", "+31200000002"]));
    assert_eq!(
        (activate(&mut cluster), numbers(&cluster)),
        (Outcome::Done, 2)
    );
}
