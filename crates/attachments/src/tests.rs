//! Recordings on real directories, with a virtual clock and without threads.

use std::fs;
use std::io::{self, Read};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use env::{AttachmentEvent, AttachmentOutput, BotCommand, Consumer, Feedback, FileRecording};
use machine::Instant;
use tempfile::TempDir;

use crate::{
    Directory, FindError, Lane, Membership, PROBES, RecordingSettings, Recordings, SendFrame,
    Spool as _, SpoolDirectory, Store, lock,
};

pub(crate) const NAME: &str = "2026-03-01/shop/00000000000000a1.wav";
/// The frames of a part.
pub(crate) const PART: u64 = 3_200;
const FAILED: AttachmentEvent = AttachmentEvent::Failed("storage");

static BOOTS: AtomicU64 = AtomicU64::new(0);

/// A directory that can fail, and that notes the names of the recordings and parts that are written.
pub(crate) struct Watched {
    directory: Directory,
    fails: AtomicBool,
    pub written: Mutex<Vec<String>>,
}

impl Store for Watched {
    fn put(&self, name: &str, body: &mut dyn Read, length: u64) -> io::Result<()> {
        if self.fails.load(Ordering::Relaxed) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        if !name.starts_with(PROBES) {
            lock(&self.written).push(name.to_owned());
        }
        self.directory.put(name, body, length)
    }

    fn length(&self, name: &str) -> io::Result<Option<u64>> {
        self.directory.length(name)
    }

    fn get(&self, name: &str, range: Option<Range<u64>>) -> io::Result<Vec<u8>> {
        self.directory.get(name, range)
    }

    fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        self.directory.list(folder)
    }

    fn delete(&self, name: &str) -> io::Result<()> {
        self.directory.delete(name)
    }

    fn prepare(&self) -> io::Result<()> {
        self.directory.prepare()
    }
}

#[derive(Default)]
struct Events(Mutex<Vec<AttachmentEvent>>);

impl Feedback for Events {
    fn command(&self, _: BotCommand) -> bool {
        true
    }

    fn report(&self, event: AttachmentEvent) {
        lock(&self.0).push(event);
    }
}

/// One process of a node.
pub(crate) struct Node {
    pub recordings: Arc<Recordings>,
    pub store: Arc<Watched>,
    root: PathBuf,
    pub spool: PathBuf,
    pub membership: Membership,
    events: Arc<Events>,
    pub now: Instant,
    has_call_ended: bool,
}

impl Node {
    /// The node `id`, whose spool has room for `parts_max` parts, with the storage at `root` below `disk`.
    pub fn new(disk: &TempDir, id: u64, root: &str, peers: &[u64], parts_max: u64) -> Node {
        let root = disk.path().join(root);
        let spool = disk.path().join(format!("spool-{id}"));
        let membership = Membership {
            is_shared: !peers.is_empty(),
            probing: peers.to_vec(),
            allows_slots: true,
            ..Membership::default()
        };
        let directory = Directory::new(root.clone(), spool.join("directory"), membership.is_shared);
        let store = Arc::new(Watched {
            directory,
            fails: AtomicBool::new(false),
            written: Mutex::default(),
        });
        let settings = RecordingSettings {
            node: id,
            boot: BOOTS.fetch_add(1, Ordering::Relaxed),
            spool_bytes_max: parts_max * PART * 4,
            scratch: None,
            keep_days: 0,
        };
        let files = Box::new(SpoolDirectory::open(spool.clone()).expect("a folder"));
        let recordings = Recordings::new(store.clone(), files, settings).expect("a spool");
        let events = Arc::default();
        Node {
            recordings,
            store,
            root,
            spool,
            membership,
            events,
            now: Instant::ZERO,
            has_call_ended: false,
        }
    }

    /// The same after its first second. Its `peers` keep no copies, as those of release 0.4.
    fn start(disk: &TempDir, id: u64, root: &str, peers: &[u64], parts_max: u64) -> Node {
        let mut node = Node::new(disk, id, root, peers, parts_max);
        node.run_for(1);
        node
    }

    fn single(disk: &TempDir, parts_max: u64) -> Node {
        Node::start(disk, 1, "store", &[], parts_max)
    }

    pub fn open(&self, name: &str, first_part: u64) -> Box<dyn Consumer> {
        let file = FileRecording {
            name: name.to_owned(),
            offset: Duration::from_millis(400 * first_part),
        };
        self.recordings.open(&file, self.events.clone())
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
        self.run_for(1);
    }

    /// Returns the frames for other nodes.
    pub fn write_spool(&self) -> Vec<(u64, Vec<u8>)> {
        let frames = Arc::new(Mutex::new(Vec::new()));
        let sent = frames.clone();
        let send: SendFrame = Arc::new(move |to, frame| {
            lock(&sent).push((to, frame));
            true
        });
        self.recordings.write_spool(self.now, &send);
        std::mem::take(&mut lock(&frames))
    }

    fn maintain(&mut self) {
        self.now += Recordings::MAINTENANCE_INTERVAL;
        self.write_spool();
        self.recordings
            .maintain(self.now, &self.membership, &|_| self.has_call_ended);
        assert_eq!(
            self.write_spool(),
            [],
            "nothing is sent to nodes that keep no copies"
        );
    }

    fn step(&mut self) {
        self.maintain();
        for lane in Lane::ALL {
            while let Some(job) = self.recordings.poll_job(self.now, lane) {
                let result = self.recordings.execute(&job);
                self.recordings.complete(self.now, job, result);
            }
        }
    }

    fn run_for(&mut self, seconds: u64) {
        for _ in 0..2 * seconds {
            self.step();
        }
    }

    pub fn set_failing(&self, fails: bool) {
        self.store.fails.store(fails, Ordering::Relaxed);
    }

    /// The value of the samples in each 400 ms of the file.
    pub fn file(&self) -> Vec<i16> {
        let bytes = fs::read(self.root.join(NAME)).expect("the file is written");
        assert_eq!(bytes[40..44], (bytes.len() as u32 - 44).to_le_bytes());
        let value = |part: &[u8]| {
            assert!(part.chunks(2).all(|sample| *sample == part[..2]));
            i16::from_le_bytes([part[0], part[1]])
        };
        bytes[44..].chunks(PART as usize * 4).map(value).collect()
    }

    /// Gives each new segment a file of its own, which a test can damage.
    pub fn use_plain_files(&mut self) {
        self.membership.allows_slots = false;
        self.recordings
            .maintain(self.now, &self.membership, &|_| false);
    }

    /// The segments that a restart would find, with the paths that they have as plain files.
    pub fn segments(&self) -> Vec<PathBuf> {
        let spool = SpoolDirectory::open(self.spool.clone()).expect("a folder");
        let files = spool.list().expect("a list").into_iter();
        files
            .map(|(name, _)| self.spool.join(name))
            .filter(|path| path.to_string_lossy().contains(".wav@"))
            .collect()
    }

    pub fn events(&self) -> Vec<AttachmentEvent> {
        lock(&self.events.0).clone()
    }

    pub fn problems(&self) -> String {
        self.recordings.status().problems().join("\n")
    }
}

#[test]
fn a_single_node_writes_one_object_for_a_call_of_several_segments() {
    let disk = TempDir::new().unwrap();
    let mut node = Node::single(&disk, 1_000);
    let call = node.open(NAME, 0);
    node.record(&*call, 0..160);
    assert_eq!(node.segments().len(), 2);
    node.hang_up(call);
    assert_eq!(node.file(), (1..=160).collect::<Vec<_>>());
    assert_eq!(*lock(&node.store.written), [NAME]);
    assert!(node.segments().is_empty());
    assert_eq!(node.events(), []);
    assert_eq!(node.recordings.status().spool_bytes, 0);
}

#[test]
fn a_call_that_is_longer_than_the_spool_is_stored_in_parts() {
    let disk = TempDir::new().unwrap();
    let mut node = Node::single(&disk, 6);
    let call = node.open(NAME, 0);
    node.record(&*call, 0..21);
    node.hang_up(call);
    assert_eq!(node.file(), (1..=21).collect::<Vec<_>>());
    assert_eq!(node.events(), []);
    assert!(node.store.list("parts/").unwrap().is_empty());
}

#[test]
fn a_full_spool_is_reported_to_the_call_and_in_the_status() {
    let disk = TempDir::new().unwrap();
    let mut node = Node::single(&disk, 4);
    node.set_failing(true);
    let call = node.open(NAME, 0);
    node.record(&*call, 0..7);
    let status = node.recordings.status();
    assert_eq!(
        (status.spool_bytes, status.lost),
        (4 * PART * 4, Duration::from_millis(1_200))
    );
    assert!(
        node.problems().contains("storage of recordings fails"),
        "{}",
        node.problems()
    );
    assert!(
        node.problems().contains("recording.spool_mib"),
        "{}",
        node.problems()
    );

    node.set_failing(false);
    node.run_for(2);
    node.record(&*call, 7..8);
    node.hang_up(call);
    assert_eq!(
        node.events(),
        [
            AttachmentEvent::Delayed,
            FAILED,
            AttachmentEvent::Gap(1_600, 2_800)
        ]
    );
    assert_eq!(node.file(), [1, 2, 3, 4, 0, 0, 0, 8]);
    assert_eq!(node.problems(), "");
}

#[test]
fn a_tenant_leaves_a_tenth_of_the_spool_to_others_unless_it_is_the_only_one() {
    for (has_shares, shop_parts) in [(true, 18), (false, 20)] {
        let disk = TempDir::new().unwrap();
        let mut node = Node::single(&disk, 20);
        node.membership.has_shares = has_shares;
        node.set_failing(true);
        let spooled_parts = |node: &Node| node.recordings.status().spool_bytes / (PART * 4);
        let shop = node.open("2026-03-01/shop/00000000000000a1.wav", 0);
        node.record(&*shop, 0..25);
        assert_eq!(spooled_parts(&node), shop_parts);
        let cafe = node.open("2026-03-01/cafe/00000000000000b1.wav", 0);
        node.record(&*cafe, 0..1);
        assert_eq!(spooled_parts(&node), if has_shares { 19 } else { 20 });

        // What is stored counts no more.
        node.set_failing(false);
        node.run_for(35);
        let lost = node.recordings.status().lost;
        node.record(&*shop, 25..30);
        assert_eq!(node.recordings.status().lost, lost);
    }
}

#[test]
fn a_restart_continues_with_a_torn_spool_and_ignores_foreign_files() {
    let disk = TempDir::new().unwrap();
    let mut node = Node::single(&disk, 100);
    node.use_plain_files();
    let call = node.open(NAME, 0);
    node.record(&*call, 0..3);
    let segment = fs::OpenOptions::new()
        .write(true)
        .open(&node.segments()[0])
        .unwrap();
    segment.set_len(2 * PART * 4 + 3).unwrap();
    let foreign = node.spool.join("notes@1.2");
    fs::write(&foreign, "not audio").unwrap();

    let mut node = Node::single(&disk, 100);
    let call = node.open(NAME, 5);
    node.record(&*call, 5..7);
    node.hang_up(call);
    assert_eq!(node.file(), [1, 2, 0, 0, 0, 6, 7]);
    assert_eq!(node.events(), [AttachmentEvent::Gap(800, 2_000)]);
    assert!(foreign.exists());
}

#[test]
fn a_spool_of_release_0_5_is_continued_in_slots() {
    let disk = TempDir::new().unwrap();
    let spool = disk.path().join("spool-1");
    fs::create_dir(&spool).unwrap();
    // The node's own audio, and a copy of that of node 2.
    let name = NAME.replace('/', "~");
    fs::write(
        spool.join(format!("{name}@000000003200.1")),
        [2, 0].repeat(6_400),
    )
    .unwrap();
    fs::write(
        spool.join(format!("copy-2-77~{name}@000000000000.1")),
        [1, 0].repeat(6_400),
    )
    .unwrap();

    let mut node = Node::single(&disk, 100);
    let call = node.open(NAME, 3);
    node.record(&*call, 3..5);
    assert!(spool.join("slots").exists());

    let mut node = Node::single(&disk, 100);
    node.has_call_ended = true;
    node.run_for(1);
    assert_eq!(node.file(), [1, 2, 0, 4, 5]);
    assert!(node.segments().is_empty());
}

#[test]
fn a_segment_that_is_cut_during_the_call_leaves_a_reported_gap() {
    let disk = TempDir::new().unwrap();
    let mut node = Node::single(&disk, 100);
    node.use_plain_files();
    let call = node.open(NAME, 0);
    node.record(&*call, 0..4);
    fs::File::options()
        .write(true)
        .open(&node.segments()[0])
        .unwrap()
        .set_len(PART * 4)
        .unwrap();
    node.record(&*call, 4..6);
    node.hang_up(call);
    assert_eq!(node.file(), [1, 0, 0, 0, 5, 6]);
    assert_eq!(node.events(), [AttachmentEvent::Gap(400, 1_600)]);
    assert_eq!(node.recordings.status().lost, Duration::from_millis(1_200));
}

#[test]
fn the_queue_of_ended_calls_outlasts_a_restart() {
    let disk = TempDir::new().unwrap();
    let mut node = Node::single(&disk, 100);
    node.set_failing(true);
    let call = node.open(NAME, 0);
    node.record(&*call, 0..3);
    node.hang_up(call);
    node.run_for(60);
    let status = node.recordings.status();
    assert_eq!((status.backlog, status.backlog_age.as_secs()), (1, 60));
    assert!(
        (5..10).contains(&status.failed_uploads),
        "the pauses grow: {status:?}"
    );

    let mut node = Node::single(&disk, 100);
    node.has_call_ended = true;
    node.run_for(1);
    assert_eq!(node.file(), [1, 2, 3]);
}

#[test]
fn parts_that_an_older_release_has_left_are_assembled() {
    let disk = TempDir::new().unwrap();
    let folder = disk
        .path()
        .join("store/parts/2026-03-01~shop~00000000000000a1.wav");
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join("000000000000-3200"), [1, 0].repeat(6_400)).unwrap();
    fs::write(folder.join("000000006400-3200"), [3, 0].repeat(6_400)).unwrap();
    let mut node = Node::single(&disk, 100);
    node.has_call_ended = true;
    node.run_for(60);
    assert_eq!(node.file(), [1, 0, 3]);
    assert!(!folder.exists());
}

#[test]
fn late_audio_is_added_to_the_file_of_another_node_once() {
    let disk = TempDir::new().unwrap();
    let mut first = Node::start(&disk, 1, "store", &[2], 100);
    first.use_plain_files();
    let call = first.open(NAME, 0);
    first.record(&*call, 0..2);
    first.set_failing(true);
    first.record(&*call, 2..4);
    let segment = first.segments().remove(0);
    let spooled = fs::read(&segment).unwrap();

    let mut second = Node::start(&disk, 2, "store", &[1], 100);
    let call = second.open(NAME, 5);
    second.record(&*call, 5..7);
    second.hang_up(call);
    assert_eq!(second.file(), [1, 2, 0, 0, 0, 6, 7]);

    // The second time, the node has died before it could delete the segment.
    for writes in [1, 0] {
        fs::write(&segment, &spooled).unwrap();
        let mut first = Node::start(&disk, 1, "store", &[2], 100);
        first.has_call_ended = true;
        first.run_for(3);
        assert_eq!(first.file(), [1, 2, 3, 4, 0, 6, 7]);
        assert_eq!(
            lock(&first.store.written)
                .iter()
                .filter(|name| *name == NAME)
                .count(),
            writes
        );
        assert!(first.store.list("parts/").unwrap().is_empty());
    }
}

#[test]
fn any_node_keeps_the_parts_that_an_opus_file_lacks_and_drops_those_that_it_has() {
    let disk = TempDir::new().unwrap();
    let folder = disk
        .path()
        .join("store/parts/2026-03-01~shop~00000000000000a1.opus");
    let files_after = |parts: &[Range<u64>]| {
        fs::create_dir_all(&folder).unwrap();
        for part in parts.iter().cloned().flatten() {
            fs::write(
                folder.join(format!("{:012}-{PART}", part * PART)),
                [1, 0].repeat(6_400),
            )
            .unwrap();
        }
        let mut node = Node::single(&disk, 100);
        node.has_call_ended = true;
        node.run_for(60);
        assert!(!folder.exists());
        let mut files = node.store.list("2026-03-01/shop/").unwrap();
        files.sort();
        files
            .iter()
            .map(|name| name.replace("2026-03-01/shop/00000000000000a1", ""))
            .collect::<Vec<_>>()
    };
    assert_eq!(files_after(&[0..6, 12..14]), [".opus"]);
    assert_eq!(files_after(&[0..6, 12..13]), [".opus"]);
    assert_eq!(
        files_after(&[4..8, 8..13]),
        [".late-000000019200.opus", ".opus"]
    );
}

#[test]
fn a_late_opus_file_has_only_the_frames_that_the_first_lacks() {
    let disk = TempDir::new().unwrap();
    let folder = disk
        .path()
        .join("store/parts/2026-03-01~shop~00000000000000a1.opus");
    let files_after_one_part_of = |frames: u64| {
        fs::create_dir_all(&folder).unwrap();
        fs::write(
            folder.join(format!("000000000000-{frames}")),
            [1, 0].repeat(2 * frames as usize),
        )
        .unwrap();
        let mut node = Node::single(&disk, 100);
        node.has_call_ended = true;
        node.run_for(60);
        let mut files = node.store.list("2026-03-01/shop/").unwrap();
        files.sort();
        files
            .iter()
            .map(|name| name.replace("2026-03-01/shop/00000000000000a1", ""))
            .collect::<Vec<_>>()
    };
    assert_eq!(files_after_one_part_of(20_000), [".opus"]);
    assert_eq!(files_after_one_part_of(21_600), [".opus"]);
    assert_eq!(
        files_after_one_part_of(36_000),
        [".late-000000020000.opus", ".opus"]
    );
}

#[test]
fn a_storage_that_hangs_takes_a_fixed_number_of_jobs_and_is_reported() {
    let disk = TempDir::new().unwrap();
    let mut node = Node::start(&disk, 1, "store", &[2], 1_000);
    let calls: Vec<_> = (0..100)
        .map(|call| node.open(&format!("2026-03-01/shop/{call:016x}.wav"), 0))
        .collect();
    let mut hanging = Vec::new();
    for step in 0..32 {
        for call in &calls {
            call.take(AttachmentOutput::Part {
                offset: step * 8,
                samples: vec![1; 16],
            });
        }
        node.maintain();
        for lane in Lane::ALL {
            hanging.extend(std::iter::from_fn(|| {
                node.recordings.poll_job(node.now, lane)
            }));
        }
    }
    assert_eq!(hanging.len(), Lane::Parts.threads() + 1);
    assert_eq!(node.events(), [AttachmentEvent::Delayed; 100]);
    assert_eq!(node.recordings.status().spool_bytes, 100 * 32 * 32);
    assert!(
        node.problems().contains("does not respond"),
        "{}",
        node.problems()
    );
}

#[test]
fn nothing_is_written_to_an_empty_mount_point() {
    let disk = TempDir::new().unwrap();
    let mut node = Node::single(&disk, 100);
    let share = disk.path().join("share");
    fs::rename(&node.root, &share).unwrap();
    fs::create_dir(&node.root).unwrap();
    let call = node.open(NAME, 0);
    node.record(&*call, 0..2);
    node.hang_up(call);

    let mut node = Node::single(&disk, 100);
    node.has_call_ended = true;
    node.run_for(5);
    assert!(
        node.problems().contains("not mounted"),
        "{}",
        node.problems()
    );
    assert_eq!(fs::read_dir(&node.root).unwrap().count(), 0);
    assert!(
        node.store.length(NAME).is_err() && node.store.list("").is_err(),
        "nothing counts as deleted"
    );

    fs::rename(&share, &node.root).unwrap();
    node.run_for(2);
    assert_eq!(node.file(), [1, 2]);
    assert_eq!(node.problems(), "");
}

#[test]
fn a_directory_that_a_job_has_emptied_is_still_written() {
    for restarts in [false, true] {
        let disk = TempDir::new().unwrap();
        let mut node = Node::single(&disk, 100);
        fs::remove_dir_all(node.root.join(".banyan")).unwrap();
        assert_eq!(node.store.length(NAME).unwrap(), None);
        if restarts {
            node = Node::single(&disk, 100);
        }
        let call = node.open(NAME, 0);
        node.record(&*call, 0..2);
        node.hang_up(call);
        node.run_for(5);
        assert_eq!(node.file(), [1, 2]);
        assert_eq!(node.problems(), "");
    }
}

#[test]
fn a_node_that_has_started_without_the_shared_directory_fails_its_recordings() {
    let disk = TempDir::new().unwrap();
    let mut node = Node::start(&disk, 1, "unmounted/store", &[2], 100);
    let call = node.open(NAME, 0);
    node.record(&*call, 0..2);
    assert_eq!(node.events(), [FAILED]);
    assert!(!disk.path().join("unmounted").exists());
}

#[test]
fn a_node_names_those_that_write_to_another_storage() {
    let disk = TempDir::new().unwrap();
    let mut node = Node::start(&disk, 1, "store", &[2, 3], 100);
    node.run_for(5);
    assert_eq!(node.problems(), "", "the others may still be starting");
    Node::start(&disk, 2, "store", &[1, 3], 100);
    Node::start(&disk, 3, "local", &[1, 2], 100);
    node.run_for(30);
    assert!(
        node.problems()
            .contains("storage of recordings with node 3;"),
        "{}",
        node.problems()
    );
    Node::start(&disk, 3, "store", &[1, 2], 100);
    node.run_for(11);
    assert_eq!(node.problems(), "");
}

#[test]
fn a_search_keeps_to_its_tenant_and_needs_a_day_in_a_large_storage() {
    let disk = TempDir::new().unwrap();
    let node = Node::single(&disk, 100);
    node.store.put(NAME, &mut &b"RIFF"[..], 4).unwrap();
    let search = |tenant, day| {
        node.recordings
            .playback()
            .search("00000000000000a1", tenant, day, 1)
            .map(|mut files| files.pop())
    };
    assert_eq!(
        search(None, None).unwrap().unwrap().tenant(),
        trunk::TenantId::parse("shop")
    );
    assert_eq!(search(Some("shop"), None).unwrap().unwrap().name, NAME);
    assert_eq!(search(Some("other"), None).unwrap(), None);
    assert_eq!(search(None, Some("..")).unwrap(), None);

    for tenant in 0..200 {
        fs::create_dir_all(node.root.join(format!("2026-03-02/tenant-{tenant}"))).unwrap();
    }
    assert!(matches!(search(None, None), Err(FindError::Incomplete(day)) if day == "2026-03-01"));
    assert_eq!(search(None, Some("2026-03-01")).unwrap().unwrap().length, 4);
}
