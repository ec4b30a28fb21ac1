//! A node's membership from end to end, in virtual time on a disk that crashes.

use crate::support::{
    MemDisk, World, admit, config, confirm, end, gateway, pause, trunk, virtually,
};
use cluster::{Command, Health, Outcome, Urgency};
use record::CallCommand;

async fn place_call(cluster: &cluster::Cluster, n: u64) {
    let held = cluster.booted().homes[0].clone();
    let id = record::CallId::new(cluster.booted().incarnation, n);
    let propose = |command: CallCommand| {
        let urgency = if command.is_urgent() {
            Urgency::Urgent
        } else {
            Urgency::Lazy
        };
        cluster
            .proposer()
            .propose(held.home, held.epoch, id, command, urgency);
    };
    propose(CallCommand::Admit(admit(id.0, "t", &["g"]).into()));
    pause(7).await;
    propose(confirm(1_800_000_001_000));
    pause(7).await;
    if n.is_multiple_of(2) {
        propose(end(200, 1_800_000_002_000));
    }
    pause(30).await;
}

#[test]
fn a_proposal_comes_back_as_an_outcome_and_survives_a_restart() {
    virtually(|| async {
        let world = World::new(MemDisk::default(), 1);
        let cluster = world.open(config()).await;
        assert_eq!(cluster.booted().incarnation.0, 1);
        let put = cluster
            .put(vec![trunk("t", |_| ()), gateway("g", None)])
            .await
            .unwrap()
            .unwrap();
        assert_eq!(put.len(), 2);
        for n in 1..=10 {
            place_call(&cluster, n).await;
        }
        pause(1000).await;
        let observed = std::mem::take(&mut *world.observed.lock().unwrap());
        let reported = observed
            .outcomes
            .iter()
            .filter(|(command, _)| matches!(command, Command::Call { .. }));
        assert!(reported.clone().all(|(_, outcome)| {
            matches!(
                outcome,
                Outcome::Call(record::Outcome::Target(0) | record::Outcome::Done)
            )
        }));
        assert_eq!(reported.count(), 10 + 10 + 5);
        let (digest, full) = cluster.read(|state| (state.digest(), state.full_digest()));
        assert_eq!(
            cluster.read(|state| (state.calls().len(), state.cdrs_made())),
            (5, 5)
        );
        cluster.close().await;
        let disk = world.crash(&mut machine::Rng::from_u64(3));

        // The same state comes out of the log; then this life's boot changes it.
        let world = World::new(disk, 2);
        let again = world.open(config()).await;
        assert_eq!(again.booted().incarnation.0, 2);
        assert_eq!(again.booted().homes[0].epoch.0, 2);
        assert_eq!(
            again.read(|state| (state.calls().len(), state.cdrs_made())),
            (5, 5)
        );
        assert_ne!(
            again.read(|state| (state.digest(), state.full_digest())),
            (digest, full)
        );
        assert!(again.read(cluster::State::is_consistent));
    });
}

#[test]
fn a_full_disk_stops_commits_until_there_is_room_and_nothing_is_lost() {
    virtually(|| async {
        let world = World::new(MemDisk::default(), 4);
        let cluster = world.open(config()).await;
        cluster
            .put(vec![trunk("t", |_| ()), gateway("g", None)])
            .await
            .unwrap()
            .unwrap();
        pause(500).await;
        let used: u64 = env::Disk::list(&world.disk)
            .unwrap()
            .iter()
            .map(|file| file.len)
            .sum();
        world.disk.limit(used + 8192);
        let mut placed = 0;
        while matches!(cluster.health(), Health::Ready) {
            placed += 1;
            assert!(placed < 200, "the disk never fills");
            place_call(&cluster, placed * 2 + 1).await;
        }
        assert!(matches!(cluster.health(), Health::DiskFull));
        place_call(&cluster, placed * 2 + 3).await;
        pause(3000).await;
        assert!(world.disk.counts().refused > 2, "{:?}", world.disk.counts());
        let backlog = cluster.proposer().backlog();
        assert!(
            backlog.commands >= 2 && backlog.oldest.as_secs() >= 3,
            "{backlog:?}"
        );
        assert!((cluster.read(|state| state.calls().len()) as u64) < placed + 1);
        world.disk.limit(u64::MAX);
        pause(1000).await;
        assert!(matches!(cluster.health(), Health::Ready));
        assert_eq!(cluster.proposer().backlog().commands, 0);
        assert_eq!(cluster.read(|state| state.calls().len()) as u64, placed + 1);
    });
}

#[test]
fn a_node_that_starts_on_a_full_disk_joins_in_when_there_is_room() {
    // Found by banyan-sim, seed 317: what the full disk had refused was not tried again before the boot was over.
    virtually(|| async {
        let world = World::new(MemDisk::default(), 4);
        world.open(config()).await.close().await;
        let world = World::new(world.crash(&mut machine::Rng::from_u64(3)), 5);
        world.disk.set_full(true);
        let make_room = async {
            pause(3_000).await;
            let refused = world.disk.counts().refused;
            world.disk.set_full(false);
            refused
        };
        let (again, refused) = tokio::join!(world.open(config()), make_room);
        assert!(refused > 0, "the start met the full disk");
        assert_eq!(again.booted().incarnation.0, 2);
    });
}

#[test]
fn a_snapshot_shortens_the_log_and_both_ways_of_recovery_agree() {
    virtually(|| async {
        let world = World::new(MemDisk::default(), 6);
        let mut configuration = config();
        configuration.snapshot_every = 512 << 10;
        let cluster = world.open(configuration.clone()).await;
        cluster
            .put(vec![trunk("t", |_| ()), gateway("g", None)])
            .await
            .unwrap()
            .unwrap();
        // More entries than the log keeps behind a snapshot.
        for n in 1..=1300 {
            place_call(&cluster, n * 2).await;
        }
        pause(2000).await;
        let files = env::Disk::list(&world.disk).unwrap();
        let names: Vec<&str> = files.iter().map(|file| file.name.as_str()).collect();
        assert_eq!(
            names.iter().filter(|name| name.ends_with(".snap")).count(),
            1,
            "{names:?}"
        );
        assert!(!names.contains(&"log-0000000001.seg"), "{names:?}");
        let made = cluster.read(cluster::State::cdrs_made);
        assert_eq!(made, 1300);
        drop(cluster);
        let world = World::new(world.crash(&mut machine::Rng::from_u64(1)), 7);
        let again = world.open(configuration).await;
        assert_eq!(
            again.read(|state| (state.cdrs_made(), state.calls().len())),
            (1300, 0)
        );
        assert!(again.read(cluster::State::is_consistent));
        let all = again.cdrs(&cluster::CdrFilter::default()).unwrap();
        assert_eq!(all.len(), 1300);
    });
}

#[test]
fn a_damaged_log_or_snapshot_gives_a_clear_error() {
    virtually(|| async {
        let world = World::new(MemDisk::default(), 8);
        let cluster = world.open(config()).await;
        cluster
            .put(vec![trunk("t", |_| ()), gateway("g", None)])
            .await
            .unwrap()
            .unwrap();
        for n in 1..=20 {
            place_call(&cluster, n).await;
        }
        cluster.close().await;
        drop(cluster);
        let disk = world.crash(&mut machine::Rng::from_u64(1));
        let mut bytes = disk.file("log-0000000001.seg").unwrap();
        bytes[4096 + 50] ^= 4;
        let damaged = disk.copy();
        damaged.set_file("log-0000000001.seg", Some(bytes));
        let error = World::new(damaged, 9)
            .try_open(config())
            .await
            .err()
            .expect("it is damaged")
            .to_string();
        assert!(
            error.starts_with("the log is damaged: log-0000000001.seg: damaged at byte 4096"),
            "{error}"
        );
        assert!(error.contains("`banyan node remove ID --force`"), "{error}");
        let damaged = disk.copy();
        damaged.set_file(
            "snapshot-00000000000000000009.snap",
            Some(b"BANYANSN\x01".to_vec()),
        );
        let error = World::new(damaged, 9)
            .try_open(config())
            .await
            .err()
            .expect("it is damaged")
            .to_string();
        assert!(
            error.starts_with("snapshot-00000000000000000009.snap can't be read: "),
            "{error}"
        );
    });
}

#[test]
fn a_listener_that_panics_ends_the_membership_with_a_reason() {
    struct Panics;
    impl cluster::Applied for Panics {
        fn outcomes(&mut self, batch: &cluster::Batch, _: Vec<Outcome>) {
            assert!(
                matches!(batch.commands.as_slice(), [Command::Boot(_)]),
                "planted"
            );
        }
    }
    virtually(|| async {
        let world = World::new(MemDisk::default(), 10);
        let cluster = cluster::Cluster::open(
            config(),
            world.seams.clone(),
            Box::new(Panics),
            std::sync::Arc::new(()),
        )
        .await
        .unwrap();
        for n in 1..=3 {
            place_call(&cluster, n).await;
        }
        let why = tokio::time::timeout(std::time::Duration::from_secs(20), cluster.failed()).await;
        assert!(!why.expect("it fails").is_empty());
    });
}
