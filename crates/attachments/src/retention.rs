//! Deletes old recordings with their checksums, markers and leftover parts, and continues after any failure.

use std::collections::BTreeSet;
use std::io;

use machine::WallTime;

use crate::names::{
    DAY_MS, METADATA, PARTS, SINGLE_USE_PROBES, call_of, day_of, file_of_metadata, final_name,
    is_part_or_marker, recording_in, recording_of,
};
use crate::store::{BATCH_OBJECTS, Store};

/// One pass of deletions.
pub(crate) struct Deletion<'a> {
    store: &'a dyn Store,
    /// The number of folders that could not be listed, and of objects that could not be deleted.
    failures: u64,
    /// The objects for the next request.
    batch: Vec<String>,
    /// Whether it only looks for the first objects to delete.
    is_dry_run: bool,
}

impl<'a> Deletion<'a> {
    pub const fn new(store: &'a dyn Store) -> Deletion<'a> {
        Deletion {
            store,
            failures: 0,
            batch: Vec::new(),
            is_dry_run: false,
        }
    }

    /// Deletes the recordings of the days that ended at least `keep_days` ago. Returns the number of failures.
    pub fn expire(
        mut self,
        now: WallTime,
        keep_days: u32,
        has_ended: &dyn Fn(&str) -> bool,
    ) -> u64 {
        self.visit(now, keep_days, has_ended);
        self.failures
    }

    /// The objects of the first folder in which [`Deletion::expire`] would delete any.
    pub fn first_expired(
        mut self,
        now: WallTime,
        keep_days: u32,
        has_ended: &dyn Fn(&str) -> bool,
    ) -> Vec<String> {
        self.is_dry_run = true;
        self.visit(now, keep_days, has_ended);
        self.batch
    }

    /// Deletes the probes that a lock has kept. Those that it still keeps are no failure.
    pub fn delete_probes(&self) {
        if let Ok(mut names) = self.store.list(SINGLE_USE_PROBES) {
            let prefix = format!("{SINGLE_USE_PROBES}node-");
            names.retain(|name| name.starts_with(&prefix));
            let _ = self.store.delete_all(&names);
        }
    }

    fn visit(&mut self, now: WallTime, keep_days: u32, has_ended: &dyn Fn(&str) -> bool) {
        let age_ms = (i64::from(keep_days) + 1) * DAY_MS;
        let is_old = |name: &str| day_of(name).is_some_and(|day| day.0 + age_ms <= now.0);
        for day in self.list("").iter().filter(|day| is_old(day)) {
            for tenant in self.list(day).iter().filter(|name| name.ends_with('/')) {
                self.delete_in(tenant, |name| recording_of(name).is_some());
            }
        }
        self.flush();
        for day in self
            .list(METADATA)
            .iter()
            .filter(|day| day.strip_prefix(METADATA).is_some_and(is_old))
        {
            for tenant in self.list(day).iter().filter(|name| name.ends_with('/')) {
                self.delete_metadata_in(tenant);
            }
        }
        for folder in self.list(PARTS) {
            if recording_in(&folder)
                .is_some_and(|name| is_old(&name) && call_of(&name).is_some_and(has_ended))
            {
                self.delete_in(&folder, is_part_or_marker);
            }
        }
        self.flush();
    }

    /// A file that could not be deleted keeps its checksum. That failure has been counted.
    fn delete_metadata_in(&mut self, folder: &str) {
        let Ok(left) = self.store.list(folder.trim_start_matches(METADATA)) else {
            return;
        };
        let left: BTreeSet<String> = left.into_iter().collect();
        self.delete_in(folder, |name| {
            file_of_metadata(name).is_some_and(|file| !left.contains(file))
        });
    }

    fn delete_in(&mut self, folder: &str, is_ours: impl Fn(&str) -> bool) {
        for name in self.list(folder) {
            if is_ours(&final_name(&name)) {
                self.batch.push(name);
            }
            if self.batch.len() >= BATCH_OBJECTS {
                self.flush();
            }
        }
    }

    fn flush(&mut self) {
        if self.is_dry_run || self.batch.is_empty() {
            return;
        }
        let batch = std::mem::take(&mut self.batch);
        if let Err(left) = self.store.delete_all(&batch) {
            self.fail(&batch[0], &left.error, left.count);
        }
    }

    /// The entries in order, so that all nodes begin with the same folder.
    fn list(&mut self, folder: &str) -> Vec<String> {
        if self.is_dry_run && !self.batch.is_empty() {
            return Vec::new();
        }
        match self.store.list(folder) {
            Ok(mut names) => {
                names.sort_unstable();
                names
            }
            Err(error) => {
                self.fail(folder, &error, 1);
                Vec::new()
            }
        }
    }

    /// Only the first failure of a pass is logged, with its folder or the first name of its batch.
    fn fail(&mut self, name: &str, error: &io::Error, count: u64) {
        if self.failures == 0 {
            tracing::warn!(name, %error, "recordings can't be deleted; check the storage's permissions and locks");
        }
        self.failures += count;
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::ops::Range;

    use super::*;
    use crate::Directory;

    /// A directory in which the tenant `locked` allows no deletion, and `closed` no listing.
    struct Restricted(Directory);

    impl Store for Restricted {
        fn put(&self, name: &str, body: &mut dyn Read, length: u64) -> io::Result<()> {
            self.0.put(name, body, length)
        }

        fn length(&self, name: &str) -> io::Result<Option<u64>> {
            self.0.length(name)
        }

        fn get(&self, name: &str, range: Option<Range<u64>>) -> io::Result<Vec<u8>> {
            self.0.get(name, range)
        }

        fn list(&self, folder: &str) -> io::Result<Vec<String>> {
            if folder.contains("closed") {
                return Err(io::ErrorKind::PermissionDenied.into());
            }
            let mut names = self.0.list(folder)?;
            names.sort();
            Ok(names)
        }

        fn delete(&self, name: &str) -> io::Result<()> {
            if name.contains("locked") {
                return Err(io::ErrorKind::PermissionDenied.into());
            }
            self.0.delete(name)
        }
    }

    /// Applies a retention of 30 days on 1 March 2020, while the call `…ff` is up.
    fn check(deleted: &[&str], kept: &[&str], failures: u64) {
        let directory = tempfile::tempdir().unwrap();
        let store = Restricted(Directory::new(
            directory.path().to_owned(),
            directory.path().join("used"),
            false,
        ));
        store.0.prepare().unwrap();
        for name in deleted.iter().chain(kept) {
            store.put(name, &mut &b"data"[..], 4).unwrap();
        }
        let now = WallTime::midnight(2020, 3, 1).unwrap();
        let failed = Deletion::new(&store).expire(now, 30, &|call| !call.ends_with("ff"));
        let left: Vec<_> = deleted
            .iter()
            .chain(kept)
            .copied()
            .filter(|name| directory.path().join(name).exists())
            .collect();
        assert_eq!(left, kept);
        assert_eq!(failed, failures);
    }

    #[test]
    fn only_old_names_of_our_own_form_are_deleted() {
        let deleted = [
            "2020-01-30/shop/00000000000000a1.wav",
            "2020-01-01/_provider/00000000000000a2.opus",
            "2020-01-01/_provider/00000000000000a2.late-000000003200.opus",
            "2020-01-01/shop/00000000000000a3.wav.x7Yz12.banyan-tmp",
            "2020-01-01/shop/.00000000000000a3.wav.x7Yz12.banyan-tmp",
            "parts/2020-01-01~shop~00000000000000a4.wav/000000000000-3200",
        ];
        let kept = [
            "2020-01-31/shop/00000000000000a1.wav",
            "2020-01-01/backups/billing.sql.gz",
            "2020-01-01/shop/greeting.wav",
            "2020-01-01/shop/00000000000000a1.late-copy.opus",
            "2020-01-01/shop/00000000000000a1.wav.txt",
            "2020-01-01/shop/evidence/00000000000000a1.wav",
            "2020-01-01/legal hold/00000000000000a1.wav",
            "2019123100/shop/00000000000000a1.wav",
            "2019-13-01/shop/00000000000000a1.wav",
            "2019-1-1/shop/00000000000000a1.wav",
            "parts/00000000000000a4.wav/000000000000-3200",
            "parts/2020-01-01~shop~00000000000000a4.wav/2020-01",
            "parts/2020-01-01~shop~00000000000000ff.wav/000000000000-3200",
        ];
        check(&deleted, &kept, 0);
    }

    #[test]
    fn failures_are_counted_and_do_not_stop_the_rest() {
        let deleted = [
            "2020-01-01/shop/00000000000000a3.wav",
            "2020-01-02/shop/00000000000000a4.wav",
        ];
        let kept = [
            "2020-01-01/closed/00000000000000a1.wav",
            "2020-01-01/locked/00000000000000a2.wav",
        ];
        check(&deleted, &kept, 2);
    }
}
