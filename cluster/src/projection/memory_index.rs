//! The equivalent of an [`Index`](super::index::Index) for the CDR file that is still being written. It is kept in
//! memory, and each search extends it from where the last one ended.

use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;

use env::Disk;

use super::filter::Wanted;
use super::{Series, index, reader};

/// The in-memory index of the file that was searched last.
#[derive(Default)]
pub(super) struct MemoryIndex {
    file: Arc<str>,
    /// Up to where it was read.
    read: u64,
    /// Hashes of keys and the lines that have them, in the order of the lines.
    found: Vec<(u32, u32)>,
}

impl MemoryIndex {
    /// The ascending offsets of candidate lines in a file of this length; `None` if the whole file must be scanned.
    pub(super) fn offsets(
        &mut self,
        disk: &dyn Disk,
        (file, len): (&Arc<str>, u64),
        wanted: &Wanted,
    ) -> io::Result<Option<Vec<u32>>> {
        if len > index::COVERS_MAX || wanted.keys().next().is_none() {
            return Ok(None);
        }
        if self.file != *file || len < self.read {
            *self = MemoryIndex {
                file: file.clone(),
                read: 0,
                found: Vec::new(),
            };
        }
        self.extend_to(disk, wanted.series, len)?;
        index::offsets_of(wanted, |hash| {
            let mut offsets: Vec<u32> = self
                .found
                .iter()
                .filter(|(key, _)| *key == hash)
                .map(|(_, at)| *at)
                .collect();
            offsets.dedup();
            Ok(offsets)
        })
    }

    fn extend_to(&mut self, disk: &dyn Disk, series: Series, len: u64) -> io::Result<()> {
        let MemoryIndex { file, read, found } = self;
        reader::each_line(disk, file, (*read, len), |line| {
            index::keys_of(series, line, *read as u32, found);
            *read += line.len() as u64;
            ControlFlow::Continue(())
        })
    }
}
