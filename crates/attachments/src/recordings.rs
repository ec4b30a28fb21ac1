//! The recordings of a cluster: assembles those whose calls have ended, also at a node that has died, and deletes old ones.

#![expect(clippy::disallowed_methods, reason = "waits for real storage, outside the simulation")]

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use machine::WallTime;

use crate::assembly::{PARTS, assemble};
use crate::store::Store;

/// The storage, and the recordings that this node has to assemble.
pub struct Recordings {
    store: Box<dyn Store>,
    /// The directory for a file that is being assembled.
    scratch: PathBuf,
    keep_days: u32,
    /// Each with the time from which it may be assembled.
    due: Mutex<BTreeMap<String, Instant>>,
}

impl Recordings {
    /// `keep_days` of 0 keeps them for ever.
    pub fn new(store: Box<dyn Store>, scratch: PathBuf, keep_days: u32) -> Arc<Recordings> {
        Arc::new(Recordings { store, scratch, keep_days, due: Mutex::default() })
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
        self.due.lock().unwrap_or_else(PoisonError::into_inner).insert(name, Instant::now());
    }

    /// Assembles what is due. `has_ended` tells whether the call with an id is known to be over.
    pub fn tend(&self, has_ended: &dyn Fn(&str) -> bool) {
        let is_due = |name: &String, at: &mut Instant| *at <= Instant::now() && has_ended(call_of(name));
        let due: Vec<_> =
            self.due.lock().unwrap_or_else(PoisonError::into_inner).extract_if(.., is_due).collect();
        for (name, _) in due {
            if let Err(error) = assemble(self.store(), &name, &self.scratch) {
                tracing::warn!(recording = name, %error, "a recording can't be assembled yet; its parts stay");
            }
        }
    }

    /// Finds the parts that another node has left, and deletes the days that are too old.
    ///
    /// # Errors
    /// The storage fails.
    pub fn sweep(&self, now: WallTime, has_ended: &dyn Fn(&str) -> bool) -> io::Result<()> {
        for folder in self.store.list(PARTS)? {
            let name = folder.trim_start_matches(PARTS).trim_end_matches('/').replace('~', "/");
            if has_ended(call_of(&name)) && !name.contains("..") {
                // Its own node, if that lives, may still have parts to store.
                self.due
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .entry(name)
                    .or_insert(Instant::now() + GRACE);
            }
        }
        let oldest = WallTime(now.0 - i64::from(self.keep_days) * 86_400_000).to_rfc3339();
        let is_day = |it: &str| {
            it.len() == 11
                && it.starts_with("20")
                && it.bytes().all(|it| it.is_ascii_digit() || b"-/".contains(&it))
        };
        let days = if self.keep_days == 0 { Vec::new() } else { self.store.list("")? };
        for day in days.iter().filter(|it| is_day(it) && it.get(..10) < oldest.get(..10)) {
            for tenant in self.store.list(day)?.iter().filter(|it| it.ends_with('/')) {
                self.store.list(tenant)?.iter().try_for_each(|name| self.store.delete(name))?;
            }
        }
        Ok(())
    }
}

impl std::fmt::Debug for Recordings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Recordings")
    }
}

fn call_of(name: &str) -> &str {
    name.rsplit(['/', '.']).nth(1).unwrap_or_default()
}

const GRACE: Duration = Duration::from_secs(60);
