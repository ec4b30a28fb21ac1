//! Opening a log: its segments are read, a torn tail is cut off, anything worse is an error.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex};

use env::{Clock, Disk, DiskOp, Lane};
use futures::channel::oneshot;
use smallvec::SmallVec;
use thiserror::Error;

use super::format::{BLOCK, GROUP_HEADER, Record, Scan, ScanError, begin_group, read_header, scan};
use super::{EntryLocation, Inner, Log, LogHealth, Next, Segment, Shared, SyncMetrics};

/// Operator instructions for a disk that can't be trusted.
pub(crate) const LOST_DISK_ADVICE: &str = "Treat this disk as lost. In a cluster: run `banyan node remove ID --force` at another \
 node; give this node an empty data_dir, the next free id and no peers in its file; then \
 run `banyan node join`. On a single node: start with an empty data_dir, then run `banyan \
 restore FILE`";

/// Why a log can't be opened.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum LogError {
    /// A disk operation failed.
    #[error("the log can't be opened: {file}: {error}")]
    Disk {
        /// Which file.
        file: String,
        /// Why.
        error: io::Error,
    },
    /// A segment is damaged where no crash can have damaged it.
    #[error("the log is damaged: {file}: {error}. {}", LOST_DISK_ADVICE)]
    Damaged {
        /// Which file.
        file: String,
        /// The kind of damage.
        error: ScanError,
    },
    /// A segment does not follow the one before it.
    #[error(
        "the log is damaged: {file} does not follow the segment before it. {}",
        LOST_DISK_ADVICE
    )]
    Order {
        /// Which file.
        file: String,
    },
    /// Entries are missing between the snapshot and the log's first entry.
    #[error("the log is damaged: entry {index} is missing. {}", LOST_DISK_ADVICE)]
    Gap {
        /// The first that is missing.
        index: u64,
    },
}

impl Log {
    /// Opens the log of a disk, or makes one. `salt` is used only then.
    ///
    /// # Errors
    /// The disk fails, or the log is damaged in a way that no crash explains.
    pub async fn open(
        disk: Arc<dyn Disk>,
        clock: Arc<dyn Clock>,
        segment_len: u64,
        salt: u64,
    ) -> Result<Log, LogError> {
        let mut inner = Inner {
            salt,
            segment: 1,
            file: None,
            end: 0,
            next_group: 1,
            next: Next::Missing,
            is_closing: false,
            segments: VecDeque::new(),
            filling: Vec::new(),
            waiting: SmallVec::new(),
            writing: None,
            flushing: SmallVec::new(),
            follows: None,
            stalled: None,
            health: LogHealth::Writing,
            is_deferred: false,
            settled: 0,
            is_flush_pending: false,
            spare: Vec::new(),
            locations: VecDeque::new(),
            unplaced: 0,
            durable: 0,
            written: 0,
            vote: None,
            committed: None,
            purged: None,
        };
        begin_group(&mut inner.filling);
        let segment_len = segment_len.max(MIN_SEGMENT);
        let numbers = segment_numbers(&*disk)?;
        let torn = replay(&*disk, &mut inner, &numbers)?;
        if let Some((file, at, len)) = torn {
            // Zero the torn write, so that none of it remains after the next groups.
            let bytes = vec![0; len];
            perform(
                &*disk,
                Lane::Log,
                DiskOp::Write {
                    file: file.clone().into(),
                    at,
                    bytes,
                },
            )
            .await
            .map_err(|error| LogError::Disk { file, error })?;
        }
        if inner.segments.is_empty() {
            inner.segments.push_back(Segment {
                number: inner.segment,
                last: None,
            });
        }
        if inner.end == 0 && !numbers.contains(&inner.segment) {
            let file = segment_name(inner.segment);
            let op = DiskOp::Allocate {
                file: file.as_str().into(),
                len: segment_len,
            };
            perform(&*disk, Lane::Bulk, op)
                .await
                .map_err(|error| LogError::Disk { file, error })?;
        }
        if numbers.contains(&(inner.segment + 1)) {
            inner.next = Next::Ready;
        }
        check_gap(&inner)?;
        inner.durable = inner
            .locations
            .back()
            .map_or(0, |location| location.at.index + 1);
        inner.written = inner.durable;
        let syncs = Arc::new(SyncMetrics::default());
        Ok(Log {
            shared: Arc::new(Shared {
                disk,
                clock,
                segment_len,
                syncs,
                inner: Mutex::new(inner),
            }),
        })
    }
}

/// Performs an operation and waits for it.
pub(crate) async fn perform(disk: &dyn Disk, lane: Lane, op: DiskOp) -> io::Result<()> {
    let (sender, receiver) = oneshot::channel();
    // The receiver may have been dropped.
    disk.submit(
        lane,
        op,
        Box::new(move |result, _| {
            let _ = sender.send(result);
        }),
    );
    receiver
        .await
        .unwrap_or_else(|_| Err(io::ErrorKind::BrokenPipe.into()))
}

/// Reads a whole file.
pub(crate) fn read_file(disk: &dyn Disk, file: &str) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    loop {
        let part = disk.read(file, bytes.len() as u64, READ_CHUNK)?;
        if part.is_empty() {
            return Ok(bytes);
        }
        bytes.extend_from_slice(&part);
    }
}

/// The file of a segment.
pub(super) fn segment_name(number: u64) -> String {
    format!("log-{number:010}.seg")
}

fn segment_numbers(disk: &dyn Disk) -> Result<Vec<u64>, LogError> {
    let files = disk.list().map_err(|error| LogError::Disk {
        file: ".".to_owned(),
        error,
    })?;
    let mut numbers: Vec<u64> = files
        .iter()
        .filter_map(|file| {
            file.name
                .strip_prefix("log-")?
                .strip_suffix(".seg")?
                .parse()
                .ok()
        })
        .collect();
    numbers.sort_unstable();
    Ok(numbers)
}

/// Reads all segments into `inner`; returns the file, offset and length of a torn tail.
fn replay(
    disk: &dyn Disk,
    inner: &mut Inner,
    numbers: &[u64],
) -> Result<Option<(String, u64, usize)>, LogError> {
    let mut torn = None;
    if let Some(first) = numbers.first() {
        inner.segment = *first;
    }
    for (n, number) in numbers.iter().enumerate() {
        let file = segment_name(*number);
        let bytes = read_file(disk, &file).map_err(|error| LogError::Disk {
            file: file.clone(),
            error,
        })?;
        if n == 0
            && let Ok(Some(header)) = read_header(&bytes)
        {
            inner.vote = header.vote;
            inner.committed = header.committed;
            if let Some(at) = &header.purged {
                inner.purge(*at);
            }
        }
        let found =
            scan(&bytes, |record, at| inner.replay(&record, *number, at)).map_err(|error| {
                LogError::Damaged {
                    file: file.clone(),
                    error,
                }
            })?;
        let Scan {
            header: Some(header),
            end,
            next_group,
            ..
        } = found
        else {
            if found.torn {
                torn = Some((file, 0, used_len(&bytes, 0)));
            }
            continue;
        };
        // The first group of the first segment may have any number; all others follow without a hole, and
        // no segment follows a torn one.
        let follows = n == 0
            || (header.salt == inner.salt
                && header.first_group == inner.next_group
                && numbers
                    .get(n - 1)
                    .is_some_and(|last| last + 1 == *number && inner.segment == *last));
        if header.segment != *number || !follows || torn.is_some() {
            return Err(LogError::Order { file });
        }
        inner.salt = header.salt;
        inner.segment = *number;
        inner.end = end;
        inner.next_group = next_group;
        let last = inner.locations.back().map(|location| location.at.index);
        inner.segments.push_back(Segment {
            number: *number,
            last,
        });
        if found.torn {
            torn = Some((file, end, used_len(&bytes, end as usize)));
        }
    }
    Ok(torn)
}

/// The number of bytes in use from `from` on, rounded up to whole blocks.
fn used_len(bytes: &[u8], from: usize) -> usize {
    let tail = bytes.get(from..).unwrap_or_default();
    tail.iter()
        .rposition(|b| *b != 0)
        .map_or(0, |at| (at + 1).next_multiple_of(BLOCK))
}

fn check_gap(inner: &Inner) -> Result<(), LogError> {
    let expected = inner.purged.map_or(0, |purged| purged.index + 1)..;
    match expected
        .zip(&inner.locations)
        .find(|(index, location)| location.at.index != *index)
    {
        Some((index, _)) => Err(LogError::Gap { index }),
        None => Ok(()),
    }
}

impl Inner {
    fn replay(&mut self, record: &Record<'_>, segment: u64, offset: u64) {
        match *record {
            Record::Entry(at, payload) => {
                self.truncate(at.index);
                if self.purged.is_none_or(|purged| purged.index < at.index) {
                    self.locations.push_back(EntryLocation {
                        at,
                        segment,
                        offset,
                        len: payload.len() as u32,
                    });
                }
            }
            Record::Vote(vote) => self.vote = Some(vote),
            Record::Committed(at) => self.committed = Some(at),
            Record::Truncated(from) => self.truncate(from),
            Record::Purged(at) => self.purge(at),
        }
    }
}

const MIN_SEGMENT: u64 = 4 * BLOCK as u64;
const READ_CHUNK: usize = 1 << 20;
const _: () = assert!(GROUP_HEADER < BLOCK);
