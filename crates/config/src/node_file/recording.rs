//! `[recording]` of the node file: where recordings are stored, for how long, and who may play them.

use std::path::PathBuf;

use crate::schema::rules;
use crate::schema::visit::{Diagnostic, Visit};

/// `[recording]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordingSection {
    /// A directory that all nodes share.
    pub directory: Option<PathBuf>,
    /// Or the URL of an S3 bucket.
    pub s3: Option<String>,
    /// The bucket's region.
    pub s3_region: Option<String>,
    /// The file with the access key id and the secret key.
    pub s3_key_file: Option<PathBuf>,
    /// Or the role of the machine or pod.
    pub s3_role: bool,
    /// The folder in the bucket.
    pub s3_prefix: Option<String>,
    /// `AES256`, or the id of a KMS key.
    pub s3_encryption: Option<String>,
    /// Whether uploads have a SHA-256 checksum; `None`: unless the server rejects it.
    pub s3_checksum: Option<bool>,
    /// The most that the spool may hold.
    pub spool_mib: u32,
    /// After how many days recordings are deleted; 0: never.
    pub keep_days: u32,
    /// The users and tokens that may play recordings.
    pub playback: Vec<String>,
}

impl RecordingSection {
    pub(crate) fn visit<V: Visit>(&mut self, v: &mut V) {
        v.field("directory", &mut self.directory);
        v.text("s3", &mut self.s3, rules::non_empty);
        v.text("s3_region", &mut self.s3_region, rules::non_empty);
        v.field("s3_key_file", &mut self.s3_key_file);
        v.field("s3_role", &mut self.s3_role);
        v.text("s3_prefix", &mut self.s3_prefix, rules::non_empty);
        v.text("s3_encryption", &mut self.s3_encryption, rules::non_empty);
        // The default is `true`, but only a written value forbids uploads without a checksum.
        v.field("s3_checksum", &mut self.s3_checksum.unwrap_or(true));
        v.alias("s3_checksum", &mut self.s3_checksum);
        v.number("spool_mib", &mut self.spool_mib, 1..=100_000_000);
        v.number("keep_days", &mut self.keep_days, 0..=36_500);
        v.texts("playback", &mut self.playback, rules::non_empty);
        if self.directory.is_some() == self.s3.is_some() {
            v.report(
                "directory",
                Diagnostic::new(
                    "recordings go to either `directory` or `s3`",
                    "write one of the two",
                ),
            );
        } else if self.s3.is_some() && self.s3_key_file.is_some() == self.s3_role {
            v.report(
                "s3",
                Diagnostic::new(
                    "`s3` needs `s3_key_file` or `s3_role = true`",
                    "write one of the two; the file has the access key id and the secret key",
                ),
            );
        }
    }
}

impl Default for RecordingSection {
    fn default() -> RecordingSection {
        RecordingSection {
            directory: None,
            s3: None,
            s3_region: None,
            s3_key_file: None,
            s3_role: false,
            s3_prefix: None,
            s3_encryption: None,
            s3_checksum: None,
            spool_mib: 20_480,
            keep_days: 0,
            playback: Vec::new(),
        }
    }
}
