//! Three nodes with real spools and one directory. The test carries their frames.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::Range;

use env::{AttachmentEvent, AttachmentOutput, Consumer};
use machine::{Instant, Rng};
use tempfile::TempDir;

use crate::job::Work;
use crate::tests::{NAME, Node, PART};
use crate::{Job, Lane, Recordings, lock};

struct Cluster {
    disk: TempDir,
    /// The live nodes.
    nodes: BTreeMap<u64, Node>,
    now: Instant,
    has_call_ended: bool,
    /// Frames to and from these nodes are lost.
    isolated: BTreeSet<u64>,
    /// The jobs that have begun, each with its node.
    jobs: Vec<(u64, Job)>,
    /// Whether the jobs that write files make no progress.
    holds_files: bool,
    /// Delays jobs, and loses a frame in ten.
    faults: Option<Rng>,
    /// The names that have been written, each with its node.
    written: Vec<(u64, String)>,
}

impl Cluster {
    /// The spools have room for these numbers of parts.
    fn with_spools(parts_max: [u64; 3]) -> Cluster {
        let mut cluster = Cluster {
            disk: TempDir::new().expect("a folder"),
            nodes: BTreeMap::new(),
            now: Instant::ZERO,
            has_call_ended: false,
            isolated: BTreeSet::new(),
            jobs: Vec::new(),
            holds_files: false,
            faults: None,
            written: Vec::new(),
        };
        for (id, parts_max) in (1..).zip(parts_max) {
            cluster.start(id, parts_max);
        }
        cluster.run_for(2);
        cluster
    }

    fn new() -> Cluster {
        Cluster::with_spools([1_000; 3])
    }

    fn start(&mut self, id: u64, parts_max: u64) {
        let peers: Vec<u64> = (1..=3).filter(|peer| *peer != id).collect();
        let mut node = Node::new(&self.disk, id, "store", &peers, parts_max);
        node.membership.replicating = peers;
        self.nodes.insert(id, node);
    }

    /// Its open recordings must not be used afterwards.
    fn kill(&mut self, id: u64) {
        self.nodes.remove(&id);
        self.jobs.retain(|(node, _)| *node != id);
    }

    fn destroy(&mut self, id: u64) {
        fs::remove_dir_all(&self.nodes[&id].spool).expect("it has a spool");
        self.kill(id);
    }

    fn set_failing(&self, fails: bool) {
        for node in self.nodes.values() {
            node.set_failing(fails);
        }
    }

    /// Each sample of the part `n` is `n + 1`.
    fn record(&mut self, call: &dyn Consumer, parts: Range<u64>) {
        for part in parts {
            let samples = vec![part as i16 + 1; PART as usize * 2];
            call.take(AttachmentOutput::Part {
                offset: part * PART,
                samples,
            });
            self.step();
        }
    }

    fn hang_up(&mut self, call: Box<dyn Consumer>) {
        drop(call);
        self.has_call_ended = true;
    }

    fn run_for(&mut self, seconds: u64) {
        for _ in 0..2 * seconds {
            self.step();
        }
    }

    fn step(&mut self) {
        self.now += Recordings::MAINTENANCE_INTERVAL;
        for node in self.nodes.values_mut() {
            node.now = self.now;
            node.recordings
                .maintain(self.now, &node.membership, &|_| self.has_call_ended);
        }
        for _ in 0..3 {
            self.exchange_frames();
            self.run_jobs();
        }
    }

    fn exchange_frames(&mut self) {
        for (from, node) in &self.nodes {
            for (to, frame) in node.write_spool() {
                let is_lost = self
                    .faults
                    .as_mut()
                    .is_some_and(|faults| faults.below(10) == 0);
                let is_cut = self.isolated.contains(from) || self.isolated.contains(&to);
                if let Some(receiver) = self.nodes.get(&to)
                    && !is_lost
                    && !is_cut
                {
                    receiver.recordings.receive(*from, frame);
                }
            }
        }
    }

    fn run_jobs(&mut self) {
        for (id, node) in &self.nodes {
            for lane in Lane::ALL {
                while let Some(job) = node.recordings.poll_job(self.now, lane) {
                    self.jobs.push((*id, job));
                }
            }
        }
        let writes_file = |(id, job): &&(u64, Job)| {
            matches!(job.0, Work::Assemble { .. })
                && self.nodes[id].recordings.status().store_failure.is_none()
        };
        let writers = self.jobs.iter().filter(writes_file).count();
        assert!(
            writers <= 1 || !self.isolated.is_empty(),
            "two nodes write the file: {:?}",
            self.jobs
        );

        for (id, job) in std::mem::take(&mut self.jobs) {
            let is_held = self.holds_files && matches!(job.0, Work::Assemble { .. });
            if is_held
                || self
                    .faults
                    .as_mut()
                    .is_some_and(|faults| faults.below(4) > 0)
            {
                self.jobs.push((id, job));
                continue;
            }
            let node = &self.nodes[&id];
            let result = node.recordings.execute(&job);
            node.recordings.complete(self.now, job, result);
            self.written
                .extend(lock(&node.store.written).drain(..).map(|name| (id, name)));
        }
    }

    fn file(&self) -> Vec<i16> {
        self.nodes.values().next().expect("a live node").file()
    }

    /// The nodes that have written the file.
    fn writers(&self) -> Vec<u64> {
        self.written
            .iter()
            .filter(|(_, name)| name == NAME)
            .map(|(id, _)| *id)
            .collect()
    }

    fn parts_written(&self) -> usize {
        self.written
            .iter()
            .filter(|(_, name)| name.starts_with("parts/"))
            .count()
    }

    /// The size of the copies in each live node's spool, in parts.
    fn copies(&self) -> Vec<u64> {
        self.nodes
            .values()
            .map(|node| node.recordings.status().copy_bytes / (PART * 4))
            .collect()
    }

    #[track_caller]
    fn assert_spools_are_empty(&self) {
        for (id, node) in &self.nodes {
            let status = node.recordings.status();
            assert_eq!((status.spool_bytes, status.copy_bytes), (0, 0), "node {id}");
            assert!(node.segments().is_empty(), "{:?}", node.segments());
        }
    }
}

fn counted(parts: Range<i16>) -> Vec<i16> {
    parts.map(|part| part + 1).collect()
}

#[test]
fn a_call_is_copied_to_the_next_node_and_becomes_one_object() {
    let mut cluster = Cluster::new();
    let call = cluster.nodes[&3].open(NAME, 0);
    cluster.record(&*call, 0..160);
    cluster.run_for(10);
    assert_eq!(cluster.copies(), [160, 0, 0]);
    cluster.hang_up(call);
    cluster.run_for(2);
    assert_eq!(cluster.file(), counted(0..160));
    assert_eq!((cluster.writers(), cluster.parts_written()), (vec![3], 0));
    cluster.assert_spools_are_empty();
}

#[test]
fn a_destroyed_owner_loses_nothing_during_an_outage() {
    for successor in [2, 3] {
        let mut cluster = Cluster::new();
        cluster.set_failing(true);
        let call = cluster.nodes[&1].open(NAME, 0);
        cluster.record(&*call, 0..4);
        cluster.destroy(1);

        let call = cluster.nodes[&successor].open(NAME, 6);
        cluster.step();
        cluster.record(&*call, 6..8);
        cluster.hang_up(call);
        cluster.run_for(20);
        cluster.set_failing(false);
        cluster.run_for(15);
        assert_eq!(cluster.file(), [1, 2, 3, 4, 0, 0, 7, 8]);
        assert_eq!(cluster.writers().len(), 1);
        assert!(
            cluster.nodes[&successor]
                .events()
                .contains(&AttachmentEvent::Gap(1_600, 2_400))
        );
        cluster.assert_spools_are_empty();
    }
}

#[test]
fn the_file_of_a_call_that_ends_at_its_takeover_waits_for_the_copy() {
    let mut cluster = Cluster::new();
    let call = cluster.nodes[&1].open(NAME, 0);
    cluster.record(&*call, 0..4);
    cluster.destroy(1);
    let call = cluster.nodes[&3].open(NAME, 5);
    cluster.record(&*call, 5..6);
    cluster.hang_up(call);
    cluster.run_for(8);
    assert_eq!(cluster.file(), [1, 2, 3, 4, 0, 6]);
    assert_eq!(cluster.writers().len(), 1);
}

#[test]
fn the_whole_recording_is_copied_again_when_the_second_node_is_lost() {
    for returns in [false, true] {
        let mut cluster = Cluster::new();
        cluster.set_failing(true);
        let call = cluster.nodes[&1].open(NAME, 0);
        cluster.record(&*call, 0..20);
        cluster.hang_up(call);
        cluster.destroy(2);
        if returns {
            cluster.start(2, 1_000);
            cluster.set_failing(true);
        }
        cluster.run_for(5);
        assert_eq!(cluster.copies().iter().sum::<u64>(), 20);
        cluster.destroy(1);
        cluster.set_failing(false);
        cluster.run_for(15);
        assert_eq!(cluster.file(), counted(0..20));
    }
}

#[test]
fn a_node_that_returns_without_its_disk_does_not_release_its_earlier_audio() {
    let mut cluster = Cluster::new();
    let call = cluster.nodes[&1].open(NAME, 0);
    cluster.record(&*call, 0..3);
    cluster.destroy(1);
    cluster.start(1, 1_000);
    cluster.run_for(1);
    let call = cluster.nodes[&1].open(NAME, 5);
    cluster.record(&*call, 5..7);
    cluster.hang_up(call);
    cluster.run_for(8);
    assert_eq!(cluster.file(), [1, 2, 3, 0, 0, 6, 7]);
    assert_eq!(cluster.writers().len(), 1);
}

#[test]
fn a_copy_outlasts_the_death_of_both_nodes() {
    let mut cluster = Cluster::new();
    let call = cluster.nodes[&1].open(NAME, 0);
    cluster.record(&*call, 0..5);
    cluster.kill(2);
    cluster.destroy(1);
    cluster.has_call_ended = true;
    cluster.run_for(30);
    cluster.start(2, 1_000);
    cluster.run_for(8);
    assert_eq!(cluster.file(), counted(0..5));
    cluster.assert_spools_are_empty();
}

#[test]
fn the_second_node_uploads_if_only_it_reaches_the_storage() {
    let mut cluster = Cluster::new();
    cluster.nodes[&1].set_failing(true);
    let call = cluster.nodes[&1].open(NAME, 0);
    cluster.record(&*call, 0..5);
    cluster.hang_up(call);
    cluster.run_for(10);
    assert_eq!(cluster.file(), counted(0..5));
    assert_eq!((cluster.writers(), cluster.parts_written()), (vec![2], 0));
    cluster.assert_spools_are_empty();
    assert_eq!(cluster.nodes[&1].recordings.status().backlog, 0);
}

#[test]
fn an_outage_of_all_nodes_is_uploaded_by_the_owner_alone() {
    let mut cluster = Cluster::new();
    cluster.set_failing(true);
    let call = cluster.nodes[&1].open(NAME, 0);
    cluster.record(&*call, 0..5);
    cluster.hang_up(call);
    cluster.run_for(30);
    assert_eq!(cluster.copies(), [0, 5, 0]);
    cluster.set_failing(false);
    cluster.run_for(10);
    assert_eq!((cluster.writers(), cluster.parts_written()), (vec![1], 0));
    cluster.assert_spools_are_empty();
}

#[test]
fn without_a_second_node_audio_is_stored_in_parts_or_reported() {
    let mut cluster = Cluster::new();
    cluster.isolated.insert(1);
    cluster.run_for(4);
    let call = cluster.nodes[&1].open(NAME, 0);
    cluster.record(&*call, 0..3);
    assert_eq!(cluster.parts_written(), 3);
    assert_eq!(cluster.nodes[&1].problems(), "");

    cluster.set_failing(true);
    cluster.record(&*call, 3..9);
    assert_eq!(cluster.nodes[&1].recordings.status().single_copies, 1);
    assert!(
        cluster.nodes[&1]
            .problems()
            .contains("1 recordings have no copy")
    );

    cluster.isolated.clear();
    cluster.run_for(3);
    assert_eq!(cluster.nodes[&1].recordings.status().single_copies, 0);
    assert_eq!(cluster.copies().iter().sum::<u64>(), 6);
}

#[test]
fn copies_are_evicted_for_a_nodes_own_audio() {
    let mut cluster = Cluster::with_spools([1_000, 16, 1_000]);
    cluster.set_failing(true);
    let call = cluster.nodes[&1].open(NAME, 0);
    cluster.record(&*call, 0..10);
    cluster.step();
    assert_eq!(cluster.copies(), [0, 10, 0]);

    let own = cluster.nodes[&2].open("2026-03-01/shop/00000000000000b2.wav", 0);
    cluster.record(&*own, 0..16);
    cluster.run_for(3);
    assert!(cluster.nodes[&2].recordings.status().lost.is_zero());
    assert_eq!(cluster.copies(), [0, 0, 26]);
}

#[test]
fn the_only_copy_of_a_dead_nodes_audio_is_not_evicted_after_a_restart() {
    let mut cluster = Cluster::with_spools([1_000, 16, 1_000]);
    cluster.kill(3);
    cluster.set_failing(true);
    let call = cluster.nodes[&1].open(NAME, 0);
    cluster.record(&*call, 0..6);
    cluster.destroy(1);
    let own = cluster.nodes[&2].open("2026-03-01/shop/00000000000000b2.wav", 0);
    cluster.record(&*own, 0..9);
    cluster.run_for(5);
    assert_eq!(cluster.nodes[&2].recordings.status().single_copies, 2);
    cluster.kill(2);
    cluster.start(2, 16);
    cluster.has_call_ended = true;
    cluster.run_for(15);
    assert_eq!(cluster.file(), counted(0..6));
}

#[test]
fn an_owners_restart_during_an_outage_leaves_its_copy_a_copy() {
    let mut cluster = Cluster::with_spools([1_000, 20, 1_000]);
    cluster.set_failing(true);
    let call = cluster.nodes[&1].open(NAME, 0);
    cluster.record(&*call, 0..10);
    cluster.hang_up(call);
    cluster.kill(1);
    cluster.run_for(20);
    cluster.start(1, 1_000);
    cluster.set_failing(true);
    cluster.run_for(10);
    assert_eq!(cluster.copies(), [0, 10, 0]);
    assert_eq!(cluster.nodes[&2].recordings.status().spool_bytes, 0);
    cluster.set_failing(false);
    cluster.run_for(10);
    assert_eq!(
        (cluster.file(), cluster.writers()),
        (counted(0..10), vec![1])
    );
    cluster.assert_spools_are_empty();
}

#[test]
fn the_second_node_restores_what_a_torn_spool_lacks() {
    let mut cluster = Cluster::new();
    let call = cluster.nodes[&1].open(NAME, 0);
    cluster.record(&*call, 0..5);
    let segment = fs::OpenOptions::new()
        .write(true)
        .open(cluster.nodes[&1].spool.join("slots"))
        .unwrap();
    segment.set_len(512 + 2 * PART * 4).unwrap();
    cluster.hang_up(call);
    cluster.run_for(10);
    assert_eq!(cluster.file(), counted(0..5));
    assert_eq!(
        cluster.nodes[&1].recordings.status().lost.as_millis(),
        1_200
    );
    cluster.assert_spools_are_empty();
}

#[test]
fn a_spool_that_is_torn_during_the_call_gives_one_whole_file() {
    for (damaged, parts_left) in [(1, None), (1, Some(2)), (2, None), (2, Some(2))] {
        let mut cluster = Cluster::new();
        cluster.nodes.get_mut(&damaged).unwrap().use_plain_files();
        let call = cluster.nodes[&1].open(NAME, 0);
        cluster.record(&*call, 0..5);
        let path = &cluster.nodes[&damaged].segments()[0];
        match parts_left {
            None => fs::remove_file(path).unwrap(),
            Some(parts) => fs::File::options()
                .write(true)
                .open(path)
                .unwrap()
                .set_len(parts * PART * 4)
                .unwrap(),
        }
        cluster.record(&*call, 5..15);
        if damaged == 2 {
            cluster.destroy(1);
        }
        cluster.hang_up(call);
        cluster.run_for(10);
        assert_eq!(
            cluster.file(),
            counted(0..15),
            "node {damaged}, {parts_left:?}"
        );
        assert_eq!(cluster.writers().len(), 1);
        cluster.assert_spools_are_empty();
    }
}

#[test]
fn a_claim_waits_for_as_long_as_another_node_is_writing_the_file() {
    let mut cluster = Cluster::new();
    let call = cluster.nodes[&1].open(NAME, 0);
    cluster.record(&*call, 0..2);
    drop(call);
    cluster.run_for(3);
    let call = cluster.nodes[&2].open(NAME, 2);
    cluster.record(&*call, 2..4);
    cluster.holds_files = true;
    cluster.hang_up(call);
    cluster.run_for(200);
    cluster.holds_files = false;
    cluster.run_for(3);
    assert_eq!(cluster.writers(), [2]);
}

/// The call moves three times. Each owner drains, dies or is destroyed, while frames are lost and the storage comes and goes.
#[test]
fn one_node_at_a_time_writes_a_whole_file_under_random_faults() {
    for seed in 0..40 {
        let mut rng = Rng::from_u64(seed);
        let mut cluster = Cluster::new();
        cluster.faults = Some(rng.fork());
        let mut expected = Vec::new();
        for _ in 0..4 {
            for node in cluster.nodes.values() {
                node.set_failing(rng.below(2) == 0);
            }
            let owner = 1 + rng.below(3);
            let first = expected.len() as u64;
            let parts = first..first + 2 + rng.below(4);
            let call = cluster.nodes[&owner].open(NAME, first);
            cluster.record(&*call, parts.clone());
            expected.extend(counted(parts.start as i16..parts.end as i16));
            expected.push(0);
            cluster.run_for(8);
            match rng.below(3) {
                0 => cluster.kill(owner),
                1 => cluster.destroy(owner),
                _ => {}
            }
            drop(call);
            cluster.run_for(rng.below(6));
            if !cluster.nodes.contains_key(&owner) {
                cluster.start(owner, 1_000);
            }
        }
        expected.pop();
        cluster.has_call_ended = true;
        cluster.run_for(rng.below(20));
        cluster.set_failing(false);
        cluster.run_for(45);
        assert_eq!(cluster.file(), expected, "seed {seed}");
        cluster.assert_spools_are_empty();
    }
}
