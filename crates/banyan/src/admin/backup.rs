//! `backup`, `restore`: the replicated state as a file.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use api::response::Restored;
use clap::Args;
use serde_json::json;

use crate::client::{Client, typed};
use crate::failure::{Failure, Result};
use crate::output::report::Report;

#[derive(Debug, Args)]
pub struct RestoreArgs {
    /// The backup file
    file: PathBuf,
    /// Continue seq without a gap: the old cluster has had no call and no change since the backup
    #[arg(long)]
    no_gap: bool,
    /// Continue seq above this number at least
    #[arg(long, value_name = "SEQ", conflicts_with = "no_gap")]
    seq_after: Option<u64>,
    /// Restore which agents are logged in, and which members are paused
    #[arg(long)]
    presence: bool,
    #[command(flatten)]
    report: Report,
}

/// `banyan backup`.
pub fn backup(client: &Client, path: &Path, records: Option<&Path>, report: Report) -> Result {
    let mut response = client.open("/v1/backup")?;
    let usage_since = response
        .headers()
        .get("banyan-usage-since")
        .and_then(|since| since.to_str().ok());
    let usage_since = usage_since
        .filter(|since| *since != "none")
        .map(str::to_owned);
    let has_audit_log = response
        .headers()
        .get("banyan-audit-log")
        .is_some_and(|extent| extent == "whole");
    let bytes = response
        .body_mut()
        .with_config()
        .limit(u64::MAX)
        .read_to_vec();
    let bytes = bytes
        .map_err(|error| Failure::Unreachable(format!("the response is incomplete: {error}")))?;
    write(path, &bytes).map_err(|error| Failure::cannot_write(path, &error))?;
    let file = path.display().to_string();
    let bytes = bytes.len();
    let mut text = format!("{file}: {bytes} bytes");
    let mut object = json!({"file": file, "bytes": bytes, "usage_since": usage_since});
    if let Some(since) = &usage_since {
        text += &format!(", with the usage since {since}");
    }
    // The records come second, so that they include all that the file's balances have paid for.
    if let Some(folder) = records {
        let saved = crate::admin::record_backup::save(client, folder)?;
        text += &format!(
            "\n{}: {} new record(s), up to seq {}",
            folder.display(),
            saved.added,
            saved.last_seq
        );
        object["records"] =
            json!({"added": saved.added, "last_seq": saved.last_seq, "missed": saved.missed});
        if saved.missed > 0 {
            eprintln!(
                "warning: {} record(s) are no longer in the cluster, and the folder lacks them: back up more often than \
                 [records] deletes",
                saved.missed
            );
        }
    }
    report.print(&text, &object);
    if usage_since.is_none() {
        eprintln!(
            "warning: the file has no usage, so the statements of open months would have no calls after a restore. A \
             node runs an older program, or this node is still fetching records; see its log"
        );
    }
    if !has_audit_log {
        eprintln!(
            "warning: the file lacks entries of the audit log: it takes the newest 100,000 that this node has, and none \
             while a node runs an older program. `banyan get audit` prints them"
        );
    }
    eprintln!(
        "note: passwords of gateways and sinks are encrypted in it. Keep their key too: the file that cluster.secret_file \
         names, or on a single node secret.key in its data_dir"
    );
    Ok(())
}

/// `banyan restore`.
pub fn restore(client: &Client, args: &RestoreArgs) -> Result {
    let path = &args.file;
    let mut query = match args.seq_after {
        Some(seq) => format!("?seq_after={seq}"),
        None if args.no_gap => "?no_gap=true".to_owned(),
        None => String::new(),
    };
    if args.presence {
        query.push(if query.is_empty() { '?' } else { '&' });
        query.push_str("presence=true");
    }
    let bytes = fs::read(path)
        .map_err(|error| Failure::Usage(format!("cannot read {}: {error}", path.display())))?;
    let response = client.upload(
        &format!("/v1/restore{query}"),
        "application/octet-stream",
        &bytes,
        api::BACKUP_MAX,
    )?;
    let done: Restored = typed(&response)?;
    args.report.print(
        &format!(
            "{} resource(s), {} registration(s)",
            done.resources, done.registrations
        ),
        &response,
    );
    for span in done.skipped_seq {
        eprintln!(
            "note: {}: seq {} to {} are skipped",
            span.of, span.from, span.to
        );
    }
    if let Some(count) = done.presences_reset {
        eprintln!(
            "note: {count} member(s) have lost their presence: agents are logged out, and paused PBXs get calls. See \
             `banyan member list`; a restore with --presence keeps it"
        );
    }
    if let Some(warning) = done.seq_warning {
        eprintln!("warning: {warning}");
    }
    if let Some((domain, trunks)) = done.backup_domain.zip(done.trunks_with_passwords) {
        eprintln!(
            "warning: {trunks} trunk(s) can't authenticate: their passwords are hashed over the sip.domain `{domain}`, and this \
             node has another. Set sip.domain = \"{domain}\" and restart the nodes, or apply these trunks again, with their passwords"
        );
    }
    if let Some(count) = done.unreadable_second_factors {
        eprintln!(
            "warning: {count} user(s) can sign in only with recovery codes: their second factors are encrypted under another \
             key. Name that key in cluster.secondary_secret_file, or run `banyan user set NAME --reset-second-factor`"
        );
    }
    for resource in done.unreadable_passwords {
        eprintln!(
            "warning: {resource}: its password is encrypted under another key; apply it again, with the password"
        );
    }
    Ok(())
}

/// Writes atomically, readable by the owner only: the file holds password hashes.
pub fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut part = path.as_os_str().to_owned();
    part.push(".part");
    let mut file = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(&part)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&part, path)?;
    // The name is on the disk when its directory is.
    let parent = path
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty());
    File::open(parent.unwrap_or(Path::new(".")))?.sync_all()
}
