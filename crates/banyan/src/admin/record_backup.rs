//! `backup --records`, `node restore-records`: CDRs and usage rollups in a folder, under the names of a data directory.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, BufRead, BufReader, BufWriter, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, lchown};
use std::path::{Path, PathBuf};
use std::time::Duration;

use api::response::Record;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use cluster::{RecordFiles, RollupFile, Skipped};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use serde_json::json;

use crate::admin::backup;
use crate::client::Client;
use crate::failure::{Failure, Result};
use crate::output::report::Report;

#[derive(Debug, Args)]
pub struct RestoreArgs {
    /// The folder that `banyan backup --records` has written
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// The node file
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    #[command(flatten)]
    report: Report,
}

/// The result of a backup of the records.
pub struct Saved {
    /// The number of records that were new to the folder.
    pub added: u64,
    /// The number of the last record that it has, or has the sum of.
    pub last_seq: u64,
    /// The number of records after the folder's last one that the cluster no longer has.
    pub missed: u64,
}

/// Adds the records and rollups that the folder lacks.
pub fn save(client: &Client, folder: &Path) -> Result<Saved> {
    let failed = |error| file_failure(folder, &error);
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(folder)
        .map_err(failed)?;
    let (mut writer, last_line) = Writer::resume(folder).map_err(failed)?;
    let mut summed = match rollup_paths(folder).map_err(failed)?.last() {
        Some(path) => read_rollup(path)?.up_to,
        None => 0,
    };
    check_same_cluster(
        client,
        folder,
        writer.last.max(summed),
        last_line.as_deref(),
    )?;

    let saved_before = writer.last;

    // Rollups come first, so that none sums a record that is newer than the folder's last.
    let mut lines = Lines::open(client, "usage", summed)?;
    let end = lines.last_seq;
    let skipped = lines.skipped.clone();
    if !skipped.is_empty() {
        write_skipped(folder, &skipped).map_err(failed)?;
    }
    while let Some(line) = lines.next()? {
        let bytes = serde_json::from_slice::<&str>(line)
            .ok()
            .and_then(|text| STANDARD.decode(text).ok());
        let file = bytes
            .and_then(RollupFile::read)
            .ok_or_else(|| bad_response("a usage rollup is damaged"))?;
        backup::write(&folder.join(&file.name), &file.bytes).map_err(failed)?;
        summed = summed.max(file.up_to);
    }

    let progress = progress_bar(skipped.lines_between(writer.last, end));
    let mut added = 0;
    // The newest records reach the node's disk within a second.
    for _ in 0..TRIES {
        let mut lines = Lines::open(client, "records", writer.last)?;
        while let Some(line) = lines.next()? {
            let number = RecordFiles::number(line).filter(|number| *number > writer.last);
            writer
                .push(
                    number.ok_or_else(|| bad_response("a record is damaged"))?,
                    line,
                )
                .map_err(failed)?;
            added += 1;
            progress.inc(1);
        }
        writer.finish().map_err(failed)?;
        if lines.complete_seq >= end {
            let last_seq = writer.last.max(summed);
            return Ok(Saved {
                added,
                last_seq,
                missed: skipped
                    .lines_between(saved_before, last_seq)
                    .saturating_sub(added),
            });
        }
        std::thread::sleep(PAUSE);
    }
    Err(Failure::Unreachable(format!(
        "the node has the records only up to seq {} of {end}, and is still fetching the others: repeat the command",
        writer.last
    )))
}

/// `banyan node restore-records`.
pub fn restore(args: &RestoreArgs) -> Result {
    let source = |error| file_failure(&args.folder, &error);
    let files = record_paths(&args.folder).map_err(source)?;
    let rollups = rollup_paths(&args.folder).map_err(source)?;
    if files.is_empty() && rollups.is_empty() {
        return Err(Failure::Usage(format!(
            "{} has no records: name the folder of `banyan backup --records`",
            args.folder.display()
        )));
    }
    let skipped = read_skipped(&args.folder).map_err(source)?;
    let data_dir = crate::server::load(&args.config)?.node.data_dir;
    let target = |error| file_failure(&data_dir, &error);
    // It holds the directory's lock, so that no server starts meanwhile.
    let _disk = node::disk::FileDisk::open(&data_dir).map_err(target)?;
    check_unused(&data_dir)?;

    let progress = progress_bar(files.len() as u64);
    let mut writer = Writer::new(&data_dir);
    let mut first = None;
    let mut count = 0_u64;
    for path in files.values() {
        let mut reader = BufReader::new(File::open(path).map_err(source)?);
        let mut line = Vec::new();
        // A last line without its end is from a backup that was interrupted.
        while read_line(&mut reader, &mut line).map_err(source)? {
            let is_json = serde_json::from_slice::<serde::de::IgnoredAny>(&line).is_ok();
            let number = if is_json {
                RecordFiles::number(&line)
            } else {
                None
            };
            let number = number.filter(|number| *number > writer.last).ok_or_else(|| {
                Failure::Usage(format!(
                    "{}: the line after seq {} is damaged: delete it, empty {}, and repeat the command",
                    path.display(),
                    writer.last,
                    data_dir.display()
                ))
            })?;
            writer.push(number, &line).map_err(target)?;
            first.get_or_insert(number);
            count += 1;
        }
        progress.inc(1);
    }
    writer.finish().map_err(target)?;
    let mut last = writer.last;
    for path in &rollups {
        let file = read_rollup(path)?;
        backup::write(&data_dir.join(&file.name), &file.bytes).map_err(target)?;
        last = last.max(file.up_to);
    }
    if last > writer.last {
        // The name of the newest file gives the next number.
        backup::write(&data_dir.join(RecordFiles::name(last + 1)), b"").map_err(target)?;
    }
    let skipped = skipped.within(1, last);
    if !skipped.is_empty() {
        write_skipped(&data_dir, &skipped).map_err(target)?;
    }
    let (name, text) = RecordFiles::removed_note(first.map_or(last, |first| first - 1));
    backup::write(&data_dir.join(name), text.as_bytes()).map_err(target)?;
    give_to_owner(&data_dir).map_err(target)?;
    progress.finish_and_clear();
    args.report.print(
        &format!("{count} record(s) copied, up to seq {last}. Start this node before the others, then run `banyan restore`."),
        &json!({"records": count, "last_seq": last}),
    );
    Ok(())
}

fn read_skipped(folder: &Path) -> io::Result<Skipped> {
    match fs::read_to_string(folder.join(RecordFiles::SKIPPED)) {
        Ok(text) => Skipped::parse(&text)
            .ok_or_else(|| io::Error::other(format!("{} is damaged", RecordFiles::SKIPPED))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Skipped::default()),
        Err(error) => Err(error),
    }
}

fn write_skipped(folder: &Path, skipped: &Skipped) -> io::Result<()> {
    backup::write(
        &folder.join(RecordFiles::SKIPPED),
        format!("{skipped}\n").as_bytes(),
    )
}

/// Refuses a folder whose last record is not the cluster's record of that number.
fn check_same_cluster(
    client: &Client,
    folder: &Path,
    last: u64,
    last_line: Option<&[u8]>,
) -> Result {
    let number = last_line.and_then(RecordFiles::number);
    let mut lines = Lines::open(client, "records", number.unwrap_or(last).saturating_sub(1))?;
    let id = |line: &[u8]| {
        let record = Record::parse(str::from_utf8(line).ok()?).ok()?;
        Some(record.id.clone())
    };
    let differs = match (last_line, lines.next()?) {
        (Some(own), Some(line)) => RecordFiles::number(line) == number && id(line) != id(own),
        _ => false,
    };
    // An interrupted run may have left an empty file that begins right after a gap.
    let is_skipped = match number {
        Some(number) => lines.skipped.contains(number),
        None => lines.skipped.contains(last) && lines.skipped.contains(last + 1),
    };
    if differs || is_skipped || lines.last_seq < last {
        return Err(Failure::Usage(format!(
            "{} has records of another cluster, or of this one before a restore: use a new folder",
            folder.display()
        )));
    }
    Ok(())
}

/// Gives the files that root has written to the owner of the data directory, who runs the server.
pub(super) fn give_to_owner(data_dir: &Path) -> io::Result<()> {
    if !rustix::process::geteuid().is_root() {
        return Ok(());
    }
    let owner = fs::metadata(data_dir)?;
    for name in names(data_dir)? {
        let is_ours = ["lock", "differs", "cdrs-", "usage-", "log-", "snapshot-"]
            .iter()
            .any(|prefix| name.starts_with(prefix));
        if is_ours {
            lchown(data_dir.join(name), Some(owner.uid()), Some(owner.gid()))?;
        }
    }
    Ok(())
}

/// Refuses a data directory in which a node has run.
fn check_unused(data_dir: &Path) -> Result {
    let is_used = |name: &str| {
        ["log-", "snapshot-", "cdrs-", "usage-"]
            .iter()
            .any(|prefix| name.starts_with(prefix))
    };
    let names = names(data_dir).map_err(|error| file_failure(data_dir, &error))?;
    match names.iter().find(|name| is_used(name)) {
        Some(name) => Err(Failure::General(format!(
            "{} has {name}. Records go only into a new cluster, before its first start: use an empty data_dir",
            data_dir.display()
        ))),
        None => Ok(()),
    }
}

/// Appends records to the files of a folder. A file ends when it is full, and where a number is missing.
struct Writer {
    folder: PathBuf,
    /// The open file and its length.
    file: Option<(BufWriter<File>, u64)>,
    last: u64,
}

impl Writer {
    fn new(folder: &Path) -> Writer {
        Writer {
            folder: folder.to_owned(),
            file: None,
            last: 0,
        }
    }

    /// Continues the folder's newest file after its last whole line, which is returned too.
    fn resume(folder: &Path) -> io::Result<(Writer, Option<Vec<u8>>)> {
        let mut writer = Writer::new(folder);
        let Some((first, path)) = record_paths(folder)?.pop_last() else {
            return Ok((writer, None));
        };
        let file = OpenOptions::new().read(true).append(true).open(path)?;
        let mut reader = BufReader::new(&file);
        let mut line = Vec::new();
        let mut last_line = None;
        let mut length = 0;
        writer.last = first - 1;
        while read_line(&mut reader, &mut line)?
            && let Some(number) = RecordFiles::number(&line)
        {
            writer.last = number;
            length += line.len() as u64;
            last_line = Some(line.clone());
        }
        if file.metadata()?.len() > length {
            file.set_len(length)?;
        }
        writer.file = Some((BufWriter::new(file), length));
        Ok((writer, last_line))
    }

    fn push(&mut self, number: u64, line: &[u8]) -> io::Result<()> {
        if self
            .file
            .as_ref()
            .is_none_or(|(_, length)| *length >= FILE_BYTES)
            || number != self.last + 1
        {
            self.finish()?;
            let path = self.folder.join(RecordFiles::name(number));
            let file = OpenOptions::new()
                .write(true)
                .create_new(true)
                .mode(0o600)
                .open(path)?;
            self.file = Some((BufWriter::new(file), 0));
        }
        let (file, length) = self.file.as_mut().expect("a file is open");
        file.write_all(line)?;
        *length += line.len() as u64;
        self.last = number;
        Ok(())
    }

    /// Puts all that was pushed on the disk.
    fn finish(&mut self) -> io::Result<()> {
        let Some((file, _)) = &mut self.file else {
            return Ok(());
        };
        file.flush()?;
        file.get_ref().sync_all()?;
        File::open(&self.folder)?.sync_all()
    }
}

/// The lines of a response of `/v1/backup/records` or `/v1/backup/usage`.
struct Lines {
    reader: Box<dyn BufRead>,
    line: Vec<u8>,
    /// The number of the cluster's last record.
    last_seq: u64,
    /// The node has the records up to this number, unless they are removed or lost.
    complete_seq: u64,
    skipped: Skipped,
}

impl Lines {
    fn open(client: &Client, what: &str, after: u64) -> Result<Lines> {
        let response = client.open(&format!("/v1/backup/{what}?after={after}"))?;
        let number = |field: &str| {
            let value = response
                .headers()
                .get(field)
                .and_then(|value| value.to_str().ok()?.parse().ok());
            value.ok_or_else(|| bad_response(&format!("it has no {field}")))
        };
        let last_seq = number("banyan-last-seq")?;
        let complete_seq = number("banyan-complete-seq")?;
        // An older program sends none.
        let skipped = response
            .headers()
            .get("banyan-skipped-seq")
            .map_or(Ok(""), |value| value.to_str());
        let skipped = skipped
            .ok()
            .and_then(Skipped::parse)
            .ok_or_else(|| bad_response("banyan-skipped-seq is damaged"))?;
        let reader = BufReader::new(
            response
                .into_body()
                .into_with_config()
                .limit(u64::MAX)
                .reader(),
        );
        Ok(Lines {
            reader: Box::new(reader),
            line: Vec::new(),
            last_seq,
            complete_seq,
            skipped,
        })
    }

    fn next(&mut self) -> Result<Option<&[u8]>> {
        let is_whole = read_line(&mut self.reader, &mut self.line)
            .map_err(|error| bad_response(&error.to_string()))?;
        Ok(is_whole.then_some(&self.line))
    }
}

/// Reads the next line. Returns whether there is a whole one.
fn read_line(reader: &mut impl BufRead, line: &mut Vec<u8>) -> io::Result<bool> {
    line.clear();
    reader.read_until(b'\n', line)?;
    Ok(line.ends_with(b"\n"))
}

fn names(folder: &Path) -> io::Result<Vec<String>> {
    fs::read_dir(folder)?
        .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
        .collect()
}

/// The files of records, by their first numbers.
fn record_paths(folder: &Path) -> io::Result<BTreeMap<u64, PathBuf>> {
    Ok(names(folder)?
        .iter()
        .filter_map(|name| Some((RecordFiles::first_number(name)?, folder.join(name))))
        .collect())
}

/// The files of rollups, oldest first.
fn rollup_paths(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut names = names(folder)?;
    names.retain(|name| name.starts_with("usage-") && name.ends_with(".rollup"));
    names.sort();
    Ok(names.iter().map(|name| folder.join(name)).collect())
}

fn read_rollup(path: &Path) -> Result<RollupFile> {
    let bytes = fs::read(path).map_err(|error| file_failure(path, &error))?;
    RollupFile::read(bytes).ok_or_else(|| {
        Failure::Usage(format!(
            "{} is damaged: delete it, and repeat the command",
            path.display()
        ))
    })
}

fn progress_bar(length: u64) -> ProgressBar {
    let style = ProgressStyle::with_template("copying records {bar:30} {percent}%")
        .expect("a valid template");
    ProgressBar::new(length)
        .with_style(style)
        .with_finish(ProgressFinish::AndClear)
}

fn file_failure(path: &Path, error: &io::Error) -> Failure {
    let advice = match error.kind() {
        io::ErrorKind::PermissionDenied => "; run the command as its owner, or as root",
        _ => "",
    };
    Failure::General(format!("{}: {error}{advice}", path.display()))
}

fn bad_response(cause: &str) -> Failure {
    Failure::Unreachable(format!(
        "the node's response can't be used ({cause}): repeat the command, which continues the backup"
    ))
}

/// The size of a node's files.
const FILE_BYTES: u64 = 32 << 20;
const TRIES: u32 = 6;
const PAUSE: Duration = Duration::from_millis(500);
