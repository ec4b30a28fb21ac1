//! Checksums, lists and deletions, on a real directory.

mod large_days;
mod locks;
mod turns;

use std::fs::{self, File};
use std::io::{self, Read};
use std::ops::Range;
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::{Duration, UNIX_EPOCH};

use machine::WallTime;
use tempfile::TempDir;

use crate::assembly::Assembly;
use crate::names::part_name;
use crate::retention::Deletion;
use crate::store::Object;
use crate::{
    Cursor, Directory, ListFilter, Playback, RecordingSettings, SpoolDirectory, Store, lock,
};

const WAVE: &str = "2026-03-01/shop/00000000000000a1.wav";
const OPUS: &str = "2026-03-01/shop/00000000000000a1.opus";
const LATE: &str = "2026-03-01/shop/00000000000000a1.late-000000016000.opus";

type Hook = Box<dyn FnMut(&str) -> io::Result<()> + Send>;

/// A directory that logs each request as `METHOD NAME`, and passes it to a hook first.
struct Storage {
    disk: TempDir,
    directory: Directory,
    requests: Mutex<Vec<String>>,
    hook: Mutex<Option<Hook>>,
    /// Whether it hides changes of its folders, like a bucket.
    lacks_versions: Mutex<bool>,
}

impl Storage {
    fn new() -> Arc<Storage> {
        let disk = TempDir::new().expect("a directory");
        let directory = Directory::new(disk.path().join("store"), disk.path().join("used"), false);
        directory.prepare().expect("a new storage");
        Arc::new(Storage {
            disk,
            directory,
            requests: Mutex::default(),
            hook: Mutex::default(),
            lacks_versions: Mutex::default(),
        })
    }

    fn path(&self, name: &str) -> PathBuf {
        self.disk.path().join("store").join(name)
    }

    fn before(&self, method: &str, name: &str) -> io::Result<()> {
        let request = format!("{method} {name}");
        lock(&self.requests).push(request.clone());
        lock(&self.hook)
            .as_mut()
            .map_or(Ok(()), |hook| hook(&request))
    }

    fn refuse(&self, is_refused: fn(&str) -> bool) {
        let hook = move |request: &str| {
            if is_refused(request) {
                Err(io::ErrorKind::PermissionDenied.into())
            } else {
                Ok(())
            }
        };
        *lock(&self.hook) = Some(Box::new(hook));
    }

    /// Stores 2 s of audio as the part with this index, and assembles the recording.
    fn record(&self, name: &str, index: u64) -> io::Result<()> {
        let audio = [index as u8 + 1, 0].repeat(32_000);
        self.directory.put(
            &part_name(name, index * 16_000, 16_000),
            &mut &audio[..],
            64_000,
        )?;
        let spool = SpoolDirectory::open(self.disk.path().join("spool"))?;
        Assembly {
            store: self,
            spool: &spool,
            scratch: None,
            name,
        }
        .run(&[])
        .map(drop)
    }

    fn add_file(&self, name: &str, modified_s: u64) {
        let path = self.path(name);
        fs::create_dir_all(path.parent().expect("a folder")).expect("a folder");
        let file = File::create(path).expect("a file");
        file.set_modified(UNIX_EPOCH + Duration::from_secs(modified_s))
            .expect("a time");
    }

    fn names(&self) -> Vec<String> {
        self.directory
            .scan("", "", 100)
            .expect("a list")
            .into_iter()
            .map(|object| object.name)
            .collect()
    }

    /// Whether `sha256sum` accepts a file.
    fn verifies(&self, name: &str) -> bool {
        let mut command = Command::new("sha256sum");
        command.args([
            "--check",
            "--strict",
            &format!(".banyan/files/{name}.sha256"),
        ]);
        command
            .current_dir(self.path(""))
            .output()
            .expect("coreutils")
            .status
            .success()
    }
}

impl Store for Storage {
    fn put(&self, name: &str, body: &mut dyn Read, length: u64) -> io::Result<()> {
        self.before("put", name)?;
        self.directory.put(name, body, length)
    }

    fn create(&self, name: &str, body: &mut dyn Read, length: u64) -> io::Result<()> {
        self.before("create", name)?;
        self.directory.create(name, body, length)
    }

    fn length(&self, name: &str) -> io::Result<Option<u64>> {
        self.before("length", name)?;
        self.directory.length(name)
    }

    fn get(&self, name: &str, range: Option<Range<u64>>) -> io::Result<Vec<u8>> {
        self.before("get", name)?;
        self.directory.get(name, range)
    }

    fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        self.before("list", folder)?;
        self.directory.list(folder)
    }

    fn scan(&self, prefix: &str, after: &str, limit: usize) -> io::Result<Vec<Object>> {
        self.before("scan", prefix)?;
        self.directory.scan(prefix, after, limit)
    }

    fn find(&self, folder: &str, names: &[String]) -> io::Result<Vec<Object>> {
        for name in names {
            lock(&self.requests).push(format!("find {name}"));
        }
        self.directory.find(folder, names)
    }

    fn folder_version(&self, folder: &str) -> Option<i64> {
        if *lock(&self.lacks_versions) {
            return None;
        }
        self.directory.folder_version(folder)
    }

    fn delete(&self, name: &str) -> io::Result<()> {
        self.before("delete", name)?;
        self.directory.delete(name)
    }
}

fn settings(node: u64) -> RecordingSettings {
    RecordingSettings {
        node,
        boot: 1,
        spool_bytes_max: 0,
        scratch: None,
        keep_days: 10,
    }
}

/// A new process of the node.
fn indexed(storage: &Arc<Storage>) -> Playback {
    Playback::with_index(storage.clone(), storage.disk.path().join("index"))
}

/// The names on each page. `between` runs after each.
fn pages(
    storage: &Arc<Storage>,
    filter: &ListFilter,
    limit: usize,
    between: impl Fn(),
) -> Vec<Vec<String>> {
    let playback = indexed(storage);
    let mut pages = Vec::new();
    let mut after = None;
    loop {
        let (files, next) = playback
            .list(filter, after.as_ref(), limit)
            .expect("a page");
        pages.push(files.into_iter().map(|listed| listed.file.name).collect());
        let Some(next) = next else { return pages };
        after = Some(Cursor::decode(&next.encode()).expect("a cursor"));
        between();
    }
}

#[test]
fn a_file_and_its_checksum_take_five_requests() {
    for name in [WAVE, OPUS] {
        let storage = Storage::new();
        storage.record(name, 0).unwrap();
        assert!(storage.verifies(name));
        let mut requests = lock(&storage.requests).clone();
        // A call that has only been spooled has no part to read and delete.
        requests.retain(|request| !request.ends_with("-16000"));
        assert_eq!(requests.len(), 5, "{requests:?}");
    }
}

#[test]
fn late_audio_gets_a_checksum_too() {
    let storage = Storage::new();
    for (name, index) in [(WAVE, 0), (WAVE, 1), (OPUS, 0), (OPUS, 1)] {
        storage.record(name, index).unwrap();
    }
    assert_eq!(storage.length(WAVE).unwrap(), Some(44 + 128_000));
    assert!(storage.verifies(WAVE) && storage.verifies(OPUS) && storage.verifies(LATE));
}

#[test]
fn the_next_attempt_stores_a_checksum_that_has_failed() {
    for (name, index) in [(WAVE, 0), (OPUS, 0), (WAVE, 1), (OPUS, 1)] {
        let storage = Storage::new();
        if index > 0 {
            storage.record(name, 0).unwrap();
        }
        let mut is_written = false;
        *lock(&storage.hook) = Some(Box::new(move |request| {
            is_written |= request.starts_with("put 2026") || request.starts_with("create 2026");
            let fails = is_written && request.starts_with("put .banyan");
            if fails {
                Err(io::ErrorKind::TimedOut.into())
            } else {
                Ok(())
            }
        }));
        assert!(storage.record(name, index).is_err());
        *lock(&storage.hook) = None;
        storage.record(name, index).unwrap();
        assert!(storage.verifies(name), "{name} {index}");
        assert_eq!(storage.verifies(LATE), (name, index) == (OPUS, 1));
    }
}

#[test]
fn late_audio_does_not_hide_that_a_file_was_altered() {
    let storage = Storage::new();
    storage.record(WAVE, 0).unwrap();
    let mut bytes = fs::read(storage.path(WAVE)).unwrap();
    bytes[100] ^= 1;
    fs::write(storage.path(WAVE), bytes).unwrap();
    storage.record(WAVE, 1).unwrap();
    assert_eq!(storage.length(WAVE).unwrap(), Some(44 + 128_000));
    assert!(!storage.verifies(WAVE));
    assert!(
        Playback::new(storage)
            .stored_checksum(WAVE)
            .unwrap()
            .is_some()
    );
}

#[test]
fn the_second_of_two_writers_fails_and_then_merges() {
    let other = Storage::new();
    other.record(WAVE, 1).unwrap();
    let storage = Storage::new();
    let path = storage.path(WAVE);
    *lock(&storage.hook) = Some(Box::new(move |request| {
        if request.starts_with("create") {
            fs::create_dir_all(path.parent().unwrap())?;
            fs::copy(other.path(WAVE), &path)?;
        }
        Ok(())
    }));
    assert_eq!(
        storage.record(WAVE, 0).unwrap_err().kind(),
        io::ErrorKind::AlreadyExists
    );
    storage.record(WAVE, 0).unwrap();
    let bytes = fs::read(storage.path(WAVE)).unwrap();
    assert_eq!(
        bytes[44..],
        [[1, 0].repeat(32_000), [2, 0].repeat(32_000)].concat()
    );
    assert!(storage.verifies(WAVE));
}

#[test]
fn a_deleted_recording_leaves_only_a_marker_and_does_not_come_back() {
    let storage = Storage::new();
    storage.record(OPUS, 0).unwrap();
    storage.record(OPUS, 1).unwrap();
    storage.add_file(&part_name(OPUS, 48_000, 8), 0);
    storage.add_file(
        "2026-03-01/shop/.00000000000000a1.opus.x7Yz12.banyan-tmp",
        0,
    );
    let kept = [
        "2026-03-01/bank/00000000000000a1.opus",
        "2026-03-01/shop/00000000000000a1.txt",
    ];
    for name in kept {
        storage.add_file(name, 0);
    }
    Playback::new(storage.clone()).delete(OPUS).unwrap();
    let expected = [
        ".banyan/files/2026-03-01/shop/00000000000000a1.opus.deleted",
        kept[0],
        kept[1],
    ];
    assert_eq!(storage.names(), expected);
    storage.record(OPUS, 2).unwrap();
    assert_eq!(storage.names(), expected);
}

#[test]
fn a_deletion_that_overtakes_late_audio_wins() {
    let storage = Storage::new();
    storage.record(OPUS, 0).unwrap();
    let directory = Directory::new(storage.path(""), storage.path("unused"), false);
    let playback = Playback::new(Arc::new(directory));
    *lock(&storage.hook) = Some(Box::new(move |request| {
        if request.starts_with("put 2026") {
            playback.delete(OPUS)
        } else {
            Ok(())
        }
    }));
    storage.record(OPUS, 1).unwrap();
    assert_eq!(
        storage.names(),
        [".banyan/files/2026-03-01/shop/00000000000000a1.opus.deleted"]
    );
}

#[test]
fn a_recording_that_cannot_be_deleted_still_gets_its_late_audio() {
    let storage = Storage::new();
    storage.record(WAVE, 0).unwrap();
    storage.refuse(|request| request.starts_with("delete"));
    let error = Playback::new(storage.clone()).delete(WAVE).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::PermissionDenied);
    storage.record(WAVE, 1).unwrap();
    assert_eq!(storage.length(WAVE).unwrap(), Some(44 + 128_000));
    assert!(storage.verifies(WAVE));
}

#[test]
fn retention_deletes_markers_and_the_checksums_of_deleted_files() {
    let storage = Storage::new();
    let locked = "2026-03-01/shop/00000000000000a2.wav";
    for (name, index) in [
        (OPUS, 0),
        (OPUS, 1),
        (locked, 0),
        ("2026-03-02/bank/00000000000000a3.wav", 0),
    ] {
        storage.record(name, index).unwrap();
    }
    Playback::new(storage.clone())
        .delete("2026-03-02/bank/00000000000000a3.wav")
        .unwrap();
    let expire = |day| {
        Deletion::new(&*storage).expire(WallTime::midnight(2026, 3, day).unwrap(), 10, &|_| true)
    };
    let before = storage.names();
    assert_eq!((expire(11), storage.names()), (0, before));

    storage.refuse(|request| request.starts_with("delete 2026") && request.ends_with("a2.wav"));
    assert_eq!(expire(13), 1);
    assert_eq!(
        storage.names(),
        [format!(".banyan/files/{locked}.sha256"), locked.to_owned()]
    );
    *lock(&storage.hook) = None;
    assert_eq!((expire(13), storage.names()), (0, Vec::new()));
    assert!(
        storage.path(".banyan").exists(),
        "it shows that the directory is mounted"
    );
}

#[test]
fn a_list_is_newest_first_and_has_only_recordings() {
    let storage = Storage::new();
    let newest_first = [
        ("2026-03-03/_provider/00000000000000a0.wav", 1),
        (LATE, 9),
        ("2026-03-01/bank/00000000000000a2.wav", 8),
        (OPUS, 7),
        ("2026-03-01/bank/00000000000000a1.wav", 7),
        ("2025-12-31/shop-2/00000000000000a4.wav", 20),
    ];
    let foreign = [
        "2026-03-01/shop/greeting.wav",
        "2026-03-01/shop/evidence/00000000000000a1.wav",
        "2026-03-01/00000000000000a1.wav",
        "2026-03-01/shop/.00000000000000a5.wav.x7Yz12.banyan-tmp",
        "backups/shop/00000000000000a1.wav",
    ];
    for (name, modified_s) in newest_first
        .into_iter()
        .chain(foreign.map(|name| (name, 5)))
    {
        storage.add_file(name, modified_s);
    }
    let names = newest_first.map(|(name, _)| name);
    for limit in 1..8 {
        let pages = pages(&storage, &ListFilter::default(), limit, || {});
        assert_eq!(pages, names.chunks(limit).collect::<Vec<_>>());
    }
    let list = |filter| pages(&storage, &filter, 10, || {}).concat();
    assert_eq!(
        list(ListFilter {
            tenant: Some("shop".to_owned()),
            ..ListFilter::default()
        }),
        [LATE, OPUS]
    );
    let noon = WallTime(WallTime::midnight(2026, 3, 1).unwrap().0 + 43_200_000);
    let until = WallTime::midnight(2026, 3, 3);
    assert_eq!(
        list(ListFilter {
            tenant: None,
            since: Some(noon),
            until
        }),
        names[1..5]
    );
}

#[test]
fn a_large_day_that_grows_lists_each_file_once() {
    let storage = Storage::new();
    let mut names: Vec<_> = (0..5_600)
        .map(|call| format!("2026-03-01/t{}/{call:016x}.wav", call % 40))
        .collect();
    for (call, name) in names.iter().enumerate() {
        storage.add_file(name, call as u64 % 700);
    }
    let grow = || {
        let requests = lock(&storage.requests).len();
        storage.add_file(&format!("2026-03-01/a/{requests:016x}.wav"), 1_000);
    };
    let mut listed = pages(&storage, &ListFilter::default(), 900, grow).concat();
    listed.sort();
    names.sort();
    assert_eq!(listed, names);
}

#[test]
fn a_page_ends_after_a_bounded_number_of_days() {
    let storage = Storage::new();
    storage.add_file("1999-01-01/shop/00000000000000a1.wav", 0);
    for year in 2000..2150 {
        storage.add_file(&format!("{year}-01-01/bank/00000000000000a2.wav"), 0);
    }
    let filter = ListFilter {
        tenant: Some("shop".to_owned()),
        ..ListFilter::default()
    };
    let pages = pages(&storage, &filter, 10, || {
        assert!(std::mem::take(&mut *lock(&storage.requests)).len() <= 61);
    });
    assert_eq!(
        pages,
        [vec![], vec![], vec!["1999-01-01/shop/00000000000000a1.wav"]]
    );
}

#[test]
fn new_folders_give_their_group_the_rights_that_the_directory_does() {
    use std::os::unix::fs::PermissionsExt as _;

    let storage = Storage::new();
    fs::set_permissions(storage.path(""), fs::Permissions::from_mode(0o770)).unwrap();
    storage.record(WAVE, 0).unwrap();
    for folder in ["parts", "2026-03-01/shop", ".banyan/files/2026-03-01/shop"] {
        let mode = fs::metadata(storage.path(folder))
            .unwrap()
            .permissions()
            .mode();
        assert_eq!(mode & 0o070, 0o070, "{folder}");
    }
}
