//! The call detail records and the audit log of the whole cluster, as this node has them, and the sums of the records.

use std::sync::Arc;

use record::NodeId;
use trunk::TenantId;

use super::Cluster;
use crate::projection::{
    AuditEntry, CdrFilter, CdrSearch, Projection, ProjectionError, Retention, RollupFile, Rollups,
    Unwritten, UsageError, UsageQuery, UsageReport,
};
use crate::replica::Replica;
use crate::state::SavedDeed;

impl Cluster {
    /// Goes through CDRs step by step: those in the files, then those not yet written.
    pub fn search_cdrs(&self, filter: &CdrFilter) -> CdrSearch {
        self.shared.projection.search(filter, self.unwritten())
    }

    /// A reader of the CDRs that the state still holds.
    pub(super) fn unwritten(&self) -> Unwritten {
        let replica = self.shared.replica.clone();
        let waiting = move |from: u64| -> Vec<(u64, Arc<record::Cdr>)> {
            let copy_batch = |state: &crate::State| {
                let cdrs = state.cdrs_from(from).take(WAITING_MAX);
                cdrs.map(|(number, cdr)| (number, cdr.clone())).collect()
            };
            replica.read(copy_batch)
        };
        Arc::new(waiting)
    }

    /// CDRs in their JSON form, oldest first, all in memory: for small results only. Does blocking reads.
    ///
    /// # Errors
    /// A file can't be read.
    pub fn cdrs(&self, filter: &CdrFilter) -> Result<Vec<serde_json::Value>, ProjectionError> {
        let mut search = self.search_cdrs(filter);
        let mut found = Vec::new();
        while let Some(lines) = search.step()? {
            let lines = lines.split_inclusive(|byte| *byte == b'\n');
            found.extend(
                lines.filter_map(|line| serde_json::from_slice::<serde_json::Value>(line).ok()),
            );
        }
        Ok(found)
    }

    /// CDRs that follow a number, from this node's files, as whole lines of JSON whose numbers rise. Does blocking
    /// reads.
    ///
    /// # Errors
    /// A file can't be read.
    pub fn cdrs_after(&self, seq: u64, max_bytes: usize) -> Result<Vec<u8>, ProjectionError> {
        self.shared.projection.after(seq, max_bytes)
    }

    /// At most `limit` entries of the audit log, oldest first: the first after a number, else the newest. With `owner`, only
    /// that tenant's. Entries after a number end at a gap that another node may still fill, so that a client that resumes
    /// misses none. Does blocking reads.
    ///
    /// # Errors
    /// A file can't be read.
    pub fn audit_log(
        &self,
        owner: Option<&TenantId>,
        after: Option<u64>,
        limit: usize,
    ) -> Result<Vec<AuditEntry>, ProjectionError> {
        self.shared.audit_log(owner, after, limit)
    }

    /// The newest entries of the audit log for a backup, oldest first, and whether those are all. Does blocking reads.
    ///
    /// # Errors
    /// A file can't be read.
    pub fn saved_audit_log(&self) -> Result<(Vec<SavedDeed>, bool), ProjectionError> {
        let files = self.shared.replica.audit_files();
        let is_fetching = files.durable() > files.complete();
        let entries = self.audit_log(None, None, SAVED_DEEDS_MAX + 1)?;
        let excess = entries.len().saturating_sub(SAVED_DEEDS_MAX);
        let saved = entries.into_iter().skip(excess).map(|entry| {
            let seq = entry.seq;
            let noted = entry.into_noted();
            SavedDeed {
                seq,
                deed: noted.deed,
                attribution: noted.attribution,
            }
        });
        Ok((saved.collect(), excess == 0 && !is_fetching))
    }

    /// Records that every sink has the CDRs up to this number, so retention may remove them. Until this is called, no
    /// CDR is retained for delivery.
    pub fn cdrs_delivered(&self, seq: u64) {
        self.shared.projection.set_delivered(seq);
    }

    /// The total size of this node's CDR files, in bytes.
    pub fn cdr_bytes(&self) -> u64 {
        self.shared.projection.bytes()
    }

    /// Maintains CDR files: sums them into rollups, removes expired ones and builds one missing index. The files of the
    /// audit log get the same retention. Returns whether more work may be pending. Blocks: call it repeatedly, on a thread that may block.
    pub fn maintain_cdrs(&self, retention: Retention) -> bool {
        let projection = &self.shared.projection;
        let is_summing = self.maintain_rollups();
        let now = self.shared.seams.clock.wall();
        let safe = self
            .read(crate::State::cdrs_released)
            .min(Rollups::from(projection).summed_on_disk());
        let is_removing = projection.remove_old(now, safe, retention);
        let has_audit_work = self.shared.maintain_audit_files(now, retention);
        projection.index_next() || is_summing || is_removing || has_audit_work
    }

    /// The usage of the first `made` CDRs, where `made` comes from the state. Does blocking reads.
    ///
    /// # Errors
    /// The node can't give an exact answer.
    pub fn usage(&self, query: &UsageQuery, made: u64) -> Result<UsageReport, UsageError> {
        query.run(
            &Rollups::from(&self.shared.projection),
            made,
            &self.unwritten(),
        )
    }

    /// The next usage rollup that counts CDRs after this number, as its file has it. Blocks while it reads.
    ///
    /// # Errors
    /// The file can't be read.
    pub fn rollup_after(&self, seq: u64) -> Result<Option<RollupFile>, ProjectionError> {
        Rollups::from(&self.shared.projection).file_after(seq)
    }

    /// The number up to which this node's files have every CDR that is neither removed nor lost.
    pub fn cdrs_complete(&self) -> u64 {
        self.shared.projection.complete()
    }

    /// The number of the last CDR in this node's files.
    pub fn cdrs_written(&self) -> u64 {
        self.shared.projection.durable()
    }

    /// Sums new CDRs, and asks the other nodes for the rollups that this one can't make. Returns whether work is left.
    pub(super) fn maintain_rollups(&self) -> bool {
        let rollups = Rollups::from(&self.shared.projection);
        let raft = &self.shared.raft;
        let is_busy = rollups.sum_next().unwrap_or_else(|error| {
            tracing::warn!(%error, "can't sum call detail records into usage; retention removes none until this is fixed");
            false
        });
        let peers: Vec<u64> = raft.peers().iter().map(|peer| peer.node).collect();
        let linked: Vec<u64> = peers
            .iter()
            .copied()
            .filter(|peer| self.is_linked(NodeId(*peer)))
            .collect();
        rollups.mark_missing_as_lost(!peers.is_empty(), &linked);
        let (made, may_ask) = self.read(|state| (state.cdrs_made(), state.version().has_billing()));
        let Some(wanted) = rollups.rollups_wanted(made) else {
            return is_busy;
        };
        if !may_ask {
            return is_busy;
        }
        for peer in &linked {
            raft.ask_rollups(NodeId(*peer), wanted.clone());
        }
        is_busy || !wanted.is_all_lost(&rollups)
    }
}

/// Reports CDR files that are ahead of the state of a node that has booted. They were restored too late.
pub(super) fn check_numbers(files: &Projection, replica: &Replica) {
    let written = files.durable();
    let made = replica.read(crate::State::cdrs_made);
    if (1..written).contains(&made) {
        tracing::error!(
            "the CDR files of this node end at {written}, but the cluster has made {made} records. They are another \
             cluster's, and this node writes no new record until it is stopped and its cdrs-* and usage-* files are moved away"
        );
    }
}

/// The maximum number of CDRs copied from the state at once, since `apply` blocks meanwhile.
const WAITING_MAX: usize = 256;
/// The most audit entries in a backup. A restore has all of them in the state at once.
const SAVED_DEEDS_MAX: usize = 100_000;
