//! Removes the log entries and the snapshot that still have the calls of CDRs that retention has deleted.
//!
//! A busy group soon replaces both. One with few calls would keep their telephone numbers for months.

use std::time::Duration;

use ::machine::Instant;
use openraft::async_runtime::WatchReceiver;

use super::{Group, Stopped};
use crate::log::Removal;

/// The compaction of one group's log on this node.
#[derive(Debug, Default)]
pub(crate) struct Compaction {
    /// The calls of the CDRs up to this number are gone from the log once the running compaction is done.
    covered: u64,
    running: Option<Running>,
}

#[derive(Clone, Copy, Debug)]
struct Running {
    last_segment: u64,
    started: Instant,
    next_step: Instant,
    /// It doubles with each step. So followers have the entries before they are purged, and a full disk is rarely tried.
    pause: Duration,
}

impl Compaction {
    /// Takes the next step. Retention has deleted the CDRs up to `deleted`, and the state has released those up to
    /// `released`. One compaction covers all released CDRs, so the next is due a whole retention period later.
    pub(crate) async fn advance(
        &mut self,
        now: Instant,
        group: &Group,
        deleted: u64,
        released: u64,
    ) {
        if self.running.is_none() && deleted > self.covered {
            self.covered = released.max(deleted);
            self.running = Some(Running {
                last_segment: group.log.segment(),
                started: now,
                next_step: now,
                pause: PAUSE_MIN,
            });
        }
        let Some(running) = &mut self.running else {
            return;
        };
        if now < running.next_step {
            return;
        }
        running.next_step = now + running.pause;
        running.pause = (running.pause * 2).min(PAUSE_MAX);
        let is_overdue = now.since(running.started) >= OVERDUE;
        match group.log.remove_segments(running.last_segment) {
            Removal::Done => {
                self.running = None;
                return;
            }
            Removal::Pending => {}
            Removal::NeedsPurge(index) => {
                if let Err(error) = purge(group, index).await {
                    tracing::warn!(%error, "can't remove old entries from the log, because Raft has stopped");
                }
            }
        }
        if is_overdue {
            tracing::warn!(
                "the log still has the calls of deleted CDRs: check that the disk has room for a snapshot, and that \
                 the cluster has a leader"
            );
        }
    }
}

/// Purges the entries up to `index`, or asks for the snapshot that this needs.
async fn purge(group: &Group, index: u64) -> Result<(), Stopped> {
    let metrics = group.raft.metrics();
    let (applied, snapshot) = {
        let metrics = metrics.borrow_watched();
        (metrics.last_applied, metrics.snapshot)
    };
    if snapshot.is_some_and(|last| last.index >= index) {
        let purged = async { group.raft.trigger().purge_log(index).await };
        return group
            .scope(purged)
            .await
            .map_err(|error| Stopped::new(&error));
    }
    if applied.is_some_and(|last| last.index >= index) {
        group.snapshot().await?;
    }
    Ok(())
}

const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// The time after which a compaction is reported as overdue.
const OVERDUE: Duration = Duration::from_secs(600);
