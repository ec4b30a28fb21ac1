//! Counts the responses of a storage, which distinguishes a long task from a storage that hangs.

use std::io::{self, Read};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::{Object, Store, Undeleted, Version};

/// A storage with the number of its successful requests.
pub(crate) struct Counted {
    store: Arc<dyn Store>,
    responses: AtomicU64,
}

impl Counted {
    pub fn new(store: Arc<dyn Store>) -> Counted {
        Counted {
            store,
            responses: AtomicU64::new(0),
        }
    }

    pub fn responses(&self) -> u64 {
        self.responses.load(Ordering::Relaxed) + self.store.progress()
    }

    fn count<T, E>(&self, result: Result<T, E>) -> Result<T, E> {
        self.responses
            .fetch_add(result.is_ok().into(), Ordering::Relaxed);
        result
    }
}

impl Store for Counted {
    fn put(&self, name: &str, body: &mut dyn Read, length: u64) -> io::Result<()> {
        self.count(self.store.put(name, body, length))
    }

    fn create(&self, name: &str, body: &mut dyn Read, length: u64) -> io::Result<()> {
        self.count(self.store.create(name, body, length))
    }

    fn length(&self, name: &str) -> io::Result<Option<u64>> {
        self.count(self.store.length(name))
    }

    fn get(&self, name: &str, range: Option<Range<u64>>) -> io::Result<Vec<u8>> {
        self.count(self.store.get(name, range))
    }

    fn earlier_versions(&self, name: &str) -> io::Result<Option<Vec<Version>>> {
        self.count(self.store.earlier_versions(name))
    }

    fn get_version(
        &self,
        name: &str,
        version: Option<&str>,
        range: Option<Range<u64>>,
    ) -> io::Result<Vec<u8>> {
        self.count(self.store.get_version(name, version, range))
    }

    fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        self.count(self.store.list(folder))
    }

    fn scan(&self, prefix: &str, after: &str, limit: usize) -> io::Result<Vec<Object>> {
        self.count(self.store.scan(prefix, after, limit))
    }

    fn delete(&self, name: &str) -> io::Result<()> {
        self.count(self.store.delete(name))
    }

    fn delete_all(&self, names: &[String]) -> Result<(), Undeleted> {
        self.count(self.store.delete_all(names))
    }

    fn find(&self, folder: &str, names: &[String]) -> io::Result<Vec<Object>> {
        self.count(self.store.find(folder, names))
    }

    fn folder_version(&self, folder: &str) -> Option<i64> {
        self.store.folder_version(folder)
    }

    fn is_paid_by_request(&self) -> bool {
        self.store.is_paid_by_request()
    }
}
