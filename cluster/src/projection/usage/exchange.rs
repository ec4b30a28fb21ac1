//! Fetches the rollups of CDRs that this node lacks: it joined after retention had removed them, or has not got them yet.
//! Of two rollups of a block, the one that counts more CDRs is kept.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Rollups, block};

/// A request for rollups.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RollupsWanted {
    /// The first and last block of a run, and the number of CDRs that the sender counts in each.
    runs: Vec<(u64, u64, u64)>,
    /// The highest number that the sender lacks in them.
    up_to: u64,
}

/// The response.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RollupsFound {
    /// Files of rollups that count more.
    files: Vec<Vec<u8>>,
    /// If there are none: up to which number the sender is sure of that.
    up_to: u64,
}

impl RollupsWanted {
    /// Whether every requested CDR is already marked as lost.
    pub(crate) fn is_all_lost(&self, rollups: &Rollups) -> bool {
        self.up_to <= rollups.catalog().lost_up_to()
    }
}

impl Rollups {
    /// The blocks that lack some of the `made` CDRs which this node's files can't supply.
    pub(crate) fn rollups_wanted(&self, made: u64) -> Option<RollupsWanted> {
        let inner = self.files.lock();
        let catalog = self.catalog();
        let mut wanted = RollupsWanted {
            runs: Vec::new(),
            up_to: 0,
        };
        for head in block::blocks_to(made, inner.gaps.skipped()).map(|index| catalog.head(index)) {
            let end = head.end().min(made);
            let is_blocked =
                head.up_to < end && inner.gaps.complete_after(head.up_to).min(inner.last) < end;
            let last_lacking = if is_blocked { end } else { head.last_missing };
            if last_lacking == 0 {
                continue;
            }
            let is_full = wanted.runs.len() == RUNS_MAX;
            match wanted.runs.last_mut() {
                Some((_, last, count)) if (*last + 1, *count) == (head.index, head.count) => {
                    *last += 1
                }
                _ if is_full => break,
                _ => wanted.runs.push((head.index, head.index, head.count)),
            }
            wanted.up_to = last_lacking;
        }
        if !catalog.is_loaded() || catalog.is_backlogged() || wanted.runs.is_empty() {
            return None;
        }
        Some(wanted)
    }

    /// Answers a request, unless this node does not know its rollups yet.
    pub(crate) fn rollups_for(&self, wanted: &RollupsWanted) -> Option<RollupsFound> {
        let skipped = self.files.skipped();
        let (fuller, summed) = {
            let catalog = self.catalog();
            if !catalog.is_loaded() {
                return None;
            }
            let fuller = wanted.runs.iter().flat_map(|&(first, last, count)| {
                catalog
                    .heads(first, last)
                    .filter(move |head| head.count > count)
                    .map(|head| head.index)
            });
            (
                fuller.take(FILES_MAX).collect::<Vec<u64>>(),
                catalog.summed(&skipped),
            )
        };
        let mut found = RollupsFound {
            files: Vec::new(),
            up_to: summed.min(wanted.up_to),
        };
        for index in fuller {
            if found.files.iter().map(Vec::len).sum::<usize>() >= ANSWER_BYTES {
                break;
            }
            let bytes = self
                .rollup_bytes(index)
                .ok()?
                .filter(|bytes| block::check(bytes).is_some());
            found.files.extend(bytes.map(Arc::unwrap_or_clone));
        }
        Some(found)
    }

    /// Takes a peer's response. Returns whether it brought anything new.
    pub(crate) fn take_rollups(&self, peer: u64, found: RollupsFound) -> bool {
        if found.files.is_empty() {
            self.catalog().record_peer_lacks(peer, found.up_to);
        }
        let mut taken = 0;
        for bytes in found.files {
            if let Some(head) = block::check(&bytes)
                && self.catalog().put(head, Some(bytes))
            {
                taken = taken.max(head.up_to);
            }
        }
        self.write_rollups(taken);
        taken > 0
    }

    /// Decides which missing CDRs are lost, so that queries do not wait for them: those that retention removed here, and
    /// those of which the `linked` peers have no rollup. Without any peer, all.
    pub(crate) fn mark_missing_as_lost(&self, has_peers: bool, linked: &[u64]) {
        let known = if has_peers {
            self.files.lock().retention.removed()
        } else {
            self.files.durable()
        };
        self.catalog().mark_lost(known, linked);
    }
}

const RUNS_MAX: usize = 1_024;
const FILES_MAX: usize = 32;
/// An answer takes no further file once it has this size.
const ANSWER_BYTES: usize = 256 << 10;
