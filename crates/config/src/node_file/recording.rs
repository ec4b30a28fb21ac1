//! `[recording]` of the node file: where recordings are stored, for how long, and who may play them.

use std::path::PathBuf;

use trunk::declare::{Any, Text, TextKind, Within};

use crate::node_file::declare::section;
use crate::schema::declared::walker;
use crate::schema::visit::{Diagnostic, Visit};

section! {
    /// The storage of recordings, the same on every node: [recording](../calls/recording.md#recording-to-files).
    RecordingSection, checked by check_storage {
        /// A directory that all nodes share.
        directory: Option<PathBuf> = None, Any;
        /// Or a bucket of an S3-compatible server, as `https://HOST/BUCKET` or `https://BUCKET.HOST`, optionally with
        /// `/FOLDER`.
        s3: Option<String> = None, Text(TextKind::NotEmpty);
        /// The bucket's region; left out: `us-east-1`.
        s3_region: Option<String> = None, Text(TextKind::NotEmpty);
        /// A file with the access key id and the secret key, each on a line, and optionally a session token. It is read
        /// for each request.
        s3_key_file: Option<PathBuf> = None, Any;
        /// Instead of `s3_key_file`: use the [role of the machine or pod](../calls/recording-storage.md#s3).
        s3_role: bool = false, Any;
        /// The folder in the bucket that has all objects, such as `banyan/calls`.
        s3_prefix: Option<String> = None, Text(TextKind::NotEmpty);
        /// The server-side encryption that uploads ask for: `AES256`, or the id or ARN of a KMS key. Left out: the
        /// bucket's default.
        s3_encryption: Option<String> = None, Text(TextKind::NotEmpty);
        /// Whether uploads have a SHA-256 checksum, which Object Lock needs. Left out: they have one unless the server
        /// rejects it.
        s3_checksum: Option<bool> = None, TrueIfPossible;
        /// The most audio that may [wait in `data_dir`](../calls/recording-storage.md#the-spool) for the storage. A
        /// minute of a call takes 1.8 MiB.
        spool_mib: u32 = 20_480, Within(1, 100_000_000);
        /// How many days recordings are kept; `0`: for ever.
        keep_days: u32 = 0, Within(0, 36_500);
        /// Who may play recordings at this node, besides those with the [right for
        /// it](../calls/managing-recordings.md#rights): `user:NAME` or `token:NAME`.
        playback: Vec<String> = Vec::new(), Text(TextKind::NotEmpty);
    }
}

/// A flag whose default is `true`, though only a written `true` forbids a fallback.
struct TrueIfPossible;

walker!(Option<bool>, TrueIfPossible, |v, key, flag, _| {
    v.field(key, &mut flag.unwrap_or(true));
    v.alias(key, flag);
});

fn check_storage(recording: &RecordingSection, v: &mut impl Visit) {
    if recording.directory.is_some() == recording.s3.is_some() {
        let message = "recordings go to either `directory` or `s3`";
        v.report(
            "directory",
            Diagnostic::new(message, "write one of the two"),
        );
    } else if recording.s3.is_some() && recording.s3_key_file.is_some() == recording.s3_role {
        let message = "`s3` needs `s3_key_file` or `s3_role = true`";
        let hint = "write one of the two; the file has the access key id and the secret key";
        v.report("s3", Diagnostic::new(message, hint));
    }
}
