//! The framing of a snapshot: an eight-byte magic, a version, and sections in chunks, each chunk with its CRC32C.

use std::ops::ControlFlow;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::codec;
use crate::state::SnapshotError;

/// The chunks of a file of these sections, made one by one as they are asked for.
pub(crate) fn write<S: Serialize>(
    magic: [u8; 8],
    mut sections: impl Iterator<Item = S>,
) -> impl Iterator<Item = Vec<u8>> {
    let next = move || {
        let mut chunk = vec![0; 8];
        while chunk.len() < CHUNK {
            let Some(section) = sections.next() else {
                break;
            };
            codec::append(&section, &mut chunk);
        }
        let payload = chunk.get(8..).filter(|payload| !payload.is_empty())?;
        let header = [payload.len() as u32, crc32c::crc32c(payload)];
        chunk.splice(..8, header.into_iter().flat_map(u32::to_le_bytes));
        Some(chunk)
    };
    std::iter::once([&magic[..], &[codec::VERSION]].concat()).chain(std::iter::from_fn(next))
}

/// Passes each section to `take` until it breaks, along with the error to return if that section is invalid. Any bytes
/// may be given.
pub(crate) fn read<S: DeserializeOwned, T>(
    magic: [u8; 8],
    bytes: &[u8],
    mut take: impl FnMut(S, SnapshotError) -> Result<ControlFlow<T>, SnapshotError>,
) -> Result<T, SnapshotError> {
    let after_magic = bytes.strip_prefix(&magic).ok_or(SnapshotError::Magic)?;
    let mut rest = match after_magic.split_first() {
        Some((&codec::VERSION, rest)) => rest,
        Some((version, _)) => return Err(SnapshotError::Version(*version)),
        None => return Err(SnapshotError::Short),
    };
    loop {
        let damaged = SnapshotError::Damaged((bytes.len() - rest.len()) as u64);
        let (len, after) = rest.split_first_chunk().ok_or(SnapshotError::Short)?;
        let (crc, after) = after.split_first_chunk().ok_or(SnapshotError::Short)?;
        let (mut chunk, after) = after
            .split_at_checked(u32::from_le_bytes(*len) as usize)
            .ok_or(SnapshotError::Short)?;
        if crc32c::crc32c(chunk) != u32::from_le_bytes(*crc) {
            return Err(damaged);
        }
        while !chunk.is_empty() {
            let (section, used) = codec::decode_section(chunk).map_err(|_| damaged)?;
            chunk = chunk.get(used..).unwrap_or_default();
            if let ControlFlow::Break(whole) = take(section, damaged)? {
                return if chunk.is_empty() {
                    Ok(whole)
                } else {
                    Err(damaged)
                };
            }
        }
        rest = after;
    }
}

const CHUNK: usize = 1 << 20;
