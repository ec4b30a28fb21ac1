//! A directory as the storage of recordings.

use std::fs::{self, File, Permissions};
use std::io::{self, Read, Seek as _, SeekFrom, Write as _};
use std::ops::Range;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::UNIX_EPOCH;

use machine::WallTime;
use tempfile::NamedTempFile;

use super::{GET_BYTES_MAX, Object, Store, walk};
use crate::names::{PARTS, PROBES, TEMPORARY_SUFFIX};

/// A directory. It is written only while it has the folder `.banyan`, which an empty mount point lacks.
/// If a job has removed that folder from the very directory that had it, it is created again.
pub struct Directory {
    root: PathBuf,
    /// A local file with the path of the directory that this node has used last.
    last_used: PathBuf,
    is_shared: bool,
    /// The number of files that have been written or inspected.
    progress: AtomicU64,
}

impl Directory {
    /// The storage at `root`. If it `is_shared` with other nodes, its parent must exist. The file `last_used` is on the node's
    /// own disk, and distinguishes a new directory from one that has disappeared.
    pub const fn new(root: PathBuf, last_used: PathBuf, is_shared: bool) -> Directory {
        Directory {
            root,
            last_used,
            is_shared,
            progress: AtomicU64::new(0),
        }
    }

    fn has_marker(&self) -> io::Result<bool> {
        self.root.join(PROBES).try_exists()
    }

    fn create_marker(&self) -> io::Result<()> {
        fs::create_dir_all(self.root.join(PROBES))?;
        // Nodes may run as different users of one group. Another of them may own the folder already.
        let _ = fs::set_permissions(self.root.join(PROBES), Permissions::from_mode(0o2775));
        Ok(())
    }

    /// The device and inode at the path. Both can be reused, so the time of creation is added where it is known.
    fn identity(&self) -> Option<String> {
        let metadata = fs::metadata(&self.root).ok()?;
        let created = metadata.created().unwrap_or(UNIX_EPOCH);
        let created_ns = created
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .as_nanos();
        Some(format!(
            "{} {} {created_ns}",
            metadata.dev(),
            metadata.ino()
        ))
    }

    fn identity_file(&self) -> PathBuf {
        self.last_used.with_extension("identity")
    }

    /// Whether the path leads to the directory in which this node has last seen `.banyan`.
    fn is_same_directory(&self) -> bool {
        fs::read_to_string(self.identity_file()).is_ok_and(|last| Some(last) == self.identity())
    }

    fn save_identity(&self) -> io::Result<()> {
        // It is read twice, so that a mount or unmount in between can't save that of the mount point.
        if !self.is_same_directory()
            && let Some(identity) = self.identity()
            && self.has_marker()?
            && self.identity().as_ref() == Some(&identity)
        {
            // A full local disk must not stop the uploads that free it. The next probe tries again.
            let _ = fs::write(self.identity_file(), identity);
        }
        Ok(())
    }

    /// Whether this node has used the directory before.
    fn was_used(&self) -> io::Result<bool> {
        Ok(if_exists(fs::read(&self.last_used))?
            .is_some_and(|last| last == self.root.as_os_str().as_encoded_bytes()))
    }

    /// An empty mount point must not look as if the recordings had been deleted.
    fn check_still_mounted(&self) -> io::Result<()> {
        if !self.has_marker()? && !self.is_same_directory() && self.was_used()? {
            return Err(self.not_mounted());
        }
        Ok(())
    }

    fn not_mounted(&self) -> io::Error {
        let text = format!(
            "{} is missing or not mounted; mount it or, if it is meant to be new, create the folder {}",
            self.root.display(),
            self.root.join(PROBES).display()
        );
        io::Error::new(io::ErrorKind::NotConnected, text)
    }

    /// The length and time of a file, if there is one.
    fn inspect(&self, name: &str) -> io::Result<Option<(u64, WallTime)>> {
        let metadata = match fs::metadata(self.root.join(name)) {
            // A foreign file may have the name of a tenant's folder.
            Err(error) if error.kind() == io::ErrorKind::NotADirectory && self.root.is_dir() => {
                None
            }
            result => if_exists(result)?,
        };
        let Some(metadata) = metadata else {
            return Ok(None);
        };
        self.progress.fetch_add(1, Ordering::Relaxed);
        let ms = metadata
            .mtime()
            .saturating_mul(1_000)
            .saturating_add(metadata.mtime_nsec() / 1_000_000);
        Ok(Some((metadata.len(), WallTime(ms))))
    }

    /// Writes a temporary file, which `rename` gives its name.
    fn write(
        &self,
        name: &str,
        body: &mut dyn Read,
        length: u64,
        rename: fn(NamedTempFile, &Path) -> io::Result<File>,
    ) -> io::Result<()> {
        if !self.has_marker()? {
            if !self.is_same_directory() {
                return Err(self.not_mounted());
            }
            self.create_marker()?;
        }
        let path = self.root.join(name);
        let folder = path.parent().unwrap_or(&self.root);
        // Programs that collect recordings skip a hidden file. Retention recognises it if the node dies before the rename.
        let prefix = format!(".{}.", name.rsplit('/').next().unwrap_or_default());
        let create = || {
            tempfile::Builder::new()
                .prefix(&prefix)
                .suffix(TEMPORARY_SUFFIX)
                .tempfile_in(folder)
        };
        let mut file = match create() {
            Ok(file) => file,
            // Most files are not the first in their folder.
            Err(_) => {
                create_folder(folder)?;
                create()?
            }
        };
        let mut out =
            io::BufWriter::with_capacity(length.min(256 << 10) as usize + (8 << 10), &mut file);
        io::copy(body, &mut out)?;
        out.flush()?;
        drop(out);
        // Nodes may run as different users of one group.
        file.as_file()
            .set_permissions(Permissions::from_mode(0o640))?;
        file.as_file().sync_data()?;
        rename(file, &path)?;
        self.progress.fetch_add(1, Ordering::Relaxed);
        if !name.starts_with(PARTS) {
            // The other copies of the audio are deleted next. Some network file systems can't sync a folder.
            let _ = File::open(folder).and_then(|folder| folder.sync_all());
        }
        Ok(())
    }
}

impl Store for Directory {
    fn put(&self, name: &str, body: &mut dyn Read, length: u64) -> io::Result<()> {
        self.write(name, body, length, persist)
    }

    fn create(&self, name: &str, body: &mut dyn Read, length: u64) -> io::Result<()> {
        self.write(name, body, length, |file, path| {
            match file.persist_noclobber(path) {
                Ok(file) => Ok(file),
                Err(_) if path.try_exists()? => Err(io::ErrorKind::AlreadyExists.into()),
                // Some network file systems have neither an exclusive rename nor hard links.
                Err(failure) => persist(failure.file, path),
            }
        })
    }

    fn length(&self, name: &str) -> io::Result<Option<u64>> {
        let Some((length, _)) = self.inspect(name)? else {
            self.check_still_mounted()?;
            return Ok(None);
        };
        Ok(Some(length))
    }

    fn get(&self, name: &str, range: Option<Range<u64>>) -> io::Result<Vec<u8>> {
        let range = range.unwrap_or(0..GET_BYTES_MAX);
        let mut file = File::open(self.root.join(name))?;
        file.seek(SeekFrom::Start(range.start))?;
        let mut bytes = Vec::new();
        file.take(range.end.saturating_sub(range.start).min(GET_BYTES_MAX))
            .read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        let entries = match fs::read_dir(self.root.join(folder)) {
            // A foreign file may have the name of a tenant's folder.
            Err(error) if error.kind() == io::ErrorKind::NotADirectory && !folder.is_empty() => {
                None
            }
            result => if_exists(result)?,
        };
        for entry in entries.into_iter().flatten() {
            let entry = entry?;
            let end = if entry.file_type()?.is_dir() { "/" } else { "" };
            names.push(format!(
                "{folder}{}{end}",
                entry.file_name().to_string_lossy()
            ));
        }
        if names.is_empty() {
            self.check_still_mounted()?;
        }
        Ok(names)
    }

    fn scan(&self, prefix: &str, after: &str, limit: usize) -> io::Result<Vec<Object>> {
        walk(self, prefix, after, limit, |name| self.inspect(name))
    }

    fn find(&self, _: &str, names: &[String]) -> io::Result<Vec<Object>> {
        let mut found = Vec::new();
        for name in names {
            if let Some((length, modified)) = self.inspect(name)? {
                found.push(Object {
                    name: name.clone(),
                    length,
                    modified,
                });
            }
        }
        Ok(found)
    }

    fn folder_version(&self, folder: &str) -> Option<i64> {
        // Opening it makes an NFS client renew the attributes in its cache.
        let metadata = File::open(self.root.join(folder)).ok()?.metadata().ok()?;
        Some(
            metadata
                .ctime()
                .wrapping_mul(1_000_000_000)
                .wrapping_add(metadata.ctime_nsec()),
        )
    }

    fn progress(&self) -> u64 {
        self.progress.load(Ordering::Relaxed)
    }

    fn delete(&self, name: &str) -> io::Result<()> {
        if_exists(fs::remove_file(self.root.join(name)))?;
        // Empty folders go too. Those at the top stay while other calls write there.
        for folder in Path::new(name).ancestors().skip(1) {
            let is_top = ["", PARTS, PROBES].map(Path::new).contains(&folder);
            if is_top || fs::remove_dir(self.root.join(folder)).is_err() {
                break;
            }
        }
        Ok(())
    }

    fn prepare(&self) -> io::Result<()> {
        let was_used = self.was_used()?;
        if !self.has_marker()? {
            let lacks_parent = std::path::absolute(&self.root)?
                .parent()
                .is_some_and(|parent| !parent.exists());
            if (was_used && !self.is_same_directory()) || (self.is_shared && lacks_parent) {
                return Err(self.not_mounted());
            }
            self.create_marker()?;
        }
        if !was_used {
            fs::write(&self.last_used, self.root.as_os_str().as_encoded_bytes())?;
        }
        self.save_identity()
    }
}

/// Creates a folder and its parents. Each gives its group the rights that its parent does, whatever the umask, since nodes may
/// run as different users of one group.
fn create_folder(folder: &Path) -> io::Result<()> {
    let Some(parent) = folder.parent() else {
        return Ok(());
    };
    if folder.is_dir() {
        return Ok(());
    }
    create_folder(parent)?;
    match fs::create_dir(folder) {
        Err(_) if folder.is_dir() => return Ok(()),
        result => result?,
    }
    let mode = fs::metadata(folder)?.mode() | (fs::metadata(parent)?.mode() & 0o2070);
    // Some network file systems have no modes.
    let _ = fs::set_permissions(folder, Permissions::from_mode(mode));
    Ok(())
}

fn persist(file: NamedTempFile, path: &Path) -> io::Result<File> {
    match file.persist(path) {
        Ok(file) => Ok(file),
        // A folder that allows no deletion allows no rename either.
        Err(failure)
            if failure.error.kind() == io::ErrorKind::PermissionDenied
                && fs::hard_link(failure.file.path(), path).is_ok() =>
        {
            Ok(failure.file.into_file())
        }
        Err(failure) => Err(failure.error),
    }
}

fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}
