//! Many segments in one sparse file, so that a call creates no file, and one sync serves all calls.
//!
//! Each segment has a slot of 2 MiB: a sector with its name, and then its frames. No frame is stored as zeros, so a segment
//! ends at the first such frame, and whatever a crash leaves of it is valid. A slot without a name is empty. It is used again
//! only once it is a hole on the disk, so that no power failure can put one call's audio under the name of another.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, OpenOptions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::sync::Mutex;

use rustix::fs::{FallocateFlags, SeekFrom};

use crate::audio::FRAME_BYTES;
use crate::lock;

/// The open file. Its table is never locked during I/O.
pub(super) struct SlotFile {
    file: File,
    table: Mutex<Table>,
}

#[derive(Default)]
struct Table {
    segments: BTreeMap<String, Slot>,
    /// The slots that the next sync frees.
    removed: Vec<Slot>,
    /// The audio in the slots that are not freed yet.
    removed_bytes: u64,
    /// The starts of the free slots before `end`.
    free: BTreeSet<u64>,
    /// The position after the last slot that was ever used.
    end: u64,
    is_dirty: bool,
    /// Whether a slot could not be read at the start. The next process may succeed, so the file stays.
    has_unread: bool,
    /// Whether it takes no more audio, because it has failed or was deleted.
    is_closed: bool,
}

#[derive(Clone, Copy)]
struct Slot {
    start: u64,
    /// The bytes of audio.
    length: u64,
}

impl SlotFile {
    /// Creates an empty one. It is `Unsupported` if the file system can't punch holes.
    pub fn create(path: &Path) -> io::Result<SlotFile> {
        let file = options().create_new(true).open(path)?;
        let slots = SlotFile {
            file,
            table: Mutex::default(),
        };
        if let Err(error) = slots.punch(0, 1) {
            std::fs::remove_file(path)?;
            return Err(io::Error::new(io::ErrorKind::Unsupported, error));
        }
        Ok(slots)
    }

    /// Opens the one that an earlier process has left.
    pub fn open(path: &Path) -> io::Result<SlotFile> {
        let file = options().open(path)?;
        let mut table = Table {
            end: file
                .metadata()?
                .len()
                .min(FILE_BYTES_MAX)
                .next_multiple_of(SLOT_BYTES),
            is_dirty: true,
            ..Table::default()
        };
        for start in (0..table.end).step_by(SLOT_BYTES as usize) {
            match recover(&file, start) {
                Ok(Some((name, length))) => {
                    table.segments.insert(name, Slot { start, length });
                }
                Ok(None) => table.removed.push(Slot { start, length: 0 }),
                Err(error) => {
                    table.has_unread = true;
                    tracing::error!(position = start, %error, "a part of the spool can't be read; check the disk of node.data_dir");
                }
            }
        }
        Ok(SlotFile {
            file,
            table: Mutex::new(table),
        })
    }

    /// The name and the length of each segment.
    pub fn list(&self) -> Vec<(String, u64)> {
        let table = lock(&self.table);
        let segments = table.segments.iter();
        segments
            .map(|(name, slot)| (name.clone(), slot.length))
            .collect()
    }

    pub fn contains(&self, name: &str) -> bool {
        lock(&self.table).segments.contains_key(name)
    }

    /// The disk space that the next sync frees.
    pub fn removed_bytes(&self) -> u64 {
        lock(&self.table).removed_bytes
    }

    /// Gives a new segment a slot, if there is one that takes its name and its first `bytes`.
    pub fn reserve(&self, name: &str, bytes: u64) {
        let mut table = lock(&self.table);
        let fits = (name.len() as u64) < NAME_BYTES && bytes <= AUDIO_BYTES_MAX;
        if !fits || table.is_closed || table.segments.contains_key(name) {
            return;
        }
        let start = table.free.pop_first().unwrap_or(table.end);
        if start < FILE_BYTES_MAX {
            table.end = table.end.max(start + SLOT_BYTES);
            table
                .segments
                .insert(name.to_owned(), Slot { start, length: 0 });
        }
    }

    /// See [`super::Spool::append`]. It is also `InvalidData` if the slot takes no more.
    pub fn append(&self, name: &str, length: u64, bytes: &[u8]) -> io::Result<()> {
        let slot = self.slot(name)?;
        let new_length = length + bytes.len() as u64;
        if slot.length != length || new_length > AUDIO_BYTES_MAX || lock(&self.table).is_closed {
            return Err(io::ErrorKind::InvalidData.into());
        }
        // Audio behind a hole would hide that the file was cut.
        if length > 0
            && self
                .read_slot(slot, length - FRAME_BYTES..length)?
                .is_empty()
        {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let mut stored = Vec::with_capacity(NAME_BYTES as usize + bytes.len());
        if length == 0 {
            stored.extend_from_slice(name.as_bytes());
            stored.resize(NAME_BYTES as usize, 0);
        }
        let header = stored.len();
        stored.extend_from_slice(bytes);
        encode(&mut stored[header..]);
        let position = slot.start + NAME_BYTES + length - header as u64;
        self.file.write_all_at(&stored, position)?;

        let mut table = lock(&self.table);
        table.is_dirty = true;
        let slot = table
            .segments
            .get_mut(name)
            .ok_or(io::ErrorKind::NotFound)?;
        slot.length = new_length;
        Ok(())
    }

    /// See [`super::Spool::read`].
    pub fn read(&self, name: &str, range: Range<u64>) -> io::Result<Vec<u8>> {
        let bytes = self.read_slot(self.slot(name)?, range)?;
        // If it was removed meanwhile, the slot may have another call's audio.
        self.slot(name)?;
        Ok(bytes)
    }

    /// Erases a segment's name. The next sync erases its audio.
    pub fn remove(&self, name: &str) -> io::Result<()> {
        let slot = lock(&self.table)
            .segments
            .remove(name)
            .ok_or(io::ErrorKind::NotFound)?;
        let result = self.file.write_all_at(&[0], slot.start);
        let mut table = lock(&self.table);
        table.removed.push(slot);
        table.removed_bytes += slot.length;
        table.is_dirty = true;
        result
    }

    /// Makes the audio durable, and frees the slots of removed segments.
    pub fn sync(&self) {
        let mut table = lock(&self.table);
        if !std::mem::take(&mut table.is_dirty) {
            return;
        }
        let mut removed = std::mem::take(&mut table.removed);
        drop(table);
        removed.sort_by_key(|slot| slot.start);
        let punched = self.punch_all(&removed);
        let synced = self.file.sync_data();
        let is_linked = self.file.metadata().is_ok_and(|file| file.nlink() > 0);

        let mut table = lock(&self.table);
        table.removed_bytes -= removed.iter().map(|slot| slot.length).sum::<u64>();
        if punched.is_err() {
            // Their audio must not stay on the disk, so the next sync tries again. Their space can't be counted on.
            let again = removed.iter().map(|slot| Slot { length: 0, ..*slot });
            table.removed.extend(again);
            table.is_dirty = true;
        }
        let error = punched.and(synced).err();
        if error.is_none() && is_linked {
            table.free.extend(removed.iter().map(|slot| slot.start));
        } else if !table.is_closed {
            table.is_closed = true;
            tracing::error!(
                error = error.map(tracing::field::display),
                "the spool's file has failed or was deleted, so new audio goes to other files; check node.data_dir"
            );
        }
    }

    /// Returns whether it has no segments. If so, it takes none from now on.
    pub fn close_if_empty(&self) -> bool {
        let mut table = lock(&self.table);
        let is_empty = table.segments.is_empty() && !table.has_unread;
        table.is_closed |= is_empty;
        is_empty
    }

    fn slot(&self, name: &str) -> io::Result<Slot> {
        let slot = lock(&self.table).segments.get(name).copied();
        Ok(slot.ok_or(io::ErrorKind::NotFound)?)
    }

    fn read_slot(&self, slot: Slot, range: Range<u64>) -> io::Result<Vec<u8>> {
        let position = |offset: u64| slot.start + NAME_BYTES + offset.min(slot.length);
        read_frames(&self.file, position(range.start)..position(range.end))
    }

    fn punch_all(&self, slots: &[Slot]) -> io::Result<()> {
        for neighbours in slots.chunk_by(|slot, next| slot.start + SLOT_BYTES == next.start) {
            for run in neighbours.chunks(PUNCHED_SLOTS_MAX) {
                self.punch(run[0].start, run.len() as u64)?;
            }
        }
        Ok(())
    }

    fn punch(&self, start: u64, slots: u64) -> io::Result<()> {
        let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        Ok(rustix::fs::fallocate(
            &self.file,
            flags,
            start,
            slots * SLOT_BYTES,
        )?)
    }
}

fn options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.read(true).write(true).mode(0o600);
    options
}

/// The name and the length of the segment in a slot. Only its end is read, so that a full spool opens quickly.
fn recover(file: &File, start: u64) -> io::Result<Option<(String, u64)>> {
    let audio = start + NAME_BYTES;
    let header = read_at(file, start..audio)?;
    let name = header.split(|byte| *byte == 0).next().unwrap_or_default();
    if name.is_empty() {
        return Ok(None);
    }
    // A copy of the file may have zeros in place of the holes.
    let hole = rustix::fs::seek(file, SeekFrom::Hole(start)).unwrap_or(u64::MAX);
    let mut end = hole.min(start + SLOT_BYTES) / FRAME_BYTES * FRAME_BYTES;
    while end > audio {
        let tail = end.saturating_sub(TAIL_BYTES).max(audio);
        let found = read_frames(file, tail..end)?.len() as u64;
        if found > 0 {
            return Ok(Some((
                String::from_utf8_lossy(name).into_owned(),
                tail - audio + found,
            )));
        }
        end = tail;
    }
    Ok(None)
}

/// A range of the file, or as much of it as there is.
fn read_at(file: &File, range: Range<u64>) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; (range.end - range.start) as usize];
    let mut length = 0;
    while length < bytes.len() {
        match file.read_at(&mut bytes[length..], range.start + length as u64) {
            Ok(0) => break,
            Ok(more) => length += more,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    bytes.truncate(length);
    Ok(bytes)
}

/// The audio in a range of the file, up to the first frame that was never written.
fn read_frames(file: &File, range: Range<u64>) -> io::Result<Vec<u8>> {
    let mut bytes = read_at(file, range)?;
    let (frames, _) = bytes.as_chunks_mut::<4>();
    let mut count = 0;
    // Here and in `encode`, an iterator takes most of the thread's time unless it is fully optimised.
    while count < frames.len() {
        match u32::from_le_bytes(frames[count]) {
            0 => break,
            SILENCE => frames[count] = [0; 4],
            _ => {}
        }
        count += 1;
    }
    bytes.truncate(count * FRAME_BYTES as usize);
    Ok(bytes)
}

fn encode(bytes: &mut [u8]) {
    let (frames, _) = bytes.as_chunks_mut::<4>();
    let mut index = 0;
    while index < frames.len() {
        let frame = u32::from_le_bytes(frames[index]);
        let stored = if frame == 0 {
            SILENCE
        } else {
            frame + u32::from(frame == SILENCE)
        };
        frames[index] = stored.to_le_bytes();
        index += 1;
    }
}

/// The stored form of a silent frame: the samples -32,765 and 32,765, which are beyond the range of G.711. A real frame of
/// these values is changed by one step.
const SILENCE: u32 = 0x7ffd_8003;
const SLOT_BYTES: u64 = 2 << 20;
/// A disk writes a sector whole or not at all.
const NAME_BYTES: u64 = 512;
/// More than a segment's minute and the longest part.
const AUDIO_BYTES_MAX: u64 = SLOT_BYTES - NAME_BYTES;
const FILE_BYTES_MAX: u64 = 65_536 * SLOT_BYTES;
/// More than a call's audio between two syncs, in which a power failure can leave gaps.
const TAIL_BYTES: u64 = 96 << 10;
/// Appends wait for the kernel's lock of the file while a hole is punched.
const PUNCHED_SLOTS_MAX: usize = 16;
