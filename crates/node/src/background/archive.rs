//! Trace files with the SIP messages of selected trunks' calls, with secrets masked. A dedicated thread writes them;
//! they are bounded by size and age, and searched on request.
//!
//! A file is `BANTRF01` followed by records in the format of `trace`. Each process starts a new file, so a record torn
//! by a crash is always at the end of a file.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, UNIX_EPOCH};

use env::Clock;
use trace::{Found, Passed, Picker, Search, mask, push_record};

use crate::NodeHandle;
use crate::observe::archive::{Archive, Entry, Stats, known};
use crate::observe::system_resources::{Level, SystemResource, SystemResources};
use crate::site::Site;

/// The retention limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Bytes of all files.
    pub bytes: u64,
    /// The time after its last message at which a file is deleted; `None` for no age limit.
    pub age: Option<Duration>,
}

/// Starts the writer thread, which runs as long as the node exists. `directory` must hold only these files.
///
/// # Errors
/// The thread can't be created.
pub fn keep(node: &NodeHandle, directory: PathBuf, limits: Limits) -> io::Result<()> {
    let site = &node.parts.site;
    let Some(trace_buffer) = &site.trace_buffer else {
        return Ok(());
    };
    let (sender, receiver) = sync_channel(WAITING_MAX);
    let stats = Arc::<Stats>::default();
    let files = TraceFiles {
        directory: directory.clone(),
        limits,
        open: None,
        is_failing: false,
        stats: stats.clone(),
        clock: site.world.clock.clone(),
        system: site.metrics.system.clone(),
    };
    // The thread must not keep the node alive: the last owner of the node has to wait for its pending disk writes.
    let writer = Writer {
        site: Arc::downgrade(site),
        picker: Picker::default(),
        files,
    };
    thread::Builder::new()
        .name("banyan-traces".to_owned())
        .spawn(move || writer.run(&receiver))?;
    let archive = Archive::new(sender, directory, find, stats);
    archive.reconfigure(&site.cluster.resources());
    trace_buffer.archive(archive);
    Ok(())
}

struct Writer {
    site: Weak<Site>,
    picker: Picker,
    files: TraceFiles,
}

impl Writer {
    fn run(mut self, receiver: &Receiver<Entry>) {
        let mut records = Vec::new();
        self.files.prune();
        loop {
            match receiver.recv_timeout(PRUNE_INTERVAL) {
                Ok(entry) => {
                    let more = std::iter::from_fn(|| receiver.try_recv().ok()).take(BATCH_MAX);
                    let mut count = 0;
                    for entry in std::iter::once(entry).chain(more) {
                        for (head, mut message) in self.pick(entry) {
                            mask(&mut message);
                            push_record(&mut records, &head, &message);
                            count += 1;
                        }
                    }
                    if count > 0 {
                        self.files.put(&records, count);
                        records.clear();
                    }
                }
                Err(RecvTimeoutError::Timeout) => self.files.prune(),
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    fn pick(&mut self, entry: Entry) -> Vec<Passed> {
        let site = &self.site;
        match entry {
            Entry::Message(head, message) => self.picker.pass(head, message, |call| {
                let site = site.upgrade()?;
                let record = site.cluster.record(call)?;
                Some(known(&record, &site.cluster.resources()))
            }),
            Entry::Ended(call, known) => self.picker.end(call, &known, self.files.clock.wall_us()),
        }
    }
}

/// The trace files and the one being written.
struct TraceFiles {
    directory: PathBuf,
    limits: Limits,
    open: Option<OpenFile>,
    /// Whether the current write failure has been logged.
    is_failing: bool,
    stats: Arc<Stats>,
    clock: Arc<dyn Clock>,
    system: Arc<SystemResources>,
}

struct OpenFile {
    file: File,
    bytes: u64,
    begun_us: u64,
}

/// A file that was written.
#[derive(Clone, Debug, PartialEq, Eq)]
struct TraceFile {
    path: PathBuf,
    bytes: u64,
    last_us: u64,
}

impl TraceFiles {
    /// Writes `count` records, or counts them as lost.
    fn put(&mut self, records: &[u8], count: u64) {
        match self.write(records) {
            Ok(()) => {
                if std::mem::take(&mut self.is_failing) {
                    tracing::info!("trace files are written again");
                }
            }
            Err(why) => {
                // The partial write is the end of this file.
                self.open = None;
                self.stats.lost.fetch_add(count, Ordering::Relaxed);
                if !std::mem::replace(&mut self.is_failing, true) {
                    let directory = self.directory.display();
                    tracing::warn!(
                        "{directory}: {why}; trace files can't be written until this is fixed; calls are not affected"
                    );
                }
            }
        }
    }

    fn write(&mut self, records: &[u8]) -> io::Result<()> {
        // Calls need the remaining space: without it, new calls are rejected.
        if self.system.level(SystemResource::Disk) != Level::Good {
            return Err(io::Error::other("low on disk space"));
        }
        let now_us = self.clock.wall_us();
        let size_max = (self.limits.bytes / FILES_MIN).clamp(1, FILE_MAX);
        let is_done =
            |open: &mut OpenFile| open.bytes >= size_max || open.begun_us + FILE_AGE_US < now_us;
        if self.open.as_mut().is_none_or(is_done) {
            self.open = None;
            self.prune();
            self.open = Some(create_file(&self.directory, now_us)?);
        }
        let Some(open) = &mut self.open else {
            return Ok(());
        };
        open.file.write_all(records)?;
        open.bytes += records.len() as u64;
        self.stats
            .bytes
            .fetch_add(records.len() as u64, Ordering::Relaxed);
        Ok(())
    }

    /// Deletes files beyond the age or size limit.
    fn prune(&mut self) {
        let files = list_files(&self.directory);
        let expired = expired_count(&files, self.limits, self.clock.wall_us());
        let (old, rest) = files.split_at(expired);
        for file in old {
            // One that can't be removed is tried again.
            let _ = fs::remove_file(&file.path);
        }
        self.stats
            .bytes
            .store(rest.iter().map(|file| file.bytes).sum(), Ordering::Relaxed);
    }
}

fn create_file(directory: &Path, now_us: u64) -> io::Result<OpenFile> {
    use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
    // Traces reveal who calls whom, so only this user may read them.
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)?;
    let path = directory.join(format!("{now_us:017}{EXTENSION}"));
    let mut file = File::options()
        .append(true)
        .create(true)
        .mode(0o600)
        .open(&path)?;
    if let Err(error) = file.write_all(MAGIC) {
        // Otherwise each failure would leave another file.
        let _ = fs::remove_file(&path);
        return Err(error);
    }
    Ok(OpenFile {
        file,
        bytes: MAGIC.len() as u64,
        begun_us: now_us,
    })
}

/// The files of a directory, oldest first.
fn list_files(directory: &Path) -> Vec<TraceFile> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let files = entries.filter(|entry| entry.file_name().to_string_lossy().ends_with(EXTENSION));
    let mut files: Vec<TraceFile> = files
        .filter_map(|entry| {
            let metadata = entry.metadata().ok()?;
            let last = metadata.modified().ok()?.duration_since(UNIX_EPOCH).ok()?;
            let last_us = u64::try_from(last.as_micros()).unwrap_or(u64::MAX);
            Some(TraceFile {
                path: entry.path(),
                bytes: metadata.len(),
                last_us,
            })
        })
        .collect();
    files.sort_by(|one, other| one.path.cmp(&other.path));
    files
}

/// The number of files, counted from the oldest, that exceed the age or size limit.
fn expired_count(files: &[TraceFile], limits: Limits, now_us: u64) -> usize {
    let age_us = limits.age.map_or(u64::MAX, |age| {
        u64::try_from(age.as_micros()).unwrap_or(u64::MAX)
    });
    let old = files
        .iter()
        .take_while(|file| file.last_us.saturating_add(age_us) < now_us)
        .count();
    let mut bytes: u64 = files.iter().map(|file| file.bytes).sum();
    let oversize = files.iter().take_while(|file| {
        let is_over_limit = bytes > limits.bytes;
        bytes -= file.bytes;
        is_over_limit
    });
    old.max(oversize.count())
}

/// Searches the files of a directory for the call with one of these names.
fn find(directory: &Path, names: Vec<Vec<u8>>) -> Found {
    let mut search = Search::new(names);
    loop {
        for (number, file) in (0u64..).zip(list_files(directory)) {
            // A file that was deleted meanwhile counts as empty.
            let bytes = fs::read(&file.path).unwrap_or_default();
            if let Some(records) = bytes.strip_prefix(MAGIC) {
                search.scan(number << 40, records);
            }
        }
        if !search.next_pass() {
            return search.end();
        }
    }
}

const MAGIC: &[u8; 8] = b"BANTRF01";
const EXTENSION: &str = ".trace";
/// The capacity of the writer's queue.
const WAITING_MAX: usize = 10_000;
/// The maximum number of messages in one write.
const BATCH_MAX: usize = 1_000;
/// The interval at which old files are deleted.
const PRUNE_INTERVAL: Duration = Duration::from_secs(60);
/// One file takes at most this fraction of the size limit.
const FILES_MIN: u64 = 8;
const FILE_MAX: u64 = 8 << 20;
/// A file is written for an hour at most, so that no message outlives the age limit by much.
const FILE_AGE_US: u64 = 3_600_000_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_files_are_deleted_at_the_age_or_size_limit() {
        let file = |last_s: u64, bytes| TraceFile {
            path: PathBuf::new(),
            bytes,
            last_us: last_s * 1_000_000,
        };
        let files = [file(10, 100), file(20, 100), file(30, 100)];
        let check = |bytes, age: Option<u64>, now_s: u64, expected| {
            let limits = Limits {
                bytes,
                age: age.map(Duration::from_secs),
            };
            assert_eq!(
                expired_count(&files, limits, now_s * 1_000_000),
                expected,
                "{limits:?}"
            );
        };
        check(300, None, 1_000_000, 0);
        check(299, None, 30, 1);
        check(199, None, 30, 2);
        check(0, None, 30, 3);
        check(300, Some(15), 30, 1);
        check(300, Some(15), 25, 0);
        check(199, Some(15), 30, 2);
        assert_eq!(
            expired_count(
                &[],
                Limits {
                    bytes: 0,
                    age: None
                },
                0
            ),
            0
        );
    }

    /// A file of another version, one that was torn, and none at all.
    #[test]
    fn foreign_files_are_not_searched() {
        let directory = tempfile::tempdir().expect("a directory");
        assert_eq!(
            find(&directory.path().join("none"), vec![b"a".to_vec()]),
            Found::default()
        );
        for (name, bytes) in [
            ("1.trace", &b"BANTRF99 a"[..]),
            ("2.trace", b"BANTRF01\0\0\0\x09a"),
            ("3.trace", b""),
        ] {
            fs::write(directory.path().join(name), bytes).expect("it is written");
        }
        assert_eq!(
            find(directory.path(), vec![b"a".to_vec()]),
            Found::default()
        );
    }
}
