//! `[recording]` of the node file: where recordings are stored, for how long, and who may play them.

use std::path::PathBuf;

use crate::rules;
use crate::visit::{Complaint, Visit};

/// `[recording]`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RecordingSection {
    /// A directory that all nodes share.
    pub directory: Option<PathBuf>,
    /// Or the URL of an S3 bucket.
    pub s3: Option<String>,
    /// The bucket's region.
    pub s3_region: Option<String>,
    /// The file with the access key id and the secret key.
    pub s3_key_file: Option<PathBuf>,
    /// After how many days recordings are deleted; 0: never.
    pub keep_days: u32,
    /// The users and tokens that may play recordings.
    pub playback: Vec<String>,
}

impl RecordingSection {
    pub(crate) fn visit<V: Visit>(&mut self, v: &mut V) {
        v.field("directory", &mut self.directory);
        v.text("s3", &mut self.s3, rules::something);
        v.text("s3_region", &mut self.s3_region, rules::something);
        v.field("s3_key_file", &mut self.s3_key_file);
        v.number("keep_days", &mut self.keep_days, 0..=36_500);
        v.texts("playback", &mut self.playback, rules::something);
        if self.directory.is_some() == self.s3.is_some() {
            v.complain(
                "directory",
                Complaint::new("recordings go to either `directory` or `s3`", "write one of the two"),
            );
        } else if self.s3.is_some() && self.s3_key_file.is_none() {
            v.complain(
                "s3",
                Complaint::new(
                    "`s3` needs `s3_key_file`",
                    "a file with the access key id and the secret key",
                ),
            );
        }
    }
}
