//! The records of ended calls that still owe their peers a message (docs/internals/closing.md).

use std::collections::BTreeMap;
use std::sync::Arc;

use machine::ClusterTime;
use record::{CallId, Closing};

use super::digest::Mixer;

/// The closing calls of the main group or of a shard.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClosingCalls {
    /// Most rows last for one round trip, so the table is small enough to be copied for a snapshot.
    rows: BTreeMap<CallId, Arc<Closing>>,
    /// The sum of the digests of all rows.
    digest: u64,
}

impl ClosingCalls {
    /// The row of a call.
    pub fn get(&self, call: CallId) -> Option<&Arc<Closing>> {
        self.rows.get(&call)
    }

    /// All rows, by the ids of their calls.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Arc<Closing>> {
        self.rows.values()
    }

    /// Adds a row, or replaces that of the same call.
    pub(crate) fn insert(&mut self, row: Arc<Closing>) {
        self.digest = self.digest.wrapping_add(digest(&row));
        if let Some(replaced) = self.rows.insert(row.record.id, row) {
            self.digest = self.digest.wrapping_sub(digest(&replaced));
        }
    }

    /// Returns whether the call had a row.
    pub(crate) fn remove(&mut self, call: CallId) -> bool {
        let Some(row) = self.rows.remove(&call) else {
            return false;
        };
        self.digest = self.digest.wrapping_sub(digest(&row));
        true
    }

    /// The calls whose rows expire when the time advances from `before` to `now`. Only the first batch of each second
    /// looks for them, which saves an index by time.
    pub(crate) fn expired(&self, before: ClusterTime, now: ClusterTime) -> Vec<CallId> {
        let second = |time: ClusterTime| time.since(ClusterTime(0)).as_secs();
        if self.rows.is_empty() || second(now) <= second(before) {
            return Vec::new();
        }
        let expired = self.iter().filter(|row| has_expired(row, now));
        expired.map(|row| row.record.id).collect()
    }

    pub(crate) fn into_rows(self) -> impl Iterator<Item = Arc<Closing>> + Send {
        self.rows.into_values()
    }

    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    pub(super) fn is_consistent(&self) -> bool {
        let digests = self.iter().map(|row| digest(row));
        digests.fold(0, u64::wrapping_add) == self.digest
    }
}

pub(super) fn has_expired(row: &Closing, now: ClusterTime) -> bool {
    now.since(row.at) >= Closing::LIFETIME
}

fn digest(row: &Closing) -> u64 {
    let mut mixer = Mixer::new(b'z');
    mixer.number(row.record.id.0);
    mixer.number(u64::from(row.record.home.0) << 16 | u64::from(row.status));
    mixer.number(row.at.0);
    mixer.finish()
}
