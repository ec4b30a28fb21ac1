//! Reads parts of a CDR file. The numbers of its lines ascend, so a line is found by binary search.

use std::io;
use std::ops::ControlFlow;

use env::Disk;

use super::whole_number;

/// The number of the last whole line.
pub(super) fn last(disk: &dyn Disk, file: &str, len: u64) -> io::Result<Option<u64>> {
    Ok(last_line(disk, file, len)?
        .as_deref()
        .and_then(whole_number))
}

/// The last whole line.
pub(super) fn last_line(disk: &dyn Disk, file: &str, len: u64) -> io::Result<Option<Vec<u8>>> {
    let mut size = SEEK_BYTES;
    loop {
        let at = len.saturating_sub(size);
        let bytes = disk.read(file, at, usize::try_from(size).unwrap_or(usize::MAX))?;
        let mut lines = bytes.split_inclusive(|byte| *byte == b'\n').rev();
        let last = lines
            .find(|line| whole_number(line).is_some())
            .map(<[u8]>::to_vec);
        // The first piece may be the rest of a line, which has no number.
        if last.is_some() || at == 0 {
            return Ok(last);
        }
        size *= 2;
    }
}

/// The offset of a line at most a few lines before the one with this number.
pub(super) fn seek(disk: &dyn Disk, file: &str, len: u64, number: u64) -> io::Result<u64> {
    let mut low = 0;
    let mut high = len;
    while high.saturating_sub(low) > SEEK_BYTES {
        let middle = low + (high - low) / 2;
        let bytes = disk.read(file, middle, SEEK_BYTES as usize)?;
        let begin = bytes
            .iter()
            .position(|byte| *byte == b'\n')
            .map_or(bytes.len(), |at| at + 1);
        let found = bytes
            .get(begin..)
            .unwrap_or_default()
            .split_inclusive(|byte| *byte == b'\n')
            .next();
        match found.and_then(whole_number) {
            Some(found) if found <= number => low = middle + begin as u64,
            _ => high = middle,
        }
    }
    Ok(low)
}

/// Calls `take` for each whole line between two offsets, with its newline, until it breaks. Reads
/// piece by piece, so that a long file needs no more memory than a short one.
pub(super) fn each_line(
    disk: &dyn Disk,
    file: &str,
    (mut at, end): (u64, u64),
    mut take: impl FnMut(&[u8]) -> ControlFlow<()>,
) -> io::Result<()> {
    let mut partial_line = Vec::new();
    while at < end {
        let size = usize::try_from(end - at).unwrap_or(PIECE).min(PIECE);
        let piece = disk.read(file, at, size)?;
        if piece.is_empty() {
            break;
        }
        at += piece.len() as u64;
        let whole = piece
            .iter()
            .rposition(|byte| *byte == b'\n')
            .map_or(0, |last| last + 1);
        let (lines, tail) = piece.split_at(whole);
        for line in lines.split_inclusive(|byte| *byte == b'\n') {
            let flow = if partial_line.is_empty() {
                take(line)
            } else {
                partial_line.extend_from_slice(line);
                take(&std::mem::take(&mut partial_line))
            };
            if flow.is_break() {
                return Ok(());
            }
        }
        partial_line.extend_from_slice(tail);
    }
    Ok(())
}

/// The read size for finding one line: enough for several.
const SEEK_BYTES: u64 = 16 << 10;
/// The read size for scanning many lines.
pub(super) const PIECE: usize = 128 << 10;
