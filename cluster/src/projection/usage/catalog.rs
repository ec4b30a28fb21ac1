//! The rollups that a node has, and their files.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, MutexGuard, PoisonError};

use env::{DiskOp, Lane};

use super::Rollups;
use super::block::{self, BLOCK, Body, Head};
use crate::model::skipped::Skipped;
use crate::projection::{ProjectionError, RollupFile, Series};

/// The heads of all rollups, by block.
#[derive(Default)]
pub(in crate::projection) struct Catalog {
    is_loaded: bool,
    entries: BTreeMap<u64, Entry>,
    /// For each peer: up to which number it has nothing that this node lacks.
    peer_lacks: BTreeMap<u64, u64>,
    /// CDRs up to this number that no rollup counts are lost, as far as the reachable nodes know.
    lost_up_to: u64,
}

struct Entry {
    head: Head,
    /// The file's content while the disk does not have it.
    unwritten: Option<Arc<Vec<u8>>>,
    /// The `up_to` of the file on disk.
    written: u64,
    is_writing: bool,
}

impl Catalog {
    pub(super) fn is_loaded(&self) -> bool {
        self.is_loaded
    }

    pub(super) fn head(&self, index: u64) -> Head {
        self.entries
            .get(&index)
            .map_or(Head::empty(index), |entry| entry.head)
    }

    pub(super) fn heads(&self, first: u64, last: u64) -> impl Iterator<Item = Head> {
        self.entries
            .range(first..=last.max(first))
            .map(|(_, entry)| entry.head)
    }

    /// The number up to which every CDR is summed or known to be missing.
    pub(super) fn summed(&self, skipped: &Skipped) -> u64 {
        self.contiguous_up_to(skipped, |entry| entry.head.up_to)
    }

    /// Like [`Catalog::summed`], for the files on disk.
    pub(super) fn written(&self, skipped: &Skipped) -> u64 {
        self.contiguous_up_to(skipped, |entry| entry.written)
    }

    fn contiguous_up_to(&self, skipped: &Skipped, reached: fn(&Entry) -> u64) -> u64 {
        let mut up_to = 0;
        for (index, entry) in &self.entries {
            if skipped.lines_between(up_to, index * BLOCK) > 0 {
                break;
            }
            up_to = reached(entry);
        }
        up_to
    }

    /// Whether the disk is so far behind that no further rollup is taken into memory.
    pub(super) fn is_backlogged(&self) -> bool {
        self.entries
            .values()
            .filter(|entry| entry.unwritten.is_some())
            .count()
            >= UNWRITTEN_MAX
    }

    /// Stores a rollup and returns `true`, unless the known one covers as much. A rollup without CDRs has no file.
    pub(super) fn put(&mut self, head: Head, bytes: Option<Vec<u8>>) -> bool {
        let known = self.head(head.index);
        if (head.count, head.up_to) <= (known.count, known.up_to) {
            return false;
        }
        let new = Entry {
            head,
            unwritten: None,
            written: head.index * BLOCK,
            is_writing: false,
        };
        let entry = self.entries.entry(head.index).or_insert(new);
        entry.head = head;
        entry.unwritten = bytes.map(Arc::new);
        if head.count == 0 {
            entry.written = head.up_to;
        }
        true
    }

    pub(super) fn lost_up_to(&self) -> u64 {
        self.lost_up_to
    }

    pub(super) fn record_peer_lacks(&mut self, peer: u64, up_to: u64) {
        self.peer_lacks.insert(peer, up_to);
    }

    /// Marks missing CDRs as lost: those up to `known` and, once all `linked` peers have responded, those that they lack.
    pub(super) fn mark_lost(&mut self, known: u64, linked: &[u64]) {
        self.lost_up_to = self.lost_up_to.max(known);
        let responses: Option<Vec<u64>> = linked
            .iter()
            .map(|peer| self.peer_lacks.get(peer).copied())
            .collect();
        for up_to in responses.unwrap_or_default() {
            self.lost_up_to = self.lost_up_to.max(up_to);
        }
    }
}

impl Rollups {
    pub(super) fn catalog(&self) -> MutexGuard<'_, Catalog> {
        self.files
            .rollups
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads the heads of the files, the first time that it is called. Blocks.
    pub(super) fn read_catalog(&self) -> Result<(), ProjectionError> {
        if self.catalog().is_loaded {
            return Ok(());
        }
        let failed = |file: &str, error| ProjectionError {
            series: Series::Cdrs,
            file: file.to_owned(),
            error,
        };
        let mut entries = BTreeMap::new();
        for file in self.files.disk.list().map_err(|error| failed(".", error))? {
            if !file.name.starts_with("usage-") {
                continue;
            }
            let bytes = self
                .files
                .disk
                .read(&file.name, 0, block::HEAD_MAX)
                .map_err(|error| failed(&file.name, error))?;
            if let Some(head) = Head::peek(&bytes).filter(|head| *name_of(head.index) == *file.name)
            {
                entries.insert(
                    head.index,
                    Entry {
                        head,
                        unwritten: None,
                        written: head.up_to,
                        is_writing: false,
                    },
                );
            }
        }
        let mut catalog = self.catalog();
        if !catalog.is_loaded {
            catalog.entries = entries;
            catalog.is_loaded = true;
        }
        Ok(())
    }

    /// The content of a block's file; `None` if it has none.
    pub(super) fn rollup_bytes(&self, index: u64) -> Result<Option<Arc<Vec<u8>>>, ProjectionError> {
        match self
            .catalog()
            .entries
            .get(&index)
            .filter(|entry| entry.head.count > 0)
        {
            None => return Ok(None),
            Some(Entry {
                unwritten: Some(bytes),
                ..
            }) => return Ok(Some(bytes.clone())),
            Some(_) => {}
        }
        let name = name_of(index);
        let mut bytes = Vec::new();
        loop {
            let piece = match self.files.disk.read(&name, bytes.len() as u64, PIECE) {
                Ok(piece) => piece,
                Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
                Err(error) => {
                    return Err(ProjectionError {
                        series: Series::Cdrs,
                        file: name.to_string(),
                        error,
                    });
                }
            };
            bytes.extend_from_slice(&piece);
            if piece.len() < PIECE {
                return Ok(Some(Arc::new(bytes)));
            }
        }
    }

    /// The file of the first rollup that counts a CDR after this number.
    pub(crate) fn file_after(&self, seq: u64) -> Result<Option<RollupFile>, ProjectionError> {
        self.read_catalog()?;
        let next = self
            .catalog()
            .heads(seq / BLOCK, u64::MAX)
            .find(|head| head.count > 0 && head.up_to > seq);
        let Some(Head { index, .. }) = next else {
            return Ok(None);
        };
        let bytes = self.rollup_bytes(index)?.map(Arc::unwrap_or_clone);
        if let Some(file) = bytes.and_then(RollupFile::read) {
            return Ok(Some(file));
        }
        self.catalog().entries.remove(&index);
        let error = io::Error::new(
            io::ErrorKind::InvalidData,
            "it is damaged and will be rebuilt",
        );
        Err(ProjectionError {
            series: Series::Cdrs,
            file: name_of(index).to_string(),
            error,
        })
    }

    /// A block's rollup. A damaged one is dropped from the catalog, so that it is rebuilt or fetched again.
    pub(super) fn rollup(&self, index: u64) -> Result<(Head, Body), ProjectionError> {
        let known = self.catalog().head(index);
        let Some(bytes) = self.rollup_bytes(index)? else {
            let head = if known.count == 0 {
                known
            } else {
                Head::empty(index)
            };
            return Ok((head, Body::default()));
        };
        if let Some((head, body)) = block::decode(&bytes)
            && head.index == index
        {
            return Ok((head, body));
        }
        tracing::warn!(file = %name_of(index), "a usage rollup is damaged; rebuilding it or fetching it from another node");
        self.catalog().entries.remove(&index);
        Ok((Head::empty(index), Body::default()))
    }

    /// Writes the rollups that are complete, or that have CDRs up to `needed`. Returns whether it wrote any.
    pub(super) fn write_rollups(&self, needed: u64) -> bool {
        let mut due = Vec::new();
        for entry in self
            .catalog()
            .entries
            .values_mut()
            .filter(|entry| !entry.is_writing)
        {
            let is_due = entry.head.up_to == entry.head.end() || entry.written < needed;
            if is_due && let Some(bytes) = entry.unwritten.clone() {
                entry.is_writing = true;
                due.push((entry.head, bytes));
            }
        }
        let has_due = !due.is_empty();
        for (head, bytes) in due {
            self.write_rollup(head, &bytes);
        }
        has_due
    }

    fn write_rollup(&self, head: Head, bytes: &[u8]) {
        let chunks = Box::new(std::iter::once(bytes.to_vec()));
        let rollups = self.clone();
        let done = move |result: io::Result<()>, _: Vec<u8>| {
            let mut catalog = rollups.catalog();
            // A damaged rollup may have been dropped during the write.
            let Some(entry) = catalog.entries.get_mut(&head.index) else {
                return;
            };
            entry.is_writing = false;
            match result {
                Ok(()) => {
                    entry.written = head.up_to;
                    // A newer rollup may have replaced this one during the write.
                    if entry.head == head {
                        entry.unwritten = None;
                    }
                }
                Err(error) => {
                    tracing::warn!(%error, "a usage rollup can't be written; trying again")
                }
            }
        };
        let op = DiskOp::WriteWhole {
            file: name_of(head.index),
            chunks,
        };
        self.files.disk.submit(Lane::Bulk, op, Box::new(done));
    }

    /// CDRs up to this number are in rollups on disk, so retention may remove them.
    pub(crate) fn summed_on_disk(&self) -> u64 {
        let skipped = self.files.skipped();
        self.catalog().written(&skipped)
    }
}

/// The name of a rollup's file, the number up to which it sums, and the end of its block. `None` if it is damaged.
pub(in crate::projection) fn rollup_head(bytes: &[u8]) -> Option<(String, u64, u64)> {
    let head = block::check(bytes)?;
    Some((name_of(head.index).to_string(), head.up_to, head.end()))
}

/// A file is named after the first number of its block.
fn name_of(index: u64) -> Arc<str> {
    format!("usage-{:012}.rollup", index * BLOCK + 1).into()
}

const UNWRITTEN_MAX: usize = 64;
/// The read size. Nearly every rollup is smaller.
const PIECE: usize = 1 << 20;
