//! `get recordings`, and `recording download|verify|delete`.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use api::response::{Page, RecordingChecksum};
use attachments::{Checksum, HashingReader};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::{Args, Subcommand};
use serde_json::{Value, json};

use crate::cli::Format;
use crate::client::{Client, escape, typed};
use crate::failure::{Failure, Result};
use crate::output::report::Report;
use crate::output::{Column, Listing, column};
use crate::resources::get::GetArgs;

#[derive(Debug, Subcommand)]
pub enum RecordingCommand {
    /// Save a recording to a file, and compare it with its stored SHA-256
    #[command(
        after_help = "Example:\n  banyan recording download 0000010000000001 call.wav\n\n\
        Exit 1 if the two differ. The file is kept then."
    )]
    Download {
        /// The call's id, or a FILE of `banyan get recordings`
        id: String,
        /// The file to write
        file: PathBuf,
        #[command(flatten)]
        options: RecordingOptions,
    },
    /// Let the node calculate a recording's SHA-256, and compare it with the stored one
    #[command(
        after_help = "Example:\n  banyan recording verify 0000010000000001\n\nExit 1 if the two differ."
    )]
    Verify {
        /// The call's id, or a FILE of `banyan get recordings`
        id: String,
        #[command(flatten)]
        options: RecordingOptions,
    },
    /// Delete a recording with all its files
    #[command(after_help = "Example:\n  banyan recording delete 0000010000000001 --tenant bakery")]
    Delete {
        /// The call's id
        id: String,
        #[command(flatten)]
        options: RecordingOptions,
    },
}

#[derive(Debug, Args)]
pub struct RecordingOptions {
    /// The tenant that it was recorded for, or _provider, if the call has several recordings
    #[arg(long, value_name = "NAME")]
    tenant: Option<String>,
    /// The day on which the call began, in UTC, if its CDR is gone
    #[arg(long, value_name = "DATE")]
    day: Option<String>,
    #[command(flatten)]
    report: Report,
}

/// The rights of a user or token. One that is left out stays as it is.
#[derive(Debug, Args)]
#[group(id = "rights")]
pub struct RightsArgs {
    /// It may list, play and download recordings; =false withdraws that
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub play_recordings: Option<bool>,
    /// It may list and delete recordings; =false withdraws that
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub delete_recordings: Option<bool>,
}

/// `banyan recording`.
pub fn recording(client: &Client, command: &RecordingCommand) -> Result {
    let path = |id: &str, rest: &str, RecordingOptions { tenant, day, .. }: &RecordingOptions| {
        format!(
            "/v1/recordings/{}{rest}?{}",
            escape(id),
            query(&[("tenant", tenant), ("day", day)])
        )
    };
    match command {
        RecordingCommand::Download { id, file, options } => {
            download(client, &path(id, "", options), file, options.report)
        }
        RecordingCommand::Verify { id, options } => {
            let response = client.get_long_running(&path(id, "/checksum", options))?;
            // Release 0.5 lacks the field, and a null in it would blame the bucket's permissions.
            if response.get("earlier_versions").is_some() {
                warn_of_versions(&typed(&response)?);
            }
            print_checksum(&response, options.report)
        }
        RecordingCommand::Delete { id, options } => {
            let deleted: Page = typed(&client.delete(&path(id, "", options))?)?;
            let result = json!({"kind": "recording", "name": id, "change": "deleted", "files": deleted.items});
            options
                .report
                .print(&format!("recording {id} deleted"), &result);
            Ok(())
        }
    }
}

/// `banyan get recordings`.
pub fn list(client: &Client, args: &GetArgs) -> Result {
    let others = [
        &args.trunk,
        &args.gateway,
        &args.outcome,
        &args.queue,
        &args.takeover,
        &args.status,
        &args.call_id,
    ];
    if args.after.is_some() || args.bad_audio || others.iter().any(|option| option.is_some()) {
        return Err(Failure::Usage(
            "recordings are selected by a call's id, --number, --tenant, --since, --until and --limit"
                .to_owned(),
        ));
    }
    let mut listing = Listing::new("recordings", args.output, COLUMNS)?;
    let is_table = args.output == Format::Table;
    let mut left = args
        .limit
        .unwrap_or(if is_table { TABLE_ROWS } else { usize::MAX });
    let mut after = None;
    while left > 0 && !listing.is_closed() {
        let parameters = [
            ("id", &args.name),
            ("number", &args.number),
            ("tenant", &args.tenant),
            ("since", &args.since),
            ("until", &args.until),
            ("after", &after),
            ("limit", &Some(left.to_string())),
        ];
        let page = client.get_long_running(&format!("/v1/recordings?{}", query(&parameters)))?;
        let page: Page = typed(&page)?;
        for item in page.items.iter().take(left) {
            listing.push(item);
            left -= 1;
        }
        after = page.next.as_str().map(str::to_owned);
        if after.is_none() {
            break;
        }
    }
    listing.end();
    if is_table && args.limit.is_none() && after.is_some() {
        eprintln!("These are the newest {TABLE_ROWS}; --limit or -o json gives more.");
    }
    Ok(())
}

fn download(client: &Client, path: &str, target: &Path, report: Report) -> Result {
    let unwritable = |error: io::Error| Failure::cannot_write(target, &error);
    // The rename would replace a device such as /dev/null.
    if target.metadata().is_ok_and(|metadata| !metadata.is_file()) {
        return Err(Failure::Usage(format!(
            "{} is not a regular file: name the file to write",
            target.display()
        )));
    }
    let folder = target
        .parent()
        .filter(|folder| !folder.as_os_str().is_empty())
        .unwrap_or(Path::new("."));
    let mut file = tempfile::NamedTempFile::new_in(folder).map_err(unwritable)?;
    let response = client.open(path)?;
    let stored = response
        .headers()
        .get("repr-digest")
        .and_then(|field| read_digest(field.to_str().ok()?));
    let mut body = HashingReader::new(response.into_body().into_reader());
    let bytes = io::copy(&mut body, &mut file).map_err(|error| {
        Failure::General(format!(
            "the download was interrupted, and no file was written: {error}"
        ))
    })?;
    file.persist(target)
        .map_err(|error| error.error)
        .and_then(|file: File| file.sync_all())
        .map_err(unwritable)?;
    let calculated = body.finish();
    let result = json!({
        "file": target.display().to_string(),
        "bytes": bytes,
        "sha256": calculated.to_string(),
        "stored_sha256": stored.map(|stored| stored.to_string()),
        "intact": stored.map(|stored| stored == calculated),
    });
    print_checksum(&result, report)
}

/// Prints the line that `sha256sum` would, and fails if the stored checksum differs.
fn print_checksum(result: &Value, report: Report) -> Result {
    let checked: RecordingChecksum = typed(result)?;
    report.print(&format!("{}  {}", checked.sha256, checked.file), result);
    match checked.intact {
        Some(true) => Ok(()),
        Some(false) => Err(Failure::General(format!(
            "the recording has changed since it was written with the SHA-256 {}",
            checked.stored_sha256.unwrap_or_default()
        ))),
        None => {
            eprintln!("note: no SHA-256 was stored with this recording, so it can't be compared");
            Ok(())
        }
    }
}

/// Late audio replaces a file too, so another version is no failure.
fn warn_of_versions(checked: &RecordingChecksum) {
    if checked.earlier_versions.is_none() {
        eprintln!(
            "note: only the newest version was read; in a bucket with versioning, allow s3:ListBucketVersions and s3:GetObjectVersion"
        );
    }
    for version in checked.earlier_versions.iter().flatten() {
        if version.sha256 != checked.sha256 {
            eprintln!(
                "warning: the file has been replaced: its version {} of {} has the SHA-256 {}",
                version.version_id, version.stored_at, version.sha256
            );
        }
    }
}

/// Reads `Repr-Digest` (RFC 9530 §3).
fn read_digest(field: &str) -> Option<Checksum> {
    let encoded = field
        .split(',')
        .find_map(|member| member.trim().strip_prefix("sha-256=:")?.strip_suffix(':'))?;
    STANDARD.decode(encoded).ok()?.try_into().ok().map(Checksum)
}

fn query(parameters: &[(&str, &Option<String>)]) -> String {
    let given = parameters
        .iter()
        .filter_map(|(key, value)| Some(format!("{key}={}", escape(value.as_ref()?))));
    given.collect::<Vec<_>>().join("&")
}

pub const COLUMNS: &[Column] = &[
    column("FILE", "file"),
    column("DAY", "day"),
    column("TENANT", "tenant"),
    column("BYTES", "bytes"),
    column("SHA-256", "sha256"),
    column("FROM", "from"),
    column("TO", "to"),
    column("DURATION", "duration_ms"),
];
/// The number of rows in a table without `--limit`.
const TABLE_ROWS: usize = 100;
