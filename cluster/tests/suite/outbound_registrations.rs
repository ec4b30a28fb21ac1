//! Outbound registrations in the replicated state: their homes, their owners, and what is retained.

use cluster::{
    Command, DrainedUntil, Outcome, Refused, RegistrationRoute, RegistrationStep,
    RegistrationUpdate, State,
};
use machine::WallTime;
use record::{Epoch, HomeId, NodeId};
use trunk::{Account, Gateway, Resource, Secret, SipTarget, Transport};

use crate::support::name;
use crate::test_cluster::{TestCluster, floating};

fn carrier(register: bool) -> Gateway {
    let account = |username: &str| Account {
        username: username.to_owned(),
        password: Secret::given("x"),
        auth_username: None,
    };
    let mut gateway = crate::support::positional_gateway("carrier");
    gateway.targets = vec![trunk::SipTarget::parse("sip:192.0.2.1").unwrap()];
    gateway.register = register;
    gateway.accounts = vec![account("one"), account("two")];
    gateway
}

/// Nodes with a carrier, at a version that knows registrations of ours.
fn test_cluster(nodes: u64, homes: usize) -> TestCluster {
    let homes: Vec<_> = (1..=homes)
        .map(|n| floating(&format!("f{n}"), &[]))
        .collect();
    let mut cluster = TestCluster::with_homes(nodes, &homes);
    put(&mut cluster, true);
    assert_eq!(cluster.propose(1, Command::RaiseVersion(3)), Outcome::Done);
    cluster
}

fn put(cluster: &mut TestCluster, register: bool) {
    let set = vec![Resource::Gateway(Box::new(carrier(register)))];
    let by = cluster
        .state
        .nodes()
        .find(|(_, node)| node.alive)
        .unwrap()
        .0
        .0;
    assert!(matches!(
        cluster.propose(by, Command::PutResources(set)),
        Outcome::Put(Ok(_))
    ));
}

/// The homes of both accounts, and their holders.
fn assigned_homes(cluster: &TestCluster) -> Vec<(HomeId, u64)> {
    let gateway = cluster.state.resources().gateways[&name("carrier")].clone();
    let seats = cluster.state.registration_homes(&gateway);
    let held = |home: HomeId| (home, cluster.state.home(home).unwrap().holder.unwrap().0);
    seats
        .into_iter()
        .map(|home| held(home.expect("somebody lives")))
        .collect()
}

fn nodes(cluster: &TestCluster) -> Vec<u64> {
    assigned_homes(cluster)
        .into_iter()
        .map(|(_, node)| node)
        .collect()
}

fn update(cluster: &TestCluster, account: u8, home: HomeId, step: RegistrationStep) -> Command {
    let epoch = cluster.state.home(home).map_or(Epoch(0), |home| home.epoch);
    Command::RegistrationUpdate(Box::new(RegistrationUpdate {
        gateway: name("carrier"),
        account,
        home,
        epoch,
        step,
    }))
}

fn claim(account: u8, home: HomeId) -> RegistrationStep {
    let username = ["one", "two"][usize::from(account) - 1].to_owned();
    RegistrationStep::Claim {
        username,
        contact: format!("sip:{account}@home-{}", home.0),
    }
}

fn bound() -> RegistrationStep {
    RegistrationStep::Bound {
        target: "sip:192.0.2.1".to_owned(),
        expires_s: 60,
        at: WallTime(1),
    }
}

/// Both claimed where they should be, and bound.
fn settle(cluster: &mut TestCluster) {
    for ((home, node), account) in assigned_homes(cluster).into_iter().zip(1u8..) {
        for step in [claim(account, home), bound()] {
            let command = update(cluster, account, home, step);
            assert_eq!(cluster.propose(node, command), Outcome::Done);
        }
    }
}

const STALE: Outcome = Outcome::Refused(Refused::Stale);

#[test]
fn an_older_version_refuses_outbound_registrations() {
    let mut cluster = TestCluster::new(2);
    put(&mut cluster, true);
    let (home, node) = assigned_homes(&cluster)[0];
    let command = update(&cluster, 1, home, claim(1, home));
    assert!(!cluster.state.version().records_registrations());
    assert_eq!(cluster.propose(node, command.clone()), STALE);
    assert_eq!(cluster.propose(1, Command::RaiseVersion(3)), Outcome::Done);
    assert!(cluster.state.version().records_registrations());
    assert_eq!(cluster.propose(node, command), Outcome::Done);
}

#[test]
fn two_accounts_are_at_two_nodes_and_only_what_a_death_took_moves() {
    for homes in [0, 5] {
        let mut cluster = test_cluster(5, homes);
        settle(&mut cluster);
        // One dies after the other, always one that has an account, until one is left.
        for left in (1..5).rev() {
            let before = nodes(&cluster);
            assert_ne!(before[0], before[1]);
            let dies = before[left % 2];
            assert_eq!(cluster.evict(dies), Outcome::Done);
            let after = nodes(&cluster);
            let other = (left + 1) % 2;
            assert!(!after.contains(&dies));
            if left > 1 {
                assert_ne!(after[0], after[1], "two of {left}");
                assert_eq!(after[other], before[other], "what lives stays");
            } else {
                assert_eq!(after, [before[other]; 2], "one node has both");
            }
            settle(&mut cluster);
        }
    }
}

#[test]
fn a_second_node_takes_one_of_two_and_a_drained_one_gives_its_own() {
    let mut cluster = test_cluster(1, 0);
    settle(&mut cluster);
    assert_eq!(nodes(&cluster), [1, 1]);
    cluster.boot(2, &[]);
    let spread = nodes(&cluster);
    assert_eq!(spread, [1, 2]);
    // The first stays with its claim; the second is claimed still, until its node lets go of it.
    let (home, node) = assigned_homes(&cluster)[1];
    let takes = update(&cluster, 2, home, claim(2, home));
    assert_eq!(cluster.propose(node, takes.clone()), STALE);
    let (old, _, _) = cluster.home("n1");
    let release = update(&cluster, 2, old, RegistrationStep::Release);
    assert_eq!(cluster.propose(1, release), Outcome::Done);
    assert_eq!(cluster.propose(node, takes), Outcome::Done);

    let drain = Command::Drain {
        node: NodeId(1),
        until: DrainedUntil::Resume,
    };
    assert_eq!(cluster.propose(2, drain), Outcome::Done);
    assert_eq!(nodes(&cluster), [2, 2]);
    assert_eq!(
        cluster.propose(2, Command::Resume(NodeId(1))),
        Outcome::Done
    );
    assert_eq!(nodes(&cluster), [1, 2]);
}

#[test]
fn a_claim_is_its_nodes_alone_and_ends_with_its_epoch() {
    let mut cluster = test_cluster(3, 0);
    settle(&mut cluster);
    let (home, node) = assigned_homes(&cluster)[0];
    let other = (1..=3).find(|id| !nodes(&cluster).contains(id)).unwrap();
    let (elsewhere, ..) = cluster.home(&format!("n{other}"));
    for step in [claim(1, elsewhere), bound(), RegistrationStep::Release] {
        let command = update(&cluster, 1, elsewhere, step);
        assert_eq!(cluster.propose(other, command), STALE, "it is another's");
    }
    let late = update(&cluster, 1, home, bound());
    cluster.evict(node);
    assert_eq!(cluster.propose(node, late), STALE, "its epoch is over");
    let (next, taker) = assigned_homes(&cluster)[0];
    assert_eq!(taker, other);
    let command = update(&cluster, 1, next, bound());
    assert_eq!(cluster.propose(taker, command), STALE, "it was not claimed");
    let command = update(&cluster, 1, next, claim(1, next));
    assert_eq!(cluster.propose(taker, command), Outcome::Done);
    // The former Contact is kept for the next REGISTER, and dropped after it.
    let former = |state: &State| {
        state
            .outbound_registration(&name("carrier"), 1)
            .unwrap()
            .former
            .clone()
    };
    assert_eq!(former(&cluster.state), [format!("sip:1@home-{}", home.0)]);
    let command = update(&cluster, 1, next, bound());
    assert_eq!(cluster.propose(taker, command), Outcome::Done);
    assert!(former(&cluster.state).is_empty());
}

#[test]
fn a_home_that_moves_takes_its_registration_along() {
    let mut cluster = test_cluster(2, 1);
    settle(&mut cluster);
    // The first node holds the floating home: whichever account is there is registered from it.
    let (home, ..) = cluster.home("f1");
    let index = nodes(&cluster).iter().position(|node| *node == 1).unwrap();
    let account = u8::try_from(index).unwrap() + 1;
    assert_eq!(assigned_homes(&cluster)[index].0, home);
    cluster.evict(1);
    assert_eq!(assigned_homes(&cluster)[index], (home, 2));
    let command = update(&cluster, account, home, claim(account, home));
    assert_eq!(cluster.propose(2, command), Outcome::Done);
    // The carrier's binding still points there, so no former Contact has to be removed.
    let registration = cluster
        .state
        .outbound_registration(&name("carrier"), account)
        .unwrap();
    assert!(
        registration.is_bound(cluster.state.time())
            && registration.former.is_empty()
            && registration.node == NodeId(2)
    );
}

#[test]
fn a_claim_requires_the_account_and_the_assigned_home() {
    let mut cluster = test_cluster(3, 0);
    let (home, node) = assigned_homes(&cluster)[0];
    let wrong = RegistrationStep::Claim {
        username: "two".to_owned(),
        contact: "sip:x".to_owned(),
    };
    let command = update(&cluster, 1, home, wrong);
    assert_eq!(cluster.propose(node, command), STALE);
    for account in [0, 3] {
        let command = update(&cluster, account, home, claim(1, home));
        assert_eq!(cluster.propose(node, command), STALE);
    }
    let other = (1..=3).find(|id| *id != node).unwrap();
    let (elsewhere, ..) = cluster.home(&format!("n{other}"));
    let command = update(&cluster, 1, elsewhere, claim(1, elsewhere));
    assert_eq!(cluster.propose(other, command), STALE);
}

#[test]
fn an_unconfigured_registration_is_forgotten() {
    let mut cluster = test_cluster(2, 0);
    settle(&mut cluster);
    assert_eq!(cluster.state.outbound_registrations().len(), 2);
    put(&mut cluster, false);
    assert_eq!(cluster.state.outbound_registrations().len(), 0);
}

/// RFC 3608 §6.1: bound by a way with this Route.
fn led(route: &str) -> RegistrationStep {
    let way = RegistrationRoute {
        target: SipTarget::parse("sip:192.0.2.1").unwrap(),
        transport: Transport::Udp,
        address: "192.0.2.1:5060".parse().unwrap(),
        route: vec![route.to_owned()],
    };
    RegistrationStep::Led {
        way: Box::new(way),
        expires_s: 60,
        at: WallTime(1),
    }
}

/// Which of our accounts leads to the carrier from a home, and by which Route.
fn route(state: &State, home: HomeId) -> Option<(&str, &str)> {
    let (registration, way) = state.registration_route(
        &name("carrier"),
        &SipTarget::parse("sip:192.0.2.1").unwrap(),
        home,
    )?;
    Some((registration.username.as_str(), way.route[0].as_str()))
}

#[test]
fn calls_use_the_route_of_a_registration_until_it_expires() {
    let mut cluster = test_cluster(2, 0);
    settle(&mut cluster);
    let [(first, one), (second, two)] = assigned_homes(&cluster)[..] else {
        panic!("two accounts")
    };
    let propose = |cluster: &mut TestCluster, node, account, home, step| {
        let command = update(cluster, account, home, step);
        cluster.propose(node, command)
    };
    // Nodes of version 3 could not read it.
    assert_eq!(propose(&mut cluster, one, 1, first, led("r1")), STALE);
    assert!(!cluster.state.version().records_registration_routes());
    assert_eq!(cluster.propose(1, Command::RaiseVersion(13)), Outcome::Done);
    assert!(
        cluster.state.version().records_registration_routes()
            && route(&cluster.state, first).is_none()
    );
    assert_eq!(
        propose(&mut cluster, one, 1, first, led("r1")),
        Outcome::Done
    );
    assert_eq!(
        route(&cluster.state, second),
        Some(("one", "r1")),
        "better than none"
    );
    assert_eq!(
        propose(&mut cluster, two, 2, second, led("r2")),
        Outcome::Done
    );
    assert_eq!(
        (route(&cluster.state, first), route(&cluster.state, second)),
        (Some(("one", "r1")), Some(("two", "r2")))
    );
    let elsewhere = SipTarget::parse("sip:192.0.2.2").unwrap();
    assert!(
        cluster
            .state
            .registration_route(&name("carrier"), &elsewhere, first)
            .is_none()
    );

    // A snapshot has it.
    let bytes: Vec<u8> = cluster
        .state
        .clone()
        .into_snapshot(Vec::new())
        .flatten()
        .collect();
    let (_, read) = State::from_snapshot(&bytes).unwrap();
    assert!(read.is_consistent() && route(&read, first) == route(&cluster.state, first));
    assert_eq!(
        (read.digest(), read.full_digest()),
        (cluster.state.digest(), cluster.state.full_digest())
    );

    // A timeout keeps the Service-Route; a rejection discards it.
    let failed = |status| RegistrationStep::Failed {
        target: "sip:192.0.2.1".to_owned(),
        status,
        at: WallTime(2),
    };
    assert_eq!(
        propose(&mut cluster, two, 2, second, failed(408)),
        Outcome::Done
    );
    assert_eq!(route(&cluster.state, second), Some(("two", "r2")));
    assert_eq!(
        propose(&mut cluster, two, 2, second, failed(403)),
        Outcome::Done
    );
    assert_eq!(route(&cluster.state, second), Some(("one", "r1")));

    // A dead node's successor uses the same route before it has registered, and none after the binding expires.
    assert_eq!(cluster.evict(one), Outcome::Done);
    assert_eq!(
        propose(&mut cluster, two, 1, second, claim(1, second)),
        Outcome::Done
    );
    assert_eq!(route(&cluster.state, second), Some(("one", "r1")));
    cluster.pass(61_000);
    assert_eq!(cluster.propose(two, Command::Tick), Outcome::Done);
    assert_eq!(route(&cluster.state, second), None);
}

/// The snapshot of a cluster that registers nowhere is what it was before there were registrations.
#[test]
fn a_snapshot_keeps_registrations_and_omits_an_empty_table() {
    let mut cluster = test_cluster(2, 0);
    let snapshot = |state: &State| {
        state
            .clone()
            .into_snapshot(Vec::new())
            .flatten()
            .collect::<Vec<u8>>()
    };
    let empty = snapshot(&cluster.state);
    settle(&mut cluster);
    let bytes = snapshot(&cluster.state);
    assert!(bytes.len() > empty.len());
    let (_, read) = State::from_snapshot(&bytes).unwrap();
    assert!(read.is_consistent());
    assert_eq!(
        (read.digest(), read.full_digest()),
        (cluster.state.digest(), cluster.state.full_digest())
    );
    let known = |state: &State| {
        state
            .outbound_registrations()
            .map(|(_, n, registration)| (n, registration.clone()))
            .collect::<Vec<_>>()
    };
    assert_eq!(known(&read), known(&cluster.state));
    assert_eq!(
        State::from_snapshot(&empty)
            .unwrap()
            .1
            .outbound_registrations()
            .len(),
        0
    );
}
