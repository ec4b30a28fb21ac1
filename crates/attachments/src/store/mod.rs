//! The storage of recordings: objects with names, in a directory or in an S3 bucket.

mod bucket;
mod credentials;
mod directory;
mod http;
#[cfg(test)]
mod tests;

use std::io::{self, Read};
use std::ops::Range;
use std::time::Duration;

pub use bucket::{Bucket, BucketError, BucketSettings};
pub use credentials::Credentials;
pub use directory::Directory;

/// A storage that all nodes share. Its methods block.
pub trait Store: Send + Sync {
    /// Stores an object of `length` bytes, whole or not at all.
    fn put(&self, name: &str, body: &mut dyn Read, length: u64) -> io::Result<()>;

    /// The length of an object; `None` if there is none.
    fn length(&self, name: &str) -> io::Result<Option<u64>>;

    /// An object or a range of it, of a few MiB at most. A missing object is `NotFound`.
    fn get(&self, name: &str, range: Option<Range<u64>>) -> io::Result<Vec<u8>>;

    /// The names of the objects and folders in a folder, which is empty or ends with `/`, as do those of folders.
    fn list(&self, folder: &str) -> io::Result<Vec<String>>;

    /// Deletes an object, if there is one.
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

/// The time allowed for a request that sends `length` bytes: 5 s, and a second for each 100 kB.
pub(crate) const fn request_timeout(length: u64) -> Duration {
    Duration::from_secs(5 + length / 100_000)
}

/// The most that one [`Store::get`] returns.
const GET_BYTES_MAX: u64 = 16 << 20;
