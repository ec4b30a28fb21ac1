//! The storage of recordings: objects with names, in a directory or in an S3 bucket.

mod bucket;
mod counted;
mod credentials;
mod directory;
mod http;
mod listing;
mod root;
#[cfg(test)]
mod tests;
mod versions;

use std::io::{self, Read};
use std::ops::Range;
use std::time::Duration;

use machine::WallTime;

use crate::names::{recording_of, stem_of};
pub use bucket::{Bucket, BucketError, BucketSettings};
pub(crate) use counted::Counted;
pub use credentials::Credentials;
pub use directory::Directory;

/// A storage that all nodes share. Its methods block.
pub trait Store: Send + Sync {
    /// Stores an object of `length` bytes, whole or not at all.
    fn put(&self, name: &str, body: &mut dyn Read, length: u64) -> io::Result<()>;

    /// The same, but `AlreadyExists` if there is such an object, as far as the storage can tell.
    fn create(&self, name: &str, body: &mut dyn Read, length: u64) -> io::Result<()> {
        self.put(name, body, length)
    }

    /// The length of an object; `None` if there is none.
    fn length(&self, name: &str) -> io::Result<Option<u64>>;

    /// An object or a range of it, of a few MiB at most. A missing object is `NotFound`.
    fn get(&self, name: &str, range: Option<Range<u64>>) -> io::Result<Vec<u8>>;

    /// The versions that an object has replaced, newest first, as far as the storage keeps them. `None` if it does not tell.
    fn earlier_versions(&self, _name: &str) -> io::Result<Option<Vec<Version>>> {
        Ok(Some(Vec::new()))
    }

    /// [`Store::get`] of one of those versions, or else of the latest.
    fn get_version(
        &self,
        name: &str,
        version: Option<&str>,
        range: Option<Range<u64>>,
    ) -> io::Result<Vec<u8>> {
        match version {
            Some(_) => Err(io::ErrorKind::NotFound.into()),
            None => self.get(name, range),
        }
    }

    /// The names of the objects and folders in a folder, which is empty or ends with `/`, as do those of folders.
    fn list(&self, folder: &str) -> io::Result<Vec<String>>;

    /// The first `limit` objects, at any depth, whose names begin with `prefix` and sort behind `after`, ordered by name.
    fn scan(&self, prefix: &str, after: &str, limit: usize) -> io::Result<Vec<Object>> {
        walk(self, prefix, after, limit, |name| {
            Ok(self.length(name)?.map(|length| (length, WallTime(0))))
        })
    }

    /// Those of these files that exist. Their names are in order, and begin with `folder`.
    fn find(&self, folder: &str, names: &[String]) -> io::Result<Vec<Object>> {
        let mut found = Vec::new();
        let mut rest = names;
        // Calls of the same time have adjacent names, so one request finds many.
        while let Some(first) = rest.first() {
            let mut objects = self.scan(folder, stem_of(first), NEIGHBOURS)?;
            let covered = match objects.get(NEIGHBOURS - 1) {
                Some(last) => rest.partition_point(|name| *name <= last.name).max(1),
                None => rest.len(),
            };
            objects.retain(|object| rest.binary_search(&object.name).is_ok());
            found.append(&mut objects);
            rest = &rest[covered..];
        }
        Ok(found)
    }

    /// A number that changes whenever a folder gains or loses an entry, if the storage has one.
    fn folder_version(&self, _folder: &str) -> Option<i64> {
        None
    }

    /// Deletes an object, if there is one. A lock or a missing permission is `PermissionDenied`.
    fn delete(&self, name: &str) -> io::Result<()>;

    /// Deletes as many of these objects as it can.
    fn delete_all(&self, names: &[String]) -> Result<(), Undeleted> {
        Undeleted::check(delete_singly(self, names))
    }

    /// A count that grows while requests transfer data, which distinguishes a slow storage from one that hangs.
    fn progress(&self) -> u64 {
        0
    }

    /// Sets up a new storage. It is called before each probe. A storage that is not mounted is `NotConnected`.
    fn prepare(&self) -> io::Result<()> {
        Ok(())
    }

    /// Whether each request costs money, so that probes should be rare.
    fn is_paid_by_request(&self) -> bool {
        false
    }
}

/// An object in the storage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object {
    /// Its whole name.
    pub name: String,
    /// Its size in bytes.
    pub length: u64,
    /// When it was last written, by the storage's clock.
    pub modified: WallTime,
}

/// A version of an object that has been replaced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version {
    /// The storage's name for it.
    pub id: String,
    /// Its size in bytes.
    pub length: u64,
    /// When it was written, by the storage's clock.
    pub modified: WallTime,
}

/// The objects that [`Store::delete_all`] has left.
#[derive(Debug)]
pub struct Undeleted {
    /// Their number.
    pub count: u64,
    /// The first error.
    pub error: io::Error,
}

impl Undeleted {
    fn check(errors: Vec<io::Error>) -> Result<(), Undeleted> {
        let count = errors.len() as u64;
        match errors.into_iter().next() {
            Some(error) => Err(Undeleted { count, error }),
            None => Ok(()),
        }
    }
}

/// Whether the storage works, but does not allow an object to be replaced or deleted.
pub(crate) fn is_refusal(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::PermissionDenied
            | io::ErrorKind::AlreadyExists
            | io::ErrorKind::ReadOnlyFilesystem
    )
}

/// Stores an object that an earlier attempt or another node may have stored. Returns false if that one can't be replaced.
pub(crate) fn put_or_keep(store: &dyn Store, name: &str, bytes: &[u8]) -> io::Result<bool> {
    match store.put(name, &mut &*bytes, bytes.len() as u64) {
        Ok(()) => Ok(true),
        Err(error) if is_refusal(&error) && matches!(store.length(name), Ok(Some(_))) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Returns an error for each object that is left.
fn delete_singly<S: Store + ?Sized>(store: &S, names: &[String]) -> Vec<io::Error> {
    let mut errors = Vec::new();
    let mut failures_in_row = 0;
    for name in names {
        // In an outage, each further request would wait for its timeout.
        if failures_in_row >= FAILURES_IN_ROW_MAX {
            errors.push(io::ErrorKind::Interrupted.into());
            continue;
        }
        let error = store.delete(name).err();
        failures_in_row = match &error {
            Some(error) if !is_refusal(error) => failures_in_row + 1,
            _ => 0,
        };
        errors.extend(error);
    }
    errors
}

/// [`Store::scan`] by listing folders. `inspect` gives an object's length and time, unless it has disappeared.
fn walk<S: Store + ?Sized>(
    store: &S,
    prefix: &str,
    after: &str,
    limit: usize,
    inspect: impl Fn(&str) -> io::Result<Option<(u64, WallTime)>>,
) -> io::Result<Vec<Object>> {
    let mut objects = Vec::new();
    // The names to visit, with the first on top.
    let mut pending = vec![prefix.trim_end_matches(|letter| letter != '/').to_owned()];
    while objects.len() < limit
        && let Some(name) = pending.pop()
    {
        if name.is_empty() || name.ends_with('/') {
            let mut names = match store.list(&name) {
                Err(error) if is_refusal(&error) && name.len() > prefix.len() => {
                    tracing::warn!(folder = name, %error, "a list of recordings lacks a folder; if it has any, check its permissions");
                    continue;
                }
                result => result?,
            };
            let holds_after = |name: &str| name.ends_with('/') && after.starts_with(name);
            names.retain(|name| {
                name.starts_with(prefix) && (name.as_str() > after || holds_after(name))
            });
            names.sort_unstable();
            pending.extend(names.into_iter().rev());
            continue;
        }
        match inspect(&name) {
            Ok(Some((length, modified))) => objects.push(Object {
                name,
                length,
                modified,
            }),
            Err(error) if recording_of(&name).is_some() => return Err(error),
            // A foreign file may be a link that can't be followed.
            Ok(None) | Err(_) => {}
        }
    }
    Ok(objects)
}

/// The least time that a server has to respond to `length` bytes: 5 s, and a second for each 100 kB.
pub(crate) const fn request_timeout(length: u64) -> Duration {
    Duration::from_secs(5 + length / 100_000)
}

/// The most that one [`Store::get`] returns.
const GET_BYTES_MAX: u64 = 16 << 20;
/// As many as one request to S3 lists or deletes.
pub(crate) const BATCH_OBJECTS: usize = 1_000;
/// As many as one request of [`Store::find`] lists.
const NEIGHBOURS: usize = 100;
const FAILURES_IN_ROW_MAX: u32 = 3;
