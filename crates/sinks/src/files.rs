//! One file per hour. Its name ends in `.part` while it is written; once renamed, it never changes.
//!
//! A part's name includes the node that writes it, since nodes may share the directory: each continues its own parts,
//! and the delivering node finishes those of other nodes.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use machine::WallTime;
use thiserror::Error;

use crate::batch::{Batch, HOUR_PREFIX_LEN, number_of};
use crate::{BlockingSink, SinkError};

/// The files of one sink, as one node writes them.
pub(crate) struct Files {
    directory: PathBuf,
    sink: String,
    node: u64,
    /// Whether existing parts in the directory have been handled.
    is_open: bool,
    part: Option<Part>,
}

/// The file that is written now.
struct Part {
    name: PartName,
    file: File,
    /// The number of its last record.
    last: u64,
    /// Whether its records are known to be this cluster's.
    is_ours: bool,
}

/// The fields of a part's file name.
#[derive(Clone, Debug, PartialEq, Eq)]
struct PartName {
    hour: String,
    /// The number of its first record.
    first: u64,
    node: u64,
}

impl PartName {
    /// Reads `SINK-HOURZ-FIRST.NODE.part`.
    fn parse(sink: &str, name: &str) -> Option<PartName> {
        let (stem, node) = name.strip_suffix(".part")?.rsplit_once('.')?;
        let (hour, first) = stem
            .strip_prefix(sink)?
            .strip_prefix('-')?
            .rsplit_once("Z-")?;
        // Another sink's name may begin like this one's.
        if hour.len() != HOUR_PREFIX_LEN {
            return None;
        }
        Some(PartName {
            hour: hour.to_owned(),
            first: first.parse().ok()?,
            node: node.parse().ok()?,
        })
    }

    fn part_name(&self, sink: &str) -> String {
        format!("{}.{}.part", self.stem(sink), self.node)
    }

    fn final_name(&self, sink: &str) -> String {
        format!("{}.jsonl", self.stem(sink))
    }

    fn stem(&self, sink: &str) -> String {
        format!("{sink}-{}Z-{:012}", self.hour, self.first)
    }
}

impl Files {
    /// Nothing is opened yet.
    pub(crate) fn new(directory: &str, sink: &str, node: u64) -> Files {
        let directory = PathBuf::from(directory);
        let sink = sink.to_owned();
        Files {
            directory,
            sink,
            node,
            is_open: false,
            part: None,
        }
    }

    /// Finishes this node's parts, because another node delivers now.
    pub(crate) fn finish_own_parts(mut self) -> Result<(), FilesError> {
        let own = self.parts().map_err(|error| self.explain(error))?;

        for name in own.into_iter().filter(|name| name.node == self.node) {
            self.finish(&name).map_err(|error| self.explain(error))?;
        }
        Ok(())
    }

    /// Every part of this sink in the directory, oldest first.
    fn parts(&mut self) -> io::Result<Vec<PartName>> {
        let mut found = Vec::new();
        let entries = match fs::read_dir(&self.directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(found),
            entries => entries?,
        };
        for entry in entries {
            let file_name = entry?.file_name();
            if let Some(name) = file_name.to_str()
                && let Some(part) = PartName::parse(&self.sink, name)
            {
                found.push(part);
            }
        }
        found.sort_by_key(|name| name.first);
        Ok(found)
    }

    /// Continues this node's last part, and finishes all others.
    fn open(&mut self) -> io::Result<()> {
        if self.is_open && self.is_in_place() {
            return Ok(());
        }
        self.is_open = false;
        self.part = None;
        match fs::create_dir(&self.directory) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
            _ => {}
        }
        let mut parts = self.parts()?;
        let own = parts
            .iter()
            .rposition(|name| name.node == self.node)
            .map(|at| parts.remove(at));
        for name in &parts {
            self.finish(name)?;
        }
        if let Some(name) = own {
            let mut file = File::options()
                .read(true)
                .write(true)
                .open(self.directory.join(name.part_name(&self.sink)))?;
            let last = truncate_partial_line(&mut file)?.unwrap_or(0);
            self.part = Some(Part {
                name,
                file,
                last,
                is_ours: false,
            });
        }
        self.is_open = true;
        Ok(())
    }

    /// Whether the open part is still at its path: records written to a removed or moved file would be lost.
    fn is_in_place(&self) -> bool {
        let Some(part) = &self.part else {
            return self.directory.is_dir();
        };
        let at_path = fs::metadata(self.directory.join(part.name.part_name(&self.sink)));
        match (at_path, part.file.metadata()) {
            (Ok(at_path), Ok(open)) => at_path.dev() == open.dev() && at_path.ino() == open.ino(),
            _ => false,
        }
    }

    /// Renames a part to its final name; an empty one is removed.
    fn finish(&self, name: &PartName) -> io::Result<()> {
        let path = self.directory.join(name.part_name(&self.sink));
        let mut file = match File::options().read(true).write(true).open(&path) {
            // Its own node has finished it meanwhile.
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            file => file?,
        };
        if truncate_partial_line(&mut file)?.is_none() {
            return fs::remove_file(path);
        }
        file.sync_all()?;
        let final_path = self.directory.join(name.final_name(&self.sink));
        if final_path.try_exists()? {
            return Err(foreign_records_error());
        }
        fs::rename(path, final_path)?;
        sync_directory(&self.directory)
    }

    fn write(&mut self, batch: &Batch) -> io::Result<()> {
        self.open()?;
        let mut lines = Vec::new();
        for record in batch.records() {
            // A restored cluster repeats the records since its backup, which may be older than the lost cluster's last part.
            let is_later = |part: &mut Part| !part.is_ours && record.number < part.name.first;
            if let Some(part) = self.part.take_if(is_later) {
                self.finish(&part.name)?;
            }
            if let Some(part) = &mut self.part
                && record.number <= part.last
            {
                let path = self.directory.join(part.name.part_name(&self.sink));
                // The record is a repetition, unless another cluster has written the part.
                if !part.is_ours && !contains_record(&path, record.number, record.line)? {
                    return Err(foreign_records_error());
                }
                part.is_ours = true;
                continue;
            }
            // End times are not strictly in `seq` order: a record of an earlier hour goes into the current part.
            if self
                .part
                .as_ref()
                .is_none_or(|part| record.hour > part.name.hour)
            {
                let name = PartName {
                    hour: record.hour,
                    first: record.number,
                    node: self.node,
                };
                // A part that began with this repeated record could never get its final name.
                let finished = self.directory.join(name.final_name(&self.sink));
                if finished.try_exists()? && contains_record(&finished, record.number, record.line)?
                {
                    continue;
                }
                self.append(&mut lines)?;
                self.rotate(name)?;
            }
            lines.extend_from_slice(record.line);
            if let Some(part) = &mut self.part {
                part.last = record.number;
            }
        }
        self.append(&mut lines)
    }

    /// Finishes the present part and begins the next.
    fn rotate(&mut self, name: PartName) -> io::Result<()> {
        if let Some(part) = self.part.take() {
            self.finish(&part.name)?;
        }
        let path = self.directory.join(name.part_name(&self.sink));
        // Callers' numbers are private, so the file is not world-readable.
        let file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o640)
            .open(path)?;
        sync_directory(&self.directory)?;
        self.part = Some(Part {
            last: name.first - 1,
            name,
            file,
            is_ours: true,
        });
        Ok(())
    }

    fn append(&mut self, lines: &mut Vec<u8>) -> io::Result<()> {
        if !lines.is_empty()
            && let Some(part) = &mut self.part
        {
            part.file.write_all(lines)?;
            part.file.sync_data()?;
            lines.clear();
        }
        Ok(())
    }

    fn explain(&self, error: io::Error) -> FilesError {
        let directory = self.directory.clone();
        let node = self.node;
        match error.kind() {
            io::ErrorKind::NotFound => FilesError::NoParent {
                directory,
                node,
                error,
            },
            io::ErrorKind::PermissionDenied => FilesError::Denied {
                directory,
                node,
                error,
            },
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => FilesError::DiskFull {
                directory,
                node,
                error,
            },
            _ => FilesError::Other {
                directory,
                node,
                error,
            },
        }
    }
}

impl BlockingSink for Files {
    fn deliver(&mut self, batch: &Batch, _: WallTime) -> Result<(), SinkError> {
        if let Err(error) = self.write(batch) {
            // A partial line may have been written, so the next delivery must reopen.
            self.is_open = false;
            return Err(self.explain(error).into());
        }
        Ok(())
    }

    fn on_idle(&mut self, now: WallTime) -> Result<(), SinkError> {
        self.open().map_err(|error| self.explain(error))?;
        let cutoff = WallTime(now.0 - LATE_RECORD_GRACE.as_millis() as i64).to_rfc3339();
        let is_over = |part: &mut Part| {
            cutoff
                .get(..HOUR_PREFIX_LEN)
                .is_some_and(|hour| hour > part.name.hour.as_str())
        };
        if let Some(part) = self.part.take_if(is_over)
            && let Err(error) = self.finish(&part.name)
        {
            self.is_open = false;
            return Err(self.explain(error).into());
        }
        Ok(())
    }

    fn probe(&mut self) -> Result<(), SinkError> {
        self.open().map_err(|error| self.explain(error).into())
    }
}

/// Why a node can't write to a sink's directory.
#[derive(Debug, Error)]
pub(crate) enum FilesError {
    #[error("{directory}: {error}; create its parent directory on node {node}")]
    NoParent {
        directory: PathBuf,
        node: u64,
        error: io::Error,
    },
    #[error("{directory}: {error}; let the node's user write there, on node {node}")]
    Denied {
        directory: PathBuf,
        node: u64,
        error: io::Error,
    },
    #[error("{directory}: {error}; free disk space on node {node}: records wait until then")]
    DiskFull {
        directory: PathBuf,
        node: u64,
        error: io::Error,
    },
    #[error("{directory} on node {node}: {error}")]
    Other {
        directory: PathBuf,
        node: u64,
        error: io::Error,
    },
}

/// Truncates a partial line left by a crash or a full disk, and seeks to the end; returns the number of the last
/// record.
fn truncate_partial_line(file: &mut File) -> io::Result<Option<u64>> {
    let len = file.seek(SeekFrom::End(0))?;
    let mut size = TAIL_BYTES;
    loop {
        let at = len.saturating_sub(size);
        file.seek(SeekFrom::Start(at))?;
        let mut tail = Vec::new();
        file.read_to_end(&mut tail)?;
        let whole = tail
            .iter()
            .rposition(|byte| *byte == b'\n')
            .map_or(0, |end| end + 1);
        let lines = tail.get(..whole).unwrap_or_default();
        let last = lines
            .split_inclusive(|byte| *byte == b'\n')
            .next_back()
            .and_then(number_of);
        // The last line may begin before what was read.
        if last.is_some() || at == 0 {
            let end = if last.is_some() { at + whole as u64 } else { 0 };
            file.set_len(end)?;
            file.seek(SeekFrom::Start(end))?;
            return Ok(last);
        }
        size *= 2;
    }
}

/// Whether a file has exactly this record.
fn contains_record(path: &Path, number: u64, record: &[u8]) -> io::Result<bool> {
    let mut file = BufReader::new(File::open(path)?);
    let mut line = Vec::new();
    while file.read_until(b'\n', &mut line)? > 0 {
        if number_of(&line) == Some(number) {
            return Ok(line == record);
        }
        line.clear();
    }
    Ok(false)
}

fn foreign_records_error() -> io::Error {
    io::Error::other(
        "it has other records with the same numbers, of another cluster: name another directory",
    )
}

/// Makes the creation and renaming of files durable.
fn sync_directory(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

/// The time after its hour during which a file still takes records of calls that ended in that hour.
const LATE_RECORD_GRACE: Duration = Duration::from_secs(60);
/// The number of bytes read from the end of a file to find its last record.
const TAIL_BYTES: u64 = 64 << 10;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::tests::batch;

    fn names(directory: &Path) -> Vec<String> {
        let entries = fs::read_dir(directory).expect("the directory is there");
        let mut names: Vec<String> = entries
            .map(|entry| {
                entry
                    .expect("an entry")
                    .file_name()
                    .to_string_lossy()
                    .into_owned()
            })
            .collect();
        names.sort();
        names
    }

    fn numbers(directory: &Path, name: &str) -> Vec<u64> {
        let bytes = fs::read(directory.join(name)).expect("the file is there");
        bytes
            .split_inclusive(|byte| *byte == b'\n')
            .map(|line| number_of(line).expect("a record"))
            .collect()
    }

    fn files(directory: &Path, node: u64) -> Files {
        Files::new(
            directory.to_str().expect("a path in UTF-8"),
            "billing",
            node,
        )
    }

    /// Seconds of 20 December 2026, which is day 20,807 since 1970.
    fn wall(hour: i64, minute: i64, second: i64) -> WallTime {
        WallTime((((20_807 * 24 + hour) * 60 + minute) * 60 + second) * 1_000)
    }

    #[test]
    fn a_file_gets_its_final_name_when_its_hour_is_over() {
        let temporary = tempfile::tempdir().expect("a directory");
        let directory = temporary.path().join("records");
        let mut sink = files(&directory, 1);
        sink.deliver(&batch(&[(1, "02:10:00"), (2, "02:59:59")]), wall(2, 0, 0))
            .expect("delivered");
        assert_eq!(
            names(&directory),
            ["billing-2026-12-20T02Z-000000000001.1.part"]
        );
        // The third is late by less than its predecessor: it stays with that.
        sink.deliver(
            &batch(&[(3, "03:00:00"), (4, "02:59:59"), (5, "03:30:00")]),
            wall(2, 0, 0),
        )
        .expect("delivered");
        let [first, second] = [
            "billing-2026-12-20T02Z-000000000001.jsonl",
            "billing-2026-12-20T03Z-000000000003.1.part",
        ];
        assert_eq!(names(&directory), [first, second]);
        assert_eq!(
            (numbers(&directory, first), numbers(&directory, second)),
            (vec![1, 2], vec![3, 4, 5])
        );
        // Nothing more comes: it is whole a minute after its hour.
        sink.on_idle(wall(4, 0, 59)).expect("nothing to do");
        assert_eq!(names(&directory).len(), 2);
        assert!(names(&directory).contains(&second.to_owned()));
        sink.on_idle(wall(4, 1, 0)).expect("finished");
        assert_eq!(
            names(&directory),
            [first, "billing-2026-12-20T03Z-000000000003.jsonl"]
        );
        // A record that arrives even later gets a new file: finished files never change.
        sink.deliver(&batch(&[(6, "03:59:59")]), wall(2, 0, 0))
            .expect("delivered");
        assert_eq!(
            numbers(&directory, "billing-2026-12-20T03Z-000000000006.1.part"),
            [6]
        );
    }

    #[test]
    fn a_restart_truncates_a_torn_line_and_writes_no_duplicate() {
        let temporary = tempfile::tempdir().expect("a directory");
        let directory = temporary.path();
        files(directory, 1)
            .deliver(&batch(&[(1, "02:10:00"), (2, "02:11:00")]), wall(2, 0, 0))
            .expect("delivered");
        let part = "billing-2026-12-20T02Z-000000000001.1.part";
        let mut file = OpenOptions::new()
            .append(true)
            .open(directory.join(part))
            .expect("the part");
        file.write_all(b"{\"seq\":3,\"ended").expect("written");
        // The second record was not reported to the cluster.
        files(directory, 1)
            .deliver(&batch(&[(2, "02:11:00"), (3, "02:12:00")]), wall(2, 0, 0))
            .expect("delivered");
        assert_eq!(numbers(directory, part), [1, 2, 3]);
    }

    #[test]
    fn a_removed_part_gets_no_further_record() {
        let temporary = tempfile::tempdir().expect("a directory");
        let directory = temporary.path().join("records");
        let mut sink = files(&directory, 1);
        sink.deliver(&batch(&[(1, "02:10:00")]), wall(2, 0, 0))
            .expect("delivered");
        let part = |first| format!("billing-2026-12-20T02Z-{first:012}.1.part");
        fs::rename(directory.join(part(1)), directory.join("mine.jsonl")).expect("moved");
        sink.deliver(&batch(&[(2, "02:11:00")]), wall(2, 0, 0))
            .expect("delivered");
        assert_eq!(
            (
                numbers(&directory, "mine.jsonl"),
                numbers(&directory, &part(2))
            ),
            (vec![1], vec![2])
        );
        fs::remove_dir_all(&directory).expect("removed");
        sink.probe().expect("made again");
        sink.deliver(&batch(&[(3, "02:12:00")]), wall(2, 0, 0))
            .expect("delivered");
        assert_eq!(
            (names(&directory), numbers(&directory, &part(3))),
            (vec![part(3)], vec![3])
        );
    }

    #[test]
    fn a_restored_cluster_repeats_records_of_finished_files_and_continues_after_its_gap() {
        let temporary = tempfile::tempdir().expect("a directory");
        let directory = temporary.path();
        let lost = batch(&[(1, "02:10:00"), (2, "02:11:00"), (3, "03:10:00")]);
        files(directory, 1)
            .deliver(&lost, wall(3, 0, 0))
            .expect("delivered");
        let restored = batch(&[(1, "02:10:00"), (2, "02:11:00"), (900, "04:10:00")]);
        let mut sink = files(directory, 1);
        sink.deliver(&restored, wall(4, 0, 0)).expect("delivered");
        sink.on_idle(wall(6, 0, 0)).expect("finished");
        let found: Vec<_> = names(directory)
            .iter()
            .map(|name| numbers(directory, name))
            .collect();
        assert_eq!(found, [vec![1, 2], vec![2], vec![3], vec![900]]);
    }

    #[test]
    fn records_of_another_cluster_are_neither_taken_for_ours_nor_replaced() {
        let temporary = tempfile::tempdir().expect("a directory");
        let directory = temporary.path();
        let [old, new] = [
            batch(&[(1, "02:10:00"), (2, "02:11:00")]),
            batch(&[(1, "02:30:00")]),
        ];
        files(directory, 1)
            .deliver(&old, wall(2, 0, 0))
            .expect("delivered");
        let why = files(directory, 1)
            .deliver(&new, wall(2, 0, 0))
            .expect_err("it is another record")
            .to_string();
        assert!(
            why.ends_with("of another cluster: name another directory"),
            "{why}"
        );
        files(directory, 1).finish_own_parts().expect("finished");
        let mut sink = files(directory, 1);
        sink.deliver(&new, wall(2, 0, 0))
            .expect("in a part of its own");
        sink.on_idle(wall(4, 0, 0))
            .expect_err("its last name is taken");
        assert_eq!(
            numbers(directory, "billing-2026-12-20T02Z-000000000001.jsonl"),
            [1, 2]
        );
    }

    #[test]
    fn the_deliverer_finishes_all_parts_and_other_nodes_their_own() {
        let temporary = tempfile::tempdir().expect("a directory");
        let directory = temporary.path();
        files(directory, 1)
            .deliver(&batch(&[(1, "02:10:00")]), wall(2, 0, 0))
            .expect("delivered");
        // Another sink in the same place is not this one's.
        Files::new(directory.to_str().expect("a path"), "billing-2", 1)
            .deliver(&batch(&[(1, "02:10:00")]), wall(2, 0, 0))
            .expect("delivered");
        let mut second = files(directory, 2);
        second
            .deliver(&batch(&[(2, "02:20:00")]), wall(2, 0, 0))
            .expect("delivered");
        let other = "billing-2-2026-12-20T02Z-000000000001.1.part";
        let whole = "billing-2026-12-20T02Z-000000000001.jsonl";
        assert_eq!(
            names(directory),
            [other, whole, "billing-2026-12-20T02Z-000000000002.2.part"]
        );
        files(directory, 1)
            .finish_own_parts()
            .expect("there is nothing of its own");
        assert_eq!(names(directory).len(), 3);
        files(directory, 2).finish_own_parts().expect("finished");
        assert_eq!(
            names(directory),
            [other, whole, "billing-2026-12-20T02Z-000000000002.jsonl"]
        );
    }

    #[test]
    fn a_failure_to_create_the_directory_has_advice() {
        let temporary = tempfile::tempdir().expect("a directory");
        let mut sink = files(&temporary.path().join("a/b"), 3);
        let why = sink
            .deliver(&batch(&[(1, "02:10:00")]), wall(2, 0, 0))
            .expect_err("there is no a")
            .to_string();
        assert!(
            why.contains("/a/b: ") && why.ends_with("create its parent directory on node 3"),
            "{why}"
        );
    }
}
