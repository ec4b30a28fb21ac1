//! Sends a change of the resources to the log: in one command if it is small, else chunk by chunk through the stage.

use std::sync::atomic::Ordering;
use std::time::Duration;

use trunk::{Applied, ApplyError, Change, Resource, Row};

use super::Cluster;
use crate::codec;
use crate::command::{Command, Outcome, Refused, TenantCommand};
use crate::model::access::Edit;
use crate::replica::proposer::Urgency;
use crate::state::{Activation, Item, Kept, Piece, PromptKey, Restore, StageOrder, State};

/// The result of applying resources; `None` if this process was fenced off meanwhile.
pub(crate) type Put = Option<Result<Result<Vec<Applied>, ApplyError>, Refused>>;

/// One change in progress. If it is dropped early, it abandons what it has staged.
pub(crate) struct Loader<'a> {
    cluster: &'a Cluster,
    open: Option<u64>,
}

impl<'a> Loader<'a> {
    pub(crate) fn new(cluster: &'a Cluster) -> Loader<'a> {
        Loader {
            cluster,
            open: None,
        }
    }

    /// Puts resources in place, all or nothing; with `seen`, only if they are still at that version.
    pub(crate) async fn put(mut self, set: Vec<Resource>, seen: Option<u64>) -> Put {
        let bytes = codec::size(&set);
        self.version_agreed().await;
        if let Err(error) = check(self.cluster, &set) {
            return Some(Ok(Err(error)));
        }
        if bytes > CHUNK_BYTES && self.cluster.read(|state| state.version().has_stages()) {
            return self.put_staged(&set, seen).await;
        }
        if bytes > UNSTAGED_BYTES_MAX {
            return Some(Ok(Err(ApplyError::TooLargeForOlder {
                bytes,
                limit: UNSTAGED_BYTES_MAX,
            })));
        }
        let command = match seen {
            Some(seen) if self.cluster.read(|state| state.version().has_tokens()) => {
                TenantCommand::Edit(Box::new(Edit::Put(seen, set)))
            }
            _ => TenantCommand::PutResources(set),
        };
        let outcome = self.cluster.ask(command).await?;
        put_result(outcome, Vec::new())
    }

    /// Puts a backup into an empty cluster, all or nothing.
    pub(crate) async fn restore(mut self, backup: Restore) -> Option<Result<(), Refused>> {
        if !self.cluster.read(State::is_empty) {
            return Some(Err(Refused::NotEmpty));
        }
        let id = self.begin().await?;
        let items = backup.into_items(self.cluster.read(State::version));
        match self.send(id, items, Activation::IfEmpty).await? {
            Outcome::Done => Some(Ok(())),
            Outcome::Refused(why) => Some(Err(why)),
            // The backup's resources agreed with each other, so others have been added.
            _ => Some(Err(Refused::NotEmpty)),
        }
    }

    /// Stores a prompt, all or nothing.
    pub(crate) async fn put_prompt(
        mut self,
        key: PromptKey,
        at: machine::WallTime,
        mu_law: &[u8],
    ) -> Option<Result<(), Refused>> {
        let id = self.begin().await?;
        // Prompts are added only through the stage, which is this upload's, so the room can't shrink.
        let allowed = self.cluster.read(|state| match &key.tenant {
            Some(tenant) if !key.has_owner(state.resources()) => {
                Err(Refused::UnknownTenant(tenant.clone()))
            }
            _ => state
                .prompts()
                .has_room(&key, mu_law.len(), state.resources().has_shares()),
        });
        if allowed.is_err() {
            return Some(allowed);
        }
        let items = Piece::cut(key, at, mu_law)
            .map(Kept::Prompt)
            .map(Item::Kept);
        let items: Box<dyn Iterator<Item = Item> + Send> = Box::new(items);
        match self.send(id, items, Activation::Always).await? {
            Outcome::Done => Some(Ok(())),
            Outcome::Refused(why) => Some(Err(why)),
            _ => Some(Err(Refused::Stale)),
        }
    }

    async fn put_staged(&mut self, set: &[Resource], seen: Option<u64>) -> Put {
        let id = self.begin().await?;
        // This node has applied `Begin`, so it knows every change before it.
        let resources = self.cluster.read(|state| state.resources().clone());
        let applied = set.iter().map(|resource| Applied {
            kind: resource.kind(),
            name: resource.name().to_owned(),
            change: resources.change_by(resource),
        });
        let applied: Vec<Applied> = applied.collect();
        let changed = set
            .iter()
            .zip(&applied)
            .filter(|(_, applied)| applied.change != Change::Unchanged);
        let changed: Vec<&Resource> = changed.map(|(resource, _)| resource).collect();
        if seen.is_some_and(|seen| seen != resources.version) {
            return Some(Err(Refused::Stale));
        }
        if changed.is_empty() {
            return Some(Ok(Ok(applied)));
        }
        let items = changed
            .into_iter()
            .cloned()
            .flat_map(Row::of)
            .map(Item::Row);
        let items: Box<dyn Iterator<Item = Item> + Send> = Box::new(items);
        let condition = seen.map_or(Activation::Always, Activation::At);
        let outcome = self.send(id, items, condition).await?;
        put_result(outcome, applied)
    }

    /// Opens the stage, as soon as it is free.
    async fn begin(&mut self) -> Option<u64> {
        let id = self.cluster.shared.stages.fetch_add(1, Ordering::Relaxed);
        self.open = Some(id);
        while self.ask(StageOrder::Begin(id)).await? != Outcome::Done {
            self.pause().await;
            while self.cluster.read(|state| state.stage_progress().is_some()) {
                self.pause().await;
            }
        }
        Some(id)
    }

    /// Each chunk waits for the one before it, so that commands of calls go in between.
    async fn send(
        &mut self,
        id: u64,
        mut items: impl Iterator<Item = Item>,
        condition: Activation,
    ) -> Option<Outcome> {
        loop {
            let mut chunk = Vec::with_capacity(CHUNK_BYTES);
            while chunk.len() < CHUNK_BYTES
                && let Some(item) = items.next()
            {
                codec::append(&item, &mut chunk);
            }
            let is_last = chunk.is_empty();
            let outcome = if is_last {
                let order = StageOrder::Activate(id, condition);
                self.cluster.ask(TenantCommand::Stage(order)).await?
            } else {
                self.ask(StageOrder::Chunk(id, chunk)).await?
            };
            if matches!(outcome, Outcome::Refused(Refused::TenantDeleted(_))) {
                // The order has not reached the stage, which remains to be abandoned.
                return Some(outcome);
            }
            if is_last || outcome != Outcome::Done {
                self.open = None;
                return Some(outcome);
            }
        }
    }

    async fn ask(&self, order: StageOrder) -> Option<Outcome> {
        self.cluster.proposer().ask(Command::Stage(order)).await
    }

    /// Waits until the cluster is at the version that all its nodes support, for 3 s at most.
    pub(crate) async fn version_agreed(&self) {
        for _ in 0..VERSION_PAUSES {
            if self.cluster.read(State::version_to_raise).is_none() {
                return;
            }
            self.pause().await;
        }
    }

    async fn pause(&self) {
        let seams = &self.cluster.shared.seams;
        seams.spawn.sleep_until(seams.clock.now() + PAUSE).await;
    }
}

impl Drop for Loader<'_> {
    fn drop(&mut self) {
        if let Some(id) = self.open {
            self.cluster
                .proposer()
                .submit(Command::Stage(StageOrder::Abandon(id)), Urgency::Urgent);
        }
    }
}

/// Refuses new resources that some node can't read, or that are above a limit.
pub(crate) fn check(cluster: &Cluster, set: &[Resource]) -> Result<(), ApplyError> {
    // Check in chunks, so that the lock on the state is held only briefly.
    for chunk in set.chunks(1_000) {
        cluster.read(|state| state.version().can_read(chunk))?;
    }
    for resource in set {
        // A tariff is staged rate by rate, so its size is not limited here.
        if matches!(resource, Resource::Tariff(_)) {
            continue;
        }
        let bytes = codec::size(resource);
        if bytes > RESOURCE_BYTES_MAX {
            let kind = resource.kind();
            let name = resource.name().to_owned();
            return Err(ApplyError::TooLarge {
                kind,
                name,
                bytes,
                limit: RESOURCE_BYTES_MAX,
            });
        }
    }
    trunk::check_capacity(&cluster.read(|state| state.resources().clone()), set)
}

fn put_result(outcome: Outcome, if_done: Vec<Applied>) -> Put {
    match outcome {
        Outcome::Done => Some(Ok(Ok(if_done))),
        Outcome::Put(result) => Some(Ok(result)),
        Outcome::Refused(why) => Some(Err(why)),
        _ => None,
    }
}

/// About 100 trunks, 1,000 numbers or 2,500 rates: a few milliseconds of `apply`.
const CHUNK_BYTES: usize = 32 << 10;
/// The largest resource other than a tariff, encoded.
const RESOURCE_BYTES_MAX: usize = 1 << 20;
/// The largest change while some node knows no stage: with a full batch before it, it fits into one frame.
const UNSTAGED_BYTES_MAX: usize = 8 << 20;
const PAUSE: Duration = Duration::from_millis(50);
const VERSION_PAUSES: u32 = 60;
