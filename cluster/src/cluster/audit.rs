//! The audit log of the whole cluster, as this node has it.

use std::sync::Arc;

use machine::WallTime;
use record::NodeId;
use trunk::TenantId;

use super::Shared;
use crate::command::Command;
use crate::model::access::AccessOrder;
use crate::projection::{AuditEntry, CdrFilter, CdrSearch, Entry, ProjectionError, Retention};
use crate::replica::proposer::Urgency;
use crate::state::State;

impl Shared {
    /// See [`Cluster::audit_log`](super::Cluster::audit_log).
    pub(super) fn audit_log(
        &self,
        owner: Option<&TenantId>,
        after: Option<u64>,
        limit: usize,
    ) -> Result<Vec<AuditEntry>, ProjectionError> {
        self.mark_optional_audit_gaps();
        let files = self.replica.audit_files().clone();
        // After an upgrade the files may not have reached the entries that the state has kept.
        let dropped = self.replica.read(State::audit_dropped);
        let after = match after {
            Some(after) if after >= files.durable() => Some(after.max(dropped)),
            other => other,
        };
        let filter = CdrFilter {
            tenant: owner.cloned(),
            after,
            limit: Some(limit),
            ..CdrFilter::default()
        };
        let replica = self.replica.clone();
        let waiting = move |from| {
            replica.read(|state| {
                let entries = state.audit_from(from).take(WAITING_MAX);
                entries
                    .map(|(number, entry)| (number, entry.clone() as Arc<dyn Entry>))
                    .collect()
            })
        };
        let mut search = CdrSearch::new(files, &filter, Box::new(waiting));
        let mut found = Vec::new();
        while let Some(lines) = search.step()? {
            let lines = lines.split_inclusive(|byte| *byte == b'\n');
            found.extend(lines.filter_map(|line| serde_json::from_slice::<AuditEntry>(line).ok()));
        }
        Ok(found)
    }

    /// Removes expired files and builds one missing index. Returns whether more work may be pending.
    pub(super) fn maintain_audit_files(&self, now: WallTime, retention: Retention) -> bool {
        let files = self.replica.audit_files();
        let safe = self
            .replica
            .read(|state| state.audit_safe().max(state.audit_dropped()));
        // Only entries that two nodes have reported can expire, and few entries cause no report by themselves.
        let durable = files.durable();
        if retention.age.is_some()
            && self
                .replica
                .read(|state| state.lacks_audit_report(self.node, durable))
        {
            self.report_audit_files(durable);
        }
        let is_removing = files.remove_old(now, safe, retention);
        files.index_next() || is_removing
    }

    /// Writes new entries, reports that now and then, and asks `peers` for those that this node never applied.
    pub(super) fn sync_audit_files(&self, peers: &[u64]) {
        let files = self.replica.audit_files();
        files.flush();
        self.mark_optional_audit_gaps();
        // An older program can't read the request.
        if self.replica.read(State::version).keeps_audit_files()
            && let Some((node, span)) = files.wants(self.seams.clock.now(), peers)
        {
            self.raft.ask_audit(NodeId(node), span);
        }
        let durable = files.durable();
        if self
            .replica
            .read(|state| state.wants_audit_report(self.node, durable))
        {
            self.report_audit_files(durable);
        }
    }

    fn report_audit_files(&self, durable: u64) {
        if self.proposer.backlog().commands < super::REPORT_MAX {
            self.proposer.submit(
                Command::Access(Box::new(AccessOrder::AuditDurable(durable))),
                Urgency::Lazy,
            );
        }
    }

    fn mark_optional_audit_gaps(&self) {
        self.replica
            .audit_files()
            .set_optional(self.replica.read(State::audit_dropped));
    }
}

/// The maximum number of entries copied from the state at once, since `apply` blocks meanwhile.
const WAITING_MAX: usize = 256;
