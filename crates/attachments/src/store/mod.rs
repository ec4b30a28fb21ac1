//! The storage of recordings: objects with names, in a directory or in an S3 bucket.

mod bucket;
mod counted;
mod credentials;
mod directory;
mod http;
#[cfg(test)]
mod tests;

use std::io::{self, Read};
use std::ops::Range;
use std::time::Duration;

use machine::WallTime;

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

    /// The names of the objects and folders in a folder, which is empty or ends with `/`, as do those of folders.
    fn list(&self, folder: &str) -> io::Result<Vec<String>>;

    /// The first `limit` objects, at any depth, whose names begin with `prefix` and sort behind `after`, ordered by name.
    fn scan(&self, prefix: &str, after: &str, limit: usize) -> io::Result<Vec<Object>> {
        walk(self, prefix, after, limit, |name| {
            Ok(self.length(name)?.map(|length| (length, WallTime(0))))
        })
    }

    /// Deletes an object, if there is one. A lock or a missing permission is `PermissionDenied`.
    fn delete(&self, name: &str) -> io::Result<()>;

    /// Deletes several objects, and stops at the first failure.
    fn delete_all(&self, names: &[String]) -> io::Result<()> {
        for name in names {
            self.delete(name)?;
        }
        Ok(())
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
            let mut names = store.list(&name)?;
            let holds_after = |name: &str| name.ends_with('/') && after.starts_with(name);
            names.retain(|name| {
                name.starts_with(prefix) && (name.as_str() > after || holds_after(name))
            });
            names.sort_unstable();
            pending.extend(names.into_iter().rev());
        } else if let Some((length, modified)) = inspect(&name)? {
            objects.push(Object {
                name,
                length,
                modified,
            });
        }
    }
    Ok(objects)
}

/// The time allowed for a request that sends `length` bytes: 5 s, and a second for each 100 kB.
pub(crate) const fn request_timeout(length: u64) -> Duration {
    Duration::from_secs(5 + length / 100_000)
}

/// The most that one [`Store::get`] returns.
const GET_BYTES_MAX: u64 = 16 << 20;
