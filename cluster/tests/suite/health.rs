//! Target health in the replicated state: which node may report it, and what is retained.

use cluster::{
    Command, DrainedUntil, Outcome, Place, ProbeAssignment, Rebind, Refused, Register, Registered,
    State, Turn, Turned,
};
use machine::{ClusterTime, WallTime};
use record::{Epoch, HomeId, NodeId};
use trunk::{Account, Host, Resource, Secret, SipTarget, Transport, Trunk};

use crate::support::{flow, name};
use crate::test_cluster::TestCluster;

/// Nodes with a gateway of `targets` targets, at a version that probes them.
fn test_cluster(nodes: u64, targets: u8) -> TestCluster {
    let mut cluster = TestCluster::new(nodes);
    put(&mut cluster, targets, false);
    assert_eq!(cluster.propose(1, Command::RaiseVersion(3)), Outcome::Done);
    cluster
}

fn target(last: u8) -> SipTarget {
    SipTarget::parse(&format!("sip:192.0.2.{last}")).unwrap()
}

fn put(cluster: &mut TestCluster, targets: u8, register: bool) {
    let mut gateway = crate::support::positional_gateway("carrier");
    gateway.targets = (1..=targets).map(target).collect();
    gateway.register = register;
    gateway.accounts = vec![Account {
        username: "one".to_owned(),
        password: Secret::given("x"),
        auth_username: None,
    }];
    let by = cluster
        .state
        .nodes()
        .find(|(_, node)| node.alive)
        .unwrap()
        .0
        .0;
    let set = vec![Resource::Gateway(Box::new(gateway))];
    assert!(matches!(
        cluster.propose(by, Command::PutResources(set)),
        Outcome::Put(Ok(_))
    ));
}

fn health_report(watched: &ProbeAssignment, turn: Turn) -> Command {
    let ProbeAssignment {
        target,
        home,
        epoch,
        ..
    } = watched.clone();
    Command::Health(Box::new(Turned {
        target,
        home,
        epoch,
        turn,
    }))
}

fn watched(cluster: &TestCluster, last: u8) -> ProbeAssignment {
    cluster
        .state
        .probe_assignments()
        .into_iter()
        .find(|watched| watched.target == target(last))
        .expect("it is asked")
}

/// The probes of the carrier's targets.
fn all_watched(cluster: &TestCluster) -> Vec<ProbeAssignment> {
    let ours: Vec<SipTarget> = (0..=255).map(target).collect();
    cluster
        .state
        .probe_assignments()
        .into_iter()
        .filter(|watched| ours.contains(&watched.target))
        .collect()
}

/// The nodes that ask, by target.
fn watchers(cluster: &TestCluster) -> Vec<u64> {
    all_watched(cluster)
        .iter()
        .map(|watched| watched.node.0)
        .collect()
}

const DOWN: Turn = Turn::Down {
    status: 408,
    at: WallTime(8),
};
const STALE: Outcome = Outcome::Refused(Refused::Stale);

#[test]
fn a_target_is_down_until_its_prober_reports_it_up() {
    let mut cluster = test_cluster(3, 2);
    let probe = watched(&cluster, 1);
    assert_eq!(
        cluster.propose(probe.node.0, health_report(&probe, DOWN)),
        Outcome::Done
    );
    let down = |state: &State, last| {
        state
            .down(&target(last))
            .map(|down| (down.status, down.since, down.node))
    };
    assert_eq!(
        down(&cluster.state, 1),
        Some((408, WallTime(8), probe.node))
    );
    assert_eq!(
        (down(&cluster.state, 2), cluster.state.targets_down()),
        (None, 1)
    );
    // The user part of the URI is ignored.
    assert!(
        cluster
            .state
            .down(&SipTarget::parse("sip:desk@192.0.2.1").unwrap())
            .is_some()
    );
    assert_eq!(
        cluster.propose(probe.node.0, health_report(&probe, Turn::Up)),
        Outcome::Done
    );
    assert_eq!(
        (down(&cluster.state, 1), cluster.state.targets_down()),
        (None, 0)
    );
}

#[test]
fn only_the_prober_reports_and_only_in_its_epoch() {
    let mut cluster = test_cluster(3, 1);
    let probe = watched(&cluster, 1);
    let other = (1..=3).find(|node| *node != probe.node.0).unwrap();
    let (home, _, epoch) = cluster.home(&format!("n{other}"));
    let foreign = ProbeAssignment {
        home,
        epoch: Epoch(epoch),
        ..probe.clone()
    };
    assert_eq!(cluster.propose(other, health_report(&foreign, DOWN)), STALE);
    assert_eq!(cluster.propose(other, health_report(&probe, DOWN)), STALE);
    let unknown = ProbeAssignment {
        target: target(9),
        ..probe.clone()
    };
    assert_eq!(
        cluster.propose(probe.node.0, health_report(&unknown, DOWN)),
        STALE
    );
    cluster.evict(probe.node.0);
    assert_eq!(
        cluster.propose(probe.node.0, health_report(&probe, DOWN)),
        STALE
    );
    assert_eq!(cluster.state.targets_down(), 0);
}

/// A target's health survives the death of its prober; no other probe moves.
#[test]
fn a_death_moves_the_probes_of_the_dead_node_and_keeps_their_results() {
    let mut cluster = test_cluster(4, 40);
    let before = watchers(&cluster);
    for node in 1..=4 {
        let share = before.iter().filter(|watcher| **watcher == node).count();
        assert!((3..=20).contains(&share), "node {node} asks {share} of 40");
    }
    let probe = watched(&cluster, 7);
    assert_eq!(
        cluster.propose(probe.node.0, health_report(&probe, DOWN)),
        Outcome::Done
    );
    cluster.evict(probe.node.0);
    for (was, is) in before.iter().zip(watchers(&cluster)) {
        assert!(
            if *was == probe.node.0 {
                is != *was
            } else {
                is == *was
            },
            "{was} became {is}"
        );
    }
    assert!(cluster.state.down(&target(7)).is_some());
    let next = watched(&cluster, 7);
    assert_eq!(
        cluster.propose(next.node.0, health_report(&next, Turn::Up)),
        Outcome::Done
    );
    assert!(cluster.state.down(&target(7)).is_none());
}

/// A carrier sees one address of ours for REGISTER, OPTIONS and calls; the twin does not register.
#[test]
fn the_node_that_registers_with_a_gateway_probes_its_targets() {
    let mut cluster = test_cluster(4, 40);
    put(&mut cluster, 40, true);
    let gateway = cluster.state.resources().gateways[&name("carrier")].clone();
    let seat = cluster.state.registration_homes(&gateway)[0].unwrap();
    assert!(all_watched(&cluster).iter().all(|probe| probe.home == seat));
    put(&mut cluster, 40, false);
    assert!(all_watched(&cluster).iter().any(|probe| probe.home != seat));
}

#[test]
fn neither_a_drained_node_nor_an_older_cluster_probes() {
    let mut cluster = TestCluster::new(2);
    put(&mut cluster, 20, false);
    assert_eq!(cluster.state.probe_assignments(), []);

    let version = cluster.state.probe_assignments_version();
    assert_eq!(cluster.propose(1, Command::RaiseVersion(3)), Outcome::Done);
    assert_ne!(cluster.state.probe_assignments_version(), version);
    assert!(watchers(&cluster).contains(&1));
    let drain = Command::Drain {
        node: NodeId(1),
        until: DrainedUntil::Resume,
    };
    assert_eq!(cluster.propose(2, drain), Outcome::Done);
    assert_eq!(watchers(&cluster), [2; 20]);
}

/// The snapshot of a cluster whose targets are all up is what it was before any was asked.
#[test]
fn a_snapshot_keeps_down_targets_while_they_are_configured() {
    let mut cluster = test_cluster(2, 2);
    let snapshot = |state: &State| {
        state
            .clone()
            .into_snapshot(Vec::new())
            .flatten()
            .collect::<Vec<u8>>()
    };
    let empty = snapshot(&cluster.state).len();
    let probe = watched(&cluster, 2);
    assert_eq!(
        cluster.propose(probe.node.0, health_report(&probe, DOWN)),
        Outcome::Done
    );
    let bytes = snapshot(&cluster.state);
    assert!(bytes.len() > empty);
    let (_, read) = State::from_snapshot(&bytes).unwrap();
    assert!(read.is_consistent() && read.down(&target(2)).is_some());
    assert_eq!(
        (read.digest(), read.full_digest()),
        (cluster.state.digest(), cluster.state.full_digest())
    );
    put(&mut cluster, 1, false);
    assert_eq!(cluster.state.targets_down(), 0);
}

/// A PBX with one account, which probes or not.
fn put_pbx(cluster: &mut TestCluster, seconds: u64) {
    let mut pbx = Trunk::new(name("pbx"));
    pbx.accounts = vec![Account {
        username: "one".to_owned(),
        password: Secret::given("p"),
        auth_username: None,
    }];
    pbx.settings.probe.interval = std::time::Duration::from_secs(seconds);
    assert!(matches!(
        cluster.propose(
            1,
            Command::PutResources(vec![Resource::Trunk(Box::new(pbx))])
        ),
        Outcome::Put(Ok(_))
    ));
}

/// Its account registers at a home, as being there; or leaves.
fn register(cluster: &mut TestCluster, cseq: u32, home: HomeId, at: Option<(u8, Transport, bool)>) {
    let place = |(last, transport, behind_nat): (u8, Transport, bool)| Place {
        contact: "sip:one@10.0.0.1".to_owned(),
        path: Vec::new(),
        host: Host::Ip([192, 0, 2, last].into()),
        port: None,
        transport,
        flow: flow(),
        home,
        behind_nat,
        expires_s: 60,
        user_agent: None,
        at: WallTime(8),
    };
    let register = Register {
        trunk: name("pbx"),
        account: 1,
        username: "one".to_owned(),
        call_id: "c".to_owned(),
        cseq,
        proof: auth::Use {
            issued: ClusterTime(1_000_000),
            salt: u64::from(cseq),
            nc: 1,
        },
        change: at.map_or(Rebind::Clear, |at| Rebind::Put(Box::new(place(at)))),
    };
    assert!(matches!(
        cluster.propose(1, Command::Register(Box::new(register))),
        Outcome::Registered(Registered::Bound(_))
    ));
}

/// KW27: an account is probed from the home at which it registered, which may be the only one that its NAT admits.
#[test]
fn an_account_is_probed_from_its_home_until_it_unregisters() {
    let mut cluster = test_cluster(3, 0);
    put_pbx(&mut cluster, 20);
    let (home, ..) = cluster.home("n2");
    register(&mut cluster, 1, home, Some((50, Transport::Udp, true)));
    let probe = watched(&cluster, 50);
    assert_eq!(
        (probe.home, probe.node, probe.probe.interval.as_secs()),
        (home, NodeId(2), 20)
    );
    assert_eq!(
        cluster.propose(2, health_report(&probe, DOWN)),
        Outcome::Done
    );
    assert!(cluster.state.down(&target(50)).is_some());
    // It registers again, from there: that is no answer to OPTIONS.
    register(&mut cluster, 2, home, Some((50, Transport::Udp, true)));
    assert!(cluster.state.down(&target(50)).is_some());
    let before = cluster.state.bindings_version();
    register(&mut cluster, 3, home, Some((51, Transport::Udp, true)));
    assert_ne!(cluster.state.bindings_version(), before);
    assert!(cluster.state.down(&target(50)).is_none() && cluster.state.targets_down() == 0);
    let probe = watched(&cluster, 51);
    assert_eq!(
        cluster.propose(2, health_report(&probe, DOWN)),
        Outcome::Done
    );
    register(&mut cluster, 4, home, None);
    assert_eq!(
        (all_watched(&cluster), cluster.state.targets_down()),
        (Vec::new(), 0)
    );
}

/// Control cases: no probes without `probe`, nor on a connection that only the peer can open: its state shows health.
#[test]
fn accounts_that_are_not_probed() {
    let mut cluster = test_cluster(3, 0);
    put_pbx(&mut cluster, 20);
    let (home, ..) = cluster.home("n2");
    let mut asked = |cseq, transport, behind_nat| {
        register(&mut cluster, cseq, home, Some((50, transport, behind_nat)));
        cluster
            .state
            .probe_assignments()
            .into_iter()
            .any(|probe| probe.home == home)
    };
    assert!(
        asked(1, Transport::Udp, false)
            && asked(2, Transport::Udp, true)
            && asked(3, Transport::Tcp, false)
    );
    assert!(!asked(4, Transport::Tcp, true) && !asked(5, Transport::Tls, false));
    register(&mut cluster, 6, home, Some((50, Transport::Udp, false)));
    put_pbx(&mut cluster, 0);
    assert_eq!(all_watched(&cluster), []);
}
