//! The names and forms of the CDR files and rollups, for a backup that keeps them as a data directory does.

use super::usage::rollup_head;
use super::{Series, whole_number};

/// The files of CDRs.
pub struct RecordFiles;

impl RecordFiles {
    /// The name of the file that has the [skipped](crate::Skipped) numbers between the CDRs of a backup.
    pub const SKIPPED: &str = "cdrs-skipped";

    /// The name of the file whose first CDR has this number.
    pub fn name(first: u64) -> String {
        Series::Cdrs.file(first).to_string()
    }

    /// The number of the first CDR in a file of this name; `None` for any other file.
    pub fn first_number(name: &str) -> Option<u64> {
        Series::Cdrs.first_number(name).filter(|first| *first > 0)
    }

    /// The number of a complete line, including its newline.
    pub fn number(line: &[u8]) -> Option<u64> {
        whole_number(line)
    }

    /// The name and content of the file which says that the CDRs up to this number were removed.
    pub fn removed_note(up_to: u64) -> (String, String) {
        (
            Series::Cdrs.removed_file().to_string(),
            super::retention::removed_text(up_to),
        )
    }
}

/// The file of a usage rollup.
pub struct RollupFile {
    /// Its name.
    pub name: String,
    /// It sums CDRs up to this number.
    pub up_to: u64,
    /// The last number that it can ever sum.
    pub block_end: u64,
    /// Its content.
    pub bytes: Vec<u8>,
}

impl RollupFile {
    /// Checks the content of a file. Any bytes may be given.
    pub fn read(bytes: Vec<u8>) -> Option<RollupFile> {
        let (name, up_to, block_end) = rollup_head(&bytes)?;
        Some(RollupFile {
            name,
            up_to,
            block_end,
            bytes,
        })
    }
}
