//! A change that is too large for one command. Its rows are committed in chunks into a draft that no call sees, and one small
//! command puts the draft in place of the resources.
//!
//! Other changes go on meanwhile, and are made in the draft too. One that touches what the stage has changed or names ends the
//! stage. There is one stage at a time.

use std::sync::Arc;
use std::time::Duration;

use imbl::{OrdSet, Vector};
use machine::ClusterTime;
use machine::museum::planted;
use record::{Incarnation, NodeId};
use serde::{Deserialize, Serialize};
use trunk::{ApplyError, Draft, Kind, Name, Resource, Resources, Row, Word};

use super::backup::Kept;
use super::digest::Mixer;
use super::{Delta, State};
use crate::codec;
use crate::command::{Batch, Outcome, Refused};
use crate::model::stage::{Activation, StageOrder};

/// A part of a chunk.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Item {
    Row(Row),
    Kept(Kept),
}

/// The open stage.
#[derive(Clone, Debug)]
pub(super) struct Stage {
    head: Head,
    draft: Draft,
    kept: Vector<Kept>,
    /// Trunks whose accounts or tenant it may change.
    accounts: OrdSet<Name>,
}

/// The metadata of a stage, which a snapshot stores beside its items.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Head {
    owner: (NodeId, Incarnation, u64),
    expires: ClusterTime,
    /// Of its chunks, in their order.
    digest: u64,
}

impl Stage {
    pub(super) fn new(head: Head, resources: &Resources) -> Stage {
        Stage {
            head,
            draft: Draft::of(resources),
            kept: Vector::new(),
            accounts: OrdSet::new(),
        }
    }

    pub(super) fn head(&self) -> Head {
        self.head
    }

    pub(super) fn digest(&self) -> u64 {
        self.head.digest
    }

    /// Takes an item of a snapshot.
    pub(super) fn restore(&mut self, item: Item, live: &Resources) -> Result<(), ApplyError> {
        self.take(item, live, Draft::restore)
    }

    fn take(
        &mut self,
        item: Item,
        live: &Resources,
        put: fn(&mut Draft, Row) -> Result<(), ApplyError>,
    ) -> Result<(), ApplyError> {
        let row = match item {
            Item::Row(row) => row,
            Item::Kept(kept) => {
                self.kept.push_back(kept);
                return Ok(());
            }
        };
        if let Row::Resource(Resource::Trunk(new)) = &row
            && live
                .trunks
                .get(&new.name)
                .is_some_and(|old| old.accounts != new.accounts || old.tenant != new.tenant)
        {
            self.accounts.insert(new.name.clone());
        }
        put(&mut self.draft, row)
    }

    /// The items that make this stage again from the resources.
    pub(super) fn into_items(self, live: Arc<Resources>) -> impl Iterator<Item = Item> + Send {
        let draft = Arc::new(self.draft.resources().clone());
        let blocked = draft
            .blocklists
            .beyond(live.blocklists.clone())
            .map(Row::Blocklist);
        let all = Kind::ALL
            .iter()
            .flat_map(move |kind| draft.clone().each(*kind, ""));
        let changed = all.filter(move |resource| {
            live.get(resource.kind(), resource.name()).as_ref() != Some(resource)
        });
        changed
            .flat_map(Row::of)
            .chain(blocked)
            .map(Item::Row)
            .chain(self.kept.into_iter().map(Item::Kept))
    }

    /// Makes a change of a block list in the draft too.
    pub(super) fn follow_blocklist(&mut self, change: &trunk::ListChange) {
        // Only a row with a password can be refused.
        let _ = self.draft.put(Row::Blocklist(change.clone()));
    }

    /// Applies a resource's change from `before` to `after` to the draft. Returns `false` if the stage has changed or names that resource.
    fn follow(
        &mut self,
        (kind, name): (Kind, &str),
        before: &Resources,
        after: &Resources,
    ) -> bool {
        let old = before.get(kind, name);
        let new = after.get(kind, name);
        let staged = self.draft.resources().get(kind, name);
        match new {
            _ if old == new || staged == new => true,
            _ if staged != old => false,
            Some(new) => self.draft.put(Row::Resource(new)).is_ok(),
            None => self.draft.delete(kind, name).is_ok(),
        }
    }
}

/// The commands of the stage, and what other commands do to it.
pub(super) struct Staging<'a> {
    pub(super) state: &'a mut State,
    pub(super) deltas: &'a mut Vec<Delta>,
}

impl Staging<'_> {
    pub(super) fn order(&mut self, batch: &Batch, order: &StageOrder) -> Outcome {
        let (StageOrder::Begin(id)
        | StageOrder::Chunk(id, _)
        | StageOrder::Activate(id, _)
        | StageOrder::Abandon(id)) = order;
        let owner = (batch.node, batch.incarnation, *id);
        let expires = self.state.time + IDLE_MAX;
        let stage = self.state.stage.take_if(|stage| stage.head.owner == owner);
        let (mut stage, outcome) = match (order, stage) {
            (StageOrder::Begin(_), None) if self.state.stage.is_some() => {
                return Outcome::Refused(Refused::Busy);
            }
            (StageOrder::Begin(_), None) => {
                let head = Head {
                    owner,
                    expires,
                    digest: Mixer::new(b'S').finish(),
                };
                (Box::new(Stage::new(head, &self.state.resources)), None)
            }
            (_, None) => return Outcome::Refused(Refused::Stale),
            (StageOrder::Begin(_), Some(stage)) => (stage, None),
            (StageOrder::Chunk(_, bytes), Some(mut stage)) => {
                let refusal = self.take_chunk(&mut stage, bytes).err();
                (stage, refusal)
            }
            (StageOrder::Activate(_, condition), Some(stage)) => {
                let outcome = self.activate(&stage, *condition);
                (stage, Some(outcome))
            }
            (StageOrder::Abandon(_), Some(stage)) => (stage, Some(Outcome::Done)),
        };
        if let Some(outcome) = outcome {
            self.discard(&stage);
            return outcome;
        }
        if planted("draft-is-seen") {
            self.state.resources = Arc::new(stage.draft.clone().into_unchecked());
        }
        stage.head.expires = expires;
        self.state.stage = Some(stage);
        Outcome::Done
    }

    /// Discards a stage whose proposer has stopped sending chunks, or has restarted.
    pub(super) fn expire(&mut self) {
        let State {
            stage,
            roster,
            time,
            ..
        } = &mut *self.state;
        let is_over = |stage: &mut Box<Stage>| {
            let (node, incarnation, _) = stage.head.owner;
            stage.head.expires <= *time
                || roster
                    .nodes()
                    .get(&node)
                    .is_none_or(|node| node.incarnation != incarnation)
        };
        if let Some(stage) = stage.take_if(is_over) {
            self.discard(&stage);
        }
    }

    /// Another command has changed these resources.
    pub(super) fn follow<'a>(
        &mut self,
        mut changed: impl Iterator<Item = (Kind, &'a str)>,
        before: &Resources,
    ) {
        let State {
            stage, resources, ..
        } = &mut *self.state;
        let Some(open) = stage else { return };
        let is_compatible = changed.all(|key| open.follow(key, before, resources));
        if !is_compatible && let Some(stage) = stage.take() {
            self.discard(&stage);
        }
    }

    fn take_chunk(&self, stage: &mut Stage, mut bytes: &[u8]) -> Result<(), Outcome> {
        let mut mixer = Mixer::new(b'S');
        mixer.number(stage.head.digest);
        mixer.bytes(bytes);
        stage.head.digest = mixer.finish();
        while !bytes.is_empty() {
            let (item, used) =
                codec::decode_prefix(bytes).map_err(|_| Outcome::Refused(Refused::DamagedChunk))?;
            stage
                .take(item, &self.state.resources, Draft::put)
                .map_err(|error| Outcome::Put(Err(error)))?;
            bytes = bytes.get(used..).unwrap_or_default();
        }
        Ok(())
    }

    fn activate(&mut self, stage: &Stage, condition: Activation) -> Outcome {
        let before = self.state.resources.clone();
        match condition {
            Activation::At(seen) if seen != before.version => {
                return Outcome::Refused(Refused::Stale);
            }
            Activation::IfEmpty if !self.state.is_empty() => {
                return Outcome::Refused(Refused::NotEmpty);
            }
            Activation::Always | Activation::At(_) | Activation::IfEmpty => {}
        }
        let finished = if self.state.version().checks_staged_differences() {
            stage.draft.finish_against(&before)
        } else {
            stage.draft.finish()
        };
        let mut resources = match finished {
            Ok(resources) => resources,
            Err(error) => return Outcome::Put(Err(error)),
        };
        resources.version = before.version + 1;
        resources.former_tenants = before.former_tenants.clone();
        if condition == Activation::IfEmpty {
            resources.former_tenants.begin_restoring(&resources.tenants);
        }
        self.state.resources = Arc::new(resources);
        for kept in &stage.kept {
            self.state.restore_item(kept);
        }
        let trunks = stage
            .accounts
            .iter()
            .map(|name| (Kind::Trunk, name.as_str()));
        self.state
            .resources_changed(&before, trunks, &stage.head.digest, self.deltas);
        self.deltas.push(Delta::Retired(before));
        Outcome::Done
    }

    fn discard(&mut self, stage: &Stage) {
        self.deltas
            .push(Delta::Retired(Arc::new(stage.draft.resources().clone())));
    }
}

/// A stage that gets no chunk for this long is discarded by the next command of any node.
const IDLE_MAX: Duration = Duration::from_secs(30);
