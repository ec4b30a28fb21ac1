//! Backups: what outlives a cluster comes back into an empty one, and into no other.

use cluster::{
    Command, Outcome, Place, Rebind, Refused, Register, Registered, Restore, SnapshotError,
};
use machine::{ClusterTime, WallTime};
use record::HomeId;
use trunk::settings::{Qop, Refresh};
use trunk::{Account, Host, Scope, Secret, Transport};

use crate::support::{flow, gateway, name, trunk};
use crate::test_cluster::{TestCluster, floating};

/// A cluster with a trunk whose account is registered at the floating home, and some calls admitted today.
fn busy() -> TestCluster {
    let mut cluster = TestCluster::with_homes(2, &[floating("f1", &[])]);
    put(&mut cluster);
    let home = cluster.home("f1").0;
    let registered = cluster.propose(1, Command::Register(Box::new(register(home))));
    assert!(
        matches!(registered, Outcome::Registered(Registered::Bound(ref all)) if all.len() == 1),
        "{registered:?}"
    );
    for _ in 0..3 {
        cluster.call_on("f1");
    }
    cluster
}

fn restore(backup: &Restore) -> Command {
    Command::Restore(Box::new(cluster::OldRestore::of_backup(backup).unwrap()))
}

fn put(cluster: &mut TestCluster) {
    let account = Account {
        username: "alice".to_owned(),
        password: Secret::given("x"),
        auth_username: None,
    };
    let line = trunk("line", |trunk| {
        trunk.settings.limits.per_day = Some(30);
        trunk.accounts = vec![account];
    });
    assert!(matches!(
        cluster.propose(1, Command::PutResources(vec![line, gateway("g", None)])),
        Outcome::Put(Ok(_))
    ));
}

fn register(home: HomeId) -> Register {
    let place = Place {
        contact: "sip:alice@192.0.2.9".to_owned(),
        path: Vec::new(),
        host: Host::Ip("192.0.2.9".parse().unwrap()),
        port: None,
        transport: Transport::Udp,
        flow: flow(),
        home,
        behind_nat: false,
        expires_s: 600,
        user_agent: None,
        at: WallTime(0),
    };
    let username = "alice".to_owned();
    let call_id = "c1".to_owned();
    let proof = auth::Use {
        issued: ClusterTime(1_000_000),
        salt: 5,
        nc: 1,
    };
    let change = Rebind::Put(Box::new(place));
    Register {
        trunk: name("line"),
        account: 1,
        username,
        call_id,
        cseq: 7,
        proof,
        change,
    }
}

#[test]
fn a_backup_is_restored_into_an_empty_cluster() {
    let before = busy();
    let backup = Restore::read(&before.state.backup().flatten().collect::<Vec<u8>>()).unwrap();
    assert_eq!(backup.registrations(), 1);
    // Its homes are of other ids.
    let mut after = TestCluster::empty(3, &[floating("f0", &[]), floating("f1", &[])]);
    assert_ne!(after.home("f1").0, before.home("f1").0);
    assert_eq!(after.propose(2, restore(&backup)), Outcome::Done);
    let trunk =
        |cluster: &TestCluster, of: &str| cluster.state.resources().trunks.get(&name(of)).cloned();
    assert!(trunk(&after, "line").is_some() && trunk(&after, "line") == trunk(&before, "line"));
    let day = |cluster: &TestCluster| cluster.state.usage(&Scope::Trunk(name("t"))).day;
    assert_eq!((day(&before), day(&after)), (3, 3));
    let binding = after.state.binding(&name("line"), 1).unwrap();
    assert_eq!(
        (binding.place.home, &*binding.place.contact),
        (after.home("f1").0, "sip:alice@192.0.2.9")
    );
    // Calls ended with their nodes.
    assert_eq!(
        (after.state.calls().len(), after.state.cdrs().len()),
        (0, 0)
    );
    assert!(after.state.is_consistent());
}

#[test]
fn an_account_whose_home_is_unknown_or_whose_time_is_over_is_not_registered() {
    let before = busy();
    let backup =
        || restore(&Restore::read(&before.state.backup().flatten().collect::<Vec<u8>>()).unwrap());
    let mut elsewhere = TestCluster::empty(1, &[floating("other", &[])]);
    assert_eq!(elsewhere.propose(1, backup()), Outcome::Done);
    let mut late = TestCluster::empty(1, &[floating("f1", &[])]);
    late.pass(601_000);
    assert_eq!(late.propose(1, backup()), Outcome::Done);
    assert_eq!(
        elsewhere.state.bindings().count() + late.state.bindings().count(),
        0
    );
}

#[test]
fn a_cluster_that_holds_something_is_not_restored() {
    let backup = Restore::read(&busy().state.backup().flatten().collect::<Vec<u8>>()).unwrap();
    let mut cluster = TestCluster::new(1);
    assert_eq!(
        cluster.propose(1, restore(&backup)),
        Outcome::Refused(Refused::NotEmpty)
    );
    assert_ne!(cluster.state.resources().trunks.len(), 0);
    assert!(!cluster.state.resources().trunks.contains_key(&name("line")));
}

#[test]
fn other_bytes_are_no_backup() {
    let state = busy().state;
    let snapshot: Vec<u8> = state
        .clone()
        .into_snapshot(b"raft".to_vec())
        .flatten()
        .collect();
    assert_eq!(Restore::read(&snapshot), Err(SnapshotError::Magic));
    let backup = state.backup().flatten().collect::<Vec<u8>>();
    assert_eq!(
        Restore::read(&backup[..backup.len() - 1]),
        Err(SnapshotError::Short)
    );
    let mut other = backup.clone();
    other[8] = 99;
    assert_eq!(Restore::read(&other), Err(SnapshotError::Version(99)));
    let mut damaged = backup;
    let last = damaged.len() - 1;
    damaged[last] ^= 1;
    assert!(matches!(
        Restore::read(&damaged),
        Err(SnapshotError::Damaged(_))
    ));
}

#[test]
fn a_version_without_staging_reports_that() {
    let mut cluster = TestCluster::new(1);
    assert!(!cluster.state.version().has_stages());
    for (version, knows) in [(13, false), (14, true)] {
        assert_eq!(
            cluster.propose(1, Command::RaiseVersion(version)),
            Outcome::Done
        );
        assert_eq!(cluster.state.version().has_stages(), knows);
    }
}

#[test]
fn a_key_that_older_programs_cannot_read_waits_until_there_are_none() {
    let dials = trunk("t", |t| {
        t.settings.identity.dial_prefixes = [("0".to_owned(), "+31".to_owned())].into()
    });
    let counts = trunk("t", |t| t.settings.access.qop = Qop::Required);
    let refreshes = trunk("t", |t| t.settings.timers.refresh = Refresh::Reinvite);
    let keys = [
        ("identity.dial_prefixes", 13, dials),
        ("access.qop", 13, counts),
        ("timers.refresh", 13, refreshes),
        (
            "timers.progress",
            14,
            trunk("t", |t| {
                t.settings.timers.progress = Some(std::time::Duration::from_secs(8))
            }),
        ),
    ];
    for (key, since, newer) in keys {
        let mut cluster = TestCluster::new(1);
        assert_eq!(
            cluster.propose(1, Command::RaiseVersion(since - 1)),
            Outcome::Done
        );
        let refused = cluster
            .state
            .version()
            .can_read(std::slice::from_ref(&newer))
            .unwrap_err();
        assert!(
            refused.to_string().contains(&format!("trunk t has {key}")),
            "{refused}"
        );
        assert_eq!(
            cluster.state.version().can_read(&[trunk("t", |_| {})]),
            Ok(())
        );
        assert_eq!(
            cluster.propose(1, Command::RaiseVersion(since)),
            Outcome::Done
        );
        assert_eq!(cluster.state.version().can_read(&[newer]), Ok(()));
    }
}

#[test]
fn reading_a_backup_ends_when_memory_runs_out() {
    let bytes: Vec<u8> = TestCluster::new(1).state.backup().flatten().collect();
    assert_eq!(
        Restore::read_while(&bytes, &mut || false),
        Err(cluster::SnapshotError::Memory)
    );
}
