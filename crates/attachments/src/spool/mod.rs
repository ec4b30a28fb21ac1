//! The spool: audio on the node's own disk, until the storage has it.
//!
//! It consists of segments. Each has a name `NAME@OFFSET.NUMBER`, with `~` for each `/` of the recording's name, and holds
//! only consecutive frames. So whatever a crash leaves of a segment is valid. The name of a copy of another node's audio
//! begins with `copy-NODE-BOOT~`.

mod directory;
mod slots;
#[cfg(test)]
mod tests;

use std::io;
use std::ops::Range;

use crate::audio::{FRAME_BYTES, FRAMES_MAX};
use crate::names::call_of;
pub use directory::SpoolDirectory;
pub(crate) use directory::room_at;

/// The files of a spool, which hold whole frames and need not be files of the file system. Its methods block.
pub trait Spool: Send + Sync {
    /// The name and the length of each file.
    fn list(&self) -> io::Result<Vec<(String, u64)>>;
    /// Appends to a file, which is created if need be. It is `InvalidData` if the file does not have this `length` before.
    fn append(&self, file: &str, length: u64, bytes: &[u8]) -> io::Result<()>;
    /// A range of a file, or as much of it as there is.
    fn read(&self, file: &str, range: Range<u64>) -> io::Result<Vec<u8>>;
    /// Deletes a file.
    fn remove(&self, file: &str) -> io::Result<()>;
    /// The number of bytes that the disk can spare.
    fn room(&self) -> u64;
    /// Makes what has been appended survive a power failure.
    fn sync(&self) {}
    /// Sets whether new files may be stored in a form that release 0.5 can't read. It does not block.
    fn allow_slots(&self, _is_allowed: bool) {}
}

/// Consecutive frames of one recording in a file of the spool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Segment {
    pub file: String,
    pub offset: u64,
    pub frames: u64,
    /// Whether its file may end with a torn write, so that nothing may be appended.
    pub is_sealed: bool,
}

/// The process whose audio a copy has. A node's next process may have lost that audio, so it cannot release the copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Owner {
    pub node: u64,
    pub boot: u64,
}

/// A segment that an earlier process has left.
pub(crate) struct Recovered {
    /// `None` for this node's own audio.
    pub owner: Option<Owner>,
    pub recording: String,
    pub number: u64,
    pub segment: Segment,
}

impl Segment {
    /// An empty segment, which is a copy if it has an `owner`. No other segment of its kind has its `number`.
    pub fn new(owner: Option<Owner>, recording: &str, offset: u64, number: u64) -> Segment {
        let prefix = owner
            .map(|Owner { node, boot }| format!("{COPY_PREFIX}{node}-{boot}~"))
            .unwrap_or_default();
        let file = format!(
            "{prefix}{}@{offset:012}.{number}",
            recording.replace('/', "~")
        );
        Segment {
            file,
            offset,
            frames: 0,
            is_sealed: false,
        }
    }

    /// The segment in a file; `None` for a foreign file.
    pub fn recover(file: String, length: u64) -> Option<Recovered> {
        let (name, rest) = file.rsplit_once('@')?;
        let (owner, recording) = match name
            .strip_prefix(COPY_PREFIX)
            .and_then(|name| name.split_once('~'))
        {
            Some((owner, recording)) => {
                let (node, boot) = owner.split_once('-')?;
                (
                    Some(Owner {
                        node: node.parse().ok()?,
                        boot: boot.parse().ok()?,
                    }),
                    recording,
                )
            }
            None => (None, name),
        };
        let recording = recording.replace('~', "/");
        call_of(&recording)?;
        let (offset, number) = rest.split_once('.')?;
        let offset: u64 = offset.parse().ok()?;
        let number: u64 = number.parse().ok()?;
        if offset >= FRAMES_MAX || number > u64::MAX / 2 {
            return None;
        }
        let frames = (length / FRAME_BYTES).min(2 * Segment::FRAMES_MAX);
        Some(Recovered {
            owner,
            recording,
            number,
            segment: Segment {
                file,
                offset,
                frames,
                is_sealed: true,
            },
        })
    }

    /// A segment of this length, a minute, takes no more.
    pub const FRAMES_MAX: u64 = 480_000;

    pub const fn end(&self) -> u64 {
        self.offset + self.frames
    }

    pub const fn range(&self) -> Range<u64> {
        self.offset..self.end()
    }

    /// Whether audio from the frame `offset` on can be appended.
    pub const fn continues_at(&self, offset: u64) -> bool {
        !self.is_sealed && self.end() == offset && self.frames < Segment::FRAMES_MAX
    }

    /// Appends whole frames. After a failure it is sealed, and its file is deleted if it has no frames. If that file was deleted
    /// or cut, the error is `InvalidData`, and the segment is shortened to what is left.
    pub fn append(&mut self, spool: &dyn Spool, bytes: &[u8]) -> io::Result<()> {
        if let Err(error) = spool.append(&self.file, self.bytes(), bytes) {
            self.is_sealed = true;
            if error.kind() == io::ErrorKind::InvalidData {
                self.frames = self.intact_part(spool).map_or(0, |intact| intact.frames);
            }
            if self.frames == 0 {
                self.remove(spool);
            }
            return Err(error);
        }
        self.frames += bytes.len() as u64 / FRAME_BYTES;
        Ok(())
    }

    /// Some of its frames.
    pub fn read_frames(&self, spool: &dyn Spool, frames: &Range<u64>) -> io::Result<Vec<u8>> {
        let position = |frame: u64| (frame - self.offset) * FRAME_BYTES;
        spool.read(&self.file, position(frames.start)..position(frames.end))
    }

    pub const fn bytes(&self) -> u64 {
        self.frames * FRAME_BYTES
    }

    /// Its audio.
    pub fn read(&self, spool: &dyn Spool) -> io::Result<Vec<u8>> {
        self.read_frames(spool, &self.range())
    }

    /// What its file still has. Waiting for a file that was deleted or cut would only hold up the rest of the recording.
    pub fn intact_part(&self, spool: &dyn Spool) -> io::Result<Segment> {
        // If the last frame is there, so are all others, unless a power failure has left a gap before it.
        let last_frame = self.offset.max(self.end().saturating_sub(1))..self.end();
        let frames = match self.read_frames(spool, &last_frame) {
            Ok(last) if last.len() as u64 == FRAME_BYTES && !self.is_sealed => self.frames,
            Ok(_) => self.read(spool)?.len() as u64 / FRAME_BYTES,
            Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
            Err(error) => return Err(error),
        };
        if frames < self.frames {
            tracing::error!(
                file = self.file,
                "a file of the spool was deleted or cut; only another node can replace its audio"
            );
        }
        Ok(Segment {
            frames,
            ..self.clone()
        })
    }

    pub fn remove(&self, spool: &dyn Spool) {
        if let Err(error) = spool.remove(&self.file)
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(file = self.file, %error, "a file can't be deleted from the spool; check node.data_dir");
        }
    }
}

const COPY_PREFIX: &str = "copy-";
