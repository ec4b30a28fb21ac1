//! A shard's replicated state: its calls, and its quota for admitting more. It has no resources and refuses no call:
//! the main group decides whatever the shard can't grant.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use machine::ClusterTime;
use machine::museum::planted;
use record::{
    Admit, AdmittedOwners, Attempt, CallCommand, CallId, CallRecord, Cdr, Change, Closing, Epoch,
    HomeId, Incarnation, Limited, NodeId, Phase, ShardCallCommand,
};
use serde::{Deserialize, Serialize};
use trunk::Scope;

use super::decider::Decider;
use super::{
    Admitted, CallStatus, FrozenCalls, FrozenRange, MessageBatch, Nonce, Order, Request,
    ShardEvent, ShardId,
};
use crate::command::{Batch, Command, Encoding, Outcome, Stamped, Verdict};
use crate::model::shard::{ChannelEnd, RECORDS_MAX};
use crate::state::sections;
use crate::state::{ClosingCalls, NonceUses, SnapshotError};
use crate::v2::{self, Frozen};

/// The same on every node of a shard at the same index of its log.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ShardState {
    time: ClusterTime,
    /// The newest incarnation of each node, and its last batch.
    streams: BTreeMap<NodeId, (Incarnation, u64)>,
    /// The number of calls that it may admit for each trunk and gateway.
    tokens: BTreeMap<Scope, u32>,
    /// Its nonces that were used, or given back.
    spent: NonceUses,
    /// For each home, the first epoch whose commands are accepted.
    fences: BTreeMap<HomeId, Epoch>,
    pub(super) post: ChannelEnd<ShardEvent>,
    /// Events up to this number are awaited.
    pub(super) awaited: u64,
    /// A snapshot has each in a section of its own.
    #[serde(skip)]
    calls: OrdMap<CallId, Arc<CallRecord>>,
    /// The dialog keys of those calls, to recognise their INVITEs.
    #[serde(skip)]
    dialogs: OrdSet<u128>,
    /// A snapshot has each in a section of its own.
    #[serde(skip)]
    closing: ClosingCalls,
    /// Whether it has applied a batch with numbered fields: then every member reads them in a snapshot.
    #[serde(skip)]
    is_numbered: bool,
    /// Whether it has applied a command of version 16: then every node reads the status of its calls.
    #[serde(skip)]
    reports_status: bool,
}

/// A part of a snapshot.
#[derive(Serialize, Deserialize)]
enum Section {
    Head(Vec<u8>, Box<ShardState>),
    OldCall(v2::FullRecord),
    OldNews(v2::ShardEvent),
    End,
    /// The shard has applied a batch with numbered fields.
    Numbered,
    Call(Arc<CallRecord>),
    ShardEvent(ShardEvent),
    /// Since version 16.
    ReportsStatus,
    /// Since version 17.
    Closing(Arc<Closing>),
}

impl ShardState {
    /// A call that it keeps.
    pub fn call(&self, id: CallId) -> Option<&Arc<CallRecord>> {
        self.calls.get(&id)
    }

    /// All of them.
    pub fn calls(&self) -> impl ExactSizeIterator<Item = &Arc<CallRecord>> {
        self.calls.values()
    }

    /// Its ended calls that still owe a message.
    pub fn closing(&self) -> &ClosingCalls {
        &self.closing
    }

    /// The number of calls of a trunk or gateway that it may admit.
    pub fn tokens(&self, scope: &Scope) -> u32 {
        self.tokens.get(scope).copied().unwrap_or(0)
    }

    /// The next batch of events for a main group that has read `after` messages.
    pub fn events(&self, after: u64) -> MessageBatch<ShardEvent> {
        let mut batch = self.post.batch(after);
        let mut records = (0..).zip(&batch.messages).filter(|(_, event)| {
            matches!(
                event,
                ShardEvent::HandedOver(_) | ShardEvent::HandedOverClosing(_)
            )
        });
        if let Some((first_left, _)) = records.nth(RECORDS_MAX) {
            batch.messages.truncate(first_left);
        }
        batch
    }

    /// At most `most` frozen calls; `None` until the fence is applied.
    pub fn frozen(&self, range: &FrozenRange, most: usize) -> Option<FrozenCalls> {
        let fence = *self.fences.get(&range.home)?;
        if fence < range.epoch || range.first > range.last {
            return None;
        }
        let calls = self
            .calls
            .range(range.first..=range.last)
            .map(|(_, record)| record);
        let mut calls =
            calls.filter(|record| record.home == range.home && record.epoch < range.epoch);
        let records = calls.by_ref().take(most).cloned().collect();
        Some(FrozenCalls {
            records,
            more_from: calls.next().map(|record| record.id),
            events: self.awaited,
        })
    }

    /// Whether a batch was applied.
    pub(super) fn has_applied(&self, batch: &Batch) -> bool {
        self.streams
            .get(&batch.node)
            .is_some_and(|last| *last >= (batch.incarnation, batch.seq))
    }

    /// Applies a batch. What was known last of calls that it ends is added to `ended`.
    pub fn apply(&mut self, stamped: &Stamped, ended: &mut Vec<Arc<CallRecord>>) -> Verdict {
        let batch = &stamped.batch;
        for call in self.closing.expired(self.time, stamped.time) {
            self.closing.remove(call);
        }
        self.time = self.time.max(stamped.time);
        self.spent.forget(self.time);
        self.is_numbered |= batch.encoding == Encoding::Numbered;
        // A node has one batch in progress at a time, so none is ever missing.
        if self.has_applied(batch) {
            return Verdict::Repeated;
        }
        self.streams
            .insert(batch.node, (batch.incarnation, batch.seq));
        let outcome = |command: &Command| match command {
            Command::Call { home, epoch, .. }
                if self.fences.get(home).is_some_and(|fence| epoch < fence) =>
            {
                Outcome::Call(record::Outcome::Stale)
            }
            Command::Call {
                call,
                home,
                epoch,
                command: CallCommand::Admit(admit),
            } => self.admit(
                ShardId(batch.shard),
                *call,
                (*home, *epoch),
                admit,
                false,
                None,
            ),
            Command::Call {
                call,
                home,
                epoch,
                command: CallCommand::InShard(command),
            } => {
                self.reports_status = true;
                match command {
                    ShardCallCommand::AdmitFree(admit) => self.admit(
                        ShardId(batch.shard),
                        *call,
                        (*home, *epoch),
                        admit,
                        true,
                        None,
                    ),
                    ShardCallCommand::AdmitWithOwners { admit, is_free } => {
                        let owners = admit.facts.owners.clone().map(Box::new);
                        self.admit(
                            ShardId(batch.shard),
                            *call,
                            (*home, *epoch),
                            admit,
                            *is_free,
                            owners,
                        )
                    }
                    ShardCallCommand::Request(change) => {
                        self.request(batch.node, *call, change, ended)
                    }
                    ShardCallCommand::Decided(change, result) => {
                        self.decided(*call, change, result)
                    }
                }
            }
            Command::Call {
                call,
                command: CallCommand::Change(change),
                ..
            } => self.change(batch.node, *call, change, ended),
            Command::Orders(batch) => {
                for order in self.post.open(batch) {
                    self.apply_order(order);
                }
                Outcome::Done
            }
            Command::Closed(calls) => {
                for call in calls {
                    self.closing.remove(*call);
                }
                Outcome::Done
            }
            Command::Tick => Outcome::Done,
            _ => Outcome::Elsewhere,
        };
        Verdict::Applied(batch.commands.iter().map(outcome).collect())
    }

    fn admit(
        &mut self,
        shard: ShardId,
        id: CallId,
        home: (HomeId, Epoch),
        admit: &Arc<Admit>,
        is_free: bool,
        owners: Option<Box<AdmittedOwners>>,
    ) -> Outcome {
        let nonce = admit.proof.as_ref().map(Nonce::of);
        let Some(admitted) = Admitted::new(shard, id, home, admit) else {
            return Outcome::Elsewhere;
        };
        let mut is_first = |nonce: Nonce| {
            if planted("shard-nonce-forgotten") {
                return true;
            }
            self.spent.take(&nonce.any_use(), self.time)
        };
        if nonce.is_some_and(|nonce| !shard.is_named_by(nonce.1) || !is_first(nonce)) {
            return Outcome::Elsewhere;
        }
        let tokens = admitted.tokens(is_free);
        let is_short = tokens
            .iter()
            .any(|(scope, needed)| self.tokens(scope) < *needed);
        if is_short || self.dialogs.contains(&admit.key.dialog) {
            if let Some(nonce) = nonce {
                self.post.write(ShardEvent::ReturnedNonce(nonce));
            }
            return Outcome::Elsewhere;
        }
        for (scope, needed) in tokens {
            if planted("token-spent-twice") {
                break;
            }
            if let Some(left) = self.tokens.get_mut(&scope) {
                *left -= needed;
            }
        }
        self.keep(Arc::new(CallRecord::admitted(
            id,
            home.0,
            home.1,
            admit.clone(),
            0,
            self.time,
        )));
        self.post.write(match owners {
            Some(owners) => ShardEvent::AdmittedWithOwners {
                admitted,
                is_free,
                owners,
            },
            None if is_free => ShardEvent::AdmittedFree(admitted),
            None => ShardEvent::Admitted(admitted),
        });
        Outcome::Call(record::Outcome::Target(0))
    }

    fn change(
        &mut self,
        by: NodeId,
        id: CallId,
        change: &Change,
        ended: &mut Vec<Arc<CallRecord>>,
    ) -> Outcome {
        let Some(record) = self.calls.get(&id) else {
            return Outcome::Call(record::Outcome::Stale);
        };
        if !may_apply_alone(record, change) {
            return Outcome::Elsewhere;
        }
        match change {
            Change::Attempt(attempt) => self.apply_change(id, change, Some(attempt.from_target)),
            Change::End(end) => {
                let refused = matches!(record.phase, Phase::Ringing { .. }).then_some(end.status);
                let mut cdr = Cdr::ended(record, end, None, (by, by));
                if !self.is_numbered {
                    cdr.drop_new_fields();
                }
                self.post.write(ShardEvent::Ended(Arc::new(cdr), refused));
                if let Some(row) = Closing::of(record.clone(), end, self.time) {
                    self.closing.insert(Arc::new(row));
                }
                ended.extend(self.forget(id));
                Outcome::Call(record::Outcome::Done)
            }
            _ => self.apply_change(id, change, None),
        }
    }

    /// Applies a change, or asks the main group for what it needs.
    fn request(
        &mut self,
        by: NodeId,
        id: CallId,
        change: &Change,
        ended: &mut Vec<Arc<CallRecord>>,
    ) -> Outcome {
        let Some(record) = self.calls.get(&id) else {
            return Outcome::Call(record::Outcome::Stale);
        };
        match Decider::of(record, change) {
            None => self.change(by, id, change, ended),
            Some(Decider::Shard(target)) => self.apply_change(id, change, target),
            Some(Decider::Request(need)) => {
                let number = self.post.written() + 1;
                let request = Request {
                    key: (record.home, record.epoch, id),
                    number,
                    need,
                };
                self.post.write(ShardEvent::Requested(Box::new(request)));
                Outcome::Requested(number)
            }
            Some(Decider::Main) => Outcome::Elsewhere,
        }
    }

    /// Applies a change as the main group has decided it.
    fn decided(
        &mut self,
        id: CallId,
        change: &Change,
        result: &Result<u16, Box<Limited>>,
    ) -> Outcome {
        if !self.calls.contains_key(&id) {
            return Outcome::Call(record::Outcome::Stale);
        }
        let now = self.time;
        match result {
            Ok(target) => self.apply_change(
                id,
                change,
                matches!(change, Change::Attempt(_)).then_some(*target),
            ),
            Err(limited) => {
                self.update(id, |record| match change {
                    Change::Ivr(ivr) => record.queues.note_full_queue(ivr),
                    _ => record.apply(change, None, now),
                });
                Outcome::Call(record::Outcome::Limited(Limited::clone(limited)))
            }
        }
    }

    /// Applies a change that is granted. An attempt gets `target`.
    fn apply_change(&mut self, id: CallId, change: &Change, target: Option<u16>) -> Outcome {
        let now = self.time;
        let record = self.update(id, |record| record.apply(change, target, now));
        if let (Change::Confirm(_), Phase::Answered { confirm, .. }) = (change, &record.phase) {
            let event = ShardEvent::Answered(id, confirm.answered_at, record.moments.answered);
            self.post.write(event);
        }
        Outcome::Call(target.map_or(record::Outcome::Done, record::Outcome::Target))
    }

    /// Changes a record, and reports its slots and status if they differ then.
    fn update(&mut self, id: CallId, change: impl FnOnce(&mut CallRecord)) -> &CallRecord {
        let record = Arc::make_mut(
            self.calls
                .get_mut(&id)
                .expect("the caller has looked the call up"),
        );
        if !self.reports_status {
            change(record);
            return record;
        }
        // Only a flow changes a call's slots in a shard.
        let slots = record.ivr.is_some().then(|| record.slots.to_vec());
        let before = CallStatus::of(record);
        change(record);
        let status = CallStatus::of(record);
        if status != before || slots.is_some_and(|slots| slots[..] != record.slots[..]) {
            self.post.write(ShardEvent::Changed(
                id,
                record.slots.to_vec(),
                Box::new(status),
            ));
        }
        record
    }

    fn apply_order(&mut self, order: &Order) {
        let answer = match order {
            Order::Lend(scope, tokens) => {
                *self.tokens.entry(scope.clone()).or_default() += tokens;
                return;
            }
            Order::Forget(call) => {
                self.forget(*call);
                self.closing.remove(*call);
                return;
            }
            Order::Recall(scope) => {
                let tokens = self.tokens.remove(scope);
                if planted("returned-tokens-kept") {
                    self.tokens
                        .extend(tokens.map(|tokens| (scope.clone(), tokens)));
                }
                Some(ShardEvent::Returned(scope.clone()))
            }
            Order::RecallNonce(nonce) => {
                self.spent.take(&nonce.any_use(), self.time);
                Some(ShardEvent::ReturnedNonce(*nonce))
            }
            Order::Fence(home, epoch) => self.fence(*home, *epoch, |_| true),
            // The main group decides whether a ringing call goes on.
            Order::Freeze(home, epoch) => self.fence(*home, *epoch, |record| {
                matches!(record.phase, Phase::Ringing { .. })
            }),
        };
        if let Some(answer) = answer {
            self.post.write(answer);
        }
        self.awaited = self.post.written();
    }

    /// Refuses a home's earlier epochs from now on, and hands over those of their calls that `leaves`. Returns the event to
    /// report if none stays.
    fn fence(
        &mut self,
        home: HomeId,
        epoch: Epoch,
        leaves: fn(&CallRecord) -> bool,
    ) -> Option<ShardEvent> {
        self.fences
            .entry(home)
            .and_modify(|fence| *fence = epoch.max(*fence))
            .or_insert(epoch);
        if planted("shard-unfenced") {
            self.fences.remove(&home);
        }
        // These go first: the main group may remove this shard as soon as it has the last live call.
        let rows = self
            .closing
            .iter()
            .filter(|row| row.record.home == home && row.record.epoch < epoch);
        for row in rows.cloned().collect::<Vec<_>>() {
            self.closing.remove(row.record.id);
            self.post.write(ShardEvent::HandedOverClosing(row));
        }
        let orphans = self
            .calls
            .values()
            .filter(|record| record.home == home && record.epoch < epoch);
        let (leaving, staying): (Vec<_>, Vec<_>) =
            orphans.cloned().partition(|record| leaves(record));
        for record in leaving {
            self.forget(record.id);
            self.post.write(ShardEvent::HandedOver(record));
        }
        staying
            .is_empty()
            .then_some(ShardEvent::Cleared(home, epoch))
    }

    fn keep(&mut self, record: Arc<CallRecord>) {
        self.dialogs.insert(record.admit.key.dialog);
        self.calls.insert(record.id, record);
    }

    fn forget(&mut self, id: CallId) -> Option<Arc<CallRecord>> {
        let record = self.calls.remove(&id)?;
        let was_indexed = self.dialogs.remove(&record.admit.key.dialog).is_some();
        debug_assert!(was_indexed, "the index has the dialog of {id}");
        Some(record)
    }

    /// The chunks of a snapshot, made one by one as they are asked for.
    pub fn into_snapshot(
        mut self,
        label: Vec<u8>,
    ) -> impl Iterator<Item = Vec<u8>> + Send + 'static {
        let is_old = !self.is_numbered;
        let calls = std::mem::take(&mut self.calls)
            .into_iter()
            .map(move |(_, record)| {
                is_old
                    .then(|| Frozen::of(&record))
                    .flatten()
                    .map_or(Section::Call(record), Section::OldCall)
            });
        let events = std::mem::take(&mut self.post.messages)
            .into_iter()
            .map(move |events| {
                is_old
                    .then(|| Frozen::of(&events))
                    .flatten()
                    .map_or(Section::ShardEvent(events), Section::OldNews)
            });
        let closing = std::mem::take(&mut self.closing)
            .into_rows()
            .map(Section::Closing);
        let reports_status = self.reports_status.then_some(Section::ReportsStatus);
        let head = std::iter::once(Section::Head(label, Box::new(self)))
            .chain((!is_old).then_some(Section::Numbered))
            .chain(reports_status);
        sections::write(
            MAGIC,
            head.chain(calls)
                .chain(events)
                .chain(closing)
                .chain([Section::End]),
        )
    }

    /// Reads a snapshot and its label. Any bytes may be given.
    ///
    /// # Errors
    /// The bytes are not a whole snapshot of a shard.
    pub fn from_snapshot(bytes: &[u8]) -> Result<(Vec<u8>, ShardState), SnapshotError> {
        let mut read: Option<(Vec<u8>, ShardState)> = None;
        sections::read(MAGIC, bytes, |section, damaged| {
            match (section, &mut read) {
                (Section::Head(label, state), None) => read = Some((label, *state)),
                (Section::Numbered, Some((_, state))) => state.is_numbered = true,
                (Section::ReportsStatus, Some((_, state))) => state.reports_status = true,
                (Section::OldCall(record), Some((_, state))) => state.keep(record.into_live()),
                (Section::OldNews(events), Some((_, state))) => {
                    state.post.write(events.into_live())
                }
                (Section::Call(record), Some((_, state))) => state.keep(record),
                (Section::ShardEvent(events), Some((_, state))) => state.post.write(events),
                (Section::Closing(row), Some((_, state))) => state.closing.insert(row),
                (Section::End, _) => return read.take().map(ControlFlow::Break).ok_or(damaged),
                _ => return Err(damaged),
            }
            Ok(ControlFlow::Continue(()))
        })
    }
}

/// Whether a shard may apply a change without the main group: it takes no slot, window or money. Each kind is named, so that a
/// new one is decided here.
fn may_apply_alone(record: &CallRecord, change: &Change) -> bool {
    if planted("shard-changes-slots") {
        return true;
    }
    match change {
        Change::Attempt(attempt) => takes_nothing_new(record, attempt),
        Change::Replace(_)
        | Change::Proof(_)
        | Change::Ivr(_)
        | Change::Services(_)
        | Change::Retry(_) => !change.concerns_all_nodes(),
        // These two are reported to the main group as events.
        Change::Confirm(_) | Change::End(_) => true,
        Change::Progress(_)
        | Change::Cancel(_)
        | Change::Acked(_)
        | Change::Update(_)
        | Change::Advance(..)
        | Change::Rehome(_)
        | Change::Mark(_)
        | Change::Tagged(_)
        | Change::Identified(_)
        | Change::Reinvite(_)
        | Change::OwnInvite(..)
        | Change::Moved(..)
        | Change::Latched(..)
        | Change::Transfers(_)
        | Change::Event(_)
        | Change::Foreign(_)
        | Change::Dismissals(_)
        | Change::Warned(_) => true,
    }
}

/// Whether an attempt leaves a call's summary as it is: another host of the same gateway, or the answer to a challenge.
fn takes_nothing_new(record: &CallRecord, attempt: &Attempt) -> bool {
    let admit = attempt.admit(&record.admit);
    let Some(target) = admit.plan.targets.get(usize::from(attempt.from_target)) else {
        return false;
    };
    // Only the main group keeps the owners of further trunks.
    let adds_trunks = attempt
        .owners
        .iter()
        .any(|owner| Some(&owner.trunk) != target.party.trunk());
    matches!(record.phase, Phase::Ringing { .. })
        && !adds_trunks
        && !target.concerns_members()
        && record
            .attempts
            .last()
            .is_some_and(|last| last.party == target.party)
        && target.forwarded.is_none()
        && record::slots_for(&admit.plan, attempt.from_target) == record.slots
}

const MAGIC: [u8; 8] = *b"BANYANSH";
