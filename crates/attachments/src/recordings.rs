//! The recordings of a cluster: assembles those whose calls have ended, also at a node that has died, and deletes old ones.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use machine::{Instant, WallTime};

use crate::assembly::{PARTS, assemble};
use crate::names::{call_of, recording_in};
use crate::retention::Deletion;
use crate::store::Store;

/// The storage, and the recordings that this node has to assemble.
pub struct Recordings {
    store: Box<dyn Store>,
    /// The directory for a file that is being assembled.
    scratch: Option<PathBuf>,
    keep_days: u32,
    retention_failures: AtomicU64,
    /// Each with the time from which it may be assembled.
    due: Mutex<BTreeMap<String, Instant>>,
    /// The time of the next search for parts that another node has left.
    search_at: Mutex<Instant>,
}

impl Recordings {
    /// The interval between calls of [`Recordings::tend`].
    pub const TEND_INTERVAL: Duration = Duration::from_millis(500);

    /// `keep_days` of 0 keeps them for ever. Without a `scratch` directory, files are assembled in memory.
    pub fn new(store: Box<dyn Store>, scratch: Option<PathBuf>, keep_days: u32) -> Arc<Recordings> {
        Arc::new(Recordings {
            store,
            scratch,
            keep_days,
            retention_failures: AtomicU64::new(0),
            due: Mutex::default(),
            search_at: Mutex::default(),
        })
    }

    pub(crate) fn store(&self) -> &dyn Store {
        &*self.store
    }

    /// A finished recording with its length.
    ///
    /// # Errors
    /// The storage fails.
    pub fn get(&self, name: &str) -> io::Result<Option<(Box<dyn Read + Send>, u64)>> {
        self.store.get(name)
    }

    /// This node has stored its last part of a recording.
    pub(crate) fn finish(&self, name: String) {
        self.due.lock().unwrap_or_else(PoisonError::into_inner).insert(name, Instant::ZERO);
    }

    /// Assembles what is due. `has_ended` tells whether the call with an id is known to be over.
    pub fn tend(&self, now: Instant, has_ended: &dyn Fn(&str) -> bool) {
        let mut search_at = self.search_at.lock().unwrap_or_else(PoisonError::into_inner);
        if now >= *search_at {
            *search_at = now + SEARCH_INTERVAL;
            if let Err(error) = self.find_leftovers(now, has_ended) {
                tracing::warn!(%error, "the storage of recordings can't be read; see [recording] in the node file");
            }
        }
        let is_due = |name: &String, at: &mut Instant| *at <= now && call_of(name).is_some_and(has_ended);
        let due: Vec<_> =
            self.due.lock().unwrap_or_else(PoisonError::into_inner).extract_if(.., is_due).collect();
        for (name, _) in due {
            if let Err(error) = assemble(self.store(), &name, self.scratch.as_deref()) {
                tracing::warn!(recording = name, %error, "a recording can't be assembled yet; its parts stay");
            }
        }
    }

    /// Finds the parts that another node has left.
    fn find_leftovers(&self, now: Instant, has_ended: &dyn Fn(&str) -> bool) -> io::Result<()> {
        for folder in self.store.list(PARTS)? {
            if let Some(name) = recording_in(&folder)
                && call_of(&name).is_some_and(has_ended)
            {
                // Its own node, if that lives, may still have parts to store.
                self.due.lock().unwrap_or_else(PoisonError::into_inner).entry(name).or_insert(now + GRACE);
            }
        }
        Ok(())
    }

    /// Deletes the recordings that are older than `keep_days` at `now`.
    pub fn expire(&self, now: WallTime, has_ended: &dyn Fn(&str) -> bool) {
        if self.keep_days > 0 {
            let failures = Deletion::new(self.store()).expire(now, self.keep_days, has_ended);
            self.retention_failures.store(failures, Ordering::Relaxed);
        }
    }

    /// The number of objects and folders that the last [`Recordings::expire`] could not delete or list.
    pub fn retention_failures(&self) -> u64 {
        self.retention_failures.load(Ordering::Relaxed)
    }
}

impl std::fmt::Debug for Recordings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Recordings")
    }
}

const SEARCH_INTERVAL: Duration = Duration::from_secs(60);
const GRACE: Duration = Duration::from_secs(60);
