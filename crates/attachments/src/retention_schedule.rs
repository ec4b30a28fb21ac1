//! Decides which node deletes old recordings: of the live nodes that share a storage, the one with the lowest id.
//!
//! That node may lack `keep_days`, or the access. So the others watch the oldest files, and take over in turn if these stay.
//! Two nodes that delete at once only waste requests.

use machine::WallTime;

use crate::probe;
use crate::recordings::RecordingSettings;
use crate::retention::Deletion;
use crate::store::Store;

/// What a node remembers between its passes, which are a minute apart.
#[derive(Default)]
pub(crate) struct RetentionSchedule {
    passes: u64,
    /// The first name and the number of the oldest expired objects at the last pass.
    watched: Option<(String, usize)>,
    /// For how many passes those have been the same.
    stalled_passes: usize,
    /// The number of the pass at which a pause after failures ends.
    resumes_at: u64,
    /// The number of the pass that has last deleted probes.
    probes_deleted_at: u64,
    failed_passes: u64,
    failures: u64,
}

impl RetentionSchedule {
    /// Runs a pass beside these other live nodes. Returns the number of failures at this node's last attempt.
    pub fn run(
        &mut self,
        now: WallTime,
        store: &dyn Store,
        settings: &RecordingSettings,
        live: &[u64],
        has_ended: &dyn Fn(&str) -> bool,
    ) -> u64 {
        self.passes += 1;
        if self.passes < self.resumes_at {
            return self.failures;
        }
        let rank = self.rank(store, settings.node, live);
        if rank > 0 {
            let expired = Deletion::new(store).first_expired(now, settings.keep_days, has_ended);
            self.watch(&expired);
            if self.stalled_passes < rank {
                return self.finish(0);
            }
        } else if self.passes >= self.probes_deleted_at + PASSES_PER_DAY {
            self.probes_deleted_at = self.passes;
            Deletion::new(store).delete_probes();
        }
        self.finish(Deletion::new(store).expire(now, settings.keep_days, has_ended))
    }

    /// The number of nodes whose turn comes first.
    fn rank(&self, store: &dyn Store, own: u64, live: &[u64]) -> usize {
        // If the storage fails, so does the pass, which reports that.
        let mut nodes = probe::nodes_in(store).unwrap_or_default();
        // Nodes that start together don't know yet that the others are alive.
        nodes.retain(|node| *node < own && (self.passes == 1 || live.contains(node)));
        nodes.len()
    }

    fn watch(&mut self, expired: &[String]) {
        let watched = expired.first().map(|name| (name.clone(), expired.len()));
        if watched.is_some() && watched == self.watched {
            self.stalled_passes += 1;
        } else {
            self.stalled_passes = 0;
        }
        self.watched = watched;
    }

    /// A lock can last for years, so the pause grows with each failed pass.
    fn finish(&mut self, failures: u64) -> u64 {
        self.failures = failures;
        self.failed_passes = if failures == 0 {
            0
        } else {
            self.failed_passes + 1
        };
        self.resumes_at = self.passes + self.failed_passes.min(PAUSE_PASSES_MAX);
        failures
    }
}

const PASSES_PER_DAY: u64 = 1_440;
const PAUSE_PASSES_MAX: u64 = 60;
