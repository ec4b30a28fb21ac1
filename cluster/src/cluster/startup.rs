//! The start of a node: recovery from disk, and the wait for its `Boot` to be committed.

use std::pin::pin;
use std::sync::Arc;

use env::Task;
use futures::future::Either;
use machine::Rng;
use record::NodeId;

use super::upkeep::UPKEEP;
use crate::command::{Boot, Booted, Command, Outcome, Refused};
use crate::config::Config;
use crate::log::Log;
use crate::projection::{Projection, Series};
use crate::raft::{
    OpenError, Raft, RaftError, RecoveredSnapshot, find_snapshot, read_divergence, read_older_copy,
};
use crate::replica::proposer::Proposer;
use crate::replica::{Applied, Replica};
use crate::seams::Seams;
use crate::state::State;

/// The parts that a process recovers from disk before it joins the cluster.
pub(super) struct Recovered {
    pub(super) log: Log,
    pub(super) snapshot: RecoveredSnapshot,
    pub(super) proposer: Proposer,
    pub(super) projection: Arc<Projection>,
    pub(super) replica: Arc<Replica>,
}

/// Opens the log, the newest snapshot and the record files.
pub(super) async fn recover(
    config: &Config,
    seams: &Seams,
    sink: Box<dyn Applied>,
    rng: &mut Rng,
) -> Result<Recovered, OpenError> {
    if let Some(agreed) = read_divergence(&*seams.disk)? {
        return Err(OpenError::Differs(agreed));
    }
    if let Some(found) = read_older_copy(&*seams.disk)? {
        return Err(found.into());
    }
    let disk = seams.disk.clone();
    let clock = seams.clock.clone();
    let log = Log::open(
        disk.clone(),
        clock.clone(),
        config.segment_len,
        rng.next_u64(),
    )
    .await
    .map_err(RaftError::Log)?;
    let (state, snapshot) = find_snapshot(&*disk, State::from_snapshot)?;
    let projection = Projection::open(disk.clone(), config.cdr_file_len).await?;
    let audit_files = Projection::open_series(Series::Audit, disk, config.cdr_file_len).await?;
    let proposer = Proposer::new(clock.clone(), config.pace, config.node);

    let replica = Arc::new(Replica::new(
        config.node,
        clock,
        state,
        sink,
        proposer.clone(),
        projection.clone(),
        audit_files,
    ));
    Ok(Recovered {
        log,
        snapshot,
        proposer,
        projection,
        replica,
    })
}

/// Proposes a process's `Boot` once it has caught up.
pub(super) async fn propose_boot(raft: &Raft, proposer: &Proposer, boot: Boot) -> Option<Outcome> {
    // From its `Boot` on, a node is given homes. They would be silent while it fetches a snapshot.
    raft.caught_up().await;
    proposer.ask(Command::Boot(boot)).await
}

/// Waits until a node is part of the cluster, or can't be.
pub(super) async fn boot(
    node: NodeId,
    asked: impl Future<Output = Option<Outcome>>,
    failed: impl Future<Output = OpenError>,
    report_removed: impl FnOnce(),
) -> Result<Booted, OpenError> {
    match futures::future::select(pin!(asked), pin!(failed)).await {
        Either::Left((Some(Outcome::Booted(booted)), _)) => Ok(booted),
        Either::Left((Some(Outcome::Refused(Refused::Removed(_))), failed)) => {
            report_removed();
            // The node is still a Raft member, and its vote may be needed to complete its removal.
            Err(failed.await)
        }
        Either::Left((refused, _)) => Err(boot_error(node, refused)),
        Either::Right((failed, _)) => Err(failed),
    }
}

fn boot_error(node: NodeId, refused: Option<Outcome>) -> OpenError {
    match refused {
        Some(Outcome::Refused(refused)) => OpenError::Refused(refused),
        _ => OpenError::Fenced(node),
    }
}

/// Retries writes to a full disk until it is dropped.
pub(super) struct Retries(Box<dyn Task>);

impl Retries {
    pub(super) fn begin(log: &Log, seams: &Seams) -> Retries {
        let log = log.clone();
        let spawn = seams.spawn.clone();
        let clock = seams.clock.clone();
        let retries = async move {
            loop {
                spawn.sleep_until(clock.now() + UPKEEP).await;
                log.retry();
            }
        };
        Retries(seams.spawn.spawn("retries", Box::pin(retries)))
    }
}

impl Drop for Retries {
    fn drop(&mut self) {
        self.0.abort();
    }
}
