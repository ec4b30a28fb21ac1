//! The index of a full CDR file: the offsets of the lines that have each number, Call-ID, trunk, tenant, gateway and
//! status, and the range of the calls' end times. It can be rebuilt at any time.
//!
//! After a header come the keys, each a hash and where its offsets begin, in the order of the hashes; then the offsets in
//! the CDR file, the last of a key with its top bit set. Numbers are little-endian.

use std::borrow::Cow;
use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;

use env::Disk;

use super::filter::{Key, Wanted};
use super::{Series, reader};

/// The head of an index, which is kept in memory.
#[derive(Clone, Debug)]
pub(super) struct Index {
    file: Arc<str>,
    keys: u64,
    /// The size of the index file, in bytes.
    size: u64,
    /// The earliest and the latest end time of its calls, in the format of the lines.
    ended: (Vec<u8>, Vec<u8>),
}

impl Index {
    /// Reads the head of an index file; `None` if it is invalid, or was built for a file of another length than `covers`.
    pub(super) fn open(disk: &dyn Disk, file: Arc<str>, covers: u64) -> io::Result<Option<Index>> {
        let head = disk.read(&file, 0, HEAD_LEN)?;
        let number = |at: usize| Some(u64::from_le_bytes(head.get(at..at + 8)?.try_into().ok()?));
        if !head.starts_with(MAGIC) || number(8) != Some(covers) {
            return Ok(None);
        }
        let read = || {
            let ended = (
                head.get(32..32 + TIMESTAMP_LEN)?.to_vec(),
                head.get(32 + TIMESTAMP_LEN..HEAD_LEN)?.to_vec(),
            );
            Some(Index {
                keys: number(16)?,
                size: number(24)?,
                ended,
                file,
            })
        };
        Ok(read())
    }

    /// The size of the index file, in bytes.
    pub(super) fn size(&self) -> u64 {
        self.size
    }

    /// Whether calls that ended within the wanted time may be in the file.
    pub(super) fn may_have(&self, wanted: &Wanted) -> bool {
        let (first, last) = &self.ended;
        let since = wanted.since.as_ref();
        let until = wanted.until.as_ref();
        since.is_none_or(|since| last.as_slice() >= since.as_bytes())
            && until.is_none_or(|until| first.as_slice() < until.as_bytes())
    }

    /// The ascending offsets of candidate lines; `None` if the whole file must be scanned.
    pub(super) fn offsets(&self, disk: &dyn Disk, wanted: &Wanted) -> io::Result<Option<Vec<u32>>> {
        offsets_of(wanted, |hash| self.look_up(disk, hash))
    }

    fn look_up(&self, disk: &dyn Disk, hash: u32) -> io::Result<Vec<u32>> {
        let mut low = 0;
        let mut high = self.keys;
        // Hashes are spread evenly: the first piece that is read nearly always has it.
        let mut guess = (u64::from(hash) * self.keys) >> 32;
        while low < high {
            let from = guess
                .saturating_sub(KEYS_PER_READ / 2)
                .clamp(low, high.saturating_sub(KEYS_PER_READ).max(low));
            let count = KEYS_PER_READ.min(high - from);
            let bytes = disk.read(&self.file, HEAD_LEN as u64 + from * 8, (count * 8) as usize)?;
            let keys: Vec<(u32, u32)> = pairs(&bytes).collect();
            if keys.len() as u64 != count {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            let (Some((first, _)), Some((last, _))) = (keys.first(), keys.last()) else {
                return Err(io::ErrorKind::UnexpectedEof.into());
            };
            if hash < *first {
                high = from;
            } else if hash > *last {
                low = from + count;
            } else {
                let at = keys.binary_search_by_key(&hash, |(key, _)| *key).ok();
                return match at.and_then(|at| keys.get(at)) {
                    Some((_, begin)) => self.offsets_from(disk, u64::from(*begin)),
                    None => Ok(Vec::new()),
                };
            }
            guess = low + (high - low) / 2;
        }
        Ok(Vec::new())
    }

    fn offsets_from(&self, disk: &dyn Disk, mut begin: u64) -> io::Result<Vec<u32>> {
        let mut offsets = Vec::new();
        let mut count = FEW_OFFSETS;
        loop {
            let at = HEAD_LEN as u64 + self.keys * 8 + begin * 4;
            let bytes = disk.read(&self.file, at, count * 4)?;
            if bytes.len() < 4 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            for offset in words(&bytes) {
                offsets.push(offset & !LAST_OFFSET_FLAG);
                if offset & LAST_OFFSET_FLAG != 0 {
                    return Ok(offsets);
                }
            }
            begin += bytes.len() as u64 / 4;
            count *= 16;
        }
    }
}

/// The offsets of lines that may match all of the filter's keys. `look_up` returns the sorted offsets of one key.
pub(super) fn offsets_of(
    wanted: &Wanted,
    mut look_up: impl FnMut(u32) -> io::Result<Vec<u32>>,
) -> io::Result<Option<Vec<u32>>> {
    let mut found: Option<Vec<u32>> = None;
    for key in wanted.keys() {
        let offsets = look_up(hash_of(key))?;
        let both = match found {
            Some(before) => before
                .into_iter()
                .filter(|at| offsets.binary_search(at).is_ok())
                .collect(),
            None => offsets,
        };
        if both.len() < FEW_OFFSETS {
            return Ok(Some(both));
        }
        found = Some(both);
    }
    Ok(found)
}

/// Adds the hashes by which a line is found, with where it begins; returns the end time of its call.
pub(super) fn keys_of<'a>(
    series: Series,
    line: &'a [u8],
    at: u32,
    found: &mut Vec<(u32, u32)>,
) -> Option<Cow<'a, str>> {
    let facts = series.facts(line)?;
    facts.each_key(|key| found.push((hash_of(key), at)));
    Some(facts.ended_at)
}

/// The index of a CDR file, for its disk. The file may be as long as [`COVERS_MAX`].
pub(super) fn build(disk: &dyn Disk, series: Series, file: &str, len: u64) -> io::Result<Vec<u8>> {
    let mut at = 0_u32;
    let mut found = Vec::new();
    let mut ended: Option<(Vec<u8>, Vec<u8>)> = None;
    reader::each_line(disk, file, (0, len), |line| {
        if let Some(end) = keys_of(series, line, at, &mut found) {
            let end = end.as_bytes();
            let (first, last) = ended.get_or_insert_with(|| (end.to_vec(), end.to_vec()));
            if end < first.as_slice() {
                *first = end.to_vec();
            } else if end > last.as_slice() {
                *last = end.to_vec();
            }
        }
        at += line.len() as u32;
        ControlFlow::Continue(())
    })?;
    found.sort_unstable();
    found.dedup();
    let mut keys = Vec::new();
    let mut offsets = Vec::with_capacity(found.len() * 4);
    let mut count = 0_u64;
    for (n, (hash, at)) in found.iter().enumerate() {
        if n == 0 || found.get(n - 1).is_some_and(|(before, _)| before != hash) {
            keys.extend_from_slice(&hash.to_le_bytes());
            keys.extend_from_slice(&(n as u32).to_le_bytes());
            count += 1;
        }
        let is_last = found.get(n + 1).is_none_or(|(next, _)| next != hash);
        offsets
            .extend_from_slice(&(if is_last { at | LAST_OFFSET_FLAG } else { *at }).to_le_bytes());
    }
    let (mut first, mut last) = ended.unwrap_or_default();
    first.resize(TIMESTAMP_LEN, 0);
    last.resize(TIMESTAMP_LEN, 0);
    let size = HEAD_LEN + keys.len() + offsets.len();
    let mut bytes = Vec::with_capacity(size);
    bytes.extend_from_slice(MAGIC);
    bytes.extend_from_slice(&len.to_le_bytes());
    bytes.extend_from_slice(&count.to_le_bytes());
    bytes.extend_from_slice(&(size as u64).to_le_bytes());
    bytes.extend([first, last, keys, offsets].into_iter().flatten());
    Ok(bytes)
}

fn hash_of(key: Key<'_>) -> u32 {
    let (kind, sum) = match key {
        Key::Id(id) => (1, crc32c::crc32c(id.as_bytes())),
        Key::Number(number) => (2, crc32c::crc32c(number.as_bytes())),
        Key::Trunk(name) => (3, crc32c::crc32c(name.as_bytes())),
        Key::Tenant(name) => (4, crc32c::crc32c(name.as_bytes())),
        Key::Status(status) => (5, u32::from(status)),
        Key::Class(class) => (6, u32::from(class)),
        Key::Gateway(name) => (7, crc32c::crc32c(name.as_bytes())),
        Key::BadAudio => (8, 0),
    };
    // The checksums of similar texts are close together. MurmurHash3's finalizer spreads them evenly.
    let mut hash = sum.wrapping_add(0x9e37_79b9_u32.wrapping_mul(kind));
    hash = (hash ^ hash >> 16).wrapping_mul(0x85eb_ca6b);
    hash = (hash ^ hash >> 13).wrapping_mul(0xc2b2_ae35);
    hash ^ hash >> 16
}

fn words(bytes: &[u8]) -> impl Iterator<Item = u32> {
    bytes
        .as_chunks::<4>()
        .0
        .iter()
        .map(|word| u32::from_le_bytes(*word))
}

fn pairs(bytes: &[u8]) -> impl Iterator<Item = (u32, u32)> {
    let pairs = bytes
        .as_chunks::<8>()
        .0
        .iter()
        .map(|pair| u64::from_le_bytes(*pair));
    pairs.map(|pair| (pair as u32, (pair >> 32) as u32))
}

/// The last byte is the version of the layout.
const MAGIC: &[u8; 8] = b"cdridx\n3";
/// The length of a timestamp in a line.
const TIMESTAMP_LEN: usize = 24;
const HEAD_LEN: usize = 32 + 2 * TIMESTAMP_LEN;
/// The number of keys read at once: twice the usual error of the position estimate.
const KEYS_PER_READ: u64 = 1024;
/// So few offsets need no second key: their lines are read.
const FEW_OFFSETS: usize = 64;
/// Marks the last offset of a key.
const LAST_OFFSET_FLAG: u32 = 1 << 31;
/// An offset and its mark need 32 bits, and the index is made in memory.
pub(super) const COVERS_MAX: u64 = 1 << 30;
